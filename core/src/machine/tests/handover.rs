//! Owners, adoption, and the minimum time after a release.

use super::*;
use crate::protocol::lock_event::LockEventKind;

const NONE: RetryIdentity = RetryIdentity::None;

pub(super) fn with_owner(owner: &'static str, mut operation: Operation) -> Operation {
    if let Operation::Acquire(acquire) = &mut operation {
        acquire.owner = Some(owner.into());
    }
    operation
}

pub(super) fn adopt(name: &str, fence: Fence) -> Operation {
    let key = path(name);
    Operation::Adopt { key, fence }
}

pub(super) fn release_at_least(name: &str, fence: Fence, at_least_ms: u64) -> Operation {
    Operation::ReleaseAtLeast {
        key: path(name),
        fence,
        at_least_ms,
    }
}

fn is_owned(answer: &Answer) -> bool {
    matches!(answer, Answer::Refused(Refusal::Owned { .. }))
}

impl World {
    fn fence_of_owner(&self, user: &str, owner: &str, name: &str) -> Option<Fence> {
        let zone = ZoneId::new(self.zone);
        let grant = self
            .machine
            .owned_grant(zone, user.as_bytes(), owner.as_bytes(), &path(name));
        grant.map(|grant| grant.fence)
    }

    fn closed_for_ms(&self, name: &str) -> Option<u64> {
        self.inspect(name).delays.first()?.delay_ms
    }
}

#[test]
fn an_owner_finds_its_grant_by_any_lock_and_only_for_its_user_and_zone() {
    let mut world = World::new();
    let both = claim(&[("a", Shared), ("b", Exclusive)], 0);
    let fence = world.granted(NONE, with_owner("ci", both)).fence;
    world.principal = "bob";
    let shared = acquire("a", Shared, LEASE, 0);
    let of_bob = world.granted(NONE, with_owner("ci", shared)).fence;
    assert_eq!(world.fence_of_owner("ann", "ci", "b"), Some(fence));
    assert_eq!(world.fence_of_owner("ann", "ci", "a"), Some(fence));
    assert_eq!(world.fence_of_owner("bob", "ci", "a"), Some(of_bob));
    for (user, owner) in [("bob", "ci"), ("", "ci"), ("eve", "ci"), ("ann", "c")] {
        assert_eq!(world.fence_of_owner(user, owner, "b"), None);
    }
    world.zone = 1;
    assert_eq!(world.fence_of_owner("ann", "ci", "a"), None);
}

#[test]
fn an_owner_keeps_a_grant_that_is_upgraded_and_not_one_that_is_adopted_or_has_ended() {
    let mut world = World::new();
    let booking = || with_lock_delay(5000, with_owner("ci", acquire("a", Shared, LEASE, 0)));
    let fence = world.granted(NONE, booking()).fence;
    let upgrade = Operation::Convert(Convert {
        fence,
        parts: parts(&[("a", Mode::ProtectedWrite)]),
        wait_ms: 0,
    });
    let fence = world.granted(NONE, upgrade).fence;
    assert_eq!(world.fence_of_owner("ann", "ci", "a"), Some(fence));
    assert!(is_owned(&world.execute(NONE, booking())));
    world.advance(10_000);
    assert_eq!(world.fence_of_owner("ann", "ci", "a"), None);
    world.advance(5000);
    let fence = world.granted(NONE, booking()).fence;
    world.granted(NONE, adopt("a", fence));
    assert_eq!(world.fence_of_owner("ann", "ci", "a"), None);
}

#[test]
fn of_twenty_waiting_claims_with_one_owner_one_wins() {
    for mode in [Exclusive, Shared] {
        let mut world = World::new();
        let fence = world.granted(NONE, lease("a")).fence;
        let wait = || with_owner("ci", acquire("a", mode, LEASE, 9000));
        let tickets = Vec::from_iter((1..=20).map(|id| world.queued(key(id), wait()).0));
        world.execute_with_events(NONE, release("a", fence));
        for ticket in tickets {
            world.execute_with_events(NONE, Operation::Confirm { ticket });
        }
        let refused = (1..=20).filter(|id| is_owned(&world.execute(key(*id), wait())));
        assert_eq!(refused.count(), 19);
        let view = world.inspect("a");
        assert_eq!((view.holders.len(), view.waiting), (1, 0));
    }
}

#[test]
fn an_owner_takes_no_second_permit_of_its_pairs_and_below_level_5_no_second_lock_of_a_pool() {
    let mut pool = with_owner("ci", claim(&[("a", Exclusive), ("b", Exclusive)], 0));
    if let Operation::Acquire(acquire) = &mut pool {
        acquire.any = Some(0);
    }
    let pairs = Key::from_text("{repo=web}").unwrap().limited(1).unwrap();
    let permit = Operation::Acquire(Acquire::of(LockSet::one(pairs, Shared), LEASE));
    for (level, claim) in [
        (Level::VERSION_0_3, pool),
        (Level::LATEST, with_owner("ci", permit)),
    ] {
        let mut world = World::at_level(level, Limits::default());
        world.granted(NONE, claim.clone());
        assert!(is_owned(&world.execute(NONE, claim)));
    }
}

#[test]
fn a_lock_is_not_transferred_to_an_owner_that_shares_it() {
    let mut world = World::new();
    let shared = |wait_ms| acquire("a", Shared, LEASE, wait_ms);
    let fence = world.granted(NONE, shared(0)).fence;
    world.queued(key(1), acquire("a", Exclusive, LEASE, 9000));
    let to = world.queued(key(2), with_owner("ci", shared(9000))).0;
    world.granted(NONE, with_priority(9, with_owner("ci", shared(0))));
    assert!(is_owned(&world.execute(NONE, transfer("a", fence, to))));
}

#[test]
fn an_owned_static_grant_stays_if_its_answer_is_lost() {
    let mut world = World::new();
    let claim = with_owner("node-1", acquire("reboot", Exclusive, Lifetime::Static, 0));
    let fence = world.granted(key(1), claim).fence;
    let undelivered = crate::protocol::command::UndeliveredGrant {
        fence,
        session: None,
        request: world.seq,
    };
    world.execute(NONE, Operation::Unheard(undelivered));
    world.advance(600_000);
    assert_eq!(world.fence_of_owner("ann", "node-1", "reboot"), Some(fence));
}

#[test]
fn a_grant_has_one_adopter_and_the_old_fence_ends_nothing() {
    let mut world = World::new();
    let old = world.granted(NONE, lease("a")).fence;
    world.queued(key(9), acquire("a", Exclusive, LEASE, 60_000));
    world.advance(9000);
    let new = world.granted(key(1), adopt("a", old));
    assert!(new.fence > old);
    assert_eq!(new.remaining_ms, Some(10_000));
    assert_eq!(world.granted(key(1), adopt("a", old)).fence, new.fence);
    let second = world.execute(key(2), adopt("a", old));
    assert_eq!(second, Answer::Refused(Refusal::NotHeld));
    world.execute(NONE, release("a", old));
    assert_eq!(world.inspect("a").holders[0].fence, new.fence);
}

#[test]
fn a_revoked_grant_and_a_session_lock_are_not_adopted() {
    let mut world = World::new();
    let fence = world.granted(NONE, lease("a")).fence;
    world.execute_with_events(NONE, revoke("a", fence, 0));
    let revoked = world.execute(key(1), adopt("a", fence));
    assert_eq!(revoked, Answer::Refused(Refusal::Revoked));
    let session = numbered(world.session(10_000, "s"), 1, 0);
    let claim = acquire("b", Exclusive, Lifetime::Session, 0);
    let fence = world.granted(session, claim).fence;
    for operation in [adopt("b", fence), release_at_least("b", fence, 5000)] {
        let answer = world.execute(NONE, operation);
        assert_eq!(answer, Answer::Refused(Refusal::NotLeased));
    }
}

#[test]
fn a_release_with_a_minimum_time_counts_as_a_release_and_keeps_others_out() {
    let mut world = World::new();
    let fence = world.granted(NONE, lease("a")).fence;
    world.advance(1000);
    let released = |already| Answer::Released {
        fence,
        already,
        entered: 0,
    };
    let release = || release_at_least("a", fence, 6000);
    assert_eq!(world.execute(NONE, release()), released(false));
    let ended = world.machine.ended_grants()[0];
    assert_eq!(ended.kind, LockEventKind::Released);
    assert_eq!(ended.held, Duration::from_secs(1));
    assert_eq!(world.execute(NONE, release()), released(true));
    assert_eq!(world.advance(4999), []);
    let early = world.execute(NONE, lease("a"));
    assert!(matches!(early, Answer::Refused(Refusal::Held { .. })));
    assert_eq!(world.advance(1), []);
    world.granted(NONE, lease("a"));
}

#[test]
fn a_minimum_time_closes_a_lock_no_longer_than_its_expiry_would() {
    let mut world = World::new();
    let fence = world.granted(NONE, with_lock_delay(500, lease("a"))).fence;
    world.execute(NONE, release_at_least("a", fence, 3_600_000));
    assert_eq!(world.closed_for_ms("a"), Some(10_500));
    let fence = world.granted(NONE, lease("b")).fence;
    world.execute_with_events(NONE, revoke("b", fence, 0));
    world.execute(NONE, release_at_least("b", fence, 5000));
    assert_eq!(world.closed_for_ms("b"), None);
}

#[test]
fn an_operator_ends_a_minimum_time_but_no_lock_delay() {
    let mut world = World::new();
    for (name, delay_ms, left) in [("a", 0, None), ("b", 2000, Some(2000))] {
        let claim = with_lock_delay(delay_ms, lease(name));
        let fence = world.granted(NONE, claim).fence;
        world.execute(NONE, release_at_least(name, fence, 9000));
        let forced = world.execute(NONE, force(name, fence));
        assert!(matches!(forced, Answer::Forced { hard: true, .. }));
        let again = world.execute(NONE, force(name, fence));
        assert!(matches!(
            again,
            Answer::Refused(Refusal::FenceChanged { .. })
        ));
        assert_eq!(world.closed_for_ms(name), left);
    }
}
