//! What one acceptor does at the end of its epoch, message by message.

use super::*;
use crate::base::ids::{Boot, ClusterId, Epoch, NodeId, Round, Seed};
use crate::base::time::ClusterTime;
use crate::config::{Config, ConfigVersion, Member, Role as MemberRole, Seat};
use crate::replica::durable_state::{RecoveredEntry, RecoveredState};
use crate::replica::message::{LeaderBeat, Message, ObservedTime};
use alloc::vec;
use bytes::Bytes;

const NOW: HostTime = HostTime::ZERO;

fn node(number: u64) -> NodeId {
    NodeId::new(number)
}

fn ballot(epoch: u64, round: u64, owner: u64) -> Ballot {
    Ballot {
        epoch: Epoch::new(epoch),
        round: Round::new(round),
        node: node(owner),
    }
}

fn config() -> Config {
    let member = |number| Member {
        node: node(number),
        ..Member::default()
    };
    let members = (1..=3).map(member).collect();
    Config::new(ClusterId([9; 16]), node(1), members).unwrap()
}

/// Servers 1 and 2 vote above slot 2.
fn next_membership() -> Membership {
    let seat = |number| Seat {
        node: node(number),
        role: MemberRole::Voter,
    };
    Membership::new(Epoch::new(2), Slot::new(2), vec![seat(1), seat(2)]).unwrap()
}

fn entry(text: &'static str) -> Entry {
    let text = Bytes::from_static(text.as_bytes());
    Entry::new(EntryKind::Batch, ClusterTime::ZERO, &[text])
}

fn stop() -> Entry {
    Entry::new(
        EntryKind::Stop,
        ClusterTime::ZERO,
        &[next_membership().encode()],
    )
}

fn boot(recovered: RecoveredState) -> Replica {
    let recovered = RecoveredState {
        boot: Boot::new(1),
        ..recovered
    };
    Replica::boot(config(), recovered, Seed::new(1), Bytes::new(), NOW)
}

fn receive(replica: &mut Replica, from: u64, message: Message) -> Vec<Effect> {
    let mut out = Vec::new();
    replica.on_message(NOW, node(from), Boot::new(1), message, &mut out);
    replica.on_flush(NOW, &mut out);
    out
}

fn promise(replica: &mut Replica, ballot: Ballot) -> Vec<Effect> {
    let mut out = receive(
        replica,
        ballot.node.get(),
        Message::Prepare {
            ballot,
            from: Some(Slot::new(1)),
            goes_on: false,
        },
    );
    if replica.promised() == ballot {
        replica.on_promise_durable(NOW, ballot, &mut out);
    }
    out
}

fn accept(ballot: Ballot, first: u64, entries: Vec<Entry>, commit: u64) -> Message {
    Message::Accept {
        ballot,
        base: Slot::new(0),
        first: Slot::new(first),
        entries,
        commit: Slot::new(commit),
    }
}

/// The number of slots that it reports to a candidate, in one part.
fn reported_slots(out: &[Effect]) -> Option<usize> {
    out.iter().find_map(|effect| match effect {
        Effect::Send {
            message: Message::Promise { reports, .. },
            ..
        } => Some(reports.len()),
        _ => None,
    })
}

fn begins_next_epoch(out: &[Effect]) -> bool {
    let is_epoch = |effect: &Effect| matches!(effect, Effect::Promise { membership: Some(next), .. } if next.epoch() == Epoch::new(2));
    out.iter().any(is_epoch)
}

/// A server that accepted three slots of a first leader. A second leader stopped the epoch at slot
/// 2, and that is decided. Slot 3 still has the first leader's value.
fn stopped() -> (Replica, Vec<Effect>) {
    let mut replica = boot(RecoveredState::default());
    let old = ballot(1, 1, 2);
    promise(&mut replica, old);
    let three = vec![entry("a"), entry("b"), entry("c")];
    receive(&mut replica, 2, accept(old, 1, three, 0));
    let new = ballot(1, 2, 3);
    promise(&mut replica, new);
    let message = accept(new, 1, vec![entry("a"), stop()], 2);
    let out = receive(&mut replica, 3, message);
    (replica, out)
}

#[test]
fn an_epoch_begins_when_all_of_the_one_before_is_durable() {
    let (mut replica, out) = stopped();
    assert_eq!(replica.decided(), Slot::new(2));
    assert!(
        !begins_next_epoch(&out),
        "its records are on their way to the disk"
    );
    let (last, _) = replica.appended_and_durable_records();
    replica.on_records_durable(NOW, last);
    let mut out = Vec::new();
    replica.on_flush(NOW, &mut out);
    assert!(begins_next_epoch(&out));
    assert_eq!(replica.config().epoch(), Epoch::new(1), "not on disk yet");
    replica.on_promise_durable(NOW, Ballot::epoch_floor(Epoch::new(2)), &mut out);
    assert_eq!(*replica.config().membership(), next_membership());
}

#[test]
fn between_two_epochs_there_is_no_vote() {
    let (mut replica, _) = stopped();
    let later = ballot(1, 3, 3);
    assert_eq!(promise(&mut replica, later), vec![]);
    assert_ne!(replica.promised(), later);
    let more = accept(ballot(1, 2, 3), 3, vec![entry("d")], 2);
    assert_eq!(receive(&mut replica, 3, more), vec![]);
    let early = ballot(2, 1, 2);
    assert_eq!(promise(&mut replica, early), vec![], "rule 28");
}

#[test]
fn what_was_accepted_above_a_stop_sign_is_void() {
    let (mut replica, _) = stopped();
    let (last, _) = replica.appended_and_durable_records();
    replica.on_records_durable(NOW, last);
    let mut out = Vec::new();
    replica.on_flush(NOW, &mut out);
    replica.on_promise_durable(NOW, Ballot::epoch_floor(Epoch::new(2)), &mut out);
    let out = promise(&mut replica, ballot(2, 1, 2));
    assert_eq!(reported_slots(&out), Some(0));
}

#[test]
fn void_records_do_not_come_back() {
    let held = |slot, ballot, entry| RecoveredEntry {
        slot: Slot::new(slot),
        ballot: Some(ballot),
        entry,
    };
    let recovered = RecoveredState {
        promised: ballot(2, 0, 0),
        membership: Some(next_membership()),
        accepted: vec![
            held(1, ballot(1, 2, 3), entry("a")),
            held(2, ballot(1, 2, 3), stop()),
            held(3, ballot(1, 1, 2), entry("c")),
        ],
        ..RecoveredState::default()
    };
    let mut replica = boot(recovered);
    assert_eq!(replica.decided(), Slot::new(2), "all up to the sign is");
    assert_eq!(replica.accepted(), Slot::new(2));
    let out = promise(&mut replica, ballot(2, 1, 2));
    assert_eq!(reported_slots(&out), Some(0));
}

/// A server that was told of the next epoch, but not how this one ended, must still be able to
/// elect a leader in it.
#[test]
fn a_ballot_of_a_later_epoch_is_none_to_stand_above() {
    let mut replica = boot(RecoveredState::default());
    promise(&mut replica, ballot(1, 5, 2));
    let reply = Message::PreVoteReply {
        ballot: ballot(1, 6, 1),
        granted: false,
        promised: Ballot::epoch_floor(Epoch::new(2)),
    };
    receive(&mut replica, 2, reply);
    let mut out = Vec::new();
    replica.campaign_without_pre_vote(&mut out);
    assert_eq!(replica.promised(), ballot(1, 6, 1));
}

#[test]
fn a_stop_sign_that_ends_something_else_is_not_accepted() {
    let mut replica = boot(RecoveredState::default());
    let leader = ballot(1, 1, 2);
    promise(&mut replica, leader);
    let message = accept(leader, 1, vec![stop()], 0);
    assert_eq!(receive(&mut replica, 2, message), vec![], "it names slot 2");
    assert_eq!(replica.accepted(), Slot::new(0));
}

/// What it tells a candidate of the next epoch about agreed time.
fn time_reported_in_next_epoch(replica: &mut Replica) -> Option<ObservedTime> {
    let out = promise(replica, ballot(2, 1, 2));
    out.into_iter().find_map(|effect| match effect {
        Effect::Send {
            message: Message::Promise { observed, .. },
            ..
        } => Some(observed),
        _ => None,
    })
}

const SIGNED: ClusterTime = ClusterTime::from_nanos(3_000_000_000);

/// No ballot is above those of the next epoch's own leaders. Its clock continues from the
/// stop-sign, whether that was applied or not.
const OPENING: ObservedTime = ObservedTime {
    ballot: Ballot::epoch_floor(Epoch::new(2)),
    stamp: SIGNED,
};

fn late_stop() -> Entry {
    Entry::new(EntryKind::Stop, SIGNED, &[next_membership().encode()])
}

fn begin_the_next_epoch(replica: &mut Replica) {
    let (last, _) = replica.appended_and_durable_records();
    replica.on_records_durable(NOW, last);
    let mut out = Vec::new();
    replica.on_flush(NOW, &mut out);
    replica.on_promise_durable(NOW, Ballot::epoch_floor(Epoch::new(2)), &mut out);
    assert_eq!(*replica.config().membership(), next_membership());
}

/// A deposed leader may have continued alone, and a server that followed it learns of the stop-sign
/// from others. The quorums of the next epoch need not include a server that knows whose time that
/// was.
#[test]
fn the_time_of_a_leader_ends_with_its_epoch() {
    let mut replica = boot(RecoveredState::default());
    let deposed = ballot(1, 1, 3);
    promise(&mut replica, deposed);
    receive(&mut replica, 3, accept(deposed, 1, vec![entry("a")], 1));
    let beat = LeaderBeat {
        ballot: deposed,
        beat: 7,
        stamp: ClusterTime::from_nanos(9_900_000_000),
    };
    let ping = Message::Ping {
        round: 1,
        beat,
        decided: Slot::new(1),
        config_version: ConfigVersion::default(),
        digest: None,
    };
    receive(&mut replica, 3, ping);
    let decided = Message::Decided {
        first: Slot::new(1),
        entries: vec![entry("a"), late_stop()],
        decided: Slot::new(2),
    };
    receive(&mut replica, 2, decided);
    begin_the_next_epoch(&mut replica);
    assert_eq!(time_reported_in_next_epoch(&mut replica), Some(OPENING));
}

/// Entries that are decided but not applied count too: no lease before the stop-sign gets longer.
#[test]
fn the_next_epoch_goes_on_from_the_stamp_of_the_stop_sign() {
    let mut replica = boot(RecoveredState::default());
    let old = ballot(1, 1, 2);
    promise(&mut replica, old);
    receive(
        &mut replica,
        2,
        accept(old, 1, vec![entry("a"), late_stop()], 2),
    );
    begin_the_next_epoch(&mut replica);
    assert_eq!(time_reported_in_next_epoch(&mut replica), Some(OPENING));
}

#[test]
fn a_server_that_starts_again_followed_no_leader_of_an_earlier_epoch() {
    let mut replica = boot(RecoveredState {
        promised: Ballot::epoch_floor(Epoch::new(2)),
        membership: Some(next_membership()),
        decided: Slot::new(2),
        followed: Some(ballot(1, 9, 3)),
        ..RecoveredState::default()
    });
    let observed = time_reported_in_next_epoch(&mut replica);
    let whose = observed.map(|observed| observed.ballot);
    assert_eq!(whose, Some(OPENING.ballot));
}

/// Rule 29 relies on this. What a new server learned may not be on its disk yet.
#[test]
fn a_pong_tells_of_what_is_on_the_disk_alone() {
    let mut replica = boot(RecoveredState::default());
    let reported_slot = |replica: &mut Replica| {
        let ping = Message::Ping {
            round: 1,
            beat: LeaderBeat::default(),
            decided: Slot::new(2),
            config_version: ConfigVersion::default(),
            digest: None,
        };
        let out = receive(replica, 2, ping);
        out.into_iter().find_map(|effect| match effect {
            Effect::Send {
                message: Message::Pong { decided, .. },
                ..
            } => Some(decided),
            _ => None,
        })
    };
    let decided = Message::Decided {
        first: Slot::new(1),
        entries: vec![entry("a"), entry("b")],
        decided: Slot::new(2),
    };
    receive(&mut replica, 2, decided);
    assert_eq!(replica.decided(), Slot::new(2));
    assert_eq!(
        reported_slot(&mut replica),
        Some(Slot::new(0)),
        "on its way"
    );
    let (last, _) = replica.appended_and_durable_records();
    replica.on_records_durable(NOW, last);
    assert_eq!(reported_slot(&mut replica), Some(Slot::new(2)));
}
