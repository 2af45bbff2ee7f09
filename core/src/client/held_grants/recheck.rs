//! Asks the cluster about single grants.

use super::super::{Client, Loss, lease_validity};
use crate::base::ids::Fence;
use crate::base::time::HostTime;
use crate::protocol::command::Lifetime;
use crate::query::Verdict;
use core::time::Duration;

impl Client {
    /// Handles the answer to a question about a grant's remaining time, which was sent at `sent`.
    pub(in crate::client) fn left(&mut self, sent: HostTime, verdict: &Verdict) {
        let fence = verdict.fence;
        let Some(hold) = self.holds.get_mut(&fence) else {
            return;
        };
        let end = |ms| lease_validity::until(sent, Duration::from_millis(ms));
        let Some(held) = &verdict.held else {
            if self.is_being_converted(fence) {
                return self.not_renewed(fence); // it may be converted already
            }
            return drop(self.lose(fence, Loss::Refused));
        };
        hold.until = held.remaining_ms.map_or(HostTime::MAX, end);
        hold.last = held.revoked_ms.map(end);
        (hold.is_unsure, hold.renew_at) = (false, HostTime::MAX);
        if hold.is_unheard() {
            return self.hand_out(fence);
        }
        hold.jeopardy = false;
        if let Some(hold) = self.holds.get(&fence) {
            self.tell(fence, self.news_of(hold));
        }
        self.wake_by(self.now);
    }

    /// Asks the cluster about a grant at once, because something may have happened to it. A renewal
    /// in progress may have been answered before that, so its answer no longer counts.
    pub(in crate::client) fn check(&mut self, fence: Fence) {
        let Some(hold) = self.holds.get_mut(&fence) else {
            return;
        };
        (hold.renewing, hold.renew_at) = (None, self.now);
        match hold.life {
            Lifetime::Session => self.session_in_doubt(),
            Lifetime::Lease { .. } => hold.is_unsure = !hold.renews,
            Lifetime::Static | Lifetime::Fixed { .. } => hold.is_unsure = true,
        }
        self.wake_by(self.now);
    }
}
