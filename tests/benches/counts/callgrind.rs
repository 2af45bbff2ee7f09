//! Counts instructions and allocations with valgrind's callgrind.

use super::Options;
use super::client::{Client, Protocol};
use super::cluster::{Cluster, TIMEOUT};
use super::profile::Counts;
use super::table::{Table, role};
use rustix::process::Signal;
use std::fs;
use std::path::Path;
use std::process::Command;
use tenure_tests::binary::tenure;
use tenure_tests::process::Process;

pub(crate) struct Sample {
    /// The profile of each server, the leader's first.
    pub(crate) profiles: Vec<String>,
    entries: u64,
}

impl Sample {
    /// The instructions of all servers.
    pub(super) fn instructions(&self) -> u64 {
        let profiles = self.profiles.iter();
        profiles
            .map(|profile| Counts::parse(profile).instructions)
            .sum()
    }
}

/// Also writes the profiles of the result.
pub(super) fn measure(options: &Options, protocol: Protocol) -> Table {
    let samples = record_samples(options, protocol, tenure()).into_iter();
    let best = samples
        .min_by_key(Sample::instructions)
        .expect("there is a sample");
    fs::create_dir_all(&options.profiles).expect("--profiles names a folder");
    let mut rows = Vec::new();
    for (row, profile) in best.profiles.iter().enumerate() {
        let name = format!("callgrind.{}.{}", protocol.name(), role(row));
        fs::write(options.profiles.join(name), profile).expect("the folder is writable");
        let counts = Counts::parse(profile);
        let counts = [
            counts.instructions,
            counts.sha_instructions,
            counts.allocations,
            counts.reallocations,
            counts.syncs,
        ];
        rows.push(counts.map(|count| count as f64).into());
    }
    Table {
        columns: vec![
            "instructions",
            "SHA-256",
            "allocations",
            "reallocations",
            "syncs",
        ],
        rows,
        entries: best.entries,
        cycles: (options.clients * options.cycles).into(),
    }
}

/// Runs new servers of `program` under load.
pub(crate) fn record_samples(options: &Options, protocol: Protocol, program: &Path) -> Vec<Sample> {
    let mut cluster = Cluster::start(options.servers.into(), |serve, folder| {
        under_callgrind(program, &serve, folder)
    });
    send_to_callgrind(&mut cluster, &["instrumentation", "on"]);
    cluster.members.leader(TIMEOUT);
    let mut clients = Vec::new();
    for (number, server) in (0..options.clients).zip(cluster.servers().cycle()) {
        let members = &cluster.members;
        clients.push(Client::connect(
            protocol,
            members.client(server),
            members.http(server),
            number,
        ));
    }
    run_cycles(&mut cluster, &mut clients, options.cycles);
    let sample = |number| {
        // A server pauses while it writes a profile, so each sample may have another leader.
        run_cycles(&mut cluster, &mut clients, 1);
        let servers = cluster.servers_by_role();
        let entries_before = cluster.applied_entries(servers[0]);
        send_to_callgrind(&mut cluster, &["zero"]);
        run_cycles(&mut cluster, &mut clients, options.cycles);
        let entries = cluster.applied_entries(servers[0]) - entries_before;
        send_to_callgrind(&mut cluster, &["dump"]);
        let read = |server| {
            let name = format!("profile.{}.{number}", cluster.members.process(server).id());
            fs::read_to_string(cluster.members.path().join(name)).expect("callgrind has written it")
        };
        let profiles = servers.into_iter().map(read).collect();
        Sample { profiles, entries }
    };
    (1..=options.samples).map(sample).collect()
}

fn under_callgrind(program: &Path, serve: &Command, folder: &Path) -> Command {
    let folder = folder.display();
    let mut command = Command::new("valgrind");
    command
        .args(["--tool=callgrind", "--quiet", "--instr-atstart=no"])
        .args(["--compress-strings=no", "--separate-recs=1"])
        .arg(format!("--callgrind-out-file={folder}/profile.%p"))
        .arg(format!("--vgdb-prefix={folder}/vgdb"))
        .arg(program)
        .args(serve.get_args());
    command
}

/// Each server finds all its requests at once, whatever the speed of the processes.
fn run_cycles(cluster: &mut Cluster, clients: &mut [Client], cycles: u32) {
    let mut signal_all = |signal| {
        for server in cluster.servers() {
            let process = cluster.members.process(server);
            process.signal(signal);
            assert!(!process.has_exited(), "it ended: {}", process.output());
        }
    };
    for _ in 0..2 * cycles {
        signal_all(Signal::STOP);
        clients.iter_mut().for_each(Client::send);
        signal_all(Signal::CONT);
        clients.iter_mut().for_each(Client::receive);
    }
}

/// Returns when all servers have executed the command.
fn send_to_callgrind(cluster: &mut Cluster, words: &[&str]) {
    let prefix = format!("--vgdb-prefix={}/vgdb", cluster.members.path().display());
    let mut senders = Vec::new();
    for server in cluster.servers() {
        let pid = format!("--pid={}", cluster.members.process(server).id());
        senders.push(Process::start(
            Command::new("vgdb").args([&prefix, &pid]).args(words),
        ));
    }
    for mut vgdb in senders {
        assert!(vgdb.wait_for_exit(TIMEOUT).success(), "{}", vgdb.output());
    }
}
