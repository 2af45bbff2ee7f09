//! Which locks, claims and times a request to the history is about.

use super::reader::format_time;
use crate::context::Context;
use crate::context::query_results::read;
use crate::handlers::events::parse_lock_scope;
use crate::handlers::limits::query_limits;
use crate::request::typed_time::{TimeReader, TypedTime};
use crate::response::problem::{Problem, reject_field_if};
use jiff::Timestamp;
use jiff::tz::TimeZone;
use std::time::Duration;
use tenure_core::base::limits::PAGE_MAX;
use tenure_core::base::time::TimeOfDay;
use tenure_core::node::input::Query;
use tenure_core::protocol::answer::Refusal;
use tenure_core::protocol::key::{Key, KeyKind, check_limit_or_queue_name};
use tenure_core::query::{ClaimFilter, LimitQuery, LimitView, Listing, Paging, Scope, Selector};
use tenure_history::Period;

/// How far a client's clock may be ahead, before its times count as being in the future.
const CLOCK_SKEW_MAX: Duration = Duration::from_secs(5);
const POOL_LOCKS_MAX: usize = 10_000;

/// The fields that all requests to the history have.
#[derive(Default)]
pub(super) struct SelectionFields {
    pub(super) lock: Option<Key>,
    pub(super) prefix: Option<String>,
    pub(super) selector: Option<Selector>,
    pub(super) labels: Option<Selector>,
    pub(super) reserved: Option<bool>,
    pub(super) limit_name: Option<String>,
    pub(super) queue: Option<String>,
    pub(super) claims: ClaimFilter,
    pub(super) at: Option<String>,
    pub(super) from: Option<String>,
    pub(super) to: Option<String>,
    pub(super) time_zone: Option<TimeZone>,
    pub(super) is_stale: bool,
}

/// Takes the [`SelectionFields`] out of the fields of a request.
macro_rules! selection_fields {
    ($fields:ident) => {
        $crate::handlers::events::history::selection::SelectionFields {
            lock: $fields.lock,
            prefix: $fields.prefix,
            selector: $fields.selector,
            labels: $fields.condition,
            reserved: $fields.reserved,
            limit_name: $fields.limit_name,
            queue: $fields.queue,
            claims: tenure_core::query::ClaimFilter {
                user: $fields.history_user,
                holder: $fields.history_holder,
                ..Default::default()
            },
            at: $fields.at,
            from: $fields.from,
            to: $fields.period_end,
            time_zone: $fields.time_zone,
            is_stale: $fields.stale.unwrap_or_default(),
        }
    };
}

pub(super) use selection_fields;

/// What the fields of a request mean.
#[derive(Clone)]
pub(super) struct Selection {
    pub(super) scope: Scope,
    pub(super) claims: ClaimFilter,
    /// The queue whose channels `scope` selects, if it does.
    pub(super) queue: Option<Key>,
    /// The period of the selected limit, if it is a rate.
    pub(super) rate_period: Option<Duration>,
    /// The selected times. A period without an end lasts until `TimeOfDay::MAX`, so that it includes the
    /// newest events even if the leader's clock is ahead. For `at=now` it also begins at `TimeOfDay::MAX`,
    /// so that it selects the live claims, whatever the clocks say.
    pub(super) period: Period,
    pub(super) time_zone: Option<TimeZone>,
    pub(super) is_stale: bool,
}

impl Selection {
    /// All locks and times, as this server knows them.
    pub(super) fn everything() -> Result<Self, Problem> {
        Ok(Self {
            scope: parse_lock_scope(None, None, None, None)?,
            claims: ClaimFilter::default(),
            queue: None,
            rate_period: None,
            period: Period::ALWAYS,
            time_zone: None,
            is_stale: true,
        })
    }
}

impl SelectionFields {
    pub(super) const fn names_locks(&self) -> bool {
        self.lock.is_some()
            || self.prefix.is_some()
            || self.selector.is_some()
            || self.labels.is_some()
    }

    /// Validates the fields, and looks up the limit and the labels that they name. Relative times count
    /// back from `now`.
    pub(super) async fn resolve(
        mut self,
        context: &Context,
        now: TimeOfDay,
    ) -> Result<Selection, Problem> {
        let scope = self.scope()?;
        let period = self.period(now)?;
        let mut rate_period = None;
        if let Some(name) = self.limit_name {
            let limit = find_limit(context, name, self.is_stale).await?;
            rate_period = limit.period_ms.map(Duration::from_millis);
            self.claims.limit = Some(limit.group);
        }
        if let Some(labels) = self.labels {
            self.claims.pool =
                Some(find_pool(context, scope.clone(), labels, self.is_stale).await?);
        }
        Ok(Selection {
            scope,
            claims: self.claims,
            rate_period,
            queue: self.queue.and_then(|name| Key::channel(&name, None).ok()),
            period,
            time_zone: self.time_zone,
            is_stale: self.is_stale,
        })
    }

    fn scope(&self) -> Result<Scope, Problem> {
        let detail = "name locks, a limit or a queue, but only one of them";
        let is_of_limit = self.limit_name.is_some();
        if let Some(queue) = &self.queue {
            reject_field_if(self.names_locks() || is_of_limit, "queue", detail)?;
            check_limit_or_queue_name(queue)
                .map_err(|reason| Problem::bad_value("queue", reason))?;
            let of_queue =
                Selector::parse(&format!("_queue=\"{queue}\"")).expect("the name is plain");
            return parse_lock_scope(None, None, Some(&of_queue), None);
        }
        reject_field_if(self.names_locks() && is_of_limit, "limit_name", detail)?;
        let is_counter = self
            .lock
            .as_ref()
            .is_some_and(|key| key.kind() == KeyKind::Counter);
        let detail = "the counter of a limit has no history: select the claims by their pairs, such as repo=\"web\"";
        reject_field_if(is_counter, "lock", detail)?;
        // Claims of limits and work queues are hidden by default, because released clients do not expect
        // them. Those clients never filter by holder, fencing token or item, so these filters include them
        // by default.
        let ClaimFilter {
            holder,
            fence,
            item,
            ..
        } = &self.claims;
        let has_claim_filter = holder.is_some() || fence.is_some() || item.is_some();
        let includes_reserved = is_of_limit || self.reserved.unwrap_or(has_claim_filter);
        parse_lock_scope(
            self.lock.clone(),
            self.prefix.as_deref(),
            self.selector.as_ref(),
            Some(includes_reserved),
        )
    }

    /// The period that `at`, or `from` and `to`, select. `to=now` counts as no end.
    fn period(&self, now: TimeOfDay) -> Result<Period, Problem> {
        let reader = TimeReader::new(to_timestamp(now), self.time_zone.clone());
        if let Some(at) = &self.at {
            let has_period = self.from.is_some() || self.to.is_some();
            reject_field_if(has_period, "at", "give a time or a period, not both")?;
            return match read_time("at", at, |text| reader.read(text))? {
                TypedTime::Ago(Duration::ZERO) => Ok(Period::at(TimeOfDay::MAX)),
                at => require_past("at", covered_period(at, now), now),
            };
        }
        let read_bound = |field, text: &Option<String>, start| {
            let read = |text| read_time(field, text, |text| reader.read_bound(text, start));
            text.as_deref().map(read).transpose()
        };
        let from = read_bound("from", &self.from, None)?;
        let to =
            read_bound("to", &self.to, from)?.filter(|to| *to != TypedTime::Ago(Duration::ZERO));
        let period = Period {
            from: from.map_or(TimeOfDay::ZERO, |from| covered_period(from, now).from),
            to: to.map_or(TimeOfDay::MAX, |to| covered_period(to, now).from),
        };
        let period = require_past("from", period, now)?;
        reject_field_if(
            period.to < period.from,
            "to",
            "the period ends before it begins",
        )?;
        Ok(period)
    }
}

fn read_time(
    field: &'static str,
    text: &str,
    read: impl Fn(&str) -> Result<TypedTime, String>,
) -> Result<TypedTime, Problem> {
    // In a URL, an unescaped `+` before an offset arrives as a space. So try that reading too.
    let with_plus = text
        .rsplit_once(' ')
        .map(|(time, offset)| format!("{time}+{offset}"));
    let time = read(text).or_else(|error| with_plus.and_then(|text| read(&text).ok()).ok_or(error));
    time.map_err(|error| Problem::bad_value(field, error))
}

/// The period that a typed time stands for: a whole day for a date, or one instant for a relative time.
fn covered_period(time: TypedTime, now: TimeOfDay) -> Period {
    let to_time_of_day =
        |time: Timestamp| TimeOfDay::from_millis(time.as_millisecond().try_into().unwrap_or(0));
    match time {
        TypedTime::Ago(age) => Period::at(now.minus(age)),
        TypedTime::Unit(span) | TypedTime::Range(span) => Period {
            from: to_time_of_day(span.first),
            to: to_time_of_day(span.last),
        },
    }
}

pub(super) fn to_timestamp(time: TimeOfDay) -> Timestamp {
    let millis = i64::try_from(time.as_millis()).unwrap_or(i64::MAX);
    Timestamp::from_millisecond(millis).unwrap_or(Timestamp::MAX)
}

fn require_past(field: &'static str, period: Period, now: TimeOfDay) -> Result<Period, Problem> {
    if period.from <= now.plus(CLOCK_SKEW_MAX) {
        return Ok(period);
    }
    let detail = format!(
        "{} is in the future: the server's time is {}",
        format_time(period.from),
        format_time(now)
    );
    Err(Problem::bad_value(field, detail))
}

/// The locks of a scope that have these labels at present, in order.
async fn find_pool(
    context: &Context,
    scope: Scope,
    labels: Selector,
    is_stale: bool,
) -> Result<Vec<Key>, Problem> {
    let Scope::Locks { prefix, selector } = scope else {
        return Err(Problem::bad_value(
            "lock",
            "name one lock or a selection, not both",
        ));
    };
    let mut listing = Listing {
        prefix,
        selector,
        labels: Some(labels),
        limit: PAGE_MAX,
        ..Listing::default()
    };
    let mut pool = Vec::new();
    loop {
        let request = Query::List(listing.clone()).into_request(is_stale);
        let page = read!(context, request, Locks)?.value;
        pool.extend(page.locks.into_iter().map(|lock| lock.key));
        let detail =
            "more than 10,000 locks have these labels: narrow them down, or use only `prefix`";
        reject_field_if(pool.len() > POOL_LOCKS_MAX, "labels", detail)?;
        let last = pool
            .last()
            .ok_or_else(|| Problem::not_found("no lock has these labels"))?;
        if !page.more {
            return Ok(pool);
        }
        listing.after = Some(last.clone());
    }
}

async fn find_limit(context: &Context, name: String, is_stale: bool) -> Result<LimitView, Problem> {
    let mut parts = name.splitn(2, '/');
    let checked = parts.try_for_each(check_limit_or_queue_name);
    checked.map_err(|reason| Problem::bad_value("limit_name", reason))?;
    let query = LimitQuery {
        name: Some(name),
        pairs: None,
        paging: Paging {
            limit: 1,
            ..Paging::default()
        },
    };
    let (page, slot) = query_limits(context, query, is_stale).await?;
    let limit = page.rows.into_iter().next();
    limit.ok_or_else(|| Problem::from_refusal(Refusal::NoSuchLimit, None, slot))
}
