//! Items and work queues, as queries show them.

use super::{Item, ItemFailure, ItemState};
use crate::base::ids::{Fence, ItemId, ZoneId};
use crate::base::lock_name_pairs::RawPair;
use crate::base::time::ClusterTime;
use crate::machine::lock::grant::millis_rounded_down;
use crate::machine::store::WorkQueue;
use crate::machine::{Machine, len_to_u64};
use crate::protocol::key::{ITEM_NAME, Key, QUEUE_NAME, Value};
use alloc::string::{String, ToString};
use bytes::Bytes;
use core::ops::Bound;

/// An item of a work queue.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct ItemView {
    /// The number of the item. A push that replaces its data keeps it.
    pub id: ItemId,
    /// The lock of its channel: the channel's pairs, and `_queue`.
    pub channel: Key,
    /// The data.
    pub data: Bytes,
    /// What the item waits for.
    pub state: ItemState,
    /// The priority, from 0 to 9.
    pub priority: u8,
    /// The number of attempts so far, including the present one.
    pub attempts: u32,
    /// The most attempts. Zero means that the item is retried without end.
    pub attempts_max: u32,
    /// The time since the push, in milliseconds.
    pub age_ms: u64,
    /// The time until a delay ends, or until a failed item is removed, in milliseconds.
    pub remaining_ms: Option<u64>,
    /// The fence of the worker that has the item.
    pub fence: Option<Fence>,
    /// The name of that worker. Empty if there is none.
    pub holder: Bytes,
    /// The last failed attempt. `None` if none has failed, or if servers of version 0.1 applied it.
    pub last_failure: Option<ItemFailure>,
}

impl ItemView {
    /// The size of its texts and data.
    pub(crate) fn text_bytes(&self) -> usize {
        let failure = self.last_failure.as_ref();
        let failure = failure.map_or(0, |failure| failure.worker.len() + failure.reason.len());
        self.channel.as_bytes().len() + self.data.len() + self.holder.len() + failure
    }

    /// The key after which the next page of a list begins.
    pub fn cursor(&self) -> Key {
        let key = self.channel.with_pair(ITEM_NAME, Value::U64(self.id.get()));
        key.unwrap_or_else(|_| self.channel.clone())
    }
}

/// A work queue with items.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct QueueView {
    /// The name of the queue.
    pub name: String,
    /// The items that wait, are delayed or will be retried.
    pub depth: u64,
    /// The channels whose next item waits for a worker.
    pub ready: u64,
    /// The items that workers have.
    pub taken: u64,
    /// The items whose attempts are used up.
    pub failed: u64,
    /// The bytes that count towards the queue's bound.
    pub bytes: u64,
    /// The workers that wait for an item.
    pub workers: u64,
    /// The age of the oldest item that has not failed, in milliseconds.
    pub oldest_ms: Option<u64>,
}

impl QueueView {
    /// The key after which the next page of a list begins.
    pub fn cursor(&self) -> Key {
        Self::key_for_queue_name(&self.name)
    }

    /// The pairs of the queue with this name.
    pub(crate) fn key_for_queue_name(name: &str) -> Key {
        let name = RawPair::from_text(QUEUE_NAME, name.as_bytes());
        Key::from_raw_pairs([name].into_iter()).unwrap_or_else(|| panic!("a pair makes a key"))
    }
}

impl Machine {
    /// The items of a work queue from a number on, in order.
    pub(crate) fn items_from<'a>(
        &'a self,
        zone: ZoneId,
        queue: &str,
        from: Bound<ItemId>,
    ) -> impl Iterator<Item = &'a Item> + use<'a> {
        let queue = self.items.queue(zone, queue).into_iter();
        queue.flat_map(move |queue| self.items.in_queue(queue, from))
    }

    /// The item with this number.
    pub(crate) fn item_by_id(&self, zone: ZoneId, id: ItemId) -> Option<&Item> {
        self.items.get(zone, &id)
    }

    /// The names of the work queues of a zone from one on, in order.
    pub(crate) fn work_queue_names_from<'a>(
        &'a self,
        zone: ZoneId,
        from: Bound<&str>,
    ) -> impl Iterator<Item = &'a str> + use<'a> {
        self.items.queues_from(zone, from).map(|queue| &*queue.name)
    }

    /// The work queue with this name, with times counted from `now`.
    pub(crate) fn work_queue_view(
        &self,
        zone: ZoneId,
        name: &str,
        now: ClusterTime,
    ) -> Option<QueueView> {
        Some(self.build_work_queue_view(self.items.queue(zone, name)?, now))
    }

    /// Describes an item, with times counted from `now`.
    pub(crate) fn item_view(&self, item: &Item, now: ClusterTime) -> ItemView {
        let is_taken = item.state == ItemState::Taken;
        let lock = is_taken.then(|| self.locks.get(item.zone, item.channel.as_bytes()));
        let worker = lock
            .flatten()
            .and_then(|lock| self.grants.holders(lock).next());
        let worker = worker.map(|(grant, _)| grant);
        ItemView {
            id: item.id,
            channel: item.channel.clone(),
            data: item.data.clone(),
            state: item.state,
            priority: item.priority,
            attempts: item.attempts,
            attempts_max: item.attempts_max,
            age_ms: millis_rounded_down(now.since(item.since)),
            remaining_ms: item
                .state
                .is_timed()
                .then(|| millis_rounded_down(item.until.since(now))),
            fence: worker.map(|grant| grant.fence),
            holder: Bytes::copy_from_slice(worker.map_or(&[], |grant| self.holder_name(grant))),
            last_failure: item.failure.as_deref().cloned(),
        }
    }

    /// The item that the grant with this fence has. `None` if it has none, or has ended.
    pub fn item_view_by_fence(&self, zone: ZoneId, fence: Fence) -> Option<ItemView> {
        let grant = self.grants.at(self.grant_by_fence(zone, fence)?);
        Some(self.item_view(self.items.at(self.item_taken_by_grant(grant)?), self.stamp))
    }

    /// The work queues of all zones, in no particular order, with times counted from `now`.
    pub fn work_queue_views(&self, now: ClusterTime) -> impl Iterator<Item = (ZoneId, QueueView)> {
        let all = self.items.queues();
        all.map(move |queue| (queue.zone, self.build_work_queue_view(queue, now)))
    }

    fn build_work_queue_view(&self, queue: &WorkQueue, now: ClusterTime) -> QueueView {
        let counts = queue.item_counts();
        let workers = self.workers.of_queue(queue.zone, &queue.name);
        let workers = workers.map(|(key, _)| self.waiter_count(queue.zone, key.as_bytes()));
        QueueView {
            name: queue.name.to_string(),
            depth: len_to_u64(counts.items - counts.taken - counts.failed),
            ready: len_to_u64(queue.ready_channel_count()),
            taken: len_to_u64(counts.taken),
            failed: len_to_u64(counts.failed),
            bytes: len_to_u64(counts.bytes),
            workers: workers.map(u64::from).sum(),
            oldest_ms: queue
                .oldest_push_time()
                .map(|since| millis_rounded_down(now.since(since))),
        }
    }
}
