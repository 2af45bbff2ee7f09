//! The history on disk, under the faults of another scenario.

use super::{Plan, Scenario};
use crate::rand::Rand;
use serde::{Deserialize, Serialize};

/// The scenarios whose faults are used.
const FAULTS: [Scenario; 7] = [
    Scenario::ColdFollower,
    Scenario::Members,
    Scenario::Roles,
    Scenario::PowerCuts,
    Scenario::LaggingCandidate,
    Scenario::Outage,
    Scenario::Pauses,
];

/// The faults of the history on disk.
#[derive(Clone, Copy, Debug, Deserialize, Serialize)]
pub struct HistoryKnobs {
    /// How often a batch is dropped, or a snapshot does not wait for the commit, in parts of a million.
    pub drop_ppm: u64,
    /// How often a start finds the folder empty, or a file in it changed, in parts of a million.
    pub damage_ppm: u64,
    /// Whether an operator shortens the history, and turns it off and on.
    pub changes_retention: bool,
    /// Whether the questions are about periods instead of moments.
    #[serde(default)]
    pub asks_about_periods: bool,
}

impl Plan {
    /// The plan of another scenario, in which the servers keep a history and are asked about it.
    pub(super) fn with_history(seed: u64) -> Self {
        let mut rand = Rand::stream(seed, "history knobs");
        let mut plan = Self::draw(FAULTS[rand.index(FAULTS.len())], seed);
        if rand.chance(700_000) {
            plan.use_frequent_snapshots();
        }
        if rand.chance(250_000) {
            plan.load.work_ppm = 300_000;
            plan.host.limits.queue_items = Some(8);
        }
        plan.keep_history(HistoryKnobs::draw(&mut rand));
        plan
    }

    /// The same with clients that close locks. Only `Rights` has users.
    pub(super) fn with_closures(seed: u64) -> Self {
        let mut rand = Rand::stream(seed, "closures");
        let faults = FAULTS.get(rand.index(FAULTS.len() + 3));
        let mut plan =
            Self::draw_environments(*faults.unwrap_or(&Scenario::Rights), seed, &mut rand);
        plan.use_frequent_snapshots();
        plan.set_pool_load(rand.range(200_000, 400_000));
        plan.load.delay_ppm = 300_000;
        plan.load.sets_two_taints = true;
        plan.load.passes_gates = true;
        // The refusals at many locks do not fit into the rows of a minute.
        plan.load.keys = if rand.chance(200_000) {
            60
        } else {
            rand.range(3, 6) as usize
        };
        plan.keep_history(HistoryKnobs {
            asks_about_periods: true,
            ..HistoryKnobs::draw(&mut rand)
        });
        plan
    }

    const fn keep_history(&mut self, knobs: HistoryKnobs) {
        // No event tells the checkers when a later entry frees the locks of a closed session.
        self.host.limits.expiry_batch = None;
        self.host.history = Some(knobs);
    }
}

impl HistoryKnobs {
    fn draw(rand: &mut Rand) -> Self {
        let is_faulty = u64::from(rand.chance(500_000));
        Self {
            drop_ppm: is_faulty * rand.log_uniform(2_000, 100_000),
            damage_ppm: is_faulty * 300_000,
            changes_retention: rand.chance(200_000),
            asks_about_periods: false,
        }
    }
}
