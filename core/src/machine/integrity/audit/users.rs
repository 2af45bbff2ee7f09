//! What holds of users.

use super::{AuditResult, ensure};
use crate::base::collections::record_table::Ref;
use crate::machine::Machine;
use crate::machine::store::records::User;

impl Machine {
    pub(super) fn audit_users(&self) -> AuditResult {
        for (_, user) in self.users.iter() {
            ensure(user.locks > 0, "a user without locks has no record")?;
            ensure(!user.name.is_empty(), "a user has a name")?;
        }
        let is_of = |user: Option<Ref<User>>, zone| {
            user.is_none_or(|user| self.users.at(user).zone == zone)
        };
        let mut grants = self.grants.iter().map(|(_, grant)| grant);
        let mut tickets = self.tickets.iter().map(|(_, ticket)| ticket);
        ensure(
            grants.all(|grant| is_of(grant.user, grant.zone))
                && tickets.all(|ticket| is_of(ticket.user(), ticket.zone)),
            "a user has locks in the zone of the record",
        )
    }

    pub(super) fn audit_user_lock_counts(&self) -> AuditResult {
        let all = self.quota_counts_by_claim();
        for (at, user) in self.users.iter() {
            let own = all.iter().filter(|(of, _)| *of == Some(at));
            let locks: usize = own.map(|(_, locks)| locks).sum();
            ensure(user.locks == locks, "the locks of a user are counted")?;
        }
        ensure(
            self.users.is_consistent(|_| false),
            "a user is found by name",
        )
    }
}
