//! Limits for each user.

use super::{ROOT, Rights, Rule, Verb, delegating_service_of};
use crate::base::ids::ZoneId;
use alloc::vec::Vec;
use core::num::NonZeroU32;
use serde::{Deserialize, Serialize};

/// The limits of a right to lock. They apply to each user of the right separately.
#[derive(Clone, Copy, Debug, Default, Eq, PartialEq, Serialize, Deserialize)]
pub struct UserQuota {
    /// The most locks that a user holds and waits for at once, in each zone. A claim by this right
    /// counts all of them, also those of other rights: the limit is about what the user keeps from
    /// others, and each lock is counted once, however many rules allow it.
    pub locks: Option<NonZeroU32>,
    /// The most changes that a user starts in a second, at each server. Renewals and releases do
    /// not count. Rights with other rates count separately.
    pub rate: Option<NonZeroU32>,
}

impl UserQuota {
    /// No limits.
    pub const NONE: Self = Self {
        locks: None,
        rate: None,
    };

    /// The limits of a user with two rights: the higher ones.
    pub(super) fn most_permissive(self, other: Self) -> Self {
        let most = |one: Option<NonZeroU32>, other: Option<_>| Some(one?.max(other?));
        Self {
            locks: most(self.locks, other.locks),
            rate: most(self.rate, other.rate),
        }
    }

    /// The limits when both apply: the lower ones.
    pub(crate) fn most_restrictive(self, other: Self) -> Self {
        let least = |one: Option<NonZeroU32>, other| one.into_iter().chain(other).min();
        Self {
            locks: least(self.locks, other.locks),
            rate: least(self.rate, other.rate),
        }
    }
}

/// The rules that let one user take locks of one zone.
#[derive(Debug)]
pub(crate) struct UserQuotaRules<'a> {
    rules: Vec<&'a Rule>,
    /// Whether it is a user of a service.
    is_delegated: bool,
}

impl UserQuotaRules<'_> {
    /// The most locks by each rule that limits them.
    pub(crate) fn lock_limits(&self) -> impl Iterator<Item = NonZeroU32> {
        self.rules.iter().filter_map(|rule| rule.right.quota.locks)
    }

    /// The limits for this lock, or for any lock of the zone. One rule that allows the lock is
    /// enough, so the highest limits apply. For users of a service, rules for `SERVICE+*` replace
    /// those for the service: a service without limits can have users with limits.
    pub(crate) fn quota_for(&self, lock: Option<&[u8]>) -> UserQuota {
        let allows = |rule: &&Rule| lock.is_none_or(|lock| rule.right.locks.contains(lock));
        let rules = || self.rules.iter().copied().filter(allows);
        let are_replaced =
            self.is_delegated && rules().any(|rule| rule.delegating_service().is_some());
        let counted = rules().filter(|rule| !are_replaced || rule.delegating_service().is_some());
        let quotas = counted.map(|rule| rule.right.quota);
        quotas
            .reduce(UserQuota::most_permissive)
            .unwrap_or_default()
    }
}

impl Rights {
    /// The limits of a user for the locks of a zone.
    pub(crate) fn user_quota_rules(&self, user: &str, zone: ZoneId) -> UserQuotaRules<'_> {
        let rules = self.rules_for_user(user).filter(|rule| {
            let right = &rule.right;
            user != ROOT
                && right.verb.implies(Verb::Lock)
                && right.zone.is_none_or(|only| only == zone)
        });
        UserQuotaRules {
            rules: rules.collect(),
            is_delegated: delegating_service_of(user) != user,
        }
    }
}
