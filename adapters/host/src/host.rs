//! The loop that runs the node.

use crate::client_connections::Connections;
use crate::disk_thread::{DiskThread, JobThread};
use crate::metrics::{Metrics, NodeMetrics};
use crate::node_input_queues::{AgeCounts, CallerEvent, Inbox, PeerEvent};
use crate::peer_transport::Peers;
use crate::published_config::Publisher;
use crate::request_backlog::Backlog;
use crate::snapshot_thread::{JobResult, SnapshotJob, SnapshotThread};
use crate::storage_traits::Log;
use crate::wal_syncer::{SyncMode, Syncer};
use crate::wall_clock::WallClockReader;
use std::collections::VecDeque;
use std::io;
use std::time::Duration;
use tenure_core::base::feature_level::Level;
use tenure_core::base::ids::{Ballot, ClusterId, NodeId, RecordNo, Slot, SnapshotId};
use tenure_core::base::time::HostTime;
use tenure_core::config::Membership;
use tenure_core::entry::Entry;
use tenure_core::machine::OldTokenCount;
use tenure_core::node::input::{DiskSpace, Input};
use tenure_core::node::output::{HaltReason, Output};
use tenure_core::node::{Node, NodeView};
use tenure_core::replica::durable_state::Record;
use tenure_history::HistoryThread;
use tenure_rt::blocking_calls;
use tenure_rt::clock::{self, Alarm};
use tenure_rt::sync::{oneshot, watch};

use api_key_expiry_warnings::KeyExpiryWarnings;
use audit::AuditLog;
use wal::SuperblockChange;

mod api_key_expiry_warnings;
mod audit;
mod event_reporting;
mod round_inputs;
mod snapshots;
#[cfg(test)]
mod tests;
mod waiting;
mod wal;

/// How long a stopping server waits for another leader, if it leads, and for outstanding replies.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(1);
/// How long a stopping server waits after its last round, so that every connection can send its
/// last replies.
const FLUSH_PAUSE: Duration = Duration::from_millis(5);

/// The interface of the core's node, as the loop uses it.
pub trait NodeInterface: Send + 'static {
    /// `Node::step`.
    fn step(&mut self, now: HostTime, input: Input, out: &mut Vec<Output>);
    /// `Node::wake_at`.
    fn wake_at(&self) -> Option<HostTime>;
    /// `Node::is_load_serial`.
    fn is_load_serial(&self) -> bool {
        false
    }
    /// `Node::view`, for metrics. A node without a view is not measured.
    fn view(&self) -> Option<NodeView<'_>> {
        None
    }
}

impl NodeInterface for Node {
    fn step(&mut self, now: HostTime, input: Input, out: &mut Vec<Output>) {
        Self::step(self, now, input, out);
    }

    fn wake_at(&self) -> Option<HostTime> {
        Self::wake_at(self)
    }

    fn is_load_serial(&self) -> bool {
        Self::is_load_serial(self)
    }

    fn view(&self) -> Option<NodeView<'_>> {
        Some(Self::view(self))
    }
}

const SUPERSEDED_ADVICE: &str = "The data is intact: save it with `tenure snapshot save FILE --data DIR`. To undo a \
    restore, stop the restored servers for good, and restore that file. If they have granted no lock and joined no \
    groups, it is enough to remove the file `superseded` from this data directory. To keep the restore, empty the \
    data directory, and join the restored cluster";

/// Why a host stopped.
#[derive(Debug, thiserror::Error)]
pub enum HostError {
    /// The node stopped, because going on could break a promise.
    #[error("stopped, because continuing could violate a guarantee: {0}")]
    Halt(#[from] HaltReason),
    /// A listener or a connection found that this server can't serve.
    #[error("stopped, because this server can't serve: {0}")]
    Failed(String),
    /// Peers reported that this server is not a member any more.
    #[error("stopped, because this server is no longer a member: {0}")]
    Removed(String),
    /// A peer belongs to a cluster that was restored from a backup of this one.
    #[error(
        "stopped, because cluster {0} was restored from a backup of this server's cluster, and replaces it. \
         {SUPERSEDED_ADVICE}"
    )]
    Superseded(ClusterId),
    /// Another group knows that this server's group no longer counts.
    #[error(
        "stopped, because {0}. {SUPERSEDED_ADVICE}, unless no other group has its zones (docs/operate/groups.md)"
    )]
    GroupSuperseded(tenure_core::groups::Superseded),
    /// The server serves a cluster of its own, although the one at this address has invited it.
    #[error(
        "stopped, because this server has the data of a cluster that it founded alone, but an invitation to the one at {0}: \
         to join that one, save the data with `tenure snapshot save FILE --data DIR`, and empty the directory. To stay in \
         the present cluster, start without the invitation"
    )]
    InvitedElsewhere(String),
    /// The disk failed.
    #[error("stopped, because the log can't be {action}: {error}")]
    Disk {
        /// What failed, as a participle: "written", "synced", ….
        action: &'static str,
        /// The error of the disk.
        error: io::Error,
    },
}

/// The state of this server, for health checks. It is what this server knows, which may be
/// outdated.
#[derive(Clone, Copy, Debug, Default, Eq, PartialEq)]
pub struct Status {
    /// The leader that this server knows.
    pub leader: Option<NodeId>,
    /// The ballot of this server's leadership. `None` if it does not lead.
    pub leading: Option<Ballot>,
}

/// The options of a host.
#[derive(Debug)]
pub struct HostOptions {
    /// This server's number. [`Status::leader`] has it while this server leads.
    pub me: NodeId,
    /// The thread on which the log is synced.
    pub sync: SyncMode,
    /// The metrics that the host updates.
    pub metrics: Metrics,
}

/// Runs a node, with its log, its peers and its callers.
pub struct Host<N, L: Log, P> {
    me: NodeId,
    node: N,
    /// Stands before `log`, so that its thread has ended when the data directory is released.
    snapshots: SnapshotThread<L::Truncation>,
    /// Stands before `log` for the same reason.
    history: Option<HistoryThread>,
    /// `None` if the node gets no time of day.
    wall_clock: Option<WallClockReader>,
    log: L,
    peers: P,
    inbox: Inbox,
    callers: Connections,
    syncer: Syncer,
    superblock: DiskThread<SuperblockChange>,
    /// Its result is the first slot, and the entries from there on.
    loader: DiskThread<(Slot, Vec<Entry>)>,
    job_thread: JobThread,
    metrics: NodeMetrics,
    audit: AuditLog,
    api_keys: KeyExpiryWarnings,
    /// Publishes the shared configuration to the connections.
    publisher: Option<Publisher>,
    /// The inputs for the next step.
    inputs: Vec<Input>,
    outputs: Vec<Output>,
    /// Records that are not in the open group yet, because the group or the disk is full. The core
    /// limits how many it sends before the log is durable, and sends none while the disk is full.
    to_append: VecDeque<(RecordNo, Record)>,
    /// Whether the disk has no room for the first of these records.
    is_disk_full: bool,
    /// When to try that record again, if its segment is still being made.
    append_again_at: Option<HostTime>,
    /// The last record of the open group.
    appended: Option<RecordNo>,
    /// When the last group gets its trailing seal (rule 12).
    trailing_seal_at: Option<HostTime>,
    /// The last promise that the node requested while another change has the superblock.
    promise: Option<(Ballot, Option<Membership>)>,
    /// The level that the node asked to store, likewise.
    level_to_store: Option<Level>,
    /// The level of the machine that was logged last.
    logged_level: Option<Level>,
    /// The last slot that the log had at the start, until that is applied.
    replays_upto: Option<Slot>,
    /// Whether a truncation has the superblock.
    truncating: bool,
    /// The truncation that follows.
    next_truncation: Option<(Slot, SnapshotId)>,
    /// An event of the snapshot thread that ended a wait.
    snapshot_result: Option<JobResult<L::Truncation>>,
    /// The space on the disk, as last reported to the node.
    space: DiskSpace,
    /// When the node needs a tick, as of its last step.
    tick_at: Option<HostTime>,
    /// Wakes the loop at the earliest of its deadlines.
    alarm: Alarm,
    status: watch::Sender<Status>,
    stopping: bool,
    /// Set when the server was asked to stop: until then it waits for another leader.
    handover_until: Option<HostTime>,
    /// Whether this server keeps leading, because no other took over.
    keeps_leading: bool,
    failed: Option<HostError>,
    /// Events that were taken from the inbox, and come before all that it still has.
    from_peer: Option<PeerEvent>,
    from_caller: Option<CallerEvent>,
    backlog: Backlog,
    /// The ends of lists and watches whose callers are gone. Unlike those of commands they are costly, and can wait.
    abandoned_searches: VecDeque<Input>,
    /// Questions about age, which are answered after all earlier inputs, with a slice each round.
    age_queries: Vec<(Option<OldTokenCount>, oneshot::Sender<AgeCounts>)>,
}

/// The log of a host that has stopped, and the threads that write beside it. Dropping it waits for them.
pub struct OpenStorage {
    _parts: Box<dyn Send>,
}

impl<N: NodeInterface, L: Log, P: Peers> Host<N, L, P> {
    /// A host that runs `node` with `log`.
    pub fn new(node: N, log: L, peers: P, inbox: Inbox, options: HostOptions) -> Self {
        let metrics = options.metrics;
        Self {
            me: options.me,
            replays_upto: node.view().map(|view| view.accepted.max(view.decided)),
            node,
            snapshots: SnapshotThread::unstarted(),
            history: None,
            wall_clock: None,
            log,
            peers,
            inbox,
            callers: Connections::new(metrics.requests),
            syncer: Syncer::new(options.sync, metrics.syncs),
            superblock: DiskThread::new("superblock"),
            loader: DiskThread::new("log-read"),
            job_thread: options.sync.job_thread(),
            metrics: metrics.node,
            audit: AuditLog::default(),
            api_keys: KeyExpiryWarnings::default(),
            publisher: None,
            inputs: Vec::new(),
            outputs: Vec::new(),
            to_append: VecDeque::new(),
            is_disk_full: false,
            append_again_at: None,
            appended: None,
            trailing_seal_at: None,
            promise: None,
            level_to_store: None,
            logged_level: None,
            truncating: false,
            next_truncation: None,
            snapshot_result: None,
            space: DiskSpace::Enough,
            tick_at: None,
            alarm: Alarm::default(),
            status: watch::Sender::default(),
            stopping: false,
            handover_until: None,
            keeps_leading: false,
            failed: None,
            from_peer: None,
            from_caller: None,
            backlog: Backlog::default(),
            abandoned_searches: VecDeque::new(),
            age_queries: Vec::new(),
        }
    }

    /// Publishes the configuration through `publisher`, now and after each change.
    #[must_use]
    pub fn with_publisher(mut self, publisher: Publisher) -> Self {
        self.callers
            .metrics
            .zones
            .update_zone_series(publisher.current().shared());
        self.publisher = Some(publisher);
        self
    }

    /// Gives the node the time of day, and passes its records to `history`. A leader without a
    /// history still logs the time for the other servers.
    #[must_use]
    pub fn with_history(mut self, history: Option<HistoryThread>) -> Self {
        self.history = history;
        self.wall_clock = Some(WallClockReader::default());
        self
    }

    /// This server's number.
    pub const fn id(&self) -> NodeId {
        self.me
    }

    /// The state of this server, and its changes.
    pub fn status(&self) -> watch::Receiver<Status> {
        self.status.subscribe()
    }

    /// Runs until the server is asked to stop. Then its disk is idle, unless it hung for longer
    /// than the host waits.
    ///
    /// # Errors
    ///
    /// The server must not continue.
    pub async fn run(self) -> Result<(), HostError> {
        self.run_and_keep_storage().await.0
    }

    /// Like [`Self::run`], but leaves it to the caller when to wait for the disk.
    pub async fn run_and_keep_storage(mut self) -> (Result<(), HostError>, OpenStorage) {
        let ended = self.run_until_stopped().await;
        // The threads end before the log releases the data directory.
        let parts = Box::new((self.snapshots, self.history, self.log));
        (ended, OpenStorage { _parts: parts })
    }

    async fn run_until_stopped(&mut self) -> Result<(), HostError> {
        let store = self.log.take_snapshot_store();
        let history = self.history.as_ref().map(|writer| writer.history().clone());
        self.snapshots
            .start(store, history)
            .map_err(disk_error("kept"))?;
        // The node may have outputs from its start.
        self.inputs.push(Input::Tick);
        while !self.stopping {
            let began = clock::now();
            self.read_wall_clock(began);
            self.run_round(began)?;
            // The sync of a fast disk is part of the round.
            if blocking_calls::has_submitted_call() {
                blocking_calls::run_submitted_call().await;
                self.take_sync_result()?;
                self.run_round(began)?;
                // Each sync may cause another, as when a single server ends many leases. So the
                // result of this one waits until other tasks and inputs have had their turn.
                blocking_calls::run_submitted_call().await;
            }
            let ended = clock::now();
            self.metrics.longest_round.observe(began, ended);
            if self.can_stop() {
                clock::sleep(FLUSH_PAUSE).await;
                break;
            }
            self.gather_inputs(ended).await?;
        }
        let Some(error) = self.failed.take() else {
            return Ok(());
        };
        self.snapshots = SnapshotThread::unstarted(); // ends what they do now, which may fail
        self.log.close().map_err(disk_error("synced"))?;
        Err(error)
    }

    fn read_wall_clock(&mut self, before: HostTime) {
        if let Some(reader) = &mut self.wall_clock {
            let reading = reader.on_reading(before, clock::time_of_day(), clock::now);
            self.inputs.extend(reading);
        }
    }

    /// Passes the gathered inputs to the node and handles its outputs, until there are no further
    /// inputs.
    fn run_round(&mut self, began: HostTime) -> Result<(), HostError> {
        while !self.inputs.is_empty() {
            // After the last of these inputs was received (rule 23), and anew for each group of
            // them.
            let now = clock::now();
            for input in self.inputs.drain(..) {
                self.node.step(now, input, &mut self.outputs);
            }
            self.node.step(now, Input::Flush, &mut self.outputs);
            self.handle_outputs()?;
        }
        self.tick_at = self.node.wake_at();
        self.publish_node_state(began);
        Ok(())
    }

    /// Updates what others see of the node, and continues the questions about age.
    fn publish_node_state(&mut self, now: HostTime) {
        self.audit.flush_suppressed_count(now);
        let age_queries = std::mem::take(&mut self.age_queries);
        if let Some(view) = self.node.view() {
            self.metrics.update(&view, now);
            if let Some(publisher) = &self.publisher {
                publisher.set_time(view.time);
            }
            self.replays_upto.take_if(|last| *last <= view.applied);
            event_reporting::log_machine_level(&mut self.logged_level, &view);
            let ends = &self.metrics.api_key_expiry;
            let soon = &self.metrics.api_keys_expiring;
            let usage = || {
                self.publisher
                    .as_ref()
                    .map(Publisher::key_usage)
                    .unwrap_or_default()
            };
            self.api_keys
                .report_expiring_keys(&view, now, usage, ends, soon);
            let now = (view.applied, view.machine.stamp());
            for (mut count, reply_to) in age_queries {
                match count
                    .as_mut()
                    .map_or(Some(0), |count| count.resume(view.machine))
                {
                    // The caller may be gone.
                    Some(older) => drop(reply_to.send(AgeCounts {
                        now,
                        older,
                        examples: count.map_or_else(Vec::new, OldTokenCount::into_examples),
                    })),
                    None => self.age_queries.push((count, reply_to)),
                }
            }
        }
    }

    fn handle_outputs(&mut self) -> Result<(), HostError> {
        let mut outputs = std::mem::take(&mut self.outputs);
        let now = clock::now();
        for output in outputs.drain(..) {
            match output {
                Output::Send { to, message } => {
                    self.metrics.peer_messages.inc();
                    self.peers.send(to, &message);
                }
                Output::Reply { tag, reply } => self.callers.deliver_reply(tag, reply, now),
                Output::Append { number, record } => self.to_append.push_back((number, record)),
                Output::Promise { ballot, membership } => self.promise = Some((ballot, membership)),
                Output::StoreLevel { level } => self.level_to_store = Some(level),
                Output::Load { from, upto } => self.begin_entry_load(from, upto)?,
                Output::SnapshotChunk {
                    slot,
                    index,
                    bytes,
                    received,
                } => self.queue_chunk_write(slot, index, bytes, received),
                // If the thread has too many jobs, the machine is dropped here.
                Output::Retire(machine) => {
                    self.snapshots.try_queue_job(SnapshotJob::Retire(machine));
                }
                // If the thread does not take this job, the next snapshot drops the abandoned one.
                Output::SnapshotAbandoned => drop(self.snapshots.try_queue_job(SnapshotJob::Abort)),
                Output::SnapshotDone { id, chunks, keep } => {
                    self.queue_snapshot_finish(id, chunks, keep)
                }
                Output::Truncate { upto, snapshot } => {
                    self.next_truncation = Some((upto, snapshot))
                }
                Output::LoadChunk { id, index } => self.queue_chunk_load(id, index),
                Output::History(batch) => {
                    if let Some(thread) = &self.history {
                        thread.history().append(batch);
                    }
                }
                Output::Configured { config } => self.on_config_changed(*config),
                Output::Event(note) => {
                    self.metrics.count_operator_event(&note);
                    self.on_operator_event(note);
                }
                Output::Halt { reason } => self.halt(reason)?,
            }
        }
        self.outputs = outputs;
        // Messages first, so that the peers' disks work at the same time as this one.
        self.peers.flush();
        self.callers.flush_replies();
        self.begin_superblock_change()?;
        self.sync_appended()
    }

    /// Stops the host. A server that gets another role or was removed has broken no promise: its
    /// last messages are sent, and it stops when its disk is idle. After any other halt no message
    /// is sent.
    fn halt(&mut self, reason: HaltReason) -> Result<(), HostError> {
        match reason {
            HaltReason::Role { .. } | HaltReason::Removed { .. } => {
                self.failed = Some(reason.into());
                Ok(())
            }
            HaltReason::TwoValues { .. }
            | HaltReason::StateDiverged { .. }
            | HaltReason::UnknownLevel { .. }
            | HaltReason::Unreadable { .. } => Err(reason.into()),
        }
    }

    /// Whether the host can stop without waiting any longer. After a halt the same process may open
    /// the disk again. So the last syncs must have ended, since a failure would be missed
    /// otherwise.
    fn can_stop(&self) -> bool {
        let is_disk_idle = self.syncer.is_idle() && self.superblock.is_idle();
        let halted = self.failed.is_some() && is_disk_idle;
        let leads = self.status.borrow().leading.is_some();
        // It visits the open requests, so only a server that is leaving asks.
        let is_done = || (!leads || self.keeps_leading) && !self.callers.is_reply_expected_soon();
        let leaves = |until| clock::now() >= until || is_done();
        halted || self.handover_until.is_some_and(leaves)
    }
}

const fn disk_error(action: &'static str) -> impl FnOnce(io::Error) -> HostError {
    move |error| HostError::Disk { action, error }
}
