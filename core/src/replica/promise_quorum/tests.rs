//! A quorum is a majority of complete promises, and it chooses the value of the highest ballot.

use super::*;
use crate::base::ids::{Epoch, Round};
use alloc::vec;
use bytes::Bytes;
use proptest::prelude::*;
use std::string::String;

fn ballot(round: u64) -> Ballot {
    Ballot {
        epoch: Epoch::new(1),
        round: Round::new(round),
        node: NodeId::new(1),
    }
}

fn entry(text: &str) -> Entry {
    let command = Bytes::copy_from_slice(text.as_bytes());
    Entry::new(EntryKind::Batch, ClusterTime::from_nanos(5), &[command])
}

fn report(slot: u64, round: u64, text: &str) -> AcceptedReport {
    AcceptedReport {
        slot: Slot::new(slot),
        ballot: ballot(round),
        entry: entry(text),
    }
}

fn whole_promise(decided: u64, reports: Vec<AcceptedReport>) -> PromisePart {
    promise_part(1, None, decided, reports)
}

fn observed_time(round: u64, stamp: u64) -> ObservedTime {
    ObservedTime {
        ballot: ballot(round),
        stamp: ClusterTime::from_nanos(stamp),
    }
}

fn promise_part(
    first: u64,
    next: Option<u64>,
    decided: u64,
    reports: Vec<AcceptedReport>,
) -> PromisePart {
    PromisePart {
        first: Slot::new(first),
        next: next.map(Slot::new),
        decided: Slot::new(decided),
        observed: observed_time(1, 3),
        started: LeadershipStart::default(),
        reports,
    }
}

fn tally() -> PromiseTally {
    PromiseTally::new(ballot(9), 2, Slot::new(1))
}

fn quorum_of(pieces: Vec<(u64, PromisePart)>) -> Option<PromiseQuorum> {
    let mut tally = tally();
    for (node, piece) in pieces {
        tally.add_part(NodeId::new(node), piece);
    }
    tally.try_into_quorum().ok()
}

fn text_of(entry: &Entry) -> String {
    entry
        .commands()
        .map(|command| String::from_utf8(command.to_vec()).unwrap())
        .collect()
}

#[test]
fn one_voter_twice_is_no_quorum() {
    assert!(
        quorum_of(vec![
            (1, whole_promise(0, vec![])),
            (1, whole_promise(0, vec![]))
        ])
        .is_none()
    );
    assert!(
        quorum_of(vec![
            (1, whole_promise(0, vec![])),
            (2, whole_promise(0, vec![]))
        ])
        .is_some()
    );
}

#[test]
fn half_a_promise_is_none() {
    let first = promise_part(1, Some(2), 0, vec![report(1, 1, "a")]);
    let last = promise_part(2, None, 0, vec![report(2, 1, "b")]);
    assert!(quorum_of(vec![(1, whole_promise(0, vec![])), (2, first.clone())]).is_none());
    assert!(quorum_of(vec![(1, whole_promise(0, vec![])), (2, last.clone())]).is_none());
    let chosen = quorum_of(vec![(1, whole_promise(0, vec![])), (2, last), (2, first)]).unwrap();
    assert_eq!(chosen.entries_to_repropose().len(), 2);
}

/// A promise says which slots were decided in between. No other slot may be missing.
#[test]
fn parts_cover_every_slot_whatever_was_decided_in_between() {
    let old = promise_part(11, Some(12), 10, vec![report(11, 1, "a")]);
    let far = promise_part(17, None, 15, vec![report(17, 1, "b")]);
    assert!(
        quorum_of(vec![
            (1, whole_promise(0, vec![])),
            (2, old.clone()),
            (2, far)
        ])
        .is_none()
    );
    let near = promise_part(16, None, 15, vec![report(16, 1, "b")]);
    let chosen = quorum_of(vec![(1, whole_promise(0, vec![])), (2, old), (2, near)]).unwrap();
    assert_eq!(
        (chosen.base_slot(), chosen.last_slot()),
        (Slot::new(15), Slot::new(16))
    );
}

#[test]
fn what_is_missing_is_told_and_what_was_told_is_no_news() {
    let mut tally = tally();
    let voter = NodeId::new(2);
    let missing = |tally: &PromiseTally| tally.first_missing_slot(voter).map(Slot::get);
    assert_eq!(missing(&tally), Some(1));
    assert!(
        !tally.add_part(voter, promise_part(4, Some(6), 0, vec![])),
        "behind a hole"
    );
    assert_eq!(missing(&tally), Some(1));
    assert!(tally.add_part(voter, promise_part(1, Some(4), 0, vec![])));
    assert_eq!(missing(&tally), Some(6));
    assert!(
        !tally.add_part(voter, promise_part(1, Some(4), 0, vec![])),
        "twice"
    );
    assert!(
        !tally.add_part(voter, promise_part(1, Some(2), 0, vec![])),
        "less"
    );
    assert_eq!(missing(&tally), Some(6));
    assert!(tally.add_part(voter, promise_part(6, None, 0, vec![])));
    assert_eq!(missing(&tally), None);
    tally.discard_voter_promise(voter);
    assert_eq!(missing(&tally), Some(1));
}

#[test]
fn the_highest_ballot_wins_and_not_the_longest_log() {
    let longest = whole_promise(0, vec![report(1, 1, "old"), report(2, 1, "old too")]);
    let highest = whole_promise(0, vec![report(1, 2, "new")]);
    let chosen = quorum_of(vec![(1, longest), (2, highest)]).unwrap();
    let texts: Vec<String> = chosen.entries_to_repropose().iter().map(text_of).collect();
    assert_eq!(texts, ["new", "old too"]);
}

#[test]
fn a_hole_is_filled_with_nothing() {
    let chosen = quorum_of(vec![
        (1, whole_promise(0, vec![report(2, 1, "b")])),
        (2, whole_promise(0, vec![])),
    ]);
    let chosen = chosen.unwrap();
    let kinds: Vec<EntryKind> = chosen
        .entries_to_repropose()
        .iter()
        .map(Entry::kind)
        .collect();
    assert_eq!(kinds, [EntryKind::Noop, EntryKind::Batch]);
}

/// F7: a voter that has decided more no longer reports those slots. So it means nothing that
/// another voter does not report them either.
#[test]
fn nothing_is_proposed_at_or_below_what_any_promiser_decided() {
    let behind = whole_promise(100, vec![report(101, 1, "x")]);
    let ahead = whole_promise(128, vec![report(129, 2, "y")]);
    let chosen = quorum_of(vec![(1, behind), (2, ahead)]).unwrap();
    assert_eq!(chosen.base_slot(), Slot::new(128));
    assert_eq!(chosen.most_complete_voter(), Some(NodeId::new(2)));
    assert_eq!(chosen.entries_to_repropose().len(), 1);
}

#[test]
fn agreed_time_begins_where_a_voter_heard_it_last() {
    let chosen = quorum_of(vec![
        (1, whole_promise(0, vec![report(1, 1, "a")])),
        (2, whole_promise(0, vec![])),
    ]);
    assert_eq!(
        chosen.unwrap().start_time(),
        ClusterTime::from_nanos(5),
        "the entry's, above the promises'"
    );
}

/// A leader that was cut off continued alone for a while. Grants under the next leader would lose
/// the time by which its clock was ahead.
#[test]
fn of_two_leaders_time_the_later_ballots_counts() {
    let deposed = PromisePart {
        observed: observed_time(1, 900),
        ..whole_promise(0, vec![])
    };
    let later = PromisePart {
        observed: observed_time(2, 700),
        ..whole_promise(0, vec![])
    };
    let chosen = quorum_of(vec![(1, deposed), (2, later)]).unwrap();
    assert_eq!(chosen.start_time(), ClusterTime::from_nanos(700));
}

/// A leader that was cut off wrote two entries alone. The next leader started at the slot of the
/// first one. So the second one can't have been decided, and its time was never in this log.
#[test]
fn what_a_deposed_leader_wrote_above_the_next_ones_start_is_void() {
    let two = |started: u64| {
        let deposed = whole_promise(4, vec![report(5, 1, "alone"), report(6, 1, "alone too")]);
        let later = PromisePart {
            started: LeadershipStart {
                ballot: ballot(2),
                slot: Slot::new(started),
            },
            ..whole_promise(4, vec![report(5, 2, "start")])
        };
        let chosen = quorum_of(vec![(1, deposed), (2, later)]).unwrap();
        let texts: Vec<String> = chosen.entries_to_repropose().iter().map(text_of).collect();
        (texts, chosen.last_slot().get())
    };
    for started in [5, 6] {
        assert_eq!(two(started), (vec!["start".into()], 5));
    }
    // Decided entries after a gap are reported under the promised ballot, whichever leader started
    // since.
    let started = LeadershipStart {
        ballot: ballot(10),
        slot: Slot::new(5),
    };
    let decided = PromisePart {
        started,
        ..whole_promise(4, vec![report(5, 9, "decided")])
    };
    let chosen = quorum_of(vec![(1, decided), (2, whole_promise(4, vec![]))]).unwrap();
    assert_eq!(chosen.last_slot(), Slot::new(5));
    // The leader found the second entry, and proposed both again.
    let both = vec!["start".into(), "alone too".into()];
    assert_eq!(two(7), (both, 6));
}

proptest! {
    #[test]
    fn the_order_of_promises_does_not_matter(
        one in prop::collection::vec((1..6_u64, 1..4_u64), 0..5),
        two in prop::collection::vec((1..6_u64, 1..4_u64), 0..5),
        decided in (0..3_u64, 0..3_u64),
    ) {
        let reports = |found: &[(u64, u64)]| {
            found.iter().map(|(slot, round)| report(*slot, *round, "v")).collect::<Vec<_>>()
        };
        let a = (1, whole_promise(decided.0, reports(&one)));
        let b = (2, whole_promise(decided.1, reports(&two)));
        let ab = quorum_of(vec![a.clone(), b.clone()]).unwrap();
        let ba = quorum_of(vec![b, a]).unwrap();
        prop_assert_eq!(ab.base_slot(), ba.base_slot());
        prop_assert_eq!(ab.entries_to_repropose(), ba.entries_to_repropose());
        prop_assert_eq!(ab.base_slot(), Slot::new(decided.0.max(decided.1)));
    }

    #[test]
    fn reached_is_what_so_many_have(mut values in prop::collection::vec(0..9_u64, 1..8), quorum in 1..8_usize) {
        let all = values.clone();
        let level = quorum_value(&mut values, quorum);
        let have = all.iter().filter(|value| **value >= level).count();
        prop_assert!(have >= quorum.min(all.len()) || level == 0);
        prop_assert!(all.iter().filter(|value| **value > level).count() < quorum);
    }
}

/// A voter that crashed between two parts may have lost what the second part would have repeated,
/// and may report something else instead.
#[test]
fn parts_of_two_starts_of_a_voter_do_not_mix() {
    let mut tally = tally();
    tally.add_part(NodeId::new(1), whole_promise(0, vec![]));
    tally.add_part(
        NodeId::new(2),
        promise_part(2, None, 0, vec![report(6, 2, "f")]),
    );
    tally.discard_voter_promise(NodeId::new(2));
    tally.add_part(
        NodeId::new(2),
        promise_part(1, Some(2), 0, vec![report(1, 1, "a")]),
    );
    assert!(tally.try_into_quorum().is_err());
}

/// What an earlier leader left above a stop-sign is void (rule 28).
#[test]
fn phase_1_ends_at_a_stop_sign() {
    let seat = crate::config::Seat {
        node: NodeId::new(1),
        role: crate::config::Role::Voter,
    };
    let next = crate::config::Membership::new(Epoch::new(2), Slot::new(1), vec![seat]);
    let sign = Entry::new(
        EntryKind::Stop,
        ClusterTime::ZERO,
        &[next.unwrap().encode()],
    );
    let stopped = AcceptedReport {
        entry: sign,
        ..report(1, 2, "")
    };
    let left = whole_promise(0, vec![stopped, report(2, 1, "left")]);
    let chosen = quorum_of(vec![(1, left), (2, whole_promise(0, vec![]))]).unwrap();
    assert_eq!(chosen.entries_to_repropose().len(), 1);
    assert_eq!(chosen.entries_to_repropose()[0].kind(), EntryKind::Stop);
}
