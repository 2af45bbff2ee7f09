//! All checkers together.

use crate::check::Violations;
use crate::check::call_history::CallHistory;
use crate::check::chosen_values::VoteChecker;
use crate::check::disk_usage::DiskUsageChecker;
use crate::check::leader_flapping::PlacementChecker;
use crate::check::leaderless_timeout::OpenRequests;
use crate::check::lease_validity::LeaseValidityChecker;
use crate::check::log_replay::LogReplay;
use crate::check::promises::PromiseChecker;
use crate::run::coverage::Marks;
use crate::scenario::HostKnobs;
use crate::server::{genesis_config, node_id};
use tenure_core::base::ids::SnapshotId;
use tenure_core::machine::Machine;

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
        Self {
            errors: Violations::default(),
            votes: VoteChecker::new(genesis.membership()),
            promises: (0..servers).map(|_| PromiseChecker::default()).collect(),
            usage: (0..servers).map(|_| DiskUsageChecker::default()).collect(),
            replay: LogReplay::new(genesis, limits),
            placement: PlacementChecker::default(),
            validity: LeaseValidityChecker::default(),
            calls: CallHistory::default(),
            open_requests: OpenRequests::default(),
        }
    }

    /// A server installed a snapshot.
    pub fn on_snapshot_installed(&mut self, server: usize, id: SnapshotId, machine: &Machine) {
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
        let (beliefs, errors) = (&mut self.validity, &mut self.errors);
        self.replay
            .apply_chosen(&self.votes, beliefs, errors, marks);
        for (key, fence) in self.replay.drain_forced_grants() {
            self.calls.on_force_requested(&key, self.errors.now, fence);
        }
    }
}
