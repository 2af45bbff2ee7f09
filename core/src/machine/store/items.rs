//! The items of work queues, in their channels.
//!
//! Snapshots contain only items and cursors. Channels and queues exist while they have items, and
//! are derived from those. Their slots differ between servers, so no order depends on a slot.

use super::per_zone::PerZone;
use crate::hash::hash64;
use crate::ids::{ItemId, ZoneId};
use crate::limits::SELECTORS_MAX;
use crate::machine::audit::{Checked, must};
use crate::machine::index::Hasher;
use crate::machine::key::Key;
use crate::machine::named::NamedTable;
use crate::machine::table::Ref;
use crate::machine::work_queue::{ChannelOrder, Item, ItemState};
use crate::time::ClusterTime;
use alloc::boxed::Box;
use alloc::collections::btree_map::{BTreeMap, Range};
use alloc::vec::Vec;
use core::cmp::Reverse;
use core::ops::Bound;

/// The position of a ready channel in one order: a number, and its next item.
type Rank = (u64, ItemId);

/// A channel with items that have not failed.
#[derive(Clone, Debug)]
pub(in crate::machine) struct Channel {
    pub(in crate::machine) zone: ZoneId,
    pub(in crate::machine) key: Key,
    queue: Ref<WorkQueue>,
    /// Its items by [`Item::place`]. The channel is ready if the first one is waiting.
    items: BTreeMap<(u64, ItemId), Ref<Item>>,
}

/// A work queue with items.
#[derive(Clone, Debug, Default)]
pub(in crate::machine) struct WorkQueue {
    pub(in crate::machine) zone: ZoneId,
    pub(in crate::machine) name: Box<str>,
    counts: ItemCounts,
    /// All items, for lists.
    all: BTreeMap<ItemId, Ref<Item>>,
    /// The items that have not failed, with the time of their push.
    open: BTreeMap<ItemId, ClusterTime>,
    ready: Ready,
}

/// The next items of the ready channels of a queue, in each order.
#[derive(Clone, Debug, Default, Eq, PartialEq)]
struct Ready {
    by_age: BTreeMap<Rank, Ref<Item>>,
    /// Only the items with a priority.
    by_priority: BTreeMap<(Reverse<u8>, Rank), Ref<Item>>,
    /// By the hash of the channel.
    by_hash: BTreeMap<Rank, Ref<Item>>,
}

/// What a queue contains.
#[derive(Clone, Copy, Debug, Default, Eq, PartialEq)]
pub(in crate::machine) struct ItemCounts {
    pub(in crate::machine) items: usize,
    pub(in crate::machine) bytes: usize,
    pub(in crate::machine) taken: usize,
    pub(in crate::machine) failed: usize,
}

/// Where the round robins of a queue continue. Workers that accept different channels have one each:
/// a common one would move each of them to the same few channels again and again.
#[derive(Clone, Debug)]
pub(in crate::machine) struct Cursor {
    pub(in crate::machine) zone: ZoneId,
    pub(in crate::machine) queue: Box<str>,
    /// The hashes of the workers' key and of the channel that they took last, the latest first.
    pub(in crate::machine) last: Vec<(u64, u64)>,
}

/// A channel that a round robin gives to a worker.
#[derive(Debug)]
pub(in crate::machine) struct Turn {
    /// The key that workers with the same selector and tolerated taints have in common.
    pub(in crate::machine) workers: Key,
    pub(in crate::machine) channel: Key,
}

/// The items of all zones.
#[derive(Debug, Default)]
pub(in crate::machine) struct Items {
    table: NamedTable<Item>,
    cursors: NamedTable<Cursor>,
    channels: NamedTable<Channel>,
    queues: NamedTable<WorkQueue>,
    bytes: PerZone,
}

tables!(Items in items: NamedTable<Item> { Item in table, Cursor in cursors; channels, queues });

/// The first item of a ready channel, with all that decides the channel's ranks.
#[derive(Clone, Copy, Eq, PartialEq)]
struct NextItem {
    at: Ref<Item>,
    id: ItemId,
    turn: u64,
    priority: u8,
}

impl Ready {
    /// Moves the channel with this hash, after its next item has changed.
    fn replace(&mut self, hash: u64, before: Option<NextItem>, after: Option<NextItem>) {
        if let Some(NextItem {
            id, turn, priority, ..
        }) = before
        {
            self.by_age.remove(&(turn, id));
            self.by_hash.remove(&(hash, id));
            if priority > 0 {
                self.by_priority.remove(&(Reverse(priority), (turn, id)));
            }
        }
        if let Some(NextItem {
            at,
            id,
            turn,
            priority,
        }) = after
        {
            self.by_age.insert((turn, id), at);
            self.by_hash.insert((hash, id), at);
            if priority > 0 {
                self.by_priority.insert((Reverse(priority), (turn, id)), at);
            }
        }
    }
}

impl ItemCounts {
    fn count(&mut self, item: &Item, change: fn(usize, usize) -> usize) {
        self.items = change(self.items, 1);
        self.bytes = change(self.bytes, item.size());
        self.taken = change(self.taken, (item.state == ItemState::Taken).into());
        self.failed = change(self.failed, (item.state == ItemState::Failed).into());
    }
}

impl WorkQueue {
    pub(crate) const fn counts(&self) -> ItemCounts {
        self.counts
    }

    /// The number of channels whose next item waits for a worker.
    pub(crate) fn ready(&self) -> usize {
        self.ready.by_age.len()
    }

    /// When the oldest item that has not failed was pushed.
    pub(crate) fn oldest(&self) -> Option<ClusterTime> {
        self.open.values().next().copied()
    }
}

impl Items {
    pub(crate) fn new(hasher: Hasher) -> Self {
        Self {
            table: NamedTable::new(hasher),
            cursors: NamedTable::new(hasher),
            channels: NamedTable::new(hasher),
            queues: NamedTable::new(hasher),
            bytes: PerZone::default(),
        }
    }

    pub(crate) fn bytes_in(&self, zone: ZoneId) -> usize {
        self.bytes.of(zone)
    }

    pub(crate) fn queue(&self, zone: ZoneId, name: &str) -> Option<&WorkQueue> {
        self.queues.get(zone, name)
    }

    /// The queues of all zones, in no particular order.
    pub(crate) fn queues(&self) -> impl Iterator<Item = &WorkQueue> {
        self.queues.iter().map(|(_, queue)| queue)
    }

    /// The queues of a zone from a name on, in order.
    pub(crate) fn queues_from<'a>(
        &'a self,
        zone: ZoneId,
        from: Bound<&str>,
    ) -> impl Iterator<Item = &'a WorkQueue> + use<'a> {
        self.queues.listed(zone, from).map(|(_, queue)| queue)
    }

    /// The items of a queue from a number on, in order.
    pub(crate) fn of<'a>(
        &'a self,
        queue: &'a WorkQueue,
        from: Bound<ItemId>,
    ) -> impl Iterator<Item = &'a Item> {
        let all = queue.all.range((from, Bound::Unbounded));
        all.map(|(_, at)| self.table.at(*at))
    }

    /// The first item of a channel.
    pub(crate) fn first_of(&self, zone: ZoneId, channel: &[u8]) -> Option<Ref<Item>> {
        let channel = self.channels.get(zone, channel)?;
        channel.items.values().next().copied()
    }

    /// The last item of a channel.
    pub(crate) fn last_of(&self, zone: ZoneId, channel: &[u8]) -> Option<Ref<Item>> {
        let channel = self.channels.get(zone, channel)?;
        channel.items.values().next_back().copied()
    }

    /// The next items of the ready channels of a queue, in an order. The random order and the round
    /// robin begin at the hash `first`.
    pub(crate) fn ready(
        &self,
        queue: &WorkQueue,
        order: ChannelOrder,
        first: u64,
    ) -> impl Iterator<Item = &Item> {
        let (ready, from) = (&queue.ready, (first, ItemId::default()));
        let (first, then) = match order {
            ChannelOrder::Oldest | ChannelOrder::Priority => {
                (ready.by_age.range(..), Range::default())
            }
            ChannelOrder::Random | ChannelOrder::RoundRobin => {
                (ready.by_hash.range(from..), ready.by_hash.range(..from))
            }
        };
        let has_classes = order == ChannelOrder::Priority;
        let urgent = has_classes.then(|| ready.by_priority.values());
        let urgent = urgent.unwrap_or_default().map(|at| self.table.at(*at));
        let others = first.chain(then).map(|(_, at)| self.table.at(*at));
        urgent.chain(others.filter(move |item| !has_classes || item.priority == 0))
    }

    /// The hash at which the round robin of the workers with this key continues.
    pub(crate) fn next_turn(&self, zone: ZoneId, workers: &Key) -> u64 {
        let (cursor, own) = (
            self.cursors.get(zone, workers.queue()),
            hash64(workers.as_bytes()),
        );
        let last = cursor.and_then(|it| it.last.iter().find(|(of, _)| *of == own));
        last.map_or(0, |(_, channel)| channel.wrapping_add(1))
    }

    /// Lets a round robin continue after the channel of this turn.
    pub(crate) fn pass(&mut self, zone: ZoneId, Turn { workers, channel }: &Turn) {
        let at = self
            .cursors
            .named(zone, channel.queue())
            .unwrap_or_else(|| {
                let (queue, last) = (channel.queue().into(), Vec::new());
                self.cursors.insert(Cursor { zone, queue, last })
            });
        let (last, own) = (
            &mut self.cursors.at_mut(at).last,
            hash64(workers.as_bytes()),
        );
        last.retain(|(of, _)| *of != own);
        last.insert(0, (own, hash64(channel.as_bytes())));
        last.truncate(SELECTORS_MAX);
    }

    pub(crate) fn insert(&mut self, mut item: Item) -> Ref<Item> {
        let known = self.channels.named(item.zone, item.channel.as_bytes());
        // The command's bytes would keep its whole entry in memory.
        let add = || self.add_channel(item.zone, Key::copied(item.channel.as_bytes()));
        let channel = known.unwrap_or_else(add);
        item.channel = self.channels.at(channel).key.clone();
        let at = self.table.insert(item);
        self.add_to(channel, at);
        at
    }

    /// Adds an item of the table to all that is derived.
    fn add_to(&mut self, channel: Ref<Channel>, at: Ref<Item>) {
        let queue = self.queues.at_mut(self.channels.at(channel).queue);
        queue.all.insert(self.table.at(at).id, at);
        self.edit(channel, |items| items.enlist(channel, at, false));
    }

    /// Changes an item, except for its number, its channel and the time of its push.
    pub(crate) fn change(&mut self, at: Ref<Item>, change: impl FnOnce(&mut Item)) {
        let channel = self.channel_for(at);
        self.edit(channel, |items| {
            let was_open = items.delist(channel, at);
            change(items.table.at_mut(at));
            items.enlist(channel, at, was_open);
        });
    }

    pub(crate) fn remove(&mut self, at: Ref<Item>) {
        let channel = self.channel_for(at);
        self.edit(channel, |items| {
            items.delist(channel, at);
            let queue = items.queues.at_mut(items.channels.at(channel).queue);
            let id = items.table.remove(at).id;
            queue.all.remove(&id);
            queue.open.remove(&id);
        });
    }

    /// The channel of an item. It is added if there is none, as for a failed item.
    fn channel_for(&mut self, at: Ref<Item>) -> Ref<Channel> {
        let item = self.table.at(at);
        match self.channels.named(item.zone, item.channel.as_bytes()) {
            Some(channel) => channel,
            None => self.add_channel(item.zone, item.channel.clone()),
        }
    }

    /// Adds an empty channel, and its queue if that is new too. [`Self::edit`] must follow.
    fn add_channel(&mut self, zone: ZoneId, key: Key) -> Ref<Channel> {
        let name = key.queue();
        let queue = self.queues.named(zone, name).unwrap_or_else(|| {
            let name = name.into();
            self.queues.insert(WorkQueue {
                zone,
                name,
                ..WorkQueue::default()
            })
        });
        let items = BTreeMap::new();
        self.channels.insert(Channel {
            zone,
            key,
            queue,
            items,
        })
    }

    /// Changes the items of a channel, and then its position among the ready channels.
    fn edit(&mut self, at: Ref<Channel>, edit: impl FnOnce(&mut Self)) {
        let before = self.next_item(at);
        edit(self);
        let after = self.next_item(at);
        if before != after {
            let channel = self.channels.at(at);
            let ready = &mut self.queues.at_mut(channel.queue).ready;
            ready.replace(hash64(channel.key.as_bytes()), before, after);
        }
        self.tidy_up(at);
    }

    /// `None` if the channel is not ready.
    fn next_item(&self, channel: Ref<Channel>) -> Option<NextItem> {
        let (_, &at) = self.channels.at(channel).items.first_key_value()?;
        let item = self.table.at(at);
        (item.state == ItemState::Waiting).then_some(NextItem {
            at,
            id: item.id,
            turn: item.turn,
            priority: item.priority,
        })
    }

    /// Adds an item to its channel, its queue and the timers. `was_open` tells whether the queue still
    /// has it among its open items.
    fn enlist(&mut self, channel: Ref<Channel>, at: Ref<Item>, was_open: bool) {
        let (item, channel) = (self.table.at(at), self.channels.at_mut(channel));
        let queue = self.queues.at_mut(channel.queue);
        queue.counts.count(item, |sum, own| sum + own);
        self.bytes.add(item.zone, item.size());
        if let Some(place) = item.place() {
            channel.items.insert(place, at);
            if !was_open {
                queue.open.insert(item.id, item.since);
            }
        } else {
            queue.open.remove(&item.id);
        }
        if item.state.is_timed() {
            self.table.set_timer(at);
        }
    }

    /// Undoes [`Self::enlist`], except that an open item stays one. Returns whether it is open.
    fn delist(&mut self, channel: Ref<Channel>, at: Ref<Item>) -> bool {
        self.table.stop_timer(at);
        let (item, channel) = (self.table.at(at), self.channels.at_mut(channel));
        let queue = self.queues.at_mut(channel.queue);
        queue.counts.count(item, |sum, own| sum - own);
        self.bytes.subtract(item.zone, item.size());
        let place = item.place();
        place.is_some_and(|place| channel.items.remove(&place).is_some())
    }

    /// Removes a channel and its queue if they are empty.
    fn tidy_up(&mut self, channel: Ref<Channel>) {
        if !self.channels.at(channel).items.is_empty() {
            return;
        }
        let queue = self.channels.remove(channel).queue;
        if self.queues.at(queue).counts.items == 0 {
            let queue = self.queues.remove(queue);
            if let Some(cursor) = self.cursors.named(queue.zone, &queue.name) {
                self.cursors.remove(cursor);
            }
        }
    }

    /// Builds channels, queues and timers, after a snapshot was read.
    pub(crate) fn rebuild(&mut self) -> Checked {
        must(self.table.rebuild_index(), "an item is found by its number")?;
        must(self.cursors.rebuild_index(), "a queue has one cursor")?;
        let all: Vec<Ref<Item>> = self.table.iter().map(|(at, _)| at).collect();
        for at in all {
            let channel = self.channel_for(at);
            self.add_to(channel, at);
        }
        let mut cursors = self.cursors.iter();
        let have_queues = cursors.all(|(_, it)| self.queue(it.zone, &it.queue).is_some());
        must(have_queues, "a queue without items has no cursor")
    }

    /// Checks all that is derived, by building it again.
    pub(crate) fn audit(&self) -> Checked {
        let is_timed = |item: &Item| item.state.is_timed();
        let is_sound = self.table.is_sound(is_timed);
        must(is_sound, "an item is found, and its state ends in time")?;
        let sizes = self.table.iter().map(|(_, item)| (item.zone, item.size()));
        must(self.bytes.counts(sizes), "zones count the bytes of items")?;
        if self.table.len() + self.channels.len() + self.queues.len() + self.cursors.len() == 0 {
            return Ok(());
        }
        let mut again = Self::default();
        for (at, item) in self.table.iter() {
            again.table.place(at, item.clone());
        }
        for (at, cursor) in self.cursors.iter() {
            again.cursors.place(at, cursor.clone());
        }
        again.rebuild()?;
        let is_same = self.channels.iter().all(|(_, own)| {
            let other = again.channels.get(own.zone, own.key.as_bytes());
            other.is_some_and(|other| other.items == own.items)
        });
        let are_all = self.channels.len() == again.channels.len();
        must(is_same && are_all, "a channel has its items in order")?;
        let is_same = self.queues().all(|own| {
            let other = again.queue(own.zone, &own.name);
            other.is_some_and(|it| {
                (it.counts, &it.open, &it.ready) == (own.counts, &own.open, &own.ready)
                    && it.all == own.all
            })
        });
        let are_all = self.queues.len() == again.queues.len() && self.queues.is_sound(|_| false);
        must(is_same && are_all, "a queue knows its ready channels")
    }
}
