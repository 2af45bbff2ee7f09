//! Why a server did not start.

use super::OWN_DESCRIPTORS;
use crate::backup::BackupError;
use crate::data_dir::bootstrap_file;
use crate::first_start::OtherClusterError;
use crate::join::JoinError;
use crate::security::cert_folder::CertFileError;
use crate::token_key::TokenKeyError;
use std::io;
use std::path::PathBuf;
use tenure_core::config::bootstrap::MemberListMismatch;
use tenure_core::config::{ConfigError, FormError};
use tenure_core::groups::RestoreRefusal;
use tenure_core::wal::superblock::SuperblockError;
use tenure_disk::DiskError;
use tenure_rt::tls::IssueError;
use tenure_tcp::BootstrapError;

/// Why a server did not start. At most its own data directory has changed.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// The token key is missing or unreadable.
    #[error(transparent)]
    Key(#[from] TokenKeyError),
    /// The other servers have gone on with the rotation of the token key.
    #[error(
        "token key {0} is older than that of the other servers: copy their newest file to this server, and start it again"
    )]
    OldKey(PathBuf),
    /// An address is in use, or does not belong to this machine.
    #[error("can't listen for {purpose} at {address}: {error}")]
    Listen {
        /// The purpose of the address: "peers", "native clients", "HTTP".
        purpose: &'static str,
        /// The address.
        address: String,
        /// The error of the system.
        error: io::Error,
    },
    /// Some of its addresses are loopback, and some are not.
    #[error(
        "some addresses of this server are loopback, and others are not: use the same kind for all three ports, because TLS is on for all of them or for none"
    )]
    MixedAddresses,
    /// The certificates that an operator provided cannot be used.
    #[error(transparent)]
    OperatorCerts(#[from] CertFileError),
    /// Its certificate cannot be created.
    #[error(transparent)]
    Certificate(#[from] IssueError),
    /// Another process uses the data directory.
    #[error("{0}")]
    DataInUse(DiskError),
    /// The data directory belongs to another server, or is mounted wrongly.
    #[error("{0}")]
    WrongData(DiskError),
    /// The data directory is not that of the server which the list of members describes.
    #[error(
        "{0}: check `data`, `cluster` and `id` in the file. If this is the server's own data, replace `cluster`, `id` \
         and `[members]` with `[listen]`"
    )]
    NotListed(DiskError),
    /// The data directory is that of the server at this address, which `hosts` does not give to this machine.
    #[error(
        "{0} has the data of the server at {1}: check `data` and `hosts` in the file. If this server has moved, \
         replace `cluster` and `hosts` with `listen`"
    )]
    OtherHost(PathBuf, String),
    /// A server in `hosts` has no data.
    #[error(
        "{0} is empty. If the cluster has never run, start each server once with --bootstrap. Otherwise mount the \
         disk, or start with the --join and --invite that `tenure member replace` or `tenure member invite` prints"
    )]
    HostEmpty(PathBuf),
    /// The data directory belongs to another cluster than the operator means.
    #[error(transparent)]
    OtherCluster(#[from] OtherClusterError),
    /// The server was to found a cluster, but its data directory belongs to one already.
    #[error("{0} already belongs to a cluster: start without --bootstrap")]
    NotEmpty(PathBuf),
    /// The server was to restore a backup, but its data directory belongs to a cluster already.
    #[error(
        "{0} already belongs to a cluster: start without --restore if the backup is restored, or restore into an empty directory"
    )]
    RestoreNotEmpty(PathBuf),
    /// The server was to restore a backup, but has no token key.
    #[error(
        "a backup has no token key: create the data directory, and copy the old cluster's key to {0}. If that key is lost, create a new one with `tenure token-key {word}`",
        word = crate::console::shell_quote::quote(.0.display())
    )]
    RestoreWithoutKey(PathBuf),
    /// Other servers do not allow the restore, or must be asked.
    #[error(transparent)]
    RestoreRefused(#[from] RestoreRefusal),
    /// The backup can't be restored.
    #[error(transparent)]
    Backup(#[from] BackupError),
    /// The only listed member has no data. Either it never had any, or its disk was lost.
    #[error(
        "{0} is empty. If this server never had data, start it once with --bootstrap. Otherwise its \
         disk is lost or not mounted, and a new cluster would know none of the locks"
    )]
    SoleMemberEmpty(PathBuf),
    /// The data directory is empty, and the settings name no cluster.
    #[error(
        "{0} is empty, and no cluster is configured. If the cluster has never run, create it with --bootstrap, or list \
         its `[members]`. Otherwise mount the disk, or join with `[join]` or --join, and the invitation that \
         `tenure member replace` or `tenure member invite` prints"
    )]
    Empty(PathBuf),
    /// A cluster refuses the server.
    #[error(transparent)]
    Join(#[from] JoinError),
    /// The cluster exists already, or cannot be founded with this data directory.
    #[error(transparent)]
    Bootstrap(#[from] BootstrapError),
    /// The data directory has agreed to another list of members.
    #[error(transparent)]
    MemberListMismatch(#[from] MemberListMismatch),
    /// The server cannot be a member with these addresses.
    #[error("{0}")]
    Founder(ConfigError),
    /// The data directory is damaged or unreadable.
    #[error("{}{}", .0, recovery_advice(.0))]
    Disk(DiskError),
    /// The data directory contains an invalid configuration.
    #[error("{0}: {1}")]
    Config(PathBuf, FormError),
    /// This limit for open files is so low that no client could connect.
    #[error(
        "only {0} files and connections may be open at once, and the server itself needs {OWN_DESCRIPTORS}. \
         Raise the limit (`ulimit -Hn`, or LimitNOFILE= of systemd)"
    )]
    FileLimitTooLow(usize),
    /// Another error of the system.
    #[error("{0}")]
    System(#[from] io::Error),
}

/// What an operator can do about `error`, as further sentences.
fn recovery_advice(error: &DiskError) -> &'static str {
    match error {
        DiskError::FileDamaged(path) if path.ends_with(bootstrap_file::NAME) => {
            ". If the cluster is running, replace this server: `tenure member replace`. Otherwise stop all servers, keep \
             a copy of their data, empty their data directories, and start them again"
        }
        // The data is whole, and the error asks for a newer program.
        DiskError::Superblock(
            _,
            SuperblockError::Version { .. } | SuperblockError::Level { .. },
        ) => "",
        error if error.is_damage() => {
            ". If a majority of the servers runs, replace this one: `tenure member replace`. Otherwise back up \
             the data of a remaining server with `tenure snapshot save FILE --data DIR`, and restore that or an \
             earlier backup with `tenure serve --restore FILE --freeze TIME`"
        }
        _ => "",
    }
}

impl From<DiskError> for StartError {
    fn from(error: DiskError) -> Self {
        match error {
            DiskError::InUse { .. } => Self::DataInUse(error),
            DiskError::OtherCluster { .. }
            | DiskError::OtherNode { .. }
            | DiskError::SeparateVolumes(_) => Self::WrongData(error),
            DiskError::NotFormatted { .. }
            | DiskError::AlreadyFormatted { .. }
            | DiskError::SuperblockMissing { .. }
            | DiskError::Superblock { .. }
            | DiskError::SnapshotMissing { .. }
            | DiskError::SnapshotDamaged { .. }
            | DiskError::SnapshotRefused { .. }
            | DiskError::Damaged { .. }
            | DiskError::EndLost { .. }
            | DiskError::FileMissing(_)
            | DiskError::FileDamaged(_)
            | DiskError::FileForeign(_)
            | DiskError::Removed(_)
            | DiskError::Full { .. }
            | DiskError::Append(_)
            | DiskError::NotSynced
            | DiskError::SuperblockBusy
            | DiskError::Failed
            | DiskError::Io { .. } => Self::Disk(error),
        }
    }
}
