//! Shows all devices of a zone to the first claims of its classes, a bounded number in each entry (rule 42).
//!
//! A sweep follows when a class gets a first claim that may have missed a device (`store/tickets.rs`), and when
//! labels, taints, permissions or long leases change. A release needs none, so the cost of a busy pool does
//! not grow with its size. Meanwhile [`Machine::is_kept_for_pool`] keeps later claims away.

use crate::base::collections::record_table::Ref;
use crate::base::ids::ZoneId;
use crate::machine::Machine;
use crate::machine::store::records::{DeferredTask, LockMetadata, Ticket};
use crate::protocol::answer::Event;
use crate::protocol::command::Mode;
use crate::protocol::key::Key;
use alloc::collections::BTreeSet;
use alloc::vec::Vec;
use core::ops::Bound::Excluded;

/// An unfinished sweep, in the order of keys.
#[derive(Clone, Debug, Default)]
pub(in crate::machine) struct DeviceSweep {
    /// Empty before the first device.
    pub(in crate::machine) last_visited: Vec<u8>,
    /// Whether another pass follows, for a change during this one.
    pub(in crate::machine) needs_rerun: bool,
}

impl Machine {
    pub(in crate::machine) fn is_sweeping(&self, zone: ZoneId) -> bool {
        self.sweeps.contains_key(&zone) || self.tickets.is_sweep_requested(zone)
    }

    /// How many comparisons cost as much as one key of the budget: 16, and fewer with the budgets of tests.
    pub(in crate::machine) const fn terms_a_key(&self) -> usize {
        self.limits.expiry_batch.isqrt()
    }

    /// Begins the sweeps that an entry has requested, with the rest of its budget.
    pub(in crate::machine) fn begin_requested_sweeps(&mut self, events: &mut Vec<Event>) {
        for zone in self.schedule_requested_sweeps() {
            self.run_zone_deferred_work(zone, events);
        }
        self.schedule_requested_sweeps();
    }

    /// Moves the requests into the work list, and returns their zones.
    pub(in crate::machine) fn schedule_requested_sweeps(&mut self) -> BTreeSet<ZoneId> {
        let mut zones = self.tickets.take_sweep_requests();
        zones.retain(|it| self.zones.contains_key(it));
        for zone in &zones {
            if let Some(running) = self.sweeps.get_mut(zone) {
                running.needs_rerun = !running.last_visited.is_empty();
            } else {
                self.sweeps.insert(*zone, DeviceSweep::default());
                self.defer_work(DeferredTask::DeviceSweep(*zone));
            }
        }
        zones
    }

    /// Visits as many devices as the entry's budget allows.
    pub(in crate::machine) fn continue_sweep(&mut self, zone: ZoneId, events: &mut Vec<Event>) {
        let mut sweep = self.sweeps.get(&zone).cloned().unwrap_or_default();
        let terms = self.pool_term_count(zone).max(1);
        while !self.budget.is_used_up() {
            let later = self
                .metadata
                .devices_from(zone, Excluded(&sweep.last_visited));
            let batch = Vec::from_iter(later.take(self.terms_a_key().div_ceil(terms)));
            let wanted = batch.iter().find(|it| self.needs_visit(it));
            let Some(last) = wanted.or(batch.last()) else {
                if !sweep.needs_rerun {
                    return self.finish_sweep(zone, events);
                }
                sweep = DeviceSweep::default();
                continue;
            };
            sweep.last_visited = last.key.to_vec();
            if wanted.is_some() {
                self.visit_device(zone, &sweep.last_visited, events);
            }
            self.spend_lock_budget(terms.div_ceil(self.terms_a_key()));
        }
        self.sweeps.insert(zone, sweep);
        self.defer_work(DeferredTask::DeviceSweep(zone));
    }

    fn needs_visit(&self, device: &LockMetadata) -> bool {
        // Its queue may have waited for a claim that has ended before it could join.
        let lock = self.locks.get(device.zone, &device.key);
        let next = lock.and_then(|it| self.queues.next_to_serve(self.queues.for_lock(it)?));
        let may_serve = lock.zip(next).is_some_and(|(lock, at)| {
            self.can_lock_admit_mode(lock, self.queues.entry(at).packed_mode, None)
        });
        may_serve
            || self.next_pool_claim(device).is_some()
            || self.claims_short_of(device).next().is_some()
    }

    /// The first claims that are set aside, and need this device as a candidate even if it is taken.
    pub(super) fn claims_short_of(
        &self,
        device: &LockMetadata,
    ) -> impl Iterator<Item = Ref<Ticket>> {
        self.first_pool_claims(device.zone).filter(|at| {
            let ticket = self.tickets.at(*at);
            let is_shared_by_modes = |lock| self.check_sharing_kind(lock, Mode::Exclusive).is_ok();
            ticket.is_blocked_by_taint()
                && ticket
                    .pool_class()
                    .is_some_and(|it| self.is_device_permitted(it, device, 0))
                && self
                    .locks
                    .find(device.zone, &device.key)
                    .is_none_or(is_shared_by_modes)
                && (!self.is_lock_excluded(ticket, &device.key)
                    && !self.has_long_lease(ticket, &device.key)
                    || self.has_booking_lost_all_devices(ticket))
        })
    }

    fn has_booking_lost_all_devices(&self, ticket: &Ticket) -> bool {
        self.candidate_lock_keys(ticket)
            .all(|key| self.has_booking_lost_device(ticket, key))
    }

    fn visit_device(&mut self, zone: ZoneId, key: &[u8], events: &mut Vec<Event>) {
        let device = self.metadata.get(zone, key).into_iter();
        for at in Vec::from_iter(device.flat_map(|it| self.claims_short_of(it))) {
            let cost = self.add_candidate(at, Key::copied(key), events);
            self.spend_lock_budget(cost);
        }
        let lock = self
            .locks
            .find(zone, key)
            .unwrap_or_else(|| self.locks.insert(zone, key));
        self.marked_locks.push_back(lock);
        self.serve_marked_locks(false, events);
    }

    /// The first claims that are still set aside have too few devices for certain, and stop keeping them.
    fn finish_sweep(&mut self, zone: ZoneId, events: &mut Vec<Event>) {
        self.sweeps.remove(&zone);
        let is_blocked = |at: &Ref<Ticket>| self.tickets.at(*at).is_blocked_by_taint();
        for at in Vec::from_iter(self.first_pool_claims(zone).filter(is_blocked)) {
            self.spend_lock_budget(self.claimed_lock_count(at));
            self.apply_taints_to_ticket(at, events);
            let ticket = self.tickets.at(at);
            if !self.is_sweeping(zone) && self.has_booking_lost_all_devices(ticket) {
                self.expire_ticket(at, events);
            } else {
                let locks = Vec::from_iter(self.claimed_locks(ticket).map(|it| it.lock));
                self.marked_locks.extend(locks);
            }
        }
        self.serve_marked_locks(false, events);
    }
}
