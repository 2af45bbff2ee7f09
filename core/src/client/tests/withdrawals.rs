//! Claims that were given up are withdrawn, at a bounded rate.

use super::background_cleanup::{make_reachable, make_unreachable};
use super::*;

pub(super) fn withdrawn() -> Reply {
    let answer = Answer::Released {
        fence: Fence::default(),
        already: true,
        entered: 0,
    };
    decided(answer, None)
}

/// The answer of a cluster that has servers of an earlier version.
pub(super) fn unsupported() -> Reply {
    Reply::Failed(Failure::Invalid("this version does not know it"))
}

fn withdrawal_of(claim: &Request) -> ClientRequest {
    let command::RetryIdentity::Key(claim) = claim.client else {
        panic!("{claim:?}")
    };
    ClientRequest::Withdraw { claim }
}

/// A client that has given up this many claims, which a server has received.
fn with_abandoned_claims(count: usize) -> (World, Vec<ClientRequest>) {
    let mut world = World::without_session();
    let calls = Vec::from_iter((0..count).map(|_| world.call(acquire(Lifetime::Static, 0))));
    let claims = core::mem::take(&mut world.requests);
    for call in calls {
        world.step(Input::Abandon { call });
    }
    (
        world,
        claims.iter().map(|it| withdrawal_of(&it.request)).collect(),
    )
}

#[test]
fn a_thousand_claims_cost_one_request_at_a_time_in_an_outage_and_none_is_repeated() {
    for failure in [Failure::NoQuorum, Failure::TooFast] {
        let (mut world, mut expected) = with_abandoned_claims(1_000);
        // The outage begins while many withdrawals are open.
        assert_eq!(world.answer(&withdrawn()).body, expected.remove(0));
        assert_eq!(world.requests.len(), 64);
        let mut attempts = 0;
        for _ in 0..1_000 {
            while !world.requests.is_empty() {
                world.answer(&Reply::Failed(failure.clone()));
                attempts += 1;
            }
            world.advance(10);
            assert!(world.requests.len() <= 1);
        }
        assert!(attempts < 64 + 30, "{attempts} attempts in 10 s");
        world.advance(3_000);
        while !world.requests.is_empty() {
            let request = world.answer(&withdrawn()).body;
            let position = expected.iter().position(|it| *it == request);
            expected.remove(position.expect("only withdrawals are sent"));
        }
        assert_eq!(expected, []);
        assert!(world.client.is_idle());
    }
}

#[test]
fn the_next_claim_of_a_lock_follows_the_withdrawal() {
    let (mut world, expected) = with_abandoned_claims(1);
    make_unreachable(&mut world);
    world.advance(300_000);
    let again = world.call(acquire(LEASE, 0));
    make_reachable(&mut world);
    assert_eq!(world.requests.len(), 1);
    assert_eq!(world.answer(&withdrawn()).body, expected[0]);
    world.answer(&granted(LEASE));
    assert!(is_ok(&world.outputs[0], again));
}

#[test]
fn a_claim_that_was_not_applied_needs_no_withdrawal() {
    let mut world = World::without_session();
    let calls = [0; 2].map(|_| world.call(acquire(LEASE, 0)));
    let claims = core::mem::take(&mut world.requests);
    for call in calls {
        world.step(Input::Abandon { call });
    }
    world.reply(claims[1].number, &Reply::Failed(Failure::Busy));
    world.answer(&withdrawn());
    world.advance(5_000);
    assert!(world.requests.is_empty() && world.client.is_idle());
}

#[test]
fn a_claim_is_repeated_if_the_servers_cannot_withdraw_it() {
    let (mut world, _) = with_abandoned_claims(1);
    world.fail_over();
    world.answer(&unsupported());
    assert!(is_claim(&world.answer(&granted(Lifetime::Static)).body));
    assert!(is_release(&world.requests[0].request.body));
}

#[test]
fn a_claim_that_is_bound_to_a_key_is_repeated() {
    let mut world = World::from_settings(Settings {
        key: Some(PrivateKey::new([3; 32])),
        ..settings(2, None)
    });
    let call = world.call(acquire(Lifetime::Static, 0));
    world.step(Input::Abandon { call });
    world.fail_over();
    assert_eq!(world.requests.len(), 1);
    assert!(is_claim(&world.requests[0].request.body));
}
