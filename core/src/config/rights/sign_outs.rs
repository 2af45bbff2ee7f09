//! Ends the signed keys of one person or job.
//!
//! A key does not tell when it was signed, and a rule's ttl may have changed since. So a record covers all keys
//! that expire before a time which no earlier key reaches. A later key that expires before that time has the
//! record in its signature. No key needs the record after that time, and the next sign-out removes it.

use super::indexed_list::Indexed;
use super::signed_key::{NameHash, hash_name};
use super::token_claims::escape_name;
use super::{Rights, TrustRule, check_name};
use crate::base::limits::TRUST_RULE_BYTES_MAX;
use crate::base::time::TimeOfDay;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::time::Duration;
use serde::{Deserialize, Serialize};

/// By how much the clock of a server that has signed a key may be ahead.
const CLOCK_LEEWAY: Duration = Duration::from_mins(1);

/// The record that a person or job was signed out. It applies to all users whose rules give that person this name.
#[derive(Clone, Debug, Eq, PartialEq, Serialize, Deserialize)]
pub struct SignOut {
    name: String,
    /// As keys have it.
    name_hash: NameHash,
    issuer: String,
    name_claim: String,
    made_at: TimeOfDay,
    pub(super) until: TimeOfDay,
}

/// Why a text names no person or job.
#[derive(Clone, Copy, Debug, Eq, PartialEq, thiserror::Error)]
pub enum SignOutError {
    /// No client can have signed in.
    #[error("the cluster has no trust rule: to end an API key, use `tenure user rm-key`")]
    NoTrustRule,
    /// Two people could have this name.
    #[error(
        "the trust rules have several issuers or name claims: write USER+NAME, as views show it"
    )]
    Ambiguous,
    /// A sign-out would end nothing.
    #[error(
        "this is a user or a pattern: write USER+NAME, or end all its sign-ins with `tenure user untrust`"
    )]
    NotOneName,
    /// The text before the first `+` is mistyped, or belongs to the name.
    #[error("the user before the + has no trust rule: write USER+NAME, as views show it")]
    UnknownUser,
}

/// The form in which views show a name. The text may have that form already.
fn normalize_name(text: &str) -> String {
    let mut parts = text.split('%');
    let mut name = escape_name(parts.next().unwrap_or_default());
    for part in parts {
        let escape = part
            .split_at_checked(2)
            .filter(|(digits, _)| digits.bytes().all(|byte| byte.is_ascii_hexdigit()));
        name += &match escape {
            Some((digits, rest)) => {
                format!("%{}{}", digits.to_ascii_uppercase(), escape_name(rest))
            }
            None => format!("%25{}", escape_name(part)),
        };
    }
    name
}

impl Indexed for SignOut {
    type Summary = ();

    fn search_key(&self) -> &[u8] {
        &self.name_hash
    }
}

impl SignOut {
    /// The person or job, without a user.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// The issuer that knows the person or job by this name.
    pub fn issuer(&self) -> &str {
        &self.issuer
    }

    fn applies_to(&self, rule: &TrustRule) -> bool {
        self.issuer == rule.issuer && self.name_claim == rule.name_claim
    }

    fn has_subject_of(&self, other: &Self) -> bool {
        self.name == other.name
            && self.issuer == other.issuer
            && self.name_claim == other.name_claim
    }

    pub(in crate::config) fn check(&self) -> Result<(), &'static str> {
        check_name(&self.name)?;
        match self.issuer.len() + self.name_claim.len() <= TRUST_RULE_BYTES_MAX {
            true => Ok(()),
            false => Err("no trust rule has so long an issuer"),
        }
    }
}

impl Rights {
    pub(in crate::config) fn sign_outs(&self) -> &[SignOut] {
        &self.sign_outs
    }

    pub(in crate::config) fn set_sign_outs(&mut self, records: Vec<SignOut>) {
        self.sign_outs.edit(|all| *all = records);
    }

    /// The record that ends all present keys of `USER+NAME`, or of `NAME` if only one person can have it.
    pub fn plan_sign_out(&self, text: &str, now: TimeOfDay) -> Result<SignOut, SignOutError> {
        let qualified = text.split_once('+').and_then(|(user, name)| {
            Some((
                self.trust_rules.iter().find(|rule| rule.user == user)?,
                name,
            ))
        });
        let first = self.trust_rules.first().ok_or(SignOutError::NoTrustRule)?;
        let (rule, name) = qualified.unwrap_or((first, text));
        if name.ends_with('*') || qualified.is_none() && self.has_trust_rule_for(name) {
            return Err(SignOutError::NotOneName);
        }
        if qualified.is_none() && name.contains('+') {
            return Err(SignOutError::UnknownUser);
        }
        let name = normalize_name(name);
        let mut record = SignOut {
            name_hash: hash_name(&name),
            name,
            issuer: rule.issuer.clone(),
            name_claim: rule.name_claim.clone(),
            made_at: now,
            until: now.plus(self.longest_signed_key_life() + CLOCK_LEEWAY),
        };
        if qualified.is_none() && !self.trust_rules.iter().all(|rule| record.applies_to(rule)) {
            return Err(SignOutError::Ambiguous);
        }
        if let Some(earlier) = self.find_sign_out_like(&record) {
            record.until = record
                .until
                .max(earlier.until.plus(Duration::from_millis(1)));
        }
        Ok(record)
    }

    /// The names under which the subject of a record appears in views, sorted.
    pub fn names_signed_out_by(&self, record: &SignOut) -> Vec<String> {
        let rules = self
            .trust_rules
            .iter()
            .filter(|rule| record.applies_to(rule));
        let mut names = Vec::from_iter(rules.map(|rule| format!("{}+{}", rule.user, record.name)));
        names.sort_unstable();
        names.dedup();
        names
    }

    /// The records that `other` lacks, or has in an earlier form.
    pub(crate) fn sign_outs_missing_in<'a>(
        &'a self,
        other: &'a Self,
    ) -> impl Iterator<Item = &'a SignOut> {
        self.sign_outs.iter().filter(|record| {
            other
                .find_sign_out_like(record)
                .is_none_or(|known| known.until < record.until)
        })
    }

    /// The record for the keys of a name by this rule, if it covers one with this expiry.
    pub(super) fn sign_out_covering(
        &self,
        rule: &TrustRule,
        name_hash: &[u8],
        expiry: TimeOfDay,
    ) -> Option<&SignOut> {
        let mut records = self.sign_outs.find(name_hash).map(|(_, record)| record);
        records.find(|record| record.applies_to(rule) && expiry <= record.until)
    }

    pub(in crate::config) fn add_sign_out(&mut self, record: &SignOut) {
        if self
            .find_sign_out_like(record)
            .is_none_or(|known| known.until < record.until)
        {
            self.sign_outs
                .retain(|known| known.until > record.made_at && !known.has_subject_of(record));
            self.sign_outs.push(record.clone());
        }
    }

    fn find_sign_out_like(&self, record: &SignOut) -> Option<&SignOut> {
        let mut records = self
            .sign_outs
            .find(record.search_key())
            .map(|(_, known)| known);
        records.find(|known| known.has_subject_of(record))
    }
}
