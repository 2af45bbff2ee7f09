//! Limits and work queues, under the faults of another scenario.

use super::{Plan, Scenario};
use crate::rand::Rand;

/// The scenarios whose faults are used besides those of the swarm.
const FAULTS: [Scenario; 8] = [
    Scenario::Tiny,
    Scenario::ColdFollower,
    Scenario::Crowd,
    Scenario::Members,
    Scenario::Roles,
    Scenario::PowerCuts,
    Scenario::Pauses,
    Scenario::LaggingCandidate,
];

impl Plan {
    /// The plan of another scenario, in which clients also use limits and work queues.
    pub(super) fn with_limits_and_queues(seed: u64) -> Self {
        let mut rand = Rand::stream(seed, "work");
        let faults = FAULTS.get(rand.index(2 * FAULTS.len()));
        let mut plan = Self::draw(*faults.unwrap_or(&Scenario::Swarm), seed);
        plan.load.work_ppm = rand.range(300_000, 800_000);
        // Workers must be able to empty the queues after the faults.
        plan.host.limits.queue_items = Some(rand.range(4, 16) as usize);
        plan
    }
}
