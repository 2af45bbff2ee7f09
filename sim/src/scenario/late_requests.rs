//! The scenario in which requests reach the servers late.

use super::{Fault, MS, Plan, SECOND};
use crate::rand::Rand;

impl Plan {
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
}
