//! Callers that wait until something happens to one lock or to some locks. Each gets the events,
//! and asks again from there.
//!
//! The events are in the machine's history, so the server stores none for each watcher, and a slow
//! watcher costs little. Watchers of one lock are indexed by it, and are checked at once. The others
//! are checked a little later, all in turn. The checks of a round have a budget, and the search for a
//! watcher's events is a query like any other (`reads`).

use super::Node;
use super::input::{Query, Watch, WatchTarget};
use super::output::{Failure, Reply};
use crate::base::ids::{Tag, TicketId, ZoneId};
use crate::base::limits::{DISMISSALS_MAX, WATCH_MS_MAX, WATCH_PAUSE};
use crate::base::time::HostTime;
use crate::config::{Identity, Verb};
use crate::node::output::QueryResult;
use crate::protocol::lock_event::EventId;
use crate::query::{DetailedEventPage, EventPage};
use alloc::vec::Vec;
use core::time::Duration;
use watchers::{Watcher, Watchers};

mod watchers;

/// The work of checking a watcher, apart from the records that this visits.
const CHECK_WORK: usize = 64;
/// The time from a round that leaves checks over to the next one. Such a round usually takes longer.
const CHECK_PAUSE: Duration = Duration::from_micros(100);

#[derive(Debug, Default)]
pub(super) struct Watches {
    watchers: Watchers,
    /// The idle watchers of one lock have missed no event up to here.
    notified: EventId,
    /// When the watchers of many locks become due.
    multi_due_at: Option<HostTime>,
    /// When to continue with the due watchers.
    resume_at: Option<HostTime>,
    /// The work of the checks in this round.
    spent: usize,
}

/// The result of checking a watcher.
enum WatcherCheck {
    Answer(Reply),
    Search(Query),
    NoEvents,
}

impl Watches {
    pub(super) fn len(&self) -> usize {
        self.watchers.len()
    }

    pub(super) fn contains(&self, tag: Tag) -> bool {
        self.watchers.get(tag).is_some()
    }

    /// Whether a watcher has not had its first search.
    pub(super) fn awaits_first_search(&self, tag: Tag) -> bool {
        self.watchers
            .get(tag)
            .is_some_and(|watcher| !watcher.has_begun_waiting())
    }

    pub(super) fn visits(&self) -> u64 {
        self.watchers.visits()
    }

    /// At most so many of the watchers.
    pub(super) fn first_tags(&self, most: usize) -> Vec<Tag> {
        self.watchers.first_tags(most)
    }

    /// Checks what must hold between steps.
    pub(super) fn audit(&self) -> Result<(), &'static str> {
        let is_planned = !self.watchers.has_due() || self.resume_at.is_some();
        let is_sound = self.watchers.is_consistent() && is_planned;
        is_sound.then_some(()).ok_or("a watcher is found")
    }

    pub(super) fn wake_at(&self) -> Option<HostTime> {
        let end = self.watchers.next_timeout().map(|(end, _)| end);
        let many = self
            .multi_due_at
            .filter(|_| !self.watchers.has_multi_lock_due());
        [end, many, self.resume_at].into_iter().flatten().min()
    }

    /// Removes a watcher. Its search, if any, must be removed too.
    pub(super) fn remove(&mut self, tag: Tag) {
        self.watchers.remove(tag);
    }

    pub(super) const fn end_round(&mut self) {
        self.spent = 0;
    }
}

impl Node {
    /// Answers with the events since the watcher's position, or waits for the next one.
    pub(super) fn begin_watch(
        &mut self,
        tag: Tag,
        identity: &Identity,
        zone: ZoneId,
        Watch {
            what: mut target,
            wait_ms,
        }: Watch,
    ) -> Result<(), Failure> {
        if self.watches.len() >= self.limits.queues.watches {
            return Err(Failure::Busy);
        }
        let applied = EventId::end_of(self.machine.applied());
        if let WatchTarget::Locks(query) = &mut target {
            // A client that watched at a server that is ahead misses nothing here.
            query.after.get_or_insert(applied);
        }
        let wait = Duration::from_millis(wait_ms.min(WATCH_MS_MAX));
        self.watches
            .watchers
            .add(tag, identity.clone(), zone, target, wait);
        self.check_due_watchers();
        Ok(())
    }

    /// Gives a watcher its last answer.
    pub(super) fn end_watch(&mut self, tag: Tag, reply: Reply) {
        self.watches.remove(tag);
        self.reads.cancel_query(tag);
        self.reply(tag, reply);
    }

    /// Takes the result of the search for a watcher's events.
    pub(super) fn on_events_searched(&mut self, tag: Tag, reply: Reply) {
        if let Reply::Read(_, QueryResult::Events(page)) = &reply
            && page.transitions.is_empty()
            && !page.is_cut
        {
            return self.park_watcher(tag, page.upto);
        }
        self.end_watch(tag, reply);
    }

    /// Lets a watcher wait, to whose locks nothing has happened up to here.
    fn park_watcher(&mut self, tag: Tag, upto: EventId) {
        let Some(watcher) = self.watches.watchers.get(tag) else {
            return;
        };
        if !watcher.has_begun_waiting() && (self.lacks_leader() || !self.had_leader_recently()) {
            // Other servers may know more events.
            return self.end_watch(tag, Reply::Failed(Failure::NoQuorum));
        }
        let is_behind = self
            .machine
            .has_lock_events_after(watcher.requester.1, upto);
        let watchers = &mut self.watches.watchers;
        watchers.advance_cursor(tag, upto);
        watchers.begin_wait(tag, self.now);
        if is_behind {
            watchers.mark_due(tag);
            self.schedule_due_watchers();
        } else {
            watchers.mark_idle(tag);
        }
    }

    fn schedule_due_watchers(&mut self) {
        if self.watches.watchers.has_due() {
            let soon = self.now.plus(CHECK_PAUSE);
            self.watches.resume_at.get_or_insert(soon);
        }
    }

    /// Checks the due watchers, as far as the budget of the round allows.
    fn check_due_watchers(&mut self) {
        while self.watches.spent < self.limits.queues.read_work
            && let Some(tag) = self.watches.watchers.take_due()
        {
            let Some(watcher) = self.watches.watchers.get(tag) else {
                self.watches.spent += 1;
                continue;
            };
            let (checked, visits) = self
                .machine
                .measure_record_visits(|| self.check_watcher_events(watcher));
            self.watches.spent += CHECK_WORK + visits;
            match checked {
                WatcherCheck::Answer(reply) => self.end_watch(tag, reply),
                WatcherCheck::Search(query) => {
                    let (identity, zone) = watcher.requester.clone();
                    self.serve_query(tag, &identity, zone, query, self.machine.stamp());
                }
                WatcherCheck::NoEvents => {
                    self.park_watcher(tag, EventId::end_of(self.machine.applied()));
                }
            }
        }
        self.schedule_due_watchers();
    }

    fn check_watcher_events(&self, watcher: &Watcher) -> WatcherCheck {
        let (identity, zone) = watcher.requester();
        if let Err(failure) = self.check_serves(zone) {
            return WatcherCheck::Answer(Reply::Failed(failure));
        }
        let visible = self.permitted_locks(identity, zone, Verb::Read);
        if let Err(failure) =
            self.check_watcher_rights(identity, zone, &watcher.target, visible.as_ref())
        {
            return WatcherCheck::Answer(Reply::Failed(failure));
        }
        match &watcher.target {
            WatchTarget::Locks(query) => {
                let after = query.after.unwrap_or_default();
                match self.machine.has_lock_events_after(zone, after) {
                    true => WatcherCheck::Search(Query::Events(query.clone())),
                    false => WatcherCheck::NoEvents,
                }
            }
            WatchTarget::Position { ticket, position } => {
                let stands = self.machine.queue_position_by_id(zone, *ticket);
                let stands = stands.filter(|_| !self.is_ticket_hidden(identity, zone, *ticket));
                // A ticket that this server does not know yet has no position yet.
                if !self.machine.is_ticket_id_applied(*ticket) || stands == Some(*position) {
                    return WatcherCheck::NoEvents;
                }
                WatcherCheck::Answer(self.queue_position_reply(watcher, *ticket))
            }
        }
    }

    fn queue_position_reply(&self, watcher: &Watcher, ticket: TicketId) -> Reply {
        let (identity, zone) = watcher.requester();
        let stamp = self.machine.stamp();
        let position = self.machine.position_view_without_eta(zone, ticket, stamp);
        let position = position.filter(|_| !self.is_ticket_hidden(identity, zone, ticket));
        match self.machine.is_ticket_id_applied(ticket) {
            true => self.read_reply(QueryResult::Position(position)),
            // The ticket comes from another server, which is ahead.
            false => Reply::Failed(Failure::NoQuorum),
        }
    }

    /// After entries were applied, answers the watchers of single locks now, and the others soon.
    pub(super) fn notify_watchers(&mut self) {
        let applied = EventId::end_of(self.machine.applied());
        let notified = core::mem::replace(&mut self.watches.notified, applied);
        let watchers = &mut self.watches.watchers;
        if watchers.has_multi_lock_watchers() {
            let soon = self.now.plus(WATCH_PAUSE);
            self.watches.multi_due_at.get_or_insert(soon);
        }
        if !watchers.has_single_lock_watchers() {
            return;
        }
        for (zone, history) in self.machine.zone_event_logs() {
            if history.last_evicted_event() > notified {
                // More happened at once than the history holds.
                watchers.mark_single_lock_due(Some(zone), notified);
                continue;
            }
            for head in history.events_after(notified) {
                watchers.mark_lock_watchers_due(zone, history.event_lock_key(head), notified);
            }
        }
        self.check_due_watchers();
    }

    /// Checks all watchers: rights have changed, or this server continues from a snapshot and does
    /// not know what happened before.
    pub(super) fn check_all_watchers(&mut self) {
        let applied = EventId::end_of(self.machine.applied());
        let notified = core::mem::replace(&mut self.watches.notified, applied);
        self.watches.watchers.mark_single_lock_due(None, notified);
        self.watches.watchers.mark_multi_lock_due();
        self.check_due_watchers();
    }

    pub(super) fn tick_watches(&mut self) {
        let now = self.now;
        let watches = &mut self.watches;
        let may_begin = !watches.watchers.has_multi_lock_due();
        let begins = watches.multi_due_at.take_if(|at| may_begin && *at <= now);
        if begins.is_some() {
            watches.watchers.mark_multi_lock_due();
        }
        if watches
            .resume_at
            .take_if(|at| *at <= now)
            .or(begins)
            .is_some()
        {
            self.check_due_watchers();
        }
        for _ in 0..DISMISSALS_MAX {
            let ended = self.watches.watchers.next_timeout();
            let Some((_, tag)) = ended.filter(|(end, _)| *end <= now) else {
                break;
            };
            self.end_watch(tag, self.watch_timeout_reply(tag));
        }
    }

    /// The answer that ends a watch without an event. Long without a leader it is an error, because
    /// other servers may know more events.
    fn watch_timeout_reply(&self, tag: Tag) -> Reply {
        let watchers = &self.watches.watchers;
        let Some(watcher) = watchers.get(tag).filter(|_| !self.lacks_leader()) else {
            return Reply::Failed(Failure::NoQuorum);
        };
        if let Err(failure) = self.check_serves(watcher.requester.1) {
            return Reply::Failed(failure);
        }
        let after = match &watcher.target {
            WatchTarget::Locks(query) => query.after.unwrap_or_default(),
            WatchTarget::Position { ticket, .. } => {
                return self.queue_position_reply(watcher, *ticket);
            }
        };
        let page = EventPage {
            upto: match watchers.is_up_to_date(tag) {
                true => after.max(EventId::end_of(self.machine.applied())),
                false => after,
            },
            ..EventPage::default()
        };
        let page = DetailedEventPage::new(page, Vec::new());
        self.read_reply(QueryResult::Events(page))
    }
}
