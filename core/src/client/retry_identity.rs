//! Decides how servers recognize a retry: by its number in the session (rule 38), or by the
//! request's id.

use super::pending_request::{PendingRequest, RequestPurpose};
use super::{Client, Failed};
use crate::base::ids::{RequestId, RequestSeq, SessionId};
use crate::base::limits::SESSION_WINDOW;
use crate::node::input::ClientRequest;
use crate::protocol::command;
use alloc::vec::Vec;

impl Client {
    /// How servers recognize a retry of this request. Only claims and requests that must not be
    /// done twice need it. `None` if the request has to wait for a number in its session (rule 38).
    pub(super) fn retry_identity(&mut self, id: RequestId) -> Option<command::RetryIdentity> {
        let pending = self.pending.get(&id)?;
        let oldest = self.unanswered.first().copied();
        match pending.identity {
            Some(command::RetryIdentity::Session { id, seq, .. }) => {
                let done_through = oldest.unwrap_or(seq).before();
                return Some(command::RetryIdentity::Session {
                    id,
                    seq,
                    done_through,
                });
            }
            Some(client) => return Some(client),
            None => {}
        }
        if !pending.is_claim() && !pending.options.needs_dedup {
            let key = (pending.purpose == RequestPurpose::Open).then_some(id);
            return Some(key.map_or(command::RetryIdentity::None, command::RetryIdentity::Key));
        }
        let session = self.session.id().filter(|_| !pending.is_detached());
        let Some(session) =
            session.filter(|session| can_have_session_seq(&pending.request, *session))
        else {
            return Some(command::RetryIdentity::Key(id));
        };
        if self.is_resuming() || self.session.is_closing() {
            return None;
        }
        let seq = self.next_seq;
        let done_through = oldest.unwrap_or(seq).before();
        // The last number of a full window is reserved for the request that can free the window.
        let window = SESSION_WINDOW - u64::from(!self.unblocks_oldest_request(&pending.request));
        if seq.get() > done_through.get() + window {
            let needs_number =
                pending.is_claim() || matches!(pending.request, ClientRequest::Cancel { .. });
            return (!needs_number).then_some(command::RetryIdentity::Key(id));
        }
        self.next_seq = seq.next();
        self.unanswered.insert(seq);
        Some(command::RetryIdentity::Session {
            id: session,
            seq,
            done_through,
        })
    }

    /// Whether this request ends the wait of the session's oldest request without an answer.
    fn unblocks_oldest_request(&self, request: &ClientRequest) -> bool {
        let ClientRequest::Cancel { ticket } = request else {
            return false;
        };
        let oldest = self.unanswered.first().copied();
        let mut all = self.pending.values();
        all.any(|pending| pending.ticket == Some(*ticket) && pending.seq() == oldest)
    }

    /// Ends a request, unless it still waits. Other requests may have waited for its number in the
    /// session, or for its locks.
    pub(super) fn on_request_settled(&mut self, id: RequestId, seq: Option<RequestSeq>) {
        if self.pending.contains_key(&id) {
            return;
        }
        let was_full = self.is_session_window_full();
        let oldest = self.unanswered.first().copied();
        if seq.is_some_and(|seq| self.unanswered.remove(&seq)) {
            self.may_send |= was_full && self.unanswered.first().copied() != oldest;
        }
        self.withdrawals.forget(id);
        self.unblock_claims(id);
    }

    /// Lets claims continue that waited for the end of this request because it is about the same
    /// locks.
    fn unblock_claims(&mut self, id: RequestId) {
        let was_awaited = self.abandoned.remove(id) | self.releasing.remove(id);
        self.may_send |= was_awaited;
    }

    /// Whether a claim would have to wait for a number in the session.
    fn is_session_window_full(&self) -> bool {
        let oldest = self.unanswered.first().copied().unwrap_or(self.next_seq);
        self.next_seq.get() >= oldest.before().get() + SESSION_WINDOW
    }

    /// Ends all calls that were made in a session that is gone.
    pub(super) fn fail_session_calls(&mut self, session: SessionId) {
        let of_session = |pending: &PendingRequest| pending.session() == Some(session);
        self.dequeue_failing(of_session);
        let failed = self
            .pending
            .extract_if(.., |_, pending| of_session(pending));
        let failed: Vec<_> = failed.map(|(id, pending)| (id, pending.purpose)).collect();
        for (id, kind) in failed {
            self.unblock_claims(id);
            self.finish_request(kind, Err(Failed::SessionLost));
        }
    }
}

/// Whether a request may have a number in this session. A request that proves a grant outside the
/// session may not, and so it does not end with the session.
fn can_have_session_seq(request: &ClientRequest, session: SessionId) -> bool {
    request.proved_in().is_none_or(|of| of == Some(session))
}
