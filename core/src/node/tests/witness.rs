//! A quorum-only server keeps the log and a snapshot for others, but no locks.

use super::members::{A_WHILE, apply_change, assert_held, hold};
use super::snapshots::{acquire_locks, applied, cluster_without_log_cache, follower};
use super::*;
use crate::base::ids::Fence;
use crate::base::time::TimeOfDay;
use crate::config::Role;
use crate::node::output::{NotReady, QueryResult};
use crate::query::{
    ClaimFilter, HistoryQuery, LiveClaimQuery, LivePart, Scope, SessionQuery, TicketQuery,
};

/// Gives `node` another role, and waits until it has taken effect.
fn set_role(world: &mut World, node: u64, role: Role) {
    let leader = world.leader();
    let node = NodeId::new(node);
    apply_change(world, leader, Change::Role { node, role });
    world.run(A_WHILE);
}

/// Three servers that keep no entries in memory. One of them does not lead, and only votes.
fn cluster_with_witness() -> (World, u64) {
    let mut world = cluster_without_log_cache(CatchUpBudget::default());
    let arbiter = follower(&world);
    set_role(&mut world, arbiter, Role::QuorumOnly);
    assert_eq!(world.nodes[&arbiter].machine.scope(), StateScope::Witness);
    (world, arbiter)
}

/// Its clients do not wait any more, and may ask another server.
#[test]
fn clients_that_wait_at_a_server_that_becomes_one_are_not_cancelled() {
    let mut world = cluster_without_log_cache(CatchUpBudget::default());
    let (leader, arbiter) = (world.leader(), follower(&world));
    hold(&mut world, leader, "a");
    let waits = world.submit(arbiter, RetryIdentity::None, acquire("a", 600_000));
    world.run(MS * 50);
    set_role(&mut world, arbiter, Role::QuorumOnly);
    let unknown = Reply::Failed(Failure::Unknown);
    assert_eq!(world.reply(waits), Some(&unknown));
}

fn newest_snapshot(world: &World, node: u64) -> SnapshotId {
    *world.disks[&node].snapshots.last_key_value().unwrap().0
}

#[test]
fn it_has_no_locks_and_refuses_clients_but_not_operators() {
    let (mut world, arbiter) = cluster_with_witness();
    let leader = world.leader();
    acquire_locks(&mut world, leader, 0, 20);
    world.run(MS * 100);
    let machine = &world.nodes[&arbiter].machine;
    assert_eq!(machine.applied(), world.nodes[&leader].machine.applied());
    assert_eq!((machine.locks_len(), machine.sessions_len()), (0, 0));
    let refused = Reply::Failed(Failure::NotReady(NotReady::OnlyVotes));
    for request in [
        acquire("a", 0),
        ClientRequest::Read(Query::Inspect {
            key: Key::from_path("a").unwrap(),
        }),
        ClientRequest::Stale(Query::Inspect {
            key: Key::from_path("a").unwrap(),
        }),
    ] {
        let tag = world.submit(arbiter, RetryIdentity::None, request);
        assert_eq!(world.reply(tag), Some(&refused));
    }
    let tag = world.submit(
        arbiter,
        RetryIdentity::None,
        ClientRequest::Read(Query::Config),
    );
    world.run(MS * 100);
    assert!(matches!(
        world.reply(tag),
        Some(Reply::Read(_, QueryResult::Config(_)))
    ));
    let policy = Change::Policy(Policy {
        members_min: 1,
        ..Policy::default()
    });
    apply_change(&mut world, arbiter, policy);
}

#[test]
fn it_refuses_the_lists_that_would_be_empty_without_locks() {
    let (mut world, arbiter) = cluster_with_witness();
    let history = |live| {
        let of = Scope::Lock(Key::from_path("a").unwrap());
        ClientRequest::Stale(Query::History(Box::new(HistoryQuery { of, live })))
    };
    let holders = LiveClaimQuery {
        filter: ClaimFilter::default(),
        began: TimeOfDay::ZERO..=TimeOfDay::MAX,
        part: LivePart::Grants(Fence::default()),
        limit: 1,
    };
    let refused = Reply::Failed(Failure::NotReady(NotReady::OnlyVotes));
    for request in [
        ClientRequest::Read(Query::Sessions(SessionQuery::default())),
        ClientRequest::Read(Query::Waiting(TicketQuery::default())),
        history(Some(holders)),
    ] {
        let tag = world.submit(arbiter, RetryIdentity::None, request);
        assert_eq!(world.reply(tag), Some(&refused));
    }
    // Past events come only from its files, which tell what they cover.
    let tag = world.submit(arbiter, RetryIdentity::None, history(None));
    world.run(MS * 100);
    assert!(matches!(world.reply(tag), Some(Reply::Read(..))));
}

#[test]
fn it_keeps_a_peers_snapshot_and_lets_its_log_go() {
    let (mut world, arbiter) = cluster_with_witness();
    let leader = world.leader();
    acquire_locks(&mut world, leader, 0, 100);
    world.run(Duration::from_secs(3));
    let stored = newest_snapshot(&world, arbiter);
    assert_eq!(
        stored,
        newest_snapshot(&world, leader),
        "the same, byte by byte"
    );
    assert_eq!(
        world.disks[&arbiter].snapshots[&stored],
        world.disks[&leader].snapshots[&stored]
    );
    acquire_locks(&mut world, leader, 100, 100);
    world.run(Duration::from_secs(3));
    let first = world.disks[&arbiter].load(Slot::new(1), Slot::new(1));
    assert!(first.is_empty(), "its log begins later");
    let above = world.disks[&arbiter].load(stored.slot.next(), stored.slot.next());
    assert!(
        !above.is_empty(),
        "no more goes than a snapshot of its own stands for"
    );
    assert_eq!(world.halts, []);
}

/// Schedule F6: the leader's disk fails, and the remaining servers must have the earlier entries.
#[test]
fn a_server_that_was_away_gets_the_entries_that_only_the_witness_has() {
    let (mut world, arbiter) = cluster_with_witness();
    let leader = world.leader();
    let away = 6 - leader - arbiter;
    world.isolate(away);
    acquire_locks(&mut world, leader, 0, 100);
    world.run(Duration::from_secs(3));
    hold(&mut world, leader, "a");
    acquire_locks(&mut world, leader, 100, 100);
    world.run(Duration::from_secs(3));
    let first = world.disks[&arbiter].load(Slot::new(1), Slot::new(1));
    assert!(first.is_empty(), "the log alone would not do");
    world.nodes.remove(&leader);
    world.cut.clear();
    world.run(Duration::from_secs(3));
    assert_eq!(world.leader(), away);
    assert_held(&mut world, away, "a");
}

#[test]
fn the_log_of_a_witness_stays_while_no_server_has_a_snapshot() {
    let (mut world, arbiter) = cluster_with_witness();
    let leader = world.leader();
    acquire_locks(&mut world, leader, 0, 60);
    for node in (1..=3).filter(|node| *node != arbiter) {
        world.disks.get_mut(&node).unwrap().lacks_space = true;
    }
    let before = newest_snapshot(&world, leader).slot.next();
    acquire_locks(&mut world, leader, 60, 100);
    world.run(Duration::from_secs(3));
    let stored = world.disks[&arbiter].load(before, before);
    assert!(!stored.is_empty(), "it may be the only copy");
}

#[test]
fn a_promoted_one_has_all_locks_and_may_lead() {
    let (mut world, arbiter) = cluster_with_witness();
    let leader = world.leader();
    hold(&mut world, leader, "a");
    acquire_locks(&mut world, leader, 0, 120);
    world.run(Duration::from_secs(3));
    set_role(&mut world, arbiter, Role::Voter);
    assert_eq!(world.reopened, [arbiter, arbiter]);
    assert_eq!(world.nodes[&arbiter].machine.scope(), StateScope::Full);
    assert_eq!(applied(&world, arbiter), applied(&world, world.leader()));
    let leader = world.leader();
    world.step(
        leader,
        Input::HandOver {
            to: Some(NodeId::new(arbiter)),
        },
    );
    world.run(A_WHILE);
    assert_eq!(world.leader(), arbiter);
    assert_held(&mut world, arbiter, "a");
}

#[test]
fn a_leader_that_is_to_vote_only_lets_another_one_lead() {
    let mut world = cluster_without_log_cache(CatchUpBudget::default());
    let leader = world.leader();
    hold(&mut world, leader, "a");
    set_role(&mut world, leader, Role::QuorumOnly);
    assert_eq!(world.reopened, [leader]);
    let other = world.leader();
    assert_ne!(other, leader);
    assert_held(&mut world, other, "a");
}

#[test]
fn a_snapshot_that_rots_there_is_fetched_once_more() {
    let (mut world, arbiter) = cluster_with_witness();
    let leader = world.leader();
    acquire_locks(&mut world, leader, 0, 100);
    world.run(Duration::from_secs(3));
    let stored = newest_snapshot(&world, arbiter);
    world
        .disks
        .get_mut(&arbiter)
        .unwrap()
        .snapshots
        .remove(&stored);
    let message = Message::SnapshotGet {
        id: stored,
        index: 0,
    };
    let (from, boot) = world.nodes[&leader].id_and_boot();
    world.step(
        arbiter,
        Input::Peer {
            from,
            boot,
            message,
        },
    );
    world.run(Duration::from_secs(5));
    assert!(
        newest_snapshot(&world, arbiter) >= stored,
        "or another start would find none"
    );
}

#[test]
fn a_removed_witness_leaves_without_fetching_the_locks() {
    let (mut world, arbiter) = cluster_with_witness();
    let leader = world.leader();
    let node = NodeId::new(arbiter);
    apply_change(&mut world, leader, Change::Remove { node });
    world.run(A_WHILE * 2);
    assert_eq!(world.reopened, [arbiter], "it needs no locks to leave");
    let halted = |(node, reason): &(u64, HaltReason)| {
        *node == arbiter && matches!(reason, HaltReason::Removed { .. })
    };
    assert!(world.halts.iter().any(halted));
}
