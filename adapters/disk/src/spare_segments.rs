//! The next segments of the log, made in advance on a separate thread: two spare ones, and one for
//! emergencies. The emergency segment is for work that has begun. While it is the only one left and
//! no other can be made, the disk is low, and new work is refused.
//!
//! Free bytes are no substitute: quotas and copy-on-write make `statvfs` a guess. Nor is a file
//! that could be deleted when room is needed: another program could take that room first.
//!
//! While there is no room, no zeros are written in vain. Free space is left to the snapshot that
//! allows the log to be truncated.

use crate::disk::DiskState;
use crate::error::DiskError;
use crate::segments::{Segments, Urgency};
use std::collections::VecDeque;
use std::fs::File;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, TryRecvError, sync_channel};
use std::time::{Duration, Instant};
use std::{io, thread};
use tenure_core::base::ids::SegmentNo;
use tenure_core::wal::SegmentSizes;

/// How many segments are kept in advance, including the emergency segment.
pub(crate) const AHEAD: usize = 3;
/// How long after a failure the next segment is tried. After repeated failures the time grows up to
/// the maximum.
const AGAIN: Duration = Duration::from_secs(1);
const AGAIN_MAX: Duration = Duration::from_secs(16);

type CreateResult = Result<File, (DiskError, FailureCost)>;

/// What a failed attempt took from other programs for a while.
#[derive(Clone, Copy, Debug)]
enum FailureCost {
    Nothing,
    ZerosWritten,
}

/// The segments that are made in advance.
pub(crate) struct SpareSegments {
    segments: Segments,
    sizes: SegmentSizes,
    /// The number of the segment after the ready ones.
    next: SegmentNo,
    ready: VecDeque<(SegmentNo, File)>,
    creating: Option<Receiver<CreateResult>>,
    /// That of the segment which is being made.
    urgency: Urgency,
    /// The last failed attempt to make a segment.
    retry: Option<SpareRetry>,
    shared: Arc<DiskState>,
}

struct SpareRetry {
    error: DiskError,
    failed_at: Instant,
    /// How long after `failed_at` the next attempt begins.
    backoff: Duration,
}

impl SpareSegments {
    /// Begins with the segments that a start found, in a row. The first one has the number `first`.
    pub(crate) fn new(
        segments: Segments,
        sizes: SegmentSizes,
        first: SegmentNo,
        found: Vec<(SegmentNo, File)>,
        shared: Arc<DiskState>,
    ) -> Self {
        let next = found.last().map_or(first, |(number, _)| number.next());
        let mut spares = Self {
            segments,
            sizes,
            next,
            ready: found.into(),
            creating: None,
            urgency: Urgency::default(),
            retry: None,
            shared,
        };
        spares.replenish();
        spares
    }

    /// Takes the result of the segment that is being made, if it is finished.
    ///
    /// # Errors
    ///
    /// A sync failed. It is not tried again, although there may be segments left.
    pub(crate) fn check_sync_failure(&mut self) -> Result<(), DiskError> {
        self.poll_creation();
        let broken = |failed: &mut SpareRetry| failed.error.is_failed_sync();
        self.retry
            .take_if(broken)
            .map_or(Ok(()), |failed| Err(failed.error))
    }

    /// Whether at most the emergency segment is left and no other can be made. Tries again from
    /// time to time.
    pub(crate) fn is_low(&mut self) -> bool {
        self.retry_if_due();
        self.ready.len() < AHEAD - 1 && self.retry.is_some()
    }

    /// Whether [`SpareSegments::wait_for_next`] would wait.
    pub(crate) fn is_next_unfinished(&mut self) -> bool {
        self.poll_creation();
        self.ready.is_empty() && self.retry.is_none()
    }

    /// Waits for the next segment, unless the last attempt to make one failed.
    pub(crate) fn wait_for_next(&mut self) -> Result<(), DiskError> {
        if self.is_next_unfinished() {
            self.wait_for_creation();
        }
        if !self.ready.is_empty() {
            return Ok(());
        }
        self.retry_if_due();
        let Some(failed) = &mut self.retry else {
            panic!("a missing segment was created, or its creation failed");
        };
        if failed.error.is_full() {
            let path = self.segments.path(self.next);
            let bytes = self.sizes.segment_bytes(self.next);
            return Err(disk_full_error(path, bytes));
        }
        Err(std::mem::replace(&mut failed.error, DiskError::Failed))
    }

    fn retry_if_due(&mut self) {
        let due = |failed: &SpareRetry| failed.failed_at.elapsed() >= failed.backoff;
        let is_due = self.creating.is_none() && self.retry.as_ref().is_some_and(due);
        if is_due && !self.shared.is_writing_snapshot() {
            self.begin_creation();
        }
    }

    /// Takes the next segment, and begins to make another.
    pub(crate) fn take_next(&mut self) -> Result<(SegmentNo, File), DiskError> {
        self.wait_for_next()?;
        let Some(taken) = self.ready.pop_front() else {
            panic!("`need` has provided a segment");
        };
        self.replenish();
        self.raise_urgency_if_low();
        Ok(taken)
    }

    /// Waits for the segment that is being made.
    pub(crate) fn wait_for_creation(&mut self) {
        if let Some(making) = self.creating.take() {
            self.urgency.raise();
            let made = making.recv().unwrap_or_else(|_| Err(thread_ended_error()));
            self.on_created(made);
        }
    }

    /// Takes the result of the segment that is being made, without waiting.
    fn poll_creation(&mut self) {
        if let Some(making) = &self.creating {
            match making.try_recv() {
                Ok(made) => self.on_created(made),
                Err(TryRecvError::Empty) => return,
                Err(TryRecvError::Disconnected) => self.on_created(Err(thread_ended_error())),
            }
            self.replenish();
        }
    }

    fn on_created(&mut self, made: CreateResult) {
        self.creating = None;
        match made {
            Ok(file) => {
                self.ready.push_back((self.next, file));
                self.next = self.next.next();
                self.retry = None;
            }
            Err((error, cost)) => self.retry = Some(self.plan_retry(error, cost)),
        }
    }

    /// If zeros were written in vain, they took space from other programs. So the pause grows.
    fn plan_retry(&self, error: DiskError, cost: FailureCost) -> SpareRetry {
        let before = self.retry.as_ref().map_or(AGAIN, |failed| failed.backoff);
        let wait = match cost {
            FailureCost::Nothing => AGAIN,
            FailureCost::ZerosWritten => (before * 2).min(AGAIN_MAX),
        };
        let at = Instant::now();
        SpareRetry {
            error,
            failed_at: at,
            backoff: wait,
        }
    }

    fn replenish(&mut self) {
        if self.ready.len() < AHEAD && self.creating.is_none() && self.retry.is_none() {
            self.begin_creation();
        }
    }

    /// The segment that is being made is urgent if at most the emergency segment is ready.
    fn raise_urgency_if_low(&self) {
        if self.ready.len() < AHEAD - 1 {
            self.urgency.raise();
        }
    }

    /// Begins to make the next segment. An earlier failure is reported until one succeeds.
    fn begin_creation(&mut self) {
        assert!(self.creating.is_none(), "one segment is created at a time");
        let (sender, made) = sync_channel(1);
        let segments = self.segments.clone();
        let number = self.next;
        let bytes = self.sizes.segment_bytes(self.next);
        self.urgency = Urgency::default();
        self.raise_urgency_if_low();
        let urgency = self.urgency.clone();
        // The receiver is gone when the server stops.
        let work = move || drop(sender.send(create_segment(&segments, number, bytes, &urgency)));
        let path = self.segments.path(self.next);
        match thread::Builder::new()
            .name("log-spare".to_owned())
            .spawn(work)
        {
            Ok(_detached) => self.creating = Some(made),
            Err(error) => {
                let error = DiskError::io("started for", &path)(error);
                self.on_created(Err((error, FailureCost::Nothing)));
            }
        }
    }
}

fn create_segment(
    segments: &Segments,
    number: SegmentNo,
    bytes: u64,
    urgency: &Urgency,
) -> CreateResult {
    if !segments.has_free_space(bytes) {
        return Err((
            disk_full_error(segments.path(number), bytes),
            FailureCost::Nothing,
        ));
    }
    let made = segments.create_segment(number, bytes, urgency);
    made.map_err(|error| (error, FailureCost::ZerosWritten))
}

fn thread_ended_error() -> (DiskError, FailureCost) {
    let error = io::Error::other("the thread that creates segments has ended");
    let error = DiskError::io("made", std::path::Path::new("the next segment"))(error);
    (error, FailureCost::Nothing)
}

fn disk_full_error(path: PathBuf, bytes: u64) -> DiskError {
    let error = io::ErrorKind::StorageFull.into();
    DiskError::Full { path, bytes, error }
}

#[cfg(test)]
mod tests;
