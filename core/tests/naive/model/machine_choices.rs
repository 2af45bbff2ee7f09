//! The events of the machine, from which the model takes what the promises leave open.

use super::hidden_offers::HiddenOffer;
use crate::observe::Observation;
use tenure_core::base::ids::{Fence, SessionId, TicketId, Version};
use tenure_core::protocol::answer::{Answer, Event};
use tenure_core::protocol::command::CommandId;
use tenure_core::protocol::lock_set::LockSet;

pub(super) struct MachineChoices<'a> {
    after: &'a Observation,
    all: &'a [Event],
    /// How many of these events came before the current command's answer.
    by_now: usize,
    hidden: Option<&'a HiddenOffer>,
}

/// An identifier for something that the machine should have made but did not. The comparison then
/// fails.
const NEVER: u64 = u64::MAX;

impl<'a> MachineChoices<'a> {
    pub(super) const fn new(all: &'a [Event], after: &'a Observation) -> Self {
        Self {
            after,
            all,
            by_now: all.len(),
            hidden: None,
        }
    }

    pub(super) const fn assuming(self, hidden: Option<&'a HiddenOffer>) -> Self {
        Self { hidden, ..self }
    }

    /// The events up to the answer to this command.
    pub(super) fn until(&self, command: Option<CommandId>) -> Self {
        let is_answer = |event: &Event| matches!(event, Event::Answered { command_id, .. } if Some(*command_id) == command);
        let at = self.all.iter().position(is_answer);
        Self {
            by_now: at.map_or(self.all.len(), |at| at + 1),
            ..*self
        }
    }

    pub(super) fn answer(&self, of: CommandId) -> Option<&Answer> {
        self.all.iter().find_map(|event| match event {
            Event::Answered { command_id, answer } if *command_id == of => Some(answer),
            _ => None,
        })
    }

    pub(super) fn end_of(&self, of: TicketId) -> Option<&'a Answer> {
        self.all.iter().find_map(|event| match event {
            Event::Ended { ticket, answer } if *ticket == of => Some(answer),
            _ => None,
        })
    }

    pub(super) fn end_so_far(&self, of: TicketId) -> Option<&Answer> {
        MachineChoices::new(&self.all[..self.by_now], self.after).end_of(of)
    }

    /// Whether a waiting claim got an offer at its first turn after the `emitted` events, and was not passed over.
    pub(super) fn was_offered_next(&self, ticket: TicketId, emitted: &[Event]) -> bool {
        let offer = Event::Offered { ticket };
        let is_turn = |event: &&Event| **event == offer || **event == Event::PassedOver { ticket };
        let turns_so_far = emitted.iter().filter(is_turn).count();
        self.all.iter().filter(is_turn).nth(turns_so_far) == Some(&offer)
    }

    /// The locks that a waiting claim was granted, or is offered. Nothing shows those of an offer that
    /// another one replaces later in the entry.
    pub(super) fn locks_of(&self, of: TicketId) -> Option<&'a LockSet> {
        let offer = Event::Offered { ticket: of };
        let (so_far, later) = self.all.split_at(self.by_now);
        if so_far.contains(&offer) && later.contains(&offer) {
            return None;
        }
        if let Some(Answer::Granted(grant)) = self.end_of(of) {
            return Some(&grant.parts);
        }
        let mut all = self.after.tickets.iter();
        let found = all.find(|(_, id, view)| *id == of && view.offered);
        found.map(|(.., view)| &view.parts)
    }

    /// The same for the offer that follows the `emitted` events. Time and the first command may each
    /// cause one, with no answer between them.
    pub(super) fn next_locks_of(&self, of: TicketId, emitted: &[Event]) -> Option<&'a LockSet> {
        let offer = Event::Offered { ticket: of };
        let offers_so_far = emitted.iter().filter(|event| **event == offer).count();
        self.locks_of(of)
            .filter(|_| self.count_offers(of) <= offers_so_far + 1)
            .or_else(|| self.hidden?.locks_for(of))
    }

    /// Whether a claim got an offer and lost it again, so that nothing shows its locks.
    pub(super) fn has_hidden_offer(&self, to: TicketId) -> bool {
        match self.count_offers(to) {
            0 => false,
            1 => self.locks_of(to).is_none(),
            _ => true,
        }
    }

    pub(super) fn count_offers(&self, to: TicketId) -> usize {
        let offer = Event::Offered { ticket: to };
        self.all.iter().filter(|event| **event == offer).count()
    }

    /// Whether a wait ended with this grant.
    pub(super) fn was_granted(&self, fence: Fence) -> bool {
        self.all.iter().any(|event| match event {
            Event::Ended { answer, .. } => Self::fence(Some(answer)) == fence,
            _ => false,
        })
    }

    /// The fence of the grant in this answer.
    pub(super) fn fence(answer: Option<&Answer>) -> Fence {
        match answer {
            Some(Answer::Granted(grant)) => grant.fence,
            _ => Fence::new(NEVER),
        }
    }

    pub(super) fn ticket(answer: Option<&Answer>) -> TicketId {
        match answer {
            Some(Answer::Queued { ticket, .. }) => *ticket,
            _ => TicketId::new(NEVER),
        }
    }

    pub(super) fn version(answer: Option<&Answer>) -> Version {
        match answer {
            Some(Answer::Written { version } | Answer::TagsEdited { version, .. }) => *version,
            _ => Version::new(NEVER),
        }
    }

    /// The session that this answer opened.
    pub(super) fn session(answer: Option<&Answer>) -> SessionId {
        match answer {
            Some(Answer::SessionOpened { session, .. }) => *session,
            _ => SessionId::new(u128::from(NEVER)),
        }
    }
}
