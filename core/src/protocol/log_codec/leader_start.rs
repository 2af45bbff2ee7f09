//! Encodes and decodes the note of the entry with which a leader starts.

use super::CodecError;
use super::field::{FieldReader, LogField};
use crate::base::feature_level::Level;
use crate::base::ids::Fence;
use alloc::vec::Vec;
use bytes::Bytes;

/// Encodes the note of a `LeaderStart` entry, which follows its ballot. `fence_floor` is unix
/// seconds << 20 of the new leader's wall clock. Only the first note in a cluster's life has an
/// effect (rule 31), and the cluster begins with its `level`.
pub fn encode_leader_start(fence_floor: Fence, level: Level) -> Bytes {
    let mut note = Vec::new();
    fence_floor.write_to(&mut note);
    if level > Level::FIRST {
        level.get().write_to(&mut note);
    }
    note.into()
}

/// Decodes the bytes that [`encode_leader_start`] wrote, if this program knows their level.
pub fn decode_leader_start(note: &[u8]) -> Result<(Fence, Level), CodecError> {
    let (floor, level) = decode_raw_leader_start(note)?;
    Ok((floor, Level::new(level).ok_or(CodecError::Header)?))
}

/// Like [`decode_leader_start`], with the number of any level.
pub(crate) fn decode_raw_leader_start(note: &[u8]) -> Result<(Fence, u16), CodecError> {
    let note = Bytes::copy_from_slice(note);
    let mut from = FieldReader::new(&note, &note);
    let floor = Fence::read_from(&mut from)?;
    if from.expect_end().is_ok() {
        return Ok((floor, Level::FIRST.get()));
    }
    let level = u16::read_from(&mut from)?;
    from.expect_end()?;
    let is_canonical = level > Level::FIRST.get();
    is_canonical
        .then_some((floor, level))
        .ok_or(CodecError::Header)
}
