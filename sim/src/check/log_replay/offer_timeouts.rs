//! The leader ends an offer only after its server has had a second of true time to answer (rule 32).

use super::super::Violations;
use crate::Nanos;
use crate::hardware::clock::DRIFT_PPM_MAX;
use crate::run::coverage::{Mark, Marks};
use crate::scenario::MS;
use std::collections::BTreeMap;
use tenure_core::base::ids::TicketId;
use tenure_core::base::limits::ANSWER_MS;
use tenure_core::protocol::answer::{Answer, Event};
use tenure_core::protocol::command::{Command, CommandId, Operation};

/// The time for an answer, as the fastest clock counts it.
const ANSWER_TIME_MIN: Nanos = ANSWER_MS * (MS - DRIFT_PPM_MAX.unsigned_abs());

/// The true time at which each open offer was chosen.
#[derive(Debug, Default)]
pub(super) struct OfferChecker(BTreeMap<TicketId, Nanos>);

impl OfferChecker {
    pub(super) fn on_event(
        &mut self,
        event: &Event,
        commands: &BTreeMap<CommandId, Command>,
        errors: &mut Violations,
        marks: &mut Marks,
    ) {
        let is_expiry = |it: &Command| matches!(it.operation, Operation::ExpireOffer { .. });
        match event {
            Event::Offered { ticket } => {
                self.0.entry(*ticket).or_insert(errors.now);
            }
            Event::PassedOver { ticket } | Event::Ended { ticket, .. } => {
                self.0.remove(ticket);
            }
            Event::Answered {
                command_id,
                answer: Answer::Offered { ticket },
            } if commands.get(command_id).is_some_and(is_expiry) => {
                marks.hit(Mark::OfferExpired);
                self.check_expiry(*ticket, errors);
            }
            _ => {}
        }
    }

    /// A leader with a wrong clock cannot measure the time.
    fn check_expiry(&self, ticket: TicketId, errors: &mut Violations) {
        let Some(chosen) = self.0.get(&ticket).filter(|_| errors.clock_slack == 0) else {
            return;
        };
        let age = errors.now - chosen;
        errors.check(
            age >= ANSWER_TIME_MIN,
            "an offer leaves time for its answer",
            || format!("the offer to ticket {ticket} was ended after {age} ns"),
        );
    }
}
