//! Under load, a follower that the majority does not need syncs several entries at once (rule 53).
//!
//! It only delays records on their way to the disk. Acknowledgements wait for their records as always, so
//! to the protocol this is a slower disk, and no guess below can affect safety.

use super::deferral::{BATCH_ENTRIES_MAX, Deferral};
use crate::base::ids::{NodeId, RecordNo, Slot};
use crate::base::time::HostTime;
use crate::replica::durable_state::Record;
use crate::replica::leader_fitness::DiskSpace;
use crate::replica::{Effect, Peer, Replica, Role};
use alloc::vec::Vec;

#[derive(Clone, Debug, Default)]
pub(in crate::replica) struct DeferredSync {
    records: Vec<(RecordNo, Record)>,
    /// When the first of these records came.
    since: HostTime,
    deferral: Deferral,
}

impl DeferredSync {
    /// When the records must go to the disk.
    pub(in crate::replica) fn wake_at(&self) -> Option<HostTime> {
        self.records
            .first()
            .and_then(|_| self.deferral.deadline(self.since))
    }

    fn can_defer(&self, now: HostTime) -> bool {
        self.records.len() < BATCH_ENTRIES_MAX && self.wake_at().is_some_and(|at| now < at)
    }
}

impl Replica {
    /// Counts an entry that the leader has sent. If it is decided already, the leader sends batches, and a
    /// second delay would gain nothing.
    pub(super) fn count_entry_for_deferral(&mut self, slot: Slot, commit: Slot) {
        let deferral = &mut self.deferred.deferral;
        match slot <= commit {
            true => deferral.stop_without_sample(),
            false => deferral.on_accepted(slot, self.now, self.bounds.streak_to_defer),
        }
    }

    /// Adds a record to the log. It goes to the disk at once, unless records are deferred.
    pub(in crate::replica) fn append_record(
        &mut self,
        record: Record,
        out: &mut Vec<Effect>,
    ) -> RecordNo {
        self.records = self.records.next();
        let deferred = &mut self.deferred;
        if deferred.records.is_empty() {
            deferred.since = self.now;
        }
        deferred.records.push((self.records, record));
        if !deferred.deferral.is_active() {
            self.write_buffered_records(out);
        }
        self.records
    }

    /// Gives the deferred records to the disk, if they may wait no longer.
    pub(in crate::replica) fn flush_deferred_records(&mut self, out: &mut Vec<Effect>) {
        self.deferred
            .deferral
            .on_decided(self.log.decided(), self.now);
        // A full disk gets its last records in the round in which the host reports it.
        if self.deferred.deferral.is_active() && (self.is_disk_full() || !self.is_spare_voter()) {
            self.deferred.deferral.stop();
        }
        if !self.deferred.can_defer(self.now) {
            self.write_buffered_records(out);
        }
    }

    fn write_buffered_records(&mut self, out: &mut Vec<Effect>) {
        for (number, record) in self.deferred.records.drain(..) {
            self.disk.on_appended(number, self.now);
            out.push(Effect::Append { number, record });
        }
    }

    /// Whether the leader and healthy followers of lower rank are a majority.
    fn is_spare_voter(&self) -> bool {
        let me = self.config.me();
        let follows = matches!(self.role, Role::Following) && !self.is_stopping;
        let Some(leader) = self
            .leader()
            .filter(|_| follows && self.config.is_voter(me))
        else {
            return false;
        };
        let rank = |node| self.serial_load.rank(node);
        let is_prompt = |(node, peer): &(NodeId, &Peer)| {
            let is_healthy = peer.fitness.space != DiskSpace::Full && !peer.fitness.is_very_slow();
            (*node == leader || rank(*node) < rank(me)) && self.is_reachable(peer) && is_healthy
        };
        self.voting_peers().filter(is_prompt).count() >= self.config.quorum()
    }
}
