//! A leader that is far away is asked again, but gets enough time to answer.

use super::*;
use crate::config::Principal;

fn at(ms: u64) -> HostTime {
    HostTime::ZERO.plus(Duration::from_millis(ms))
}

/// Sends one query to the leader under `nonce`.
fn send(reads: &mut PendingReads, nonce: u64, ms: u64) {
    let (conn, request) = (1, nonce);
    let batch = ReadBatch {
        queries: alloc::vec![(Tag { conn, request }, nonce)],
        sent_at: at(ms),
        read_index: None,
    };
    reads.batches.insert(nonce, batch);
}

/// An answer to an earlier attempt does not count. If all attempts had the same timeout, and the
/// round trip took longer, no answer would ever be in time.
#[test]
fn each_try_has_twice_the_time_until_one_is_answered() {
    let mut reads = PendingReads::new(Boot::new(1));
    let mut is_retried = |nonce, sent, ms| {
        send(&mut reads, nonce, sent);
        reads.requeue_overdue(at(ms));
        reads.batches.remove(&nonce).is_none()
    };
    assert!(!is_retried(1, 0, 249) && is_retried(2, 0, 250));
    assert!(!is_retried(3, 250, 749) && is_retried(4, 250, 750));
    send(&mut reads, 5, 750);
    reads.on_read_index(5, Slot::new(1), ClusterTime::ZERO, at(1_150));
    assert_eq!(reads.retry_timeout, Duration::from_millis(800));
    reads.on_read_index(5, Slot::new(1), ClusterTime::ZERO, at(751));
    assert_eq!(reads.retry_timeout, FORWARD_RETRY);
}

#[test]
fn zones_take_turns_and_so_do_the_connections_of_a_zone() {
    let mut turns = fair_query_order::QueryScheduler::default();
    let all = [(1, 1), (1, 1), (1, 1), (1, 2), (1, 2), (2, 1), (2, 1)];
    let position_of = |arrival: u64| fair_query_order::QueryPosition {
        caller: (all[arrival as usize].1, Principal::Local),
        zone: ZoneId::new(all[arrival as usize].0),
        arrival,
    };
    for (request, (_, conn)) in (0..).zip(all) {
        turns.insert(position_of(request), Tag { conn, request }, false);
    }
    let order = core::iter::from_fn(|| {
        let tag = turns.next_query()?;
        turns.remove(position_of(tag.request));
        turns.rotate_caller();
        Some(tag.request)
    });
    assert_eq!(order.collect::<Vec<_>>(), [0, 5, 3, 6, 1, 4, 2]);
}
