//! A Bloom filter of the locks in a block, so that a search for one lock reads few blocks.
//!
//! It is stored, so its bits must be the same in every version. No library promises that.

use serde::{Deserialize, Serialize};

/// With these two, about one block in a hundred is read in vain.
const BITS_PER_LOCK: usize = 10;
const PROBES: u64 = 7;

/// A set of hashes of locks that may wrongly seem to contain others.
#[derive(Clone, Debug, Default, Eq, PartialEq, Serialize, Deserialize)]
pub(crate) struct LockFilter(Vec<u8>);

impl LockFilter {
    pub(crate) fn new(mut hashes: Vec<u64>) -> Self {
        hashes.sort_unstable();
        hashes.dedup();
        let mut bytes = vec![0; (hashes.len() * BITS_PER_LOCK).div_ceil(8).max(8)];
        for hash in hashes {
            for bit in probed_bits(hash, bytes.len()) {
                bytes[bit / 8] |= 1 << (bit % 8);
            }
        }
        Self(bytes)
    }

    pub(crate) fn may_contain(&self, hash: u64) -> bool {
        let is_set = |bit: usize| self.0[bit / 8] & 1 << (bit % 8) != 0;
        self.0.is_empty() || probed_bits(hash, self.0.len()).all(is_set)
    }
}

/// Derives all positions from the two halves of one hash (Kirsch and Mitzenmacher, 2006).
fn probed_bits(hash: u64, bytes: usize) -> impl Iterator<Item = usize> {
    let first = hash & 0xffff_ffff;
    let step = hash >> 32 | 1;
    (0..PROBES).map(move |probe| ((first + probe * step) % (bytes as u64 * 8)) as usize)
}
