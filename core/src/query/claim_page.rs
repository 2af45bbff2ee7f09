//! A page of the grants or of the waits of a period.
//!
//! The node adds those that go on, and the search on disk those that have ended. Both go by fence or by
//! ticket, which a claim keeps when it ends. So no page misses or repeats one, whatever happens between
//! two pages.

use crate::base::ids::{Fence, TicketId};
use crate::base::limits::{HISTORY_ANSWER_BYTES, HISTORY_PAGE_MAX};
use crate::base::time::TimeOfDay;
use crate::protocol::claim_outcome::{Attempt, Outcome};
use crate::protocol::command::{Cause, Mode};
use crate::protocol::key::Key;
use crate::protocol::lock_event::LockEventKind;
use alloc::collections::BTreeMap;
use bytes::Bytes;

/// Grants by fence.
pub type GrantPage = ClaimPage<Fence, GrantPeriod>;
/// Waits by ticket.
pub type WaitPage = ClaimPage<TicketId, WaitPeriod>;

/// A grant, from its start to its end.
#[derive(Clone, Debug, Default, Eq, PartialEq)]
pub struct GrantPeriod {
    /// Its locks, as far as the query selects them.
    pub locks: BTreeMap<Key, Mode>,
    /// The name that the client gave itself.
    pub holder: Bytes,
    /// The authenticated user. Empty if there is none.
    pub user: Bytes,
    /// The owner's name. Empty if there is none.
    pub owner: Bytes,
    /// When it was granted.
    pub began: TimeOfDay,
    /// How long the claim waited before, if the history still has that event.
    pub waited_ms: Option<u64>,
    /// The attempt that it is, if it has an item.
    pub attempt: Option<Attempt>,
    /// `None` if it still holds its locks.
    pub end: Option<ClaimEnd>,
}

/// A wait, from its start to its end.
#[derive(Clone, Debug, Default, Eq, PartialEq)]
pub struct WaitPeriod {
    /// Its locks, as far as the query selects them.
    pub locks: BTreeMap<Key, LockWait>,
    /// The name that the client gave itself.
    pub holder: Bytes,
    /// The authenticated user. Empty if there is none.
    pub user: Bytes,
    /// The owner's name. Empty if there is none.
    pub owner: Bytes,
    /// The selector of its pool, or empty. With a pool, the locks are those that it got, or else one candidate.
    pub pool: Bytes,
    /// When the claim began to wait.
    pub began: TimeOfDay,
}

/// The wait for one lock. A claim for any of several locks stops waiting for them at different times.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct LockWait {
    /// The mode that was asked for.
    pub mode: Mode,
    /// `None` if the claim still waits.
    pub end: Option<ClaimEnd>,
}

/// The end of a grant or a wait.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct ClaimEnd {
    /// When it ended.
    pub time: TimeOfDay,
    /// The event that ended it.
    pub event: LockEventKind,
    /// How it ended.
    pub outcome: Outcome,
    /// Who ended it and why, as far as that is known.
    pub cause: Option<Cause>,
}

/// A grant or a wait, whose locks are found one by one.
pub trait ClaimPeriod {
    /// About the size of its rows in an answer.
    fn text_bytes(&self) -> usize;

    /// Takes over what a later record tells.
    fn merge(&mut self, later: Self);
}

/// The claims with the lowest numbers above a cursor, among those that were added.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct ClaimPage<Id, Period> {
    after: Id,
    limit: usize,
    /// The lowest number for which the page has no room.
    end: Option<Id>,
    claims: BTreeMap<Id, Period>,
    bytes: usize,
}

impl ClaimEnd {
    /// The name of who ended it, if that is known.
    pub fn by(&self) -> Option<&str> {
        Some(self.cause.as_ref()?.by.as_str()).filter(|name| !name.is_empty())
    }

    /// Why it ended, if that is known.
    pub fn reason(&self) -> Option<&str> {
        Some(self.cause.as_ref()?.reason.as_str()).filter(|reason| !reason.is_empty())
    }
}

impl ClaimPeriod for GrantPeriod {
    fn text_bytes(&self) -> usize {
        let row_bytes = |key: &Key| key.as_bytes().len() + self.holder.len();
        self.locks.keys().map(row_bytes).sum()
    }

    fn merge(&mut self, mut later: Self) {
        let mut locks = core::mem::take(&mut self.locks);
        locks.extend(core::mem::take(&mut later.locks));
        *self = Self { locks, ..later };
    }
}

impl ClaimPeriod for WaitPeriod {
    fn text_bytes(&self) -> usize {
        let row_bytes = |key: &Key| key.as_bytes().len() + self.holder.len() + self.pool.len();
        self.locks.keys().map(row_bytes).sum()
    }

    fn merge(&mut self, later: Self) {
        if !self.pool.is_empty() {
            self.locks.retain(|_, lock| lock.end.is_some());
        }
        for (key, wait) in later.locks {
            let is_skipped = wait
                .end
                .as_ref()
                .is_some_and(|end| end.outcome == Outcome::Skipped && end.cause.is_none());
            let has_returned = is_skipped
                && self
                    .locks
                    .get(&key)
                    .is_some_and(|known| known.end.is_none());
            if !has_returned {
                self.locks.insert(key, wait);
            }
        }
    }
}

impl<Id: Copy + Default + Ord, Period: ClaimPeriod> Default for ClaimPage<Id, Period> {
    /// An empty first page of the largest size.
    fn default() -> Self {
        Self::new(Id::default(), HISTORY_PAGE_MAX)
    }
}

impl<Id: Copy + Ord, Period: ClaimPeriod> ClaimPage<Id, Period> {
    /// An empty page for at most `limit` claims with numbers above `after`.
    pub fn new(after: Id, limit: usize) -> Self {
        Self {
            after,
            limit: limit.clamp(1, HISTORY_PAGE_MAX),
            end: None,
            claims: BTreeMap::new(),
            bytes: 0,
        }
    }

    /// Whether any number from `lowest` to `highest` may belong on the page.
    pub fn has_room_for(&self, lowest: Id, highest: Id) -> bool {
        highest > self.after && self.end.is_none_or(|end| lowest < end)
    }

    /// Adds some locks of a claim. Its end replaces what was known without one.
    pub fn add(&mut self, id: Id, mut claim: Period) {
        if !self.has_room_for(id, id) {
            return;
        }
        if let Some(mut known) = self.claims.remove(&id) {
            self.bytes -= known.text_bytes();
            known.merge(claim);
            claim = known;
        }
        self.bytes += claim.text_bytes();
        self.claims.insert(id, claim);
        while self.claims.len() > self.limit
            || self.bytes > HISTORY_ANSWER_BYTES && self.claims.len() > 1
        {
            if let Some((id, claim)) = self.claims.pop_last() {
                self.bytes -= claim.text_bytes();
                self.end = Some(id);
            }
        }
    }

    /// The claims by number.
    pub const fn claims(&self) -> &BTreeMap<Id, Period> {
        &self.claims
    }

    /// The number after which the next page begins, if there is one.
    pub fn next_cursor(&self) -> Option<Id> {
        self.end.and(self.claims.keys().next_back().copied())
    }
}

impl GrantPage {
    /// Sets how long the claim of a grant waited, if the grant is on the page.
    pub fn set_wait(&mut self, fence: Fence, waited_ms: u64) {
        if let Some(grant) = self.claims.get_mut(&fence) {
            grant.waited_ms = Some(waited_ms);
        }
    }

    /// Sets the mode of a lock of a grant, if that is on the page. Returns whether it was another one.
    pub fn set_mode(&mut self, fence: Fence, lock: &[u8], mode: Mode) -> bool {
        let grant = self.claims.get_mut(&fence);
        let mut locks = grant.into_iter().flat_map(|grant| &mut grant.locks);
        let found = locks.find(|(key, _)| key.as_bytes() == lock);
        found.is_some_and(|(_, known)| core::mem::replace(known, mode) != mode)
    }
}
