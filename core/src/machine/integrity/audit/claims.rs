//! Invariants of claims: grants, waiting claims, and the locks that they share.

use super::{AuditResult, ensure};
use crate::base::collections::record_table::Ref;
use crate::base::limits::{CLAIM_KEYS_MAX, CLAIM_LIMITS_MAX};
use crate::base::time::ClusterTime;
use crate::machine::store::TableRecord;
use crate::machine::store::holders_by_mode::{ConversionCounts, HolderCounts, PackedMode};
use crate::machine::store::records::{
    Expiry, Grant, GrantState, Hold, Lock, RequestOutcome, Requester, Ticket, TicketAction,
    WaitQueue,
};
use crate::machine::{LogPosition, Machine};
use crate::protocol::command::{Lifetime, Mode};
use crate::protocol::key::KeyKind;
use crate::protocol::lock_set::Part;
use alloc::vec::Vec;

/// The keys of one claim, while they are checked in order.
#[derive(Default)]
struct KeyOrderCheck<'a> {
    last: Option<&'a [u8]>,
    count: usize,
}

impl<'a> KeyOrderCheck<'a> {
    fn check_next(&mut self, key: &'a [u8]) -> AuditResult {
        ensure(self.last < Some(key), "a claim has each key once, in order")?;
        self.last = Some(key);
        self.count += 1;
        let are_few = self.count <= CLAIM_KEYS_MAX + CLAIM_LIMITS_MAX;
        ensure(are_few, "a claim has few keys")
    }
}

impl Machine {
    pub(super) fn audit_locks(&self) -> AuditResult {
        let mut holder_counts = Vec::new();
        for (at, lock) in self.locks.iter() {
            ensure(
                lock.holders.is_some() || lock.queue.is_some(),
                "a lock without holders and queue has no record",
            )?;
            self.audit_lock_wait_queue(at, lock)?;
            self.audit_holder_counts(lock)?;
            holder_counts.extend(lock.counts.map(Ref::raw));
        }
        holder_counts.sort_unstable();
        holder_counts.dedup();
        ensure(
            holder_counts.len() == HolderCounts::table(self).len(),
            "each shared lock has holder counts of its own",
        )
    }

    /// Recounts the holders of a lock and the claims that it is offered to.
    fn audit_holder_counts(&self, lock: &Lock) -> AuditResult {
        let held = self.grants.holders(lock);
        let held = held.map(|(_, hold)| (hold.packed_mode, None));
        let offered = self
            .waiters_of_lock(lock)
            .filter(|(ticket, _)| ticket.offered);
        let mut all = held.chain(offered.map(|(_, entry)| (entry.packed_mode, entry.held_mode)));
        let Some(counts) = self.locks.holder_counts(lock) else {
            let is_exclusive = all
                .next()
                .is_none_or(|(packed_mode, _)| packed_mode == PackedMode::EXCLUSIVE);
            return ensure(
                is_exclusive && all.next().is_none(),
                "no two incompatible grants exist",
            );
        };
        let all: Vec<(PackedMode, Option<PackedMode>)> = all.collect();
        let (mut again, is_needed) = match counts {
            HolderCounts::Modes(_) => {
                let mut all = all.iter();
                let is_shared = all.any(|&(packed_mode, _)| packed_mode != PackedMode::EXCLUSIVE);
                (HolderCounts::for_modes(false), is_shared)
            }
            HolderCounts::Permits { capacity, .. } => (
                HolderCounts::for_permits(*capacity),
                self.queues.is_held_or_awaited(lock),
            ),
        };
        ensure(is_needed, "a lock that is not shared has no holder counts")?;
        for &(packed_mode, old) in &all {
            let meets =
                matches!(again, HolderCounts::Permits { .. }) || again.can_admit(packed_mode, old);
            ensure(meets, "no two incompatible grants exist")?;
            again.add(packed_mode);
        }
        ensure(again == *counts, "the holders of a shared lock are counted")
    }

    fn audit_lock_wait_queue(&self, at: Ref<Lock>, lock: &Lock) -> AuditResult {
        let Some(queue_at) = lock.queue else {
            return Ok(());
        };
        let queue = self.queues.at(queue_at);
        ensure(
            queue.lock == at,
            "a wait queue belongs to the lock that names it",
        )?;
        self.audit_queue_entries(queue_at, queue)?;
        self.audit_conversions(queue)?;
        ensure(
            queue.entries.is_some() || queue.is_deferred,
            "an empty line has no record",
        )
    }

    fn audit_queue_entries(&self, queue_at: Ref<WaitQueue>, queue: &WaitQueue) -> AuditResult {
        let mut offered = 0;
        for (ticket, entry) in self.waiters_in_queue(queue) {
            ensure(
                entry.queue == queue_at,
                "a place is in the line that lists it",
            )?;
            ensure(
                !ticket.offered || ticket.session().is_none() || ticket.presence.is_some(),
                "a session is asked only for a static lock",
            )?;
            offered += u32::from(ticket.offered);
        }
        ensure(
            offered == queue.offered,
            "a queue knows which claim it was offered",
        )
    }

    /// Checks that every claim that converts holds the lock, and that none waits for a claim behind
    /// it.
    fn audit_conversions(&self, queue: &WaitQueue) -> AuditResult {
        let mut before = ConversionCounts::default();
        for (ticket, entry) in self.waiters_in_queue(queue) {
            let converts = ticket.converted_grant();
            let held = converts.and_then(|grant| self.grants.packed_mode_of(grant, queue.lock));
            ensure(
                held.is_some() == converts.is_some() && held == entry.held_mode,
                "a converted lock is held",
            )?;
            let Some(old) = held.filter(|_| !ticket.offered) else {
                continue;
            };
            let is_sound = old != entry.packed_mode
                && old.permits().is_some() == entry.packed_mode.permits().is_some();
            ensure(is_sound, "a conversion changes what is held")?;
            ensure(
                old.permits().is_some() || !before.is_blocked_by_mode(old),
                "no conversion waits behind a claim that waits for its holder",
            )?;
            before.add(old, entry.packed_mode);
        }
        ensure(before == queue.conversions, "conversions are counted")
    }

    pub(super) fn audit_grants(&self) -> AuditResult {
        for (_, grant) in self.grants.iter() {
            let mut keys = KeyOrderCheck::default();
            for (_, hold) in self.grants.holds_of(grant) {
                let lock = self.locks.at(hold.lock);
                ensure(lock.zone == grant.zone, "a grant holds in its own zone")?;
                keys.check_next(&lock.key)?;
            }
            let has_key = self.visible_grant_lock_keys(grant).next().is_some();
            let is_of_rate = grant.is_lost() && keys.count == 1;
            ensure(has_key || is_of_rate, "a claim has a key")?;
            let highest = self.zones.get(&grant.zone).map(|zone| zone.fence);
            ensure(
                Some(grant.fence) <= highest,
                "no fence is above the zone's counter",
            )?;
            let is_static = matches!(grant.expiry(), Some(Expiry::Static { .. }));
            let lives_on = matches!(grant.state, GrantState::Held(Expiry::Session { .. }));
            ensure(
                is_static || lives_on == (grant.deadline() == ClusterTime::MAX),
                "a lease ends, and so does a lock delay; a session's grant has a deadline of its own only if it is wanted back",
            )?;
            if let GrantState::Answered(delivery) = &grant.state {
                ensure(
                    delivery.requests.is_empty() == (grant.deadline() < ClusterTime::MAX),
                    "a static grant ends early if no client can know of it",
                )?;
            }
            self.audit_revocation_reported(grant)?;
            let is_named = grant.request.is_some() || grant.entered > 0 || grant.owner().is_some();
            ensure(!(grant.is_lost() && is_named), "a lost grant has no holder")?;
            self.audit_reentry(grant)?;
        }
        Ok(())
    }

    /// Checks that a session has at most one re-entrant grant of a lock.
    fn audit_reentry(&self, grant: &Grant) -> AuditResult {
        if grant.entered == 0 {
            return Ok(());
        }
        ensure(
            u32::from(grant.entered) <= self.limits.entries,
            "a grant is not entered more often than the limit",
        )?;
        let session = grant.session();
        ensure(session.is_some(), "only a session enters again")?;
        let is_found = |(at, hold): (Ref<Hold>, &Hold)| {
            let entry = session.and_then(|session| self.reentrant_hold(session, hold.lock));
            entry == Some(at) && hold.packed_mode.permits().is_none()
        };
        ensure(
            !self.is_grant_alive(grant) || self.grants.holds_of(grant).all(is_found),
            "a session finds what it may enter again",
        )
    }

    /// Checks that keep-alives report every revoked grant of a session.
    fn audit_revocation_reported(&self, grant: &Grant) -> AuditResult {
        let is_reported = |at| self.sessions.at(at).taken.contains(&grant.fence);
        ensure(
            grant.revoked_until().is_none() || grant.session().is_none_or(is_reported),
            "a session is told of what it is to give back",
        )
    }

    pub(super) fn audit_tickets(&self) -> AuditResult {
        let mut waits = 0;
        for (at, ticket) in self.tickets.iter() {
            self.audit_ticket(at, ticket)?;
            ensure(
                ticket.id < LogPosition::first_after(self.applied).ticket_id(),
                "a ticket was made by an applied slot",
            )?;
            self.audit_ticket_action(ticket)?;
            if let Requester::Session { session, seq, .. } = ticket.requester {
                let session = self.sessions.at(session);
                ensure(
                    session.zone == ticket.zone,
                    "a session waits in its own zone",
                )?;
                let answer = session.answers.iter().find(|answer| answer.seq == seq);
                if let Some(answer) = answer {
                    waits += 1;
                    ensure(
                        matches!(answer.outcome, RequestOutcome::Waiting(waits) if waits == at),
                        "a retry finds its ticket",
                    )?;
                }
            }
        }
        let sessions = self.sessions.iter();
        let answers = sessions.flat_map(|(_, session)| &session.answers);
        let waiting = answers.filter(|answer| matches!(answer.outcome, RequestOutcome::Waiting(_)));
        ensure(
            waiting.count() == waits,
            "a retry finds a ticket that waits",
        )?;
        let listed = self.tickets.iter();
        let listed = listed
            .map(|(at, _)| self.claimed_lock_count(at))
            .sum::<usize>();
        ensure(
            listed == self.queues.entries().len(),
            "tickets list all places",
        )
    }

    fn audit_ticket_action(&self, ticket: &Ticket) -> AuditResult {
        let (life, reentrant) = match &ticket.action {
            TicketAction::Acquire(options) => (options.lifetime, options.reentrant),
            TicketAction::Convert(grant) => {
                let grant = self.grants.at(*grant);
                ensure(
                    grant.zone == ticket.zone,
                    "a grant is converted in its zone",
                )?;
                ensure(!grant.is_lost(), "a lost grant has no holder")?;
                return ensure(
                    grant.entered <= 1 || !self.is_ticket_alive(ticket),
                    "what is entered more than once is not converted",
                );
            }
        };
        ensure(
            life != Lifetime::Session || ticket.session().is_some(),
            "a session lock is asked for by its session",
        )?;
        ensure(
            life == Lifetime::Session || !reentrant,
            "only a lock that lives with its session is re-entrant",
        )?;
        let mut shares = self
            .claimed_locks(ticket)
            .map(|claimed| claimed.packed_mode);
        ensure(
            !reentrant || shares.all(|packed_mode| packed_mode.permits().is_none()),
            "permits are never re-entrant",
        )
    }

    /// Checks the locks that a claim for any left when it was offered one of them.
    fn audit_any_of_alternatives(&self, ticket: &Ticket) -> AuditResult {
        let callers = ticket.presence.as_ref();
        let others = callers.map_or(&[][..], |callers| &callers.other_locks);
        let is_chosen = ticket.options().is_some_and(|options| !options.any);
        ensure(
            others.is_empty()
                || is_chosen && self.queues.entries_of(ticket).count() == ticket.wanted_count(),
            "a claim that was offered one of several locks waits for that one",
        )?;
        let is_other = |key| others.iter().any(|part| part.key.as_bytes() == key);
        let waits_there = self.requested_lock_keys(ticket).any(is_other);
        let mut modes = others.iter().map(|part| part.mode);
        let by_permits = modes.any(|mode| matches!(mode, Mode::Permits { .. }));
        ensure(
            !waits_there && !by_permits,
            "the others of several locks are others, and not shared by permits",
        )
    }

    fn audit_ticket_taints(&self, ticket: &Ticket) -> AuditResult {
        let Some(taints) = &ticket.taints else {
            return Ok(());
        };
        ensure(
            self.awaits_taint_review(ticket) == self.has_outdated_taints(ticket),
            "a waiting claim follows the taints of its locks",
        )?;
        ensure(
            ticket.options().is_some() && !(ticket.offered && taints.is_blocked),
            "a taint sets aside neither a conversion nor an offer",
        )?;
        let callers = ticket.presence.iter();
        let others = callers.flat_map(|presence| &presence.other_locks);
        let others = others.map(|part| part.key.as_bytes());
        let known: Vec<&[u8]> = self.requested_lock_keys(ticket).chain(others).collect();
        let is_alternative = |part: &Part| {
            ticket.requested_locks().is_none()
                && !ticket.is_reentrant()
                && part.key.kind() == KeyKind::Plain
                && !matches!(part.mode, Mode::Permits { .. })
                && !known.contains(&part.key.as_bytes())
        };
        ensure(
            taints.skipped_locks.iter().all(is_alternative),
            "the tainted ones of several locks are others, and not shared by permits",
        )
    }

    fn audit_ticket(&self, at: Ref<Ticket>, ticket: &Ticket) -> AuditResult {
        let mut keys = KeyOrderCheck::default();
        for (_, entry) in self.queues.entries_of(ticket) {
            let queue = self.queues.at(entry.queue);
            let lock = self.locks.at(queue.lock);
            ensure(entry.ticket == at, "a ticket's place is its own")?;
            ensure(lock.zone == ticket.zone, "a ticket waits in its own zone")?;
            keys.check_next(&lock.key)?;
        }
        ensure(keys.count > 0, "a claim has a key")?;
        self.audit_any_of_alternatives(ticket)?;
        self.audit_indirect_claim(ticket)?;
        self.audit_pool_claim(ticket)?;
        self.audit_ticket_taints(ticket)?;
        let is_due = || {
            self.can_serve_ticket(ticket)
                || self.find_reentry_for_ticket(ticket).is_some()
                || self.stuck_conversion_blockers(ticket).is_some()
        };
        let is_passed = ticket.offered
            || ticket.is_set_aside()
            || self.is_sweeping(ticket.zone)
            || self.awaits_taint_review(ticket)
            || ticket.requested_locks().is_some();
        let stands = self.is_ticket_alive(ticket) && !is_passed && is_due();
        let mut queues = self.queues.entries_of(ticket).map(|(_, entry)| entry.queue);
        ensure(
            !stands || queues.any(|queue| self.queues.at(queue).is_deferred),
            "a waiting claim is blocked",
        )
    }
}
