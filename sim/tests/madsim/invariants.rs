//! The properties that must hold in every run.

use crate::clients::{self, Route, Shared};
use crate::cluster::{Cluster, FOUNDERS, SPARE, dialer, member};
use crate::crowd::Crowd;
use crate::disk::{self, DiskKind};
use crate::faults::Faults;
use crate::marks::{self, Mark, Marks};
use crate::seeds::{has_default_seeds, run_seed, seeds, try_seed};
use crate::{http, operator, proxy};
use madsim::net::NetSim;
use madsim::rand::{Rng as _, thread_rng};
use madsim::runtime::{Handle, NodeHandle};
use madsim::task::JoinHandle;
use serde::{Deserialize, Serialize};
use std::time::Duration;
use tenure_client::{Client, Options};
use tenure_core::protocol::key::Key;
use tenure_rt::sync::watch;
use tenure_rt::{clock, spawn};

const FAULT_DURATION: Duration = Duration::from_secs(25);
/// The time within which everything must work again after the last fault.
const RECOVERY: Duration = Duration::from_secs(60);
/// A third each is native, tunnelled, and HTTP.
const CLIENTS: usize = 9;

/// The result of a run. The same seed must give the same result.
#[derive(Debug, Deserialize, Eq, PartialEq, Serialize)]
struct Outcome {
    messages: u64,
    trace: u64,
    marks: Marks,
}

async fn scenario(disk: DiskKind) -> Outcome {
    disk::set_disk_kind(disk);
    let cluster = Cluster::start();
    proxy::start();
    let machines: Vec<NodeHandle> = (1..=3).map(client_machine).collect();
    let keys = in_time("the setup", machines[0].spawn(operator::set_up())).await;
    let (stop, stops) = watch::channel(false);
    let shared = Shared::new(stops);
    let mut programs = Vec::new();
    for (id, machine) in (0..).zip(machines.iter().cycle().take(CLIENTS)) {
        let api_key = keys.program.clone();
        programs.push(match id / 3 {
            0 => machine.spawn(clients::contend(id, shared.clone(), Route::Direct, api_key)),
            1 => machine.spawn(clients::contend(id, shared.clone(), Route::Tunnel, api_key)),
            _ => machine.spawn(http::contend(id, shared.clone(), api_key)),
        });
    }
    programs.push(machines[0].spawn(clients::take_static_locks(
        shared.clone(),
        keys.program.clone(),
    )));
    programs.push(machines[1].spawn(clients::claim_without_permission(
        shared.clone(),
        keys.outsider,
    )));
    let replaced = thread_rng().gen_range(1..=FOUNDERS);
    let replacement = machines[2].spawn(operator::replace(cluster.clone(), replaced));

    let crowd = Crowd::new();
    Faults::inject(&cluster, &machines, &crowd, &shared, FAULT_DURATION).await;
    in_time("the replacement", replacement).await;
    shared.await_grants_to_all(CLIENTS, RECOVERY).await;
    stop.send(true).expect("the clients listen");
    for program in programs {
        in_time("a client", program).await;
    }
    let members = Vec::from_iter((1..=SPARE).filter(|node| *node != replaced));
    in_time(
        "the check of the locks",
        machines[0].spawn(check_locks(shared.clone(), keys.program)),
    )
    .await;
    for node in &members {
        crowd.check_all_are_served(*node).await;
    }
    in_time(
        "the check of the servers",
        machines[0].spawn(check_servers(members)),
    )
    .await;

    let marks = marks::of_this_run();
    assert!(shared.recorder().grants > 20, "too few grants to check");
    assert!(
        shared.recorder().static_grants.len() > 5,
        "too few static locks to check"
    );
    assert!(
        marks.get(&Mark::GrantOverHttp) > Some(&5),
        "too few grants over HTTP to check"
    );
    let trace = shared.recorder().trace;
    Outcome {
        messages: NetSim::current().stat().msg_count,
        trace,
        marks,
    }
}

async fn in_time<T>(purpose: &str, task: JoinHandle<T>) -> T {
    let ended = clock::timeout(RECOVERY, task).await;
    ended
        .unwrap_or_else(|| panic!("{purpose} takes too long"))
        .expect("no task panics")
}

pub(crate) fn client_machine(number: u8) -> NodeHandle {
    let handle = Handle::current();
    let builder = handle.create_node().name(format!("clients {number}"));
    let ip = std::net::Ipv4Addr::new(10, 0, 1, number);
    builder.ip(ip.into()).build()
}

/// After all faults, acknowledged locks are still held, and released or lost ones become free.
async fn check_locks(shared: Shared, api_key: String) {
    let client =
        Client::connect(clients::options(Route::Tunnel, &api_key)).expect("its options are right");
    let grants = shared.recorder().static_grants.clone();
    // All at once, so that the tunnel's messages are larger than one read.
    let checks = Vec::from_iter(grants.into_iter().map(|(name, fence)| {
        let client = client.clone();
        spawn(async move {
            let key = Key::from_path(&name).expect("it is a path");
            let seen = client.inspect(key).await.expect("it is answered");
            let fences: Vec<_> = seen.value.holders.iter().map(|held| held.fence).collect();
            assert_eq!(fences, [fence], "{name} was acknowledged");
        })
    }));
    for check in checks {
        check.await.expect("it holds");
    }
    for number in 0..clients::KEYS {
        let request = client.lock(&clients::key(number));
        let guard = request.wait(Duration::from_secs(20)).acquire().await;
        let guard = guard.expect("every lock gets free");
        guard.release().await.expect("and is released");
    }
}

/// After all faults, the members have the same state.
async fn check_servers(members: Vec<u64>) {
    let mut ends = Vec::new();
    for node in members {
        let options = Options::new([member(node).client])
            .discovery(false)
            .dialer(dialer());
        ends.push(Client::connect(options).expect("its options are right"));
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

#[test]
fn locks_exclude_and_last_through_every_fault() {
    const TEST: &str = "invariants::locks_exclude_and_last_through_every_fault";
    let mut never_hit = Mark::ALL.to_vec();
    for seed in seeds() {
        let outcome = run_seed(TEST, seed, || scenario(DiskKind::Honest));
        println!("seed {seed}: {outcome:?}");
        never_hit.retain(|mark| !outcome.marks.contains_key(mark));
    }
    assert!(
        never_hit.is_empty() || !has_default_seeds(),
        "{never_hit:?} never occurred"
    );
}

#[test]
fn a_seed_is_everything() {
    let run = |seed| {
        run_seed("invariants::a_seed_is_everything", seed, || {
            scenario(DiskKind::Honest)
        })
    };
    for seed in [3, 8] {
        assert_eq!(run(seed), run(seed), "seed {seed}");
    }
}

/// The checks of a run find a disk that forgets synced data.
#[test]
fn a_disk_that_lies_is_caught() {
    const TEST: &str = "invariants::a_disk_that_lies_is_caught";
    let is_caught = (1..=4).any(|seed| try_seed(TEST, seed, || scenario(DiskKind::Lies)).is_err());
    assert!(
        is_caught,
        "acknowledged locks were lost, and no checker saw it"
    );
}
