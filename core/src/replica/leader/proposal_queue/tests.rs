use super::*;
use crate::base::time::ClusterTime;
use crate::entry::EntryKind;

const MOST: usize = 3;

fn node(number: u64) -> NodeId {
    NodeId::new(number)
}

fn proposal(number: u64, command: &'static [u8]) -> Proposal {
    let command = Bytes::from_static(command);
    Proposal {
        number,
        command,
        trace: TraceId::default(),
    }
}

fn push(queue: &mut ProposalQueue, from: u64, number: u64, command: &'static [u8]) -> bool {
    queue.push(node(from), proposal(number, command));
    // The first byte of a command is its cost.
    let refused = queue.sort_into_lanes(&|command| (Lane::default(), command[0].into()), MOST);
    refused.is_empty()
}

fn waiting(queue: &ProposalQueue) -> Vec<(u64, Bytes)> {
    let waiting = queue.clone().into_proposals();
    waiting.map(|(_, one)| (one.number, one.command)).collect()
}

/// The commands of the next entry.
fn take_entry(queue: &mut ProposalQueue) -> Vec<Vec<u8>> {
    let (builder, _) = queue.take_entry_batch(MOST, false);
    let entry = builder.finish(EntryKind::Batch, ClusterTime::ZERO);
    entry.commands().map(<[u8]>::to_vec).collect()
}

#[test]
fn an_entry_ends_before_the_command_that_makes_it_too_costly() {
    let mut queue = ProposalQueue::default();
    for (number, command) in (1..).zip([&[200], &[56], &[1]]) {
        assert!(push(&mut queue, 1, number, command));
    }
    assert_eq!(take_entry(&mut queue), [[200], [56]]);
    assert_eq!(take_entry(&mut queue), [[1]]);
    queue.push(node(1), proposal(4, b"a"));
    queue.sort_into_lanes(&|_| (Lane::default(), 2 * ENTRY_COST_MAX), MOST);
    assert_eq!(take_entry(&mut queue), [b"a"], "it goes alone");
}

#[test]
fn a_copy_of_what_waits_is_not_queued() {
    let mut queue = ProposalQueue::default();
    assert!(push(&mut queue, 1, 7, b"a"));
    assert!(push(&mut queue, 1, 8, b"b"));
    assert!(push(&mut queue, 1, 7, b"a"));
    let commands = take_entry(&mut queue);
    assert_eq!(
        commands,
        [b"a", b"b"],
        "in the order in which they came first"
    );
}

#[test]
fn the_same_number_of_another_server_or_start_is_another_command() {
    let mut queue = ProposalQueue::default();
    assert!(push(&mut queue, 1, 7, b"a"));
    assert!(push(&mut queue, 2, 7, b"a"));
    assert!(push(&mut queue, 1, 7, b"of the next start"));
    assert_eq!(waiting(&queue).len(), 3);
}

#[test]
fn a_full_queue_refuses_what_is_new_and_not_what_waits() {
    let mut queue = ProposalQueue::default();
    for number in 1..=3 {
        assert!(push(&mut queue, 1, number, b"a"));
    }
    assert!(!push(&mut queue, 1, 4, b"a"));
    assert!(push(&mut queue, 1, 2, b"a"));
    assert_eq!(waiting(&queue).len(), MOST);
}

#[test]
fn what_left_the_queue_may_come_again() {
    let mut queue = ProposalQueue::default();
    assert!(push(&mut queue, 1, 7, b"a"));
    take_entry(&mut queue);
    assert!(queue.is_empty());
    assert!(push(&mut queue, 1, 7, b"a"), "its slot may have been lost");
    assert_eq!(take_entry(&mut queue), [b"a"]);
}
