//! Taints of locks and prefixes, and their effect on claims that wait.

use super::limit_claims::offers;
use super::*;
use crate::base::limits::TAINTED_PREFIXES_MAX;
use crate::machine::lock::taint_review::SET_ASIDE_CHECKED_MAX;
use crate::protocol::answer::Table;
use crate::protocol::command::Write;
use alloc::format;

const NONE: RetryIdentity = RetryIdentity::None;

pub(super) fn tags(text: &str) -> Tags {
    Tags::from_text(text).unwrap()
}

pub(super) fn taint(key: Key, taints: &str) -> Operation {
    Operation::Write(Write {
        taints: Some(tags(taints)),
        ..Write::on(key)
    })
}

pub(super) fn taint_prefix(prefix: &str, taints: &str) -> Operation {
    Operation::TaintPrefix {
        prefix: Key::for_path_prefix(prefix).unwrap(),
        taints: tags(taints),
    }
}

/// The two ways to set the taints that apply to `d/1` alone.
const WAYS: [fn(&str) -> Operation; 2] = [
    |taints| taint(path("d/1"), taints),
    |taints| taint_prefix("d/1", taints),
];

pub(super) fn wait_for(name: &str) -> Operation {
    acquire(name, Exclusive, LEASE, 60_000)
}

pub(super) fn wait_for_any() -> Operation {
    let mut operation = claim(&[("d/1", Exclusive), ("d/2", Exclusive)], 60_000);
    if let Operation::Acquire(acquire) = &mut operation {
        acquire.any = Some(0);
    }
    operation
}

pub(super) fn tolerating(taints: &str, mut operation: Operation) -> Operation {
    if let Operation::Acquire(acquire) = &mut operation {
        acquire.tolerates = tags(taints);
    }
    operation
}

impl World {
    /// Applies a command that must succeed, continues from a snapshot, and returns who got an offer.
    pub(super) fn offers_after(&mut self, operation: Operation) -> Vec<TicketId> {
        let (answer, events) = self.execute_with_events(NONE, operation);
        assert!(!matches!(answer, Answer::Refused(_)), "{answer:?}");
        self.restart();
        offers(&events)
    }

    fn is_refused_for_taints(&mut self, operation: Operation) -> bool {
        let answer = self.execute(NONE, operation);
        matches!(answer, Answer::Refused(Refusal::Tainted { .. }))
    }

    fn gets_lock_on_confirm(&mut self, ticket: TicketId) -> bool {
        let confirm = Operation::Confirm { ticket };
        let answer = self.execute_with_events(NONE, confirm).0;
        matches!(answer, Answer::Granted(_))
    }
}

#[test]
fn a_waiting_claim_holds_back_no_other_while_tainted_and_then_has_its_old_turn() {
    for set_taints in WAYS {
        let mut world = World::new();
        let holder = world.granted(NONE, lease("d/1")).fence;
        let job = world.queued(NONE, wait_for("d/1")).0;
        world.offers_after(set_taints("broken=screen"));
        assert!(world.inspect("d/1").waiters[0].is_tainted);
        assert_eq!(world.offers_after(release("d/1", holder)), []);
        let repair = tolerating("broken=screen", wait_for("d/1"));
        let repairing = world.granted(NONE, repair.clone()).fence;
        world.queued(NONE, repair);
        assert_eq!(world.offers_after(set_taints("")), []);
        assert_eq!(world.offers_after(release("d/1", repairing)), [job]);
    }
}

#[test]
fn a_claim_for_several_locks_does_not_hold_back_the_untainted_ones() {
    let mut world = World::new();
    world.granted(NONE, lease("d/1"));
    world.queued(NONE, claim(&[("d/1", Shared), ("db", Shared)], 60_000));
    let behind = world.queued(NONE, wait_for("db")).0;
    let offered = world.offers_after(taint_prefix("d/", "freeze=audit"));
    assert_eq!(offered, [behind]);
}

#[test]
fn an_offer_ends_with_a_taint_and_returns_after_it() {
    for set_taints in WAYS {
        let mut world = World::new();
        let holder = world.granted(NONE, lease("d/1")).fence;
        let job = world.queued(NONE, wait_for("d/1")).0;
        assert_eq!(world.offers_after(release("d/1", holder)), [job]);
        world.offers_after(set_taints("broken=screen"));
        assert!(!world.gets_lock_on_confirm(job));
        assert_eq!(world.offers_after(set_taints("")), [job]);
        assert!(world.gets_lock_on_confirm(job));
    }
}

#[test]
fn a_holder_converts_under_a_taint_but_transfers_only_to_a_claim_that_tolerates_it() {
    for set_taints in WAYS {
        let mut world = World::new();
        let fence = world.granted(NONE, acquire("d/1", Shared, LEASE, 0)).fence;
        let to = world.queued(NONE, wait_for("d/1")).0;
        world.offers_after(set_taints("broken=screen"));
        assert!(world.is_refused_for_taints(transfer("d/1", fence, to)));
        let upgrade = Operation::Convert(Convert {
            fence,
            parts: parts(&[("d/1", Exclusive)]),
            wait_ms: 0,
        });
        let fence = world.granted(NONE, upgrade).fence;
        let repair = tolerating("broken=screen", wait_for("d/1"));
        let to = world.queued(NONE, repair).0;
        assert_eq!(world.offers_after(transfer("d/1", fence, to)), [to]);
    }
}

#[test]
fn a_claim_for_any_skips_a_tainted_lock_and_gets_it_after_the_repair() {
    for set_taints in WAYS {
        let mut world = World::new();
        let holder = world.granted(NONE, lease("d/1")).fence;
        world.granted(NONE, lease("d/2"));
        let early = world.queued(NONE, wait_for_any()).0;
        world.offers_after(set_taints("broken=screen"));
        let late = world.queued(NONE, wait_for_any()).0;
        assert_eq!(world.inspect("d/1").waiting, 0);
        assert_eq!(world.offers_after(release("d/1", holder)), []);
        assert_eq!(world.offers_after(set_taints("")), [early]);
        let grant = world.confirmed(early);
        assert_eq!(grant.key(), &path("d/1"));
        assert_eq!(world.offers_after(release("d/1", grant.fence)), [late]);
    }
}

#[test]
fn a_claim_for_any_waits_while_all_its_locks_are_tainted() {
    let mut world = World::new();
    let holder = world.granted(NONE, lease("d/1")).fence;
    world.granted(NONE, lease("d/2"));
    let job = world.queued(NONE, wait_for_any()).0;
    world.offers_after(taint_prefix("d/", "freeze=audit"));
    assert!(world.is_refused_for_taints(wait_for_any()));
    assert_eq!(world.offers_after(release("d/1", holder)), []);
    assert_eq!(world.offers_after(taint_prefix("d/", "")), [job]);
}

#[test]
fn a_claim_must_tolerate_its_lock_and_each_of_its_prefixes_in_its_zone() {
    let mut world = World::new();
    world.offers_after(taint_prefix("", "all=x"));
    world.offers_after(taint_prefix("d/", "some=x"));
    world.offers_after(taint(path("d/1"), "one=x"));
    for taints in ["all=x, some=x", "all=x, one=x", "some=x, one=x"] {
        assert!(world.is_refused_for_taints(tolerating(taints, lease("d/1"))));
    }
    world.granted(NONE, tolerating("all=x, some=x, one=x", lease("d/1")));
    world.granted(NONE, tolerating("all=x", lease("d")));
    assert_eq!(world.inspect("d/27").tainted_prefix.unwrap().prefix, "d/");
    let pairs = LockSet::one(Key::from_text("{env=prod}").unwrap(), Shared);
    world.granted(NONE, Operation::Acquire(Acquire::of(pairs, LEASE)));
    world.zone = 1;
    world.granted(NONE, lease("d/1"));
}

#[test]
fn a_plain_write_cannot_lift_the_taints_of_a_prefix() {
    let mut world = World::new();
    world.offers_after(taint_prefix("d/", "freeze=audit"));
    let answer = world.execute(key(1), taint(Key::for_path_prefix("d/").unwrap(), ""));
    assert!(matches!(answer, Answer::Refused(Refusal::Invalid { .. })));
    world.offers_after(taint(path("d/*"), ""));
    assert!(world.is_refused_for_taints(lease("d/1")));
}

#[test]
fn a_zone_has_a_bounded_number_of_tainted_prefixes() {
    let mut world = World::new();
    for number in 0..TAINTED_PREFIXES_MAX {
        world.execute(NONE, taint_prefix(&format!("{number}/"), "a=b"));
    }
    let what = Table::TaintedPrefixes;
    let refusal = world.refusal_of(taint_prefix("more/", "a=b"));
    assert_eq!(refusal, Refusal::Quota { what });
    for (prefix, taints) in [("0/", "c=d"), ("more/", ""), ("0/", ""), ("more/", "a=b")] {
        world.offers_after(taint_prefix(prefix, taints));
    }
}

/// A machine that reviews few claims in each entry, with a holder and a waiting claim for `d/0` to `d/29`.
pub(super) fn slow_reviews() -> (World, Vec<(Fence, TicketId)>) {
    let mut world = World::with_limits(Limits {
        expiry_batch: 1,
        ..Limits::default()
    });
    let claims = (0..30).map(|number| {
        let name = format!("d/{number}");
        let holder = world.granted(NONE, lease(&name)).fence;
        (holder, world.queued(NONE, wait_for(&name)).0)
    });
    let claims = claims.collect();
    (world, claims)
}

#[test]
fn a_claim_that_the_review_has_not_reached_gets_no_tainted_lock() {
    let (mut world, claims) = slow_reviews();
    let offered = claims[28].1;
    assert_eq!(world.offers_after(release("d/28", claims[28].0)), [offered]);
    world.offers_after(taint_prefix("d/", "freeze=audit"));
    assert!(!world.gets_lock_on_confirm(offered));
    assert!(world.is_refused_for_taints(transfer("d/27", claims[27].0, claims[27].1)));
    assert_eq!(world.offers_after(release("d/29", claims[29].0)), []);
    assert!(
        !world.inspect("d/26").waiters[0].is_tainted,
        "still to come"
    );
}

#[test]
fn a_new_claim_does_not_overtake_one_that_the_review_has_yet_to_bring_back() {
    let staying = claim(&[("d/read", Exclusive), ("x", Shared)], 60_000);
    check_new_claims_are_sent_back(&[staying.clone(), wait_for("d/read")]);
    check_new_claims_are_sent_back(&[staying.clone(), wait_for("d/read"), staying]);
}

fn check_new_claims_are_sent_back(waiting: &[Operation]) {
    let mut world = slow_reviews().0;
    let read = acquire("d/read", Shared, LEASE, 0);
    world.granted(NONE, read.clone());
    for claim in waiting {
        world.queued(NONE, claim.clone());
    }
    world.offers_after(taint(path("x"), "stays=yes"));
    world.offers_after(taint_prefix("d/", "freeze=audit"));
    while !world.machine.taint_reviews.is_empty() {
        world.advance(0);
    }
    world.offers_after(taint_prefix("d/", ""));
    let limits = Key::from_text("{repo=web}").unwrap().limited(1).unwrap();
    let both = [path("d/read"), limits].map(|key| Part { key, mode: Shared });
    let with_limits = Acquire::of(LockSet::new(both.into()).unwrap(), LEASE);
    for claim in [read, Operation::Acquire(with_limits)] {
        assert_eq!(world.refusal_of(claim), Refusal::Outdated);
    }
}

/// A review visits the claims in the order of their IDs, which is not that of the queue.
#[test]
fn a_claim_that_a_review_brings_back_first_does_not_overtake_an_earlier_one() {
    let kinds = [wait_for("d/shared"), wait_with_limits("d/shared")];
    for others in &kinds {
        for urgent in &kinds {
            assert!(is_urgent_claim_served_first(others, urgent, 0));
        }
    }
}

#[test]
fn only_the_first_claims_that_are_set_aside_are_checked_before_a_claim_is_served() {
    let claim = wait_for("d/shared");
    let is_first = |staying| is_urgent_claim_served_first(&claim, &claim, staying);
    assert!(is_first(SET_ASIDE_CHECKED_MAX - 1));
    assert!(!is_first(SET_ASIDE_CHECKED_MAX));
}

fn wait_with_limits(name: &str) -> Operation {
    let limits = Key::from_text("{repo=web}").unwrap().limited(1).unwrap();
    let parts = [(path(name), Exclusive), (limits, Shared)].map(|(key, mode)| Part { key, mode });
    Operation::Acquire(Acquire {
        wait_ms: 60_000,
        ..Acquire::of(LockSet::new(parts.into()).unwrap(), LEASE)
    })
}

/// Lifts a taint from many claims for `d/shared`, of which the last has a priority. So many claims before it stay
/// tainted.
fn is_urgent_claim_served_first(others: &Operation, urgent: &Operation, staying: usize) -> bool {
    let mut world = slow_reviews().0;
    let holder = world.granted(NONE, lease("d/shared")).fence;
    for _ in 0..staying {
        let both = claim(&[("d/shared", Exclusive), ("x", Shared)], 60_000);
        world.queued(NONE, with_priority(9, both));
    }
    for _ in 0..40 {
        world.queued(NONE, others.clone());
    }
    let urgent = world.queued(NONE, with_priority(5, urgent.clone())).0;
    let run_review = |world: &mut World, change| {
        let mut offered = world.offers_after(change);
        while !world.machine.taint_reviews.is_empty() {
            offered.extend(offers(&world.advance(0)));
        }
        offered
    };
    run_review(&mut world, taint(path("x"), "stays=yes"));
    run_review(&mut world, taint_prefix("d/", "freeze=audit"));
    assert_eq!(world.offers_after(release("d/shared", holder)), []);
    run_review(&mut world, taint_prefix("d/", "")).contains(&urgent)
        && world.gets_lock_on_confirm(urgent)
}

#[test]
fn below_level_4_a_waiting_claim_passes_a_taint() {
    let mut world = World::at_level(Level::SENDER_TIME, Limits::default());
    let holder = world.granted(NONE, lease("d/1")).fence;
    let job = world.queued(NONE, wait_for("d/1")).0;
    world.offers_after(taint(path("d/1"), "broken=screen"));
    assert_eq!(world.offers_after(release("d/1", holder)), [job]);
}
