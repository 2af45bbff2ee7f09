//! The commands and records of counts, taints by name and long leases, in the log and in snapshots.

use super::pools::{any_of, found_by};
use super::snapshots::{WrittenSnapshot, restore_forged};
use super::tag_edits::edit_taints;
use super::work_queues::{assert_golden, golden_line};
use super::*;
use crate::base::limits::{LEASE_MS_MAX, TTL_MS_MAX};
use crate::base::time::TimeOfDay;
use alloc::string::String;

const LONG: Lifetime = Lifetime::Lease {
    ttl_ms: LEASE_MS_MAX,
};

fn operations() -> [(&'static str, Operation); 4] {
    [
        ("long_lease", acquire("d/1", Exclusive, LONG, 0)),
        (
            "edit_taints",
            edit_taints(path("d/2"), "broken=screen", &["old"]),
        ),
        ("count", any_of(&["d/1", "d/2", "d/3"], 2)),
        ("search", found_by(Some(7), any_of(&["d/1", "d/3"], 1))),
    ]
}

/// Adds a counted refusal and a minimum time.
fn add_state_of_the_history(world: &mut World) {
    world
        .machine
        .resume_wall_clock_at(TimeOfDay::from_millis(1_800_000_000_000));
    world.execute(RetryIdentity::None, acquire("d/2", Exclusive, LONG, 0));
    assert_eq!(
        world.machine.unrecorded_refusals(ZoneId::default()).count(),
        1
    );
    let release = Operation::ReleaseAtLeast {
        key: path("cron"),
        fence: world
            .granted(RetryIdentity::None, acquire("cron", Exclusive, LONG, 0))
            .fence,
        at_least_ms: 60_000,
    };
    world.execute(RetryIdentity::None, release);
}

fn commands_and_snapshot() -> (String, Vec<u8>) {
    let mut world = World::at_level(Level::VERSION_0_4, Limits::default());
    let mut lines = String::new();
    for (id, (name, operation)) in (1..).zip(operations()) {
        let command = world.encode(Validity::ALWAYS, key(id), operation);
        lines += &golden_line(name, &command);
        world.apply_entry(EntryKind::Batch, &[command]);
    }
    assert_eq!(world.inspect("d/3").waiting, 2);
    add_state_of_the_history(&mut world);
    (
        lines,
        WrittenSnapshot::from_machine(&mut world.machine).bytes(),
    )
}

#[test]
fn the_bytes_are_the_golden_ones() {
    let (commands, snapshot) = commands_and_snapshot();
    let golden = include_str!("../../../../tests/vectors/level_5.txt");
    assert_golden(golden, &(commands + &golden_line("snapshot", &snapshot)));
}

#[test]
fn a_snapshot_with_a_wrong_byte_is_refused_or_is_a_possible_state() {
    let bytes = commands_and_snapshot().1;
    assert_eq!(restore_forged(&bytes), None);
    for at in 0..bytes.len() {
        let mut forged = bytes.clone();
        forged[at] ^= 1;
        restore_forged(&forged);
    }
}

#[test]
fn no_earlier_server_gets_these_commands() {
    for (name, operation) in operations() {
        assert_eq!(operation.required_level(), Level::VERSION_0_4, "{name}");
    }
    let level = |ttl_ms| renew("a", Fence::new(1), Some(ttl_ms)).required_level();
    assert_eq!(level(TTL_MS_MAX), Level::FIRST);
    assert_eq!(level(TTL_MS_MAX + 1), Level::VERSION_0_4);
}

#[test]
fn the_longest_lease_survives_a_snapshot_and_a_revocation() {
    let mut world = World::new();
    let fence = world
        .granted(RetryIdentity::None, acquire("a", Exclusive, LONG, 0))
        .fence;
    world.execute_with_events(RetryIdentity::None, revoke("a", fence, 0));
    world.restart();
    world.advance(LEASE_MS_MAX - 1);
    assert_eq!(world.inspect("a").holders[0].revoked_ms, Some(1));
    world.advance(1);
    assert_eq!(world.inspect("a").holders, []);
}
