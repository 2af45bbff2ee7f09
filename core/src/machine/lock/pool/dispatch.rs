//! A free device looks for its claim.
//!
//! A device that readers share is not free for a writer. So it holds back further readers only if it is one of
//! the writer's candidates, which is enough to keep them from starving it.

use crate::base::collections::record_table::Ref;
use crate::base::ids::ZoneId;
use crate::base::limits::KEY_BYTES_MAX;
use crate::machine::Machine;
use crate::machine::lock::grant::ClaimedLock;
use crate::machine::store::holders_by_mode::PackedMode;
use crate::machine::store::records::{Lock, LockMetadata, Ticket};
use crate::machine::store::wait_queue_order::QueueKey;
use crate::protocol::answer::Blocker;
use crate::protocol::command::Mode;
use crate::protocol::key::Key;
use crate::protocol::lock_set::Part;
use alloc::vec::Vec;

/// What a candidate is worth to its claim, the least first.
#[derive(Eq, Ord, PartialEq, PartialOrd)]
enum CandidateRank {
    Excluded,
    LongLease,
    Taken,
    Free,
}

impl Machine {
    /// The first claim of each class.
    pub(super) fn first_pool_claims(&self, zone: ZoneId) -> impl Iterator<Item = Ref<Ticket>> {
        self.tickets
            .classes()
            .in_zone(zone)
            .filter_map(|(_, members)| members.first())
    }

    /// Whether the holders of a lock leave room for this mode.
    pub(super) fn admits_mode(&self, lock: Option<Ref<Lock>>, mode: Mode) -> bool {
        lock.is_none_or(|at| {
            let lock = self.locks.at(at);
            !self.queues.is_held_or_awaited(lock)
                || self.check_sharing_kind(at, mode).is_ok()
                    && self.can_lock_admit_mode(lock, PackedMode::from_mode(mode), None)
        })
    }

    /// The earliest claim for a pool that could use a device at once.
    pub(super) fn next_pool_claim(&self, device: &LockMetadata) -> Option<Ref<Ticket>> {
        let lock = self.locks.find(device.zone, &device.key);
        let first_claims = self.first_pool_claims(device.zone);
        let wanting =
            first_claims.filter(|at| self.wants_device(self.tickets.at(*at), device, lock));
        wanting.min_by_key(|at| self.tickets.at(*at).queue_key_when_connected())
    }

    /// Whether a first claim could use a device at once. `lock` is the device's record, if it has one.
    pub(super) fn wants_device(
        &self,
        ticket: &Ticket,
        device: &LockMetadata,
        lock: Option<Ref<Lock>>,
    ) -> bool {
        ticket.pool_class().is_some_and(|class| {
            self.admits_mode(lock, class.mode)
                // Until its sweep ends, a claim that is set aside may still find enough devices.
                && (!ticket.lacks_usable_locks() || class.count == 1 || self.is_seeking_devices(device.zone, class))
                && self.can_use_device(ticket, device)
        })
    }

    /// The data of a lock, if it is a device in a zone where claims wait for pools.
    pub(super) fn device_in_demand(&self, zone: ZoneId, key: &[u8]) -> Option<&LockMetadata> {
        self.has_pool_claims(zone)
            .then(|| self.metadata.get(zone, key))?
            .filter(|metadata| metadata.is_device())
    }

    /// Whether a claim for a pool gets this lock before `turn`, even if it is not in the queue yet.
    pub(in crate::machine) fn is_kept_for_pool(
        &self,
        zone: ZoneId,
        key: &[u8],
        turn: QueueKey,
    ) -> bool {
        let next = self
            .device_in_demand(zone, key)
            .and_then(|device| self.next_pool_claim(device));
        next.is_some_and(|at| self.tickets.at(at).queue_key_when_connected() < turn)
    }

    /// The claim for a pool that keeps a lock idle, as refusals show it.
    pub(in crate::machine) fn pool_claim_as_blocker(&self, at: Ref<Lock>) -> Option<Blocker> {
        let lock = self.locks.at(at);
        let (ticket, entry) = self.waiters_of_lock(lock).next()?;
        let keeps_idle =
            lock.holders.is_none() && ticket.pool_class().is_some() && !ticket.is_set_aside();
        keeps_idle.then(|| self.waiter_as_blocker(self.waiter_name(ticket), at, entry.packed_mode))
    }

    /// Adds the claim that is next for a device to its queue. Returns the cost in keys, which the caller
    /// charges after serving the queue, so that the smallest budget is enough for both.
    pub(in crate::machine) fn dispatch_device(&mut self, at: Ref<Lock>) -> usize {
        let lock = self.locks.at(at);
        let zone = lock.zone;
        let Some(device) = self.device_in_demand(zone, &lock.key) else {
            return 0;
        };
        if !self
            .tickets
            .classes()
            .in_zone(zone)
            .any(|(class, _)| self.admits_mode(Some(at), class.mode))
        {
            return 0;
        }
        if self.budget.is_used_up() {
            let queue = self.queues.ensure_queue(at, &mut self.locks);
            self.defer_serving_queue(queue);
            return 0;
        }
        let key = Key::copied(&lock.key);
        let short = Vec::from_iter(self.claims_short_of(device));
        let mut cost = self.pool_term_count(zone) / self.terms_a_key();
        for ticket in short {
            cost += self.add_candidate(ticket, key.clone());
        }
        let next = self
            .metadata
            .get(zone, key.as_bytes())
            .and_then(|device| self.next_pool_claim(device));
        let next = next.filter(|ticket| {
            self.is_first_in_queue(self.tickets.at(*ticket).queue_key_when_connected(), at)
        });
        cost + next.map_or(0, |ticket| self.add_candidate(ticket, key))
    }

    /// Lets a claim wait for a device instead of its least useful candidate, and returns the cost in keys.
    /// The caller must then call [`Self::serve_marked_locks`].
    pub(super) fn add_candidate(&mut self, at: Ref<Ticket>, key: Key) -> usize {
        if self.awaits_taint_review(self.tickets.at(at)) {
            self.apply_taints_to_ticket(at);
        }
        let ticket = self.tickets.at(at);
        let is_new = self
            .requested_lock_keys(ticket)
            .all(|requested| requested != key.as_bytes());
        let Some(mode) = ticket
            .pool_class()
            .filter(|_| is_new)
            .map(|class| class.mode)
        else {
            return 0;
        };
        let mut left = Vec::from_iter(self.claimed_locks(ticket));
        let cost = left.len();
        left.sort_by_cached_key(|claimed| self.rank_candidate(ticket, *claimed));
        // Long names may leave room for only as many as the claim takes.
        let bytes: usize = self.candidate_lock_keys(ticket).map(<[u8]>::len).sum();
        let has_room = bytes + key.as_bytes().len() <= KEY_BYTES_MAX;
        left.truncate(if has_room {
            1
        } else {
            left.len() + 1 - ticket.wanted_count()
        });
        self.tickets.update(at, |ticket| {
            if let Some(taints) = &mut ticket.taints {
                taints
                    .skipped_locks
                    .retain(|skipped| has_room && skipped.key != key);
            }
        });
        self.leave_queues(at, |lock| left.iter().any(|claimed| claimed.lock == lock));
        let has_joined = self.join_queues_while(at, Vec::from([Part { key, mode }]), |_, _| true);
        assert!(has_joined, "a device that permits share is no candidate");
        self.apply_taints_to_ticket(at);
        cost
    }

    fn rank_candidate(&self, ticket: &Ticket, claimed: ClaimedLock) -> CandidateRank {
        let key = &self.locks.at(claimed.lock).key;
        if self.is_lock_excluded(ticket, key) {
            CandidateRank::Excluded
        } else if self.has_long_lease(ticket, key) {
            CandidateRank::LongLease
        } else if self.can_take_lock_now(ticket.queue_key_when_connected(), claimed) {
            CandidateRank::Free
        } else {
            CandidateRank::Taken
        }
    }
}
