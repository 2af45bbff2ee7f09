//! Finds the claims of a period that ended after it.

use super::overlap::OverlapCounter;
use super::waiting_claims::WaitingClaims;
use crate::format::block::BlockHead;
use crate::format::summary::{EndedWaits, Summary};
use crate::search::filter::{Filter, Period};
use crate::view::BlockVisitor;
use std::collections::BTreeSet;
use std::ops::ControlFlow;
use tenure_core::base::ids::TicketId;
use tenure_core::protocol::history_record::RecordReader;

pub(super) struct LaterEnds<'a, 'f> {
    pub(super) filter: &'a Filter,
    pub(super) period: Period,
    pub(super) overlap: &'a mut OverlapCounter<'f>,
    pub(super) waiting: &'a mut WaitingClaims,
    /// The claims that began to wait before the period. They have no event in it.
    pub(super) tickets: BTreeSet<TicketId>,
}

impl BlockVisitor for LaterEnds<'_, '_> {
    fn wants(&self, summary: &Summary) -> bool {
        summary.times.max > self.period.to
    }

    fn wants_head(&self, head: &BlockHead) -> bool {
        head.summary.ends_any_begun_by(self.period.to)
            || head
                .waits
                .is_some_and(|waits| waits.earliest_start <= self.period.to)
    }

    fn visit(&mut self, _: &Summary, records: Option<RecordReader<'_>>) -> ControlFlow<()> {
        for record in records.into_iter().flatten() {
            let wait = EndedWaits::of_record(&record);
            let is_later_wait = wait.is_some_and(|wait| wait.earliest_start > self.period.to);
            if record.time > self.period.to && !is_later_wait && self.filter.matches_claim(&record)
            {
                self.overlap.add_claim_end(&record);
                if let Some(wait) = wait.filter(|_| !record.pool.is_empty()) {
                    self.waiting
                        .on_pool_wait(wait.tickets.min, wait.earliest_start, self.period);
                }
                let earlier = wait.filter(|wait| wait.earliest_start < self.period.from);
                self.tickets.extend(earlier.map(|wait| wait.tickets.min));
            }
        }
        ControlFlow::Continue(())
    }
}
