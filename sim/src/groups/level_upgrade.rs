//! A cluster that version 0.4 has founded, and whose level rises during the run.

use super::memory_disk::{MemoryDisk, SnapshotFile};
use super::tasks::{Event, Process};
use super::{FAULTS_END, GroupWorld};
use crate::scenario::SECOND;
use tenure_core::base::feature_level::Level;
use tenure_core::base::ids::{Ballot, Fence, NodeId, Slot};
use tenure_core::base::time::ClusterTime;
use tenure_core::entry::Entry;
use tenure_core::machine::Machine;
use tenure_core::node::input::Input;
use tenure_core::protocol::log_codec::encode_leader_start;

impl GroupWorld {
    pub(super) fn found_home_at_earlier_level(&mut self) {
        self.level_stored_at = self.rand.range(2 * SECOND, FAULTS_END / 2);
        let genesis = self.home_genesis();
        self.assign_servers(&genesis);
        let ballot = Ballot::epoch_floor(genesis.membership().epoch()).next_for(NodeId::new(1));
        let note = encode_leader_start(Fence::floor_at(self.date()), Level::VERSION_0_4);
        let first = Entry::leader_start(ballot, ClusterTime::ZERO, &note);
        let mut machine = Machine::with_limits(self.limits.machine).with_genesis(genesis);
        machine.apply(Slot::new(1), &first, &mut Vec::new());
        let file = SnapshotFile::of(&mut machine);
        for server in self.servers_of(self.home) {
            self.servers[server].disk =
                MemoryDisk::with_snapshot(file.clone()).with_promise(ballot);
            self.power_on(server);
        }
    }

    /// The level in the superblock of each server.
    pub(super) const fn stored_level(&self) -> Level {
        match self.now < self.level_stored_at {
            true => Level::VERSION_0_4,
            false => Level::LATEST,
        }
    }

    pub(super) fn store_level(&mut self, process: Process, level: Level) {
        let delay = self.level_stored_at.saturating_sub(self.now);
        self.schedule(delay, Event::Input(process, Input::LevelStored { level }));
    }
}
