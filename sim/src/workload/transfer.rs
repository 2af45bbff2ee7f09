//! A client that transfers a lock to a waiter that it saw.

use super::operation::OpKind;
use super::{Client, ClientContext};
use tenure_core::base::ids::{Fence, TicketId};
use tenure_core::node::input::{ClientRequest, Proof};
use tenure_core::protocol::lock_set::LockSet;
use tenure_core::query::LockView;

/// The most waiters that a client remembers.
const WAITING_SEEN_MAX: usize = 8;

impl Client {
    /// Remembers the last waiter of a lock, because a transfer to it passes all others.
    pub(super) fn remember_last_waiter(&mut self, view: &LockView) {
        self.seen_waiters.retain(|(key, _)| *key != view.key);
        if let Some(last) = view.waiters.last()
            && self.seen_waiters.len() < WAITING_SEEN_MAX
        {
            self.seen_waiters.push((view.key.clone(), last.ticket));
        }
    }

    /// A known waiter for one of these locks. It is tried only once.
    fn take_known_waiter(&mut self, parts: &LockSet) -> Option<TicketId> {
        let mut waiting = self.seen_waiters.iter();
        let at = waiting.position(|(key, _)| parts.of(key).is_some())?;
        Some(self.seen_waiters.swap_remove(at).1)
    }

    /// The request by which the client gives up a lock. A transfer of a grant that was entered
    /// several times is refused.
    pub(super) fn release_or_transfer_request(
        &mut self,
        fence: Fence,
        parts: &LockSet,
        proof: Proof,
        all: bool,
    ) -> (OpKind, ClientRequest) {
        match self.take_known_waiter(parts) {
            Some(to) => (
                OpKind::Transfer { fence },
                ClientRequest::Transfer { proof, to },
            ),
            None => (OpKind::Release { fence }, self.release_request(proof, all)),
        }
    }

    /// The transfer was refused: the client releases the lock.
    pub(super) fn on_transfer_refused(&mut self, fence: Fence, scene: &mut ClientContext<'_>) {
        let mut held = self.held.iter_mut();
        if let Some(held) = held.find(|held| held.fence == fence) {
            held.releasing = false;
            self.release(fence, scene);
        }
    }
}
