//! Callers that wait until something happens to one lock or to some locks. Each gets the events,
//! and asks again from there.
//!
//! The events are in the machine's history, so the server stores none for each watcher, and a slow
//! watcher costs little. Watchers of one lock are indexed by it, and get their events at once. For
//! watchers of many locks the server searches all events, so these take turns and get theirs a
//! little later.

use super::Node;
use super::input::{Watch, Watched};
use super::output::{Failure, Reply};
use crate::config::{Identity, Verb};
use crate::hash::hash64_after;
use crate::ids::{Tag, TicketId, ZoneId};
use crate::limits::{WATCH_LOOKS_MAX, WATCH_MS_MAX, WATCH_PAUSE};
use crate::machine::EventId;
use crate::query::{EventPage, EventQuery, Scope, event_page};
use crate::time::HostTime;
use alloc::collections::{BTreeMap, BTreeSet, VecDeque};
use alloc::vec::Vec;
use core::ops::ControlFlow::{self, Break, Continue};
use core::time::Duration;

#[derive(Debug)]
struct Watching {
    by: (Identity, ZoneId),
    what: Watched,
    /// When the watcher gets the answer that nothing happened.
    until: HostTime,
}

impl Watching {
    const fn by(&self) -> (&Identity, ZoneId) {
        (&self.by.0, self.by.1)
    }

    /// A hash of the lock, if this watches a single one.
    fn lock(&self) -> Option<u64> {
        match &self.what {
            Watched::Locks(EventQuery {
                of: Scope::Lock(key),
                ..
            }) => Some(name(self.by.1, key.as_bytes())),
            Watched::Locks(_) | Watched::Position { .. } => None,
        }
    }

    /// Records that nothing happened to the watched locks up to here.
    fn go_on(&mut self, from: EventId) {
        if let Watched::Locks(query) = &mut self.what {
            query.after = query.after.max(Some(from));
        }
    }
}

#[derive(Debug, Default)]
pub(super) struct Watches {
    all: BTreeMap<Tag, Watching>,
    ends: BTreeSet<(HostTime, Tag)>,
    /// Watchers of one lock, by its hash.
    of_one: BTreeMap<u64, BTreeSet<Tag>>,
    /// Watchers of many locks or of a queue. The one whose last search was longest ago is first.
    of_many: VecDeque<Tag>,
    /// Watchers of one lock have got all events up to here.
    told: EventId,
    /// When to search events for the watchers in `of_many`.
    look_at: Option<HostTime>,
}

fn name(zone: ZoneId, key: &[u8]) -> u64 {
    hash64_after(zone.get().into(), key)
}

impl Watches {
    pub(super) fn len(&self) -> usize {
        self.all.len()
    }

    /// At most so many of the watchers.
    pub(super) fn first(&self, most: usize) -> Vec<Tag> {
        self.all.keys().take(most).copied().collect()
    }

    /// Checks what must hold between steps.
    pub(super) fn audit(&self) -> Result<(), &'static str> {
        let of_one = self.of_one.values().map(BTreeSet::len).sum::<usize>();
        let is_sound = self.ends.len() == self.all.len()
            && of_one <= self.all.len()
            && self.of_many.len() <= 2 * self.all.len();
        is_sound.then_some(()).ok_or("a watcher is found")
    }

    pub(super) fn wake_at(&self) -> Option<HostTime> {
        let end = self.ends.first().map(|(end, _)| *end);
        end.into_iter().chain(self.look_at).min()
    }

    fn add(&mut self, tag: Tag, watching: Watching) {
        self.ends.insert((watching.until, tag));
        match watching.lock() {
            Some(name) => drop(self.of_one.entry(name).or_default().insert(tag)),
            None => self.of_many.push_back(tag),
        }
        self.all.insert(tag, watching);
    }

    /// Removes a watcher. A watcher of many locks may remain in `of_many` for a while.
    pub(super) fn gone(&mut self, tag: Tag) {
        let Some(watching) = self.all.remove(&tag) else {
            return;
        };
        self.ends.remove(&(watching.until, tag));
        if let Some(name) = watching.lock()
            && let Some(tags) = self.of_one.get_mut(&name)
        {
            tags.remove(&tag);
            if tags.is_empty() {
                self.of_one.remove(&name);
            }
        }
        if self.of_many.len() > 2 * self.all.len() {
            let all = &self.all;
            self.of_many.retain(|tag| all.contains_key(tag));
        }
    }
}

impl Node {
    /// Answers with the events since then, or waits for the next one.
    pub(super) fn watch(
        &mut self,
        tag: Tag,
        by: (&Identity, ZoneId),
        watch: Watch,
    ) -> Result<(), Failure> {
        let applied = EventId::end_of(self.machine.applied());
        let mut what = watch.what;
        if let Watched::Locks(query) = &mut what {
            // A client that watched at a server that is ahead misses nothing here.
            query.after.get_or_insert(applied);
        }
        if let Break(reply) = self.search(by, &what) {
            self.reply(tag, reply);
            return Ok(());
        }
        if self.watches.len() >= self.limits.queues.watches {
            return Err(Failure::Busy);
        }
        if self.lacks_leader() || !self.was_led_lately() {
            return Err(Failure::NoQuorum); // other servers may know more events
        }
        if self.watches.len() == 0 {
            self.watches.told = applied;
        }
        let wait_ms = watch.wait_ms.min(WATCH_MS_MAX);
        let until = self.now.plus(Duration::from_millis(wait_ms));
        let by = (by.0.clone(), by.1);
        self.watches.add(tag, Watching { by, what, until });
        Ok(())
    }

    /// The answer for a watcher if something happened. Otherwise up to where nothing did.
    fn search(&self, by: (&Identity, ZoneId), what: &Watched) -> ControlFlow<Reply, EventId> {
        let (zone, sight) = (by.1, self.reach_of(by, Verb::Read));
        if let Err(why) = self.check_watcher(by, what, sight.as_ref()) {
            return Break(Reply::Failed(why));
        }
        let asked = match what {
            Watched::Locks(query) => query,
            Watched::Position { ticket, position } => {
                let stands = self.machine.stands_at(zone, *ticket);
                let stands = stands.filter(|_| !self.hides(by, *ticket));
                // A ticket that this server does not know yet has no position yet.
                let is_known = self.machine.is_past(*ticket);
                if !is_known || stands == Some(*position) {
                    return Continue(EventId::end_of(self.machine.applied()));
                }
                return Break(self.position_reply(by, *ticket));
            }
        };
        let page = event_page(&self.machine, zone, asked, &sight.unwrap_or_default());
        if page.transitions.is_empty() && !page.is_cut {
            return Continue(page.upto);
        }
        Break(self.events_reply(page))
    }

    fn position_reply(&self, by: (&Identity, ZoneId), ticket: TicketId) -> Reply {
        let stamp = self.machine.stamp();
        let place = self.machine.position_moved(by.1, ticket, stamp);
        let place = place.filter(|_| !self.hides(by, ticket));
        match self.machine.is_past(ticket) {
            true => Reply::Position {
                place,
                slot: self.machine.applied(),
                stamp,
            },
            // The ticket comes from another server, which is ahead.
            false => Reply::Failed(Failure::NoQuorum),
        }
    }

    fn events_reply(&self, page: EventPage) -> Reply {
        let (slot, stamp) = (self.machine.applied(), self.machine.stamp());
        Reply::Events { page, slot, stamp }
    }

    /// After entries were applied, answers the watchers of single locks now, and the others soon.
    pub(super) fn tell_watchers(&mut self) {
        if self.watches.len() == 0 {
            return;
        }
        if !self.watches.of_many.is_empty() {
            let soon = self.now.plus(WATCH_PAUSE);
            self.watches.look_at.get_or_insert(soon);
        }
        let after = self.watches.told;
        self.watches.told = EventId::end_of(self.machine.applied());
        for tag in self.hit_after(after) {
            if let Some(watching) = self.watches.all.get_mut(&tag) {
                watching.go_on(after);
            }
            self.look_for(tag);
        }
    }

    /// The watchers of a single lock to which something happened, or may have happened.
    fn hit_after(&self, after: EventId) -> BTreeSet<Tag> {
        let mut hit = BTreeSet::new();
        if self.watches.of_one.is_empty() {
            return hit;
        }
        for (zone, history) in self.machine.histories() {
            if history.forgotten() > after {
                // More happened at once than the history holds.
                let is_here =
                    |watching: &Watching| watching.by.1 == zone && watching.lock().is_some();
                let here = self.watches.all.iter();
                let here = here.filter(|(_, watching)| is_here(watching));
                hit.extend(here.map(|(tag, _)| *tag));
                continue;
            }
            let names = history.after(after);
            let names = names.map(|head| name(zone, history.key(head)));
            let found = names.filter_map(|name| self.watches.of_one.get(&name));
            hit.extend(found.flatten().copied());
        }
        hit
    }

    /// Searches the events for one watcher. If there is none, the watcher continues from here.
    fn look_for(&mut self, tag: Tag) {
        let Some(watching) = self.watches.all.get(&tag) else {
            return;
        };
        match self.search(watching.by(), &watching.what) {
            Break(reply) => {
                self.reply(tag, reply);
                self.watches.gone(tag);
            }
            Continue(upto) => {
                if let Some(watching) = self.watches.all.get_mut(&tag) {
                    watching.go_on(upto);
                }
            }
        }
    }

    /// Refuses the watchers that have lost their API key or their right.
    pub(super) fn reauthorize_watchers(&mut self) {
        let mut sights = BTreeMap::new();
        let mut refused = Vec::new();
        for (tag, watching) in &self.watches.all {
            let by = watching.by();
            let sight = sights.entry(by);
            let sight = sight.or_insert_with(|| self.reach_of(by, Verb::Read));
            let checked = self.check_watcher(by, &watching.what, sight.as_ref());
            refused.extend(checked.err().map(|why| (*tag, why)));
        }
        for (tag, why) in refused {
            self.fail(tag, why);
            self.watches.gone(tag);
        }
    }

    /// This server continues from a snapshot and does not know what happened before. All watchers
    /// are told.
    pub(super) fn cut_watches(&mut self) {
        let tags: Vec<Tag> = self.watches.all.keys().copied().collect();
        for tag in tags {
            self.look_for(tag);
        }
        self.watches.told = EventId::end_of(self.machine.applied());
    }

    pub(super) fn tick_watches(&mut self) {
        if self.watches.look_at.is_some_and(|at| at <= self.now) {
            self.look_for_many();
        }
        while let Some((end, tag)) = self.watches.ends.first().copied()
            && end <= self.now
        {
            if let Some(watching) = self.watches.all.get(&tag) {
                self.reply(tag, self.timeout_reply(watching));
            }
            self.watches.gone(tag);
        }
    }

    /// The answer that ends a watch without an event. Long without a leader it is an error, because
    /// other servers may know more events.
    fn timeout_reply(&self, watching: &Watching) -> Reply {
        if self.lacks_leader() {
            return Reply::Failed(Failure::NoQuorum);
        }
        let query = match &watching.what {
            Watched::Locks(query) => query,
            Watched::Position { ticket, .. } => return self.position_reply(watching.by(), *ticket),
        };
        let upto = EventId::end_of(self.machine.applied());
        let after = query.after.unwrap_or_default();
        let page = EventPage {
            // The search for a watcher of many locks may not have come this far yet.
            upto: match query.of {
                Scope::Lock(_) => upto.max(after),
                Scope::Locks { .. } => after,
            },
            ..EventPage::default()
        };
        self.events_reply(page)
    }

    /// Searches events for the watchers of many locks, one after another, as far as there is time.
    /// Each needs a search of its own.
    fn look_for_many(&mut self) {
        let mut looks = 0;
        for _ in 0..self.watches.of_many.len() {
            if looks >= WATCH_LOOKS_MAX {
                self.watches.look_at = Some(self.now.plus(WATCH_PAUSE));
                return;
            }
            let Some(tag) = self.watches.of_many.pop_front() else {
                break;
            };
            let Some(watching) = self.watches.all.get(&tag) else {
                continue; // the watcher has disconnected
            };
            looks += 1;
            if let Watched::Locks(query) = &watching.what {
                let history = self.machine.history(watching.by.1);
                let after = query.after.unwrap_or_default();
                looks += history.map_or(0, |history| history.count_after(after));
            }
            self.look_for(tag);
            if self.watches.all.contains_key(&tag) {
                self.watches.of_many.push_back(tag);
            }
        }
        self.watches.look_at = None;
    }
}
