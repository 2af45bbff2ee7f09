//! Follows how many claims wait during a period. A claim has an event for each of its locks, and those
//! of a claim for any of several locks come at different times. So claims are told apart by ticket.
//!
//! A wait for a pool may begin at a selected device and end at another one, or the reverse. It belongs to
//! the device at which it ends, so its start is learned late, and the changes are sorted afterwards.

use crate::search::filter::Period;
use std::collections::BTreeSet;
use tenure_core::base::ids::TicketId;
use tenure_core::base::time::TimeOfDay;

#[derive(Debug, Default)]
pub(super) struct WaitingClaims {
    /// The claims that began to wait in the period, and still do.
    new: BTreeSet<TicketId>,
    /// The claims from before the period that have left.
    left_old: BTreeSet<TicketId>,
    /// The claims for pools whose start was counted.
    of_pools: BTreeSet<TicketId>,
    /// The time of each start in milliseconds, and the negated time of each end. There may be millions.
    changes: Vec<i64>,
}

impl WaitingClaims {
    pub(super) fn on_waits(&mut self, ticket: TicketId, time: TimeOfDay) {
        if self.new.insert(ticket) {
            self.changes.push(time.as_millis().cast_signed());
        }
    }

    /// Takes the start of a wait for a pool from its end, or from the node if it goes on.
    pub(super) fn on_pool_wait(&mut self, ticket: TicketId, began: TimeOfDay, period: Period) {
        if period.contains(began) && self.of_pools.insert(ticket) {
            self.on_waits(ticket, began);
        }
    }

    pub(super) fn on_left(&mut self, ticket: TicketId, time: TimeOfDay, is_from_before: bool) {
        if self.new.remove(&ticket) || is_from_before && self.left_old.insert(ticket) {
            self.changes
                .push(time.as_millis().cast_signed().wrapping_neg());
        }
    }

    /// How many more claims wait than at the start of the period, after each change.
    pub(super) fn into_increases(mut self) -> impl Iterator<Item = (TimeOfDay, i64)> {
        self.changes.sort_by_key(|change| change.unsigned_abs());
        self.changes.into_iter().scan(0, |increase, change| {
            *increase += change.signum();
            Some((TimeOfDay::from_millis(change.unsigned_abs()), *increase))
        })
    }

    /// How many claims waited at the start, if those in `still_waiting` did so and have not left.
    pub(super) fn count_at_start(&self, still_waiting: impl Iterator<Item = TicketId>) -> i64 {
        let is_unseen =
            |ticket: &TicketId| !self.left_old.contains(ticket) && !self.new.contains(ticket);
        (self.left_old.len() + still_waiting.filter(is_unseen).count()) as i64
    }
}
