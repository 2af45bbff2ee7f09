//! Chooses among the restores: of a cluster without groups, of home, and of another group.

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
    /// Takes the configuration of the backup, and the operator's `--join`, `--forget` and `--alone`.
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

    /// Returns the first state of the new cluster `genesis`. `build` makes it from the backup, for one of
    /// the groups in the given configuration, or without groups.
    pub async fn run<E: From<RestoreRefusal>>(
        &mut self,
        network: &impl Network,
        genesis: &SharedConfig,
        build: impl FnOnce(Option<SharedConfig>) -> Result<Machine, E>,
    ) -> Result<Machine, E> {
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
        // Home must not record a cluster that then fails to start.
        let state = build(Some(self.backup.0.for_restored_group(genesis.cluster())))?;
        let registered =
            register_restored_group(network, &self.backup, genesis, &self.join, self.max_level)
                .await;
        registered.map_err(RestoreRefusal)?;
        Ok(state)
    }
}
