//! Applies decided entries within the budget of a round, so that pings and acknowledgements go out
//! between them (rule 52).
//!
//! A round applies entries until it has done `QueueLimits::apply_work`. The leader keeps each entry
//! short (`machine/execute/cost_estimate.rs`), and the machine what an entry causes (rule 42).

use crate::base::ids::Slot;
use crate::base::time::HostTime;
use crate::entry::Entry;
use crate::node::Node;
use alloc::collections::VecDeque;
use alloc::vec::Vec;
use core::iter::successors;
use core::time::Duration;

/// The work of an entry, and of each of its commands with its answer, apart from visits to records.
const COMMAND_WORK: usize = 64;
/// The bytes of an entry that are one unit of work.
const BYTES_A_UNIT: usize = 16;
/// A change of the configuration copies its rules or API keys. That is this work for every 256 of them.
const RIGHTS_COPY_WORK: usize = 2048;
/// The time to the next round. Any will do, since the host first sends what this round has produced.
const ROUND_PAUSE: Duration = Duration::from_nanos(1);

#[derive(Debug, Default)]
pub(in crate::node) struct ApplyProgress {
    /// The work of this round.
    spent: u64,
    /// Set when the budget is used up. Only a tick ends that, because a host may flush several times
    /// before it looks for other inputs.
    resume_at: Option<HostTime>,
    /// Decided entries that were read from the disk.
    loaded: VecDeque<(Slot, Entry)>,
}

impl ApplyProgress {
    pub(in crate::node) const fn wake_at(&self) -> Option<HostTime> {
        self.resume_at
    }

    pub(in crate::node) const fn end_round(&mut self) {
        self.spent = 0;
    }

    pub(in crate::node) fn on_entries_loaded(&mut self, first: Slot, entries: Vec<Entry>) {
        let slots = successors(Some(first), |slot| Some(slot.next()));
        self.loaded = slots.zip(entries).collect();
    }

    /// The loaded entry of `slot`. Earlier ones are dropped.
    fn loaded_entry(&mut self, slot: Slot) -> Option<&Entry> {
        while self.loaded.pop_front_if(|(of, _)| *of < slot).is_some() {}
        let (first, entry) = self.loaded.front()?;
        (*first == slot).then_some(entry)
    }
}

impl Node {
    /// Applies decided entries in order, as far as they are in memory, and loads the others.
    pub(in crate::node) fn apply_decided(&mut self) {
        let before = self.machine.applied();
        while self.machine.applied() < self.replica.decided()
            && self.apply_progress.resume_at.is_none()
            && !self.halted
        {
            let slot = self.machine.applied().next();
            let loaded = self.apply_progress.loaded_entry(slot);
            let Some(entry) = loaded.or(self.replica.decided_entry(slot)).cloned() else {
                self.load_local_log(slot);
                break;
            };
            self.apply_and_count_work(slot, &entry);
        }
        self.notify_after_apply(before);
    }

    fn apply_and_count_work(&mut self, slot: Slot, entry: &Entry) {
        let before = self.total_work();
        self.apply_entry(slot, entry);
        let commands = entry.commands().count();
        let mut own = (1 + commands) * COMMAND_WORK + entry.bytes().len() / BYTES_A_UNIT;
        let shared = self.machine.shared_config();
        if shared.version().change.get() == slot.get() {
            own += (shared.rights().rules().len() + shared.rights().keys().len()) / 256
                * RIGHTS_COPY_WORK;
        }
        self.apply_progress.spent +=
            self.total_work() - before + u64::try_from(own).unwrap_or_default();
        if self.apply_progress.spent >= self.limits.queues.apply_work {
            self.apply_progress.resume_at = Some(self.now.plus(ROUND_PAUSE));
        }
    }

    pub(in crate::node) fn resume_applying_if_due(&mut self) {
        let now = self.now;
        if self
            .apply_progress
            .resume_at
            .take_if(|at| *at <= now)
            .is_some()
        {
            self.apply_decided();
        }
    }

    /// Lets the replica propose and send what it has gathered.
    pub(in crate::node) fn flush_replica(&mut self) {
        let time_notice = self.offer_time_notice();
        let machine = &self.machine;
        let is_behind = machine.applied() < self.replica.decided();
        self.replica
            .set_proposals_held(is_behind && self.apply_progress.resume_at.is_some());
        self.replica.on_flush_with_lanes(
            self.now,
            &|command| machine.command_lane_and_cost(command),
            &mut self.effects,
        );
        if let Some(offered) = time_notice {
            self.settle_time_notice(offered);
        }
    }
}
