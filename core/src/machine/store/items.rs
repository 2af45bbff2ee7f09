//! The items of work queues, in their channels.
//!
//! Snapshots contain only items and cursors. Channels and queues exist while they have items, and
//! are derived from those. Their slots differ between servers, so no order depends on a slot.

use super::per_zone::PerZone;
use crate::hash::hash64;
use crate::ids::{ItemId, ZoneId};
use crate::machine::audit::{Checked, must};
use crate::machine::index::Hasher;
use crate::machine::key::Key;
use crate::machine::named::NamedTable;
use crate::machine::table::Ref;
use crate::machine::work_queue::{ChannelOrder, Item, ItemState};
use crate::time::ClusterTime;
use alloc::boxed::Box;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;

/// The position of a ready channel in one order: a class, a number, and its next item.
type Rank = (u8, u64, ItemId);

/// A channel with items that have not failed.
#[derive(Clone, Debug)]
pub(in crate::machine) struct Channel {
    pub(in crate::machine) zone: ZoneId,
    pub(in crate::machine) key: Key,
    /// Its items by [`Item::place`]. The channel is ready if the first one is waiting.
    items: BTreeMap<(u64, ItemId), Ref<Item>>,
}

/// A work queue with items.
#[derive(Clone, Debug, Default)]
pub(in crate::machine) struct WorkQueue {
    pub(in crate::machine) zone: ZoneId,
    pub(in crate::machine) name: Box<str>,
    counts: ItemCounts,
    /// The items that have not failed, with the time of their push.
    open: BTreeMap<ItemId, ClusterTime>,
    /// The next items of the ready channels: by age, by priority, and by the hash of the channel.
    ready: [BTreeMap<Rank, Ref<Item>>; 3],
}

/// What a queue contains.
#[derive(Clone, Copy, Debug, Default, Eq, PartialEq)]
pub(in crate::machine) struct ItemCounts {
    pub(in crate::machine) items: usize,
    pub(in crate::machine) bytes: usize,
    pub(in crate::machine) taken: usize,
    pub(in crate::machine) failed: usize,
}

/// Where the round robin of a queue continues.
#[derive(Clone, Debug)]
pub(in crate::machine) struct Cursor {
    pub(in crate::machine) zone: ZoneId,
    pub(in crate::machine) queue: Box<str>,
    /// The hash of the channel that was taken last.
    pub(in crate::machine) last: u64,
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

tables!(Items in items: NamedTable<Item> { Item in table, Cursor in cursors });

fn ranks(next: &Item) -> [Rank; 3] {
    let hash = hash64(next.channel.as_bytes());
    let class = u8::MAX - next.priority;
    [(0, next.turn), (class, next.turn), (0, hash)].map(|(class, number)| (class, number, next.id))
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
        let [by_age, ..] = &self.ready;
        by_age.len()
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

    /// The next items of the ready channels of a queue, in an order. `random` is where the random
    /// order begins.
    pub(crate) fn ready(
        &self,
        queue: &WorkQueue,
        order: ChannelOrder,
        random: u64,
    ) -> impl Iterator<Item = &Item> {
        let [by_age, by_priority, by_hash] = &queue.ready;
        let (ready, from) = match order {
            ChannelOrder::Oldest => (by_age, 0),
            ChannelOrder::Priority => (by_priority, 0),
            ChannelOrder::Random => (by_hash, random),
            ChannelOrder::RoundRobin => {
                let cursor = self.cursors.get(queue.zone, &queue.name);
                (by_hash, cursor.map_or(0, |it| it.last.wrapping_add(1)))
            }
        };
        let from = (0, from, ItemId::default());
        let round = ready.range(from..).chain(ready.range(..from));
        round.map(|(_, at)| self.table.at(*at))
    }

    /// Lets the round robin of a queue continue after this channel.
    pub(crate) fn pass(&mut self, zone: ZoneId, channel: &Key) {
        let (queue, last) = (channel.queue(), hash64(channel.as_bytes()));
        if let Some(at) = self.cursors.named(zone, queue) {
            self.cursors.at_mut(at).last = last;
        } else {
            let queue = queue.into();
            self.cursors.insert(Cursor { zone, queue, last });
        }
    }

    pub(crate) fn insert(&mut self, mut item: Item) -> Ref<Item> {
        // The command's bytes would keep its whole entry in memory.
        let known = self.channels.get(item.zone, item.channel.as_bytes());
        let copy = || Key::copied(item.channel.as_bytes());
        item.channel = known.map_or_else(copy, |channel| channel.key.clone());
        let at = self.table.insert(item);
        self.enlist(at);
        at
    }

    /// Changes an item, except for its channel.
    pub(crate) fn change(&mut self, at: Ref<Item>, change: impl FnOnce(&mut Item)) {
        self.delist(at);
        change(self.table.at_mut(at));
        self.enlist(at);
        self.tidy_up(at);
    }

    pub(crate) fn remove(&mut self, at: Ref<Item>) {
        self.delist(at);
        self.tidy_up(at);
        self.table.remove(at);
    }

    /// Adds an item to its channel, its queue and the timers.
    fn enlist(&mut self, at: Ref<Item>) {
        let item = self.table.at(at);
        let (zone, name) = (item.zone, item.channel.queue());
        let queue = self.queues.named(zone, name).unwrap_or_else(|| {
            let name = name.into();
            self.queues.insert(WorkQueue {
                zone,
                name,
                ..WorkQueue::default()
            })
        });
        let queue = self.queues.at_mut(queue);
        queue.counts.count(item, |sum, own| sum + own);
        self.bytes.add(zone, item.size());
        if let Some(place) = item.place() {
            queue.open.insert(item.id, item.since);
            let channel = self.channels.named(zone, item.channel.as_bytes());
            let channel = channel.unwrap_or_else(|| {
                let (key, items) = (item.channel.clone(), BTreeMap::new());
                self.channels.insert(Channel { zone, key, items })
            });
            let channel = self.channels.at_mut(channel);
            reorder(&self.table, queue, channel, |all| all.insert(place, at));
        }
        if item.state.is_timed() {
            self.table.set_timer(at);
        }
    }

    /// Undoes [`Self::enlist`]. An empty channel or queue stays until [`Self::tidy_up`].
    fn delist(&mut self, at: Ref<Item>) {
        self.table.stop_timer(at);
        let item = self.table.at(at);
        let Some(queue) = self.queues.named(item.zone, item.channel.queue()) else {
            panic!("an item is in its queue");
        };
        let queue = self.queues.at_mut(queue);
        queue.counts.count(item, |sum, own| sum - own);
        self.bytes.subtract(item.zone, item.size());
        let channel = self.channels.named(item.zone, item.channel.as_bytes());
        if let Some((place, channel)) = item.place().zip(channel) {
            queue.open.remove(&item.id);
            let channel = self.channels.at_mut(channel);
            reorder(&self.table, queue, channel, |all| all.remove(&place));
        }
    }

    /// Removes the channel and the queue of an item if they are empty.
    fn tidy_up(&mut self, at: Ref<Item>) {
        let item = self.table.at(at);
        let channel = self.channels.named(item.zone, item.channel.as_bytes());
        if let Some(empty) = channel.filter(|at| self.channels.at(*at).items.is_empty()) {
            self.channels.remove(empty);
        }
        let name = item.channel.queue();
        let queue = self.queues.named(item.zone, name);
        if let Some(empty) = queue.filter(|at| self.queues.at(*at).counts.items == 0) {
            self.queues.remove(empty);
            if let Some(cursor) = self.cursors.named(item.zone, name) {
                self.cursors.remove(cursor);
            }
        }
    }

    /// Builds channels, queues and timers, after a snapshot was read.
    pub(crate) fn rebuild(&mut self) -> Checked {
        must(self.table.rebuild_index(), "an item is found by its number")?;
        must(self.cursors.rebuild_index(), "a queue has one cursor")?;
        let all: Vec<Ref<Item>> = self.table.iter().map(|(at, _)| at).collect();
        all.into_iter().for_each(|at| self.enlist(at));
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
            })
        });
        let are_all = self.queues.len() == again.queues.len();
        must(is_same && are_all, "a queue knows its ready channels")
    }
}

/// Changes the items of a channel, and the channel's position among the ready ones of its queue.
fn reorder(
    items: &NamedTable<Item>,
    queue: &mut WorkQueue,
    channel: &mut Channel,
    change: impl FnOnce(&mut BTreeMap<(u64, ItemId), Ref<Item>>) -> Option<Ref<Item>>,
) {
    let ready = |channel: &Channel| {
        let first = channel.items.values().next().copied();
        first.filter(|at| items.at(*at).state == ItemState::Waiting)
    };
    let before = ready(channel);
    change(&mut channel.items);
    let after = ready(channel);
    if before == after {
        return;
    }
    if let Some(at) = before {
        for (ready, rank) in queue.ready.iter_mut().zip(ranks(items.at(at))) {
            ready.remove(&rank);
        }
    }
    if let Some(at) = after {
        for (ready, rank) in queue.ready.iter_mut().zip(ranks(items.at(at))) {
            ready.insert(rank, at);
        }
    }
}
