//! The positions of the claims that wait for devices.
//!
//! A claim for a pool stands behind each earlier claim that can use one of its devices. The queues cannot tell
//! that, since in a large pool a claim joins the queue of most devices only when they are free.

use super::PoolClass;
use crate::base::feature_level::Level;
use crate::base::ids::ZoneId;
use crate::machine::lock::grant::ClaimedLock;
use crate::machine::store::records::{Lock, Ticket};
use crate::machine::store::wait_queue_order::QueueKey;
use crate::machine::{Machine, len_to_u64};
use alloc::vec::Vec;

/// Behind more claims by name, the position for a device may be too low.
const WAITERS_READ_MAX: usize = 64;
/// How many candidates of another class are compared with a pool. A small overlap of two large pools may be
/// missed, but for all claims with the same devices alike, so these keep their order.
const CANDIDATES_COMPARED_MAX: usize = 8;

impl Machine {
    /// The position of a claim for a pool, whose position in the queues of its `candidates` is `queued`.
    pub(in crate::machine) fn position_in_pool<'a>(
        &'a self,
        zone: ZoneId,
        class: &PoolClass,
        turn: QueueKey,
        candidates: impl Iterator<Item = &'a [u8]>,
        queued: u64,
    ) -> u64 {
        let classes = self.tickets.classes();
        let own = classes.members(zone, class);
        if self.level < Level::VERSION_0_6 {
            return queued.max(
                1 + len_to_u64(own.map_or(0, |members| members.count_before(turn, &self.tickets))),
            );
        }
        // All claims of a class take their sample of the pool from the first.
        let own_first = own
            .and_then(|members| members.first())
            .map(|at| self.tickets.at(at));
        let sample = own_first.map_or_else(
            || Vec::from_iter(candidates),
            |first| self.requested_lock_keys(first).collect(),
        );
        let usable = || {
            sample
                .iter()
                .copied()
                .filter(|key| self.accepts_device(zone, class, key))
        };
        let is_covered_by = |other| {
            usable().next().is_some() && usable().all(|key| self.accepts_device(zone, other, key))
        };
        let is_set_aside = own_first.is_some_and(Ticket::lacks_usable_locks);
        let in_classes = classes.in_zone(zone).filter_map(|(other, members)| {
            let first = self.tickets.at(members.first()?);
            let count = match (first.lacks_usable_locks(), is_set_aside) {
                (true, false) => 0,
                (false, true) => members.count_before(QueueKey::FIRST_SET_ASIDE, &self.tickets),
                (true, true) | (false, false) => members.count_before(turn, &self.tickets),
            };
            let competes = || match is_set_aside {
                true => self.has_candidate_in_pool(first, class),
                false => self.accepts_candidate_of(class, first) || is_covered_by(other),
            };
            (count > 0 && (other == class || competes())).then_some(count)
        });
        let ahead =
            in_classes.sum::<usize>() + self.fewest_undispatched_ahead(zone, usable(), turn);
        queued.max(1 + len_to_u64(ahead))
    }

    fn fewest_undispatched_ahead<'a>(
        &self,
        zone: ZoneId,
        keys: impl Iterator<Item = &'a [u8]>,
        turn: QueueKey,
    ) -> usize {
        let mut fewest = None;
        for key in keys {
            match self
                .locks
                .get(zone, key)
                .map_or(0, |lock| self.count_undispatched_ahead(lock, turn))
            {
                0 => return 0,
                count => fewest = Some(count.min(fewest.unwrap_or(count))),
            }
        }
        fewest.unwrap_or(0)
    }

    /// Whether a device would suit the claims of a class. Quotas and holders do not count, since they change.
    fn accepts_device(&self, zone: ZoneId, class: &PoolClass, key: &[u8]) -> bool {
        self.is_in_pool(zone, &class.pool, key)
            && self
                .untolerated_taints(zone, key, &class.tolerated)
                .is_none()
            && self.may_lock(zone, &class.user, key)
    }

    fn accepts_candidate_of(&self, class: &PoolClass, other: &Ticket) -> bool {
        self.sample_candidates(other).any(|key| {
            self.accepts_device(other.zone, class, key) && !self.is_lock_excluded(other, key)
        })
    }

    /// Whether a paused class would compete with a claim once the taints are removed.
    fn has_candidate_in_pool(&self, other: &Ticket, class: &PoolClass) -> bool {
        self.sample_candidates(other).any(|key| {
            self.is_in_pool(other.zone, &class.pool, key)
                && self.may_lock(other.zone, &class.user, key)
        })
    }

    fn sample_candidates<'a>(&'a self, ticket: &'a Ticket) -> impl Iterator<Item = &'a [u8]> {
        let count = self.claimed_locks(ticket).count();
        let step = count.div_ceil(CANDIDATES_COMPARED_MAX).max(1);
        self.requested_lock_keys(ticket).step_by(step)
    }

    /// The claims before `turn` in the queue of a lock, without those that a class counts.
    fn count_undispatched_ahead(&self, lock: &Lock, turn: QueueKey) -> usize {
        let waiters = self.waiters_of_lock(lock).take(WAITERS_READ_MAX);
        waiters
            .filter(|(waiter, _)| {
                waiter.queue_key() < turn && (waiter.offered || waiter.dispatched_class().is_none())
            })
            .count()
    }

    /// How many claims come before `turn` for any of these locks, if `queued` do so in the shortest queue.
    fn count_claims_ahead(&self, locks: &[ClaimedLock], turn: QueueKey, queued: u64) -> u64 {
        let records = || locks.iter().map(|claimed| self.locks.at(claimed.lock));
        let devices = records().filter_map(|lock| self.device_in_demand(lock.zone, &lock.key));
        let devices = Vec::from_iter(devices.take(CANDIDATES_COMPARED_MAX));
        let Some(zone) = devices.first().map(|device| device.zone) else {
            return queued;
        };
        let competes = |first: &Ticket| {
            !first.is_set_aside()
                && devices
                    .iter()
                    .any(|device| self.can_use_device(first, device))
        };
        let classes = self
            .tickets
            .classes()
            .in_zone(zone)
            .map(|(_, members)| members);
        let in_classes: usize = classes
            .filter(|members| {
                members
                    .first()
                    .is_some_and(|at| competes(self.tickets.at(at)))
            })
            .map(|members| members.count_before(turn, &self.tickets))
            .sum();
        let keys = records().map(|lock| &*lock.key);
        queued.max(len_to_u64(
            in_classes + self.fewest_undispatched_ahead(zone, keys, turn),
        ))
    }

    /// The position of a claim by name, whose queues give it the position `queued`.
    pub(in crate::machine) fn position_by_name(
        &self,
        locks: &[ClaimedLock],
        is_for_any: bool,
        turn: QueueKey,
        queued: u64,
    ) -> u64 {
        match locks.len() == 1 || is_for_any && self.level >= Level::VERSION_0_6 {
            true => 1 + self.count_claims_ahead(locks, turn, queued - 1),
            false => queued,
        }
    }
}
