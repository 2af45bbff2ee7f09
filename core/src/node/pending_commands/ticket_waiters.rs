//! The callers of this server that wait for a ticket.

use super::PendingCommands;
use crate::base::ids::{Tag, TicketId, ZoneId};
use crate::base::time::HostTime;
use crate::config::Identity;
use crate::protocol::command::RetryIdentity;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::ops::Bound::{Excluded, Unbounded};

/// The callers that wait for one ticket.
#[derive(Debug, Default)]
pub(in crate::node) struct TicketWaiters {
    pub(in crate::node) zone: ZoneId,
    /// Whether the callers hold the locks already, and convert their grant.
    pub(in crate::node) converts: bool,
    /// For each caller how its retries are recognized, and its identity.
    pub(in crate::node) tags: BTreeMap<Tag, (RetryIdentity, Identity)>,
    /// The number of the last request for the ticket.
    pub(super) last_request: u64,
    /// Whether the callers repeat their claim when they are told of an offer.
    pub(super) all_ask_again: bool,
    /// When the claim began to wait, if this server took its first request.
    pub(super) queued_at: Option<HostTime>,
}

/// A ticket for which no caller of this server waits any more.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(in crate::node) struct AbandonedTicket {
    pub(in crate::node) zone: ZoneId,
    pub(in crate::node) ticket: TicketId,
    /// The number of the last request for the ticket.
    pub(in crate::node) last_request: u64,
    /// The client of the last caller, which identifies retries.
    pub(in crate::node) client: RetryIdentity,
}

impl PendingCommands {
    /// Notes that the rights of all callers that wait for a ticket must be checked again. A pass that has
    /// begun goes on first, or many changes would keep it from the last callers.
    pub(in crate::node) fn mark_rights_unchecked(&mut self) {
        self.needs_recheck = self.unchecked.is_some();
        self.unchecked.get_or_insert(Unbounded);
    }

    pub(in crate::node) const fn has_unchecked_waiters(&self) -> bool {
        self.unchecked.is_some()
    }

    /// Takes at most so many of those callers.
    pub(in crate::node) fn take_unchecked_waiters(&mut self, most: usize) -> Vec<(Tag, TicketId)> {
        let from = self.unchecked.take().into_iter();
        let all = from.flat_map(|from| self.tickets_by_tag.range((from, Unbounded)));
        let taken: Vec<_> = all.take(most).map(|(tag, id)| (*tag, *id)).collect();
        let last = taken.last().filter(|_| taken.len() == most);
        self.unchecked = last.map(|(tag, _)| Excluded(*tag));
        if self.unchecked.is_none() && core::mem::take(&mut self.needs_recheck) {
            self.unchecked = Some(Unbounded);
        }
        taken
    }

    /// The identity of a caller that waits for a ticket.
    pub(in crate::node) fn waiter_identity(
        &self,
        ticket: TicketId,
        tag: Tag,
    ) -> Option<(&Identity, ZoneId)> {
        let waiters = self.tickets.get(&ticket)?;
        Some((&waiters.tags.get(&tag)?.1, waiters.zone))
    }

    /// At most so many of the callers that wait for a ticket.
    pub(in crate::node) fn first_waiters(&self, most: usize) -> Vec<Tag> {
        self.tickets_by_tag.keys().take(most).copied().collect()
    }

    /// The callers of a ticket, without those that have asked to leave.
    pub(in crate::node) fn remaining_waiters(&self, ticket: TicketId) -> Vec<Tag> {
        let waiters = self.tickets.get(&ticket);
        let tags = waiters
            .into_iter()
            .flat_map(|waiters| waiters.tags.keys().copied());
        tags.filter(|tag| !self.by_tag.contains(*tag)).collect()
    }

    /// Whether a claim continues to wait without this caller: it belongs to a session, or converts a
    /// grant and has a key.
    pub(in crate::node) fn claim_outlives_caller(&self, ticket: TicketId, tag: Tag) -> bool {
        let waiters = self.tickets.get(&ticket);
        let caller =
            waiters.and_then(|waiters| Some((waiters.converts, waiters.tags.get(&tag)?.0)));
        matches!(
            caller,
            Some((_, RetryIdentity::Session { .. }) | (true, RetryIdentity::Key(_)))
        )
    }

    /// Whether the callers of this ticket convert a grant.
    pub(in crate::node) fn is_conversion_ticket(&self, ticket: TicketId) -> bool {
        let waiters = self.tickets.get(&ticket);
        waiters.is_some_and(|waiters| waiters.converts)
    }

    /// Whether a caller with this identity waits for the ticket at this server.
    pub(in crate::node) fn has_waiter_with_identity(
        &self,
        ticket: TicketId,
        identity: &Identity,
    ) -> bool {
        let waiters = self.tickets.get(&ticket);
        waiters.is_some_and(|waiters| waiters.tags.values().any(|(_, by)| by == identity))
    }
}
