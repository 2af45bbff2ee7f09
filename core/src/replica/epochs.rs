//! The step from one epoch to the next. The voters change at a stop-sign (Lorch et al. 2006, §3;
//! rules 28–30).
//!
//! ```text
//!  epoch e                                           │ epoch e+1
//!  ... 40 41 42 43=Stop{voters of e+1}               │ 44=LeaderStart 45 ...
//!               └ the leader proposes nothing above  │ └ a new instance of Paxos: ballots (e+1, …)
//! ```
//! Nothing above a chosen stop-sign can be chosen in its epoch. Accepts are contiguous under a
//! ballot, so a later leader finds the sign below anything that was accepted above it. It proposes
//! the sign again, and nothing after it. What was accepted above the sign in its epoch is void.
//!
//! A server that knows that the sign is decided no longer votes in that epoch. It begins the next
//! epoch when everything up to the sign is durable on its own disk (rule 29). One write of the
//! superblock then records the new voters and a promise that closes all earlier ballots.
//!
//! Why not otherwise: single-server changes and joint consensus (Ongaro 2014, §4) put two
//! memberships into one instance of Paxos, where each count has to know which one applies. An alpha
//! window (Lamport 2001, §3) has two live configurations in phase 1.

use super::leader::LeaderState;
use super::leader_fitness::DiskSpace;
use super::promise_quorum::quorum_value;
use super::{Effect, Replica, Role};
use crate::base::ids::{Ballot, Epoch, RecordNo, Slot};
use crate::base::limits::OPEN_SLOTS_MAX;
use crate::base::time::HostTime;
use crate::config::{Membership, SharedConfig};
use crate::entry::{Entry, EntryKind};
use alloc::vec::Vec;
use core::time::Duration;

/// How long a leader waits, without taking proposals, until the voters of the next epoch have
/// everything. Then it gives up, so that one slow disk does not stop the service.
const EPOCH_END_TIMEOUT: Duration = Duration::from_millis(500);
/// How long a leader serves after it failed to end its epoch, before it tries again. The time
/// doubles with each failure.
const EPOCH_END_BACKOFF: Duration = Duration::from_secs(2);
const EPOCH_END_BACKOFF_MAX: Duration = Duration::from_secs(60);

/// This server's progress from one epoch to the next.
#[derive(Clone, Debug, Default)]
pub(super) struct EpochChange {
    /// The end of this server's epoch, once a stop-sign is known.
    ended: Option<EndedEpoch>,
    /// The next membership, while the superblock write that begins it is under way, and whether
    /// this server led the previous epoch.
    begins: Option<(Membership, bool)>,
}

impl EpochChange {
    /// Whether the superblock write that is under way begins an epoch.
    pub(super) const fn is_beginning(&self) -> bool {
        self.begins.is_some()
    }
}

/// An epoch that is over for this server, because its stop-sign is decided.
#[derive(Clone, Debug)]
struct EndedEpoch {
    next: Membership,
    /// The last record that belongs to the epoch. When it is durable, everything up to the sign is,
    /// in the log or in a snapshot.
    records: RecordNo,
    /// Whether this server led the epoch. It then goes on leading, if it may.
    was_leader: bool,
}

/// A leader's progress in ending its epoch.
#[derive(Clone, Copy, Debug)]
pub(super) enum EpochEndPhase {
    /// The leader does not try to end the epoch before this time.
    NotBefore(HostTime),
    /// The leader proposes nothing more and waits for the next voters, at most until this time.
    Waiting(HostTime),
    /// The stop-sign is proposed.
    StopSignProposed,
}

impl EpochEndPhase {
    /// Whether the leader holds proposals back because its epoch ends.
    pub(super) const fn is_holding_proposals(self) -> bool {
        matches!(self, Self::Waiting(_) | Self::StopSignProposed)
    }
}

impl LeaderState {
    /// Postpones the end of the epoch, because the next voters were not ready in time.
    fn postpone_epoch_end(&mut self, now: HostTime) {
        let rest = self.ending_backoff.max(EPOCH_END_BACKOFF);
        self.ending = EpochEndPhase::NotBefore(now.plus(rest));
        self.ending_backoff = (rest * 2).min(EPOCH_END_BACKOFF_MAX);
    }
}

impl Replica {
    /// Whether this server knows that its epoch is over and has not begun the next one. Meanwhile
    /// it neither votes nor leads.
    pub(super) const fn is_between_epochs(&self) -> bool {
        self.epoch_change.ended.is_some() || self.epoch_change.is_beginning()
    }

    /// The epoch that this server is in, or is about to begin.
    pub(crate) fn latest_known_epoch(&self) -> Epoch {
        let EpochChange { ended, begins } = &self.epoch_change;
        let next = ended.as_ref().map(|turn| &turn.next);
        let next = next.or(begins.as_ref().map(|(next, _)| next));
        next.map_or(self.config.epoch(), Membership::epoch)
    }

    /// Ends the epoch if `shared` asks for other voters and these are ready. `applied` is the last
    /// slot whose effect `shared` includes.
    pub fn end_epoch_if_voters_change(
        &mut self,
        shared: &SharedConfig,
        applied: Slot,
        out: &mut Vec<Effect>,
    ) {
        let now = self.now;
        let me = self.config.me();
        let timeout = self.config.election_timeout();
        let own = self
            .durable_slot
            .advance(self.log.decided(), self.records, self.durable);
        let Role::Leading(leading) = &mut self.role else {
            return;
        };
        let is_free = leading.is_first_entry_decided() && leading.hand_over.is_none();
        let is_free = is_free && self.space != DiskSpace::Full;
        if !is_free || shared.epoch() != self.config.epoch() {
            return;
        }
        let last = leading.last_proposed();
        let lag_max = u64::try_from(OPEN_SLOTS_MAX).unwrap_or(u64::MAX);
        // Acknowledgements only cover slots above this leader's base. How far a voter has come
        // below the base, it reports in its pongs. The leader too may have learned such slots only
        // a moment ago.
        let peers = &self.peers;
        let base = leading.base_slot();
        let has_base = |node| {
            let peer = || peers.get(&node).map_or(Slot::new(0), |peer| peer.decided);
            let decided = if node == me { own } else { peer() };
            decided >= base
        };
        // A server that is down would still count in the next epoch, and one more failure would
        // stop the cluster.
        let is_reachable = |leading: &LeaderState, node| {
            let answered_at = peers.get(&node).and_then(|peer| peer.last_pong_at);
            // An acknowledgement in this leadership shows that the server answered since it began.
            let has_acked = leading.acked_slot(node, me) > Slot::new(0);
            let answered_at = answered_at.max(has_acked.then_some(leading.since));
            node == me || answered_at.is_some_and(|at| now.since(at) <= timeout.silence_max())
        };
        // A newcomer that never acknowledged anything has nothing, however short the log is.
        let ready = |node| {
            let has_come = leading.acked_slot(node, me) > Slot::new(0) && has_base(node);
            has_come
                && is_reachable(leading, node)
                && leading.follower_lag(node).is_some_and(|lag| lag <= lag_max)
        };
        let Some(next) = shared.next_membership(last.next(), ready) else {
            if matches!(leading.ending, EpochEndPhase::Waiting(_)) {
                leading.postpone_epoch_end(now);
            }
            return;
        };
        match leading.ending {
            EpochEndPhase::StopSignProposed => return,
            EpochEndPhase::NotBefore(at) if now < at => return,
            EpochEndPhase::NotBefore(_) => {
                leading.ending = EpochEndPhase::Waiting(now.plus(timeout.extend(EPOCH_END_TIMEOUT)))
            }
            EpochEndPhase::Waiting(until) if now >= until => {
                return leading.postpone_epoch_end(now);
            }
            EpochEndPhase::Waiting(_) => {}
        }
        let has = |node| {
            if has_base(node) && is_reachable(leading, node) {
                leading.acked_slot(node, me)
            } else {
                Slot::new(0)
            }
        };
        let mut acked: Vec<Slot> = next.seats().iter().map(|seat| has(seat.node)).collect();
        let everybody_has_all = quorum_value(&mut acked, next.quorum()) == last
            && leading.commit_slot() == last
            && applied == last;
        if everybody_has_all {
            self.propose_stop_sign(&next, out);
        }
    }

    /// Whether this leader holds proposals back because its epoch is about to end.
    pub fn is_ending_epoch(&self) -> bool {
        let leading = self.role.leading();
        leading.is_some_and(|leading| leading.ending.is_holding_proposals())
    }

    fn propose_stop_sign(&mut self, next: &Membership, out: &mut Vec<Effect>) {
        let now = self.now;
        let Role::Leading(leading) = &mut self.role else {
            return;
        };
        leading.ending = EpochEndPhase::StopSignProposed;
        let stamp = leading.agreed_time(now);
        let entry = Entry::new(EntryKind::Stop, stamp, &[next.encode()]);
        let slot = self.propose_entry(entry, out);
        assert!(
            slot == next.base(),
            "a stop-sign names its own slot as the base of the next epoch"
        );
    }

    /// Ends the epoch, because the stop-sign that names `next` is decided. This server no longer
    /// votes in it, and what it accepted above the sign is void (rule 28).
    pub(crate) fn end_epoch(&mut self, next: Membership) {
        if next.epoch() <= self.latest_known_epoch() {
            return;
        }
        assert!(
            next.base() <= self.log.decided(),
            "an epoch ends when its stop-sign is decided"
        );
        self.log.drop_undecided();
        let ended = self.epoch_change.ended.as_ref();
        let was_leader = ended.is_some_and(|turn| turn.was_leader);
        self.epoch_change.ended = Some(EndedEpoch {
            next,
            records: self.records,
            was_leader: self.is_leader() || was_leader,
        });
    }

    pub(super) fn end_epoch_on_stop_sign(&mut self) {
        let Some(stop) = self.log.take_stop_sign() else {
            return;
        };
        // The sign may be applied later, but the time of the next epoch goes on from its stamp.
        self.election.on_entry_decided(stop.stamp());
        if let Some(next) = stop.next_membership() {
            self.end_epoch(next);
        }
    }

    /// Begins the next epoch once everything of the previous one is durable here.
    pub(super) fn begin_epoch_if_durable(&mut self, out: &mut Vec<Effect>) {
        let Some(turn) = &self.epoch_change.ended else {
            return;
        };
        let is_durable = turn.records <= self.durable;
        match self.role {
            Role::Following => {}
            Role::Polling(_) | Role::Preparing(_) | Role::Leading(_) => self.become_follower(out),
        }
        if !is_durable || self.acceptor.is_writing_superblock() {
            return;
        }
        if let Some(EndedEpoch {
            next, was_leader, ..
        }) = self.epoch_change.ended.take()
        {
            self.acceptor.begin_epoch(&next, out);
            self.epoch_change.begins = Some((next, was_leader));
        }
    }

    /// Enters the new epoch, after the superblock with it is durable.
    pub(super) fn on_epoch_durable(&mut self, out: &mut Vec<Effect>) {
        let Some((next, leads_on)) = self.epoch_change.begins.take() else {
            return;
        };
        let leader = self.election.freshest_beat().ballot.node;
        self.config.set_membership(next);
        self.acceptor.set_epoch(self.config.epoch());
        self.update_peers();
        for peer in self.peers.values_mut() {
            peer.confirmed = 0;
            peer.promised = Ballot::ZERO;
        }
        // The previous leader goes on if it may lead. Otherwise there is no leader to wait for.
        let goes_on = self.config.can_lead(leader);
        let epoch = self.config.epoch();
        self.election.begin_epoch(epoch, self.now, goes_on);
        self.report_leader_change(out);
        if leads_on && self.can_campaign() && !self.is_between_epochs() {
            self.become_candidate(out);
        }
    }
}

#[cfg(test)]
mod tests;
