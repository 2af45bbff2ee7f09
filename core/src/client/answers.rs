//! Handles answers: their effect on calls, on the session, and on the grants.

use super::pending::{PendingRequest, RequestPurpose};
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
use alloc::string::ToString;
use alloc::vec::Vec;
use core::time::Duration;

impl Client {
    /// Handles an answer of a server.
    pub(super) fn heard(&mut self, id: RequestId, reply: ServerMessage) {
        if let ServerMessage::Hello { cluster, .. } = &reply {
            let meant = self.settings.cluster.unwrap_or(*cluster);
            self.nearest.belongs_to(meant);
            return match meant == *cluster {
                true => self.greeted(),
                false => self.drop_link(),
            };
        }
        if reply == ServerMessage::Pong
            && let Some(sent) = self.link.answered(id)
        {
            return self.session_is_near(sent);
        }
        if self.waits(id, &reply) {
            return;
        }
        let Some(pending) = self.pending.remove(&id) else {
            return; // a pong, or the answer to a request that was given up
        };
        let seq = pending.seq();
        if let Some(claim) = pending.terms.cancels
            && is_ticket_gone(&reply)
        {
            self.expect_final_answer(claim);
        }
        if let ServerMessage::Rejected(no) = reply {
            self.rejected(id, pending, no);
            self.settled(id, seq);
        } else {
            if proves_quorum(&reply) {
                self.quorum_serves();
            }
            self.settled(id, seq);
            self.accepted(id, &pending, reply);
        }
    }

    /// Handles an answer that cannot be decoded. A later version may answer a question in a form
    /// that this one does not know. Then only that question fails. Otherwise the client drops the
    /// connection.
    pub(super) fn garbled(&mut self, error: AnswerError) {
        let AnswerError::Answer { id, .. } = error else {
            return self.drop_link();
        };
        let can_be_missed = match self.pending.get(&id) {
            Some(pending) => match pending.kind {
                RequestPurpose::Call(_) => pending.ask.is_query(),
                RequestPurpose::Quiet => true,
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
        let no = Rejection {
            code: codes::UNSUPPORTED.number,
            retryable: codes::UNSUPPORTED.retryable,
            outcome: codes::UNSUPPORTED.outcome,
            hard: false,
            text: error.to_string(),
            by: Vec::new(),
            slot: None,
        };
        self.settled(id, pending.seq());
        self.finish(pending.kind, Err(Failed::Rejected(no)));
    }

    /// Notes that a claim waits, and returns whether the answer says so. The final answer follows
    /// later.
    fn waits(&mut self, id: RequestId, reply: &ServerMessage) -> bool {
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
            let first = pending.ticket.replace(ticket).is_none();
            if first && pending.kind == RequestPurpose::Quiet {
                let is_of_session = pending.seq().is_some();
                self.leave_queue(id, ticket, is_of_session);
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
        self.wake_by(self.now.plus(self.settings.share()));
    }

    /// Releases a grant whose caller has given up the call.
    fn release_unwanted(&mut self, ask: &ClientRequest, (grant, token): (&Grant, Token)) {
        // A caller that gave up a conversion holds neither the old nor the new grant.
        if let ClientRequest::Convert(convert) = ask {
            drop(self.lose(convert.fence, Loss::Converted));
        }
        self.release_quietly(Proof::of(grant, token), grant.entered > 0);
    }

    fn accepted(&mut self, id: RequestId, pending: &PendingRequest, reply: ServerMessage) {
        let sent = pending.first_sent.unwrap_or(self.now);
        if let ClientRequest::Convert(convert) = &pending.ask {
            self.no_more_converting(convert.fence, id);
        }
        if let ServerMessage::SessionContents {
            contents, tokens, ..
        } = &reply
        {
            self.regained(sent, (contents, tokens));
        }
        if let ServerMessage::Resumed { .. } = reply {
            return self.session_resumed();
        }
        if let (RequestPurpose::Renewal(fence), ServerMessage::Verdict(_, verdict)) =
            (pending.kind, &reply)
        {
            if self.no_more_renewing(fence, id) {
                self.left(sent, verdict);
            }
            return;
        }
        let ServerMessage::Decided { answer, token, .. } = &reply else {
            return self.finish(pending.kind, Ok(reply));
        };
        match (answer, *token) {
            (Answer::SessionOpened { session, ttl_ms }, Some(secret)) => {
                let session = *session;
                self.session_opened(sent, SessionText { session, secret }, *ttl_ms);
            }
            (Answer::KeptAlive { ttl_ms, taken, .. }, _) => {
                self.session.keeping = None;
                self.session_kept(sent, *ttl_ms, taken);
            }
            (Answer::Renewed { .. }, _) => self.on_renewed((id, pending.kind), sent, reply),
            (Answer::Granted(grant), Some(token)) => match pending.kind {
                RequestPurpose::Call(_) if pending.terms.by_proof => {
                    self.finish(pending.kind, Ok(reply))
                }
                RequestPurpose::Call(call) => {
                    let granted = (&grant.clone(), token);
                    if let ClientRequest::Convert(convert) = &pending.ask {
                        return self.converted((convert.fence, call), granted, reply);
                    }
                    self.granted(sent, (call, pending.terms.renew), granted, reply);
                }
                RequestPurpose::Quiet
                | RequestPurpose::Open
                | RequestPurpose::Resume
                | RequestPurpose::KeepAlive
                | RequestPurpose::Renewal(_) => {
                    self.release_unwanted(&pending.ask, (grant, token));
                }
            },
            (Answer::SessionClosed { session }, _) => {
                self.session_closed(*session);
                self.finish(pending.kind, Ok(reply));
            }
            _ => self.finish(pending.kind, Ok(reply)),
        }
    }

    fn on_renewed(
        &mut self,
        (id, kind): (RequestId, RequestPurpose),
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
        self.finish(kind, Ok(reply));
        if self.no_more_renewing(fence, id) {
            self.renewed(sent, fence, (ttl_ms, revoked_ms), renewal);
        }
    }

    /// Sends a request again later. One that was late is in time with the index of the refusal.
    fn retry(&mut self, id: RequestId, mut pending: PendingRequest, no: Rejection) {
        let has_new_index = no.code == codes::LATE.number && no.slot != pending.sent_after;
        pending.put_off(no);
        let again_at = match has_new_index {
            true => self.now,
            false => self.now.plus(self.backoff(pending.tries)),
        };
        pending.again_at = Some(again_at);
        self.wake_by(again_at);
        self.pending.insert(id, pending);
    }

    fn rejected(&mut self, id: RequestId, mut pending: PendingRequest, mut no: Rejection) {
        let now = self.now;
        let code = no.code;
        let later = is_for_now(code);
        // A refusal about an earlier session says nothing about the current one.
        let (of, current) = (pending.session(), self.session.id());
        let is_of_current = current.is_some() && (of.is_none() || of == current);
        let gone = code == codes::SESSION_GONE.number && is_of_current;
        let is_log_asked = no.slot.is_some() && code != codes::LATE.number;
        let loss = if no.hard { Loss::Killed } else { Loss::Session };
        match pending.kind {
            RequestPurpose::KeepAlive => {
                self.session.keeping = None;
                match gone {
                    true => self.session_gone(loss),
                    false => self.session_not_kept(),
                }
            }
            RequestPurpose::Resume if later => self.rejoin_at(now.plus(Duration::from_millis(50))),
            // The session's grants live until its ttl ends, and an operator may restore the user's
            // rights.
            RequestPurpose::Resume if is_of_rights(code) => {
                self.rejoin_at(now.plus(Duration::from_secs(1)))
            }
            RequestPurpose::Resume => self.session_gone(loss),
            RequestPurpose::Renewal(fence) => {
                let later = later || is_of_rights(code);
                let counts = self.no_more_renewing(fence, id);
                match later || self.is_being_converted(fence) {
                    true => self.not_renewed(fence),
                    false if counts => drop(self.lose(fence, Loss::Refused)),
                    false => {}
                }
            }
            RequestPurpose::Open if !later => self.session_refused(&no),
            RequestPurpose::Open | RequestPurpose::Call(_) | RequestPurpose::Quiet if later => {
                self.retry(id, pending, no)
            }
            RequestPurpose::Open | RequestPurpose::Call(_) | RequestPurpose::Quiet => {
                let in_doubt = pending.is_doubtful && !speaks_of_all(now, &pending, &no);
                if in_doubt {
                    no.outcome = Outcome::Unknown;
                }
                match pending.terms.aside.take() {
                    Some(hold) if pending.kind != RequestPurpose::Quiet && !in_doubt => {
                        self.take_back(*hold);
                    }
                    aside => self.give_up_aside(aside),
                }
                self.refused(&pending.ask, id, code);
                let failed = match gone {
                    true => Failed::SessionLost,
                    false => Failed::Rejected(no),
                };
                self.finish(pending.kind, Err(failed));
                if gone {
                    self.session_gone(loss);
                }
            }
        }
        if is_service_gone(code) {
            self.drop_link();
        } else if is_full(code) {
            self.refused_as_full();
        } else if is_log_asked {
            self.quorum_serves();
        }
    }

    /// Handles what a refusal means for the grant or session of the request. A refused renewal
    /// means that the grant is lost, unless a conversion may have replaced it. A refused conversion
    /// leaves the grant as it was, if it was held. A session stays open if closing it was refused.
    fn refused(&mut self, ask: &ClientRequest, id: RequestId, code: u16) {
        let mut over = None;
        if let ClientRequest::CloseSession { .. } = ask {
            self.session.set_closing(false);
        }
        if let ClientRequest::Renew { proof, .. } = ask {
            let counts = self.no_more_renewing(proof.fence, id);
            over = (counts && !self.is_being_converted(proof.fence)).then_some(proof.fence);
        }
        if let ClientRequest::Transfer { proof, .. } = ask {
            over = (code == codes::NOT_HELD.number).then_some(proof.fence);
        }
        if let ClientRequest::Convert(convert) = ask {
            self.no_more_converting(convert.fence, id);
            // The grant may also have become another one whose answer was lost, and which has
            // ended.
            let is_over = code == codes::NOT_HELD.number || code == codes::OVER.number;
            over = is_over.then_some(convert.fence);
        }
        if let Some(fence) = over {
            drop(self.lose(fence, Loss::Refused));
        }
    }

    pub(super) fn finish(&mut self, kind: RequestPurpose, result: Result<ServerMessage, Failed>) {
        if let RequestPurpose::Call(call) = kind {
            self.answer(call, result);
        }
    }

    /// Ends a call with its result, once.
    pub(super) fn answer(&mut self, call: CallId, result: Result<ServerMessage, Failed>) {
        if self.calls.remove(&call).is_some() {
            self.out.push(Output::Answer { call, result });
        }
    }
}

/// Whether a refusal is final for all attempts of a request, including those whose answers were
/// lost. It is if the log refused it and remembers the request: for long if it has a number in its
/// session, and for a while if it has a key. A request with neither can be repeated without harm.
fn speaks_of_all(now: HostTime, pending: &PendingRequest, no: &Rejection) -> bool {
    let is_remembered = match (pending.client, pending.first_sent) {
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
        ServerMessage::Decided { .. } | ServerMessage::SessionContents { .. } => true,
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
const fn is_full(code: u16) -> bool {
    code == codes::BUSY.number || code == codes::DISK_FULL.number
}

/// Whether the server cannot serve at all. Another one may.
const fn is_service_gone(code: u16) -> bool {
    code == codes::NO_QUORUM.number
        || code == codes::OUTCOME_UNKNOWN.number
        || code == codes::NOT_READY.number
}

/// Whether the refusal concerns the user's rights instead of the request.
const fn is_of_rights(code: u16) -> bool {
    code == codes::UNAUTHENTICATED.number || code == codes::FORBIDDEN.number
}

/// Whether another attempt, or another server, may succeed. The client then tries again by itself.
const fn is_for_now(code: u16) -> bool {
    is_full(code)
        || is_service_gone(code)
        || code == codes::LATE.number
        || code == codes::TOO_FAST.number
        || code == codes::SESSION_BUSY.number
        || code == codes::UNPROVED_SESSION.number
}
