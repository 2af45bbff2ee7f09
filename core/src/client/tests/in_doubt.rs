//! What a user is told about a request that may have been applied.

use super::*;
use crate::node::output::NotReady;
use crate::wire::codes::Outcome;

fn is_in_doubt(world: &World, call: CallId) -> bool {
    match failure_of(world, call) {
        Some(Failed::TimedOut { sent }) => *sent,
        other => panic!("{other:?}"),
    }
}

#[test]
fn what_every_server_refused_to_begin_did_not_happen() {
    let mut world = World::without_session();
    let call = world.call(acquire(LEASE, 0));
    failure_after_refusals(&mut world, call, &Failure::NoQuorum);
    assert!(!is_in_doubt(&world, call));
    assert!(world.client.is_idle(), "nothing is to be settled");
}

#[test]
fn no_later_refusal_takes_back_that_an_answer_was_lost() {
    for reply in [None, Some(Reply::Failed(Failure::Unknown))] {
        let mut world = World::without_session();
        let call = world.call(acquire(LEASE, 0));
        match reply {
            Some(reply) => drop(world.answer(&reply)),
            None => world.fail_over(),
        }
        for _ in 0..40 {
            if !world.requests.is_empty() {
                world.answer(&Reply::Failed(Failure::NoQuorum));
            }
            world.advance(1_000);
        }
        assert!(is_in_doubt(&world, call));
        assert!(!world.client.is_idle(), "it is to be settled");
    }
}

#[test]
fn only_the_log_can_say_that_a_doubtful_request_did_nothing() {
    let outcome = |reply: Reply| {
        let mut world = World::without_session();
        let call = world.call(acquire(LEASE, 0));
        world.fail_over();
        world.answer(&reply);
        match failure_of(&world, call) {
            Some(Failed::Rejected(no)) => no.outcome,
            other => panic!("{other:?}"),
        }
    };
    let by_one_server = Reply::Failed(Failure::Invalid("this version does not know it"));
    assert_eq!(outcome(by_one_server), Outcome::Unknown);
    let by_the_log = refused(Refusal::Held { by: vec![] });
    assert_eq!(outcome(by_the_log), Outcome::NotApplied);
}

/// The time is longer than the log keeps the answer to a request.
#[test]
fn a_refusal_that_comes_very_late_speaks_of_the_last_try_alone() {
    let mut world = World::from_settings(Settings {
        patience: Duration::from_secs(600),
        ..settings(2, None)
    });
    let call = world.call(acquire(LEASE, 0));
    world.unreachable = true;
    world.fail_over();
    world.advance(70_000);
    world.unreachable = false;
    world.advance(3_000);
    world.answer(&refused(Refusal::Held { by: vec![] }));
    match failure_of(&world, call) {
        Some(Failed::Rejected(no)) => assert_eq!(no.outcome, Outcome::Unknown),
        other => panic!("{other:?}"),
    }
}

/// Refuses each attempt of `call` at once, so that none is open when its time ends, and
/// returns what the user is told in the end.
fn failure_after_refusals(world: &mut World, call: CallId, failure: &Failure) -> Option<Failed> {
    for _ in 0..4_000 {
        if !world.requests.is_empty() {
            world.answer(&Reply::Failed(failure.clone()));
        }
        world.advance(10);
    }
    failure_of(world, call).cloned()
}

#[test]
fn the_user_hears_why_every_server_put_it_off() {
    let not_ready = Failure::NotReady(NotReady::Alone {
        members: 2,
        wanted: 3,
    });
    for failure in [
        not_ready,
        Failure::DiskFull,
        Failure::TooFast,
        Failure::Busy,
    ] {
        for mut world in [World::without_session(), World::new(2, Some(10_000))] {
            let call = world.call(acquire(LEASE, 0));
            match failure_after_refusals(&mut world, call, &failure) {
                Some(Failed::Rejected(no)) => {
                    assert_eq!(no.text, format!("{failure}"));
                    assert_eq!(no.outcome, Outcome::NotApplied);
                }
                other => panic!("{other:?}"),
            }
        }
    }
}

#[test]
fn a_refusal_says_of_an_earlier_try_that_it_may_have_happened() {
    let mut world = World::without_session();
    let call = world.call(acquire(LEASE, 0));
    world.fail_over();
    match failure_after_refusals(&mut world, call, &Failure::DiskFull) {
        Some(Failed::Rejected(no)) => {
            assert_eq!(no.outcome, Outcome::Unknown);
            assert!(
                no.text.ends_with("may have been executed, or may still be"),
                "{no}"
            );
        }
        other => panic!("{other:?}"),
    }
}

#[test]
fn a_server_that_falls_silent_after_a_refusal_did_not_answer() {
    let mut world = World::without_session();
    let call = world.call(acquire(LEASE, 0));
    world.answer(&Reply::Failed(Failure::Busy));
    world.advance(1_000);
    assert!(!world.requests.is_empty(), "it asks again");
    world.unreachable = true;
    world.fail_over();
    world.advance(40_000);
    assert!(is_in_doubt(&world, call));
}
