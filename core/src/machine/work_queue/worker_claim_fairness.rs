//! Serves workers and claims in the order of their arrival. Workers do not wait in the queues of counters
//! and channels, so later claims would otherwise take each permit that comes back. A claim that depends on
//! an unfinished search is decided in a later entry.

use super::channel_search::SearchUnfinished;
use crate::base::collections::record_table::Ref;
use crate::base::ids::ZoneId;
use crate::machine::Machine;
use crate::machine::execute::indirect_claims::ResolvedLocks;
use crate::machine::store::records::Lock;
use crate::machine::store::wait_queue_order::QueueKey;
use crate::protocol::answer::Refusal;
use crate::protocol::key::{Key, KeyKind, is_limit_counter};
use crate::protocol::lock_set::Part;
use alloc::vec::Vec;

impl Machine {
    /// The lock of a worker that goes before a waiting claim which is about to get these locks, because it
    /// came earlier and can get a channel.
    pub(in crate::machine) fn find_earlier_worker(
        &mut self,
        zone: ZoneId,
        turn: QueueKey,
        parts: &[Part],
    ) -> Result<Option<Ref<Lock>>, SearchUnfinished> {
        if !self.has_search_cache() {
            return Ok(self.find_earlier_worker_linearly(zone, turn, parts));
        }
        // That claim may be about to take a permit, or to make way at its counter.
        if self.searches.has_postponed_claim_before(zone, turn) {
            return Err(SearchUnfinished);
        }
        let mut rivals = self.competing_workers(zone, turn, parts);
        if self.searches.is_resumed {
            // Searches for them would empty the groups that the claim's own search needs, again and again.
            rivals.retain(|(lock, _)| self.is_queue_deferred(*lock));
        }
        self.first_worker_with_channel(zone, rivals)
    }

    /// Checks the decision on a new claim against the claims that wait for a later entry. If one of those
    /// could change it, the claim is proposed again. Other waiting claims are known to be blocked.
    pub(in crate::machine) fn check_against_deferred_claims(
        &mut self,
        zone: ZoneId,
        own: &Key,
        turn: QueueKey,
        decision: Result<ResolvedLocks, Refusal>,
    ) -> Result<ResolvedLocks, Refusal> {
        let is_unfinished = self.searches.has_unfinished_search_in(zone);
        if !self.has_search_cache() || !(is_unfinished || self.has_expiry_backlog()) {
            return decision;
        }
        let is_reviewing = self.reviews.has_review_in_zone(zone);
        if is_reviewing && own.kind() == KeyKind::Limited {
            let counters = self
                .applicable_counters(zone, own.as_bytes(), 1)
                .unwrap_or_default();
            if self
                .reviews
                .is_any_counter_under_review(zone, turn, &counters)
            {
                return Err(Refusal::Outdated);
            }
        }
        let deferred = |key: &Key| {
            let lock = self.locks.find(zone, key.as_bytes());
            lock.filter(|at| self.is_queue_deferred(*at))
        };
        let is_open = match &decision {
            Err(Refusal::NoItem) => is_unfinished || is_reviewing || deferred(own).is_some(),
            Err(Refusal::Limited { limit, .. }) => {
                deferred(&limit.counter).is_some_and(|at| self.has_free_permit(at))
            }
            Ok(ResolvedLocks::Free { .. })
                if self.searches.has_postponed_claim_before(zone, turn) =>
            {
                true
            }
            Ok(ResolvedLocks::Free { parts, .. }) => {
                let mut rivals = self.competing_workers(zone, turn, parts);
                rivals.retain(|(lock, _)| self.is_queue_deferred(*lock));
                !matches!(self.first_worker_with_channel(zone, rivals), Ok(None))
            }
            Ok(ResolvedLocks::Blocked(_)) | Err(_) => false,
        };
        if is_open {
            Err(Refusal::Outdated)
        } else {
            decision
        }
    }

    /// Checks a lock that keeps a worker from a channel. If it is a counter with room whose earlier claims
    /// are left to a later entry, they may leave a permit for the worker.
    pub(super) fn check_counter_not_deferred(
        &self,
        zone: ZoneId,
        lock: &Key,
    ) -> Result<(), SearchUnfinished> {
        let is_open = |at| self.is_queue_deferred(at) && self.has_free_permit(at);
        let may_be_open = !self.deferred.is_empty() || self.searches.has_unfinished_search_in(zone);
        if may_be_open && self.locks.find(zone, lock.as_bytes()).is_some_and(is_open) {
            return Err(SearchUnfinished);
        }
        Ok(())
    }

    /// Whether the queue of a lock is left to a later entry.
    fn is_queue_deferred(&self, lock: Ref<Lock>) -> bool {
        let queue = self.queues.for_lock(self.locks.at(lock));
        queue.is_some_and(|queue| queue.is_deferred)
    }

    /// The workers that came before a claim and may want one of its locks, each with its turn.
    fn competing_workers(
        &self,
        zone: ZoneId,
        turn: QueueKey,
        parts: &[Part],
    ) -> Vec<(Ref<Lock>, QueueKey)> {
        let mut keys = parts.iter().map(|part| part.key.as_bytes());
        let counters: Vec<&[u8]> = keys.clone().filter(|key| is_limit_counter(key)).collect();
        let channel = keys.find(|key| KeyKind::of(key) == KeyKind::Channel);
        let all = self
            .workers_to_wake_for_counters(zone, &counters, channel)
            .into_iter();
        let all = all.filter_map(|lock| Some((lock, self.first_waiter_queue_key(lock)?)));
        all.take_while(|(_, front)| *front < turn).collect()
    }

    /// The first of these workers that can get a channel, unless its own turn is left to a later entry.
    fn first_worker_with_channel(
        &mut self,
        zone: ZoneId,
        workers: Vec<(Ref<Lock>, QueueKey)>,
    ) -> Result<Option<Ref<Lock>>, SearchUnfinished> {
        let must_yield = self.searches.yielding.contains(&zone)
            && workers
                .iter()
                .any(|(lock, _)| self.is_queue_deferred(*lock));
        let may_check = self
            .searches
            .checks
            .remaining(zone, self.limits.search_steps)
            > 0;
        if must_yield || !(may_check || workers.is_empty()) {
            return Err(SearchUnfinished);
        }
        let mut checks = 0;
        let first = workers.into_iter().find_map(|(lock, front)| {
            checks += 1;
            let key = Key::copied(&self.locks.at(lock).key);
            let (channel, _) = self.run_channel_search(zone, &key, |machine, search| {
                machine.find_next_channel(zone, &key, front, search)
            });
            channel.map(|found| found.map(|_| lock)).transpose()
        });
        if matches!(first, Some(Ok(lock)) if self.is_queue_deferred(lock)) {
            self.searches.yielding.insert(zone);
            return Err(SearchUnfinished);
        }
        self.searches.checks.spend(zone, checks);
        first.transpose()
    }
}
