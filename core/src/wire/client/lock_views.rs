//! Encodes the state of locks in answers.

use super::fields::{Field, Fields, put_rows};
use super::stream_registers::{RegisterError, Registers};
use super::{opcodes as n, put_execute, put_int};
use crate::protocol::answer::Blocker;
use crate::query::{HolderView, LockView, PositionView, TaintedPrefix, Verdict, WaiterView};
use bytes::BytesMut;

fields! {
    HolderView {
        others: ADD_KEY
        holder: HOLDER
        user: [USERNAME]
        owner: [OWNER]
        mode: LOCK_MODE
        fence: FENCE
        session: SESSION_ID
        held_ms: { HELD_MS or 0 }
        remaining_ms: REMAINING_MS
        revoked_ms: REVOKED_MS
        entered: [ENTERED]
    }
}

fields! {
    Blocker {
        holder: HOLDER
        mode: LOCK_MODE
        fence: FENCE
        delay_ms: LOCK_DELAY_MS
    }
}

fields! {
    WaiterView {
        holder: HOLDER
        mode: LOCK_MODE
        ticket: TICKET
        waiting_ms: WAITING_MS
        priority: [PRIORITY]
        is_tainted: [TAINTED]
    }
}

fields! {
    TaintedPrefix {
        prefix: [TAINTED_PREFIX]
        taints: PREFIX_TAINTS
    }
}

/// A holder of a lock, or a former holder whose lock delay keeps the lock closed.
#[derive(Debug)]
pub(super) struct HolderRow {
    pub(super) view: HolderView,
    pub(super) blocker: Blocker,
}

impl HolderRow {
    pub(super) fn get(from: &Registers) -> Result<Self, RegisterError> {
        let view = HolderView::get_fields(from)?;
        let blocker = Blocker::get_fields(from)?;
        Ok(Self { view, blocker })
    }
}

pub(super) fn put_lock_view(out: &mut BytesMut, lock: &LockView) {
    put_rows(out, &lock.holders, n::HOLDER_ROW);
    put_rows(out, &lock.delays, n::HOLDER_ROW);
    put_rows(out, &lock.waiters, n::WAITER_ROW);
    lock.key.put(out, n::LOCK_NAME);
    put_int(out, n::WAITERS, lock.waiting);
    lock.card.put(out, n::CARD_VERSION);
    if let Some(prefix) = &lock.tainted_prefix {
        prefix.put_fields(out);
    }
    put_execute(out, n::LOCK_ROW);
}

/// Writes a verdict: the holder's row if the grant holds, then the lock, the fence, and the highest
/// fence that holds the lock.
pub(super) fn put_verify_result(out: &mut BytesMut, verdict: &Verdict) {
    put_rows(out, verdict.held.as_slice(), n::HOLDER_ROW);
    verdict.key.put(out, n::LOCK_NAME);
    verdict.fence.put(out, n::FENCE);
    verdict.highest.put(out, n::HIGHEST_FENCE);
}

/// Writes the position of a waiting claim, or nothing if it does not wait any more.
pub(super) fn put_queue_position(out: &mut BytesMut, position: Option<&PositionView>) {
    let Some(position) = position else {
        return;
    };
    put_rows(out, &position.ahead, n::WAITER_ROW);
    position.ticket.put(out, n::TICKET);
    position.position.put(out, n::POSITION);
    position.eta_ms.put(out, n::ETA_MS);
    if !position.taints.is_empty() {
        position.taints.put(out, n::TAINTS);
    }
}
