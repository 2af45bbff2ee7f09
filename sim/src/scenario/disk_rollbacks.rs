//! The scenario in which disks return to an older state or are damaged.

use super::{Fault, MS, Plan, SECOND};
use crate::rand::Rand;

impl Plan {
    /// Disks return to an older state or are damaged, while servers crash and leaders are
    /// disconnected.
    pub(super) fn set_up_disk_rollbacks(&mut self, rand: &mut Rand) {
        let troubles = [
            (Fault::SetBack, 6),
            (Fault::Damage, 2),
            (Fault::Crash, 2),
            (Fault::CrashLeader, 1),
            (Fault::IsolateLeader, 2),
            (Fault::Isolate, 1),
            (Fault::Mend, 3),
        ];
        self.set_faults(rand.log_uniform(300 * MS, SECOND), &troubles);
        self.servers = if rand.chance(500_000) { 3 } else { 5 };
        self.host.dated = true;
        self.nemesis.down_mean = 200 * MS;
    }
}
