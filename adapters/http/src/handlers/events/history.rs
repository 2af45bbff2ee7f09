//! Past events, from the history on this server's disk.

use crate::context::Context;
use crate::handlers::events::parse_lock_scope;
use crate::request::cursor::PAGE_DEFAULT;
use crate::request::params::requests;
use crate::response::json_document::{
    ModeBody, documents, fence_if_granted, ticket_if_waiting, utf8_lossy,
};
use crate::response::problem::HandlerResult;
use cursor::HistoryCursor;
use reader::{CoverageBody, HistoryReader, format_time, non_empty_text};
use std::borrow::Cow;
use tenure_core::base::ids::Slot;
use tenure_core::base::time::TimeOfDay;
use tenure_core::protocol::history_record::{HistoryEvent, HistoryRecord, RecordedLockEvent};
use tenure_core::protocol::key::Key;
use tenure_core::query::LockEventKind;
use tenure_history::{EventCursor, EventSearch, FoundEvents};
use tenure_rt::clock::millis;

mod cursor;
pub(crate) mod extract;
pub(crate) mod grants;
mod reader;
pub(crate) mod statistics;

requests! {
    PastEventParams { lock, prefix, selector, reserved, history_user, from, period_end, newest, limit, cursor, stale }
}

documents! {
    /// Past events.
    struct PastEventsBody<'a> of(found: &'a FoundEvents, cursor: Option<String>, coverage: CoverageBody, now: TimeOfDay) {
        events: Vec<PastEventBody<'a>> =
            found.records().map(|it| PastEventBody::of(&it, it.lock_event(), now)).collect(),
        /// Continues the list, if more events may follow.
        cursor?: Option<String>,
        #[serde(flatten)]
        coverage: CoverageBody,
    }

    /// A past event of a lock or an item, or a change of a limit or of the configuration.
    struct PastEventBody<'a> of(record: &HistoryRecord<'a>, of_lock: Option<RecordedLockEvent>, now: TimeOfDay) {
        event: &'static str = record.event.name(),
        /// The time by the leader's clock, in UTC.
        time: String = format_time(record.time),
        age_ms: u64 = millis(now.since(record.time)),
        lock?: Option<String> = (!record.lock.is_empty()).then(|| Key::copied(record.lock).to_string()),
        #[serde(flatten)]
        mode: Option<ModeBody> = of_lock.map(|it| ModeBody::from_mode(it.mode)),
        /// The name that the client gave itself.
        holder: Cow<'a, str> = utf8_lossy(record.holder),
        /// The authenticated user of the claim, the push or the change.
        user?: Option<Cow<'a, str>> = non_empty_text(record.user),
        fence?: Option<u64> = of_lock.and_then(|it| fence_if_granted(it.claim)),
        ticket?: Option<String> = of_lock.and_then(|it| ticket_if_waiting(it.claim)),
        item?: Option<String> = match record.event {
            HistoryEvent::Item { item, .. } => Some(item.to_string()),
            _ => None,
        },
        /// For `granted` and `left`: how long the claim waited.
        waited_ms?: Option<u64> = of_lock
            .filter(|it| matches!(it.kind, LockEventKind::Granted | LockEventKind::Left))
            .map(|it| it.elapsed_ms),
        /// For the end of a grant: how long it was held.
        held_ms?: Option<u64> = of_lock.filter(|it| it.kind.is_grant_end()).map(|it| it.elapsed_ms),
        lock_delay_ms?: u64 = of_lock.map_or(0, |it| it.delay_ms.into()),
        by?: Option<Cow<'a, str>> = non_empty_text(record.by),
        reason?: Option<Cow<'a, str>> = non_empty_text(record.reason).filter(|_| !record.lock.is_empty()),
        /// The description of a change, for people.
        detail?: Option<Cow<'a, str>> = non_empty_text(record.reason).filter(|_| record.lock.is_empty()),
        /// The position of an event of a lock, as in `/v1/events`.
        at?: Option<String> = record.position().map(|it| it.to_string()),
    }
}

pub(crate) async fn list_events(context: Context, fields: Box<PastEventParams>) -> HandlerResult {
    let is_unfiltered =
        fields.lock.is_none() && fields.prefix.is_none() && fields.selector.is_none();
    let includes_changes = is_unfiltered && fields.reserved == Some(true);
    let (prefix, selector) = (fields.prefix.as_deref(), fields.selector.as_ref());
    let scope = parse_lock_scope(fields.lock, prefix, selector, fields.reserved)?;
    let cursor = HistoryCursor::decode(&context, fields.cursor.as_deref(), parse_position)?;
    let period = cursor.resolve_period(fields.from, fields.period_end)?;
    let search = EventSearch {
        period,
        is_newest_first: fields.newest.unwrap_or_default(),
        after: cursor.after(),
        limit: fields.limit.unwrap_or(PAGE_DEFAULT),
    };
    let reader = HistoryReader::begin(&context, scope, None, fields.stale).await?;
    let filter = reader
        .filter()
        .of_user(fields.history_user)
        .with_changes(includes_changes);
    let (found, coverage) = reader
        .search(move |view| view.find_events(&filter, search))
        .await?;
    let position = found
        .next_cursor()
        .map(|it| format!("{}.{}", it.slot, it.index));
    let next = cursor.encode_next(&context, position.as_ref());
    let coverage = reader.describe_coverage(&coverage, period);
    Ok(reader.respond(&PastEventsBody::of(&found, next, coverage, reader.now())))
}

fn parse_position(text: &str) -> Option<EventCursor> {
    let (slot, index) = text.split_once('.')?;
    Some(EventCursor {
        slot: Slot::new(slot.parse().ok()?),
        index: index.parse().ok()?,
    })
}
