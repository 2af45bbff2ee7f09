//! Measures whether a request or a tenant can stall real servers: `cargo stalls --help`.
//! `docs/internals/testing.md` describes the method.

mod cluster;
mod connection;
mod crowd;
mod groups;
mod growth;
mod lab;
mod light_client;
mod longest_round;
mod neighbours;
mod populate;
mod probe;
mod requests;

use clap::{Parser, ValueEnum};
use cluster::Cluster;
use populate::State;
use rustix::process::{Resource, getrlimit, setrlimit};
use std::time::Duration;

/// Takes a line of the report.
type Print<'a> = &'a mut dyn FnMut(String);

#[derive(Clone, Copy, Debug, PartialEq, ValueEnum)]
enum Part {
    /// The longest round, elections and memory under heavy requests
    Rounds,
    /// A quiet client beside hostile neighbours
    Neighbours,
    /// Processor time of a request in a small and in a large state
    Growth,
    /// A move of a tenth of the locks to a second group, and what that group gives
    Groups,
    /// Clients that connect at once over TLS, beside clients that hold locks
    Crowd,
    /// Tries in one pool, while the devices of another change their labels
    Lab,
}

/// Measures whether a request or a tenant can stall real servers
///
/// TENURE_PROGRAM names another build of `tenure` by its absolute path, and TMPDIR the folder for
/// the servers' data.
#[derive(Debug, Parser)]
#[command(name = "cargo stalls")]
pub(crate) struct Options {
    /// The parts to run
    #[arg(value_enum, default_values = ["rounds", "neighbours", "growth", "groups", "crowd", "lab"])]
    parts: Vec<Part>,
    /// Held locks. All other sizes of the state are in proportion
    #[arg(long, default_value_t = 1_000_000, value_parser = clap::value_parser!(u32).range(100..=1_000_000))]
    locks: u32,
    /// Servers, except for the parts `growth` and `groups`, which have single servers, and `crowd`, which has three
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u8).range(1..=9))]
    servers: u8,
    /// Run the servers on core 0 and the load on core 1; in the part `groups`, each group on its own core. This needs `taskset`
    #[arg(long)]
    pin: bool,
    /// Requests that are sent at once
    #[arg(long, default_value_t = 1_000)]
    at_once: u32,
    /// Clients that connect at once in the part `crowd`. A hundredth as many hold locks
    #[arg(long, default_value_t = 10_000, value_parser = clap::value_parser!(u32).range(100..))]
    crowd: u32,
    /// How long one load lasts
    #[arg(long, default_value_t = 1_000)]
    load_ms: u64,
    /// How often all parts but `rounds` measure each case
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u32).range(1..))]
    turns: u32,
    /// The pause after filling. After 120 s the servers have forgotten its rounds
    #[arg(long, default_value_t = 0)]
    pause_s: u64,
    /// Cargo adds this.
    #[arg(long = "bench", hide = true)]
    _bench: bool,
}

impl Options {
    /// The number of waiters, of the channels of each queue, and of the locks that end at once.
    const fn many(&self) -> u32 {
        self.locks / 10
    }

    const fn load_time(&self) -> Duration {
        Duration::from_millis(self.load_ms)
    }
}

fn main() {
    // Each of the HTTP requests that are sent at once has a connection.
    let mut files = getrlimit(Resource::Nofile);
    files.current = files.maximum;
    setrlimit(Resource::Nofile, files).expect("a process may use its hard limit");
    run(&Options::parse(), &mut |line| println!("{line}"));
}

pub(crate) fn run(options: &Options, print: Print<'_>) {
    let has = |part| options.parts.contains(&part);
    if has(Part::Rounds) || has(Part::Neighbours) {
        let cluster = Cluster::start(options.servers.into(), options.pin);
        let state = match has(Part::Rounds) {
            true => longest_round::run(&cluster, options, print),
            false => State::fill(&cluster, options),
        };
        if has(Part::Neighbours) {
            neighbours::run(&cluster, &state, options, print);
        }
    }
    if has(Part::Growth) {
        growth::run(options, print);
    }
    if has(Part::Groups) {
        groups::run(options, print);
    }
    if has(Part::Crowd) {
        crowd::run(options, print);
    }
    if has(Part::Lab) {
        lab::run(options, print);
    }
}

fn millis(time: Duration) -> f64 {
    time.as_secs_f64() * 1e3
}

/// The text beside a figure that shall be at most `goal`.
fn verdict(figure: f64, goal: f64) -> String {
    let word = if figure <= goal { "met" } else { "MISSED" };
    format!("at most {goal}: {word}")
}
