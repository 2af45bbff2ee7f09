//! Counters of the disk's work, for metrics and to choose the thread that syncs.

use crate::error::DiskError;
use crate::{segments, snapshots, traced_fs};
use rustix::fs::statvfs;
use std::io;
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
    pub(crate) fn record_sync(&mut self, bytes: u64, took: Duration) {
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
    /// Free bytes of the file system.
    pub free: u64,
    /// How many more files the file system can have. None if it has no such limit.
    pub free_inodes: Option<u64>,
}

impl DiskUsage {
    /// Adds up the files in `dir`. This also works while a server runs on it.
    ///
    /// # Errors
    ///
    /// The directory or one of its folders can't be read.
    pub fn measure(dir: &Path) -> Result<Self, DiskError> {
        Ok(Self {
            log: used_bytes(&dir.join(segments::FOLDER))?,
            snapshots: used_bytes(&dir.join(snapshots::FOLDER))?
                + used_bytes(&dir.join(snapshots::UNFINISHED))?,
            free: free_bytes(dir).map_err(DiskError::io("measured", dir))?,
            free_inodes: free_inodes(dir).map_err(DiskError::io("measured", dir))?,
        })
    }
}

/// The free bytes of the file system of `folder`, for users other than root.
pub(crate) fn free_bytes(folder: &Path) -> io::Result<u64> {
    let found = statvfs(folder)?;
    Ok(found.f_bavail.saturating_mul(found.f_frsize))
}

/// File systems that create inodes as needed, such as Btrfs, report a total of zero.
fn free_inodes(folder: &Path) -> io::Result<Option<u64>> {
    let found = statvfs(folder)?;
    Ok((found.f_files > 0).then_some(found.f_favail))
}

fn used_bytes(folder: &Path) -> Result<u64, DiskError> {
    let files = traced_fs::list_folder(folder)?.into_iter();
    // Skips files that are removed meanwhile.
    let sizes = files.filter_map(|file| file.metadata().ok());
    Ok(sizes.map(|file| file.len()).sum())
}
