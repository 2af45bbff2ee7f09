//! The header of every record. The format is frozen: `record/tests.rs` holds golden bytes.
//!
//! ```text
//!   0 crc of bytes 4..80  u32 |  4 kind u8 | 5 flags = 0 u8 | 6 version u16
//!   8 lsn                 u64 | 16 payload bytes       u32 | 20 chain         u32
//!  24 group               u32 | 28 back: bytes from the group's start to here u32
//!  32 epoch               u64 | 40 ballot: epoch, round, node          3 x u64
//!  64 base                u64 | 72 slot                                    u64
//!  80 payload, then zeros up to a multiple of 8
//! ```
//! All numbers are little-endian. The checksum starts from the log's identity and the segment's
//! number. The chain is a checksum over everything before this record and over the record itself,
//! without its two checksums. It detects a valid record in the wrong place.
//!
//! The first eight bytes are never all zero. A group is stored with them last, so recovery
//! recognizes a group that was only partly stored.

use super::damage::{DamageKind, check_field_equals};
use super::shared_fields::{extend_crc, get_ballot, put_ballot};
use super::slices::{clamped_slice, round_up, to_u64, to_usize};
use crate::base::ids::{Ballot, Epoch, GroupId, Lsn, Slot};
use bytes::{Buf, BufMut};

/// The length of the header.
pub(super) const HEAD_BYTES: usize = 80;
/// Records begin at multiples of this many bytes.
pub(super) const ALIGN: usize = 8;
const VERSION: u16 = 1;

/// The kinds of records.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(super) enum RecordKind {
    Accepted,
    Decided,
    DecidedHint,
    Seal,
    Pad,
}

impl RecordKind {
    pub(super) const fn code(self) -> u8 {
        match self {
            Self::Accepted => 1,
            Self::Decided => 2,
            Self::DecidedHint => 3,
            Self::Seal => 4,
            Self::Pad => 5,
        }
    }

    pub(super) const fn from_code(code: u8) -> Option<Self> {
        match code {
            1 => Some(Self::Accepted),
            2 => Some(Self::Decided),
            3 => Some(Self::DecidedHint),
            4 => Some(Self::Seal),
            5 => Some(Self::Pad),
            _ => None,
        }
    }
}

/// A record's header.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(super) struct RecordHeader {
    pub(super) kind: RecordKind,
    pub(super) lsn: Lsn,
    pub(super) len: u32,
    pub(super) chain: u32,
    pub(super) group: GroupId,
    pub(super) group_offset: u32,
    pub(super) epoch: Epoch,
    pub(super) ballot: Ballot,
    pub(super) base: Slot,
    pub(super) slot: Slot,
}

impl RecordHeader {
    /// A header without a slot or a position, which are filled in later.
    pub(super) const fn new(kind: RecordKind) -> Self {
        Self {
            kind,
            lsn: Lsn::new(0),
            len: 0,
            chain: 0,
            group: GroupId::new(0),
            group_offset: 0,
            epoch: Epoch::new(0),
            ballot: Ballot::ZERO,
            base: Slot::new(0),
            slot: Slot::new(0),
        }
    }

    /// The length of the whole record.
    pub(super) fn record_bytes(&self) -> usize {
        record_bytes(to_usize(self.len))
    }

    /// The position at which the record's group begins.
    pub(super) fn group_start(&self) -> Option<Lsn> {
        let start = self.lsn.get().checked_sub(u64::from(self.group_offset));
        start.map(Lsn::new)
    }

    fn encode_with_crc(&self, crc: u32) -> [u8; HEAD_BYTES] {
        let mut bytes = [0; HEAD_BYTES];
        let mut to = bytes.as_mut_slice();
        to.put_u32_le(crc);
        to.put_u8(self.kind.code());
        to.put_u8(0);
        to.put_u16_le(VERSION);
        to.put_u64_le(self.lsn.get());
        to.put_u32_le(self.len);
        to.put_u32_le(self.chain);
        to.put_u32_le(self.group.get());
        to.put_u32_le(self.group_offset);
        to.put_u64_le(self.epoch.get());
        put_ballot(&mut to, self.ballot);
        to.put_u64_le(self.base.get());
        to.put_u64_le(self.slot.get());
        assert!(to.is_empty(), "a header has 80 bytes");
        bytes
    }

    /// The chained checksum after this record, where `before` is the chained checksum so far.
    /// `payload` includes its padding.
    pub(super) fn next_chained_crc(&self, before: u32, payload: &[u8]) -> u32 {
        let bytes = Self { chain: 0, ..*self }.encode_with_crc(0);
        extend_crc(before, &[&bytes, payload])
    }

    /// Encodes the header with its checksum.
    pub(super) fn encode(&self, seed: u32) -> [u8; HEAD_BYTES] {
        let crc = head_crc(seed, &self.encode_with_crc(0));
        let bytes = self.encode_with_crc(crc);
        #[cfg(test)]
        assert_eq!(Self::decode(&bytes, seed), Ok(*self));
        bytes
    }

    /// Reads a header. The checksum comes first, so every later error means that the header was
    /// written that way and is not damaged.
    pub(super) fn decode(bytes: &[u8; HEAD_BYTES], seed: u32) -> Result<Self, DamageKind> {
        let mut from = bytes.as_slice();
        let found = from.get_u32_le();
        let expected = head_crc(seed, bytes);
        if found != expected {
            return Err(DamageKind::HeadCrc { expected, found });
        }
        let kind = from.get_u8();
        let flags = from.get_u8();
        let version = from.get_u16_le();
        if version != VERSION {
            return Err(DamageKind::Version { found: version });
        }
        let kind = RecordKind::from_code(kind).ok_or(DamageKind::Kind { found: kind })?;
        check_field_equals("the flags byte", 0, flags.into())?;
        Ok(Self {
            kind,
            lsn: Lsn::new(from.get_u64_le()),
            len: from.get_u32_le(),
            chain: from.get_u32_le(),
            group: GroupId::new(from.get_u32_le()),
            group_offset: from.get_u32_le(),
            epoch: Epoch::new(from.get_u64_le()),
            ballot: get_ballot(&mut from),
            base: Slot::new(from.get_u64_le()),
            slot: Slot::new(from.get_u64_le()),
        })
    }
}

/// The length of a record with a payload of `len` bytes.
pub(super) fn record_bytes(len: usize) -> usize {
    round_up(len.saturating_add(HEAD_BYTES), ALIGN)
}

fn head_crc(seed: u32, bytes: &[u8; HEAD_BYTES]) -> u32 {
    extend_crc(seed, &[clamped_slice(bytes, 4, HEAD_BYTES)])
}

/// A record that passed its checks.
#[derive(Clone, Copy, Debug)]
pub(super) struct CheckedRecord<'a> {
    pub(super) head: RecordHeader,
    pub(super) payload: &'a [u8],
}

/// Reads the header at `offset` of `bytes`, a segment or a piece of one that begins at position
/// `first`. Checks everything but the chained checksum.
pub(super) fn read_header_at(
    bytes: &[u8],
    offset: usize,
    first: Lsn,
    seed: u32,
) -> Result<RecordHeader, DamageKind> {
    let remaining = bytes.len().saturating_sub(offset);
    let head = bytes
        .get(offset..)
        .and_then(|rest| rest.first_chunk::<HEAD_BYTES>())
        .ok_or(DamageKind::Length {
            len: to_u64(HEAD_BYTES),
            remaining: to_u64(remaining),
        })?;
    let head = RecordHeader::decode(head, seed)?;
    let expected = Lsn::new(first.get() + to_u64(offset));
    if head.lsn != expected {
        return Err(DamageKind::Misplaced {
            expected,
            found: head.lsn,
        });
    }
    Ok(head)
}

/// Reads the record at `offset` and checks all of it. `before` is the chained checksum so far.
pub(super) fn read_record_at(
    bytes: &[u8],
    offset: usize,
    first: Lsn,
    seed: u32,
    before: u32,
) -> Result<CheckedRecord<'_>, DamageKind> {
    let head = read_header_at(bytes, offset, first, seed)?;
    let payload = bytes
        .get(offset + HEAD_BYTES..offset.saturating_add(head.record_bytes()))
        .ok_or(DamageKind::Length {
            len: to_u64(head.record_bytes()),
            remaining: to_u64(bytes.len() - offset),
        })?;
    let expected = head.next_chained_crc(before, payload);
    if head.chain != expected {
        return Err(DamageKind::Chain {
            expected,
            found: head.chain,
        });
    }
    let payload = payload.get(..to_usize(head.len)).unwrap_or_default();
    Ok(CheckedRecord { head, payload })
}

#[cfg(test)]
mod tests;
