//! Finds the rules of one user without reading those of the others.

use super::indexed_list::Indexed;
use super::{Rights, Rule, delegating_service_of};
use alloc::collections::BTreeSet;
use alloc::vec::Vec;

#[derive(Clone, Debug, Default)]
pub(super) struct RuleSummary {
    /// The lengths of the texts before `*`, in rules such as that for `qa-*`.
    prefix_lengths: BTreeSet<usize>,
    has_lock_quota: bool,
}

impl Indexed for Rule {
    type Summary = RuleSummary;

    fn search_key(&self) -> &[u8] {
        let name = self.user.as_bytes();
        name.strip_suffix(b"*")
            .map_or(name, |rest| rest.strip_suffix(b"+").unwrap_or(rest))
    }

    fn add_to(&self, summary: &mut RuleSummary) {
        if self.user.ends_with('*') && self.delegating_service().is_none() {
            summary.prefix_lengths.insert(self.search_key().len());
        }
        summary.has_lock_quota |= self.right.quota.locks.is_some();
    }
}

impl Rights {
    /// The rules that apply to a user, the oldest first.
    pub(super) fn rules_for_user(&self, user: &str) -> impl Iterator<Item = &Rule> {
        let mut found = Vec::from_iter(self.candidate_rules(user));
        found.sort_unstable_by_key(|(position, _)| *position);
        found
            .into_iter()
            .map(|(_, rule)| rule)
            .filter(move |rule| self.is_rule_for(rule, user))
    }

    /// The rules for a user's name and its prefixes, with their positions.
    pub(super) fn candidate_rules(&self, user: &str) -> impl Iterator<Item = (usize, &Rule)> {
        let name = delegating_service_of(user).as_bytes();
        let lengths = self.rules.summary().prefix_lengths.range(..name.len());
        let prefixes = lengths.filter_map(move |len| name.get(..*len));
        prefixes.chain([name]).flat_map(|key| self.rules.find(key))
    }

    /// The rule that gives the same right to the same user, whatever its limits are.
    pub fn find_equivalent_rule(&self, rule: &Rule) -> Option<&Rule> {
        let mut of_user = self.rules.find(rule.search_key()).map(|(_, known)| known);
        of_user.find(|known| known.eq_ignoring_quota(rule))
    }

    /// Whether any rule limits the number of locks.
    pub(crate) fn has_lock_quota(&self) -> bool {
        self.rules.summary().has_lock_quota
    }
}
