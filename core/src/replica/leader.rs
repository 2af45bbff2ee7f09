//! The leader: proposing, replication, commit.

pub(super) mod agreed_clock;
mod batching;
mod deferred_accepts;
mod forward;
mod higher_ballot;
mod proposal_queue;
pub(super) mod read_index;
mod replication;
pub mod transfer;

use super::acceptor::deferral::Deferral;
use super::clock_skew::SkewDetector;
use super::epochs::EpochEndPhase;
use super::leader_fitness::DiskSpace;
use super::log::MemoryLog;
use super::message::LeaderBeat;
use super::promise_quorum::{PromiseQuorum, quorum_value};
use super::{Effect, Replica, ReplicaBounds, Role};
use crate::base::ids::{Ballot, NodeId, RecordNo, Slot, TraceId};
use crate::base::limits::{COMMIT_STALL, DISK_TIMEOUT, ELECTION_TIMEOUT_MIN, GROUP_ENTRIES_MAX};
use crate::base::time::{ClusterTime, HostTime};
use crate::config::{Config, ElectionTimeout};
use crate::entry::{Entry, EntryKind};
use agreed_clock::AgreedClock;
use alloc::boxed::Box;
use alloc::collections::{BTreeMap, VecDeque};
use alloc::vec::Vec;
use batching::BatchingStats;
use bytes::Bytes;
use core::time::Duration;
use higher_ballot::HigherPromise;
pub(super) use proposal_queue::LaneAndCost;
use proposal_queue::ProposalQueue;
use replication::FollowerProgress;
use transfer::{LeaderTransfer, TRANSFER_COOLDOWN};

/// A proposed slot that is not decided.
#[derive(Clone, Debug)]
struct ProposedSlot {
    slot: Slot,
    since: HostTime,
    /// Since when it is the lowest undecided slot.
    oldest_since: HostTime,
    bytes: usize,
    /// The trace identifiers of the requests in it, as far as they have any.
    traces: Vec<TraceId>,
}

/// An accept of the leader itself that is not durable.
#[derive(Clone, Copy, Debug)]
struct UnsyncedAccept {
    record: RecordNo,
    slot: Slot,
    at: HostTime,
}

/// A leader. Only a [`PromiseQuorum`] makes one.
#[derive(Clone, Debug)]
pub(super) struct LeaderState {
    ballot: Ballot,
    base: Slot,
    pub(super) since: HostTime,
    /// The slot of this ballot's `LeaderStart`. Reads wait until it is decided.
    start: Slot,
    /// The next slot to propose.
    next: Slot,
    commit: Slot,
    /// The leader's own accepts that are not durable. Its vote counts after its own sync.
    unsynced: VecDeque<UnsyncedAccept>,
    local_acked: Slot,
    proposed: VecDeque<ProposedSlot>,
    proposed_bytes: usize,
    progress: BTreeMap<NodeId, FollowerProgress>,
    queue: ProposalQueue,
    batching: BatchingStats,
    deferral: Deferral,
    /// Whether the node wants an entry even without commands, because agreed time must be written.
    needs_entry: bool,
    /// A command for the end of the next entry, which is no reason to write one.
    entry_note: Option<Bytes>,
    /// Whether the node has decided entries to apply first.
    is_held: bool,
    /// Since when commands wait, and no entry could be proposed.
    blocked_since: Option<HostTime>,
    pub(super) clock: AgreedClock,
    pub(super) skew: SkewDetector,
    /// The progress in ending the epoch.
    pub(super) ending: EpochEndPhase,
    /// How long the leader serves after the next failed attempt to end the epoch.
    pub(super) ending_backoff: Duration,
    /// The leader transfer in progress.
    pub(super) hand_over: Option<LeaderTransfer>,
    /// When the leader next looks for a better one.
    pub(super) hand_over_after: HostTime,
    outranked: Option<HigherPromise>,
    /// How long a proposal may stay open, or unsynced here.
    stall_after: Duration,
    timeout: ElectionTimeout,
    beats: u64,
    first_round: u64,
    confirmed_round: u64,
}

impl LeaderState {
    /// The number of commands that wait for a slot.
    pub(super) const fn queued_command_count(&self) -> usize {
        self.queue.len()
    }

    fn new(
        evidence: &PromiseQuorum,
        peers: impl Iterator<Item = NodeId>,
        clock: AgreedClock,
        since: HostTime,
        round: u64,
    ) -> Self {
        let base = evidence.base_slot();
        let progress = |peer| (peer, FollowerProgress::starting_at(base.next()));
        Self {
            ballot: evidence.ballot(),
            base,
            since,
            start: Slot::new(u64::MAX),
            next: base.next(),
            commit: base,
            unsynced: VecDeque::new(),
            local_acked: base,
            proposed: VecDeque::new(),
            proposed_bytes: 0,
            progress: peers.map(progress).collect(),
            queue: ProposalQueue::default(),
            batching: BatchingStats::default(),
            deferral: Deferral::default(),
            needs_entry: false,
            entry_note: None,
            is_held: false,
            blocked_since: None,
            clock,
            skew: SkewDetector::new(since),
            ending: EpochEndPhase::NotBefore(since),
            ending_backoff: Duration::ZERO,
            hand_over: None,
            hand_over_after: since.plus(TRANSFER_COOLDOWN),
            outranked: None,
            stall_after: COMMIT_STALL,
            timeout: ElectionTimeout::default(),
            beats: 0,
            first_round: round + 1,
            confirmed_round: 0,
        }
    }

    pub(super) fn set_election_timeout(&mut self, timeout: ElectionTimeout) {
        self.timeout = timeout;
        self.stall_after = self.stall_after.max(timeout.extend(COMMIT_STALL));
        self.clock.set_election_timeout(timeout);
        self.skew.set_election_timeout(timeout);
    }

    pub(super) const fn ballot(&self) -> Ballot {
        self.ballot
    }

    pub(super) const fn base_slot(&self) -> Slot {
        self.base
    }

    pub(super) const fn commit_slot(&self) -> Slot {
        self.commit
    }

    pub(super) const fn first_ping_round(&self) -> u64 {
        self.first_round
    }

    pub(super) const fn confirmed_round(&self) -> u64 {
        self.confirmed_round
    }

    /// Whether this ballot's first own entry is decided. Before that, the leader may not know of
    /// everything that was decided earlier.
    pub(super) fn is_first_entry_decided(&self) -> bool {
        self.commit >= self.start
    }

    pub(super) fn agreed_time(&mut self, now: HostTime) -> ClusterTime {
        self.clock.read(now)
    }

    pub(super) fn beat(&mut self, now: HostTime) -> LeaderBeat {
        self.beats += 1;
        LeaderBeat {
            ballot: self.ballot,
            beat: self.beats,
            stamp: self.clock.read(now),
        }
    }

    pub(super) fn confirm_round(&mut self, round: u64, sent: HostTime, now: HostTime) {
        assert!(
            round > self.confirmed_round,
            "rounds are confirmed in order"
        );
        self.confirmed_round = round;
        self.clock.on_round_confirmed(sent, now);
    }

    pub(super) fn on_local_durable(&mut self, through: RecordNo) {
        while let Some(own) = self.unsynced.pop_front_if(|own| own.record <= through) {
            self.local_acked = self.local_acked.max(own.slot);
        }
    }

    /// When a quorum last answered, as far as this leader knows. The promises that elected it count
    /// as such an answer, however long they took.
    fn quorum_answered_at(&self) -> HostTime {
        self.clock.confirmed_at().max(self.since)
    }

    /// Whether a quorum answered lately and proposals are decided (rule 26).
    pub(super) fn has_quorum(&self, now: HostTime) -> bool {
        now.since(self.quorum_answered_at()) <= self.timeout.get() * 2 && !self.is_stalled(now)
    }

    /// Whether proposals are no longer decided, or the leader's own disk hangs. In the second case
    /// followers may still decide what is proposed, but nothing new is proposed.
    fn is_stalled(&self, now: HostTime) -> bool {
        let open = self.proposed.front().map(|first| first.oldest_since);
        let own = self.unsynced.front().map(|first| first.at);
        open.into_iter()
            .chain(own)
            .any(|at| now.since(at) > self.stall_after)
    }

    fn must_step_down(&self, now: HostTime, log: &MemoryLog) -> bool {
        let has_hole = log.decided() < self.base;
        now.since(self.quorum_answered_at()) > self.timeout.silence_max()
            || self.is_stalled(now)
            || has_hole && now.since(self.since) > self.timeout.extend(COMMIT_STALL)
    }

    /// Whether another slot may be proposed. Nothing is proposed beyond the window, without a
    /// majority, during a leader transfer, or while the epoch ends.
    fn can_propose(&self, now: HostTime, bounds: &ReplicaBounds) -> bool {
        !self.is_held
            && self.hand_over.is_none()
            && !self.ending.is_holding_proposals()
            && self.has_quorum(now)
            && self.proposed.len() < bounds.open_slots
            && self.proposed_bytes < bounds.open_bytes
    }

    fn on_proposed(&mut self, slot: Slot, record: RecordNo, bytes: usize, at: HostTime) {
        assert!(slot == self.next, "slots are proposed in a row");
        self.next = slot.next();
        self.proposed.push_back(ProposedSlot {
            slot,
            since: at,
            oldest_since: at,
            bytes,
            traces: Vec::new(),
        });
        self.proposed_bytes += bytes;
        self.unsynced.push_back(UnsyncedAccept { record, slot, at });
    }

    /// The slot up to which `node` has acknowledged the log of this ballot. Zero for a server that
    /// lost data.
    pub(super) fn acked_slot(&self, node: NodeId, me: NodeId) -> Slot {
        if node == me {
            return self.local_acked;
        }
        let progress = self.progress.get(&node);
        let counts = progress.filter(|progress| !progress.reverted);
        counts.map(|progress| progress.acked).unwrap_or_default()
    }

    /// The last slot that was proposed.
    pub(super) const fn last_proposed(&self) -> Slot {
        self.next.before()
    }

    /// Adds new members to those that get the log, and removes those that are gone.
    pub(super) fn update_peers(&mut self, all: &[NodeId]) {
        self.progress.retain(|node, _| all.contains(node));
        for node in all {
            let fresh = || FollowerProgress::starting_at(self.next);
            self.progress.entry(*node).or_insert_with(fresh);
        }
    }

    /// The slot up to which a quorum has made the log durable under this ballot. Only
    /// acknowledgements of this ballot count, because an older entry that a quorum holds may still
    /// be replaced (Ongaro 2014, figure 3.7).
    fn quorum_acked_slot(&self, config: &Config) -> Slot {
        let acked = config
            .voters()
            .map(|voter| self.acked_slot(voter, config.me()));
        let mut acked: Vec<Slot> = acked.collect();
        acked.push(self.local_acked);
        quorum_value(&mut acked, config.quorum())
    }

    /// Commits up to `commit`. The stall timer of the next open slot starts again: a long log that
    /// a new leader proposes again takes its time on slow links, but it makes progress.
    fn commit_upto(&mut self, commit: Slot, now: HostTime, out: &mut Vec<Effect>) {
        assert!(commit >= self.commit, "a commit is for ever");
        assert!(commit < self.next, "only what was proposed commits");
        self.commit = commit;
        while let Some(first) = self.proposed.pop_front_if(|first| first.slot <= commit) {
            let took = now.since(first.since);
            self.batching.on_decided(took);
            out.push(Effect::Decided {
                slot: first.slot,
                took,
                traces: first.traces,
            });
            self.proposed_bytes -= first.bytes;
        }
        if let Some(first) = self.proposed.front_mut() {
            first.oldest_since = first.oldest_since.max(now);
        }
    }

    pub(super) fn audit(&self, log: &MemoryLog) -> Result<(), &'static str> {
        if self.commit >= self.next {
            return Err("a leader committed what it did not propose");
        }
        if log.decided() > self.commit {
            return Err("more is decided at the leader than it committed");
        }
        let foreign = |(slot, open): (Slot, &super::log::OpenSlot)| {
            slot > self.base && open.ballot.is_some_and(|ballot| ballot != self.ballot)
        };
        if log.open_slots().any(foreign) {
            return Err("a leader holds another ballot's value above its base");
        }
        Ok(())
    }
}

impl Replica {
    /// The slot up to which this server knows that everything is decided. A leader may know it
    /// before it has the values.
    pub(super) fn commit_slot(&self) -> Slot {
        let commit = self.role.leading().map(LeaderState::commit_slot);
        commit.unwrap_or_default().max(self.log.decided())
    }

    /// Whether this server leads and made the entry of `slot`. Of all servers that apply an entry
    /// at most one says so, which lets it report the entry once. None does if the leader changes
    /// first.
    pub fn is_proposer_of(&self, slot: Slot) -> bool {
        let leading = self.role.leading();
        leading.is_some_and(|leading| slot > leading.start)
    }

    /// Since when this server leads, if it does.
    pub(crate) fn leading_since(&self) -> Option<HostTime> {
        self.role.leading().map(|leading| leading.since)
    }

    /// Agreed time at `now`, if this server leads.
    pub fn leader_time(&mut self, now: HostTime) -> Option<ClusterTime> {
        match &mut self.role {
            Role::Leading(leading) => Some(leading.agreed_time(now)),
            Role::Following | Role::Polling(_) | Role::Preparing(_) => None,
        }
    }

    /// The agreed time that was last read, and when it was read, if this server leads.
    pub fn last_leader_time(&self) -> Option<(ClusterTime, HostTime)> {
        self.role.leading().map(|leading| leading.clock.last_read())
    }

    /// Asks for an entry at the next flush, even without commands, because a deadline is due.
    pub fn request_time_entry(&mut self) {
        if let Role::Leading(leading) = &mut self.role {
            leading.needs_entry = true;
        }
    }

    /// Replaces the command that the next entry of commands gets at its end, and returns the one
    /// that no entry has taken. Unlike a proposal it waits in no queue, and no other leader gets it.
    /// Its entry has a later stamp than all before, even if agreed time stands still.
    pub(crate) fn replace_entry_note(&mut self, note: Option<Bytes>) -> Option<Bytes> {
        match &mut self.role {
            Role::Leading(leading) => core::mem::replace(&mut leading.entry_note, note),
            Role::Following | Role::Polling(_) | Role::Preparing(_) => note,
        }
    }

    /// Keeps commands in the queue while the node is behind with applying the log. In the log a flood
    /// would be ahead of all later commands, and in the queue it is not.
    pub(crate) fn set_proposals_held(&mut self, is_held: bool) {
        if let Role::Leading(leading) = &mut self.role {
            leading.is_held = is_held;
        }
    }

    /// Begins to lead after phase 1. Proposes again what may have been chosen, then this ballot's
    /// first own entry.
    pub(super) fn become_leader(
        &mut self,
        evidence: &PromiseQuorum,
        sent: HostTime,
        out: &mut Vec<Effect>,
    ) {
        if self.is_disk_full() {
            return self.become_follower(out); // it could not write its first entry
        }
        assert!(
            self.log.decided() <= evidence.base_slot(),
            "a leader's base is all that it knows to be decided"
        );
        let stamp = evidence
            .start_time()
            .max(self.election.latest_decided_stamp());
        let clock = AgreedClock::new(stamp, sent, self.now);
        let peers = self.config.peers();
        let mut leading = LeaderState::new(evidence, peers, clock, self.now, self.rounds.round());
        leading.set_election_timeout(self.config.election_timeout());
        for peer in self.peers.values_mut() {
            peer.confirmed = 0;
        }
        if let Some(source) = evidence.most_complete_voter() {
            self.catchup.on_peer_decided(source, evidence.base_slot());
        }
        self.role = Role::Leading(Box::new(leading));
        self.log.drop_accepted_above(evidence.last_slot());
        for entry in evidence.entries_to_repropose() {
            self.propose_entry(entry.clone(), out);
        }
        let ends = evidence.entries_to_repropose().last().map(Entry::kind) == Some(EntryKind::Stop);
        let start = (!ends).then(|| {
            let start = Entry::leader_start(evidence.ballot(), stamp, &self.start_note);
            self.propose_entry(start, out)
        });
        if let Role::Leading(leading) = &mut self.role {
            match start {
                Some(start) => leading.start = start,
                None => leading.ending = EpochEndPhase::StopSignProposed,
            }
        }
        self.start_ping_round(out);
        self.flush_replication(out);
        self.report_leader_change(out);
    }

    /// Proposes `entry` for the next slot (phase 2a). The leader is its own first acceptor.
    pub(super) fn propose_entry(&mut self, entry: Entry, out: &mut Vec<Effect>) -> Slot {
        let Role::Leading(leading) = &self.role else {
            return Slot::new(0);
        };
        let ballot = leading.ballot;
        let base = leading.base;
        let slot = leading.next;
        let bytes = entry.bytes().len();
        let record = self.accept_entry(ballot, base, slot, entry, out);
        if let Role::Leading(leading) = &mut self.role {
            leading.on_proposed(slot, record, bytes, self.now);
        }
        slot
    }

    /// Proposes a group of entries. One group at a time goes to the leader's own disk, so commands
    /// that arrive during a sync share the next one (natural batching).
    pub(super) fn flush_proposals(
        &mut self,
        lane_and_cost: LaneAndCost<'_>,
        out: &mut Vec<Effect>,
    ) {
        self.assign_proposals_to_lanes(lane_and_cost, out);
        for proposed in 0..GROUP_ENTRIES_MAX {
            let Role::Leading(leading) = &mut self.role else {
                return;
            };
            let has_work = leading.needs_entry || !leading.queue.is_empty();
            let may = leading.can_propose(self.now, &self.bounds) && self.space != DiskSpace::Full;
            let gathers = proposed == 0 && leading.batching_deadline(self.now).is_some();
            if !has_work || !may || leading.unsynced.len() > proposed || gathers {
                if !leading.queue.is_empty() {
                    leading.blocked_since.get_or_insert(self.now);
                }
                return;
            }
            let blocked_since = leading.blocked_since.take();
            let was_stalled =
                blocked_since.is_some_and(|at| self.now.since(at) >= ELECTION_TIMEOUT_MIN);
            let most = self.bounds.entry_commands;
            let (mut builder, traces) = leading.queue.take_entry_batch(most, was_stalled);
            if builder.is_empty() && !leading.needs_entry {
                return;
            }
            leading.needs_entry = false;
            leading.batching.on_proposed(builder.len());
            let streak_min = self.bounds.streak_to_defer;
            leading
                .deferral
                .on_accepted(leading.next, self.now, streak_min);
            if leading
                .entry_note
                .take_if(|note| builder.push(note))
                .is_some()
            {
                leading.clock.leave_last_stamp();
            }
            let stamp = leading.clock.read(self.now);
            self.propose_entry(builder.finish(EntryKind::Batch, stamp), out);
            if let Role::Leading(leading) = &mut self.role
                && let Some(last) = leading.proposed.back_mut()
            {
                last.traces = traces;
            }
        }
    }

    pub(super) fn advance_commit(&mut self, out: &mut Vec<Effect>) {
        let Role::Leading(leading) = &mut self.role else {
            return;
        };
        let reached = leading.quorum_acked_slot(&self.config);
        if reached > leading.commit {
            leading.commit_upto(reached, self.now, out);
        }
        let commit = leading.commit;
        let ballot = leading.ballot;
        self.decide_upto(commit, ballot);
        // Slots that this server learned as decided before it led, above a gap, are decided with
        // it.
        let decided = self.log.decided();
        if let Role::Leading(leading) = &mut self.role
            && decided > leading.commit
            && decided < leading.next
        {
            leading.commit_upto(decided, self.now, out);
        }
    }

    pub(super) fn tick_leader(&mut self, out: &mut Vec<Effect>) {
        let waits_for_disk = self.is_leader() && self.quorum_needs_slow_disk();
        let Role::Leading(leading) = &mut self.role else {
            return;
        };
        leading.stall_after = if waits_for_disk {
            DISK_TIMEOUT
        } else {
            leading.timeout.extend(COMMIT_STALL)
        };
        if leading.is_stalled(self.now) {
            self.election.defer_to_other_candidates(self.now);
        }
        if leading.must_step_down(self.now, &self.log) {
            return self.become_follower(out);
        }
        self.check_clock_skew(out);
    }
}
