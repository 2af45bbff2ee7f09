//! Offers that are withdrawn because of a taint or a lowered limit. No event tells of that.

use super::claims::Claim;
use super::{Allocation, Ledger};
use crate::invariants::{Checked, ensure};
use crate::model::taints::taints_apply;
use crate::work::limits::{Need, Resource};
use crate::work::{ZONE, is_settled};
use tenure_core::base::ids::TicketId;
use tenure_core::machine::Machine;
use tenure_core::protocol::answer::{Answer, Event};
use tenure_core::protocol::key::Key;

impl Ledger {
    /// Whether a claim does not tolerate the taint of one of these locks.
    pub(super) fn is_tainted_for(&self, claim: &Claim, needs: &[Need]) -> bool {
        let is_tainted =
            |need: &Need| matches!(&need.resource, Resource::Lock(key) if self.has_taint(key));
        !claim.is_tolerant && needs.iter().any(is_tainted)
    }

    /// Whether a taint that was set by name ends a wait. A worker names no lock.
    pub(super) fn is_refused_by_taint(&self, claim: &Claim) -> bool {
        let has_taint = |key: &Key| self.tainted_by_name.iter().any(|it| taints_apply(it, key));
        let is_tainted =
            |need: &Need| matches!(&need.resource, Resource::Lock(key) if has_taint(key));
        !claim.is_tolerant && self.needs(claim, None).iter().any(is_tainted)
    }

    /// Follows a write of taints. The review may reach an offer in this entry or in a later one.
    pub(super) fn on_taints_written(&mut self, key: &Key, has_taint: bool) {
        self.tainted.retain(|other| other != key);
        self.tainted.extend(has_taint.then(|| key.clone()));
        self.tainted_by_name
            .retain(|other| has_taint || other != key);
        for at in 0..self.waiting.len() {
            let claim = &self.waiting[at];
            let is_blocked = self.is_tainted_for(claim, &self.needs(claim, None));
            let is_offer_tainted = self.has_tainted_offer(claim);
            self.waiting[at].is_blocked_by_taint = is_blocked;
            self.waiting[at].may_have_lost_offer |= is_offer_tainted;
        }
    }

    fn has_tainted_offer(&self, claim: &Claim) -> bool {
        let mut offer = claim.offer().into_iter();
        offer.any(|offer| self.is_tainted_for(claim, &offer.needs))
    }

    /// Whether all present limits count an offer, and none of them is exceeded. `claim` is not among the
    /// waiting ones.
    fn is_within_limits(&self, claim: &Claim, offer: &Allocation) -> bool {
        let needs = self.needs(claim, offer.channel.as_ref());
        let mut counters = needs.iter().filter(|need| need.limit().is_some());
        counters.all(|need| {
            let is_counted = offer.needs.iter().any(|it| it.resource == need.resource);
            is_counted && self.has_capacity(need)
        })
    }

    /// Checks that an offer may become a grant.
    pub(super) fn check_confirmation(&self, claim: &Claim, offer: &Allocation) -> Checked {
        let details = || format!("{claim:?}");
        ensure(
            !self.has_tainted_offer(claim),
            "no grant past a taint",
            details,
        )?;
        let promise = "no confirmation beyond a lowered limit";
        ensure(self.is_within_limits(claim, offer), promise, details)
    }

    /// Withdraws the offer if a confirmation has done so. `events` are those before its answer.
    pub(super) fn on_confirm(
        &mut self,
        id: TicketId,
        answer: &Answer,
        events: &[Event],
        machine: &Machine,
    ) -> Checked {
        let first = events.iter().find(|event| {
            matches!(event, Event::Offered { ticket } | Event::PassedOver { ticket }
                | Event::Ended { ticket, .. } if *ticket == id)
        });
        let is_withdrawn = match (first, answer) {
            (_, Answer::Granted(_)) => false,
            (Some(_), _) | (_, Answer::Queued { .. }) => true,
            (None, _) => false,
        };
        let has_offer = |it: &Claim| it.ticket() == id && it.offer().is_some();
        if !is_withdrawn || !self.waiting.iter().any(has_offer) {
            return Ok(());
        }
        // The use of the limits is not known exactly meanwhile.
        let is_under_review = self.waiting.iter().any(|it| it.may_have_lost_offer);
        // The offer may also have run out.
        let stays = matches!(first, None | Some(Event::Offered { .. }));
        let mut claim = self.remove_claim(id)?;
        let offer = claim.take_offer().expect("it has one");
        // Expired grants count under the limits until an entry has had room to remove them.
        if stays && !is_under_review && is_settled(machine) {
            let promise = "an offer is withdrawn only for a reason";
            let has_reason = !self.is_within_limits(&claim, &offer);
            ensure(has_reason, promise, || format!("{offer:?}"))?;
            self.count_coverage(match offer.channel {
                Some(_) => "a limit withdraws the offer of an item",
                None => "a limit withdraws the offer of permits",
            });
        }
        self.waiting.push(claim);
        Ok(())
    }

    /// Takes from the machine which offers a review has withdrawn. When no work is left, those are all
    /// offers of tainted locks.
    pub(super) fn record_withdrawn_offers(&mut self, machine: &Machine) -> Checked {
        for at in 0..self.waiting.len() {
            let claim = &mut self.waiting[at];
            let view = machine.ticket_view(ZONE, claim.ticket());
            if claim.may_have_lost_offer && view.is_some_and(|view| !view.offered) {
                let channel = claim.take_offer().and_then(|offer| offer.channel);
                self.count_coverage(match channel {
                    Some(_) => "a taint withdraws the offer of an item",
                    None => "a taint withdraws the offer of a lock",
                });
            }
            if is_settled(machine) {
                self.waiting[at].may_have_lost_offer = false;
                let claim = &self.waiting[at];
                let promise = "no tainted lock stays offered";
                ensure(!self.has_tainted_offer(claim), promise, || {
                    format!("{claim:?}")
                })?;
            }
        }
        Ok(())
    }
}
