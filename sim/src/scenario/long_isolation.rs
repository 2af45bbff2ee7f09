//! The scenario in which servers are disconnected for longer than answers are remembered.

use super::{Fault, MS, Plan, SECOND};
use crate::rand::Rand;

impl Plan {
    /// One server after another is disconnected for longer than answers are remembered, while
    /// clients send it requests.
    pub(super) fn set_up_long_isolation(&mut self, rand: &mut Rand) {
        let troubles = [
            (Fault::Isolate, 3),
            (Fault::IsolateLeader, 1),
            (Fault::Crash, 1),
            (Fault::Mend, 2),
        ];
        self.set_faults(40 * SECOND, &troubles);
        self.safety = 160 * SECOND;
        let load = &mut self.load;
        load.clients = 6;
        load.keys = rand.range(1, 3) as usize;
        load.think = SECOND;
        load.hold = 500 * MS;
        load.duplicate_ppm = 200_000;
        load.hang_up_ppm = 50_000;
        load.vanish_ppm = 400_000;
        load.renew_ppm = 300_000;
    }
}
