//! Applies a change of taints to the claims that wait.
//!
//! | claim | while it does not tolerate a taint |
//! |---|---|
//! | for named locks | is set aside: it stands behind all others, and so holds back none. It is refused instead if the taint was set by name |
//! | for any of several locks | leaves the queue of that lock; it is set aside if fewer than its count are left |
//! | with an offer | loses the offer |
//!
//! When the taint is removed, the claim has its old turn again. Whatever else excludes a lock for a while acts
//! like a taint (`pool/eligibility.rs`).
//!
//! A review visits the claims that name a changed device, or all claims of the zone, a bounded number in each
//! entry (rule 42). Meanwhile a claim is brought up to date when its turn comes, when a later claim would get its
//! lock, and when it confirms an offer. Nothing is transferred to it before that.

use super::grant::ClaimedLock;
use crate::base::collections::record_table::Ref;
use crate::base::feature_level::Level;
use crate::base::ids::{TicketId, ZoneId};
use crate::machine::Machine;
use crate::machine::store::records::{DeferredTask, Lock, Ticket};
use crate::machine::store::wait_queue_order::QueueKey;
use crate::protocol::answer::Refusal;
use crate::protocol::command::Acquire;
use crate::protocol::key::{Key, KeyKind, is_limit_counter};
use crate::protocol::lock_set::{LockSet, Part};
use crate::protocol::tags::Tags;
use crate::protocol::worker_request::WorkerRequest;
use alloc::boxed::Box;
use alloc::collections::BTreeSet;
use alloc::vec::Vec;
use core::iter::successors;
use core::mem::take;
use core::ops::Bound::Excluded;

/// What a search for a deadlock is charged, in keys of an entry's budget.
const KEYS_A_DEADLOCK_SEARCH: usize = 32;

/// How many of a queue's claims that are set aside are checked before a later claim is served. Serving one claim
/// must take a bounded time, however many wait for a taint that stays.
pub(in crate::machine) const SET_ASIDE_CHECKED_MAX: usize = 8;

/// With more claims to select, a review visits all.
pub(in crate::machine) const SELECTED_CLAIMS_MAX: usize = 1024;
const NO_PASS: TicketId = TicketId::new(u64::MAX);

/// How taints affect a waiting claim.
#[derive(Clone, Debug, Eq, PartialEq)]
pub(in crate::machine) struct TicketTaints {
    pub(in crate::machine) tolerated: Tags,
    /// See [`Ticket::lacks_usable_locks`].
    pub(in crate::machine) is_blocked: bool,
    /// The tainted locks whose queues a claim for any has left or never joined, ordered by key.
    pub(in crate::machine) skipped_locks: Vec<Part>,
}

/// An unfinished review of the waiting claims of a zone, in the order of their IDs.
#[derive(Clone, Debug, Default)]
pub(in crate::machine) struct TaintReview {
    /// The claims of changed devices, which come first.
    pub(in crate::machine) selected: BTreeSet<TicketId>,
    /// [`NO_PASS`] if only those are visited.
    pub(in crate::machine) last_checked: TicketId,
    /// Whether another pass follows, for a change during this one. If each change began anew, many of
    /// them would keep the pass from its end.
    pub(in crate::machine) needs_rerun: bool,
}

impl Ticket {
    /// Whether the claim is set aside because it cannot use enough of its locks. Taints cause that,
    /// and for a claim for a pool also long leases and the rules in `pool/eligibility.rs`.
    pub(in crate::machine) fn lacks_usable_locks(&self) -> bool {
        self.taints.as_ref().is_some_and(|taints| taints.is_blocked)
    }

    /// Whether all other claims go first, because it lacks usable locks or its client is away.
    pub(in crate::machine) fn is_set_aside(&self) -> bool {
        self.is_passed_over() || self.lacks_usable_locks()
    }

    pub(super) fn set_lacks_usable_locks(&mut self, is_blocked: bool) {
        if let Some(taints) = &mut self.taints {
            taints.is_blocked = is_blocked;
        }
    }
}

impl Machine {
    /// Notes the tolerations of a claim that has begun to wait, and the locks that it skips for taints.
    pub(in crate::machine) fn record_tolerations(&mut self, at: Ref<Ticket>, acquire: &Acquire) {
        if self.level < Level::VERSION_0_3 {
            return;
        }
        let zone = self.tickets.at(at).zone;
        let tolerated = Tags::from_canonical(acquire.tolerates.as_bytes());
        let candidates = acquire.parts.iter().filter(|_| acquire.any.is_some());
        let skipped = candidates.filter(|part| self.is_part_tainted(zone, part, &tolerated));
        let skipped_locks: Vec<Part> = skipped.map(Part::copied).collect();
        self.tickets.update(at, |ticket| {
            if !skipped_locks.is_empty() {
                ticket.set_any_of_claim(true);
            }
            ticket.taints = Some(Box::new(TicketTaints {
                tolerated,
                is_blocked: false,
                skipped_locks,
            }));
        });
    }

    pub(in crate::machine) fn is_part_tainted(
        &self,
        zone: ZoneId,
        part: &Part,
        tolerated: &Tags,
    ) -> bool {
        let taints = self.untolerated_taints(zone, part.key.as_bytes(), tolerated);
        taints.is_some()
    }

    /// The first taints on the locks of a waiting claim that it does not tolerate.
    pub(in crate::machine) fn taints_against_ticket(&self, ticket: &Ticket) -> Option<Tags> {
        let tolerated = &ticket.taints.as_ref()?.tolerated;
        let mut keys = self.requested_lock_keys(ticket);
        keys.find_map(|key| self.untolerated_taints(ticket.zone, key, tolerated))
    }

    /// The candidates that taints keep from a claim for any.
    pub(in crate::machine) fn tainted_candidates(&self, ticket: &Ticket) -> Vec<Key> {
        let Some(taints) = ticket.taints.as_ref().filter(|_| ticket.is_any_of_claim()) else {
            return Vec::new();
        };
        let awaited = taints.is_blocked.then(|| self.requested_lock_set(ticket));
        let awaited = awaited.iter().flat_map(LockSet::iter);
        let candidates = awaited.chain(&taints.skipped_locks);
        let tainted =
            candidates.filter(|part| self.is_part_tainted(ticket.zone, part, &taints.tolerated));
        tainted.map(|part| part.key.clone()).collect()
    }

    /// Whether a claim is set aside for a taint, and not for something that acts like one.
    pub(in crate::machine) fn waits_for_taint(&self, ticket: &Ticket) -> bool {
        let has_other_reasons = ticket.pool_class().is_some() || ticket.is_detached();
        ticket.lacks_usable_locks()
            && (!has_other_reasons || self.taints_against_ticket(ticket).is_some())
    }

    /// The taints for which a waiting claim is refused. If it stayed, it would run after the claims
    /// that tolerate them: an old deployment would replace the hotfix.
    fn taints_refusing(&self, ticket: &Ticket) -> Option<Tags> {
        let taints = ticket
            .taints
            .as_ref()
            .filter(|_| !ticket.began_as_any_of_claim())?;
        let mut keys = self
            .requested_lock_keys(ticket)
            .filter(|_| !ticket.is_detached());
        keys.find_map(|key| self.refusing_taints(ticket.zone, key, &taints.tolerated))
    }

    /// Whether the channel that a worker was offered has been tainted since.
    fn is_offered_channel_tainted(&self, ticket: &Ticket) -> bool {
        let requested = ticket.requested_locks().and_then(LockSet::indirect);
        let workers = requested.filter(|part| part.key.kind() == KeyKind::Workers);
        let Some(request) = workers.and_then(|part| WorkerRequest::from_key(&part.key)) else {
            return false;
        };
        let offered = self.claimed_locks(ticket);
        let mut keys = offered.map(|claimed| &*self.locks.at(claimed.lock).key);
        keys.any(|key| {
            !is_limit_counter(key) && !self.worker_accepts_channel(ticket.zone, &request, key)
        })
    }

    /// Whether a claim has yet to be changed for the present taints. That is only so during a review.
    pub(in crate::machine) fn has_outdated_taints(&self, ticket: &Ticket) -> bool {
        let Some(taints) = &ticket.taints else {
            return false;
        };
        let has_tainted_lock = self.has_excluded_lock(ticket);
        if ticket.offered {
            return has_tainted_lock || self.is_offered_channel_tainted(ticket);
        }
        if !ticket.is_any_of_claim() {
            return has_tainted_lock != taints.is_blocked || self.taints_refusing(ticket).is_some();
        }
        let mut skipped = taints.skipped_locks.iter().map(|part| part.key.as_bytes());
        skipped.any(|key| !self.is_lock_excluded(ticket, key) || self.has_lost_device(ticket, key))
            || taints.is_blocked == self.has_enough_candidates(ticket)
            || !taints.is_blocked && has_tainted_lock
    }

    /// Like [`Self::has_outdated_taints`], and cheap if no review is running.
    pub(in crate::machine) fn awaits_taint_review(&self, ticket: &Ticket) -> bool {
        self.taint_reviews.contains_key(&ticket.zone) && self.has_outdated_taints(ticket)
    }

    /// Has a new claim proposed again if it would overtake one that a review is about to bring back.
    pub(in crate::machine) fn check_overtakes_no_returning_claim(
        &self,
        zone: ZoneId,
        parts: &LockSet,
    ) -> Result<(), Refusal> {
        if !self.taint_reviews.contains_key(&zone) {
            return Ok(());
        }
        let has_returning_claim = |part: &Part| {
            let Some(lock) = self.locks.find(zone, part.key.as_bytes()) else {
                return false;
            };
            let last = self.queues.last(self.locks.at(lock));
            let mut first = self.returning_claims_of(ClaimedLock::new(lock, part.mode));
            last.is_some_and(|at| self.is_about_to_return(self.ticket_of_queue_entry(at)))
                || first.next().is_some()
        };
        match parts.iter().any(has_returning_claim) {
            true => Err(Refusal::Outdated),
            false => Ok(()),
        }
    }

    fn is_about_to_return(&self, ticket: &Ticket) -> bool {
        ticket.lacks_usable_locks()
            && self.is_ticket_alive(ticket)
            && self.has_outdated_taints(ticket)
    }

    /// A claim for one of `locks` that is earlier than `ticket`, and that a review is about to bring back. A review
    /// does not follow the order of the queues, and a sweep or a changed device may bring back a later claim first.
    pub(in crate::machine) fn find_earlier_returning_claim(
        &self,
        ticket: &Ticket,
        locks: impl Iterator<Item = ClaimedLock>,
    ) -> Option<Ref<Ticket>> {
        if !self.taint_reviews.contains_key(&ticket.zone) {
            return None;
        }
        let turn = ticket.queue_key();
        locks
            .filter_map(|claimed| self.returning_claims_of(claimed).next())
            .find(|at| self.tickets.at(*at).queue_key_when_connected() < turn)
    }

    /// Those of the first claims without usable locks in a queue that a review is about to bring back.
    fn returning_claims_of(&self, claimed: ClaimedLock) -> impl Iterator<Item = Ref<Ticket>> {
        let queue = self.queues.for_lock(self.locks.at(claimed.lock));
        let first = match self.queue_predecessor(QueueKey::FIRST_TAINTED, claimed) {
            Some(before) => self.queues.next_entry(before),
            None => queue.and_then(|queue| self.queues.first(queue)),
        };
        let first = first.filter(|_| self.level >= Level::VERSION_0_6);
        successors(first, |at| self.queues.next_entry(*at))
            .take(SET_ASIDE_CHECKED_MAX)
            .map(|at| self.queues.entry(at).ticket)
            .filter(|at| self.is_about_to_return(self.tickets.at(*at)))
    }

    /// Changes a claim for the present taints. The caller must then call [`Self::serve_marked_locks`].
    pub(in crate::machine) fn apply_taints_to_ticket(&mut self, at: Ref<Ticket>) {
        let ticket = self.tickets.at(at);
        if !self.has_outdated_taints(ticket) {
            return;
        }
        if ticket.offered {
            return self.withdraw_offer(at);
        }
        if let Some(taints) = self.taints_refusing(ticket) {
            return self.refuse_ticket(at, Refusal::Tainted { taints });
        }
        let is_blocked = match ticket.is_any_of_claim() {
            true => !self.wait_for_untainted_locks(at),
            false => !ticket.lacks_usable_locks(),
        };
        if !is_blocked && self.may_deadlock_at_old_turn(self.tickets.at(at)) {
            self.spend_lock_budget(KEYS_A_DEADLOCK_SEARCH);
            if !self.avoid_deadlock_at_old_turn(at) {
                return;
            }
        }
        self.update_and_requeue_ticket(at, |ticket| ticket.set_lacks_usable_locks(is_blocked));
    }

    /// Lets a claim for any wait for its untainted locks only. If there are too few, it stays in its queues,
    /// and the result is false.
    fn wait_for_untainted_locks(&mut self, at: Ref<Ticket>) -> bool {
        let zone = self.tickets.at(at).zone;
        let Some(mut taints) = self.tickets.at(at).taints.clone() else {
            return true;
        };
        let is_tainted = |machine: &Self, part: &Part| {
            machine.is_lock_excluded(machine.tickets.at(at), part.key.as_bytes())
        };
        let mut skipped = take(&mut taints.skipped_locks);
        let repaired = skipped
            .extract_if(.., |part| !is_tainted(self, part))
            .collect();
        self.join_queues(at, repaired);
        let awaited = self.requested_lock_set(self.tickets.at(at));
        let tainted = awaited.iter().filter(|part| is_tainted(self, part));
        let tainted: Vec<Part> = tainted.cloned().collect();
        let has_open_lock = self.has_enough_candidates(self.tickets.at(at));
        if has_open_lock {
            let find = |part: &Part| self.locks.find(zone, part.key.as_bytes());
            let left: Vec<Ref<Lock>> = tainted.iter().filter_map(find).collect();
            self.leave_queues(at, |lock| left.contains(&lock));
            skipped.extend(tainted);
            skipped.sort_unstable_by(|one, other| one.key.cmp(&other.key));
        }
        skipped.retain(|part| !self.has_lost_device(self.tickets.at(at), part.key.as_bytes()));
        taints.skipped_locks = skipped;
        self.tickets
            .update(at, |ticket| ticket.taints = Some(taints));
        has_open_lock
    }

    /// Whether some claim could wait for this one at its old turn. If each of many returning claims began
    /// a search, that would take far longer than the review.
    fn may_deadlock_at_old_turn(&self, ticket: &Ticket) -> bool {
        if ticket.is_passed_over() || ticket.can_switch_locks() {
            return false; // the former is searched when its client returns
        }
        let session = ticket.session().map(|at| self.sessions.at(at));
        let has_more = session.is_some_and(|session| {
            session.grants.is_some() || self.tickets.in_session(session).nth(1).is_some()
        });
        let turn = ticket.queue_key_when_connected();
        has_more
            || self
                .claimed_locks(ticket)
                .any(|claimed| self.overtakes_active_claim(turn, claimed))
    }

    /// Begins a review after the taints of a lock or a prefix have changed.
    pub(in crate::machine) fn begin_taint_review(&mut self, zone: ZoneId) {
        if let Some(running) = self.taint_reviews.get_mut(&zone) {
            running.needs_rerun = true;
        } else if self.level >= Level::VERSION_0_3 {
            self.taint_reviews.insert(zone, TaintReview::default());
            self.budget.allow_at_least_one_lock();
            self.continue_taint_review(zone);
        }
    }

    /// Like [`Self::begin_taint_review`], in the middle of another change.
    pub(in crate::machine) fn schedule_taint_review(&mut self, zone: ZoneId) {
        if let Some(running) = self.taint_reviews.get_mut(&zone) {
            running.needs_rerun |= running.last_checked > TicketId::default();
        } else {
            self.taint_reviews.insert(zone, TaintReview::default());
            self.defer_work(DeferredTask::TaintReview(zone));
        }
    }

    /// Adds the claims that name one lock to the zone's review. Returns whether that review is new: the caller must
    /// then continue it, or put it into the work list.
    #[must_use]
    pub(in crate::machine) fn select_claims_of_lock(&mut self, zone: ZoneId, key: &[u8]) -> bool {
        let lock = self.locks.get(zone, key).into_iter();
        let queued = lock
            .flat_map(|lock| self.waiters_of_lock(lock))
            .map(|(ticket, _)| ticket.id);
        let claims = queued.chain(self.tickets.unqueued().of_lock(zone, key));
        let claims = Vec::from_iter(claims.take(SELECTED_CLAIMS_MAX + 1));
        if claims.is_empty() {
            return false;
        }
        let is_new = !self.taint_reviews.contains_key(&zone);
        let review = self.taint_reviews.entry(zone).or_insert(TaintReview {
            last_checked: NO_PASS,
            ..TaintReview::default()
        });
        match review.selected.len() + claims.len() > SELECTED_CLAIMS_MAX {
            true => review.needs_rerun |= review.last_checked > TicketId::default(),
            false => review.selected.extend(claims),
        }
        is_new
    }

    /// The zones in which claims of changed devices are left to be reviewed.
    pub(in crate::machine) fn zones_with_selected_claims(&self) -> impl Iterator<Item = ZoneId> {
        let reviews = self.taint_reviews.iter();
        reviews
            .filter(|(_, review)| !review.selected.is_empty())
            .map(|(zone, _)| *zone)
    }

    /// Visits as many claims as the entry's budget allows.
    pub(in crate::machine) fn continue_taint_review(&mut self, zone: ZoneId) {
        let is_finished = loop {
            let Some(review) = self.taint_reviews.get_mut(&zone) else {
                return;
            };
            let selected = review.selected.first().copied();
            let later = || {
                self.tickets
                    .iter_from(zone, Excluded(&review.last_checked))
                    .next()
            };
            let next = match selected {
                Some(id) => self.tickets.find(zone, &id),
                None => later().map(|(at, _)| at),
            };
            match next {
                None if selected.is_some() => _ = review.selected.pop_first(),
                None if review.needs_rerun => *review = TaintReview::default(),
                None => break true,
                Some(_) if self.budget.is_used_up() => break false,
                Some(at) => {
                    if review.selected.pop_first().is_none() {
                        review.last_checked = self.tickets.at(at).id;
                    }
                    self.review_ticket_taints(at);
                }
            }
        };
        if is_finished {
            self.taint_reviews.remove(&zone);
        }
        self.budget.allow_at_least_one_lock();
        self.serve_marked_locks(false);
        if !is_finished {
            // If that one key were left, the entry would go on with this review.
            self.spend_lock_budget(1);
            self.defer_work(DeferredTask::TaintReview(zone));
        }
    }

    fn review_ticket_taints(&mut self, at: Ref<Ticket>) {
        let ticket = self.tickets.at(at);
        let taints = ticket.taints.as_ref();
        let skipped = taints.map_or(0, |taints| taints.skipped_locks.len());
        let is_for_pool = ticket.pool_class().is_some();
        self.spend_lock_budget(self.requested_lock_keys(ticket).count() + skipped);
        self.apply_taints_to_ticket(at);
        if is_for_pool
            && self
                .tickets
                .try_at(at)
                .is_some_and(Ticket::lacks_usable_locks)
            && self.replace_lost_devices(at)
        {
            self.apply_taints_to_ticket(at);
        }
    }
}
