//! How many permissions, API keys, zones and bytes a configuration may have.

use super::{ChangeConflict, SharedConfig, codec};
use crate::base::feature_level::Level;
use crate::base::limits::{
    API_KEYS_MAX, CONFIG_CONTENT_BYTES_MAX, RULES_MAX, TRUST_RULES_MAX, ZONES_MAX,
};
use crate::base::time::ClusterTime;

/// A bound of the configuration, and how much of it is used.
#[derive(Clone, Copy, Debug)]
pub struct ConfigBound {
    /// What it counts, as documents and metrics name it.
    pub name: &'static str,
    /// The present count.
    pub used: usize,
    /// The highest count.
    pub max: usize,
    conflict: ChangeConflict,
}

impl SharedConfig {
    /// The bounds in a cluster of this level.
    pub fn bounds_at(&self, level: Level) -> [ConfigBound; 5] {
        let by_level = |since_level_6, before| {
            if level >= Level::VERSION_0_5 {
                since_level_6
            } else {
                before
            }
        };
        [
            ConfigBound {
                name: "permissions",
                used: self.rights.rules().len(),
                max: by_level(RULES_MAX, 256),
                conflict: ChangeConflict::Rules,
            },
            ConfigBound {
                name: "api_keys",
                used: self.rights.keys().len(),
                max: by_level(API_KEYS_MAX, 1024),
                conflict: ChangeConflict::ApiKeys,
            },
            ConfigBound {
                name: "zones",
                used: self.zones.len(),
                max: ZONES_MAX,
                conflict: ChangeConflict::Zones,
            },
            ConfigBound {
                name: "bytes",
                used: codec::hashed_bytes(self).len(),
                max: by_level(CONFIG_CONTENT_BYTES_MAX, 192 << 10),
                conflict: ChangeConflict::Full,
            },
            ConfigBound {
                name: "trust_rules",
                used: self.rights.trust_rules().len(),
                max: TRUST_RULES_MAX,
                conflict: ChangeConflict::TrustRules,
            },
        ]
    }

    fn check_bounds(&self, level: Level) -> Result<(), ChangeConflict> {
        let exceeded = self
            .bounds_at(level)
            .into_iter()
            .find(|bound| bound.used > bound.max);
        exceeded.map_or(Ok(()), |bound| Err(bound.conflict))
    }

    /// The level from which a group can copy the users and zones, if that is 6 or more.
    pub(crate) fn level_to_copy(&self) -> Option<Level> {
        if self.rights.needs_level_7() {
            return Some(Level::VERSION_0_6);
        }
        let is_plain = !self.rights.has_revised_key()
            && self.rights.trust_rules().is_empty()
            && self.check_bounds(Level::VERSION_0_4).is_ok();
        (!is_plain).then_some(Level::VERSION_0_5)
    }

    /// Checks the bounds after a change. Expired keys remain only so that their users learn of the expiry,
    /// and make room for a new one.
    pub(super) fn fit_to_bounds(
        &mut self,
        level: Level,
        now: ClusterTime,
    ) -> Result<(), ChangeConflict> {
        let checked = self.check_bounds(level);
        if checked != Err(ChangeConflict::ApiKeys) {
            return checked;
        }
        self.rights.remove_expired_keys(now);
        self.check_bounds(level)
    }
}
