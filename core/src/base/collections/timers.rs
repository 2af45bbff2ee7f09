//! Timers: a heap of references to records for each zone, eight bytes for each record.
//!
//! Records are ordered by deadline and then by their identifier. This order has no ties, so it is the
//! same on every server, whatever the shape of the heap.

use super::record_table::Ref;
use crate::base::ids::ZoneId;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;

/// With four children for each node, the heap is half as deep as with two, and siblings share a
/// cache line.
const CHILDREN: usize = 4;
const NO_INDEX: u32 = u32::MAX;

/// The records that have a deadline.
#[derive(Debug)]
pub(crate) struct Timers<T> {
    heaps: BTreeMap<ZoneId, Vec<Ref<T>>>,
    /// The first record of each heap, in order.
    firsts: Vec<(ZoneId, Ref<T>)>,
    /// The position in its heap for each slot of the table.
    indexes: Vec<u32>,
}

/// The heap of one zone, while it is changed.
struct ZoneHeap<'a, T> {
    records: &'a mut Vec<Ref<T>>,
    indexes: &'a mut Vec<u32>,
}

impl<T> Default for Timers<T> {
    fn default() -> Self {
        Self {
            heaps: BTreeMap::new(),
            firsts: Vec::new(),
            indexes: Vec::new(),
        }
    }
}

impl<T> Timers<T> {
    /// The record with the earliest deadline, in one zone or in all.
    pub(crate) fn earliest(&self, zone: Option<ZoneId>) -> Option<Ref<T>> {
        match zone {
            Some(zone) => self.heaps.get(&zone)?.first().copied(),
            None => self.firsts.first().map(|(_, at)| *at),
        }
    }

    /// The first record of each zone, the earliest one first.
    pub(crate) fn earliest_per_zone(&self) -> &[(ZoneId, Ref<T>)] {
        &self.firsts
    }

    /// The number of records with a deadline.
    pub(crate) fn len(&self) -> usize {
        self.heaps.values().map(Vec::len).sum()
    }

    /// Whether this record has a deadline.
    pub(crate) fn contains(&self, at: Ref<T>) -> bool {
        self.heap_index(at).is_some()
    }

    /// Adds or moves a record after its deadline was set. `key` returns its sort key.
    pub(crate) fn schedule<K: Ord>(&mut self, zone: ZoneId, at: Ref<T>, key: impl Fn(Ref<T>) -> K) {
        let before = self.heap_index(at);
        let mut heap = self.heap(zone);
        let index = before.unwrap_or_else(|| {
            heap.records.push(at);
            heap.records.len() - 1
        });
        let index = heap.sift_up(index, at, &key);
        heap.sift_down(index, at, &key);
        if index == 0 {
            self.reorder_zone(zone, &key);
        }
    }

    /// Removes a record, if it is in the heap. Must be called before the record is removed from its
    /// table.
    pub(crate) fn cancel<K: Ord>(&mut self, zone: ZoneId, at: Ref<T>, key: impl Fn(Ref<T>) -> K) {
        let Some(index) = self.heap_index(at) else {
            return;
        };
        let mut heap = self.heap(zone);
        heap.store_heap_index(at, NO_INDEX);
        if let Some(last) = heap.records.pop().filter(|last| *last != at) {
            let index = heap.sift_up(index, last, &key);
            heap.sift_down(index, last, &key);
        }
        if index == 0 {
            self.reorder_zone(zone, &key);
        }
    }

    /// Checks the order of the heaps and of their first records, and the stored positions.
    pub(crate) fn is_consistent<K: Ord>(&self, key: impl Fn(Ref<T>) -> K) -> bool {
        let is_heap = |heap: &Vec<Ref<T>>| {
            heap.iter().enumerate().all(|(index, at)| {
                let parent = index.checked_sub(1).and_then(|p| heap.get(p / CHILDREN));
                let is_in_order = parent.is_none_or(|parent| key(*parent) <= key(*at));
                self.heap_index(*at) == Some(index) && is_in_order
            })
        };
        let heaps = self.heaps.iter();
        let firsts = heaps.filter_map(|(zone, heap)| Some((*zone, *heap.first()?)));
        let mut firsts: Vec<_> = firsts.collect();
        firsts.sort_by_key(|(_, at)| key(*at));
        self.heaps.values().all(is_heap) && firsts == self.firsts
    }

    fn heap_index(&self, at: Ref<T>) -> Option<usize> {
        let index = *self.indexes.get(at.slot())?;
        if index == NO_INDEX {
            None
        } else {
            usize::try_from(index).ok()
        }
    }

    fn heap(&mut self, zone: ZoneId) -> ZoneHeap<'_, T> {
        ZoneHeap {
            records: self.heaps.entry(zone).or_default(),
            indexes: &mut self.indexes,
        }
    }

    /// Moves a zone to its position, after its first record has changed.
    fn reorder_zone<K: Ord>(&mut self, zone: ZoneId, key: &impl Fn(Ref<T>) -> K) {
        if let Some(old) = self.firsts.iter().position(|(of, _)| *of == zone) {
            self.firsts.remove(old);
        }
        if let Some(first) = self.earliest(Some(zone)) {
            let own = key(first);
            let new = self.firsts.partition_point(|(_, at)| key(*at) < own);
            self.firsts.insert(new, (zone, first));
        }
    }
}

impl<T> ZoneHeap<'_, T> {
    fn store_heap_index(&mut self, at: Ref<T>, index: u32) {
        if self.indexes.len() <= at.slot() {
            self.indexes.resize(at.slot() + 1, NO_INDEX);
        }
        if let Some(noted) = self.indexes.get_mut(at.slot()) {
            *noted = index;
        }
    }

    fn set(&mut self, index: usize, at: Ref<T>) {
        if let Some(stands) = self.records.get_mut(index) {
            *stands = at;
        }
        self.store_heap_index(at, u32::try_from(index).unwrap_or(NO_INDEX));
    }

    fn sift_up<K: Ord>(&mut self, from: usize, at: Ref<T>, key: &impl Fn(Ref<T>) -> K) -> usize {
        let mut index = from;
        let mine = key(at);
        while let Some(above) = index.checked_sub(1).map(|index| index / CHILDREN)
            && let Some(parent) = self.records.get(above).copied()
            && mine < key(parent)
        {
            self.set(index, parent);
            index = above;
        }
        self.set(index, at);
        index
    }

    fn sift_down<K: Ord>(&mut self, from: usize, at: Ref<T>, key: &impl Fn(Ref<T>) -> K) {
        let mut index = from;
        let mine = key(at);
        loop {
            let first = index * CHILDREN + 1;
            let end = self.records.len().min(first + CHILDREN);
            let children = self.records.get(first..end).unwrap_or_default();
            let least = (first..)
                .zip(children)
                .min_by_key(|(_, child)| key(**child));
            let Some((below, child)) = least.map(|(below, child)| (below, *child)) else {
                break;
            };
            if mine <= key(child) {
                break;
            }
            self.set(index, child);
            index = below;
        }
        self.set(index, at);
    }
}

#[cfg(test)]
mod tests;
