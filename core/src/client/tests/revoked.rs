//! Rule 16: a client that learns of a revocation relies on the lock up to the end that it was
//! given, and no longer.

use super::*;

fn renewed_but_revoked(ttl_ms: u64, left_ms: u64) -> Reply {
    let answer = Answer::Renewed {
        fence: FENCE,
        ttl_ms,
        revoked_ms: Some(left_ms),
        renewal: None,
        remaining_ms: None,
    };
    decided(answer, None)
}

/// The session continues, but has the grant only for this time.
fn kept_alive_but_revoked(left_ms: u64) -> Reply {
    let answer = Answer::KeptAlive {
        session: SESSION,
        ttl_ms: 10_000,
        taken: vec![TakenGrant {
            fence: FENCE,
            remaining_ms: left_ms,
        }],
    };
    decided(answer, None)
}

/// What the user was last told of the grant, in milliseconds from now: the time to rely on it, and
/// the latest possible end.
fn last_reported_validity(world: &mut World) -> (u64, u64) {
    let outputs = world.take_outputs();
    let Some(Output::Grant {
        fence: FENCE,
        news: GrantEvent::Revoked { until, last },
    }) = outputs.last()
    else {
        panic!("{outputs:?}")
    };
    let ms = |at: &HostTime| u64::try_from(at.since(world.now).as_millis()).unwrap();
    (ms(until), ms(last))
}

#[test]
fn a_lease_is_renewed_to_its_end_and_then_given_back() {
    let mut world = World::without_session();
    world.call(acquire(LEASE, 0));
    world.answer(&granted(LEASE));
    world.advance(4_000);
    world.answer(&renewed_but_revoked(12_000, 15_000));
    assert_eq!(last_reported_validity(&mut world), (11_988, 14_985));
    world.advance(4_000);
    world.answer(&renewed_but_revoked(11_000, 11_000));
    assert_eq!(last_reported_validity(&mut world), (10_989, 10_989));
    world.advance(4_000);
    let renewed = world.answer(&renewed_but_revoked(7_000, 7_000));
    assert!(
        matches!(renewed.body, ClientRequest::Renew { .. }),
        "{renewed:?}"
    );
    assert_eq!(last_reported_validity(&mut world), (6_993, 6_993));
    // No server answers any more. The user was told the end, so it needs no further message.
    world.advance(6_992);
    assert_eq!(world.take_outputs(), []);
    world.advance(1);
    assert_eq!(world.take_outputs(), [lost(Loss::Revoked)]);
    let last = world.requests.last().map(|incoming| &incoming.request.body);
    assert!(
        matches!(last, Some(ClientRequest::Release { .. })),
        "{last:?}"
    );
}

/// A shorter ttl that the user requested counts, even if the end of the revoked grant is far away.
#[test]
fn it_is_renewed_by_the_ttl_that_it_has() {
    let mut world = World::without_session();
    world.call(acquire(LEASE, 0));
    world.answer(&granted(LEASE));
    let proof = proof(None);
    let ttl_ms = Some(3_000);
    world.call(ClientCall::Request(ClientRequest::Renew { proof, ttl_ms }));
    world.answer(&renewed_but_revoked(3_000, 600_000));
    world.advance(1_000);
    let renewed = world.answer(&renewed_but_revoked(3_000, 599_000));
    assert!(
        matches!(renewed.body, ClientRequest::Renew { .. }),
        "{renewed:?}"
    );
}

#[test]
fn a_session_lives_on_without_it() {
    let mut world = World::with_session();
    world.call(acquire(Lifetime::Session, 0));
    world.answer(&granted_in_session(Lifetime::Session));
    world.advance(3_334);
    world.answer(&kept_alive_but_revoked(5_000));
    assert_eq!(last_reported_validity(&mut world), (4_994, 4_994));
    world.advance(3_334);
    world.answer(&kept_alive_but_revoked(1_666));
    assert_eq!(last_reported_validity(&mut world), (1_663, 1_663));
    world.advance(1_664);
    assert_eq!(world.take_outputs(), [lost(Loss::Revoked)]);
    assert_eq!(world.client.valid_until(FENCE), None);
}

#[test]
fn a_grant_whose_answer_comes_later_has_that_end_too() {
    let mut world = World::with_session();
    world.call(acquire(Lifetime::Session, 60_000));
    let claim = world.requests.remove(0).number;
    world.advance(3_334);
    world.answer(&kept_alive_but_revoked(5_000));
    world.advance(1_000);
    world.reply(claim, &granted_in_session(Lifetime::Session));
    assert_eq!(last_reported_validity(&mut world), (3_994, 3_994));
}

/// An answer that was on the way for long may report an end that has passed.
#[test]
fn what_is_heard_too_late_is_over_at_once() {
    let mut world = World::with_session();
    world.call(acquire(Lifetime::Session, 0));
    world.answer(&granted_in_session(Lifetime::Session));
    world.advance(3_334);
    world.take_outputs();
    world.advance(1_000);
    world.answer(&kept_alive_but_revoked(1_000));
    assert_eq!(world.take_outputs(), [lost(Loss::Revoked)]);
}
