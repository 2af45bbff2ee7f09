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
mod tests;
