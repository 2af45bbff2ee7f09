//! The effect of each command once it is known to be new, and its dry run.

use super::answer::{Answer, Event, Refusal, Table as Limited};
use super::command::{Acquire, Client, Command, CommandId, Kill, Life, Mode, Operation};
use super::dedup::RequestSource;
use super::dry_run::DryRun;
use super::history::What;
use super::hold::{Terms, Wanted};
use super::holder_counts::PackedMode;
use super::key::Key;
use super::list::Link;
use super::parts::{Part, Parts};
use super::plan::{Asked, Judged};
use super::queue_key::QueueKey;
use super::state::{Grant, Lock, Outcome, Requester, Session, Ticket, TicketAction, User};
use super::table::Ref;
use super::{Machine, Origin};
use crate::ids::{Fence, TicketId, ZoneId};
use alloc::borrow::Cow;
use alloc::format;
use alloc::vec;
use alloc::vec::Vec;

impl Machine {
    /// Applies a command. The outcome is what retries are answered from, if that is more than the
    /// answer itself.
    pub(super) fn operate(
        &mut self,
        origin: Origin,
        command: &Command,
        from: RequestSource,
        events: &mut Vec<Event>,
    ) -> (Answer, Option<Outcome>) {
        let zone = command.zone;
        let answer = match &command.operation {
            Operation::Acquire(acquire) => {
                return match self.choice_of((zone, &command.principal), acquire) {
                    Ok(open) => self.acquire(origin, command, &open, from, events),
                    Err(refusal) => (Answer::Refused(refusal), None),
                };
            }
            Operation::Convert(convert) => {
                return self.convert((origin, zone), convert, from, events);
            }
            Operation::Release { key, fence, all } => {
                self.release((zone, key, *fence), *all, from, events)
            }
            Operation::Transfer { key, fence, to } => {
                self.transfer((zone, key, *fence), *to, events)
            }
            Operation::Cancel { ticket } => self.cancel(zone, *ticket, from, events),
            Operation::Confirm { ticket } => {
                self.confirm((zone, *ticket), command.command_id, events)
            }
            Operation::CallerLeft {
                ticket,
                last,
                returns,
            } => {
                let last = CommandId {
                    seq: *last,
                    ..command.command_id
                };
                self.caller_left((zone, *ticket), last, *returns, events)
            }
            Operation::Unheard(unheard) => self.unheard(zone, *unheard, command.command_id),
            Operation::OpenSession {
                ttl_ms,
                identifier,
                threads,
                grace_ms,
            } => {
                let lives = (*threads, *grace_ms);
                self.open_session((origin, command), *ttl_ms, identifier, lives, events)
            }
            Operation::Detach { session } => self.detach(zone, *session, command.command_id),
            Operation::CloseSession { session } => self.close_session(zone, *session, events),
            Operation::Resize { key, capacity } => self.resize(zone, key, *capacity, events),
            Operation::Force(force) => self.force(command, force, events),
            Operation::Kill(kill) => self.kill(command, kill, events),
            Operation::Write(write) => self.write(origin, command, write),
            Operation::Pass { key, fence } => self.pass_gate(zone, key, *fence),
            Operation::Renew { .. } | Operation::KeepAlive { .. } => {
                panic!("renewals go before the clock")
            }
            Operation::Configure(_) => panic!("a change of the configuration asks for no lock"),
        };
        (answer, None)
    }

    /// What would become of a command. Each arm calls the function by which [`Self::operate`] decides.
    pub(super) fn foresee(&self, command: &Command) -> Result<DryRun, Refusal> {
        let zone = command.zone;
        let session = self.session_that_asks(command)?;
        let origin = Origin::after(self.applied);
        let ends = match &command.operation {
            Operation::Acquire(acquire) => {
                let acquire = self.choice_of((zone, &command.principal), acquire)?;
                return self.foresee_claim(command, &acquire, session);
            }
            Operation::Convert(convert) => return self.foresee_conversion(zone, convert, session),
            Operation::Release { key, fence, all } => {
                let is_known = command.client != Client::None;
                match self.judge_release((zone, key, *fence), *all, is_known)? {
                    Released::Grant(at) => vec![at],
                    Released::Entry(_) | Released::Already(_) => vec![],
                }
            }
            Operation::Transfer { key, fence, to } => {
                vec![self.next_by_wish((zone, key, *fence), *to)?.0]
            }
            Operation::Force(force) => vec![self.judge_force(zone, force)?.0],
            Operation::Kill(Kill { session, .. }) => {
                let found = self.session_of(zone, *session);
                self.ended_with(found.ok_or(Refusal::NoSuchSession)?)
            }
            Operation::CloseSession { session } => {
                self.ended_with(self.living_session(zone, *session)?)
            }
            Operation::KeepAlive { session } => none(self.living_session(zone, *session)?),
            Operation::Renew { key, fence, .. } => none(self.judge_renewal(zone, key, *fence)?),
            Operation::Cancel { ticket } => none(self.ticket_to_cancel(zone, *ticket, session)?),
            Operation::OpenSession { identifier, .. } => {
                none(self.judge_session(command, identifier)?)
            }
            Operation::Resize { key, .. } => none(self.lock_with_permits(zone, key)?),
            Operation::Write(write) => none(self.judge_write(origin, zone, write)?),
            Operation::Pass { key, fence } => none(self.judge_pass(zone, key, *fence)?),
            Operation::Configure(change) => none(self.judge_change(origin, command, change)?),
            Operation::Confirm { .. }
            | Operation::Detach { .. }
            | Operation::CallerLeft { .. }
            | Operation::Unheard { .. } => {
                let what = "only servers send this command, so it can't be explained";
                return Err(Refusal::Invalid { what });
            }
        };
        let ends = ends
            .into_iter()
            .map(|at| self.as_blocker(at, &self.parts_held(at)));
        Ok(DryRun::Do {
            ends: ends.collect(),
        })
    }

    fn acquire(
        &mut self,
        origin: Origin,
        command: &Command,
        acquire: &Acquire,
        from: RequestSource,
        events: &mut Vec<Event>,
    ) -> (Answer, Option<Outcome>) {
        let zone = command.zone;
        let found = self.look(zone, &acquire.parts, events);
        if acquire.reentrant
            && let Some(again) = self.reenter(&found, acquire, from)
        {
            return again;
        }
        let queue_key = QueueKey::of_claim(self.stamp, acquire.priority, origin.ticket());
        let session = from.session();
        let name = self.holder_to_keep(command, acquire, session);
        let claim = Asked {
            zone,
            acquire,
            found: &found,
            queue_key,
            session,
            name: self.name(&name, session),
            user: &command.principal,
        };
        let mut visits = self.limits.deadlock_visits;
        let judged = self.judge(&claim, &mut visits);
        self.spend_visits(visits);
        let free = match judged {
            Err(refusal) => return (Answer::Refused(refusal), None),
            Ok(Judged::One(parts)) => {
                let one = acquire.of_one(parts);
                return self.acquire(origin, command, &one, from, events);
            }
            Ok(judged) => judged == Judged::Free,
        };
        let user = self.user_for(command);
        let terms = self.terms((command, user), acquire, from);
        let wanted = found.into_iter().zip(acquire.parts.iter());
        let wanted: Vec<Wanted> = wanted
            .map(|(found, part)| Wanted {
                lock: self.lock_for(zone, found, part),
                packed_mode: PackedMode::of(part.mode),
                old: None,
            })
            .collect();
        if free {
            let grant = self.grant(&wanted, terms);
            let fence = self.grants.at(grant).fence;
            let answer = Answer::Granted(self.describe(grant, acquire.parts.clone(), false));
            if acquire.reentrant {
                wanted
                    .iter()
                    .for_each(|wanted| self.let_in_next(wanted.lock));
            }
            return (answer, Some(Outcome::Granted { fence }));
        }
        let action = TicketAction::Take {
            life: terms.life,
            holder: terms.holder,
            reentrant: terms.reentrant,
            delay_ms: terms.delay_ms,
            priority: acquire.priority,
            any: acquire.any.is_some(),
            user,
        };
        let ticket = (origin.ticket(), zone);
        self.join_queue_for(&wanted, ticket, acquire.wait_ms, action, from)
    }

    /// Adds a claim to its queues, and answers with its position.
    pub(super) fn join_queue_for(
        &mut self,
        wanted: &[Wanted],
        ticket: (TicketId, ZoneId),
        wait_ms: u64,
        action: TicketAction,
        from: RequestSource,
    ) -> (Answer, Option<Outcome>) {
        let requester = |at| requester_of(from, at);
        let at = self.enqueue(wanted, ticket, wait_ms, action, requester);
        let ticket = self.tickets.at(at);
        let answer = Answer::Queued {
            ticket: ticket.id,
            position: self.position(ticket),
        };
        (answer, Some(Outcome::Waits(at)))
    }

    /// The lock of a part. The first claim for a lock decides how it is shared.
    fn lock_for(&mut self, zone: ZoneId, found: Option<Ref<Lock>>, part: &Part) -> Ref<Lock> {
        let at = found.unwrap_or_else(|| self.locks.insert(zone, part.key.as_bytes()));
        if let Mode::Permits { capacity, .. } = part.mode
            && self.locks.capacity(self.locks.at(at)).is_none()
        {
            self.locks.set_capacity(at, capacity);
        }
        at
    }

    /// Refuses a claim if the lock, as it is used at the moment, is shared in another way.
    pub(super) fn is_shared_otherwise(&self, lock: &Lock, mode: Mode) -> Option<Refusal> {
        if !self.queues.is_used(lock) {
            return None;
        }
        match (self.locks.capacity(lock), mode) {
            (Some(now), Mode::Permits { capacity, .. }) if now == capacity => None,
            (Some(capacity), _) => Some(Refusal::HasCapacity { capacity }),
            (None, Mode::Permits { .. }) => Some(Refusal::NoPermits),
            (
                None,
                Mode::Exclusive
                | Mode::Shared
                | Mode::Null
                | Mode::ConcurrentRead
                | Mode::ConcurrentWrite
                | Mode::ProtectedWrite,
            ) => None,
        }
    }

    /// Changes the number of permits of a lock.
    fn resize(
        &mut self,
        zone: ZoneId,
        key: &Key,
        capacity: u32,
        events: &mut Vec<Event>,
    ) -> Answer {
        if let Some(at) = self.locks.named(zone, key.as_bytes()) {
            self.settle(at, events);
        }
        let at = match self.lock_with_permits(zone, key) {
            Ok(at) => at,
            Err(refusal) => return Answer::Refused(refusal),
        };
        self.locks.set_capacity(at, capacity);
        self.budget.allow_one();
        self.woken.push_back(at);
        self.wake(false, events);
        Answer::Resized { capacity }
    }

    /// A lock that is in use and shared by permits.
    pub(super) fn lock_with_permits(&self, zone: ZoneId, key: &Key) -> Result<Ref<Lock>, Refusal> {
        let found = self.locks.named(zone, key.as_bytes());
        let by_permits = found.filter(|at| self.locks.capacity(self.locks.at(*at)).is_some());
        by_permits.ok_or(Refusal::NoPermits)
    }

    /// The locks of a claim, after their expired claims were removed. `None` for a lock that is
    /// free and not waited for.
    pub(super) fn look(
        &mut self,
        zone: ZoneId,
        parts: &Parts,
        events: &mut Vec<Event>,
    ) -> Vec<Option<Ref<Lock>>> {
        let mut found = Vec::with_capacity(parts.count());
        for part in parts.iter() {
            let at = self.locks.named(zone, part.key.as_bytes());
            if let Some(at) = at {
                self.settle(at, events);
            }
            found.push(at);
        }
        // Updating one lock may have removed the record of another.
        for at in &mut found {
            *at = at.filter(|at| self.locks.peek(*at).is_some());
        }
        found
    }

    fn terms(
        &self,
        (command, user): (&Command, Option<Ref<User>>),
        acquire: &Acquire,
        from: RequestSource,
    ) -> Terms {
        Terms {
            zone: command.zone,
            life: acquire.life,
            deadline: None,
            holder: (*self.holder_to_keep(command, acquire, from.session())).into(),
            session: from.session(),
            request: from.request(),
            told: self.told(acquire.life, from, command.command_id),
            reentrant: acquire.reentrant,
            delay_ms: u16::try_from(acquire.delay_ms).unwrap_or(u16::MAX),
            user,
            is_reserved: false,
        }
    }

    pub(super) fn exceeded(&self, zone: ZoneId, keys: usize, free: bool) -> Option<Limited> {
        let quota = self.shared.quota(zone);
        self.zones.get(&zone)?;
        let waiting = self.queues.waiting_in(zone) + keys;
        if self.grants.held_in(zone) + waiting > capped(self.limits.locks, quota.locks) {
            return Some(Limited::Locks);
        }
        let tickets_max = capped(self.limits.tickets, quota.tickets);
        (!free && waiting > tickets_max).then_some(Limited::Tickets)
    }

    /// The holder's name to store. It is the name in the claim, the identifier of the session, the
    /// authenticated user, or the session's number, whichever comes first. It is empty if the grant
    /// lives with a session that has an identifier.
    pub(super) fn holder_to_keep<'a>(
        &'a self,
        command: &'a Command,
        acquire: &'a Acquire,
        session: Option<Ref<Session>>,
    ) -> Cow<'a, [u8]> {
        if !acquire.holder.is_empty() {
            return Cow::Borrowed(&acquire.holder);
        }
        let identifier = self.name(&[], session);
        if !identifier.is_empty() {
            let has_it = acquire.life == Life::Session;
            return Cow::Borrowed(if has_it { &[] } else { identifier });
        }
        match session.filter(|_| command.principal.is_empty()) {
            Some(session) => {
                let number = self.sessions.at(session).id.to_hex();
                Cow::Owned(format!("session {number}").into())
            }
            None => Cow::Borrowed(&command.principal),
        }
    }

    fn release(
        &mut self,
        (zone, key, fence): (ZoneId, &Key, Fence),
        all: bool,
        from: RequestSource,
        events: &mut Vec<Event>,
    ) -> Answer {
        let is_known = !matches!(from, RequestSource::Anonymous);
        let released = match self.judge_release((zone, key, fence), all, is_known) {
            Ok(released) => released,
            Err(refusal) => return Answer::Refused(refusal),
        };
        let (already, entered) = match released {
            Released::Already(None) => (true, 0),
            Released::Already(Some(dead)) => {
                self.budget.allow_one();
                self.lose(dead, events);
                self.wake(false, events);
                (true, 0)
            }
            Released::Entry(at) => {
                self.grants.change(at, |grant| grant.entered -= 1);
                (false, self.grants.at(at).entered)
            }
            Released::Grant(at) => {
                self.budget.allow_one();
                self.tell_no_more(at);
                self.note_grant(at, What::Released, None);
                self.end(at, events);
                self.wake(false, events);
                (false, 0)
            }
        };
        Answer::Released {
            fence,
            already,
            entered: entered.into(),
        }
    }

    /// What a release would end, without changing anything.
    pub(super) fn judge_release(
        &self,
        (zone, key, fence): (ZoneId, &Key, Fence),
        all: bool,
        is_known: bool,
    ) -> Result<Released, Refusal> {
        let given = self.zones.get(&zone).map(|zone| zone.fence);
        if fence > given.unwrap_or_default() {
            return Err(Refusal::NotHeld);
        }
        let found = self.grant_of(zone, key.as_bytes(), fence);
        let Some(at) = found.filter(|at| self.is_alive(self.grants.at(*at))) else {
            return Ok(Released::Already(found));
        };
        if self.grants.at(at).entered <= 1 || all {
            return Ok(Released::Grant(at));
        }
        if !is_known {
            return Err(Refusal::Invalid {
                what: "a retry of a release that counts down must be known as one",
            });
        }
        Ok(Released::Entry(at))
    }

    fn cancel(
        &mut self,
        zone: ZoneId,
        id: TicketId,
        from: RequestSource,
        events: &mut Vec<Event>,
    ) -> Answer {
        if let Some(at) = self.tickets.named(zone, &id) {
            self.still_waits(at, events);
        }
        let at = match self.ticket_to_cancel(zone, id, from.session()) {
            Ok(at) => at,
            Err(refusal) => return Answer::Refused(refusal),
        };
        self.end_ticket(at, Refusal::Cancelled, events);
        self.budget.allow_one();
        self.wake(false, events);
        Answer::Cancelled { ticket: id }
    }

    /// A waiting ticket. Only a session itself can cancel its tickets.
    pub(super) fn ticket_to_cancel(
        &self,
        zone: ZoneId,
        id: TicketId,
        session: Option<Ref<Session>>,
    ) -> Result<Ref<Ticket>, Refusal> {
        let found = self.tickets.named(zone, &id);
        let own = found.filter(|at| {
            let ticket = self.tickets.at(*at);
            let owner = ticket.session();
            self.is_ticket_alive(ticket) && (owner.is_none() || owner == session)
        });
        own.ok_or(Refusal::NoSuchTicket)
    }

    fn confirm(
        &mut self,
        (zone, id): (ZoneId, TicketId),
        command_id: CommandId,
        events: &mut Vec<Event>,
    ) -> Answer {
        let Some(at) = self.hear_again((zone, id), command_id, events) else {
            return Answer::Refused(Refusal::NoSuchTicket);
        };
        let ticket = self.tickets.at(at);
        if ticket.offered && !ticket.has_caller_at(command_id.node) {
            return Answer::Offered { ticket: id }; // its client left since
        }
        if ticket.offered {
            let answer = self.grant_ticket(at, events);
            self.wake(false, events);
            return answer;
        }
        Answer::Queued {
            ticket: id,
            position: self.position(ticket),
        }
    }
}

/// What a release ends.
#[derive(Clone, Copy, Debug)]
pub(super) enum Released {
    /// Nothing, because the grant had already ended. Its record may still exist.
    Already(Option<Ref<Grant>>),
    /// One entry of a re-entrant grant.
    Entry(Ref<Grant>),
    Grant(Ref<Grant>),
}

/// The smaller of the machine's limit and the zone's quota.
pub(super) fn capped(limit: usize, quota: Option<u64>) -> usize {
    let quota = quota.and_then(|quota| usize::try_from(quota).ok());
    quota.map_or(limit, |quota| quota.min(limit))
}

fn requester_of(from: RequestSource, at: Ref<Ticket>) -> Requester {
    match from {
        RequestSource::Anonymous => Requester::Anonymous,
        RequestSource::Key(request) => Requester::Key(request),
        RequestSource::Session(session, seq) => Requester::Session {
            session,
            seq,
            beside: Link::alone(at),
        },
    }
}

/// No holder would lose a lock.
fn none<T>(_: T) -> Vec<Ref<Grant>> {
    vec![]
}
