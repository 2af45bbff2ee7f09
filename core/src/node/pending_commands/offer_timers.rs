//! Measures how long offers stay unanswered, from the moment when they are applied here. The leader
//! ends those that time out (`machine/delivery/offer_timeout.rs`). Followers measure too, since
//! they may become the leader.

use crate::base::limits::{ANSWER_MS, DISMISSALS_MAX};
use crate::base::time::HostTime;
use crate::machine::{Machine, OpenOffer};
use crate::node::Node;
use alloc::collections::BinaryHeap;
use core::cmp::Reverse;
use core::time::Duration;

/// Offers by the time at which they time out. Those that have ended are dropped when they are first.
#[derive(Debug, Default)]
pub(in crate::node) struct OfferTimers(BinaryHeap<Reverse<(HostTime, OpenOffer)>>);

impl OfferTimers {
    /// The timers for the state of a snapshot.
    pub(in crate::node) fn start_all(machine: &Machine, now: HostTime) -> Self {
        let mut timers = Self::default();
        timers.start(&machine.open_offers(), now);
        timers
    }

    /// Starts the timers of the last entry's offers. It drops more than it adds, if so many have ended.
    pub(in crate::node) fn on_entry_applied(&mut self, machine: &Machine, now: HostTime) {
        let offers = machine.new_offers();
        self.drop_ended(machine, 1 + 2 * offers.len());
        self.start(offers, now);
    }

    fn start(&mut self, offers: &[OpenOffer], now: HostTime) {
        let timer = |offer: &OpenOffer| Reverse((now.plus(offer.timeout()), *offer));
        self.0.extend(offers.iter().map(timer));
    }

    fn drop_ended(&mut self, machine: &Machine, max: usize) {
        for _ in 0..max {
            match self.0.peek() {
                Some(Reverse((_, offer))) if !machine.is_offer_open(offer) => self.0.pop(),
                Some(_) | None => return,
            };
        }
    }
}

impl Node {
    /// When this server next ends an offer, if it leads. Confirmations that the last leader had are
    /// sent again, and get their time.
    pub(in crate::node) fn offer_wake_at(&self) -> Option<HostTime> {
        let Reverse((first, _)) = self.offer_timers.0.peek()?;
        let earliest = self
            .replica
            .leading_since()?
            .plus(Duration::from_millis(ANSWER_MS));
        Some(earliest.max(*first))
    }

    pub(in crate::node) fn tick_offers(&mut self) {
        self.offer_timers.drop_ended(&self.machine, DISMISSALS_MAX);
        for _ in 0..DISMISSALS_MAX {
            if self.offer_wake_at().is_none_or(|at| self.now < at) {
                return;
            }
            if let Some(Reverse((_, offer))) = self.offer_timers.0.pop()
                && self.machine.is_offer_open(&offer)
            {
                self.propose_internal(offer.zone(), offer.expiry());
            }
        }
    }
}
