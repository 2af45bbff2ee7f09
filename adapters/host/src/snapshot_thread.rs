//! The thread for snapshots and truncations, which must not delay the host's loop.
//!
//! This thread also restores the snapshot of a peer, before its file gets its name. A named file
//! that can't be restored would prevent the next start of the server.

use crate::storage_traits::{SnapshotOutcome, SnapshotStore};
use bytes::Bytes;
use std::collections::VecDeque;
use std::io;
use std::mem::{Discriminant, discriminant};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::{self, JoinHandle};
use std::time::Duration;
use tenure_core::base::ids::{Slot, SnapshotId};
use tenure_core::base::limits::{MEMBERS_MAX, SNAPSHOT_CHUNKS_OPEN};
use tenure_core::node::output::{RetiredMachine, SnapshotRestorePlan};
use tenure_history::History;
use tenure_rt::sync::mpsc::{self, error::TryRecvError};
use tenure_rt::{clock, spawn};

/// How many chunks for peers can wait. A peer that asks for one more gets none, and asks again.
const LOADS_MAX: usize = 8 * MEMBERS_MAX;
/// The capacity of the thread's queue: chunks, the end of their snapshot or its abandonment, a
/// truncation and its cleanup, a machine to drop, and loads.
const JOBS_MAX: usize = SNAPSHOT_CHUNKS_OPEN + 5 + LOADS_MAX;

/// How long a snapshot waits for the history. After a crash, the events that a snapshot covers can't
/// be made from the log again.
const HISTORY_COMMIT_TIMEOUT: Duration = Duration::from_secs(1);

/// A job for the thread.
pub(crate) enum SnapshotJob<T> {
    Chunk(Slot, u32, Bytes, Option<Box<SnapshotRestorePlan>>),
    Finish(SnapshotId, u32, Vec<SnapshotId>),
    Abort,
    Load(SnapshotId, u32),
    Truncate(T),
    RemoveTruncated,
    Retire(RetiredMachine),
}

/// The result of a job.
pub(crate) enum JobResult<T> {
    Stored(Slot, u32),
    Finished(SnapshotId, SnapshotOutcome),
    Loaded(SnapshotId, u32, io::Result<Option<Bytes>>),
    Truncated(T),
    /// A job without a result has ended.
    Done,
    Failed(&'static str, io::Error),
}

/// The handle of the thread.
pub(crate) struct SnapshotThread<T> {
    jobs: Option<mpsc::Sender<SnapshotJob<T>>>,
    results: mpsc::Receiver<JobResult<T>>,
    /// The kinds of the jobs under way. The thread ends them in this order.
    in_flight: VecDeque<Discriminant<SnapshotJob<T>>>,
    stopping: Arc<AtomicBool>,
    thread: Option<JoinHandle<()>>,
}

impl<T> SnapshotJob<T> {
    /// How many jobs of this kind may be under way. Each kind has its own limit, so that none of them
    /// fills the queue.
    const fn max_in_flight(&self) -> usize {
        match self {
            Self::Chunk(..) => SNAPSHOT_CHUNKS_OPEN,
            Self::Load(..) => LOADS_MAX,
            Self::Finish(..)
            | Self::Abort
            | Self::Truncate(_)
            | Self::RemoveTruncated
            | Self::Retire(_) => 1,
        }
    }
}

impl<T: Send + 'static> SnapshotThread<T> {
    /// Begins without a thread.
    pub(crate) fn unstarted() -> Self {
        Self {
            jobs: None,
            results: mpsc::channel(JOBS_MAX).1,
            in_flight: VecDeque::with_capacity(JOBS_MAX),
            stopping: Arc::default(),
            thread: None,
        }
    }

    /// Starts the thread, if the log keeps snapshots.
    pub(crate) fn start(
        &mut self,
        keeper: Option<Box<dyn SnapshotStore<T>>>,
        history: Option<History>,
    ) -> io::Result<()> {
        let Some(mut keeper) = keeper else {
            return Ok(());
        };
        let (job_sender, mut jobs) = mpsc::channel(JOBS_MAX);
        let (sender, results) = mpsc::channel(JOBS_MAX);
        self.jobs = Some(job_sender);
        self.results = results;
        if let Some(delay) = keeper.simulated_delay() {
            drop(spawn(async move {
                while let Some(job) = jobs.recv().await {
                    clock::sleep(delay).await;
                    drop(sender.send(run_job(&mut *keeper, job)).await);
                }
            }));
            return Ok(());
        }
        let stop = Arc::clone(&self.stopping);
        let work = move || {
            while let Some(job) = jobs.blocking_recv() {
                if let (SnapshotJob::Finish(..), Some(history)) = (&job, &history) {
                    history.commit_within(HISTORY_COMMIT_TIMEOUT);
                }
                let event = run_job(&mut *keeper, job);
                let failed = matches!(event, JobResult::Failed(..));
                // The receiver is gone when the server stops.
                if sender.blocking_send(event).is_err() || failed || stop.load(Ordering::Relaxed) {
                    return;
                }
            }
        };
        let thread = thread::Builder::new().name("snapshots".to_owned());
        self.thread = Some(thread.spawn(work)?);
        Ok(())
    }

    /// Whether no job is under way, so that the next one begins at once.
    pub(crate) fn is_idle(&self) -> bool {
        self.in_flight.is_empty()
    }

    /// Passes a job to the thread. Returns false if there is no thread, or if too many jobs of this
    /// kind are under way.
    pub(crate) fn try_queue_job(&mut self, job: SnapshotJob<T>) -> bool {
        let Some(jobs) = &self.jobs else {
            return false;
        };
        let kind = discriminant(&job);
        if self.in_flight.iter().filter(|open| **open == kind).count() >= job.max_in_flight() {
            return false;
        }
        self.in_flight.push_back(kind);
        // The queue has room for all jobs that may be under way, so this fails only if the thread
        // is gone.
        jobs.try_send(job).is_ok()
    }

    /// The result of a finished job, if there is one.
    pub(crate) fn take_result(&mut self) -> Option<JobResult<T>> {
        match self.results.try_recv() {
            Ok(event) => Some(self.on_job_done(event)),
            Err(TryRecvError::Empty) => None,
            Err(TryRecvError::Disconnected) => self.jobs.is_some().then(thread_ended_result),
        }
    }

    /// Waits for the result of a job. Without a thread it never returns.
    pub(crate) async fn wait_result(&mut self) -> JobResult<T> {
        match self.results.recv().await {
            Some(event) => self.on_job_done(event),
            None if self.jobs.is_some() => thread_ended_result(),
            None => std::future::pending().await,
        }
    }

    fn on_job_done(&mut self, event: JobResult<T>) -> JobResult<T> {
        self.in_flight.pop_front();
        event
    }
}

fn thread_ended_result<T>() -> JobResult<T> {
    let error = io::Error::other("the snapshot thread has ended");
    JobResult::Failed("kept", error)
}

impl<T> Drop for SnapshotThread<T> {
    fn drop(&mut self) {
        // Waits for the job under way. The data directory is free only afterwards.
        self.stopping.store(true, Ordering::Relaxed);
        self.jobs = None;
        self.results.close();
        if let Some(thread) = self.thread.take()
            && thread.join().is_err()
        {
            tracing::error!("the snapshot thread panicked");
        }
    }
}

fn run_job<T>(keeper: &mut dyn SnapshotStore<T>, job: SnapshotJob<T>) -> JobResult<T> {
    let (doing, event) = match job {
        SnapshotJob::Chunk(slot, index, bytes, received) => {
            if let Some(received) = received {
                keeper.begin_peer_snapshot(*received);
            }
            let written = keeper.write_chunk(slot, index, &bytes);
            ("written", written.map(|()| JobResult::Stored(slot, index)))
        }
        SnapshotJob::Finish(id, chunks, keep) => {
            let outcome = keeper.finish_snapshot(id, chunks, &keep);
            (
                "made durable",
                outcome.map(|outcome| JobResult::Finished(id, outcome)),
            )
        }
        SnapshotJob::Abort => (
            "given up",
            keeper.abort_snapshot().map(|()| JobResult::Done),
        ),
        SnapshotJob::Load(id, index) => {
            return JobResult::Loaded(id, index, keeper.load_chunk(id, index));
        }
        SnapshotJob::Truncate(mut truncation) => {
            let done = keeper.commit_truncation(&mut truncation);
            ("truncated", done.map(|()| JobResult::Truncated(truncation)))
        }
        SnapshotJob::RemoveTruncated => (
            "truncated",
            keeper.remove_truncated().map(|()| JobResult::Done),
        ),
        SnapshotJob::Retire(machine) => {
            drop(machine);
            return JobResult::Done;
        }
    };
    event.unwrap_or_else(|error| JobResult::Failed(doing, error))
}
