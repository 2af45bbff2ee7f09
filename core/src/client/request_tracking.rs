//! Requests until they are answered. A request has the same id at every server that it is sent to.

use super::link::LinkPhase;
use super::pending_request::{PendingRequest, RequestOptions, RequestPurpose};
use super::{
    CALLS_MAX, CallId, Client, ClientCall, Failed, HELD_GRANTS_MAX, HeldGrant, Loss, Output,
    PENDING_MAX,
};
use crate::base::ids::{RequestId, TicketId};
use crate::base::limits::{
    HOLDER_BYTES_MAX, ITEM_BYTES_MAX, KEY_BYTES_MAX, LOCK_DELAY_MS_MAX, PRIORITY_MAX,
    REASON_BYTES_MAX, VALUE_BYTES_MAX, WAIT_MS_MAX,
};
use crate::base::time::HostTime;
use crate::node::input::{ClientRequest, Convert, Proof, Query, RequestTiming};
use crate::protocol::command::{self, Acquire, Force, Kill, check_owner_name};
use crate::protocol::lock_set::LockSet;
use crate::wire::client::Rejection;
use alloc::boxed::Box;
use alloc::vec::Vec;
use bytes::Bytes;
use core::time::Duration;

/// How long a claim that is in a queue at the end of its call waits for the server's verdict.
pub const VERDICT_TIMEOUT: Duration = Duration::from_secs(1);

impl Client {
    /// Starts a call of the caller.
    pub(super) fn on_call(&mut self, call: CallId, client_call: ClientCall) {
        assert!(!self.calls.contains_key(&call), "a call id is used once");
        if let Err(failed) = self.start_call(call, client_call) {
            let result = Err(failed);
            self.out.push(Output::Answer { call, result });
        }
    }

    fn start_call(&mut self, call: CallId, client_call: ClientCall) -> Result<(), Failed> {
        if self.is_at_capacity_for(&client_call) {
            return Err(Failed::Busy);
        }
        if let Some(reason) = find_invalid_argument(&client_call) {
            return Err(Failed::Invalid(reason));
        }
        let mut terms = RequestOptions {
            needs_dedup: matches!(&client_call, ClientCall::Request(request) if needs_dedup(request)),
            ..RequestOptions::default()
        };
        let request = self.request_for_call(client_call, &mut terms)?;
        let give_up = self.now.plus(self.settings.patience);
        let mut pending = PendingRequest::new(RequestPurpose::Call(call), request, give_up);
        pending.options = terms;
        pending.limit_to_end_of_call(self.now);
        let id = self.next_request_id();
        if let ClientRequest::Convert(convert) = &pending.request
            && let Some(hold) = self.grants.get_mut(&convert.fence)
        {
            hold.converting = Some(id);
        }
        self.send_or_queue(id, pending);
        self.calls.insert(call, id);
        Ok(())
    }

    /// Whether there is no room for another call. A client can always release what it holds,
    /// because there are no more such calls than grants.
    fn is_at_capacity_for(&self, client_call: &ClientCall) -> bool {
        let is_full = self.calls.len() >= CALLS_MAX;
        match client_call {
            ClientCall::CloseSession => false,
            ClientCall::Release { fence } => !self.grants.contains_key(fence) && is_full,
            ClientCall::Request(request) => {
                let proof = request.gives_back();
                is_full && proof.is_none_or(|proof| !self.grants.contains_key(&proof.fence))
            }
            ClientCall::Acquire { .. } => {
                is_full || self.grants.len() >= HELD_GRANTS_MAX || self.pending.len() >= PENDING_MAX
            }
            ClientCall::Convert { .. } | ClientCall::Renew { .. } | ClientCall::SkipWait { .. } => {
                is_full
            }
        }
    }

    /// The request to send for a call. The client stops relying on a grant that the request
    /// releases.
    fn request_for_call(
        &mut self,
        client_call: ClientCall,
        terms: &mut RequestOptions,
    ) -> Result<ClientRequest, Failed> {
        match client_call {
            ClientCall::Acquire {
                acquire,
                renew,
                timeout,
            } => {
                terms.ends_at = timeout.map(|timeout| self.now.plus(timeout));
                terms.renew = renew;
                terms.is_wait_unlimited = acquire.wait_ms == WAIT_MS_MAX && !acquire.detached;
                terms.wait = Duration::from_millis(acquire.wait_ms);
                Ok(ClientRequest::Acquire(acquire))
            }
            ClientCall::Release { fence } => {
                terms.needs_dedup = self.is_reentrant(fence);
                let proof = self
                    .take_grant_for_release(fence)
                    .ok_or(Failed::NotMine(fence));
                proof.map(|proof| ClientRequest::Release { proof, all: false })
            }
            ClientCall::Convert {
                fence,
                parts,
                wait_ms,
            } => {
                terms.wait = Duration::from_millis(wait_ms);
                let proof = self.proof_to_convert(fence, &parts)?;
                Ok(ClientRequest::Convert(proof.convert(parts, wait_ms)))
            }
            ClientCall::Renew {
                proof,
                ttl_ms,
                follows,
            } => {
                terms.follows = follows;
                self.request_for_call(
                    ClientCall::Request(ClientRequest::Renew { proof, ttl_ms }),
                    terms,
                )
            }
            ClientCall::SkipWait { newer } => {
                let mut tickets = self.pending.values().filter_map(|pending| pending.ticket);
                let only = tickets.next().filter(|_| tickets.next().is_none());
                let ticket = only.ok_or(Failed::Invalid("exactly one claim must be waiting"))?;
                terms.needs_dedup = true; // only its session can end a session's wait
                Ok(ClientRequest::SkipWait { ticket, newer })
            }
            ClientCall::CloseSession => self.begin_session_close(),
            ClientCall::Request(request) => {
                self.prepare_grant_for_request(&request, terms)?;
                Ok(request)
            }
        }
    }

    /// Prepares for the effect that a request has on a grant, if that is one of this client.
    fn prepare_grant_for_request(
        &mut self,
        request: &ClientRequest,
        terms: &mut RequestOptions,
    ) -> Result<(), Failed> {
        if let ClientRequest::Release { proof, all: false } = request {
            terms.needs_dedup = self.is_reentrant(proof.fence);
            self.take_grant_for_release(proof.fence);
        } else if let Some(proof) = request.gives_back() {
            self.grants.remove(&proof.fence);
        } else if let ClientRequest::Transfer { proof, .. } = request {
            terms.transferred = self.take_grant_for_transfer(proof.fence).map(Box::new);
        } else if let ClientRequest::Renew { proof, ttl_ms } = request {
            self.shorten_lease(proof.fence, *ttl_ms);
            let own = self.grants.get(&proof.fence).filter(|_| ttl_ms.is_some());
            terms.follows = terms
                .follows
                .or(own.and_then(HeldGrant::last_renewal_number));
        } else if let ClientRequest::Convert(convert) = request {
            if self.grants.contains_key(&convert.fence) {
                let reason = "a grant of this client is converted by its guard";
                return Err(Failed::Invalid(reason));
            }
            terms.by_proof = true;
            terms.wait = Duration::from_millis(convert.wait_ms);
        } else if let ClientRequest::Adopt { proof } = request {
            if self.grants.contains_key(&proof.fence) {
                return Err(Failed::Invalid("this client holds the grant already"));
            }
            terms.renew = true;
        } else if let ClientRequest::Watch(watch) = request {
            terms.wait = Duration::from_millis(watch.wait_ms);
        }
        Ok(())
    }

    fn begin_session_close(&mut self) -> Result<ClientRequest, Failed> {
        let session = self.session.id().ok_or(Failed::SessionLost)?;
        self.session.set_closing(true);
        self.mark_session_grants_lost(session, Loss::Session);
        Ok(ClientRequest::CloseSession { session })
    }

    /// Gives up a call, because the caller no longer wants its result.
    pub(super) fn abandon_call(&mut self, call: CallId) {
        let Some(id) = self.calls.remove(&call) else {
            return;
        };
        if self.dequeue(id) {
            self.detach_caller(id);
            return self.send_request(id); // only a release is still pending
        }
        self.turns.end(call);
        self.release_grant_of_call(call);
        self.detach_caller(id);
    }

    /// Lets a request continue without a caller. A release is still sent. A claim that a server may
    /// have received is withdrawn. Where that is impossible, it leaves its queue, and the client
    /// repeats it until it knows the outcome, and releases what it got.
    fn detach_caller(&mut self, id: RequestId) {
        let give_up = self.now.plus(self.settings.patience);
        let Some(pending) = self.pending.get_mut(&id) else {
            return;
        };
        if !pending.is_release() && !pending.may_have_applied() {
            let aside = pending.options.transferred.take();
            self.remove_pending_request(id);
            return self.release_in_doubt_transfer(aside);
        }
        pending.purpose = RequestPurpose::Background;
        pending.deadline = give_up;
        pending.options.ends_at = None;
        // A server that has not seen the claim must not queue it.
        if let ClientRequest::Acquire(Acquire { wait_ms, .. })
        | ClientRequest::Convert(Convert { wait_ms, .. }) = &mut pending.request
        {
            *wait_ms = 0;
        }
        if pending.is_release() || matches!(pending.request, ClientRequest::Acquire(_)) {
            pending.deadline = HostTime::MAX;
        }
        if let Some(parts) = pending.claimed_locks() {
            self.abandoned.add(id, parts);
        }
        let ticket = pending.ticket;
        let is_of_session = pending.seq().is_some();
        if !self.withdraw(id)
            && let Some(ticket) = ticket
        {
            self.cancel_abandoned_claim(id, ticket, is_of_session);
        }
    }

    /// Cancels a waiting claim that no caller wants any more. Only a session itself can cancel its
    /// claims.
    pub(super) fn cancel_abandoned_claim(
        &mut self,
        claim: RequestId,
        ticket: TicketId,
        is_of_session: bool,
    ) {
        let terms = RequestOptions {
            needs_dedup: is_of_session,
            cancels: Some(claim),
            ..RequestOptions::default()
        };
        self.start_request_with_options(
            RequestPurpose::Background,
            ClientRequest::Cancel { ticket },
            terms,
        );
    }

    /// Sends a request of the client itself, under a new id.
    pub(super) fn start_internal_request(&mut self, kind: RequestPurpose, request: ClientRequest) {
        self.start_request_with_options(kind, request, RequestOptions::default());
    }

    pub(super) fn start_request_with_options(
        &mut self,
        kind: RequestPurpose,
        request: ClientRequest,
        terms: RequestOptions,
    ) {
        let id = self.next_request_id();
        if kind == RequestPurpose::KeepAlive {
            self.session.keep_alive = Some(id);
        }
        // A renewal without a quick answer is tried at another server while there is time.
        let timeout = match kind {
            RequestPurpose::KeepAlive => self.session.ttl() / 6,
            RequestPurpose::Renewal(fence) => {
                self.grants
                    .get(&fence)
                    .map_or(Duration::ZERO, HeldGrant::ttl)
                    / 6
            }
            RequestPurpose::Call(_)
            | RequestPurpose::Background
            | RequestPurpose::Resume
            | RequestPurpose::Open => self.settings.patience,
        };
        let give_up = match kind {
            // With another id it could open a second session besides one whose answer was lost.
            RequestPurpose::Background | RequestPurpose::Open => HostTime::MAX,
            RequestPurpose::Call(_)
            | RequestPurpose::Resume
            | RequestPurpose::KeepAlive
            | RequestPurpose::Renewal(_) => self.now.plus(timeout.min(self.settings.patience)),
        };
        let mut pending = PendingRequest::new(kind, request, give_up);
        pending.options = terms;
        self.pending.insert(id, pending);
        self.schedule_wake(give_up);
        self.send_request(id);
    }

    /// Releases the grant of these locks at the time `at`. No caller waits for the answer.
    pub(super) fn schedule_release(&mut self, at: HostTime, proof: Proof, parts: &LockSet) {
        let request = ClientRequest::Release { proof, all: true };
        let mut pending = PendingRequest::new(RequestPurpose::Background, request, HostTime::MAX);
        pending.retry_at = Some(at);
        let id = self.next_request_id();
        self.pending.insert(id, pending);
        self.releasing.add(id, parts);
        self.schedule_wake(at);
    }

    /// Sends all requests that were not sent on this connection, in order.
    pub(super) fn send_unsent_requests(&mut self) {
        let unsent = self
            .pending
            .iter()
            .filter(|(_, pending)| pending.sent.is_none());
        let unsent: Vec<RequestId> = unsent.map(|(id, _)| *id).collect();
        for id in unsent {
            let id = self.renumber_if_needed(id);
            self.send_request(id);
        }
    }

    /// Gives a request a new id if it needs one before it is sent again, and returns its id. A
    /// renewal needs one so that its answer shows which attempt it belongs to. So does a claim that
    /// stood back before its first send, because it must follow the request that it waited for, also
    /// on the next connection. A claim that was sent keeps its id and its first time, since it may
    /// have been granted.
    pub(super) fn renumber_if_needed(&mut self, id: RequestId) -> RequestId {
        let again = |pending: &PendingRequest| {
            let renews = matches!(pending.request, ClientRequest::Renew { .. });
            let is_sent = pending.first_sent.is_some();
            pending.was_blocked
                || is_sent && (renews || matches!(pending.purpose, RequestPurpose::Renewal(_)))
        };
        if !self.pending.get(&id).is_some_and(again) {
            return id;
        }
        let Some(mut pending) = self.pending.remove(&id) else {
            return id;
        };
        let fresh = self.next_request_id();
        (pending.first_sent, pending.was_blocked) = (None, false);
        if let RequestPurpose::Call(call) = pending.purpose {
            self.calls.insert(call, fresh);
        }
        self.pending.insert(fresh, pending);
        fresh
    }

    /// Sends a request, if it is due and the connection is ready for it.
    pub(super) fn send_request(&mut self, id: RequestId) {
        let Some(pending) = self.pending.get(&id) else {
            return;
        };
        let joins = matches!(
            pending.purpose,
            RequestPurpose::Open | RequestPurpose::Resume
        );
        let may = match self.link.phase {
            LinkPhase::Ready => true,
            LinkPhase::Joining => joins,
            LinkPhase::Down(_) | LinkPhase::Connecting(_) | LinkPhase::AwaitingHello(_) => false,
        };
        let is_due = pending.retry_at.is_none_or(|at| at <= self.now);
        if !may || pending.sent.is_some() || !is_due || pending.is_withdrawn {
            return;
        }
        if pending.is_past_dedup_window(self.now) {
            return self.fail_with_unknown_outcome(id);
        }
        if self.is_claim_blocked(pending) {
            if let Some(pending) = self.pending.get_mut(&id) {
                pending.was_blocked = pending.first_sent.is_none();
            }
            return;
        }
        let Some(client) = self.retry_identity(id) else {
            return; // the session's window is full, or its numbers are unknown
        };
        let Some(pending) = self.pending.get_mut(&id) else {
            return;
        };
        pending.identity = Some(client);
        if pending.first_sent.is_none() {
            pending.first_sent = Some(self.now);
            let wait = core::mem::take(&mut pending.options.wait);
            if !pending.is_detached() {
                pending.deadline = pending.deadline.plus(wait);
            }
        }
        pending.limit_to_end_of_call(self.now);
        pending.sent = Some(self.now);
        pending.retry_at = None;
        let late_at = pending.answer_deadline(self.settings.attempt_timeout());
        pending.sent_after = (client != command::RetryIdentity::None).then_some(self.log_index);
        let timing = RequestTiming {
            arrived: None,
            sent_after: pending.sent_after,
            follows: pending.options.follows,
            asks_again: false,
        };
        self.link.on_request_sent();
        self.connection.write_timed_request(
            id,
            &client,
            &pending.request,
            timing,
            &mut self.outgoing,
        );
        let renewed = match (&pending.request, pending.purpose) {
            (ClientRequest::Renew { proof, .. }, _) => Some(proof.fence),
            (_, RequestPurpose::Renewal(fence)) => Some(fence),
            _ => None,
        };
        if let Some(hold) = renewed.and_then(|fence| self.grants.get_mut(&fence)) {
            hold.renewing = Some(id); // only the answer to this renewal counts
        }
        self.schedule_wake(late_at.unwrap_or(HostTime::MAX));
    }

    /// Whether a claim waits for the end of another request about its locks. One that was sent may
    /// be what the other request waits for. A claim that enters a grant would lose it again if that
    /// grant is about to be released.
    fn is_claim_blocked(&self, pending: &PendingRequest) -> bool {
        let (RequestPurpose::Call(_), ClientRequest::Acquire(claim)) =
            (pending.purpose, &pending.request)
        else {
            return false;
        };
        pending.first_sent.is_none() && self.abandoned.has_any_lock_of(&claim.parts)
            || claim.reentrant && self.releasing.has_any_lock_of(&claim.parts)
    }

    /// Ends a request with an unknown outcome, because it must not be sent again.
    fn fail_with_unknown_outcome(&mut self, id: RequestId) {
        let Some(pending) = self.pending.get_mut(&id) else {
            return;
        };
        let kind = pending.purpose;
        let aside = pending.options.transferred.take();
        let failed = pending.timeout_error(true);
        self.release_in_doubt_transfer(aside);
        self.finish_request(kind, Err(failed));
        self.remove_pending_request(id);
    }

    /// Whether a caller waits for a claim that has no answer.
    pub(super) fn has_awaited_claims(&self) -> bool {
        self.pending.values().any(is_awaited_claim)
    }

    pub(super) fn fail_awaited_claims(&mut self, no: &Rejection) {
        let claims = self
            .pending
            .extract_if(.., |_, pending| is_awaited_claim(pending));
        let kinds: Vec<RequestPurpose> = claims.map(|(_, pending)| pending.purpose).collect();
        for kind in kinds {
            self.finish_request(kind, Err(Failed::Rejected(no.clone())));
        }
    }

    /// Ends the calls that no server has received.
    pub(super) fn fail_unsent_calls(&mut self) {
        let is_unsent = |of: &PendingRequest| {
            matches!(of.purpose, RequestPurpose::Call(_)) && !of.may_have_applied()
        };
        self.dequeue_failing(is_unsent);
        let unsent = self.pending.iter().filter(|(_, of)| is_unsent(of));
        let unsent: Vec<(RequestId, RequestPurpose)> =
            unsent.map(|(id, of)| (*id, of.purpose)).collect();
        for (id, kind) in unsent {
            self.finish_request(kind, Err(Failed::TimedOut { sent: false }));
            self.remove_pending_request(id);
        }
    }

    pub(super) fn tick_calls(&mut self) {
        let mut over = Vec::new();
        let mut again = Vec::new();
        let mut wake = HostTime::MAX;
        let mut is_silent = false;
        let share = self.settings.attempt_timeout();
        for (id, pending) in &self.pending {
            if self.now >= pending.deadline {
                over.push(*id);
                continue;
            }
            wake = wake.min(pending.deadline);
            match pending.retry_at {
                Some(at) if self.now >= at => again.push(*id),
                Some(at) => wake = wake.min(at),
                None => {}
            }
            match pending.answer_deadline(share) {
                Some(at) if self.now >= at => is_silent = true,
                Some(at) => wake = wake.min(at),
                None => {}
            }
        }
        self.schedule_wake(wake);
        for id in again {
            let id = self.renumber_if_needed(id);
            self.send_request(id);
            // If the connection is not ready, the request is sent when it is.
            if let Some(pending) = self.pending.get_mut(&id) {
                pending.retry_at = None;
            }
        }
        for id in over {
            self.time_out_request(id);
        }
        if is_silent {
            self.drop_link(); // it answers pings, but not this request
        }
    }

    /// Gives up a request that no server answered in time.
    pub(super) fn time_out_request(&mut self, id: RequestId) {
        let Some(pending) = self.pending.get_mut(&id) else {
            return;
        };
        if pending.is_queued && pending.options.ends_at.take().is_some() {
            let deadline = self.now.plus(VERDICT_TIMEOUT);
            pending.deadline = deadline;
            return self.schedule_wake(deadline);
        }
        let kind = pending.purpose;
        let may_be_done = pending.may_have_applied();
        let goes_on = pending.is_release() || pending.is_claim() && may_be_done;
        match pending.options.transferred.take() {
            Some(hold) if !may_be_done => self.on_transfer_refused(*hold),
            aside => self.release_in_doubt_transfer(aside),
        }
        match kind {
            RequestPurpose::Call(_) => {
                let failed = self.timeout_failure(id, goes_on || may_be_done);
                self.finish_request(kind, Err(failed));
                if goes_on {
                    return self.detach_caller(id);
                }
                self.remove_pending_request(id);
            }
            RequestPurpose::Background => self.on_detached_request_overdue(id),
            RequestPurpose::Open
            | RequestPurpose::Resume
            | RequestPurpose::KeepAlive
            | RequestPurpose::Renewal(_) => {
                // A server that answers pings but not this request is useless.
                self.remove_pending_request(id);
                self.drop_link();
            }
        }
    }

    /// Why a call is given up. If it waits for the client's session, the reason is what prevents
    /// the session from being opened.
    fn timeout_failure(&self, id: RequestId, may_be_done: bool) -> Failed {
        let opening = || {
            self.pending
                .values()
                .find(|of| of.purpose == RequestPurpose::Open)
        };
        let pending = self.pending.get(&id);
        let lacks_session = self.settings.session.is_some() && self.session.open.is_none();
        let waits_for_session = lacks_session && pending.is_some_and(|of| of.first_sent.is_none());
        let reason = if waits_for_session { opening() } else { None };
        reason
            .or(pending)
            .map_or(Failed::TimedOut { sent: may_be_done }, |pending| {
                pending.timeout_error(may_be_done)
            })
    }

    /// Handles a request without a caller that has had no answer for long. For a conversion the
    /// client still wants to know the outcome, so that it can release the new grant.
    fn on_detached_request_overdue(&mut self, id: RequestId) {
        let pending = self.pending.get_mut(&id);
        let Some((fence, pending)) = pending.and_then(|of| Some((of.converted_fence()?, of)))
        else {
            return self.remove_pending_request(id);
        };
        pending.deadline = HostTime::MAX;
        // The client releases the old grant, and also the new one once it knows of one. A lease
        // would show at its renewal what happened. The keep-alives of a session do not.
        self.lose_and_release_grant(fence, Loss::Converted);
    }

    pub(super) fn remove_pending_request(&mut self, id: RequestId) {
        let Some(pending) = self.pending.remove(&id) else {
            return;
        };
        self.on_request_settled(id, pending.seq());
        if let ClientRequest::Convert(convert) = &pending.request {
            self.finish_conversion(convert.fence, id);
        }
    }
}

/// Whether this is a claim that a caller waits for.
const fn is_awaited_claim(pending: &PendingRequest) -> bool {
    matches!(
        (pending.purpose, &pending.request),
        (RequestPurpose::Call(_), ClientRequest::Acquire(_))
    )
}

/// Whether a request must be done once only. A second time it would meet another fence or no lock,
/// or undo a later change.
const fn needs_dedup(request: &ClientRequest) -> bool {
    let may_repeat = matches!(
        request,
        ClientRequest::Release { .. }
            | ClientRequest::ReleaseAtLeast { .. }
            | ClientRequest::Renew { .. }
            | ClientRequest::Convert(_)
    );
    !may_repeat && !request.is_query()
}

/// Why no server would accept the request, if so. This is checked first, because sending it could
/// cost the connection.
fn find_invalid_argument(client_call: &ClientCall) -> Option<&'static str> {
    if let ClientCall::Acquire { acquire, .. } = client_call {
        return if acquire.holder.len() > HOLDER_BYTES_MAX {
            Some("the holder's name is longer than 128 bytes")
        } else if acquire.value.as_ref().map_or(0, Bytes::len) > VALUE_BYTES_MAX {
            Some("the value is longer than 4 KiB")
        } else if acquire.delay_ms > LOCK_DELAY_MS_MAX {
            Some("the lock delay is longer than 60 s")
        } else if let Some(Err(reason)) =
            acquire.owner.as_ref().map(|owner| check_owner_name(owner))
        {
            Some(reason)
        } else if let Err(reason) = acquire.check_required_limits() {
            Some(reason)
        } else {
            (acquire.priority > PRIORITY_MAX).then_some("the priority is above 9")
        };
    }
    let ClientCall::Request(request) = client_call else {
        return None;
    };
    let request = request.inner();
    if let ClientRequest::Write { write, .. } = request
        && write.value.as_ref().map_or(0, Bytes::len) > VALUE_BYTES_MAX
    {
        return Some("the value is longer than 4 KiB");
    }
    if let ClientRequest::Read(Query::OwnedGrant { owner, .. }) = request {
        return check_owner_name(owner).err();
    }
    if matches!(request, ClientRequest::Push { data, .. } if data.len() > ITEM_BYTES_MAX) {
        return Some("the item is longer than 16 KiB");
    }
    if let ClientRequest::Force(Force { cause, .. }) | ClientRequest::Kill(Kill { cause, .. }) =
        request
    {
        if cause.reason.len() > REASON_BYTES_MAX {
            return Some("the reason is longer than 255 bytes");
        }
        if cause.by.len() > HOLDER_BYTES_MAX {
            return Some("the operator's name is longer than 128 bytes");
        }
    }
    if let ClientRequest::Read(Query::List(listing)) | ClientRequest::Stale(Query::List(listing)) =
        request
        && listing.prefix.len() > KEY_BYTES_MAX
    {
        return Some("the prefix is longer than any lock's name");
    }
    None
}
