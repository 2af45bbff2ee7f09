use super::HelloRefusalLog;
use tenure_core::base::ids::{ClusterId, NodeId};
use tenure_core::config::{Config, Member};
use tenure_core::wire::peer::HelloRefusal;
use tenure_host::HostError;

/// A configuration in which servers 1 to `voters` vote. `me` may be one of them.
fn config(voters: u64, me: u64) -> Config {
    let member = |node| Member {
        node: NodeId::new(node),
        ..Member::default()
    };
    let members = (1..=voters).map(member).collect();
    let config = Config::new(ClusterId([1; 16]), NodeId::new(1), members).expect("it is right");
    let (shared, membership) = (config.shared().clone(), config.membership().clone());
    Config::with_membership(NodeId::new(me), shared, membership)
}

fn refused(at: &[u64], refusal: HelloRefusal) -> HelloRefusalLog {
    let at = at.iter().map(|node| (NodeId::new(*node), refusal));
    HelloRefusalLog {
        refused_by: at.collect(),
        ..HelloRefusalLog::default()
    }
}

fn removed(node: u64) -> HelloRefusal {
    HelloRefusal::Removed {
        node: NodeId::new(node),
    }
}

#[test]
fn one_voter_that_lies_removes_no_member_and_those_that_never_voted_even_less() {
    assert!(
        refused(&[1], removed(3))
            .fatal_error(&config(3, 3))
            .is_none()
    );
    assert!(
        refused(&[1, 2], removed(5))
            .fatal_error(&config(5, 5))
            .is_none()
    );
    let strangers = refused(&[1, 7, 8, 9], removed(3));
    assert!(strangers.fatal_error(&config(3, 3)).is_none());
}

#[test]
fn a_server_that_no_quorum_would_have_knows_that_it_is_removed() {
    for (voters, me, at) in [
        (3, 3, &[1, 2][..]),
        (5, 5, &[1, 2, 4]),
        (2, 2, &[1]),
        (1, 4, &[1]),
    ] {
        let verdict = refused(at, removed(me)).fatal_error(&config(voters, me));
        assert!(
            matches!(verdict, Some(HostError::Removed(_))),
            "{verdict:?}"
        );
    }
}

/// Another server is at the member's address. If all members have moved, this server must keep
/// running to learn their new addresses.
#[test]
fn a_wrong_address_stops_no_server() {
    let (expected, found) = (NodeId::new(3), NodeId::new(1));
    let elsewhere = HelloRefusal::NotMe { expected, found };
    let (expected, found) = (ClusterId([1; 16]), ClusterId([2; 16]));
    let other_cluster = HelloRefusal::Cluster { expected, found };
    for refusal in [elsewhere, other_cluster] {
        let refusals = refused(&[1, 2], refusal);
        assert!(refusals.fatal_error(&config(3, 3)).is_none(), "{refusal}");
    }
}

/// The log of the new member is still at the beginning, when other servers voted.
#[test]
fn a_joining_server_believes_the_current_voters() {
    let (began, today) = (config(1, 4), config(3, 4));
    let seen = |membership: &Config| {
        let shared = today.shared().clone();
        Config::with_membership(NodeId::new(4), shared, membership.membership().clone())
    };
    let refusals = refused(&[2, 3], removed(4));
    let verdict = refusals.fatal_error(&seen(&began));
    assert!(
        matches!(verdict, Some(HostError::Removed(_))),
        "{verdict:?}"
    );
    assert!(
        refused(&[3], removed(4))
            .fatal_error(&seen(&began))
            .is_none()
    );
}

#[test]
fn a_joining_server_waits_until_it_is_known_and_approved() {
    let node = NodeId::new(4);
    let unknown = HelloRefusal::UnknownMember { node };
    let waits = HelloRefusal::NotApproved { node };
    for refusal in [unknown, waits] {
        let refusals = refused(&[1, 2, 3], refusal);
        assert!(refusals.fatal_error(&config(3, 4)).is_none(), "{refusal}");
    }
    // A server that is a member according to its own configuration has another one than the voters.
    let verdict = refused(&[1, 2, 3], unknown).fatal_error(&config(4, 4));
    assert!(matches!(verdict, Some(HostError::Failed(_))), "{verdict:?}");
}

#[test]
fn logging_about_foreign_servers_is_bounded() {
    let mut refusals = HelloRefusalLog::default();
    for node in 0..1000 {
        assert!(refusals.mark_logged(NodeId::new(node), Some(removed(node))));
    }
    assert!(refusals.logged.len() <= super::LOGGED_MAX);
    assert!(!refusals.mark_logged(NodeId::new(999), Some(removed(999))));
}
