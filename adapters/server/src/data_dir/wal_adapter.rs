//! Connects the host's log to the files of the disk crate, so that neither crate depends on the
//! other.

use bytes::Bytes;
use std::io;
use tenure_core::base::feature_level::Level;
use tenure_core::base::ids::{Ballot, RecordNo, Slot, SnapshotId};
use tenure_core::config::Membership;
use tenure_core::entry::Entry;
use tenure_core::machine::snapshot::SnapshotRestorer;
use tenure_core::node::input::DiskSpace;
use tenure_core::node::output::SnapshotRestorePlan;
use tenure_core::replica::durable_state::Record;
use tenure_core::wal::writer::AppendError;
use tenure_disk::{Disk, DiskError, SealedWrite, SnapshotFiles, Truncation};
use tenure_host::{Appended, DiskJob, Log, SealedGroup, SnapshotOutcome, SnapshotStore};

/// The log in a data directory. It also has the snapshots until the host takes those.
pub(crate) struct FileLog {
    disk: Disk,
    snapshots: Option<SnapshotFiles>,
}

impl FileLog {
    pub(crate) const fn new(disk: Disk, keeper: SnapshotFiles) -> Self {
        let snapshots = Some(keeper);
        Self { disk, snapshots }
    }
}

/// The snapshots in a data directory.
struct FileSnapshotStore {
    files: SnapshotFiles,
    /// Restores a peer's snapshot while it is written.
    restoring: Option<SnapshotRestorer>,
}

/// A sealed group of records.
pub(crate) struct FileGroup(SealedWrite);

impl Log for FileLog {
    type Group = FileGroup;
    type Truncation = Truncation;

    fn append(&mut self, number: RecordNo, record: &Record) -> io::Result<Appended> {
        match self.disk.append(number, record) {
            Ok(()) => Ok(Appended::Added),
            Err(DiskError::Append(AppendError::Full)) => Ok(Appended::GroupFull),
            Err(DiskError::Full { .. }) => Ok(Appended::DiskFull),
            Err(error) => Err(error.into()),
        }
    }

    fn is_awaiting_segment(&mut self, record: Option<&Record>) -> bool {
        self.disk.is_awaiting_segment(record)
    }

    fn disk_space(&mut self) -> io::Result<DiskSpace> {
        Ok(self.disk.space_status()?)
    }

    fn take_snapshot_store(&mut self) -> Option<Box<dyn SnapshotStore<Truncation>>> {
        let files = self.snapshots.take()?;
        let restoring = None;
        Some(Box::new(FileSnapshotStore { files, restoring }))
    }

    fn begin_truncate(
        &mut self,
        upto: Slot,
        snapshot: SnapshotId,
    ) -> io::Result<Option<Truncation>> {
        Ok(self.disk.begin_truncate(upto, snapshot)?)
    }

    fn end_truncate(&mut self, truncation: Truncation) {
        self.disk.end_truncate(truncation);
    }

    fn seal_group(&mut self) -> io::Result<FileGroup> {
        Ok(FileGroup(self.disk.seal_group()?))
    }

    fn store_promise(&mut self, ballot: Ballot, membership: Option<Membership>) -> DiskJob<()> {
        let writer = self.disk.superblock_writer();
        Box::new(move || Ok(writer.store_promise(ballot, membership)?))
    }

    fn store_level(&mut self, level: Level) -> DiskJob<()> {
        let writer = self.disk.superblock_writer();
        Box::new(move || Ok(writer.store_level(level)?))
    }

    fn close(&mut self) -> io::Result<()> {
        Ok(self.disk.close()?)
    }

    fn load_entries(&mut self, from: Slot, upto: Slot) -> DiskJob<Vec<Entry>> {
        let read = self.disk.plan_read(from, upto);
        Box::new(move || Ok(read?.read_entries()?))
    }
}

impl SnapshotStore<Truncation> for FileSnapshotStore {
    fn write_chunk(&mut self, slot: Slot, index: u32, bytes: &Bytes) -> io::Result<()> {
        if index == 0
            && self
                .restoring
                .as_ref()
                .is_some_and(SnapshotRestorer::has_begun)
        {
            self.restoring = None; // the snapshot was abandoned
        }
        if let Some(restoring) = &mut self.restoring {
            // An error is reported at the end of the snapshot.
            drop(restoring.read_chunk(bytes));
        }
        Ok(self.files.write_chunk(slot, index, bytes)?)
    }

    fn begin_peer_snapshot(&mut self, received: SnapshotRestorePlan) {
        self.restoring = Some(received.restorer());
    }

    fn abort_snapshot(&mut self) -> io::Result<()> {
        self.restoring = None;
        Ok(self.files.abort_snapshot()?)
    }

    fn finish_snapshot(
        &mut self,
        id: SnapshotId,
        chunks: u32,
        keep: &[SnapshotId],
    ) -> io::Result<SnapshotOutcome> {
        let machine = match self
            .restoring
            .take()
            .map(SnapshotRestorer::finish)
            .transpose()
        {
            Ok(machine) => machine.map(Box::new),
            Err(error) => {
                self.abort_snapshot()?;
                return Ok(SnapshotOutcome::Bad(error.to_string()));
            }
        };
        Ok(
            match (self.files.finish_snapshot(id, chunks, keep)?, machine) {
                (tenure_disk::SnapshotOutcome::Durable, None) => SnapshotOutcome::Durable,
                (tenure_disk::SnapshotOutcome::Durable, Some(machine)) => {
                    SnapshotOutcome::Restored(machine)
                }
                (tenure_disk::SnapshotOutcome::Aborted(reason), _) => {
                    SnapshotOutcome::Aborted(reason)
                }
            },
        )
    }

    fn load_chunk(&mut self, id: SnapshotId, index: u32) -> io::Result<Option<Bytes>> {
        Ok(self.files.load_chunk(id, index)?)
    }

    fn commit_truncation(&mut self, truncation: &mut Truncation) -> io::Result<()> {
        Ok(self.files.commit_truncation(truncation)?)
    }

    fn remove_truncated(&mut self) -> io::Result<()> {
        Ok(self.files.remove_truncated()?)
    }
}

impl SealedGroup for FileGroup {
    fn sync(self) -> io::Result<()> {
        self.0.sync()?;
        Ok(())
    }
}
