//! The node's part of a question to the history on disk: what the reader may see, and the grants
//! that have not ended. The files are searched on another thread.

use super::{GrantPage, GrantPeriod, QueryProgress, QueryReader, Scope, selector_term_count};
use crate::base::ids::{Fence, Slot};
use crate::base::time::TimeOfDay;
use crate::config::OwnedPermittedLocks;
use crate::machine::{LiveHold, ReadBudget};
use crate::protocol::key::{Key, is_limit_counter};
use alloc::string::String;
use alloc::vec::Vec;
use bytes::Bytes;
use core::ops::Bound::Included;
use core::ops::RangeInclusive;
use core::task::{Poll, ready};

/// Prepares a search of the history on disk.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct HistoryQuery {
    /// The locks whose history is read.
    pub of: Scope,
    /// Which of their present holders are wanted, if any.
    pub live: Option<LiveGrantQuery>,
}

/// Selects grants that still hold their locks.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct LiveGrantQuery {
    /// Only those of this user.
    pub user: Option<String>,
    /// Only those that began at or before this time.
    pub began_by: TimeOfDay,
    /// Only those with a higher fence.
    pub after: Fence,
    /// The most grants to return.
    pub limit: usize,
}

/// The answer to a [`HistoryQuery`]. The host gets the records up to its slot first.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct HistoryAccess {
    /// The last entry that the answer must include.
    pub slot: Slot,
    /// The time of day of that entry. `None` until a leader has logged it.
    pub time: Option<TimeOfDay>,
    /// The times whose holders may be wrong, because the clock was set back.
    pub unreliable: Vec<RangeInclusive<TimeOfDay>>,
    /// The locks that the reader may see.
    pub visible: OwnedPermittedLocks,
    /// Whether the reader may see the configuration.
    pub may_read_config: bool,
    /// The selected grants that still hold their locks.
    pub live: GrantPage,
}

/// How far the search for live grants has come. It visits every selected lock.
#[derive(Debug)]
pub(super) struct LiveGrantSearch {
    page: GrantPage,
    /// The lock at which it continues, and the last of its grants that was visited.
    position: (Vec<u8>, Fence),
}

impl LiveGrantQuery {
    fn to_grant_if_selected(&self, key: &[u8], hold: &LiveHold<'_>) -> Option<GrantPeriod> {
        let began = hold.began.filter(|began| *began <= self.began_by)?;
        let is_user = |user: &String| user.as_bytes() == hold.user;
        self.user.as_ref().is_none_or(is_user).then(|| GrantPeriod {
            locks: [(Key::copied(key), hold.mode)].into(),
            holder: Bytes::copy_from_slice(hold.holder),
            user: Bytes::copy_from_slice(hold.user),
            began,
            ..GrantPeriod::default()
        })
    }
}

impl QueryReader<'_> {
    /// Continues the search for the live grants of a query. A grant that ends meanwhile may be
    /// missed, but then the history has its end.
    pub(crate) fn poll_live_grants(
        self,
        query: &HistoryQuery,
        progress: &mut QueryProgress,
        budget: &mut ReadBudget,
    ) -> Poll<GrantPage> {
        let Some(live) = &query.live else {
            return Poll::Ready(GrantPage::default());
        };
        let (first, terms) = match &query.of {
            Scope::Lock(key) => (key.as_bytes(), 0),
            Scope::Locks { prefix, selector } => {
                (&**prefix, selector_term_count(selector.as_ref()))
            }
        };
        let search = progress.live_grants.get_or_insert_with(|| LiveGrantSearch {
            page: GrantPage::new(live.after, live.limit),
            position: (first.to_vec(), Fence::default()),
        });
        let (from, mut last) = search.position.clone();
        let is_single = matches!(query.of, Scope::Lock(_));
        let locks = self
            .machine
            .stored_locks_from(self.zone, Included(&from), false);
        let keys = locks.map(|lock| lock.key());
        for key in keys.take_while(|key| *key == first || !is_single && key.starts_with(first)) {
            if *key != *from {
                last = Fence::default();
                if budget.yield_if_exhausted().is_pending() {
                    search.position = (key.to_vec(), last);
                    return Poll::Pending;
                }
            }
            budget.charge_skipped_record();
            budget.charge_byte_scans(key, 1 + terms);
            if query.of.contains(key) && !is_limit_counter(key) && self.is_lock_visible(key, budget)
            {
                ready!(self.add_holders((key, last), live, search, budget));
            }
        }
        Poll::Ready(core::mem::take(&mut search.page))
    }

    /// Adds the selected holders of a lock that follow the grant `last`.
    fn add_holders(
        self,
        (key, last): (&[u8], Fence),
        live: &LiveGrantQuery,
        search: &mut LiveGrantSearch,
        budget: &mut ReadBudget,
    ) -> Poll<()> {
        for hold in self.machine.live_holds_after((self.zone, key), last) {
            budget.charge_skipped_record();
            if search.page.has_room_for(hold.fence, hold.fence)
                && let Some(grant) = live.to_grant_if_selected(key, &hold)
            {
                budget.charge_row(key.len() + hold.holder.len());
                search.page.add(hold.fence, grant);
            }
            if budget.yield_if_exhausted().is_pending() {
                search.position = (key.to_vec(), hold.fence);
                return Poll::Pending;
            }
        }
        Poll::Ready(())
    }
}
