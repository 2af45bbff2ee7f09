//! The cursors of the history's lists.

use crate::context::Context;
use crate::response::problem::Problem;
use std::fmt::Display;
use tenure_core::base::time::TimeOfDay;
use tenure_rt::clock;

/// Where a page begins. Ages count from the time of the first page, so all pages have one period.
pub(super) struct HistoryCursor<T> {
    now: TimeOfDay,
    after: Option<T>,
}

impl<T: Copy> HistoryCursor<T> {
    /// The beginning of a list.
    fn first() -> Self {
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

    /// The time of the first page.
    pub(super) const fn now(&self) -> TimeOfDay {
        self.now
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
}
