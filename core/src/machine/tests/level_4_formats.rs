//! The commands and records of owners, taints and rates, in the log and in snapshots.

use super::handover::{adopt, release_at_least, with_owner};
use super::limit_claims::{job, rates::set_rate};
use super::snapshots::{WrittenSnapshot, restore_forged};
use super::taints::{taint, taint_prefix, tolerating, wait_for, wait_for_any};
use super::work_queues::{assert_golden, golden_line};
use super::*;
use alloc::string::String;

/// A machine with each new kind of record and an unfinished review, and the commands that led to it.
pub(super) fn world_and_commands() -> (World, String) {
    let limits = Limits {
        expiry_batch: 1,
        ..Limits::default()
    };
    let mut world = World::at_level(Level::VERSION_0_3, limits);
    let first = world.granted(RetryIdentity::None, lease("cron")).fence;
    let operations = [
        ("adopt", adopt("cron", first)),
        ("at_least", release_at_least("cron", first.next(), 5000)),
        ("owned", with_owner("ci", lease("d/1"))),
        ("set_rate", set_rate("calls", 2, 60_000)),
        ("counted", job("repo=\"web\"")),
        ("taint", taint(path("d/2"), "broken=screen")),
        ("skipping", wait_for_any()),
        ("waiting", with_owner("cd", wait_for("d/1"))),
        ("tolerating", tolerating("freeze=audit", wait_for("d/1"))),
        ("taint_prefix", taint_prefix("d/", "freeze=audit")),
    ];
    let mut lines = String::new();
    for (id, (name, operation)) in (1..).zip(operations) {
        let command = world.encode(Validity::ALWAYS, key(id), operation);
        lines += &golden_line(name, &command);
        let events = world.apply_entry(EntryKind::Batch, &[command]);
        let Some(Event::Answered { answer, .. }) = events.first() else {
            panic!("{name}: {events:?}");
        };
        assert!(!matches!(answer, Answer::Refused(_)), "{name}: {answer:?}");
    }
    assert!(!world.machine.taint_reviews.is_empty());
    (world, lines)
}

#[test]
fn the_bytes_are_the_golden_ones() {
    let (mut world, commands) = world_and_commands();
    let snapshot = WrittenSnapshot::from_machine(&mut world.machine).bytes();
    world.restart();
    let golden = include_str!("../../../../tests/vectors/level_4.txt");
    assert_golden(golden, &(commands + &golden_line("snapshot", &snapshot)));
}

#[test]
fn a_snapshot_with_a_wrong_byte_is_refused_or_is_a_possible_state() {
    let mut world = world_and_commands().0;
    let bytes = WrittenSnapshot::from_machine(&mut world.machine).bytes();
    assert_eq!(restore_forged(&bytes), None);
    for at in 0..bytes.len() {
        let mut forged = bytes.to_vec();
        forged[at] ^= 1;
        restore_forged(&forged);
    }
}
