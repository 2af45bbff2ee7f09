//! A waiting booking needs no client. An owner has one for each target, and a cancellation ends that one or its
//! grant, and nothing else.

use crate::check::Violations;
use crate::check::log_replay::LogReplay;
use crate::run::coverage::{Mark, Marks};
use bytes::Bytes;
use std::collections::BTreeMap;
use tenure_core::base::ids::{Fence, TicketId};
use tenure_core::protocol::answer::{Answer, Event, Grant};
use tenure_core::protocol::command::{Command, Operation};
use tenure_core::protocol::key::Key;
use tenure_core::protocol::pool::Pool;

#[derive(Debug, Eq, PartialEq)]
struct BookingName {
    user: Bytes,
    owner: Bytes,
    key: Option<Key>,
    pool: Option<Box<Pool>>,
}

impl BookingName {
    fn of(command: &Command) -> Option<Self> {
        let user = command.principal.clone();
        match &command.operation {
            Operation::CancelBooking { owner, key, pool } => Some(Self {
                user,
                owner: owner.clone(),
                key: key.clone(),
                pool: pool.clone(),
            }),
            Operation::Acquire(claim) if claim.detached => Some(Self {
                user,
                owner: claim.owner.clone()?,
                key: claim
                    .pool
                    .is_none()
                    .then(|| claim.parts.first().key.clone()),
                pool: claim.pool.clone(),
            }),
            _ => None,
        }
    }
}

/// All bookings of the log.
#[derive(Debug, Default)]
pub(in crate::check::log_replay) struct BookingLedger {
    by_ticket: BTreeMap<TicketId, BookingName>,
    by_fence: BTreeMap<Fence, BookingName>,
}

impl BookingLedger {
    pub(in crate::check::log_replay) fn on_granted(
        &mut self,
        command: &Command,
        grant: &Grant,
        errors: &mut Violations,
    ) {
        let fence = grant.fence;
        if let Operation::Acquire(claim) = &command.operation
            && claim.detached
        {
            errors.check(
                grant.life == claim.life,
                "a booking has its whole ttl",
                || format!("{claim:?} got {grant:?}"),
            );
        }
        self.by_fence
            .extend(BookingName::of(command).map(|it| (fence, it)));
    }

    pub(in crate::check::log_replay) fn on_event(
        &self,
        event: &Event,
        errors: &mut Violations,
        marks: &mut Marks,
    ) {
        match event {
            Event::Offered { ticket } | Event::PassedOver { ticket } => {
                errors.check(
                    !self.by_ticket.contains_key(ticket),
                    "a booking needs no client",
                    || format!("{event:?}"),
                );
            }
            Event::Ended {
                ticket,
                answer: Answer::Granted(_),
            } => marks.hit_if(self.by_ticket.contains_key(ticket), Mark::BookingServed),
            _ => {}
        }
    }
}

impl LogReplay {
    /// The bookings with the name of this command that have not ended. Their time may be over.
    fn waiting_bookings(&self, command: &Command) -> impl Iterator<Item = TicketId> {
        let name = BookingName::of(command);
        let tickets = self.tickets.keys().copied();
        tickets.filter(move |it| name.is_some() && self.bookings.by_ticket.get(it) == name.as_ref())
    }

    /// Whether such a booking outlasts the entry.
    fn has_lasting_booking(&self, command: &Command) -> bool {
        self.waiting_bookings(command)
            .any(|it| self.machine.ticket_view(command.zone, it).is_some())
    }

    pub(in crate::check::log_replay) fn record_waiting_booking(
        &mut self,
        command: &Command,
        ticket: TicketId,
        errors: &mut Violations,
    ) {
        if let Some(name) = BookingName::of(command) {
            errors.check(
                !self.has_lasting_booking(command),
                "an owner has one waiting booking of a target",
                || format!("{name:?}"),
            );
            self.bookings.by_ticket.insert(ticket, name);
        }
    }

    pub(in crate::check::log_replay) fn check_repeated_booking(
        &self,
        command: &Command,
        errors: &mut Violations,
        marks: &mut Marks,
    ) {
        marks.hit(Mark::BookingRepeated);
        errors.check(
            self.waiting_bookings(command).next().is_some(),
            "no refusal without its reason",
            || format!("{command:?} repeats no booking"),
        );
    }

    pub(in crate::check::log_replay) fn check_cancelled_booking(
        &self,
        command: &Command,
        answer: &Answer,
        errors: &mut Violations,
        marks: &mut Marks,
    ) {
        let name = BookingName::of(command);
        let is_its_own = match answer {
            Answer::Cancelled { ticket } => {
                marks.hit(Mark::BookingCancelled);
                self.bookings.by_ticket.get(ticket) == name.as_ref()
            }
            Answer::Released {
                fence,
                already: false,
                ..
            } => {
                marks.hit(Mark::BookingCancelledLate);
                self.bookings.by_fence.get(fence) == name.as_ref()
            }
            _ => true,
        };
        errors.check(
            is_its_own && !self.has_lasting_booking(command),
            "a cancellation ends its booking and no other",
            || format!("{name:?} was answered {answer:?}"),
        );
    }
}
