//! Finds the hold of an owner among the holders of a lock, of which there may be millions.

use super::Locks;
use super::records::{Grant, Hold, Lock};
use crate::base::collections::hash_index::{HashIndex, NameHasher};
use crate::base::collections::record_table::Ref;
use crate::base::hash::hash64_seeded;
use crate::machine::lock::owner::Owner;
use crate::protocol::key::is_limit_counter;

/// The holds of grants with an owner, by owner and lock. Counters of limits are left out: one owner may
/// have any number of their permits.
#[derive(Debug, Default)]
pub(super) struct OwnedHolds {
    hasher: NameHasher,
    index: HashIndex<Hold>,
}

fn hash_of(hasher: NameHasher, owner: Owner<'_>, lock: Ref<Lock>) -> u64 {
    let numbers = u64::from(owner.user.map_or(0, Ref::raw)) << 32 | u64::from(lock.raw());
    hash64_seeded(hasher.hash(owner.zone, owner.name), &numbers.to_le_bytes())
}

/// The owner under which a hold is in the index. `None` if it is not.
pub(super) fn indexed_owner<'a>(grant: &'a Grant, hold: &Hold, locks: &Locks) -> Option<Owner<'a>> {
    let owner = grant.owner()?;
    (!is_limit_counter(&locks.at(hold.lock).key)).then_some(owner)
}

impl OwnedHolds {
    pub(super) fn new(hasher: NameHasher) -> Self {
        let index = HashIndex::default();
        Self { hasher, index }
    }

    pub(super) fn len(&self) -> usize {
        self.index.len()
    }

    /// Adds a hold if it belongs into the index. `records` returns any hold with its grant.
    pub(super) fn insert<'a>(
        &mut self,
        at: Ref<Hold>,
        locks: &Locks,
        records: impl Fn(Ref<Hold>) -> (&'a Grant, &'a Hold),
    ) {
        let hasher = self.hasher;
        let hash = |at| {
            let (grant, hold) = records(at);
            indexed_owner(grant, hold, locks).map(|owner| hash_of(hasher, owner, hold.lock))
        };
        if let Some(own) = hash(at) {
            self.index.insert(own, at, |at| hash(at).unwrap_or(0));
        }
    }

    pub(super) fn remove(&mut self, at: Ref<Hold>, owner: Owner<'_>, lock: Ref<Lock>) {
        self.index.remove(hash_of(self.hasher, owner, lock), at);
    }

    pub(super) fn find(
        &self,
        owner: Owner<'_>,
        lock: Ref<Lock>,
        is_meant: impl Fn(Ref<Hold>) -> bool,
    ) -> Option<Ref<Hold>> {
        self.index.find(hash_of(self.hasher, owner, lock), is_meant)
    }
}
