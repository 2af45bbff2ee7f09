//! Servers compare the states that equal logs have produced.

use super::members::{hold, is_held};
use super::snapshots::{follower, work};
use super::*;

/// Three servers. One of the followers has a flipped bit in its memory.
fn one_is_odd() -> (World, u64) {
    let mut world = World::new(3);
    world.run(MS * 300);
    let odd = follower(&world);
    world.nodes.get_mut(&odd).unwrap().machine.flip_a_bit();
    (world, odd)
}

/// The servers that stopped because their state differs.
fn odd_ones(world: &World) -> Vec<u64> {
    let mut halts = world.halts.iter();
    assert!(halts.all(|(_, halt)| matches!(halt, HaltReason::StateDiverged { .. })));
    world.halts.iter().map(|(node, _)| *node).collect()
}

#[test]
fn the_odd_one_of_three_stops_and_the_others_serve() {
    let (mut world, odd) = one_is_odd();
    let leader = world.leader();
    work(&mut world, leader, 0, 1);
    world.run(MS * 300);
    assert_eq!(odd_ones(&world), [odd]);
    world.nodes.remove(&odd);
    world.run(MS * 2_000);
    hold(&mut world, leader, "b");
    // After a restart the server reads a correct state from its disk.
    world.start(odd);
    work(&mut world, leader, 1, 1);
    world.run(MS * 2_000);
    assert_eq!(odd_ones(&world), [odd]);
    is_held(&mut world, odd, "b");
}

/// Nothing shows which of the two is right, so both stop and read their states again.
#[test]
fn where_two_are_left_and_differ_both_stop() {
    let (mut world, odd) = one_is_odd();
    let leader = world.leader();
    world.nodes.remove(&(6 - odd - leader));
    work(&mut world, leader, 0, 1);
    world.run(MS * 1_000);
    let mut stopped = odd_ones(&world);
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
