//! Handles answers: their effect on calls, on the session, and on the grants.

use super::pending_request::{PendingRequest, RequestPurpose};
use super::{CallId, Client, Failed, Loss, Output};
use crate::base::ids::RequestId;
use crate::base::limits::DEDUPE_MS;
use crate::base::time::HostTime;
use crate::base::token::SessionText;
use crate::node::input::{ClientRequest, Proof, Token};
use crate::protocol::answer::{Answer, Grant};
use crate::protocol::command;
use crate::wire::client::{AnswerError, Rejection, ServerMessage};
use crate::wire::codes::{self, Outcome};
use alloc::string::String;
use alloc::string::ToString;
use alloc::vec::Vec;
use core::time::Duration;

impl Client {
    pub(super) fn on_response(&mut self, id: RequestId, reply: ServerMessage) {
        if let ServerMessage::Hello { cluster, .. } = &reply {
            return match self.accept_server(*cluster) {
                true => self.on_server_hello(),
                false => self.drop_link(),
            };
        }
        if reply == ServerMessage::Pong
            && let Some(sent) = self.link.take_ping_sent_at(id)
        {
            return self.extend_connected_session(sent);
        }
        if self.handle_queued_reply(id, &reply) {
            return;
        }
        let Some(pending) = self.pending.remove(&id) else {
            return; // a pong, or the answer to a request that was given up
        };
        let is_postponed =
            matches!(&reply, ServerMessage::Rejected(no) if is_retryable_code(no.code));
        if matches!(pending.purpose, RequestPurpose::Call(_)) && !is_postponed {
            self.turns.on_served(self.now);
        }
        let seq = pending.seq();
        if let Some(claim) = pending.withdrawn_claim() {
            return self.on_withdrawal_reply(id, pending, claim, reply);
        }
        if let Some(claim) = pending.options.cancels
            && is_ticket_gone(&reply)
        {
            self.expect_final_answer(claim);
        }
        if let ServerMessage::Rejected(no) = reply {
            let mut pending = pending;
            if pending.fall_back_to_short_wait(&no) {
                self.pending.insert(id, pending);
                return self.send_request(id);
            }
            self.on_rejected(id, pending, no);
            self.on_request_settled(id, seq);
        } else {
            if proves_quorum(&reply) {
                self.on_quorum_confirmed();
            }
            self.on_request_settled(id, seq);
            self.on_success_reply(id, &pending, reply);
        }
    }

    fn on_withdrawal_reply(
        &mut self,
        id: RequestId,
        pending: PendingRequest,
        claim: RequestId,
        reply: ServerMessage,
    ) {
        let ServerMessage::Rejected(no) = reply else {
            self.on_quorum_confirmed();
            return self.on_withdrawal_answered(claim, true);
        };
        let code = no.code;
        if !is_retryable_code(code) {
            return self.on_withdrawal_answered(claim, false);
        }
        if self.on_withdrawal_postponed(claim) {
            self.schedule_retry(id, pending, no);
        }
        self.update_server_health(code, false);
    }

    /// Handles an answer that cannot be decoded. A later version may answer a question in a form
    /// that this one does not know. Then only that question fails. Otherwise the client drops the
    /// connection.
    pub(super) fn on_undecodable_response(&mut self, error: AnswerError) {
        let AnswerError::Answer { id, .. } = error else {
            return self.drop_link();
        };
        let can_be_missed = match self.pending.get(&id) {
            Some(pending) => match pending.purpose {
                RequestPurpose::Call(_) => pending.request.is_query(),
                RequestPurpose::Background => true,
                RequestPurpose::Open
                | RequestPurpose::Resume
                | RequestPurpose::KeepAlive
                | RequestPurpose::Renewal(_) => false,
            },
            None => id != RequestId::default(),
        };
        if !can_be_missed {
            return self.drop_link();
        }
        let Some(pending) = self.pending.remove(&id) else {
            return; // it answers a request that was given up
        };
        if let Some(claim) = pending.withdrawn_claim() {
            return self.on_withdrawal_answered(claim, false);
        }
        let no = Rejection {
            code: codes::UNSUPPORTED.number,
            retryable: codes::UNSUPPORTED.retryable,
            outcome: codes::UNSUPPORTED.outcome,
            hard: false,
            text: error.to_string(),
            by: Vec::new(),
            slot: None,
        };
        self.on_request_settled(id, pending.seq());
        self.finish_request(pending.purpose, Err(Failed::Rejected(no)));
    }

    /// Notes that a claim waits, and returns whether the answer says so. The final answer follows
    /// later.
    fn handle_queued_reply(&mut self, id: RequestId, reply: &ServerMessage) -> bool {
        let ServerMessage::Decided {
            answer: Answer::Queued { ticket, .. } | Answer::Offered { ticket },
            ..
        } = reply
        else {
            return false;
        };
        let ticket = *ticket;
        if let Some(pending) = self.pending.get_mut(&id) {
            pending.is_queued = true;
            if let RequestPurpose::Call(call) = pending.purpose {
                self.turns.end(call);
                self.turns.on_served(self.now);
            }
            let first = pending.ticket.replace(ticket).is_none();
            if first && pending.purpose == RequestPurpose::Background && !pending.is_withdrawn {
                let is_of_session = pending.seq().is_some();
                self.cancel_abandoned_claim(id, ticket, is_of_session);
            }
        }
        true
    }

    /// Notes that a claim has left its queue, so that its answer is due. Later claims of its locks
    /// wait for that answer, so a server that does not give it is left like any silent one.
    fn expect_final_answer(&mut self, claim: RequestId) {
        let Some(pending) = self.pending.get_mut(&claim).filter(|of| of.is_queued) else {
            return;
        };
        (pending.is_queued, pending.sent) = (false, pending.sent.and(Some(self.now)));
        self.schedule_wake(self.now.plus(self.settings.attempt_timeout()));
    }

    fn release_abandoned_grant(&mut self, request: &ClientRequest, grant: &Grant, token: Token) {
        // A caller that gave up a conversion holds neither the old nor the new grant.
        if let ClientRequest::Convert(convert) = request {
            drop(self.mark_grant_lost(convert.fence, Loss::Converted));
        }
        self.release_in_background(Proof::of(grant, token), grant.entered > 0);
    }

    fn on_success_reply(&mut self, id: RequestId, pending: &PendingRequest, reply: ServerMessage) {
        let sent = pending.first_sent.unwrap_or(self.now);
        if let ClientRequest::Convert(convert) = &pending.request {
            self.finish_conversion(convert.fence, id);
        }
        if let ServerMessage::SessionContents {
            contents, tokens, ..
        } = &reply
        {
            self.adopt_resumed_grants(sent, contents, tokens);
        }
        if let ServerMessage::Resumed { .. } = reply {
            return self.on_session_resumed();
        }
        if let (RequestPurpose::Renewal(fence), ServerMessage::Verdict(_, verdict)) =
            (pending.purpose, &reply)
        {
            if self.finish_renewal(fence, id) {
                self.on_grant_verified(sent, verdict);
            }
            return;
        }
        let ServerMessage::Decided { answer, token, .. } = &reply else {
            return self.finish_request(pending.purpose, Ok(reply));
        };
        match (answer, *token) {
            (Answer::SessionOpened { session, ttl_ms }, Some(secret)) => {
                let session = *session;
                self.on_session_opened(sent, SessionText { session, secret }, *ttl_ms);
            }
            (Answer::KeptAlive { ttl_ms, taken, .. }, _) => {
                self.session.keep_alive = None;
                self.on_session_kept_alive(sent, *ttl_ms, taken);
            }
            (Answer::Renewed { .. }, _) => self.on_renewed(id, pending.purpose, sent, reply),
            (Answer::Granted(grant), Some(token)) => match pending.purpose {
                RequestPurpose::Call(_) if pending.options.by_proof => {
                    self.finish_request(pending.purpose, Ok(reply))
                }
                RequestPurpose::Call(call) => {
                    let granted = grant.clone();
                    if let ClientRequest::Convert(convert) = &pending.request {
                        return self.on_converted(convert.fence, call, &granted, token, reply);
                    }
                    self.on_granted(sent, call, pending.options.renew, &granted, token, reply);
                }
                RequestPurpose::Background
                | RequestPurpose::Open
                | RequestPurpose::Resume
                | RequestPurpose::KeepAlive
                | RequestPurpose::Renewal(_) => {
                    self.release_abandoned_grant(&pending.request, grant, token);
                }
            },
            (Answer::SessionClosed { session }, _) => {
                self.on_session_closed(*session);
                self.finish_request(pending.purpose, Ok(reply));
            }
            _ => self.finish_request(pending.purpose, Ok(reply)),
        }
    }

    fn on_renewed(
        &mut self,
        id: RequestId,
        kind: RequestPurpose,
        sent: HostTime,
        reply: ServerMessage,
    ) {
        let ServerMessage::Decided {
            answer:
                Answer::Renewed {
                    fence,
                    ttl_ms,
                    revoked_ms,
                    renewal,
                    ..
                },
            ..
        } = reply
        else {
            return;
        };
        self.finish_request(kind, Ok(reply));
        if self.finish_renewal(fence, id) {
            self.extend_lease(sent, fence, ttl_ms, revoked_ms, renewal);
        }
    }

    /// Sends a request again later. One that was late is in time with the index of the refusal.
    fn schedule_retry(&mut self, id: RequestId, mut pending: PendingRequest, no: Rejection) {
        let has_new_index = no.code == codes::LATE.number && no.slot != pending.sent_after;
        pending.on_postponed(no);
        let again_at = match has_new_index {
            true => self.now,
            false => self.now.plus(self.backoff(pending.tries)),
        };
        pending.retry_at = Some(again_at);
        self.schedule_wake(again_at);
        self.pending.insert(id, pending);
    }

    /// Why the servers last refused this user a renewal, once for each refusal. No call returns that.
    pub const fn take_renewal_refusal(&mut self) -> Option<String> {
        self.renewal_refusal.take()
    }

    fn record_if_refused_renewal(&mut self, purpose: &RequestPurpose, refusal: &Rejection) {
        if is_rights_refusal(refusal.code)
            && matches!(
                purpose,
                RequestPurpose::KeepAlive | RequestPurpose::Resume | RequestPurpose::Renewal(_)
            )
        {
            self.renewal_refusal = Some(refusal.text.clone());
        }
    }

    fn on_rejected(&mut self, id: RequestId, mut pending: PendingRequest, mut no: Rejection) {
        let now = self.now;
        let code = no.code;
        let later = is_retryable_code(code);
        // A refusal about an earlier session says nothing about the current one.
        let of = pending.session();
        let current = self.session.id();
        let is_of_current = current.is_some() && (of.is_none() || of == current);
        let gone = code == codes::SESSION_GONE.number && is_of_current;
        let is_from_log = no.slot.is_some() && code != codes::LATE.number;
        self.record_if_refused_renewal(&pending.purpose, &no);
        let loss = if no.hard { Loss::Killed } else { Loss::Session };
        match pending.purpose {
            RequestPurpose::KeepAlive => {
                self.session.keep_alive = None;
                match gone {
                    true => self.on_session_lost(loss),
                    false => self.retry_keep_alive_later(),
                }
            }
            RequestPurpose::Resume if later => {
                self.schedule_session_rejoin(now.plus(Duration::from_millis(50)))
            }
            // The session's grants live until its ttl ends, and an operator may restore the user's
            // rights.
            RequestPurpose::Resume if is_rights_refusal(code) => {
                self.schedule_session_rejoin(now.plus(Duration::from_secs(1)))
            }
            RequestPurpose::Resume => self.on_session_lost(loss),
            RequestPurpose::Renewal(fence) => {
                let later = later || is_rights_refusal(code);
                let counts = self.finish_renewal(fence, id);
                match later || self.is_being_converted(fence) {
                    true => self.retry_renewal_later(fence),
                    false if counts => drop(self.mark_grant_lost(fence, Loss::Refused)),
                    false => {}
                }
            }
            RequestPurpose::Open if !later => self.on_session_open_refused(&no),
            RequestPurpose::Open | RequestPurpose::Call(_) | RequestPurpose::Background
                if later =>
            {
                self.schedule_retry(id, pending, no)
            }
            RequestPurpose::Open | RequestPurpose::Call(_) | RequestPurpose::Background => {
                let in_doubt =
                    pending.is_in_doubt && !is_final_for_all_attempts(now, &pending, &no);
                if in_doubt {
                    no.outcome = Outcome::Unknown;
                }
                match pending.options.transferred.take() {
                    Some(hold) if pending.purpose != RequestPurpose::Background && !in_doubt => {
                        self.on_transfer_refused(*hold);
                    }
                    aside => self.release_in_doubt_transfer(aside),
                }
                self.apply_refusal_effects(&pending.request, id, code);
                let failed = match gone {
                    true => Failed::SessionLost,
                    false => Failed::Rejected(no),
                };
                self.finish_request(pending.purpose, Err(failed));
                if gone {
                    self.on_session_lost(loss);
                }
            }
        }
        self.update_server_health(code, is_from_log);
    }

    /// Handles what a refusal says about the server.
    fn update_server_health(&mut self, code: u16, is_from_log: bool) {
        if is_server_unavailable(code) {
            self.drop_link();
        } else if is_server_full(code) {
            self.on_server_full();
        } else if is_from_log {
            self.on_quorum_confirmed();
        }
    }

    /// Handles what a refusal means for the grant or session of the request. A refused renewal
    /// means that the grant is lost, unless a conversion may have replaced it. A refused conversion
    /// leaves the grant as it was, if it was held. A session stays open if closing it was refused.
    fn apply_refusal_effects(&mut self, request: &ClientRequest, id: RequestId, code: u16) {
        let mut over = None;
        if let ClientRequest::CloseSession { .. } = request {
            self.session.set_closing(false);
        }
        if let ClientRequest::Renew { proof, .. } = request {
            let counts = self.finish_renewal(proof.fence, id);
            over = (counts && !self.is_being_converted(proof.fence)).then_some(proof.fence);
        }
        if let ClientRequest::Transfer { proof, .. } = request {
            over = (code == codes::NOT_HELD.number).then_some(proof.fence);
        }
        if let ClientRequest::Convert(convert) = request {
            self.finish_conversion(convert.fence, id);
            // The grant may also have become another one whose answer was lost, and which has
            // ended.
            let is_over = code == codes::NOT_HELD.number || code == codes::OVER.number;
            over = is_over.then_some(convert.fence);
        }
        if let Some(fence) = over {
            drop(self.mark_grant_lost(fence, Loss::Refused));
        }
    }

    pub(super) fn finish_request(
        &mut self,
        kind: RequestPurpose,
        result: Result<ServerMessage, Failed>,
    ) {
        if let RequestPurpose::Call(call) = kind {
            self.complete_call(call, result);
        }
    }

    /// Ends a call with its result, once.
    pub(super) fn complete_call(&mut self, call: CallId, result: Result<ServerMessage, Failed>) {
        if self.calls.remove(&call).is_some() {
            self.turns.end(call);
            self.out.push(Output::Answer { call, result });
        }
    }
}

/// Whether a refusal is final for all attempts of a request, including those whose answers were
/// lost. It is if the log refused it and remembers the request: for long if it has a number in its
/// session, and for a while if it has a key. A request with neither can be repeated without harm.
fn is_final_for_all_attempts(now: HostTime, pending: &PendingRequest, no: &Rejection) -> bool {
    let is_remembered = match (pending.identity, pending.first_sent) {
        (Some(command::RetryIdentity::Key(_)), Some(sent)) => {
            now.since(sent) < Duration::from_millis(DEDUPE_MS)
        }
        (Some(_), _) | (None, _) => true,
    };
    no.slot.is_some() && is_remembered
}

/// Whether only a server that hears a quorum can give this answer.
const fn proves_quorum(reply: &ServerMessage) -> bool {
    match reply {
        ServerMessage::Decided { .. }
        | ServerMessage::OwnedGrant { .. }
        | ServerMessage::SessionContents { .. } => true,
        ServerMessage::Lock(at, _)
        | ServerMessage::Verdict(at, _)
        | ServerMessage::Locks(at, _)
        | ServerMessage::Limits(at, _)
        | ServerMessage::Items(at, _)
        | ServerMessage::Queues(at, _)
        | ServerMessage::Position(at, _)
        | ServerMessage::Explained(at, _) => !at.is_stale,
        ServerMessage::Hello { .. }
        | ServerMessage::Pong
        | ServerMessage::Reset
        | ServerMessage::Resumed { .. }
        | ServerMessage::Events { .. }
        | ServerMessage::Servers { .. }
        | ServerMessage::Authenticated { .. }
        | ServerMessage::Rejected(_) => false,
    }
}

/// Whether the answer to a cancellation says that the claim does not wait any more.
const fn is_ticket_gone(reply: &ServerMessage) -> bool {
    !matches!(reply, ServerMessage::Rejected(no) if no.code != codes::NO_SUCH_TICKET.number)
}

/// Whether the server refuses because it is full. Another one may have room.
const fn is_server_full(code: u16) -> bool {
    code == codes::BUSY.number || code == codes::DISK_FULL.number
}

/// Whether the server cannot serve at all. Another one may.
const fn is_server_unavailable(code: u16) -> bool {
    code == codes::NO_QUORUM.number
        || code == codes::OUTCOME_UNKNOWN.number
        || code == codes::NOT_READY.number
}

/// Whether the refusal concerns the user's rights instead of the request.
const fn is_rights_refusal(code: u16) -> bool {
    code == codes::UNAUTHENTICATED.number || code == codes::FORBIDDEN.number
}

/// Whether another attempt, or another server, may succeed. The client then tries again by itself.
const fn is_retryable_code(code: u16) -> bool {
    is_server_full(code)
        || is_server_unavailable(code)
        || code == codes::LATE.number
        || code == codes::TOO_FAST.number
        || code == codes::SESSION_BUSY.number
        || code == codes::UNPROVED_SESSION.number
}
