//! The queue of commands that wait at the leader for a slot, without duplicates.

use crate::ids::NodeId;
use crate::replica::message::Proposal;
use alloc::collections::{BTreeSet, VecDeque};

/// First in, first out, without duplicates.
///
/// A server that gets no answer forwards its command again. If each copy got a slot, a slow leader
/// would spend more and more slots on copies and get slower yet, long after the cause is gone: a
/// metastable failure (Bronson et al. 2021).
#[derive(Clone, Debug, Default)]
pub(in crate::replica) struct ProposalQueue {
    order: VecDeque<(NodeId, Proposal)>,
    /// The entries of `order`, as whole proposals, because a server's numbers start again after
    /// each restart.
    known: BTreeSet<(NodeId, Proposal)>,
}

impl ProposalQueue {
    pub(super) fn is_empty(&self) -> bool {
        self.order.is_empty()
    }

    pub(super) fn len(&self) -> usize {
        self.order.len()
    }

    pub(super) fn front(&self) -> Option<&Proposal> {
        self.order.front().map(|(_, proposal)| proposal)
    }

    /// Adds the proposal unless it is queued already. Returns it if the queue has `most` entries.
    pub(super) fn push(
        &mut self,
        from: NodeId,
        proposal: Proposal,
        most: usize,
    ) -> Result<(), Proposal> {
        let one = (from, proposal);
        if self.known.contains(&one) {
            return Ok(());
        }
        if self.order.len() >= most {
            return Err(one.1);
        }
        self.known.insert(one.clone());
        self.order.push_back(one);
        Ok(())
    }

    pub(super) fn pop(&mut self) {
        if let Some(first) = self.order.pop_front() {
            self.known.remove(&first);
        }
    }

    /// All queued proposals, in order.
    pub(super) fn into_waiting(self) -> impl Iterator<Item = (NodeId, Proposal)> {
        self.order.into_iter()
    }
}

#[cfg(test)]
mod tests;
