//! The state's part in a move of zones (`config/groups/zone_move.rs`): the source refuses their commands
//! from the pause on and removes their records afterwards, and the target removes those of all others.
//!
//! The timers of a paused zone run on, so an abort has nothing to undo.

use super::level_upgrade::UpgradeProgress;
use crate::base::ids::{Fence, Slot, ZoneId};
use crate::config::SharedConfig;
use crate::entry::LeadershipStart;
use crate::machine::store::records::{LockMetadata, SessionEnding};
use crate::machine::{Machine, StateScope};
use crate::protocol::answer::Refusal;
use crate::protocol::command::{Command, Operation, Validity};
use core::ops::Bound::Unbounded;

impl Machine {
    /// Whether a command in the entry of `slot` may change its zone. In a pause, servers still report
    /// callers that have left, which matters after an abort. They do not report closed connections: the
    /// pause drives clients away, and must not shorten their sessions.
    pub(in crate::machine) fn is_zone_open_for(&self, command: &Command, slot: Slot) -> bool {
        let directory = self.shared.directory();
        let undoes_claim = || {
            let operation = &command.operation;
            matches!(
                operation,
                Operation::CallerLeft { .. } | Operation::Unheard(_)
            ) || matches!(operation, Operation::Release { .. })
                && command.validity == Validity::ALWAYS
        };
        directory.serves_at(command.zone, slot)
            || directory.is_paused(command.zone) && undoes_claim()
    }

    /// The fence above which a zone makes its next grant.
    pub(in crate::machine) fn highest_fence_in(&self, zone: ZoneId) -> Fence {
        let removed = self.shared.directory().fence_of_removed_zones();
        let granted = self.zones.get(&zone).map(|state| state.fence);
        granted.unwrap_or(self.fence_floor.max(removed))
    }

    /// The same, if the zone has no records but remembered answers. A witness cannot tell.
    pub(in crate::machine) fn fence_if_empty(&self, zone: ZoneId) -> Option<Fence> {
        let is_empty = self.scope == StateScope::Full
            && self.grants.held_lock_count_in(zone) + self.queues.awaited_lock_count_in(zone) == 0
            && self.sessions.open_count_in(zone) == 0
            && self.items.first_in_zone(zone).is_none()
            && self.limit_store.iter_from(zone, Unbounded).next().is_none()
            && self.metadata.iter_from(zone, Unbounded).next().is_none();
        is_empty.then(|| self.highest_fence_in(zone))
    }

    /// Finds the removed zones and those of other groups that have records here.
    pub(in crate::machine) fn find_departed_zones(&mut self) {
        let zones = self.zones.keys();
        let directory = self.shared.directory();
        self.departed = zones
            .filter(|zone| !directory.owns(**zone))
            .copied()
            .collect();
    }

    /// Removes records of a departed zone, as far as the budget allows.
    pub(in crate::machine) fn remove_departed_records(&mut self, zone: ZoneId) {
        while !self.budget.is_used_up() {
            let Some(keys) = self.remove_next_record(zone) else {
                self.zones.remove(&zone);
                self.departed.remove(&zone);
                return self.event_logs.remove_zone(zone);
            };
            self.spend_lock_budget(keys);
            self.serve_marked_locks(false);
        }
    }

    /// Returns the work done, or `None` if the zone has no record. Each kind of record goes before those
    /// that it refers to.
    fn remove_next_record(&mut self, zone: ZoneId) -> Option<usize> {
        if let Some(ticket) = self.tickets.timers().earliest(Some(zone)) {
            let keys = self.claimed_lock_count(ticket);
            self.refuse_ticket(ticket, Refusal::Cancelled);
            return Some(keys.max(1));
        }
        if self.deferred.has_work_in(zone) {
            self.run_zone_deferred_work(zone);
            return Some(1);
        }
        let first_lock = self.locks.iter_from(zone, Unbounded).next();
        if let Some(hold) = first_lock.and_then(|(_, lock)| lock.holders) {
            let grant = self.grants.hold_at(hold).grant;
            let keys = self.grants.lock_count_of(grant);
            self.end_grant(grant);
            return Some(keys);
        }
        if let Some(session) = self.sessions.timers().earliest(Some(zone)) {
            self.end_session(session, SessionEnding::Closed);
        } else if let Some(request) = self.requests.timers().earliest(Some(zone)) {
            self.requests.remove_expired(request);
        } else if let Some(item) = self.items.first_in_zone(zone) {
            self.items.remove(item);
        } else {
            return self.remove_next_limit_or_metadata(zone);
        }
        Some(1)
    }

    fn remove_next_limit_or_metadata(&mut self, zone: ZoneId) -> Option<usize> {
        let first_limit = self.limit_store.iter_from(zone, Unbounded).next();
        if let Some(limit) = first_limit.map(|(at, _)| at) {
            return Some(1 + self.limit_store.remove(limit));
        }
        let (_, data) = self.metadata.iter_from(zone, Unbounded).next()?;
        let blank = LockMetadata::blank(zone, &data.key);
        self.metadata.put(blank);
        Some(1)
    }

    /// Removes all records of the zones that other groups own. This takes time in proportion to them.
    pub(in crate::machine) fn remove_all_departed_zones(&mut self) {
        self.find_departed_zones();
        while let Some(zone) = self.departed.first().copied() {
            self.reset_entry_budget();
            self.remove_departed_records(zone);
            self.events.clear(); // no entry causes them, so no client awaits them
            self.end_entry_searches();
            self.users.remove_idle();
        }
    }

    /// Forgets the ballots and servers of the cluster that has made this state, since those of the next
    /// one are numbered anew.
    pub(in crate::machine) fn forget_servers(&mut self) {
        self.leader_start = LeadershipStart::default();
        self.applied_commands.clear();
        self.upgrade = UpgradeProgress::default();
        self.mark_static_grants_delivered();
        self.seal_session_support();
        self.forget_waiting_callers();
    }

    /// The first state of the group `genesis`, from a snapshot of its source. It is the same on all
    /// founders. `None` if the snapshot has no zones that are paused for this group.
    pub fn into_moved_group(mut self, genesis: &SharedConfig) -> Option<Self> {
        let shared = self
            .shared
            .for_move_target(genesis, self.applied, self.stamp)?;
        let old = core::mem::replace(&mut self.shared, shared);
        self.remove_all_departed_zones();
        self.forget_servers();
        self.review_eligibility_after(&old);
        self.schedule_requested_sweeps();
        Some(self)
    }
}
