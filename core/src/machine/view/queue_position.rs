//! The positions of waiting claims.

use super::WaiterView;
use crate::base::collections::record_table::Ref;
use crate::base::ids::{TicketId, ZoneId};
use crate::base::limits::{AHEAD_SHOWN_MAX, PACE_EVENTS_MAX};
use crate::base::time::ClusterTime;
use crate::machine::store::records::{QueueEntry, Ticket};
use crate::machine::{LogPosition, Machine};
use crate::protocol::tags::Tags;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::iter::successors;
use core::time::Duration;

/// The position of a waiting claim.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct PositionView {
    /// The claim's id.
    pub ticket: TicketId,
    /// The number of claims before it plus one. A claim that is before it in the queues of two keys is
    /// counted twice. It is 0 while the lock is being offered to it, or after its client has missed an
    /// offer and must repeat the claim.
    pub position: u64,
    /// The nearest claims before it, in queue order; at most `AHEAD_SHOWN_MAX`.
    pub ahead: Vec<WaiterView>,
    /// An estimate of the remaining waiting time in milliseconds, from how fast its locks changed
    /// holders recently. `None` if there are too few data.
    pub eta_ms: Option<u64>,
    /// The taints for whose removal it waits. Meanwhile all others go first.
    pub taints: Tags,
}

impl Machine {
    /// Returns the position of a claim. `None` if it no longer waits.
    pub(crate) fn position_view(
        &self,
        zone: ZoneId,
        id: TicketId,
        now: ClusterTime,
    ) -> Option<PositionView> {
        let ticket = self.tickets.get(zone, &id)?;
        let eta_ms = self
            .estimate_wait(ticket, now)
            .map(crate::machine::lock::grant::millis_rounded_down);
        let view = self.position_view_without_eta(zone, id, now)?;
        Some(PositionView { eta_ms, ..view })
    }

    /// Like [`Self::position_view`], without the estimate. That is expensive, and this function is for
    /// messages to many clients at once.
    pub(crate) fn position_view_without_eta(
        &self,
        zone: ZoneId,
        id: TicketId,
        now: ClusterTime,
    ) -> Option<PositionView> {
        let ticket = self.tickets.get(zone, &id)?;
        self.is_ticket_alive(ticket).then(|| PositionView {
            ticket: id,
            position: self.position_for_client(ticket),
            ahead: if ticket.offered || ticket.awaits_polling_client() {
                Vec::new()
            } else {
                self.waiters_ahead_of(ticket, now)
            },
            eta_ms: None,
            taints: self.taints_against_ticket(ticket).unwrap_or_default(),
        })
    }

    /// A view that tells nothing but the position.
    pub(crate) fn bare_position_view(&self, zone: ZoneId, id: TicketId) -> Option<PositionView> {
        Some(PositionView {
            ticket: id,
            position: self.queue_position_by_id(zone, id)?,
            ahead: Vec::new(),
            eta_ms: None,
            taints: Tags::NONE,
        })
    }

    /// Returns only the position.
    pub(crate) fn queue_position_by_id(&self, zone: ZoneId, id: TicketId) -> Option<u64> {
        let ticket = self.tickets.get(zone, &id)?;
        self.is_ticket_alive(ticket)
            .then(|| self.position_for_client(ticket))
    }

    /// A client that asks for its position repeats its claim at 0. Only that brings back a claim that
    /// has missed its offer.
    fn position_for_client(&self, ticket: &Ticket) -> u64 {
        match ticket.awaits_polling_client() {
            true => 0,
            false => self.reported_position(ticket),
        }
    }

    /// The position of a waiting claim: 0 while the lock is being offered to it.
    pub(in crate::machine) fn reported_position(&self, ticket: &Ticket) -> u64 {
        if ticket.offered {
            0
        } else {
            self.ticket_queue_position(ticket)
        }
    }

    /// Whether a claim with this id must have been applied already, if it exists.
    pub(crate) fn is_ticket_id_applied(&self, id: TicketId) -> bool {
        id < LogPosition::first_after(self.applied).ticket_id()
    }

    /// The nearest claims before this one, in all of its queues.
    fn waiters_ahead_of(&self, ticket: &Ticket, now: ClusterTime) -> Vec<WaiterView> {
        let mut ahead = BTreeMap::new();
        let mut entries: Vec<(Ref<QueueEntry>, &QueueEntry)> =
            self.queues.entries_of(ticket).collect();
        if ticket.began_as_any_of_claim() {
            // Claims in the other queues do not delay it.
            entries.sort_by_key(|(at, _)| self.queues.rank(*at));
            entries.truncate(1);
        }
        for (at, entry) in entries {
            let lock = self.locks.at(self.queues.at(entry.queue).lock);
            let before = |at| self.queues.previous_entry(at);
            let nearest = successors(before(at), |at| before(*at)).take(AHEAD_SHOWN_MAX);
            for entry in nearest.map(|at| self.queues.entry(at)) {
                let other = self.tickets.at(entry.ticket);
                if self.is_ticket_alive(other) {
                    let view = || self.waiter_view(lock, other, entry, now);
                    ahead.entry(other.queue_key()).or_insert_with(view);
                }
            }
        }
        let beyond = ahead.len().saturating_sub(AHEAD_SHOWN_MAX);
        ahead.into_values().skip(beyond).collect()
    }

    /// Estimates the remaining waiting time: that of the slowest queue, or of the fastest if any
    /// one of the locks is enough.
    fn estimate_wait(&self, ticket: &Ticket, now: ClusterTime) -> Option<Duration> {
        let history = self
            .zone_event_log(ticket.zone)
            .filter(|_| !ticket.lacks_usable_locks())?;
        let scan_max = PACE_EVENTS_MAX / self.queues.entries_of(ticket).count().max(1);
        let entries = self.queues.entries_of(ticket).map(|(at, entry)| {
            let lock = self.locks.at(self.queues.at(entry.queue).lock);
            let (pace, newest) = history.average_grant_interval(&lock.key, scan_max)?;
            // The present holder may keep the lock longer than usual. The claims in between still
            // need their full time.
            let present = pace.saturating_sub(now.since(newest));
            Some(present + pace * self.queues.rank(at))
        });
        let waits = entries.collect::<Option<Vec<Duration>>>()?.into_iter();
        if ticket.is_any_of_claim() {
            waits.min()
        } else {
            waits.max()
        }
    }
}
