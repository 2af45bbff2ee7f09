//! Locks are brought up to date before a command is judged by them (rule 42).
//!
//! A grant or claim is no longer valid after its end, whether an entry has removed it or not. So
//! before a command is judged, its locks' expired holders, offers and waiting claims are removed,
//! and then the claims whose turn has come get the lock. The commands of one entry can remove only
//! a limited number, [`OVERDUE_BATCH_MAX`]. A command that is blocked by more of them changes
//! nothing: its server proposes it again, and the next entries continue the removal.
//!
//! [`OVERDUE_BATCH_MAX`]: crate::base::limits::OVERDUE_BATCH_MAX

use super::entry_work_budget::WorkBudget;
use crate::base::collections::record_table::Ref;
use crate::base::feature_level::Level;
use crate::base::ids::ZoneId;
use crate::base::limits::{
    DEADLOCK_SEARCHES_MAX, ENTRY_CHANNELS_MAX, ENTRY_VISITS_MAX, EXPIRY_BATCH_MAX,
};
use crate::machine::Machine;
use crate::machine::execute::dry_run::DryRun;
use crate::machine::store::records::{Grant, Lock, Ticket};
use crate::protocol::answer::Refusal;
use crate::protocol::command::{Acquire, Command, Convert, Force, Operation, RetryIdentity};
use crate::protocol::key::{Key, KeyKind};
use crate::protocol::lock_set::{LockSet, Part, PerLock};
use alloc::vec;
use alloc::vec::Vec;

/// How many live holders are skipped in search of expired ones, before a command is judged by the
/// lock.
const LIVE_SKIPPED_MAX: usize = 64;

impl Operation {
    /// Whether the command may need a long search: for a deadlock because it waits, for a channel or a
    /// device, or for the claims that a change of limits concerns.
    fn needs_costly_search(&self) -> bool {
        matches!(
            self,
            Self::Acquire(Acquire { wait_ms: 1.., .. } | Acquire { pool: Some(_), .. })
                | Self::Convert(Convert { wait_ms: 1.., .. })
                | Self::SetLimit { .. }
                | Self::SetRateLimit { .. }
                | Self::RemoveLimit { .. }
        ) || matches!(self, Self::Acquire(acquire) if acquire.parts.is_for_item())
    }

    /// The locks whose holders and waiting claims decide the command.
    fn deciding_lock_keys(&self) -> Vec<&Key> {
        if let Self::Acquire(Acquire { parts, .. }) | Self::Convert(Convert { parts, .. }) = self {
            parts.iter().map(|part| &part.key).collect()
        } else if let Self::Transfer { key, .. }
        | Self::Resize { key, .. }
        | Self::Force(Force { key, .. }) = self
        {
            vec![key]
        } else {
            vec![]
        }
    }
}

impl Machine {
    /// Brings the locks of a command up to date. Refuses the command if it would fail, and the
    /// reason may be expired holders, claims or sessions that this entry could not remove any more.
    pub(in crate::machine) fn expire_before_command(
        &mut self,
        command: &Command,
    ) -> Result<(), Refusal> {
        if self.level < Level::IN_TIME {
            return Ok(());
        }
        if !self.budget.has_search_visits_left() && command.operation.needs_costly_search() {
            return Err(Refusal::Outdated);
        }
        if !self.has_expiry_backlog_in(command.zone) {
            return Ok(());
        }
        if let (&Operation::Withdraw { claim }, _)
        | (&Operation::Acquire(_), RetryIdentity::Key(claim)) =
            (&command.operation, command.client)
        {
            self.end_abandoned_claim(command.zone, claim);
        }
        let mut keys = command.operation.deciding_lock_keys();
        let limited = keys.iter().find(|key| key.kind() == KeyKind::Limited);
        let counters = limited.and_then(|key| {
            self.applicable_counters(command.zone, key.as_bytes(), 1)
                .ok()
        });
        keys.extend(counters.iter().flatten().map(|counter| &counter.key));
        for key in &keys {
            if let Some(lock) = self.locks.find(command.zone, key.as_bytes())
                && self.has_expiry_backlog_in(command.zone)
            {
                self.remove_expired_claims_of_lock(lock);
            }
        }
        let has_blocker = |key: &&Key| {
            let lock = self.locks.find(command.zone, key.as_bytes());
            lock.is_some_and(|at| self.has_expired_blocker(self.locks.at(at)))
        };
        let is_blocked =
            || keys.iter().any(has_blocker) && is_refused_by_holders(&self.dry_run(command));
        if self.has_expiry_backlog_in(command.zone) && (self.is_over_quota(command) || is_blocked())
        {
            return Err(Refusal::Outdated);
        }
        Ok(())
    }

    /// Sets how much work one entry may do. At the first level, commands are limited only by their
    /// own bounds.
    pub(in crate::machine) fn reset_entry_budget(&mut self) {
        let is_bounded = self.level >= Level::IN_TIME;
        let bounded = |most| if is_bounded { most } else { usize::MAX };
        let limits = &self.limits;
        self.budget = WorkBudget::new(
            limits.expiry_batch,
            bounded(limits.overdue_batch),
            bounded(limits.deadlock_visits * DEADLOCK_SEARCHES_MAX),
        );
        if self.level >= Level::SENDER_TIME {
            let budget = self.budget;
            self.budget = budget.capped(EXPIRY_BATCH_MAX, ENTRY_VISITS_MAX, ENTRY_CHANNELS_MAX);
        }
    }

    /// Subtracts the visits of a deadlock search from those of the entry. `left` is what the search
    /// did not use.
    pub(in crate::machine) const fn spend_deadlock_visits(&mut self, left: usize) {
        let spent = self.limits.deadlock_visits.saturating_sub(left);
        self.budget.spend_search_visits(spent);
    }

    /// Brings a lock up to date by the rules of the first level: whenever a command looks at the
    /// lock, and without a limit. Returns the lock, which may have been removed with its expired
    /// holders.
    pub(in crate::machine) fn refresh_and_find_lock(
        &mut self,
        zone: ZoneId,
        key: &Key,
    ) -> Option<Ref<Lock>> {
        let lock = self.locks.find(zone, key.as_bytes())?;
        if self.level < Level::IN_TIME && self.has_expiry_backlog() {
            self.remove_expired_claims_of_lock(lock);
        }
        Some(lock)
    }

    /// The locks of a claim, after their expired claims were removed. `None` for a lock that is
    /// free and not waited for.
    pub(in crate::machine) fn refresh_and_find_locks(
        &mut self,
        zone: ZoneId,
        parts: &LockSet,
    ) -> PerLock<Option<Ref<Lock>>> {
        let settle = |part: &Part| self.refresh_and_find_lock(zone, &part.key);
        let mut found: PerLock<Option<Ref<Lock>>> = parts.iter().map(settle).collect();
        // Updating one lock may have removed the record of another.
        for at in &mut found {
            *at = at.filter(|at| self.locks.try_at(*at).is_some());
        }
        found
    }

    /// Uses up the entry's budget for a ticket that is served or ended. Returns false if nothing is
    /// left. An `overdue` ticket that blocks a command uses a budget of its own.
    pub(in crate::machine) fn try_spend_budget_on_ticket(
        &mut self,
        ticket: Ref<Ticket>,
        overdue: bool,
    ) -> bool {
        let keys = self.lock_count_to_serve(ticket);
        if overdue {
            let has_budget = self.budget.overdue_locks_left() > 0;
            self.budget.spend_on_overdue_locks(keys);
            has_budget
        } else {
            // A turn that has used its share must not take from the shares of others.
            let has_budget = !self.budget.is_used_up();
            self.budget
                .spend_on_locks(if has_budget { keys } else { 0 });
            has_budget
        }
    }

    /// Whether something is due that the entry's budget did not cover. Only then can there be
    /// expired records.
    pub(in crate::machine) fn has_expiry_backlog(&self) -> bool {
        let overdue = self
            .earliest_due_record(None)
            .is_some_and(|due| self.is_record_due(due));
        overdue || !self.deferred.is_empty()
    }

    /// Whether a zone can have expired records. Before zones take turns, each is behind if one is.
    pub(in crate::machine) fn has_expiry_backlog_in(&self, zone: ZoneId) -> bool {
        if self.level < Level::SENDER_TIME {
            return self.has_expiry_backlog();
        }
        let first = self.earliest_due_record(Some(zone));
        first.is_some_and(|due| self.is_record_due(due)) || self.deferred.has_work_in(zone)
    }

    /// Whether a zone can have grants that have ended, and still hold their locks.
    pub(in crate::machine) fn has_overdue_release_in(&self, zone: ZoneId) -> bool {
        let first = self.earliest_due_record(Some(zone));
        first.is_some_and(|due| self.is_record_due(due)) || self.deferred.has_ended_session_in(zone)
    }

    /// Removes expired holders and offers of a lock as far as the budget allows, but at least one.
    /// Then serves the claims whose turn has come. Only a limited number of live holders is
    /// searched.
    fn remove_expired_claims_of_lock(&mut self, lock_at: Ref<Lock>) {
        self.budget.allow_at_least_one_overdue();
        let dead = self.expired_holders(self.locks.at(lock_at));
        let dead: Vec<Ref<Grant>> = dead.take(self.budget.overdue_locks_left()).collect();
        for grant in dead {
            if self.budget.overdue_locks_left() == 0 {
                break;
            }
            self.budget
                .spend_on_overdue_locks(self.grants.lock_count_of(grant));
            self.end_grant_as_lost(grant);
        }
        if let Some(queue) = self.locks.at(lock_at).queue {
            self.budget.allow_at_least_one_lock();
            self.drop_expired_offers(queue);
        }
        self.marked_locks.push_back(lock_at);
        self.serve_marked_locks(true);
    }

    /// The expired holders that have not been removed yet.
    fn expired_holders(&self, lock: &Lock) -> impl Iterator<Item = Ref<Grant>> {
        let holders = self.grants.holders(lock);
        let liveness = holders.map(|(grant, hold)| (hold.grant, self.is_grant_alive(grant)));
        let mut passed = 0;
        let sought = liveness.take_while(move |(_, is_alive)| {
            passed += usize::from(*is_alive);
            passed <= LIVE_SKIPPED_MAX
        });
        let dead = sought.filter(|(_, is_alive)| !is_alive);
        dead.map(|(grant, _)| grant)
    }

    /// Whether the lock still has an expired holder, an expired offer, or an expired claim that is
    /// next.
    fn has_expired_blocker(&self, lock: &Lock) -> bool {
        let queue = self.queues.for_lock(lock);
        let first = queue.and_then(|queue| self.queues.first(queue));
        let next = queue.and_then(|queue| self.queues.next_to_serve(queue));
        let mut waiting = first.into_iter().chain(next);
        let is_dead = |at| !self.is_ticket_alive(self.ticket_of_queue_entry(at));
        self.expired_holders(lock).next().is_some() || waiting.any(is_dead)
    }
}

/// Whether a command is refused because of what holds its locks. A command that would wait is not
/// meant: it gets its position as things are.
const fn is_refused_by_holders(outcome: &DryRun) -> bool {
    match outcome {
        DryRun::Fail(refusal) => matches!(
            refusal,
            Refusal::Held { .. }
                | Refusal::Limited { .. }
                | Refusal::HasCapacity { .. }
                | Refusal::NoPermits
                | Refusal::SearchLimit
        ),
        DryRun::Get(_) | DryRun::Wait { .. } | DryRun::Do { .. } => false,
    }
}
