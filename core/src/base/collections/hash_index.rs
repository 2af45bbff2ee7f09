//! Finds records by a hash of their name. No result depends on its order,
//! and servers can have different seeds. The seed prevents clients from choosing keys that collide.

use super::record_table::{Ref, Table};
use crate::base::hash::hash64_seeded;
use crate::base::ids::{Seed, ZoneId};
use alloc::vec::Vec;
use hashbrown::HashTable;

/// The number of tables, each of which grows separately. Growing one moves about 1/1024 of all records.
/// Each is a miss of the processor's cache, so with a million records that blocks the loop for half a
/// millisecond instead of hundreds.
const SHARDS: usize = 1024;
/// Up to so many records, an index has a single table. That stays in the processor's cache.
const SINGLE_MAX: usize = 512;

/// Hashes names with the seed of this machine.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct NameHasher {
    seed: u64,
}

impl NameHasher {
    pub(crate) const fn new(seed: Seed) -> Self {
        Self { seed: seed.get() }
    }

    /// The hash of a name in a zone.
    pub(crate) fn hash(self, zone: ZoneId, name: &[u8]) -> u64 {
        hash64_seeded(self.seed.wrapping_add(u64::from(zone.get())), name)
    }
}

/// A hash index. It takes four bytes for each record, plus one, plus free space.
#[derive(Debug)]
pub(crate) struct HashIndex<T> {
    /// None until the first record, since most clusters never use some of the indexes. Then one, and
    /// later [`SHARDS`].
    shards: Vec<HashTable<Ref<T>>>,
}

impl<T> Default for HashIndex<T> {
    fn default() -> Self {
        Self { shards: Vec::new() }
    }
}

impl<T> HashIndex<T> {
    /// The position of the table for a hash.
    fn shard_index(&self, hash: u64) -> usize {
        if self.shards.len() > 1 {
            shard_of(hash)
        } else {
            0
        }
    }

    /// Makes the tables for this many records. `rehash` returns the hash of present records.
    fn ensure_shards(&mut self, records: usize, rehash: impl Fn(Ref<T>) -> u64) {
        let count = if records > SINGLE_MAX { SHARDS } else { 1 };
        if self.shards.len() >= count {
            return;
        }
        let single = self.shards.pop();
        self.shards.resize_with(count, HashTable::new);
        for at in single.into_iter().flatten() {
            self.insert_into_shard(rehash(at), at, &rehash);
        }
    }

    fn insert_into_shard(&mut self, hash: u64, at: Ref<T>, rehash: &impl Fn(Ref<T>) -> u64) {
        let index = self.shard_index(hash);
        if let Some(shard) = self.shards.get_mut(index) {
            shard.insert_unique(hash, at, |at| rehash(*at));
        }
    }

    /// Reserves space for this many records in an empty index.
    pub(crate) fn reserve(&mut self, records: usize) {
        assert!(self.len() == 0, "nothing has a place yet");
        self.ensure_shards(records, |_| 0);
        let each = records.div_ceil(self.shards.len());
        for shard in &mut self.shards {
            shard.reserve(each, |_| 0);
        }
    }

    /// The record with this hash for which `is` returns true.
    pub(crate) fn find(&self, hash: u64, mut is: impl FnMut(Ref<T>) -> bool) -> Option<Ref<T>> {
        let shard = self.shards.get(self.shard_index(hash))?;
        shard.find(hash, |at| is(*at)).copied()
    }

    /// Adds a record that is not in the index. `rehash` returns the hash of present records.
    pub(crate) fn insert(&mut self, hash: u64, at: Ref<T>, rehash: impl Fn(Ref<T>) -> u64) {
        if self.shards.len() < SHARDS {
            self.ensure_shards(self.len() + 1, &rehash);
        }
        self.insert_into_shard(hash, at, &rehash);
    }

    /// Builds an index of `all` records with their hashes. Each table has its final size from the
    /// start. `None` if two records are the same.
    fn from_hashes(
        mut all: Vec<(u64, Ref<T>)>,
        is_same: impl Fn(Ref<T>, Ref<T>) -> bool,
        rehash: impl Fn(Ref<T>) -> u64,
    ) -> Option<Self> {
        let mut index = Self::default();
        index.ensure_shards(all.len(), &rehash);
        all.sort_unstable_by_key(|(hash, _)| shard_of(*hash));
        for of_shard in all.chunk_by(|(a, _), (b, _)| shard_of(*a) == shard_of(*b)) {
            let number = of_shard.first().map(|(hash, _)| index.shard_index(*hash))?;
            let shard = index.shards.get_mut(number)?;
            shard.reserve(of_shard.len(), |at| rehash(*at));
            for (hash, at) in of_shard {
                if shard.find(*hash, |other| is_same(*other, *at)).is_some() {
                    return None;
                }
                shard.insert_unique(*hash, *at, |at| rehash(*at));
            }
        }
        Some(index)
    }

    /// Builds an index of the records of a table that have a hash. `None` if two of them have the
    /// same name.
    pub(crate) fn from_table(
        table: &Table<T>,
        hash: impl Fn(&T) -> Option<u64>,
        is_same: impl Fn(&T, &T) -> bool,
    ) -> Option<Self>
    where
        T: Clone,
    {
        let all = table.iter();
        let hashed = all.filter_map(|(at, record)| Some((hash(record)?, at)));
        Self::from_hashes(
            hashed.collect(),
            |a, b| is_same(table.at(a), table.at(b)),
            |at| hash(table.at(at)).unwrap_or_default(),
        )
    }

    /// Removes a record, which must be in the index.
    pub(crate) fn remove(&mut self, hash: u64, at: Ref<T>) {
        let index = self.shard_index(hash);
        let shard = self.shards.get_mut(index);
        let found = shard.and_then(|shard| shard.find_entry(hash, |other| *other == at).ok());
        let Some(found) = found else {
            panic!("what is in the table is in its index");
        };
        found.remove();
    }

    pub(crate) fn len(&self) -> usize {
        self.shards.iter().map(HashTable::len).sum()
    }
}

/// The table of a hash. It uses bits that hashbrown uses neither for positions nor for tags.
fn shard_of(hash: u64) -> usize {
    const ONE: u64 = 1 << 16;
    let x = (hash >> 40) % ONE;
    // The slope of (4x - x²) / 3 halves from 0 to 1, so the last table gets twice the share of the
    // first. With equal shares, all tables would grow within the same few entries.
    let position = x * (4 * ONE - x) / (3 * ONE);
    (usize::try_from(position).unwrap_or(0) * SHARDS) >> 16
}

#[cfg(test)]
mod tests;
