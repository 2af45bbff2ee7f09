//! A server that cannot serve ends its open requests, and their clients go on at another one.

use super::*;
use crate::base::limits::{CUT_OFF_NOTICE, DISMISSALS_MAX};
use crate::node::input::{Watch, WatchTarget};
use crate::node::pending_commands::restart_cleanup::OPEN_MAX;
use crate::protocol::key::encode_path_prefix;
use crate::query::{ChannelOrder, EventQuery, Scope};

const HOUR_MS: u64 = 3_600_000;
const CUT_OFF: Option<&Reply> = Some(&Reply::Failed(Failure::CutOff));
const NO_QUORUM: Option<&Reply> = Some(&Reply::Failed(Failure::NoQuorum));

/// A server, and what keeps it from serving. Server 1 leads.
type Fault = (u64, fn(&mut World));

const CUTS: [Fault; 5] = [
    (3, |world| world.isolate(3)),
    (1, |world| world.isolate(1)),
    (3, |world| world.cut.extend([(1, 3), (3, 1)])),
    (3, |world| world.cut.push((3, 1))),
    (3, |world| world.cut.push((1, 3))),
];
const FULL_DISK: Fault = (3, |world| {
    world.hung = Some(3);
    world.step(
        3,
        Input::Space {
            space: DiskSpace::Full,
        },
    );
    world.submit(2, RetryIdentity::None, acquire("missed", 0));
});

fn lock(path: &str, mode: Mode) -> LockSet {
    LockSet::one(Key::from_path(path).unwrap(), mode)
}

fn claim(parts: LockSet, life: Lifetime) -> ClientRequest {
    ClientRequest::Acquire(Acquire {
        wait_ms: HOUR_MS,
        ..Acquire::of(parts, life)
    })
}

fn hold(world: &mut World, parts: LockSet) -> Proof {
    let tag = world.submit(2, RetryIdentity::None, claim(parts, Lifetime::Static));
    world.run(MS);
    proof(&grant(world, tag))
}

fn watch(target: WatchTarget) -> ClientRequest {
    let wait_ms = 50_000;
    ClientRequest::Watch(Watch {
        what: target,
        wait_ms,
    })
}

fn events(of: Scope) -> ClientRequest {
    let (after, limit) = (None, 10);
    watch(WatchTarget::Locks(EventQuery { of, after, limit }))
}

fn ticket(world: &World, tag: Tag) -> TicketId {
    match world.answer(tag) {
        Answer::Queued { ticket, .. } => *ticket,
        other => panic!("it does not wait: {other:?}"),
    }
}

/// A claim of each kind that has to wait.
fn claims(world: &mut World) -> Vec<(RetryIdentity, ClientRequest)> {
    let permit = Mode::Permits { n: 1, capacity: 1 };
    hold(world, lock("a", Mode::Exclusive));
    hold(world, lock("permits", permit));
    hold(world, lock("shared", Mode::Shared));
    let shared = hold(world, lock("shared", Mode::Shared));
    let convert = shared.convert(lock("shared", Mode::Exclusive), HOUR_MS);
    let item = LockSet::next_item("q", None, ChannelOrder::default()).unwrap();
    let (session, lease) = (open(world, 60_000), Lifetime::Lease { ttl_ms: 10_000 });
    let a = |life| claim(lock("a", Mode::Exclusive), life);
    alloc::vec![
        (key(1), a(lease)),
        (key(2), a(Lifetime::Static)),
        (numbered(session, 1), a(Lifetime::Session)),
        (numbered(session, 2), a(Lifetime::Static)),
        (key(3), claim(lock("permits", permit), lease)),
        (key(4), claim(item, lease)),
        (key(5), ClientRequest::Convert(convert)),
    ]
}

/// Opens a request of each kind that stays open. Returns the claims, and the watches.
fn open_requests(
    world: &mut World,
    node: u64,
    claims: &[(RetryIdentity, ClientRequest)],
) -> [Vec<Tag>; 2] {
    let request = |(client, request): &(RetryIdentity, ClientRequest)| {
        world.submit(node, *client, request.clone())
    };
    let mut waits: Vec<Tag> = claims.iter().map(request).collect();
    waits.push(world.submit(node, RetryIdentity::None, acquire("a", HOUR_MS)));
    world.run(MS * 50);
    let (ticket, position) = (ticket(world, waits[0]), 1);
    let (prefix, selector) = (encode_path_prefix("quiet"), None);
    let watches = [
        events(Scope::Lock(Key::from_path("quiet").unwrap())),
        events(Scope::Locks { prefix, selector }),
        watch(WatchTarget::Position { ticket, position }),
    ];
    let watches = watches.map(|request| world.submit(node, RetryIdentity::None, request));
    [waits, watches.into()]
}

#[test]
fn every_open_request_ends_in_time_and_claims_keep_their_tickets() {
    for (case, (node, fault)) in CUTS.into_iter().chain([FULL_DISK]).enumerate() {
        let mut world = cluster();
        let claims = claims(&mut world);
        let owned = hold(&mut world, lock("owned", Mode::Exclusive));
        let [waits, watches] = open_requests(&mut world, node, &claims);
        let tickets: Vec<TicketId> = waits.iter().map(|tag| ticket(&world, *tag)).collect();
        fault(&mut world);
        let (proof, to) = (owned, tickets[0]);
        let transfer = world.submit(node, key(9), ClientRequest::Transfer { proof, to });
        let key = Key::from_path("a").unwrap();
        let read = world.submit(
            node,
            RetryIdentity::None,
            ClientRequest::Read(Query::Inspect { key }),
        );
        world.run(CUT_OFF_NOTICE);
        for tag in waits {
            assert_eq!(world.reply(tag), CUT_OFF, "case {case}, {tag:?}");
        }
        for tag in watches {
            assert_eq!(world.reply(tag), NO_QUORUM, "case {case}, {tag:?}");
        }
        let is_refused = matches!(
            world.reply(read),
            Some(Reply::Failed(Failure::NoQuorum | Failure::DiskFull))
        );
        assert!(is_refused, "case {case}");
        // If only the leader's messages are lost, the answer comes through the third server.
        assert!(world.reply(transfer).is_some(), "case {case}");
        assert_eq!(world.nodes[&node].view().queued[1..], [0; 3]);
        for ((client, request), before) in claims.into_iter().zip(tickets) {
            let again = world.submit(2, client, request);
            world.run(MS * 50);
            assert_eq!(ticket(&world, again), before, "case {case}");
        }
    }
}

#[test]
fn an_election_ends_no_request() {
    let mut world = cluster();
    let claims = claims(&mut world);
    let mut open = open_requests(&mut world, 3, &claims).concat();
    world.replies.clear();
    world.nodes.remove(&1);
    world.isolate(3);
    world.run(MS * 1_000);
    // A stream of events begins its next watch at any time.
    let quiet = Scope::Lock(Key::from_path("quiet").unwrap());
    open.push(world.submit(3, RetryIdentity::None, events(quiet)));
    world.run(MS * 1_000);
    world.cut.clear();
    world.run(CUT_OFF_NOTICE * 2);
    for tag in open {
        assert_eq!(world.reply(tag), None);
    }
}

/// The server hears of the leader through the third one, but cannot send it anything.
#[test]
fn a_request_that_could_not_be_sent_waits_for_the_link_or_has_changed_nothing() {
    for is_mended in [true, false] {
        let mut world = cluster();
        world.cut.extend([(1, 3), (3, 1)]);
        world.run(MS * 500);
        assert_eq!(world.nodes[&3].view().leader, Some(NodeId::new(1)));
        let tag = world.submit(3, RetryIdentity::None, acquire("a", 0));
        if is_mended {
            world.cut.clear();
            world.run(MS * 50);
            assert!(grant(&world, tag).0.fence > Fence::default());
        } else {
            world.run(CUT_OFF_NOTICE - MS * 500);
            assert_eq!(world.reply(tag), NO_QUORUM);
            let tag = world.submit(3, RetryIdentity::None, acquire("a", 0));
            assert_eq!(world.reply(tag), NO_QUORUM);
        }
    }
}

/// What the server reports when it is back concerns only its own callers.
#[test]
fn a_server_that_returns_takes_nothing_from_clients_that_moved() {
    for (node, fault) in CUTS {
        let mut world = cluster();
        let held = hold(&mut world, lock("a", Mode::Exclusive));
        let claim = || claim(lock("a", Mode::Exclusive), Lifetime::Static);
        for client in [key(1), RetryIdentity::None, key(2)] {
            world.submit(node, client, claim());
        }
        world.run(MS);
        world.submit(2, key(3), claim());
        fault(&mut world);
        world.run(CUT_OFF_NOTICE);
        let [second, first] = [key(2), key(1)].map(|client| world.submit(2, client, claim()));
        world.submit(2, RetryIdentity::None, ClientRequest::release(held));
        world.run(MS * 50);
        let first = grant(&world, first);
        world.cut.clear();
        world.run(MS * 40_000);
        let lock = view(&mut world, node, "a");
        assert_eq!((lock.holders.len(), lock.waiters.len()), (1, 2));
        assert_eq!(lock.holders[0].fence, first.0.fence);
        world.submit(
            2,
            RetryIdentity::None,
            ClientRequest::release(proof(&first)),
        );
        world.run(MS * 50);
        assert!(grant(&world, second).0.fence > first.0.fence);
    }
}

#[test]
fn many_callers_are_dismissed_in_several_steps() {
    let mut world = cluster();
    hold(&mut world, lock("a", Mode::Exclusive));
    for _ in 0..=DISMISSALS_MAX {
        let quiet = events(Scope::Lock(Key::from_path("quiet").unwrap()));
        for request in [acquire("a", HOUR_MS), quiet] {
            let (_, input) = world.request(RetryIdentity::None, request);
            world.gathered.push_back(input);
        }
    }
    world.step(3, Input::Tick);
    world.run(MS * 50);
    world.isolate(3);
    world.run(MS * 500);
    world.now = world.now.plus(LEADERLESS_TIMEOUT);
    for left in [1, 0] {
        assert!(world.nodes[&3].wake_at() <= Some(world.now));
        world.step(3, Input::Tick);
        assert_eq!(world.nodes[&3].view().queued[1..], [left, 0, left]);
    }
    assert!(world.nodes[&3].wake_at() > Some(world.now));
}

/// Otherwise the server would be too busy for the clients that return.
#[test]
fn the_log_is_told_of_dismissed_callers_some_at_a_time() {
    let mut world = cluster();
    hold(&mut world, lock("a", Mode::Exclusive));
    for _ in 0..OPEN_MAX + 10 {
        let (_, input) = world.request(RetryIdentity::None, acquire("a", HOUR_MS));
        world.gathered.push_back(input);
    }
    world.step(3, Input::Tick);
    world.run(MS * 50);
    world.isolate(3);
    world.run(CUT_OFF_NOTICE);
    assert_eq!(world.nodes[&3].view().queued[..2], [OPEN_MAX, 0]);
    world.cut.clear();
    world.run(CUT_OFF_NOTICE);
    assert_eq!(world.nodes[&3].view().queued[0], 0);
    assert!(view(&mut world, 3, "a").waiters.is_empty());
}
