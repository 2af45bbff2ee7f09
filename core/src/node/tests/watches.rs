//! A watcher gets all events once, from any server.

use super::*;
use crate::base::ids::TicketId;
use crate::base::limits::WATCH_PAUSE;
use crate::node::input::{Watch, WatchTarget};
use crate::node::output::QueryResult;
use crate::protocol::key;
use crate::protocol::lock_set::Part;
use crate::query::EventId;
use crate::query::{EventPage, EventQuery, LockEventKind, Scope};

const WAIT: Duration = Duration::from_secs(5);

fn lock(path: &str) -> Scope {
    Scope::Lock(Key::from_path(path).unwrap())
}

fn all() -> Scope {
    let (prefix, selector) = (Bytes::new(), None);
    Scope::Locks { prefix, selector }
}

fn watch(of: Scope, after: Option<EventId>) -> ClientRequest {
    let limit = 100;
    ClientRequest::Watch(Watch {
        what: WatchTarget::Locks(EventQuery { of, after, limit }),
        wait_ms: 5_000,
    })
}

fn page(world: &World, tag: Tag) -> &EventPage {
    match world.reply(tag) {
        Some(Reply::Read(_, QueryResult::Events(page))) => page,
        other => panic!("no past: {other:?}"),
    }
}

fn received_events(world: &World, tag: Tag) -> Vec<(String, LockEventKind)> {
    let transitions = page(world, tag).transitions.iter();
    let received = transitions.map(|one| (one.key.path().unwrap(), one.what));
    received.collect()
}

fn granted(path: &str) -> (String, LockEventKind) {
    (path.into(), LockEventKind::Granted)
}

/// Three servers. Returns the leader and a follower.
fn world() -> (World, u64, u64) {
    let mut world = World::new(3);
    world.run(Duration::from_secs(2));
    let leader = world.leader();
    let other = (1..=3).find(|node| *node != leader).unwrap();
    (world, leader, other)
}

#[test]
fn a_watcher_of_a_lock_gets_its_events_at_once_and_no_others() {
    let (mut world, leader, other) = world();
    let tag = world.submit(other, RetryIdentity::None, watch(lock("a"), None));
    world.submit(leader, RetryIdentity::None, acquire("b", 0));
    world.run(MS);
    assert_eq!(world.reply(tag), None);
    world.submit(leader, RetryIdentity::None, acquire("a", 0));
    world.run(MS);
    assert_eq!(received_events(&world, tag), [granted("a")]);
}

/// Waits until a claim leaves `position`.
fn watch_position(ticket: TicketId, position: u64) -> ClientRequest {
    let target = WatchTarget::Position { ticket, position };
    let wait_ms = 5_000;
    ClientRequest::Watch(Watch {
        what: target,
        wait_ms,
    })
}

fn position_of(world: &World, tag: Tag) -> Option<u64> {
    match world.reply(tag) {
        Some(Reply::Read(_, QueryResult::Position(view))) => {
            view.as_ref().map(|view| view.position)
        }
        other => panic!("no place: {other:?}"),
    }
}

#[test]
fn a_waiter_is_notified_when_the_queue_moves() {
    let (mut world, leader, other) = world();
    world.submit(leader, RetryIdentity::None, acquire("a", 0));
    let waits: Vec<_> = (0..3)
        .map(|_| world.submit(leader, RetryIdentity::None, acquire("a", 60_000)))
        .collect();
    // The other server does not know the ticket yet, and must not report that the claim has ended.
    world.run(MS);
    let [_, second, last] = waits[..] else {
        unreachable!("there are three")
    };
    let ticket = |world: &World, tag| match world.reply(tag) {
        Some(Reply::Decided {
            answer: Answer::Queued { ticket, .. },
            ..
        }) => *ticket,
        other => panic!("{other:?}"),
    };
    let (second, last) = (ticket(&world, second), ticket(&world, last));
    let later = TicketId::new(last.get() + (1 << 20));
    let to_come = world.submit(other, RetryIdentity::None, watch_position(later, 1));
    let moves = world.submit(other, RetryIdentity::None, watch_position(last, 3));
    let known = world.submit(other, RetryIdentity::None, watch_position(last, 7));
    world.run(WATCH_PAUSE * 3);
    assert_eq!(
        position_of(&world, known),
        Some(3),
        "it stood elsewhere before"
    );
    assert_eq!(world.reply(moves), None);
    world.submit(
        leader,
        RetryIdentity::None,
        ClientRequest::Cancel { ticket: second },
    );
    world.run(WATCH_PAUSE * 3);
    assert_eq!(position_of(&world, moves), Some(2));
    let left = world.submit(other, RetryIdentity::None, watch_position(last, 2));
    world.submit(
        leader,
        RetryIdentity::None,
        ClientRequest::Cancel { ticket: last },
    );
    world.run(WATCH_PAUSE * 3);
    assert_eq!(position_of(&world, left), None);
    assert_eq!(world.reply(to_come), None);
    world.run(WAIT);
    let unknown = Reply::Failed(Failure::NoQuorum);
    assert_eq!(world.reply(to_come), Some(&unknown));
}

#[test]
fn a_watcher_of_all_locks_gets_events_soon_and_resumes_at_another_server() {
    let (mut world, leader, other) = world();
    let tag = world.submit(other, RetryIdentity::None, watch(all(), None));
    for path in ["a", "b"] {
        world.submit(leader, RetryIdentity::None, acquire(path, 0));
    }
    world.run(WATCH_PAUSE * 3);
    let first = page(&world, tag).upto;
    assert_eq!(received_events(&world, tag), [granted("a"), granted("b")]);
    world.submit(leader, RetryIdentity::None, acquire("c", 0));
    let tag = world.submit(leader, RetryIdentity::None, watch(all(), Some(first)));
    assert_eq!(
        received_events(&world, tag),
        [granted("c")],
        "without any wait"
    );
}

#[test]
fn a_watch_of_a_prefix_waits_until_one_of_its_locks_has_an_event() {
    let (mut world, leader, other) = world();
    let some = Scope::Locks {
        prefix: key::encode_path_prefix("b"),
        selector: None,
    };
    let tag = world.submit(other, RetryIdentity::None, watch(some, None));
    for path in ["a", "b/1"] {
        assert_eq!(world.reply(tag), None);
        world.submit(leader, RetryIdentity::None, acquire(path, 0));
        world.run(WATCH_PAUSE * 3);
    }
    assert_eq!(received_events(&world, tag), [granted("b/1")]);
}

#[test]
fn a_wait_in_which_nothing_happens_ends_and_the_next_begins_there() {
    let (mut world, leader, _) = world();
    for of in [lock("a"), all()] {
        let began = world.now;
        let tag = world.submit(leader, RetryIdentity::None, watch(of.clone(), None));
        world.run(WAIT - MS);
        assert_eq!(world.reply(tag), None, "{:?}", world.now.since(began));
        world.run(MS);
        assert_eq!(received_events(&world, tag), []);
        let after = page(&world, tag).upto;
        world.submit(leader, RetryIdentity::None, acquire("a", 0));
        let tag = world.submit(leader, RetryIdentity::None, watch(of, Some(after)));
        let kind = page(&world, tag).transitions[0].what;
        assert_eq!(kind, LockEventKind::Granted);
        world.run(Duration::from_secs(11)); // until it expired
    }
}

/// Otherwise the server would report that nothing happens for as long as it is cut off.
#[test]
fn a_server_without_a_leader_sends_watchers_to_other_servers() {
    let (mut world, leader, other) = world();
    let tag = world.submit(other, RetryIdentity::None, watch(all(), None));
    world.isolate(other);
    world.submit(leader, RetryIdentity::None, acquire("a", 0));
    world.run(WAIT);
    let no = Some(&Reply::Failed(Failure::NoQuorum));
    assert_eq!(world.reply(tag), no);
    let tag = world.submit(other, RetryIdentity::None, watch(lock("a"), None));
    assert_eq!(world.reply(tag), no);
}

#[test]
fn a_watcher_that_hangs_up_leaves_nothing_behind_and_one_too_many_is_refused() {
    let mut limits = NodeLimits::default();
    limits.queues.watches = 2;
    let mut world = World::with_limits(3, None, limits);
    world.run(Duration::from_secs(2));
    let leader = world.leader();
    let one = world.submit(leader, RetryIdentity::None, watch(lock("a"), None));
    let many = world.submit(leader, RetryIdentity::None, watch(all(), None));
    let busy = world.submit(leader, RetryIdentity::None, watch(all(), None));
    assert_eq!(world.reply(busy), Some(&Reply::Failed(Failure::Busy)));
    for tag in [one, many] {
        world.step(leader, caller_gone(tag));
    }
    let next = world.submit(leader, RetryIdentity::None, watch(lock("a"), None));
    world.submit(leader, RetryIdentity::None, acquire("a", 0));
    world.run(WAIT * 2);
    assert_eq!(received_events(&world, next), [granted("a")]);
    assert_eq!((world.reply(one), world.reply(many)), (None, None));
}

/// One entry may contain more events than a server remembers.
#[test]
fn a_watcher_of_one_lock_is_told_that_it_may_have_missed_events() {
    let mut limits = NodeLimits::default();
    limits.machine.history = 1;
    let mut world = World::with_limits(3, None, limits);
    world.run(Duration::from_secs(2));
    let leader = world.leader();
    let tag = world.submit(leader, RetryIdentity::None, watch(lock("a"), None));
    world.submit(leader, RetryIdentity::None, acquire("b", 0));
    world.submit(leader, RetryIdentity::None, acquire("b", 0));
    world.run(MS);
    assert_eq!(world.reply(tag), None, "each was looked at in time");
    // `a` and `c` are in one entry, and the server remembers only the last event.
    let parts = ["a", "c"].map(|path| Part {
        key: Key::from_path(path).unwrap(),
        mode: Mode::Exclusive,
    });
    let ClientRequest::Acquire(claim) = acquire("a", 0) else {
        panic!("it acquires");
    };
    let parts = LockSet::new(parts.to_vec()).unwrap();
    world.submit(
        leader,
        RetryIdentity::None,
        ClientRequest::Acquire(Acquire { parts, ..claim }),
    );
    world.run(MS);
    assert!(page(&world, tag).is_cut);
    assert_eq!(received_events(&world, tag), []);
}

#[test]
fn a_server_that_does_not_know_what_was_before_says_so() {
    let (mut world, leader, _) = world();
    let mut limits = NodeLimits::default();
    limits.machine.history = 2;
    world.limits = limits;
    world.start(leader);
    world.run(Duration::from_secs(2));
    for path in ["a", "b", "c"] {
        let node = world.leader();
        world.submit(node, RetryIdentity::None, acquire(path, 0));
    }
    world.run(MS * 50);
    let request = ClientRequest::Stale(Query::Events(EventQuery {
        of: all(),
        after: Some(EventId::default()),
        limit: 10,
    }));
    let tag = world.submit(leader, RetryIdentity::None, request);
    assert!(page(&world, tag).is_cut);
    assert_eq!(received_events(&world, tag), [granted("b"), granted("c")]);
}
