//! Revoking grants: holders are asked to give them back (rule 16).
//!
//! An operator who can wait does not take a lock from its holder, but revokes it. The grant gets an
//! end that no renewal can extend. That end is never earlier than the time up to which the holder
//! may rely on the grant. The holder learns of it from its next renewal or keep-alive, and can
//! finish its work. The next holder gets the lock with a new fence, and the two never hold it at
//! the same time.
//!
//! A static lock cannot be revoked: its holder sends no renewals, so it would lose the lock without
//! warning.

use super::grant::millis_rounded_down;
use crate::base::collections::record_table::Ref;
use crate::base::time::ClusterTime;
use crate::machine::Machine;
use crate::machine::store::records::{
    Expiry, Grant, GrantState, OperatorCause, Revocation, Session,
};
use crate::machine::view::history::explanation::Explanation;
use crate::protocol::answer::{Answer, Event, Refusal, TakenGrant};
use crate::protocol::command::{Command, Force};
use crate::protocol::lock_event::LockEventKind;
use alloc::boxed::Box;
use alloc::vec::Vec;
use bytes::Bytes;
use core::time::Duration;

impl Machine {
    /// Computes when a revoked grant ends: after `after_ms` milliseconds, or later if its holder
    /// may rely on it for longer. If the grant was revoked before, its end can only become earlier.
    pub(in crate::machine) fn revocation_deadline(
        &self,
        at: Ref<Grant>,
        after_ms: u64,
    ) -> Result<ClusterTime, Refusal> {
        let grant = self.grants.at(at);
        let is_static = matches!(grant.expiry(), Some(Expiry::Static { .. }));
        let promised_end = self.grant_end_time(grant).filter(|_| !is_static);
        let promised_end = promised_end.ok_or(Refusal::NotLeased)?;
        let earlier = grant.revoked_until().unwrap_or(ClusterTime::MAX);
        let until = promised_end.max(self.stamp.plus(Duration::from_millis(after_ms)));
        Ok(until.min(earlier))
    }

    /// Revokes a grant: sets the end that no renewal can extend.
    pub(in crate::machine) fn revoke_grant(
        &mut self,
        at: Ref<Grant>,
        command: &Command,
        force: &Force,
        until: ClusterTime,
    ) -> Answer {
        let operator = OperatorCause::new(command, &force.cause);
        let stored = self.records_outcomes().then(|| operator.clone());
        self.grants.update(at, |grant| grant.revoke(until, stored));
        self.record_explained_grant_event(
            at,
            LockEventKind::Revoked,
            &Explanation::NONE.by_operator(Some(&operator)),
        );
        let grant = self.grants.at(at);
        self.events.push(Event::Revoked {
            zone: grant.zone,
            keys: self.grant_lock_keys(grant),
            fence: grant.fence,
            until,
            cause: operator.cause,
        });
        let answer = Answer::Forced {
            fence: grant.fence,
            holder: Bytes::copy_from_slice(self.holder_name(grant)),
            remaining_ms: Some(millis_rounded_down(until.since(self.stamp))),
            hard: false,
        };
        if let Some(ticket) = self.tickets.conversion_of(at) {
            self.refuse_ticket(ticket, Refusal::Revoked);
            self.budget.allow_at_least_one_lock();
            self.serve_marked_locks(false);
        }
        answer
    }

    /// Whether the list of grants taken from this session is full, so that this one could not be
    /// added.
    pub(in crate::machine) fn is_taken_grant_list_full(&self, at: Ref<Grant>) -> bool {
        let grant = self.grants.at(at);
        let session = grant.session().map(|at| self.sessions.at(at));
        session.is_some_and(|session| {
            let taken = &session.taken;
            !taken.contains(&grant.fence) && taken.len() >= self.limits.taken
        })
    }

    /// Records in the grant's session that the grant was taken or revoked. Each keep-alive reports
    /// it. For a grant without a session, the renewal reports it.
    pub(in crate::machine) fn record_taken_grant(&mut self, at: Ref<Grant>) {
        let grant = self.grants.at(at);
        let fence = grant.fence;
        let session = grant.session();
        let Some(session) = session else {
            return;
        };
        let taken = self.sessions.taken_grants_mut(session);
        if !taken.contains(&fence) {
            taken.push(fence);
        }
    }

    /// Removes a revoked grant from its session's list, because its holder gives it back.
    pub(in crate::machine) fn remove_taken_grant_record(&mut self, at: Ref<Grant>) {
        let grant = self.grants.at(at);
        let fence = grant.fence;
        if let (Some(session), Some(_)) = (grant.session(), grant.revoked_until()) {
            let taken = self.sessions.taken_grants_mut(session);
            taken.retain(|taken| *taken != fence);
        }
    }

    /// The grants that operators took from a session or revoked.
    pub(in crate::machine) fn taken_grants_of(
        &self,
        at: Ref<Session>,
        now: ClusterTime,
    ) -> Vec<TakenGrant> {
        let session = self.sessions.at(at);
        let left = |fence| {
            let grant = self.grants.at(self.grant_by_fence(session.zone, fence)?);
            Some(millis_rounded_down(grant.revoked_until()?.since(now)))
        };
        let taken = session.taken.iter().map(|fence| TakenGrant {
            fence: *fence,
            remaining_ms: left(*fence).unwrap_or(0),
        });
        taken.collect()
    }
}

impl Grant {
    /// Sets the end of a grant that is held.
    fn revoke(&mut self, until: ClusterTime, operator: Option<OperatorCause>) {
        let placeholder = GrantState::Lost {
            until,
            closure: None,
        };
        let expiry = match core::mem::replace(&mut self.state, placeholder) {
            GrantState::Held(expiry) => expiry,
            GrantState::Answered(delivery) => delivery.expiry,
            GrantState::Revoked(revoked) => revoked.expiry,
            GrantState::Lost { .. } => return,
        };
        self.state = GrantState::Revoked(Box::new(Revocation {
            until,
            expiry,
            operator,
        }));
    }
}
