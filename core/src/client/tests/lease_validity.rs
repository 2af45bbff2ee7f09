//! Rules 14, 15, 32 and 33: only an answer extends the time for which a grant is relied on, counted
//! from when its request was first sent.

use super::*;
use crate::client::lease_validity;
use crate::protocol::command::{Cause, Force, Kill};
use proptest::prelude::*;

#[test]
fn a_deadline_counts_from_the_send_and_not_from_the_answer() {
    let mut world = World::without_session();
    world.call(acquire(LEASE, 0));
    world.advance(1_000);
    world.answer(&granted(LEASE));
    // 12 s, minus a thousandth, minus the second that the answer took.
    assert_eq!(world.validity_ms(), Some(10_988));
}

#[test]
fn a_deadline_counts_from_the_first_send_of_the_request_that_was_repeated() {
    let mut world = World::without_session();
    world.call(acquire(LEASE, 0));
    let first = world.requests[0].request.client;
    world.advance(1_000);
    world.fail_over();
    world.advance(1_000);
    assert_eq!(world.requests[0].request.client, first, "the same id");
    world.answer(&granted(LEASE));
    assert_eq!(world.validity_ms(), Some(9_988));
}

#[test]
fn a_replayed_grant_extends_nothing() {
    let mut world = World::without_session();
    world.call(acquire(LEASE, 0));
    world.advance(3_000);
    world.fail_over();
    let replayed = Grant {
        replayed: true,
        remaining_ms: Some(12_000),
        ..grant(LEASE)
    };
    world.answer(&decided(Answer::Granted(replayed), Some(TOKEN)));
    assert_eq!(world.validity_ms(), Some(8_988));
}

#[test]
fn every_renewal_is_a_request_of_its_own() {
    let mut world = World::without_session();
    world.call(acquire(LEASE, 0));
    world.answer(&granted(LEASE));
    world.advance(4_000);
    assert!(matches!(
        world.requests[0].request.body,
        ClientRequest::Renew { .. }
    ));
    assert_eq!(
        world.requests[0].request.client,
        command::RetryIdentity::None
    );
    // The request is lost with the server. The next server gets a new one, and its answer counts
    // from that.
    world.advance(1_000);
    world.fail_over();
    world.answer(&renewed(12_000));
    assert_eq!(world.validity_ms(), Some(11_988));
}

#[test]
fn a_renewal_by_the_user_that_is_repeated_counts_from_its_last_try() {
    let mut world = World::without_session();
    world.call(acquire(LEASE, 0));
    world.answer(&granted(LEASE));
    let proof = proof(None);
    let ttl_ms = None;
    let call = world.call(ClientCall::Request(ClientRequest::Renew { proof, ttl_ms }));
    world.advance(1_000);
    world.fail_over();
    world.take_outputs();
    world.answer(&renewed(12_000));
    assert_eq!(world.validity_ms(), Some(11_988));
    assert!(is_ok(&world.outputs[0], call));
}

#[test]
fn a_shorter_ttl_is_believed_when_it_is_sent() {
    let mut world = World::without_session();
    world.call(acquire(LEASE, 0));
    world.answer(&granted(LEASE));
    let proof = proof(None);
    let ttl_ms = Some(2_000);
    world.call(ClientCall::Request(ClientRequest::Renew { proof, ttl_ms }));
    assert_eq!(world.validity_ms(), Some(1_998));
    let news = GrantEvent::Until(world.client.valid_until(FENCE).unwrap());
    assert_eq!(
        world.take_outputs().last(),
        Some(&Output::Grant { fence: FENCE, news })
    );
}

/// A lock delay protects a client that still works under a lock that it lost. An early release
/// would end that protection.
#[test]
fn a_lock_with_a_delay_is_given_back_when_that_is_over() {
    let mut world = World::without_session();
    let delayed = Grant {
        delay_ms: 5_000,
        ..grant(LEASE)
    };
    world.call(acquire(LEASE, 0));
    world.answer(&decided(Answer::Granted(delayed), Some(TOKEN)));
    world.advance(11_987);
    assert!(world.client.valid_until(FENCE).is_some());
    let gives_back = |world: &World| {
        let mut requests = world.requests.iter().map(|requests| &requests.request.body);
        requests.any(|request| matches!(request, ClientRequest::Release { .. }))
    };
    world.advance(5_000);
    assert_eq!(world.take_outputs().last(), Some(&lost(Loss::Time)));
    assert!(!gives_back(&world));
    world.advance(1);
    assert!(gives_back(&world));
}

#[test]
fn the_user_is_warned_then_told_and_the_lock_given_back() {
    let mut world = World::without_session();
    world.call(acquire(LEASE, 0));
    world.answer(&granted(LEASE));
    world.take_outputs();
    world.unreachable = true;
    world.fail_over();
    world.advance(7_900);
    assert_eq!(world.take_outputs(), []);
    world.advance(100);
    let news = GrantEvent::Jeopardy;
    assert_eq!(world.take_outputs(), [Output::Grant { fence: FENCE, news }]);
    world.advance(3_987);
    assert_eq!(world.take_outputs(), []);
    world.advance(1);
    assert_eq!(world.take_outputs(), [lost(Loss::Time)]);
    assert_eq!(world.client.valid_until(FENCE), None);
    // When a server is back, the client releases the grant, which it no longer relies on.
    world.unreachable = false;
    world.advance(3_000);
    assert!(
        matches!(&world.requests[0].request.body, ClientRequest::Release { proof, all: true } if proof.fence == FENCE)
    );
}

#[test]
fn a_released_lock_is_not_believed_in_from_the_send_on() {
    let mut world = World::without_session();
    world.call(acquire(LEASE, 0));
    world.answer(&granted(LEASE));
    world.call(ClientCall::Release { fence: FENCE });
    assert_eq!(world.client.valid_until(FENCE), None, "before any answer");
    let again = world.call(ClientCall::Release { fence: FENCE });
    let result = Err(Failed::NotMine(FENCE));
    let expected = Output::Answer {
        call: again,
        result,
    };
    assert_eq!(world.outputs.last(), Some(&expected));
}

#[test]
fn a_forgotten_grant_is_neither_renewed_nor_given_back() {
    let mut world = World::without_session();
    world.call(acquire(LEASE, 0));
    world.answer(&granted(LEASE));
    world.take_outputs();
    world.step(Input::Forget { fence: FENCE });
    world.advance(60_000);
    assert!(world.requests.is_empty());
    assert_eq!(world.take_outputs(), []);
}

#[test]
fn a_lease_that_was_waited_for_is_renewed_before_it_is_handed_out() {
    let mut world = World::without_session();
    let call = world.call(acquire(LEASE, 60_000));
    let number = world.requests.remove(0).number;
    let ticket = TicketId::new(1);
    let position = 1;
    world.reply(number, &decided(Answer::Queued { ticket, position }, None));
    world.advance(25_000);
    world.reply(number, &granted(LEASE));
    // Counted from its first send, the grant would have expired already. It must not be counted
    // from its answer.
    assert_eq!(world.take_outputs(), []);
    world.advance(300);
    world.answer(&renewed(12_000));
    let outputs = world.take_outputs();
    assert!(is_ok(&outputs[0], call));
    assert_eq!(world.validity_ms(), Some(11_688));
}

#[test]
fn a_grant_that_can_not_be_renewed_is_never_handed_out() {
    let mut world = World::without_session();
    let call = world.call(acquire(LEASE, 60_000));
    world.advance(25_000);
    world.answer(&granted(LEASE));
    world.answer(&refused(Refusal::NotHeld));
    let result = Err(Failed::TooLate);
    assert_eq!(world.take_outputs(), [Output::Answer { call, result }]);
}

#[test]
fn a_sessions_grants_live_by_the_send_of_its_last_answered_keep_alive() {
    let mut world = World::with_session();
    world.call(acquire(Lifetime::Session, 0));
    world.answer(&granted_in_session(Lifetime::Session));
    assert_eq!(world.validity_ms(), Some(9_990));
    world.advance(3_334);
    assert!(matches!(
        world.requests[0].request.body,
        ClientRequest::KeepAlive { .. }
    ));
    world.advance(1_000);
    world.answer(&kept_alive());
    assert_eq!(world.validity_ms(), Some(8_989), "and not from the answer");
}

fn kept_alive_without(taken: &[Fence]) -> Reply {
    let taken = taken.iter().map(|fence| TakenGrant {
        fence: *fence,
        remaining_ms: 0,
    });
    let answer = Answer::KeptAlive {
        session: SESSION,
        ttl_ms: 10_000,
        taken: taken.collect(),
    };
    decided(answer, None)
}

#[test]
fn what_an_operator_took_from_a_session_is_not_believed_in_any_more() {
    let mut world = World::with_session();
    world.call(acquire(Lifetime::Session, 0));
    world.answer(&granted_in_session(Lifetime::Session));
    world.advance(3_334);
    world.take_outputs();
    world.answer(&kept_alive_without(&[FENCE]));
    assert_eq!(world.take_outputs(), [lost(Loss::Taken)]);
    assert_eq!(world.client.valid_until(FENCE), None);
    // Each answer says so again, but the user is told once.
    world.advance(3_334);
    world.answer(&kept_alive_without(&[FENCE]));
    assert_eq!(world.take_outputs(), []);
}

#[test]
fn a_grant_whose_answer_comes_after_it_was_taken_is_never_handed_out() {
    let mut world = World::with_session();
    let call = world.call(acquire(Lifetime::Session, 60_000));
    let claim = world.requests.remove(0).number;
    world.advance(3_334);
    world.answer(&kept_alive_without(&[FENCE]));
    world.take_outputs();
    world.reply(claim, &granted_in_session(Lifetime::Session));
    let result = Err(Failed::TooLate);
    assert_eq!(world.take_outputs(), [Output::Answer { call, result }]);
    assert_eq!(world.client.valid_until(FENCE), None);
}

#[test]
fn a_client_that_takes_a_grant_names_the_request_so_that_a_retry_is_recognized() {
    let mut world = World::without_session();
    let force = Force {
        key: path(),
        fence: FENCE,
        after_ms: None,
        cause: Cause {
            by: "olga".into(),
            reason: "the host is gone".into(),
        },
    };
    let call = world.call(ClientCall::Request(ClientRequest::Force(force.clone())));
    let request = world.requests[0].request.clone();
    assert_eq!(request.body, ClientRequest::Force(force));
    assert!(matches!(request.client, command::RetryIdentity::Key(_)));
    world.advance(1_000);
    world.fail_over();
    assert_eq!(world.requests[0].request, request, "the same request");
    let answer = Answer::Forced {
        fence: FENCE,
        holder: Bytes::new(),
        remaining_ms: None,
        hard: true,
    };
    world.answer(&decided(answer, None));
    assert!(is_ok(&world.take_outputs()[0], call));
}

#[test]
fn a_reason_that_is_too_long_is_refused_and_not_cut() {
    let mut world = World::without_session();
    let kill = Kill {
        session: SESSION,
        cause: Cause {
            by: String::new(),
            reason: "x".repeat(256),
        },
    };
    world.call(ClientCall::Request(ClientRequest::Kill(kill)));
    assert!(world.requests.is_empty());
    let output = &world.outputs[0];
    assert!(
        matches!(output, Output::Answer { result: Err(Failed::Invalid(what)), .. } if what.contains("255"))
    );
}

#[test]
fn a_keep_alive_that_is_not_answered_is_sent_again_elsewhere_and_counts_anew() {
    let mut world = World::with_session();
    world.call(acquire(Lifetime::Session, 0));
    world.answer(&granted_in_session(Lifetime::Session));
    world.advance(3_334);
    assert_eq!(world.servers.len(), 1);
    world.advance(1_700); // a sixth of the ttl without an answer, though pings are answered
    assert_eq!(world.servers.len(), 2);
    let resumed = world.answer(&Reply::Resumed);
    let (session, secret) = (SESSION, SECRET);
    assert_eq!(resumed.body, ClientRequest::Resume { session, secret });
    world.answer(&kept_alive());
    let validity_ms = world.validity_ms().unwrap();
    assert!((9_950..=9_990).contains(&validity_ms), "{validity_ms}");
}

#[test]
fn a_session_grant_is_handed_out_only_while_the_session_is_believed_in() {
    let mut world = World::with_session();
    let call = world.call(acquire(Lifetime::Session, 60_000));
    let claim = world.requests.remove(0).number;
    world.unreachable = true;
    world.fail_over();
    world.advance(11_000);
    world.take_outputs();
    world.unreachable = false;
    world.advance(2_500);
    world.answer(&Reply::Resumed);
    assert!(claim > 0);
    // The claim is repeated and the session kept alive. The grant comes first.
    let claim = world
        .requests
        .iter()
        .position(|one| matches!(one.request.body, ClientRequest::Acquire(_)));
    let claim = world.requests.remove(claim.unwrap()).number;
    world.reply(claim, &granted_in_session(Lifetime::Session));
    assert_eq!(world.take_outputs(), [], "the session's time was over");
    world.answer(&kept_alive());
    assert!(is_ok(&world.outputs[0], call));
}

#[test]
fn a_session_that_is_gone_takes_everything_with_it() {
    let mut world = World::with_session();
    world.call(acquire(Lifetime::Session, 0));
    world.answer(&granted_in_session(Lifetime::Session));
    let call = world.call(acquire(Lifetime::Session, 60_000));
    world.advance(3_334);
    world.take_outputs();
    world.requests.remove(0);
    world.answer(&refused(Refusal::SessionGone));
    let result = Err(Failed::SessionLost);
    let expected = [
        Output::SessionLost(Loss::Session),
        lost(Loss::Session),
        Output::Answer { call, result },
    ];
    assert_eq!(world.take_outputs(), expected);
    // The client opens another session.
    assert!(matches!(
        world.requests[0].request.body,
        ClientRequest::OpenSession { .. }
    ));
}

#[test]
fn a_client_is_told_that_an_operator_ended_its_session() {
    let mut world = World::with_session();
    world.call(acquire(Lifetime::Session, 0));
    world.answer(&granted_in_session(Lifetime::Session));
    world.advance(3_334);
    world.take_outputs();
    world.answer(&refused(Refusal::SessionKilled));
    let expected = [Output::SessionLost(Loss::Killed), lost(Loss::Killed)];
    assert_eq!(world.take_outputs(), expected);
}

#[test]
fn a_static_lock_is_believed_in_for_ever() {
    let mut world = World::without_session();
    world.call(acquire(Lifetime::Static, 0));
    world.answer(&granted(Lifetime::Static));
    world.unreachable = true;
    world.fail_over();
    world.advance(100_000);
    assert_eq!(world.client.valid_until(FENCE), Some(None));
}

#[test]
fn a_renewal_that_the_service_refuses_ends_the_belief_at_once() {
    let mut world = World::without_session();
    world.call(acquire(LEASE, 0));
    world.answer(&granted(LEASE));
    world.take_outputs();
    world.advance(4_000);
    world.answer(&refused(Refusal::NotHeld));
    assert_eq!(world.take_outputs(), [lost(Loss::Refused)]);
}

proptest! {
    /// Whatever the two clocks do within their bounds, the client stops first.
    #[test]
    fn the_client_is_through_before_the_service(
        ttl_ms in 1..86_400_000_u64,
        fast in 0..=lease_validity::DRIFT_PPM,
        slow in 0..=lease_validity::DRIFT_PPM,
    ) {
        let ttl = Duration::from_millis(ttl_ms);
        let million = 1_000_000_u128;
        // In real time, multiplied by a million: the client's slow clock, and the service's fast
        // one.
        let client = lease_validity::safe_ttl(ttl).as_nanos() * million * million / (million - u128::from(slow));
        let service = ttl.as_nanos() * million * million / (million + u128::from(fast));
        prop_assert!(client <= service + million, "{client} {service}");
    }
}
