//! Lists sessions and what they hold: for people, and for a client that resumes its session.

use super::Machine;
use super::answer;
use super::answer::Refusal;
use super::hold::millis;
use super::key::Key;
use super::parts::Parts;
use super::state::{Grant, Session};
use super::view::WaiterView;
use crate::ids::{Fence, RequestSeq, SessionId, TicketId, ZoneId};
use crate::limits::SESSION_SHOWN_MAX;
use crate::time::ClusterTime;
use alloc::vec::Vec;
use bytes::Bytes;

/// One session, as it is at one position of the log.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct SessionView {
    /// The session's id.
    pub session: SessionId,
    /// The name that its client gave itself; may be empty.
    pub identifier: Bytes,
    /// How long the session lasts after its last keep-alive, in milliseconds.
    pub ttl_ms: u64,
    /// The remaining time in milliseconds of agreed time.
    pub remaining_ms: u64,
    /// The locks that it holds: the first lock of each grant, at most `SESSION_SHOWN_MAX`.
    pub locks: Vec<Key>,
    /// Its waiting claims, at most `SESSION_SHOWN_MAX`.
    pub tickets: Vec<TicketId>,
}

/// One waiting claim, as it is at one position of the log.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct WaitingView {
    /// The claim, as shown in the queue of its first lock.
    pub waiter: WaiterView,
    /// The locks that it waits for.
    pub parts: Parts,
    /// Its position, as in [`PlaceView::position`](super::PlaceView).
    pub position: u64,
}

impl Machine {
    /// The claims of a zone with an id above `after` that wait for a lock that `is_meant` accepts,
    /// in no particular order.
    pub(crate) fn tickets_of(
        &self,
        zone: ZoneId,
        after: TicketId,
        is_meant: impl Fn(&[u8]) -> bool,
    ) -> impl Iterator<Item = TicketId> {
        let all = self.tickets.iter().map(|(_, ticket)| ticket);
        all.filter(move |ticket| {
            ticket.zone == zone
                && ticket.id > after
                && self.is_ticket_alive(ticket)
                && self.locks_wanted(ticket).any(&is_meant)
        })
        .map(|ticket| ticket.id)
    }

    /// Returns one waiting claim, with times counted from `now`.
    pub(crate) fn waiting_view(
        &self,
        zone: ZoneId,
        id: TicketId,
        now: ClusterTime,
    ) -> Option<WaitingView> {
        let ticket = self.tickets.get(zone, &id)?;
        let (_, entry) = self.queues.entries_of(ticket).next()?;
        let first = self.locks.at(self.queues.at(entry.queue).lock);
        Some(WaitingView {
            waiter: self.waiter_view(first, ticket, entry, now),
            parts: self.parts_wanted(ticket),
            position: self.stands(ticket),
        })
    }

    /// The live sessions of a zone and the names of their clients, in no particular order.
    pub(crate) fn sessions_of(&self, zone: ZoneId) -> impl Iterator<Item = (SessionId, &[u8])> {
        let all = self.sessions.iter();
        let alive =
            all.filter(move |(at, session)| session.zone == zone && self.is_session_alive(*at));
        alive.map(|(_, session)| (session.id, &*session.identifier))
    }

    /// Returns one session, with its remaining time counted from `now`.
    pub(crate) fn session_view(
        &self,
        zone: ZoneId,
        id: SessionId,
        now: ClusterTime,
    ) -> Option<SessionView> {
        let session = self.sessions.at(self.session_of(zone, id)?);
        let named = |grant| self.locks_held(grant).next().map(Key::copied);
        let grants = self.grants_of(session).take(SESSION_SHOWN_MAX);
        let tickets = self.tickets.of(session).take(SESSION_SHOWN_MAX);
        Some(SessionView {
            session: id,
            identifier: Bytes::copy_from_slice(&session.identifier),
            ttl_ms: session.ttl_ms.into(),
            remaining_ms: millis(self.grace.effective(session.deadline).since(now)),
            locks: grants.filter_map(named).collect(),
            tickets: tickets.map(|ticket| ticket.id).collect(),
        })
    }

    /// Returns the number after the highest one that the session is known to have used, or the
    /// reason why there is no such session.
    pub(crate) fn next_seq(&self, zone: ZoneId, id: SessionId) -> Result<RequestSeq, Refusal> {
        let session = self.sessions.at(self.living_session(zone, id)?);
        let last = session.answers.last().map(|answer| answer.seq);
        Ok(last.unwrap_or_default().max(session.done_through).next())
    }

    /// The grants of a session after the fence `after`, oldest first, as its client was told of
    /// them. The remaining time is counted from `now`.
    pub(crate) fn grants_in(
        &self,
        (zone, id): (ZoneId, SessionId),
        after: Fence,
        now: ClusterTime,
    ) -> impl Iterator<Item = answer::Grant> {
        let session = self.session_of(zone, id).map(|at| self.sessions.at(at));
        let grants = session.into_iter().flat_map(|of| self.grants.of(of));
        let alive = grants.filter(move |at| {
            let grant = self.grants.at(*at);
            grant.fence > after && self.is_alive(grant)
        });
        alive.map(move |at| {
            let end = self.end_of(self.grants.at(at));
            answer::Grant {
                remaining_ms: end.map(|end| millis(end.since(now))),
                ..self.describe(at, self.parts_held(at), false)
            }
        })
    }

    /// The waiting claims of a session.
    pub(crate) fn waiting_in(
        &self,
        zone: ZoneId,
        id: SessionId,
        now: ClusterTime,
    ) -> impl Iterator<Item = WaitingView> {
        let session = self.session_of(zone, id).map(|at| self.sessions.at(at));
        let tickets = session.into_iter().flat_map(|of| self.tickets.of(of));
        let alive = tickets.filter(|ticket| self.is_ticket_alive(ticket));
        alive.filter_map(move |ticket| self.waiting_view(zone, ticket.id, now))
    }

    /// The grants of a session.
    pub(super) fn grants_of(&self, session: &Session) -> impl Iterator<Item = &Grant> {
        self.grants.of(session).map(|at| self.grants.at(at))
    }
}
