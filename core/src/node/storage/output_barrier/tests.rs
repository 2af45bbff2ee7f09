//! A disk that hangs does not let the queue of outputs grow without limit.

use super::*;
use crate::base::ids::{NodeId, Round, Slot};
use crate::replica::message::Message;

const BALLOT: Ballot = Ballot {
    round: Round::new(1),
    ..Ballot::ZERO
};

fn accepted(to: u64, upto: u64) -> Output {
    Output::Send {
        to: NodeId::new(to),
        message: Message::Accepted {
            ballot: BALLOT,
            upto: Slot::new(upto),
        },
    }
}

#[test]
fn waiting_outputs_are_bounded() {
    let mut outbox = Outbox::new(Ballot::ZERO);
    let mut out = Vec::new();
    let most = u64::try_from(HELD_OUTPUTS_MAX).unwrap();
    for slot in 1..=most + 9 {
        let until = DurabilityBarrier::Record(RecordNo::new(slot));
        outbox.send_when_durable(until, accepted(2 + slot % 2, slot), &mut out);
    }
    let promise = DurabilityBarrier::Promise(BALLOT);
    outbox.send_when_durable(promise, accepted(3, 1), &mut out);
    assert_eq!(
        (outbox.held_output_count(), out.len()),
        (HELD_OUTPUTS_MAX, 0)
    );
    // Outputs that need not wait leave at once.
    outbox.send_when_durable(DurabilityBarrier::Now, accepted(4, 1), &mut out);
    assert_eq!(out.len(), 1);
    outbox.on_records_durable(RecordNo::new(2), &mut out);
    assert_eq!(
        (outbox.held_output_count(), out.len()),
        (HELD_OUTPUTS_MAX - 2, 3)
    );
    outbox.send_when_durable(promise, accepted(3, 1), &mut out);
    outbox.on_promise_durable(BALLOT, &mut out);
    assert_eq!(out.last(), Some(&accepted(3, 1)), "there is room again");
    outbox.on_records_durable(RecordNo::new(most + 9), &mut out);
    assert_eq!(
        (outbox.held_output_count(), out.len()),
        (0, HELD_OUTPUTS_MAX + 2)
    );
}

#[test]
fn a_waiting_message_is_not_sent_twice() {
    let mut outbox = Outbox::new(Ballot::ZERO);
    let (mut out, record) = (Vec::new(), RecordNo::new(1));
    let words = [accepted(2, 7), accepted(3, 7), accepted(2, 8)];
    for _ in 0..1000 {
        for word in [accepted(2, 7), accepted(3, 7), accepted(2, 8)] {
            outbox.send_when_durable(DurabilityBarrier::Record(record), word, &mut out);
        }
        for word in [accepted(2, 7), accepted(3, 7), accepted(2, 8)] {
            outbox.send_when_durable(DurabilityBarrier::Promise(BALLOT), word, &mut out);
        }
    }
    assert_eq!(out, []);
    outbox.on_records_durable(record, &mut out);
    assert_eq!(out, words, "in their order");
    out.clear();
    outbox.on_promise_durable(BALLOT, &mut out);
    assert_eq!(out, words);
    // An output that has left can be added again.
    out.clear();
    outbox.send_when_durable(DurabilityBarrier::Record(record), accepted(2, 7), &mut out);
    assert_eq!(out, [accepted(2, 7)]);
}

#[test]
fn a_sync_is_acknowledged_once_and_only_as_far_as_it_reaches() {
    let mut outbox = Outbox::new(Ballot::ZERO);
    let mut out = Vec::new();
    for slot in 1..=5 {
        let until = DurabilityBarrier::Record(RecordNo::new(slot));
        outbox.send_when_durable(until, accepted(2, slot), &mut out);
    }
    outbox.on_records_durable(RecordNo::new(3), &mut out);
    assert_eq!(out, [accepted(2, 3)]);
}
