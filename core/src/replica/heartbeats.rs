//! Pings and their answers. One mechanism serves failure detection, the confirmation of reads, and
//! agreed time.

use super::leader_fitness::Fitness;
use super::message::{LeaderBeat, Message};
use super::promise_quorum::quorum_value;
use super::{Effect, Replica, Role};
use crate::base::ids::{Ballot, Boot, NodeId, Slot};
use crate::base::limits::PING_INTERVAL;
use crate::base::time::HostTime;
use alloc::collections::VecDeque;
use alloc::vec::Vec;

/// How many rounds are remembered with their sending time. Answers to older ones confirm nothing.
const ROUNDS_REMEMBERED: usize = 64;

/// The answer to a ping.
#[derive(Clone, Copy, Debug)]
pub(super) struct Pong {
    pub(super) round: u64,
    pub(super) promised: Ballot,
    pub(super) beat: LeaderBeat,
    pub(super) decided: Slot,
    pub(super) clock_ns: u64,
    pub(super) fitness: Fitness,
}

#[derive(Clone, Debug)]
pub(super) struct PingRounds {
    round: u64,
    sent: VecDeque<(u64, HostTime)>,
    next_at: HostTime,
}

impl PingRounds {
    /// Starts counting at a number that no other start of this server uses, so that a late answer
    /// to an earlier start confirms nothing.
    pub(super) fn new(boot: Boot, now: HostTime) -> Self {
        Self {
            round: boot.first_query_number(),
            sent: VecDeque::new(),
            next_at: now,
        }
    }

    pub(super) fn is_due(&self, now: HostTime) -> bool {
        now >= self.next_at
    }

    pub(super) const fn next_at(&self) -> HostTime {
        self.next_at
    }

    /// The number of the last round sent.
    pub(super) const fn round(&self) -> u64 {
        self.round
    }

    fn start(&mut self, now: HostTime) {
        self.round += 1;
        self.sent.push_back((self.round, now));
        if self.sent.len() > ROUNDS_REMEMBERED {
            self.sent.pop_front();
        }
        self.next_at = now.plus(PING_INTERVAL);
    }

    fn sent_at(&self, round: u64) -> Option<HostTime> {
        self.sent
            .iter()
            .rev()
            .find(|(sent, _)| *sent == round)
            .map(|(_, at)| *at)
    }
}

impl Replica {
    pub(super) fn start_ping_round(&mut self, out: &mut Vec<Effect>) {
        self.rounds.start(self.now);
        self.advance_leader_beat();
        for peer in self.config.peers() {
            self.send_ping(peer, out);
        }
        self.send_prepares(out);
        self.report_higher_promise(out);
        self.confirm_ping_rounds(out);
    }

    pub(super) fn send_ping(&self, to: NodeId, out: &mut Vec<Effect>) {
        let message = Message::Ping {
            round: self.rounds.round(),
            beat: self.election.freshest_beat(),
            decided: self.commit_slot(),
            config_version: self.config.shared().version(),
            digest: self.digest,
        };
        out.push(Effect::send(to, message));
    }

    pub(super) fn on_ping(
        &mut self,
        from: NodeId,
        round: u64,
        beat: LeaderBeat,
        decided: Slot,
        out: &mut Vec<Effect>,
    ) {
        self.on_leader_beat(beat, out);
        self.catchup.on_peer_decided(from, decided);
        let message = Message::Pong {
            round,
            promised: self.acceptor.promised(),
            beat: self.election.freshest_beat(),
            decided: self
                .durable_slot
                .advance(self.log.decided(), self.records, self.durable),
            clock_ns: self.now.as_nanos(),
            fitness: self.fitness(),
        };
        out.push(Effect::send(from, message));
    }

    pub(super) fn on_pong(&mut self, from: NodeId, pong: &Pong, out: &mut Vec<Effect>) {
        if pong.round > self.rounds.round() {
            return; // answers no ping of this start
        }
        self.on_leader_beat(pong.beat, out);
        self.acceptor.observe_ballot(pong.promised);
        self.catchup.on_peer_decided(from, pong.decided);
        let now = self.now;

        let was_silent = self
            .peers
            .get(&from)
            .is_some_and(|peer| !self.is_reachable(peer));
        if was_silent && self.leader() == Some(from) {
            // What was sent to the leader meanwhile is lost, and the pause between retries has
            // grown. This makes the node retry at once.
            let leader = Some(from);
            out.push(Effect::Following { leader });
        }
        let Some(peer) = self.peers.get_mut(&from) else {
            return;
        };
        peer.last_pong_at = Some(now);
        peer.is_disconnected = false;
        peer.decided = peer.decided.max(pong.decided);
        if let Role::Preparing(preparing) = &mut self.role
            && pong.promised > peer.promised
        {
            preparing.on_promise_begun(pong.promised, now);
        }
        peer.promised = peer.promised.max(pong.promised);
        peer.fitness = pong.fitness;
        let Role::Leading(leading) = &mut self.role else {
            return;
        };
        leading.on_promise_reported(pong.promised, now);
        let ballot = leading.ballot();
        let first_round = leading.first_ping_round();
        // A voter that promised a higher ballot, durably or not, no longer confirms this leader.
        if pong.promised <= ballot && pong.round >= first_round && pong.round > peer.confirmed {
            peer.confirmed = pong.round;
            if let Some(sent_at) = self.rounds.sent_at(pong.round) {
                leading
                    .skew
                    .on_peer_clock(from, pong.clock_ns, pong.round, sent_at, now);
                if self.config.is_voter(from) {
                    leading
                        .clock
                        .on_voter_clock(from, pong.clock_ns, sent_at, now);
                }
            }
            self.confirm_ping_rounds(out);
            self.resend_if_stalled(from);
        }
    }

    /// Confirms the latest round that a quorum has answered. An answer to a later round counts too,
    /// since it was given after the earlier one began.
    fn confirm_ping_rounds(&mut self, out: &mut Vec<Effect>) {
        let Role::Leading(leading) = &mut self.role else {
            return;
        };
        let peers = self.peers.iter();
        let voters = peers.filter(|(node, _)| self.config.is_voter(**node));
        let mut answered: Vec<u64> = voters.map(|(_, peer)| peer.confirmed).collect();
        answered.push(self.rounds.round());
        let confirmed = quorum_value(&mut answered, self.config.quorum());
        if confirmed < leading.first_ping_round() || confirmed <= leading.confirmed_round() {
            return;
        }
        if let Some(sent) = self.rounds.sent_at(confirmed) {
            leading.confirm_round(confirmed, sent, self.now);
            self.answer_confirmed_reads(confirmed, out);
            self.report_leader_change(out);
        }
    }
}
