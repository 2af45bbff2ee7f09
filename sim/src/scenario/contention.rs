//! The scenario in which many clients wait for few locks.

use super::{Fault, MS, Plan, SECOND};
use crate::rand::Rand;

impl Plan {
    /// All clients want one or two locks, wait for them and disconnect, while servers crash or are
    /// drained.
    pub(super) fn set_up_contention(&mut self, rand: &mut Rand) {
        let troubles = [
            (Fault::Crash, 2),
            (Fault::CrashLeader, 2),
            (Fault::Isolate, 1),
            (Fault::Drain, 1),
            (Fault::Mend, 2),
        ];
        self.set_faults(rand.log_uniform(SECOND, 4 * SECOND), &troubles);
        self.nemesis.down_mean = SECOND;
        let load = &mut self.load;
        load.clients = rand.range(20, 40) as usize;
        load.keys = rand.range(1, 2) as usize;
        load.think = 400 * MS;
        load.hold = rand.log_uniform(5 * MS, 60 * MS);
        load.wait_ppm = 950_000;
        load.shared_ppm = rand.range(0, 300_000);
        load.read_ppm = 50_000;
        load.hang_up_ppm = rand.log_uniform(10_000, 300_000);
        load.crash_ppm = 5_000;
        load.asks_again = true;
        (load.many_ppm, load.modes_ppm, load.delay_ppm) = (0, 0, 0);
        (load.convert_ppm, load.reenter_ppm) = (0, 0);
        self.lines = true;
    }
}
