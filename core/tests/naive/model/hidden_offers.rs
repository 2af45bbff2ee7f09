//! Offers that a claim for any gets and loses within one entry. Nothing shows their locks.

use super::machine_choices::MachineChoices;
use super::{Model, Ticket};
use crate::observe::Observation;
use tenure_core::base::ids::TicketId;
use tenure_core::protocol::answer::Event;
use tenure_core::protocol::lock_set::{LockSet, Part};

/// An assumption about such an offer. The model follows it only if the claim may get those locks.
pub(crate) struct HiddenOffer {
    ticket: TicketId,
    locks: LockSet,
}

impl HiddenOffer {
    pub(super) fn locks_for(&self, ticket: TicketId) -> Option<&LockSet> {
        (self.ticket == ticket).then_some(&self.locks)
    }
}

impl Model {
    /// Each choice of locks that a hidden offer of this entry may have had.
    pub(crate) fn possible_hidden_offers(
        &self,
        events: &[Event],
        after: &Observation,
    ) -> Vec<HiddenOffer> {
        let seen = MachineChoices::new(events, after);
        let tickets = self.zones.iter().flat_map(|zone| &zone.tickets);
        tickets
            .filter(|ticket| seen.has_hidden_offer(ticket.id))
            .flat_map(Ticket::possible_offers)
            .collect()
    }

    /// Whether an entry has a hidden offer and several ends. Their order is not promised, and decides which locks
    /// are free for the offer.
    pub(crate) fn hides_choice_of_offer(&self, events: &[Event], after: &Observation) -> bool {
        let seen = MachineChoices::new(events, after);
        self.zones.iter().any(|zone| {
            let mut tickets = zone.tickets.iter();
            zone.has_several_ends(after.now)
                && tickets.any(|ticket| ticket.any.is_some() && seen.has_hidden_offer(ticket.id))
        })
    }
}

impl Ticket {
    fn possible_offers(&self) -> Vec<HiddenOffer> {
        let candidates: Vec<&Part> = self.parts.iter().chain(&self.callers.others).collect();
        let masks = 0..1_usize << candidates.len();
        masks
            .filter(|mask| mask.count_ones() as usize == self.wanted())
            .filter_map(|mask| {
                let chosen = (0..candidates.len()).filter(|nth| mask >> nth & 1 == 1);
                LockSet::new(chosen.map(|nth| candidates[nth].clone()).collect()).ok()
            })
            .map(|locks| HiddenOffer {
                ticket: self.id,
                locks,
            })
            .collect()
    }
}
