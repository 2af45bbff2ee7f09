//! Timers: a heap of references to records, eight bytes for each record.
//!
//! Records are ordered by deadline and then by their identifier. This order has no ties, so it is the
//! same on every server, whatever the shape of the heap.

use super::table::Ref;
use alloc::vec::Vec;

/// With four children for each node, the heap is half as deep as with two, and siblings share a
/// cache line.
const CHILDREN: usize = 4;
const NOWHERE: u32 = u32::MAX;

/// A heap of the records that have a deadline.
#[derive(Debug)]
pub(super) struct Timers<T> {
    heap: Vec<Ref<T>>,
    /// The position in the heap for each slot of the table.
    indexes: Vec<u32>,
}

impl<T> Default for Timers<T> {
    fn default() -> Self {
        Self {
            heap: Vec::new(),
            indexes: Vec::new(),
        }
    }
}

impl<T> Timers<T> {
    /// The record with the earliest deadline.
    pub(super) fn first(&self) -> Option<Ref<T>> {
        self.heap.first().copied()
    }

    /// The number of records with a deadline.
    pub(super) const fn len(&self) -> usize {
        self.heap.len()
    }

    /// Whether this record has a deadline.
    pub(super) fn has(&self, at: Ref<T>) -> bool {
        self.index(at).is_some()
    }

    /// Adds or moves a record after its deadline was set. `key` returns its sort key.
    pub(super) fn set<K: Ord>(&mut self, at: Ref<T>, key: impl Fn(Ref<T>) -> K) {
        let index = self.index(at).unwrap_or_else(|| {
            self.heap.push(at);
            self.heap.len() - 1
        });
        let index = self.rise(index, at, &key);
        self.sink(index, at, &key);
    }

    /// Removes a record, if it is in the heap. Must be called before the record is removed from its
    /// table.
    pub(super) fn clear<K: Ord>(&mut self, at: Ref<T>, key: impl Fn(Ref<T>) -> K) {
        let Some(index) = self.index(at) else {
            return;
        };
        self.note(at, NOWHERE);
        let Some(last) = self.heap.pop() else {
            return;
        };
        if last != at {
            let index = self.rise(index, last, &key);
            self.sink(index, last, &key);
        }
    }

    /// Checks the order of the heap and the stored positions.
    pub(super) fn is_sound<K: Ord>(&self, key: impl Fn(Ref<T>) -> K) -> bool {
        self.heap.iter().enumerate().all(|(index, at)| {
            let parent = index
                .checked_sub(1)
                .and_then(|p| self.heap.get(p / CHILDREN));
            self.index(*at) == Some(index) && parent.is_none_or(|parent| key(*parent) <= key(*at))
        })
    }

    fn index(&self, at: Ref<T>) -> Option<usize> {
        let index = *self.indexes.get(at.slot())?;
        if index == NOWHERE {
            None
        } else {
            usize::try_from(index).ok()
        }
    }

    fn note(&mut self, at: Ref<T>, index: u32) {
        if self.indexes.len() <= at.slot() {
            self.indexes.resize(at.slot() + 1, NOWHERE);
        }
        if let Some(noted) = self.indexes.get_mut(at.slot()) {
            *noted = index;
        }
    }

    fn put(&mut self, index: usize, at: Ref<T>) {
        if let Some(stands) = self.heap.get_mut(index) {
            *stands = at;
        }
        self.note(at, u32::try_from(index).unwrap_or(NOWHERE));
    }

    fn rise<K: Ord>(&mut self, from: usize, at: Ref<T>, key: &impl Fn(Ref<T>) -> K) -> usize {
        let mut index = from;
        let mine = key(at);
        while let Some(above) = index.checked_sub(1).map(|index| index / CHILDREN)
            && let Some(parent) = self.heap.get(above).copied()
            && mine < key(parent)
        {
            self.put(index, parent);
            index = above;
        }
        self.put(index, at);
        index
    }

    fn sink<K: Ord>(&mut self, from: usize, at: Ref<T>, key: &impl Fn(Ref<T>) -> K) {
        let mut index = from;
        let mine = key(at);
        loop {
            let first = index * CHILDREN + 1;
            let end = self.heap.len().min(first + CHILDREN);
            let children = self.heap.get(first..end).unwrap_or_default();
            let least = (first..)
                .zip(children)
                .min_by_key(|(_, child)| key(**child));
            let Some((below, child)) = least.map(|(below, child)| (below, *child)) else {
                break;
            };
            if mine <= key(child) {
                break;
            }
            self.put(index, child);
            index = below;
        }
        self.put(index, at);
    }
}

#[cfg(test)]
mod tests;
