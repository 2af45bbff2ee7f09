//! An operator ends a client's session.

use super::*;
use crate::base::limits::KILLED_SESSIONS_MAX;
use alloc::vec;

fn killed(session: SessionId, remaining_ms: u64) -> Answer {
    Answer::Killed {
        session,
        identifier: Bytes::from_static(b"host-7"),
        remaining_ms,
    }
}

fn refused_as_killed() -> Answer {
    Answer::Refused(Refusal::SessionKilled)
}

#[test]
fn all_that_it_had_goes_to_the_next_at_once_and_its_client_is_told_why() {
    let mut world = World::new();
    let session = world.session(60_000, "host-7");
    let held = acquire("a", Exclusive, Lifetime::Session, 0);
    let fence = world.granted(numbered(session, 1, 0), held).fence;
    let other = world.granted(RetryIdentity::None, lease("b")).fence;
    let waits = acquire("b", Exclusive, Lifetime::Session, 60_000);
    let (ticket, _) = world.queued(numbered(session, 2, 0), waits);
    let (next, _) = world.queued(key(1), acquire("a", Exclusive, LEASE, 60_000));
    world.ms += 4_000;
    world.principal = "";
    let (answer, events) = world.execute_with_events(key(2), kill(session));
    assert_eq!(answer, killed(session, 56_000));
    let lost = Event::Lost {
        zone: ZoneId::new(0),
        keys: vec![path("a")],
        fence,
        session: Some(session),
        loss: Loss::Killed,
    };
    let ended = Event::Ended {
        ticket,
        answer: refused_as_killed(),
    };
    let cause = cause();
    let expected = [
        Event::SessionKilled { session, cause },
        lost,
        Event::Offered { ticket: next },
        ended,
    ];
    assert_eq!(events, expected);
    assert_eq!(world.inspect("b").holders[0].fence, other);

    for (client, operation) in [
        (RetryIdentity::None, Operation::KeepAlive { session }),
        (RetryIdentity::None, Operation::CloseSession { session }),
        (numbered(session, 3, 0), lease("c")),
    ] {
        assert_eq!(world.execute(client, operation), refused_as_killed());
    }
    let gone = Answer::Refused(Refusal::NoSuchSession);
    assert_eq!(world.execute(RetryIdentity::None, kill(session)), gone);
    // A retry gets the same answer and changes nothing.
    assert_eq!(
        world.execute(key(2), kill(session)),
        killed(session, 56_000)
    );
}

#[test]
fn what_one_entry_has_no_room_for_is_dead_and_goes_with_the_next() {
    let mut world = World::with_limits(Limits {
        expiry_batch: 1,
        ..Limits::default()
    });
    let session = world.session(60_000, "host-7");
    for (seq, name) in [(1, "a"), (2, "b"), (3, "c")] {
        let held = acquire(name, Exclusive, Lifetime::Session, 0);
        world.granted(numbered(session, seq, 0), held);
    }
    let (_, events) = world.execute_with_events(RetryIdentity::None, kill(session));
    assert_eq!(events.len(), 2, "the session, and what there is room for");
    assert_eq!(world.machine.grants_len(), 2);
    for name in ["a", "b", "c"] {
        assert!(world.inspect(name).holders.is_empty());
    }
    let (answer, events) = world.execute_with_events(RetryIdentity::None, lease("c"));
    assert!(matches!(answer, Answer::Granted(_)), "{answer:?}");
    let is_lost = |event: &Event| {
        matches!(
            event,
            Event::Lost {
                loss: Loss::Killed,
                ..
            }
        )
    };
    assert!(
        events.iter().all(is_lost) && events.len() == 2,
        "{events:?}"
    );
    world.execute(RetryIdentity::None, lease("d"));
    assert_eq!(world.machine.sessions_len(), 0);
}

#[test]
fn a_session_that_is_over_or_never_was_is_not_killed() {
    let mut world = World::new();
    let session = world.session(1_000, "host-7");
    world.ms += 1_000;
    let (answer, _) = world.execute_with_events(RetryIdentity::None, kill(session));
    assert_eq!(answer, Answer::Refused(Refusal::NoSuchSession));
    let never = SessionId::new(7);
    let answer = world.execute(RetryIdentity::None, kill(never));
    assert_eq!(answer, Answer::Refused(Refusal::NoSuchSession));
}

#[test]
fn one_may_end_its_own() {
    let mut world = World::new();
    let session = world.session(60_000, "host-7");
    let (answer, _) = world.execute_with_events(numbered(session, 1, 0), kill(session));
    assert_eq!(answer, killed(session, 60_000));
    assert_eq!(world.machine.sessions_len(), 0);
}

#[test]
fn only_the_last_few_killed_sessions_name_their_operator() {
    let mut world = World::new();
    let mut sessions = Vec::new();
    for _ in 0..=KILLED_SESSIONS_MAX {
        let session = world.session(60_000, "host-7");
        world.execute_with_events(RetryIdentity::None, kill(session));
        sessions.push(session);
    }
    let mut keep_alive =
        |session| world.execute(RetryIdentity::None, Operation::KeepAlive { session });
    assert_eq!(
        keep_alive(sessions[0]),
        Answer::Refused(Refusal::SessionGone)
    );
    assert_eq!(keep_alive(sessions[1]), refused_as_killed());
}
