//! A free lock is never reserved for an absent client, and a client that comes back soon loses
//! nothing.

use super::convert::convert;
use super::*;
use crate::base::limits::{ANSWER_MS, POSITION_RETENTION};

const WAIT_MS: u64 = 600_000;

impl World {
    fn enqueue(&mut self, client: RetryIdentity) -> TicketId {
        let wait = acquire("a", Exclusive, LEASE, WAIT_MS);
        self.queued(client, wait).0
    }

    /// The server reports that the client of its latest request has left. Returns the events.
    fn report_client_left(&mut self, ticket: TicketId, returns: bool) -> Vec<Event> {
        let last = self.seq;
        let left = Operation::CallerLeft {
            ticket,
            last,
            returns,
        };
        self.execute_with_events(RetryIdentity::None, left).1
    }

    fn queue(&self) -> Vec<TicketId> {
        let view = self.inspect("a");
        view.waiters.iter().map(|waiter| waiter.ticket).collect()
    }

    /// The first holder releases the lock.
    fn release_holder(&mut self, held: Fence) -> Vec<Event> {
        self.execute_with_events(RetryIdentity::None, release("a", held))
            .1
    }
}

fn world_with_holder() -> (World, Fence) {
    let mut world = World::new();
    let forever = acquire("a", Exclusive, Lifetime::Static, 0);
    let fence = world.granted(RetryIdentity::None, forever).fence;
    (world, fence)
}

fn cancelled(ticket: TicketId) -> Event {
    Event::Ended {
        ticket,
        answer: Answer::Refused(Refusal::Cancelled),
    }
}

#[test]
fn a_claim_without_a_key_ends_with_its_caller() {
    let (mut world, _) = world_with_holder();
    let ticket = world.enqueue(RetryIdentity::None);
    assert_eq!(world.report_client_left(ticket, false), [cancelled(ticket)]);
}

#[test]
fn a_claim_with_a_key_keeps_its_position_for_a_while_and_no_lock_waits_for_it() {
    let (mut world, alice) = world_with_holder();
    let (gone, living) = (world.enqueue(key(1)), {
        world.node = 2;
        world.enqueue(key(2))
    });
    world.node = 1;
    world.seq += 1;
    let passed = Event::PassedOver { ticket: gone };
    assert_eq!(world.report_client_left(gone, false), [passed]);
    assert_eq!(world.queue(), [living, gone]);
    // The client retries at another server.
    world.node = 3;
    assert_eq!(world.enqueue(key(1)), gone);
    assert_eq!(world.queue(), [gone, living]);
    world.report_client_left(gone, false);
    assert_eq!(
        world.release_holder(alice),
        [Event::Offered { ticket: living }]
    );
    let retention_ms = u64::try_from(POSITION_RETENTION.as_millis()).unwrap();
    let confirm = || Operation::Confirm { ticket: living };
    let (answer, _) = world.execute_with_events(RetryIdentity::None, confirm());
    let offered = Answer::Offered { ticket: living };
    assert_eq!(answer, offered, "another server has the client");
    world.node = 2;
    world.execute_with_events(RetryIdentity::None, confirm());
    world.advance(retention_ms - 1);
    assert_eq!(world.queue(), [gone]);
    assert!(world.advance(1).contains(&cancelled(gone)));
}

/// A cluster in which three claims have just been without their clients for too long.
fn world_with_abandoned_claims(level: Level, limits: Limits) -> World {
    let mut world = World::at_level(level, limits);
    world.granted(
        RetryIdentity::None,
        acquire("a", Exclusive, Lifetime::Static, 0),
    );
    for number in 1..=3 {
        let ticket = world.enqueue(key(number));
        world.report_client_left(ticket, false);
    }
    world.ms += u64::try_from(POSITION_RETENTION.as_millis()).unwrap();
    world
}

#[test]
fn a_client_that_returns_after_a_long_pause_queues_again_unless_it_has_withdrawn() {
    let wait = || acquire("a", Exclusive, LEASE, WAIT_MS);
    let with_backlog = Limits {
        expiry_batch: 1,
        overdue_batch: 1,
        ..Limits::default()
    };
    for limits in [Limits::default(), with_backlog] {
        let mut world = world_with_abandoned_claims(Level::LATEST, limits);
        let answer = world.execute_with_events(key(3), wait()).0;
        let Answer::Queued { ticket, .. } = answer else {
            panic!("{answer:?}");
        };
        world.execute_with_events(key(3), wait());
        assert_eq!(world.queue(), [ticket]);

        let mut world = world_with_abandoned_claims(Level::LATEST, limits);
        let claim = RequestId::new(3);
        world.execute_with_events(RetryIdentity::None, Operation::Withdraw { claim });
        let late_copy = world.execute_with_events(key(3), wait()).0;
        assert_eq!(late_copy, Answer::Refused(Refusal::RequestIdReused));
    }
    let mut old = world_with_abandoned_claims(Level::VERSION_0_4, Limits::default());
    assert_eq!(
        old.execute_with_events(key(3), wait()).0,
        Answer::Refused(Refusal::Cancelled)
    );
}

#[test]
fn a_late_report_that_a_caller_left_does_not_end_a_later_request() {
    let (mut world, _) = world_with_holder();
    let ticket = world.enqueue(key(1));
    let earlier = world.seq;
    assert_eq!(world.enqueue(key(1)), ticket);
    let left = Operation::CallerLeft {
        ticket,
        last: earlier,
        returns: false,
    };
    world.execute(RetryIdentity::None, left);
    let first = world.enqueue(key(2));
    assert_eq!(world.queue(), [ticket, first]);
}

#[test]
fn a_second_connection_that_ends_leaves_the_first_one_its_claim() {
    let (mut world, _) = world_with_holder();
    let ticket = world.enqueue(key(1));
    world.node = 2;
    world.enqueue(key(1));
    world.report_client_left(ticket, false);
    let next = world.enqueue(key(2));
    assert_eq!(world.queue(), [ticket, next]);
}

#[test]
fn a_server_that_does_not_answer_holds_up_one_offer_only() {
    let (mut world, alice) = world_with_holder();
    let silent: Vec<TicketId> = (1..=8).map(|id| world.enqueue(key(id))).collect();
    world.node = 2;
    let living = world.enqueue(RetryIdentity::None);
    let first = silent[0];
    assert_eq!(
        world.release_holder(alice),
        [Event::Offered { ticket: first }]
    );
    let events = world.advance(ANSWER_MS);
    let passed = silent
        .iter()
        .map(|ticket| Event::PassedOver { ticket: *ticket });
    let offered = [Event::Offered { ticket: living }];
    assert_eq!(events, passed.chain(offered).collect::<Vec<_>>());
    // The server answers again, and still has its clients.
    world.node = 1;
    let back = silent[3];
    world.execute_with_events(RetryIdentity::None, Operation::Confirm { ticket: back });
    assert_eq!(
        world.queue(),
        [living, back]
            .into_iter()
            .chain(silent.iter().copied().filter(|at| *at != back))
            .collect::<Vec<_>>()
    );
    assert_eq!(
        world.advance(60_000).len(),
        2,
        "the offer to the connected client expired too"
    );
}

#[test]
fn an_answer_that_comes_late_to_a_free_lock_is_a_grant() {
    let (mut world, alice) = world_with_holder();
    let ticket = world.enqueue(RetryIdentity::None);
    world.release_holder(alice);
    world.advance(ANSWER_MS);
    let (answer, _) = world.execute_with_events(RetryIdentity::None, Operation::Confirm { ticket });
    assert!(matches!(answer, Answer::Granted(_)), "{answer:?}");
}

#[test]
fn a_server_that_starts_anew_has_no_callers_of_before() {
    let (mut world, alice) = world_with_holder();
    let (nameless, named) = (world.enqueue(RetryIdentity::None), world.enqueue(key(1)));
    (world.node, world.boot) = (2, 1);
    let living = world.enqueue(RetryIdentity::None);
    (world.node, world.boot) = (1, 2);
    world.execute(RetryIdentity::None, lease("b"));
    assert_eq!(
        world.machine.tickets_with_caller_at(NodeId::new(1)).len(),
        2
    );
    let events = world.release_holder(alice);
    let passed = Event::PassedOver { ticket: named };
    let offered = Event::Offered { ticket: living };
    assert_eq!(events, [cancelled(nameless), passed, offered], "at once");
}

#[test]
fn a_client_that_was_told_to_come_back_keeps_its_claim_until_its_wait_ends() {
    let (mut world, alice) = world_with_holder();
    let ticket = world.enqueue(key(1));
    assert_eq!(world.report_client_left(ticket, true), []);
    // The client retries once to see its position, and leaves again.
    world.enqueue(key(1));
    world.report_client_left(ticket, false);
    world.advance(WAIT_MS - 10_000);
    assert_eq!(world.queue(), [ticket]);
    assert_eq!(world.release_holder(alice), [Event::Offered { ticket }]);
    assert_eq!(world.advance(OFFER_MS - 1), []);
    assert_eq!(world.advance(1), [Event::PassedOver { ticket }]);
    let other = world.execute(RetryIdentity::None, lease("a"));
    assert!(matches!(other, Answer::Granted(_)), "{other:?}");
    assert_eq!(world.queue(), [ticket]);
}

/// Two clients of the same claim left. The log first gets the report of the one that does not come
/// back.
#[test]
fn a_late_report_that_a_client_comes_back_keeps_its_claim_until_its_wait_ends() {
    let (mut world, alice) = world_with_holder();
    let ticket = world.enqueue(key(1));
    assert_eq!(
        world.report_client_left(ticket, false),
        [Event::PassedOver { ticket }]
    );
    world.report_client_left(ticket, true);
    world.advance(WAIT_MS - 10_000);
    assert_eq!(world.release_holder(alice), [Event::Offered { ticket }]);
}

#[test]
fn a_command_takes_effect_in_time_or_never() {
    let mut world = World::new();
    let grant = world.granted(RetryIdentity::None, lease("a"));
    let late = Validity {
        until: ClusterTime::ZERO.plus(Duration::from_millis(world.ms + 999)),
        ..Validity::ALWAYS
    };
    world.ms += 1000;
    let outdated = Answer::Refused(Refusal::Outdated);
    for client in [RetryIdentity::None, key(1)] {
        let answer = world.execute_with_validity(late, client, acquire("b", Exclusive, LEASE, 0));
        assert_eq!(answer, outdated);
    }
    let renewal = renew("a", grant.fence, Some(60_000));
    assert_eq!(
        world.execute_with_validity(late, RetryIdentity::None, renewal),
        outdated
    );
}

#[test]
fn a_late_copy_gets_a_final_answer_and_no_grant() {
    let mut world = World::new();
    let forever = || acquire("a", Exclusive, Lifetime::Static, 0);
    let grant = world.granted(key(1), forever());
    world.ms += 5000;
    let late = Validity {
        until: ClusterTime::ZERO,
        ..Validity::ALWAYS
    };
    let outdated = Answer::Refused(Refusal::Outdated);
    assert_eq!(
        world.execute_with_validity(late, key(1), forever()),
        outdated
    );
    let released = world.execute(key(2), release("a", grant.fence));
    assert_eq!(
        world.execute_with_validity(late, key(2), release("a", grant.fence)),
        released
    );
    world.advance(limits::DEDUPE_MS + 2000);
    assert_eq!(
        world.execute_with_validity(late, key(1), forever()),
        outdated
    );
}

/// If the first conversion went behind the second, each would wait for the other: the second needs
/// the lock that the first one's holder still has.
#[test]
fn a_conversion_stands_before_others_though_its_caller_left() {
    use Mode::{ConcurrentRead, ConcurrentWrite};
    let mut world = World::new();
    let hold = |mode| acquire("a", mode, Lifetime::Static, 0);
    let writes = world
        .granted(RetryIdentity::None, hold(ConcurrentWrite))
        .fence;
    let one = world
        .granted(RetryIdentity::None, hold(ConcurrentRead))
        .fence;
    let two = world
        .granted(RetryIdentity::None, hold(ConcurrentRead))
        .fence;
    let (ticket, _) = world.queued(key(1), convert(one, &[("a", Shared)], WAIT_MS));
    world.report_client_left(ticket, false);
    world.queued(key(2), convert(two, &[("a", Exclusive)], WAIT_MS));
    assert_eq!(world.release_holder(writes), [Event::Offered { ticket }]);
}

/// The server hangs for longer than any offer of a free lock is valid. If it is dead, others may
/// share the lock again after a while.
#[test]
fn a_conversion_is_kept_for_a_while_for_a_server_that_hangs() {
    let retention_ms = u64::try_from(POSITION_RETENTION.as_millis()).unwrap();
    for is_dead in [false, true] {
        let mut world = World::new();
        let shared = || acquire("a", Shared, Lifetime::Static, 0);
        let [one, two] = [(); 2].map(|()| world.granted(RetryIdentity::None, shared()).fence);
        let (ticket, _) = world.queued(
            RetryIdentity::None,
            convert(one, &[("a", Exclusive)], WAIT_MS),
        );
        assert_eq!(world.release_holder(two), [Event::Offered { ticket }]);
        assert_eq!(world.advance(retention_ms - 1), []);
        if is_dead {
            assert_eq!(world.advance(1), [cancelled(ticket)]);
            world.granted(RetryIdentity::None, shared());
        } else {
            let (answer, _) =
                world.execute_with_events(RetryIdentity::None, Operation::Confirm { ticket });
            assert!(matches!(answer, Answer::Granted(_)), "{answer:?}");
        }
    }
}

/// A conversion without a client is offered for a limited time. Then other claims may share the
/// lock again.
#[test]
fn a_conversion_whose_caller_left_is_not_kept_for_long() {
    let mut world = World::new();
    let shared = || acquire("a", Shared, Lifetime::Static, 0);
    let [one, two] = [(); 2].map(|()| world.granted(RetryIdentity::None, shared()).fence);
    let (ticket, _) = world.queued(key(1), convert(one, &[("a", Exclusive)], WAIT_MS));
    world.release_holder(two);
    assert_eq!(world.report_client_left(ticket, false), []);
    assert_eq!(world.advance(OFFER_MS - 1), []);
    assert_eq!(world.advance(1), [cancelled(ticket)]);
}

/// A claim for any of two locks was offered one of them while its server hung.
#[test]
fn a_claim_for_any_that_comes_back_waits_for_all_of_them_again() {
    let (mut world, alice) = world_with_holder();
    let other = world.granted(
        RetryIdentity::None,
        acquire("b", Exclusive, Lifetime::Static, 0),
    );
    let Operation::Acquire(both) = claim(&[("a", Exclusive), ("b", Exclusive)], WAIT_MS) else {
        panic!("a claim")
    };
    let any = Operation::Acquire(Acquire {
        any: Some(0),
        ..both
    });
    let (ticket, _) = world.queued(key(1), any);
    world.release_holder(alice);
    assert_eq!(world.advance(ANSWER_MS), [Event::PassedOver { ticket }]);
    let forever = acquire("a", Exclusive, Lifetime::Static, 0);
    world.granted(RetryIdentity::None, forever);
    world.execute_with_events(RetryIdentity::None, Operation::Confirm { ticket });
    assert_eq!(world.inspect("b").waiters[0].ticket, ticket);
    let (_, events) = world.execute_with_events(RetryIdentity::None, release("b", other.fence));
    assert_eq!(events, [Event::Offered { ticket }]);
}

/// The server restarted while the offer was valid. A client without a key cannot come back.
#[test]
fn a_claim_whose_server_forgot_its_offer_ends() {
    let (mut world, alice) = world_with_holder();
    let (nameless, named) = (world.enqueue(RetryIdentity::None), world.enqueue(key(1)));
    assert_eq!(
        world.release_holder(alice),
        [Event::Offered { ticket: nameless }]
    );
    world.boot = 2;
    world.execute(
        RetryIdentity::None,
        acquire("b", Exclusive, Lifetime::Static, 0),
    );
    let passed = Event::PassedOver { ticket: named };
    assert_eq!(world.advance(ANSWER_MS), [cancelled(nameless), passed]);
    let retention_ms = u64::try_from(POSITION_RETENTION.as_millis()).unwrap();
    assert_eq!(world.advance(retention_ms - 1), []);
    assert_eq!(world.advance(1), [cancelled(named)]);
}

/// The server restarted, and takes a retry of the request in the same entry in which the offer
/// expires.
#[test]
fn a_request_that_comes_as_the_offer_runs_out_keeps_its_claim() {
    let (mut world, alice) = world_with_holder();
    let ticket = world.enqueue(key(1));
    world.release_holder(alice);
    (world.boot, world.ms) = (2, world.ms + ANSWER_MS);
    let wait = acquire("a", Exclusive, LEASE, WAIT_MS);
    let (answer, _) = world.execute_with_events(key(1), wait);
    assert_eq!(answer, Answer::Offered { ticket });
}

/// The session waits behind other claims. When one of them returns to its position, the session
/// must not come to wait for itself.
#[test]
fn a_claim_that_comes_back_closes_no_cycle() {
    let mut world = World::new();
    let free = world
        .granted(
            RetryIdentity::None,
            acquire("b", Exclusive, Lifetime::Static, 0),
        )
        .fence;
    let both = [("a", Exclusive), ("b", Exclusive)];
    let (ticket, _) = world.queued(key(1), with_priority(9, claim(&both, WAIT_MS)));
    world.report_client_left(ticket, false);
    let session = world.session_with_threads(600_000, "one", false);
    let own = |name, wait_ms| acquire(name, Exclusive, Lifetime::Session, wait_ms);
    world.granted(numbered(session, 1, 0), own("a", 0));
    world.queued(numbered(session, 2, 0), own("b", WAIT_MS));
    world.queued(key(1), with_priority(9, claim(&both, WAIT_MS)));
    let (_, events) = world.execute_with_events(RetryIdentity::None, release("b", free));
    let has_it = |event: &Event| {
        matches!(
            event,
            Event::Ended {
                answer: Answer::Granted(_),
                ..
            }
        )
    };
    assert!(events.iter().any(has_it), "{events:?}");
}

#[test]
fn a_claim_of_a_session_keeps_its_position_if_its_client_leaves_during_an_offer() {
    let (mut world, alice) = world_with_holder();
    let session = world.session_with_threads(600_000, "one", false);
    let forever = acquire("a", Exclusive, Lifetime::Static, WAIT_MS);
    let (ticket, _) = world.queued(numbered(session, 1, 0), forever);
    world.enqueue(key(1));
    assert!(
        world
            .release_holder(alice)
            .contains(&Event::Offered { ticket })
    );
    let events = world.report_client_left(ticket, false);
    let has_it = |event: &Event| matches!(event, Event::Ended { ticket: own, answer: Answer::Granted(_) } if *own == ticket);
    assert!(events.iter().any(has_it), "{events:?}");
}

#[test]
fn a_claim_whose_wait_ended_during_its_offer_ends_when_its_client_leaves() {
    let (mut world, alice) = world_with_holder();
    let (late, _) = world.queued(key(1), acquire("a", Exclusive, LEASE, 100));
    world.enqueue(key(2));
    world.enqueue(key(3));
    assert_eq!(
        world.release_holder(alice),
        [Event::Offered { ticket: late }]
    );
    world.advance(200);
    let events = world.report_client_left(late, false);
    let has_ended = |event: &Event| matches!(event, Event::Ended { ticket, .. } if *ticket == late);
    assert!(events.iter().any(has_ended), "{events:?}");
}

#[test]
fn a_returning_claim_is_refused_if_it_closes_a_cycle_at_every_position() {
    let (mut world, alice) = world_with_holder();
    let session = world.session_with_threads(600_000, "one", false);
    world.granted(
        numbered(session, 1, 0),
        acquire("b", Exclusive, Lifetime::Session, 0),
    );
    let forever = acquire("a", Exclusive, Lifetime::Static, WAIT_MS);
    let (ticket, _) = world.queued(numbered(session, 2, 0), forever);
    assert_eq!(world.release_holder(alice), [Event::Offered { ticket }]);
    // This claim waits for the session's lock, and goes first once the offer is over.
    let both = ["a", "b"].map(|name| Part {
        key: Key::from_path(name).unwrap(),
        mode: Exclusive,
    });
    let urgent = Acquire {
        wait_ms: WAIT_MS,
        priority: 9,
        ..Acquire::of(LockSet::new(both.to_vec()).unwrap(), LEASE)
    };
    world.queued(key(1), Operation::Acquire(urgent));
    let events = world.report_client_left(ticket, false);
    let is_refused = |event: &Event| {
        matches!(
            event,
            Event::Ended {
                answer: Answer::Refused(Refusal::Deadlock { .. }),
                ..
            }
        )
    };
    assert!(events.iter().any(is_refused), "{events:?}");
}

#[test]
fn an_absent_client_does_not_close_a_long_queue_to_new_claims() {
    let limits = Limits {
        deadlock_visits: 10,
        ..Limits::default()
    };
    for level in [Level::VERSION_0_5, Level::VERSION_0_6] {
        let mut world = World::at_level(level, limits);
        world.granted(RetryIdentity::None, lease("a"));
        for id in 1..10 {
            world.enqueue(key(id));
        }
        let absent = world.enqueue(key(10));
        world.report_client_left(absent, false);
        let answer = world.execute(key(11), acquire("a", Exclusive, LEASE, WAIT_MS));
        let is_queued = matches!(answer, Answer::Queued { .. });
        assert_eq!(is_queued, level == Level::VERSION_0_6, "{answer:?}");
    }
}
