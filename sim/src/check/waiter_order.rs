//! Waiters are served in the order in which they came, by the log. A level of priority counts as
//! having come a minute earlier.

use super::Violations;
use super::lock_holders::are_modes_compatible;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tenure_core::base::ids::{TicketId, ZoneId};
use tenure_core::base::time::ClusterTime;
use tenure_core::protocol::command::{Acquire, Mode};
use tenure_core::protocol::key::Key;
use tenure_core::protocol::lock_set::{LockSet, Part};

/// The position of a waiter. Conversions, whose first field is false, go before all other claims.
#[derive(Clone, Copy, Debug, Eq, Ord, PartialEq, PartialOrd)]
pub(super) struct QueuePosition(bool, Duration, TicketId);

impl QueuePosition {
    pub(super) fn of_claim(acquire: &Acquire, arrived: ClusterTime, ticket: TicketId) -> Self {
        let levels_below = u32::from(9 - acquire.priority);
        let minutes = Duration::from_secs(60) * levels_below;
        Self(true, arrived.since(ClusterTime::ZERO) + minutes, ticket)
    }

    fn of_conversion(arrived: ClusterTime, ticket: TicketId) -> Self {
        Self(false, arrived.since(ClusterTime::ZERO), ticket)
    }
}

/// The wait queues by key, in the order of their positions.
#[derive(Debug, Default)]
pub struct QueueOrderChecker {
    queues: BTreeMap<(ZoneId, Key), BTreeMap<QueuePosition, Mode>>,
    by_ticket: BTreeMap<TicketId, (ZoneId, QueuePosition, LockSet)>,
    /// Claims for any of several locks. The log does not tell which queues they leave for an offer,
    /// so they are in none from then on. Each has the number of locks that it takes.
    any_of: BTreeMap<TicketId, usize>,
    /// Waiters that were disconnected for a while. They are in no queue here, because the log does
    /// not tell when they came back.
    disconnected: BTreeSet<TicketId>,
    /// Waiters that were offered their locks, or got them from a holder.
    served: BTreeSet<TicketId>,
    last: TicketId,
}

impl QueueOrderChecker {
    /// The number of queue entries in use.
    pub fn entry_count(&self) -> usize {
        let parts = self.by_ticket.values().map(|(_, _, parts)| parts);
        parts.map(LockSet::count).sum()
    }

    /// The number of keys that a waiting ticket asks for.
    pub fn requested_lock_count(&self, ticket: TicketId) -> usize {
        let known = self.by_ticket.get(&ticket);
        known.map_or(0, |(_, _, parts)| parts.count())
    }

    pub(super) fn turn_of(&self, ticket: TicketId) -> Option<QueuePosition> {
        self.by_ticket.get(&ticket).map(|(_, turn, _)| *turn)
    }

    /// A ticket was issued. Returns whether it goes before an earlier waiter.
    pub fn on_queued(
        &mut self,
        zone: ZoneId,
        ticket: TicketId,
        acquire: &Acquire,
        arrived: ClusterTime,
        errors: &mut Violations,
    ) -> bool {
        let turn = QueuePosition::of_claim(acquire, arrived, ticket);
        // A claim with a selector may take none of the locks that it names.
        let any_count = acquire.any.map(|_| match acquire.pool {
            Some(_) => 0,
            None => acquire.wanted_count(),
        });
        let passes = self.enqueue(zone, &acquire.parts, turn, any_count, errors);
        if acquire.parts.indirect().is_some() {
            // The log does not tell in which queue it waits. It must still pass no other claim.
            self.leave_queues(ticket);
        }
        passes
    }

    /// A ticket was issued for a conversion to a stronger mode.
    pub fn on_conversion_queued(
        &mut self,
        ticket: TicketId,
        zone: ZoneId,
        parts: &LockSet,
        arrived: ClusterTime,
        errors: &mut Violations,
    ) {
        let turn = QueuePosition::of_conversion(arrived, ticket);
        self.enqueue(zone, parts, turn, None, errors);
    }

    fn enqueue(
        &mut self,
        zone: ZoneId,
        parts: &LockSet,
        turn: QueuePosition,
        any_count: Option<usize>,
        errors: &mut Violations,
    ) -> bool {
        let ticket = turn.2;
        if self.by_ticket.contains_key(&ticket) {
            return false; // a repeated answer with the same ticket
        }
        errors.check(self.last < ticket, "tickets rise", || {
            format!("{ticket} after {}", self.last)
        });
        self.last = ticket;
        let mut passes = false;
        if let Some(count) = any_count {
            self.any_of.insert(ticket, count);
        }
        for part in parts.iter().filter(|_| any_count.is_none()) {
            let line = self.queues.entry((zone, part.key.clone())).or_default();
            passes |= line.last_key_value().is_some_and(|(last, _)| turn < *last);
            line.insert(turn, part.mode);
        }
        self.by_ticket.insert(ticket, (zone, turn, parts.clone()));
        passes
    }

    /// A holder transferred its lock to this ticket, past all other waiters.
    pub fn on_transferred(&mut self, ticket: TicketId) {
        self.served.insert(ticket);
        if self.any_of.contains_key(&ticket) {
            self.leave_queues(ticket);
        }
    }

    /// Whether a ticket was offered its locks, or got them from a holder.
    pub fn is_served(&self, ticket: TicketId) -> bool {
        self.served.contains(&ticket)
    }

    /// The client of a ticket is disconnected. Others go before it, and it may go before them when
    /// it is back.
    pub fn on_waiter_disconnected(&mut self, ticket: TicketId) {
        self.served.remove(&ticket);
        self.disconnected.insert(ticket);
        self.leave_queues(ticket);
    }

    /// A ticket was granted or offered its locks.
    pub fn on_served(&mut self, ticket: TicketId, errors: &mut Violations) {
        self.on_served_past(ticket, &[], errors);
    }

    /// Like [`Self::on_served`], while the `paused` tickets let others go first.
    pub fn on_served_past(
        &mut self,
        ticket: TicketId,
        paused: &[TicketId],
        errors: &mut Violations,
    ) {
        let Some((zone, turn, parts)) = self.by_ticket.get(&ticket) else {
            return;
        };
        if !self.served.insert(ticket) || self.disconnected.contains(&ticket) {
            return;
        }
        let passed = |part: &Part| self.first_overtaken(*zone, part, *turn, paused);
        if let Some(wanted) = self.any_of.get(&ticket) {
            let first = parts.iter().filter(|part| passed(part).is_none());
            errors.check(first.count() >= *wanted, "first come, first served", || {
                format!("ticket {ticket} passed others on too many of {parts:?}")
            });
            return self.leave_queues(ticket);
        }
        for part in parts.iter() {
            let passed = passed(part);
            errors.check(passed.is_none(), "first come, first served", || {
                format!("ticket {ticket} passed {passed:?} on {:?}", part.key)
            });
        }
    }

    /// The first earlier waiter that a claim with this position and mode would delay. Earlier
    /// waiters with compatible modes do not count: the same release serves both.
    fn first_overtaken(
        &self,
        zone: ZoneId,
        part: &Part,
        turn: QueuePosition,
        paused: &[TicketId],
    ) -> Option<QueuePosition> {
        let line = self.queues.get(&(zone, part.key.clone()))?;
        let mut before = line
            .range(..turn)
            .filter(|(QueuePosition(.., ticket), _)| !paused.contains(ticket));
        let passed = before.find(|(_, other)| !are_modes_compatible(part.mode, **other))?;
        Some(*passed.0)
    }

    /// A claim was granted at once. Checks that it delays no earlier waiter. (A waiter that did not
    /// confirm its offer yet is still in the queue.)
    pub fn on_granted_at_once(
        &self,
        zone: ZoneId,
        acquire: &Acquire,
        arrived: ClusterTime,
        errors: &mut Violations,
    ) {
        let newest = TicketId::new(u64::MAX);
        let turn = QueuePosition::of_claim(acquire, arrived, newest);
        self.check_no_overtaking(zone, &acquire.parts, turn, errors);
    }

    /// A holder got a stronger mode at once. Checks that it delays no earlier conversion.
    pub fn on_converted_at_once(
        &self,
        zone: ZoneId,
        parts: &LockSet,
        arrived: ClusterTime,
        errors: &mut Violations,
    ) {
        let turn = QueuePosition::of_conversion(arrived, TicketId::new(u64::MAX));
        self.check_no_overtaking(zone, parts, turn, errors);
    }

    fn check_no_overtaking(
        &self,
        zone: ZoneId,
        parts: &LockSet,
        turn: QueuePosition,
        errors: &mut Violations,
    ) {
        for part in parts.iter() {
            let passed = self.first_overtaken(zone, part, turn, &[]);
            errors.check(passed.is_none(), "first come, first served", || {
                format!("{:?} was granted at once past {passed:?}", part.key)
            });
        }
    }

    /// A ticket ended.
    pub fn on_ticket_ended(&mut self, ticket: TicketId) {
        self.served.remove(&ticket);
        self.any_of.remove(&ticket);
        self.disconnected.remove(&ticket);
        self.leave_queues(ticket);
        self.by_ticket.remove(&ticket);
    }

    /// Whether a ticket has no offer, and its client was never disconnected.
    pub fn awaits_offer(&self, ticket: TicketId) -> bool {
        !self.served.contains(&ticket) && !self.disconnected.contains(&ticket)
    }

    /// A claim for named locks has no offer, if it had one.
    pub fn on_offer_withdrawn(&mut self, ticket: TicketId) {
        if !self.any_of.contains_key(&ticket) {
            self.served.remove(&ticket);
        }
    }

    /// A ticket has its old position again, if the log tells in which queues that is.
    pub fn rejoin_queues(&mut self, ticket: TicketId) {
        let Some((zone, turn, parts)) = self.by_ticket.get(&ticket) else {
            return;
        };
        let is_known = !self.any_of.contains_key(&ticket)
            && !self.disconnected.contains(&ticket)
            && parts.indirect().is_none();
        for part in parts.iter().filter(|_| is_known) {
            let line = self.queues.entry((*zone, part.key.clone())).or_default();
            line.insert(*turn, part.mode);
        }
    }

    /// A claim for any waits for these locks, unless it has had an offer.
    pub fn join_queues(&mut self, ticket: TicketId, candidates: Vec<Part>) {
        let is_known = self.any_of.contains_key(&ticket) && self.awaits_offer(ticket);
        let Some((zone, turn, _)) = self.by_ticket.get(&ticket).filter(|_| is_known) else {
            return;
        };
        for part in candidates {
            let line = self.queues.entry((*zone, part.key)).or_default();
            line.insert(*turn, part.mode);
        }
    }

    /// Other claims may go before this ticket.
    pub fn leave_queues(&mut self, ticket: TicketId) {
        let Some((zone, turn, parts)) = self.by_ticket.get(&ticket) else {
            return;
        };
        for part in parts.iter() {
            if let Some(line) = self.queues.get_mut(&(*zone, part.key.clone())) {
                line.remove(turn);
            }
        }
    }
}
