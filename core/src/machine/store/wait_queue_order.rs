//! The order in which waiting claims are served (rule 35).

use super::records::Ticket;
use crate::base::ids::TicketId;
use crate::base::limits::{PRIORITY_MAX, PRIORITY_STEP};
use crate::base::time::ClusterTime;

/// The position of a claim in the order of all its queues. The lowest is served first. It is the
/// same in each queue, so there is always a claim that is first in all of its queues, and claims
/// can't block each other in a cycle. It does not change while the claim waits and has a client. So
/// a claim with a priority can only overtake claims that came up to a fixed time earlier.
#[derive(Clone, Copy, Debug, Eq, Ord, PartialEq, PartialOrd)]
pub(in crate::machine) struct QueueKey {
    class: QueueClass,
    arrival: ClusterTime,
    ticket: TicketId,
}

#[derive(Clone, Copy, Debug, Eq, Ord, PartialEq, PartialOrd)]
enum QueueClass {
    /// It was offered its locks, and its client has not confirmed yet. Ordered by the end of the
    /// offer.
    Offered,
    /// It holds the lock that it waits for. Other claims must not go first, or both could wait
    /// forever.
    Converting,
    /// It holds nothing of what it waits for.
    Waiting,
    /// It has no client at the moment. All others go first until it has one again.
    PassedOver,
    /// It does not tolerate a taint. All others go first until that is removed.
    Tainted,
}

impl QueueKey {
    /// The turn of a conversion.
    pub(in crate::machine) const fn for_conversion(arrival: ClusterTime, ticket: TicketId) -> Self {
        Self {
            class: QueueClass::Converting,
            arrival,
            ticket,
        }
    }

    /// The turn of a claim. Each level of priority counts like an arrival one step earlier. Here
    /// each level below the highest adds a step instead, which gives the same order and never goes
    /// below time zero.
    pub(in crate::machine) fn for_claim(
        arrival: ClusterTime,
        priority: u8,
        ticket: TicketId,
    ) -> Self {
        let below = u32::from(PRIORITY_MAX.saturating_sub(priority));
        Self {
            class: QueueClass::Waiting,
            arrival: arrival.plus(PRIORITY_STEP * below),
            ticket,
        }
    }

    /// The turn of a claim with the result of [`Self::to_numbers`].
    pub(in crate::machine) const fn from_numbers(arrival: ClusterTime, ticket: TicketId) -> Self {
        let rank = QueueClass::Waiting;
        Self {
            class: rank,
            arrival,
            ticket,
        }
    }

    /// A turn behind all claims that can be served, and before all that are set aside.
    pub(in crate::machine) const FIRST_SET_ASIDE: Self = Self {
        class: QueueClass::PassedOver,
        arrival: ClusterTime::ZERO,
        ticket: TicketId::new(0),
    };

    /// A turn before the claims that lack usable locks, and behind all others.
    pub(in crate::machine) const FIRST_TAINTED: Self = Self {
        class: QueueClass::Tainted,
        ..Self::FIRST_SET_ASIDE
    };

    /// What orders the claims that hold nothing and have a client, for snapshots.
    pub(in crate::machine) const fn to_numbers(self) -> (ClusterTime, TicketId) {
        (self.arrival, self.ticket)
    }
}

impl Ticket {
    /// Its present turn.
    pub(in crate::machine) fn queue_key(&self) -> QueueKey {
        if self.offered {
            return QueueKey {
                class: QueueClass::Offered,
                arrival: self.deadline,
                ticket: self.id,
            };
        }
        let queue_key = self.queue_key_when_connected();
        let class = if self.lacks_usable_locks() {
            QueueClass::Tainted
        } else if self.is_passed_over() {
            QueueClass::PassedOver
        } else {
            queue_key.class
        };
        QueueKey { class, ..queue_key }
    }

    /// Its turn unless it is set aside.
    pub(in crate::machine) fn queue_key_when_connected(&self) -> QueueKey {
        match self.options() {
            Some(options) => QueueKey::for_claim(self.queued_at, options.priority, self.id),
            None => QueueKey::for_conversion(self.queued_at, self.id),
        }
    }
}
