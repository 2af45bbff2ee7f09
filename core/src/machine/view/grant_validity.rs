//! Checks whether a grant is still valid, for a third party such as a store that is written to
//! under a lock.
//!
//! If the grant has ended, that is an answer and not an error. The token is only checked when the
//! answer is made. It is bound to the claim's first key and session, which the third party need not
//! know, but the state does.

use super::HolderView;
use crate::base::ids::{Fence, SessionId, ZoneId};
use crate::base::time::ClusterTime;
use crate::machine::Machine;
use crate::machine::store::records::{Grant, Hold, Lock};
use crate::protocol::key::Key;
use alloc::format;
use alloc::string::String;

/// Whether a grant holds a lock, at one position of the log.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct Verdict {
    /// The lock.
    pub key: Key,
    /// The grant's fence.
    pub fence: Fence,
    /// How the grant holds the lock. `None` if it does not.
    pub held: Option<HolderView>,
    /// The highest fence that holds the lock. `None` if it has no holder.
    pub highest: Option<Fence>,
}

impl HolderView {
    /// The warning for a release with this minimum time, if the lease ends before it.
    pub fn min_hold_warning(&self, at_least_ms: u64) -> Option<String> {
        let remaining_ms = self.remaining_ms.filter(|_| self.revoked_ms.is_none())?;
        // Both times are rounded down.
        (self.held_ms + remaining_ms + 2 < at_least_ms).then(|| {
            format!(
                "the lock opens in {} s, when its lease ends, and so before its minimum time: take it with a ttl of at least that time",
                remaining_ms.div_ceil(1000)
            )
        })
    }
}

impl Machine {
    /// Checks whether the grant with this fence holds the lock, with times counted from `now`. A
    /// grant that has expired by then does not hold it, even if a renewal is on its way. It is
    /// safer if a store refuses a write too many.
    pub(crate) fn verify_grant(
        &self,
        zone: ZoneId,
        key: &Key,
        fence: Fence,
        now: ClusterTime,
    ) -> Verdict {
        let lock = self.locks.get(zone, key.as_bytes());
        let grant = self.find_grant(zone, key.as_bytes(), fence);
        let grant = grant.map(|at| self.grants.at(at));
        let held = lock.zip(grant.filter(|grant| self.is_grant_held_at(grant, now)));
        let view = held.and_then(|(lock, grant)| {
            let mut holds = self.grants.holds_of(grant).map(|(_, hold)| hold);
            let hold = holds.find(|hold| *self.locks.at(hold.lock).key == *key.as_bytes());
            hold.map(|hold| self.holder_view(lock, grant, hold, now))
        });
        Verdict {
            key: key.clone(),
            fence,
            held: view,
            highest: lock.and_then(|lock| self.highest_live_fence(lock, now)),
        }
    }

    /// The first lock of a grant that meets a condition.
    pub(crate) fn find_lock_of_grant(
        &self,
        zone: ZoneId,
        fence: Fence,
        is_match: impl FnMut(&Key) -> bool,
    ) -> Option<Key> {
        let locks = self.held_lock_set(self.live_grant_by_fence(zone, fence)?);
        locks.iter().map(|part| part.key.clone()).find(is_match)
    }

    /// What the token of a valid grant is bound to besides its fence: the first key and the
    /// session.
    pub(crate) fn token_binding(
        &self,
        zone: ZoneId,
        key: &Key,
        fence: Fence,
    ) -> Option<(Key, Option<SessionId>)> {
        let at = self.find_grant(zone, key.as_bytes(), fence)?;
        let grant = self.grants.at(at);
        let session = grant.session().map(|at| self.sessions.at(at).id);
        self.is_grant_alive(grant)
            .then(|| (self.held_lock_set(at).first().key.clone(), session))
    }

    fn is_grant_held_at(&self, grant: &Grant, now: ClusterTime) -> bool {
        !grant.is_lost()
            && self.is_grant_alive(grant)
            && self.grant_end_time(grant).is_none_or(|end| end > now)
    }

    /// Holders are ordered by fence, so the search starts at the newest. Those that it skips have
    /// expired and will be removed.
    fn highest_live_fence(&self, lock: &Lock, now: ClusterTime) -> Option<Fence> {
        let first = lock.holders?;
        let last = self.grants.hold_at(first).links.prev;
        let back = core::iter::successors(Some(last), |at| {
            (*at != first).then(|| self.grants.hold_at(*at).links.prev)
        });
        let grant_of = |hold: &Hold| self.grants.at(hold.grant);
        let mut grants = back.map(|at| grant_of(self.grants.hold_at(at)));
        let newest = grants.find(|grant| self.is_grant_held_at(grant, now));
        newest.map(|grant| grant.fence)
    }
}
