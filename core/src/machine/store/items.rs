//! The items of work queues, in their channels.
//!
//! Snapshots contain items, cursors, and what searches remember. Channels and queues exist while they
//! have items, and are derived from those. Their slots differ between servers, so no order depends on
//! them.

use super::zone_quota_usage::ZoneCounts;
use crate::base::collections::hash_index::NameHasher;
use crate::base::collections::named_table::NamedTable;
use crate::base::collections::record_table::{Ref, Table};
use crate::base::feature_level::Level;
use crate::base::hash::hash64;
use crate::base::ids::{ItemId, ZoneId};
use crate::base::limits::SELECTORS_MAX;
use crate::base::lock_name_pairs::RawPair;
use crate::base::time::ClusterTime;
use crate::machine::integrity::audit::{AuditResult, ensure};
use crate::machine::work_queue::{Item, ItemState};
use crate::protocol::key::Key;
use crate::protocol::worker_request::ChannelOrder;
use alloc::boxed::Box;
use alloc::collections::{BTreeMap, BTreeSet, BinaryHeap};
use alloc::vec::Vec;
use blocked_channels::GroupEntry;
use core::cmp::Reverse;
use core::ops::Bound;
use ordered_channels::NextItem;
use ready_channels::ReadyChannels;

mod blocked_channels;
mod channel_tree;
mod ordered_channels;
mod ready_channels;
mod worker_eligibility;

pub(in crate::machine) use blocked_channels::{
    ChannelGroup, GroupReopening, LockAvailability, ReopenScope,
};
pub(in crate::machine) use ordered_channels::{ChannelWalk, WalkPosition};
pub(in crate::machine) use worker_eligibility::{
    KindBits, WorkerKind, WorkerKindId, WorkerKinds, WorkerVerdicts,
};

/// The nodes of search trees that are visited when a channel moves among the ready ones, in a large queue.
pub(in crate::machine) const RELIST_VISITS: usize = 64;

/// What searches know of a ready channel. Only its next item has marks.
#[derive(Clone, Debug, Default, Eq, PartialEq)]
pub(in crate::machine) struct SearchMarks {
    /// The group in which the channel waits at a lock.
    pub(in crate::machine) group: Option<Ref<ChannelGroup>>,
    pub(in crate::machine) verdicts: WorkerVerdicts,
}

/// A channel with items that have not failed.
#[derive(Clone, Debug)]
pub(in crate::machine) struct Channel {
    pub(in crate::machine) zone: ZoneId,
    pub(in crate::machine) key: Key,
    queue: Ref<WorkQueue>,
    /// Its items by [`Item::channel_position`]. The channel is ready if the first one is waiting.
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
    /// The number of ready channels.
    ready: usize,
    /// The ready channels that are in no group.
    ungrouped: ReadyChannels,
    /// The groups by the key of their lock.
    groups: BTreeMap<Key, Ref<ChannelGroup>>,
    /// The slots of the groups.
    by_availability: BTreeSet<(LockAvailability, u32)>,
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
pub(in crate::machine) struct RoundRobinCursor {
    pub(in crate::machine) zone: ZoneId,
    pub(in crate::machine) queue: Box<str>,
    /// The hashes of the workers' key and of the channel that they took last, the latest first.
    pub(in crate::machine) last: Vec<(u64, u64)>,
}

/// A channel that a round robin gives to a worker.
#[derive(Debug)]
pub(in crate::machine) struct RoundRobinTurn {
    /// The key that workers with the same selector and tolerated taints have in common.
    pub(in crate::machine) workers: Key,
    pub(in crate::machine) channel: Key,
}

/// The items of all zones.
#[derive(Debug, Default)]
pub(in crate::machine) struct Items {
    table: NamedTable<Item>,
    cursors: NamedTable<RoundRobinCursor>,
    channels: NamedTable<Channel>,
    queues: NamedTable<WorkQueue>,
    bytes: ZoneCounts,
    groups: Table<ChannelGroup>,
    /// The channels of each group, by its slot.
    parked: BTreeMap<u32, ReadyChannels>,
    group_index: BTreeSet<GroupEntry>,
    reopenings: Table<GroupReopening>,
    reopening_index: BTreeMap<GroupReopening, Ref<GroupReopening>>,
    kinds: Table<WorkerKinds>,
    kinds_by_zone: BTreeMap<ZoneId, Ref<WorkerKinds>>,
}

tables!(Items in items: NamedTable<Item> {
    Item in table, RoundRobinCursor in cursors, ChannelGroup in groups, GroupReopening in reopenings,
    WorkerKinds in kinds; channels, queues
});

impl ItemCounts {
    fn adjust(&mut self, item: &Item, change: fn(usize, usize) -> usize) {
        self.items = change(self.items, 1);
        self.bytes = change(self.bytes, item.quota_bytes());
        self.taken = change(self.taken, (item.state == ItemState::Taken).into());
        self.failed = change(self.failed, (item.state == ItemState::Failed).into());
    }
}

impl WorkQueue {
    pub(crate) const fn item_counts(&self) -> ItemCounts {
        self.counts
    }

    /// The number of channels whose next item waits for a worker.
    pub(crate) const fn ready_channel_count(&self) -> usize {
        self.ready
    }

    /// When the oldest item that has not failed was pushed.
    pub(crate) fn oldest_push_time(&self) -> Option<ClusterTime> {
        self.open.values().next().copied()
    }
}

impl Items {
    pub(crate) fn new(hasher: NameHasher) -> Self {
        Self {
            table: NamedTable::new(hasher),
            cursors: NamedTable::new(hasher),
            channels: NamedTable::new(hasher),
            queues: NamedTable::new(hasher),
            ..Self::default()
        }
    }

    pub(crate) fn bytes_in(&self, zone: ZoneId) -> usize {
        self.bytes.get(zone)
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
        self.queues.iter_from(zone, from).map(|(_, queue)| queue)
    }

    /// The items of a queue from a number on, in order.
    pub(crate) fn in_queue<'a>(
        &'a self,
        queue: &'a WorkQueue,
        from: Bound<ItemId>,
    ) -> impl Iterator<Item = &'a Item> {
        let all = queue.all.range((from, Bound::Unbounded));
        all.map(|(_, at)| self.table.at(*at))
    }

    /// The oldest item of the first queue of a zone.
    pub(crate) fn first_in_zone(&self, zone: ZoneId) -> Option<Ref<Item>> {
        let queue = self.queues_from(zone, Bound::Unbounded).next()?;
        queue.all.values().next().copied()
    }

    /// The first item of a channel.
    pub(crate) fn first_in_channel(&self, zone: ZoneId, channel: &[u8]) -> Option<Ref<Item>> {
        let channel = self.channels.get(zone, channel)?;
        channel.items.values().next().copied()
    }

    /// The last item of a channel.
    pub(crate) fn last_in_channel(&self, zone: ZoneId, channel: &[u8]) -> Option<Ref<Item>> {
        let channel = self.channels.get(zone, channel)?;
        channel.items.values().next_back().copied()
    }

    /// The next items of the ready channels of a queue that are in none of its groups, or in one of these.
    /// Channels that lack one of the `required` pairs may be left out.
    pub(crate) fn walk_ready_channels<'a>(
        &'a self,
        queue: &'a WorkQueue,
        groups: &[Ref<ChannelGroup>],
        required: &[RawPair<'_>],
        level: Level,
        walk: ChannelWalk,
    ) -> impl Iterator<Item = Ref<Item>> + use<'a> {
        let parked = groups.iter().filter_map(|at| self.parked.get(&at.raw()));
        let sets = [&queue.ungrouped].into_iter().chain(parked);
        let lists = sets.flat_map(|set| set.candidates(required, level));
        let mut walks: Vec<_> = lists.map(|list| list.walk(walk)).collect();
        let mut heads = BinaryHeap::new();
        let mut to_advance = 0..walks.len();
        let merged = core::iter::from_fn(move || {
            for index in to_advance.by_ref() {
                let head = walks.get_mut(index).and_then(Iterator::next);
                heads.extend(head.map(|(position, at)| Reverse((position, index, at.raw()))));
            }
            let Reverse(((is_second, _), index, slot)) = heads.pop()?;
            to_advance = index..index + 1;
            Some((is_second, Ref::from_raw(slot)?))
        });
        let has_classes = walk.order == ChannelOrder::Priority;
        merged.filter_map(move |(is_second, at)| {
            let is_repeated = is_second && has_classes && self.table.at(at).priority > 0;
            (!is_repeated).then_some(at)
        })
    }

    /// Where a walk comes to an item. `None` unless it is the next one of a ready channel.
    pub(crate) fn position_in_walk(&self, walk: ChannelWalk, item: &Item) -> Option<WalkPosition> {
        let channel = item.channel.as_bytes();
        let next = self.next_ready_item(self.channels.find(item.zone, channel)?)?;
        (next.id == item.id).then(|| next.position_in_walk(walk, hash64(channel)))
    }

    /// The hash at which the round robin of the workers with this key continues.
    pub(crate) fn round_robin_cursor(&self, zone: ZoneId, workers: &Key) -> u64 {
        let cursor = self.cursors.get(zone, workers.queue());
        let own = hash64(workers.as_bytes());
        let last = cursor.and_then(|cursor| cursor.last.iter().find(|(of, _)| *of == own));
        last.map_or(0, |(_, channel)| channel.wrapping_add(1))
    }

    /// Lets a round robin continue after the channel of this turn.
    pub(crate) fn advance_round_robin(
        &mut self,
        zone: ZoneId,
        RoundRobinTurn { workers, channel }: &RoundRobinTurn,
    ) {
        let at = self.cursors.find(zone, channel.queue()).unwrap_or_else(|| {
            let queue = channel.queue().into();
            let last = Vec::new();
            self.cursors.insert(RoundRobinCursor { zone, queue, last })
        });
        let last = &mut self.cursors.at_mut(at).last;
        let own = hash64(workers.as_bytes());
        last.retain(|(of, _)| *of != own);
        last.insert(0, (own, hash64(channel.as_bytes())));
        last.truncate(SELECTORS_MAX);
    }

    pub(crate) fn insert(&mut self, mut item: Item) -> Ref<Item> {
        let known = self.channels.find(item.zone, item.channel.as_bytes());
        // The command's bytes would keep its whole entry in memory.
        let add = || self.add_channel(item.zone, Key::copied(item.channel.as_bytes()));
        let channel = known.unwrap_or_else(add);
        item.channel = self.channels.at(channel).key.clone();
        let at = self.table.insert(item);
        self.edit_channel(channel, |items| items.add_to_channel(channel, at));
        at
    }

    /// Adds an item of the table to its channel and its queue.
    fn add_to_channel(&mut self, channel: Ref<Channel>, at: Ref<Item>) {
        let queue = self.queues.at_mut(self.channels.at(channel).queue);
        queue.all.insert(self.table.at(at).id, at);
        self.index_item(channel, at, false);
    }

    /// Changes the marks of the next item of a ready channel.
    pub(crate) fn update_search_marks(
        &mut self,
        at: Ref<Item>,
        change: impl FnOnce(&mut SearchMarks),
    ) {
        let channel = self.ensure_channel(at);
        self.edit_channel(channel, |items| change(&mut items.table.at_mut(at).marks));
    }

    /// Forgets which workers accept a channel, because its taints change.
    pub(crate) fn clear_worker_verdicts(&mut self, zone: ZoneId, channel: &[u8]) {
        if let Some(first) = self.first_in_channel(zone, channel) {
            self.update_search_marks(first, |marks| marks.verdicts = WorkerVerdicts::default());
        }
    }

    /// Changes an item, except for its number, its channel and the time of its push.
    pub(crate) fn update(&mut self, at: Ref<Item>, change: impl FnOnce(&mut Item)) {
        let channel = self.ensure_channel(at);
        self.edit_channel(channel, |items| {
            let was_open = items.unindex_item(channel, at);
            change(items.table.at_mut(at));
            items.index_item(channel, at, was_open);
        });
    }

    pub(crate) fn remove(&mut self, at: Ref<Item>) {
        let zone = self.table.at(at).zone;
        let channel = self.ensure_channel(at);
        self.edit_channel(channel, |items| {
            items.unindex_item(channel, at);
            let queue = items.queues.at_mut(items.channels.at(channel).queue);
            let id = items.table.remove(at).id;
            queue.all.remove(&id);
            queue.open.remove(&id);
        });
        self.clear_unused_worker_kinds(zone);
    }

    /// The channel of an item. It is added if there is none, as for a failed item.
    fn ensure_channel(&mut self, at: Ref<Item>) -> Ref<Channel> {
        let item = self.table.at(at);
        match self.channels.find(item.zone, item.channel.as_bytes()) {
            Some(channel) => channel,
            None => self.add_channel(item.zone, item.channel.clone()),
        }
    }

    /// Adds an empty channel, and its queue if that is new too. [`Self::edit_channel`] must follow.
    fn add_channel(&mut self, zone: ZoneId, key: Key) -> Ref<Channel> {
        let name = key.queue();
        let queue = self.queues.find(zone, name).unwrap_or_else(|| {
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
    fn edit_channel(&mut self, at: Ref<Channel>, edit: impl FnOnce(&mut Self)) {
        let before = self.next_ready_item(at);
        edit(self);
        let after = self.next_ready_item(at);
        if before != after {
            self.reindex_channel(at, before.as_ref(), after.as_ref());
        }
        self.remove_channel_if_empty(at);
    }

    /// Moves a channel among the ready ones, after its next item has changed.
    fn reindex_channel(
        &mut self,
        at: Ref<Channel>,
        before: Option<&NextItem>,
        after: Option<&NextItem>,
    ) {
        self.channels.add_index_visits(RELIST_VISITS);
        let channel = self.channels.at(at);
        let key = channel.key.as_bytes();
        let queue = self.queues.at_mut(channel.queue);
        if let Some(before) = before {
            queue.ready -= 1;
            ready_set_of(queue, &mut self.parked, before).remove(key, before);
        }
        if let Some(after) = after {
            let id = after.id.get().to_le_bytes();
            let weight = self.table.hasher().hash(channel.zone, &id);
            queue.ready += 1;
            ready_set_of(queue, &mut self.parked, after).insert(key, after, weight);
        }
        let Some(before) = before.filter(|item| item.marks != SearchMarks::default()) else {
            return;
        };
        let is_next = after.is_some_and(|after| after.at == before.at);
        if !is_next && self.table.try_at(before.at).is_some() {
            self.table.at_mut(before.at).marks = SearchMarks::default();
        }
        if let Some(group) = before.marks.group {
            self.remove_group_if_empty(group);
        }
    }

    /// `None` if the channel is not ready.
    fn next_ready_item(&self, channel: Ref<Channel>) -> Option<NextItem> {
        let (_, &at) = self.channels.at(channel).items.first_key_value()?;
        let item = self.table.at(at);
        (item.state == ItemState::Waiting).then(|| NextItem {
            at,
            id: item.id,
            turn: item.turn.max(item.resumed),
            priority: item.priority,
            marks: item.marks.clone(),
        })
    }

    /// Adds an item to its channel, its queue and the timers. `was_open` tells whether the queue still
    /// has it among its open items.
    fn index_item(&mut self, channel: Ref<Channel>, at: Ref<Item>, was_open: bool) {
        let item = self.table.at(at);
        let channel = self.channels.at_mut(channel);
        let queue = self.queues.at_mut(channel.queue);
        queue.counts.adjust(item, |sum, own| sum + own);
        self.bytes.add(item.zone, item.quota_bytes());
        if let Some(position) = item.channel_position() {
            channel.items.insert(position, at);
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

    /// Undoes [`Self::index_item`], except that an open item stays one. Returns whether it is open.
    fn unindex_item(&mut self, channel: Ref<Channel>, at: Ref<Item>) -> bool {
        self.table.stop_timer(at);
        let item = self.table.at(at);
        let channel = self.channels.at_mut(channel);
        let queue = self.queues.at_mut(channel.queue);
        queue.counts.adjust(item, |sum, own| sum - own);
        self.bytes.subtract(item.zone, item.quota_bytes());
        let position = item.channel_position();
        position.is_some_and(|position| channel.items.remove(&position).is_some())
    }

    /// Removes a channel and its queue if they are empty.
    fn remove_channel_if_empty(&mut self, channel: Ref<Channel>) {
        if !self.channels.at(channel).items.is_empty() {
            return;
        }
        let queue = self.channels.remove(channel).queue;
        if self.queues.at(queue).counts.items == 0 {
            let queue = self.queues.remove(queue);
            if let Some(cursor) = self.cursors.find(queue.zone, &queue.name) {
                self.cursors.remove(cursor);
            }
        }
    }

    /// Builds channels, queues and timers, after a snapshot was read.
    pub(crate) fn rebuild(&mut self) -> AuditResult {
        ensure(self.table.rebuild_index(), "an item is found by its number")?;
        ensure(self.cursors.rebuild_index(), "a queue has one cursor")?;
        let all: Vec<Ref<Item>> = self.table.iter().map(|(at, _)| at).collect();
        for at in all {
            let channel = self.ensure_channel(at);
            self.add_to_channel(channel, at);
            self.remove_channel_if_empty(channel);
        }
        for (at, item) in self.table.iter() {
            ensure(
                self.has_valid_search_marks(at, item),
                "a ready channel has the marks",
            )?;
        }
        let all: Vec<Ref<Channel>> = self.channels.iter().map(|(at, _)| at).collect();
        for at in all {
            self.reindex_channel(at, None, self.next_ready_item(at).as_ref());
        }
        self.rebuild_groups()?;
        self.rebuild_worker_kinds()?;
        let mut cursors = self.cursors.iter();
        let have_queues =
            cursors.all(|(_, cursor)| self.queue(cursor.zone, &cursor.queue).is_some());
        ensure(have_queues, "a queue without items has no cursor")
    }

    /// Whether an item has no marks, or is the next one of a ready channel in a group of its queue.
    fn has_valid_search_marks(&self, at: Ref<Item>, item: &Item) -> bool {
        let is_own =
            |group: &ChannelGroup| group.zone == item.zone && *group.queue == *item.channel.queue();
        let group = item.marks.group;
        item.marks == SearchMarks::default()
            || item.state == ItemState::Waiting
                && self.first_in_channel(item.zone, item.channel.as_bytes()) == Some(at)
                && group.is_none_or(|group| self.groups.try_at(group).is_some_and(is_own))
    }

    /// Checks all that is derived, by building it again.
    pub(crate) fn audit(&self) -> AuditResult {
        let is_timed = |item: &Item| item.state.is_timed();
        let is_sound = self.table.is_consistent(is_timed);
        ensure(is_sound, "an item is found, and its state ends in time")?;
        let sizes = self
            .table
            .iter()
            .map(|(_, item)| (item.zone, item.quota_bytes()));
        ensure(
            self.bytes.matches_sums(sizes),
            "zones count the bytes of items",
        )?;
        let mut again = Self::default();
        copy_table(&self.table, &mut again.table);
        copy_table(&self.cursors, &mut again.cursors);
        copy_table(&self.groups, &mut again.groups);
        copy_table(&self.reopenings, &mut again.reopenings);
        copy_table(&self.kinds, &mut again.kinds);
        again.rebuild()?;
        let is_same = self.channels.iter().all(|(_, own)| {
            let other = again.channels.get(own.zone, own.key.as_bytes());
            other.is_some_and(|other| other.items == own.items)
        });
        let are_all = self.channels.len() == again.channels.len();
        ensure(is_same && are_all, "a channel has its items in order")?;
        let is_same = self.parked.iter().all(|(slot, own)| {
            let other = again.parked.get(slot);
            other.is_some_and(|other| own.is_equivalent_to(other))
        });
        let are_indexed = self.parked.len() == again.parked.len()
            && (&self.group_index, &self.reopening_index)
                == (&again.group_index, &again.reopening_index)
            && self.kinds_by_zone == again.kinds_by_zone;
        ensure(is_same && are_indexed, "a group knows its channels")?;
        let is_same = self.queues().all(|own| {
            let other = again.queue(own.zone, &own.name);
            other.is_some_and(|queue| {
                (queue.counts, &queue.open, queue.ready) == (own.counts, &own.open, own.ready)
                    && (&queue.all, &queue.groups) == (&own.all, &own.groups)
                    && queue.by_availability == own.by_availability
                    && own.ungrouped.is_equivalent_to(&queue.ungrouped)
            })
        });
        let are_all =
            self.queues.len() == again.queues.len() && self.queues.is_consistent(|_| false);
        ensure(is_same && are_all, "a queue knows its ready channels")
    }
}

/// The set of ready channels that lists the channel of this item.
fn ready_set_of<'a>(
    queue: &'a mut WorkQueue,
    parked: &'a mut BTreeMap<u32, ReadyChannels>,
    next: &NextItem,
) -> &'a mut ReadyChannels {
    match next.marks.group {
        Some(group) => parked.entry(group.raw()).or_default(),
        None => &mut queue.ungrouped,
    }
}

fn copy_table<T: Clone>(from: &Table<T>, to: &mut Table<T>) {
    from.iter()
        .for_each(|(at, item)| to.insert_at(at, item.clone()));
}
