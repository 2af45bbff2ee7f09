//! Snapshots: the whole state as bytes. A snapshot is written in slices while entries are still
//! being applied. A machine that is restored from it continues exactly like the one that wrote it.
//!
//! Equal logs give equal bytes on every server, whatever that server's history. Tables use the
//! lowest free slot, so each record has the same slot everywhere, and records refer to each other
//! by slot, in the bytes as in memory. What can be computed is left out: rings, counts, indexes,
//! timers. Records are not sorted by key, because sorting a million keys would delay the first
//! byte. Nothing is compressed, because a file is read at most once.
//!
//! ```text
//! content = version u16 · numbers · shared configuration · zones · applied commands · work
//!           · holder counts · locks · queues · sessions · requests · users · grants · holds
//!           · tickets · queue entries · data on locks · limits · items · cursors
//!           · groups of channels · reopenings · kinds of workers
//!                                           little endian; cut into chunks at any byte
//! zones, applied commands, work = count u32 · records
//! table   = groups u32 · group*             one for each 64 slots, up to the last with a record
//! group   = mask u64 · records              bit n: slot n of the group has a record
//! ```
//! A reference to a record is its slot number plus one; zero means none. A table refers only to
//! tables before it, except for the ticket that a stored answer waits for, and the group of an item.
//!
//! A snapshot is due when the entries since the last one have more bytes than a limit. So it is due
//! at the same log slot on every server (rule 37). [`Machine::begin_snapshot`] starts the snapshot
//! at that slot, and [`Machine::write_snapshot_slice`] writes a limited part of it. If a record changes
//! before it is written, its table keeps the old copy until then.

use super::{Limits, Machine, StateScope, len_to_u64};
use crate::base::collections::record_table::SweepKind;
use crate::base::hash::{StreamHasher, hash64};
use crate::base::ids::{Slot, SnapshotId};
use crate::entry::Entry;
use alloc::collections::VecDeque;
use alloc::vec::Vec;
use bytes::Bytes;
use primitives::StateWriter;
use sections::{Section, TABLES};

pub(super) mod answer_codec;
mod channel_search_state;
pub(super) mod from_backup;
mod global_state;
mod history_state;
mod limit_reviews;
mod limits_and_items;
mod lock_records;
mod operator_cause;
mod pools;
mod primitives;
mod rebuild;
mod restore;
mod retry_outcomes;
mod sections;
mod sessions;
mod taints;
mod users;
mod validate;
mod versions;
mod zone_extract;
mod zone_selection;

pub use restore::{RestoreError, SnapshotRestorer};
pub use zone_extract::ZoneExtract;

/// The result of writing one slice of a snapshot.
#[derive(Clone, Debug, Eq, PartialEq)]
pub enum SnapshotSlice {
    /// No chunk is full yet.
    More,
    /// The next chunk.
    Chunk {
        /// The log slot of the snapshot.
        slot: Slot,
        /// The chunk's number, counted from 0.
        index: u32,
        /// The chunk's content.
        bytes: Bytes,
    },
    /// The previous chunk was the last one. The snapshot is complete.
    Done {
        /// The snapshot's id: its log slot, and the XXH3-64 of all chunks, each followed by its
        /// length (u32). So equal ids mean equal chunks, even if servers are set to different chunk
        /// sizes.
        id: SnapshotId,
        /// The number of chunks.
        chunks: u32,
    },
}

/// A snapshot that is being written.
#[derive(Debug)]
struct SnapshotInProgress {
    slot: Slot,
    /// The version of the content.
    version: u16,
    /// The number of groups of each table that is still to come.
    groups: VecDeque<usize>,
    section: Section,
    /// Bytes that are written but not yet in a chunk.
    out: Vec<u8>,
    chunk_bytes: usize,
    chunks: u32,
    hash: StreamHasher,
}

/// When snapshots are due, and the one that is being written.
#[derive(Debug, Default)]
pub(super) struct SnapshotSchedule {
    /// Bytes of the entries since the last snapshot came due.
    log_bytes: u64,
    /// Whether the last entry made a snapshot due.
    is_due: bool,
    in_progress: Option<SnapshotInProgress>,
    extract: Option<zone_extract::ExtractInProgress>,
}

impl SnapshotSchedule {
    /// Counts an entry that was applied.
    pub(super) fn on_entry_applied(&mut self, entry: &Entry, limits: &Limits) {
        let bytes = len_to_u64(entry.bytes().len());
        self.log_bytes += bytes.max(limits.snapshot_entry_bytes_min);
        self.is_due = self.log_bytes > limits.snapshot_bytes;
        if self.is_due {
            self.log_bytes = 0;
        }
    }

    pub(super) const fn log_bytes_since_due(&self) -> u64 {
        self.log_bytes
    }
}

impl Machine {
    /// The log slot of the last entry, if that entry made a snapshot due. If an earlier snapshot is
    /// still being written, that one continues and this one is skipped.
    pub fn snapshot_due(&self) -> Option<Slot> {
        self.snapshots.is_due.then_some(self.applied)
    }

    /// The log slot of the snapshot that is being written.
    pub fn snapshot_in_progress(&self) -> Option<Slot> {
        self.snapshots
            .in_progress
            .as_ref()
            .map(|sweeping| sweeping.slot)
    }

    /// Starts a snapshot of the present state. Only one can be written at a time.
    pub fn begin_snapshot(&mut self) {
        assert!(
            self.snapshots.in_progress.is_none(),
            "one snapshot at a time"
        );
        assert!(
            self.scope == StateScope::Full,
            "only a server with the whole state writes a snapshot"
        );
        let version = versions::format_version(self);
        let mut out = Vec::new();
        global_state::write_global_state(&mut StateWriter(&mut out), self, |_| true);
        let tables = TABLES.iter().filter(|table| table.since <= version);
        let groups = tables
            .map(|table| (table.begin_sweep)(self, SweepKind::Snapshot))
            .collect();
        self.snapshots.in_progress = Some(SnapshotInProgress {
            slot: self.applied,
            version,
            groups,
            section: Section::DeferredWork,
            out,
            chunk_bytes: self.limits.snapshot_chunk_bytes.max(1),
            chunks: 0,
            hash: StreamHasher::new(),
        });
    }

    /// A hash of the present state: of all that a snapshot contains. It walks all records.
    pub fn state_hash(&self) -> u64 {
        let mut out = Vec::new();
        let mut to = StateWriter(&mut out);
        global_state::write_global_state(&mut to, self, |_| true);
        let version = versions::format_version(self).max(versions::VERSION_WITH_USERS);
        let tables = TABLES.iter().filter(|table| table.since <= version);
        tables.for_each(|table| (table.write_table)(self, &mut to));
        hash64(&out)
    }

    /// Continues the snapshot that is being written, by about `records_max` records and at most one
    /// chunk. `None` if no snapshot is being written.
    pub fn write_snapshot_slice(&mut self, records_max: usize) -> Option<SnapshotSlice> {
        let mut sweeping = self.snapshots.in_progress.take()?;
        let mut left = records_max.max(1);
        while left > 0 && sweeping.needs_more_bytes() {
            left = left.saturating_sub(self.write_next_record_group(&mut sweeping));
        }
        let slice = sweeping.cut_chunk();
        if !matches!(slice, SnapshotSlice::Done { .. }) {
            self.snapshots.in_progress = Some(sweeping);
        }
        Some(slice)
    }

    /// Writes a whole snapshot of the present state, and passes each chunk with its number to `put`.
    /// Returns the snapshot's id and the number of its chunks.
    pub fn write_snapshot<E>(
        &mut self,
        mut put: impl FnMut(u32, &[u8]) -> Result<(), E>,
    ) -> Result<(SnapshotId, u32), E> {
        self.begin_snapshot();
        loop {
            match self.write_snapshot_slice(usize::MAX) {
                Some(SnapshotSlice::More) => {}
                Some(SnapshotSlice::Chunk { index, bytes, .. }) => put(index, &bytes)?,
                Some(SnapshotSlice::Done { id, chunks }) => return Ok((id, chunks)),
                None => panic!("a snapshot is open until it is done"),
            }
        }
    }

    /// Writes the next group of the section, or moves to the next section. Returns the work done,
    /// in records; everything else counts as one record.
    fn write_next_record_group(&mut self, to: &mut SnapshotInProgress) -> usize {
        if let Section::Table(table, _) = to.section
            && let Some(records) = (table.write_group)(self, &mut to.out)
        {
            return 1 + records;
        }
        to.begin_next_section();
        1
    }
}

/// Computes the hash in the id of a snapshot with these chunks.
pub fn hash_chunks<'c>(chunks: impl IntoIterator<Item = &'c [u8]>) -> u64 {
    let mut hash = StreamHasher::new();
    for chunk in chunks {
        hash_chunk(&mut hash, chunk);
    }
    hash.digest()
}

/// Adds a chunk and its length.
fn hash_chunk(hash: &mut StreamHasher, payload: &[u8]) {
    hash.update(payload);
    let bytes = u32::try_from(payload.len()).unwrap_or(u32::MAX);
    hash.update(&bytes.to_le_bytes());
}

impl SnapshotInProgress {
    fn needs_more_bytes(&self) -> bool {
        !self.section.is_end() && self.out.len() < self.chunk_bytes
    }

    fn begin_next_section(&mut self) {
        self.section = self.section.next(self.version);
        if let Some(groups) = self.groups.pop_front() {
            StateWriter(&mut self.out).list_len(groups);
        }
    }

    /// Cuts off a chunk if one is full, or if it is the last one.
    fn cut_chunk(&mut self) -> SnapshotSlice {
        let is_end = self.section.is_end();
        if self.out.len() < self.chunk_bytes && !is_end {
            return SnapshotSlice::More;
        }
        if self.out.is_empty() {
            return SnapshotSlice::Done {
                id: SnapshotId {
                    slot: self.slot,
                    hash: self.hash.digest(),
                },
                chunks: self.chunks,
            };
        }
        let rest = self.out.split_off(self.chunk_bytes.min(self.out.len()));
        let bytes = Bytes::from(core::mem::replace(&mut self.out, rest));
        hash_chunk(&mut self.hash, &bytes);
        let index = self.chunks;
        self.chunks += 1;
        SnapshotSlice::Chunk {
            slot: self.slot,
            index,
            bytes,
        }
    }
}
