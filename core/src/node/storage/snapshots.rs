//! Makes snapshots, installs those of peers, and truncates the log.
//!
//! ```text
//!  own:    due ──> open ──> chunks ... done ──> durable ──> truncate to the one before
//!  other:          offer ─> chunks ... done ──> durable ──> swap the machine, the log jumps
//!                                  └ each is checked by a Restore beside the disk; at the end the hash is
//! ```
//! A quorum-only server makes no snapshots. When one is due, it fetches one from its peers and keeps it like
//! its own. It then serves it to others, and truncates its log.
//!
//! The fetching server requests each chunk. A leader that pushed them would keep state and timers
//! for every follower. A snapshot is durable here before it is installed, or a crash would take
//! back what was acknowledged.
//!
//! One file is under construction at a time. Another snapshot waits meanwhile or is skipped. A
//! server's own snapshot that was not stored is tried again, with the state at that time.

use crate::base::ids::{NodeId, Slot, SnapshotId};
use crate::base::limits::{SNAPSHOT_CHUNKS_OPEN, SNAPSHOT_SLICE_RECORDS};
use crate::base::time::HostTime;
use crate::machine::snapshot::SnapshotSlice;
use crate::machine::{Machine, StateScope};
use crate::node::Node;
use crate::node::input::DiskSpace;
use crate::node::output::{Failure, OperatorEvent, Output, RetiredMachine, SnapshotRestorePlan};
use crate::node::pending_commands::offer_timers::OfferTimers;
use crate::replica::{FetchedChunk, Replica};
use alloc::boxed::Box;
use alloc::vec::Vec;
use core::time::Duration;

/// The newest complete snapshot on a disk, as `machine::snapshot::SnapshotRestorer` read it.
#[derive(Debug)]
pub struct RestoredSnapshot {
    /// The snapshot.
    pub id: SnapshotId,
    /// How many chunks it has.
    pub chunks: u32,
    /// The state that it holds.
    pub machine: Machine,
    /// The snapshot before it and the number of its chunks, if the disk still has it. Peers may be
    /// fetching it.
    pub older: Option<(SnapshotId, u32)>,
}

impl RestoredSnapshot {
    /// Tells the replica which snapshots the disk has, and returns the state.
    pub(in crate::node) fn announce_to(self, replica: &mut Replica) -> Machine {
        assert!(
            self.machine.applied() == self.id.slot && self.id.slot <= replica.decided(),
            "what a snapshot holds is decided"
        );
        for (id, chunks) in self.older.into_iter().chain([(self.id, self.chunks)]) {
            replica.on_snapshot_durable(id, chunks);
        }
        self.machine
    }
}

/// The purpose of the file under construction.
#[derive(Debug, Default)]
enum SnapshotActivity {
    #[default]
    Idle,
    /// A sweep over this server's own machine writes it.
    Local(SweepProgress),
    /// A peer sends it.
    Received(SnapshotId),
    /// It is complete, and the disk makes it durable.
    Storing(StoringSnapshot),
}

/// The progress of a sweep: how many chunks it has produced, and how many of them are on the disk.
#[derive(Clone, Copy, Debug)]
struct SweepProgress {
    slot: Slot,
    chunks: u32,
    stored: u32,
    /// When to produce the next slice.
    next_slice_at: HostTime,
}

#[derive(Clone, Copy, Debug)]
struct StoringSnapshot {
    id: SnapshotId,
    chunks: u32,
    /// The peer that sent the last chunk, if a peer sent the snapshot.
    from: Option<NodeId>,
}

#[derive(Debug, Default)]
pub(in crate::node) struct Snapshots {
    activity: SnapshotActivity,
    /// The newest durable snapshot.
    newest: Option<SnapshotId>,
    /// The log up to here is not reliable. An installed snapshot replaced it, and its values may
    /// never have been chosen. After a restart it is unknown whether a snapshot was installed, so
    /// this is the slot of the newest one.
    floor: Slot,
    /// Set if this server's last own snapshot was not stored.
    retry: Option<SnapshotRetry>,
}

/// One of this server's own snapshots that the disk did not store.
#[derive(Clone, Copy, Debug)]
struct SnapshotRetry {
    /// When to try again.
    retry_at: HostTime,
    /// How long to wait if the next attempt fails, too.
    next_wait: Duration,
}

/// The first pause after an own snapshot was not stored, and the longest one. Each attempt costs a
/// sweep.
const RETRY_DELAY: Duration = Duration::from_secs(1);
const RETRY_DELAY_MAX: Duration = Duration::from_secs(64);

/// The pause between two slices of a sweep, so that it takes at most half of the time.
pub(super) const SWEEP_PAUSE: Duration = Duration::from_millis(1);

impl Snapshots {
    pub(in crate::node) fn new(found: Option<SnapshotId>) -> Self {
        Self {
            newest: found,
            floor: found.map_or(Slot::new(0), |id| id.slot),
            ..Self::default()
        }
    }

    /// The newest durable snapshot.
    pub(in crate::node) const fn newest(&self) -> Option<SnapshotId> {
        self.newest
    }

    /// Slots up to here must not be read from the log.
    pub(in crate::node) const fn log_floor(&self) -> Slot {
        self.floor
    }

    /// When to produce the next slice, or to try again. None while the disk is busy with earlier
    /// chunks.
    pub(in crate::node) fn wake_at(&self) -> Option<HostTime> {
        match &self.activity {
            SnapshotActivity::Local(sweep) => {
                sweep.can_produce_chunk().then_some(sweep.next_slice_at)
            }
            SnapshotActivity::Idle => self.retry.map(|missed| missed.retry_at),
            SnapshotActivity::Received(_) | SnapshotActivity::Storing(_) => None,
        }
    }

    /// Tries again at once, because there may be space now.
    pub(in crate::node) fn retry_now(&mut self, now: HostTime) {
        if let Some(missed) = &mut self.retry {
            missed.retry_at = now;
        }
    }

    fn schedule_retry(&mut self, now: HostTime) {
        let wait = self.retry.map_or(RETRY_DELAY, |missed| missed.next_wait);
        self.retry = Some(SnapshotRetry {
            retry_at: now.plus(wait),
            next_wait: (wait * 2).min(RETRY_DELAY_MAX),
        });
    }

    fn is_retry_due(&self, now: HostTime) -> bool {
        self.retry.is_some_and(|missed| missed.retry_at <= now)
    }

    /// Asks the disk to make a complete snapshot durable, and to `keep` those that peers fetch.
    fn request_durable_store(
        &mut self,
        storing: StoringSnapshot,
        keep: Vec<SnapshotId>,
        out: &mut Vec<Output>,
    ) {
        let StoringSnapshot { id, chunks, .. } = storing;
        out.push(Output::SnapshotDone { id, chunks, keep });
        self.activity = SnapshotActivity::Storing(storing);
    }

    const fn is_idle(&self) -> bool {
        matches!(self.activity, SnapshotActivity::Idle)
    }
}

impl SweepProgress {
    fn can_produce_chunk(&self) -> bool {
        let open = usize::try_from(self.chunks.saturating_sub(self.stored));
        open.is_ok_and(|open| open < SNAPSHOT_CHUNKS_OPEN)
    }
}

impl Node {
    /// After an applied entry, opens a snapshot of the current state if one is due. If one is in
    /// progress, that is enough. A witness fetches a peer's snapshot instead.
    pub(in crate::node) fn begin_snapshot_if_due(&mut self) {
        let Some(due) = self.machine.snapshot_due() else {
            return;
        };
        match self.machine.scope() {
            StateScope::Full if self.snapshots.is_idle() => self.begin_local_snapshot(),
            StateScope::Full => {}
            StateScope::Witness => self.replica.request_snapshot(due),
        }
    }

    fn begin_local_snapshot(&mut self) {
        self.emit_history();
        self.machine.begin_snapshot();
        self.level_upgrade.snapshot_level = self.machine.level();
        self.snapshots.activity = SnapshotActivity::Local(SweepProgress {
            slot: self.machine.applied(),
            chunks: 0,
            stored: 0,
            next_slice_at: self.now,
        });
    }

    /// Produces one slice of the sweep, if it is time.
    pub(in crate::node) fn produce_snapshot_slice(&mut self) {
        let is_due = self.snapshots.is_retry_due(self.now) || !self.backups.is_empty();
        if self.snapshots.is_idle() && (is_due || self.needs_upgrade_snapshot()) {
            self.begin_local_snapshot();
        }
        let SnapshotActivity::Local(sweep) = &mut self.snapshots.activity else {
            return;
        };
        if self.now < sweep.next_slice_at || !sweep.can_produce_chunk() {
            return;
        }
        sweep.next_slice_at = self.now.plus(SWEEP_PAUSE);
        match self.machine.write_snapshot_slice(SNAPSHOT_SLICE_RECORDS) {
            None | Some(SnapshotSlice::More) => {}
            Some(SnapshotSlice::Chunk { slot, index, bytes }) => {
                assert!(slot == sweep.slot, "the snapshot that was opened is swept");
                sweep.chunks = index.saturating_add(1);
                self.out.push(Output::SnapshotChunk {
                    slot,
                    index,
                    bytes,
                    received: None,
                });
            }
            Some(SnapshotSlice::Done { id, chunks }) => {
                let from = None;
                let keep = self.replica.pin_snapshots();
                self.snapshots.request_durable_store(
                    StoringSnapshot { id, chunks, from },
                    keep,
                    &mut self.out,
                );
            }
        }
    }

    /// The disk has stored a chunk, and has room for another one.
    pub(in crate::node) fn on_chunk_stored(&mut self, slot: Slot, index: u32) {
        let stored = index.saturating_add(1);
        match &mut self.snapshots.activity {
            SnapshotActivity::Local(sweep) if sweep.slot == slot => {
                sweep.stored = sweep.stored.max(stored)
            }
            SnapshotActivity::Received(id) if id.slot == slot => {
                self.replica.on_chunk_stored(*id, stored, &mut self.effects);
            }
            SnapshotActivity::Local(_)
            | SnapshotActivity::Received(_)
            | SnapshotActivity::Idle
            | SnapshotActivity::Storing(_) => {}
        }
    }

    /// Takes the next chunk of a peer's snapshot.
    pub(in crate::node) fn on_chunk_fetched(&mut self, chunk: FetchedChunk) {
        let from = chunk.from;
        let id = chunk.id;
        let index = chunk.index;
        let chunks = chunk.chunks;
        if index == 0 && !self.begin_receiving_snapshot(id, from) {
            return;
        }
        if !matches!(self.snapshots.activity, SnapshotActivity::Received(receiving) if receiving == id)
        {
            return;
        }
        let received = SnapshotRestorePlan {
            id,
            limits: self.limits.machine,
            seed: self.seed,
            scope: self.machine.scope(),
        };
        let out = &mut self.out;
        out.push(Output::SnapshotChunk {
            slot: id.slot,
            index,
            bytes: chunk.bytes,
            received: (index == 0).then_some(received),
        });
        if index + 1 == chunks {
            let from = Some(from);
            let keep = self.replica.pin_snapshots();
            self.snapshots
                .request_durable_store(StoringSnapshot { id, chunks, from }, keep, out);
        }
    }

    fn begin_receiving_snapshot(&mut self, id: SnapshotId, from: NodeId) -> bool {
        if matches!(
            self.snapshots.activity,
            SnapshotActivity::Local(_) | SnapshotActivity::Storing(_)
        ) {
            self.replica.postpone_snapshot_download(id); // one snapshot at a time
            return false;
        }
        self.emit_history();
        self.report_operator_event(OperatorEvent::Fetching { id, from });
        self.snapshots.activity = SnapshotActivity::Received(id);
        true
    }

    /// A received snapshot does not match its ID. Nothing of it was installed.
    pub(in crate::node) fn on_snapshot_invalid(&mut self, id: SnapshotId) {
        if let Some(from) = self
            .take_storing_snapshot(id)
            .and_then(|storing| storing.from)
        {
            self.replica.reject_snapshot(id);
            self.report_operator_event(OperatorEvent::BadSnapshot { id, from });
        }
    }

    /// Abandons a peer's snapshot, because the log arrived first, or because no peer has the rest.
    pub(in crate::node) fn abandon_snapshot(&mut self, id: SnapshotId) {
        if matches!(self.snapshots.activity, SnapshotActivity::Received(receiving) if receiving == id)
        {
            self.snapshots.activity = SnapshotActivity::Idle;
            self.out.push(Output::SnapshotAbandoned);
        }
    }

    pub(in crate::node) fn on_snapshot_durable(
        &mut self,
        id: SnapshotId,
        received: Option<Box<Machine>>,
    ) {
        let Some(storing) = self.take_storing_snapshot(id) else {
            return;
        };
        assert!(
            storing.from.is_some() == received.is_some(),
            "what a peer sent is read back before it has a name"
        );
        self.replica.on_snapshot_durable(id, storing.chunks);
        let before = self.snapshots.newest.replace(id);
        self.snapshots.retry = None;
        self.answer_backups(id);
        if let Some(machine) = received {
            let membership = machine.shared_config().membership();
            if self
                .replica
                .install_snapshot(id, membership, &mut self.effects)
            {
                return self.install_snapshot(id, *machine);
            }
            self.out.push(Output::Retire(RetiredMachine::new(*machine)));
        }
        if self.replica.disk_space() != DiskSpace::Enough {
            return self.truncate_to_newest_snapshot();
        }
        // Keeps between one and two snapshot intervals of log. Followers that lag a little read it,
        // and those that lag more need it after the snapshot that they fetch.
        if let Some(snapshot) = before {
            let pinned = self.replica.pinned_snapshots();
            let pinned = pinned.first().map_or(snapshot.slot, |oldest| oldest.slot);
            // A peer's snapshot may be of a slot that is decided here but not applied yet.
            let upto = snapshot.slot.min(pinned).min(self.machine.applied());
            self.out.push(Output::Truncate { upto, snapshot });
        }
    }

    /// Truncates the log up to the newest snapshot, because disk space is short. Followers that lag
    /// must fetch the snapshot.
    pub(in crate::node) fn truncate_to_newest_snapshot(&mut self) {
        if let Some(snapshot) = self.snapshots.newest {
            let upto = snapshot.slot.min(self.machine.applied());
            self.out.push(Output::Truncate { upto, snapshot });
        }
    }

    /// The disk has lost a snapshot, or cannot read it. If it was the newest one, this server soon
    /// makes another, because the next start would find none.
    pub(in crate::node) fn on_snapshot_lost(&mut self, id: SnapshotId) {
        self.replica.on_snapshot_lost(id);
        if self.snapshots.newest == Some(id) {
            self.snapshots.newest = None;
            match self.machine.scope() {
                StateScope::Full => {
                    self.snapshots.schedule_retry(self.now);
                    self.snapshots.retry_now(self.now);
                }
                StateScope::Witness => self.replica.request_snapshot(id.slot),
            }
        }
    }

    /// The disk did not store a snapshot. The log was not truncated for it.
    pub(in crate::node) fn on_snapshot_failed(&mut self, id: SnapshotId) {
        if let Some(storing) = self.take_storing_snapshot(id) {
            if storing.from.is_none() {
                self.snapshots.schedule_retry(self.now);
                self.fail_backups(&Failure::DiskFull);
            }
            self.replica.reject_snapshot(id);
            self.report_operator_event(OperatorEvent::SnapshotFailed { id });
        }
    }

    fn take_storing_snapshot(&mut self, id: SnapshotId) -> Option<StoringSnapshot> {
        let SnapshotActivity::Storing(storing) = self.snapshots.activity else {
            return None;
        };
        assert!(storing.id == id, "the disk keeps what it was given");
        self.snapshots.activity = SnapshotActivity::Idle;
        Some(storing)
    }

    /// Replaces the machine by the one of a snapshot. The log up to its slot no longer counts.
    fn install_snapshot(&mut self, id: SnapshotId, machine: Machine) {
        assert!(
            machine.applied() == id.slot,
            "a snapshot holds what its id says"
        );
        self.snapshots.floor = id.slot;
        self.level_upgrade.snapshot_level = machine.level();
        self.emit_history();
        let before = core::mem::replace(&mut self.machine, machine);
        if self.records_history {
            self.machine.start_recording_history();
            self.emit_history(); // without records: it shows the gap
        }
        self.work.on_machine_replaced(
            before.total_record_visits(),
            self.machine.total_record_visits(),
        );
        self.offer_timers = OfferTimers::start_all(&self.machine, self.now);
        self.checked_sessions = crate::node::CheckedSessions::default();
        self.reset_digests();
        self.out.push(Output::Retire(RetiredMachine::new(before)));
        self.notify_replica_applied();
        let upto = id.slot;
        let snapshot = id;
        self.out.push(Output::Truncate { upto, snapshot });
        self.report_operator_event(OperatorEvent::Installed { id });
        self.resolve_skipped_requests();
        self.serve_confirmed_reads();
        self.check_all_watchers();
    }
}
