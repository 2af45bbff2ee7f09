//! A change of one device concerns the claims that name it, and the classes whose pools contain it.
//!
//! Devices may report their state by labels many times a second, so nothing here grows with the pool or the zone.

use super::PoolClass;
use crate::base::collections::record_table::Ref;
use crate::base::ids::ZoneId;
use crate::machine::Machine;
use crate::machine::store::holders_by_mode::PackedMode;
use crate::machine::store::records::{DeferredTask, Grant};
use crate::protocol::command::Mode;
use crate::protocol::key::Key;
use alloc::vec::Vec;

impl Machine {
    /// Follows a write that has replaced the labels `old`. The caller must then call [`Self::serve_marked_locks`].
    pub(in crate::machine) fn on_device_written(
        &mut self,
        zone: ZoneId,
        key: &[u8],
        old: &[u8],
        has_new_taints: bool,
    ) {
        let labels = self.metadata_or_blank(zone, key).labels;
        if !has_new_taints && *labels == *old {
            return;
        }
        let affects_pools = self.dispatch_changed_device(zone, key, |class| {
            let is_member = class.pool.contains(key, &labels);
            is_member != class.pool.contains(key, old) || is_member && has_new_taints
        });
        if (affects_pools || has_new_taints) && self.select_claims_of_lock(zone, key) {
            self.budget.allow_at_least_one_lock();
            self.continue_taint_review(zone);
        }
    }

    /// Follows a change of a grant that matters to some classes, in the middle of that change.
    pub(super) fn on_devices_of_grant_changed(
        &mut self,
        at: Ref<Grant>,
        is_affected: impl Fn(&PoolClass) -> bool,
    ) {
        let grant = self.grants.at(at);
        let zone = grant.zone;
        if !self.has_pool_claims(zone) {
            return;
        }
        for key in Vec::from_iter(self.visible_grant_lock_keys(grant).map(Key::copied)) {
            let key = key.as_bytes();
            let labels = self.metadata_or_blank(zone, key).labels;
            let is_affected =
                |class: &PoolClass| is_affected(class) && class.pool.contains(key, &labels);
            if !labels.is_empty()
                && self.dispatch_changed_device(zone, key, is_affected)
                && self.select_claims_of_lock(zone, key)
            {
                self.defer_work(DeferredTask::TaintReview(zone));
            }
        }
    }

    /// Returns whether the change may affect a claim that names the device.
    fn dispatch_changed_device(
        &mut self,
        zone: ZoneId,
        key: &[u8],
        is_affected: impl Fn(&PoolClass) -> bool,
    ) -> bool {
        let classes = self.tickets.classes();
        let affected = Vec::from_iter(
            classes
                .in_zone(zone)
                .filter(|(class, _)| is_affected(class)),
        );
        let affects_claims = !affected.is_empty() || classes.has_undispatched_in(zone);
        // Only a sweep tells whether a claim that is set aside has enough devices.
        let first_claims = affected.iter().filter_map(|(_, members)| members.first());
        let set_aside = first_claims.filter(|at| self.tickets.at(*at).lacks_usable_locks());
        for at in Vec::from_iter(set_aside) {
            self.tickets.request_sweep_for(at);
        }
        // A sweep no longer visits a lock that has lost its labels.
        if affects_claims || self.is_sweeping(zone) {
            self.mark_device(zone, key);
        }
        affects_claims
    }

    /// Has a device dispatched, even if no claim holds or awaits it.
    pub(super) fn mark_device(&mut self, zone: ZoneId, key: &[u8]) {
        let found = self.locks.find(zone, key);
        let lock = found.unwrap_or_else(|| self.locks.insert(zone, key));
        self.marked_locks.push_back(lock);
    }

    pub(super) fn is_held_exclusively(&self, zone: ZoneId, key: &[u8]) -> bool {
        let holders = self
            .locks
            .get(zone, key)
            .into_iter()
            .flat_map(|lock| self.grants.holders(lock));
        let mut modes = holders.map(|(_, hold)| hold.packed_mode);
        modes.find(|mode| *mode != PackedMode::from_mode(Mode::Null)) == Some(PackedMode::EXCLUSIVE)
    }

    /// Adds the devices of a grant that is about to end to the untaken ones.
    pub(in crate::machine) fn index_freed_devices(&mut self, at: Ref<Grant>) {
        for (_, hold) in self.grants.holds_of(self.grants.at(at)) {
            if hold.packed_mode == PackedMode::EXCLUSIVE {
                let lock = self.locks.at(hold.lock);
                self.metadata.set_taken(lock.zone, &lock.key, false);
            }
        }
    }

    /// Adds a lock that has got its first label to the untaken devices, unless it is taken.
    pub(in crate::machine) fn index_new_device(&mut self, zone: ZoneId, key: &[u8]) {
        self.metadata
            .set_taken(zone, key, self.is_held_exclusively(zone, key));
    }

    /// Does that for all devices, after a snapshot was read.
    pub(in crate::machine) fn index_untaken_devices(&mut self) {
        let devices = self
            .metadata
            .iter()
            .filter(|(_, metadata)| metadata.is_device());
        for (zone, key) in
            Vec::from_iter(devices.map(|(_, device)| (device.zone, device.key.clone())))
        {
            self.index_new_device(zone, &key);
        }
    }
}
