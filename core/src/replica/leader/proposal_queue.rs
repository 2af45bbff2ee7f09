//! The queue of commands that wait at the leader for a slot, without duplicates.

use crate::base::collections::fair_queue::{FairQueue, Lane, has_capacity};
use crate::base::collections::sequence_map::SequenceMap;
use crate::base::hash::hash64;
use crate::base::ids::{NodeId, TraceId};
use crate::base::limits::ENTRY_COST_MAX;
use crate::entry::EntryBuilder;
use crate::replica::message::Proposal;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use bytes::Bytes;

/// Tells in which lane a command waits, and what it costs to apply.
pub(crate) type LaneAndCost<'a> = &'a dyn Fn(&Bytes) -> (Lane, usize);

/// Lanes take turns, and each keeps its order. There are no duplicates.
///
/// A server that gets no answer forwards its command again. If each copy got a slot, a slow leader
/// would spend more and more slots on copies and get slower yet, long after the cause is gone: a
/// metastable failure (Bronson et al. 2021).
#[derive(Clone, Debug, Default)]
pub(in crate::replica) struct ProposalQueue {
    /// The proposals that came since the last [`Self::sort_into_lanes`].
    arrived: Vec<(NodeId, Proposal)>,
    /// The others, each with its cost.
    sorted: FairQueue<((NodeId, Proposal), usize)>,
    known: ProposalDedupIndex,
}

/// The hashes of the sorted proposals, by their servers and numbers. A server's numbers start again
/// after a restart. Then the later proposal replaces the earlier, whose sender is gone.
#[derive(Clone, Debug, Default)]
struct ProposalDedupIndex(BTreeMap<NodeId, SequenceMap<u64>>);

impl ProposalDedupIndex {
    fn contains(&self, (from, proposal): &(NodeId, Proposal)) -> bool {
        let known = self.0.get(from).and_then(|all| all.get(proposal.number));
        known.is_some_and(|hash| *hash == hash64(&proposal.command))
    }

    fn insert(&mut self, (from, proposal): &(NodeId, Proposal)) {
        let all = self.0.entry(*from).or_default();
        all.insert(proposal.number, hash64(&proposal.command));
    }

    fn remove(&mut self, (from, proposal): &(NodeId, Proposal)) {
        if let Some(all) = self.0.get_mut(from) {
            all.remove(proposal.number);
        }
    }
}

impl ProposalQueue {
    pub(super) const fn is_empty(&self) -> bool {
        self.sorted.is_empty() && self.arrived.is_empty()
    }

    /// The number of sorted proposals.
    pub(super) const fn len(&self) -> usize {
        self.sorted.len()
    }

    /// Keeps a proposal for the next [`Self::sort_into_lanes`].
    pub(super) fn push(&mut self, from: NodeId, proposal: Proposal) {
        self.arrived.push((from, proposal));
    }

    /// Moves the new proposals to their lanes, unless they are queued already. Returns those for which
    /// a queue of `most` has no room.
    pub(super) fn sort_into_lanes(
        &mut self,
        lane_and_cost: LaneAndCost<'_>,
        most: usize,
    ) -> Vec<(NodeId, Proposal)> {
        let mut refused = Vec::new();
        for one in self.arrived.drain(..) {
            if self.known.contains(&one) {
                continue;
            }
            let (lane, cost) = lane_and_cost(&one.1.command);
            if has_capacity(self.sorted.len(), self.sorted.lane_len(lane), most) {
                self.known.insert(&one);
                self.sorted.push(lane, (one, cost));
            } else {
                refused.push(one);
            }
        }
        refused
    }

    /// Takes the sorted proposals of one entry, at most `most`. Returns them with their traces.
    ///
    /// After a stall the entry takes all renewals, whatever they cost. Its time is far ahead of the last
    /// entry's, so it may end the leases of those that it leaves behind (rule 22).
    pub(super) fn take_entry_batch(
        &mut self,
        most: usize,
        was_stalled: bool,
    ) -> (EntryBuilder, Vec<TraceId>) {
        let mut builder = EntryBuilder::default();
        let mut traces = Vec::new();
        let mut spent = 0;
        while builder.len() < most {
            let is_urgent = was_stalled && self.sorted.prioritize_renewal();
            let Some((one, cost)) = self.sorted.front() else {
                break;
            };
            let is_first = builder.is_empty();
            let fits = is_first || is_urgent || spent + cost <= ENTRY_COST_MAX;
            if fits && builder.push(&one.1.command) {
                spent += cost;
                traces.extend(one.1.trace.named());
            } else if !is_first {
                break;
            }
            // A command that fits no entry is dropped. Its server should have refused it.
            self.known.remove(one);
            self.sorted.pop();
        }
        (builder, traces)
    }

    pub(super) fn into_proposals(mut self) -> impl Iterator<Item = (NodeId, Proposal)> {
        let sorted = core::iter::from_fn(|| self.sorted.pop().map(|(one, _)| one));
        let all: BTreeSet<_> = sorted.chain(self.arrived).collect();
        all.into_iter()
    }
}

#[cfg(test)]
mod tests;
