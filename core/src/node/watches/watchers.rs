//! The watchers of a server, and which of them must be checked.
//!
//! A watcher is *idle* while nothing may have happened to it. Otherwise it is *due* for a check, or
//! its search for events is in the backlog of queries.

use crate::base::collections::visit_counting_map::CountedMap;
use crate::base::hash::hash64;
use crate::base::ids::{Tag, ZoneId};
use crate::base::time::HostTime;
use crate::config::Identity;
use crate::node::input::WatchTarget;
use crate::query::{EventId, EventQuery, Scope};
use alloc::collections::{BTreeMap, BTreeSet, VecDeque};
use alloc::vec::Vec;
use core::ops::Bound::{self, Excluded, Unbounded};
use core::time::Duration;

#[derive(Debug)]
pub(super) struct Watcher {
    pub(super) requester: (Identity, ZoneId),
    pub(super) target: WatchTarget,
    wait: Duration,
    /// When it gets the answer that nothing happened. The wait begins when it is first idle.
    until: Option<HostTime>,
}

impl Watcher {
    pub(super) const fn requester(&self) -> (&Identity, ZoneId) {
        (&self.requester.0, self.requester.1)
    }

    pub(super) const fn has_begun_waiting(&self) -> bool {
        self.until.is_some()
    }

    /// The zone and a hash of the lock, if this watches a single one.
    fn watched_lock(&self) -> Option<(ZoneId, u64)> {
        match &self.target {
            WatchTarget::Locks(EventQuery {
                of: Scope::Lock(key),
                ..
            }) => Some((self.requester.1, hash64(key.as_bytes()))),
            WatchTarget::Locks(_) | WatchTarget::Position { .. } => None,
        }
    }
}

#[derive(Debug, Default)]
pub(super) struct Watchers {
    all: CountedMap<Tag, Watcher>,
    deadlines: BTreeSet<(HostTime, Tag)>,
    /// The idle watchers of one lock.
    single_lock: BTreeMap<(ZoneId, u64), BTreeSet<Tag>>,
    /// The idle watchers of many locks or of a queue.
    multi_lock: BTreeSet<Tag>,
    /// Groups of due watchers, which have missed nothing up to an event. Some may have gone.
    due: VecDeque<(EventId, BTreeSet<Tag>)>,
    /// The watchers in `multi_lock` from here on are due.
    multi_due: Option<Bound<Tag>>,
    /// Whether those had the last turn, and not the ones in `due`.
    was_multi_turn: bool,
}

impl Watchers {
    pub(super) fn len(&self) -> usize {
        self.all.len()
    }

    pub(super) fn visits(&self) -> u64 {
        self.all.visit_count()
    }

    pub(super) fn get(&self, tag: Tag) -> Option<&Watcher> {
        self.all.get(&tag)
    }

    pub(super) fn first_tags(&self, most: usize) -> Vec<Tag> {
        self.all.keys().take(most).copied().collect()
    }

    /// The watcher whose wait ends first.
    pub(super) fn next_timeout(&self) -> Option<(HostTime, Tag)> {
        self.deadlines.first().copied()
    }

    pub(super) fn has_single_lock_watchers(&self) -> bool {
        !self.single_lock.is_empty()
    }

    pub(super) fn has_multi_lock_watchers(&self) -> bool {
        !self.multi_lock.is_empty()
    }

    pub(super) fn has_due(&self) -> bool {
        !self.due.is_empty() || self.has_multi_lock_due()
    }

    pub(super) const fn has_multi_lock_due(&self) -> bool {
        self.multi_due.is_some()
    }

    /// Whether this is a watcher of one lock that has missed no event.
    pub(super) fn is_up_to_date(&self, tag: Tag) -> bool {
        let lock = self.all.get(&tag).and_then(Watcher::watched_lock);
        let idle = lock.and_then(|lock| self.single_lock.get(&lock));
        idle.is_some_and(|tags| tags.contains(&tag))
    }

    /// Adds a watcher, which is due.
    pub(super) fn add(
        &mut self,
        tag: Tag,
        identity: Identity,
        zone: ZoneId,
        target: WatchTarget,
        wait: Duration,
    ) {
        let watcher = Watcher {
            requester: (identity, zone),
            target,
            wait,
            until: None,
        };
        self.all.insert(tag, watcher);
        self.mark_due(tag);
    }

    pub(super) fn remove(&mut self, tag: Tag) {
        let Some(watcher) = self.all.remove(&tag) else {
            return;
        };
        if let Some(until) = watcher.until {
            self.deadlines.remove(&(until, tag));
        }
        self.multi_lock.remove(&tag);
        if let Some(lock) = watcher.watched_lock()
            && let Some(tags) = self.single_lock.get_mut(&lock)
        {
            tags.remove(&tag);
            if tags.is_empty() {
                self.single_lock.remove(&lock);
            }
        }
    }

    /// Records that nothing happened to the locks of a watcher up to here.
    pub(super) fn advance_cursor(&mut self, tag: Tag, upto: EventId) {
        if let Some(WatchTarget::Locks(query)) =
            self.all.get_mut(&tag).map(|watcher| &mut watcher.target)
        {
            query.after = query.after.max(Some(upto));
        }
    }

    /// Begins the wait of a watcher, unless that has begun.
    pub(super) fn begin_wait(&mut self, tag: Tag, now: HostTime) {
        if let Some(watcher) = self
            .all
            .get_mut(&tag)
            .filter(|watcher| watcher.until.is_none())
        {
            let until = *watcher.until.insert(now.plus(watcher.wait));
            self.deadlines.insert((until, tag));
        }
    }

    pub(super) fn mark_idle(&mut self, tag: Tag) {
        match self.all.get(&tag).map(Watcher::watched_lock) {
            Some(Some(lock)) => drop(self.single_lock.entry(lock).or_default().insert(tag)),
            Some(None) => drop(self.multi_lock.insert(tag)),
            None => {}
        }
    }

    /// For a watcher that is not idle.
    pub(super) fn mark_due(&mut self, tag: Tag) {
        self.due.push_back((EventId::default(), [tag].into()));
    }

    /// The watchers of this lock may have an event after `notified`.
    pub(super) fn mark_lock_watchers_due(&mut self, zone: ZoneId, key: &[u8], notified: EventId) {
        let tags = self.single_lock.remove(&(zone, hash64(key)));
        self.due.extend(tags.map(|tags| (notified, tags)));
    }

    /// The same for all watchers of one lock, in one zone or in all.
    pub(super) fn mark_single_lock_due(&mut self, zone: Option<ZoneId>, notified: EventId) {
        let is_meant = |of: ZoneId| zone.is_none_or(|zone| zone == of);
        let groups = self.single_lock.extract_if(.., |(of, _), _| is_meant(*of));
        self.due.extend(groups.map(|(_, tags)| (notified, tags)));
    }

    pub(super) fn mark_multi_lock_due(&mut self) {
        self.multi_due = self.has_multi_lock_watchers().then_some(Unbounded);
    }

    /// Takes the next due watcher, which may have gone. The two kinds take turns, because the
    /// watchers of a busy lock may keep `due` filled for ever.
    pub(super) fn take_due(&mut self) -> Option<Tag> {
        self.was_multi_turn = !self.was_multi_turn;
        match self.was_multi_turn {
            true => self
                .take_due_multi_lock()
                .or_else(|| self.take_due_single_lock()),
            false => self
                .take_due_single_lock()
                .or_else(|| self.take_due_multi_lock()),
        }
    }

    fn take_due_single_lock(&mut self) -> Option<Tag> {
        let (notified, tags) = self.due.front_mut()?;
        let notified = *notified;
        let tag = tags.pop_first()?;
        if tags.is_empty() {
            self.due.pop_front();
        }
        self.advance_cursor(tag, notified);
        Some(tag)
    }

    fn take_due_multi_lock(&mut self) -> Option<Tag> {
        let from = self.multi_due.take()?;
        let tag = *self.multi_lock.range((from, Unbounded)).next()?;
        self.multi_lock.remove(&tag);
        self.multi_due = Some(Excluded(tag));
        Some(tag)
    }

    pub(super) fn is_consistent(&self) -> bool {
        let idle = || self.single_lock.values().flatten().chain(&self.multi_lock);
        let waiting = self
            .all
            .values()
            .filter(|watcher| watcher.has_begun_waiting());
        self.deadlines.len() == waiting.count()
            && idle().all(|tag| self.get(*tag).is_some_and(Watcher::has_begun_waiting))
    }
}
