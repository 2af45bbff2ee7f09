//! Finds the channel for a worker, and wakes the workers that wait.
//!
//! A search passes the ready channels that the worker does not accept, or that a limit stops. An
//! index for each selector would cost every push, so the work of searches is bounded by the entry's
//! budget instead.

use super::take::TakePairs;
use super::{ChannelOrder, Item, ItemState, Take};
use crate::hash::hash64_after;
use crate::ids::ZoneId;
use crate::machine::Machine;
use crate::machine::answer::Event;
use crate::machine::audit::{Checked, must};
use crate::machine::command::Mode;
use crate::machine::indirect::Resolved;
use crate::machine::key::{Key, KeyKind, LIMIT_NAME, QUEUE_NAME, is_counter, text_in};
use crate::machine::parts::Part;
use crate::machine::queue_key::QueueKey;
use crate::machine::state::{Lock, Ticket};
use crate::machine::store::Turn;
use crate::machine::table::Ref;
use crate::pairs::RawPair;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;

/// The number of channels that the random order shuffles. The position at which it begins favours
/// channels behind a large gap between hashes.
const SHUFFLED: usize = 32;

/// The locks for which workers wait, by zone and key. Those of one queue are neighbours.
#[derive(Debug, Default, Eq, PartialEq)]
pub(in crate::machine) struct Workers(BTreeMap<ZoneId, BTreeMap<Key, Take>>);

impl Workers {
    pub(in crate::machine) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The number of different requests with which the workers of a zone wait.
    pub(in crate::machine) fn count_in(&self, zone: ZoneId) -> usize {
        self.0.get(&zone).map_or(0, BTreeMap::len)
    }

    /// Notes that a lock has a record, if it is one for workers.
    pub(in crate::machine) fn insert(&mut self, zone: ZoneId, key: &[u8]) {
        if KeyKind::of(key) == KeyKind::Workers {
            let key = Key::copied(key);
            if let Some(take) = Take::of(&key) {
                self.0.entry(zone).or_default().insert(key, take);
            }
        }
    }

    /// Notes that a lock for workers has no record any more.
    fn remove(&mut self, zone: ZoneId, key: &Key) {
        if let Some(all) = self.0.get_mut(&zone) {
            all.remove(key);
            if all.is_empty() {
                self.0.remove(&zone);
            }
        }
    }

    fn in_zone(&self, zone: ZoneId) -> impl Iterator<Item = (&Key, &Take)> {
        self.0.get(&zone).into_iter().flatten()
    }

    pub(super) fn of_queue(&self, zone: ZoneId, name: &str) -> impl Iterator<Item = (&Key, &Take)> {
        let first = Key::of_raw([RawPair::text(QUEUE_NAME, name.as_bytes())].into_iter());
        let all = self.0.get(&zone).zip(first).into_iter();
        let all = all.flat_map(|(all, first)| all.range(first..));
        all.take_while(move |(key, _)| key.queue() == name)
    }
}

impl Machine {
    /// Whether a worker's selector matches a channel, and the worker tolerates its taints.
    fn accepts(&self, zone: ZoneId, take: &Take, channel: &[u8]) -> bool {
        let taints = || self.metadata.get(zone, channel).map(|data| &data.taints);
        take.selector.as_ref().is_none_or(|it| it.matches(channel))
            && taints().is_none_or(|taints| take.tolerates.tolerate(taints))
    }

    /// The channel that a worker gets, with the counters of its limits. `passed` counts the work.
    pub(in crate::machine) fn next_channel(
        &self,
        (zone, workers): (ZoneId, &Key),
        queue_key: QueueKey,
        passed: &mut usize,
    ) -> Option<Resolved> {
        let pairs = TakePairs::of(workers);
        let queue = self.items.queue(zone, pairs.queue);
        let (queue, take) = (queue.filter(|it| it.ready() > 0)?, pairs.parse()?);
        let fence = self.zones.get(&zone).map_or(0, |zone| zone.fence.get());
        let random = hash64_after(fence, &self.stamp.as_nanos().to_le_bytes());
        let takes_turns = take.order == ChannelOrder::RoundRobin;
        let next = takes_turns.then(|| self.items.next_turn(zone, workers));
        let ready = self.items.ready(queue, take.order, next.unwrap_or(random));
        let ready = ready.inspect(|_| *passed += 1).map(|item| &item.channel);
        let mut ready = ready.filter(|channel| self.accepts(zone, &take, channel.as_bytes()));
        let mut first: Vec<&Key> = Vec::new();
        if take.order == ChannelOrder::Random {
            first.extend(ready.by_ref().take(SHUFFLED));
            first.sort_by_cached_key(|channel| hash64_after(random, channel.as_bytes()));
        }
        for channel in first.into_iter().chain(ready) {
            let Ok(mut parts) = self.counters(zone, channel.as_bytes(), 1) else {
                continue;
            };
            let (key, mode) = (channel.clone(), Mode::Exclusive);
            parts.push(Part { key, mode });
            let mut stopping = parts.iter();
            match stopping.find(|part| !self.is_free_for(zone, queue_key, part)) {
                None => {
                    let turn = takes_turns.then(|| Turn {
                        workers: workers.clone(),
                        channel: channel.clone(),
                    });
                    return Some(Resolved::free(parts, turn));
                }
                Some(counter) if self.stops_whole_queue(zone, &counter.key) => return None,
                Some(_) => {}
            }
        }
        None
    }

    /// Whether all channels of a queue count in this counter.
    fn stops_whole_queue(&self, zone: ZoneId, counter: &Key) -> bool {
        let limit = self
            .rules
            .get(zone, text_in(counter.as_bytes(), LIMIT_NAME));
        limit.is_some_and(|limit| {
            let mut names = limit.group.raw().map(|pair| pair.name);
            names.all(|name| name == QUEUE_NAME.as_bytes()) && !self.rules.has_overrides(limit)
        })
    }

    /// Serves the workers that accept a channel, after its items or its taints have changed.
    pub(in crate::machine) fn serve_workers_of(
        &mut self,
        zone: ZoneId,
        channel: &Key,
        events: &mut Vec<Event>,
    ) {
        if !self.workers.is_empty() {
            self.mark_workers_of(zone, channel.as_bytes());
            self.budget.allow_one();
            self.wake(false, events);
        }
    }

    /// Marks the workers that accept a channel for [`Self::wake`], if the channel is ready.
    pub(super) fn mark_workers_of(&mut self, zone: ZoneId, channel: &[u8]) {
        let marked = self.workers_for_channel(zone, channel);
        self.woken.extend(marked);
    }

    fn workers_for_channel(&self, zone: ZoneId, channel: &[u8]) -> Vec<Ref<Lock>> {
        let first = self.items.first_of(zone, channel);
        let is_waiting = |item: &Item| item.state == ItemState::Waiting;
        let is_taken = |lock| self.queues.is_taken(lock);
        if !first.is_some_and(|at| is_waiting(self.items.at(at)))
            || self.locks.get(zone, channel).is_some_and(is_taken)
            || !self.has_permits_for(zone, channel)
        {
            return Vec::new();
        }
        let workers = self.workers.of_queue(zone, text_in(channel, QUEUE_NAME));
        self.in_turn(
            zone,
            workers.filter(|(_, take)| self.accepts(zone, take, channel)),
        )
    }

    /// Whether all limits of a channel have room. If not, a search for it would be in vain, and the
    /// workers are marked when a permit comes back.
    fn has_permits_for(&self, zone: ZoneId, channel: &[u8]) -> bool {
        let has_room = |counter: &Part| {
            let lock = self.locks.named(zone, counter.key.as_bytes());
            let taken = lock.map_or(0, |lock| self.locks.permits_taken(lock));
            taken < counter.mode.numbers().2.into()
        };
        let counters = self.counters(zone, channel, 1);
        counters.is_ok_and(|counters| counters.iter().all(has_room))
    }

    /// The turn of the first worker that waits for this lock.
    fn first_worker(&self, lock: Ref<Lock>) -> Option<QueueKey> {
        let front = self.queues.front(self.queues.of(self.locks.at(lock))?)?;
        Some(self.queue_key_at(front))
    }

    /// The locks of these workers, ordered by the arrival of the first worker of each.
    fn in_turn<'a>(
        &self,
        zone: ZoneId,
        workers: impl Iterator<Item = (&'a Key, &'a Take)>,
    ) -> Vec<Ref<Lock>> {
        let fronts = workers.filter_map(|(key, _)| {
            let lock = self.locks.named(zone, key.as_bytes())?;
            Some((self.first_worker(lock)?, lock))
        });
        let mut fronts: Vec<(QueueKey, Ref<Lock>)> = fronts.collect();
        fronts.sort_by_key(|(queue_key, _)| *queue_key);
        fronts.into_iter().map(|(_, lock)| lock).collect()
    }

    /// The locks of the workers whose queue has ready channels that may count in one of these counters.
    fn workers_for_counters(&self, zone: ZoneId, counters: &[&[u8]]) -> Vec<Ref<Lock>> {
        let may_count = |name: &str| {
            let mut queues = counters.iter().map(|it| text_in(it, QUEUE_NAME));
            queues.any(|queue| queue.is_empty() || queue == name)
        };
        let is_ready = |name| {
            let queue = self.items.queue(zone, name);
            queue.is_some_and(|it| it.ready() > 0)
        };
        let all = self.workers.in_zone(zone);
        let all = all.filter(|(key, _)| may_count(key.queue()) && is_ready(key.queue()));
        self.in_turn(zone, all)
    }

    /// The lock of a worker that goes before a claim that is about to get these locks, because it came
    /// earlier and can get a channel. Workers do not wait in the queues of counters, so later claims
    /// would otherwise take each permit that comes back.
    pub(in crate::machine) fn earlier_worker(
        &mut self,
        claim: Ref<Ticket>,
        parts: &[Part],
    ) -> Option<Ref<Lock>> {
        let claim = self.tickets.at(claim);
        let (zone, turn) = (claim.zone, claim.queue_key());
        let keys = parts.iter().map(|part| part.key.as_bytes());
        let counters: Vec<&[u8]> = keys.filter(|key| is_counter(key)).collect();
        if counters.is_empty() {
            return None;
        }
        for lock in self.workers_for_counters(zone, &counters) {
            let front = self.first_worker(lock).filter(|front| *front < turn);
            let front = front.filter(|_| self.budget.may_pass_channels())?;
            let (key, mut passed) = (Key::copied(&self.locks.at(lock).key), 0);
            let channel = self.next_channel((zone, &key), front, &mut passed);
            self.budget.spend_channels(passed);
            if channel.is_some() {
                return Some(lock);
            }
        }
        None
    }

    /// Whether the limit of a counter exists and has room. The counter may know an outdated maximum.
    fn has_free_permit(&self, at: Ref<Lock>) -> bool {
        let lock = self.locks.at(at);
        let limit = self.rules.get(lock.zone, text_in(&lock.key, LIMIT_NAME));
        let taken = self.locks.permits_taken(at);
        limit.is_some_and(|limit| limit.max.is_none_or(|max| taken < max.into()))
    }

    /// Removes what a woken lock does not need any more, and marks the workers that it may have
    /// kept from a channel.
    pub(in crate::machine) fn tidy_up_beside_workers(&mut self, at: Ref<Lock>) {
        let lock = self.locks.at(at);
        let (zone, mut workers) = (lock.zone, None);
        let marked = match KeyKind::of(&lock.key) {
            KeyKind::Channel => self.workers_for_channel(zone, &lock.key),
            KeyKind::Counter if self.has_free_permit(at) => {
                self.workers_for_counters(zone, &[&lock.key])
            }
            KeyKind::Workers => {
                workers = Some(Key::copied(&lock.key));
                Vec::new()
            }
            KeyKind::Plain | KeyKind::Limited | KeyKind::Counter => Vec::new(),
        };
        for lock in marked {
            // After a change of limits many counters are marked, and the workers are behind them.
            if !self.woken.iter().rev().any(|marked| *marked == lock) {
                self.woken.push_back(lock);
            }
        }
        self.locks.tidy_up(at, &mut self.queues);
        if let Some(key) = workers.filter(|_| self.locks.peek(at).is_none()) {
            self.workers.remove(zone, &key);
        }
    }

    /// The locks for which workers wait, as the wait queues tell them.
    pub(in crate::machine) fn waiting_workers(&self) -> Workers {
        let mut workers = Workers::default();
        let locks = self.queues.iter().map(|(_, it)| self.locks.at(it.lock));
        locks.for_each(|lock| workers.insert(lock.zone, &lock.key));
        workers
    }

    pub(in crate::machine) fn audit_workers(&self) -> Checked {
        let are_known = self.workers == self.waiting_workers();
        must(are_known, "a queue finds its waiting workers")
    }
}
