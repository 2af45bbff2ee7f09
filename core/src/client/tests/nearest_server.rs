//! When a client moves to a nearer server, and when it stays.

use super::*;
use crate::node::output::{LogPoint, QueryResult};
use core::ops::ControlFlow;

const EVERY: Duration = Duration::from_secs(300);

impl World {
    pub(super) fn server(&self) -> usize {
        *self.servers.last().unwrap()
    }

    /// Reports round trips in microseconds, beginning with the client's own server. 0 is none.
    fn measure<const N: usize>(&mut self, micros: [u64; N]) {
        let servers = (self.server()..).map(|server| format!("{}", server % N));
        let all = servers.zip(micros.map(Duration::from_micros));
        let round_trips = all.filter(|(_, time)| !time.is_zero()).collect();
        self.step(Input::Measured { round_trips });
    }

    /// Reports twice that the second of three servers is nearer.
    fn report_nearer_server(&mut self) {
        self.measure([50_000, 1_000, 50_000]);
        self.measure([50_000, 1_000, 50_000]);
    }

    fn move_count(&self) -> usize {
        self.servers.len() - 1
    }
}

#[test]
fn it_moves_to_the_nearest_server_once_that_is_confirmed() {
    let mut world = World::new(3, None);
    let first = world.server();
    world.measure([50_000, 20_000, 1_000]);
    assert_eq!(world.move_count(), 0);
    world.measure([50_000, 20_000, 1_000]);
    assert_eq!(world.servers, [first, (first + 2) % 3]);
}

#[test]
fn a_small_or_passing_gain_moves_nothing() {
    for (one, other) in [
        ([1_900, 100], [1_900, 100]),
        ([100_000, 81_000], [100_000, 81_000]),
        ([50_000, 1_000], [50_000, 50_000]),
        ([50_000, 1_000], [50_000, 0]),
        ([0, 1_000], [0, 1_000]),
    ] {
        let mut world = World::without_session();
        for _ in 0..10 {
            world.measure(one);
            world.measure(other);
        }
        assert_eq!(world.move_count(), 0, "{one:?} {other:?}");
    }
}

#[test]
fn each_move_makes_the_next_one_rarer_until_the_client_has_rested() {
    let mut world = World::without_session();
    let measurements_until_it_moves = |world: &mut World| {
        let before = world.move_count();
        (1..100).find(|_| {
            world.measure([50_000, 1_000]);
            world.move_count() > before
        })
    };
    let counts = [0; 7].map(|_| measurements_until_it_moves(&mut world).unwrap());
    assert_eq!(counts, [2, 4, 8, 16, 32, 64, 64]);
    for _ in 0..5 {
        world.measure([1_000, 50_000]);
    }
    assert_eq!(measurements_until_it_moves(&mut world), Some(2));
}

#[test]
fn a_waiting_claim_keeps_its_connection_and_its_lock_moves_along() {
    let mut world = World::new(3, None);
    world.call(acquire(LEASE, 60_000));
    let number = world.requests.remove(0).number;
    world.reply(number, &queued());
    world.report_nearer_server();
    world.advance(1_000);
    assert_eq!(world.move_count(), 0);
    world.reply(number, &granted(LEASE));
    assert_eq!(world.move_count(), 1);
    world.advance(4_000);
    world.answer(&renewed(12_000));
    assert!(world.validity_ms() > Some(8_000));
}

#[test]
fn it_moves_only_while_its_grants_would_outlast_a_failed_move() {
    let mut world = World::new(3, None);
    world.call(acquire(Lifetime::Lease { ttl_ms: 5_000 }, 0));
    world.answer(&granted(Lifetime::Lease { ttl_ms: 5_000 }));
    world.report_nearer_server();
    world.advance(1_000);
    assert_eq!(world.move_count(), 0);
    world.step(Input::Forget { fence: FENCE });
    world.advance(1_000);
    assert_eq!(world.move_count(), 1);
}

#[test]
fn it_moves_only_while_its_session_would_outlast_a_failed_move() {
    let mut world = World::new(3, Some(10_000));
    world.answer(&opened());
    world.advance(3_000);
    world.report_nearer_server();
    world.advance(500);
    assert_eq!(world.move_count(), 0);
    world.answer_keep_alives();
    assert_eq!(world.move_count(), 1);
    assert_eq!(world.client.session().unwrap().session, SESSION);
}

#[test]
fn it_returns_from_a_server_that_does_not_serve() {
    let mut world = World::new(3, Some(10_000));
    world.answer(&opened());
    let (first, near) = (world.server(), (world.server() + 1) % 3);
    world.report_nearer_server();
    world.advance(1_999);
    assert_eq!(world.servers, [first, near]);
    world.advance(1);
    assert_eq!(world.servers, [first, near, first]);
    world.answer_keep_alives();
    assert_eq!(world.take_outputs(), []);
}

#[test]
fn a_server_that_has_served_is_left_like_any_other() {
    let mut world = World::new(3, Some(10_000));
    world.answer(&opened());
    let first = world.server();
    world.report_nearer_server();
    world.answer_keep_alives();
    world.advance(3_000);
    world.fail_over();
    assert_eq!(world.servers, [first, (first + 1) % 3, (first + 2) % 3]);
}

#[test]
fn it_measures_soon_and_then_seldom_and_never_a_single_server() {
    let pause = |world: &mut World| world.client.pause_before_measuring(EVERY);
    assert_eq!(pause(&mut World::new(1, None)), None);
    let mut world = World::without_session();
    assert!((5..10).contains(&pause(&mut world).unwrap().as_secs()));
    world.measure([1_000, 1_000]);
    assert!((150..300).contains(&pause(&mut world).unwrap().as_secs()));
    world.measure([50_000, 1_000]);
    assert!((5..10).contains(&pause(&mut world).unwrap().as_secs()));
}

/// Probes a server that gives `reply` to the read, and whose answers take these milliseconds.
fn probe_latency(config: &Config, reply: &Reply, takes_ms: [u64; 5]) -> Option<Duration> {
    let mut probe = World::without_session().client.new_probe();
    let (mut input, mut output, mut now) = (BytesMut::new(), BytesMut::new(), BEGAN);
    let mut connection = ServerConnection::new(Principal::Local, config, &mut input);
    for ms in takes_ms {
        now = now.plus(Duration::from_millis(ms));
        if let ControlFlow::Break(round_trip) = probe.read(now, &mut input, &mut output) {
            return round_trip;
        }
        let mut requests = Vec::new();
        connection
            .read_requests(config, &mut output, &mut requests, &mut input)
            .unwrap();
        for one in requests {
            assert!(matches!(one.request.body, ClientRequest::Read(_)));
            connection.write_reply(config, one.number, reply, &mut input);
        }
    }
    panic!("a probe ends after a hello, a read and three pings");
}

#[test]
fn a_probe_gives_the_fastest_ping_of_a_server_that_serves_this_cluster() {
    let served = Reply::Read(
        LogPoint {
            slot: Slot::new(9),
            stamp: ClusterTime::ZERO,
        },
        QueryResult::Position(None),
    );
    let takes_ms = [1, 1, 9, 4, 7];
    let fastest = Some(Duration::from_millis(4));
    assert_eq!(probe_latency(&config(), &served, takes_ms), fastest);
    let cut_off = Reply::Failed(Failure::NoQuorum);
    assert_eq!(probe_latency(&config(), &cut_off, takes_ms), None);
    let members = config().members().to_vec();
    let foreign = Config::new(ClusterId([8; 16]), NodeId::new(1), members).unwrap();
    assert_eq!(probe_latency(&foreign, &served, takes_ms), None);
}
