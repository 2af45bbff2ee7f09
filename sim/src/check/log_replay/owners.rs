//! An owner has at most one grant of a lock, finds it without the token, and keeps it even if no client
//! was told of it.

use super::super::Violations;
use super::{LogReplay, PendingClaim};
use crate::check::lock_holders::are_modes_compatible;
use crate::run::coverage::{Mark, Marks};
use bytes::Bytes;
use std::collections::BTreeMap;
use tenure_core::base::feature_level::Level;
use tenure_core::base::ids::{Fence, Slot, ZoneId};
use tenure_core::protocol::answer::{Blocker, Grant};
use tenure_core::protocol::command::{Command, Operation};
use tenure_core::protocol::key::Key;
use tenure_core::protocol::lock_set::Part;

const ONLY_CHOSEN_LOCKS: &str = "an owner may book several locks of a pool";

/// An owner's name counts only for one user in one zone.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct Owner {
    /// The zone.
    pub zone: ZoneId,
    /// The user. It is empty for clients that need no rights.
    pub user: Bytes,
    /// The name.
    pub name: Bytes,
}

impl Owner {
    fn of_claim(command: &Command) -> Option<Self> {
        let Operation::Acquire(acquire) = &command.operation else {
            return None;
        };
        Some(Self {
            zone: command.zone,
            user: command.principal.clone(),
            name: acquire.owner.as_ref()?.clone(),
        })
    }
}

/// The owners of all grants that ever had one.
#[derive(Debug, Default)]
pub(super) struct OwnerLedger {
    by_grant: BTreeMap<(ZoneId, Fence), Owner>,
    /// The owned grants of the present entry. They are checked at its end, because the events report a
    /// grant before the release that made it possible.
    new_grants: Vec<(ZoneId, Fence)>,
    /// The grants that refusals of the present entry name, with the owners of the refused claims.
    named_grants: Vec<(Fence, Owner)>,
    /// The waiting claims with a choice that the present entry has refused, each for a grant of its owner.
    refused_choices: Vec<(Fence, PendingClaim)>,
}

impl OwnerLedger {
    pub(super) fn has_owner(&self, zone: ZoneId, fence: Fence) -> bool {
        self.by_grant.contains_key(&(zone, fence))
    }

    fn is_owned_by(&self, fence: Fence, owner: &Owner) -> bool {
        self.by_grant.get(&(owner.zone, fence)) == Some(owner)
    }

    pub(super) fn on_waiter_refused(&mut self, claim: &PendingClaim, by: &[Blocker]) {
        if claim.candidates.len() > claim.wanted_count() {
            self.refused_choices
                .extend(by.first().map(|it| (it.fence, claim.clone())));
        }
    }

    /// A claim or a conversion got a new grant.
    pub(super) fn on_granted(&mut self, command: &Command, grant: &Grant) {
        let owner = match &command.operation {
            Operation::Convert(convert) => self.by_grant.get(&(grant.zone, convert.fence)).cloned(),
            _ => Owner::of_claim(command),
        };
        if let Some(owner) = owner {
            self.by_grant.insert((grant.zone, grant.fence), owner);
            self.new_grants.push((grant.zone, grant.fence));
        }
    }
}

impl LogReplay {
    /// The grants among `fences` that belong to this owner and have not expired.
    fn grants_of_owner(&self, owner: &Owner, fences: &[Fence]) -> Vec<Fence> {
        let is_owned = |fence: &Fence| {
            self.owners.is_owned_by(*fence, owner)
                && self.locks.is_unexpired(owner.zone, *fence, self.stamp)
        };
        fences.iter().copied().filter(is_owned).collect()
    }

    pub(super) fn is_held_by_owner(&self, command: &Command, key: &Key) -> bool {
        Owner::of_claim(command).is_some_and(|owner| {
            let holders = self.locks.holders(command.zone, key);
            holders
                .iter()
                .any(|it| self.owners.is_owned_by(*it, &owner))
        })
    }

    /// The locks of a claim for any that its owner does not hold, and below level 5 all. Other commands have none.
    pub(super) fn unowned_candidates(&self, command: &Command) -> Vec<Part> {
        let is_unowned = |part: &&Part| {
            self.level() < Level::VERSION_0_4 || !self.is_held_by_owner(command, &part.key)
        };
        match &command.operation {
            Operation::Acquire(claim) if claim.any.is_some() => {
                claim.parts.iter().filter(is_unowned).cloned().collect()
            }
            _ => Vec::new(),
        }
    }

    /// A new claim was refused for a grant of its owner. One of this entry may be newer than its choice.
    pub(super) fn check_owner_leaves_too_few(
        &self,
        command: &Command,
        by: &[Blocker],
        errors: &mut Violations,
    ) {
        let is_new = |it: &Blocker| self.owners.new_grants.contains(&(command.zone, it.fence));
        errors.check(
            !self.has_enough_candidates(command)
                || by.iter().any(is_new)
                || self.level() < Level::VERSION_0_4,
            ONLY_CHOSEN_LOCKS,
            || format!("{command:?} was refused because of {by:?}"),
        );
    }

    /// A waiting claim can have chosen a lock of its owner only if it could share it.
    fn check_refused_choices(&mut self, errors: &mut Violations) {
        for (fence, claim) in std::mem::take(&mut self.owners.refused_choices) {
            let Some(live) = self.locks.live_grant(claim.command.zone, fence) else {
                continue;
            };
            let can_share = |part: &Part| {
                live.parts
                    .of(&part.key)
                    .is_some_and(|held| are_modes_compatible(held.mode, part.mode))
            };
            let is_allowed = claim.parts.iter().any(can_share) || claim.level < Level::VERSION_0_4;
            errors.check(is_allowed, ONLY_CHOSEN_LOCKS, || {
                format!("{claim:?} was refused because of {live:?}")
            });
        }
    }

    /// Checks the owned grants and the refusals of an entry that was read.
    pub(super) fn check_owners(&mut self, errors: &mut Violations) {
        self.check_refused_choices(errors);
        for (zone, fence) in std::mem::take(&mut self.owners.new_grants) {
            let owner = &self.owners.by_grant[&(zone, fence)];
            let live = self.locks.live_grant(zone, fence);
            for part in live.iter().flat_map(|live| live.parts.iter()) {
                let owned = self.grants_of_owner(owner, &self.locks.holders(zone, &part.key));
                errors.check(owned.len() <= 1, "an owner has one grant of a lock", || {
                    format!("{owner:?} holds {} by {owned:?}", part.key)
                });
            }
        }
        for (fence, owner) in std::mem::take(&mut self.owners.named_grants) {
            let is_valid = self.owners.is_owned_by(fence, &owner);
            errors.check(is_valid, "no refusal without its reason", || {
                format!("{fence} is no grant of {owner:?}")
            });
        }
    }

    /// A claim, or a transfer to one, was refused because its owner holds the lock.
    pub(super) fn on_owned_refusal(
        &mut self,
        command: &Command,
        by: &[Blocker],
        errors: &mut Violations,
        marks: &mut Marks,
    ) {
        marks.hit(Mark::Owned);
        let claim = match &command.operation {
            // The claim has ended with the same refusal.
            Operation::Confirm { .. } => return,
            Operation::Transfer { to, .. } => self.tickets.get(to).map(|it| &it.command),
            _ => Some(command),
        };
        let named = by.first().map(|it| it.fence);
        let named = named.zip(claim.and_then(Owner::of_claim));
        // The answer with an upgraded grant may follow in this entry.
        let has_ended = |fence| {
            self.owners.has_owner(command.zone, fence)
                && self.locks.live_grant(command.zone, fence).is_none()
        };
        let is_valid = named.as_ref().is_some_and(|(fence, _)| !has_ended(*fence));
        errors.check(is_valid, "no refusal without its reason", || {
            format!("{command:?} was refused because of {by:?}")
        });
        self.owners.named_grants.extend(named);
    }

    /// A server has released a grant, or given it an end, because no client was told of it.
    pub(super) fn check_undone_grant_has_no_owner(
        &self,
        zone: ZoneId,
        fence: Fence,
        errors: &mut Violations,
    ) {
        errors.check(
            !self.owners.has_owner(zone, fence),
            "an owned grant is not undone as undelivered",
            || format!("fence {fence}"),
        );
    }

    /// A server says by which grant an owner holds a lock after `slot`.
    pub fn check_owner_lookup(
        &self,
        slot: Slot,
        owner: &Owner,
        key: &Key,
        found: Option<Fence>,
        errors: &mut Violations,
    ) {
        let holders = self.reads.holders_at(slot, owner.zone, key);
        let is_valid = match found {
            Some(fence) => holders.contains(&fence) && self.owners.is_owned_by(fence, owner),
            None => self.grants_of_owner(owner, holders).is_empty(),
        };
        errors.check(is_valid, "an owner finds its grant and no other", || {
            format!("{owner:?} found {found:?} at {slot}, and {key} has {holders:?}")
        });
    }
}
