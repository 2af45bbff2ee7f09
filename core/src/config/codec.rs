//! Encodes a shared configuration for superblocks and snapshots.
//!
//! The encoding is Postcard: numbers are varints, texts and lists begin with their length, and fields have the order
//! of their structs. Each version appends parts to the previous one, so [`SharedConfig::encode`] shows the layout.
//! `config/tests.rs` has examples.

use super::groups::RemovedZones;
use super::shared::check_members;
use super::{
    Access, Change, ConfigError, Directory, ElectionTimeout, Invite, Member, Policy, Retention,
    Rights, SharedConfig, Zone,
};
use crate::base::ids::{Epoch, NodeId, Slot, ZoneId};
use crate::base::limits::CONFIG_BYTES_MAX;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use bytes::Bytes;
use serde::{Deserialize, Serialize};

/// The members, zones, policy, invitations, and the history of changes.
const VERSION_FIRST: u8 = 1;
/// Adds which zones are closed, and their rates.
const VERSION_WITH_ZONE_LIMITS: u8 = 2;
/// Adds permissions and API keys.
const VERSION_WITH_USERS: u8 = 3;
const VERSION_WITH_USED_INVITES: u8 = 4;
/// Adds how long the history of locks is kept.
const VERSION_WITH_RETENTION: u8 = 5;
const VERSION_WITH_GROUPS: u8 = 6;
const VERSION_WITH_DIRECTORY_EXTENSION: u8 = 7;
/// Adds the freeze of a restore, removed zones, and the warning times of API keys.
const VERSION_WITH_FREEZE: u8 = 8;
const VERSION_WITH_ELECTION_TIMEOUT: u8 = 9;
/// Adds trust rules, the tunnel, the revisions and deadlines of API keys, and withdrawn keys.
const VERSION_WITH_TRUST_RULES: u8 = 10;
/// Adds sign-outs, and quotas for signed-in names.
const VERSION_WITH_SIGN_OUTS: u8 = 11;
/// The newest version.
const VERSION: u8 = VERSION_WITH_SIGN_OUTS;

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
    epoch_base: Slot,
    max_node_id: NodeId,
    invites: Vec<Invite>,
    draining: Vec<NodeId>,
}

/// The bytes over which the hash of a configuration is computed. A later part counts only if it differs from its
/// default, so that older servers compute the same hash.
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

pub(super) fn serialize(value: &impl Serialize) -> Vec<u8> {
    let Ok(bytes) = postcard::to_vec(value) else {
        panic!("postcard encodes all numbers, texts and lists");
    };
    bytes
}

/// Decodes the beginning of `bytes`, and returns the rest.
pub(super) fn decode_prefix<'a, T: Deserialize<'a>>(
    bytes: &'a [u8],
) -> Result<(T, &'a [u8]), FormError> {
    postcard::take_from_bytes(bytes).map_err(|_| FormError::Form)
}

/// Decodes the parts of a configuration, one after the other.
struct Decoder<'a> {
    version: u8,
    rest: &'a [u8],
}

impl<'a> Decoder<'a> {
    fn new(bytes: &'a [u8]) -> Result<Self, FormError> {
        // The history may have names of any length.
        if bytes.len() > CONFIG_BYTES_MAX {
            return Err(FormError::Impossible("it is too long"));
        }
        let (&version, rest) = bytes.split_first().ok_or(FormError::Form)?;
        match version {
            VERSION_FIRST..=VERSION => Ok(Self { version, rest }),
            found => Err(FormError::Version { found }),
        }
    }

    fn part<T: Deserialize<'a>>(&mut self) -> Result<T, FormError> {
        let (part, rest) = decode_prefix(self.rest)?;
        self.rest = rest;
        Ok(part)
    }

    /// In a version before `first`, the part has its default.
    fn part_since<T: Default + Deserialize<'a>>(&mut self, first: u8) -> Result<T, FormError> {
        match self.version >= first {
            true => self.part(),
            false => Ok(T::default()),
        }
    }

    /// Decodes which API keys were extended or withdrawn, and what concerns sign-ins.
    fn complete_rights(&mut self, rights: &mut Rights) -> Result<(), FormError> {
        rights.set_key_revisions(&self.part_since::<Vec<_>>(VERSION_WITH_TRUST_RULES)?);
        rights.set_withdrawn_keys(self.part_since(VERSION_WITH_TRUST_RULES)?);
        rights.set_trust_rules(self.part_since(VERSION_WITH_TRUST_RULES)?);
        rights.set_key_deadlines(&self.part_since::<Vec<_>>(VERSION_WITH_TRUST_RULES)?);
        rights.set_sign_outs(self.part_since(VERSION_WITH_SIGN_OUTS)?);
        let positions: Vec<_> = self.part_since(VERSION_WITH_SIGN_OUTS)?;
        rights.set_sign_in_quota_positions(&positions);
        if !positions.is_empty() && rights.sign_in_quota_positions() != positions {
            return Err(FormError::Impossible("a quota belongs to no permission"));
        }
        Ok(())
    }

    const fn check_end(&self) -> Result<(), FormError> {
        match self.rest.len() {
            0 => Ok(()),
            extra => Err(FormError::Trailing { extra }),
        }
    }
}

/// Builds a map from entries that must be ordered by zone, each once.
fn collect_by_zone<T>(entries: Vec<(ZoneId, T)>) -> Result<BTreeMap<ZoneId, T>, FormError> {
    if !entries.is_sorted_by(|(one, _), (next, _)| one < next) {
        return Err(FormError::Impossible(
            "the zones with a state or rate are not sorted",
        ));
    }
    Ok(entries.into_iter().collect())
}

impl SharedConfig {
    /// Encodes the whole configuration with its history.
    pub fn encode(&self) -> Bytes {
        let version = self.format_version();
        let mut bytes = serialize(&(version, self.cluster, self.genesis_hash));
        bytes.extend(serialize(&hashed_fields(self)));
        bytes.extend(serialize(&(&self.leaving, &self.history)));
        if version >= VERSION_WITH_ZONE_LIMITS {
            bytes.extend(serialize(&(&self.restricted, &self.rates)));
        }
        if version >= VERSION_WITH_USERS {
            self.rights.encode_to(&mut bytes);
        }
        if version >= VERSION_WITH_USED_INVITES {
            bytes.extend(serialize(&self.used_invites));
        }
        if version >= VERSION_WITH_RETENTION {
            bytes.extend(serialize(&self.retention));
        }
        if version >= VERSION_WITH_GROUPS {
            bytes.extend(serialize(&self.directory));
        }
        if version >= VERSION_WITH_DIRECTORY_EXTENSION {
            bytes.extend(serialize(&self.directory.extension));
        }
        if version >= VERSION_WITH_FREEZE {
            bytes.extend(serialize(&self.directory.removed));
            bytes.extend(serialize(&self.rights.key_warnings()));
            bytes.extend(serialize(&self.frozen_until));
        }
        if version >= VERSION_WITH_ELECTION_TIMEOUT {
            bytes.extend(serialize(&self.election_timeout));
        }
        if version >= VERSION_WITH_TRUST_RULES {
            bytes.extend(serialize(&self.tunnel));
            bytes.extend(serialize(&self.rights.key_revisions()));
            bytes.extend(serialize(&self.rights.withdrawn_keys()));
            bytes.extend(serialize(&self.rights.trust_rules()));
            bytes.extend(serialize(&Vec::from_iter(self.rights.key_deadlines())));
        }
        if version >= VERSION_WITH_SIGN_OUTS {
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
        let mut decoder = Decoder::new(bytes)?;
        let cluster = decoder.part()?;
        let genesis_hash = decoder.part()?;
        let body: HashedFields = decoder.part()?;
        let leaving = decoder.part()?;
        let history = decoder.part()?;
        let restricted: Vec<(ZoneId, Access)> = decoder.part_since(VERSION_WITH_ZONE_LIMITS)?;
        let rates = decoder.part_since(VERSION_WITH_ZONE_LIMITS)?;
        let mut rights: Rights = decoder.part_since(VERSION_WITH_USERS)?;
        let used_invites = decoder.part_since(VERSION_WITH_USED_INVITES)?;
        let retention = decoder.part_since(VERSION_WITH_RETENTION)?;
        let mut directory: Directory = decoder.part_since(VERSION_WITH_GROUPS)?;
        directory.extension = decoder.part_since(VERSION_WITH_DIRECTORY_EXTENSION)?;
        directory.removed = decoder.part_since(VERSION_WITH_FREEZE)?;
        rights.set_key_warnings(&decoder.part_since::<Vec<_>>(VERSION_WITH_FREEZE)?);
        let frozen_until = decoder.part_since(VERSION_WITH_FREEZE)?;
        let election_timeout = decoder.part_since(VERSION_WITH_ELECTION_TIMEOUT)?;
        let tunnel = decoder.part_since(VERSION_WITH_TRUST_RULES)?;
        decoder.complete_rights(&mut rights)?;
        decoder.check_end()?;

        if restricted.iter().any(|(_, access)| *access == Access::Open) {
            return Err(FormError::Impossible("an open zone is listed as closed"));
        }
        let restricted = collect_by_zone(restricted)?;
        let rates = collect_by_zone(rates)?;
        if !body.draining.is_sorted_by(|one, next| one < next) {
            return Err(FormError::Impossible("the draining members are not sorted"));
        }
        let zone_count = body.zones.len();
        let shared = Self {
            cluster,
            epoch: body.epoch,
            members: body.members,
            zones: body.zones.into_iter().collect(),
            policy: body.policy,
            epoch_base: body.epoch_base,
            max_node_id: body.max_node_id,
            invites: body.invites,
            used_invites,
            draining: body.draining.into_iter().collect(),
            restricted,
            frozen_until,
            rates,
            rights,
            retention,
            election_timeout,
            tunnel,
            directory,
            leaving,
            genesis_hash,
            history,
        };
        if shared.format_version() != decoder.version {
            return Err(FormError::Impossible("it is of another version"));
        }
        check_members(&shared.members)?;
        shared.validate(zone_count).map_err(FormError::Impossible)?;
        Ok(shared)
    }

    /// The lowest version that can express this configuration, so that older servers can read it as
    /// long as possible.
    fn format_version(&self) -> u8 {
        let mut changes = self.history.iter().map(|past| &past.change);
        if self.rights.needs_level_7() || changes.clone().any(Change::needs_level_7) {
            return VERSION_WITH_SIGN_OUTS;
        }
        if self.tunnel.is_some()
            || self.rights.has_revised_key()
            || self
                .rights
                .key_deadlines()
                .any(|deadline| deadline.is_some())
            || !self.rights.trust_rules().is_empty()
            || !self.rights.withdrawn_keys().is_empty()
            || changes.clone().any(Change::needs_level_6)
        {
            return VERSION_WITH_TRUST_RULES;
        }
        let sets_timeout = |change: &Change| matches!(change, Change::ElectionTimeout(_));
        if self.election_timeout != ElectionTimeout::default() || changes.clone().any(sets_timeout)
        {
            return VERSION_WITH_ELECTION_TIMEOUT;
        }
        let has_short_key = self.rights.key_warnings().iter().any(Option::is_some);
        if has_short_key
            || self.frozen_until.is_some()
            || self.directory.removed != RemovedZones::default()
        {
            return VERSION_WITH_FREEZE;
        }
        if self.directory.is_upgraded() {
            return VERSION_WITH_DIRECTORY_EXTENSION;
        }
        let is_of_groups = |change: &Change| matches!(change, Change::Group(_));
        if self.directory != Directory::default() || changes.clone().any(is_of_groups) {
            return VERSION_WITH_GROUPS;
        }
        let sets_retention = |change: &Change| matches!(change, Change::Retention(_));
        if self.retention != Retention::default() || changes.clone().any(sets_retention) {
            return VERSION_WITH_RETENTION;
        }
        if !self.used_invites.is_empty() {
            return VERSION_WITH_USED_INVITES;
        }
        if self.rights != Rights::default() || changes.clone().any(Change::is_of_rights) {
            return VERSION_WITH_USERS;
        }
        let limits_zone =
            |change: &Change| matches!(change, Change::Access { .. } | Change::Rate { .. });
        match self.has_restricted_zone() || changes.any(limits_zone) {
            true => VERSION_WITH_ZONE_LIMITS,
            false => VERSION_FIRST,
        }
    }
}
