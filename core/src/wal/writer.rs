//! Gathers records into groups. One sync makes a group durable.

use super::end_marker::LogEnd;
use super::group_seal::{GroupEnd, GroupSummary, Seal, SealEntry, ZeroRun, payload_bytes_max};
use super::record::{HEAD_BYTES, RecordHeader, RecordKind, record_bytes};
use super::segment::{FILLER, SegmentHeader};
use super::shared_fields::extend_crc;
use super::slices::{clamped_slice, is_all_zero, round_up, to_u32, to_u64, to_usize};
use super::slot_index::{GroupExtent, SlotIndex};
use super::{ATOM_BYTES, LogIdentity, SECTOR_BYTES, SegmentSizes};
use crate::base::ids::{Boot, Epoch, Lsn, RecordNo, SegmentNo, Slot};
use crate::replica::durable_state::Record;
use alloc::vec::Vec;
use bytes::{BufMut, Bytes, BytesMut};

/// Bytes to store in a segment, and then to sync. Only groups, and the zeros that a new segment is
/// filled with, are written to a segment. No byte of a group is written twice.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct WriteGroup {
    /// The segment. If `offset` is 0, this group opens the segment, which was all zero before.
    pub segment: SegmentNo,
    /// The offset in the segment, a multiple of [`SECTOR_BYTES`].
    pub offset: u64,
    /// The bytes to store. Their length is a multiple of [`SECTOR_BYTES`]. The first eight must be
    /// stored last (see [`WriteGroup::split_first_word`]).
    pub bytes: Bytes,
    /// The last record that is durable once the group is synced.
    pub through: RecordNo,
}

impl WriteGroup {
    /// The first eight bytes, and the rest. The rest is stored first.
    pub fn split_first_word(&self) -> ([u8; 8], &[u8]) {
        let halves = self.bytes.split_first_chunk();
        let (first, others) = halves.expect("a group has at least one sector");
        (*first, others)
    }
}

/// Why a record was not added. The writer is unchanged.
#[derive(Clone, Copy, Debug, Eq, PartialEq, thiserror::Error)]
pub enum AppendError {
    /// The group has no room for the record. The caller seals the group and tries again.
    #[error("the group is full")]
    Full,
    /// The record does not fit in any segment.
    #[error("a record of {bytes} bytes does not fit in a segment of {segment_bytes}")]
    TooLarge {
        /// The size of the record's payload.
        bytes: usize,
        /// The size of a segment.
        segment_bytes: u64,
    },
}

/// The position at which the log continues.
#[derive(Clone, Debug)]
pub(super) struct WritePosition {
    pub(super) segment: SegmentNo,
    pub(super) segment_bytes: u64,
    /// The position of the segment's first byte in the log.
    pub(super) first_lsn: Lsn,
    /// The first free byte of the segment. 0 if the segment has no header.
    pub(super) offset: u64,
    /// The end of the last group, which may be in an earlier segment.
    pub(super) end: GroupEnd,
    /// The number of groups in the log.
    pub(super) groups: u64,
    /// The description of the last group.
    pub(super) last: GroupSummary,
}

impl WritePosition {
    /// The position at which an empty log begins.
    pub(super) fn empty_log(
        identity: &LogIdentity,
        segment: SegmentNo,
        segment_bytes: u64,
    ) -> Self {
        let end = GroupEnd {
            lsn: Lsn::new(0),
            chain: identity.checksum_seed(SegmentNo::new(0)),
        };
        Self {
            segment,
            segment_bytes,
            first_lsn: Lsn::new(0),
            offset: 0,
            end,
            groups: 0,
            last: GroupSummary::default(),
        }
    }

    /// The header of the segment that begins at this position.
    pub(super) const fn segment_header(&self, identity: LogIdentity, boot: Boot) -> SegmentHeader {
        SegmentHeader {
            identity,
            number: self.segment,
            bytes: self.segment_bytes,
            first_lsn: self.first_lsn,
            previous_end: self.end,
            groups: self.groups,
            boot,
        }
    }
}

/// Gathers records and turns them into groups.
#[derive(Debug)]
pub struct LogWriter {
    identity: LogIdentity,
    boot: Boot,
    sizes: SegmentSizes,
    at: WritePosition,
    through: RecordNo,
    /// The gathered records. Their headers are still empty, and the first sector is reserved for a
    /// segment header.
    buffer: BytesMut,
    heads: Vec<RecordHeader>,
    index: SlotIndex,
    /// Whether the last group opened its segment. That group may not be synced.
    opened_segment: bool,
}

impl LogWriter {
    pub(super) fn new(
        identity: LogIdentity,
        boot: Boot,
        sizes: SegmentSizes,
        at: WritePosition,
        index: SlotIndex,
    ) -> Self {
        Self {
            identity,
            boot,
            sizes,
            at,
            through: RecordNo::default(),
            buffer: new_group_buffer(),
            heads: Vec::new(),
            index,
            opened_segment: false,
        }
    }

    /// Adds a record. `number` is one more than that of the previous record in this boot.
    pub fn append(&mut self, number: RecordNo, record: &Record) -> Result<(), AppendError> {
        let (head, payload) = Self::header_and_payload(record);
        let bytes = self.buffer.len() - SECTOR_BYTES + record_bytes(payload.len());
        if !self.fits_in_group(bytes, self.heads.len() + 1) {
            return Err(if self.heads.is_empty() {
                AppendError::TooLarge {
                    bytes: payload.len(),
                    segment_bytes: self.largest_group_bytes(),
                }
            } else {
                AppendError::Full
            });
        }
        assert!(
            self.through == RecordNo::default() || number == self.through.next(),
            "records are appended in the order of their numbers, without gaps"
        );
        self.through = number;
        self.push(head, payload);
        Ok(())
    }

    /// Closes the group, and returns the bytes to store and sync. `None` if there are no records.
    pub fn seal(&mut self) -> Option<WriteGroup> {
        (!self.heads.is_empty()).then(|| self.close_group())
    }

    /// Makes an empty group, so that a group with records is never the last thing in the log (rule
    /// 12). It is to be stored and synced [`crate::base::limits::TRAILING_SEAL_AFTER`] after the last
    /// group, and once at every start. `None` if the log already ends with one, or if records wait
    /// for a seal.
    pub fn make_trailing_seal(&mut self) -> Option<WriteGroup> {
        (self.heads.is_empty() && self.needs_trailing_seal()).then(|| self.close_group())
    }

    /// Whether a trailing seal is due, because the last group has records or the log is empty.
    pub fn needs_trailing_seal(&self) -> bool {
        self.at.groups == 0 || !self.at.last.records.is_empty()
    }

    /// Whether no record was added since the last seal.
    pub fn is_empty(&self) -> bool {
        self.heads.is_empty()
    }

    /// The index that finds decided entries. It includes a group as soon as the group is sealed.
    pub fn slot_index(&self) -> &SlotIndex {
        &self.index
    }

    /// The first segment to keep if entries up to slot `upto` are no longer needed. No earlier
    /// segment has an entry above `upto`, and the returned one is synced with its header.
    pub fn first_needed_segment(&self, upto: Slot) -> SegmentNo {
        let last = self.at.segment;
        // Groups before the last one are synced; so the segment is safe once it has two.
        let end = if self.opened_segment {
            last.before()
        } else {
            last
        };
        self.index.first_segment_above(upto, end)
    }

    /// Removes the segments before `first` from the index, because their files are gone.
    pub fn unindex_segments_before(&mut self, first: SegmentNo) {
        assert!(
            first <= self.at.segment,
            "the segment that is written to stays"
        );
        self.index.remove_segments_before(first);
    }

    /// The segment that the last group was written to.
    pub fn current_segment(&self) -> SegmentNo {
        self.at.segment
    }

    /// The place behind the last group.
    pub fn end(&self) -> LogEnd {
        LogEnd {
            segment: self.at.segment,
            offset: self.at.offset,
        }
    }

    /// The number and the size of the segment after the current one.
    pub fn next_segment(&self) -> (SegmentNo, u64) {
        let number = self.at.segment.next();
        (number, self.sizes.segment_bytes(number))
    }

    /// The free bytes in the current segment. A group up to this size needs no new one.
    pub fn free_bytes(&self) -> u64 {
        self.at.segment_bytes - self.at.offset
    }

    /// Whether the gathered group, with one more record of `more` payload bytes, may need the next
    /// segment.
    pub fn may_need_next_segment(&self, more: usize) -> bool {
        let bytes = self.buffer.len() - SECTOR_BYTES + record_bytes(more);
        let group = self.group_bytes_max(bytes, self.heads.len() + 1);
        self.at.offset > 0 && to_u64(group) > self.free_bytes()
    }

    fn header_and_payload(record: &Record) -> (RecordHeader, &[u8]) {
        let head = |kind, slot: &Slot| RecordHeader {
            epoch: Epoch::new(1),
            slot: *slot,
            ..RecordHeader::new(kind)
        };
        match record {
            Record::Accepted {
                ballot,
                base,
                slot,
                entry,
            } => {
                let head = RecordHeader {
                    epoch: ballot.epoch,
                    ballot: *ballot,
                    base: *base,
                    ..head(RecordKind::Accepted, slot)
                };
                (head, entry.bytes())
            }
            Record::Decided { slot, entry } => (head(RecordKind::Decided, slot), entry.bytes()),
            Record::DecidedHint { upto } => (head(RecordKind::DecidedHint, upto), &[]),
        }
    }

    /// Adds a record. Its header is filled in when its position is known.
    fn push(&mut self, head: RecordHeader, payload: &[u8]) {
        let start = self.buffer.len();
        self.buffer.put_bytes(0, HEAD_BYTES);
        self.buffer.put_slice(payload);
        self.buffer.resize(start + record_bytes(payload.len()), 0);
        self.heads.push(RecordHeader {
            len: to_u32(payload.len()),
            ..head
        });
    }

    fn largest_group_bytes(&self) -> u64 {
        if self.at.offset == 0 {
            self.at.segment_bytes
        } else {
            self.sizes.segment_bytes(self.at.segment.next())
        }
    }

    fn fits_in_group(&self, bytes: usize, records: usize) -> bool {
        let group = self
            .group_bytes_max(bytes, records)
            .saturating_add(SECTOR_BYTES);
        to_u64(group) <= self.largest_group_bytes()
    }

    /// The maximum size of the group, without a segment header.
    fn group_bytes_max(&self, bytes: usize, records: usize) -> usize {
        let seal = payload_bytes_max(records, bytes, &self.at.last);
        // A pad has at least its header. If the gap is smaller than that, it takes another sector.
        let whole = bytes + record_bytes(seal) + 2 * HEAD_BYTES;
        round_up(whole, SECTOR_BYTES)
    }

    fn close_group(&mut self) -> WriteGroup {
        let opens = self.roll_segment_if_full();
        self.opened_segment = opens;
        let mut bytes = core::mem::replace(&mut self.buffer, new_group_buffer());
        let heads = core::mem::take(&mut self.heads);
        let mut chain = self.at.end.chain;
        let mut bytes = if opens {
            let header = self.at.segment_header(self.identity, self.boot).encode();
            chain = extend_crc(chain, &[&header]);
            if let Some(sector) = bytes.get_mut(..SECTOR_BYTES) {
                sector.copy_from_slice(&header);
            }
            bytes
        } else {
            bytes.split_off(SECTOR_BYTES)
        };
        let header = if opens { to_u64(SECTOR_BYTES) } else { 0 };
        let group = self.seal_group(&mut bytes, heads, opens, chain);
        let span = GroupExtent {
            segment: group.segment,
            offset: group.offset + header,
            first_lsn: Lsn::new(self.at.first_lsn.get() + group.offset + header),
            len: to_u64(group.bytes.len()) - header,
            chain,
        };
        self.index.add_group(span, self.at.last.slots());
        group
    }

    /// Moves to the next segment if the current one has no room. Returns whether the group opens
    /// its segment.
    fn roll_segment_if_full(&mut self) -> bool {
        let bytes = self.buffer.len() - SECTOR_BYTES;
        let group = to_u64(self.group_bytes_max(bytes, self.heads.len()));
        if self.at.offset > 0 && group > self.free_bytes() {
            let (number, segment_bytes) = self.next_segment();
            self.at.first_lsn = Lsn::new(self.at.first_lsn.get() + self.at.segment_bytes);
            self.at.segment = number;
            self.at.segment_bytes = segment_bytes;
            self.at.offset = 0;
        }
        self.at.offset == 0
    }

    fn seal_group(
        &mut self,
        bytes: &mut BytesMut,
        heads: Vec<RecordHeader>,
        opens: bool,
        chain: u32,
    ) -> WriteGroup {
        let start = Lsn::new(self.at.first_lsn.get() + self.at.offset);
        let mut placing = GroupLayout {
            seed: self.identity.checksum_seed(self.at.segment),
            start,
            at: if opens { SECTOR_BYTES } else { 0 },
            chain,
            sealed: Vec::with_capacity(heads.len()),
        };
        for head in heads {
            placing.fill_header(bytes, head);
        }
        let seal = Seal {
            boot: self.boot,
            number: self.at.groups + 1,
            through: self.through,
            group: GroupSummary {
                start,
                zeros: find_zero_runs(bytes),
                records: core::mem::take(&mut placing.sealed),
            },
            previous: core::mem::take(&mut self.at.last),
            previous_end: self.at.end,
        };
        placing.pad(bytes, &seal);
        placing.append_record(bytes, RecordHeader::new(RecordKind::Seal), &seal.encode());
        let offset = self.at.offset;
        self.at.offset += to_u64(bytes.len());
        assert!(
            bytes.len().is_multiple_of(SECTOR_BYTES) && self.at.offset <= self.at.segment_bytes,
            "a group is whole sectors, and never spans segments"
        );
        self.at.end = GroupEnd {
            lsn: Lsn::new(start.get() + to_u64(bytes.len())),
            chain: placing.chain,
        };
        self.at.groups += 1;
        self.at.last = seal.group;
        WriteGroup {
            segment: self.at.segment,
            offset,
            bytes: core::mem::take(bytes).freeze(),
            through: self.through,
        }
    }
}

/// The place for a segment's header, with room for a usual group behind it.
fn new_group_buffer() -> BytesMut {
    let mut bytes = BytesMut::with_capacity(3 * SECTOR_BYTES);
    bytes.resize(SECTOR_BYTES, 0);
    bytes
}

/// Fills in the headers of a group's records, in order.
struct GroupLayout {
    seed: u32,
    start: Lsn,
    at: usize,
    chain: u32,
    sealed: Vec<SealEntry>,
}

impl GroupLayout {
    /// Fills in the header of a record whose payload is already in place.
    fn fill_header(&mut self, bytes: &mut BytesMut, head: RecordHeader) {
        let mut head = RecordHeader {
            lsn: Lsn::new(self.start.get() + to_u64(self.at)),
            group_offset: to_u32(self.at),
            ..head
        };
        let end = self.at + head.record_bytes();
        let record = bytes.get_mut(self.at..end);
        let halves = record.and_then(|record| record.split_first_chunk_mut::<HEAD_BYTES>());
        let (header, payload) = halves.expect("a gathered record lies in the group's bytes");
        head.chain = head.next_chained_crc(self.chain, payload);
        *header = head.encode(self.seed);
        if !matches!(head.kind, RecordKind::Seal | RecordKind::Pad) {
            let payload = clamped_slice(payload, 0, to_usize(head.len));
            self.sealed.push(SealEntry::from_record(&head, payload));
        }
        self.chain = head.chain;
        self.at = end;
    }

    /// Appends a record.
    fn append_record(&mut self, bytes: &mut BytesMut, head: RecordHeader, payload: &[u8]) {
        bytes.put_bytes(0, HEAD_BYTES);
        bytes.put_slice(payload);
        bytes.resize(self.at + record_bytes(payload.len()), 0);
        let len = to_u32(payload.len());
        self.fill_header(bytes, RecordHeader { len, ..head });
    }

    /// Adds a pad, so that the seal ends at the end of a sector.
    fn pad(&mut self, bytes: &mut BytesMut, seal: &Seal) {
        let seal_bytes = record_bytes(seal.payload_bytes());
        let whole = self.at + seal_bytes;
        let gap = whole.next_multiple_of(SECTOR_BYTES) - whole;
        if gap == 0 {
            return;
        }
        let gap = if gap < HEAD_BYTES {
            gap + SECTOR_BYTES
        } else {
            gap
        };
        const FILL: &[u8] = &[FILLER; SECTOR_BYTES];
        let (payload, _) = FILL.split_at(gap - HEAD_BYTES);
        self.append_record(bytes, RecordHeader::new(RecordKind::Pad), payload);
    }
}

/// The runs of atoms in `bytes` that are all zero.
fn find_zero_runs(bytes: &[u8]) -> Vec<ZeroRun> {
    let mut runs: Vec<ZeroRun> = Vec::new();
    for (index, atom) in bytes.as_chunks::<ATOM_BYTES>().0.iter().enumerate() {
        if !is_all_zero(atom) {
            continue;
        }
        let index = to_u32(index);
        match runs.last_mut() {
            Some(run) if run.first + run.count == index => run.count += 1,
            Some(_) | None => runs.push(ZeroRun {
                first: index,
                count: 1,
            }),
        }
    }
    runs
}

#[cfg(test)]
mod tests;
