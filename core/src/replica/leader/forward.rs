//! Forwards proposals to the leader, so that any server takes any request.

use super::{LaneAndCost, LeaderState};
use crate::base::ids::NodeId;
use crate::base::limits::PROPOSALS_MAX;
use crate::replica::message::{Message, Proposal, ProposalRefusal};
use crate::replica::{Effect, Replica, Role};
use alloc::collections::BTreeMap;
use alloc::vec::Vec;

impl Replica {
    /// The leader, if it is this server or answers its pings. A follower also knows a leader of
    /// which it only hears through others.
    fn reachable_leader(&self) -> Option<NodeId> {
        let leader = self.leader()?;
        let last_pong_at = self.peers.get(&leader).and_then(|peer| peer.last_pong_at);
        let timeout = self.config.election_timeout().get() * 2;
        let answers = last_pong_at.is_some_and(|at| self.now.since(at) < timeout);
        (answers || leader == self.config.me()).then_some(leader)
    }

    /// Whether this server can get its proposals to a leader, and learn what becomes of them.
    pub fn is_served_by_leader(&self) -> bool {
        self.reachable_leader().is_some() && !self.is_catch_up_blocked_by_disk()
    }

    /// Asks for `proposals` of this server to be decided.
    pub fn propose(&mut self, proposals: impl IntoIterator<Item = Proposal>) {
        let me = self.config.me();
        if self.is_leader_with_quorum() {
            self.enqueue_proposals(me, proposals);
        } else {
            self.forwards.extend(proposals);
        }
    }

    pub(in crate::replica) fn on_forwarded_proposals(
        &mut self,
        from: NodeId,
        proposals: Vec<Proposal>,
        out: &mut Vec<Effect>,
    ) {
        if self.is_leader_with_quorum() {
            self.on_follower_request(from);
            self.enqueue_proposals(from, proposals);
        } else {
            let numbers = proposals.iter().map(|proposal| proposal.number).collect();
            self.refuse_proposals(from, numbers, ProposalRefusal::NotLeader, out);
        }
    }

    fn enqueue_proposals(&mut self, from: NodeId, proposals: impl IntoIterator<Item = Proposal>) {
        let Role::Leading(leading) = &mut self.role else {
            return;
        };
        for proposal in proposals {
            leading.queue.push(from, proposal);
        }
    }

    /// Moves new proposals to their lanes, and refuses those of lanes that have no room.
    pub(super) fn assign_proposals_to_lanes(
        &mut self,
        lane_and_cost: LaneAndCost<'_>,
        out: &mut Vec<Effect>,
    ) {
        if let Role::Leading(leading) = &mut self.role {
            let refused = leading
                .queue
                .sort_into_lanes(lane_and_cost, self.bounds.proposals);
            self.send_refusals_per_sender(refused.into_iter(), ProposalRefusal::Busy, out);
        }
    }

    /// Tells `to`, a peer or this server itself, that its proposals `numbers` were not appended.
    pub fn refuse_proposals(
        &self,
        to: NodeId,
        numbers: Vec<u64>,
        reason: ProposalRefusal,
        out: &mut Vec<Effect>,
    ) {
        out.push(if to == self.config.me() {
            Effect::Refused { numbers, reason }
        } else {
            Effect::send(to, Message::Refuse { numbers, reason })
        });
    }

    /// Refuses all proposals that never got a slot.
    pub(in crate::replica) fn refuse_queued_proposals(
        &self,
        leading: LeaderState,
        out: &mut Vec<Effect>,
    ) {
        self.send_refusals_per_sender(
            leading.queue.into_proposals(),
            ProposalRefusal::NotLeader,
            out,
        );
    }

    fn send_refusals_per_sender(
        &self,
        proposals: impl Iterator<Item = (NodeId, Proposal)>,
        reason: ProposalRefusal,
        out: &mut Vec<Effect>,
    ) {
        let mut numbers: BTreeMap<NodeId, Vec<u64>> = BTreeMap::new();
        for (from, proposal) in proposals {
            numbers.entry(from).or_default().push(proposal.number);
        }
        for (from, numbers) in numbers {
            self.refuse_proposals(from, numbers, reason, out);
        }
    }

    pub(in crate::replica) fn forward_proposals(&mut self, out: &mut Vec<Effect>) {
        if self.forwards.is_empty() {
            return;
        }
        let forwards = core::mem::take(&mut self.forwards);
        let Some(leader) = self.reachable_leader() else {
            let numbers = forwards.iter().map(|proposal| proposal.number).collect();
            return out.push(Effect::Unsent { numbers });
        };
        if leader == self.config.me() {
            return self.enqueue_proposals(leader, forwards); // it has a majority again
        }
        let mut proposals = Vec::new();
        let mut bytes = 0;
        for proposal in forwards {
            let is_full = bytes + proposal.command.len() > self.bounds.batch_bytes
                || proposals.len() == PROPOSALS_MAX;
            if is_full && !proposals.is_empty() {
                let proposals = core::mem::take(&mut proposals);
                out.push(Effect::send(leader, Message::Forward { proposals }));
                bytes = 0;
            }
            bytes += proposal.command.len();
            proposals.push(proposal);
        }
        out.push(Effect::send(leader, Message::Forward { proposals }));
    }
}
