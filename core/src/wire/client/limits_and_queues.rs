//! Encodes and decodes limits, work queues and their items.

use super::client_connection::{ReadPoint, ServerMessage};
use super::fields::{Field, Fields, put_rows};
use super::stream_registers::{RegisterError, Registers, bad_value};
use super::{opcodes as n, put_execute, put_flag, put_text};
use crate::node::input::{ClientRequest, Proof};
use crate::protocol::answer::Blocker;
use crate::protocol::key::Key;
use crate::query::{Group, ItemFailure, ItemState, ItemView, LimitView, QueueView, RowPage};
use alloc::boxed::Box;
use alloc::string::String;
use alloc::vec::Vec;
use bytes::{BufMut, Bytes, BytesMut};
use core::mem::take;

fields! {
    ItemView {
        id: ITEM
        channel: KEY_VALUES
        data: ITEM_DATA
        state: ITEM_STATE
        priority: [PRIORITY]
        attempts: [ATTEMPTS]
        attempts_max: ATTEMPTS_MAX
        age_ms: WAITING_MS
        remaining_ms: REMAINING_MS
        fence: FENCE
        holder: [HOLDER]
        last_failure: FAILED_WORKER
    }
}

fields! {
    QueueView {
        name: QUEUE_NAME
        depth: DEPTH
        ready: READY_CHANNELS
        taken: ITEMS_TAKEN
        failed: ITEMS_FAILED
        bytes: QUEUE_BYTES
        workers: WAITERS
        oldest_ms: WAITING_MS
    }
}

fields! {
    LimitView {
        holders: HOLDER_ROW
        name: LIMIT_NAME
        period_ms: PERIOD_MS
        group: GROUP
        max: CAPACITY
        used: PERMITS_USED
        waiting: WAITERS
        uncounted: UNCOUNTED
        is_replaced: [REPLACE]
    }
}

/// Rows within a row. They come before its registers, and the connection collects them.
impl Field for Vec<Blocker> {
    fn put<B: BufMut>(&self, out: &mut B, register: u16) {
        put_rows(out, self, register);
    }

    fn get_optional(_: &Registers, _: u16) -> Result<Option<Self>, RegisterError> {
        Ok(Some(Self::new()))
    }
}

/// A group in canonical bytes.
impl Field for Group {
    fn put<B: BufMut>(&self, out: &mut B, register: u16) {
        put_text(out, register, self.as_key().as_bytes());
    }

    fn get_optional(from: &Registers, register: u16) -> Result<Option<Self>, RegisterError> {
        let key = from.text(register).cloned().map(Key::parse).transpose();
        let reason = "the canonical bytes of pairs were expected";
        Ok(key
            .map_err(|_| bad_value(register, reason))?
            .map(Self::from_key))
    }
}

/// An exit status, in two's complement.
impl Field for i32 {
    fn put<B: BufMut>(&self, out: &mut B, register: u16) {
        self.cast_unsigned().put(out, register);
    }

    fn get_optional(from: &Registers, register: u16) -> Result<Option<Self>, RegisterError> {
        Ok(u32::get_optional(from, register)?.map(u32::cast_signed))
    }
}

impl Field for ItemFailure {
    fn put<B: BufMut>(&self, out: &mut B, register: u16) {
        self.worker.put(out, register);
        put_failure_cause(out, self.exit_status, &self.reason);
    }

    fn get_optional(from: &Registers, register: u16) -> Result<Option<Self>, RegisterError> {
        let (exit_status, reason) = read_failure_cause(from)?;
        let worker = Bytes::get_optional(from, register)?;
        Ok(worker.map(|worker| Self::new(&worker, exit_status, &reason)))
    }
}

pub(super) fn put_failure_cause<B: BufMut>(out: &mut B, exit_status: Option<i32>, reason: &String) {
    exit_status.put(out, n::EXIT_STATUS);
    put_field!(out, reason: [REASON]);
}

fn read_failure_cause(from: &Registers) -> Result<(Option<i32>, String), RegisterError> {
    let reason = String::get_optional(from, n::REASON)?.unwrap_or_default();
    Ok((i32::get_optional(from, n::EXIT_STATUS)?, reason))
}

/// The request `ITEM_FAILED` with the cause in its registers. Earlier servers skip those.
pub(super) fn read_failure_report(
    from: &Registers,
    proof: Proof,
) -> Result<ClientRequest, RegisterError> {
    let (exit_status, reason) = read_failure_cause(from)?;
    Ok(ClientRequest::fail_attempt(proof, exit_status, reason))
}

impl Field for ItemState {
    fn put<B: BufMut>(&self, out: &mut B, register: u16) {
        self.number().put(out, register);
    }

    fn get_optional(from: &Registers, register: u16) -> Result<Option<Self>, RegisterError> {
        let known = |number| Self::ALL.into_iter().find(|state| state.number() == number);
        let state = |number| known(number).ok_or(bad_value(register, "no such state"));
        u8::get_optional(from, register)?.map(state).transpose()
    }
}

/// Writes the rows of a page, each of which the command `row` ends.
pub(super) fn put_page(out: &mut BytesMut, page: &RowPage<impl Fields>, row: u16) {
    put_rows(out, &page.rows, row);
    put_flag(out, n::MORE, page.more);
}

/// Writes the item that comes with a grant, before the registers of the grant.
pub(super) fn put_item(out: &mut BytesMut, item: Option<&ItemView>) {
    if let Some(item) = item {
        item.put_fields(out);
        put_execute(out, n::ITEM_ROW);
    }
}

/// The rows of an answer that is being read.
#[derive(Debug, Default)]
pub(super) struct LimitAndQueueRows {
    limits: Vec<LimitView>,
    items: Vec<ItemView>,
    queues: Vec<QueueView>,
}

impl LimitAndQueueRows {
    /// Reads the row that the command `row` ends. `holders` came before it.
    pub(super) fn add(
        &mut self,
        from: &Registers,
        row: u16,
        holders: Vec<Blocker>,
    ) -> Result<(), RegisterError> {
        match row {
            n::LIMIT_ROW => self.limits.push(LimitView {
                holders,
                ..Fields::get_fields(from)?
            }),
            n::ITEM_ROW => self.items.push(Fields::get_fields(from)?),
            _ => self.queues.push(Fields::get_fields(from)?),
        }
        Ok(())
    }

    /// The item that came with a grant.
    pub(super) fn take_item(&mut self) -> Option<Box<ItemView>> {
        self.items.pop().map(Box::new)
    }

    /// The items that came with the grants of a session.
    pub(super) fn take_items(&mut self) -> Vec<ItemView> {
        take(&mut self.items)
    }

    /// The list that the command `end` ends.
    pub(super) fn finish(&mut self, end: u16, at: ReadPoint, more: bool) -> ServerMessage {
        fn page<T>(rows: &mut Vec<T>, more: bool) -> RowPage<T> {
            let rows = take(rows);
            RowPage { rows, more }
        }
        match end {
            n::LIST_LIMITS => ServerMessage::Limits(at, page(&mut self.limits, more)),
            n::LIST_ITEMS => ServerMessage::Items(at, page(&mut self.items, more)),
            _ => ServerMessage::Queues(at, page(&mut self.queues, more)),
        }
    }
}
