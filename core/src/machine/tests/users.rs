//! Whose locks are whose.

use super::convert::convert;
use super::snapshots::WrittenSnapshot;
use super::*;

/// How many locks each of these users has or waits for, if the machine knows the user.
fn locks_of<const N: usize>(machine: &Machine, users: [&str; N]) -> [Option<usize>; N] {
    let zone = ZoneId::new(0);
    users.map(|name| {
        let user = machine.users.find(zone, name.as_bytes())?;
        Some(machine.users.at(user).locks)
    })
}

fn any_of(names: &[(&str, Mode)]) -> Operation {
    let mut operation = claim(names, 60_000);
    if let Operation::Acquire(acquire) = &mut operation {
        acquire.any = Some(0);
    }
    operation
}

#[test]
fn locks_are_counted_for_the_user_that_holds_them_or_waits() {
    let mut world = World::new();
    let counted = |world: &World| locks_of(&world.machine, ["ann", "bob"]);
    let two = [("a", Exclusive), ("b", Exclusive)];
    let held = world.granted(RetryIdentity::None, claim(&two, 0)).fence;
    assert_eq!(counted(&world), [Some(2), None]);

    world.principal = "bob";
    let (all, _) = world.queued(key(1), claim(&[two[0], two[1], ("c", Exclusive)], 60_000));
    let (any, _) = world.queued(key(2), any_of(&two));
    assert_eq!(counted(&world), [Some(2), Some(4)], "of several one counts");
    let zone = ZoneId::new(0);
    assert_eq!(world.machine.waiting_user(zone, all), Some(&b"bob"[..]));

    world.principal = "";
    world.granted(RetryIdentity::None, lease("d"));
    world.execute_with_events(RetryIdentity::None, Operation::Cancel { ticket: all });
    assert_eq!(counted(&world), [Some(2), Some(1)]);
    world.execute_with_events(RetryIdentity::None, release("a", held));
    assert_eq!(counted(&world), [None, Some(1)], "ann has none left");
    world.execute_with_events(RetryIdentity::None, Operation::Confirm { ticket: any });
    assert_eq!(
        counted(&world),
        [None, Some(1)],
        "what bob waited for, bob holds"
    );
    world.advance(10_000);
    assert_eq!(counted(&world), [None, None]);
}

#[test]
fn a_conversion_does_not_count_as_another_lock() {
    let mut world = World::new();
    let fence = world.granted(RetryIdentity::None, acquire("a", Shared, LEASE, 0));
    let (fence, zone) = (fence.fence, ZoneId::new(0));
    world.principal = "bob";
    let bobs = world.granted(RetryIdentity::None, acquire("a", Shared, LEASE, 0));
    world.principal = "ann";
    let wait = convert(fence, &[("a", Exclusive)], 60_000);
    let (ticket, _) = world.queued(key(1), wait);
    let counted = |world: &World| locks_of(&world.machine, ["ann", "bob"]);
    assert_eq!(counted(&world), [Some(1), Some(1)]);
    let waits = world.machine.waiting_user(zone, ticket);
    assert_eq!(waits, Some(&b"ann"[..]));
    world.execute_with_events(RetryIdentity::None, release("a", bobs.fence));
    world.execute_with_events(RetryIdentity::None, Operation::Confirm { ticket });
    assert_eq!(counted(&world), [Some(1), None], "the new grant is ann's");
}

#[test]
fn a_lock_that_was_lost_is_its_users_as_long_as_its_delay_lasts() {
    let mut world = World::new();
    world.granted(RetryIdentity::None, with_lock_delay(5_000, lease("a")));
    world.advance(10_000);
    assert!(!world.inspect("a").delays.is_empty());
    assert_eq!(locks_of(&world.machine, ["ann"]), [Some(1)]);
    world.advance(5_000);
    assert_eq!(locks_of(&world.machine, ["ann"]), [None]);
}

#[test]
fn a_snapshot_tells_whose_locks_are_whose() {
    let mut world = World::new();
    world.granted(RetryIdentity::None, lease("a"));
    world.principal = "bob";
    let (ticket, _) = world.queued(key(1), acquire("a", Exclusive, LEASE, 60_000));
    let written = WrittenSnapshot::from_machine(&mut world.machine);
    let restored = written.restored(Limits::default(), 7).unwrap();
    assert_eq!(restored.audit(), Ok(()));
    assert_eq!(restored.state_hash(), world.machine.state_hash());
    assert_eq!(locks_of(&restored, ["ann", "bob"]), [Some(1), Some(1)]);
    let zone = ZoneId::new(0);
    assert_eq!(restored.waiting_user(zone, ticket), Some(&b"bob"[..]));
}

/// Servers of the first release keep no users, and must come to the same state.
#[test]
fn a_cluster_of_the_first_level_knows_no_users() {
    let mut world = World::at_level(Level::FIRST, Limits::default());
    world.granted(RetryIdentity::None, lease("a"));
    assert_eq!(locks_of(&world.machine, ["ann"]), [None]);
    let mut world = World::at_level(Level::LATEST, Limits::default());
    world.principal = "";
    world.granted(RetryIdentity::None, lease("a"));
    assert_eq!(locks_of(&world.machine, [""]), [None]);
}
