//! The first state of a server that restores a backup, and what it must learn from other groups
//! (`core/src/config/groups/restore.rs`).

use super::{existing_token_key, random_bytes, single_member_config};
use crate::backup::Backup;
use crate::join;
use crate::server::StartError;
use crate::settings::{Restore, Settings};
use std::time::Duration;
use tenure_core::base::ids::{ClusterId, ServerGroupId};
use tenure_core::config::{
    ConfigAt, HOME_NAME, HomeRestore, HomeRestoreError, Member, SharedConfig,
};
use tenure_core::machine::Machine;
use tenure_core::wire::groups::{EncodedConfig, GroupMessage, GroupReply, GroupRequest};
use tenure_http::client::groups::{self, ANSWER_TIMEOUT, GroupCallError};
use tenure_rt::clock;
use tenure_rt::net::Dialer;
use tenure_rt::sync::watch;

/// The pause before silent servers are asked again.
const RETRY_DELAY: Duration = Duration::from_secs(1);
/// Home first waits for the servers of the lost group.
const RECORD_TIMEOUT: Duration = Duration::from_secs(15);

/// The way to the groups that still run.
struct OtherGroups<'a> {
    dialer: Dialer,
    home: ClusterId,
    wait_reason: &'a watch::Sender<String>,
}

/// The first configuration and state of a new cluster, from a backup. The operator must provide a
/// token key: with a new one that was made by mistake, no API key would work.
pub(super) async fn restore_from_backup(
    settings: &Settings,
    how: &Restore,
    wait_reason: &watch::Sender<String>,
) -> Result<(SharedConfig, Machine), StartError> {
    let backup = Backup::read(&how.file)?;
    let no_key = || StartError::RestoreWithoutKey(settings.token_key.path().to_owned());
    let secrets = existing_token_key(settings)?.ok_or_else(no_key)?;
    let cluster = backup.header().cluster.successor(random_bytes()?);
    let genesis = single_member_config(cluster, &settings.member)?;
    let (saved, time) = backup.config();
    if how.join.is_empty() && how.forget.is_empty() {
        if !saved.directory().is_empty() && !how.is_alone {
            return Err(StartError::RestoreAmongGroups(format!(
                "{} is the backup of group {}: add --join with a server of a group that runs, or, if none does, --forget or --alone (docs/GROUPS.md)",
                how.file.display(),
                saved.directory().name_of(saved.directory().own_group())
            )));
        }
        let state = backup.into_restored_machine(&genesis, None, &secrets)?;
        return Ok((genesis, state));
    }
    let others = OtherGroups {
        dialer: join::dialer_with_key(&secrets, &settings.member, settings.require_keys)?,
        home: saved.home_cluster(),
        wait_reason,
    };
    if saved.directory().is_home() {
        let restore = HomeRestore::new((saved, time), how.forget.clone());
        let shared = others.ask_all(restore, how).await?;
        let state = backup.into_restored_machine(&genesis, Some(shared), &secrets)?;
        return Ok((genesis, state));
    }
    if !how.forget.is_empty() {
        let reason =
            "--forget is for a backup of home: restore that first, and then this one with --join";
        return Err(StartError::RestoreAmongGroups(reason.to_owned()));
    }
    let shared = saved.for_restored_group(cluster);
    let state = backup.into_restored_machine(&genesis, Some(shared), &secrets)?;
    others
        .register_at_home(&(saved, time), &genesis, &how.join)
        .await?;
    Ok((genesis, state))
}

/// `None` if the restore must wait.
fn refusal_reason(error: &HomeRestoreError) -> Option<String> {
    match error {
        HomeRestoreError::Unanswered => None,
        HomeRestoreError::OnlyOutdatedAnswers => Some(
            "the groups that answer were founded or restored just before home was lost, and may not know all other groups: add a server of another group to --join. If none runs, stop them too, and restore all groups (docs/GROUPS.md)".to_owned(),
        ),
        HomeRestoreError::AbandonedBackup(zone) => Some(format!(
            "the other groups follow a home that was restored from before the zone {zone} was created or moved: use a backup of that home, or stop all groups and restore them all (docs/GROUPS.md)"
        )),
    }
}

fn home_addresses(joined: &SharedConfig) -> Vec<String> {
    match joined.directory().is_home() {
        true => http_addresses(&joined.servers_for_clients()),
        false => http_addresses(joined.directory().servers_of(ServerGroupId::HOME)),
    }
}

fn http_addresses(servers: &[Member]) -> Vec<String> {
    servers.iter().map(|it| it.http.clone()).collect()
}

impl OtherGroups<'_> {
    /// The reply of the first server that gives one.
    async fn call_any(
        &self,
        addresses: &[String],
        message: GroupMessage,
        timeout: Duration,
    ) -> Result<GroupReply, GroupCallError> {
        let request = GroupRequest {
            home: self.home,
            message,
        };
        let mut result = Err(GroupCallError::Unavailable(
            "none of its servers is known".to_owned(),
        ));
        for http in addresses {
            result = groups::call(&self.dialer, http, &request, timeout).await;
            if !matches!(result, Err(GroupCallError::Unavailable(_))) {
                break;
            }
        }
        result
    }

    async fn read_config(&self, addresses: &[String]) -> Result<ConfigAt, GroupCallError> {
        let reply = self.call_any(addresses, GroupMessage::ReadConfig, ANSWER_TIMEOUT);
        let config = match reply.await? {
            GroupReply::Config(config) => config.parse(),
            _ => None,
        };
        config.ok_or_else(|| {
            GroupCallError::Refused("a group runs a newer version of Tenure".to_owned())
        })
    }

    async fn pause(&self, reason: String) {
        if *self.wait_reason.borrow() != reason {
            tracing::warn!("{reason}");
            self.wait_reason.send_replace(reason);
        }
        clock::sleep(RETRY_DELAY).await;
    }

    async fn wait_for_config(&self, addresses: &[String]) -> Result<ConfigAt, StartError> {
        loop {
            match self.read_config(addresses).await {
                Ok(config) => return Ok(config),
                Err(GroupCallError::Refused(reason)) => {
                    return Err(StartError::RestoreAmongGroups(reason));
                }
                Err(error) => {
                    self.pause(format!(
                        "the restore waits for the server of --join ({error})"
                    ))
                    .await
                }
            }
        }
    }

    /// For home: waits until every other group has told what it knows.
    async fn ask_all(
        &self,
        mut restore: HomeRestore,
        how: &Restore,
    ) -> Result<SharedConfig, StartError> {
        let mut unanswered = how.join.clone();
        loop {
            let silent_address = self.ask_joined(&mut restore, &mut unanswered).await?;
            let silent_group = self.ask_listed(&mut restore).await;
            if let Some(reason) = silent_address {
                self.pause(reason).await;
                continue;
            }
            let error = match restore.finish() {
                Ok(shared) => {
                    self.require_stopped(&restore, &how.forget).await?;
                    return Ok(shared);
                }
                Err(error) => error,
            };
            if let Some(reason) = refusal_reason(&error) {
                return Err(StartError::RestoreAmongGroups(reason));
            }
            // If no group is silent, an answer has named more groups, and those are asked at once.
            if let Some(reason) = silent_group {
                self.pause(reason).await;
            }
        }
    }

    /// Asks the servers of `--join`, and keeps the silent ones. Returns why the restore waits for one.
    ///
    /// Each must answer. No other group may know its group, and one that lists its address may be outdated.
    async fn ask_joined(
        &self,
        restore: &mut HomeRestore,
        addresses: &mut Vec<String>,
    ) -> Result<Option<String>, StartError> {
        let mut silent = None;
        for address in std::mem::take(addresses) {
            let answer = self.read_config(std::slice::from_ref(&address)).await;
            match answer.map(|it| restore.add_answer(it)) {
                Ok(true) => {}
                Ok(false) => {
                    let reason = "--join names a server of home: stop all of them for good, and name one of another group";
                    return Err(StartError::RestoreAmongGroups(reason.to_owned()));
                }
                Err(GroupCallError::Refused(reason)) => {
                    return Err(StartError::RestoreAmongGroups(reason));
                }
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
    async fn ask_listed(&self, restore: &mut HomeRestore) -> Option<String> {
        let mut silent = None;
        for group in restore.unanswered_groups() {
            let answer = self.read_config(&http_addresses(group.servers())).await;
            match answer.map(|it| (it.0.cluster() == group.cluster(), restore.add_answer(it))) {
                Ok((true, true)) => {}
                Ok(_) => silent = Some((group, "another group has its address".to_owned())),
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
    async fn require_stopped(
        &self,
        restore: &HomeRestore,
        forgotten: &[String],
    ) -> Result<(), StartError> {
        let known = restore.known_groups();
        for name in forgotten.iter().map(String::as_str).chain([HOME_NAME]) {
            let stopped = match known.group_named(name) {
                Some(id) => groups::require_stopped(&self.dialer, (self.home, &known), id).await,
                None => Err(format!(
                    "neither the backup nor a group that runs knows of zones in a group {name:?}: remove it from --forget"
                )),
            };
            stopped.map_err(StartError::RestoreAmongGroups)?;
        }
        Ok(())
    }

    /// For another group: makes home send its clients and its copies to this server.
    async fn register_at_home(
        &self,
        (saved, time): &ConfigAt,
        genesis: &SharedConfig,
        join: &[String],
    ) -> Result<(), StartError> {
        let message = GroupMessage::Restore {
            group: saved.directory().own_group(),
            backup: EncodedConfig::new(saved, *time),
            cluster: genesis.cluster(),
            server: genesis.members()[0].clone(),
        };
        loop {
            // Home may be restored meanwhile, at other addresses.
            let home = home_addresses(&self.wait_for_config(join).await?.0);
            match self.call_any(&home, message.clone(), RECORD_TIMEOUT).await {
                Ok(_) => return Ok(()),
                Err(GroupCallError::Refused(reason)) => {
                    return Err(StartError::RestoreAmongGroups(reason));
                }
                Err(error) => {
                    self.pause(format!(
                        "the restore waits for home ({error}): start or restore it"
                    ))
                    .await;
                }
            }
        }
    }
}
