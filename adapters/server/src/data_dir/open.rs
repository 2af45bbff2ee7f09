//! Restores the state from the data directory: the newest snapshot, and the log after it.

use crate::console::progress::Progress;
use crate::data_dir::{peers_file, permissions, require_keys_file};
use crate::first_start;
use crate::server::StartError;
use crate::settings::Settings;
use std::path::Path;
use tenure_core::base::ids::{Ballot, Seed};
use tenure_core::config::SharedConfig;
use tenure_core::machine::snapshot::SnapshotRestorer;
use tenure_core::machine::{Limits, StateScope};
use tenure_core::node::storage::snapshots::RestoredSnapshot;
use tenure_core::replica::durable_state::RecoveredState;
use tenure_core::wal::superblock::Superblock;
use tenure_disk::{
    DirectoryOwner, Disk, DiskError, DiskOpener, DiskOptions, SnapshotFiles, StoredLog,
};
use tenure_rt::clock;

/// An open data directory, with the state that its log and its newest snapshot hold.
type OpenedDataDir = (
    Disk,
    SnapshotFiles,
    RecoveredState,
    Option<RestoredSnapshot>,
);

/// Opens the data directory, which must belong to this owner.
pub(crate) fn open_data_dir(
    settings: &Settings,
    owner: DirectoryOwner,
    seed: Seed,
) -> Result<OpenedDataDir, StartError> {
    let dir = settings.data.as_path();
    let options = DiskOptions {
        since_1970: clock::since_1970(),
        ..DiskOptions::default()
    };
    let mut opening = DiskOpener::begin(dir, owner, options)?;
    let newest = opening.newest_snapshot().map(tracing::field::display);
    tracing::info!(newest, "the data directory is being opened");
    require_log_end_file(dir, &opening)?;
    // Version 0.1 makes neither file at its first start, and this one makes `peers` first.
    let has_peers = opening.has_log_end_file();
    peers_file::load_or_create_peers_file(dir, opening.superblock().identity, has_peers)?;
    if !opening.has_log_end_file() && opening.superblock().promised > Ballot::ZERO {
        tracing::warn!(
            "the file log-end is missing, as in data of version 0.1: this start can't check whether the log has lost its end"
        );
    }
    let restored = opening.restore_during_log_scan(|opening| {
        let restored = restore_snapshot(opening, seed, state_scope_of(opening.superblock()))?;
        if let Some(RestoredSnapshot { id, .. }) = &restored {
            tracing::info!(%id, "the newest snapshot is being restored");
        }
        Ok::<_, DiskError>(restored)
    })?;
    let (disk, keeper, recovered) = opening.finish()?;
    tracing::info!(decided = %recovered.decided, bytes = recovered.bytes, "the log is being checked");
    require_keys_file::store(dir, settings.require_keys)?;
    permissions::restrict_to_owner(dir);
    Ok((disk, keeper, recovered, restored))
}

/// Reads the whole state from a data directory that was opened for reading. A quorum-only server
/// keeps no locks in memory, but its disk has them all.
pub(crate) fn read_full_state(
    mut opening: DiskOpener,
    seed: Seed,
) -> Result<(StoredLog, RecoveredState, Option<RestoredSnapshot>), DiskError> {
    let restored = opening
        .restore_during_log_scan(|opening| restore_snapshot(opening, seed, StateScope::Full))?;
    let (log, recovered) = opening.finish_reading()?;
    Ok((log, recovered, restored))
}

/// Checks the data of a stopped server as its start would, and changes nothing. Returns whether
/// there is any. A server may start meanwhile, and then an error means nothing.
///
/// # Errors
///
/// A server runs on the directory, or could not start with it.
pub fn verify_data_dir(dir: &Path) -> Result<bool, StartError> {
    let mut opening = match DiskOpener::begin_reading_unlocked(dir) {
        Err(DiskError::NotFormatted(_)) => return Ok(false),
        opening => opening?,
    };
    first_start::check_not_superseded(dir)?;
    let has_log_end = require_log_end_file(dir, &opening);
    peers_file::load_peer_incarnations(
        dir,
        opening.superblock().identity,
        opening.has_log_end_file(),
    )?;
    opening.read_snapshot(|_| Ok(()))?;
    opening
        .finish_reading()?
        .0
        .check_log_end_not_lost()
        .and(has_log_end)?;
    Ok(true)
}

/// A server that has stored a level and made a promise has written `log-end` before. To a reader a
/// damaged file is unknown too, so [`StoredLog::check_log_end_not_lost`] comes first.
pub(crate) fn require_log_end_file(dir: &Path, opening: &DiskOpener) -> Result<(), DiskError> {
    let stored = opening.superblock();
    if !opening.has_log_end_file() && stored.level.needs_storing() && stored.promised > Ballot::ZERO
    {
        return Err(DiskError::FileMissing(dir.join("log-end")));
    }
    Ok(())
}

fn restore_snapshot(
    opening: &mut DiskOpener,
    seed: Seed,
    scope: StateScope,
) -> Result<Option<RestoredSnapshot>, DiskError> {
    let Some(id) = opening.newest_snapshot() else {
        return Ok(None);
    };
    let mut restore = SnapshotRestorer::new(id, Limits::default(), seed).with_scope(scope);
    let mut progress = Progress::of_bytes("Loading the snapshot", None);
    let take = |chunk: &[u8]| {
        progress.add_bytes(chunk.len());
        restore.read_chunk(chunk).map_err(|error| error.to_string())
    };
    let chunks = opening.read_snapshot(take)?;
    let machine = restore.finish();
    let machine = machine.map_err(|error| opening.snapshot_error(error.to_string()))?;
    Ok(Some(RestoredSnapshot {
        id,
        chunks,
        machine,
        older: opening.older_snapshot(),
    }))
}

/// The part of the state that this server keeps in the epoch of its superblock.
fn state_scope_of(superblock: &Superblock) -> StateScope {
    let membership = superblock.membership.clone();
    // An unreadable configuration is reported later, when the first configuration itself is needed.
    let genesis = || SharedConfig::parse(&superblock.config).map(|genesis| genesis.membership());
    let membership = membership.map_or_else(genesis, Ok).unwrap_or_default();
    StateScope::for_node(&membership, superblock.identity.node)
}
