//! Shows the devices of a zone to the first claims of some classes, a bounded number in each entry (rule 42).
//!
//! A class needs a sweep when it gets a first claim that may have missed a device (`store/tickets.rs`). All
//! classes need one when permissions, the zone's access or the taints of a prefix change. A release needs none,
//! and taken devices are left out, so the cost of a busy pool does not grow with its size. Meanwhile
//! [`Machine::is_kept_for_pool`] keeps later claims away.

use super::PoolClass;
use crate::base::collections::record_table::Ref;
use crate::base::feature_level::Level;
use crate::base::ids::ZoneId;
use crate::machine::Machine;
use crate::machine::store::Devices;
use crate::machine::store::records::{DeferredTask, LockMetadata, Ticket};
use crate::protocol::command::Mode;
use crate::protocol::key::Key;
use alloc::collections::BTreeSet;
use alloc::vec::Vec;
use core::ops::Bound::Excluded;

/// With more classes, a sweep is for all.
pub(in crate::machine) const SWEPT_CLASSES_MAX: usize = 256;

/// The classes for which devices are swept. Below level 7, each sweep is for all.
#[derive(Clone, Debug, Default)]
pub(in crate::machine) struct SweepScope {
    pub(in crate::machine) is_whole: bool,
    /// The classes that need it for a reason of their own.
    pub(in crate::machine) classes: BTreeSet<PoolClass>,
}

/// An unfinished sweep, in the order of keys.
#[derive(Clone, Debug, Default)]
pub(in crate::machine) struct DeviceSweep {
    /// Empty before the first device.
    pub(in crate::machine) last_visited: Vec<u8>,
    pub(in crate::machine) scope: SweepScope,
    /// The pass that follows, for changes during this one.
    pub(in crate::machine) next: Option<SweepScope>,
    pub(in crate::machine) follows_whole_pass: bool,
}

impl SweepScope {
    pub(in crate::machine) const WHOLE: Self = Self {
        is_whole: true,
        classes: BTreeSet::new(),
    };

    pub(in crate::machine) fn add_class(&mut self, class: PoolClass) {
        match self.classes.len() < SWEPT_CLASSES_MAX {
            true => _ = self.classes.insert(class),
            false => self.is_whole = true,
        }
    }

    fn add(&mut self, other: Self) {
        self.is_whole |= other.is_whole;
        other
            .classes
            .into_iter()
            .for_each(|class| self.add_class(class));
    }
}

impl Machine {
    pub(in crate::machine) fn is_sweeping(&self, zone: ZoneId) -> bool {
        self.pending_sweeps(zone).next().is_some()
    }

    fn pending_sweeps(&self, zone: ZoneId) -> impl Iterator<Item = &SweepScope> {
        let running = self.sweeps.get(&zone).into_iter();
        let scopes = running.flat_map(|sweep| [Some(&sweep.scope), sweep.next.as_ref()]);
        scopes.chain([self.tickets.requested_sweep(zone)]).flatten()
    }

    fn awaits_sweep(&self, zone: ZoneId, class: &PoolClass) -> bool {
        let is_for_all = self.level < Level::VERSION_0_6;
        self.pending_sweeps(zone)
            .any(|scope| is_for_all || scope.is_whole || scope.classes.contains(class))
    }

    /// Whether others wait until a class has seen the devices. They wait for only one of several whole passes
    /// in a row, or a series of changes would stall them.
    pub(super) fn is_seeking_devices(&self, zone: ZoneId, class: &PoolClass) -> bool {
        match self
            .sweeps
            .get(&zone)
            .is_some_and(|sweep| sweep.follows_whole_pass)
        {
            true => self
                .pending_sweeps(zone)
                .any(|scope| scope.classes.contains(class)),
            false => self.awaits_sweep(zone, class),
        }
    }

    /// How many comparisons cost as much as one key of the budget: 16, and fewer with the budgets of tests.
    pub(in crate::machine) const fn terms_a_key(&self) -> usize {
        self.limits.expiry_batch.isqrt()
    }

    /// Begins the sweeps and reviews that an entry has requested, with the rest of its budget.
    pub(in crate::machine) fn begin_requested_sweeps(&mut self) {
        self.dispatch_overflowed_claims();
        let mut zones = self.schedule_requested_sweeps();
        zones.extend(self.zones_with_selected_claims());
        for zone in zones {
            self.run_zone_deferred_work(zone);
            if self.level >= Level::VERSION_0_6 && self.tickets.requested_sweep(zone).is_some() {
                // A review has set a claim aside.
                self.schedule_requested_sweeps();
                self.run_zone_deferred_work(zone);
            }
        }
        self.schedule_requested_sweeps();
    }

    /// Moves the requests into the work list, and returns their zones.
    pub(in crate::machine) fn schedule_requested_sweeps(&mut self) -> BTreeSet<ZoneId> {
        let mut requests = self.tickets.take_sweep_requests();
        requests.retain(|zone, _| self.zones.contains_key(zone));
        let zones = requests.keys().copied().collect();
        for (zone, mut scope) in requests {
            if self.level < Level::VERSION_0_6 {
                scope = SweepScope::WHOLE;
            }
            if !self.sweeps.contains_key(&zone) {
                self.defer_work(DeferredTask::DeviceSweep(zone));
            }
            let sweep = self.sweeps.entry(zone).or_default();
            match sweep.last_visited.is_empty() {
                true => sweep.scope.add(scope),
                false => sweep.next.get_or_insert_default().add(scope),
            }
        }
        zones
    }

    /// Visits as many devices as the entry's budget allows.
    pub(in crate::machine) fn continue_sweep(&mut self, zone: ZoneId) {
        let mut sweep = self.sweeps.get(&zone).cloned().unwrap_or_default();
        let mut terms = self.swept_term_count(zone, &sweep.scope);
        while !self.budget.is_used_up() {
            let claims = self.first_claims_in_scope(zone, &sweep.scope);
            let which = self.devices_to_sweep(&sweep.scope, &claims);
            let later = self
                .metadata
                .devices_from(which, zone, Excluded(&sweep.last_visited));
            let batch = Vec::from_iter(later.take(self.terms_a_key().div_ceil(terms)));
            let wanted = batch
                .iter()
                .find(|device| self.needs_visit(device, &claims));
            let Some(last) = wanted.or(batch.last()) else {
                let Some(next) = sweep.next else {
                    self.sweeps.remove(&zone);
                    return self.finish_pass(claims);
                };
                let has_own_end = self.level >= Level::VERSION_0_6;
                sweep = DeviceSweep {
                    follows_whole_pass: has_own_end && sweep.scope.is_whole,
                    scope: next,
                    ..DeviceSweep::default()
                };
                if has_own_end {
                    self.sweeps.insert(zone, sweep.clone());
                    self.finish_pass(claims);
                    terms = self.swept_term_count(zone, &sweep.scope);
                }
                continue;
            };
            sweep.last_visited = last.key.to_vec();
            if wanted.is_some() {
                self.visit_device(zone, &sweep.last_visited);
            }
            self.spend_lock_budget(terms.div_ceil(self.terms_a_key()));
        }
        self.sweeps.insert(zone, sweep);
        self.defer_work(DeferredTask::DeviceSweep(zone));
    }

    /// The terms with which a pass compares each device.
    fn swept_term_count(&self, zone: ZoneId, scope: &SweepScope) -> usize {
        let count = match scope.is_whole {
            true => self.pool_term_count(zone),
            false => scope
                .classes
                .iter()
                .map(|class| class.pool.term_count())
                .sum(),
        };
        count.max(1)
    }

    fn first_claims_in_scope(&self, zone: ZoneId, scope: &SweepScope) -> Vec<Ref<Ticket>> {
        let first = |class| self.tickets.classes().members(zone, class)?.first();
        match scope.is_whole {
            true => self.first_pool_claims(zone).collect(),
            false => scope.classes.iter().filter_map(first).collect(),
        }
    }

    /// A taken device matters only to a claim that is set aside, and to the mode that conflicts with none.
    fn devices_to_sweep(&self, scope: &SweepScope, claims: &[Ref<Ticket>]) -> Devices {
        let needs_taken = scope.is_whole
            || claims
                .iter()
                .any(|at| self.tickets.at(*at).lacks_usable_locks())
            || scope.classes.iter().any(|class| class.mode == Mode::Null);
        match needs_taken {
            true => Devices::All,
            false => Devices::Untaken,
        }
    }

    fn needs_visit(&self, device: &LockMetadata, claims: &[Ref<Ticket>]) -> bool {
        // Its queue may have waited for a claim that has ended before it could join.
        let lock = self.locks.get(device.zone, &device.key);
        let next = lock.and_then(|lock| self.queues.next_to_serve(self.queues.for_lock(lock)?));
        let may_serve = lock.zip(next).is_some_and(|(lock, at)| {
            self.can_lock_admit_mode(lock, self.queues.entry(at).packed_mode, None)
        });
        let lock = self.locks.find(device.zone, &device.key);
        let mut claims = claims.iter().map(|at| self.tickets.at(*at));
        may_serve
            || claims.any(|ticket| {
                self.wants_device(ticket, device, lock) || self.is_short_of(ticket, device)
            })
    }

    /// The first claims that are set aside, and need this device as a candidate even if it is taken.
    pub(super) fn claims_short_of(
        &self,
        device: &LockMetadata,
    ) -> impl Iterator<Item = Ref<Ticket>> {
        self.first_pool_claims(device.zone)
            .filter(|at| self.is_short_of(self.tickets.at(*at), device))
    }

    fn is_short_of(&self, ticket: &Ticket, device: &LockMetadata) -> bool {
        let is_shared_by_modes = |lock| self.check_sharing_kind(lock, Mode::Exclusive).is_ok();
        ticket.lacks_usable_locks()
            && ticket
                .pool_class()
                .is_some_and(|class| self.is_device_permitted(class, device, 0))
            && self
                .locks
                .find(device.zone, &device.key)
                .is_none_or(is_shared_by_modes)
            && (!self.is_lock_excluded(ticket, &device.key)
                && !self.has_long_lease(ticket, &device.key)
                || self.has_booking_lost_all_devices(ticket))
    }

    fn has_booking_lost_all_devices(&self, ticket: &Ticket) -> bool {
        ticket.is_detached()
            && self
                .candidate_lock_keys(ticket)
                .all(|key| self.has_lost_device(ticket, key))
    }

    fn visit_device(&mut self, zone: ZoneId, key: &[u8]) {
        let device = self.metadata.get(zone, key).into_iter();
        for at in Vec::from_iter(device.flat_map(|device| self.claims_short_of(device))) {
            let cost = self.add_candidate(at, Key::copied(key));
            self.spend_lock_budget(cost);
        }
        self.mark_device(zone, key);
        self.serve_marked_locks(false);
    }

    /// Those of the claims that are still set aside have too few devices for certain, and stop keeping them.
    fn finish_pass(&mut self, mut claims: Vec<Ref<Ticket>>) {
        claims.retain(|at| self.tickets.at(*at).lacks_usable_locks());
        for at in claims {
            self.spend_lock_budget(self.claimed_lock_count(at));
            self.apply_taints_to_ticket(at);
            let ticket = self.tickets.at(at);
            let has_seen_all = ticket
                .pool_class()
                .is_some_and(|class| !self.awaits_sweep(ticket.zone, class));
            if has_seen_all && self.has_booking_lost_all_devices(ticket) {
                self.expire_ticket(at);
            } else {
                let locks = Vec::from_iter(self.claimed_locks(ticket).map(|claimed| claimed.lock));
                self.marked_locks.extend(locks);
            }
        }
        self.serve_marked_locks(false);
    }
}
