//! One replica, message by message. What it can't take or send at once, it takes or sends in parts.

use super::durable_state::RecoveredState;
use super::message::Proposal;
use super::*;
use crate::base::ids::{ClusterId, Epoch, Round, TraceId};
use crate::base::limits::PROPOSALS_MAX;
use crate::config::Member;
use crate::entry::EntryKind;
use crate::replica::message::LeaderBeat;
use alloc::vec;
use core::time::Duration;

pub(super) fn ballot(round: u64, node: u64) -> Ballot {
    Ballot {
        epoch: Epoch::new(1),
        round: Round::new(round),
        node: NodeId::new(node),
    }
}

pub(super) fn entry(slot: u64) -> Entry {
    let word = Bytes::copy_from_slice(&slot.to_le_bytes());
    Entry::new(EntryKind::Batch, ClusterTime::ZERO, &[word])
}

/// Server 1 of three, with what its disk has.
pub(super) fn start(recovered: RecoveredState) -> Replica {
    let member = |number| Member {
        node: NodeId::new(number),
        ..Member::default()
    };
    let members = (1..=3).map(member).collect();
    let config = Config::new(ClusterId([9; 16]), NodeId::new(1), members).unwrap();
    let (seed, now) = (Seed::new(1), HostTime::ZERO);
    Replica::boot(config, recovered, seed, Bytes::new(), now)
}

fn at(ms: u64) -> HostTime {
    HostTime::ZERO.plus(Duration::from_millis(ms))
}

/// Server 2 sends a message.
fn receive(replica: &mut Replica, ms: u64, message: Message) -> Vec<Effect> {
    let mut out = Vec::new();
    replica.on_message(at(ms), NodeId::new(2), Boot::new(1), message, &mut out);
    out
}

#[test]
fn a_frame_takes_so_many_proposals_however_small_they_are() {
    let mut replica = start(RecoveredState::default());
    let pong = Message::Pong {
        round: replica.rounds.round(),
        promised: ballot(1, 2),
        beat: LeaderBeat {
            ballot: ballot(1, 2),
            beat: 1,
            stamp: ClusterTime::ZERO,
        },
        decided: Slot::new(0),
        clock_ns: 0,
        fitness: Fitness::default(),
    };
    receive(&mut replica, 0, pong);
    let proposal = |number| Proposal {
        number,
        command: Bytes::new(),
        trace: TraceId::default(),
    };
    let count = PROPOSALS_MAX + 1;
    let mut out = Vec::new();
    replica.propose((1..=count as u64).map(proposal));
    replica.on_flush(at(0), &mut out);
    let forwarded = |effect: &Effect| match effect {
        Effect::Send {
            message: Message::Forward { proposals },
            ..
        } => Some(proposals.len()),
        _ => None,
    };
    let forwarded: Vec<usize> = out.iter().filter_map(forwarded).collect();
    assert_eq!(forwarded, [PROPOSALS_MAX, 1]);
}

/// Learned entries would wait in memory, as many as the others can send.
#[test]
fn a_server_whose_disk_hangs_learns_nothing() {
    let mut replica = start(RecoveredState::default());
    let decided = |first: u64| Message::Decided {
        first: Slot::new(first),
        entries: vec![entry(first)],
        decided: Slot::new(9),
    };
    receive(&mut replica, 0, decided(1));
    receive(&mut replica, 100, decided(2));
    assert_eq!(replica.decided(), Slot::new(2), "a disk may take a while");
    receive(&mut replica, 400, decided(3));
    assert_eq!(replica.decided(), Slot::new(2));
    replica.on_records_durable(at(500), replica.appended_and_durable_records().0);
    receive(&mut replica, 500, decided(3));
    assert_eq!(replica.decided(), Slot::new(3));
}

/// The leader waits for an acknowledgement of entries that it no longer has in memory, and sends nothing after them.
/// If no other follower runs, nothing more would be decided.
#[test]
fn a_server_that_has_caught_up_tells_a_leader_that_does_not_know_it() {
    let mut replica = start(RecoveredState::default());
    let ballot = ballot(1, 2);
    let empty_accept = |first| Message::Accept {
        ballot,
        base: Slot::new(0),
        first: Slot::new(first),
        entries: Vec::new(),
        commit: Slot::new(2),
    };
    let decided = Message::Decided {
        first: Slot::new(1),
        entries: vec![entry(1), entry(2)],
        decided: Slot::new(2),
    };
    receive(&mut replica, 0, empty_accept(1));
    replica.on_promise_durable(at(0), ballot, &mut Vec::new());
    receive(&mut replica, 1, decided);
    let accepted = Message::Accepted {
        ballot,
        upto: Slot::new(2),
    };
    let mut acknowledges = |first| {
        let effects = receive(&mut replica, 2, empty_accept(first));
        effects
            .iter()
            .any(|effect| matches!(effect, Effect::Send { message, .. } if *message == accepted))
    };
    assert!(acknowledges(1));
    assert!(!acknowledges(3), "a new commit alone needs no answer");
}
