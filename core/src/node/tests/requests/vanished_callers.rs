//! The caller of each command disconnects before its answer.

use super::super::rights::{samples, samples_with};
use super::*;
use alloc::string::String;

/// Sends a request at a follower, and lets its caller disconnect while the answer is on its way.
fn submit_and_leave(
    world: &mut World,
    client: RetryIdentity,
    request: ClientRequest,
    leaves: bool,
) -> Tag {
    world.cut.push((1, 2));
    let tag = world.submit(2, client, request);
    if leaves {
        world.step(2, caller_gone(tag));
    }
    world.cut.clear();
    world.run(MS * 1_000);
    tag
}

/// What is left of a held lock with a waiter after the nth request, and whether the log has accepted that.
fn outcome_of(nth: usize, client: RetryIdentity, leaves: bool) -> (String, bool) {
    let mut world = cluster();
    let held = world.submit(1, RetryIdentity::None, acquire("a", 0));
    let waiting = world.submit(3, RetryIdentity::None, acquire("a", 60_000));
    world.run(MS * 20);
    let &Answer::Queued { ticket, .. } = world.answer(waiting) else {
        panic!("it waits");
    };
    let request = samples_with("a", &proof(&grant(&world, held)), ticket).swap_remove(nth);
    let tag = submit_and_leave(&mut world, client, request, leaves);
    let is_done = matches!(world.reply(tag), Some(Reply::Decided { answer, .. }) if !matches!(answer, Answer::Refused(_)));
    let lock = view(&mut world, 1, "a");
    let holders = Vec::from_iter(lock.holders.iter().map(|it| (it.fence, it.mode)));
    let state = (holders, lock.waiting, lock.delays.len(), lock.card);
    (alloc::format!("{state:?}"), is_done)
}

#[test]
fn no_command_has_another_effect_on_a_held_lock_because_its_caller_has_left() {
    let mut done_count = 0;
    for (nth, request) in samples("a").iter().enumerate().filter(|it| !it.1.is_read()) {
        for client in [RetryIdentity::None, key(9)] {
            let (expected, is_done) = outcome_of(nth, client, false);
            done_count += usize::from(is_done);
            assert_eq!(
                outcome_of(nth, client, true).0,
                expected,
                "{request:?}, {client:?}"
            );
        }
    }
    assert!(
        done_count >= 30,
        "most commands have an effect: {done_count}"
    );
}

#[test]
fn the_locks_of_a_pool_stay_taken_only_if_their_client_can_find_them() {
    let cases = [
        (RetryIdentity::None, None, 0),
        (RetryIdentity::None, Some("ann".into()), 1),
        (key(9), None, 1),
    ];
    for (client, owner, holder_count) in cases {
        let mut world = cluster();
        let keys = ["a", "b", "c"].map(|it| Key::from_path(it).unwrap());
        let pool = LockSet::alike(keys, Mode::Exclusive).unwrap();
        let claim = Acquire {
            any: Some(0),
            count: Some(2),
            owner,
            ..Acquire::of(pool, Lifetime::Static)
        };
        submit_and_leave(&mut world, client, ClientRequest::Acquire(claim), true);
        for name in ["a", "b"] {
            assert_eq!(
                view(&mut world, 1, name).holders.len(),
                holder_count,
                "{client:?}"
            );
        }
    }
}
