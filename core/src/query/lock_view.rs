//! Shows one lock, and measures the size of its view.

use super::{LockView, QueryProgress, QueryReader, ROW_BYTES};
use crate::machine::ReadBudget;
use crate::protocol::key::Key;
use alloc::vec::Vec;
use core::task::{Poll, ready};

impl QueryReader<'_> {
    /// Continues [`inspect`](super::inspect).
    pub(crate) fn poll_lock_view(
        self,
        key: &Key,
        progress: &mut QueryProgress,
        budget: &mut ReadBudget,
    ) -> Poll<LockView> {
        let machine = self.machine;
        let zone = self.zone;
        let holders = &mut progress.holders;
        ready!(machine.skip_expired_holders(zone, key.as_bytes(), holders, budget));
        Poll::Ready(machine.lock_view_after_holder_search(zone, key.clone(), holders, self.now))
    }
}

/// The size of a lock's texts, with its holders and waiters.
pub(crate) fn lock_text_bytes(view: &LockView) -> usize {
    let holders = view.holders.iter().map(|holder| {
        let others = holder.others.iter().map(|key| key.as_bytes().len());
        holder.holder.len() + holder.user.len() + holder.owner.len() + others.sum::<usize>()
    });
    let waiters = view.waiters.iter().map(|waiter| waiter.holder.len());
    let people = holders.chain(waiters).map(|name| name + ROW_BYTES);
    let metadata = view.card.as_ref().map_or(0, |metadata| {
        metadata.value.len() + metadata.labels.as_bytes().len() + metadata.taints.as_bytes().len()
    });
    let prefix = view.tainted_prefix.as_ref();
    let prefix = prefix.map_or(0, |prefix| {
        prefix.prefix.len() + prefix.taints.as_bytes().len()
    });
    view.key.as_bytes().len() + metadata + prefix + people.sum::<usize>()
}

/// A view that tells nothing but the key.
pub(super) const fn bare_lock_view(key: Key) -> LockView {
    LockView {
        key,
        holders: Vec::new(),
        delays: Vec::new(),
        waiters: Vec::new(),
        waiting: 0,
        card: None,
        tainted_prefix: None,
    }
}
