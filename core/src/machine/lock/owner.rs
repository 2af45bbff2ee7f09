//! Owners: a name by which a user finds its own grant again, without the token.
//!
//! An owner never gets its grant a second time, or two jobs with one owner would both work under one
//! fence. So a claim for a lock that its owner holds is refused: on arrival, at its turn, when it confirms
//! an offer, and when a lock is transferred to it. That also leaves at most one grant to be found.
//!
//! From level 5 on, only the chosen locks of a claim for any count, so an owner can book several of a pool.

use crate::base::collections::record_table::Ref;
use crate::base::ids::{Fence, ZoneId};
use crate::machine::Machine;
use crate::machine::store::records::{Grant, Ticket, User};
use crate::protocol::answer::{self, Refusal};
use crate::protocol::key::Key;
use crate::protocol::lock_set::LockSet;
use alloc::vec;

/// An owner's name counts only for one user in one zone.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(in crate::machine) struct Owner<'a> {
    pub(in crate::machine) zone: ZoneId,
    pub(in crate::machine) user: Option<Ref<User>>,
    pub(in crate::machine) name: &'a [u8],
}

impl Machine {
    /// The grant by which an owner of this user holds a lock.
    pub(crate) fn owned_grant(
        &self,
        zone: ZoneId,
        user: &[u8],
        owner: &[u8],
        key: &Key,
    ) -> Option<answer::Grant> {
        let at = self.find_owned_grant(self.owner_named(zone, user, owner)?, key.as_bytes())?;
        Some(self.describe_grant(at, self.held_lock_set(at), true))
    }

    pub(super) fn is_held_by_owner(
        &self,
        zone: ZoneId,
        user: &[u8],
        owner: &[u8],
        key: &[u8],
    ) -> bool {
        let find = |owner| self.find_owned_grant(owner, key);
        !owner.is_empty() && self.owner_named(zone, user, owner).and_then(find).is_some()
    }

    /// Whether the grant with this fence has an owner.
    pub(crate) fn has_owner(&self, zone: ZoneId, fence: Fence) -> bool {
        let found = self.grant_by_fence(zone, fence);
        found.is_some_and(|at| self.grants.at(at).owner().is_some())
    }

    /// Refuses a new claim if its owner holds one of its locks.
    pub(in crate::machine) fn check_owner_holds_none(
        &self,
        zone: ZoneId,
        user: &[u8],
        owner: Option<&[u8]>,
        parts: &LockSet,
    ) -> Result<(), Refusal> {
        let Some(owner) = owner.and_then(|name| self.owner_named(zone, user, name)) else {
            return Ok(());
        };
        let keys = parts.iter().map(|part| part.key.as_bytes());
        self.owned_refusal(owner, keys, None).map_or(Ok(()), Err)
    }

    /// The refusal of a waiting claim whose owner holds one of its locks. The grant `ending` does not count.
    pub(in crate::machine) fn ticket_owned_refusal(
        &self,
        ticket: &Ticket,
        ending: Option<Ref<Grant>>,
    ) -> Option<Refusal> {
        let options = ticket
            .options()
            .filter(|options| !options.owner.is_empty())?;
        let owner = Owner {
            zone: ticket.zone,
            user: options.user,
            name: &options.owner,
        };
        if options.any && options.any_count.is_some() {
            let chosen = self.choose_locks(ticket, ending)?;
            let keys = chosen.iter().map(|at| &*self.locks.at(*at).key);
            return self.owned_refusal(owner, keys, ending);
        }
        self.owned_refusal(owner, self.requested_lock_keys(ticket), ending)
    }

    fn owned_refusal<'a>(
        &self,
        owner: Owner<'_>,
        mut keys: impl Iterator<Item = &'a [u8]>,
        ending: Option<Ref<Grant>>,
    ) -> Option<Refusal> {
        keys.find_map(|key| {
            let at = self.find_owned_grant(owner, key);
            let at = at.filter(|at| Some(*at) != ending)?;
            let lock = self.locks.find(owner.zone, key)?;
            let mode = self.grants.packed_mode_of(at, lock)?;
            let by = vec![self.holder_as_blocker(self.grants.at(at), lock, mode)];
            Some(Refusal::Owned { by })
        })
    }

    /// `None` if the user has no locks in the zone.
    fn owner_named<'a>(&self, zone: ZoneId, user: &[u8], name: &'a [u8]) -> Option<Owner<'a>> {
        let user = match user {
            [] => None,
            _ => Some(self.users.find(zone, user)?),
        };
        Some(Owner { zone, user, name })
    }

    fn find_owned_grant(&self, owner: Owner<'_>, key: &[u8]) -> Option<Ref<Grant>> {
        let lock = self.locks.find(owner.zone, key)?;
        let is_alive = |grant: &Grant| self.is_grant_alive(grant);
        self.grants.find_owned(owner, lock, is_alive)
    }
}
