//! Snapshot transfer between servers. A snapshot replaces entries that are in no log any more.
//!
//! ```text
//!  learner                      source                         another source
//!     │ CatchUp 7                  │  slot 7 is truncated          │
//!     ├───────────────────────────>│                               │
//!     │        SnapshotOffer 90-a4 │                               │
//!     │<───────────────────────────┤                               │
//!     │ SnapshotGet 90-a4 0 1 2 3  │                               │
//!     ├───────────────────────────>│                               │
//!     │       SnapshotChunk 0 1    │                               │
//!     │<───────────────────────────┤   (silence)                   │
//!     │ SnapshotGet 90-a4 2 3 4 5  │                               │
//!     ├──────────────────────────────────────────────────────────>│  equal ids are equal bytes
//! ```
//! A server that cannot make snapshots asks for one when one is due. It then sends `SnapshotNeeded`
//! instead of `CatchUp`, keeps the snapshot for others, and goes on with its own log.
//!
//! This module only moves bytes. The node checks their content, and the replica's state changes
//! only after they are durable on this server's own disk (`install_snapshot`).

use super::leader_fitness::DiskSpace;
use super::message::Message;
use super::{Effect, FetchedChunk, Replica};
use crate::base::ids::{NodeId, Slot, SnapshotId};
use crate::base::limits::{
    SNAPSHOT_CHUNK_BYTES, SNAPSHOT_CHUNKS_OPEN, SNAPSHOT_REQUEST_EVERY, SNAPSHOT_REQUEST_WAIT_MAX,
    SNAPSHOT_SOURCE_TIMEOUT, SNAPSHOT_WINDOW,
};
use crate::base::time::HostTime;
use crate::config::{ElectionTimeout, Membership};
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use bytes::Bytes;
use core::time::Duration;
use pins::SnapshotPins;

mod pins;

/// A durable snapshot of this server.
#[derive(Clone, Copy, Debug)]
struct DurableSnapshot {
    id: SnapshotId,
    chunks: u32,
}

/// A snapshot that a peer has.
#[derive(Clone, Copy, Debug)]
struct OfferedSnapshot {
    from: NodeId,
    id: SnapshotId,
    chunks: u32,
}

/// A snapshot that is being fetched.
#[derive(Clone, Debug)]
struct SnapshotDownload {
    id: SnapshotId,
    chunks: u32,
    source: NodeId,
    /// The next chunk to give to the node.
    next: u32,
    /// The next chunk to request.
    requested: u32,
    /// How many chunks are written to the disk.
    stored: u32,
    /// Chunks that arrived before earlier ones.
    held: BTreeMap<u32, Bytes>,
    progress_at: HostTime,
    /// How often a source did not answer since the last chunk arrived.
    timeouts: usize,
    /// Whether the source has offered a newer snapshot since the last chunk arrived.
    has_newer_offer: bool,
    /// Peers that offered another snapshot instead.
    denied: BTreeSet<NodeId>,
    /// The newest offer that is older than this snapshot. It is used if no peer has this one any
    /// more.
    fallback: Option<OfferedSnapshot>,
}

impl SnapshotDownload {
    const fn begin(OfferedSnapshot { from, id, chunks }: OfferedSnapshot, now: HostTime) -> Self {
        Self {
            id,
            chunks,
            source: from,
            next: 0,
            requested: 0,
            stored: 0,
            held: BTreeMap::new(),
            progress_at: now,
            timeouts: 0,
            has_newer_offer: false,
            denied: BTreeSet::new(),
            fallback: None,
        }
    }

    /// Notes that a source offers another, not newer snapshot instead, and whether that one
    /// `is_of_use`.
    fn on_other_offer(&mut self, offer: OfferedSnapshot, is_of_use: bool) {
        self.denied.insert(offer.from);
        let is_better = |best: OfferedSnapshot| best.id.slot < offer.id.slot;
        if is_of_use && self.fallback.is_none_or(is_better) {
            self.fallback = Some(offer);
        }
    }

    /// The next source among the reachable peers `there`, of so many `peers` in total. Returns
    /// `None` if all of them have another snapshot, or were silent too often. Messages get lost,
    /// and giving up means that all chunks are fetched again. So only a server without any chunk
    /// changes to another snapshot after one unanswered request to each peer.
    fn next_source(&self, there: &[NodeId], peers: usize) -> Option<NodeId> {
        let may_have = || there.iter().filter(|peer| !self.denied.contains(peer));
        let silent_max = if self.fallback.is_some() && self.next == 0 {
            may_have().count().saturating_sub(1)
        } else {
            2 * peers
        };
        if self.timeouts > silent_max {
            return None;
        }
        let later = may_have().find(|peer| **peer > self.source);
        later.or_else(|| may_have().next()).copied()
    }

    const fn is_complete(&self) -> bool {
        self.next == self.chunks
    }

    /// The chunks to request next. They are few at a time, so that the source can serve others too,
    /// and no more than this server's disk keeps up with.
    fn next_chunks_to_request(&mut self) -> Vec<u32> {
        let open = u32::try_from(SNAPSHOT_CHUNKS_OPEN).unwrap_or(u32::MAX);
        let window = self.next.saturating_add(SNAPSHOT_WINDOW);
        let end = window.min(self.stored.saturating_add(open));
        let end = end.min(self.chunks);
        let from = self.requested.max(self.next);
        self.requested = self.requested.max(end);
        (from..end)
            .filter(|index| !self.held.contains_key(index))
            .collect()
    }
}

/// A snapshot that this server asks its peers for although its own log is complete, because it
/// cannot make one.
#[derive(Clone, Copy, Debug)]
struct SnapshotRequest {
    /// The lowest slot that the snapshot may have.
    from: Slot,
    /// The slot of the latest snapshot that came due meanwhile.
    due: Slot,
    /// When to ask the next peer, and the peer asked last. Peers are asked one at a time.
    send_at: HostTime,
    last_peer: Option<NodeId>,
    /// The last snapshot could not be stored. Nothing is fetched before this time.
    paused_until: HostTime,
    /// How long to wait after the next failure. Each attempt costs the transfer of a whole
    /// snapshot.
    backoff: Duration,
}

impl SnapshotRequest {
    const fn new(due: Slot, send_at: HostTime) -> Self {
        Self {
            from: due,
            due,
            send_at,
            last_peer: None,
            paused_until: HostTime::ZERO,
            backoff: SNAPSHOT_REQUEST_EVERY,
        }
    }

    fn back_off(&mut self, now: HostTime) {
        self.pause_until(now.plus(self.backoff));
        self.backoff = (self.backoff * 2).min(SNAPSHOT_REQUEST_WAIT_MAX);
    }

    const fn pause_until(&mut self, until: HostTime) {
        self.paused_until = until;
        self.send_at = until;
    }
}

#[derive(Clone, Debug, Default)]
pub(super) struct SnapshotTransfer {
    newest: Option<DurableSnapshot>,
    /// The snapshot before the newest one.
    older: Option<DurableSnapshot>,
    /// The snapshots that peers are fetching.
    pins: SnapshotPins,
    incoming: Option<SnapshotDownload>,
    request: Option<SnapshotRequest>,
    /// The last snapshot could not be used. Nothing is fetched before this time.
    paused_until: Option<HostTime>,
}

impl SnapshotTransfer {
    pub(super) fn wake_at(&self, timeout: ElectionTimeout) -> Option<HostTime> {
        let Some(incoming) = &self.incoming else {
            return self.request.map(|request| request.send_at);
        };
        let waits = incoming.requested > incoming.next;
        waits.then(|| {
            incoming
                .progress_at
                .plus(timeout.extend(SNAPSHOT_SOURCE_TIMEOUT))
        })
    }

    /// The number of chunks that have arrived and are not written.
    pub(super) fn unwritten_chunk_count(&self) -> usize {
        self.incoming.as_ref().map_or(0, |incoming| {
            let unwritten = incoming.next.saturating_sub(incoming.stored);
            incoming.held.len() + usize::try_from(unwritten).unwrap_or(usize::MAX)
        })
    }

    fn satisfies_request(&self, id: SnapshotId, now: HostTime) -> bool {
        let is_due =
            |request: SnapshotRequest| id.slot >= request.from && now >= request.paused_until;
        self.request.is_some_and(is_due)
    }

    /// The number of chunks of the snapshot `id`, if this server has it.
    fn chunk_count(&self, id: SnapshotId) -> Option<u32> {
        let mut snapshot = self.newest.iter().chain(&self.older);
        let known = snapshot
            .find(|snapshot| snapshot.id == id)
            .map(|snapshot| snapshot.chunks);
        known.or_else(|| self.pins.chunk_count(id))
    }
}

impl Replica {
    /// Takes the host's report that a snapshot is durable on this server's disk. Peers may fetch it
    /// from then on.
    pub fn on_snapshot_durable(&mut self, id: SnapshotId, chunks: u32) {
        let transfer = &mut self.transfer;
        if transfer
            .newest
            .is_none_or(|newest| newest.id.slot < id.slot)
        {
            transfer.older = transfer.newest.replace(DurableSnapshot { id, chunks });
            transfer.pins.on_newer_snapshot();
        }
        if let Some(request) = transfer.request.take_if(|request| id.slot >= request.from)
            && request.due > id.slot
        {
            self.request_snapshot(request.due);
        }
    }

    /// Asks peers for a snapshot of slot `due` or a later one, although this server's log is
    /// complete. Peers need a while to make theirs, so one of them is asked from time to time.
    pub fn request_snapshot(&mut self, due: Slot) {
        if let Some(request) = &mut self.transfer.request {
            request.due = request.due.max(due);
            return;
        }
        if self
            .newest_snapshot()
            .is_none_or(|newest| newest.slot < due)
        {
            let send_at = self.now.plus(SNAPSHOT_REQUEST_EVERY);
            self.transfer.request = Some(SnapshotRequest::new(due, send_at));
        }
    }

    /// Takes the host's report that the disk no longer has this snapshot. It is no longer offered.
    pub fn on_snapshot_lost(&mut self, id: SnapshotId) {
        let transfer = &mut self.transfer;
        let is_other = |snapshot: &DurableSnapshot| snapshot.id != id;
        transfer.pins.on_snapshot_lost(id);
        transfer.older = transfer.older.filter(is_other);
        transfer.newest = transfer.newest.filter(is_other);
        if transfer.newest.is_none() {
            transfer.newest = transfer.older.take();
        }
    }

    /// The snapshots to keep although two newer ones replace them, because peers are fetching them,
    /// the oldest first. The host calls this when all of a newer snapshot is given to the disk.
    pub fn pin_snapshots(&mut self) -> Vec<SnapshotId> {
        self.transfer.pins.expire(self.now);
        self.pinned_snapshots()
    }

    /// Stops keeping snapshots for peers, because the disk needs the space.
    pub(super) fn unpin_snapshots(&mut self) {
        self.transfer.pins.clear();
    }

    /// Notes that `peer` continues from a snapshot with single entries.
    pub(super) fn pin_log_for_peer(&mut self, peer: NodeId, first: Slot) {
        self.transfer.pins.on_catch_up(peer, first, self.now);
    }

    /// The snapshots that peers are fetching, the oldest first.
    pub fn pinned_snapshots(&self) -> Vec<SnapshotId> {
        self.transfer.pins.ids()
    }

    /// The newest durable snapshot of this server.
    pub fn newest_snapshot(&self) -> Option<SnapshotId> {
        self.transfer.newest.map(|snapshot| snapshot.id)
    }

    /// Whether a snapshot is on its way that has missing entries. While this server fetches one
    /// only to keep it for others, it still asks for entries.
    pub(super) fn is_awaiting_snapshot(&self) -> bool {
        let incoming = self.transfer.incoming.as_ref();
        incoming.is_some_and(|incoming| incoming.id.slot > self.log.decided())
    }

    /// Offers the newest snapshot to `peer`, which asked for slots from `first` on that the log no
    /// longer has.
    pub fn offer_snapshot(&self, peer: NodeId, first: Slot, out: &mut Vec<Effect>) {
        if let Some(DurableSnapshot { id, chunks }) = self.transfer.newest
            && id.slot >= first
        {
            out.push(Effect::send(peer, Message::SnapshotOffer { id, chunks }));
        }
    }

    /// Sends a chunk that `peer` asked for, or offers the newest snapshot if the chunk is gone.
    pub fn send_chunk(
        &self,
        peer: NodeId,
        id: SnapshotId,
        index: u32,
        bytes: Option<Bytes>,
        out: &mut Vec<Effect>,
    ) {
        match bytes {
            Some(bytes) => out.push(Effect::send(
                peer,
                Message::SnapshotChunk { id, index, bytes },
            )),
            None => self.offer_snapshot(peer, Slot::new(0), out),
        }
    }

    pub(super) fn on_chunk_request(
        &mut self,
        from: NodeId,
        id: SnapshotId,
        index: u32,
        out: &mut Vec<Effect>,
    ) {
        if let Some(chunks) = self
            .transfer
            .chunk_count(id)
            .filter(|chunks| index < *chunks)
        {
            if self.disk_space() == DiskSpace::Enough {
                self.transfer
                    .pins
                    .on_chunk_requested(from, id, chunks, self.now);
            }
            let peer = from;
            out.push(Effect::LoadChunk { peer, id, index });
        } else {
            self.offer_snapshot(from, Slot::new(0), out);
        }
    }

    pub(super) fn on_snapshot_offer(
        &mut self,
        from: NodeId,
        id: SnapshotId,
        chunks: u32,
        out: &mut Vec<Effect>,
    ) {
        self.catchup.on_peer_decided(from, id.slot);
        let offer = OfferedSnapshot { from, id, chunks };
        let is_of_use = self.is_offer_useful(offer);
        if let Some(incoming) = &mut self.transfer.incoming {
            // Only an offer of the current source matters: it may no longer have the snapshot that
            // is being fetched.
            if incoming.is_complete() || incoming.source != from || incoming.id == id {
                return;
            }
            if id.slot <= incoming.id.slot || !is_of_use {
                incoming.on_other_offer(offer, is_of_use);
                return self.switch_snapshot_source(out);
            }
            // The offer may answer an old request that arrived late. Asking again costs one round
            // trip, and believing the offer costs all chunks so far.
            if incoming.next > 0 && !incoming.has_newer_offer {
                incoming.has_newer_offer = true;
                incoming.requested = incoming.next;
                return self.request_chunks(out);
            }
        }
        if is_of_use {
            self.begin_snapshot_download(offer, out);
        }
    }

    fn is_offer_useful(&self, OfferedSnapshot { id, chunks, .. }: OfferedSnapshot) -> bool {
        let rests = self.transfer.paused_until.is_some_and(|at| self.now < at);
        let is_needed =
            id.slot > self.log.decided() || self.transfer.satisfies_request(id, self.now);
        is_needed && chunks > 0 && !rests
    }

    /// Begins to fetch a snapshot, and abandons the current one.
    fn begin_snapshot_download(&mut self, offer: OfferedSnapshot, out: &mut Vec<Effect>) {
        if self.is_leader() {
            // The entries below this leader's base exist only in a snapshot, and a leader never
            // installs one. Another server has more.
            self.become_follower(out);
        }
        self.abandon_snapshot_download(out);
        self.transfer.incoming = Some(SnapshotDownload::begin(offer, self.now));
        self.request_chunks(out);
    }

    /// Takes a chunk from any peer, since snapshots with equal identifiers have equal bytes.
    pub(super) fn on_snapshot_chunk(
        &mut self,
        from: NodeId,
        id: SnapshotId,
        index: u32,
        bytes: Bytes,
        out: &mut Vec<Effect>,
    ) {
        let Some(incoming) = &mut self.transfer.incoming else {
            return;
        };
        let is_requested =
            incoming.id == id && (incoming.next..incoming.requested).contains(&index);
        if !is_requested || bytes.len() > SNAPSHOT_CHUNK_BYTES {
            return;
        }
        incoming.held.insert(index, bytes);
        while let Some(bytes) = incoming.held.remove(&incoming.next) {
            out.push(Effect::Receive(FetchedChunk {
                from,
                id,
                index: incoming.next,
                chunks: incoming.chunks,
                bytes,
            }));
            incoming.next += 1;
            incoming.progress_at = self.now;
            incoming.timeouts = 0;
            incoming.has_newer_offer = false;
        }
        self.request_chunks(out);
    }

    /// Notes how many chunks of a fetched snapshot are on this server's disk.
    pub fn on_chunk_stored(&mut self, id: SnapshotId, stored: u32, out: &mut Vec<Effect>) {
        let now = self.now;
        if let Some(incoming) = &mut self.transfer.incoming
            && incoming.id == id
        {
            incoming.stored = incoming.stored.max(stored);
            if incoming.requested <= incoming.next {
                incoming.progress_at = now; // only this server's disk was slow
            }
            self.request_chunks(out);
        }
    }

    pub(super) fn tick_snapshot_transfer(&mut self, out: &mut Vec<Effect>) {
        let Some(incoming) = &self.transfer.incoming else {
            return self.tick_snapshot_request(out);
        };
        let id = incoming.id;
        if id.slot <= self.log.decided() && !self.transfer.satisfies_request(id, self.now) {
            return self.abandon_snapshot_download(out); // the log has caught up without it
        }
        let overdue_at = self.transfer.wake_at(self.config.election_timeout());
        if overdue_at.is_some_and(|at| at <= self.now) {
            if let Some(incoming) = &mut self.transfer.incoming {
                incoming.timeouts += 1;
            }
            self.switch_snapshot_source(out);
        }
    }

    fn tick_snapshot_request(&mut self, out: &mut Vec<Effect>) {
        let now = self.now;
        let Some(request) = &mut self.transfer.request else {
            return;
        };
        if now < request.send_at {
            return;
        }
        let later = self
            .config
            .peers()
            .find(|peer| Some(*peer) > request.last_peer);
        request.last_peer = later.or_else(|| self.config.peers().next());
        request.send_at = now.plus(SNAPSHOT_REQUEST_EVERY);
        let SnapshotRequest {
            from, last_peer, ..
        } = *request;
        if let Some(peer) = last_peer {
            out.push(Effect::send(peer, Message::SnapshotNeeded { from }));
        }
    }

    /// Goes on with another source, from the first missing chunk. If every reachable peer was asked
    /// in vain, no peer has the snapshot any more. An older one and the log after it must do.
    fn switch_snapshot_source(&mut self, out: &mut Vec<Effect>) {
        let now = self.now;
        let there = self.reachable_peers_or_all();
        let peers = self.peers.len();
        let Some(incoming) = &mut self.transfer.incoming else {
            return;
        };
        if let Some(source) = incoming.next_source(&there, peers) {
            incoming.source = source;
            incoming.progress_at = now;
            incoming.requested = incoming.next;
            return self.request_chunks(out);
        }
        let instead = incoming.fallback;
        match instead.filter(|offer| self.is_offer_useful(*offer)) {
            Some(offer) => self.begin_snapshot_download(offer, out),
            None => self.abandon_snapshot_download(out),
        }
    }

    /// The peers that answer pings, or all peers if none does.
    fn reachable_peers_or_all(&self) -> Vec<NodeId> {
        let is_reachable = |node: &NodeId| {
            self.peers
                .get(node)
                .is_some_and(|peer| self.is_reachable(peer))
        };
        let there: Vec<NodeId> = self.config.peers().filter(is_reachable).collect();
        if there.is_empty() {
            return self.config.peers().collect();
        }
        there
    }

    fn request_chunks(&mut self, out: &mut Vec<Effect>) {
        let Some(incoming) = &mut self.transfer.incoming else {
            return;
        };
        let id = incoming.id;
        let source = incoming.source;
        for index in incoming.next_chunks_to_request() {
            out.push(Effect::send(source, Message::SnapshotGet { id, index }));
        }
    }

    fn abandon_snapshot_download(&mut self, out: &mut Vec<Effect>) {
        if let Some(incoming) = self.transfer.incoming.take() {
            out.push(Effect::Abandon { id: incoming.id });
        }
    }

    /// Gives up the snapshot because this server has no capacity for it at the moment. It is
    /// fetched again after a pause.
    pub fn postpone_snapshot_download(&mut self, id: SnapshotId) {
        let incoming = &mut self.transfer.incoming;
        if incoming.take_if(|incoming| incoming.id == id).is_some() {
            self.transfer.paused_until = Some(self.now.plus(SNAPSHOT_SOURCE_TIMEOUT));
        }
    }

    /// Rejects a received snapshot whose content is wrong, or that could not be stored. A server
    /// that lacks the entries soon asks again, because it cannot go on without them. One that only
    /// keeps the snapshot for others doubles its pause each time.
    pub fn reject_snapshot(&mut self, id: SnapshotId) {
        self.postpone_snapshot_download(id);
        let now = self.now;
        if let Some(request) = &mut self.transfer.request
            && id.slot >= request.from
        {
            request.back_off(now);
        }
    }

    /// Fetches a snapshot for others again without a pause, because there may be space for it.
    pub const fn retry_snapshot_request(&mut self) {
        if let Some(request) = &mut self.transfer.request {
            request.pause_until(self.now);
        }
    }

    /// Installs a durable snapshot: every slot up to its own is decided, and the node continues
    /// from it. `membership` names the voters according to the snapshot. Returns false if the log
    /// has come as far without it.
    pub fn install_snapshot(
        &mut self,
        id: SnapshotId,
        membership: Membership,
        out: &mut Vec<Effect>,
    ) -> bool {
        let incoming = self.transfer.incoming.take();
        assert!(
            self.transfer.chunk_count(id).is_some(),
            "only a durable snapshot of this server's own disk is installed"
        );
        if id.slot <= self.log.decided() {
            return false;
        }
        if self.is_leader() {
            self.become_follower(out);
        }
        self.log.skip_to_snapshot(id.slot);
        self.end_epoch(membership);
        self.end_epoch_on_stop_sign();
        self.send_accepted_after_catch_up(out);
        if let Some(incoming) = incoming {
            let from = self.log.decided().next();
            out.push(Effect::send(incoming.source, Message::CatchUp { from }));
        }
        true
    }
}

#[cfg(test)]
mod tests;
