//! Decides whether a disk is fast enough that the node's thread may wait for its syncs. The host and
//! the simulator both ask this.

use crate::base::limits::SYNC_BLOCKS_MAX;
use alloc::vec::Vec;
use core::time::Duration;

/// A disk counts as slow if its syncs take longer than this.
const SLOW: Duration = Duration::from_micros(200);
/// A slow disk counts as fast again below this. The gap avoids frequent changes.
const FAST: Duration = Duration::from_micros(140);
/// How many syncs are considered.
const SAMPLE_COUNT: usize = 128;

/// The durations of the last syncs.
#[derive(Debug, Default)]
pub struct SlowSyncDetector {
    durations: Vec<Duration>,
    next: usize,
    is_slow: bool,
}

impl SlowSyncDetector {
    /// Whether the next sync belongs on another thread.
    pub const fn is_slow(&self) -> bool {
        self.is_slow
    }

    /// Notes how long a sync took.
    pub fn record_sync(&mut self, duration: Duration) {
        match self.durations.get_mut(self.next) {
            Some(oldest) => *oldest = duration,
            None => self.durations.push(duration),
        }
        self.next = (self.next + 1) % SAMPLE_COUNT;
        // The first few decide at once, so that a slow disk does not delay 128 groups.
        let due = self.next.is_multiple_of(32) || self.durations.len() <= 4;
        if due {
            self.update_is_slow();
        }
        // A single sync is enough if the node has waited for it as long as it may.
        self.is_slow |= duration >= SYNC_BLOCKS_MAX;
    }

    /// Uses the 99th percentile: two of 128 syncs may be slow, which is normal on a busy machine.
    fn update_is_slow(&mut self) {
        let mut sorted = self.durations.clone();
        sorted.sort_unstable();
        let index = (sorted.len() * 99).div_ceil(100).saturating_sub(1);
        let p99 = sorted.get(index).copied().unwrap_or_default();
        let limit = if self.is_slow { FAST } else { SLOW };
        self.is_slow = p99 > limit;
    }
}

#[cfg(test)]
mod tests {
    use super::{SAMPLE_COUNT, SlowSyncDetector};
    use core::time::Duration;

    #[test]
    fn a_disk_is_slow_when_its_syncs_are_and_fast_when_they_are_again() {
        let mut recent = SlowSyncDetector::default();
        for _ in 0..SAMPLE_COUNT {
            recent.record_sync(Duration::from_micros(30));
        }
        assert!(!recent.is_slow);
        for _ in 0..SAMPLE_COUNT {
            recent.record_sync(Duration::from_micros(900));
        }
        assert!(recent.is_slow);
        for _ in 0..SAMPLE_COUNT {
            recent.record_sync(Duration::from_micros(170));
        }
        assert!(recent.is_slow, "between the limits nothing changes");
        for _ in 0..SAMPLE_COUNT {
            recent.record_sync(Duration::from_micros(100));
        }
        assert!(!recent.is_slow);
    }

    #[test]
    fn one_sync_that_stalls_makes_the_disk_slow_at_once() {
        let mut recent = SlowSyncDetector::default();
        for _ in 0..SAMPLE_COUNT {
            recent.record_sync(Duration::from_micros(30));
        }
        recent.record_sync(Duration::from_millis(50));
        assert!(recent.is_slow);
    }

    #[test]
    fn one_slow_sync_of_a_hundred_changes_nothing() {
        let mut recent = SlowSyncDetector::default();
        for turn in 0..10 * SAMPLE_COUNT {
            let slow = turn % SAMPLE_COUNT == 7;
            recent.record_sync(Duration::from_micros(if slow { 5_000 } else { 30 }));
            assert!(turn < SAMPLE_COUNT || !recent.is_slow);
        }
    }
}
