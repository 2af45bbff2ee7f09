//! The level of the cluster. Some checks and requests apply only from a level on.

use super::LogReplay;
use tenure_core::base::feature_level::Level;

impl LogReplay {
    /// The level at the last entry.
    pub fn level(&self) -> Level {
        self.machine.level()
    }

    /// Whether the cluster has this level, or will be founded with it.
    pub fn has_reached(&self, level: Level) -> bool {
        self.first_level.max(self.level()) >= level
    }

    /// The level of the servers before any upgrade.
    pub const fn first_level(&self) -> Level {
        self.first_level
    }

    /// Whether taints would affect every claim. They ignore one that began to wait below level 4, which is left
    /// to the tests of `core`.
    pub fn can_check_taints(&self) -> bool {
        let mut claims = self.tickets.values();
        self.has_reached(Level::VERSION_0_3)
            && claims.all(|claim| claim.level >= Level::VERSION_0_3)
    }
}
