//! Copies the users, the zones and the directory from home into the log of another group.
//!
//! A configuration can be ten times as large as a command, so it is copied in steps, each of which
//! removes one difference. Removals come first. So in between a user has either no more than before,
//! or no more than afterwards.
//!
//! A new or restored group is not ready before its first copy, since it would refuse valid API keys.

use super::{
    Directory, DirectoryExtension, GroupChange, GroupStage, ServerChange, ServerGroup, ZoneMove,
    ZoneOwner,
};
use crate::base::ids::{ChangeId, Fence, ServerGroupId, ZoneId};
use crate::base::limits::API_KEY_MS_MAX;
use crate::base::time::ClusterTime;
use crate::config::shared::check_zone_name;
use crate::config::{
    Access, ApiKeyRecord, ChangeConflict, Enforcement, KeyHash, Rights, Rule, SharedConfig,
    SignOut, TrustRule, TrustRuleId, Zone, check_user_name,
};
use alloc::boxed::Box;
use alloc::string::String;
use alloc::vec::Vec;
use core::num::NonZeroU32;
use core::time::Duration;
use serde::{Deserialize, Serialize};

// The order of the variants is their number in the log: add at the end only.
/// A part of home's configuration.
#[derive(Clone, Debug, Eq, PartialEq, Serialize, Deserialize)]
pub enum CopyStep {
    /// Remove an API key.
    RemoveApiKey(KeyHash),
    /// Remove a rule.
    Disallow(Rule),
    /// Remove the target of an aborted move.
    RemoveGroup(ServerGroupId),
    /// Add a group, or change all but its servers.
    Group(ServerGroupId, ServerGroup),
    /// Change the servers of a group.
    Servers(ServerGroupId, ServerChange),
    /// Add a zone, or change its settings.
    Zone {
        /// The number of the zone, which is the same in all groups.
        id: ZoneId,
        /// Its name and quota.
        zone: Zone,
        /// The group that serves it.
        owner: ZoneOwner,
        /// What it may begin.
        access: Access,
        /// How much it may begin per second.
        rate: Option<NonZeroU32>,
    },
    /// Learn of a move, or of its progress.
    Move(ZoneMove),
    /// Add a rule, or change its limits.
    Allow(Rule),
    /// Add an API key.
    ApiKey {
        /// The name of its user.
        user: String,
        /// SHA-256 of the key.
        hash: KeyHash,
        /// How long it is still valid. Each group has its own agreed time.
        ttl_ms: u64,
    },
    /// Choose whether requests without a right are refused.
    Enforce(Enforcement),
    /// No difference is left.
    Done,
    /// Learn that all groups are upgraded, or what has changed in that part of the directory.
    Extension(DirectoryExtension),
    /// Let an API key expire earlier, because this group's agreed time has stood still.
    ShortenApiKey {
        /// SHA-256 of the key.
        hash: KeyHash,
        /// How long it is still valid.
        ttl_ms: u64,
    },
    /// Remove a zone, which has granted no higher fence.
    RemoveZone(ZoneId, Fence),
    /// Change when an API key expires, because an admin has.
    ReviseApiKey {
        /// SHA-256 of the key.
        hash: KeyHash,
        /// How long it is still valid.
        ttl_ms: u64,
        /// How often admins have changed that.
        revision: u32,
    },
    /// Add a trust rule, or replace the one with its ID.
    Trust(Box<TrustRule>),
    /// Remove a trust rule.
    Untrust(TrustRuleId),
    /// Add a rule whose quota applies to each signed-in name, or change its limits.
    AllowSignIns(Rule),
    /// End the signed keys of one person or job.
    SignOut(Box<SignOut>),
}

/// By how much an API key may outlast that of home. The times are read at different moments.
const KEY_EXPIRY_TOLERANCE: Duration = Duration::from_secs(2);

impl CopyStep {
    /// Whether this changes users or rights.
    pub const fn is_of_rights(&self) -> bool {
        match self {
            Self::RemoveApiKey(_)
            | Self::Disallow(_)
            | Self::Allow(_)
            | Self::ApiKey { .. }
            | Self::ShortenApiKey { .. }
            | Self::ReviseApiKey { .. }
            | Self::Trust(_)
            | Self::Untrust(_)
            | Self::AllowSignIns(_)
            | Self::SignOut(_)
            | Self::Enforce(_) => true,
            Self::RemoveGroup(_)
            | Self::Group(..)
            | Self::Servers(..)
            | Self::Zone { .. }
            | Self::Move(_)
            | Self::Extension(_)
            | Self::RemoveZone(..)
            | Self::Done => false,
        }
    }

    /// Whether servers below the fourth level cannot read this.
    pub(super) fn needs_upgrade(&self) -> bool {
        matches!(self, Self::Extension(_) | Self::ShortenApiKey { .. })
            || matches!(self, Self::Move(known) if known.needs_upgrade())
    }

    pub(super) fn check(&self) -> Result<(), &'static str> {
        match self {
            Self::Disallow(rule) | Self::Allow(rule) | Self::AllowSignIns(rule) => rule.check(),
            Self::SignOut(record) => record.check(),
            Self::Group(_, group) if group.servers.is_empty() => group.check(),
            Self::Group(..) => Err("the servers of a group are copied one by one"),
            Self::Move(known) if known.for_other_groups() == *known => known.plan.check(),
            Self::Move(_) => Err("only its source knows the pause of a move"),
            Self::Servers(_, change) => change.check(),
            Self::Zone { zone, .. } => check_zone_name(&zone.name),
            Self::ApiKey { ttl_ms, .. }
            | Self::ShortenApiKey { ttl_ms, .. }
            | Self::ReviseApiKey { ttl_ms, .. }
                if *ttl_ms > API_KEY_MS_MAX =>
            {
                Err("an API key can last for at most ten years")
            }
            Self::ApiKey { user, .. } => check_user_name(user),
            Self::Trust(rule) => rule.check(),
            Self::Untrust(_)
            | Self::RemoveApiKey(_)
            | Self::RemoveGroup(_)
            | Self::Enforce(_)
            | Self::Done
            | Self::Extension(_)
            | Self::RemoveZone(..)
            | Self::ShortenApiKey { .. }
            | Self::ReviseApiKey { .. } => Ok(()),
        }
    }
}

/// The items of `list` after the beginning that it shares with `other`. Lists mostly grow at their ends,
/// so this saves a search for each item at each step.
fn after_common_start<'a, T>(
    list: &'a [T],
    other: &[T],
    is_same: impl Fn(&T, &T) -> bool,
) -> impl Iterator<Item = &'a T> {
    let common = list
        .iter()
        .zip(other)
        .take_while(|(one, two)| is_same(one, two));
    list.iter().skip(common.count())
}

/// The oldest API key of `rights` that `other` lacks.
fn first_key_missing_in<'a>(other: &Rights, rights: &'a Rights) -> Option<&'a ApiKeyRecord> {
    after_common_start(rights.keys(), other.keys(), |one, two| {
        one.hash == two.hash && one.user == two.user
    })
    .find(|key| !other.has_api_key(key))
}

fn next_removal(own: &Rights, home: &Rights) -> Option<CopyStep> {
    if let Some(id) = home.missing_trust_rule_of(own) {
        return Some(CopyStep::Untrust(id));
    }
    if let Some(record) = home.sign_outs_missing_in(own).next() {
        return Some(CopyStep::SignOut(Box::new(record.clone())));
    }
    let key = first_key_missing_in(home, own);
    key.map(|key| CopyStep::RemoveApiKey(key.hash)).or_else(|| {
        let mut rules = after_common_start(own.rules(), home.rules(), Rule::eq);
        let rule = rules.find(|rule| home.find_equivalent_rule(rule).is_none());
        Some(CopyStep::Disallow(
            rule.or_else(|| first_sign_in_quota_missing_in(home, own))?
                .clone(),
        ))
    })
}

/// The oldest rule whose quota applies to signed-in names in `rights`, but not in `other`.
fn first_sign_in_quota_missing_in<'a>(other: &Rights, rights: &'a Rights) -> Option<&'a Rule> {
    let mut rules = after_common_start(rights.sign_in_quotas(), other.sign_in_quotas(), Rule::eq);
    rights.find_equivalent_rule(rules.find(|rule| !other.has_sign_in_quota(rule))?)
}

fn to_key_ttl_ms(left: Duration) -> u64 {
    let ms = u64::try_from(left.as_millis());
    ms.unwrap_or(u64::MAX).min(API_KEY_MS_MAX)
}

fn next_shortening(
    own: &Rights,
    own_time: ClusterTime,
    home: &Rights,
    home_time: ClusterTime,
) -> Option<CopyStep> {
    own.keys().iter().find_map(|key| {
        let left = home.find_api_key(key.hash)?.until.since(home_time);
        let is_too_long = key.until.since(own_time) > left + KEY_EXPIRY_TOLERANCE;
        is_too_long.then(|| CopyStep::ShortenApiKey {
            hash: key.hash,
            ttl_ms: to_key_ttl_ms(left),
        })
    })
}

fn next_addition(own: &Rights, home: &Rights, home_time: ClusterTime) -> Option<CopyStep> {
    let mut rules = after_common_start(home.rules(), own.rules(), Rule::eq);
    let changed = rules.find(|rule| own.find_equivalent_rule(rule) != Some(rule));
    if let Some(rule) = changed.or_else(|| first_sign_in_quota_missing_in(own, home)) {
        return Some(match home.has_sign_in_quota(rule) {
            true => CopyStep::AllowSignIns(rule.clone()),
            false => CopyStep::Allow(rule.clone()),
        });
    }
    if let Some(key) = first_key_missing_in(own, home) {
        return Some(CopyStep::ApiKey {
            user: key.user.clone(),
            hash: key.hash,
            ttl_ms: to_key_ttl_ms(key.until.since(home_time)),
        });
    }
    let is_revised = |key: &&ApiKeyRecord| {
        own.find_api_key(key.hash)
            .is_some_and(|known| known.revision != key.revision)
    };
    if let Some(key) = home.keys().iter().find(is_revised) {
        return Some(CopyStep::ReviseApiKey {
            hash: key.hash,
            ttl_ms: to_key_ttl_ms(key.until.since(home_time)),
            revision: key.revision,
        });
    }
    if let Some(rule) = home
        .trust_rules()
        .iter()
        .find(|rule| !own.trust_rules().contains(rule))
    {
        return Some(CopyStep::Trust(Box::new(rule.clone())));
    }
    let enforcement = home.enforcement();
    (own.enforcement() != enforcement).then_some(CopyStep::Enforce(enforcement))
}

impl SharedConfig {
    /// Whether `home` is a configuration of this group's home that knows this group.
    pub fn is_group_in(&self, home: &Self) -> bool {
        let listed = home.directory.groups.get(&self.directory.own);
        home.directory.is_home()
            && home.home_cluster() == self.home_cluster()
            && listed.is_some_and(|group| group.cluster == self.cluster)
    }

    /// The next change that makes this configuration follow that of `home`. Each was current at the given
    /// agreed time of its group. `None` if this one is as new, or must not copy it.
    pub fn next_copy_change(
        &self,
        own_time: ClusterTime,
        home: &Self,
        home_time: ClusterTime,
    ) -> Option<GroupChange> {
        let from = home.version().change;
        let directory = &self.directory;
        let has_started = home.directory.stage_of(directory.own) == GroupStage::Started;
        let is_newer = from > directory.copied && from >= directory.copying;
        (self.is_group_in(home) && has_started && is_newer).then(|| {
            let wanted = home.directory_for_other_groups();
            let extension = wanted
                .extension
                .filter(|extension| Some(*extension) != directory.extension);
            let shortening = || {
                directory.extension?;
                next_shortening(&self.rights, own_time, &home.rights, home_time)
            };
            let step = next_removal(&self.rights, &home.rights)
                .or_else(|| extension.map(CopyStep::Extension))
                .or_else(shortening)
                .or_else(|| directory.next_zone_removal(&wanted))
                .or_else(|| directory.next_group_step(&wanted))
                .or_else(|| self.next_zone_step(home))
                .or_else(|| directory.next_move_step(wanted))
                .or_else(|| next_addition(&self.rights, &home.rights, home_time));
            let step = step.unwrap_or(CopyStep::Done);
            GroupChange::Copy { from, step }
        })
    }

    fn next_zone_step(&self, home: &Self) -> Option<CopyStep> {
        home.zones.keys().find_map(|id| {
            // The source of a move knows the new owner before home does.
            let own = self.directory.owner_record(*id);
            let wanted = home.zone_as_step(*id, own.max(home.directory.owner_record(*id)));
            wanted.filter(|step| Some(step) != self.zone_as_step(*id, own).as_ref())
        })
    }

    fn zone_as_step(&self, id: ZoneId, owner: ZoneOwner) -> Option<CopyStep> {
        Some(CopyStep::Zone {
            id,
            zone: self.zones.get(&id)?.clone(),
            owner,
            access: self.configured_access(id),
            rate: self.zone_rate_limit(id),
        })
    }

    pub(super) fn apply_copy_step(
        &mut self,
        stamp: ClusterTime,
        from: ChangeId,
        step: &CopyStep,
    ) -> Result<(), ChangeConflict> {
        let directory = &mut self.directory;
        if directory.is_home() || from <= directory.copied || from < directory.copying {
            return Err(ChangeConflict::OutdatedCopy);
        }
        directory.copying = from;
        let expiry = |ttl_ms: &u64| stamp.plus(Duration::from_millis(*ttl_ms));
        match step {
            CopyStep::RemoveApiKey(hash) => self.rights.remove_api_key(*hash),
            CopyStep::Disallow(rule) => self.rights.remove_rule(rule)?,
            CopyStep::RemoveGroup(id) => drop(directory.groups.remove(id)),
            CopyStep::Group(id, group) => {
                let servers = directory.groups.get(id).map(|group| group.servers.clone());
                let servers = servers.unwrap_or_default();
                directory.set_group(
                    *id,
                    ServerGroup {
                        servers,
                        ..group.clone()
                    },
                );
            }
            CopyStep::Move(known) if directory.is_news(known) => {
                directory.adopt_move(stamp, known.clone());
            }
            CopyStep::Move(_) => return Err(ChangeConflict::OutdatedCopy),
            CopyStep::Servers(id, change) => directory.change_servers(*id, change)?,
            CopyStep::Zone {
                id,
                zone,
                owner,
                access,
                rate,
            } => {
                self.adopt_zone(*id, zone, *owner)?;
                self.set_zone_access(&zone.name, *access)?;
                self.set_zone_rate_limit(&zone.name, *rate)?;
            }
            CopyStep::RemoveZone(id, fence) => {
                directory.mark_removed(*id, *fence);
                self.drop_settings_of_removed_zones();
            }
            CopyStep::Allow(rule) => self.add_access_rule(rule)?,
            CopyStep::AllowSignIns(rule) => self.add_rule_for_sign_ins(rule)?,
            CopyStep::SignOut(record) => self.rights.add_sign_out(record),
            CopyStep::ApiKey { user, hash, ttl_ms } => {
                self.rights.add_api_key(user, *hash, expiry(ttl_ms), false);
            }
            CopyStep::Enforce(enforcement) => self.rights.set_enforcement(*enforcement),
            CopyStep::Trust(rule) => self.rights.set_trust_rule(rule)?,
            CopyStep::Untrust(id) => self.rights.remove_trust_rule(*id)?,
            CopyStep::Done => directory.copied = from,
            CopyStep::Extension(extension) => directory.extension = Some(*extension),
            CopyStep::ShortenApiKey { hash, ttl_ms } => {
                self.rights.shorten_api_key(*hash, expiry(ttl_ms));
            }
            CopyStep::ReviseApiKey {
                hash,
                ttl_ms,
                revision,
            } => self
                .rights
                .revise_api_key(*hash, *revision, stamp, expiry(ttl_ms)),
        }
        // A step comes from another cluster, and must leave a configuration that can be read again.
        let valid = self.validate(self.zones.len());
        valid.map_err(|_| ChangeConflict::Malformed)
    }

    /// A copy never changes the name of a zone.
    fn adopt_zone(
        &mut self,
        id: ZoneId,
        zone: &Zone,
        owner: ZoneOwner,
    ) -> Result<(), ChangeConflict> {
        if self
            .zones
            .get(&id)
            .is_some_and(|known| known.name != zone.name)
        {
            return Err(ChangeConflict::ZoneExists);
        }
        // A restored home may not know of a removal.
        self.directory.removed.ids.remove(&id);
        self.zones.insert(id, zone.clone());
        self.directory.raise_owner(id, owner);
        Ok(())
    }
}

impl Directory {
    /// Removals precede new zones, which may need the name, and must begin above the fence.
    fn next_zone_removal(&self, wanted: &Self) -> Option<CopyStep> {
        let id = wanted.removed.ids.difference(&self.removed.ids).next()?;
        Some(CopyStep::RemoveZone(*id, wanted.removed.fence))
    }

    fn next_group_step(&self, wanted: &Self) -> Option<CopyStep> {
        let is_obsolete =
            |id: &&ServerGroupId| !wanted.groups.contains_key(id) && !self.has_zones(**id);
        if let Some(id) = self.groups.keys().find(is_obsolete) {
            return Some(CopyStep::RemoveGroup(*id));
        }
        wanted.groups.iter().find_map(|(id, group)| {
            let known = self.groups.get(id);
            let without_servers = |group: &ServerGroup| ServerGroup {
                servers: Vec::new(),
                founded_by: group
                    .founded_by
                    .or(known.and_then(|group| group.founded_by)),
                ..group.clone()
            };
            match known.filter(|known_group| without_servers(known_group) == without_servers(group))
            {
                Some(known) => ServerChange::next(&known.servers, &group.servers)
                    .map(|change| CopyStep::Servers(*id, change)),
                None => Some(CopyStep::Group(*id, without_servers(group))),
            }
        })
    }

    fn next_move_step(&self, wanted: Self) -> Option<CopyStep> {
        let news = wanted.last_move.filter(|zone_move| self.is_news(zone_move));
        news.map(CopyStep::Move)
    }

    fn is_news(&self, known: &ZoneMove) -> bool {
        Some(known.progress()) > self.last_move().map(ZoneMove::progress)
    }
}
