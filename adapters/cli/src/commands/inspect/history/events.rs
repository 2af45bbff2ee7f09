//! Prints past events.

use super::closures::find_freeze_events;
use super::pages::Pages;
use super::rows::{
    RowPrinter, format_row_cause, format_row_lock, format_row_mode, format_row_pool,
    format_row_user, lock_column,
};
use super::table::Column;
use super::table::ColumnKind::{Fixed, Name, Optional, Reason, Time};
use super::{EVENTS_DEFAULT, HistoryArgs, HistoryFormat};
use crate::output::exit::Exit;
use crate::output::response_reader::{Document, safe_text, safe_text_or_empty};
use crate::output::text::join_with;
use serde_json::Value;
use tenure_server::bodies::PastEventBody;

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

pub(super) type Event = Document<PastEventBody<'static>>;

/// The last events, the oldest first.
pub(super) struct LastEvents<'a> {
    events: Vec<Event>,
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
                .filter(|event: &Event| !has_only_locks || event.at.is_some()),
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
        let mut freezes = find_freeze_events(args, first.map(|event| &*event.time)).await;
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

fn event_printer(args: &HistoryArgs) -> RowPrinter<PastEventBody<'static>> {
    RowPrinter::new(args.output, event_columns(args), FIELDS)
}

/// The rows of `events`, with the `freezes` that came before the last of them.
fn prepare_events(events: &[Event], freezes: &mut Vec<Event>, format: HistoryFormat) -> Vec<Event> {
    let mut rows = Vec::new();
    for (index, event) in events.iter().enumerate() {
        let earlier = freezes.partition_point(|freeze| freeze.time <= event.time);
        rows.extend(freezes.drain(..earlier));
        if format != HistoryFormat::Table || !is_dequeued_by_grant(event, &events[index..]) {
            rows.push(with_all_fields(event.clone()));
        }
    }
    rows
}

fn with_all_fields(mut event: Event) -> Event {
    if let Some(fields) = event.json.as_object_mut() {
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
fn is_dequeued_by_grant(event: &Event, from_there: &[Event]) -> bool {
    if let Some(outcome) = event.outcome.as_deref()
        && outcome != "unknown"
    {
        return outcome == "granted";
    }
    let mut same_entry = from_there
        .iter()
        .take_while(|next| slot_of(next) == slot_of(event));
    event.event == "left"
        && same_entry
            .find(|next| next.ticket != event.ticket)
            .is_some_and(|next| next.event == "granted" && next.holder == event.holder)
}

fn slot_of(event: &Event) -> Option<&str> {
    event.at.as_deref()?.split('.').next()
}

fn event_columns(args: &HistoryArgs) -> Vec<Column<Event>> {
    let column = Column::<Event>::new;
    let mut columns = vec![
        column("TIME", Time(|event| Some(&event.time))),
        column("EVENT", Fixed(format_event)),
    ];
    columns.extend(lock_column(args, format_event_lock));
    columns.extend([
        column(
            "HOLDER",
            Name(|event| safe_text_or_empty(event.holder.as_deref())),
        ),
        column(
            "USER",
            Optional(|event| format_row_user(event.user.as_deref(), event.owner.as_deref())),
        ),
        column(
            "MODE",
            Optional(|event| event.mode.as_ref().map(format_row_mode).unwrap_or_default()),
        ),
        column("CLAIM", Optional(format_claim)),
        column(
            "WHY",
            Reason(|event| format_row_cause(&[&event.by, &event.reason, &event.detail])),
        ),
    ]);
    columns
}

/// The outcome, unless it would read like another event.
fn format_event(event: &Event) -> String {
    match event.outcome.as_deref().unwrap_or_default() {
        "" | "unknown" | "done" => safe_text(&event.event),
        "failed" => "attempt failed".to_owned(),
        "revoked" if event.event == "released" => "released".to_owned(),
        "revoked" => "cut off".to_owned(),
        outcome => safe_text(outcome),
    }
}

fn format_event_lock(event: &Event) -> String {
    let pool = format_row_pool(event.labels.as_deref(), event.outcome.as_deref());
    pool.unwrap_or_else(|| format_row_lock(event.lock.as_deref().unwrap_or_default()))
}

fn format_claim(event: &Event) -> String {
    let parts = [
        event.item.as_ref().map(|item| format!("item {item}")),
        event.attempt.map(|attempt| format!("attempt {attempt}")),
        event.fence.map(|fence| format!("fence {fence}")),
        event.ticket.as_ref().map(|id| format!("ticket {id}")),
    ];
    safe_text(&join_with(parts.into_iter().flatten(), ", "))
}
