//! Leases end in true time too. However often the leader changes, a failover neither restarts nor
//! doubles a time to live (F4a).

use super::Violations;
use crate::Nanos;
use crate::hardware::clock::DRIFT_PPM_MAX;
use std::collections::BTreeMap;
use tenure_core::base::ids::{Fence, ZoneId};

/// The delay that each change of leader may cause: the time without a leader, and the grace period.
const PER_LEADER: Nanos = 1_200_000_000;
/// The delay that is always allowed.
const ALWAYS: Nanos = 2_000_000_000;

#[derive(Clone, Copy, Debug)]
struct PromisedLease {
    at: Nanos,
    ttl_ms: u64,
    leaders: u64,
}

/// The active leases, in true time.
#[derive(Debug, Default)]
pub struct LeaseEndChecker {
    /// Whether a bound is known for this simulated world.
    pub is_enabled: bool,
    leases: BTreeMap<(ZoneId, Fence), PromisedLease>,
    leaders: u64,
}

impl LeaseEndChecker {
    /// A new leader began.
    pub fn on_new_leader(&mut self) {
        self.leaders += 1;
    }

    /// A lease was granted or renewed, for `ttl_ms` from now on.
    pub fn on_lease_set(&mut self, zone: ZoneId, fence: Fence, ttl_ms: u64, errors: &Violations) {
        let promised = PromisedLease {
            at: errors.now,
            ttl_ms,
            leaders: self.leaders,
        };
        self.leases.insert((zone, fence), promised);
    }

    /// A lease ended.
    pub fn on_ended(&mut self, zone: ZoneId, fence: Fence) {
        self.leases.remove(&(zone, fence));
    }

    /// An entry was applied. Checks that no lease is overdue by more than the changes of leader can
    /// explain.
    pub fn check_no_overdue_lease(&self, errors: &mut Violations) {
        if !self.is_enabled {
            return;
        }
        for ((_, fence), promised) in &self.leases {
            let ttl = promised.ttl_ms * (1_000_000 + 2 * DRIFT_PPM_MAX.unsigned_abs());
            let changes = self.leaders - promised.leaders;
            let due = promised.at + ttl + ALWAYS + changes * PER_LEADER;
            let now = errors.now;
            errors.check(now <= due, "leases end in true time", || {
                let late = (now - promised.at) / 1_000_000 - promised.ttl_ms;
                format!("fence {fence} is {late} ms late, after {changes} changes of leader")
            });
        }
    }
}
