//! Makes a backup from the data directory of a stopped server, which needs no majority.

use super::mark_of;
use crate::server::StartError;
use crate::{boot, key};
use std::fs::File;
use std::io::{self, Seek as _, Write as _};
use std::path::{Path, PathBuf};
use tenure_core::config::Shared;
use tenure_core::entry::EntryKind;
use tenure_core::ids::{ClusterId, Seed, SnapshotId};
use tenure_core::machine::{Form, Machine};
use tenure_core::replica::record::RecoveredEntry;
use tenure_core::wal::backup::{BackupHeader, HEADER_BYTES};
use tenure_core::wal::snapshot::Encoder;
use tenure_disk::{Disk, DiskError};
use tenure_rt::clock;

/// Why a data directory gives no backup.
#[derive(Debug, thiserror::Error)]
pub enum SurvivorError {
    /// The directory has no state.
    #[error("{0} has no data of a server")]
    Empty(PathBuf),
    /// A server runs on the directory.
    #[error("{0}: stop the server first, or leave out --data to ask the running cluster")]
    InUse(DiskError),
    /// The directory is damaged or unreadable.
    #[error(transparent)]
    Data(StartError),
    /// The backup can't be written.
    #[error(transparent)]
    Io(#[from] io::Error),
}

impl From<StartError> for SurvivorError {
    fn from(error: StartError) -> Self {
        match error {
            StartError::DataInUse(error) => Self::InUse(error),
            error => Self::Data(error),
        }
    }
}

impl From<DiskError> for SurvivorError {
    fn from(error: DiskError) -> Self {
        StartError::from(error).into()
    }
}

/// Writes a backup of all that the stopped server in `dir` has into the empty file `to`. The server
/// can be started again afterwards.
///
/// # Errors
///
/// See [`SurvivorError`].
pub fn save_from(dir: &Path, to: &mut File) -> Result<(), SurvivorError> {
    let empty = || SurvivorError::Empty(dir.to_owned());
    let owner = Disk::owner(dir)?.ok_or_else(empty)?;
    let seed = Seed::new(getrandom::u64().map_err(io::Error::from)?);
    // A quorum-only server keeps no locks in memory, but its disk has them all.
    let (mut disk, _, recovered, restored) = boot::open(dir, owner, seed, |_| Form::Full)?;
    let mut machine = match restored {
        Some(restored) => restored.machine,
        None => Machine::seeded(seed).in_cluster(genesis(dir, &disk)?),
    };
    while machine.applied() < recovered.decided {
        let entries = disk.load(machine.applied().next(), recovered.decided)?;
        assert!(!entries.is_empty(), "recovery found every decided entry");
        for entry in entries {
            machine.apply(machine.applied().next(), &entry, &mut Vec::new());
        }
    }
    let undecided = apply_accepted(&mut machine, &recovered.accepted);
    if machine.applied().get() == 0 {
        return Err(empty());
    }
    let secrets = key::read(&key::in_data(dir));
    to.write_all(&[0; HEADER_BYTES])?;
    let header = BackupHeader {
        cluster: owner.cluster,
        id: write_snapshot(&mut machine, owner.cluster, to)?,
        taken: clock::since_1970(),
        token_key: secrets.ok().as_ref().map(mark_of),
        undecided,
    };
    to.rewind()?;
    Ok(to.write_all(&header.encode())?)
}

fn genesis(dir: &Path, disk: &Disk) -> Result<Shared, StartError> {
    let bytes = disk.superblock().map_or(&[][..], |block| &block.config);
    Shared::parse(bytes).map_err(|error| StartError::Config(dir.to_owned(), error))
}

/// Applies the entries that the server accepted, as a new leader would, and returns their number. A
/// server learns of a decision later than the client does, so the last of them were usually answered.
fn apply_accepted(machine: &mut Machine, accepted: &[RecoveredEntry]) -> u64 {
    let decided = machine.applied();
    for found in accepted {
        // A stop-sign only changes the voters, and nothing behind it counts in its epoch.
        if found.slot != machine.applied().next() || found.entry.kind() == EntryKind::Stop {
            break;
        }
        machine.apply(found.slot, &found.entry, &mut Vec::new());
    }
    machine.applied().get() - decided.get()
}

fn write_snapshot(machine: &mut Machine, of: ClusterId, to: &mut File) -> io::Result<SnapshotId> {
    let (mut encoder, header) = Encoder::begin(of, machine.applied());
    to.write_all(&header)?;
    let (id, _) = machine.write_snapshot(|_, chunk| {
        to.write_all(&encoder.chunk(chunk))?;
        to.write_all(chunk)
    })?;
    to.write_all(&encoder.finish(id.hash).0)?;
    Ok(id)
}
