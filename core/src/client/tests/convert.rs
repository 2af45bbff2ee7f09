//! A grant of the client is converted to another one.

use super::*;
use crate::node::input::Convert;

const NEW: Fence = Fence::new(18);
const NEW_TOKEN: Token = Token([6; 32]);

/// A client that holds a lease, 2 s after it was granted.
fn holder() -> World {
    let mut world = World::without_session();
    world.call(acquire(LEASE, 0));
    world.answer(&granted(LEASE));
    world.advance(2_000);
    world.take_outputs();
    world
}

fn convert_to(mode: Mode) -> ClientCall {
    ClientCall::Convert {
        fence: FENCE,
        parts: LockSet::one(path(), mode),
        wait_ms: 60_000,
    }
}

fn converted() -> Reply {
    let grant = Grant {
        fence: NEW,
        remaining_ms: Some(10_000),
        ..grant(LEASE)
    };
    decided(Answer::Granted(grant), Some(NEW_TOKEN))
}

fn is_for_new_grant(request: &ClientRequest) -> bool {
    match request {
        ClientRequest::Release { proof, .. } | ClientRequest::Renew { proof, .. } => {
            (proof.fence, proof.token) == (NEW, NEW_TOKEN)
        }
        _ => false,
    }
}

#[test]
fn more_is_believed_as_long_as_the_old_grant_was() {
    let mut world = holder();
    let call = world.call(convert_to(Mode::Exclusive));
    let request = world.answer(&converted());
    let expected = ClientRequest::Convert(Convert {
        parts: LockSet::one(path(), Mode::Exclusive),
        fence: FENCE,
        session: None,
        token: TOKEN,
        bound: None,
        wait_ms: 60_000,
    });
    assert_eq!(request.body, expected);
    assert!(
        matches!(request.client, command::RetryIdentity::Key(_)),
        "a retry is known"
    );
    assert_eq!(world.outputs[0], lost(Loss::Converted));
    assert!(is_ok(&world.outputs[1], call));
    assert_eq!(world.client.valid_until(FENCE), None);
    let until = world.client.valid_until(NEW).unwrap().unwrap();
    assert_eq!(until.since(world.now).as_millis(), 9_988);
    // The new grant is renewed with its own token.
    world.advance(2_000);
    assert!(is_for_new_grant(&world.requests[0].request.body));
}

#[test]
fn less_changes_nothing_of_what_is_believed() {
    let mut world = holder();
    let call = world.call(convert_to(Mode::Shared));
    world.answer(&decided(Answer::Converted { fence: FENCE }, None));
    assert!(is_ok(&world.outputs[0], call));
    assert_eq!(world.validity_ms(), Some(9_988));
}

#[test]
fn a_refused_renewal_may_mean_that_the_grant_is_another_one() {
    let mut world = holder();
    world.call(convert_to(Mode::Exclusive));
    let number = world.requests.remove(0).number;
    world.advance(2_000);
    world.answer(&refused(Refusal::NotHeld));
    assert_eq!(
        world.validity_ms(),
        Some(7_988),
        "as long as it was renewed"
    );
    world.reply(number, &converted());
    assert!(world.client.valid_until(NEW).is_some());
}

/// A client that holds a lock in its session, or a static lock.
fn holder_in_session(life: Lifetime) -> World {
    let mut world = World::with_session();
    world.call(acquire(life, 0));
    match life {
        Lifetime::Session => world.answer(&granted_in_session(life)),
        Lifetime::Lease { .. } | Lifetime::Static | Lifetime::Fixed { .. } => {
            world.answer(&granted(life))
        }
    };
    world.take_outputs();
    world
}

#[test]
fn what_is_not_held_is_not_converted_and_not_believed_in() {
    let refusals = [Refusal::NotHeld, Refusal::Over];
    let worlds = [holder, || holder_in_session(Lifetime::Session)];
    let each = refusals
        .iter()
        .flat_map(|refusal| worlds.map(|world| (refusal, world())));
    for (refusal, mut world) in each {
        let call = world.call(convert_to(Mode::Exclusive));
        world.answer(&refused(refusal.clone()));
        let outputs = world.take_outputs();
        assert_eq!(outputs[0], lost(Loss::Refused));
        assert!(matches!(&outputs[1], Output::Answer { call: of, result: Err(_) } if *of == call));
        assert_eq!(world.client.valid_until(FENCE), None);
    }
}

#[test]
fn any_other_refusal_leaves_the_grant_as_it_is() {
    let mut world = holder_in_session(Lifetime::Session);
    let until = world.client.valid_until(FENCE);
    let by = vec![];
    for refusal in [
        Refusal::Held { by },
        Refusal::Converting,
        Refusal::Cancelled,
    ] {
        world.call(convert_to(Mode::Exclusive));
        world.answer(&refused(refusal));
        assert_eq!(world.client.valid_until(FENCE), until);
    }
    // For a lock that is not in the grant, the service would say that it is not held.
    let request = ClientCall::Convert {
        fence: FENCE,
        parts: LockSet::one(Key::from_path("other").unwrap(), Mode::Shared),
        wait_ms: 0,
    };
    world.take_outputs();
    world.call(request);
    let [Output::Answer { result, .. }] = &world.take_outputs()[..] else {
        panic!("it is refused at once")
    };
    assert!(matches!(result, Err(Failed::Invalid(_))));
    assert!(world.requests.is_empty());
}

/// The servers answer keep-alives and nothing else.
fn advance_kept_alive(world: &mut World, seconds: u64) {
    for _ in 0..seconds {
        world.advance(1_000);
        world.answer_keep_alives();
    }
}

/// The grant may have been converted, and the new one taken by an operator. No keep-alive would
/// report that.
#[test]
fn an_unanswered_conversion_loses_the_lock() {
    let mut world = holder_in_session(Lifetime::Session);
    let call = world.call(ClientCall::Convert {
        fence: FENCE,
        parts: LockSet::one(path(), Mode::Exclusive),
        wait_ms: 0,
    });
    advance_kept_alive(&mut world, 31);
    let outputs = world.take_outputs();
    let failed = Output::Answer {
        call,
        result: Err(Failed::TimedOut { sent: true }),
    };
    assert!(outputs.contains(&failed), "{outputs:?}");
    assert!(
        world.client.valid_until(FENCE).is_some(),
        "an answer may come"
    );
    advance_kept_alive(&mut world, 30);
    assert!(world.take_outputs().contains(&lost(Loss::Converted)));
    let requests = world.requests.iter().map(|incoming| &incoming.request.body);
    let is_it = |request: &ClientRequest| matches!(request, ClientRequest::Release { proof, .. } if proof.fence == FENCE);
    assert_eq!(requests.filter(|request| is_it(request)).count(), 1);
}

#[test]
fn a_lock_that_outlives_the_session_is_converted_outside_of_it() {
    let mut world = holder_in_session(Lifetime::Static);
    let call = world.call(convert_to(Mode::Exclusive));
    world.advance(3_400);
    let (convert, keep) = (world.requests[0].clone(), world.requests[1].number);
    assert!(matches!(
        convert.request.client,
        command::RetryIdentity::Key(_)
    ));
    world.reply(keep, &refused(Refusal::SessionGone));
    assert!(world.client.valid_until(FENCE).is_some());
    let grant = Grant {
        fence: NEW,
        ..grant(Lifetime::Static)
    };
    world.reply(
        convert.number,
        &decided(Answer::Granted(grant), Some(NEW_TOKEN)),
    );
    assert!(world.outputs.iter().any(|output| is_ok(output, call)));
    assert!(world.client.valid_until(NEW).is_some());
}

#[test]
fn a_conversion_that_was_never_sent_changes_nothing() {
    let mut world = holder();
    world.unreachable = true;
    world.fail_over();
    let call = world.call(convert_to(Mode::Exclusive));
    world.step(Input::Abandon { call });
    world.unreachable = false;
    world.advance(3_000);
    world.answer(&refused(Refusal::NotHeld));
    assert_eq!(
        world.take_outputs(),
        [lost(Loss::Refused)],
        "a renewal tells"
    );
}

#[test]
fn a_client_that_abandoned_a_completed_conversion_has_lost_the_lock() {
    let mut world = holder();
    let call = world.call(convert_to(Mode::Exclusive));
    world.step(Input::Abandon { call });
    world.answer(&converted());
    assert_eq!(world.take_outputs(), [lost(Loss::Converted)]);
    assert!(is_for_new_grant(&world.requests[0].request.body));
}

#[test]
fn what_is_given_back_meanwhile_is_given_back_as_it_became() {
    let mut world = holder();
    let call = world.call(convert_to(Mode::Exclusive));
    world.call(ClientCall::Release { fence: FENCE });
    world.answer(&converted());
    let result = Err(Failed::TooLate);
    assert_eq!(world.take_outputs(), [Output::Answer { call, result }]);
    assert!(is_for_new_grant(&world.requests[1].request.body));
}

#[test]
fn only_what_is_held_is_converted() {
    let mut world = World::without_session();
    let call = world.call(convert_to(Mode::Shared));
    let result = Err(Failed::NotMine(FENCE));
    assert_eq!(world.take_outputs(), [Output::Answer { call, result }]);
}

/// The grant belongs to another process. This one passes on the new token, but neither renews nor
/// releases the grant.
#[test]
fn what_is_converted_by_its_proof_is_not_believed_in() {
    let mut world = World::without_session();
    let parts = LockSet::one(path(), Mode::Exclusive);
    let by_proof = || {
        ClientCall::Request(ClientRequest::Convert(
            proof(None).convert(parts.clone(), 60_000),
        ))
    };
    let call = world.call(by_proof());
    let request = world.answer(&converted());
    assert!(matches!(request.client, command::RetryIdentity::Key(_)));
    assert!(is_ok(&world.outputs[0], call));
    assert_eq!(world.client.valid_until(NEW), None);
    world.advance(20_000);
    assert!(
        !world
            .requests
            .iter()
            .any(|sent| is_for_new_grant(&sent.request.body))
    );

    let mut world = holder();
    let call = world.call(by_proof());
    assert!(
        world.requests.is_empty(),
        "its guard would believe in too much"
    );
    assert!(
        matches!(&world.outputs[0], Output::Answer { call: of, result: Err(Failed::Invalid(_)) } if *of == call)
    );
}

/// No caller would get its token.
#[test]
fn a_conversion_whose_caller_left_is_released() {
    let mut world = World::without_session();
    let parts = LockSet::one(path(), Mode::Exclusive);
    let call = world.call(ClientCall::Request(ClientRequest::Convert(
        proof(None).convert(parts, 60_000),
    )));
    world.step(Input::Abandon { call });
    world.answer(&converted());
    world.advance(0);
    assert!(is_for_new_grant(&world.requests[0].request.body));
}
