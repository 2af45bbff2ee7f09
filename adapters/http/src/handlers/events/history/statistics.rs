//! Statistics of a period, for some locks, a limit or a work queue.

use super::reader::{CoverageBody, HistoryReader, format_time, non_empty_text};
use super::selection::selection_fields;
use crate::context::Context;
use crate::request::params::requests;
use crate::response::json_document::{documents, utf8_lossy};
use crate::response::problem::HandlerResult;
use std::borrow::Cow;
use std::time::Duration;
use tenure_core::base::limits::HISTORY_PAGE_MAX;
use tenure_core::base::time::TimeOfDay;
use tenure_core::protocol::closure::RefusalKind;
use tenure_core::protocol::key::Key;
use tenure_core::query::{LiveClaimQuery, LivePart};
use tenure_core::wire::codes;
use tenure_history::{
    IntervalTotals, ItemCounts, LockWaits, Overlap, Percentiles, Period, RefusalGroup, Statistics,
    Step,
};
use tenure_rt::clock::{self, millis};

const PERIOD_DEFAULT: Duration = Duration::from_secs(3600);
const STEPS_DEFAULT: u32 = 60;

requests! {
    StatisticsParams {
        lock, prefix, selector, condition, reserved, limit_name, queue, history_user, history_holder,
        at, from, period_end, time_zone, steps, stale
    }
}

documents! {
    /// The statistics of a period.
    pub struct StatisticsBody of(found: &Statistics, is_of_queue: bool, shortened: bool, locks: Option<usize>, coverage: CoverageBody) {
        from: String = format_time(found.period.from),
        to: String = format_time(found.period.to),
        /// The requested period has too many events, so this one begins later.
        shortened?: bool,
        step_ms: u64 = millis(found.step),
        /// The grants that began in the period.
        grants: u64 = found.grants,
        /// How many of them had to wait.
        waited: u64 = found.waited,
        /// Their wait times, including those of zero.
        wait_ms?: Option<PercentilesBody> = found.wait.map(PercentilesBody::of),
        /// The waits that ended in the period without a grant.
        #[schemars(with = "u64")] // only older servers omit it
        failed_waits: Option<u64> = Some(found.failed_waits),
        /// How many of them lasted until their timeout.
        timed_out: u64 = found.timed_out,
        /// Their durations.
        failed_wait_ms?: Option<PercentilesBody> = found.failed_wait.map(PercentilesBody::of),
        /// The waits that a version before 0.3 recorded, without their outcome.
        unknown_waits?: u64 = found.unknown_waits,
        /// The hold times of the grants that ended in the period.
        hold_ms?: Option<PercentilesBody> = found.hold.map(PercentilesBody::of),
        expired: u64 = found.expired,
        /// The grants that an operator ended, also by revoking them or ending their sessions.
        forced: u64 = found.forced,
        /// With `queue`: what happened to its items.
        items?: Option<ItemCountsBody> = is_of_queue.then(|| ItemCountsBody::of(found.items)),
        /// The ten locks with the most waiting, with or without success.
        most_waited: Vec<LockWaitsBody> =
            found.most_waited.iter().map(|(lock, waits)| LockWaitsBody::of(lock, *waits)).collect(),
        /// With `lock` or `labels`: the number of locks.
        locks?: Option<usize>,
        #[schemars(with = "OverlapBody")] // only older servers omit it
        overlap: Option<OverlapBody> = Some(OverlapBody::of(found.overlap)),
        /// The requests that a taint, a limit or a gate refused at once.
        #[schemars(with = "u64")] // only older servers omit it
        refused: Option<u64> = Some(found.refusals.count),
        /// Their 100 largest groups.
        refusals: Vec<RefusalGroupBody> = found.refusals.groups.iter().map(RefusalGroupBody::of).collect(),
        /// There were too many different refusals, so some may be missing.
        refusals_partial?: bool = found.refusals.is_partial,
        series: Vec<StepBody> = found.steps.iter().map(|step| StepBody::of(step, is_of_queue)).collect(),
        #[serde(flatten)]
        coverage: CoverageBody,
    }

    /// The intervals that overlap the period, with those that still last.
    pub struct OverlapBody of(overlap: Overlap) {
        /// A grant counts for each of its locks.
        held: IntervalsBody = IntervalsBody::of(overlap.held),
        /// A claim counts once.
        waited: IntervalsBody = IntervalsBody::of(overlap.waited),
        /// The times in which each lock had taints, a minimum time or a lock delay.
        closed: IntervalsBody = IntervalsBody::of(overlap.closed),
        /// There were too many to count all, or the start of a taint is unknown.
        partial?: bool = overlap.is_partial,
    }

    /// The totals of some intervals.
    pub struct IntervalsBody of(totals: IntervalTotals) {
        count: u64 = totals.count,
        /// The sum of their parts within the period.
        total_ms: u64 = totals.total_ms,
        /// The whole length of the longest.
        longest_ms: u64 = totals.longest_ms,
    }

    /// The refusals of one user at one lock.
    pub struct RefusalGroupBody of(group: &RefusalGroup) {
        lock: String = group.lock.to_string(),
        /// `tainted`, `limited` or `fence-behind`.
        code: Cow<'static, str> = Cow::from(match group.counts.kind {
            RefusalKind::Tainted => codes::TAINTED.name,
            RefusalKind::Limited => codes::LIMITED.name,
            RefusalKind::FenceBehind => codes::FENCE_BEHIND.name,
        }),
        user?: Option<String> = non_empty_text(&group.user).map(String::from),
        /// The taints, the name of the limit, or the number of the gate.
        reason: String = utf8_lossy(&group.reason).into(),
        count: u64 = group.counts.count,
        first: String = format_time(group.counts.first),
        last: String = format_time(group.counts.last),
        /// Up to ten of the latest names that the clients gave themselves.
        holders: Vec<String> = group.holders.iter().map(|holder| utf8_lossy(holder).into()).collect(),
    }

    /// Durations in milliseconds. The percentiles are right to 1 %.
    pub struct PercentilesBody of(durations: Percentiles) {
        median: u64 = durations.median,
        p99: u64 = durations.p99,
        max: u64 = durations.max,
    }

    /// The events of a queue's items in the period.
    pub struct ItemCountsBody of(items: ItemCounts) {
        pushed: u64 = items.pushed,
        done: u64 = items.done,
        /// The attempts that failed, or whose worker lost its item.
        failed_attempts: u64 = items.failed_attempts,
        /// The items that used up their attempts.
        failed: u64 = items.failed,
        dropped: u64 = items.dropped,
        /// The times from a push to the first attempt.
        wait_ms?: Option<PercentilesBody> = items.wait.map(PercentilesBody::of),
    }

    /// The waits for one lock that ended in the period.
    pub struct LockWaitsBody of(lock: &Key, waits: LockWaits) {
        lock: String = lock.to_string(),
        waits: u64 = waits.count,
        /// Their sum.
        waited_ms: u64 = waits.total_ms,
    }

    /// One step of the period.
    pub struct StepBody of(step: &Step, is_of_queue: bool) {
        /// Its start.
        time: String = format_time(step.time),
        grants: u64 = step.grants,
        wait_median_ms?: Option<u64> = step.wait.map(|wait| wait.median),
        wait_p99_ms?: Option<u64> = step.wait.map(|wait| wait.p99),
        /// The waits that ended without a grant.
        failed_waits: u64 = step.failed_waits,
        /// The requests that were refused at once.
        refused: u64 = step.refused,
        /// The longest wait that ended, with or without a grant.
        longest_wait_ms?: Option<u64> = step.longest_wait_ms,
        /// With `queue`: the items that were finished.
        done?: Option<u64> = is_of_queue.then_some(step.done),
        /// With `queue`: the attempts that failed.
        failed_attempts?: Option<u64> = is_of_queue.then_some(step.failed_attempts),
        /// The times from the push of an item to its first attempt.
        item_wait_median_ms?: Option<u64> = step.item_wait.map(|wait| wait.median),
        item_wait_max_ms?: Option<u64> = step.item_wait.map(|wait| wait.max),
        /// The most claims that waited at once.
        waiting: u64 = step.waiting,
        /// With `queue`: its most items, without failed ones. Absent if that is unknown.
        items?: Option<u64> = step.items,
    }
}

pub(crate) async fn show_statistics(
    context: Context,
    fields: Box<StatisticsParams>,
) -> HandlerResult {
    let asked = selection_fields!(fields);
    let is_of_queue = asked.queue.is_some();
    let has_start = asked.from.is_some() || asked.at.is_some();
    let selection = asked.resolve(&context, clock::time_of_day()).await?;
    // A claim that has waited since before the period has no event in it.
    let live = LiveClaimQuery {
        filter: selection.claims.clone(),
        began: TimeOfDay::ZERO..=selection.period.to,
        part: LivePart::Statistics,
        limit: HISTORY_PAGE_MAX,
    };
    let mut reader = HistoryReader::begin(&context, selection, Some(live)).await?;
    let period = period_until_now(reader.period(), has_start, reader.now());
    reader.set_period(period);
    let filter = reader.filter();
    let live = reader.take_live_claims();
    let now = reader.now();
    let lock_count = filter.lock_count();
    let is_old = |ticket| live.waits.claims()[&ticket].began < period.from;
    let has_all_waits = !live.waits.next_cursor().is_some_and(is_old);
    let steps = fields.steps.unwrap_or(STEPS_DEFAULT);
    let searched = reader
        .search(move |view| view.statistics(&filter, period, steps, &live, now))
        .await?;
    let found = searched.found;
    let is_shortened = found.period != period;
    let coverage = reader.describe_intervals(&searched.coverage);
    let coverage = coverage.complete_only_if(!is_shortened && has_all_waits);
    Ok(reader.respond(&StatisticsBody::of(
        &found,
        is_of_queue,
        is_shortened,
        lock_count,
        coverage,
    )))
}

fn period_until_now(asked: Period, has_start: bool, now: TimeOfDay) -> Period {
    if asked.from == TimeOfDay::MAX {
        return Period::at(now);
    }
    let to = asked.to.min(now).max(asked.from);
    let from = if has_start {
        asked.from
    } else {
        to.minus(PERIOD_DEFAULT)
    };
    Period { from, to }
}
