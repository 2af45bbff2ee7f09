//! Finds the channel for a worker: the first in its order that it accepts, and that no lock blocks.
//!
//! A search remembers why it skips a channel, and later searches do not visit that channel again. A
//! blocked channel joins the group at its lock (`store/items/blocked_channels.rs`), and a rejected
//! one gets verdicts (`store/items/worker_eligibility.rs`). Each such step counts towards the entry's
//! allowance. A search that runs out of steps has no result, and is made again in a later entry. What
//! is remembered never changes the result, but it decides in which entry that comes. So it is in the
//! snapshot.
//!
//! A search merges the channels that wait at no lock with those of the open groups. If there are many of
//! these, each search takes a channel out of each, so that it pays for a group only as often as channels
//! have joined that.

use super::Item;
use crate::base::collections::record_table::Ref;
use crate::base::feature_level::Level;
use crate::base::hash::{hash64, hash64_seeded};
use crate::base::ids::ZoneId;
use crate::base::limits::{SEARCH_STEPS_MAX, WORKER_KINDS_MAX};
use crate::machine::Machine;
use crate::machine::execute::indirect_claims::ResolvedLocks;
use crate::machine::store::records::{Grant, Lock};
use crate::machine::store::wait_queue_order::QueueKey;
use crate::machine::store::{
    ChannelGroup, ChannelWalk, LockAvailability, ReopenScope, RoundRobinTurn, WorkQueue,
};
use crate::protocol::command::Mode;
use crate::protocol::key::{
    Key, KeyKind, LIMIT_NAME, QUEUE_NAME, is_limit_counter, reserved_pair_text,
};
use crate::protocol::lock_set::Part;
use crate::protocol::worker_request::{ChannelOrder, WorkerRequest};
use alloc::borrow::Cow;
use alloc::vec::Vec;

/// The number of free channels among which the random order chooses. The position at which it begins
/// favours channels behind a large gap between hashes.
const RANDOM_CHOICES: usize = 16;
/// The number of open groups that a search merges without shrinking them.
const GROUPS_MERGED: usize = 8;
/// So many selectors are matched in the time of one step.
const VERDICTS_A_STEP: usize = 8;
/// A new kind of worker is remembered if it rejects so many channels. Otherwise the workers of many small
/// queues would displace those of a large one.
const REJECTIONS_REMEMBERED: usize = 16;
/// The kinds of all waiting workers are remembered whenever their queue has a multiple of so many ready
/// channels.
const READY_REMEMBERED: usize = 64;
/// Stands for the limit at which channels wait to which too many limits apply. No limit has this name.
const TOO_MANY_LIMITS: &str = "-";

/// A search has used up its steps, or depends on claims that are left to a later entry.
#[derive(Clone, Copy, Debug)]
pub(in crate::machine) struct SearchUnfinished;

/// A channel that a worker could get, with its locks.
pub(super) type FreeChannel = (Key, Vec<Part>);

/// What a step of a search has found.
#[derive(Debug)]
enum SearchFinding {
    /// The lock of a group has only this room.
    Closed(Ref<ChannelGroup>, LockAvailability),
    /// A group is one of many open ones.
    Surplus(Ref<ChannelGroup>),
    /// The worker does not accept the channel of this item.
    Rejected(Ref<Item>),
    /// A lock blocks the channel of this item.
    Blocked(Ref<Item>, Key),
}

/// The work of one search. The search changes nothing, so that dry runs can make it too.
#[derive(Debug, Default)]
pub(in crate::machine) struct ChannelSearch {
    steps_max: usize,
    steps: usize,
    findings: Vec<SearchFinding>,
    /// Whether it had no step left for a channel that the worker rejects.
    ends_at_rejection: bool,
    /// The channels to choose from, if a scan has found them already.
    scanned: Option<Vec<FreeChannel>>,
    /// The channels that were passed, by the rules of the second level.
    pub(super) skipped: usize,
}

impl ChannelSearch {
    fn with_step_limit(steps_max: usize) -> Self {
        Self {
            steps_max,
            ..Self::default()
        }
    }

    /// A search that always finishes, for audits.
    pub(in crate::machine) fn unlimited() -> Self {
        Self::with_step_limit(usize::MAX)
    }

    /// A search that is short enough for one slice of a query. If it does not finish, the dry run scans
    /// the queue instead (`dry_run_scan.rs`).
    pub(in crate::machine) fn for_dry_run() -> Self {
        Self::with_step_limit(SEARCH_STEPS_MAX)
    }

    /// A search that only chooses among the channels that a scan has found.
    pub(super) fn from_scan_results(free: Vec<FreeChannel>) -> Self {
        Self {
            scanned: Some(free),
            ..Self::default()
        }
    }

    const fn has_steps_left(&self) -> bool {
        self.steps < self.steps_max
    }

    fn record_finding(
        &mut self,
        finding: SearchFinding,
        steps: usize,
    ) -> Result<(), SearchUnfinished> {
        if !self.has_steps_left() {
            self.ends_at_rejection = matches!(finding, SearchFinding::Rejected(_));
            return Err(SearchUnfinished);
        }
        self.steps += steps;
        self.findings.push(finding);
        Ok(())
    }
}

impl Machine {
    /// Whether searches remember what they skip. At the second level, each is a plain walk.
    pub(in crate::machine) fn has_search_cache(&self) -> bool {
        self.level >= Level::SENDER_TIME
    }

    /// Lets `decide` search within the zone's allowance, if it is about workers, and remembers what it
    /// finds. Returns its result, and the channels that it passed by the rules of the second level.
    pub(in crate::machine) fn run_channel_search<T>(
        &mut self,
        zone: ZoneId,
        own: &Key,
        decide: impl FnOnce(&Self, &mut ChannelSearch) -> T,
    ) -> (T, usize) {
        let mut search = ChannelSearch::default();
        if self.has_search_cache() && own.kind() == KeyKind::Workers {
            search.steps_max = self
                .searches
                .steps
                .remaining(zone, self.limits.search_steps);
            while search.has_steps_left() && self.items.continue_reopening(zone) {
                search.steps += 1;
            }
        }
        let result = decide(self, &mut search);
        let passed = search.skipped;
        self.searches.steps.spend(zone, search.steps);
        self.cache_search_findings(zone, own, search);
        (result, passed)
    }

    fn cache_search_findings(&mut self, zone: ZoneId, workers: &Key, search: ChannelSearch) {
        let findings = search.findings.iter();
        let rejections = findings.filter(|finding| matches!(finding, SearchFinding::Rejected(_)));
        // Without steps left, the next search must not need the same ones again.
        let needed = if search.has_steps_left() {
            REJECTIONS_REMEMBERED
        } else {
            1
        };
        // The search that has the steps then serves this kind too. It displaces none, or none might finish.
        let joins =
            search.ends_at_rejection && self.items.worker_kinds_in(zone).len() < WORKER_KINDS_MAX;
        if joins || rejections.count() >= needed {
            self.add_worker_kinds(zone, workers);
        }
        let is_known =
            !search.findings.is_empty() && self.items.find_worker_kind(zone, workers).is_some();
        for finding in search.findings {
            match finding {
                SearchFinding::Closed(group, availability) => {
                    self.items.set_group_availability(group, availability)
                }
                SearchFinding::Surplus(group) => self.unpark_one_channel(group),
                SearchFinding::Rejected(item) if is_known => self.complete_worker_verdicts(item),
                SearchFinding::Rejected(_) => {}
                SearchFinding::Blocked(item, lock) => self.park_channel(item, &lock),
            }
        }
    }

    /// Takes a channel out of an open group. Its lock may then wake no worker, so those that wait for the
    /// channel search again.
    fn unpark_one_channel(&mut self, group: Ref<ChannelGroup>) {
        let Some(item) = self.items.pop_from_group(group).map(|at| self.items.at(at)) else {
            return;
        };
        let zone = item.zone;
        let channel = item.channel.clone();
        for lock in self.find_workers_or_park_channel(zone, channel.as_bytes()) {
            if let Some(queue) = self.locks.at(lock).queue {
                self.postpone_queue(zone, queue);
            }
        }
    }

    /// Remembers a kind of worker, and those that wait for the same queue: one visit to a channel then
    /// serves all of them.
    fn add_worker_kinds(&mut self, zone: ZoneId, workers: &Key) {
        if self.items.find_worker_kind(zone, workers).is_none() {
            let waiting = self.workers.of_queue(zone, workers.queue());
            let waits = |key: &Key| self.workers.contains(zone, key);
            for key in waiting.map(|(key, _)| key).chain([workers]) {
                self.items.add_worker_kind(zone, key, waits);
            }
        }
    }

    /// Remembers the kinds that wait for a growing queue. Otherwise their first search would have to judge
    /// all of its channels for all of them.
    pub(super) fn add_waiting_worker_kinds(&mut self, zone: ZoneId, queue: &str) {
        let ready = self
            .items
            .queue(zone, queue)
            .map_or(0, WorkQueue::ready_channel_count);
        if ready.is_multiple_of(READY_REMEMBERED) {
            let waits = |key: &Key| self.workers.contains(zone, key);
            for (key, _) in self.workers.of_queue(zone, queue) {
                self.items.add_worker_kind(zone, key, waits);
            }
        }
    }

    /// Completes the verdicts on the channel of a next item.
    pub(super) fn complete_worker_verdicts(&mut self, at: Ref<Item>) {
        let item = self.items.at(at);
        let zone = item.zone;
        let channel = &item.channel;
        let known = &item.marks.verdicts;
        let accepts =
            |take: &WorkerRequest| self.worker_accepts_channel(zone, take, channel.as_bytes());
        let verdicts = self.items.completed_verdicts(zone, channel, known, accepts);
        if verdicts != *known {
            self.items
                .update_search_marks(at, |marks| marks.verdicts = verdicts);
        }
    }

    /// Lets the channel of a next item wait at a lock.
    pub(super) fn park_channel(&mut self, at: Ref<Item>, lock: &Key) {
        let availability = self.lock_availability(self.items.at(at).zone, lock);
        self.items.park_channel(at, lock, availability);
    }

    /// The channel that a worker gets, with the counters of its limits.
    pub(in crate::machine) fn find_next_channel(
        &self,
        zone: ZoneId,
        workers: &Key,
        queue_key: QueueKey,
        search: &mut ChannelSearch,
    ) -> Result<Option<ResolvedLocks>, SearchUnfinished> {
        if !self.has_search_cache() {
            return Ok(self.find_channel_linearly(zone, workers, queue_key, &mut search.skipped));
        }
        let queue = self.items.queue(zone, workers.queue());
        let Some(queue) = queue.filter(|queue| queue.ready_channel_count() > 0) else {
            return Ok(None);
        };
        let kind = self.items.find_worker_kind(zone, workers);
        let known = kind.map(|kind| Cow::Borrowed(&kind.request));
        let Some(take) = known.or_else(|| WorkerRequest::from_key(workers).map(Cow::Owned)) else {
            return Ok(None);
        };
        let order = take.order;
        let kind = kind.map(|kind| kind.id);
        let (walk, choices) = self.plan_channel_walk(zone, workers, order);
        let walk = ChannelWalk { kind, ..walk };
        let free = match search.scanned.take() {
            Some(free) => free,
            None => self.find_free_channels(queue, &take, walk, choices, queue_key, search)?,
        };
        let lot = |(channel, _): &FreeChannel| hash64_seeded(walk.start_hash, channel.as_bytes());
        Ok(free.into_iter().min_by_key(lot).map(|(channel, parts)| {
            let turn = (order == ChannelOrder::RoundRobin).then(|| RoundRobinTurn {
                workers: workers.clone(),
                channel,
            });
            ResolvedLocks::from_free_parts(parts, turn)
        }))
    }

    /// How workers go through the ready channels, and among how many free ones they choose.
    pub(super) fn plan_channel_walk(
        &self,
        zone: ZoneId,
        workers: &Key,
        order: ChannelOrder,
    ) -> (ChannelWalk, usize) {
        // It does not depend on the time, so that a search has the same result in a later entry.
        let fence = self.zones.get(&zone).map_or(0, |zone| zone.fence.get());
        let (first, choices) = match order {
            ChannelOrder::RoundRobin => (self.items.round_robin_cursor(zone, workers), 1),
            ChannelOrder::Random => (hash64(&fence.to_le_bytes()), RANDOM_CHOICES),
            ChannelOrder::Oldest | ChannelOrder::Priority => (0, 1),
        };
        let kind = None;
        (
            ChannelWalk {
                order,
                start_hash: first,
                kind,
            },
            choices,
        )
    }

    /// The first channels of a walk that a worker could get, each with its locks.
    fn find_free_channels(
        &self,
        queue: &WorkQueue,
        take: &WorkerRequest,
        walk: ChannelWalk,
        most: usize,
        queue_key: QueueKey,
        search: &mut ChannelSearch,
    ) -> Result<Vec<FreeChannel>, SearchUnfinished> {
        let zone = queue.zone;
        let mut free = Vec::new();
        let groups = self.find_open_groups(queue, queue_key, search)?;
        // Servers of earlier versions have no index, and all servers must take the same steps.
        let required = match &take.selector {
            Some(selector) if self.level >= Level::VERSION_0_4 => selector.required_pairs(),
            _ => Vec::new(),
        };
        for at in self
            .items
            .walk_ready_channels(queue, &groups, &required, self.level, walk)
        {
            let Item { channel, marks, .. } = self.items.at(at);
            if !self.worker_accepts_channel(zone, take, channel.as_bytes()) {
                let known = self
                    .items
                    .kinds_without_verdict(zone, channel, &marks.verdicts);
                let new = walk
                    .kind
                    .map_or(self.workers.distinct_request_count_in(zone), |_| 0);
                let steps = 1 + (known.count() + new) / VERDICTS_A_STEP;
                search.record_finding(SearchFinding::Rejected(at), steps)?;
                continue;
            }
            match self.channel_locks_or_blocker(zone, channel, queue_key) {
                Ok(parts)
                    if self
                        .reviews
                        .is_any_counter_under_review(zone, queue_key, &parts) =>
                {
                    return Err(SearchUnfinished);
                }
                Ok(parts) => free.push((channel.clone(), parts)),
                Err(lock) => {
                    self.check_counter_not_deferred(zone, &lock)?;
                    if self.is_queue_wide_counter(zone, &lock) {
                        break;
                    }
                    search.record_finding(SearchFinding::Blocked(at, lock), 1)?;
                }
            }
            if free.len() == most {
                break;
            }
        }
        Ok(free)
    }

    /// The groups of a queue in which a worker may find a channel.
    fn find_open_groups(
        &self,
        queue: &WorkQueue,
        queue_key: QueueKey,
        search: &mut ChannelSearch,
    ) -> Result<Vec<Ref<ChannelGroup>>, SearchUnfinished> {
        let needed = if self.items.has_groups_to_reopen(queue.zone) {
            LockAvailability::None
        } else {
            LockAvailability::Before(queue_key)
        };
        let mut open = Vec::new();
        for at in queue.groups_with_availability(needed) {
            let blocker = &self.items.channel_group(at).blocker;
            let availability = self.lock_availability(queue.zone, blocker);
            if availability < needed {
                self.check_counter_not_deferred(queue.zone, blocker)?;
                search.record_finding(SearchFinding::Closed(at, availability), 1)?;
                continue;
            }
            if open.len() >= GROUPS_MERGED {
                search.record_finding(SearchFinding::Surplus(at), 1)?;
            }
            open.push(at);
        }
        Ok(open)
    }

    /// The locks that a worker gets with a channel, or one that blocks it.
    pub(super) fn channel_locks_or_blocker(
        &self,
        zone: ZoneId,
        channel: &Key,
        queue_key: QueueKey,
    ) -> Result<Vec<Part>, Key> {
        let mut parts = self.counters_of_channel(zone, channel.as_bytes())?;
        let key = channel.clone();
        let mode = Mode::Exclusive;
        parts.push(Part { key, mode });
        let blocked = parts
            .iter()
            .find(|part| !self.can_take_part_now(zone, queue_key, part));
        match blocked {
            Some(part) => Err(part.key.clone()),
            None => Ok(parts),
        }
    }

    /// The counters of a channel. If too many limits apply, the error is a counter that never has room.
    pub(super) fn counters_of_channel(
        &self,
        zone: ZoneId,
        channel: &[u8],
    ) -> Result<Vec<Part>, Key> {
        let counters = self.applicable_counters(zone, channel, 1);
        counters.map_err(|_| Key::for_limit_counter(TOO_MANY_LIMITS, core::iter::empty()))
    }

    /// Whether all channels of a queue count in this counter.
    pub(super) fn is_queue_wide_counter(&self, zone: ZoneId, counter: &Key) -> bool {
        let limit = self
            .limit_store
            .get(zone, reserved_pair_text(counter.as_bytes(), LIMIT_NAME));
        limit.is_some_and(|limit| {
            let mut names = limit.group.raw_pairs().map(|pair| pair.name);
            names.all(|name| name == QUEUE_NAME.as_bytes())
                && !self.limit_store.has_overrides(limit)
        })
    }

    /// The workers for which [`Self::can_take_part_now`] holds of a counter or a channel.
    pub(in crate::machine) fn lock_availability(
        &self,
        zone: ZoneId,
        key: &Key,
    ) -> LockAvailability {
        let found = self.locks.find(zone, key.as_bytes());
        let lock = found.map(|at| self.locks.at(at));
        let is_available = if is_limit_counter(key.as_bytes()) {
            let limit = self
                .limit_store
                .get(zone, reserved_pair_text(key.as_bytes(), LIMIT_NAME));
            let taken = found.map_or(0, |at| self.locks.permits_taken(at));
            limit.is_some_and(|limit| taken < limit.capacity().into())
        } else {
            !lock.is_some_and(|lock| self.queues.is_held_or_offered(lock))
        };
        let front = lock.and_then(|lock| self.queues.next_to_serve(self.queues.for_lock(lock)?));
        let front = front.map(|at| self.ticket_of_queue_entry(at));
        match front.filter(|claim| !claim.is_set_aside()) {
            _ if !is_available => LockAvailability::None,
            Some(claim) => LockAvailability::Before(claim.queue_key()),
            None => LockAvailability::All,
        }
    }

    /// Opens the groups at the locks of a grant that ends.
    pub(in crate::machine) fn reopen_groups_of_grant(&mut self, grant: Ref<Grant>) {
        if self.items.has_channel_groups() {
            let holds = self.grants.holds_of(self.grants.at(grant));
            let locks: Vec<Ref<Lock>> = holds.map(|(_, hold)| hold.lock).collect();
            locks
                .into_iter()
                .for_each(|at| self.reopen_groups_at_lock(at));
        }
    }

    /// Opens the groups at a lock that a holder or a waiting claim leaves.
    pub(in crate::machine) fn reopen_groups_at_lock(&mut self, lock: Ref<Lock>) {
        if self.items.has_channel_groups() {
            let lock = self.locks.at(lock);
            if matches!(KeyKind::of(&lock.key), KeyKind::Counter | KeyKind::Channel) {
                self.items.reopen_groups_at_lock(lock.zone, &lock.key);
            }
        }
    }

    /// Frees the channels that wait because of a limit or an override which is removed.
    pub(in crate::machine) fn dissolve_groups_of_limit(
        &mut self,
        zone: ZoneId,
        limit: &str,
        scopes: &[ReopenScope],
    ) {
        for scope in scopes {
            self.items.schedule_limit_reopening(zone, limit, *scope);
        }
        self.items
            .schedule_limit_reopening(zone, TOO_MANY_LIMITS, ReopenScope::Dissolve);
    }
}
