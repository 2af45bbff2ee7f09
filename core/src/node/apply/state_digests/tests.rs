//! Which peers count when a server decides whether it is alone with its state.

use super::*;

const ME: u64 = 7;
const OTHER: u64 = 8;

/// A server that applied a hundred slots, each with the same digest.
fn server() -> StateDigests {
    let mut digests = StateDigests::default();
    for slot in 1..=100 {
        digests.record_local(digest(slot, ME));
    }
    digests
}

fn digest(slot: u64, hash: u64) -> StateDigest {
    let slot = Slot::new(slot);
    StateDigest { slot, hash }
}

fn at(ms: u64) -> HostTime {
    HostTime::ZERO.plus(core::time::Duration::from_millis(ms))
}

fn receive_digest(digests: &mut StateDigests, ms: u64, node: u64, word: StateDigest) {
    digests.on_peer_digest(at(ms), NodeId::new(node), Boot::new(1), word);
}

#[test]
fn two_that_are_left_and_differ_stop_both() {
    let mut digests = server();
    receive_digest(&mut digests, 0, 2, digest(50, OTHER));
    assert_eq!(digests.wake_at(), Some(at(150)));
}

/// Otherwise a server would stop together with the faulty one while the third one is down.
#[test]
fn the_matching_digest_of_a_peer_that_is_down_still_counts() {
    for (agreed, is_alone) in [(60, false), (50, false), (49, true)] {
        let mut digests = server();
        receive_digest(&mut digests, 0, 3, digest(agreed, ME));
        receive_digest(&mut digests, 1_000, 2, digest(50, OTHER));
        assert_eq!(digests.is_outvoted(at(1_000)), is_alone, "{agreed}");
    }
}

/// Otherwise each server that stops could take the remaining ones with it.
#[test]
fn a_peer_that_is_down_no_longer_counts_as_differing() {
    let mut digests = server();
    receive_digest(&mut digests, 0, 2, digest(50, OTHER));
    assert!(digests.is_outvoted(at(0)));
    assert!(!digests.is_outvoted(at(450)));
}

#[test]
fn a_lagging_peer_is_waited_for() {
    let mut digests = server();
    receive_digest(&mut digests, 0, 3, digest(10, ME));
    receive_digest(&mut digests, 0, 2, digest(50, OTHER));
    assert!(!digests.is_outvoted(at(0)));
    receive_digest(&mut digests, 1, 3, digest(50, OTHER));
    assert!(digests.is_outvoted(at(1)));
}

/// The state that a server reads from its disk may be correct again.
#[test]
fn a_restarted_peer_is_compared_afresh() {
    let mut digests = server();
    receive_digest(&mut digests, 0, 2, digest(50, OTHER));
    digests.on_peer_digest(at(1), NodeId::new(2), Boot::new(2), digest(50, ME));
    assert_eq!(digests.wake_at(), None);
    receive_digest(&mut digests, 2, 2, digest(51, OTHER));
    assert_eq!(digests.wake_at(), None, "a late word of its earlier start");
}

/// The digest of a peer that is ahead is compared when this server reaches its slot.
#[test]
fn a_digest_from_ahead_waits() {
    let mut digests = server();
    receive_digest(&mut digests, 0, 2, digest(101, OTHER));
    receive_digest(&mut digests, 1, 2, digest(105, OTHER));
    assert_eq!(digests.wake_at(), None);
    digests.record_local(digest(101, ME));
    receive_digest(&mut digests, 2, 2, digest(109, OTHER));
    assert!(digests.is_outvoted(at(2)));
}

#[test]
fn a_paused_peer_is_waited_for_as_the_election_timeout_allows() {
    let mut digests = server();
    digests.timeout = ElectionTimeout::from_ms(1_000).unwrap();
    receive_digest(&mut digests, 0, 3, digest(10, ME));
    receive_digest(&mut digests, 2_999, 2, digest(50, OTHER));
    assert_eq!(digests.wake_at(), None);
    receive_digest(&mut digests, 3_000, 2, digest(50, OTHER));
    assert_eq!(digests.wake_at(), Some(at(4_000)));
}
