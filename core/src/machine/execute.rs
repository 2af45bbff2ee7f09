//! The effect of each command once it is known to be new, and its dry run.

use super::delivery::request_dedup::RequestSource;
use super::lock::claim_plan::{ClaimPlan, ClaimPlanInput};
use super::lock::grant::{ClaimedLock, GrantTerms};
use super::store::records::{
    Grant, GrantOptions, Lock, RequestOutcome, Session, Ticket, TicketAction,
};
use super::store::wait_queue_order::QueueKey;
use super::view::lock_events::LockEventKind;
use super::work_queue::{FailureReport, PushFields};
use super::{LogPosition, Machine};
use crate::base::ids::{Fence, TicketId, ZoneId};
use crate::collections::record_table::Ref;
use crate::protocol::answer::{Answer, Event, Refusal, Table as QuotaTable};
use crate::protocol::command::{
    Acquire, Command, CommandId, Kill, Lifetime, Mode, Operation, RetryIdentity,
};
use crate::protocol::key::Key;
use crate::protocol::lock_set::{LockSet, Part, PerLock};
use alloc::boxed::Box;
use alloc::vec;
use alloc::vec::Vec;
use dry_run::DryRun;

pub(super) mod config_change;
pub(super) mod cost_estimate;
pub(super) mod dry_run;
pub(super) mod indirect_claims;
pub(super) mod level_upgrade;

impl Machine {
    /// Applies a command. The outcome is what retries are answered from, if that is more than the
    /// answer itself.
    #[expect(clippy::too_many_lines, reason = "one arm for each command")]
    pub(super) fn execute_operation(
        &mut self,
        origin: LogPosition,
        command: &Command,
        from: RequestSource,
        events: &mut Vec<Event>,
    ) -> (Answer, Option<RequestOutcome>) {
        let zone = command.zone;
        let refused = |refusal| (Answer::Refused(refusal), None);
        let answer = match &command.operation {
            Operation::Acquire(acquire) => {
                let open = self.narrow_any_of_claim((zone, &command.principal), acquire);
                let done = open
                    .and_then(|open| self.execute_acquire(origin, command, &open, from, events));
                return done.unwrap_or_else(refused);
            }
            Operation::Convert(convert) => {
                let done = self.convert_grant((origin, zone), convert, from, events);
                return done.unwrap_or_else(refused);
            }
            Operation::Release { key, fence, all } => {
                self.execute_release(zone, key, *fence, *all, from, events)
            }
            Operation::Transfer { key, fence, to } => {
                self.transfer_grant(zone, key, *fence, *to, events)
            }
            Operation::Cancel { ticket } => self.cancel_ticket(zone, *ticket, from, events),
            Operation::Confirm { ticket } => {
                self.confirm_offer((zone, *ticket), command.command_id, events)
            }
            Operation::CallerLeft {
                ticket,
                last,
                returns,
            } => {
                let mut id = command.command_id;
                id.seq = *last;
                self.on_caller_left((zone, *ticket), id, *returns, events)
            }
            Operation::Unheard(undelivered) => {
                self.on_grant_undelivered(zone, *undelivered, command.command_id)
            }
            Operation::OpenSession {
                ttl_ms,
                identifier,
                threads,
                grace_ms,
            } => {
                let lives = (*threads, *grace_ms);
                self.open_session((origin, command), *ttl_ms, identifier, lives, events)
            }
            Operation::Detach { session } => {
                self.on_session_disconnected(zone, *session, command.command_id)
            }
            Operation::CloseSession { session } => self.close_session(zone, *session, events),
            Operation::Resize { key, capacity } => {
                self.set_permit_capacity(zone, key, *capacity, events)
            }
            Operation::Force(force) => self.force_release_or_revoke(command, force, events),
            Operation::Kill(kill) => self.kill_session(command, kill, events),
            Operation::Write(write) => self.write_metadata(origin, command, write, events),
            Operation::Pass { key, fence } => self.check_and_raise_fence_gate(zone, key, *fence),
            Operation::SetLimit { name, group, max } => {
                self.set_limit(zone, name, group, *max, events)
            }
            Operation::RemoveLimit { name } => self.remove_limit(zone, name, events),
            push @ Operation::Push { .. } => {
                self.push_item((origin, zone), PushFields::from_operation(push), events)
            }
            Operation::Complete { key, fence } => {
                self.complete_or_fail_item(zone, key, *fence, None, events)
            }
            Operation::FailAttempt { key, fence } | Operation::ReportFailure { key, fence, .. } => {
                let failure = FailureReport::from_operation(&command.operation);
                self.complete_or_fail_item(zone, key, *fence, Some(failure), events)
            }
            Operation::RetryItem { queue, item } => {
                self.retry_item((origin, zone), (queue, *item), events)
            }
            Operation::DropItem { queue, item } => self.drop_item(zone, (queue, *item), events),
            Operation::DropFailedItem { queue, item } => {
                self.drop_failed_item(zone, (queue, *item), events)
            }
            Operation::Renew { .. } | Operation::KeepAlive { .. } => panic!("renewals go first"),
            Operation::Configure(_) => panic!("a change of the configuration asks for no lock"),
        };
        answer.map_or_else(refused, |answer| (answer, None))
    }

    /// What would become of a command. Each arm calls the function by which
    /// [`Self::execute_operation`] decides.
    #[expect(clippy::too_many_lines, reason = "one arm for each command")]
    pub(super) fn dry_run_operation(&self, command: &Command) -> Result<DryRun, Refusal> {
        let zone = command.zone;
        let session = self.requesting_session(command)?;
        let origin = LogPosition::first_after(self.applied);
        let ends = match &command.operation {
            Operation::Acquire(acquire) => {
                let acquire = self.narrow_any_of_claim((zone, &command.principal), acquire)?;
                self.check_value_quota(zone, &acquire.parts)?;
                return self.dry_run_claim(command, &acquire, session);
            }
            Operation::Convert(convert) => return self.dry_run_conversion(zone, convert, session),
            Operation::Release { key, fence, all } => {
                let is_known = command.client != RetryIdentity::None;
                match self.plan_release(zone, key, *fence, *all, is_known)? {
                    ReleasePlan::Grant(at) => vec![at],
                    ReleasePlan::Reentry(_) | ReleasePlan::AlreadyEnded(_) => vec![],
                }
            }
            Operation::Transfer { key, fence, to } => {
                vec![self.plan_transfer(zone, key, *fence, *to)?.0]
            }
            Operation::Force(force) => vec![self.plan_force_release(zone, force)?.0],
            Operation::Kill(Kill { session, .. }) => {
                let found = self.find_live_session(zone, *session);
                self.sample_session_grants(found.ok_or(Refusal::NoSuchSession)?)
            }
            Operation::CloseSession { session } => {
                self.sample_session_grants(self.require_live_session(zone, *session)?)
            }
            Operation::KeepAlive { session } => {
                no_grants_lost(self.require_live_session(zone, *session)?)
            }
            Operation::Renew { key, fence, .. } => {
                no_grants_lost(self.plan_renewal(zone, key, *fence)?)
            }
            Operation::Cancel { ticket } => {
                no_grants_lost(self.require_cancellable_ticket(zone, *ticket, session)?)
            }
            Operation::OpenSession { identifier, .. } => {
                no_grants_lost(self.plan_open_session(command, identifier)?)
            }
            Operation::Resize { key, .. } => no_grants_lost(self.require_permit_lock(zone, key)?),
            Operation::Write(write) => {
                no_grants_lost(self.plan_metadata_write(origin, zone, write)?)
            }
            Operation::Pass { key, fence } => {
                no_grants_lost(self.plan_fence_gate_update(zone, key, *fence)?)
            }
            Operation::SetLimit { name, group, max } => {
                no_grants_lost(self.plan_set_limit(zone, name, group, *max)?)
            }
            Operation::RemoveLimit { name } => no_grants_lost(self.require_limit(zone, name)?),
            push @ Operation::Push { .. } => {
                no_grants_lost(self.plan_push((origin, zone), PushFields::from_operation(push))?)
            }
            Operation::Complete { key, fence }
            | Operation::FailAttempt { key, fence }
            | Operation::ReportFailure { key, fence, .. } => {
                vec![self.plan_item_report(zone, key, *fence)?.0]
            }
            Operation::RetryItem { queue, item } | Operation::DropItem { queue, item } => {
                no_grants_lost(self.require_idle_item(zone, queue, *item)?)
            }
            Operation::DropFailedItem { queue, item } => {
                no_grants_lost(self.require_failed_item(zone, queue, *item)?)
            }
            Operation::Configure(change) => {
                no_grants_lost(self.plan_config_change(origin, command, change)?)
            }
            Operation::Confirm { .. }
            | Operation::Detach { .. }
            | Operation::CallerLeft { .. }
            | Operation::Unheard { .. } => {
                let reason = "only servers send this command, so it can't be explained";
                return Err(Refusal::Invalid { what: reason });
            }
        };
        let blocker = |at| self.grant_as_blocker(at, &self.held_lock_set(at));
        let ends = ends.into_iter().map(blocker).collect();
        Ok(DryRun::Do { ends })
    }

    fn execute_acquire(
        &mut self,
        origin: LogPosition,
        command: &Command,
        acquire: &Acquire,
        from: RequestSource,
        events: &mut Vec<Event>,
    ) -> Result<(Answer, Option<RequestOutcome>), Refusal> {
        self.check_value_quota(command.zone, &acquire.parts)?;
        if acquire.parts.indirect().is_some() {
            return self.grant_or_queue_indirect_claim(origin, command, acquire, from);
        }
        let (zone, session) = (command.zone, from.session());
        let found = self.refresh_and_find_locks(zone, &acquire.parts, events);
        let delay_ms = u16::try_from(acquire.delay_ms).unwrap_or(u16::MAX);
        if let Some(entered) = self.plan_reentry(session, &found, acquire) {
            let grant = entered?;
            self.reenter_grant(grant, delay_ms);
            return Ok(self.granted_answer(grant, self.held_lock_set(grant)));
        }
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
            return self.execute_acquire(
                origin,
                command,
                &acquire.narrowed_to(parts),
                from,
                events,
            );
        }
        let options = self.grant_options_for(command, acquire, holder);
        let claimed = found.into_iter().zip(acquire.parts.iter());
        let claimed = claimed
            .map(|(at, part)| ClaimedLock::new(self.ensure_lock_record(zone, at, part), part.mode));
        let claimed: PerLock<ClaimedLock> = claimed.collect();
        if plan == ClaimPlan::Wait {
            let (ticket, action) = ((origin.ticket_id(), zone), TicketAction::Acquire(options));
            return Ok(self.enqueue_claim(&claimed, ticket, acquire.wait_ms, action, from));
        }
        let grant = self.grant_without_waiting(&claimed, options, (command, from));
        let granted = self.granted_answer(grant, acquire.parts.without_value());
        if acquire.reentrant {
            claimed
                .iter()
                .for_each(|it| self.defer_queue_if_next_reenters(it.lock));
        }
        Ok(granted)
    }

    /// What a claim that is not refused asks for, except its locks.
    pub(super) fn grant_options_for(
        &mut self,
        command: &Command,
        acquire: &Acquire,
        holder: Box<[u8]>,
    ) -> GrantOptions {
        GrantOptions {
            lifetime: acquire.life,
            holder,
            reentrant: acquire.reentrant,
            delay_ms: u16::try_from(acquire.delay_ms).unwrap_or(u16::MAX),
            priority: acquire.priority,
            any: acquire.any.is_some(),
            requested: None,
            value: acquire.parts.value().map(|value| (**value).into()),
            user: self.ensure_user_record(command),
        }
    }

    /// Grants locks to a claim that did not wait.
    pub(super) fn grant_without_waiting(
        &mut self,
        claimed: &[ClaimedLock],
        options: GrantOptions,
        (command, from): (&Command, RequestSource),
    ) -> Ref<Grant> {
        let terms = GrantTerms {
            zone: command.zone,
            deadline: None,
            session: from.session(),
            request: from.keyed_request(),
            answered: self.immediate_grant_requests(options.lifetime, from, command.command_id),
            is_reserved: false,
            options,
        };
        self.create_grant(claimed, terms)
    }

    /// The answer to a claim that gets this grant at once, and the outcome for its retries.
    pub(super) fn granted_answer(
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

    /// The lock of a part. The first claim for a lock decides how it is shared.
    pub(super) fn ensure_lock_record(
        &mut self,
        zone: ZoneId,
        found: Option<Ref<Lock>>,
        part: &Part,
    ) -> Ref<Lock> {
        // While locks are woken, an unused one may still know how it was shared.
        if let Some(unused) = found.filter(|at| !self.queues.is_held_or_awaited(self.locks.at(*at)))
        {
            self.locks.remove_holder_counts(unused);
        }
        let at = found.unwrap_or_else(|| self.locks.insert(zone, part.key.as_bytes()));
        if let Mode::Permits { capacity, .. } = part.mode
            && self.locks.capacity(self.locks.at(at)).is_none()
        {
            self.locks.set_capacity(at, capacity);
        }
        at
    }

    /// Refuses a claim if the lock, as it is used at the moment, is shared in another way.
    pub(super) fn check_sharing_kind(&self, lock: Ref<Lock>, mode: Mode) -> Result<(), Refusal> {
        let lock = self.locks.at(lock);
        if !self.queues.is_held_or_awaited(lock) {
            return Ok(());
        }
        match (self.locks.capacity(lock), mode) {
            (Some(now), Mode::Permits { capacity, .. }) if now == capacity => Ok(()),
            (Some(capacity), _) => Err(Refusal::HasCapacity { capacity }),
            (None, Mode::Permits { .. }) => Err(Refusal::NoPermits),
            (
                None,
                Mode::Exclusive
                | Mode::Shared
                | Mode::Null
                | Mode::ConcurrentRead
                | Mode::ConcurrentWrite
                | Mode::ProtectedWrite,
            ) => Ok(()),
        }
    }

    /// Changes the number of permits of a lock.
    fn set_permit_capacity(
        &mut self,
        zone: ZoneId,
        key: &Key,
        capacity: u32,
        events: &mut Vec<Event>,
    ) -> Result<Answer, Refusal> {
        self.refresh_and_find_lock(zone, key, events);
        let at = self.require_permit_lock(zone, key)?;
        self.locks.set_capacity(at, capacity);
        self.budget.allow_at_least_one_lock();
        self.marked_locks.push_back(at);
        self.serve_marked_locks(false, events);
        Ok(Answer::Resized { capacity })
    }

    /// A lock that is in use and shared by permits.
    pub(super) fn require_permit_lock(
        &self,
        zone: ZoneId,
        key: &Key,
    ) -> Result<Ref<Lock>, Refusal> {
        let found = self.locks.find(zone, key.as_bytes());
        let by_permits = found.filter(|at| self.locks.capacity(self.locks.at(*at)).is_some());
        by_permits.ok_or(Refusal::NoPermits)
    }

    /// The locks of a claim, after their expired claims were removed. `None` for a lock that is
    /// free and not waited for.
    pub(super) fn refresh_and_find_locks(
        &mut self,
        zone: ZoneId,
        parts: &LockSet,
        events: &mut Vec<Event>,
    ) -> PerLock<Option<Ref<Lock>>> {
        let settle = |part: &Part| self.refresh_and_find_lock(zone, &part.key, events);
        let mut found: PerLock<Option<Ref<Lock>>> = parts.iter().map(settle).collect();
        // Updating one lock may have removed the record of another.
        for at in &mut found {
            *at = at.filter(|at| self.locks.try_at(*at).is_some());
        }
        found
    }

    pub(super) fn exceeded_zone_limit(
        &self,
        zone: ZoneId,
        keys: usize,
        free: bool,
    ) -> Option<QuotaTable> {
        let quota = self.shared.quota(zone);
        self.zones.get(&zone)?;
        let waiting = self.queues.awaited_lock_count_in(zone) + keys;
        if self.grants.held_lock_count_in(zone) + waiting
            > min_of_limit_and_quota(self.limits.locks, quota.locks)
        {
            return Some(QuotaTable::Locks);
        }
        let tickets_max = min_of_limit_and_quota(self.limits.tickets, quota.tickets);
        (!free && waiting > tickets_max).then_some(QuotaTable::Tickets)
    }

    /// The holder's name to store. It is the name in the claim, the identifier of the session, the
    /// authenticated user, or the session's number, whichever comes first. It is empty if the grant
    /// lives with a session that has an identifier.
    pub(super) fn holder_name_to_store(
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

    fn execute_release(
        &mut self,
        zone: ZoneId,
        key: &Key,
        fence: Fence,
        all: bool,
        from: RequestSource,
        events: &mut Vec<Event>,
    ) -> Result<Answer, Refusal> {
        let is_known = !matches!(from, RequestSource::Anonymous);
        let released = self.plan_release(zone, key, fence, all, is_known)?;
        let (already, entered) = match released {
            ReleasePlan::AlreadyEnded(None) => (true, 0),
            ReleasePlan::AlreadyEnded(Some(dead)) => {
                self.budget.allow_at_least_one_lock();
                self.end_grant_as_lost(dead, events);
                self.serve_marked_locks(false, events);
                (true, 0)
            }
            ReleasePlan::Reentry(at) => {
                self.grants.update(at, |grant| grant.entered -= 1);
                (false, self.grants.at(at).entered)
            }
            ReleasePlan::Grant(at) => {
                self.budget.allow_at_least_one_lock();
                self.remove_taken_grant_record(at);
                self.record_grant_event(at, LockEventKind::Released, None);
                self.end_grant(at, events);
                self.serve_marked_locks(false, events);
                (false, 0)
            }
        };
        Ok(Answer::Released {
            fence,
            already,
            entered: entered.into(),
        })
    }

    /// What a release would end, without changing anything.
    pub(super) fn plan_release(
        &self,
        zone: ZoneId,
        key: &Key,
        fence: Fence,
        all: bool,
        is_known: bool,
    ) -> Result<ReleasePlan, Refusal> {
        let highest = self.zones.get(&zone).map(|zone| zone.fence);
        if fence > highest.unwrap_or_default() {
            return Err(Refusal::NotHeld);
        }
        let found = self.find_grant(zone, key.as_bytes(), fence);
        let Some(at) = found.filter(|at| self.is_grant_alive(self.grants.at(*at))) else {
            return Ok(ReleasePlan::AlreadyEnded(found));
        };
        if self.grants.at(at).entered <= 1 || all {
            return Ok(ReleasePlan::Grant(at));
        }
        if !is_known {
            return Err(Refusal::Invalid {
                what: "a retry of a release that counts down must be known as one",
            });
        }
        Ok(ReleasePlan::Reentry(at))
    }

    fn cancel_ticket(
        &mut self,
        zone: ZoneId,
        id: TicketId,
        from: RequestSource,
        events: &mut Vec<Event>,
    ) -> Result<Answer, Refusal> {
        if let Some(at) = self.tickets.find(zone, &id) {
            self.refresh_and_check_waiting(at, events);
        }
        let at = self.require_cancellable_ticket(zone, id, from.session())?;
        self.refuse_ticket(at, Refusal::Cancelled, events);
        self.budget.allow_at_least_one_lock();
        self.serve_marked_locks(false, events);
        Ok(Answer::Cancelled { ticket: id })
    }

    /// A waiting ticket. Only a session itself can cancel its tickets.
    pub(super) fn require_cancellable_ticket(
        &self,
        zone: ZoneId,
        id: TicketId,
        session: Option<Ref<Session>>,
    ) -> Result<Ref<Ticket>, Refusal> {
        let found = self.tickets.find(zone, &id);
        let own = found.filter(|at| {
            let ticket = self.tickets.at(*at);
            let owner = ticket.session();
            self.is_ticket_alive(ticket) && (owner.is_none() || owner == session)
        });
        own.ok_or(Refusal::NoSuchTicket)
    }

    fn confirm_offer(
        &mut self,
        (zone, id): (ZoneId, TicketId),
        command_id: CommandId,
        events: &mut Vec<Event>,
    ) -> Result<Answer, Refusal> {
        let waiting = self.on_waiter_confirmed((zone, id), command_id, events);
        let at = waiting.ok_or(Refusal::NoSuchTicket)?;
        let ticket = self.tickets.at(at);
        if ticket.offered && !ticket.has_caller_at(command_id.node) {
            return Ok(Answer::Offered { ticket: id }); // its client left since
        }
        if ticket.offered {
            let answer = self.grant_ticket(at, events);
            self.serve_marked_locks(false, events);
            return Ok(answer);
        }
        Ok(self.queued_answer(ticket))
    }
}

/// What a release ends.
#[derive(Clone, Copy, Debug)]
pub(super) enum ReleasePlan {
    /// Nothing, because the grant had already ended. Its record may still exist.
    AlreadyEnded(Option<Ref<Grant>>),
    /// One entry of a re-entrant grant.
    Reentry(Ref<Grant>),
    Grant(Ref<Grant>),
}

pub(super) fn min_of_limit_and_quota(limit: usize, quota: Option<u64>) -> usize {
    let quota = quota.and_then(|quota| usize::try_from(quota).ok());
    quota.map_or(limit, |quota| quota.min(limit))
}

/// No holder would lose a lock.
fn no_grants_lost<T>(_: T) -> Vec<Ref<Grant>> {
    vec![]
}
