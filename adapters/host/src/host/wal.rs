//! The log and the superblock, in the host's loop: append, seal, sync, promise, load.

use super::{Host, HostError, NodeInterface, disk_error};
use crate::peer_transport::Peers;
use crate::snapshot_thread::SnapshotJob;
use crate::storage_traits::{Appended, DiskJob, Log};
use std::time::Duration;
use tenure_core::base::feature_level::Level;
use tenure_core::base::ids::{Ballot, RecordNo, Slot};
use tenure_core::base::limits::TRAILING_SEAL_AFTER;
use tenure_core::base::time::HostTime;
use tenure_core::node::input::Input;
use tenure_rt::clock;

/// How soon the host looks again for a segment that is being made.
const SEGMENT_RETRY: Duration = Duration::from_millis(2);

/// A change of the superblock that the node waits for.
#[derive(Clone, Copy, Debug)]
pub(super) enum SuperblockChange {
    Promise(Ballot),
    Level(Level),
}

impl<N: NodeInterface, L: Log, P: Peers> Host<N, L, P> {
    /// Begins to write a promise, a level or a truncation, one at a time (rule 4). A truncation begins
    /// only when its thread is idle, so that the next promise waits for its four syncs at most, and
    /// not during a load, which may need its segments.
    pub(super) fn begin_superblock_change(&mut self) -> Result<(), HostError> {
        if self.truncating || !self.superblock.is_idle() {
            return Ok(());
        }
        if let Some((ballot, membership)) = self.promise.take() {
            let job = self.log.store_promise(ballot, membership);
            return self.begin_superblock_job(SuperblockChange::Promise(ballot), job);
        }
        if let Some(level) = self.level_to_store.take() {
            let job = self.log.store_level(level);
            return self.begin_superblock_job(SuperblockChange::Level(level), job);
        }
        let may_truncate = self.snapshots.is_idle() && self.loader.is_idle();
        if let Some((upto, snapshot)) = self.next_truncation.take_if(|_| may_truncate) {
            let begun = self.log.begin_truncate(upto, snapshot);
            if let Some(truncation) = begun.map_err(disk_error("truncated"))? {
                // If the thread is gone, its last event stops the server.
                self.snapshots
                    .try_queue_job(SnapshotJob::Truncate(truncation));
                self.truncating = true;
            }
        }
        Ok(())
    }

    fn begin_superblock_job(
        &mut self,
        change: SuperblockChange,
        job: DiskJob<()>,
    ) -> Result<(), HostError> {
        let job = move || job().map(|()| change);
        let begun = self.superblock.begin_job(self.job_thread, job);
        begun.map_err(disk_error("written"))
    }

    /// Takes the result of a finished change of the superblock, and begins the next one.
    pub(super) fn take_superblock_result(&mut self) -> Result<(), HostError> {
        let Some(done) = self.superblock.take_done() else {
            return Ok(());
        };
        match done.map_err(disk_error("written"))? {
            SuperblockChange::Promise(ballot) => self.inputs.push(Input::Promised { ballot }),
            SuperblockChange::Level(level) => {
                tracing::info!(
                    cluster_level = level.get(),
                    "all members are upgraded: older versions can no longer use this data directory"
                );
                if let Some(publisher) = &self.publisher {
                    publisher.set_stored_level(level);
                }
                self.inputs.push(Input::LevelStored { level });
            }
        }
        self.begin_superblock_change()
    }

    /// Begins to read entries. The node asks for one piece at a time.
    pub(super) fn begin_entry_load(&mut self, first: Slot, upto: Slot) -> Result<(), HostError> {
        let job = self.log.load_entries(first, upto);
        let job = move || job().map(|entries| (first, entries));
        let begun = self.loader.begin_job(self.job_thread, job);
        begun.map_err(disk_error("read"))
    }

    /// Takes the result of a finished load. A truncation that waited for it begins before the next one.
    pub(super) fn take_load_result(&mut self) -> Result<(), HostError> {
        let Some(done) = self.loader.take_done() else {
            return Ok(());
        };
        let (first, entries) = done.map_err(disk_error("read"))?;
        self.inputs.push(Input::Loaded { first, entries });
        self.begin_superblock_change()
    }

    /// Tries again to append records that waited for a segment, and writes a trailing seal that is due.
    pub(super) fn retry_appends_and_seal(&mut self, now: HostTime) -> Result<(), HostError> {
        if self.append_again_at.is_some_and(|when| when <= now) {
            self.sync_appended()?;
        }
        if self.trailing_seal_at.is_some_and(|when| when <= now) && self.syncer.is_idle() {
            let waits = self.log.is_awaiting_segment(None);
            self.trailing_seal_at = waits.then(|| now.plus(SEGMENT_RETRY));
            if !waits {
                self.sync_group(None)?;
            }
        }
        Ok(())
    }

    /// Syncs the appended records, unless a sync is under way. In that case its end begins the next
    /// sync, which covers everything that was appended until then.
    pub(super) fn sync_appended(&mut self) -> Result<(), HostError> {
        loop {
            self.append_records()?;
            let Some(through) = self.appended.filter(|_| self.syncer.is_idle()) else {
                return Ok(());
            };
            self.appended = None;
            self.sync_group(Some(through))?;
            self.trailing_seal_at = Some(clock::now().plus(TRAILING_SEAL_AFTER));
        }
    }

    /// Adds records to the open group while they fit. Records for which the disk has no room, or no
    /// segment yet, wait and are not acknowledged.
    fn append_records(&mut self) -> Result<(), HostError> {
        self.is_disk_full = false;
        self.append_again_at = None;
        while let Some((number, record)) = self.to_append.front() {
            if self.log.is_awaiting_segment(Some(record)) {
                self.append_again_at = Some(clock::now().plus(SEGMENT_RETRY));
                break;
            }
            let appended = self.log.append(*number, record);
            match appended.map_err(disk_error("written"))? {
                Appended::Added => {
                    self.appended = Some(*number);
                    self.metrics.records.inc();
                    self.to_append.pop_front();
                }
                Appended::GroupFull => {
                    assert!(
                        self.appended.is_some(),
                        "an empty group has room for every record"
                    );
                    break;
                }
                Appended::DiskFull => {
                    self.is_disk_full = true;
                    break;
                }
            }
        }
        Ok(())
    }

    pub(super) fn sync_group(&mut self, through: Option<RecordNo>) -> Result<(), HostError> {
        let group = self.log.seal_group().map_err(disk_error("written"))?;
        if let Some(through) = self
            .syncer
            .begin_sync(group, through, self.node.is_load_serial())
            .map_err(disk_error("synced"))?
        {
            self.inputs.push(Input::Durable { through });
        }
        Ok(())
    }

    /// Takes the result of a finished sync, and begins the next one.
    pub(super) fn take_sync_result(&mut self) -> Result<(), HostError> {
        if let Some(done) = self.syncer.take_done() {
            if let Some(through) = done.map_err(disk_error("synced"))? {
                self.inputs.push(Input::Durable { through });
            }
            self.sync_appended()?;
        }
        Ok(())
    }
}
