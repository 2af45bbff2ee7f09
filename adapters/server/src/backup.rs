//! Backups: checks one, makes one from the data of a stopped server, and founds a cluster from one.
//!
//! A running cluster sends its backup over HTTP. A recovery after a lost majority is a backup from
//! the data of one server, and its restore. So fences are raised in one place.

use crate::console::progress::Progress;
use crate::token_key;
use rustix::fs::{Mode, OFlags};
use std::fs::File;
use std::io::{self, BufReader, Read, Seek as _, Write as _};
use std::path::{Path, PathBuf};
use std::time::Duration;
use tenure_core::base::ids::{Fence, Seed};
use tenure_core::config::{ConfigAt, SharedConfig};
use tenure_core::machine::snapshot::{RestoreError, SnapshotRestorer};
use tenure_core::machine::{Limits, Machine, RestoreClockError, RestoreTimes};
use tenure_core::node::Secrets;
use tenure_core::wal::backup_header::{
    BackupHeader, HEADER_BYTES, HeaderError, TokenKeyFingerprint,
};
use tenure_core::wal::snapshot_file::{SnapshotDamage, SnapshotReader};
use tenure_rt::clock;

pub use offline::{OfflineBackupError, save_from_data_dir};

mod offline;
mod summary;

/// Why a file can't be restored.
#[derive(Debug, thiserror::Error)]
#[error("{}: {problem}", path.display())]
pub struct BackupError {
    path: PathBuf,
    problem: BackupProblem,
}

#[derive(Debug, thiserror::Error)]
enum BackupProblem {
    #[error(transparent)]
    Io(#[from] io::Error),
    #[error("expected a regular file")]
    NoFile,
    #[error(transparent)]
    Header(#[from] HeaderError),
    #[error("the backup is damaged or truncated: {0}")]
    Damaged(#[from] SnapshotDamage),
    #[error(transparent)]
    Content(#[from] RestoreError),
    #[error(
        "the backup has format {found}, and this program reads formats up to {supported}: upgrade the program"
    )]
    NewerFormat {
        header: Box<BackupHeader>,
        found: u16,
        supported: u16,
    },
    #[error(transparent)]
    Clock(RestoreClockError),
    #[error("{0}")]
    FromFuture(String),
}

impl BackupError {
    /// The header of the backup, if all its checksums are right, and only its format is too new.
    pub fn intact_header(&self) -> Option<&BackupHeader> {
        match &self.problem {
            BackupProblem::NewerFormat { header, .. } => Some(header),
            _ => None,
        }
    }
}

/// A backup that was read to its end and checked.
#[derive(Debug)]
pub struct Backup {
    path: PathBuf,
    header: BackupHeader,
    machine: Machine,
}

impl Backup {
    /// Reads a backup, and checks every byte and the rules of its state.
    ///
    /// # Errors
    ///
    /// The file can't be read, is no backup, or is damaged.
    pub fn read(path: &Path) -> Result<Self, BackupError> {
        Self::from_read_result(
            path,
            open_nonblocking(path).and_then(|file| read_backup(&file)),
        )
    }

    /// Like [`Backup::read`], for an open file. Messages call it `name`.
    ///
    /// # Errors
    ///
    /// As for [`Backup::read`].
    pub fn read_from_file(file: &File, name: &Path) -> Result<Self, BackupError> {
        Self::from_read_result(name, read_backup(file))
    }

    fn from_read_result(
        path: &Path,
        read: Result<(BackupHeader, Machine), BackupProblem>,
    ) -> Result<Self, BackupError> {
        let path = path.to_owned();
        match read {
            Ok((header, machine)) => Ok(Self {
                path,
                header,
                machine,
            }),
            Err(problem) => Err(BackupError { path, problem }),
        }
    }

    /// What the backup says about itself.
    pub const fn header(&self) -> &BackupHeader {
        &self.header
    }

    /// The highest fence that the backup knows.
    pub fn highest_fence(&self) -> Fence {
        self.machine.highest_granted_fence()
    }

    /// Copies the backup into the empty file `to`, with a date that lies `age` back. An earlier date
    /// stays: it only raises the fences of a restore.
    ///
    /// # Errors
    ///
    /// A system call failed.
    pub fn copy_backdated(&self, age: Duration, to: &mut File) -> io::Result<()> {
        let mut header = self.header;
        header.created_at = header
            .created_at
            .min(clock::since_1970().saturating_sub(age));
        let mut from = File::open(&self.path)?;
        read_head(&mut from)?;
        to.write_all(&header.encode())?;
        io::copy(&mut from, to).map(drop)
    }

    pub(crate) fn config(&self) -> ConfigAt {
        (self.machine.shared_config().clone(), self.machine.stamp())
    }

    pub(crate) fn into_machine(self) -> Machine {
        self.machine
    }

    /// The first state of the new cluster `genesis`. It is one of the groups in `among_groups`, or has none.
    pub(crate) fn into_restored_machine(
        self,
        genesis: &SharedConfig,
        among_groups: Option<SharedConfig>,
        freeze: Duration,
    ) -> Result<Machine, BackupError> {
        let taken = self.header.created_at;
        let now = clock::since_1970();
        let from_future = self.future_date_message(now);
        let times = RestoreTimes { taken, now, freeze };
        let successor = match among_groups {
            Some(shared) => self.machine.into_restored_group(&shared, genesis, times),
            None => self.machine.into_restored_cluster(genesis, times),
        };
        successor.map_err(|error| BackupError {
            path: self.path,
            problem: match error {
                RestoreClockError::Behind => BackupProblem::FromFuture(from_future),
                RestoreClockError::Ahead => BackupProblem::Clock(error),
            },
        })
    }
}

/// The mark of the first of these token keys.
fn token_key_fingerprint(secrets: &Secrets) -> TokenKeyFingerprint {
    TokenKeyFingerprint::from_key_id(token_key::signing_key_id(&token_key::key_id(secrets)))
}

/// Whether a file has other content than a backup, whole or damaged.
///
/// # Errors
///
/// The file can't be read.
pub fn is_non_backup_file(path: &Path) -> io::Result<bool> {
    let head = read_head(&mut File::open(path)?)?;
    Ok(!head.is_empty() && matches!(BackupHeader::decode(&head), Err(HeaderError::NotABackup)))
}

fn read_head(file: &mut impl Read) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    file.take(HEADER_BYTES as u64).read_to_end(&mut bytes)?;
    Ok(bytes)
}

/// Opens a file at once. The usual way would wait for the writer of a named pipe.
fn open_nonblocking(path: &Path) -> Result<File, BackupProblem> {
    let flags = OFlags::RDONLY | OFlags::NONBLOCK | OFlags::CLOEXEC;
    let opened = rustix::fs::open(path, flags, Mode::empty());
    Ok(opened.map_err(io::Error::from)?.into())
}

fn read_backup(mut file: &File) -> Result<(BackupHeader, Machine), BackupProblem> {
    let metadata = file.metadata()?;
    if !metadata.is_file() {
        return Err(BackupProblem::NoFile);
    }
    let snapshot_bytes = metadata.len().saturating_sub(HEADER_BYTES as u64);
    file.rewind()?;
    let mut file = BufReader::new(file);
    let mut bytes = read_head(&mut file)?;
    let header = BackupHeader::decode(&bytes)?;
    let mut reader = SnapshotReader::new(header.cluster, header.id, snapshot_bytes);
    let seed = Seed::new(getrandom::u64().map_err(io::Error::from)?);
    let mut restore = SnapshotRestorer::new(header.id, Limits::default(), seed);
    let mut progress = Progress::of_bytes("Checking the backup", Some(snapshot_bytes));
    while !reader.is_done() {
        bytes.resize(reader.bytes_needed()?, 0);
        file.read_exact(&mut bytes)?;
        progress.add_bytes(bytes.len());
        if let Some(chunk) = reader.feed(&bytes)? {
            // `finish` returns the error. The remaining checksums tell damage from a newer format.
            drop(restore.read_chunk(chunk));
        }
    }
    match restore.finish() {
        Err(RestoreError::Version { found, expected }) if found > expected => {
            Err(BackupProblem::NewerFormat {
                header: Box::new(header),
                found,
                supported: expected,
            })
        }
        restored => Ok((header, restored?)),
    }
}
