//! The callers of this server that wait for a ticket.

use super::PendingCommands;
use crate::config::Identity;
use crate::ids::{Tag, TicketId, ZoneId};
use crate::machine::command::Client;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;

/// The callers that wait for one ticket.
#[derive(Debug, Default)]
pub(in crate::node) struct TicketWaiters {
    pub(in crate::node) zone: ZoneId,
    /// Whether the callers hold the locks already, and convert their grant.
    pub(in crate::node) converts: bool,
    /// For each caller how its retries are recognized, and its identity.
    pub(in crate::node) tags: BTreeMap<Tag, (Client, Identity)>,
    /// The number of the last request for the ticket.
    pub(super) last: u64,
}

/// A ticket for which no caller of this server waits any more.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(in crate::node) struct AbandonedTicket {
    pub(in crate::node) zone: ZoneId,
    pub(in crate::node) ticket: TicketId,
    /// The number of the last request for the ticket.
    pub(in crate::node) last: u64,
    /// The client of the last caller, which identifies retries.
    pub(in crate::node) client: Client,
}

impl PendingCommands {
    /// All callers that wait for a ticket, with their identities.
    pub(in crate::node) fn callers(
        &self,
    ) -> impl Iterator<Item = (Tag, (&Identity, ZoneId), TicketId)> {
        self.tickets.iter().flat_map(|(ticket, waiters)| {
            let tags = waiters.tags.iter();
            tags.map(|(tag, (_, identity))| (*tag, (identity, waiters.zone), *ticket))
        })
    }

    /// At most so many of the callers that wait for a ticket.
    pub(in crate::node) fn first_waiters(&self, most: usize) -> Vec<Tag> {
        self.tickets_by_tag.keys().take(most).copied().collect()
    }

    /// The callers of a ticket, without those that have asked to leave.
    pub(in crate::node) fn staying(&self, ticket: TicketId) -> Vec<Tag> {
        let waiters = self.tickets.get(&ticket);
        let tags = waiters
            .into_iter()
            .flat_map(|waiters| waiters.tags.keys().copied());
        tags.filter(|tag| !self.by_tag.contains_key(tag)).collect()
    }

    /// Whether a claim continues to wait without this caller: it belongs to a session, or converts a
    /// grant and has a key.
    pub(in crate::node) fn outlives_caller(&self, ticket: TicketId, tag: Tag) -> bool {
        let waiters = self.tickets.get(&ticket);
        let caller =
            waiters.and_then(|waiters| Some((waiters.converts, waiters.tags.get(&tag)?.0)));
        matches!(
            caller,
            Some((_, Client::Session { .. }) | (true, Client::Key(_)))
        )
    }

    /// Whether the callers of this ticket convert a grant.
    pub(in crate::node) fn converts(&self, ticket: TicketId) -> bool {
        let waiters = self.tickets.get(&ticket);
        waiters.is_some_and(|waiters| waiters.converts)
    }

    /// Whether a caller with this identity waits for the ticket at this server.
    pub(in crate::node) fn has_caller(&self, ticket: TicketId, identity: &Identity) -> bool {
        let waiters = self.tickets.get(&ticket);
        waiters.is_some_and(|waiters| waiters.tags.values().any(|(_, by)| by == identity))
    }
}
