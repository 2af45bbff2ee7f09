//! The user of a waiting claim loses the permission for some devices of its pool.
//!
//! The claim goes on if enough others are left, even if none of them is a candidate. It then exchanges its
//! candidates, because the lost ones would hide it from its own user.

use super::PoolClass;
use crate::base::collections::record_table::Ref;
use crate::base::feature_level::Level;
use crate::base::ids::ZoneId;
use crate::config::Verb;
use crate::machine::Machine;
use crate::machine::store::Devices;
use crate::machine::store::records::Ticket;
use crate::protocol::command::Acquire;
use crate::protocol::key::Key;
use crate::protocol::lock_set::Part;
use alloc::collections::BTreeSet;
use alloc::vec::Vec;
use core::ops::Bound::Included;

/// How many of the devices that a user may lock are compared with the pool.
const DEVICES_SEARCHED_MAX: usize = 1024;

impl Machine {
    /// Whether the user of a claim has lost the permission for a device. Below level 7, only bookings skip those.
    pub(in crate::machine) fn has_lost_device(&self, ticket: &Ticket, key: &[u8]) -> bool {
        let skips = ticket.is_detached() || self.level >= Level::VERSION_0_6;
        let class = ticket.pool_class().filter(|_| skips);
        class.is_some_and(|class| !self.may_lock(ticket.zone, &class.user, key))
    }

    /// The locks for which a waiting claim needs a permission.
    pub(in crate::machine) fn locks_needing_permission<'a>(
        &'a self,
        ticket: &'a Ticket,
    ) -> impl Iterator<Item = &'a [u8]> {
        let is_kept = |key: &&[u8]| !self.has_lost_device(ticket, key);
        let has_enough = |class| {
            self.candidate_lock_keys(ticket).filter(is_kept).count() >= ticket.wanted_count()
                || self.find_permitted_devices(ticket.zone, class).is_some()
        };
        let skips = self.level >= Level::VERSION_0_6 && ticket.pool_class().is_some_and(has_enough);
        self.candidate_lock_keys(ticket)
            .filter(move |key| !skips || is_kept(key))
    }

    /// Whether a new claim for a pool names a device that its user may not lock. Servers allow that only in a retry.
    pub(super) fn names_lost_device(&self, zone: ZoneId, user: &[u8], claim: &Acquire) -> bool {
        let mut keys = claim.parts.iter().map(|part| part.key.as_bytes());
        self.level >= Level::VERSION_0_6
            && self
                .permitted_locks(zone, user, Verb::Lock)
                .is_some_and(|permitted| !keys.all(|key| permitted.contains(key)))
    }

    /// Gives a claim other candidates if the permitted ones are too few, and returns whether it did. The caller must
    /// then call [`Self::apply_taints_to_ticket`].
    pub(in crate::machine) fn replace_lost_devices(&mut self, at: Ref<Ticket>) -> bool {
        let ticket = self.tickets.at(at);
        let may_choose = self.level >= Level::VERSION_0_6 && ticket.is_any_of_claim();
        let Some(class) = ticket.pool_class().filter(|_| may_choose) else {
            return false;
        };
        let queued = BTreeSet::from_iter(self.requested_lock_keys(ticket));
        let kept = queued
            .iter()
            .filter(|key| !self.has_lost_device(ticket, key));
        if kept.count() >= ticket.wanted_count() {
            return false;
        }
        let Some(found) = self.find_permitted_devices(ticket.zone, class) else {
            return false;
        };
        let new = Vec::from_iter(found.difference(&queued).map(|key| Part {
            key: Key::copied(key),
            mode: class.mode,
        }));
        let left = queued.difference(&found);
        let left = Vec::from_iter(left.filter_map(|key| self.locks.find(ticket.zone, key)));
        self.tickets.update(at, |ticket| {
            if let Some(taints) = &mut ticket.taints {
                taints.skipped_locks.clear();
            }
        });
        self.join_queues_while(at, new, |_, _| true);
        self.leave_queues(at, |lock| left.contains(&lock));
        // It may have left a usable device that the sweep has already passed.
        self.tickets.request_sweep_for(at);
        true
    }

    /// As many devices as a claim of this class takes, free or not.
    fn find_permitted_devices(&self, zone: ZoneId, class: &PoolClass) -> Option<BTreeSet<&[u8]>> {
        let permitted = self.permitted_locks(zone, &class.user, Verb::Lock)?;
        let pool_prefix: &[u8] = &class.pool.prefix;
        let devices = permitted.key_prefixes().flat_map(|prefix| {
            self.metadata
                .devices_from(Devices::All, zone, Included(prefix.max(pool_prefix)))
                .take_while(|device| {
                    device.key.starts_with(prefix) && device.key.starts_with(pool_prefix)
                })
        });
        let mut found = BTreeSet::new();
        for device in devices.take(DEVICES_SEARCHED_MAX) {
            let lock = self.locks.find(zone, &device.key);
            if self.is_device_permitted(class, device, 0)
                && lock.is_none_or(|at| self.check_sharing_kind(at, class.mode).is_ok())
            {
                found.insert(&*device.key);
            }
            if found.len() == usize::from(class.count) {
                return Some(found);
            }
        }
        None
    }
}
