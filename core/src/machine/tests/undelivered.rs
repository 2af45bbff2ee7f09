//! A static grant ends if no client learned of it.

use super::*;
use crate::base::limits::{ANSWERED_MAX, POSITION_RETENTION};
use crate::protocol::command::UndeliveredGrant;
use alloc::vec;

const WAIT_MS: u64 = 600_000;

fn static_claim(wait_ms: u64) -> Operation {
    acquire("a", Exclusive, Lifetime::Static, wait_ms)
}

impl World {
    /// The server reports that no client got the answer to this request.
    fn report_undelivered(
        &mut self,
        fence: Fence,
        session: Option<SessionId>,
        request: u64,
    ) -> Answer {
        let undelivered = UndeliveredGrant {
            fence,
            session,
            request,
        };
        self.execute_with_events(RetryIdentity::None, Operation::Unheard(undelivered))
            .0
    }

    fn is_held(&self) -> bool {
        !self.inspect("a").holders.is_empty()
    }
}

/// The client is gone, or it retries with its key.
#[test]
fn a_static_grant_that_no_client_heard_of_ends_unless_it_is_asked_for_again() {
    let retention_ms = u64::try_from(POSITION_RETENTION.as_millis()).unwrap();
    for (waits, comes_back) in [(false, false), (false, true), (true, false), (true, true)] {
        let mut world = World::new();
        let (fence, request) = if waits {
            let held = world.granted(RetryIdentity::None, lease("a")).fence;
            let (ticket, _) = world.queued(key(1), static_claim(WAIT_MS));
            world.execute_with_events(RetryIdentity::None, release("a", held));
            world.execute_with_events(RetryIdentity::None, Operation::Confirm { ticket });
            (held.next(), 0)
        } else {
            let fence = world.granted(key(1), static_claim(0)).fence;
            (fence, world.seq)
        };
        world.node = 2;
        world.report_undelivered(fence, None, request);
        world.advance(2 * retention_ms);
        assert!(world.is_held(), "reports of other servers do not count");
        world.node = 1;
        world.report_undelivered(fence, None, request);
        world.advance(retention_ms - 1);
        assert!(world.is_held());
        if comes_back {
            let again = world.execute(key(1), static_claim(0));
            let has_it = |grant: &Granted| grant.fence == fence && grant.remaining_ms.is_none();
            assert!(
                matches!(&again, Answer::Granted(grant) if has_it(grant)),
                "{again:?}"
            );
            world.report_undelivered(fence, None, request);
        }
        world.advance(2 * retention_ms);
        assert_eq!(world.is_held(), comes_back);
    }
}

/// Only the last of several answers counts, whichever of them that is. The server of another
/// connection reports its own answer.
#[test]
fn a_static_grant_ends_once_no_client_got_any_of_its_answers() {
    let retention_ms = u64::try_from(POSITION_RETENTION.as_millis()).unwrap();
    for delivered in [None, Some(0), Some(1), Some(2)] {
        let mut world = World::new();
        let fence = world.granted(key(1), static_claim(0)).fence;
        let mut requests = vec![(1, world.seq)];
        for node in [1, 2] {
            world.node = node;
            world.granted(key(1), static_claim(0));
            requests.push((node, world.seq));
        }
        for (nth, (node, request)) in requests.into_iter().enumerate() {
            if delivered != Some(nth) {
                world.node = node;
                world.report_undelivered(fence, None, request);
                world.report_undelivered(fence, None, request);
            }
        }
        world.advance(retention_ms);
        assert_eq!(world.is_held(), delivered.is_some(), "{delivered:?}");
    }
}

#[test]
fn a_static_grant_remembers_a_limited_number_of_answers() {
    for more in [0, 1] {
        let mut world = World::new();
        let fence = world.granted(key(1), static_claim(0)).fence;
        let first = world.seq;
        for _ in 1..ANSWERED_MAX + more {
            world.granted(key(1), static_claim(0));
        }
        for request in first..=world.seq {
            world.report_undelivered(fence, None, request);
        }
        world.advance(u64::try_from(POSITION_RETENTION.as_millis()).unwrap());
        assert_eq!(world.is_held(), more > 0);
    }
}

/// The client's server was cut off until the session had ended.
#[test]
fn a_static_grant_whose_session_ended_before_the_report_ends_after_a_while() {
    let mut world = World::new();
    let session = world.session(1_000, "one");
    let fence = world
        .granted(numbered(session, 1, 0), static_claim(0))
        .fence;
    let request = world.seq;
    world.advance(5_000);
    assert!(world.is_held());
    world.report_undelivered(fence, Some(session), request);
    world.advance(u64::try_from(POSITION_RETENTION.as_millis()).unwrap());
    assert!(!world.is_held());
}

impl World {
    fn grants(&self, session: SessionId) -> Vec<Fence> {
        let now = self.machine.stamp();
        let grants =
            self.machine
                .session_grant_views(ZoneId::new(0), session, Fence::default(), now);
        grants.map(|grant| grant.fence).collect()
    }
}

/// The session's list shows the grant in the order of age, also on a server that was restored from
/// a snapshot.
#[test]
fn a_static_grant_that_its_session_did_not_hear_of_lives_with_the_session() {
    let mut world = World::new();
    let session = world.session(60_000, "one");
    let lives = |name| acquire(name, Exclusive, Lifetime::Session, 0);
    let (mut fences, mut requests) = (Vec::new(), Vec::new());
    for (seq, operation) in [lives("b"), static_claim(0), lives("c"), lives("d")]
        .into_iter()
        .enumerate()
    {
        let client = numbered(session, seq as u64 + 1, 0);
        fences.push(world.granted(client, operation).fence);
        requests.push(world.seq);
    }
    let (fence, request) = (fences[1], requests[1]);
    let answer = world.report_undelivered(fence, Some(session), request);
    assert!(matches!(answer, Answer::Renewed { .. }), "{answer:?}");
    assert_eq!(world.grants(session), fences);
    let again = Answer::Refused(Refusal::NotHeld);
    let answer = world.report_undelivered(fence, Some(session), request);
    assert_eq!(answer, again, "once");
    let written = snapshots::WrittenSnapshot::from_machine(&mut world.machine);
    world.machine = written.restored(Limits::default(), 7).unwrap();
    assert_eq!(world.grants(session), fences);
    let lost = world.advance(60_000);
    let is_lost = |event: &Event| matches!(event, Event::Lost { fence: of, .. } if *of == fence);
    assert!(lost.iter().any(is_lost), "{lost:?}");
}

/// The client got its answer at the second try, and may confirm that with its next request.
#[test]
fn a_static_grant_that_its_session_heard_of_has_no_end() {
    for confirms in [false, true] {
        let mut world = World::new();
        let session = world.session(60_000, "one");
        let fence = world
            .granted(numbered(session, 1, 0), static_claim(0))
            .fence;
        let request = world.seq;
        world.granted(numbered(session, 1, 0), static_claim(0));
        if confirms {
            let other = acquire("b", Exclusive, Lifetime::Session, 0);
            world.granted(numbered(session, 2, 1), other);
        }
        let refused = Answer::Refused(Refusal::NotHeld);
        assert_eq!(
            world.report_undelivered(fence, Some(session), request),
            refused
        );
        world.advance(120_000);
        assert!(world.is_held());
    }
}
