//! Compares the states of servers. Equal logs give equal states (invariant A4), so each ping
//! carries a digest of the sender's state. A server that is alone with its state stops: a flipped
//! bit of memory, or a bug that shows on one machine only, costs a server and no lock.
//!
//! The digest covers requests and answers, not the tables behind them. A flipped bit shows when an
//! answer first depends on it.

use crate::base::ids::{Boot, NodeId, Slot};
use crate::base::limits::WINDOW_SLOTS_MAX;
use crate::base::time::HostTime;
use crate::config::ElectionTimeout;
use crate::machine::StateScope;
use crate::node::Node;
use crate::node::output::HaltReason;
use crate::replica::message::StateDigest;
use alloc::collections::{BTreeMap, VecDeque};

/// What a peer reported about its state.
#[derive(Clone, Copy, Debug, Default)]
struct PeerDigest {
    /// The start of the peer that reported. After a restart it has read its state anew.
    boot: Boot,
    /// When the peer counts as gone, unless it reports again.
    expires_at: HostTime,
    /// The digest of a slot that this server has not reached yet.
    ahead: Option<StateDigest>,
    /// The last slot at which both states were equal. This remains true when the peer is gone.
    agreed: Option<Slot>,
    /// The first slot at which the states differed.
    diverged_at: Option<Slot>,
}

impl PeerDigest {
    /// Whether the peer reported recently. Only such peers count as different, or the few servers
    /// that are left could stop because of one that is gone.
    fn is_recent(&self, now: HostTime) -> bool {
        now < self.expires_at
    }
}

#[derive(Debug, Default)]
pub(in crate::node) struct StateDigests {
    /// The digests of this server after each of the last slots that it applied.
    local: VecDeque<u64>,
    /// The slot of the last digest.
    last: Slot,
    peers: BTreeMap<NodeId, PeerDigest>,
    /// Since when this server has been alone with its state.
    outvoted_since: Option<HostTime>,
    timeout: ElectionTimeout,
}

impl StateDigests {
    fn record_local(&mut self, StateDigest { slot, hash }: StateDigest) {
        if slot != self.last.next() {
            self.local.clear(); // a snapshot replaced the slots in between
        }
        if self.local.len() == WINDOW_SLOTS_MAX {
            self.local.pop_front();
        }
        self.local.push_back(hash);
        self.last = slot;
    }

    /// Whether a peer's digest equals this server's for the same slot. None if this server no
    /// longer has a digest for that slot.
    fn matches_local(&self, theirs: StateDigest) -> Option<bool> {
        let back = self.last.get().checked_sub(theirs.slot.get())?;
        let index = self
            .local
            .len()
            .checked_sub(usize::try_from(back).ok()? + 1)?;
        self.local.get(index).map(|own| *own == theirs.hash)
    }

    fn on_peer_digest(&mut self, now: HostTime, from: NodeId, boot: Boot, digest: StateDigest) {
        let last = self.last;
        let mut peer = self.peers.get(&from).copied().unwrap_or_default();
        if boot < peer.boot {
            return; // a late message
        }
        if boot > peer.boot {
            let agreed = peer.agreed;
            peer = PeerDigest {
                boot,
                agreed,
                ..PeerDigest::default()
            };
        }
        // The earliest digest is kept. Otherwise a peer that is always ahead would never be
        // compared.
        let theirs = peer.ahead.take().unwrap_or(digest);
        if theirs.slot > last {
            peer.ahead = Some(theirs);
        } else {
            match self.matches_local(theirs) {
                Some(true) => (peer.agreed, peer.diverged_at) = (Some(theirs.slot), None),
                Some(false) => peer.diverged_at = peer.diverged_at.or(Some(theirs.slot)),
                None => {}
            }
        }
        peer.expires_at = now.plus(self.timeout.silence_max());
        self.peers.insert(from, peer);
        let is_alone = self.is_outvoted(now);
        self.outvoted_since = is_alone.then(|| self.outvoted_since.unwrap_or(now));
    }

    /// Whether the servers that differ from this one are at least as many as those that support it,
    /// itself included. If only two servers are left and differ, both stop, since nothing shows
    /// which one is right.
    ///
    /// A peer supports this server if it had the same state at the slot where the others differ,
    /// even if it is gone by now. A peer that is connected and has not differed counts too, as it
    /// may still agree.
    fn is_outvoted(&self, now: HostTime) -> bool {
        let peer = || self.peers.values();
        let differ = peer().filter(|peer| peer.is_recent(now) && peer.diverged_at.is_some());
        let at = differ.clone().filter_map(|peer| peer.diverged_at).max();
        let stand_by = peer().filter(|peer| {
            peer.diverged_at.is_none() && (peer.is_recent(now) || peer.agreed >= at)
        });
        differ.count() > stand_by.count()
    }

    /// When this server stops if it is still alone. The digest of a third server may be on its way
    /// until then.
    pub(in crate::node) fn wake_at(&self) -> Option<HostTime> {
        self.outvoted_since
            .map(|since| since.plus(self.timeout.get()))
    }

    pub(in crate::node) fn agreeing_peer_count(&self) -> usize {
        let peer = self.peers.values();
        peer.filter(|peer| peer.agreed.is_some() && peer.diverged_at.is_none())
            .count()
    }
}

impl Node {
    /// Records the digest after an entry was applied, or of an initial state.
    pub(in crate::node) fn record_digest(&mut self) {
        if self.machine.scope() == StateScope::Full {
            let digest = StateDigest {
                slot: self.machine.applied(),
                hash: self.machine.digest(),
            };
            self.digests.record_local(digest);
            self.replica.set_digest(digest);
        }
    }

    /// Starts anew with another state. Digests that were received for the old one say nothing about
    /// it.
    pub(in crate::node) fn reset_digests(&mut self) {
        self.digests = StateDigests::default();
        self.record_digest();
    }

    /// A peer that keeps locks reported its state.
    pub(in crate::node) fn on_peer_digest(
        &mut self,
        from: NodeId,
        boot: Boot,
        digest: Option<StateDigest>,
    ) {
        let shared = self.machine.shared_config();
        self.digests.timeout = shared.election_timeout();
        let is_member = |node: &NodeId| shared.member(*node).is_some();
        self.digests.peers.retain(|node, _| is_member(node));
        if let Some(digest) = digest.filter(|_| is_member(&from)) {
            self.digests.on_peer_digest(self.now, from, boot, digest);
        }
    }

    /// Stops this server if it has been alone with its state for the whole timeout.
    pub(in crate::node) fn halt_if_diverged(&mut self) {
        if self.digests.wake_at().is_none_or(|at| self.now < at) {
            return;
        }
        self.digests.outvoted_since = None;
        if self.digests.is_outvoted(self.now) {
            let slot = self.machine.applied();
            self.halt(HaltReason::StateDiverged { slot });
        }
    }
}

#[cfg(test)]
mod tests;
