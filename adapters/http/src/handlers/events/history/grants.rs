//! Who held locks at a time, or during a period.

use super::cursor::HistoryCursor;
use super::reader::{CoverageBody, HistoryReader, format_time, non_empty_text};
use crate::context::Context;
use crate::handlers::events::parse_lock_scope;
use crate::request::cursor::PAGE_DEFAULT;
use crate::request::params::{TimeParam, requests};
use crate::response::json_document::{ModeBody, documents, utf8_lossy};
use crate::response::problem::{HandlerResult, Problem, reject_field_if};
use std::borrow::Cow;
use tenure_core::base::ids::Fence;
use tenure_core::base::time::TimeOfDay;
use tenure_core::protocol::command::Mode;
use tenure_core::protocol::key::Key;
use tenure_core::query::{GrantPage, GrantPeriod, LiveGrantQuery};
use tenure_history::Period;
use tenure_rt::clock::millis;

requests! {
    PastGrantParams { lock, prefix, selector, reserved, history_user, at, from, period_end, limit, cursor, stale }
}

documents! {
    /// Grants of the past and the present, by fence.
    struct PastGrantsBody<'a> of(page: &'a GrantPage, cursor: Option<String>, coverage: CoverageBody) {
        grants: Vec<PastGrantBody<'a>> = page.grants().iter()
            .flat_map(|(fence, grant)| grant.locks.iter().map(|lock| PastGrantBody::of(*fence, grant, lock)))
            .collect(),
        /// Continues the list, if more grants follow.
        cursor?: Option<String>,
        #[serde(flatten)]
        coverage: CoverageBody,
    }

    /// One lock of a grant.
    struct PastGrantBody<'a> of(fence: Fence, grant: &'a GrantPeriod, held: (&Key, &Mode)) {
        lock: String = held.0.to_string(),
        /// The mode at the start of the period, or of the grant.
        #[serde(flatten)]
        mode: ModeBody = ModeBody::from_mode(*held.1),
        /// The name that the client gave itself.
        holder: Cow<'a, str> = utf8_lossy(&grant.holder),
        /// The authenticated user.
        user?: Option<Cow<'a, str>> = non_empty_text(&grant.user),
        fence: u64 = fence.get(),
        began: String = format_time(grant.began),
        /// How long the claim waited. Absent if the history does not reach back to the grant's start.
        waited_ms?: Option<u64> = grant.waited_ms,
        /// Absent while the grant holds the lock.
        ended?: Option<String> = grant.end.map(|(time, _)| format_time(time)),
        held_ms?: Option<u64> = grant.end.map(|(time, _)| millis(time.since(grant.began))),
        /// The event that ended it: `released`, `replaced`, `expired`, `forced` or `killed`.
        end?: Option<&'static str> = grant.end.map(|(_, kind)| kind.name()),
        by?: Option<&'a str> = grant.cause.as_ref().map(|it| &*it.by).filter(|by| !by.is_empty()),
        reason?: Option<&'a str> = grant.cause.as_ref().map(|it| &*it.reason),
    }
}

pub(crate) async fn list_grants(context: Context, fields: Box<PastGrantParams>) -> HandlerResult {
    let parse_fence = |text: &str| text.parse().ok().map(Fence::new);
    let cursor = HistoryCursor::decode(&context, fields.cursor.as_deref(), parse_fence)?;
    let period = requested_period(&fields, &cursor)?;
    let (prefix, selector) = (fields.prefix.as_deref(), fields.selector.as_ref());
    let scope = parse_lock_scope(fields.lock, prefix, selector, fields.reserved)?;
    let live = LiveGrantQuery {
        user: fields.history_user.clone(),
        began_by: period.to,
        after: cursor.after().unwrap_or_default(),
        limit: fields.limit.unwrap_or(PAGE_DEFAULT),
    };
    let mut reader = HistoryReader::begin(&context, scope, Some(live), fields.stale).await?;
    let (filter, live) = (
        reader.filter().of_user(fields.history_user),
        reader.take_live_grants(),
    );
    let (page, coverage) = reader
        .search(move |view| view.find_grants(&filter, period, live))
        .await?;
    let next = cursor.encode_next(&context, page.next_cursor().as_ref());
    // A grant of the period may have ended in any later gap.
    let coverage = reader.describe_coverage(&coverage, period, TimeOfDay::MAX);
    let coverage = coverage.complete_only_if(reader.is_reliable(period));
    Ok(reader.respond(&PastGrantsBody::of(&page, next, coverage)))
}

fn requested_period(
    fields: &PastGrantParams,
    cursor: &HistoryCursor<Fence>,
) -> Result<Period, Problem> {
    let Some(at) = fields.at else {
        return cursor.resolve_period(fields.from, fields.period_end);
    };
    let has_period = fields.from.is_some() || fields.period_end.is_some();
    reject_field_if(has_period, "at", "give a time or a period, not both")?;
    let time = match at {
        TimeParam::Now => TimeOfDay::MAX, // the live grants, whatever the clocks say
        at => cursor.resolve_past("at", at)?,
    };
    Ok(Period {
        from: time,
        to: time,
    })
}
