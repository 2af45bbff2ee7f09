//! How many locks a user may have.

use super::config::{apply_change, world};
use super::snapshots::WrittenSnapshot;
use super::taints::{taint, wait_for_any};
use super::*;
use crate::config::{Change, Enforcement, Quota, Right, Rule, UserQuota, Verb};
use crate::machine::ClaimRef;
use crate::protocol::key::parse_pattern;
use alloc::string::ToString;
use core::num::NonZeroU32;

/// Gives a user a right to these locks of the first zone, with a limit.
fn allow(world: &mut World, user: &str, locks: &str, locks_max: u32) {
    let right = Right {
        verb: Verb::Lock,
        locks: parse_pattern(locks).unwrap(),
        zone: Some(ZoneId::new(0)),
        quota: UserQuota {
            locks: NonZeroU32::new(locks_max),
            rate: None,
        },
    };
    let rule = Rule {
        user: user.into(),
        right,
    };
    apply_change(world, Change::Allow(rule));
}

/// A cluster in which ann may have so many locks, and asks. Bob may have any number.
fn with_quota(locks_max: u32) -> World {
    let mut world = world();
    allow(&mut world, "bob", "*", 0);
    allow(&mut world, "ann", "*", locks_max);
    world
}

fn is_full(answer: &Answer) -> bool {
    matches!(answer, Answer::Refused(Refusal::UserFull(_)))
}

#[test]
fn a_user_has_so_many_locks_held_and_waited_for() {
    let mut world = with_quota(2);
    let held = world.granted(RetryIdentity::None, lease("a")).fence;
    world.principal = "bob";
    world.granted(RetryIdentity::None, lease("b"));
    world.principal = "ann";
    let wait = acquire("b", Exclusive, LEASE, 60_000);
    let (ticket, _) = world.queued(key(1), wait.clone());
    let refused = world.execute(key(2), lease("c"));
    let text = "user ann may hold and wait for 2 locks at once in zone default; an admin can allow more: \
                tenure user allow 'ann' 'lock LOCKS' --zone 'default' --max-locks N";
    let Answer::Refused(refusal) = &refused else {
        panic!("{refused:?}")
    };
    assert_eq!(refusal.to_string(), text);
    assert!(
        is_full(&world.execute(RetryIdentity::None, wait)),
        "to wait counts"
    );
    // Remembered, as other refusals are, by a server that opens the snapshot, too.
    let written = WrittenSnapshot::from_machine(&mut world.machine);
    world.machine = written.restored(Limits::default(), 3).unwrap();
    assert_eq!(world.execute(key(2), lease("c")), refused);
    // Others go on, and so does the user with what is given back.
    world.principal = "bob";
    world.granted(RetryIdentity::None, lease("c"));
    world.principal = "ann";
    world.execute(RetryIdentity::None, release("a", held));
    world.granted(RetryIdentity::None, lease("d"));
    world.execute_with_events(RetryIdentity::None, Operation::Cancel { ticket });
    world.granted(RetryIdentity::None, lease("e"));
    assert!(is_full(&world.execute(RetryIdentity::None, lease("f"))));
}

/// The client believed the refusal. A copy of the request that was long on its way must not take the
/// lock for it.
#[test]
fn a_refused_claim_stays_refused_when_the_user_has_room_again() {
    let mut world = with_quota(1);
    let held = world.granted(RetryIdentity::None, lease("a")).fence;
    assert!(is_full(&world.execute(key(1), lease("b"))));
    world.execute(RetryIdentity::None, release("a", held));
    world.ms += 5_000;
    assert!(is_full(&world.execute(key(1), lease("b"))));
    assert!(world.machine.is_retried_request(ZoneId::new(0), key(1)));
    world.granted(key(2), lease("b"));
}

/// Until all of them are removed, the next entry decides the claim.
#[test]
fn expired_locks_take_no_room_from_a_later_claim() {
    let outdated = Answer::Refused(Refusal::Outdated);
    let two = ["c", "d"].map(|name| (name, Exclusive));
    let mut world = with_quota(2);
    world.machine.limits.expiry_batch = 1;
    for name in ["a", "b"] {
        world.granted(RetryIdentity::None, lease(name));
    }
    world.ms += 10_000;
    assert_eq!(
        world.execute_with_events(key(1), claim(&two, 0)).0,
        outdated
    );
    let next = world.execute_with_events(key(1), claim(&two, 0)).0;
    assert!(matches!(next, Answer::Granted(_)), "{next:?}");
}

#[test]
fn expired_locks_and_sessions_take_no_room_in_their_zone() {
    let open = Operation::OpenSession {
        ttl_ms: 11_000,
        identifier: Bytes::new(),
        threads: false,
        grace_ms: None,
    };
    let two = claim(&[("c", Exclusive), ("d", Exclusive)], 0);
    for operation in [open.clone(), two] {
        let mut world = world();
        world.machine.limits.expiry_batch = 1;
        let quota = Quota {
            locks: Some(2),
            sessions: Some(2),
            ..Quota::default()
        };
        let name = "default".into();
        apply_change(&mut world, Change::Zone { name, quota });
        for taken in [lease("a"), lease("b"), open.clone(), open.clone()] {
            world.execute_with_events(RetryIdentity::None, taken);
        }
        world.ms += 12_000;
        let mut answers = (0..9).map(|_| {
            world
                .execute_with_events(RetryIdentity::None, operation.clone())
                .0
        });
        let answer = answers.find(|answer| *answer != Answer::Refused(Refusal::Outdated));
        let is_done = matches!(
            answer,
            Some(Answer::Granted(_) | Answer::SessionOpened { .. })
        );
        assert!(is_done, "{answer:?}");
    }
}

/// Otherwise a user could keep any number of locks from others, by short leases with long delays.
#[test]
fn a_lost_lock_counts_until_others_can_have_it() {
    let mut world = with_quota(1);
    world.granted(RetryIdentity::None, with_lock_delay(5_000, lease("a")));
    world.advance(10_000);
    let written = WrittenSnapshot::from_machine(&mut world.machine);
    world.machine = written.restored(Limits::default(), 3).unwrap();
    assert!(is_full(&world.execute(RetryIdentity::None, lease("b"))));
    world.advance(5_000);
    world.granted(RetryIdentity::None, lease("b"));
}

/// The lock with which the search begins is random.
#[test]
fn a_claim_for_any_of_several_locks_leaves_out_those_for_which_its_user_has_too_many() {
    for (from, is_held) in [(0, false), (1, false), (0, true), (1, true)] {
        let mut world = world();
        allow(&mut world, "ann", "a/*", 1);
        allow(&mut world, "ann", "b/*", 10);
        world.granted(RetryIdentity::None, lease("b/0"));
        let names = ["a/1", "b/1"].map(|name| (name, Exclusive));
        world.principal = "root";
        let held = is_held.then(|| world.granted(RetryIdentity::None, claim(&names, 0)).fence);
        world.principal = "ann";
        let mut any = claim(&names, 60_000);
        if let Operation::Acquire(acquire) = &mut any {
            acquire.any = Some(from);
        }
        if held.is_some() {
            world.queued(key(1), any);
            assert_eq!(world.inspect("a/1").waiting, 0);
            assert_eq!(world.inspect("b/1").waiting, 1);
        } else {
            let got = world.granted(key(1), any);
            assert_eq!(got.key(), &path("b/1"), "from {from}");
        }
    }
}

#[test]
fn a_claim_for_many_locks_needs_room_for_all_and_one_for_any_for_one() {
    let mut world = with_quota(2);
    let three = ["a", "b", "c"].map(|name| (name, Exclusive));
    assert!(is_full(
        &world.execute(RetryIdentity::None, claim(&three, 0))
    ));
    world.principal = "bob";
    let bobs = world.granted(RetryIdentity::None, claim(&three, 0));
    world.principal = "ann";
    let mut any = claim(&three, 60_000);
    if let Operation::Acquire(acquire) = &mut any {
        acquire.any = Some(0);
    }
    world.queued(key(1), any.clone());
    world.queued(key(2), any.clone());
    assert!(is_full(&world.execute(key(3), any)));
    world.execute_with_events(RetryIdentity::None, release("a", bobs.fence));
    assert!(
        is_full(&world.execute(RetryIdentity::None, lease("d"))),
        "an offered lock counts"
    );
}

#[test]
fn a_holder_above_a_lowered_quota_keeps_its_locks() {
    let mut world = with_quota(3);
    let session = world.session(600_000, "");
    let mut mine = (1..).map(|seq| numbered(session, seq, 0));
    let mut take = |world: &mut World, name| {
        world.granted(
            mine.next().unwrap(),
            acquire(name, Exclusive, Lifetime::Session, 0),
        )
    };
    let fences = ["a", "b"].map(|name| take(&mut world, name).fence);
    world.principal = "bob";
    let bobs = world.granted(RetryIdentity::None, lease("c"));
    world.principal = "ann";
    let wait = acquire("c", Exclusive, LEASE, 60_000);
    let (waits, _) = world.queued(numbered(session, 9, 0), wait);
    allow(&mut world, "ann", "*", 1);
    let (_, events) = world.execute_with_events(RetryIdentity::None, release("c", bobs.fence));
    let ends = ended_tickets(&events);
    assert!(
        matches!(&*ends, [(ticket, Answer::Granted(_))] if *ticket == waits),
        "what ann waited for, ann gets: {ends:?}"
    );
    world.execute(RetryIdentity::None, release("a", fences[0]));
    assert!(
        is_full(&world.execute(RetryIdentity::None, lease("a"))),
        "two are left"
    );
    allow(&mut world, "ann", "*", 3);
    world.granted(RetryIdentity::None, lease("a"));
}

/// Each rule allows something, so of two the higher number counts; and each user of a rule for many has that much.
#[test]
fn of_several_rules_for_a_lock_the_highest_number_counts() {
    let mut world = with_quota(1);
    allow(&mut world, "*", "jobs/*", 2);
    world.granted(RetryIdentity::None, lease("jobs/1"));
    assert!(is_full(&world.execute(RetryIdentity::None, lease("a"))));
    world.granted(RetryIdentity::None, lease("jobs/2"));
    assert!(is_full(
        &world.execute(RetryIdentity::None, lease("jobs/3"))
    ));
    world.principal = "bob";
    world.granted(RetryIdentity::None, lease("jobs/3"));
    world.principal = "root";
    let more = ["jobs/4", "jobs/5", "jobs/6"];
    for name in more {
        world.granted(RetryIdentity::None, lease(name));
    }
    world.principal = "ann";
    apply_change(&mut world, Change::Enforce(Enforcement::Warn));
    world.granted(RetryIdentity::None, lease("a"));
}

/// Servers of the first release do not know them.
#[test]
fn a_cluster_of_the_first_level_has_no_quotas() {
    let mut world = with_quota(1);
    world.machine.level = Level::FIRST;
    for name in ["a", "b", "c"] {
        world.granted(RetryIdentity::None, lease(name));
    }
    let two = ["d", "e"].map(|name| (name, Exclusive));
    world.granted(RetryIdentity::None, claim(&two, 0));
}

fn disallow(world: &mut World, user: &str, locks: &str) {
    let right = Right {
        verb: Verb::Lock,
        locks: parse_pattern(locks).unwrap(),
        zone: Some(ZoneId::new(0)),
        quota: UserQuota::NONE,
    };
    let user = user.into();
    apply_change(world, Change::Disallow(Rule { user, right }));
}

#[test]
fn a_claim_for_any_does_not_return_to_a_forbidden_lock() {
    let mut world = world();
    allow(&mut world, "ann", "a", 0);
    allow(&mut world, "ann", "b", 0);
    world.principal = "";
    let [a, b] = ["a", "b"].map(|name| world.granted(RetryIdentity::None, lease(name)).fence);
    let mut any = claim(&[("a", Exclusive), ("b", Exclusive)], 60_000);
    if let Operation::Acquire(acquire) = &mut any {
        acquire.any = Some(0);
    }
    world.principal = "ann";
    let (ticket, _) = world.queued(key(1), any);
    world.principal = "";
    world.execute_with_events(RetryIdentity::None, release("a", a));
    disallow(&mut world, "ann", "b");
    world.advance(limits::ANSWER_MS);
    world.execute_with_events(RetryIdentity::None, lease("a"));
    world.execute_with_events(RetryIdentity::None, release("b", b));
    world.execute_with_events(RetryIdentity::None, Operation::Confirm { ticket });
    assert!(world.inspect("b").holders.is_empty());
}

#[test]
fn a_lock_that_a_claim_skips_for_a_taint_still_needs_a_permission() {
    let mut world = world();
    allow(&mut world, "ann", "d/1", 0);
    allow(&mut world, "ann", "d/2", 0);
    world.principal = "";
    world.granted(RetryIdentity::None, lease("d/2"));
    world.execute(RetryIdentity::None, taint(path("d/1"), "broken=screen"));
    world.principal = "ann";
    let ticket = world.queued(key(1), wait_for_any()).0;
    world.principal = "";
    let is_second = |key: &[u8]| key == path("d/2").as_bytes();
    let claim = ClaimRef::Ticket(ticket);
    let other = world
        .machine
        .find_unmatched_lock(ZoneId::new(0), claim, is_second);
    assert_eq!(other, Some(path("d/1")));

    disallow(&mut world, "ann", "d/1");
    world.execute_with_events(RetryIdentity::None, taint(path("d/1"), ""));
    world.execute_with_events(RetryIdentity::None, Operation::Confirm { ticket });
    assert!(world.inspect("d/1").holders.is_empty());
}

#[test]
fn a_removed_right_costs_no_other_user_its_turn() {
    let mut world = with_quota(0);
    let held = world.granted(RetryIdentity::None, lease("a")).fence;
    let wait = || acquire("a", Exclusive, LEASE, 60_000);
    world.queued(key(1), wait());
    world.principal = "bob";
    let (ticket, _) = world.queued(key(2), wait());
    world.execute_with_events(RetryIdentity::None, release("a", held));
    disallow(&mut world, "ann", "*");
    let events = world.advance(1);
    assert!(events.contains(&Event::Offered { ticket }), "{events:?}");
}

#[test]
fn an_offer_that_loses_its_right_keeps_the_queue_in_order() {
    let mut world = with_quota(0);
    let held = world.granted(RetryIdentity::None, lease("a")).fence;
    let wait = || acquire("a", Shared, LEASE, 60_000);
    world.principal = "bob";
    world.queued(key(1), wait());
    world.principal = "ann";
    world.queued(key(2), wait());
    world.execute_with_events(RetryIdentity::None, release("a", held));
    disallow(&mut world, "ann", "*");
    assert!(world.machine.audit().is_ok());
}
