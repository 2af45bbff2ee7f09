//! Measures three servers that are far from each other: `cargo distance --help`.

mod relay;

use clap::Parser;
use serde_json::Value;
use std::fs;
use std::net::SocketAddr;
use std::process::Command;
use std::time::Duration;
use tenure_tests::binary::tenure;
use tenure_tests::loopback::private_address;
use tenure_tests::members::{Members, PATIENCE, wait_until};

const MEMBERS: [usize; 3] = [1, 2, 3];

/// Measures three servers that are far from each other, with clients beside the leader
///
/// TENURE_PROGRAM names another build of `tenure` by its absolute path, and TMPDIR the folder for
/// the servers' data.
#[derive(Debug, Parser)]
#[command(name = "cargo distance")]
pub(crate) struct Options {
    /// The round trips between any two servers, in milliseconds
    #[arg(long, value_delimiter = ',', default_values = ["10", "50"], value_parser = clap::value_parser!(u32).range(1..=100))]
    round_trip_ms: Vec<u32>,
    /// The numbers of clients
    #[arg(long, value_delimiter = ',', default_values = ["1", "64"])]
    clients: Vec<u32>,
    /// How long each case is measured
    #[arg(long, default_value_t = 3.0)]
    seconds: f64,
    /// Cargo adds this.
    #[arg(long = "bench", hide = true)]
    _bench: bool,
}

/// The result of one case.
#[derive(Debug)]
pub(crate) struct Row {
    round_trip_ms: u32,
    clients: u32,
    cycles_per_s: f64,
    p50_ms: f64,
    p99_ms: f64,
}

impl Row {
    /// The median time of an acquire, in round trips.
    pub(crate) fn round_trips(&self) -> f64 {
        self.p50_ms / f64::from(self.round_trip_ms)
    }
}

fn main() {
    println!("round_trip_ms  clients  cycles_per_s  p50_ms  p99_ms  p50_round_trips");
    run(&Options::parse(), |row| {
        let (distance, clients, rate) = (row.round_trip_ms, row.clients, row.cycles_per_s);
        let (p50, p99, trips) = (row.p50_ms, row.p99_ms, row.round_trips());
        println!("{distance:>13}{clients:>9}{rate:>14.1}{p50:>8.1}{p99:>8.1}{trips:>17.2}");
    });
}

pub(crate) fn run(options: &Options, mut report: impl FnMut(Row)) {
    for &round_trip_ms in &options.round_trip_ms {
        let (_members, leader) = start(Duration::from_millis(round_trip_ms.into()));
        for &clients in &options.clients {
            let result = bench(leader, clients, options.seconds);
            let figure = |name: &str| result[name].as_f64().expect("the bench has this figure");
            report(Row {
                round_trip_ms,
                clients,
                cycles_per_s: figure("cycles_per_s"),
                p50_ms: figure("p50_us") / 1e3,
                p99_ms: figure("p99_us") / 1e3,
            });
        }
    }
}

/// Starts servers that call each other through relays. Returns them with the leader's address for
/// clients.
fn start(round_trip: Duration) -> (Members, SocketAddr) {
    let (mut members, relay_ip) = (Members::new(MEMBERS.len()), private_address());
    let relays = MEMBERS.map(|member| SocketAddr::new(relay_ip, members.peer(member).port()));
    members.start_all();
    for (member, relay) in MEMBERS.into_iter().zip(relays) {
        relay::start(relay, members.peer(member), round_trip / 2);
        members.run_member_command(&["set"], &[&member.to_string(), &format!("peer={relay}")]);
    }
    for member in MEMBERS {
        wait_until("a server has stored the relays", || {
            let stored = fs::read(members.data(member).join("members")).unwrap_or_default();
            let stored = String::from_utf8_lossy(&stored);
            relays.iter().all(|it| stored.contains(&it.to_string()))
        });
    }
    // A server keeps its connections, and first tries the addresses in its own file.
    MEMBERS.into_iter().for_each(|member| members.kill(member));
    for member in MEMBERS {
        let text = members.listen_config(member);
        fs::write(members.config_file(member), text).expect("the file can be written");
    }
    members.start_all();
    let leader = members.leader(PATIENCE);
    let leader = members.client(leader);
    (members, leader)
}

fn bench(leader: SocketAddr, clients: u32, seconds: f64) -> Value {
    let mut command = Command::new(tenure());
    command.args(["bench", "--json", "--endpoints", &leader.to_string()]);
    command.args(["--clients", &clients.to_string()]);
    command.args(["--seconds", &seconds.to_string()]);
    command.args(["--warm-up", &(seconds / 3.0).to_string()]);
    let output = command.output().expect("it runs");
    assert!(output.status.success(), "{output:?}");
    serde_json::from_slice(&output.stdout).expect("it prints JSON")
}
