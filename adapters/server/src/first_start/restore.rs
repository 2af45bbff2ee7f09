//! The first state of a server that restores a backup.

use super::{existing_token_key, random_bytes, single_member_config, status_reporter};
use crate::backup::Backup;
use crate::join;
use crate::server::StartError;
use crate::settings::{Restore, Settings};
use tenure_core::config::{HomeRestore, SharedConfig};
use tenure_core::groups;
use tenure_core::machine::Machine;
use tenure_http::client::groups::GroupNetwork;
use tenure_rt::sync::watch;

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
    let dialer = join::dialer_with_key(&secrets, &settings.member, settings.require_keys)?;
    let report = status_reporter(wait_reason, |status| tracing::warn!("{status}"));
    let network = GroupNetwork::new(dialer, report);
    if saved.directory().is_home() {
        let mut restore = HomeRestore::new((saved, time), how.forget.clone());
        let shared = groups::restore_home(&network, &mut restore, &how.join).await;
        let shared = shared.map_err(StartError::RestoreAmongGroups)?;
        let state = backup.into_restored_machine(&genesis, Some(shared), &secrets)?;
        groups::check_restored_home(&restore, state.shared_config())
            .map_err(StartError::RestoreAmongGroups)?;
        return Ok((genesis, state));
    }
    if !how.forget.is_empty() {
        let reason =
            "--forget is for a backup of home: restore that first, and then this one with --join";
        return Err(StartError::RestoreAmongGroups(reason.to_owned()));
    }
    let shared = saved.for_restored_group(cluster);
    let state = backup.into_restored_machine(&genesis, Some(shared), &secrets)?;
    let registered =
        groups::register_restored_group(&network, &(saved, time), &genesis, &how.join).await;
    registered.map_err(StartError::RestoreAmongGroups)?;
    Ok((genesis, state))
}
