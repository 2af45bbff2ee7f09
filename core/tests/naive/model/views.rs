//! The visible state of the model: the same reads that the machine answers.

use super::{Grant, MS, Model, Nanos, Ticket, Zone};
use crate::observe::{Observation, ReadTargets};
use tenure_core::base::ids::TicketId;
use tenure_core::machine::{HolderView, LockView, TicketView, WaiterView};
use tenure_core::protocol::key::Key;
use tenure_core::protocol::lock_set::LockSet;

impl Model {
    /// The state that clients may see after this entry.
    pub(crate) fn observe(&self, known: &ReadTargets) -> Observation {
        let mut seen = Observation {
            now: self.now,
            ..Observation::default()
        };
        for zone in &self.zones {
            let moved = zone.tickets.iter().filter(|it| it.queued_at > self.now);
            seen.moved_last.extend(moved.map(|it| it.id));
            for key in &known.keys {
                seen.locks.push((zone.id, zone.lock_view(key, self.now)));
            }
            for (_, id) in known.tickets.iter().filter(|(of, _)| *of == zone.id) {
                if let Some(view) = zone.ticket_view(*id) {
                    seen.tickets.push((zone.id, *id, view));
                }
            }
            for (_, id) in known.sessions.iter().filter(|(of, _)| *of == zone.id) {
                if zone.session(*id).is_some() {
                    seen.sessions.push((zone.id, *id));
                }
            }
        }
        seen
    }

    /// Whether no work is left for the next entry.
    pub(crate) fn is_settled(&self) -> bool {
        self.zones.iter().all(|zone| !zone.late)
    }

    /// How many stored answers, and locks that stayed closed after their grant, end by this time.
    pub(crate) fn count_due_answers_and_delays(&self, now: Nanos) -> usize {
        let answers = self.zones.iter().flat_map(|zone| &zone.keyed);
        let answers = answers.filter(|answer| answer.until.is_some_and(|until| until <= now));
        let delays = self.zones.iter().flat_map(|zone| &zone.lost);
        let delays = delays.filter(|lost| lost.until <= now);
        answers.count() + delays.map(|lost| lost.grant.parts.count()).sum::<usize>()
    }

    /// The next deadline.
    pub(crate) fn next_deadline(&self) -> Option<Nanos> {
        let zones = self.zones.iter();
        zones.flat_map(Zone::deadlines).min()
    }

    /// All deadlines, the next one first.
    pub(crate) fn deadlines(&self) -> Vec<Nanos> {
        let mut all: Vec<Nanos> = self.zones.iter().flat_map(Zone::deadlines).collect();
        all.sort_unstable();
        all.dedup();
        all
    }
}

impl Zone {
    pub(super) fn has_several_ends(&self, now: Nanos) -> bool {
        self.deadlines().filter(|due| *due <= now).count() > 1
    }

    fn deadlines(&self) -> impl Iterator<Item = Nanos> {
        let grants = self.grants.iter().filter_map(|grant| grant.until);
        let tickets = self.tickets.iter().map(|ticket| ticket.until);
        let sessions = self.sessions.iter().map(|session| session.until);
        let answers = self.keyed.iter().filter_map(|remembered| remembered.until);
        let delays = self.lost.iter().map(|lost| lost.until);
        grants
            .chain(tickets)
            .chain(sessions)
            .chain(answers)
            .chain(delays)
    }

    fn lock_view(&self, key: &Key, now: Nanos) -> LockView {
        let here = self.grants.iter().filter(|g| g.parts.of(key).is_some());
        let waits = self.tickets_in_order().into_iter();
        let waits = waits.filter(|t| t.parts.of(key).is_some());
        let waiters: Vec<WaiterView> = waits.map(|t| self.waiter_view(t, key, now)).collect();
        let delays = self.delay_blockers(now).into_iter();
        let delays = delays.filter(|(of, _)| of == key);
        LockView {
            key: key.clone(),
            holders: here
                .map(|grant| self.holder_view(grant, key, now))
                .collect(),
            waiting: waiters.len() as u64,
            waiters,
            delays: delays.map(|(_, one)| one).collect(),
            card: self.metadata(key),
            tainted_prefix: self.longest_tainted_prefix(key),
        }
    }

    fn holder_view(&self, grant: &Grant, key: &Key, now: Nanos) -> HolderView {
        let granted = self.grant_answer(grant, now, false);
        HolderView {
            holder: grant.holder.clone(),
            user: bytes::Bytes::new(),
            owner: grant.owner.clone().unwrap_or_default(),
            mode: granted.parts.of(key).expect("it is one of its keys").mode,
            fence: grant.fence,
            session: grant.session,
            held_ms: (now - grant.since) / MS,
            remaining_ms: granted.remaining_ms,
            revoked_ms: grant.left_ms(now),
            entered: grant.entered,
            others: other_keys(&grant.parts, key),
        }
    }

    fn waiter_view(&self, ticket: &Ticket, key: &Key, now: Nanos) -> WaiterView {
        let parts = self.with_capacities(&ticket.parts);
        WaiterView {
            holder: ticket.holder.clone(),
            mode: parts.of(key).expect("it is one of its keys").mode,
            ticket: ticket.id,
            waiting_ms: now.saturating_sub(ticket.since) / MS,
            priority: ticket.priority,
            is_tainted: ticket.is_blocked,
        }
    }

    fn ticket_view(&self, id: TicketId) -> Option<TicketView> {
        let ticket = self.tickets.iter().find(|ticket| ticket.id == id)?;
        Some(TicketView {
            parts: self.with_capacities(&ticket.parts),
            session: ticket.session,
            passed_over: ticket.callers.are_away,
            offered: ticket.offered,
            is_tainted: ticket.is_blocked,
            position: self.position(ticket),
        })
    }
}

/// The other keys of a claim.
fn other_keys(parts: &LockSet, key: &Key) -> Vec<Key> {
    let keys = parts.iter().map(|part| part.key.clone());
    keys.filter(|other| other != key).collect()
}
