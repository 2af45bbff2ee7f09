//! Locks that unanswered requests may still take or release.

use crate::base::ids::RequestId;
use crate::protocol::key::Key;
use crate::protocol::lock_set::LockSet;
use alloc::collections::BTreeMap;

/// Requests without a caller whose outcome is unknown: claims that were given up, or releases of
/// lost grants.
#[derive(Debug, Default)]
pub(super) struct InDoubtRequests {
    requests: BTreeMap<RequestId, LockSet>,
    /// The number of such requests for each lock.
    locks: BTreeMap<Key, usize>,
}

impl InDoubtRequests {
    pub(super) fn add(&mut self, id: RequestId, parts: &LockSet) {
        if self.requests.insert(id, parts.clone()).is_none() {
            for part in parts.iter() {
                *self.locks.entry(part.key.clone()).or_default() += 1;
            }
        }
    }

    /// Removes a request whose outcome is known. Returns false if it was not in the set.
    pub(super) fn remove(&mut self, id: RequestId) -> bool {
        let Some(parts) = self.requests.remove(&id) else {
            return false;
        };
        for part in parts.iter() {
            if let Some(count) = self.locks.get_mut(&part.key) {
                *count -= 1;
                if *count == 0 {
                    self.locks.remove(&part.key);
                }
            }
        }
        true
    }

    pub(super) fn has_any_lock_of(&self, parts: &LockSet) -> bool {
        let mut parts = parts.iter();
        !self.locks.is_empty() && parts.any(|part| self.locks.contains_key(&part.key))
    }
}
