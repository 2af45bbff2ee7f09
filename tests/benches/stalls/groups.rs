//! What a second group gives: more cycles, and a quiet zone that a flood does not reach. Also the pause of
//! the move that founds it.
//!
//! Home runs on core 0 and the new group on core 1. A load runs on the core that its case names.

use super::cluster::{Cluster, pin_this_thread};
use super::connection::{Connection, TIMEOUT, plain};
use super::neighbours::{QUIET_ZONE, measure_beside};
use super::populate::lock;
use super::requests::{LONG_LEASE, claim, key, proof_of};
use super::{Options, Print, millis, verdict};
use std::net::SocketAddr;
use std::thread;
use std::time::{Duration, Instant};
use tenure_core::node::input::ClientRequest;

const PAUSE_MS_MAX: f64 = 2_000.0;
const SPEEDUP_MIN: f64 = 1.8;
const QUIET_RATIO_MAX: f64 = 1.5;
/// The locks that a flood takes at once, and then releases.
const FLOOD_LOCKS: u32 = 256;

/// A client that takes and releases locks as fast as it can.
#[derive(Clone, Copy)]
struct Flood {
    server: SocketAddr,
    zone: &'static str,
    core: &'static str,
}

pub(super) fn run(options: &Options, print: Print<'_>) {
    let mut home = Cluster::start(1, false);
    for zone in ["first", "second", "moved", QUIET_ZONE] {
        home.leader().change("PUT", &format!("/v1/zones/{zone}"));
    }
    let locks = (0..options.many()).map(|n| plain(claim(lock(n), LONG_LEASE, Duration::ZERO)));
    home.leader().connect_to_zone("moved").pipeline(locks);
    let other = home.add_group("other");
    let [pause, outage] = measure_move(&home);
    print(format!("Groups: the move of {} locks", options.many()));
    print(format!(
        "{:<34}{pause:>9.0} ms  {}",
        "pause",
        verdict(pause, PAUSE_MS_MAX)
    ));
    print(format!(
        "{:<34}{outage:>9.0} ms  {}",
        "until the zone grants again",
        verdict(outage, PAUSE_MS_MAX)
    ));
    if options.pin {
        home.pin_groups();
    }
    let flood = |server, zone, core| Flood { server, zone, core };
    let first = flood(home.leader().native(), "first", "0");
    let (second, moved) = (
        Flood {
            zone: "second",
            ..first
        },
        flood(other, "moved", "1"),
    );
    compare_cycles([[first, second], [first, moved]], options, print);
    let neighbours = [
        None,
        Some(Flood {
            core: "1",
            ..second
        }),
        Some(moved),
    ];
    compare_quiet_times(&home, neighbours, options, print);
    print(String::new());
}

/// The pause as the servers report it, and the longest time without a grant for a client of home.
fn measure_move(home: &Cluster) -> [f64; 2] {
    let (server, began) = (home.leader(), Instant::now());
    server.change("POST", "/v1/groups/other:move?zones=moved&max_pause=2m");
    let (mut granted_at, mut outage) = (began, Duration::ZERO);
    loop {
        let last_move = server.get("/v1/groups")["last_move"].take();
        let path = format!(
            "/v1/zones/moved/locks/probe/{}?ttl=1h",
            began.elapsed().as_micros()
        );
        let answer = server.connect_http().request("POST", &path, &[], TIMEOUT);
        if answer.expect("it answers").status == 200 {
            outage = outage.max(granted_at.elapsed());
            granted_at = Instant::now();
            if let Some(pause) = last_move["pause_ms"].as_f64() {
                return [pause, millis(outage)];
            }
        }
        assert!(began.elapsed() < TIMEOUT, "{last_move}");
        thread::sleep(Duration::from_millis(10));
    }
}

impl Flood {
    /// Returns the cycles per second.
    fn run(self, options: &Options) -> f64 {
        if options.pin {
            pin_this_thread(self.core);
        }
        let mut connection = Connection::open(self.server, self.zone);
        let keys = (0..FLOOD_LOCKS).map(|n| key(&format!("flood/{n}")));
        let claims = Vec::from_iter(keys.map(|it| claim(it, LONG_LEASE, Duration::ZERO)));
        let (began, mut cycles) = (Instant::now(), 0);
        while began.elapsed() < options.load_time() {
            let proofs = connection
                .call_all(claims.iter().cloned())
                .into_iter()
                .map(proof_of);
            let releases = proofs.map(|it| ClientRequest::release(it.expect("it is free")));
            connection.call_all(releases);
            cycles += FLOOD_LOCKS;
        }
        f64::from(cycles) / began.elapsed().as_secs_f64()
    }
}

fn median(mut values: Vec<f64>) -> f64 {
    values.sort_by(f64::total_cmp);
    values[values.len() / 2]
}

/// The cases take turns: two zones in one group, and one in each.
fn compare_cycles(cases: [[Flood; 2]; 2], options: &Options, print: Print<'_>) {
    let measure = |floods: [Flood; 2]| -> f64 {
        thread::scope(|scope| {
            let running = floods.map(|it| scope.spawn(move || it.run(options)));
            running
                .into_iter()
                .map(|it| it.join().expect("it works"))
                .sum()
        })
    };
    let turns = Vec::from_iter((0..options.turns).map(|_| cases.map(measure)));
    for (case, name) in ["one group", "two groups"].into_iter().enumerate() {
        let cycles = median(turns.iter().map(|it| it[case]).collect());
        print(format!("{name:<34}{cycles:>9.0} cycles/s"));
    }
    let speedup = median(turns.iter().map(|[one, two]| two / one).collect());
    let word = if speedup >= SPEEDUP_MIN {
        "met"
    } else {
        "MISSED"
    };
    print(format!(
        "{:<34}{speedup:>9.2}     at least {SPEEDUP_MIN}: {word}",
        "ratio"
    ));
}

fn compare_quiet_times(
    home: &Cluster,
    neighbours: [Option<Flood>; 3],
    options: &Options,
    print: Print<'_>,
) {
    if options.pin {
        pin_this_thread("0");
    }
    let mut times = neighbours.map(|_| Vec::new());
    for _ in 0..options.turns {
        for (neighbour, times) in neighbours.iter().zip(&mut times) {
            times.extend(measure_beside(home, || match neighbour {
                Some(flood) => thread::scope(|scope| drop(scope.spawn(|| flood.run(options)))),
                None => thread::sleep(options.load_time()),
            }));
        }
    }
    let [alone, beside, apart] = times.map(|mut times| {
        times.sort_unstable();
        millis(times[(times.len() * 99).div_ceil(100) - 1])
    });
    print(format!(
        "{:<34}{alone:>9.2} ms",
        "a quiet zone's p99, alone"
    ));
    print(format!(
        "{:<34}{beside:>9.2} ms",
        "with a flood in its group"
    ));
    print(format!(
        "{:<34}{apart:>9.2} ms",
        "with a flood in the other group"
    ));
    let ratio = apart / alone;
    print(format!(
        "{:<34}{ratio:>9.2}     {}",
        "ratio to alone",
        verdict(ratio, QUIET_RATIO_MAX)
    ));
}
