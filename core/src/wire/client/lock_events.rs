//! Encodes and decodes events of locks: the question, and a row for each event.

use super::fields::{Field, Fields};
use super::stream_registers::{RegisterError, Registers, bad_value};
use super::{opcodes as n, put_execute, put_fixed, put_flag, put_int};
use crate::base::ids::{Fence, Slot, TicketId};
use crate::base::limits::HISTORY_PAGE_MAX;
use crate::node::input::{Watch, WatchTarget};
use crate::query::{
    Claim, Claimant, DetailedEventPage, EventId, EventQuery, LockEvent, LockEventKind, Scope,
    Selector,
};
use bytes::{Buf, BufMut, BytesMut};

/// The kinds of events, by their number in `EVENT`, from 1 on.
const EVENTS: [LockEventKind; 12] = [
    LockEventKind::Waits,
    LockEventKind::Left,
    LockEventKind::Granted,
    LockEventKind::Released,
    LockEventKind::Converted,
    LockEventKind::Replaced,
    LockEventKind::Revoked,
    LockEventKind::Expired,
    LockEventKind::Forced,
    LockEventKind::Killed,
    LockEventKind::Freed,
    LockEventKind::Written,
];

fields! {
    LockEvent {
        moment: MOMENT
        stamp: AGREED_TIME_NS
        key: LOCK_NAME
        what: EVENT
        claim: TICKET
        mode: LOCK_MODE
        delay_ms: [LOCK_DELAY_MS]
        holder: [HOLDER]
        cause: REASON
    }
}

fields! {
    Claimant { user: [USERNAME] owner: [OWNER] }
}

impl Field for LockEventKind {
    fn put<B: BufMut>(&self, out: &mut B, register: u16) {
        let event = EVENTS.iter().position(|kind| kind == self);
        let event = event.and_then(|at| u64::try_from(at + 1).ok());
        put_int(out, register, event.unwrap_or_default());
    }

    fn get_optional(from: &Registers, register: u16) -> Result<Option<Self>, RegisterError> {
        let event = Option::<usize>::get(from, register)?;
        Ok(event.and_then(|event| EVENTS.get(event.checked_sub(1)?).copied()))
    }
}

impl Field for Claim {
    fn put<B: BufMut>(&self, out: &mut B, register: u16) {
        match self {
            Self::Grant(fence) => fence.put(out, n::FENCE),
            Self::Ticket(ticket) => ticket.put(out, register),
        }
    }

    fn get_optional(from: &Registers, register: u16) -> Result<Option<Self>, RegisterError> {
        let ticket = TicketId::get_optional(from, register)?.map(Self::Ticket);
        Ok(ticket.or(Fence::get_optional(from, n::FENCE)?.map(Self::Grant)))
    }
}

/// The position of an event: the slot of its log entry, and its number within that entry.
impl Field for EventId {
    fn put<B: BufMut>(&self, out: &mut B, register: u16) {
        let raw = u128::from(self.slot.get()) << 64 | u128::from(self.number);
        put_fixed(out, register, &raw.to_be_bytes());
    }

    fn get_optional(from: &Registers, register: u16) -> Result<Option<Self>, RegisterError> {
        Ok(from.bytes16(register).map(|bytes| {
            let mut bytes = bytes.as_slice();
            Self {
                slot: Slot::new(bytes.get_u64()),
                number: u32::try_from(bytes.get_u64()).unwrap_or(u32::MAX),
            }
        }))
    }
}

/// Reads a request that waits for an event. Only this server answers it.
pub(super) fn read_watch(registers: &Registers, execute: u16) -> Result<Watch, RegisterError> {
    let target = if execute == n::PLACE {
        WatchTarget::Position {
            ticket: Field::get(registers, n::TICKET)?,
            position: registers.int(n::POSITION).unwrap_or_default(),
        }
    } else {
        WatchTarget::Locks(read_event_query(registers)?)
    };
    let wait_ms = Field::get(registers, n::LOCK_WAIT_TIMEOUT_MS)?;
    Ok(Watch {
        what: target,
        wait_ms,
    })
}

pub(super) fn read_event_query(registers: &Registers) -> Result<EventQuery, RegisterError> {
    let limit = Option::<usize>::get(registers, n::LIMIT)?;
    Ok(EventQuery {
        of: read_lock_scope(registers)?,
        after: Field::get(registers, n::MOMENT)?,
        limit: limit.unwrap_or(HISTORY_PAGE_MAX).min(HISTORY_PAGE_MAX),
    })
}

/// Reads which locks a question is about: a single one, or several by prefix and selector.
fn read_lock_scope(registers: &Registers) -> Result<Scope, RegisterError> {
    let prefix = registers.text(n::KEY_PREFIX).cloned();
    let selector = Option::<Selector>::get(registers, n::SELECTOR)?;
    if !registers.has_lock_key() {
        let prefix = prefix.unwrap_or_default();
        return Ok(Scope::Locks { prefix, selector });
    }
    if prefix.is_some() || selector.is_some() {
        let reason = "name one lock or a selection, not both";
        return Err(bad_value(n::LOCK_NAME, reason));
    }
    registers.lock_key().map(Scope::Lock)
}

pub(super) fn put_watch<B: BufMut>(out: &mut B, watch: &Watch) -> u16 {
    put_int(out, n::LOCK_WAIT_TIMEOUT_MS, watch.wait_ms.max(1));
    match &watch.what {
        WatchTarget::Locks(query) => put_event_query(out, query),
        WatchTarget::Position { ticket, position } => {
            position.put(out, n::POSITION);
            ticket.put(out, n::TICKET);
            n::PLACE
        }
    }
}

pub(super) fn put_event_query<B: BufMut>(out: &mut B, query: &EventQuery) -> u16 {
    match &query.of {
        Scope::Lock(key) => key.put(out, n::LOCK_NAME),
        Scope::Locks { prefix, selector } => {
            put_field!(out, prefix: [KEY_PREFIX]);
            selector.put(out, n::SELECTOR);
        }
    }
    query.after.put(out, n::MOMENT);
    query.limit.put(out, n::LIMIT);
    n::WATCH
}

pub(super) fn put_event_page(out: &mut BytesMut, page: &DetailedEventPage) {
    for (event, claimant) in page.events() {
        event.put_fields(out);
        claimant.put_fields(out);
        put_execute(out, n::EVENT_ROW);
    }
    put_flag(out, n::CUT, page.is_cut);
    page.upto.put(out, n::MOMENT);
}

/// Reads one row of an answer. `None` if this version does not know the kind of event.
pub(super) fn read_lock_event(registers: &Registers) -> Result<Option<LockEvent>, RegisterError> {
    let kind = LockEventKind::get_optional(registers, n::EVENT)?;
    kind.map(|_| LockEvent::get_fields(registers)).transpose()
}
