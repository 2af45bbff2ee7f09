//! Follows how many claims wait during a period. A claim has an event for each of its locks, and those
//! of a claim for any of several locks come at different times. So claims are told apart by ticket.

use std::collections::BTreeSet;
use tenure_core::base::ids::TicketId;

#[derive(Debug, Default)]
pub(super) struct WaitingClaims {
    /// The claims that began to wait in the period, and still do.
    new: BTreeSet<TicketId>,
    /// The claims from before the period that have left.
    left_old: BTreeSet<TicketId>,
}

impl WaitingClaims {
    pub(super) fn on_waits(&mut self, ticket: TicketId) {
        self.new.insert(ticket);
    }

    pub(super) fn on_left(&mut self, ticket: TicketId, is_from_before: bool) {
        if !self.new.remove(&ticket) && is_from_before {
            self.left_old.insert(ticket);
        }
    }

    /// How many more claims wait than at the start of the period.
    pub(super) fn increase(&self) -> i64 {
        self.new.len() as i64 - self.left_old.len() as i64
    }

    /// How many claims waited at the start, if those in `still_waiting` did so and have not left.
    pub(super) fn count_at_start(&self, still_waiting: impl Iterator<Item = TicketId>) -> i64 {
        let is_unseen =
            |ticket: &TicketId| !self.left_old.contains(ticket) && !self.new.contains(ticket);
        (self.left_old.len() + still_waiting.filter(is_unseen).count()) as i64
    }
}
