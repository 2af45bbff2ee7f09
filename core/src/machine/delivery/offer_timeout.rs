//! Ends unanswered offers (rule 32).
//!
//! No server can know of an offer before its entry is decided, and the log does not tell when that
//! was. If the time for the answer began at the entry's stamp, one slow sync would use it up. So from
//! level 4 on the leader measures it (`node/pending_commands/offer_timers.rs`), and proposes
//! `ExpireOffer` behind all confirmations that have reached it. The offer's own deadline only covers
//! the loss of that command.

use crate::base::collections::record_table::Ref;
use crate::base::feature_level::Level;
use crate::base::ids::{TicketId, ZoneId};
use crate::base::limits::{ANSWER_MS, OFFER_MS, OFFER_RESERVE_MS, POSITION_RETENTION};
use crate::base::time::ClusterTime;
use crate::machine::store::records::Ticket;
use crate::machine::{LogPosition, Machine};
use crate::protocol::answer::{Answer, Refusal};
use crate::protocol::command::Operation;
use alloc::vec::Vec;
use core::time::Duration;

/// An offer whose time the leader measures.
#[derive(Clone, Copy, Debug, Eq, Ord, PartialEq, PartialOrd)]
pub(crate) struct OpenOffer {
    zone: ZoneId,
    ticket: TicketId,
    /// Its deadline, which tells it from a later offer to the same claim.
    until: ClusterTime,
    timeout: Duration,
}

impl OpenOffer {
    fn of(ticket: &Ticket) -> Self {
        Self {
            zone: ticket.zone,
            ticket: ticket.id,
            until: ticket.deadline,
            timeout: ticket.offer_timeout(),
        }
    }

    pub(crate) const fn zone(&self) -> ZoneId {
        self.zone
    }

    /// How long the answer may take, once the offer is decided.
    pub(crate) const fn timeout(&self) -> Duration {
        self.timeout
    }

    /// The operation that ends the offer.
    pub(crate) const fn expiry(&self) -> Operation {
        Operation::ExpireOffer {
            ticket: self.ticket,
            until: self.until,
        }
    }
}

impl Ticket {
    /// Short if a server has a client of the claim, and longer if a client has to come back.
    fn offer_timeout(&self) -> Duration {
        let is_connected = self
            .presence
            .as_ref()
            .is_some_and(|presence| !presence.is_polling);
        Duration::from_millis(if is_connected { ANSWER_MS } else { OFFER_MS })
    }

    /// A conversion gets no other offer, so this one lasts longer while it may have a client.
    fn conversion_offer_deadline(&self, now: ClusterTime) -> ClusterTime {
        match self
            .presence
            .as_ref()
            .is_some_and(|presence| presence.is_possibly_present())
        {
            true => self.deadline.min(now.plus(POSITION_RETENTION)),
            false => now.plus(Duration::from_millis(OFFER_MS)),
        }
    }
}

impl Machine {
    /// Offers its locks to a claim and reserves them. The claim may have lost its client, so its
    /// server is asked.
    pub(in crate::machine) fn offer_locks(&mut self, at: Ref<Ticket>) {
        let ticket = self.tickets.at(at);
        assert!(!ticket.offered, "locks are offered once to the same caller");
        let is_measured = self.leader_measures_offer_to(ticket);
        let reserve = Duration::from_millis(if is_measured { OFFER_RESERVE_MS } else { 0 });
        let until = match ticket.converted_grant() {
            Some(_) => ticket.conversion_offer_deadline(self.stamp),
            None => self.stamp.plus(ticket.offer_timeout() + reserve),
        };
        self.update_and_requeue_ticket(at, |ticket| ticket.mark_offered(until));
        if is_measured {
            self.new_offers.push(OpenOffer::of(self.tickets.at(at)));
        }
    }

    fn leader_measures_offer_to(&self, ticket: &Ticket) -> bool {
        self.level >= Level::VERSION_0_3 && ticket.converted_grant().is_none()
    }

    /// Whether a claim began to wait in the last entry.
    pub(crate) fn is_ticket_of_last_entry(&self, ticket: TicketId) -> bool {
        ticket >= LogPosition::first_after(self.applied.before()).ticket_id()
    }

    /// The offers of the last entry.
    pub(crate) fn new_offers(&self) -> &[OpenOffer] {
        &self.new_offers
    }

    /// All offers whose time the leader measures. Walks all waiting claims.
    pub(crate) fn open_offers(&self) -> Vec<OpenOffer> {
        let tickets = self.tickets.iter().map(|(_, ticket)| ticket);
        let offered =
            tickets.filter(|ticket| ticket.offered && self.leader_measures_offer_to(ticket));
        let mut offers = Vec::from_iter(offered.map(OpenOffer::of));
        // Only its deadline tells that an offer was extended.
        let short_end = self
            .stamp
            .plus(Duration::from_millis(ANSWER_MS + OFFER_RESERVE_MS));
        for offer in offers.iter_mut().filter(|offer| offer.until > short_end) {
            offer.timeout = Duration::from_millis(OFFER_MS);
        }
        offers
    }

    /// Whether an offer is neither answered nor over.
    pub(crate) fn is_offer_open(&self, offer: &OpenOffer) -> bool {
        self.find_open_offer(offer.zone, offer.ticket, offer.until)
            .is_some()
    }

    fn find_open_offer(
        &self,
        zone: ZoneId,
        id: TicketId,
        until: ClusterTime,
    ) -> Option<Ref<Ticket>> {
        self.tickets.find(zone, &id).filter(|at| {
            let ticket = self.tickets.at(*at);
            ticket.offered
                && ticket.deadline <= until
                && self.leader_measures_offer_to(ticket)
                && self.is_ticket_alive(ticket)
        })
    }

    /// Begins the time of an offer anew, for a client that has to come back. The later deadline makes
    /// it another offer, which the leader's first timer does not end.
    pub(in crate::machine) fn extend_offer(
        &mut self,
        zone: ZoneId,
        id: TicketId,
    ) -> Result<Answer, Refusal> {
        let offered = self.find_open_offer(zone, id, ClusterTime::MAX);
        let at = offered.ok_or(Refusal::NoSuchTicket)?;
        let timeout = Duration::from_millis(OFFER_MS);
        let until = self
            .stamp
            .plus(timeout + Duration::from_millis(OFFER_RESERVE_MS));
        self.update_and_requeue_ticket(at, |ticket| ticket.deadline = until);
        self.new_offers.push(OpenOffer {
            zone,
            ticket: id,
            until,
            timeout,
        });
        Ok(Answer::Offered { ticket: id })
    }

    /// Lets an offer end with the next entry, so that a confirmation in this one still counts.
    pub(in crate::machine) fn expire_offer(
        &mut self,
        zone: ZoneId,
        id: TicketId,
        until: ClusterTime,
    ) -> Result<Answer, Refusal> {
        let offered = self.find_open_offer(zone, id, until);
        let at = offered.ok_or(Refusal::NoSuchTicket)?;
        let next_entry = self.stamp.plus(Duration::from_nanos(1));
        self.update_and_requeue_ticket(at, |ticket| ticket.deadline = next_entry);
        Ok(Answer::Offered { ticket: id })
    }
}
