//! Users, their API keys, and the rules that give them rights.
//!
//! A rule allows and never denies, so the order of the rules does not matter.
//! [`Rights::permitted_locks`] alone decides about every request. There are no roles and no rules
//! that deny: with them, no single rule would show what it allows.

use super::{ChangeConflict, codec};
use crate::base::ids::ZoneId;
use crate::base::limits::{
    API_KEYS_MAX, LOCK_PATTERN_BYTES_MAX, PRINCIPAL_BYTES_MAX, RULES_MAX, TRUST_RULES_MAX,
    WITHDRAWN_KEYS_MAX,
};
use crate::base::lock_name_pairs::{
    PATH_START, QUEUE_NAME, RawPair, escaped_path_prefix, is_prefix_key_under,
};
use crate::base::value_parsers::normalize_keyword;
use alloc::string::String;
use alloc::vec::Vec;
use bytes::Bytes;
use indexed_list::IndexedList;
use serde::{Deserialize, Serialize};

mod api_key_expiry;
mod api_key_usage;
mod api_keys;
mod indexed_list;
mod narrowing;
mod on_behalf_of;
mod permission_hint;
mod permitted_locks;
mod principal;
mod rule_lookup;
mod shared_issuers;
mod sign_in_quotas;
mod sign_outs;
mod signed_key;
mod token_claims;
mod trust_rules;
mod user_quota;

pub use api_key_expiry::key_expiry_warning;
pub use api_key_usage::KeyUsage;
pub use api_keys::ApiKeyRecord;
pub use on_behalf_of::Identity;
pub(crate) use on_behalf_of::delegating_service_of;
pub(crate) use permission_hint::grant_command_hint;
pub use permitted_locks::{OwnedPermittedLocks, PermittedLocks};
pub use principal::{KeyHash, Principal, Unauthenticated, User};
pub use sign_outs::{SignOut, SignOutError};
pub use signed_key::{KeySigner, SignedKey, SignedProof};
pub use token_claims::TokenClaims;
pub use trust_rules::{ClaimCondition, TrustRule, TrustRuleId};
pub use user_quota::UserQuota;
pub(crate) use user_quota::UserQuotaRules;

/// Names of clients that do not authenticate as a user. No user with an API key can have one of
/// them.
const RESERVED: [&str; 3] = [ANONYMOUS, ROOT, SERVER];
/// The name of a client that proved nothing where a proof is required.
const ANONYMOUS: &str = "anonymous";
/// The name of a client that has the cluster's secret.
const ROOT: &str = "root";
/// The name of a member of the cluster.
const SERVER: &str = "server";
/// The prefix of the names of users that a certificate proves.
const CERTIFIED: &str = "cert:";

// The order of the variants is their number in the encoded configuration: add at the end only.
/// What a rule allows to do.
#[derive(Clone, Copy, Debug, Eq, PartialEq, Serialize, Deserialize)]
pub enum Verb {
    /// See locks with their holders and waiters.
    Read,
    /// Take locks and write data on them, and see them.
    Lock,
    /// Take locks from their holders, and see them.
    Force,
    /// Do everything, in all zones.
    Admin,
    /// Save backups, and nothing else.
    Backup,
}

impl Verb {
    /// All verbs.
    pub const ALL: [Self; 5] = [
        Self::Read,
        Self::Lock,
        Self::Force,
        Self::Admin,
        Self::Backup,
    ];

    /// The name in rules and documents.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Read => "read",
            Self::Lock => "lock",
            Self::Force => "force",
            Self::Admin => "admin",
            Self::Backup => "backup",
        }
    }

    /// The verb with this name.
    pub fn named(name: &str) -> Option<Self> {
        let mut all = Self::ALL.into_iter();
        all.find(|verb| verb.name() == normalize_keyword(name))
    }

    /// Whether a rule with this verb applies to the whole cluster, and so names no locks and no zone.
    pub const fn is_cluster_wide(self) -> bool {
        matches!(self, Self::Admin | Self::Backup)
    }

    /// Whether a rule with this verb also allows `required`.
    pub const fn implies(self, required: Self) -> bool {
        match self {
            Self::Admin => true,
            Self::Backup => matches!(required, Self::Backup),
            Self::Read => matches!(required, Self::Read),
            Self::Lock => matches!(required, Self::Read | Self::Lock),
            Self::Force => matches!(required, Self::Read | Self::Force),
        }
    }
}

/// How requests are handled that no rule allows. Clients of a plain port that send no API key may
/// do everything in any case.
#[derive(Clone, Copy, Debug, Default, Eq, PartialEq, Serialize, Deserialize)]
pub enum Enforcement {
    /// They are refused.
    #[default]
    On,
    /// They are done, and the log says that they would be refused.
    Warn,
    /// They are done.
    Off,
}

impl Enforcement {
    /// The name in documents.
    pub const fn name(self) -> &'static str {
        match self {
            Self::On => "on",
            Self::Warn => "warn",
            Self::Off => "off",
        }
    }

    /// The mode with this name.
    pub fn named(name: &str) -> Option<Self> {
        let mut all = [Self::On, Self::Warn, Self::Off].into_iter();
        all.find(|one| one.name() == normalize_keyword(name))
    }
}

/// Some locks of a zone, given by their canonical bytes.
#[derive(Clone, Debug, Eq, PartialEq, Serialize, Deserialize)]
pub enum Locks {
    /// All locks of the zone.
    All,
    /// The locks whose canonical bytes begin with these.
    Under(Vec<u8>),
    /// The lock with these canonical bytes.
    One(Vec<u8>),
    /// The locks that have all pairs in these canonical bytes, and any others. A lock of a work queue
    /// is among them only if they name the queue: a right to `{repo="web", *}` is none to push items.
    With(Vec<u8>),
}

impl Locks {
    pub(crate) fn contains(&self, lock: &[u8]) -> bool {
        match self {
            Self::All => true,
            Self::Under(beginning) => {
                lock.starts_with(beginning) || is_prefix_key_under(lock, beginning)
            }
            Self::One(one) => lock == one,
            Self::With(pairs) => {
                let queue = QUEUE_NAME.as_bytes();
                RawPair::parse_all(pairs).all(|pair| pair.is_in_key(lock))
                    && (self.has_pair_named(queue) || RawPair::find(lock, queue).is_none())
            }
        }
    }

    /// Like [`Self::contains`], and also true for the key of a prefix of its paths.
    fn is_affected_by(&self, lock: &[u8]) -> bool {
        let path = match self {
            Self::Under(key) | Self::One(key) => key.strip_prefix(PATH_START),
            Self::All | Self::With(_) => None,
        };
        let both = path.zip(escaped_path_prefix(lock));
        self.contains(lock) || both.is_some_and(|(path, prefix)| path.starts_with(prefix))
    }

    /// Whether the pattern has a pair with this name.
    fn has_pair_named(&self, name: &[u8]) -> bool {
        match self {
            Self::All | Self::Under(_) => false,
            Self::One(pairs) | Self::With(pairs) => RawPair::find(pairs, name).is_some(),
        }
    }

    fn check(&self) -> Result<(), &'static str> {
        match self {
            Self::All => Ok(()),
            Self::Under(bytes) | Self::One(bytes) | Self::With(bytes) => {
                let is_short = bytes.len() <= LOCK_PATTERN_BYTES_MAX;
                let reason = "the locks of a right can have at most 255 bytes";
                is_short.then_some(()).ok_or(reason)
            }
        }
    }
}

/// A right that a rule gives.
#[derive(Clone, Debug, Eq, PartialEq, Serialize, Deserialize)]
pub struct Right {
    /// What the user may do.
    pub verb: Verb,
    /// The locks to which it applies.
    pub locks: Locks,
    /// The zone of the locks. None stands for all zones.
    pub zone: Option<ZoneId>,
    /// The limits. Only a right to lock can have some.
    pub quota: UserQuota,
}

impl Right {
    /// The right to do everything, in all zones.
    pub const ADMIN: Self = Self::unrestricted(Verb::Admin);

    /// The right to do `verb` with all locks of all zones, without limits.
    pub const fn unrestricted(verb: Verb) -> Self {
        Self {
            verb,
            locks: Locks::All,
            zone: None,
            quota: UserQuota::NONE,
        }
    }

    fn eq_ignoring_quota(&self, other: &Self) -> bool {
        (self.verb, &self.locks, self.zone) == (other.verb, &other.locks, other.zone)
    }

    pub(super) fn check(&self) -> Result<(), &'static str> {
        if self.verb.is_cluster_wide() && *self != Self::unrestricted(self.verb) {
            return Err("the rights admin and backup cover all locks and zones: name none");
        }
        if self.verb != Verb::Lock && self.quota != UserQuota::NONE {
            return Err("only a right to lock can have limits");
        }
        self.locks.check()
    }
}

/// A rule that gives a right to one or more users.
#[derive(Clone, Debug, Eq, PartialEq, Serialize, Deserialize)]
pub struct Rule {
    /// The name of a user, or the beginning of a name with `*`. A `*` alone stands for each
    /// authenticated user. Users that a certificate proves match another beginning only if that
    /// starts with `cert:`. A name with `+*` stands for a service and for each user of the service.
    pub user: String,
    /// The right that the users get.
    pub right: Right,
}

impl Rule {
    /// Whether the rule names this user, who acts for no other.
    fn names_user(&self, user: &str) -> bool {
        if let Some(service) = self.delegating_service() {
            return user == service;
        }
        match self.user.strip_suffix('*') {
            Some("") => user != ANONYMOUS,
            // An operator who writes `c*` for `ci` and `cd` does not mean every certificate.
            Some(beginning) => {
                user.starts_with(beginning)
                    && (beginning.starts_with(CERTIFIED) || !user.starts_with(CERTIFIED))
            }
            None => user == self.user,
        }
    }

    fn eq_ignoring_quota(&self, other: &Self) -> bool {
        self.user == other.user && self.right.eq_ignoring_quota(&other.right)
    }

    pub(super) fn check(&self) -> Result<(), &'static str> {
        if self.user != "*" {
            let name = self
                .delegating_service()
                .or_else(|| self.user.strip_suffix('*'));
            check_user_name(name.unwrap_or(&self.user))?;
        }
        self.right.check()
    }
}

/// Users with their API keys and rights.
#[derive(Clone, Debug, Default, Eq, PartialEq, Deserialize)]
pub struct Rights {
    enforcement: Enforcement,
    rules: IndexedList<Rule>,
    keys: IndexedList<ApiKeyRecord>,
    /// Stored apart, and not hashed.
    #[serde(skip)]
    withdrawn_keys: Bytes,
    /// Stored and hashed apart.
    #[serde(skip)]
    trust_rules: Vec<TrustRule>,
    /// Stored and hashed apart.
    #[serde(skip)]
    sign_outs: IndexedList<SignOut>,
    /// The rules that apply to signed-in names despite their quotas. Stored apart, and not hashed.
    #[serde(skip)]
    sign_in_quotas: IndexedList<Rule>,
}

/// Checks the name of a user that an API key or a certificate proves.
pub fn check_user_name(name: &str) -> Result<(), &'static str> {
    check_name(name)?;
    if RESERVED.contains(&name) {
        return Err("anonymous, root and server are reserved names");
    }
    Ok(())
}

fn check_name(name: &str) -> Result<(), &'static str> {
    if name.is_empty() || name.len() > PRINCIPAL_BYTES_MAX {
        return Err("a user's name must have 1 to 128 bytes");
    }
    let is_plain = |byte: u8| (b' '..=b'~').contains(&byte) && byte != b'*' && byte != b'+';
    if !name.bytes().all(is_plain) {
        return Err("a user's name can have only printable ASCII characters without * and +");
    }
    if name.trim() != name {
        return Err("a user's name can't begin or end with a space");
    }
    Ok(())
}

impl Rights {
    pub(super) fn encode_to(&self, out: &mut Vec<u8>) {
        out.extend(codec::serialize(&self.enforcement));
        self.rules.encode_to(out);
        self.keys.encode_to(out);
    }

    /// How requests are handled that no rule allows.
    pub const fn enforcement(&self) -> Enforcement {
        self.enforcement
    }

    /// All rules, the oldest first.
    pub fn rules(&self) -> &[Rule] {
        &self.rules
    }

    /// All API keys, the oldest first.
    pub fn keys(&self) -> &[ApiKeyRecord] {
        &self.keys
    }

    /// Whether a user has the permission `backup`. That tells the cluster to expect regular backups,
    /// which a backup that an admin saves by hand does not.
    pub fn expects_backups(&self) -> bool {
        let mut verbs = self.rules.iter().map(|rule| rule.right.verb);
        verbs.any(|verb| verb == Verb::Backup)
    }

    pub(super) fn needs_level_7(&self) -> bool {
        !self.sign_outs.is_empty() || !self.sign_in_quotas.is_empty()
    }

    pub(super) const fn set_enforcement(&mut self, enforcement: Enforcement) {
        self.enforcement = enforcement;
    }

    /// Adds a rule. If there is one for the same right, it gets the new limits instead.
    pub(super) fn add_rule(&mut self, rule: &Rule) {
        if self.find_equivalent_rule(rule).is_none() {
            return self.rules.push(rule.clone());
        }
        self.rules.edit(|rules| {
            for known in rules
                .iter_mut()
                .filter(|known| known.eq_ignoring_quota(rule))
            {
                known.right.quota = rule.right.quota;
            }
        });
    }

    pub(super) fn remove_rule(&mut self, rule: &Rule) -> Result<(), ChangeConflict> {
        self.find_equivalent_rule(rule)
            .ok_or(ChangeConflict::NoSuchRule)?;
        self.retain_rules(|known| !known.eq_ignoring_quota(rule));
        Ok(())
    }

    pub(super) fn retain_zones(&mut self, is_kept: impl Fn(&ZoneId) -> bool) {
        self.retain_rules(|rule| rule.right.zone.iter().all(&is_kept));
    }

    fn retain_rules(&mut self, is_kept: impl Fn(&Rule) -> bool) {
        self.rules.retain(&is_kept);
        self.sign_in_quotas.retain(is_kept);
    }

    /// Removes a user's API keys and trust rules, and the rules for exactly this name, with or without `+*`.
    pub(super) fn remove_user(&mut self, user: &str) -> Result<(), ChangeConflict> {
        let before = self.rules.len() + self.keys.len() + self.trust_rules.len();
        self.retain_rules(|rule| rule.user != user && rule.delegating_service() != Some(user));
        self.keys.retain(|key| key.user != user);
        self.trust_rules.retain(|rule| rule.user != user);
        let has_changed = self.rules.len() + self.keys.len() + self.trust_rules.len() < before;
        has_changed.then_some(()).ok_or(ChangeConflict::NoSuchUser)
    }

    /// Checks whether these rights are valid. `is_zone` tells which zones exist.
    pub(super) fn check(&self, is_zone: impl Fn(ZoneId) -> bool) -> Result<(), &'static str> {
        if self.rules.len() > RULES_MAX
            || self.trust_rules.len() > TRUST_RULES_MAX
            || self.keys.len() > API_KEYS_MAX
            || self.withdrawn_keys().len() > WITHDRAWN_KEYS_MAX
        {
            return Err("there are too many rules or API keys");
        }
        self.rules.iter().try_for_each(Rule::check)?;
        self.trust_rules.iter().try_for_each(TrustRule::check)?;
        self.sign_outs.iter().try_for_each(SignOut::check)?;
        self.keys
            .iter()
            .try_for_each(|key| check_user_name(&key.user))?;
        let mut zones = self.rules.iter().filter_map(|rule| rule.right.zone);
        if !zones.all(is_zone) {
            return Err("a rule names a zone that does not exist");
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests;
