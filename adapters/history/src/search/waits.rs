//! Finds the claims that waited during a period, as `grants.rs` finds those that held locks.

use super::claim_end::claim_end;
use super::filter::{Filter, Period};
use crate::format::block::BlockHead;
use crate::format::summary::{EndedWaits, Summary};
use crate::view::{BlockVisitor, ZoneView};
use bytes::Bytes;
use std::ops::ControlFlow;
use tenure_core::protocol::history_record::{HistoryRecord, RecordReader};
use tenure_core::protocol::key::Key;
use tenure_core::query::{LockWait, WaitPage, WaitPeriod};

struct WaitCollector<'a> {
    filter: &'a Filter,
    period: Period,
    page: WaitPage,
}

impl ZoneView {
    /// Adds the waits that have ended to a `page` that has the live ones. It reads the heads of all blocks
    /// after the start of the period, and the records of those that end a wait which is old enough.
    pub fn find_waits(&mut self, filter: &Filter, period: Period, page: WaitPage) -> WaitPage {
        let mut collector = WaitCollector {
            filter,
            period,
            page,
        };
        self.scan(filter.scan_plan(), &mut collector);
        collector.page
    }
}

impl WaitCollector<'_> {
    fn may_select(&self, waits: EndedWaits) -> bool {
        waits.earliest_start <= self.period.to
            && self.page.has_room_for(waits.tickets.min, waits.tickets.max)
    }

    fn add_if_selected(&mut self, record: &HistoryRecord<'_>) {
        if let Some(ended) = EndedWaits::of_record(record)
            && let Some(event) = record.lock_event()
            && record.time > self.period.from
            && self.may_select(ended)
            && self.filter.matches_claim(record)
        {
            let wait = LockWait {
                mode: event.mode,
                end: claim_end(record),
            };
            let period = WaitPeriod {
                locks: [(Key::copied(record.lock), wait)].into(),
                holder: Bytes::copy_from_slice(record.holder),
                user: Bytes::copy_from_slice(record.user),
                owner: Bytes::copy_from_slice(record.owner),
                pool: Bytes::copy_from_slice(record.pool),
                began: ended.earliest_start,
            };
            self.page.add(ended.tickets.min, period);
        }
    }
}

impl BlockVisitor for WaitCollector<'_> {
    fn wants(&self, summary: &Summary) -> bool {
        summary.times.max > self.period.from
    }

    fn wants_head(&self, head: &BlockHead) -> bool {
        head.waits.is_some_and(|waits| self.may_select(waits))
    }

    fn visit(&mut self, _: &Summary, records: Option<RecordReader<'_>>) -> ControlFlow<()> {
        for record in records.into_iter().flatten() {
            self.add_if_selected(&record);
        }
        ControlFlow::Continue(())
    }
}
