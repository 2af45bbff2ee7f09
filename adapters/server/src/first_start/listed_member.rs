//! Compares a data directory with a file that lists `hosts` or `[members]`. A server
//! keeps its file when a replacement gives it another number, or a restore another cluster.

use crate::data_dir::members_file;
use crate::server::StartError;
use crate::settings::{ClusterSource, Settings};
use std::path::Path;
use tenure_core::config::{Config, Member, SharedConfig};
use tenure_disk::{DirectoryOwner, Disk, DiskError, DiskOpener};

/// Checks that the server's data, if it has any, fits its list of members, if it has one.
///
/// # Errors
///
/// The data is unreadable, or belongs to another server.
pub fn check_data_fits_member_list(settings: &Settings) -> Result<(), StartError> {
    let (ClusterSource::Listed(listed) | ClusterSource::Hosts(listed)) = &settings.origin else {
        return Ok(());
    };
    let dir = settings.data.clone();
    let Some(found) = Disk::read_owner(&dir)? else {
        return Ok(());
    };
    if matches!(settings.origin, ClusterSource::Hosts(_)) {
        return check_host(settings, listed, found);
    }
    if is_own_data(settings, listed, found)? {
        return Ok(());
    }
    Err(StartError::NotListed(
        match found.cluster == listed.cluster() {
            true => DiskError::OtherNode {
                dir,
                expected: listed.me(),
                found: found.node,
            },
            false => DiskError::OtherCluster {
                dir,
                expected: listed.cluster(),
                found: found.cluster,
            },
        },
    ))
}

fn read_genesis(dir: &Path) -> Result<SharedConfig, StartError> {
    let genesis =
        SharedConfig::parse(&DiskOpener::begin_reading_unlocked(dir)?.superblock().config);
    genesis.map_err(|error| StartError::Config(dir.to_owned(), error))
}

/// Unlike the genesis, this can be read while the server runs.
pub(super) fn last_known_config(dir: &Path) -> Result<SharedConfig, StartError> {
    let cluster = Disk::read_owner(dir)?.map(|owner| owner.cluster);
    let known = members_file::load_config(dir).filter(|shared| Some(shared.cluster()) == cluster);
    known.map_or_else(|| read_genesis(dir), Ok)
}

/// Compares addresses, because positions in `hosts` shift when the list is edited.
fn check_host(
    settings: &Settings,
    listed: &Config,
    found: DirectoryOwner,
) -> Result<(), StartError> {
    let known = last_known_config(&settings.data)?;
    let is_here = |member: &Member| member.peer.eq_ignore_ascii_case(&settings.member.peer);
    let is_related = found.cluster == listed.cluster() || found.cluster.succeeds(listed.cluster());
    let has_moved = is_related && !known.members().iter().any(is_here);
    match known.member(found.node) {
        Some(own) if !is_here(own) && !has_moved => Err(StartError::OtherHost(
            settings.data.clone(),
            own.http.clone(),
        )),
        _ => Ok(()),
    }
}

fn is_own_data(
    settings: &Settings,
    listed: &Config,
    found: DirectoryOwner,
) -> Result<bool, StartError> {
    let dir = &settings.data;
    let node = found.node;
    let is_listed_cluster = found.cluster == listed.cluster();
    if is_listed_cluster && (node == listed.me() || node > listed.shared().highest_node_id()) {
        return Ok(true);
    }
    let genesis = read_genesis(dir)?;
    let is_restored = found.cluster.succeeds(listed.cluster());
    if genesis.member(node).is_some() && !is_restored {
        return Ok(false);
    }
    let known = members_file::load_config_if_newer(dir, &genesis).unwrap_or(genesis);
    let is_here = |member: &Member| member.peer == settings.member.peer;
    let has_moved = (is_listed_cluster || is_restored) && !known.members().iter().any(is_here);
    Ok(known.member(node).is_some_and(is_here) || has_moved)
}
