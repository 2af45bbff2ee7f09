//! An open data directory.

use crate::active::Active;
use crate::counters::Counters;
use crate::end_file::EndFile;
use crate::error::DiskError;
use crate::files::{Files, check_in_place};
use crate::lock::DirectoryLock;
use crate::segments::Segments;
use crate::spare::Spares;
use crate::superblock::SuperblockFile;
use std::collections::BTreeMap;
use std::fs::File;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};
use tenure_core::config::Membership;
use tenure_core::entry::Entry;
use tenure_core::ids::{Ballot, RecordNo, SegmentNo, Slot};
use tenure_core::machine::level::Level;
use tenure_core::node::input::Space;
use tenure_core::replica::record::Record;
use tenure_core::wal::end::LogEnd;
use tenure_core::wal::index::ReadPlan;
use tenure_core::wal::superblock::{Durable, Superblock};
use tenure_core::wal::writer::{WriteGroup, Writer};

/// How many segments stay open for reading.
const READERS_MAX: usize = 8;
/// How often the server checks that the files that it writes to still have their names.
const CHECK_NAMES_EVERY: Duration = Duration::from_secs(1);

/// An open data directory. Dropping it waits for the segment that is being made.
pub struct Disk {
    pub(crate) dir: PathBuf,
    pub(crate) segments: Segments,
    pub(crate) superblock_file: Arc<SuperblockFile>,
    /// `None` while a promise writes it or a truncation has it, and after a failed write.
    pub(crate) superblock: Option<Durable>,
    pub(crate) end_file: Arc<EndFile>,
    pub(crate) names_checked_at: Instant,
    pub(crate) writer: Writer,
    pub(crate) active: Active,
    pub(crate) spares: Spares,
    pub(crate) readers: BTreeMap<SegmentNo, File>,
    pub(crate) shared: Arc<DiskState>,
    pub(crate) files: Files,
    /// Released last.
    pub(crate) _lock: Arc<DirectoryLock>,
}

/// The state that the appending thread shares with the threads that sync and write snapshots.
#[derive(Debug, Default)]
pub(crate) struct DiskState {
    counters: Mutex<Counters>,
    /// Whether a write or a sync failed.
    failed: AtomicBool,
    /// Whether a stored group is not synced yet.
    in_flight: AtomicBool,
    /// The slot of the newest durable snapshot. Zero if there is none.
    newest_snapshot: AtomicU64,
    /// When a snapshot was last written to. `None` if none is being written.
    kept_at: Mutex<Option<Instant>>,
}

/// A snapshot without a write for this time does not count as being written.
const KEEPS: Duration = Duration::from_secs(2);

impl DiskState {
    /// Passes on the result of a write or a sync. After an error the disk refuses every call.
    pub(crate) fn or_fail<T>(&self, result: Result<T, DiskError>) -> Result<T, DiskError> {
        result.inspect_err(|_| self.failed.store(true, Ordering::SeqCst))
    }

    pub(crate) fn check(&self) -> Result<(), DiskError> {
        if self.failed.load(Ordering::SeqCst) {
            return Err(DiskError::Failed);
        }
        Ok(())
    }

    pub(crate) fn snapshot_is_durable(&self, slot: Slot) {
        self.newest_snapshot.fetch_max(slot.get(), Ordering::SeqCst);
    }

    /// Sets when a snapshot was last written to. `None` means that it is finished or given up.
    pub(crate) fn keeps(&self, at: Option<Instant>) {
        *lock(&self.kept_at) = at;
    }

    /// Whether a snapshot is being written. If space is scarce, it goes before a spare segment.
    pub(crate) fn is_keeping(&self) -> bool {
        lock(&self.kept_at).is_some_and(|at| at.elapsed() < KEEPS)
    }

    pub(crate) fn newest_snapshot(&self) -> Slot {
        Slot::new(self.newest_snapshot.load(Ordering::SeqCst))
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Reads the counters of a disk, from any thread.
#[derive(Clone, Debug)]
pub struct Counting(Arc<DiskState>);

impl Counting {
    /// The counters since the disk was opened.
    pub fn read(&self) -> Counters {
        *lock(&self.0.counters)
    }
}

/// A stored group. It is durable when [`Sealed::sync`] returns, which may be called on another
/// thread. Until then no other group can be sealed.
#[must_use = "a group is durable only once it is synced"]
pub struct Sealed {
    shared: Arc<DiskState>,
    stored: Option<WrittenGroup>,
}

struct WrittenGroup {
    file: Arc<File>,
    path: PathBuf,
    bytes: u64,
    through: RecordNo,
    end: LogEnd,
    opens_segment: bool,
    end_file: Arc<EndFile>,
    files: Files,
    /// Keeps the directory locked, so that no process opens it while the sync can still fail.
    _lock: Arc<DirectoryLock>,
}

impl WrittenGroup {
    /// Records that the log has reached the end of this group, which is synced.
    fn record_end(&self, snapshot: Slot) -> Result<(), DiskError> {
        self.end_file.record(self.end, snapshot)?;
        if self.opens_segment {
            self.end_file.sync()?;
        }
        Ok(())
    }
}

impl Sealed {
    /// Whether the group is empty, so that there is nothing to sync.
    pub const fn is_empty(&self) -> bool {
        self.stored.is_none()
    }

    /// Waits until the group and everything before it are durable. Returns the number of its last
    /// record, or `None` for an empty group.
    ///
    /// # Errors
    ///
    /// The group may be lost after a crash. The disk refuses every later call: stop the server.
    pub fn sync(self) -> Result<Option<RecordNo>, DiskError> {
        self.shared.check()?;
        let Some(stored) = self.stored else {
            return Ok(None);
        };
        let began = Instant::now();
        let synced = stored.files.sync((&stored.file, &stored.path));
        self.shared.or_fail(synced)?;
        lock(&self.shared.counters).synced(stored.bytes, began.elapsed());
        let recorded = stored.record_end(self.shared.newest_snapshot());
        self.shared.or_fail(recorded)?;
        self.shared.in_flight.store(false, Ordering::SeqCst);
        Ok(Some(stored.through))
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
        self.check()?;
        let payload = match record {
            Record::Accepted { entry, .. } | Record::Decided { entry, .. } => entry.bytes().len(),
            Record::DecidedHint { .. } => 0,
        };
        if self.writer.may_need_next_segment(payload) {
            self.need_segment()?;
        }
        Ok(self.writer.append(number, record)?)
    }

    /// Closes the open group and stores it. An empty group becomes the trailing seal (rule 12), or
    /// nothing if there is one already or no room for one.
    ///
    /// # Errors
    ///
    /// The previous group is not synced yet, or the disk failed.
    pub fn seal(&mut self) -> Result<Sealed, DiskError> {
        self.shared.check()?;
        if self.shared.in_flight.load(Ordering::SeqCst) {
            return Err(DiskError::NotSynced);
        }
        let group = if self.writer.is_empty() {
            self.trailing_seal()?
        } else {
            self.writer.seal()
        };
        let stored = group.map(|group| self.store(group)).transpose();
        // The writer has already counted the group, so it can't be stored again.
        let stored = self.shared.or_fail(stored)?;
        Ok(Sealed {
            shared: Arc::clone(&self.shared),
            stored,
        })
    }

    /// Writes a promise to the superblock, with the new membership if an epoch begins with it. The
    /// promise is durable when this returns.
    ///
    /// # Errors
    ///
    /// The disk failed, or a truncation has the superblock, which is a mistake of the caller.
    pub fn promise(
        &mut self,
        ballot: Ballot,
        membership: Option<Membership>,
    ) -> Result<(), DiskError> {
        self.shared.check()?;
        let durable = self.superblock.take().ok_or(DiskError::SuperblockAway)?;
        let pending = durable.promise(ballot, membership);
        self.superblock = Some(self.shared.or_fail(self.superblock_file.write(pending))?);
        lock(&self.shared.counters).promises += 1;
        Ok(())
    }

    /// Writes a level to the superblock. It is durable when this returns.
    ///
    /// # Errors
    ///
    /// As for [`Disk::promise`].
    pub fn store_level(&mut self, level: Level) -> Result<(), DiskError> {
        self.shared.check()?;
        let durable = self.superblock.take().ok_or(DiskError::SuperblockAway)?;
        let pending = durable.store_level(level);
        self.superblock = Some(self.shared.or_fail(self.superblock_file.write(pending))?);
        Ok(())
    }

    /// Reads entries in a row, from slot `from` to `upto` at most, as many as fit into one answer.
    /// The result is empty if the log lacks the first one. The log may also have entries for slots
    /// that are not decided: the caller knows up to where they are.
    ///
    /// # Errors
    ///
    /// A segment can't be read, or is damaged.
    pub fn load(&mut self, from: Slot, upto: Slot) -> Result<Vec<Entry>, DiskError> {
        self.shared.check()?;
        let plan = self.writer.index().plan(from, upto);
        load(&self.dir, &self.segments, &mut self.readers, plan)
    }

    /// Whether the disk has room for new work. At `Space::Low` new work must be refused: only the
    /// emergency segment is left, for work that has begun, and no further segment could be made. The
    /// disk then tries again by itself, after 1 to 16 s.
    ///
    /// # Errors
    ///
    /// The disk failed, or a file that the server writes to was removed.
    pub fn space(&mut self) -> Result<Space, DiskError> {
        self.check()?;
        if self.names_checked_at.elapsed() >= CHECK_NAMES_EVERY {
            self.names_checked_at = Instant::now();
            self.shared.or_fail(self.check_names())?;
        }
        let is_low = self.spares.are_low();
        Ok(if is_low { Space::Low } else { Space::Enough })
    }

    /// Waits for the segment that is being made. Call this before the same process opens the
    /// directory again: an opening treats what is in the page cache as stored, so the failure of a
    /// sync must be known before.
    ///
    /// # Errors
    ///
    /// The disk failed.
    pub fn close(&mut self) -> Result<(), DiskError> {
        self.spares.wait();
        self.check()
    }

    /// The superblock. `None` while a truncation has it, and after a failed write.
    pub fn superblock(&self) -> Option<&Superblock> {
        self.superblock.as_ref().map(Durable::superblock)
    }

    /// The counters since the disk was opened.
    pub fn counters(&self) -> Counters {
        *lock(&self.shared.counters)
    }

    /// A reader for [`Disk::counters`] that works on any thread.
    pub fn counting(&self) -> Counting {
        Counting(Arc::clone(&self.shared))
    }

    fn trailing_seal(&mut self) -> Result<Option<WriteGroup>, DiskError> {
        if self.writer.may_need_next_segment(0) {
            match self.need_segment() {
                Err(error) if error.is_full() => return Ok(None),
                needed => needed?,
            }
        }
        Ok(self.writer.trailing_seal())
    }

    /// Reports any failure so far, also of the thread that makes segments.
    fn check(&mut self) -> Result<(), DiskError> {
        self.shared.check()?;
        self.shared.or_fail(self.spares.check())
    }

    fn check_names(&self) -> Result<(), DiskError> {
        self.superblock_file.check_in_place()?;
        let segment = self.segments.path(self.active.number());
        check_in_place((self.active.file(), &segment))?;
        self.end_file.check_in_place()
    }

    fn need_segment(&mut self) -> Result<(), DiskError> {
        match self.spares.need() {
            Err(error) if error.is_failed_sync() => self.shared.or_fail(Err(error)),
            needed => needed,
        }
    }

    fn store(&mut self, group: WriteGroup) -> Result<WrittenGroup, DiskError> {
        if group.segment != self.active.number() {
            self.next_segment(group.segment)?;
        }
        let path = self.segments.path(group.segment);
        let stored = self.active.store(&group);
        stored.map_err(DiskError::io("written", &path))?;
        self.shared.in_flight.store(true, Ordering::SeqCst);
        let bytes = u64::try_from(group.bytes.len()).unwrap_or(u64::MAX);
        self.files.stored(&path, group.offset, group.bytes);
        Ok(WrittenGroup {
            file: Arc::clone(self.active.file()),
            path,
            bytes,
            through: group.through,
            end: self.writer.end(),
            opens_segment: group.offset == 0,
            end_file: Arc::clone(&self.end_file),
            files: self.files.clone(),
            _lock: Arc::clone(&self._lock),
        })
    }

    /// Makes the next segment the active one.
    fn next_segment(&mut self, wanted: SegmentNo) -> Result<(), DiskError> {
        let (number, file) = self.spares.take()?;
        assert!(number == wanted, "segments are used in their order");
        let path = self.segments.path(number);
        check_in_place((&file, &path))?;
        self.active = Active::new(number, file).map_err(DiskError::io("mapped", &path))?;
        Ok(())
    }
}

impl Drop for Disk {
    fn drop(&mut self) {
        // Before the lock is released, so that no other process finds an unfinished segment.
        self.spares.wait();
    }
}

/// Reads the entries of `plan` from the log in `dir`.
pub(crate) fn load(
    dir: &Path,
    segments: &Segments,
    readers: &mut BTreeMap<SegmentNo, File>,
    mut plan: ReadPlan,
) -> Result<Vec<Entry>, DiskError> {
    while let Some(piece) = plan.next_piece() {
        let file = reader(readers, segments, piece.segment)?;
        let bytes = segments.read(piece.segment, file, piece.offset, piece.len)?;
        plan.take(&piece, &bytes).map_err(DiskError::damaged(dir))?;
    }
    Ok(plan.finish())
}

/// The open file of segment `number`, to read from.
fn reader<'r>(
    readers: &'r mut BTreeMap<SegmentNo, File>,
    segments: &Segments,
    number: SegmentNo,
) -> Result<&'r File, DiskError> {
    if !readers.contains_key(&number) {
        let file = segments.open(number)?;
        if readers.len() >= READERS_MAX {
            readers.pop_first();
        }
        readers.insert(number, file);
    }
    Ok(&readers[&number])
}

#[cfg(test)]
mod tests;
