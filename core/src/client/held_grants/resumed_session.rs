//! Takes over what a resumed session has.

use super::super::{Client, lease_validity};
use super::HeldGrant;
use crate::base::time::HostTime;
use crate::node::input::Token;
use crate::query::SessionContents;
use core::time::Duration;

impl Client {
    /// Takes over the grants of a resumed session, which were asked for at `sent`. A client that
    /// opened the session itself ignores them, because some of its own answers or releases may be
    /// in progress.
    pub(in crate::client) fn adopt_resumed_grants(
        &mut self,
        sent: HostTime,
        of: &SessionContents,
        tokens: &[Token],
    ) {
        if !self.is_resuming() {
            return;
        }
        self.on_session_contents(sent, of);
        for (grant, token) in of.grants.iter().zip(tokens) {
            // A grant that ends before its session was revoked. Keep-alives do not extend it.
            let ends_early = grant.remaining_ms.filter(|left| *left < of.remaining_ms);
            let end = ends_early
                .map(|left| lease_validity::valid_until(sent, Duration::from_millis(left)));
            let hold = HeldGrant {
                revoke_at: self.revocation_deadline(grant.fence).or(end),
                entries: usize::try_from(grant.entered).unwrap_or(usize::MAX),
                ..HeldGrant::new(grant, *token)
            };
            self.grants.insert(grant.fence, hold);
        }
        if !of.more {
            self.next_seq = of.next;
            self.send_unsent_requests();
        }
        self.schedule_wake(self.now);
    }
}
