//! Prints the statistics of a period.

use super::closures::format_without_braces;
use super::local_time::{format_local_time, format_period, to_local_time};
use super::pages::Pages;
use super::rows::{RowPrinter, format_row_lock, format_row_user};
use super::table::ColumnKind::{Fixed, Name, Reason, Time};
use super::table::{Column, RowTable};
use super::{HistoryArgs, HistoryFormat};
use crate::connect::http;
use crate::connect::route::Route;
use crate::output::duration::format_measured_duration;
use crate::output::exit::Exit;
use crate::output::print::{print_line, print_lines};
use crate::output::response_reader::{Document, join_safe_texts, json_rows, read_body, safe_text};
use crate::output::table::terminal_width;
use tenure_client::codes;
use tenure_server::bodies::{
    IntervalsBody, LockWaitsBody, PercentilesBody, QueuesBody, RefusalGroupBody, StatisticsBody,
    StepBody,
};

/// CSV has the steps of the period.
const FIELDS: &[&str] = &[
    "time",
    "grants",
    "wait_median_ms",
    "wait_p99_ms",
    "waiting",
    "items",
    "failed_waits",
    "longest_wait_ms",
    "done",
    "failed_attempts",
    "item_wait_median_ms",
    "item_wait_max_ms",
    "refused",
];

pub(super) async fn print_statistics(args: &HistoryArgs) -> Result<(), Exit> {
    let mut pages = Pages::open(args, "statistics", &[]).await?;
    let found: Document<StatisticsBody> = pages.read_whole().await?;
    match args.output {
        HistoryFormat::Json => print_line(&found)?,
        HistoryFormat::Csv => {
            let steps = json_rows(&found.json, "series").iter().map(read_body);
            let steps: Vec<Document<StepBody>> = steps.collect::<Result<_, _>>()?;
            RowPrinter::new(args.output, Vec::new(), FIELDS).print(&steps)?;
        }
        HistoryFormat::Table => {
            print_totals(&found)?;
            if found.to >= found.coverage.now {
                print_lines(describe_backlog(args).await)?;
            }
            print_table(lock_columns(), &found.most_waited)?;
            print_table(refusal_columns(), &found.refusals)?;
        }
    }
    if found.shortened {
        let from = format_local_time(&found.from);
        eprintln!("tenure: the period has too many events, so these statistics begin at {from}");
    }
    if found.refusals_partial {
        eprintln!("tenure: there were too many different refusals, so some may be missing");
    }
    if found
        .overlap
        .as_ref()
        .is_some_and(|overlap| overlap.partial)
    {
        eprintln!(
            "tenure: the held, waited and closed times may be wrong: there are too many, or a taint has no known start"
        );
    }
    if let count @ 1.. = found.unknown_waits {
        eprintln!(
            "tenure: versions before 0.3 did not record how a wait ended, so up to {count} more may have failed"
        );
    }
    pages.print_warnings(true).await;
    Ok(())
}

fn print_table<Row>(columns: Vec<Column<Row>>, rows: &[Row]) -> Result<(), Exit> {
    if rows.is_empty() {
        return Ok(());
    }
    print_line("")?;
    print_lines(RowTable::new(columns, terminal_width()).format_page(rows))
}

fn print_totals(found: &StatisticsBody) -> Result<(), Exit> {
    let period = format_period(Some(&found.from), Some(&found.to)).unwrap_or_default();
    let mut lines = vec![format!("period     {period}")];
    let grants = found.grants;
    if let Some(items) = &found.items {
        lines.push(format!(
            "items      {} pushed, {} done, {} failed, {} dropped",
            items.pushed, items.done, items.failed, items.dropped
        ));
        let failed = items.failed_attempts;
        lines.push(format!("attempts   {grants}, of which {failed} failed"));
        let wait_time = format_durations(items.wait_ms.as_ref());
        lines.push(format!("in queue   {wait_time}"));
    } else {
        let waited = found.waited;
        lines.push(format!("grants     {grants}, of which {waited} waited"));
        let wait_time = format_durations(found.wait_ms.as_ref());
        lines.push(format!("wait time  {wait_time}"));
        lines.extend(format_failed_waits(found).map(|waits| format!("gave up    {waits}")));
    }
    let hold_time = format_durations(found.hold_ms.as_ref());
    lines.push(format!("hold time  {hold_time}"));
    lines.push(format!("expired    {}", found.expired));
    lines.push(format!("forced     {}", found.forced));
    lines.extend(format_refusal_counts(found));
    if let Some(overlap) = &found.overlap {
        lines.push(format_intervals("held", &overlap.held));
        lines.push(format_intervals("waited", &overlap.waited));
        lines.push(format_intervals("closed", &overlap.closed));
    }
    lines.extend(format_utilisation(found));
    print_lines(lines)
}

/// The statistics lack the items that still wait.
async fn describe_backlog(args: &HistoryArgs) -> Option<String> {
    let selector = format!("_queue=\"{}\"", args.of_queue.as_ref()?);
    let queues = Route::own_zone(&args.service).await.segment("queues");
    let route = queues
        .field("selector", selector)
        .field("stale", args.freshness.stale);
    let listed: QueuesBody = http::get(&args.service, route).await.ok()?;
    let queue = listed.queues.first()?;
    let age = format_measured_duration(queue.oldest_ms?);
    Some(format!(
        "unfinished {} waiting, {} taken; the oldest is {age} old",
        queue.depth, queue.taken
    ))
}

/// This and the following lines are `None` if the server is too old for them.
fn format_refusal_counts(found: &StatisticsBody) -> Option<String> {
    let groups = found.refusals.iter();
    let skipped = groups.filter(|group| group.code == codes::FENCE_BEHIND.name);
    let skipped: u64 = skipped.map(|group| group.count).sum();
    let refused = found.refused?.saturating_sub(skipped);
    Some(match skipped {
        0 => format!("refused    {refused}"),
        _ => format!("refused    {refused}, and {skipped} skipped as outdated"),
    })
}

fn format_utilisation(found: &StatisticsBody) -> Option<String> {
    let millis = |time: &str| Some(to_local_time(time)?.timestamp().as_millisecond());
    let locks = i64::try_from(found.locks?).ok()?;
    let available = locks.checked_mul(millis(&found.to)? - millis(&found.from)?)?;
    let held = i64::try_from(found.overlap.as_ref()?.held.total_ms).ok()?;
    let percent = (held.checked_mul(100)? + available / 2).checked_div(available)?;
    Some(format!("utilised   {percent} %"))
}

fn format_failed_waits(found: &StatisticsBody) -> Option<String> {
    let longest = format_millis(found.failed_wait_ms.as_ref().map(|waits| waits.max));
    Some(match found.failed_waits? {
        0 => "0".to_owned(),
        count => format!(
            "{count}, of which {} timed out; the longest waited {longest}",
            found.timed_out
        ),
    })
}

fn format_intervals(name: &str, intervals: &IntervalsBody) -> String {
    let total = format_measured_duration(intervals.total_ms);
    let longest = format_measured_duration(intervals.longest_ms);
    format!("{name:<10} {total} in all, longest {longest}")
}

fn format_millis(millis: Option<u64>) -> String {
    millis.map_or_else(|| "-".to_owned(), format_measured_duration)
}

fn format_durations(durations: Option<&PercentilesBody>) -> String {
    let median = format_millis(durations.map(|all| all.median));
    let p99 = format_millis(durations.map(|all| all.p99));
    let max = format_millis(durations.map(|all| all.max));
    format!("median {median}, p99 {p99}, longest {max}")
}

fn lock_columns() -> Vec<Column<LockWaitsBody>> {
    let column = Column::<LockWaitsBody>::new;
    vec![
        column("MOST WAITED FOR", Name(|row| format_row_lock(&row.lock))),
        column("WAITS", Fixed(|row| row.waits.to_string())),
        column(
            "TOTAL",
            Fixed(|row| format_measured_duration(row.waited_ms)),
        ),
    ]
}

fn refusal_columns() -> Vec<Column<RefusalGroupBody>> {
    let column = Column::<RefusalGroupBody>::new;
    vec![
        column("REFUSED AT", Name(|row| format_row_lock(&row.lock))),
        column("TIMES", Fixed(|row| row.count.to_string())),
        column(
            "USER",
            Name(|row| format_row_user(row.user.as_deref(), None)),
        ),
        column("LAST", Time(|row| Some(&row.last))),
        column("WHY", Reason(describe_refusal)),
    ]
}

fn describe_refusal(row: &RefusalGroupBody) -> String {
    let reason = format_without_braces(&row.reason);
    let code = safe_text(&row.code);
    match join_safe_texts(&row.holders, ", ") {
        _ if code == codes::FENCE_BEHIND.name => format!("skipped: overtaken by {reason}"),
        none if none.is_empty() => format!("{code} by {reason}"),
        holders => format!("{code} by {reason}: {holders}"),
    }
}
