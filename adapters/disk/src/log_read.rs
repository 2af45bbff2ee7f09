//! Reads of old entries, which may run on any thread.

use crate::error::DiskError;
use crate::segments::Segments;
use std::fs::File;
use std::path::PathBuf;
use tenure_core::base::ids::SegmentNo;
use tenure_core::entry::Entry;
use tenure_core::wal::slot_index::{LogPiece, ReadPlan};
use tenure_core::wal::writer::WriteGroup;

/// A planned read of the log. No truncation may begin before it has ended.
#[derive(Debug)]
#[must_use = "nothing is read before `run`"]
pub struct LogRead {
    pub(crate) dir: PathBuf,
    pub(crate) segments: Segments,
    pub(crate) plan: ReadPlan,
    /// The last sealed group. The plan covers it, but the file may not have it yet.
    pub(crate) unsynced: Option<WriteGroup>,
}

impl LogRead {
    /// Reads the entries.
    ///
    /// # Errors
    ///
    /// A segment can't be read, or is damaged.
    pub fn read_entries(mut self) -> Result<Vec<Entry>, DiskError> {
        let mut open: Option<(SegmentNo, File)> = None;
        while let Some(piece) = self.plan.next_piece() {
            let number = piece.segment;
            let file = match open.take() {
                Some((last, file)) if last == number => file,
                Some(_) | None => self.segments.open(number)?,
            };
            self.read_piece(&piece, &file)?;
            open = Some((number, file));
        }
        Ok(self.plan.finish())
    }

    fn read_piece(&mut self, piece: &LogPiece, file: &File) -> Result<(), DiskError> {
        let number = piece.segment;
        let end = piece.offset + piece.len;
        // That group is the last one of the log, so it is the end of its piece.
        let unsynced = self.unsynced.as_ref();
        let tail = unsynced.filter(|group| group.segment == number && group.offset < end);
        let len = tail.map_or(piece.len, |group| group.offset.saturating_sub(piece.offset));
        let synced = self.segments.read_range(number, file, piece.offset, len)?;
        let joined = tail.map(|group| {
            let from = piece.offset.saturating_sub(group.offset);
            [&synced, &group.bytes[from as usize..]].concat()
        });
        let taken = self
            .plan
            .collect_entries(piece, joined.as_deref().unwrap_or(&synced));
        taken.map_err(DiskError::damaged(&self.dir))
    }
}
