//! Rings of records in a table. A ring costs each record eight bytes and its owner four.

use super::record_table::{Ref, Table};

/// The neighbours of a record in a ring. The `prev` of the first record is the last one.
#[derive(Debug)]
pub(crate) struct RingLinks<T> {
    pub(crate) prev: Ref<T>,
    pub(crate) next: Ref<T>,
}

impl<T> Clone for RingLinks<T> {
    fn clone(&self) -> Self {
        *self
    }
}

impl<T> Copy for RingLinks<T> {}

impl<T> RingLinks<T> {
    /// The link of a record that is in no ring.
    pub(crate) const fn unlinked(at: Ref<T>) -> Self {
        Self { prev: at, next: at }
    }
}

/// Selects a ring: returns the link of a record in it.
pub(crate) type RingSelector<T> = fn(&mut T) -> &mut RingLinks<T>;

/// Adds `new`, which is in no ring, at the end of the ring that begins at `first`. Returns the
/// first record.
pub(crate) fn push_back<T: Clone>(
    table: &mut Table<T>,
    first: Option<Ref<T>>,
    new: Ref<T>,
    ring: RingSelector<T>,
) -> Ref<T> {
    let Some(first) = first else {
        return new;
    };
    let last = core::mem::replace(&mut ring(table.at_mut(first)).prev, new);
    ring(table.at_mut(last)).next = new;
    *ring(table.at_mut(new)) = RingLinks {
        prev: last,
        next: first,
    };
    first
}

/// Removes `at` from the ring that begins at `first`. Returns the first of the remaining records.
pub(crate) fn unlink<T: Clone>(
    table: &mut Table<T>,
    first: Option<Ref<T>>,
    at: Ref<T>,
    ring: RingSelector<T>,
) -> Option<Ref<T>> {
    let Some(first) = first else {
        panic!("a record is in the ring that it leaves");
    };
    let RingLinks { prev, next } = *ring(table.at_mut(at));
    *ring(table.at_mut(at)) = RingLinks::unlinked(at);
    if next == at {
        assert!(first == at, "a ring of one begins at that one");
        return None;
    }
    ring(table.at_mut(prev)).next = next;
    ring(table.at_mut(next)).prev = prev;
    Some(if first == at { next } else { first })
}

/// The records of the ring that begins at `first`.
pub(crate) fn iter_records<T>(
    first: Option<Ref<T>>,
    next: impl Fn(Ref<T>) -> Option<Ref<T>>,
) -> impl Iterator<Item = Ref<T>> {
    core::iter::successors(first, move |at| next(*at).filter(|at| Some(*at) != first))
}
