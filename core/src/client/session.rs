//! The client's session, which it resumes at each new server.

use super::link::LinkPhase;
use super::pending_request::RequestPurpose;
use super::{Client, Loss, Output, lease_validity};
use crate::base::ids::{Fence, RequestId, RequestSeq, SessionId};
use crate::base::time::HostTime;
use crate::base::token::SessionText;
use crate::node::input::{ClientRequest, Token};
use crate::protocol::answer::TakenGrant;
use crate::query::SessionContents;
use crate::wire::client::Rejection;
use alloc::vec::Vec;
use core::time::Duration;

/// The session of a client.
#[derive(Debug, Default)]
pub(super) struct Session {
    pub(super) open: Option<LiveSession>,
    /// The keep-alive in progress.
    pub(super) keep_alive: Option<RequestId>,
    /// Whether the caller closed the session, or it could not be opened. The next claim then opens
    /// another one.
    pub(super) closed: bool,
}

#[derive(Debug)]
pub(super) struct LiveSession {
    pub(super) id: SessionId,
    secret: Token,
    ttl: Duration,
    /// Until when the client may rely on its grants according to the ttl (rule 33).
    until: HostTime,
    /// Until when the client may rely on its grants according to its connections, if the session
    /// depends on them.
    link_deadline: Option<ConnectionDeadline>,
    keep_alive_at: HostTime,
    /// The grants that operators took or revoked, each with its latest end.
    revoked: Vec<(Fence, HostTime)>,
    /// Whether the caller closed the session and no server has confirmed it. It then gets no new
    /// claims and no keep-alives.
    closing: bool,
}

impl Session {
    pub(super) fn id(&self) -> Option<SessionId> {
        self.open.as_ref().map(|open| open.id)
    }

    pub(super) const fn set_closing(&mut self, closing: bool) {
        if let Some(open) = &mut self.open {
            open.closing = closing;
        }
    }

    pub(super) const fn schedule_keep_alive(&mut self, when: HostTime) {
        if let Some(open) = &mut self.open {
            open.keep_alive_at = when;
        }
    }

    pub(super) fn is_closing(&self) -> bool {
        self.open.as_ref().is_some_and(|open| open.closing)
    }

    pub(super) fn ttl(&self) -> Duration {
        self.open.as_ref().map_or(Duration::ZERO, |open| open.ttl)
    }
}

/// The deadline of a session that depends on the client's connections (rule 17).
#[derive(Debug)]
struct ConnectionDeadline {
    grace: Duration,
    /// A server that answered had the connection at that time. It counts the grace from later on.
    until: HostTime,
    /// Whether the session was kept alive on the current connection. Only then do pings extend the
    /// deadline.
    attached: bool,
}

impl ConnectionDeadline {
    fn extend(&mut self, sent: HostTime) {
        self.until = self
            .until
            .max(lease_validity::valid_until(sent, self.grace));
    }
}

impl LiveSession {
    /// A session whose deadline is unknown, such as one that an earlier client opened.
    const fn without_deadline(of: SessionText) -> Self {
        Self {
            id: of.session,
            secret: of.secret,
            ttl: Duration::MAX,
            until: HostTime::ZERO,
            link_deadline: None,
            keep_alive_at: HostTime::ZERO,
            revoked: Vec::new(),
            closing: false,
        }
    }

    /// Until when the client may rely on the session's grants.
    pub(super) fn valid_until(&self) -> HostTime {
        let near = self.link_deadline.as_ref().map(|near| near.until);
        self.until.min(near.unwrap_or(HostTime::MAX))
    }

    /// How long the client may rely on the grants after the servers stop answering.
    pub(super) fn safe_ttl(&self) -> Duration {
        let grace = self.link_deadline.as_ref().map(|near| near.grace);
        self.ttl.min(grace.unwrap_or(self.ttl))
    }

    /// The latest end of a grant that an operator took or revoked.
    pub(super) fn revocation_deadline(&self, fence: Fence) -> Option<HostTime> {
        let mut taken = self.revoked.iter();
        let (_, last) = taken.find(|(taken, _)| *taken == fence)?;
        Some(*last)
    }
}

impl Client {
    /// Resumes a session that an earlier client opened, instead of opening one. The caller must
    /// first ask for its content (`Query::SessionContents`). Until then no claim is sent in it,
    /// because its free request numbers are unknown.
    #[must_use]
    pub fn with_resumed_session(mut self, session: SessionText) -> Self {
        self.session.open = Some(LiveSession::without_deadline(session));
        self.next_seq = RequestSeq::default();
        self
    }

    /// The session and its secret, with which another client can resume it.
    pub fn session(&self) -> Option<SessionText> {
        let open = self.session.open.as_ref()?;
        Some(SessionText {
            session: open.id,
            secret: open.secret,
        })
    }

    /// Whether it resumes a session whose content it does not know.
    pub(super) const fn is_resuming(&self) -> bool {
        self.next_seq.get() == 0
    }

    /// Takes the deadline of a resumed session from its content, which was asked for at `sent`.
    pub(super) fn on_session_contents(&mut self, sent: HostTime, of: &SessionContents) {
        let Some(open) = &mut self.session.open else {
            return;
        };
        let left = Duration::from_millis(of.remaining_ms);
        open.ttl = Duration::from_millis(of.ttl_ms);
        open.until = open.until.max(lease_validity::valid_until(sent, left));
        if let (None, Some(grace_ms)) = (&open.link_deadline, of.grace_ms) {
            let grace = Duration::from_millis(grace_ms.into());
            open.link_deadline = Some(ConnectionDeadline {
                grace,
                until: lease_validity::valid_until(sent, grace.min(left)),
                attached: false,
            });
        }
        // Only a keep-alive ties the session to this connection.
        open.keep_alive_at = self.now;
    }

    /// Opens the session, or proves it to a server that has not seen it.
    pub(super) fn open_or_resume_session(&mut self) {
        self.link.phase = LinkPhase::Joining;
        if let Some(SessionText { session, secret }) = self.session() {
            return self.start_internal_request(
                RequestPurpose::Resume,
                ClientRequest::Resume { session, secret },
            );
        }
        let Some(settings) = &self.settings.session else {
            return self.on_link_ready();
        };
        if self.session.closed {
            return self.on_link_ready();
        }
        // All attempts have one id, so a retry finds the session that the first one opened.
        let opening = self
            .pending
            .iter()
            .find(|(_, p)| p.purpose == RequestPurpose::Open);
        if let Some((id, _)) = opening {
            let id = *id;
            return self.send_request(id);
        }
        let request = ClientRequest::OpenSession {
            ttl_ms: settings.ttl_ms,
            identifier: settings.identifier.clone(),
            threads: settings.threads,
            grace_ms: settings.grace_ms,
        };
        self.start_internal_request(RequestPurpose::Open, request);
    }

    /// Handles the answer that the session is open. It was first asked for at `sent`.
    pub(super) fn on_session_opened(&mut self, sent: HostTime, of: SessionText, ttl_ms: u64) {
        let ttl = Duration::from_millis(ttl_ms);
        let settings = self.settings.session.as_ref();
        let grace_ms = settings.and_then(|settings| settings.grace_ms);
        let near = grace_ms
            .map(Duration::from_millis)
            .map(|grace| ConnectionDeadline {
                grace,
                until: lease_validity::valid_until(sent, grace),
                attached: false,
            });
        // An earlier connection may have opened it, so a keep-alive must tie it to this one.
        let keep_at = if near.is_some() {
            self.now
        } else {
            sent.plus(ttl / 3)
        };
        self.session.open = Some(LiveSession {
            ttl,
            until: lease_validity::valid_until(sent, ttl),
            link_deadline: near,
            keep_alive_at: keep_at,
            ..LiveSession::without_deadline(of)
        });
        self.unanswered.clear();
        self.next_seq = RequestSeq::new(1);
        self.on_link_ready();
    }

    /// Continues after the server accepted the session's secret. A keep-alive tells at once whether
    /// the session still exists.
    pub(super) fn on_session_resumed(&mut self) {
        self.session.schedule_keep_alive(self.now);
        self.on_link_ready();
    }

    /// Handles the answer to a keep-alive that was sent at `sent`. Grants in `taken` are not
    /// extended.
    pub(super) fn on_session_kept_alive(
        &mut self,
        sent: HostTime,
        ttl_ms: u64,
        taken: &[TakenGrant],
    ) {
        let Some(open) = &mut self.session.open else {
            return;
        };
        let ttl = Duration::from_millis(ttl_ms);
        open.ttl = ttl;
        // The new deadline may be earlier, if the servers consider the connection lost.
        open.until = lease_validity::valid_until(sent, ttl);
        if let Some(near) = &mut open.link_deadline {
            near.attached = true;
            near.extend(sent);
        }
        open.keep_alive_at = sent.plus(ttl / 3).max(self.now);
        let last = |taken: &TakenGrant| {
            let left = Duration::from_millis(taken.remaining_ms);
            (taken.fence, lease_validity::valid_until(sent, left))
        };
        open.revoked = taken.iter().map(last).collect();
        let keep_at = open.keep_alive_at;
        self.schedule_wake(keep_at);
        for taken in taken.iter().filter(|taken| taken.remaining_ms == 0) {
            drop(self.mark_grant_lost(taken.fence, Loss::Taken));
        }
        self.extend_session_grants();
    }

    /// Extends a session that depends on connections, because the server answered a ping of `sent`.
    pub(super) fn extend_connected_session(&mut self, sent: HostTime) {
        let open = self.session.open.as_mut();
        let near = open.and_then(|open| open.link_deadline.as_mut());
        if let Some(near) = near.filter(|near| near.attached) {
            near.extend(sent);
            self.extend_session_grants();
        }
    }

    /// Notes that the connection is gone.
    pub(super) fn on_session_disconnected(&mut self) {
        let open = self.session.open.as_mut();
        if let Some(near) = open.and_then(|open| open.link_deadline.as_mut()) {
            near.attached = false;
        }
    }

    /// Whether the session depends on the connection, so that the server must be pinged regularly.
    pub(super) fn is_session_connection_bound(&self) -> bool {
        let open = self.session.open.as_ref();
        open.is_some_and(|open| open.link_deadline.is_some())
    }

    /// Keeps the session alive at once, because something may have happened to it. An answer that
    /// is already on its way does not count.
    pub(super) fn recheck_session(&mut self) {
        self.session.keep_alive = None;
        self.session.schedule_keep_alive(self.now);
    }

    /// Tries a keep-alive again later, because it was refused for the moment.
    pub(super) fn retry_keep_alive_later(&mut self) {
        let again = self.now.plus(self.backoff(0));
        self.session.schedule_keep_alive(again);
        self.schedule_wake(again);
    }

    /// Handles the end of the session: its grants are lost, and its calls have no answer. The
    /// client opens another one.
    pub(super) fn on_session_lost(&mut self, loss: Loss) {
        let Some(open) = self.session.open.take() else {
            return;
        };
        if !open.closing {
            self.out.push(Output::SessionLost(loss));
        }
        let stays_closed = self.is_resuming() || open.closing;
        self.end_session_grants_and_calls(open.id, loss);
        // A caller that resumed or closed the session may want no other one. The next claim opens
        // one.
        self.session.closed = stays_closed && !self.has_awaited_claims();
        if matches!(self.link.phase, LinkPhase::Joining | LinkPhase::Ready) {
            self.open_or_resume_session();
        }
    }

    fn end_session_grants_and_calls(&mut self, session: SessionId, loss: Loss) {
        self.session.keep_alive = None;
        self.unanswered.clear();
        self.mark_session_grants_lost(session, loss);
        self.fail_session_calls(session);
    }

    /// Fails all claims, because no session can be opened. The next claim tries again. Requests
    /// that need no session continue.
    pub(super) fn on_session_open_refused(&mut self, no: &Rejection) {
        self.fail_awaited_claims(no);
        self.session.closed = true;
        self.on_link_ready();
    }

    /// Handles the confirmation that the caller's session is closed. If there are new claims,
    /// another one is opened.
    pub(super) fn on_session_closed(&mut self, session: SessionId) {
        if self.session.id() != Some(session) {
            return;
        }
        self.session.open = None;
        self.session.closed = true;
        self.end_session_grants_and_calls(session, Loss::Session);
        if self.has_awaited_claims() {
            self.reopen_session();
        }
    }

    /// Opens another session for a call after the last one was closed.
    pub(super) fn reopen_session(&mut self) {
        if self.session.closed && self.session.open.is_none() {
            self.session.closed = false;
            if self.link.phase == LinkPhase::Ready {
                self.open_or_resume_session();
            }
        }
    }

    pub(super) fn tick_session(&mut self) {
        let Some(open) = &self.session.open else {
            return;
        };
        if self.link.phase != LinkPhase::Ready || self.session.keep_alive.is_some() || open.closing
        {
            return;
        }
        let session = open.id;
        let keep_at = open.keep_alive_at;
        if self.now >= keep_at {
            self.start_internal_request(
                RequestPurpose::KeepAlive,
                ClientRequest::KeepAlive { session },
            );
        } else {
            self.schedule_wake(keep_at);
        }
    }
}
