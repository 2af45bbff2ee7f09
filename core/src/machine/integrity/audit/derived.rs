//! Invariants of derived data: indexes, rings, lists, timers and counts. Only a bug in this program
//! can break them, so they are not checked for a machine that was just built from a snapshot.

use super::{AuditResult, ensure};
use crate::base::ids::Fence;
use crate::machine::Machine;
use crate::machine::store::TableRecord;
use crate::machine::store::records::Hold;

impl Machine {
    pub(super) fn audit_derived_data(&self) -> AuditResult {
        ensure(
            self.locks.is_consistent(|_| false),
            "a lock is found by its key",
        )?;
        self.grants.audit(&self.locks)?;
        self.queues.audit(&self.tickets)?;
        self.tickets.audit()?;
        self.sessions.audit()?;
        self.requests.audit()?;
        self.metadata.audit()?;
        self.limit_store.audit()?;
        self.items.audit()?;
        self.audit_workers()?;
        self.audit_linked_lists()?;
        self.audit_wait_queue_links()?;
        self.audit_user_lock_counts()
    }

    fn audit_linked_lists(&self) -> AuditResult {
        let mut held = 0;
        for (at, lock) in self.locks.iter() {
            let mut fence = Fence::default();
            for (grant, hold) in self.grants.holders(lock) {
                ensure(hold.lock == at, "a holder holds the lock that lists it")?;
                ensure(
                    grant.fence > fence,
                    "holders stand in the order of their fences",
                )?;
                fence = grant.fence;
                held += 1;
            }
        }
        ensure(
            held == Hold::table(self).len(),
            "locks list all that is held",
        )?;
        held = 0;
        for (at, grant) in self.grants.iter() {
            for (_, hold) in self.grants.holds_of(grant) {
                ensure(hold.grant == at, "a grant's hold is its own")?;
                held += 1;
            }
        }
        ensure(
            held == Hold::table(self).len(),
            "grants list all that is held",
        )?;
        self.audit_session_lists()
    }

    fn audit_session_lists(&self) -> AuditResult {
        let mut listed = 0;
        for (at, session) in self.sessions.iter() {
            let mut fence = Fence::default();
            for grant in self.session_grants(session) {
                ensure(grant.session() == Some(at), "a session's grant is its own")?;
                ensure(grant.fence > fence, "a session's grants stand by fence")?;
                fence = grant.fence;
                listed += 1;
            }
        }
        let owned = self.grants.iter();
        let owned = owned.filter(|(_, grant)| grant.session().is_some());
        ensure(owned.count() == listed, "a session lists all its grants")
    }

    fn audit_wait_queue_links(&self) -> AuditResult {
        let mut listed = 0;
        for (_, queue) in self.queues.iter() {
            let queue_keys = self
                .waiters_in_queue(queue)
                .map(|(ticket, _)| ticket.queue_key());
            ensure(
                queue_keys.is_sorted(),
                "tickets stand in the order of their turns",
            )?;
            listed += self.waiters_in_queue(queue).count();
        }
        ensure(
            listed == self.queues.entries().len(),
            "wait queues list all entries",
        )
    }
}
