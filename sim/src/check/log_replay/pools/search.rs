//! The search of a pool names as many of its locks as it can, free ones first, and none that the user may
//! not lock. A search can span entries, so only what has not changed since it began is checked.

use super::selectors::DeviceSelector;
use crate::check::Violations;
use crate::check::log_replay::LogReplay;
use crate::check::rights::may_lock;
use crate::run::coverage::{Mark, Marks};
use crate::workload::ZONE;
use std::collections::{BTreeMap, BTreeSet};
use tenure_core::base::ids::Slot;
use tenure_core::base::limits::CLAIM_KEYS_MAX;
use tenure_core::protocol::key::Key;
use tenure_core::protocol::tags::Tags;
use tenure_core::query::Page;

/// The locks with this label form the pool.
pub const POOL_LABEL: &str = "kind";

/// The answer to a search of the pool.
#[derive(Debug)]
pub struct PoolAnswer<'a> {
    /// The locks that it names.
    pub page: &'a Page,
    /// The user. It is empty for clients that need no rights.
    pub user: &'a str,
    /// The taints that the search tolerates.
    pub tolerated: &'a Tags,
    /// The highest slot in any answer before the search.
    pub began: Slot,
    /// The slot of this answer.
    pub ended: Slot,
}

#[derive(Debug, Default)]
struct LabelledLock {
    labels: Tags,
    labelled_at: Slot,
    /// The last entry after which a claim held it or waited for it.
    busy_at: Slot,
}

impl LabelledLock {
    fn is_of_pool(&self) -> bool {
        self.labels
            .pairs()
            .iter()
            .any(|(name, _)| name == POOL_LABEL)
    }
}

/// The locks that have had labels.
#[derive(Debug, Default)]
pub(in crate::check::log_replay) struct PoolLedger(BTreeMap<Key, LabelledLock>);

impl PoolLedger {
    /// The locks whose present labels match.
    pub(super) fn devices(&self, selector: DeviceSelector) -> impl Iterator<Item = &Key> {
        let matching = self
            .0
            .iter()
            .filter(move |(_, it)| selector.matches(&it.labels));
        matching.map(|(key, _)| key)
    }

    /// The locks whose labels were ever edited.
    pub(super) fn keys(&self) -> impl Iterator<Item = &Key> {
        self.0.keys()
    }

    /// Returns the old labels.
    pub(in crate::check::log_replay) fn replace_labels(
        &mut self,
        slot: Slot,
        key: &Key,
        labels: &Tags,
    ) -> Tags {
        let lock = self.0.entry(key.clone()).or_default();
        lock.labelled_at = slot;
        std::mem::replace(&mut lock.labels, labels.clone())
    }
}

impl LogReplay {
    pub(in crate::check::log_replay) fn record_busy_locks(&mut self, slot: Slot) {
        if self.pool.0.is_empty() {
            return;
        }
        let awaited = self.tickets.values().flat_map(|it| it.parts.iter());
        for part in awaited.chain(self.locks.occupied_locks()) {
            if let Some(lock) = self.pool.0.get_mut(&part.key) {
                lock.busy_at = slot;
            }
        }
    }

    /// A client has searched the pool.
    pub fn check_pool_answer(
        &self,
        answer: &PoolAnswer<'_>,
        errors: &mut Violations,
        marks: &mut Marks,
    ) {
        let named = BTreeSet::from_iter(answer.page.locks.iter().map(|it| &it.key));
        let detail = || {
            format!(
                "{:?} got {named:?} from {} to {}",
                answer.user, answer.began, answer.ended
            )
        };
        let may_belong = |key: &&Key| {
            self.pool
                .0
                .get(*key)
                .is_some_and(|it| it.is_of_pool() || it.labelled_at > answer.began)
        };
        let is_valid = named.len() == answer.page.locks.len() && named.iter().all(may_belong);
        errors.check(is_valid, "a search names locks of its pool once", detail);
        let has = |right| {
            named
                .iter()
                .any(|key| self.may_lock_in_search(answer, key) == Some(right))
        };
        errors.check(
            !(has(true) && has(false)),
            "a search leaves out forbidden locks",
            detail,
        );
        let has_unusable = named
            .iter()
            .any(|key| self.is_unusable_in_search(answer, key));
        for (key, lock) in &self.pool.0 {
            if named.contains(key) || !lock.is_of_pool() || lock.labelled_at > answer.began {
                continue;
            }
            let right = self.may_lock_in_search(answer, key);
            marks.hit_if(right == Some(false), Mark::PoolPartlyForbidden);
            if right == Some(true) {
                let is_free = lock.busy_at < answer.began
                    && self.is_tainted_in_search(answer, key) == Some(false);
                marks.hit_if(is_free, Mark::PoolBeyondClaim);
                let is_valid = named.len() == CLAIM_KEYS_MAX && !(is_free && has_unusable);
                errors.check(
                    is_valid,
                    "a search finds the best locks of its pool",
                    || format!("{}, without {key}", detail()),
                );
            }
        }
    }

    /// `None` if that has changed.
    fn may_lock_in_search(&self, answer: &PoolAnswer<'_>, key: &Key) -> Option<bool> {
        [true, false].into_iter().find(|right| {
            answer.user.is_empty()
                || self
                    .refusals
                    .holds_since(answer.began, |it| may_lock(it, answer.user, key) == *right)
        })
    }

    /// `None` if that may have changed.
    fn is_tainted_in_search(&self, answer: &PoolAnswer<'_>, key: &Key) -> Option<bool> {
        (self.taints.changed_at <= answer.began)
            .then(|| !self.taints.admit(ZONE, key, answer.tolerated))
    }

    /// Whether a lock was held or tainted all the time.
    fn is_unusable_in_search(&self, answer: &PoolAnswer<'_>, key: &Key) -> bool {
        let holders = |slot| self.reads.holders_at(slot, ZONE, key);
        holders(answer.began)
            .iter()
            .any(|it| holders(answer.ended).contains(it))
            || self.is_tainted_in_search(answer, key) == Some(true)
    }
}
