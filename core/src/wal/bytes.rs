//! Helpers for slices and lengths that never go out of bounds, and what several formats share.

use super::{ATOM_BYTES, LogIdentity};
use crate::base::hash::hash64;
use crate::base::ids::{Ballot, ClusterId, Epoch, Incarnation, NodeId, Round};
use bytes::{Buf, BufMut};
use crc32fast::Hasher;

/// A length as written to the log. No buffer here is longer than 2^32 bytes. If one were, a panic
/// would be better than a wrong length on the disk.
pub(super) fn to_u32(len: usize) -> u32 {
    u32::try_from(len).expect("a length in the log fits 32 bits")
}

/// A length or offset in a file. No platform has a `usize` of more than 64 bits.
pub(super) fn to_u64(len: usize) -> u64 {
    u64::try_from(len).unwrap_or(u64::MAX)
}

/// A length read from a file. `usize::MAX` if it exceeds what memory can hold.
pub(super) fn to_usize(len: impl Into<u64>) -> usize {
    usize::try_from(len.into()).unwrap_or(usize::MAX)
}

/// `len` rounded up to a multiple of `unit`, or `usize::MAX` if that overflows.
pub(super) fn round_up(len: usize, unit: usize) -> usize {
    len.checked_next_multiple_of(unit).unwrap_or(usize::MAX)
}

/// The bytes from `from` to `to`, cut off at the end of the slice.
pub(super) fn clamped_slice(bytes: &[u8], from: usize, to: usize) -> &[u8] {
    let to = to.min(bytes.len());
    bytes.get(from..to).unwrap_or_default()
}

/// Whether every byte is zero. Compares sixteen at a time.
pub(super) fn is_all_zero(bytes: &[u8]) -> bool {
    let (blocks, rest) = bytes.as_chunks::<16>();
    blocks.iter().all(|block| u128::from_le_bytes(*block) == 0)
        && rest.iter().all(|byte| *byte == 0)
}

/// The end of the last atom that is not all zero, or `from` if there is none. An atom begins at
/// `from`.
pub(super) fn nonzero_data_end(bytes: &[u8], from: usize) -> usize {
    let rest = bytes.get(from..).unwrap_or_default();
    let atoms = rest.chunks(ATOM_BYTES);
    let dirty = atoms.len() - atoms.rev().take_while(|atom| is_all_zero(atom)).count();
    from + (dirty * ATOM_BYTES).min(rest.len())
}

/// The CRC-32 of `parts` in a row, continued from the checksum `before`.
pub(super) fn extend_crc(before: u32, parts: &[&[u8]]) -> u32 {
    let mut hasher = Hasher::new_with_initial(before);
    parts.iter().for_each(|part| hasher.update(part));
    hasher.finalize()
}

/// Fills the first eight bytes with the hash of the others.
pub(super) fn put_checksum(bytes: &mut [u8]) {
    if let Some((check, rest)) = bytes.split_first_chunk_mut() {
        *check = hash64(rest).to_le_bytes();
    }
}

pub(super) fn put_ballot(to: &mut impl BufMut, ballot: Ballot) {
    to.put_u64_le(ballot.epoch.get());
    to.put_u64_le(ballot.round.get());
    to.put_u64_le(ballot.node.get());
}

pub(super) fn get_ballot(from: &mut &[u8]) -> Ballot {
    Ballot {
        epoch: Epoch::new(from.get_u64_le()),
        round: Round::new(from.get_u64_le()),
        node: NodeId::new(from.get_u64_le()),
    }
}

pub(super) fn put_identity(to: &mut impl BufMut, identity: &LogIdentity) {
    to.put_slice(&identity.cluster.0);
    to.put_u64_le(identity.node.get());
    to.put_u64_le(identity.incarnation.get());
}

pub(super) fn get_identity(from: &mut &[u8]) -> LogIdentity {
    LogIdentity {
        cluster: ClusterId(from.get_u128().to_be_bytes()),
        node: NodeId::new(from.get_u64_le()),
        incarnation: Incarnation::new(from.get_u64_le()),
    }
}
