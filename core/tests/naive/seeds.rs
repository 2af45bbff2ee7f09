//! Which histories the tests draw.
//!
//! They are the same in each run, unless `PROPTEST_RNG_SEED` and `PROPTEST_CASES` choose others. The
//! seed of a history that fails is added to `failed-seeds.txt`, and runs first from then on.

use proptest::test_runner::{Config, FileFailurePersistence, RngAlgorithm, RngSeed, TestRunner};

const FAILED_SEEDS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/naive/failed-seeds.txt");

/// The settings of a test with so many histories.
pub(crate) fn config(cases: u32) -> Config {
    Config {
        cases,
        rng_seed: RngSeed::Fixed(7),
        // With the default generator, drawing a history takes half as long as running it.
        rng_algorithm: RngAlgorithm::XorShift,
        max_shrink_time: 20_000,
        max_shrink_iters: 20_000,
        failure_persistence: Some(Box::new(FileFailurePersistence::Direct(FAILED_SEEDS))),
        ..Config::default()
    }
}

/// How many recorded histories run before the drawn ones.
pub(crate) fn failed_seed_count() -> usize {
    let lines = include_str!("failed-seeds.txt").lines();
    lines.filter(|line| line.starts_with("xs ")).count()
}

/// Draws the same histories in each run, whatever the variables say.
pub(crate) fn fixed_runner() -> TestRunner {
    TestRunner::new(Config {
        rng_seed: RngSeed::Fixed(8),
        ..config(1)
    })
}
