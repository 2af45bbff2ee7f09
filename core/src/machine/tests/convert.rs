//! The rules for the conversion of a grant.

use super::*;
use crate::protocol::command::Mode::{ConcurrentRead, ConcurrentWrite, Null, ProtectedWrite};

const fn permits(n: u32, capacity: u32) -> Mode {
    Mode::Permits { n, capacity }
}

fn take(name: &str, mode: Mode) -> Operation {
    acquire(name, mode, LEASE, 0)
}

fn wait(name: &str, mode: Mode) -> Operation {
    acquire(name, mode, LEASE, 60_000)
}

/// Converts a grant to these modes. Waits for up to `wait_ms` if necessary.
pub(super) fn convert(fence: Fence, names: &[(&str, Mode)], wait_ms: u64) -> Operation {
    Operation::Convert(Convert {
        fence,
        parts: parts(names),
        wait_ms,
    })
}

fn convert_to(fence: Fence, mode: Mode) -> Operation {
    convert(fence, &[("a", mode)], 0)
}

fn wait_to_convert(fence: Fence, mode: Mode) -> Operation {
    convert(fence, &[("a", mode)], 60_000)
}

fn granted(world: &mut World, mode: Mode) -> Fence {
    world.granted(RetryIdentity::None, take("a", mode)).fence
}

fn modes(world: &World) -> Vec<(Mode, Fence)> {
    let holders = world.inspect("a").holders;
    holders.iter().map(|h| (h.mode, h.fence)).collect()
}

fn refused(answer: Answer) -> Refusal {
    match answer {
        Answer::Refused(refusal) => refusal,
        other => panic!("{other:?}"),
    }
}

fn blockers(fence: Fence, mode: Mode) -> Vec<Blocker> {
    let Refusal::Held { by } = held_by(fence, mode) else {
        panic!("a refusal that names the holder")
    };
    by
}

#[test]
fn less_is_had_at_once_under_the_same_fence() {
    let mut world = World::new();
    let fence = granted(&mut world, Exclusive);
    for mode in [ProtectedWrite, Shared, ConcurrentRead, Null, Null] {
        let answer = world.execute(RetryIdentity::None, convert_to(fence, mode));
        assert_eq!(answer, Answer::Converted { fence });
        assert_eq!(modes(&world), [(mode, fence)]);
    }
    assert!(granted(&mut world, Exclusive) > fence);
}

#[test]
fn a_waiter_that_fits_after_a_downgrade_is_served() {
    let mut world = World::new();
    let fence = granted(&mut world, Exclusive);
    let (ticket, _) = world.queued(RetryIdentity::None, wait("a", Shared));
    let (answer, events) =
        world.execute_with_events(RetryIdentity::None, convert_to(fence, Shared));
    assert_eq!(answer, Answer::Converted { fence });
    assert_eq!(events, [Event::Offered { ticket }]);
}

#[test]
fn more_is_a_new_grant_for_what_is_left_of_its_life() {
    let mut world = World::new();
    let old = world.granted(key(1), take("a", Shared));
    world.ms += 4_000;
    let new = world.granted(key(2), convert_to(old.fence, Exclusive));
    let expected = Granted {
        parts: parts(&[("a", Exclusive)]),
        fence: old.fence.next(),
        remaining_ms: Some(6_000),
        ..old.clone()
    };
    assert_eq!(new, expected);
    assert_eq!(modes(&world), [(Exclusive, new.fence)]);
    // The old fence and its token are no longer valid.
    let answer = world.execute(RetryIdentity::None, renew("a", old.fence, None));
    assert_eq!(refused(answer), Refusal::NotHeld);
    let retried = world.execute(key(1), take("a", Shared));
    assert_eq!(refused(retried), Refusal::Over);
    let Answer::Released { already: true, .. } =
        world.execute(RetryIdentity::None, release("a", old.fence))
    else {
        panic!("the old grant has ended")
    };
    // A retry gets the new grant.
    let again = world.granted(key(2), convert_to(old.fence, Exclusive));
    assert_eq!((again.fence, again.replayed), (new.fence, true));
    let lost = world.advance(6_000);
    assert!(matches!(lost[..], [Event::Lost { fence, .. }] if fence == new.fence));
}

#[test]
fn an_upgrade_goes_before_waiters_that_hold_nothing() {
    let mut world = World::new();
    let first = granted(&mut world, Shared);
    let second = granted(&mut world, Shared);
    let (waiter, _) = world.queued(key(1), wait("a", Exclusive));
    // The conversion is queued before the claim that already waits.
    let (ticket, position) = world.queued(key(2), wait_to_convert(first, Exclusive));
    assert_eq!(position, 1);
    let waiters = world.inspect("a").waiters;
    let waiters: Vec<_> = waiters.iter().map(|w| (w.ticket, w.mode)).collect();
    assert_eq!(waiters, [(ticket, Exclusive), (waiter, Exclusive)]);
    let retried = world.execute(key(1), wait("a", Exclusive));
    let (ticket_again, position) = (waiter, 2);
    let queued = Answer::Queued {
        ticket: ticket_again,
        position,
    };
    assert_eq!(retried, queued);
    // Meanwhile the holder keeps its grant, and no new claim is granted.
    assert_eq!(modes(&world), [(Shared, first), (Shared, second)]);
    let answer = world.execute(RetryIdentity::None, take("a", Shared));
    assert!(matches!(refused(answer), Refusal::Held { .. }));

    let (_, events) = world.execute_with_events(RetryIdentity::None, release("a", second));
    assert_eq!(events, [Event::Offered { ticket }]);
    // Until the offer is confirmed, the old grant stays.
    assert_eq!(modes(&world), [(Shared, first)]);
    let (answer, _) = world.execute_with_events(RetryIdentity::None, Operation::Confirm { ticket });
    let Answer::Granted(grant) = answer else {
        panic!("{answer:?}")
    };
    assert!(grant.fence > second);
    assert_eq!(modes(&world), [(Exclusive, grant.fence)]);
}

#[test]
fn a_session_converts_without_being_asked() {
    let mut world = World::new();
    let session = world.session(100_000, "");
    let other = granted(&mut world, Shared);
    let own = acquire("a", Shared, Lifetime::Session, 0);
    let old = world.granted(numbered(session, 1, 0), own);
    let upgrade = wait_to_convert(old.fence, Exclusive);
    let (ticket, _) = world.queued(numbered(session, 2, 0), upgrade);
    let (_, events) = world.execute_with_events(RetryIdentity::None, release("a", other));
    let ended = ended_tickets(&events);
    let [(id, Answer::Granted(new))] = &ended[..] else {
        panic!("{ended:?}")
    };
    assert_eq!(*id, ticket);
    assert_eq!((new.session, new.life), (Some(session), Lifetime::Session));
    assert_eq!(modes(&world), [(Exclusive, new.fence)]);
}

#[test]
fn a_later_conversion_waits_behind_an_earlier_one() {
    let mut world = World::new();
    let other = granted(&mut world, ConcurrentWrite);
    let [first, second] = [Null, Null].map(|mode| granted(&mut world, mode));
    let (one, _) = world.queued(key(1), wait_to_convert(first, Shared));
    // Without the first conversion, this one would fit at once beside all holders.
    let answer = world.execute(RetryIdentity::None, convert_to(second, ConcurrentRead));
    let Refusal::Held { by } = refused(answer) else {
        panic!("a conversion waits behind an earlier one")
    };
    let fences: Vec<_> = by.iter().map(|holder| holder.fence).collect();
    assert_eq!(fences, [other, first]);
    let (two, position) = world.queued(key(2), wait_to_convert(second, ConcurrentRead));
    assert_eq!(position, 2);
    let (_, events) = world.execute_with_events(RetryIdentity::None, release("a", other));
    let offered = [one, two].map(|ticket| Event::Offered { ticket });
    assert_eq!(events, offered);
}

#[test]
fn conversions_that_would_wait_for_each_other_are_reported_as_a_deadlock() {
    let mut world = World::new();
    let first = granted(&mut world, Shared);
    let second = granted(&mut world, Shared);
    let (ticket, _) = world.queued(key(1), wait_to_convert(first, Exclusive));
    let answer = world.execute(RetryIdentity::None, wait_to_convert(second, Exclusive));
    let deadlock = Refusal::UpgradeDeadlock {
        by: blockers(first, Shared),
    };
    assert_eq!(refused(answer), deadlock);
    // The deadlock ends if one of the holders converts to less or releases the lock.
    let (_, events) = world.execute_with_events(RetryIdentity::None, convert_to(second, Null));
    assert_eq!(events, [Event::Offered { ticket }]);
}

#[test]
fn a_conversion_may_wait_behind_one_that_it_does_not_block() {
    let mut world = World::new();
    let other = granted(&mut world, ConcurrentWrite);
    let first = granted(&mut world, Null);
    let second = granted(&mut world, ConcurrentRead);
    world.queued(key(1), wait_to_convert(first, Shared));
    // The second holder's present mode is compatible with the mode that the first one wants.
    world.queued(key(2), wait_to_convert(second, Shared));
    let (_, events) = world.execute_with_events(RetryIdentity::None, release("a", other));
    assert_eq!(events.len(), 2, "{events:?}");
}

#[test]
fn permits_change_in_number() {
    let mut world = World::new();
    let first = granted(&mut world, permits(2, 5));
    let second = granted(&mut world, permits(2, 5));
    let answer = world.execute(RetryIdentity::None, convert_to(first, permits(1, 5)));
    assert_eq!(answer, Answer::Converted { fence: first });
    let more = world
        .granted(RetryIdentity::None, convert_to(first, permits(3, 5)))
        .fence;
    assert!(more > second);
    let answer = world.execute(RetryIdentity::None, convert_to(second, permits(3, 5)));
    assert_eq!(refused(answer), held_by(more, permits(3, 5)));
    let otherwise = [(permits(1, 4), Refusal::HasCapacity { capacity: 5 })];
    for (mode, refusal) in otherwise {
        let answer = world.execute(RetryIdentity::None, convert_to(second, mode));
        assert_eq!(refused(answer), refusal);
    }
    let modes = granted_in_modes(&mut world);
    let answer = world.execute(
        RetryIdentity::None,
        convert(modes, &[("b", permits(1, 2))], 0),
    );
    assert_eq!(refused(answer), Refusal::NoPermits);
}

fn granted_in_modes(world: &mut World) -> Fence {
    world.granted(RetryIdentity::None, take("b", Shared)).fence
}

#[test]
fn permits_that_are_kept_are_never_had() {
    let mut world = World::new();
    let [first, second] = [2, 2].map(|n| granted(&mut world, permits(n, 5)));
    world.queued(key(1), wait_to_convert(first, permits(4, 5)));
    // The first holder wants 4 of 5 permits, and this one keeps 2.
    let answer = world.execute(RetryIdentity::None, wait_to_convert(second, permits(3, 5)));
    let deadlock = Refusal::UpgradeDeadlock {
        by: blockers(first, permits(2, 5)),
    };
    assert_eq!(refused(answer), deadlock);
}

#[test]
fn a_conversion_that_becomes_first_and_waits_for_one_behind_it_is_refused() {
    let mut world = World::new();
    let other = granted(&mut world, permits(5, 10));
    let [first, second, third] = [1, 2, 2].map(|n| granted(&mut world, permits(n, 10)));
    world.queued(key(1), wait_to_convert(first, permits(3, 10)));
    let (stuck, _) = world.queued(key(2), wait_to_convert(second, permits(9, 10)));
    let (behind, _) = world.queued(key(3), wait_to_convert(third, permits(3, 10)));
    let (_, events) = world.execute_with_events(RetryIdentity::None, release("a", other));
    let deadlock = Refusal::UpgradeDeadlock {
        by: blockers(third, permits(2, 10)),
    };
    assert_eq!(ended_tickets(&events), [(stuck, Answer::Refused(deadlock))]);
    assert!(events.contains(&Event::Offered { ticket: behind }));
}

#[test]
fn a_lock_that_shrank_is_converted_to_less_of_it() {
    let mut world = World::new();
    let fence = granted(&mut world, permits(4, 5));
    let other = granted(&mut world, permits(1, 5));
    let (ticket, _) = world.queued(key(1), wait_to_convert(fence, permits(5, 5)));
    let resize = Operation::Resize {
        key: path("a"),
        capacity: 2,
    };
    let (_, events) = world.execute_with_events(RetryIdentity::None, resize);
    let refusal = Answer::Refused(Refusal::HasCapacity { capacity: 2 });
    assert_eq!(ended_tickets(&events), [(ticket, refusal)]);
    let answer = world.execute(RetryIdentity::None, convert_to(fence, permits(2, 2)));
    assert_eq!(answer, Answer::Converted { fence });
    assert_eq!(
        modes(&world),
        [(permits(2, 2), fence), (permits(1, 2), other)]
    );
}

#[test]
fn a_grant_is_converted_once_at_a_time_and_ends_its_conversion() {
    let mut world = World::new();
    let fence = granted(&mut world, Shared);
    let other = granted(&mut world, Shared);
    let (ticket, _) = world.queued(key(1), wait_to_convert(fence, Exclusive));
    for mode in [Exclusive, Null] {
        let answer = world.execute(RetryIdentity::None, convert_to(fence, mode));
        assert_eq!(refused(answer), Refusal::Converting);
    }
    let (_, events) = world.execute_with_events(RetryIdentity::None, release("a", fence));
    let not_held = Answer::Refused(Refusal::NotHeld);
    assert_eq!(ended_tickets(&events), [(ticket, not_held.clone())]);
    assert_eq!(
        world.execute(key(1), wait_to_convert(fence, Exclusive)),
        not_held
    );
    assert_eq!(modes(&world), [(Shared, other)]);
}

#[test]
fn a_wait_that_ends_leaves_the_grant_as_it_is() {
    let mut world = World::new();
    let fence = world.granted(
        RetryIdentity::None,
        acquire("a", Shared, Lifetime::Static, 0),
    );
    let other = world.granted(
        RetryIdentity::None,
        acquire("a", Shared, Lifetime::Static, 0),
    );
    let (fence, other) = (fence.fence, other.fence);
    let (ticket, _) = world.queued(key(1), wait_to_convert(fence, Exclusive));
    let events = world.advance(60_000);
    let timeout = Refusal::WaitTimeout {
        by: blockers(other, Shared),
    };
    assert_eq!(ended_tickets(&events), [(ticket, Answer::Refused(timeout))]);
    assert_eq!(modes(&world), [(Shared, fence), (Shared, other)]);
    // An offer that is not confirmed ends in the same way.
    let (ticket, _) = world.queued(key(2), wait_to_convert(fence, Exclusive));
    world.execute_with_events(RetryIdentity::None, release("a", other));
    let events = world.advance(60_000);
    let timeout = Refusal::WaitTimeout { by: Vec::new() };
    assert_eq!(ended_tickets(&events), [(ticket, Answer::Refused(timeout))]);
    assert_eq!(modes(&world), [(Shared, fence)]);
    granted(&mut world, Shared);
}

#[test]
fn what_is_entered_more_than_once_is_not_converted() {
    let mut world = World::new();
    let session = world.session(100_000, "");
    let again = reentrant(acquire("a", Shared, Lifetime::Session, 0));
    let fence = world.granted(numbered(session, 1, 0), again.clone()).fence;
    world.granted(numbered(session, 2, 0), again.clone());
    let answer = world.execute(numbered(session, 3, 0), convert_to(fence, Exclusive));
    assert_eq!(refused(answer), Refusal::Entered { entered: 2 });
    world.execute(numbered(session, 4, 0), release("a", fence));
    // A grant cannot be entered while it is being converted.
    let other = granted(&mut world, Shared);
    world.queued(numbered(session, 5, 0), wait_to_convert(fence, Exclusive));
    let answer = world.execute(numbered(session, 6, 0), again.clone());
    assert_eq!(refused(answer), Refusal::Converting);
    world.execute_with_events(RetryIdentity::None, release("a", other));
    let entered = world.granted(numbered(session, 7, 0), again);
    assert_eq!(entered.entered, 2);
    assert_eq!(modes(&world), [(Exclusive, entered.fence)]);
}

#[test]
fn a_claim_is_converted_as_a_whole() {
    let mut world = World::new();
    let both = claim(&[("a", Shared), ("b", Exclusive)], 0);
    let fence = world.granted(RetryIdentity::None, both).fence;
    let other = granted(&mut world, Shared);
    let not_its = convert(fence, &[("a", Shared), ("c", Shared)], 0);
    let answer = world.execute(RetryIdentity::None, not_its);
    assert_eq!(refused(answer), Refusal::NotHeld);
    // The grant is to get more of one lock and less of the other. Both changes wait.
    let change = convert(fence, &[("a", Exclusive), ("b", Shared)], 60_000);
    let (ticket, _) = world.queued(key(1), change);
    assert_eq!(world.inspect("b").holders[0].mode, Exclusive);
    let (_, events) = world.execute_with_events(RetryIdentity::None, release("a", other));
    assert_eq!(events, [Event::Offered { ticket }]);
    let (answer, _) = world.execute_with_events(RetryIdentity::None, Operation::Confirm { ticket });
    let Answer::Granted(grant) = answer else {
        panic!("{answer:?}")
    };
    assert_eq!(grant.parts, parts(&[("a", Exclusive), ("b", Shared)]));
    // Keys that the request does not name keep their modes.
    let answer = world.execute(RetryIdentity::None, convert_to(grant.fence, Shared));
    let fence = grant.fence;
    assert_eq!(answer, Answer::Converted { fence });
    assert_eq!(world.inspect("b").holders[0].mode, Shared);
}

/// A conversion to more creates a new grant for all keys of the old one.
#[test]
fn the_room_of_an_entry_is_counted_in_all_keys_of_what_is_converted() {
    let mut world = World::with_limits(Limits {
        expiry_batch: 3,
        ..Limits::default()
    });
    let session = world.session(100_000, "");
    let other = granted(&mut world, Exclusive);
    let names = [("b", "c"), ("d", "e")];
    let fences = names.map(|(b, c)| {
        let all = claim(&[("a", Null), (b, Exclusive), (c, Exclusive)], 0);
        world.granted(RetryIdentity::None, all).fence
    });
    for (seq, fence) in (1..).zip(fences) {
        world.queued(numbered(session, seq, 0), wait_to_convert(fence, Shared));
    }
    let (_, events) = world.execute_with_events(RetryIdentity::None, release("a", other));
    assert_eq!(
        ended_tickets(&events).len(),
        1,
        "the entry has no room for the other one"
    );
    assert_eq!(ended_tickets(&world.advance(0)).len(), 1);
}

#[test]
fn what_is_dead_is_neither_converted_nor_in_the_way() {
    let mut world = World::with_limits(Limits {
        expiry_batch: 1,
        ..Limits::default()
    });
    let fence = granted(&mut world, Shared);
    let other = granted(&mut world, Shared);
    let answer = world.execute(RetryIdentity::None, convert_to(Fence::new(5), Null));
    assert_eq!(refused(answer), Refusal::NotHeld);
    // Both grants expire at the same time, and an entry can remove only one of them.
    world.ms += 10_000;
    let (answer, _) = world.execute_with_events(RetryIdentity::None, convert_to(other, Null));
    assert_eq!(refused(answer), Refusal::NotHeld);
    assert_eq!(modes(&world), []);
    assert!(fence < other);
}
