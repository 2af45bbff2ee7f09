//! When to suspect a leader, and which server stands first (rules 25 to 27).

use super::message::{LeaderBeat, ObservedTime};
use super::{Effect, Peer, Replica, Role};
use crate::base::ids::{Ballot, Epoch, NodeId};
use crate::base::limits::{DISK_TIMEOUT, ELECTION_TIMEOUT_MIN, RANK_DELAY};
use crate::base::rng::Rng;
use crate::base::time::{ClusterTime, HostTime};
use crate::config::ElectionTimeout;
use alloc::vec::Vec;
use candidate::{PreVoteRound, Preparing};
use core::cmp::Reverse;
use core::time::Duration;

pub(super) mod candidate;

/// The longest random addition to a candidate's wait, so that equal candidates do not stand
/// together.
const JITTER_MS_MAX: u64 = 10;
/// A peer that answered no ping for this long does not count as reachable.
const PEER_TIMEOUT: Duration = Duration::from_millis(120);

/// How long a server lets others stand first after its proposals or the promises to it did not get
/// through.
const DEFER_CANDIDACY_FOR: Duration = Duration::from_secs(1);

#[derive(Clone, Debug, Default)]
pub(super) struct ElectionState {
    timeout: ElectionTimeout,
    freshest: LeaderBeat,
    last_beat_at: HostTime,
    suspect: bool,
    /// Whether this server never promised a ballot and never heard of a leader. It then suspects at
    /// once, since there is no leader to wait for.
    is_new: bool,
    /// This server does not stand before this time, because it promised another candidate a moment
    /// ago or its own attempt failed.
    delayed_until: HostTime,
    /// The same for a promised candidate with a higher T_e. A leader's beat ends this wait.
    awaits_candidate_until: HostTime,
    jitter: Duration,
    observed: ObservedTime,
    /// The latest stamp of a decided entry. Agreed time has come this far under any leader.
    decided_stamp: ClusterTime,
}

impl ElectionState {
    /// Starts from what the disk remembers: the highest `promised` ballot, and the ballot
    /// `followed` last, above which nothing was accepted. Only decided entries tell the time. Other
    /// accepted ones may come from a deposed leader.
    pub(super) fn new(now: HostTime, promised: Ballot, followed: Ballot) -> Self {
        Self {
            last_beat_at: now,
            is_new: promised == Ballot::ZERO,
            delayed_until: now,
            observed: ObservedTime {
                ballot: followed,
                stamp: ClusterTime::ZERO,
            },
            ..Self::default()
        }
    }

    pub(super) const fn set_timeout(&mut self, timeout: ElectionTimeout) {
        self.timeout = timeout;
    }

    pub(super) const fn freshest_beat(&self) -> LeaderBeat {
        self.freshest
    }

    /// The latest agreed time that this server may report to a candidate.
    pub(super) fn reportable_time(&self) -> ObservedTime {
        ObservedTime {
            stamp: self.observed.stamp.max(self.decided_stamp),
            ..self.observed
        }
    }

    pub(super) const fn latest_decided_stamp(&self) -> ClusterTime {
        self.decided_stamp
    }

    pub(super) fn on_entry_decided(&mut self, stamp: ClusterTime) {
        self.decided_stamp = self.decided_stamp.max(stamp);
    }

    /// Notes the stamp of an entry accepted under `ballot`. A server that accepts from a new leader
    /// also follows that leader's time. It forgets the time of the previous leader, which may have
    /// gone on alone for a while.
    pub(super) fn on_entry_accepted(&mut self, ballot: Ballot, stamp: ClusterTime) {
        if ballot > self.observed.ballot {
            self.observed = ObservedTime { ballot, stamp };
            self.update_time_from_beat(self.freshest);
        }
        self.observed.stamp = self.observed.stamp.max(stamp);
    }

    /// Takes the time from the leader that this server accepts from, and from no other. Another
    /// leader's log may lack entries that a quorum with this server would find, and its time
    /// belongs to its log.
    fn update_time_from_beat(&mut self, beat: LeaderBeat) {
        if beat.ballot == self.observed.ballot {
            self.observed.stamp = self.observed.stamp.max(beat.stamp);
        }
    }

    /// Whether the leader is silent. There is no jitter here: a ready candidate would have to wait
    /// for the voter with the longest one (rule 27).
    pub(super) fn is_leader_suspected(&self, now: HostTime) -> bool {
        self.suspect || self.is_new || now.since(self.last_beat_at) >= self.timeout.get()
    }

    /// Suspects the leader at once, because the connection to it broke.
    pub(super) const fn suspect_leader(&mut self) {
        self.suspect = true;
    }

    /// Waits for a candidate that this server promised, so that it has time to be elected.
    pub(super) fn delay_candidacy_after_promise(&mut self, now: HostTime) {
        self.delayed_until = self.delayed_until.max(now.plus(ELECTION_TIMEOUT_MIN));
        self.awaits_candidate_until = now.plus(self.timeout.get());
        self.is_new = false;
    }

    /// Waits after a failed attempt, with jitter so that the candidates do not stand together
    /// again.
    pub(super) fn back_off(&mut self, now: HostTime, rng: &mut Rng) {
        self.jitter = Duration::from_millis(rng.below(JITTER_MS_MAX + 1));
        self.delayed_until = self.delayed_until.max(now.plus(RANK_DELAY));
    }

    /// Lets another server stand first, because this one's proposals or the promises to it did not
    /// get through. Its links or its disk are the likely reason, and since it ranks first it would
    /// win again (F10b).
    pub(super) fn defer_to_other_candidates(&mut self, now: HostTime) {
        let delay = self.timeout.extend(DEFER_CANDIDACY_FOR);
        self.delayed_until = self.delayed_until.max(now.plus(delay));
    }

    /// Begins an epoch, which has no leader yet. If the previous leader `goes_on`, this server
    /// waits for it instead of standing at once. The quorums of two epochs need not intersect, so
    /// the leader followed before does not count here. Time goes on from the stop-sign, which every
    /// server in the epoch has.
    pub(super) fn begin_epoch(&mut self, epoch: Epoch, now: HostTime, goes_on: bool) {
        self.freshest = LeaderBeat::default();
        self.observed = ObservedTime {
            ballot: Ballot::epoch_floor(epoch),
            stamp: ClusterTime::ZERO,
        };
        self.last_beat_at = now;
        self.suspect = !goes_on;
        self.is_new = false;
    }

    /// Notes a beat if it is new, and returns whether it is. A repeated beat is no evidence:
    /// otherwise two followers would keep a dead leader alive by telling each other (F10a).
    fn record_beat(&mut self, beat: LeaderBeat, now: HostTime) -> bool {
        let is_news = (beat.ballot, beat.beat) > (self.freshest.ballot, self.freshest.beat);
        if is_news {
            self.freshest = beat;
            self.last_beat_at = now;
            self.suspect = false;
            self.is_new = false;
            self.awaits_candidate_until = HostTime::default();
        }
        is_news
    }
}

impl Replica {
    pub(super) fn on_leader_beat(&mut self, beat: LeaderBeat, out: &mut Vec<Effect>) {
        self.election.update_time_from_beat(beat);
        // A leader below this server's promise can no longer count on this server, so its beat is
        // no evidence.
        if beat.ballot < self.acceptor.promised() || beat.ballot.epoch != self.config.epoch() {
            return;
        }
        self.acceptor.observe_ballot(beat.ballot);
        if beat.ballot.node == self.config.me() || !self.election.record_beat(beat, self.now) {
            return;
        }
        match self.role {
            Role::Following => self.report_leader_change(out),
            Role::Polling(_) | Role::Preparing(_) | Role::Leading(_) => self.become_follower(out),
        }
    }

    /// Makes a new beat in each ping round, if a quorum answers this leader and its proposals are
    /// decided (rule 26).
    pub(super) fn advance_leader_beat(&mut self) {
        let now = self.now;
        if let Role::Leading(leading) = &mut self.role
            && leading.has_quorum(now)
        {
            let beat = leading.beat(now);
            self.election.update_time_from_beat(beat);
            let is_news = self.election.record_beat(beat, now);
            assert!(is_news, "a leader never repeats a beat");
        }
    }

    pub(super) fn tick_election(&mut self, out: &mut Vec<Effect>) {
        match &self.role {
            Role::Leading(_) => {}
            Role::Following => {
                if self.can_start_election() && self.now >= self.election_start_at() {
                    self.start_pre_vote(out);
                }
            }
            Role::Polling(polling) => {
                if self.now >= polling.deadline() {
                    self.become_follower(out);
                } else if self.now >= polling.wake_at() {
                    self.send_pre_votes(out);
                }
            }
            Role::Preparing(preparing) => {
                let is_in_vain = self.now.since(preparing.last_progress_at()) >= DISK_TIMEOUT;
                if is_in_vain {
                    self.election.defer_to_other_candidates(self.now);
                }
                if is_in_vain || !preparing.is_awaiting_promises(self.now, self.election.timeout) {
                    self.become_follower(out);
                }
            }
        }
        self.report_leader_change(out);
    }

    pub(super) fn election_wake_at(&self) -> HostTime {
        match &self.role {
            Role::Leading(_) => HostTime::MAX,
            Role::Following if self.is_leader_trusted_until_next_ping() => HostTime::MAX,
            Role::Following if self.can_start_election() => self.election_start_at(),
            Role::Polling(polling) => polling.wake_at(),
            Role::Following | Role::Preparing(_) => HostTime::MAX, // the next ping checks again
        }
    }

    /// If so, no election starts before the next tick, and a round need not rank the candidates.
    fn is_leader_trusted_until_next_ping(&self) -> bool {
        !self.election.is_leader_suspected(self.rounds.next_at()) && self.config.quorum() > 1
    }

    /// Whether this server may start an election. Only a server that hears a quorum and could lead
    /// does, since others would disturb for nothing.
    fn can_start_election(&self) -> bool {
        let may_work = !self.is_stopping && !self.is_disk_full() && !self.disk.is_hanging(self.now);
        may_work && self.can_campaign() && self.can_reach_quorum()
    }

    /// Whether a majority of the voters, including this server, answers.
    pub(super) fn can_reach_quorum(&self) -> bool {
        let me = usize::from(self.config.is_voter(self.config.me()));
        let reachable = self
            .voting_peers()
            .filter(|(_, peer)| self.is_reachable(peer));
        reachable.count() + me >= self.config.quorum()
    }

    /// The peers that vote, with what is known of them.
    pub(super) fn voting_peers(&self) -> impl Iterator<Item = (NodeId, &Peer)> {
        let peers = self.peers.iter().map(|(node, peer)| (*node, peer));
        peers.filter(|(node, _)| self.config.is_voter(*node))
    }

    pub(super) fn is_reachable(&self, peer: &Peer) -> bool {
        peer.last_pong_at
            .is_some_and(|at| self.now.since(at) < self.election.timeout.extend(PEER_TIMEOUT))
    }

    /// Whether `peer` would count as reachable with the default T_e too.
    pub(super) fn has_just_answered(&self, peer: &Peer) -> bool {
        peer.last_pong_at
            .is_some_and(|at| self.now.since(at) < PEER_TIMEOUT)
    }

    fn election_start_at(&self) -> HostTime {
        let is_first_start = self.election.is_new
            && self.voting_peers().all(|(_, peer)| self.is_reachable(peer))
            && self.candidate_rank() == 0;
        if self.config.quorum() == 1 {
            return self.now;
        }
        if is_first_start {
            return self.election.delayed_until;
        }
        let silent_at = if self.election.suspect {
            self.election.last_beat_at
        } else {
            self.election.last_beat_at.plus(self.election.timeout.get())
        };
        let wait = RANK_DELAY * self.candidate_rank() + self.election.jitter;
        let free_at = silent_at.max(self.election.awaits_candidate_until);
        free_at.max(self.election.delayed_until).plus(wait)
    }

    /// The number of reachable servers that should stand before this one (rule 27). Only servers
    /// that hear a majority count. They are ordered by: fit and not draining, fit, longest log,
    /// preferred location, lowest number.
    fn candidate_rank(&self) -> u32 {
        let rank = |fit, decided, node| {
            let stays = fit && !self.config.is_draining(node);
            (
                stays,
                fit,
                decided,
                self.is_preferred_leader(node),
                Reverse(node),
            )
        };
        // At the first start no server has had the time to hear a majority.
        let is_new = self.election.is_new;
        let is_fit = is_new || self.fitness().is_fit();
        let me = rank(is_fit, self.log.decided(), self.config.me());
        let gone = self.election.freshest.ballot.node;
        let better = |(node, peer): &(NodeId, &Peer)| {
            let fit = is_new || peer.fitness.is_fit();
            let can_try = is_new || peer.fitness.reaches_quorum;
            let can_try = can_try && self.config.can_lead(*node);
            let is_there = *node != gone && self.is_reachable(peer) && can_try;
            is_there && rank(fit, peer.decided, *node) > me
        };
        let better = self.voting_peers().filter(better);
        u32::try_from(better.count()).unwrap_or(u32::MAX)
    }

    fn start_pre_vote(&mut self, out: &mut Vec<Effect>) {
        let until = self.now.plus(self.election.timeout.silence_max());
        self.role = Role::Polling(PreVoteRound::new(self.next_ballot(), until));
        self.send_pre_votes(out);
    }

    /// Whether promises to this candidate may still come. They may while its own disk writes one,
    /// while parts of others arrive, and while a majority answers that promised nothing higher,
    /// since then it waits for their disks (rule 48).
    pub(super) fn can_expect_promises(&self, preparing: &Preparing) -> bool {
        let is_open = |(_, peer): &(NodeId, &Peer)| {
            self.is_reachable(peer) && peer.promised <= preparing.ballot()
        };
        let others = self.voting_peers().filter(is_open).count();
        self.acceptor.is_writing_superblock()
            || preparing.is_receiving_promise_parts(self.now)
            || others + 1 >= self.config.quorum()
    }
}
