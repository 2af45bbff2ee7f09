//! What all requests to the history have in common: the node's permission, the search on another
//! thread, and the statement of what the answer covers.

use super::selection::{Selection, to_timestamp};
use crate::context::Context;
use crate::context::query_results::read;
use crate::response::json_document::{add_header_if_stale, documents, json_ok_at_slot, utf8_lossy};
use crate::response::problem::Problem;
use crate::transport::body::Response;
use jiff::tz::TimeZone;
use serde::Serialize;
use std::borrow::Cow;
use tenure_core::base::feature_level::Level;
use tenure_core::base::ids::ZoneId;
use tenure_core::base::time::TimeOfDay;
use tenure_core::config::Principal;
use tenure_core::node::input::Query;
use tenure_core::protocol::history_record::LogPoint;
use tenure_core::query::{HistoryAccess, HistoryQuery, LiveClaimQuery, LiveClaims};
use tenure_core::wire::codes;
use tenure_history::{Coverage, Filter, History, Period, Unavailable, ZoneView};
use tenure_rt::clock;

documents! {
    // Part of every answer from the history. This is no `///` comment, since that would replace the
    // descriptions of those in the schema.
    pub struct CoverageBody {
        /// The time of the answering server.
        now: String,
        /// Whether nothing that belongs to the answer can be missing.
        complete: bool,
        coverage: KeptPeriodBody,
        period: AskedPeriodBody,
    }

    /// The times that the request has asked for, with both ends.
    pub struct AskedPeriodBody of(selection: &Selection, now: TimeOfDay) {
        /// Absent if the period has no start.
        from?: Option<String> = Some(selection.period.from)
            .filter(|from| *from > TimeOfDay::ZERO)
            .map(|from| format_time(if from == TimeOfDay::MAX { now } else { from })),
        /// Absent if the period lasts until the present.
        to?: Option<String> = Some(selection.period.to).filter(|to| *to < TimeOfDay::MAX).map(format_time),
        /// The zone in which times without an offset were read.
        time_zone?: Option<String> = selection.time_zone.as_ref().map(format_time_zone),
    }

    /// The times for which the answering server has the history.
    pub struct KeptPeriodBody of(coverage: &Coverage, access: &HistoryAccess, off: bool) {
        /// The history is turned off, or some servers run a version without it.
        off?: bool,
        /// Its history begins after this time. Absent if it begins with the cluster.
        from?: Option<String> = coverage.from.map(format_time),
        /// The periods whose events may be missing.
        gaps: Vec<PeriodBody> = coverage.gaps.iter().map(|(from, to)| PeriodBody::of(*from, *to)).collect(),
        /// The periods whose holders may be wrong, because the leader's clock was set back.
        unreliable?: Vec<PeriodBody> = access.unreliable.iter().map(|period| PeriodBody::of(*period.start(), *period.end())).collect(),
    }

    /// A period, with both its ends.
    pub struct PeriodBody of(from: TimeOfDay, to: TimeOfDay) {
        from: String = format_time(from),
        to: String = format_time(to),
    }
}

/// A request that the node has allowed, after it has passed its records to the history.
pub(super) struct HistoryReader {
    history: History,
    zone: ZoneId,
    user: Principal,
    selection: Selection,
    access: Box<HistoryAccess>,
    now: TimeOfDay,
    is_off: bool,
}

/// The result of a search, and what it covers.
pub(super) struct Searched<T> {
    pub(super) found: T,
    pub(super) coverage: Coverage,
}

/// Formats a time as RFC 3339 in UTC, with milliseconds.
pub(super) fn format_time(time: TimeOfDay) -> String {
    format!("{:.3}", to_timestamp(time))
}

fn format_time_zone(zone: &TimeZone) -> String {
    let offset = || zone.to_offset(to_timestamp(TimeOfDay::ZERO)).to_string();
    zone.iana_name().map_or_else(offset, str::to_owned)
}

/// The history of this server, if it could be opened.
pub(super) fn require_history(context: &Context) -> Result<History, Problem> {
    let detail = "this server can't open its history, and its log says why: use another server";
    context
        .state()
        .history
        .clone()
        .ok_or_else(|| Problem::new(codes::NOT_READY, detail))
}

pub(super) fn busy_problem(busy: Unavailable) -> Problem {
    Problem::new(
        codes::BUSY,
        format!("{busy}: try again, or use another server"),
    )
}

pub(super) fn non_empty_text(bytes: &[u8]) -> Option<Cow<'_, str>> {
    (!bytes.is_empty()).then(|| utf8_lossy(bytes))
}

impl HistoryReader {
    pub(super) async fn begin(
        context: &Context,
        selection: Selection,
        live: Option<LiveClaimQuery>,
    ) -> Result<Self, Problem> {
        let of = selection.scope.clone();
        let query = Query::History(Box::new(HistoryQuery { of, live }));
        let access = read!(context, query.into_request(selection.is_stale), History)?.value;
        let awaits_upgrade =
            access.time.is_none() && context.state().config.stored_level() < Level::SENDER_TIME;
        let is_off = awaits_upgrade || !context.config().shared().retention().keeps_history();
        Ok(Self {
            history: require_history(context)?,
            zone: context.zone(),
            user: context.principal(),
            selection,
            now: clock::time_of_day().max(access.time.unwrap_or_default()),
            access,
            is_off,
        })
    }

    /// The present time, which is not before the last event.
    pub(super) const fn now(&self) -> TimeOfDay {
        self.now
    }

    /// Selects the requested records that the client may see.
    pub(super) fn filter(&self) -> Filter {
        Filter::new(self.selection.scope.clone(), &self.access)
            .of_claims(self.selection.claims.clone())
            .of_queue(self.selection.queue.as_ref())
    }

    pub(super) const fn period(&self) -> Period {
        self.selection.period
    }

    pub(super) const fn set_period(&mut self, period: Period) {
        self.selection.period = period;
    }

    pub(super) const fn may_read_all_zones(&self) -> bool {
        self.access.may_read_config
    }

    pub(super) fn take_live_claims(&mut self) -> LiveClaims {
        std::mem::take(&mut self.access.live)
    }

    pub(super) async fn search<T: Send + 'static>(
        &self,
        search: impl FnOnce(&mut ZoneView) -> T + Send + 'static,
    ) -> Result<Searched<T>, Problem> {
        let end = LogPoint {
            slot: self.access.slot,
            time: self.now,
        };
        let with_coverage = move |view: &mut ZoneView| Searched {
            found: search(view),
            coverage: view.coverage(end),
        };
        let found = self.history.search(self.zone, self.user, with_coverage);
        found.await.map_err(busy_problem)
    }

    /// Describes `coverage` for an answer with the events of the period. A step back of the clock may have
    /// moved some across its start or its end.
    pub(super) fn describe_events(&self, coverage: &Coverage) -> CoverageBody {
        let period = self.selection.period;
        let mut unreliable = self.access.unreliable.iter();
        let is_reliable = !unreliable.any(|unreliable_period| {
            unreliable_period.contains(&period.from) || unreliable_period.contains(&period.to)
        });
        self.describe_coverage(coverage, period.to)
            .complete_only_if(is_reliable)
    }

    /// Describes `coverage` for an answer about the grants or waits of the period. One of them may have
    /// ended in any later gap, and a step back of the clock may have moved it.
    pub(super) fn describe_intervals(&self, coverage: &Coverage) -> CoverageBody {
        let period = self.selection.period;
        let mut unreliable = self.access.unreliable.iter();
        let is_reliable = unreliable.all(|unreliable_period| {
            period.to < *unreliable_period.start() || *unreliable_period.end() < period.from
        });
        self.describe_coverage(coverage, TimeOfDay::MAX)
            .complete_only_if(is_reliable)
    }

    fn describe_coverage(&self, coverage: &Coverage, needed_to: TimeOfDay) -> CoverageBody {
        let period = self.selection.period;
        // A server that answers alone does not know what has happened since its last entry.
        let is_known =
            !self.selection.is_stale || self.access.time.is_some_and(|last| period.to < last);
        CoverageBody {
            now: format_time(self.now),
            complete: is_known && coverage.is_complete(period.from.min(self.now), needed_to),
            coverage: KeptPeriodBody::of(coverage, &self.access, self.is_off),
            period: AskedPeriodBody::of(&self.selection, self.now),
        }
    }

    pub(super) fn respond(&self, body: &impl Serialize) -> Response {
        add_header_if_stale(
            json_ok_at_slot(self.access.slot, body),
            self.selection.is_stale,
        )
    }
}

impl CoverageBody {
    /// Marks the answer as incomplete, unless `is_whole`.
    pub(super) const fn complete_only_if(mut self, is_whole: bool) -> Self {
        self.complete &= is_whole;
        self
    }
}
