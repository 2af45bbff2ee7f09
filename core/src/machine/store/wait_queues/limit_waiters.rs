//! The claims that wait at the counters of each limit and of its overrides, in the order of their turns.

use crate::base::collections::record_table::Ref;
use crate::base::ids::ZoneId;
use crate::machine::store::records::QueueEntry;
use crate::machine::store::wait_queue_order::QueueKey;
use alloc::collections::{BTreeMap, BTreeSet};
use core::ops::Bound::{Excluded, Unbounded};

/// A zone and the hash of a limit, the claim's turn, and the slot of its entry.
type WaiterKey = ((ZoneId, u64), QueueKey, u32);

#[derive(Debug, Default)]
pub(super) struct LimitWaiters {
    ordered: BTreeSet<WaiterKey>,
    by_entry: BTreeMap<u32, WaiterKey>,
}

impl LimitWaiters {
    pub(super) fn insert(
        &mut self,
        zone: ZoneId,
        limit_id: u64,
        turn: QueueKey,
        at: Ref<QueueEntry>,
    ) {
        let position = ((zone, limit_id), turn, at.raw());
        self.ordered.insert(position);
        self.by_entry.insert(at.raw(), position);
    }

    /// Removes an entry, if it is at a counter.
    pub(super) fn remove(&mut self, at: Ref<QueueEntry>) {
        if let Some(position) = self.by_entry.remove(&at.raw()) {
            self.ordered.remove(&position);
        }
    }

    /// The first claim at a limit after this turn.
    pub(super) fn first_after(
        &self,
        zone: ZoneId,
        limit_id: u64,
        after: QueueKey,
    ) -> Option<(QueueKey, Ref<QueueEntry>)> {
        let mut later = self
            .ordered
            .range((Excluded(((zone, limit_id), after, u32::MAX)), Unbounded));
        let (_, turn, slot) = later.next().filter(|(of, ..)| *of == (zone, limit_id))?;
        Some((*turn, Ref::from_raw(*slot)?))
    }

    /// Whether each claim is listed once, with the turn that it has.
    pub(super) fn is_consistent(
        &self,
        turn_of: impl Fn(Ref<QueueEntry>) -> Option<QueueKey>,
    ) -> bool {
        let is_right =
            |(_, turn, slot): &WaiterKey| Ref::from_raw(*slot).and_then(&turn_of) == Some(*turn);
        self.ordered.len() == self.by_entry.len() && self.ordered.iter().all(is_right)
    }
}
