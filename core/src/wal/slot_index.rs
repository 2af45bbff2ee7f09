//! Finds the place of a slot in the log: a small table that maps pieces of the log to the slots in
//! them.

use super::LogIdentity;
use super::damage::{DamageKind, LogDamage};
use super::record::{CheckedRecord, RecordKind, read_record_at};
use super::slices::to_u64;
use crate::base::ids::{Ballot, Lsn, SegmentNo, Slot};
use crate::base::limits::BATCH_BYTES_MAX;
use crate::entry::Entry;
use alloc::collections::{BTreeMap, VecDeque};
use alloc::vec::Vec;
use bytes::Bytes;

/// The minimum size of a complete piece. It ends with the group that reaches this size.
const PIECE_BYTES: u64 = 64 << 10;
/// How much of the log one load reads at most, beyond the pieces that may hold its first slot. It
/// reads this much only if groups hold single small entries.
const LOAD_BYTES_MAX: u64 = 1 << 20;

/// Consecutive groups in one segment.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub struct LogPiece {
    /// The segment that holds the piece.
    pub segment: SegmentNo,
    /// The offset of the piece in its segment.
    pub offset: u64,
    /// The length of the piece in bytes.
    pub len: u64,
    first_lsn: Lsn,
    chain: u32,
    min: Slot,
    max: Slot,
}

impl LogPiece {
    fn overlaps_slots(&self, from: Slot, upto: Slot) -> bool {
        self.min <= upto && from <= self.max
    }
}

/// The pieces of a segment, and the range of their slots.
#[derive(Clone, Debug)]
struct SegmentPieces {
    segment: SegmentNo,
    min: Slot,
    max: Slot,
    pieces: Vec<LogPiece>,
}

/// The table from pieces to slots. It takes about 56 bytes for each 64 KiB of log.
#[derive(Clone, Debug, Default)]
pub struct SlotIndex {
    identity: LogIdentity,
    segments: Vec<SegmentPieces>,
}

/// The pieces to read for a range of slots, and the entries found in them.
#[derive(Clone, Debug)]
pub struct ReadPlan {
    identity: LogIdentity,
    from: Slot,
    upto: Slot,
    /// The pieces that are left to read, ordered by their first slot.
    pieces: VecDeque<LogPiece>,
    best: BTreeMap<Slot, (Option<Ballot>, Entry)>,
}

/// The position of a group, as the table needs it.
#[derive(Clone, Copy, Debug)]
pub(super) struct GroupExtent {
    pub(super) segment: SegmentNo,
    /// The offset of the group's first record in its segment.
    pub(super) offset: u64,
    pub(super) first_lsn: Lsn,
    pub(super) len: u64,
    /// The chained checksum before that record.
    pub(super) chain: u32,
}

impl SlotIndex {
    pub(super) fn new(identity: LogIdentity) -> Self {
        Self {
            identity,
            segments: Vec::new(),
        }
    }

    /// Adds a new last group, which has entries for `slots`.
    pub(super) fn add_group(&mut self, span: GroupExtent, slots: impl Iterator<Item = Slot>) {
        let none = (Slot::new(u64::MAX), Slot::new(0));
        let (min, max) = slots.fold(none, |(min, max), slot| (min.min(slot), max.max(slot)));
        let last = self.segments.last_mut();
        let shelf = match last.filter(|shelf| shelf.segment == span.segment) {
            Some(shelf) => shelf,
            None => self.segments.push_mut(SegmentPieces::new(span.segment)),
        };
        shelf.min = shelf.min.min(min);
        shelf.max = shelf.max.max(max);
        if let Some(piece) = shelf.pieces.last_mut()
            && piece.len < PIECE_BYTES
        {
            assert!(
                piece.offset + piece.len == span.offset,
                "a group begins where the one before ends"
            );
            piece.len += span.len;
            piece.min = piece.min.min(min);
            piece.max = piece.max.max(max);
            return;
        }
        shelf.pieces.push(LogPiece {
            segment: span.segment,
            offset: span.offset,
            len: span.len,
            first_lsn: span.first_lsn,
            chain: span.chain,
            min,
            max,
        });
    }

    /// The first segment before `end` with an entry above slot `upto`, or `end` if there is none.
    pub(super) fn first_segment_above(&self, upto: Slot, end: SegmentNo) -> SegmentNo {
        let mut shelves = self.segments.iter();
        let first = shelves.find(|shelf| shelf.max > upto || shelf.segment >= end);
        first.map_or(end, |shelf| shelf.segment)
    }

    pub(super) fn remove_segments_before(&mut self, first: SegmentNo) {
        self.segments.retain(|shelf| shelf.segment >= first);
    }

    /// Plans the reads for the slots from `from` to `upto`, or for fewer if that is too much. The
    /// caller reads each piece that [`ReadPlan::next_piece`] names and passes it to
    /// [`ReadPlan::collect_entries`].
    pub fn plan_read(&self, from: Slot, upto: Slot) -> ReadPlan {
        let (mut pieces, mut upto) = self.candidate_pieces(from, upto);
        pieces.sort_by_key(|piece| piece.min);
        let mut read = 0;
        let mut taken = 0;
        for piece in &pieces {
            if piece.min > from && read >= LOAD_BYTES_MAX {
                // No later piece holds a slot below the first slot of this one.
                upto = piece.min.before();
                break;
            }
            read += piece.len;
            taken += 1;
        }
        pieces.truncate(taken);
        ReadPlan {
            identity: self.identity,
            from,
            upto,
            pieces: pieces.into(),
            best: BTreeMap::new(),
        }
    }

    /// The pieces that may hold slots from `from` to `upto`, and the last slot that they cover. It
    /// stops early, so that a load does not walk a long log to its end.
    fn candidate_pieces(&self, from: Slot, upto: Slot) -> (Vec<LogPiece>, Slot) {
        let mut pieces: Vec<LogPiece> = Vec::new();
        let mut upto = upto;
        for (index, shelf) in self.segments.iter().enumerate() {
            if shelf.min > upto || from > shelf.max {
                continue;
            }
            let held = shelf.pieces.iter();
            pieces.extend(held.filter(|piece| piece.overlaps_slots(from, upto)));
            let later = self.segments.get(index + 1..).unwrap_or_default();
            let Some(next) = later.iter().map(|shelf| shelf.min).min() else {
                break;
            };
            let read: u64 = pieces.iter().map(|piece| piece.len).sum();
            if next > from && read >= LOAD_BYTES_MAX {
                upto = upto.min(next.before());
                break;
            }
        }
        pieces.retain(|piece| piece.overlaps_slots(from, upto));
        (pieces, upto)
    }
}

impl SegmentPieces {
    const fn new(segment: SegmentNo) -> Self {
        Self {
            segment,
            min: Slot::new(u64::MAX),
            max: Slot::new(0),
            pieces: Vec::new(),
        }
    }
}

impl ReadPlan {
    /// The next piece to read. `None` once there is enough for an answer.
    pub fn next_piece(&mut self) -> Option<LogPiece> {
        let next = *self.pieces.front()?;
        // No later piece holds a slot below the first slot of this one.
        let settled = next.min.before();
        if next.min > self.from && self.consecutive_bytes_upto(settled) >= BATCH_BYTES_MAX {
            self.upto = self.upto.min(settled);
            self.best.retain(|slot, _| *slot <= settled);
            self.pieces.clear();
            return None;
        }
        self.pieces.pop_front()
    }

    /// The size of the consecutive entries from the first wanted slot up to `last`.
    fn consecutive_bytes_upto(&self, last: Slot) -> usize {
        let mut next = self.from;
        let mut bytes = 0_usize;
        for (slot, (_, entry)) in self.best.range(self.from..=last.max(self.from)) {
            if *slot != next {
                break;
            }
            bytes = bytes.saturating_add(entry.bytes().len());
            next = next.next();
        }
        bytes
    }

    /// Collects the entries in the `bytes` of `piece`. Damage is an error, because the bytes were
    /// valid when they were written or recovered.
    pub fn collect_entries(&mut self, piece: &LogPiece, bytes: &[u8]) -> Result<(), LogDamage> {
        assert!(to_u64(bytes.len()) == piece.len, "a piece is read whole");
        let seed = self.identity.checksum_seed(piece.segment);
        let mut at = 0;
        let mut chain = piece.chain;
        while at < bytes.len() {
            let damage = |slot, problem| LogDamage {
                segment: piece.segment,
                offset: piece.offset + to_u64(at),
                slot,
                problem,
            };
            let found = read_record_at(bytes, at, piece.first_lsn, seed, chain)
                .map_err(|problem| damage(None, problem))?;
            let slot = found.head.slot;
            self.collect_record(&found)
                .map_err(|problem| damage(Some(slot), problem))?;
            chain = found.head.chain;
            at += found.head.record_bytes();
        }
        Ok(())
    }

    fn collect_record(&mut self, found: &CheckedRecord<'_>) -> Result<(), DamageKind> {
        let ballot = match found.head.kind {
            RecordKind::Accepted => Some(found.head.ballot),
            RecordKind::Decided => None,
            RecordKind::DecidedHint | RecordKind::Seal | RecordKind::Pad => return Ok(()),
        };
        let slot = found.head.slot;
        if slot < self.from || slot > self.upto {
            return Ok(());
        }
        let known = self.best.get(&slot);
        if known.is_some_and(|(known, _)| !is_superseding_ballot(ballot, *known)) {
            return Ok(());
        }
        let entry = Entry::parse(Bytes::copy_from_slice(found.payload))?;
        self.best.insert(slot, (ballot, entry));
        Ok(())
    }

    /// The consecutive entries from the first wanted slot on. For each slot that is the decided
    /// one, or the one with the highest ballot. They have at most [`BATCH_BYTES_MAX`] bytes, unless
    /// a single entry is larger. Empty if the log does not have the first slot.
    pub fn finish(self) -> Vec<Entry> {
        let mut entries = Vec::new();
        let mut bytes = 0_usize;
        let mut next = self.from;
        for (slot, (_, entry)) in self.best {
            bytes = bytes.saturating_add(entry.bytes().len());
            if slot != next || (bytes > BATCH_BYTES_MAX && !entries.is_empty()) {
                break;
            }
            entries.push(entry);
            next = next.next();
        }
        entries
    }
}

/// Whether a record with ballot `new` replaces one with ballot `old` for the same slot. A decided
/// record (no ballot) wins over all others, then the highest ballot does. The order in the log does
/// not matter (rule 11).
pub(super) fn is_superseding_ballot(new: Option<Ballot>, old: Option<Ballot>) -> bool {
    match (new, old) {
        (_, None) => false,
        (None, Some(_)) => true,
        (Some(new), Some(old)) => new > old,
    }
}

#[cfg(test)]
mod tests;
