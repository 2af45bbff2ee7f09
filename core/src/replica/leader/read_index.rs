//! Linearizable reads by a quorum round (Ongaro 2014, §6.4).
//!
//! A read may be answered from the state at slot s if s was committed when the read began, and a
//! quorum still followed this leader then. A ping round that *started after* the read began proves
//! that. All reads of one flush share a round.

use crate::base::ids::{NodeId, Slot};
use crate::replica::message::Message;
use crate::replica::{Effect, Replica, Role};
use alloc::collections::VecDeque;
use alloc::vec::Vec;

/// The server that asked for a read, this one or a follower, and its number for the read.
#[derive(Clone, Copy, Debug)]
struct ReadOrigin {
    node: NodeId,
    nonce: u64,
}

#[derive(Clone, Copy, Debug)]
struct PendingRead {
    round: u64,
    slot: Slot,
    origin: ReadOrigin,
}

#[derive(Clone, Debug, Default)]
pub(in crate::replica) struct ReadQueue {
    unassigned: Vec<ReadOrigin>,
    waiting: VecDeque<PendingRead>,
}

impl ReadQueue {
    /// Drops all reads. The servers that asked repeat them under a new number.
    pub(in crate::replica) fn clear(&mut self) {
        *self = Self::default();
    }

    /// Adds a read. If there are `most` already, it is dropped, and the server that asked repeats
    /// it.
    fn add(&mut self, origin: ReadOrigin, most: usize) {
        if self.len() < most {
            self.unassigned.push(origin);
        }
    }

    pub(in crate::replica) fn len(&self) -> usize {
        self.unassigned.len() + self.waiting.len()
    }
}

impl Replica {
    /// Begins a linearizable read. [`Effect::ReadAt`] tells when it may be answered. If that does
    /// not come, the caller tries again with another `nonce`.
    pub fn begin_read(&mut self, nonce: u64, out: &mut Vec<Effect>) {
        if self.is_leader_with_quorum() {
            let by = self.config.me();
            self.reads
                .add(ReadOrigin { node: by, nonce }, self.bounds.reads);
        } else if let Some(to) = self.leader() {
            out.push(Effect::send(to, Message::ReadIndex { nonce }));
        }
    }

    pub(in crate::replica) fn on_read_index_request(&mut self, from: NodeId, nonce: u64) {
        if self.is_leader_with_quorum() {
            self.on_follower_request(from);
            self.reads
                .add(ReadOrigin { node: from, nonce }, self.bounds.reads);
        }
    }

    pub(in crate::replica) fn start_read_confirmation(&mut self, out: &mut Vec<Effect>) {
        let Role::Leading(leading) = &self.role else {
            return;
        };
        // Before its first entry is decided, a leader may not know of everything that was decided.
        if self.reads.unassigned.is_empty() || !leading.is_first_entry_decided() {
            return;
        }
        // One round at a time: reads that arrive meanwhile share the next one. If a round is lost,
        // the next regular ping replaces it.
        if !self.reads.waiting.is_empty() && !self.rounds.is_due(self.now) {
            return;
        }
        let slot = leading.commit_slot();
        let round = self.rounds.round() + 1;
        let fresh = core::mem::take(&mut self.reads.unassigned);
        let waiting = fresh.into_iter().map(|origin| PendingRead {
            round,
            slot,
            origin,
        });
        self.reads.waiting.extend(waiting);
        self.start_ping_round(out);
    }

    pub(in crate::replica) fn answer_confirmed_reads(
        &mut self,
        confirmed: u64,
        out: &mut Vec<Effect>,
    ) {
        let now = self.now;
        let Role::Leading(leading) = &mut self.role else {
            return;
        };
        let stamp = leading.agreed_time(now);
        let is_confirmed = |read: &mut PendingRead| read.round <= confirmed;
        while let Some(PendingRead { slot, origin, .. }) =
            self.reads.waiting.pop_front_if(is_confirmed)
        {
            let nonce = origin.nonce;
            out.push(if origin.node == self.config.me() {
                Effect::ReadAt { nonce, slot, stamp }
            } else {
                Effect::send(origin.node, Message::ReadAt { nonce, slot, stamp })
            });
        }
    }
}
