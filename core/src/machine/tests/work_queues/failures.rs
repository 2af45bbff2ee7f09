//! What an item keeps of its last failed attempt.

use super::*;
use crate::machine::work_queue::ItemFailure;
use crate::protocol::lock_event::LockEventKind;

fn failure_of(world: &World, id: ItemId) -> Option<ItemFailure> {
    let machine = &world.machine;
    let item = machine.item_by_id(ZoneId::new(0), id).unwrap();
    machine.item_view(item, machine.stamp()).last_failure
}

fn take_as_ann(world: &mut World) -> Granted {
    let mut claim = worker("", ChannelOrder::Oldest, 0);
    claim.holder = Bytes::from_static(b"ann");
    world.granted(RetryIdentity::None, Operation::Acquire(claim))
}

#[test]
fn the_cause_survives_a_snapshot_and_ends_with_the_data() {
    let mut world = World::new();
    let id = world.push("a", "old", PushOptions::default());
    let grant = take_as_ann(&mut world);
    let report = Operation::ReportFailure {
        key: grant.key().clone(),
        fence: grant.fence,
        exit_status: Some(-9),
        reason: "no disk".into(),
    };
    world.execute(RetryIdentity::None, report);
    world.restart();
    let expected = ItemFailure::new(b"ann", Some(-9), "no disk");
    assert_eq!(failure_of(&world, id), Some(expected));
    world.push("a", "new", replacing());
    assert_eq!(failure_of(&world, id), None);
}

#[test]
fn the_release_of_a_failed_item_has_a_reason_and_that_of_a_done_one_has_none() {
    let mut world = World::new();
    let reason_after = |world: &mut World, name, report: fn(&Granted) -> Operation| {
        world.push(name, "data", PushOptions::default());
        let grant = take_as_ann(world);
        world.execute(RetryIdentity::None, report(&grant));
        let mut page = world
            .machine
            .lock_event_page(ZoneId::new(0), None, 100, |_| true);
        let last = page.transitions.pop().unwrap();
        assert_eq!(last.what, LockEventKind::Released);
        last.cause.map(|cause| cause.reason)
    };
    assert_eq!(reason_after(&mut world, "a", done), None);
    let plain = reason_after(&mut world, "b", fail);
    assert_eq!(plain.as_deref(), Some("the attempt failed"));
    let long = |grant: &Granted| Operation::ReportFailure {
        key: grant.key().clone(),
        fence: grant.fence,
        exit_status: Some(3),
        reason: "é".repeat(127),
    };
    let expected = format!("the attempt failed with exit status 3: {}", "é".repeat(108));
    assert_eq!(reason_after(&mut world, "c", long), Some(expected));
}

#[test]
fn an_item_that_was_retried_is_not_dropped_as_failed() {
    let mut world = World::new();
    let once = PushOptions {
        attempts: 1,
        ..PushOptions::default()
    };
    let item = world.push("a", "data", once);
    let remove = || Operation::DropFailedItem {
        queue: queue(),
        item,
    };
    let fail_once = |world: &mut World| {
        let grant = world.take("data");
        world.execute(RetryIdentity::None, fail(&grant));
    };
    fail_once(&mut world);
    world.execute(
        RetryIdentity::None,
        Operation::RetryItem {
            queue: queue(),
            item,
        },
    );
    assert_eq!(world.refusal_of(remove()), Refusal::NoSuchItem);
    fail_once(&mut world);
    assert_eq!(
        world.execute(RetryIdentity::None, remove()),
        Answer::ItemDropped { item }
    );
    assert_eq!(world.items(), []);
}

#[test]
fn the_second_level_keeps_no_failure() {
    let mut world = World::at_level(Level::IN_TIME, Limits::default());
    let id = world.push("a", "old", PushOptions::default());
    let grant = take_as_ann(&mut world);
    world.execute(RetryIdentity::None, fail(&grant));
    assert_eq!(failure_of(&world, id), None);
}

/// The bytes of the log never change.
#[test]
fn the_commands_of_the_third_level_have_golden_bytes() {
    let report = Operation::ReportFailure {
        key: channel("a"),
        fence: Fence::new(6),
        exit_status: Some(-9),
        reason: "no disk".into(),
    };
    let parts = LockSet::one(Key::from_path("leader").unwrap(), Exclusive);
    let claim = Acquire {
        value: Some("10.0.0.7".into()),
        ..Acquire::of(parts, LEASE)
    };
    let operations = [
        ("fail_with_cause", report),
        ("claim_with_value", Operation::Acquire(claim)),
        (
            "drop_failed_item",
            Operation::DropFailedItem {
                queue: queue(),
                item: ItemId::new(5),
            },
        ),
    ];
    let mut world = World::new();
    let lines = operations.map(|(name, operation)| {
        golden_line(name, &world.encode(Validity::ALWAYS, key(1), operation))
    });
    let golden = include_str!("../../../../../tests/vectors/commands_level_3.txt");
    assert_golden(golden, &lines.concat());
}
