//! Finds the waiting claims that name a lock, but are not in its queue.
//!
//! A claim for any leaves the queue of a lock that it cannot use, and a claim under limits may wait for a
//! counter instead.

use crate::base::hash::hash64;
use crate::base::ids::{TicketId, ZoneId};
use crate::machine::store::records::Ticket;
use alloc::collections::BTreeSet;

/// The claims by zone and hash of the lock. A collision only adds a claim to a review.
#[derive(Debug, Default, Eq, PartialEq)]
pub(in crate::machine) struct UnqueuedClaims(BTreeSet<(ZoneId, u64, TicketId)>);

fn entries_of(ticket: &Ticket) -> impl Iterator<Item = (ZoneId, u64, TicketId)> {
    let skipped = ticket
        .taints
        .iter()
        .flat_map(|taints| &taints.skipped_locks);
    let requested = ticket
        .requested_locks()
        .into_iter()
        .flat_map(|requested| requested.iter());
    let parts = skipped.chain(requested);
    parts.map(|part| (ticket.zone, hash64(part.key.as_bytes()), ticket.id))
}

impl UnqueuedClaims {
    pub(crate) fn of_lock(&self, zone: ZoneId, key: &[u8]) -> impl Iterator<Item = TicketId> {
        let hash = hash64(key);
        let range = (zone, hash, TicketId::default())..=(zone, hash, TicketId::new(u64::MAX));
        self.0.range(range).map(|(_, _, id)| *id)
    }

    pub(super) fn insert(&mut self, ticket: &Ticket) {
        self.0.extend(entries_of(ticket));
    }

    pub(super) fn remove(&mut self, ticket: &Ticket) {
        for entry in entries_of(ticket) {
            self.0.remove(&entry);
        }
    }
}
