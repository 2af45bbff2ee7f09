//! The freeze with which a restored cluster waits for the leases that the lost one granted after its backup.
//!
//! It covers all zones of this group, also those that are created meanwhile, since the lost cluster may have
//! had them. It is apart from the states of the zones, which home keeps and would overwrite. It needs no
//! level: a restored cluster refuses older programs from its start, and other groups are not told of it.

use super::{Access, Change, SharedConfig};
use crate::base::ids::{Slot, ZoneId};
use crate::base::time::ClusterTime;

impl Change {
    /// Ends the freeze of a restore. No zone can have this name. Groups of earlier versions read the past
    /// changes of home, and would fail on a new variant.
    pub fn end_of_freeze() -> Self {
        Self::Access {
            name: "*".into(),
            access: Access::Open,
        }
    }
}

impl SharedConfig {
    /// The agreed time at which the freeze of a restore ends, while there is one.
    pub const fn frozen_until(&self) -> Option<ClusterTime> {
        self.frozen_until
    }

    /// What the clients of a zone may begin.
    pub fn access(&self, zone: ZoneId) -> Access {
        match self.frozen_until.is_some() && self.directory.owns(zone) {
            true => Access::Frozen,
            false => self.configured_access(zone),
        }
    }

    pub(crate) fn with_freeze(&self, frozen_until: Option<ClusterTime>) -> Self {
        Self {
            frozen_until,
            ..self.clone()
        }
    }

    /// The configuration after the freeze has run out in the entry of slot `at`, if it has.
    pub(crate) fn after_freeze_timeout(&self, at: Slot, stamp: ClusterTime) -> Option<Self> {
        self.frozen_until.filter(|until| *until <= stamp)?;
        let change = Change::end_of_freeze();
        let open = self.with_freeze(None);
        Some(open.with_change_recorded(self.version(), at, stamp, "restore", change))
    }
}
