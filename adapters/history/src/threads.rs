//! Runs a store on a thread of its own, and searches on two others. No caller waits without a limit.

use crate::search::deletion::estimate_deleted_events;
use crate::search::extract::Extract;
use crate::store::Store;
use crate::view::ZoneView;
use age_clock::AgeClock;
use search_queue::SearchQueue;
use std::io;
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, SyncSender, channel, sync_channel};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};
use tenure_core::base::ids::ZoneId;
use tenure_core::config::{Principal, Retention};
use tenure_core::protocol::history_record::{HistoryBatch, LogSpan};
use tenure_rt::clock;
use tenure_rt::sync::{oneshot, watch};

mod age_clock;
mod search_queue;

/// The jobs that may wait for the store: some 16 MiB of batches.
const JOBS_MAX: usize = 256;
const READERS: usize = 2;
/// How often an idle store checks the ages of its segments and the room on the disk.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// How often the store commits without another reason. It bounds what must be copied again.
const COMMIT_INTERVAL: Duration = Duration::from_secs(600);

enum StoreJob {
    Run(Box<dyn FnOnce(&mut Store) + Send>),
    Stop,
}

struct SearchJob(Box<dyn FnOnce() + Send>);

impl std::fmt::Debug for SearchJob {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("SearchJob")
    }
}

/// What the store's thread reports after each job.
#[derive(Clone, Copy, Debug)]
struct StoreSize {
    bytes: u64,
    is_short_of_space: bool,
    evicted_bytes: u64,
}

impl StoreSize {
    fn of(store: &Store) -> Self {
        Self {
            bytes: store.bytes(),
            is_short_of_space: store.is_short_of_space(),
            evicted_bytes: store.evicted_bytes(),
        }
    }
}

/// The history can't take a request.
#[derive(Clone, Copy, Debug, Eq, PartialEq, thiserror::Error)]
#[error("the history of this server is busy")]
pub struct Unavailable;

/// The connection to a running history.
#[derive(Clone, Debug)]
pub struct History {
    store: SyncSender<StoreJob>,
    searches: Arc<Mutex<SearchQueue<SearchJob>>>,
    /// Wakes a reader, once for each search.
    readers: Sender<()>,
    size: watch::Receiver<StoreSize>,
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
        let searches = Arc::new(Mutex::new(SearchQueue::new()));
        let (readers, wakeups) = channel();
        let wakeups = Arc::new(Mutex::new(wakeups));
        for _ in 0..READERS {
            let wakeups = Arc::clone(&wakeups);
            let searches = Arc::clone(&searches);
            let run = move || run_searches(&wakeups, &searches);
            thread::Builder::new()
                .name("history-read".into())
                .spawn(run)?;
        }
        let (sender, jobs) = sync_channel(JOBS_MAX);
        let size = watch::Sender::new(StoreSize::of(&store));
        let missing = watch::Sender::new(store.missing_fingerprint());
        let history = History {
            store: sender,
            searches,
            readers,
            size: size.subscribe(),
            missing: missing.subscribe(),
        };
        let run = move || run_store(store, &jobs, &size, &missing);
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
        if self
            .thread
            .take()
            .is_some_and(|thread| thread.join().is_err())
        {
            tracing::error!("the history thread panicked");
        }
    }
}

fn run_store(
    mut store: Store,
    jobs: &Receiver<StoreJob>,
    size: &watch::Sender<StoreSize>,
    missing: &watch::Sender<u64>,
) {
    let mut committed_at = Instant::now();
    let mut age_clock = AgeClock::default();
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
        size.send_replace(StoreSize::of(&store));
        let fingerprint = store.missing_fingerprint();
        missing.send_if_modified(|last| std::mem::replace(last, fingerprint) != fingerprint);
    }
}

fn run_searches(wakeups: &Mutex<Receiver<()>>, searches: &Mutex<SearchQueue<SearchJob>>) {
    let next = || {
        lock(wakeups).recv().ok()?;
        lock(searches).pop()
    };
    while let Some(SearchJob(search)) = next() {
        search();
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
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
        self.size.borrow().bytes
    }

    /// [`Store::evicted_bytes`].
    pub fn evicted_bytes(&self) -> u64 {
        self.size.borrow().evicted_bytes
    }

    /// [`Store::is_short_of_space`].
    pub fn is_short_of_space(&self) -> bool {
        self.size.borrow().is_short_of_space
    }

    /// Waits until [`Self::missing_spans`] may have changed since the last call. Never returns once
    /// the store has stopped.
    pub async fn missing_spans_changed(&mut self) {
        if self.missing.changed().await.is_err() {
            std::future::pending().await
        }
    }

    /// Runs `search` on the history of a zone, with all batches that were added before. Searches take
    /// turns by `user`.
    ///
    /// # Errors
    ///
    /// Too many searches wait, or the store is far behind.
    pub async fn search<T: Send + 'static>(
        &self,
        zone: ZoneId,
        user: Principal,
        search: impl FnOnce(&mut ZoneView) -> T + Send + 'static,
    ) -> Result<T, Unavailable> {
        let mut view = self.call_store(move |store| store.view(zone)).await?;
        let history = self.clone();
        let job = move || {
            let found = search(&mut view);
            if !view.damaged_segments().is_empty() {
                let _ = history.try_queue(move |store| store.record_damage(&view));
            }
            found
        };
        self.call_reader(user, job).await
    }

    /// [`estimate_deleted_events`] for all zones.
    ///
    /// # Errors
    ///
    /// Too many searches wait, or the store is far behind.
    pub async fn estimate_deleted_events(
        &self,
        user: Principal,
        retention: Retention,
    ) -> Result<u64, Unavailable> {
        let mut views = self.call_store(|store| store.views()).await?;
        let now = clock::time_of_day();
        self.call_reader(user, move || {
            estimate_deleted_events(&mut views, retention, now)
        })
        .await
    }

    async fn call_reader<T: Send + 'static>(
        &self,
        user: Principal,
        call: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, Unavailable> {
        let (reply, result) = oneshot::channel();
        let job = move || {
            if !reply.is_closed() {
                drop(reply.send(call()));
            }
        };
        if !lock(&self.searches).push(user, SearchJob(Box::new(job))) {
            return Err(Unavailable);
        }
        self.readers.send(()).map_err(|_| Unavailable)?;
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
                    .map(move |span| (zone, span))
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
        let search = self.search(
            zone,
            Principal::default(),
            ZoneView::find_intact_marked_segments,
        );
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
