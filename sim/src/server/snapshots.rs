//! What the disk adapter does with snapshots, on a simulated disk. A file without a name grows
//! chunk by chunk, is synced and gets its name, and the folder is synced. Only then the snapshot is
//! durable.

use super::log_storage::{DiskDone, ScheduledDiskOp};
use super::{CLUSTER, Server};
use crate::Nanos;
use crate::check::Checkers;
use crate::check::disk_usage;
use crate::hardware::disk::{Disk, FolderSync, PendingSync};
use crate::run::coverage::{Mark, Marks};
use crate::scenario::MS;
use bytes::Bytes;
use std::collections::BTreeMap;
use tenure_core::base::ids::{Seed, Slot, SnapshotId};
use tenure_core::machine::snapshot::SnapshotRestorer;
use tenure_core::machine::{Machine, StateScope};
use tenure_core::node::input::Input;
use tenure_core::node::output::SnapshotRestorePlan;
use tenure_core::node::storage::snapshots::RestoredSnapshot;
use tenure_core::wal::snapshot_file::{ChunkIndex, SnapshotEncoder, SnapshotReader};

/// The number of newest snapshots that are always kept.
const RETAINED_SNAPSHOTS: usize = disk_usage::NEWEST;
/// An upper bound for the bytes around a chunk and after the last one.
const HEAD_BYTES: u64 = 64;

/// A snapshot file that is being written.
#[derive(Debug)]
struct UnfinishedSnapshot {
    file: u64,
    encoder: SnapshotEncoder,
    /// Reads a peer's snapshot back while it arrives.
    restore: Option<SnapshotRestorer>,
}

/// A complete file that is being synced and named.
#[derive(Debug)]
struct SyncingSnapshot {
    file: u64,
    contents: ChunkIndex,
    step: SnapshotStep,
    /// Older snapshots to keep besides the newest ones.
    keep: Vec<SnapshotId>,
    /// The machine from a peer's snapshot.
    machine: Option<Box<Machine>>,
}

#[derive(Debug)]
enum SnapshotStep {
    Content(PendingSync),
    Name(FolderSync),
}

/// The snapshots of a process.
#[derive(Debug, Default)]
pub struct Snapshots {
    building: Option<UnfinishedSnapshot>,
    finishing: Option<SyncingSnapshot>,
    stored: BTreeMap<SnapshotId, (u64, ChunkIndex)>,
    /// Whether a snapshot was given up since the last one that was kept. The next one may be at any
    /// slot.
    pub is_late: bool,
    /// Whether snapshots that peers may be fetching were removed for lack of space since the last
    /// one was kept.
    pub was_pruned: bool,
    /// Whether the node was told that space is low. It keeps nothing for others then.
    is_low: bool,
    /// When the last snapshot was kept.
    stored_at: Nanos,
    pub(super) truncated_at: Nanos,
}

/// Two snapshots or truncations within this time leave no time for other work.
const STORM: Nanos = 100 * MS;

/// Whether something happens again within that time. Stores `now` as its last time.
pub(super) const fn recurs_too_soon(last: &mut Nanos, now: Nanos) -> bool {
    let is_soon = *last > 0 && now < *last + STORM;
    *last = now;
    is_soon
}

impl Snapshots {
    /// The node is told whether there is enough space.
    pub(super) const fn on_space_changed(&mut self, is_enough: bool) {
        self.is_low = !is_enough;
        self.was_pruned |= self.is_low;
    }

    /// Whether the file that is being written comes from a peer.
    pub fn is_receiving_from_peer(&self) -> bool {
        let building = self.building.as_ref();
        building.is_some_and(|building| building.restore.is_some())
    }

    /// Whether a peer's snapshot would have to wait, because only one is written at a time.
    pub fn is_busy(&self) -> bool {
        self.finishing.is_some() || self.building.is_some() && !self.is_receiving_from_peer()
    }

    /// Whether a snapshot has a name that is not durable yet.
    pub const fn has_unsynced_name(&self) -> bool {
        matches!(
            self.finishing,
            Some(SyncingSnapshot {
                step: SnapshotStep::Name(_),
                ..
            })
        )
    }
}

/// What a start found on the disk: the snapshots, and the content of the newest one.
pub(super) type StoredSnapshots = (Snapshots, Option<RestoredSnapshot>);

/// Reads a snapshot file, which must be complete and undamaged.
fn read_snapshot_file(id: SnapshotId, bytes: &[u8]) -> Result<(ChunkIndex, Vec<Bytes>), String> {
    let mut reader = SnapshotReader::new(CLUSTER, id, bytes.len() as u64);
    let mut at = 0;
    let mut chunks = Vec::new();
    while !reader.is_done() {
        let needed = reader.bytes_needed().map_err(|damage| damage.to_string())?;
        let taken = reader.feed(&bytes[at..at + needed]);
        if let Some(chunk) = taken.map_err(|damage| damage.to_string())? {
            chunks.push(Bytes::copy_from_slice(chunk));
        }
        at += needed;
    }
    Ok((reader.finish(), chunks))
}

impl Server {
    /// Reads the newest snapshot back into a machine. Every named file must be complete, because
    /// content is synced before the name.
    pub(super) fn read_snapshots(&self, form: StateScope) -> Result<StoredSnapshots, String> {
        let mut snapshots = Snapshots::default();
        let mut newest = None;
        let mut older = None;
        for (id, file) in self.disk.snapshots.names() {
            let found = read_snapshot_file(*id, self.disk.read(*file));
            let (contents, chunks) =
                found.map_err(|damage| format!("server {}: {damage}", self.index + 1))?;
            snapshots.stored.insert(*id, (*file, contents));
            older = newest.replace((*id, chunks));
        }
        let Some((id, chunks)) = newest else {
            return Ok((snapshots, None));
        };
        let limits = self.knobs.node_limits();
        let restore = SnapshotRestorer::new(id, limits.machine, Seed::new(self.seed));
        let mut restore = restore.with_scope(form);
        let fed = chunks
            .iter()
            .try_for_each(|chunk| restore.read_chunk(chunk));
        let machine = fed.and_then(|()| restore.finish());
        let machine = machine.map_err(|error| format!("server {}: {error}", self.index + 1))?;
        let chunks = chunks.len() as u32;
        Ok((
            snapshots,
            Some(RestoredSnapshot {
                id,
                chunks,
                machine,
                older: older.map(|(id, chunks)| (id, chunks.len() as u32)),
            }),
        ))
    }

    /// Appends a chunk to the snapshot file. The first chunk begins a new file.
    pub fn append_snapshot_chunk(
        &mut self,
        now: Nanos,
        slot: Slot,
        index: u32,
        bytes: &[u8],
        received: Option<SnapshotRestorePlan>,
        marks: &mut Marks,
    ) -> Option<ScheduledDiskOp> {
        let sizes = self.wal_sizes();
        let is_dropped = self
            .rand
            .seek_to_time(now)
            .chance(self.knobs.chunk_drop_ppm);
        marks.hit_if(is_dropped, Mark::ChunkDropped);
        let disk = &mut self.disk;
        let process = super::process_of(&mut self.state)?;
        let stored = (now + self.knobs.sync_min, DiskDone::Chunk { slot, index });
        let snapshots = &mut process.snapshots;
        if index == 0 {
            snapshots.remove_unfinished(disk);
            let (encoder, header) = SnapshotEncoder::begin(CLUSTER, slot);
            let file = disk.create_unnamed();
            disk.append(file, &header);
            let restore = received.map(|of| of.restorer());
            snapshots.building = Some(UnfinishedSnapshot {
                file,
                encoder,
                restore,
            });
        }
        let Some(building) = &mut snapshots.building else {
            return Some(stored); // the snapshot was given up
        };
        let next = (
            building.encoder.slot(),
            building.encoder.next_chunk_number(),
        );
        if is_dropped || next != (slot, index) {
            return Some(stored); // the end will show that a chunk is missing
        }
        if !disk
            .has_space(process.storage.spare_segment_bytes(sizes) + bytes.len() as u64 + HEAD_BYTES)
        {
            snapshots.remove_unfinished(disk);
            snapshots.drop_old(disk, 1, &[]);
            snapshots.was_pruned = true;
            return Some(stored);
        }
        if let Some(restore) = &mut building.restore {
            drop(restore.read_chunk(bytes)); // the end reports errors
        }
        let head = building.encoder.add_chunk(bytes);
        disk.append(building.file, &head);
        disk.append(building.file, bytes);
        Some(stored)
    }

    /// Gives up the snapshot that is being written.
    pub fn abort_snapshot(&mut self) {
        if let Some(process) = super::process_of(&mut self.state) {
            process.snapshots.remove_unfinished(&mut self.disk);
        }
    }

    /// The last chunk was written. Begins to sync the file.
    pub fn begin_snapshot_sync(
        &mut self,
        now: Nanos,
        id: SnapshotId,
        chunks: u32,
        keep: Vec<SnapshotId>,
        marks: &mut Marks,
    ) -> Option<ScheduledDiskOp> {
        let disk = &mut self.disk;
        let process = super::process_of(&mut self.state)?;
        let snapshots = &mut process.snapshots;
        let is_whole =
            |building: &mut UnfinishedSnapshot| building.encoder.next_chunk_number() == chunks;
        let building = snapshots.building.take_if(is_whole);
        let Some(UnfinishedSnapshot {
            file,
            encoder,
            restore,
        }) = building
        else {
            marks.hit(Mark::SnapshotGivenUp);
            snapshots.remove_unfinished(disk);
            snapshots.is_late = true;
            process.inbox.push_back(Input::SnapshotFailed { id });
            return None;
        };
        let machine = match restore.map(SnapshotRestorer::finish).transpose() {
            Ok(machine) => machine.map(Box::new),
            Err(_) => {
                disk.remove(file);
                process.inbox.push_back(Input::SnapshotBad { id });
                return None;
            }
        };
        assert!(
            snapshots.finishing.is_none() && encoder.slot() == id.slot,
            "one snapshot after another becomes durable"
        );
        let (end, contents) = encoder.finish(id.hash);
        disk.append(file, &end);
        let step = SnapshotStep::Content(disk.begin_sync(file, 0, usize::MAX));
        snapshots.finishing = Some(SyncingSnapshot {
            file,
            contents,
            step,
            keep,
            machine,
        });
        Some(self.schedule_sync_end(now, DiskDone::Snapshot, marks))
    }

    /// A sync of a snapshot is done: that of the content, which is named next, or that of the name.
    pub(super) fn on_snapshot_synced(
        &mut self,
        now: Nanos,
        checkers: &mut Checkers,
        marks: &mut Marks,
    ) -> Option<ScheduledDiskOp> {
        let index = self.index;
        let disk = &mut self.disk;
        let process = super::process_of(&mut self.state)?;
        let mut finishing = process.snapshots.finishing.take()?;
        let id = finishing.contents.id;
        match &finishing.step {
            SnapshotStep::Content(sync) => {
                disk.end_sync(sync);
                disk.snapshots.link(id, finishing.file);
                finishing.step = SnapshotStep::Name(disk.snapshots.begin_sync());
                process.snapshots.finishing = Some(finishing);
                return Some(self.schedule_sync_end(now, DiskDone::Snapshot, marks));
            }
            SnapshotStep::Name(sync) => disk.snapshots.end_sync(sync),
        }
        marks.hit(Mark::SnapshotMade);
        let SyncingSnapshot {
            file,
            contents,
            keep,
            machine,
            ..
        } = finishing;
        // The snapshot may exist already, because a peer's and the server's own have the same name.
        // The later file replaces the earlier one.
        if let Some((old, _)) = process.snapshots.stored.insert(id, (file, contents)) {
            disk.remove(old);
        }
        marks.hit_if(process.snapshots.is_late, Mark::SnapshotLate);
        process.snapshots.is_late = false;
        process.snapshots.was_pruned = process.snapshots.is_low;
        marks.hit_if(
            recurs_too_soon(&mut process.snapshots.stored_at, now),
            Mark::SnapshotStorm,
        );
        let is_witness = process.node.view().machine.scope() == StateScope::Witness;
        marks.hit_if(is_witness, Mark::OpaqueTaken);
        process.snapshots.drop_old(disk, RETAINED_SNAPSHOTS, &keep);
        let stored = process.snapshots.stored.len();
        let usage = &mut checkers.usage[index];
        usage.on_snapshot_durable(index, self.servers, id.slot, stored, &mut checkers.errors);
        let is_pinned = stored > RETAINED_SNAPSHOTS;
        marks.hit_if(is_pinned, Mark::SnapshotPinned);
        process.inbox.push_back(match machine {
            Some(machine) => Input::SnapshotRestored { id, machine },
            None => Input::SnapshotDurable { id },
        });
        // The checkers look at the disk image, and do not trust the sync.
        let image = disk
            .snapshots
            .durable_file(id)
            .map(|file| disk.durable_content(file));
        if image.is_some_and(|bytes| read_snapshot_file(id, bytes).is_ok()) {
            checkers.promises[index].on_snapshot_durable(id.slot);
        }
        None
    }

    /// Reads a chunk of a kept snapshot.
    pub fn load_snapshot_chunk(&self, id: SnapshotId, index: u32) -> Option<Bytes> {
        let (file, contents) = self.process_ref()?.snapshots.stored.get(&id)?;
        let range = contents.chunk_range(index)?;
        let from = range.offset as usize;
        let bytes = &self.disk.read(*file)[from..from + range.bytes];
        let payload = contents.checked_payload(index, bytes);
        let payload = payload.unwrap_or_else(|damage| panic!("it was whole: {damage}"));
        Some(Bytes::copy_from_slice(payload))
    }
}

impl Snapshots {
    /// Whether this file is a snapshot, or is becoming one.
    pub(super) fn is_file_in_use(&self, file: u64) -> bool {
        let building = self.building.as_ref().map(|building| building.file);
        let finishing = self.finishing.as_ref().map(|finishing| finishing.file);
        let is_stored = self.stored.values().any(|(stored, _)| *stored == file);
        is_stored || building == Some(file) || finishing == Some(file)
    }

    /// Removes the file that is being written.
    fn remove_unfinished(&mut self, disk: &mut Disk) {
        if let Some(building) = self.building.take() {
            disk.remove(building.file);
        }
    }

    /// Removes all but the newest snapshots and those in `also`. The removal is not synced, so a
    /// crash may bring them back.
    fn drop_old(&mut self, disk: &mut Disk, keep: usize, also: &[SnapshotId]) {
        let old = self.stored.keys().rev().skip(keep);
        let old: Vec<SnapshotId> = old.filter(|id| !also.contains(id)).copied().collect();
        for id in old {
            if let Some((file, _)) = self.stored.remove(&id) {
                disk.snapshots.unlink(id);
                disk.remove(file);
            }
        }
    }
}
