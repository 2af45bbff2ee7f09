use super::*;
use crate::base::limits::DEDUPE_MS;
use crate::protocol::answer;

#[test]
fn a_retried_acquire_gets_what_it_has_and_extends_nothing() {
    let mut world = World::new();
    let session = world.session(100_000, "");
    for (client, name) in [(key(1), "a"), (numbered(session, 1, 0), "b")] {
        let first = world.granted(client, lease(name));
        world.ms += 4000;
        let again = world.granted(client, lease(name));
        assert_eq!(again.fence, first.fence);
        assert!(again.replayed);
        assert_eq!(again.remaining_ms, Some(6000));
    }
    assert_eq!(world.machine.grants_len(), 2);
}

#[test]
fn a_retried_wait_keeps_its_position() {
    let mut world = World::new();
    let held = world.granted(RetryIdentity::None, lease("a")).fence;
    world.queued(RetryIdentity::None, acquire("a", Exclusive, LEASE, 5000));
    let wait = |ms| acquire("a", Exclusive, LEASE, ms);
    let (ticket, position) = world.queued(key(1), wait(9000));
    assert_eq!(position, 2);
    assert_eq!(
        world.queued(key(1), wait(100)),
        (ticket, 2),
        "a retry may want to wait less"
    );
    world.execute_with_events(RetryIdentity::None, release("a", held));
    world.advance(OFFER_MS);
    let (answer, _) = world.execute_with_events(RetryIdentity::None, Operation::Confirm { ticket });
    let again = world.granted(key(1), wait(9000));
    assert!(matches!(answer, Answer::Granted(grant) if grant.fence == again.fence));
    assert!(again.replayed);
}

#[test]
fn a_retry_after_the_end_takes_nothing() {
    let mut world = World::new();
    let session = world.session(1_000_000, "");
    for (client, name) in [(key(1), "a"), (numbered(session, 1, 0), "b")] {
        let fence = world.granted(client, lease(name)).fence;
        world.execute(RetryIdentity::None, release(name, fence));
        assert_eq!(
            world.execute(client, lease(name)),
            Answer::Refused(Refusal::Over)
        );
        let held = world.granted(RetryIdentity::None, lease(name)).fence;
        assert_eq!(
            world.execute(client, lease(name)),
            Answer::Refused(Refusal::Over)
        );
        assert_eq!(world.inspect(name).holders[0].fence, held);
    }
}

#[test]
fn the_first_answer_is_given_again() {
    let mut world = World::new();
    let session = world.session(1_000_000, "");
    for (client, other, name) in [
        (key(1), key(2), "a"),
        (numbered(session, 1, 0), numbered(session, 2, 0), "b"),
    ] {
        let fence = world.granted(RetryIdentity::None, lease(name)).fence;
        let refused = world.execute(other, lease(name));
        let released = world.execute(client, release(name, fence));
        assert_eq!(
            released,
            Answer::Released {
                fence,
                already: false,
                entered: 0,
            }
        );
        assert_eq!(world.execute(client, release(name, fence)), released);
        assert_eq!(
            world.execute(other, lease(name)),
            refused,
            "though it would be free now"
        );
    }
    let open = Operation::OpenSession {
        ttl_ms: 1000,
        identifier: Bytes::from_static(b"i"),
        threads: false,
        grace_ms: None,
    };
    let opened = world.execute(key(3), open.clone());
    assert_eq!(world.execute(key(3), open), opened);
}

#[test]
fn an_id_names_one_request() {
    let mut world = World::new();
    let session = world.session(1_000_000, "");
    for client in [key(1), numbered(session, 1, 0)] {
        world.execute(client, lease("a"));
        let reused = Answer::Refused(Refusal::RequestIdReused);
        assert_eq!(world.execute(client, lease("b")), reused);
        assert_eq!(
            world.execute(client, acquire("a", Shared, LEASE, 0)),
            reused
        );
        let Operation::Acquire(renamed) = lease("a") else {
            panic!("it is a claim");
        };
        let holder = Bytes::from_static(b"another address");
        let again = Operation::Acquire(Acquire { holder, ..renamed });
        assert_ne!(
            world.execute(client, again),
            reused,
            "the holder's name is not part of the request"
        );
    }
    world.zone = 1;
    world.granted(key(1), lease("b"));
}

#[test]
fn a_renewal_is_never_answered_from_memory() {
    let mut world = World::new();
    let fence = world.granted(RetryIdentity::None, lease("a")).fence;
    for number in 1..=3 {
        world.ms += 8000;
        let renewed = Answer::Renewed {
            fence,
            ttl_ms: 10_000,
            revoked_ms: None,
            renewal: Some(number),
            remaining_ms: None,
        };
        assert_eq!(world.execute(key(1), renew("a", fence, None)), renewed);
        assert_eq!(world.inspect("a").holders[0].remaining_ms, Some(10_000));
    }
    let renewed = Answer::Renewed {
        fence,
        ttl_ms: 20_000,
        revoked_ms: None,
        renewal: Some(4),
        remaining_ms: None,
    };
    assert_eq!(
        world.execute(key(1), renew("a", fence, Some(20_000))),
        renewed
    );
    assert_eq!(world.inspect("a").holders[0].remaining_ms, Some(20_000));
}

#[test]
fn a_session_has_a_window_and_what_is_confirmed_is_forgotten() {
    let mut world = World::with_limits(Limits {
        session_window: 2,
        ..Limits::default()
    });
    let session = world.session(1_000_000, "");
    world.granted(numbered(session, 2, 0), lease("b"));
    let busy = Answer::Refused(Refusal::SessionBusy);
    assert_eq!(world.execute(numbered(session, 3, 0), lease("c")), busy);
    world.granted(numbered(session, 1, 0), lease("a"));
    assert!(
        world.granted(numbered(session, 2, 0), lease("b")).replayed,
        "in any order"
    );
    world.granted(numbered(session, 3, 1), lease("c"));
    let forgotten = Answer::Refused(Refusal::Forgotten);
    assert_eq!(
        world.execute(numbered(session, 1, 0), lease("a")),
        forgotten
    );
    assert!(world.granted(numbered(session, 2, 0), lease("b")).replayed);
}

/// Clients choose these numbers, and the machine continues to count from them.
#[test]
fn an_unreachably_high_request_number_is_refused() {
    let mut world = World::new();
    let session = world.session(1_000_000, "");
    for (seq, done_through) in [
        (0, 0),
        (1, 1),
        (1, u64::MAX),
        (u64::MAX, 0),
        (u64::MAX, u64::MAX - 1),
    ] {
        let answer = world.execute(numbered(session, seq, done_through), lease("a"));
        assert!(
            matches!(answer, Answer::Refused(Refusal::Invalid { .. })),
            "{answer:?}"
        );
    }
    let next = world.machine.next_request_seq(ZoneId::new(0), session);
    assert_eq!(next, Ok(RequestSeq::new(1)));
}

#[test]
fn a_key_is_kept_for_its_time_and_no_longer() {
    let mut world = World::new();
    let fence = world.granted(RetryIdentity::None, lease("a")).fence;
    world.execute(key(1), release("a", fence));
    world.ms += DEDUPE_MS - 1;
    assert_eq!(
        world.execute(key(1), lease("b")),
        Answer::Refused(Refusal::RequestIdReused)
    );
    world.ms += 2000;
    world.granted(key(1), lease("b"));
}

#[test]
fn a_key_is_kept_while_its_grant_lives() {
    let mut world = World::new();
    let lock = acquire("a", Exclusive, Lifetime::Static, 0);
    let fence = world.granted(key(1), lock.clone()).fence;
    world.advance(DEDUPE_MS * 10);
    assert!(world.granted(key(1), lock.clone()).replayed);
    world.execute(RetryIdentity::None, release("a", fence));
    assert_eq!(
        world.execute(key(1), lock.clone()),
        Answer::Refused(Refusal::Over)
    );
    world.advance(DEDUPE_MS + 1000);
    assert!(!world.granted(key(1), lock).replayed);
}

#[test]
fn a_full_table_of_answers_refuses_new_keys_and_keeps_the_old() {
    let mut world = World::with_limits(Limits {
        answers: 1,
        ..Limits::default()
    });
    let fence = world.granted(key(1), lease("a")).fence;
    let released = world.execute(key(2), release("a", fence));
    let full = Answer::Refused(Refusal::Quota {
        what: answer::Table::Answers,
    });
    assert_eq!(world.execute(key(3), lease("b")), full);
    assert_eq!(world.execute(key(2), release("a", fence)), released);
    world.granted(RetryIdentity::None, lease("b"));
    world.advance(DEDUPE_MS + 1000);
    world.granted(key(3), lease("c"));
}
