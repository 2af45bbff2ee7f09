//! Snapshots that peers are fetching. They stay until the peers have them, although newer ones
//! exist. Otherwise a peer that needs more time for one than passes between two would start again
//! forever.
//!
//! The log after such a snapshot stays as well, so that the peer can go on from it. The limit is a
//! number of newer snapshots instead of a time, because the cost is log, which grows with the load.

use crate::base::ids::{NodeId, Slot, SnapshotId};
use crate::base::limits::{PIN_NEWER_MAX, PIN_TIMEOUT};
use crate::base::time::HostTime;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;

/// The snapshot that one peer fetches.
#[derive(Clone, Copy, Debug)]
struct SnapshotPin {
    id: SnapshotId,
    chunks: u32,
    /// When the peer last asked for a chunk, or for entries after the snapshot.
    requested_at: HostTime,
    /// How many newer snapshots have become durable since.
    newer: u32,
}

/// The snapshot that each peer fetches, at most one per peer.
#[derive(Clone, Debug, Default)]
pub(super) struct SnapshotPins(BTreeMap<NodeId, SnapshotPin>);

impl SnapshotPins {
    /// Notes that `peer` asks for a chunk of a snapshot that this server has.
    pub(super) fn on_chunk_requested(
        &mut self,
        peer: NodeId,
        id: SnapshotId,
        chunks: u32,
        now: HostTime,
    ) {
        let newer = self.0.get(&peer).filter(|pin| pin.id == id);
        let newer = newer.map_or(0, |pin| pin.newer);
        let requested_at = now;
        let pin = SnapshotPin {
            id,
            chunks,
            requested_at,
            newer,
        };
        self.0.insert(peer, pin);
    }

    /// Notes that `peer` asks for entries from `first` on, which may follow the snapshot that it
    /// fetched.
    pub(super) fn on_catch_up(&mut self, peer: NodeId, first: Slot, now: HostTime) {
        if let Some(pin) = self.0.get_mut(&peer)
            && first > pin.id.slot
        {
            pin.requested_at = now;
        }
    }

    /// Counts a newer snapshot, and releases those that were kept for too many. A slow peer must
    /// not fill the disk.
    pub(super) fn on_newer_snapshot(&mut self) {
        for pin in self.0.values_mut() {
            pin.newer = pin.newer.saturating_add(1);
        }
        self.0.retain(|_, pin| pin.newer < PIN_NEWER_MAX);
    }

    /// Releases snapshots that no peer has asked for lately.
    pub(super) fn expire(&mut self, now: HostTime) {
        let is_active = |pin: &SnapshotPin| now.since(pin.requested_at) < PIN_TIMEOUT;
        self.0.retain(|_, pin| is_active(pin));
    }

    /// Releases all snapshots.
    pub(super) fn clear(&mut self) {
        self.0.clear();
    }

    pub(super) fn on_snapshot_lost(&mut self, id: SnapshotId) {
        self.0.retain(|_, pin| pin.id != id);
    }

    /// The number of chunks of the snapshot, if a peer is fetching it.
    pub(super) fn chunk_count(&self, id: SnapshotId) -> Option<u32> {
        let mut pins = self.0.values();
        pins.find(|pin| pin.id == id).map(|pin| pin.chunks)
    }

    /// All snapshots that peers are fetching, the oldest first.
    pub(super) fn ids(&self) -> Vec<SnapshotId> {
        let mut ids: Vec<SnapshotId> = self.0.values().map(|pin| pin.id).collect();
        ids.sort_unstable();
        ids.dedup();
        ids
    }
}
