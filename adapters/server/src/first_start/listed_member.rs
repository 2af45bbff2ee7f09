//! Compares a data directory with a file that lists `[members]`. The list names the founders. A server
//! keeps its file when a replacement gives it another number, or a restore another cluster.

use crate::data_dir::members_file;
use crate::server::StartError;
use crate::settings::{ClusterSource, Settings};
use tenure_core::config::{Config, Member, SharedConfig};
use tenure_disk::{DirectoryOwner, Disk, DiskError, DiskOpener};

/// Checks that the server's data, if it has any, fits its list of members, if it has one.
///
/// # Errors
///
/// The data is unreadable, or belongs to another server.
pub fn check_data_fits_member_list(settings: &Settings) -> Result<(), StartError> {
    let ClusterSource::Listed(listed) = &settings.origin else {
        return Ok(());
    };
    let dir = settings.data.clone();
    let Some(found) = Disk::read_owner(&dir)? else {
        return Ok(());
    };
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
    let genesis =
        SharedConfig::parse(&DiskOpener::begin_reading_unlocked(dir)?.superblock().config);
    let genesis = genesis.map_err(|error| StartError::Config(dir.clone(), error))?;
    let is_restored = found.cluster.succeeds(listed.cluster());
    if genesis.member(node).is_some() && !is_restored {
        return Ok(false);
    }
    let known = members_file::load_config_if_newer(dir, &genesis).unwrap_or(genesis);
    let is_here = |member: &Member| member.peer == settings.member.peer;
    let has_moved = (is_listed_cluster || is_restored) && !known.members().iter().any(is_here);
    Ok(known.member(node).is_some_and(is_here) || has_moved)
}
