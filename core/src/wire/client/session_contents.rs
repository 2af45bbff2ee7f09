//! Encodes and decodes what a session has: a row for each grant and each waiting claim.

use super::client_connection::ServerMessage;
use super::fields::{Field, Fields};
use super::limits_and_queues::put_item;
use super::stream_registers::{RegisterError, Registers};
use super::{opcodes as n, put_execute, put_flag};
use crate::base::token::Token;
use crate::protocol::answer::Grant;
use crate::protocol::lock_set::LockSet;
use crate::query::{ItemView, SessionContents, WaiterView, WaitingView};
use alloc::vec::Vec;
use bytes::BytesMut;

/// The rows of an answer that has not ended.
#[derive(Debug, Default)]
pub(super) struct SessionContentRows {
    grants: Vec<(Grant, Token)>,
    waiting: Vec<WaitingView>,
}

pub(super) fn put_session_contents(
    out: &mut BytesMut,
    of: &SessionContents,
    tokens: &[Token],
) -> u16 {
    for (grant, token) in of.grants.iter().zip(tokens) {
        grant.put_fields(out);
        token.put(out, n::UNLOCK_TOKEN);
        put_execute(out, n::GRANT_ROW);
    }
    of.items.iter().for_each(|item| put_item(out, Some(item)));
    of.waiting
        .iter()
        .for_each(|claim| put_waiting_claim(out, claim));
    of.session.put(out, n::SESSION_ID);
    if !of.identifier.is_empty() {
        of.identifier.put(out, n::IDENTIFIER);
    }
    of.ttl_ms.put(out, n::TTL_MS);
    of.remaining_ms.put(out, n::REMAINING_MS);
    of.grace_ms.put(out, n::GRACE_MS);
    of.next.put(out, n::REQUEST_SEQ);
    put_flag(out, n::MORE, of.more);
    n::BELONGINGS
}

fn put_waiting_claim(out: &mut BytesMut, claim: &WaitingView) {
    let waiter = &claim.waiter;
    claim.parts.put(out, n::ADD_KEY);
    waiter.holder.put(out, n::HOLDER);
    waiter.ticket.put(out, n::TICKET);
    claim.position.put(out, n::POSITION);
    waiter.waiting_ms.put(out, n::WAITING_MS);
    if waiter.priority > 0 {
        waiter.priority.put(out, n::PRIORITY);
    }
    if waiter.is_tainted {
        waiter.is_tainted.put(out, n::TAINTED);
    }
    put_execute(out, n::TICKET_ROW);
}

impl SessionContentRows {
    pub(super) fn add_grant(&mut self, registers: &Registers) -> Result<(), RegisterError> {
        let token = Field::get(registers, n::UNLOCK_TOKEN)?;
        self.grants.push((Grant::get_fields(registers)?, token));
        Ok(())
    }

    pub(super) fn add_waiting_claim(&mut self, registers: &Registers) -> Result<(), RegisterError> {
        let parts = LockSet::get(registers, n::ADD_KEY)?;
        self.waiting.push(WaitingView {
            waiter: WaiterView {
                mode: parts.first().mode,
                ..WaiterView::get_fields(registers)?
            },
            position: Field::get(registers, n::POSITION)?,
            parts,
        });
        Ok(())
    }

    /// Ends the answer: returns all rows with their session.
    pub(super) fn finish(
        &mut self,
        registers: &Registers,
        items: Vec<ItemView>,
    ) -> Result<ServerMessage, RegisterError> {
        let (grants, tokens) = core::mem::take(&mut self.grants).into_iter().unzip();
        let contents = SessionContents {
            session: Field::get(registers, n::SESSION_ID)?,
            identifier: Field::get(registers, n::IDENTIFIER)?,
            ttl_ms: Field::get(registers, n::TTL_MS)?,
            remaining_ms: Field::get(registers, n::REMAINING_MS)?,
            grace_ms: Field::get(registers, n::GRACE_MS)?,
            next: Field::get(registers, n::REQUEST_SEQ)?,
            grants,
            items,
            more: registers.flag(n::MORE)?,
            waiting: core::mem::take(&mut self.waiting),
        };
        Ok(ServerMessage::SessionContents {
            contents,
            tokens,
            slot: Field::get(registers, n::LOG_INDEX)?,
        })
    }
}
