//! Owners, adoption, minimum times, taints and rates, under the faults of another scenario.

use super::{Plan, Scenario};
use crate::rand::Rand;

/// The scenarios whose faults are used. In `Backlog` a review of taints takes many entries.
const FAULTS: [Scenario; 10] = [
    Scenario::Swarm,
    Scenario::Swarm,
    Scenario::Backlog,
    Scenario::Backlog,
    Scenario::Tiny,
    Scenario::ColdFollower,
    Scenario::Crowd,
    Scenario::Members,
    Scenario::PowerCuts,
    Scenario::Rights,
];

/// The same for pools. `Lite` gets a pool with more locks than a claim can name.
const POOL_FAULTS: [Scenario; 8] = [
    Scenario::Lite,
    Scenario::Swarm,
    Scenario::Swarm,
    Scenario::Backlog,
    Scenario::Tiny,
    Scenario::ColdFollower,
    Scenario::PowerCuts,
    Scenario::Rights,
];
const LARGE_POOL: usize = 80;

impl Plan {
    /// The plan of another scenario, in which clients share locks as teams share environments.
    pub(super) fn with_environments(seed: u64) -> Self {
        let mut rand = Rand::stream(seed, "environments");
        Self::draw_environments(FAULTS[rand.index(FAULTS.len())], seed, &mut rand)
    }

    /// The same, and the locks also form a pool.
    pub(super) fn with_pools(seed: u64) -> Self {
        let mut rand = Rand::stream(seed, "pools");
        let faults = POOL_FAULTS[rand.index(POOL_FAULTS.len())];
        let mut plan = Self::draw_environments(faults, seed, &mut rand);
        plan.set_pool_load(rand.range(300_000, 600_000));
        plan.load.asks_again = rand.chance(700_000);
        plan.load.keys = match faults {
            Scenario::Lite => LARGE_POOL,
            _ => rand.range(3, 6) as usize,
        };
        // A lock that is shared by permits refuses a claim for the whole pool.
        if rand.chance(800_000) {
            plan.load.modes_ppm = 0;
        }
        plan
    }

    /// The same, and the pool has more devices than its claims name.
    pub(super) fn with_devices(seed: u64) -> Self {
        let mut rand = Rand::stream(seed, "devices");
        let mut plan = Self::with_pools(seed);
        plan.load.sends_selectors = true;
        plan.load.keys = rand.range(4, 8) as usize;
        // Fewer taints leave more claims waiting for holders.
        plan.load.environment_ppm /= rand.range(2, 8);
        plan
    }

    /// Claims and bookings of users who sign in.
    pub(super) fn with_sign_in(seed: u64) -> Self {
        let mut rand = Rand::stream(seed, "sign-in");
        let mut plan = Self::draw_environments(Scenario::Rights, seed, &mut rand);
        plan.signs_in = true;
        plan.add_device_pool(&mut rand);
        plan
    }

    /// Makes the locks a small pool, whose claims keep their selectors.
    pub(super) fn add_device_pool(&mut self, rand: &mut Rand) {
        self.set_pool_load(rand.range(200_000, 600_000));
        self.load.sends_selectors = true;
        self.load.keys = 4;
        self.load.modes_ppm = 0;
        self.load.environment_ppm /= 4;
    }

    pub(super) fn draw_environments(faults: Scenario, seed: u64, rand: &mut Rand) -> Self {
        let mut plan = Self::draw(faults, seed);
        let load = &mut plan.load;
        load.environment_ppm = rand.range(150_000, 400_000);
        load.wait_ppm = load.wait_ppm.max(600_000);
        // Only a shared lock could be granted twice to an owner.
        load.shared_ppm = rand.range(200_000, 700_000);
        load.hang_up_ppm = load.hang_up_ppm.max(50_000);
        if !plan.lines {
            load.convert_ppm = load.convert_ppm.max(100_000);
        }
        // Users may neither set limits nor take locks from others.
        if plan.users == 0 {
            load.force_ppm = load.force_ppm.max(10_000);
        }
        if plan.users == 0 && !plan.lines && rand.chance(500_000) {
            load.work_ppm = 600_000;
            plan.host.limits.queue_items = Some(8);
        }
        plan
    }
}
