//! Withdraws claims that were given up and may have had an effect.
//!
//! Repeating such a claim would tell its outcome too. But it would take the lock if no server had
//! accepted it, and all of them would be sent on every connection of an outage. So the claims wait
//! in one queue, and only one withdrawal is sent until a server has served one.
//!
//! A claim stays among the pending requests meanwhile, but is not sent again. Its own answer may
//! still settle it, and it is repeated after all if the servers cannot withdraw it.

use super::Client;
use super::pending_request::{PendingRequest, RequestOptions, RequestPurpose};
use crate::base::ids::RequestId;
use crate::node::input::ClientRequest;
use crate::protocol::command::RetryIdentity;
use alloc::collections::BTreeSet;

/// The most withdrawals without an answer, at a server that serves them.
const OPEN_MAX: usize = 64;

#[derive(Debug, Default)]
pub(super) struct Withdrawals {
    /// The claims whose withdrawal is not begun, the oldest first.
    waiting: BTreeSet<RequestId>,
    /// The number of withdrawals among the pending requests.
    open: usize,
    /// Whether the last withdrawal on this connection had a final answer.
    is_served: bool,
}

impl Withdrawals {
    /// Drops a claim that is settled.
    pub(super) fn forget(&mut self, claim: RequestId) {
        self.waiting.remove(&claim);
    }

    /// Puts the claim of a withdrawal back that has failed, and is not among the pending requests.
    fn put_back(&mut self, claim: RequestId) {
        self.waiting.insert(claim);
        self.open -= 1;
        self.is_served = false;
    }
}

impl PendingRequest {
    /// The claim that this request withdraws, if the client has made it by itself.
    pub(super) fn withdrawn_claim(&self) -> Option<RequestId> {
        let is_withdrawal = matches!(self.request, ClientRequest::Withdraw { .. });
        self.options.cancels.filter(|_| is_withdrawal)
    }
}

impl Client {
    /// Begins to withdraw a claim that was given up. Returns false if servers do not know it by its
    /// id alone.
    pub(super) fn withdraw(&mut self, claim: RequestId) -> bool {
        let is_known_by_id = |pending: &&mut PendingRequest| {
            matches!(pending.request, ClientRequest::Acquire(_))
                && matches!(pending.identity, Some(RetryIdentity::Key(_)))
                && self.settings.key.is_none()
        };
        let Some(pending) = self.pending.get_mut(&claim).filter(is_known_by_id) else {
            return false;
        };
        pending.is_withdrawn = true;
        self.withdrawals.waiting.insert(claim);
        true
    }

    /// Begins as many withdrawals as there is room for.
    pub(super) fn begin_withdrawals(&mut self) {
        let room = if self.withdrawals.is_served {
            OPEN_MAX
        } else {
            1
        };
        while self.withdrawals.open < room
            && let Some(claim) = self.withdrawals.waiting.pop_first()
        {
            if self
                .pending
                .get(&claim)
                .is_some_and(PendingRequest::may_have_applied)
            {
                self.withdrawals.open += 1;
                let options = RequestOptions {
                    cancels: Some(claim),
                    ..RequestOptions::default()
                };
                let request = ClientRequest::Withdraw { claim };
                self.start_request_with_options(RequestPurpose::Background, request, options);
            } else {
                self.remove_pending_request(claim);
            }
        }
    }

    /// Handles the answer to a withdrawal, which was taken from the pending requests.
    pub(super) fn on_withdrawal_answered(&mut self, claim: RequestId, is_withdrawn: bool) {
        self.withdrawals.open -= 1;
        self.withdrawals.is_served = true;
        if is_withdrawn {
            return self.remove_pending_request(claim);
        }
        // The servers are of an earlier version, or have no room to remember the claim.
        let Some(pending) = self.pending.get_mut(&claim) else {
            return;
        };
        pending.is_withdrawn = false;
        if let Some(ticket) = pending.ticket {
            self.cancel_abandoned_claim(claim, ticket, false);
        }
        self.send_request(claim);
    }

    /// Notes that a server has put a withdrawal off. Returns whether it is the last one without an
    /// answer, which is retried like any request. The others go back into the queue.
    pub(super) fn on_withdrawal_postponed(&mut self, claim: RequestId) -> bool {
        self.withdrawals.is_served = false;
        let is_last = self.withdrawals.open == 1;
        if !is_last {
            self.withdrawals.put_back(claim);
        }
        is_last
    }

    /// Puts all withdrawals back into the queue, because the connection is gone.
    pub(super) fn reset_withdrawals(&mut self) {
        self.withdrawals.is_served = false;
        let open = self
            .pending
            .extract_if(.., |_, pending| pending.withdrawn_claim().is_some());
        for claim in open.filter_map(|(_, pending)| pending.withdrawn_claim()) {
            self.withdrawals.put_back(claim);
        }
    }
}
