//! Compares the work for a cycle with that of another build.

use super::callgrind::{Sample, record_samples};
use super::client::Protocol;
use super::{Options, perf};
use std::path::Path;
use tenure_tests::binary::tenure;

/// The largest ratio that passes. With one server, two runs of one build differ by half of this rise at most.
const RATIO_MAX: f64 = 1.03;

/// Prints the counts of both builds. Returns whether none has risen too far.
pub(super) fn compare(options: &Options, protocol: Protocol, other: &Path) -> bool {
    let report = |name: &str, count: fn(&Options, Protocol, &Path) -> f64| {
        let before = count(options, protocol, other);
        let after = count(options, protocol, tenure());
        let ratio = after / before;
        let passes = ratio <= RATIO_MAX;
        println!(
            "{}: {}, {} clients: {after:.2} {name} for a cycle, {ratio:.3} times {before:.2}",
            if passes { "ok" } else { "error" },
            protocol.name(),
            options.clients,
        );
        passes
    };
    report("instructions", count_instructions) & report("system calls", count_system_calls)
}

fn count_instructions(options: &Options, protocol: Protocol, program: &Path) -> f64 {
    let samples = record_samples(options, protocol, program);
    let lowest = samples.iter().map(Sample::instructions).min();
    lowest.expect("there is a sample") as f64 / f64::from(options.clients * options.cycles)
}

/// Valgrind cannot count them: it slows the syncs, so that they go to another thread at random.
fn count_system_calls(options: &Options, protocol: Protocol, program: &Path) -> f64 {
    let sample = |_| {
        let table = perf::measure(options, protocol, program);
        table.rows.iter().map(|counts| counts[0]).sum::<f64>() / table.cycles as f64
    };
    (0..options.samples)
        .map(sample)
        .fold(f64::INFINITY, f64::min)
}
