//! Leader transfer (Ongaro 2014, §3.10). A leader passes its lead to a server that leads better, or
//! that the operator names. It proposes nothing new until the successor has its whole log, and then
//! tells it to stand at once. Voters promise a prepare without suspecting the leader, so they do so
//! although the old leader lives.
//!
//! ```text
//!  L                                  T
//!  │ nothing new gets a slot          │
//!  ├── Accept … ─────────────────────>│
//!  │<───────── Accepted upto last ────┤
//!  ├── TakeOver b ───────────────────>│  still follows b: no pre-vote
//!  │<───────────────── Prepare b' ────┤
//!  │ follows                          │  leads
//! ```

mod leadership_backoff;

pub(in crate::replica) use leadership_backoff::LeaderFailures;

use crate::base::ids::{Ballot, NodeId};
use crate::base::limits::{DISK_TIMEOUT, OPEN_SLOTS_MAX, PING_INTERVAL};
use crate::base::time::HostTime;
use crate::replica::leader_fitness::DiskSpace;
use crate::replica::message::Message;
use crate::replica::{Effect, Peer, Replica, Role};
use alloc::vec::Vec;
use core::cmp::Reverse;
use core::time::Duration;

/// For so many of its syncs more a leader waits for a successor that stands. A promise takes four.
const SUCCESSOR_SYNCS: u32 = 8;
/// How long a leader leads, or waits after a failed transfer, before it looks for a better one.
/// Clients should not be redirected because of a short disturbance.
pub(in crate::replica) const TRANSFER_COOLDOWN: Duration = Duration::from_secs(5);
/// Like [`TRANSFER_COOLDOWN`], if the reason for a transfer is urgent.
const TRANSFER_COOLDOWN_URGENT: Duration = Duration::from_millis(500);

/// The reason for a leader transfer.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum TransferReason {
    /// The operator asked for it.
    Asked,
    /// The leader is about to stop.
    Stops,
    /// The leader's disk has little space left.
    Space,
    /// The leader's disk hangs, or is much slower than the successor's.
    Disk,
    /// The successor is in the preferred location.
    Location,
    /// The leader's clock is wrong. If it is slow, no other clock can make agreed time go faster.
    Clock,
    /// The operator drains the leader.
    Drains,
}

/// A leader transfer in progress.
#[derive(Clone, Copy, Debug)]
pub(in crate::replica) struct LeaderTransfer {
    to: NodeId,
    until: HostTime,
    notified_at: Option<HostTime>,
}

impl Replica {
    /// Transfers the lead to `to`, or to the fittest server. A follower passes the request on to
    /// the leader.
    pub fn on_hand_over_request(
        &mut self,
        now: HostTime,
        to: Option<NodeId>,
        out: &mut Vec<Effect>,
    ) {
        self.now = self.now.max(now);
        if self.is_leader() {
            let found = match to {
                // A server that drains would give the lead back at once.
                Some(to) => {
                    let mut successors = self.eligible_successors();
                    successors.find(|(node, _)| *node == to && !self.config.is_draining(to))
                }
                None => self.best_successor(|_| true),
            };
            match found.map(|(node, _)| node) {
                Some(successor) => self.begin_hand_over(successor, TransferReason::Asked, out),
                None => out.push(Effect::TransferFailed { to }),
            }
        } else if let Some(leader) = self.leader() {
            out.push(Effect::send(leader, Message::HandOver { to }));
        }
    }

    /// Prepares for this server's stop: it transfers its lead, if it has it, and does not stand
    /// again.
    pub fn prepare_for_shutdown(&mut self, now: HostTime, out: &mut Vec<Effect>) {
        self.now = self.now.max(now);
        self.is_stopping = true;
        if self.is_leader() {
            match self.fallback_successor() {
                Some(successor) => self.begin_hand_over(successor, TransferReason::Stops, out),
                None => out.push(Effect::TransferFailed { to: None }),
            }
        }
    }

    /// Compares the clocks of all servers and reports wrong ones. A leader whose own clock is wrong
    /// transfers its lead: a fast clock can be outvoted, a slow one cannot.
    pub(in crate::replica) fn check_clock_skew(&mut self, out: &mut Vec<Effect>) {
        let now = self.now;
        let me = self.config.me();
        let Role::Leading(leading) = &mut self.role else {
            return;
        };
        let off = leading.skew.find_skewed_clocks(me, now);
        let is_mine = off.iter().any(|(node, _)| *node == me);
        let off = off.into_iter();
        out.extend(off.map(|(node, ahead_ms)| Effect::ClockSkew { node, ahead_ms }));
        if is_mine && let Some((successor, _)) = self.best_successor(|_| true) {
            self.begin_hand_over(successor, TransferReason::Clock, out);
        }
    }

    /// Fit peers that have all that this leader has, or will have it in a moment.
    fn eligible_successors(&self) -> impl Iterator<Item = (NodeId, &Peer)> {
        let lag_max = u64::try_from(OPEN_SLOTS_MAX).unwrap_or(u64::MAX);
        let lag = |node| self.role.leading()?.follower_lag(node);
        self.fit_peers()
            .filter(|(_, peer)| !peer.is_disconnected || self.has_just_answered(peer))
            .filter(move |(node, _)| lag(*node).is_some_and(|lag| lag <= lag_max))
    }

    /// Whether `node` is in the preferred location for the leader, does not drain, and did not fail
    /// as leader lately.
    pub(in crate::replica) fn is_preferred_leader(&self, node: NodeId) -> bool {
        let may_stay = !self.config.is_draining(node)
            && !self.leader_failures.has_failed_recently(node, self.now);
        self.config.is_preferred_leader(node) && may_stay
    }

    /// The best successor that `suits` and does not drain.
    fn best_successor(&self, suits: impl Fn(&Peer) -> bool) -> Option<(NodeId, &Peer)> {
        let successors = self.eligible_successors();
        let successors =
            successors.filter(|(node, peer)| !self.config.is_draining(*node) && suits(peer));
        successors.max_by_key(|(node, peer)| {
            let stands = self.is_preferred_leader(*node);
            let failed = self.leader_failures.has_failed_recently(*node, self.now);
            (
                self.has_just_answered(peer),
                !failed,
                stands,
                Reverse(peer.fitness.disk_us),
                Reverse(*node),
            )
        })
    }

    /// The best successor, or a draining one if there is no other. A working leader matters more
    /// than draining.
    fn fallback_successor(&self) -> Option<NodeId> {
        let best = self
            .best_successor(|_| true)
            .map(|(successor, _)| successor);
        best.or_else(|| {
            self.eligible_successors()
                .next()
                .map(|(successor, _)| successor)
        })
    }

    /// The successor gets 2 T_e to take over. Proposals wait as long.
    fn begin_hand_over(&mut self, to: NodeId, reason: TransferReason, out: &mut Vec<Effect>) {
        let until = self.now.plus(self.config.election_timeout().get() * 2);
        let Role::Leading(leading) = &mut self.role else {
            return;
        };
        leading.hand_over_after = until.plus(TRANSFER_COOLDOWN);
        if leading.hand_over.is_none() {
            leading.hand_over = Some(LeaderTransfer {
                to,
                until,
                notified_at: None,
            });
            self.leader_failures.on_hand_over(to, leading.ballot());
            out.push(Effect::HandingOver { to, reason });
        }
    }

    fn track_leader_failures(&mut self) {
        let known = self.election.freshest_beat().ballot;
        let alive = self.leader().is_some();
        let config = &self.config;
        let yields = |before, after| {
            let is_nearer =
                config.is_preferred_leader(after) && !config.is_preferred_leader(before);
            is_nearer || config.is_draining(before) && !config.is_draining(after)
        };
        self.leader_failures
            .observe_leader(known, alive, yields, self.now);
    }

    /// The additional time for a successor that stands. It sends no prepare before its own promise is
    /// durable, and a leader that went on meanwhile would compete with it (rule 48).
    fn successor_extra_time(&self) -> Option<Duration> {
        let leading = self.role.leading()?;
        let to = leading.hand_over?.to;
        let peer = self.peers.get(&to).filter(|peer| self.is_reachable(peer))?;
        let stands = peer.promised.node == to && peer.promised > leading.ballot();
        let sync = Duration::from_micros(peer.fitness.disk_us.into());
        stands.then(|| DISK_TIMEOUT.min(sync * SUCCESSOR_SYNCS))
    }

    /// Gives up a transfer that took too long, and looks for a better leader.
    pub(in crate::replica) fn tick_hand_over(&mut self, out: &mut Vec<Effect>) {
        let now = self.now;
        self.track_leader_failures();
        let extension = self.successor_extra_time().unwrap_or_default();
        let Role::Leading(leading) = &mut self.role else {
            return;
        };
        if let Some(LeaderTransfer { to, until, .. }) = leading.hand_over
            && now >= until.plus(extension)
        {
            leading.hand_over = None;
            self.leader_failures.record_failure(to, now);
            out.push(Effect::TransferFailed { to: Some(to) });
        }
        let settled = now >= leading.hand_over_after;
        let urgent = now >= leading.since.plus(TRANSFER_COOLDOWN_URGENT)
            && leading.hand_over_after == leading.since.plus(TRANSFER_COOLDOWN);
        let is_busy = leading.hand_over.is_some() || leading.ending.is_holding_proposals();
        if is_busy || !leading.is_first_entry_decided() || !(settled || urgent) {
            return;
        }
        if let Some((successor, reason)) = self.find_better_leader(settled) {
            self.begin_hand_over(successor, reason, out);
        }
    }

    fn find_better_leader(&self, settled: bool) -> Option<(NodeId, TransferReason)> {
        let mine = self.fitness();
        if (self.is_stopping || mine.space != DiskSpace::Enough)
            && let Some(successor) = self.fallback_successor()
        {
            let reason = if self.is_stopping {
                TransferReason::Stops
            } else {
                TransferReason::Space
            };
            return Some((successor, reason));
        }
        if self.config.is_draining(self.config.me())
            && let Some((successor, _)) = self.best_successor(|_| true)
            && (settled
                || !self
                    .leader_failures
                    .has_failed_recently(successor, self.now))
        {
            return Some((successor, TransferReason::Drains));
        }
        let faster = |peer: &Peer| mine.is_much_slower_than(peer.fitness);
        // If all disks become slow together, the last pongs do not show it yet. So the successor must
        // have stored what this disk hangs on.
        let needs_proof = self.disk.has_write_hang(self.now);
        if let Some((successor, _)) = self.best_successor(faster)
            && !self.could_pause_explain_disk_latency()
            && (!needs_proof || self.role.leading()?.follower_lag(successor) == Some(0))
        {
            return Some((successor, TransferReason::Disk));
        }
        let best = self
            .best_successor(|peer| !peer.fitness.is_much_slower_than(mine))?
            .0;
        let is_nearer =
            self.is_preferred_leader(best) && !self.is_preferred_leader(self.config.me());
        (settled && is_nearer).then_some((best, TransferReason::Location))
    }

    /// Tells the successor to take over once it has everything. Repeats the message with each ping
    /// round, since it may be lost.
    pub(in crate::replica) fn flush_hand_over(&mut self, out: &mut Vec<Effect>) {
        let now = self.now;
        let Role::Leading(leading) = &mut self.role else {
            return;
        };
        let ballot = leading.ballot();
        let Some(LeaderTransfer {
            to, notified_at, ..
        }) = leading.hand_over
        else {
            return;
        };
        let is_notified = notified_at.is_some_and(|at| now.since(at) < PING_INTERVAL);
        if is_notified || leading.follower_lag(to) != Some(0) {
            return;
        }
        if let Some(hand_over) = &mut leading.hand_over {
            hand_over.notified_at = Some(now);
        }
        out.push(Effect::send(to, Message::TakeOver { ballot }));
    }

    /// Stands for election at once, because the leader of `ballot` asks for it. Ignores a late
    /// message of an earlier leader, which this server no longer follows.
    pub(in crate::replica) fn on_take_over_request(
        &mut self,
        from: NodeId,
        ballot: Ballot,
        out: &mut Vec<Effect>,
    ) {
        let is_leader = ballot.node == from
            && ballot == self.election.freshest_beat().ballot
            && ballot == self.acceptor.promised();
        let is_free = match self.role {
            Role::Following | Role::Polling(_) => true,
            Role::Preparing(_) | Role::Leading(_) => false,
        };
        let is_able = self.fitness().is_fit() && self.can_campaign();
        if is_leader && is_free && is_able {
            self.become_candidate(out);
        }
    }
}
