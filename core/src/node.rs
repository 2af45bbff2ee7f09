//! One server as a state machine: the host gives it inputs, and it answers with outputs.
//!
//! ```text
//!            requests                                    peers' messages, timers, links
//!               │                                                     │
//!   proofs ──> pending ──> commands ──> replica (Multi-Paxos) <───────┘
//!               │                          │ decided entries, in order
//!               │                          v
//!   replies <── events of the entries <── machine        reads wait for a slot, then query it
//! ```
//! Outputs that depend on data which is not durable yet wait in `outbox`. All others leave at once.

mod admission;
mod apply;
mod idle_time_entries;
pub mod input;
mod level_upgrade;
pub mod output;
mod pending_commands;
mod queue_usage;
mod reads;
mod rights;
pub mod storage;
mod time_of_day;
mod watches;
mod work_counter;

pub use admission::token_authority::{SecondKeyRole, Secrets, TokenAuthority};

use crate::base::feature_level::Level;
use crate::base::ids::{Ballot, Boot, Fence, NodeId, Seed, Slot, Tag, ZoneId};
use crate::base::limits;
use crate::base::time::{ClusterTime, HostTime, TimeOfDay};
use crate::config::{Config, SharedConfig};
use crate::machine::{self, Machine, StateScope};
use crate::protocol::log_codec;
use crate::replica::durable_state::RecoveredState;
use crate::replica::message::Message;
use crate::replica::{Effect, Replica};
pub use crate::replica::{LogWindow, QueueUsage, ReplicaBounds};
use admission::leader_loss::LeaderStatus;
use admission::outdated_refusals::Freshness;
use admission::rate_limiter::{AlarmThrottle, RateLimiter};
use admission::readiness::PeerReports;
use admission::stale_requests::EntryTimes;
use alloc::string::String;
use alloc::vec::Vec;
use apply::budget::ApplyProgress;
use apply::state_digests::StateDigests;
use bytes::Bytes;
use input::{DiskSpace, Input};
use level_upgrade::LevelUpgrade;
use output::{Failure, HaltReason, LogPoint, OperatorEvent, Output, QueryResult, Reply};
use pending_commands::PendingCommands;
use pending_commands::offer_timers::OfferTimers;
use pending_commands::restart_cleanup::RestartCleanup;
use pending_commands::session_connections::AttachedSessions;
use reads::PendingReads;
use rights::CheckedSessions;
use storage::backups::PendingBackups;
pub use storage::disk_reads::CatchUpBudget;
use storage::disk_reads::DiskReads;
use storage::output_barrier::Outbox;
use storage::snapshots::{RestoredSnapshot, Snapshots};
use storage::zone_extracts::PendingExtract;
use time_of_day::TimeOfDayLog;
use watches::Watches;
use work_counter::WorkCounter;

/// One server: consensus, locks and sessions together.
#[derive(Debug)]
pub struct Node {
    config: Config,
    boot: Boot,
    now: HostTime,
    replica: Replica,
    machine: Machine,
    apply_progress: ApplyProgress,
    outbox: Outbox,
    pending: PendingCommands,
    offer_timers: OfferTimers,
    entry_times: EntryTimes,
    reads: PendingReads,
    disk_reads: DiskReads,
    snapshots: Snapshots,
    backups: PendingBackups,
    extract: Option<PendingExtract>,
    readiness: PeerReports,
    digests: StateDigests,
    watches: Watches,
    /// Of zones, and of their users by name.
    rates: RateLimiter<(ZoneId, Bytes)>,
    bad_proof_alarms: AlarmThrottle,
    attached: AttachedSessions,
    level_upgrade: LevelUpgrade,
    time_of_day: TimeOfDayLog,
    records_history: bool,
    restart_cleanup: RestartCleanup,
    leader_status: LeaderStatus,
    tokens: TokenAuthority,
    /// The IDs of the authorities whose API keys are accepted. If there are none, all are.
    authorities: Vec<String>,
    /// The agreed time at which the next API key expires.
    next_key_expiry: ClusterTime,
    /// The same by the time of day.
    next_key_deadline: Option<TimeOfDay>,
    signed_keys: rights::SignedKeys,
    checked_sessions: CheckedSessions,
    /// What the replica has asked for in this step. Empty between steps.
    effects: Vec<Effect>,
    /// The host's list of outputs during a step. Empty between steps.
    out: Vec<Output>,
    limits: NodeLimits,
    /// The seed of the machine's hash indexes.
    seed: Seed,
    halted: bool,
    work: WorkCounter,
}

/// Limits of a server. The simulator makes them tiny.
#[derive(Clone, Copy, Debug, Default)]
pub struct NodeLimits {
    /// Limits of the machine. All servers of a cluster must have the same, or their states would
    /// differ.
    pub machine: machine::Limits,
    /// How many decided entries stay in memory.
    pub window: LogWindow,
    /// How fast peers that catch up are served.
    pub budget: CatchUpBudget,
    /// Limits of the replica's queues and frames. All servers of a cluster have the same.
    pub bounds: ReplicaBounds,
    /// Limits of the queues for this server's own callers.
    pub queues: QueueLimits,
}

/// Lengths of the queues that a server keeps for its own callers. When one is full, callers get
/// [`Failure::Busy`]. Commands and waiters have a [reserve](crate::base::collections::fair_queue::has_capacity) beyond that.
#[derive(Clone, Copy, Debug)]
pub struct QueueLimits {
    /// Requests that wait for the log.
    pub commands: usize,
    /// Callers that wait for a ticket.
    pub waiters: usize,
    /// Reads that wait for the leader, and also those that wait for a budget.
    pub reads: usize,
    /// The budget of a round for each lane of reads.
    pub read_work: usize,
    /// The budget of a round for applying entries; at least 1.
    pub apply_work: u64,
    /// Callers that watch locks.
    pub watches: usize,
}

impl Default for QueueLimits {
    fn default() -> Self {
        Self {
            commands: limits::PENDING_MAX,
            waiters: limits::WAITING_MAX,
            reads: limits::READS_MAX,
            read_work: limits::READ_WORK_MAX,
            apply_work: limits::APPLY_WORK_MAX,
            watches: limits::WATCHES_MAX,
        }
    }
}

/// The initial state of a cluster.
#[derive(Clone, Debug)]
pub struct InitialState {
    /// The first configuration. It is the same on all servers, also on those that join later.
    pub genesis: SharedConfig,
    /// The first fence is higher than this (rule 31: unix seconds << 20).
    pub fence_floor: Fence,
}

impl InitialState {
    /// The initial state of a cluster that begins with `config`.
    pub fn from_config(config: &Config, fence_floor: Fence) -> Self {
        Self {
            genesis: config.shared().clone(),
            fence_floor,
        }
    }
}

/// The state of a server as it knows it. Other servers may already know newer facts.
#[derive(Clone, Copy, Debug)]
pub struct NodeView<'a> {
    /// `leader`, `follower`, `candidate` or `polling`.
    pub role: &'static str,
    /// The leader, if this server knows one.
    pub leader: Option<NodeId>,
    /// The ballot that this server leads, prepares or follows.
    pub ballot: Ballot,
    /// The highest ballot that this server promised. The promise may not be durable yet.
    pub promised: Ballot,
    /// The last slot for which this server accepted an entry.
    pub accepted: Slot,
    /// Every slot up to here is decided.
    pub decided: Slot,
    /// Every slot up to here is applied.
    pub applied: Slot,
    /// The replicated state: locks, sessions and configuration.
    pub machine: &'a Machine,
    /// The latest agreed time that this server has heard.
    pub time: ClusterTime,
    /// How many peers had the same state as this server at the last slot that could be compared.
    pub agreeing_peers: usize,
    /// Whether this server grants new locks, as far as it can tell by itself.
    pub grants_locks: bool,
    /// When the oldest request that still waits for the log arrived.
    pub oldest_arrival: Option<HostTime>,
    /// How many requests wait for the log, how many callers wait for tickets, how many reads wait,
    /// and how many callers watch locks.
    pub queued: [usize; 4],
}

/// An invariant that is broken, which is a bug.
#[derive(Clone, Debug, Eq, PartialEq, thiserror::Error)]
#[error("{component}: {invariant}")]
pub struct Violation {
    /// The part of the server that found it.
    pub component: &'static str,
    /// The invariant.
    pub invariant: String,
}

impl Node {
    /// Starts a server from what its disk holds: the newest whole `snapshot`, if there is one, and
    /// the log after it.
    ///
    /// `config` is the newest known configuration, which may be newer than the log. `origin` is
    /// used only once in the life of a cluster. `seed` randomizes the election timeouts.
    pub fn boot(
        config: &Config,
        origin: InitialState,
        recovered: RecoveredState,
        snapshot: Option<RestoredSnapshot>,
        secrets: &Secrets,
        seed: Seed,
        now: HostTime,
    ) -> Self {
        let boot = recovered.boot;
        let log_bytes = recovered.bytes;
        let promised = recovered.promised;
        let start_note = log_codec::encode_leader_start(origin.fence_floor, Level::LATEST);
        let snapshots = Snapshots::new(snapshot.as_ref().map(|restored| restored.id));
        let mut replica = Replica::boot(config.clone(), recovered, seed, start_note, now);
        let scope = StateScope::for_node(replica.config().membership(), config.me());
        let mut machine = Machine::with_seed(seed).with_genesis(origin.genesis);
        machine = machine.with_scope(scope);
        if let Some(restored) = snapshot {
            machine = restored.announce_to(&mut replica);
            assert!(
                machine.scope() == scope,
                "a server restores what its role in the epoch of its superblock keeps"
            );
            replica.on_applied(machine.stamp(), machine.last_leader_start());
            replica.end_epoch(machine.shared_config().membership());
        } else if scope == StateScope::Full {
            machine.reserve_for_log(log_bytes);
        }
        let config = replica.config().clone();
        let decided = replica.decided();
        assert!(
            decided >= config.membership().base(),
            "an epoch began here when all of the one before was durable (rule 29)"
        );
        let mut node = Self {
            level_upgrade: LevelUpgrade::new(machine.level()),
            offer_timers: OfferTimers::start_all(&machine, now),
            replica,
            machine,
            apply_progress: ApplyProgress::default(),
            outbox: Outbox::new(promised),
            pending: PendingCommands::new(config.me(), boot),
            entry_times: EntryTimes::default(),
            reads: PendingReads::new(boot),
            disk_reads: DiskReads::new(CatchUpBudget::default(), decided, now),
            snapshots,
            backups: PendingBackups::default(),
            extract: None,
            readiness: PeerReports::new(decided),
            digests: StateDigests::default(),
            watches: Watches::default(),
            rates: RateLimiter::default(),
            bad_proof_alarms: AlarmThrottle::default(),
            attached: AttachedSessions::default(),
            time_of_day: TimeOfDayLog::default(),
            records_history: false,
            restart_cleanup: RestartCleanup::default(),
            leader_status: LeaderStatus::default(),
            tokens: TokenAuthority::new(secrets),
            authorities: Vec::new(),
            next_key_expiry: ClusterTime::ZERO,
            next_key_deadline: None,
            signed_keys: rights::SignedKeys::new(secrets),
            checked_sessions: CheckedSessions::default(),
            effects: Vec::new(),
            out: Vec::new(),
            limits: NodeLimits::default(),
            seed,
            halted: false,
            work: WorkCounter::default(),
            config,
            boot,
            now,
        };
        if node.machine.applied() > Slot::default() {
            node.record_digest();
        }
        node
    }

    /// Replaces the limits of `base/limits.rs`, before the first step. If the server has a snapshot,
    /// that must have been restored with the same limits.
    #[must_use]
    pub fn with_limits(mut self, limits: NodeLimits) -> Self {
        if self.replica.newest_snapshot().is_none() {
            let genesis = self.machine.shared_config().clone();
            let scope = self.machine.scope();
            let machine = Machine::with_limits_and_seed(limits.machine, self.seed);
            self.machine = machine.with_genesis(genesis).with_scope(scope);
        }
        self.replica.set_bounds(limits.window, limits.bounds);
        self.disk_reads = DiskReads::new(limits.budget, self.replica.decided(), self.now);
        self.limits = limits;
        self
    }

    /// Handles one input at `now` and appends the resulting outputs to `out`. It cannot fail and
    /// never blocks. After the last input that is available, give [`Input::Flush`].
    pub fn step(&mut self, now: HostTime, input: Input, out: &mut Vec<Output>) {
        assert!(now >= self.now, "the host's clock does not go back");
        self.now = now;
        if self.halted {
            return;
        }
        let earlier = out.len();
        core::mem::swap(&mut self.out, out);
        self.dispatch_input(input);
        self.run_effects_and_apply();
        self.store_level_if_raised();
        self.announce_config_if_changed();
        self.work.count_step(self.out.len() - earlier);
        core::mem::swap(&mut self.out, out);
    }

    /// Whether requests come one at a time, so that a sync on the node's thread delays no other (rule 56).
    pub fn is_load_serial(&self) -> bool {
        // Two clients of this server may take turns in the log.
        self.replica.is_load_serial() && self.pending.command_count() <= 1
    }

    /// When the host must give [`Input::Tick`], if no other input comes earlier.
    pub fn wake_at(&self) -> Option<HostTime> {
        let others = [
            self.apply_progress.wake_at(),
            self.pending.wake_at(),
            self.reads.wake_at(),
            self.disk_reads.wake_at(),
            self.snapshots.wake_at(),
            self.extract_wake_at(),
            self.digests.wake_at(),
            self.watches.wake_at(),
            self.dismissal_wake_at(),
            self.disconnects_wake_at(),
            self.rights_check_wake_at(),
            self.level_upgrade_wake_at(),
            self.offer_wake_at(),
            self.expiry_wake_at(),
        ];
        let others = others.into_iter().flatten();
        (!self.halted).then(|| others.fold(self.replica.wake_at(), HostTime::min))
    }

    /// The state of this server as it knows it.
    pub fn view(&self) -> NodeView<'_> {
        NodeView {
            role: self.replica.role_name(),
            leader: self.replica.leader(),
            ballot: self.replica.ballot(),
            promised: self.replica.promised(),
            accepted: self.replica.accepted(),
            decided: self.replica.decided(),
            applied: self.machine.applied(),
            machine: &self.machine,
            time: self.agreed_time(),
            agreeing_peers: self.digests.agreeing_peer_count(),
            grants_locks: self.not_ready_reason().is_none()
                && self.replica.disk_space() == DiskSpace::Enough,
            oldest_arrival: self.pending.oldest_arrival_time(),
            queued: [
                self.pending.command_count(),
                self.pending.waiter_count(),
                self.reads.len() + self.reads.backlog_len(),
                self.watches.len(),
            ],
        }
    }

    /// The number of this server, and of its current start.
    pub const fn id_and_boot(&self) -> (NodeId, Boot) {
        (self.config.me(), self.boot)
    }

    /// The decided entry of `slot`, if it is still in memory. The simulator's checks use this.
    pub fn decided_entry(&self, slot: Slot) -> Option<&crate::entry::Entry> {
        self.replica.decided_entry(slot)
    }

    /// Checks every invariant. This takes time in proportion to the size of the state.
    pub fn audit(&self) -> Result<(), Violation> {
        self.audit_local_state()?;
        self.machine.audit().map_err(|message| Violation {
            component: "machine",
            invariant: alloc::format!("{message}"),
        })
    }

    /// Checks the invariants outside of the lock machine.
    fn audit_local_state(&self) -> Result<(), Violation> {
        let violation = |component: &'static str| {
            move |message: &str| Violation {
                component,
                invariant: message.into(),
            }
        };
        self.replica.audit().map_err(violation("replica"))?;
        if self.machine.shared_config().epoch() > self.replica.latest_known_epoch() {
            return Err(violation("node")(
                "an applied stop-sign has not ended its epoch",
            ));
        }
        self.pending.audit().map_err(violation("node"))?;
        self.watches.audit().map_err(violation("node"))
    }

    fn dispatch_input(&mut self, input: Input) {
        let now = self.now;
        match input {
            Input::Tick => self.tick(),
            Input::Flush => {
                self.flush();
                self.end_read_round();
                self.apply_progress.end_round();
            }
            Input::Peer {
                from,
                boot,
                message,
            } => self.on_peer_message(from, boot, message),
            Input::Link { peer, up } => {
                self.replica
                    .on_link_changed(now, peer, up, &mut self.effects)
            }
            Input::Durable { through } => {
                self.replica.on_records_durable(now, through);
                self.outbox.on_records_durable(through, &mut self.out);
            }
            Input::Promised { ballot } => {
                self.outbox.on_promise_durable(ballot, &mut self.out);
                self.replica
                    .on_promise_durable(now, ballot, &mut self.effects);
            }
            Input::LevelStored { level } => self.on_level_stored(level),
            Input::Loaded { first, entries } => self.on_entries_loaded(first, entries),
            Input::WallClock { at, time } => self.on_wall_clock_read(at, time),
            Input::Space { space } => self.on_disk_space(space),
            Input::ChunkStored { slot, index } => self.on_chunk_stored(slot, index),
            Input::SnapshotDurable { id } => self.on_snapshot_durable(id, None),
            Input::SnapshotRestored { id, machine } => self.on_snapshot_durable(id, Some(machine)),
            Input::SnapshotBad { id } => self.on_snapshot_invalid(id),
            Input::SnapshotFailed { id } => self.on_snapshot_failed(id),
            Input::ChunkLoaded { id, index, bytes } => self.on_chunk_loaded(id, index, bytes),
            Input::HandOver { to } => self
                .replica
                .on_hand_over_request(now, to, &mut self.effects),
            Input::Secrets {
                secrets,
                authorities,
            } => self.on_token_keys_rotated(&secrets, authorities),
            Input::Stop => {
                self.readiness.draining = true;
                self.emit_history_if_due();
                self.request_time_entry_before_stop();
                self.replica.prepare_for_shutdown(now, &mut self.effects);
            }
            Input::Request { tag, request } => self.on_request(tag, request, Freshness::Unknown),
            Input::Gone { tag, returns } => self.on_caller_disconnected(tag, returns),
            Input::Closed { conn } => self.on_connection_closed(conn),
            Input::Congestion { conn, is_congested } => self.on_congestion(conn, is_congested),
        }
    }

    fn on_peer_message(&mut self, from: NodeId, boot: Boot, mut message: Message) {
        if let Message::Ping {
            config_version,
            digest,
            ..
        } = &message
        {
            let shared = self.machine.shared_config();
            self.readiness
                .on_ping(self.now, from, *config_version, shared);
            self.on_peer_digest(from, boot, *digest);
        }
        if let Message::Forward { proposals } = &mut message {
            self.refuse_new_work_if_disk_low(from, proposals);
        }
        self.replica
            .on_message(self.now, from, boot, message, &mut self.effects);
    }

    fn tick(&mut self) {
        self.replica.on_tick(self.now, &mut self.effects);
        self.resume_applying_if_due();
        self.tick_leader_status();
        self.tick_disconnects();
        self.continue_reauthorizing();
        self.continue_session_checks();
        self.tick_pending_commands();
        self.tick_offers();
        self.tick_reads();
        self.halt_if_diverged();
        self.tick_watches();
        self.tick_level_upgrade();
        self.flush();
    }

    fn flush(&mut self) {
        self.request_time_entry_if_due();
        self.abandon_pre_restart_tickets();
        if self.replica.is_ending_epoch()
            || self.replica.is_leader() && !self.machine.shared_config().has_no_planned_change()
        {
            let shared = self.machine.shared_config();
            let applied = self.machine.applied();
            self.replica
                .end_epoch_if_voters_change(shared, applied, &mut self.effects);
        }
        self.request_read_index();
        self.flush_replica();
        let last = self.pending.last_command_id();
        self.run_effects_and_apply();
        // A leader decides entries in a flush. The commands that follow from them, such as the confirm
        // of an offer, would otherwise wait for the next input.
        if self.pending.last_command_id() != last {
            self.flush_replica();
            self.run_effects_and_apply();
        }
        self.produce_snapshot_slice();
        self.produce_extract_slice();
    }

    /// Performs the effects that the replica requested and applies decided entries, until nothing
    /// is left to do.
    fn run_effects_and_apply(&mut self) {
        loop {
            for effect in core::mem::take(&mut self.effects) {
                self.perform_effect(effect);
            }
            self.reauthorize_on_api_key_expiry();
            self.apply_decided();
            self.start_disk_reads();
            if self.effects.is_empty() {
                break;
            }
        }
    }

    fn perform_effect(&mut self, effect: Effect) {
        match effect {
            Effect::Send { to, message, until } => {
                self.outbox
                    .send_when_durable(until, Output::Send { to, message }, &mut self.out);
            }
            Effect::Append { number, record } => self.out.push(Output::Append { number, record }),
            Effect::Promise { ballot, membership } => {
                self.out.push(Output::Promise { ballot, membership });
            }
            Effect::Load { peer, from } => self.disk_reads.queue_entries_request(peer, from),
            Effect::LoadChunk { peer, id, index } => {
                self.disk_reads.queue_chunk_request(peer, id, index)
            }
            Effect::Receive(chunk) => self.on_chunk_fetched(chunk),
            Effect::Abandon { id } => self.abandon_snapshot(id),
            Effect::Refused { numbers, reason } => self.on_proposals_refused(&numbers, reason),
            Effect::Unsent { numbers } => self.pending.mark_unsent(&numbers),
            Effect::ReadAt { nonce, slot, stamp } => {
                self.reads.on_read_index(nonce, slot, stamp, self.now);
                self.serve_confirmed_reads();
            }
            Effect::Decided { slot, took, traces } => {
                self.report_operator_event(OperatorEvent::Decided { slot, took, traces })
            }
            Effect::Leading { ballot } => {
                self.report_operator_event(OperatorEvent::Leading { ballot });
                self.on_new_leader();
            }
            Effect::Following { leader } => {
                self.report_operator_event(OperatorEvent::Following { leader });
                if leader.is_some() {
                    self.on_new_leader();
                }
            }
            Effect::HandingOver { to, reason } => {
                self.report_operator_event(OperatorEvent::HandingOver { to, why: reason })
            }
            Effect::ClockSkew { node, ahead_ms } => {
                self.report_operator_event(OperatorEvent::ClockOff { node, ahead_ms })
            }
            Effect::TransferFailed { to } => {
                self.report_operator_event(OperatorEvent::KeepsLeading { to })
            }
            Effect::Reverted { peer, acked, upto } => {
                self.report_operator_event(OperatorEvent::Reverted { peer, acked, upto })
            }
            Effect::ConflictingValues { slot, ballot } => {
                self.halt(HaltReason::TwoValues { slot, ballot })
            }
        }
    }

    /// The latest agreed time that this server has heard.
    fn agreed_time(&self) -> ClusterTime {
        self.replica.latest_agreed_time().max(self.machine.stamp())
    }

    fn reply(&mut self, tag: Tag, reply: Reply) {
        self.out.push(Output::Reply { tag, reply });
    }

    /// The reply with a result that is true of the applied state.
    const fn read_reply(&self, result: QueryResult) -> Reply {
        let point = LogPoint {
            slot: self.machine.applied(),
            stamp: self.machine.stamp(),
        };
        Reply::Read(point, result)
    }

    /// Answers a request that got no answer from the log.
    fn reply_failure(&mut self, tag: Tag, failure: Failure) {
        self.reply(tag, Reply::Failed(failure));
    }

    fn report_operator_event(&mut self, event: OperatorEvent) {
        self.out.push(Output::Event(event));
    }

    fn halt(&mut self, reason: HaltReason) {
        self.halted = true;
        self.out.push(Output::Halt { reason });
    }
}

#[cfg(test)]
mod tests;
