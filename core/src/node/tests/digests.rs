//! Servers compare the states that equal logs have produced.

use super::members::{assert_held, hold};
use super::snapshots::{acquire_locks, follower};
use super::*;

/// Three servers. One of the followers has a flipped bit in its memory.
fn with_diverged_follower() -> (World, u64) {
    let mut world = World::new(3);
    world.run(MS * 300);
    let odd = follower(&world);
    world.nodes.get_mut(&odd).unwrap().machine.corrupt_digest();
    (world, odd)
}

/// The servers that stopped because their state differs.
fn diverged_nodes(world: &World) -> Vec<u64> {
    let mut halts = world.halts.iter();
    assert!(halts.all(|(_, halt)| matches!(halt, HaltReason::StateDiverged { .. })));
    world.halts.iter().map(|(node, _)| *node).collect()
}

#[test]
fn the_odd_one_of_three_stops_and_the_others_serve() {
    let (mut world, odd) = with_diverged_follower();
    let leader = world.leader();
    acquire_locks(&mut world, leader, 0, 1);
    world.run(MS * 300);
    assert_eq!(diverged_nodes(&world), [odd]);
    world.nodes.remove(&odd);
    world.run(MS * 2_000);
    hold(&mut world, leader, "b");
    // After a restart the server reads a correct state from its disk.
    world.start(odd);
    acquire_locks(&mut world, leader, 1, 1);
    world.run(MS * 2_000);
    assert_eq!(diverged_nodes(&world), [odd]);
    assert_held(&mut world, odd, "b");
}

/// Nothing shows which of the two is right, so both stop and read their states again.
#[test]
fn where_two_are_left_and_differ_both_stop() {
    let (mut world, odd) = with_diverged_follower();
    let leader = world.leader();
    world.nodes.remove(&(6 - odd - leader));
    acquire_locks(&mut world, leader, 0, 1);
    world.run(MS * 1_000);
    let mut stopped = diverged_nodes(&world);
    stopped.sort_unstable();
    assert_eq!(stopped, [odd.min(leader), odd.max(leader)]);
    for node in stopped {
        world.start(node);
    }
    world.run(MS * 2_000);
    let leader = world.leader();
    hold(&mut world, leader, "b");
    assert_eq!(world.halts.len(), 2);
}
