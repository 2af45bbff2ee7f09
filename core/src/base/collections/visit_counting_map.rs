//! A map whose loops count towards the work of the node.

use crate::base::collections::record_visit_counter::VisitCounter;
use alloc::collections::BTreeMap;
use core::ops::{Deref, DerefMut};

/// A `BTreeMap` that counts the entries which its loops visit.
#[derive(Debug)]
pub(crate) struct CountedMap<K, V> {
    map: BTreeMap<K, V>,
    visits: VisitCounter,
}

impl<K, V> Default for CountedMap<K, V> {
    fn default() -> Self {
        let (map, visits) = Default::default();
        Self { map, visits }
    }
}

impl<K: Ord, V> CountedMap<K, V> {
    pub(crate) fn visit_count(&self) -> u64 {
        self.visits.get()
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (&K, &V)> {
        self.map.iter().inspect(|_| self.visits.add(1))
    }

    pub(crate) fn keys(&self) -> impl Iterator<Item = &K> {
        self.iter().map(|(key, _)| key)
    }

    pub(crate) fn values(&self) -> impl Iterator<Item = &V> {
        self.iter().map(|(_, value)| value)
    }

    pub(crate) fn retain(&mut self, keep: impl FnMut(&K, &mut V) -> bool) {
        self.visits.add(self.map.len());
        self.map.retain(keep);
    }
}

impl<K, V> Deref for CountedMap<K, V> {
    type Target = BTreeMap<K, V>;

    fn deref(&self) -> &Self::Target {
        &self.map
    }
}

impl<K, V> DerefMut for CountedMap<K, V> {
    fn deref_mut(&mut self) -> &mut Self::Target {
        &mut self.map
    }
}
