//! Conversions: change the mode or the number of permits of locks that a grant holds.
//!
//! If the grant gets less, or as much, it is changed in place. If it gets more, it ends and a new
//! one begins, with a new fence. Otherwise a store that refuses lower fences than it has seen could
//! not accept the writes of a holder that became exclusive, and refuse those of the shared holder
//! that it waited for. A conversion that has to wait goes before all claims that hold nothing (the
//! conversion queue of the VMS lock manager: Snaman and Thiel, The VAX/VMS Distributed Lock
//! Manager, Digital Technical Journal 5, 1987).
//!
//! If two holders of a shared lock both want it exclusively, each would wait for the other forever.
//! The second conversion is refused.

use super::deadlock::NewClaim;
use super::grant::{ClaimedLock, GrantTerms};
use crate::base::collections::record_table::Ref;
use crate::base::ids::ZoneId;
use crate::config::Access;
use crate::machine::delivery::request_dedup::RequestSource;
use crate::machine::store::holders_by_mode::{PackedMode, are_compatible, mode_covers};
use crate::machine::store::records::{
    Grant, GrantOptions, KeyedRequest, QueueEntry, RequestOutcome, Session, Ticket, TicketAction,
    WaitQueue,
};
use crate::machine::store::wait_queue_order::QueueKey;
use crate::machine::view::history::explanation::Explanation;
use crate::machine::{LogPosition, Machine};
use crate::protocol::answer::{Answer, Blocker, Refusal};
use crate::protocol::command::Convert;
use crate::protocol::lock_event::LockEventKind;
use alloc::boxed::Box;
use alloc::vec::Vec;

/// How many waiting conversions are searched for the one to show in a refusal.
const CONVERSIONS_SEARCHED_MAX: usize = 64;

/// How a conversion continues.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(in crate::machine) enum ConversionStep {
    /// The grant gets less, or as much, and keeps its fence.
    Downgrade,
    /// The grant gets more at once.
    Upgrade,
    Wait,
}

impl Machine {
    /// Converts a grant, or queues the conversion.
    pub(in crate::machine) fn convert_grant(
        &mut self,
        origin: LogPosition,
        zone: ZoneId,
        convert: &Convert,
        from: RequestSource,
    ) -> Result<(Answer, Option<RequestOutcome>), Refusal> {
        self.refresh_and_find_locks(zone, &convert.parts);
        self.end_expired_conversion(zone, convert);
        let queue_key = QueueKey::for_conversion(self.stamp, origin.ticket_id());
        let mut visits = self.limits.deadlock_visits;
        let plan = self.plan_conversion(zone, convert, queue_key, from.session(), &mut visits);
        self.spend_deadlock_visits(visits);
        let (grant, changes, course) = plan?;
        Ok(match course {
            ConversionStep::Downgrade => (self.downgrade_grant(grant, &changes), None),
            ConversionStep::Upgrade => {
                let grant = self.upgrade_grant(grant, &changes, from.keyed_request());
                let granted = self.granted_answer(grant, self.held_lock_set(grant));
                self.budget.allow_at_least_one_lock();
                self.serve_marked_locks(false);
                granted
            }
            ConversionStep::Wait => {
                let action = TicketAction::Convert(grant);
                self.enqueue_claim(
                    &changes,
                    origin.ticket_id(),
                    zone,
                    convert.wait_ms,
                    action,
                    from,
                )
            }
        })
    }

    /// Decides how a conversion continues, without changing anything. Returns the grant and its
    /// changes.
    pub(in crate::machine) fn plan_conversion(
        &self,
        zone: ZoneId,
        convert: &Convert,
        queue_key: QueueKey,
        session: Option<Ref<Session>>,
        visits: &mut usize,
    ) -> Result<(Ref<Grant>, Vec<ClaimedLock>, ConversionStep), Refusal> {
        let (grant, changes) = self.conversion_changes(zone, convert)?;
        if changes.iter().all(ClaimedLock::is_covered_by_held_mode) {
            return Ok((grant, changes, ConversionStep::Downgrade));
        }
        if self.grants.at(grant).revoked_until().is_some() {
            return Err(Refusal::Revoked);
        }
        if self.shared.access(zone) == Access::Frozen {
            return Err(self.closed_zone_refusal(zone));
        }
        if changes
            .iter()
            .all(|change| self.can_take_lock_now(queue_key, *change))
        {
            return Ok((grant, changes, ConversionStep::Upgrade));
        }
        if convert.wait_ms == 0 {
            let by = self.blocking_holders(queue_key, Some(grant), changes.iter().copied());
            return Err(Refusal::Held { by });
        }
        if let Some(by) = changes
            .iter()
            .find_map(|change| self.conflicting_conversion(*change))
        {
            return Err(Refusal::UpgradeDeadlock { by });
        }
        if let Some(quota) = self.exceeded_zone_limit(zone, changes.len(), false) {
            return Err(Refusal::Quota { what: quota });
        }
        let new_claim = NewClaim {
            queue_key,
            session,
            name: self.holder_name(self.grants.at(grant)),
            claimed: &changes,
            reentrant: false,
            converts: Some(grant),
        };
        self.check_deadlock(new_claim, visits)?;
        Ok((grant, changes, ConversionStep::Wait))
    }

    /// Ends an earlier conversion of the same grant whose wait is over, so that it does not block
    /// this one.
    fn end_expired_conversion(&mut self, zone: ZoneId, convert: &Convert) {
        let grant = self.require_live_grant(zone, &convert.parts.first().key, convert.fence);
        let ticket = grant.ok().and_then(|at| self.tickets.conversion_of(at));
        if let Some(dead) = ticket.filter(|at| !self.is_ticket_alive(self.tickets.at(*at))) {
            self.expire_ticket(dead);
            self.serve_marked_locks(true);
        }
    }

    /// The grant, and its changed locks in the order of keys.
    fn conversion_changes(
        &self,
        zone: ZoneId,
        convert: &Convert,
    ) -> Result<(Ref<Grant>, Vec<ClaimedLock>), Refusal> {
        let grant = self.require_live_grant(zone, &convert.parts.first().key, convert.fence)?;
        if self.is_being_converted(grant) {
            return Err(Refusal::Converting);
        }
        let entered = self.grants.at(grant).entered.into();
        if entered > 1 {
            return Err(Refusal::Entered { entered });
        }
        let mut changes = Vec::with_capacity(convert.parts.count());
        for part in convert.parts.iter() {
            let lock = self.locks.find(zone, part.key.as_bytes());
            let lock = lock.ok_or(Refusal::NotHeld)?;
            let old = self.grants.packed_mode_of(grant, lock);
            let old = old.ok_or(Refusal::NotHeld)?;
            self.check_sharing_kind(lock, part.mode)?;
            changes.push(ClaimedLock {
                lock,
                packed_mode: PackedMode::from_mode(part.mode),
                held_mode: Some(old),
            });
        }
        changes.retain(|change| Some(change.packed_mode) != change.held_mode);
        Ok((grant, changes))
    }

    pub(in crate::machine) fn is_being_converted(&self, grant: Ref<Grant>) -> bool {
        let ticket = self.tickets.conversion_of(grant);
        ticket.is_some_and(|at| self.is_ticket_alive(self.tickets.at(at)))
    }

    /// Reduces a grant in place, and serves the claims that fit then.
    fn downgrade_grant(&mut self, at: Ref<Grant>, changes: &[ClaimedLock]) -> Answer {
        self.on_lease_changing(at);
        let is_changed = |lock| changes.iter().any(|claimed| claimed.lock == lock);
        let mut next = self.grants.at(at).holds;
        while let Some(hold_at) = next {
            let hold = self.grants.hold_at(hold_at);
            let lock = hold.lock;
            let was_exclusive = hold.packed_mode == PackedMode::EXCLUSIVE;
            next = hold.next;
            if let Some(change) = changes.iter().find(|claimed| claimed.lock == lock) {
                self.grants
                    .set_hold_mode(hold_at, change.packed_mode, &mut self.locks);
                self.marked_locks.push_back(lock);
                if was_exclusive && change.packed_mode != PackedMode::EXCLUSIVE {
                    let record = self.locks.at(lock);
                    self.metadata.set_taken(record.zone, &record.key, false);
                }
            }
        }
        self.record_grant_event_filtered(
            at,
            LockEventKind::Converted,
            &Explanation::NONE,
            is_changed,
        );
        self.budget.allow_at_least_one_lock();
        self.serve_marked_locks(false);
        let fence = self.grants.at(at).fence;
        Answer::Converted { fence }
    }

    /// Ends a grant and makes a new one that has more, for the rest of the old one's life. The
    /// caller must then call [`Self::serve_marked_locks`].
    pub(in crate::machine) fn upgrade_grant(
        &mut self,
        old: Ref<Grant>,
        changes: &[ClaimedLock],
        request: Option<Ref<KeyedRequest>>,
    ) -> Ref<Grant> {
        let owner = self.grants.at(old).owner_name().into();
        self.record_grant_event(old, LockEventKind::Replaced);
        self.replace_grant(old, changes, owner, request)
    }

    /// Like [`Self::upgrade_grant`], for a grant whose end is recorded. `owner` is that of the new grant, or empty.
    pub(super) fn replace_grant(
        &mut self,
        old: Ref<Grant>,
        changes: &[ClaimedLock],
        owner: Box<[u8]>,
        request: Option<Ref<KeyedRequest>>,
    ) -> Ref<Grant> {
        let grant = self.grants.at(old);
        let claimed = self.grants.holds_of(grant).map(|(_, hold)| {
            let change = changes.iter().find(|claimed| claimed.lock == hold.lock);
            ClaimedLock {
                lock: hold.lock,
                packed_mode: change.map_or(hold.packed_mode, |claimed| claimed.packed_mode),
                held_mode: None,
            }
        });
        let claimed: Vec<ClaimedLock> = claimed.collect();
        let terms = GrantTerms {
            zone: grant.zone,
            options: GrantOptions {
                lifetime: grant.lifetime(),
                holder: grant.holder().into(),
                owner,
                reentrant: grant.entered > 0,
                delay_ms: grant.delay_ms,
                user: grant.user,
                ..GrantOptions::plain()
            },
            deadline: Some(grant.deadline()),
            session: grant.session(),
            request,
            answered: Vec::new(), // it was told of the old grant
            is_reserved: true,
        };
        self.end_grant(old);
        self.create_grant(&claimed, terms)
    }

    /// The waiting conversion that needs what this new one holds. The new one would have to wait
    /// behind it and keep that.
    fn conflicting_conversion(&self, claimed: ClaimedLock) -> Option<Vec<Blocker>> {
        let lock = self.locks.at(claimed.lock);
        let old = claimed.held_mode?;
        let queue = self.queues.at(lock.queue?);
        let front = self.queues.entry(self.first_waiting_conversion(queue)?);
        if let Some(n) = old.permits() {
            let is_stuck = self.is_conversion_stuck(front, n.into());
            return is_stuck.then(|| self.converting_grant_as_blockers(front));
        }
        if !queue.conversions.is_blocked_by_mode(old) {
            return None;
        }
        let waits = self.waiters_from_entry(self.first_waiting_conversion(queue));
        let waits = waits.take(CONVERSIONS_SEARCHED_MAX).map(|(_, entry)| entry);
        let mut waits = waits.take_while(|entry| entry.held_mode.is_some());
        let conflict = waits.find(|entry| !are_compatible(entry.packed_mode, old));
        Some(self.converting_grant_as_blockers(conflict.unwrap_or(front)))
    }

    /// The first waiting conversion in a queue, except those that are being offered their locks.
    fn first_waiting_conversion(&self, queue: &WaitQueue) -> Option<Ref<QueueEntry>> {
        let front = self.queues.next_to_serve(queue);
        front.filter(|at| self.queues.entry(*at).held_mode.is_some())
    }

    /// Whether the first waiting conversion could never get its permits. It cannot if they are not
    /// free even after all holders are gone except those that convert behind it and one more with
    /// `more` permits.
    fn is_conversion_stuck(&self, front: &QueueEntry, more: u64) -> bool {
        let queue = self.queues.at(front.queue);
        let capacity = self.locks.capacity(self.locks.at(queue.lock));
        let of = |packed_mode: PackedMode| packed_mode.permits().map(u64::from);
        let known = of(front.packed_mode)
            .zip(front.held_mode.and_then(of))
            .zip(capacity);
        known.is_some_and(|((n, own), capacity)| {
            n > own && n + queue.conversions.permits_of_others(own) + more > u64::from(capacity)
        })
    }

    /// The claim behind a conversion that is first in a queue but can only get its permits after
    /// that claim. This happens when it became the first, or when the lock's capacity was reduced.
    /// It names one claim, since a search for all would walk the queue.
    pub(in crate::machine) fn stuck_conversion_blockers(
        &self,
        ticket: &Ticket,
    ) -> Option<Vec<Blocker>> {
        ticket.converted_grant()?;
        self.queues.entries_of(ticket).find_map(|(at, entry)| {
            let queue = self.queues.at(entry.queue);
            if self.queues.next_to_serve(queue) != Some(at) || !self.is_conversion_stuck(entry, 0) {
                return None;
            }
            let behind = self.queues.next_entry(at);
            let behind = behind.map(|at| self.queues.entry(at));
            let behind = behind.filter(|entry| entry.held_mode.is_some());
            Some(self.converting_grant_as_blockers(behind.unwrap_or(entry)))
        })
    }

    /// A claim that converts, described by the grant that it has.
    fn converting_grant_as_blockers(&self, entry: &QueueEntry) -> Vec<Blocker> {
        let lock = self.queues.at(entry.queue).lock;
        let held = self
            .tickets
            .at(entry.ticket)
            .converted_grant()
            .zip(entry.held_mode);
        let blockers = held.map(|(at, old)| self.holder_as_blocker(self.grants.at(at), lock, old));
        blockers.into_iter().collect()
    }
}

impl ClaimedLock {
    /// Whether the old mode or permits already include the new ones.
    fn is_covered_by_held_mode(&self) -> bool {
        let Some(old) = self.held_mode else {
            return false;
        };
        match (old.permits(), self.packed_mode.permits()) {
            (Some(old), Some(new)) => new <= old,
            (None, None) => mode_covers(old, self.packed_mode),
            (Some(_), None) | (None, Some(_)) => false,
        }
    }
}
