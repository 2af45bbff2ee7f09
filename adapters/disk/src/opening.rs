//! Creating and opening a data directory.

use crate::active_segment::ActiveSegment;
use crate::directory_lock::DirectoryLock;
use crate::disk::{Disk, DiskState};
use crate::error::DiskError;
use crate::file_operation_trace::FileEvent;
use crate::log_end_file::{self, LogEndFile, check_log_end_not_lost};
use crate::segments::{Segments, Urgency};
use crate::snapshots::{self, SnapshotFiles};
use crate::spare_segments::{AHEAD, SpareSegments};
use crate::superblock::SuperblockFile;
use crate::traced_fs::{self, TracedFs, create_private_folder};
use bytes::Bytes;
use std::fs::File;
use std::panic::resume_unwind;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::mpsc::SyncSender;
use std::thread;
use std::time::{Duration, Instant};
use tenure_core::base::feature_level::Level;
use tenure_core::base::ids::{ClusterId, Incarnation, NodeId, SegmentNo, SnapshotId};
use tenure_core::machine::Machine;
use tenure_core::replica::durable_state::RecoveredState;
use tenure_core::wal::end_marker::EndMarker;
use tenure_core::wal::recovery::{LogTail, Recovery, SnapshotFloor, has_only_stray_bytes};
use tenure_core::wal::superblock::{self, DurableSuperblock, Superblock};
use tenure_core::wal::{LogIdentity, SegmentSizes};

pub use read_only::StoredLog;

mod read_only;

/// The server to which a data directory belongs.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub struct DirectoryOwner {
    /// The cluster of the server.
    pub cluster: ClusterId,
    /// The number of the server.
    pub node: NodeId,
}

impl DirectoryOwner {
    /// The identity of one data directory of this server. Each directory has its own `incarnation`.
    pub const fn identity(self, incarnation: Incarnation) -> LogIdentity {
        LogIdentity {
            cluster: self.cluster,
            node: self.node,
            incarnation,
        }
    }
}

/// Options for creating and opening a data directory.
#[derive(Clone, Debug, Default)]
pub struct DiskOptions {
    /// The sizes of new segments.
    pub sizes: SegmentSizes,
    /// The level that a new superblock stores.
    pub level: Level,
    /// Where to report operations on files. The receiver must read them while the disk is used.
    pub trace: Option<SyncSender<FileEvent>>,
    /// The wall clock at this start, which tells it from other starts with the same data. Zero if
    /// the time is unknown.
    pub since_1970: Duration,
}

impl Disk {
    /// Whether the directory already has data, so that it must be opened and not created.
    pub fn is_formatted(dir: &Path) -> bool {
        dir.join(SUPERBLOCK).exists()
    }

    /// The server to which the directory belongs, or `None` if it has no data.
    ///
    /// # Errors
    ///
    /// The superblock can't be read, is invalid, or is missing beside other data.
    pub fn read_owner(dir: &Path) -> Result<Option<DirectoryOwner>, DiskError> {
        match check_formatted(dir) {
            Err(DiskError::NotFormatted(_)) => return Ok(None),
            checked => checked?,
        }
        let file = SuperblockFile::open(&dir.join(SUPERBLOCK), TracedFs::read_only())?;
        let found = file.read(dir, Duration::ZERO)?;
        let LogIdentity { cluster, node, .. } = found.superblock().identity;
        Ok(Some(DirectoryOwner { cluster, node }))
    }

    /// Creates a data directory with an empty log. `incarnation` was drawn for it at random. The
    /// superblock stores `config`. What an interrupted call left behind is created anew.
    ///
    /// # Errors
    ///
    /// The directory has data already, another process creates it, or a system call failed.
    pub fn format(
        dir: &Path,
        identity: LogIdentity,
        config: Bytes,
        options: &DiskOptions,
    ) -> Result<(), DiskError> {
        Self::format_with_snapshot(dir, identity, config, None, options)
    }

    /// Like [`Disk::format`], with a snapshot of `state`. The superblock gets its name last, so a
    /// crash leaves no server that starts without the state.
    ///
    /// # Errors
    ///
    /// As for [`Disk::format`]; or there is no room for the snapshot.
    pub fn format_with_snapshot(
        dir: &Path,
        identity: LogIdentity,
        config: Bytes,
        state: Option<&mut Machine>,
        options: &DiskOptions,
    ) -> Result<(), DiskError> {
        let (_lock, _) = Self::prepare_format(dir, identity, config, state, options)?;
        Self::finish_format(dir, options)
    }

    /// Does all of [`Disk::format_with_snapshot`] but its last step, so that no server starts from the
    /// directory. Returns the lock of the directory, and the snapshot.
    ///
    /// # Errors
    ///
    /// As for [`Disk::format_with_snapshot`].
    pub fn prepare_format(
        dir: &Path,
        identity: LogIdentity,
        config: Bytes,
        state: Option<&mut Machine>,
        options: &DiskOptions,
    ) -> Result<(Arc<DirectoryLock>, Option<SnapshotId>), DiskError> {
        let files = TracedFs::new(options.trace.clone());
        let segments = Segments::new(dir, files.clone());
        for folder in [dir, segments.folder()] {
            create_private_folder(folder).map_err(DiskError::io("made", folder))?;
        }
        let lock = Arc::new(DirectoryLock::acquire(dir)?);
        if Self::is_formatted(dir) {
            return Err(DiskError::AlreadyFormatted(dir.to_owned()));
        }
        let unfinished = dir.join(UNFINISHED);
        let was_interrupted = unfinished.exists();
        for number in segments.list()? {
            // Segments without a superblock are expected only after an interrupted call.
            if !was_interrupted {
                return Err(DiskError::SuperblockMissing(dir.to_owned()));
            }
            segments.remove(number)?;
        }
        let first = superblock::format_with_level(options.level, identity, config);
        SuperblockFile::create(&unfinished, first, files.clone())?;
        files.sync_folder(dir)?;
        let number = SegmentNo::new(1);
        segments.create_segment(
            number,
            options.sizes.segment_bytes(number),
            &Urgency::raised(),
        )?;
        let mut snapshot = None;
        if state.is_some() || was_interrupted {
            let files = files.clone();
            let lock = Arc::clone(&lock);
            snapshot = SnapshotFiles::open(dir, identity.cluster, files, Arc::default(), lock)?
                .write_initial_snapshot(state)?;
        }
        Ok((lock, snapshot))
    }

    /// Gives the superblock of [`Disk::prepare_format`] its name.
    ///
    /// # Errors
    ///
    /// A system call failed.
    pub fn finish_format(dir: &Path, options: &DiskOptions) -> Result<(), DiskError> {
        let files = TracedFs::new(options.trace.clone());
        files.rename(&dir.join(UNFINISHED), &dir.join(SUPERBLOCK))?;
        files.sync_folder(dir)?;
        dir.parent()
            .filter(|parent| parent.is_dir())
            .map_or(Ok(()), |parent| files.sync_folder(parent))
    }

    /// Opens a data directory, and reads its newest snapshot without using it. To restore the state
    /// see [`DiskOpener`].
    ///
    /// # Errors
    ///
    /// The directory is in use, belongs to another server, or is damaged: then nothing was changed
    /// but the superblock. Or a system call failed.
    pub fn open(
        dir: &Path,
        owner: DirectoryOwner,
        options: DiskOptions,
    ) -> Result<(Self, RecoveredState), DiskError> {
        let mut opening = DiskOpener::begin(dir, owner, options)?;
        opening.read_snapshot(|_| Ok(()))?;
        let (disk, _, recovered) = opening.finish()?;
        Ok((disk, recovered))
    }
}

/// A data directory that is being opened. The caller restores its state from the chunks of the
/// newest snapshot. The log above the snapshot is read afterwards, or at the same time.
pub struct DiskOpener {
    dir: PathBuf,
    lock: Arc<DirectoryLock>,
    options: DiskOptions,
    segments: Segments,
    file: SuperblockFile,
    superblock: DurableSuperblock,
    /// What an earlier start has left in the directory at least, if that is known.
    end_marker: Option<EndMarker>,
    shared: Arc<DiskState>,
    snapshots: SnapshotFiles,
    newest: Option<SnapshotId>,
    /// The log above the newest snapshot, if it was already read.
    log: Option<Result<RecoveredLog, DiskError>>,
}

/// A log that was read to its end.
struct RecoveredLog {
    tail: LogTail,
    /// Segments that count as empty, although the disk has changed a few of their bytes.
    to_erase: Vec<SegmentNo>,
}

impl DiskOpener {
    /// Locks the directory, and begins a new boot.
    ///
    /// # Errors
    ///
    /// The directory is in use, belongs to another server, or has no valid superblock; or a system
    /// call failed.
    pub fn begin(
        dir: &Path,
        owner: DirectoryOwner,
        options: DiskOptions,
    ) -> Result<Self, DiskError> {
        let files = TracedFs::new(options.trace.clone());
        let segments = Segments::new(dir, files.clone());
        check_formatted(dir)?;
        let lock = Arc::new(DirectoryLock::acquire(dir)?);
        let file = SuperblockFile::open(&dir.join(SUPERBLOCK), files.clone())?;
        let pending = file.read(dir, options.since_1970)?;
        let identity = pending.superblock().identity;
        check_owner(dir, owner, identity)?;
        let reached = LogEndFile::read(dir, identity.incarnation)?;
        let superblock = file.write(pending)?;
        let shared = Arc::new(DiskState::default());
        let keeper = SnapshotFiles::open(dir, owner.cluster, files, shared.clone(), lock.clone())?;
        let newest = keeper.list()?.first().copied();
        Ok(Self {
            dir: dir.to_owned(),
            lock,
            options,
            segments,
            file,
            superblock,
            end_marker: reached,
            shared,
            snapshots: keeper,
            newest,
            log: None,
        })
    }

    /// The newest snapshot in the directory.
    pub const fn newest_snapshot(&self) -> Option<SnapshotId> {
        self.newest
    }

    /// Whether the directory records the end of its log. It does once it was opened, unless that was
    /// by version 0.1.
    pub const fn has_log_end_file(&self) -> bool {
        self.end_marker.is_some()
    }

    /// The superblock.
    pub const fn superblock(&self) -> &Superblock {
        self.superblock.superblock()
    }

    /// Runs `restore`, which reads the newest snapshot, while another thread checks the log above
    /// it. With much state each takes about as long. Only [`DiskOpener::finish`] uses the log, after
    /// it has checked that the snapshot was read to its end.
    pub fn restore_during_log_scan<T>(&mut self, restore: impl FnOnce(&mut Self) -> T) -> T {
        let Ok(recovery) = self.recovery_after_snapshot(self.newest) else {
            return restore(self); // `finish` reports why the log can't be read
        };
        let dir = self.dir.clone();
        let segments = self.segments.clone();
        let superblock = self.superblock().clone();
        thread::scope(|scope| {
            let check = move || recover_log(&dir, &segments, &superblock, recovery);
            let checking = thread::Builder::new().spawn_scoped(scope, check);
            let restored = restore(self);
            self.log = checking
                .ok() // without a thread, `finish` reads the log
                .map(|log| log.join().unwrap_or_else(|panic| resume_unwind(panic)));
            restored
        })
    }

    /// The recovery of the log above the snapshot `whole`.
    fn recovery_after_snapshot(&self, whole: Option<SnapshotId>) -> Result<Recovery, DiskError> {
        let superblock = self.superblock();
        let slot = |id: Option<SnapshotId>| id.map(|id| id.slot).unwrap_or_default();
        let stored = self.end_marker.map(|reached| reached.snapshot);
        let named = slot(self.newest).max(stored.unwrap_or_default());
        let floor = SnapshotFloor::from_snapshots(superblock, slot(whole), named);
        let floor =
            floor.map_err(|missing| DiskError::SnapshotMissing(self.dir.clone(), missing))?;
        Ok(Recovery::new(superblock, self.options.sizes, floor))
    }

    /// Reads the newest snapshot, and passes each chunk to `take`. Returns the number of chunks.
    /// Only then may the caller rely on them.
    ///
    /// # Errors
    ///
    /// The snapshot can't be read, is damaged, or `take` refused a chunk. The server must not
    /// start: what it acknowledged since the previous snapshot may exist nowhere else.
    pub fn read_snapshot(
        &mut self,
        mut take: impl FnMut(&[u8]) -> Result<(), String>,
    ) -> Result<u32, DiskError> {
        self.newest
            .map_or(Ok(0), |id| self.snapshots.read_chunks(id, &mut take))
    }

    /// The second newest snapshot with the number of its chunks, if the end of its file is valid.
    /// Its chunks are checked when a peer requests the first of them.
    pub fn older_snapshot(&self) -> Option<(SnapshotId, u32)> {
        let named = self.snapshots.list().ok()?;
        let older = *named.get(1)?;
        Some((older, self.snapshots.read_chunk_count(older).ok()?))
    }

    /// The error for a newest snapshot from which the state can't be restored.
    pub fn snapshot_error(&self, reason: String) -> DiskError {
        let path = self.newest.map(|id| self.snapshots.path(id));
        DiskError::SnapshotRefused(path.unwrap_or_else(|| self.dir.clone()), reason)
    }

    /// Recovers the log above the snapshot that was read, and makes its end safe.
    ///
    /// # Errors
    ///
    /// The log begins above the snapshot, is damaged, or has lost its end; or a system call failed.
    pub fn finish(mut self) -> Result<(Disk, SnapshotFiles, RecoveredState), DiskError> {
        let log = self.read_log()?;
        check_log_end_not_lost(&self.dir, self.end_marker, log.tail.end())?;
        let first = self.superblock().first_segment;
        let found = repair_log_end(&self.segments, &log, first, self.options.sizes)?;
        let reached = EndMarker {
            incarnation: self.superblock().identity.incarnation,
            end: log.tail.end(),
            snapshot: self.shared.newest_snapshot_slot(),
        };
        let files = TracedFs::new(self.options.trace);
        let end_file = LogEndFile::open(&self.dir, reached, files.clone())?;
        let (recovered, writer) = log.tail.confirm_durable();
        let number = writer.current_segment();
        let active = ActiveSegment::new(number, self.segments.open(number)?, &self.segments);
        let segments = self.segments.clone();
        let sizes = self.options.sizes;
        let spares = SpareSegments::new(segments, sizes, number.next(), found, self.shared.clone());
        *self.shared.superblock() = Some(self.superblock);
        let mut disk = Disk {
            dir: self.dir,
            segments: self.segments,
            superblock_file: Arc::new(self.file),
            end_file: Arc::new(end_file),
            names_checked_at: Instant::now(),
            writer,
            active,
            spares,
            shared: self.shared,
            files,
            _lock: self.lock,
        };
        // A trailing seal protects the last recovered records.
        disk.seal_group()?.sync()?;
        Ok((disk, self.snapshots, recovered))
    }

    /// Reads the log above the snapshot that was read, unless [`DiskOpener::restore_during_log_scan`]
    /// has.
    fn read_log(&mut self) -> Result<RecoveredLog, DiskError> {
        let whole = self.newest.filter(|id| self.snapshots.is_verified(*id));
        // Fails if no snapshot covers the removed part of the log, even if the log was read.
        let recovery = self.recovery_after_snapshot(whole)?;
        let read = self.log.take();
        read.unwrap_or_else(|| recover_log(&self.dir, &self.segments, self.superblock(), recovery))
    }
}

pub(crate) const SUPERBLOCK: &str = "superblock";
const UNFINISHED: &str = "superblock.new";

fn check_formatted(dir: &Path) -> Result<(), DiskError> {
    // A directory that this user may not enter does not count as empty.
    let exists = dir.join(SUPERBLOCK).try_exists();
    if exists.map_err(DiskError::io("read", dir))? {
        return Ok(());
    }
    let segments = Segments::new(dir, TracedFs::read_only());
    let snapshots = dir.join(snapshots::FOLDER);
    let has_data = dir.join(log_end_file::NAME).exists()
        || (segments.folder().is_dir() && !segments.list()?.is_empty())
        || (snapshots.is_dir() && !traced_fs::list_folder(&snapshots)?.is_empty());
    if has_data && !dir.join(UNFINISHED).exists() {
        return Err(DiskError::SuperblockMissing(dir.to_owned()));
    }
    Err(DiskError::NotFormatted(dir.to_owned()))
}

/// Checks that the directory belongs to this server.
fn check_owner(dir: &Path, owner: DirectoryOwner, found: LogIdentity) -> Result<(), DiskError> {
    if found.cluster != owner.cluster {
        return Err(DiskError::OtherCluster {
            dir: dir.to_owned(),
            expected: owner.cluster,
            found: found.cluster,
        });
    }
    if found.node != owner.node {
        return Err(DiskError::OtherNode {
            dir: dir.to_owned(),
            expected: owner.node,
            found: found.node,
        });
    }
    Ok(())
}

/// Recovers the log from its segments.
fn recover_log(
    dir: &Path,
    segments: &Segments,
    superblock: &Superblock,
    mut recovery: Recovery,
) -> Result<RecoveredLog, DiskError> {
    let damaged = DiskError::damaged(dir);
    let mut to_erase = Vec::new();
    for number in segments.list()? {
        let next = recovery.next_segment();
        if number < superblock.first_segment {
            continue;
        }
        if number != next {
            return Err(damaged(recovery.missing_segment_damage(next)));
        }
        let bytes = segments.read_bypassing_cache(number)?;
        let erased = has_only_stray_bytes(&bytes).then(|| vec![0; bytes.len()]);
        to_erase.extend(erased.is_some().then_some(number));
        let bytes = erased.as_deref().unwrap_or(&bytes);
        recovery.read_segment(number, bytes).map_err(damaged)?;
    }
    let tail = recovery.finish().map_err(damaged)?;
    Ok(RecoveredLog { tail, to_erase })
}

/// Makes the end of the log safe, and removes segments that an interrupted truncation left before
/// its beginning. Returns the usable spare segments after its end.
fn repair_log_end(
    segments: &Segments,
    RecoveredLog { tail, to_erase }: &RecoveredLog,
    first: SegmentNo,
    sizes: SegmentSizes,
) -> Result<Vec<(SegmentNo, File)>, DiskError> {
    segments.remove_unfinished_and_sync()?;
    for number in to_erase {
        segments.zero_range(*number, 0, segments.segment_len(*number)?)?;
    }
    if let Some(zero) = tail.zero {
        segments.zero_range(zero.segment, zero.offset, zero.len)?;
    }
    // Recovery also read groups that a killed process left only in the page cache.
    let synced = segments.open(tail.sync)?.sync_data();
    synced.map_err(DiskError::io("synced", &segments.path(tail.sync)))?;
    let mut spares = Vec::with_capacity(AHEAD);
    let mut next = tail.spare;
    let mut unused = Vec::new();
    for number in segments.list()? {
        if (first..tail.spare).contains(&number) {
            continue;
        }
        let fits = number == next && spares.len() < AHEAD;
        if fits && segments.segment_len(number)? == sizes.segment_bytes(number) {
            spares.push((number, segments.open(number)?));
            next = number.next();
        } else {
            unused.push(number);
        }
    }
    // The last one first, so that a crash leaves no gap.
    for number in unused.into_iter().rev() {
        segments.remove(number)?;
    }
    Ok(spares)
}
