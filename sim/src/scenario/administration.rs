//! An admin removes users and keys, and changes every setting, while claims wait.

use super::{Plan, Scenario};
use crate::rand::Rand;

/// The scenarios whose faults are used. In `Backlog` the effect of a change takes many entries.
const FAULTS: [Scenario; 8] = [
    Scenario::Swarm,
    Scenario::Swarm,
    Scenario::Swarm,
    Scenario::Rights,
    Scenario::Members,
    Scenario::Tiny,
    Scenario::Backlog,
    Scenario::ColdFollower,
];

impl Plan {
    pub(super) fn with_administration(seed: u64) -> Self {
        let mut rand = Rand::stream(seed, "administration");
        let faults = FAULTS[rand.index(FAULTS.len())];
        let mut plan = Self::draw_environments(faults, seed, &mut rand);
        plan.changes_settings = true;
        plan.users = rand.range(2, 4) as usize;
        plan.signs_in = rand.chance(300_000);
        plan.delegates = !plan.signs_in && rand.chance(400_000);
        plan.add_device_pool(&mut rand);
        // These users are no operators.
        plan.load.force_ppm = 0;
        plan.load.work_ppm = 0;
        plan
    }
}
