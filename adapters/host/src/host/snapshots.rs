//! Snapshots, truncation and disk space, in the host's loop.

use super::{Host, HostError, NodeInterface, disk_error};
use crate::peer_transport::Peers;
use crate::snapshot_thread::{JobResult, SnapshotJob};
use crate::storage_traits::{Log, SnapshotOutcome};
use bytes::Bytes;
use tenure_core::base::ids::{Slot, SnapshotId};
use tenure_core::node::input::{DiskSpace, Input};
use tenure_core::node::output::SnapshotRestorePlan;

impl<N: NodeInterface, L: Log, P: Peers> Host<N, L, P> {
    /// Passes a chunk to the snapshot thread. If the thread can't take it, the chunk is dropped,
    /// and the end of the snapshot reports the failure.
    pub(super) fn queue_chunk_write(
        &mut self,
        slot: Slot,
        index: u32,
        bytes: Bytes,
        received: Option<SnapshotRestorePlan>,
    ) {
        let chunk = SnapshotJob::Chunk(slot, index, bytes, received.map(Box::new));
        if !self.snapshots.try_queue_job(chunk) {
            self.inputs.push(Input::ChunkStored { slot, index });
        }
    }

    pub(super) fn queue_snapshot_finish(
        &mut self,
        id: SnapshotId,
        chunks: u32,
        keep: Vec<SnapshotId>,
    ) {
        if !self
            .snapshots
            .try_queue_job(SnapshotJob::Finish(id, chunks, keep))
        {
            self.inputs.push(Input::SnapshotFailed { id });
        }
    }

    pub(super) fn queue_chunk_load(&mut self, id: SnapshotId, index: u32) {
        if !self.snapshots.try_queue_job(SnapshotJob::Load(id, index)) {
            let bytes = None;
            self.inputs.push(Input::ChunkLoaded { id, index, bytes });
        }
    }

    /// Takes the finished jobs of the snapshot thread.
    pub(super) fn take_snapshot_results(&mut self) -> Result<(), HostError> {
        while let Some(event) = self
            .snapshot_result
            .take()
            .or_else(|| self.snapshots.take_result())
        {
            match event {
                JobResult::Stored(slot, index) => {
                    self.inputs.push(Input::ChunkStored { slot, index });
                }
                JobResult::Finished(id, SnapshotOutcome::Durable) => {
                    tracing::info!(%id, "a snapshot was stored");
                    self.inputs.push(Input::SnapshotDurable { id });
                }
                JobResult::Finished(id, SnapshotOutcome::Restored(machine)) => {
                    tracing::info!(%id, "a snapshot from another server was stored");
                    self.inputs.push(Input::SnapshotRestored { id, machine });
                }
                JobResult::Finished(id, SnapshotOutcome::Bad(reason)) => {
                    tracing::warn!(%id, why = %reason, "another server sent a snapshot that does not match its id");
                    self.inputs.push(Input::SnapshotBad { id });
                }
                JobResult::Finished(id, SnapshotOutcome::Aborted(reason)) => {
                    tracing::warn!(%id, why = %reason, "a snapshot could not be stored: trying again");
                    self.inputs.push(Input::SnapshotFailed { id });
                }
                JobResult::Loaded(id, index, loaded) => {
                    let bytes = loaded.unwrap_or_else(|error| {
                        tracing::error!(%id, index, %error, "a snapshot can't be read, and is not sent to other servers; if it is \
                             the newest, another one is made");
                        None
                    });
                    self.inputs.push(Input::ChunkLoaded { id, index, bytes });
                }
                JobResult::Truncated(truncation) => {
                    self.log.end_truncate(truncation);
                    self.truncating = false;
                    self.snapshots.try_queue_job(SnapshotJob::RemoveTruncated);
                }
                JobResult::Done => {}
                JobResult::Failed(doing, error) => return Err(disk_error(doing)(error)),
            }
            self.begin_superblock_change()?;
        }
        Ok(())
    }

    /// Checks the space on the disk, and reports changes to the node. Records that waited for room
    /// are tried first.
    pub(super) fn check_disk_space(&mut self) -> Result<(), HostError> {
        let mut space = self.log.disk_space().map_err(disk_error("extended"))?;
        if self.is_disk_full {
            self.sync_appended()?;
        }
        if self.is_disk_full {
            space = DiskSpace::Full;
        }
        if space == self.space {
            return Ok(());
        }
        self.space = space;
        self.metrics.set_disk_space(space);
        match space {
            DiskSpace::Enough => tracing::info!("the disk has free space again"),
            DiskSpace::Low => tracing::error!(
                "the disk is full: this server refuses new locks and sessions, and finishes the rest while the \
                 emergency segment lasts; free space"
            ),
            DiskSpace::Full => tracing::error!(
                "the emergency segment is full too: this server accepts no changes and no clients; free space"
            ),
        }
        self.inputs.push(Input::Space { space });
        Ok(())
    }
}
