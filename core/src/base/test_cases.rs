//! How many cases the tests try.

use proptest::test_runner::Config;

/// Without the feature `long-tests`, tests try one of this many cases. The number is odd, so that a
/// sample of bytes has every alignment.
const ONE_OF: u8 = if cfg!(feature = "long-tests") { 1 } else { 9 };

/// The settings of a property test with `all` cases.
pub(crate) fn cases(all: u32) -> Config {
    Config::with_cases(all.div_ceil(ONE_OF.into()))
}

/// The cases to try of an exhaustive test.
pub(crate) fn sample<T>(all: impl Iterator<Item = T>) -> impl Iterator<Item = T> {
    all.step_by(ONE_OF.into())
}
