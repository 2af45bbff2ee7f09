//! Checks again whether callers may have their locks, when rights have changed since the first check.

use super::DeniedTarget;
use crate::base::ids::{Tag, TicketId, ZoneId};
use crate::base::limits::DISMISSALS_MAX;
use crate::base::time::{ClusterTime, HostTime};
use crate::config::{Identity, PermittedLocks, Unauthenticated, Verb};
use crate::machine::ClaimRef;
use crate::node::Node;
use crate::node::output::Failure;
use crate::protocol::answer::{Answer, Event, Refusal};
use alloc::collections::BTreeMap;
use alloc::vec::Vec;

impl Node {
    /// Refuses the callers that wait with an API key which has expired. No entry marks that moment.
    pub(in crate::node) fn reauthorize_on_api_key_expiry(&mut self) {
        if self.take_due_signed_key_expiries()
            || self.next_key_expiry <= self.agreed_time()
            || self.next_key_deadline.is_some()
                && self.next_key_deadline <= self.local_time_of_day()
        {
            self.reauthorize_waiters();
        }
    }

    /// After a change of rights, refuses callers that may no longer have the locks for which they
    /// wait, or see those that they watch, and all callers of a paused zone. Their claims are handled
    /// as if the callers had disconnected.
    pub(in crate::node) fn reauthorize_waiters(&mut self) {
        let rights = self.machine.shared_config().rights();
        let next = rights.next_api_key_expiry(self.agreed_time());
        self.next_key_expiry = next.unwrap_or(ClusterTime::MAX);
        let time = self.local_time_of_day();
        self.next_key_deadline = rights
            .key_deadlines()
            .filter(|deadline| *deadline > time)
            .min()
            .flatten();
        self.check_all_watchers();
        self.pending.mark_rights_unchecked();
        self.continue_reauthorizing();
    }

    /// Whether some waiting callers were not checked since rights changed. None of them gets a grant
    /// without a check ([`Self::recheck_rights`]).
    pub(in crate::node) const fn is_reauthorizing(&self) -> bool {
        self.pending.has_unchecked_waiters()
    }

    /// At once, while callers or the locks of a session are left to be checked.
    pub(in crate::node) fn rights_check_wake_at(&self) -> Option<HostTime> {
        (self.is_reauthorizing() || self.checked_sessions.has_waiting_requests())
            .then_some(self.now)
    }

    /// Checks a bounded number of the waiting callers, and refuses those that have lost their permission.
    pub(in crate::node) fn continue_reauthorizing(&mut self) {
        let unchecked = self.pending.take_unchecked_waiters(DISMISSALS_MAX);
        let mut permissions_cache = BTreeMap::new();
        let mut refused = Vec::new();
        for (tag, ticket) in unchecked {
            let Some((identity, zone)) = self.pending.waiter_identity(ticket, tag) else {
                continue;
            };
            if self.check_serves(zone).is_err() {
                refused.push((tag, Failure::Unknown));
                continue;
            }
            let permitted = permissions_cache
                .entry((identity, zone))
                .or_insert_with(|| self.permitted_locks(identity, zone, Verb::Lock));
            // A conversion replaces the token of a holder, which needs the new one to release the lock.
            if matches!(
                permitted,
                Err(Unauthenticated::Expired { .. } | Unauthenticated::SignInExpired { .. })
            ) && self.pending.is_conversion_ticket(ticket)
            {
                continue;
            }
            match self.permission_failure(identity, zone, ClaimRef::Ticket(ticket), permitted) {
                None => {}
                // Any other failure promises that nothing was changed.
                Some(_) if self.may_still_be_granted(zone, ticket, tag) => {
                    refused.push((tag, Failure::Unknown))
                }
                Some(failure) => refused.push((tag, failure)),
            }
        }
        for (tag, failure) in refused {
            self.on_caller_disconnected(tag, false);
            self.reply_failure(tag, failure);
        }
    }

    /// Whether a claim may be granted although its caller is refused. After an offer, this server's
    /// confirmation may be on its way to the log.
    fn may_still_be_granted(&self, zone: ZoneId, ticket: TicketId, caller: Tag) -> bool {
        self.machine.ticket_view(zone, ticket).is_some_and(|view| {
            view.offered || view.passed_over || self.pending.claim_outlives_caller(ticket, caller)
        })
    }

    /// Tells the callers of claims whose waits ended before their rights were checked to ask again.
    /// The log answers with a timeout also if it was the right that ended.
    pub(in crate::node) fn dismiss_unchecked_timeouts(&mut self, events: &[Event]) {
        for event in events {
            if let Event::Ended {
                ticket,
                answer: Answer::Refused(Refusal::WaitTimeout { .. }),
            } = event
            {
                let waiters = self.pending.take_ticket_waiters(*ticket);
                self.reply_outcome_unknown(waiters.tags.into_keys());
            }
        }
    }

    /// Why a client may no longer take the locks for which it waited. None if it may.
    pub(in crate::node) fn recheck_rights(
        &self,
        identity: &Identity,
        zone: ZoneId,
        claim: ClaimRef,
    ) -> Option<Failure> {
        let permitted = self.permitted_locks(identity, zone, Verb::Lock);
        self.permission_failure(identity, zone, claim, &permitted)
    }

    /// The failure for a claim that has a lock outside of the `permitted` ones.
    fn permission_failure(
        &self,
        identity: &Identity,
        zone: ZoneId,
        claim: ClaimRef,
        permitted: &Result<PermittedLocks<'_>, Unauthenticated>,
    ) -> Option<Failure> {
        let permitted = match permitted {
            Ok(locks) if locks.contains_all() => return None,
            Ok(locks) => locks,
            Err(reason) => return Some(Failure::Unauthenticated(*reason)),
        };
        let is_permitted = |lock: &[u8]| permitted.contains(lock);
        let lock = self
            .machine
            .find_unmatched_lock(zone, claim, is_permitted)?;
        Some(self.forbidden_failure(identity, zone, Verb::Lock, DeniedTarget::Lock(lock)))
    }
}
