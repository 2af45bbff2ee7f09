//! The scenario in which a server fails again while it recovers.

use super::{Fault, MS, Plan};
use crate::rand::Rand;

impl Plan {
    /// Either power fails in one write after another, or disks return to an older state.
    pub(super) fn set_up_second_failures(&mut self, rand: &mut Rand) {
        self.nemesis.down_mean = 30 * MS;
        if rand.chance(500_000) {
            self.set_faults(400 * MS, &[(Fault::PowerCutsInWrites, 1)]);
            // Groups then have several records.
            self.host.sync_mean = 10 * MS;
        } else {
            self.set_faults(200 * MS, &[(Fault::SetBackAndRestart, 1)]);
            self.servers = if rand.chance(500_000) { 3 } else { 5 };
            self.host.dated = true;
        }
    }
}
