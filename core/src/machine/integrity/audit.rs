//! Checks every invariant of the state, for the simulator and for tests. A snapshot is accepted
//! only if it keeps those that its bytes could break. A checksum proves that the bytes are what was
//! written, but not that a machine wrote them.

use crate::base::feature_level::Level;
use crate::base::ids::{Fence, Version};
use crate::base::time::ClusterTime;
use crate::machine::store::records::{DeferredTask, RequestOutcome};
use crate::machine::{LogPosition, Machine, len_to_u64};

mod claims;
mod derived;
mod limits_and_items;
mod users;

/// A broken invariant.
#[derive(Clone, Debug, Eq, PartialEq, thiserror::Error)]
#[error("broken: {0}")]
pub struct Violation(pub &'static str);

pub(in crate::machine) type AuditResult = Result<(), Violation>;

pub(in crate::machine) fn ensure(holds: bool, invariant: &'static str) -> AuditResult {
    if holds {
        Ok(())
    } else {
        Err(Violation(invariant))
    }
}

impl Machine {
    /// Checks every invariant. It walks the whole state.
    pub fn audit(&self) -> Result<(), Violation> {
        self.audit_restored()?;
        ensure(
            self.marked_locks.is_empty() || self.level < Level::VERSION_0_6,
            "an entry leaves no marked lock, since a snapshot would lose it",
        )?;
        self.audit_dispatch()?;
        self.audit_indirect_waits()
    }

    /// Checks what holds after any snapshot that is accepted. That is all but two invariants: to find
    /// a claim that waits without a reason, a restore would have to search all channels or devices for each.
    pub fn audit_restored(&self) -> Result<(), Violation> {
        self.audit_stored_state()?;
        self.audit_derived_data()
    }

    /// Checks what the log alone decides and a snapshot contains, since the bytes of a snapshot may
    /// state something impossible.
    pub(in crate::machine) fn audit_stored_state(&self) -> Result<(), Violation> {
        self.audit_locks()?;
        self.audit_grants()?;
        self.audit_sessions()?;
        self.audit_tickets()?;
        self.audit_request_outcomes()?;
        self.audit_metadata()?;
        self.audit_users()?;
        self.audit_items()?;
        self.audit_counter_and_queue_locks()?;
        self.audit_deferred_work()
    }

    fn audit_metadata(&self) -> AuditResult {
        for (_, metadata) in self.metadata.iter() {
            ensure(
                metadata.version < LogPosition::first_after(self.applied).version(),
                "what is written was written by an applied slot",
            )?;
            ensure(
                metadata.is_blank() == (metadata.version == Version::default()),
                "what is written has a version, and nothing else",
            )?;
            ensure(
                !metadata.is_blank() || metadata.gate > Fence::default(),
                "a lock without data and gate has no record for them",
            )?;
            let highest = self.zones.get(&metadata.zone).map(|zone| zone.fence);
            let is_in_a_name = metadata.fence > Fence::default();
            ensure(
                Some(metadata.fence.max(metadata.gate)) <= highest
                    && !(is_in_a_name && metadata.value.is_empty()),
                "a value is written under a fence that was given, and none else passes the gate",
            )?;
        }
        Ok(())
    }

    fn audit_sessions(&self) -> AuditResult {
        for (_, session) in self.sessions.iter() {
            ensure(
                session.id < self.session_id_for_position(LogPosition::first_after(self.applied)),
                "a session was made by an applied slot",
            )?;
            for grant in self.session_grants(session) {
                ensure(
                    session.zone == grant.zone,
                    "a session holds in its own zone",
                )?;
            }
            let connections = session.connections.as_ref();
            ensure(
                connections.is_none_or(|connections| connections.deadline() == session.deadline),
                "a session lives as long as a server holds it up",
            )?;
            let numbers = session.answers.is_sorted_by(|a, b| a.seq < b.seq);
            ensure(numbers, "a session's answers stand by number")?;
            let window = len_to_u64(session.answers.len());
            ensure(
                window <= self.limits.session_window,
                "a session's answers are bounded",
            )?;
            let first = session.answers.first();
            ensure(
                first.is_none_or(|first| first.seq > session.done_through),
                "what a client confirmed is forgotten",
            )?;
        }
        Ok(())
    }

    fn audit_request_outcomes(&self) -> AuditResult {
        let mut bound = 0;
        for (_, request) in self.requests.iter() {
            let open_end = match &request.outcome {
                RequestOutcome::Undecided => return Err(Violation("a request is decided at once")),
                RequestOutcome::Granted { .. } => request.forget_at == ClusterTime::MAX,
                RequestOutcome::Waiting(_) => true,
                RequestOutcome::Released { .. } | RequestOutcome::Final(_) => false,
            };
            bound += usize::from(open_end);
            ensure(
                open_end == (request.forget_at == ClusterTime::MAX),
                "an answer is forgotten in time, but not while its grant or ticket lives",
            )?;
        }
        let by_grant = self.grants.iter().filter_map(|(_, grant)| {
            let request = self.requests.at(grant.request?);
            let is_linked =
                matches!(request.outcome, RequestOutcome::Granted { fence, .. } if fence == grant.fence);
            Some(is_linked && request.forget_at == ClusterTime::MAX && request.zone == grant.zone)
        });
        let by_ticket = self.tickets.iter().filter_map(|(at, ticket)| {
            let request = self.requests.at(ticket.keyed_request()?);
            let is_linked =
                matches!(request.outcome, RequestOutcome::Waiting(waits) if waits == at);
            Some(is_linked && request.zone == ticket.zone)
        });
        let mut named = 0;
        for is_linked in by_grant.chain(by_ticket) {
            ensure(
                is_linked,
                "a grant or ticket is what its request was answered with",
            )?;
            named += 1;
        }
        ensure(
            bound == named,
            "a live grant's answer has no time to be forgotten",
        )
    }

    fn audit_deferred_work(&self) -> AuditResult {
        let sessions = self.sessions.iter();
        let over = sessions
            .filter(|(_, session)| session.ending.is_some())
            .count();
        let working = self
            .deferred
            .iter()
            .filter(|task| matches!(task, DeferredTask::Session(_)));
        ensure(
            working.count() == over,
            "a session that is over is being worked on",
        )?;
        let queues = self
            .queues
            .iter()
            .filter(|(_, queue)| queue.is_deferred)
            .count();
        ensure(
            queues + over + self.reviews.len() + self.taint_reviews.len() + self.sweeps.len()
                == self.deferred.len(),
            "a line that can be served is being worked on",
        )
    }
}
