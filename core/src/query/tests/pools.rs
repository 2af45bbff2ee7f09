//! The search of a pool.

use super::*;
use crate::protocol::tag_edit::TagEdit;
use alloc::collections::BTreeSet;
use core::task::Poll;

fn device(number: usize) -> String {
    alloc::format!("d/{number:04}")
}

fn tags(text: &str) -> Tags {
    Tags::from_text(text).unwrap()
}

struct Lab(Machine);

impl Lab {
    fn with_devices(count: usize) -> Self {
        let mut lab = Self(Machine::new());
        for number in 0..count {
            let key = Key::from_path(&device(number)).unwrap();
            lab.apply(Operation::EditTags {
                edit: TagEdit::labels(key, tags("kind=android")),
            });
        }
        lab
    }

    fn apply(&mut self, operation: Operation) {
        let slot = self.0.applied().next();
        let entry = Entry::new(
            EntryKind::Batch,
            ClusterTime::ZERO,
            &[command(slot.get(), operation)],
        );
        self.0.apply(slot, &entry, &mut Vec::new());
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
        let reader = QueryReader::new(&self.0, ZoneId::new(0), &all, ClusterTime::ZERO);
        let mut progress = QueryProgress::default();
        let mut work = 0;
        loop {
            let mut budget = ReadBudget::new(slice);
            let polled = reader.poll_pool(&search, &all, &mut progress, &mut budget);
            work += budget.spent();
            if let Poll::Ready(page) = polled {
                return (BTreeSet::from_iter(names(&page)), work);
            }
        }
    }
}

#[test]
fn a_search_finds_free_locks_first_whatever_its_start_and_budget() {
    let mut lab = Lab::with_devices(150);
    let mut free = BTreeSet::from_iter((0..150).map(device));
    for (seed, number) in (0..).zip((0..150).map(|it| it * 7 % 150)) {
        for prefers_first in [false, true] {
            let found = lab.search_pool(prefers_first, seed, usize::MAX).0;
            assert_eq!(found.len(), 64);
            assert_eq!(found.intersection(&free).count(), free.len().min(64));
            assert!(!prefers_first || free.iter().take(32).all(|it| found.contains(it)));
            assert_eq!(lab.search_pool(prefers_first, seed, 1).0, found);
        }
        let name = device(number);
        let key = Key::from_path(&name).unwrap();
        let change = match seed % 3 {
            0 => Operation::EditTags {
                edit: TagEdit::taints(key, tags("broken=yes")),
            },
            _ => Operation::Acquire(Acquire::of(
                LockSet::one(key, Mode::Exclusive),
                Lifetime::Static,
            )),
        };
        lab.apply(change);
        free.remove(&name);
    }
}

#[test]
fn searches_spread_over_a_large_pool_and_cost_as_much_as_in_a_small_one() {
    let small = Lab::with_devices(64);
    let large = Lab::with_devices(2000);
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

#[test]
fn locks_without_labels_are_neither_found_nor_visited() {
    let read = |lab: &Lab| {
        let all = PermittedLocks::ALL;
        let reader = QueryReader::new(&lab.0, ZoneId::new(0), &all, ClusterTime::ZERO);
        let listing = Listing {
            labels: Selector::parse("kind=android").ok(),
            limit: 1000,
            ..Listing::default()
        };
        let mut budget = ReadBudget::new(usize::MAX);
        let page =
            reader.poll_lock_list(&listing, None, &mut QueryProgress::default(), &mut budget);
        let searches = Vec::from_iter((0..10).map(|seed| lab.search_pool(false, seed, usize::MAX)));
        (page, budget.spent(), searches)
    };
    for device_count in [10, 100] {
        let mut lab = Lab::with_devices(device_count);
        let before = read(&lab);
        for number in 0..500 {
            lab.apply(Operation::Write(Write {
                key: Key::from_path(&(device(number) + "/result")).unwrap(),
                fence: None,
                expect: None,
                value: Some("done".into()),
                labels: None,
                taints: None,
            }));
        }
        assert_eq!(lab.0.metadata_len(), device_count + 500);
        assert_eq!(read(&lab), before);
    }
}

#[test]
fn a_search_costs_the_same_however_many_devices_are_taken() {
    let measure = |count: usize| {
        let mut lab = Lab::with_devices(count);
        for key in (1..count).map(|it| Key::from_path(&device(it)).unwrap()) {
            lab.apply(Operation::Acquire(Acquire::of(
                LockSet::one(key, Mode::Exclusive),
                Lifetime::Static,
            )));
        }
        let searches =
            Vec::from_iter((0..20).map(|seed| lab.search_pool(seed % 2 == 0, seed, usize::MAX)));
        assert!(
            searches
                .iter()
                .all(|(found, _)| found.len() == 64 && found.contains(&device(0)))
        );
        let named = BTreeSet::from_iter(searches.iter().flat_map(|(found, _)| found));
        (
            named.len(),
            searches.iter().map(|(_, work)| work).sum::<usize>(),
        )
    };
    let small = measure(200);
    let large = measure(if crate::base::test_case_counts::is_full_size() {
        20_000
    } else {
        2000
    });
    assert!(
        large.0 > 800 && large.1 < small.1 * 11 / 10,
        "{small:?} {large:?}"
    );
}
