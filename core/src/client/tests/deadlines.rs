//! What lets the log refuse a late copy, and requests that are sent again.

use super::background_cleanup::{make_reachable, make_unreachable};
use super::*;
use crate::base::limits::{KEY_RETRY_MAX, SHORT_WAIT_MS_MAX, WAIT_MS_MAX};

fn late(slot: u64) -> Reply {
    let slot = Slot::new(slot);
    Reply::Failed(Failure::Late { slot })
}

fn push() -> ClientCall {
    ClientCall::Request(ClientRequest::Push {
        channel: Key::channel("mails", None).unwrap(),
        data: Bytes::new(),
        replace: false,
        delay_ms: 0,
        priority: 0,
        attempts: 1,
        retries_last: false,
    })
}

#[test]
fn a_late_request_is_repeated_at_once_with_the_index_of_the_refusal() {
    for request in [push(), acquire(LEASE, 0)] {
        let mut world = World::without_session();
        world.call(request);
        let first = world.answer(&late(41));
        assert_eq!(first.timing.sent_after, Some(Slot::new(0)));
        let second = &world.requests[0].request;
        assert_eq!(second.timing.sent_after, Some(Slot::new(41)));
        assert_eq!(second.client, first.client);
    }
}

#[test]
fn a_refusal_without_a_new_index_causes_no_busy_loop() {
    let mut world = World::without_session();
    world.call(push());
    world.answer(&late(0));
    assert!(world.requests.is_empty());
    world.advance(1_000);
    assert_eq!(world.requests.len(), 1);
}

#[test]
fn the_index_of_the_last_answer_outlasts_the_connection() {
    let mut world = World::without_session();
    world.call(acquire(LEASE, 0));
    world.answer(&granted(LEASE));
    world.fail_over();
    world.call(push());
    assert_eq!(
        world.requests[0].request.timing.sent_after,
        Some(Slot::new(9))
    );
}

#[test]
fn a_change_is_not_repeated_when_its_key_may_be_forgotten() {
    let mut world = World::from_settings(Settings {
        patience: Duration::from_secs(600),
        ..settings(2, None)
    });
    let call = world.call(push());
    make_unreachable(&mut world);
    world.advance(KEY_RETRY_MAX.as_secs() * 1_000);
    make_reachable(&mut world);
    assert!(world.requests.is_empty());
    assert_eq!(
        failure_of(&world, call),
        Some(&Failed::TimedOut { sent: true })
    );
}

#[test]
fn a_shorter_ttl_names_the_last_renewal_that_was_answered() {
    let mut world = World::without_session();
    world.call(acquire(LEASE, 0));
    world.answer(&granted(LEASE));
    for (follows, renewal) in [(Some(0), Some(5)), (Some(5), None), (None, None)] {
        let (proof, ttl_ms) = (proof(None), Some(2_000));
        world.call(ClientCall::Request(ClientRequest::Renew { proof, ttl_ms }));
        let answer = Answer::Renewed {
            fence: FENCE,
            ttl_ms: 2_000,
            revoked_ms: None,
            renewal,
            remaining_ms: None,
        };
        assert_eq!(world.answer(&decided(answer, None)).timing.follows, follows);
    }
}

/// Two tasks claim one lock, the connection breaks, and one of them gives up.
#[test]
fn a_claim_that_was_sent_keeps_its_identity_and_its_first_time() {
    for make in [World::without_session, World::with_session] {
        let mut world = make();
        let calls = [(); 2].map(|()| world.call(acquire(LEASE, 60_000)));
        let identity = world.requests[0].request.client;
        make_unreachable(&mut world);
        world.advance(1_000);
        world.step(Input::Abandon { call: calls[1] });
        make_reachable(&mut world);
        world.answer_keep_alives();
        let claims = world.open_requests(is_claim);
        let of_abandoned = world.requests.pop().unwrap();
        let settled = match is_claim(&of_abandoned.request.body) {
            true => refused(Refusal::Cancelled),
            false => withdrawals::withdrawn(),
        };
        world.reply(of_abandoned.number, &settled);
        assert_eq!(claims[0].request.client, identity);
        world.reply(claims[0].number, &granted(LEASE));
        let until = world.client.valid_until(FENCE).flatten().unwrap();
        assert_eq!(until.since(BEGAN).as_millis(), 11_988);
    }
}

fn acquire_within(timeout_ms: u64) -> ClientCall {
    let ClientCall::Acquire { acquire, renew, .. } = acquire(LEASE, 60_000) else {
        panic!("it is a claim")
    };
    let timeout = Some(Duration::from_millis(timeout_ms));
    ClientCall::Acquire {
        acquire,
        renew,
        timeout,
    }
}

#[test]
fn a_timeout_ends_a_claim_in_an_outage() {
    let mut world = World::without_session();
    make_unreachable(&mut world);
    let call = world.call(acquire_within(200));
    world.advance(199);
    assert_eq!(failure_of(&world, call), None);
    world.advance(1);
    assert_eq!(
        failure_of(&world, call),
        Some(&Failed::TimedOut { sent: false })
    );
}

#[test]
fn a_wait_ends_with_the_timeout_and_its_verdict_gets_another_second() {
    let mut world = World::without_session();
    let call = world.call(acquire_within(5_000));
    world.advance(2_000);
    world.fail_over();
    let ClientRequest::Acquire(claim) = world.answer(&queued()).body else {
        panic!("it is a claim")
    };
    assert_eq!(claim.wait_ms, 3_000);
    world.advance(3_999);
    assert_eq!(failure_of(&world, call), None);
    world.advance(1);
    assert_eq!(
        failure_of(&world, call),
        Some(&Failed::TimedOut { sent: true })
    );
}

#[test]
fn only_the_longest_wait_falls_back_to_a_day_and_stays_the_same_request() {
    let too_long = Reply::Failed(Failure::Invalid("the wait is too long"));
    let mut world = World::without_session();
    let call = world.call(acquire(LEASE, WAIT_MS_MAX));
    let first = world.answer(&too_long);
    let second = world.answer(&too_long);
    assert_eq!(second.client, first.client);
    assert!(matches!(second.body, ClientRequest::Acquire(it) if it.wait_ms == SHORT_WAIT_MS_MAX));
    assert!(failure_of(&world, call).is_some());

    let call = world.call(acquire(LEASE, WAIT_MS_MAX - 1));
    world.answer(&too_long);
    assert!(failure_of(&world, call).is_some());
}
