//! Releases a grant, or one entry of a re-entrant grant, at the request of its holder.

use crate::base::collections::record_table::Ref;
use crate::base::ids::{Fence, ZoneId};
use crate::machine::Machine;
use crate::machine::delivery::request_dedup::RequestSource;
use crate::machine::store::records::Grant;
use crate::protocol::answer::{Answer, Refusal};
use crate::protocol::key::Key;
use crate::protocol::lock_event::LockEventKind;

/// What a release ends.
#[derive(Clone, Copy, Debug)]
pub(in crate::machine) enum ReleasePlan {
    /// Nothing, because the grant had already ended. Its record may still exist.
    AlreadyEnded(Option<Ref<Grant>>),
    /// One entry of a re-entrant grant.
    Reentry(Ref<Grant>),
    Grant(Ref<Grant>),
}

impl ReleasePlan {
    /// The live grant that the release ends.
    pub(in crate::machine) const fn whole_grant(self) -> Option<Ref<Grant>> {
        match self {
            Self::Grant(at) => Some(at),
            Self::AlreadyEnded(_) | Self::Reentry(_) => None,
        }
    }
}

impl Machine {
    pub(in crate::machine) fn execute_release(
        &mut self,
        zone: ZoneId,
        key: &Key,
        fence: Fence,
        all: bool,
        from: RequestSource,
    ) -> Result<Answer, Refusal> {
        let is_known = !matches!(from, RequestSource::Anonymous);
        let plan = self.plan_release(zone, key, fence, all, is_known)?;
        Ok(self.execute_release_plan(plan, fence))
    }

    pub(super) fn execute_release_plan(&mut self, plan: ReleasePlan, fence: Fence) -> Answer {
        let (already, entered) = match plan {
            ReleasePlan::AlreadyEnded(None) => (true, 0),
            ReleasePlan::AlreadyEnded(Some(dead)) => {
                self.budget.allow_at_least_one_lock();
                self.end_grant_as_lost(dead);
                self.serve_marked_locks(false);
                (true, 0)
            }
            ReleasePlan::Reentry(at) => {
                self.grants.update(at, |grant| grant.entered -= 1);
                (false, self.grants.at(at).entered)
            }
            ReleasePlan::Grant(at) => {
                self.release_grant(at);
                (false, 0)
            }
        };
        Answer::Released {
            fence,
            already,
            entered: entered.into(),
        }
    }

    /// Ends a live grant for its holder, and serves the claims that wait for it.
    pub(in crate::machine) fn release_grant(&mut self, at: Ref<Grant>) {
        self.budget.allow_at_least_one_lock();
        self.remove_taken_grant_record(at);
        self.record_grant_event(at, LockEventKind::Released);
        self.end_grant(at);
        self.serve_marked_locks(false);
    }

    /// What a release would end, without changing anything.
    pub(in crate::machine) fn plan_release(
        &self,
        zone: ZoneId,
        key: &Key,
        fence: Fence,
        all: bool,
        is_known: bool,
    ) -> Result<ReleasePlan, Refusal> {
        if fence > self.highest_fence_in(zone) {
            return Err(Refusal::NotHeld);
        }
        let found = self.find_grant(zone, key.as_bytes(), fence);
        let Some(at) = found.filter(|at| self.is_grant_alive(self.grants.at(*at))) else {
            return Ok(ReleasePlan::AlreadyEnded(found));
        };
        if self.grants.at(at).entered <= 1 || all {
            return Ok(ReleasePlan::Grant(at));
        }
        if !is_known {
            return Err(Refusal::Invalid {
                what: "a retry of a release that counts down must be known as one",
            });
        }
        Ok(ReleasePlan::Reentry(at))
    }
}
