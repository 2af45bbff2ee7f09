//! A leader is cut off from the network while its connections seem to stay open.

use crate::failover::{Probe, assert_quick, print_durations};
use crate::kill::assert_same_digests;
use std::thread;
use std::time::{Duration, Instant};
use tenure_core::base::ids::NodeId;
use tenure_tests::members::{Members, PATIENCE, State};
use tenure_tests::network::in_network_namespace;

/// How often the leader is cut off. For a measurement set `TENURE_CUTS=20`.
const CUTS: u64 = 4;

/// The other servers get no packets from the leader, and no end of its connections. They elect a
/// new leader and grant locks. When the network is back, the old leader is found again and follows.
/// The test prints the duration of each step, and fails if the first takes seconds.
#[test]
fn a_leader_that_is_cut_off_is_replaced_and_found_again() {
    let name = "partition::a_leader_that_is_cut_off_is_replaced_and_found_again";
    in_network_namespace(name, || {
        let setting = std::env::var("TENURE_CUTS").ok();
        let cuts = setting.map_or(CUTS, |text| text.parse().expect("TENURE_CUTS is a number"));
        let mut members = Members::in_network(3);
        for member in 1..=3 {
            let mut command = members.command(member);
            members.start_with(member, command.env("TENURE_LOG", "info,tenure_tcp=debug"));
        }
        let (mut grants, mut returns) = (Vec::new(), [Vec::new(), Vec::new()]);
        for cut in 1..=cuts {
            // Every second time the cut lasts until all connections to the server are given up.
            let is_long = cut % 2 == 0;
            let (grant, back) = cut_and_heal(&mut members, is_long);
            grants.push(grant);
            returns[usize::from(is_long)].push(back);
        }
        let [short, long] = returns;
        assert_quick("cut, to the next grant", grants);
        print_durations("healed at once, to following", short);
        print_durations("healed when its links were given up, to following", long);
        assert_same_digests(&members, &[1, 2, 3]);
    });
}

/// Cuts off the leader until another one grants a lock. Returns how long that took, and how long
/// the old leader needed to return after its connection was restored.
fn cut_and_heal(members: &mut Members, is_long: bool) -> (Duration, Duration) {
    let old = members.leader(PATIENCE);
    assert_same_digests(members, &[1, 2, 3]);
    wait_for_links_up(members, old);
    let mut probe = Probe::at(members, 1 + old % 3);
    let line_counts = [1, 2, 3].map(|member| members.process(member).line_count());
    members.network().cut(old);
    let grant = probe.next_grant(members);
    let leader = members.leader_except(old, PATIENCE);
    assert_ne!(leader, old);
    if is_long {
        wait_for_links_down(members, old, line_counts);
    }
    members.network().heal(old);
    let healed = Instant::now();
    loop {
        // It reports that it follows, and has applied what was granted without it.
        let state = members.state(old, Duration::from_secs(1));
        let is_back = |state: &State| {
            state
                .leader
                .is_some_and(|now| now != NodeId::new(old as u64))
        };
        let target = members.state(leader, PATIENCE).map(|state| state.applied);
        if state.is_some_and(|state| is_back(&state) && Some(state.applied) >= target) {
            return (grant, healed.elapsed());
        }
        assert!(
            healed.elapsed() < PATIENCE,
            "it is not back: {}",
            members.output()
        );
        thread::park_timeout(Duration::from_millis(5));
    }
}

/// Waits until a member is connected to each other one. After a cut the connections are restored
/// one by one, and only an existing one can be given up.
fn wait_for_links_up(members: &mut Members, member: usize) {
    let begun = Instant::now();
    let is_up = |log: &str, peer: usize| {
        // Both ends may connect at once. Then the second connection is aborted.
        let log = log.lines().filter(|line| !line.contains("aborted"));
        let (made, gone) = (
            format!("connected peer={peer}"),
            format!("server {peer} at"),
        );
        let mut last = log.filter(|line| line.contains(&made) || line.contains(&gone));
        last.next_back().is_some_and(|line| line.contains(&made))
    };
    while !(1..=3)
        .filter(|peer| *peer != member)
        .all(|peer| is_up(&members.process(member).output(), peer))
    {
        assert!(
            begun.elapsed() < PATIENCE,
            "not all are connected: {}",
            members.output()
        );
        thread::park_timeout(Duration::from_millis(5));
    }
}

/// Waits until both ends of each connection to a member have reported that the other is silent.
fn wait_for_links_down(members: &mut Members, cut: usize, offset: [usize; 3]) {
    for (member, offset) in (1..=3).zip(offset) {
        let peers = (1..=3).filter(|peer| member != *peer && (member == cut || *peer == cut));
        for peer in peers {
            let gone = format!("server {peer} at");
            let is_gone = |line: &str| {
                let silent = line.contains(&gone) && line.contains("the peer does not answer");
                silent.then_some(())
            };
            let process = members.process(member);
            process.wait_for_line_after(offset, PATIENCE, "a link to be given up", is_gone);
        }
    }
}
