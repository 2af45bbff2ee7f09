//! Decides when and on which thread the log is synced.
//!
//! Passing a group to another thread costs more than a sync of a fast disk: 32 µs instead of 25,
//! and 14.5 µs of CPU time instead of 8.5. So the loop syncs by itself while the disk is fast, and
//! uses a thread while it is slow. The records that arrive meanwhile become the next group, so a
//! slower disk gets larger groups.

use crate::log::Group;
use crate::metrics::Syncs;
use std::future::poll_fn;
use std::io;
use std::pin::Pin;
use std::sync::mpsc;
use std::task::{Context, Poll, Waker, ready};
use std::time::Duration;
use tenure_core::ids::RecordNo;
use tenure_rt::clock;
use tenure_rt::sync::oneshot;

/// The thread on which groups are synced.
#[derive(Clone, Copy, Debug, Default, Eq, PartialEq)]
pub enum SyncMode {
    /// The node's thread while the disk is fast, and a separate one while it is slow.
    #[default]
    Adaptive,
    /// Always the node's thread. The simulator has no others.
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

type SyncResult = io::Result<Duration>;
type Syncing = Pin<Box<dyn Future<Output = SyncResult> + Send>>;
type SyncJob<G> = (G, oneshot::Sender<SyncResult>);

/// Syncs one group at a time.
pub(crate) struct Syncer<G> {
    mode: SyncMode,
    recent: SlowSyncDetector,
    /// The metrics for the duration of syncs.
    measured: Syncs,
    thread: Option<mpsc::SyncSender<SyncJob<G>>>,
    /// The sync that is under way, with the last record of its group.
    in_flight: Option<(Syncing, Option<RecordNo>)>,
    /// The result of the last sync, until it is taken.
    done: Option<io::Result<Option<RecordNo>>>,
}

impl<G: Group> Syncer<G> {
    pub(crate) fn new(mode: SyncMode, measured: Syncs) -> Self {
        Self {
            mode,
            recent: SlowSyncDetector::default(),
            measured,
            thread: None,
            in_flight: None,
            done: None,
        }
    }

    pub(crate) const fn is_idle(&self) -> bool {
        self.in_flight.is_none() && self.done.is_none()
    }

    /// Begins to sync `group`, whose last record is `through`. Returns that record if it is durable
    /// at once. Otherwise [`Syncer::take_done`] has the result later.
    pub(crate) fn begin(
        &mut self,
        group: G,
        through: Option<RecordNo>,
    ) -> io::Result<Option<RecordNo>> {
        assert!(self.is_idle(), "one group is synced at a time");
        let syncing: Syncing = match (group.pace(), self.mode, self.recent.is_slow) {
            (Some(pace), ..) => Box::pin(async move {
                clock::sleep(pace).await;
                timed(group)
            }),
            (None, SyncMode::Inline, _) | (None, SyncMode::Adaptive, false) => {
                self.note(timed(group)?);
                return Ok(through);
            }
            (None, SyncMode::Thread, _) | (None, SyncMode::Adaptive, true) => {
                self.hand_over(group)?
            }
        };
        self.in_flight = Some((syncing, through));
        Ok(None)
    }

    /// Waits until [`Syncer::take_done`] has a result. Never returns if no sync is under way.
    pub(crate) async fn ended(&mut self) {
        poll_fn(|context| self.poll(context)).await;
    }

    /// The result of a finished sync: the last record of its group.
    pub(crate) fn take_done(&mut self) -> Option<io::Result<Option<RecordNo>>> {
        let mut context = Context::from_waker(Waker::noop());
        match self.poll(&mut context) {
            Poll::Ready(()) => self.done.take(),
            Poll::Pending => None,
        }
    }

    fn poll(&mut self, context: &mut Context<'_>) -> Poll<()> {
        if self.done.is_some() {
            return Poll::Ready(());
        }
        let Some((syncing, through)) = &mut self.in_flight else {
            return Poll::Pending;
        };
        let (outcome, through) = (ready!(syncing.as_mut().poll(context)), *through);
        self.in_flight = None;
        self.done = Some(outcome.map(|took| {
            self.note(took);
            through
        }));
        Poll::Ready(())
    }

    fn note(&mut self, took: Duration) {
        self.recent.note(took);
        self.measured.observe(took);
    }

    fn hand_over(&mut self, group: G) -> io::Result<Syncing> {
        let thread = match &self.thread {
            Some(thread) => thread,
            None => self.thread.insert(start_thread()?),
        };
        let (tell, told) = oneshot::channel();
        let gone = || io::Error::other("the thread that syncs the log has ended");
        thread.send((group, tell)).map_err(|_| gone())?;
        Ok(Box::pin(async move {
            told.await.unwrap_or_else(|_| Err(gone()))
        }))
    }
}

fn timed<G: Group>(group: G) -> SyncResult {
    let begin = clock::now();
    group.sync()?;
    Ok(clock::now().since(begin))
}

fn start_thread<G: Group>() -> io::Result<mpsc::SyncSender<SyncJob<G>>> {
    let (hand, jobs) = mpsc::sync_channel::<SyncJob<G>>(1);
    std::thread::Builder::new()
        .name("log-sync".to_owned())
        .spawn(move || {
            for (group, tell) in jobs {
                // The receiver is gone when the server stops.
                drop(tell.send(timed(group)));
            }
        })?;
    Ok(hand)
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
    fn one_slow_sync_of_a_hundred_changes_nothing() {
        let mut recent = SlowSyncDetector::default();
        for turn in 0..10 * RECENT {
            let slow = turn % RECENT == 7;
            recent.note(Duration::from_micros(if slow { 5_000 } else { 30 }));
            assert!(turn < RECENT || !recent.is_slow);
        }
    }
}
