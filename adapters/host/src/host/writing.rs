//! The log and the superblock, in the host's loop: append, seal, sync, promise.

use super::{Host, HostError, Steps, disk};
use crate::log::{Appended, Log};
use crate::peers::Peers;
use crate::snapshots::SnapshotJob;
use tenure_core::ids::RecordNo;
use tenure_core::limits::TRAILING_SEAL_AFTER;
use tenure_core::node::input::Input;
use tenure_rt::clock;

impl<N: Steps, L: Log, P: Peers> Host<N, L, P> {
    /// Writes a promise or a level, or begins a truncation, one at a time (rule 4). A truncation begins only
    /// when its thread is idle, so that the next promise waits for its four syncs at most.
    pub(super) fn change_superblock(&mut self) -> Result<(), HostError> {
        if self.truncating {
            return Ok(());
        }
        if let Some((ballot, membership)) = self.promise.take() {
            let promised = self.log.promise(ballot, membership);
            promised.map_err(disk("written"))?;
            self.inputs.push(Input::Promised { ballot });
        }
        if let Some(level) = self.level_to_store.take() {
            self.log.store_level(level).map_err(disk("written"))?;
            tracing::info!(
                cluster_level = level.get(),
                "all members are upgraded: older versions can no longer use this data directory"
            );
            if let Some(publisher) = &self.publisher {
                publisher.set_stored_level(level);
            }
            self.inputs.push(Input::LevelStored { level });
        }
        if let Some((upto, snapshot)) = self.truncate.take_if(|_| self.snapshots.is_idle()) {
            let begun = self.log.begin_truncate(upto, snapshot);
            if let Some(truncation) = begun.map_err(disk("truncated"))? {
                // If the thread is gone, its last event stops the server.
                self.snapshots.begin(SnapshotJob::Truncate(truncation));
                self.truncating = true;
            }
        }
        Ok(())
    }

    /// Syncs the appended records, unless a sync is under way. In that case its end begins the next
    /// sync, which covers everything that was appended until then.
    pub(super) fn sync_appended(&mut self) -> Result<(), HostError> {
        loop {
            self.append()?;
            let Some(through) = self.appended.filter(|_| self.syncer.is_idle()) else {
                return Ok(());
            };
            self.appended = None;
            self.sync_group(Some(through))?;
            self.trailing_seal_at = Some(clock::now().plus(TRAILING_SEAL_AFTER));
        }
    }

    /// Adds records to the open group while they fit. Records for which the disk has no room wait,
    /// and are not acknowledged.
    fn append(&mut self) -> Result<(), HostError> {
        self.waits_for_room = false;
        while let Some((number, record)) = self.to_append.front() {
            let appended = self.log.append(*number, record);
            match appended.map_err(disk("written"))? {
                Appended::Yes => {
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
                Appended::NoRoom => {
                    self.waits_for_room = true;
                    break;
                }
            }
        }
        Ok(())
    }

    pub(super) fn sync_group(&mut self, through: Option<RecordNo>) -> Result<(), HostError> {
        let group = self.log.seal().map_err(disk("written"))?;
        if let Some(through) = self.syncer.begin(group, through).map_err(disk("synced"))? {
            self.inputs.push(Input::Durable { through });
        }
        Ok(())
    }

    /// Takes the result of a finished sync, and begins the next one.
    pub(super) fn take_synced(&mut self) -> Result<(), HostError> {
        if let Some(done) = self.syncer.take_done() {
            if let Some(through) = done.map_err(disk("synced"))? {
                self.inputs.push(Input::Durable { through });
            }
            self.sync_appended()?;
        }
        Ok(())
    }
}
