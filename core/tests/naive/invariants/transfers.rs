//! Promises about transfers: the holder has the lock until the chosen client gets it, and no other
//! client in between.

use super::{Checked, Ledger, Step, WaitingClaim, ensure};
use crate::model::compatible;
use tenure_core::base::ids::{Fence, TicketId};
use tenure_core::protocol::answer::{Answer, Event};
use tenure_core::protocol::command::{Command, Operation};
use tenure_core::protocol::lock_set::LockSet;

impl Ledger {
    pub(super) fn on_transfer(
        &mut self,
        step: &Step<'_>,
        command: &Command,
        fence: Fence,
        to: TicketId,
    ) -> Checked {
        let details = || format!("{command:?}");
        let zone = command.zone;
        self.check_zone_not_frozen(zone)?;
        let is_requested = match &command.operation {
            Operation::Transfer {
                fence: of, to: who, ..
            } => (*of, *who) == (fence, to),
            _ => false,
        };
        let mut all = self.held.iter();
        let at = all.position(|held| (held.zone, held.fence) == (zone, fence));
        let Some(at) = at.filter(|_| is_requested) else {
            return ensure(false, "only what is held is handed on", details);
        };
        let old = self.held.remove(at);
        let may = old.entered <= 1 && old.revocation.is_none();
        ensure(
            may,
            "what others are in, or want back, is not handed on",
            details,
        )?;
        let Some(next) = served_before_answer(step, command, to) else {
            return ensure(
                false,
                "the target of a transfer is served in the same step",
                details,
            );
        };
        let parts = match next {
            Some(next) => self
                .held_mut(zone, next)
                .map(|held| (held.parts.clone(), true)),
            None => self
                .offered_claim(to)
                .map(|one| (one.parts.clone(), !one.any)),
        };
        let (parts, known) = parts.expect("a served claim holds, or waits for its confirm");
        let about = parts.iter().any(|part| old.parts.of(&part.key).is_some());
        ensure(
            about,
            "the target of a transfer waited for the lock",
            details,
        )?;
        // A client that got it in between would still have it, since nothing ends without an event.
        let held = self.held.iter().filter(|one| one.zone == zone);
        let held = held.filter(|one| Some(one.fence) != next);
        let held = held.filter(|one| !self.is_over(one.session, one.ends));
        let offered = self.waiting.iter().filter(|one| one.zone == zone);
        // No event tells which lock a claim for any of several was offered.
        let offered = offered.filter(|one| one.offered && !one.any && one.id != to);
        // Nor does one tell that a taint has withdrawn an offer.
        let offered = offered.filter(|one| !self.review.concerns(one.id));
        let others = held.map(|one| &one.parts);
        let mut others = others.chain(offered.map(|one| &one.parts));
        let fits = others.all(|others| are_compatible(others, &parts));
        ensure(
            fits || !known,
            "no third one has it between the two",
            details,
        )?;
        self.chosen.push((zone, to, old.parts));
        Ok(())
    }

    fn offered_claim(&self, ticket: TicketId) -> Option<&WaitingClaim> {
        let mut all = self.waiting.iter();
        all.find(|one| one.id == ticket && one.offered)
    }
}

/// How a ticket was served in this entry before the answer to the command: with the fence, if it
/// was granted.
fn served_before_answer(step: &Step<'_>, command: &Command, to: TicketId) -> Option<Option<Fence>> {
    let is_answer = |event: &&Event| matches!(event, Event::Answered { command_id, .. } if *command_id == command.command_id);
    let mut before = step.events.iter().take_while(|event| !is_answer(event));
    before.find_map(|event| match event {
        Event::Ended {
            ticket,
            answer: Answer::Granted(grant),
        } if *ticket == to => Some(Some(grant.fence)),
        Event::Offered { ticket } if *ticket == to => Some(None),
        _ => None,
    })
}

fn are_compatible(one: &LockSet, other: &LockSet) -> bool {
    one.iter().all(|part| {
        let here = other.of(&part.key);
        here.is_none_or(|here| compatible(here.mode, part.mode))
    })
}
