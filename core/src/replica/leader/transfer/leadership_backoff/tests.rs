use super::*;
use crate::base::ids::{Epoch, Round};

/// A server in the preferred location.
const PREFERRED: NodeId = NodeId::new(3);

fn at(seconds: u64) -> HostTime {
    HostTime::from_nanos(seconds * 1_000_000_000)
}

/// Server `node` leads at `second`, under a ballot of its own.
fn record_leader(leader_history: &mut LeaderFailures, node: u64, second: u64) {
    let ballot = Ballot {
        epoch: Epoch::new(1),
        round: Round::new(second + 1),
        node: NodeId::new(node),
    };
    let yields = |before, after| before != PREFERRED && after == PREFERRED;
    leader_history.observe_leader(ballot, true, yields, at(second));
}

/// Server 3 leads at `second`, and no longer leads two seconds later.
fn record_failed_leader(leader_history: &mut LeaderFailures, second: u64) {
    record_leader(leader_history, 3, second);
    record_leader(leader_history, 3, second + 1);
    assert!(
        !leader_history.has_failed_recently(PREFERRED, at(second + 1)),
        "it leads"
    );
    record_leader(leader_history, 1, second + 2);
    assert!(leader_history.has_failed_recently(PREFERRED, at(second + 2)));
}

#[test]
fn a_leader_that_failed_is_avoided_for_a_while_and_longer_each_time() {
    let mut leader_history = LeaderFailures::default();
    let mut second = 0;
    let mut wait = BACKOFF.as_secs();
    for _ in 0..8 {
        record_failed_leader(&mut leader_history, second);
        let until = second + 2 + wait;
        assert!(leader_history.has_failed_recently(PREFERRED, at(until - 1)));
        assert!(!leader_history.has_failed_recently(PREFERRED, at(until)));
        second = until;
        wait = (wait * 2).min(LEADERSHIP_BACKOFF_MAX.as_secs());
    }
    assert_eq!(wait, LEADERSHIP_BACKOFF_MAX.as_secs(), "bounded");
}

#[test]
fn a_failure_is_forgotten_when_nothing_happened_for_as_long_again() {
    let mut leader_history = LeaderFailures::default();
    record_failed_leader(&mut leader_history, 0);
    let late = 2 + 2 * BACKOFF.as_secs();
    record_failed_leader(&mut leader_history, late);
    assert!(!leader_history.has_failed_recently(PREFERRED, at(late + 2 + BACKOFF.as_secs())));
}

#[test]
fn a_failure_is_forgotten_when_its_server_leads_well() {
    let mut leader_history = LeaderFailures::default();
    record_failed_leader(&mut leader_history, 0);
    let again = 2 + BACKOFF.as_secs();
    record_leader(&mut leader_history, 3, again);
    record_leader(&mut leader_history, 3, again + STABLE_LEADERSHIP.as_secs());
    record_leader(
        &mut leader_history,
        1,
        again + STABLE_LEADERSHIP.as_secs() + 1,
    );
    assert!(leader_history.failures.is_empty());
}

#[test]
fn an_heir_that_is_not_elected_failed() {
    let mut leader_history = LeaderFailures::default();
    record_leader(&mut leader_history, 1, 0);
    let ballot = leader_history.last.unwrap().ballot;
    leader_history.on_hand_over(PREFERRED, ballot);
    record_leader(&mut leader_history, 1, 0);
    assert!(!leader_history.has_failed_recently(PREFERRED, at(0)));
    record_leader(&mut leader_history, 1, 2);
    assert!(leader_history.has_failed_recently(PREFERRED, at(2)));
}

#[test]
fn a_leader_that_yields_to_the_preferred_location_did_not_fail() {
    let mut leader_history = LeaderFailures::default();
    record_leader(&mut leader_history, 1, 0);
    record_leader(&mut leader_history, 3, 5);
    assert!(!leader_history.has_failed_recently(NodeId::new(1), at(5)));
    record_leader(&mut leader_history, 2, 7);
    assert!(leader_history.has_failed_recently(PREFERRED, at(7)));
}
