//! A seeded generator: SplitMix64 (Steele, Lea, Flood, OOPSLA 2014). It is good enough to spread
//! elections, and gives the same numbers on every machine.

use crate::base::ids::Seed;

/// Draws random numbers from a seed.
#[derive(Clone, Debug)]
pub struct Rng {
    state: u64,
}

impl Rng {
    /// Creates the generator for `seed`.
    pub const fn new(seed: Seed) -> Self {
        Self { state: seed.get() }
    }

    /// The next random number.
    pub const fn next(&mut self) -> u64 {
        self.state = self.state.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut z = self.state;
        z = (z ^ (z >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        z ^ (z >> 31)
    }

    /// A random number below `bound`, or zero if `bound` is zero. The bias is below 2^-32 for
    /// bounds below 2^32, which does not matter for any caller.
    pub const fn below(&mut self, bound: u64) -> u64 {
        let random = self.next();
        if bound == 0 { 0 } else { random % bound }
    }
}
