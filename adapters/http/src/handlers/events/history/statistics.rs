//! Statistics of a period, for some locks, a limit or a work queue.

use super::cursor::HistoryCursor;
use super::reader::{CoverageBody, HistoryReader, format_time};
use crate::context::Context;
use crate::handlers::events::parse_lock_scope;
use crate::handlers::limits::query_limits;
use crate::request::params::requests;
use crate::response::json_document::documents;
use crate::response::problem::{HandlerResult, Problem, reject_field_if};
use std::time::Duration;
use tenure_core::protocol::answer::Refusal;
use tenure_core::protocol::key::{Key, check_limit_or_queue_name};
use tenure_core::query::{Group, LimitQuery, Paging, Scope, Selector};
use tenure_history::{LockWaits, Percentiles, Statistics, Step};
use tenure_rt::clock::millis;

const PERIOD_DEFAULT: Duration = Duration::from_secs(3600);
const STEPS_DEFAULT: u32 = 60;

requests! {
    StatisticsParams { lock, prefix, selector, reserved, limit_name, queue, history_user, from, period_end, steps, stale }
}

documents! {
    /// The statistics of a period.
    struct StatisticsBody of(found: &Statistics, shortened: bool, shows_items: bool, coverage: CoverageBody) {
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
        /// The hold times of the grants that ended in the period.
        hold_ms?: Option<PercentilesBody> = found.hold.map(PercentilesBody::of),
        expired: u64 = found.expired,
        /// The grants that an operator ended, also by ending their sessions.
        forced: u64 = found.forced,
        /// The ten locks with the most waiting, with or without success.
        most_waited: Vec<LockWaitsBody> =
            found.most_waited.iter().map(|(lock, waits)| LockWaitsBody::of(lock, *waits)).collect(),
        series: Vec<StepBody> = found.steps.iter().map(|step| StepBody::of(step, shows_items)).collect(),
        #[serde(flatten)]
        coverage: CoverageBody,
    }

    /// Durations in milliseconds. The percentiles are right to 1 %.
    struct PercentilesBody of(durations: Percentiles) {
        median: u64 = durations.median,
        p99: u64 = durations.p99,
        max: u64 = durations.max,
    }

    /// The waits for one lock that ended in the period.
    struct LockWaitsBody of(lock: &Key, waits: LockWaits) {
        lock: String = lock.to_string(),
        waits: u64 = waits.count,
        /// Their sum.
        waited_ms: u64 = waits.total_ms,
    }

    /// One step of the period.
    struct StepBody of(step: &Step, shows_items: bool) {
        /// Its start.
        time: String = format_time(step.time),
        grants: u64 = step.grants,
        wait_median_ms?: Option<u64> = step.wait.map(|it| it.median),
        wait_p99_ms?: Option<u64> = step.wait.map(|it| it.p99),
        /// The most claims that waited at once, without those that waited through the whole period.
        waiting: u64 = step.waiting,
        /// With `queue`: its most items, without failed ones. Absent before its first event in the period.
        items?: Option<u64> = step.items.filter(|_| shows_items),
    }
}

pub(crate) async fn show_statistics(
    context: Context,
    fields: Box<StatisticsParams>,
) -> HandlerResult {
    let scope = requested_scope(&fields)?;
    let mut period = HistoryCursor::<()>::first().resolve_period(fields.from, fields.period_end)?;
    let limit = match fields.limit_name {
        Some(name) => Some(limit_group(&context, name, fields.stale.unwrap_or_default()).await?),
        None => None,
    };
    let reader = HistoryReader::begin(&context, scope, None, fields.stale).await?;
    period.to = period.to.min(reader.now()).max(period.from);
    if fields.from.is_none() {
        period.from = period.to.minus(PERIOD_DEFAULT);
    }
    let filter = reader.filter().of_user(fields.history_user).of_limit(limit);
    let steps = fields.steps.unwrap_or(STEPS_DEFAULT);
    let (found, coverage) = reader
        .search(move |view| view.statistics(&filter, period, steps))
        .await?;
    let coverage = reader.describe_coverage(&coverage, period);
    // The length of a queue also counts the items of channels that the client may not see.
    let queue = fields.queue.and_then(|name| Key::channel(&name, None).ok());
    let shows_items = queue.is_some_and(|queue| reader.may_read(&queue));
    let is_shortened = found.period != period;
    let coverage = coverage.complete_only_if(!is_shortened);
    Ok(reader.respond(&StatisticsBody::of(
        &found,
        is_shortened,
        shows_items,
        coverage,
    )))
}

fn requested_scope(fields: &StatisticsParams) -> Result<Scope, Problem> {
    let (prefix, selector) = (fields.prefix.as_deref(), fields.selector.as_ref());
    let names_locks = fields.lock.is_some() || prefix.is_some() || selector.is_some();
    let detail = "name locks, a limit or a queue, but only one of them";
    if let Some(queue) = &fields.queue {
        reject_field_if(names_locks || fields.limit_name.is_some(), "queue", detail)?;
        check_limit_or_queue_name(queue).map_err(|reason| Problem::bad_value("queue", reason))?;
        let of_queue = Selector::parse(&format!("_queue=\"{queue}\"")).expect("the name is plain");
        return parse_lock_scope(None, None, Some(&of_queue), None);
    }
    let is_of_limit = fields.limit_name.is_some();
    reject_field_if(names_locks && is_of_limit, "limit_name", detail)?;
    let reserved = is_of_limit.then_some(true).or(fields.reserved);
    parse_lock_scope(fields.lock.clone(), prefix, selector, reserved)
}

async fn limit_group(context: &Context, name: String, is_stale: bool) -> Result<Group, Problem> {
    let mut parts = name.splitn(2, '/');
    let checked = parts.try_for_each(check_limit_or_queue_name);
    checked.map_err(|reason| Problem::bad_value("limit_name", reason))?;
    let query = LimitQuery {
        name: Some(name),
        pairs: None,
        paging: Paging {
            limit: 1,
            ..Paging::default()
        },
    };
    let (page, slot) = query_limits(context, query, is_stale).await?;
    let group = page.rows.into_iter().next().map(|limit| limit.group);
    group.ok_or_else(|| Problem::from_refusal(Refusal::NoSuchLimit, None, slot))
}
