//! A queue in which no zone waits behind the flood of another, and no renewal behind other commands
//! (rule 52), and the rule by which they share its room.

use crate::base::ids::ZoneId;
use alloc::collections::{BTreeMap, VecDeque};
use core::ops::Bound::{Excluded, Included};

mod capacity_sharing;

pub use capacity_sharing::{LaneCounts, has_capacity};

/// The items that keep their order among each other.
#[derive(Clone, Copy, Debug, Default, Eq, Ord, PartialEq, PartialOrd)]
pub struct Lane {
    is_renewal: bool,
    zone: ZoneId,
}

impl Lane {
    /// The lane of a zone's renewals and keep-alives, or of all else.
    pub const fn new(zone: ZoneId, is_renewal: bool) -> Self {
        Self { is_renewal, zone }
    }
}

/// Which item is next.
#[derive(Clone, Copy, Debug, Default)]
enum DequeueStep {
    #[default]
    Renewal,
    Other,
    Oldest,
}

/// Gives out a renewal, another item, and the oldest item, and then begins again. In the first two
/// steps the zones take turns.
///
/// By the third step, at most two items overtake an item for each one that was there before it. So the
/// log still remembers a command's number when it arrives (`COMMAND_ID_WINDOW`).
#[derive(Clone, Debug)]
pub struct FairQueue<T> {
    /// The lanes that have items, which are numbered by arrival.
    lanes: BTreeMap<Lane, VecDeque<(u64, T)>>,
    /// The same lanes, by the number of their first item. Empty while there is only one, as is usual.
    firsts: BTreeMap<u64, Lane>,
    arrivals: u64,
    len: usize,
    step: DequeueStep,
    /// The lanes that had the last turn.
    last_renewal: Lane,
    last_other: Lane,
}

impl<T> Default for FairQueue<T> {
    fn default() -> Self {
        Self {
            lanes: BTreeMap::new(),
            firsts: BTreeMap::new(),
            arrivals: 0,
            len: 0,
            step: DequeueStep::default(),
            last_renewal: Lane::new(ZoneId::default(), true),
            last_other: Lane::new(ZoneId::default(), false),
        }
    }
}

impl<T> FairQueue<T> {
    /// The number of items.
    pub const fn len(&self) -> usize {
        self.len
    }

    /// Whether there is no item.
    pub const fn is_empty(&self) -> bool {
        self.len == 0
    }

    /// The number of items in a lane.
    pub fn lane_len(&self, lane: Lane) -> usize {
        self.lanes.get(&lane).map_or(0, VecDeque::len)
    }

    /// Adds an item to the end of its lane.
    pub fn push(&mut self, lane: Lane, item: T) {
        let items = self.lanes.entry(lane).or_default();
        items.push_back((self.arrivals, item));
        if items.len() == 1 && self.lanes.len() > 1 {
            if self.firsts.is_empty() {
                let first =
                    |(lane, items): (&Lane, &VecDeque<(u64, T)>)| Some((items.front()?.0, *lane));
                self.firsts.extend(self.lanes.iter().filter_map(first));
            }
            self.firsts.insert(self.arrivals, lane);
        }
        self.arrivals += 1;
        self.len += 1;
    }

    /// Gives the next turn to a renewal, beyond the share of renewals. Returns false if there is none.
    pub fn prioritize_renewal(&mut self) -> bool {
        let has_one = self.lane_after(self.last_renewal).is_some();
        if has_one {
            self.step = DequeueStep::Renewal;
        }
        has_one
    }

    /// The item that [`Self::pop`] removes.
    pub fn front(&self) -> Option<&T> {
        let (_, lane) = self.next_lane()?;
        self.lanes.get(&lane)?.front().map(|(_, item)| item)
    }

    /// Removes the item whose turn it is.
    pub fn pop(&mut self) -> Option<T> {
        let (step, lane) = self.next_lane()?;
        match step {
            DequeueStep::Renewal => (self.last_renewal, self.step) = (lane, DequeueStep::Other),
            DequeueStep::Other => (self.last_other, self.step) = (lane, DequeueStep::Oldest),
            DequeueStep::Oldest => self.step = DequeueStep::Renewal,
        }
        let items = self.lanes.get_mut(&lane)?;
        let (number, item) = items.pop_front()?;
        let next = items.front().map(|(next, _)| *next);
        if next.is_none() {
            self.lanes.remove(&lane);
        }
        if self.lanes.len() > 1 {
            self.firsts.remove(&number);
            self.firsts.extend(next.map(|next| (next, lane)));
        } else if !self.firsts.is_empty() {
            self.firsts.clear();
        }
        self.len -= 1;
        Some(item)
    }

    /// The next step that has an item, and its lane.
    fn next_lane(&self) -> Option<(DequeueStep, Lane)> {
        let renewal = || Some((DequeueStep::Renewal, self.lane_after(self.last_renewal)?));
        let other = || Some((DequeueStep::Other, self.lane_after(self.last_other)?));
        let first = || self.firsts.first_key_value().map(|(_, lane)| *lane);
        let oldest = || Some((DequeueStep::Oldest, self.only_lane().or_else(first)?));
        match self.step {
            DequeueStep::Renewal => renewal().or_else(other),
            DequeueStep::Other => other().or_else(oldest),
            DequeueStep::Oldest => oldest(),
        }
    }

    fn only_lane(&self) -> Option<Lane> {
        let (lane, _) = self.lanes.first_key_value()?;
        (self.lanes.len() == 1).then_some(*lane)
    }

    /// The next zone's lane of the same kind. The first one follows the last.
    fn lane_after(&self, last: Lane) -> Option<Lane> {
        if let Some(only) = self.only_lane() {
            return (only.is_renewal == last.is_renewal).then_some(only);
        }
        let [start, end] = [0, u32::MAX].map(|zone| Lane::new(ZoneId::new(zone), last.is_renewal));
        let next = self.lanes.range((Excluded(last), Included(end))).next();
        let next = next.or_else(|| self.lanes.range(start..=last).next());
        next.map(|(lane, _)| *lane)
    }
}

#[cfg(test)]
mod tests;
