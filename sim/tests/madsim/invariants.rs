//! The properties that must hold in every run.

use crate::clients::{self, Shared};
use crate::cluster::{Cluster, dialer, endpoints};
use crate::disk::{self, DiskKind, DiskStats, Disks};
use crate::faults::{FaultCounts, inject_faults};
use crate::http;
use madsim::net::NetSim;
use madsim::runtime::{Handle, NodeHandle, Runtime};
use std::time::Duration;
use tenure_client::{Client, Options};
use tenure_core::protocol::key::Key;
use tenure_rt::clock;
use tenure_rt::sync::watch;

const NETWORK: &str = "[net]\nsend_latency = { start = { secs = 0, nanos = 1000000 }, end = { secs = 0, nanos = 8000000 } }\n";
const FAULT_DURATION: Duration = Duration::from_secs(25);
/// The time within which everything must work again after the last fault.
const RECOVERY: Duration = Duration::from_secs(60);
const CLIENTS: u64 = 6;
const HTTP_CLIENTS: u64 = 4;
/// The default number of seeds.
const SEEDS: u64 = 10;

/// The result of a run. The same seed must give the same result.
#[derive(Clone, Debug, Eq, PartialEq)]
struct Outcome {
    messages: u64,
    trace: u64,
    grants: u64,
    http_grants: u64,
    lost: u64,
    static_grants: usize,
    disks: DiskStats,
    faults: FaultCounts,
}

fn run(seed: u64, disk: DiskKind) -> Outcome {
    run_with_seed(seed, move || scenario(disk))
}

/// Runs a scenario on its own thread, where all random numbers come from the seed.
pub(crate) fn run_with_seed<F: Future<Output: Send + 'static>>(
    seed: u64,
    scenario: impl FnOnce() -> F + Send + 'static,
) -> F::Output {
    let ran = std::thread::spawn(move || {
        let config = NETWORK.parse().expect("it is TOML");
        let mut runtime = Runtime::with_seed_and_config(seed, config);
        runtime.set_time_limit(FAULT_DURATION * 10);
        runtime.add_simulator::<Disks>();
        runtime.block_on(scenario())
    });
    let ran = ran.join();
    ran.unwrap_or_else(|_| panic!("again with: TENURE_SEED={seed} cargo madsim"))
}

async fn scenario(disk: DiskKind) -> Outcome {
    disk::set_disk_kind(disk);
    let cluster = Cluster::start();
    let (stop, stops) = watch::channel(false);
    let shared = Shared::new(stops);
    let machines: Vec<NodeHandle> = (1..=3).map(client_machine).collect();
    let mut programs = Vec::new();
    for id in 1..=CLIENTS {
        let machine = &machines[usize::try_from(id).expect("they are few") % machines.len()];
        programs.push(machine.spawn(clients::contend(id, shared.clone(), id % 3 == 0)));
    }
    for id in CLIENTS + 1..=CLIENTS + HTTP_CLIENTS {
        let machine = &machines[usize::try_from(id).expect("they are few") % machines.len()];
        programs.push(machine.spawn(http::contend(id, shared.clone())));
    }
    programs.push(machines[0].spawn(clients::take_static_locks(shared.clone())));

    let faults = inject_faults(&cluster, &machines, &shared, FAULT_DURATION).await;
    stop.send(true).expect("the clients listen");
    let all = async {
        for program in programs {
            program.await.expect("no client panics");
        }
    };
    let ended = clock::timeout(RECOVERY, all).await;
    ended.expect("every client comes to its end");
    let checked = machines[0].spawn(check_final_state(shared.clone()));
    let checked = clock::timeout(RECOVERY, checked).await;
    checked.expect("everything is well in time").expect("it is");

    let witness = shared.recorder();
    Outcome {
        messages: NetSim::current().stat().msg_count,
        trace: witness.trace,
        grants: witness.grants,
        http_grants: witness.http_grants,
        lost: witness.lost,
        static_grants: witness.static_grants.len(),
        disks: disk::disk_stats(),
        faults,
    }
}

pub(crate) fn client_machine(number: u8) -> NodeHandle {
    let handle = Handle::current();
    let builder = handle.create_node().name(format!("clients {number}"));
    let ip = std::net::Ipv4Addr::new(10, 0, 1, number);
    builder.ip(ip.into()).build()
}

/// Checks the cluster after all faults: acknowledged locks are still held, released or lost ones
/// become free, and all servers have the same state.
async fn check_final_state(shared: Shared) {
    let client =
        Client::connect(Options::new(endpoints()).dialer(dialer())).expect("its options are right");
    let grants = shared.recorder().static_grants.clone();
    for (name, fence) in grants {
        let key = Key::from_path(&name).expect("it is a path");
        let seen = client.inspect(key).await.expect("it is answered");
        let fences: Vec<_> = seen.value.holders.iter().map(|held| held.fence).collect();
        assert_eq!(fences, [fence], "{name} was acknowledged");
    }
    for number in 0..clients::KEYS {
        let request = client.lock(&clients::key(number));
        let guard = request.wait(Duration::from_secs(20)).acquire().await;
        let guard = guard.expect("every lock gets free");
        guard.release().await.expect("and is released");
    }
    let mut ends = Vec::new();
    for endpoint in endpoints() {
        ends.push(
            Client::connect(Options::new([endpoint]).dialer(dialer()))
                .expect("its options are right"),
        );
    }
    loop {
        let mut digests = Vec::new();
        for end in &ends {
            let servers = end.servers().await.expect("every server answers");
            digests.push((servers.applied, servers.digest));
        }
        if digests.windows(2).all(|pair| pair[0].0 == pair[1].0) {
            let same = digests.windows(2).all(|pair| pair[0] == pair[1]);
            assert!(same, "one log, and several states: {digests:?}");
            return;
        }
        clock::sleep(Duration::from_millis(100)).await;
    }
}

/// The seeds to run: the one in `TENURE_SEED`, or the first few.
pub(crate) fn seeds() -> Vec<u64> {
    let number = |name| {
        let value = std::env::var(name).ok()?;
        Some(value.parse::<u64>().expect("it is a number"))
    };
    match number("TENURE_SEED") {
        Some(seed) => vec![seed],
        None => (1..=number("TENURE_SEEDS").unwrap_or(SEEDS)).collect(),
    }
}

#[test]
fn locks_exclude_and_last_through_every_trouble() {
    let (mut faults, mut disks, mut lost) = (FaultCounts::default(), DiskStats::default(), 0);
    for seed in seeds() {
        let outcome = run(seed, DiskKind::Honest);
        println!("seed {seed}: {outcome:?}");
        assert!(outcome.grants > 20, "seed {seed} did something");
        assert!(outcome.http_grants > 5, "seed {seed} spoke HTTP");
        assert!(outcome.static_grants > 5, "seed {seed} kept something");
        faults.add(&outcome.faults);
        disks.add(&outcome.disks);
        lost += outcome.lost;
    }
    if seeds().len() > 1 {
        assert!(faults.all_happened(), "some trouble never came: {faults:?}");
        let torn = disks.cuts > 0 && disks.atoms_lost > 0 && disks.torn > 0;
        assert!(torn, "no power cut hurt: {disks:?}");
        assert!(lost > 0, "no client lost a lock by time");
    }
}

#[test]
fn a_seed_is_everything() {
    for seed in [3, 8] {
        assert_eq!(
            run(seed, DiskKind::Honest),
            run(seed, DiskKind::Honest),
            "seed {seed}"
        );
    }
}

/// The checks of a run find a disk that forgets synced data.
#[test]
fn a_disk_that_lies_is_caught() {
    let caught = (1..=4).any(|seed| {
        let run = std::thread::spawn(move || run(seed, DiskKind::Lies));
        run.join().is_err()
    });
    assert!(
        caught,
        "acknowledged locks were lost, and no checker saw it"
    );
}
