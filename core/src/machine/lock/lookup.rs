//! Finds the locks of a grant, a waiting claim or a session that a request names.

use crate::base::ids::{Fence, SessionId, TicketId, ZoneId};
use crate::machine::store::records::{Grant, Ticket};
use crate::machine::{LogPosition, Machine};
use crate::protocol::key::{Key, is_counter};

/// An item that a request names instead of locks.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(crate) enum LockOwnerRef {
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
    pub(crate) fn lock_besides(
        &self,
        zone: ZoneId,
        found: LockOwnerRef,
        is_meant: impl Fn(&[u8]) -> bool,
    ) -> Option<Key> {
        let is_other = |lock: &&[u8]| !is_meant(lock);
        let other = match found {
            LockOwnerRef::Grant(fence) => {
                let grant = self.grants.at(self.grant_under(zone, fence)?);
                self.locks_held(grant).find(is_other)
            }
            LockOwnerRef::Ticket(id) => {
                let ticket = self.tickets.get(zone, &id)?;
                self.locks_wanted(ticket).find(is_other)
            }
            LockOwnerRef::Session(id) | LockOwnerRef::HeldBy(id) => {
                let session = self.sessions.at(self.session_of(zone, id)?);
                let grants = self.grants_of(session);
                let held = grants.flat_map(|grant| self.locks_held(grant));
                let with_claims = found == LockOwnerRef::Session(id);
                let tickets = self.tickets.of(session).take_while(|_| with_claims);
                let wanted = tickets.flat_map(|ticket| self.locks_wanted(ticket));
                held.chain(wanted).find(is_other)
            }
        };
        other.map(Key::copied)
    }

    /// Whether a grant holds this lock; a claim that waits, or a session, has none to be named by.
    pub(crate) fn is_of(&self, zone: ZoneId, found: LockOwnerRef, key: &Key) -> bool {
        match found {
            LockOwnerRef::Grant(fence) => self.grant_of(zone, key.as_bytes(), fence).is_some(),
            LockOwnerRef::Ticket(_) | LockOwnerRef::Session(_) | LockOwnerRef::HeldBy(_) => false,
        }
    }

    /// Whether it may come yet, by an entry that is not applied here.
    pub(crate) fn may_come(&self, zone: ZoneId, found: LockOwnerRef) -> bool {
        match found {
            LockOwnerRef::Grant(fence) => {
                let zone = self.zones.get(&zone);
                fence > zone.map_or(self.fence_floor, |zone| zone.fence)
            }
            LockOwnerRef::Ticket(id) => !self.is_past(id),
            LockOwnerRef::Session(id) | LockOwnerRef::HeldBy(id) => {
                id >= self.session_id(LogPosition::after(self.applied))
            }
        }
    }

    /// The keys of a grant, in canonical order, without the counters of limits.
    pub(in crate::machine) fn locks_held(&self, grant: &Grant) -> impl Iterator<Item = &[u8]> {
        let holds = self.grants.holds_of(grant);
        let keys = holds.map(|(_, hold)| &*self.locks.at(hold.lock).key);
        keys.filter(|key| !is_counter(key))
    }

    /// The keys that a waiting claim named.
    pub(in crate::machine) fn locks_wanted<'a>(
        &'a self,
        ticket: &'a Ticket,
    ) -> impl Iterator<Item = &'a [u8]> {
        let asked = ticket.asked().into_iter().flat_map(|parts| parts.iter());
        let wanted = self.wanted_by(ticket).filter(|_| ticket.asked().is_none());
        let wanted = wanted.map(|wanted| &*self.locks.at(wanted.lock).key);
        asked.map(|part| part.key.as_bytes()).chain(wanted)
    }
}
