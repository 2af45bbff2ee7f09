//! How many cases the tests try.

use proptest::test_runner::Config;

/// A variable decides this, since a feature would build all crates a second time.
pub(crate) fn is_full_size() -> bool {
    std::env::var_os("TENURE_FULL_SIZE").is_some_and(|value| value == "1")
}

/// Tests try one of this many cases. The number is odd, so that a sample of bytes has every alignment.
fn sample_stride() -> u8 {
    if is_full_size() { 1 } else { 9 }
}

pub(crate) fn proptest_config(all: u32) -> Config {
    Config::with_cases(all.div_ceil(sample_stride().into()))
}

/// The cases to try of an exhaustive test.
pub(crate) fn sample_cases<T>(all: impl Iterator<Item = T>) -> impl Iterator<Item = T> {
    all.step_by(sample_stride().into())
}
