//! The order in which claims are served, and their positions in the queue (rule 35).

use super::*;
use crate::base::limits::PRIORITY_STEP;

const WAIT_MS: u64 = 3_600_000;

fn waiting_claim(name: &str) -> Operation {
    acquire(name, Exclusive, Lifetime::Static, WAIT_MS)
}

/// The claims that wait for a lock, in order.
fn queue(world: &World, name: &str) -> Vec<TicketId> {
    let view = world.inspect(name);
    view.waiters.iter().map(|waiter| waiter.ticket).collect()
}

#[test]
fn a_priority_counts_as_having_come_earlier_and_no_more() {
    let mut world = World::new();
    world.granted(
        RetryIdentity::None,
        acquire("a", Exclusive, Lifetime::Static, 0),
    );
    let (old, _) = world.queued(key(1), waiting_claim("a"));
    world.ms += 2 * PRIORITY_STEP.as_millis() as u64;
    let (new, _) = world.queued(key(2), waiting_claim("a"));
    // Two steps of priority make the claim as old as the first one, which came earlier, and older
    // than the second.
    let (two, position) = world.queued(key(3), with_priority(2, waiting_claim("a")));
    assert_eq!(position, 2);
    assert_eq!(queue(&world, "a"), [old, two, new]);
    let (three, position) = world.queued(key(4), with_priority(3, waiting_claim("a")));
    assert_eq!(position, 1);
    assert_eq!(queue(&world, "a"), [three, old, two, new]);
    let priorities = world.inspect("a").waiters;
    let priorities: Vec<u8> = priorities.iter().map(|waiter| waiter.priority).collect();
    assert_eq!(priorities, [3, 0, 2, 0]);
}

/// The highest priority overtakes only claims that came less than nine steps earlier, at any age of
/// the cluster.
#[test]
fn a_claim_that_has_waited_long_enough_is_not_overtaken() {
    for began_ms in [0, 10_000_000] {
        let mut world = World::new();
        world.ms += began_ms;
        world.granted(
            RetryIdentity::None,
            acquire("a", Exclusive, Lifetime::Static, 0),
        );
        let (old, _) = world.queued(key(1), waiting_claim("a"));
        let overtaken = 9 * PRIORITY_STEP.as_millis() as u64;
        world.ms += overtaken - 1;
        let (before, _) = world.queued(key(2), with_priority(9, waiting_claim("a")));
        world.ms += 1;
        let (after, _) = world.queued(key(3), with_priority(9, waiting_claim("a")));
        assert_eq!(queue(&world, "a"), [before, old, after]);
    }
}

/// A claim that fits is granted at once if no claim before it waits.
#[test]
fn the_first_claim_does_not_wait_for_those_behind_it() {
    let mut world = World::new();
    world.granted(RetryIdentity::None, acquire("a", Shared, LEASE, 0));
    world.queued(key(1), waiting_claim("a"));
    let shared = acquire("a", Shared, LEASE, 0);
    let refused = world.execute(RetryIdentity::None, shared.clone());
    assert!(matches!(refused, Answer::Refused(Refusal::Held { .. })));
    world.granted(RetryIdentity::None, with_priority(1, shared));
}

/// The session got the lock past its own earlier claim. That claim would now wait for its own
/// session, so it is refused.
#[test]
fn a_claim_that_overtakes_one_of_its_own_session_ends_that_wait() {
    let mut world = World::new();
    let session = world.session(60_000, "");
    world.granted(RetryIdentity::None, acquire("a", Shared, LEASE, 0));
    let claim = |mode, wait_ms| reentrant(acquire("a", mode, Lifetime::Session, wait_ms));
    let (waits, _) = world.queued(numbered(session, 1, 0), claim(Exclusive, WAIT_MS));
    let urgent = with_priority(1, claim(Shared, 0));
    world.granted(numbered(session, 2, 0), urgent);
    let events = world.advance(0);
    let ended = &ended_tickets(&events)[..];
    let refused = |answer: &Answer| matches!(answer, Answer::Refused(Refusal::NotCovered { .. }));
    assert!(
        matches!(ended, [(ticket, answer)] if *ticket == waits && refused(answer)),
        "{ended:?}"
    );
}

#[test]
fn a_position_is_how_many_are_before() {
    let mut world = World::new();
    let held = world.granted(RetryIdentity::None, lease("a"));
    let others: Vec<TicketId> = (1..4)
        .map(|id| world.queued(key(id), waiting_claim("a")).0)
        .collect();
    let (last, position) = world.queued(key(4), waiting_claim("a"));
    assert_eq!(position, 4);
    // A claim in the middle leaves, and those behind it move up.
    let ticket = others[1];
    world.execute_with_events(key(5), Operation::Cancel { ticket });
    let replayed = world.execute(key(4), waiting_claim("a"));
    let position = 3;
    assert_eq!(
        replayed,
        Answer::Queued {
            ticket: last,
            position
        }
    );
    // A claim with an offer counts until it is granted.
    world.execute_with_events(RetryIdentity::None, release("a", held.fence));
    assert_eq!(world.execute(key(4), waiting_claim("a")), replayed);
    let ticket = others[0];
    world.execute_with_events(RetryIdentity::None, Operation::Confirm { ticket });
    let position = 2;
    let replayed = world.execute(key(4), waiting_claim("a"));
    assert_eq!(
        replayed,
        Answer::Queued {
            ticket: last,
            position
        }
    );
}

/// A claim with a priority may cause a deadlock with the claims that it overtakes, even if its
/// client holds nothing or has no session.
#[test]
fn a_claim_that_would_deadlock_by_overtaking_is_refused() {
    let waits_for_both = |world: &mut World| {
        let one = world.session_with_threads(600_000, "one", false);
        world.granted(RetryIdentity::None, lease("a"));
        let held = acquire("b", Exclusive, Lifetime::Session, 0);
        world.granted(numbered(one, 1, 0), held);
        world.queued(
            numbered(one, 2, 0),
            acquire("a", Exclusive, Lifetime::Session, WAIT_MS),
        );
        claim(&[("a", Exclusive), ("b", Exclusive)], WAIT_MS)
    };
    for threads in [None, Some(true), Some(false)] {
        let mut world = World::new();
        let both = waits_for_both(&mut world);
        let client = match threads {
            None => RetryIdentity::None,
            Some(threads) => numbered(world.session_with_threads(600_000, "two", threads), 1, 0),
        };
        // Behind the waiting claim it would cause no deadlock.
        let refused = world.execute(client, with_priority(1, both.clone()));
        let Answer::Refused(Refusal::Deadlock { by }) = refused else {
            panic!("{threads:?}: {refused:?}")
        };
        let holders: Vec<&[u8]> = by.iter().map(|by| &*by.holder).collect();
        assert_eq!(holders, [b"h".as_slice(), b"h"]);
        world.queued(key(9), both);
    }
}
