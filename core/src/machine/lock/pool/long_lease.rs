//! A claim for several devices holds back the free ones until it has enough. Behind a booking of days, that
//! would idle them all. So a claim that needs a device with a long lease is set aside until the lease ends.
//!
//! Only the leases of claims that arrived before it count, or later bookings could starve it. The time left
//! counts from its arrival, so that only a command changes the verdict.

use super::PoolClass;
use crate::base::collections::record_table::Ref;
use crate::base::feature_level::Level;
use crate::base::limits::{BLOCKERS_SOUGHT_MAX, LONG_LEASE_MS};
use crate::base::time::ClusterTime;
use crate::machine::Machine;
use crate::machine::store::holders_by_mode::PackedMode;
use crate::machine::store::records::{Expiry, Grant, GrantState, Ticket};
use crate::protocol::command::{Lifetime, Mode};
use core::time::Duration;

impl Grant {
    /// Its end, unless it lives by frequent renewals, or was granted without an end.
    fn long_term_end(&self) -> Option<ClusterTime> {
        match self
            .expiry()
            .filter(|_| !matches!(self.state, GrantState::Answered(_)))?
        {
            Expiry::Lease(lease) => (lease.ttl_ms > LONG_LEASE_MS).then_some(lease.deadline),
            Expiry::Static { until } => (*until < ClusterTime::MAX).then_some(*until),
            Expiry::Session { .. } => None,
        }
    }
}

impl Machine {
    /// Whether a claim does not count on this device.
    pub(in crate::machine) fn has_long_lease(&self, ticket: &Ticket, key: &[u8]) -> bool {
        let class = ticket
            .pool_class()
            .filter(|class| class.count > 1 && class.mode != Mode::Null);
        let Some(lock) = class.and_then(|_| self.locks.get(ticket.zone, key)) else {
            return false;
        };
        let horizon = ticket
            .since
            .plus(Duration::from_millis(LONG_LEASE_MS.into()));
        self.grants
            .holders(lock)
            .take(BLOCKERS_SOUGHT_MAX)
            .any(|(grant, hold)| {
                hold.packed_mode == PackedMode::EXCLUSIVE
                    && grant.arrival().unwrap_or(grant.since) < ticket.since
                    && grant.long_term_end() > Some(horizon)
            })
    }

    /// Records the arrival even of a short lease, since its holder may extend it.
    pub(in crate::machine) fn on_granted_after_wait(
        &mut self,
        at: Ref<Grant>,
        lifetime: Lifetime,
        arrival: ClusterTime,
    ) {
        if lifetime != Lifetime::Session && self.level >= Level::VERSION_0_6 {
            self.grants.update(at, |grant| grant.set_arrival(arrival));
            self.on_lease_changing(at);
        }
    }

    /// Must be called when the end or the mode of a grant changes, while the grant is a long one.
    pub(in crate::machine) fn on_lease_changing(&mut self, at: Ref<Grant>) {
        let grant = self.grants.at(at);
        if grant.long_term_end().is_none() {
            return;
        }
        let has_count = |class: &PoolClass| class.count > 1;
        if self.level >= Level::VERSION_0_6 {
            self.on_devices_of_grant_changed(at, has_count);
        } else if self
            .tickets
            .classes()
            .in_zone(grant.zone)
            .any(|(class, _)| has_count(class))
        {
            self.on_eligibility_changed(grant.zone);
        }
    }
}
