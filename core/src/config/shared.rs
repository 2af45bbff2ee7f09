//! The configuration that all servers have in common.

use super::change::{AppliedChange, Change, Invite};
use super::member_admission::UsedInvite;
use super::rights::Rights;
use super::{
    ConfigError, ConfigVersion, Directory, ElectionTimeout, Member, Retention, Role, codec,
};
use crate::base::hash::{hash64, hash64_seeded};
use crate::base::ids::{ChangeId, ClusterId, Epoch, NodeId, Slot, ZoneId};
use crate::base::limits::{
    ADDRESS_BYTES_MAX, CONFIG_HISTORY_MAX, LOCATION_BYTES_MAX, MEMBERS_MAX, ZONE_NAME_BYTES_MAX,
};
use crate::base::time::ClusterTime;
use crate::base::value_parsers::normalize_keyword;
use alloc::collections::{BTreeMap, BTreeSet, VecDeque};
use alloc::string::String;
use alloc::vec::Vec;
use core::num::NonZeroU32;
use serde::{Deserialize, Serialize};

/// The name of the zone that every cluster has.
const DEFAULT_ZONE: &str = "default";

// The order of the fields is their order in the encoded configuration: see `config/codec.rs`.
/// The limits of a zone. Where a field is none, only the limits of `base/limits.rs` apply.
#[derive(Clone, Copy, Debug, Default, Eq, PartialEq, Serialize, Deserialize)]
pub struct Quota {
    /// The maximum number of grants and tickets together.
    pub locks: Option<u64>,
    /// The maximum number of tickets.
    pub tickets: Option<u64>,
    /// The maximum number of sessions.
    pub sessions: Option<u64>,
}

/// A zone, which is the namespace of a tenant.
#[derive(Clone, Debug, Eq, PartialEq, Serialize, Deserialize)]
pub struct Zone {
    /// Its name: letters, digits, `.`, `_` and `-`.
    pub name: String,
    /// Its limits.
    pub quota: Quota,
}

/// What the clients of a zone may begin. They keep what they have in any case.
#[derive(Clone, Copy, Debug, Default, Eq, PartialEq, Serialize, Deserialize)]
pub enum Access {
    /// Anything.
    #[default]
    Open,
    /// Nothing new. Waiting claims are still served.
    Draining,
    /// Nothing. Waiting claims are refused when it is their turn.
    Frozen,
}

impl Access {
    /// The name in documents.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Open => "open",
            Self::Draining => "draining",
            Self::Frozen => "frozen",
        }
    }

    /// The mode with this name.
    pub fn named(name: &str) -> Option<Self> {
        let mut all = [Self::Open, Self::Draining, Self::Frozen].into_iter();
        all.find(|access| access.name() == normalize_keyword(name))
    }
}

/// Settings for the whole cluster.
#[derive(Clone, Debug, Default, Eq, PartialEq, Serialize, Deserialize)]
pub struct Policy {
    /// A server takes clients only while it hears at least this many members, itself included.
    /// Serving always needs a majority. Zero requires no more than that.
    pub members_min: u8,
    /// The preferred location of the leader, or the beginning of one. Empty if there is none.
    pub leader_location: String,
}

/// The configuration that all servers have in common. The log has its changes, and it is part of
/// the machine's state.
#[derive(Clone, Debug, Default, Eq, PartialEq)]
pub struct SharedConfig {
    pub(super) cluster: ClusterId,
    pub(super) epoch: Epoch,
    pub(super) members: Vec<Member>,
    pub(super) zones: BTreeMap<ZoneId, Zone>,
    pub(super) policy: Policy,
    /// The slot of the stop-sign that began this epoch. Zero for the first epoch.
    pub(super) epoch_base: Slot,
    /// The highest number that a member ever had. Numbers are not reused.
    pub(super) max_node_id: NodeId,
    /// Open invitations to become a member.
    pub(super) invites: Vec<Invite>,
    /// Used invitations that have not expired, of members without a vote.
    pub(super) used_invites: Vec<UsedInvite>,
    /// Drained members, which shall neither lead nor take clients.
    pub(super) draining: BTreeSet<NodeId>,
    /// Zones that are restricted in what they may begin. All others are open.
    pub(super) restricted: BTreeMap<ZoneId, Access>,
    /// How many claims and sessions a zone may begin per second at each server. All others have no
    /// limit.
    pub(super) rates: BTreeMap<ZoneId, NonZeroU32>,
    pub(super) frozen_until: Option<ClusterTime>,
    /// Users with their rights.
    pub(super) rights: Rights,
    pub(super) retention: Retention,
    pub(super) election_timeout: ElectionTimeout,
    /// `None` until an operator sets it.
    pub(super) tunnel: Option<bool>,
    pub(super) directory: Directory,
    /// Voters of the previous epoch that have left. They are listed until this epoch works.
    pub(super) leaving: Vec<Member>,
    pub(super) genesis_hash: u64,
    /// The latest changes, ordered from old to new.
    pub(super) history: VecDeque<AppliedChange>,
}

/// How another server's configuration relates to this one.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum ConfigRelation {
    /// Both are the same.
    Same,
    /// The other one is an earlier version of this one.
    Behind,
    /// The other one is newer. Only the log shows whether it follows from this one.
    Ahead,
    /// Neither is an earlier version of the other: their histories differ.
    Forked,
}

impl SharedConfig {
    /// The first configuration of a cluster. The order of the members in the list does not matter.
    pub fn genesis(cluster: ClusterId, members: Vec<Member>) -> Result<Self, ConfigError> {
        Self::genesis_with_directory(cluster, members, Directory::default())
    }

    pub(super) fn genesis_with_directory(
        cluster: ClusterId,
        mut members: Vec<Member>,
        directory: Directory,
    ) -> Result<Self, ConfigError> {
        members.sort_by_key(|member| member.node);
        check_members(&members)?;
        let default = Zone {
            name: DEFAULT_ZONE.into(),
            quota: Quota::default(),
        };
        let node_last = members.last().map(|member| member.node);
        let mut shared = Self {
            cluster,
            epoch: Epoch::new(1),
            max_node_id: node_last.unwrap_or_default(),
            members,
            zones: BTreeMap::from([(ZoneId::new(0), default)]),
            directory,
            ..Self::default()
        };
        let voters = shared.membership().check();
        voters.map_err(|_| ConfigError::Voters)?;
        let nothing = ConfigVersion {
            change: ChangeId::new(0),
            hash: hash64(&cluster.0),
        };
        shared.genesis_hash = shared.hash_after(nothing, ClusterTime::ZERO, "");
        Ok(shared)
    }

    /// The ID of the cluster.
    pub const fn cluster(&self) -> ClusterId {
        self.cluster
    }

    /// The epoch of the membership.
    pub const fn epoch(&self) -> Epoch {
        self.epoch
    }

    /// All members, ordered by number.
    pub fn members(&self) -> &[Member] {
        &self.members
    }

    /// The member with this number.
    pub fn member(&self, node: NodeId) -> Option<&Member> {
        self.members.iter().find(|member| member.node == node)
    }

    /// Whether clients can use this server. Without any members, as in some tests, all servers can be
    /// used.
    pub fn takes_clients(&self, node: NodeId) -> bool {
        let member = self.member(node);
        self.members.is_empty() || member.is_some_and(|member| member.role != Role::QuorumOnly)
    }

    /// The highest number that a member ever had. New members get higher ones.
    pub const fn highest_node_id(&self) -> NodeId {
        self.max_node_id
    }

    /// Voters of the previous epoch that have left, and may not know it yet.
    pub fn leaving_members(&self) -> &[Member] {
        &self.leaving
    }

    /// Open invitations to become a member.
    pub fn invites(&self) -> &[Invite] {
        &self.invites
    }

    /// Whether a member is drained: it shall neither take clients nor lead, because its operator
    /// wants to take it down.
    pub fn is_draining(&self, node: NodeId) -> bool {
        self.draining.contains(&node)
    }

    /// The zones, ordered by their IDs.
    pub const fn zones(&self) -> &BTreeMap<ZoneId, Zone> {
        &self.zones
    }

    /// The zone with this name.
    pub fn zone_named(&self, name: &str) -> Option<ZoneId> {
        let mut zones = self.zones.iter();
        zones.find(|(_, zone)| zone.name == name).map(|(id, _)| *id)
    }

    /// The limits of a zone.
    pub fn quota(&self, zone: ZoneId) -> Quota {
        let zone = self.zones.get(&zone);
        zone.map_or_else(Quota::default, |zone| zone.quota)
    }

    /// The state that a zone has apart from the freeze of a restore.
    pub(crate) fn configured_access(&self, zone: ZoneId) -> Access {
        self.restricted.get(&zone).copied().unwrap_or_default()
    }

    /// How many claims and sessions a zone may begin per second at each server. None if there is no
    /// limit. Each server counts before it proposes: a limit for the whole cluster would have to be
    /// counted in the log, which it is meant to protect.
    pub fn zone_rate_limit(&self, zone: ZoneId) -> Option<NonZeroU32> {
        self.rates.get(&zone).copied()
    }

    /// Users with their rights.
    pub const fn rights(&self) -> &Rights {
        &self.rights
    }

    /// Whether any zone is restricted in what it may begin.
    pub(super) fn has_restricted_zone(&self) -> bool {
        !(self.restricted.is_empty() && self.rates.is_empty())
    }

    /// The settings for the whole cluster.
    pub const fn policy(&self) -> &Policy {
        &self.policy
    }

    /// How much history the servers keep.
    pub const fn retention(&self) -> Retention {
        self.retention
    }

    /// The configuration for other groups. They have no use for this group's own settings, and may run a version
    /// that can read neither those nor their past changes. Of a past change they need only the version that it made.
    pub(crate) fn without_own_settings(mut self) -> Self {
        self.election_timeout = ElectionTimeout::default();
        self.tunnel = None;
        self.rights.set_withdrawn_keys(Vec::new());
        for past in &mut self.history {
            if matches!(past.change, Change::ElectionTimeout(_))
                || past.change.needs_level_6()
                || past.change.needs_level_7()
            {
                past.change = Change::Policy(self.policy.clone());
            }
        }
        self
    }

    /// The latest changes, ordered from old to new. There are at most [`CONFIG_HISTORY_MAX`].
    pub fn history(&self) -> impl DoubleEndedIterator<Item = &AppliedChange> {
        self.history.iter()
    }

    /// The version of this configuration.
    pub fn version(&self) -> ConfigVersion {
        let last = self.history.back().map(|past| past.config_version);
        last.unwrap_or(self.genesis_version())
    }

    /// The version of the cluster's first configuration.
    pub const fn genesis_version(&self) -> ConfigVersion {
        ConfigVersion {
            change: ChangeId::new(0),
            hash: self.genesis_hash,
        }
    }

    /// How the configuration of version `other` relates to this one.
    pub fn relation_of(&self, other: ConfigVersion) -> ConfigRelation {
        let config_version = self.version();
        if other == config_version {
            return ConfigRelation::Same;
        }
        if other.change > config_version.change {
            return ConfigRelation::Ahead;
        }
        let is_before = |hash| {
            if other.hash == hash {
                ConfigRelation::Behind
            } else {
                ConfigRelation::Forked
            }
        };
        if other.change == ChangeId::new(0) {
            return is_before(self.genesis_hash);
        }
        let known = |past: &&AppliedChange| past.config_version.change == other.change;
        if let Some(past) = self.history.iter().find(known) {
            return is_before(past.config_version.hash);
        }
        let oldest = self.history.front().map(|past| past.config_version.change);
        let is_forgotten = self.history.len() >= CONFIG_HISTORY_MAX && oldest > Some(other.change);
        if is_forgotten {
            ConfigRelation::Behind
        } else {
            ConfigRelation::Forked
        }
    }

    /// The hash of this configuration, which a change made from the version `before`. Two histories
    /// that make the same change do so at different times. Their hashes must differ even if the
    /// content is the same, so the time is included.
    pub(super) fn hash_after(&self, before: ConfigVersion, stamp: ClusterTime, by: &str) -> u64 {
        let seed = hash64_seeded(before.hash, &before.change.get().to_le_bytes());
        let seed = hash64_seeded(seed, &stamp.as_nanos().to_le_bytes());
        let seed = hash64_seeded(seed, by.as_bytes());
        hash64_seeded(seed, &codec::hashed_bytes(self))
    }
}

/// Checks the members of a cluster, which must be sorted by number.
pub(super) fn check_members(members: &[Member]) -> Result<(), ConfigError> {
    if members.is_empty() || members.len() > MEMBERS_MAX {
        return Err(ConfigError::Size {
            found: members.len(),
        });
    }
    for pair in members.windows(2) {
        if let [a, b] = pair
            && a.node >= b.node
        {
            return Err(ConfigError::Twice { node: a.node });
        }
    }
    for member in members {
        let node = member.node;
        if node.get() == 0 {
            return Err(ConfigError::Zero);
        }
        check_member_texts(member).map_err(|reason| ConfigError::Text { node, what: reason })?;
    }
    Ok(())
}

pub(super) fn check_member_texts(member: &Member) -> Result<(), &'static str> {
    let addresses = [&member.peer, &member.client, &member.http];
    if addresses.iter().any(|text| text.len() > ADDRESS_BYTES_MAX) {
        return Err("an address is too long");
    }
    if addresses.iter().any(|text| text.contains(char::is_control)) {
        return Err("an address must be one line of text");
    }
    check_location(&member.location)
}

/// Checks a location. It is a dotted name from large to small, such as `au.perth.dh4`. Each part
/// that ends before a dot is a location too, and needs no declaration.
pub(super) fn check_location(location: &str) -> Result<(), &'static str> {
    if location.len() > LOCATION_BYTES_MAX {
        return Err("the location is too long");
    }
    if location.contains(char::is_control) {
        return Err("the location must be one line of text");
    }
    Ok(())
}

/// Checks that a zone can have this name.
///
/// # Errors
///
/// The text says why it cannot.
pub fn check_zone_name(name: &str) -> Result<(), &'static str> {
    let is_plain = |letter: char| letter.is_ascii_alphanumeric() || "._-".contains(letter);
    if name.is_empty() || name.len() > ZONE_NAME_BYTES_MAX {
        return Err("a zone's name must have 1 to 64 bytes");
    }
    if !name.chars().all(is_plain) {
        return Err("a zone's name can have only letters, digits, '.', '_' and '-'");
    }
    Ok(())
}
