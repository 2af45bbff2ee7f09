//! The voters of the cluster, and how they change from one stop-sign to the next.
//!
//! A change of the voters ends an *epoch*. Its last entry is the stop-sign, which names the voters
//! of the next one (Lorch et al. 2006, "The SMART way to migrate replicated stateful services";
//! rules 28 to 30). Until then, an operator's changes are only stored as planned, in the member's
//! [`PlannedRole`]. So a new member first learns the log without a vote, and a member that leaves votes
//! until the others can do without it.

use super::codec::{decode_prefix, serialize};
use super::{ChangeConflict, FormError, Member, SharedConfig};
use crate::base::ids::{Epoch, NodeId, Slot};
use crate::base::limits::MEMBERS_MAX;
use alloc::vec::Vec;
use bytes::Bytes;
use serde::{Deserialize, Serialize};

// The order of the variants is their number in the log: add at the end only.
/// The role of a member.
#[derive(Clone, Copy, Debug, Default, Eq, PartialEq, Serialize, Deserialize)]
pub enum Role {
    /// Votes, keeps the locks, takes clients, and may lead.
    #[default]
    Voter,
    /// Only votes and keeps the log. It never leads and takes no clients. It can give a third site
    /// a vote.
    QuorumOnly,
    /// Keeps the locks and takes clients, but does not vote. It may be slow, far away, or new.
    Observer,
}

// The order of the variants is their number in the log: add at the end only.
/// The change that is planned for a member. It takes effect as soon as the cluster is ready.
#[derive(Clone, Copy, Debug, Eq, PartialEq, Serialize, Deserialize)]
pub enum PlannedRole {
    /// The member gets this role. A new member first needs the state that the others have.
    Become(Role),
    /// The member leaves.
    Leave,
    /// The member leaves once this new member votes.
    MakeRoomFor(NodeId),
    /// The server gets this role if an operator approves it. Until then it gets no data.
    Ask(Role),
}

/// A member that votes.
#[derive(Clone, Copy, Debug, Eq, PartialEq, Serialize, Deserialize)]
pub struct Seat {
    /// The number of the member.
    pub node: NodeId,
    /// Its role, which is never an observer's.
    pub role: Role,
}

/// The voters of one epoch, ordered by number. There is at least one, and enough of them are full
/// voters: at least one member of every majority of the others keeps the locks.
#[derive(Clone, Debug, Default, Eq, PartialEq, Serialize, Deserialize)]
pub struct Membership {
    epoch: Epoch,
    base: Slot,
    seats: Vec<Seat>,
}

impl Membership {
    /// The voters of the slots above `base`, where the epoch before was stopped.
    pub fn new(epoch: Epoch, base: Slot, seats: Vec<Seat>) -> Result<Self, ChangeConflict> {
        check_seats(&seats)?;
        Ok(Self { epoch, base, seats })
    }

    /// Checks what [`Self::new`] requires.
    pub(super) fn check(&self) -> Result<(), ChangeConflict> {
        check_seats(&self.seats)
    }

    /// The number of the epoch.
    pub const fn epoch(&self) -> Epoch {
        self.epoch
    }

    /// The slot of the stop-sign that ended the previous epoch. Zero if there was none. Entries
    /// above it that were accepted in an earlier epoch are void (rule 28).
    pub const fn base(&self) -> Slot {
        self.base
    }

    /// The voters, ordered by number.
    pub fn seats(&self) -> &[Seat] {
        &self.seats
    }

    /// The role with which `node` votes. None if it does not vote.
    pub fn role(&self, node: NodeId) -> Option<Role> {
        let seat = self.seats.iter().find(|seat| seat.node == node);
        seat.map(|seat| seat.role)
    }

    /// How many votes are a majority.
    pub fn quorum(&self) -> usize {
        self.seats.len() / 2 + 1
    }

    /// Encodes the membership for a stop-sign's command and for the superblock.
    pub fn encode(&self) -> Bytes {
        serialize(self).into()
    }

    /// Decodes the result of [`Self::encode`].
    pub fn parse(bytes: &[u8]) -> Result<Self, FormError> {
        let (found, rest) = decode_prefix::<Self>(bytes)?;
        if !rest.is_empty() {
            return Err(FormError::Trailing { extra: rest.len() });
        }
        found
            .check()
            .map_err(|_| FormError::Impossible("no member can lead"))?;
        Ok(found)
    }
}

/// Checks whether these members can be the voters of an epoch. Of `n` voters `f = (n - 1) / 2` may
/// fail, so at least `f + 1` must keep the locks (rule 6).
fn check_seats(seats: &[Seat]) -> Result<(), ChangeConflict> {
    if seats.len() > MEMBERS_MAX {
        return Err(ChangeConflict::Members);
    }
    let in_order = seats.is_sorted_by(|one, next| one.node < next.node);
    let votes = seats.iter().all(|seat| seat.role != Role::Observer);
    let full = leader_eligible_voters(seats).count();
    let missing_max = seats.len().saturating_sub(1) / 2;
    if in_order && votes && full > missing_max {
        Ok(())
    } else {
        Err(ChangeConflict::Voters)
    }
}

fn leader_eligible_voters(seats: &[Seat]) -> impl Iterator<Item = NodeId> {
    let full = seats.iter().filter(|seat| seat.role == Role::Voter);
    full.map(|seat| seat.node)
}

impl Member {
    /// Whether the server was let in, so that the members exchange messages with it.
    pub const fn is_in(&self) -> bool {
        !matches!(self.next, Some(PlannedRole::Ask(_)))
    }

    /// Whether clients may be told its addresses. Those of a server that waits for approval are
    /// chosen by whoever has the invitation.
    pub const fn is_advertised(&self) -> bool {
        self.is_in() && !matches!(self.role, Role::QuorumOnly)
    }

    const fn is_voter(&self) -> bool {
        !matches!(self.role, Role::Observer)
    }
}

impl SharedConfig {
    /// The current voters.
    pub fn membership(&self) -> Membership {
        Membership {
            epoch: self.epoch,
            base: self.epoch_base,
            seats: self.seats_by_role(|member| member.is_voter().then_some(member.role)),
        }
    }

    /// The members to which `role` gives a role, each with that role.
    fn seats_by_role(&self, role: impl Fn(&Member) -> Option<Role>) -> Vec<Seat> {
        let seat = |member: &Member| {
            role(member).map(|role| Seat {
                node: member.node,
                role,
            })
        };
        self.members.iter().filter_map(seat).collect()
    }

    /// Whether no change of a member is planned.
    pub fn has_no_planned_change(&self) -> bool {
        let waits = |member: &Member| member.next.is_some() && member.is_in();
        !self.members.iter().any(waits)
    }

    /// New members that wait for a vote. They first need the state that the others have.
    pub fn joining_members(&self) -> impl Iterator<Item = NodeId> + '_ {
        let awaits_vote = |member: &&Member| {
            let will_vote =
                matches!(member.next, Some(PlannedRole::Become(role)) if role != Role::Observer);
            will_vote && !member.is_voter()
        };
        self.members
            .iter()
            .filter(awaits_vote)
            .map(|member| member.node)
    }

    /// The voters of the next epoch, if they are to change and can change. New members are included
    /// only if they are `ready`. The epoch does not change if all possible leaders of the next one
    /// would be drained. Then a member that is to leave waits for the new member that makes it
    /// dispensable.
    pub fn next_membership(&self, at: Slot, ready: impl Fn(NodeId) -> bool) -> Option<Membership> {
        let arrives = |node| ready(node) && self.joining_members().any(|joining| joining == node);
        let role = |member: &Member| match member.next {
            Some(PlannedRole::Become(role)) if member.is_voter() || arrives(member.node) => {
                Some(role)
            }
            Some(PlannedRole::Leave) => None,
            Some(PlannedRole::MakeRoomFor(node)) if arrives(node) || self.is_voter(node) => None,
            Some(PlannedRole::Become(_) | PlannedRole::MakeRoomFor(_) | PlannedRole::Ask(_))
            | None => Some(member.role),
        };
        let seats =
            self.seats_by_role(|member| role(member).filter(|role| *role != Role::Observer));
        let next = Membership::new(self.epoch.next(), at, seats).ok()?;
        self.check_has_undrained_leader(leader_eligible_voters(&next.seats))
            .ok()?;
        (next.seats != self.membership().seats).then_some(next)
    }

    fn is_voter(&self, node: NodeId) -> bool {
        self.member(node).is_some_and(Member::is_voter)
    }

    /// Checks that the members can form a cluster after all planned changes.
    pub(super) fn check_planned_membership(&self) -> Result<(), ChangeConflict> {
        let future = |member: &Member| match member.next {
            None => Some(member.role),
            Some(PlannedRole::Become(role)) => Some(role),
            Some(PlannedRole::Ask(_)) => Some(Role::Observer),
            Some(PlannedRole::Leave | PlannedRole::MakeRoomFor(_)) => None,
        };
        let stays = self.seats_by_role(future);
        if usize::from(self.policy.members_min) > stays.len() {
            return Err(ChangeConflict::MembersMin);
        }
        self.check_has_undrained_leader(leader_eligible_voters(&stays))?;
        let voters = stays.into_iter().filter(|seat| seat.role != Role::Observer);
        check_seats(&voters.collect::<Vec<Seat>>())
    }

    /// Checks that at least one full voter is not drained.
    pub(super) fn check_has_undrained_leader(
        &self,
        full: impl Iterator<Item = NodeId>,
    ) -> Result<(), ChangeConflict> {
        let mut full = full.peekable();
        // Another check requires that there are full voters.
        let is_empty = full.peek().is_none();
        if is_empty || full.any(|node| !self.is_draining(node)) {
            Ok(())
        } else {
            Err(ChangeConflict::Leaders)
        }
    }

    /// Adds a server that asked to become a member, or that an operator added. It first learns the
    /// log without a vote.
    pub(super) fn add_non_voting_member(
        &mut self,
        member: &Member,
        next: PlannedRole,
    ) -> Result<(), ChangeConflict> {
        if member.node <= self.max_node_id {
            return Err(ChangeConflict::NodeUsed);
        }
        if self.members.len() + self.leaving.len() >= MEMBERS_MAX {
            return Err(ChangeConflict::Members);
        }
        self.max_node_id = member.node;
        let is_settled = next == PlannedRole::Become(Role::Observer);
        self.members.push(Member {
            role: Role::Observer,
            next: (!is_settled).then_some(next),
            ..member.clone()
        });
        self.check_planned_membership()
    }

    /// Plans another role for a member. If the member has this role already, this cancels a planned
    /// change.
    pub(super) fn plan_role(&mut self, node: NodeId, role: Role) -> Result<(), ChangeConflict> {
        let member = self.member_mut(node)?;
        member.next = (member.role != role).then_some(PlannedRole::Become(role));
        self.cancel_orphaned_replacements();
        self.check_planned_membership()
    }

    /// Plans the removal of a member. A member without a vote is removed at once.
    pub(super) fn plan_removal(&mut self, node: NodeId) -> Result<(), ChangeConflict> {
        let member = self.member_mut(node)?;
        if member.is_voter() {
            member.next = Some(PlannedRole::Leave);
        } else {
            self.remove_members(|member| member.node == node);
        }
        self.check_planned_membership()
    }

    /// Plans to replace `old` by `new` with the same role.
    pub(super) fn plan_replacement(
        &mut self,
        old: NodeId,
        new: &Member,
    ) -> Result<(), ChangeConflict> {
        let leaver = self.member_mut(old)?;
        if leaver.is_voter() {
            let role = leaver.role;
            leaver.next = Some(PlannedRole::MakeRoomFor(new.node));
            return self.add_non_voting_member(new, PlannedRole::Become(role));
        }
        // The old member was to vote, but never came. A member that was to leave for it now leaves
        // for the new one.
        let role = match leaver.next {
            Some(PlannedRole::Become(role) | PlannedRole::Ask(role)) => role,
            Some(PlannedRole::Leave | PlannedRole::MakeRoomFor(_)) | None => leaver.role,
        };
        self.members.retain(|member| member.node != old);
        for member in &mut self.members {
            if member.next == Some(PlannedRole::MakeRoomFor(old)) {
                member.next = Some(PlannedRole::MakeRoomFor(new.node));
            }
        }
        self.add_non_voting_member(new, PlannedRole::Become(role))
    }

    /// Lets in a server that has asked to become a member.
    pub(super) fn approve_member(&mut self, node: NodeId) -> Result<(), ChangeConflict> {
        let member = self.member_mut(node)?;
        let Some(PlannedRole::Ask(role)) = member.next else {
            return Err(ChangeConflict::NotAsked);
        };
        member.next = (role != Role::Observer).then_some(PlannedRole::Become(role));
        self.check_planned_membership()
    }

    /// Ends the epoch, and begins the next one with the voters of `next`.
    pub(super) fn begin_epoch(&mut self, next: &Membership) {
        assert!(next.epoch > self.epoch, "epochs go forward");
        self.epoch = next.epoch;
        self.epoch_base = next.base;
        self.remove_members(|member| {
            let is_leaving = matches!(
                member.next,
                Some(PlannedRole::Leave | PlannedRole::MakeRoomFor(_))
            );
            is_leaving && next.role(member.node).is_none()
        });
        for member in &mut self.members {
            member.role = next.role(member.node).unwrap_or(Role::Observer);
            if member.next == Some(PlannedRole::Become(member.role)) {
                member.next = None;
            }
        }
        assert!(
            self.membership() == *next,
            "a stop-sign speaks of members, and of the configuration just before it"
        );
    }

    /// Removes members. Former voters stay reachable until the next epoch works (rule 30).
    fn remove_members(&mut self, goes: impl Fn(&Member) -> bool) {
        let members = core::mem::take(&mut self.members).into_iter();
        let (gone, stay): (Vec<Member>, Vec<Member>) = members.partition(|member| goes(member));
        self.members = stay;
        self.cancel_orphaned_replacements();
        self.leaving
            .extend(gone.into_iter().filter(Member::is_voter));
    }

    /// Keeps a member that was to leave for a new one, if the new one will never vote.
    fn cancel_orphaned_replacements(&mut self) {
        let counts = |member: &&Member| match member.next {
            Some(PlannedRole::Become(role) | PlannedRole::Ask(role)) => role != Role::Observer,
            Some(PlannedRole::Leave | PlannedRole::MakeRoomFor(_)) | None => member.is_voter(),
        };
        let coming = self.members.iter().filter(counts).map(|member| member.node);
        let coming: Vec<NodeId> = coming.collect();
        for member in &mut self.members {
            if matches!(member.next, Some(PlannedRole::MakeRoomFor(node)) if !coming.contains(&node))
            {
                member.next = None;
            }
        }
    }

    pub(super) fn member_mut(&mut self, node: NodeId) -> Result<&mut Member, ChangeConflict> {
        let mut members = self.members.iter_mut();
        let found = members.find(|member| member.node == node);
        found.ok_or(ChangeConflict::NoSuchMember)
    }
}

#[cfg(test)]
mod tests;
