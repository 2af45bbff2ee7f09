//! Prints past events.

use super::pages::Pages;
use super::rows::{RowPrinter, format_local_time, format_row_cause, format_row_mode};
use super::{EVENTS_DEFAULT, HistoryArgs, HistoryFormat};
use crate::output::exit::Exit;
use crate::output::lock_fields::format_json_lock_name;
use crate::output::response_reader::{array_or_empty, safe_json_text, str_or_empty};
use serde_json::Value;

const HEAD: [&str; 8] = [
    "TIME", "EVENT", "LOCK", "MODE", "CLAIM", "HOLDER", "USER", "WHY",
];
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
    let mut pages = Pages::open(args, "history", &[]).await?;
    let (mut printer, mut left) = (event_printer(args), args.limit);
    while left != Some(0)
        && let Some(page) = pages.next_page(left).await?
    {
        let events = array_or_empty(&page["events"]);
        printer.print(&prepare_events(events, args.output))?;
        left = left.map(|left| left.saturating_sub(events.len()));
    }
    if pages.has_more() {
        eprintln!("tenure: more events may follow; without --limit all are printed");
    }
    pages.print_warnings(true);
    Ok(())
}

pub(super) async fn read_last_events(args: &HistoryArgs) -> Result<LastEvents<'_>, Exit> {
    let mut pages = Pages::open(args, "history", &[("newest", Some("true".to_owned()))]).await?;
    // Released scripts read this form, and expect only the events of locks.
    let has_only_locks = args.output == HistoryFormat::Json && !args.needs_disk();
    let (limit, mut events) = (args.limit.unwrap_or(EVENTS_DEFAULT), Vec::new());
    while events.len() < limit
        && let Some(page) = pages.next_page(Some(limit - events.len())).await?
    {
        let found = array_or_empty(&page["events"]).iter();
        events.extend(
            found
                .filter(|it| !has_only_locks || it["at"].is_string())
                .cloned(),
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

    pub(super) fn print(&self, args: &HistoryArgs) -> Result<(), Exit> {
        event_printer(args).print(&prepare_events(&self.events, args.output))?;
        if self.pages.has_more() {
            let count = self.events.len();
            eprintln!("tenure: these are the last {count} events; --limit or --from shows more");
        }
        self.pages.print_warnings(!self.pages.has_more());
        Ok(())
    }
}

fn event_printer(args: &HistoryArgs) -> RowPrinter<8> {
    RowPrinter::new(args.output, HEAD, event_cells, FIELDS)
}

fn prepare_events(events: &[Value], format: HistoryFormat) -> Vec<Value> {
    let is_hidden = |index: usize| {
        format == HistoryFormat::Table && is_dequeued_by_grant(&events[index], &events[index..])
    };
    let shown = (0..events.len()).filter(|index| !is_hidden(*index));
    shown
        .map(|index| with_all_fields(events[index].clone()))
        .collect()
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

/// Whether a claim left the queue because it was granted. In a table, `left` would read as "gave up".
fn is_dequeued_by_grant(event: &Value, from_there: &[Value]) -> bool {
    let slot = |event| str_or_empty(event).split('.').next();
    let mut same_entry = from_there
        .iter()
        .take_while(|next| slot(&next["at"]) == slot(&event["at"]));
    event["event"] == "left"
        && same_entry
            .find(|next| next["ticket"] != event["ticket"])
            .is_some_and(|next| next["event"] == "granted" && next["holder"] == event["holder"])
}

fn event_cells(event: &Value) -> [String; 8] {
    let claim = ["fence", "ticket", "item"]
        .into_iter()
        .find_map(|name| match &event[name] {
            Value::Number(number) => Some(format!("{name} {number}")),
            Value::String(_) => Some(format!("{name} {}", safe_json_text(&event[name]))),
            _ => None,
        });
    [
        format_local_time(&event["time"]),
        safe_json_text(&event["event"]),
        format_json_lock_name(&event["lock"]),
        format_row_mode(event),
        claim.unwrap_or_default(),
        safe_json_text(&event["holder"]),
        safe_json_text(&event["user"]),
        format_row_cause(event),
    ]
}
