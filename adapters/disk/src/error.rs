//! The errors of a data directory. Each names the directory or the file.

use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use tenure_core::base::ids::{ClusterId, NodeId};
use tenure_core::wal::damage::LogDamage;
use tenure_core::wal::end_marker::LogEnd;
use tenure_core::wal::recovery::SnapshotMissing;
use tenure_core::wal::snapshot_file::SnapshotDamage;
use tenure_core::wal::superblock::SuperblockError;
use tenure_core::wal::writer::AppendError;

/// The participle in the error of a failed sync. [`DiskError::is_failed_sync`] recognizes it.
pub(crate) const SYNCED: &str = "synced";

/// The errors of a data directory.
#[derive(Debug, thiserror::Error)]
pub enum DiskError {
    /// Another process uses the directory.
    #[error("the data directory {0} is in use by another server")]
    InUse(PathBuf),
    /// A snapshot could not be renamed from one folder into the other.
    #[error(
        "the folders `snap` and `tmp` of {0} are on different volumes: mount one volume for the whole data directory"
    )]
    SeparateVolumes(PathBuf),
    /// The directory has no log yet.
    #[error("{0} is not a data directory yet")]
    NotFormatted(PathBuf),
    /// The directory already has a log.
    #[error("{0} is already a data directory")]
    AlreadyFormatted(PathBuf),
    /// The directory has data but no superblock, so the promises of this server are lost.
    #[error("the data directory {0} has data, but its file `superblock` is missing")]
    SuperblockMissing(PathBuf),
    /// The superblock is invalid.
    #[error("the data directory {0}: {1}")]
    Superblock(PathBuf, SuperblockError),
    /// The directory belongs to another cluster.
    #[error("the data directory {} belongs to cluster {found}, not to {expected}", dir.display())]
    OtherCluster {
        /// The directory.
        dir: PathBuf,
        /// The cluster of the configuration.
        expected: ClusterId,
        /// The cluster of the directory.
        found: ClusterId,
    },
    /// The directory belongs to another server.
    #[error("the data directory {} belongs to server {found}, not to {expected}", dir.display())]
    OtherNode {
        /// The directory.
        dir: PathBuf,
        /// The server of the configuration.
        expected: NodeId,
        /// The server of the directory.
        found: NodeId,
    },
    /// The beginning of the log was removed, and no whole snapshot replaces it.
    #[error("the data directory {0}: {1}")]
    SnapshotMissing(PathBuf, SnapshotMissing),
    /// The file of a snapshot is damaged. It is left as it is, and an older snapshot may still be
    /// usable.
    #[error("{0}: {1}")]
    SnapshotDamaged(PathBuf, SnapshotDamage),
    /// The file of a snapshot is whole, but its state can't be restored.
    #[error("{0} can't be restored: {1}")]
    SnapshotRefused(PathBuf, String),
    /// The log is damaged. It is left as it is.
    #[error("the log in {} is damaged at {damage}", dir.display())]
    Damaged {
        /// The directory.
        dir: PathBuf,
        /// The place and the kind of the damage.
        #[source]
        damage: Box<LogDamage>,
    },
    /// The log ends before a place up to which it was synced. It is left as it is.
    #[error(
        "the log in {} has lost its end: it ends at {found}, and had reached {reached}",
        dir.display()
    )]
    EndLost {
        /// The directory.
        dir: PathBuf,
        /// Where the log ended before.
        reached: LogEnd,
        /// Where it ends.
        found: LogEnd,
    },
    /// A small file of the directory is gone.
    #[error("{0} is missing")]
    FileMissing(PathBuf),
    /// A small file of the directory has a wrong length or checksum.
    #[error("{0} is damaged")]
    FileDamaged(PathBuf),
    /// A small file is whole, but another server wrote it or the superblock.
    #[error("{0} and the superblock beside it come from different data directories")]
    FileForeign(PathBuf),
    /// A file that the server writes to has lost its name, so a start would not find what follows.
    #[error(
        "{0} was removed or replaced while the server ran. A start shows whether the data is whole"
    )]
    Removed(PathBuf),
    /// There is no room for a segment. Nothing was appended. New work must be refused until there
    /// is room.
    #[error("no space for {bytes} bytes at {}: {error}", path.display())]
    Full {
        /// The file that could not be made.
        path: PathBuf,
        /// The size that it needs.
        bytes: u64,
        /// The error of the system.
        #[source]
        error: io::Error,
    },
    /// The record was not appended.
    #[error(transparent)]
    Append(#[from] AppendError),
    /// A group was sealed before the previous one was synced, which is a mistake of the caller.
    #[error("the previous group is not synced yet")]
    NotSynced,
    /// A promise was made while a truncation had the superblock, which is a mistake of the caller.
    #[error("the superblock is being changed already")]
    SuperblockBusy,
    /// A write or a sync failed earlier. Only a restart shows what the disk holds.
    #[error("the disk failed earlier: restart the server to check its data")]
    Failed,
    /// A system call failed.
    #[error("{} can't be {action}: {error}", path.display())]
    Io {
        /// What failed, as a participle: `synced`.
        action: &'static str,
        /// The file.
        path: PathBuf,
        /// The error of the system.
        #[source]
        error: io::Error,
    },
}

impl DiskError {
    /// For `map_err` after a system call on `path`.
    pub(crate) fn io(doing: &'static str, path: &Path) -> impl FnOnce(io::Error) -> Self {
        move |error| Self::Io {
            action: doing,
            path: path.to_owned(),
            error,
        }
    }

    /// For `map_err` after a check of the log in `dir`.
    pub(crate) fn damaged(dir: &Path) -> impl Fn(LogDamage) -> Self + Copy {
        move |damage| Self::Damaged {
            dir: dir.to_owned(),
            damage: Box::new(damage),
        }
    }

    /// Whether a sync failed. A failed sync, and the work that it was for, is never tried again:
    /// the kernel reports the failure once and calls the next sync a success (Rebello et al., "Can
    /// Applications Recover from fsync Failures?", ATC 2020).
    pub fn is_failed_sync(&self) -> bool {
        matches!(self, Self::Io { action: SYNCED, .. }) && !self.is_full()
    }

    /// Whether there is no room. Then what was written can be given up and tried again later.
    pub fn is_full(&self) -> bool {
        use ErrorKind::{FileTooLarge, QuotaExceeded, StorageFull};
        matches!(self.kind(), StorageFull | QuotaExceeded | FileTooLarge)
    }

    /// Whether stored data is lost or changed, so that another start would fail too.
    pub fn is_damage(&self) -> bool {
        use ErrorKind::{InvalidData, NotFound, UnexpectedEof};
        matches!(self.kind(), InvalidData | NotFound | UnexpectedEof)
    }

    /// Whether this user lacks the right to a file.
    pub fn is_permission_denied(&self) -> bool {
        self.kind() == ErrorKind::PermissionDenied
    }

    fn kind(&self) -> ErrorKind {
        match self {
            Self::Io { error, .. } | Self::Full { error, .. } => error.kind(),
            Self::Damaged { .. }
            | Self::SnapshotDamaged(..)
            | Self::SnapshotRefused(..)
            | Self::EndLost { .. }
            | Self::FileDamaged(_)
            | Self::FileForeign(_)
            | Self::Superblock(..) => ErrorKind::InvalidData,
            Self::SnapshotMissing(..)
            | Self::NotFormatted(_)
            | Self::SuperblockMissing(_)
            | Self::FileMissing(_)
            | Self::Removed(_) => ErrorKind::NotFound,
            Self::InUse(_) => ErrorKind::ResourceBusy,
            Self::AlreadyFormatted(_) => ErrorKind::AlreadyExists,
            Self::OtherCluster { .. }
            | Self::OtherNode { .. }
            | Self::SeparateVolumes(_)
            | Self::Append(_)
            | Self::NotSynced
            | Self::SuperblockBusy
            | Self::Failed => ErrorKind::Other,
        }
    }
}

impl From<DiskError> for io::Error {
    fn from(error: DiskError) -> Self {
        Self::new(error.kind(), error)
    }
}
