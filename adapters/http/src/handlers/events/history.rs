//! Past events, from the history on this server's disk.

use crate::context::Context;
use crate::request::cursor::PAGE_DEFAULT;
use crate::request::params::requests;
use crate::response::json_document::{
    ModeBody, documents, fence_if_granted, ticket_if_waiting, utf8_lossy,
};
use crate::response::problem::HandlerResult;
use cursor::HistoryCursor;
use reader::{CoverageBody, HistoryReader, format_time, non_empty_text};
use selection::{Selection, selection_fields};
use std::borrow::Cow;
use tenure_core::base::ids::Slot;
use tenure_core::base::time::TimeOfDay;
use tenure_core::protocol::history_record::{HistoryRecord, RecordedLockEvent};
use tenure_core::protocol::key::Key;
use tenure_core::query::LockEventKind;
use tenure_history::{EventCursor, EventSearch, Filter, FoundEvents};
use tenure_rt::clock::millis;

pub(crate) mod closures;
pub(crate) mod config_events;
mod cursor;
pub(crate) mod deletion;
pub(crate) mod extract;
pub(crate) mod grants;
pub(crate) mod reader;
mod selection;
pub(crate) mod statistics;
pub(crate) mod waits;

requests! {
    PastEventParams {
        lock, prefix, selector, condition, reserved, limit_name, queue, history_user, history_holder, history_fence, item,
        at, from, period_end, time_zone, newest, limit, cursor, stale
    }
}

documents! {
    /// Past events.
    struct PastEventsBody<'a> of(found: &'a FoundEvents, cursor: Option<String>, coverage: CoverageBody, now: TimeOfDay) {
        events: Vec<PastEventBody<'a>> =
            found.records().map(|record| PastEventBody::of(&record, record.lock_event(), now)).collect(),
        /// Continues the list, if more events may follow.
        cursor?: Option<String>,
        #[serde(flatten)]
        coverage: CoverageBody,
    }

    /// A past event of a lock or an item, or a change of a limit or of the configuration.
    pub struct PastEventBody<'a> of(record: &HistoryRecord<'a>, of_lock: Option<RecordedLockEvent>, now: TimeOfDay) {
        event: Cow<'static, str> = record.event.name().into(),
        /// The time by the leader's clock, in UTC.
        time: String = format_time(record.time),
        age_ms: u64 = millis(now.since(record.time)),
        lock?: Option<String> = (!record.lock.is_empty()).then(|| Key::copied(record.lock).to_string()),
        #[serde(flatten)]
        mode: Option<ModeBody> = of_lock.map(|event| ModeBody::from_mode(event.mode)),
        /// The name that the client gave itself.
        holder?: Option<Cow<'a, str>> = (of_lock.is_some() || !record.holder.is_empty()).then(|| utf8_lossy(record.holder)),
        /// The authenticated user of the claim, the push or the change.
        user?: Option<Cow<'a, str>> = non_empty_text(record.user),
        owner?: Option<Cow<'a, str>> = non_empty_text(record.owner),
        /// For a wait for a pool: its selector. The wait may begin and end at different devices.
        labels?: Option<Cow<'a, str>> = non_empty_text(record.pool),
        fence?: Option<u64> = of_lock.and_then(|event| fence_if_granted(event.claim)),
        ticket?: Option<String> = of_lock.and_then(|event| ticket_if_waiting(event.claim)),
        item?: Option<String> = record.item().map(|item| item.to_string()),
        /// For an event of a worker's grant: the number of the attempt.
        attempt?: Option<u32> = of_lock.and_then(|event| Some(event.details.attempt?.number)),
        /// For the end of a wait or a grant: how it ended.
        outcome?: Option<Cow<'static, str>> = of_lock.and_then(|event| Some(event.outcome()?.name())).map(Cow::from),
        /// For `granted` and `left`: how long the claim waited.
        waited_ms?: Option<u64> = of_lock
            .filter(|event| matches!(event.kind, LockEventKind::Granted | LockEventKind::Left))
            .map(|event| event.elapsed_ms),
        /// For the end of a grant: how long it was held.
        held_ms?: Option<u64> = of_lock.filter(|event| event.kind.is_grant_end()).map(|event| event.elapsed_ms),
        lock_delay_ms?: u64 = of_lock.map_or(0, |event| event.delay_ms.into()),
        by?: Option<Cow<'a, str>> = non_empty_text(record.by),
        reason?: Option<Cow<'a, str>> = non_empty_text(record.reason).filter(|_| !record.lock.is_empty()),
        /// The description of a change, for people.
        detail?: Option<Cow<'a, str>> = non_empty_text(record.reason).filter(|_| record.lock.is_empty()),
        /// The position of an event of a lock, as in `/v1/events`.
        at?: Option<String> = record.position().map(|position| position.to_string()),
    }
}

pub(crate) async fn list_events(context: Context, fields: Box<PastEventParams>) -> HandlerResult {
    let cursor = HistoryCursor::decode(&context, fields.cursor.as_deref(), parse_position)?;
    let mut asked = selection_fields!(fields);
    asked.claims.fence = fields.history_fence;
    asked.claims.item = fields.item;
    let includes_changes =
        !asked.names_locks() && asked.queue.is_none() && asked.reserved == Some(true);
    let selection = asked.resolve(&context, cursor.now()).await?;
    let paging = EventPaging {
        cursor,
        newest: fields.newest,
        limit: fields.limit,
    };
    let narrow = |filter: Filter| filter.with_changes(includes_changes);
    respond_with_events(&context, selection, paging, narrow).await
}

/// The fields that select a page of events.
struct EventPaging {
    cursor: HistoryCursor<EventCursor>,
    newest: Option<bool>,
    limit: Option<usize>,
}

async fn respond_with_events(
    context: &Context,
    selection: Selection,
    paging: EventPaging,
    narrow: impl FnOnce(Filter) -> Filter,
) -> HandlerResult {
    let search = EventSearch {
        period: selection.period,
        is_newest_first: paging.newest.unwrap_or_default(),
        after: paging.cursor.after(),
        limit: paging.limit.unwrap_or(PAGE_DEFAULT),
    };
    let reader = HistoryReader::begin(context, selection, None).await?;
    let filter = narrow(reader.filter());
    let searched = reader
        .search(move |view| view.find_events(&filter, search))
        .await?;
    let found = searched.found;
    let position = found
        .next_cursor()
        .map(|cursor| format!("{}.{}", cursor.slot, cursor.index));
    let next = paging.cursor.encode_next(context, position.as_ref());
    let coverage = reader.describe_events(&searched.coverage);
    Ok(reader.respond(&PastEventsBody::of(&found, next, coverage, reader.now())))
}

fn parse_position(text: &str) -> Option<EventCursor> {
    let (slot, index) = text.split_once('.')?;
    Some(EventCursor {
        slot: Slot::new(slot.parse().ok()?),
        index: index.parse().ok()?,
    })
}
