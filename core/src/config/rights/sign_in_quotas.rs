//! Permissions with a quota that apply to each signed-in name.
//!
//! A service can invent names, and so gets no quota for each (`on_behalf_of.rs`). People and jobs that sign in
//! cannot. Only permissions that are set at level 7 make that difference, so that an upgrade widens no access.

use super::indexed_list::Indexed as _;
use super::{Rights, Rule, TrustRule, UserQuota};
use alloc::vec::Vec;

impl Rights {
    /// Whether a rule gives its right to this user.
    pub(super) fn is_rule_for(&self, rule: &Rule, user: &str) -> bool {
        // A user with trust rules cannot act on behalf of others, so all its names have signed in.
        rule.applies_to(user)
            || user.split_once('+').is_some_and(|(account, _)| {
                rule.names_user(account)
                    && self.has_sign_in_quota(rule)
                    && self.has_trust_rule_for(account)
            })
    }

    pub(in crate::config) fn has_sign_in_quota(&self, rule: &Rule) -> bool {
        let mut of_user = self.sign_in_quotas.find(rule.search_key());
        of_user.any(|(_, known)| known.eq_ignoring_quota(rule))
    }

    /// A user with trust rules whose people and jobs lack this permission because of its quota.
    pub fn sign_in_user_excluded_from(&self, rule: &Rule) -> Option<&str> {
        let mut users = self.trust_rules.iter().map(|trust| trust.user.as_str());
        users.find(|user| self.excludes_sign_ins(rule, user))
    }

    /// The permissions that those who sign in as `user` lack because of a quota.
    pub fn rules_excluding_sign_ins(&self, user: &str) -> impl Iterator<Item = &Rule> {
        let rules = self.candidate_rules(user).map(|(_, rule)| rule);
        rules.filter(move |rule| self.excludes_sign_ins(rule, user))
    }

    fn excludes_sign_ins(&self, rule: &Rule, user: &str) -> bool {
        let is_substitute = |other: &Rule| {
            other.delegating_service() == Some(user) && other.right.eq_ignoring_quota(&rule.right)
        };
        rule.needs_sign_in_quota()
            && rule.names_user(user)
            && !self.has_sign_in_quota(rule)
            && !self
                .candidate_rules(user)
                .any(|(_, other)| is_substitute(other))
    }

    /// Counts the trust rules that admit strangers, and those whose sign-ins lack a permission because of its quota.
    pub fn count_faulty_trust_rules(&self) -> usize {
        let is_faulty = |trust: &&TrustRule| {
            trust.check_new().is_err()
                || self.rules_excluding_sign_ins(&trust.user).next().is_some()
        };
        self.trust_rules.iter().filter(is_faulty).count()
    }

    /// Whether other names get permissions by such rules than in `old`.
    pub(crate) fn has_other_sign_in_quotas_than(&self, old: &Self) -> bool {
        self.sign_in_quotas != old.sign_in_quotas
            || !self.sign_in_quotas.is_empty() && self.trust_rules != old.trust_rules
    }

    pub(in crate::config) fn sign_in_quotas(&self) -> &[Rule] {
        &self.sign_in_quotas
    }

    pub(in crate::config) fn add_sign_in_quota(&mut self, rule: &Rule) {
        if !self.has_sign_in_quota(rule) {
            self.sign_in_quotas.push(rule.without_quota());
        }
    }

    /// The stored form of these rules: their positions among all rules.
    pub(in crate::config) fn sign_in_quota_positions(&self) -> Vec<usize> {
        let position_of = |rule: &Rule| {
            let mut of_user = self.rules.find(rule.search_key());
            Some(of_user.find(|(_, known)| known.eq_ignoring_quota(rule))?.0)
        };
        self.sign_in_quotas.iter().filter_map(position_of).collect()
    }

    pub(in crate::config) fn set_sign_in_quota_positions(&mut self, positions: &[usize]) {
        let rules = positions.iter().filter_map(|at| self.rules.get(*at));
        self.sign_in_quotas
            .edit(|all| all.extend(rules.map(Rule::without_quota)));
    }
}

impl Rule {
    /// Whether `Change::Allow` would keep signed-in names from this permission.
    pub fn needs_sign_in_quota(&self) -> bool {
        self.right.quota != UserQuota::NONE && self.delegating_service().is_none()
    }

    fn without_quota(&self) -> Self {
        let mut rule = self.clone();
        rule.right.quota = UserQuota::NONE;
        rule
    }
}
