//! Waiting bookings: detached claims, which need no client.
//!
//! An owner finds its grant without a token, so such a claim is granted without an offer. Nor can a client
//! repeat it, so a taint or a frozen zone sets it aside instead of ending it.
//!
//! The record of its request lives as long as the wait and the grant. So that record carries the booking's
//! name, and a cancellation finds whichever of the two exists, but no other grant of the owner.

use crate::base::hash::hash64;
use crate::base::ids::{Fence, RequestId, TicketId, ZoneId};
use crate::config::{TrustRuleId, delegating_service_of};
use crate::machine::Machine;
use crate::machine::store::records::{RequestOutcome, Ticket};
use crate::protocol::answer::{Answer, Refusal};
use crate::protocol::command::{Command, Operation};
use crate::protocol::key::Key;
use crate::protocol::pool::Pool;
use alloc::boxed::Box;
use alloc::format;
use alloc::string::{String, ToString as _};
use alloc::vec::Vec;

/// Whether a detached claim may still be served.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(in crate::machine) enum BookingState {
    /// If its user has signed in, it outlasts the key, but not this rule.
    Waiting(Option<TrustRuleId>),
    /// Its user was removed, or has lost the permission.
    Forbidden,
}

/// An owner has one waiting booking for each lock or pool.
#[derive(Clone, Debug, Default, Eq, Ord, PartialEq, PartialOrd)]
pub(in crate::machine) struct BookingName {
    pub(in crate::machine) zone: ZoneId,
    pub(in crate::machine) user: Box<[u8]>,
    pub(in crate::machine) owner: Box<[u8]>,
    /// A hash of the lock or the pool. A collision would affect only this owner.
    pub(in crate::machine) target: u64,
}

impl BookingName {
    /// The booking that a command makes or cancels.
    pub(in crate::machine) fn of(command: &Command) -> Option<Self> {
        let name = |owner: &[u8], key: Option<&Key>, pool: Option<&Pool>| {
            Some(Self {
                zone: command.zone,
                user: Box::from(&*command.principal),
                owner: owner.into(),
                target: pool
                    .map(Pool::condition_hash)
                    .or_else(|| Some(hash64(key?.as_bytes())))?,
            })
        };
        if let Operation::CancelBooking { owner, key, pool } = &command.operation {
            name(owner, key.as_ref(), pool.as_deref())
        } else if let Operation::Acquire(claim) = &command.operation
            && claim.detached
        {
            name(
                claim.owner.as_deref()?,
                Some(&claim.parts.first().key),
                claim.pool.as_deref(),
            )
        } else {
            None
        }
    }
}

impl Ticket {
    pub(in crate::machine) fn booking_state(&self) -> Option<BookingState> {
        self.options()?.booking
    }

    pub(in crate::machine) fn trust_rule(&self) -> Option<TrustRuleId> {
        match self.booking_state()? {
            BookingState::Waiting(rule) => rule,
            BookingState::Forbidden => None,
        }
    }

    pub(in crate::machine) fn is_detached(&self) -> bool {
        self.booking_state().is_some()
    }
}

impl Machine {
    /// `None` if the claim is no waiting booking.
    pub(crate) fn booking_owner(&self, zone: ZoneId, id: TicketId) -> Option<&[u8]> {
        self.tickets
            .get(zone, &id)
            .filter(|ticket| ticket.is_detached())
            .map(Ticket::owner_name)
    }

    /// Refuses a detached claim whose owner has one waiting for the same target.
    pub(in crate::machine) fn check_booking_is_new(
        &self,
        command: &Command,
    ) -> Result<(), Refusal> {
        let earlier = self
            .booking_request(command)
            .and_then(|request| self.remembered_outcome(command.zone, request));
        match earlier {
            Some(RequestOutcome::Waiting(at)) if self.is_ticket_alive(self.tickets.at(*at)) => {
                Err(Refusal::Owned { by: Vec::new() })
            }
            Some(_) | None => Ok(()),
        }
    }

    /// The key of the last request for the booking that a command names.
    pub(in crate::machine) fn booking_request(&self, command: &Command) -> Option<RequestId> {
        let request = self.requests.find_booking(&BookingName::of(command)?)?;
        (request.forget_at > self.stamp).then_some(request.id)
    }

    pub(in crate::machine) fn cancel_booking(
        &mut self,
        command: &Command,
    ) -> Result<Answer, Refusal> {
        match self.booking_request(command) {
            Some(claim) => self.withdraw_claim(command, claim),
            None => Ok(Answer::Released {
                fence: Fence::default(),
                already: true,
                entered: 0,
            }),
        }
    }

    pub(in crate::machine) fn is_booking_forbidden(&self, ticket: &Ticket) -> bool {
        ticket.booking_state().is_some_and(|state| {
            let user = core::str::from_utf8(self.user_name(ticket.user())).unwrap_or_default();
            let BookingState::Waiting(rule) = state else {
                return true;
            };
            rule.is_some_and(|rule| self.shared.rights().find_trust_rule(rule).is_none())
                || self.is_claim_of_removed_user(ticket, delegating_service_of(user).as_bytes())
        })
    }

    /// Each waiting booking, for people: its lock or pool, zone, owner and user. It visits all waiting claims.
    pub fn describe_waiting_bookings(&self) -> impl Iterator<Item = String> {
        let tickets = self.tickets.iter().map(|(_, ticket)| ticket);
        tickets
            .filter(|ticket| ticket.is_detached() && self.is_ticket_alive(ticket))
            .filter_map(|ticket| {
                let target = match ticket.pool_class() {
                    Some(class) => format!("the pool {}", class.pool),
                    None => Key::copied(self.requested_lock_keys(ticket).next()?).to_string(),
                };
                let zone = &self.shared.zones().get(&ticket.zone)?.name;
                let owner = String::from_utf8_lossy(ticket.owner_name());
                let user = String::from_utf8_lossy(self.user_name(ticket.user()));
                Some(format!(
                    "{target:?} in zone {zone} (owner {owner:?}, user {user:?})"
                ))
            })
    }
}
