//! Who held locks at a time, or during a period.

use super::cursor::HistoryCursor;
use super::reader::{CoverageBody, HistoryReader, format_time, non_empty_text};
use super::selection::selection_fields;
use crate::context::Context;
use crate::request::cursor::PAGE_DEFAULT;
use crate::request::params::requests;
use crate::response::json_document::{ModeBody, documents, utf8_lossy};
use crate::response::problem::HandlerResult;
use std::borrow::Cow;
use tenure_core::base::ids::Fence;
use tenure_core::base::time::TimeOfDay;
use tenure_core::protocol::command::Mode;
use tenure_core::protocol::key::Key;
use tenure_core::query::{ClaimEnd, GrantPage, GrantPeriod, LiveClaimQuery, LivePart};
use tenure_rt::clock::millis;

requests! {
    PastGrantParams {
        lock, prefix, selector, condition, reserved, limit_name, queue, history_user, history_holder, history_fence, item,
        at, from, period_end, time_zone, changed, limit, cursor, stale
    }
}

documents! {
    /// Grants of the past and the present, by fence.
    struct PastGrantsBody<'a> of(page: &'a GrantPage, cursor: Option<String>, coverage: CoverageBody) {
        grants: Vec<PastGrantBody<'a>> = page.claims().iter()
            .flat_map(|(fence, grant)| grant.locks.iter().map(|(lock, mode)| PastGrantBody::of(*fence, grant, lock, *mode, grant.end.as_ref())))
            .collect(),
        /// Continues the list, if more grants follow.
        cursor?: Option<String>,
        #[serde(flatten)]
        coverage: CoverageBody,
    }

    /// One lock of a grant.
    pub struct PastGrantBody<'a> of(fence: Fence, grant: &'a GrantPeriod, key: &Key, held_mode: Mode, end: Option<&'a ClaimEnd>) {
        lock: String = key.to_string(),
        /// The mode at the start of the period, or of the grant.
        #[serde(flatten)]
        mode: ModeBody = ModeBody::from_mode(held_mode),
        /// The name that the client gave itself.
        holder: Cow<'a, str> = utf8_lossy(&grant.holder),
        /// The authenticated user.
        user?: Option<Cow<'a, str>> = non_empty_text(&grant.user),
        owner?: Option<Cow<'a, str>> = non_empty_text(&grant.owner),
        fence: u64 = fence.get(),
        began: String = format_time(grant.began),
        /// How long the claim waited. Absent if the history does not reach back to the grant's start.
        waited_ms?: Option<u64> = grant.waited_ms,
        /// Absent while the grant holds the lock.
        ended?: Option<String> = end.map(|end| format_time(end.time)),
        held_ms?: Option<u64> = end.map(|end| millis(end.time.since(grant.began))),
        /// The event that ended it: `released`, `replaced`, `expired`, `forced` or `killed`.
        end?: Option<Cow<'static, str>> = end.map(|end| end.event.name()).map(Cow::from),
        /// How it ended: like `end`, or `transferred`, `adopted`, `revoked`, `done`, `failed` or `used`.
        outcome?: Option<Cow<'static, str>> = end.map(|end| end.outcome.name()).map(Cow::from),
        by?: Option<Cow<'a, str>> = end.and_then(ClaimEnd::by).map(Cow::from),
        reason?: Option<Cow<'a, str>> = end.and_then(ClaimEnd::reason).map(Cow::from),
        /// The item of a worker's grant.
        item?: Option<String> = grant.attempt.map(|attempt| attempt.item.to_string()),
        /// The number of that attempt.
        attempt?: Option<u32> = grant.attempt.map(|attempt| attempt.number),
    }
}

pub(crate) async fn list_grants(context: Context, fields: Box<PastGrantParams>) -> HandlerResult {
    let parse_fence = |text: &str| text.parse().ok().map(Fence::new);
    let cursor = HistoryCursor::decode(&context, fields.cursor.as_deref(), parse_fence)?;
    let mut asked = selection_fields!(fields);
    asked.claims.fence = fields.history_fence;
    asked.claims.item = fields.item;
    let selection = asked.resolve(&context, cursor.now()).await?;
    let period = selection.period;
    let has_only_changed = fields.changed.unwrap_or_default();
    let earliest_start = if has_only_changed {
        period.from
    } else {
        TimeOfDay::ZERO
    };
    let live = LiveClaimQuery {
        filter: selection.claims.clone(),
        began: earliest_start..=period.to,
        part: LivePart::Grants(cursor.after().unwrap_or_default()),
        limit: fields.limit.unwrap_or(PAGE_DEFAULT),
    };
    let mut reader = HistoryReader::begin(&context, selection, Some(live)).await?;
    let filter = reader.filter().only_changed_grants(has_only_changed);
    let live = reader.take_live_claims().grants;
    let searched = reader
        .search(move |view| view.find_grants(&filter, period, live))
        .await?;
    let page = searched.found;
    let next = cursor.encode_next(&context, page.next_cursor().as_ref());
    let coverage = reader.describe_intervals(&searched.coverage);
    Ok(reader.respond(&PastGrantsBody::of(&page, next, coverage)))
}
