//! The scenario in which requests come one at a time (rule 56).

use super::{Fault, MS, Plan, SECOND};
use crate::rand::Rand;

impl Plan {
    /// One or two quick clients use servers with ordinary disks, whose nodes wait for their syncs.
    /// Meanwhile servers fail, and disks become slow.
    pub(super) fn set_up_serial_load(&mut self, rand: &mut Rand) {
        let troubles = [
            (Fault::Crash, 2),
            (Fault::CrashLeader, 1),
            (Fault::PowerCut, 1),
            (Fault::SlowDisk, 2),
            (Fault::Isolate, 1),
            (Fault::HandOver, 1),
            (Fault::Mend, 3),
        ];
        self.servers = if rand.chance(750_000) { 3 } else { 5 };
        self.safety = 5 * SECOND;
        self.set_faults(SECOND, &troubles);
        self.nemesis.down_mean = 200 * MS;
        self.nemesis.stall_mean = 300 * MS;
        self.net.delay_mean = 20_000;
        self.host.disk_blocks = true;
        self.host.sync_min = 200_000;
        self.host.sync_mean = 30_000;
        let load = &mut self.load;
        load.clients = if rand.chance(750_000) { 1 } else { 2 };
        load.think = MS;
        load.hold = MS / 4;
        // Each of these would end a streak.
        load.read_ppm = 0;
        load.wait_ppm = 0;
        load.delay_ppm = 0;
        load.forget_ppm = 0;
        load.duplicate_ppm = 1_000;
        load.hang_up_ppm = 1_000;
        load.crash_ppm = 0;
    }
}
