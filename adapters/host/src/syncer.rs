//! Decides when and on which thread the log is synced.
//!
//! Passing a group to another thread costs more than a sync of a fast disk: 32 µs instead of 25,
//! and 14.5 µs of CPU time instead of 8.5. So the loop syncs by itself while the disk is fast, and
//! uses a thread while it is slow. The records that arrive meanwhile become the next group, so a
//! slower disk gets larger groups. If a fast disk hangs, a [standby thread](tenure_rt::standby) runs
//! the loop.

use crate::disk_thread::{DiskThread, Place};
use crate::log::Group;
use crate::metrics::Syncs;
use std::io;
use std::time::Duration;
use tenure_core::ids::RecordNo;
use tenure_rt::clock;

/// The thread on which groups are synced.
#[derive(Clone, Copy, Debug, Default, Eq, PartialEq)]
pub enum SyncMode {
    /// The node's thread while the disk is fast, and a separate one while it is slow.
    #[default]
    Adaptive,
    /// Always the node's thread, also for promises and loads. The simulator has no others.
    Inline,
    /// Always a separate thread.
    Thread,
}

/// A disk counts as slow if its syncs take longer than this.
const SLOW: Duration = Duration::from_micros(200);
/// A slow disk counts as fast again below this. The gap avoids frequent changes.
const FAST: Duration = Duration::from_micros(140);
/// How many syncs are considered.
const RECENT: usize = 128;
/// A single sync of this length makes the disk slow at once, since the loop has waited for it.
const STALL: Duration = Duration::from_millis(10);

impl SyncMode {
    /// Where the jobs run that are no syncs of the log.
    pub(crate) const fn place_of_jobs(self) -> Place {
        match self {
            Self::Inline => Place::Inline,
            Self::Adaptive | Self::Thread => Place::Thread,
        }
    }
}

/// Syncs one group at a time.
pub(crate) struct Syncer {
    mode: SyncMode,
    recent: SlowSyncDetector,
    /// The metrics for the duration of syncs.
    measured: Syncs,
    /// Its result is the duration of the sync.
    thread: DiskThread<Duration>,
    /// The last record of the group that is being synced.
    through: Option<RecordNo>,
}

impl Syncer {
    pub(crate) fn new(mode: SyncMode, measured: Syncs) -> Self {
        Self {
            mode,
            recent: SlowSyncDetector::default(),
            measured,
            thread: DiskThread::new("log-sync"),
            through: None,
        }
    }

    pub(crate) const fn is_idle(&self) -> bool {
        self.thread.is_idle()
    }

    /// Begins to sync `group`, whose last record is `through`. Returns that record if it is durable
    /// at once. Otherwise [`Syncer::take_done`] has the result later.
    pub(crate) fn begin(
        &mut self,
        group: impl Group,
        through: Option<RecordNo>,
    ) -> io::Result<Option<RecordNo>> {
        assert!(self.is_idle(), "one group is synced at a time");
        self.through = through;
        match (group.pace(), self.mode, self.recent.is_slow) {
            (Some(pace), ..) => self.thread.expect(async move {
                clock::sleep(pace).await;
                timed(group)
            }),
            (None, SyncMode::Inline, _) => {
                self.note(timed(group)?);
                return Ok(through);
            }
            (None, SyncMode::Adaptive, false) => {
                self.thread.begin(Place::Covered, || timed(group))?;
            }
            (None, SyncMode::Thread, _) | (None, SyncMode::Adaptive, true) => {
                self.thread.begin(Place::Thread, || timed(group))?;
            }
        }
        Ok(None)
    }

    /// Waits until [`Syncer::take_done`] has a result. Never returns if no sync is under way.
    pub(crate) async fn ended(&mut self) {
        self.thread.ended().await;
    }

    /// The result of a finished sync: the last record of its group.
    pub(crate) fn take_done(&mut self) -> Option<io::Result<Option<RecordNo>>> {
        let done = self.thread.take_done()?;
        Some(done.map(|took| {
            self.note(took);
            self.through
        }))
    }

    fn note(&mut self, took: Duration) {
        self.recent.note(took);
        self.measured.observe(took);
    }
}

fn timed(group: impl Group) -> io::Result<Duration> {
    let begin = clock::now();
    group.sync()?;
    Ok(clock::now().since(begin))
}

/// The durations of the last syncs.
#[derive(Default)]
struct SlowSyncDetector {
    durations: Vec<Duration>,
    next: usize,
    is_slow: bool,
}

impl SlowSyncDetector {
    fn note(&mut self, duration: Duration) {
        if self.durations.len() < RECENT {
            self.durations.push(duration);
        } else {
            self.durations[self.next] = duration;
        }
        self.next = (self.next + 1) % RECENT;
        // The first few decide at once, so that a slow disk does not delay 128 groups.
        let due = self.next.is_multiple_of(32) || self.durations.len() <= 4;
        if due {
            self.judge();
        }
        self.is_slow |= duration >= STALL;
    }

    /// Uses the 99th percentile: two of 128 syncs may be slow, which is normal on a busy machine.
    fn judge(&mut self) {
        let mut sorted = self.durations.clone();
        sorted.sort_unstable();
        let place = (sorted.len() * 99).div_ceil(100).saturating_sub(1);
        let p99 = sorted.get(place).copied().unwrap_or_default();
        let limit = if self.is_slow { FAST } else { SLOW };
        self.is_slow = p99 > limit;
    }
}

#[cfg(test)]
mod tests {
    use super::{RECENT, SlowSyncDetector};
    use std::time::Duration;

    #[test]
    fn a_disk_is_slow_when_its_syncs_are_and_fast_when_they_are_again() {
        let mut recent = SlowSyncDetector::default();
        for _ in 0..RECENT {
            recent.note(Duration::from_micros(30));
        }
        assert!(!recent.is_slow);
        for _ in 0..RECENT {
            recent.note(Duration::from_micros(900));
        }
        assert!(recent.is_slow);
        for _ in 0..RECENT {
            recent.note(Duration::from_micros(170));
        }
        assert!(recent.is_slow, "between the limits nothing changes");
        for _ in 0..RECENT {
            recent.note(Duration::from_micros(100));
        }
        assert!(!recent.is_slow);
    }

    #[test]
    fn one_sync_that_stalls_makes_the_disk_slow_at_once() {
        let mut recent = SlowSyncDetector::default();
        for _ in 0..RECENT {
            recent.note(Duration::from_micros(30));
        }
        recent.note(Duration::from_millis(50));
        assert!(recent.is_slow);
    }

    #[test]
    fn one_slow_sync_of_a_hundred_changes_nothing() {
        let mut recent = SlowSyncDetector::default();
        for turn in 0..10 * RECENT {
            let slow = turn % RECENT == 7;
            recent.note(Duration::from_micros(if slow { 5_000 } else { 30 }));
            assert!(turn < RECENT || !recent.is_slow);
        }
    }
}
