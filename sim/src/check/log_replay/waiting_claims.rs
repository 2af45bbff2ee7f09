//! Follows a claim from the start of its wait to the end.

use super::convert::converted_fence;
use super::replies::grants_match_claims::is_granted_as_requested;
use super::{LogReplay, PendingClaim};
use crate::check::Violations;
use crate::check::lease_validity::LeaseValidityChecker;
use crate::run::coverage::{Mark, Marks};
use tenure_core::base::feature_level::Level;
use tenure_core::base::ids::TicketId;
use tenure_core::protocol::answer::{Answer, Refusal};
use tenure_core::protocol::command::{Acquire, Command};

impl LogReplay {
    pub(super) fn on_queued(
        &mut self,
        command: &Command,
        acquire: &Acquire,
        ticket: TicketId,
        errors: &mut Violations,
        marks: &mut Marks,
    ) {
        let zone = command.zone;
        let parts = &acquire.parts;
        let goes_before = self
            .queue_order
            .on_queued(zone, ticket, acquire, self.stamp, errors);
        if self.tickets.contains_key(&ticket) {
            return;
        }
        marks.hit_if(goes_before, Mark::WentBefore);
        self.rights
            .check_claim_still_allowed(self.stamp, command, errors);
        errors.check(
            self.are_taints_tolerated(zone, acquire),
            "no claim begins to wait for a lock that is tainted for it",
            || format!("{acquire:?}"),
        );
        self.locks.on_queued(zone, parts);
        self.check_no_self_wait(command, acquire, errors);
        self.record_waiting_booking(command, ticket, errors);
        self.devices.is_in_use |= acquire.pool.is_some();
        let claim = PendingClaim {
            command: command.clone(),
            parts: parts.clone(),
            arrived: self.stamp,
            level: self.level(),
            candidates: match acquire.pool {
                Some(_) => Vec::new(),
                None => self.unowned_candidates(command),
            },
        };
        self.queue_order
            .join_queues(ticket, claim.candidates.clone());
        self.tickets.insert(ticket, claim);
        self.apply_taints_to_claim(ticket, marks);
    }

    pub(super) fn on_ticket_ended(
        &mut self,
        ticket: TicketId,
        answer: &Answer,
        beliefs: &mut LeaseValidityChecker,
        errors: &mut Violations,
        marks: &mut Marks,
    ) {
        let claim = self.tickets.remove(&ticket);
        errors.check(claim.is_some(), "a ticket ends once", || {
            format!("ticket {ticket}")
        });
        match answer {
            Answer::Granted(grant) if self.is_live_grant(grant) => {
                marks.hit(Mark::ReenteredFromLine);
                // Only a claim that re-enters is served in a frozen zone.
                let paused = self.bookings_in_frozen_zones();
                self.queue_order.on_served_past(ticket, &paused, errors);
                self.queue_order.on_ticket_ended(ticket);
                if let Some(claim) = &claim {
                    self.on_reentered(&claim.command, grant, errors);
                }
            }
            Answer::Granted(grant) => {
                marks.hit(Mark::GrantedAfterWait);
                // The permits were counted when the waiter got the offer, or come from a holder that transferred them.
                let at_once = !self.queue_order.is_served(ticket);
                self.queue_order.on_served(ticket, errors);
                self.queue_order.on_ticket_ended(ticket);
                marks.hit_if(grant.parts.count() > 1, Mark::ClaimOfManyWaited);
                marks.hit_if(self.has_met_taint(ticket), Mark::GrantedAfterTaint);
                let old = claim
                    .as_ref()
                    .and_then(|claim| converted_fence(&claim.command));
                let arrived = claim.as_ref().map(|it| it.arrived);
                if let Some(claim) = claim {
                    marks.hit_if(claim.wanted_count() > 1, Mark::CountGrantedAfterWait);
                    self.on_request_granted(
                        &claim.command,
                        &claim.candidates,
                        grant,
                        errors,
                        marks,
                    );
                    errors.check(
                        is_granted_as_requested(&claim, &grant.parts),
                        "a grant is what was asked for",
                        || format!("ticket {ticket} of {:?}", claim.command),
                    );
                }
                marks.hit_if(old.is_some(), Mark::HadMore);
                match old {
                    Some(old) => self.on_upgraded(old, grant, at_once, beliefs, errors),
                    None => self.on_granted(grant, at_once, beliefs, errors),
                }
                if let Some(arrived) =
                    arrived.filter(|_| old.is_none() && self.machine.level() >= Level::VERSION_0_6)
                {
                    self.locks.on_granted_after_wait(grant, arrived);
                }
            }
            Answer::Refused(refusal) => {
                marks.hit_if(*refusal == Refusal::Cancelled, Mark::OfferLapsed);
                marks.hit_if(
                    matches!(refusal, Refusal::WaitTimeout { .. }),
                    Mark::WaitTimeout,
                );
                if let Some(claim) = &claim {
                    if *refusal == Refusal::Cancelled {
                        self.dedup.on_wait_cancelled(&claim.command, self.stamp);
                    }
                    self.on_waiter_refused(ticket, claim, refusal, errors, marks);
                }
                let is_beyond = matches!(refusal, Refusal::HasCapacity { .. });
                marks.hit_if(is_beyond, Mark::BeyondCapacity);
                self.queue_order.on_ticket_ended(ticket);
            }
            _ => self.queue_order.on_ticket_ended(ticket),
        }
    }
}
