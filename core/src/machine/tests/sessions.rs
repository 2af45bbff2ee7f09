use super::snapshots::WrittenSnapshot;
use super::*;
use crate::protocol::answer;

#[test]
fn a_session_lives_by_its_keep_alives_and_its_locks_with_it() {
    let mut world = World::new();
    let session = world.session(1000, "");
    let grant = world.granted(
        numbered(session, 1, 0),
        acquire("a", Exclusive, Lifetime::Session, 0),
    );
    assert_eq!(
        (grant.session, grant.remaining_ms),
        (Some(session), Some(1000))
    );
    world.ms += 900;
    let alive = Answer::KeptAlive {
        session,
        ttl_ms: 1000,
        taken: alloc::vec![],
    };
    assert_eq!(
        world.execute(RetryIdentity::None, Operation::KeepAlive { session }),
        alive
    );
    assert_eq!(world.advance(999), []);
    assert_eq!(
        world.advance(1),
        [
            Event::SessionExpired { session },
            Event::Lost {
                zone: ZoneId::new(0),
                keys: alloc::vec![path("a")],
                fence: grant.fence,
                session: Some(session),
                loss: Loss::Expired,
            },
        ]
    );
    let gone = Answer::Refused(Refusal::SessionGone);
    assert_eq!(
        world.execute(RetryIdentity::None, Operation::KeepAlive { session }),
        gone
    );
    assert_eq!(world.execute(numbered(session, 2, 0), lease("b")), gone);
    assert!(!world.machine.has_session(ZoneId::new(0), session));
}

#[test]
fn closing_a_session_is_no_loss() {
    let mut world = World::new();
    let [session, other] = [world.session(9000, "x"), world.session(9000, "y")];
    world.granted(
        numbered(session, 1, 0),
        acquire("a", Exclusive, Lifetime::Session, 0),
    );
    let held = world.granted(RetryIdentity::None, lease("b")).fence;
    let (ticket, _) = world.queued(
        numbered(session, 2, 0),
        acquire("b", Exclusive, Lifetime::Session, 5000),
    );
    let (next, _) = world.queued(
        numbered(other, 1, 0),
        acquire("a", Exclusive, Lifetime::Session, 5000),
    );
    let (answer, events) =
        world.execute_with_events(numbered(session, 3, 0), Operation::CloseSession { session });
    assert_eq!(answer, Answer::SessionClosed { session });
    let ends = ended_tickets(&events);
    assert_eq!(ends.len(), events.len(), "nothing is lost");
    assert_eq!(ends[0].0, next);
    assert_eq!(ends[1], (ticket, Answer::Refused(Refusal::Cancelled)));
    let again = world.execute(RetryIdentity::None, Operation::CloseSession { session });
    assert_eq!(again, Answer::Refused(Refusal::SessionGone));
    assert_eq!(world.inspect("b").holders[0].fence, held);
    world.session(9000, "x");
}

#[test]
fn an_identifier_has_one_live_session() {
    let mut world = World::new();
    let open = || Operation::OpenSession {
        ttl_ms: 1000,
        identifier: Bytes::from_static(b"web-1"),
        threads: false,
        grace_ms: None,
    };
    let first = world.session(1000, "web-1");
    assert_eq!(
        world.execute(RetryIdentity::None, open()),
        Answer::Refused(Refusal::IdentifierInUse)
    );
    world.session(1000, "");
    world.session(1000, "");
    world.ms += 1000;
    let (answer, events) = world.execute_with_events(RetryIdentity::None, open());
    assert!(matches!(answer, Answer::SessionOpened { session, .. } if session != first));
    assert!(events.contains(&Event::SessionExpired { session: first }));
}

/// Otherwise one user could keep another from opening a session.
#[test]
fn users_choose_identifiers_independently() {
    let mut world = World::new();
    let anns = world.session(60_000, "web-1");
    world.principal = "bob";
    let bobs = world.session(60_000, "web-1");
    let written = WrittenSnapshot::from_machine(&mut world.machine);
    world.machine = written.restored(Limits::default(), 7).unwrap();
    assert_eq!(world.machine.audit(), Ok(()));
    for (user, session) in [("ann", anns), ("bob", bobs)] {
        world.principal = user;
        let open = Operation::OpenSession {
            ttl_ms: 60_000,
            identifier: Bytes::from_static(b"web-1"),
            threads: false,
            grace_ms: None,
        };
        let refused = world.execute(RetryIdentity::None, open);
        assert_eq!(refused, Answer::Refused(Refusal::IdentifierInUse));
        world.execute_with_events(RetryIdentity::None, Operation::CloseSession { session });
        world.session(60_000, "web-1");
    }
}

#[test]
fn a_lease_outlives_the_session_that_asked_for_it() {
    let mut world = World::new();
    let session = world.session(1000, "");
    let grant = world.granted(numbered(session, 1, 0), lease("a"));
    assert_eq!(world.advance(1000), [Event::SessionExpired { session }]);
    assert_eq!(world.inspect("a").holders[0].fence, grant.fence);
}

#[test]
fn the_limit_of_sessions_is_an_answer() {
    let mut world = World::with_limits(Limits {
        sessions: 1,
        ..Limits::default()
    });
    let session = world.session(1000, "");
    let open = Operation::OpenSession {
        ttl_ms: 1000,
        identifier: Bytes::new(),
        threads: false,
        grace_ms: None,
    };
    let full = Answer::Refused(Refusal::Quota {
        what: answer::Table::Sessions,
    });
    assert_eq!(world.execute(RetryIdentity::None, open), full);
    world.execute_with_events(RetryIdentity::None, Operation::CloseSession { session });
    world.session(1000, "");
}

#[test]
fn sessions_are_listed_with_their_contents() {
    let mut world = World::new();
    let zone = ZoneId::new(0);
    let names = ["host-1", "other", "host-2", "host-3"];
    let all = names.map(|name| world.session(60_000, name));
    let mut seq = 0;
    for name in ["a", "b"] {
        seq += 1;
        let life = Lifetime::Session;
        world.granted(numbered(all[2], seq, 0), acquire(name, Exclusive, life, 0));
    }
    let waits = acquire("a", Exclusive, LEASE, 60_000);
    let (first, _) = world.queued(numbered(all[0], 1, 0), waits.clone());
    let (second, _) = world.queued(numbered(all[0], 2, 0), waits);
    let session = world.session(500, "host-4");
    assert_eq!(world.advance(10_000), [Event::SessionExpired { session }]);

    let there = world.machine.sessions_after(zone, SessionId::default());
    let named = |id| (id, world.machine.session_identifier(zone, id).unwrap());
    let there: Vec<_> = there.map(named).collect();
    let names = names.map(str::as_bytes);
    assert_eq!(there, all.into_iter().zip(names).collect::<Vec<_>>());
    let now = world.machine.stamp();
    let [one, two] = [all[0], all[2]].map(|id| world.machine.session_view(zone, id, now).unwrap());
    assert_eq!((one.ttl_ms, one.remaining_ms), (60_000, 50_000));
    assert_eq!(
        (&*one.tickets, &*one.locks),
        (&[first, second][..], &[][..])
    );
    assert_eq!(
        (&*two.tickets, &*two.locks),
        (&[][..], &[path("a"), path("b")][..])
    );
    assert_eq!(world.machine.session_view(zone, session, now), None);
}

#[test]
fn a_session_shows_the_time_since_its_last_keep_alive() {
    let mut world = World::new();
    let session = world.session(60_000, "ann");
    let idle_ms = |world: &World| {
        let (zone, now) = (ZoneId::new(0), world.machine.stamp());
        let view = world.machine.session_view(zone, session, now).unwrap();
        view.last_heard_ms
    };
    world.advance(7000);
    assert_eq!(idle_ms(&world), Some(7000));
    world.execute(RetryIdentity::None, Operation::KeepAlive { session });
    world.advance(2000);
    assert_eq!(idle_ms(&world), Some(2000));
}
