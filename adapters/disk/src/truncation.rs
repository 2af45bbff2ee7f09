//! Removal of the beginning of the log.

use crate::disk::Disk;
use crate::error::DiskError;
use crate::segments::Segments;
use crate::superblock::SuperblockFile;
use std::path::PathBuf;
use std::sync::Arc;
use tenure_core::base::ids::{SegmentNo, Slot, SnapshotId};
use tenure_core::wal::superblock::DurableSuperblock;

/// A truncation of the log, on its way to the thread that runs it and back. It carries the
/// superblock, so that at most one change of the superblock is in flight (rule 4).
#[derive(Debug)]
#[must_use = "the superblock comes back only by `Disk::end_truncate`"]
pub struct Truncation {
    file: Arc<SuperblockFile>,
    superblock: Option<DurableSuperblock>,
    segments: Segments,
    first: SegmentNo,
    snapshot: Slot,
}

impl Truncation {
    /// Changes the superblock first, since it must never name a segment that is gone. Returns the
    /// segments that may then be removed.
    pub(crate) fn commit_to_superblock(&mut self) -> Result<Vec<PathBuf>, DiskError> {
        let before = self.superblock.take().ok_or(DiskError::Failed)?;
        let old = before.superblock().first_segment;
        let pending = before.begin_log_truncation(self.first, self.snapshot);
        self.superblock = Some(self.file.write(pending)?);
        let gone = (old.get()..self.first.get()).map(SegmentNo::new);
        Ok(gone.map(|number| self.segments.path(number)).collect())
    }
}

impl Disk {
    /// Prepares to remove the segments without entries above slot `upto`, and to record `snapshot`
    /// in the superblock. From then on those segments are not read any more. Returns `None` if
    /// nothing would change, or while another change of the superblock is under way.
    ///
    /// Pass the result to [`crate::SnapshotFiles::commit_truncation`], and then to [`Disk::end_truncate`]. Until
    /// then the superblock can't change.
    ///
    /// # Panics
    ///
    /// `snapshot` is not durable here, or does not cover `upto` (rule 5).
    ///
    /// # Errors
    ///
    /// The disk failed.
    pub fn begin_truncate(
        &mut self,
        upto: Slot,
        snapshot: SnapshotId,
    ) -> Result<Option<Truncation>, DiskError> {
        self.shared.check_not_failed()?;
        assert!(
            upto <= snapshot.slot && snapshot.slot <= self.shared.newest_snapshot_slot(),
            "what goes from the log stands in a durable snapshot of this server (rule 5)"
        );
        let first = self.writer.first_needed_segment(upto);
        let removes = |durable: &mut DurableSuperblock| {
            let now = durable.superblock();
            first >= now.first_segment
                && snapshot.slot >= now.snapshot
                && (first, snapshot.slot) != (now.first_segment, now.snapshot)
        };
        let Some(superblock) = self.shared.superblock().take_if(removes) else {
            return Ok(None);
        };
        self.writer.unindex_segments_before(first);
        Ok(Some(Truncation {
            file: Arc::clone(&self.superblock_file),
            superblock: Some(superblock),
            segments: self.segments.clone(),
            first,
            snapshot: snapshot.slot,
        }))
    }

    /// Takes the superblock back.
    pub fn end_truncate(&mut self, truncation: Truncation) {
        *self.shared.superblock() = truncation.superblock;
    }
}
