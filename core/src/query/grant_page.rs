//! A page of the grants that held locks during a period.
//!
//! The node adds those that still hold their locks, and the search on disk those that have ended.
//! Both go by fence, which a grant keeps when it ends. So no page misses or repeats a grant, whatever
//! happens between two pages.

use crate::base::ids::Fence;
use crate::base::limits::{HISTORY_ANSWER_BYTES, HISTORY_PAGE_MAX};
use crate::base::time::TimeOfDay;
use crate::protocol::command::{Cause, Mode};
use crate::protocol::key::Key;
use crate::protocol::lock_event::LockEventKind;
use alloc::collections::BTreeMap;
use bytes::Bytes;

/// A grant, from its start to its end.
#[derive(Clone, Debug, Default, Eq, PartialEq)]
pub struct GrantPeriod {
    /// Its locks, as far as the query selects them.
    pub locks: BTreeMap<Key, Mode>,
    /// The name that the client gave itself.
    pub holder: Bytes,
    /// The authenticated user. Empty if there is none.
    pub user: Bytes,
    /// When it was granted.
    pub began: TimeOfDay,
    /// How long the claim waited before, if the history still has that event.
    pub waited_ms: Option<u64>,
    /// When and how it ended. `None` if it still holds its locks.
    pub end: Option<(TimeOfDay, LockEventKind)>,
    /// The operator who ended it, and the reason.
    pub cause: Option<Cause>,
}

/// The grants with the lowest fences above a cursor, among those that were added.
#[derive(Clone, Debug, Default, Eq, PartialEq)]
pub struct GrantPage {
    after: Fence,
    limit: usize,
    /// The lowest fence for which the page has no room.
    end: Option<Fence>,
    grants: BTreeMap<Fence, GrantPeriod>,
    bytes: usize,
}

impl GrantPeriod {
    fn text_bytes(&self) -> usize {
        let row_bytes = |key: &Key| key.as_bytes().len() + self.holder.len();
        self.locks.keys().map(row_bytes).sum()
    }
}

impl GrantPage {
    /// An empty page for at most `limit` grants with fences above `after`.
    pub fn new(after: Fence, limit: usize) -> Self {
        Self {
            after,
            limit: limit.clamp(1, HISTORY_PAGE_MAX),
            ..Self::default()
        }
    }

    /// Whether any fence from `lowest` to `highest` may belong on the page.
    pub fn has_room_for(&self, lowest: Fence, highest: Fence) -> bool {
        highest > self.after && self.end.is_none_or(|end| lowest < end)
    }

    /// Adds some locks of a grant. Its end replaces what was known without one.
    pub fn add(&mut self, fence: Fence, mut grant: GrantPeriod) {
        if !self.has_room_for(fence, fence) {
            return;
        }
        if let Some(known) = self.grants.remove(&fence) {
            self.bytes -= known.text_bytes();
            let added = core::mem::replace(&mut grant.locks, known.locks);
            grant.locks.extend(added);
        }
        self.bytes += grant.text_bytes();
        self.grants.insert(fence, grant);
        while self.grants.len() > self.limit
            || self.bytes > HISTORY_ANSWER_BYTES && self.grants.len() > 1
        {
            if let Some((fence, grant)) = self.grants.pop_last() {
                self.bytes -= grant.text_bytes();
                self.end = Some(fence);
            }
        }
    }

    /// Sets how long the claim of a grant waited, if the grant is on the page.
    pub fn set_wait(&mut self, fence: Fence, waited_ms: u64) {
        if let Some(grant) = self.grants.get_mut(&fence) {
            grant.waited_ms = Some(waited_ms);
        }
    }

    /// Sets the mode of a lock of a grant, if that is on the page. Returns whether it was another one.
    pub fn set_mode(&mut self, fence: Fence, lock: &[u8], mode: Mode) -> bool {
        let mut locks = self
            .grants
            .get_mut(&fence)
            .into_iter()
            .flat_map(|it| &mut it.locks);
        let found = locks.find(|(key, _)| key.as_bytes() == lock);
        found.is_some_and(|(_, known)| core::mem::replace(known, mode) != mode)
    }

    /// The grants by fence.
    pub const fn grants(&self) -> &BTreeMap<Fence, GrantPeriod> {
        &self.grants
    }

    /// The fence after which the next page begins, if there is one.
    pub fn next_cursor(&self) -> Option<Fence> {
        self.end.and(self.grants.keys().next_back().copied())
    }
}
