//! Wakes the workers that wait.
//!
//! Each ready channel that a waiting worker accepts is in a group at a lock that blocks it, unless a limit
//! stops the whole queue. So a permit concerns workers only if channels wait at its counter.

use super::{Item, ItemState};
use crate::base::collections::record_table::Ref;
use crate::base::hash::hash64;
use crate::base::ids::ZoneId;
use crate::base::lock_name_pairs::RawPair;
use crate::machine::Machine;
use crate::machine::integrity::audit::{AuditResult, ensure};
use crate::machine::store::records::Lock;
use crate::machine::store::wait_queue_order::QueueKey;
use crate::protocol::key::{Key, KeyKind, LIMIT_NAME, QUEUE_NAME, reserved_pair_text};
use crate::protocol::lock_set::Part;
use crate::protocol::selector::Selector;
use crate::protocol::worker_request::WorkerRequest;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;

/// The locks for which workers wait.
#[derive(Debug, Default, Eq, PartialEq)]
pub(in crate::machine) struct WaitingWorkers {
    /// By zone and key. Those of one queue are neighbours.
    locks: BTreeMap<ZoneId, BTreeMap<Key, WorkerRequest>>,
    /// The terms of their selectors, by [`zone_and_queue_hash`].
    terms: BTreeMap<(ZoneId, u64), usize>,
}

/// The zone and the hash of the queue of a channel, or of a lock for workers.
fn zone_and_queue_hash(zone: ZoneId, key: &Key) -> (ZoneId, u64) {
    (zone, hash64(key.queue().as_bytes()))
}

impl WaitingWorkers {
    pub(in crate::machine) fn is_empty(&self) -> bool {
        self.locks.is_empty()
    }

    /// The number of different requests with which the workers of a zone wait.
    pub(in crate::machine) fn distinct_request_count_in(&self, zone: ZoneId) -> usize {
        self.locks.get(&zone).map_or(0, BTreeMap::len)
    }

    /// The number of terms with which a channel is matched when it becomes ready.
    pub(in crate::machine) fn selector_term_count_for(&self, zone: ZoneId, channel: &Key) -> usize {
        self.terms
            .get(&zone_and_queue_hash(zone, channel))
            .copied()
            .unwrap_or(0)
    }

    /// Whether workers wait for this lock.
    pub(super) fn contains(&self, zone: ZoneId, key: &Key) -> bool {
        self.locks
            .get(&zone)
            .is_some_and(|all| all.contains_key(key))
    }

    /// Notes that a lock has a record, if it is one for workers.
    pub(in crate::machine) fn insert(&mut self, zone: ZoneId, key: &[u8]) {
        if KeyKind::of(key) == KeyKind::Workers {
            let key = Key::copied(key);
            if let Some(take) = WorkerRequest::from_key(&key).filter(|_| !self.contains(zone, &key))
            {
                if let Some(terms) = take.selector.as_ref().map(Selector::term_count) {
                    *self
                        .terms
                        .entry(zone_and_queue_hash(zone, &key))
                        .or_default() += terms;
                }
                self.locks.entry(zone).or_default().insert(key, take);
            }
        }
    }

    /// Notes that a lock for workers has no record any more.
    fn remove(&mut self, zone: ZoneId, key: &Key) {
        let Some(all) = self.locks.get_mut(&zone) else {
            return;
        };
        let selector = all.remove(key).and_then(|take| take.selector);
        if all.is_empty() {
            self.locks.remove(&zone);
        }
        let queue = zone_and_queue_hash(zone, key);
        if let Some((selector, terms)) = selector.zip(self.terms.get_mut(&queue)) {
            *terms -= selector.term_count();
            if *terms == 0 {
                self.terms.remove(&queue);
            }
        }
    }

    fn in_zone(&self, zone: ZoneId) -> impl Iterator<Item = (&Key, &WorkerRequest)> {
        self.locks.get(&zone).into_iter().flatten()
    }

    pub(super) fn of_queue(
        &self,
        zone: ZoneId,
        name: &str,
    ) -> impl Iterator<Item = (&Key, &WorkerRequest)> {
        let first =
            Key::from_raw_pairs([RawPair::from_text(QUEUE_NAME, name.as_bytes())].into_iter());
        let all = self.locks.get(&zone).zip(first).into_iter();
        let all = all.flat_map(|(all, first)| all.range(first..));
        all.take_while(move |(key, _)| key.queue() == name)
    }
}

impl Machine {
    /// Whether a worker's selector matches a channel, and the worker tolerates its taints.
    pub(in crate::machine) fn worker_accepts_channel(
        &self,
        zone: ZoneId,
        take: &WorkerRequest,
        channel: &[u8],
    ) -> bool {
        let taints = || self.metadata.get(zone, channel).map(|data| &data.taints);
        take.selector
            .as_ref()
            .is_none_or(|selector| selector.matches(channel))
            && taints().is_none_or(|taints| take.tolerates.tolerate(taints))
    }

    /// Serves the workers that accept a channel, after its items or its taints have changed.
    pub(in crate::machine) fn serve_workers_of_channel(&mut self, zone: ZoneId, channel: &Key) {
        if !self.workers.is_empty() {
            self.mark_workers_of_channel(zone, channel.as_bytes());
            self.budget.allow_at_least_one_lock();
            self.serve_marked_locks(false);
        }
    }

    /// Marks the workers that accept a channel for [`Self::serve_marked_locks`], if the channel is
    /// ready.
    pub(super) fn mark_workers_of_channel(&mut self, zone: ZoneId, channel: &[u8]) {
        let marked = self.find_workers_or_park_channel(zone, channel);
        self.marked_locks.extend(marked);
    }

    /// The workers to wake for a channel. If they wait and a limit stops it, it waits at that limit.
    pub(super) fn find_workers_or_park_channel(
        &mut self,
        zone: ZoneId,
        channel: &[u8],
    ) -> Vec<Ref<Lock>> {
        let queue = reserved_pair_text(channel, QUEUE_NAME);
        let has_workers = self.workers.of_queue(zone, queue).next().is_some();
        let is_waiting = |item: &Item| item.state == ItemState::Waiting;
        let first = self.items.first_in_channel(zone, channel);
        let Some(next) = first.filter(|at| has_workers && is_waiting(self.items.at(*at))) else {
            return Vec::new();
        };
        let is_taken = |lock| self.queues.is_held_or_offered(lock);
        if self.locks.get(zone, channel).is_some_and(is_taken) {
            return Vec::new();
        }
        // A group that is being dissolved would lose the channel, and with it the workers.
        let full = self.full_counter_of_channel(zone, channel);
        let full = full.filter(|_| !self.items.has_groups_to_reopen(zone));
        if self.has_search_cache() {
            // Otherwise pushes could outrun the searches.
            self.add_waiting_worker_kinds(zone, queue);
            self.complete_worker_verdicts(next);
            full.iter()
                .for_each(|counter| self.park_channel(next, counter));
        }
        if full.is_some() {
            return Vec::new();
        }
        let workers = self.workers.of_queue(zone, queue);
        self.worker_locks_by_arrival(
            zone,
            workers.filter(|(_, take)| self.worker_accepts_channel(zone, take, channel)),
        )
    }

    /// A counter of a channel that has no room. With one, a search for the channel would be in vain, and
    /// the workers are marked when a permit comes back.
    fn full_counter_of_channel(&self, zone: ZoneId, channel: &[u8]) -> Option<Key> {
        let is_full = |counter: &Part| {
            let lock = self.locks.find(zone, counter.key.as_bytes());
            let taken = lock.map_or(0, |lock| self.locks.permits_taken(lock));
            taken >= counter.mode.to_hash_fields().2.into()
        };
        match self.counters_of_channel(zone, channel) {
            Ok(counters) => counters.into_iter().find(is_full).map(|part| part.key),
            Err(too_many) => Some(too_many),
        }
    }

    /// Lets all waiting workers search again, so that their blocked channels join groups.
    pub(in crate::machine) fn schedule_all_worker_searches(&mut self) {
        let zones = self.workers.locks.iter();
        let locks = zones.flat_map(|(zone, all)| self.worker_locks_by_arrival(*zone, all.iter()));
        let queues: Vec<_> = locks.filter_map(|at| self.locks.at(at).queue).collect();
        for queue in queues {
            self.defer_serving_queue(queue);
        }
    }

    /// The turn of the first worker or claim that waits for this lock.
    pub(in crate::machine) fn first_waiter_queue_key(&self, lock: Ref<Lock>) -> Option<QueueKey> {
        let front = self
            .queues
            .next_to_serve(self.queues.for_lock(self.locks.at(lock))?)?;
        Some(self.queue_key_of_entry(front))
    }

    /// The locks of these workers, ordered by the arrival of the first worker of each.
    fn worker_locks_by_arrival<'a>(
        &self,
        zone: ZoneId,
        workers: impl Iterator<Item = (&'a Key, &'a WorkerRequest)>,
    ) -> Vec<Ref<Lock>> {
        let fronts = workers.filter_map(|(key, _)| {
            let lock = self.locks.find(zone, key.as_bytes())?;
            Some((self.first_waiter_queue_key(lock)?, lock))
        });
        let mut fronts: Vec<(QueueKey, Ref<Lock>)> = fronts.collect();
        fronts.sort_by_key(|(queue_key, _)| *queue_key);
        fronts.into_iter().map(|(_, lock)| lock).collect()
    }

    /// The locks of the workers whose queue has ready channels that may count in one of these counters,
    /// and of those that accept `channel`.
    pub(super) fn workers_to_wake_for_counters(
        &self,
        zone: ZoneId,
        counters: &[&[u8]],
        channel: Option<&[u8]>,
    ) -> Vec<Ref<Lock>> {
        let may_count = |name: &str| {
            let mut queues = counters
                .iter()
                .map(|counter| reserved_pair_text(counter, QUEUE_NAME));
            queues.any(|queue| queue.is_empty() || queue == name)
        };
        let all = self.workers.in_zone(zone).filter(|(key, take)| {
            let name = key.queue();
            let accepts = |key| {
                reserved_pair_text(key, QUEUE_NAME) == name
                    && self.worker_accepts_channel(zone, take, key)
            };
            may_count(name) && self.has_ready_channels(zone, name) || channel.is_some_and(accepts)
        });
        self.worker_locks_by_arrival(zone, all)
    }

    /// The locks of the workers whose queue has ready channels.
    pub(in crate::machine) fn workers_with_ready_channels(&self, zone: ZoneId) -> Vec<Ref<Lock>> {
        let all = self.workers.in_zone(zone);
        self.worker_locks_by_arrival(
            zone,
            all.filter(|(key, _)| self.has_ready_channels(zone, key.queue())),
        )
    }

    fn has_ready_channels(&self, zone: ZoneId, queue: &str) -> bool {
        let queue = self.items.queue(zone, queue);
        queue.is_some_and(|queue| queue.ready_channel_count() > 0)
    }

    /// Whether a counter may have kept workers from a channel. One that stops a whole queue needs no group.
    fn can_counter_block_workers(&self, counter: &Lock) -> bool {
        !self.has_search_cache()
            || self.items.has_group_at_lock(counter.zone, &counter.key)
            || !reserved_pair_text(&counter.key, QUEUE_NAME).is_empty()
    }

    /// Whether the limit of a counter exists and has room. The counter may know an outdated maximum.
    pub(super) fn has_free_permit(&self, at: Ref<Lock>) -> bool {
        let lock = self.locks.at(at);
        let limit = self
            .limit_store
            .get(lock.zone, reserved_pair_text(&lock.key, LIMIT_NAME));
        let taken = self.locks.permits_taken(at);
        limit.is_some_and(|limit| limit.max.is_none_or(|max| taken < max.into()))
    }

    /// Removes what a woken lock does not need any more, and marks the workers that it may have
    /// kept from a channel.
    pub(in crate::machine) fn prune_lock_and_mark_workers(&mut self, at: Ref<Lock>) {
        let lock = self.locks.at(at);
        let zone = lock.zone;
        let mut workers = None;
        let marked = match KeyKind::of(&lock.key) {
            KeyKind::Channel => {
                let channel = lock.key.clone();
                self.find_workers_or_park_channel(zone, &channel)
            }
            KeyKind::Counter
                if self.has_free_permit(at) && self.can_counter_block_workers(lock) =>
            {
                self.workers_to_wake_for_counters(zone, &[&lock.key], None)
            }
            KeyKind::Workers => {
                workers = Some(Key::copied(&lock.key));
                Vec::new()
            }
            KeyKind::Plain | KeyKind::Limited | KeyKind::Counter => Vec::new(),
        };
        for lock in marked {
            // After a change of limits many counters are marked, and the workers are behind them.
            if !self.marked_locks.iter().rev().any(|marked| *marked == lock) {
                self.marked_locks.push_back(lock);
            }
        }
        self.locks.remove_if_unused(at, &mut self.queues);
        if let Some(key) = workers.filter(|_| self.locks.try_at(at).is_none()) {
            self.workers.remove(zone, &key);
        }
    }

    /// The locks for which workers wait, as the wait queues tell them.
    pub(in crate::machine) fn collect_waiting_workers(&self) -> WaitingWorkers {
        let mut workers = WaitingWorkers::default();
        let locks = self
            .queues
            .iter()
            .map(|(_, queue)| self.locks.at(queue.lock));
        locks.for_each(|lock| workers.insert(lock.zone, &lock.key));
        workers
    }

    pub(in crate::machine) fn audit_workers(&self) -> AuditResult {
        let are_known = self.workers == self.collect_waiting_workers();
        ensure(are_known, "a queue finds its waiting workers")
    }
}
