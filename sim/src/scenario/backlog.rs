//! The scenario in which snapshots contain unfinished work (rule 42).

use super::{Fault, MS, Plan};
use crate::rand::Rand;

impl Plan {
    /// An entry handles one key, while many clients wait, and rights or limits change.
    pub(super) fn set_up_backlog(&mut self, rand: &mut Rand) {
        let troubles = [
            (Fault::ChangeRight, 6),
            (Fault::Drain, 2),
            (Fault::Crash, 2),
        ];
        self.set_faults(200 * MS, &troubles);
        self.nemesis.down_mean = 200 * MS;
        self.use_frequent_snapshots();
        self.host.limits.expiry_batch = Some(1);
        self.load.clients = 14;
        self.load.keys = 3;
        self.load.think = 200 * MS;
        self.load.wait_ppm = 950_000;
        if rand.chance(500_000) {
            self.users = 3;
            // These users are no operators.
            self.load.force_ppm = 0;
        } else {
            self.load.work_ppm = 700_000;
            self.host.limits.queue_items = Some(8);
            self.host.limits.search_steps = Some(2);
        }
    }
}
