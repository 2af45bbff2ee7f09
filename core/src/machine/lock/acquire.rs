//! Applies a claim for locks: grants it at once, or puts it into the wait queues.

use super::claim_plan::{ClaimPlan, ClaimPlanInput};
use super::grant::{ClaimedLock, GrantTerms};
use crate::base::collections::record_table::Ref;
use crate::machine::delivery::booking::{BookingName, BookingState};
use crate::machine::delivery::request_dedup::RequestSource;
use crate::machine::store::records::{Grant, GrantOptions, RequestOutcome, Session, TicketAction};
use crate::machine::store::wait_queue_order::QueueKey;
use crate::machine::{LogPosition, Machine};
use crate::protocol::answer::{Answer, Refusal};
use crate::protocol::command::{Acquire, Command, Lifetime};
use crate::protocol::lock_set::{LockSet, PerLock};
use alloc::boxed::Box;

impl Machine {
    pub(in crate::machine) fn execute_claim(
        &mut self,
        origin: LogPosition,
        command: &Command,
        acquire: &Acquire,
        from: RequestSource,
    ) -> Result<(Answer, Option<RequestOutcome>), Refusal> {
        let zone = command.zone;
        self.check_booking_is_new(command)?;
        let mut visits = self.limits.deadlock_visits;
        let fresh = self.refresh_candidates(origin, command, acquire, &mut visits);
        self.spend_deadlock_visits(visits);
        let acquire = &*fresh?;
        let open = self.narrow_any_of_claim(zone, &command.principal, acquire);
        let done = open.and_then(|open| self.execute_acquire(origin, command, &open, from));
        match &done {
            Ok((_, Some(RequestOutcome::Waiting(ticket)))) => {
                self.record_tolerations(*ticket, acquire);
                if acquire.pool.is_some() {
                    self.apply_taints_to_ticket(*ticket);
                }
            }
            Err(Refusal::Held { .. }) if self.may_device_become_free(zone, acquire) => {
                return Err(Refusal::Outdated);
            }
            Err(refusal) => self.count_refused_claim(command, acquire, from, refusal),
            Ok(_) => {}
        }
        if done.is_ok()
            && let Some(name) = BookingName::of(command)
            && let Some(request) = from.keyed_request()
        {
            self.requests.set_booking(request, name);
        }
        done
    }

    fn execute_acquire(
        &mut self,
        origin: LogPosition,
        command: &Command,
        acquire: &Acquire,
        from: RequestSource,
    ) -> Result<(Answer, Option<RequestOutcome>), Refusal> {
        self.check_value_quota(command.zone, acquire)?;
        if acquire.parts.indirect().is_some() {
            self.check_overtakes_no_returning_claim(command.zone, &acquire.parts)?;
            return self.grant_or_queue_indirect_claim(origin, command, acquire, from);
        }
        let zone = command.zone;
        let session = from.session();
        let found = self.refresh_and_find_locks(zone, &acquire.parts);
        let delay_ms = u16::try_from(acquire.delay_ms).unwrap_or(u16::MAX);
        if let Some(entered) = self.plan_reentry(session, &found, acquire) {
            let grant = entered?;
            self.reenter_grant(grant, delay_ms);
            return Ok(self.granted_answer(grant, self.held_lock_set(grant)));
        }
        self.check_overtakes_no_returning_claim(zone, &acquire.parts)?;
        let queue_key = QueueKey::for_claim(self.stamp, acquire.priority, origin.ticket_id());
        let holder = self.holder_name_to_store(command, acquire, session);
        let claim = ClaimPlanInput {
            zone,
            acquire,
            found: &found,
            queue_key,
            session,
            name: self.holder_or_session_name(&holder, session),
            user: &command.principal,
        };
        let mut visits = self.limits.deadlock_visits;
        let plan = self.plan_claim(&claim, &mut visits);
        self.spend_deadlock_visits(visits);
        let plan = plan?;
        if let ClaimPlan::OneOf(parts) = plan {
            return self.execute_acquire(origin, command, &acquire.narrowed_to(parts), from);
        }
        let options = self.grant_options_for(command, acquire, holder);
        let claimed = found.into_iter().zip(acquire.parts.iter());
        let claimed = claimed
            .map(|(at, part)| ClaimedLock::new(self.ensure_lock_record(zone, at, part), part.mode));
        let claimed: PerLock<ClaimedLock> = claimed.collect();
        if plan == ClaimPlan::Wait {
            let action = TicketAction::Acquire(options);
            return Ok(self.enqueue_claim(
                &claimed,
                origin.ticket_id(),
                zone,
                acquire.wait_ms,
                action,
                from,
            ));
        }
        let grant = self.grant_without_waiting(&claimed, options, command, from);
        let granted = self.granted_answer(grant, acquire.parts.clone());
        if acquire.reentrant {
            claimed
                .iter()
                .for_each(|claimed| self.defer_queue_if_next_reenters(claimed.lock));
        }
        Ok(granted)
    }

    /// What a claim that is not refused asks for, except its locks.
    pub(in crate::machine) fn grant_options_for(
        &mut self,
        command: &Command,
        acquire: &Acquire,
        holder: Box<[u8]>,
    ) -> GrantOptions {
        GrantOptions {
            lifetime: acquire.life,
            holder,
            owner: acquire.owner.as_deref().unwrap_or_default().into(),
            reentrant: acquire.reentrant,
            delay_ms: u16::try_from(acquire.delay_ms).unwrap_or(u16::MAX),
            priority: acquire.priority,
            any: acquire.any.is_some(),
            any_count: acquire.count,
            requested: None,
            value: acquire.value.as_deref().map(Box::from),
            user: self.ensure_user_record(command),
            pool: self.pool_terms_for(command, acquire),
            booking: acquire
                .detached
                .then_some(BookingState::Waiting(acquire.trust_rule)),
        }
    }

    /// Grants locks to a claim that did not wait.
    pub(in crate::machine) fn grant_without_waiting(
        &mut self,
        claimed: &[ClaimedLock],
        options: GrantOptions,
        command: &Command,
        from: RequestSource,
    ) -> Ref<Grant> {
        let terms = GrantTerms {
            zone: command.zone,
            deadline: None,
            session: from.session(),
            request: from.keyed_request(),
            answered: self.immediate_grant_requests(&options, from, command.command_id),
            is_reserved: false,
            options,
        };
        self.create_grant(claimed, terms)
    }

    /// The answer to a claim that gets this grant at once, and the outcome for its retries.
    pub(in crate::machine) fn granted_answer(
        &self,
        at: Ref<Grant>,
        parts: LockSet,
    ) -> (Answer, Option<RequestOutcome>) {
        let grant = self.describe_grant(at, parts, false);
        let fence = grant.fence;
        (
            Answer::Granted(grant),
            Some(RequestOutcome::Granted { fence }),
        )
    }

    /// The holder's name to store. It is the name in the claim, the identifier of the session, the
    /// authenticated user, or the session's number, whichever comes first. It is empty if the grant
    /// lives with a session that has an identifier.
    pub(in crate::machine) fn holder_name_to_store(
        &self,
        command: &Command,
        acquire: &Acquire,
        session: Option<Ref<Session>>,
    ) -> Box<[u8]> {
        if !acquire.holder.is_empty() {
            return Box::from(&*acquire.holder);
        }
        let identifier = self.holder_or_session_name(&[], session);
        if !identifier.is_empty() {
            let has_it = acquire.life == Lifetime::Session;
            return Box::from(if has_it { &[] } else { identifier });
        }
        match session.filter(|_| command.principal.is_empty()) {
            Some(session) => {
                let number = self.sessions.at(session).id.hex_digits();
                [b"session ".as_slice(), &number].concat().into()
            }
            None => Box::from(&*command.principal),
        }
    }
}
