//! In some seeds a node takes time where the real one does: for its work, and for the sync of a fast
//! disk. In the others it takes none, which allows orders of events that a faster machine would have.

use super::{HostKnobs, Plan, Scenario};
use crate::Nanos;
use crate::rand::Rand;

/// The time of a unit of work on a real machine: usually, and if no record is in the cache.
const REAL_PRICES: (Nanos, Nanos) = (25, 100);
/// Simulated states are small. At this price their rounds take as long as those of large ones, and a
/// server can hardly keep up.
const PRICE_MAX: Nanos = 5_000;
/// With this mean of the random time of a sync, the host counts a disk as fast.
const FAST_SYNC: Nanos = 20_000;
/// A node that waits for a sync in each round takes at least so many inputs in one, or it could not
/// keep up. The real host takes hundreds.
const INPUTS_MIN: usize = 16;

impl Plan {
    /// Other scenarios than the swarm check times during their faults, so they get only real prices.
    pub(super) fn draw_processing_times(&mut self, scenario: Scenario, seed: u64) {
        let mut rand = Rand::stream(seed, "costs");
        if !rand.chance(200_000) {
            return;
        }
        let host = &mut self.host;
        let is_swarm = scenario == Scenario::Swarm;
        let most = if is_swarm { PRICE_MAX } else { REAL_PRICES.1 };
        host.work_price = rand.log_uniform(REAL_PRICES.0, most);
        host.disk_blocks = true;
        host.inputs_max = host.inputs_max.max(INPUTS_MIN);
        if is_swarm && rand.chance(500_000) {
            host.sync_mean = FAST_SYNC;
        }
    }
}

impl HostKnobs {
    /// A higher price than a real one is a fault, and ends with the others.
    pub fn reset_work_cost(&mut self) {
        self.work_price = self.work_price.min(REAL_PRICES.1);
    }
}
