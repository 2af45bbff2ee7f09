//! The search of a pool, and claims for several of its locks.

use super::handover::with_owner;
use super::tag_edits::edit_taints;
use super::taints::{tags, wait_for};
use super::*;
use crate::config::PermittedLocks;
use crate::protocol::tag_edit::TagEdit;
use crate::query::{PoolSearch, QueryProgress, QueryReader, Selector};
use alloc::collections::BTreeSet;
use alloc::format;
use alloc::string::{String, ToString};
use core::task::Poll;

const NONE: RetryIdentity = RetryIdentity::None;
const POOL: [&str; 3] = ["d/1", "d/2", "d/3"];

pub(super) fn any_of(names: &[&str], count: u8) -> Operation {
    let locks = LockSet::alike(names.iter().map(|it| path(it)), Exclusive).unwrap();
    Operation::Acquire(Acquire {
        any: Some(0),
        wait_ms: 60_000,
        ..Acquire::of(locks.with_count((count != 1).then_some(count)), LEASE)
    })
}

pub(super) fn found_by(search: Option<u64>, mut operation: Operation) -> Operation {
    if let Operation::Acquire(claim) = &mut operation {
        claim.parts = claim.parts.clone().with_search_hash(search);
    }
    operation
}

fn names_of(grant: &Granted) -> Vec<String> {
    grant.parts.iter().map(|it| it.key.to_string()).collect()
}

#[test]
fn a_claim_with_a_count_holds_back_free_locks_until_it_gets_all() {
    let mut world = World::new();
    let first = world.granted(NONE, any_of(&POOL, 2));
    assert_eq!(names_of(&first), ["d/1", "d/2"]);
    let ticket = world.queued(NONE, any_of(&POOL, 2)).0;
    let later = world.queued(NONE, wait_for("d/3")).0;
    world.restart();
    assert_eq!(
        world.offers_after(release("d/1", first.fence)),
        [ticket, later]
    );
    let answer = world
        .execute_with_events(NONE, Operation::Confirm { ticket })
        .0;
    assert!(matches!(answer, Answer::Granted(grant) if names_of(&grant) == ["d/1", "d/2"]));
}

#[test]
fn with_too_few_untainted_locks_a_claim_is_refused_or_set_aside() {
    let mut world = World::new();
    let holder = world.granted(NONE, any_of(&POOL, 2)).fence;
    let ticket = world.queued(NONE, any_of(&POOL, 2)).0;
    for name in ["d/1", "d/2"] {
        world.offers_after(edit_taints(path(name), "broken=yes", &[]));
    }
    assert!(matches!(
        world.refusal_of(any_of(&POOL, 2)),
        Refusal::Tainted { .. }
    ));
    let single = world.granted(NONE, any_of(&POOL, 1)).fence;
    assert_eq!(world.offers_after(release("d/3", single)), []);
    assert_eq!(world.offers_after(release("d/1", holder)), []);
    assert_eq!(
        world.offers_after(edit_taints(path("d/2"), "", &["broken"])),
        [ticket]
    );
}

#[test]
fn an_owner_books_one_lock_of_a_pool_after_the_other() {
    let mut world = World::new();
    let book = || with_owner("ann", any_of(&POOL, 1));
    for name in POOL {
        assert_eq!(names_of(&world.granted(NONE, book())), [name]);
    }
    assert!(matches!(world.refusal_of(book()), Refusal::Owned { .. }));
}

#[test]
fn a_retry_may_name_other_locks_but_no_other_search_or_count() {
    let mut world = World::new();
    let reused = Answer::Refused(Refusal::RequestIdReused);
    // An attempt below level 5 has no search.
    for (id, search) in [(1, None), (2, Some(7))] {
        let first = world.granted(key(id), found_by(search, any_of(&POOL, 1)));
        let retry = found_by(Some(7), any_of(&["d/8", "d/9"], 1));
        assert_eq!(world.granted(key(id), retry).fence, first.fence);
    }
    assert_eq!(
        world.execute(key(2), found_by(Some(8), any_of(&POOL, 1))),
        reused
    );
    assert_eq!(
        world.execute(key(2), found_by(Some(7), any_of(&POOL, 2))),
        reused
    );
}

fn device(number: usize) -> String {
    format!("d/{number:04}")
}

impl World {
    fn with_devices(count: usize) -> Self {
        let mut world = Self::new();
        for number in 0..count {
            let label = TagEdit::labels(path(&device(number)), tags("kind=android"));
            world.batch_unaudited(&[(NONE, Operation::EditTags(label))]);
        }
        world
    }

    /// The names that a search finds in slices of this work, and all its work.
    fn search_pool(
        &self,
        prefers_first: bool,
        seed: u64,
        slice: usize,
    ) -> (BTreeSet<String>, usize) {
        let search = PoolSearch {
            labels: Selector::parse("kind=android").ok(),
            prefers_first,
            seed,
            ..PoolSearch::default()
        };
        let all = PermittedLocks::ALL;
        let reader = QueryReader {
            machine: &self.machine,
            zone: ZoneId::new(self.zone),
            visible: &all,
            now: self.machine.stamp(),
        };
        let mut progress = QueryProgress::default();
        let mut work = 0;
        loop {
            let mut budget = ReadBudget::new(slice);
            let polled = reader.poll_pool(&search, &all, &mut progress, &mut budget);
            work += budget.spent();
            if let Poll::Ready(page) = polled {
                return (
                    page.locks.iter().map(|it| it.key.to_string()).collect(),
                    work,
                );
            }
        }
    }
}

#[test]
fn a_search_finds_free_locks_first_whatever_its_start_and_budget() {
    let mut world = World::with_devices(150);
    let mut free = BTreeSet::from_iter((0..150).map(device));
    for (seed, number) in (0..).zip((0..150).map(|it| it * 7 % 150)) {
        for prefers_first in [false, true] {
            let found = world.search_pool(prefers_first, seed, usize::MAX).0;
            assert_eq!(found.len(), 64);
            assert_eq!(found.intersection(&free).count(), free.len().min(64));
            assert!(!prefers_first || free.iter().take(32).all(|it| found.contains(it)));
            assert_eq!(world.search_pool(prefers_first, seed, 1).0, found);
        }
        let name = device(number);
        let change = match seed % 3 {
            0 => edit_taints(path(&name), "broken=yes", &[]),
            _ => lease(&name),
        };
        world.batch_unaudited(&[(NONE, change)]);
        free.remove(&name);
    }
}

#[test]
fn searches_spread_over_a_large_pool_and_cost_as_much_as_in_a_small_one() {
    let small = World::with_devices(64);
    let large = World::with_devices(2000);
    for prefers_first in [false, true] {
        let mut named = BTreeSet::new();
        for seed in 0..200 {
            let (found, work) = large.search_pool(prefers_first, seed, usize::MAX);
            // A random start may take a few more tries.
            assert!(work < small.search_pool(prefers_first, seed, usize::MAX).1 * 11 / 10);
            named.extend(found);
        }
        assert!(named.len() > 1800, "{}", named.len());
    }
}
