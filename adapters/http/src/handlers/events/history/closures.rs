//! Which locks were closed at a time, or during a period.

use super::cursor::HistoryCursor;
use super::reader::{CoverageBody, HistoryReader, format_time, non_empty_text};
use super::selection::selection_fields;
use super::waits::PastWaitParams;
use crate::context::Context;
use crate::request::cursor::PAGE_DEFAULT;
use crate::response::json_document::documents;
use crate::response::problem::HandlerResult;
use std::borrow::Cow;
use tenure_core::base::time::TimeOfDay;
use tenure_core::query::{ClosurePage, ClosurePeriod, LiveClaimQuery, LivePart};
use tenure_history::ZoneView;

documents! {
    /// Closures of the past and the present, by their start.
    struct ClosuresBody<'a> of(page: &'a ClosurePage, cursor: Option<String>, coverage: CoverageBody) {
        closures: Vec<ClosureBody<'a>> = page.claims().values().map(ClosureBody::of).collect(),
        /// Continues the list, if more closures follow.
        cursor?: Option<String>,
        #[serde(flatten)]
        coverage: CoverageBody,
    }

    /// A time in which a lock kept claims out, whether it had a holder or not.
    pub struct ClosureBody<'a> of(period: &'a ClosurePeriod) {
        /// `taint`, `minimum_time`, `lock_delay` or `rate`.
        kind: Cow<'static, str> = period.closure.kind.name().into(),
        lock?: Option<String> = period.lock.path_prefix().is_none().then(|| period.lock.to_string()),
        /// In place of `lock`: all paths that begin with this were closed.
        prefix?: Option<String> = period.lock.path_prefix(),
        taints?: Option<String> = (!period.taints.is_empty()).then(|| period.taints.to_string()),
        /// The user who set the taints, or who had the grant.
        user?: Option<Cow<'a, str>> = non_empty_text(&period.user),
        /// The holder of the grant that left the lock closed.
        holder?: Option<Cow<'a, str>> = non_empty_text(&period.holder),
        fence?: u64 = period.closure.fence.get(),
        /// Absent for taints that a version before 0.4 wrote.
        began?: Option<String> = Some(period.closure.began).filter(|time| *time > TimeOfDay::ZERO).map(format_time),
        /// Absent while it lasts.
        ended?: Option<String> = period.ended.map(format_time),
    }
}

pub(crate) async fn list_closures(context: Context, fields: Box<PastWaitParams>) -> HandlerResult {
    let cursor =
        HistoryCursor::decode(&context, fields.cursor.as_deref(), |text| text.parse().ok())?;
    let mut asked = selection_fields!(fields);
    asked.reserved.get_or_insert(true);
    let selection = asked.resolve(&context, cursor.now()).await?;
    let period = selection.period;
    let rate_period = selection.rate_period;
    let live = LiveClaimQuery {
        filter: selection.claims.clone(),
        began: TimeOfDay::ZERO..=period.to,
        part: LivePart::Closures(cursor.after().unwrap_or_default()),
        limit: fields.limit.unwrap_or(PAGE_DEFAULT),
    };
    let mut reader = HistoryReader::begin(&context, selection, Some(live)).await?;
    let filter = reader.filter();
    let now = reader.now();
    let mut page = reader.take_live_claims().closures;
    let search = move |view: &mut ZoneView| {
        if let Some(rate_period) = rate_period {
            view.add_rate_permits(&filter, period, rate_period, now, &mut page);
        }
        view.find_closures(&filter, period, page)
    };
    let searched = reader.search(search).await?;
    let next = cursor.encode_next(&context, searched.found.next_cursor().as_ref());
    let coverage = reader.describe_intervals(&searched.coverage);
    Ok(reader.respond(&ClosuresBody::of(&searched.found, next, coverage)))
}
