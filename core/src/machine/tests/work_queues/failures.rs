//! What an item keeps of its last failed attempt.

use super::*;
use crate::machine::work_queue::ItemFailure;

fn failure_of(world: &World, id: ItemId) -> Option<ItemFailure> {
    let machine = &world.machine;
    let item = machine.item_numbered(ZoneId::new(0), id).unwrap();
    machine.item_view(item, machine.stamp()).last_failure
}

fn take_as_ann(world: &mut World) -> Granted {
    let mut claim = worker("", ChannelOrder::Oldest, 0);
    claim.holder = Bytes::from_static(b"ann");
    world.granted(Client::None, Operation::Acquire(claim))
}

#[test]
fn the_cause_survives_a_snapshot_and_ends_with_the_data() {
    let mut world = World::new();
    let id = world.push("a", "old", How::default());
    let grant = take_as_ann(&mut world);
    let report = Operation::ReportFailure {
        key: grant.key().clone(),
        fence: grant.fence,
        exit_status: Some(-9),
        reason: "no disk".into(),
    };
    world.ask(Client::None, report);
    world.restart();
    let expected = ItemFailure::new(b"ann", Some(-9), "no disk");
    assert_eq!(failure_of(&world, id), Some(expected));
    world.push("a", "new", replacing());
    assert_eq!(failure_of(&world, id), None);
}

#[test]
fn the_second_level_keeps_no_failure() {
    let mut world = World::at(Level::IN_TIME, Limits::default());
    let id = world.push("a", "old", How::default());
    let grant = take_as_ann(&mut world);
    world.ask(Client::None, fail(&grant));
    assert_eq!(failure_of(&world, id), None);
}

/// The bytes of the log never change.
#[test]
fn the_cause_of_a_failure_and_the_value_of_a_claim_have_golden_bytes() {
    let report = Operation::ReportFailure {
        key: channel("a"),
        fence: Fence::new(6),
        exit_status: Some(-9),
        reason: "no disk".into(),
    };
    let parts = Parts::one(Key::from_path("leader").unwrap(), Exclusive);
    let claim = Acquire::of(parts.with_value(Some("10.0.0.7".into())), LEASE);
    let operations = [
        ("fail_with_cause", report),
        ("claim_with_value", Operation::Acquire(claim)),
    ];
    let mut world = World::new();
    let lines = operations.map(|(name, operation)| {
        golden_line(name, &world.encode(Validity::ALWAYS, key(1), operation))
    });
    let golden = include_str!("../../../../../tests/vectors/commands_level_3.txt");
    assert_golden(golden, &lines.concat());
}
