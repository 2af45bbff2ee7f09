//! A sealed group, on its way to the thread that writes and syncs it.

use crate::active_segment::ActiveSegment;
use crate::directory_lock::DirectoryLock;
use crate::disk::DiskState;
use crate::error::DiskError;
use crate::log_end_file::LogEndFile;
use crate::traced_fs::{TracedFs, check_not_unlinked};
use std::sync::Arc;
use std::time::Instant;
use tenure_core::base::ids::RecordNo;
use tenure_core::wal::end_marker::LogEnd;
use tenure_core::wal::writer::WriteGroup;

/// A closed group. It is durable when [`SealedWrite::sync`] returns, which may be called on another
/// thread. Until then no other group can be sealed.
#[must_use = "a group is durable only once it is synced"]
pub struct SealedWrite {
    pub(crate) shared: Arc<DiskState>,
    pub(crate) write: Option<GroupWrite>,
}

/// A group, and the files that it goes to.
pub(crate) struct GroupWrite {
    pub(crate) group: WriteGroup,
    pub(crate) segment: ActiveSegment,
    /// The segment before, if this group leaves it. Closing it may wait for the disk too.
    pub(crate) previous: Option<ActiveSegment>,
    pub(crate) end: LogEnd,
    pub(crate) end_file: Arc<LogEndFile>,
    pub(crate) files: TracedFs,
    /// Keeps the directory locked, so that no process opens it while the sync can still fail.
    pub(crate) _lock: Arc<DirectoryLock>,
}

impl SealedWrite {
    /// Whether the group is empty, so that there is nothing to sync.
    pub const fn is_empty(&self) -> bool {
        self.write.is_none()
    }

    /// Writes the group, and waits until it is durable. Returns the number of its last record, or
    /// `None` for an empty group.
    ///
    /// # Errors
    ///
    /// The group may be lost after a crash. The disk refuses every later call: stop the server.
    pub fn sync(self) -> Result<Option<RecordNo>, DiskError> {
        self.shared.check_not_failed()?;
        let Some(write) = self.write else {
            return Ok(None);
        };
        self.shared
            .poison_on_error(write.write_and_sync(&self.shared))?;
        self.shared.set_unsynced_group(None);
        Ok(Some(write.group.through))
    }
}

impl GroupWrite {
    fn write_and_sync(&self, shared: &DiskState) -> Result<(), DiskError> {
        let group = &self.group;
        let (file, path) = self.segment.file_and_path();
        if self.previous.is_some() {
            check_not_unlinked(file, path)?;
        }
        let stored = self.segment.write_group(group);
        stored.map_err(DiskError::io("written", path))?;
        self.files
            .trace_group_write(path, group.offset, group.bytes.clone());
        let began = Instant::now();
        self.files.sync(file, path)?;
        let bytes = u64::try_from(group.bytes.len()).unwrap_or(u64::MAX);
        shared.counters().record_sync(bytes, began.elapsed());
        self.end_file
            .record_durable_end(self.end, shared.newest_snapshot_slot())?;
        if group.offset == 0 {
            self.end_file.sync()?;
        }
        Ok(())
    }
}
