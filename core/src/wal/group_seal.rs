//! The record that closes a group. Without it no record of the group is valid. The format is
//! frozen, like that of the header.
//!
//! ```text
//!   0 check: XXH3 of the rest u64 |  8 boot             u64 | 16 number of the group  u64
//!  24 through: last RecordNo  u64 | 32 start of the group, 40 of the one before   2 x lsn
//!  48 end of the one before   lsn | 56 chain at that end u32
//!  60 records, 64 of the one before, 68 zero runs, 72 of the one before, 76 zero  5 x u32
//!  80 records, zero runs; records, zero runs of the group before
//! ```
//! A record is described in 56 bytes: offset in the group u32, payload bytes u32, kind u8 and three
//! zeros, chain u32, slot u64, ballot 3 x u64, hash of the payload u64. A zero run is two u32: the
//! first of several 512-byte atoms whose content is all zero, and their number. Runs are used
//! instead of a bitmap, so that a seal itself never has an atom of zeros.
//!
//! The seal has its own check in addition to the chain, because the chain cannot be verified after
//! a damaged record. The seal then tells which record is damaged.

use super::damage::DamageKind;
use super::record::{RecordHeader, RecordKind};
use super::shared_fields::{get_ballot, put_ballot, put_checksum};
use super::slices::{to_u32, to_u64, to_usize};
use crate::base::hash::hash64;
use crate::base::ids::{Ballot, Boot, Lsn, RecordNo, Slot};
use alloc::vec::Vec;
use bytes::{Buf, BufMut};

const FIXED_BYTES: usize = 80;
const RECORD_BYTES: usize = 56;
const RUN_BYTES: usize = 8;

/// A record, as a seal describes it.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(super) struct SealEntry {
    pub(super) group_offset: u32,
    pub(super) len: u32,
    pub(super) kind: RecordKind,
    pub(super) chain: u32,
    pub(super) slot: Slot,
    pub(super) ballot: Ballot,
    pub(super) hash: u64,
}

impl SealEntry {
    /// Describes a record. `payload` is without its padding.
    pub(super) fn from_record(head: &RecordHeader, payload: &[u8]) -> Self {
        Self {
            group_offset: head.group_offset,
            len: head.len,
            kind: head.kind,
            chain: head.chain,
            slot: head.slot,
            ballot: head.ballot,
            hash: hash64(payload),
        }
    }
}

/// Consecutive atoms of a group whose content is all zero.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(super) struct ZeroRun {
    pub(super) first: u32,
    pub(super) count: u32,
}

/// The description of a group in a seal.
#[derive(Clone, Debug, Default, Eq, PartialEq)]
pub(super) struct GroupSummary {
    pub(super) start: Lsn,
    pub(super) records: Vec<SealEntry>,
    pub(super) zeros: Vec<ZeroRun>,
}

impl GroupSummary {
    fn encoded_len(&self) -> usize {
        self.records.len() * RECORD_BYTES + self.zeros.len() * RUN_BYTES
    }

    /// The slots of the group's entries.
    pub(super) fn slots(&self) -> impl Iterator<Item = Slot> + '_ {
        let entries =
            |record: &&SealEntry| matches!(record.kind, RecordKind::Accepted | RecordKind::Decided);
        self.records
            .iter()
            .filter(entries)
            .map(|record| record.slot)
    }

    /// Whether atom `index` of the group may be all zero.
    pub(super) fn is_zero_atom_allowed(&self, index: usize) -> bool {
        let index = to_u64(index);
        self.zeros.iter().any(|run| {
            let first = u64::from(run.first);
            (first..first + u64::from(run.count)).contains(&index)
        })
    }

    /// The slot of the record that covers offset `back` of the group.
    pub(super) fn slot_at_offset(&self, back: usize) -> Option<Slot> {
        let mut from_the_end = self.records.iter().rev();
        let record = from_the_end.find(|record| u64::from(record.group_offset) <= to_u64(back))?;
        (record.slot != Slot::default()).then_some(record.slot)
    }
}

/// The end of a group, with the chained checksum there.
#[derive(Clone, Copy, Debug, Default, Eq, PartialEq)]
pub(super) struct GroupEnd {
    pub(super) lsn: Lsn,
    pub(super) chain: u32,
}

/// The content of a seal.
#[derive(Clone, Debug, Eq, PartialEq)]
pub(super) struct Seal {
    pub(super) boot: Boot,
    pub(super) number: u64,
    pub(super) through: RecordNo,
    pub(super) group: GroupSummary,
    pub(super) previous: GroupSummary,
    pub(super) previous_end: GroupEnd,
}

/// The maximum size of a seal's payload, for a group of `records` in `bytes` that follows the group
/// `before`.
pub(super) fn payload_bytes_max(records: usize, bytes: usize, before: &GroupSummary) -> usize {
    let runs = bytes / (2 * super::ATOM_BYTES) + 1;
    FIXED_BYTES + records * RECORD_BYTES + runs * RUN_BYTES + before.encoded_len()
}

impl Seal {
    pub(super) fn payload_bytes(&self) -> usize {
        FIXED_BYTES + self.group.encoded_len() + self.previous.encoded_len()
    }

    pub(super) fn encode(&self) -> Vec<u8> {
        let mut to = Vec::with_capacity(self.payload_bytes());
        to.put_u64_le(0);
        to.put_u64_le(self.boot.get());
        to.put_u64_le(self.number);
        to.put_u64_le(self.through.get());
        to.put_u64_le(self.group.start.get());
        to.put_u64_le(self.previous.start.get());
        to.put_u64_le(self.previous_end.lsn.get());
        to.put_u32_le(self.previous_end.chain);
        to.put_u32_le(to_u32(self.group.records.len()));
        to.put_u32_le(to_u32(self.previous.records.len()));
        to.put_u32_le(to_u32(self.group.zeros.len()));
        to.put_u32_le(to_u32(self.previous.zeros.len()));
        to.put_u32_le(0);
        put_summary(&mut to, &self.group);
        put_summary(&mut to, &self.previous);
        assert!(
            to.len() == self.payload_bytes(),
            "a seal is as long as it was reckoned"
        );
        put_checksum(&mut to);
        to
    }

    pub(super) fn decode(payload: &[u8]) -> Result<Self, DamageKind> {
        let (mut head, mut rest) = payload
            .split_at_checked(FIXED_BYTES)
            .ok_or(DamageKind::Seal("it is too short"))?;
        if head.get_u64_le() != hash64(payload.get(8..).unwrap_or_default()) {
            return Err(DamageKind::Seal("its own checksum is wrong"));
        }
        let boot = Boot::new(head.get_u64_le());
        let number = head.get_u64_le();
        let through = RecordNo::new(head.get_u64_le());
        let start = Lsn::new(head.get_u64_le());
        let before_start = Lsn::new(head.get_u64_le());
        let before_end = GroupEnd {
            lsn: Lsn::new(head.get_u64_le()),
            chain: head.get_u32_le(),
        };
        let mut count = || to_usize(head.get_u32_le());
        let records = count();
        let before_records = count();
        let zeros = count();
        let before_zeros = count();
        let unused = count();
        let expected = (records.saturating_add(before_records))
            .saturating_mul(RECORD_BYTES)
            .saturating_add(zeros.saturating_add(before_zeros).saturating_mul(RUN_BYTES));
        if rest.len() != expected || unused != 0 {
            return Err(DamageKind::Seal(
                "its lists have another length than it says",
            ));
        }
        Ok(Self {
            boot,
            number,
            through,
            group: get_summary(&mut rest, start, records, zeros)?,
            previous: get_summary(&mut rest, before_start, before_records, before_zeros)?,
            previous_end: before_end,
        })
    }
}

fn put_summary(to: &mut Vec<u8>, summary: &GroupSummary) {
    for record in &summary.records {
        to.put_u32_le(record.group_offset);
        to.put_u32_le(record.len);
        to.put_slice(&[record.kind.code(), 0, 0, 0]);
        to.put_u32_le(record.chain);
        to.put_u64_le(record.slot.get());
        put_ballot(to, record.ballot);
        to.put_u64_le(record.hash);
    }
    for run in &summary.zeros {
        to.put_u32_le(run.first);
        to.put_u32_le(run.count);
    }
}

fn get_summary(
    from: &mut &[u8],
    start: Lsn,
    records: usize,
    zeros: usize,
) -> Result<GroupSummary, DamageKind> {
    let records: Option<Vec<SealEntry>> = (0..records).map(|_| get_seal_entry(from)).collect();
    let zeros = (0..zeros).map(|_| ZeroRun {
        first: from.get_u32_le(),
        count: from.get_u32_le(),
    });
    Ok(GroupSummary {
        start,
        zeros: zeros.collect(),
        records: records.ok_or(DamageKind::Seal("it lists a kind that does not exist"))?,
    })
}

fn get_seal_entry(from: &mut &[u8]) -> Option<SealEntry> {
    let back = from.get_u32_le();
    let len = from.get_u32_le();
    let kind = RecordKind::from_code(from.get_u8());
    from.advance(3);
    Some(SealEntry {
        group_offset: back,
        len,
        kind: kind?,
        chain: from.get_u32_le(),
        slot: Slot::new(from.get_u64_le()),
        ballot: get_ballot(from),
        hash: from.get_u64_le(),
    })
}

#[cfg(test)]
mod tests;
