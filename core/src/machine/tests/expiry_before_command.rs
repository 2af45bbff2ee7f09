//! Expired grants and claims do not affect the answer to a command, and each entry removes only a
//! limited number of them.

use super::*;
use alloc::vec::Vec;

const OVERDUE: usize = 4;

fn world() -> World {
    world_at(Level::LATEST)
}

fn world_at(level: Level) -> World {
    let limits = Limits {
        expiry_batch: 1,
        overdue_batch: OVERDUE,
        ..Limits::default()
    };
    World::at_level(level, limits)
}

/// Takes `count` shared leases of one lock, and lets all of them expire.
fn add_expired_leases(world: &mut World, count: usize) {
    for _ in 0..count {
        world.granted(RetryIdentity::None, acquire("a", Shared, LEASE, 0));
    }
    world.ms += 10_000;
}

fn count_lost(events: &[Event]) -> usize {
    let lost = events.iter();
    lost.filter(|event| matches!(event, Event::Lost { .. }))
        .count()
}

/// Repeats a command as its server does until it is decided. Returns the answer and the number of
/// tries.
fn retry_until_decided(world: &mut World, operation: &Operation, most: usize) -> (Answer, usize) {
    for tries in 1.. {
        let (answer, events) = world.execute_with_events(key(1), operation.clone());
        assert!(
            count_lost(&events) <= most,
            "one entry ends {}",
            count_lost(&events)
        );
        if answer != Answer::Refused(Refusal::Outdated) {
            return (answer, tries);
        }
    }
    unreachable!()
}

#[test]
fn a_crowd_that_ended_goes_in_pieces_and_then_the_lock_is_free() {
    let mut world = world();
    add_expired_leases(&mut world, 23);
    let (answer, tries) = retry_until_decided(&mut world, &lease("a"), OVERDUE + 1);
    assert!(matches!(answer, Answer::Granted(_)), "{answer:?}");
    assert_eq!(tries, 5, "each entry ends five of them");
}

#[test]
fn a_waiter_is_queued_at_once_and_served_when_the_last_expired_holder_is_removed() {
    let mut world = world();
    let session = world.session(600_000, "");
    add_expired_leases(&mut world, 23);
    let waits = acquire("a", Exclusive, Lifetime::Session, 60_000);
    let (answer, events) = world.execute_with_events(numbered(session, 1, 0), waits);
    assert!(
        matches!(answer, Answer::Queued { position: 1, .. }),
        "{answer:?}"
    );
    assert_eq!(count_lost(&events), OVERDUE + 1);
    let mut ended = Vec::new();
    while ended.is_empty() {
        ended = ended_tickets(&world.batch(&[]));
    }
    assert!(matches!(*ended, [(_, Answer::Granted(_))]), "{ended:?}");
    assert_eq!(world.inspect("a").holders.len(), 1);
}

#[test]
fn a_claim_that_fits_beside_expired_holders_is_granted_at_once() {
    let mut world = world();
    add_expired_leases(&mut world, 23);
    let (answer, _) =
        world.execute_with_events(RetryIdentity::None, acquire("a", Shared, LEASE, 0));
    assert!(matches!(answer, Answer::Granted(_)), "{answer:?}");
}

/// Each command can replace an expired lease, even if the entry has reached its limit.
#[test]
fn each_command_may_end_one_where_the_entry_has_no_room_left() {
    let mut world = world();
    let names: Vec<_> = (0..12).map(|n| std::format!("k{n}")).collect();
    for name in &names {
        world.granted(RetryIdentity::None, lease(name));
    }
    world.ms += 10_000;
    let again = names.iter().map(|name| (RetryIdentity::None, lease(name)));
    let again: Vec<_> = again.collect();
    let events = world.batch(&again);
    let granted = events.iter().filter(|event| {
        let Event::Answered { answer, .. } = event else {
            return false;
        };
        matches!(answer, Answer::Granted(_))
    });
    assert_eq!(granted.count(), names.len());
}

/// Expired claims and expired offers are removed in several entries too.
#[test]
fn a_queue_of_expired_claims_is_removed_in_pieces() {
    for is_offered in [false, true] {
        let mut world = world();
        let fence = world.granted(
            RetryIdentity::None,
            acquire("a", Exclusive, Lifetime::Static, 0),
        );
        for id in 2..25 {
            world.queued(key(id), acquire("a", Shared, LEASE, 10_000));
        }
        if is_offered {
            world.execute_with_events(RetryIdentity::None, release("a", fence.fence));
            while world.machine.has_expiry_backlog() {
                world.batch(&[]);
            }
        }
        world.ms += 10_000;
        if !is_offered {
            world.execute_with_events(RetryIdentity::None, release("a", fence.fence));
        }
        let operation = lease("a");
        let mut tries = 0;
        loop {
            tries += 1;
            let (answer, events) = world.execute_with_events(key(1), operation.clone());
            assert!(ended_tickets(&events).len() <= OVERDUE + 2, "{events:?}");
            if answer != Answer::Refused(Refusal::Outdated) {
                assert!(matches!(answer, Answer::Granted(_)), "{answer:?}");
                break;
            }
        }
        assert!(tries > 3, "it took {tries}");
    }
}

/// Servers of the first release remove all expired holders at once. At that level the result must
/// be the same.
#[test]
fn at_the_first_level_one_command_ends_them_all() {
    let mut world = world_at(Level::FIRST);
    add_expired_leases(&mut world, 23);
    let (answer, events) = world.execute_with_events(RetryIdentity::None, lease("a"));
    assert!(matches!(answer, Answer::Granted(_)), "{answer:?}");
    assert_eq!(count_lost(&events), 23);
}
