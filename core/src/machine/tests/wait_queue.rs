use super::handover::with_owner;
use super::*;
use crate::base::limits::ANSWER_MS;
use crate::protocol::answer;

fn wait(name: &str, mode: Mode, wait_ms: u64) -> Operation {
    acquire(name, mode, LEASE, wait_ms)
}

/// The fence of the grant that a claim got.
fn fence_of(answer: &Answer) -> Fence {
    match answer {
        Answer::Granted(grant) => grant.fence,
        other => panic!("{other:?}"),
    }
}

#[test]
fn first_come_first_served() {
    let mut world = World::new();
    let session = world.session(100_000, "");
    let held = world.granted(RetryIdentity::None, lease("a")).fence;
    let mut tickets = Vec::new();
    for seq in 1..=3 {
        let (ticket, position) =
            world.queued(numbered(session, seq, 0), wait("a", Exclusive, 5000));
        assert_eq!(position, seq);
        tickets.push(ticket);
    }
    let mut fence = held;
    for ticket in tickets {
        let (_, events) = world.execute_with_events(RetryIdentity::None, release("a", fence));
        let ends = ended_tickets(&events);
        assert_eq!(ends.len(), 1);
        assert_eq!(ends[0].0, ticket);
        assert!(fence_of(&ends[0].1) > fence);
        fence = fence_of(&ends[0].1);
    }
}

#[test]
fn shared_claims_are_served_together_and_none_overtakes() {
    let mut world = World::new();
    let session = world.session(100_000, "");
    let held = world.granted(RetryIdentity::None, lease("a")).fence;
    let queue = [Shared, Shared, Exclusive, Shared];
    let mut tickets = Vec::new();
    for (seq, mode) in (1..).zip(queue) {
        tickets.push(
            world
                .queued(numbered(session, seq, 0), wait("a", mode, 5000))
                .0,
        );
    }
    let (_, events) = world.execute_with_events(RetryIdentity::None, release("a", held));
    let shared = ended_tickets(&events);
    assert_eq!(
        shared.iter().map(|end| end.0).collect::<Vec<_>>(),
        tickets[..2]
    );
    // A new claim that fits beside the holders is refused, because the exclusive one is before it.
    assert_eq!(
        world.execute(RetryIdentity::None, wait("a", Shared, 0)),
        Answer::Refused(Refusal::Held {
            by: shared
                .iter()
                .map(|end| Blocker {
                    holder: Bytes::from_static(b"h"),
                    fence: fence_of(&end.1),
                    mode: Shared,
                    delay_ms: None,
                })
                .collect(),
        })
    );
    world.execute(RetryIdentity::None, release("a", fence_of(&shared[0].1)));
    let (_, events) =
        world.execute_with_events(RetryIdentity::None, release("a", fence_of(&shared[1].1)));
    let exclusive = ended_tickets(&events);
    assert_eq!(exclusive[0].0, tickets[2]);
    let (_, events) =
        world.execute_with_events(RetryIdentity::None, release("a", fence_of(&exclusive[0].1)));
    assert_eq!(ended_tickets(&events)[0].0, tickets[3]);
}

#[test]
fn the_ttl_starts_with_the_grant() {
    let mut world = World::new();
    let session = world.session(100_000, "");
    let held = world
        .granted(
            RetryIdentity::None,
            acquire("a", Exclusive, Lifetime::Static, 0),
        )
        .fence;
    world.queued(numbered(session, 1, 0), wait("a", Exclusive, 60_000));
    world.advance(25_000);
    let (_, events) = world.execute_with_events(RetryIdentity::None, release("a", held));
    let Answer::Granted(grant) = &ended_tickets(&events)[0].1 else {
        panic!("granted")
    };
    assert_eq!(grant.remaining_ms, Some(10_000));
    assert_eq!(grant.session, None, "a lease belongs to no session");
}

#[test]
fn a_wait_that_times_out_names_its_blockers() {
    let mut world = World::new();
    let held = world
        .granted(
            RetryIdentity::None,
            acquire("a", Exclusive, Lifetime::Static, 0),
        )
        .fence;
    let (ticket, _) = world.queued(RetryIdentity::None, wait("a", Exclusive, 5000));
    assert_eq!(world.advance(4999), []);
    let Refusal::Held { by } = held_by(held, Exclusive) else {
        panic!("held")
    };
    let timeout = Answer::Refused(Refusal::WaitTimeout { by });
    assert_eq!(ended_tickets(&world.advance(1)), [(ticket, timeout)]);
    assert_eq!(world.machine.tickets_len(), 0);
}

#[test]
fn a_caller_without_a_session_is_asked_first() {
    let mut world = World::new();
    let held = world.granted(RetryIdentity::None, lease("a")).fence;
    let (ticket, _) = world.queued(key(1), wait("a", Exclusive, 60_000));
    let (next, _) = world.queued(RetryIdentity::None, wait("a", Exclusive, 60_000));
    let confirm = |ticket| Operation::Confirm { ticket };
    let still = Answer::Queued {
        ticket,
        position: 1,
    };
    assert_eq!(
        world.execute(RetryIdentity::None, confirm(ticket)),
        still,
        "not offered yet"
    );
    let (_, events) = world.execute_with_events(RetryIdentity::None, release("a", held));
    assert_eq!(events, [Event::Offered { ticket }]);
    assert_eq!(world.inspect("a").holders, []);
    assert_eq!(
        world.execute(key(1), wait("a", Exclusive, 60_000)),
        Answer::Offered { ticket }
    );
    // An offered lock is reserved.
    assert_eq!(
        world.execute(RetryIdentity::None, lease("a")),
        Answer::Refused(Refusal::Held { by: Vec::new() })
    );
    world.ms += ANSWER_MS - 1;
    let (answer, events) = world.execute_with_events(RetryIdentity::None, confirm(ticket));
    let Answer::Granted(grant) = &answer else {
        panic!("{answer:?}")
    };
    assert_eq!(grant.remaining_ms, Some(10_000), "the ttl starts here");
    assert_eq!(
        events,
        [Event::Ended {
            ticket,
            answer: answer.clone()
        }]
    );
    let gone = Answer::Refused(Refusal::NoSuchTicket);
    assert_eq!(world.execute(RetryIdentity::None, confirm(ticket)), gone);
    let (_, events) = world.execute_with_events(RetryIdentity::None, release("a", grant.fence));
    assert_eq!(events, [Event::Offered { ticket: next }]);
}

#[test]
fn an_offer_of_the_first_level_that_no_client_takes_passes_on() {
    let mut world = World::at_level(Level::FIRST, Limits::default());
    let held = world.granted(RetryIdentity::None, lease("a")).fence;
    let (first, _) = world.queued(RetryIdentity::None, wait("a", Exclusive, 1000));
    let (second, _) = world.queued(RetryIdentity::None, wait("a", Exclusive, 60_000));
    world.execute_with_events(RetryIdentity::None, release("a", held));
    assert_eq!(
        world.advance(OFFER_MS - 1),
        [],
        "the offer outlives the wait"
    );
    let cancelled = Event::Ended {
        ticket: first,
        answer: Answer::Refused(Refusal::Cancelled),
    };
    assert_eq!(
        world.advance(1),
        [cancelled, Event::Offered { ticket: second }]
    );
}

#[test]
fn shared_claims_are_offered_the_lock_together() {
    let mut world = World::new();
    let session = world.session(100_000, "");
    let held = world.granted(RetryIdentity::None, lease("a")).fence;
    let (first, _) = world.queued(RetryIdentity::None, wait("a", Shared, 60_000));
    let (second, _) = world.queued(numbered(session, 1, 0), wait("a", Shared, 60_000));
    let (third, _) = world.queued(RetryIdentity::None, wait("a", Shared, 60_000));
    let (fourth, _) = world.queued(RetryIdentity::None, wait("a", Exclusive, 60_000));
    let (_, events) = world.execute_with_events(RetryIdentity::None, release("a", held));
    assert_eq!(events[0], Event::Offered { ticket: first });
    assert_eq!(ended_tickets(&events)[0].0, second);
    assert_eq!(events[2], Event::Offered { ticket: third });
    assert_eq!(events.len(), 3);
    // The first claim is cancelled and the third one confirmed. The exclusive one waits until both
    // holders have released the lock.
    world.execute_with_events(RetryIdentity::None, Operation::Cancel { ticket: first });
    let (answer, _) =
        world.execute_with_events(RetryIdentity::None, Operation::Confirm { ticket: third });
    world.execute(
        RetryIdentity::None,
        release("a", fence_of(&ended_tickets(&events)[0].1)),
    );
    let (_, events) =
        world.execute_with_events(RetryIdentity::None, release("a", fence_of(&answer)));
    assert_eq!(events, [Event::Offered { ticket: fourth }]);
}

#[test]
fn a_claim_that_leaves_the_queue_unblocks_the_next() {
    let mut world = World::new();
    world.granted(RetryIdentity::None, acquire("a", Shared, LEASE, 0));
    let (exclusive, _) = world.queued(RetryIdentity::None, wait("a", Exclusive, 60_000));
    let (shared, _) = world.queued(RetryIdentity::None, wait("a", Shared, 60_000));
    let (answer, events) =
        world.execute_with_events(RetryIdentity::None, Operation::Cancel { ticket: exclusive });
    assert_eq!(answer, Answer::Cancelled { ticket: exclusive });
    let cancelled = Event::Ended {
        ticket: exclusive,
        answer: Answer::Refused(Refusal::Cancelled),
    };
    assert_eq!(events, [cancelled, Event::Offered { ticket: shared }]);
    let again = world.execute(RetryIdentity::None, Operation::Cancel { ticket: exclusive });
    assert_eq!(again, Answer::Refused(Refusal::NoSuchTicket));
}

#[test]
fn a_sessions_ticket_is_cancelled_by_that_session_only() {
    let mut world = World::new();
    let session = world.session(100_000, "");
    world.granted(RetryIdentity::None, lease("a"));
    let (ticket, _) = world.queued(numbered(session, 1, 0), wait("a", Exclusive, 60_000));
    let refused = Answer::Refused(Refusal::NoSuchTicket);
    assert_eq!(
        world.execute(RetryIdentity::None, Operation::Cancel { ticket }),
        refused
    );
    let (answer, _) =
        world.execute_with_events(numbered(session, 2, 0), Operation::Cancel { ticket });
    assert_eq!(answer, Answer::Cancelled { ticket });
}

#[test]
fn the_limit_of_tickets_is_an_answer() {
    let mut world = World::with_limits(Limits {
        tickets: 1,
        ..Limits::default()
    });
    world.granted(RetryIdentity::None, lease("a"));
    world.queued(RetryIdentity::None, wait("a", Exclusive, 1000));
    let full = Answer::Refused(Refusal::Quota {
        what: answer::Table::Tickets,
    });
    assert_eq!(
        world.execute(RetryIdentity::None, wait("a", Exclusive, 1000)),
        full
    );
    world.granted(RetryIdentity::None, wait("b", Exclusive, 1000));
}

#[test]
fn a_lock_shows_its_queue() {
    let mut world = World::new();
    let session = world.session(100_000, "web");
    world.granted(RetryIdentity::None, lease("a"));
    let (ticket, _) = world.queued(numbered(session, 1, 0), wait("a", Shared, 60_000));
    world.advance(2000);
    let view = world.inspect("a");
    assert_eq!(view.waiting, 1);
    assert_eq!(
        (view.waiters[0].ticket, view.waiters[0].waiting_ms),
        (ticket, 2000)
    );
    assert_eq!(view.holders[0].remaining_ms, Some(8000));
    let seen = world.machine.ticket_view(ZoneId::new(0), ticket).unwrap();
    assert_eq!(
        (seen.session, seen.offered, seen.position),
        (Some(session), false, 1)
    );
}

#[test]
fn a_claim_with_an_offer_has_position_zero() {
    let mut world = World::new();
    let fence = world.granted(RetryIdentity::None, lease("a")).fence;
    let waits = acquire("a", Exclusive, LEASE, 60_000);
    let (ticket, position) = world.queued(key(1), waits);
    let stands = |world: &World| world.machine.queue_position_by_id(ZoneId::new(0), ticket);
    assert_eq!((stands(&world), position), (Some(1), 1));
    world.execute_with_events(RetryIdentity::None, release("a", fence));
    assert_eq!(stands(&world), Some(0), "it is offered");
    world.execute_with_events(RetryIdentity::None, Operation::Cancel { ticket });
    assert_eq!(stands(&world), None);
}

/// At these levels, the releases serve the queues of an offer with a new deadline only along with the next change.
#[test]
fn below_level_6_an_empty_entry_does_not_serve_the_queues_of_an_expiring_offer() {
    let none = RetryIdentity::None;
    for level in [Level::VERSION_0_3, Level::VERSION_0_4] {
        let mut world = World::at_level(level, Limits::default());
        let held = world.granted(none, lease("a")).fence;
        let (ticket, _) = world.queued(none, claim(&[("a", Exclusive)], 9000));
        let (_, events) = world.execute_with_events(none, release("a", held));
        assert_eq!(events, [Event::Offered { ticket }]);
        // This claim is refused when one of its queues is served, since its owner gets `b` before it.
        let both = claim(&[("a", Exclusive), ("b", Exclusive)], 9000);
        let (refused, _) = world.queued(none, with_owner("ci", both));
        world.granted(none, with_priority(3, with_owner("ci", lease("b"))));
        let until = ClusterTime::MAX;
        world.execute(none, Operation::ExpireOffer { ticket, until });
        assert_eq!(world.advance(0), [], "{level:?}");
        let is_refusal =
            |event: &Event| matches!(event, Event::Ended { ticket, .. } if *ticket == refused);
        assert!(world.advance(1).iter().any(is_refusal), "{level:?}");
    }
}
