//! The commands and records of pools and bookings, in the log and in snapshots.

use super::bookings::{api_key, booking, cancel};
use super::device_dispatch::{any_phones, changed};
use super::limit_claims::job_requiring;
use super::snapshots::{WrittenSnapshot, restore_forged};
use super::work_queues::{assert_golden, golden_line};
use super::*;
use crate::config::Change;
use alloc::string::String;

/// A machine with each new kind of record and of unfinished work, and the commands that led to it.
fn world_and_commands() -> (World, String) {
    let mut world = World::with_phones_at(Level::VERSION_0_5, &["d/1", "d/2"], &["*"]);
    world.configure(api_key(3_600_000));
    world.granted(RetryIdentity::None, any_phones(&["d/1", "d/2"], 2));
    world.machine.limits.expiry_batch = 1;
    let operations = [
        ("cancel_booking", cancel(false)),
        ("cancel_pool_booking", cancel(true)),
        ("required_limit", job_requiring("a", "repo=web")),
        ("booking", booking(false)),
        ("pool_booking", booking(true)),
        ("pool", any_phones(&["d/1", "d/2"], 2)),
    ];
    let mut lines = String::new();
    for (id, (name, operation)) in (1..).zip(operations) {
        assert_eq!(operation.required_level(), Level::VERSION_0_5);
        let command = world.encode(Validity::ALWAYS, key(id), operation);
        lines += &golden_line(name, &command);
        world.apply_entry(EntryKind::Batch, &[command]);
    }
    world.execute(
        RetryIdentity::None,
        world.config_command(Change::RemoveUser("ann".into())),
    );
    assert!(!world.machine.sweeps.is_empty() && !world.machine.removed_users.is_empty());
    (world, lines)
}

#[test]
fn the_bytes_are_the_golden_ones() {
    let (mut world, commands) = world_and_commands();
    let snapshot = WrittenSnapshot::from_machine(&mut world.machine).bytes();
    world.restart();
    let golden = include_str!("../../../../tests/vectors/level_6.txt");
    assert_golden(golden, &(commands + &golden_line("snapshot", &snapshot)));
}

#[test]
fn a_snapshot_with_a_wrong_byte_is_refused_or_is_a_possible_state() {
    let bytes = WrittenSnapshot::from_machine(&mut world_and_commands().0.machine).bytes();
    assert_eq!(restore_forged(&bytes), None);
    // The removed user is the first record of this level. The configuration before it has tests of its own.
    let first = bytes.windows(6).position(|it| it == b"\x20\x03\x00ann");
    for at in first.unwrap()..bytes.len() {
        let mut forged = bytes.to_vec();
        forged[at] ^= 1;
        restore_forged(&forged);
    }
}

#[test]
fn an_earlier_level_takes_a_pool_and_the_longest_wait_but_no_booking_or_other_long_wait() {
    let level_of =
        |claim| changed(claim, |it| it.adapt_to_level(Level::VERSION_0_4)).required_level();
    assert_eq!(level_of(any_phones(&["d/1"], 1)), Level::FIRST);
    assert_eq!(level_of(booking(false)), Level::VERSION_0_5);
    assert_eq!(
        level_of(changed(any_phones(&["d/1"], 1), |it| it.wait_ms -= 1)),
        Level::VERSION_0_5
    );
}
