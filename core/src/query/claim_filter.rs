//! Selects claims of the history, both those that go on and those on disk.

use crate::base::ids::{Fence, ItemId};
use crate::protocol::history_record::HistoryRecord;
use crate::protocol::key::Key;
use crate::protocol::limit_group_pattern::Group;
use alloc::string::String;
use alloc::vec::Vec;

/// Conditions on a claim. All that are given must hold.
#[derive(Clone, Debug, Default, Eq, PartialEq)]
pub struct ClaimFilter {
    /// Its authenticated user, also on behalf of another.
    pub user: Option<String>,
    /// A part of the name that its client gave itself, in any case of ASCII letters.
    pub holder: Option<String>,
    /// The fence of its grant.
    pub fence: Option<Fence>,
    /// The item of its grant.
    pub item: Option<ItemId>,
    /// The group of a limit that counts it.
    pub limit: Option<Group>,
    /// The locks of a pool, in order. It must be for one of them.
    pub pool: Option<Vec<Key>>,
}

/// One lock of a claim, as a [`ClaimFilter`] sees it.
#[derive(Clone, Copy, Debug)]
pub struct FilteredClaim<'a> {
    /// The canonical key of the lock.
    pub lock: &'a [u8],
    /// The name that the client gave itself.
    pub holder: &'a [u8],
    /// The authenticated user, or empty.
    pub user: &'a [u8],
    /// The fence, if it is a grant.
    pub fence: Option<Fence>,
    /// The item, if it has one.
    pub item: Option<ItemId>,
}

impl<'a> From<&HistoryRecord<'a>> for FilteredClaim<'a> {
    fn from(record: &HistoryRecord<'a>) -> Self {
        Self {
            lock: record.lock,
            holder: record.holder,
            user: record.user,
            fence: record.lock_event().and_then(|event| event.claim.fence()),
            item: record.item(),
        }
    }
}

impl ClaimFilter {
    /// Whether a claim meets all conditions.
    pub fn matches(&self, claim: FilteredClaim<'_>) -> bool {
        self.fence.is_none_or(|fence| claim.fence == Some(fence))
            && self.item.is_none_or(|item| claim.item == Some(item))
            && self
                .user
                .as_ref()
                .is_none_or(|user| is_same_user(claim.user, user))
            && self
                .holder
                .as_ref()
                .is_none_or(|part| contains_in_any_case(claim.holder, part))
            && self
                .limit
                .as_ref()
                .is_none_or(|group| group.counts_claims_for(claim.lock))
            && (self.pool.as_ref()).is_none_or(|pool| {
                pool.binary_search_by_key(&claim.lock, Key::as_bytes)
                    .is_ok()
            })
    }

    /// How often [`Self::matches`] reads the key and the names of a claim at most.
    pub(super) fn pass_count(&self) -> usize {
        let of_limit = self.limit.as_ref().map_or(0, |_| LIMIT_PASSES);
        let of_pool = self.pool.as_ref().map_or(0, |_| POOL_PASSES);
        1 + of_limit + of_pool + self.holder.as_ref().map_or(0, String::len)
    }
}

/// A group has up to this many pairs, each of which is sought in the key.
const LIMIT_PASSES: usize = crate::base::limits::CLAIM_KEYS_MAX;

/// The steps of a binary search in the largest pool.
const POOL_PASSES: usize = 14;

/// Any user may act as `user+other`, so that must not hide what it does.
fn is_same_user(name: &[u8], user: &str) -> bool {
    matches!(name.strip_prefix(user.as_bytes()), Some([] | [b'+', ..]))
}

fn contains_in_any_case(name: &[u8], part: &str) -> bool {
    part.is_empty()
        || name
            .windows(part.len())
            .any(|window| window.eq_ignore_ascii_case(part.as_bytes()))
}
