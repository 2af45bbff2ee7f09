//! Counts the visits to records, where they are stored. So a loop over records is counted even if its
//! author did not think of it.

use super::Machine;
use core::sync::atomic::{AtomicU64, Ordering::Relaxed};

/// A number of visits. It is no part of the state, and may decide only when a query is answered.
///
/// Only one thread counts, with a plain load and store. Unlike a `Cell`, this keeps its owner `Sync`.
#[derive(Debug, Default)]
pub(crate) struct Visits(AtomicU64);

impl Visits {
    pub(crate) const fn new() -> Self {
        Self(AtomicU64::new(0))
    }

    #[inline]
    pub(crate) fn get(&self) -> u64 {
        self.0.load(Relaxed)
    }

    #[inline]
    pub(crate) fn add(&self, visits: usize) {
        let sum = self.get().wrapping_add(super::u64_of(visits));
        self.0.store(sum, Relaxed);
    }
}

impl Machine {
    /// How often records and events were visited, by commands, queries and snapshots.
    pub(crate) fn visits(&self) -> u64 {
        self.record_visits() + self.histories.visits()
    }

    /// The result of `read`, and how many records it visited.
    pub(crate) fn count_visits<T>(&self, read: impl FnOnce() -> T) -> (T, usize) {
        let before = self.record_visits();
        let result = read();
        let visits = usize::try_from(self.record_visits() - before);
        (result, visits.unwrap_or(usize::MAX))
    }

    fn record_visits(&self) -> u64 {
        self.locks.visits()
            + self.grants.visits()
            + self.queues.visits()
            + self.tickets.visits()
            + self.sessions.visits()
            + self.requests.visits()
            + self.metadata.visits()
            + self.users.visits()
            + self.rules.visits()
            + self.items.visits()
    }
}
