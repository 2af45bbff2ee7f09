//! Pre-vote, prepare, and the step to leadership: Paxos Made Simple, §2.2, phase 1a.
//!
//! The pre-vote (Ongaro 2014, §9.6) changes no state. A server that was cut off asks before it
//! disturbs a working leader.
//!
//! A long promise comes in parts, and the candidate asks for one part at a time. On a link slower
//! than the pings, repeated requests would delay new ones. A part names the slots that it covers
//! instead of a part number, because a slot may be decided between two parts and leave the report.

use crate::base::ids::{Ballot, NodeId, Slot};
use crate::base::limits::{OPEN_SLOTS_MAX, PING_INTERVAL};
use crate::base::time::HostTime;
use crate::config::ElectionTimeout;
use crate::replica::message::Message;
use crate::replica::promise_quorum::{PromisePart, PromiseTally};
use crate::replica::{Effect, Replica, Role};
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use core::time::Duration;

/// A pre-vote: asks the voters whether they would promise a ballot.
#[derive(Clone, Debug)]
pub(in crate::replica) struct PreVoteRound {
    /// The first ballot that this pre-vote asked about. Answers for it and for later ballots count,
    /// even when the next question is already on its way, because a voter may be far away.
    ballot: Ballot,
    granted: BTreeSet<NodeId>,
    resend_at: HostTime,
    until: HostTime,
}

impl PreVoteRound {
    pub(in crate::replica) const fn new(ballot: Ballot, until: HostTime) -> Self {
        Self {
            ballot,
            granted: BTreeSet::new(),
            resend_at: HostTime::ZERO,
            until,
        }
    }

    pub(in crate::replica) const fn deadline(&self) -> HostTime {
        self.until
    }

    /// When it has to act next.
    pub(in crate::replica) fn wake_at(&self) -> HostTime {
        self.resend_at.min(self.until)
    }
}

/// A candidate that gathers promises.
#[derive(Clone, Debug)]
pub(in crate::replica) struct Preparing {
    tally: PromiseTally,
    ballot: Ballot,
    /// When it last made progress: it stood, its own promise became durable, a voter began to write
    /// one, or a part of one arrived.
    progress_at: HostTime,
    /// The last time at which promises could still come. A moment of silence does not end the
    /// attempt.
    open_at: HostTime,
    /// When the prepare was sent. The promises confirm the time since then.
    sent: HostTime,
    retries: BTreeMap<NodeId, PrepareRetry>,
    /// While the next part of a promise may arrive, which is for twice the time that the last part
    /// took.
    parts_until: HostTime,
}

/// When a voter was asked, and how long to wait before asking again: twice what its last part took,
/// doubled after each try without an answer. On a slow link a part may wait behind repeated
/// answers.
#[derive(Clone, Copy, Debug)]
struct PrepareRetry {
    first: HostTime,
    last: HostTime,
    pause: Duration,
}

impl Preparing {
    pub(in crate::replica) const fn ballot(&self) -> Ballot {
        self.ballot
    }

    pub(in crate::replica) const fn last_progress_at(&self) -> HostTime {
        self.progress_at
    }

    const fn record_progress(&mut self, now: HostTime) {
        self.progress_at = now;
        self.open_at = now;
    }

    /// Notes that a voter has raised its promise to `ballot`. Its disk may have been busy with another
    /// promise until now, so the wait for it begins again (rule 48).
    pub(in crate::replica) fn on_promise_begun(&mut self, ballot: Ballot, now: HostTime) {
        if ballot == self.ballot {
            self.record_progress(now);
        }
    }

    /// Whether promises may still come, or could within the last 3 T_e.
    pub(super) fn is_awaiting_promises(&self, now: HostTime, timeout: ElectionTimeout) -> bool {
        now.since(self.open_at) < timeout.silence_max()
    }

    /// Whether the next part of a promise may be on its way.
    pub(in crate::replica) fn is_receiving_promise_parts(&self, now: HostTime) -> bool {
        now < self.parts_until
    }

    /// Forgets the answers of a voter that restarted.
    pub(in crate::replica) fn discard_voter_promise(&mut self, voter: NodeId) {
        self.tally.discard_voter_promise(voter);
        self.retries.remove(&voter);
    }

    /// The first slot that `voter` is to report, if it is time to ask it, or to ask it again. Only
    /// a voter that `has_promised` may be sending a long report, so only for it the pause doubles.
    fn schedule_prepare_if_due(
        &mut self,
        voter: NodeId,
        has_promised: bool,
        now: HostTime,
    ) -> Option<Slot> {
        let missing = self.tally.first_missing_slot(voter)?;
        let retry = match self.retries.get(&voter) {
            None => PrepareRetry {
                first: now,
                last: now,
                pause: PING_INTERVAL,
            },
            Some(retry) if now.since(retry.last) >= retry.pause => PrepareRetry {
                last: now,
                pause: retry.pause * if has_promised { 2 } else { 1 },
                ..*retry
            },
            Some(_) => return None,
        };
        self.retries.insert(voter, retry);
        Some(missing)
    }

    /// The first slot that `voter` is to report next, after a part of its promise arrived.
    fn schedule_next_promise_part(&mut self, voter: NodeId, now: HostTime) -> Option<Slot> {
        let missing = self.tally.first_missing_slot(voter)?;
        let took = self.retries.get(&voter).map(|retry| now.since(retry.first));
        let pause = PING_INTERVAL.max(took.unwrap_or_default() * 2);
        let first = now;
        let last = now;
        self.retries
            .insert(voter, PrepareRetry { first, last, pause });
        self.parts_until = self.parts_until.max(now.plus(pause));
        Some(missing)
    }

    fn prepare_message(&self, to: NodeId, from: Option<Slot>, goes_on: bool) -> Effect {
        let ballot = self.ballot;
        Effect::send(
            to,
            Message::Prepare {
                ballot,
                from,
                goes_on,
            },
        )
    }
}

impl Replica {
    /// Sends a pre-vote to all voters, and repeats it later. A message may be lost, or arrive
    /// before a voter suspects the leader.
    pub(in crate::replica) fn send_pre_votes(&mut self, out: &mut Vec<Effect>) {
        let ballot = self.next_ballot();
        let Role::Polling(polling) = &mut self.role else {
            return;
        };
        polling.resend_at = self.now.plus(PING_INTERVAL * 2);
        let decided = self.log.decided();
        for to in self.config.voters() {
            out.push(Effect::send(to, Message::PreVote { ballot, decided }));
        }
        self.on_pre_vote_reply(self.config.me(), ballot, true, Ballot::ZERO, out);
    }

    pub(in crate::replica) fn on_pre_vote(
        &mut self,
        from: NodeId,
        ballot: Ballot,
        decided: Slot,
        out: &mut Vec<Effect>,
    ) {
        let lag = self.log.decided().get().saturating_sub(decided.get());
        let is_close = usize::try_from(lag).is_ok_and(|lag| lag <= OPEN_SLOTS_MAX);
        // A leader that needs the vote of a server without disk space could decide nothing.
        let granted = !self.is_disk_full()
            && ballot.node == from
            && ballot.epoch == self.config.epoch()
            && !self.is_between_epochs()
            && ballot > self.acceptor.promised()
            && !self.is_leader_with_quorum()
            && self.election.is_leader_suspected(self.now)
            && is_close;
        let promised = self.acceptor.promised();
        let message = Message::PreVoteReply {
            ballot,
            granted,
            promised,
        };
        out.push(Effect::send(from, message));
    }

    pub(in crate::replica) fn on_pre_vote_reply(
        &mut self,
        from: NodeId,
        ballot: Ballot,
        granted: bool,
        promised: Ballot,
        out: &mut Vec<Effect>,
    ) {
        self.acceptor.observe_ballot(promised);
        let quorum = self.config.quorum();
        let Role::Polling(polling) = &mut self.role else {
            return;
        };
        if ballot < polling.ballot || !granted || !self.config.is_voter(from) {
            return;
        }
        polling.granted.insert(from);
        if polling.granted.len() >= quorum && self.can_campaign() {
            self.become_candidate(out);
        }
    }

    /// The lowest ballot that this server may stand with, as far as it knows.
    pub(in crate::replica) fn next_ballot(&self) -> Ballot {
        let highest = Ballot {
            epoch: self.config.epoch(),
            ..self.acceptor.highest_seen_ballot()
        };
        highest.next_for(self.config.me())
    }

    /// Stands for election without a pre-vote. Pre-votes only prevent disturbance (rule 27) and
    /// safety must not depend on them, so the exhaustive search of small cases lets any server
    /// stand at any time.
    pub fn campaign_without_pre_vote(&mut self, out: &mut Vec<Effect>) {
        if !self.is_leader() && self.can_campaign() {
            self.become_candidate(out);
        }
    }

    /// Whether this server can stand: it may lead, no promise is on its way to the disk, and its
    /// epoch is not over.
    pub(in crate::replica) fn can_campaign(&self) -> bool {
        let may_lead = self.config.can_lead(self.config.me());
        may_lead && !self.acceptor.is_writing_superblock() && !self.is_between_epochs()
    }

    /// Becomes a candidate. Its own promise is durable before its first message, so no round is
    /// used twice, even across a crash.
    pub(in crate::replica) fn become_candidate(&mut self, out: &mut Vec<Effect>) {
        let ballot = self.next_ballot();
        self.acceptor.promise(ballot, out);
        self.role = Role::Preparing(Preparing {
            tally: PromiseTally::new(ballot, self.config.quorum(), self.log.decided().next()),
            ballot,
            progress_at: self.now,
            open_at: self.now,
            sent: self.now,
            retries: BTreeMap::new(),
            parts_until: self.now,
        });
    }

    /// Sends the prepares (phase 1a) once the own promise, which counts as the first one, is
    /// durable.
    pub(in crate::replica) fn begin_prepare_phase(&mut self, out: &mut Vec<Effect>) {
        if let Role::Preparing(preparing) = &mut self.role {
            preparing.sent = self.now;
            preparing.record_progress(self.now);
        }
        self.send_prepares(out);

        let piece = self.build_promise_part(self.log.decided().next(), usize::MAX);
        self.on_promise(self.config.me(), self.acceptor.promised(), piece, out);
    }

    /// Sends the prepares (phase 1a) to all voters, and repeats them with the ping rounds: one may
    /// be lost, or dropped by a voter that is writing another promise. While promises may still
    /// come, the message also tells the voters to wait. Otherwise a voter behind a slow link or
    /// disk would stand itself, and the election would start again.
    pub(in crate::replica) fn send_prepares(&mut self, out: &mut Vec<Effect>) {
        let is_open = matches!(&self.role, Role::Preparing(own) if self.can_expect_promises(own));
        let Role::Preparing(preparing) = &mut self.role else {
            return;
        };
        if is_open {
            preparing.open_at = self.now;
        }
        if self.acceptor.is_writing_superblock() {
            return;
        }
        let goes_on = preparing.is_awaiting_promises(self.now, self.election.timeout);
        for to in self.config.voters() {
            let peer = self.peers.get(&to);
            let has_promised = peer.is_some_and(|peer| peer.promised >= preparing.ballot);
            let first_slot = preparing.schedule_prepare_if_due(to, has_promised, self.now);
            if first_slot.is_some() || goes_on {
                out.push(preparing.prepare_message(to, first_slot, goes_on));
            }
        }
    }

    pub(in crate::replica) fn on_promise(
        &mut self,
        from: NodeId,
        ballot: Ballot,
        piece: PromisePart,
        out: &mut Vec<Effect>,
    ) {
        let now = self.now;
        let role = core::mem::replace(&mut self.role, Role::Following);
        let Role::Preparing(mut preparing) = role else {
            self.role = role;
            return;
        };
        let counts = self.config.is_voter(from) && !self.is_between_epochs();
        if preparing.ballot != ballot || !counts {
            self.role = Role::Preparing(preparing);
            return;
        }
        let is_news = preparing.tally.add_part(from, piece);
        if from != self.config.me() {
            preparing.record_progress(now);
            if is_news && let Some(next) = preparing.schedule_next_promise_part(from, now) {
                out.push(preparing.prepare_message(from, Some(next), true));
            }
        }
        let Preparing { mut tally, .. } = preparing;
        // This server may have learned more since its own promise.
        let own = self.build_promise_part(self.log.decided().next(), usize::MAX);
        tally.add_part(self.config.me(), own);
        match tally.try_into_quorum() {
            Ok(evidence) => self.become_leader(&evidence, preparing.sent, out),
            Err(tally) => self.role = Role::Preparing(Preparing { tally, ..preparing }),
        }
    }

    pub(in crate::replica) fn on_nack(
        &mut self,
        from: NodeId,
        ballot: Ballot,
        promised: Ballot,
        missing: Slot,
        out: &mut Vec<Effect>,
    ) {
        self.acceptor.observe_ballot(promised);
        let own = match &self.role {
            Role::Preparing(preparing) => preparing.ballot,
            Role::Leading(leading) => leading.ballot(),
            Role::Following | Role::Polling(_) => return,
        };
        if ballot != own {
            return;
        }
        if promised > own {
            self.become_follower(out);
        } else if self.is_leader() {
            self.rewind_follower(from, missing, out);
        }
    }
}

#[cfg(test)]
mod tests;
