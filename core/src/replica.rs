//! Multi-Paxos over opaque entries.
//!
//! This module orders bytes. It does not know that they are commands on locks.
//!
//! ```text
//!             no beat for T_e            quorum of grants,          quorum of promises
//!  Following ----------------> Polling ------------------> Preparing ------------------> Leading
//!      ^                          |     own promise durable     |                            |
//!      '--------------------------'-----------------------------'----------------------------'
//!            a fresher beat, a higher ballot, no quorum in time
//! ```
//! | module | contents |
//! |---|---|
//! | `effect` | the actions that a replica asks its host for |
//! | `message`, `durable_state` | the messages between servers, and what a server stores durably |
//! | `acceptor` | promises and accepts (Paxos Made Simple, §2.2, phases 1b and 2b) |
//! | `acceptor::deferred_sync` | records that wait for a larger sync |
//! | `acceptor::deferral` | whether the work of a spare follower may wait |
//! | `acceptor::serial_load` | whether one server's clients send one command at a time |
//! | `election` | when to suspect a leader, and which server stands first |
//! | `election::candidate` | pre-vote, prepare, and the choice of values (phases 1a and 2a) |
//! | `promise_quorum` | the only place where votes become evidence |
//! | `leader` | proposing, replication, commit |
//! | `leader::agreed_clock` | agreed time |
//! | `leader::deferred_accepts` | batches for followers without requests |
//! | `leader::transfer` | leader transfer |
//! | `leader_fitness` | which server is best suited to lead |
//! | `epochs` | the change from one set of voters to the next |
//! | `heartbeats` | pings: failure detection, confirmation of reads and of time |
//! | `clock_skew` | alarms about wrong clocks |
//! | `log` | accepted and decided entries |
//! | `catchup` | fetching and sending decided entries |
//! | `snapshot_transfer` | fetching and sending snapshots |
//! | `size_limits`, `queue_usage` | the limits of the queues, and how full they are |

mod acceptor;
mod catchup;
mod clock_skew;
pub mod durable_state;
mod effect;
mod election;
mod epochs;
mod heartbeats;
pub mod leader;
pub mod leader_fitness;
mod log;
pub mod message;
pub mod promise_quorum;
mod queue_usage;
mod size_limits;
mod snapshot_transfer;

pub use effect::{DurabilityBarrier, Effect, FetchedChunk};
pub use log::LogWindow;
pub use queue_usage::QueueUsage;
pub use size_limits::ReplicaBounds;

use crate::base::collections::fair_queue::Lane;
use crate::base::ids::{Ballot, Boot, NodeId, RecordNo, Seed, Slot};
use crate::base::rng::Rng;
use crate::base::time::{ClusterTime, HostTime};
use crate::config::{Config, SharedConfig};
use crate::entry::{Entry, LeadershipStart};
use acceptor::deferred_sync::DeferredSync;
use acceptor::durable_slot::DurableSlot;
use acceptor::serial_load::SerialLoad;
use acceptor::{AcceptHeader, Acceptor};
use alloc::boxed::Box;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use bytes::Bytes;
use catchup::CatchUp;
use durable_state::RecoveredState;
use election::ElectionState;
use election::candidate::{PreVoteRound, Preparing};
use epochs::EpochChange;
use heartbeats::{PingRounds, Pong};
use leader::read_index::ReadQueue;
use leader::transfer::LeaderFailures;
use leader::{LaneAndCost, LeaderState};
use leader_fitness::{DiskLatency, DiskSpace, Fitness};
use log::MemoryLog;
use message::{Message, Proposal, StateDigest};
use promise_quorum::PromisePart;
use snapshot_transfer::SnapshotTransfer;

/// What this server knows of a peer.
#[derive(Clone, Debug, Default)]
struct Peer {
    /// The latest start that this server heard of.
    boot: Boot,
    /// The highest ping round of this server that the peer answered while it had promised no ballot
    /// above this server's.
    confirmed: u64,
    /// When it last answered a ping.
    last_pong_at: Option<HostTime>,
    /// Whether the connection broke since then. If so, its silence is no pause.
    is_disconnected: bool,
    /// The highest ballot that it reported as promised.
    promised: Ballot,
    /// The slot up to which its log is decided and durable.
    decided: Slot,
    /// Its fitness to lead, as reported.
    fitness: Fitness,
}

#[derive(Clone, Debug)]
enum Role {
    Following,
    Polling(PreVoteRound),
    Preparing(Preparing),
    Leading(Box<LeaderState>),
}

impl Role {
    /// The leader's state, if this server leads.
    fn leading(&self) -> Option<&LeaderState> {
        match self {
            Self::Leading(leading) => Some(leading),
            Self::Following | Self::Polling(_) | Self::Preparing(_) => None,
        }
    }
}

/// One server's part in Multi-Paxos.
#[derive(Clone, Debug)]
pub struct Replica {
    config: Config,
    rng: Rng,
    now: HostTime,
    role: Role,
    acceptor: Acceptor,
    log: MemoryLog,
    bounds: ReplicaBounds,
    /// The last record that was appended, and the last that is known to be durable.
    records: RecordNo,
    durable: RecordNo,
    durable_slot: DurableSlot,
    deferred: DeferredSync,
    serial_load: SerialLoad,
    peers: BTreeMap<NodeId, Peer>,
    election: ElectionState,
    leader_failures: LeaderFailures,
    rounds: PingRounds,
    /// The digest of this server's state, sent with pings so that peers can compare it with theirs.
    digest: Option<StateDigest>,
    reads: ReadQueue,
    catchup: CatchUp,
    transfer: SnapshotTransfer,
    /// Proposals on their way to the leader, gathered until the next flush.
    forwards: Vec<Proposal>,
    /// The payload of this server's `LeaderStart` entries. Only the machine understands it.
    start_note: Bytes,
    /// Free space and latency of this server's disk.
    space: DiskSpace,
    disk: DiskLatency,
    epoch_change: EpochChange,
    /// Whether this server was asked to stop. It then hands its lead over.
    is_stopping: bool,
    /// The ballot of the leader that the host was told last. A leader that was elected again has a
    /// new ballot and is reported again.
    reported_ballot: Option<Ballot>,
}

impl Replica {
    /// Creates a replica from what the disk remembers. `seed` randomizes the election timeouts.
    pub fn boot(
        mut config: Config,
        recovered: RecoveredState,
        seed: Seed,
        start_note: Bytes,
        now: HostTime,
    ) -> Self {
        // If the log has no accept left, the server may have followed the leader that it promised.
        let followed = recovered.followed.unwrap_or(recovered.promised);
        if let Some(membership) = recovered.membership {
            config = Config::with_membership(config.me(), config.shared().clone(), membership);
        }
        // A leader of an earlier epoch does not count: the quorums of two epochs need not
        // intersect.
        let followed = followed.max(Ballot::epoch_floor(config.epoch()));
        let mut election = ElectionState::new(now, recovered.promised, followed);
        election.set_timeout(config.election_timeout());
        let peers = config.peers().map(|node| (node, Peer::default())).collect();
        let mut log = MemoryLog::new(
            config.membership(),
            recovered.decided,
            recovered.stop_sign,
            recovered.accepted,
        );
        log.record_leader_start(Some(recovered.started));
        let mut replica = Self {
            rng: Rng::new(seed),
            now,
            role: Role::Following,
            acceptor: Acceptor::new(recovered.promised, config.epoch()),
            durable_slot: DurableSlot::new(log.decided()),
            deferred: DeferredSync::default(),
            serial_load: SerialLoad::default(),
            log,
            bounds: ReplicaBounds::default(),
            records: RecordNo::new(0),
            durable: RecordNo::new(0),
            peers,
            election,
            leader_failures: LeaderFailures::default(),
            rounds: PingRounds::new(recovered.boot, now),
            digest: None,
            reads: ReadQueue::default(),
            catchup: CatchUp::new(now),
            transfer: SnapshotTransfer::default(),
            forwards: Vec::new(),
            start_note,
            space: DiskSpace::default(),
            disk: DiskLatency::default(),
            epoch_change: EpochChange::default(),
            is_stopping: false,
            reported_ballot: None,
            config,
        };
        replica.end_epoch_on_stop_sign();
        replica
    }

    /// Takes over a new version of the shared configuration. The voters change only with the epoch.
    pub fn update_shared_config(&mut self, shared: SharedConfig) {
        self.election.set_timeout(shared.election_timeout());
        if let Role::Leading(leading) = &mut self.role {
            leading.set_election_timeout(shared.election_timeout());
        }
        self.config.set_shared(shared);
        self.update_peers();
    }

    /// Replaces the note of this server's first entry as a leader.
    pub(crate) fn set_start_note(&mut self, note: Bytes) {
        self.start_note = note;
    }

    /// The configuration that this server uses.
    pub const fn config(&self) -> &Config {
        &self.config
    }

    /// Adds new members to the known peers, and removes those that are gone.
    fn update_peers(&mut self) {
        let config = &self.config;
        let all: Vec<NodeId> = config.peers().collect();
        self.peers.retain(|node, _| all.contains(node));
        for node in &all {
            self.peers.entry(*node).or_default();
        }
        if let Role::Leading(leading) = &mut self.role {
            leading.update_peers(&all);
        }
    }

    /// Advances time to `now`, and does all that is due.
    pub fn on_tick(&mut self, now: HostTime, out: &mut Vec<Effect>) {
        assert!(now >= self.now, "the host's clock does not go back");
        self.now = now;
        if self.rounds.is_due(now) {
            self.start_ping_round(out);
        }
        self.tick_leader(out);
        self.campaign_if_outranked(out);
        self.tick_hand_over(out);
        self.tick_election(out);
        self.tick_snapshot_transfer(out);
        self.tick_catchup(out);
    }

    /// When to call [`Self::on_tick`] at the latest.
    pub fn wake_at(&self) -> HostTime {
        let next = self.rounds.next_at().min(self.election_wake_at());
        let waits = self.catchup_wake_at().into_iter();
        let leading = self.role.leading();
        waits
            .chain(self.transfer.wake_at(self.config.election_timeout()))
            .chain(self.deferred.wake_at())
            .chain(leading.and_then(|leading| leading.batching_deadline(self.now)))
            .chain(leading.and_then(LeaderState::deferred_accepts_deadline))
            .fold(next, HostTime::min)
    }

    /// Handles a message that the member `from` sent in its start `boot`.
    pub fn on_message(
        &mut self,
        now: HostTime,
        from: NodeId,
        boot: Boot,
        message: Message,
        out: &mut Vec<Effect>,
    ) {
        self.now = self.now.max(now);
        let Some(peer) = self.peers.get_mut(&from) else {
            return self.on_unknown_peer_message(from, message, out);
        };
        if boot < peer.boot {
            return; // a word of a start that is over: its silence is what counts now
        }
        if boot > peer.boot {
            *peer = Peer {
                boot,
                ..Peer::default()
            };
            self.on_peer_restarted(from);
        }
        self.dispatch_message(from, message, out);
    }

    #[rustfmt::skip]
    fn dispatch_message(&mut self, from: NodeId, message: Message, out: &mut Vec<Effect>) {
        match message {
            Message::Ping { round, beat, decided, config_version: _, digest: _ } => self.on_ping(from, round, beat, decided, out),
            Message::Pong { round, promised, beat, decided, clock_ns, fitness } =>
                self.on_pong(from, &Pong { round, promised, beat, decided, clock_ns, fitness }, out),
            Message::PreVote { ballot, decided } => self.on_pre_vote(from, ballot, decided, out),
            Message::PreVoteReply { ballot, granted, promised } =>
                self.on_pre_vote_reply(from, ballot, granted, promised, out),
            Message::Prepare { ballot, from: first, goes_on } =>
                self.on_prepare(from, ballot, first, goes_on, out),
            Message::Promise { ballot, first, next, decided, observed, started, reports } =>
                self.on_promise(from, ballot, PromisePart { first, next, decided, observed, started, reports }, out),
            Message::Accept { ballot, base, first, entries, commit } =>
                self.on_accept(from, AcceptHeader { ballot, base, first, commit }, entries, out),
            Message::Accepted { ballot, upto } => self.on_accepted(from, ballot, upto, out),
            Message::Nack { ballot, promised, first_missing: missing } =>
                self.on_nack(from, ballot, promised, missing, out),
            Message::CatchUp { from: slot } => self.on_catch_up_request(from, slot, out),
            Message::Decided { first, entries, decided } =>
                self.on_decided_entries(from, first, entries, decided, out),
            Message::SnapshotOffer { id, chunks } => self.on_snapshot_offer(from, id, chunks, out),
            Message::SnapshotNeeded { from: first } => self.offer_snapshot(from, first, out),
            Message::SnapshotGet { id, index } => self.on_chunk_request(from, id, index, out),
            Message::SnapshotChunk { id, index, bytes } =>
                self.on_snapshot_chunk(from, id, index, bytes, out),
            Message::ReadIndex { nonce } => self.on_read_index_request(from, nonce),
            Message::ReadAt { nonce, slot, stamp } =>
                out.push(Effect::ReadAt { nonce, slot, stamp }),
            Message::Forward { proposals } => self.on_forwarded_proposals(from, proposals, out),
            Message::HandOver { to } => self.on_hand_over_request(self.now, to, out),
            Message::TakeOver { ballot } => self.on_take_over_request(from, ballot, out),
            Message::Outranked { ballot, promised } => self.on_outranked(ballot, promised),
            Message::Refuse { numbers, reason } => out.push(Effect::Refused { numbers, reason }),
        }
    }

    /// Every record up to `through` is durable.
    pub fn on_records_durable(&mut self, now: HostTime, through: RecordNo) {
        self.now = self.now.max(now);
        assert!(through >= self.durable, "what is durable stays durable");
        assert!(
            through <= self.records,
            "only what was appended can be durable"
        );
        self.durable = through;
        self.disk.on_durable(through, self.now);
        if let Role::Leading(leading) = &mut self.role {
            leading.on_local_durable(through);
        }
    }

    /// Proposes and sends what has been gathered. The host calls it when it has no more input at
    /// hand. All commands count as equal.
    pub fn on_flush(&mut self, now: HostTime, out: &mut Vec<Effect>) {
        self.on_flush_with_lanes(now, &|_| (Lane::default(), 1), out);
    }

    /// Like [`Self::on_flush`], for a caller that can tell the commands apart.
    pub(crate) fn on_flush_with_lanes(
        &mut self,
        now: HostTime,
        lane_and_cost: LaneAndCost<'_>,
        out: &mut Vec<Effect>,
    ) {
        self.now = self.now.max(now);
        self.advance_commit(out);
        self.forward_proposals(out);
        self.flush_proposals(lane_and_cost, out);
        self.start_read_confirmation(out);
        self.defer_accepts();
        self.flush_replication(out);
        self.flush_hand_over(out);
        self.begin_epoch_if_durable(out);
        self.flush_deferred_records(out);
    }

    /// Tells the replica that the log is applied up to an entry with this stamp, so agreed time
    /// goes on from there (rule 19). `started` names the latest leader that began in the applied
    /// log.
    pub fn on_applied(&mut self, stamp: ClusterTime, started: LeadershipStart) {
        self.log.record_leader_start(Some(started));
        self.election.on_entry_decided(stamp);
        if let Role::Leading(leading) = &mut self.role {
            leading.clock.advance_to(stamp);
        }
    }

    /// Sets the digest of this server's state that the next pings carry.
    pub const fn set_digest(&mut self, digest: StateDigest) {
        self.digest = Some(digest);
    }

    /// Handles a connection to `peer` that was made or broke.
    pub fn on_link_changed(
        &mut self,
        now: HostTime,
        peer: NodeId,
        up: bool,
        out: &mut Vec<Effect>,
    ) {
        self.now = self.now.max(now);
        if !up && let Some(peer) = self.peers.get_mut(&peer) {
            peer.is_disconnected = true;
        }
        if up {
            self.send_ping(peer, out);
        } else if self.leader() == Some(peer) {
            self.election.suspect_leader();
        }
    }

    /// The leader that this server follows, or this server itself while it leads and a majority
    /// answers it. `None` while it looks for a leader.
    pub fn leader(&self) -> Option<NodeId> {
        match &self.role {
            Role::Leading(leading) => leading
                .has_quorum(self.now)
                .then_some(leading.ballot().node),
            Role::Following => {
                let beat = self.election.freshest_beat();
                let alive =
                    beat.ballot != Ballot::ZERO && !self.election.is_leader_suspected(self.now);
                (alive && beat.ballot.node != self.config.me()).then_some(beat.ballot.node)
            }
            Role::Polling(_) | Role::Preparing(_) => None,
        }
    }

    /// The latest start of a peer that this server heard of. `None` for this server itself.
    pub fn peer_boot(&self, node: NodeId) -> Option<Boot> {
        self.peers.get(&node).map(|peer| peer.boot)
    }

    /// The latest agreed time that this server has heard of.
    pub fn latest_agreed_time(&self) -> ClusterTime {
        let read = self.last_leader_time().map(|(stamp, _)| stamp);
        read.unwrap_or_default()
            .max(self.election.reportable_time().stamp)
    }

    /// Whether this server leads, with or without a majority. [`Self::leader`] tells whether it has
    /// one.
    pub const fn is_leader(&self) -> bool {
        matches!(self.role, Role::Leading(_))
    }

    /// Whether this server leads and a majority answered lately. Without a majority it takes no
    /// proposals or reads, and goes on with those it has.
    pub(crate) fn is_leader_with_quorum(&self) -> bool {
        self.is_leader() && self.leader().is_some()
    }

    /// The ballot that this server leads, prepares or follows.
    pub fn ballot(&self) -> Ballot {
        match &self.role {
            Role::Leading(leading) => leading.ballot(),
            Role::Preparing(preparing) => preparing.ballot(),
            Role::Following | Role::Polling(_) => self.election.freshest_beat().ballot,
        }
    }

    /// The name of the role, for traces.
    pub const fn role_name(&self) -> &'static str {
        match self.role {
            Role::Following => "follower",
            Role::Polling(_) => "polling",
            Role::Preparing(_) => "candidate",
            Role::Leading(_) => "leader",
        }
    }

    /// The highest ballot promised. It may still be on its way to the disk.
    pub const fn promised(&self) -> Ballot {
        self.acceptor.promised()
    }

    /// The slot up to which every slot is decided.
    pub const fn decided(&self) -> Slot {
        self.log.decided()
    }

    /// The last slot with an accepted entry.
    pub fn accepted(&self) -> Slot {
        self.log.last_accepted_slot()
    }

    /// Replaces the default bounds of `base/limits.rs`.
    pub fn set_bounds(&mut self, window: LogWindow, bounds: ReplicaBounds) {
        self.log.set_window_limits(window);
        self.bounds = bounds;
    }

    /// The decided entry of `slot`, if it is still in memory.
    pub fn decided_entry(&self, slot: Slot) -> Option<&Entry> {
        self.log.decided_entry(slot)
    }

    /// The last record appended, and the last one known to be durable.
    pub const fn appended_and_durable_records(&self) -> (RecordNo, RecordNo) {
        (self.records, self.durable)
    }

    /// Checks the replica's invariants and names the first one that is broken.
    pub fn audit(&self) -> Result<(), &'static str> {
        self.log.audit()?;
        self.acceptor.audit(&self.log)?;
        if let Role::Leading(leading) = &self.role {
            leading.audit(&self.log)?;
        }
        Ok(())
    }

    /// Returns to following. A leader's open proposals stay accepted, because the next leader may
    /// find them chosen. Proposals that never got a slot are refused.
    fn become_follower(&mut self, out: &mut Vec<Effect>) {
        if let Role::Leading(leading) = core::mem::replace(&mut self.role, Role::Following) {
            self.reads.clear();
            self.refuse_queued_proposals(*leading, out);
        }
        self.election.back_off(self.now, &mut self.rng);
        self.report_leader_change(out);
    }

    fn report_leader_change(&mut self, out: &mut Vec<Effect>) {
        let leader = self.leader();
        let reported = leader.map(|_| self.ballot());
        if reported != self.reported_ballot {
            self.reported_ballot = reported;
            out.push(match reported.filter(|_| self.is_leader()) {
                Some(ballot) => Effect::Leading { ballot },
                None => Effect::Following { leader },
            });
        }
    }
}

#[cfg(test)]
mod tests;
