//! The refusal in a zone that is not open.

use crate::base::feature_level::Level;
use crate::machine::Machine;
use crate::protocol::answer::Refusal;

impl Machine {
    /// Names the freeze of a restore while there is one, since that covers all zones of this group.
    pub(in crate::machine) fn closed_zone_refusal(&self) -> Refusal {
        let Some(until) = self
            .shared
            .frozen_until()
            .filter(|_| self.level >= Level::VERSION_0_5)
        else {
            return Refusal::ZoneClosed;
        };
        let left_ns = until.as_nanos().saturating_sub(self.stamp.as_nanos());
        Refusal::RestoreFreeze {
            left_ms: left_ns.div_ceil(1_000_000),
        }
    }
}
