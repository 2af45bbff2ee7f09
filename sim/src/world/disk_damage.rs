//! Disks that are wiped, return to an older state or change their data. Either the damage is
//! noticed and the server does not serve, or the loss does no harm, because the other servers are a
//! healthy majority.

use super::World;
use crate::run::coverage::Mark;
use crate::server::DataLoss;

impl World {
    /// Copies a disk the first time, and replaces it by the copy the next time.
    pub(super) fn roll_back_disk(&mut self, index: usize) {
        let server = &mut self.servers[index];
        if server.process_ref().is_none() {
            return;
        }
        let Some(image) = server.backup.take() else {
            server.backup = Some(server.disk.durable_copy());
            return;
        };
        if self.crash_for_data_loss(index, DataLoss::RolledBack) {
            self.marks.hit(Mark::SetBack);
            self.servers[index].disk = image;
        }
    }

    /// Changes a bit of the stored data.
    pub(super) fn corrupt_disk(&mut self, index: usize) {
        if self.crash_for_data_loss(index, DataLoss::Damaged) {
            let disk = &mut self.servers[index].disk;
            let is_changed = disk.flip_a_bit(&mut self.nemesis);
            self.marks.hit_if(is_changed, Mark::Damaged);
        }
    }

    /// A server loses its data directory, if the others are a majority without it, now and later.
    /// Nothing is promised to clusters that lose more.
    pub(super) fn wipe_disk(&mut self, index: usize) {
        if !self.can_lose_disk(index) {
            return;
        }
        let is_fixed = self.plan.host.founders.is_none();
        // A server that joined later has not met all others, so it does not know which of them lost
        // a directory before.
        let how = if is_fixed && self.nemesis.chance(500_000) {
            DataLoss::Formatted
        } else {
            DataLoss::Rebootstrap
        };
        self.crash_server(index, Mark::Crash);
        self.marks.hit(Mark::Wiped);
        self.servers[index].wipe_data(how);
        self.remove_history(index);
        self.checkers.promises[index].on_disk_lost();
    }

    /// Whether a server has a disk, and the others are a majority that knows enough without it.
    fn can_lose_disk(&self, index: usize) -> bool {
        let has_one = self.servers[index].disk.files().next().is_some();
        let is_needed = !self.has_quorum_without(Some(index))
            || !self.has_voter_aware_of_epoch(&self.other_voters(index));
        has_one && !self.servers[index].is_removed && !is_needed
    }

    /// Crashes a server whose disk changes, if the others are a majority without it, now and later.
    /// Returns whether it did.
    fn crash_for_data_loss(&mut self, index: usize, how: DataLoss) -> bool {
        if !self.can_lose_disk(index) || !self.is_data_on_all_other_voters(index) {
            return false;
        }
        self.crash_server(index, Mark::Crash);
        self.servers[index].directories.lost = Some(how);
        self.checkers.promises[index].on_disk_lost();
        true
    }

    /// Whether each other voter has durably everything that this one accepted and promised.
    /// Otherwise a majority could need this server, and no rule protects against its loss of data.
    fn is_data_on_all_other_voters(&self, index: usize) -> bool {
        let has = |voter: usize| {
            let view = self.servers[voter].process_ref()?.node.view();
            let is_stored = self.checkers.promises[voter].has_slot_on_disk(view.accepted);
            is_stored.then_some((view.promised, view.accepted))
        };
        let others: Vec<_> = self.other_voters(index).into_iter().map(has).collect();
        let own = self.servers[index].process_ref();
        let own = own.map(|process| process.node.view());
        let is_equal = others.windows(2).all(|two| two[0] == two[1]);
        let all = others.first().copied().flatten();
        is_equal
            && own.zip(all).is_some_and(|(own, (promised, accepted))| {
                own.promised <= promised && own.accepted <= accepted
            })
    }

    pub(super) fn has_partial_data_loss(&self, index: usize) -> bool {
        matches!(
            self.servers[index].directories.lost,
            Some(DataLoss::RolledBack | DataLoss::Damaged)
        )
    }
}
