//! The leader ends an offer only after its server has had a second of true time to answer (rule 32). A
//! client that can repeat its claim has longer, and gets the lock only by a recent request.

use super::super::Violations;
use super::LogReplay;
use crate::Nanos;
use crate::hardware::clock::DRIFT_PPM_MAX;
use crate::run::coverage::{Mark, Marks};
use crate::scenario::MS;
use std::collections::BTreeMap;
use std::time::Duration;
use tenure_core::base::ids::{NodeId, Slot, TicketId};
use tenure_core::base::limits::{ANSWER_MS, OFFER_MS, REQUEST_FRESHNESS};
use tenure_core::base::time::ClusterTime;
use tenure_core::protocol::answer::{Answer, Event};
use tenure_core::protocol::command::{Command, CommandId, Operation};
use tenure_core::protocol::key::Key;

/// A millisecond, as the fastest clock counts it.
const SHORTEST_MS: Nanos = MS - DRIFT_PPM_MAX.unsigned_abs();
/// A snapshot from the last second of an extended offer does not show that it was extended.
const EXTENDED_MS_MIN: u64 = OFFER_MS - ANSWER_MS;
/// No server takes a request of this age for a recent one.
const STALE_AGE: Nanos = 2 * REQUEST_FRESHNESS.as_nanos() as Nanos;

#[derive(Debug)]
struct Extension {
    chosen: Nanos,
    /// When the present leader began to measure it, at the latest.
    measured_from: ClusterTime,
}

/// The latest request for a waiting claim.
#[derive(Debug)]
struct LastRequest {
    server: NodeId,
    /// When its client got the answer, if that client can repeat the claim.
    answered: Option<Nanos>,
}

#[derive(Debug, Default)]
struct Waiter {
    /// The true time at which its open offer was chosen.
    offered: Option<Nanos>,
    last_request: Option<LastRequest>,
    requested_at: Slot,
    /// How many events have asked its servers for a confirmation.
    prompt_count: u32,
}

/// The waiting claims and their offers.
#[derive(Debug, Default)]
pub struct OfferChecker {
    waiters: BTreeMap<TicketId, Waiter>,
    extensions: BTreeMap<TicketId, Extension>,
    reserved_until: BTreeMap<Key, ClusterTime>,
}

impl OfferChecker {
    pub(super) fn on_event(
        &mut self,
        slot: Slot,
        stamp: ClusterTime,
        event: &Event,
        commands: &BTreeMap<CommandId, Command>,
        errors: &mut Violations,
        marks: &mut Marks,
    ) {
        match event {
            Event::Offered { ticket } | Event::PassedOver { ticket } => {
                self.extensions.remove(ticket);
                let waiter = self.waiters.entry(*ticket).or_default();
                let is_offer = matches!(event, Event::Offered { .. });
                waiter.offered = is_offer.then(|| waiter.offered.unwrap_or(errors.now));
                waiter.prompt_count += 1;
            }
            Event::Ended { ticket, answer } => {
                if matches!(answer, Answer::Granted(_)) {
                    self.check_confirmation(*ticket, commands, errors);
                }
                self.waiters.remove(ticket);
                self.extensions.remove(ticket);
            }
            Event::Answered {
                command_id,
                answer: Answer::Queued { ticket, .. } | Answer::Offered { ticket },
            } => match commands.get(command_id).map(|it| &it.operation) {
                Some(Operation::ExpireOffer { .. }) => {
                    marks.hit(Mark::OfferExpired);
                    self.check_expiry(*ticket, errors);
                }
                Some(Operation::ExtendOffer { .. }) => {
                    marks.hit(Mark::OfferExtended);
                    let extension = Extension {
                        chosen: errors.now,
                        measured_from: stamp,
                    };
                    self.extensions
                        .entry(*ticket)
                        .or_insert(extension)
                        .measured_from = stamp;
                }
                Some(Operation::Acquire(_)) => {
                    let request = LastRequest {
                        server: command_id.node,
                        answered: None,
                    };
                    let waiter = self.waiters.entry(*ticket).or_default();
                    // An answer does not tell to which of two requests in one entry it belongs.
                    waiter.last_request = (waiter.requested_at < slot).then_some(request);
                    waiter.requested_at = slot;
                }
                _ => {}
            },
            _ => {}
        }
    }

    /// A leader that has restarted measures offers anew.
    pub(super) fn on_new_leader(&mut self, stamp: ClusterTime) {
        for extension in self.extensions.values_mut() {
            extension.measured_from = stamp;
        }
    }

    /// A client that can repeat its claim was told that it waits, by the entry of `slot`.
    pub fn on_repeatable_queued(&mut self, ticket: TicketId, slot: Slot, now: Nanos) {
        let waiter = self
            .waiters
            .get_mut(&ticket)
            .filter(|it| it.requested_at == slot);
        if let Some(request) = waiter.and_then(|it| it.last_request.as_mut()) {
            request.answered = Some(now);
        }
    }

    /// Until when an extended offer has kept a free lock from other claims.
    pub(super) fn reserved_until(&self, key: &Key) -> ClusterTime {
        self.reserved_until.get(key).copied().unwrap_or_default()
    }

    /// Only a first offer is checked, since a later one can meet the confirmation of an earlier event.
    fn check_confirmation(
        &self,
        ticket: TicketId,
        commands: &BTreeMap<CommandId, Command>,
        errors: &mut Violations,
    ) {
        if let Some(waiter) = self.waiters.get(&ticket).filter(|it| it.prompt_count == 1)
            && let Some(offered) = waiter.offered
            && let Some(request) = &waiter.last_request
            && request.answered.is_some_and(|at| at + STALE_AGE < offered)
            && errors.clock_slack == 0
        {
            let confirms = |it: &Command| {
                it.command_id.node == request.server
                    && it.operation == Operation::Confirm { ticket }
            };
            errors.check(
                !commands.values().any(confirms),
                "only a recent request confirms an offer",
                || format!("ticket {ticket}: {waiter:?}"),
            );
        }
    }

    /// A leader with a wrong clock cannot measure the time.
    fn check_expiry(&self, ticket: TicketId, errors: &mut Violations) {
        let offered = self.waiters.get(&ticket).and_then(|it| it.offered);
        let Some(offered) = offered.filter(|_| errors.clock_slack == 0) else {
            return;
        };
        let earliest = match self.extensions.get(&ticket) {
            Some(extension) => extension.chosen + EXTENDED_MS_MIN * SHORTEST_MS,
            None => offered + ANSWER_MS * SHORTEST_MS,
        };
        let age = errors.now - offered;
        errors.check(
            errors.now >= earliest,
            "an offer leaves time for its answer",
            || format!("the offer to ticket {ticket} was ended after {age} ns"),
        );
    }
}

impl LogReplay {
    /// Call this before the events of an entry are read, which may end these offers.
    pub(super) fn record_extended_offers(&mut self) {
        for (ticket, extension) in &self.offers.extensions {
            let end = extension
                .measured_from
                .plus(Duration::from_millis(OFFER_MS));
            for part in self
                .tickets
                .get(ticket)
                .iter()
                .flat_map(|it| it.parts.iter())
            {
                let until = self
                    .offers
                    .reserved_until
                    .entry(part.key.clone())
                    .or_default();
                *until = end.min(self.stamp).max(*until);
            }
        }
    }
}
