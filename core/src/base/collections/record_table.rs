//! Tables of records that can be written out while they change. Each record has a [`Ref`] of four
//! bytes.
//!
//! A new record takes the lowest free slot. So its slot depends only on which slots are in use, and
//! equal logs give equal slots on every server.
//!
//! A sweep ([`Table::begin_sweep`], then [`Table::sweep_next_group`] for each group) returns each
//! record as it was when the sweep started. If a record changes before the sweep reaches it, its old
//! copy is first saved in a side table (rule 37). Pages are never moved, so a growing table never
//! delays the event loop.

use crate::base::collections::record_visit_counter::VisitCounter;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::fmt;
use core::marker::PhantomData;
use core::num::NonZeroU32;
use core::ops::Range;
use free_slots::FreeSlots;

pub(crate) use free_slots::GROUP;

mod free_slots;

/// A reference to a record of a [`Table`]. `Option<Ref<T>>` also takes four bytes.
pub(crate) struct Ref<T> {
    /// The slot number plus one.
    raw: NonZeroU32,
    marker: PhantomData<fn() -> T>,
}

impl<T> Ref<T> {
    fn new(slot: usize) -> Self {
        let raw = u32::try_from(slot + 1);
        let Some(at) = raw.ok().and_then(Self::from_raw) else {
            panic!("a table holds fewer than 2^32 records: its limits say so");
        };
        at
    }

    /// Returns the reference with this number. `None` for zero.
    pub(crate) fn from_raw(raw: u32) -> Option<Self> {
        NonZeroU32::new(raw).map(|raw| Self {
            raw,
            marker: PhantomData,
        })
    }

    /// Its number: the slot number plus one.
    pub(crate) const fn raw(self) -> u32 {
        self.raw.get()
    }

    /// The slot number.
    pub(crate) fn slot(self) -> usize {
        usize::try_from(self.raw.get() - 1).unwrap_or(usize::MAX)
    }
}

impl<T> Clone for Ref<T> {
    fn clone(&self) -> Self {
        *self
    }
}

impl<T> Copy for Ref<T> {}

impl<T> PartialEq for Ref<T> {
    fn eq(&self, other: &Self) -> bool {
        self.raw == other.raw
    }
}

impl<T> Eq for Ref<T> {}

impl<T> fmt::Debug for Ref<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "#{}", self.slot())
    }
}

/// A table of records in pages.
#[derive(Debug)]
pub(crate) struct Table<T> {
    /// Pages of `GROUP` slots each.
    pages: Vec<Vec<Option<T>>>,
    free: FreeSlots,
    len: usize,
    sweeps: Vec<TableSweep<T>>,
    visits: VisitCounter,
}

/// What a sweep is for. One of each kind can run at a time.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(crate) enum SweepKind {
    Snapshot,
    Extract,
}

#[derive(Debug)]
struct TableSweep<T> {
    kind: SweepKind,
    /// The first group that has not been returned yet.
    next: usize,
    /// The first group after all records that existed when the sweep started.
    end: usize,
    /// The old contents of slots that changed since the sweep started.
    old: BTreeMap<usize, Option<T>>,
}

impl<T> Default for Table<T> {
    fn default() -> Self {
        Self {
            pages: Vec::new(),
            free: FreeSlots::default(),
            len: 0,
            sweeps: Vec::new(),
            visits: VisitCounter::new(),
        }
    }
}

impl<T: Clone> Table<T> {
    pub(crate) const fn len(&self) -> usize {
        self.len
    }

    /// How often slots were read or changed.
    pub(crate) fn visit_count(&self) -> u64 {
        self.visits.get()
    }

    /// Counts the visits to an index of the records that has no counter of its own.
    pub(crate) fn add_index_visits(&self, visits: usize) {
        self.visits.add(visits);
    }

    /// Returns the record if it exists. For a `Ref` that may be outdated.
    pub(crate) fn try_at(&self, at: Ref<T>) -> Option<&T> {
        self.visits.add(1);
        let slot = at.slot();
        let page = self.pages.get(slot / GROUP)?;
        page.get(slot % GROUP)?.as_ref()
    }

    /// Returns the record.
    pub(crate) fn at(&self, at: Ref<T>) -> &T {
        let Some(record) = self.try_at(at) else {
            panic!("a record that another names is there");
        };
        record
    }

    /// Returns the record for a change.
    pub(crate) fn at_mut(&mut self, at: Ref<T>) -> &mut T {
        self.save_old_slot_for_sweep(at.slot());
        let Some(record) = self.slot_mut(at.slot()).and_then(Option::as_mut) else {
            panic!("a record that another names is there");
        };
        record
    }

    /// The reference that the next record will get: the lowest free slot.
    pub(crate) fn next_free_ref(&self) -> Ref<T> {
        Ref::new(self.free.lowest().unwrap_or(self.slot_count()))
    }

    /// Adds a record at the slot that [`Self::next_free_ref`] returns.
    pub(crate) fn insert(&mut self, record: T) -> Ref<T> {
        let at = self.next_free_ref();
        self.insert_at(at, record);
        at
    }

    /// Removes a record and returns it.
    pub(crate) fn remove(&mut self, at: Ref<T>) -> T {
        self.save_old_slot_for_sweep(at.slot());
        let Some(record) = self.slot_mut(at.slot()).and_then(Option::take) else {
            panic!("a record is removed once");
        };
        self.free.mark_free(at.slot());
        self.len -= 1;
        record
    }

    /// All records, ordered by slot.
    pub(crate) fn iter(&self) -> impl Iterator<Item = (Ref<T>, &T)> {
        self.iter_slot_range(0..self.slot_count())
    }

    /// The number of slots, used or free.
    pub(crate) const fn slot_count(&self) -> usize {
        self.pages.len() * GROUP
    }

    /// The records in some slots. Empty slots cost as much time as used ones.
    pub(crate) fn iter_slot_range(
        &self,
        slots: Range<usize>,
    ) -> impl Iterator<Item = (Ref<T>, &T)> {
        let records = self.pages.iter().skip(slots.start / GROUP).flatten();
        let records = records.skip(slots.start % GROUP);
        let slots = slots.zip(records).inspect(|_| self.visits.add(1));
        slots.filter_map(|(slot, record)| Some((Ref::new(slot), record.as_ref()?)))
    }

    /// Adds a record at a free slot.
    pub(crate) fn insert_at(&mut self, at: Ref<T>, record: T) {
        let slot = at.slot();
        while self.pages.len() <= slot / GROUP {
            self.free.add_free_group(self.pages.len());
            let empty = core::iter::repeat_with(|| None);
            self.pages.push(empty.take(GROUP).collect());
        }
        self.save_old_slot_for_sweep(slot);
        let Some(vacant) = self.slot_mut(slot) else {
            panic!("a free slot is within the pages");
        };
        assert!(vacant.is_none(), "a free slot is empty");
        *vacant = Some(record);
        self.free.mark_used(slot);
        self.len += 1;
    }

    fn slot_mut(&mut self, slot: usize) -> Option<&mut Option<T>> {
        self.visits.add(1);
        let page = self.pages.get_mut(slot / GROUP)?;
        page.get_mut(slot % GROUP)
    }

    /// Called before a slot changes. Saves its old content if a sweep still has to return it.
    fn save_old_slot_for_sweep(&mut self, slot: usize) {
        let group = slot / GROUP;
        for sweep in &mut self.sweeps {
            if group < sweep.next || group >= sweep.end || sweep.old.contains_key(&slot) {
                continue;
            }
            let page = self.pages.get(group);
            let record = page.and_then(|page| page.get(slot % GROUP));
            sweep.old.insert(slot, record.and_then(Option::clone));
        }
    }
}

/// For snapshots.
impl<T: Clone> Table<T> {
    /// Starts a sweep: [`Self::sweep_next_group`] will return what is in the table now. Returns the
    /// number of groups.
    pub(crate) fn begin_sweep(&mut self, kind: SweepKind) -> usize {
        let is_first = self.sweeps.iter().all(|sweep| sweep.kind != kind);
        assert!(is_first, "one sweep at a time");
        let mut groups = (0..self.pages.len()).rev();
        let last = groups.find(|group| self.free.used_mask(*group) != 0);
        let end = last.map_or(0, |group| group + 1);
        self.sweeps.push(TableSweep {
            kind,
            next: 0,
            end,
            old: BTreeMap::new(),
        });
        end
    }

    /// Ends a sweep, if it runs.
    pub(crate) fn end_sweep(&mut self, kind: SweepKind) {
        self.sweeps.retain(|sweep| sweep.kind != kind);
    }

    /// Passes the records of the next group of 64 slots to `give`, as they were when the sweep
    /// started. Returns which of the slots were in use. `None` at the end; the sweep is then over.
    pub(crate) fn sweep_next_group(
        &mut self,
        kind: SweepKind,
        mut give: impl FnMut(Ref<T>, &T),
    ) -> Option<u64> {
        let sweep = self.sweeps.iter_mut().find(|sweep| sweep.kind == kind)?;
        if sweep.next == sweep.end {
            assert!(sweep.old.is_empty(), "every old image was handed out");
            self.end_sweep(kind);
            return None;
        }
        let page = self.pages.get(sweep.next).map_or(&[][..], |page| page);
        self.visits.add(GROUP);
        let mut used = 0;
        for (slot, now) in (sweep.next * GROUP..).zip(page) {
            let changed = sweep.old.first_entry().filter(|old| *old.key() == slot);
            let old = changed.map(|old| old.remove());
            if let Some(record) = old.as_ref().unwrap_or(now) {
                give(Ref::new(slot), record);
                used |= 1 << (slot % GROUP);
            }
        }
        sweep.next += 1;
        Some(used)
    }
}

#[cfg(test)]
mod tests;
