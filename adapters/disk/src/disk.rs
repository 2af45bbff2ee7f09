//! An open data directory.

use crate::active_segment::ActiveSegment;
use crate::counters::Counters;
use crate::directory_lock::DirectoryLock;
use crate::error::DiskError;
use crate::group_write::{GroupWrite, SealedWrite};
use crate::log_end_file::LogEndFile;
use crate::log_read::LogRead;
use crate::segments::Segments;
use crate::spare_segments::SpareSegments;
use crate::superblock::SuperblockFile;
use crate::traced_fs::{TracedFs, check_not_unlinked};
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};
use tenure_core::base::feature_level::Level;
use tenure_core::base::ids::{Ballot, RecordNo, Slot};
use tenure_core::config::Membership;
use tenure_core::node::input::DiskSpace;
use tenure_core::replica::durable_state::Record;
use tenure_core::wal::superblock::{DurableSuperblock, PendingSuperblock, Superblock};
use tenure_core::wal::writer::{LogWriter, WriteGroup};

/// How often the server checks that the files that it writes to still have their names.
const CHECK_NAMES_EVERY: Duration = Duration::from_secs(1);

/// An open data directory. Dropping it waits for the segment that is being made.
pub struct Disk {
    pub(crate) dir: PathBuf,
    pub(crate) segments: Segments,
    pub(crate) superblock_file: Arc<SuperblockFile>,
    pub(crate) end_file: Arc<LogEndFile>,
    pub(crate) names_checked_at: Instant,
    pub(crate) writer: LogWriter,
    pub(crate) active: ActiveSegment,
    pub(crate) spares: SpareSegments,
    pub(crate) shared: Arc<DiskState>,
    pub(crate) files: TracedFs,
    /// Released last.
    pub(crate) _lock: Arc<DirectoryLock>,
}

/// The state that the appending thread shares with those that wait for the disk. No lock is held
/// during a system call.
#[derive(Debug, Default)]
pub(crate) struct DiskState {
    counters: Mutex<Counters>,
    /// Whether a write or a sync failed.
    failed: AtomicBool,
    /// The sealed group that is not synced yet.
    unsynced: Mutex<Option<WriteGroup>>,
    /// `None` while a change has it, and after a failed write.
    superblock: Mutex<Option<DurableSuperblock>>,
    /// The slot of the newest durable snapshot. Zero if there is none.
    newest_snapshot: AtomicU64,
    /// When a snapshot was last written to. `None` if none is being written.
    snapshot_written_at: Mutex<Option<Instant>>,
}

/// A snapshot without a write for this time does not count as being written.
const KEEPS: Duration = Duration::from_secs(2);

impl DiskState {
    /// Passes on the result of a write or a sync. After an error the disk refuses every call.
    pub(crate) fn poison_on_error<T>(&self, result: Result<T, DiskError>) -> Result<T, DiskError> {
        result.inspect_err(|_| self.failed.store(true, Ordering::SeqCst))
    }

    pub(crate) fn check_not_failed(&self) -> Result<(), DiskError> {
        if self.failed.load(Ordering::SeqCst) {
            return Err(DiskError::Failed);
        }
        Ok(())
    }

    pub(crate) fn counters(&self) -> MutexGuard<'_, Counters> {
        lock_ignoring_poison(&self.counters)
    }

    pub(crate) fn superblock(&self) -> MutexGuard<'_, Option<DurableSuperblock>> {
        lock_ignoring_poison(&self.superblock)
    }

    pub(crate) fn set_unsynced_group(&self, group: Option<WriteGroup>) {
        *lock_ignoring_poison(&self.unsynced) = group;
    }

    pub(crate) fn on_snapshot_durable(&self, slot: Slot) {
        self.newest_snapshot.fetch_max(slot.get(), Ordering::SeqCst);
    }

    /// Sets when a snapshot was last written to. `None` means that it is finished or given up.
    pub(crate) fn set_snapshot_write_time(&self, at: Option<Instant>) {
        *lock_ignoring_poison(&self.snapshot_written_at) = at;
    }

    /// Whether a snapshot is being written. If space is scarce, it goes before a spare segment.
    pub(crate) fn is_writing_snapshot(&self) -> bool {
        lock_ignoring_poison(&self.snapshot_written_at).is_some_and(|at| at.elapsed() < KEEPS)
    }

    pub(crate) fn newest_snapshot_slot(&self) -> Slot {
        Slot::new(self.newest_snapshot.load(Ordering::SeqCst))
    }
}

pub(crate) fn lock_ignoring_poison<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Reads the counters of a disk, from any thread.
#[derive(Clone, Debug)]
pub struct CounterReader(Arc<DiskState>);

impl CounterReader {
    /// The counters since the disk was opened.
    pub fn read(&self) -> Counters {
        *self.0.counters()
    }
}

/// Changes the superblock, from any thread. One change runs at a time (rule 4).
#[derive(Debug)]
pub struct SuperblockWriter {
    file: Arc<SuperblockFile>,
    shared: Arc<DiskState>,
    /// Keeps the directory locked, so that no process opens it while a sync can still fail.
    _lock: Arc<DirectoryLock>,
}

impl SuperblockWriter {
    /// Writes a promise, with the new membership if an epoch begins with it. The promise is durable
    /// when this returns.
    ///
    /// # Errors
    ///
    /// The disk failed, or another change has the superblock, which is a mistake of the caller.
    pub fn store_promise(
        &self,
        ballot: Ballot,
        membership: Option<Membership>,
    ) -> Result<(), DiskError> {
        self.apply_change(|durable| durable.begin_promise(ballot, membership))?;
        self.shared.counters().promises += 1;
        Ok(())
    }

    /// Writes a level. It is durable when this returns.
    ///
    /// # Errors
    ///
    /// As for [`SuperblockWriter::store_promise`].
    pub fn store_level(&self, level: Level) -> Result<(), DiskError> {
        self.apply_change(|durable| durable.begin_storing_level(level))
    }

    fn apply_change(
        &self,
        change: impl FnOnce(DurableSuperblock) -> PendingSuperblock,
    ) -> Result<(), DiskError> {
        self.shared.check_not_failed()?;
        let before = self.shared.superblock().take();
        let pending = change(before.ok_or(DiskError::SuperblockBusy)?);
        let after = self.shared.poison_on_error(self.file.write(pending))?;
        *self.shared.superblock() = Some(after);
        Ok(())
    }
}

impl Disk {
    /// Adds a record to the open group. `number` is one more than the last.
    ///
    /// # Errors
    ///
    /// There is no room for the next segment ([`DiskError::Full`]), and nothing was appended; the
    /// disk failed; or the group is full (`DiskError::Append`): seal it, sync, and try again.
    pub fn append(&mut self, number: RecordNo, record: &Record) -> Result<(), DiskError> {
        self.check_not_failed()?;
        if self.writer.may_need_next_segment(payload_bytes(record)) {
            self.wait_for_segment()?;
        }
        Ok(self.writer.append(number, record)?)
    }

    /// Whether [`Disk::append`] with this record, or [`Disk::seal_group`] for a trailing seal, would wait for
    /// a segment that is still being made.
    pub fn is_awaiting_segment(&mut self, record: Option<&Record>) -> bool {
        let payload = record.map_or(0, payload_bytes);
        self.writer.may_need_next_segment(payload) && self.spares.is_next_unfinished()
    }

    /// Closes the open group, without writing it. An empty group becomes the trailing seal (rule 12),
    /// or nothing if there is one already or no room for one.
    ///
    /// # Errors
    ///
    /// The previous group is not synced yet, or the disk failed.
    pub fn seal_group(&mut self) -> Result<SealedWrite, DiskError> {
        self.shared.check_not_failed()?;
        if lock_ignoring_poison(&self.shared.unsynced).is_some() {
            return Err(DiskError::NotSynced);
        }
        let group = if self.writer.is_empty() {
            self.build_trailing_seal()?
        } else {
            self.writer.seal()
        };
        let write = group.map(|group| self.plan_group_write(group)).transpose();
        Ok(SealedWrite {
            // The writer has already counted the group, so it can't be sealed again.
            write: self.shared.poison_on_error(write)?,
            shared: Arc::clone(&self.shared),
        })
    }

    /// A writer of promises and levels, for another thread.
    pub fn superblock_writer(&self) -> SuperblockWriter {
        SuperblockWriter {
            file: Arc::clone(&self.superblock_file),
            shared: Arc::clone(&self.shared),
            _lock: Arc::clone(&self._lock),
        }
    }

    /// [`SuperblockWriter::store_promise`], on this thread.
    ///
    /// # Errors
    ///
    /// As there.
    pub fn store_promise(
        &mut self,
        ballot: Ballot,
        membership: Option<Membership>,
    ) -> Result<(), DiskError> {
        self.superblock_writer().store_promise(ballot, membership)
    }

    /// Plans to read entries in a row, from slot `from` to `upto` at most, as many as fit into one
    /// answer. The result is empty if the log lacks the first one. The log may also have entries for
    /// slots that are not decided: the caller knows up to where they are.
    ///
    /// # Errors
    ///
    /// The disk failed.
    pub fn plan_read(&self, from: Slot, upto: Slot) -> Result<LogRead, DiskError> {
        self.shared.check_not_failed()?;
        Ok(LogRead {
            dir: self.dir.clone(),
            segments: self.segments.clone(),
            plan: self.writer.slot_index().plan_read(from, upto),
            unsynced: lock_ignoring_poison(&self.shared.unsynced).clone(),
        })
    }

    /// Whether the disk has room for new work. At `DiskSpace::Low` new work must be refused: only the
    /// emergency segment is left, for work that has begun, and no further segment could be made. The
    /// disk then tries again by itself, after 1 to 16 s.
    ///
    /// # Errors
    ///
    /// The disk failed, or a file that the server writes to was removed.
    pub fn space_status(&mut self) -> Result<DiskSpace, DiskError> {
        self.check_not_failed()?;
        if self.names_checked_at.elapsed() >= CHECK_NAMES_EVERY {
            self.names_checked_at = Instant::now();
            self.shared
                .poison_on_error(self.check_files_not_unlinked())?;
        }
        let is_low = self.spares.is_low();
        Ok(if is_low {
            DiskSpace::Low
        } else {
            DiskSpace::Enough
        })
    }

    /// Waits for the segment that is being made. Call this before the same process opens the
    /// directory again: an opening treats what is in the page cache as stored, so the failure of a
    /// sync must be known before.
    ///
    /// # Errors
    ///
    /// The disk failed.
    pub fn close(&mut self) -> Result<(), DiskError> {
        self.spares.wait_for_creation();
        self.check_not_failed()
    }

    /// The superblock. `None` while a change has it, and after a failed write.
    pub fn superblock(&self) -> Option<Superblock> {
        let durable = self.shared.superblock();
        durable.as_ref().map(DurableSuperblock::superblock).cloned()
    }

    /// The counters since the disk was opened.
    pub fn counters(&self) -> Counters {
        *self.shared.counters()
    }

    /// A reader for [`Disk::counters`] that works on any thread.
    pub fn counter_reader(&self) -> CounterReader {
        CounterReader(Arc::clone(&self.shared))
    }

    fn build_trailing_seal(&mut self) -> Result<Option<WriteGroup>, DiskError> {
        if self.writer.may_need_next_segment(0) {
            match self.wait_for_segment() {
                Err(error) if error.is_full() => return Ok(None),
                needed => needed?,
            }
        }
        Ok(self.writer.make_trailing_seal())
    }

    /// Reports any failure so far, also of the thread that makes segments.
    fn check_not_failed(&mut self) -> Result<(), DiskError> {
        self.shared.check_not_failed()?;
        self.shared
            .poison_on_error(self.spares.check_sync_failure())
    }

    fn check_files_not_unlinked(&self) -> Result<(), DiskError> {
        self.superblock_file.check_not_unlinked()?;
        let (file, path) = self.active.file_and_path();
        check_not_unlinked(file, path)?;
        self.end_file.check_not_unlinked()
    }

    fn wait_for_segment(&mut self) -> Result<(), DiskError> {
        match self.spares.wait_for_next() {
            Err(error) if error.is_failed_sync() => self.shared.poison_on_error(Err(error)),
            needed => needed,
        }
    }

    fn plan_group_write(&mut self, group: WriteGroup) -> Result<GroupWrite, DiskError> {
        let mut previous = None;
        if group.segment != self.active.number() {
            let (number, file) = self.spares.take_next()?;
            assert!(number == group.segment, "segments are used in their order");
            let next = ActiveSegment::new(number, file, &self.segments);
            previous = Some(std::mem::replace(&mut self.active, next));
        }
        self.shared.set_unsynced_group(Some(group.clone()));
        Ok(GroupWrite {
            group,
            segment: self.active.clone(),
            previous,
            end: self.writer.end(),
            end_file: Arc::clone(&self.end_file),
            files: self.files.clone(),
            _lock: Arc::clone(&self._lock),
        })
    }
}

impl Drop for Disk {
    fn drop(&mut self) {
        // Before the lock is released, so that no other process finds an unfinished segment.
        self.spares.wait_for_creation();
    }
}

fn payload_bytes(record: &Record) -> usize {
    match record {
        Record::Accepted { entry, .. } | Record::Decided { entry, .. } => entry.bytes().len(),
        Record::DecidedHint { .. } => 0,
    }
}

#[cfg(test)]
mod tests;
