//! The lock model as docs/use/locks.md promises it, made of lists and loops over them. It was written
//! without a look at `machine`, and shares only the types of commands and answers with it.
//!
//! Where the promises leave a choice, the model takes it from the machine through `MachineChoices`: the
//! numbers of fences, tickets, sessions and versions; the order of events in one entry (but the
//! answer to a command follows the ends that it caused); which of several true refusals is
//! reported; which holders a refusal names; and which lock a waiting claim for any gets, if several
//! become free in one entry.
//!
//! Edge cases that docs/use and docs/internals/lock-model.md do not describe in full:
//!
//! - Only a session lock belongs to a session. If a session requests a leased or static lock, the
//!   session only numbers the request, and the holder renews and releases the lock by its token.
//! - The answer to a request with a key is kept for 60 s from its last change: from the answer, or
//!   from the end of the grant or ticket that it led to. The end is rounded up to a whole second.
//! - A retried acquire whose grant has ended is refused as `over`. It takes no lock again.
//! - A retry may have another timeout and another holder name than the first try.
//! - Renewals, keep-alives and confirms are carried out each time, so they need no living session
//!   to number them. A second confirm finds no ticket.
//! - An invalid request is not remembered, so its name can still be used. The limit of remembered
//!   answers counts requests that are over. The limit of locks covers those whose ticket or grant
//!   lives.
//! - The grace at a leader's start applies only to what was alive at the entry before. What is past
//!   its deadline stays dead, whether it was removed or not.
//! - Holders and waiting clients that are past their end do not affect any command.
//! - A command that frees a lock serves the next claim at once.
//! - Only its own session can cancel a session's ticket. Every client that knows the number of
//!   another ticket in the zone can cancel it.
//! - Grants and tickets share one limit, so a ticket that becomes a grant never exceeds it.
//! - A wait ends as `cancelled` if its session was closed, or if its client went away and did not
//!   take the offer; as `session-gone` if the session expired; and as `wait-timeout` by its own
//!   timeout. `wait-timeout` names the holders at that moment, even one that was granted the lock
//!   in the same entry.
//! - A confirm of a ticket that still waits is answered with its position. It is no error to ask
//!   too early.
//! - A release of a fence that the zone never granted is `not-held`. For a fence that was granted
//!   and does not hold the named lock, it is `already`.
//! - `not-covered` names the first requested key that the session has.
//! - A claim for more permits than the lock has is refused when it is the first in the queue of
//!   that lock, even while it still waits in another queue. It may be refused earlier.
//! - Lists show a holder that is over by the leader's clock, with no time left, until an entry ends
//!   it: a renewal may still save it. `verify` reports that it does not hold the lock.
//! - A claim whose taints are removed returns like one that was passed over: if it would close a
//!   deadlock at its old turn, it goes last, and is refused if that does not help.
//! - If a taint withdraws an offer that has outlasted its wait, the claim ends at once.
//! - A claim for any lock drops a repaired lock for good if that is shared in another way by then, or
//!   if the zone has no room.
//! - It also drops for good an untainted lock that its owner holds when it arrives.
//! - The position of a claim with a count is that in its shortest queue.

mod any_of;
mod claims;
mod closed_zones;
pub(crate) mod commands;
mod compatible;
mod connections;
mod convert;
mod deadlock;
mod dedup;
mod force;
mod handover;
mod hidden_offers;
mod lock_delay;
mod machine_choices;
mod metadata;
mod min_fence;
mod revoke;
pub(crate) mod tag_edits;
mod taint_origins;
pub(crate) mod taints;
mod transfer;
mod undelivered;
mod views;
mod wait_queues;
mod waiter_presence;

use crate::input::{Input, Kind};
use crate::observe::Observation;
pub(crate) use compatible::{compatible, covers};
use connections::Report;
pub(crate) use dedup::is_retry_of;
use hidden_offers::HiddenOffer;
use lock_delay::DelayedGrant;
use machine_choices::MachineChoices;
use tenure_core::base::feature_level::Level;
use tenure_core::base::ids::{Fence, RequestId, SessionId, TicketId, ZoneId};
use tenure_core::base::limits::{DEDUPE_MS, GRACE, GRACE_INTERVAL};
use tenure_core::config::{Access, ConfigVersion};
use tenure_core::machine::Limits;
use tenure_core::protocol::answer::{Answer, Blocker, Event, Loss, Refusal};
use tenure_core::protocol::command::{Command, CommandId, Configure, Lifetime, Operation};
use tenure_core::protocol::key::Key;
use tenure_core::protocol::lock_set::{LockSet, Part};
use tenure_core::protocol::tags::Tags;
use tenure_core::query::MetadataView;
use waiter_presence::{ClientPresence, Server};

const MS: u64 = 1_000_000;
const SECOND: u64 = 1_000 * MS;

/// Agreed time, in nanoseconds.
type Nanos = u64;

#[derive(Clone)]
pub(crate) struct Model {
    limits: Limits,
    pub(crate) now: Nanos,
    /// When the last grace was given.
    graced: Option<Nanos>,
    command_ids: Vec<CommandId>,
    /// The changes of the configuration, each with its version.
    changes: Vec<(Configure, ConfigVersion)>,
    zones: Vec<Zone>,
}

#[derive(Clone)]
struct Zone {
    id: ZoneId,
    level: Level,
    servers: Vec<Server>,
    access: Access,
    /// Since the last grace no ttl ends before this.
    floor: Nanos,
    /// The fence of the last grant.
    highest: Fence,
    /// In the order in which they were granted.
    grants: Vec<Grant>,
    /// Lost grants whose lock delay still lasts.
    lost: Vec<DelayedGrant>,
    /// In the order of arrival. The queue of a lock consists of the tickets with its key, ordered
    /// by `queue_key`.
    tickets: Vec<Ticket>,
    sessions: Vec<Session>,
    /// All sessions that operators ended.
    killed: Vec<SessionId>,
    /// Requests with a key, and their results.
    keyed: Vec<RememberedRequest>,
    /// Static grants that a client can ask for again, each with the requests that were answered with
    /// it. A server reports those whose client did not get the answer.
    deliveries: Vec<(Fence, Vec<CommandId>)>,
    /// The capacities of locks that are in use by permits.
    capacities: Vec<(Key, u32)>,
    lock_metadata: Vec<(Key, MetadataView)>,
    /// Those taints of each lock or prefix that were set by name.
    named_taints: Vec<(Key, Tags)>,
    taint_origins: Vec<taint_origins::TaintOrigin>,
    /// Whether a refusal is left for the next entry.
    late: bool,
}

#[derive(Clone)]
struct Grant {
    fence: Fence,
    parts: LockSet,
    life: Lifetime,
    session: Option<SessionId>,
    holder: bytes::Bytes,
    owner: Option<bytes::Bytes>,
    since: Nanos,
    /// Its own end, if it has one.
    until: Option<Nanos>,
    /// The last reported end of a lease. A revocation or the grace after a change of leader does
    /// not change it.
    leased_until: Option<Nanos>,
    /// How often the lease was renewed under this fence.
    renewals: u32,
    /// Set if an operator revoked it: the end that no renewal moves, as reported to the holder.
    revoked: Option<Nanos>,
    /// Zero if it is not re-entrant.
    entered: u32,
    delay_ms: u64,
}

#[derive(Clone)]
struct Ticket {
    id: TicketId,
    parts: LockSet,
    life: Lifetime,
    session: Option<SessionId>,
    holder: bytes::Bytes,
    owner: Option<bytes::Bytes>,
    since: Nanos,
    queued_at: Nanos,
    /// The end of the offer, if there is one. Otherwise the end of the wait, or of the time for
    /// which the position is kept.
    until: Nanos,
    waits_until: Nanos,
    callers: ClientPresence,
    offered: bool,
    reentrant: bool,
    delay_ms: u64,
    priority: u8,
    /// Set if any of its locks is enough: the first one to try.
    any: Option<Key>,
    /// From level 5 on, how many locks a claim for any takes. It stays while the claim has no choice.
    count: Option<usize>,
    /// The grant that it converts. `None` for a claim.
    converts: Option<Fence>,
    /// `None` if no taint stops it: a conversion, or a claim by the rules before 0.3.
    tolerates: Option<Tags>,
    /// Whether all others go first until a taint is removed.
    is_blocked: bool,
    /// The tainted locks that a claim for any does not wait for, in the order of their keys.
    skipped: Vec<Part>,
}

#[derive(Clone)]
struct Session {
    id: SessionId,
    ttl_ms: u64,
    /// Set if it also ends when its client was connected to no server for this time.
    grace_ms: Option<u64>,
    until: Nanos,
    /// The last report of each server. Without a grace only the last one.
    reports: Vec<Report>,
    identifier: bytes::Bytes,
    /// Whether the client has several threads, so that another one may release what this one waits
    /// for.
    threads: bool,
    /// Grants that an operator took or revoked.
    taken: Vec<Fence>,
    done_through: u64,
    answers: Vec<RememberedRequest>,
}

/// The result of a request that may be retried.
#[derive(Clone)]
struct RememberedRequest {
    name: RetryName,
    operation: Operation,
    outcome: RequestOutcome,
    /// When it is forgotten. `None` while its ticket or grant lives, and in a session.
    until: Option<Nanos>,
}

#[derive(Clone, Copy, Eq, PartialEq)]
enum RetryName {
    Key(RequestId),
    Seq(u64),
}

#[derive(Clone)]
enum RequestOutcome {
    Answered(Answer),
    Waits(TicketId),
    Holds(Fence),
}

impl Model {
    pub(crate) fn new(limits: Limits, zones: &[ZoneId], level: Level) -> Self {
        Self {
            limits,
            now: 0,
            graced: None,
            command_ids: Vec::new(),
            changes: Vec::new(),
            zones: zones.iter().map(|id| Zone::new(*id, level)).collect(),
        }
    }

    /// Applies an entry. Returns its events in no particular order. Rules 22 and 42 fix the order
    /// of the steps.
    pub(crate) fn apply(
        &mut self,
        input: &Input,
        events: &[Event],
        after: &Observation,
        hidden: Option<&HiddenOffer>,
    ) -> Vec<Event> {
        let seen = MachineChoices::new(events, after).assuming(hidden);
        let mut emitted = Vec::new();
        // A later leader may propose an older entry again, but the agreed time never goes back.
        let now = self.now.max(input.stamp);
        if input.kind == Kind::Lead {
            self.extend_by_grace(now);
        }
        for command in &input.commands {
            self.record_server_running(command.command_id);
        }
        let has_work_first = !self.is_settled()
            || self.next_deadline().is_some_and(|due| due <= now)
            || input.commands.iter().any(is_renewal);
        // Renewals apply to everything that was alive at the entry before.
        for command in input.commands.iter().filter(|c| is_renewal(c)) {
            self.on_command(command, now, &seen, &mut emitted);
        }
        self.now = now;
        let others = input.commands.iter().filter(|c| !is_renewal(c));
        let first = seen.until(others.clone().next().map(|command| command.command_id));
        for nth in 0..self.zones.len() {
            let limits = self.limits;
            self.zones[nth].expire_due(now, &limits, &seen, &mut emitted);
            self.copy_servers_from(nth);
        }
        // Otherwise all events before the first answer belong to its command, which finds the zone as it was.
        if has_work_first {
            for zone in &mut self.zones {
                zone.serve(now, &self.limits, &first, &mut emitted);
            }
        }
        let mut others = others.peekable();
        while let Some(command) = others.next() {
            // A new deadline of an offer has its queues served after the answer.
            let moves_deadline = matches!(
                command.operation,
                Operation::ExtendOffer { .. } | Operation::ExpireOffer { .. }
            );
            let later = moves_deadline.then(|| seen.until(others.peek().map(|it| it.command_id)));
            let seen = seen.until(Some(command.command_id));
            self.on_command(command, now, &seen, &mut emitted);
            for zone in &mut self.zones {
                zone.serve(
                    now,
                    &self.limits,
                    later.as_ref().unwrap_or(&seen),
                    &mut emitted,
                );
            }
        }
        emitted
    }

    /// After a change of leader no ttl ends for a while.
    fn extend_by_grace(&mut self, now: Nanos) {
        let interval = nanos(GRACE_INTERVAL);
        if self.graced.is_some_and(|last| now < last + interval) {
            return;
        }
        self.graced = Some(now);
        let floor = now + nanos(GRACE);
        self.extend_delays_by_grace(floor);
        for zone in &mut self.zones {
            zone.floor = floor;
            for session in &mut zone.sessions {
                session.until = session.until.max(floor);
            }
            for grant in &mut zone.grants {
                grant.until = grant.until.map(|until| until.max(floor));
            }
        }
    }

    /// Executes a command, unless an earlier copy in the log was executed already.
    fn on_command(
        &mut self,
        command: &Command,
        now: Nanos,
        seen: &MachineChoices<'_>,
        emitted: &mut Vec<Event>,
    ) {
        if self.command_ids.contains(&command.command_id) {
            return;
        }
        self.command_ids.push(command.command_id);
        let answer = self.answer(command, now, seen, emitted);
        emitted.push(Event::Answered {
            command_id: command.command_id,
            answer,
        });
    }
}

impl Zone {
    const fn new(id: ZoneId, level: Level) -> Self {
        Self {
            id,
            level,
            servers: Vec::new(),
            access: Access::Open,
            floor: 0,
            highest: Fence::new(0),
            grants: Vec::new(),
            lost: Vec::new(),
            tickets: Vec::new(),
            sessions: Vec::new(),
            killed: Vec::new(),
            keyed: Vec::new(),
            deliveries: Vec::new(),
            capacities: Vec::new(),
            lock_metadata: Vec::new(),
            named_taints: Vec::new(),
            taint_origins: Vec::new(),
            late: false,
        }
    }

    /// Ends everything that is past its deadline before any claim is served, so that it affects no
    /// command and gets nothing.
    fn expire_due(
        &mut self,
        now: Nanos,
        limits: &Limits,
        seen: &MachineChoices<'_>,
        emitted: &mut Vec<Event>,
    ) {
        self.lost.retain(|lost| now < lost.until);
        self.expire_offers(now, limits, emitted);
        for ticket in self.tickets.clone() {
            let reasons = self.wait_end_reasons(&ticket, now, seen);
            if let Some(answer) = claims::reported_or_first(&reasons, seen.end_of(ticket.id)) {
                // A client that returns after it has lost its position joins the queue again.
                if self.level >= Level::VERSION_0_5
                    && ticket.converts.is_none()
                    && answer == Answer::Refused(Refusal::Cancelled)
                {
                    self.keyed.retain(
                        |it| !matches!(it.outcome, RequestOutcome::Waits(id) if id == ticket.id),
                    );
                }
                self.end_ticket(ticket.id, answer, now, emitted);
            }
        }
        for session in ids(self.sessions.iter().filter(|s| s.until <= now), |s| s.id) {
            emitted.push(Event::SessionExpired { session });
            let lost = self.end_session(
                session,
                &Refusal::SessionGone,
                Some(&Loss::Expired),
                now,
                seen,
                emitted,
            );
            emitted.extend(lost);
        }
        let overdue = |grant: &&Grant| grant.until.is_some_and(|until| until <= now);
        for fence in ids(self.grants.iter().filter(overdue), |grant| grant.fence) {
            let lost = self.lose_grant(fence, now, Loss::Expired);
            emitted.push(lost);
        }
        self.keyed
            .retain(|remembered| remembered.until.is_none_or(|until| now < until));
    }

    /// The possible reasons why a wait has ended: its grant, its session, or its own timeout.
    fn wait_end_reasons(
        &self,
        ticket: &Ticket,
        now: Nanos,
        seen: &MachineChoices<'_>,
    ) -> Vec<Answer> {
        let over = |until: Nanos| until <= now;
        let mut grants = self.grants.iter();
        let changed = grants.find(|grant| Some(grant.fence) == ticket.converts);
        let session = ticket.session.and_then(|id| self.session(id));
        let reasons = [
            (
                changed.and_then(|grant| self.end_of(grant)),
                Refusal::NotHeld,
            ),
            (session.map(|session| session.until), Refusal::SessionGone),
            (Some(ticket.until), self.timeout_refusal(ticket, now, seen)),
        ];
        let reasons = reasons.into_iter().filter(|(end, _)| end.is_some_and(over));
        reasons.map(|(_, reason)| Answer::Refused(reason)).collect()
    }

    /// The refusal of a claim whose time is over. If it ends before its timeout, it has lost its
    /// client.
    fn timeout_refusal(&self, ticket: &Ticket, now: Nanos, seen: &MachineChoices<'_>) -> Refusal {
        let early = match self.level {
            Level::FIRST => ticket.offered,
            _ => ticket.waits_until > now,
        };
        if early {
            return Refusal::Cancelled;
        }
        let reported = match seen.end_of(ticket.id) {
            Some(Answer::Refused(Refusal::WaitTimeout { by })) => by.as_slice(),
            _ => &[],
        };
        // Includes a holder that was granted the lock in the same entry.
        let all = self.blockers(now).into_iter();
        let holders: Vec<Blocker> = all.map(|(_, one)| one).collect();
        let known = |one: &Blocker| holders.contains(one) || seen.was_granted(one.fence);
        let by = if reported.iter().all(known) {
            reported.to_vec()
        } else {
            holders
        };
        Refusal::WaitTimeout { by }
    }

    /// Ends a session with its tickets and grants. The grants are released, or returned as lost.
    fn end_session(
        &mut self,
        session: SessionId,
        reason: &Refusal,
        loss: Option<&Loss>,
        now: Nanos,
        seen: &MachineChoices<'_>,
        emitted: &mut Vec<Event>,
    ) -> Vec<Event> {
        self.sessions.retain(|s| s.id != session);
        let holds = |grant: &&Grant| grant.session == Some(session);
        let fences = ids(self.grants.iter().filter(holds), |grant| grant.fence);
        let mut lost = Vec::new();
        for fence in fences {
            match loss {
                Some(loss) => lost.push(self.lose_grant(fence, now, loss.clone())),
                None => drop(self.remove_grant(fence, now)),
            }
        }
        let waits = |ticket: &&Ticket| ticket.session == Some(session);
        let waiting = self.tickets.iter().filter(waits);
        for (id, converts) in ids(waiting, |ticket| (ticket.id, ticket.converts)) {
            let mut reasons = vec![Answer::Refused(reason.clone())];
            // The grant that it converts may have ended before.
            if converts.is_some_and(|fence| !self.has_grant(fence)) {
                reasons.push(Answer::Refused(Refusal::NotHeld));
            }
            let answer = claims::reported_or_first(&reasons, seen.end_of(id)).expect("a reason");
            self.end_ticket(id, answer, now, emitted);
        }
        self.end_orphaned_conversions(now, emitted);
        lost
    }

    /// Ends a grant with all its keys. The answer to its request is kept for a while from now on.
    fn remove_grant(&mut self, fence: Fence, now: Nanos) -> Grant {
        for remembered in &mut self.keyed {
            if matches!(remembered.outcome, RequestOutcome::Holds(of) if of == fence) {
                remembered.until = Some(retention_end(now));
            }
        }
        let at = self.grants.iter().position(|g| g.fence == fence);
        self.grants.remove(at.expect("a grant that stands"))
    }

    fn ticket(&self, id: TicketId) -> &Ticket {
        let mut all = self.tickets.iter();
        all.find(|ticket| ticket.id == id).expect("it waits")
    }

    fn ticket_mut(&mut self, id: TicketId) -> &mut Ticket {
        let mut all = self.tickets.iter_mut();
        all.find(|ticket| ticket.id == id).expect("it waits")
    }

    /// Removes a ticket from all queues, with this answer.
    fn end_ticket(&mut self, id: TicketId, answer: Answer, now: Nanos, emitted: &mut Vec<Event>) {
        let at = self.tickets.iter().position(|ticket| ticket.id == id);
        let ticket = self.tickets.remove(at.expect("it waits"));
        if let Answer::Granted(grant) = &answer
            && ticket.callers.keyed
        {
            self.record_queued_delivery(&ticket, grant.fence);
        }
        let sessions = self.sessions.iter_mut().flat_map(|s| &mut s.answers);
        for remembered in self.keyed.iter_mut().chain(sessions) {
            if !matches!(remembered.outcome, RequestOutcome::Waits(ticket) if ticket == id) {
                continue;
            }
            if let Answer::Granted(grant) = &answer {
                remembered.outcome = RequestOutcome::Holds(grant.fence);
            } else {
                remembered.outcome = RequestOutcome::Answered(answer.clone());
                remembered.until =
                    matches!(remembered.name, RetryName::Key(_)).then(|| retention_end(now));
            }
        }
        emitted.push(Event::Ended { ticket: id, answer });
    }
}

/// 60 s from now, rounded up to a second.
const fn retention_end(now: Nanos) -> Nanos {
    (now + DEDUPE_MS * MS).div_ceil(SECOND) * SECOND
}

const fn is_renewal(command: &Command) -> bool {
    matches!(
        command.operation,
        Operation::Renew { .. } | Operation::KeepAlive { .. }
    )
}

fn nanos(duration: core::time::Duration) -> Nanos {
    u64::try_from(duration.as_nanos()).expect("a short time")
}

/// Collects the identifiers of some records, so that the records can be changed meanwhile.
fn ids<'r, R: 'r, I>(records: impl Iterator<Item = &'r R>, name: impl Fn(&R) -> I) -> Vec<I> {
    records.map(name).collect()
}
