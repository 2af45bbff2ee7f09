//! Encodes a shared configuration for superblocks and snapshots.
//!
//! ```text
//! config  = version  cluster  genesis-hash  body  leaving  history  closed  rates  rights  used  retention  directory  extension
//!           removed-zones  key-warnings  frozen-until  election-timeout  tunnel  key-revisions  withdrawn-keys  trust-rules
//!           key-deadlines  sign-outs  sign-in-quotas
//! body    = epoch  members  zones  policy  since  node-last  invites  draining
//! closed  = (zone  access)*       zones that are restricted in what they may begin
//! rates   = (zone  rate)*         zones that may begin only so much per second
//! rights  = enforcement  rule*  api-key*
//! used    = (secret-hash  node  until)*
//! history = past*                 past = mark  stamp  by  change
//! ```
//!
//! Version 1 ends with the history, version 2 with the rates, version 3 with the rights, version 4
//! with the used invitations, version 5 with the retention, version 6 with the directory, version 7 with
//! its extension, version 8 with the freeze, version 9 with the election timeout, and version 10 with the key deadlines. The hash of
//! a configuration covers the body. If there are restrictions or rights, it also covers `closed` and
//! `rates`. It covers the rights, the used invitations, the directory, its extension, the removed zones,
//! the freeze, the tunnel, the trust rules and the sign-outs, if there are any, and a retention or election timeout that is not the default.
//!
//! The encoding is Postcard: numbers are varints, and texts and lists begin with a varint length.
//! The fields have the order of their structs. `config/tests.rs` contains encoded examples.

use super::groups::RemovedZones;
use super::rights::check_user_name;
use super::shared::{check_location, check_member_texts, check_members, check_zone_name};
use super::{
    Access, AppliedChange, Change, ConfigError, Directory, ElectionTimeout, Invite, Member, Policy,
    Retention, Right, Rights, SharedConfig, Zone,
};
use crate::base::ids::{ChangeId, ClusterId, Epoch, NodeId, Slot, ZoneId};
use crate::base::limits::{
    API_KEY_MS_MAX, CONFIG_BYTES_MAX, CONFIG_HISTORY_MAX, HOLDER_BYTES_MAX, INVITE_MS_MAX,
    INVITES_MAX, MEMBERS_MAX, ZONES_MAX,
};
use alloc::collections::{BTreeMap, BTreeSet, VecDeque};
use alloc::vec::Vec;
use bytes::Bytes;
use core::num::NonZeroU32;
use serde::{Deserialize, Serialize};

/// The version without limits for zones.
const VERSION_OPEN: u8 = 1;
/// The version without users.
const VERSION_HELD_BACK: u8 = 2;
/// The version without used invitations.
const VERSION_USERS: u8 = 3;
/// The version without the retention of the history.
const VERSION_USED_INVITES: u8 = 4;
/// The version without groups.
const VERSION_RETENTION: u8 = 5;
/// The version without the extension of the directory.
const VERSION_GROUPS: u8 = 6;
/// The version without removed zones, the warning times of API keys, and the freeze of a restore.
const VERSION_EXTENSION: u8 = 7;
/// The version without the election timeout.
const VERSION_FREEZE: u8 = 8;
/// The version without the tunnel, the revisions and deadlines of API keys, withdrawn keys and trust rules.
const VERSION_TIMEOUT: u8 = 9;
/// The version without sign-outs, and without quotas for signed-in names.
const VERSION_TRUST_RULES: u8 = 10;
const VERSION: u8 = 11;

/// Why bytes are not a valid configuration.
#[derive(Clone, Debug, Eq, PartialEq, thiserror::Error)]
pub enum FormError {
    /// The bytes cannot be decoded.
    #[error("the configuration cannot be read")]
    Form,
    /// A newer Tenure wrote the configuration.
    #[error("configuration version {found}; this server supports 1 to {VERSION}")]
    Version {
        /// The version read.
        found: u8,
    },
    /// There are more bytes after the end.
    #[error("{extra} bytes after the end of the configuration")]
    Trailing {
        /// How many bytes.
        extra: usize,
    },
    /// The members do not form a valid cluster.
    #[error(transparent)]
    Config(#[from] ConfigError),
    /// Another part is invalid.
    #[error("the configuration is invalid: {0}")]
    Impossible(&'static str),
}

/// The fields over which the hash of a configuration is computed, as [`hashed_fields`] writes them.
#[derive(Deserialize)]
struct HashedFields {
    epoch: Epoch,
    members: Vec<Member>,
    zones: Vec<(ZoneId, Zone)>,
    policy: Policy,
    since: Slot,
    node_last: NodeId,
    invites: Vec<Invite>,
    draining: Vec<NodeId>,
}

type ConfigTuple<B, L, H> = (u8, ClusterId, u64, B, L, H);

/// The bytes over which the hash of a configuration is computed.
pub(super) fn hashed_bytes(shared: &SharedConfig) -> Vec<u8> {
    let mut body = serialize(&hashed_fields(shared));
    let has_rights = shared.rights != Rights::default();
    if shared.has_restricted_zone() || has_rights {
        body.extend(serialize(&(&shared.restricted, &shared.rates)));
    }
    if has_rights {
        shared.rights.encode_to(&mut body);
    }
    if !shared.used_invites.is_empty() {
        body.extend(serialize(&shared.used_invites));
    }
    if shared.retention != Retention::default() {
        body.extend(serialize(&shared.retention));
    }
    if !shared.directory.is_empty() {
        body.extend(serialize(&shared.directory));
    }
    if let Some(extension) = &shared.directory.extension {
        body.extend(serialize(extension));
    }
    if shared.directory.removed != RemovedZones::default() {
        body.extend(serialize(&shared.directory.removed));
    }
    body.extend(shared.frozen_until.iter().flat_map(serialize));
    if shared.election_timeout != ElectionTimeout::default() {
        body.extend(serialize(&shared.election_timeout));
    }
    body.extend(shared.tunnel.iter().flat_map(serialize));
    body.extend(shared.rights.trust_rules().iter().flat_map(serialize));
    body.extend(shared.rights.sign_outs().iter().flat_map(serialize));
    body
}

fn hashed_fields(shared: &SharedConfig) -> impl Serialize {
    (
        shared.epoch,
        &shared.members,
        &shared.zones,
        &shared.policy,
        shared.epoch_base,
        shared.max_node_id,
        &shared.invites,
        &shared.draining,
    )
}

pub(super) fn serialize(form: &impl Serialize) -> Vec<u8> {
    let Ok(bytes) = postcard::to_allocvec(form) else {
        panic!("numbers, texts and lists always have a form in postcard, and memory for it");
    };
    bytes
}

/// Decodes the beginning of `bytes`, and returns the rest.
pub(super) fn decode_prefix<'a, T: Deserialize<'a>>(
    bytes: &'a [u8],
) -> Result<(T, &'a [u8]), FormError> {
    postcard::take_from_bytes(bytes).map_err(|_| FormError::Form)
}

/// Decodes a part that the version `first` has added. In an earlier one it has its default.
fn decode_since<'a, T: Default + Deserialize<'a>>(
    first: u8,
    found: u8,
    bytes: &'a [u8],
) -> Result<(T, &'a [u8]), FormError> {
    match found >= first {
        true => decode_prefix(bytes),
        false => Ok((T::default(), bytes)),
    }
}

/// Decodes which API keys were extended or withdrawn, and what concerns sign-ins. Returns the rest.
fn decode_later_rights<'a>(
    rights: &mut Rights,
    version: u8,
    bytes: &'a [u8],
) -> Result<&'a [u8], FormError> {
    let (revisions, rest): (Vec<_>, _) = decode_since(VERSION_TRUST_RULES, version, bytes)?;
    rights.set_key_revisions(&revisions);
    let (withdrawn, rest) = decode_since(VERSION_TRUST_RULES, version, rest)?;
    rights.set_withdrawn_keys(withdrawn);
    let (trust_rules, rest) = decode_since(VERSION_TRUST_RULES, version, rest)?;
    rights.set_trust_rules(trust_rules);
    let (deadlines, rest): (Vec<_>, _) = decode_since(VERSION_TRUST_RULES, version, rest)?;
    rights.set_key_deadlines(&deadlines);
    let (sign_outs, rest) = decode_since(VERSION, version, rest)?;
    rights.set_sign_outs(sign_outs);
    let (positions, rest): (Vec<_>, _) = decode_since(VERSION, version, rest)?;
    rights.set_sign_in_quota_positions(&positions);
    if !positions.is_empty() && rights.sign_in_quota_positions() != positions {
        return Err(FormError::Impossible("a quota belongs to no permission"));
    }
    Ok(rest)
}

/// Builds a map from entries that must be ordered by zone, each once.
fn collect_by_zone<T>(held_back: Vec<(ZoneId, T)>) -> Result<BTreeMap<ZoneId, T>, FormError> {
    if !held_back.is_sorted_by(|(one, _), (next, _)| one < next) {
        return Err(FormError::Impossible(
            "the zones with a state or rate are not sorted",
        ));
    }
    Ok(held_back.into_iter().collect())
}

impl SharedConfig {
    /// Encodes the whole configuration with its history.
    pub fn encode(&self) -> Bytes {
        let version = self.format_version();
        let whole: ConfigTuple<_, &[Member], &VecDeque<AppliedChange>> = (
            version,
            self.cluster,
            self.genesis_hash,
            hashed_fields(self),
            &self.leaving,
            &self.history,
        );
        let mut bytes = serialize(&whole);
        if version >= VERSION_HELD_BACK {
            bytes.extend(serialize(&(&self.restricted, &self.rates)));
        }
        if version >= VERSION_USERS {
            self.rights.encode_to(&mut bytes);
        }
        if version >= VERSION_USED_INVITES {
            bytes.extend(serialize(&self.used_invites));
        }
        if version >= VERSION_RETENTION {
            bytes.extend(serialize(&self.retention));
        }
        if version >= VERSION_GROUPS {
            bytes.extend(serialize(&self.directory));
        }
        if version >= VERSION_EXTENSION {
            bytes.extend(serialize(&self.directory.extension));
        }
        if version >= VERSION_FREEZE {
            bytes.extend(serialize(&self.directory.removed));
            bytes.extend(serialize(&self.rights.key_warnings()));
            bytes.extend(serialize(&self.frozen_until));
        }
        if version >= VERSION_TIMEOUT {
            bytes.extend(serialize(&self.election_timeout));
        }
        if version >= VERSION_TRUST_RULES {
            bytes.extend(serialize(&self.tunnel));
            bytes.extend(serialize(&self.rights.key_revisions()));
            bytes.extend(serialize(&self.rights.withdrawn_keys()));
            bytes.extend(serialize(&self.rights.trust_rules()));
            bytes.extend(serialize(&Vec::from_iter(self.rights.key_deadlines())));
        }
        if version >= VERSION {
            bytes.extend(serialize(&self.rights.sign_outs()));
            bytes.extend(serialize(&self.rights.sign_in_quota_positions()));
        }
        assert!(
            bytes.len() <= CONFIG_BYTES_MAX,
            "the limits of its parts bound a configuration"
        );
        bytes.into()
    }

    /// Decodes the result of [`Self::encode`], and checks that the configuration is possible.
    pub fn parse(bytes: &[u8]) -> Result<Self, FormError> {
        // The history may have names of any length.
        if bytes.len() > CONFIG_BYTES_MAX {
            return Err(FormError::Impossible("it is too long"));
        }
        let found = *bytes.first().ok_or(FormError::Form)?;
        if !(VERSION_OPEN..=VERSION).contains(&found) {
            return Err(FormError::Version { found });
        }
        type Owned = ConfigTuple<HashedFields, Vec<Member>, VecDeque<AppliedChange>>;
        let ((_, cluster, genesis, body, leaving, history), rest) = decode_prefix::<Owned>(bytes)?;
        type HeldBack = (Vec<(ZoneId, Access)>, Vec<(ZoneId, NonZeroU32)>);
        let ((closed, rates), rest): (HeldBack, _) = decode_since(VERSION_HELD_BACK, found, rest)?;
        let (mut rights, rest): (Rights, _) = decode_since(VERSION_USERS, found, rest)?;
        let (used_invites, rest) = decode_since(VERSION_USED_INVITES, found, rest)?;
        let (retention, rest) = decode_since(VERSION_RETENTION, found, rest)?;
        let (mut directory, rest): (Directory, _) = decode_since(VERSION_GROUPS, found, rest)?;
        let (extension, rest) = decode_since(VERSION_EXTENSION, found, rest)?;
        directory.extension = extension;
        let (removed, rest) = decode_since(VERSION_FREEZE, found, rest)?;
        directory.removed = removed;
        let (key_warnings, rest): (Vec<_>, _) = decode_since(VERSION_FREEZE, found, rest)?;
        rights.set_key_warnings(&key_warnings);
        let (frozen_until, rest) = decode_since(VERSION_FREEZE, found, rest)?;
        let (election_timeout, rest) = decode_since(VERSION_TIMEOUT, found, rest)?;
        let (tunnel, rest) = decode_since(VERSION_TRUST_RULES, found, rest)?;
        let rest = decode_later_rights(&mut rights, found, rest)?;
        if !rest.is_empty() {
            return Err(FormError::Trailing { extra: rest.len() });
        }
        let zone_count = body.zones.len();
        let is_closed = |(_, access): &(ZoneId, Access)| *access != Access::Open;
        if !closed.iter().all(is_closed) {
            return Err(FormError::Impossible("an open zone is listed as closed"));
        }
        let (closed, rates) = (collect_by_zone(closed)?, collect_by_zone(rates)?);
        if !body.draining.is_sorted_by(|one, next| one < next) {
            return Err(FormError::Impossible("the draining members are not sorted"));
        }
        let shared = Self {
            cluster,
            epoch: body.epoch,
            members: body.members,
            zones: body.zones.into_iter().collect(),
            policy: body.policy,
            epoch_base: body.since,
            max_node_id: body.node_last,
            invites: body.invites,
            used_invites,
            draining: body.draining.into_iter().collect(),
            restricted: closed,
            frozen_until,
            rates,
            rights,
            retention,
            election_timeout,
            tunnel,
            directory,
            leaving,
            genesis_hash: genesis,
            history,
        };
        if shared.format_version() != found {
            return Err(FormError::Impossible("it is of another version"));
        }
        check_members(&shared.members)?;
        shared.validate(zone_count).map_err(FormError::Impossible)?;
        Ok(shared)
    }

    /// The lowest version that can express this configuration, so that older servers can read it as
    /// long as possible.
    fn format_version(&self) -> u8 {
        let mut made = self.history.iter().map(|past| &past.change);
        if self.rights.needs_level_7() || made.clone().any(Change::needs_level_7) {
            return VERSION;
        }
        if self.tunnel.is_some()
            || self.rights.has_revised_key()
            || self.rights.key_deadlines().any(|it| it.is_some())
            || !self.rights.trust_rules().is_empty()
            || !self.rights.withdrawn_keys().is_empty()
            || made.clone().any(Change::needs_level_6)
        {
            return VERSION_TRUST_RULES;
        }
        let sets_timeout = |change: &Change| matches!(change, Change::ElectionTimeout(_));
        if self.election_timeout != ElectionTimeout::default() || made.clone().any(sets_timeout) {
            return VERSION_TIMEOUT;
        }
        let has_short_key = self.rights.key_warnings().iter().any(Option::is_some);
        if has_short_key
            || self.frozen_until.is_some()
            || self.directory.removed != RemovedZones::default()
        {
            return VERSION_FREEZE;
        }
        if self.directory.is_upgraded() {
            return VERSION_EXTENSION;
        }
        let is_of_groups = |change: &Change| matches!(change, Change::Group(_));
        if self.directory != Directory::default() || made.clone().any(is_of_groups) {
            return VERSION_GROUPS;
        }
        let sets_retention = |change: &Change| matches!(change, Change::Retention(_));
        if self.retention != Retention::default() || made.clone().any(sets_retention) {
            return VERSION_RETENTION;
        }
        if !self.used_invites.is_empty() {
            return VERSION_USED_INVITES;
        }
        if self.rights != Rights::default() || made.clone().any(Change::is_of_rights) {
            return VERSION_USERS;
        }
        let holds_back =
            |change: &Change| matches!(change, Change::Access { .. } | Change::Rate { .. });
        match self.has_restricted_zone() || made.any(holds_back) {
            true => VERSION_HELD_BACK,
            false => VERSION_OPEN,
        }
    }

    pub(super) fn validate(&self, zone_count: usize) -> Result<(), &'static str> {
        if self.zones.len() != zone_count || zone_count > ZONES_MAX {
            return Err("a zone is listed twice, or there are too many");
        }
        let names = self.zones.values().map(|zone| zone.name.as_str());
        names.clone().try_for_each(check_zone_name)?;
        let names: BTreeSet<&str> = names.collect();
        if names.len() != zone_count {
            return Err("two zones have one name");
        }
        check_location(&self.policy.leader_location)?;
        self.retention.check()?;
        self.election_timeout.check()?;
        let is_member = |node: &NodeId| self.member(*node).is_some();
        if !self.draining.iter().all(is_member) {
            return Err("a server that is not a member is listed as draining");
        }
        let mut held_back = self.restricted.keys().chain(self.rates.keys());
        if !held_back.all(|zone| self.zones.contains_key(zone)) {
            return Err("a zone that does not exist has a state or rate");
        }
        self.rights.check(|zone| self.zones.contains_key(&zone))?;
        self.directory
            .check(|zone| self.zones.contains_key(&zone))?;
        let highest = self.members.last().map(|member| member.node);
        if highest > Some(self.max_node_id) {
            return Err("a member's id is higher than the last one that was used");
        }
        if self.invites.len() > INVITES_MAX || self.used_invites.len() > MEMBERS_MAX {
            return Err("there are too many invitations");
        }
        if self.leaving.len() > MEMBERS_MAX {
            return Err("too many members are leaving");
        }
        self.leaving.iter().try_for_each(check_member_texts)?;
        self.membership()
            .check()
            .map_err(|_| "no member can lead")?;
        if self.history.len() > CONFIG_HISTORY_MAX {
            return Err("the history is too long");
        }
        let mut before = ChangeId::new(0);
        for past in &self.history {
            if past.mark.change <= before {
                return Err("the history is not sorted");
            }
            before = past.mark.change;
            check_author_length(&past.by)?;
            let is_stop_sign = matches!(past.change, Change::Epoch(_));
            if !is_stop_sign {
                past.change.check()?;
            }
        }
        Ok(())
    }
}

/// The name of a change's author has the same length limit as that of a holder.
fn check_author_length(by: &str) -> Result<(), &'static str> {
    if by.len() > HOLDER_BYTES_MAX {
        return Err("the author's name is too long");
    }
    if by.contains(char::is_control) {
        return Err("the author's name must be one line of text");
    }
    Ok(())
}

impl Change {
    /// Checks the limits that can be checked without a configuration. Returns what is wrong.
    pub fn check(&self) -> Result<(), &'static str> {
        match self {
            Self::Member(member)
            | Self::Add(member)
            | Self::Replace { new: member, .. }
            | Self::Join { member, .. } => check_member_texts(member),
            Self::Zone { name, .. } | Self::RemoveZone(name, _) => check_zone_name(name),
            Self::Policy(policy) => check_location(&policy.leader_location),
            Self::Invite { ttl_ms, .. } if *ttl_ms > INVITE_MS_MAX => {
                Err("an invitation can last for at most a week")
            }
            Self::ApiKey { ttl_ms, .. } | Self::SetApiKey { ttl_ms, .. }
                if *ttl_ms > API_KEY_MS_MAX =>
            {
                Err("an API key can last for at most ten years")
            }
            Self::ApiKey { user, .. } | Self::SetApiKey { user, .. }
                if user.starts_with("cert:") =>
            {
                Err(
                    "users whose names begin with cert: authenticate by a certificate, and need no API key",
                )
            }
            Self::ApiKey { user, right, .. } => {
                check_user_name(user)?;
                right.as_ref().map_or(Ok(()), Right::check)
            }
            Self::SetApiKey { user, .. } | Self::RemoveApiKey { user, .. } => check_user_name(user),
            Self::Allow(rule) | Self::AllowSignIns(rule) | Self::Disallow(rule) => rule.check(),
            Self::SignOut(record) => record.check(),
            Self::Trust(rule) => rule.check(),
            Self::Retention(retention) => retention.check(),
            Self::ElectionTimeout(timeout) => timeout.check(),
            Self::Group(change) => change.check(),
            Self::Role { .. }
            | Self::Remove { .. }
            | Self::Invite { .. }
            | Self::Uninvite { .. }
            | Self::Approve { .. }
            | Self::Drain { .. }
            | Self::Access { .. }
            | Self::Rate { .. }
            | Self::Enforce(_)
            | Self::Tunnel(_)
            | Self::Untrust(_)
            | Self::RemoveUser(_) => Ok(()), // the log refuses unknown names
            Self::Epoch(_) => Err("only a stop-sign can begin an epoch"),
        }
    }

    /// Like [`Self::check`], but also checks the name of the author.
    pub fn check_from(&self, by: &str) -> Result<(), &'static str> {
        check_author_length(by)?;
        self.check()
    }
}
