//! Locks, and the grants that hold them.

use crate::base::collections::circular_list::RingLinks;
use crate::base::collections::record_table::Ref;
use crate::base::feature_level::Level;
use crate::base::ids::{Fence, ZoneId};
use crate::base::limits::{BLOCKERS_SHOWN_MAX, BLOCKERS_SOUGHT_MAX, HOLDER_BYTES_MAX};
use crate::base::time::ClusterTime;
use crate::machine::Machine;
use crate::machine::store::holders_by_mode::PackedMode;
use crate::machine::store::records::{
    Expiry, Grant, GrantDelivery, GrantOptions, GrantState, Hold, KeyedRequest, Lease, Lock,
    Session, Ticket, TicketAction,
};
use crate::machine::store::wait_queue_order::QueueKey;
use crate::protocol::answer::{self, Blocker, Refusal};
use crate::protocol::command::{CommandId, Lifetime, Mode};
use crate::protocol::key::{Key, is_limit_counter};
use crate::protocol::lock_event::LockEventKind;
use crate::protocol::lock_set::{LockSet, Part};
use alloc::boxed::Box;
use alloc::vec::Vec;
use bytes::Bytes;
use core::time::Duration;

/// The properties of a new grant, except its keys.
pub(in crate::machine) struct GrantTerms {
    pub(in crate::machine) zone: ZoneId,
    pub(in crate::machine) options: GrantOptions,
    /// When a lease ends. `None` starts its ttl at once.
    pub(in crate::machine) deadline: Option<ClusterTime>,
    /// The session of the request, if any.
    pub(in crate::machine) session: Option<Ref<Session>>,
    pub(in crate::machine) request: Option<Ref<KeyedRequest>>,
    /// The requests that are answered with a static grant, if its client can ask again.
    pub(in crate::machine) answered: Vec<CommandId>,
    /// Whether the locks were already offered to the claim, or held by it. It then keeps its
    /// permits even if the lock's capacity was reduced since.
    pub(in crate::machine) is_reserved: bool,
}

/// One lock of a claim, with the requested mode.
#[derive(Clone, Copy, Debug)]
pub(in crate::machine) struct ClaimedLock {
    pub(in crate::machine) lock: Ref<Lock>,
    pub(in crate::machine) packed_mode: PackedMode,
    /// The mode of the grant that this claim replaces, in a conversion or a transfer.
    pub(in crate::machine) held_mode: Option<PackedMode>,
}

impl ClaimedLock {
    /// A lock that a claim does not hold yet.
    pub(in crate::machine) fn new(lock: Ref<Lock>, mode: Mode) -> Self {
        Self {
            lock,
            packed_mode: PackedMode::from_mode(mode),
            held_mode: None,
        }
    }
}

impl Machine {
    /// The grant with this fence, if it has this key. It may be expired.
    pub(in crate::machine) fn find_grant(
        &self,
        zone: ZoneId,
        key: &[u8],
        fence: Fence,
    ) -> Option<Ref<Grant>> {
        let at = self.grant_by_fence(zone, fence)?;
        let holds = self.grants.holds_of(self.grants.at(at));
        let mut keys = holds.map(|(_, hold)| &*self.locks.at(hold.lock).key);
        keys.any(|held| held == key).then_some(at)
    }

    /// Like [`Self::find_grant`], but only if the grant has not expired. Otherwise returns the refusal.
    pub(in crate::machine) fn require_live_grant(
        &self,
        zone: ZoneId,
        key: &Key,
        fence: Fence,
    ) -> Result<Ref<Grant>, Refusal> {
        let found = self.find_grant(zone, key.as_bytes(), fence);
        let alive = found.filter(|at| self.is_grant_alive(self.grants.at(*at)));
        alive.ok_or(Refusal::NotHeld)
    }

    /// The grant with this fence. It may be expired, but not lost.
    pub(in crate::machine) fn grant_by_fence(
        &self,
        zone: ZoneId,
        fence: Fence,
    ) -> Option<Ref<Grant>> {
        let found = self.grants.find(zone, &fence);
        found.filter(|at| !self.grants.at(*at).is_lost())
    }

    /// The grant with this fence, if it has neither expired nor been lost.
    pub(in crate::machine) fn live_grant_by_fence(
        &self,
        zone: ZoneId,
        fence: Fence,
    ) -> Option<Ref<Grant>> {
        let found = self.grant_by_fence(zone, fence);
        found.filter(|at| self.is_grant_alive(self.grants.at(*at)))
    }

    /// Whether the grant has not expired, or its lock delay if it was lost. Everything that asks
    /// for this uses this function, so it does not matter whether the record was already removed.
    pub(in crate::machine) fn is_grant_alive(&self, grant: &Grant) -> bool {
        let session = grant.session().map(|at| self.sessions.at(at));
        session.is_none_or(|session| session.ending.is_none())
            && self
                .grant_end_time(grant)
                .is_none_or(|end| end > self.stamp)
    }

    /// When the grant ends without any command. `None` if it has no end.
    pub(in crate::machine) fn grant_end_time(&self, grant: &Grant) -> Option<ClusterTime> {
        let session = grant.session().map(|at| self.sessions.at(at).deadline);
        if matches!(grant.expiry(), Some(Expiry::Static { until }) if *until == ClusterTime::MAX) {
            return None;
        }
        let deadline = grant.deadline().min(session.unwrap_or(ClusterTime::MAX));
        Some(self.grace.effective_deadline(deadline))
    }

    /// Assigns the next fence of a zone.
    pub(in crate::machine) fn next_fence(&mut self, zone: ZoneId) -> Fence {
        let zone_state = self.zones.entry(zone).or_default();
        zone_state.fence = zone_state.fence.next();
        zone_state.fence
    }

    /// Makes a grant of locks that are free for it. `claimed` is in the order of their keys.
    pub(in crate::machine) fn create_grant(
        &mut self,
        claimed: &[ClaimedLock],
        terms: GrantTerms,
    ) -> Ref<Grant> {
        let fence = self.next_fence(terms.zone);
        let at = self.grants.next_free_ref();
        let expiry = self.initial_expiry(&terms, at);
        let requests = terms.answered;
        let (names, owner_len) = Grant::pack_names(terms.options.holder, &terms.options.owner);
        let grant = Grant {
            fence,
            since: self.stamp,
            state: if requests.is_empty() {
                GrantState::Held(expiry)
            } else {
                GrantState::Answered(Box::new(GrantDelivery { expiry, requests }))
            },
            names,
            owner_len,
            has_arrival: false,
            zone: terms.zone,
            holds: None,
            request: terms.request,
            entered: terms.options.reentrant.into(),
            delay_ms: terms.options.delay_ms,
            user: terms.options.user,
        };
        let inserted = self.grants.insert(grant, &mut self.sessions);
        assert!(inserted == at, "a record has the name that was foretold");
        for (lock, packed_mode) in claimed
            .iter()
            .rev()
            .map(|claimed| (claimed.lock, claimed.packed_mode))
        {
            let is_its_own = terms.is_reserved && packed_mode.permits().is_some();
            assert!(
                is_its_own || self.can_lock_admit_mode(self.locks.at(lock), packed_mode, None),
                "no two incompatible grants exist"
            );
            self.grants
                .add_hold(at, lock, packed_mode, &mut self.locks, &self.queues);
            if packed_mode == PackedMode::EXCLUSIVE && self.metadata.has_devices() {
                self.metadata
                    .set_taken(terms.zone, &self.locks.at(lock).key, true);
            }
        }
        let user = terms.options.user;
        if user.is_some() {
            self.users
                .add_to_lock_count(user, self.grant_quota_count(at));
        }
        self.begin_item_attempt(at);
        self.record_grant_event(at, LockEventKind::Granted);
        if let Some(value) = terms.options.value {
            self.write_claim_value(at, value);
        }
        at
    }

    fn initial_expiry(&self, terms: &GrantTerms, at: Ref<Grant>) -> Expiry {
        match (terms.options.lifetime, terms.session) {
            (Lifetime::Lease { ttl_ms }, _) => Expiry::Lease(Lease {
                deadline: terms
                    .deadline
                    .unwrap_or_else(|| self.stamp.plus(Duration::from_millis(ttl_ms))),
                ttl_ms: u32::try_from(ttl_ms).unwrap_or(u32::MAX),
                renewal: (self.level >= Level::SENDER_TIME).then_some(0),
            }),
            (Lifetime::Static, _) => Expiry::Static {
                until: terms.deadline.unwrap_or(ClusterTime::MAX),
            },
            (Lifetime::Fixed { ms }, _) => Expiry::Static {
                until: self.stamp.plus(Duration::from_millis(ms)),
            },
            (Lifetime::Session, Some(session)) => Expiry::Session {
                session,
                links: RingLinks::unlinked(at),
            },
            (Lifetime::Session, None) => panic!("a session lock is asked for by its session"),
        }
    }

    /// Ends a grant and its conversion, and marks its locks for [`Self::serve_marked_locks`], which
    /// the caller must then call.
    pub(in crate::machine) fn end_grant(&mut self, at: Ref<Grant>) {
        self.return_item_to_channel(at, false);
        self.reopen_groups_of_grant(at);
        self.detach_grant_from_holder(at);
        let user = self.grants.at(at).user;
        if user.is_some() {
            self.return_user_quota(user, self.grant_quota_count(at));
        }
        if self.metadata.has_devices() {
            self.index_freed_devices(at);
        }
        let freed = |lock| self.marked_locks.push_back(lock);
        self.grants.remove(at, &mut self.locks, freed);
    }

    /// Takes a grant from its holder, although its locks are not free yet. Its conversion ends.
    pub(in crate::machine) fn detach_grant_from_holder(&mut self, at: Ref<Grant>) {
        self.on_lease_changing(at);
        if let Some(ticket) = self.tickets.conversion_of(at) {
            self.refuse_ticket(ticket, Refusal::NotHeld);
        }
        self.grants.remove_from_session(at, &mut self.sessions);
        self.on_owner_leaving_grant(at);
        self.grants.remove_owner(at, &self.locks);
        if let Some(request) = self.grants.at(at).request {
            self.start_request_expiry(request);
        }
    }

    /// Subtracts the keys of a claim from what this entry may still do.
    pub(in crate::machine) const fn spend_lock_budget(&mut self, keys: usize) {
        self.budget.spend_on_locks(keys);
    }

    /// Serves the queues of all marked locks, whose holders or waiters have changed. Each claim
    /// that is first in all of its queues and fits is served, until there is none. If
    /// `dead_are_free`, removing expired claims does not use up the entry's room.
    pub(in crate::machine) fn serve_marked_locks(&mut self, dead_are_free: bool) {
        while let Some(lock_at) = self.marked_locks.pop_front() {
            // The lock may have been removed since. If another one has its slot, that is served
            // without need.
            if self.locks.try_at(lock_at).is_none() {
                continue;
            }
            let marked_count = self.marked_locks.len();
            let cost = self.dispatch_device(lock_at);
            if let Some(queue) = self.locks.at(lock_at).queue {
                self.serve_queue(queue, dead_are_free);
            }
            self.spend_lock_budget(cost);
            self.searches.is_resumed = false;
            if self.marked_locks.len() > marked_count
                && self.has_pool_claims(self.locks.at(lock_at).zone)
            {
                // Its last claim may have left, and without its record it would find no other one.
                self.marked_locks.push_back(lock_at);
            } else if self.workers.is_empty() {
                self.locks.remove_if_unused(lock_at, &mut self.queues);
            } else {
                self.prune_lock_and_mark_workers(lock_at);
            }
        }
    }

    /// Some of the holders that block a claim, except the grant that it converts. Locks that the
    /// claim could get at once are left out. A claim for a pool that keeps one idle follows, without a fence.
    pub(in crate::machine) fn blocking_holders(
        &self,
        queue_key: QueueKey,
        converts: Option<Ref<Grant>>,
        claimed: impl Iterator<Item = ClaimedLock>,
    ) -> Vec<Blocker> {
        let mut blockers: Vec<Blocker> = Vec::new();
        let held = claimed.filter(|claimed| !self.can_take_lock_now(queue_key, *claimed));
        let mut kept_for = None;
        let held = held.inspect(|blocker| {
            kept_for = kept_for
                .take()
                .or_else(|| self.pool_claim_as_blocker(blocker.lock))
        });
        let sought = held.flat_map(|claimed| self.grants.holders(self.locks.at(claimed.lock)));
        let others = sought.filter(|(_, hold)| Some(hold.grant) != converts);
        for (grant, hold) in others.take(BLOCKERS_SOUGHT_MAX) {
            let is_listed = blockers.iter().any(|other| other.fence == grant.fence);
            if blockers.len() < BLOCKERS_SHOWN_MAX && !is_listed && self.is_grant_alive(grant) {
                blockers.push(self.hold_as_blocker(grant, hold, self.stamp));
            }
        }
        blockers.extend(kept_for);
        blockers.truncate(BLOCKERS_SHOWN_MAX);
        blockers
    }

    /// A holder, or a former holder whose lock delay blocks others, as refusals show it.
    pub(in crate::machine) fn hold_as_blocker(
        &self,
        grant: &Grant,
        hold: &Hold,
        now: ClusterTime,
    ) -> Blocker {
        Blocker {
            delay_ms: self.lock_delay_left(grant, now).map(millis_rounded_down),
            ..self.holder_as_blocker(grant, hold.lock, hold.packed_mode)
        }
    }

    /// A grant that holds a lock in this mode, as refusals show it.
    pub(in crate::machine) fn holder_as_blocker(
        &self,
        grant: &Grant,
        lock: Ref<Lock>,
        mode: PackedMode,
    ) -> Blocker {
        Blocker {
            fence: grant.fence,
            ..self.waiter_as_blocker(self.holder_name(grant), lock, mode)
        }
    }

    /// A claim that waits for a lock in this mode, as refusals show it.
    pub(in crate::machine) fn waiter_as_blocker(
        &self,
        name: &[u8],
        lock: Ref<Lock>,
        mode: PackedMode,
    ) -> Blocker {
        Blocker {
            holder: Bytes::copy_from_slice(name),
            fence: Fence::default(),
            mode: self.locks.mode_of(self.locks.at(lock), mode),
            delay_ms: None,
        }
    }

    /// Whether no claim waits for this lock before `queue_key`, which belongs to a new or a waiting
    /// claim.
    pub(in crate::machine) fn is_first_in_queue(
        &self,
        queue_key: QueueKey,
        lock: Ref<Lock>,
    ) -> bool {
        let queue = self.queues.for_lock(self.locks.at(lock));
        let front = queue.and_then(|queue| self.queues.next_to_serve(queue));
        front.is_none_or(|front| queue_key <= self.queue_key_of_entry(front))
    }

    /// Whether a new or a waiting claim could get this lock at once.
    pub(in crate::machine) fn can_take_lock_now(
        &self,
        queue_key: QueueKey,
        claimed: ClaimedLock,
    ) -> bool {
        let lock = self.locks.at(claimed.lock);
        self.is_first_in_queue(queue_key, claimed.lock)
            && self.can_lock_admit_mode(lock, claimed.packed_mode, claimed.held_mode)
            && !self.is_kept_for_pool(lock.zone, &lock.key, queue_key)
    }

    /// The same for a lock that may have no record.
    pub(in crate::machine) fn can_take_found_lock(
        &self,
        zone: ZoneId,
        queue_key: QueueKey,
        part: &Part,
        found: Option<Ref<Lock>>,
    ) -> bool {
        match found {
            Some(lock) => self.can_take_lock_now(queue_key, ClaimedLock::new(lock, part.mode)),
            None => !self.is_kept_for_pool(zone, part.key.as_bytes(), queue_key),
        }
    }

    /// The holder's name to show.
    pub(in crate::machine) fn holder_name<'a>(&'a self, grant: &'a Grant) -> &'a [u8] {
        self.holder_or_session_name(grant.holder(), grant.session())
    }

    /// The waiting client's name to show.
    pub(in crate::machine) fn waiter_name<'a>(&'a self, ticket: &'a Ticket) -> &'a [u8] {
        match &ticket.action {
            TicketAction::Acquire(options) => {
                self.holder_or_session_name(&options.holder, ticket.session())
            }
            TicketAction::Convert(grant) => self.holder_name(self.grants.at(*grant)),
        }
    }

    pub(in crate::machine) fn holder_or_session_name<'a>(
        &'a self,
        holder: &'a [u8],
        session: Option<Ref<Session>>,
    ) -> &'a [u8] {
        let Some(session) = session.filter(|_| holder.is_empty()) else {
            return holder;
        };
        let identifier = &self.sessions.at(session).identifier;
        identifier.get(..HOLDER_BYTES_MAX).unwrap_or(identifier)
    }

    /// The locks of a grant, with their modes, without the counters of limits.
    pub(in crate::machine) fn held_lock_set(&self, at: Ref<Grant>) -> LockSet {
        let held = self.grants.holds_of(self.grants.at(at));
        let held = held.filter(|(_, hold)| !is_limit_counter(&self.locks.at(hold.lock).key));
        LockSet::from_sorted(
            held.map(|(_, hold)| self.locks.to_lock_part(hold.lock, hold.packed_mode)),
        )
    }

    /// A grant as its holder is told about it.
    pub(in crate::machine) fn describe_grant(
        &self,
        at: Ref<Grant>,
        parts: LockSet,
        replayed: bool,
    ) -> answer::Grant {
        let grant = self.grants.at(at);
        answer::Grant {
            zone: grant.zone,
            parts,
            fence: grant.fence,
            life: grant.lifetime(),
            session: grant.session().map(|session| self.sessions.at(session).id),
            holder: Bytes::copy_from_slice(self.holder_name(grant)),
            remaining_ms: self
                .grant_end_time(grant)
                .map(|end| millis_rounded_down(end.since(self.stamp))),
            replayed,
            entered: grant.entered.into(),
            delay_ms: grant.delay_ms.into(),
        }
    }
}

/// Whole milliseconds, rounded down, so that a client relies on a lock for too short rather than
/// too long.
pub(in crate::machine) fn millis_rounded_down(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}
