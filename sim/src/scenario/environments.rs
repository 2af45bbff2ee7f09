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

impl Plan {
    /// The plan of another scenario, in which clients share locks as teams share environments.
    pub(super) fn with_environments(seed: u64) -> Self {
        let mut rand = Rand::stream(seed, "environments");
        let mut plan = Self::draw(FAULTS[rand.index(FAULTS.len())], seed);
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
