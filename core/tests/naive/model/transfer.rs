//! Transfer of a lock to a waiting client that the holder chose.

use super::claims::{permits, reported_or_first};
use super::machine_choices::MachineChoices;
use super::{Grant, Nanos, Ticket, Zone};
use tenure_core::base::ids::TicketId;
use tenure_core::config::Access;
use tenure_core::protocol::answer::{Answer, Event, Refusal};
use tenure_core::protocol::lock_set::{LockSet, Part};

impl Zone {
    /// Either the chosen client gets everything that it waits for in this step, or nothing changes.
    pub(super) fn transfer(
        &mut self,
        grant: Option<Grant>,
        to: TicketId,
        now: Nanos,
        seen: &MachineChoices<'_>,
        reported: Option<&Answer>,
        emitted: &mut Vec<Event>,
    ) -> Answer {
        let Some(grant) = grant else {
            return Answer::Refused(Refusal::NotHeld);
        };
        let mut reasons = Vec::new();
        if self.access == Access::Frozen {
            reasons.push(Answer::Refused(Refusal::ZoneClosed));
        }
        if grant.entered > 1 {
            let entered = grant.entered;
            reasons.push(Answer::Refused(Refusal::Entered { entered }));
        }
        if grant.revoked.is_some() {
            reasons.push(Answer::Refused(Refusal::Revoked));
        }
        if self.has_waiting_conversion(grant.fence) {
            reasons.push(Answer::Refused(Refusal::Converting));
        }
        let heir = self.transfer_target(&grant, to).cloned();
        let gets = match &heir {
            None => Err(vec![Answer::Refused(Refusal::NoSuchTicket)]),
            Some(heir) => self.transferable_locks(heir, &grant, now, reported),
        };
        let owned = |heir: &Ticket| match &gets {
            _ if !heir.may_own_other_candidates() => self.owned_refusals(heir, Some(grant.fence)),
            Ok(chosen) => self.owned_refusals_at(heir.owner.as_ref(), chosen, Some(grant.fence)),
            Err(_) => Vec::new(),
        };
        reasons.extend(heir.iter().flat_map(owned));
        reasons.extend(heir.iter().flat_map(|heir| self.taint_refusals_of(heir)));
        reasons.extend(gets.clone().err().into_iter().flatten());
        if let Some(answer) = reported_or_first(&reasons, reported) {
            return answer;
        }
        let (heir, parts) = heir.zip(gets.ok()).expect("else there is a reason");
        let fence = grant.fence;
        self.remove_grant(fence, now);
        if self.needs_offer(&heir) {
            self.offer(to, parts, now);
            emitted.push(Event::Offered { ticket: to });
        } else {
            let heir = self.as_served(heir, parts);
            let next = self.grant(&heir, now, MachineChoices::fence(seen.end_of(to)));
            self.end_ticket(to, Answer::Granted(next), now, emitted);
        }
        Answer::Transferred { fence, to }
    }

    /// The claim that waits for one of the locks, and is not offered any of them yet.
    fn transfer_target(&self, grant: &Grant, to: TicketId) -> Option<&Ticket> {
        let mut all = self.tickets.iter();
        let ticket = all.find(|ticket| ticket.id == to)?;
        let mut parts = ticket.parts.iter();
        let waits = parts.any(|part| grant.parts.of(&part.key).is_some());
        (waits && !ticket.offered && ticket.converts.is_none()).then_some(ticket)
    }

    /// Whether the chosen claim can get its locks. It goes ahead of the queues for the locks of the
    /// grant, but must be the next for all others. A claim for any gets at least one lock of the grant,
    /// and others only to reach its count.
    fn transferable_locks(
        &self,
        heir: &Ticket,
        grant: &Grant,
        now: Nanos,
        reported: Option<&Answer>,
    ) -> Result<LockSet, Vec<Answer>> {
        let ends = Some(grant.fence);
        // If a lock has fewer permits than are held, the chosen claim may get as many as the holder
        // had.
        let is_done = matches!(reported, Some(Answer::Transferred { .. }));
        let had = |part: &Part| grant.parts.of(&part.key).map_or(0, |had| permits(had.mode));
        let takes_over = |part: &Part| is_done && (1..=had(part)).contains(&permits(part.mode));
        // If its session already holds a lock as re-entrant, it would enter that, or be refused. It
        // gets no second grant.
        let own = self.blockers_of(|one| {
            let others = one.fence != grant.fence && one.entered > 0;
            others && heir.reentrant && one.session == heir.session
        });
        let is_transferred = |part: &Part| grant.parts.of(&part.key).is_some();
        let is_free = |part: &Part| {
            if own.iter().any(|(key, _)| *key == part.key) {
                return false;
            }
            let next = is_transferred(part) || self.is_first_in_queue(heir, &part.key);
            next && (self.is_compatible(part, ends) || takes_over(part))
        };
        let needed = match heir.any {
            Some(_) => heir.wanted(),
            None => heir.parts.count(),
        };
        let mut free = Vec::from_iter(heir.parts.iter().filter(|it| is_free(it)).cloned());
        free.sort_by_key(|part| !is_transferred(part));
        let chosen = free.get(..needed).filter(|it| is_transferred(&it[0]));
        let chosen = chosen.and_then(|it| LockSet::new(it.to_vec()).ok());
        chosen.ok_or_else(|| {
            vec![Answer::Refused(
                self.held_refusal_except(heir, ends, is_free, now, reported),
            )]
        })
    }
}
