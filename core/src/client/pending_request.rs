//! A request without an answer, and what may have become of it.

use super::{CallId, Failed, HeldGrant};
use crate::base::ids::{Fence, RequestId, RequestSeq, SessionId, Slot, TicketId};
use crate::base::limits::{KEY_RETRY_MAX, SHORT_WAIT_MS_MAX};
use crate::base::time::HostTime;
use crate::node::input::{ClientRequest, Convert, Watch};
use crate::protocol::command::{self, Acquire};
use crate::protocol::lock_set::LockSet;
use crate::wire::client::Rejection;
use crate::wire::codes::{self, Outcome};
use alloc::boxed::Box;
use core::time::Duration;

#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(super) enum RequestPurpose {
    /// A caller waits for it.
    Call(CallId),
    /// No caller waits for it.
    Background,
    /// It opens the session.
    Open,
    /// It proves the session to another server.
    Resume,
    /// It keeps the session alive.
    KeepAlive,
    /// It renews a lease.
    Renewal(Fence),
}

/// A request without an answer.
#[derive(Debug)]
pub(super) struct PendingRequest {
    pub(super) purpose: RequestPurpose,
    pub(super) request: ClientRequest,
    /// How servers recognize a retry. It is chosen at the first send.
    pub(super) identity: Option<command::RetryIdentity>,
    /// When its id was first sent. Deadlines in its answer count from then (rule 14).
    pub(super) first_sent: Option<HostTime>,
    /// When it was sent on the current connection.
    pub(super) sent: Option<HostTime>,
    /// Whether an earlier attempt may have been applied, or may still be, because its answer was
    /// lost or said so.
    pub(super) is_in_doubt: bool,
    /// The refusal that postponed the last attempt, if it had an answer.
    postponed_by: Option<Box<Rejection>>,
    pub(super) tries: u32,
    /// The log index that the last attempt named.
    pub(super) sent_after: Option<Slot>,
    pub(super) retry_at: Option<HostTime>,
    pub(super) deadline: HostTime,
    pub(super) ticket: Option<TicketId>,
    /// Whether the server of the current connection has it in a queue.
    pub(super) is_queued: bool,
    /// Whether it waited for the end of another request before its first send. It must then follow
    /// that request's consequences.
    pub(super) was_blocked: bool,
    /// Whether it is a claim that is being withdrawn, and so must not be sent again.
    pub(super) is_withdrawn: bool,
    pub(super) options: RequestOptions,
}

/// Properties of a request, besides its content.
#[derive(Debug, Default)]
pub(super) struct RequestOptions {
    /// How long a claim may wait in its queue, in addition to the patience for an answer.
    pub(super) wait: Duration,
    /// Whether the claim has asked for the longest wait, and so accepts the longest that a server allows.
    pub(super) is_wait_unlimited: bool,
    /// When the call ends at the latest, whatever is left of its wait.
    pub(super) ends_at: Option<HostTime>,
    /// Whether the client renews the grant.
    pub(super) renew: bool,
    /// Whether it must not be done twice, so that a retry must be recognized.
    pub(super) needs_dedup: bool,
    /// Whether it converts a grant that this client does not hold.
    pub(super) by_proof: bool,
    /// The number of the renewal that this renewal follows.
    pub(super) follows: Option<u32>,
    /// The claim that this request cancels or withdraws.
    pub(super) cancels: Option<RequestId>,
    pub(super) transferred: Option<Box<HeldGrant>>,
}

impl PendingRequest {
    pub(super) fn new(kind: RequestPurpose, request: ClientRequest, give_up: HostTime) -> Self {
        Self {
            purpose: kind,
            request,
            identity: None,
            first_sent: None,
            sent: None,
            is_in_doubt: false,
            postponed_by: None,
            tries: 0,
            sent_after: None,
            retry_at: None,
            deadline: give_up,
            ticket: None,
            is_queued: false,
            was_blocked: false,
            is_withdrawn: false,
            options: RequestOptions::default(),
        }
    }

    /// Makes the deadline, and the wait that a server is asked for, end with the call.
    pub(super) fn limit_to_end_of_call(&mut self, now: HostTime) {
        let Some(ends_at) = self.options.ends_at else {
            return;
        };
        self.deadline = self.deadline.min(ends_at);
        if let ClientRequest::Acquire(acquire) = &mut self.request {
            let left_ms = u64::try_from(ends_at.since(now).as_millis()).unwrap_or(u64::MAX);
            acquire.wait_ms = acquire.wait_ms.min(left_ms.max(1));
        }
    }

    /// Deducts time that has passed from the wait. A millisecond remains, so that a refusal is that
    /// of a request that waited.
    pub(super) fn shorten_wait(&mut self, passed: Duration) {
        if let ClientRequest::Acquire(Acquire { wait_ms, .. })
        | ClientRequest::Convert(Convert { wait_ms, .. })
        | ClientRequest::Watch(Watch { wait_ms, .. }) = &mut self.request
        {
            self.options.wait = self.options.wait.saturating_sub(passed);
            let left_ms = u64::try_from(self.options.wait.as_millis()).unwrap_or(u64::MAX);
            *wait_ms = left_ms.max(1).min(*wait_ms);
        }
    }

    pub(super) const fn is_claim(&self) -> bool {
        matches!(
            self.request,
            ClientRequest::Acquire(_) | ClientRequest::Convert(_) | ClientRequest::Adopt { .. }
        )
    }

    /// Whether it releases something. The client repeats it until a server answers, even without a
    /// caller.
    pub(super) const fn is_release(&self) -> bool {
        self.request.gives_back().is_some()
            || matches!(self.request, ClientRequest::CloseSession { .. })
    }

    /// Whether it ends a whole grant or session, which cannot happen twice.
    const fn is_final_release(&self) -> bool {
        self.is_release() && !matches!(self.request, ClientRequest::Release { all: false, .. })
    }

    /// Whether it ends this grant with all its entries.
    pub(super) fn ends_grant(&self, fence: Fence) -> bool {
        let proof = self.request.gives_back();
        self.is_final_release() && proof.is_some_and(|proof| proof.fence == fence)
    }

    /// Whether another attempt could be executed a second time, because the log may have forgotten
    /// the request's key. A second claim does no harm, since its answer shows the grant.
    pub(super) fn is_past_dedup_window(&self, now: HostTime) -> bool {
        let has_key = matches!(self.identity, Some(command::RetryIdentity::Key(_)));
        let is_old = |sent| now.since(sent) >= KEY_RETRY_MAX;
        let may_repeat = !self.options.needs_dedup || self.is_claim() || self.is_final_release();
        has_key && !may_repeat && self.is_in_doubt && self.first_sent.is_some_and(is_old)
    }

    /// Whether it may have changed something, or may still do so.
    pub(super) const fn may_have_applied(&self) -> bool {
        !self.request.is_query() && (self.is_in_doubt || self.sent.is_some())
    }

    /// Marks the answer as lost, because the connection is gone.
    pub(super) fn mark_answer_lost(&mut self) {
        if self.sent.is_some() {
            self.is_in_doubt = true;
            self.postponed_by = None;
        }
        (self.sent, self.is_queued) = (None, false);
    }

    /// Notes that a server postponed the request. That this attempt was not applied does not settle
    /// earlier ones.
    pub(super) fn on_postponed(&mut self, no: Rejection) {
        self.is_in_doubt |= no.outcome != Outcome::NotApplied;
        self.postponed_by = Some(Box::new(no));
        self.sent = None;
        self.tries += 1;
    }

    /// Prepares another attempt, if this one may have been refused for a wait that needs level 6. The
    /// claim keeps its id, since a newer server may have queued or granted an earlier attempt.
    pub(super) fn fall_back_to_short_wait(&mut self, no: &Rejection) -> bool {
        let may_fall_back = self.options.is_wait_unlimited && no.code == codes::INVALID.number;
        if let ClientRequest::Acquire(claim) = &mut self.request
            && may_fall_back
            && claim.wait_ms > SHORT_WAIT_MS_MAX
        {
            claim.wait_ms = SHORT_WAIT_MS_MAX;
            self.sent = None;
            return true;
        }
        false
    }

    /// Whether it is a claim that waits without this client.
    pub(super) const fn is_detached(&self) -> bool {
        matches!(&self.request, ClientRequest::Acquire(claim) if claim.detached)
    }

    /// The error for a request that is given up. It is the reason of the last postponement, if a
    /// server named what prevents it from serving, and otherwise a timeout.
    pub(super) fn timeout_error(&self, may_be_done: bool) -> Failed {
        let reason = self.postponed_by.as_deref();
        let Some(no) = reason.filter(|no| codes::is_no_service(no.code)) else {
            return Failed::TimedOut { sent: may_be_done };
        };
        let mut no = no.clone();
        if may_be_done {
            no.outcome = Outcome::Unknown;
            no.text
                .push_str("; another attempt may have been executed, or may still be");
        }
        Failed::Rejected(no)
    }

    /// When the server has had the longest time for its answer. `None` if the request waits there
    /// and may take longer.
    pub(super) fn answer_deadline(&self, share: Duration) -> Option<HostTime> {
        let waits = self.is_queued || matches!(self.request, ClientRequest::Watch(_));
        let sent = self.sent.filter(|_| !waits)?;
        Some(sent.plus(share))
    }

    pub(super) const fn claimed_locks(&self) -> Option<&LockSet> {
        if let ClientRequest::Acquire(acquire) = &self.request {
            Some(&acquire.parts)
        } else if let ClientRequest::Convert(convert) = &self.request {
            Some(&convert.parts)
        } else {
            None
        }
    }

    /// The grant that this request may have replaced by another one.
    pub(super) const fn converted_fence(&self) -> Option<Fence> {
        if let ClientRequest::Convert(convert) = &self.request
            && self.may_have_applied()
        {
            return Some(convert.fence);
        }
        None
    }

    /// Its number in its session, if it has one.
    pub(super) const fn seq(&self) -> Option<RequestSeq> {
        match self.identity {
            Some(command::RetryIdentity::Session { seq, .. }) => Some(seq),
            Some(command::RetryIdentity::None | command::RetryIdentity::Key(_)) | None => None,
        }
    }

    /// The session that must answer it, if any.
    pub(super) const fn session(&self) -> Option<SessionId> {
        if let Some(command::RetryIdentity::Session { id, .. }) = self.identity {
            return Some(id);
        }
        self.request.session()
    }
}
