//! The state changes between the slices of a search.

use super::*;
use crate::machine::Limits;
use core::task::Poll;

const ZONE: ZoneId = ZoneId::new(0);

/// A machine, and the number of its next command.
struct ChangingMachine(Machine, u64);

impl ChangingMachine {
    fn apply(&mut self, operation: Operation) {
        self.1 += 1;
        let commands = [command(self.1, operation)];
        let entry = Entry::new(EntryKind::Batch, ClusterTime::ZERO, &commands);
        self.0.apply(Slot::new(self.1), &entry, &mut Vec::new());
    }

    fn claim(&mut self, path: &str) {
        let parts = LockSet::one(Key::from_path(path).unwrap(), Mode::Exclusive);
        let claim = Acquire::of(parts, Lifetime::Lease { ttl_ms: 10_000 });
        let wait_ms = 10_000;
        self.apply(Operation::Acquire(Acquire { wait_ms, ..claim }));
    }

    fn release(&mut self, path: &str) {
        let key = Key::from_path(path).unwrap();
        let fence = inspect_lock(&self.0, ZONE, &key, ClusterTime::ZERO).holders[0].fence;
        let all = true;
        self.apply(Operation::Release { key, fence, all });
    }

    fn with_claims(limits: Limits, paths: &str) -> Self {
        let mut state = Self(Machine::with_limits(limits), 0);
        paths.split(' ').for_each(|path| state.claim(path));
        state
    }

    /// Runs a search with one step in each slice, and changes the state after some slices.
    fn search<T>(
        &mut self,
        mut slice: impl FnMut(QueryReader<'_>, &mut QueryProgress, &mut ReadBudget) -> Poll<T>,
        slices: usize,
        change: fn(&mut Self),
    ) -> T {
        let (mut progress, visible, mut done) = (QueryProgress::default(), PermittedLocks::ALL, 0);
        loop {
            let reader = QueryReader::new(&self.0, ZONE, &visible, ClusterTime::ZERO);
            if let Poll::Ready(page) = slice(reader, &mut progress, &mut ReadBudget::new(1)) {
                assert!(done >= slices, "the change came before the end");
                return page;
            }
            done += 1;
            if done == slices {
                change(self);
            }
        }
    }

    fn list(&mut self, order: &str, slices: usize, change: fn(&mut Self)) -> (Vec<String>, bool) {
        let listing = Listing {
            order: Order::parse(order).unwrap(),
            limit: 2,
            ..Listing::default()
        };
        let page = self.search(
            |it, at, budget| it.poll_lock_list(&listing, None, at, budget),
            slices,
            change,
        );
        (names(&page), page.more)
    }
}

#[test]
fn a_page_whose_rows_have_all_gone_continues_with_later_ones() {
    let mut state = ChangingMachine::with_claims(Limits::default(), "a b c d e");
    let (names, more) = state.list("", 2, |state| {
        ["a", "b"].into_iter().for_each(|it| state.release(it))
    });
    assert_eq!((names.concat(), more), ("cd".into(), true));
}

/// The next page begins after the last row with the length of its queue that this page shows.
#[test]
fn rows_are_in_the_order_of_the_queues_that_they_show() {
    let mut state = ChangingMachine::with_claims(Limits::default(), "a a b c");
    let (names, more) = state.list("waiting()", 2, |state| {
        (0..2).for_each(|_| state.claim("b"))
    });
    assert_eq!((names.concat(), more), ("ba".into(), true));
}

#[test]
fn a_page_of_events_ends_before_those_that_are_forgotten_meanwhile() {
    let limits = Limits {
        history: 4,
        ..Limits::default()
    };
    let mut state = ChangingMachine::with_claims(limits, "a b c d");
    let (prefix, selector) = (Bytes::new(), None);
    let mut query = EventQuery {
        of: Scope::Locks { prefix, selector },
        after: Some(EventId::default()),
        limit: 9,
    };
    let page = state.search(
        |it, at, budget| it.poll_lock_events(&query, at, budget),
        1,
        |state| ["e", "f"].into_iter().for_each(|it| state.claim(it)),
    );
    assert_eq!((page.transitions.len(), page.is_cut), (1, false));
    query.after = Some(page.upto);
    assert!(list_lock_events(&state.0, ZONE, &query, &PermittedLocks::ALL).is_cut);
}

#[test]
fn owners_stay_with_their_events_and_count_for_the_size_of_a_page() {
    use crate::base::limits::{HISTORY_ANSWER_BYTES, HISTORY_PAGE_MAX};
    let mut state = ChangingMachine(Machine::new(), 0);
    for number in 0..HISTORY_PAGE_MAX {
        let key = Key::from_path(&alloc::format!("{number:01000}")).unwrap();
        let owner = alloc::format!("{number:0128}");
        let locks = LockSet::one(key, Mode::Exclusive);
        state.apply(Operation::Acquire(Acquire {
            owner: Some(owner.into()),
            ..Acquire::of(locks, Lifetime::Static)
        }));
    }
    for after in [None, Some(EventId::default())] {
        let of = Scope::Locks {
            prefix: Bytes::new(),
            selector: None,
        };
        let query = EventQuery {
            of,
            after,
            limit: HISTORY_PAGE_MAX,
        };
        let page = state.search(
            |it, at, budget| it.poll_lock_events(&query, at, budget),
            0,
            |_| (),
        );
        let mut bytes = 0;
        for (event, claimant) in page.events() {
            assert_eq!(claimant.owner, event.key.path().unwrap()[1000 - 128..]);
            bytes += event.key.as_bytes().len() + claimant.owner.len();
        }
        assert!(
            (HISTORY_ANSWER_BYTES - 2000..=HISTORY_ANSWER_BYTES).contains(&bytes),
            "{bytes}"
        );
    }
}
