//! The node's part of a question to the history on disk: what the reader may see, and the claims
//! that have not ended. The files are searched on another thread.

use super::{
    Claim, ClaimFilter, ClaimPeriod as _, FilteredClaim, GrantPage, GrantPeriod, LockWait,
    QueryProgress, QueryReader, Scope, WaitPage, WaitPeriod, selector_term_count,
};
use crate::base::ids::{Fence, Slot, TicketId};
use crate::base::time::TimeOfDay;
use crate::config::OwnedPermittedLocks;
use crate::machine::{LiveHold, LiveWait, ReadBudget};
use crate::protocol::key::{Key, KeyKind, is_limit_counter};
use alloc::collections::BTreeMap;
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
    /// Which of their present claims are wanted, if any.
    pub live: Option<LiveClaimQuery>,
}

/// Selects grants that still hold their locks, or claims that still wait.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct LiveClaimQuery {
    /// Only those that this matches.
    pub filter: ClaimFilter,
    /// Only those that began at these times.
    pub began: RangeInclusive<TimeOfDay>,
    /// Only grants with a higher fence, or only waits with a higher ticket.
    pub after: Claim,
    /// The most claims to return.
    pub limit: usize,
}

/// The claims that a [`LiveClaimQuery`] has selected. It fills one of the pages.
#[derive(Clone, Debug, Default, Eq, PartialEq)]
pub struct LiveClaims {
    /// The grants that still hold their locks.
    pub grants: GrantPage,
    /// The claims that still wait.
    pub waits: WaitPage,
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
    /// The selected claims that go on.
    pub live: LiveClaims,
}

/// How far the search for live grants has come. It visits every selected lock.
#[derive(Debug)]
pub(super) struct LiveGrantSearch {
    page: GrantPage,
    /// The lock at which it continues, and the last of its grants that was visited.
    position: (Vec<u8>, Fence),
}

/// How far the search for live waits has come. It visits the tickets in order until its page is full.
#[derive(Debug)]
pub(super) struct LiveWaitSearch {
    page: WaitPage,
    visited: TicketId,
}

impl LiveClaimQuery {
    fn to_grant_if_selected(&self, key: &[u8], hold: &LiveHold<'_>) -> Option<GrantPeriod> {
        let began = hold.began.filter(|began| self.began.contains(began))?;
        let claim = FilteredClaim {
            lock: key,
            holder: hold.holder,
            user: hold.user,
            fence: Some(hold.fence),
            item: hold.attempt.map(|it| it.item),
        };
        self.filter.matches(claim).then(|| GrantPeriod {
            locks: [(Key::copied(key), hold.mode)].into(),
            holder: Bytes::copy_from_slice(hold.holder),
            user: Bytes::copy_from_slice(hold.user),
            began,
            attempt: hold.attempt,
            ..GrantPeriod::default()
        })
    }
}

impl QueryReader<'_> {
    /// Continues the search for the live claims of a query. A claim that ends meanwhile may be
    /// missed, but then the history has its end.
    pub(crate) fn poll_live_claims(
        self,
        query: &HistoryQuery,
        progress: &mut QueryProgress,
        budget: &mut ReadBudget,
    ) -> Poll<LiveClaims> {
        let mut found = LiveClaims::default();
        let Some(live) = &query.live else {
            return Poll::Ready(found);
        };
        match live.after {
            Claim::Grant(after) => {
                let search = progress.live_grants.get_or_insert_with(|| LiveGrantSearch {
                    page: GrantPage::new(after, live.limit),
                    position: (first_key(&query.of).to_vec(), Fence::default()),
                });
                ready!(self.add_live_grants(&query.of, live, search, budget));
                found.grants = core::mem::take(&mut search.page);
            }
            Claim::Ticket(after) => {
                let search = progress.live_waits.get_or_insert_with(|| LiveWaitSearch {
                    page: WaitPage::new(after, live.limit),
                    visited: after,
                });
                ready!(self.add_live_waits(&query.of, live, search, budget));
                found.waits = core::mem::take(&mut search.page);
            }
        }
        Poll::Ready(found)
    }

    fn add_live_waits(
        self,
        scope: &Scope,
        live: &LiveClaimQuery,
        search: &mut LiveWaitSearch,
        budget: &mut ReadBudget,
    ) -> Poll<()> {
        for id in self.machine.tickets_after(self.zone, search.visited) {
            if !search.page.has_room_for(id, id) {
                break;
            }
            budget.charge_skipped_record();
            if let Some(wait) = self.machine.live_wait(self.zone, id)
                && let Some(period) = self.to_wait_if_selected(scope, live, &wait, budget)
            {
                budget.charge_row(period.text_bytes());
                search.page.add(id, period);
            }
            search.visited = id;
            ready!(budget.yield_if_exhausted());
        }
        Poll::Ready(())
    }

    fn to_wait_if_selected(
        self,
        scope: &Scope,
        live: &LiveClaimQuery,
        wait: &LiveWait<'_>,
        budget: &mut ReadBudget,
    ) -> Option<WaitPeriod> {
        let mut locks = BTreeMap::new();
        for &(lock, mode) in &wait.locks {
            budget.charge_skipped_record();
            budget.charge_byte_scans(lock, term_count(scope) + live.filter.pass_count());
            let claim = FilteredClaim {
                lock,
                holder: wait.holder,
                user: wait.user,
                fence: None,
                item: None,
            };
            if live.began.contains(&wait.began)
                && KeyKind::of(lock) != KeyKind::Workers
                && scope.contains(lock)
                && live.filter.matches(claim)
                && self.is_lock_visible(lock, budget)
            {
                locks.insert(Key::copied(lock), LockWait { mode, end: None });
            }
        }
        (!locks.is_empty()).then(|| WaitPeriod {
            locks,
            holder: Bytes::copy_from_slice(wait.holder),
            user: Bytes::copy_from_slice(wait.user),
            began: wait.began,
        })
    }

    fn add_live_grants(
        self,
        scope: &Scope,
        live: &LiveClaimQuery,
        search: &mut LiveGrantSearch,
        budget: &mut ReadBudget,
    ) -> Poll<()> {
        let first = first_key(scope);
        let (from, mut last) = search.position.clone();
        let is_single = matches!(scope, Scope::Lock(_));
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
            budget.charge_byte_scans(key, 1 + term_count(scope));
            if scope.contains(key) && !is_limit_counter(key) && self.is_lock_visible(key, budget) {
                ready!(self.add_holders(key, last, live, search, budget));
            }
        }
        Poll::Ready(())
    }

    /// Adds the selected holders of a lock that follow the grant `last`.
    fn add_holders(
        self,
        key: &[u8],
        last: Fence,
        live: &LiveClaimQuery,
        search: &mut LiveGrantSearch,
        budget: &mut ReadBudget,
    ) -> Poll<()> {
        for hold in self.machine.live_holds_after((self.zone, key), last) {
            budget.charge_skipped_record();
            budget.charge_byte_scans(key, live.filter.pass_count());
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

fn first_key(scope: &Scope) -> &[u8] {
    match scope {
        Scope::Lock(key) => key.as_bytes(),
        Scope::Locks { prefix, .. } => prefix,
    }
}

fn term_count(scope: &Scope) -> usize {
    match scope {
        Scope::Lock(_) => 0,
        Scope::Locks { selector, .. } => selector_term_count(selector.as_ref()),
    }
}
