//! The scenarios in which requests reach the servers late.

use super::{Fault, MS, Plan, SECOND, Scenario};
use crate::Nanos;
use crate::rand::Rand;

/// How long clients are active between two idle times.
const BURST: Nanos = 2 * SECOND;
/// The time from one burst to the next. Keys are forgotten after a multiple of it, so the entries for
/// that are in bursts too.
const BURST_PERIOD: Nanos = 20 * SECOND;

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

    /// The same faults, but most held requests arrive when the last entry is seconds old.
    pub(super) fn with_idle_times(seed: u64) -> Self {
        let mut plan = Self::draw(Scenario::LateRequests, seed);
        for decisions in &mut plan.wishes {
            decisions.0.retain(|at| at % BURST_PERIOD < BURST);
        }
        let load = &mut plan.load;
        load.hold = 200 * MS;
        // Keep-alives, renewals and waits would fill the idle times.
        load.ttl_ms = (50_000, 60_000);
        load.renew_ppm = 0;
        load.wait_ppm = 0;
        load.work_ppm = 0;
        load.duplicate_ppm = 800_000;
        plan
    }
}
