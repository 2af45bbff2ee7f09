//! Prints past events.

use super::closures::find_freeze_events;
use super::pages::Pages;
use super::rows::{RowPrinter, format_row_cause, format_row_mode, format_row_user, lock_column};
use super::table::{Column, ColumnKind};
use super::{EVENTS_DEFAULT, HistoryArgs, HistoryFormat};
use crate::output::exit::Exit;
use crate::output::response_reader::{safe_json_text, str_or_empty};
use crate::output::text::join_with;
use serde_json::Value;

/// Scripts may read the columns of CSV by position, so new ones go at the end.
const FIELDS: &[&str] = &[
    "time",
    "event",
    "lock",
    "mode",
    "permits",
    "capacity",
    "holder",
    "user",
    "fence",
    "ticket",
    "item",
    "waited_ms",
    "held_ms",
    "by",
    "reason",
    "detail",
    "at",
    "outcome",
    "attempt",
    "owner",
];
/// The fields that every event has in JSON, as with `watch`.
const NULL_IF_ABSENT: [&str; 4] = ["fence", "ticket", "by", "reason"];

/// The last events, the oldest first.
pub(super) struct LastEvents<'a> {
    events: Vec<Value>,
    pages: Pages<'a>,
}

/// Prints the events of the period from its start.
pub(super) async fn print_first_events(args: &HistoryArgs) -> Result<(), Exit> {
    let mut pages = Pages::open(args, "events", &[]).await?;
    let mut printer = event_printer(args);
    let mut freezes = find_freeze_events(args, None).await;
    let mut left = args.limit;
    while left != Some(0)
        && let Some(events) = pages.next_rows(left).await?
    {
        let mut rows = prepare_events(&events, &mut freezes, args.output);
        if !pages.has_more() {
            rows.append(&mut freezes);
        }
        printer.print(&rows)?;
        left = left.map(|left| left.saturating_sub(events.len()));
    }
    if pages.has_more() {
        eprintln!("tenure: more events may follow; without --limit all are printed");
    }
    pages.print_period();
    pages.print_warnings(true).await;
    Ok(())
}

pub(super) async fn read_last_events(args: &HistoryArgs) -> Result<LastEvents<'_>, Exit> {
    let mut pages = Pages::open(args, "events", &[("newest", Some("true".to_owned()))]).await?;
    // Released scripts read this form, and expect only the events of locks.
    let has_only_locks = args.output == HistoryFormat::Json && !args.needs_disk();
    let limit = args.limit.unwrap_or(EVENTS_DEFAULT);
    let mut events = Vec::new();
    while events.len() < limit
        && let Some(found) = pages.next_rows(Some(limit - events.len())).await?
    {
        events.extend(
            found
                .into_iter()
                .filter(|it| !has_only_locks || it["at"].is_string()),
        );
    }
    events.reverse();
    Ok(LastEvents { events, pages })
}

impl LastEvents<'_> {
    /// Whether a server's memory, which has `count` events, may have some that these lack.
    pub(super) const fn may_lack_events(&self, count: usize) -> bool {
        !self.pages.is_complete() && self.events.len() < count
    }

    pub(super) async fn print(&self, args: &HistoryArgs) -> Result<(), Exit> {
        let first = self.events.first().filter(|_| self.pages.has_more());
        let mut freezes = find_freeze_events(args, first.and_then(|it| it["time"].as_str())).await;
        let rows = prepare_events(&self.events, &mut freezes, args.output);
        event_printer(args).print(&[rows, freezes].concat())?;
        if self.pages.has_more() {
            let count = self.events.len();
            eprintln!("tenure: these are the last {count} events; --limit or --from shows more");
        }
        self.pages.print_period();
        self.pages.print_warnings(!self.pages.has_more()).await;
        Ok(())
    }
}

fn event_printer(args: &HistoryArgs) -> RowPrinter {
    RowPrinter::new(args.output, event_columns(args), FIELDS)
}

/// The rows of `events`, with the `freezes` that came before the last of them.
fn prepare_events(events: &[Value], freezes: &mut Vec<Value>, format: HistoryFormat) -> Vec<Value> {
    let mut rows = Vec::new();
    for (index, event) in events.iter().enumerate() {
        let earlier = freezes.partition_point(|it| it["time"].as_str() <= event["time"].as_str());
        rows.extend(freezes.drain(..earlier));
        if format != HistoryFormat::Table || !is_dequeued_by_grant(event, &events[index..]) {
            rows.push(with_all_fields(event.clone()));
        }
    }
    rows
}

fn with_all_fields(mut event: Value) -> Value {
    if let Some(fields) = event.as_object_mut() {
        if fields.contains_key("reason") {
            fields.entry("by").or_insert("".into());
        }
        for name in NULL_IF_ABSENT {
            fields.entry(name).or_insert(Value::Null);
        }
        fields.entry("lock_delay_ms").or_insert(0.into());
    }
    event
}

/// Whether a claim left the queue because it was granted. The next row says that.
fn is_dequeued_by_grant(event: &Value, from_there: &[Value]) -> bool {
    if event["outcome"].is_string() && event["outcome"] != "unknown" {
        return event["outcome"] == "granted";
    }
    let slot = |event| str_or_empty(event).split('.').next();
    let mut same_entry = from_there
        .iter()
        .take_while(|next| slot(&next["at"]) == slot(&event["at"]));
    event["event"] == "left"
        && same_entry
            .find(|next| next["ticket"] != event["ticket"])
            .is_some_and(|next| next["event"] == "granted" && next["holder"] == event["holder"])
}

fn event_columns(args: &HistoryArgs) -> Vec<Column> {
    let to_column = |(head, kind)| Column { head, kind };
    let first = [
        ("TIME", ColumnKind::Time("time")),
        ("EVENT", ColumnKind::Fixed(format_event)),
    ];
    let others = [
        (
            "HOLDER",
            ColumnKind::Name(|row| safe_json_text(&row["holder"])),
        ),
        ("USER", ColumnKind::Optional(format_row_user)),
        ("MODE", ColumnKind::Optional(format_row_mode)),
        ("CLAIM", ColumnKind::Optional(format_claim)),
        ("WHY", ColumnKind::Reason(format_row_cause)),
    ];
    let first = first.map(to_column).into_iter();
    first
        .chain(lock_column(args))
        .chain(others.map(to_column))
        .collect()
}

/// The outcome, unless it would read like another event.
fn format_event(event: &Value) -> String {
    match str_or_empty(&event["outcome"]) {
        "" | "unknown" | "done" => safe_json_text(&event["event"]),
        "failed" => "attempt failed".to_owned(),
        "revoked" if event["event"] == "released" => "released".to_owned(),
        "revoked" => "cut off".to_owned(),
        _ => safe_json_text(&event["outcome"]),
    }
}

fn format_claim(event: &Value) -> String {
    let parts = ["item", "attempt", "fence", "ticket"]
        .into_iter()
        .filter_map(|name| match &event[name] {
            Value::Number(number) => Some(format!("{name} {number}")),
            Value::String(_) => Some(format!("{name} {}", safe_json_text(&event[name]))),
            _ => None,
        });
    join_with(parts, ", ")
}
