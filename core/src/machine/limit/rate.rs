//! Limits with a period, which allow a number of grants in any such time.
//!
//! The permits of a grant go into a record of their own, which has no holder and lasts for the period
//! like a lock delay. So they do not depend on the client's ttl or release, also for clients that know
//! nothing of rates, and a new grant for an upgrade or an adoption does not count again.

use crate::base::ids::ZoneId;
use crate::machine::Machine;
use crate::machine::lock::grant::ClaimedLock;
use crate::machine::store::records::{Grant, GrantState};
use crate::machine::store::wait_queue_order::QueueKey;
use crate::protocol::answer::Refusal;
use crate::protocol::key::{KeyKind, LIMIT_NAME, is_limit_counter, reserved_pair_text};
use crate::protocol::lock_set::LockSet;
use alloc::vec::Vec;
use core::time::Duration;

impl Machine {
    /// Takes the counters of rates out of the locks that a claim is about to get, and charges its permits
    /// to them. `holder` is the name that refusals show.
    pub(in crate::machine) fn charge_rate_limits(
        &mut self,
        zone: ZoneId,
        holder: &[u8],
        claimed: &mut Vec<ClaimedLock>,
    ) {
        claimed.retain(|counter| {
            let period = self.rate_period(zone, &self.locks.at(counter.lock).key);
            if let Some(period) = period {
                self.keep_permits_for(zone, holder, *counter, period);
            }
            period.is_none()
        });
    }

    /// If several rates are full, a retry must wait for the last of them. So that one is named instead of `first`.
    pub(in crate::machine) fn refusal_with_latest_retry(
        &self,
        zone: ZoneId,
        queue_key: QueueKey,
        requested: &LockSet,
        first: Refusal,
    ) -> Refusal {
        let own = &requested.last().key;
        let is_limited = self.limit_store.has_rates() && matches!(first, Refusal::Limited { .. });
        let Some(permits) = own.limit_permits().filter(|_| is_limited) else {
            return first;
        };
        let counters = self.applicable_counters(zone, own.as_bytes(), permits);
        let counters = counters.iter().flatten();
        let full = counters.filter(|part| !self.can_take_part_now(zone, queue_key, part));
        let refusals = full.map(|part| self.limit_full_refusal(zone, queue_key, part));
        let later = refusals.filter(|refusal| refusal.retry_after_ms() > first.retry_after_ms());
        later.max_by_key(Refusal::retry_after_ms).unwrap_or(first)
    }

    /// Whether a grant has neither a lock nor a counter, and a rate applies to its pairs.
    pub(in crate::machine) fn is_only_for_rates(&self, grant: &Grant) -> bool {
        let mut keys = self
            .grants
            .holds_of(grant)
            .map(|(_, hold)| &*self.locks.at(hold.lock).key);
        let only = keys
            .next()
            .filter(|_| self.limit_store.has_rates() && keys.next().is_none());
        only.filter(|key| KeyKind::of(key) == KeyKind::Limited)
            .is_some_and(|pairs| {
                let counters = self.applicable_counters(grant.zone, pairs, 1);
                counters
                    .iter()
                    .flatten()
                    .any(|part| self.rate_period(grant.zone, part.key.as_bytes()).is_some())
            })
    }

    /// The period of the limit, if the lock is the counter of a rate.
    fn rate_period(&self, zone: ZoneId, key: &[u8]) -> Option<Duration> {
        if !self.limit_store.has_rates() || !is_limit_counter(key) {
            return None;
        }
        let name = reserved_pair_text(key, LIMIT_NAME);
        let period_ms = self.limit_store.get(zone, name)?.period_ms?;
        Some(Duration::from_millis(period_ms))
    }

    fn keep_permits_for(
        &mut self,
        zone: ZoneId,
        holder: &[u8],
        counter: ClaimedLock,
        period: Duration,
    ) {
        let record = Grant {
            fence: self.next_fence(zone),
            since: self.stamp,
            state: GrantState::Lost {
                until: self.stamp.plus(period),
                closure: None,
            },
            names: holder.into(),
            owner_len: 0,
            has_arrival: false,
            zone,
            holds: None,
            request: None,
            entered: 0,
            delay_ms: 0,
            user: None,
        };
        let at = self.grants.insert(record, &mut self.sessions);
        self.grants.add_hold(
            at,
            counter.lock,
            counter.packed_mode,
            &mut self.locks,
            &self.queues,
        );
    }
}
