//! The checkers. Each one watches what the simulated world shows it, and reports a violated
//! property at once.
//!
//! They trust no server where the world itself has the evidence: what is chosen is computed from
//! the votes on the disk images, and what the log means from a machine of their own.

pub mod call_history;
pub mod checkers;
pub mod chosen_values;
pub mod dedup;
pub mod delivered_grants;
pub mod disk_usage;
pub mod leader_flapping;
pub mod leaderless_timeout;
pub mod lease_end;
pub mod lease_validity;
pub mod limit_permits;
pub mod linearizability;
pub mod lock_holders;
pub mod log_replay;
pub mod not_applied_replies;
pub mod orphaned_static_grants;
pub mod promises;
pub mod reads;
pub mod request_deadlines;
pub mod rights;
pub mod snapshots;
pub mod waiter_order;
pub mod work_items;

use crate::Nanos;

/// A violated property.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct Violation {
    /// The fixed name of the property. Mutants are told apart by it.
    pub property: &'static str,
    /// A description of what happened.
    pub detail: String,
    /// The true time of the violation.
    pub at: Nanos,
}

impl std::fmt::Display for Violation {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let (seconds, micros) = (self.at / 1_000_000_000, self.at % 1_000_000_000 / 1_000);
        write!(
            f,
            "{} at {seconds}.{micros:06} s: {}",
            self.property, self.detail
        )
    }
}

/// The violations found so far. The first one ends the run.
#[derive(Debug, Default)]
pub struct Violations {
    list: Vec<Violation>,
    /// The true time, for new violations.
    pub now: Nanos,
    /// How far agreed time may be ahead of true time. Zero while all clocks keep their
    /// specification; otherwise what one wrong clock can cause before the others outvote it.
    pub clock_slack: Nanos,
}

impl Violations {
    /// Records a violation.
    pub fn record(&mut self, property: &'static str, detail: String) {
        let at = self.now;
        self.list.push(Violation {
            property,
            detail,
            at,
        });
    }

    /// Records a violation if `holds` is false. `detail` is called only then.
    pub fn check(&mut self, holds: bool, property: &'static str, detail: impl FnOnce() -> String) {
        if !holds {
            self.record(property, detail());
        }
    }

    /// The first violation.
    pub fn first(&self) -> Option<&Violation> {
        self.list.first()
    }
}
