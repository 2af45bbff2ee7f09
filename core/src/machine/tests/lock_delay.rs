//! The lock delay: a client that lost a lock may still be working under it.

use super::*;
use crate::protocol::command::Mode::Null;
use alloc::vec;
use alloc::vec::Vec;

const DELAY_MS: u64 = 5_000;

/// A lost grant, whose lock delay lasts for another `delay_ms`.
fn lost(fence: Fence, mode: Mode, delay_ms: u64) -> Blocker {
    Blocker {
        holder: Bytes::from_static(b"h"),
        fence,
        mode,
        delay_ms: Some(delay_ms),
    }
}

fn refused_as_held(by: Blocker) -> Answer {
    Answer::Refused(Refusal::Held { by: vec![by] })
}

/// The fences of the grants that waiting claims got.
fn served_fences(events: &[Event]) -> Vec<Fence> {
    let ends = ended_tickets(events).into_iter();
    let grants = ends.filter_map(|(_, answer)| match answer {
        Answer::Granted(grant) => Some(grant.fence),
        _ => None,
    });
    grants.collect()
}

/// A session that waits for a lock.
fn add_waiting_session(world: &mut World, name: &str) {
    let session = world.session(600_000, "");
    let waits = acquire(name, Exclusive, Lifetime::Session, 60_000);
    world.queued(numbered(session, 1, 0), waits);
}

#[test]
fn a_waiter_waits_through_the_lock_delay() {
    let mut world = World::new();
    let fence = world
        .granted(RetryIdentity::None, with_lock_delay(DELAY_MS, lease("a")))
        .fence;
    add_waiting_session(&mut world, "a");
    let events = world.advance(10_000);
    assert_eq!(
        events.len(),
        1,
        "the lock is lost and not granted again yet: {events:?}"
    );
    let by = |left| lost(fence, Exclusive, left);
    assert_eq!(
        world.execute(RetryIdentity::None, lease("a")),
        refused_as_held(by(DELAY_MS))
    );
    assert_eq!(world.advance(DELAY_MS - 1), []);
    assert_eq!(
        world.execute(RetryIdentity::None, lease("a")),
        refused_as_held(by(1))
    );
    let view = world.inspect("a");
    assert_eq!((view.holders, view.delays), (vec![], vec![by(1)]));
    assert_eq!(served_fences(&world.advance(1)), [fence.next()]);
    assert_eq!(world.inspect("a").delays, []);
}

#[test]
fn what_is_given_back_is_free_at_once() {
    let mut world = World::new();
    let fence = world
        .granted(RetryIdentity::None, with_lock_delay(DELAY_MS, lease("a")))
        .fence;
    add_waiting_session(&mut world, "a");
    let (_, events) = world.execute_with_events(RetryIdentity::None, release("a", fence));
    assert_eq!(served_fences(&events), [fence.next()]);

    let session = world.session(60_000, "");
    let own = acquire("b", Exclusive, Lifetime::Session, 0);
    world.granted(numbered(session, 1, 0), with_lock_delay(DELAY_MS, own));
    world.execute_with_events(RetryIdentity::None, Operation::CloseSession { session });
    world.granted(RetryIdentity::None, lease("b"));
}

#[test]
fn every_loss_begins_it() {
    let mut world = World::new();
    for name in ["expired", "killed", "taken"] {
        let session = world.session(10_000, "");
        let own = acquire(name, Exclusive, Lifetime::Session, 0);
        let fence = world
            .granted(numbered(session, 1, 0), with_lock_delay(DELAY_MS, own))
            .fence;
        match name {
            "expired" => drop(world.advance(10_000)),
            "killed" => drop(world.execute_with_events(RetryIdentity::None, kill(session))),
            _ => drop(world.execute_with_events(RetryIdentity::None, force(name, fence))),
        }
        let by = lost(fence, Exclusive, DELAY_MS);
        assert_eq!(
            world.execute(RetryIdentity::None, lease(name)),
            refused_as_held(by),
            "{name}"
        );
        world.advance(DELAY_MS);
        world.granted(RetryIdentity::None, lease(name));
    }
}

/// Rule 41: during its lock delay a lost grant keeps its mode.
#[test]
fn a_lock_delay_excludes_the_claims_that_the_grant_excluded() {
    let mut world = World::new();
    let read = acquire("a", Shared, LEASE, 0);
    let fence = world
        .granted(RetryIdentity::None, with_lock_delay(DELAY_MS, read.clone()))
        .fence;
    let permits = |n| acquire("p", Mode::Permits { n, capacity: 3 }, LEASE, 0);
    let two = world
        .granted(RetryIdentity::None, with_lock_delay(DELAY_MS, permits(2)))
        .fence;
    world.advance(10_000);
    world.granted(RetryIdentity::None, read);
    world.granted(RetryIdentity::None, acquire("a", Null, LEASE, 0));
    let Answer::Refused(Refusal::Held { by }) = world.execute(RetryIdentity::None, lease("a"))
    else {
        panic!("the readers exclude the claim")
    };
    assert_eq!(by[0], lost(fence, Shared, DELAY_MS));
    world.granted(RetryIdentity::None, permits(1));
    let mode = Mode::Permits { n: 2, capacity: 3 };
    let refused = world.execute(RetryIdentity::None, permits(1));
    let Answer::Refused(Refusal::Held { by }) = refused else {
        panic!("{refused:?}")
    };
    assert_eq!(by[0], lost(two, mode, DELAY_MS));
}

#[test]
fn a_lost_grant_is_not_held_during_its_lock_delay() {
    let mut world = World::new();
    let taken = with_lock_delay(DELAY_MS, lease("a"));
    let fence = world.granted(key(1), taken.clone()).fence;
    world.advance(10_000);
    let not_held = Answer::Refused(Refusal::NotHeld);
    assert_eq!(
        world.execute(RetryIdentity::None, renew("a", fence, None)),
        not_held
    );
    assert_eq!(world.execute(key(1), taken), Answer::Refused(Refusal::Over));
    let by = vec![lost(fence, Exclusive, DELAY_MS)];
    let refused = Answer::Refused(Refusal::FenceChanged { by });
    assert_eq!(
        world.execute(RetryIdentity::None, force("a", fence)),
        refused
    );
    let now = world.machine.stamp();
    let verdict = world
        .machine
        .verify_grant(ZoneId::new(0), &path("a"), fence, now);
    assert_eq!((verdict.held, verdict.highest), (None, None));
    // A late release changes nothing. The holder's client may send one by itself.
    let already = Answer::Released {
        fence,
        already: true,
        entered: 0,
    };
    assert_eq!(
        world.execute(RetryIdentity::None, release("a", fence)),
        already
    );
    assert_eq!(world.inspect("a").delays.len(), 1);
}

/// An entry can remove only one expired grant here. The other one shows its lock delay too.
#[test]
fn what_is_over_and_not_swept_has_it_too() {
    let limits = Limits {
        expiry_batch: 1,
        ..Limits::default()
    };
    let mut world = World::with_limits(limits);
    let fences = ["a", "b"].map(|name| {
        let taken = with_lock_delay(DELAY_MS, lease(name));
        world.granted(RetryIdentity::None, taken).fence
    });
    assert_eq!(world.advance(10_000).len(), 1);
    for (name, fence) in ["a", "b"].into_iter().zip(fences) {
        let delays = world.inspect(name).delays;
        assert_eq!(delays, [lost(fence, Exclusive, DELAY_MS)], "{name}");
    }
}

#[test]
fn a_grant_that_is_converted_keeps_it() {
    let mut world = World::new();
    let read = with_lock_delay(DELAY_MS, acquire("a", Shared, LEASE, 0));
    let fence = world.granted(RetryIdentity::None, read).fence;
    let convert = Operation::Convert(Convert {
        fence,
        parts: parts(&[("a", Exclusive)]),
        wait_ms: 0,
    });
    let grant = world.granted(RetryIdentity::None, convert);
    assert_eq!(grant.delay_ms, DELAY_MS);
    world.advance(10_000);
    let by = lost(grant.fence, Exclusive, DELAY_MS);
    assert_eq!(
        world.execute(RetryIdentity::None, lease("a")),
        refused_as_held(by)
    );
}

/// Each claim that entered the grant may still be working under it.
#[test]
fn a_reentry_may_lengthen_the_lock_delay_and_never_shortens_it() {
    let mut world = World::new();
    let session = world.session(10_000, "");
    let own = |delay_ms| {
        let claim = acquire("a", Exclusive, Lifetime::Session, 60_000);
        with_lock_delay(delay_ms, reentrant(claim))
    };
    let held_before = world.granted(RetryIdentity::None, lease("a")).fence;
    // The second claim enters the grant from the queue.
    world.queued(numbered(session, 1, 0), own(1_000));
    world.queued(numbered(session, 2, 0), own(DELAY_MS));
    let (_, events) = world.execute_with_events(RetryIdentity::None, release("a", held_before));
    assert_eq!(served_fences(&events).len(), 2);
    let inner = world.granted(numbered(session, 3, 0), own(0));
    assert_eq!((inner.entered, inner.delay_ms), (3, DELAY_MS));
    let longer = world.granted(numbered(session, 4, 0), own(2 * DELAY_MS));
    world.advance(10_000);
    let by = lost(longer.fence, Exclusive, 2 * DELAY_MS);
    assert_eq!(
        world.execute(RetryIdentity::None, lease("a")),
        refused_as_held(by)
    );
}

/// A revoked grant ends before its session. If the session is closed after that, the holder has not
/// released the grant, so the lock delay applies.
#[test]
fn a_session_that_is_closed_gives_back_only_what_it_still_had() {
    let limits = Limits {
        expiry_batch: 1,
        ..Limits::default()
    };
    let mut world = World::with_limits(limits);
    let session = world.session(600_000, "");
    world.granted(RetryIdentity::None, lease("x"));
    let own = |name| with_lock_delay(DELAY_MS, acquire(name, Exclusive, Lifetime::Session, 0));
    let revoked = world.granted(numbered(session, 1, 0), own("a")).fence;
    world.granted(numbered(session, 2, 0), own("b"));
    world.execute_with_events(RetryIdentity::None, revoke("a", revoked, 600_000));
    world.ms += 600_000 - 1;
    world.batch(&[(RetryIdentity::None, Operation::KeepAlive { session })]);
    world.ms += 1;
    // The entry can remove only one expired grant, which is another one.
    let (answer, _) =
        world.execute_with_events(RetryIdentity::None, Operation::CloseSession { session });
    assert_eq!(answer, Answer::SessionClosed { session });
    let by = lost(revoked, Exclusive, DELAY_MS);
    assert_eq!(
        world.execute(RetryIdentity::None, lease("a")),
        refused_as_held(by)
    );
    world.execute_with_events(RetryIdentity::None, lease("b"));
    assert_eq!(world.inspect("b").holders.len(), 1);
}
