//! Two hundred clients, while servers are killed and stopped.

use crate::clients::Servers;
use crate::durable::DurableLocks;
use crate::{faults, workload};
use std::sync::Arc;
use std::thread;
use std::time::{Duration, Instant};
use tenure_tests::members::{Members, PATIENCE, State};

const CLIENTS: u64 = 200;

/// The seed from `TENURE_SEED`, or else always the same one.
pub(crate) fn seed() -> u64 {
    let setting = std::env::var("TENURE_SEED");
    setting.map_or(1, |text| text.parse().expect("TENURE_SEED is a number"))
}

#[test]
fn no_promise_is_broken_by_killing_and_stopping_servers() {
    let seed = seed();
    eprintln!("again with: TENURE_SEED={seed} cargo test -p tenure-cli --test cluster no_promise");
    // On a disk, so that servers are also killed during a sync. `TMPDIR` may be in memory.
    let mut members = Members::below(env!("CARGO_TARGET_TMPDIR").as_ref(), 3);
    members.start_all();
    let servers = servers(&members, 3);
    let mut durable = DurableLocks::prepare(&servers, seed);
    let (load, clients) = workload::begin(servers, seed, CLIENTS);

    faults::fail_in_turn(&mut members, &load);
    for _ in 0..2 {
        faults::restart_all(&mut members, &load);
        durable.check();
    }
    load.end(clients);
    durable.check();
    durable.finish();
    assert_same_digests(&members, &[1, 2, 3]);

    load.assert_no_violations(&members);
    for counter in [
        "granted",
        "released",
        "refused",
        "refused late",
        "retried",
        "renewed",
    ] {
        let count = load.oracle.counted(counter);
        let tally = load.oracle.tally();
        assert!(count >= 10, "{counter} happened {count} times: {tally}");
    }
}

/// The addresses of the first `count` servers.
pub(crate) fn servers(members: &Members, count: usize) -> Servers {
    Servers {
        native: (1..=count).map(|member| members.client(member)).collect(),
        http: (1..=count).map(|member| members.http(member)).collect(),
        pauses: Arc::default(),
    }
}

/// Waits until these servers have applied the same entries, and compares the digests of their
/// states.
pub(crate) fn assert_same_digests(members: &Members, which: &[usize]) {
    let until = Instant::now() + PATIENCE;
    loop {
        let states: Vec<State> = which
            .iter()
            .filter_map(|member| members.state(*member, Duration::from_secs(2)))
            .collect();
        let applied = |state: &State| state.applied;
        let all_there = states.len() == which.len();
        if all_there
            && states
                .iter()
                .all(|state| applied(state) == applied(&states[0]))
        {
            let is_same = states.iter().all(|state| state.digest == states[0].digest);
            assert!(is_same, "{states:?}");
            return;
        }
        assert!(Instant::now() < until, "they don't meet: {states:?}");
        thread::park_timeout(Duration::from_millis(5));
    }
}
