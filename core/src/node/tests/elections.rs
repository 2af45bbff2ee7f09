//! There is soon one leader, and soon another one after it fails.

use super::*;
use alloc::vec;

#[test]
fn three_new_servers_elect_the_first_at_once() {
    let mut world = World::new(3);
    world.run(MS * 10);
    assert_eq!(world.leader(), 1);
    assert_eq!(world.nodes[&3].view().leader, Some(NodeId::new(1)));
}

#[test]
fn one_server_leads_itself_at_once() {
    let mut world = World::new(1);
    world.run(MS);
    assert_eq!(world.leader(), 1);
}

#[test]
fn a_leader_stays() {
    let mut world = World::new(3);
    world.run(MS * 10_000);
    assert_eq!(world.leader(), 1);
    let leader_count = world
        .notes
        .iter()
        .filter(|(_, note)| matches!(note, OperatorEvent::Leading { .. }))
        .count();
    assert_eq!(leader_count, 1, "no other server ever led");
}

#[test]
fn a_cut_off_leader_is_replaced_and_stops() {
    let mut world = World::new(3);
    world.run(MS * 10);
    world.isolate(1);
    world.run(MS * 1000);
    assert_eq!(world.leader(), 2, "the old one stopped leading");
    world.cut.clear();
    world.run(MS * 1000);
    assert_eq!(world.leader(), 2, "its return disturbs no leader");
}

#[test]
fn a_broken_connection_to_the_leader_is_a_hint() {
    let mut world = World::new(3);
    world.run(MS * 500);
    world.isolate(1);
    for node in [2, 3] {
        world.step(
            node,
            Input::Link {
                peer: NodeId::new(1),
                up: false,
            },
        );
    }
    world.run(MS * 100);
    assert!(world.leaders().contains(&2), "within 100 ms, not after T_e");
}

#[test]
fn two_followers_do_not_keep_a_dead_leader_alive() {
    let mut world = World::new(3);
    world.run(MS * 500);
    world.nodes.remove(&1);
    world.run(MS * 400);
    assert_eq!(world.leader(), 2);
}

#[test]
fn without_a_quorum_no_server_leads() {
    let mut world = World::new(3);
    world.run(MS * 500);
    world.nodes.remove(&2);
    world.nodes.remove(&3);
    world.run(MS * 600);
    assert!(world.leaders().is_empty());
}

#[test]
fn restarted_servers_elect_again_under_a_higher_ballot() {
    let mut world = World::new(3);
    world.run(MS * 500);
    let before = world.nodes[&1].view().ballot;
    for node in 1..=3 {
        world.start(node);
    }
    world.net.clear();
    world.run(MS * 1000);
    let leader = world.leader();
    assert!(world.nodes[&leader].view().ballot > before);
}

#[test]
fn a_restart_under_the_same_leader_is_no_loss() {
    let mut world = World::new(3);
    world.run(Duration::from_secs(2));
    let leader = world.leader();
    let follower = leader % 3 + 1;
    world.nodes.remove(&follower);
    world.run(Duration::from_millis(50));
    world.start(follower);
    world.run(Duration::from_secs(2));
    let reverted =
        |(_, note): &&(u64, OperatorEvent)| matches!(note, OperatorEvent::Reverted { .. });
    assert_eq!(world.notes.iter().find(reverted), None);
    // The follower's vote counts: without the third server, it and the leader are the quorum.
    let third = 6 - leader - follower;
    world.isolate(third);
    let before = world.nodes[&leader].view().decided;
    world.run(Duration::from_secs(2));
    let tag = world.submit(leader, RetryIdentity::None, acquire("a", 0));
    world.run(Duration::from_secs(1));
    assert!(world.nodes[&leader].view().decided > before, "{tag:?}");
}

#[test]
fn a_leader_whose_disk_hangs_hands_over() {
    let mut world = World::new(3);
    world.run(MS * 500);
    world.hung = Some(1);
    let tag = world.submit(2, RetryIdentity::None, acquire("a", 0));
    world.run(MS * 100);
    assert!(
        matches!(world.answer(tag), Answer::Granted(_)),
        "the followers' disks decide it"
    );
    world.run(MS * 3000);
    assert_ne!(world.leader(), 1);
    let tag = world.submit(2, RetryIdentity::None, acquire("b", 0));
    world.run(MS * 100);
    assert!(matches!(world.answer(tag), Answer::Granted(_)));
}

/// It would lead without knowing the locks until it has caught up.
#[test]
fn a_server_that_lags_far_behind_gets_no_pre_vote() {
    let mut world = World::new(3);
    world.run(MS * 500);
    for number in 0..=limits::OPEN_SLOTS_MAX {
        world.submit(1, RetryIdentity::None, acquire("a", 0));
        if number % 100 == 0 {
            world.run(MS);
        }
    }
    world.run(MS * 100);
    world.isolate(1);
    world.isolate(3);
    world.run(MS * 500);
    let view = world.nodes[&2].view();
    let (ballot, decided) = (view.promised.next_for(NodeId::new(3)), view.decided);
    let mut is_granted = |decided| {
        world.net.clear();
        let (from, boot) = (NodeId::new(3), world.nodes[&3].id_and_boot().1);
        let message = Message::PreVote { ballot, decided };
        let pre_vote = Input::Peer {
            from,
            boot,
            message,
        };
        world.step(2, pre_vote);
        let replies = world.net.iter().filter_map(|(_, _, _, sent)| match sent {
            Message::PreVoteReply { granted, .. } => Some(*granted),
            _ => None,
        });
        replies.last().expect("it is answered")
    };
    assert!(!is_granted(Slot::new(1)));
    assert!(is_granted(decided));
}

/// Schedule F10b: small messages arrive, so the leader's pings are answered, and it would win
/// again.
#[test]
fn a_leader_whose_accepts_vanish_leaves_it_to_others() {
    let mut world = World::new(3);
    world.run(MS * 500);
    assert_eq!(world.leader(), 1);
    // The other servers wait before they become candidates.
    world.is_lost = |from, message| match message {
        Message::Accept { .. } => from == 1,
        Message::PreVote { .. } => from != 1,
        _ => false,
    };
    let tag = world.submit(1, RetryIdentity::None, acquire("a", 0));
    world.run(MS * 2600);
    assert_eq!(world.nodes[&1].view().role, "follower");
    world.is_lost = |from, message| from == 1 && matches!(message, Message::Accept { .. });
    world.run(MS * 1000);
    assert_ne!(world.leader(), 1);
    assert!(matches!(world.answer(tag), Answer::Granted(_)));
}

/// A candidate with the promise of `voter` alone, which has failed since.
fn promise_to_failed_candidate(world: &mut World, candidate: u64, voter: u64) -> Ballot {
    let ballot = world.nodes[&voter]
        .view()
        .promised
        .next_for(NodeId::new(candidate));
    let prepare = Input::Peer {
        from: NodeId::new(candidate),
        boot: world.nodes[&candidate].id_and_boot().1,
        message: Message::Prepare {
            ballot,
            from: Some(Slot::new(1)),
            goes_on: false,
        },
    };
    world.step(voter, prepare);
    ballot
}

#[test]
fn a_voter_that_promised_in_vain_has_a_leader_again_though_nothing_is_asked() {
    let mut world = World::new(3);
    world.run(MS * 500);
    let promised = promise_to_failed_candidate(&mut world, 2, 3);
    world.run(MS * 200);
    let view = world.nodes[&1].view();
    assert_eq!(view.role, "leader", "the candidate has its time");
    assert!(view.ballot < promised);
    world.run(MS * 300);
    assert_eq!(world.leader(), 1);
    assert!(world.nodes[&1].view().ballot > promised);
    assert_eq!(world.nodes[&3].view().leader, Some(NodeId::new(1)));
}

#[test]
fn a_leader_that_stands_again_is_a_new_one_to_its_followers() {
    let mut world = World::new(3);
    world.run(MS * 500);
    let follow_count = |world: &World| {
        let leader = Some(NodeId::new(1));
        let follow_count = world.notes.iter();
        follow_count
            .filter(|(node, note)| *node == 2 && *note == OperatorEvent::Following { leader })
            .count()
    };
    let before = follow_count(&world);
    promise_to_failed_candidate(&mut world, 2, 3);
    world.run(MS * 500);
    assert_eq!(
        follow_count(&world),
        before + 1,
        "what it may have lost is asked again"
    );
}

#[test]
fn a_voter_that_promised_in_vain_and_hears_the_leader_from_others_only() {
    let mut world = World::new(3);
    world.run(MS * 500);
    let promised = promise_to_failed_candidate(&mut world, 2, 3);
    world.cut.extend([(1, 3), (3, 1)]);
    world.run(MS * 500);
    assert_eq!(world.leader(), 1);
    assert!(world.nodes[&1].view().ballot > promised);
    assert_eq!(world.nodes[&3].view().leader, Some(NodeId::new(1)));
}

/// Servers, with the time that a sync of each disk takes, and the time that a message takes, in ms.
struct SlowCluster {
    syncs: &'static [u32],
    one_way: u32,
}

impl SlowCluster {
    const fn new(syncs: &'static [u32], one_way: u32) -> Self {
        Self { syncs, one_way }
    }

    /// Servers that have just started, and have never had a leader.
    fn world(&self) -> World {
        let mut world = World::new(self.syncs.len() as u64);
        world.set_link_latency(MS * self.one_way);
        world
    }

    fn slow_down(&self, world: &mut World) {
        let disks = (1..).zip(self.syncs);
        for (node, sync) in disks.filter(|(_, sync)| **sync > 0) {
            world.slow_disk(node, MS * *sync);
        }
    }

    /// Asserts that `world` elects a leader within `most_ms`, and that it stays.
    fn assert_elects(&self, world: &mut World, most_ms: u32) {
        let Self { syncs, one_way } = self;
        let case = alloc::format!("syncs of {syncs:?} ms, {one_way} ms apart");
        let before = world.now;
        while world.leaders().is_empty() {
            world.run(MS * 20);
            let took = world.now.since(before);
            assert!(
                took <= MS * most_ms,
                "no server leads after {took:?}: {case}"
            );
        }
        let reigns = count_elections_in(world, MS * 8_000);
        assert_eq!(reigns, 0, "the leader is deposed: {case}");
        world.leader();
    }
}

/// How many elections were won while `time` passed.
fn count_elections_in(world: &mut World, time: Duration) -> usize {
    world.notes.clear();
    world.run(time);
    let leads = |(_, note): &&(u64, OperatorEvent)| matches!(note, OperatorEvent::Leading { .. });
    world.notes.iter().filter(leads).count()
}

/// A promise takes four syncs. An election takes a promise of the candidate and one of a voter, and
/// may begin with promises to candidates that fail.
#[test]
fn slow_disks_elect_a_leader_after_the_death_of_one() {
    let cases = [
        (SlowCluster::new(&[0, 0, 75], 0), 1_000),
        (SlowCluster::new(&[0, 0, 150], 0), 1_500),
        (SlowCluster::new(&[0, 375, 0], 10), 3_500),
        (SlowCluster::new(&[25, 25, 25], 0), 1_000),
        (SlowCluster::new(&[500, 500, 500], 0), 8_000),
        (SlowCluster::new(&[75, 75, 75], 20), 2_000),
        (SlowCluster::new(&[60, 60, 60], 50), 2_000),
        (SlowCluster::new(&[125, 125, 125], 50), 3_000),
        (SlowCluster::new(&[0, 75, 500, 200, 0], 0), 3_000),
        (SlowCluster::new(&[0, 150, 200, 200, 150], 35), 4_000),
    ];
    for (slow, most_ms) in cases {
        let mut world = slow.world();
        world.run(MS * 1_000);
        slow.slow_down(&mut world);
        let first = world.leader();
        world.nodes.remove(&first);
        slow.assert_elects(&mut world, most_ms);
    }
}

#[test]
fn the_slow_disks_of_the_last_majority_of_five_elect_a_leader() {
    let cases = [
        (SlowCluster::new(&[0, 0, 75, 0, 0], 0), 1_500),
        (SlowCluster::new(&[0, 0, 200, 5, 75], 10), 3_000),
        (SlowCluster::new(&[0, 0, 5, 25, 500], 0), 5_000),
        (SlowCluster::new(&[0, 0, 150, 150, 150], 50), 3_000),
    ];
    for (slow, most_ms) in cases {
        let mut world = slow.world();
        world.run(MS * 1_000);
        slow.slow_down(&mut world);
        for node in [1, 2] {
            world.nodes.remove(&node);
        }
        slow.assert_elects(&mut world, most_ms);
    }
}

#[test]
fn slow_disks_elect_a_leader_at_the_first_start() {
    let cases = [
        (SlowCluster::new(&[150, 0, 0], 0), 1_500),
        (SlowCluster::new(&[0, 150, 150], 20), 1_500),
        (SlowCluster::new(&[200, 200, 200], 50), 4_000),
        (SlowCluster::new(&[5, 500, 0, 200, 500], 35), 3_000),
        (SlowCluster::new(&[150, 150, 150, 150, 150], 10), 3_000),
    ];
    for (slow, most_ms) in cases {
        let mut world = slow.world();
        slow.slow_down(&mut world);
        slow.assert_elects(&mut world, most_ms);
    }
}

#[test]
#[ignore = "slow"]
fn a_leader_whose_disk_becomes_slow_leaves_the_lead_to_a_faster_one() {
    for one_way in [0, 25, 50] {
        let slow = SlowCluster::new(&[200, 1, 1], one_way);
        let mut world = slow.world();
        world.run(MS * 1_000);
        assert_eq!(world.leader(), 1);
        slow.slow_down(&mut world);
        for name in ["a", "b", "c", "d", "e"] {
            let tag = world.submit(2, RetryIdentity::None, acquire(name, 0));
            world.run(MS * 1_000);
            assert!(matches!(world.answer(tag), Answer::Granted(_)));
        }
        world.run(MS * 5_000);
        assert_ne!(world.leader(), 1, "{one_way} ms apart");
        assert_eq!(count_elections_in(&mut world, MS * 10_000), 0, "it stays");
    }
}

/// The voter's disk was busy for longer than the voter's timeout. Without a new timeout the voter
/// would become a candidate at once.
#[test]
fn a_voter_waits_for_its_candidate_once_its_promise_is_durable() {
    let slow = SlowCluster::new(&[0, 0, 100], 10);
    let mut world = slow.world();
    world.run(MS * 1_000);
    slow.slow_down(&mut world);
    world.nodes.remove(&1);
    let end = world.now.plus(MS * 2_000);
    let has_promised = |world: &World| world.disks[&3].promised.node == NodeId::new(2);
    while world.leaders().is_empty() {
        assert!(world.now < end, "no server leads");
        let role = world.nodes[&3].view().role;
        assert!(!has_promised(&world) || role == "follower", "{role}");
        world.run(MS);
    }
    assert!(has_promised(&world));
}

#[test]
fn a_promise_that_never_ends_holds_up_no_election() {
    let hangs = MS * 3_600_000;
    let mut world = World::new(3);
    world.run(MS * 500);
    world.nodes.remove(&1);
    world.slow_disk(3, hangs);
    world.run(MS * 7_000);
    assert!(world.leaders().is_empty(), "the second is promised nothing");
    world.start(1);
    world.run(MS * 500);
    world.leader();
}

/// Otherwise it would rank first forever, and be the only one that tries.
#[test]
fn a_candidate_whose_promises_are_lost_leaves_it_to_others() {
    let mut world = World::new(3);
    world.run(MS * 500);
    world.nodes.remove(&1);
    world.is_lost = |_, message| match message {
        Message::Promise { ballot, .. } => ballot.node == NodeId::new(2),
        _ => false,
    };
    world.run(MS * 10_000);
    assert_eq!(world.leader(), 3);
}

#[test]
fn the_first_of_new_servers_leaves_it_to_others_too() {
    let mut world = World::new(3);
    world.is_lost = |_, message| match message {
        Message::Promise { ballot, .. } => ballot.node == NodeId::new(1),
        _ => false,
    };
    world.run(MS * 10_000);
    assert_ne!(world.leader(), 1);
}

/// A lost packet delays all packets behind it by 200 ms and more.
#[test]
fn a_link_that_is_silent_for_a_moment_ends_no_try() {
    let slow = SlowCluster::new(&[0, 0, 300], 0);
    let mut world = slow.world();
    world.run(MS * 1_000);
    slow.slow_down(&mut world);
    world.nodes.remove(&1);
    let end = world.now.plus(MS * 3_500);
    while world.now < end {
        world.cut = vec![(3, 2)];
        world.run(MS * 200);
        world.cut.clear();
        world.run(MS * 200);
    }
    assert_eq!(world.leader(), 2);
}

#[test]
fn a_leader_that_stands_again_over_slow_disks_is_elected() {
    let slow = SlowCluster::new(&[150, 150, 150], 20);
    let mut world = slow.world();
    world.run(MS * 1_000);
    slow.slow_down(&mut world);
    promise_to_failed_candidate(&mut world, 2, 3);
    world.run(MS * 5_000);
    assert_eq!(count_elections_in(&mut world, MS * 5_000), 0);
    world.leader();
}
