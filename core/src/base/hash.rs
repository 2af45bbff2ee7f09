//! The hash for everything that must be equal on all servers. It is XXH3, whose reference
//! implementation specifies the same value for every machine and version.
//!
//! It detects accidents, not attacks. Where an attacker must be stopped, an HMAC is used.

use core::fmt;
use xxhash_rust::xxh3::{Xxh3Default, xxh3_64, xxh3_64_with_seed};

/// The hash of `bytes`.
pub fn hash64(bytes: &[u8]) -> u64 {
    xxh3_64(bytes)
}

/// The hash of `bytes` with a `seed`. It forms a chain if `seed` is the hash of the previous bytes.
pub fn hash64_seeded(seed: u64, bytes: &[u8]) -> u64 {
    xxh3_64_with_seed(bytes, seed)
}

/// The hash of bytes that arrive in pieces. It does not depend on how they are divided.
#[derive(Clone, Default)]
pub struct StreamHasher(Xxh3Default);

impl StreamHasher {
    /// Creates the hash of no bytes.
    pub fn new() -> Self {
        Self::default()
    }

    /// Adds the next piece.
    pub fn update(&mut self, bytes: &[u8]) {
        self.0.update(bytes);
    }

    /// The result of [`hash64`] for all pieces so far.
    pub fn digest(&self) -> u64 {
        self.0.digest()
    }
}

impl fmt::Debug for StreamHasher {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "StreamHasher({:016x})", self.digest())
    }
}
