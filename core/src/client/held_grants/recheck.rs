//! Asks the cluster about single grants.

use super::super::{Client, Loss, lease_validity};
use crate::base::ids::Fence;
use crate::base::time::HostTime;
use crate::protocol::command::Lifetime;
use crate::query::Verdict;
use core::time::Duration;

impl Client {
    /// Handles the answer to a question about a grant's remaining time, which was sent at `sent`.
    pub(in crate::client) fn on_grant_verified(&mut self, sent: HostTime, verdict: &Verdict) {
        let fence = verdict.fence;
        let Some(hold) = self.grants.get_mut(&fence) else {
            return;
        };
        let end = |ms| lease_validity::valid_until(sent, Duration::from_millis(ms));
        let Some(held) = &verdict.held else {
            if self.is_being_converted(fence) {
                return self.retry_renewal_later(fence); // it may be converted already
            }
            return drop(self.mark_grant_lost(fence, Loss::Refused));
        };
        hold.until = held.remaining_ms.map_or(HostTime::MAX, end);
        hold.revoke_at = held.revoked_ms.map(end);
        (hold.needs_verify, hold.renew_at) = (false, HostTime::MAX);
        if hold.is_undelivered() {
            return self.deliver_grant(fence);
        }
        hold.in_jeopardy = false;
        if let Some(hold) = self.grants.get(&fence) {
            self.emit_grant_event(fence, self.current_grant_event(hold));
        }
        self.schedule_wake(self.now);
    }

    /// Asks the cluster about a grant at once, because something may have happened to it. A renewal
    /// in progress may have been answered before that, so its answer no longer counts.
    pub(in crate::client) fn recheck_grant(&mut self, fence: Fence) {
        let Some(hold) = self.grants.get_mut(&fence) else {
            return;
        };
        (hold.renewing, hold.renew_at) = (None, self.now);
        match hold.lifetime {
            Lifetime::Session => self.recheck_session(),
            Lifetime::Lease { .. } => hold.needs_verify = !hold.renews,
            Lifetime::Static | Lifetime::Fixed { .. } => hold.needs_verify = true,
        }
        self.schedule_wake(self.now);
    }
}
