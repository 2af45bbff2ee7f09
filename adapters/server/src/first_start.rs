//! The first start of a server, which creates a data directory with an owner.
//!
//! An empty directory may belong to a new cluster, to a new member, or to a server whose disk was
//! lost. Only the operator knows which. So `[members]`, `--bootstrap`, `--restore`, `[join]` or
//! `--dev` must say it.

use crate::console::progress;
use crate::data_dir::moved_copy_file::MovedCopy;
use crate::data_dir::{
    bootstrap_file, members_file, moved_copy_file, peers_file, require_keys_file,
};
use crate::join::{self, JoinError, JoinResponse};
use crate::security::ServerTls;
use crate::server::StartError;
use crate::settings::{ClusterSource, Join, Settings, TokenKeyLocation};
use crate::token_key::{self, TokenKeyError};
use moved_zones::FounderFiles;
use std::convert::Infallible;
use std::io;
use std::path::Path;
use std::time::Duration;
use tenure_core::base::feature_level::Level;
use tenure_core::base::ids::{ClusterId, Incarnation, NodeId};
use tenure_core::config::bootstrap::Bootstrap;
use tenure_core::config::{Config, Member, SharedConfig, StoredCopy};
use tenure_core::groups::{self, FounderOutcome, FounderStart, Network as _};
use tenure_core::machine::Machine;
use tenure_core::node::Secrets;
use tenure_disk::{DirectoryLock, DirectoryOwner, Disk, DiskOptions};
use tenure_http::client::groups::GroupNetwork;
use tenure_rt::net::{Dialer, Listener};
use tenure_rt::sync::watch;
use tenure_rt::{clock, select};
use tenure_tcp::native_server;

pub use cluster_mismatch::OtherClusterError;
pub(crate) use cluster_mismatch::{
    check_group_standing, check_not_superseded, poll_for_successor_cluster, write_superseded_marker,
};
pub use listed_member::check_data_fits_member_list;
pub use lone_founder::is_lone_founder;
pub(crate) use lone_founder::stop_if_invited_by;
pub use restore::rehearse_restore;

mod cluster_mismatch;
mod host_check;
mod listed_member;
mod lone_founder;
mod moved_zones;
mod restore;

/// The number of a server that founds a cluster alone.
const FOUNDER: NodeId = NodeId::new(1);

/// How often a server that waits reads the token key, and how long it pauses before it joins again.
const FOUNDER_POLL_INTERVAL: Duration = Duration::from_millis(250);

/// Where peers and clients connect while a server founds a cluster.
pub(crate) struct BootstrapListeners<'l> {
    pub(crate) for_peers: &'l Listener,
    pub(crate) for_clients: &'l Listener,
    /// Connects to the other servers.
    pub(crate) dialer: Dialer,
    /// A text that says for which servers this one waits.
    pub(crate) wait_reason: &'l watch::Sender<String>,
    /// The cluster whose backup this server restores. Unlike a reason to wait, it does not end the start
    /// for systemd, so that `tenure setup` learns of a refusal.
    pub(crate) restores: &'l watch::Sender<Option<ClusterId>>,
}

/// Joins, if the settings say so and there is no data yet. Stores the token key if the answer has it,
/// which the founders of a group need to connect to each other.
pub(crate) async fn join_if_empty(settings: &Settings) -> Result<Option<JoinResponse>, StartError> {
    let ClusterSource::Join(how) = &settings.origin else {
        return Ok(None);
    };
    if Disk::read_owner(&settings.data)?.is_some() || moved_copy_file::exists(&settings.data) {
        return Ok(None);
    }
    let ours = existing_token_key(settings)?;
    let joined = join::join(how, settings, ours.as_ref()).await?;
    // A founder may wait for long, and restart, before it opens its data directory.
    require_keys_file::store(&settings.data, settings.require_keys)?;
    if let (None, Some(received), TokenKeyLocation::Own(path)) =
        (&ours, &joined.token_key, &settings.token_key)
    {
        token_key::store_key(path, received)?;
    }
    Ok(Some(joined))
}

/// How the wait of a founder has ended.
enum FirstZones {
    /// A move has filled the data directory.
    Moved(DirectoryOwner),
    /// The group has an empty zone.
    Created(Box<JoinResponse>),
}

/// Shows a state in the health checks, and logs it once.
fn status_reporter(wait_reason: &watch::Sender<String>, log: fn(&str)) -> impl Fn(String) + use<> {
    let wait_reason = wait_reason.clone();
    move |status| {
        if *wait_reason.borrow() != status {
            log(&status);
            wait_reason.send_replace(status);
        }
    }
}

fn founder_network(lobby: &BootstrapListeners<'_>) -> GroupNetwork {
    let report = status_reporter(lobby.wait_reason, |status| tracing::info!("{status}"));
    GroupNetwork::new(lobby.dialer.clone(), report)
}

/// Takes new certificates when the token key is rotated, for a server that waits for its first start.
pub(crate) async fn follow_token_key(
    settings: &Settings,
    security: Option<&ServerTls>,
) -> Infallible {
    let mut known = None;
    loop {
        clock::sleep(FOUNDER_POLL_INTERVAL).await;
        if let (Some(security), Ok(secrets)) = (security, token_key::load(&settings.token_key))
            && known.as_ref() != Some(&secrets)
        {
            if let Err(error) = security.replace_secrets(&secrets) {
                tracing::warn!(%error, "the new token key gives no certificate");
            }
            known = Some(secrets);
        }
    }
}

/// Waits for the outcome of the move whose copy is in the data directory. Returns the owner of that after a
/// commit.
async fn resume_move(
    settings: &Settings,
    copy: MovedCopy,
    lobby: &BootstrapListeners<'_>,
) -> Result<Option<DirectoryOwner>, StartError> {
    if !matches!(
        settings.origin,
        ClusterSource::Join(_) | ClusterSource::Hosts(_) | ClusterSource::FromDataDir
    ) {
        return Err(StartError::NotEmpty(settings.data.clone()));
    }
    let network = founder_network(lobby);
    let files = FounderFiles::new(&settings.data, &network, &copy.shared, copy.node);
    let start = FounderStart {
        known: copy.shared.clone(),
        node: copy.node,
        copy: StoredCopy::new(&copy.shared, copy.hash),
        join: match &settings.origin {
            ClusterSource::Join(how) => how.addresses.clone(),
            _ => Vec::new(),
        },
    };
    match groups::wait_for_zones(&network, &files, start).await {
        FounderOutcome::Start => files.start_from_copy().map(Some),
        FounderOutcome::JoinAgain(_) => Ok(None),
    }
}

/// Waits until the group that this server has `joined` has zones.
async fn wait_for_first_zones(
    settings: &Settings,
    mut how: Join,
    mut joined: JoinResponse,
    lobby: &BootstrapListeners<'_>,
) -> Result<FirstZones, StartError> {
    let network = founder_network(lobby);
    while joined.waits {
        let files = FounderFiles::new(&settings.data, &network, &joined.genesis, joined.node);
        let start = FounderStart {
            known: joined.genesis.clone(),
            node: joined.node,
            copy: None,
            join: how.addresses.clone(),
        };
        match groups::wait_for_zones(&network, &files, start).await {
            FounderOutcome::Start => return files.start_from_copy().map(FirstZones::Moved),
            FounderOutcome::JoinAgain(Some(first)) => {
                how.addresses.sort_by_key(|address| *address != first)
            }
            FounderOutcome::JoinAgain(None) => clock::sleep(FOUNDER_POLL_INTERVAL).await,
        }
        // The key may be rotated meanwhile.
        let secrets = token_key::load(&settings.token_key)?;
        match join::join(&how, settings, Some(&secrets)).await {
            Err(JoinError::NoAnswer(_)) => {}
            Err(error @ JoinError::OtherKey(_)) => {
                network.report(error.to_string());
                clock::sleep(FOUNDER_POLL_INTERVAL).await;
            }
            answer => joined = answer?,
        }
    }
    Ok(FirstZones::Created(Box::new(joined)))
}

/// Founds a group with an empty zone, together with the other founders.
async fn found_group(
    settings: &Settings,
    joined: &JoinResponse,
    lobby: BootstrapListeners<'_>,
) -> Result<Incarnation, StartError> {
    let config = Config::from_shared(joined.node, joined.genesis.clone());
    match config.map_err(StartError::Founder)? {
        config if config.members().len() > 1 => {
            bootstrap_with_peers(settings, &config, lobby).await
        }
        _ => Ok(random_incarnation()?),
    }
}

impl BootstrapListeners<'_> {
    /// Sends native clients to other servers while `work` waits for something.
    async fn turn_clients_away_during<T>(&self, work: impl Future<Output = T>) -> T {
        select! { biased;
            done = work => done,
            never = native_server::reject_while_not_ready(self.for_clients, self.wait_reason.subscribe()) => match never {},
        }
    }
}

/// The owner of the data directory. Determines one if there is no data yet. `joined` is the result of
/// [`join_if_empty`].
pub(crate) async fn determine_data_dir_owner(
    settings: &Settings,
    mut joined: Option<JoinResponse>,
    lobby: BootstrapListeners<'_>,
) -> Result<DirectoryOwner, StartError> {
    let dir = &settings.data;
    if let Some(owner) = Disk::read_owner(dir)? {
        return check_data_dir_owner(settings, owner, &lobby.dialer).await;
    }
    if let Some(copy) = moved_copy_file::load(dir)? {
        let outcome = resume_move(settings, copy, &lobby);
        if let Some(owner) = lobby.turn_clients_away_during(outcome).await? {
            return Ok(owner);
        }
        lobby.wait_reason.send_replace(String::new());
        joined = join_if_empty(settings).await?;
    }
    Box::pin(fill_empty_data_dir(settings, joined, lobby)).await
}

/// Founds, restores or joins a cluster.
async fn fill_empty_data_dir(
    settings: &Settings,
    joined: Option<JoinResponse>,
    lobby: BootstrapListeners<'_>,
) -> Result<DirectoryOwner, StartError> {
    let dir = &settings.data;
    let mut restored = None;
    let joins = joined
        .as_ref()
        .is_some_and(|joined| joined.founded_group().is_none());
    let (node, genesis, incarnation) = match &settings.origin {
        // The record is that of an interrupted start with `--bootstrap`.
        ClusterSource::Hosts(_) if bootstrap_file::load(dir)?.is_none() => {
            return Err(StartError::HostEmpty(dir.clone()));
        }
        ClusterSource::Listed(config)
        | ClusterSource::Hosts(config)
        | ClusterSource::Bootstrap(Some(config))
        | ClusterSource::Dev(config)
            if config.members().len() > 1 =>
        {
            let incarnation = bootstrap_with_peers(settings, config, lobby).await?;
            (config.me(), config.shared().clone(), incarnation)
        }
        // The server's disk may have been lost. Then no other server could say that the cluster
        // exists already.
        ClusterSource::Listed(_) | ClusterSource::Hosts(_) => {
            return Err(StartError::SoleMemberEmpty(dir.clone()));
        }
        ClusterSource::Bootstrap(Some(config)) | ClusterSource::Dev(config) => {
            (config.me(), config.shared().clone(), random_incarnation()?)
        }
        ClusterSource::Bootstrap(None) => {
            let genesis = single_member_config(ClusterId(random_bytes()?), &settings.member)?;
            (FOUNDER, genesis, random_incarnation()?)
        }
        ClusterSource::Restore(how) => {
            let restore = restore::restore_from_backup(settings, how, &lobby);
            let (genesis, state) = lobby.turn_clients_away_during(restore).await?;
            restored = Some(state);
            (FOUNDER, genesis, random_incarnation()?)
        }
        ClusterSource::Join(how) => {
            let joined = joined.ok_or_else(|| StartError::Empty(dir.clone()))?;
            let (joined, incarnation) = match joins {
                true => (joined, random_incarnation()?),
                false => {
                    let zones = wait_for_first_zones(settings, how.clone(), joined, &lobby);
                    let joined = match lobby.turn_clients_away_during(zones).await? {
                        FirstZones::Moved(owner) => return Ok(owner),
                        FirstZones::Created(joined) => *joined,
                    };
                    let incarnation = found_group(settings, &joined, lobby).await?;
                    (joined, incarnation)
                }
            };
            members_file::save_config(dir, &joined.config);
            (joined.node, joined.genesis, incarnation)
        }
        ClusterSource::FromDataDir => return Err(StartError::Empty(dir.clone())),
    };
    // A server that joins learns the level from the log. Its cluster may still step back.
    let level = if joins {
        Level::FIRST
    } else {
        settings.max_level
    };
    let is_founded = !joins && restored.is_none();
    let owner = create_data_dir(dir, node, incarnation, &genesis, restored, level)?;
    if is_founded {
        tracing::info!(cluster = %owner.cluster, members = genesis.members().len(), "a new cluster is founded, without any locks");
    }
    Ok(owner)
}

/// Creates the data directory of a server of the cluster `genesis`. Programs below `level` refuse it.
fn create_data_dir(
    dir: &Path,
    node: NodeId,
    incarnation: Incarnation,
    genesis: &SharedConfig,
    mut restored: Option<Machine>,
    level: Level,
) -> Result<DirectoryOwner, StartError> {
    let cluster = genesis.cluster();
    let owner = DirectoryOwner { cluster, node };
    let options = DiskOptions {
        level,
        ..DiskOptions::default()
    };
    cluster_mismatch::remove_superseded_marker(dir)?;
    let identity = owner.identity(incarnation);
    let config = genesis.encode();
    let format = |state| Disk::format_with_snapshot(dir, identity, config, state, &options);
    match restored.as_mut() {
        Some(state) => {
            progress::show_while_blocking("Restoring the backup", || format(Some(state)))?
        }
        None => format(None)?,
    }
    bootstrap_file::remove(dir);
    Ok(owner)
}

/// The expected owner of a data directory that belongs to `found`, if the settings fit it.
async fn check_data_dir_owner(
    settings: &Settings,
    found: DirectoryOwner,
    dialer: &Dialer,
) -> Result<DirectoryOwner, StartError> {
    let dir = &settings.data;
    bootstrap_file::remove(dir);
    moved_copy_file::remove(dir)?;
    check_not_superseded(dir)?;
    match &settings.origin {
        ClusterSource::Bootstrap(_) => Err(StartError::NotEmpty(dir.clone())),
        ClusterSource::Restore(_) => Err(StartError::RestoreNotEmpty(dir.clone())),
        ClusterSource::Listed(_) | ClusterSource::Hosts(_) => {
            check_data_fits_member_list(settings).map(|()| found)
        }
        ClusterSource::Dev(config) => Ok(DirectoryOwner {
            cluster: config.cluster(),
            node: config.me(),
        }),
        ClusterSource::Join(how) => {
            cluster_mismatch::check_join_target_cluster(dir, found.cluster, how, dialer).await?;
            lone_founder::warn_if_founded_alone(dir);
            Ok(found)
        }
        ClusterSource::FromDataDir => Ok(found),
    }
}

/// The token key, if it exists before this server has data. An invited server gets it with the
/// answer to its join. A server that founds a cluster alone makes it later.
pub(crate) fn existing_token_key(settings: &Settings) -> Result<Option<Secrets>, TokenKeyError> {
    match &settings.token_key {
        TokenKeyLocation::Own(path) if !path.exists() => Ok(None),
        key => token_key::load(key).map(Some),
    }
}

/// Waits until all members of the list are there and agree, and stores the IDs of their data
/// directories. Returns that of this server.
async fn bootstrap_with_peers(
    settings: &Settings,
    config: &Config,
    lobby: BootstrapListeners<'_>,
) -> Result<Incarnation, StartError> {
    // Fail for a missing key before waiting for other servers.
    token_key::load(&settings.token_key)?;
    let dir = &settings.data;
    tenure_disk::create_private_folder(dir)?;
    let lock = DirectoryLock::acquire(dir)?;
    let stored = bootstrap_file::load(dir)?;
    let bootstrap = Bootstrap::start_or_resume(config.clone(), stored, random_incarnation()?)?;
    let incarnation = bootstrap.record_to_persist().incarnation;
    let keep = |record: &_| bootstrap_file::store_record(dir, record);
    let founders = tenure_tcp::bootstrap_cluster(
        lobby.for_peers,
        lobby.dialer.clone(),
        bootstrap,
        keep,
        lobby.wait_reason,
    );
    let founders = lobby.turn_clients_away_during(founders).await?;
    // Store this before the data directory belongs to a cluster, because it decides later which
    // servers may connect.
    peers_file::save_peer_incarnations(dir, &founders.others(config.me()))?;
    drop(lock);
    Ok(incarnation)
}

/// Draws a random ID for a data directory.
fn random_incarnation() -> io::Result<Incarnation> {
    Ok(Incarnation::new(getrandom::u64()?))
}

fn random_bytes<const BYTES: usize>() -> io::Result<[u8; BYTES]> {
    let mut bytes = [0; BYTES];
    getrandom::fill(&mut bytes)?;
    Ok(bytes)
}

/// The first configuration of a cluster with this server as its only member.
fn single_member_config(cluster: ClusterId, member: &Member) -> Result<SharedConfig, StartError> {
    let member = Member {
        node: FOUNDER,
        ..member.clone()
    };
    SharedConfig::genesis(cluster, vec![member]).map_err(StartError::Founder)
}

#[cfg(test)]
mod tests;
