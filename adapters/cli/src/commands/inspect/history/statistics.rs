//! Prints the statistics of a period.

use super::closures::format_without_braces;
use super::local_time::{format_local_time, format_period, to_local_time};
use super::pages::Pages;
use super::rows::{RowPrinter, format_row_lock, format_row_user};
use super::table::{Column, ColumnKind};
use super::{HistoryArgs, HistoryFormat};
use crate::connect::http::{self, percent_encode};
use crate::output::duration::format_measured_duration;
use crate::output::exit::Exit;
use crate::output::print::{print_line, print_lines};
use crate::output::response_reader::{array_or_empty, safe_json_text};
use crate::output::text::join_with;
use serde_json::Value;
use tenure_client::codes;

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
    let found = pages.fetch("").await?;
    let printer = |columns| RowPrinter::new(args.output, columns, FIELDS);
    match args.output {
        HistoryFormat::Json => print_line(&found)?,
        HistoryFormat::Csv => printer(Vec::new()).print(array_or_empty(&found["series"]))?,
        HistoryFormat::Table => {
            print_totals(&found)?;
            if found["to"].as_str() >= found["now"].as_str() {
                print_lines(describe_backlog(args).await)?;
            }
            for (list, columns) in [
                ("most_waited", lock_columns()),
                ("refusals", refusal_columns()),
            ] {
                if found[list][0].is_object() {
                    print_line("")?;
                    printer(columns).print(array_or_empty(&found[list]))?;
                }
            }
        }
    }
    if found["shortened"] == true {
        let from = format_local_time(&found["from"]);
        eprintln!("tenure: the period has too many events, so these statistics begin at {from}");
    }
    if found["refusals_partial"] == true {
        eprintln!("tenure: there were too many different refusals, so some may be missing");
    }
    if found["overlap"]["partial"] == true {
        eprintln!(
            "tenure: the held, waited and closed times may be wrong: there are too many, or a taint has no known start"
        );
    }
    if let Some(count) = found["unknown_waits"].as_u64() {
        eprintln!(
            "tenure: versions before 0.3 did not record how a wait ended, so up to {count} more may have failed"
        );
    }
    pages.print_warnings(true).await;
    Ok(())
}

fn print_totals(found: &Value) -> Result<(), Exit> {
    let period = format_period(&found["from"], &found["to"]).unwrap_or_default();
    let mut lines = vec![format!("period     {period}")];
    let items = &found["items"];
    if items.is_object() {
        let [pushed, done, failed, dropped] =
            ["pushed", "done", "failed", "dropped"].map(|it| &items[it]);
        lines.push(format!(
            "items      {pushed} pushed, {done} done, {failed} failed, {dropped} dropped"
        ));
        lines.push(format!(
            "attempts   {}, of which {} failed",
            found["grants"], items["failed_attempts"]
        ));
        lines.push(format!(
            "in queue   {}",
            format_durations(&items["wait_ms"])
        ));
    } else {
        lines.push(format!(
            "grants     {}, of which {} waited",
            found["grants"], found["waited"]
        ));
        lines.push(format!(
            "wait time  {}",
            format_durations(&found["wait_ms"])
        ));
        lines.extend(format_failed_waits(found).map(|it| format!("gave up    {it}")));
    }
    lines.push(format!(
        "hold time  {}",
        format_durations(&found["hold_ms"])
    ));
    lines.push(format!("expired    {}", found["expired"]));
    lines.push(format!("forced     {}", found["forced"]));
    lines.extend(format_refusal_counts(found));
    lines.extend(
        ["held", "waited", "closed"]
            .iter()
            .filter_map(|it| format_overlap(found, it)),
    );
    lines.extend(format_utilisation(found));
    print_lines(lines)
}

/// The statistics lack the items that still wait.
async fn describe_backlog(args: &HistoryArgs) -> Option<String> {
    let selector = percent_encode(&format!("_queue=\"{}\"", args.of_queue.as_ref()?));
    let resource = format!("queues?selector={selector}&stale={}", args.freshness.stale);
    let path = http::zone_path(&args.service, &resource).await;
    let queue = &http::get(&args.service, &path).await.ok()?["queues"][0];
    let age = format_measured_duration(queue["oldest_ms"].as_u64()?);
    Some(format!(
        "unfinished {} waiting, {} taken; the oldest is {age} old",
        queue["depth"], queue["taken"]
    ))
}

/// This and the following lines are `None` if the server is too old for them.
fn format_refusal_counts(found: &Value) -> Option<String> {
    let groups = array_or_empty(&found["refusals"]).iter();
    let skipped = groups.filter(|it| it["code"] == codes::FENCE_BEHIND.name);
    let skipped: u64 = skipped.filter_map(|it| it["count"].as_u64()).sum();
    let refused = found["refused"].as_u64()?.saturating_sub(skipped);
    Some(match skipped {
        0 => format!("refused    {refused}"),
        _ => format!("refused    {refused}, and {skipped} skipped as outdated"),
    })
}

fn format_overlap(found: &Value, name: &str) -> Option<String> {
    let total = format_measured_duration(found["overlap"][name]["total_ms"].as_u64()?);
    let longest = format_measured_duration(found["overlap"][name]["longest_ms"].as_u64()?);
    Some(format!("{name:<10} {total} in all, longest {longest}"))
}

fn format_utilisation(found: &Value) -> Option<String> {
    let millis = |name: &str| Some(to_local_time(&found[name])?.timestamp().as_millisecond());
    let locks = found["locks"].as_i64()?;
    let available = locks.checked_mul(millis("to")? - millis("from")?)?;
    let held = found["overlap"]["held"]["total_ms"].as_i64()?;
    let percent = (held.checked_mul(100)? + available / 2).checked_div(available)?;
    Some(format!("utilised   {percent} %"))
}

/// `None` if the server is too old to count them.
fn format_failed_waits(found: &Value) -> Option<String> {
    let longest = format_millis(&found["failed_wait_ms"]["max"]);
    Some(match found["failed_waits"].as_u64()? {
        0 => "0".to_owned(),
        count => format!(
            "{count}, of which {} timed out; the longest waited {longest}",
            found["timed_out"]
        ),
    })
}

fn format_millis(millis: &Value) -> String {
    millis
        .as_u64()
        .map_or_else(|| "-".to_owned(), format_measured_duration)
}

fn format_durations(durations: &Value) -> String {
    let [median, p99, max] = ["median", "p99", "max"].map(|it| format_millis(&durations[it]));
    format!("median {median}, p99 {p99}, longest {max}")
}

fn lock_columns() -> Vec<Column> {
    let columns = [
        (
            "MOST WAITED FOR",
            ColumnKind::Name(|row| format_row_lock(&row["lock"])),
        ),
        ("WAITS", ColumnKind::Fixed(|row| row["waits"].to_string())),
        (
            "TOTAL",
            ColumnKind::Fixed(|row| format_millis(&row["waited_ms"])),
        ),
    ];
    columns.map(|(head, kind)| Column { head, kind }).into()
}

fn refusal_columns() -> Vec<Column> {
    let lock = |row: &Value| format_row_lock(&row["lock"]);
    let columns = [
        ("REFUSED AT", ColumnKind::Name(lock)),
        ("TIMES", ColumnKind::Fixed(|row| row["count"].to_string())),
        ("USER", ColumnKind::Name(format_row_user)),
        ("LAST", ColumnKind::Time("last")),
        ("WHY", ColumnKind::Reason(describe_refusal)),
    ];
    columns.map(|(head, kind)| Column { head, kind }).into()
}

fn describe_refusal(row: &Value) -> String {
    let reason = format_without_braces(&row["reason"]);
    let code = safe_json_text(&row["code"]);
    let holders = array_or_empty(&row["holders"]).iter().map(safe_json_text);
    match join_with(holders, ", ") {
        _ if code == codes::FENCE_BEHIND.name => format!("skipped: overtaken by {reason}"),
        none if none.is_empty() => format!("{code} by {reason}"),
        holders => format!("{code} by {reason}: {holders}"),
    }
}
