//! A list of rules or API keys, in the order of their creation.
//!
//! Requests find their items by a binary search. A clone shares the list, since every reader of the
//! configuration gets one. The list also keeps its encoding, which each change hashes.

#![expect(
    clippy::disallowed_types,
    reason = "a shared list is copied before any change, so each owner has a value of its own"
)]

use crate::config::codec::serialize;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::fmt::Debug;
use core::ops::Deref;
use serde::{Deserialize, Deserializer, Serialize};

/// An item of an [`IndexedList`].
pub(super) trait Indexed: Clone + Serialize {
    /// What requests must know of all items together.
    type Summary: Clone + Debug + Default;

    /// The bytes by which the item is found. Several items may have the same.
    fn search_key(&self) -> &[u8];

    fn add_to(&self, _summary: &mut Self::Summary) {}
}

#[derive(Clone, Debug)]
pub(super) struct IndexedList<T: Indexed>(Arc<Content<T>>);

#[derive(Clone, Debug)]
struct Content<T: Indexed> {
    items: Vec<T>,
    /// The positions of the items, sorted by search key, and then by position.
    sorted: Vec<usize>,
    encoded: Vec<u8>,
    summary: T::Summary,
}

impl<T: Indexed> IndexedList<T> {
    fn new(items: Vec<T>) -> Self {
        let mut sorted = Vec::from_iter(0..items.len());
        sorted.sort_by_cached_key(|at| items.get(*at).map(T::search_key));
        let mut summary = T::Summary::default();
        items.iter().for_each(|item| item.add_to(&mut summary));
        let encoded = serialize(&items).split_off(serialize(&items.len()).len());
        Self(Arc::new(Content {
            items,
            sorted,
            encoded,
            summary,
        }))
    }

    pub(super) fn summary(&self) -> &T::Summary {
        &self.0.summary
    }

    /// The items with this search key, each with its position. The oldest comes first.
    pub(super) fn find(&self, key: &[u8]) -> impl Iterator<Item = (usize, &T)> {
        let first = self
            .0
            .sorted
            .partition_point(|at| self.get(*at).map(T::search_key) < Some(key));
        let later = self
            .0
            .sorted
            .iter()
            .skip(first)
            .filter_map(|at| Some((*at, self.get(*at)?)));
        later.take_while(move |(_, item)| item.search_key() == key)
    }

    pub(super) fn push(&mut self, item: T) {
        let key = Some(item.search_key());
        let rank = self
            .0
            .sorted
            .partition_point(|at| self.get(*at).map(T::search_key) <= key);
        let content = Arc::make_mut(&mut self.0);
        content.sorted.insert(rank, content.items.len());
        content.encoded.extend(serialize(&item));
        item.add_to(&mut content.summary);
        content.items.push(item);
    }

    pub(super) fn retain(&mut self, is_kept: impl Fn(&T) -> bool) {
        if !self.iter().all(&is_kept) {
            self.edit(|items| items.retain(is_kept));
        }
    }

    /// Makes any change, and builds the index again.
    pub(super) fn edit(&mut self, change: impl FnOnce(&mut Vec<T>)) {
        let mut items = self.to_vec();
        change(&mut items);
        *self = Self::new(items);
    }

    /// The items, for changes of those fields that are not encoded.
    pub(super) fn unencoded_fields_mut(&mut self) -> &mut [T] {
        &mut Arc::make_mut(&mut self.0).items
    }

    /// Appends the encoding that a `Vec` of the items has.
    pub(super) fn encode_to(&self, out: &mut Vec<u8>) {
        out.extend(serialize(&self.len()));
        out.extend_from_slice(&self.0.encoded);
    }
}

impl<T: Indexed> Deref for IndexedList<T> {
    type Target = [T];

    fn deref(&self) -> &[T] {
        &self.0.items
    }
}

impl<T: Indexed> Default for IndexedList<T> {
    fn default() -> Self {
        Self::new(Vec::new())
    }
}

impl<T: Indexed + Eq> PartialEq for IndexedList<T> {
    fn eq(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.0, &other.0) || **self == **other
    }
}

impl<T: Indexed + Eq> Eq for IndexedList<T> {}

impl<'de, T: Indexed + Deserialize<'de>> Deserialize<'de> for IndexedList<T> {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        Vec::deserialize(from).map(Self::new)
    }
}
