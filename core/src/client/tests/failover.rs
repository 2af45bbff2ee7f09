//! The client leaves servers that are of no use for others, but not too fast.

use super::*;
use crate::node::input::Query;
use crate::node::output::NotReady;

#[test]
fn a_server_without_a_quorum_is_left_at_once() {
    let not_ready = Failure::NotReady(NotReady::OnlyVotes);
    for failure in [Failure::NoQuorum, Failure::Unknown, not_ready] {
        let mut world = World::without_session();
        let call = world.call(acquire(LEASE, 0));
        let first = world.requests[0].request.client;
        world.answer(&Reply::Failed(failure));
        assert_eq!(world.servers.len(), 2);
        world.advance(200);
        assert_eq!(world.answer(&granted(LEASE)).client, first);
        assert!(is_ok(&world.outputs[0], call));
    }
}

/// Its only address may belong to a load balancer, with one server behind it that is cut off and
/// others that are not.
#[test]
fn the_only_address_is_dialed_again_when_its_server_has_no_quorum() {
    let mut world = World::new(1, None);
    let call = world.call(acquire(LEASE, 0));
    world.answer(&Reply::Failed(Failure::NoQuorum));
    world.advance(200);
    assert_eq!(world.servers, [0, 0], "another connection");
    world.answer(&granted(LEASE));
    assert!(is_ok(&world.outputs[0], call));
}

/// The timeouts of the next four attempts, in seconds, if no server answers.
fn timeouts_of_silent_attempts(mut world: World) -> [u64; 4] {
    world.dead = vec![0, 1];
    world.fail_over();
    [(); 4].map(|()| {
        let attempts = world.servers.len();
        let timeout = world.client.connect_timeout();
        let began = world.now;
        while world.servers.len() == attempts {
            world.advance(10);
        }
        assert!(world.now.since(began) + Duration::from_secs(1) > timeout);
        timeout.as_secs()
    })
}

#[test]
fn after_two_timeouts_only_a_client_with_nothing_to_lose_waits_longer() {
    let timeouts = timeouts_of_silent_attempts(World::without_session());
    assert!(matches!(timeouts, [2, 2, 4..8, 4..8]), "{timeouts:?}");
    let mut holds = World::without_session();
    holds.call(acquire(Lifetime::Lease { ttl_ms: 60_000 }, 0));
    holds.answer(&granted(Lifetime::Lease { ttl_ms: 60_000 }));
    let mut waits = World::without_session();
    waits.call(acquire(LEASE, 60_000));
    waits.answer(&queued());
    for world in [holds, waits, World::with_session()] {
        assert!(world.client.has_work_in_progress());
        assert_eq!(timeouts_of_silent_attempts(world), [2; 4]);
    }
}

#[test]
fn a_server_that_stays_full_is_left() {
    for failure in [Failure::Busy, Failure::DiskFull] {
        let mut world = World::without_session();
        world.call(acquire(LEASE, 0));
        let mut refuse_for = |ms| {
            for _ in 0..ms / 10 {
                let incoming = core::mem::take(&mut world.requests);
                for incoming in incoming {
                    world.reply(incoming.number, &Reply::Failed(failure.clone()));
                }
                world.advance(10);
            }
            world.servers.len()
        };
        assert_eq!(refuse_for(900), 1, "it may have been for a moment");
        assert!(refuse_for(2_500) > 1);
    }
}

/// It can't take more on one connection, but answers the other requests.
#[test]
fn a_server_that_is_too_full_for_some_is_kept() {
    let mut world = World::without_session();
    for _ in 0..300 {
        world.call(ClientCall::Request(ClientRequest::Read(Query::Inspect {
            key: path(),
        })));
        world.call(ClientCall::Request(ClientRequest::Read(Query::Inspect {
            key: path(),
        })));
        while let Some(incoming) = world.requests.pop() {
            let is_even = incoming.number % 2 == 0;
            let busy = Reply::Failed(Failure::Busy);
            let bad = refused(Refusal::NotHeld);
            world.reply(incoming.number, if is_even { &busy } else { &bad });
        }
        world.advance(10);
    }
    assert_eq!(world.servers.len(), 1);
}

#[test]
fn no_server_gets_all_of_the_patience() {
    for timeout_ms in [3_000, 30_000] {
        let mut world = World::from_settings(Settings {
            patience: Duration::from_millis(timeout_ms),
            ..settings(2, None)
        });
        world.call(ClientCall::Request(ClientRequest::Read(Query::Inspect {
            key: path(),
        })));
        world.advance(timeout_ms / 3 - 1);
        assert_eq!(world.servers.len(), 1);
        world.advance(1);
        assert_eq!(
            world.servers.len(),
            2,
            "pings are answered, and nothing else"
        );
        assert_eq!(world.requests.len(), 1);
    }
}

#[test]
fn many_queries_without_a_quorum_are_no_storm() {
    let mut world = World::without_session();
    for _ in 0..100 {
        world.call(ClientCall::Request(ClientRequest::Read(Query::Inspect {
            key: path(),
        })));
    }
    for _ in 0..1_000 {
        while !world.requests.is_empty() {
            world.answer(&Reply::Failed(Failure::NoQuorum));
        }
        world.advance(10);
    }
    let made = world.servers.len();
    assert!((4..=20).contains(&made), "{made} connections in 10 s");
}

#[test]
fn a_connection_that_lasted_has_not_failed() {
    let mut world = World::without_session();
    for _ in 0..20 {
        world.advance(6_000);
        let made = world.servers.len();
        world.fail_over();
        assert_eq!(
            world.servers.len(),
            made + 1,
            "the next one is asked at once"
        );
    }
}

#[test]
fn a_silent_server_is_left_although_each_caller_gives_up_early() {
    let mut world = World::without_session();
    world.is_deaf = true;
    let call = world.call(ClientCall::Request(ClientRequest::Servers));
    world.advance(100);
    world.step(Input::Abandon { call });
    world.advance(2_500);
    assert_eq!(world.servers.len(), 2);
}
