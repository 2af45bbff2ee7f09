//! Who may take which devices, as docs/operate/security.md says. Each pattern is listed with its meaning.

use super::oracle::DEVICE_COUNT;
use std::collections::BTreeSet;
use std::ops::Range;
use tenure_core::config::{Access, Enforcement, TrustRuleId, Verb};

/// The name of a client that needs no permission.
pub(super) const LOCAL: &str = "";
/// A user of a service, and a person who has signed in, have a `+`.
pub(super) const USERS: [&str; 6] = [LOCAL, "ann", "qa-1", "dfs", "dfs+eve", "staff+kim"];
/// Those who have API keys.
pub(super) const KEY_USERS: [&str; 3] = ["ann", "qa-1", "dfs"];
/// The user of the trust rule.
pub(super) const SIGN_IN_USER: &str = "staff";

/// The user of a rule, and the names that it covers.
pub(super) const RULE_USERS: [(&str, &[&str]); 7] = [
    ("*", &["ann", "qa-1", "dfs", "dfs+eve", "staff+kim"]),
    ("ann", &["ann"]),
    ("qa-*", &["qa-1"]),
    ("dfs", &["dfs", "dfs+eve"]),
    ("dfs+*", &["dfs", "dfs+eve"]),
    ("staff", &["staff+kim"]),
    ("staff+*", &["staff+kim"]),
];
/// The locks of a rule, and their devices.
pub(super) const PATTERNS: [(&str, Range<usize>); 4] = [
    ("*", 0..DEVICE_COUNT),
    ("d/0/*", 0..3),
    ("d/1/*", 3..DEVICE_COUNT),
    ("d/0/1", 1..2),
];

#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(super) struct Permission {
    /// An index of `RULE_USERS`.
    pub(super) user: usize,
    pub(super) verb: Verb,
    /// An index of `PATTERNS`.
    pub(super) locks: usize,
    pub(super) names_zone: bool,
    pub(super) max_locks: Option<u32>,
    /// Whether it was set in the way of level 7.
    pub(super) covers_sign_ins: bool,
}

impl Permission {
    pub(super) const fn for_all_locks(user: usize) -> Self {
        Self {
            user,
            verb: Verb::Lock,
            locks: 0,
            names_zone: false,
            max_locks: None,
            covers_sign_ins: false,
        }
    }

    pub(super) const fn user_text(self) -> &'static str {
        RULE_USERS[self.user].0
    }

    fn is_for_users_of_service(self) -> bool {
        self.user_text().ends_with("+*")
    }

    pub(super) const fn without_quota(self) -> Self {
        Self {
            max_locks: None,
            covers_sign_ins: false,
            ..self
        }
    }

    /// A service can invent names, so they get a quota only from a rule that says so.
    fn allows(self, user: &str, device: usize, settings: &Settings) -> bool {
        let has_signed_in = account_of(user) == SIGN_IN_USER && settings.trust_rule.is_some();
        self.verb == Verb::Lock
            && RULE_USERS[self.user].1.contains(&user)
            && PATTERNS[self.locks].1.contains(&device)
            && (!user.contains('+')
                || self.max_locks.is_none()
                || self.is_for_users_of_service()
                || self.covers_sign_ins && has_signed_in)
    }
}

pub(super) fn account_of(user: &str) -> &str {
    user.split('+').next().unwrap_or(user)
}

/// The settings that affect claims.
#[derive(Clone, Debug, Default)]
pub(super) struct Settings {
    pub(super) enforcement: Enforcement,
    pub(super) permissions: Vec<Permission>,
    pub(super) key_users: BTreeSet<&'static str>,
    pub(super) trust_rule: Option<TrustRuleId>,
    pub(super) access: Access,
    pub(super) has_zone_quota: bool,
}

impl Settings {
    /// Whether a server would pass on a request of this user.
    pub(super) fn authenticates(&self, user: &str) -> bool {
        match account_of(user) {
            LOCAL => true,
            SIGN_IN_USER => self.trust_rule.is_some(),
            account => self.key_users.contains(account),
        }
    }

    fn is_enforced_for(&self, user: &str) -> bool {
        self.enforcement == Enforcement::On && user != LOCAL
    }

    pub(super) fn permits(&self, user: &str, device: usize) -> bool {
        !self.is_enforced_for(user)
            || self
                .permissions
                .iter()
                .any(|rule| rule.allows(user, device, self))
    }

    pub(super) fn permits_all(&self, user: &str) -> bool {
        (0..DEVICE_COUNT).all(|device| self.permits(user, device))
    }

    /// The highest quota applies. For the users of a service, their own rules replace those of the service.
    pub(super) fn max_locks(&self, user: &str, device: usize) -> usize {
        let mut rules = Vec::from_iter(
            self.permissions
                .iter()
                .filter(|rule| rule.allows(user, device, self)),
        );
        if user.contains('+') && rules.iter().any(|rule| rule.is_for_users_of_service()) {
            rules.retain(|rule| rule.is_for_users_of_service());
        }
        let quotas = rules
            .iter()
            .map(|rule| rule.max_locks.map_or(usize::MAX, |max| max as usize));
        quotas
            .max()
            .filter(|_| self.is_enforced_for(user))
            .unwrap_or(usize::MAX)
    }
}
