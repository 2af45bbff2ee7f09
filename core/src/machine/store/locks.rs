//! The locks that are held or waited for, and how they are shared.

use super::WaitQueues;
use crate::base::collections::hash_index::NameHasher;
use crate::base::collections::named_table::NamedTable;
use crate::base::collections::record_table::{Ref, Table};
use crate::base::ids::ZoneId;
use crate::machine::integrity::audit::{AuditResult, ensure};
use crate::machine::store::holders_by_mode::{HolderCounts, PackedMode};
use crate::machine::store::records::Lock;
use crate::protocol::command::Mode;
use crate::protocol::key::Key;
use crate::protocol::lock_set::Part;
use alloc::vec::Vec;

/// The locks that are held or waited for. Other locks have no record.
#[derive(Debug, Default)]
pub(in crate::machine) struct Locks {
    table: NamedTable<Lock>,
    counts: Table<HolderCounts>,
}

tables!(Locks in locks: NamedTable<Lock> { Lock in table, HolderCounts in counts });

impl Locks {
    pub(crate) fn new(hasher: NameHasher) -> Self {
        let table = NamedTable::new(hasher);
        let counts = Table::default();
        Self { table, counts }
    }

    pub(crate) fn reserve(&mut self, locks: usize) {
        self.table.reserve(locks);
    }

    /// Makes a record for a lock that has none.
    pub(crate) fn insert(&mut self, zone: ZoneId, key: &[u8]) -> Ref<Lock> {
        self.table.insert(Lock {
            key: key.into(),
            zone,
            holders: None,
            queue: None,
            counts: None,
        })
    }

    /// The record of a lock, for the parts that keep its holders and its queue.
    pub(super) fn at_mut(&mut self, at: Ref<Lock>) -> &mut Lock {
        self.table.at_mut(at)
    }

    /// How a lock is shared. `None` if it is not.
    pub(crate) fn holder_counts(&self, lock: &Lock) -> Option<&HolderCounts> {
        lock.counts.map(|at| self.counts.at(at))
    }

    /// The capacity of a lock that is shared by permits. `None` if it is not.
    pub(crate) fn capacity(&self, lock: &Lock) -> Option<u32> {
        match self.holder_counts(lock)? {
            HolderCounts::Permits { capacity, .. } => Some(*capacity),
            HolderCounts::Modes(_) => None,
        }
    }

    /// The permits of a lock that are held or offered.
    pub(crate) fn permits_taken(&self, at: Ref<Lock>) -> u64 {
        match self.holder_counts(self.table.at(at)) {
            Some(HolderCounts::Permits { taken, .. }) => *taken,
            Some(HolderCounts::Modes(_)) | None => 0,
        }
    }

    /// The mode of a hold or a queue entry of this lock.
    pub(crate) fn mode_of(&self, lock: &Lock, packed_mode: PackedMode) -> Mode {
        packed_mode.to_mode(self.capacity(lock))
    }

    /// The key of a lock, with the mode of one of its holds or queue entries.
    pub(crate) fn to_lock_part(&self, at: Ref<Lock>, packed_mode: PackedMode) -> Part {
        let lock = self.table.at(at);
        let key = Key::copied(&lock.key);
        let mode = self.mode_of(lock, packed_mode);
        Part { key, mode }
    }

    /// Counts a new holder, or a claim that is offered the lock. It must be called before that one
    /// is added to the holders or to the offered part of the queue.
    pub(super) fn add_to_holder_counts(
        &mut self,
        at: Ref<Lock>,
        packed_mode: PackedMode,
        queues: &WaitQueues,
    ) {
        let lock = self.table.at(at);
        let counts = match lock.counts {
            Some(counts) => counts,
            None if packed_mode == PackedMode::EXCLUSIVE => return,
            None => self
                .attach_holder_counts(at, HolderCounts::for_modes(queues.is_held_or_offered(lock))),
        };
        self.counts.at_mut(counts).add(packed_mode);
    }

    /// Removes a holder or an offer from the counts.
    pub(super) fn subtract_from_holder_counts(&mut self, at: Ref<Lock>, packed_mode: PackedMode) {
        let counts = self.table.at(at).counts;
        if counts.is_some_and(|counts| self.counts.at_mut(counts).remove(packed_mode)) {
            self.remove_holder_counts(at);
        }
    }

    pub(super) fn change_holder_mode(&mut self, at: Ref<Lock>, old: PackedMode, new: PackedMode) {
        let counts = self.table.at(at).counts;
        let counts =
            counts.unwrap_or_else(|| self.attach_holder_counts(at, HolderCounts::for_modes(true)));
        self.counts.at_mut(counts).add(new);
        self.subtract_from_holder_counts(at, old);
    }

    /// Sets the capacity of a lock that is unused or shared by permits.
    pub(crate) fn set_capacity(&mut self, at: Ref<Lock>, capacity: u32) {
        let counts = self.table.at(at).counts;
        let counts = counts
            .unwrap_or_else(|| self.attach_holder_counts(at, HolderCounts::for_permits(capacity)));
        match self.counts.at_mut(counts) {
            HolderCounts::Permits { capacity: now, .. } => *now = capacity,
            HolderCounts::Modes(_) => panic!("the first claim decides how a lock is shared"),
        }
    }

    fn attach_holder_counts(&mut self, at: Ref<Lock>, counts: HolderCounts) -> Ref<HolderCounts> {
        let counts = self.counts.insert(counts);
        self.table.at_mut(at).counts = Some(counts);
        counts
    }

    /// Forgets how a lock was shared that is not shared any more.
    pub(crate) fn remove_holder_counts(&mut self, at: Ref<Lock>) {
        if let Some(counts) = self.table.at(at).counts {
            self.counts.remove(counts);
            self.table.at_mut(at).counts = None;
        }
    }

    /// Removes what is not needed any more: an empty queue, the capacity of an unused lock, and
    /// the lock itself.
    pub(crate) fn remove_if_unused(&mut self, at: Ref<Lock>, queues: &mut WaitQueues) {
        let queue = self.table.at(at).queue;
        if queue.is_some_and(|queue| queues.remove_if_idle(queue)) {
            self.table.at_mut(at).queue = None;
        }
        if !queues.is_held_or_awaited(self.table.at(at)) {
            self.remove_holder_counts(at);
            if self.table.at(at).queue.is_none() {
                self.table.remove(at);
            }
        }
    }

    /// Sorts the holds or queue entries of claims by claim, and then by the key of their lock.
    pub(super) fn sort_by_claim_and_key<C: Ord, T>(
        &self,
        mut all: Vec<(C, Ref<Lock>, Ref<T>)>,
    ) -> Vec<Ref<T>> {
        let key = |at: Ref<Lock>| &self.table.at(at).key;
        all.sort_unstable_by(|a, b| a.0.cmp(&b.0).then_with(|| key(a.1).cmp(key(b.1))));
        all.into_iter().map(|(_, _, at)| at).collect()
    }

    /// Builds the index after a snapshot was read.
    pub(crate) fn rebuild(&mut self) -> AuditResult {
        ensure(self.table.rebuild_index(), "a lock is found by its key")
    }
}
