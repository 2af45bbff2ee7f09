//! Checks again whether callers may have their locks, when rights have changed since the first check.

use super::DeniedTarget;
use crate::base::ids::ZoneId;
use crate::base::limits::DISMISSALS_MAX;
use crate::config::{Identity, PermittedLocks, Unauthenticated, Verb};
use crate::machine::ClaimRef;
use crate::node::output::Failure;
use crate::protocol::answer::{Answer, Event, Refusal};

use crate::base::time::{ClusterTime, HostTime};
use crate::node::{Node, Secrets, TokenAuthority};
use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::vec::Vec;

impl Node {
    /// Sets the IDs of the cluster's certificate authorities, in hex digits. API keys that name
    /// another one are refused, so they end with the token key of their authority.
    #[must_use]
    pub fn with_accepted_ca_ids(mut self, authorities: Vec<String>) -> Self {
        self.authorities = authorities;
        self
    }

    /// Uses other token keys. Callers whose API keys have ended with one wait no more.
    pub(in crate::node) fn on_token_keys_rotated(
        &mut self,
        secrets: &Secrets,
        authorities: Vec<String>,
    ) {
        self.tokens = TokenAuthority::new(secrets);
        self.authorities = authorities;
        self.reauthorize_waiters();
    }

    /// Refuses the callers that wait with an API key which has expired. No entry marks that moment.
    pub(in crate::node) fn reauthorize_on_api_key_expiry(&mut self) {
        if self.next_key_expiry <= self.agreed_time() {
            self.reauthorize_waiters();
        }
    }

    /// After a change of rights, refuses callers that may no longer have the locks for which they
    /// wait, or see those that they watch, and all callers of a paused zone. Their claims are handled as if the callers had
    /// disconnected.
    pub(in crate::node) fn reauthorize_waiters(&mut self) {
        let rights = self.machine.shared_config().rights();
        let next = rights.next_api_key_expiry(self.agreed_time());
        self.next_key_expiry = next.unwrap_or(ClusterTime::MAX);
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

    /// Checks some of the waiting callers.
    pub(in crate::node) fn continue_reauthorizing(&mut self) {
        let unchecked = self.pending.take_unchecked_waiters(DISMISSALS_MAX);
        let mut reaches = BTreeMap::new();
        let mut barred = Vec::new();
        for (tag, ticket) in unchecked {
            let Some(by) = self.pending.waiter_identity(ticket, tag) else {
                continue;
            };
            if self.check_serves(by.1).is_err() {
                barred.push((tag, Failure::Unknown));
                continue;
            }
            let reach = reaches.entry(by);
            let reach = reach.or_insert_with(|| self.permitted_locks(by, Verb::Lock));
            // A conversion replaces the token of a holder, which needs the new one to release the lock.
            if matches!(reach, Err(Unauthenticated::Expired { .. }))
                && self.pending.is_conversion_ticket(ticket)
            {
                continue;
            }
            let failure = self.recheck_rights_in_scope(by, ClaimRef::Ticket(ticket), reach);
            // A refusal says that nothing was changed, so a claim that may still be granted gets none.
            // A confirm of this server may be on its way to the log.
            let goes_on = || {
                self.machine.ticket_view(by.1, ticket).is_some_and(|view| {
                    view.offered
                        || view.passed_over
                        || self.pending.claim_outlives_caller(ticket, tag)
                })
            };
            barred.extend(
                failure.map(|failure| (tag, if goes_on() { Failure::Unknown } else { failure })),
            );
        }
        for (tag, failure) in barred {
            self.on_caller_disconnected(tag, false);
            self.reply_failure(tag, failure);
        }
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
        by: (&Identity, ZoneId),
        found: ClaimRef,
    ) -> Option<Failure> {
        self.recheck_rights_in_scope(by, found, &self.permitted_locks(by, Verb::Lock))
    }

    fn recheck_rights_in_scope(
        &self,
        (identity, zone): (&Identity, ZoneId),
        found: ClaimRef,
        reach: &Result<PermittedLocks<'_>, Unauthenticated>,
    ) -> Option<Failure> {
        let reach = match reach {
            Ok(reach) if reach.contains_all() => return None,
            Ok(reach) => reach,
            Err(reason) => return Some(Failure::Unauthenticated(*reason)),
        };
        let is_meant = |lock: &[u8]| reach.contains(lock);
        let lock = self.machine.find_unmatched_lock(zone, found, is_meant)?;
        Some(self.forbidden_failure((identity, zone), Verb::Lock, DeniedTarget::Lock(lock)))
    }
}
