//! The cursors of the history's lists, and the periods of their requests.

use super::reader::format_time;
use crate::context::Context;
use crate::request::params::TimeParam;
use crate::response::problem::{Problem, reject_field_if};
use std::fmt::Display;
use std::time::Duration;
use tenure_core::base::time::TimeOfDay;
use tenure_history::Period;
use tenure_rt::clock;

/// How far a client's clock may be ahead, before its times count as being in the future.
const CLOCK_SKEW_MAX: Duration = Duration::from_secs(5);

/// Where a page begins. Ages count from the time of the first page, so all pages have one period.
pub(super) struct HistoryCursor<T> {
    now: TimeOfDay,
    after: Option<T>,
}

impl<T: Copy> HistoryCursor<T> {
    /// The beginning of a list.
    pub(super) fn first() -> Self {
        Self {
            now: clock::time_of_day(),
            after: None,
        }
    }

    pub(super) fn decode(
        context: &Context,
        cursor: Option<&str>,
        parse_position: fn(&str) -> Option<T>,
    ) -> Result<Self, Problem> {
        let parse = |text: &str| {
            let (now, position) = text.split_once('-')?;
            Some(Self {
                now: TimeOfDay::from_millis(now.parse().ok()?),
                after: Some(parse_position(position)?),
            })
        };
        Ok(context
            .cursors()
            .decode(cursor, parse)?
            .unwrap_or_else(Self::first))
    }

    pub(super) const fn after(&self) -> Option<T> {
        self.after
    }

    /// The cursor of the page that begins after `position`, if there is one.
    pub(super) fn encode_next(
        &self,
        context: &Context,
        position: Option<&impl Display>,
    ) -> Option<String> {
        let name = |position: &_| format!("{}-{position}", self.now.as_millis());
        context
            .cursors()
            .encode_next_cursor(position.as_slice(), true, name)
    }

    /// A time that must not be in the future.
    pub(super) fn resolve_past(
        &self,
        field: &'static str,
        time: TimeParam,
    ) -> Result<TimeOfDay, Problem> {
        let time = time.resolve(self.now);
        if time <= self.now.plus(CLOCK_SKEW_MAX) {
            return Ok(time);
        }
        let (time, now) = (format_time(time), format_time(self.now));
        Err(Problem::bad_value(
            field,
            format!("{time} is in the future: the server's time is {now}"),
        ))
    }

    /// Without an end the period has the newest events, even if the leader's clock is ahead.
    pub(super) fn resolve_period(
        &self,
        from: Option<TimeParam>,
        to: Option<TimeParam>,
    ) -> Result<Period, Problem> {
        let period = Period {
            from: from.map_or(Ok(TimeOfDay::ZERO), |from| self.resolve_past("from", from))?,
            to: match to {
                None | Some(TimeParam::Now) => TimeOfDay::MAX,
                Some(to) => to.resolve(self.now),
            },
        };
        reject_field_if(
            period.to < period.from,
            "to",
            "the period ends before it begins",
        )?;
        Ok(period)
    }
}
