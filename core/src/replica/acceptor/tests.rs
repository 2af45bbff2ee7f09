//! An acceptor takes what a later leader proposes again, however much earlier leaders left
//! undecided.

use super::*;
use crate::base::ids::Boot;
use crate::replica::durable_state::{RecoveredEntry, RecoveredState};
use crate::replica::election::candidate::PreVoteRound;
use crate::replica::tests::{ballot, entry, start};
use crate::replica::{LogWindow, ReplicaBounds};
use alloc::vec;

/// Server 1 of three. It accepted slots 1 to `open` under ballot 1.3, and promised no other ballot.
/// Its leaders may leave `open_slots` slots undecided.
fn acceptor(open: u64, open_slots: usize) -> Replica {
    let accepted = |slot| RecoveredEntry {
        slot: Slot::new(slot),
        ballot: Some(ballot(1, 3)),
        entry: entry(slot),
    };
    let recovered = RecoveredState {
        boot: Boot::new(1),
        promised: ballot(1, 3),
        accepted: (1..=open).map(accepted).collect(),
        ..RecoveredState::default()
    };
    let mut replica = start(recovered);
    let bounds = ReplicaBounds {
        open_slots,
        ..ReplicaBounds::default()
    };
    replica.set_bounds(LogWindow::default(), bounds);
    replica
}

fn receive(replica: &mut Replica, message: Message) -> Vec<Effect> {
    let mut out = Vec::new();
    let (from, boot) = (NodeId::new(2), Boot::new(1));
    replica.on_message(HostTime::ZERO, from, boot, message, &mut out);
    out
}

fn accept(first: u64, count: u64, commit: u64) -> Message {
    Message::Accept {
        ballot: ballot(2, 2),
        base: Slot::new(0),
        first: Slot::new(first),
        entries: (first..first + count).map(entry).collect(),
        commit: Slot::new(commit),
    }
}

/// Sends accepts of leader 2, and returns up to which slot the server accepted them.
fn send_accepts(replica: &mut Replica, first: u64, count: u64) -> Slot {
    let message = accept(first, count, 0);
    let upto = |effect| match effect {
        Effect::Send {
            message: Message::Accepted { upto, .. },
            ..
        } => Some(upto),
        _ => None,
    };
    let reported = receive(replica, message).into_iter().find_map(upto);
    reported.expect("the leader is told")
}

fn promise(replica: &mut Replica) {
    let ballot = ballot(2, 2);
    receive(
        replica,
        Message::Prepare {
            ballot,
            from: Some(Slot::new(1)),
            goes_on: false,
        },
    );
    replica.on_promise_durable(HostTime::ZERO, ballot, &mut Vec::new());
}

#[test]
fn what_is_open_already_takes_no_more_room() {
    let mut replica = acceptor(50, 2);
    promise(&mut replica);
    assert_eq!(send_accepts(&mut replica, 1, 50), Slot::new(50));
    assert_eq!(
        send_accepts(&mut replica, 51, 1),
        Slot::new(50),
        "that is new"
    );
}

#[test]
fn an_empty_log_takes_as_much_as_two_leaders_may_leave_open() {
    let mut replica = acceptor(0, 2);
    promise(&mut replica);
    assert_eq!(send_accepts(&mut replica, 1, 9), Slot::new(4));
}

/// The leader takes all nine entries for sent, so its report of the decided ones comes after a gap.
#[test]
fn a_full_log_has_room_for_the_entries_that_it_asks_for() {
    let mut replica = acceptor(0, 2);
    promise(&mut replica);
    assert_eq!(send_accepts(&mut replica, 1, 9), Slot::new(4));
    receive(&mut replica, accept(10, 0, 4));
    assert_eq!(send_accepts(&mut replica, 5, 5), Slot::new(8));
}

#[test]
fn a_promise_is_told_in_parts_that_fit_a_frame() {
    let mut replica = acceptor(9, 9);
    let bytes = entry(1).bytes().len();
    let bounds = ReplicaBounds {
        batch_bytes: 2 * bytes,
        ..ReplicaBounds::default()
    };
    replica.set_bounds(LogWindow::default(), bounds);
    let part_from = |from| {
        let piece = replica.build_promise_part(Slot::new(from), 2 * bytes);
        let next = piece.next.map(Slot::get);
        (piece.first.get(), next, piece.reports.len())
    };
    assert_eq!(part_from(0), (1, Some(3), 2));
    assert_eq!(part_from(2), (2, Some(4), 2), "from where it is asked for");
    assert_eq!(part_from(9), (9, None, 1));
    assert_eq!(part_from(10), (10, None, 0), "there is nothing more");
}

/// The server is asked again for a promise that it gave before a restart. It followed no leader
/// under that ballot, and its log tells whose time it knows. Where no accept is left, it may have
/// followed any leader up to there.
#[test]
fn a_restarted_acceptor_reports_whose_time_it_followed() {
    let reported_ballot = |followed| {
        let mut replica = start(RecoveredState {
            boot: Boot::new(2),
            promised: ballot(2, 2),
            followed,
            ..RecoveredState::default()
        });
        let prepare = Message::Prepare {
            ballot: ballot(2, 2),
            from: Some(Slot::new(1)),
            goes_on: false,
        };
        let observed = |effect| match effect {
            Effect::Send {
                message: Message::Promise { observed, .. },
                ..
            } => Some(observed.ballot),
            _ => None,
        };
        receive(&mut replica, prepare)
            .into_iter()
            .find_map(observed)
    };
    assert_eq!(reported_ballot(Some(ballot(1, 3))), Some(ballot(1, 3)));
    assert_eq!(reported_ballot(None), Some(ballot(2, 2)));
}

/// An attempt that makes progress needs this server's patience, even if it asked for votes itself
/// in the meantime.
#[test]
fn a_server_that_asked_for_votes_follows_a_promised_candidate_that_makes_progress() {
    let mut replica = acceptor(0, 2);
    promise(&mut replica);
    let polling = PreVoteRound::new(ballot(3, 1), HostTime::ZERO);
    replica.role = Role::Polling(polling);
    let prepare = |goes_on| Message::Prepare {
        ballot: ballot(2, 2),
        from: None,
        goes_on,
    };
    receive(&mut replica, prepare(false));
    assert!(
        matches!(replica.role, Role::Polling(_)),
        "that was said before"
    );
    receive(&mut replica, prepare(true));
    assert!(matches!(replica.role, Role::Following));
}

/// This server never promised the ballot that chose the other value. The value came as decided,
/// after a gap, and then the server restarted.
#[test]
fn an_acceptor_that_knows_another_decision_does_not_acknowledge_an_old_leader() {
    let decided = |slot| RecoveredEntry {
        slot: Slot::new(slot),
        ballot: None,
        entry: entry(7),
    };
    let mut replica = start(RecoveredState {
        boot: Boot::new(2),
        promised: ballot(2, 2),
        accepted: vec![decided(2)],
        ..RecoveredState::default()
    });
    let message = Message::Accept {
        ballot: ballot(2, 2),
        base: Slot::new(0),
        first: Slot::new(1),
        entries: vec![entry(1), entry(2)],
        commit: Slot::new(0),
    };
    let effects = receive(&mut replica, message);
    let is_report = |effect: &Effect| {
        matches!(
            effect,
            Effect::Send { .. } | Effect::ConflictingValues { .. }
        )
    };
    assert!(!effects.iter().any(is_report), "{effects:?}");
}
