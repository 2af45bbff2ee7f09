//! Counts the instructions and allocations of one server for a cycle: `cargo counts --help`.
//! `docs/HACKING.md` describes the method.

pub(crate) mod client;
pub(crate) mod profile;
mod server;

use clap::Parser;
use client::{Client, Protocol};
use profile::Counts;
use server::Server;
use std::path::PathBuf;

/// Counts the instructions and allocations of one server for a cycle, with valgrind
///
/// TENURE_PROGRAM names another build of `tenure` by its absolute path, and TMPDIR the folder for
/// the server's data.
#[derive(Debug, Parser)]
#[command(name = "cargo counts")]
pub(crate) struct Options {
    /// The protocols to measure
    #[arg(value_enum, default_values = ["native", "http"])]
    protocols: Vec<Protocol>,
    /// Clients, each with its own lock. Their requests arrive together
    #[arg(long, default_value_t = 64, value_parser = clap::value_parser!(u32).range(1..=500))]
    clients: u32,
    /// Cycles of each client in a sample, and in the warm-up
    #[arg(long, default_value_t = 5, value_parser = clap::value_parser!(u32).range(1..=10_000))]
    cycles: u32,
    /// Samples. Timers and new segments only add work, so the lowest figures are printed
    #[arg(long, default_value_t = 4, value_parser = clap::value_parser!(u32).range(1..))]
    samples: u32,
    /// The folder for the profiles of the samples with the fewest instructions
    #[arg(long, value_name = "DIR", default_value = env!("CARGO_TARGET_TMPDIR"))]
    profiles: PathBuf,
    /// Cargo adds this.
    #[arg(long = "bench", hide = true)]
    _bench: bool,
}

impl Options {
    /// The cycles of all clients in a sample.
    fn sample_cycles(&self) -> u32 {
        self.clients * self.cycles
    }

    /// The lowest value of one count among the profiles, for a cycle.
    fn lowest(&self, profiles: &[String], count: impl Fn(Counts) -> u64) -> f64 {
        let counts = profiles.iter().map(|profile| count(Counts::parse(profile)));
        let lowest = counts.min().expect("there is a sample");
        lowest as f64 / f64::from(self.sample_cycles())
    }
}

fn main() {
    let options = Options::parse();
    std::fs::create_dir_all(&options.profiles).expect("--profiles names a folder");
    println!("for a cycle  instructions   SHA-256  allocations  reallocations  syncs  profile");
    for &protocol in &options.protocols {
        let profiles = record_profiles(&options, protocol);
        let instructions = |profile: &&String| Counts::parse(profile).instructions;
        let best = profiles.iter().min_by_key(instructions);
        let name = protocol.name();
        let path = options.profiles.join(format!("callgrind.{name}"));
        std::fs::write(&path, best.expect("there is a sample")).expect("the folder is writable");
        println!(
            "{name:<11}{:>14.0}{:>10.0}{:>13.2}{:>15.2}{:>7.3}  {} ({} cycles)",
            options.lowest(&profiles, |counts| counts.instructions),
            options.lowest(&profiles, |counts| counts.sha_instructions),
            options.lowest(&profiles, |counts| counts.allocations),
            options.lowest(&profiles, |counts| counts.reallocations),
            options.lowest(&profiles, |counts| counts.syncs),
            path.display(),
            options.sample_cycles(),
        );
    }
}

/// Runs a new server under load. Returns callgrind's profile of each sample.
pub(crate) fn record_profiles(options: &Options, protocol: Protocol) -> Vec<String> {
    let mut server = Server::start();
    let connect = |number| Client::connect(protocol, server.native(), server.http(), number);
    let mut clients: Vec<Client> = (0..options.clients).map(connect).collect();
    let mut run_cycles = |server: &Server| {
        for _ in 0..2 * options.cycles {
            // The server finds all requests at once, whatever the speed of either process.
            server.while_stopped(|| clients.iter_mut().for_each(Client::send));
            clients.iter_mut().for_each(Client::receive);
        }
    };
    run_cycles(&server);
    server.begin_counting();
    let sample = |_| {
        run_cycles(&server);
        server.take_profile()
    };
    (0..options.samples).map(sample).collect()
}
