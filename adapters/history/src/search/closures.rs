//! Finds the times in which locks were closed, as `grants.rs` finds those in which they were held.

use super::filter::{Filter, Period};
use super::grants::grant_event;
use crate::format::block::CLOSURE_MARK;
use crate::format::summary::Summary;
use crate::view::{ScanPlan, ZoneView};
use std::time::Duration;
use tenure_core::base::time::TimeOfDay;
use tenure_core::protocol::closure::{ClosureKind, RecordedClosure};
use tenure_core::protocol::history_record::{HistoryEvent, HistoryRecord};
use tenure_core::query::{ClosurePage, ClosurePeriod, LockEventKind};

impl ZoneView {
    /// Adds the closures that have ended to a `page` that has the lasting ones.
    pub fn find_closures(
        &mut self,
        filter: &Filter,
        period: Period,
        mut page: ClosurePage,
    ) -> ClosurePage {
        self.scan_closures_and_refusals(period, |record| {
            if let Some(closure) = to_closure_if_selected(record, filter, period) {
                page.add(closure.id(), closure);
            }
        });
        page
    }

    /// Adds the permits that counted for a rate during a period. Each counts for `rate_period` from its grant.
    pub fn add_rate_permits(
        &mut self,
        filter: &Filter,
        period: Period,
        rate_period: Duration,
        now: TimeOfDay,
        page: &mut ClosurePage,
    ) {
        let starts = Period {
            from: period
                .from
                .min(now)
                .minus(rate_period)
                .plus(Duration::from_millis(1)),
            to: period.to,
        };
        let mut follows_replacement = false; // such a grant keeps the permit of the earlier one
        let add = |record: &HistoryRecord<'_>| {
            if starts.contains(record.time) && filter.matches_claim(record) {
                let permit =
                    to_rate_permit(record, rate_period, now).filter(|_| !follows_replacement);
                permit
                    .into_iter()
                    .for_each(|closure| page.add(closure.id(), closure));
                follows_replacement = grant_event(record, LockEventKind::Replaced).is_some();
            }
        };
        self.scan_records(filter.scan_plan(), |summary| starts.overlaps(summary), add);
    }

    /// Visits at least the records of the closures and refusals of a period.
    pub(super) fn scan_closures_and_refusals(
        &mut self,
        period: Period,
        visit: impl FnMut(&HistoryRecord<'_>),
    ) {
        let plan = ScanPlan {
            lock: Some(CLOSURE_MARK),
            ..ScanPlan::default()
        };
        let wants = |summary: &Summary| {
            summary.times.max >= period.from && summary.ends_any_begun_by(period.to)
        };
        self.scan_records(plan, wants, visit);
    }
}

pub(super) fn to_closure_if_selected(
    record: &HistoryRecord<'_>,
    filter: &Filter,
    period: Period,
) -> Option<ClosurePeriod> {
    let began = record.closure_or_refusal_start()?;
    // One without a length could have the ID of the next.
    let overlaps = began <= period.to && record.time > period.from.max(began);
    (overlaps && filter.matches_closure(record))
        .then(|| ClosurePeriod::from_record(record, Some(record.time)))?
}

fn to_rate_permit(
    record: &HistoryRecord<'_>,
    rate_period: Duration,
    now: TimeOfDay,
) -> Option<ClosurePeriod> {
    let event = HistoryEvent::Closed(RecordedClosure {
        kind: ClosureKind::Rate,
        fence: grant_event(record, LockEventKind::Granted)?.0,
        began: record.time,
    });
    let ended = Some(record.time.plus(rate_period)).filter(|end| *end <= now);
    ClosurePeriod::from_record(
        &HistoryRecord {
            event,
            reason: &[],
            ..*record
        },
        ended,
    )
}
