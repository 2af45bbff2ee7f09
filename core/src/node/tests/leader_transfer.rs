//! A leader transfers to a server that is a better leader. Without a majority it accepts no
//! requests.

use super::*;
use crate::config::Change;
use crate::node::input::{Admin, DiskSpace, Proof};
use crate::node::output::{NotReady, TransferReason};
use crate::protocol::command::Configure;

fn cluster_led_for(seconds: u32) -> World {
    let mut world = World::new(3);
    world.run(MS * 1000 * seconds);
    assert_eq!(world.leader(), 1);
    world
}

fn transfer_reasons(world: &World) -> Vec<TransferReason> {
    let reason = |(_, note): &(u64, OperatorEvent)| match note {
        OperatorEvent::HandingOver { why: reason, .. } => Some(*reason),
        _ => None,
    };
    world.notes.iter().filter_map(reason).collect()
}

#[test]
fn an_operator_asks_any_server_for_another_leader() {
    for receiver in 1..=3 {
        let mut world = cluster_led_for(1);
        let to = Some(NodeId::new(3));
        world.step(receiver, Input::HandOver { to });
        world.run(MS * 20);
        assert_eq!(world.leader(), 3, "asked at {receiver}");
        world.run(MS * 5000);
        assert_eq!(world.leader(), 3, "and it stays");
    }
}

#[test]
fn what_arrives_during_a_hand_over_is_answered() {
    let mut world = cluster_led_for(1);
    let before = world.submit(1, RetryIdentity::None, acquire("a", 0));
    world.step(1, Input::HandOver { to: None });
    let during = world.submit(2, RetryIdentity::None, acquire("b", 0));
    world.run(MS * 100);
    assert_ne!(world.leader(), 1);
    assert!(matches!(world.answer(before), Answer::Granted(_)));
    assert!(matches!(world.answer(during), Answer::Granted(_)));
}

#[test]
fn an_unreachable_server_does_not_take_over() {
    let mut world = cluster_led_for(1);
    world.isolate(3);
    world.run(MS * 500);
    let to = Some(NodeId::new(3));
    world.step(1, Input::HandOver { to });
    world.run(MS * 500);
    assert_eq!(world.leader(), 1);
    assert_eq!(
        world.notes.last(),
        Some(&(1, OperatorEvent::KeepsLeading { to }))
    );
}

#[test]
fn a_leader_whose_heir_falls_silent_goes_on() {
    let mut world = cluster_led_for(1);
    world.isolate(3);
    let to = Some(NodeId::new(3));
    world.step(1, Input::HandOver { to });
    let tag = world.submit(1, RetryIdentity::None, acquire("a", 0));
    world.run(MS * 600);
    assert_eq!(world.leader(), 1);
    assert!(
        world
            .notes
            .contains(&(1, OperatorEvent::KeepsLeading { to }))
    );
    assert!(matches!(world.answer(tag), Answer::Granted(_)));
}

#[test]
fn a_message_of_an_earlier_leader_starts_no_election() {
    let mut world = cluster_led_for(1);
    let ballot = world.nodes[&1].view().ballot;
    world.step(1, Input::HandOver { to: None });
    world.run(MS * 1000);
    let leader = world.leader();
    let other = 5 - leader;
    let message = Message::TakeOver { ballot };
    let (from, boot) = (NodeId::new(1), Boot::new(1));
    let late = Input::Peer {
        from,
        boot,
        message,
    };
    world.step(other, late);
    world.run(MS * 1000);
    assert_eq!(world.leader(), leader);
}

#[test]
fn a_leader_that_is_low_on_space_hands_over_and_is_not_elected() {
    let mut world = cluster_led_for(2);
    let space = DiskSpace::Low;
    world.step(1, Input::Space { space });
    world.run(MS * 100);
    assert_eq!(transfer_reasons(&world), [TransferReason::Space]);
    let leader = world.leader();
    assert_ne!(leader, 1);
    world.isolate(leader);
    world.run(MS * 1000);
    assert_eq!(world.leader(), 5 - leader);
}

#[test]
fn a_leader_whose_disk_hangs_hands_over_before_it_stalls() {
    let mut world = cluster_led_for(2);
    world.hung = Some(1);
    world.submit(2, RetryIdentity::None, acquire("a", 0));
    world.run(MS * 400);
    assert_eq!(transfer_reasons(&world), [TransferReason::Disk]);
    assert_ne!(world.leader(), 1);
}

#[test]
fn a_server_that_stops_hands_over_and_leads_no_more() {
    let mut world = cluster_led_for(1);
    world.step(1, Input::Stop);
    world.run(MS * 50);
    assert_eq!(transfer_reasons(&world), [TransferReason::Stops]);
    let leader = world.leader();
    assert_ne!(leader, 1);
    let to = Some(NodeId::new(1));
    world.step(leader, Input::HandOver { to });
    world.run(MS * 500);
    assert_eq!(world.leader(), leader);
}

#[test]
fn a_lone_server_that_stops_reports_that_it_has_no_successor() {
    let mut world = World::new(1);
    world.run(MS * 10);
    world.step(1, Input::Stop);
    let keeps = (1, OperatorEvent::KeepsLeading { to: None });
    assert!(world.notes.contains(&keeps));
}

#[test]
fn the_preferred_location_gets_the_leader_once_all_is_settled() {
    let mut world = World::with_preferred_leader("au.perth", 3, "au.perth.dh4");
    world.isolate(3);
    world.run(MS * 2000);
    assert_eq!(world.leaders(), [1]);
    world.cut.clear();
    world.run(MS * 2000);
    assert_eq!(world.leader(), 1, "not at once");
    world.run(MS * 6000);
    assert_eq!(world.leader(), 3);
    assert_eq!(transfer_reasons(&world), [TransferReason::Location]);
}

/// The disk hangs whenever its server leads, so the server reports good values until then.
#[test]
fn the_preferred_location_is_avoided_for_a_while_once_it_failed() {
    let mut world = World::with_preferred_leader("au.perth", 3, "au.perth.dh4");
    for _ in 0..40_000 / 20 {
        let leads = world.leaders().contains(&3);
        world.hung = leads.then_some(3);
        let receiver = world.leaders().first().copied().unwrap_or(1);
        world.submit(receiver, RetryIdentity::None, acquire("a", 0));
        world.run(MS * 20);
    }
    let moves = transfer_reasons(&world);
    let tried = moves
        .iter()
        .filter(|reason| **reason == TransferReason::Location)
        .count();
    assert_eq!(tried, 1, "half a minute after it was elected: {moves:?}");
    assert_ne!(world.leader(), 3);
}

fn configure(world: &mut World, change: Change) {
    let expect = world.nodes[&1]
        .view()
        .machine
        .shared_config()
        .version()
        .change;
    let by = "ann".into();
    let change = Configure { expect, by, change };
    let tag = world.submit(
        1,
        RetryIdentity::None,
        ClientRequest::Admin(Admin::Configure(change)),
    );
    world.run(MS * 100);
    assert!(matches!(world.answer(tag), Answer::Configured { .. }));
}

#[test]
fn the_preferred_location_is_the_latest_one_in_the_log() {
    let mut world = World::with_preferred_leader("au.perth", 3, "au.perth.dh4");
    world.run(MS * 1000);
    assert_eq!(world.leader(), 3);
    let location = String::from("au.sydney");
    let second = Member {
        location: location.clone(),
        ..member(2)
    };
    let policy = Policy {
        leader_location: location,
        ..Policy::default()
    };
    configure(&mut world, Change::Member(second));
    configure(&mut world, Change::Policy(policy));
    world.run(MS * 6000);
    assert_eq!(world.leader(), 2);
    assert_eq!(transfer_reasons(&world), [TransferReason::Location]);
}

#[test]
fn a_leader_without_a_majority_takes_nothing_on_at_once() {
    let mut world = cluster_led_for(1);
    world.isolate(1);
    world.run(MS * 380);
    let view = world.nodes[&1].view();
    assert_eq!(
        (view.role, view.leader),
        ("leader", None),
        "it still replicates"
    );
    let before = view.accepted;
    let tag = world.submit(1, RetryIdentity::None, acquire("a", 0));
    world.run(MS * 20);
    assert_eq!(world.nodes[&1].view().accepted, before);
    assert_eq!(world.reply(tag), None);
    world.cut.clear();
    world.run(MS * 1000);
    assert!(matches!(world.answer(tag), Answer::Granted(_)));
}

/// Server `at` proposes the change.
fn drain(world: &mut World, at: u64, node: u64, drains: bool) {
    let change = Change::Drain {
        node: NodeId::new(node),
        drains,
    };
    let configure = Configure {
        expect: world.nodes[&at]
            .view()
            .machine
            .shared_config()
            .version()
            .change,
        by: String::new(),
        change,
    };
    let request = ClientRequest::Admin(Admin::Configure(configure));
    let tag = world.submit(at, RetryIdentity::None, request);
    world.run(MS * 100);
    let answer = world.answer(tag);
    assert!(matches!(answer, Answer::Configured { .. }), "{answer:?}");
}

#[test]
fn a_leader_that_drains_hands_over_takes_no_clients_and_is_not_elected() {
    let mut world = cluster_led_for(2);
    let held = world.submit(1, RetryIdentity::None, acquire("a", 0));
    drain(&mut world, 2, 1, true);
    assert_eq!(transfer_reasons(&world), [TransferReason::Drains]);
    let leader = world.leader();
    assert_ne!(leader, 1);
    assert!(matches!(world.answer(held), Answer::Granted(_)));
    let refused = world.submit(1, RetryIdentity::None, acquire("b", 0));
    let node = NodeId::new(1);
    let drained = Reply::Failed(Failure::NotReady(NotReady::Drained { node }));
    assert_eq!(world.reply(refused), Some(&drained));
    let Some(Reply::Decided {
        answer: Answer::Granted(grant),
        token: Some(token),
        ..
    }) = world.reply(held).cloned()
    else {
        panic!("it was free");
    };
    // A client can still release its locks at a drained server.
    let back = ClientRequest::release(Proof::of(&grant, token));
    let back = world.submit(1, RetryIdentity::None, back);
    world.run(MS * 100);
    let released = world.answer(back);
    assert!(matches!(released, Answer::Released { already: false, .. }));
    // No server transfers the lead to the drained one, and that one does not become a candidate.
    let to = Some(node);
    world.step(leader, Input::HandOver { to });
    world.run(MS * 500);
    assert_eq!(world.leader(), leader);
    world.isolate(leader);
    world.run(MS * 1000);
    assert_eq!(world.leader(), 5 - leader);
    world.run(MS * 6000);
    assert_eq!(
        transfer_reasons(&world),
        [TransferReason::Drains],
        "no server returns the leadership to it"
    );
}

#[test]
fn draining_servers_serve_while_no_other_is_there() {
    let mut world = cluster_led_for(3);
    let held = world.submit(3, RetryIdentity::None, acquire("a", 0));
    drain(&mut world, 3, 1, true);
    drain(&mut world, 3, 2, true);
    assert!(matches!(world.answer(held), Answer::Granted(_)));
    world.isolate(3);
    world.run(MS * 2000);
    let leader = world.leader();
    for node in [1, 2] {
        let tag = world.submit(
            node,
            RetryIdentity::None,
            acquire(&alloc::format!("{node}"), 0),
        );
        world.run(MS * 100);
        assert!(matches!(world.answer(tag), Answer::Granted(_)), "{node}");
    }
    world.cut.clear();
    world.run(MS * 3000);
    assert_ne!(world.leader(), leader);
    let refused = world.submit(leader, RetryIdentity::None, acquire("c", 0));
    let node = NodeId::new(leader);
    let drained = Reply::Failed(Failure::NotReady(NotReady::Drained { node }));
    assert_eq!(world.reply(refused), Some(&drained));
}

#[test]
fn a_draining_server_leads_while_no_other_can() {
    let mut world = cluster_led_for(2);
    drain(&mut world, 2, 1, true);
    assert_ne!(world.leader(), 1);
    // One of the other servers is away, and the disk of the other one is full.
    world.isolate(2);
    let space = DiskSpace::Low;
    world.step(3, Input::Space { space });
    world.run(MS * 2000);
    assert_eq!(world.leader(), 1, "to be served outranks it");
    let space = DiskSpace::Enough;
    world.step(3, Input::Space { space });
    world.run(MS * 6000);
    assert_eq!(world.leader(), 3);
    drain(&mut world, 3, 1, false);
    let tag = world.submit(1, RetryIdentity::None, acquire("b", 0));
    world.run(MS * 100);
    assert!(matches!(world.answer(tag), Answer::Granted(_)));
}
