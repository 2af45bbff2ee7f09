//! The items of work queues, by the answers in the log and to workers. A channel is a lock, so the
//! checkers of locks see to it that it has one worker at a time.

use super::Violations;
use crate::run::coverage::{Mark, Marks};
use bytes::Bytes;
use std::collections::{BTreeMap, BTreeSet};
use tenure_core::base::ids::{Fence, ItemId, Slot};
use tenure_core::protocol::answer::Grant;
use tenure_core::protocol::key::{Key, KeyKind};
use tenure_core::protocol::lock_set::LockSet;
use tenure_core::query::{ItemState, ItemView};

#[derive(Debug)]
struct Item {
    channel: Key,
    /// The data of its push, and of those that replaced it.
    data: Vec<(Slot, Bytes)>,
    /// When it was reported as done, or dropped.
    ended: Option<Slot>,
    /// Whether a push may have replaced it while a worker had it. Then it ends with that attempt.
    is_outdated: bool,
}

/// All items that were ever pushed.
#[derive(Debug, Default)]
pub struct ItemChecker {
    all: BTreeMap<ItemId, Item>,
    /// The item of each grant, as its worker was told.
    delivered: BTreeMap<Fence, ItemId>,
    /// The channels that have been ready since a while before the end, without getting a worker.
    overdue: BTreeSet<Key>,
}

/// Whether `granted` is a channel of the queue from which `requested` wants an item.
pub fn is_channel_of_queue(requested: &LockSet, granted: &LockSet) -> bool {
    let channel = &granted.first().key;
    let is_channel = granted.count() == 1 && channel.kind() == KeyKind::Channel;
    is_channel && requested.is_for_item() && requested.first().key.queue() == channel.queue()
}

/// The channels whose next item waits for a worker.
fn ready_channels(items: &[ItemView]) -> BTreeSet<Key> {
    let is_begun = |item: &&ItemView| matches!(item.state, ItemState::Taken | ItemState::Retrying);
    let busy: Vec<&Key> = items
        .iter()
        .filter(is_begun)
        .map(|it| &it.channel)
        .collect();
    let waiting = items.iter().filter(|it| it.state == ItemState::Waiting);
    let free = waiting.filter(|it| !busy.contains(&&it.channel));
    free.map(|it| it.channel.clone()).collect()
}

impl ItemChecker {
    fn open_items(&self) -> impl Iterator<Item = (&ItemId, &Item)> {
        self.all.iter().filter(|(_, item)| item.ended.is_none())
    }

    /// The most items that a queue can have at present.
    pub fn item_count_bound(&self, queue: &str) -> usize {
        let open = self.open_items();
        open.filter(|(_, it)| it.channel.queue() == queue).count()
    }

    /// Whether an item must still be in its queue.
    pub fn must_exist(&self, id: ItemId) -> bool {
        let item = self.all.get(&id);
        item.is_some_and(|item| item.ended.is_none() && !item.is_outdated)
    }

    /// A push made a new item. With `replace`, the only other item that the channel can have is
    /// with a worker.
    pub fn on_pushed(
        &mut self,
        slot: Slot,
        id: ItemId,
        channel: &Key,
        data: &Bytes,
        replace: bool,
        errors: &mut Violations,
    ) {
        let others = self.all.values_mut();
        for other in others.filter(|it| replace && it.channel == *channel) {
            other.is_outdated = true;
        }
        let item = Item {
            channel: channel.clone(),
            data: vec![(slot, data.clone())],
            ended: None,
            is_outdated: false,
        };
        let old = self.all.insert(id, item);
        errors.check(old.is_none(), "each item has its own number", || {
            format!("item {id} was {old:?}")
        });
    }

    /// A push gave its data to an item that was there.
    pub fn on_data_replaced(
        &mut self,
        slot: Slot,
        id: ItemId,
        channel: &Key,
        data: &Bytes,
        replace: bool,
        errors: &mut Violations,
    ) {
        let item = self.all.get_mut(&id);
        match item.filter(|it| replace && it.ended.is_none() && it.channel == *channel) {
            Some(item) => item.data.push((slot, data.clone())),
            None => errors.record("no push is lost", format!("{data:?} went to item {id}")),
        }
    }

    /// A server answered a client with a grant, decided at `slot`, and perhaps with an item.
    pub fn on_reply(
        &mut self,
        slot: Slot,
        grant: &Grant,
        view: Option<&ItemView>,
        errors: &mut Violations,
    ) {
        let item = view.and_then(|view| self.all.get(&view.id));
        let is_right = match view.zip(item) {
            Some((view, item)) => {
                let mut pushed = item.data.iter().rev();
                let latest = pushed.find(|(at, _)| *at <= slot).map(|(_, data)| data);
                item.channel == *grant.key()
                    && item.ended.is_none_or(|ended| slot < ended)
                    && latest == Some(&view.data)
                    && *self.delivered.entry(grant.fence).or_insert(view.id) == view.id
            }
            None => view.is_none() && grant.key().kind() != KeyKind::Channel,
        };
        errors.check(is_right, "a worker gets what was pushed last", || {
            format!("{grant:?} at {slot} came with {view:?}, the log has {item:?}")
        });
    }

    /// A worker reported on an item.
    pub fn on_worker_report(&self, fence: Fence, id: ItemId, errors: &mut Violations) {
        let delivered = self.delivered.get(&fence);
        errors.check(
            delivered == Some(&id),
            "a report is about the item that the worker got",
            || format!("fence {fence} had {delivered:?}, and ended an attempt at {id}"),
        );
    }

    /// An item was reported as done, or dropped.
    pub fn on_ended(&mut self, slot: Slot, id: ItemId, errors: &mut Violations) {
        let before = self.all.get_mut(&id).map(|it| it.ended.replace(slot));
        errors.check(before == Some(None), "an item is done once", || {
            format!("item {id} at {slot}, and before at {before:?}")
        });
    }

    /// A worker got this channel.
    pub fn on_channel_taken(&mut self, channel: &Key) {
        self.overdue.remove(channel);
    }

    /// The channels that are ready among these items must get workers before the end.
    pub fn expect_workers(&mut self, items: &[ItemView]) {
        self.overdue = ready_channels(items);
    }

    /// Workers were refused for a reason that has nothing to do with the queues.
    pub fn stop_expecting_workers(&mut self) {
        self.overdue.clear();
    }

    /// Checks the items that the queues have at the end of a run.
    pub fn check_remaining_items(
        &self,
        left: &[ItemView],
        errors: &mut Violations,
        marks: &mut Marks,
    ) {
        for (id, item) in self.open_items().filter(|(_, item)| !item.is_outdated) {
            let data = item.data.last().map(|(_, data)| data);
            let is_present = left.iter().any(|it| it.id == *id && data == Some(&it.data));
            errors.check(is_present, "no push is lost", || {
                format!("item {id}: {item:?}")
            });
        }
        for view in left {
            let is_open = self.open_items().any(|(id, _)| *id == view.id);
            errors.check(is_open, "an item is done once", || format!("{view:?}"));
        }
        let ready = ready_channels(left);
        let stuck = self.overdue.intersection(&ready).next();
        errors.check(stuck.is_none(), "each item gets a worker", || {
            format!("{stuck:?} among {left:?}")
        });
        let are_done = left.iter().all(|item| item.state == ItemState::Failed);
        marks.hit_if(!self.all.is_empty() && are_done, Mark::AllItemsDone);
    }
}
