//! The wait queues: their order, and which claim is next.

use super::claims::{Usage, reported_or_first};
use super::machine_choices::MachineChoices;
use super::{Nanos, Ticket, Zone, nanos};
use tenure_core::base::ids::TicketId;
use tenure_core::base::limits::PRIORITY_STEP;
use tenure_core::config::Access;
use tenure_core::machine::Limits;
use tenure_core::protocol::answer::{Answer, Event, Refusal};
use tenure_core::protocol::command::Mode;
use tenure_core::protocol::key::Key;
use tenure_core::protocol::lock_set::LockSet;

impl Zone {
    /// Serves the first claims of the queues until none can be served.
    pub(super) fn serve(
        &mut self,
        now: Nanos,
        limits: &Limits,
        seen: &MachineChoices<'_>,
        emitted: &mut Vec<Event>,
    ) {
        self.late = false;
        self.refuse_deadlocked(now, limits, seen, emitted);
        self.end_orphaned_conversions(now, emitted);
        while self.serve_one(true, now, limits, seen, emitted)
            || self.serve_one(false, now, limits, seen, emitted)
        {}
    }

    /// If `follows`, a claim for any lock takes only the one that the machine gave it. The order in
    /// which the locks of one entry become free is not promised.
    fn serve_one(
        &mut self,
        follows: bool,
        now: Nanos,
        limits: &Limits,
        seen: &MachineChoices<'_>,
        emitted: &mut Vec<Event>,
    ) -> bool {
        let waiting = self.tickets.iter();
        let waiting = waiting.filter(|ticket| !ticket.offered && !ticket.is_set_aside());
        let waiting: Vec<Ticket> = waiting.cloned().collect();
        for ticket in waiting {
            let id = ticket.id;
            let reported = seen.end_of(id);
            let shown = seen.next_locks_of(id, emitted);
            let in_vain = self.over_capacity_refusal(&ticket, seen.end_so_far(id));
            let in_vain = in_vain.or_else(|| self.permit_deadlock(&ticket, reported));
            let answer = if let Some(owned) = self.owned_refusal_in_queue(&ticket, seen) {
                owned
            } else if let Some(refusal) = in_vain {
                self.unservable_refusal(Some(refusal), reported)
            } else if ticket.reentrant
                && self.is_first_in_all_queues(&ticket)
                && let Some(answer) = self.reenter(&ticket, now, limits, reported)
            {
                // A re-entrant claim may be overtaken by another claim of its session, which it
                // then does not match. Its refusal may come with the next entry.
                if reported.is_none()
                    && matches!(answer, Answer::Refused(Refusal::NotCovered { .. }))
                {
                    self.late = true;
                    continue;
                }
                answer
            } else if let Some(parts) = self.grantable_locks(&ticket, shown) {
                // The locks of a replaced offer are not shown. It chooses last, when the most are free.
                let must_wait = shown.map_or(seen.count_offers(id) > 1, |had| *had != parts);
                // So does a claim that was refused since its owner holds a lock, which may not be free yet.
                let was_owned = matches!(
                    seen.end_so_far(id),
                    Some(Answer::Refused(Refusal::Owned { .. }))
                );
                if follows && ticket.any.is_some() && (must_wait || was_owned) {
                    continue;
                }
                if self.access == Access::Frozen {
                    let answer = self.unservable_refusal(None, reported);
                    self.end_ticket(id, answer, now, emitted);
                    return true;
                }
                if self.needs_offer(&ticket) {
                    if !self.keep_turn_if_present(&ticket, now, limits, seen, emitted) {
                        return true;
                    }
                    self.offer(id, parts, now);
                    emitted.push(Event::Offered { ticket: id });
                    return true;
                }
                let served = self.as_served(ticket, parts);
                Answer::Granted(self.grant(&served, now, MachineChoices::fence(reported)))
            } else {
                continue;
            };
            self.end_ticket(id, answer, now, emitted);
            return true;
        }
        false
    }

    /// The refusal of a claim that is next and gets nothing: it could never be served, or the zone
    /// is frozen.
    fn unservable_refusal(&self, in_vain: Option<Refusal>, reported: Option<&Answer>) -> Answer {
        let frozen = (self.access == Access::Frozen).then_some(Refusal::ZoneClosed);
        let reasons = in_vain.into_iter().chain(frozen).map(Answer::Refused);
        reported_or_first(&reasons.collect::<Vec<_>>(), reported).expect("a reason")
    }

    /// The refusal of a claim for more permits than the lock has. As the first in the queue of that
    /// lock it would block the queue for ever. It may be refused earlier, when it is the first in
    /// another queue.
    fn over_capacity_refusal(&self, ticket: &Ticket, reported: Option<&Answer>) -> Option<Refusal> {
        let in_front = |key: &Key| self.is_first_in_queue(ticket, key);
        let may = ticket.parts.iter().any(|part| in_front(&part.key));
        ticket.parts.iter().find_map(|part| {
            let Usage::ByPermits(capacity) = self.usage(&part.key) else {
                return None;
            };
            let refusal = Refusal::HasCapacity { capacity };
            let is_reported = reported == Some(&Answer::Refused(refusal.clone()));
            let is_due = in_front(&part.key) || (may && is_reported);
            let too_many = matches!(part.mode, Mode::Permits { n, .. } if n > capacity);
            (too_many && is_due).then_some(refusal)
        })
    }

    /// Offers locks to a claim. Its client is first asked whether it is still there.
    pub(super) fn offer(&mut self, id: TicketId, parts: LockSet, now: Nanos) {
        let waits = self.tickets.iter().find(|ticket| ticket.id == id);
        let ends = self.offer_ends(waits.expect("it waits"), now);
        let mut all = self.tickets.iter_mut();
        let ticket = all.find(|ticket| ticket.id == id).expect("it waits");
        ticket.callers.are_away = false;
        ticket.offered = true;
        // A claim for any lock leaves the queues of the others.
        if ticket.any.take().is_some() {
            let others = ticket.parts.iter();
            let others = others.filter(|part| parts.of(&part.key).is_none());
            ticket.callers.others = others.cloned().collect();
        }
        ticket.parts = parts;
        ticket.until = ends;
    }

    /// Whether no claim is ahead of this one for any of its locks.
    fn is_first_in_all_queues(&self, ticket: &Ticket) -> bool {
        let mut keys = ticket.parts.iter().map(|part| &part.key);
        keys.all(|key| self.is_first_in_queue(ticket, key))
    }

    /// Whether no claim is ahead of this one for this lock. An offered lock counts as held.
    pub(super) fn is_first_in_queue(&self, ticket: &Ticket, key: &Key) -> bool {
        self.tickets_ahead(ticket, key)
            .iter()
            .all(|one| one.offered)
    }

    /// The claims ahead of a ticket in the queue of a lock. The ticket need not be queued yet.
    fn tickets_ahead(&self, ticket: &Ticket, key: &Key) -> Vec<&Ticket> {
        let mut line = self.tickets_in_order();
        line.retain(|one| one.parts.of(key).is_some() && one.queue_key() < ticket.queue_key());
        line
    }

    /// The waiting claims of a lock without an offer.
    pub(super) fn wait_queue(&self, key: &Key) -> Vec<&Ticket> {
        let mut line = self.tickets_in_order();
        line.retain(|ticket| !ticket.offered && ticket.parts.of(key).is_some());
        line
    }

    pub(super) fn tickets_in_order(&self) -> Vec<&Ticket> {
        let mut all: Vec<&Ticket> = self.tickets.iter().collect();
        all.sort_by_key(|ticket| ticket.queue_key());
        all
    }

    /// The position of a claim: the number of claims ahead plus one, in the shortest queue if any
    /// lock is enough.
    pub(super) fn position(&self, ticket: &Ticket) -> u64 {
        let keys = ticket.parts.iter().map(|part| &part.key);
        let before = keys.map(|key| self.tickets_ahead(ticket, key).len() as u64);
        let before = match ticket.any.is_some() || ticket.count.is_some() {
            false => before.sum(),
            true => before.min().unwrap_or(0),
        };
        before + 1
    }
}

impl Ticket {
    pub(super) const fn is_set_aside(&self) -> bool {
        self.callers.are_away || self.is_blocked
    }

    /// The sort key of the queue: first claims with an offer, then conversions, then the others,
    /// then those whose clients are gone, and last those that a taint blocks, each in order of arrival.
    /// Each level of priority counts as a minute.
    pub(super) fn queue_key(&self) -> (u8, i128, TicketId) {
        let (kind, arrival, id) = self.own_turn();
        match self.offered {
            // An earlier offer must be answered earlier.
            true => (0, self.until.into(), id),
            false if self.is_blocked => (4, arrival, id),
            false if self.callers.are_away => (3, arrival, id),
            false => (kind, arrival, id),
        }
    }

    /// The sort key while the claim has no offer and is not set aside.
    pub(super) fn own_turn(&self) -> (u8, i128, TicketId) {
        let kind = if self.converts.is_some() { 1 } else { 2 };
        let earlier = u64::from(self.priority) * nanos(PRIORITY_STEP);
        let arrival = i128::from(self.queued_at) - i128::from(earlier);
        (kind, arrival, self.id)
    }
}
