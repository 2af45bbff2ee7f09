//! Renewals. The end of a lease moves earlier only by one that names the renewal before it.

use super::{LockChecker, Violations, after_ms};
use tenure_core::base::feature_level::Level;
use tenure_core::base::ids::Fence;
use tenure_core::base::time::ClusterTime;
use tenure_core::protocol::answer::Grant;
use tenure_core::protocol::command::{Command, Lifetime, Operation};

impl LockChecker {
    /// An adopted lease has its full time to live again, unless more was left.
    pub fn restart_lease(&mut self, grant: &Grant, stamp: ClusterTime) {
        if let Some(live) = self.live.get_mut(&(grant.zone, grant.fence))
            && let Lifetime::Lease { ttl_ms } = grant.life
        {
            live.deadline = live.deadline.max(Some(after_ms(stamp, ttl_ms)));
        }
    }

    /// A grant got `ttl_ms` from now on: by a renewal, or because no client has heard of it.
    pub(super) fn on_renewed(
        &mut self,
        command: &Command,
        fence: Fence,
        ttl_ms: u64,
        stamp: ClusterTime,
        level: Level,
        errors: &mut Violations,
    ) {
        let Some(live) = self.live.get_mut(&(command.zone, fence)) else {
            errors.record("only what stands is renewed", format!("fence {fence}"));
            return;
        };
        let grace = self.grace;
        let before = self.last_stamp;
        let is_alive = live
            .deadline
            .is_none_or(|at| grace.extend_deadline(at) > before);
        errors.check(is_alive, "what has ended is not renewed", || {
            format!("fence {fence}, {live:?}, renewed after {before:?}")
        });
        let end = after_ms(stamp, ttl_ms);
        let is_within = live.revoked_end.is_none_or(|last| end <= last.max(stamp));
        errors.check(
            is_within,
            "no renewal moves the end of a revoked grant",
            || format!("fence {fence}, {live:?}, renewed to {end:?}"),
        );
        let Operation::Renew { ttl_ms: new, .. } = command.operation else {
            live.deadline = Some(end);
            return;
        };
        let is_next = new.is_some() && command.validity.renewal == Some(live.renewals);
        live.renewals += 1;
        let is_shorter = new.is_some() && Some(end) < live.deadline;
        self.shortened += u64::from(is_shorter && is_next);
        self.not_shortened += u64::from(is_shorter && !is_next);
        // A renewal that was proposed at level 1 names nothing, and always sets the end.
        let is_unconditional = level < Level::SENDER_TIME && command.validity.follows.is_none();
        let promised = live.deadline.filter(|_| !is_next && !is_unconditional);
        live.deadline = promised.max(Some(end));
    }
}
