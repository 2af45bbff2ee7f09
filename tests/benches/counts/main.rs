//! Counts the work of each server for a log entry and for a cycle: `cargo counts --help`.
//! `docs/internals/hacking.md` describes the method.

pub(crate) mod callgrind;
pub(crate) mod client;
mod cluster;
mod comparison;
mod perf;
pub(crate) mod profile;
mod table;

use clap::{Parser, ValueEnum};
use client::Protocol;
use std::path::PathBuf;
use std::process::ExitCode;
use tenure_tests::binary::tenure;

#[derive(Clone, Copy, Debug, PartialEq, ValueEnum)]
enum Tool {
    /// Instructions and allocations. This needs valgrind
    Callgrind,
    /// System calls, wake-ups and peer messages. This needs perf, and root
    Perf,
}

/// Counts the work of each server for a log entry and for a cycle
///
/// TENURE_PROGRAM names another build of `tenure` by its absolute path, and TMPDIR the folder for
/// the servers' data.
#[derive(Debug, Parser)]
#[command(name = "cargo counts")]
pub(crate) struct Options {
    /// The protocols to measure
    #[arg(value_enum, default_values = ["native", "http"])]
    protocols: Vec<Protocol>,
    /// What to count
    #[arg(
        long,
        value_enum,
        value_delimiter = ',',
        default_value = "callgrind,perf"
    )]
    tools: Vec<Tool>,
    /// Servers. The clients are spread over them
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u8).range(1..=9))]
    servers: u8,
    /// Clients, each with its own lock
    #[arg(long, default_value_t = 64, value_parser = clap::value_parser!(u32).range(1..=500))]
    clients: u32,
    /// For perf: the duration of the load, and of the warm-up
    #[arg(long, default_value_t = 10, value_parser = clap::value_parser!(u32).range(1..=3600))]
    seconds: u32,
    /// For callgrind: cycles of each client in a sample, and in the warm-up
    #[arg(long, default_value_t = 10, value_parser = clap::value_parser!(u32).range(1..=10_000))]
    cycles: u32,
    /// For callgrind and --against: samples. Timers and elections only add work, so the lowest one counts
    #[arg(long, default_value_t = 4, value_parser = clap::value_parser!(u32).range(1..))]
    samples: u32,
    /// The folder for the profiles of that sample
    #[arg(long, value_name = "DIR", default_value = env!("CARGO_TARGET_TMPDIR"))]
    profiles: PathBuf,
    /// Count instructions and system calls beside this other build, and fail if one has risen by more than 3 %
    #[arg(long, value_name = "PROGRAM", conflicts_with = "tools")]
    against: Option<PathBuf>,
    /// Cargo adds this.
    #[arg(long = "bench", hide = true)]
    _bench: bool,
}

fn main() -> ExitCode {
    let options = Options::parse();
    let Some(other) = &options.against else {
        print_counts(&options);
        return ExitCode::SUCCESS;
    };
    let mut passes = true;
    for &protocol in &options.protocols {
        passes &= comparison::compare(&options, protocol, other);
    }
    ExitCode::from(u8::from(!passes))
}

fn print_counts(options: &Options) {
    for &protocol in &options.protocols {
        let name = protocol.name();
        if options.tools.contains(&Tool::Callgrind) {
            callgrind::measure(options, protocol).print(&format!("{name}, under callgrind"));
            println!(
                "profiles: {}/callgrind.{name}.*",
                options.profiles.display()
            );
        }
        if options.tools.contains(&Tool::Perf) {
            perf::measure(options, protocol, tenure()).print(&format!("{name}, at full speed"));
        }
    }
}
