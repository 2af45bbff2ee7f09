//! Counted re-entry by the same session.

use super::*;
use crate::protocol::answer;

/// A re-entrant claim for these keys.
fn reentrant_claim(names: &[(&str, Mode)], wait_ms: u64) -> Operation {
    let mut operation = claim(names, wait_ms);
    if let Operation::Acquire(acquire) = &mut operation {
        acquire.life = Lifetime::Session;
    }
    reentrant(operation)
}

fn release_all(name: &str, fence: Fence) -> Operation {
    Operation::Release {
        key: path(name),
        fence,
        all: true,
    }
}

fn released(fence: Fence, entered: u32) -> Answer {
    Answer::Released {
        fence,
        already: false,
        entered,
    }
}

fn not_covered(fence: Fence, mode: Mode) -> Answer {
    Answer::Refused(Refusal::NotCovered {
        by: alloc::vec![Blocker {
            holder: Bytes::from_static(b"h"),
            fence,
            mode,
            delay_ms: None,
        }],
    })
}

#[test]
fn a_session_enters_again_and_leaves_as_often() {
    let mut world = World::new();
    let session = world.session(100_000, "");
    let first = world.granted(
        numbered(session, 1, 0),
        reentrant_claim(&[("a", Exclusive)], 0),
    );
    let second = world.granted(
        numbered(session, 2, 0),
        reentrant_claim(&[("a", Exclusive)], 0),
    );
    assert_eq!((first.entered, second.entered), (1, 2));
    let expected = Granted {
        entered: 2,
        ..first.clone()
    };
    assert_eq!(second, expected, "the same grant under the same fence");
    assert_eq!(world.inspect("a").holders[0].entered, 2);

    let fence = first.fence;
    let once = world.execute(numbered(session, 3, 0), release("a", fence));
    assert_eq!(once, released(fence, 1));
    let refused = world.execute(RetryIdentity::None, lease("a"));
    assert_eq!(refused, Answer::Refused(held_by(fence, Exclusive)));
    let last = world.execute(numbered(session, 4, 0), release("a", fence));
    assert_eq!(last, released(fence, 0));
    assert!(world.granted(RetryIdentity::None, lease("a")).fence > fence);
}

#[test]
fn a_retry_neither_enters_twice_nor_leaves_twice() {
    let mut world = World::new();
    let session = world.session(100_000, "");
    let claim = || reentrant_claim(&[("a", Exclusive)], 0);
    let fence = world.granted(numbered(session, 1, 0), claim()).fence;
    for replayed in [false, true, true] {
        let grant = world.granted(numbered(session, 2, 0), claim());
        assert_eq!((grant.entered, grant.replayed), (2, replayed));
    }
    for _ in 0..2 {
        let answer = world.execute(numbered(session, 3, 0), release("a", fence));
        assert_eq!(answer, released(fence, 1));
    }
    assert_eq!(world.inspect("a").holders[0].entered, 1);
}

#[test]
fn only_a_release_that_is_known_again_counts_down() {
    let mut world = World::new();
    let session = world.session(100_000, "");
    let claim = || reentrant_claim(&[("a", Exclusive)], 0);
    let fence = world.granted(numbered(session, 1, 0), claim()).fence;
    world.granted(numbered(session, 2, 0), claim());
    let unknown = world.execute(RetryIdentity::None, release("a", fence));
    assert!(matches!(unknown, Answer::Refused(Refusal::Invalid { .. })));
    assert_eq!(world.inspect("a").holders[0].entered, 2);
    assert_eq!(
        world.execute(key(1), release("a", fence)),
        released(fence, 1)
    );
    // The last release cannot take effect twice, so it needs no key.
    assert_eq!(
        world.execute(RetryIdentity::None, release("a", fence)),
        released(fence, 0)
    );
}

#[test]
fn one_release_of_all_ends_it() {
    let mut world = World::new();
    let session = world.session(100_000, "");
    let claim = || reentrant_claim(&[("a", Exclusive)], 0);
    let fence = world.granted(numbered(session, 1, 0), claim()).fence;
    world.granted(numbered(session, 2, 0), claim());
    let answer = world.execute(RetryIdentity::None, release_all("a", fence));
    assert_eq!(answer, released(fence, 0));
    assert_eq!(world.inspect("a").holders, []);
}

#[test]
fn both_claims_say_that_they_are_reentrant() {
    let mut world = World::new();
    let session = world.session(100_000, "");
    let plain = |name| acquire(name, Exclusive, Lifetime::Session, 0);
    let a = world.granted(numbered(session, 1, 0), plain("a"));
    let b = world.granted(
        numbered(session, 2, 0),
        reentrant_claim(&[("b", Exclusive)], 0),
    );
    let held = |fence| Answer::Refused(held_by(fence, Exclusive));
    let unasked = world.execute(
        numbered(session, 3, 0),
        reentrant_claim(&[("a", Exclusive)], 0),
    );
    assert_eq!(unasked, held(a.fence));
    assert_eq!(
        world.execute(numbered(session, 4, 0), plain("b")),
        held(b.fence)
    );
}

#[test]
fn another_session_waits() {
    let mut world = World::new();
    let (one, other) = (world.session(100_000, ""), world.session(100_000, ""));
    let fence = world
        .granted(numbered(one, 1, 0), reentrant_claim(&[("a", Exclusive)], 0))
        .fence;
    let refused = world.execute(
        numbered(other, 1, 0),
        reentrant_claim(&[("a", Exclusive)], 0),
    );
    assert_eq!(refused, Answer::Refused(held_by(fence, Exclusive)));
}

#[test]
fn a_part_of_it_or_a_weaker_mode_is_covered() {
    let mut world = World::new();
    let session = world.session(100_000, "");
    let whole = [("a", Mode::ProtectedWrite), ("b", Shared)];
    let grant = world.granted(numbered(session, 1, 0), reentrant_claim(&whole, 0));
    let covered = [
        [("a", Mode::ConcurrentWrite), ("b", Mode::ConcurrentRead)],
        [("a", Shared), ("b", Mode::Null)],
    ];
    for (seq, names) in (2..).zip(covered) {
        let entered = world.granted(numbered(session, seq, 0), reentrant_claim(&names, 0));
        assert_eq!(
            entered.parts, grant.parts,
            "what is held, not what was asked"
        );
        assert_eq!(u64::from(entered.entered), seq);
    }
    let part = world.granted(
        numbered(session, 4, 0),
        reentrant_claim(&[("b", Shared)], 0),
    );
    assert_eq!((part.fence, part.entered), (grant.fence, 4));
}

#[test]
fn what_is_not_covered_is_refused_instead_of_waiting_for_itself() {
    let mut world = World::new();
    let session = world.session(100_000, "");
    let shared = [("a", Shared)];
    let fence = world
        .granted(numbered(session, 1, 0), reentrant_claim(&shared, 0))
        .fence;
    let stronger = [
        reentrant_claim(&[("a", Exclusive)], 60_000),
        reentrant_claim(&[("a", Mode::ConcurrentWrite)], 60_000),
        reentrant_claim(&[("a", Shared), ("b", Shared)], 60_000),
    ];
    for (seq, operation) in (2..).zip(stronger) {
        let answer = world.execute(numbered(session, seq, 0), operation);
        assert_eq!(answer, not_covered(fence, Shared));
    }
    assert_eq!(world.inspect("a").holders[0].entered, 1);
    assert_eq!(world.inspect("a").waiting + world.inspect("b").waiting, 0);
}

#[test]
fn a_waiter_reenters_when_its_session_gets_the_lock() {
    let mut world = World::new();
    let session = world.session(100_000, "");
    let held = world.granted(RetryIdentity::None, lease("a")).fence;
    let mut tickets = alloc::vec![];
    for (seq, mode) in [(1, Exclusive), (2, Shared)] {
        let operation = reentrant_claim(&[("a", mode)], 60_000);
        tickets.push(world.queued(numbered(session, seq, 0), operation).0);
    }
    let (_, events) = world.execute_with_events(RetryIdentity::None, release("a", held));
    let ends = ended_tickets(&events);
    let entered = ends.iter().map(|(ticket, answer)| match answer {
        Answer::Granted(grant) => (*ticket, grant.fence, grant.entered),
        other => panic!("{other:?}"),
    });
    let fence = Fence::new(held.get() + 1);
    let expected = [(tickets[0], fence, 1), (tickets[1], fence, 2)];
    assert_eq!(entered.collect::<Vec<_>>(), expected);
}

#[test]
fn a_waiter_for_a_stronger_mode_than_its_session_got_is_refused() {
    let mut world = World::new();
    let session = world.session(100_000, "");
    let held = world.granted(RetryIdentity::None, lease("a")).fence;
    world.queued(
        numbered(session, 1, 0),
        reentrant_claim(&[("a", Shared)], 60_000),
    );
    let stronger = reentrant_claim(&[("a", Exclusive)], 60_000);
    let (ticket, _) = world.queued(numbered(session, 2, 0), stronger);
    let (_, events) = world.execute_with_events(RetryIdentity::None, release("a", held));
    let fence = Fence::new(held.get() + 1);
    let refused = (ticket, not_covered(fence, Shared));
    assert_eq!(ended_tickets(&events)[1], refused);
}

#[test]
fn a_reentrant_claim_does_not_overtake_another_client() {
    let mut world = World::new();
    let session = world.session(100_000, "");
    let held = world.granted(RetryIdentity::None, lease("a")).fence;
    let claim = || reentrant_claim(&[("a", Exclusive)], 60_000);
    world.queued(numbered(session, 1, 0), claim());
    let (bob, _) = world.queued(key(1), acquire("a", Exclusive, LEASE, 60_000));
    world.queued(numbered(session, 2, 0), claim());
    let (_, events) = world.execute_with_events(RetryIdentity::None, release("a", held));
    assert_eq!(ended_tickets(&events).len(), 1);
    let fence = Fence::new(held.get() + 1);
    let (_, events) = world.execute_with_events(RetryIdentity::None, release_all("a", fence));
    assert!(events.contains(&Event::Offered { ticket: bob }));
}

#[test]
fn the_end_of_its_session_ends_it_however_often_it_was_entered() {
    let mut world = World::new();
    let session = world.session(1_000, "");
    let claim = || reentrant_claim(&[("a", Exclusive), ("b", Shared)], 0);
    for seq in 1..=3 {
        world.granted(numbered(session, seq, 0), claim());
    }
    let events = world.advance(2_000);
    let lost = events
        .iter()
        .filter(|event| matches!(event, Event::Lost { .. }));
    assert_eq!(lost.count(), 1);
    assert_eq!(world.machine.grants_len(), 0);
    // A new session counts anew, even if it reuses the record of the old one.
    let session = world.session(1_000, "");
    assert_eq!(world.granted(numbered(session, 1, 0), claim()).entered, 1);
}

#[test]
fn a_grant_is_entered_only_so_often() {
    let limits = Limits {
        entries: 2,
        ..Limits::default()
    };
    let mut world = World::with_limits(limits);
    let session = world.session(100_000, "");
    let claim = || reentrant_claim(&[("a", Exclusive)], 60_000);
    for seq in 1..=2 {
        world.granted(numbered(session, seq, 0), claim());
    }
    let table = answer::Table::Entries;
    let refused = world.execute(numbered(session, 3, 0), claim());
    assert_eq!(refused, Answer::Refused(Refusal::Quota { what: table }));
    assert_eq!(world.inspect("a").holders[0].entered, 2);
}

#[test]
fn permits_and_leases_are_never_reentrant() {
    let mut world = World::new();
    let session = world.session(100_000, "");
    let permits = Mode::Permits { n: 1, capacity: 3 };
    let mut leased = reentrant_claim(&[("a", Exclusive)], 0);
    if let Operation::Acquire(acquire) = &mut leased {
        acquire.life = LEASE;
    }
    for (seq, operation) in [(1, reentrant_claim(&[("a", permits)], 0)), (2, leased)] {
        let answer = world.execute(numbered(session, seq, 0), operation);
        assert!(matches!(answer, Answer::Refused(Refusal::Invalid { .. })));
    }
    assert_eq!(world.machine.grants_len(), 0);
}
