//! A cluster that an earlier version has founded, and whose servers are upgraded one by one.

use super::{Plan, SECOND, Scenario};
use crate::Nanos;
use crate::rand::Rand;
use serde::{Deserialize, Serialize};
use tenure_core::base::feature_level::Level;

/// The scenarios whose faults are used.
const FAULTS: [Scenario; 8] = [
    Scenario::Swarm,
    Scenario::Swarm,
    Scenario::Lite,
    Scenario::Rights,
    Scenario::Members,
    Scenario::Backlog,
    Scenario::PowerCuts,
    Scenario::ColdFollower,
];

/// The highest level that each server supports, over time.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub struct UpgradeKnobs {
    first_level: u16,
    /// Those of one server are in the order of their times.
    upgrades: Vec<PlannedUpgrade>,
}

/// A server restarts with another program, or without `TENURE_MAX_LEVEL`.
#[derive(Clone, Copy, Debug, Deserialize, Serialize)]
struct PlannedUpgrade {
    server: usize,
    at: Nanos,
    level: u16,
}

impl UpgradeKnobs {
    /// The highest level of a server that starts at `now`.
    pub fn max_level(&self, server: usize, now: Nanos) -> Level {
        let mut upgrades = self.upgrades.iter();
        let last = upgrades.rfind(|upgrade| upgrade.server == server && upgrade.at <= now);
        let number = last.map_or(self.first_level, |upgrade| upgrade.level);
        Level::new(number).expect("a plan has known levels")
    }

    /// When a server restarts for an upgrade.
    pub fn restart_times(&self, server: usize) -> impl Iterator<Item = Nanos> {
        let upgrades = self.upgrades.iter();
        upgrades.filter_map(move |upgrade| (upgrade.server == server).then_some(upgrade.at))
    }

    /// Upgrades each server at a time of its own.
    fn add_round(
        &mut self,
        servers: usize,
        from: Nanos,
        until: Nanos,
        level: u16,
        rand: &mut Rand,
    ) {
        self.upgrades
            .extend((0..servers).map(|server| PlannedUpgrade {
                server,
                at: rand.range(from, until),
                level,
            }));
    }
}

impl Plan {
    /// In half of the seeds the cluster is held at a level in between, and in some of those until the end.
    pub(super) fn with_upgrades(seed: u64) -> Self {
        let mut rand = Rand::stream(seed, "upgrades");
        let faults = FAULTS[rand.index(FAULTS.len())];
        let mut plan = Self::draw_environments(faults, seed, &mut rand);
        if rand.chance(600_000) {
            plan.add_device_pool(&mut rand);
        }
        let latest = Level::LATEST.get();
        let first_level = Level::FIRST.get() + rand.below(u64::from(latest) - 1) as u16;
        let mut held_level = first_level + rand.below(u64::from(latest - first_level)) as u16;
        if plan.users > 0 {
            held_level = held_level.max(Level::IN_TIME.get()); // level 1 has no users
        }
        let mut knobs = UpgradeKnobs {
            first_level,
            upgrades: Vec::new(),
        };
        let middle = plan.safety / 2;
        let is_held = rand.chance(500_000);
        let level = if is_held { held_level } else { latest };
        knobs.add_round(plan.servers, 2 * SECOND, middle, level, &mut rand);
        if is_held && rand.chance(700_000) {
            knobs.add_round(plan.servers, middle + 1, plan.safety - 1, latest, &mut rand);
        }
        plan.host.upgrade = Some(knobs);
        plan
    }
}
