//! Shares the room of a bounded queue among its lanes, so that a flood is refused and the others are
//! not.

use super::Lane;
use crate::base::limits::fair_queue_capacity;
use alloc::collections::BTreeMap;

/// Whether a queue with `total` items takes another one of a lane that has `own` of them.
///
/// Up to `most` it takes all. Beyond that a lane must have fewer items than there are free places. So
/// lanes that flood get equal parts, and as much as one part stays free (Choudhury and Hahne 1998,
/// "Dynamic queue length thresholds for shared-memory packet switches").
pub const fn has_capacity(total: usize, own: usize, most: usize) -> bool {
    total < most || total + own < fair_queue_capacity(most)
}

/// How many items each lane has in a queue.
#[derive(Clone, Debug, Default, Eq, PartialEq)]
pub struct LaneCounts {
    lanes: BTreeMap<Lane, usize>,
    total: usize,
}

impl LaneCounts {
    /// The number of items in all lanes.
    pub const fn total(&self) -> usize {
        self.total
    }

    /// The number of items in a lane.
    pub fn count_in(&self, lane: Lane) -> usize {
        self.lanes.get(&lane).copied().unwrap_or_default()
    }

    /// Whether the queue takes another item of `lane`, by [`has_capacity`].
    pub fn has_capacity(&self, lane: Lane, most: usize) -> bool {
        has_capacity(self.total, self.count_in(lane), most)
    }

    /// Counts a new item.
    pub fn add(&mut self, lane: Lane) {
        *self.lanes.entry(lane).or_default() += 1;
        self.total += 1;
    }

    /// Counts an item that has left.
    pub fn remove(&mut self, lane: Lane) {
        if let Some(count) = self.lanes.get_mut(&lane) {
            *count -= 1;
            self.total -= 1;
            if *count == 0 {
                self.lanes.remove(&lane);
            }
        }
    }
}
