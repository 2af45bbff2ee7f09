//! Chooses how to restore a backup, from the group that it belongs to and the operator's options.
//!
//! Zones can be spread over *groups*, each a cluster with its own log. The first group, *home*, manages
//! users and zone settings for all of them (`docs/operate/groups.md`). There are three procedures:
//!
//! - Without `--join` and `--forget`, the result is a cluster without groups. If the backup comes from
//!   a group, the operator must confirm this with `--alone`.
//! - Otherwise, a backup of home is updated with what the running groups know.
//! - A backup of any other group is restored as a new cluster, which home records in place of the old.

use super::Network;
use super::restorer::{check_restored_home, register_restored_group, restore_home};
use crate::base::feature_level::Level;
use crate::config::{ConfigAt, HomeRestore, ServerGroup, SharedConfig};
use crate::machine::Machine;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

/// Why other servers do not allow a restore, or must be asked. The text says what to do.
#[derive(Clone, Debug, Eq, PartialEq, thiserror::Error)]
#[error("the backup is not restored: {0}")]
pub struct RestoreRefusal(String);

impl RestoreRefusal {
    pub(super) const fn new(reason: String) -> Self {
        Self(reason)
    }
}

/// One attempt to restore a backup.
#[derive(Debug)]
pub struct RestoreAttempt {
    backup: ConfigAt,
    join: Vec<String>,
    is_alone: bool,
    home: HomeRestore,
    max_level: Level,
}

impl RestoreAttempt {
    /// Takes the configuration of the backup, and the operator's options:
    ///
    /// - `join` (`--join`): addresses of servers in groups that still run.
    /// - `forget` (`--forget`): names of lost groups, for which a restore of home does not wait.
    /// - `is_alone` (`--alone`): whether a group's backup may become a cluster without groups.
    pub fn new(backup: ConfigAt, join: &[String], forget: &[String], is_alone: bool) -> Self {
        Self {
            home: HomeRestore::new(backup.clone(), forget.to_vec()),
            backup,
            join: join.to_vec(),
            is_alone,
            max_level: Level::LATEST,
        }
    }

    /// Takes the operator's `--max-level`.
    #[must_use]
    pub const fn with_max_level(mut self, level: Level) -> Self {
        self.max_level = level;
        self
    }

    /// The groups for which a restore of home waits.
    pub fn unanswered_groups(&self) -> Vec<ServerGroup> {
        self.home.unanswered_groups()
    }

    /// Runs the restore, and returns the first state of the new cluster. It waits until the groups that
    /// it must ask have answered. `genesis` is the new cluster's initial configuration.
    ///
    /// `build` makes the state from the backup. It gets the configuration of the restored group, or
    /// `None` for a cluster without groups.
    pub async fn run<E: From<RestoreRefusal>>(
        &mut self,
        network: &impl Network,
        genesis: &SharedConfig,
        build: impl FnOnce(Option<SharedConfig>) -> Result<Machine, E>,
    ) -> Result<Machine, E> {
        // The directory lists the groups. It is empty in a cluster without groups.
        let directory = self.backup.0.directory();
        let forgets = !self.home.forgotten().is_empty();
        if self.join.is_empty() && !forgets {
            if directory.is_empty() || self.is_alone {
                return build(None);
            }
            return Err(RestoreRefusal(format!(
                "it is the backup of group {}: add --join with a server of a group that runs, or, if none does, --forget or --alone (docs/operate/groups.md)",
                directory.name_of(directory.own_group())
            )).into());
        }
        if directory.is_home() {
            let shared = restore_home(network, &mut self.home, &self.join, self.max_level).await;
            let state = build(Some(shared.map_err(RestoreRefusal)?))?;
            check_restored_home(&self.home, state.shared_config()).map_err(RestoreRefusal)?;
            return Ok(state);
        }
        if forgets {
            let reason = "--forget is for a backup of home: restore that first, and then this one with --join";
            return Err(RestoreRefusal(reason.into()).into());
        }
        // Build the state first: home must not record a cluster that then fails to start.
        let state = build(Some(self.backup.0.for_restored_group(genesis.cluster())))?;
        let registered =
            register_restored_group(network, &self.backup, genesis, &self.join, self.max_level)
                .await;
        registered.map_err(RestoreRefusal)?;
        Ok(state)
    }
}
