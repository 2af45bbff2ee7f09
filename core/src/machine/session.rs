//! Sessions: a client's identity, valid on every server.

use super::access::zone_quota::min_of_limit_and_quota;
use super::delivery::session_connections::SessionConnections;
use super::lock::grant::millis_rounded_down;
use super::store::records::{DeferredTask, Session, SessionEnding};
use super::{LogPosition, Machine};
use crate::base::collections::record_table::Ref;
use crate::base::feature_level::Level;
use crate::base::hash::hash64;
use crate::base::ids::{RequestSeq, SessionId, ZoneId};
use crate::base::time::ClusterTime;
use crate::config::Access;
use crate::protocol::answer::{Answer, Event, Refusal, Table as QuotaTable};
use crate::protocol::command::{Command, Operation};
use alloc::boxed::Box;
use alloc::vec::Vec;
use bytes::Bytes;
use core::time::Duration;

impl Machine {
    pub(super) fn find_live_session(&self, zone: ZoneId, id: SessionId) -> Option<Ref<Session>> {
        let found = self.sessions.find(zone, &id);
        found.filter(|at| self.is_session_alive(*at))
    }

    /// Whether the session has neither been ended nor expired.
    pub(super) fn is_session_alive(&self, at: Ref<Session>) -> bool {
        let session = self.sessions.at(at);
        session.ending.is_none() && self.grace.effective_deadline(session.deadline) > self.stamp
    }

    pub(super) fn open_session(
        &mut self,
        origin: LogPosition,
        command: &Command,
        ttl_ms: u64,
        identifier: &Bytes,
        threads: bool,
        grace_ms: Option<u64>,
    ) -> Result<Answer, Refusal> {
        let zone = command.zone;
        if let Some(dead) = self.plan_open_session(command, identifier)? {
            self.end_session(dead, SessionEnding::Expired);
        }
        let id = self.session_id_for_position(origin);
        let deadline = self.stamp.plus(Duration::from_millis(ttl_ms));
        let connections =
            |grace_ms| SessionConnections::new(grace_ms, command.command_id, deadline);
        self.sessions.insert(Session {
            id,
            zone,
            ttl_ms: u32::try_from(ttl_ms).unwrap_or(u32::MAX),
            deadline,
            done_through: RequestSeq::default(),
            answers: Vec::new(),
            identifier: identifier.as_ref().into(),
            owner: self.session_owner_hash(command),
            grants: None,
            tickets: None,
            taken: Vec::new(),
            connections: grace_ms.map(connections).map(Box::new),
            multithreaded: threads,
            ending: None,
            kill: None,
            late_joins: 0,
            kept_alive: Some(self.stamp),
        });
        Ok(Answer::SessionOpened {
            session: id,
            ttl_ms,
        })
    }

    /// Decides whether a session can be opened. Returns the expired session that still has the same
    /// name, if any. Changes nothing.
    pub(super) fn plan_open_session(
        &self,
        command: &Command,
        identifier: &[u8],
    ) -> Result<Option<Ref<Session>>, Refusal> {
        let zone = command.zone;
        let owner = self.session_owner_hash(command);
        let namesake = self.sessions.find_by_identifier(zone, owner, identifier);
        if namesake.is_some_and(|at| self.is_session_alive(at)) {
            return Err(Refusal::IdentifierInUse);
        }
        if self.shared.access(zone) != Access::Open {
            return Err(self.closed_zone_refusal(zone));
        }
        let sessions_max =
            min_of_limit_and_quota(self.limits.sessions, self.shared.quota(zone).sessions);
        let sessions = self.sessions.open_count_in(zone);
        if sessions - usize::from(namesake.is_some()) >= sessions_max {
            let quota = QuotaTable::Sessions;
            return Err(Refusal::Quota { what: quota });
        }
        Ok(namesake)
    }

    /// A hash of the user that sent a command. Zero if the client did not authenticate. Users choose
    /// the identifiers of their sessions independently of each other, so that none can keep another
    /// from opening a session.
    fn session_owner_hash(&self, command: &Command) -> u64 {
        if command.principal.is_empty() || self.level < Level::IN_TIME {
            return 0;
        }
        hash64(&command.principal)
    }

    /// Ends a session at its client's request.
    pub(super) fn close_session(&mut self, zone: ZoneId, id: SessionId) -> Result<Answer, Refusal> {
        let at = self.require_live_session(zone, id)?;
        self.budget.allow_at_least_one_lock();
        self.end_overdue_revoked_grants(at);
        self.end_session(at, SessionEnding::Closed);
        Ok(Answer::SessionClosed { session: id })
    }

    /// Ends a session: it can no longer be found, and all that it had is no longer valid. This
    /// entry removes as much of that as its budget allows, and the next entries remove the rest.
    pub(super) fn end_session(&mut self, at: Ref<Session>, ending: SessionEnding) {
        self.sessions.end(at, ending);
        if ending == SessionEnding::Expired {
            let session = self.sessions.at(at).id;
            self.events.push(Event::SessionExpired { session });
        }
        self.clean_up_session(at);
    }

    /// Removes what an ended session had, and then the session itself.
    pub(super) fn clean_up_session(&mut self, at: Ref<Session>) {
        loop {
            let session = self.sessions.at(at);
            let grant = session.grants;
            let ticket = session.tickets;
            if grant.is_none() && ticket.is_none() {
                self.sessions.remove(at);
                return;
            }
            if self.budget.is_used_up() {
                self.defer_work(DeferredTask::Session(at));
                return;
            }
            if let Some(grant) = grant {
                self.spend_lock_budget(self.grants.lock_count_of(grant));
                self.end_grant_as_lost(grant);
            } else if let Some(ticket) = ticket {
                self.spend_lock_budget(self.claimed_lock_count(ticket));
                self.expire_ticket(ticket);
            }
            self.serve_marked_locks(false);
        }
    }

    /// Applies a renewal or keep-alive. It is judged at the previous entry's time, but the new
    /// deadline counts from `clock`, the time of its own entry. It is never answered from the
    /// stored answers (rule 15).
    pub(super) fn apply_renewal(&mut self, command: &Command, clock: ClusterTime) -> Answer {
        let renewed = if let Operation::Renew { key, fence, ttl_ms } = &command.operation {
            self.renew_lease(command, key, *fence, *ttl_ms, clock)
        } else if let Operation::KeepAlive { session } = &command.operation {
            self.keep_session_alive(command, *session, clock)
        } else {
            panic!("only renewals go before the clock")
        };
        renewed.unwrap_or_else(Answer::Refused)
    }

    fn keep_session_alive(
        &mut self,
        command: &Command,
        id: SessionId,
        clock: ClusterTime,
    ) -> Result<Answer, Refusal> {
        let at = self.require_live_session(command.zone, id)?;
        let ttl_ms = u64::from(self.sessions.at(at).ttl_ms);
        let until = clock.plus(Duration::from_millis(ttl_ms));
        self.sessions.update(at, |session| {
            session.kept_alive = Some(clock);
            session.deadline = match &mut session.connections {
                Some(connections) => connections.record_support(command.command_id, until),
                None => until,
            };
        });
        // Less than the ttl if the server has reported in the meantime that it lost the connection.
        let ttl_ms = ttl_ms.min(millis_rounded_down(
            self.sessions.at(at).deadline.since(clock),
        ));
        Ok(Answer::KeptAlive {
            session: id,
            ttl_ms,
            taken: self.taken_grants_of(at, clock),
        })
    }
}
