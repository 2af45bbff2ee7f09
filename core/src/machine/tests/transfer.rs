//! The transfer of a lock to a waiting claim, past all others.

use super::convert::convert;
use super::*;
use crate::base::limits::ANSWER_MS;

const WAIT_MS: u64 = 60_000;

fn waiting_claim(mode: Mode) -> Operation {
    acquire("a", mode, LEASE, WAIT_MS)
}

/// The claim that got the lock in an entry.
fn served_ticket(events: &[Event]) -> TicketId {
    match events {
        [Event::Offered { ticket }] => *ticket,
        [
            Event::Ended {
                ticket,
                answer: Answer::Granted(_),
            },
        ] => *ticket,
        other => panic!("{other:?}"),
    }
}

#[test]
fn a_transfer_passes_all_waiters_in_one_entry() {
    let mut world = World::new();
    let fence = world.granted(RetryIdentity::None, lease("a")).fence;
    world.queued(key(1), waiting_claim(Exclusive));
    let session = world.session(60_000, "next");
    let claim = acquire("a", Exclusive, Lifetime::Session, WAIT_MS);
    let (to, position) = world.queued(numbered(session, 1, 0), claim);
    assert_eq!(position, 2);
    let (answer, events) = world.execute_with_events(key(2), transfer("a", fence, to));
    assert_eq!(answer, Answer::Transferred { fence, to });
    assert_eq!(served_ticket(&events), to);
    let view = world.inspect("a");
    assert_eq!(view.holders[0].session, Some(session));
    assert_eq!(view.holders[0].fence, fence.next());
    assert_eq!(view.waiting, 1);
    // A retry gets the same answer, and the old fence is no longer valid.
    assert_eq!(world.execute(key(2), transfer("a", fence, to)), answer);
    let already = Answer::Released {
        fence,
        already: true,
        entered: 0,
    };
    assert_eq!(
        world.execute(RetryIdentity::None, release("a", fence)),
        already
    );
}

/// A claim without a session is offered the lock. If its server does not answer, the claims before
/// it are next.
#[test]
fn a_transfer_to_a_claim_without_a_session_is_an_offer() {
    let mut world = World::new();
    let fence = world.granted(RetryIdentity::None, lease("a")).fence;
    let (first, _) = world.queued(key(1), waiting_claim(Exclusive));
    world.node = 2;
    let (to, _) = world.queued(RetryIdentity::None, waiting_claim(Exclusive));
    world.node = 1;
    let (_, events) = world.execute_with_events(RetryIdentity::None, transfer("a", fence, to));
    assert_eq!(served_ticket(&events), to);
    let events = world.advance(ANSWER_MS);
    assert!(events.contains(&Event::Offered { ticket: first }));
}

#[test]
fn a_transfer_to_a_blocked_claim_changes_nothing() {
    let mut world = World::new();
    let (one, two) = (
        acquire("a", Shared, LEASE, 0),
        acquire("a", Shared, LEASE, 0),
    );
    let fence = world.granted(RetryIdentity::None, one).fence;
    let other = world.granted(RetryIdentity::None, two).fence;
    let (to, _) = world.queued(key(1), waiting_claim(Exclusive));
    // Another reader still holds the lock.
    let refused = world.execute(RetryIdentity::None, transfer("a", fence, to));
    assert_eq!(refused, Answer::Refused(held_by(other, Shared)));
    // The claim also waits for another lock, which is held.
    let held = world.granted(RetryIdentity::None, lease("b")).fence;
    let both = claim(&[("a", Shared), ("b", Exclusive)], WAIT_MS);
    let (to, _) = world.queued(key(2), both);
    let refused = world.execute(RetryIdentity::None, transfer("a", fence, to));
    assert_eq!(refused, Answer::Refused(held_by(held, Exclusive)));
    // The claim waits for another lock only, or does not exist.
    let (elsewhere, _) = world.queued(key(3), acquire("b", Exclusive, LEASE, WAIT_MS));
    for to in [elsewhere, TicketId::new(7)] {
        let refused = world.execute(RetryIdentity::None, transfer("a", fence, to));
        assert_eq!(refused, Answer::Refused(Refusal::NoSuchTicket));
    }
    assert_eq!(world.inspect("a").holders.len(), 2);
    // When `b` is free, the claim can get both.
    world.execute_with_events(RetryIdentity::None, release("b", held));
    world.execute_with_events(key(4), Operation::Cancel { ticket: elsewhere });
    let (_, events) = world.execute_with_events(RetryIdentity::None, transfer("a", fence, to));
    assert_eq!(served_ticket(&events), to);
}

#[test]
fn only_a_sole_holder_transfers_a_lock() {
    let mut world = World::new();
    let session = world.session(60_000, "");
    let enter = || reentrant(acquire("a", Exclusive, Lifetime::Session, 0));
    let fence = world.granted(numbered(session, 1, 0), enter()).fence;
    world.granted(numbered(session, 2, 0), enter());
    let (to, _) = world.queued(key(1), waiting_claim(Exclusive));
    let refused = world.execute(RetryIdentity::None, transfer("a", fence, to));
    assert_eq!(refused, Answer::Refused(Refusal::Entered { entered: 2 }));
    world.execute(numbered(session, 3, 0), release("a", fence));
    let refused = world.execute(RetryIdentity::None, transfer("a", fence.next(), to));
    assert_eq!(refused, Answer::Refused(Refusal::NotHeld));
    // A revoked lock goes to the next claim in the queue.
    world.execute_with_events(RetryIdentity::None, revoke("a", fence, 0));
    let refused = world.execute(RetryIdentity::None, transfer("a", fence, to));
    assert_eq!(refused, Answer::Refused(Refusal::Revoked));
}

/// The holder was offered the exclusive lock in place of its grant. That offer would exclude the
/// next claim.
#[test]
fn what_is_being_converted_is_not_handed_on() {
    let mut world = World::new();
    let shared = || acquire("a", Shared, LEASE, 0);
    let fence = world.granted(RetryIdentity::None, shared()).fence;
    let other = world.granted(RetryIdentity::None, shared()).fence;
    let more = convert(fence, &[("a", Exclusive)], WAIT_MS);
    let (more, _) = world.queued(key(1), more);
    let (to, _) = world.queued(key(2), waiting_claim(Shared));
    world.execute_with_events(RetryIdentity::None, release("a", other));
    let refused = world.execute(RetryIdentity::None, transfer("a", fence, to));
    assert_eq!(refused, Answer::Refused(Refusal::Converting));
    // When the conversion is cancelled, the holder keeps its grant, and the next claim can share
    // the lock.
    let (_, events) = world.execute_with_events(key(3), Operation::Cancel { ticket: more });
    assert!(events.contains(&Event::Offered { ticket: to }));
}

/// A session enters its re-entrant grant again. It never has two of them for one lock.
#[test]
fn a_transfer_to_a_reentrant_holder_makes_no_second_grant() {
    let mut world = World::new();
    let session = world.session(60_000, "");
    let again = |wait_ms| reentrant(acquire("a", Shared, Lifetime::Session, wait_ms));
    let other = world
        .granted(RetryIdentity::None, acquire("a", Shared, LEASE, 0))
        .fence;
    world.queued(key(1), waiting_claim(Exclusive));
    let (to, _) = world.queued(numbered(session, 1, 0), again(WAIT_MS));
    let own = with_priority(1, again(0));
    let own = world.granted(numbered(session, 2, 0), own).fence;
    let refused = world.execute(RetryIdentity::None, transfer("a", other, to));
    assert_eq!(refused, Answer::Refused(held_by(own, Shared)));
}

/// Permits can be transferred even if the capacity was reduced since.
#[test]
fn permits_of_a_lock_that_shrank_are_handed_on() {
    let mut world = World::new();
    let permits =
        |n, capacity, wait_ms| acquire("a", Mode::Permits { n, capacity }, LEASE, wait_ms);
    let fence = world.granted(RetryIdentity::None, permits(2, 4, 0)).fence;
    world.granted(RetryIdentity::None, permits(2, 4, 0));
    world.execute(
        RetryIdentity::None,
        Operation::Resize {
            key: path("a"),
            capacity: 3,
        },
    );
    let (more, _) = world.queued(key(1), permits(3, 3, WAIT_MS));
    let (to, _) = world.queued(key(2), permits(2, 3, WAIT_MS));
    let refused = world.execute(RetryIdentity::None, transfer("a", fence, more));
    assert!(matches!(refused, Answer::Refused(Refusal::Held { .. })));
    let (_, events) = world.execute_with_events(RetryIdentity::None, transfer("a", fence, to));
    assert_eq!(served_ticket(&events), to);
    world.execute_with_events(RetryIdentity::None, Operation::Confirm { ticket: to });
    assert_eq!(world.inspect("a").holders.len(), 2);
}
