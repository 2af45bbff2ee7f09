//! Scenarios about users: queues, old answers and rights.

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
        (load.many_ppm, load.modes_ppm, load.delay_ppm) = (0, 0, 0);
        (load.convert_ppm, load.reenter_ppm) = (0, 0);
        self.lines = true;
    }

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

    /// Clients keep their leases for long and renew them for other times, push items and change
    /// limits, while their requests wait in balancers and at paused servers.
    pub(super) fn set_up_late_requests(&mut self, rand: &mut Rand) {
        let troubles = [
            (Fault::HoldRequests, 12),
            (Fault::HoldRequestsLong, 3),
            (Fault::PauseLong, 2),
            (Fault::Pause, 3),
            (Fault::CrashLeader, 1),
        ];
        self.set_faults(3 * SECOND, &troubles);
        self.safety = 160 * SECOND;
        self.host.limits.queue_items = Some(rand.range(4, 16) as usize);
        let load = &mut self.load;
        load.clients = 6;
        load.keys = rand.range(3, 8) as usize;
        load.think = SECOND;
        load.hold = 4 * SECOND;
        load.timeout = 300 * MS;
        load.renew_ppm = 600_000;
        load.work_ppm = 400_000;
    }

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
}
