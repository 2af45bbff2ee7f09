//! Which servers take clients.

use super::*;
use crate::base::ids::{ChangeId, ClusterId, Slot};
use crate::base::time::ClusterTime;
use crate::config::{Change, Member, Policy};
use alloc::string::String;
use core::time::Duration;

const QUORUM: usize = 2;

fn at(ms: u64) -> HostTime {
    HostTime::from_nanos(1_000_000_000).plus(Duration::from_millis(ms))
}

fn genesis() -> SharedConfig {
    let member = |node| Member {
        node: NodeId::new(node),
        ..Member::default()
    };
    SharedConfig::genesis(ClusterId([7; 16]), [1, 2, 3].map(member).into()).unwrap()
}

/// The configuration after a change at `slot`.
fn changed(shared: &SharedConfig, slot: u64, members_min: u8) -> SharedConfig {
    let change = Change::Policy(Policy {
        members_min,
        leader_location: String::new(),
    });
    let expect = shared.version().change;
    let at = Slot::new(slot);
    shared
        .apply(at, ClusterTime::ZERO, "", expect, &change)
        .unwrap()
}

fn receive_report(
    peers: &mut PeerReports,
    ms: u64,
    peer: u64,
    config_version: ConfigVersion,
    shared: &SharedConfig,
) {
    peers.on_ping(at(ms), NodeId::new(peer), config_version, shared);
}

#[test]
fn a_server_that_agrees_takes_clients() {
    let shared = changed(&genesis(), 5, 0);
    let mut peers = PeerReports::default();
    assert_eq!(peers.not_ready_reason(at(0), &shared, QUORUM), None);
    receive_report(&mut peers, 0, 2, shared.version(), &shared);
    receive_report(&mut peers, 0, 3, genesis().version(), &shared);
    assert_eq!(peers.not_ready_reason(at(0), &shared, QUORUM), None);
}

#[test]
fn one_that_stays_behind_takes_none_until_it_has_learned() {
    let (old, new) = (genesis(), changed(&genesis(), 5, 0));
    let newer = new.version();
    let mut peers = PeerReports::default();
    for ms in [0, 500, 999] {
        receive_report(&mut peers, ms, 2, newer, &old);
        assert_eq!(peers.not_ready_reason(at(ms), &old, QUORUM), None, "{ms}");
    }
    receive_report(&mut peers, 1000, 2, newer, &old);
    let behind = Some(NotReady::Behind { newer });
    assert_eq!(peers.not_ready_reason(at(1000), &old, QUORUM), behind);
    assert_eq!(peers.not_ready_reason(at(1000), &new, QUORUM), None);
}

#[test]
fn of_two_histories_the_smaller_one_takes_no_clients() {
    let (ours, theirs) = (changed(&genesis(), 5, 0), changed(&genesis(), 5, 1));
    let other = theirs.version();
    let mut peers = PeerReports::default();
    receive_report(&mut peers, 0, 2, other, &ours);
    let forked = Some(NotReady::Forked { other });
    assert_eq!(peers.not_ready_reason(at(0), &ours, QUORUM), forked);
    // With a quorum on the side of this server, the other one is wrong.
    receive_report(&mut peers, 0, 3, ours.version(), &ours);
    assert_eq!(peers.not_ready_reason(at(0), &ours, QUORUM), None);
}

#[test]
fn the_policy_says_how_many_must_be_heard() {
    let shared = changed(&genesis(), 5, 3);
    let mut peers = PeerReports::default();
    let alone = |members| Some(NotReady::Alone { members, wanted: 3 });
    receive_report(&mut peers, 0, 2, shared.version(), &shared);
    assert_eq!(peers.not_ready_reason(at(0), &shared, QUORUM), alone(2));
    receive_report(&mut peers, 0, 3, shared.version(), &shared);
    assert_eq!(peers.not_ready_reason(at(0), &shared, QUORUM), None);
    // Neither a server that is no member counts, nor a peer that has fallen silent.
    receive_report(&mut peers, 400, 9, shared.version(), &shared);
    receive_report(&mut peers, 400, 2, shared.version(), &shared);
    assert_eq!(peers.not_ready_reason(at(500), &shared, QUORUM), alone(2));
}

#[test]
fn a_draining_server_takes_no_clients() {
    let mut peers = PeerReports {
        draining: true,
        ..PeerReports::default()
    };
    let draining = Some(NotReady::Draining);
    assert_eq!(peers.not_ready_reason(at(0), &genesis(), QUORUM), draining);
    let never = ConfigVersion {
        change: ChangeId::new(9),
        hash: 0,
    };
    receive_report(&mut peers, 0, 2, never, &genesis());
    assert_eq!(peers.not_ready_reason(at(0), &genesis(), QUORUM), draining);
}

#[test]
fn one_that_says_something_newer_does_not_stop_a_quorum_that_agrees() {
    let (old, new) = (genesis(), changed(&genesis(), 5, 0));
    let mut peers = PeerReports::default();
    for ms in [0, 1000] {
        receive_report(&mut peers, ms, 2, new.version(), &old);
        receive_report(&mut peers, ms, 3, old.version(), &old);
    }
    assert_eq!(peers.not_ready_reason(at(1000), &old, QUORUM), None);
}

#[test]
fn too_little_company_ends_nothing_that_was_begun() {
    let alone = NotReady::Alone {
        members: 2,
        wanted: 3,
    };
    let session = crate::base::ids::SessionId::new(1);
    let keep_alive = ClientRequest::KeepAlive { session };
    let open = ClientRequest::OpenSession {
        ttl_ms: 1000,
        identifier: bytes::Bytes::new(),
        threads: false,
        grace_ms: None,
    };
    assert!(alone.refuses(&open) && !alone.refuses(&keep_alive));
    assert!(NotReady::Draining.refuses(&open) && NotReady::Draining.refuses(&keep_alive));
    assert!(
        !NotReady::Draining.refuses(&ClientRequest::Servers),
        "operators ask"
    );
}

/// The status and the metrics ask this question to check a user's permission.
#[test]
fn no_state_refuses_the_local_copy_of_the_configuration() {
    let version = genesis().version();
    let request = ClientRequest::Stale(crate::node::input::Query::Config);
    for state in [
        NotReady::Draining,
        NotReady::Drained {
            node: NodeId::new(1),
        },
        NotReady::OnlyVotes,
        NotReady::Behind { newer: version },
        NotReady::Forked { other: version },
        NotReady::Alone {
            members: 1,
            wanted: 2,
        },
        NotReady::OtherGroup,
        NotReady::NewZone,
        NotReady::ZoneMoving,
        NotReady::NoFirstCopy,
    ] {
        assert!(!state.refuses(&request), "{state:?}");
    }
}

#[test]
fn silence_and_lag_may_last_longer_with_a_higher_election_timeout() {
    let timeout = crate::config::ElectionTimeout::from_ms(1_000).unwrap();
    let change = Change::ElectionTimeout(timeout);
    let raised = genesis()
        .apply(
            Slot::new(1),
            ClusterTime::ZERO,
            "",
            Default::default(),
            &change,
        )
        .unwrap();
    let newer = changed(&raised, 5, 0).version();
    let mut peers = PeerReports::default();
    receive_report(&mut peers, 0, 2, newer, &raised);
    let behind = Some(NotReady::Behind { newer });
    for (ms, reason) in [
        (1_849, None),
        (1_850, behind),
        (2_999, behind),
        (3_000, None),
    ] {
        assert_eq!(peers.not_ready_reason(at(ms), &raised, QUORUM), reason);
    }
}
