//! Invariants of the claims for pools.

use crate::base::feature_level::Level;
use crate::machine::Machine;
use crate::machine::integrity::audit::{AuditResult, ensure};
use crate::machine::store::Devices;
use crate::machine::store::records::{LockMetadata, Ticket};
use crate::protocol::command::Mode;
use core::ops::Bound::Unbounded;

impl Machine {
    pub(in crate::machine) fn audit_pool_claim(&self, ticket: &Ticket) -> AuditResult {
        let Some(class) = ticket.pool_class() else {
            return Ok(());
        };
        let has_choice = ticket.is_any_of_claim() || ticket.offered || ticket.is_passed_over();
        ensure(
            has_choice
                && ticket.requested_locks().is_none()
                && !ticket.is_reentrant()
                && !matches!(class.mode, Mode::Permits { .. })
                && ticket
                    .taints
                    .as_ref()
                    .is_some_and(|taints| taints.tolerated == class.tolerated)
                && ticket.wanted_count() == usize::from(class.count)
                && self.claimed_locks(ticket).count() >= ticket.wanted_count(),
            "a claim for a pool agrees with its class",
        )
    }

    /// Compares all devices with all classes, in the zones without unfinished work.
    pub(in crate::machine) fn audit_dispatch(&self) -> AuditResult {
        for zone in self.zones.keys().copied() {
            let keys = |which| {
                self.metadata
                    .devices_from(which, zone, Unbounded)
                    .map(|device| &device.key)
            };
            let untaken = keys(Devices::All).filter(|key| !self.is_held_exclusively(zone, key));
            ensure(
                untaken.eq(keys(Devices::Untaken)),
                "the untaken devices are listed",
            )?;
        }
        let zones = self
            .zones
            .keys()
            .filter(|zone| self.has_pool_claims(**zone) && !self.has_expiry_backlog_in(**zone));
        for device in
            zones.flat_map(|zone| self.metadata.devices_from(Devices::All, *zone, Unbounded))
        {
            let lock = self.locks.find(device.zone, &device.key);
            let next = self.next_pool_claim(device).filter(|at| {
                let turn = self.tickets.at(*at).queue_key_when_connected();
                lock.is_none_or(|lock| self.is_first_in_queue(turn, lock))
            });
            for at in next.into_iter().chain(self.claims_short_of(device)) {
                let ticket = self.tickets.at(at);
                let is_candidate = self
                    .requested_lock_keys(ticket)
                    .any(|key| *key == *device.key);
                ensure(
                    is_candidate || self.may_have_missed_handover(ticket, device),
                    "a claim for a pool waits for each device that it needs",
                )?;
            }
        }
        Ok(())
    }

    /// Below level 7, a claim does not notice that its owner has given a device to another holder, until that
    /// one releases it. See [`Machine::on_owner_leaving_grant`].
    fn may_have_missed_handover(&self, ticket: &Ticket, device: &LockMetadata) -> bool {
        let lock = self.locks.find(device.zone, &device.key);
        self.level < Level::VERSION_0_6
            && ticket
                .pool_class()
                .is_some_and(|class| !class.owner.is_empty())
            && !self.admits_mode(lock, Mode::Exclusive)
    }
}
