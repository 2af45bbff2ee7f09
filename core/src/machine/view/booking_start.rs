//! When a waiting booking begins, if the bookings before it keep their full time. While a job holds one of its
//! locks, that is unknown.

use crate::base::limits::{BLOCKERS_SOUGHT_MAX, CLAIM_KEYS_MAX};
use crate::base::time::ClusterTime;
use crate::machine::Machine;
use crate::machine::store::holders_by_mode::PackedMode;
use crate::machine::store::records::{Expiry, Grant, Lock, Ticket};
use crate::protocol::command::Lifetime;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::time::Duration;

/// Behind more entries in all of its queues, the start of a booking is unknown.
const ENTRIES_READ_MAX: usize = 2048;
const NEVER: u64 = u64::MAX;
/// Jobs renew leases of up to this length.
const JOB_TTL_MS_MAX: u32 = 60_000;

impl Grant {
    /// Whether it has the end that its claim asked for, and that is too far for a job's lease.
    fn has_first_term(&self) -> bool {
        match self.expiry() {
            Some(Expiry::Lease(lease)) => {
                let ttl = Duration::from_millis(lease.ttl_ms.into());
                lease.ttl_ms > JOB_TTL_MS_MAX && lease.deadline <= self.since.plus(ttl)
            }
            Some(Expiry::Static { .. }) => true,
            Some(Expiry::Session { .. }) | None => false,
        }
    }
}

impl Ticket {
    /// How long its grant would last without a renewal.
    pub(super) fn lifetime_ms(&self) -> Option<u64> {
        match self.options()?.lifetime {
            Lifetime::Lease { ttl_ms: ms } | Lifetime::Fixed { ms } => Some(ms),
            Lifetime::Static | Lifetime::Session => None,
        }
    }
}

impl Machine {
    /// The queue entries that [`Self::booking_start_ms`] reads. `None` if it cannot tell the start. A claim
    /// with the most candidates may get a device that is none of them.
    pub(super) fn booking_start_cost(&self, ticket: &Ticket) -> Option<usize> {
        if !ticket.is_detached()
            || ticket.is_set_aside()
            || self.candidate_lock_keys(ticket).count() >= CLAIM_KEYS_MAX
        {
            return None;
        }
        let count: u64 = self
            .queues
            .entries_of(ticket)
            .map(|(at, _)| 1 + u64::from(self.queues.rank(at)))
            .sum();
        if self.ticket_queue_position(ticket) > count {
            return None; // earlier claims for a pool are not in these queues
        }
        usize::try_from(count)
            .ok()
            .filter(|count| *count <= ENTRIES_READ_MAX)
    }

    /// Gives each booking in turn those of this one's locks that are free first.
    pub(super) fn booking_start_ms(&self, ticket: &Ticket, now: ClusterTime) -> Option<u64> {
        self.booking_start_cost(ticket)?;
        let mut free_in = Vec::new();
        let mut bookings = BTreeMap::new();
        for (index, claimed) in self.claimed_locks(ticket).enumerate() {
            let lock = self.locks.at(claimed.lock);
            if self
                .keeper_of(claimed.lock)
                .is_some_and(|keeper| !keeper.is_detached())
            {
                return None; // a job keeps it for an unknown time
            }
            free_in.push(self.ms_until_free(lock, now)?);
            let waiters = self
                .waiters_of_lock(lock)
                .take_while(|(waiter, _)| waiter.queue_key() <= ticket.queue_key());
            for (booking, entry) in waiters.filter(|(waiter, _)| waiter.is_detached()) {
                if entry.packed_mode != PackedMode::EXCLUSIVE {
                    return None;
                }
                let (_, locks) = bookings
                    .entry(booking.queue_key())
                    .or_insert((booking, Vec::new()));
                locks.push(index);
            }
        }
        let mut start = NEVER;
        for (booking, mut locks) in bookings.into_values() {
            locks.sort_by_key(|lock| free_in.get(*lock));
            locks.truncate(booking.wanted_count());
            start = *free_in.get(*locks.last()?)?;
            for index in locks {
                *free_in.get_mut(index)? = start.saturating_add(booking.lifetime_ms()?);
            }
        }
        (start < NEVER).then_some(start)
    }

    /// `None` while a job holds the lock.
    fn ms_until_free(&self, lock: &Lock, now: ClusterTime) -> Option<u64> {
        let holders = self.grants.holders(lock).take(BLOCKERS_SOUGHT_MAX);
        let mut ends = holders.map(|(grant, hold)| {
            let holder = self.holder_view(lock, grant, hold, now);
            match (grant.is_lost(), holder.remaining_ms) {
                (true, left) => left,
                (false, None) => Some(NEVER),
                (false, Some(left)) => holder
                    .expected_end_ms()
                    .or(grant.has_first_term().then_some(left)),
            }
        });
        ends.try_fold(0, |latest, end| Some(end?.max(latest)))
    }
}
