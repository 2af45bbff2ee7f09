//! Decides whether the node's thread may wait for a sync. The host and the simulator both ask this.
//!
//! It may if the disk is fast. If requests come one at a time, it has nothing else to do, and may also
//! wait for an ordinary disk (rule 56). That saves two thread switches on each server, which are a seventh
//! of such a request. With two clients at different servers it would cost as much.

use crate::base::limits::SYNC_BLOCKS_MAX;
use crate::base::time::HostTime;
use alloc::vec::Vec;
use core::time::Duration;

/// A disk counts as slow if its syncs take longer than this.
const SLOW: Duration = Duration::from_micros(200);
/// A slow disk counts as fast again below this. The gap avoids frequent changes.
const FAST: Duration = Duration::from_micros(140);
/// How many syncs are considered.
const SAMPLE_COUNT: usize = 128;
/// The sync of a serial load continues a streak if it ends this soon after the one before. So a slow disk has no streaks. Nor
/// has an almost idle server, whose standby thread stays asleep.
const STREAK_INTERVAL_MAX: Duration = Duration::from_millis(2);
/// The length of a streak after which the node's thread may wait for an ordinary disk.
const STREAK_MIN: u32 = 16;
/// The length at which a streak begins anew. A waiting thread cannot notice that the other servers have
/// become faster, and decide without it.
const STREAK_MAX: u32 = 1024;

/// The durations of the last syncs.
#[derive(Debug, Default)]
pub struct SlowSyncDetector {
    durations: Vec<Duration>,
    next: usize,
    is_slow: bool,
    streak: u32,
    last_ended_at: HostTime,
}

impl SlowSyncDetector {
    /// Whether the disk is too slow for the node's thread under other loads than a serial one.
    pub const fn is_slow(&self) -> bool {
        self.is_slow
    }

    /// Notes that a sync begins. Returns whether the node's thread may wait for it.
    pub fn begin_sync(&mut self, now: HostTime, is_load_serial: bool) -> bool {
        if !is_load_serial || !self.is_in_streak(now) || self.streak >= STREAK_MAX {
            self.streak = 0;
        }
        !self.is_slow || self.streak >= STREAK_MIN
    }

    fn is_in_streak(&self, now: HostTime) -> bool {
        now.since(self.last_ended_at) < STREAK_INTERVAL_MAX
    }

    /// Notes how long a sync took.
    pub fn record_sync(&mut self, duration: Duration, ended_at: HostTime) {
        self.streak = match self.is_in_streak(ended_at) {
            true => self.streak.saturating_add(1),
            false => 0,
        };
        self.last_ended_at = ended_at;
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
    use super::{HostTime, SAMPLE_COUNT, STREAK_MAX, STREAK_MIN, SlowSyncDetector};
    use core::time::Duration;

    #[test]
    fn a_disk_is_slow_when_its_syncs_are_and_fast_when_they_are_again() {
        let mut recent = SlowSyncDetector::default();
        for _ in 0..SAMPLE_COUNT {
            recent.record_sync(Duration::from_micros(30), HostTime::ZERO);
        }
        assert!(!recent.is_slow);
        for _ in 0..SAMPLE_COUNT {
            recent.record_sync(Duration::from_micros(900), HostTime::ZERO);
        }
        assert!(recent.is_slow);
        for _ in 0..SAMPLE_COUNT {
            recent.record_sync(Duration::from_micros(170), HostTime::ZERO);
        }
        assert!(recent.is_slow, "between the limits nothing changes");
        for _ in 0..SAMPLE_COUNT {
            recent.record_sync(Duration::from_micros(100), HostTime::ZERO);
        }
        assert!(!recent.is_slow);
    }

    #[test]
    fn one_sync_that_stalls_makes_the_disk_slow_at_once() {
        let mut recent = SlowSyncDetector::default();
        for _ in 0..SAMPLE_COUNT {
            recent.record_sync(Duration::from_micros(30), HostTime::ZERO);
        }
        recent.record_sync(Duration::from_millis(50), HostTime::ZERO);
        assert!(recent.is_slow);
    }

    #[test]
    fn one_slow_sync_of_a_hundred_changes_nothing() {
        let mut recent = SlowSyncDetector::default();
        for turn in 0..10 * SAMPLE_COUNT {
            let slow = turn % SAMPLE_COUNT == 7;
            recent.record_sync(
                Duration::from_micros(if slow { 5_000 } else { 30 }),
                HostTime::ZERO,
            );
            assert!(turn < SAMPLE_COUNT || !recent.is_slow);
        }
    }

    /// Whether the last of many syncs of a serial load is awaited, and when the next one would begin.
    fn run_serial_load(
        recent: &mut SlowSyncDetector,
        sync_us: u64,
        pause_us: u64,
    ) -> (bool, HostTime) {
        let sync = Duration::from_micros(sync_us);
        let mut now = HostTime::ZERO;
        let mut is_awaited = false;
        for _ in 0..SAMPLE_COUNT {
            is_awaited = recent.begin_sync(now, true);
            recent.record_sync(sync, now.plus(sync));
            now = now.plus(sync + Duration::from_micros(pause_us));
        }
        (is_awaited, now)
    }

    #[test]
    fn an_ordinary_disk_is_awaited_only_while_serial_requests_follow_each_other() {
        for (sync, pause, expected) in [(500, 300, true), (500, 5000, false), (3000, 300, false)] {
            let (is_awaited, _) = run_serial_load(&mut SlowSyncDetector::default(), sync, pause);
            assert_eq!(is_awaited, expected, "{sync} {pause}");
        }
    }

    #[test]
    fn a_long_serial_load_uses_the_other_thread_from_time_to_time() {
        let mut recent = SlowSyncDetector::default();
        let sync = Duration::from_micros(500);
        let (_, mut now) = run_serial_load(&mut recent, 500, 0);
        let mut on_other_thread = 0;
        for _ in 0..STREAK_MAX {
            on_other_thread += u32::from(!recent.begin_sync(now, true));
            now = now.plus(sync);
            recent.record_sync(sync, now);
        }
        assert_eq!(on_other_thread, STREAK_MIN);
    }

    #[test]
    fn another_request_or_a_slow_sync_or_a_pause_ends_the_waiting() {
        const LONG: Duration = Duration::from_millis(5);
        let interruptions: [fn(&mut SlowSyncDetector, HostTime) -> HostTime; 3] = [
            |recent, now| {
                assert!(!recent.begin_sync(now, false));
                now
            },
            |recent, now| {
                recent.record_sync(LONG, now.plus(LONG));
                now.plus(LONG)
            },
            |_, now| now.plus(LONG),
        ];
        for interrupt in interruptions {
            let mut recent = SlowSyncDetector::default();
            let (_, now) = run_serial_load(&mut recent, 500, 300);
            let now = interrupt(&mut recent, now);
            assert!(!recent.begin_sync(now, true));
        }
    }
}
