//! Changes of the shared configuration. Each is a compare-and-set in the log.

use super::{
    Access, ConfigVersion, ElectionTimeout, Enforcement, GroupChange, KeyHash, Member, Membership,
    PlannedRole, Policy, Quota, Retention, Right, Role, Rule, SharedConfig, SignOut, TrustRule,
    TrustRuleId, Verb, Zone,
};
use crate::base::feature_level::Level;
use crate::base::ids::{ChangeId, Fence, NodeId, Slot};
use crate::base::limits::{CONFIG_HISTORY_MAX, INVITES_MAX, ZONES_MAX};
use crate::base::time::ClusterTime;
use alloc::boxed::Box;
use alloc::string::String;
use core::num::NonZeroU32;
use core::time::Duration;
use serde::{Deserialize, Serialize};

// The order of the variants is their number in the log: add at the end only.
/// A change of the shared configuration. No variant but [`Change::Epoch`] changes the voters at
/// once. A change of voters is stored as planned, and takes effect with the next stop-sign.
#[derive(Clone, Debug, Eq, PartialEq, Serialize, Deserialize)]
pub enum Change {
    /// Change the addresses or the location of a member.
    Member(Member),
    /// Create a zone with a quota, or change the quota of an existing zone.
    Zone {
        /// The name of the zone.
        name: String,
        /// The limits of the zone.
        quota: Quota,
    },
    /// Replace the policy of the cluster.
    Policy(Policy),
    /// Add a member with this role. Its number must be higher than that of any earlier member. It
    /// first learns the log, without a vote.
    Add(Member),
    /// Give a member another role, or cancel a planned change of its role.
    Role {
        /// The member.
        node: NodeId,
        /// The role.
        role: Role,
    },
    /// Remove a member.
    Remove {
        /// The member.
        node: NodeId,
    },
    /// Replace a member by a new one with the same role.
    Replace {
        /// The member that leaves once the new one votes.
        old: NodeId,
        /// The new member.
        new: Member,
    },
    /// Invite a server: one that has the secret may ask once to become a member.
    Invite {
        /// SHA-256 of the secret.
        secret_hash: [u8; 32],
        /// The role of the new member.
        role: Role,
        /// Whether an operator must approve the server when it has asked.
        approve: bool,
        /// How long the invitation is valid, in milliseconds of agreed time.
        ttl_ms: u64,
    },
    /// Withdraw an invitation.
    Uninvite {
        /// SHA-256 of the secret.
        secret_hash: [u8; 32],
    },
    /// A server with an invitation asks to become a member.
    Join {
        /// SHA-256 of the secret.
        secret_hash: [u8; 32],
        /// The server.
        member: Member,
    },
    /// Approve a server that asked to become a member.
    Approve {
        /// The server.
        node: NodeId,
    },
    /// A stop-sign, which begins a new epoch. The leader proposes it when the cluster is ready for
    /// the planned changes.
    Epoch(Membership),
    /// Drain a member before it is taken down, or end that. A drained member takes no clients and
    /// does not lead. All servers must know this, or they would elect it. The change is refused if
    /// no voter would be left to lead.
    Drain {
        /// The member.
        node: NodeId,
        /// Whether the member is drained from now on.
        drains: bool,
    },
    /// Restrict what a zone may begin, or end that.
    Access {
        /// The name of the zone.
        name: String,
        /// What the zone may begin.
        access: Access,
    },
    /// Limit the rate at which a zone begins claims and sessions.
    Rate {
        /// The name of the zone.
        name: String,
        /// How many claims and sessions may begin per second at each server. None removes the
        /// limit.
        rate: Option<NonZeroU32>,
    },
    /// Choose whether requests without a right are refused.
    Enforce(Enforcement),
    /// Add an API key for a user.
    ApiKey {
        /// The name of the user.
        user: String,
        /// SHA-256 of the key.
        hash: KeyHash,
        /// How long the key is valid, in milliseconds of agreed time.
        ttl_ms: u64,
        /// Whether to remove all other keys of the user.
        is_only: bool,
        /// A right that the user gets in addition to the existing ones.
        right: Option<Right>,
    },
    /// Add a rule, which gives rights to one or more users.
    Allow(Rule),
    /// Remove a rule.
    Disallow(Rule),
    /// Remove all API keys and rules of a user.
    RemoveUser(String),
    /// Choose how much history the servers keep.
    Retention(Retention),
    /// Change the directory of groups.
    Group(GroupChange),
    /// Remove the closed zone with this name. Its author has found it empty, and with no higher fence.
    RemoveZone(String, Fence),
    /// Set the election timeout.
    ElectionTimeout(ElectionTimeout),
    /// Choose whether the HTTP port carries native connections.
    Tunnel(bool),
    /// Add an API key that was made elsewhere, or change when a known one expires.
    SetApiKey {
        /// The name of the user.
        user: String,
        /// SHA-256 of the key.
        hash: KeyHash,
        /// How long the key is valid, in milliseconds of agreed time.
        ttl_ms: u64,
    },
    /// Remove one API key.
    RemoveApiKey {
        /// The name of the user.
        user: String,
        /// SHA-256 of the key.
        hash: KeyHash,
    },
    /// Add a trust rule, or replace the one with its ID.
    Trust(Box<TrustRule>),
    /// Remove a trust rule, and with it its signed keys.
    Untrust(TrustRuleId),
    /// Like [`Self::Allow`], but the rule also applies to each signed-in name if it has a quota.
    AllowSignIns(Rule),
    /// End the signed keys and the waiting claims of one person or job.
    SignOut(Box<SignOut>),
}

impl Change {
    /// Whether this names the permission `backup`, which servers below the fourth level cannot read.
    pub fn names_backup_right(&self) -> bool {
        let is_backup = |right: &Right| right.verb == Verb::Backup;
        matches!(self, Self::Allow(rule) | Self::Disallow(rule) if is_backup(&rule.right))
            || matches!(self, Self::ApiKey { right: Some(right), .. } if is_backup(right))
    }

    /// Whether this changes users or rights. Servers of the first release cannot read such a
    /// change.
    pub const fn is_of_rights(&self) -> bool {
        match self {
            Self::Enforce(_)
            | Self::ApiKey { .. }
            | Self::SetApiKey { .. }
            | Self::RemoveApiKey { .. }
            | Self::Trust(_)
            | Self::Untrust(_)
            | Self::SignOut(_)
            | Self::AllowSignIns(_)
            | Self::Allow(_)
            | Self::Disallow(_)
            | Self::RemoveUser(_) => true,
            Self::Member(_)
            | Self::Zone { .. }
            | Self::Policy(_)
            | Self::Add(_)
            | Self::Role { .. }
            | Self::Remove { .. }
            | Self::Replace { .. }
            | Self::Invite { .. }
            | Self::Uninvite { .. }
            | Self::Join { .. }
            | Self::Approve { .. }
            | Self::Epoch(_)
            | Self::Drain { .. }
            | Self::Access { .. }
            | Self::Rate { .. }
            | Self::Retention(_)
            | Self::ElectionTimeout(_)
            | Self::Tunnel(_)
            | Self::RemoveZone(..)
            | Self::Group(_) => false,
        }
    }

    /// Whether servers below level 6 cannot read this.
    pub(crate) fn needs_level_6(&self) -> bool {
        matches!(
            self,
            Self::Tunnel(_)
                | Self::SetApiKey { .. }
                | Self::RemoveApiKey { .. }
                | Self::Trust(_)
                | Self::Untrust(_)
        ) || matches!(self, Self::Group(change) if change.required_level() == Level::VERSION_0_5)
    }

    /// Whether servers below level 7 cannot read this.
    pub(crate) fn needs_level_7(&self) -> bool {
        matches!(self, Self::AllowSignIns(_) | Self::SignOut(_))
            || matches!(self, Self::Group(change) if change.required_level() == Level::VERSION_0_6)
    }

    /// Whether this may change what a user may do, also by a copy from home.
    pub(crate) const fn affects_rights(&self) -> bool {
        self.is_of_rights()
            || matches!(self, Self::RemoveZone(..))
            || matches!(self, Self::Group(GroupChange::Copy { step, .. }) if step.is_of_rights())
    }

    /// Whether this changes what home keeps for all groups.
    const fn is_for_all_groups(&self) -> bool {
        self.is_of_rights()
            || matches!(
                self,
                Self::Zone { .. } | Self::Access { .. } | Self::Rate { .. } | Self::RemoveZone(..)
            )
    }
}

/// An invitation to become a member.
#[derive(Clone, Debug, Eq, PartialEq, Serialize, Deserialize)]
pub struct Invite {
    /// SHA-256 of the secret that proves the invitation.
    pub secret_hash: [u8; 32],
    /// The role of the new member.
    pub role: Role,
    /// Whether an operator must approve the server when it has asked.
    pub approve: bool,
    /// The agreed time at which the invitation expires.
    pub until: ClusterTime,
}

/// A change in the history of the configuration.
#[derive(Clone, Debug, Eq, PartialEq, Serialize, Deserialize)]
pub struct AppliedChange {
    /// The version that the change produced.
    pub config_version: ConfigVersion,
    /// The agreed time of the change.
    pub stamp: ClusterTime,
    /// The name of its author, for people. May be empty.
    pub by: String,
    /// The change.
    pub change: Change,
}

/// Why a change was refused.
#[derive(Clone, Copy, Debug, Eq, PartialEq, thiserror::Error)]
pub enum Refused {
    /// The configuration has changed since the author read it. The author must look at the current
    /// one, and decide again.
    #[error("the configuration has changed: it is at change {now}")]
    Moved {
        /// The current version.
        now: ConfigVersion,
    },
    /// The change does not fit the cluster.
    #[error("{0}")]
    Unfit(#[from] ChangeConflict),
}

/// Why a change does not fit the cluster.
#[derive(Clone, Copy, Debug, Eq, PartialEq, thiserror::Error)]
pub enum ChangeConflict {
    /// A value is out of bounds. [`Change::check`] finds this before the change is proposed.
    #[error("a value of the change is out of range")]
    Malformed,
    /// No member has this number.
    #[error("there is no such member")]
    NoSuchMember,
    /// The policy requires more members than the cluster has.
    #[error("the cluster has fewer members")]
    MembersMin,
    /// No zone has this name.
    #[error("there is no such zone")]
    NoSuchZone,
    /// The cluster has the maximum number of zones.
    #[error("the cluster has the maximum number of zones")]
    Zones,
    /// The cluster has the maximum number of members. This includes members that are leaving.
    #[error("the cluster has the maximum number of members")]
    Members,
    /// No voters would be left, or more than half of them would keep no locks.
    #[error("at least half of the voters, and at least one, must be full voters")]
    Voters,
    /// The number belongs to a member or a former member. Numbers are never reused.
    #[error("this id was used before: a new member needs a higher one than all earlier members")]
    NodeUsed,
    /// The server did not ask to become a member.
    #[error("this server is not waiting for approval")]
    NotAsked,
    /// There is no such invitation. It may have been used, or may have expired.
    #[error("there is no such invitation: it was used, withdrawn or has expired")]
    NotInvited,
    /// The cluster has the maximum number of invitations.
    #[error("the cluster has the maximum number of invitations")]
    Invites,
    /// All full voters that would be left are drained.
    #[error("no full voter would be left to lead: all others are draining")]
    Leaders,
    /// The cluster has the maximum number of rules.
    #[error(
        "the cluster has the maximum number of rules: remove some, or give one to several users by a pattern such as 'qa-*'"
    )]
    Rules,
    /// The cluster has the maximum number of API keys.
    #[error("the cluster has the maximum number of API keys")]
    ApiKeys,
    /// There is no such rule.
    #[error("there is no such rule")]
    NoSuchRule,
    /// The user has neither an API key nor a rule.
    #[error("there is no such user")]
    NoSuchUser,
    /// Zones, users and rules together would exceed the maximum size of the configuration.
    #[error("the configuration is full: remove users, rules or zones")]
    Full,
    /// The change would admit a server that no operator has approved.
    #[error(
        "this server waits for approval: run `tenure member approve` with --root, or remove it"
    )]
    AwaitsApproval,
    /// Only home changes users, zones and groups.
    #[error(
        "users, permissions and zones are kept by the group home: repeat this at one of its servers"
    )]
    NotHome,
    /// No group has this name or number.
    #[error("there is no such group")]
    NoSuchGroup,
    /// A group with this name has started.
    #[error(
        "a group with this name exists: to add a server to it, run `tenure member invite` there"
    )]
    GroupExists,
    /// There are as many groups as there can be.
    #[error("the cluster has the maximum number of groups")]
    Groups,
    /// Some founders of the group have not joined.
    #[error("not all servers of the group have joined: see `tenure group ls`")]
    GroupIncomplete,
    /// The zone exists, and has another owner.
    #[error("the zone exists in another group")]
    ZoneExists,
    /// The group has a newer copy of home's configuration.
    #[error("this group has a newer copy")]
    OutdatedCopy,
    /// Only one move runs at a time, and its target must not change.
    #[error("a move is running: wait until `tenure group ls` shows its end")]
    MoveRunning,
    /// The group has served zones, or is older than the loss of the zone.
    #[error(
        "this needs a new group: run `tenure group invite` with a new name, and start its servers"
    )]
    GroupNotNew,
    /// The zones of a move have several owners, or one that does not run.
    #[error("the zones of a move must belong to one group that has started: see `tenure group ls`")]
    NoCommonOwner,
    /// The move has ended, or is past this step.
    #[error("the move is not at this step")]
    OutdatedMoveStep,
    /// The source of a move is lost, and its target may have started.
    #[error(
        "zones were being moved from this group, and their new group may have them: start its servers, or stop them for good and run `tenure group forget` for it"
    )]
    MoveUndecided,
    /// Some group may have a server that cannot read the change.
    #[error(
        "this needs version 0.3 on the servers of all groups: upgrade them, or start those that do not answer"
    )]
    OldGroups,
    /// The API key was removed earlier.
    #[error("this API key was withdrawn, and cannot be used again: create a new one")]
    WithdrawnApiKey,
    /// The API key is unknown, or belongs to another user.
    #[error("this API key does not belong to this user: see `tenure user ls`")]
    ForeignApiKey,
    /// The cluster has the maximum number of trust rules.
    #[error(
        "the cluster has the maximum number of trust rules: remove some, or match a wider claim such as a group"
    )]
    TrustRules,
    /// Two people could get one name.
    #[error(
        "all trust rules of a user must have one issuer and one name claim: use another user, or remove its rules first"
    )]
    OtherIssuer,
}

impl SharedConfig {
    /// The configuration after `change`, which was decided at slot `at`. The author of the change
    /// had read the version `expect`. If the configuration has changed since, it stays as it is
    /// (compare-and-set). So a slot makes at most one change, and the new version has the number of
    /// the slot.
    pub fn apply(
        &self,
        at: Slot,
        stamp: ClusterTime,
        by: &str,
        expect: ChangeId,
        change: &Change,
    ) -> Result<Self, Refused> {
        self.apply_at_level(Level::LATEST, at, stamp, by, expect, change)
    }

    /// Like [`Self::apply`], by the rules of a certain level.
    pub(crate) fn apply_at_level(
        &self,
        level: Level,
        at: Slot,
        stamp: ClusterTime,
        by: &str,
        expect: ChangeId,
        change: &Change,
    ) -> Result<Self, Refused> {
        let now = self.version();
        let id = ChangeId::new(at.get());
        if expect != now.change || id <= now.change {
            return Err(Refused::Moved { now });
        }
        let mut next = self.clone();
        match self.frozen_until.is_some() && *change == Change::end_of_freeze() {
            true => next.frozen_until = None,
            false => next.apply_change(at, stamp, change)?,
        }
        if level >= Level::SENDER_TIME {
            next.apply_strict_admission(self, change)?;
        }
        next.record_withdrawn_keys(self, level);
        next.fit_to_bounds(level, stamp)?;
        Ok(next.with_change_recorded(now, at, stamp, by, change.clone()))
    }

    /// The version that exactly this change made, if it directly followed `expect`. An author that
    /// repeats a change gets the same answer again, as long as the history has the change.
    pub fn version_made_by(
        &self,
        by: &str,
        expect: ChangeId,
        change: &Change,
    ) -> Option<ConfigVersion> {
        // If the history is full, the version before its oldest change is unknown.
        let is_whole = self.history.len() < CONFIG_HISTORY_MAX;
        let mut before = is_whole.then_some(ChangeId::new(0));
        for past in &self.history {
            if before == Some(expect) && past.by == by && past.change == *change {
                return Some(past.config_version);
            }
            before = Some(past.config_version.change);
        }
        None
    }

    /// The configuration after the stop-sign that was decided at slot `at`.
    pub fn after_stop_sign(&self, at: Slot, stamp: ClusterTime, next: &Membership) -> Self {
        let mut shared = self.clone();
        shared.begin_epoch(next);
        shared.with_change_recorded(self.version(), at, stamp, "", Change::Epoch(next.clone()))
    }

    /// The configuration of the new cluster `genesis`, which is restored from a backup with this one.
    /// It has the zones, users, groups and settings, as if they were set at slot `at`.
    pub fn inherited_by(&self, genesis: &Self, at: Slot, stamp: ClusterTime) -> Self {
        let policy = Policy {
            members_min: 0,
            ..self.policy.clone()
        };
        let inherited = Self {
            frozen_until: self.frozen_until,
            policy: policy.clone(),
            election_timeout: self.election_timeout,
            tunnel: self.tunnel,
            directory: self.directory.clone(),
            ..genesis.with_users_and_zones_of(self)
        };
        inherited.with_change_recorded(
            genesis.version(),
            at,
            stamp,
            "restore",
            Change::Policy(policy),
        )
    }

    /// This configuration with the users, the zones and the retention of `other`.
    pub(super) fn with_users_and_zones_of(&self, other: &Self) -> Self {
        Self {
            zones: other.zones.clone(),
            restricted: other.restricted.clone(),
            rates: other.rates.clone(),
            rights: other.rights.clone(),
            retention: other.retention,
            ..self.clone()
        }
    }

    /// The new epoch works, so the voters that left before it are no longer needed (rule 30).
    pub fn clear_leaving_members(&mut self) {
        self.leaving.clear();
    }

    /// Records the change that made this configuration from the one of version `now`.
    pub(super) fn with_change_recorded(
        mut self,
        now: ConfigVersion,
        at: Slot,
        stamp: ClusterTime,
        by: &str,
        change: Change,
    ) -> Self {
        self.forget_used_invites(stamp);
        let members = &self.members;
        self.draining
            .retain(|node| members.iter().any(|member| member.node == *node));
        let id = ChangeId::new(at.get());
        let before = ConfigVersion {
            change: id,
            hash: now.hash,
        };
        let hash = self.hash_after(before, stamp, by);
        self.history.push_back(AppliedChange {
            config_version: ConfigVersion { change: id, hash },
            stamp,
            by: by.into(),
            change,
        });
        if self.history.len() > CONFIG_HISTORY_MAX {
            self.history.pop_front();
        }
        assert!(
            self.relation_of(now) == super::ConfigRelation::Behind,
            "the state before a change is known after it"
        );
        self
    }

    fn check_change(&self, change: &Change) -> Result<(), ChangeConflict> {
        change.check().map_err(|_| ChangeConflict::Malformed)?;
        if change.is_for_all_groups() {
            self.require_home()?;
        }
        if change.names_backup_right() && self.directory.awaits_upgrade() {
            return Err(ChangeConflict::OldGroups);
        }
        Ok(())
    }

    fn apply_change(
        &mut self,
        at: Slot,
        stamp: ClusterTime,
        change: &Change,
    ) -> Result<(), ChangeConflict> {
        self.check_change(change)?;
        self.invites.retain(|invite| invite.until > stamp);
        let expiry = |ttl_ms: &u64| stamp.plus(Duration::from_millis(*ttl_ms));
        match change {
            Change::Member(member) => self.update_member(member)?,
            Change::Zone { name, quota } => self.create_or_update_zone(name, *quota)?,
            Change::RemoveZone(name, fence) => self.remove_zone(name, *fence)?,
            Change::Policy(policy) => self.set_policy(policy)?,
            Change::Add(member) => {
                self.add_non_voting_member(member, PlannedRole::Become(member.role))?;
            }
            Change::Role { node, role } => self.plan_role(*node, *role)?,
            Change::Remove { node } => self.plan_removal(*node)?,
            Change::Replace { old, new } => self.plan_replacement(*old, new)?,
            Change::Invite {
                secret_hash,
                role,
                approve,
                ttl_ms,
            } => self.add_invite(Invite {
                secret_hash: *secret_hash,
                role: *role,
                approve: *approve,
                until: expiry(ttl_ms),
            })?,
            Change::Uninvite { secret_hash } => self.withdraw_invite(secret_hash)?,
            Change::Join {
                secret_hash,
                member,
            } => self.join_by_invite(secret_hash, member)?,
            Change::Approve { node } => self.approve_member(*node)?,
            Change::Epoch(_) => return Err(ChangeConflict::Malformed),
            Change::Drain { node, drains } => self.set_draining(*node, *drains)?,
            Change::Access { name, access } => self.set_zone_access(name, *access)?,
            Change::Rate { name, rate } => self.set_zone_rate_limit(name, *rate)?,
            Change::Enforce(enforcement) => self.rights.set_enforcement(*enforcement),
            Change::ApiKey {
                user,
                hash,
                ttl_ms,
                is_only,
                right,
            } => {
                if let Some(right) = right.clone() {
                    let user = user.clone();
                    self.add_access_rule(&Rule { user, right })?;
                }
                self.rights
                    .add_api_key(user, *hash, expiry(ttl_ms), *is_only);
            }
            Change::SetApiKey { user, hash, ttl_ms } => {
                self.rights
                    .set_api_key(user, *hash, stamp, expiry(ttl_ms))?;
            }
            Change::RemoveApiKey { user, hash } => self.rights.withdraw_api_key(user, *hash)?,
            Change::Trust(rule) => self.rights.set_trust_rule(rule)?,
            Change::Untrust(id) => self.rights.remove_trust_rule(*id)?,
            Change::SignOut(record) => self.rights.add_sign_out(record),
            Change::Allow(rule) => self.add_access_rule(rule)?,
            Change::AllowSignIns(rule) => self.add_rule_for_sign_ins(rule)?,
            Change::Disallow(rule) => self.rights.remove_rule(rule)?,
            Change::RemoveUser(user) => self.rights.remove_user(user)?,
            Change::Retention(retention) => self.retention = *retention,
            Change::Tunnel(is_on) => self.tunnel = Some(*is_on),
            Change::ElectionTimeout(timeout) => self.election_timeout = *timeout,
            Change::Group(change) => self.apply_group_change(at, stamp, change)?,
        }
        Ok(())
    }

    fn set_policy(&mut self, policy: &Policy) -> Result<(), ChangeConflict> {
        if usize::from(policy.members_min) > self.members.len() {
            return Err(ChangeConflict::MembersMin);
        }
        self.policy = policy.clone();
        Ok(())
    }

    pub(super) fn add_access_rule(&mut self, rule: &Rule) -> Result<(), ChangeConflict> {
        let zone = rule.right.zone;
        if zone.is_some_and(|zone| !self.zones.contains_key(&zone)) {
            return Err(ChangeConflict::NoSuchZone);
        }
        self.rights.add_rule(rule);
        Ok(())
    }

    pub(super) fn add_rule_for_sign_ins(&mut self, rule: &Rule) -> Result<(), ChangeConflict> {
        self.add_access_rule(rule)?;
        self.rights.add_sign_in_quota(rule);
        Ok(())
    }

    pub(super) fn set_zone_access(
        &mut self,
        name: &str,
        access: Access,
    ) -> Result<(), ChangeConflict> {
        let zone = self.zone_named(name).ok_or(ChangeConflict::NoSuchZone)?;
        match access {
            Access::Open => self.restricted.remove(&zone),
            Access::Draining | Access::Frozen => self.restricted.insert(zone, access),
        };
        Ok(())
    }

    pub(super) fn set_zone_rate_limit(
        &mut self,
        name: &str,
        rate: Option<NonZeroU32>,
    ) -> Result<(), ChangeConflict> {
        let zone = self.zone_named(name).ok_or(ChangeConflict::NoSuchZone)?;
        match rate {
            None => self.rates.remove(&zone),
            Some(rate) => self.rates.insert(zone, rate),
        };
        Ok(())
    }

    fn set_draining(&mut self, node: NodeId, drains: bool) -> Result<(), ChangeConflict> {
        self.member(node).ok_or(ChangeConflict::NoSuchMember)?;
        if !drains {
            self.draining.remove(&node);
            return Ok(());
        }
        self.draining.insert(node);
        let voters = self
            .members
            .iter()
            .filter(|member| member.role == Role::Voter);
        self.check_has_undrained_leader(voters.map(|member| member.node))?;
        self.check_planned_membership()
    }

    fn add_invite(&mut self, invite: Invite) -> Result<(), ChangeConflict> {
        if self.invites.len() >= INVITES_MAX {
            return Err(ChangeConflict::Invites);
        }
        self.invites.push(invite);
        Ok(())
    }

    fn join_by_invite(
        &mut self,
        secret_hash: &[u8; 32],
        member: &Member,
    ) -> Result<(), ChangeConflict> {
        let invite = self.take_invite(secret_hash)?;
        let next = if invite.approve {
            PlannedRole::Ask(invite.role)
        } else {
            PlannedRole::Become(invite.role)
        };
        self.add_non_voting_member(member, next)
    }

    fn withdraw_invite(&mut self, secret_hash: &[u8; 32]) -> Result<(), ChangeConflict> {
        match self.directory.invited_group(secret_hash) {
            Some(group) => self.directory.withdraw_invite(group),
            None => self.take_invite(secret_hash).map(drop),
        }
    }

    fn take_invite(&mut self, secret_hash: &[u8; 32]) -> Result<Invite, ChangeConflict> {
        let mut invites = self.invites.iter();
        let found = invites.position(|invite| invite.secret_hash == *secret_hash);
        let at = found.ok_or(ChangeConflict::NotInvited)?;
        Ok(self.invites.remove(at))
    }

    fn update_member(&mut self, member: &Member) -> Result<(), ChangeConflict> {
        let known = self.member_mut(member.node)?;
        *known = Member {
            role: known.role,
            next: known.next,
            ..member.clone()
        };
        Ok(())
    }

    pub(super) fn create_or_update_zone(
        &mut self,
        name: &str,
        quota: Quota,
    ) -> Result<(), ChangeConflict> {
        let zone = Zone {
            name: name.into(),
            quota,
        };
        let id = self.zone_named(name).unwrap_or_else(|| self.next_zone_id());
        if self.zones.len() >= ZONES_MAX && !self.zones.contains_key(&id) {
            return Err(ChangeConflict::Zones);
        }
        self.zones.insert(id, zone);
        Ok(())
    }
}
