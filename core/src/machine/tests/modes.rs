//! The six classical modes, and permits.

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

fn resize(name: &str, capacity: u32) -> Operation {
    Operation::Resize {
        key: path(name),
        capacity,
    }
}

fn modes(world: &World, name: &str) -> Vec<Mode> {
    world.inspect(name).holders.iter().map(|h| h.mode).collect()
}

fn has_capacity(capacity: u32) -> Answer {
    Answer::Refused(Refusal::HasCapacity { capacity })
}

#[test]
fn holders_have_modes_of_their_own() {
    let mut world = World::new();
    let all = [ConcurrentRead, Null, ProtectedWrite, ConcurrentRead];
    let fences = all.map(|mode| world.granted(RetryIdentity::None, take("a", mode)).fence);
    assert_eq!(modes(&world, "a"), all);
    for mode in [Exclusive, Shared, ConcurrentWrite, ProtectedWrite] {
        let answer = world.execute(RetryIdentity::None, take("a", mode));
        assert!(
            matches!(answer, Answer::Refused(Refusal::Held { .. })),
            "{mode:?}"
        );
    }
    // The strongest holder releases the lock, and weaker ones stay.
    world.execute(RetryIdentity::None, release("a", fences[2]));
    let shared = world.granted(RetryIdentity::None, take("a", Shared)).fence;
    world.execute(RetryIdentity::None, release("a", shared));
    for fence in [fences[0], fences[3]] {
        world.execute(RetryIdentity::None, release("a", fence));
    }
    world.granted(RetryIdentity::None, take("a", Exclusive));
    assert_eq!(modes(&world, "a"), [Null, Exclusive]);
    world.granted(RetryIdentity::None, take("a", Null));
    let Answer::Refused(Refusal::Held { .. }) =
        world.execute(RetryIdentity::None, take("a", ConcurrentRead))
    else {
        panic!("an exclusive holder excludes the claim")
    };
}

/// A claim that fits still waits behind one that does not.
#[test]
fn a_mode_that_does_not_fit_blocks_those_behind_it() {
    let mut world = World::new();
    let session = world.session(100_000, "");
    let writer = world
        .granted(RetryIdentity::None, take("a", ConcurrentWrite))
        .fence;
    let (reader, _) = world.queued(numbered(session, 1, 0), wait("a", Shared));
    let (second, _) = world.queued(numbered(session, 2, 0), wait("a", ConcurrentWrite));
    let (_, events) = world.execute_with_events(RetryIdentity::None, release("a", writer));
    let [(ended, Answer::Granted(grant))] = &ended_tickets(&events)[..] else {
        panic!("{events:?}")
    };
    assert_eq!(*ended, reader);
    let (_, events) = world.execute_with_events(RetryIdentity::None, release("a", grant.fence));
    assert_eq!(ended_tickets(&events)[0].0, second);
}

/// Expired holders that are not removed yet exclude no claim, even if they come after holders that
/// are alive.
#[test]
fn expired_holders_behind_living_ones_block_no_claim() {
    let mut world = World::with_limits(Limits {
        expiry_batch: 1,
        ..Limits::default()
    });
    let short = Lifetime::Lease { ttl_ms: 1000 };
    world.granted(RetryIdentity::None, acquire("a", Null, Lifetime::Static, 0));
    world.granted(RetryIdentity::None, acquire("b", Exclusive, short, 0));
    let dead = acquire("a", Exclusive, short, 0);
    world.granted(RetryIdentity::None, dead);
    world.ms += 1000;
    let (answer, events) = world.execute_with_events(RetryIdentity::None, take("a", Shared));
    assert!(matches!(answer, Answer::Granted(_)), "{answer:?}");
    assert_eq!(events.len(), 2, "both are lost: one is due, one in the way");
    assert_eq!(modes(&world, "a"), [Null, Shared]);
}

#[test]
fn permits_are_taken_up_to_the_capacity() {
    let mut world = World::new();
    let two = world
        .granted(RetryIdentity::None, take("p", permits(2, 5)))
        .fence;
    world.granted(RetryIdentity::None, take("p", permits(3, 5)));
    let Answer::Refused(Refusal::Held { by }) =
        world.execute(RetryIdentity::None, take("p", permits(1, 5)))
    else {
        panic!("all are taken")
    };
    assert_eq!(by.len(), 2);
    world.execute(RetryIdentity::None, release("p", two));
    world.granted(RetryIdentity::None, take("p", permits(1, 5)));
    assert_eq!(modes(&world, "p"), [permits(3, 5), permits(1, 5)]);
}

#[test]
fn a_large_waiter_is_not_passed_by_small_ones() {
    let mut world = World::new();
    let session = world.session(100_000, "");
    let held = world
        .granted(RetryIdentity::None, take("p", permits(2, 4)))
        .fence;
    let (large, _) = world.queued(numbered(session, 1, 0), wait("p", permits(3, 4)));
    let (small, position) = world.queued(numbered(session, 2, 0), wait("p", permits(1, 4)));
    assert_eq!(position, 2);
    let (_, events) = world.execute_with_events(RetryIdentity::None, release("p", held));
    let ended: Vec<TicketId> = ended_tickets(&events).iter().map(|end| end.0).collect();
    assert_eq!(ended, [large, small]);
}

#[test]
fn the_capacity_is_that_of_the_first_as_long_as_the_lock_is_in_use() {
    let mut world = World::new();
    let fence = world
        .granted(RetryIdentity::None, take("p", permits(1, 3)))
        .fence;
    assert_eq!(
        world.execute(RetryIdentity::None, take("p", permits(1, 4))),
        has_capacity(3)
    );
    assert_eq!(
        world.execute(RetryIdentity::None, take("p", Null)),
        has_capacity(3)
    );
    let (ticket, _) = world.queued(RetryIdentity::None, wait("p", permits(3, 3)));
    world.execute_with_events(RetryIdentity::None, release("p", fence));
    // The lock is offered and not confirmed, so it is in use.
    assert_eq!(
        world.execute(RetryIdentity::None, take("p", permits(1, 4))),
        has_capacity(3)
    );
    world.execute_with_events(RetryIdentity::None, Operation::Cancel { ticket });
    world.granted(RetryIdentity::None, take("p", permits(1, 4)));
    let fence = world.inspect("p").holders[0].fence;
    world.execute(RetryIdentity::None, release("p", fence));
    world.granted(RetryIdentity::None, take("p", Shared));
    let no_permits = Answer::Refused(Refusal::NoPermits);
    assert_eq!(
        world.execute(RetryIdentity::None, take("p", permits(1, 4))),
        no_permits
    );
    assert_eq!(
        world.execute(RetryIdentity::None, resize("p", 4)),
        no_permits
    );
    assert_eq!(
        world.execute(RetryIdentity::None, resize("unused", 4)),
        no_permits
    );
}

#[test]
fn a_lock_that_grows_serves_its_waiters() {
    let mut world = World::new();
    let session = world.session(100_000, "");
    world.granted(RetryIdentity::None, take("p", permits(2, 2)));
    let (ticket, _) = world.queued(numbered(session, 1, 0), wait("p", permits(2, 2)));
    assert_eq!(
        world.execute(RetryIdentity::None, resize("p", 3)),
        Answer::Resized { capacity: 3 }
    );
    let (answer, events) = world.execute_with_events(RetryIdentity::None, resize("p", 4));
    assert_eq!(answer, Answer::Resized { capacity: 4 });
    let [(ended, Answer::Granted(grant))] = &ended_tickets(&events)[..] else {
        panic!("{events:?}")
    };
    assert_eq!(*ended, ticket);
    assert_eq!(
        grant.parts.first().mode,
        permits(2, 4),
        "the present capacity"
    );
    assert_eq!(modes(&world, "p"), [permits(2, 4), permits(2, 4)]);
}

/// No holder loses permits, and nothing is granted until it fits.
#[test]
fn a_lock_that_shrinks_drains() {
    let mut world = World::new();
    let session = world.session(100_000, "");
    let mut held = Vec::new();
    for _ in 0..4 {
        held.push(
            world
                .granted(RetryIdentity::None, take("p", permits(1, 4)))
                .fence,
        );
    }
    let waits = world.queued(numbered(session, 1, 0), wait("p", permits(1, 4)));
    let beyond = world.queued(numbered(session, 2, 0), wait("p", permits(3, 4)));
    world.execute(RetryIdentity::None, resize("p", 2));
    assert_eq!(world.inspect("p").holders.len(), 4);
    for fence in &held[..2] {
        let released = world.execute(RetryIdentity::None, release("p", *fence));
        assert!(matches!(released, Answer::Released { .. }));
    }
    let (_, events) = world.execute_with_events(RetryIdentity::None, release("p", held[2]));
    let ends = ended_tickets(&events);
    assert_eq!(ends[0].0, waits.0, "two are left, one of them new");
    assert_eq!(
        ends[1],
        (beyond.0, has_capacity(2)),
        "a claim beyond the capacity is refused at its turn"
    );
    assert_eq!(world.inspect("p").holders.len(), 2);
}

/// An offer reserves its permits like a grant.
#[test]
fn an_offer_outlives_a_shrink() {
    let mut world = World::new();
    let held = world
        .granted(RetryIdentity::None, take("p", permits(4, 4)))
        .fence;
    let (ticket, _) = world.queued(RetryIdentity::None, wait("p", permits(3, 4)));
    world.execute_with_events(RetryIdentity::None, release("p", held));
    world.execute(RetryIdentity::None, resize("p", 2));
    let (answer, _) = world.execute_with_events(RetryIdentity::None, Operation::Confirm { ticket });
    let Answer::Granted(grant) = answer else {
        panic!("{answer:?}")
    };
    assert_eq!(grant.parts.first().mode, permits(3, 2));
    let answer = world.execute(RetryIdentity::None, take("p", permits(1, 2)));
    assert!(matches!(answer, Answer::Refused(Refusal::Held { .. })));
}

#[test]
fn permits_out_of_bounds_are_no_claim() {
    let mut world = World::new();
    let refused = |world: &mut World, mode, problem| {
        let answer = world.execute(RetryIdentity::None, take("p", mode));
        assert_eq!(answer, Answer::Refused(Refusal::Invalid { what: problem }));
        assert_eq!(world.machine.locks_len(), 0);
    };
    let n = "the number of permits must be from 1 to the capacity";
    refused(&mut world, permits(0, 5), n);
    refused(&mut world, permits(6, 5), n);
    let all = "the capacity must be from 1 to 2^30";
    refused(&mut world, permits(0, 0), all);
    refused(&mut world, permits(1, (1 << 30) + 1), all);
    let most = permits(1 << 30, 1 << 30);
    world.granted(RetryIdentity::None, take("p", most));
    let answer = world.execute(RetryIdentity::None, resize("p", 0));
    assert_eq!(answer, Answer::Refused(Refusal::Invalid { what: all }));
}

#[test]
fn a_claim_may_mix_modes_and_permits_of_many_locks() {
    let mut world = World::new();
    let names = [
        ("a", Exclusive),
        ("b", ConcurrentRead),
        ("p", permits(2, 3)),
    ];
    let grant = world.granted(RetryIdentity::None, claim(&names, 0));
    assert_eq!(grant.parts, parts(&names));
    let other = claim(&[("b", Exclusive), ("p", permits(1, 9))], 0);
    assert_eq!(world.execute(RetryIdentity::None, other), has_capacity(3));
    assert_eq!(world.machine.locks_len(), 3, "nothing was taken");
}

#[test]
fn a_retry_of_a_resize_gets_its_answer() {
    let mut world = World::new();
    world.granted(RetryIdentity::None, take("p", permits(1, 3)));
    let answer = world.execute(key(1), resize("p", 5));
    assert_eq!(answer, Answer::Resized { capacity: 5 });
    world.execute(RetryIdentity::None, resize("p", 6));
    assert_eq!(world.execute(key(1), resize("p", 5)), answer);
    assert_eq!(modes(&world, "p"), [permits(1, 6)]);
    assert_eq!(
        world.execute(key(1), resize("p", 7)),
        Answer::Refused(Refusal::RequestIdReused)
    );
}

#[test]
fn a_mode_is_known_by_its_name() {
    let modes = [
        Exclusive,
        Shared,
        Null,
        ConcurrentRead,
        ConcurrentWrite,
        ProtectedWrite,
    ];
    for mode in modes {
        assert_eq!(Mode::named(mode.name()), Some(mode));
    }
    assert_eq!(Mode::named("ex"), Some(Exclusive));
    assert_eq!(Mode::named("pr"), Some(Shared));
    assert_eq!(Mode::named("permits"), None, "how many?");
}
