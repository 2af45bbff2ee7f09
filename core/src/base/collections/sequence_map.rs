//! An ordered map for numbers that are given out in sequence, such as those of requests.
//!
//! Most are removed soon and in order, which makes a B-tree move its values again and again. So the
//! latest numbers are kept in a ring, and only those that stay for long in a B-tree.

use crate::base::collections::record_visit_counter::VisitCounter;
use alloc::collections::{BTreeMap, VecDeque};

/// The longest ring. It bounds the work of one call.
const RING_MAX: usize = if cfg!(test) { 32 } else { 256 };
/// Beyond this length, at least a quarter of a ring must be in use. A ring never shrinks, and each
/// connection has some.
const SPARSE_MAX: usize = 8;

/// A map from numbers to values, in the order of the numbers. Any number works, but those near the
/// highest one are the fastest.
#[derive(Debug)]
pub struct SequenceMap<V> {
    /// The values of the numbers from `first` on. It does not begin with a gap.
    ring: VecDeque<Option<V>>,
    first: u64,
    /// The values of lower numbers.
    older: BTreeMap<u64, V>,
    len: usize,
    visits: VisitCounter,
}

impl<V> Default for SequenceMap<V> {
    fn default() -> Self {
        Self {
            ring: VecDeque::new(),
            first: 0,
            older: BTreeMap::new(),
            len: 0,
            visits: VisitCounter::new(),
        }
    }
}

impl<V: Clone> Clone for SequenceMap<V> {
    fn clone(&self) -> Self {
        Self {
            ring: self.ring.clone(),
            older: self.older.clone(),
            visits: VisitCounter::new(),
            ..*self
        }
    }
}

impl<V> SequenceMap<V> {
    /// The number of values.
    pub const fn len(&self) -> usize {
        self.len
    }

    /// Whether there is no value.
    pub const fn is_empty(&self) -> bool {
        self.len == 0
    }

    /// How many values its loops have visited.
    pub(crate) fn visit_count(&self) -> u64 {
        self.visits.get()
    }

    /// The place of a number in the ring, or beyond its end. `None` for a lower number.
    fn offset_of(&self, number: u64) -> Option<usize> {
        let offset = number.checked_sub(self.first)?;
        Some(usize::try_from(offset).unwrap_or(usize::MAX))
    }

    /// The value of a number.
    pub fn get(&self, number: u64) -> Option<&V> {
        match self.offset_of(number) {
            Some(offset) => self.ring.get(offset)?.as_ref(),
            None => self.older.get(&number),
        }
    }

    /// The value of a number, for a change.
    pub fn get_mut(&mut self, number: u64) -> Option<&mut V> {
        match self.offset_of(number) {
            Some(offset) => self.ring.get_mut(offset)?.as_mut(),
            None => self.older.get_mut(&number),
        }
    }

    /// Sets the value of a number. Returns whether it had none.
    pub fn insert(&mut self, number: u64, value: V) -> bool {
        self.spill_until_fits(number);
        let is_new = match self.offset_of(number) {
            None => self.older.insert(number, value).is_none(),
            Some(offset) => match self.ring.get_mut(offset) {
                Some(entry) => entry.replace(value).is_none(),
                None => {
                    self.ring.resize_with(offset, || None);
                    self.ring.push_back(Some(value));
                    true
                }
            },
        };
        self.len += usize::from(is_new);
        is_new
    }

    /// Moves values to the B-tree until the ring can reach `number`.
    fn spill_until_fits(&mut self, number: u64) {
        let longest = (4 * self.len).clamp(SPARSE_MAX, RING_MAX);
        while self.offset_of(number) >= Some(longest)
            && let Some(value) = self.ring.front_mut().and_then(Option::take)
        {
            self.older.insert(self.first, value);
            self.drop_first_gap();
        }
        if self.is_empty() || self.ring.is_empty() && number > self.first {
            self.first = number;
        }
    }

    fn drop_first_gap(&mut self) {
        while self.ring.pop_front_if(|entry| entry.is_none()).is_some() {
            self.first = self.first.saturating_add(1);
        }
    }

    /// Removes the value of a number.
    pub fn remove(&mut self, number: u64) -> Option<V> {
        let value = match self.offset_of(number) {
            Some(offset) => self.ring.get_mut(offset)?.take(),
            None => self.older.remove(&number),
        };
        self.len -= usize::from(value.is_some());
        self.drop_first_gap();
        value
    }

    /// Removes the lowest number.
    pub fn pop_first(&mut self) -> Option<(u64, V)> {
        let (number, _) = self.iter().next()?;
        Some((number, self.remove(number)?))
    }

    /// The numbers from `from` on, with their values.
    pub fn iter_from(&self, from: u64) -> impl Iterator<Item = (u64, &V)> {
        let older = self
            .older
            .range(from..)
            .map(|(number, value)| (*number, value));
        let skipped = self.offset_of(from).unwrap_or(0).min(self.ring.len());
        let ring = (from.max(self.first)..=u64::MAX).zip(self.ring.range(skipped..));
        let ring = ring.filter_map(|(number, entry)| Some((number, entry.as_ref()?)));
        older.chain(ring).inspect(|_| self.visits.add(1))
    }

    /// All numbers, with their values.
    pub fn iter(&self) -> impl Iterator<Item = (u64, &V)> {
        self.iter_from(0)
    }

    /// All values.
    pub fn values(&self) -> impl Iterator<Item = &V> {
        self.iter().map(|(_, value)| value)
    }

    /// All numbers, with their values for a change.
    pub fn iter_mut(&mut self) -> impl Iterator<Item = (u64, &mut V)> {
        let older = self
            .older
            .iter_mut()
            .map(|(number, value)| (*number, value));
        let ring = (self.first..=u64::MAX).zip(&mut self.ring);
        let ring = ring.filter_map(|(number, entry)| Some((number, entry.as_mut()?)));
        older.chain(ring).inspect(|_| self.visits.add(1))
    }

    /// Removes the values for which `keep` returns false.
    pub fn retain(&mut self, mut keep: impl FnMut(u64, &mut V) -> bool) {
        self.visits.add(self.len);
        self.older.retain(|number, value| keep(*number, value));
        for (number, entry) in (self.first..=u64::MAX).zip(&mut self.ring) {
            entry.take_if(|value| !keep(number, value));
        }
        self.len = self.older.len() + self.ring.iter().flatten().count();
        self.drop_first_gap();
    }
}

#[cfg(test)]
mod tests;
