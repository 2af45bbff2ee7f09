//! Members join and leave, and no lock is lost.

use super::*;
use crate::base::ids::Epoch;
use crate::config::{KeyHash, PlannedRole, Role};
use crate::node::input::Admin;
use crate::node::output::{HaltReason, OperatorEvent};
use crate::protocol::command::Configure;
use core::time::Duration;

pub(super) fn change(world: &World, change: Change) -> ClientRequest {
    let node = world.nodes.values().max_by_key(|node| node.view().applied);
    let expect = node
        .unwrap()
        .view()
        .machine
        .shared_config()
        .version()
        .change;
    ClientRequest::Admin(Admin::Configure(Configure {
        expect,
        by: "ann".into(),
        change,
    }))
}

/// Proposes a change at `node`, and asserts that it is made.
pub(super) fn apply_change(world: &mut World, node: u64, config_change: Change) {
    let request = change(world, config_change);
    let tag = world.submit(node, RetryIdentity::None, request);
    world.run(MS * 50);
    let answer = world.answer(tag);
    assert!(matches!(answer, Answer::Configured { .. }), "{answer:?}");
}

fn add(number: u64) -> Change {
    Change::Add(member(number))
}

fn remove(number: u64) -> Change {
    Change::Remove {
        node: NodeId::new(number),
    }
}

/// A server with an empty disk joins. It knows the first configuration of the cluster.
fn start_empty_server(world: &mut World, number: u64) {
    world.disks.insert(number, Disk::default());
    world.start(number);
}

/// Adds an observer, and starts it.
fn add_observer(world: &mut World, number: u64) {
    let observer = Change::Add(Member {
        role: Role::Observer,
        ..member(number)
    });
    apply_change(world, 1, observer);
    start_empty_server(world, number);
}

/// The voters. Asserts that all running servers agree about them.
fn voters(world: &World) -> Vec<u64> {
    let of = |node: &Node| -> Vec<u64> {
        let seats = node.config.membership().seats().iter();
        seats.map(|seat| seat.node.get()).collect()
    };
    let mut seen: Vec<Vec<u64>> = world
        .nodes
        .iter()
        .filter(|(number, _)| !world.halts.iter().any(|(halted, _)| halted == *number))
        .map(|(_, node)| of(node))
        .collect();
    seen.dedup();
    assert_eq!(seen.len(), 1, "{seen:?}");
    seen.remove(0)
}

pub(super) fn hold(world: &mut World, node: u64, name: &str) {
    let tag = world.submit(node, RetryIdentity::None, acquire(name, 0));
    world.run(MS * 100);
    let answer = world.answer(tag);
    assert!(matches!(answer, Answer::Granted(_)), "{answer:?}");
}

pub(super) fn assert_held(world: &mut World, node: u64, name: &str) {
    let tag = world.submit(node, RetryIdentity::None, acquire(name, 0));
    world.run(MS * 100);
    let answer = world.answer(tag);
    assert!(matches!(answer, Answer::Refused(_)), "{answer:?}");
}

pub(super) const A_WHILE: Duration = Duration::from_millis(1_500);

fn cluster_grown_to(to: u64) -> World {
    let mut world = World::new(1);
    world.run(MS * 300);
    hold(&mut world, 1, "a");
    for number in 2..=to {
        apply_change(&mut world, 1, add(number));
        start_empty_server(&mut world, number);
        world.run(A_WHILE);
    }
    world
}

#[test]
fn one_server_grows_to_three() {
    let mut world = cluster_grown_to(3);
    assert_eq!(voters(&world), [1, 2, 3]);
    for node in 1..=3 {
        assert_held(&mut world, node, "a");
        assert_eq!(world.nodes[&node].config.epoch(), Epoch::new(3));
    }
    // Two of the three new voters are enough, without the first server.
    world.nodes.remove(&1);
    world.run(Duration::from_secs(1));
    hold(&mut world, 2, "b");
}

#[test]
fn a_joining_server_that_never_arrives_changes_nothing() {
    let mut world = World::new(3);
    world.run(MS * 300);
    apply_change(&mut world, 1, add(4));
    world.run(A_WHILE);
    assert_eq!(voters(&world), [1, 2, 3]);
    let shared = world.nodes[&1].machine.shared_config().clone();
    let newcomer = shared.member(NodeId::new(4)).unwrap();
    assert_eq!(newcomer.role, Role::Observer);
    assert_eq!(newcomer.next, Some(PlannedRole::Become(Role::Voter)));
    hold(&mut world, 2, "a");
    apply_change(&mut world, 2, remove(4));
    assert_eq!(
        world.nodes[&3]
            .machine
            .shared_config()
            .member(NodeId::new(4)),
        None
    );
}

/// Otherwise it would count as a voter at once, and the failure of one more server would stop the
/// cluster.
#[test]
fn a_member_that_is_off_gets_its_vote_when_it_is_back() {
    let mut world = World::new(3);
    world.run(MS * 300);
    add_observer(&mut world, 4);
    world.run(A_WHILE);
    world.nodes.remove(&4);
    world.run(A_WHILE);
    let vote = Change::Role {
        node: NodeId::new(4),
        role: Role::Voter,
    };
    apply_change(&mut world, 1, vote);
    world.run(A_WHILE * 2);
    assert_eq!(voters(&world), [1, 2, 3]);
    world.start(4);
    world.run(A_WHILE * 4);
    assert_eq!(voters(&world), [1, 2, 3, 4]);
}

#[test]
fn a_dead_member_is_replaced() {
    let mut world = World::new(3);
    world.run(MS * 300);
    hold(&mut world, 1, "a");
    let dead = (1..=3).find(|node| *node != world.leader()).unwrap();
    world.nodes.remove(&dead);
    let leader = world.leader();
    let replace = Change::Replace {
        old: NodeId::new(dead),
        new: member(4),
    };
    apply_change(&mut world, leader, replace);
    start_empty_server(&mut world, 4);
    world.run(A_WHILE);
    let expected: Vec<u64> = (1..=4).filter(|node| *node != dead).collect();
    assert_eq!(voters(&world), expected);
    assert_held(&mut world, 4, "a");
    // The dead server comes back. It is no member any more, and must not disturb the others.
    world.start(dead);
    world.run(A_WHILE);
    assert_eq!(world.leaders().len(), 1);
    hold(&mut world, 4, "b");
}

#[test]
fn a_leader_that_is_removed_steps_down_and_stops() {
    let mut world = World::new(3);
    world.run(MS * 300);
    hold(&mut world, 1, "a");
    let old = world.leader();
    apply_change(&mut world, old, remove(old));
    world.run(A_WHILE);
    assert_eq!(world.halts.len(), 1);
    assert!(matches!(&world.halts[0], (node, HaltReason::Removed { .. }) if *node == old));
    world.nodes.remove(&old);
    let new = world.leader();
    assert_ne!(new, old);
    assert_held(&mut world, new, "a");
    assert_eq!(world.nodes[&new].config.epoch(), Epoch::new(2));
    assert_eq!(voters(&world).len(), 2);
}

#[test]
fn three_shrink_to_one_and_a_restart_knows() {
    let mut world = World::new(3);
    world.run(MS * 300);
    hold(&mut world, 1, "a");
    for number in [3, 2] {
        let leader = world.leader();
        apply_change(&mut world, leader, remove(number));
        world.run(A_WHILE);
        world.nodes.remove(&number);
    }
    assert_eq!(voters(&world), [1]);
    world.start(1);
    world.run(A_WHILE);
    assert_eq!(world.nodes[&1].config.epoch(), Epoch::new(3));
    assert_held(&mut world, 1, "a");
}

#[test]
fn an_observer_has_everything_and_no_vote() {
    let mut world = World::new(3);
    world.run(MS * 300);
    add_observer(&mut world, 4);
    world.run(A_WHILE);
    assert_eq!(voters(&world), [1, 2, 3]);
    hold(&mut world, 4, "a");
    let applied = |node: u64| world.nodes[&node].view().applied;
    assert_eq!(applied(4), applied(1));
    // The observer does not count towards a majority.
    world.nodes.retain(|node, _| [1, 4].contains(node));
    world.run(Duration::from_secs(2));
    assert_eq!(world.leaders(), Vec::<u64>::new().as_slice());
}

#[test]
fn a_quorum_only_member_votes_and_never_leads() {
    let mut world = World::new(3);
    world.run(MS * 300);
    let lesser = Change::Role {
        node: NodeId::new(3),
        role: Role::QuorumOnly,
    };
    apply_change(&mut world, 1, lesser);
    world.run(A_WHILE);
    assert_eq!(world.nodes[&1].config.epoch(), Epoch::new(2));
    let leader = world.leader();
    assert_ne!(leader, 3);
    let other = 3 - leader;
    world.nodes.remove(&leader);
    world.run(Duration::from_secs(1));
    assert_eq!(world.leader(), other);
    hold(&mut world, other, "a");
    world.nodes.remove(&other);
    world.run(Duration::from_secs(2));
    assert!(world.leaders().is_empty(), "it never leads");
}

#[test]
fn the_epoch_is_told_to_operators() {
    let world = cluster_grown_to(2);
    let begun = |note: &&(u64, OperatorEvent)| matches!(note.1, OperatorEvent::Epoch { .. });
    let nodes: Vec<u64> = world
        .notes
        .iter()
        .filter(begun)
        .map(|note| note.0)
        .collect();
    assert_eq!(nodes, [1, 2]);
}

/// Power fails after each step of a change, and the servers continue it after the restart.
#[test]
fn a_change_survives_a_crash_anywhere() {
    for steps in crate::base::test_case_counts::sample_cases(1..60) {
        let mut world = World::new(3);
        world.run(MS * 300);
        hold(&mut world, 1, "a");
        let leader = world.leader();
        let request = change(&world, remove(1 + leader % 3));
        world.submit(leader, RetryIdentity::None, request);
        world.run(MS * steps / 4);
        world.net.clear();
        for node in 1..=3 {
            world.start(node);
        }
        world.run(A_WHILE * 2);
        world
            .nodes
            .retain(|node, _| !world.halts.iter().any(|(halted, _)| halted == node));
        let leader = world.leader();
        assert_held(&mut world, leader, "a");
    }
}

/// A change of permissions makes a server write a hint, even while its next epoch is on the way to
/// the superblock.
#[test]
fn a_server_that_restarts_between_two_epochs_begins_the_next_one() {
    let mut world = World::new(3);
    world.run(MS * 300);
    let leader = world.leader();
    let slow = 1 + leader % 3;
    world.slow_disk(slow, MS * 500);
    apply_change(&mut world, leader, add(4));
    start_empty_server(&mut world, 4);
    let new_key = Change::ApiKey {
        user: "ci".into(),
        hash: KeyHash::of("ci"),
        ttl_ms: 60_000,
        is_only: false,
        right: None,
    };
    world.run(MS * 500);
    apply_change(&mut world, leader, new_key);
    world.run(MS * 300);
    let next = world.nodes[&leader].config.membership().clone();
    let disk = &world.disks[&slow];
    let covers_stop_sign =
        |record: &Record| matches!(record, Record::DecidedHint { upto } if *upto >= next.base());
    assert_eq!(next.epoch(), Epoch::new(2));
    assert!(disk.records.iter().any(covers_stop_sign));
    assert_eq!(disk.membership, None, "the superblock has the first epoch");

    world.start(slow);
    world.run(A_WHILE * 2);
    assert_eq!(voters(&world), [1, 2, 3, 4]);
}

/// All other members are replaced while one is away. Returns the cluster when that member comes
/// back, and its number.
fn all_others_replaced() -> (World, u64) {
    let mut world = World::new(3);
    world.run(MS * 300);
    let away = (1..=3).find(|node| *node != world.leader()).unwrap();
    world.nodes.remove(&away);
    let others: Vec<u64> = (1..=3).filter(|node| *node != away).collect();
    for (old, new) in others.into_iter().zip(4..) {
        let leader = world.leader();
        let replace = Change::Replace {
            old: NodeId::new(old),
            new: member(new),
        };
        apply_change(&mut world, leader, replace);
        start_empty_server(&mut world, new);
        world.run(A_WHILE);
        world.nodes.remove(&old);
        world.run(A_WHILE);
    }
    hold(&mut world, 4, "a");
    world.start(away);
    (world, away)
}

/// The member learns the changes from servers that it does not know.
#[test]
fn a_member_that_was_away_for_long_catches_up_from_unknown_servers() {
    let (mut world, away) = all_others_replaced();
    world.run(A_WHILE);
    assert_eq!(voters(&world).len(), 3);
    assert_held(&mut world, away, "a");
}

/// The only remaining server was waiting for approval when this member last heard of it.
#[test]
fn a_server_that_waited_for_approval_is_followed_once_it_leads() {
    let mut world = World::new(1);
    world.run(MS * 300);
    add_observer(&mut world, 2);
    let secret_hash = [5; 32];
    let invite = Change::Invite {
        secret_hash,
        role: Role::Voter,
        approve: true,
        ttl_ms: 60_000,
    };
    apply_change(&mut world, 1, invite);
    let member = member(3);
    let join = Change::Join {
        secret_hash,
        member,
    };
    apply_change(&mut world, 1, join);
    world.run(A_WHILE);
    world.cut.extend([(1, 2), (2, 1), (2, 3), (3, 2)]);
    let node = NodeId::new(3);
    apply_change(&mut world, 1, Change::Approve { node });
    start_empty_server(&mut world, 3);
    world.run(A_WHILE);
    apply_change(&mut world, 1, remove(1));
    world.run(A_WHILE);
    world.nodes.remove(&1);
    hold(&mut world, 3, "a");
    world.cut.clear();
    world.run(A_WHILE);
    assert_held(&mut world, 2, "a");
}

#[test]
fn an_unknown_server_is_asked_again_if_the_first_request_was_lost() {
    let (mut world, away) = all_others_replaced();
    world.cut.extend([(away, 4), (away, 5)]);
    world.run(A_WHILE);
    world.cut.clear();
    world.run(A_WHILE);
    assert_held(&mut world, away, "a");
}

/// The next voters must have all entries on their disks. Otherwise an epoch could begin that no
/// server can lead.
#[test]
fn a_joining_server_whose_disk_hangs_does_not_block_the_cluster() {
    let mut world = World::new(1);
    world.run(MS * 300);
    add_observer(&mut world, 2);
    world.run(A_WHILE);
    world.hung = Some(2);
    hold(&mut world, 1, "a");
    let vote = Change::Role {
        node: NodeId::new(2),
        role: Role::Voter,
    };
    apply_change(&mut world, 1, vote);
    for name in ["b", "c", "d"] {
        world.run(A_WHILE);
        hold(&mut world, 1, name);
        assert_eq!(world.nodes[&1].config.epoch(), Epoch::new(1));
    }
}

/// Requests that could not be sent to the leader are sent as soon as it is heard again.
#[test]
fn a_follower_that_hears_its_leader_again_resends_at_once() {
    let mut world = World::new(3);
    world.run(MS * 300);
    let leader = world.leader();
    let other = 1 + leader % 3;
    world.cut.extend([(leader, other), (other, leader)]);
    world.run(MS * 100);
    let tag = world.submit(other, RetryIdentity::None, acquire("a", 0));
    world.run(MS * 2_020); // just after a retry
    assert_eq!(world.leader(), leader, "the third one tells of it");
    assert!(world.reply(tag).is_none());
    world.cut.clear();
    world.run(MS * 150);
    assert!(matches!(world.answer(tag), Answer::Granted(_)));
}

/// A new member acknowledges only what its leader proposed. It reports itself how much of the
/// earlier log it has.
#[test]
fn a_joining_server_without_the_earlier_log_gets_no_vote() {
    let mut world = World::new(1);
    world.run(MS * 300);
    hold(&mut world, 1, "a");
    // A leader's base is the slot up to which its log records entries as decided. That is recorded
    // every 256 slots.
    for number in 0..600_u32 {
        world.submit(
            1,
            RetryIdentity::None,
            acquire(&alloc::format!("k{number}"), 0),
        );
        world.run(MS);
    }
    world.start(1);
    world.run(A_WHILE);
    world.learns_nothing = Some(2);
    apply_change(&mut world, 1, add(2));
    start_empty_server(&mut world, 2);
    world.run(A_WHILE);
    hold(&mut world, 1, "b");
    assert_eq!(world.nodes[&1].config.epoch(), Epoch::new(1));
    world.learns_nothing = None;
    world.run(A_WHILE * 4);
    assert_eq!(voters(&world), [1, 2]);
    assert_held(&mut world, 2, "a");
}

/// A leader that waits for a new member accepts proposals again when that member is removed.
#[test]
fn a_member_change_that_is_withdrawn_while_the_leader_waits_blocks_nothing() {
    let mut world = World::new(1);
    world.run(MS * 300);
    apply_change(&mut world, 1, add(2));
    // The removal is on its way to the disk while the new member arrives.
    world.hung = Some(1);
    let back = change(&world, remove(2));
    world.submit(1, RetryIdentity::None, back);
    start_empty_server(&mut world, 2);
    world.run(MS * 200);
    assert!(
        world.nodes[&1].replica.is_ending_epoch(),
        "it waits for server 2"
    );
    world.hung = None;
    let through = world.nodes[&1].replica.appended_and_durable_records().0;
    world.step(1, Input::Durable { through });
    world.run(MS * 100);
    assert!(
        world.nodes[&1]
            .machine
            .shared_config()
            .has_no_planned_change()
    );
    hold(&mut world, 1, "a");
}
