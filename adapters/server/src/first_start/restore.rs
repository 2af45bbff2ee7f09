//! The first state of a server that restores a backup.

use super::host_check::check_hosts;
use super::{
    BootstrapListeners, FOUNDER, create_data_dir, existing_token_key, random_bytes,
    random_incarnation, single_member_config, status_reporter,
};
use crate::backup::Backup;
use crate::data_dir::open::read_full_state;
use crate::join;
use crate::server::StartError;
use crate::settings::{Restore, Settings};
use std::path::Path;
use std::time::Duration;
use tenure_core::base::feature_level::Level;
use tenure_core::base::ids::{ClusterId, Seed};
use tenure_core::config::{Member, SharedConfig};
use tenure_core::groups::{HostCheck, RestoreAttempt};
use tenure_core::machine::Machine;
use tenure_disk::DiskOpener;
use tenure_http::client::groups::GroupNetwork;

/// The first configuration and state of a new cluster, from a backup. The operator must provide a
/// token key: with a new one that was made by mistake, no API key would work.
pub(super) async fn restore_from_backup(
    settings: &Settings,
    how: &Restore,
    lobby: &BootstrapListeners<'_>,
) -> Result<(SharedConfig, Machine), StartError> {
    let backup = Backup::read(&how.file)?;
    let no_key = || StartError::RestoreWithoutKey(settings.token_key.path().to_owned());
    let secrets = existing_token_key(settings)?.ok_or_else(no_key)?;
    let cluster = backup.header().cluster.successor(random_bytes()?);
    let genesis = single_member_config(cluster, &settings.member)?;
    let dialer = join::dialer_with_key(&secrets, &settings.member, settings.require_keys)?;
    let config = backup.config();
    lobby.restores.send_replace(Some(config.0.cluster()));
    let joins_groups = !how.join.is_empty();
    let checks = HostCheck::all(
        &config.0,
        &settings.member,
        &settings.other_hosts,
        joins_groups,
    );
    check_hosts(&dialer, checks).await?;
    let report = status_reporter(lobby.wait_reason, |status| tracing::warn!("{status}"));
    let network = GroupNetwork::new(dialer, report);
    let mut losses = backup.restore_loss_warnings();
    losses.extend(backup.token_key_change_warning(&secrets));
    let mut attempt = RestoreAttempt::new(config, &how.join, &how.forget, how.is_alone)
        .with_max_level(settings.max_level);
    let build = |groups| Ok(backup.into_restored_machine(&genesis, groups, how.freeze)?);
    let state = attempt.run::<StartError>(&network, &genesis, build).await?;
    for loss in losses {
        tracing::warn!(%loss, "a backup is restored");
    }
    match state.shared_config().frozen_until() {
        Some(until) => tracing::warn!(
            seconds = until.since(state.stamp()).as_secs(),
            "the restored cluster grants nothing until its freeze ends: `tenure config show` has the time left"
        ),
        None => tracing::warn!(
            "restored without --freeze: a lock can get two holders, since leases from after the backup may still \
             run, for up to 30 days. Unless they have ended, stop this server, and restore again with --freeze and \
             the longest ttl in use"
        ),
    }
    Ok((genesis, state))
}

/// Restores a backup into the empty directory `dir`, and reads that as a start would. No server runs, and
/// the ID of the cluster replaces no other one.
///
/// # Errors
///
/// A real restore would fail too, or the directory has no room.
pub fn rehearse_restore(backup: Backup, dir: &Path) -> Result<(), StartError> {
    let genesis = single_member_config(ClusterId(random_bytes()?), &Member::default())?;
    let state = backup.into_restored_machine(&genesis, None, Duration::ZERO)?;
    create_data_dir(
        dir,
        FOUNDER,
        random_incarnation()?,
        &genesis,
        Some(state),
        Level::LATEST,
    )?;
    let seed = Seed::new(u64::from_le_bytes(random_bytes()?));
    read_full_state(DiskOpener::begin_reading(dir)?, seed)?;
    Ok(())
}
