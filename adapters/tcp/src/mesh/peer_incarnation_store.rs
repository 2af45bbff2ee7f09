//! Records the data directories of new peers, without blocking the node's thread.

use std::collections::BTreeMap;
use std::io;
use std::sync::{Arc, Mutex};
use tenure_core::base::ids::{Incarnation, NodeId};
use tenure_rt::{lock, run_blocking, sync};

type PeerIncarnations = BTreeMap<NodeId, Incarnation>;

/// Stores which data directory each member has, durably, or fails. After a restart a server needs
/// this to refuse a member with another data directory, which has forgotten its promises.
pub type StorePeers = Box<dyn FnMut(&BTreeMap<NodeId, Incarnation>) -> io::Result<()> + Send>;

pub(super) struct PeersFile {
    /// Locked until a write has ended, also if its connection ends first.
    store: Arc<sync::Mutex<StorePeers>>,
    stored: Arc<Mutex<PeerIncarnations>>,
}

impl PeersFile {
    pub(super) fn new(store: StorePeers, stored: PeerIncarnations) -> Self {
        Self {
            store: Arc::new(sync::Mutex::new(store)),
            stored: Arc::new(Mutex::new(stored)),
        }
    }

    /// Stores the `known` data directories if that of `peer` is new. So other peers can connect
    /// although the disk is full, or hangs.
    pub(super) async fn store_if_new_peer(
        &self,
        peer: NodeId,
        known: impl Fn() -> PeerIncarnations,
    ) -> io::Result<()> {
        if !self.is_unrecorded(peer, &known()) {
            return Ok(());
        }
        let mut store = Arc::clone(&self.store).lock_owned().await;
        let known = known();
        let stored = Arc::clone(&self.stored);
        if !self.is_unrecorded(peer, &known) {
            return Ok(());
        }
        run_blocking(move || (*store)(&known).map(|()| *lock(&stored) = known)).await?
    }

    fn is_unrecorded(&self, peer: NodeId, known: &PeerIncarnations) -> bool {
        let directory = known.get(&peer);
        directory.is_some() && directory != lock(&self.stored).get(&peer)
    }
}
