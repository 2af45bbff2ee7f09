//! Writes a snapshot that has only some zones, for their move to another group.
//!
//! It has a sweep of its own, so it need not wait for a snapshot of the whole state. The records of other
//! zones are skipped: the time grows with their number, but not with their size. The result stays in memory.

use super::global_state;
use super::primitives::StateWriter;
use super::sections::{TABLES, TableSection};
use super::zone_selection::Selection;
use crate::base::collections::record_table::SweepKind;
use crate::base::ids::{Slot, ZoneId};
use crate::machine::Machine;
use crate::machine::snapshot::versions;
use alloc::collections::BTreeSet;
use alloc::vec;
use alloc::vec::{IntoIter, Vec};
use bytes::Bytes;
use core::task::Poll;

/// Skipping a group of 64 slots takes about as long as writing so many records.
const SKIP_WORK: usize = 4;
/// The size of the mask of a group.
const MASK_BYTES: usize = 8;

/// The content of a snapshot with some zones.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct ZoneExtract {
    /// The last entry that it includes.
    pub slot: Slot,
    /// The content.
    pub chunks: Vec<Bytes>,
}

#[derive(Debug)]
pub(super) struct ExtractInProgress {
    slot: Slot,
    selection: Selection,
    global_state: Bytes,
    /// The tables that are still to come, the next one first.
    tables: IntoIter<&'static TableSection>,
    present: TableContent,
    finished: Vec<Vec<Bytes>>,
}

/// The groups of one table so far.
#[derive(Debug, Default)]
struct TableContent {
    chunks: Vec<Bytes>,
    open_chunk: Vec<u8>,
    groups: usize,
    /// The empty groups after the last record. They are written only if another record follows.
    skipped: usize,
}

impl TableContent {
    fn add_group(&mut self, mask: u64, records: &[u8]) {
        if mask == 0 {
            self.skipped += 1;
            return;
        }
        let skipped = core::mem::take(&mut self.skipped);
        self.groups += skipped + 1;
        let len = self.open_chunk.len();
        self.open_chunk.resize(len + skipped * MASK_BYTES, 0);
        StateWriter(&mut self.open_chunk).u64(mask);
        self.open_chunk.extend_from_slice(records);
    }

    fn end_chunk(&mut self) {
        let chunk = core::mem::take(&mut self.open_chunk);
        self.chunks
            .extend((!chunk.is_empty()).then(|| chunk.into()));
    }

    fn into_chunks(mut self) -> Vec<Bytes> {
        self.end_chunk();
        let mut count = Vec::new();
        StateWriter(&mut count).list_len(self.groups);
        self.chunks.insert(0, count.into());
        self.chunks
    }
}

impl Machine {
    /// Starts an extract of the present state of `zones`. It replaces an unfinished one.
    pub fn begin_extract(&mut self, zones: BTreeSet<ZoneId>) {
        self.abandon_extract();
        let mut out = Vec::new();
        global_state::write_global_state(&mut StateWriter(&mut out), self, |zone| {
            zones.contains(&zone)
        });
        let version = versions::format_version(self);
        let mut tables = Vec::from_iter(TABLES.iter().filter(|table| table.since <= version));
        // The counts of holders come first in a snapshot, but only their locks tell their zones.
        tables.rotate_left(1);
        for table in &tables {
            (table.begin_sweep)(self, SweepKind::Extract);
        }
        self.snapshots.extract = Some(ExtractInProgress {
            slot: self.applied,
            selection: Selection::new(zones),
            global_state: out.into(),
            tables: tables.into_iter(),
            present: TableContent::default(),
            finished: Vec::new(),
        });
    }

    /// Ends an unfinished extract, if there is one.
    pub fn abandon_extract(&mut self) {
        if self.snapshots.extract.take().is_some() {
            for table in TABLES {
                (table.end_sweep)(self, SweepKind::Extract);
            }
        }
    }

    /// Continues the extract, by about `records_max` records and at most one chunk. `None` if no extract
    /// is being written.
    pub fn write_extract_slice(&mut self, records_max: usize) -> Option<Poll<ZoneExtract>> {
        let mut extract = self.snapshots.extract.take()?;
        let mut left = records_max.max(1);
        let mut records = Vec::new();
        while left > 0 {
            let Some(table) = extract.tables.as_slice().first() else {
                return Some(Poll::Ready(extract.finish()));
            };
            records.clear();
            let Some(mask) = (table.extract_group)(self, &mut extract.selection, &mut records)
            else {
                extract.end_table();
                continue;
            };
            extract.present.add_group(mask, &records);
            let written = usize::try_from(mask.count_ones()).unwrap_or_default();
            left = left.saturating_sub(SKIP_WORK + written);
            if extract.present.open_chunk.len() >= self.limits.snapshot_chunk_bytes {
                extract.present.end_chunk();
                break;
            }
        }
        self.snapshots.extract = Some(extract);
        Some(Poll::Pending)
    }
}

impl ExtractInProgress {
    fn end_table(&mut self) {
        self.tables.next();
        let content = core::mem::take(&mut self.present);
        self.finished.push(content.into_chunks());
    }

    fn finish(mut self) -> ZoneExtract {
        self.finished.rotate_right(1);
        let mut chunks = vec![self.global_state];
        chunks.extend(self.finished.into_iter().flatten());
        ZoneExtract {
            slot: self.slot,
            chunks,
        }
    }
}
