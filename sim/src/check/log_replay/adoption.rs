//! Adoption: one process takes over a grant by its token, and gets the same locks under a new fence.

use super::super::Violations;
use super::super::lease_validity::LeaseValidityChecker;
use super::LogReplay;
use tenure_core::base::ids::Fence;
use tenure_core::protocol::answer::Grant;
use tenure_core::protocol::lock_set::Part;

impl LogReplay {
    /// The token of the grant `old` was exchanged for a new grant.
    pub(super) fn on_adopted(
        &mut self,
        old: Fence,
        grant: &Grant,
        beliefs: &mut LeaseValidityChecker,
        errors: &mut Violations,
    ) {
        let Some(live) = self.locks.live_grant(grant.zone, old) else {
            let detail = format!("{old} has ended, and was adopted as {}", grant.fence);
            return errors.record("a token has one adopter", detail);
        };
        let key_of = |part: &Part| part.key.clone();
        let is_same = (live.parts.iter().map(key_of)).eq(grant.parts.iter().map(key_of));
        errors.check(is_same, "a grant is what was asked for", || {
            format!("{live:?} was adopted as {grant:?}")
        });
        self.on_upgraded((old, grant), false, beliefs, errors);
        self.locks.restart_lease(grant, self.stamp);
        self.permits.on_adopted(grant.zone, old, grant.fence);
    }
}
