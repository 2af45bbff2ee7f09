//! Finds what keeps access wide after a change that was meant to narrow it. Rules only allow, so the widest one counts.

use super::{Locks, Rights, Rule, TrustRule, UserQuota, delegating_service_of};

impl Locks {
    fn includes(&self, other: &Self) -> bool {
        match (self, other) {
            (Self::All, _) => true,
            (_, Self::One(key))
            | (Self::Under(_), Self::Under(key))
            | (Self::With(_), Self::With(key)) => self.contains(key),
            _ => false,
        }
    }
}

impl Rights {
    /// The other rules that give all that `rule` gives, to the same user.
    pub fn rules_including<'a>(&'a self, rule: &'a Rule) -> impl Iterator<Item = &'a Rule> {
        let user = delegating_service_of(&rule.user);
        self.candidate_rules(user)
            .map(|(_, other)| other)
            .filter(move |other| {
                !other.eq_ignoring_quota(rule)
                    && other.names_user(user)
                    && other.right.verb.implies(rule.right.verb)
                    && other
                        .right
                        .zone
                        .is_none_or(|zone| Some(zone) == rule.right.zone)
                    && other.right.locks.includes(&rule.right.locks)
            })
    }

    /// Those of them that allow more than the quota of `rule`. A rule for `SERVICE+*` replaces the others.
    pub fn rules_exceeding_quota_of<'a>(
        &'a self,
        rule: &'a Rule,
    ) -> impl Iterator<Item = &'a Rule> {
        let quota = rule.right.quota;
        self.rules_including(rule).filter(move |other| {
            quota != UserQuota::NONE
                && quota.most_permissive(other.right.quota) != quota
                && (rule.delegating_service().is_none() || other.delegating_service().is_some())
        })
    }

    /// The rules for `USER+*` whose other quota those who sign in as the user of `rule` get instead.
    pub fn rules_replacing_quota_of<'a>(
        &'a self,
        rule: &'a Rule,
    ) -> impl Iterator<Item = &'a Rule> {
        self.rules_including(rule).filter(move |other| {
            other.delegating_service() == Some(&rule.user)
                && other.right.quota != rule.right.quota
                && self.has_trust_rule_for(&rule.user)
        })
    }

    /// The other trust rules of a user whose conditions hold for each token that `rule` admits.
    pub fn trust_rules_including<'a>(
        &'a self,
        rule: &'a TrustRule,
    ) -> impl Iterator<Item = &'a TrustRule> {
        self.trust_rules.iter().filter(move |other| {
            other.id != rule.id
                && other.user == rule.user
                && other.audience == rule.audience
                && other.claims.is_subset(&rule.claims)
        })
    }
}
