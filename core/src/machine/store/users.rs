//! The users that hold locks or wait for them, and how many.

use crate::base::collections::hash_index::NameHasher;
use crate::base::collections::named_table::NamedTable;
use crate::base::collections::record_table::Ref;
use crate::base::ids::ZoneId;
use crate::machine::integrity::audit::{AuditResult, ensure};
use crate::machine::store::records::User;
use alloc::vec::Vec;

/// One record for each user and zone in which the user has locks. A cluster where no client
/// authenticates has none.
#[derive(Debug, Default)]
pub(in crate::machine) struct Users {
    table: NamedTable<User>,
    /// Users that may have no locks left.
    idle: Vec<Ref<User>>,
}

tables!(Users in users: NamedTable<User> { User in table });

impl Users {
    pub(crate) fn new(hasher: NameHasher) -> Self {
        let table = NamedTable::new(hasher);
        let idle = Vec::new();
        Self { table, idle }
    }

    /// The record of a user that is about to get locks or to wait. It is created if necessary.
    pub(crate) fn get_or_insert(&mut self, zone: ZoneId, name: &[u8]) -> Ref<User> {
        self.table.find(zone, name).unwrap_or_else(|| {
            let name = name.into();
            let locks = 0;
            self.table.insert(User { zone, name, locks })
        })
    }

    pub(crate) fn add_to_lock_count(&mut self, user: Option<Ref<User>>, locks: usize) {
        if let Some(user) = user {
            self.table.at_mut(user).locks += locks;
        }
    }

    /// Subtracts from the number of locks that a user holds or waits for. The record stays until
    /// [`Self::remove_idle`], because a claim that ends may become a grant.
    pub(crate) fn subtract_from_lock_count(&mut self, user: Option<Ref<User>>, locks: usize) {
        let Some(at) = user else { return };
        let user = self.table.at_mut(at);
        user.locks -= locks;
        if user.locks == 0 {
            self.idle.push(at);
        }
    }

    /// Removes the records of users that have no locks left.
    pub(crate) fn remove_idle(&mut self) {
        for at in self.idle.drain(..) {
            // It may be listed twice, or have new locks.
            if self.table.try_at(at).is_some_and(|user| user.locks == 0) {
                self.table.remove(at);
            }
        }
    }

    /// Builds index and counts after a snapshot was read, from the users of all claims.
    pub(crate) fn rebuild(&mut self, claims: Vec<(Option<Ref<User>>, usize)>) -> AuditResult {
        claims
            .into_iter()
            .for_each(|(user, locks)| self.add_to_lock_count(user, locks));
        ensure(self.table.rebuild_index(), "a user is found by name")
    }
}
