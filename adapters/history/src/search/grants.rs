//! Finds the grants that held locks during a period.
//!
//! Those are the grants that began by its end, and either still live or ended after its start. The
//! record of an end has the start, so a grant is found even if its first event was deleted long ago.

use super::claim_end::claim_end;
use super::filter::{Filter, Period};
use crate::format::summary::Summary;
use crate::view::{BlockVisitor, ZoneView};
use bytes::Bytes;
use std::collections::BTreeSet;
use std::ops::ControlFlow;
use tenure_core::base::ids::Fence;
use tenure_core::base::time::TimeOfDay;
use tenure_core::protocol::history_record::{HistoryRecord, RecordReader, RecordedLockEvent};
use tenure_core::protocol::key::Key;
use tenure_core::query::{GrantPage, GrantPeriod, LockEventKind};

struct EndCollector<'a> {
    filter: &'a Filter,
    period: Period,
    page: &'a mut GrantPage,
}

/// Looks for the events that began the grants of a page, which have the waits and the first modes.
struct StartCollector<'a> {
    starts: BTreeSet<TimeOfDay>,
    page: &'a mut GrantPage,
    restores_modes: bool,
    /// The start of the first grant whose last mode is not its first one.
    first_converted: Option<TimeOfDay>,
}

impl ZoneView {
    /// Adds the grants that have ended to a `page` that has the live ones. It reads only blocks that
    /// end a grant which is old enough; in the worst case these are all blocks after the period.
    ///
    /// Each grant gets its mode at the start of the period, which is its strongest one from then on.
    /// If its first event is gone, it keeps its last mode.
    pub fn find_grants(
        &mut self,
        filter: &Filter,
        period: Period,
        mut page: GrantPage,
    ) -> GrantPage {
        let mut ends = EndCollector {
            filter,
            period,
            page: &mut page,
        };
        self.scan(filter.scan_plan(), &mut ends);
        let mut starts = StartCollector {
            starts: page.claims().values().map(|grant| grant.began).collect(),
            page: &mut page,
            restores_modes: period.from < TimeOfDay::MAX, // at present, the last mode is the right one
            first_converted: None,
        };
        self.scan(filter.scan_plan(), &mut starts);
        if let Some(from) = starts.first_converted {
            let period = Period {
                from,
                to: period.from,
            };
            let apply_conversion = |record: &HistoryRecord<'_>| {
                if let Some((fence, event)) = grant_event(record, LockEventKind::Converted)
                    && record.time <= period.to
                {
                    page.set_mode(fence, record.lock, event.mode);
                }
            };
            self.scan_records(
                filter.scan_plan(),
                |summary| period.overlaps(summary),
                apply_conversion,
            );
        }
        page
    }
}

impl EndCollector<'_> {
    fn to_grant_if_selected(&self, record: &HistoryRecord<'_>) -> Option<(Fence, GrantPeriod)> {
        let (fence, began) = record.ended_grant()?;
        let event = record.lock_event()?;
        let is_change = self.period.contains(began) || self.period.contains(record.time);
        let is_selected = began <= self.period.to
            && record.time > self.period.from
            && (is_change || !self.filter.has_only_changed_grants())
            && self.page.has_room_for(fence, fence)
            && self.filter.matches_claim(record);
        let grant = || GrantPeriod {
            locks: [(Key::copied(record.lock), event.mode)].into(),
            holder: Bytes::copy_from_slice(record.holder),
            user: Bytes::copy_from_slice(record.user),
            owner: Bytes::copy_from_slice(record.owner),
            began,
            waited_ms: None,
            attempt: event.details.attempt,
            end: claim_end(record),
        };
        is_selected.then(|| (fence, grant()))
    }
}

impl BlockVisitor for EndCollector<'_> {
    fn wants(&self, summary: &Summary) -> bool {
        summary.times.max > self.period.from
            && summary.ended.is_some_and(|ended| {
                let fences = ended.fences.min..=ended.fences.max;
                ended.earliest_start <= self.period.to
                    && self
                        .filter
                        .fence()
                        .is_none_or(|fence| fences.contains(&fence))
                    && self.page.has_room_for(ended.fences.min, ended.fences.max)
            })
    }

    fn visit(&mut self, _: &Summary, records: Option<RecordReader<'_>>) -> ControlFlow<()> {
        for record in records.into_iter().flatten() {
            if let Some((fence, grant)) = self.to_grant_if_selected(&record) {
                self.page.add(fence, grant);
            }
        }
        ControlFlow::Continue(())
    }
}

impl BlockVisitor for StartCollector<'_> {
    fn wants(&self, summary: &Summary) -> bool {
        let first = self.starts.range(summary.times.min..).next();
        first.is_some_and(|start| *start <= summary.times.max)
    }

    fn visit(&mut self, _: &Summary, records: Option<RecordReader<'_>>) -> ControlFlow<()> {
        for record in records.into_iter().flatten() {
            let Some((fence, event)) = grant_event(&record, LockEventKind::Granted) else {
                continue;
            };
            self.page.set_wait(fence, event.elapsed_ms);
            if self.restores_modes && self.page.set_mode(fence, record.lock, event.mode) {
                self.first_converted.get_or_insert(record.time);
            }
        }
        ControlFlow::Continue(())
    }
}

/// The fence and the numbers of a record, if it is an event of this kind.
pub(super) fn grant_event(
    record: &HistoryRecord<'_>,
    kind: LockEventKind,
) -> Option<(Fence, RecordedLockEvent)> {
    let event = record.lock_event().filter(|event| event.kind == kind)?;
    Some((event.claim.fence()?, event))
}
