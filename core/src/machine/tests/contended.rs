//! The locks with the most waiting claims.

use super::*;
use alloc::format;

#[test]
fn the_most_contended_locks_come_first_with_their_holders() {
    let mut world = World::new();
    for (lock, waiting) in [("a", 1), ("b", 0), ("c", 3), ("d", 2)] {
        let holder = Operation::Acquire(Acquire {
            holder: Bytes::from(format!("{lock}'s")),
            ..Acquire::of(LockSet::one(path(lock), Exclusive), Lifetime::Static)
        });
        world.granted(RetryIdentity::None, holder);
        for _ in 0..waiting {
            world.queued(
                RetryIdentity::None,
                acquire(lock, Exclusive, Lifetime::Static, 60_000),
            );
        }
    }
    let longest = |count| {
        let contended = world.machine.most_contended(count).into_iter();
        let rows = contended.map(|one| (one.key, one.holder, one.waiting));
        rows.collect::<Vec<_>>()
    };
    let lock = |name: &str, waiting| (path(name), Bytes::from(format!("{name}'s")), waiting);
    assert_eq!(longest(2), [lock("c", 3), lock("d", 2)]);
    assert_eq!(longest(10), [lock("c", 3), lock("d", 2), lock("a", 1)]);
}

#[test]
fn during_a_lock_delay_the_former_holder_is_the_blocker() {
    let mut world = World::new();
    let holder = with_lock_delay(30_000, acquire("a", Exclusive, Lifetime::Static, 0));
    let fence = world.granted(RetryIdentity::None, holder).fence;
    world.queued(
        RetryIdentity::None,
        acquire("a", Exclusive, Lifetime::Static, 60_000),
    );
    drop(world.execute_with_events(RetryIdentity::None, force("a", fence)));
    let contended = world.machine.most_contended(1);
    assert_eq!(contended[0].holder, "h");
    assert_eq!(
        world.machine.recorded_event_count(),
        3,
        "granted, waits, forced"
    );
}
