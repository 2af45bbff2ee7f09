//! Indirect claims: the server finds their locks. A claim for limits gets the counters of the limits
//! that apply to its pairs, and a worker gets a ready channel with the counters of that.
//!
//! The locks are found again at each look, because limits and channels change while a claim waits.
//! It waits in one queue only: that of the first lock that it cannot get, or that of the workers. So
//! it holds back no claim elsewhere, and one full limit does not stop the claims of others. It joins
//! the other queues, at the position of its arrival, only when it is first in all of them and fits.
//!
//! The price is that a claim for two busy limits waits until both have room at the same time. It is
//! never refused as a deadlock, like other claims for permits.
//!
//! Clients do not learn the counters of a grant. Its token depends on the locks that they named, or
//! on the channel.

use super::dry_run::DryRun;
use crate::base::collections::record_table::Ref;
use crate::base::feature_level::Level;
use crate::base::ids::ZoneId;
use crate::config::Access;
use crate::machine::delivery::request_dedup::RequestSource;
use crate::machine::limit::Limit;
use crate::machine::lock::grant::ClaimedLock;
use crate::machine::store::RoundRobinTurn;
use crate::machine::store::records::{
    Lock, QueueEntry, RequestOutcome, Ticket, TicketAction, WaitQueue,
};
use crate::machine::store::wait_queue_order::QueueKey;
use crate::machine::work_queue::{ChannelSearch, SearchUnfinished};
use crate::machine::{LogPosition, Machine};
use crate::protocol::answer::{Answer, Event, Refusal, Table as QuotaTable};
use crate::protocol::command::{Acquire, Command, Mode};
use crate::protocol::key::{
    KeyKind, LIMIT_NAME, TOLERATES_NAME, Value, is_limit_counter, reserved_pair_text,
};
use crate::protocol::lock_set::{LockSet, Part};
use alloc::borrow::Cow;
use alloc::boxed::Box;
use alloc::vec::Vec;

/// The locks of an indirect claim, as things are.
#[derive(Debug)]
pub(in crate::machine) enum ResolvedLocks {
    /// The claim can get all of its locks.
    Free {
        /// The locks, in the order of keys.
        parts: Vec<Part>,
        /// The channel after which the round robin continues, if a worker asked for that order.
        turn: Option<RoundRobinTurn>,
    },
    /// The claim has to wait for this one.
    Blocked(Part),
}

impl ResolvedLocks {
    pub(in crate::machine) fn from_free_parts(
        mut parts: Vec<Part>,
        turn: Option<RoundRobinTurn>,
    ) -> Self {
        parts.sort_unstable_by(|a, b| a.key.cmp(&b.key));
        Self::Free { parts, turn }
    }
}

impl Acquire {
    /// The locks of an indirect claim. A worker's key gets the taints that it tolerates.
    pub(in crate::machine) fn requested_locks(&self) -> Cow<'_, LockSet> {
        if !self.tolerates.is_empty() && self.parts.is_for_item() {
            let Part { key, mode } = self.parts.first();
            let taints = Value::Bytes(self.tolerates.as_bytes().into());
            if let Ok(key) = key.with_pair(TOLERATES_NAME, taints) {
                return Cow::Owned(LockSet::one(key, *mode));
            }
        }
        Cow::Borrowed(&self.parts)
    }
}

impl Machine {
    /// Whether a claim could get this lock at once. The maximum of a counter is that in `part`: the
    /// lock learns of a change only when a claim joins it.
    pub(in crate::machine) fn can_take_part_now(
        &self,
        zone: ZoneId,
        queue_key: QueueKey,
        part: &Part,
    ) -> bool {
        let found = self.locks.find(zone, part.key.as_bytes());
        let (_, n, capacity) = part.mode.to_hash_fields();
        match found.filter(|at| self.queues.is_held_or_awaited(self.locks.at(*at))) {
            None => n <= capacity && !self.is_kept_for_pool(zone, part.key.as_bytes(), queue_key),
            Some(at) if is_limit_counter(part.key.as_bytes()) => {
                self.locks.permits_taken(at) + u64::from(n) <= u64::from(capacity)
                    && self.is_first_in_queue(queue_key, at)
            }
            Some(at) => self.can_take_lock_now(queue_key, ClaimedLock::new(at, part.mode)),
        }
    }

    /// Finds the locks of an indirect claim. It keeps waiting for the lock `stands` while that stops
    /// it. The refusal is `Outdated` if the search for a channel is unfinished.
    pub(in crate::machine) fn resolve_indirect_locks(
        &self,
        zone: ZoneId,
        requested: &LockSet,
        queue_key: QueueKey,
        stands: Option<&[u8]>,
        search: &mut ChannelSearch,
    ) -> Result<ResolvedLocks, Refusal> {
        let own = requested.last();
        let permits = (own.mode == Mode::Shared).then(|| own.key.limit_permits());
        let Some(n) = permits.flatten() else {
            let is_next = self.can_take_part_now(zone, queue_key, own);
            let found = is_next.then(|| self.find_next_channel(zone, &own.key, queue_key, search));
            let found = found
                .transpose()
                .map_err(|SearchUnfinished| Refusal::Outdated)?;
            return Ok(found
                .flatten()
                .unwrap_or_else(|| ResolvedLocks::Blocked(own.clone())));
        };
        let mut parts = self.applicable_counters(zone, own.key.as_bytes(), n)?;
        // A claim for more than the maximum would hold back all others for ever.
        if let Some(small) = parts.iter().find(|part| n > part.mode.to_hash_fields().2) {
            return Err(self.limit_full_refusal(zone, queue_key, small));
        }
        for part in requested.iter() {
            let mut part = part.clone();
            if let Some(lock) = self.locks.find(zone, part.key.as_bytes()) {
                if stands.is_some() {
                    part.mode = self.mode_with_current_capacity(lock, part.mode);
                }
                self.check_sharing_kind(lock, part.mode)?;
            }
            parts.push(part);
        }
        let is_blocked = |part: &&Part| !self.can_take_part_now(zone, queue_key, part);
        let present = parts
            .iter()
            .find(|part| Some(part.key.as_bytes()) == stands);
        let blocked = present.filter(is_blocked);
        Ok(match blocked.or_else(|| parts.iter().find(is_blocked)) {
            Some(part) => ResolvedLocks::Blocked(part.clone()),
            None => ResolvedLocks::from_free_parts(parts, None),
        })
    }

    /// The mode of a waiting claim with the present capacity of its lock, if its permits fit that.
    fn mode_with_current_capacity(&self, lock: Ref<Lock>, mode: Mode) -> Mode {
        let lock = self.locks.at(lock);
        let capacity = self.locks.capacity(lock);
        match (
            mode,
            capacity.filter(|_| self.queues.is_held_or_awaited(lock)),
        ) {
            (Mode::Permits { n, .. }, Some(capacity)) if n <= capacity => {
                Mode::Permits { n, capacity }
            }
            _ => mode,
        }
    }

    /// Decides whether a new indirect claim is served at once, waits, or is refused.
    pub(in crate::machine) fn plan_indirect_claim(
        &self,
        command: &Command,
        acquire: &Acquire,
        requested: &LockSet,
        queue_key: QueueKey,
        search: &mut ChannelSearch,
    ) -> Result<ResolvedLocks, Refusal> {
        let zone = command.zone;
        if self.shared.access(zone) != Access::Open {
            return Err(self.closed_zone_refusal(zone));
        }
        self.check_taints(zone, &acquire.parts, &acquire.tolerates)?;
        self.check_owner_holds_none(
            zone,
            &command.principal,
            acquire.owner.as_deref(),
            &acquire.parts,
        )?;
        self.check_required_limits_apply(zone, acquire)?;
        let resolved = self.resolve_indirect_locks(zone, requested, queue_key, None, search)?;
        self.check_indirect_claim_fits(command, acquire, queue_key, resolved)
    }

    /// Refuses a new claim that would exceed a quota with these locks, or that would have to wait and
    /// may not.
    fn check_indirect_claim_fits(
        &self,
        command: &Command,
        acquire: &Acquire,
        queue_key: QueueKey,
        resolved: ResolvedLocks,
    ) -> Result<ResolvedLocks, Refusal> {
        let zone = command.zone;
        let exceeded = match &resolved {
            ResolvedLocks::Free { parts, .. } => self.exceeded_zone_limit(zone, parts.len(), true),
            ResolvedLocks::Blocked(part) if acquire.wait_ms == 0 => {
                let first = self.refusal_for_blocking_lock(zone, queue_key, part);
                return Err(self.refusal_with_latest_retry(zone, queue_key, &acquire.parts, first));
            }
            ResolvedLocks::Blocked(part) => {
                let is_new = part.key.kind() == KeyKind::Workers
                    && self.locks.find(zone, part.key.as_bytes()).is_none();
                let is_full =
                    is_new && self.workers.distinct_request_count_in(zone) >= self.limits.selectors;
                let too_many = is_full.then_some(QuotaTable::Selectors);
                too_many.or_else(|| self.exceeded_zone_limit(zone, 1, false))
            }
        };
        exceeded.map_or(Ok(()), |quota| Err(Refusal::Quota { what: quota }))?;
        if let Some(allowance) = self.user_allowance(zone, &command.principal) {
            allowance.check_lock_quota(&acquire.parts, acquire.quota_lock_count())?;
        }
        Ok(resolved)
    }

    pub(in crate::machine) fn grant_or_queue_indirect_claim(
        &mut self,
        origin: LogPosition,
        command: &Command,
        acquire: &Acquire,
        from: RequestSource,
    ) -> Result<(Answer, Option<RequestOutcome>), Refusal> {
        let zone = command.zone;
        let requested = acquire.requested_locks();
        let queue_key = QueueKey::for_claim(self.stamp, acquire.priority, origin.ticket_id());
        let (plan, passed) =
            self.run_channel_search(zone, &requested.last().key, |machine, search| {
                machine.plan_indirect_claim(command, acquire, &requested, queue_key, search)
            });
        self.budget.spend_search_visits(passed);
        let resolved = match self.check_against_deferred_claims(
            zone,
            &requested.last().key,
            queue_key,
            plan,
        ) {
            // Proposed again in each entry, it would time out before a long search ends.
            Err(Refusal::Outdated) if self.can_search_while_waiting(acquire) => {
                let workers = ResolvedLocks::Blocked(requested.last().clone());
                let fits = self.check_indirect_claim_fits(command, acquire, queue_key, workers);
                // Without room to wait, it may still find an item.
                let resolved = fits.map_err(|_| Refusal::Outdated)?;
                let queued = self.execute_indirect_plan(origin, command, acquire, from, resolved);
                let lock = self.locks.get(zone, requested.last().key.as_bytes());
                if let Some(queue) = lock.and_then(|lock| lock.queue) {
                    self.postpone_queue(zone, queue);
                }
                return Ok(queued);
            }
            resolved => resolved?,
        };
        Ok(self.execute_indirect_plan(origin, command, acquire, from, resolved))
    }

    /// Whether a new claim joins the waiting workers although its search is unfinished.
    fn can_search_while_waiting(&self, acquire: &Acquire) -> bool {
        self.level >= Level::VERSION_0_3 && acquire.wait_ms > 0 && acquire.parts.is_for_item()
    }

    fn execute_indirect_plan(
        &mut self,
        origin: LogPosition,
        command: &Command,
        acquire: &Acquire,
        from: RequestSource,
        resolved: ResolvedLocks,
    ) -> (Answer, Option<RequestOutcome>) {
        let zone = command.zone;
        let holder = self.holder_name_to_store(command, acquire, from.session());
        let mut options = self.grant_options_for(command, acquire, holder);
        match resolved {
            ResolvedLocks::Free { parts, turn } => {
                turn.iter()
                    .for_each(|turn| self.items.advance_round_robin(zone, turn));
                let mut claimed = self.ensure_lock_records(zone, &parts);
                self.charge_rate_limits(zone, &options.holder, &mut claimed);
                let grant = self.grant_without_waiting(&claimed, options, command, from);
                self.granted_answer(grant, client_visible_locks(parts))
            }
            ResolvedLocks::Blocked(part) => {
                let claimed = self.ensure_lock_records(zone, &[part]);
                let requested = acquire.requested_locks();
                options.requested = Some(Box::new(LockSet::from_sorted(
                    requested.iter().map(Part::copied),
                )));
                let action = TicketAction::Acquire(options);
                self.enqueue_claim(
                    &claimed,
                    origin.ticket_id(),
                    zone,
                    acquire.wait_ms,
                    action,
                    from,
                )
            }
        }
    }

    /// What would become of a new indirect claim. The refusal is `Outdated` if the search is unfinished.
    pub(in crate::machine) fn dry_run_indirect_claim(
        &self,
        command: &Command,
        acquire: &Acquire,
        queue_key: QueueKey,
        mut search: ChannelSearch,
    ) -> Result<DryRun, Refusal> {
        let requested = acquire.requested_locks();
        let resolved =
            self.plan_indirect_claim(command, acquire, &requested, queue_key, &mut search);
        Ok(match resolved? {
            ResolvedLocks::Free { parts, .. } => DryRun::Get(client_visible_locks(parts)),
            ResolvedLocks::Blocked(part) => {
                let lock = self.locks.find(command.zone, part.key.as_bytes());
                let claimed = lock.map(|lock| ClaimedLock::new(lock, part.mode));
                DryRun::Wait {
                    position: self.predict_queue_position(queue_key, claimed.as_slice(), false),
                    by: self
                        .refusal_for_blocking_lock(command.zone, queue_key, &part)
                        .into_holders(),
                }
            }
        })
    }

    /// The refusal of an indirect claim that does not wait for this lock any longer.
    pub(in crate::machine) fn refusal_for_blocking_lock(
        &self,
        zone: ZoneId,
        queue_key: QueueKey,
        part: &Part,
    ) -> Refusal {
        match part.key.kind() {
            KeyKind::Workers => Refusal::NoItem,
            KeyKind::Counter => self.limit_full_refusal(zone, queue_key, part),
            KeyKind::Plain | KeyKind::Channel | KeyKind::Limited => {
                let lock = self.locks.find(zone, part.key.as_bytes());
                let claimed = lock.map(|lock| ClaimedLock::new(lock, part.mode));
                let by = self.blocking_holders(queue_key, None, claimed.into_iter());
                Refusal::Held { by }
            }
        }
    }

    /// The locks that an indirect claim gets or waits for. Each gets a record if it has none.
    pub(in crate::machine) fn ensure_lock_records(
        &mut self,
        zone: ZoneId,
        parts: &[Part],
    ) -> Vec<ClaimedLock> {
        let claimed = parts.iter().map(|part| {
            let found = self.locks.find(zone, part.key.as_bytes());
            if found.is_none() && part.mode == Mode::Exclusive {
                self.workers.insert(zone, part.key.as_bytes());
            }
            let lock = self.ensure_lock_record(zone, found, part);
            if let Mode::Permits { capacity, .. } = part.mode
                && found.is_some()
                && is_limit_counter(part.key.as_bytes())
            {
                self.locks.set_capacity(lock, capacity);
            }
            ClaimedLock::new(lock, part.mode)
        });
        claimed.collect()
    }

    /// The locks of a waiting indirect claim, as things are.
    pub(in crate::machine) fn resolve_ticket_locks(
        &self,
        ticket: &Ticket,
        requested: &LockSet,
        search: &mut ChannelSearch,
    ) -> Result<ResolvedLocks, Refusal> {
        let stands = self.claimed_locks(ticket).next();
        let stands = stands.map(|claimed| &*self.locks.at(claimed.lock).key);
        self.resolve_indirect_locks(ticket.zone, requested, ticket.queue_key(), stands, search)
    }

    /// The locks of an indirect claim that is first in its queue. `None` if that is left to a later entry.
    fn resolve_first_waiter_locks(
        &mut self,
        queue: Ref<WaitQueue>,
        at: Ref<Ticket>,
        requested: &LockSet,
    ) -> Option<Result<ResolvedLocks, Refusal>> {
        // An unfinished search uses none of the entry's keys, which are also for what is due.
        let may_resume = requested.is_for_item() && self.has_search_cache();
        let is_left = if may_resume {
            self.queues.at(queue).is_deferred
        } else {
            // Each command may serve one claim, but not each may search a whole queue.
            let may_search = !requested.is_for_item() || self.budget.has_channel_steps_left();
            !self.try_spend_budget_on_ticket(at, false) || !may_search
        };
        if is_left {
            self.defer_serving_queue(queue);
            return None;
        }
        let zone = self.tickets.at(at).zone;
        let (resolved, passed) =
            self.run_channel_search(zone, &requested.last().key, |machine, search| {
                machine.resolve_ticket_locks(machine.tickets.at(at), requested, search)
            });
        self.budget.spend_channel_steps(passed);
        if matches!(resolved, Err(Refusal::Outdated)) {
            self.postpone_queue(zone, queue);
            None
        } else if may_resume && !self.try_spend_budget_on_ticket(at, false) {
            self.defer_serving_queue(queue);
            None
        } else {
            Some(resolved)
        }
    }

    /// Serves an indirect claim that is first in its queue, or moves it to the queue of another lock.
    /// [`Self::serve_marked_locks`] calls this, and the locks are marked for it.
    pub(in crate::machine) fn serve_indirect_claim(
        &mut self,
        queue: Ref<WaitQueue>,
        at: Ref<Ticket>,
        requested: &LockSet,
    ) {
        let zone = self.tickets.at(at).zone;
        let turn = self.tickets.at(at).queue_key();
        let lock = self.queues.at(queue).lock;
        self.serve_or_requeue_claim(queue, at, requested);
        // The next claim goes before the marked workers, which would skip the channels of its counter.
        let has_workers =
            self.has_search_cache() && self.workers.distinct_request_count_in(zone) > 0;
        if has_workers
            && !requested.is_for_item()
            && self.first_waiter_queue_key(lock) != Some(turn)
        {
            self.marked_locks.push_front(lock);
        }
    }

    fn serve_or_requeue_claim(
        &mut self,
        queue: Ref<WaitQueue>,
        at: Ref<Ticket>,
        requested: &LockSet,
    ) {
        let zone = self.tickets.at(at).zone;
        let queue_key = self.tickets.at(at).queue_key();
        let Some(resolved) = self.resolve_first_waiter_locks(queue, at, requested) else {
            return;
        };
        let (parts, turn) = match resolved {
            Ok(ResolvedLocks::Free { parts, turn }) => (parts, turn),
            Ok(ResolvedLocks::Blocked(part)) => return self.requeue_at_locks(at, &[part]),
            Err(refusal) => return self.refuse_ticket(at, refusal),
        };
        if self.shared.access(zone) == Access::Frozen {
            return self.refuse_ticket(at, self.closed_zone_refusal(zone));
        }
        let locks = parts.iter().filter_map(|part| {
            let lock = self.locks.find(zone, part.key.as_bytes())?;
            Some(ClaimedLock::new(lock, part.mode))
        });
        if let Some(earlier) = self.find_earlier_returning_claim(self.tickets.at(at), locks) {
            self.spend_lock_budget(self.claimed_lock_count(earlier));
            return self.bring_back_before_serving(earlier, queue);
        }
        match self.find_earlier_worker(zone, queue_key, &parts) {
            Ok(Some(workers)) => {
                self.marked_locks.push_front(self.queues.at(queue).lock);
                return self.marked_locks.push_front(workers);
            }
            Ok(None) => {}
            Err(SearchUnfinished) => return self.postpone_queue(zone, queue),
        }
        // The claim counts as one lock already.
        let exceeded =
            (parts.len() > 1).then(|| self.exceeded_zone_limit(zone, parts.len() - 1, true));
        if let Some(quota) = exceeded.flatten() {
            return self.refuse_ticket(at, Refusal::Quota { what: quota });
        }
        let needs_no_offer = self.can_skip_offer(at);
        if needs_no_offer || self.pass_over_unless_present(at) {
            self.spend_lock_budget(parts.len() - 1);
            turn.iter()
                .for_each(|turn| self.items.advance_round_robin(zone, turn));
            self.requeue_at_locks(at, &parts);
            if needs_no_offer {
                self.grant_ticket(at);
            } else {
                self.offer_locks(at);
                let ticket = self.tickets.at(at).id;
                self.events.push(Event::Offered { ticket });
            }
        }
    }

    /// Whether a limit was lowered or added since a claim was offered its locks, and has no room for it.
    pub(in crate::machine) fn is_offer_beyond_limits(&self, ticket: &Ticket) -> bool {
        let own = ticket.requested_locks().and_then(LockSet::indirect);
        let Some(own) = own.filter(|_| self.level >= Level::VERSION_0_3) else {
            return false;
        };
        let offered: Vec<Ref<Lock>> = self
            .claimed_locks(ticket)
            .map(|claimed| claimed.lock)
            .collect();
        let mut keys = offered.iter().map(|at| &*self.locks.at(*at).key);
        let channel = keys.find(|key| KeyKind::of(key) == KeyKind::Channel);
        let pairs = channel.unwrap_or(own.key.as_bytes());
        let permits = own.key.limit_permits().unwrap_or(1);
        let has_room = |counter: &Part| {
            let found = self.locks.find(ticket.zone, counter.key.as_bytes());
            let capacity = u64::from(counter.mode.to_hash_fields().2);
            found
                .is_some_and(|at| offered.contains(&at) && self.locks.permits_taken(at) <= capacity)
        };
        let counters = self.applicable_counters(ticket.zone, pairs, permits);
        !counters.is_ok_and(|all| all.iter().all(has_room))
    }

    /// Lets an indirect claim without an offer wait for these locks instead of its present ones. The
    /// caller must then call [`Self::serve_marked_locks`].
    fn requeue_at_locks(&mut self, at: Ref<Ticket>, parts: &[Part]) {
        let ticket = self.tickets.at(at);
        let zone = ticket.zone;
        let present = self.claimed_locks(ticket);
        let present = present.map(|claimed| &*self.locks.at(claimed.lock).key);
        if present.eq(parts.iter().map(|part| part.key.as_bytes())) {
            return drop(self.ensure_lock_records(zone, parts));
        }
        let mut next: Option<Ref<QueueEntry>> = ticket.entries;
        while let Some(entry) = next {
            next = self.remove_queue_entry(entry);
        }
        for claimed in self.ensure_lock_records(zone, parts).into_iter().rev() {
            next = Some(self.add_queue_entry(at, claimed, next));
        }
        self.tickets.update(at, |ticket| ticket.entries = next);
    }

    /// Lets a claim without an offer wait at its counter of a limit, unless it is about to be refused. The
    /// caller must then call [`Self::serve_marked_locks`].
    pub(in crate::machine) fn requeue_at_limit_counter(&mut self, at: Ref<Ticket>, limit: &Limit) {
        let own = self
            .tickets
            .at(at)
            .requested_locks()
            .and_then(LockSet::indirect);
        let counter = own.and_then(|own| {
            let n = own.key.limit_permits().filter(|n| *n <= limit.capacity())?;
            let counters = self
                .applicable_counters(limit.zone, own.key.as_bytes(), n)
                .ok()?;
            let is_of_limit =
                |part: &Part| reserved_pair_text(part.key.as_bytes(), LIMIT_NAME) == &*limit.name;
            counters.into_iter().find(is_of_limit)
        });
        let Some(counter) = counter else {
            return self.requeue_at_requested_pairs(at);
        };
        self.requeue_at_locks(at, core::slice::from_ref(&counter));
        let lock = self.locks.find(limit.zone, counter.key.as_bytes());
        self.marked_locks.extend(lock);
    }

    /// Takes an indirect claim without an offer out of its queues. It waits for its own pairs, where it
    /// holds back no other claim, until its locks are found again. The caller must then call
    /// [`Self::serve_marked_locks`].
    pub(in crate::machine) fn requeue_at_requested_pairs(&mut self, at: Ref<Ticket>) {
        let ticket = self.tickets.at(at);
        if let Some(own) = ticket
            .requested_locks()
            .and_then(LockSet::indirect)
            .cloned()
        {
            let zone = ticket.zone;
            self.requeue_at_locks(at, core::slice::from_ref(&own));
            let lock = self.locks.find(zone, own.key.as_bytes());
            self.marked_locks.extend(lock);
        }
    }
}

/// The locks of a grant that its client is told of.
fn client_visible_locks(parts: Vec<Part>) -> LockSet {
    LockSet::from_sorted(
        parts
            .into_iter()
            .filter(|part| !is_limit_counter(part.key.as_bytes())),
    )
}
