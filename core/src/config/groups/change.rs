//! Changes of the directory.

use super::{
    CopyStep, Directory, DirectoryExtension, GroupInvite, GroupStage, HOME_NAME, MoveOutcome,
    MovePlan, MoveStage, MoveStep, ServerGroup, ZoneMove, ZoneOwner, check_group_name,
};
use crate::base::feature_level::Level;
use crate::base::ids::{ChangeId, ClusterId, NodeId, ServerGroupId, Slot};
use crate::base::limits::{GROUPS_MAX, INVITE_MS_MAX, MEMBERS_MAX};
use crate::base::time::ClusterTime;
use crate::config::shared::{check_member_texts, check_zone_name};
use crate::config::{Access, ChangeConflict, Member, Quota, Role, SharedConfig};
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::time::Duration;
use serde::{Deserialize, Serialize};

// The order of the variants is their number in the log: add at the end only.
/// A change of the directory. Home makes all but copies, and the steps of a move from another group.
#[derive(Clone, Debug, Eq, PartialEq, Serialize, Deserialize)]
pub enum GroupChange {
    /// Invite the founders of a new group. It replaces a group of this name that has not started, and
    /// inherits its number and zones. That one has served nothing.
    Invite {
        /// The name of the group.
        name: String,
        /// SHA-256 of the secret.
        secret_hash: [u8; 32],
        /// How many servers found the group.
        count: u8,
        /// How long the invitation is valid, in milliseconds of agreed time.
        ttl_ms: u64,
    },
    /// A founder joins with its invitation.
    Join {
        /// SHA-256 of the secret.
        secret_hash: [u8; 32],
        /// The server. It gets the next number.
        member: Member,
    },
    /// Create a zone in a group. The group adopts it with its next copy.
    Zone {
        /// The name of the zone.
        name: String,
        /// Its owner.
        group: ServerGroupId,
    },
    /// Record that the cluster of a group runs. Only then does it get a copy, and no founder can join
    /// any more. So servers that have lost their data cannot found a group again that has served.
    Start(ServerGroupId),
    /// Record a change among the servers of a group.
    Servers(ServerGroupId, ServerChange),
    /// At another group: copy a part of home's configuration.
    Copy {
        /// The change of home that is copied.
        from: ChangeId,
        /// The part.
        step: CopyStep,
    },
    /// Plan a move of zones to a new group.
    PlanMove(MovePlan),
    /// A step of the move with this ID.
    Move(ChangeId, MoveStep),
    /// Give up a group whose servers are stopped for good.
    Forget(ServerGroupId),
    /// Record the cluster that is restored from the backup of a group, and its only server.
    Restore(ServerGroupId, ClusterId, Member),
    /// Record that all groups have reached the fourth level.
    Upgrade,
}

/// What home learns from a running group.
#[derive(Clone, Debug, Eq, PartialEq, Serialize, Deserialize)]
pub struct GroupStatus {
    /// The newest change of home that it has copied completely.
    pub copied: ChangeId,
    servers: Vec<Member>,
    ended_move: Option<(ChangeId, MoveOutcome)>,
}

// The order of the variants is their number in the log: add at the end only.
/// A change of the servers of a group that take clients.
#[derive(Clone, Debug, Eq, PartialEq, Serialize, Deserialize)]
pub enum ServerChange {
    /// Add a server, or change its addresses.
    Set(Member),
    /// Remove a server.
    Remove(NodeId),
}

impl ServerChange {
    /// The next change from the `known` servers to the `wanted` ones. Removals go first, to make room.
    pub(super) fn next(known: &[Member], wanted: &[Member]) -> Option<Self> {
        let is_wanted = |node| wanted.iter().any(|server| server.node == node);
        let gone = known.iter().find(|server| !is_wanted(server.node));
        let changed = || {
            wanted
                .iter()
                .find(|server| !known.contains(server))
                .cloned()
        };
        gone.map(|server| Self::Remove(server.node))
            .or_else(|| changed().map(Self::Set))
    }

    pub(super) fn check(&self) -> Result<(), &'static str> {
        match self {
            Self::Set(member) => check_member_texts(member),
            Self::Remove(_) => Ok(()),
        }
    }
}

impl GroupChange {
    /// Checks the limits that can be checked without a configuration.
    pub(in crate::config) fn check(&self) -> Result<(), &'static str> {
        match self {
            Self::Invite { name, .. } if name.eq_ignore_ascii_case(HOME_NAME) => {
                Err("home is the name of the first group: choose another one")
            }
            Self::Invite { count, .. } if !(1..=MEMBERS_MAX).contains(&usize::from(*count)) => {
                Err("a group has 1 to 9 servers")
            }
            Self::Invite { ttl_ms, .. } if *ttl_ms > INVITE_MS_MAX => {
                Err("an invitation can last for at most a week")
            }
            Self::Invite { name, .. } => check_group_name(name),
            Self::Join { member, .. } | Self::Restore(.., member) => check_member_texts(member),
            Self::Zone { name, .. } => check_zone_name(name),
            Self::Start(_) | Self::Forget(_) | Self::Upgrade => Ok(()),
            Self::PlanMove(plan) => plan.check(),
            Self::Move(_, step) => step.check(),
            Self::Servers(_, change) => change.check(),
            Self::Copy { step, .. } => step.check(),
        }
    }

    /// The level from which all servers can read the change.
    pub(crate) fn required_level(&self) -> Level {
        let is_new = match self {
            Self::Upgrade => true,
            Self::Copy {
                step: CopyStep::RemoveZone(..),
                ..
            } => return Level::VERSION_0_4,
            Self::Copy {
                step: CopyStep::ReviseApiKey { .. } | CopyStep::Trust(_) | CopyStep::Untrust(_),
                ..
            } => return Level::VERSION_0_5,
            Self::Copy {
                step: CopyStep::AllowSignIns(_) | CopyStep::SignOut(_),
                ..
            } => return Level::VERSION_0_6,
            Self::Copy { step, .. } => step.needs_upgrade(),
            Self::PlanMove(plan) => plan.needs_upgrade(),
            Self::Move(_, step) => step.needs_upgrade(),
            Self::Invite { .. }
            | Self::Join { .. }
            | Self::Zone { .. }
            | Self::Start(_)
            | Self::Servers(..)
            | Self::Forget(_)
            | Self::Restore(..) => false,
        };
        match is_new {
            true => Level::VERSION_0_3,
            false => Level::SENDER_TIME,
        }
    }

    /// The kind of the change, and its subject. It has no secret, and no hash of one.
    pub fn summary(&self) -> String {
        match self {
            Self::Invite { name, count, .. } => format!("invite {count} servers to group {name}"),
            Self::Join { member, .. } => format!("the server at {} joins a group", member.peer),
            Self::Zone { name, group } => format!("create zone {name} in group {group}"),
            Self::Start(group) => format!("group {group} has started"),
            Self::Servers(group, _) => format!("change the servers of group {group}"),
            Self::Copy { from, .. } => format!("copy from change {from} of home"),
            Self::PlanMove(plan) => {
                format!("move {} zones to group {}", plan.zones.len(), plan.target)
            }
            Self::Move(id, step) => format!("move {id}: {}", step.summary()),
            Self::Forget(group) => format!("forget group {group}"),
            Self::Restore(group, _, server) => format!("restore group {group} at {}", server.peer),
            Self::Upgrade => "all groups run version 0.3 or later".into(),
        }
    }
}

impl SharedConfig {
    /// The members to which other groups send clients. Their roles are left out, so that only new
    /// addresses are a change.
    pub fn servers_for_clients(&self) -> Vec<Member> {
        let serves =
            |member: &&Member| member.role == Role::Voter && !self.is_draining(member.node);
        let without_plan = |member: &Member| Member {
            next: None,
            ..member.clone()
        };
        self.members
            .iter()
            .filter(serves)
            .map(without_plan)
            .collect()
    }

    /// What this group tells home.
    pub fn group_status(&self) -> GroupStatus {
        let last = self.directory.last_move();
        GroupStatus {
            copied: self.directory.copied,
            servers: self.servers_for_clients(),
            ended_move: last.and_then(|zone_move| Some((zone_move.id, zone_move.outcome()?))),
        }
    }

    /// At home: the change that records the end of the running move, if a group knows of it.
    pub fn move_end_in(&self, status: &GroupStatus) -> Option<GroupChange> {
        let (id, outcome) = status.ended_move?;
        let running = self.directory.running_move();
        let is_news = running
            .is_some_and(|zone_move| zone_move.id == id && zone_move.stage == MoveStage::Begun);
        is_news.then_some(GroupChange::Move(id, MoveStep::End(outcome)))
    }

    /// At home: the next change that records the status of a running group.
    pub fn next_change_for_group(
        &self,
        id: ServerGroupId,
        status: &GroupStatus,
    ) -> Option<GroupChange> {
        let group = self.directory.groups.get(&id)?;
        self.move_end_in(status)
            .or_else(|| match self.directory.stage_of(id) {
                GroupStage::Invited
                | GroupStage::Waiting
                | GroupStage::Receiving
                | GroupStage::Forgotten => None,
                GroupStage::Founding => Some(GroupChange::Start(id)),
                GroupStage::Started => ServerChange::next(&group.servers, &status.servers)
                    .map(|change| GroupChange::Servers(id, change)),
            })
    }

    /// At home: the change that follows when all groups have copied this configuration.
    pub fn change_after_all_copies(&self) -> Option<GroupChange> {
        let running = self.directory.running_move()?;
        let is_planned = matches!(running.stage, MoveStage::Planned { .. });
        is_planned.then_some(GroupChange::Move(running.id, MoveStep::Begin))
    }

    pub(in crate::config) fn apply_group_change(
        &mut self,
        at: Slot,
        stamp: ClusterTime,
        change: &GroupChange,
    ) -> Result<(), ChangeConflict> {
        if !matches!(change, GroupChange::Copy { .. } | GroupChange::Move(..)) {
            self.require_home()?;
        }
        // The copy that brings the extension comes before those that need it.
        let is_first = matches!(change, GroupChange::Upgrade | GroupChange::Copy { .. });
        if change.required_level() > Level::SENDER_TIME && !is_first {
            self.directory.require_upgrade()?;
        }
        self.change_directory(at, stamp, change)?;
        self.directory.remove_forgotten_groups();
        Ok(())
    }

    fn change_directory(
        &mut self,
        at: Slot,
        stamp: ClusterTime,
        change: &GroupChange,
    ) -> Result<(), ChangeConflict> {
        let change_id = ChangeId::new(at.get());
        match change {
            GroupChange::Invite {
                name,
                secret_hash,
                count,
                ttl_ms,
            } => {
                let invite = GroupInvite {
                    secret_hash: *secret_hash,
                    count: *count,
                    until: stamp.plus(Duration::from_millis(*ttl_ms)),
                };
                // The ID must only differ from those of other groups, and shows nothing of the secret.
                let cluster = ClusterId(secret_hash.first_chunk().copied().unwrap_or_default());
                self.directory.add_invited_group(ServerGroup {
                    invite: Some(invite),
                    ..ServerGroup::new(name, cluster)
                })
            }
            GroupChange::Join {
                secret_hash,
                member,
            } => self.directory.add_founder(stamp, secret_hash, member),
            GroupChange::Zone { name, group } => {
                let since = change_id;
                let group = *group;
                self.create_zone_in_group(name, ZoneOwner { since, group })
            }
            GroupChange::Start(id) if self.directory.stage_of(*id) == GroupStage::Founding => {
                self.directory.group_mut(*id)?.invite = None;
                Ok(())
            }
            GroupChange::Servers(id, _)
                if self.directory.stage_of(*id) == GroupStage::Forgotten =>
            {
                Err(ChangeConflict::NoSuchGroup)
            }
            GroupChange::Servers(id, change) => self.directory.change_servers(*id, change),
            GroupChange::Start(_) => Err(ChangeConflict::NoSuchGroup),
            GroupChange::Copy { from, step } => self.apply_copy_step(stamp, *from, step),
            GroupChange::PlanMove(plan)
                if plan.zones.iter().all(|zone| self.zones.contains_key(zone)) =>
            {
                self.directory.plan_move(change_id, stamp, plan)
            }
            GroupChange::PlanMove(_) => Err(ChangeConflict::NoSuchZone),
            GroupChange::Move(id, step) => self.directory.apply_move_step(at, stamp, *id, step),
            GroupChange::Forget(id) => self.directory.forget_group(*id),
            GroupChange::Restore(id, cluster, server) => {
                self.directory.replace_cluster(*id, *cluster, server)
            }
            GroupChange::Upgrade => self.directory.add_extension(self.cluster),
        }
    }

    /// Refuses a change of what home keeps, unless this is home.
    pub(in crate::config) fn require_home(&self) -> Result<(), ChangeConflict> {
        let is_home = self.directory.is_home();
        is_home.then_some(()).ok_or(ChangeConflict::NotHome)
    }

    /// Creates a zone, or gives one of a forgotten group to a new group, without its locks.
    fn create_zone_in_group(&mut self, name: &str, owner: ZoneOwner) -> Result<(), ChangeConflict> {
        let is_moved = self.directory.group_mut(owner.group)?.founded_by.is_some();
        match self.directory.stage_of(owner.group) {
            GroupStage::Invited => return Err(ChangeConflict::GroupIncomplete),
            GroupStage::Receiving => return Err(ChangeConflict::MoveRunning),
            GroupStage::Forgotten => return Err(ChangeConflict::NoSuchGroup),
            GroupStage::Waiting | GroupStage::Founding | GroupStage::Started => {}
        }
        if let Some(zone) = self.zone_named(name) {
            let old = self.directory.groups.get(&self.directory.owner_of(zone));
            let first_heir = old.and_then(|group| group.first_heir);
            if owner.group < first_heir.ok_or(ChangeConflict::ZoneExists)? || is_moved {
                return Err(ChangeConflict::GroupNotNew);
            }
            // Holders of the old group's leases may still work. Only an operator knows for how long.
            if self.directory.is_upgraded() {
                self.set_zone_access(name, Access::Frozen)?;
            }
        } else {
            self.create_or_update_zone(name, Quota::default())?;
            // The lost cluster may have had this zone, and the freeze of its restore covers only home.
            if self.frozen_until.is_some() {
                self.set_zone_access(name, Access::Frozen)?;
            }
        }
        let zone = self.zone_named(name).ok_or(ChangeConflict::NoSuchZone)?;
        self.directory.raise_owner(zone, owner);
        Ok(())
    }
}

impl Directory {
    pub(super) fn group_mut(
        &mut self,
        id: ServerGroupId,
    ) -> Result<&mut ServerGroup, ChangeConflict> {
        self.groups.get_mut(&id).ok_or(ChangeConflict::NoSuchGroup)
    }

    pub(super) fn next_group_id(&self) -> Result<ServerGroupId, ChangeConflict> {
        let listed = self.groups.keys().next_back().copied();
        let last = listed.max(self.extension.map(|extension| extension.highest_removed));
        let next = last.unwrap_or_default().get().checked_add(1);
        next.map(ServerGroupId::new).ok_or(ChangeConflict::Groups)
    }

    /// Refuses what servers below the fourth level cannot read, until no group has any.
    pub fn require_upgrade(&self) -> Result<(), ChangeConflict> {
        let is_upgraded = self.is_upgraded();
        is_upgraded.then_some(()).ok_or(ChangeConflict::OldGroups)
    }

    /// A move that has begun keeps the rules with which it began.
    fn add_extension(&mut self, home_cluster: ClusterId) -> Result<(), ChangeConflict> {
        if self.running_move().is_some_and(ZoneMove::has_begun) {
            return Err(ChangeConflict::MoveRunning);
        }
        self.extension.get_or_insert(DirectoryExtension {
            home_cluster,
            highest_removed: ServerGroupId::HOME,
        });
        Ok(())
    }

    /// At home: removes the forgotten groups that have no zone, and can get none.
    pub(super) fn remove_forgotten_groups(&mut self) {
        let Some(mut extension) = self.extension.filter(|_| self.is_home()) else {
            return;
        };
        for id in Vec::from_iter(self.groups.keys().copied()) {
            let is_target = self
                .running_move()
                .is_some_and(|zone_move| zone_move.plan.target == id);
            if self.stage_of(id) == GroupStage::Forgotten && !self.has_zones(id) && !is_target {
                self.groups.remove(&id);
                extension.highest_removed = extension.highest_removed.max(id);
            }
        }
        self.extension = Some(extension);
    }

    fn add_invited_group(&mut self, group: ServerGroup) -> Result<(), ChangeConflict> {
        let id = match self
            .group_named(&group.name)
            .map(|id| (id, self.stage_of(id)))
        {
            Some((_, GroupStage::Started | GroupStage::Forgotten)) => {
                return Err(ChangeConflict::GroupExists);
            }
            Some((_, GroupStage::Receiving)) => return Err(ChangeConflict::MoveRunning),
            Some((id, _)) => id,
            None if self.groups.len() >= GROUPS_MAX => return Err(ChangeConflict::Groups),
            None => self.next_group_id()?,
        };
        self.groups.insert(id, group);
        Ok(())
    }

    /// Removes an invited group. One with zones stays, for another invitation.
    pub(in crate::config) fn withdraw_invite(
        &mut self,
        id: ServerGroupId,
    ) -> Result<(), ChangeConflict> {
        if self.stage_of(id) == GroupStage::Receiving {
            return Err(ChangeConflict::MoveRunning);
        }
        if !self.has_zones(id) {
            self.groups.remove(&id);
            return Ok(());
        }
        let group = self.group_mut(id)?;
        group.servers.clear();
        group
            .invite
            .iter_mut()
            .for_each(|invite| invite.until = ClusterTime::ZERO);
        Ok(())
    }

    fn add_founder(
        &mut self,
        stamp: ClusterTime,
        secret_hash: &[u8; 32],
        member: &Member,
    ) -> Result<(), ChangeConflict> {
        let id = self.invited_group(secret_hash);
        let id = id.filter(|id| self.stage_of(*id) == GroupStage::Invited);
        let group = self.group_mut(id.ok_or(ChangeConflict::NotInvited)?)?;
        if group.invite.is_none_or(|invite| invite.until <= stamp) {
            return Err(ChangeConflict::NotInvited);
        }
        let last = group.servers.last().map_or(0, |server| server.node.get());
        group.servers.push(Member {
            node: NodeId::new(last + 1),
            role: Role::Voter,
            next: None,
            ..member.clone()
        });
        Ok(())
    }

    /// Changes the servers of a group that has started. Its founders must not change.
    pub(super) fn change_servers(
        &mut self,
        id: ServerGroupId,
        change: &ServerChange,
    ) -> Result<(), ChangeConflict> {
        let group = self.group_mut(id)?;
        if group.invite.is_some() {
            return Err(ChangeConflict::GroupIncomplete);
        }
        match change {
            ServerChange::Remove(node) => group.servers.retain(|server| server.node != *node),
            ServerChange::Set(member) => {
                group.servers.retain(|server| server.node != member.node);
                group.servers.push(member.clone());
                group.servers.sort_by_key(|server| server.node);
            }
        }
        group.check().map_err(|_| ChangeConflict::Members)
    }
}
