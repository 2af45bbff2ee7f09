//! Helpers for slices and lengths that never go out of bounds.

use super::ATOM_BYTES;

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
