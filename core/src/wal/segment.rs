//! The header of a segment: one sector, which belongs to the segment's first group. The format is
//! frozen, like that of the record header.
//!
//! ```text
//!   0 "TNRSEG" and two zeros 8 bytes |  8 version u32 | 12 crc of bytes 16..112  u32
//!  16 cluster            16 bytes | 32 node   u64 | 40 incarnation             u64
//!  48 number             u64 | 56 bytes of the segment u64 | 64 first lsn        u64
//!  72 end of the log before u64 | 80 chain at that end u32 | 84 zeros u32
//!  88 groups before       u64 | 96 boot               u64 | 104 zeros            u64
//! ```
//! The same bytes are repeated at offset 2048. The rest of the sector is filled with 0x5a, so that
//! no atom of it is all zero.

use super::damage::{DamageKind, check_field_equals};
use super::group_seal::{GroupEnd, GroupSummary};
use super::shared_fields::{get_identity, put_identity};
use super::slices::clamped_slice;
use super::writer::WritePosition;
use super::{LogIdentity, SECTOR_BYTES};
use crate::base::ids::{Boot, COUNTED_BELOW, Lsn, SegmentNo};
use alloc::vec::Vec;
use bytes::{Buf, BufMut};
use crc32fast::hash;

const MAGIC: [u8; 8] = *b"TNRSEG\0\0";
const VERSION: u32 = 1;
const COPY_BYTES: usize = 112;
const HALF: usize = SECTOR_BYTES / 2;
/// Fills unused bytes, so that an atom of a group is all zero only if a payload is.
pub(super) const FILLER: u8 = 0x5a;

/// The content of a segment's header.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(super) struct SegmentHeader {
    pub(super) identity: LogIdentity,
    pub(super) number: SegmentNo,
    pub(super) bytes: u64,
    pub(super) first_lsn: Lsn,
    pub(super) previous_end: GroupEnd,
    pub(super) groups: u64,
    pub(super) boot: Boot,
}

impl SegmentHeader {
    /// Encodes the whole sector.
    pub(super) fn encode(&self) -> Vec<u8> {
        let copy = self.encode_copy();
        let mut sector = Vec::with_capacity(SECTOR_BYTES);
        for _ in 0..2 {
            sector.extend_from_slice(&copy);
            sector.resize(sector.len() + HALF - COPY_BYTES, FILLER);
        }
        assert!(sector.len() == SECTOR_BYTES, "a header fills one sector");
        sector
    }

    fn encode_copy(&self) -> Vec<u8> {
        let mut body = Vec::with_capacity(COPY_BYTES);
        put_identity(&mut body, &self.identity);
        body.put_u64_le(self.number.get());
        body.put_u64_le(self.bytes);
        body.put_u64_le(self.first_lsn.get());
        body.put_u64_le(self.previous_end.lsn.get());
        body.put_u32_le(self.previous_end.chain);
        body.put_u32_le(0);
        body.put_u64_le(self.groups);
        body.put_u64_le(self.boot.get());
        body.put_u64_le(0);
        let mut copy = Vec::with_capacity(COPY_BYTES);
        copy.put_slice(&MAGIC);
        copy.put_u32_le(VERSION);
        copy.put_u32_le(hash(&body));
        copy.extend_from_slice(&body);
        assert!(copy.len() == COPY_BYTES, "a header has 112 bytes");
        copy
    }

    /// Reads a segment's header from its first sector. Every byte of the sector must be right.
    pub(super) fn decode(sector: &[u8]) -> Result<Self, DamageKind> {
        let wrong = DamageKind::SegmentHeader;
        let header = Self::decode_copy(clamped_slice(sector, 0, COPY_BYTES))?;
        if header.encode() != clamped_slice(sector, 0, SECTOR_BYTES) {
            return Err(wrong("its second copy or its filling is not as written"));
        }
        Ok(header)
    }

    /// Checks that this is the header that belongs here.
    pub(super) fn check_matches(&self, expected: &Self) -> Result<(), DamageKind> {
        if self.identity != expected.identity {
            return Err(DamageKind::SegmentHeader("it belongs to another log"));
        }
        let check =
            |name, field: fn(&Self) -> u64| check_field_equals(name, field(expected), field(self));
        check("the segment's number", |of| of.number.get())?;
        // The header is intact, so the file is wrong.
        check_field_equals("the segment's length", self.bytes, expected.bytes)?;
        check("the first lsn", |of| of.first_lsn.get())?;
        check("the end of the log before", |of| of.previous_end.lsn.get())?;
        check("the chain of the log before", |of| {
            of.previous_end.chain.into()
        })?;
        Ok(check("the number of groups before", |of| of.groups)?)
    }

    /// The position at which the log continues with this segment after earlier ones were removed,
    /// as the header states it. The header must belong to this log, to segment `number` and to a
    /// segment of `segment_bytes`.
    pub(super) fn position_after_truncation(
        &self,
        identity: &LogIdentity,
        number: SegmentNo,
        segment_bytes: u64,
    ) -> Result<WritePosition, DamageKind> {
        let own = Self {
            identity: *identity,
            number,
            bytes: segment_bytes,
            ..*self
        };
        self.check_matches(&own)?;
        let countable = |count: u64| count < COUNTED_BELOW;
        let ends = self.previous_end.lsn <= self.first_lsn && self.groups > 0;
        if !(ends && countable(self.first_lsn.get()) && countable(self.groups)) {
            return Err(DamageKind::SegmentHeader(
                "the position that it gives for the earlier log is impossible",
            ));
        }
        Ok(WritePosition {
            segment: number,
            segment_bytes,
            first_lsn: self.first_lsn,
            offset: 0,
            end: self.previous_end,
            groups: self.groups,
            last: GroupSummary::default(),
        })
    }

    fn decode_copy(bytes: &[u8]) -> Result<Self, DamageKind> {
        let wrong = DamageKind::SegmentHeader;
        let (mut head, mut body) = bytes
            .split_at_checked(16)
            .filter(|(_, body)| body.len() == COPY_BYTES - 16)
            .ok_or(wrong("the segment is too short"))?;
        if !head.starts_with(&MAGIC) {
            return Err(wrong("it does not begin with TNRSEG"));
        }
        head.advance(MAGIC.len());
        let version = head.get_u32_le();
        let found = head.get_u32_le();
        let expected = hash(body);
        if found != expected {
            return Err(DamageKind::HeadCrc { expected, found });
        }
        if version != VERSION {
            return Err(wrong("its version is not 1"));
        }
        let identity = get_identity(&mut body);
        let number = SegmentNo::new(body.get_u64_le());
        let bytes = body.get_u64_le();
        let first = Lsn::new(body.get_u64_le());
        let before = GroupEnd {
            lsn: Lsn::new(body.get_u64_le()),
            chain: body.get_u32_le(),
        };
        body.advance(4);
        Ok(Self {
            identity,
            number,
            bytes,
            first_lsn: first,
            previous_end: before,
            groups: body.get_u64_le(),
            boot: Boot::new(body.get_u64_le()),
        })
    }
}

#[cfg(test)]
mod tests;
