//! Runs a store on a thread of its own, and searches on two others. No caller waits without a limit.

use crate::search::extract::Extract;
use crate::store::Store;
use crate::view::ZoneView;
use age_clock::AgeClock;
use std::io;
use std::sync::mpsc::{Receiver, RecvTimeoutError, SyncSender, sync_channel};
use std::sync::{Arc, Mutex, PoisonError};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};
use tenure_core::base::ids::ZoneId;
use tenure_core::protocol::history_record::{HistoryBatch, LogSpan};
use tenure_rt::clock;
use tenure_rt::sync::{oneshot, watch};

mod age_clock;

/// The jobs that may wait for the store: some 16 MiB of batches.
const JOBS_MAX: usize = 256;
const READERS: usize = 2;
/// The searches that may wait for a reader.
const SEARCHES_MAX: usize = 64;
/// How often an idle store checks the ages of its segments and the room on the disk.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// How often the store commits without another reason. It bounds what must be copied again.
const COMMIT_INTERVAL: Duration = Duration::from_secs(600);

enum StoreJob {
    Run(Box<dyn FnOnce(&mut Store) + Send>),
    Stop,
}

type SearchJob = Box<dyn FnOnce() + Send>;

/// The history can't take a request.
#[derive(Clone, Copy, Debug, Eq, PartialEq, thiserror::Error)]
#[error("the history of this server is busy")]
pub struct Unavailable;

/// The connection to a running history.
#[derive(Clone, Debug)]
pub struct History {
    store: SyncSender<StoreJob>,
    searches: SyncSender<SearchJob>,
    bytes: watch::Receiver<u64>,
    /// Changes with the entries that are missing.
    missing: watch::Receiver<u64>,
}

/// The thread of the store. Dropping this commits, and waits until the files are no longer written.
#[derive(Debug)]
pub struct HistoryThread {
    history: History,
    thread: Option<JoinHandle<()>>,
}

impl HistoryThread {
    /// Starts the threads.
    ///
    /// # Errors
    ///
    /// The system allows no further thread.
    pub fn start(store: Store) -> io::Result<Self> {
        let (searches, waiting) = sync_channel(SEARCHES_MAX);
        let waiting = Arc::new(Mutex::new(waiting));
        for _ in 0..READERS {
            let (waiting, named) = (Arc::clone(&waiting), thread::Builder::new());
            named
                .name("history-read".into())
                .spawn(move || run_searches(&waiting))?;
        }
        let (sender, jobs) = sync_channel(JOBS_MAX);
        let bytes = watch::Sender::new(store.bytes());
        let missing = watch::Sender::new(store.missing_fingerprint());
        let history = History {
            store: sender,
            searches,
            bytes: bytes.subscribe(),
            missing: missing.subscribe(),
        };
        let run = move || run_store(store, &jobs, [&bytes, &missing]);
        let thread = thread::Builder::new().name("history".into()).spawn(run)?;
        let thread = Some(thread);
        Ok(Self { history, thread })
    }

    /// The connection to the threads.
    pub const fn history(&self) -> &History {
        &self.history
    }
}

impl Drop for HistoryThread {
    fn drop(&mut self) {
        drop(self.history.store.send(StoreJob::Stop)); // it fails if the thread has panicked
        if self.thread.take().is_some_and(|it| it.join().is_err()) {
            tracing::error!("the history thread panicked");
        }
    }
}

fn run_store(
    mut store: Store,
    jobs: &Receiver<StoreJob>,
    [bytes, missing]: [&watch::Sender<u64>; 2],
) {
    let (mut committed_at, mut age_clock) = (Instant::now(), AgeClock::default());
    loop {
        match jobs.recv_timeout(CHECK_INTERVAL) {
            Ok(StoreJob::Run(job)) => job(&mut store),
            Err(RecvTimeoutError::Timeout) => {}
            Ok(StoreJob::Stop) | Err(RecvTimeoutError::Disconnected) => return store.commit(),
        }
        let now = age_clock.now(store.last_entry_time(), clock::now(), clock::time_of_day());
        store.enforce_retention(now);
        if committed_at.elapsed() >= COMMIT_INTERVAL {
            store.commit();
            committed_at = Instant::now();
        }
        bytes.send_replace(store.bytes());
        let fingerprint = store.missing_fingerprint();
        missing.send_if_modified(|last| std::mem::replace(last, fingerprint) != fingerprint);
    }
}

fn run_searches(waiting: &Mutex<Receiver<SearchJob>>) {
    let next = || {
        waiting
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .recv()
    };
    while let Ok(search) = next() {
        search();
    }
}

impl History {
    /// Adds a batch without waiting. If the store is too far behind, the batch becomes a gap.
    pub fn append(&self, batch: Box<HistoryBatch>) {
        let _ = self.try_queue(move |store| store.append(&batch));
    }

    /// Blocks until all earlier batches are durable, or for `timeout` at most.
    pub fn commit_within(&self, timeout: Duration) {
        let (done, result) = sync_channel::<()>(0);
        let commit = move |store: &mut Store| {
            store.commit();
            drop(done);
        };
        if self.try_queue(commit).is_ok() {
            let _ = result.recv_timeout(timeout);
        }
    }

    /// The size of the history on the disk.
    pub fn bytes(&self) -> u64 {
        *self.bytes.borrow()
    }

    /// Waits until [`Self::missing_spans`] may have changed since the last call. Never returns once
    /// the store has stopped.
    pub async fn missing_spans_changed(&mut self) {
        if self.missing.changed().await.is_err() {
            std::future::pending().await
        }
    }

    /// Runs `search` on the history of a zone, with all batches that were added before.
    ///
    /// # Errors
    ///
    /// Too many searches wait, or the store is far behind.
    pub async fn search<T: Send + 'static>(
        &self,
        zone: ZoneId,
        search: impl FnOnce(&mut ZoneView) -> T + Send + 'static,
    ) -> Result<T, Unavailable> {
        let mut view = self.call_store(move |store| store.view(zone)).await?;
        let (history, (reply, result)) = (self.clone(), oneshot::channel());
        let job = move || {
            if reply.is_closed() {
                return;
            }
            let found = search(&mut view);
            if !view.damaged_segments().is_empty() {
                let _ = history.try_queue(move |store| store.record_damage(&view));
            }
            drop(reply.send(found));
        };
        self.searches
            .try_send(Box::new(job))
            .map_err(|_| Unavailable)?;
        result.await.map_err(|_| Unavailable)
    }

    /// [`Store::missing_spans`] of these zones.
    ///
    /// # Errors
    ///
    /// The store is far behind.
    pub async fn missing_spans(
        &self,
        zones: Vec<ZoneId>,
    ) -> Result<Vec<(ZoneId, LogSpan)>, Unavailable> {
        self.call_store(move |store| {
            let of_zone = |zone| {
                store
                    .missing_spans(zone)
                    .into_iter()
                    .map(move |it| (zone, it))
            };
            zones.into_iter().flat_map(of_zone).collect()
        })
        .await
    }

    /// [`Store::fill`].
    ///
    /// # Errors
    ///
    /// The store is far behind.
    pub async fn fill(&self, zone: ZoneId, extract: Extract) -> Result<bool, Unavailable> {
        self.call_store(move |store| store.fill(zone, &extract))
            .await
    }

    /// Reads the damaged segments of a zone again, and uses those that turn out to be intact.
    ///
    /// # Errors
    ///
    /// Too many searches wait, or the store is far behind.
    pub async fn recheck_damage(&self, zone: ZoneId) -> Result<(), Unavailable> {
        let search = self.search(zone, ZoneView::find_intact_marked_segments);
        let intact = search.await?;
        self.call_store(move |store| store.clear_damage(zone, &intact))
            .await
    }

    /// [`Store::commit`].
    ///
    /// # Errors
    ///
    /// The store is far behind.
    pub async fn commit(&self) -> Result<(), Unavailable> {
        self.call_store(Store::commit).await
    }

    async fn call_store<T: Send + 'static>(
        &self,
        call: impl FnOnce(&mut Store) -> T + Send + 'static,
    ) -> Result<T, Unavailable> {
        let (reply, result) = oneshot::channel();
        self.try_queue(move |store| drop(reply.send(call(store))))?;
        result.await.map_err(|_| Unavailable)
    }

    fn try_queue(&self, job: impl FnOnce(&mut Store) + Send + 'static) -> Result<(), Unavailable> {
        self.store
            .try_send(StoreJob::Run(Box::new(job)))
            .map_err(|_| Unavailable)
    }
}
