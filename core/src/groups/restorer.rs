//! What a server that restores a backup asks of the other groups (`config/groups/restore.rs`). A refusal
//! ends the restore, and its text says what to do.

use super::link::{Link, http_addresses};
use super::own_node::{busy, read_config, try_change};
use super::stopped::{require_no_answer, require_stopped};
use super::{GroupError, Network, OwnNode};
use crate::base::feature_level::Level;
use crate::base::ids::{ClusterId, ServerGroupId};
use crate::base::limits::CHANGE_TRIES;
use crate::config::{
    ConfigAt, GroupChange, HOME_NAME, HomeRestore, HomeRestoreError, Member, SharedConfig,
};
use crate::wire::groups::{EncodedConfig, GroupMessage, GroupReply};
use alloc::format;
use alloc::string::{String, ToString as _};
use alloc::vec;
use alloc::vec::Vec;
use core::time::Duration;

/// The pause before silent servers are asked again.
const RETRY_DELAY: Duration = Duration::from_secs(1);
/// How long a group may be silent, before the operator is told.
const READ_PATIENCE: Duration = Duration::from_secs(3);

async fn pause(network: &impl Network, reason: String) {
    network.report(reason);
    network.sleep(RETRY_DELAY).await;
}

async fn fetch_config(
    network: &impl Network,
    home: ClusterId,
    addresses: Vec<String>,
) -> Result<ConfigAt, GroupError> {
    let link = Link::new(network, home, addresses).with_patience(READ_PATIENCE);
    link.fetch_config().await
}

/// Waits until every other group has told what it knows, and returns the configuration for the restored
/// home. `join` has a server of each group that runs, and `level` is the highest of this one.
pub(super) async fn restore_home(
    network: &impl Network,
    restore: &mut HomeRestore,
    join: &[String],
    level: Level,
) -> Result<SharedConfig, String> {
    let mut unanswered = join.to_vec();
    loop {
        let silent_address = ask_joined(network, restore, &mut unanswered).await?;
        let silent_group = ask_listed(network, restore).await;
        if let Some(reason) = silent_address {
            pause(network, reason).await;
            continue;
        }
        match restore.finish() {
            Ok(mut shared) => {
                if level >= Level::VERSION_0_5 {
                    add_withdrawn_keys(network, &mut shared).await;
                }
                return require_all_stopped(network, restore).await.map(|()| shared);
            }
            // If no group is silent, an answer has named more groups, and those are asked at once.
            Err(HomeRestoreError::Unanswered) => {
                if let Some(reason) = silent_group {
                    pause(network, reason).await;
                }
            }
            Err(HomeRestoreError::OnlyOutdatedAnswers) => return Err(
                "the groups that answer were founded or restored just before home was lost, and may not know all other groups: add a server of another group to --join. If none runs, stop them too, and restore all groups (docs/operate/groups.md)".into(),
            ),
            Err(HomeRestoreError::AbandonedBackup(zone)) => return Err(format!(
                "the other groups follow a home that was restored from before the zone {zone} was created or moved: use a backup of that home, or stop all groups and restore them all (docs/operate/groups.md)"
            )),
        }
    }
}

/// Only the groups know of API keys that were added and removed after the backup. Each has just answered.
async fn add_withdrawn_keys(network: &impl Network, restored: &mut SharedConfig) {
    let directory = restored.directory().clone();
    for id in directory
        .groups()
        .keys()
        .filter(|id| directory.is_running(**id))
    {
        let link = Link::to_group(network, restored, *id).with_patience(READ_PATIENCE);
        match link.call(GroupMessage::WithdrawnKeys).await {
            Ok((_, GroupReply::WithdrawnKeys(keys))) => restored.merge_withdrawn_keys(keys),
            Ok(_) | Err(GroupError::Refused(_)) => {} // an earlier version
            Err(error) => network.report(format!(
                "group {} does not tell which API keys were removed after the backup ({error}): delete them from the file of `tenure apply`",
                directory.name_of(*id)
            )),
        }
    }
}

/// Refuses a `restored` home that the groups would take for a replaced one.
pub(super) fn check_restored_home(
    restore: &HomeRestore,
    restored: &SharedConfig,
) -> Result<(), String> {
    match restore.is_newer_than_all_copies(restored) {
        true => Ok(()),
        false => Err("the other groups follow a home that was restored by a later clock than this machine's: set this clock. If that one was ahead, wait until its time has come, or stop all groups and restore them all (docs/operate/groups.md)".into()),
    }
}

/// Asks the servers of `--join`, and keeps the silent ones. Returns why the restore waits for one.
///
/// Each must answer. No other group may know its group, and one that lists its address may be outdated.
async fn ask_joined(
    network: &impl Network,
    restore: &mut HomeRestore,
    addresses: &mut Vec<String>,
) -> Result<Option<String>, String> {
    let mut silent = None;
    for address in core::mem::take(addresses) {
        let answer = fetch_config(network, restore.home_cluster(), vec![address.clone()]).await;
        match answer.map(|config| restore.add_answer(config)) {
            Ok(true) => {}
            Ok(false) => {
                return Err("--join names a server of home: stop all of them for good, and name one of another group".into());
            }
            Err(GroupError::Refused(reason)) => return Err(reason),
            Err(error) => {
                addresses.push(address);
                silent = Some(error);
            }
        }
    }
    Ok(silent.map(|error| format!(
        "the restore waits for a server of --join ({error}): start it, or name another server of its group instead. Leave a group out only if it is stopped for good, or waits for its first zone or for home"
    )))
}

/// Asks the groups that the backup and the answers name. Returns why the restore waits for one.
async fn ask_listed(network: &impl Network, restore: &mut HomeRestore) -> Option<String> {
    let mut silent = None;
    for group in restore.unanswered_groups() {
        let answer = fetch_config(
            network,
            restore.home_cluster(),
            http_addresses(group.servers()),
        )
        .await;
        match answer.map(|config| {
            (
                config.0.cluster() == group.cluster(),
                restore.add_answer(config),
            )
        }) {
            Ok((true, true)) => {}
            Ok(_) => silent = Some((group, "another group has its address".into())),
            Err(error) => silent = Some((group, error.to_string())),
        }
    }
    let (group, error) = silent?;
    let name = group.name();
    Some(format!(
        "the restore waits for group {name} ({error}): start its servers, add one to --join if they have new addresses, or, if they are stopped for good or their restore waits for home, add --forget {name}"
    ))
}

/// Refuses the restore of home while a server of it, or of a group that is to be forgotten, answers.
async fn require_all_stopped(network: &impl Network, restore: &HomeRestore) -> Result<(), String> {
    let known = restore.known_groups();
    let mut names = restore.forgotten().to_vec();
    names.push(HOME_NAME.into());
    for name in names {
        let id = known.group_named(&name).ok_or_else(|| format!(
            "neither the backup nor a group that runs knows of zones in a group {name:?}: remove it from --forget"
        ))?;
        require_no_answer(network, restore.home_cluster(), &known, id).await?;
    }
    Ok(())
}

/// Makes home send its clients and its copies to the new cluster `genesis`, which is restored from the
/// `backup` of another group. `join` has servers of any group that runs, and `level` is the highest of this one.
pub(super) async fn register_restored_group(
    network: &impl Network,
    backup: &ConfigAt,
    genesis: &SharedConfig,
    join: &[String],
    level: Level,
) -> Result<(), String> {
    let home = backup.0.home_cluster();
    let message = GroupMessage::Restore {
        group: backup.0.directory().own_group(),
        backup: EncodedConfig::new(&backup.0, backup.1),
        cluster: genesis.cluster(),
        server: genesis.members().first().cloned().unwrap_or_default(),
    };
    loop {
        // Home may be restored meanwhile, at other addresses.
        let addresses = match fetch_config(network, home, join.to_vec()).await {
            Ok((joined, _)) => match joined.level_to_copy().filter(|needed| level < *needed) {
                Some(needed) => {
                    let needed = needed.get();
                    return Err(format!(
                        "the users of home need level {needed}: remove --max-level and TENURE_MAX_LEVEL"
                    ));
                }
                None => home_addresses(&joined),
            },
            Err(GroupError::Refused(reason)) => return Err(reason),
            Err(error) => {
                pause(
                    network,
                    format!("the restore waits for the server of --join ({error})"),
                )
                .await;
                continue;
            }
        };
        match Link::new(network, home, addresses)
            .call(message.clone())
            .await
        {
            Ok(_) => return Ok(()),
            Err(GroupError::Refused(reason)) => return Err(reason),
            Err(error) => {
                pause(
                    network,
                    format!("the restore waits for home ({error}): start or restore it"),
                )
                .await
            }
        }
    }
}

fn home_addresses(joined: &SharedConfig) -> Vec<String> {
    match joined.directory().is_home() {
        true => http_addresses(&joined.servers_for_clients()),
        false => http_addresses(joined.directory().servers_of(ServerGroupId::HOME)),
    }
}

/// At home: replaces the cluster of the group `id` by one that is restored from its backup.
pub(super) async fn record_restore(
    node: &impl OwnNode,
    id: ServerGroupId,
    backup: &SharedConfig,
    cluster: ClusterId,
    server: &Member,
) -> Result<(), GroupError> {
    for _ in 0..CHANGE_TRIES {
        let (shared, _) = read_config(node).await?;
        let directory = shared.directory();
        if directory
            .groups()
            .get(&id)
            .is_some_and(|group| group.cluster() == cluster)
        {
            return Ok(());
        }
        if !shared.has_group_of(backup) {
            let name = backup.directory().name_of(id);
            return Err(GroupError::Refused(format!(
                "home was restored from before the group {name} was founded, or has forgotten it and given its zones away: stop all groups, and restore them all with a backup of home that has this group, or restore only this one with --alone"
            )));
        }
        let change = match (
            shared.move_end_in(&backup.group_status()),
            shared.zone_newer_in(backup),
        ) {
            (Some(end), _) => end,
            (None, None) => GroupChange::Restore(id, cluster, server.clone()),
            (None, Some(zone)) => {
                return Err(GroupError::Refused(format!(
                    "home was restored from before the zone {zone} was created or moved: use an older backup of this group. To keep this backup, stop all groups, and restore them all with a newer backup of home, or restore only this one with --alone"
                )));
            }
        };
        require_stopped(node, &shared, id).await?;
        try_change(node, &shared, "restore", change).await?;
    }
    Err(busy())
}
