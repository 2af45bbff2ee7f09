//! Finds the live holders of a shared lock, in slices. When many holders expire at once, their records
//! stay until later entries have room (rule 42).

use crate::base::collections::record_table::Ref;
use crate::base::ids::{Fence, ZoneId};
use crate::base::limits::HOLDERS_SHOWN_MAX;
use crate::machine::store::records::{Grant, Hold, Lock};
use crate::machine::{Machine, ReadBudget};
use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::vec::Vec;
use core::task::{Poll, ready};

/// How far one query has come in the locks that have expired holders, by key.
#[derive(Debug, Default)]
pub(crate) struct HolderSearches(BTreeMap<Vec<u8>, HolderSearch>);

#[derive(Debug, Default)]
struct HolderSearch {
    /// The last holder that was visited.
    last: Fence,
    /// The holders up to there that had not expired.
    live: Vec<Fence>,
}

/// Selects the locks of which one holder meets all given conditions.
#[derive(Clone, Debug, Default, Eq, PartialEq)]
#[non_exhaustive]
pub struct HeldBy {
    /// The owner of its grant.
    pub owner: Option<String>,
    /// Its authenticated user.
    pub user: Option<String>,
}

impl HeldBy {
    /// Whether a holder meets the conditions.
    pub fn matches(&self, owner: &[u8], user: &[u8]) -> bool {
        self.owner.iter().all(|wanted| wanted.as_bytes() == owner)
            && self.user.iter().all(|wanted| wanted.as_bytes() == user)
    }
}

impl Machine {
    /// Whether a lock has such a holder. The search begins at the fence `last`, and leaves that at the last
    /// holder that it has visited.
    pub(crate) fn seek_holder(
        &self,
        zone: ZoneId,
        key: &[u8],
        wanted: &HeldBy,
        last: &mut Fence,
        budget: &mut ReadBudget,
    ) -> Poll<bool> {
        let Some(at) = self.locks.find(zone, key) else {
            return Poll::Ready(false);
        };
        let is_wanted = |grant: &Grant| {
            self.is_live_holder(grant)
                && wanted.matches(grant.owner_name(), self.user_name(grant.user))
        };
        if self.grants.get(zone, last).is_some_and(is_wanted) {
            return Poll::Ready(true);
        }
        for (grant, _) in self.grants.holders_after(at, self.locks.at(at), *last) {
            *last = grant.fence;
            if is_wanted(grant) {
                return Poll::Ready(true);
            }
            budget.charge_record();
            ready!(budget.yield_if_exhausted());
        }
        Poll::Ready(false)
    }

    fn is_live_holder(&self, grant: &Grant) -> bool {
        self.is_grant_alive(grant) && !grant.is_lost()
    }

    /// Passes the expired holders that the view of a lock would have to skip.
    pub(crate) fn skip_expired_holders(
        &self,
        zone: ZoneId,
        key: &[u8],
        searches: &mut HolderSearches,
        budget: &mut ReadBudget,
    ) -> Poll<()> {
        let Some(at) = self.locks.find(zone, key) else {
            return Poll::Ready(());
        };
        // If the last holder was removed, the search begins anew.
        let search = searches.0.remove(key);
        let search = search.filter(|search| self.grants.find(zone, &search.last).is_some());
        let mut has_skipped = search.is_some();
        let mut search = search.unwrap_or_default();
        let mut result = Poll::Ready(());
        for (grant, _) in self
            .grants
            .holders_after(at, self.locks.at(at), search.last)
        {
            if search.live.len() >= HOLDERS_SHOWN_MAX || result.is_pending() {
                break;
            }
            search.last = grant.fence;
            if self.is_live_holder(grant) {
                search.live.push(grant.fence);
            } else {
                budget.charge_record();
                (has_skipped, result) = (true, budget.yield_if_exhausted());
            }
        }
        if has_skipped {
            searches.0.insert(key.to_vec(), search);
        }
        result
    }

    /// The holders of a lock that have not expired, in the order of their fences.
    pub(in crate::machine) fn live_holders<'a>(
        &'a self,
        at: Ref<Lock>,
        lock: &'a Lock,
        searches: &'a HolderSearches,
    ) -> impl Iterator<Item = (&'a Grant, &'a Hold)> {
        let search = searches.0.get(&*lock.key);
        let last = search.map(|search| search.last).unwrap_or_default();
        let known = search.into_iter().flat_map(|search| &search.live);
        let known = known.filter_map(move |fence| {
            let grant = self.grants.get(lock.zone, fence)?;
            let mut holds = self.grants.holds_of(grant).map(|(_, hold)| hold);
            Some((grant, holds.find(|hold| hold.lock == at)?))
        });
        let later = self.grants.holders_after(at, lock, last);
        let all = known.chain(later.filter(move |(grant, _)| grant.fence > last));
        all.filter(|(grant, _)| self.is_live_holder(grant))
    }
}
