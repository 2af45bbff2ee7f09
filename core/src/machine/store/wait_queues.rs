//! Wait queues, and the entries of waiting claims in them.

use super::zone_quota_usage::ZoneCounts;
use super::{Grants, Locks, Tickets};
use crate::base::collections::record_table::{Ref, Table};
use crate::base::ids::ZoneId;
use crate::machine::integrity::audit::{AuditResult, Violation, ensure};
use crate::machine::limit::counter_limit_hash;
use crate::machine::lock::grant::ClaimedLock;
use crate::machine::store::holders_by_mode::ConversionCounts;
use crate::machine::store::records::{Lock, QueueEntry, Ticket, WaitQueue};
use crate::machine::store::wait_queue_order::QueueKey;
use crate::machine::store::wait_queue_tree::{self, Side, TreeLinks};
use crate::protocol::key::is_limit_counter;
use core::iter::successors;
use core::mem::replace;
use limit_waiters::LimitWaiters;

mod limit_waiters;

/// The queues of all locks that claims wait for.
#[derive(Debug, Default)]
pub(in crate::machine) struct WaitQueues {
    table: Table<WaitQueue>,
    entries: Table<QueueEntry>,
    /// The number of entries.
    waiting: ZoneCounts,
    /// How many of them belong to claims for pools.
    of_pools: ZoneCounts,
    /// The entries at counters, without those of offers.
    at_limits: LimitWaiters,
}

tables!(WaitQueues in queues: Table<WaitQueue> { WaitQueue in table, QueueEntry in entries });

impl WaitQueues {
    pub(crate) fn awaited_lock_count_in(&self, zone: ZoneId) -> usize {
        self.waiting.get(zone)
    }

    pub(crate) fn pool_entry_count_in(&self, zone: ZoneId) -> usize {
        self.of_pools.get(zone)
    }

    fn count_entry_of(&mut self, ticket: &Ticket) {
        self.waiting.add(ticket.zone, 1);
        if ticket.pool_class().is_some() {
            self.of_pools.add(ticket.zone, 1);
        }
    }

    /// The queue of a lock. A new one must get an entry, or be deferred.
    pub(crate) fn ensure_queue(&mut self, lock: Ref<Lock>, locks: &mut Locks) -> Ref<WaitQueue> {
        locks.at(lock).queue.unwrap_or_else(|| {
            let queue = self.table.insert(WaitQueue::empty(lock));
            self.attach_to_lock(queue, locks);
            queue
        })
    }

    pub(crate) fn entry(&self, at: Ref<QueueEntry>) -> &QueueEntry {
        self.entries.at(at)
    }

    /// The entries of all queues, for the functions of `wait_queue_tree.rs`.
    pub(crate) const fn entries(&self) -> &Table<QueueEntry> {
        &self.entries
    }

    /// The queue of a lock. `None` if no claim waits.
    pub(crate) fn for_lock(&self, lock: &Lock) -> Option<&WaitQueue> {
        lock.queue.map(|at| self.table.at(at))
    }

    /// The first entry of a queue.
    pub(crate) fn first(&self, queue: &WaitQueue) -> Option<Ref<QueueEntry>> {
        wait_queue_tree::nth(&self.entries, queue.entries, 0)
    }

    /// The next entry to serve: the first that is not being offered the lock.
    pub(crate) fn next_to_serve(&self, queue: &WaitQueue) -> Option<Ref<QueueEntry>> {
        wait_queue_tree::nth(&self.entries, queue.entries, queue.offered)
    }

    /// The last entry in the queue of a lock.
    pub(crate) fn last(&self, lock: &Lock) -> Option<Ref<QueueEntry>> {
        wait_queue_tree::last_matching(&self.entries, self.for_lock(lock)?.entries, |_| true)
    }

    /// The entry just before this one in its queue.
    pub(crate) fn previous_entry(&self, at: Ref<QueueEntry>) -> Option<Ref<QueueEntry>> {
        wait_queue_tree::neighbour(&self.entries, at, Side::Before)
    }

    /// The entry just behind this one in its queue.
    pub(crate) fn next_entry(&self, at: Ref<QueueEntry>) -> Option<Ref<QueueEntry>> {
        wait_queue_tree::neighbour(&self.entries, at, Side::After)
    }

    /// The number of entries before this one in its queue.
    pub(crate) fn rank(&self, at: Ref<QueueEntry>) -> u32 {
        wait_queue_tree::rank(&self.entries, at)
    }

    /// The first claim after this turn that waits at a counter of the limit with this hash.
    pub(crate) fn next_waiter_at_limit(
        &self,
        zone: ZoneId,
        limit_id: u64,
        after: QueueKey,
    ) -> Option<(QueueKey, Ref<QueueEntry>)> {
        self.at_limits.first_after(zone, limit_id, after)
    }

    /// The queue entries of a claim, in the order of keys.
    pub(crate) fn entries_of(
        &self,
        ticket: &Ticket,
    ) -> impl Iterator<Item = (Ref<QueueEntry>, &QueueEntry)> {
        let and_record = |at| (at, self.entries.at(at));
        let first = ticket.entries.map(and_record);
        successors(first, move |(_, entry)| entry.next.map(and_record))
    }

    /// Whether the lock is held, or offered to a claim. An offered lock is reserved.
    pub(crate) fn is_held_or_offered(&self, lock: &Lock) -> bool {
        lock.holders.is_some() || self.for_lock(lock).is_some_and(|queue| queue.offered > 0)
    }

    /// Whether the lock is held or waited for. Then it is fixed how it is shared.
    pub(crate) fn is_held_or_awaited(&self, lock: &Lock) -> bool {
        lock.holders.is_some()
            || self
                .for_lock(lock)
                .is_some_and(|queue| queue.entries.is_some())
    }

    /// Adds a claim to the queue of a lock. `next` is its entry for the next lock.
    pub(crate) fn insert(
        &mut self,
        ticket: Ref<Ticket>,
        claimed: ClaimedLock,
        next: Option<Ref<QueueEntry>>,
        tickets: &Tickets,
        locks: &mut Locks,
    ) -> Ref<QueueEntry> {
        let queue = self.ensure_queue(claimed.lock, locks);
        let at = self.entries.insert(QueueEntry {
            ticket,
            queue,
            node: TreeLinks::unlinked(),
            next,
            packed_mode: claimed.packed_mode,
            held_mode: claimed.held_mode,
        });
        self.count_entry_of(tickets.at(ticket));
        self.link_entry(at, tickets, locks);
        at
    }

    /// Makes a queue that of its lock.
    pub(crate) fn attach_to_lock(&self, at: Ref<WaitQueue>, locks: &mut Locks) {
        locks.at_mut(self.table.at(at).lock).queue = Some(at);
    }

    /// Sets the entry for the claim's next lock.
    pub(crate) fn set_next_claim_entry(
        &mut self,
        at: Ref<QueueEntry>,
        next: Option<Ref<QueueEntry>>,
    ) {
        self.entries.at_mut(at).next = next;
    }

    /// Puts an entry into its queue, at the position of its claim. A lock that is being offered is
    /// reserved.
    pub(crate) fn link_entry(&mut self, at: Ref<QueueEntry>, tickets: &Tickets, locks: &mut Locks) {
        let entry = self.entries.at(at);
        let queue = entry.queue;
        let packed_mode = entry.packed_mode;
        let old = entry.held_mode;
        let ticket = tickets.at(entry.ticket);
        if ticket.offered {
            locks.add_to_holder_counts(self.table.at(queue).lock, packed_mode, self);
        } else if ticket.requested_locks().is_some() {
            let key = &locks.at(self.table.at(queue).lock).key;
            if is_limit_counter(key) {
                self.at_limits.insert(
                    ticket.zone,
                    counter_limit_hash(key),
                    ticket.queue_key_when_connected(),
                    at,
                );
            }
        }
        let queue = self.table.at_mut(queue);
        let queue_key = ticket.queue_key();
        let is_before = |entry: &QueueEntry| tickets.at(entry.ticket).queue_key() < queue_key;
        let root = wait_queue_tree::insert(&mut self.entries, queue.entries, at, is_before);
        queue.entries = Some(root);
        if ticket.offered {
            queue.offered += 1;
        } else if let Some(old) = old {
            queue.conversions.add(old, packed_mode);
        }
    }

    /// Takes an entry out of its queue. Returns the lock.
    pub(crate) fn unlink_entry(
        &mut self,
        at: Ref<QueueEntry>,
        offered: bool,
        locks: &mut Locks,
    ) -> Ref<Lock> {
        let entry = self.entries.at(at);
        let queue = self.table.at_mut(entry.queue);
        let packed_mode = entry.packed_mode;
        let old = entry.held_mode;
        let Some(root) = queue.entries else {
            panic!("an entry is in its queue");
        };
        queue.entries = wait_queue_tree::remove(&mut self.entries, root, at);
        self.at_limits.remove(at);
        if offered {
            queue.offered -= 1;
            locks.subtract_from_holder_counts(queue.lock, packed_mode);
        } else if let Some(old) = old {
            queue.conversions.remove(old, packed_mode);
        }
        queue.lock
    }

    /// Removes an entry after [`Self::unlink_entry`]. Returns the claim's entry for its next lock.
    pub(crate) fn remove(
        &mut self,
        at: Ref<QueueEntry>,
        ticket: &Ticket,
    ) -> Option<Ref<QueueEntry>> {
        self.waiting.subtract(ticket.zone, 1);
        if ticket.pool_class().is_some() {
            self.of_pools.subtract(ticket.zone, 1);
        }
        self.entries.remove(at).next
    }

    /// Removes a queue that is empty and not in the work list. Returns whether it did.
    pub(super) fn remove_if_idle(&mut self, at: Ref<WaitQueue>) -> bool {
        let queue = self.table.at(at);
        let is_idle = queue.entries.is_none() && !queue.is_deferred;
        if is_idle {
            self.table.remove(at);
        }
        is_idle
    }

    /// Notes whether a queue is in the work list. Returns whether it was before.
    pub(crate) fn set_deferred(&mut self, at: Ref<WaitQueue>, in_work: bool) -> bool {
        replace(&mut self.table.at_mut(at).is_deferred, in_work)
    }

    /// Builds the queues and the lists of the claims, after a snapshot was read.
    pub(crate) fn rebuild(
        &mut self,
        tickets: &mut Tickets,
        locks: &mut Locks,
        grants: &Grants,
    ) -> AuditResult {
        let all = self.entries.iter();
        let all =
            all.map(|(at, entry)| (tickets.at(entry.ticket).id, self.at(entry.queue).lock, at));
        let all = locks.sort_by_claim_and_key(all.collect());
        for at in all.iter().rev() {
            let entry = self.entries.at_mut(*at);
            entry.next = tickets.update(entry.ticket, |ticket| ticket.entries.replace(*at));
            if let Some(grant) = tickets.at(entry.ticket).converted_grant() {
                let old = grants.packed_mode_of(grant, self.table.at(entry.queue).lock);
                entry.held_mode = Some(old.ok_or(Violation("a converted lock is held"))?);
            }
        }
        for at in all {
            self.count_entry_of(tickets.at(self.entry(at).ticket));
            self.link_entry(at, tickets, locks);
        }
        Ok(())
    }

    /// Checks the trees and the counts.
    pub(crate) fn audit(&self, tickets: &Tickets) -> AuditResult {
        for (_, queue) in self.table.iter() {
            let is_sound = wait_queue_tree::is_consistent(&self.entries, queue.entries);
            ensure(is_sound, "a wait queue counts its entries")?;
        }
        let turn_of = |at| {
            Some(
                tickets
                    .at(self.entries.try_at(at)?.ticket)
                    .queue_key_when_connected(),
            )
        };
        ensure(
            self.at_limits.is_consistent(turn_of),
            "a limit finds its claims",
        )?;
        let entries = self.entries.iter();
        let zones = entries.map(|(_, entry)| (tickets.at(entry.ticket).zone, 1));
        ensure(
            self.waiting.matches_sums(zones),
            "zones count waiting claims",
        )
    }
}

impl WaitQueue {
    /// A queue without entries.
    pub(in crate::machine) fn empty(lock: Ref<Lock>) -> Self {
        Self {
            lock,
            entries: None,
            offered: 0,
            conversions: ConversionCounts::default(),
            is_deferred: false,
        }
    }
}
