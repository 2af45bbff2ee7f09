//! Conversion of a grant.

use super::claims::{Usage, permits, reported_or_first, session_of};
use super::machine_choices::MachineChoices;
use super::waiter_presence::ClientPresence;
use super::{Grant, MS, Nanos, Ticket, Zone, covers, ids};
use tenure_core::base::ids::Fence;
use tenure_core::config::Access;
use tenure_core::machine::Limits;
use tenure_core::protocol::answer::{self, Answer, Blocker, Event, Refusal};
use tenure_core::protocol::command::{Command, Convert, Mode};
use tenure_core::protocol::key::Key;
use tenure_core::protocol::lock_set::{LockSet, Part};

impl Zone {
    pub(super) fn convert(
        &mut self,
        command: &Command,
        convert: &Convert,
        now: Nanos,
        limits: &Limits,
        reported: Option<&Answer>,
    ) -> Answer {
        let fence = convert.fence;
        let has_all = |grant: &Grant| {
            let mut parts = convert.parts.iter();
            parts.all(|part| grant.parts.of(&part.key).is_some())
        };
        let mut all = self.grants.iter();
        let Some(grant) = all.find(|one| one.fence == fence && has_all(one)).cloned() else {
            return Answer::Refused(Refusal::NotHeld);
        };
        let is_less = is_downgrade(&grant.parts, &convert.parts);
        let mut reasons = self.conversion_refusals(&grant, &convert.parts);
        // The holder of a revoked grant may change it to less, but not to more.
        if grant.revoked.is_some() && !is_less {
            reasons.push(Answer::Refused(Refusal::Revoked));
        }
        if self.access == Access::Frozen && !is_less {
            reasons.push(Answer::Refused(Refusal::ZoneClosed));
        }
        if let Some(answer) = reported_or_first(&reasons, reported) {
            return answer;
        }
        if is_less {
            let mut all = self.grants.iter_mut();
            let grant = all.find(|one| one.fence == fence).expect("it stands");
            grant.parts = after_conversion(&grant.parts, &convert.parts);
            return Answer::Converted { fence };
        }
        let ticket = Ticket {
            id: MachineChoices::ticket(reported),
            parts: changed_locks(&grant.parts, &convert.parts),
            life: grant.life,
            session: session_of(command.client),
            holder: grant.holder.clone(),
            owner: None,
            since: now,
            queued_at: now,
            until: now + convert.wait_ms * MS,
            waits_until: now + convert.wait_ms * MS,
            callers: ClientPresence::from_command(command),
            offered: false,
            reentrant: false,
            delay_ms: grant.delay_ms,
            priority: 0,
            any: None,
            count: None,
            converts: Some(fence),
            tolerates: None,
            is_blocked: false,
            skipped: Vec::new(),
        };
        if self.grantable_locks(&ticket, None).is_some() {
            return Answer::Granted(self.grant(&ticket, now, MachineChoices::fence(reported)));
        }
        if let Some(answer) = reported_or_first(
            &self.wait_refusals(&ticket, convert, now, limits, reported),
            reported,
        ) {
            return answer;
        }
        self.enqueue(ticket)
    }

    fn conversion_refusals(&self, grant: &Grant, parts: &LockSet) -> Vec<Answer> {
        let mut reasons: Vec<Refusal> = parts
            .iter()
            .filter_map(|part| self.usage_conflict(part))
            .collect();
        if self.has_waiting_conversion(grant.fence) {
            reasons.push(Refusal::Converting);
        }
        if grant.entered > 1 {
            let entered = grant.entered;
            reasons.push(Refusal::Entered { entered });
        }
        reasons.into_iter().map(Answer::Refused).collect()
    }

    fn wait_refusals(
        &self,
        ticket: &Ticket,
        convert: &Convert,
        now: Nanos,
        limits: &Limits,
        reported: Option<&Answer>,
    ) -> Vec<Answer> {
        if convert.wait_ms == 0 {
            return vec![Answer::Refused(self.held_refusal(ticket, now, reported))];
        }
        let mut reasons = self.full_refusals(&ticket.parts, true, limits);
        let by = self.blocking_conversions(ticket);
        reasons.extend(upgrade_deadlock(&by, reported).map(Answer::Refused));
        reasons.extend(self.deadlock_refusal(ticket, limits, reported));
        reasons
    }

    /// Conversions that wait already and can't continue before this new one releases its locks.
    fn blocking_conversions(&self, new_claim: &Ticket) -> Vec<Blocker> {
        let mut all = Vec::new();
        for part in new_claim.parts.iter() {
            let key = &part.key;
            let own = self.mode_held(new_claim, key);
            let before = self.waiting_conversions(key);
            if let Mode::Permits { capacity, .. } = own {
                let Some((front, others)) = before.split_first() else {
                    continue;
                };
                let held_permits = others.iter().chain([&new_claim]);
                let held_permits: u64 = held_permits
                    .map(|one| permits(self.mode_held(one, key)))
                    .sum();
                if requested_permits(front, key) + held_permits > u64::from(capacity) {
                    all.push(self.blocker(front, key));
                }
                continue;
            }
            for one in before {
                let target = one.parts.of(key).expect("it waits for it").mode;
                if !super::compatible(own, target) {
                    all.push(self.blocker(one, key));
                }
            }
        }
        all
    }

    /// A conversion that becomes the first and waits for permits of those behind it would wait for
    /// ever.
    pub(super) fn permit_deadlock(
        &self,
        ticket: &Ticket,
        reported: Option<&Answer>,
    ) -> Option<Refusal> {
        ticket.converts?;
        let mut by = Vec::new();
        for part in ticket.parts.iter() {
            let line = self.waiting_conversions(&part.key);
            let (Usage::ByPermits(capacity), Some((front, behind))) =
                (self.usage(&part.key), line.split_first())
            else {
                continue;
            };
            let keep = |one: &&Ticket| permits(self.mode_held(one, &part.key));
            let held_permits: u64 = behind.iter().map(keep).sum();
            if front.id == ticket.id
                && requested_permits(ticket, &part.key) + held_permits > u64::from(capacity)
            {
                by.extend(behind.iter().map(|one| self.blocker(one, &part.key)));
            }
        }
        upgrade_deadlock(&by, reported)
    }

    /// Ends the old grant and makes the new one for the rest of its time.
    pub(super) fn replace_grant(
        &mut self,
        old: Fence,
        parts: &LockSet,
        now: Nanos,
        fence: Fence,
    ) -> answer::Grant {
        let old = self.remove_grant(old, now);
        let grant = Grant {
            fence,
            renewals: 0,
            parts: after_conversion(&old.parts, parts),
            since: now,
            ..old
        };
        self.highest = self.highest.max(fence);
        self.grants.push(grant.clone());
        self.grant_answer(&grant, now, false)
    }

    /// Ends conversions whose grant has ended.
    pub(super) fn end_orphaned_conversions(&mut self, now: Nanos, emitted: &mut Vec<Event>) {
        let of_nothing =
            |ticket: &&Ticket| ticket.converts.is_some_and(|fence| !self.has_grant(fence));
        for id in ids(self.tickets.iter().filter(of_nothing), |ticket| ticket.id) {
            self.end_ticket(id, Answer::Refused(Refusal::NotHeld), now, emitted);
        }
    }

    pub(super) fn has_grant(&self, fence: Fence) -> bool {
        self.grants.iter().any(|grant| grant.fence == fence)
    }

    pub(super) fn has_waiting_conversion(&self, fence: Fence) -> bool {
        let mut all = self.tickets.iter();
        all.any(|ticket| ticket.converts == Some(fence))
    }

    fn waiting_conversions(&self, key: &Key) -> Vec<&Ticket> {
        let mut line = self.wait_queue(key);
        line.retain(|ticket| ticket.converts.is_some());
        line
    }

    /// The mode in which the grant of a conversion has this lock.
    fn mode_held(&self, ticket: &Ticket, key: &Key) -> Mode {
        self.blocker(ticket, key).mode
    }

    /// The grant of a conversion, as a refusal names it.
    fn blocker(&self, ticket: &Ticket, key: &Key) -> Blocker {
        let all = self.blockers_of(|grant| Some(grant.fence) == ticket.converts);
        let mut here = all.into_iter().filter(|(of, _)| of == key);
        here.next().expect("what is converted is held").1
    }
}

fn upgrade_deadlock(by: &[Blocker], reported: Option<&Answer>) -> Option<Refusal> {
    let each = by.iter().map(|one| Refusal::UpgradeDeadlock {
        by: vec![one.clone()],
    });
    let each: Vec<Answer> = each.map(Answer::Refused).collect();
    match reported_or_first(&each, reported) {
        Some(Answer::Refused(refusal)) => Some(refusal),
        _ => None,
    }
}

fn requested_permits(ticket: &Ticket, key: &Key) -> u64 {
    ticket.parts.of(key).map_or(0, |part| permits(part.mode))
}

/// Whether the held mode covers everything that is requested.
fn is_covered(held: Mode, requested: Mode) -> bool {
    match (held, requested) {
        (Mode::Permits { n: held, .. }, Mode::Permits { n: requested, .. }) => requested <= held,
        _ => covers(held, requested),
    }
}

/// Removes locks that keep their mode, which are not waited for. Their capacity may have changed
/// since the grant.
fn changed_locks(held: &LockSet, requested: &LockSet) -> LockSet {
    let same = |part: &&Part| match (held.of(&part.key).map(|held| held.mode), part.mode) {
        (Some(Mode::Permits { n: held, .. }), Mode::Permits { n, .. }) => held == n,
        (held, requested) => held == Some(requested),
    };
    let changed = requested.iter().filter(|part| !same(part)).cloned();
    LockSet::new(changed.collect()).expect("it asks for more")
}

/// The locks after a change. Those that the change does not name stay as they are.
fn after_conversion(parts: &LockSet, changed: &LockSet) -> LockSet {
    let parts = parts.iter();
    let parts = parts.map(|part| changed.of(&part.key).unwrap_or(part).clone());
    LockSet::new(parts.collect()).expect("a claim stays one")
}

/// Whether the held modes cover all requested ones.
fn is_downgrade(held: &LockSet, requested: &LockSet) -> bool {
    requested.iter().all(|part| {
        let held = held.of(&part.key);
        held.is_some_and(|held| is_covered(held.mode, part.mode))
    })
}
