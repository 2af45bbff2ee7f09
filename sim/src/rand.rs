//! Random draws. Each purpose has its own stream from the seed, so a new fault does not change the
//! draws of others. All arithmetic uses integers, because the logarithm of a float differs between
//! libraries, and a seed must always give the same run.

use crate::Nanos;
use tenure_core::base::hash::hash64_seeded;
use tenure_core::base::ids::Seed;
use tenure_core::base::rng::Rng;

/// Probabilities are parts of a million.
pub const MILLION: u64 = 1_000_000;

/// A stream of draws. The draws at one moment do not depend on earlier ones (see `seek_to_time`): when a
/// fault or request is removed from a run, unrelated draws stay the same.
#[derive(Clone, Debug)]
pub struct Rand {
    base: u64,
    moment: Option<Nanos>,
    rng: Rng,
}

impl Rand {
    /// The stream of `seed` for one purpose.
    pub fn stream(seed: u64, concern: &str) -> Self {
        let base = hash64_seeded(seed, concern.as_bytes());
        Self {
            base,
            moment: None,
            rng: Rng::new(Seed::new(base)),
        }
    }

    /// Switches to the draws of this moment, which do not depend on earlier ones.
    pub fn seek_to_time(&mut self, now: Nanos) -> &mut Self {
        if self.moment != Some(now) {
            self.moment = Some(now);
            let seed = hash64_seeded(self.base, &now.to_le_bytes());
            self.rng = Rng::new(Seed::new(seed));
        }
        self
    }

    /// The stream of `seed` for the `index`-th of several similar things.
    pub fn nth_stream(seed: u64, concern: &str, index: usize) -> Self {
        Self::stream(seed ^ (index as u64).wrapping_mul(0x9e37_79b9), concern)
    }

    /// Any number.
    pub fn next_u64(&mut self) -> u64 {
        self.rng.next()
    }

    /// A number below `bound`; zero if `bound` is zero.
    pub fn below(&mut self, bound: u64) -> u64 {
        self.rng.below(bound)
    }

    /// A number from `low` to `high`, both included.
    pub fn range(&mut self, low: u64, high: u64) -> u64 {
        low + self.below(high.saturating_sub(low) + 1)
    }

    /// An index into something of `len`.
    pub fn index(&mut self, len: usize) -> usize {
        self.below(len as u64) as usize
    }

    /// True in `ppm` of a million draws. A probability of zero draws nothing, so a fault that is
    /// off costs no time.
    pub fn chance(&mut self, ppm: u64) -> bool {
        ppm > 0 && self.below(MILLION) < ppm
    }

    /// A number from `low` to `high` with evenly distributed magnitude: 1 to 10 is as likely as 10
    /// to 100.
    pub fn log_uniform(&mut self, low: u64, high: u64) -> u64 {
        let from = log2_fixed_point(low.max(1));
        let to = log2_fixed_point(high.max(1));
        exp2_fixed_point(self.range(from, to.max(from))).clamp(low, high)
    }

    /// A delay with this mean, exponentially distributed.
    pub fn exponential(&mut self, mean: Nanos) -> Nanos {
        // -ln(u) = ln 2 * (64 - log2(x)) for u = x / 2^64; ln 2 is 45426 / 2^16.
        let minus_log2 = (64 << 16) - log2_fixed_point(self.next_u64() | 1);
        let scaled = u128::from(mean) * u128::from(minus_log2) * 45_426;
        (scaled >> 32) as Nanos
    }

    /// Shuffles `items`.
    pub fn shuffle<T>(&mut self, items: &mut [T]) {
        for last in (1..items.len()).rev() {
            let other = self.index(last + 1);
            items.swap(last, other);
        }
    }
}

/// log2(x) in units of 1/65536, linear between powers of two.
fn log2_fixed_point(x: u64) -> u64 {
    let whole = u64::from(63 - x.leading_zeros());
    let fraction = ((x << (63 - whole)) >> 47) & 0xffff;
    (whole << 16) + fraction
}

/// The inverse of `log2_fixed_point`.
fn exp2_fixed_point(log: u64) -> u64 {
    let whole = log >> 16;
    let fraction = log & 0xffff;
    let mantissa = u128::from(0x1_0000 + fraction);
    ((mantissa << whole) >> 16) as u64
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_exponential_has_its_mean() {
        let mut rand = Rand::stream(1, "test");
        let sum: u64 = (0..100_000).map(|_| rand.exponential(1_000_000)).sum();
        let mean = sum / 100_000;
        assert!((900_000..1_150_000).contains(&mean), "mean {mean}");
    }

    #[test]
    fn log_uniform_keeps_its_bounds_and_spreads() {
        let mut rand = Rand::stream(2, "test");
        let draws: Vec<u64> = (0..10_000)
            .map(|_| rand.log_uniform(10, 1_000_000))
            .collect();
        assert!(draws.iter().all(|x| (10..=1_000_000).contains(x)));
        let small = draws.iter().filter(|x| **x < 3_162).count();
        assert!(
            (4_500..5_500).contains(&small),
            "{small} of 10000 below the middle"
        );
    }

    #[test]
    fn a_moment_has_its_own_draws() {
        let (mut one, mut other) = (Rand::stream(7, "net"), Rand::stream(7, "net"));
        one.seek_to_time(5).next_u64();
        one.seek_to_time(5).next_u64();
        let values = (
            one.seek_to_time(9).next_u64(),
            one.seek_to_time(9).next_u64(),
        );
        assert_eq!(
            values,
            (
                other.seek_to_time(9).next_u64(),
                other.seek_to_time(9).next_u64()
            )
        );
        assert_ne!(values.0, values.1);
        assert_ne!(other.seek_to_time(10).next_u64(), values.0);
    }

    #[test]
    fn streams_of_one_seed_differ() {
        assert_ne!(
            Rand::stream(7, "net").next_u64(),
            Rand::stream(7, "disk").next_u64()
        );
        assert_ne!(
            Rand::nth_stream(7, "clock", 0).next_u64(),
            Rand::nth_stream(7, "clock", 1).next_u64()
        );
    }
}
