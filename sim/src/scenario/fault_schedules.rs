//! The lists of faults and client decisions, drawn before a run begins. An item can be removed
//! without changing anything else.

use super::{Fault, MS, NemesisKnobs, Plan, SECOND};
use crate::Nanos;
use crate::rand::Rand;
use serde::{Deserialize, Serialize};
use tenure_core::base::limits::MEMBERS_MAX;

/// A fault that the nemesis causes.
#[derive(Clone, Copy, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct PlannedFault {
    /// When the fault occurs. This moment also decides the random details: which server, for how
    /// long.
    pub at: Nanos,
    /// The kind of fault.
    pub trouble: Fault,
}

/// The moments at which a client decides what to do next. What it does depends on its state.
#[derive(Clone, Default, Deserialize, Eq, PartialEq, Serialize)]
pub struct DecisionSchedule(pub Vec<Nanos>);

impl std::fmt::Debug for DecisionSchedule {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{} wishes", self.0.len())
    }
}

impl Plan {
    /// Draws the lists that the options ask for.
    pub(super) fn draw_faults_and_decisions(&mut self, seed: u64) {
        self.faults = draw_faults(&self.nemesis, self.safety, seed);
        let closes = self.nemesis.closes_every;
        let holds = self.nemesis.holds_every;
        self.add_faults(Fault::CloseZone, closes, Rand::stream(seed, "closings"));
        self.add_faults(Fault::HoldRequests, holds, Rand::stream(seed, "holds"));
        let mut takers = Rand::stream(seed, "takers");
        if self.load.force_ppm > 0 {
            let often = takers.log_uniform(500, 30_000);
            self.load.force_ppm = if takers.chance(600_000) { often } else { 0 };
        }
        let end = self.client_drain_time();
        let wishes = |client| {
            let mut rand = Rand::nth_stream(seed, "wishes", client);
            let mut at = 200 * MS + rand.below(300 * MS);
            let mut wishes = Vec::new();
            while at < end {
                wishes.push(at);
                at += 1 + rand.exponential(self.load.think);
            }
            DecisionSchedule(wishes)
        };
        self.wishes = (0..self.load.clients).map(wishes).collect();
    }

    /// Draws the times of one kind of fault from its own stream, so the other faults stay the same.
    pub(super) fn add_faults(&mut self, trouble: Fault, every: Option<Nanos>, mut rand: Rand) {
        let Some(every) = every else {
            return;
        };
        let mut at = 500 * MS + rand.exponential(every);
        while at < self.safety {
            self.faults.push(PlannedFault { at, trouble });
            at += MS + rand.exponential(every);
        }
        self.faults.sort_by_key(|fault| fault.at);
    }

    /// Checks that a run can begin with this plan, which may come from a file.
    pub fn validate(&self) -> Result<(), String> {
        let rules = [
            (
                (1..=MEMBERS_MAX).contains(&self.servers),
                "a world has 1 to 9 servers",
            ),
            (self.liveness >= 4 * SECOND, "the end takes 4 s or more"),
            (self.load.keys > 0, "clients want at least one lock"),
            (
                self.wishes.len() == self.load.clients,
                "each client has a list of wishes",
            ),
            (
                self.bad_clock.is_none_or(|bad| bad < self.servers),
                "the bad clock is a server's",
            ),
            (
                self.faults.is_sorted_by_key(|fault| fault.at),
                "faults stand in the order of their times",
            ),
            (
                self.wishes.iter().all(|wishes| wishes.0.is_sorted()),
                "wishes stand in the order of their times",
            ),
        ];
        let broken = rules.iter().find(|(holds, _)| !holds);
        broken.map_or(Ok(()), |(_, rule)| Err((*rule).to_owned()))
    }

    /// When clients stop beginning new requests.
    pub const fn client_drain_time(&self) -> Nanos {
        self.safety + self.liveness / 4
    }
}

fn draw_faults(knobs: &NemesisKnobs, safety: Nanos, seed: u64) -> Vec<PlannedFault> {
    let mut faults = Vec::new();
    let total = knobs.troubles.iter().map(|(_, weight)| weight).sum();
    let Some(every) = knobs.every.filter(|_| total > 0) else {
        return faults;
    };
    let mut rand = Rand::stream(seed, "faults");
    let mut at = 500 * MS + rand.exponential(every);
    while at < safety {
        let mut roll = rand.below(total);
        for (trouble, weight) in &knobs.troubles {
            if roll < *weight {
                let trouble = *trouble;
                faults.push(PlannedFault { at, trouble });
                break;
            }
            roll -= weight;
        }
        at += MS + rand.exponential(every);
    }
    faults
}
