//! A snapshot is fetched a few chunks at a time, from any server that has it. It changes nothing
//! before it is durable.

use super::*;
use crate::base::ids::{Ballot, Boot, ClusterId, Round, Seed};
use crate::base::limits::PIN_NEWER_MAX;
use crate::config::{Config, Member, Membership};
use crate::replica::DurabilityBarrier;
use crate::replica::durable_state::RecoveredState;
use alloc::vec;
use core::time::Duration;

mod on_demand;

const ID: SnapshotId = snapshot(90, 0xa4);

const fn snapshot(slot: u64, hash: u64) -> SnapshotId {
    SnapshotId {
        slot: Slot::new(slot),
        hash,
    }
}

fn node(number: u64) -> NodeId {
    NodeId::new(number)
}

fn at_ms(ms: u64) -> HostTime {
    HostTime::ZERO.plus(Duration::from_millis(ms))
}

/// Server `me` of three, which has decided up to `decided`.
fn replica(me: u64, decided: u64) -> Replica {
    let member = |number| Member {
        node: node(number),
        ..Member::default()
    };
    let members = (1..=3).map(member).collect();
    let config = Config::new(ClusterId([9; 16]), node(me), members).unwrap();
    let recovered = RecoveredState {
        boot: Boot::new(1),
        decided: Slot::new(decided),
        ..RecoveredState::default()
    };
    Replica::boot(config, recovered, Seed::new(me), Bytes::new(), at_ms(0))
}

fn receive(to: &mut Replica, ms: u64, from: u64, message: Message) -> Vec<Effect> {
    let mut out = Vec::new();
    to.on_message(at_ms(ms), node(from), Boot::new(1), message, &mut out);
    out
}

fn tick(replica: &mut Replica, ms: u64) -> Vec<Effect> {
    let mut out = Vec::new();
    replica.on_tick(at_ms(ms), &mut out);
    out
}

fn offer(id: SnapshotId, chunks: u32) -> Message {
    Message::SnapshotOffer { id, chunks }
}

fn chunk(id: SnapshotId, index: u32) -> Message {
    let bytes = Bytes::from(vec![index.to_le_bytes()[0]; 4]);
    Message::SnapshotChunk { id, index, bytes }
}

/// The requested chunks, with the server that was asked for each.
fn requested_chunks(effects: &[Effect]) -> Vec<(u64, u32)> {
    let requested = effects.iter().filter_map(|effect| match effect {
        Effect::Send {
            to,
            message: Message::SnapshotGet { index, .. },
            ..
        } => Some((to.get(), *index)),
        _ => None,
    });
    requested.collect()
}

fn received_chunks(effects: &[Effect]) -> Vec<u32> {
    let received = effects.iter().filter_map(|effect| match effect {
        Effect::Receive(chunk) => Some(chunk.index),
        _ => None,
    });
    received.collect()
}

#[test]
fn chunks_are_asked_for_a_few_at_a_time_and_handed_on_in_order() {
    let mut learner = replica(1, 7);
    let out = receive(&mut learner, 1, 2, offer(ID, 6));
    assert_eq!(requested_chunks(&out), [(2, 0), (2, 1), (2, 2), (2, 3)]);
    let out = receive(&mut learner, 2, 2, chunk(ID, 1));
    assert_eq!(
        (received_chunks(&out), requested_chunks(&out)),
        (vec![], vec![])
    );
    let out = receive(&mut learner, 3, 2, chunk(ID, 0));
    assert_eq!(received_chunks(&out), [0, 1]);
    assert_eq!(requested_chunks(&out), [(2, 4), (2, 5)]);
    let again = receive(&mut learner, 4, 2, chunk(ID, 1));
    assert!(again.is_empty(), "a chunk is handed on once");
    for index in 2..6 {
        let out = receive(&mut learner, 5, 2, chunk(ID, index));
        assert_eq!(received_chunks(&out), [index]);
    }
    assert_eq!(learner.decided(), Slot::new(7), "nothing is durable yet");
}

#[test]
fn a_silent_source_is_left_for_another_which_goes_on() {
    let mut learner = replica(1, 7);
    receive(&mut learner, 1, 2, offer(ID, 6));
    receive(&mut learner, 2, 2, chunk(ID, 0));
    receive(&mut learner, 3, 2, chunk(ID, 2));
    let mut out = Vec::new();
    learner.on_tick(at_ms(2).plus(SNAPSHOT_SOURCE_TIMEOUT), &mut out);
    assert_eq!(
        requested_chunks(&out),
        [(3, 1), (3, 3), (3, 4)],
        "not what is held"
    );
    let out = receive(&mut learner, 600, 3, chunk(ID, 1));
    assert_eq!(received_chunks(&out), [1, 2]);
}

#[test]
fn a_source_may_be_silent_for_longer_with_a_higher_election_timeout() {
    let mut learner = replica(1, 7);
    let timeout = ElectionTimeout::from_ms(1_000).unwrap();
    let change = crate::config::Change::ElectionTimeout(timeout);
    let raised = learner
        .config
        .shared()
        .apply(
            Slot::new(1),
            Default::default(),
            "",
            Default::default(),
            &change,
        )
        .unwrap();
    learner.update_shared_config(raised);
    receive(&mut learner, 1, 2, offer(ID, 1));
    assert_eq!(requested_chunks(&tick(&mut learner, 1_350)), []);
    assert_eq!(requested_chunks(&tick(&mut learner, 1_351)), [(3, 0)]);
}

#[test]
fn chunks_of_another_snapshot_are_not_mixed_in() {
    let mut learner = replica(1, 7);
    receive(&mut learner, 1, 2, offer(ID, 6));
    for other in [snapshot(90, 0xa5), snapshot(91, 0xa4)] {
        assert!(receive(&mut learner, 2, 3, chunk(other, 0)).is_empty());
    }
}

#[test]
fn a_source_that_has_only_a_newer_one_begins_anew() {
    let mut learner = replica(1, 7);
    receive(&mut learner, 1, 2, offer(ID, 6));
    receive(&mut learner, 2, 2, chunk(ID, 0));
    let newer = snapshot(120, 1);
    let stranger = receive(&mut learner, 3, 3, offer(newer, 2));
    assert!(stranger.is_empty(), "the source still has it");
    receive(&mut learner, 4, 2, offer(newer, 2));
    let out = receive(&mut learner, 4, 2, offer(newer, 2));
    assert!(out.contains(&Effect::Abandon { id: ID }));
    assert_eq!(requested_chunks(&out), [(2, 0), (2, 1)]);
    let older = receive(&mut learner, 5, 2, offer(ID, 6));
    assert_eq!(
        requested_chunks(&older),
        [(3, 0), (3, 1)],
        "it has gone back"
    );
}

#[test]
fn answers_to_late_requests_discard_no_fetched_chunk() {
    let mut learner = replica(1, 7);
    receive(&mut learner, 1, 2, offer(ID, 6));
    receive(&mut learner, 2, 2, chunk(ID, 0));
    for index in 1..6 {
        let out = receive(&mut learner, 3, 2, offer(snapshot(120, 1), 2));
        assert_eq!(requested_chunks(&out).first(), Some(&(2, index)));
        let out = receive(&mut learner, 3, 2, chunk(ID, index));
        assert_eq!(received_chunks(&out), [index]);
    }
}

#[test]
fn the_try_ends_when_no_peer_has_it() {
    let mut learner = replica(1, 7);
    receive(&mut learner, 1, 2, offer(ID, 6));
    let mut out = Vec::new();
    for turn in 1..=5 {
        learner.on_tick(at_ms(1).plus(SNAPSHOT_SOURCE_TIMEOUT * turn), &mut out);
    }
    assert!(out.contains(&Effect::Abandon { id: ID }));
    assert!(!learner.is_awaiting_snapshot());
}

/// `peer` answers a ping.
fn receive_pong(learner: &mut Replica, ms: u64, peer: u64) {
    receive(learner, ms, peer, Message::CatchUp { from: Slot::new(0) });
    let peer = learner.peers.get_mut(&node(peer)).unwrap();
    peer.last_pong_at = Some(at_ms(ms));
}

#[test]
fn only_those_that_are_heard_are_asked() {
    let mut learner = replica(1, 7);
    receive(&mut learner, 1, 2, offer(ID, 6));
    receive_pong(&mut learner, 450, 2);
    let out = tick(&mut learner, 501);
    assert_eq!(requested_chunks(&out)[0].0, 2, "server 3 is not there");
}

/// The source is gone, and the other server has only an older snapshot. With the log after it, that
/// is better than nothing.
#[test]
fn an_older_one_is_taken_when_no_peer_that_is_there_has_it() {
    let mut learner = replica(1, 7);
    receive(&mut learner, 1, 2, offer(ID, 6));
    receive_pong(&mut learner, 450, 3);
    assert_eq!(requested_chunks(&tick(&mut learner, 501))[0].0, 3);
    let older = snapshot(60, 1);
    let out = receive(&mut learner, 502, 3, offer(older, 2));
    assert!(out.contains(&Effect::Abandon { id: ID }));
    assert_eq!(requested_chunks(&out), [(3, 0), (3, 1)], "at once");
}

#[test]
fn of_those_that_are_older_the_newest_is_taken() {
    let mut learner = replica(1, 7);
    receive(&mut learner, 1, 2, offer(ID, 6));
    let out = receive(&mut learner, 2, 2, offer(snapshot(60, 1), 2));
    assert_eq!(requested_chunks(&out)[0].0, 3, "server 3 may have it");
    let out = receive(&mut learner, 3, 3, offer(snapshot(50, 1), 2));
    assert_eq!(requested_chunks(&out), [(2, 0), (2, 1)]);
}

/// A silent server gets only one request if there is another snapshot and no chunk has arrived yet.
#[test]
fn silence_does_not_hold_up_an_older_one_for_long() {
    let mut learner = replica(1, 7);
    receive(&mut learner, 1, 2, offer(ID, 6));
    tick(&mut learner, 502);
    let out = receive(&mut learner, 503, 3, offer(snapshot(60, 1), 2));
    assert_eq!(requested_chunks(&out), [(3, 0), (3, 1)]);
}

/// Otherwise a server that fetches a newer snapshot and loses a message now and then would start
/// again with the older one, for ever.
#[test]
fn a_lost_message_discards_no_fetched_chunk() {
    let mut learner = replica(1, 7);
    receive(&mut learner, 1, 2, offer(ID, 6));
    for index in 0..5 {
        receive(&mut learner, 2, 2, chunk(ID, index));
    }
    assert_eq!(requested_chunks(&tick(&mut learner, 502)), [(3, 5)]);
    let out = receive(&mut learner, 503, 3, offer(snapshot(60, 1), 2));
    assert_eq!(requested_chunks(&out), [(2, 5)], "it is asked once more");
    let out = receive(&mut learner, 504, 2, chunk(ID, 5));
    assert_eq!(received_chunks(&out), [5]);
}

/// In the end, an older snapshot is better than one that no server sends.
#[test]
fn what_is_never_sent_is_left_for_an_older_one() {
    let mut learner = replica(1, 7);
    receive(&mut learner, 1, 2, offer(ID, 6));
    receive(&mut learner, 2, 2, chunk(ID, 0));
    tick(&mut learner, 502);
    receive(&mut learner, 503, 3, offer(snapshot(60, 1), 2));
    let silence = |turn| at_ms(503).plus(SNAPSHOT_SOURCE_TIMEOUT * turn);
    let mut out = Vec::new();
    for turn in 1..=3 {
        learner.on_tick(silence(turn), &mut out);
        assert!(
            requested_chunks(&out)
                .iter()
                .all(|(source, _)| *source == 2)
        );
    }
    learner.on_tick(silence(4), &mut out);
    assert!(out.contains(&Effect::Abandon { id: ID }));
    assert!(requested_chunks(&out).ends_with(&[(3, 0), (3, 1)]));
}

/// With one source that answers, an attempt lasts as long as with two.
#[test]
fn a_source_that_is_alone_is_asked_as_often_as_two() {
    let mut learner = replica(1, 7);
    receive(&mut learner, 1, 2, offer(ID, 6));
    let mut out = Vec::new();
    for turn in 1..=4 {
        let now = at_ms(1).plus(SNAPSHOT_SOURCE_TIMEOUT * turn);
        receive_pong(&mut learner, 500 * u64::from(turn), 2);
        out.clear();
        learner.on_tick(now, &mut out);
        assert_eq!(
            requested_chunks(&out).first(),
            Some(&(2, 0)),
            "in try {turn}"
        );
    }
}

/// The offered snapshot is of no use, because the log is further. The attempt ends at once.
#[test]
fn one_that_is_of_no_use_says_that_the_wanted_one_is_gone() {
    let mut learner = replica(1, 7);
    receive(&mut learner, 1, 2, offer(ID, 6));
    receive_pong(&mut learner, 450, 3);
    tick(&mut learner, 501);
    let out = receive(&mut learner, 502, 3, offer(snapshot(5, 1), 2));
    assert_eq!(out, [Effect::Abandon { id: ID }]);
}

/// The source makes a snapshot at each of `slots`. Returns which older ones its disk must keep.
fn make_snapshots(source: &mut Replica, slots: core::ops::Range<u64>) -> Vec<SnapshotId> {
    let mut pinned = Vec::new();
    for slot in slots {
        pinned = source.pin_snapshots();
        source.on_snapshot_durable(snapshot(slot, 0xa4), 6);
    }
    pinned
}

#[test]
fn what_a_learner_is_in_the_middle_of_stays() {
    let mut source = replica(2, 200);
    assert_eq!(make_snapshots(&mut source, 89..91), []);
    let get = |index| Message::SnapshotGet { id: ID, index };
    receive(&mut source, 1, 1, get(0));
    assert_eq!(make_snapshots(&mut source, 91..95), [ID]);
    assert_eq!(receive(&mut source, 4000, 1, get(1)).len(), 1);
    tick(&mut source, 8999);
    assert_eq!(
        make_snapshots(&mut source, 95..96),
        [ID],
        "and while the log behind it"
    );
    receive(
        &mut source,
        8999,
        1,
        Message::CatchUp {
            from: Slot::new(91),
        },
    );
    tick(&mut source, 13_998);
    assert_eq!(make_snapshots(&mut source, 96..97), [ID]);
    tick(&mut source, 13_999);
    assert_eq!(
        make_snapshots(&mut source, 97..98),
        [],
        "nothing was asked for 5 s"
    );
    let gone = receive(&mut source, 14_000, 1, get(2));
    assert!(matches!(
        gone[..],
        [Effect::Send {
            message: Message::SnapshotOffer { .. },
            ..
        }]
    ));
}

#[test]
fn a_laggard_does_not_fill_the_disk() {
    let mut source = replica(2, 200);
    make_snapshots(&mut source, 89..91);
    let get = Message::SnapshotGet { id: ID, index: 0 };
    let newer_max = u64::from(PIN_NEWER_MAX);
    for newer in 1..newer_max {
        receive(&mut source, newer, 1, get.clone());
        for _ in 0..3 {
            assert_eq!(source.pin_snapshots(), [ID], "some are not kept");
        }
        make_snapshots(&mut source, 90 + newer..91 + newer);
        assert_eq!(source.pinned_snapshots(), [ID]);
    }
    receive(&mut source, 100, 1, get);
    make_snapshots(&mut source, 90 + newer_max..91 + newer_max);
    assert_eq!(source.pinned_snapshots(), [], "nor the log behind it");
}

#[test]
fn a_server_that_is_low_on_space_keeps_nothing_for_others() {
    let mut source = replica(2, 200);
    make_snapshots(&mut source, 89..91);
    let get = || Message::SnapshotGet { id: ID, index: 0 };
    for space in [DiskSpace::Low, DiskSpace::Full] {
        receive(&mut source, 1, 1, get());
        assert_eq!(source.pinned_snapshots(), [ID]);
        source.on_disk_space(space);
        assert_eq!(source.pinned_snapshots(), []);
        let out = receive(&mut source, 2, 1, get());
        assert!(matches!(out[..], [Effect::LoadChunk { .. }]), "as long as");
        assert_eq!(
            make_snapshots(&mut source, 90..91),
            [],
            "it is there anyway"
        );
        source.on_disk_space(DiskSpace::Enough);
    }
}

#[test]
fn each_peer_has_one_pin() {
    let mut source = replica(2, 200);
    make_snapshots(&mut source, 89..91);
    let get = |slot| Message::SnapshotGet {
        id: snapshot(slot, 0xa4),
        index: 0,
    };
    receive(&mut source, 1, 1, get(89));
    receive(&mut source, 2, 1, get(90));
    assert_eq!(source.pinned_snapshots(), [ID]);
    receive(&mut source, 3, 3, get(90));
    assert_eq!(
        source.pinned_snapshots(),
        [ID],
        "and two of one need no more than one"
    );
}

#[test]
fn what_is_not_ahead_is_not_wanted() {
    let mut learner = replica(1, 90);
    assert!(receive(&mut learner, 1, 2, offer(ID, 6)).is_empty());
}

#[test]
fn only_what_is_durable_is_offered_and_given() {
    let mut source = replica(2, 100);
    let get = Message::SnapshotGet { id: ID, index: 0 };
    assert!(receive(&mut source, 1, 1, get.clone()).is_empty());
    source.on_snapshot_durable(ID, 6);
    let peer = node(1);
    let load_chunk = Effect::LoadChunk {
        peer,
        id: ID,
        index: 0,
    };
    let loads = [load_chunk];
    assert_eq!(receive(&mut source, 2, 1, get.clone()), loads);
    source.on_snapshot_durable(snapshot(95, 1), 3);
    source.on_snapshot_durable(snapshot(99, 2), 3);
    // The disk may still have the snapshot, because a server is fetching it. That counts until the
    // disk reports it as lost.
    assert_eq!(receive(&mut source, 3, 1, get.clone()), loads);
    source.on_snapshot_lost(ID);
    let gone = receive(&mut source, 4, 1, get);
    let expected = Effect::Send {
        to: peer,
        message: offer(snapshot(99, 2), 3),
        until: DurabilityBarrier::Now,
    };
    assert_eq!(gone, [expected], "another one instead");
    // The newest one is not offered either once it is lost.
    source.on_snapshot_lost(snapshot(99, 2));
    let newest = source.newest_snapshot();
    assert_eq!(newest, Some(snapshot(95, 1)));
}

#[test]
fn an_install_jumps_the_log_and_is_acknowledged_through_the_disk() {
    let mut learner = replica(1, 7);
    let ballot = Ballot::ZERO.next_for(node(2));
    let ballot = Ballot {
        epoch: learner.config.epoch(),
        round: Round::new(1),
        ..ballot
    };
    let accept = |commit| Message::Accept {
        ballot,
        base: Slot::new(50),
        first: Slot::new(200),
        entries: Vec::new(),
        commit: Slot::new(commit),
    };
    receive(&mut learner, 1, 2, accept(120));
    learner.on_promise_durable(at_ms(2), ballot, &mut Vec::new());
    receive(&mut learner, 3, 2, accept(120));
    receive(&mut learner, 4, 2, offer(ID, 1));
    let out = receive(&mut learner, 5, 2, chunk(ID, 0));
    assert_eq!(received_chunks(&out), [0]);

    learner.on_snapshot_durable(ID, 1);
    let mut out = Vec::new();
    assert!(learner.install_snapshot(ID, Membership::default(), &mut out));
    assert_eq!(learner.decided(), ID.slot);
    learner.audit().unwrap();
    let acked = out.iter().find_map(|effect| match effect {
        Effect::Send {
            message: Message::Accepted { upto, .. },
            until,
            ..
        } => Some((*upto, *until)),
        _ => None,
    });
    assert_eq!(
        acked,
        Some((
            ID.slot,
            DurabilityBarrier::Record(learner.appended_and_durable_records().0)
        ))
    );
}

#[test]
#[should_panic(expected = "only a durable snapshot")]
fn an_install_before_the_disk_has_it_is_a_bug() {
    let mut learner = replica(1, 7);
    receive(&mut learner, 1, 2, offer(ID, 1));
    receive(&mut learner, 2, 2, chunk(ID, 0));
    learner.install_snapshot(ID, Membership::default(), &mut Vec::new());
}

/// Only a broken server sends such numbers, and neither side may suffer from them.
#[test]
fn chunks_that_cannot_be_are_neither_sought_nor_taken() {
    let mut source = replica(1, 95);
    source.on_snapshot_durable(ID, 6);
    let get = |index| Message::SnapshotGet { id: ID, index };
    let loads = |out: Vec<Effect>| out.iter().any(|e| matches!(e, Effect::LoadChunk { .. }));
    assert!(loads(receive(&mut source, 1, 2, get(5))));
    assert!(!loads(receive(&mut source, 2, 2, get(6))));

    let mut learner = replica(1, 7);
    receive(&mut learner, 1, 2, offer(ID, 6));
    let too_long = Message::SnapshotChunk {
        id: ID,
        index: 0,
        bytes: vec![0; SNAPSHOT_CHUNK_BYTES + 1].into(),
    };
    assert!(receive(&mut learner, 2, 2, too_long).is_empty());
    assert_eq!(
        received_chunks(&receive(&mut learner, 3, 2, chunk(ID, 0))),
        [0]
    );
}
