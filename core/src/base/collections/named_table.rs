//! Records that are found by their names, and that become due at a time. Indexes and timers belong to
//! the table, so a record that is added or removed is added or removed in all of them.

use super::hash_index::{HashIndex, NameHasher};
use super::record_table::{Ref, Table};
use super::sorted_index::{IndexPosition, SortedIndex};
use super::timers::Timers;
use crate::base::ids::ZoneId;
use alloc::vec::Vec;
use core::cmp::Ordering;
use core::ops::{Bound, Deref, DerefMut};

/// Compares two names.
pub(crate) type NameOrder<N> = fn(&N, &N) -> Ordering;

/// A record with a name that is unique in its zone.
pub(crate) trait NamedRecord: Clone {
    type Name: Eq + ?Sized;
    /// The order of the timers: a time, and then a name, so that there are no ties. Records that
    /// never become due have none.
    type Due: Ord;

    /// The order of the names, if queries list these records. Only then the table has an ordered
    /// index.
    const ORDER: Option<NameOrder<Self::Name>> = None;

    fn hash(hasher: NameHasher, zone: ZoneId, name: &Self::Name) -> u64;

    /// The zone and the name. `None` if the record is not found by them any more.
    fn name(&self) -> Option<(ZoneId, &Self::Name)>;

    /// When the record becomes due, if it has a timer.
    fn due(&self) -> Self::Due;
}

fn name_hash<T: NamedRecord>(hasher: NameHasher, record: &T) -> Option<u64> {
    let (zone, name) = record.name()?;
    Some(T::hash(hasher, zone, name))
}

/// The order of two names in a zone.
fn compare_names<T: NamedRecord>(name: &T::Name, other: &T::Name) -> Ordering {
    T::ORDER.map_or(Ordering::Equal, |order| order(name, other))
}

/// A table with an index of the records' names, and with timers for some of the records.
#[derive(Debug)]
pub(crate) struct NamedTable<T> {
    table: Table<T>,
    index: HashIndex<T>,
    sorted: SortedIndex<T>,
    timers: Timers<T>,
    hasher: NameHasher,
}

impl<T> Default for NamedTable<T> {
    fn default() -> Self {
        Self::new(NameHasher::default())
    }
}

impl<T> NamedTable<T> {
    pub(crate) fn new(hasher: NameHasher) -> Self {
        Self {
            table: Table::default(),
            index: HashIndex::default(),
            sorted: SortedIndex::default(),
            timers: Timers::default(),
            hasher,
        }
    }

    /// Reserves room for the names of this many records.
    pub(crate) fn reserve(&mut self, records: usize) {
        self.index.reserve(records);
    }

    /// The records that become due.
    pub(crate) const fn timers(&self) -> &Timers<T> {
        &self.timers
    }

    pub(crate) const fn hasher(&self) -> NameHasher {
        self.hasher
    }
}

impl<T> Deref for NamedTable<T> {
    type Target = Table<T>;

    fn deref(&self) -> &Table<T> {
        &self.table
    }
}

/// The records alone, for changes that keep their names, and for rings and snapshots. If a record
/// becomes due at another time, [`NamedTable::set_timer`] must follow.
impl<T> DerefMut for NamedTable<T> {
    fn deref_mut(&mut self) -> &mut Table<T> {
        &mut self.table
    }
}

impl<T: NamedRecord> NamedTable<T> {
    /// The record with this name.
    pub(crate) fn find(&self, zone: ZoneId, name: &T::Name) -> Option<Ref<T>> {
        let is_it = |at| self.table.at(at).name() == Some((zone, name));
        self.index.find(T::hash(self.hasher, zone, name), is_it)
    }

    /// Like [`Self::find`], but returns the record itself.
    pub(crate) fn get(&self, zone: ZoneId, name: &T::Name) -> Option<&T> {
        self.find(zone, name).map(|at| self.table.at(at))
    }

    /// The records of a zone from a name on, in [`NamedRecord::ORDER`].
    pub(crate) fn iter_from<'a>(
        &'a self,
        zone: ZoneId,
        from: Bound<&T::Name>,
    ) -> impl Iterator<Item = (Ref<T>, &'a T)> + use<'a, T> {
        let all = self.sorted.iter_from(self.seek(zone, from));
        let all = all.map(|at| (at, self.table.at(at)));
        all.take_while(move |(_, record)| record.name().is_some_and(|(of, _)| of == zone))
    }

    fn seek(&self, zone: ZoneId, from: Bound<&T::Name>) -> IndexPosition {
        self.sorted.seek(|at| {
            self.table.at(at).name().is_some_and(|(own_zone, own)| {
                let order = |name| {
                    own_zone
                        .cmp(&zone)
                        .then_with(|| compare_names::<T>(own, name))
                };
                match from {
                    Bound::Included(name) => order(name).is_lt(),
                    Bound::Excluded(name) => order(name).is_le(),
                    Bound::Unbounded => own_zone < zone,
                }
            })
        })
    }

    /// Where a record belongs in the ordered index. `None` if it is not listed.
    fn position_of(&self, at: Ref<T>) -> Option<IndexPosition> {
        let (zone, name) = T::ORDER.and_then(|_| self.table.at(at).name())?;
        Some(self.seek(zone, Bound::Included(name)))
    }

    /// The listed records in order, found without the ordered index.
    fn sorted_refs(&self) -> Vec<Ref<T>> {
        let all = self.table.iter().take_while(|_| T::ORDER.is_some());
        let all = all.filter_map(|(at, record)| Some((record.name()?, at)));
        let mut all: Vec<_> = all.collect();
        all.sort_unstable_by(|((zone, name), _), ((other_zone, other), _)| {
            zone.cmp(other_zone)
                .then_with(|| compare_names::<T>(name, other))
        });
        all.into_iter().map(|(_, at)| at).collect()
    }

    pub(crate) fn insert(&mut self, record: T) -> Ref<T> {
        let name = name_hash(self.hasher, &record);
        let at = self.table.insert(record);
        if let Some(name) = name {
            let table = &self.table;
            let hasher = self.hasher;
            let rehash = |at| name_hash(hasher, table.at(at)).unwrap_or_default();
            self.index.insert(name, at, rehash);
        }
        if let Some(position) = self.position_of(at) {
            self.sorted.insert(position, at);
        }
        at
    }

    pub(crate) fn remove(&mut self, at: Ref<T>) -> T {
        self.stop_timer(at);
        self.remove_from_indexes(at);
        self.table.remove(at)
    }

    /// Removes the record from the indexes. It stays, and must not have a name from then on.
    pub(crate) fn remove_from_indexes(&mut self, at: Ref<T>) {
        if let Some(name) = name_hash(self.hasher, self.table.at(at)) {
            self.index.remove(name, at);
        }
        if let Some(position) = self.position_of(at) {
            self.sorted.remove(position, at);
        }
    }

    /// Starts the record's timer, or moves it after its time has changed.
    pub(crate) fn set_timer(&mut self, at: Ref<T>) {
        let table = &self.table;
        if let Some((zone, _)) = table.at(at).name() {
            self.timers.schedule(zone, at, |at| table.at(at).due());
        }
    }

    pub(crate) fn stop_timer(&mut self, at: Ref<T>) {
        let table = &self.table;
        if self.timers.contains(at)
            && let Some((zone, _)) = table.at(at).name()
        {
            self.timers.cancel(zone, at, |at| table.at(at).due());
        }
    }

    /// Builds the indexes after a snapshot was read. Returns whether all names are different.
    #[must_use]
    pub(crate) fn rebuild_index(&mut self) -> bool {
        let table = &self.table;
        let hasher = self.hasher;
        let name = |record: &T| name_hash(hasher, record);
        let index = HashIndex::from_table(table, name, |a, b| a.name() == b.name());
        let is_sound = index.is_some();
        self.index = index.unwrap_or_default();
        self.sorted = SortedIndex::from_sorted(&self.sorted_refs());
        is_sound
    }

    /// Whether the ordered index has each listed record, in order.
    fn is_sorted(&self) -> bool {
        let all = || self.sorted.iter_from(IndexPosition::default());
        let names = || all().filter_map(|at| self.table.try_at(at)?.name());
        let listed = self.iter().take_while(|_| T::ORDER.is_some());
        let listed = listed.filter_map(|(_, record)| record.name()).count();
        names().is_sorted_by(|(zone, name), (next_zone, next)| {
            zone.cmp(next_zone)
                .then_with(|| compare_names::<T>(name, next))
                .is_lt()
        }) && names().count() == listed
            && all().count() == listed
    }

    /// Whether each record is found by its name, and the timers are in order. `is_timed` tells which
    /// records must have one.
    pub(crate) fn is_consistent(&self, is_timed: impl Fn(&T) -> bool) -> bool {
        let names = || {
            self.iter()
                .filter_map(|(at, record)| Some((at, record.name()?)))
        };
        let timed = || self.iter().filter(|(_, record)| is_timed(record));
        names().all(|(at, (zone, name))| self.find(zone, name) == Some(at))
            && names().count() == self.index.len()
            && self.is_sorted()
            && timed().all(|(at, _)| self.timers.contains(at))
            && timed().count() == self.timers.len()
            && self.timers.is_consistent(|at| self.table.at(at).due())
    }
}
