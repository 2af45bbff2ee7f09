//! What each zone uses of something that a quota limits.

use crate::base::ids::ZoneId;
use alloc::collections::BTreeMap;

/// A number for each zone. A zone keeps its entry at zero, so that counting allocates nothing.
#[derive(Debug, Default)]
pub(super) struct ZoneCounts(BTreeMap<ZoneId, usize>);

impl ZoneCounts {
    pub(super) fn get(&self, zone: ZoneId) -> usize {
        self.0.get(&zone).copied().unwrap_or(0)
    }

    pub(super) fn add(&mut self, zone: ZoneId, count: usize) {
        *self.0.entry(zone).or_default() += count;
    }

    pub(super) fn subtract(&mut self, zone: ZoneId, count: usize) {
        *self.0.entry(zone).or_default() -= count;
    }

    /// Whether each zone has the sum of its numbers in `all`.
    pub(super) fn matches_sums(&self, all: impl Iterator<Item = (ZoneId, usize)>) -> bool {
        let mut sums = Self::default();
        all.for_each(|(zone, count)| sums.add(zone, count));
        let mut zones = self.0.keys().chain(sums.0.keys());
        zones.all(|zone| self.get(*zone) == sums.get(*zone))
    }
}
