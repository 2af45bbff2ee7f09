//! A set of ready channels, in each of the orders in which workers take them.

use super::SearchMarks;
use super::channel_tree::{ChannelRank, ChannelTree};
use super::worker_eligibility::WorkerKindId;
use crate::base::collections::record_table::Ref;
use crate::base::ids::ItemId;
use crate::machine::work_queue::Item;
use crate::protocol::worker_request::ChannelOrder;
use core::ops::Bound;

/// The first item of a ready channel, with all that decides where the channel is listed.
#[derive(Clone, Eq, PartialEq)]
pub(super) struct NextItem {
    pub(super) at: Ref<Item>,
    pub(super) id: ItemId,
    pub(super) turn: u64,
    pub(super) priority: u8,
    pub(super) marks: SearchMarks,
}

/// How a worker goes through ready channels.
#[derive(Clone, Copy, Debug)]
pub(in crate::machine) struct ChannelWalk {
    pub(in crate::machine) order: ChannelOrder,
    /// The hash at which the random order and the round robin begin.
    pub(in crate::machine) start_hash: u64,
    /// The kind of the worker, if the channels that it rejects are remembered.
    pub(in crate::machine) kind: Option<WorkerKindId>,
}

/// The position of a channel in a walk: whether it is in the second of two ranges, and its rank.
pub(in crate::machine) type WalkPosition = (bool, ChannelRank);

impl NextItem {
    /// The ranks of its channel, which has this hash: by age, by hash and by priority.
    const fn channel_ranks(&self, hash: u64) -> [ChannelRank; 3] {
        let class = u8::MAX - self.priority;
        [
            (0, self.turn, self.id),
            (0, hash, self.id),
            (class, self.turn, self.id),
        ]
    }

    /// Where a walk first comes to its channel, which has this hash.
    pub(super) const fn position_in_walk(&self, walk: ChannelWalk, hash: u64) -> WalkPosition {
        let [by_age, by_hash, by_priority] = self.channel_ranks(hash);
        match walk.order {
            ChannelOrder::Oldest => (false, by_age),
            ChannelOrder::Priority if self.priority > 0 => (false, by_priority),
            ChannelOrder::Priority => (true, by_age),
            ChannelOrder::Random | ChannelOrder::RoundRobin => (hash < walk.start_hash, by_hash),
        }
    }
}

/// The next items of some ready channels of a queue.
#[derive(Clone, Debug, Default)]
pub(super) struct OrderedChannels {
    len: usize,
    by_age: ChannelTree,
    /// Only the items with a priority.
    by_priority: ChannelTree,
    /// By the hash of the channel.
    by_hash: ChannelTree,
}

impl OrderedChannels {
    pub(super) const fn len(&self) -> usize {
        self.len
    }

    /// The orders that list the channel with this hash, each with the channel's rank.
    fn trees_with_ranks(
        &mut self,
        hash: u64,
        next: &NextItem,
    ) -> impl Iterator<Item = (&mut ChannelTree, ChannelRank)> {
        let all = [&mut self.by_age, &mut self.by_hash, &mut self.by_priority];
        let all = all.into_iter().zip(next.channel_ranks(hash));
        all.take(if next.priority > 0 { 3 } else { 2 })
    }

    pub(super) fn insert(&mut self, hash: u64, next: &NextItem, weight: u64) {
        self.len += 1;
        for (order, rank) in self.trees_with_ranks(hash, next) {
            order.insert(rank, next.at, weight, next.marks.verdicts.clone());
        }
    }

    pub(super) fn remove(&mut self, hash: u64, next: &NextItem) {
        self.len -= 1;
        for (order, rank) in self.trees_with_ranks(hash, next) {
            order.remove(rank);
        }
    }

    pub(super) fn oldest(&self) -> Option<Ref<Item>> {
        let first = self.by_age.iter_from(Bound::Unbounded, None).next();
        first.map(|(_, item)| item)
    }

    /// The channels of a walk. In the order of priorities, those with a priority come a second time.
    pub(super) fn walk(
        &self,
        walk: ChannelWalk,
    ) -> impl Iterator<Item = (WalkPosition, Ref<Item>)> {
        let start = (0, walk.start_hash, ItemId::default());
        let (first, from, then, end) = match walk.order {
            ChannelOrder::Oldest => (&self.by_age, Bound::Unbounded, None, None),
            ChannelOrder::Priority => {
                let others = Some(&self.by_age);
                (&self.by_priority, Bound::Unbounded, others, None)
            }
            ChannelOrder::Random | ChannelOrder::RoundRobin => {
                let all = &self.by_hash;
                (all, Bound::Included(start), Some(all), Some(start))
            }
        };
        let then = then.into_iter();
        let then = then.flat_map(move |channels| channels.iter_from(Bound::Unbounded, walk.kind));
        let then = then.take_while(move |(rank, _)| end.is_none_or(|end| *rank < end));
        let first = first.iter_from(from, walk.kind);
        let first = first.map(|(rank, item)| ((false, rank), item));
        first.chain(then.map(|(rank, item)| ((true, rank), item)))
    }

    pub(super) fn is_equivalent_to(&self, other: &Self) -> bool {
        self.len == other.len
            && self.by_age.is_equivalent_to(&other.by_age)
            && self.by_priority.is_equivalent_to(&other.by_priority)
            && self.by_hash.is_equivalent_to(&other.by_hash)
    }
}
