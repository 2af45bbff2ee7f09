//! Trust rules: which ID tokens sign in as which user.
//!
//! A matching token signs in as `USER+NAME`, like the user of a service (`on_behalf_of.rs`). Only the rules
//! are in the log. The keys are signed instead (`signed_key.rs`).

use super::{CERTIFIED, Rights, check_user_name};
use crate::base::limits::{SIGNED_KEY_MS_MAX, TRUST_RULE_BYTES_MAX};
use crate::base::token::from_hex;
use crate::base::value_parsers::trim_pasted_value;
use crate::config::{ChangeConflict, codec};
use alloc::collections::BTreeSet;
use alloc::string::String;
use alloc::vec::Vec;
use core::fmt;
use core::time::Duration;
use serde::{Deserialize, Serialize};

/// Claims in which any account of any issuer can have the wanted value.
const COMMON_CLAIMS: &[&str] = &[
    "iss",
    "aud",
    "azp",
    "nonce",
    "email_verified",
    "ref",
    "ref_path",
    "ref_type",
    "ref_protected",
    "environment",
    "event_name",
    "pipeline_source",
    "workflow",
    "base_ref",
    "head_ref",
    "environment_protected",
    "deployment_tier",
    "runner_environment",
    "project_visibility",
    "repository_visibility",
    "user_access_level",
];
/// Claims that people choose, and that several may share.
const DISPLAY_CLAIMS: [&str; 4] = ["name", "given_name", "family_name", "nickname"];

/// The random ID of a trust rule. A rule that is added again gets another, so its earlier keys stay invalid.
#[derive(Clone, Copy, Debug, Default, Eq, Ord, PartialEq, PartialOrd, Serialize, Deserialize)]
pub struct TrustRuleId(pub [u8; 4]);

impl TrustRuleId {
    /// Reads 8 hex digits.
    pub fn parse(text: &str) -> Option<Self> {
        from_hex(trim_pasted_value(text)).map(Self)
    }
}

impl fmt::Display for TrustRuleId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:08x}", u32::from_be_bytes(self.0))
    }
}

/// A claim of an ID token must have this value, or be a list with it.
#[derive(Clone, Debug, Eq, Ord, PartialEq, PartialOrd, Serialize, Deserialize)]
pub struct ClaimCondition {
    pub(super) claim: String,
    pub(super) value: String,
}

impl ClaimCondition {
    /// Reads `NAME=VALUE`.
    pub fn parse(text: &str) -> Result<Self, &'static str> {
        let (claim, value) = trim_pasted_value(text)
            .split_once('=')
            .ok_or("expected a claim with its value, such as repository_owner_id=42")?;
        Ok(Self {
            claim: trim_pasted_value(claim).into(),
            value: trim_pasted_value(value).into(),
        })
    }
}

impl fmt::Display for ClaimCondition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}={}", self.claim, self.value)
    }
}

/// Lets the owners of certain ID tokens sign in.
#[derive(Clone, Debug, Default, Eq, PartialEq, Serialize, Deserialize)]
pub struct TrustRule {
    /// The ID, which each of its keys names.
    pub id: TrustRuleId,
    /// The user whose permissions its keys have.
    pub user: String,
    /// The exact `iss` of the tokens.
    pub issuer: String,
    /// An `aud` of the tokens. For people it is the client ID.
    pub audience: String,
    /// All of these must hold.
    pub claims: BTreeSet<ClaimCondition>,
    /// The claim that names the person or job.
    pub name_claim: String,
    /// How long a new key lasts.
    pub key_ttl_ms: u64,
    /// The longest earlier value of that. Such keys may still be in use.
    pub longest_key_ttl_ms: u64,
    /// Where the issuer may send a browser with a code. A rule for jobs has none.
    pub redirect_uris: BTreeSet<String>,
}

/// The name of a claim, also if it is written as a JSON pointer.
pub(super) fn plain_claim_name(claim: &str) -> &str {
    claim.strip_prefix('/').unwrap_or(claim)
}

fn is_https_url(url: &str) -> bool {
    url.strip_prefix("https://").is_some_and(|rest| {
        rest.starts_with(|first: char| first.is_ascii_alphanumeric() || first == '[')
            && rest
                .bytes()
                .all(|byte| byte.is_ascii_graphic() && !b"?#@*\\".contains(&byte))
    })
}

/// The host and the path of an address on the client's own machine, whose port may vary (RFC 8252, 7.3).
fn loopback_host_and_path(url: &str) -> Option<(&str, &str)> {
    let rest = url.strip_prefix("http://")?;
    let host = ["127.0.0.1", "[::1]", "localhost"]
        .into_iter()
        .find(|host| rest.starts_with(host))?;
    let (port, path) = rest.strip_prefix(host)?.split_once('/')?;
    let is_port = port
        .strip_prefix(':')
        .is_some_and(|digits| digits.parse::<u16>().is_ok());
    (port.is_empty() || is_port).then_some((host, path))
}

impl TrustRule {
    /// A working day with overtime.
    pub const DEFAULT_KEY_TTL_MS: u64 = 12 * 3_600_000;

    /// Whether it takes authorization codes, instead of ID tokens.
    pub fn is_for_people(&self) -> bool {
        !self.redirect_uris.is_empty()
    }

    /// Whether it takes the codes that were sent to this address.
    pub fn allows_redirect(&self, uri: &str) -> bool {
        self.redirects_matching(uri).next().is_some()
    }

    /// Its own forms of an address. On loopback they may differ in the port, which some providers compare.
    pub fn redirects_matching(&self, uri: &str) -> impl Iterator<Item = &String> {
        let local = loopback_host_and_path(uri);
        self.redirect_uris.iter().filter(move |own| {
            *own == uri || local.is_some() && loopback_host_and_path(own) == local
        })
    }

    /// Whether both admit the same tokens under the same names.
    pub fn is_equivalent(&self, other: &Self) -> bool {
        self.user == other.user
            && !self.conflicts_with(other)
            && self.audience == other.audience
            && self.claims == other.claims
            && self.is_for_people() == other.is_for_people()
    }

    /// Whether the two could give one name to different people.
    pub fn conflicts_with(&self, other: &Self) -> bool {
        self.user == other.user
            && (self.issuer != other.issuer || self.name_claim != other.name_claim)
    }

    /// The names of the claims that it compares.
    pub(super) fn matched_claims(&self) -> impl Iterator<Item = &str> {
        self.claims
            .iter()
            .map(|condition| plain_claim_name(&condition.claim))
    }

    /// Returns what is wrong with the rule.
    pub fn check(&self) -> Result<(), &'static str> {
        check_user_name(&self.user)?;
        let require = |holds: bool, reason| holds.then_some(()).ok_or(reason);
        require(
            !self.user.starts_with(CERTIFIED),
            "users whose names begin with cert: authenticate by a certificate, and need no trust rule",
        )?;
        let texts = (
            &self.user,
            &self.issuer,
            &self.audience,
            &self.claims,
            &self.name_claim,
            &self.redirect_uris,
        );
        require(
            codec::serialize(&texts).len() <= TRUST_RULE_BYTES_MAX,
            "a trust rule can have at most 1 KiB",
        )?;
        require(
            is_https_url(&self.issuer),
            "the issuer must be the exact `iss` of its tokens: a URL that begins with https://, without a query",
        )?;
        let of_claims = self
            .claims
            .iter()
            .flat_map(|condition| [&condition.claim, &condition.value]);
        let mut lines = of_claims
            .chain([&self.audience, &self.name_claim])
            .chain(&self.redirect_uris);
        require(
            lines.all(|line| !line.is_empty() && !line.contains(char::is_control)),
            "the audience, each claim and each value must be one line that is not empty",
        )?;
        require(
            self.claims
                .iter()
                .all(|condition| !condition.value.contains('*')),
            "claims match exactly, without `*`: match a claim that all wanted tokens share, or add several rules",
        )?;
        require(
            self.redirect_uris
                .iter()
                .all(|uri| is_https_url(uri) || loopback_host_and_path(uri).is_some()),
            "a redirect address must begin with https:// or http://127.0.0.1/, and have no query or `*`",
        )?;
        require(
            self.key_ttl_ms >= 1000 && self.longest_life_ms() <= SIGNED_KEY_MS_MAX,
            "the ttl of a trust rule must be from 1s to 7d",
        )?;
        let is_personal =
            |claim: &str| !COMMON_CLAIMS.contains(&claim) && !DISPLAY_CLAIMS.contains(&claim);
        require(
            is_personal(plain_claim_name(&self.name_claim)),
            "different people or jobs may share this claim: take the name from a unique one, such as email, repository or sub",
        )?;
        self.check_shared_issuer().unwrap_or_else(|| {
            require(
                self.matched_claims().any(is_personal),
                "this rule would admit every account of the issuer: also match a claim such as groups, namespace_id or sub",
            )
        })
    }

    fn longest_life_ms(&self) -> u64 {
        self.key_ttl_ms.max(self.longest_key_ttl_ms)
    }
}

impl Rights {
    /// All trust rules, the oldest first.
    pub fn trust_rules(&self) -> &[TrustRule] {
        &self.trust_rules
    }

    /// The trust rule with this ID.
    pub fn find_trust_rule(&self, id: TrustRuleId) -> Option<&TrustRule> {
        self.trust_rules.iter().find(|rule| rule.id == id)
    }

    /// Whether people or jobs sign in as this user.
    pub fn has_trust_rule_for(&self, user: &str) -> bool {
        self.trust_rules.iter().any(|rule| rule.user == user)
    }

    /// How long after its creation a signed key may be valid.
    pub fn longest_signed_key_life(&self) -> Duration {
        Duration::from_millis(
            self.trust_rules
                .iter()
                .map(TrustRule::longest_life_ms)
                .max()
                .unwrap_or_default(),
        )
    }

    /// `rule` as the successor of an equivalent one, if there is any.
    pub fn as_successor(&self, rule: TrustRule) -> TrustRule {
        match self
            .trust_rules
            .iter()
            .find(|known| known.is_equivalent(&rule))
        {
            Some(known) => TrustRule {
                id: known.id,
                longest_key_ttl_ms: known.longest_life_ms(),
                ..rule
            },
            None => rule,
        }
    }

    /// Adds a rule, or replaces the equivalent one with its ID.
    pub(in crate::config) fn set_trust_rule(
        &mut self,
        rule: &TrustRule,
    ) -> Result<(), ChangeConflict> {
        if self
            .trust_rules
            .iter()
            .any(|known| known.conflicts_with(rule))
        {
            return Err(ChangeConflict::OtherIssuer);
        }
        match self
            .trust_rules
            .iter_mut()
            .find(|known| known.id == rule.id)
        {
            Some(known) if known.is_equivalent(rule) => known.clone_from(rule),
            Some(_) => return Err(ChangeConflict::Malformed),
            None => self.trust_rules.push(rule.clone()),
        }
        Ok(())
    }

    pub(in crate::config) fn remove_trust_rule(
        &mut self,
        id: TrustRuleId,
    ) -> Result<(), ChangeConflict> {
        self.find_trust_rule(id).ok_or(ChangeConflict::NoSuchRule)?;
        self.trust_rules.retain(|rule| rule.id != id);
        Ok(())
    }

    pub(in crate::config) fn set_trust_rules(&mut self, rules: Vec<TrustRule>) {
        self.trust_rules = rules;
    }

    /// The first trust rule of `other` that this lacks.
    pub(crate) fn missing_trust_rule_of(&self, other: &Self) -> Option<TrustRuleId> {
        let is_missing = |rule: &&TrustRule| {
            self.find_trust_rule(rule.id)
                .is_none_or(|known| !known.is_equivalent(rule))
        };
        other
            .trust_rules
            .iter()
            .find(is_missing)
            .map(|rule| rule.id)
    }
}

#[cfg(test)]
impl TrustRule {
    /// A rule for jobs with the claim `groups=ID`, whose keys last ten seconds.
    pub(crate) fn sample(user: &str, id: u8) -> Self {
        Self {
            id: TrustRuleId([id; 4]),
            user: user.into(),
            issuer: "https://login.example".into(),
            audience: "locks".into(),
            claims: [ClaimCondition::parse(&alloc::format!("groups={id}")).unwrap()].into(),
            name_claim: "sub".into(),
            key_ttl_ms: 10_000,
            ..Self::default()
        }
    }
}
