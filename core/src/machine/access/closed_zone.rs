//! The refusal in a zone that is not open.

use crate::base::feature_level::Level;
use crate::base::ids::ZoneId;
use crate::config::Access;
use crate::machine::Machine;
use crate::protocol::answer::Refusal;

impl Machine {
    /// Names the freeze of a restore if the zone opens when that ends.
    pub(in crate::machine) fn closed_zone_refusal(&self, zone: ZoneId) -> Refusal {
        let Some(until) = self
            .shared
            .frozen_until()
            .filter(|_| self.level >= Level::VERSION_0_5)
            .filter(|_| self.shared.configured_access(zone) == Access::Open)
        else {
            return Refusal::ZoneClosed;
        };
        let left_ns = until.as_nanos().saturating_sub(self.stamp.as_nanos());
        Refusal::RestoreFreeze {
            left_ms: left_ns.div_ceil(1_000_000),
        }
    }
}
