//! Follows how many claims wait during a period. A claim has an event for each of its locks, and those
//! of a claim for any of several locks come at different times. So claims are told apart by ticket.

use crate::format::block::BlockHead;
use crate::format::summary::{EndedWaits, Summary};
use crate::search::filter::{Filter, Period};
use crate::view::BlockVisitor;
use std::collections::BTreeSet;
use std::ops::ControlFlow;
use tenure_core::base::ids::TicketId;
use tenure_core::protocol::history_record::RecordReader;

/// Finds the claims that began to wait before a period, and left after it. They have no event in it.
pub(super) struct LaterWaits<'a> {
    pub(super) filter: &'a Filter,
    pub(super) period: Period,
    pub(super) tickets: BTreeSet<TicketId>,
}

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

impl BlockVisitor for LaterWaits<'_> {
    fn wants(&self, summary: &Summary) -> bool {
        summary.times.max > self.period.to
    }

    fn wants_head(&self, head: &BlockHead) -> bool {
        head.waits
            .is_some_and(|it| it.earliest_start < self.period.from)
    }

    fn visit(&mut self, _: &Summary, records: Option<RecordReader<'_>>) -> ControlFlow<()> {
        for record in records.into_iter().flatten() {
            if let Some(wait) = EndedWaits::of_record(&record)
                && wait.earliest_start < self.period.from
                && record.time > self.period.to
                && self.filter.matches_claim(&record)
            {
                self.tickets.insert(wait.tickets.min);
            }
        }
        ControlFlow::Continue(())
    }
}
