//! An operator revokes a lock, and gives its holder time to finish.

use super::*;
use alloc::vec;

fn revoked(fence: Fence, remaining_ms: u64) -> Answer {
    Answer::Forced {
        fence,
        holder: Bytes::from_static(b"h"),
        remaining_ms: Some(remaining_ms),
        hard: false,
    }
}

/// The ttl and the latest end in the answer to the renewal of a revoked lease.
fn renewed_for(answer: &Answer) -> (u64, u64) {
    let Answer::Renewed {
        ttl_ms,
        revoked_ms: Some(left),
        ..
    } = answer
    else {
        panic!("{answer:?}");
    };
    (*ttl_ms, *left)
}

/// The grants that a keep-alive reports as revoked, with the time that is left to each in
/// milliseconds.
fn reported_revocations(world: &mut World, session: SessionId) -> Vec<(Fence, u64)> {
    let operation = Operation::KeepAlive { session };
    let (answer, _) = world.execute_with_events(RetryIdentity::None, operation);
    let Answer::KeptAlive { taken, .. } = answer else {
        panic!("it lives")
    };
    let taken = taken.iter();
    taken.map(|one| (one.fence, one.remaining_ms)).collect()
}

fn acquire_in_session(world: &mut World, name: &str, seq: u64, session: SessionId) -> Fence {
    let own = acquire(name, Exclusive, Lifetime::Session, 0);
    world.granted(numbered(session, seq, 0), own).fence
}

#[test]
fn a_lease_goes_on_to_the_end_that_it_was_given() {
    let mut world = World::new();
    world.principal = "";
    let fence = world.granted(RetryIdentity::None, lease("a")).fence;
    let (answer, events) =
        world.execute_with_events(RetryIdentity::None, revoke("a", fence, 25_000));
    assert_eq!(answer, revoked(fence, 25_000));
    let event = Event::Revoked {
        zone: ZoneId::new(0),
        keys: vec![path("a")],
        fence,
        until: world.machine.stamp().plus(Duration::from_millis(25_000)),
        cause: cause(),
    };
    assert_eq!(events[0], event);
    let renew = || renew("a", fence, None);
    for (later, ttl_ms, left) in [
        (8_000, 10_000, 17_000),
        (9_000, 8_000, 8_000),
        (7_000, 1_000, 1_000),
    ] {
        world.ms += later;
        let answer = world.execute(RetryIdentity::None, renew());
        assert_eq!(renewed_for(&answer), (ttl_ms, left));
    }
    assert_eq!(world.inspect("a").holders.len(), 1);
    world.ms += 1_000;
    let (answer, events) = world.execute_with_events(RetryIdentity::None, renew());
    assert_eq!(renewed_for(&answer), (0, 0));
    assert!(matches!(events[..], [Event::Lost { .. }]), "{events:?}");
    let not_held = Answer::Refused(Refusal::NotHeld);
    assert_eq!(world.execute(RetryIdentity::None, renew()), not_held);
    assert_eq!(world.inspect("a").holders, []);
}

/// Rule 16: a revoked grant lasts as long as its holder may rely on it, even if the operator gives
/// it no time.
#[test]
fn it_waits_for_what_its_holder_may_believe() {
    let mut world = World::new();
    let fence = world.granted(RetryIdentity::None, lease("a")).fence;
    world.ms += 4_000;
    let (answer, _) = world.execute_with_events(RetryIdentity::None, revoke("a", fence, 0));
    assert_eq!(answer, revoked(fence, 6_000));
    let session = world.session(60_000, "");
    let own = acquire_in_session(&mut world, "b", 1, session);
    world.ms += 1_000;
    let (answer, _) = world.execute_with_events(RetryIdentity::None, revoke("b", own, 0));
    assert_eq!(answer, revoked(own, 59_000));
}

#[test]
fn a_silent_holder_loses_a_revoked_lock_no_later_than_otherwise() {
    let mut world = World::new();
    let fence = world.granted(RetryIdentity::None, lease("a")).fence;
    world.execute_with_events(RetryIdentity::None, revoke("a", fence, 60_000));
    let events = world.advance(10_000);
    let is_lost = |event: &Event| {
        matches!(
            event,
            Event::Lost {
                loss: Loss::Expired,
                ..
            }
        )
    };
    assert!(is_lost(&events[0]), "{events:?}");
}

#[test]
fn a_session_keeps_the_rest_and_hears_until_when_it_has_this_one() {
    let mut world = World::new();
    let session = world.session(10_000, "");
    let revoked = acquire_in_session(&mut world, "a", 1, session);
    let retained = acquire_in_session(&mut world, "b", 2, session);
    world.execute_with_events(RetryIdentity::None, revoke("a", revoked, 12_000));
    for left in [4_000, 0, 0] {
        world.ms += 8_000;
        assert_eq!(reported_revocations(&mut world, session), [(revoked, left)]);
    }
    assert_eq!(world.inspect("a").holders, []);
    assert_eq!(world.inspect("b").holders[0].fence, retained);
    world.granted(RetryIdentity::None, lease("a"));
}

#[test]
fn what_is_given_back_is_free_at_once_and_told_no_more() {
    let limits = Limits {
        taken: 1,
        ..Limits::default()
    };
    let mut world = World::with_limits(limits);
    let session = world.session(60_000, "");
    for seq in [1, 3, 5] {
        let fence = acquire_in_session(&mut world, "a", seq, session);
        world.execute_with_events(RetryIdentity::None, revoke("a", fence, 30_000));
        assert_eq!(reported_revocations(&mut world, session), [(fence, 60_000)]);
        let client = numbered(session, seq + 1, 0);
        world.execute_with_events(client, release("a", fence));
        assert_eq!(reported_revocations(&mut world, session), []);
    }
}

#[test]
fn an_operator_may_lose_patience_and_never_gains_any() {
    let mut world = World::new();
    let session = world.session(10_000, "");
    let fence = acquire_in_session(&mut world, "a", 1, session);
    for (after_ms, left) in [(60_000, 60_000), (90_000, 60_000), (20_000, 20_000)] {
        let (answer, _) =
            world.execute_with_events(RetryIdentity::None, revoke("a", fence, after_ms));
        assert_eq!(answer, revoked(fence, left), "{after_ms}");
    }
    // The session gets one notice for the grant, even if it is revoked first and then taken by
    // force.
    let (answer, _) = world.execute_with_events(RetryIdentity::None, force("a", fence));
    assert!(matches!(answer, Answer::Forced { hard: true, .. }));
    assert_eq!(reported_revocations(&mut world, session), [(fence, 0)]);
}

#[test]
fn a_static_lock_is_only_taken_by_force() {
    let mut world = World::new();
    let own = acquire("a", Exclusive, Lifetime::Static, 0);
    let fence = world.granted(RetryIdentity::None, own).fence;
    let not_leased = Answer::Refused(Refusal::NotLeased);
    let answer = world.execute(RetryIdentity::None, revoke("a", fence, 0));
    assert_eq!(answer, not_leased);
}

#[test]
fn it_gets_no_more_than_it_has() {
    let mut world = World::new();
    let read = acquire("a", Shared, LEASE, 0);
    let fence = world.granted(RetryIdentity::None, read.clone()).fence;
    let other = world.granted(RetryIdentity::None, read).fence;
    let convert = |mode, wait_ms| {
        Operation::Convert(Convert {
            fence,
            parts: parts(&[("a", mode)]),
            wait_ms,
        })
    };
    let (ticket, _) = world.queued(key(1), convert(Exclusive, 30_000));
    let (_, events) = world.execute_with_events(RetryIdentity::None, revoke("a", fence, 0));
    let no = Answer::Refused(Refusal::Revoked);
    assert_eq!(ended_tickets(&events), [(ticket, no.clone())]);
    world.execute_with_events(RetryIdentity::None, release("a", other));
    assert_eq!(
        world.execute(RetryIdentity::None, convert(Exclusive, 0)),
        no
    );
    let less = world.execute(RetryIdentity::None, convert(Mode::Null, 0));
    assert_eq!(less, Answer::Converted { fence });
}

/// To finish its work, the holder may have to enter the lock once more. That gives it no more time.
#[test]
fn its_session_may_enter_it_again() {
    let mut world = World::new();
    let session = world.session(60_000, "");
    let again = reentrant(acquire("a", Exclusive, Lifetime::Session, 0));
    let first = world.granted(numbered(session, 1, 0), again.clone());
    world.execute_with_events(RetryIdentity::None, revoke("a", first.fence, 70_000));
    world.ms += 50_000;
    reported_revocations(&mut world, session);
    let inner = world.granted(numbered(session, 2, 0), again.clone());
    assert_eq!((inner.fence, inner.entered), (first.fence, 2));
    assert_eq!(inner.remaining_ms, Some(20_000));
    let events = world.advance(20_000);
    assert!(matches!(events[..], [Event::Lost { .. }]), "{events:?}");
    // The lock is free, and the session is still alive.
    let next = world.granted(numbered(session, 3, 0), again);
    assert_eq!((next.fence > first.fence, next.entered), (true, 1));
}

/// A new leader extends all grants for a while. Revoked grants are extended too, and end right
/// after that.
#[test]
fn a_change_of_leader_ends_no_revoked_grant_early() {
    let mut world = World::new();
    world.ms += 5_000; // the first leader's start extends all grants too
    let session = world.session(60_000, "");
    let leased = world.granted(RetryIdentity::None, lease("a")).fence;
    let own = acquire_in_session(&mut world, "b", 1, session);
    world.execute_with_events(RetryIdentity::None, revoke("a", leased, 0));
    world.execute_with_events(RetryIdentity::None, revoke("b", own, 0));
    let grace = u64::try_from(GRACE.as_millis()).unwrap();
    for name in ["a", "b"] {
        let left = world.inspect(name).holders[0].revoked_ms;
        world.advance(left.expect("the grant is revoked") - 1);
        reported_revocations(&mut world, session);
        world.start(Fence::default());
        world.advance(grace - 1);
        assert_eq!(world.inspect(name).holders.len(), 1, "{name}");
        world.advance(1);
        assert_eq!(world.inspect(name).holders, [], "{name}");
    }
}

#[test]
fn a_claim_is_wanted_back_as_a_whole_by_any_of_its_keys() {
    let mut world = World::new();
    let both = claim(&[("a", Exclusive), ("b", Shared)], 0);
    let fence = world.granted(RetryIdentity::None, both).fence;
    world.execute_with_events(RetryIdentity::None, revoke("b", fence, 20_000));
    for name in ["a", "b"] {
        let holder = &world.inspect(name).holders[0];
        let left = (holder.remaining_ms, holder.revoked_ms);
        assert_eq!(left, (Some(10_000), Some(20_000)), "{name}");
    }
}

#[test]
fn a_lock_delay_comes_after_it() {
    let mut world = World::new();
    let own = with_lock_delay(5_000, lease("a"));
    let fence = world.granted(RetryIdentity::None, own).fence;
    world.execute_with_events(RetryIdentity::None, revoke("a", fence, 0));
    world.advance(10_000);
    assert_eq!(world.inspect("a").delays[0].delay_ms, Some(5_000));
}
