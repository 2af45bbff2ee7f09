//! Counters of the disk's work, for metrics and to choose the thread that syncs.

use crate::error::DiskError;
use rustix::fs::statvfs;
use std::fs;
use std::path::Path;
use std::time::Duration;

/// What the disk has done since it was opened.
#[derive(Clone, Copy, Debug, Default, Eq, PartialEq)]
pub struct Counters {
    /// The number of synced groups.
    pub syncs: u64,
    /// The number of synced bytes.
    pub bytes: u64,
    /// The total time of the syncs.
    pub sync_time: Duration,
    /// The number of promises written to the superblock, each of which takes four syncs.
    pub promises: u64,
}

impl Counters {
    pub(crate) fn synced(&mut self, bytes: u64, took: Duration) {
        self.syncs += 1;
        self.bytes += bytes;
        self.sync_time += took;
    }
}

/// The space that a data directory uses.
#[derive(Clone, Copy, Debug, Default, Eq, PartialEq)]
pub struct DiskUsage {
    /// Bytes of the log, including segments that are made in advance.
    pub log: u64,
    /// Bytes of the snapshots, including one that is being written.
    pub snapshots: u64,
    /// Free bytes of the file system, or 0 if it does not report them.
    pub free: u64,
}

impl DiskUsage {
    /// Adds up the files in `dir`. This also works while a server runs on it.
    ///
    /// # Errors
    ///
    /// One of its folders can't be read.
    pub fn in_dir(dir: &Path) -> Result<Self, DiskError> {
        Ok(Self {
            log: bytes_in(&dir.join("wal"))?,
            snapshots: bytes_in(&dir.join("snap"))? + bytes_in(&dir.join("tmp"))?,
            free: free_in(dir).unwrap_or_default(),
        })
    }
}

/// The free bytes of the file system of `folder`, for users other than root.
pub(crate) fn free_in(folder: &Path) -> Option<u64> {
    let found = statvfs(folder).ok()?;
    Some(found.f_bavail.saturating_mul(found.f_frsize))
}

fn bytes_in(folder: &Path) -> Result<u64, DiskError> {
    let files = fs::read_dir(folder).map_err(DiskError::io("read", folder))?;
    // Skips files that are removed meanwhile.
    let sizes = files.filter_map(|file| file.and_then(|file| file.metadata()).ok());
    Ok(sizes.map(|file| file.len()).sum())
}
