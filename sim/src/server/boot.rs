//! The start of a server, from power on to its first message: it reads and rewrites the superblock,
//! reads the log, and makes the end of the log safe.

use super::log_storage::{DiskDone, ScheduledDiskOp, Storage};
use super::snapshots::StoredSnapshots;
use super::{CLUSTER, DataLoss, Server, ServerState, node_id};
use crate::Nanos;
use crate::check::Checkers;
use crate::check::Violations;
use crate::hardware::disk::{PendingSync, SUPERBLOCK};
use crate::run::coverage::{Mark, Marks};
use crate::scenario::MS;
use std::time::Duration;
use tenure_core::base::ids::{Boot, SegmentNo, Slot};
use tenure_core::machine::StateScope;
use tenure_core::wal::recovery::{LogTail, Recovery, SnapshotFloor, TailVerdict};
use tenure_core::wal::superblock::{
    self, DurableSuperblock, FILE_BYTES, PendingSuperblock, Superblock,
};
use tenure_core::wal::{LogIdentity, SegmentSizes};

/// The state of a server that reads its disk.
#[derive(Debug)]
pub struct BootState {
    step: BootStep,
}

#[derive(Debug)]
enum BootStep {
    /// The superblock's copies are written, one after another.
    Copies {
        pending: PendingSuperblock,
        written: usize,
        sync: PendingSync,
    },
    /// The end of the log is synced, after its damaged part was zeroed.
    Tail {
        durable: DurableSuperblock,
        tail: Box<LogTail>,
        snapshots: Box<StoredSnapshots>,
        syncs: Vec<PendingSync>,
    },
}

impl Server {
    fn log_identity(&self) -> LogIdentity {
        LogIdentity {
            cluster: CLUSTER,
            node: node_id(self.index),
            incarnation: self.directories.incarnation,
        }
    }

    /// Starts the server. Returns when the first write is done.
    pub fn begin_boot(
        &mut self,
        now: Nanos,
        marks: &mut Marks,
        errors: &mut Violations,
    ) -> Option<Nanos> {
        if self.disk.read(SUPERBLOCK).is_empty() {
            self.format_data_directory();
        }
        // A snapshot name that a dead process left in the cache is treated like a durable one.
        let names = self.disk.snapshots.begin_sync();
        self.disk.snapshots.end_sync(&names);
        let copies = superblock_copies(self.disk.read(SUPERBLOCK));
        match superblock::open(copies, self.unix_time(now)) {
            Ok(pending) => Some(self.write_superblock_copy(now, pending, 0, marks)),
            Err(error) => {
                let reason = format!("{error}");
                self.on_boot_failed("a crash leaves a superblock", reason, marks, errors);
                None
            }
        }
    }

    /// The date of the host. A simulated millisecond counts as a second, so that no two starts are
    /// in the same second, as with real processes.
    fn unix_time(&self, now: Nanos) -> Duration {
        let seconds = if self.knobs.dated { 1 + now / MS } else { 0 };
        Duration::from_secs(seconds)
    }

    /// The server refuses to serve from its disk. That is right only if the disk was damaged.
    fn on_boot_failed(
        &self,
        property: &'static str,
        reason: String,
        marks: &mut Marks,
        errors: &mut Violations,
    ) {
        let is_damaged = self.directories.lost == Some(DataLoss::Damaged);
        marks.hit_if(is_damaged, Mark::DamageNoticed);
        errors.check(is_damaged, property, || reason);
    }

    /// Makes a new data directory, which is synced before the run begins.
    fn format_data_directory(&mut self) {
        self.disk.create(SUPERBLOCK, FILE_BYTES as usize);
        let pending = superblock::format(self.log_identity(), self.config_bytes());
        for write in pending.writes() {
            self.disk
                .write(SUPERBLOCK, write.offset as usize, &write.bytes);
        }
        let sync = self.disk.begin_sync(SUPERBLOCK, 0, usize::MAX);
        self.disk.end_sync(&sync);
        let durable = pending.confirm_durable();
        let first = durable.superblock().first_segment;
        let bytes = self.wal_sizes().segment_bytes(first);
        self.disk.create(first.get(), bytes as usize);
    }

    pub(super) fn wal_sizes(&self) -> SegmentSizes {
        SegmentSizes::new(self.knobs.segment_bytes, self.knobs.segment_bytes)
    }

    fn write_superblock_copy(
        &mut self,
        now: Nanos,
        pending: PendingSuperblock,
        written: usize,
        marks: &mut Marks,
    ) -> Nanos {
        let write = pending.writes()[written].clone();
        self.disk
            .write(SUPERBLOCK, write.offset as usize, &write.bytes);
        let sync = self
            .disk
            .begin_sync(SUPERBLOCK, write.offset as usize, write.bytes.len());
        let mut slow = false;
        let at = now + self.sync_delay(now, &mut slow);
        marks.hit_if(slow, Mark::SlowSync);
        self.state = ServerState::Booting(Box::new(BootState {
            step: BootStep::Copies {
                pending,
                written,
                sync,
            },
        }));
        at
    }

    /// A write of the start is done. Returns when the next one will be; none if the server runs
    /// now, or can't start.
    pub fn on_boot_write_done(
        &mut self,
        now: Nanos,
        checkers: &mut Checkers,
        marks: &mut Marks,
    ) -> Option<Nanos> {
        let ServerState::Booting(opening) = std::mem::replace(&mut self.state, ServerState::Down)
        else {
            return None;
        };
        match opening.step {
            BootStep::Copies {
                pending,
                written,
                sync,
            } => {
                self.disk.end_sync(&sync);
                if written + 1 < pending.writes().len() {
                    return Some(self.write_superblock_copy(now, pending, written + 1, marks));
                }
                self.recover_from_disk(now, pending.confirm_durable(), checkers, marks)
            }
            BootStep::Tail {
                durable,
                tail,
                snapshots,
                syncs,
            } => {
                for sync in &syncs {
                    self.disk.end_sync(sync);
                }
                let (recovered, writer) = tail.confirm_durable();
                marks.hit_if(!recovered.accepted.is_empty(), Mark::Recovered);
                marks.hit_if(snapshots.1.is_some(), Mark::Restored);
                self.check_recovered(&recovered, checkers);
                if let Some(restored) = &snapshots.1 {
                    checkers.on_snapshot_installed(
                        self.index,
                        restored.id,
                        &restored.machine,
                        marks,
                    );
                    // The name may have become durable in the moment of the crash.
                    checkers.promises[self.index].on_snapshot_durable(restored.id.slot);
                }
                let first = durable.superblock().first_segment;
                let storage = Storage::new(durable, writer);
                self.start_process(now, recovered, storage, *snapshots);
                self.on_truncated(first); // what a crash brought back
                None
            }
        }
    }

    fn recover_from_disk(
        &mut self,
        now: Nanos,
        durable: DurableSuperblock,
        checkers: &mut Checkers,
        marks: &mut Marks,
    ) -> Option<Nanos> {
        let snapshots = match self.read_snapshots(self.state_scope(durable.superblock())) {
            Ok(snapshots) => snapshots,
            Err(damage) => {
                let property = "a crash leaves whole snapshots";
                self.on_boot_failed(property, damage, marks, &mut checkers.errors);
                return None;
            }
        };
        let whole = snapshots
            .1
            .as_ref()
            .map_or(Slot::new(0), |found| found.id.slot);
        let tail = match self.read_log(durable.superblock(), whole) {
            Ok(tail) => tail,
            Err(damage) => {
                let property = "a crash leaves a log";
                self.on_boot_failed(property, damage, marks, &mut checkers.errors);
                return None;
            }
        };
        marks.hit_if(tail.verdict == TailVerdict::Torn, Mark::RecoveredTorn);
        self.had_unsealed_tail = tail.verdict == TailVerdict::Unsealed;
        let mut syncs = Vec::new();
        if let Some(zeroing) = tail.zero {
            let segment = zeroing.segment.get();
            let zeros = vec![0; zeroing.len as usize];
            self.disk.write(segment, zeroing.offset as usize, &zeros);
            // This is another segment than the last one with data if its first group is dropped.
            syncs.push(self.disk.begin_sync(segment, 0, usize::MAX));
        }
        syncs.push(self.disk.begin_sync(tail.sync.get(), 0, usize::MAX));
        let mut slow = false;
        let at = now + self.sync_delay(now, &mut slow);
        self.state = ServerState::Booting(Box::new(BootState {
            step: BootStep::Tail {
                durable,
                tail: Box::new(tail),
                snapshots: Box::new(snapshots),
                syncs,
            },
        }));
        Some(at)
    }

    /// What the server stores in its role, by the epoch in its superblock.
    fn state_scope(&self, superblock: &Superblock) -> StateScope {
        let membership = superblock.membership.clone();
        let membership = membership.unwrap_or_else(|| self.genesis_config().membership());
        StateScope::for_node(&membership, node_id(self.index))
    }

    fn read_log(&self, superblock: &Superblock, whole: Slot) -> Result<LogTail, String> {
        let floor = SnapshotFloor::from_snapshots(superblock, whole, whole);
        let floor = floor.map_err(|missing| format!("server {}: {missing}", self.index + 1))?;
        let mut recovery = Recovery::new(superblock, self.wal_sizes(), floor);
        loop {
            let number: SegmentNo = recovery.next_segment();
            let bytes = self.disk.read(number.get());
            if bytes.is_empty() {
                break;
            }
            let read = recovery.read_segment(number, bytes);
            read.map_err(|damage| format!("server {}: {damage}", self.index + 1))?;
        }
        let tail = recovery.finish();
        tail.map_err(|damage| format!("server {}: {damage}", self.index + 1))
    }

    /// Recovered entries count as votes if the disk image has them, whether or not their sync ended
    /// before the crash. If only the process died, they may be only in the cache, and are synced
    /// first.
    fn check_recovered(
        &self,
        recovered: &tenure_core::replica::durable_state::RecoveredState,
        checkers: &mut Checkers,
    ) {
        let Checkers {
            errors,
            votes,
            promises,
            usage,
            ..
        } = checkers;
        let is_stored = self.disk.is_log_durable();
        for held in recovered.accepted.iter().filter(|_| is_stored) {
            if let Some(ballot) = held.ballot {
                votes.on_vote(self.index, ballot, held.slot, &held.entry, errors);
            }
        }
        usage[self.index].on_start();
        let promises = &mut promises[self.index];
        promises.on_recovered(self.index, recovered, votes, errors);
        for held in recovered.accepted.iter().filter(|_| is_stored) {
            promises.on_record_durable(held.slot, held.ballot, &held.entry);
        }
    }

    /// Whether the server reads its disk.
    pub fn is_booting(&self) -> bool {
        matches!(self.state, ServerState::Booting(_))
    }

    /// Whether the server waits for the sync of the zeros over a group that it has dropped.
    pub fn is_zeroing_tail(&self) -> bool {
        let ServerState::Booting(boot) = &self.state else {
            return false;
        };
        matches!(&boot.step, BootStep::Tail { tail, .. } if tail.zero.is_some())
    }

    /// The promise in the durable superblock.
    pub(super) fn durable_promise(&self) -> Option<(Boot, tenure_core::base::ids::Ballot)> {
        let copies = superblock_copies(self.disk.durable_content(SUPERBLOCK));
        let pending = superblock::open(copies, Duration::ZERO).ok()?;
        let durable = pending.confirm_durable();
        let superblock = durable.superblock();
        Some((superblock.boot, superblock.promised))
    }
}

fn superblock_copies(bytes: &[u8]) -> [&[u8]; superblock::COPIES] {
    std::array::from_fn(|copy| {
        let from = copy * superblock::COPY_STRIDE as usize;
        bytes
            .get(from..from + superblock::COPY_BYTES)
            .unwrap_or(&[])
    })
}

/// A finished write belongs to a server that starts, or to one that runs.
impl Server {
    /// An operation on the disk is done. Returns the next one that it began.
    pub fn on_disk_done(
        &mut self,
        now: Nanos,
        done: DiskDone,
        checkers: &mut Checkers,
        marks: &mut Marks,
    ) -> Option<ScheduledDiskOp> {
        if self.is_booting() {
            let next = self.on_boot_write_done(now, checkers, marks);
            return next.map(|at| (at, DiskDone::Copy));
        }
        self.on_storage_done(now, done, checkers, marks)
    }
}
