//! The snapshots on a simulated disk. A power cut loses the unfinished one.

use crate::cluster::limits;
use crate::disk::{SharedImage, lock, write_superblock};
use crate::marks::Mark;
use bytes::Bytes;
use std::io;
use std::time::Duration;
use tenure_core::base::ids::{Seed, SegmentNo, Slot, SnapshotId};
use tenure_core::machine::snapshot::SnapshotRestorer;
use tenure_core::node::output::SnapshotRestorePlan;
use tenure_core::node::storage::snapshots::RestoredSnapshot;
use tenure_core::wal::superblock::DurableSuperblock;
use tenure_host::{SnapshotOutcome, SnapshotStore};

pub(crate) struct StoredSnapshot {
    id: SnapshotId,
    chunks: Vec<Bytes>,
}

impl StoredSnapshot {
    pub(crate) const fn slot(&self) -> Slot {
        self.id.slot
    }

    fn chunk_count(&self) -> u32 {
        u32::try_from(self.chunks.len()).expect("they are few")
    }
}

/// Restores the newest of these snapshots, which are ordered by slot.
pub(crate) fn restore_newest(stored: &[StoredSnapshot], seed: Seed) -> Option<RestoredSnapshot> {
    let (newest, older) = stored.split_last()?;
    let mut restorer = SnapshotRestorer::new(newest.id, limits().machine, seed);
    for chunk in &newest.chunks {
        restorer.read_chunk(chunk).expect("it was stored whole");
    }
    Mark::StartFromSnapshot.hit();
    Some(RestoredSnapshot {
        id: newest.id,
        chunks: newest.chunk_count(),
        machine: restorer.finish().expect("it was stored whole"),
        older: older.last().map(|older| (older.id, older.chunk_count())),
    })
}

/// Moves the beginning of the log. It has the superblock meanwhile.
pub(crate) struct Truncation {
    pub(crate) superblock: Option<DurableSuperblock>,
    pub(crate) first_segment: SegmentNo,
    pub(crate) snapshot: Slot,
}

pub(crate) struct SimSnapshotStore {
    image: SharedImage,
    delay: Duration,
    unfinished: Vec<Bytes>,
    /// Set while the unfinished snapshot is that of a peer.
    restorer: Option<SnapshotRestorer>,
    first_segment: SegmentNo,
}

impl SimSnapshotStore {
    pub(crate) const fn new(image: SharedImage, delay: Duration) -> Self {
        Self {
            image,
            delay,
            unfinished: Vec::new(),
            restorer: None,
            first_segment: SegmentNo::new(1),
        }
    }
}

impl SnapshotStore<Truncation> for SimSnapshotStore {
    fn write_chunk(&mut self, _: Slot, index: u32, bytes: &Bytes) -> io::Result<()> {
        if index == 0 {
            self.unfinished.clear();
            self.restorer.take_if(|restorer| restorer.has_begun());
        }
        assert_eq!(
            usize::try_from(index),
            Ok(self.unfinished.len()),
            "chunks come in order"
        );
        if let Some(restorer) = &mut self.restorer {
            restorer
                .read_chunk(bytes)
                .expect("no peer sends a wrong chunk");
        }
        self.unfinished.push(bytes.clone());
        Ok(())
    }

    fn begin_peer_snapshot(&mut self, received: SnapshotRestorePlan) {
        self.restorer = Some(received.restorer());
    }

    fn abort_snapshot(&mut self) -> io::Result<()> {
        self.unfinished.clear();
        self.restorer = None;
        Ok(())
    }

    fn finish_snapshot(
        &mut self,
        id: SnapshotId,
        chunk_count: u32,
        keep: &[SnapshotId],
    ) -> io::Result<SnapshotOutcome> {
        let chunks = std::mem::take(&mut self.unfinished);
        let finished = StoredSnapshot { id, chunks };
        assert_eq!(finished.chunk_count(), chunk_count, "no chunk is missing");
        let stored = &mut lock(&self.image).snapshots;
        stored.retain(|other| other.id != id);
        stored.push(finished);
        stored.sort_by_key(StoredSnapshot::slot);
        let second_newest = stored[stored.len().saturating_sub(2)].slot();
        stored.retain(|other| other.slot() >= second_newest || keep.contains(&other.id));
        let Some(restorer) = self.restorer.take() else {
            return Ok(SnapshotOutcome::Durable);
        };
        Mark::CatchUpBySnapshot.hit();
        let machine = restorer.finish().expect("no peer sends a wrong snapshot");
        Ok(SnapshotOutcome::Restored(Box::new(machine)))
    }

    fn load_chunk(&mut self, id: SnapshotId, index: u32) -> io::Result<Option<Bytes>> {
        let image = lock(&self.image);
        let snapshot = image.snapshots.iter().find(|stored| stored.id == id);
        let index = usize::try_from(index).expect("it fits");
        Ok(snapshot.and_then(|snapshot| snapshot.chunks.get(index).cloned()))
    }

    fn commit_truncation(&mut self, truncation: &mut Truncation) -> io::Result<()> {
        let durable = truncation.superblock.take().expect("it is committed once");
        let pending = durable.begin_log_truncation(truncation.first_segment, truncation.snapshot);
        truncation.superblock = Some(write_superblock(&mut lock(&self.image), pending));
        self.first_segment = truncation.first_segment;
        Ok(())
    }

    fn remove_truncated(&mut self) -> io::Result<()> {
        let has_removed = lock(&self.image).remove_segments_before(self.first_segment);
        Mark::LogTruncated.hit_if(has_removed);
        Ok(())
    }

    fn simulated_delay(&self) -> Option<Duration> {
        Some(self.delay)
    }
}
