//! The times that follow the election timeout, and servers whose values differ.

use super::members::apply_change;
use super::slow_disks::leader_changes;
use super::*;
use crate::config::ElectionTimeout;

fn timeout(ms: u64) -> Change {
    Change::ElectionTimeout(ElectionTimeout::from_ms(ms).unwrap())
}

/// Three servers of which the first leads.
fn cluster(timeout_ms: u64) -> World {
    let mut world = World::new(3);
    world.run(MS * 1_000);
    apply_change(&mut world, 1, timeout(timeout_ms));
    world.notes.clear();
    world
}

fn claim(world: &mut World, node: u64) -> Tag {
    world.submit(node, RetryIdentity::None, acquire("a", 0))
}

fn is_granted(world: &mut World, node: u64, within_ms: u32) -> bool {
    let tag = claim(world, node);
    world.run(MS * within_ms);
    matches!(world.answer(tag), Answer::Granted(_))
}

#[test]
fn the_setting_needs_the_fifth_level() {
    let mut world = levels::upgraded_from(Level::VERSION_0_3);
    world.disks.get_mut(&3).unwrap().loses_level = true;
    world.run(MS * 1_000);
    let request = members::change(&world, timeout(1_000));
    let tag = world.submit(1, RetryIdentity::None, request);
    world.run(MS * 50);
    let reply = world.reply(tag);
    assert!(matches!(reply, Some(Reply::Failed(Failure::Invalid(why))) if why.contains("upgrade")));
}

#[test]
fn a_silent_leader_is_replaced_after_the_latest_timeout_also_by_restarted_servers() {
    for (before, ms) in [(150, 1_000), (5_000, 150)] {
        let mut world = cluster(before);
        apply_change(&mut world, 2, timeout(u64::from(ms)));
        for node in [2, 3] {
            world.start(node);
            world.run(MS * 200);
        }
        world.nodes.remove(&1);
        world.run(MS * (ms - 50));
        assert_eq!(leader_changes(&world), 0);
        world.run(MS * 100);
        assert_eq!(leader_changes(&world), 1);
    }
}

#[test]
fn a_broken_connection_to_the_leader_starts_an_election_at_once() {
    let mut world = cluster(5_000);
    world.nodes.remove(&1);
    let peer = NodeId::new(1);
    for node in [2, 3] {
        world.step(node, Input::Link { peer, up: false });
    }
    world.run(MS * 150);
    assert_eq!(leader_changes(&world), 1);
}

#[test]
fn a_leader_that_ends_soon_after_its_election_is_replaced_at_once() {
    let mut world = cluster(5_000);
    let peer = NodeId::new(2);
    world.step(1, Input::HandOver { to: Some(peer) });
    world.run(MS * 500);
    assert_eq!(world.leader(), 2);
    world.nodes.remove(&2);
    for node in [1, 3] {
        world.step(node, Input::Link { peer, up: false });
    }
    world.run(MS * 200);
    assert_eq!(world.leaders().len(), 1);
}

#[test]
fn an_isolated_leader_stops_serving_then_steps_down_and_then_sends_clients_away() {
    let mut world = cluster(1_000);
    world.isolate(1);
    for (ms, serves, leads, refuses) in [
        (1_900, true, true, false),
        (200, false, true, false),
        (800, false, true, false),
        (200, false, false, false),
        (2_100, false, false, false),
        (300, false, false, true),
    ] {
        world.run(MS * ms);
        let node = &world.nodes[&1];
        assert_eq!(node.replica.is_served_by_leader(), serves);
        assert_eq!(node.replica.is_leader(), leads);
        assert_eq!(node.lacks_leader(), refuses);
    }
}

#[test]
fn a_follower_relies_on_a_leader_that_it_does_not_hear_for_two_timeouts() {
    let mut world = cluster(1_000);
    world.cut.push((1, 3));
    world.run(MS * 1_900);
    assert!(world.nodes[&3].replica.is_served_by_leader());
    world.run(MS * 200);
    assert!(!world.nodes[&3].replica.is_served_by_leader());
}

#[test]
fn a_stalled_leader_waits_longer_and_then_lets_another_server_lead() {
    let mut world = cluster(3_000);
    world.is_lost = |from, message| from == 1 && matches!(message, Message::Accept { .. });
    claim(&mut world, 1);
    world.run(MS * 4_800);
    assert_eq!(world.leader(), 1);
    world.run(MS * 2_900);
    assert_eq!(world.nodes[&1].view().role, "follower");
    world.run(MS * 400);
    assert_ne!(world.leader(), 1);
}

#[test]
fn a_pause_during_a_sync_is_no_reason_for_a_transfer_but_a_slow_or_hung_disk_is() {
    for (sync_ms, syncs, stays) in [(900, 1, true), (1_200, 1, false), (500, 5, false)] {
        let mut world = cluster(1_000);
        world.slow_disk(1, MS * sync_ms);
        for _ in 0..syncs {
            claim(&mut world, 2);
            world.run(MS * (sync_ms + 100));
        }
        assert_eq!(leader_changes(&world) == 0, stays, "{sync_ms}");
    }
}

#[test]
fn a_transfer_waits_for_a_paused_successor() {
    let mut world = cluster(1_000);
    let paused = world.nodes.remove(&2).unwrap();
    world.run(MS * 300);
    let to = Some(NodeId::new(2));
    world.step(1, Input::HandOver { to });
    world.run(MS * 500);
    world.nodes.insert(2, paused);
    world.run(MS * 200);
    assert_eq!(world.leader(), 2);
}

#[test]
fn a_transfer_prefers_a_successor_that_answers() {
    for (silent, other) in [(2, 3), (3, 2)] {
        let mut world = cluster(5_000);
        world.nodes.remove(&silent);
        world.run(MS * 1_000);
        world.step(1, Input::HandOver { to: None });
        world.run(MS * 200);
        assert_eq!(world.leader(), other);
    }
}

#[test]
fn no_request_waits_for_a_successor_whose_process_has_ended() {
    let mut world = cluster(5_000);
    let peer = NodeId::new(2);
    world.nodes.remove(&2);
    world.step(1, Input::Link { peer, up: false });
    world.run(MS * 1_000);
    world.step(1, Input::HandOver { to: Some(peer) });
    assert!(is_granted(&mut world, 1, 200));
}

#[test]
fn distant_servers_elect_a_leader_and_end_a_lease_on_time() {
    for one_way_ms in [125, 300] {
        let mut world = cluster(1_000);
        world.set_link_latency(MS * one_way_ms);
        world.nodes.remove(&1);
        world.run(MS * 5_000);
        let leader = world.leader();
        assert!(is_granted(&mut world, leader, 9_990));
        let early = claim(&mut world, leader);
        world.run(MS * 20);
        assert!(is_granted(&mut world, leader, 1_500));
        assert!(matches!(world.answer(early), Answer::Refused(_)));
    }
}

#[test]
fn distant_servers_change_their_voters_under_load() {
    let mut world = cluster(1_000);
    world.set_link_latency(MS * 400);
    let node = NodeId::new(3);
    let request = members::change(&world, Change::Remove { node });
    world.submit(1, RetryIdentity::None, request);
    for _ in 0..30 {
        claim(&mut world, 1);
        world.run(MS * 100);
    }
    assert_eq!(world.nodes[&1].config.epoch().get(), 2);
}

/// Server 1 is cut off before it learns that the timeout is lowered. Server 2 has replaced it.
fn with_deposed_leader_of_higher_timeout() -> World {
    let mut world = cluster(5_000);
    world.isolate(1);
    let peer = NodeId::new(1);
    for node in [3, 2] {
        world.step(node, Input::Link { peer, up: false });
    }
    world.run(MS * 200);
    apply_change(&mut world, 2, timeout(150));
    assert_eq!(world.leaders(), [1, 2]);
    world
}

#[test]
fn a_deposed_leader_with_a_higher_timeout_answers_no_read() {
    let mut world = with_deposed_leader_of_higher_timeout();
    let read = world.submit(1, RetryIdentity::None, ClientRequest::Read(Query::Config));
    world.run(MS * 1_000);
    assert!(world.nodes[&1].replica.is_leader_with_quorum());
    assert_eq!(world.reply(read), None);
}

#[test]
fn a_deposed_leader_with_a_higher_timeout_brings_no_time_back() {
    let mut world = with_deposed_leader_of_higher_timeout();
    // Only the time of server 1 goes on.
    world.isolate(2);
    world.run(MS * 4_000);
    claim(&mut world, 1);
    world.cut.clear();
    world.isolate(1);
    world.run(MS * 500);
    assert!(is_granted(&mut world, 2, 10));
    world.cut.clear();
    world.run(MS * 500);
    let to = Some(NodeId::new(1));
    world.step(2, Input::HandOver { to });
    world.run(MS * 9_480);
    assert_eq!(world.leader(), 1);
    assert!(!is_granted(&mut world, 1, 200));
    assert!(is_granted(&mut world, 1, 10));
}
