//! How many cases the tests try.

use proptest::test_runner::Config;

/// Without the feature `long-tests`, tests try one of this many cases. The number is odd, so that a
/// sample of bytes has every alignment.
const SAMPLE_STRIDE: u8 = if cfg!(feature = "long-tests") { 1 } else { 9 };

pub(crate) fn proptest_config(all: u32) -> Config {
    Config::with_cases(all.div_ceil(SAMPLE_STRIDE.into()))
}

/// The cases to try of an exhaustive test.
pub(crate) fn sample_cases<T>(all: impl Iterator<Item = T>) -> impl Iterator<Item = T> {
    all.step_by(SAMPLE_STRIDE.into())
}
