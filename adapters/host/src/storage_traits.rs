//! The write-ahead log, as the host uses it.

use bytes::Bytes;
use std::io;
use std::time::Duration;
use tenure_core::base::feature_level::Level;
use tenure_core::base::ids::{Ballot, RecordNo, Slot, SnapshotId};
use tenure_core::config::Membership;
use tenure_core::entry::Entry;
use tenure_core::machine::Machine;
use tenure_core::node::input::DiskSpace;
use tenure_core::node::output::SnapshotRestorePlan;
use tenure_core::replica::durable_state::Record;

/// Work that waits for the disk. The host runs it on another thread.
pub type DiskJob<T> = Box<dyn FnOnce() -> io::Result<T> + Send>;

/// A write-ahead log with its superblock.
///
/// The node's thread makes these calls, so none but [`Log::close`] may wait for the disk.
///
/// Any error stops the server: after a failure only a restart shows what the disk holds. A sync is
/// never retried, since the kernel may have dropped the pages that it could not write.
pub trait Log: Send + 'static {
    /// A closed group, which is to be synced.
    type Group: SealedGroup;
    /// A truncation of the log, which passes from the log to its keeper and back.
    type Truncation: Send + 'static;

    /// Adds a record to the open group. `number` is one more than the last. The result is
    /// `Appended::GroupFull` if the group must be sealed and synced first; an empty group has room
    /// for every record. It is `Appended::DiskFull` if the disk is full, and the host tries again
    /// later.
    ///
    /// # Errors
    ///
    /// The disk failed.
    fn append(&mut self, number: RecordNo, record: &Record) -> io::Result<Appended>;

    /// Whether the segment for `record`, or for a trailing seal, is still being made. The host then
    /// does not append or seal, and asks again later.
    fn is_awaiting_segment(&mut self, record: Option<&Record>) -> bool {
        let _ = record;
        false
    }

    /// Whether there is room for new work. If not, new work is refused, and the remaining room is
    /// for work that has begun. The host asks in every round.
    ///
    /// # Errors
    ///
    /// The disk failed.
    fn disk_space(&mut self) -> io::Result<DiskSpace> {
        Ok(DiskSpace::Enough)
    }

    /// The keeper of the snapshots, for a thread of its own. `None` if there are none. Called once.
    fn take_snapshot_store(&mut self) -> Option<Box<dyn SnapshotStore<Self::Truncation>>> {
        None
    }

    /// Begins to remove the log up to slot `upto`, which the durable `snapshot` covers. The keeper
    /// runs the result, and [`Log::end_truncate`] takes it back. Until then the host makes no
    /// promise. Returns `None` if there is nothing to remove.
    ///
    /// # Errors
    ///
    /// The disk failed.
    fn begin_truncate(
        &mut self,
        upto: Slot,
        snapshot: SnapshotId,
    ) -> io::Result<Option<Self::Truncation>> {
        let _ = (upto, snapshot);
        Ok(None)
    }

    /// Takes back a truncation that the keeper has run.
    fn end_truncate(&mut self, truncation: Self::Truncation) {
        drop(truncation);
    }

    /// Closes the open group. An empty group becomes the trailing seal of rule 12. Later records
    /// belong to the next group.
    ///
    /// # Errors
    ///
    /// The disk is full, or failed.
    fn seal_group(&mut self) -> io::Result<Self::Group>;

    /// A job that writes a promise to the superblock, with the new membership if an epoch begins with
    /// it. The promise is durable when the job ends. No other change of the superblock begins
    /// until then.
    fn store_promise(&mut self, ballot: Ballot, membership: Option<Membership>) -> DiskJob<()>;

    /// Like [`Log::store_promise`], for a level. A log that is always made at the latest level never
    /// gets this call.
    fn store_level(&mut self, level: Level) -> DiskJob<()> {
        let _ = level;
        Box::new(|| Err(io::ErrorKind::Unsupported.into()))
    }

    /// Waits for files that are being prepared. The host calls this before the same process opens
    /// the disk again, since the failure of a sync would be missed otherwise.
    ///
    /// # Errors
    ///
    /// The disk failed.
    fn close(&mut self) -> io::Result<()> {
        Ok(())
    }

    /// A job that reads entries in a row, from slot `from` to `upto` at most, as many as fit into one
    /// answer: none if the log lacks the first one. No truncation begins until the job has ended.
    fn load_entries(&mut self, from: Slot, upto: Slot) -> DiskJob<Vec<Entry>>;
}

/// Keeps snapshots, and removes the part of the log that they replace. Its calls may take long.
///
/// Any error but that of [`SnapshotStore::load_chunk`] stops the server.
pub trait SnapshotStore<Truncation>: Send {
    /// Adds a chunk to the snapshot that is being written. The chunk with index 0 begins a new
    /// snapshot and drops an unfinished one.
    ///
    /// # Errors
    ///
    /// The disk failed. If it is full, [`SnapshotStore::finish_snapshot`] reports that.
    fn write_chunk(&mut self, slot: Slot, index: u32, bytes: &Bytes) -> io::Result<()>;

    /// Announces that the next chunk is the first of a peer's snapshot, which must be restored
    /// while it is written.
    fn begin_peer_snapshot(&mut self, received: SnapshotRestorePlan);

    /// Drops the snapshot that is being written, if there is one, and frees its space.
    ///
    /// # Errors
    ///
    /// The disk failed.
    fn abort_snapshot(&mut self) -> io::Result<()>;

    /// Finishes the snapshot that is being written: makes it durable and gives it its name. A
    /// snapshot of a peer is kept only if it could be restored. Afterwards snapshots other than the
    /// two newest and those in `keep` may be removed.
    ///
    /// # Errors
    ///
    /// The disk failed.
    fn finish_snapshot(
        &mut self,
        id: SnapshotId,
        chunks: u32,
        keep: &[SnapshotId],
    ) -> io::Result<SnapshotOutcome>;

    /// Reads a chunk of a durable snapshot. `None` if there is no such snapshot or chunk.
    ///
    /// # Errors
    ///
    /// The chunk can't be read. The server continues.
    fn load_chunk(&mut self, id: SnapshotId, index: u32) -> io::Result<Option<Bytes>>;

    /// Changes the superblock so that a part of the log does not count any more. The change is
    /// durable when this returns, and not before. This does nothing else, since a promise may wait
    /// for the superblock.
    ///
    /// # Errors
    ///
    /// The disk failed.
    fn commit_truncation(&mut self, truncation: &mut Truncation) -> io::Result<()>;

    /// Removes the files of truncated parts of the log.
    ///
    /// # Errors
    ///
    /// The disk failed.
    fn remove_truncated(&mut self) -> io::Result<()>;

    /// Like [`SealedGroup::simulated_delay`], for each job. A simulated store needs no thread.
    fn simulated_delay(&self) -> Option<Duration> {
        None
    }
}

/// The result of writing a snapshot.
#[derive(Debug)]
pub enum SnapshotOutcome {
    /// The snapshot is durable.
    Durable,
    /// The snapshot of a peer is durable, and this is its state.
    Restored(Box<Machine>),
    /// The data of a peer's snapshot does not match its name, for this reason. Nothing of it is
    /// left.
    Bad(String),
    /// The snapshot was not kept, for this reason.
    Aborted(String),
}

/// The result of [`Log::append`].
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum Appended {
    /// The record is in the open group.
    Added,
    /// The record was not added: seal and sync the group, and try again.
    GroupFull,
    /// The record was not added, because the disk is full: try again later.
    DiskFull,
}

/// A closed group of records. It may be synced on another thread while the next one is written.
pub trait SealedGroup: Send + 'static {
    /// Writes the group, and waits until it is durable.
    ///
    /// # Errors
    ///
    /// The group may be lost after a crash.
    fn sync(self) -> io::Result<()>;

    /// How long a simulated disk takes. The host waits for this time before it calls
    /// [`SealedGroup::sync`]. A real disk returns `None`, and takes its time in `sync`.
    fn simulated_delay(&self) -> Option<Duration> {
        None
    }
}
