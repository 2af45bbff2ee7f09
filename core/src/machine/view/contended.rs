//! Finds the locks that most claims wait for and the largest work queues, for operators.

use crate::base::ids::ZoneId;
use crate::base::limits::QUEUES_SCANNED_MAX;
use crate::base::time::ClusterTime;
use crate::machine::Machine;
use crate::machine::store::records::WaitQueue;
use crate::machine::store::wait_queue_tree;
use crate::machine::work_queue::QueueView;
use crate::protocol::key::Key;
use alloc::vec::Vec;
use bytes::Bytes;

/// A lock that claims wait for.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct ContendedLock {
    /// The tenant.
    pub zone: ZoneId,
    /// The key of the lock.
    pub key: Key,
    /// The name of the first holder. During a lock delay it is the former holder. Empty while the
    /// lock is being offered.
    pub holder: Bytes,
    /// The number of waiting claims.
    pub waiting: u64,
}

impl Machine {
    /// The `count` locks with the longest queues, the longest first. If there are very many queues,
    /// only a part of them is checked.
    pub fn most_contended(&self, count: usize) -> Vec<ContendedLock> {
        let mut longest: Vec<(u32, &WaitQueue)> = Vec::with_capacity(count + 1);
        for (_, queue) in self.queues.iter_slot_range(0..QUEUES_SCANNED_MAX) {
            let waiting = wait_queue_tree::subtree_len(self.queues.entries(), queue.entries);
            let before = longest.partition_point(|(other, _)| *other >= waiting);
            if before < count {
                longest.insert(before, (waiting, queue));
                longest.truncate(count);
            }
        }
        let longest = longest.into_iter();
        let contended = longest.map(|(waiting, queue)| self.contended_view(queue, waiting.into()));
        contended.collect()
    }

    /// The zone and the beginning of the oldest grant for which claims wait, among those without a ttl and
    /// a session, which outlast their holder. If there are very many queues, only a part of them is checked.
    pub fn oldest_contended_static_grant(&self) -> Option<(ZoneId, ClusterTime)> {
        let queues = self.queues.iter_slot_range(0..QUEUES_SCANNED_MAX);
        let static_grants = queues.filter_map(|(_, queue)| {
            let lock = self.locks.at(queue.lock);
            let (grant, _) = self.grants.holders(lock).next()?;
            let is_static = grant.session().is_none() && self.grant_end_time(grant).is_none();
            (is_static && !grant.is_lost()).then_some((lock.zone, grant.since))
        });
        static_grants.min_by_key(|(_, since)| *since)
    }

    /// The `count` work queues with the most items, the largest first, with times counted from `now`.
    /// If there are very many, only a part of them is checked.
    pub fn largest_queues(&self, count: usize, now: ClusterTime) -> Vec<(ZoneId, QueueView)> {
        let mut largest: Vec<(usize, ZoneId, &str)> = Vec::with_capacity(count + 1);
        for queue in self.items.queues().take(QUEUES_SCANNED_MAX) {
            let items = queue.item_counts().items;
            let before = largest.partition_point(|(other, _, _)| *other >= items);
            if before < count {
                largest.insert(before, (items, queue.zone, &queue.name));
                largest.truncate(count);
            }
        }
        let view = |(_, zone, name)| Some((zone, self.work_queue_view(zone, name, now)?));
        largest.into_iter().filter_map(view).collect()
    }

    fn contended_view(&self, queue: &WaitQueue, waiting: u64) -> ContendedLock {
        let lock = self.locks.at(queue.lock);
        let grants = || self.grants.holders(lock).map(|(grant, _)| grant);
        let holder = grants().find(|grant| !grant.is_lost() && self.is_grant_alive(grant));
        let is_delayed = |grant: &&_| self.lock_delay_left(grant, self.stamp).is_some();
        let holder = holder.or_else(|| grants().find(is_delayed));
        let name = holder.map_or(&[][..], |grant| self.holder_name(grant));
        ContendedLock {
            zone: lock.zone,
            key: Key::copied(&lock.key),
            holder: Bytes::copy_from_slice(name),
            waiting,
        }
    }
}
