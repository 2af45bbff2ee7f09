//! Lists sessions and what they hold: for people, and for a client that resumes its session.

use super::WaiterView;
use crate::base::collections::record_table::Ref;
use crate::base::ids::{Fence, RequestSeq, SessionId, TicketId, ZoneId};
use crate::base::limits::SESSION_SHOWN_MAX;
use crate::base::time::ClusterTime;
use crate::machine::Machine;
use crate::machine::lock::grant::millis_rounded_down;
use crate::machine::store::records::{Grant, Session};
use crate::protocol::answer::{self, Refusal};
use crate::protocol::key::Key;
use crate::protocol::lock_set::LockSet;
use alloc::vec::Vec;
use bytes::Bytes;
use core::ops::Bound::Excluded;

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
    /// The time since its last keep-alive or its opening, in milliseconds. `None` if this server has
    /// started from a snapshot since then.
    pub last_heard_ms: Option<u64>,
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
    pub parts: LockSet,
    /// Its position, as in [`PositionView::position`](crate::machine::PositionView).
    pub position: u64,
}

impl Machine {
    /// The ids of the claims of a zone above `after`, in order. The wait of some may be over.
    pub(crate) fn tickets_after(
        &self,
        zone: ZoneId,
        after: TicketId,
    ) -> impl Iterator<Item = TicketId> {
        let all = self.tickets.iter_from(zone, Excluded(&after));
        all.map(|(_, ticket)| ticket.id)
    }

    /// The keys that a claim named. `None` if it does not wait.
    pub(crate) fn lock_keys_of_ticket(
        &self,
        zone: ZoneId,
        id: TicketId,
    ) -> Option<impl Iterator<Item = &[u8]>> {
        let ticket = self.tickets.get(zone, &id)?;
        self.is_ticket_alive(ticket)
            .then(|| self.requested_lock_keys(ticket))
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
            parts: self.requested_lock_set(ticket),
            position: self.reported_position(ticket),
        })
    }

    /// The ids of the sessions of a zone above `after`, in order. Some may have expired.
    pub(crate) fn sessions_after(
        &self,
        zone: ZoneId,
        after: SessionId,
    ) -> impl Iterator<Item = SessionId> {
        let all = self.sessions.iter_from(zone, Excluded(&after));
        all.map(|(_, session)| session.id)
    }

    /// The name of the client of a live session.
    pub(crate) fn session_identifier(&self, zone: ZoneId, id: SessionId) -> Option<&[u8]> {
        Some(
            &self
                .sessions
                .at(self.find_live_session(zone, id)?)
                .identifier,
        )
    }

    /// The grants of a session after the one with the fence `last`. If it has no such grant, all.
    fn session_grants_after(
        &self,
        zone: ZoneId,
        id: SessionId,
        last: Fence,
    ) -> impl Iterator<Item = Ref<Grant>> {
        let session = self.find_live_session(zone, id);
        let last = self.grants.find(zone, &last);
        let last = last.filter(|at| self.grants.at(*at).session() == session);
        let session = session.map(|at| self.sessions.at(at)).into_iter();
        session.flat_map(move |of| self.grants.in_session_after(of, last))
    }

    /// The fences and keys of those grants.
    pub(crate) fn session_held_locks_after(
        &self,
        zone: ZoneId,
        session: SessionId,
        last: Fence,
    ) -> impl Iterator<Item = (Fence, impl Iterator<Item = &[u8]>)> {
        let grants = self.session_grants_after(zone, session, last);
        let grants = grants.map(|at| self.grants.at(at));
        grants.map(|grant| (grant.fence, self.visible_grant_lock_keys(grant)))
    }

    /// The fences and keys of the grants of a session, from the one with the fence `first` down to the
    /// oldest. If it has no such grant, from the newest.
    pub(crate) fn session_held_locks_descending(
        &self,
        zone: ZoneId,
        id: SessionId,
        first: Option<Fence>,
    ) -> impl Iterator<Item = (Fence, impl Iterator<Item = &[u8]>)> {
        let session = self.find_live_session(zone, id);
        let first = first.and_then(|fence| self.grants.find(zone, &fence));
        let first = first.filter(|at| self.grants.at(*at).session() == session);
        let session = session.map(|at| self.sessions.at(at)).into_iter();
        let grants = session.flat_map(move |of| self.grants.in_session_descending(of, first));
        grants.map(|grant| (grant.fence, self.visible_grant_lock_keys(grant)))
    }

    /// A number that changes when a session gets a grant that may be older than its others. A restored
    /// machine counts anew.
    pub(crate) fn late_attached_grant_count(&self, zone: ZoneId, id: SessionId) -> u64 {
        let session = self.sessions.get(zone, &id);
        session.map_or(0, |session| session.late_joins)
    }

    /// The keys that the waiting claims of a session named.
    pub(crate) fn session_requested_locks(
        &self,
        zone: ZoneId,
        id: SessionId,
    ) -> impl Iterator<Item = &[u8]> {
        let session = self
            .find_live_session(zone, id)
            .map(|at| self.sessions.at(at));
        let tickets = session
            .into_iter()
            .flat_map(|of| self.tickets.in_session(of));
        tickets.flat_map(|ticket| self.locks_needing_permission(ticket))
    }

    /// Returns one session, with its remaining time counted from `now`.
    pub(crate) fn session_view(
        &self,
        zone: ZoneId,
        id: SessionId,
        now: ClusterTime,
    ) -> Option<SessionView> {
        let session = self.sessions.at(self.find_live_session(zone, id)?);
        let named = |grant| self.visible_grant_lock_keys(grant).next().map(Key::copied);
        let grants = self.session_grants(session).take(SESSION_SHOWN_MAX);
        let tickets = self.tickets.in_session(session).take(SESSION_SHOWN_MAX);
        Some(SessionView {
            session: id,
            identifier: Bytes::copy_from_slice(&session.identifier),
            ttl_ms: session.ttl_ms.into(),
            remaining_ms: millis_rounded_down(
                self.grace.effective_deadline(session.deadline).since(now),
            ),
            last_heard_ms: session
                .kept_alive
                .map(|at| millis_rounded_down(now.since(at))),
            locks: grants.filter_map(named).collect(),
            tickets: tickets.map(|ticket| ticket.id).collect(),
        })
    }

    /// Returns the number after the highest one that the session is known to have used, or the
    /// reason why there is no such session.
    pub(crate) fn next_request_seq(
        &self,
        zone: ZoneId,
        id: SessionId,
    ) -> Result<RequestSeq, Refusal> {
        let session = self.sessions.at(self.require_live_session(zone, id)?);
        let last = session.answers.last().map(|answer| answer.seq);
        Ok(last.unwrap_or_default().max(session.done_through).next())
    }

    /// The grants of a session after the fence `after`, oldest first, as its client was told of
    /// them. The remaining time is counted from `now`.
    pub(crate) fn session_grant_views(
        &self,
        zone: ZoneId,
        id: SessionId,
        after: Fence,
        now: ClusterTime,
    ) -> impl Iterator<Item = answer::Grant> {
        let alive = self
            .session_grants_after(zone, id, after)
            .filter(move |at| {
                let grant = self.grants.at(*at);
                grant.fence > after && self.is_grant_alive(grant)
            });
        alive.map(move |at| {
            let end = self.grant_end_time(self.grants.at(at));
            answer::Grant {
                remaining_ms: end.map(|end| millis_rounded_down(end.since(now))),
                ..self.describe_grant(at, self.held_lock_set(at), false)
            }
        })
    }

    /// The waiting claims of a session.
    pub(crate) fn session_waiting_views(
        &self,
        zone: ZoneId,
        id: SessionId,
        now: ClusterTime,
    ) -> impl Iterator<Item = WaitingView> {
        let session = self
            .find_live_session(zone, id)
            .map(|at| self.sessions.at(at));
        let tickets = session
            .into_iter()
            .flat_map(|of| self.tickets.in_session(of));
        let alive = tickets.filter(|ticket| self.is_ticket_alive(ticket));
        alive.filter_map(move |ticket| self.waiting_view(zone, ticket.id, now))
    }

    pub(in crate::machine) fn session_grants(
        &self,
        session: &Session,
    ) -> impl Iterator<Item = &Grant> {
        self.grants.in_session(session).map(|at| self.grants.at(at))
    }
}
