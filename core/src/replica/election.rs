//! When to suspect a leader, and which server stands first (rules 25 to 27).

use super::message::{LeaderBeat, ObservedTime};
use super::{Effect, Peer, Replica, Role};
use crate::base::ids::{Ballot, Epoch, NodeId};
use crate::base::limits::{CHECK_QUORUM, DISK_PATIENCE, ELECTION_TIMEOUT, RANK_DELAY};
use crate::base::rng::Rng;
use crate::base::time::{ClusterTime, HostTime};
use alloc::vec::Vec;
use candidate::{PreVoteRound, Preparing};
use core::cmp::Reverse;
use core::time::Duration;

pub(super) mod candidate;

/// The longest random addition to a candidate's wait, so that equal candidates do not stand
/// together.
const JITTER_MS_MAX: u64 = 10;
/// A peer that answered no ping for this long does not count as reachable.
const SILENCE: Duration = Duration::from_millis(120);
/// How long a candidate waits for the next answer before it starts again, unless it waits for
/// disks.
pub(super) const TRY: Duration = CHECK_QUORUM;

/// How long a server lets others stand first after its proposals or the promises to it did not get
/// through.
const STEP_ASIDE: Duration = Duration::from_secs(1);

#[derive(Clone, Debug, Default)]
pub(super) struct ElectionState {
    freshest: LeaderBeat,
    heard_at: HostTime,
    suspect: bool,
    /// Whether this server never promised a ballot and never heard of a leader. It then suspects at
    /// once, since there is no leader to wait for.
    is_new: bool,
    /// This server does not stand before this time, because it promised another candidate a moment
    /// ago or its own attempt failed.
    patient_until: HostTime,
    jitter: Duration,
    heard: ObservedTime,
    /// The latest stamp of a decided entry. Agreed time has come this far under any leader.
    settled: ClusterTime,
}

impl ElectionState {
    /// Starts from what the disk remembers: the highest `promised` ballot, and the ballot
    /// `followed` last, above which nothing was accepted. Only decided entries tell the time. Other
    /// accepted ones may come from a deposed leader.
    pub(super) fn new(now: HostTime, promised: Ballot, followed: Ballot) -> Self {
        Self {
            heard_at: now,
            is_new: promised == Ballot::ZERO,
            patient_until: now,
            heard: ObservedTime {
                ballot: followed,
                stamp: ClusterTime::ZERO,
            },
            ..Self::default()
        }
    }

    pub(super) const fn freshest(&self) -> LeaderBeat {
        self.freshest
    }

    /// The latest agreed time that this server may report to a candidate.
    pub(super) fn heard(&self) -> ObservedTime {
        ObservedTime {
            stamp: self.heard.stamp.max(self.settled),
            ..self.heard
        }
    }

    pub(super) const fn settled(&self) -> ClusterTime {
        self.settled
    }

    /// Notes the stamp of a decided entry.
    pub(super) fn settle(&mut self, stamp: ClusterTime) {
        self.settled = self.settled.max(stamp);
    }

    /// Notes the stamp of an entry accepted under `ballot`. A server that accepts from a new leader
    /// also follows that leader's time. It forgets the time of the previous leader, which may have
    /// gone on alone for a while.
    pub(super) fn accepted(&mut self, ballot: Ballot, stamp: ClusterTime) {
        if ballot > self.heard.ballot {
            self.heard = ObservedTime { ballot, stamp };
            self.hear(self.freshest);
        }
        self.heard.stamp = self.heard.stamp.max(stamp);
    }

    /// Takes the time from the leader that this server accepts from, and from no other. Another
    /// leader's log may lack entries that a quorum with this server would find, and its time
    /// belongs to its log.
    fn hear(&mut self, beat: LeaderBeat) {
        if beat.ballot == self.heard.ballot {
            self.heard.stamp = self.heard.stamp.max(beat.stamp);
        }
    }

    /// Whether the leader is silent. There is no jitter here: a ready candidate would have to wait
    /// for the voter with the longest one (rule 27).
    pub(super) fn suspects(&self, now: HostTime) -> bool {
        self.suspect || self.is_new || now.since(self.heard_at) >= ELECTION_TIMEOUT
    }

    /// Suspects the leader at once, because the connection to it broke.
    pub(super) const fn suspect_now(&mut self) {
        self.suspect = true;
    }

    /// Waits for a candidate that this server promised, so that it has time to be elected.
    pub(super) fn wait_for_candidate(&mut self, now: HostTime) {
        self.patient_until = self.patient_until.max(now.plus(ELECTION_TIMEOUT));
        self.is_new = false;
    }

    /// Waits after a failed attempt, with jitter so that the candidates do not stand together
    /// again.
    pub(super) fn rest(&mut self, now: HostTime, rng: &mut Rng) {
        self.jitter = Duration::from_millis(rng.below(JITTER_MS_MAX + 1));
        self.patient_until = self.patient_until.max(now.plus(RANK_DELAY));
    }

    /// Lets another server stand first, because this one's proposals or the promises to it did not
    /// get through. Its links or its disk are the likely reason, and since it ranks first it would
    /// win again (F10b).
    pub(super) fn step_aside(&mut self, now: HostTime) {
        self.patient_until = self.patient_until.max(now.plus(STEP_ASIDE));
    }

    /// Begins an epoch, which has no leader yet. If the previous leader `goes_on`, this server
    /// waits for it instead of standing at once. The quorums of two epochs need not intersect, so
    /// the leader followed before does not count here. Time goes on from the stop-sign, which every
    /// server in the epoch has.
    pub(super) fn begin_epoch(&mut self, epoch: Epoch, now: HostTime, goes_on: bool) {
        self.freshest = LeaderBeat::default();
        self.heard = ObservedTime {
            ballot: Ballot::opening(epoch),
            stamp: ClusterTime::ZERO,
        };
        self.heard_at = now;
        self.suspect = !goes_on;
        self.is_new = false;
    }

    /// Notes a beat if it is new, and returns whether it is. A repeated beat is no evidence:
    /// otherwise two followers would keep a dead leader alive by telling each other (F10a).
    fn note(&mut self, beat: LeaderBeat, now: HostTime) -> bool {
        let is_news = (beat.ballot, beat.beat) > (self.freshest.ballot, self.freshest.beat);
        if is_news {
            self.freshest = beat;
            self.heard_at = now;
            self.suspect = false;
            self.is_new = false;
        }
        is_news
    }
}

impl Replica {
    pub(super) fn note_beat(&mut self, beat: LeaderBeat, out: &mut Vec<Effect>) {
        self.election.hear(beat);
        // A leader below this server's promise can no longer count on this server, so its beat is
        // no evidence.
        if beat.ballot < self.acceptor.promised() || beat.ballot.epoch != self.config.epoch() {
            return;
        }
        self.acceptor.see(beat.ballot);
        if beat.ballot.node == self.config.me() || !self.election.note(beat, self.now) {
            return;
        }
        match self.role {
            Role::Following => self.tell_leader(out),
            Role::Polling(_) | Role::Preparing(_) | Role::Leading(_) => self.follow(out),
        }
    }

    /// Makes a new beat in each ping round, if a quorum answers this leader and its proposals are
    /// decided (rule 26).
    pub(super) fn raise_beat(&mut self) {
        let now = self.now;
        if let Role::Leading(leading) = &mut self.role
            && leading.has_quorum(now)
        {
            let beat = leading.beat(now);
            self.election.hear(beat);
            let is_news = self.election.note(beat, now);
            assert!(is_news, "a leader never repeats a beat");
        }
    }

    pub(super) fn tick_election(&mut self, out: &mut Vec<Effect>) {
        match &self.role {
            Role::Leading(_) => {}
            Role::Following => {
                if self.may_try() && self.now >= self.try_at() {
                    self.poll(out);
                }
            }
            Role::Polling(polling) => {
                if self.now >= polling.until() {
                    self.follow(out);
                } else if self.now >= polling.wake_at() {
                    self.ask_votes(out);
                }
            }
            Role::Preparing(preparing) => {
                let is_in_vain = self.now.since(preparing.moved_at()) >= DISK_PATIENCE;
                if is_in_vain {
                    self.election.step_aside(self.now);
                }
                if is_in_vain || !preparing.goes_on(self.now) {
                    self.follow(out);
                }
            }
        }
        self.tell_leader(out);
    }

    pub(super) fn election_wake_at(&self) -> HostTime {
        match &self.role {
            Role::Leading(_) => HostTime::MAX,
            Role::Following if self.may_try() => self.try_at(),
            Role::Polling(polling) => polling.wake_at(),
            Role::Following | Role::Preparing(_) => HostTime::MAX, // the next ping checks again
        }
    }

    /// Whether this server may start an election. Only a server that hears a quorum and could lead
    /// does, since others would disturb for nothing.
    fn may_try(&self) -> bool {
        let may_work = !self.stops && !self.is_full() && !self.disk.hangs(self.now);
        may_work && self.may_stand() && self.hears_quorum()
    }

    /// Whether a majority of the voters, including this server, answers.
    pub(super) fn hears_quorum(&self) -> bool {
        let me = usize::from(self.config.votes(self.config.me()));
        let heard = self.voting_peers().filter(|(_, peer)| self.hears(peer));
        heard.count() + me >= self.config.quorum()
    }

    /// The peers that vote, with what is known of them.
    pub(super) fn voting_peers(&self) -> impl Iterator<Item = (NodeId, &Peer)> {
        let peers = self.peers.iter().map(|(node, peer)| (*node, peer));
        peers.filter(|(node, _)| self.config.votes(*node))
    }

    pub(super) fn hears(&self, peer: &Peer) -> bool {
        peer.heard_at.is_some_and(|at| self.now.since(at) < SILENCE)
    }

    fn try_at(&self) -> HostTime {
        let is_first_start = self.election.is_new
            && self.voting_peers().all(|(_, peer)| self.hears(peer))
            && self.rank() == 0;
        if self.config.quorum() == 1 {
            return self.now;
        }
        if is_first_start {
            return self.election.patient_until;
        }
        let silent_at = if self.election.suspect {
            self.election.heard_at
        } else {
            self.election.heard_at.plus(ELECTION_TIMEOUT)
        };
        let wait = RANK_DELAY * self.rank() + self.election.jitter;
        silent_at.max(self.election.patient_until).plus(wait)
    }

    /// The number of reachable servers that should stand before this one (rule 27). Only servers
    /// that hear a majority count. They are ordered by: fit and not draining, fit, longest log,
    /// preferred location, lowest number.
    fn rank(&self) -> u32 {
        let rank = |fit, decided, node| {
            let stays = fit && !self.config.drains(node);
            (stays, fit, decided, self.prefers(node), Reverse(node))
        };
        // At the first start no server has had the time to hear a majority.
        let is_new = self.election.is_new;
        let is_fit = is_new || self.fitness().is_fit();
        let me = rank(is_fit, self.log.decided(), self.config.me());
        let gone = self.election.freshest.ballot.node;
        let better = |(node, peer): &(NodeId, &Peer)| {
            let fit = is_new || peer.fitness.is_fit();
            let can_try = is_new || peer.fitness.hears_quorum;
            let can_try = can_try && self.config.may_lead(*node);
            let is_there = *node != gone && self.hears(peer) && can_try;
            is_there && rank(fit, peer.decided, *node) > me
        };
        let better = self.voting_peers().filter(better);
        u32::try_from(better.count()).unwrap_or(u32::MAX)
    }

    fn poll(&mut self, out: &mut Vec<Effect>) {
        let until = self.now.plus(TRY);
        self.role = Role::Polling(PreVoteRound::new(self.next_ballot(), until));
        self.ask_votes(out);
    }

    /// Whether promises to this candidate may still come. They may while its own disk writes one,
    /// while parts of others arrive, and while a majority answers that promised nothing higher,
    /// since then it waits for their disks (rule 48).
    pub(super) fn may_be_promised(&self, preparing: &Preparing) -> bool {
        let is_open =
            |(_, peer): &(NodeId, &Peer)| self.hears(peer) && peer.promised <= preparing.ballot();
        let others = self.voting_peers().filter(is_open).count();
        self.acceptor.is_writing()
            || preparing.gets_parts(self.now)
            || others + 1 >= self.config.quorum()
    }
}
