//! Finds one page of events.

use super::filter::{Filter, Period};
use crate::format::summary::Summary;
use crate::view::{BlockVisitor, ScanPlan, ZoneView};
use std::ops::ControlFlow;
use tenure_core::base::ids::Slot;
use tenure_core::base::limits::{HISTORY_ANSWER_BYTES, HISTORY_PAGE_MAX};
use tenure_core::protocol::history_record::{HistoryRecord, RecordReader};

/// The bytes of records after which a page ends, even if it is empty.
const PAGE_WORK_BYTES: u64 = if cfg!(test) { 200 << 10 } else { 128 << 20 };
/// What a block counts whose records are not read.
const HEAD_WORK_BYTES: u64 = 2 << 10;

/// The position of a record in its zone. It means the same on all servers.
#[derive(Clone, Copy, Debug, Eq, Ord, PartialEq, PartialOrd)]
pub struct EventCursor {
    /// The slot of the entry.
    pub slot: Slot,
    /// The number of the record among those of the entry, from 1.
    pub index: u32,
}

/// Selects a page of events.
#[derive(Clone, Copy, Debug)]
pub struct EventSearch {
    /// The times of the events.
    pub period: Period,
    /// The order of the list.
    pub is_newest_first: bool,
    /// Only events after this one, in that order.
    pub after: Option<EventCursor>,
    /// The most events on the page.
    pub limit: usize,
}

/// A page of events.
#[derive(Clone, Debug, Default, Eq, PartialEq)]
pub struct FoundEvents {
    records: Vec<u8>,
    next: Option<EventCursor>,
}

struct EventCollector<'a> {
    filter: &'a Filter,
    search: EventSearch,
    found: FoundEvents,
    count: usize,
    last: Option<EventCursor>,
    work: u64,
}

impl FoundEvents {
    /// The events, in the order of the search.
    pub fn records(&self) -> RecordReader<'_> {
        RecordReader::new(&self.records)
    }

    /// Where the next page begins, if there may be one.
    pub const fn next_cursor(&self) -> Option<EventCursor> {
        self.next
    }
}

impl ZoneView {
    /// Finds a page of events. Its work is bounded, so it may be short although more follow.
    pub fn find_events(&mut self, filter: &Filter, search: EventSearch) -> FoundEvents {
        let plan = ScanPlan {
            is_newest_first: search.is_newest_first,
            ..filter.scan_plan()
        };
        let mut collector = EventCollector {
            filter,
            search,
            found: FoundEvents::default(),
            count: 0,
            last: None,
            work: 0,
        };
        self.scan(plan, &mut collector);
        collector.found
    }
}

impl EventSearch {
    fn is_ahead(&self, position: EventCursor) -> bool {
        self.after.is_none_or(|after| match self.is_newest_first {
            true => position < after,
            false => position > after,
        })
    }

    /// The position behind all records with this summary, in the order of the list.
    const fn end_of(&self, summary: &Summary) -> EventCursor {
        let (slot, index) = match self.is_newest_first {
            true => (summary.slots.min, 0),
            false => (summary.slots.max, u32::MAX),
        };
        EventCursor { slot, index }
    }
}

impl EventCollector<'_> {
    fn add(&mut self, position: EventCursor, record: &HistoryRecord<'_>) -> ControlFlow<()> {
        let is_full = self.count >= self.search.limit.clamp(1, HISTORY_PAGE_MAX);
        if is_full || self.found.records.len() > HISTORY_ANSWER_BYTES {
            self.found.next = self.last;
            return ControlFlow::Break(());
        }
        record.append_to(&mut self.found.records);
        (self.count, self.last) = (self.count + 1, Some(position));
        ControlFlow::Continue(())
    }
}

impl BlockVisitor for EventCollector<'_> {
    fn wants(&self, summary: &Summary) -> bool {
        self.search.period.overlaps(summary) && self.search.is_ahead(self.search.end_of(summary))
    }

    fn visit(&mut self, summary: &Summary, records: Option<RecordReader<'_>>) -> ControlFlow<()> {
        self.work = self.work.saturating_add(
            records
                .as_ref()
                .map_or(HEAD_WORK_BYTES, |_| summary.record_bytes),
        );
        let mut position = EventCursor {
            slot: Slot::default(),
            index: 0,
        };
        let mut selected = Vec::new();
        for record in records.into_iter().flatten() {
            let before = if record.slot == position.slot {
                position.index
            } else {
                0
            };
            (position.slot, position.index) = (record.slot, before + 1);
            let is_within =
                self.search.period.contains(record.time) && self.search.is_ahead(position);
            if is_within && self.filter.matches(&record) {
                selected.push((position, record));
            }
        }
        if self.search.is_newest_first {
            selected.reverse();
        }
        for (position, record) in selected {
            self.add(position, &record)?;
        }
        if self.work < PAGE_WORK_BYTES {
            return ControlFlow::Continue(());
        }
        self.found.next = Some(self.search.end_of(summary));
        ControlFlow::Break(())
    }
}
