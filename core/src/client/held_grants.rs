//! The grants that a client holds, and until when it relies on them.

use super::link::LinkPhase;
use super::pending_request::{RequestOptions, RequestPurpose};
use super::{CallId, Client, Failed, GrantEvent, Loss, Output, lease_validity};
use crate::base::ids::{Fence, RequestId, SessionId};
use crate::base::time::HostTime;
use crate::node::input::{ClientRequest, Proof, Query, Token};
use crate::protocol::answer::Grant;
use crate::protocol::command::Lifetime;
use crate::protocol::lock_set::LockSet;
use crate::wire::client::ServerMessage;
use alloc::boxed::Box;
use alloc::vec;
use alloc::vec::Vec;
use core::time::Duration;

mod recheck;
mod resumed_session;

/// A grant of this client.
#[derive(Debug)]
pub(super) struct HeldGrant {
    fence: Fence,
    locks: LockSet,
    lifetime: Lifetime,
    session: Option<SessionId>,
    token: Token,
    lock_delay: Duration,
    /// Until when the client relies on a lease, or on a static lock with an end. Grants of a
    /// session depend on the session's deadline instead.
    until: HostTime,
    /// The latest end of a grant that an operator revoked. Renewals do not extend it.
    revoke_at: Option<HostTime>,
    /// When to renew the lease next.
    renew_at: HostTime,
    /// The number of the last renewal that was answered, or 0. `None` if the server counts none.
    renewal: Option<u32>,
    /// Whether the client renews the lease.
    renews: bool,
    /// Whether the client must ask for the remaining time of a grant that it does not renew. The
    /// claim may have waited for a good part of that time, and its caller gets the answer only
    /// afterwards. Or something may have happened to the grant.
    needs_verify: bool,
    /// The renewal, or the question about the remaining time, whose answer counts.
    pub(super) renewing: Option<RequestId>,
    /// The conversion in progress. Until it is answered, a grant that is no longer held may have
    /// become another one. So a conversion that was given up stays pending under its key until
    /// then.
    pub(super) converting: Option<RequestId>,
    in_jeopardy: bool,
    /// How often this client has entered the grant. Zero if the grant is not re-entrant.
    entries: usize,
    /// Calls that are answered as soon as the client may rely on the grant (rules 13, 33). There is
    /// one, or several that entered a re-entrant grant.
    deliveries: Vec<PendingDelivery>,
}

#[derive(Debug)]
struct PendingDelivery {
    call: CallId,
    message: ServerMessage,
    deadline: HostTime,
}

impl HeldGrant {
    /// A grant without a deadline of its own.
    fn new(grant: &Grant, token: Token) -> Self {
        Self {
            fence: grant.fence,
            locks: grant.parts.clone(),
            lifetime: grant.life,
            session: grant.session,
            token,
            lock_delay: Duration::from_millis(grant.delay_ms),
            until: HostTime::MAX,
            revoke_at: None,
            renew_at: HostTime::MAX,
            renewal: Some(0),
            renews: true,
            needs_verify: false,
            renewing: None,
            converting: None,
            in_jeopardy: false,
            entries: usize::from(grant.entered > 0),
            deliveries: Vec::new(),
        }
    }

    pub(super) const fn ttl(&self) -> Duration {
        match self.lifetime {
            Lifetime::Lease { ttl_ms } => Duration::from_millis(ttl_ms),
            Lifetime::Static | Lifetime::Fixed { .. } | Lifetime::Session => Duration::MAX,
        }
    }

    /// The renewal that the next one follows.
    pub(super) const fn last_renewal_number(&self) -> Option<u32> {
        self.renewal
    }

    /// Whether no call has been answered with this grant.
    fn is_undelivered(&self) -> bool {
        self.deliveries.len() >= self.entries.max(1)
    }

    fn proof(&self) -> Proof {
        Proof {
            key: self.locks.first().key.clone(),
            fence: self.fence,
            session: self.session,
            token: self.token,
            bound: None,
        }
    }
}

impl Client {
    /// Until when the caller may rely on a grant. `None` if it has no end.
    pub(super) fn grant_valid_until(&self, hold: &HeldGrant) -> Option<HostTime> {
        let until = match hold.lifetime {
            Lifetime::Static | Lifetime::Fixed { .. } if hold.until == HostTime::MAX => {
                return None;
            }
            Lifetime::Lease { .. } | Lifetime::Static | Lifetime::Fixed { .. } => hold.until,
            Lifetime::Session => {
                let open = self.session.open.as_ref();
                let open = open.filter(|open| Some(open.id) == hold.session);
                open.map_or(HostTime::ZERO, super::session::LiveSession::valid_until)
            }
        };
        Some(until.min(hold.revoke_at.unwrap_or(HostTime::MAX)))
    }

    fn current_grant_event(&self, hold: &HeldGrant) -> GrantEvent {
        match (self.grant_valid_until(hold), hold.revoke_at) {
            (Some(until), Some(last)) => GrantEvent::Revoked { until, last },
            (until, _) => GrantEvent::Until(until),
        }
    }

    fn emit_grant_event(&mut self, fence: Fence, news: GrantEvent) {
        self.out.push(Output::Grant { fence, news });
    }

    /// When to warn the caller that the grant may be lost. `None` if the grant has no end, or one
    /// that the caller knows.
    fn jeopardy_at(&self, hold: &HeldGrant) -> Option<HostTime> {
        if hold.revoke_at.is_some() && self.grant_valid_until(hold) == hold.revoke_at {
            return None;
        }
        let third = match hold.lifetime {
            Lifetime::Static | Lifetime::Fixed { .. } => return None,
            Lifetime::Lease { .. } => hold.ttl() / 3,
            Lifetime::Session => self.session.open.as_ref()?.safe_ttl() / 3,
        };
        let until = self.grant_valid_until(hold)?.since(HostTime::ZERO);
        Some(HostTime::ZERO.plus(until.saturating_sub(third)))
    }

    /// Handles a grant that was first asked for at `sent`.
    pub(super) fn on_granted(
        &mut self,
        sent: HostTime,
        call: CallId,
        renew: bool,
        grant: &Grant,
        token: Token,
        message: ServerMessage,
    ) {
        let now = self.now;
        let (until, renew_at) = match grant.life {
            Lifetime::Lease { ttl_ms } => {
                let ttl = Duration::from_millis(ttl_ms);
                (lease_validity::valid_until(sent, ttl), sent.plus(ttl / 3))
            }
            Lifetime::Static | Lifetime::Fixed { .. } => {
                let end = |ms| lease_validity::valid_until(sent, Duration::from_millis(ms));
                let until = grant.remaining_ms.map_or(HostTime::MAX, end);
                (until, HostTime::MAX)
            }
            Lifetime::Session => (HostTime::MAX, HostTime::MAX),
        };
        // The grant was made at some unknown time after the first send.
        let is_much = |ms| now.since(sent) > Duration::from_millis(ms) / 8;
        let give_up = now.plus(self.settings.patience);
        let handing = PendingDelivery {
            call,
            message,
            deadline: give_up,
        };
        self.schedule_wake(give_up);
        let last = self.revocation_deadline(grant.fence);
        if last.is_some_and(|last| last <= now) {
            return self.complete_call(call, Err(Failed::TooLate)); // an operator took it back already
        }
        if grant.entered > 1 && self.is_grant_being_released(grant.fence) {
            return self.complete_call(call, Err(Failed::TooLate));
        }
        if let Some(hold) = self.grants.get_mut(&grant.fence)
            && hold.entries > 0
        {
            hold.entries += 1;
            hold.lock_delay = hold.lock_delay.max(Duration::from_millis(grant.delay_ms));
            hold.deliveries.push(handing);
            return self.deliver_grant(grant.fence);
        }
        let hold = HeldGrant {
            until,
            revoke_at: last,
            renew_at: if renew { renew_at } else { HostTime::MAX },
            renews: renew,
            needs_verify: grant.life == Lifetime::Static && grant.remaining_ms.is_some_and(is_much),
            deliveries: vec![handing],
            ..HeldGrant::new(grant, token)
        };
        self.grants.insert(grant.fence, hold);
        self.deliver_grant(grant.fence);
    }

    /// Whether the client has given up a grant, and is about to end it with all its entries. A claim
    /// that was sent before may have entered it.
    fn is_grant_being_released(&self, fence: Fence) -> bool {
        let mut requests = self.pending.values().chain(self.turns.urgent_requests());
        !self.grants.contains_key(&fence) && requests.any(|request| request.ends_grant(fence))
    }

    /// The proof for a conversion. A grant that this client does not hold is refused here, because
    /// the cluster's answer would mean that the grant is over.
    pub(super) fn proof_to_convert(&self, fence: Fence, parts: &LockSet) -> Result<Proof, Failed> {
        let hold = self
            .grants
            .get(&fence)
            .filter(|hold| !hold.is_undelivered());
        let hold = hold.ok_or(Failed::NotMine(fence))?;
        let first = &hold.locks.first().key;
        let is_of_it = parts.iter().all(|part| hold.locks.of(&part.key).is_some());
        if !is_of_it || parts.first().key != *first {
            return Err(Failed::Invalid(
                "name only locks of this grant, and its first one",
            ));
        }
        Ok(hold.proof())
    }

    /// Replaces a grant by the one that a conversion made of it, for the rest of its life.
    pub(super) fn on_converted(
        &mut self,
        old: Fence,
        call: CallId,
        grant: &Grant,
        token: Token,
        message: ServerMessage,
    ) {
        let Some(mut hold) = self.grants.remove(&old) else {
            // The old grant was released or lost meanwhile, so the client does not hold the new one
            // either.
            let proof = Proof::of(grant, token);
            self.release_in_background(proof, grant.entered > 0);
            return self.complete_call(call, Err(Failed::TooLate));
        };
        (hold.token, hold.renewing, hold.converting) = (token, None, None);
        hold.renewal = Some(0);
        let fence = grant.fence;
        (hold.fence, hold.revoke_at) = (fence, self.revocation_deadline(fence));
        let news = self.current_grant_event(&hold);
        let news = if hold.in_jeopardy {
            GrantEvent::Jeopardy
        } else {
            news
        };
        self.reinsert_grant(hold);
        self.emit_grant_event(old, GrantEvent::Lost(Loss::Converted));
        // The caller relies on the grant already, as far as it may.
        self.complete_call(call, Ok(message));
        self.emit_grant_event(fence, news);
        self.schedule_wake(self.now);
    }

    /// Answers the calls for a grant, if the client may rely on it for a while. Otherwise it renews
    /// the grant first. The ttl began at the grant, which was made at some unknown time after the
    /// first send, so little may be left after a long wait.
    fn deliver_grant(&mut self, fence: Fence) {
        let now = self.now;
        let Some(hold) = self.grants.get(&fence) else {
            return;
        };
        let until = self.grant_valid_until(hold);
        let news = self.current_grant_event(hold);
        let enough = match hold.lifetime {
            Lifetime::Static | Lifetime::Fixed { .. } => hold.until > now && !hold.needs_verify,
            Lifetime::Lease { .. } if hold.revoke_at.is_none() => {
                hold.until > now.plus(hold.ttl() / 3)
            }
            Lifetime::Lease { .. } | Lifetime::Session => until > Some(now),
        };
        let jeopardy_at = self.jeopardy_at(hold).unwrap_or(HostTime::MAX);
        let Some(hold) = self.grants.get_mut(&fence) else {
            return;
        };
        if !enough && hold.revoke_at.is_some_and(|last| last <= now) {
            return self.lose_and_release_grant(fence, Loss::Revoked);
        }
        if !enough && hold.lifetime == Lifetime::Static && !hold.needs_verify {
            return self.lose_and_release_grant(fence, Loss::Time);
        }
        if !enough {
            hold.renew_at = now;
            if hold.lifetime == Lifetime::Session {
                self.session.schedule_keep_alive(now);
            }
            return self.schedule_wake(now);
        }
        hold.in_jeopardy = false;
        let end = until.unwrap_or(HostTime::MAX);
        let next = jeopardy_at.min(hold.renew_at).min(end);
        for handing in core::mem::take(&mut hold.deliveries) {
            self.complete_call(handing.call, Ok(handing.message));
        }
        self.emit_grant_event(fence, news);
        self.schedule_wake(next);
    }

    /// The latest end of a session's grant, as the last keep-alive reported it.
    fn revocation_deadline(&self, fence: Fence) -> Option<HostTime> {
        self.session.open.as_ref()?.revocation_deadline(fence)
    }

    /// Ends a renewal, and returns whether its answer counts.
    pub(super) fn finish_renewal(&mut self, fence: Fence, id: RequestId) -> bool {
        let hold = self.grants.get_mut(&fence);
        hold.is_some_and(|hold| hold.renewing.take_if(|of| *of == id).is_some())
    }

    /// Ends a conversion, because it was answered or given up.
    pub(super) fn finish_conversion(&mut self, fence: Fence, id: RequestId) {
        if let Some(hold) = self.grants.get_mut(&fence) {
            hold.converting.take_if(|of| *of == id);
        }
    }

    pub(super) fn is_being_converted(&self, fence: Fence) -> bool {
        let hold = self.grants.get(&fence);
        hold.is_some_and(|hold| hold.converting.is_some())
    }

    /// Reports a grant as lost and releases it, because the servers may still hold it. If a caller
    /// may still work under it, the release waits for the lock delay.
    pub(super) fn lose_and_release_grant(&mut self, fence: Fence, loss: Loss) {
        let Some(hold) = self.grants.get(&fence) else {
            return;
        };
        let parts = hold.locks.clone();
        let delay = if hold.is_undelivered() {
            Duration::ZERO
        } else {
            hold.lock_delay
        };
        if let Some(proof) = self.mark_grant_lost(fence, loss) {
            self.schedule_release(self.now.plus(delay), proof, &parts);
        }
    }

    /// Shortens the time of a lease as soon as a shorter ttl is requested, since the lease may then
    /// end earlier (rule 14).
    pub(super) fn shorten_lease(&mut self, fence: Fence, ttl_ms: Option<u64>) {
        let (Some(hold), Some(ttl_ms)) = (self.grants.get_mut(&fence), ttl_ms) else {
            return;
        };
        let until = lease_validity::valid_until(self.now, Duration::from_millis(ttl_ms));
        if until >= hold.until {
            return;
        }
        hold.until = until;
        self.schedule_wake(until);
        // The caller checks the last event against the clock, also after a pause of the process.
        if let Some(hold) = self
            .grants
            .get(&fence)
            .filter(|hold| !hold.is_undelivered())
        {
            let in_jeopardy = hold.in_jeopardy;
            self.emit_grant_event(fence, self.current_grant_event(hold));
            if in_jeopardy {
                self.emit_grant_event(fence, GrantEvent::Jeopardy);
            }
        }
    }

    /// Handles the answer to a renewal that was sent at `sent`.
    pub(super) fn extend_lease(
        &mut self,
        sent: HostTime,
        fence: Fence,
        ttl_ms: u64,
        revoked_ms: Option<u64>,
        number: Option<u32>,
    ) {
        let Some(hold) = self.grants.get_mut(&fence) else {
            return;
        };
        hold.renewal = number;
        let end = |ms| lease_validity::valid_until(sent, Duration::from_millis(ms));
        (hold.until, hold.revoke_at) = (end(ttl_ms), revoked_ms.map(end));
        // If an operator revoked the lease, the answer has the remaining time instead of the ttl.
        if revoked_ms != Some(ttl_ms) {
            hold.lifetime = Lifetime::Lease { ttl_ms };
        }
        if hold.renews {
            hold.renew_at = sent.plus(hold.ttl() / 3).max(self.now);
        } else {
            hold.renew_at = HostTime::MAX;
        }
        self.deliver_grant(fence);
    }

    /// Tries a renewal again later, because it was refused for the moment.
    pub(super) fn retry_renewal_later(&mut self, fence: Fence) {
        let again = self.now.plus(self.backoff(0));
        if let Some(hold) = self.grants.get_mut(&fence) {
            hold.renew_at = again;
        }
        self.schedule_wake(again);
    }

    /// Extends all grants of the session after a keep-alive.
    pub(super) fn extend_session_grants(&mut self) {
        for fence in self.fences_where(|hold| hold.lifetime == Lifetime::Session) {
            let last = self.revocation_deadline(fence);
            if let Some(hold) = self.grants.get_mut(&fence) {
                hold.revoke_at = last;
            }
            self.deliver_grant(fence);
        }
    }

    fn fences_where(&self, which: impl Fn(&HeldGrant) -> bool) -> Vec<Fence> {
        let found = self.grants.iter().filter(|(_, hold)| which(hold));
        found.map(|(fence, _)| *fence).collect()
    }

    pub(super) fn mark_session_grants_lost(&mut self, session: SessionId, loss: Loss) {
        for fence in self.fences_where(|hold| hold.session == Some(session)) {
            self.mark_grant_lost(fence, loss);
        }
    }

    /// Ends a grant. The caller must not rely on it any more.
    pub(super) fn mark_grant_lost(&mut self, fence: Fence, loss: Loss) -> Option<Proof> {
        let mut hold = self.grants.remove(&fence)?;
        if !hold.is_undelivered() {
            self.emit_grant_event(fence, GrantEvent::Lost(loss));
        }
        for handing in core::mem::take(&mut hold.deliveries) {
            let failed = match loss {
                Loss::Session | Loss::Killed => Failed::SessionLost,
                Loss::Time | Loss::Refused | Loss::Taken | Loss::Revoked | Loss::Converted => {
                    Failed::TooLate
                }
            };
            self.complete_call(handing.call, Err(failed));
        }
        Some(hold.proof())
    }

    /// Whether the grant is re-entrant, so that a release ends only one entry.
    pub(super) fn is_reentrant(&self, fence: Fence) -> bool {
        self.grants.get(&fence).is_some_and(|hold| hold.entries > 0)
    }

    /// Stops relying on a grant that is to be released. This happens at the send instead of the
    /// answer (rule 14). A re-entrant grant ends with its last entry.
    pub(super) fn take_grant_for_release(&mut self, fence: Fence) -> Option<Proof> {
        let hold = self.grants.get_mut(&fence)?;
        if hold.is_undelivered() {
            return None; // its user has not heard of it
        }
        if hold.entries > 1 {
            hold.entries -= 1;
            return Some(hold.proof());
        }
        let hold = self.grants.remove(&fence)?;
        Some(hold.proof())
    }

    /// Stops relying on a grant that is to be transferred, at the send instead of the answer (rule
    /// 14).
    pub(super) fn take_grant_for_transfer(&mut self, fence: Fence) -> Option<HeldGrant> {
        self.grants
            .get(&fence)
            .filter(|hold| !hold.is_undelivered())?;
        self.grants.remove(&fence)
    }

    /// Holds a grant again. Another claim may have entered it meanwhile and been answered first.
    fn reinsert_grant(&mut self, mut hold: HeldGrant) {
        if let Some(entered) = self.grants.remove(&hold.fence) {
            hold.entries += entered.entries;
            hold.lock_delay = hold.lock_delay.max(entered.lock_delay);
            hold.deliveries.extend(entered.deliveries);
        }
        self.grants.insert(hold.fence, hold);
    }

    /// Relies on a grant again, because its transfer was refused.
    pub(super) fn on_transfer_refused(&mut self, hold: HeldGrant) {
        let fence = hold.fence;
        self.reinsert_grant(hold);
        self.deliver_grant(fence);
        self.schedule_wake(self.now);
    }

    /// Releases a grant whose transfer has an unknown outcome.
    pub(super) fn release_in_doubt_transfer(&mut self, aside: Option<Box<HeldGrant>>) {
        if let Some(hold) = aside {
            self.schedule_release(self.now, hold.proof(), &hold.locks);
        }
    }

    /// Releases what a call was granted, because the caller gave the call up.
    pub(super) fn release_grant_of_call(&mut self, call: CallId) {
        let of_call = |hold: &HeldGrant| hold.deliveries.iter().any(|handing| handing.call == call);
        for fence in self.fences_where(of_call) {
            let Some(hold) = self.grants.get_mut(&fence) else {
                continue;
            };
            hold.deliveries.retain(|handing| handing.call != call);
            let proof = hold.proof();
            let counts = hold.entries > 0;
            if hold.entries > 1 {
                hold.entries -= 1;
            } else {
                self.grants.remove(&fence);
            }
            self.release_in_background(proof, counts);
        }
    }

    /// Releases a grant. No caller waits for the answer.
    pub(super) fn release_in_background(&mut self, proof: Proof, counts: bool) {
        let request = ClientRequest::Release { proof, all: false };
        let terms = RequestOptions {
            needs_dedup: counts,
            ..RequestOptions::default()
        };
        self.start_request_with_options(RequestPurpose::Background, request, terms);
    }

    pub(super) fn tick_grants(&mut self) {
        for fence in self.fences_where(|_| true) {
            self.tick_grant(fence);
        }
    }

    fn tick_grant(&mut self, fence: Fence) {
        let Some(hold) = self.grants.get(&fence) else {
            return;
        };
        let until = self.grant_valid_until(hold).unwrap_or(HostTime::MAX);
        let undelivered = hold.deliveries.first().filter(|_| hold.is_undelivered());
        let end = undelivered.map_or(until, |handing| handing.deadline);
        if self.now >= end {
            let is_revoked = hold.revoke_at.is_some_and(|last| last <= self.now);
            let loss = if is_revoked {
                Loss::Revoked
            } else {
                Loss::Time
            };
            return self.lose_and_release_grant(fence, loss);
        }
        self.schedule_wake(end);
        self.warn_of_jeopardy(fence);
        self.send_renewal(fence);
    }

    /// Warns the caller, once, when no renewal was answered for two thirds of the ttl.
    fn warn_of_jeopardy(&mut self, fence: Fence) {
        let Some(hold) = self.grants.get(&fence) else {
            return;
        };
        let at = self.jeopardy_at(hold).unwrap_or(HostTime::MAX);
        if hold.in_jeopardy || hold.is_undelivered() {
            return;
        }
        if self.now < at {
            return self.schedule_wake(at);
        }
        self.emit_grant_event(fence, GrantEvent::Jeopardy);
        if let Some(hold) = self.grants.get_mut(&fence) {
            hold.in_jeopardy = true;
        }
    }

    fn send_renewal(&mut self, fence: Fence) {
        let Some(hold) = self.grants.get(&fence) else {
            return;
        };
        let lease = matches!(hold.lifetime, Lifetime::Lease { .. });
        if !(lease || hold.needs_verify)
            || hold.renewing.is_some()
            || self.link.phase != LinkPhase::Ready
        {
            return;
        }
        let renew_at = hold.renew_at;
        if self.now < renew_at {
            return self.schedule_wake(renew_at);
        }
        let proof = hold.proof();
        let ttl_ms = None;
        let request = if hold.needs_verify {
            ClientRequest::Read(Query::Verify(proof.into()))
        } else {
            ClientRequest::Renew { proof, ttl_ms }
        };
        self.start_internal_request(RequestPurpose::Renewal(fence), request);
    }
}
