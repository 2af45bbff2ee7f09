//! Snapshots in files, and the removal of the log segments that they replace. Every call may take
//! long, so all run on a separate thread.
//!
//! A snapshot is written to `tmp/`, synced and renamed into `snap/`, and then the folder is synced.
//! So a snapshot in `snap/` is whole, and stays after [`SnapshotOutcome::Durable`]. No list of
//! snapshots is needed: the highest name is the newest.
//!
//! A start never falls back to an older snapshot. The newest may come from a peer and cover slots
//! for which the log here holds values that were accepted but never chosen.

use crate::directory_lock::DirectoryLock;
use crate::disk::DiskState;
use crate::error::DiskError;
use crate::system::Advice;
use crate::traced_fs::{self, TracedFs, advise_page_cache, create_private_folder};
use crate::truncation::Truncation;
use bytes::Bytes;
use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Instant;
use tenure_core::base::ids::{ClusterId, Slot, SnapshotId};
use tenure_core::machine::Machine;
use tenure_core::wal::snapshot_file::{
    ChunkIndex, END_BYTES, SnapshotEncoder, SnapshotReader, read_chunk_count,
};

/// The folder of the snapshots in a data directory.
pub(crate) const FOLDER: &str = "snap";
/// The folder of a snapshot that is being written.
pub(crate) const UNFINISHED: &str = "tmp";
/// How many snapshots are kept: the newest, and the one before, from which the log continues.
const RETAINED_SNAPSHOTS: usize = 2;
/// A snapshot is synced in steps while it is written. The sync of a group goes to the same disk, so
/// it waits for at most one step.
const SYNC_EVERY: u64 = 1 << 20;

/// The result of writing a snapshot.
#[derive(Debug)]
pub enum SnapshotOutcome {
    /// The snapshot is durable, under its name.
    Durable,
    /// There is no room for the snapshot, or some of its chunks are missing. Nothing of it is left.
    Aborted(String),
}

/// The snapshots of a data directory.
#[derive(Debug)]
pub struct SnapshotFiles {
    cluster: ClusterId,
    folder: PathBuf,
    unfinished: PathBuf,
    files: TracedFs,
    shared: Arc<DiskState>,
    writing: Option<UnfinishedSnapshot>,
    /// Why the last snapshot was given up.
    abort_reason: Option<String>,
    /// The snapshots that this process has written, or read to their end.
    verified: BTreeMap<SnapshotId, ChunkIndex>,
    damaged: BTreeSet<SnapshotId>,
    /// Segments that the superblock does not name any more.
    obsolete_segments: Vec<PathBuf>,
    /// Keeps the directory locked while snapshots are written.
    _lock: Arc<DirectoryLock>,
}

/// A snapshot that is being written.
#[derive(Debug)]
struct UnfinishedSnapshot {
    path: PathBuf,
    file: File,
    encoder: SnapshotEncoder,
    offset: u64,
    synced: u64,
}

impl SnapshotFiles {
    /// Opens the snapshots in `dir`. It creates the folders if needed, and removes unfinished
    /// snapshots.
    pub(crate) fn open(
        dir: &Path,
        cluster: ClusterId,
        files: TracedFs,
        shared: Arc<DiskState>,
        lock: Arc<DirectoryLock>,
    ) -> Result<Self, DiskError> {
        let keeper = Self::new(dir, cluster, files, shared, lock);
        keeper.create_folders()?;
        if traced_fs::are_on_different_mounts(&keeper.folder, &keeper.unfinished) {
            return Err(DiskError::SeparateVolumes(dir.to_owned()));
        }
        for path in traced_fs::list_folder(&keeper.unfinished)? {
            keeper.files.remove(&path)?;
        }
        // A killed process may have left a name that is only in the cache. It is treated as
        // durable, so the folder is synced first.
        keeper.files.sync_folder(&keeper.folder)?;
        Ok(keeper)
    }

    /// The snapshots in `dir`, as they are.
    pub(crate) fn new(
        dir: &Path,
        cluster: ClusterId,
        files: TracedFs,
        shared: Arc<DiskState>,
        lock: Arc<DirectoryLock>,
    ) -> Self {
        Self {
            cluster,
            folder: dir.join(FOLDER),
            unfinished: dir.join(UNFINISHED),
            files,
            shared,
            writing: None,
            abort_reason: None,
            verified: BTreeMap::new(),
            damaged: BTreeSet::new(),
            obsolete_segments: Vec::new(),
            _lock: lock,
        }
    }

    fn create_folders(&self) -> Result<(), DiskError> {
        for folder in [&self.folder, &self.unfinished] {
            create_private_folder(folder).map_err(DiskError::io("made", folder))?;
        }
        let dir = self.folder.parent();
        dir.map_or(Ok(()), |dir| self.files.sync_folder(dir))
    }

    /// Adds a chunk to the snapshot that is being written. The chunk with index 0 begins a new
    /// snapshot and drops an unfinished one. [`SnapshotFiles::finish_snapshot`] reports if there was
    /// no room.
    ///
    /// # Errors
    ///
    /// The disk failed.
    pub fn write_chunk(&mut self, slot: Slot, index: u32, bytes: &[u8]) -> Result<(), DiskError> {
        self.shared.check_not_failed()?;
        self.shared.set_snapshot_write_time(Some(Instant::now()));
        if index == 0 {
            self.remove_unfinished(None)?;
        }
        let writing = match self.writing.take() {
            Some(writing) => Ok(writing),
            None if index == 0 => self.create_unfinished(slot),
            // The snapshot was given up, so its other chunks are ignored.
            None => return Ok(()),
        };
        match writing.and_then(|writing| self.append_chunk(writing, slot, index, bytes)) {
            Err(error) if error.is_full() => self.on_disk_full(slot, &error)?,
            written => self.writing = Some(self.shared.poison_on_error(written)?),
        }
        Ok(())
    }

    /// Gives up the snapshot that is being written, since there is no room for it. Removes all
    /// snapshots but the newest, so that the next attempt finds their space. Only peers that are
    /// loading one still need them.
    fn on_disk_full(&mut self, slot: Slot, error: &DiskError) -> Result<(), DiskError> {
        self.remove_unfinished(Some((slot, error.to_string())))?;
        let newest = self.list()?.first().copied();
        if newest.is_none_or(|newest| self.damaged.contains(&newest)) {
            return Ok(());
        }
        let pruned = self.prune_old_snapshots(1, &[]);
        self.shared.poison_on_error(pruned)
    }

    /// Gives up the snapshot that is being written.
    ///
    /// # Errors
    ///
    /// The disk failed.
    pub fn abort_snapshot(&mut self) -> Result<(), DiskError> {
        self.shared.check_not_failed()?;
        self.shared.set_snapshot_write_time(None);
        self.remove_unfinished(None)
    }

    /// Finishes the snapshot that is being written: makes it durable and gives it its name. Then
    /// removes all snapshots but the two newest and those in `keep`.
    ///
    /// # Errors
    ///
    /// The disk failed.
    pub fn finish_snapshot(
        &mut self,
        id: SnapshotId,
        chunks: u32,
        keep: &[SnapshotId],
    ) -> Result<SnapshotOutcome, DiskError> {
        self.shared.check_not_failed()?;
        self.shared.set_snapshot_write_time(None);
        let Some(writing) = self.writing.take() else {
            let reason = self.abort_reason.take();
            let reason = reason.unwrap_or_else(|| format!("snapshot {id} was never started"));
            return Ok(SnapshotOutcome::Aborted(reason));
        };
        let slot = writing.encoder.slot();
        let found = writing.encoder.next_chunk_number();
        if (slot, found) != (id.slot, chunks) {
            let reason =
                format!("snapshot {id} has {chunks} chunks, but {found} of slot {slot} arrived");
            self.remove_unfinished(Some((slot, reason.clone())))?;
            return Ok(SnapshotOutcome::Aborted(reason));
        }
        let contents = match self.sync_and_rename(writing, id) {
            Err(error) if error.is_full() => {
                self.on_disk_full(slot, &error)?;
                return Ok(SnapshotOutcome::Aborted(error.to_string()));
            }
            finished => self.shared.poison_on_error(finished)?,
        };
        self.damaged.remove(&id);
        self.verified.insert(id, contents);
        self.shared.on_snapshot_durable(id.slot);
        let pruned = self.prune_old_snapshots(RETAINED_SNAPSHOTS, keep);
        self.shared
            .poison_on_error(pruned)
            .map(|()| SnapshotOutcome::Durable)
    }

    /// Makes a snapshot of `state` the only one, in a directory that is being created. Snapshots that
    /// an interrupted restore left are removed in any case.
    pub(crate) fn write_initial_snapshot(
        &mut self,
        state: Option<&mut Machine>,
    ) -> Result<Option<SnapshotId>, DiskError> {
        self.prune_old_snapshots(0, &[])?;
        let Some(state) = state else {
            return Ok(None);
        };
        let slot = state.applied();
        let (id, chunks) =
            state.write_snapshot(|index, bytes| self.write_chunk(slot, index, bytes))?;
        match self.finish_snapshot(id, chunks, &[])? {
            SnapshotOutcome::Durable => Ok(Some(id)),
            SnapshotOutcome::Aborted(reason) => {
                Err(DiskError::SnapshotRefused(self.path(id), reason))
            }
        }
    }

    /// Reads a chunk of a snapshot. `None` if there is no such snapshot or chunk.
    ///
    /// # Errors
    ///
    /// The file can't be read, or is damaged. The disk stays usable.
    pub fn load_chunk(&mut self, id: SnapshotId, index: u32) -> Result<Option<Bytes>, DiskError> {
        self.shared.check_not_failed()?;
        let path = self.path(id);
        if !self.verified.contains_key(&id) {
            if self.damaged.contains(&id) || !path.exists() {
                return Ok(None);
            }
            self.read_chunks(id, &mut |_| Ok(()))?;
        }
        let contents = &self.verified[&id];
        let Some(range) = contents.chunk_range(index) else {
            return Ok(None);
        };
        let io = || DiskError::io("read", &path);
        let mut bytes = vec![0; range.bytes];
        let file = File::open(&path).map_err(io())?;
        file.read_exact_at(&mut bytes, range.offset).map_err(io())?;
        let payload = match contents.checked_payload(index, &bytes) {
            Ok(payload) => payload.len(),
            Err(damage) => {
                self.verified.remove(&id);
                self.damaged.insert(id);
                return Err(DiskError::SnapshotDamaged(path, damage));
            }
        };
        let head = bytes.len() - payload;
        Ok(Some(Bytes::from(bytes).slice(head..)))
    }

    /// Runs a truncation that [`crate::Disk::begin_truncate`] prepared: it changes the superblock.
    /// [`SnapshotFiles::remove_truncated`] removes the segments later, so that the superblock is free
    /// earlier.
    ///
    /// # Errors
    ///
    /// The disk failed.
    pub fn commit_truncation(&mut self, truncation: &mut Truncation) -> Result<(), DiskError> {
        self.shared.check_not_failed()?;
        self.obsolete_segments.extend(
            self.shared
                .poison_on_error(truncation.commit_to_superblock())?,
        );
        Ok(())
    }

    /// Removes the segments that truncations released. Segments that are left over are removed at
    /// the next start.
    ///
    /// # Errors
    ///
    /// The disk failed.
    pub fn remove_truncated(&mut self) -> Result<(), DiskError> {
        self.shared.check_not_failed()?;
        let let_go = std::mem::take(&mut self.obsolete_segments);
        for segment in &let_go {
            self.shared.poison_on_error(self.files.remove(segment))?;
        }
        match let_go.last().and_then(|segment| segment.parent()) {
            Some(folder) => self.shared.poison_on_error(self.files.sync_folder(folder)),
            None => Ok(()),
        }
    }

    /// The number of chunks that the end of a snapshot's file states.
    pub(crate) fn read_chunk_count(&self, id: SnapshotId) -> Result<u32, DiskError> {
        let path = self.path(id);
        let io = || DiskError::io("read", &path);
        let file = File::open(&path).map_err(io())?;
        let len = file.metadata().map_err(io())?.len();
        let mut end = [0; END_BYTES];
        let at = len.saturating_sub(u64::try_from(END_BYTES).unwrap_or(u64::MAX));
        file.read_exact_at(&mut end, at).map_err(io())?;
        let chunks = read_chunk_count(self.cluster, id, &end, len);
        chunks.map_err(|damage| DiskError::SnapshotDamaged(path, damage))
    }

    /// The snapshots in `snap/`, the newest first. Files with other names are ignored.
    pub(crate) fn list(&self) -> Result<Vec<SnapshotId>, DiskError> {
        let paths = traced_fs::list_folder(&self.folder)?;
        let names = paths.iter().filter_map(|path| path.file_name()?.to_str());
        let mut found: Vec<_> = names.filter_map(parse_file_name).collect();
        found.sort();
        found.reverse();
        Ok(found)
    }

    /// Reads a snapshot to its end, from the disk and not from the page cache, and passes each
    /// chunk to `take`. Returns the number of chunks.
    pub(crate) fn read_chunks(
        &mut self,
        id: SnapshotId,
        take: &mut dyn FnMut(&[u8]) -> Result<(), String>,
    ) -> Result<u32, DiskError> {
        let contents = self.read_file(id, take).inspect_err(|_| {
            self.damaged.insert(id);
        })?;
        let chunks = contents.chunk_count();
        self.verified.insert(id, contents);
        self.shared.on_snapshot_durable(id.slot);
        Ok(chunks)
    }

    /// Whether this process has written the snapshot, or read it to its end.
    pub(crate) fn is_verified(&self, id: SnapshotId) -> bool {
        self.verified.contains_key(&id)
    }

    pub(crate) fn path(&self, id: SnapshotId) -> PathBuf {
        self.folder.join(file_name(id))
    }

    /// The file of a durable snapshot in the data directory `dir`.
    pub fn path_in(dir: &Path, id: SnapshotId) -> PathBuf {
        dir.join(FOLDER).join(file_name(id))
    }

    fn create_unfinished(&self, slot: Slot) -> Result<UnfinishedSnapshot, DiskError> {
        // If they were removed, this snapshot may be the only way to save the state.
        if !(self.folder.exists() && self.unfinished.exists()) {
            self.create_folders()?;
        }
        let path = self.unfinished.join(format!("{slot}.snap"));
        let file = self.files.create(&path)?;
        let (encoder, header) = SnapshotEncoder::begin(self.cluster, slot);
        let mut writing = UnfinishedSnapshot {
            path,
            file,
            encoder,
            offset: 0,
            synced: 0,
        };
        self.append_bytes(&mut writing, &header)?;
        Ok(writing)
    }

    fn append_chunk(
        &self,
        mut writing: UnfinishedSnapshot,
        slot: Slot,
        index: u32,
        bytes: &[u8],
    ) -> Result<UnfinishedSnapshot, DiskError> {
        if (slot, index) != (writing.encoder.slot(), writing.encoder.next_chunk_number()) {
            // An earlier chunk is missing. The snapshot stays unfinished, and `finish_snapshot`
            // reports the missing chunks.
            return Ok(writing);
        }
        let head = writing.encoder.add_chunk(bytes);
        self.append_bytes(&mut writing, &[&head, bytes].concat())?;
        if writing.offset - writing.synced >= SYNC_EVERY {
            self.files.sync(&writing.file, &writing.path)?;
            writing.synced = writing.offset;
        }
        Ok(writing)
    }

    fn append_bytes(
        &self,
        writing: &mut UnfinishedSnapshot,
        bytes: &[u8],
    ) -> Result<(), DiskError> {
        self.files
            .write(&writing.file, &writing.path, writing.offset, bytes)?;
        writing.offset += u64::try_from(bytes.len()).unwrap_or(u64::MAX);
        Ok(())
    }

    /// Makes the file durable, then renames it, then syncs the folder.
    fn sync_and_rename(
        &self,
        writing: UnfinishedSnapshot,
        id: SnapshotId,
    ) -> Result<ChunkIndex, DiskError> {
        let (end, contents) = writing.encoder.finish(id.hash);
        self.files
            .write(&writing.file, &writing.path, writing.offset, &end)?;
        self.files.sync(&writing.file, &writing.path)?;
        self.files.rename(&writing.path, &self.path(id))?;
        self.files.sync_folder(&self.folder)?;
        Ok(contents)
    }

    /// Removes the snapshot that is being written.
    fn remove_unfinished(&mut self, reason: Option<(Slot, String)>) -> Result<(), DiskError> {
        let begun = self.writing.take().map(|writing| writing.encoder.slot());
        let slot = reason.as_ref().map(|(slot, _)| *slot).or(begun);
        self.abort_reason = reason.map(|(_, reason)| reason);
        let Some(slot) = slot else {
            return Ok(());
        };
        let path = self.unfinished.join(format!("{slot}.snap"));
        self.shared.poison_on_error(self.files.remove(&path))
    }

    /// Removes all snapshots but the newest `keep` and those in `also`. Damaged ones do not count
    /// as newest.
    fn prune_old_snapshots(&mut self, keep: usize, also: &[SnapshotId]) -> Result<(), DiskError> {
        let named = self.list()?;
        let good = named.iter().filter(|id| !self.damaged.contains(id));
        let mut retained: Vec<SnapshotId> = good.take(keep).copied().collect();
        retained.extend(also);
        let mut removed = false;
        for id in named {
            if !retained.contains(&id) {
                self.files.remove(&self.path(id))?;
                self.verified.remove(&id);
                self.damaged.remove(&id);
                removed = true;
            }
        }
        if removed {
            self.files.sync_folder(&self.folder)?;
        }
        Ok(())
    }

    fn read_file(
        &self,
        id: SnapshotId,
        take: &mut dyn FnMut(&[u8]) -> Result<(), String>,
    ) -> Result<ChunkIndex, DiskError> {
        let path = self.path(id);
        let io = || DiskError::io("read", &path);
        let file = File::open(&path).map_err(io())?;
        advise_page_cache(&file, &path, Advice::DontNeed)?;
        let len = file.metadata().map_err(io())?.len();
        let damaged = |damage| DiskError::SnapshotDamaged(path.clone(), damage);
        let mut reader = SnapshotReader::new(self.cluster, id, len);
        let mut at = 0;
        let mut bytes = Vec::new();
        while !reader.is_done() {
            let needed = reader.bytes_needed().map_err(damaged)?;
            bytes.resize(needed, 0);
            file.read_exact_at(&mut bytes, at).map_err(io())?;
            at += u64::try_from(needed).unwrap_or(u64::MAX);
            if let Some(chunk) = reader.feed(&bytes).map_err(damaged)? {
                take(chunk).map_err(|reason| DiskError::SnapshotRefused(path.clone(), reason))?;
            }
        }
        Ok(reader.finish())
    }
}

fn file_name(id: SnapshotId) -> String {
    format!("{id}.snap")
}

/// Reads the number of a snapshot from the name of its file: the slot, and the hash in sixteen
/// hexadecimal digits.
fn parse_file_name(name: &str) -> Option<SnapshotId> {
    let (slot, hash) = name.strip_suffix(".snap")?.split_once('-')?;
    let id = SnapshotId {
        slot: Slot::new(slot.parse().ok()?),
        hash: u64::from_str_radix(hash, 16).ok()?,
    };
    // Only names that this server writes: without sign, leading zeros or capital letters.
    (file_name(id) == name).then_some(id)
}
