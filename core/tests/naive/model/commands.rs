//! Each command: its effect, its limits, how a request differs from its retry, and the name of its
//! answer.

use super::claims::{Usage, reported_or_first, session_of};
use super::dedup::invalid;
use super::machine_choices::MachineChoices;
use super::tag_edits::is_valid_edit;
use super::taints::write_of;
use super::waiter_presence::Departure;
use super::{Grant, MS, Nanos, Session, Ticket, Zone};
use crate::event_names::refusal_name;
use bytes::Bytes;
use tenure_core::base::feature_level::Level;
use tenure_core::base::ids::{Fence, RequestId, RequestSeq, SessionId, TicketId};
use tenure_core::base::limits::{
    FIXED_MS_MAX, GRACE_MS_MIN, HOLDER_BYTES_MAX, IDENTIFIER_BYTES_MAX, KILLED_SESSIONS_MAX,
    LEASE_MS_MAX, LOCK_DELAY_MS_MAX, NOTICE_MS_MAX, PERMITS_MAX, PRINCIPAL_BYTES_MAX, PRIORITY_MAX,
    REASON_BYTES_MAX, TTL_MS_MAX, TTL_MS_MIN, VALUE_BYTES_MAX, WAIT_MS_MAX,
};
use tenure_core::base::time::ClusterTime;
use tenure_core::config::Access;
use tenure_core::machine::Limits;
use tenure_core::protocol::answer::{self, Answer, Event, Loss, Refusal, Table};
use tenure_core::protocol::command::{
    Acquire, Cause, Command, CommandId, Convert, Kill, Lifetime, Mode, Operation, RetryIdentity,
    Validity, Write,
};
use tenure_core::protocol::key::Key;
use tenure_core::protocol::lock_set::{LockSet, Part};
use tenure_core::protocol::tag_edit::TagEdit;
use tenure_core::protocol::tags::Tags;

impl Zone {
    pub(super) fn execute_operation(
        &mut self,
        command: &Command,
        now: Nanos,
        limits: &Limits,
        seen: &MachineChoices<'_>,
        emitted: &mut Vec<Event>,
    ) -> Answer {
        let client = command.client;
        let reported = seen.answer(command.command_id);
        match &command.operation {
            Operation::Acquire(claim) => self.acquire(command, claim, now, limits, reported),
            Operation::Release { key, fence, all } => {
                self.release(client, key, *fence, *all, now, reported)
            }
            Operation::ReleaseAtLeast {
                key,
                fence,
                at_least_ms,
            } => self.release_at_least(key, *fence, *at_least_ms, now),
            Operation::Adopt { key, fence } => self.adopt(key, *fence, now, reported),
            Operation::Transfer { key, fence, to } => {
                let has = |grant: &&Grant| grant.fence == *fence && grant.parts.of(key).is_some();
                let grant = self.grants.iter().find(has).cloned();
                self.transfer(grant, *to, now, seen, reported, emitted)
            }
            Operation::Renew { key, fence, ttl_ms } => {
                self.renew(key, *fence, *ttl_ms, command.validity, now)
            }
            Operation::Cancel { ticket } | Operation::SkipWait { ticket, .. } => {
                self.cancel(client, *ticket, now, emitted)
            }
            Operation::Withdraw { claim } => self.withdraw(*claim, now, limits, emitted),
            Operation::Confirm { ticket } => {
                self.on_client_returned(*ticket, command.command_id, now, limits);
                self.serve(now, limits, seen, emitted);
                self.confirm(*ticket, command.command_id, now, reported, emitted)
            }
            Operation::ExtendOffer { ticket } => self.extend_offer(*ticket, now),
            Operation::ExpireOffer { ticket, until } => {
                self.expire_offer(*ticket, until.as_nanos(), now)
            }
            Operation::CallerLeft { .. } => self.caller_left(command, now, limits, seen, emitted),
            Operation::Unheard(undelivered) => {
                let request = CommandId {
                    seq: undelivered.request,
                    ..command.command_id
                };
                self.on_undelivered(undelivered.fence, undelivered.session, request, now)
            }
            Operation::OpenSession { .. } => self.open_session(command, now, limits, reported),
            Operation::KeepAlive { session } => self.keep_alive(*session, command.command_id, now),
            Operation::Detach { session } => self.detach(*session, command.command_id, now),
            Operation::CloseSession { session } => self.close_session(*session, now, seen, emitted),
            Operation::Resize { key, capacity } => self.resize(key, *capacity),
            Operation::Kill(kill) => self.kill_session(kill, now, seen, emitted),
            Operation::Convert(convert) => self.convert(command, convert, now, limits, reported),
            Operation::Force(force) => self.force(force, now, limits, reported, emitted),
            Operation::Write(_) | Operation::TaintPrefix { .. } => {
                let write = write_of(&command.operation).expect("it writes");
                let answer = self.write(&write, &Tags::NONE, &command.principal, limits, reported);
                self.review_taints(now, limits, seen, emitted);
                answer
            }
            Operation::EditTags { edit } => {
                let answer = self.edit_tags(edit, &command.principal, limits, reported);
                self.review_taints(now, limits, seen, emitted);
                answer
            }
            Operation::Pass { key, fence } => self.pass_gate(key, *fence, limits, reported),
            Operation::Configure(_) => panic!("it is about no zone"),
            other => panic!("no model of {other:?}: `work` has that of limits and queues"),
        }
    }

    fn caller_left(
        &mut self,
        command: &Command,
        now: Nanos,
        limits: &Limits,
        seen: &MachineChoices<'_>,
        emitted: &mut Vec<Event>,
    ) -> Answer {
        let Operation::CallerLeft {
            ticket,
            last,
            returns,
        } = command.operation
        else {
            panic!("it reports no client");
        };
        let last = CommandId {
            seq: last,
            ..command.command_id
        };
        if !self.tracks_presence_of(ticket) {
            return Answer::Refused(Refusal::NoSuchTicket);
        }
        self.on_client_left(
            Departure {
                ticket,
                last,
                returns,
            },
            now,
            limits,
            seen,
            emitted,
        );
        self.serve(now, limits, seen, emitted);
        self.answer_report(ticket, seen.answer(command.command_id))
    }

    pub(super) fn release(
        &mut self,
        client: RetryIdentity,
        key: &Key,
        fence: Fence,
        all: bool,
        now: Nanos,
        reported: Option<&Answer>,
    ) -> Answer {
        let found = self
            .grants
            .iter_mut()
            .find(|grant| grant.fence == fence && grant.parts.of(key).is_some());
        let Some(grant) = found else {
            if fence > self.highest {
                return Answer::Refused(Refusal::NotHeld);
            }
            // It was held once. Otherwise the server that took the request would have refused its
            // proof.
            return Answer::Released {
                fence,
                already: true,
                entered: 0,
            };
        };
        if grant.entered > 1 && !all {
            if client == RetryIdentity::None {
                return invalid(reported);
            }
            grant.entered -= 1;
            return Answer::Released {
                fence,
                already: false,
                entered: grant.entered,
            };
        }
        self.remove_grant(fence, now);
        self.forget_taken(fence);
        Answer::Released {
            fence,
            already: false,
            entered: 0,
        }
    }

    /// Renews a lease for its ttl from now, even if it ends by the time of this entry (rule 22).
    fn renew(
        &mut self,
        key: &Key,
        fence: Fence,
        ttl_ms: Option<u64>,
        validity: Validity,
        now: Nanos,
    ) -> Answer {
        let found = self
            .grants
            .iter_mut()
            .find(|grant| grant.fence == fence && grant.parts.of(key).is_some());
        let Some(grant) = found else {
            return Answer::Refused(Refusal::NotHeld);
        };
        let Lifetime::Lease { ttl_ms: own } = grant.life else {
            return Answer::Refused(Refusal::NotLeased);
        };
        let names_last = ttl_ms.is_some() && validity.renewal == Some(grant.renewals);
        let ttl_ms = ttl_ms.unwrap_or(own);
        let until = now + ttl_ms * MS;
        let counts = self.level >= Level::SENDER_TIME;
        // Before renewals had numbers, the server named the end that it had read.
        let knows_end = |known: ClusterTime| Some(known.as_nanos()) == grant.leased_until;
        let may_shorten = match counts {
            true => names_last,
            false => validity.follows.is_none_or(knows_end),
        };
        let retained_end = grant
            .leased_until
            .filter(|end| until < *end && !may_shorten);
        if retained_end.is_none() {
            grant.leased_until = Some(until);
            let until = grant.revoked.map_or(until, |end| until.min(end));
            grant.until = Some(until.max(self.floor));
        }
        if retained_end.is_none() || counts {
            grant.life = Lifetime::Lease { ttl_ms };
        }
        grant.renewals += 1;
        let revoked_ms = grant.left_ms(now);
        let left_ms = |end: Nanos| ((end - now) / MS).min(revoked_ms.unwrap_or(u64::MAX));
        Answer::Renewed {
            fence,
            ttl_ms: left_ms(until),
            revoked_ms,
            renewal: counts.then_some(grant.renewals),
            remaining_ms: retained_end.filter(|_| counts).map(left_ms),
        }
    }

    /// Cancels a ticket. Only its own session can cancel a session's ticket.
    pub(super) fn cancel(
        &mut self,
        client: RetryIdentity,
        ticket: TicketId,
        now: Nanos,
        emitted: &mut Vec<Event>,
    ) -> Answer {
        let caller = session_of(client);
        let may = |one: &Ticket| one.session.is_none() || one.session == caller;
        let found = self.tickets.iter().find(|one| one.id == ticket);
        if !found.is_some_and(may) {
            return Answer::Refused(Refusal::NoSuchTicket);
        }
        self.end_ticket(ticket, Answer::Refused(Refusal::Cancelled), now, emitted);
        Answer::Cancelled { ticket }
    }

    /// Confirms an offer, if this server has the client. The ttl of the grant begins now.
    fn confirm(
        &mut self,
        id: TicketId,
        by: CommandId,
        now: Nanos,
        reported: Option<&Answer>,
        emitted: &mut Vec<Event>,
    ) -> Answer {
        let mut all = self.tickets.iter();
        let Some(ticket) = all.find(|one| one.id == id).cloned() else {
            return Answer::Refused(Refusal::NoSuchTicket);
        };
        if ticket.offered && self.level >= Level::IN_TIME && !ticket.callers.is_at(by.node) {
            return Answer::Offered { ticket: id };
        }
        if !ticket.offered {
            return Answer::Queued {
                ticket: id,
                position: self.position(&ticket),
            };
        }
        if let Some(owned) = reported_or_first(&self.owned_refusals(&ticket, None), reported) {
            self.end_ticket(id, owned.clone(), now, emitted);
            return owned;
        }
        // The server may have restarted since the offer.
        let ticket = match self.needs_offer(&ticket) {
            true => ticket,
            false => self.as_served(ticket.clone(), ticket.parts),
        };
        let grant = Answer::Granted(self.grant(&ticket, now, MachineChoices::fence(reported)));
        self.end_ticket(id, grant.clone(), now, emitted);
        grant
    }

    fn open_session(
        &mut self,
        command: &Command,
        now: Nanos,
        limits: &Limits,
        reported: Option<&Answer>,
    ) -> Answer {
        let Operation::OpenSession {
            ttl_ms,
            identifier,
            threads,
            grace_ms,
        } = &command.operation
        else {
            panic!("it opens none");
        };
        let mut reasons = Vec::new();
        if self.access != Access::Open {
            reasons.push(Answer::Refused(Refusal::ZoneClosed));
        }
        let same = |session: &Session| session.identifier == identifier;
        if !identifier.is_empty() && self.sessions.iter().any(same) {
            reasons.push(Answer::Refused(Refusal::IdentifierInUse));
        }
        if self.sessions.len() >= limits.sessions {
            let table = Table::Sessions;
            reasons.push(Answer::Refused(Refusal::Quota { what: table }));
        }
        if let Some(answer) = reported_or_first(&reasons, reported) {
            return answer;
        }
        let id = MachineChoices::session(reported);
        let mut session = Session {
            id,
            ttl_ms: *ttl_ms,
            grace_ms: *grace_ms,
            until: now,
            reports: Vec::new(),
            identifier: identifier.clone(),
            threads: *threads,
            taken: Vec::new(),
            done_through: 0,
            answers: Vec::new(),
        };
        session.on_keep_alive(command.command_id, now, self.floor);
        self.sessions.push(session);
        Answer::SessionOpened {
            session: id,
            ttl_ms: *ttl_ms,
        }
    }

    fn close_session(
        &mut self,
        id: SessionId,
        now: Nanos,
        seen: &MachineChoices<'_>,
        emitted: &mut Vec<Event>,
    ) -> Answer {
        if self.session(id).is_none() {
            return Answer::Refused(self.session_gone_refusal(id));
        }
        // The client closes its own session, so its claims are cancelled and its locks released.
        self.end_session(id, &Refusal::Cancelled, None, now, seen, emitted);
        Answer::SessionClosed { session: id }
    }

    /// Ends a session for an operator, without regard to what the client believes.
    fn kill_session(
        &mut self,
        kill: &Kill,
        now: Nanos,
        seen: &MachineChoices<'_>,
        emitted: &mut Vec<Event>,
    ) -> Answer {
        let (id, cause) = (kill.session, kill.cause.clone());
        let Some(session) = self.session(id) else {
            return Answer::Refused(Refusal::NoSuchSession);
        };
        let answer = Answer::Killed {
            session: id,
            identifier: session.identifier.clone(),
            remaining_ms: (session.until - now) / MS,
        };
        self.killed.push(id);
        emitted.push(Event::SessionKilled { session: id, cause });
        let lost = self.end_session(
            id,
            &Refusal::SessionKilled,
            Some(&Loss::Killed),
            now,
            seen,
            emitted,
        );
        emitted.extend(lost);
        answer
    }

    /// Why a session does not exist, as far as that is remembered.
    pub(super) fn session_gone_refusal(&self, id: SessionId) -> Refusal {
        let mut last = self.killed.iter().rev().take(KILLED_SESSIONS_MAX);
        if last.any(|killed| *killed == id) {
            Refusal::SessionKilled
        } else {
            Refusal::SessionGone
        }
    }

    /// Changes the capacity. Holders and offers keep their permits.
    fn resize(&mut self, key: &Key, capacity: u32) -> Answer {
        let Usage::ByPermits(_) = self.usage(key) else {
            return Answer::Refused(Refusal::NoPermits);
        };
        self.set_capacity(key, capacity);
        Answer::Resized { capacity }
    }
}

/// Whether a command is within the limits of docs/reference/bounds.md and of `base/limits.rs`.
pub(super) fn is_within_bounds(command: &Command) -> bool {
    let numbered = match command.client {
        // The client has no answer to this request yet.
        RetryIdentity::Session {
            seq, done_through, ..
        } => done_through < seq && RequestSeq::try_from(seq.get()).is_ok(),
        RetryIdentity::None | RetryIdentity::Key(_) => true,
    };
    let operation = match &command.operation {
        Operation::Acquire(claim) => is_valid_claim(claim, command.client),
        Operation::ReleaseAtLeast { at_least_ms, .. } => *at_least_ms <= TTL_MS_MAX,
        Operation::Renew { ttl_ms, .. } => ttl_ms.is_none_or(is_valid_lease),
        Operation::OpenSession {
            ttl_ms,
            identifier,
            grace_ms,
            ..
        } => {
            let grace = grace_ms.is_none_or(|grace_ms| grace_ms >= GRACE_MS_MIN);
            grace
                && (TTL_MS_MIN..=TTL_MS_MAX).contains(ttl_ms)
                && identifier.len() <= IDENTIFIER_BYTES_MAX
        }
        Operation::Resize { capacity, .. } => is_valid_capacity(*capacity),
        Operation::Convert(convert) => is_valid_conversion(convert),
        Operation::Force(force) => {
            is_valid_cause(&force.cause)
                && force.after_ms.is_none_or(|after| after <= NOTICE_MS_MAX)
        }
        Operation::Kill(kill) => is_valid_cause(&kill.cause),
        Operation::Write(write) => is_valid_write(write),
        Operation::EditTags { edit } => is_valid_edit(edit),
        Operation::TaintPrefix { prefix, .. } => prefix.path_prefix().is_some(),
        // Servers send these without a client.
        Operation::Detach { .. }
        | Operation::CallerLeft { .. }
        | Operation::Unheard { .. }
        | Operation::ExtendOffer { .. }
        | Operation::ExpireOffer { .. } => command.client == RetryIdentity::None,
        Operation::Pass { .. }
        | Operation::SetLimit { .. }
        | Operation::SetRateLimit { .. }
        | Operation::RemoveLimit { .. }
        | Operation::Push { .. }
        | Operation::Complete { .. }
        | Operation::FailAttempt { .. }
        | Operation::ReportFailure { .. }
        | Operation::RetryItem { .. }
        | Operation::DropFailedItem { .. }
        | Operation::CancelBooking { .. }
        | Operation::DropItem { .. }
        | Operation::Release { .. }
        | Operation::Adopt { .. }
        | Operation::Transfer { .. }
        | Operation::Cancel { .. }
        | Operation::SkipWait { .. }
        | Operation::Withdraw { .. }
        | Operation::Confirm { .. }
        | Operation::KeepAlive { .. }
        | Operation::CloseSession { .. }
        | Operation::Configure(_) => true,
    };
    numbered && operation && command.principal.len() <= PRINCIPAL_BYTES_MAX
}

fn is_valid_claim(claim: &Acquire, client: RetryIdentity) -> bool {
    let by_number = |part: &Part| matches!(part.mode, Mode::Permits { .. });
    let modes =
        has_valid_modes(&claim.parts) && !(claim.reentrant && claim.parts.iter().any(by_number));
    let one = claim.any.is_none() || !(claim.reentrant || claim.parts.iter().any(by_number));
    let life = match claim.life {
        Lifetime::Lease { ttl_ms } => is_valid_lease(ttl_ms) && !claim.reentrant,
        Lifetime::Static => !claim.reentrant,
        Lifetime::Fixed { ms } => (TTL_MS_MIN..=FIXED_MS_MAX).contains(&ms) && !claim.reentrant,
        Lifetime::Session => session_of(client).is_some(),
    };
    let times = claim.wait_ms <= WAIT_MS_MAX && claim.delay_ms <= LOCK_DELAY_MS_MAX;
    let named = claim.priority <= PRIORITY_MAX && claim.holder.len() <= HOLDER_BYTES_MAX;
    let count = match claim.any {
        Some(_) => (1..=claim.parts.count()).contains(&claim.wanted_count()),
        None => claim.count.is_none() && claim.search_hash.is_none(),
    };
    modes && one && count && life && times && named
}

fn is_valid_conversion(convert: &Convert) -> bool {
    has_valid_modes(&convert.parts) && convert.wait_ms <= WAIT_MS_MAX
}

fn has_valid_modes(parts: &LockSet) -> bool {
    parts.iter().all(|part| match part.mode {
        Mode::Permits { n, capacity } => is_valid_capacity(capacity) && (1..=capacity).contains(&n),
        _ => true,
    })
}

/// Whether a write changes something and is within the limits.
fn is_valid_write(write: &Write) -> bool {
    let has_content = write.value.is_some() || write.labels.is_some() || write.taints.is_some();
    let value = write.value.as_ref().map_or(0, Bytes::len);
    // Only `TaintPrefix` changes these, since it needs more permission.
    let taints_prefix = write.taints.is_some() && write.key.path_prefix().is_some();
    has_content && !taints_prefix && value <= VALUE_BYTES_MAX
}

/// Whether a command that takes something from a client gives a reason.
fn is_valid_cause(cause: &Cause) -> bool {
    cause.by.len() <= HOLDER_BYTES_MAX && (1..=REASON_BYTES_MAX).contains(&cause.reason.len())
}

fn is_valid_lease(ttl_ms: u64) -> bool {
    (TTL_MS_MIN..=LEASE_MS_MAX).contains(&ttl_ms)
}

fn is_valid_capacity(capacity: u32) -> bool {
    (1..=PERMITS_MAX).contains(&capacity)
}

/// Changes a request so that it is no retry of itself. `None` for commands that are never answered
/// from memory.
pub(crate) fn make_non_retry(operation: &mut Operation, keys: &[Key]) -> Option<()> {
    match operation {
        Operation::Acquire(claim) => {
            claim.parts = LockSet::one(keys[0].clone(), Mode::Null);
            claim.life = Lifetime::Static;
            claim.reentrant = false;
            claim.any = None;
        }
        Operation::Release { key, .. }
        | Operation::ReleaseAtLeast { key, .. }
        | Operation::Adopt { key, .. }
        | Operation::Pass { key, .. } => key.clone_from(&keys[1]),
        Operation::Cancel { ticket }
        | Operation::SkipWait { ticket, .. }
        | Operation::Transfer { to: ticket, .. } => {
            *ticket = TicketId::new(ticket.get() + 1);
        }
        Operation::Withdraw { claim } => *claim = RequestId::new(claim.get() + 1),
        Operation::OpenSession { ttl_ms, .. } => *ttl_ms += 1,
        Operation::CloseSession { session } => *session = SessionId::new(session.get() + 1),
        Operation::Kill(kill) => kill.cause.reason.push('!'),
        Operation::Force(force) => force.cause.reason.push('!'),
        Operation::Convert(convert) => {
            convert.parts = LockSet::one(keys[0].clone(), Mode::ConcurrentWrite);
        }
        Operation::Resize { capacity, .. } => *capacity += 1,
        Operation::Write(write) => write.value = Some(Bytes::from_static(b"other")),
        Operation::EditTags { edit } => {
            let other = Tags::from_text(r#"{old="other"}"#).expect("a label");
            *edit = TagEdit::labels(keys[0].clone(), other);
        }
        Operation::TaintPrefix { prefix, .. } => {
            *prefix = Key::for_path_prefix("other/").expect("a prefix");
        }
        Operation::Renew { .. }
        | Operation::Detach { .. }
        | Operation::Confirm { .. }
        | Operation::ExtendOffer { .. }
        | Operation::ExpireOffer { .. }
        | Operation::CallerLeft { .. }
        | Operation::Unheard { .. }
        | Operation::KeepAlive { .. }
        | Operation::SetLimit { .. }
        | Operation::SetRateLimit { .. }
        | Operation::RemoveLimit { .. }
        | Operation::Push { .. }
        | Operation::Complete { .. }
        | Operation::FailAttempt { .. }
        | Operation::ReportFailure { .. }
        | Operation::RetryItem { .. }
        | Operation::DropFailedItem { .. }
        | Operation::CancelBooking { .. }
        | Operation::DropItem { .. }
        | Operation::Configure(_) => return None,
    }
    Some(())
}

/// The name of an answer, as `event_names` lists it.
pub(crate) fn answer_name(answer: &Answer) -> &'static str {
    match answer {
        Answer::Granted(grant) if grant.replayed => "replayed",
        Answer::Granted(grant) if is_expiring_static(grant) => "granted: static, and expires",
        Answer::Granted(grant) if grant.entered > 1 => "granted: entered again",
        Answer::Granted(_) => "granted",
        Answer::Queued { .. } | Answer::BookingQueued { .. } => "queued",
        Answer::Offered { .. } => "offered",
        Answer::Released { already: true, .. } => "released: already",
        Answer::Released { entered: 0, .. } => "released",
        Answer::Released { .. } => "released: once",
        Answer::Transferred { .. } => "handed on",
        Answer::Renewed {
            revoked_ms: Some(_),
            ..
        } => "renewed: revoked",
        Answer::Renewed {
            remaining_ms: Some(_),
            ..
        } => "renewed: the end stays",
        Answer::Renewed { .. } => "renewed",
        Answer::Cancelled { .. } => "cancelled",
        Answer::SessionOpened { .. } => "opened",
        Answer::KeptAlive { taken, .. } if taken.iter().any(|one| one.remaining_ms > 0) => {
            "kept alive: revoked"
        }
        Answer::KeptAlive { taken, .. } if !taken.is_empty() => "kept alive: taken",
        Answer::KeptAlive { .. } => "kept alive",
        Answer::SessionClosed { .. } => "closed",
        Answer::Resized { .. } => "resized",
        Answer::Written { version } if version.get() == 0 => "written: nothing is left",
        Answer::Written { .. } => "written",
        Answer::TagsEdited { .. } => "edited",
        Answer::Passed { gate } if gate.get() == 0 => "gate taken away",
        Answer::Passed { .. } => "passed",
        Answer::Converted { .. } => "converted",
        Answer::Forced { hard: false, .. } => "revoked",
        Answer::Forced { .. } => "forced",
        Answer::Killed { .. } => "killed",
        Answer::Configured { .. } => "configured",
        Answer::LimitSet { is_new: true } => "limit added",
        Answer::LimitSet { .. } => "limit changed",
        Answer::LimitRemoved { overrides: 0 } => "limit removed",
        Answer::LimitRemoved { .. } => "limit removed with overrides",
        Answer::Pushed { replaced: true, .. } => "item replaced",
        Answer::Pushed { .. } => "item pushed",
        Answer::Completed { .. } => "item done",
        Answer::AttemptFailed { retry_ms: None, .. } => "last attempt failed",
        Answer::AttemptFailed { .. } => "attempt failed",
        Answer::ItemRetried { .. } => "item retried",
        Answer::ItemDropped { .. } => "item dropped",
        Answer::Refused(Refusal::Held { by }) if by.iter().any(|one| one.delay_ms.is_some()) => {
            "refused: held in a lock delay"
        }
        Answer::Refused(refusal) => refusal_name(refusal),
    }
}

fn is_expiring_static(grant: &answer::Grant) -> bool {
    grant.life == Lifetime::Static && grant.remaining_ms.is_some()
}
