//! Changes of the directory.

use super::{
    CopyStep, Directory, GroupInvite, GroupStage, HOME_NAME, ServerGroup, check_group_name,
};
use crate::base::ids::{ChangeId, NodeId, ServerGroupId};
use crate::base::limits::{GROUPS_MAX, INVITE_MS_MAX, MEMBERS_MAX};
use crate::base::time::ClusterTime;
use crate::config::shared::{check_member_texts, check_zone_name};
use crate::config::{ChangeConflict, Member, Quota, Role, SharedConfig};
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::time::Duration;
use serde::{Deserialize, Serialize};

// The order of the variants is their number in the log: add at the end only.
/// A change of the directory. Home makes all but [`GroupChange::Copy`].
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
        let is_wanted = |node| wanted.iter().any(|it| it.node == node);
        let gone = known.iter().find(|it| !is_wanted(it.node));
        let changed = || wanted.iter().find(|it| !known.contains(it)).cloned();
        gone.map(|it| Self::Remove(it.node))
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
            Self::Join { member, .. } => check_member_texts(member),
            Self::Zone { name, .. } => check_zone_name(name),
            Self::Start(_) => Ok(()),
            Self::Servers(_, change) => change.check(),
            Self::Copy { step, .. } => step.check(),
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
        }
    }
}

impl SharedConfig {
    /// The members to which other groups send clients. Their roles are left out, so that only new
    /// addresses are a change.
    pub fn servers_for_clients(&self) -> Vec<Member> {
        let serves = |it: &&Member| it.role == Role::Voter && !self.is_draining(it.node);
        let without_plan = |it: &Member| Member {
            next: None,
            ..it.clone()
        };
        self.members
            .iter()
            .filter(serves)
            .map(without_plan)
            .collect()
    }

    /// At home: the next change that records the answer of a running group with these servers.
    pub fn next_change_for_group(
        &self,
        id: ServerGroupId,
        servers: &[Member],
    ) -> Option<GroupChange> {
        let group = self.directory.groups.get(&id)?;
        match self.directory.stage_of(id) {
            GroupStage::Invited | GroupStage::Waiting => None,
            GroupStage::Founding => Some(GroupChange::Start(id)),
            GroupStage::Started => {
                ServerChange::next(&group.servers, servers).map(|it| GroupChange::Servers(id, it))
            }
        }
    }

    pub(in crate::config) fn apply_group_change(
        &mut self,
        stamp: ClusterTime,
        change: &GroupChange,
    ) -> Result<(), ChangeConflict> {
        if let GroupChange::Copy { from, step } = change {
            return self.apply_copy_step(stamp, *from, step);
        }
        self.require_home()?;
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
                let random = secret_hash.first_chunk().copied().unwrap_or_default();
                self.directory.add_invited_group(ServerGroup {
                    name: name.clone(),
                    cluster: self.cluster.of_group(random),
                    servers: Vec::new(),
                    invite: Some(invite),
                })
            }
            GroupChange::Join {
                secret_hash,
                member,
            } => self.directory.add_founder(stamp, secret_hash, member),
            GroupChange::Zone { name, group } => self.create_zone_in_group(name, *group),
            GroupChange::Start(id) if self.directory.stage_of(*id) == GroupStage::Founding => {
                self.directory.group_mut(*id)?.invite = None;
                Ok(())
            }
            GroupChange::Servers(id, change) => self.directory.change_servers(*id, change),
            GroupChange::Start(_) | GroupChange::Copy { .. } => Err(ChangeConflict::NoSuchGroup),
        }
    }

    /// Refuses a change of what home keeps, unless this is home.
    pub(in crate::config) fn require_home(&self) -> Result<(), ChangeConflict> {
        let is_home = self.directory.is_home();
        is_home.then_some(()).ok_or(ChangeConflict::NotHome)
    }

    fn create_zone_in_group(
        &mut self,
        name: &str,
        group: ServerGroupId,
    ) -> Result<(), ChangeConflict> {
        self.directory.group_mut(group)?;
        if self.directory.stage_of(group) == GroupStage::Invited {
            return Err(ChangeConflict::GroupIncomplete);
        }
        if self.zone_named(name).is_some() {
            return Err(ChangeConflict::ZoneExists);
        }
        self.create_or_update_zone(name, Quota::default())?;
        let zone = self.zone_named(name).ok_or(ChangeConflict::NoSuchZone)?;
        self.directory.owners.insert(zone, group);
        Ok(())
    }
}

impl Directory {
    fn group_mut(&mut self, id: ServerGroupId) -> Result<&mut ServerGroup, ChangeConflict> {
        self.groups.get_mut(&id).ok_or(ChangeConflict::NoSuchGroup)
    }

    fn add_invited_group(&mut self, group: ServerGroup) -> Result<(), ChangeConflict> {
        let id = match self.group_named(&group.name) {
            Some(id) if self.stage_of(id) == GroupStage::Started => {
                return Err(ChangeConflict::GroupExists);
            }
            Some(id) => id,
            None if self.groups.len() >= GROUPS_MAX => return Err(ChangeConflict::Groups),
            None => {
                let last = self.groups.last_key_value().map_or(0, |(id, _)| id.get());
                ServerGroupId::new(last.checked_add(1).ok_or(ChangeConflict::Groups)?)
            }
        };
        self.groups.insert(id, group);
        Ok(())
    }

    /// Removes an invited group. One with zones stays, for another invitation.
    pub(in crate::config) fn withdraw_invite(
        &mut self,
        id: ServerGroupId,
    ) -> Result<(), ChangeConflict> {
        if !self.has_zones(id) {
            self.groups.remove(&id);
            return Ok(());
        }
        let group = self.group_mut(id)?;
        group.servers.clear();
        group
            .invite
            .iter_mut()
            .for_each(|it| it.until = ClusterTime::ZERO);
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
        let last = group.servers.last().map_or(0, |it| it.node.get());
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
            ServerChange::Remove(node) => group.servers.retain(|it| it.node != *node),
            ServerChange::Set(member) => {
                group.servers.retain(|it| it.node != member.node);
                group.servers.push(member.clone());
                group.servers.sort_by_key(|it| it.node);
            }
        }
        group.check().map_err(|_| ChangeConflict::Members)
    }
}
