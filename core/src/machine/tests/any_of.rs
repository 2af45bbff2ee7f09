//! Claims for any one of several locks.

use super::*;
use alloc::vec;

const WAIT_MS: u64 = 60_000;

fn any(names: &[(&str, Mode)], from: u8, wait_ms: u64) -> Operation {
    let mut operation = claim(names, wait_ms);
    if let Operation::Acquire(acquire) = &mut operation {
        acquire.any = Some(from);
    }
    operation
}

fn any_of_two(wait_ms: u64) -> Operation {
    any(&[("a", Exclusive), ("b", Exclusive)], 0, wait_ms)
}

fn granted_path(grant: &Granted) -> std::string::String {
    assert_eq!(grant.parts.count(), 1, "it has one");
    grant.key().path().unwrap()
}

#[test]
fn the_first_that_is_free_from_where_it_begins() {
    let names = ["a", "b", "c"].map(|name| (name, Exclusive));
    for (from, expected) in [(0, "a"), (1, "c"), (2, "c"), (3, "a"), (5, "c"), (255, "a")] {
        let mut world = World::new();
        world.granted(RetryIdentity::None, lease("b"));
        let grant = world.granted(RetryIdentity::None, any(&names, from, 0));
        assert_eq!(granted_path(&grant), expected, "from {from}");
    }
}

#[test]
fn nothing_free_is_a_refusal_that_names_the_holders() {
    let mut world = World::new();
    let one = world.granted(RetryIdentity::None, lease("a")).fence;
    let two = world.granted(RetryIdentity::None, lease("b")).fence;
    let Answer::Refused(Refusal::Held { by }) = world.execute(RetryIdentity::None, any_of_two(0))
    else {
        panic!("it is refused");
    };
    let fences: Vec<Fence> = by.iter().map(|blocker| blocker.fence).collect();
    assert_eq!(fences, [one, two]);
}

/// The claim waits in both queues, and leaves the other one when it gets a lock.
#[test]
fn a_claim_for_any_lock_gets_the_first_that_is_free() {
    let mut world = World::new();
    let session = world.session(60_000, "");
    let fence = world.granted(RetryIdentity::None, lease("a")).fence;
    let other = world.granted(RetryIdentity::None, lease("b")).fence;
    let (carol, position) = world.queued(numbered(session, 1, 0), any_of_two(WAIT_MS));
    assert_eq!(position, 1);
    let (dan, position) = world.queued(key(1), acquire("b", Exclusive, LEASE, WAIT_MS));
    assert_eq!(position, 2, "the claim came later");
    let (_, events) = world.execute_with_events(RetryIdentity::None, release("a", fence));
    let ended = ended_tickets(&events);
    let [(ticket, Answer::Granted(grant))] = &*ended else {
        panic!("{events:?}");
    };
    assert_eq!((*ticket, &*granted_path(grant)), (carol, "a"));
    assert_eq!(world.inspect("b").waiters[0].ticket, dan);
    let (_, events) = world.execute_with_events(RetryIdentity::None, release("b", other));
    assert!(events.contains(&Event::Offered { ticket: dan }));
}

/// A claim without a session is offered one lock, which stays reserved until its client answers.
/// The other locks stay free.
#[test]
fn one_lock_is_offered_and_the_others_go_on() {
    let mut world = World::new();
    let fence = world.granted(RetryIdentity::None, lease("a")).fence;
    let other = world.granted(RetryIdentity::None, lease("b")).fence;
    let (ticket, _) = world.queued(key(1), any_of_two(WAIT_MS));
    world.execute_with_events(RetryIdentity::None, release("b", other));
    let (_, events) = world.execute_with_events(RetryIdentity::None, release("a", fence));
    assert_eq!(events, [], "the claim waits for no other lock");
    world.granted(RetryIdentity::None, lease("a"));
    let refused = world.execute(RetryIdentity::None, lease("b"));
    assert_eq!(refused, Answer::Refused(Refusal::Held { by: vec![] }));
    let confirmed = world
        .execute_with_events(RetryIdentity::None, Operation::Confirm { ticket })
        .0;
    let Answer::Granted(grant) = confirmed else {
        panic!("{confirmed:?}");
    };
    assert_eq!(granted_path(&grant), "b");
}

#[test]
fn the_shortest_queue_gives_the_position() {
    let mut world = World::new();
    for name in ["a", "b"] {
        world.granted(RetryIdentity::None, lease(name));
    }
    for id in 1..4 {
        world.queued(key(id), acquire("a", Exclusive, LEASE, WAIT_MS));
    }
    let (_, position) = world.queued(key(9), any_of_two(WAIT_MS));
    assert_eq!(position, 1, "no claim waits for b");
}

#[test]
fn a_claim_for_any_lock_gets_the_one_that_is_transferred_to_it() {
    let mut world = World::new();
    world.granted(RetryIdentity::None, lease("a"));
    let fence = world.granted(RetryIdentity::None, lease("b")).fence;
    world.queued(key(1), acquire("b", Exclusive, LEASE, WAIT_MS));
    let session = world.session(60_000, "");
    let (to, _) = world.queued(numbered(session, 1, 0), any_of_two(WAIT_MS));
    let (_, events) = world.execute_with_events(RetryIdentity::None, transfer("b", fence, to));
    let ended = ended_tickets(&events);
    let [(ticket, Answer::Granted(grant))] = &*ended else {
        panic!("{events:?}");
    };
    assert_eq!((*ticket, &*granted_path(grant)), (to, "b"));
    assert_eq!(world.inspect("a").waiting, 0);
}

/// A claim for any of several locks waits for no particular holder, so it causes no deadlock.
#[test]
fn a_claim_for_any_lock_closes_no_cycle() {
    let mut world = World::new();
    let one = world.session_with_threads(60_000, "", false);
    let two = world.session_with_threads(60_000, "", false);
    let held = |name, wait_ms| acquire(name, Exclusive, Lifetime::Session, wait_ms);
    world.granted(numbered(one, 1, 0), held("a", 0));
    world.granted(numbered(two, 1, 0), held("b", 0));
    world.granted(RetryIdentity::None, lease("c"));
    let names = [("b", Exclusive), ("c", Exclusive)];
    world.queued(numbered(one, 2, 0), any(&names, 0, WAIT_MS));
    world.queued(numbered(two, 2, 0), held("a", WAIT_MS));
}

/// A retry may name other locks to choose from, and still gets the answer to the first try.
#[test]
fn a_retry_gets_what_the_first_try_got() {
    let mut world = World::new();
    let first = world.granted(key(1), any_of_two(0));
    let others = any(&[("c", Exclusive), ("d", Exclusive)], 1, 0);
    let again = world.granted(key(1), others);
    assert_eq!((again.fence, again.replayed), (first.fence, true));
}

/// The machine chooses the lock only once, so waiters that are served in the same entry cannot take
/// it away. (At the first level it checks the locks twice.)
#[test]
fn one_that_is_free_is_had_though_the_entry_leaves_work_to_the_next() {
    use Mode::{ConcurrentRead, ConcurrentWrite};
    for level in [Level::FIRST, Level::LATEST] {
        let limits = Limits {
            expiry_batch: 1,
            ..Limits::default()
        };
        let mut world = World::at_level(level, limits);
        let session = world.session(100_000, "");
        let fence = world.granted(RetryIdentity::None, lease("a")).fence;
        world.granted(RetryIdentity::None, lease("b"));
        let modes = [ConcurrentRead, ConcurrentRead, ConcurrentRead, Shared];
        for (seq, mode) in (1..).zip(modes) {
            let waits = acquire("a", mode, LEASE, WAIT_MS);
            world.queued(numbered(session, seq, 0), waits);
        }
        world.execute_with_events(RetryIdentity::None, release("a", fence));
        let names = [("a", ConcurrentWrite), ("b", ConcurrentWrite)];
        let (answer, _) =
            world.execute_with_events(RetryIdentity::None, with_priority(9, any(&names, 0, 0)));
        let is_granted = matches!(answer, Answer::Granted(_));
        assert_eq!(is_granted, level > Level::FIRST, "{answer:?}");
    }
}
