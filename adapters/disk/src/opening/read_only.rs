//! Reads the data directory of a stopped server, and changes nothing. So the disk may be full or
//! read-only, and the reader may be another user.

use super::{DiskOpener, DiskOptions, SUPERBLOCK, check_formatted};
use crate::directory_lock::DirectoryLock;
use crate::disk::DiskState;
use crate::error::DiskError;
use crate::log_end_file::{LogEndFile, check_log_end_not_lost};
use crate::log_read::LogRead;
use crate::segments::Segments;
use crate::snapshots::SnapshotFiles;
use crate::superblock::SuperblockFile;
use crate::traced_fs::TracedFs;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use tenure_core::base::ids::Slot;
use tenure_core::entry::Entry;
use tenure_core::replica::durable_state::RecoveredState;
use tenure_core::wal::writer::LogWriter;

/// The log of a stopped server.
pub struct StoredLog {
    dir: PathBuf,
    segments: Segments,
    /// Only its index is used.
    writer: LogWriter,
    end_check: Result<(), DiskError>,
    _lock: Arc<DirectoryLock>,
}

impl DiskOpener {
    /// Like [`DiskOpener::begin`], for [`DiskOpener::finish_reading`].
    ///
    /// # Errors
    ///
    /// The directory is in use or has no valid superblock; or a system call failed.
    pub fn begin_reading(dir: &Path) -> Result<Self, DiskError> {
        check_formatted(dir)?;
        Self::open_read_only(dir, DirectoryLock::acquire_for_reading(dir)?)
    }

    /// Like [`DiskOpener::begin_reading`], but a server may start meanwhile. Its changes can look like
    /// damage.
    ///
    /// # Errors
    ///
    /// As for [`DiskOpener::begin_reading`].
    pub fn begin_reading_unlocked(dir: &Path) -> Result<Self, DiskError> {
        check_formatted(dir)?;
        drop(DirectoryLock::acquire_for_reading(dir)?);
        Self::open_read_only(dir, DirectoryLock::unlocked())
    }

    fn open_read_only(dir: &Path, lock: DirectoryLock) -> Result<Self, DiskError> {
        let files = TracedFs::read_only();
        let lock = Arc::new(lock);
        let file = SuperblockFile::open(&dir.join(SUPERBLOCK), files.clone())?;
        // Nothing is sent, so the new boot need not be stored.
        let superblock = file.read(dir, Duration::ZERO)?.confirm_durable();
        let identity = superblock.superblock().identity;
        let segments = Segments::new(dir, files.clone());
        let shared = Arc::new(DiskState::default());
        let keeper = SnapshotFiles::new(dir, identity.cluster, files, shared.clone(), lock.clone());
        Ok(Self {
            dir: dir.to_owned(),
            lock,
            options: DiskOptions::default(),
            segments,
            file,
            superblock,
            // `finish_reading` reports an error of this file.
            end_marker: LogEndFile::read(dir, identity.incarnation).unwrap_or_default(),
            shared,
            newest: keeper.list()?.first().copied(),
            snapshots: keeper,
            log: None,
        })
    }

    /// Recovers the log above the snapshot that was read. A log without its end is no error, since
    /// it may be the best that is left: see [`StoredLog::check_log_end_not_lost`].
    ///
    /// # Errors
    ///
    /// The log begins above the snapshot, or is damaged; or a system call failed.
    pub fn finish_reading(mut self) -> Result<(StoredLog, RecoveredState), DiskError> {
        let tail = self.read_log()?.tail;
        let reached = LogEndFile::read(&self.dir, self.superblock().identity.incarnation);
        let end_check =
            reached.and_then(|reached| check_log_end_not_lost(&self.dir, reached, tail.end()));
        let (recovered, writer) = tail.confirm_durable();
        let log = StoredLog {
            dir: self.dir,
            segments: self.segments,
            writer,
            end_check,
            _lock: self.lock,
        };
        Ok((log, recovered))
    }
}

impl StoredLog {
    /// Reads what [`crate::Disk::plan_read`] would.
    ///
    /// # Errors
    ///
    /// A segment can't be read, or is damaged.
    pub fn load_entries(&mut self, from: Slot, upto: Slot) -> Result<Vec<Entry>, DiskError> {
        let read = LogRead {
            dir: self.dir.clone(),
            segments: self.segments.clone(),
            plan: self.writer.slot_index().plan_read(from, upto),
            unsynced: None,
        };
        read.read_entries()
    }

    /// Checks that the log has all that was ever synced to it.
    ///
    /// # Errors
    ///
    /// The log has lost its end, or the file that would tell is damaged. A server would not start.
    pub fn check_log_end_not_lost(self) -> Result<(), DiskError> {
        self.end_check
    }
}
