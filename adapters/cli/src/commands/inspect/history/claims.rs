//! Prints who held locks and who waited, at a time or during a period.

use super::neighbours::describe_neighbours;
use super::pages::Pages;
use super::rows::{RowPrinter, format_row_cause, format_row_mode, lock_column};
use super::table::{Column, ColumnKind};
use super::{HistoryArgs, HistoryFormat};
use crate::output::duration::format_optional_duration;
use crate::output::exit::Exit;
use crate::output::print::print_line;
use crate::output::response_reader::{array_or_empty, safe_json_text};
use serde_json::Value;

/// Scripts may read the columns of CSV by position, so new ones go at the end.
const GRANT_FIELDS: &[&str] = &[
    "lock",
    "holder",
    "user",
    "began",
    "ended",
    "end",
    "waited_ms",
    "held_ms",
    "mode",
    "permits",
    "capacity",
    "fence",
    "by",
    "reason",
    "outcome",
    "item",
    "attempt",
];
const WAIT_FIELDS: &[&str] = &[
    "lock",
    "holder",
    "user",
    "began",
    "ended",
    "outcome",
    "waited_ms",
    "mode",
    "permits",
    "capacity",
    "ticket",
    "by",
    "reason",
];

pub(super) async fn print_grants(args: &HistoryArgs) -> Result<(), Exit> {
    let mut pages = Pages::open(args, "grants", &[]).await?;
    let printer = RowPrinter::new(args.output, grant_columns(args), GRANT_FIELDS);
    let count = print_rows(&mut pages, args.limit, printer).await?;
    pages.print_period();
    pages.print_warnings(true).await;
    if count == 0 && args.at.is_some() && args.output == HistoryFormat::Table {
        eprintln!(
            "tenure: {}",
            describe_neighbours(args, pages.period()).await
        );
    }
    Ok(())
}

pub(super) async fn print_waits(args: &HistoryArgs) -> Result<(), Exit> {
    let mut pages = Pages::open(args, "waits", &[]).await?;
    let printer = RowPrinter::new(args.output, wait_columns(args), WAIT_FIELDS);
    print_rows(&mut pages, args.limit, printer).await?;
    pages.print_period();
    pages.print_warnings(true).await;
    Ok(())
}

/// Prints the holders, and below them the waits. Released scripts expect only holders in JSON and CSV.
pub(super) async fn print_moment(args: &HistoryArgs) -> Result<(), Exit> {
    print_grants(args).await?;
    if args.fence.or(args.item).is_some() {
        return Ok(());
    }
    let mut pages = Pages::open(args, "waits", &[]).await?;
    let has_waits = match pages.peek().await {
        Ok(page) => !array_or_empty(&page["waits"]).is_empty(),
        Err(exit) => {
            eprintln!(
                "tenure: the waits of that time are not shown: {}",
                exit.message
            );
            false
        }
    };
    if has_waits && args.output == HistoryFormat::Table {
        print_line("")?;
        print_rows(
            &mut pages,
            args.limit,
            RowPrinter::new(args.output, wait_columns(args), WAIT_FIELDS),
        )
        .await?;
    } else if has_waits {
        eprintln!("tenure: claims also waited then: --waits lists them");
    }
    Ok(())
}

/// Returns the number of rows.
async fn print_rows(
    pages: &mut Pages<'_>,
    limit: Option<usize>,
    mut printer: RowPrinter,
) -> Result<usize, Exit> {
    let mut count = 0;
    let mut has_unknown_outcome = false;
    while limit.is_none_or(|limit| count < limit)
        && let Some(rows) = pages.next_rows(limit.map(|limit| limit - count)).await?
    {
        printer.print(&rows)?;
        count += rows.len();
        has_unknown_outcome |= rows.iter().any(|row| row["outcome"] == "unknown");
    }
    if pages.has_more() {
        eprintln!(
            "tenure: later {} follow; without --limit all are printed",
            pages.list_name()
        );
    }
    if has_unknown_outcome {
        eprintln!(
            "tenure: versions before 0.3 did not record how a wait ended, so some outcomes are unknown"
        );
    }
    Ok(count)
}

fn grant_columns(args: &HistoryArgs) -> Vec<Column> {
    let own = [
        (
            "HOLDER",
            ColumnKind::Name(|row| safe_json_text(&row["holder"])),
        ),
        ("FROM", ColumnKind::Time("began")),
        ("UNTIL", ColumnKind::Time("ended")),
        (
            "OUTCOME",
            ColumnKind::Fixed(|row| format_outcome(row, "still held")),
        ),
        (
            "HELD",
            ColumnKind::Optional(|row| format_optional_duration(row["held_ms"].as_u64())),
        ),
        (
            "USER",
            ColumnKind::Optional(|row| safe_json_text(&row["user"])),
        ),
        (
            "ITEM",
            ColumnKind::Optional(|row| safe_json_text(&row["item"])),
        ),
        (
            "WAITED",
            ColumnKind::Optional(|row| format_optional_duration(row["waited_ms"].as_u64())),
        ),
        ("MODE", ColumnKind::Optional(format_row_mode)),
        (
            "FENCE",
            ColumnKind::Optional(|row| row["fence"].to_string()),
        ),
        ("WHY", ColumnKind::Reason(format_row_cause)),
    ];
    let own = own.map(|(head, kind)| Column { head, kind });
    lock_column(args).into_iter().chain(own).collect()
}

fn wait_columns(args: &HistoryArgs) -> Vec<Column> {
    let own = [
        (
            "WAITER",
            ColumnKind::Name(|row| safe_json_text(&row["holder"])),
        ),
        ("FROM", ColumnKind::Time("began")),
        (
            "WAITED",
            ColumnKind::Fixed(|row| format_optional_duration(row["waited_ms"].as_u64())),
        ),
        (
            "OUTCOME",
            ColumnKind::Fixed(|row| format_outcome(row, "still waiting")),
        ),
        (
            "USER",
            ColumnKind::Optional(|row| safe_json_text(&row["user"])),
        ),
        ("MODE", ColumnKind::Optional(format_row_mode)),
        (
            "TICKET",
            ColumnKind::Optional(|row| safe_json_text(&row["ticket"])),
        ),
        ("WHY", ColumnKind::Reason(format_row_cause)),
    ];
    let own = own.map(|(head, kind)| Column { head, kind });
    lock_column(args).into_iter().chain(own).collect()
}

/// Servers before 0.3 tell only the `end`.
fn format_outcome(row: &Value, ongoing: &str) -> String {
    let outcome = [&row["outcome"], &row["end"]]
        .into_iter()
        .find(|it| it.is_string());
    outcome.map_or_else(|| ongoing.to_owned(), safe_json_text)
}
