//! Full disks: which requests are refused, which servers go on, and how the state ends by itself.

use super::snapshots::{acquire_locks, applied, cluster_without_log_cache, follower, release_of};
use super::*;
use crate::node::input::DiskSpace;

const FULL: Reply = Reply::Failed(Failure::DiskFull);

impl World {
    fn report_disk_space(&mut self, node: u64, space: DiskSpace) {
        self.step(node, Input::Space { space });
    }

    /// The disk of the node is full. Records from now on wait for space.
    fn fill_disk(&mut self, node: u64) {
        self.hung = Some(node);
        self.report_disk_space(node, DiskSpace::Full);
    }

    /// Records that waited for space are durable now.
    fn free_disk_space(&mut self, node: u64) {
        self.hung = None;
        let through = self.nodes[&node].replica.appended_and_durable_records().0;
        self.step(node, Input::Durable { through });
        self.report_disk_space(node, DiskSpace::Enough);
    }

    fn record_count(&self, node: u64) -> usize {
        self.disks[&node].records.len()
    }

    fn oldest_slot(&self, node: u64) -> Slot {
        let slots = self.disks[&node].records.iter();
        let slot = |record: &Record| match record {
            Record::Accepted { slot, .. } | Record::Decided { slot, .. } => Some(*slot),
            Record::DecidedHint { .. } => None,
        };
        slots.filter_map(slot).min().unwrap_or_default()
    }
}

#[test]
fn a_low_leader_refuses_what_is_new_and_does_what_was_begun() {
    let mut world = World::new(3);
    world.run(MS * 500);
    let (leader, other) = (world.leader(), follower(&world));
    let held = world.submit(other, RetryIdentity::None, acquire("held", 0));
    world.run(MS * 20);
    world.report_disk_space(leader, DiskSpace::Low);
    let (before, release) = (world.record_count(leader), release_of(&world, held));
    let tag = world.submit(other, RetryIdentity::None, acquire("new", 0));
    assert_eq!(world.reply(tag), Some(&FULL), "forwarded, and refused");
    let tag = world.submit(leader, RetryIdentity::None, acquire("new", 0));
    assert_eq!(world.reply(tag), Some(&FULL));
    assert_eq!(world.record_count(leader), before, "before it was appended");
    let tag = world.submit(other, RetryIdentity::None, release);
    world.run(MS * 20);
    assert!(matches!(world.answer(tag), Answer::Released { .. }));
    // Another server that has space soon leads.
    world.run(MS * 600);
    assert_ne!(world.leader(), leader);
    let tag = world.submit(other, RetryIdentity::None, acquire("new", 0));
    world.run(MS * 20);
    assert!(matches!(world.answer(tag), Answer::Granted(_)));
}

#[test]
fn a_full_follower_accepts_nothing_and_catches_up_once_there_is_room() {
    let mut world = cluster_without_log_cache(CatchUpBudget::default());
    let (leader, full) = (world.leader(), follower(&world));
    world.fill_disk(full);
    let before = world.record_count(full);
    acquire_locks(&mut world, leader, 0, 60);
    assert_eq!(world.leader(), leader, "the others are a quorum");
    assert_eq!(world.record_count(full), before, "it asked for no room");
    let tag = world.submit(full, RetryIdentity::None, acquire("at the full one", 0));
    assert_eq!(world.reply(tag), Some(&FULL));
    world.run(MS * 3000);
    assert_eq!(world.record_count(full), before);

    world.free_disk_space(full);
    world.run(MS * 500);
    assert_eq!(applied(&world, full), applied(&world, leader));
    // The vote of the server counts again.
    let third = 6 - leader - full;
    world.isolate(third);
    let tag = world.submit(full, RetryIdentity::None, acquire("later", 0));
    world.run(MS * 20);
    assert!(matches!(world.answer(tag), Answer::Granted(_)));
}

#[test]
fn a_full_leader_stops_leading_and_a_full_server_is_not_elected() {
    let mut world = World::new(3);
    world.run(MS * 500);
    let leader = world.leader();
    world.fill_disk(leader);
    world.run(MS * 1000);
    let second = world.leader();
    assert_ne!(second, leader);
    world.isolate(second);
    world.run(MS * 3000);
    assert_eq!(world.leaders(), [], "one is cut off and one is full");
    world.free_disk_space(leader);
    world.run(MS * 1000);
    assert_ne!(world.leader(), second);
}

#[test]
fn a_full_cluster_refuses_everything_and_goes_on_when_there_is_room() {
    let mut world = World::new(1);
    world.run(MS * 50);
    world.fill_disk(1);
    let tag = world.submit(1, RetryIdentity::None, acquire("a", 0));
    assert_eq!(world.reply(tag), Some(&FULL));
    world.run(MS * 5000);
    assert_eq!((world.halts.len(), world.reply(tag)), (0, Some(&FULL)));
    world.free_disk_space(1);
    world.run(MS * 50);
    let tag = world.submit(1, RetryIdentity::None, acquire("a", 0));
    world.run(MS * 50);
    assert!(matches!(world.answer(tag), Answer::Granted(_)));
}

#[test]
fn a_snapshot_that_was_given_up_is_tried_again() {
    let mut world = cluster_without_log_cache(CatchUpBudget::default());
    let leader = world.leader();
    world.disks.get_mut(&leader).unwrap().lacks_space = true;
    acquire_locks(&mut world, leader, 0, 30);
    let tried = world.disks[&leader].failed_snapshots;
    assert!(tried > 0 && world.disks[&leader].snapshots.is_empty());
    // No request comes, and no snapshot is due. Only time triggers the attempts, with growing
    // pauses.
    world.run(MS * 64_000);
    let tries = world.disks[&leader].failed_snapshots - tried;
    assert!((4..=8).contains(&tries), "in a minute: {tries}");

    world.disks.get_mut(&leader).unwrap().lacks_space = false;
    world.report_disk_space(leader, DiskSpace::Enough);
    world.run(MS * 50);
    let newest = world.disks[&leader].snapshots.last_key_value().unwrap().0;
    assert_eq!(
        newest.slot,
        applied(&world, leader).0,
        "at once, and of now"
    );
    let count = world.disks[&leader].snapshots.len();
    world.run(MS * 64_000);
    assert_eq!(world.disks[&leader].snapshots.len(), count, "once");
}

#[test]
fn a_low_server_truncates_to_its_newest_snapshot() {
    let mut world = cluster_without_log_cache(CatchUpBudget::default());
    let (leader, low) = (world.leader(), follower(&world));
    acquire_locks(&mut world, leader, 0, 60);
    let newest = |world: &World| world.disks[&low].snapshots.last_key_value().unwrap().0.slot;
    assert!(
        world.oldest_slot(low) < newest(&world),
        "laggards find some log"
    );
    world.report_disk_space(low, DiskSpace::Low);
    assert_eq!(world.oldest_slot(low), newest(&world).next());
    let before = newest(&world);
    let mut from = 100;
    while newest(&world) == before {
        acquire_locks(&mut world, leader, from, 1);
        from += 1;
    }
    assert_eq!(
        world.oldest_slot(low),
        newest(&world).next(),
        "and goes on so"
    );
}
