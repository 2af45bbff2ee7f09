//! What all requests to the history have in common: the node's permission, the search on another
//! thread, and the statement of what the answer covers.

use crate::context::{Context, reply_to_problem};
use crate::response::json_document::{add_header_if_stale, documents, json_ok_at_slot, utf8_lossy};
use crate::response::problem::{Problem, reject_field_if};
use crate::transport::body::Response;
use jiff::Timestamp;
use serde::Serialize;
use std::borrow::Cow;
use tenure_core::base::feature_level::Level;
use tenure_core::base::ids::ZoneId;
use tenure_core::base::time::TimeOfDay;
use tenure_core::node::input::Query;
use tenure_core::node::output::Reply;
use tenure_core::protocol::history_record::LogPoint;
use tenure_core::protocol::key::KeyKind;
use tenure_core::query::{GrantPage, HistoryAccess, HistoryQuery, LiveGrantQuery, Scope};
use tenure_core::wire::codes;
use tenure_history::{Coverage, Filter, History, Period, ZoneView};
use tenure_rt::clock;

documents! {
    // Part of every answer from the history. This is no `///` comment, since that would replace the
    // descriptions of those in the schema.
    struct CoverageBody {
        /// The time of the answering server.
        now: String,
        /// Whether nothing that belongs to the answer can be missing.
        complete: bool,
        coverage: KeptPeriodBody,
    }

    /// The times for which the answering server has the history.
    struct KeptPeriodBody of(coverage: &Coverage, access: &HistoryAccess, off: bool) {
        /// The history is turned off, or some servers run a version without it.
        off?: bool,
        /// Its history begins after this time. Absent if it begins with the cluster.
        from?: Option<String> = coverage.from.map(format_time),
        /// The periods whose events may be missing.
        gaps: Vec<PeriodBody> = coverage.gaps.iter().map(|(from, to)| PeriodBody::of(*from, *to)).collect(),
        /// The periods whose holders may be wrong, because the leader's clock was set back.
        unreliable?: Vec<PeriodBody> = access.unreliable.iter().map(|it| PeriodBody::of(*it.start(), *it.end())).collect(),
    }

    /// A period, with both its ends.
    struct PeriodBody of(from: TimeOfDay, to: TimeOfDay) {
        from: String = format_time(from),
        to: String = format_time(to),
    }
}

/// A request that the node has allowed, after it has passed its records to the history.
pub(super) struct HistoryReader {
    history: History,
    zone: ZoneId,
    scope: Scope,
    access: Box<HistoryAccess>,
    now: TimeOfDay,
    is_stale: bool,
    is_off: bool,
}

/// Formats a time as RFC 3339 in UTC, with milliseconds.
pub(super) fn format_time(time: TimeOfDay) -> String {
    let millis = i64::try_from(time.as_millis()).unwrap_or(i64::MAX);
    let time = Timestamp::from_millisecond(millis).unwrap_or(Timestamp::MAX);
    format!("{time:.3}")
}

pub(super) fn non_empty_text(bytes: &[u8]) -> Option<Cow<'_, str>> {
    (!bytes.is_empty()).then(|| utf8_lossy(bytes))
}

impl HistoryReader {
    pub(super) async fn begin(
        context: &Context,
        scope: Scope,
        live: Option<LiveGrantQuery>,
        stale: Option<bool>,
    ) -> Result<Self, Problem> {
        let is_counter = matches!(&scope, Scope::Lock(key) if key.kind() == KeyKind::Counter);
        let detail = "the counter of a limit has no history: select the claims by their pairs, such as repo=\"web\"";
        reject_field_if(is_counter, "lock", detail)?;
        let (of, is_stale) = (scope.clone(), stale.unwrap_or_default());
        let query = Query::History(Box::new(HistoryQuery { of, live }));
        let access = match context.query_node(query.into_request(is_stale)).await? {
            Reply::History(access) => access,
            reply => return Err(reply_to_problem(reply)),
        };
        let detail = "this server can't open its history, and its log says why: use another server";
        let history = context.state().history.clone();
        let awaits_upgrade =
            access.time.is_none() && context.state().config.stored_level() < Level::SENDER_TIME;
        let is_off = awaits_upgrade || !context.config().shared().retention().keeps_history();
        Ok(Self {
            history: history.ok_or_else(|| Problem::new(codes::NOT_READY, detail))?,
            zone: context.zone(),
            scope,
            now: clock::time_of_day().max(access.time.unwrap_or_default()),
            access,
            is_stale,
            is_off,
        })
    }

    /// The present time, which is not before the last event.
    pub(super) const fn now(&self) -> TimeOfDay {
        self.now
    }

    /// Selects the requested locks that the client may see.
    pub(super) fn filter(&self) -> Filter {
        Filter::new(self.scope.clone(), &self.access)
    }

    pub(super) const fn may_read_all_zones(&self) -> bool {
        self.access.may_read_config
    }

    pub(super) fn take_live_grants(&mut self) -> GrantPage {
        std::mem::take(&mut self.access.live)
    }

    pub(super) async fn search<T: Send + 'static>(
        &self,
        search: impl FnOnce(&mut ZoneView) -> T + Send + 'static,
    ) -> Result<(T, Coverage), Problem> {
        let end = LogPoint {
            slot: self.access.slot,
            time: self.now,
        };
        let with_coverage = move |view: &mut ZoneView| (search(view), view.coverage(end));
        let found = self.history.search(self.zone, with_coverage).await;
        found.map_err(|busy| {
            Problem::new(
                codes::BUSY,
                format!("{busy}: try again, or use another server"),
            )
        })
    }

    /// Describes `coverage` for an answer about `period` that depends on all events until `needed_to`.
    pub(super) fn describe_coverage(
        &self,
        coverage: &Coverage,
        period: Period,
        needed_to: TimeOfDay,
    ) -> CoverageBody {
        // A server that answers alone does not know what has happened since its last entry.
        let is_known = !self.is_stale || self.access.time.is_some_and(|last| period.to < last);
        CoverageBody {
            now: format_time(self.now),
            complete: is_known && coverage.is_complete(period.from.min(self.now), needed_to),
            coverage: KeptPeriodBody::of(coverage, &self.access, self.is_off),
        }
    }

    /// Whether no time of `period` is near a large step back of the clock.
    pub(super) fn is_reliable(&self, period: Period) -> bool {
        let mut unreliable = self.access.unreliable.iter();
        unreliable.all(|it| period.to < *it.start() || *it.end() < period.from)
    }

    pub(super) fn respond(&self, body: &impl Serialize) -> Response {
        add_header_if_stale(json_ok_at_slot(self.access.slot, body), self.is_stale)
    }
}

impl CoverageBody {
    /// Marks the answer as incomplete, unless `is_whole`.
    pub(super) const fn complete_only_if(mut self, is_whole: bool) -> Self {
        self.complete &= is_whole;
        self
    }
}
