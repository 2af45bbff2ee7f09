//! Reads the events of locks that a server remembers.

use super::{
    DetailedEventPage, EventId, EventPage, QueryProgress, QueryReader, Selector,
    matches_prefix_and_selector, selector_term_count,
};
use crate::base::ids::ZoneId;
use crate::config::PermittedLocks;
use crate::machine::{EventSearch, Machine, ReadBudget};
use crate::protocol::key::Key;
use bytes::Bytes;
use core::task::Poll;

/// Selects events of locks.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct EventQuery {
    /// The locks whose events are read.
    pub of: Scope,
    /// Only events after this one, the oldest first. `None` selects the latest events.
    pub after: Option<EventId>,
    /// The most events to return.
    pub limit: usize,
}

/// Selects one lock or several.
#[derive(Clone, Debug, Eq, PartialEq)]
pub enum Scope {
    /// A single lock.
    Lock(Key),
    /// All locks that a prefix and a selector match.
    Locks {
        /// The beginning of the canonical keys. May be empty.
        prefix: Bytes,
        /// The condition on the keys. `None` matches all.
        selector: Option<Selector>,
    },
}

impl Scope {
    /// Whether the scope includes a lock.
    pub fn contains(&self, key: &[u8]) -> bool {
        match self {
            Self::Lock(one) => one.as_bytes() == key,
            Self::Locks { prefix, selector } => {
                matches_prefix_and_selector(key, prefix, selector.as_ref())
            }
        }
    }
}

/// The events of the locks that `query` selects and `sight` includes. They are limited by
/// `query`, `HISTORY_PAGE_MAX` and `HISTORY_ANSWER_BYTES`.
pub fn list_lock_events(
    machine: &Machine,
    zone: ZoneId,
    query: &EventQuery,
    visible: &PermittedLocks<'_>,
) -> EventPage {
    let is_meant = |key: &[u8]| query.of.contains(key) && visible.contains(key);
    machine.lock_event_page(zone, query.after, query.limit, is_meant)
}

impl QueryReader<'_> {
    /// Continues [`list_lock_events`].
    pub(crate) fn poll_lock_events(
        self,
        query: &EventQuery,
        progress: &mut QueryProgress,
        budget: &mut ReadBudget,
    ) -> Poll<DetailedEventPage> {
        let is_meant = |key: &[u8]| query.of.contains(key) && self.visible.contains(key);
        let passes = match &query.of {
            Scope::Lock(_) => 1,
            Scope::Locks { selector, .. } => {
                1 + selector_term_count(selector.as_ref()) + self.visible.pattern_count()
            }
        };
        let begin = || EventSearch::new(self.machine, self.zone, query.after, query.limit);
        let search = progress.events.get_or_insert_with(begin);
        search.resume(self.machine, &is_meant, passes, budget)
    }
}
