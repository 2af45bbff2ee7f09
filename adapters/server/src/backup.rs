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
use tenure_core::config::SharedConfig;
use tenure_core::machine::snapshot::{RestoreError, SnapshotRestorer};
use tenure_core::machine::{Limits, Machine, RestoreClockError, RestoreTimes};
use tenure_core::node::Secrets;
use tenure_core::wal::backup::{BackupHeader, HEADER_BYTES, HeaderError, KeyFingerprint};
use tenure_core::wal::snapshot::{SnapshotDamage, SnapshotReader};
use tenure_rt::clock;

pub use offline::{OfflineBackupError, save_from};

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
    #[error(transparent)]
    Clock(RestoreClockError),
    #[error("{0}")]
    FromFuture(String),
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
        Self::checked(path, open(path).and_then(|file| read(&file)))
    }

    /// Like [`Backup::read`], for an open file. Messages call it `name`.
    ///
    /// # Errors
    ///
    /// As for [`Backup::read`].
    pub fn read_open(file: &File, name: &Path) -> Result<Self, BackupError> {
        Self::checked(name, read(file))
    }

    fn checked(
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
        self.machine.granted_fence()
    }

    /// Copies the backup into the empty file `to`, with a date that lies `age` back. An earlier date
    /// stays: it only raises the fences of a restore.
    ///
    /// # Errors
    ///
    /// A system call failed.
    pub fn copy_with_age(&self, age: Duration, to: &mut File) -> io::Result<()> {
        let mut header = self.header;
        header.taken = header.taken.min(clock::since_1970().saturating_sub(age));
        let mut from = File::open(&self.path)?;
        head(&mut from)?;
        to.write_all(&header.encode())?;
        io::copy(&mut from, to).map(drop)
    }

    /// The first state of the new cluster `genesis`, whose token keys are `secrets`. Logs what is
    /// lost.
    pub(crate) fn restore(
        self,
        genesis: &SharedConfig,
        secrets: &Secrets,
    ) -> Result<Machine, BackupError> {
        let mut losses = self.losses();
        losses.extend(self.loss_of_key(secrets));
        let (taken, now) = (self.header.taken, clock::since_1970());
        let from_future = self.later_than(now);
        let successor = self
            .machine
            .succeeded_by(genesis, RestoreTimes { taken, now });
        let successor = successor.map_err(|error| BackupError {
            path: self.path,
            problem: match error {
                RestoreClockError::Behind => BackupProblem::FromFuture(from_future),
                RestoreClockError::Ahead => BackupProblem::Clock(error),
            },
        })?;
        for loss in losses {
            tracing::warn!(%loss, "a backup is restored");
        }
        Ok(successor)
    }
}

/// The mark of the first of these token keys.
fn mark_of(secrets: &Secrets) -> KeyFingerprint {
    KeyFingerprint::of(token_key::signer(&token_key::id(secrets)))
}

/// Whether a file has other content than a backup, whole or damaged.
///
/// # Errors
///
/// The file can't be read.
pub fn is_foreign(path: &Path) -> io::Result<bool> {
    let head = head(&mut File::open(path)?)?;
    Ok(!head.is_empty() && matches!(BackupHeader::decode(&head), Err(HeaderError::Foreign)))
}

fn head(file: &mut impl Read) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    file.take(HEADER_BYTES as u64).read_to_end(&mut bytes)?;
    Ok(bytes)
}

/// Opens a file at once. The usual way would wait for the writer of a named pipe.
fn open(path: &Path) -> Result<File, BackupProblem> {
    let flags = OFlags::RDONLY | OFlags::NONBLOCK | OFlags::CLOEXEC;
    let opened = rustix::fs::open(path, flags, Mode::empty());
    Ok(opened.map_err(io::Error::from)?.into())
}

fn read(mut file: &File) -> Result<(BackupHeader, Machine), BackupProblem> {
    let metadata = file.metadata()?;
    if !metadata.is_file() {
        return Err(BackupProblem::NoFile);
    }
    let snapshot_bytes = metadata.len().saturating_sub(HEADER_BYTES as u64);
    file.rewind()?;
    let mut file = BufReader::new(file);
    let mut bytes = head(&mut file)?;
    let header = BackupHeader::decode(&bytes)?;
    let mut reader = SnapshotReader::new(header.cluster, header.id, snapshot_bytes);
    let seed = Seed::new(getrandom::u64().map_err(io::Error::from)?);
    let mut restore = SnapshotRestorer::new(header.id, Limits::default(), seed);
    let mut progress = Progress::of_bytes("Checking the backup", Some(snapshot_bytes));
    while !reader.is_done() {
        bytes.resize(reader.wants()?, 0);
        file.read_exact(&mut bytes)?;
        progress.add(bytes.len());
        if let Some(chunk) = reader.take(&bytes)? {
            restore.chunk(chunk)?;
        }
    }
    Ok((header, restore.finish()?))
}
