//! Which locks a waiting claim can use. `lock/taint_review.rs` treats all others like tainted ones.

use super::PoolClass;
use crate::base::collections::record_table::Ref;
use crate::base::feature_level::Level;
use crate::base::ids::ZoneId;
use crate::base::limits::KEY_BYTES_MAX;
use crate::config::{Access, SharedConfig};
use crate::machine::Machine;
use crate::machine::store::records::{Grant, LockMetadata, Ticket};
use crate::protocol::pool::Pool;
use alloc::vec::Vec;

impl Machine {
    pub(in crate::machine) fn is_in_pool(&self, zone: ZoneId, pool: &Pool, key: &[u8]) -> bool {
        self.metadata
            .get(zone, key)
            .is_some_and(|device| pool.contains(key, &device.labels))
    }

    /// Whether a claim must not get one of the locks for which it waits.
    pub(in crate::machine) fn is_lock_excluded(&self, ticket: &Ticket, key: &[u8]) -> bool {
        let zone = ticket.zone;
        let taints = ticket.taints.as_ref();
        taints.is_some_and(|taints| {
            self.untolerated_taints(zone, key, &taints.tolerated)
                .is_some()
        }) || ticket
            .pool_class()
            .is_some_and(|class| !self.is_in_pool(zone, &class.pool, key))
            || self.waits_for_thaw(ticket)
            || self.has_lost_device(ticket, key)
    }

    pub(in crate::machine) fn has_excluded_lock(&self, ticket: &Ticket) -> bool {
        self.requested_lock_keys(ticket)
            .any(|key| self.is_lock_excluded(ticket, key))
    }

    /// Whether a claim for any can expect its count from the locks for which it waits.
    pub(in crate::machine) fn has_enough_candidates(&self, ticket: &Ticket) -> bool {
        let keys = self.requested_lock_keys(ticket);
        let mut usable = keys
            .filter(|key| !self.is_lock_excluded(ticket, key) && !self.has_long_lease(ticket, key));
        usable.nth(ticket.wanted_count() - 1).is_some()
    }

    /// In a frozen zone other claims are refused at their turn, and their clients can try again.
    fn waits_for_thaw(&self, ticket: &Ticket) -> bool {
        ticket.is_detached() && self.shared.access(ticket.zone) == Access::Frozen
    }

    /// Whether a device is in the pool of a class, and its user may take it. No server has checked that
    /// for a device which the request does not name. The user is about to claim `added` locks.
    pub(super) fn is_device_permitted(
        &self,
        class: &PoolClass,
        device: &LockMetadata,
        added: usize,
    ) -> bool {
        class.pool.contains(&device.key, &device.labels)
            && device.key.len() * usize::from(class.count) <= KEY_BYTES_MAX
            && !self.is_held_by_owner(device.zone, &class.user, &class.owner, &device.key)
            && self.may_lock(device.zone, &class.user, &device.key)
            && self
                .user_allowance(device.zone, &class.user)
                .is_none_or(|allowance| allowance.has_room_for(&device.key, added))
    }

    /// Whether a device may become a candidate of a waiting claim.
    pub(super) fn can_use_device(&self, ticket: &Ticket, device: &LockMetadata) -> bool {
        ticket
            .pool_class()
            .is_some_and(|class| self.is_device_permitted(class, device, 0))
            && !self.is_lock_excluded(ticket, &device.key)
    }

    /// A shared claim skips the devices that its owner holds. It must find them again even if they stay taken, as
    /// after an adoption, a transfer or in a lock delay.
    pub(in crate::machine) fn on_owner_leaving_grant(&mut self, at: Ref<Grant>) {
        let grant = self.grants.at(at);
        if self.level < Level::VERSION_0_6
            || grant.owner().is_none()
            || !self.has_pool_claims(grant.zone)
        {
            return;
        }
        let owner = Vec::from(grant.owner_name());
        self.on_devices_of_grant_changed(at, |class| *class.owner == *owner);
    }

    /// Has the claims of a zone checked against their candidates, and against all other devices.
    pub(in crate::machine) fn on_eligibility_changed(&mut self, zone: ZoneId) {
        self.schedule_taint_review(zone);
        self.tickets.request_sweep(zone);
    }

    /// Does that in each zone with claims for pools, since level 7 changes which devices they skip.
    pub(in crate::machine) fn review_eligibility_after_upgrade(&mut self) {
        let zones = self.zones.keys().copied();
        for zone in Vec::from_iter(zones.filter(|zone| self.has_pool_claims(*zone))) {
            self.on_eligibility_changed(zone);
            // A sweep of level 6 does not name the classes that wait for it.
            for at in Vec::from_iter(self.first_pool_claims(zone)) {
                self.tickets.request_sweep_for(at);
            }
        }
    }

    /// Does that in each zone whose pools or bookings are affected by a change of the configuration.
    pub(in crate::machine) fn review_eligibility_after(&mut self, old: &SharedConfig) {
        let had = old.rights();
        let has = self.shared.rights();
        let has_other_rights = had.rules() != has.rules()
            || had.enforcement() != has.enforcement()
            || has.has_other_sign_in_quotas_than(had);
        let zones = self.zones.keys().copied().filter(|zone| {
            has_other_rights && self.has_pool_claims(*zone)
                || old.access(*zone) != self.shared.access(*zone)
                    && self.requests.has_bookings_in(*zone)
        });
        for zone in Vec::from_iter(zones) {
            self.on_eligibility_changed(zone);
            let affected = self
                .first_pool_claims(zone)
                .filter(|at| self.may_have_gained_devices(*at, old));
            for at in Vec::from_iter(affected) {
                self.tickets.request_sweep_for(at);
            }
        }
    }

    /// Whether a change from `old` is about a claim that is set aside. That one keeps its devices again, even in
    /// a series of whole passes.
    fn may_have_gained_devices(&self, at: Ref<Ticket>, old: &SharedConfig) -> bool {
        let ticket = self.tickets.at(at);
        let user = core::str::from_utf8(self.user_name(ticket.user())).unwrap_or_default();
        let had = old.rights();
        let has = self.shared.rights();
        ticket.lacks_usable_locks()
            && (old.access(ticket.zone) != self.shared.access(ticket.zone)
                || had.enforcement() != has.enforcement()
                || had.rights_of(user).ne(has.rights_of(user)))
    }
}
