//! Counts the visits to records, where they are stored. So a loop over records is counted even if its
//! author did not think of it.

use core::sync::atomic::{AtomicU64, Ordering::Relaxed};

/// A number of visits. It is no part of the state, and may decide only when a query is answered.
///
/// Only one thread counts, with a plain load and store. Unlike a `Cell`, this keeps its owner `Sync`.
#[derive(Debug, Default)]
pub(crate) struct VisitCounter(AtomicU64);

impl VisitCounter {
    pub(crate) const fn new() -> Self {
        Self(AtomicU64::new(0))
    }

    #[inline]
    pub(crate) fn get(&self) -> u64 {
        self.0.load(Relaxed)
    }

    #[inline]
    pub(crate) fn add(&self, visits: usize) {
        let sum = self
            .get()
            .wrapping_add(u64::try_from(visits).unwrap_or(u64::MAX));
        self.0.store(sum, Relaxed);
    }
}
