//! The scenarios in which the rights of users change.

use super::{Fault, MS, Plan, SECOND};
use crate::rand::Rand;

impl Plan {
    /// An operator gives and removes rights, while some servers are disconnected and learn of it
    /// late.
    pub(super) fn set_up_rights_changes(&mut self, rand: &mut Rand) {
        let troubles = [
            (Fault::ChangeRight, 8),
            (Fault::Isolate, 2),
            (Fault::IsolateLeader, 1),
            (Fault::Crash, 2),
            (Fault::Mend, 2),
        ];
        self.set_faults(rand.log_uniform(300 * MS, 3 * SECOND), &troubles);
        self.users = rand.range(2, 4) as usize;
        self.safety = 40 * SECOND;
        let load = &mut self.load;
        load.clients = 6;
        load.keys = rand.range(2, 4) as usize;
        load.think = 300 * MS;
        // These users are no operators.
        load.force_ppm = 0;
    }

    /// Links stall so briefly that a follower does not know that it lacks the latest rights.
    pub(super) fn set_up_late_rights(&mut self, rand: &mut Rand) {
        self.set_faults(20 * MS, &[(Fault::Clog, 5), (Fault::ChangeRight, 1)]);
        self.nemesis.stall_mean = 50 * MS;
        self.users = rand.range(8, 20) as usize;
        let load = &mut self.load;
        load.clients = self.users;
        load.keys = 2;
        load.think = 200 * MS;
        load.timeout = 50 * MS;
        load.force_ppm = 0;
    }
}
