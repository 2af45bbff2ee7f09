//! Prints who held locks, who waited and what closed them, at a time or during a period.

use super::closures::{CLOSURE_FIELDS, closure_columns};
use super::neighbours::describe_neighbours;
use super::pages::Pages;
use super::rows::{
    RowPrinter, format_row_cause, format_row_lock, format_row_mode, format_row_pool,
    format_row_user, lock_column,
};
use super::table::Column;
use super::table::ColumnKind::{Fixed, Name, Optional, Reason, Time};
use super::{HistoryArgs, HistoryFormat};
use crate::output::duration::{format_duration, format_optional_duration};
use crate::output::exit::Exit;
use crate::output::print::print_line;
use crate::output::response_reader::{Document, safe_text, safe_text_or_empty};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use tenure_server::bodies::{PastGrantBody, PastWaitBody};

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

type Grant = Document<PastGrantBody<'static>>;
type Wait = Document<WaitRow>;

#[derive(Clone, Deserialize)]
struct WaitRow {
    #[serde(flatten)]
    wait: PastWaitBody<'static>,
    /// The number of further rows of its ticket that a table leaves out.
    #[serde(skip)]
    other_locks: usize,
}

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
        match pages.has_rows().await.map_err(|exit| exit.message) {
            Ok(false) => {}
            Ok(true) if args.output == HistoryFormat::Table => {
                print_line("")?;
                print_rows(args, list, &mut pages).await?;
            }
            Ok(true) => eprintln!("tenure: {hint} lists them"),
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
    let is_unknown = |outcome: Option<&str>| outcome == Some("unknown");
    let mut has_unknown_outcome = false;
    let count = match list {
        ClaimList::Grants => {
            let mut printer = RowPrinter::new(args.output, grant_columns(args), GRANT_FIELDS);
            print_pages(pages, args.limit, |rows: Vec<Grant>| {
                has_unknown_outcome |= rows.iter().any(|row| is_unknown(row.outcome.as_deref()));
                printer.print(&rows).map(|()| rows.len())
            })
            .await?
        }
        ClaimList::Waits => {
            let mut printer = RowPrinter::new(args.output, wait_columns(args), WAIT_FIELDS);
            print_pages(pages, args.limit, |mut rows: Vec<Wait>| {
                if args.output == HistoryFormat::Table {
                    let tickets = rows.chunk_by(|one, next| one.wait.ticket == next.wait.ticket);
                    rows = tickets.filter_map(merge_rows_of_ticket).collect();
                }
                has_unknown_outcome |= rows
                    .iter()
                    .any(|row| is_unknown(row.wait.outcome.as_deref()));
                printer.print(&rows).map(|()| rows.len())
            })
            .await?
        }
        ClaimList::Closures => {
            let mut printer = RowPrinter::new(args.output, closure_columns(), CLOSURE_FIELDS);
            print_pages(pages, args.limit, |rows| {
                printer.print(&rows).map(|()| rows.len())
            })
            .await?
        }
    };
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

/// Passes pages to `print` until the numbers of rows that it returns reach the limit. Returns their sum.
async fn print_pages<Row: DeserializeOwned>(
    pages: &mut Pages<'_>,
    limit: Option<usize>,
    mut print: impl FnMut(Vec<Row>) -> Result<usize, Exit>,
) -> Result<usize, Exit> {
    let mut count = 0;
    while limit.is_none_or(|limit| count < limit)
        && let Some(rows) = pages.next_rows(limit.map(|limit| limit - count)).await?
    {
        count += print(rows)?;
    }
    Ok(count)
}

/// The first row that tells how the whole wait ended, with the number of `other_locks`.
fn merge_rows_of_ticket(rows: &[Wait]) -> Option<Wait> {
    let rank = |row: &&Wait| {
        (
            row.wait.outcome.as_deref() != Some("skipped"),
            row.wait.waited_ms,
        )
    };
    let mut row = rows.iter().rev().max_by_key(rank)?.clone();
    row.body.other_locks = rows.len() - 1;
    Some(row)
}

fn grant_columns(args: &HistoryArgs) -> Vec<Column<Grant>> {
    let column = Column::<Grant>::new;
    let lock = lock_column(args, |row: &Grant| format_row_lock(&row.lock));
    let others = [
        column("HOLDER", Name(|row| safe_text(&row.holder))),
        column("FROM", Time(|row| Some(&row.began))),
        column("UNTIL", Time(|row| row.ended.as_deref())),
        column("OUTCOME", Fixed(format_grant_outcome)),
        column(
            "HELD",
            Optional(|row| format_optional_duration(row.held_ms)),
        ),
        column(
            "USER",
            Optional(|row| format_row_user(row.user.as_deref(), row.owner.as_deref())),
        ),
        column(
            "ITEM",
            Optional(|row| safe_text_or_empty(row.item.as_deref())),
        ),
        column(
            "WAITED",
            Optional(|row| format_optional_duration(row.waited_ms)),
        ),
        column("MODE", Optional(|row| format_row_mode(&row.mode))),
        column("FENCE", Optional(|row| row.fence.to_string())),
        column(
            "WHY",
            Reason(|row| format_row_cause(&[&row.by, &row.reason])),
        ),
    ];
    lock.into_iter().chain(others).collect()
}

fn wait_columns(args: &HistoryArgs) -> Vec<Column<Wait>> {
    let column = Column::<Wait>::new;
    let lock = lock_column(args, format_awaited_locks);
    let others = [
        column("WAITER", Name(|row| safe_text(&row.wait.holder))),
        column("FROM", Time(|row| Some(&row.wait.began))),
        column("WAITED", Fixed(|row| format_duration(row.wait.waited_ms))),
        column(
            "OUTCOME",
            Fixed(|row| safe_text(row.wait.outcome.as_deref().unwrap_or("still waiting"))),
        ),
        column(
            "USER",
            Optional(|row| format_row_user(row.wait.user.as_deref(), row.wait.owner.as_deref())),
        ),
        column("MODE", Optional(|row| format_row_mode(&row.wait.mode))),
        column("TICKET", Optional(|row| safe_text(&row.wait.ticket))),
        column(
            "WHY",
            Reason(|row| format_row_cause(&[&row.wait.by, &row.wait.reason])),
        ),
    ];
    lock.into_iter().chain(others).collect()
}

/// Servers before 0.3 tell only the `end`.
fn format_grant_outcome(row: &Grant) -> String {
    let outcome = row.outcome.as_deref().or(row.end.as_deref());
    safe_text(outcome.unwrap_or("still held"))
}

fn format_awaited_locks(row: &Wait) -> String {
    let wait = &row.wait;
    let pool = format_row_pool(wait.labels.as_deref(), wait.outcome.as_deref());
    pool.unwrap_or_else(|| match row.other_locks {
        0 => format_row_lock(&wait.lock),
        others => format!("{} (+{others})", format_row_lock(&wait.lock)),
    })
}
