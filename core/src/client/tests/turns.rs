//! More calls at once than a connection takes.

use super::super::turns::{Lane, TURNS};
use super::background_cleanup::make_unreachable;
use super::*;
use crate::wire::client::REQUESTS_MAX;

const HOUR_MS: u64 = 3_600_000;
const UNSENT: Failed = Failed::TimedOut { sent: false };

fn claim_many(world: &mut World, count: usize) {
    for _ in 0..count {
        world.call(acquire(Lifetime::Static, 0));
    }
}

fn grant_last(world: &mut World, fence: Fence) {
    let grant = Grant {
        fence,
        ..grant(Lifetime::Static)
    };
    let number = world.requests.pop().unwrap().number;
    world.reply(number, &decided(Answer::Granted(grant), Some(TOKEN)));
}

/// A client with as many claims in a server's queue as it allows.
fn crowded() -> World {
    let mut world = World::without_session();
    for _ in 0..Lane::Waiting.open_calls_max() {
        world.call(acquire(LEASE, HOUR_MS));
        world.answer(&queued());
    }
    world
}

fn count_answers(world: &World, is_it: impl Fn(Option<&Failed>) -> bool) -> usize {
    let counts =
        |it: &&Output| matches!(it, Output::Answer { result, .. } if is_it(result.as_ref().err()));
    world.outputs.iter().filter(counts).count()
}

fn last_wait_ms(world: &World) -> u64 {
    let ClientRequest::Acquire(claim) = &world.requests.last().unwrap().request.body else {
        panic!("a claim");
    };
    claim.wait_ms
}

fn release(world: &mut World) -> CallId {
    world.call(ClientCall::Request(ClientRequest::release(proof(None))))
}

#[test]
fn a_burst_finishes_although_it_outlasts_the_patience() {
    let mut world = World::without_session();
    claim_many(&mut world, 15_000);
    for _ in 0..15_000_usize.div_ceil(TURNS) {
        assert!(world.client.pending.len() <= TURNS, "scans stay short");
        world.advance(5_000);
        for incoming in core::mem::take(&mut world.requests) {
            let fence = Fence::new(incoming.number + 1);
            world.requests.push(incoming);
            grant_last(&mut world, fence);
        }
    }
    assert_eq!(count_answers(&world, |it| it.is_none()), 15_000);
    assert_eq!(world.servers.len(), 1, "no attempt timed out");
}

#[test]
fn releases_precede_queued_claims_and_leave_room_for_renewals() {
    let mut world = World::without_session();
    let fence = Fence::new(99);
    claim_many(&mut world, 1);
    grant_last(&mut world, fence);
    claim_many(&mut world, TURNS + 1);
    for _ in 0..REQUESTS_MAX {
        release(&mut world);
    }
    assert_eq!(world.requests.len(), Lane::Urgent.open_calls_max());
    world.answer(&granted(Lifetime::Static));
    assert_eq!(world.requests.len(), Lane::Urgent.open_calls_max());
    assert_eq!(world.open_requests(is_claim).len(), TURNS - 1);
    let renewal = ClientRequest::Renew {
        proof: Proof {
            fence,
            ..proof(None)
        },
        ttl_ms: None,
    };
    world.call(ClientCall::Request(renewal.clone()));
    assert_eq!(world.requests.last().unwrap().request.body, renewal);
}

#[test]
fn a_queued_release_keeps_the_client_busy_and_outlives_its_caller() {
    let mut world = World::without_session();
    for _ in 0..Lane::Urgent.open_calls_max() {
        world.call(ClientCall::Request(ClientRequest::Renew {
            proof: proof(None),
            ttl_ms: None,
        }));
    }
    let call = release(&mut world);
    assert!(world.open_requests(is_release).is_empty());
    assert!(!world.client.is_idle());
    world.step(Input::Abandon { call });
    assert_eq!(world.open_requests(is_release).len(), 1);
}

#[test]
fn a_claim_stays_behind_a_release_on_the_next_connection() {
    let mut world = World::without_session();
    claim_many(&mut world, TURNS);
    world.call(acquire(LEASE, 7));
    release(&mut world);
    world.answer(&queued());
    world.answer(&queued());
    world.fail_over();
    assert_eq!(last_wait_ms(&world), 7);
}

#[test]
fn a_queued_call_ends_with_its_session() {
    let mut world = World::with_session();
    for _ in 0..Lane::Urgent.open_calls_max() {
        release(&mut world);
    }
    let call = world.call(ClientCall::CloseSession);
    world.answer(&refused(Refusal::SessionGone));
    assert_eq!(failure_of(&world, call), Some(&Failed::SessionLost));
}

#[test]
fn a_queued_claim_that_is_cancelled_or_times_out_is_never_sent() {
    let mut world = World::without_session();
    claim_many(&mut world, TURNS);
    let call = world.call(acquire(LEASE, 0));
    world.step(Input::Abandon { call });
    let timed = world.call(ClientCall::Acquire {
        acquire: Acquire::of(LockSet::one(path(), Mode::Exclusive), LEASE),
        renew: true,
        timeout: Some(Duration::from_millis(300)),
    });
    world.advance(299);
    assert_eq!(failure_of(&world, timed), None);
    world.advance(1);
    assert_eq!(failure_of(&world, timed), Some(&UNSENT));
    grant_last(&mut world, FENCE);
    assert_eq!(world.requests.len(), TURNS - 1);
}

#[test]
fn the_oldest_call_gets_a_freed_turn_with_the_rest_of_its_wait() {
    let mut world = World::without_session();
    let call = world.call(ClientCall::Request(ClientRequest::Servers));
    claim_many(&mut world, TURNS - 1);
    world.call(acquire(LEASE, 5_000));
    claim_many(&mut world, 1);
    world.advance(2_000);
    world.step(Input::Abandon { call });
    assert_eq!(last_wait_ms(&world), 3_000);
}

#[test]
fn a_crowd_of_waiting_claims_delays_only_further_waits() {
    let mut world = crowded();
    world.call(acquire(LEASE, 40_000));
    claim_many(&mut world, 1);
    assert_eq!(last_wait_ms(&world), 0);
    grant_last(&mut world, FENCE);
    world.advance(39_999);
    assert!(world.requests.is_empty());
    world.advance(1);
    assert_eq!(last_wait_ms(&world), 1, "a server gives the verdict");
}

#[test]
fn a_claim_behind_a_crowd_fails_when_no_server_is_left() {
    let mut world = crowded();
    let call = world.call(acquire(LEASE, HOUR_MS));
    make_unreachable(&mut world);
    world.advance(30_000);
    assert_eq!(failure_of(&world, call), Some(&UNSENT));
}

#[test]
fn without_a_server_queued_calls_fail_with_the_others() {
    let ends: [fn(&mut World); 2] = [|it| it.advance(30_000), |it| it.step(Input::NoServer)];
    for end in ends {
        let mut world = World::without_session();
        make_unreachable(&mut world);
        claim_many(&mut world, 3 * TURNS);
        end(&mut world);
        assert_eq!(count_answers(&world, |it| it == Some(&UNSENT)), 3 * TURNS);
    }
}
