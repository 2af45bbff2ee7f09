//! The versions of a snapshot's content, each named for what it adds.
//!
//! What a release wrote can still be read. Any change of the format gets a new version, and so does each level: an
//! older `tenure snapshot save` keeps a backup of an unknown version, but takes an unknown level for damage.

use crate::base::feature_level::Level;
use crate::machine::Machine;

/// The version of the first release, which a cluster at the first level writes.
pub(super) const VERSION_OF_FIRST_LEVEL: u16 = 10;
/// Adds the level, users, and the servers of waiting clients.
pub(super) const VERSION_WITH_USERS: u16 = 11;
/// Adds the tables of limits and items.
pub(super) const VERSION_WITH_ITEMS: u16 = 12;
/// Adds the time of day, the numbers of renewals, what the searches for channels remember, and a pass over the
/// waiting claims.
pub(super) const VERSION_WITH_TIME_OF_DAY: u16 = 13;
/// Adds owners, rates, and the taints of waiting claims.
pub(super) const VERSION_WITH_OWNERS: u16 = 14;
/// Adds the counts of claims, and recent refusals.
pub(super) const VERSION_WITH_COUNTS: u16 = 15;
/// Adds claims for pools, and waiting bookings.
pub(super) const VERSION_WITH_POOLS: u16 = 16;
/// Adds the arrival of grants, and passes over only some devices, some claims, or the earlier claims of a user.
pub(super) const VERSION_WITH_ARRIVALS: u16 = 17;
/// The newest version.
pub(super) const VERSION: u16 = VERSION_WITH_ARRIVALS;

/// The version in which a machine is written.
pub(super) fn format_version(machine: &Machine) -> u16 {
    if machine.level == Level::FIRST {
        VERSION_OF_FIRST_LEVEL
    } else if machine.level >= Level::VERSION_0_6 {
        VERSION_WITH_ARRIVALS
    } else if machine.level == Level::VERSION_0_5 {
        VERSION_WITH_POOLS
    } else if machine.level == Level::VERSION_0_4 {
        VERSION_WITH_COUNTS
    } else if machine.level == Level::VERSION_0_3 {
        VERSION_WITH_OWNERS
    } else if machine.level == Level::SENDER_TIME {
        VERSION_WITH_TIME_OF_DAY
    } else if machine.limit_store.len() + machine.items.len() == 0 {
        VERSION_WITH_USERS
    } else {
        VERSION_WITH_ITEMS
    }
}
