//! Promises about events: each grant and each end is reported once, in time, and to the right
//! client.

use super::claims::is_complete_grant;
use super::queue_order::Arrival;
use super::revoked::was_revoked_before;
use super::waiter_presence::ClientPresence;
use super::{
    Checked, Ledger, LiveGrant, LiveSession, ReplacedGrant, Step, WaitingClaim, command_of, ensure,
};
use bytes::Bytes;
use tenure_core::base::feature_level::Level;
use tenure_core::base::ids::{Fence, SessionId, TicketId, ZoneId};
use tenure_core::protocol::answer::{Answer, Event, Grant, Loss, Refusal};
use tenure_core::protocol::command::{Command, Lifetime, Operation, RetryIdentity};

const MS: u64 = 1_000_000;

impl Ledger {
    pub(super) fn on_events(&mut self, step: &Step<'_>) -> Checked {
        self.check_executed_once(step)?;
        self.record_server_boots(step);
        let away = self.waiting.iter_mut().filter(|one| one.callers.are_away);
        away.for_each(WaitingClaim::rejoin_all_queues);
        // Renewals come before everything else in an entry (rule 22), even if they are reported
        // later.
        for event in step.events {
            if let Event::Answered { command_id, answer } = event
                && let Some(command) = command_of(step, *command_id)
            {
                self.on_renewal(command, answer)?;
            }
        }
        for (at, event) in step.events.iter().enumerate() {
            self.end_min_hold_time_if_forced(step, &step.events[at..]);
            match event {
                Event::Answered { command_id, answer } => {
                    let command = command_of(step, *command_id);
                    let Some(command) = command else {
                        return ensure(false, "an answer needs a request", || {
                            format!("{command_id:?}")
                        });
                    };
                    if let Answer::Queued { ticket, .. } | Answer::Offered { ticket } = answer {
                        self.on_presence_report(step, command, *ticket);
                    }
                    self.record_grant_delivery(command, answer)?;
                    if !self.check_retry_answer(command, answer)? {
                        self.on_answer(step, command, answer)?;
                    }
                    self.check_grants_before_answer(command)?;
                    self.replaced.clear();
                }
                Event::Offered { ticket } => self.on_offer(step, *ticket)?,
                Event::PassedOver { ticket } => self.on_passed_over(*ticket)?,
                Event::Ended { ticket, answer } => self.on_ticket_ended(step, *ticket, answer)?,
                Event::Lost {
                    fence, zone, loss, ..
                } => self.on_loss(step, *zone, *fence, loss)?,
                // Checked with the answer to its command, which follows.
                Event::Revoked { .. } => {}
                Event::SessionExpired { session } => self.on_session_expired(*session)?,
                Event::SessionKilled { session, .. } => self.on_session_killed(step, *session)?,
            }
        }
        self.check_no_grant_past_taint()?;
        self.record_reviewed_claims(step);
        self.record_absent_callers(step)
    }

    fn check_executed_once(&mut self, step: &Step<'_>) -> Checked {
        for event in step.events {
            if let Event::Answered { command_id, .. } = event {
                let new = !self.answered.contains(command_id);
                ensure(new, "a command is done once", || format!("{command_id:?}"))?;
                self.answered.push(*command_id);
            }
        }
        Ok(())
    }

    fn on_renewal(&mut self, command: &Command, answer: &Answer) -> Checked {
        let is_keep_alive = matches!(command.operation, Operation::KeepAlive { .. });
        match answer {
            Answer::Renewed {
                fence,
                ttl_ms,
                revoked_ms,
                remaining_ms,
                ..
            } if !matches!(command.operation, Operation::Unheard { .. }) => {
                self.on_lease_renewed(command, *fence, *ttl_ms, *remaining_ms, *revoked_ms)
            }
            Answer::KeptAlive {
                session,
                ttl_ms,
                taken,
            } if is_keep_alive => self.on_connection_report(command, *session, *ttl_ms, taken),
            _ => Ok(()),
        }
    }

    fn on_answer(&mut self, step: &Step<'_>, command: &Command, answer: &Answer) -> Checked {
        let zone = command.zone;
        match answer {
            Answer::Granted(grant) => {
                let confirmed = matches!(command.operation, Operation::Confirm { .. });
                if grant.replayed
                    || confirmed && super::ticket_of(step, grant.zone, grant.fence).is_some()
                {
                    return Ok(());
                }
                if let Operation::Convert(convert) = &command.operation {
                    self.check_zone_not_frozen(zone)?;
                    return self.on_upgrade(convert.fence, &convert.parts, grant);
                }
                if let Operation::Adopt { fence, .. } = command.operation {
                    return self.on_adoption(fence, grant);
                }
                self.on_claim_granted(command, grant)
            }
            Answer::Queued { ticket, .. } => self.on_queued(command, *ticket),
            Answer::Released {
                fence,
                already: false,
                entered,
            } => {
                self.begin_min_hold_time(command);
                self.on_release(zone, *fence, *entered)
            }
            Answer::Transferred { fence, to } => self.on_transfer(step, command, *fence, *to),
            Answer::SessionOpened { session, ttl_ms } => {
                self.on_session_opened(command, *session, *ttl_ms)
            }
            Answer::KeptAlive {
                session,
                ttl_ms,
                taken,
            } if matches!(command.operation, Operation::Detach { .. }) => {
                self.on_connection_report(command, *session, *ttl_ms, taken)
            }
            Answer::SessionClosed { session } => {
                self.sessions.retain(|one| one.id != *session);
                self.held.retain(|held| held.session != Some(*session));
                Ok(())
            }
            Answer::Passed { .. } | Answer::Refused(Refusal::FenceBehind { .. }) => {
                self.on_gate_answer(command, answer)
            }
            Answer::Configured { config_version } => {
                self.on_configured(command, *config_version);
                Ok(())
            }
            Answer::Written { version } | Answer::TagsEdited { version, .. } => {
                self.on_written(command, answer, *version)
            }
            Answer::Converted { fence } => self.on_downgrade(command, *fence),
            Answer::Forced {
                fence,
                remaining_ms,
                hard: false,
                ..
            } => self.on_revoked(step, command, *fence, *remaining_ms),
            _ => Ok(()),
        }
    }

    fn on_claim_granted(&mut self, command: &Command, grant: &Grant) -> Checked {
        let Operation::Acquire(claim) = &command.operation else {
            return ensure(false, "only claims are granted", || format!("{command:?}"));
        };
        if self.held_mut(command.zone, grant.fence).is_none() {
            self.check_zone_open(command.zone)?;
        }
        self.check_grant_matches_claim(claim, grant)?;
        self.on_grant(
            session_of(command.client),
            claim.owner.clone(),
            claim.life,
            grant,
        )
    }

    fn on_session_opened(&mut self, command: &Command, id: SessionId, ttl_ms: u64) -> Checked {
        let zone = command.zone;
        let new = !self.opened.contains(&(zone, id));
        ensure(new, "a session's number is new", || format!("{id}"))?;
        self.check_zone_open(zone)?;
        self.opened.push((zone, id));
        let Operation::OpenSession {
            threads, grace_ms, ..
        } = command.operation
        else {
            return ensure(false, "a session needs a request", || format!("{id}"));
        };
        let mut alive = LiveSession {
            zone,
            id,
            ttl_ms,
            grace_ms,
            ends: 0,
            ttl_ends: 0,
            reports: Vec::new(),
            threads,
            taken: Vec::new(),
        };
        alive.on_keep_alive(command.command_id, self.now, self.grace_floor());
        self.sessions.push(alive);
        Ok(())
    }

    /// Checks that a grant is new, or that its own session entered it again.
    fn on_grant(
        &mut self,
        requester: Option<SessionId>,
        owner: Option<Bytes>,
        life: Lifetime,
        grant: &Grant,
    ) -> Checked {
        let details = || format!("{grant:?}");
        if let Some(held) = self.held_mut(grant.zone, grant.fence) {
            let once_more = held.entered > 0 && grant.entered == held.entered + 1;
            held.entered = grant.entered;
            held.delay_ms = held.delay_ms.max(grant.delay_ms);
            ensure(once_more, "each entry is counted", details)?;
            let own = grant.session.is_some() && grant.session == requester;
            return ensure(own, "only the session itself enters", details);
        }
        self.check_new_fence(grant)?;
        let lasts = match life {
            Lifetime::Lease { ttl_ms: ms } | Lifetime::Fixed { ms } => Some(ms),
            Lifetime::Static | Lifetime::Session => None,
        };
        let whole = match grant.life {
            Lifetime::Lease { .. } | Lifetime::Static => grant.remaining_ms == lasts,
            Lifetime::Session => grant.session.is_some(),
            Lifetime::Fixed { .. } => false,
        };
        ensure(whole, "a wait spends no time to live", details)?;
        self.held.push(LiveGrant {
            zone: grant.zone,
            fence: grant.fence,
            owner,
            parts: grant.parts.clone(),
            session: grant.session,
            life: grant.life,
            is_static: life == Lifetime::Static,
            since: self.now,
            ends: lasts.map(|ms| self.now + ms * MS),
            leased_until: lasts.map(|ms| self.now + ms * MS),
            renewals: self.renewals_of_new_fence(),
            revocation: None,
            entered: grant.entered,
            delay_ms: grant.delay_ms,
        });
        self.check_grant_respects_delays(grant)
    }

    /// Checks that a fence is higher than all of earlier entries, and differs from those of this
    /// entry.
    pub(super) fn check_new_fence(&mut self, grant: &Grant) -> Checked {
        let mut all = self.highest.iter();
        let (_, highest) = all.find(|(zone, _)| *zone == grant.zone).expect("a zone");
        let fence = (grant.zone, grant.fence);
        let new = grant.fence > *highest && !self.granted.contains(&fence);
        self.granted.push(fence);
        ensure(new, "fences only grow", || format!("{grant:?}"))
    }

    fn on_queued(&mut self, command: &Command, ticket: TicketId) -> Checked {
        if self.waiting.iter().any(|one| one.id == ticket) {
            return Ok(());
        }
        let (mut priority, mut any, mut life) = (0, false, Lifetime::Session);
        let (parts, wait_ms, converts) = match &command.operation {
            Operation::Acquire(claim) => {
                self.check_zone_open(command.zone)?;
                (priority, any, life) = (claim.priority, claim.any.is_some(), claim.life);
                let Some(parts) = self.awaited_locks(command.zone, claim) else {
                    return ensure(false, "taints keep claims out", || format!("{command:?}"));
                };
                (parts, claim.wait_ms, None)
            }
            Operation::Convert(convert) => {
                self.check_zone_not_frozen(command.zone)?;
                let parts = self.conversion_wait_set(command.zone, convert)?;
                (parts, convert.wait_ms, Some(convert.fence))
            }
            _ => return ensure(false, "only claims wait", || format!("{command:?}")),
        };
        let mut others = self.waiting.iter().filter(|one| one.zone == command.zone);
        let last = others.all(|one| one.id < ticket);
        ensure(last, "tickets are numbered as they come", || {
            format!("{ticket}")
        })?;
        let at = self.now;
        let claim = match &command.operation {
            Operation::Acquire(claim) => Some(claim),
            _ => None,
        };
        // Before 0.3, a waiting claim keeps neither its tolerations nor its tainted alternatives.
        let kept = claim.filter(|_| self.level >= Level::VERSION_0_3);
        let candidates = kept.and_then(|it| self.candidates(command.zone, it));
        let requested = candidates.as_ref().unwrap_or(&parts);
        let waiting = WaitingClaim {
            zone: command.zone,
            id: ticket,
            count: claim.map_or(1, |it| it.wanted_count()),
            owner: claim.and_then(|it| it.owner.clone()),
            any_of: any.then(|| requested.clone()),
            has_met_taint: requested.count() > parts.count(),
            parts,
            any,
            life,
            session: session_of(command.client),
            arrival: Arrival { at, priority },
            ends: at + wait_ms * MS,
            waits_until: at + wait_ms * MS,
            callers: ClientPresence::from_command(command, self.level),
            offered: false,
            converts,
            tolerates: kept.map(|it| it.tolerates.clone()),
            is_blocked: false,
        };
        self.review.add_if_concerned(&waiting);
        self.waiting.push(waiting);
        Ok(())
    }

    /// Checks that each release leaves the lock once, and that the last one ends the grant.
    fn on_release(&mut self, zone: ZoneId, fence: Fence, entered: u32) -> Checked {
        let Some(held) = self.held_mut(zone, fence) else {
            return ensure(false, "only what is held is released", || {
                format!("{fence}")
            });
        };
        let was = held.entered;
        held.entered = entered;
        ensure(
            entered == 0 || entered + 1 == was,
            "each release leaves once",
            || format!("{fence}: {was}, and then {entered}"),
        )?;
        if entered == 0 {
            let session = held.session;
            self.forget_taken(session, fence);
            self.held
                .retain(|one| (one.zone, one.fence) != (zone, fence));
        }
        Ok(())
    }

    fn on_offer(&mut self, step: &Step<'_>, ticket: TicketId) -> Checked {
        let (now, level, boots) = (self.now, self.level, &self.boots);
        let offered = self.waiting.iter().find(|one| one.id == ticket);
        if let Some(waiting) = offered {
            self.check_zone_not_frozen(waiting.zone)?;
        }
        let mut all = self.waiting.iter_mut();
        let Some(waiting) = all.find(|one| one.id == ticket) else {
            return ensure(false, "only a waiting claim gets an offer", || {
                format!("{ticket}")
            });
        };
        waiting.ends = waiting.offer_ends(now, level, boots);
        waiting.offered = true;
        waiting.callers.are_away = false;
        // If a taint withdraws the offer in this entry, the reads do not show which lock it was for.
        match self.review.concerns(ticket) {
            true => waiting.rejoin_all_queues(),
            false => waiting.leave_other_queues(step),
        }
        let outlives = waiting.session.is_none() || waiting.life == Lifetime::Static;
        ensure(
            outlives,
            "what ends with a session is granted at once",
            || format!("{ticket}"),
        )
    }

    /// Checks that a wait ends once, and not too early.
    fn on_ticket_ended(&mut self, step: &Step<'_>, ticket: TicketId, answer: &Answer) -> Checked {
        let at = self.waiting.iter().position(|one| one.id == ticket);
        let Some(at) = at else {
            return ensure(false, "each end of a wait is told once", || {
                format!("{ticket}")
            });
        };
        let waiting = self.waiting.remove(at);
        if let Answer::Refused(Refusal::WaitTimeout { .. }) = answer {
            let (ends, now) = (waiting.ends, self.now);
            // An offer can outlast the wait. The claim then ends when its client leaves, or with a taint.
            let is_left = waiting.needs_offer_in_session()
                && !Self::was_present(step, waiting.zone, waiting.id);
            let has_lost_offer = is_left || self.review.concerns(ticket);
            let is_over = ends <= now || has_lost_offer && waiting.waits_until <= now;
            ensure(is_over, "no wait ends early", || {
                format!("{ticket}: {ends}, {now}")
            })?;
        }
        if let Answer::Refused(Refusal::Tainted { .. }) = answer {
            self.review.check_may_refuse(&waiting)?;
        }
        if *answer == Answer::Refused(Refusal::Cancelled) {
            self.check_waiter_keeps_claim(step, &waiting)?;
            if waiting.ends <= self.now {
                self.forget_request_of(ticket);
            }
        }
        if *answer == Answer::Refused(Refusal::Revoked) {
            let is_reported = was_revoked_before(step, &waiting);
            return ensure(
                is_reported,
                "a conversion ends when its grant is wanted back",
                || format!("{ticket}"),
            );
        }
        let Answer::Granted(grant) = answer else {
            return Ok(());
        };
        let lives = waiting.session.is_none() || self.session_ends(waiting.session).is_some();
        ensure(lives, "an ended session is granted nothing", || {
            format!("{grant:?}")
        })?;
        if !waiting.offered && self.held_mut(grant.zone, grant.fence).is_none() {
            self.check_zone_not_frozen(grant.zone)?;
        }
        if let Some(old) = waiting.converts {
            self.replaced.push(ReplacedGrant {
                zone: grant.zone,
                fence: old,
                parts: grant.parts.clone(),
            });
            return self.on_upgrade(old, &waiting.parts, grant);
        }
        if self.held_mut(grant.zone, grant.fence).is_none() {
            self.record_queued_grant(&waiting, grant);
            // A session's claim whose offer has ended may get another lock in the same entry, and so may
            // a claim whose taints change.
            let again = waiting
                .any_of
                .as_ref()
                .filter(|_| waiting.needs_offer_in_session() || self.review.concerns(ticket));
            let count = Some(waiting.count);
            let whole =
                is_complete_grant(&waiting.parts, count.filter(|_| waiting.any), &grant.parts)
                    || again.is_some_and(|all| is_complete_grant(all, count, &grant.parts));
            ensure(whole, "all or nothing, or one of many", || {
                format!("{grant:?} of {:?}", waiting.parts)
            })?;
        }
        self.check_static_lifetime(step, &waiting, grant)?;
        self.on_grant(waiting.session, waiting.owner, waiting.life, grant)
    }

    /// Checks that a loss is reported once, and not too early unless an operator took the lock.
    fn on_loss(&mut self, step: &Step<'_>, zone: ZoneId, fence: Fence, loss: &Loss) -> Checked {
        let mut all = self.held.iter();
        let at = all.position(|held| (held.zone, held.fence) == (zone, fence));
        let Some(at) = at else {
            return ensure(false, "each loss is told once", || format!("{fence}"));
        };
        let over = self.is_over(self.held[at].session, self.held[at].ends);
        let (ends, now) = (self.held[at].ends, self.now);
        let held = self.held.remove(at);
        self.begin_lock_delay(&held);
        if let Loss::Forced(_) = loss {
            return self.on_force(step, &held);
        }
        ensure(over, "no grant ends early", || {
            format!("{fence}: {ends:?}, {now}")
        })?;
        self.check_validity_ended(&held, loss)
    }

    fn on_session_expired(&mut self, session: SessionId) -> Checked {
        let Some(at) = self.sessions.iter().position(|one| one.id == session) else {
            return ensure(false, "the end of a session is told once", || {
                format!("{session}")
            });
        };
        let ends = self.sessions[at].ends;
        self.sessions.remove(at);
        let now = self.now;
        ensure(ends <= now, "no session ends early", || {
            format!("{session}: {ends}, {now}")
        })
    }

    /// Checks that an operator requested the early end of a session.
    fn on_session_killed(&mut self, step: &Step<'_>, session: SessionId) -> Checked {
        let lived = self.sessions.iter().any(|one| one.id == session);
        self.sessions.retain(|one| one.id != session);
        let mut commands = step.input.commands.iter();
        let is_requested = commands.any(
            |command| matches!(&command.operation, Operation::Kill(kill) if kill.session == session),
        );
        ensure(
            lived && is_requested,
            "a session ends by a kill if it is asked for",
            || format!("{session}"),
        )
    }

    pub(super) fn held_mut(&mut self, zone: ZoneId, fence: Fence) -> Option<&mut LiveGrant> {
        let mut all = self.held.iter_mut();
        all.find(|held| (held.zone, held.fence) == (zone, fence))
    }
}

const fn session_of(client: RetryIdentity) -> Option<SessionId> {
    match client {
        RetryIdentity::Session { id, .. } => Some(id),
        RetryIdentity::None | RetryIdentity::Key(_) => None,
    }
}
