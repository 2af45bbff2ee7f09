//! Decides when and on which thread the log is synced.
//!
//! Passing a group to another thread costs more than a sync of a fast disk: 32 µs instead of 25,
//! and 14.5 µs of CPU time instead of 8.5. So the loop syncs by itself while the disk is fast or
//! requests come one at a time, and otherwise uses a thread. The records that arrive meanwhile become the
//! next group, so a slower disk gets larger groups. If the loop's own sync hangs, a
//! [standby thread](tenure_rt::blocking_calls) runs the loop.

use crate::disk_thread::{DiskThread, JobThread};
use crate::metrics::SyncMetrics;
use crate::storage_traits::SealedGroup;
use std::io;
use std::time::Duration;
use tenure_core::base::ids::RecordNo;
use tenure_core::wal::slow_sync_detector::SlowSyncDetector;
use tenure_rt::clock;

/// The thread on which groups are synced.
#[derive(Clone, Copy, Debug, Default, Eq, PartialEq)]
pub enum SyncMode {
    /// The node's thread if [`SlowSyncDetector`] allows it, and otherwise a separate one.
    #[default]
    Adaptive,
    /// Always the node's thread, also for promises and loads. The simulator has no others.
    Inline,
    /// Always a separate thread.
    Thread,
}

impl SyncMode {
    /// Where the jobs run that are no syncs of the log.
    pub(crate) const fn job_thread(self) -> JobThread {
        match self {
            Self::Inline => JobThread::Inline,
            Self::Adaptive | Self::Thread => JobThread::Thread,
        }
    }
}

/// Syncs one group at a time.
pub(crate) struct Syncer {
    mode: SyncMode,
    recent: SlowSyncDetector,
    /// The metrics for the duration of syncs.
    metrics: SyncMetrics,
    /// Its result is the duration of the sync.
    thread: DiskThread<Duration>,
    /// The last record of the group that is being synced.
    through: Option<RecordNo>,
}

impl Syncer {
    pub(crate) fn new(mode: SyncMode, measured: SyncMetrics) -> Self {
        Self {
            mode,
            recent: SlowSyncDetector::default(),
            metrics: measured,
            thread: DiskThread::new("log-sync"),
            through: None,
        }
    }

    pub(crate) const fn is_idle(&self) -> bool {
        self.thread.is_idle()
    }

    /// Begins to sync `group`, whose last record is `through`. Returns that record if it is durable
    /// at once. Otherwise [`Syncer::take_done`] has the result later.
    pub(crate) fn begin_sync(
        &mut self,
        group: impl SealedGroup,
        through: Option<RecordNo>,
        is_load_serial: bool,
    ) -> io::Result<Option<RecordNo>> {
        assert!(self.is_idle(), "one group is synced at a time");
        self.through = through;
        self.metrics.on_sync_begun();
        let may_wait = self.recent.begin_sync(clock::now(), is_load_serial);
        match (group.simulated_delay(), self.mode, may_wait) {
            (Some(pace), ..) => self.thread.begin_async_job(async move {
                clock::sleep(pace).await;
                sync_and_measure(group)
            }),
            (None, SyncMode::Inline, _) => {
                self.record_duration(sync_and_measure(group)?);
                return Ok(through);
            }
            (None, SyncMode::Adaptive, true) => {
                self.thread
                    .begin_job(JobThread::WithStandby, || sync_and_measure(group))?;
            }
            (None, SyncMode::Thread, _) | (None, SyncMode::Adaptive, false) => {
                self.thread
                    .begin_job(JobThread::Thread, || sync_and_measure(group))?;
            }
        }
        Ok(None)
    }

    /// Waits until [`Syncer::take_done`] has a result. Never returns if no sync is under way.
    pub(crate) async fn wait_done(&mut self) {
        self.thread.wait_done().await;
    }

    /// The result of a finished sync: the last record of its group.
    pub(crate) fn take_done(&mut self) -> Option<io::Result<Option<RecordNo>>> {
        let done = self.thread.take_done()?;
        Some(done.map(|took| {
            self.record_duration(took);
            self.through
        }))
    }

    fn record_duration(&mut self, took: Duration) {
        self.recent.record_sync(took, clock::now());
        self.metrics.observe(took);
    }
}

fn sync_and_measure(group: impl SealedGroup) -> io::Result<Duration> {
    let begin = clock::now();
    group.sync()?;
    Ok(clock::now().since(begin))
}

#[cfg(test)]
mod tests {
    use super::{Duration, SyncMode, Syncer};
    use crate::tests::test;
    use crate::{DiskJob, Metrics};
    use std::io;
    use std::sync::mpsc::channel;
    use tenure_rt::clock;

    #[test]
    fn the_metric_shows_a_sync_that_has_not_ended() {
        test(async {
            let (syncs, hour) = (Metrics::default().syncs, Duration::from_secs(3600));
            let mut syncer = Syncer::new(SyncMode::Thread, syncs.clone());
            let (end, gate) = channel();
            let group: DiskJob<()> = Box::new(move || gate.recv().map_err(io::Error::other));
            syncer
                .begin_sync(group, None, false)
                .expect("a thread starts");
            let value = syncs.gauge_value(clock::now().plus(hour));
            end.send(()).expect("the sync waits");
            assert!(value >= hour);
            syncer.wait_done().await;
            assert!(matches!(syncer.take_done(), Some(Ok(None))));
            assert!(syncs.gauge_value(clock::now().plus(hour)) < hour);
        });
    }
}
