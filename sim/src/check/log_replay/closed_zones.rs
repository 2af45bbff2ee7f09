//! Closed zones: checks by the answers in the log what may begin there, and which commands may be
//! refused.

use super::super::Violations;
use super::LogReplay;
use crate::run::coverage::{Mark, Marks};
use std::collections::{BTreeMap, BTreeSet};
use tenure_core::base::ids::{SessionId, TicketId, ZoneId};
use tenure_core::config::{Access, Change, SharedConfig};
use tenure_core::protocol::answer::{Answer, Event, Refusal};
use tenure_core::protocol::command::{Command, CommandId, Operation};

/// The zones that operators closed.
#[derive(Debug, Default)]
pub(super) struct ClosedZones {
    zones: BTreeMap<ZoneId, Access>,
    /// All sessions that were ever opened. A repeated answer about them is nothing new.
    sessions: BTreeSet<SessionId>,
}

impl ClosedZones {
    fn access(&self, zone: ZoneId) -> Access {
        self.zones.get(&zone).copied().unwrap_or_default()
    }

    /// The shared configuration was changed. `shared` has the names of zones.
    pub(super) fn on_config_changed(&mut self, shared: &SharedConfig, change: &Change) {
        if let Change::Access { name, access } = change
            && let Some(zone) = shared.zone_named(name)
        {
            self.zones.insert(zone, *access);
        }
    }

    /// Whether the zone is closed for this kind of command.
    fn is_closed_for(&self, command: &Command) -> bool {
        let access = self.access(command.zone);
        match command.operation {
            Operation::Acquire(_) | Operation::OpenSession { .. } | Operation::Push { .. } => {
                access != Access::Open
            }
            Operation::Convert(_) | Operation::Transfer { .. } | Operation::Adopt { .. } => {
                access == Access::Frozen
            }
            _ => false,
        }
    }
}

impl LogReplay {
    /// Checks that nothing new begins in a closed zone, and that no client gets anything more in a
    /// frozen one. Call this before the event is recorded, because the records tell what is new.
    pub(super) fn check_zone_open(
        &mut self,
        event: &Event,
        commands: &BTreeMap<CommandId, Command>,
        errors: &mut Violations,
        marks: &mut Marks,
    ) {
        match event {
            Event::Answered { command_id, answer } => {
                if let Some(command) = commands.get(command_id)
                    && self.is_new_effect(command, answer)
                {
                    let is_refused = self.closed.is_closed_for(command);
                    errors.check(!is_refused, "a closed zone begins nothing new", || {
                        format!("{command:?} was answered {answer:?}")
                    });
                }
            }
            Event::Offered { ticket } => self.check_served_unfrozen(*ticket, errors),
            Event::Ended { ticket, answer } => match answer {
                Answer::Granted(grant) if !self.is_live_grant(grant) => {
                    self.check_served_unfrozen(*ticket, errors);
                }
                Answer::Refused(Refusal::ZoneClosed) => {
                    marks.hit(Mark::TurnedAway);
                    let is_valid = self.is_ticket_zone_frozen(*ticket);
                    errors.check(is_valid, "no refusal without its reason", || {
                        format!("ticket {ticket} was turned away, and its zone is not frozen")
                    });
                }
                _ => {}
            },
            Event::PassedOver { .. }
            | Event::Lost { .. }
            | Event::Revoked { .. }
            | Event::SessionExpired { .. }
            | Event::SessionKilled { .. } => {}
        }
    }

    /// A command was refused because its zone is closed.
    pub(super) fn check_zone_closed_refusal(
        &mut self,
        command: &Command,
        errors: &mut Violations,
        marks: &mut Marks,
    ) {
        marks.hit(Mark::ZoneClosed);
        let is_valid = !self.dedup.is_first_refusal(command) || self.closed.is_closed_for(command);
        errors.check(is_valid, "no refusal without its reason", || {
            format!("{command:?}: its zone is open for that")
        });
    }

    /// Whether this answer gives the command something new, and does not repeat an earlier one.
    fn is_new_effect(&mut self, command: &Command, answer: &Answer) -> bool {
        match (answer, &command.operation) {
            (
                Answer::Granted(grant),
                Operation::Acquire(_) | Operation::Convert(_) | Operation::Adopt { .. },
            ) => !grant.replayed && !self.is_live_grant(grant),
            (
                Answer::Queued { ticket, .. } | Answer::BookingQueued { ticket, .. },
                Operation::Acquire(_),
            ) => !self.tickets.contains_key(ticket),
            (Answer::Transferred { fence, .. }, _) => {
                self.locks.live_grant(command.zone, *fence).is_some()
            }
            (Answer::SessionOpened { session, .. }, _) => self.closed.sessions.insert(*session),
            _ => false,
        }
    }

    /// A waiter is served. One that was offered its locks before the zone was frozen may still take
    /// them.
    fn check_served_unfrozen(&self, ticket: TicketId, errors: &mut Violations) {
        let is_valid = self.queue_order.is_served(ticket) || !self.is_ticket_zone_frozen(ticket);
        errors.check(is_valid, "a frozen zone gives nothing", || {
            format!("ticket {ticket} was served")
        });
    }

    /// The waiting bookings that are set aside until their zone opens.
    pub(super) fn bookings_in_frozen_zones(&self) -> Vec<TicketId> {
        let bookings = self
            .tickets
            .iter()
            .filter(|(_, claim)| claim.acquire().is_some_and(|acquire| acquire.detached));
        bookings
            .map(|(ticket, _)| *ticket)
            .filter(|ticket| self.is_ticket_zone_frozen(*ticket))
            .collect()
    }

    pub(super) fn is_ticket_zone_frozen(&self, ticket: TicketId) -> bool {
        let claim = self.tickets.get(&ticket);
        claim.is_some_and(|claim| self.closed.access(claim.command.zone) == Access::Frozen)
    }
}
