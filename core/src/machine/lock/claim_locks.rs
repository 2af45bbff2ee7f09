//! Finds the locks of a grant, a waiting claim or a session that a request names.

use crate::base::ids::{Fence, SessionId, TicketId, ZoneId};
use crate::config::PermittedLocks;
use crate::machine::store::records::{Grant, Ticket};
use crate::machine::{LogPosition, Machine};
use crate::protocol::key::{Key, is_limit_counter};
use alloc::vec::Vec;

/// An item that a request names instead of locks.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(crate) enum ClaimRef {
    /// A grant.
    Grant(Fence),
    /// A waiting claim.
    Ticket(TicketId),
    /// A session, with all that it holds and waits for.
    Session(SessionId),
    /// What a session holds, without what it waits for.
    HeldBy(SessionId),
}

impl Machine {
    /// A lock of the item for which `is_meant` is false, if there is one.
    pub(crate) fn find_unmatched_lock(
        &self,
        zone: ZoneId,
        found: ClaimRef,
        is_meant: impl Fn(&[u8]) -> bool,
    ) -> Option<Key> {
        let is_other = |lock: &&[u8]| !is_meant(lock);
        let other = match found {
            ClaimRef::Grant(fence) => {
                let grant = self.grants.get(zone, &fence)?;
                self.visible_grant_lock_keys(grant).find(is_other)
            }
            ClaimRef::Ticket(id) => {
                let ticket = self.tickets.get(zone, &id)?;
                self.locks_needing_permission(ticket).find(is_other)
            }
            ClaimRef::Session(id) | ClaimRef::HeldBy(id) => {
                let session = self.sessions.at(self.find_live_session(zone, id)?);
                let grants = self.session_grants(session);
                let held = grants.flat_map(|grant| self.visible_grant_lock_keys(grant));
                let with_claims = found == ClaimRef::Session(id);
                let tickets = self.tickets.in_session(session).take_while(|_| with_claims);
                let requested = tickets.flat_map(|ticket| self.locks_needing_permission(ticket));
                held.chain(requested).find(is_other)
            }
        };
        other.map(Key::copied)
    }

    /// Whether a waiting claim names a lock that is not `visible`.
    pub(crate) fn names_hidden_lock(
        &self,
        zone: ZoneId,
        id: TicketId,
        visible: &PermittedLocks<'_>,
    ) -> bool {
        let ticket = self
            .tickets
            .get(zone, &id)
            .filter(|_| !visible.contains_all());
        ticket.is_some_and(|ticket| {
            self.candidate_lock_keys(ticket)
                .any(|key| !visible.contains(key))
        })
    }

    /// Whether a grant holds this lock; a claim that waits, or a session, has none to be named by.
    pub(crate) fn is_grant_holding_lock(&self, zone: ZoneId, found: ClaimRef, key: &Key) -> bool {
        match found {
            ClaimRef::Grant(fence) => self.find_grant(zone, key.as_bytes(), fence).is_some(),
            ClaimRef::Ticket(_) | ClaimRef::Session(_) | ClaimRef::HeldBy(_) => false,
        }
    }

    /// Zero if there is no such grant.
    pub(crate) fn lock_delay_ms(&self, zone: ZoneId, fence: Fence) -> u64 {
        self.grants
            .get(zone, &fence)
            .map_or(0, |grant| grant.delay_ms.into())
    }

    /// Whether it may come yet, by an entry that is not applied here.
    pub(crate) fn can_claim_appear_later(&self, zone: ZoneId, found: ClaimRef) -> bool {
        match found {
            ClaimRef::Grant(fence) => fence > self.highest_fence_in(zone),
            ClaimRef::Ticket(id) => !self.is_ticket_id_applied(id),
            ClaimRef::Session(id) | ClaimRef::HeldBy(id) => {
                id >= self.session_id_for_position(LogPosition::first_after(self.applied))
            }
        }
    }

    /// Whether a grant holds such a lock, or keeps it closed. Counters of limits count too.
    pub(crate) fn has_matching_lock(
        &self,
        zone: ZoneId,
        fence: Fence,
        is_match: impl Fn(&[u8]) -> bool,
    ) -> bool {
        let grant = self.grants.get(zone, &fence).into_iter();
        let mut holds = grant.flat_map(|grant| self.grants.holds_of(grant));
        holds.any(|(_, hold)| is_match(&self.locks.at(hold.lock).key))
    }

    /// The keys of a grant, in canonical order, without the counters of limits.
    pub(in crate::machine) fn visible_grant_lock_keys(
        &self,
        grant: &Grant,
    ) -> impl Iterator<Item = &[u8]> {
        let holds = self.grants.holds_of(grant);
        let keys = holds.map(|(_, hold)| &*self.locks.at(hold.lock).key);
        keys.filter(|key| !is_limit_counter(key))
    }

    /// The keys of a grant, in canonical order.
    pub(super) fn grant_lock_keys(&self, grant: &Grant) -> Vec<Key> {
        self.visible_grant_lock_keys(grant)
            .map(Key::copied)
            .collect()
    }

    /// The keys of [`Self::requested_lock_keys`], and those that a claim
    /// for any skips until they have no taint.
    pub(in crate::machine) fn candidate_lock_keys<'a>(
        &'a self,
        ticket: &'a Ticket,
    ) -> impl Iterator<Item = &'a [u8]> {
        let skipped = ticket
            .taints
            .iter()
            .flat_map(|taints| &taints.skipped_locks);
        let skipped = skipped.map(|part| part.key.as_bytes());
        self.requested_lock_keys(ticket).chain(skipped)
    }

    /// The keys that a waiting claim named.
    pub(in crate::machine) fn requested_lock_keys<'a>(
        &'a self,
        ticket: &'a Ticket,
    ) -> impl Iterator<Item = &'a [u8]> {
        let requested = ticket
            .requested_locks()
            .into_iter()
            .flat_map(|parts| parts.iter());
        let claimed = self
            .claimed_locks(ticket)
            .filter(|_| ticket.requested_locks().is_none());
        let claimed = claimed.map(|claimed| &*self.locks.at(claimed.lock).key);
        requested.map(|part| part.key.as_bytes()).chain(claimed)
    }
}
