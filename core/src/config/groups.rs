//! The directory: the groups of servers, and the zones that they own (docs/operate/groups.md).
//!
//! A group is an ordinary cluster with its own log. The first one, *home*, keeps the users, the zones'
//! settings and the directory, and the others have copies. A group serves a zone only if its own log
//! says that it is the owner. A cluster without groups has an empty directory, which is not stored.

use super::shared::{check_member_texts, check_zone_name};
use super::{ConfigError, Member, SharedConfig};
use crate::base::ids::{ChangeId, ClusterId, ServerGroupId, Slot, ZoneId};
use crate::base::limits::{GROUPS_MAX, MEMBERS_MAX};
use crate::base::time::ClusterTime;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::String;
use alloc::vec::Vec;
use serde::{Deserialize, Serialize};

mod change;
mod copy;
mod founder;
mod removed_zones;
mod restore;
mod standing;
mod zone_move;

pub use change::{GroupChange, GroupStatus, ServerChange};
pub use copy::CopyStep;
pub use founder::{Founder, FounderStep, StoredCopy};
pub(super) use removed_zones::RemovedZones;
pub use restore::{ConfigAt, HomeRestore, HomeRestoreError};
pub use standing::GroupStanding;
pub use zone_move::{MoveOutcome, MovePlan, MoveStage, MoveStep, SnapshotOffer, ZoneMove};

/// The name of the first group.
pub const HOME_NAME: &str = "home";

// The order of the fields is their order in the encoded configuration: see `config/codec.rs`.
/// The groups and their zones, as one group knows them.
#[derive(Clone, Debug, Default, Eq, PartialEq, Serialize, Deserialize)]
pub struct Directory {
    /// The group whose configuration this is.
    own: ServerGroupId,
    /// Home does not list itself, since its configuration has its members.
    groups: BTreeMap<ServerGroupId, ServerGroup>,
    /// All other zones belong to home.
    owners: BTreeMap<ZoneId, ZoneOwner>,
    /// The newest change of home from which anything was copied.
    copying: ChangeId,
    /// The newest change of home that was copied completely.
    copied: ChangeId,
    last_move: Option<ZoneMove>,
    /// At a restored home: the ID by which the groups and their clients know home.
    first_home: Option<ClusterId>,
    /// The groups whose logs this one continues through moves, each with the last entry that both share.
    origins: Vec<(ServerGroupId, Slot)>,
    /// Set when all groups have reached the fourth level. It is stored apart, since founders of earlier
    /// versions get the other fields as a message.
    #[serde(skip)]
    pub(super) extension: Option<DirectoryExtension>,
    /// Also stored apart.
    #[serde(skip)]
    pub(super) removed: RemovedZones,
}

// The order of the fields is their order in the encoded configuration: see `config/codec.rs`.
/// The part of the directory that servers below the fourth level cannot read.
#[derive(Clone, Copy, Debug, Eq, PartialEq, Serialize, Deserialize)]
pub struct DirectoryExtension {
    /// The present cluster of home, which changes with each restore. Home itself does not read this.
    home_cluster: ClusterId,
    /// The highest number of a group that has left the directory. No number is used twice.
    highest_removed: ServerGroupId,
}

/// The group that owns a zone. Of two records, the one with the later change is right.
#[derive(Clone, Copy, Debug, Default, Eq, Ord, PartialEq, PartialOrd, Serialize, Deserialize)]
pub struct ZoneOwner {
    /// The change of home that has created the zone there, or planned its move.
    since: ChangeId,
    group: ServerGroupId,
}

/// A group in the directory.
#[derive(Clone, Debug, Eq, PartialEq, Serialize, Deserialize)]
pub struct ServerGroup {
    name: String,
    cluster: ClusterId,
    /// The servers that take clients, by number. Until the group has started, they are its founders.
    servers: Vec<Member>,
    /// Home keeps this until the group has started.
    invite: Option<GroupInvite>,
    /// The committed move from whose copies the founders start.
    founded_by: Option<ChangeId>,
    /// Set if the group is forgotten: the first group that may create its zones anew. Only one that is
    /// founded afterwards is sure to have higher fences and other IDs.
    first_heir: Option<ServerGroupId>,
}

/// The invitation with which the founders of a group join.
#[derive(Clone, Copy, Debug, Eq, PartialEq, Serialize, Deserialize)]
pub struct GroupInvite {
    /// SHA-256 of the secret that proves the invitation.
    pub secret_hash: [u8; 32],
    /// How many servers found the group.
    pub count: u8,
    /// The agreed time at which the invitation expires.
    pub until: ClusterTime,
}

/// How far a group has come.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum GroupStage {
    /// Some of its founders have not joined.
    Invited,
    /// All have joined, and wait for a zone.
    Waiting,
    /// Zones are being moved to it.
    Receiving,
    /// It owns a zone, so its servers found their cluster.
    Founding,
    /// Home has heard from that cluster.
    Started,
    /// Its servers are stopped for good, and no group serves its zones.
    Forgotten,
}

impl ServerGroupId {
    /// The first group, which a cluster without other groups is.
    pub const HOME: Self = Self::new(0);
}

impl ServerGroup {
    /// A group whose servers are not known.
    fn new(name: &str, cluster: ClusterId) -> Self {
        Self {
            name: name.into(),
            cluster,
            servers: Vec::new(),
            invite: None,
            founded_by: None,
            first_heir: None,
        }
    }

    /// The name that its operator gave it.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// The ID of its cluster.
    pub const fn cluster(&self) -> ClusterId {
        self.cluster
    }

    /// The servers that take clients, as far as home has learned them.
    pub fn servers(&self) -> &[Member] {
        &self.servers
    }

    /// The invitation of its founders, until it has started.
    pub const fn invite(&self) -> Option<GroupInvite> {
        self.invite
    }

    fn check(&self) -> Result<(), &'static str> {
        let is_sorted = self.servers.is_sorted_by(|one, next| one.node < next.node);
        if !is_sorted || self.servers.len() > MEMBERS_MAX {
            return Err("the servers of a group are too many, or not sorted");
        }
        self.servers.iter().try_for_each(check_member_texts)?;
        check_group_name(&self.name)
    }
}

impl GroupStage {
    /// The name in documents.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Invited => "invited",
            Self::Waiting => "waiting",
            Self::Receiving => "receiving",
            Self::Founding => "founding",
            Self::Started => "started",
            Self::Forgotten => "forgotten",
        }
    }
}

impl Directory {
    /// Whether there is only one group.
    pub fn is_empty(&self) -> bool {
        self.groups.is_empty()
    }

    /// The group whose configuration this is.
    pub const fn own_group(&self) -> ServerGroupId {
        self.own
    }

    /// Whether this is the configuration of home.
    pub fn is_home(&self) -> bool {
        self.own == ServerGroupId::HOME
    }

    /// Whether home has logged that all groups are at the fourth level.
    pub const fn is_upgraded(&self) -> bool {
        self.extension.is_some()
    }

    /// Whether there are groups, and some of them may be below the fourth level.
    pub fn awaits_upgrade(&self) -> bool {
        !self.is_empty() && !self.is_upgraded()
    }

    /// The newest change of home that this group has copied completely. Zero at home.
    pub const fn copied(&self) -> ChangeId {
        self.copied
    }

    /// The groups by number. At home they do not include home.
    pub const fn groups(&self) -> &BTreeMap<ServerGroupId, ServerGroup> {
        &self.groups
    }

    /// The group with this name.
    pub fn group_named(&self, name: &str) -> Option<ServerGroupId> {
        let found = self.groups.iter().find(|(_, group)| group.name == name);
        let home = (name == HOME_NAME).then_some(ServerGroupId::HOME);
        found.map(|(id, _)| *id).or(home)
    }

    /// The name of a group.
    pub fn name_of(&self, group: ServerGroupId) -> &str {
        self.groups
            .get(&group)
            .map_or(HOME_NAME, |known| &known.name)
    }

    /// The servers of another group that take clients.
    pub fn servers_of(&self, group: ServerGroupId) -> &[Member] {
        self.groups.get(&group).map_or(&[], ServerGroup::servers)
    }

    /// The source of the move that has founded this group, after the sources of that one. Each comes with
    /// the last entry of its log that this group continues.
    pub fn origins(&self) -> &[(ServerGroupId, Slot)] {
        &self.origins
    }

    /// The group that is invited with this secret, and has not started.
    pub fn invited_group(&self, secret_hash: &[u8; 32]) -> Option<ServerGroupId> {
        let has_secret = |group: &ServerGroup| {
            group
                .invite
                .is_some_and(|invite| invite.secret_hash == *secret_hash)
        };
        let found = self.groups.iter().find(|(_, group)| has_secret(group));
        found.map(|(id, _)| *id)
    }

    /// How far a group has come.
    pub fn stage_of(&self, id: ServerGroupId) -> GroupStage {
        let group = self.groups.get(&id);
        if group.is_some_and(|group| group.first_heir.is_some()) {
            return GroupStage::Forgotten;
        }
        if self
            .running_move()
            .is_some_and(|zone_move| zone_move.plan.target == id)
        {
            return GroupStage::Receiving;
        }
        match group.and_then(|group| Some((group.invite?, group.servers.len()))) {
            None => GroupStage::Started,
            Some((invite, joined)) if joined < usize::from(invite.count) => GroupStage::Invited,
            Some(_) if self.has_zones(id) => GroupStage::Founding,
            Some(_) => GroupStage::Waiting,
        }
    }

    /// Whether a group has a cluster that must get the changes of home.
    pub fn is_running(&self, id: ServerGroupId) -> bool {
        let stage = self.stage_of(id);
        self.groups.contains_key(&id) && matches!(stage, GroupStage::Founding | GroupStage::Started)
    }

    fn has_zones(&self, group: ServerGroupId) -> bool {
        self.owners.values().any(|owner| owner.group == group)
    }

    /// The group that owns a zone.
    pub fn owner_of(&self, zone: ZoneId) -> ServerGroupId {
        self.owner_record(zone).group
    }

    fn owner_record(&self, zone: ZoneId) -> ZoneOwner {
        self.owners.get(&zone).copied().unwrap_or_default()
    }

    /// Records an owner, unless a later one is known.
    fn raise_owner(&mut self, zone: ZoneId, owner: ZoneOwner) {
        if owner > self.owner_record(zone) {
            self.owners.insert(zone, owner);
        }
    }

    /// Adds or replaces a group. The source of a move knows of its commit before home does.
    fn set_group(&mut self, id: ServerGroupId, mut group: ServerGroup) {
        let known = self.groups.get(&id).and_then(|group| group.founded_by);
        group.founded_by = group.founded_by.or(known);
        self.groups.insert(id, group);
    }

    /// Whether this group owns a zone, even if it does not serve it at the moment.
    pub fn owns(&self, zone: ZoneId) -> bool {
        !self.removed.ids.contains(&zone) && (self.is_empty() || self.owner_of(zone) == self.own)
    }

    /// Whether this group serves a zone. A new or restored group serves none before it knows all users
    /// and owners.
    pub fn serves(&self, zone: ZoneId) -> bool {
        self.serves_at(zone, Slot::new(u64::MAX))
    }

    /// Whether the entry of `slot` may change a zone for clients, and whether they may be told of it. The
    /// entry that begins a pause is the last such one.
    pub(crate) fn serves_at(&self, zone: ZoneId, slot: Slot) -> bool {
        let is_paused = || self.pause_start(zone).is_some_and(|after| slot > after);
        self.owns(zone) && (self.is_empty() || self.has_first_copy() && !is_paused())
    }

    /// Whether a zone of this group is paused for a move.
    pub fn is_paused(&self, zone: ZoneId) -> bool {
        self.pause_start(zone).is_some()
    }

    /// Whether this group has copied the users and the directory of home at least once. Home needs no copy.
    pub fn has_first_copy(&self) -> bool {
        self.is_home() || self.copied > ChangeId::default()
    }

    pub(super) fn check(&self, is_zone: impl Fn(ZoneId) -> bool) -> Result<(), &'static str> {
        self.groups.values().try_for_each(ServerGroup::check)?;
        let names = BTreeSet::from_iter(self.groups.values().map(ServerGroup::name));
        if names.len() != self.groups.len() || names.len() > GROUPS_MAX + 1 {
            return Err("two groups have one name, or there are too many");
        }
        if self.removed.ids.iter().any(|zone| is_zone(*zone)) {
            return Err("a removed zone is listed");
        }
        if self.origins.len() > GROUPS_MAX {
            return Err("a group continues more logs than there are groups");
        }
        let is_listed = |group: &ServerGroupId| self.groups.contains_key(group);
        if is_listed(&ServerGroupId::HOME) == self.is_home()
            || is_listed(&self.own) == self.is_home()
        {
            return Err("the directory lacks this group or its home");
        }
        let mut owners = self.owners.iter();
        let is_other = |group: &ServerGroupId| *group != ServerGroupId::HOME && is_listed(group);
        let has_owners = owners.all(|(zone, owner)| is_zone(*zone) && is_other(&owner.group));
        self.last_move()
            .map_or(Ok(()), |zone_move| zone_move.plan.check())?;
        let mut moving = self
            .running_move()
            .into_iter()
            .flat_map(|zone_move| &zone_move.plan.zones);
        (has_owners && moving.all(|zone| is_zone(*zone)))
            .then_some(())
            .ok_or("the directory names a zone or a group that does not exist")
    }
}

impl SharedConfig {
    /// The groups and their zones.
    pub const fn directory(&self) -> &Directory {
        &self.directory
    }

    /// The ID by which clients know the service: that of home.
    pub fn home_cluster(&self) -> ClusterId {
        let home = self.directory.groups.get(&ServerGroupId::HOME);
        let home = home.map(ServerGroup::cluster).or(self.directory.first_home);
        home.unwrap_or(self.cluster)
    }

    /// The directory as the other groups know it: with home, and without the groups that can still be
    /// withdrawn.
    fn directory_for_other_groups(&self) -> Directory {
        let own = &self.directory;
        let mut shared = Directory {
            last_move: own.last_move().map(ZoneMove::for_other_groups),
            first_home: None,
            origins: Vec::new(),
            ..own.clone()
        };
        if own.is_home() {
            shared.groups.retain(|id, group| {
                group.invite = None;
                let stage = own.stage_of(*id);
                !matches!(stage, GroupStage::Invited | GroupStage::Waiting) || own.has_zones(*id)
            });
            let home = ServerGroup {
                servers: self.servers_for_clients(),
                ..ServerGroup::new(HOME_NAME, self.home_cluster())
            };
            shared.groups.insert(ServerGroupId::HOME, home);
            shared.copying = self.version().change;
            shared.copied = self.version().change;
            if let Some(extension) = &mut shared.extension {
                extension.home_cluster = self.cluster;
            }
        }
        shared
    }

    /// At home: the first configuration of a group, with the founders that have joined. It is the
    /// same for all of them, so it has nothing that may change meanwhile.
    pub fn group_genesis(&self, id: ServerGroupId) -> Result<Self, ConfigError> {
        let group = self.directory.groups.get(&id);
        let group = group.ok_or(ConfigError::Size { found: 0 })?;
        let home = ServerGroup::new(HOME_NAME, self.home_cluster());
        let own = ServerGroup::new(&group.name, group.cluster);
        let directory = Directory {
            own: id,
            groups: [(ServerGroupId::HOME, home), (id, own)].into(),
            ..Directory::default()
        };
        Self::genesis_with_directory(group.cluster, group.servers.clone(), directory)
    }
}

fn check_group_name(name: &str) -> Result<(), &'static str> {
    check_zone_name(name)
        .map_err(|_| "a group's name must have 1 to 64 letters, digits, '.', '_' and '-'")
}

#[cfg(test)]
mod tests;
