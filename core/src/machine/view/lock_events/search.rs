//! Searches the events of a zone, in slices.

use super::{Claimant, DetailedEventPage, EventHeader, EventPage, LockEvent, ZoneEventLog};
use crate::base::ids::ZoneId;
use crate::base::limits::{HISTORY_ANSWER_BYTES, HISTORY_PAGE_MAX};
use crate::machine::{Machine, ReadBudget};
use crate::protocol::lock_event::EventId;
use alloc::vec::Vec;
use core::task::{Poll, ready};

/// A search for one page of the events that had happened when it began.
#[derive(Debug)]
pub(crate) struct EventSearch {
    zone: ZoneId,
    /// `None` selects the latest events.
    after: Option<EventId>,
    limit: usize,
    end: EventId,
    /// The last event that was visited.
    visited: Option<EventId>,
    found: Vec<LockEvent>,
    claimants: Vec<Claimant>,
    bytes: usize,
    is_truncated: bool,
}

impl EventSearch {
    /// Begins to search the events after a position, or the latest ones.
    pub(crate) fn new(
        machine: &Machine,
        zone: ZoneId,
        after: Option<EventId>,
        limit: usize,
    ) -> Self {
        Self {
            zone,
            after,
            limit: limit.clamp(1, HISTORY_PAGE_MAX),
            end: EventId::end_of(machine.applied),
            visited: None,
            found: Vec::new(),
            claimants: Vec::new(),
            bytes: 0,
            is_truncated: false,
        }
    }

    /// Continues the search. `is_meant` selects locks, and reads a key `passes` times for that.
    pub(crate) fn resume(
        &mut self,
        machine: &Machine,
        is_meant: &impl Fn(&[u8]) -> bool,
        passes: usize,
        budget: &mut ReadBudget,
    ) -> Poll<DetailedEventPage> {
        let none = ZoneEventLog::default();
        let history = machine.zone_event_log(self.zone);
        let forgotten = history.map_or(machine.event_logs.since, ZoneEventLog::last_evicted_event);
        let history = history.unwrap_or(&none);
        let end = self.end;
        let Some(after) = self.after else {
            let earlier = match self.visited {
                Some(visited) => history.headers.partition_point(|head| head.id < visited),
                None => history.headers.partition_point(|head| head.id <= end),
            };
            let heads = history.headers.range(..earlier).rev();
            let is_full = ready!(self.collect_events(history, heads, is_meant, passes, budget));
            self.found.reverse();
            self.claimants.reverse();
            // A client that asked for this many knows that there may be earlier ones.
            self.is_truncated = EventId::default() < forgotten && !is_full;
            return Poll::Ready(self.build_page(end));
        };
        let from = self.visited.unwrap_or(after);
        let has_gap = from < forgotten;
        // A page has no gap between its events. The next page reports it.
        let goes_on = has_gap && !self.found.is_empty() || {
            self.is_truncated |= has_gap;
            let heads = history.events_after(from).take_while(|head| head.id <= end);
            ready!(self.collect_events(history, heads, is_meant, passes, budget))
        };
        let last = self.found.last().map(|event| event.moment);
        let upto = last.filter(|_| goes_on).unwrap_or(end).max(after);
        Poll::Ready(self.build_page(upto))
    }

    /// Adds the events that fit in one answer, at least one. Returns whether more follow.
    fn collect_events<'a>(
        &mut self,
        history: &ZoneEventLog,
        heads: impl Iterator<Item = &'a EventHeader>,
        is_meant: &impl Fn(&[u8]) -> bool,
        passes: usize,
        budget: &mut ReadBudget,
    ) -> Poll<bool> {
        for head in heads {
            let key = history.event_lock_key(head);
            budget.charge_byte_scans(key, passes);
            if is_meant(key) {
                self.bytes += head.text_len();
                let fits = self.found.len() < self.limit && self.bytes <= HISTORY_ANSWER_BYTES;
                if !fits && !self.found.is_empty() {
                    return Poll::Ready(true);
                }
                budget.charge_row(head.text_len());
                let (event, claimant) = history.to_event(head);
                self.found.push(event);
                self.claimants.push(claimant);
            }
            self.visited = Some(head.id);
            ready!(budget.yield_if_exhausted());
        }
        Poll::Ready(false)
    }

    fn build_page(&mut self, upto: EventId) -> DetailedEventPage {
        let page = EventPage {
            transitions: core::mem::take(&mut self.found),
            upto,
            is_cut: self.is_truncated,
        };
        DetailedEventPage::new(page, core::mem::take(&mut self.claimants))
    }
}

impl Machine {
    /// The events of the selected locks of a zone after a position, or the latest ones.
    pub(crate) fn lock_event_page(
        &self,
        zone: ZoneId,
        after: Option<EventId>,
        limit: usize,
        is_meant: impl Fn(&[u8]) -> bool,
    ) -> EventPage {
        let mut search = EventSearch::new(self, zone, after, limit);
        ReadBudget::run_to_completion(|budget| search.resume(self, &is_meant, 1, budget))
            .into_page()
    }
}
