//! The answer times of a quiet client, alone and beside hostile neighbours in another zone.

use super::cluster::Cluster;
use super::populate::{self, LIMITED, State, set_tenant_limit};
use super::probe::LoadEnd;
use super::requests::{claim, key, lease, proof_of, push, sort_locks, take};
use super::{Options, Print, millis, verdict};
use bytes::Bytes;
use std::time::{Duration, Instant};
use std::{iter, thread};
use tenure_core::base::limits::PAGE_MAX;
use tenure_core::node::input::ClientRequest;

const RATIO_MAX: f64 = 3.0;
pub(super) const QUIET_ZONE: &str = "quiet";
/// The time from one request of the quiet client to its next.
const INTERVAL: Duration = Duration::from_millis(2);
/// It outlasts a stall between a claim and its release, and ends a grant whose answer was lost.
const QUIET_TTL: Duration = Duration::from_secs(15);
/// The workers of the backlog. The limit has room for half of them.
const WORKERS: u32 = 4;
const WORKER_WAIT: Duration = Duration::from_millis(100);

/// A neighbour, and a function that returns the quiet client's times beside it.
type Neighbour = (
    &'static str,
    fn(&Cluster, &State, &Options) -> Vec<Duration>,
);

const NEIGHBOURS: [Neighbour; 5] = [
    ("none", |cluster, _, options| {
        measure_beside(cluster, || thread::sleep(options.load_time()))
    }),
    ("sorted lists", sorted_lists),
    ("backlog behind a limit", backlog),
    ("mass expiry", |cluster, state, options| {
        state.let_leases_expire(cluster, options.many());
        measure_beside(cluster, || state.wait_until_idle(cluster))
    }),
    ("large session closes", |cluster, state, options| {
        let close = populate::open_large_session(cluster, options.many());
        measure_beside(cluster, || {
            close();
            state.wait_until_idle(cluster);
        })
    }),
];

pub(super) fn run(cluster: &Cluster, state: &State, options: &Options, print: Print<'_>) {
    cluster
        .leader()
        .change("PUT", &format!("/v1/zones/{QUIET_ZONE}"));
    let mut results = NEIGHBOURS.map(|_| (Vec::<Duration>::new(), 0));
    for _ in 0..options.turns {
        for ((_, measure), (times, elections)) in NEIGHBOURS.iter().zip(&mut results) {
            let before = cluster.elections();
            times.extend(measure(cluster, state, options));
            state.wait_until_idle(cluster);
            *elections += cluster.elections() - before;
        }
    }
    print("Neighbours: claims and releases of a quiet client in another zone".into());
    print(format!(
        "{:<27}{:>9}{:>11}{:>9}{:>9}{:>9}{:>7}  goal",
        "neighbour", "samples", "elections", "p50, ms", "p99, ms", "max, ms", "ratio"
    ));
    let mut alone: Option<f64> = None;
    for ((name, _), (mut times, elections)) in NEIGHBOURS.into_iter().zip(results) {
        times.sort_unstable();
        let samples = times.len();
        let [p50, p99, max] = [50, 99, 100].map(|p| millis(times[(samples * p).div_ceil(100) - 1]));
        let ratio = alone.map(|alone| p99 / alone);
        let ratio = ratio.map(|ratio| format!("{ratio:>7.1}  {}", verdict(ratio, RATIO_MAX)));
        alone.get_or_insert(p99);
        print(format!(
            "{name:<27}{samples:>9}{elections:>11}{p50:>9.2}{p99:>9.2}{max:>9.2}{}",
            ratio.unwrap_or_default()
        ));
    }
    print(String::new());
}

fn sorted_lists(cluster: &Cluster, _: &State, options: &Options) -> Vec<Duration> {
    let (leader, until) = (cluster.leader(), Instant::now() + options.load_time());
    measure_beside(cluster, || {
        while Instant::now() < until {
            let lists = iter::repeat_n(sort_locks(PAGE_MAX), options.at_once as usize);
            leader.connect().burst(lists, until);
        }
    })
}

/// Workers finish items as fast as they can, and push each again.
fn backlog(cluster: &Cluster, _: &State, options: &Options) -> Vec<Duration> {
    let leader = cluster.leader();
    leader.connect().call(&set_tenant_limit(1 + WORKERS / 2));
    let until = Instant::now() + options.load_time();
    let work = || {
        let mut connection = leader.connect();
        while Instant::now() < until {
            if let Some(proof) = proof_of(connection.call(&take(LIMITED, None, WORKER_WAIT))) {
                let again = push(proof.key.clone(), Bytes::new());
                connection.call(&ClientRequest::Complete { proof });
                connection.call(&again);
            }
        }
    };
    let times = measure_beside(cluster, || {
        thread::scope(|scope| (0..WORKERS).for_each(|_| drop(scope.spawn(work))));
    });
    leader.connect().call(&set_tenant_limit(1));
    times
}

/// The times of the quiet client's requests while `neighbour` runs.
pub(super) fn measure_beside(cluster: &Cluster, neighbour: impl FnOnce()) -> Vec<Duration> {
    let mut connection = cluster.leader().connect_to_zone(QUIET_ZONE);
    let end = &LoadEnd::default();
    let quiet_client = move || {
        let mut times = Vec::new();
        let mut timed = |request: &ClientRequest| {
            let began = Instant::now();
            let answer = connection.call(request);
            let took = began.elapsed();
            // The requests that were due meanwhile count too. Otherwise a stall would be one sample.
            let earlier = |time: &Duration| time.checked_sub(INTERVAL).filter(|it| *it >= INTERVAL);
            times.extend(iter::successors(Some(took), earlier));
            thread::sleep(INTERVAL.saturating_sub(took));
            answer
        };
        for n in 0_u64.. {
            let claim = claim(key(&format!("free/{n}")), lease(QUIET_TTL), Duration::ZERO);
            if let Some(proof) = proof_of(timed(&claim)) {
                timed(&ClientRequest::release(proof));
            }
            if end.is_reached() {
                break;
            }
        }
        times
    };
    thread::scope(|scope| {
        let quiet_client = scope.spawn(quiet_client);
        end.after(neighbour);
        quiet_client.join().expect("it works")
    })
}
