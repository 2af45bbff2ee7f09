//! Writes the history of all zones.
//!
//! Only what the manifest lists counts. A commit syncs the segments and then replaces the manifest, so
//! a crash leaves the state of the last commit, and no torn block has to be found. The node applies
//! its log again from the last snapshot, and the store takes what it lacks of that. Where the batches
//! do not follow each other, it records a gap. A failed write becomes a gap too: no error leaves the
//! store, because none may stop the server.

use crate::files::Files;
use crate::format::block::OpenBlock;
use crate::format::summary::Summary;
use crate::search::extract::Extract;
use crate::view::ZoneView;
use crate::zone_log::{Segment, ZoneLog};
use disk_space::DiskSpace;
use manifest::Manifest;
use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, ErrorKind};
use std::sync::Arc;
use tenure_core::base::ids::{ClusterId, ZoneId};
#[cfg(feature = "threads")]
use tenure_core::base::time::TimeOfDay;
use tenure_core::protocol::history_record::{HistoryBatch, LogSpan, RecordReader};

mod archive;
mod disk_space;
mod manifest;
mod retention;

pub use manifest::OpenError;
#[cfg(feature = "threads")]
pub(crate) use retention::CLOCK_ERROR_MAX;

/// The history of a server.
#[derive(Debug)]
pub struct Store {
    files: Arc<dyn Files>,
    manifest: Manifest,
    /// Whether the folder has a manifest. It gets one before its first segment, so that segments
    /// without one are never taken for uncommitted ones.
    has_manifest: bool,
    /// The newest records of each zone.
    open: BTreeMap<ZoneId, OpenBlock>,
    /// The segments that were written since the last commit.
    unsynced: BTreeSet<(ZoneId, u64)>,
    /// Whether anything has changed since the last commit.
    is_dirty: bool,
    /// Whether the last write has failed. Only the first failure is logged.
    is_failing: bool,
    space: DiskSpace,
    /// The size of the events that were deleted early for lack of room, since the start.
    evicted_bytes: u64,
}

impl Store {
    /// Opens the history of a server of `cluster`, and deletes segments that were never committed.
    ///
    /// # Errors
    ///
    /// The manifest can't be used. Nothing was changed.
    pub fn open(files: Arc<dyn Files>, cluster: ClusterId) -> Result<Self, OpenError> {
        let mut unlisted = BTreeSet::from_iter(files.list()?);
        let stored = Manifest::load(&*files, cluster)?;
        if stored.is_none() && unlisted.iter().any(|name| Segment::is_file_name(name)) {
            return Err(OpenError::Missing);
        }
        let has_manifest = stored.is_some();
        let manifest = stored.unwrap_or_else(|| Manifest::empty(cluster));
        let mut store = Self {
            files,
            manifest,
            has_manifest,
            open: BTreeMap::new(),
            unsynced: BTreeSet::new(),
            is_dirty: false,
            is_failing: false,
            space: DiskSpace::default(),
            evicted_bytes: 0,
        };
        for (zone, log) in store.manifest.zones.clone() {
            for segment in log.all_segments() {
                if !unlisted.remove(&segment.file_name(zone)) {
                    store.mark_damaged(zone, segment.number);
                }
            }
        }
        for name in unlisted.iter().filter(|name| Segment::is_file_name(name)) {
            store.files.remove(name)?;
        }
        Ok(store)
    }

    /// Adds the records of the entries that are new to the store.
    pub fn append(&mut self, batch: &HistoryBatch) {
        let known = self.manifest.through;
        if batch.span.through.slot < known.slot {
            return;
        }
        self.is_dirty |= batch.span.through.slot > known.slot;
        (self.manifest.through, self.manifest.retention) = (batch.span.through, batch.retention);
        let gap = LogSpan {
            after: known,
            through: batch.span.after,
        };
        if !gap.is_empty() {
            self.write_open_blocks();
            self.manifest
                .logs_mut()
                .for_each(|(_, log)| log.add_gap(gap));
        }
        for (zone, records) in &batch.records {
            let mut reader = RecordReader::new(records);
            while reader
                .clone()
                .next()
                .is_some_and(|record| record.slot <= known.slot)
            {
                reader.next();
            }
            let open = self.open.remove(zone).unwrap_or_default();
            let open = self.write_full_blocks(*zone, open, reader);
            self.open.insert(*zone, open);
        }
    }

    /// Adds the records of another server to a gap of `zone`, or in place of a damaged segment.
    /// Returns false if they are not missing, or were not stored.
    pub fn fill(&mut self, zone: ZoneId, extract: &Extract) -> bool {
        if !self.space.has_room_to_fill() {
            return false;
        }
        let log = self.manifest.log_mut(zone);
        let replaced = log.take_damaged_segment(extract.span());
        if !log.remove_from_gap(extract.span()) {
            return false;
        }
        self.remove_segment_files(zone, replaced.as_slice());
        self.is_dirty = true;
        let rest = self.write_full_blocks(zone, OpenBlock::default(), extract.records());
        self.write_block(zone, rest);
        !self.is_failing
    }

    /// Makes everything durable that was added.
    pub fn commit(&mut self) {
        if !self.is_dirty {
            return;
        }
        self.write_open_blocks();
        for (zone, number) in std::mem::take(&mut self.unsynced) {
            let segment = self
                .manifest
                .log(zone)
                .all_segments()
                .find(|segment| segment.number == number);
            let name = segment.map(|segment| segment.file_name(zone));
            if name.is_some_and(|name| self.files.sync(&name).is_err()) {
                self.mark_damaged(zone, number);
            }
        }
        let saved = self.manifest.save(&*self.files);
        self.has_manifest |= saved.is_ok();
        self.is_dirty = !self.log_write_result(&saved);
    }

    /// The history of a zone, for searches.
    pub fn view(&self, zone: ZoneId) -> ZoneView {
        let open = self.open.get(&zone).cloned().unwrap_or_default();
        let log = self.manifest.log(zone).clone();
        ZoneView::new(
            Arc::clone(&self.files),
            zone,
            log,
            open,
            self.manifest.through,
        )
    }

    /// Marks the segments in which the searches of a view have found damage.
    pub fn record_damage(&mut self, view: &ZoneView) {
        for number in view.damaged_segments() {
            self.mark_damaged(view.zone(), *number);
        }
    }

    /// Takes the marks off segments whose damage was a passing error.
    #[cfg(feature = "threads")]
    pub(crate) fn clear_damage(&mut self, zone: ZoneId, numbers: &[u64]) {
        for number in numbers {
            self.is_dirty |= self.manifest.log_mut(zone).set_damaged(*number, false);
        }
    }

    /// The entries for which another server may have records of `zone` that this one lacks, and has
    /// room for.
    pub fn missing_spans(&self, zone: ZoneId) -> Vec<LogSpan> {
        match self.space.has_room_to_fill() {
            true => self.manifest.log(zone).missing_spans(),
            false => Vec::new(),
        }
    }

    /// A number that changes when entries go missing, or are no longer missing.
    #[cfg(feature = "threads")]
    pub(crate) fn missing_fingerprint(&self) -> u64 {
        let spans = self.manifest.logs().flat_map(ZoneLog::missing_spans);
        spans.fold(self.space.has_room_to_fill().into(), |sum: u64, span| {
            sum.wrapping_add(span.through.slot.get())
        })
    }

    #[cfg(feature = "threads")]
    pub(crate) const fn last_entry_time(&self) -> TimeOfDay {
        self.manifest.through.time
    }

    /// Whether the disk has little or no room for the history to grow.
    pub const fn is_short_of_space(&self) -> bool {
        !self.space.has_room_to_fill()
    }

    /// The size of the events that were deleted early for lack of room, since the store was opened.
    pub const fn evicted_bytes(&self) -> u64 {
        self.evicted_bytes
    }

    /// The histories of all zones that have events.
    pub fn views(&self) -> Vec<ZoneView> {
        let zones = BTreeSet::from_iter(self.manifest.zones.keys().chain(self.open.keys()));
        zones.into_iter().map(|zone| self.view(*zone)).collect()
    }

    /// The size of all segments.
    pub fn bytes(&self) -> u64 {
        self.manifest.zones.values().map(ZoneLog::bytes).sum()
    }

    fn mark_damaged(&mut self, zone: ZoneId, number: u64) {
        if self.manifest.log_mut(zone).set_damaged(number, true) {
            tracing::warn!(%zone, segment = number, "a file of the history is damaged: it is copied from another server, if one has it");
            self.is_dirty = true;
        }
    }

    /// Adds records to `open`, writes the blocks that become full, and returns the last one.
    fn write_full_blocks(
        &mut self,
        zone: ZoneId,
        mut open: OpenBlock,
        mut records: RecordReader<'_>,
    ) -> OpenBlock {
        while open.fill_from(&mut records) {
            self.write_block(zone, std::mem::take(&mut open));
        }
        open
    }

    fn write_open_blocks(&mut self) {
        for (zone, block) in std::mem::take(&mut self.open) {
            self.write_block(zone, block);
        }
    }

    fn write_block(&mut self, zone: ZoneId, block: OpenBlock) {
        let Some((summary, bytes)) = block.seal() else {
            return;
        };
        let is_written = !self.space.is_needed_by_log() && {
            let written = self.append_to_segment(zone, summary, &bytes);
            self.log_write_result(&written)
        };
        if !is_written {
            self.manifest.log_mut(zone).add_gap_for_block(&summary);
        }
    }

    fn append_to_segment(
        &mut self,
        zone: ZoneId,
        summary: Summary,
        block: &[u8],
    ) -> io::Result<()> {
        if !self.has_manifest {
            Manifest::empty(self.manifest.cluster()).save(&*self.files)?;
            self.has_manifest = true;
        }
        let retention = self.manifest.retention;
        let before = self.manifest.log_mut(zone).segment_before(&summary);
        if let Some(segment) =
            before.filter(|segment| retention::has_room(segment, &summary, retention))
        {
            let number = segment.number;
            match self
                .files
                .write_at(&segment.file_name(zone), segment.bytes, block)
            {
                // Readers would not find a block behind the missing bytes.
                Err(error) if error.kind() == ErrorKind::UnexpectedEof => {
                    self.mark_damaged(zone, number)
                }
                written => {
                    written?;
                    segment.bytes += block.len() as u64;
                    segment.summary = segment.summary.union(summary);
                    self.unsynced.insert((zone, number));
                    return Ok(());
                }
            }
        }
        let segment = self.create_segment(zone, summary, block)?;
        self.manifest.log_mut(zone).insert_segment(segment);
        Ok(())
    }

    /// Writes a file with its first block. The caller must add it to the zone's log.
    fn create_segment(
        &mut self,
        zone: ZoneId,
        summary: Summary,
        block: &[u8],
    ) -> io::Result<Segment> {
        let number = self.manifest.next_segment;
        let segment = Segment {
            number,
            bytes: block.len() as u64,
            summary,
            is_damaged: false,
        };
        self.files.write_at(&segment.file_name(zone), 0, block)?;
        self.manifest.next_segment += 1;
        self.unsynced.insert((zone, number));
        Ok(segment)
    }

    fn remove_segment_files(&mut self, zone: ZoneId, segments: &[Segment]) {
        for segment in segments {
            if let Err(error) = self.files.remove(&segment.file_name(zone)) {
                self.log_write_result(&Err(error)); // the next start tries again
            }
        }
    }

    /// Returns whether the write has succeeded.
    fn log_write_result(&mut self, result: &io::Result<()>) -> bool {
        if let (Err(error), false) = (result, self.is_failing) {
            tracing::warn!(%error, "the history can't be written, and gets a gap; locks are not affected");
        }
        self.is_failing = result.is_err();
        result.is_ok()
    }
}
