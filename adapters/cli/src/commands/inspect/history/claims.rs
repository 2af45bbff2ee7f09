//! Prints who held locks, who waited and what closed them, at a time or during a period.

use super::closures::{CLOSURE_FIELDS, closure_columns};
use super::neighbours::describe_neighbours;
use super::pages::Pages;
use super::rows::{RowPrinter, format_row_cause, format_row_mode, format_row_user, lock_column};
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
    "owner",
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
    "owner",
];

/// A list of intervals.
#[derive(Clone, Copy, Eq, PartialEq)]
pub(super) enum ClaimList {
    Grants,
    Waits,
    Closures,
}

impl ClaimList {
    const fn name(self) -> &'static str {
        match self {
            Self::Grants => "grants",
            Self::Waits => "waits",
            Self::Closures => "closures",
        }
    }
}

pub(super) async fn print_list(args: &HistoryArgs, list: ClaimList) -> Result<(), Exit> {
    let mut pages = Pages::open(args, list.name(), &[]).await?;
    let count = print_rows(args, list, &mut pages).await?;
    pages.print_period();
    pages.print_warnings(true).await;
    let lacks_holder = list == ClaimList::Grants && count == 0;
    if lacks_holder && args.at.is_some() && args.output == HistoryFormat::Table {
        let neighbours = describe_neighbours(args, pages.period()).await;
        eprintln!("tenure: {neighbours}");
    }
    Ok(())
}

/// Prints the holders, the waits and the closures. Released scripts expect only holders in JSON and CSV.
pub(super) async fn print_moment(args: &HistoryArgs) -> Result<(), Exit> {
    print_list(args, ClaimList::Grants).await?;
    if args.fence.or(args.item).is_some() {
        return Ok(());
    }
    for (list, hint) in [
        (ClaimList::Waits, "claims also waited then: --waits"),
        (ClaimList::Closures, "locks were closed then: --closed"),
    ] {
        let name = list.name();
        let mut pages = Pages::open(args, name, &[]).await?;
        match pages.peek().await.map_err(|exit| exit.message) {
            Ok(page) if array_or_empty(&page[name]).is_empty() => {}
            Ok(_) if args.output == HistoryFormat::Table => {
                print_line("")?;
                print_rows(args, list, &mut pages).await?;
            }
            Ok(_) => eprintln!("tenure: {hint} lists them"),
            Err(error) => eprintln!("tenure: the {name} of that time are not shown: {error}"),
        }
    }
    Ok(())
}

/// Returns the number of rows.
async fn print_rows(
    args: &HistoryArgs,
    list: ClaimList,
    pages: &mut Pages<'_>,
) -> Result<usize, Exit> {
    let mut printer = match list {
        ClaimList::Grants => RowPrinter::new(args.output, grant_columns(args), GRANT_FIELDS),
        ClaimList::Waits => RowPrinter::new(args.output, wait_columns(args), WAIT_FIELDS),
        ClaimList::Closures => RowPrinter::new(args.output, closure_columns(), CLOSURE_FIELDS),
    };
    let limit = args.limit;
    let mut count = 0;
    let mut has_unknown_outcome = false;
    while limit.is_none_or(|limit| count < limit)
        && let Some(mut rows) = pages.next_rows(limit.map(|limit| limit - count)).await?
    {
        if list == ClaimList::Waits && args.output == HistoryFormat::Table {
            let tickets = rows.chunk_by(|one, next| one["ticket"] == next["ticket"]);
            rows = tickets.filter_map(merge_rows_of_ticket).collect();
        }
        printer.print(&rows)?;
        count += rows.len();
        has_unknown_outcome |= rows.iter().any(|row| row["outcome"] == "unknown");
    }
    if pages.has_more() {
        eprintln!(
            "tenure: later {} follow; without --limit all are printed",
            list.name()
        );
    }
    if has_unknown_outcome {
        eprintln!(
            "tenure: versions before 0.3 did not record how a wait ended, so some outcomes are unknown"
        );
    }
    Ok(count)
}

/// The first row that tells how the whole wait ended, with the number of `other_locks`.
fn merge_rows_of_ticket(rows: &[Value]) -> Option<Value> {
    let rank = |row: &&Value| (row["outcome"] != "skipped", row["waited_ms"].as_u64());
    let mut row = rows.iter().rev().max_by_key(rank)?.clone();
    row["other_locks"] = (rows.len() - 1).into();
    Some(row)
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
        ("USER", ColumnKind::Optional(format_row_user)),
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
        ("USER", ColumnKind::Optional(format_row_user)),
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
