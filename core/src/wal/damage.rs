//! What is wrong with a log, and where.

use crate::base::ids::{Ballot, Lsn, SegmentNo, Slot};
use crate::entry::EntryError;

/// Damage in a log. The server must not start with it, because it may have promised or accepted
/// something that it can no longer read.
#[derive(Clone, Debug, Eq, PartialEq, thiserror::Error)]
#[error("segment {segment}, byte {offset}{}: {problem}", SlotDisplay(*.slot))]
pub struct LogDamage {
    /// The segment with the damage.
    pub segment: SegmentNo,
    /// The offset of the damage in the segment.
    pub offset: u64,
    /// The slot of the damaged record, if a seal or a header still names it.
    pub slot: Option<Slot>,
    /// The kind of damage.
    pub problem: DamageKind,
}

struct SlotDisplay(Option<Slot>);

impl core::fmt::Display for SlotDisplay {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        match self.0 {
            Some(slot) => write!(f, " (slot {slot})"),
            None => Ok(()),
        }
    }
}

/// A kind of damage in a log.
#[derive(Clone, Debug, Eq, PartialEq, thiserror::Error)]
pub enum DamageKind {
    /// A record header has a wrong checksum.
    #[error("a record header's checksum is {found:08x}, and {expected:08x} was computed")]
    HeadCrc {
        /// The computed checksum.
        expected: u32,
        /// The stored checksum.
        found: u32,
    },
    /// A valid record stands in the wrong place: a stale or misdirected write.
    #[error("a record at position {expected} says that its position is {found}")]
    Misplaced {
        /// The position where it was read.
        expected: Lsn,
        /// The position that the record names.
        found: Lsn,
    },
    /// The chained checksum over all records up to this one is wrong.
    #[error("the chained checksum is {found:08x}, and {expected:08x} was computed")]
    Chain {
        /// The computed checksum.
        expected: u32,
        /// The stored checksum.
        found: u32,
    },
    /// A record is longer than the rest of its segment.
    #[error("a record has {len} bytes, and only {remaining} are left")]
    Length {
        /// The length that the record names.
        len: u64,
        /// The bytes left in the segment.
        remaining: u64,
    },
    /// A later version of Tenure wrote the record.
    #[error("record version {found}; this server supports 1")]
    Version {
        /// The version that the record names.
        found: u16,
    },
    /// The record is of an unknown kind.
    #[error("record kind {found} does not exist")]
    Kind {
        /// The code of the unknown kind.
        found: u8,
    },
    /// A field has a wrong value.
    #[error(transparent)]
    Field(#[from] WrongField),
    /// A seal does not match its group.
    #[error("the seal does not match its group: {0}")]
    Seal(&'static str),
    /// A segment's header is wrong.
    #[error("the segment header is wrong: {0}")]
    SegmentHeader(&'static str),
    /// A segment that the log needs is missing or empty.
    #[error("the segment is missing or empty")]
    Missing,
    /// A segment is empty although a later one is not.
    #[error("the segment is empty, but segment {used} is not: one of the two is damaged")]
    EmptyBefore {
        /// The later segment.
        used: SegmentNo,
    },
    /// The file of a segment was cut off or extended.
    #[error("the segment has {len} bytes, which is not the length of any segment")]
    SegmentLength {
        /// The length of the file.
        len: u64,
    },
    /// A record's entry cannot be decoded.
    #[error("the record has an invalid entry: {0}")]
    Entry(#[from] EntryError),
    /// The log has two values for one slot and ballot.
    #[error("two values under ballot {ballot}: {expected:016x} and {found:016x}")]
    TwoValues {
        /// The ballot with two values. Zero if both are recorded as decided.
        ballot: Ballot,
        /// The hash of the first value.
        expected: u64,
        /// The hash of the second value.
        found: u64,
    },
    /// A record has a ballot that the superblock never promised. The superblock was lost or
    /// replaced by an older one (rule 3).
    #[error("a record of ballot {found}, and the superblock promised only {promised}")]
    PromiseLost {
        /// The highest ballot that the superblock promised.
        promised: Ballot,
        /// The ballot of the record.
        found: Ballot,
    },
    /// A slot is recorded as decided, and the log has no entry for it.
    #[error("slots up to {upto} are marked as decided, but this one is not in the log")]
    SlotMissing {
        /// The slot up to which everything is recorded as decided.
        upto: Slot,
    },
}

/// A field of a log or a snapshot has a wrong value.
#[derive(Clone, Copy, Debug, Eq, PartialEq, thiserror::Error)]
#[error("{field} is {found}, but should be {expected}")]
pub struct WrongField {
    pub(super) field: &'static str,
    pub(super) expected: u64,
    pub(super) found: u64,
}

pub(super) fn check_field_equals(
    field: &'static str,
    expected: u64,
    found: u64,
) -> Result<(), WrongField> {
    if expected != found {
        return Err(WrongField {
            field,
            expected,
            found,
        });
    }
    Ok(())
}
