//! Prints the statistics of a period.

use super::local_time::{format_local_time, format_period};
use super::pages::Pages;
use super::rows::{RowPrinter, format_row_lock};
use super::table::{Column, ColumnKind};
use super::{HistoryArgs, HistoryFormat};
use crate::output::duration::format_optional_duration;
use crate::output::exit::Exit;
use crate::output::print::{print_line, print_lines};
use crate::output::response_reader::array_or_empty;
use serde_json::Value;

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
];

pub(super) async fn print_statistics(args: &HistoryArgs) -> Result<(), Exit> {
    let mut pages = Pages::open(args, "statistics", &[]).await?;
    let found = pages.fetch("").await?;
    let mut printer = RowPrinter::new(args.output, lock_columns(), FIELDS);
    match args.output {
        HistoryFormat::Json => print_line(&found)?,
        HistoryFormat::Csv => printer.print(array_or_empty(&found["series"]))?,
        HistoryFormat::Table => {
            print_totals(&found)?;
            let locks = array_or_empty(&found["most_waited"]);
            if !locks.is_empty() {
                print_line("")?;
                printer.print(locks)?;
            }
        }
    }
    if found["shortened"] == true {
        let from = format_local_time(&found["from"]);
        eprintln!("tenure: the period has too many events, so these statistics begin at {from}");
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
    print_lines(lines)
}

/// `None` if the server is too old to count them.
fn format_failed_waits(found: &Value) -> Option<String> {
    let longest = format_optional_duration(found["failed_wait_ms"]["max"].as_u64());
    Some(match found["failed_waits"].as_u64()? {
        0 => "0".to_owned(),
        count => format!(
            "{count}, of which {} timed out; the longest waited {longest}",
            found["timed_out"]
        ),
    })
}

fn format_durations(durations: &Value) -> String {
    let [median, p99, max] =
        ["median", "p99", "max"].map(|it| format_optional_duration(durations[it].as_u64()));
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
            ColumnKind::Fixed(|row| format_optional_duration(row["waited_ms"].as_u64())),
        ),
    ];
    columns.map(|(head, kind)| Column { head, kind }).into()
}
