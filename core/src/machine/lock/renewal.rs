//! Renewals of leases.
//!
//! A renewal can be delayed for any time, while its client renews elsewhere and relies on that
//! answer. So a promised end moves earlier only by a renewal that names the last one by its number.
//! Only the client can tell that: a server sees the order of arrival, not that of sending.

use super::grant::millis_rounded_down;
use crate::base::collections::record_table::Ref;
use crate::base::feature_level::Level;
use crate::base::ids::{Fence, ZoneId};
use crate::base::time::ClusterTime;
use crate::machine::Machine;
use crate::machine::store::records::{Expiry, Grant, Lease};
use crate::protocol::answer::{Answer, Refusal};
use crate::protocol::command::Command;
use crate::protocol::key::Key;
use core::time::Duration;

impl Machine {
    /// Returns the lease that a renewal extends. Changes nothing.
    pub(in crate::machine) fn plan_renewal(
        &self,
        zone: ZoneId,
        key: &Key,
        fence: Fence,
    ) -> Result<(Ref<Grant>, Lease), Refusal> {
        let at = self.require_live_grant(zone, key, fence)?;
        match self.grants.at(at).expiry() {
            Some(Expiry::Lease(lease)) => Ok((at, *lease)),
            Some(Expiry::Session { .. } | Expiry::Static { .. }) | None => Err(Refusal::NotLeased),
        }
    }

    /// Renews a lease in an entry with the time `clock`. Without `new_ttl_ms` it keeps its ttl.
    pub(in crate::machine) fn renew_lease(
        &mut self,
        command: &Command,
        key: &Key,
        fence: Fence,
        new_ttl_ms: Option<u64>,
        clock: ClusterTime,
    ) -> Result<Answer, Refusal> {
        let (at, before) = self.plan_renewal(command.zone, key, fence)?;
        let ttl_ms = new_ttl_ms.map_or(before.ttl_ms, |ms| u32::try_from(ms).unwrap_or(u32::MAX));
        let requested_end = clock.plus(Duration::from_millis(ttl_ms.into()));
        let mut lease = Lease {
            deadline: requested_end,
            ttl_ms,
            renewal: None,
        };
        let mut retained_end = None;
        if self.level >= Level::SENDER_TIME {
            let named = command.validity.renewal.filter(|_| new_ttl_ms.is_some());
            let is_next = named.is_some() && named == before.renewal;
            retained_end = (requested_end < before.deadline && !is_next).then_some(before.deadline);
            lease.deadline = retained_end.unwrap_or(requested_end);
            lease.renewal = Some(before.renewal.unwrap_or(0).wrapping_add(1));
        } else if let Some(known) = command.validity.follows
            && requested_end < before.deadline
            && known != before.deadline
        {
            lease = before;
        }
        self.on_lease_changing(at);
        self.grants.update(at, |grant| {
            if let Some(expiry) = grant.expiry_mut() {
                *expiry = Expiry::Lease(lease);
            }
        });
        self.on_lease_changing(at);
        let left = |end: ClusterTime| millis_rounded_down(end.since(clock));
        let revoked_ms = self.grants.at(at).revoked_until().map(left);
        let capped = |ms: u64| ms.min(revoked_ms.unwrap_or(u64::MAX));
        Ok(Answer::Renewed {
            fence,
            ttl_ms: capped(ttl_ms.into()),
            revoked_ms,
            renewal: lease.renewal,
            remaining_ms: retained_end.map(left).map(capped),
        })
    }
}
