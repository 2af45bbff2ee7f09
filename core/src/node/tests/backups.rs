//! A server makes a snapshot for a backup.

use super::snapshots::{acquire_locks, follower};
use super::*;
use crate::base::ids::SnapshotId;
use crate::base::limits::BACKUPS_MAX;
use crate::node::output::QueryResult;

fn world() -> World {
    let mut world = World::new(3);
    world.run(MS * 500);
    world
}

fn request_backup(world: &mut World, node: u64) -> Tag {
    world.submit(
        node,
        RetryIdentity::None,
        ClientRequest::Read(Query::Snapshot),
    )
}

fn saved(world: &World, tag: Tag) -> SnapshotId {
    match world.reply(tag) {
        Some(Reply::Read(_, QueryResult::Snapshot(id))) => *id,
        other => panic!("{other:?}"),
    }
}

#[test]
fn a_backup_at_a_follower_that_lags_has_all_that_the_leader_answered() {
    let mut world = world();
    let (leader, follower) = (world.leader(), follower(&world));
    let earlier = request_backup(&mut world, follower);
    world.run(MS * 20);
    world.isolate(follower);
    acquire_locks(&mut world, leader, 0, 5);
    let answered = world.nodes[&leader].machine.applied();
    let tag = request_backup(&mut world, follower);
    world.cut.clear();
    world.run(MS * 2000);
    let id = saved(&world, tag);
    assert!(saved(&world, earlier).slot < answered && answered <= id.slot);
    assert!(world.disks[&follower].snapshots.contains_key(&id));
}

#[test]
fn a_snapshot_that_began_before_the_request_is_not_its_answer() {
    let mut world = world();
    let leader = world.leader();
    let node = world.nodes.get_mut(&leader).unwrap();
    let (tag, old) = (
        Tag {
            conn: 9,
            request: 9,
        },
        node.machine.applied().before(),
    );
    assert!(node.queue_backup_request(tag));
    node.answer_backups(SnapshotId { slot: old, hash: 0 });
    assert_eq!(node.out, []);
}

#[test]
fn an_idle_cluster_makes_no_second_snapshot() {
    let mut world = world();
    let first = request_backup(&mut world, 1);
    world.run(MS * 20);
    world.disks.get_mut(&1).unwrap().lacks_space = true;
    let second = request_backup(&mut world, 1);
    world.run(MS * 20);
    assert_eq!(saved(&world, first), saved(&world, second));
}

#[test]
fn a_full_disk_is_reported() {
    let mut world = world();
    world.disks.get_mut(&1).unwrap().lacks_space = true;
    let tag = request_backup(&mut world, 1);
    world.run(MS * 20);
    assert_eq!(world.reply(tag), Some(&Reply::Failed(Failure::DiskFull)));
}

#[test]
fn a_server_that_is_cut_off_ends_a_backup_that_waits_for_its_disk() {
    let mut world = world();
    let follower = follower(&world);
    world.isolate(follower);
    world.run(MS * 3000);
    let node = world.nodes.get_mut(&follower).unwrap();
    let (conn, request) = (9, 9);
    let tag = Tag { conn, request };
    assert!(node.queue_backup_request(tag));
    node.tick_leader_status();
    let reply = Reply::Failed(Failure::NoQuorum);
    assert_eq!(node.out, [Output::Reply { tag, reply }]);
}

#[test]
fn only_some_requests_wait_and_one_that_left_makes_room() {
    let mut world = world();
    let node = world.nodes.get_mut(&1).unwrap();
    let tag = |request| Tag { conn: 9, request };
    assert!((0..BACKUPS_MAX as u64).all(|number| node.queue_backup_request(tag(number))));
    assert!(!node.queue_backup_request(tag(99)));
    assert_eq!(node.up_to_date_snapshot(), None);
    node.on_caller_disconnected(tag(0), false);
    assert!(node.queue_backup_request(tag(99)));
}
