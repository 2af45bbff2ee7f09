//! Connections of this server on which sessions depend (rules 17 and 18).

use crate::base::ids::{SessionId, Tag, ZoneId};
use crate::base::limits::DISMISSALS_MAX;
use crate::base::time::HostTime;
use crate::node::Node;
use crate::node::input::ClientRequest;
use crate::protocol::answer::{Answer, Refusal};
use alloc::collections::{BTreeMap, BTreeSet, VecDeque};
use alloc::vec::Vec;

type SessionKey = (ZoneId, SessionId);

/// The sessions that one sweep checks, or that the end of a connection visits at once. Each refused
/// keep-alive causes a sweep, and has added one.
const SWEPT_MAX: usize = 16;

/// Sessions that depend on a connection, with the connections that their clients have to this
/// server.
#[derive(Debug, Default)]
pub(in crate::node) struct AttachedSessions {
    sessions: BTreeMap<SessionKey, BTreeSet<u64>>,
    conns: BTreeMap<u64, BTreeSet<SessionKey>>,
    /// Closed connections, with the sessions that they were not removed from yet.
    closed: VecDeque<(u64, BTreeSet<SessionKey>)>,
    /// The session at which the next sweep begins.
    sweep_cursor: SessionKey,
}

impl AttachedSessions {
    fn add(&mut self, whose: SessionKey, conn: u64) {
        self.sessions.entry(whose).or_default().insert(conn);
        self.conns.entry(conn).or_default().insert(whose);
    }

    /// Removes a closed connection from one session. Returns that if it has no other connection to this
    /// server.
    fn pop_closed_attachment(&mut self) -> Option<SessionKey> {
        let (conn, left) = self.closed.front_mut()?;
        let conn = *conn;
        let whose = left.pop_first();
        self.closed.pop_front_if(|(_, left)| left.is_empty());
        let whose = whose?;
        let others = self.sessions.get_mut(&whose)?;
        others.remove(&conn);
        if !others.is_empty() {
            return None;
        }
        self.sessions.remove(&whose);
        Some(whose)
    }

    #[cfg(test)]
    pub(in crate::node) fn is_empty(&self) -> bool {
        self.sessions.is_empty() && self.conns.is_empty()
    }

    /// Removes some sessions of a connection that have ended. A connection that carries the
    /// keep-alives of many clients, as over HTTP, may never close.
    fn remove_ended_sessions(&mut self, conn: u64, is_over: impl Fn(&SessionKey) -> bool) {
        let Some(all) = self.conns.get(&conn) else {
            return;
        };
        let in_turn = all
            .range(self.sweep_cursor..)
            .chain(all.range(..self.sweep_cursor));
        let next: Vec<SessionKey> = in_turn.take(SWEPT_MAX).copied().collect();
        if all.len() > SWEPT_MAX {
            self.sweep_cursor = next.last().copied().unwrap_or_default();
        }
        for whose in next.into_iter().filter(is_over) {
            self.remove_session(whose);
        }
    }

    /// Removes a session that ended, or that no longer depends on a connection.
    fn remove_session(&mut self, whose: SessionKey) {
        for conn in self.sessions.remove(&whose).unwrap_or_default() {
            if let Some(others) = self.conns.get_mut(&conn) {
                others.remove(&whose);
                if others.is_empty() {
                    self.conns.remove(&conn);
                }
            }
        }
    }
}

const fn kept_alive_session(answer: &Answer) -> Option<SessionId> {
    let (Answer::SessionOpened { session, .. } | Answer::KeptAlive { session, .. }) = answer else {
        return None;
    };
    Some(*session)
}

impl Node {
    /// Updates the connections of a session after an answer: a session that depends on connections
    /// now has that of its caller.
    pub(in crate::node) fn attach_session_connection(
        &mut self,
        zone: ZoneId,
        tag: Tag,
        answer: &Answer,
    ) {
        if let Answer::SessionClosed { session } = answer {
            return self.attached.remove_session((zone, *session));
        }
        if let Answer::Refused(Refusal::SessionGone | Refusal::SessionKilled) = answer {
            let machine = &self.machine;
            let is_over = |(zone, session): &SessionKey| !machine.has_session(*zone, *session);
            return self.attached.remove_ended_sessions(tag.conn, is_over);
        }
        let Some(session) = kept_alive_session(answer) else {
            return;
        };
        if self.machine.is_connection_bound(zone, session) {
            self.attached.add((zone, session), tag.conn);
        } else {
            self.attached.remove_session((zone, session));
        }
    }

    /// Counts the connection of a keep-alive before the log has the keep-alive. Otherwise a message
    /// that an earlier connection was lost could reach the log later, and end the session.
    pub(in crate::node) fn attach_session_early(
        &mut self,
        zone: ZoneId,
        tag: Tag,
        request: &ClientRequest,
    ) {
        let ClientRequest::KeepAlive { session } = request else {
            return;
        };
        // A session that this server does not know yet may depend on this connection, too.
        let is_unknown = !self.machine.has_session(zone, *session);
        if is_unknown || self.machine.is_connection_bound(zone, *session) {
            self.attached.add((zone, *session), tag.conn);
        }
    }

    pub(in crate::node) fn is_session_attached(&self, zone: ZoneId, session: SessionId) -> bool {
        self.attached.sessions.contains_key(&(zone, session))
    }

    /// A connection closed. Sessions that have no other connection to this server now last only for
    /// their grace period.
    pub(in crate::node) fn on_connection_closed(&mut self, conn: u64) {
        self.on_congestion(conn, false);
        let closed = self.attached.conns.remove_entry(&conn);
        self.attached.closed.extend(closed);
        self.detach_closed_connections(SWEPT_MAX);
    }

    /// Removes closed connections from at most so many sessions.
    fn detach_closed_connections(&mut self, most: usize) {
        for _ in 0..most {
            if let Some((zone, session)) = self.attached.pop_closed_attachment() {
                self.queue_detached_report(zone, session);
            } else if self.attached.closed.is_empty() {
                break;
            }
        }
    }

    /// Goes on with the connections and callers that have gone.
    pub(in crate::node) fn tick_disconnects(&mut self) {
        self.detach_closed_connections(DISMISSALS_MAX);
        self.report_disconnects(DISMISSALS_MAX);
    }

    pub(in crate::node) fn disconnects_wake_at(&self) -> Option<HostTime> {
        (!self.attached.closed.is_empty() || self.can_report_disconnect()).then_some(self.now)
    }

    /// Reports a session whose connection closed before its keep-alive was applied.
    pub(in crate::node) fn report_if_session_detached(&mut self, zone: ZoneId, answer: &Answer) {
        if let Some(session) = kept_alive_session(answer)
            && !self.is_session_attached(zone, session)
        {
            self.queue_detached_report(zone, session);
        }
    }
}
