//! Reviews the claims that wait at a limit, after it or one of its overrides has changed (rule 42).
//!
//! A review visits them in the order of their turns, a bounded number in each entry. It serves those
//! that are first at their counter, and moves those to which a new override applies. Until it is over,
//! new claims, later workers and further changes wait if they concern that limit.

use super::{Limit, counter_limit_hash, limit_name_hash};
use crate::base::collections::record_table::Ref;
use crate::base::ids::{TicketId, ZoneId};
use crate::base::time::ClusterTime;
use crate::machine::Machine;
use crate::machine::store::records::{DeferredTask, QueueEntry};
use crate::machine::store::wait_queue_order::QueueKey;
use crate::protocol::answer::Refusal;
use crate::protocol::key::{LIMIT_NAME, is_limit_counter, reserved_pair_text};
use crate::protocol::lock_set::{LockSet, Part};
use alloc::boxed::Box;
use alloc::collections::{BTreeMap, BTreeSet};

/// The steps of a claim that is served or moved. One that stays takes one step.
const STEPS_OF_A_KEY: usize = 8;
/// The steps of a slice for each key of an entry's budget. Some keys are left for the workers.
const SLICE_STEPS_A_KEY: usize = 6;
/// A step takes as long as so many visits of a search for a deadlock.
const VISITS_A_STEP: usize = 4;

/// A change whose waiting claims were not all visited yet.
#[derive(Debug)]
pub(in crate::machine) struct LimitReview {
    /// The limit or override that has changed.
    pub(in crate::machine) name: Box<str>,
    /// The turn of the last claim that was visited.
    pub(in crate::machine) after: QueueKey,
}

/// The unfinished reviews, by zone and [`limit_name_hash`]. Each is in the work list.
#[derive(Debug, Default)]
pub(in crate::machine) struct LimitReviews(BTreeMap<(ZoneId, u64), LimitReview>);

impl LimitReviews {
    pub(in crate::machine) fn len(&self) -> usize {
        self.0.len()
    }

    pub(in crate::machine) fn get(&self, zone: ZoneId, limit_id: u64) -> Option<&LimitReview> {
        self.0.get(&(zone, limit_id))
    }

    /// Adds a review, and returns the work for it. `None` if its limit had one.
    pub(in crate::machine) fn insert(
        &mut self,
        zone: ZoneId,
        review: LimitReview,
    ) -> Option<DeferredTask> {
        let limit_id = limit_name_hash(&review.name);
        let is_new = self.0.insert((zone, limit_id), review).is_none();
        is_new.then_some(DeferredTask::Review(zone, limit_id))
    }

    pub(in crate::machine) fn has_review_in_zone(&self, zone: ZoneId) -> bool {
        self.0.range((zone, 0)..=(zone, u64::MAX)).next().is_some()
    }

    /// Whether a lock is a counter at whose limit claims before `turn` may be unvisited.
    pub(in crate::machine) fn is_counter_under_review(
        &self,
        zone: ZoneId,
        turn: QueueKey,
        lock: &[u8],
    ) -> bool {
        let review = || self.get(zone, counter_limit_hash(lock));
        !self.0.is_empty()
            && is_limit_counter(lock)
            && review().is_some_and(|review| review.after < turn)
    }

    /// Whether that holds for one of these locks.
    pub(in crate::machine) fn is_any_counter_under_review(
        &self,
        zone: ZoneId,
        turn: QueueKey,
        parts: &[Part],
    ) -> bool {
        parts
            .iter()
            .any(|part| self.is_counter_under_review(zone, turn, part.key.as_bytes()))
    }

    /// Has a change proposed again if the last one of its limit is still being reviewed.
    pub(super) fn check_not_under_review(&self, zone: ZoneId, name: &str) -> Result<(), Refusal> {
        let review = self.get(zone, limit_name_hash(name));
        review.map_or(Ok(()), |_| Err(Refusal::Outdated))
    }
}

impl Machine {
    /// Begins the review of a change, and serves the workers of the zone.
    pub(super) fn begin_limit_review(&mut self, zone: ZoneId, name: &str) {
        let after = QueueKey::from_numbers(ClusterTime::ZERO, TicketId::new(0));
        let name = name.into();
        let (steps, rest) = self.review_next_waiters(zone, LimitReview { name, after });
        // Claims yield to earlier workers, but no claim knows those at other counters.
        let workers = self.workers_with_ready_channels(zone);
        let steps = steps + STEPS_OF_A_KEY * workers.len();
        self.budget.spend_search_visits(VISITS_A_STEP * steps);
        self.marked_locks.extend(workers);
        self.budget.allow_at_least_one_lock();
        self.serve_marked_locks(false);
        rest.into_iter().for_each(|work| self.defer_work(work));
    }

    pub(in crate::machine) fn continue_limit_review(&mut self, zone: ZoneId, limit_id: u64) {
        if let Some(review) = self.reviews.0.remove(&(zone, limit_id)) {
            let (steps, rest) = self.review_next_waiters(zone, review);
            self.serve_marked_locks(false);
            self.spend_lock_budget(steps.div_ceil(STEPS_OF_A_KEY));
            rest.into_iter().for_each(|work| self.defer_work(work));
        }
    }

    /// Visits some claims. Returns the steps, and the work that is left. The caller must then call
    /// [`Self::serve_marked_locks`].
    fn review_next_waiters(
        &mut self,
        zone: ZoneId,
        mut review: LimitReview,
    ) -> (usize, Option<DeferredTask>) {
        let changed = self.limit_store.get(zone, &review.name);
        let by = changed
            .filter(|limit| limit.overridden_name().is_some())
            .cloned();
        let steps_max = self.limits.expiry_batch.saturating_mul(SLICE_STEPS_A_KEY);
        let mut steps = 0;
        let mut rest = None;
        while let Some((turn, entry)) =
            self.queues
                .next_waiter_at_limit(zone, limit_name_hash(&review.name), review.after)
        {
            if steps >= steps_max {
                rest = self.reviews.insert(zone, review);
                break;
            }
            review.after = turn;
            let is_marked = self.review_limit_waiter(entry, by.as_ref());
            steps += if is_marked { STEPS_OF_A_KEY } else { 1 };
        }
        let mut marked = BTreeSet::new();
        self.marked_locks.retain(|lock| marked.insert(lock.raw()));
        (steps, rest)
    }

    /// Marks the counter of a claim that is first there. A claim to which the override `by` applies moves
    /// to that, or it would wait behind claims with which it shares no counter. Returns whether it did
    /// either.
    fn review_limit_waiter(&mut self, at: Ref<QueueEntry>, by: Option<&Limit>) -> bool {
        let entry = self.queues.entry(at);
        let claim = entry.ticket;
        let lock = self.queues.at(entry.queue).lock;
        let is_overridden = |by: &&Limit| {
            let own = self
                .tickets
                .at(claim)
                .requested_locks()
                .and_then(LockSet::indirect);
            by.overridden_name() == Some(reserved_pair_text(&self.locks.at(lock).key, LIMIT_NAME))
                && own.is_some_and(|own| by.group.applies_to(own.key.as_bytes()))
        };
        if let Some(by) = by.filter(is_overridden) {
            self.requeue_at_limit_counter(claim, by);
            return true;
        }
        let before = self.queues.previous_entry(at);
        let is_first = before.is_none_or(|entry| self.ticket_of_queue_entry(entry).offered);
        self.marked_locks.extend(is_first.then_some(lock));
        is_first
    }
}
