//! Reads the disk for this server itself and for peers that catch up.
//!
//! At most one read of the log and one of a snapshot are in progress at a time. Peers get a limited
//! number of bytes per second, so that catching up does not slow down live traffic.

use crate::base::ids::{NodeId, RecordNo, Slot, SnapshotId};
use crate::base::limits::{CATCHUP_BYTES_MAX, CATCHUP_BYTES_PER_SECOND, SNAPSHOT_WINDOW};
use crate::base::time::HostTime;
use crate::entry::Entry;
use crate::node::Node;
use crate::node::output::{HaltReason, Output};
use alloc::collections::VecDeque;
use alloc::vec::Vec;
use bytes::Bytes;
use core::time::Duration;

/// The server for which a part of the log is read.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
enum ReadRequester {
    /// This server itself, which applies its own log after a restart.
    Local,
    /// A follower that catches up.
    Peer(NodeId),
}

/// A request of a peer that catches up.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
enum CatchUpRequest {
    /// Decided entries from this slot on.
    Entries(Slot),
    /// One chunk of a snapshot.
    Chunk(SnapshotId, u32),
}

/// How fast peers that catch up are served, as a token bucket of bytes.
#[derive(Clone, Copy, Debug)]
pub struct CatchUpBudget {
    /// How many bytes the bucket gains per second.
    pub bytes_per_second: u64,
    /// The size of the bucket.
    pub bytes_max: u64,
}

impl Default for CatchUpBudget {
    fn default() -> Self {
        Self {
            bytes_per_second: CATCHUP_BYTES_PER_SECOND,
            bytes_max: CATCHUP_BYTES_MAX,
        }
    }
}

/// The part of the log on disk that holds only chosen values. The record of a slot that this server
/// knows to be decided may still be on its way to the disk. Until then the log may hold another
/// value for the slot, which was never chosen.
#[derive(Debug, Default)]
struct ChosenPrefix {
    /// Every slot up to here is decided, and the log holds the decided value.
    upto: Slot,
    /// Once this record is durable, `upto` advances to this slot.
    next: Option<(RecordNo, Slot)>,
}

impl ChosenPrefix {
    fn advance(&mut self, decided: Slot, last: RecordNo, durable: RecordNo) {
        if let Some((record, slot)) = self.next
            && record <= durable
        {
            self.upto = slot;
            self.next = None;
        }
        if self.next.is_none() && decided > self.upto {
            if last == durable {
                self.upto = decided;
            } else {
                self.next = Some((last, decided));
            }
        }
    }
}

#[derive(Debug, Default)]
pub(in crate::node) struct DiskReads {
    budget: CatchUpBudget,
    /// Bytes that were sent and that the bucket has not regained yet.
    spent: u64,
    spent_at: HostTime,
    /// The read of the log that is in progress, and the first slot it reads.
    reading: Option<(ReadRequester, Slot)>,
    /// The chunk that is being read, and the peer that asked for it.
    chunk: Option<(NodeId, SnapshotId, u32)>,
    local_from: Option<Slot>,
    chosen: ChosenPrefix,
    /// Requests of peers in the order of their arrival. Each peer has at most one for entries, and
    /// a window of chunks.
    requests: VecDeque<(NodeId, CatchUpRequest)>,
}

impl DiskReads {
    pub(in crate::node) fn new(budget: CatchUpBudget, decided: Slot, now: HostTime) -> Self {
        Self {
            budget,
            spent_at: now,
            chosen: ChosenPrefix {
                upto: decided,
                next: None,
            },
            ..Self::default()
        }
    }

    pub(in crate::node) fn request_count(&self) -> usize {
        self.requests.len()
    }

    /// Queues a request for entries. It replaces an earlier one of the same peer.
    pub(in crate::node) fn queue_entries_request(&mut self, peer: NodeId, from: Slot) {
        let is_older = |request: &(NodeId, CatchUpRequest)| {
            request.0 == peer && matches!(request.1, CatchUpRequest::Entries(_))
        };
        self.requests.retain(|request| !is_older(request));
        self.requests
            .push_back((peer, CatchUpRequest::Entries(from)));
    }

    /// Queues a request for a chunk. A peer that exceeds its window gets no answer, and asks again.
    pub(in crate::node) fn queue_chunk_request(
        &mut self,
        peer: NodeId,
        id: SnapshotId,
        index: u32,
    ) {
        let request = (peer, CatchUpRequest::Chunk(id, index));
        let chunks = self.requests.iter().filter(|known| known.0 == peer).count();
        let window = usize::try_from(SNAPSHOT_WINDOW).unwrap_or(usize::MAX);
        if chunks <= window && !self.requests.contains(&request) {
            self.requests.push_back(request);
        }
    }

    /// Refills the bucket for the time that has passed.
    fn refill_budget(&mut self, now: HostTime) {
        let elapsed = now.since(self.spent_at).as_nanos();
        let refill = elapsed.saturating_mul(u128::from(self.budget.bytes_per_second)) / NANOS;
        let refill = u64::try_from(refill).unwrap_or(u64::MAX);
        // A fraction of a byte is not lost: `spent_at` stays until it has grown to a whole one.
        if refill > 0 {
            self.spent = self.spent.saturating_sub(refill);
            self.spent_at = now;
        }
    }

    fn has_budget(&mut self, now: HostTime) -> bool {
        self.refill_budget(now);
        self.spent < self.budget.bytes_max
    }

    fn spend_budget(&mut self, bytes: usize) {
        let bytes = u64::try_from(bytes).unwrap_or(u64::MAX);
        self.spent = self.spent.saturating_add(bytes);
    }

    /// The next request that can start now, because no read of the same kind is in progress.
    fn take_startable_request(&mut self) -> Option<(NodeId, CatchUpRequest)> {
        let mut requests = self.requests.iter();
        let at = requests.position(|(_, request)| self.can_start(request))?;
        self.requests.remove(at)
    }

    const fn can_start(&self, request: &CatchUpRequest) -> bool {
        match request {
            CatchUpRequest::Entries(_) => self.reading.is_none(),
            CatchUpRequest::Chunk(..) => self.chunk.is_none(),
        }
    }

    /// When the bucket has bytes again, if a request waits for that.
    pub(in crate::node) fn wake_at(&self) -> Option<HostTime> {
        self.requests
            .iter()
            .find(|(_, request)| self.can_start(request))?;
        let excess = self
            .spent
            .saturating_add(1)
            .saturating_sub(self.budget.bytes_max);
        let rate = u128::from(self.budget.bytes_per_second.max(1));
        let wait = u128::from(excess).saturating_mul(NANOS).div_ceil(rate);
        let wait = Duration::from_nanos(u64::try_from(wait).unwrap_or(u64::MAX));
        Some(self.spent_at.plus(wait))
    }
}

const NANOS: u128 = 1_000_000_000;

impl Node {
    /// Reads this server's own log from `from` on, before all requests of peers.
    pub(in crate::node) fn load_local_log(&mut self, from: Slot) {
        if !matches!(self.disk_reads.reading, Some((ReadRequester::Local, _))) {
            self.disk_reads.local_from = Some(from);
        }
    }

    /// Starts the reads that may start now.
    pub(in crate::node) fn start_disk_reads(&mut self) {
        let decided = self.replica.decided();
        let (appended, durable) = self.replica.appended_and_durable_records();
        self.disk_reads.chosen.advance(decided, appended, durable);
        let settled = self.disk_reads.chosen.upto;
        if self.disk_reads.reading.is_none()
            && let Some(from) = self.disk_reads.local_from.take_if(|from| *from <= settled)
        {
            self.read_log(ReadRequester::Local, from);
        }
        while !self.disk_reads.requests.is_empty()
            && self.disk_reads.has_budget(self.now)
            && let Some((peer, request)) = self.disk_reads.take_startable_request()
        {
            match request {
                CatchUpRequest::Entries(from) => self.serve_catch_up(peer, from),
                CatchUpRequest::Chunk(id, index) => {
                    self.disk_reads.chunk = Some((peer, id, index));
                    self.out.push(Output::LoadChunk { id, index });
                }
            }
        }
    }

    fn read_log(&mut self, reader: ReadRequester, from: Slot) {
        self.disk_reads.reading = Some((reader, from));
        self.replica.on_log_read_begun(self.now);
        let upto = self.disk_reads.chosen.upto;
        self.out.push(Output::Load { from, upto });
    }

    /// Sends decided entries to a peer from memory, or reads them from the log, or offers a
    /// snapshot instead.
    fn serve_catch_up(&mut self, peer: NodeId, from: Slot) {
        let entries = self.replica.decided_entries_from(from);
        if !entries.is_empty() {
            self.send_entries(peer, from, entries);
        } else if from <= self.snapshots.log_floor() {
            self.replica.offer_snapshot(peer, from, &mut self.effects);
        } else if from <= self.disk_reads.chosen.upto {
            self.read_log(ReadRequester::Peer(peer), from);
        }
    }

    fn send_entries(&mut self, peer: NodeId, first: Slot, entries: Vec<Entry>) {
        let bytes = entries.iter().map(|entry| entry.bytes().len()).sum();
        self.disk_reads.spend_budget(bytes);
        self.replica
            .send_decided(peer, first, entries, &mut self.effects);
    }

    pub(in crate::node) fn on_entries_loaded(&mut self, first: Slot, entries: Vec<Entry>) {
        let Some((reader, from)) = self.disk_reads.reading.take() else {
            return;
        };
        assert!(first == from, "the log answers what it was asked");
        self.replica.on_log_read_ended();
        match reader {
            ReadRequester::Peer(peer) => {
                // A snapshot may have been installed meanwhile. The log below it is not reliable
                // any more.
                if entries.is_empty() || first <= self.snapshots.log_floor() {
                    self.replica.offer_snapshot(peer, first, &mut self.effects);
                } else {
                    self.send_entries(peer, first, entries);
                }
            }
            ReadRequester::Local => self.on_local_entries_loaded(first, entries),
        }
    }

    fn on_local_entries_loaded(&mut self, first: Slot, entries: Vec<Entry>) {
        if first <= self.machine.applied() {
            return; // a snapshot was installed meanwhile
        }
        if entries.is_empty() {
            return self.halt(HaltReason::Unreadable { slot: first });
        }
        self.apply_progress.on_entries_loaded(first, entries);
    }

    pub(in crate::node) fn on_chunk_loaded(
        &mut self,
        id: SnapshotId,
        index: u32,
        bytes: Option<Bytes>,
    ) {
        let Some((peer, requested, number)) = self.disk_reads.chunk.take() else {
            return;
        };
        assert!(
            (requested, number) == (id, index),
            "the disk answers what it was asked"
        );
        self.disk_reads
            .spend_budget(bytes.as_ref().map_or(0, Bytes::len));
        if bytes.is_none() {
            self.on_snapshot_lost(id);
        }
        self.replica
            .send_chunk(peer, id, index, bytes, &mut self.effects);
    }
}
