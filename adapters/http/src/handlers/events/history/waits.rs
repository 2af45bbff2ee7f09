//! Who waited for locks at a time, or during a period.

use super::cursor::HistoryCursor;
use super::reader::{CoverageBody, HistoryReader, format_time, non_empty_text};
use super::selection::selection_fields;
use crate::context::Context;
use crate::request::cursor::PAGE_DEFAULT;
use crate::request::params::requests;
use crate::response::json_document::{ModeBody, documents, utf8_lossy};
use crate::response::problem::HandlerResult;
use std::borrow::Cow;
use tenure_core::base::ids::TicketId;
use tenure_core::base::time::TimeOfDay;
use tenure_core::protocol::key::Key;
use tenure_core::query::{ClaimEnd, LiveClaimQuery, LivePart, LockWait, WaitPage, WaitPeriod};
use tenure_rt::clock::millis;

requests! {
    PastWaitParams {
        lock, prefix, selector, condition, reserved, limit_name, queue, history_user, history_holder,
        at, from, period_end, time_zone, limit, cursor, stale
    }
}

documents! {
    /// Waits of the past and the present, by ticket.
    struct PastWaitsBody<'a> of(page: &'a WaitPage, now: TimeOfDay, cursor: Option<String>, coverage: CoverageBody) {
        waits: Vec<PastWaitBody<'a>> = page.claims().iter()
            .flat_map(|(id, wait)| wait.locks.iter().map(move |(key, of_lock)| PastWaitBody::of(*id, wait, key, of_lock, now)))
            .collect(),
        /// Continues the list, if more waits follow.
        cursor?: Option<String>,
        #[serde(flatten)]
        coverage: CoverageBody,
    }

    /// The wait of a claim for one lock.
    pub struct PastWaitBody<'a> of(id: TicketId, wait: &'a WaitPeriod, key: &Key, of_lock: &'a LockWait, now: TimeOfDay) {
        lock: String = key.to_string(),
        #[serde(flatten)]
        mode: ModeBody = ModeBody::from_mode(of_lock.mode),
        /// The name that the client gave itself.
        holder: Cow<'a, str> = utf8_lossy(&wait.holder),
        /// The authenticated user.
        user?: Option<Cow<'a, str>> = non_empty_text(&wait.user),
        owner?: Option<Cow<'a, str>> = non_empty_text(&wait.owner),
        /// The selector of a claim for a pool. Its `lock` is a device that it got, or else one that it waited for.
        labels?: Option<Cow<'a, str>> = non_empty_text(&wait.pool),
        ticket: String = id.to_string(),
        began: String = format_time(wait.began),
        /// Absent while the claim waits.
        ended?: Option<String> = of_lock.end.as_ref().map(|end| format_time(end.time)),
        /// Until its end, or until the present.
        waited_ms: u64 = millis(of_lock.end.as_ref().map_or(now, |end| end.time).since(wait.began)),
        /// How it ended: `granted`, `timed_out`, `cancelled`, `abandoned`, `refused`, `skipped` or `unknown`.
        outcome?: Option<Cow<'static, str>> = of_lock.end.as_ref().map(|end| end.outcome.name()).map(Cow::from),
        by?: Option<Cow<'a, str>> = of_lock.end.as_ref().and_then(ClaimEnd::by).map(Cow::from),
        reason?: Option<Cow<'a, str>> = of_lock.end.as_ref().and_then(ClaimEnd::reason).map(Cow::from),
    }
}

pub(crate) async fn list_waits(context: Context, fields: Box<PastWaitParams>) -> HandlerResult {
    let parse_ticket = |text: &str| text.parse().ok().map(TicketId::new);
    let cursor = HistoryCursor::decode(&context, fields.cursor.as_deref(), parse_ticket)?;
    let mut asked = selection_fields!(fields);
    asked.reserved.get_or_insert(true);
    let selection = asked.resolve(&context, cursor.now()).await?;
    let period = selection.period;
    let live = LiveClaimQuery {
        filter: selection.claims.clone(),
        began: TimeOfDay::ZERO..=period.to,
        part: LivePart::Waits(cursor.after().unwrap_or_default()),
        limit: fields.limit.unwrap_or(PAGE_DEFAULT),
    };
    let mut reader = HistoryReader::begin(&context, selection, Some(live)).await?;
    let filter = reader.filter();
    let live = reader.take_live_claims().waits;
    let searched = reader
        .search(move |view| view.find_waits(&filter, period, live))
        .await?;
    let page = searched.found;
    let next = cursor.encode_next(&context, page.next_cursor().as_ref());
    let coverage = reader.describe_intervals(&searched.coverage);
    Ok(reader.respond(&PastWaitsBody::of(&page, reader.now(), next, coverage)))
}
