//! The checkers. Each one watches what the simulated world shows it, and reports a violated
//! property at once.
//!
//! They trust no server where the world itself has the evidence: what is chosen is computed from
//! the votes on the disk images, and what the log means from a machine of their own.

pub mod call_history;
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
use crate::run::coverage::{Mark, Marks};
use crate::scenario::HostKnobs;
use crate::server::{genesis_config, node_id};
use call_history::CallHistory;
use chosen_values::VoteChecker;
use disk_usage::DiskUsageChecker;
use leader_flapping::PlacementChecker;
use leaderless_timeout::OpenRequests;
use lease_validity::LeaseValidityChecker;
use log_replay::LogReplay;
use promises::PromiseChecker;
use tenure_core::base::feature_level::Level;
use tenure_core::base::ids::SnapshotId;
use tenure_core::machine::Machine;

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
        let seconds = self.at / 1_000_000_000;
        let micros = self.at % 1_000_000_000 / 1_000;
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

/// All checkers, and the violations that they found.
#[derive(Debug)]
pub struct Checkers {
    /// The violations found so far.
    pub errors: Violations,
    /// The votes on the disks, and what is chosen by them.
    pub votes: VoteChecker,
    /// What each server promised, and what its disk remembers.
    pub promises: Vec<PromiseChecker>,
    /// What each server keeps on its disk.
    pub usage: Vec<DiskUsageChecker>,
    /// What the log means, and the checks that follow from it.
    pub replay: LogReplay,
    /// The servers to which the leadership was moved.
    pub placement: PlacementChecker,
    /// What clients believe to hold.
    pub validity: LeaseValidityChecker,
    /// The calls of clients and their answers.
    pub calls: CallHistory,
    /// The requests that each server has not answered.
    pub open_requests: OpenRequests,
}

impl Checkers {
    /// The checkers of a cluster with so many servers, before the first event.
    pub fn new(servers: usize, knobs: &HostKnobs) -> Self {
        let limits = knobs.node_limits().machine;
        let genesis = genesis_config(servers, knobs);
        let first_level = knobs
            .upgrade
            .as_ref()
            .map_or(Level::LATEST, |upgrade| upgrade.max_level(0, 0));
        Self {
            errors: Violations::default(),
            votes: VoteChecker::new(genesis.membership()),
            promises: (0..servers).map(|_| PromiseChecker::default()).collect(),
            usage: (0..servers).map(|_| DiskUsageChecker::default()).collect(),
            replay: LogReplay::new(genesis, limits, first_level),
            placement: PlacementChecker::default(),
            validity: LeaseValidityChecker::default(),
            calls: CallHistory::default(),
            open_requests: OpenRequests::default(),
        }
    }

    /// A server installed a snapshot.
    pub fn on_snapshot_installed(
        &mut self,
        server: usize,
        id: SnapshotId,
        machine: &Machine,
        marks: &mut Marks,
    ) {
        let has_work = machine.unfinished_work().next().is_some();
        marks.hit_if(has_work, Mark::InstalledWithWork);
        self.replay
            .check_server_machine(server, machine, &mut self.errors);
        self.replay
            .static_grants
            .on_snapshot_installed(node_id(server));
        let snapshots = &mut self.replay.snapshots;
        snapshots.on_installed(server, id, machine, &mut self.errors);
    }

    /// Reads all entries that were chosen since the last call.
    pub fn replay_chosen_entries(&mut self, marks: &mut Marks) {
        let beliefs = &mut self.validity;
        let errors = &mut self.errors;
        self.replay
            .apply_chosen(&self.votes, beliefs, errors, marks);
        for (key, fence) in self.replay.drain_forced_grants() {
            self.calls.on_force_requested(&key, self.errors.now, fence);
        }
    }
}
