//! Cancels a waiting claim.

use crate::base::collections::record_table::Ref;
use crate::base::ids::{TicketId, ZoneId};
use crate::machine::Machine;
use crate::machine::delivery::request_dedup::RequestSource;
use crate::machine::store::records::{Session, Ticket};
use crate::protocol::answer::{Answer, Refusal};
use crate::protocol::claim_outcome::Outcome;
use crate::protocol::command::{Cause, Command, Operation};

impl Machine {
    pub(in crate::machine) fn cancel_ticket(
        &mut self,
        command: &Command,
        id: TicketId,
        from: RequestSource,
    ) -> Result<Answer, Refusal> {
        let zone = command.zone;
        if let Some(at) = self.tickets.find(zone, &id) {
            self.refresh_and_check_waiting(at);
        }
        let at = self.require_cancellable_ticket(zone, id, from.session())?;
        let mut explanation = self.explain_cancellation(self.tickets.at(at), &command.principal);
        if let Operation::SkipWait { newer, .. } = command.operation {
            explanation.details.outcome = Some(Outcome::Skipped);
            explanation.cause = Some(Cause {
                by: explanation.cause.map(|cause| cause.by).unwrap_or_default(),
                reason: alloc::format!("overtaken by run {newer}"),
            });
        }
        self.refuse_explained_ticket(at, Refusal::Cancelled, &explanation);
        self.budget.allow_at_least_one_lock();
        self.serve_marked_locks(false);
        Ok(Answer::Cancelled { ticket: id })
    }

    /// A waiting ticket. Only a session itself can cancel its tickets.
    pub(in crate::machine) fn require_cancellable_ticket(
        &self,
        zone: ZoneId,
        id: TicketId,
        session: Option<Ref<Session>>,
    ) -> Result<Ref<Ticket>, Refusal> {
        let found = self.tickets.find(zone, &id);
        let own = found.filter(|at| {
            let ticket = self.tickets.at(*at);
            let owner = ticket.session();
            self.is_ticket_alive(ticket) && (owner.is_none() || owner == session)
        });
        own.ok_or(Refusal::NoSuchTicket)
    }
}
