//! How full a replica's queues and its log in memory are.

use super::acceptor::HINT_SLOTS;
use super::{LeaderState, Replica, ReplicaBounds};
use crate::base::limits::{SNAPSHOT_CHUNKS_OPEN, fair_queue_capacity};
use alloc::vec;
use alloc::vec::Vec;

/// The fill level of one queue or table, and its limit.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub struct QueueUsage {
    /// The name of the queue or table.
    pub name: &'static str,
    /// The current number of entries or bytes.
    pub used: usize,
    /// The largest allowed number.
    pub limit: usize,
}

impl QueueUsage {
    pub(crate) const fn new(name: &'static str, now: usize, most: usize) -> Self {
        Self {
            name,
            used: now,
            limit: most,
        }
    }
}

/// The most slots that may be open. A follower keeps what two leaders may leave open, and after a
/// restart also what was decided since the last hint. A leader may have that twice, below and above
/// its base, plus what it proposes.
fn open_slots_max(bounds: &ReplicaBounds) -> usize {
    let hinted = usize::try_from(HINT_SLOTS).unwrap_or(usize::MAX);
    3 * hinted + 5 * bounds.open_slots
}

impl Replica {
    /// The fill levels of the log in memory and of the queues.
    pub(crate) fn queue_usage(&self) -> Vec<QueueUsage> {
        let bounds = &self.bounds;
        let waiting = self
            .role
            .leading()
            .map_or(0, LeaderState::queued_command_count);
        let (window, bytes) = self.log.window_usage();
        // After a restart, entries known to be decided only wait for missing ones before them. They
        // are not counted.
        let accepted = self
            .log
            .open_slots()
            .filter(|(_, open)| open.ballot.is_some());
        let chunks = self.transfer.unwritten_chunk_count();
        let reads = self.reads.len();
        vec![
            window,
            bytes,
            QueueUsage::new("open slots", accepted.count(), open_slots_max(bounds)),
            QueueUsage::new("fetched chunks", chunks, SNAPSHOT_CHUNKS_OPEN),
            QueueUsage::new("proposals", waiting, fair_queue_capacity(bounds.proposals)),
            QueueUsage::new("reads that wait for a round", reads, bounds.reads),
        ]
    }
}
