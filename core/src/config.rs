//! The configuration of the cluster: its members, zones, policy and rights.
//!
//! [`SharedConfig`] is the configuration that all servers have in common. It begins with the operator's
//! list of members, changes only by entries of the log, and is part of the machine's state.
//! [`Config`] is how one server sees it: the shared configuration, and which member it is.
//!
//! The superblock contains the first configuration, which takes precedence over the server's file:
//! the state is computed from it and the log.

use crate::base::ids::{ChangeId, ClusterId, Epoch, NodeId};
use crate::base::limits::MEMBERS_MAX;
use alloc::collections::BTreeSet;
use alloc::string::String;
use alloc::vec::Vec;
use core::fmt;
use serde::{Deserialize, Serialize};

pub mod bootstrap;
mod capacity;
mod change;
mod change_summary;
mod codec;
mod election_timeout;
mod groups;
mod member_admission;
mod membership;
mod restore_freeze;
mod retention;
mod rights;
mod shared;
mod tunnel;
mod validation;

pub use capacity::ConfigBound;
pub use change::{AppliedChange, Change, ChangeConflict, Invite, Refused};
pub use codec::FormError;
pub use election_timeout::ElectionTimeout;
pub use groups::{
    ConfigAt, CopyStep, Directory, DirectoryExtension, Founder, FounderStep, GroupChange,
    GroupInvite, GroupStage, GroupStanding, GroupStatus, HOME_NAME, HomeRestore, HomeRestoreError,
    MoveOutcome, MovePlan, MoveStage, MoveStep, ServerChange, ServerGroup, SnapshotOffer,
    StoredCopy, ZoneMove, ZoneOwner,
};
pub use member_admission::UsedInvite;
pub use membership::{Membership, PlannedRole, Role, Seat};
pub use retention::Retention;
pub use rights::{
    ApiKeyRecord, ClaimCondition, Enforcement, Identity, KeyHash, KeySigner, KeyUsage, Locks,
    OwnedPermittedLocks, PermittedLocks, Principal, Right, Rights, Rule, SignOut, SignOutError,
    SignedKey, SignedProof, TokenClaims, TrustRule, TrustRuleId, Unauthenticated, User, UserQuota,
    Verb, check_user_name, key_expiry_warning,
};
pub(crate) use rights::{UserQuotaRules, delegating_service_of, grant_command_hint};
pub use shared::{Access, ConfigRelation, Policy, Quota, SharedConfig, Zone, check_zone_name};

// The order of the fields is their order in the encoded configuration: see `config/codec.rs`.
/// One server of the cluster.
#[derive(Clone, Debug, Default, Eq, PartialEq, Serialize, Deserialize)]
pub struct Member {
    /// The number of the server.
    pub node: NodeId,
    /// The address for its peers.
    pub peer: String,
    /// The address for native clients.
    pub client: String,
    /// The address for HTTP clients.
    pub http: String,
    /// Its location, for clients that look for the nearest server: `au.perth.dh4`.
    pub location: String,
    /// Its role in the cluster.
    pub role: Role,
    /// The change that is planned for it, if any.
    pub next: Option<PlannedRole>,
}

/// The version of a shared configuration. Two servers with equal marks have the same configuration,
/// and reached it by the same changes. Two histories that lead to the same content have different
/// marks.
#[derive(Clone, Copy, Debug, Default, Eq, Hash, PartialEq, Serialize, Deserialize)]
pub struct ConfigVersion {
    /// The last change.
    pub change: ChangeId,
    /// A hash of the configuration and of all earlier ones.
    pub hash: u64,
}

impl fmt::Display for ConfigVersion {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{:016x}", self.change, self.hash)
    }
}

/// Why a cluster cannot have these members.
#[derive(Clone, Debug, Eq, PartialEq, thiserror::Error)]
pub enum ConfigError {
    /// There are no members, or too many.
    #[error("a cluster has 1 to {MEMBERS_MAX} members, not {found}")]
    Size {
        /// How many members were given.
        found: usize,
    },
    /// Two members have the same number.
    #[error("member {node} is listed twice")]
    Twice {
        /// The number.
        node: NodeId,
    },
    /// This server is not in the list.
    #[error("this server is member {node}, which is missing in the list of members")]
    NotAMember {
        /// The number of this server.
        node: NodeId,
    },
    /// The number of a member is zero, which stands for no server.
    #[error("a member's id must be 1 or higher")]
    Zero,
    /// Fewer than half of the voters would keep the locks.
    #[error("at least half of the voters must be full voters")]
    Voters,
    /// An address or a location of a member is invalid.
    #[error("member {node}: {what}")]
    Text {
        /// The member.
        node: NodeId,
        /// What is wrong with it.
        what: &'static str,
    },
}

/// The configuration as one server sees it.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct Config {
    me: NodeId,
    shared: SharedConfig,
    /// The voters according to this server. While it applies the log, this may be the membership of
    /// an earlier or later epoch than that of `shared`.
    membership: Membership,
}

impl Config {
    /// Checks the first configuration of a cluster, as its operator gave it. All members vote.
    pub fn new(cluster: ClusterId, me: NodeId, members: Vec<Member>) -> Result<Self, ConfigError> {
        Self::from_shared(me, SharedConfig::genesis(cluster, members)?)
    }

    /// The configuration `shared` as server `me` sees it.
    pub fn from_shared(me: NodeId, shared: SharedConfig) -> Result<Self, ConfigError> {
        let mut known = shared.members().iter().chain(shared.leaving_members());
        if !known.any(|member| member.node == me) {
            return Err(ConfigError::NotAMember { node: me });
        }
        let membership = shared.membership();
        Ok(Self::with_membership(me, shared, membership))
    }

    /// The configuration as a server sees it that uses `membership`. It may not be a member yet, or
    /// may have left.
    pub const fn with_membership(me: NodeId, shared: SharedConfig, membership: Membership) -> Self {
        Self {
            me,
            shared,
            membership,
        }
    }

    /// Changes to the membership of a later epoch.
    pub fn set_membership(&mut self, membership: Membership) {
        assert!(
            membership.epoch() > self.membership.epoch(),
            "epochs go forward"
        );
        self.membership = membership;
    }

    /// Replaces the shared configuration by a newer one.
    pub fn set_shared(&mut self, shared: SharedConfig) {
        self.shared = shared;
    }

    /// The configuration that all servers have in common.
    pub const fn shared(&self) -> &SharedConfig {
        &self.shared
    }

    /// The voters that this server counts.
    pub const fn membership(&self) -> &Membership {
        &self.membership
    }

    /// The ID of the cluster.
    pub fn cluster(&self) -> ClusterId {
        self.shared.cluster()
    }

    /// The epoch of the membership.
    pub const fn epoch(&self) -> Epoch {
        self.membership.epoch()
    }

    /// The number of this server.
    pub const fn me(&self) -> NodeId {
        self.me
    }

    /// All members, ordered by number.
    pub fn members(&self) -> &[Member] {
        self.shared.members()
    }

    /// The other servers with which this one exchanges messages, ordered by number: voters,
    /// observers, and former members that do not know yet that they were removed.
    pub fn peers(&self) -> impl Iterator<Item = NodeId> + '_ {
        let members = self.members().iter().filter(|member| member.is_in());
        let members = members.chain(self.shared.leaving_members());
        let members = members.map(|member| member.node);
        let seats = self.membership.seats().iter().map(|seat| seat.node);
        let all: BTreeSet<NodeId> = members.chain(seats).collect();
        all.into_iter().filter(|node| *node != self.me)
    }

    /// Whether `node` may be a peer by a change that this server does not know yet. Its number is
    /// higher than all known ones, or it still waits for approval.
    pub fn may_have_joined(&self, node: NodeId) -> bool {
        let waits = |member: &Member| !member.is_in();
        node > self.shared.highest_node_id() || self.shared.member(node).is_some_and(waits)
    }

    /// Whether `node` is a peer, or may have become one.
    pub fn may_be_peer(&self, node: NodeId) -> bool {
        self.may_have_joined(node) || self.peers().any(|peer| peer == node)
    }

    /// The other servers that vote, ordered by number.
    pub fn voters(&self) -> impl Iterator<Item = NodeId> + '_ {
        let seats = self.membership.seats().iter().map(|seat| seat.node);
        seats.filter(|node| *node != self.me)
    }

    /// Whether `node` votes.
    pub fn is_voter(&self, node: NodeId) -> bool {
        self.membership.role(node).is_some()
    }

    /// Whether this server takes clients. One that only votes does not.
    pub fn takes_clients(&self) -> bool {
        self.membership.role(self.me) != Some(Role::QuorumOnly)
    }

    /// Whether `node` may lead.
    pub fn can_lead(&self, node: NodeId) -> bool {
        self.membership.role(node) == Some(Role::Voter)
    }

    /// Whether `node` is at the preferred location of the leader. `au.perth` includes
    /// `au.perth.dh4`. False for all if no location is preferred.
    pub fn is_preferred_leader(&self, node: NodeId) -> bool {
        let preferred = &*self.shared.policy.leader_location;
        let member = self.shared.member(node);
        let rest = member.and_then(|member| member.location.strip_prefix(preferred));
        !preferred.is_empty() && rest.is_some_and(|rest| rest.is_empty() || rest.starts_with('.'))
    }

    /// The election timeout that this server uses.
    pub const fn election_timeout(&self) -> ElectionTimeout {
        self.shared.election_timeout()
    }

    /// How many votes are a majority.
    pub fn quorum(&self) -> usize {
        self.membership.quorum()
    }

    /// Whether `node` is drained, and shall not lead.
    pub fn is_draining(&self, node: NodeId) -> bool {
        self.shared.is_draining(node)
    }
}

#[cfg(test)]
mod tests;
