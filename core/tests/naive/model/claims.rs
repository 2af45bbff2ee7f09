//! Taking locks: what a claim finds, and what it gets.

use super::any_of::first_choice;
use super::machine_choices::MachineChoices;
use super::waiter_presence::ClientPresence;
use super::{Grant, MS, Nanos, Session, Ticket, Zone, compatible, covers};
use bytes::Bytes;
use tenure_core::base::feature_level::Level;
use tenure_core::base::ids::{Fence, SessionId};
use tenure_core::config::Access;
use tenure_core::machine::Limits;
use tenure_core::protocol::answer::{self, Answer, Blocker, Refusal, Table};
use tenure_core::protocol::command::{Acquire, Command, Lifetime, Mode, RetryIdentity};
use tenure_core::protocol::key::Key;
use tenure_core::protocol::lock_set::{LockSet, Part};

/// How a lock is used.
#[derive(Clone, Copy, Eq, PartialEq)]
pub(super) enum Usage {
    Free,
    InModes,
    ByPermits(u32),
}

impl Zone {
    pub(super) fn acquire(
        &mut self,
        command: &Command,
        claim: &Acquire,
        now: Nanos,
        limits: &Limits,
        reported: Option<&Answer>,
    ) -> Answer {
        let session = session_of(command.client);
        let callers = ClientPresence::from_command(command);
        let whole = ticket(
            session,
            callers.clone(),
            claim,
            claim.parts.clone(),
            now,
            reported,
        );
        // Taints keep out only new holders. A session that holds the lock may enter it again.
        if claim.reentrant
            && let Some(answer) = self.reenter(&whole, now, limits, reported)
        {
            return answer;
        }
        let open = self.open_locks(claim);
        let mut closed = open.clone().err().unwrap_or_default();
        if self.access != Access::Open {
            closed.push(Answer::Refused(Refusal::ZoneClosed));
        }
        let parts = match open {
            Ok(parts) if closed.is_empty() => parts,
            Ok(_) | Err(_) => return reported_or_first(&closed, reported).expect("a reason"),
        };
        let mut ticket = ticket(session, callers, claim, parts, now, reported);
        ticket.count = self.count_of(claim);
        if ticket.holder.is_empty() {
            ticket.holder = self.default_holder_name(session);
        }
        let has = self.grantable_locks(&ticket, None);
        let free = has.is_some();
        let mut reasons: Vec<Answer> = ticket
            .parts
            .iter()
            .filter_map(|part| self.usage_conflict(part))
            .map(Answer::Refused)
            .collect();
        reasons.extend(self.owned_refusals(&ticket, None));
        let may_wait = claim.wait_ms > 0;
        if !free && !may_wait && reasons.is_empty() {
            reasons.push(Answer::Refused(self.held_refusal(&ticket, now, reported)));
        }
        let takes = has.as_ref().unwrap_or(&ticket.parts);
        reasons.extend(self.full_refusals(takes, !free && may_wait, limits));
        if !free && may_wait {
            reasons.extend(self.deadlock_refusal(&ticket, limits, reported));
        }
        if let Some(answer) = reported_or_first(&reasons, reported) {
            return answer;
        }
        self.record_capacities(&claim.parts);
        if let Some(parts) = has {
            let served = Ticket { parts, ..ticket };
            return Answer::Granted(self.grant(&served, now, MachineChoices::fence(reported)));
        }
        if self.level >= Level::VERSION_0_3 {
            self.keep_tolerations(&mut ticket, claim);
        }
        self.enqueue(ticket)
    }

    /// The name of a client that gave no holder name: its identifier, or the number of its session.
    fn default_holder_name(&self, session: Option<SessionId>) -> Bytes {
        let known = self.sessions.iter().find(|one| Some(one.id) == session);
        let Some(known) = known else {
            return Bytes::new();
        };
        if known.identifier.is_empty() {
            return format!("session {:032x}", known.id.get()).into();
        }
        known.identifier.clone()
    }

    /// Puts a claim into the queue.
    pub(super) fn enqueue(&mut self, ticket: Ticket) -> Answer {
        let answer = Answer::Queued {
            ticket: ticket.id,
            position: self.position(&ticket),
        };
        self.tickets.push(ticket);
        answer
    }

    /// The refusal of a claim that does not wait, with the holders.
    pub(super) fn held_refusal(
        &self,
        ticket: &Ticket,
        now: Nanos,
        reported: Option<&Answer>,
    ) -> Refusal {
        let is_free = |part: &Part| self.is_free_for(ticket, part);
        self.held_refusal_except(ticket, ticket.converts, is_free, now, reported)
    }

    /// The tables that have no room for a claim.
    pub(super) fn full_refusals(
        &self,
        parts: &LockSet,
        waits: bool,
        limits: &Limits,
    ) -> Vec<Answer> {
        let waiting = self.waiting_key_count();
        let locks = waiting + self.held_key_count() + parts.count() > limits.locks;
        let tickets = waits && waiting + parts.count() > limits.tickets;
        let full = [(locks, Table::Locks), (tickets, Table::Tickets)];
        let full = full.into_iter().filter(|(is_full, _)| *is_full);
        full.map(|(_, table)| Answer::Refused(Refusal::Quota { what: table }))
            .collect()
    }

    /// The refusal of a claim that uses the lock in another way: it is shared by modes or by
    /// permits, and all claims name the same capacity.
    pub(super) fn usage_conflict(&self, part: &Part) -> Option<Refusal> {
        match (part.mode, self.usage(&part.key)) {
            (_, Usage::Free) => None,
            (Mode::Permits { capacity, .. }, Usage::ByPermits(has)) if capacity == has => None,
            (_, Usage::ByPermits(capacity)) => Some(Refusal::HasCapacity { capacity }),
            (Mode::Permits { .. }, Usage::InModes) => Some(Refusal::NoPermits),
            (_, Usage::InModes) => None,
        }
    }

    /// Enters a lock that the session already holds as re-entrant. Refuses the claim if the session
    /// has some of its locks but not all, or in a weaker mode.
    pub(super) fn reenter(
        &mut self,
        claim: &Ticket,
        now: Nanos,
        limits: &Limits,
        reported: Option<&Answer>,
    ) -> Option<Answer> {
        let (session, parts) = (claim.session, &claim.parts);
        let own = |grant: &Grant| grant.entered > 0 && grant.session == session;
        let all = self.blockers_of(own);
        let in_the_way = all.into_iter().filter(|(key, _)| parts.of(key).is_some());
        let in_the_way: Vec<Blocker> = in_the_way.map(|(_, blocker)| blocker).collect();
        if in_the_way.is_empty() {
            return None;
        }
        let covered = |grant: &Grant| {
            parts.iter().all(|part| {
                let held = grant.parts.of(&part.key);
                held.is_some_and(|held| covers(held.mode, part.mode))
            })
        };
        let mut all = self.grants.iter();
        let Some(at) = all.position(|grant| own(grant) && covered(grant)) else {
            let each = in_the_way.into_iter();
            let each = each.map(|one| Refusal::NotCovered { by: vec![one] });
            return reported_or_first(&each.map(Answer::Refused).collect::<Vec<_>>(), reported);
        };
        // A conversion will end the current token, so the lock can't be entered.
        if self.has_waiting_conversion(self.grants[at].fence) {
            return Some(Answer::Refused(Refusal::Converting));
        }
        let grant = &mut self.grants[at];
        if grant.entered >= limits.entries {
            let table = Table::Entries;
            return Some(Answer::Refused(Refusal::Quota { what: table }));
        }
        grant.entered += 1;
        if self.level >= Level::IN_TIME {
            grant.delay_ms = grant.delay_ms.max(claim.delay_ms);
        }
        let grant = grant.clone();
        Some(Answer::Granted(self.grant_answer(&grant, now, false)))
    }

    /// Whether a lock is compatible with its holders and its offers. The grant `converts` excludes
    /// all claims except its own conversion.
    pub(super) fn is_compatible(&self, part: &Part, converts: Option<Fence>) -> bool {
        let mut taken = 0;
        for beside in self.taken_modes(&part.key, converts) {
            if !compatible(beside, part.mode) {
                return false;
            }
            taken += permits(beside);
        }
        match (part.mode, self.usage(&part.key)) {
            (Mode::Permits { n, .. }, Usage::ByPermits(capacity)) => {
                taken + u64::from(n) <= u64::from(capacity)
            }
            _ => true,
        }
    }

    /// The modes in which a lock is held or offered. A conversion with an offer still has its old
    /// mode. The end of a grant also ends the offer to its conversion.
    fn taken_modes(&self, key: &Key, but: Option<Fence>) -> Vec<Mode> {
        let held = self
            .held_and_delayed()
            .filter(|grant| Some(grant.fence) != but);
        let ends = |ticket: &Ticket| but.is_some() && ticket.converts == but;
        let offered = self.tickets.iter();
        let offered = offered.filter(|ticket| ticket.offered && !ends(ticket));
        held.map(|grant| &grant.parts)
            .chain(offered.map(|ticket| &ticket.parts))
            .filter_map(|parts| Some(parts.of(key)?.mode))
            .collect()
    }

    pub(super) fn usage(&self, key: &Key) -> Usage {
        let held = self.held_and_delayed().map(|grant| &grant.parts);
        let waited = self.tickets.iter().map(|ticket| &ticket.parts);
        let mut users = held.chain(waited).filter_map(|parts| parts.of(key));
        match users.next().map(|part| part.mode) {
            None => Usage::Free,
            Some(Mode::Permits { .. }) => {
                let noted = self.capacities.iter().find(|(of, _)| of == key);
                Usage::ByPermits(noted.expect("a claim for permits names the capacity").1)
            }
            Some(_) => Usage::InModes,
        }
    }

    /// Records the capacity of locks that this claim is the first to use.
    fn record_capacities(&mut self, parts: &LockSet) {
        for part in parts.iter() {
            if let Mode::Permits { capacity, .. } = part.mode {
                self.set_capacity(&part.key, capacity);
            }
        }
    }

    pub(super) fn set_capacity(&mut self, key: &Key, capacity: u32) {
        self.capacities.retain(|(of, _)| of != key);
        self.capacities.push((key.clone(), capacity));
    }

    /// Grants a claim. Its ttl begins now.
    pub(super) fn grant(&mut self, of: &Ticket, now: Nanos, fence: Fence) -> answer::Grant {
        if let Some(old) = of.converts {
            return self.replace_grant(old, &of.parts, now, fence);
        }
        let grant = Grant {
            fence,
            parts: of.parts.clone(),
            life: match of.life {
                Lifetime::Fixed { .. } => Lifetime::Static,
                life => life,
            },
            session: of.session.filter(|_| of.life == Lifetime::Session),
            holder: of.holder.clone(),
            owner: of.owner.clone(),
            since: now,
            until: match of.life {
                Lifetime::Lease { ttl_ms: ms } | Lifetime::Fixed { ms } => Some(now + ms * MS),
                Lifetime::Static | Lifetime::Session => None,
            },
            leased_until: match of.life {
                Lifetime::Lease { ttl_ms } => Some(now + ttl_ms * MS),
                Lifetime::Static | Lifetime::Session | Lifetime::Fixed { .. } => None,
            },
            renewals: 0,
            revoked: None,
            entered: u32::from(of.reentrant),
            delay_ms: of.delay_ms,
        };
        self.highest = self.highest.max(fence);
        self.grants.push(grant.clone());
        self.grant_answer(&grant, now, false)
    }

    /// A grant, as reported to its holder.
    pub(super) fn grant_answer(&self, grant: &Grant, now: Nanos, replayed: bool) -> answer::Grant {
        answer::Grant {
            zone: self.id,
            parts: self.with_capacities(&grant.parts),
            fence: grant.fence,
            life: grant.life,
            session: grant.session,
            holder: grant.holder.clone(),
            remaining_ms: self.end_of(grant).map(|until| (until - now) / MS),
            replayed,
            entered: grant.entered,
            delay_ms: grant.delay_ms,
        }
    }

    /// When a grant ends by itself, at the latest with its session.
    pub(super) fn end_of(&self, grant: &Grant) -> Option<Nanos> {
        let session = grant.session.and_then(|id| self.session(id));
        let with_session = session.map(|session| session.until);
        grant.until.into_iter().chain(with_session).min()
    }

    pub(super) fn session(&self, id: SessionId) -> Option<&Session> {
        self.sessions.iter().find(|session| session.id == id)
    }

    /// The locks with their current capacities.
    pub(super) fn with_capacities(&self, parts: &LockSet) -> LockSet {
        let parts = parts.iter().map(|part| Part {
            key: part.key.clone(),
            mode: match (part.mode, self.usage(&part.key)) {
                (Mode::Permits { n, .. }, Usage::ByPermits(capacity)) => {
                    Mode::Permits { n, capacity }
                }
                (mode, _) => mode,
            },
        });
        LockSet::new(parts.collect()).expect("a claim stays one")
    }

    /// The holders that a refusal names, if they exclude the claim. Otherwise all that do. A grant
    /// that the claim would end excludes nothing.
    pub(super) fn held_refusal_except(
        &self,
        ticket: &Ticket,
        ends: Option<Fence>,
        is_free: impl Fn(&Part) -> bool,
        now: Nanos,
        reported: Option<&Answer>,
    ) -> Refusal {
        let reported = match reported {
            Some(Answer::Refused(Refusal::Held { by })) => by.as_slice(),
            _ => &[],
        };
        let in_the_way = |key: &Key| ticket.parts.of(key).is_some_and(|part| !is_free(part));
        let all = self.blockers(now).into_iter();
        let all = all.filter(|(_, one)| Some(one.fence) != ends);
        let in_way = all.filter(|(key, _)| in_the_way(key));
        let by = reported_or_all(in_way.map(|(_, blocker)| blocker).collect(), reported);
        Refusal::Held { by }
    }

    /// All holders, including lost ones whose lock delay lasts.
    pub(super) fn blockers(&self, now: Nanos) -> Vec<(Key, Blocker)> {
        let mut all = self.blockers_of(|_| true);
        all.extend(self.delay_blockers(now));
        all
    }

    pub(super) fn blockers_of(&self, which: impl Fn(&Grant) -> bool) -> Vec<(Key, Blocker)> {
        let mut all = Vec::new();
        for grant in self.grants.iter().filter(|grant| which(grant)) {
            for part in self.with_capacities(&grant.parts).iter() {
                let blocker = Blocker {
                    holder: grant.holder.clone(),
                    fence: grant.fence,
                    mode: part.mode,
                    delay_ms: None,
                };
                all.push((part.key.clone(), blocker));
            }
        }
        all
    }

    /// The grants, and the lost ones whose lock delay lasts.
    pub(super) fn held_and_delayed(&self) -> impl Iterator<Item = &Grant> {
        let lost = self.lost.iter().map(|lost| &lost.grant);
        self.grants.iter().chain(lost)
    }

    fn held_key_count(&self) -> usize {
        self.held_and_delayed()
            .map(|grant| grant.parts.count())
            .sum()
    }

    fn waiting_key_count(&self) -> usize {
        self.tickets.iter().map(|ticket| ticket.parts.count()).sum()
    }
}

/// The ticket of a claim that would wait for these of its locks.
fn ticket(
    session: Option<SessionId>,
    callers: ClientPresence,
    claim: &Acquire,
    parts: LockSet,
    now: Nanos,
    reported: Option<&Answer>,
) -> Ticket {
    Ticket {
        id: MachineChoices::ticket(reported),
        any: first_choice(claim, &parts),
        count: None,
        parts,
        life: claim.life,
        session,
        holder: claim.holder.clone(),
        owner: claim.owner.clone(),
        since: now,
        queued_at: now,
        until: now + claim.wait_ms * MS,
        waits_until: now + claim.wait_ms * MS,
        callers,
        offered: false,
        reentrant: claim.reentrant,
        delay_ms: claim.delay_ms,
        priority: claim.priority,
        converts: None,
        tolerates: None,
        is_blocked: false,
        skipped: Vec::new(),
    }
}

pub(super) const fn session_of(client: RetryIdentity) -> Option<SessionId> {
    match client {
        RetryIdentity::Session { id, .. } => Some(id),
        RetryIdentity::None | RetryIdentity::Key(_) => None,
    }
}

/// The named holders if all of them are right, or else all holders.
pub(super) fn reported_or_all(all: Vec<Blocker>, reported: &[Blocker]) -> Vec<Blocker> {
    let honest = reported.iter().all(|one| all.contains(one));
    if honest && reported.is_empty() == all.is_empty() {
        reported.to_vec()
    } else {
        all
    }
}

/// The reported answer if it is one of the true ones, or else the first of them.
pub(super) fn reported_or_first(true_ones: &[Answer], reported: Option<&Answer>) -> Option<Answer> {
    let first = true_ones.first()?;
    let reported = reported.filter(|reported| true_ones.contains(reported));
    Some(reported.unwrap_or(first).clone())
}

pub(super) const fn permits(mode: Mode) -> u64 {
    match mode {
        Mode::Permits { n, .. } => n as u64,
        _ => 0,
    }
}
