//! Under load servers make larger entries and fewer syncs, but not at the cost of a round trip
//! (rules 53 to 56).

use super::*;
use crate::config::KeyHash;
use crate::node::input::{Admin, DiskSpace, Proof};
use crate::protocol::command::Configure;
use alloc::format;

const SYNC: Duration = Duration::from_micros(200);
const NEAR: Duration = Duration::from_micros(100);
/// The time between two requests of a steady load.
const STEP: Duration = Duration::from_micros(50);

fn cluster(one_way: Duration) -> World {
    let mut world = World::new(3);
    (1..=3).for_each(|node| world.slow_disk(node, SYNC));
    world.set_link_latency(one_way);
    world.run(MS * 2000);
    assert_eq!(world.leader(), 1);
    world
}

/// Gives the leader so many requests in one round. Returns the last.
fn submit_batch(world: &mut World, count: usize) -> Tag {
    submit_batch_at(world, 1, count)
}

fn submit_batch_at(world: &mut World, node: u64, count: usize) -> Tag {
    let mut last = None;
    for _ in 0..count {
        let (tag, input) = world.request(
            RetryIdentity::None,
            acquire(&format!("{}", world.tags % 4), 0),
        );
        world.gathered.push_back(input);
        last = Some(tag);
    }
    world.step(node, Input::Flush);
    last.unwrap()
}

/// The time until a request is answered.
fn await_answer(world: &mut World, tag: Tag) -> Duration {
    let began = world.now;
    while world.reply(tag).is_none() {
        assert!(world.now.since(began) < MS * 100, "it is answered");
        world.run(STEP);
    }
    world.replies.clear();
    world.now.since(began)
}

/// The times of requests that come one after another, and how many of them `node` did not sync alone.
fn time_serial_requests(world: &mut World, count: usize, node: u64) -> (Vec<Duration>, usize) {
    time_serial_requests_at(world, 1, count, node)
}

/// The same for a client of the server `at`.
fn time_serial_requests_at(
    world: &mut World,
    at: u64,
    count: usize,
    node: u64,
) -> (Vec<Duration>, usize) {
    let mut deferred = 0;
    let times = (0..count).map(|_| {
        let before = world.disks[&node].records.len();
        let tag = submit_batch_at(world, at, 1);
        let took = await_answer(world, tag);
        deferred += usize::from(world.disks[&node].records.len() == before);
        took
    });
    (times.collect(), deferred)
}

#[test]
fn only_the_follower_that_is_not_needed_syncs_in_batches_and_no_request_waits_for_it() {
    let mut world = cluster(NEAR);
    assert_eq!(time_serial_requests(&mut world, 100, 2).1, 0);
    let (times, deferred) = time_serial_requests(&mut world, 80, 3);
    assert!(deferred >= 65, "{deferred}");
    assert!(times.iter().all(|took| *took == SYNC + NEAR * 2));
    world.run(MS * 6);
    let (appended, durable) = world.nodes[&3].replica.appended_and_durable_records();
    assert_eq!(appended, durable);
}

#[test]
fn that_follower_is_prompt_again_when_the_other_one_fails_or_slows_down() {
    let faults: [fn(&mut World); 3] = [
        |world| world.isolate(2),
        |world| world.hung = Some(2),
        |world| world.slow_disk(2, SYNC * 3),
    ];
    for fault in faults {
        let mut world = cluster(NEAR);
        assert!(time_serial_requests(&mut world, 100, 3).1 > 0);
        fault(&mut world);
        let (times, _) = time_serial_requests(&mut world, 400, 3);
        let late = times.iter().filter(|took| **took > SYNC + NEAR * 2);
        assert!(late.count() <= 20, "{times:?}");
        assert!(times.iter().all(|took| *took <= MS * 2), "{times:?}");
    }
}

/// Like [`time_serial_requests`] for server 3, with clients at both followers that take turns.
fn time_requests_at_both_followers(world: &mut World, turns: usize) -> (Vec<Duration>, usize) {
    let mut times = Vec::new();
    let mut deferred = 0;
    for at in [2, 3].repeat(turns) {
        let (took, was_deferred) = time_serial_requests_at(world, at, 1, 3);
        times.extend(took);
        deferred += was_deferred;
    }
    (times, deferred)
}

#[test]
fn deferred_records_go_to_the_disk_in_the_round_in_which_it_is_reported_full() {
    let mut world = cluster(NEAR);
    time_requests_at_both_followers(&mut world, 50);
    let is_deferring = (0..10).any(|_| time_serial_requests_at(&mut world, 3, 1, 3).1 == 1);
    assert!(is_deferring);
    let before = world.disks[&3].records.len();
    world.step(
        3,
        Input::Space {
            space: DiskSpace::Full,
        },
    );
    assert!(world.disks[&3].records.len() > before);
}

#[test]
fn a_spare_follower_with_a_client_syncs_in_batches_and_answers_at_once() {
    let mut world = cluster(NEAR);
    time_requests_at_both_followers(&mut world, 50);
    let (times, deferred) = time_requests_at_both_followers(&mut world, 40);
    assert!(deferred >= 65, "{deferred}");
    assert!(times.iter().all(|took| *took == SYNC + NEAR * 4));
}

#[test]
fn the_follower_with_the_only_client_completes_the_majority_and_the_other_gets_batches() {
    let mut world = cluster(NEAR);
    time_serial_requests(&mut world, 100, 3);
    for (sender, spare) in [(3, 2), (2, 3), (3, 2)] {
        let (first_times, _) = time_serial_requests_at(&mut world, sender, 200, spare);
        world.transfers.clear();
        let (times, deferred) = time_serial_requests_at(&mut world, sender, 80, spare);
        let is_for_spare = |(from, to, ..): &&(u64, u64, _, _)| *from == 1 && *to == spare;
        let sent = world.transfers.iter().filter(is_for_spare).count();
        // A batch has eight entries. If the spare follower acknowledges it first, the decision follows at once.
        assert!(
            sent <= 2 * 80 / 8 + 4,
            "{sender}: {sent} messages, with pings"
        );
        assert!(deferred >= 65, "{sender}: {deferred}");
        let is_prompt = |took: &Duration| *took <= SYNC + NEAR * 4;
        assert!(times.iter().all(is_prompt), "{sender}: {times:?}");
        assert!(
            first_times.iter().all(is_prompt),
            "{sender}: {first_times:?}"
        );
    }
}

#[test]
fn a_load_is_serial_only_with_single_commands_of_one_server() {
    let mut world = cluster(NEAR);
    let serial_servers = |world: &mut World| {
        world.run(MS * 6);
        let needed = [1, 2].map(|node| &world.nodes[&node]);
        needed.iter().filter(|node| node.is_load_serial()).count()
    };
    time_serial_requests_at(&mut world, 2, 40, 3);
    assert_eq!(serial_servers(&mut world), 2);
    let last = submit_batch_at(&mut world, 2, 2);
    assert!(!world.nodes[&2].is_load_serial(), "two requests are open");
    await_answer(&mut world, last);
    time_requests_at_both_followers(&mut world, 20);
    assert_eq!(serial_servers(&mut world), 0);
    for _ in 0..40 {
        let last = submit_batch(&mut world, 2);
        await_answer(&mut world, last);
    }
    assert_eq!(serial_servers(&mut world), 0);
}

#[test]
fn a_server_whose_disk_is_the_slowest_answers_without_waiting_for_it() {
    for slow in [1, 2, 3] {
        let mut world = cluster(NEAR);
        world.slow_disk(slow, SYNC * 5);
        let mut serial_streak = 0;
        for _ in 0..300 {
            time_serial_requests_at(&mut world, slow, 1, slow);
            let is_serial = world.nodes[&slow].is_load_serial();
            serial_streak = if is_serial { serial_streak + 1 } else { 0 };
            assert!(serial_streak < 16, "{slow}");
        }
    }
}

#[test]
fn followers_without_requests_get_fewer_messages() {
    let mut world = cluster(NEAR);
    time_serial_requests(&mut world, 100, 3);
    world.transfers.clear();
    time_serial_requests(&mut world, 80, 3);
    let sent = |from, to| {
        world
            .transfers
            .iter()
            .filter(|it| it.0 == from && it.1 == to)
            .count()
    };
    // Each link also carries a ping and an answer to one.
    for (follower, most) in [(2, 80 + 2), (3, 80 / 8 + 3)] {
        let counts = [sent(1, follower), sent(follower, 1)];
        assert!(counts.iter().all(|count| *count <= most), "{counts:?}");
    }
}

#[test]
fn the_leader_defers_no_entries_while_the_other_follower_lags() {
    let mut world = cluster(NEAR);
    world.hung = Some(2);
    for _ in 0..200 {
        let tag = submit_batch(&mut world, 1);
        world.run(NEAR);
        assert_eq!(
            world.nodes[&3].replica.accepted(),
            world.nodes[&1].replica.accepted()
        );
        await_answer(&mut world, tag);
    }
}

/// Loads the leader until server 3 lacks one entry, and server 2 its decision.
fn load_until_deferred(world: &mut World) {
    time_serial_requests(world, 300, 3);
    let is_deferred = (0..10).any(|_| {
        time_serial_requests(world, 1, 3);
        world.nodes[&3].replica.accepted().next() == world.nodes[&1].replica.accepted()
    });
    assert!(is_deferred);
}

#[test]
fn deferred_accepts_are_sent_when_the_load_ends() {
    let mut world = cluster(NEAR);
    load_until_deferred(&mut world);
    world.run(MS * 5 + NEAR);
    let applied = |node| world.nodes[&node].machine.applied();
    assert_eq!([applied(2), applied(3)], [applied(1); 2]);
}

#[test]
fn no_request_at_a_follower_waits_for_deferred_accepts() {
    let read = ClientRequest::Read(Query::Config);
    for follower in [2, 3] {
        for (request, time) in [
            (acquire("new", 0), SYNC + NEAR * 4),
            (read.clone(), NEAR * 4),
        ] {
            let mut world = cluster(NEAR);
            load_until_deferred(&mut world);
            let tag = world.submit(follower, RetryIdentity::None, request);
            assert_eq!(await_answer(&mut world, tag), time);
        }
    }
}

#[test]
fn a_claim_that_waits_at_a_follower_gets_its_lock_as_soon_under_load_as_without() {
    let hand_over = |follower, load: fn(&mut World)| {
        let mut world = cluster(NEAR);
        let holder = world.submit(1, RetryIdentity::None, acquire("one", 0));
        let waiter = world.submit(follower, RetryIdentity::None, acquire("one", 5000));
        world.run(MS * 10);
        let Some(Reply::Decided {
            answer: Answer::Granted(grant),
            token: Some(token),
            ..
        }) = world.reply(holder)
        else {
            panic!("the lock is free");
        };
        let release = ClientRequest::release(Proof::of(grant, *token));
        world.replies.clear();
        load(&mut world);
        world.submit(1, RetryIdentity::None, release);
        await_answer(&mut world, waiter)
    };
    for follower in [2, 3] {
        assert_eq!(
            hand_over(follower, load_until_deferred),
            hand_over(follower, |_| {})
        );
    }
}

#[test]
fn a_leader_transfer_takes_no_longer_with_deferred_accepts_than_one_more_entry() {
    let transfer = |load: fn(&mut World)| {
        let mut world = cluster(NEAR);
        load(&mut world);
        let began = world.now;
        let to = Some(NodeId::new(3));
        world.step(1, Input::HandOver { to });
        while !world.nodes[&3].replica.is_leader() {
            assert!(world.now.since(began) < MS * 100, "it takes over");
            world.run(STEP);
        }
        world.now.since(began)
    };
    let loaded = transfer(load_until_deferred);
    assert!(loaded <= transfer(|_| {}) + SYNC + NEAR * 2, "{loaded:?}");
}

#[test]
fn changed_permissions_reach_all_followers_at_once() {
    let mut world = cluster(NEAR);
    load_until_deferred(&mut world);
    let version = |world: &World, node| world.nodes[&node].machine.shared_config().version().change;
    let expect = version(&world, 1);
    let change = Change::ApiKey {
        user: "ann".into(),
        hash: KeyHash::of("ann"),
        ttl_ms: 3_600_000,
        is_only: true,
        right: None,
    };
    let by = "bob".into();
    let request = ClientRequest::Admin(Admin::Configure(Configure { expect, by, change }));
    let tag = world.submit(1, RetryIdentity::None, request);
    await_answer(&mut world, tag);
    world.run(NEAR + SYNC);
    assert!((1..=3).all(|node| version(&world, node) != expect));
}

/// How long a request waits for its entry, if it comes when the leader has synced one of `before` commands.
fn wait_for_entry(world: &mut World, before: usize) -> Duration {
    submit_batch(world, before);
    world.run(SYNC);
    let (began, last) = (world.now, world.nodes[&1].replica.accepted());
    submit_batch(world, 1);
    while world.nodes[&1].replica.accepted() == last {
        assert!(world.now.since(began) < MS * 100, "it is proposed");
        world.run(STEP);
    }
    let waited = world.now.since(began);
    world.run(MS * 100);
    waited
}

#[test]
fn the_leader_gathers_only_under_load_and_for_near_followers() {
    let mut world = cluster(NEAR);
    time_serial_requests(&mut world, 1, 1);
    assert_eq!(wait_for_entry(&mut world, 8), NEAR * 2);
    assert_eq!(wait_for_entry(&mut world, 1), Duration::ZERO);
    world.set_link_latency(MS);
    time_serial_requests(&mut world, 64, 1);
    assert_eq!(wait_for_entry(&mut world, 8), Duration::ZERO);
    assert_eq!(wait_for_entry(&mut cluster(MS * 5), 8), Duration::ZERO);
}

#[test]
fn the_leader_stops_gathering_when_a_decision_is_late() {
    let mut world = cluster(NEAR);
    time_serial_requests(&mut world, 1, 1);
    world.set_link_latency(MS * 20);
    assert_eq!(wait_for_entry(&mut world, 8), MS * 3 - SYNC);
}
