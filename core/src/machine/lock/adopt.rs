//! Adoption: exactly one other process takes over a grant, by the token that its holder has passed on.
//!
//! The grant ends and a new one begins with the same locks, as in an upgrade (`convert.rs`). So a
//! second copy of the token adopts nothing, a late release by the giver ends nothing, and a store
//! that checks fences refuses the giver's writes.
//!
//! A lease also restarts its ttl. The adopter then counts from its own request, like any other holder,
//! and needs no rule of its own for a lease that was nearly over.

use crate::base::collections::record_table::Ref;
use crate::base::feature_level::Level;
use crate::base::ids::{Fence, ZoneId};
use crate::config::Access;
use crate::machine::Machine;
use crate::machine::delivery::request_dedup::RequestSource;
use crate::machine::store::records::{Expiry, Grant, RequestOutcome};
use crate::machine::view::history::explanation::Explanation;
use crate::protocol::answer::{Answer, Refusal};
use crate::protocol::claim_outcome::Outcome;
use crate::protocol::command::{Cause, Command};
use crate::protocol::key::Key;
use crate::protocol::lock_event::LockEventKind;
use alloc::boxed::Box;
use alloc::string::String;
use core::time::Duration;

impl Machine {
    pub(in crate::machine) fn adopt_grant(
        &mut self,
        command: &Command,
        key: &Key,
        fence: Fence,
        from: RequestSource,
    ) -> Result<(Answer, Option<RequestOutcome>), Refusal> {
        let old = self.plan_adoption(command.zone, key, fence)?;
        let mut explanation = Explanation::of(Outcome::Adopted);
        // The grant keeps its user, so only this tells who has it from now on.
        if self.level >= Level::VERSION_0_4 && !command.principal.is_empty() {
            explanation.cause = Some(Cause {
                by: String::from_utf8_lossy(&command.principal).into_owned(),
                reason: "took over the lock".into(),
            });
        }
        self.record_explained_grant_event(old, LockEventKind::Replaced, &explanation);
        // With an owner, the giver could still renew and release the grant.
        let new = self.replace_grant(old, &[], Box::default(), from.keyed_request());
        let now = self.stamp;
        self.grants.update(new, |grant| {
            if let Some(Expiry::Lease(lease)) = grant.expiry_mut() {
                let restarted = now.plus(Duration::from_millis(lease.ttl_ms.into()));
                lease.deadline = lease.deadline.max(restarted);
            }
        });
        let granted = self.granted_answer(new, self.held_lock_set(new));
        self.budget.allow_at_least_one_lock();
        self.serve_marked_locks(false);
        Ok(granted)
    }

    /// The grant that an adoption would replace.
    pub(in crate::machine) fn plan_adoption(
        &self,
        zone: ZoneId,
        key: &Key,
        fence: Fence,
    ) -> Result<Ref<Grant>, Refusal> {
        let at = self.require_live_grant(zone, key, fence)?;
        let grant = self.grants.at(at);
        if grant.session().is_some() {
            Err(Refusal::NotLeased)
        } else if self.is_being_converted(at) {
            Err(Refusal::Converting)
        } else if grant.revoked_until().is_some() {
            Err(Refusal::Revoked)
        } else if self.shared.access(zone) == Access::Frozen {
            Err(self.closed_zone_refusal(zone))
        } else {
            Ok(at)
        }
    }
}
