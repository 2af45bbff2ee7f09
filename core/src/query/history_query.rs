//! The node's part of a question to the history on disk: what the reader may see, and the claims
//! that have not ended. The files are searched on another thread.

use super::{
    ClaimFilter, ClaimPeriod as _, ClosureId, ClosurePage, ClosurePeriod, FilteredClaim, GrantPage,
    GrantPeriod, LockWait, QueryProgress, QueryReader, Scope, WaitPage, WaitPeriod,
    selector_term_count, selects_closure,
};
use crate::base::ids::{Fence, Slot, TicketId};
use crate::base::time::TimeOfDay;
use crate::config::OwnedPermittedLocks;
use crate::machine::{LiveHold, LiveWait, ReadBudget};
use crate::protocol::history_record::HistoryRecord;
use crate::protocol::key::{Key, KeyKind, is_limit_counter};
use alloc::boxed::Box;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use bytes::Bytes;
use core::ops::Bound::Included;
use core::ops::RangeInclusive;
use core::task::{Poll, ready};

/// The most holds that statistics get. The search ends there.
const LIVE_HOLDS_MAX: usize = if cfg!(test) { 64 } else { 1 << 16 };

/// Prepares a search of the history on disk.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct HistoryQuery {
    /// The locks whose history is read.
    pub of: Scope,
    /// Which of their present claims are wanted, if any.
    pub live: Option<LiveClaimQuery>,
}

/// Selects grants, waits or closures that have not ended.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct LiveClaimQuery {
    /// Only those that this matches.
    pub filter: ClaimFilter,
    /// Only those that began at these times.
    pub began: RangeInclusive<TimeOfDay>,
    /// Which of them.
    pub part: LivePart,
    /// The most claims to return.
    pub limit: usize,
}

/// The part of [`LiveClaims`] that a query fills.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum LivePart {
    /// The grants with a higher fence.
    Grants(Fence),
    /// The waits with a higher ticket.
    Waits(TicketId),
    /// The closures after this one.
    Closures(ClosureId),
    /// The first waits and closures, the holds and the refusals.
    Statistics,
}

/// What a [`LiveClaimQuery`] has selected.
#[derive(Clone, Debug, Default, Eq, PartialEq)]
pub struct LiveClaims {
    /// The grants that still hold their locks.
    pub grants: GrantPage,
    /// The claims that still wait.
    pub waits: WaitPage,
    /// The closures that still last.
    pub closures: ClosurePage,
    /// The fence and the start of a grant, for each lock that it still holds.
    pub holds: Vec<(Fence, TimeOfDay)>,
    /// The encoded records of all refusals that the history has not got. They have the next slot.
    pub refusals: Vec<u8>,
}

impl LiveClaims {
    /// Whether there was no room for some waits, closures or holds.
    pub fn is_partial(&self) -> bool {
        self.waits.next_cursor().is_some()
            || self.closures.next_cursor().is_some()
            || self.holds.len() >= LIVE_HOLDS_MAX
    }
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

/// How far a search has come. It visits the tickets in order until its page is full, and every selected lock.
#[derive(Debug, Default)]
pub(super) struct LiveClaimSearch {
    found: LiveClaims,
    /// The last ticket that was visited.
    ticket: TicketId,
    /// The lock at which it continues.
    lock: Vec<u8>,
    /// The last grant of that lock that was visited.
    fence: Fence,
    /// The highest one.
    counted_through: Fence,
    has_visited_locks: bool,
    /// The key of the last tainted prefix that was visited.
    prefix: Vec<u8>,
}

impl LiveClaimSearch {
    fn new(scope: &Scope, live: &LiveClaimQuery) -> Self {
        let mut search = Self {
            lock: first_key(scope).to_vec(),
            ..Self::default()
        };
        match live.part {
            LivePart::Grants(after) => search.found.grants = GrantPage::new(after, live.limit),
            LivePart::Closures(after) => {
                search.found.closures = ClosurePage::new(after, live.limit)
            }
            LivePart::Waits(after) => {
                search.found.waits = WaitPage::new(after, live.limit);
                search.ticket = after;
            }
            LivePart::Statistics => {}
        }
        search
    }
}

impl LiveClaimQuery {
    const fn wants_closures(&self) -> bool {
        matches!(self.part, LivePart::Closures(_) | LivePart::Statistics)
    }

    fn add_hold_if_selected(
        &self,
        key: &[u8],
        hold: &LiveHold<'_>,
        found: &mut LiveClaims,
        budget: &mut ReadBudget,
    ) {
        let claim = FilteredClaim {
            lock: key,
            holder: hold.holder,
            user: hold.user,
            fence: Some(hold.fence),
            item: hold.attempt.map(|attempt| attempt.item),
        };
        let is_selected = |began: &_| self.began.contains(began) && self.filter.matches(claim);
        let Some(began) = hold.began.filter(is_selected) else {
            return;
        };
        if self.part == LivePart::Statistics && found.holds.len() < LIVE_HOLDS_MAX {
            found.holds.push((hold.fence, began));
        } else if matches!(self.part, LivePart::Grants(_))
            && found.grants.has_room_for(hold.fence, hold.fence)
        {
            budget.charge_row(key.len() + hold.holder.len());
            let grant = GrantPeriod {
                locks: [(Key::copied(key), hold.mode)].into(),
                holder: Bytes::copy_from_slice(hold.holder),
                user: Bytes::copy_from_slice(hold.user),
                owner: Bytes::copy_from_slice(hold.owner),
                began,
                attempt: hold.attempt,
                ..GrantPeriod::default()
            };
            found.grants.add(hold.fence, grant);
        }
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
        let Some(live) = &query.live else {
            return Poll::Ready(LiveClaims::default());
        };
        let scope = &query.of;
        let search = (progress.live_claims)
            .get_or_insert_with(|| Box::new(LiveClaimSearch::new(scope, live)));
        if !matches!(live.part, LivePart::Waits(_)) && !search.has_visited_locks {
            ready!(self.visit_locks(scope, live, search, budget));
            search.has_visited_locks = true;
        }
        if live.wants_closures() {
            ready!(self.visit_tainted_prefixes(scope, live, search, budget));
        }
        if matches!(live.part, LivePart::Waits(_) | LivePart::Statistics) {
            ready!(self.add_live_waits(scope, live, search, budget));
        }
        if live.part == LivePart::Statistics {
            for record in self.machine.unrecorded_refusals(self.zone) {
                record.append_to(&mut search.found.refusals);
            }
            budget.charge_row(search.found.refusals.len());
        }
        Poll::Ready(core::mem::take(&mut search.found))
    }

    fn visit_tainted_prefixes(
        self,
        scope: &Scope,
        live: &LiveClaimQuery,
        search: &mut LiveClaimSearch,
        budget: &mut ReadBudget,
    ) -> Poll<()> {
        for key in self.machine.tainted_prefix_keys(self.zone) {
            if *key > *search.prefix {
                self.machine.visit_taint_closures(self.zone, key, |record| {
                    self.add_closure_if_selected(scope, live, &record, search, budget);
                });
                search.prefix = key.to_vec();
                ready!(budget.yield_if_exhausted());
            }
        }
        Poll::Ready(())
    }

    fn add_closure_if_selected(
        self,
        scope: &Scope,
        live: &LiveClaimQuery,
        record: &HistoryRecord<'_>,
        search: &mut LiveClaimSearch,
        budget: &mut ReadBudget,
    ) {
        budget.charge_row(record.lock.len());
        budget.charge_byte_scans(record.reason, record.reason.len() / 4);
        let passes = term_count(scope) + live.filter.pass_count() + self.visible.pattern_count();
        budget.charge_byte_scans(record.lock, passes);
        if selects_closure(
            scope,
            &live.filter,
            |key| self.visible.is_affected_by(key),
            record,
        ) && let Some(period) = ClosurePeriod::from_record(record, None)
            && live.began.contains(&period.closure.began)
        {
            search.found.closures.add(period.id(), period);
        }
    }

    fn add_live_waits(
        self,
        scope: &Scope,
        live: &LiveClaimQuery,
        search: &mut LiveClaimSearch,
        budget: &mut ReadBudget,
    ) -> Poll<()> {
        for id in self.machine.tickets_after(self.zone, search.ticket) {
            if !search.found.waits.has_room_for(id, id) {
                break;
            }
            budget.charge_skipped_record();
            if let Some(wait) = self.machine.live_wait(self.zone, id)
                && let Some(period) = self.to_wait_if_selected(scope, live, &wait, budget)
            {
                budget.charge_row(period.text_bytes());
                search.found.waits.add(id, period);
            }
            search.ticket = id;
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
                if !wait.pool.is_empty() {
                    break;
                }
            }
        }
        (!locks.is_empty()).then(|| WaitPeriod {
            locks,
            holder: Bytes::copy_from_slice(wait.holder),
            user: Bytes::copy_from_slice(wait.user),
            owner: Bytes::copy_from_slice(wait.owner),
            pool: Bytes::copy_from_slice(wait.pool),
            began: wait.began,
        })
    }

    fn visit_locks(
        self,
        scope: &Scope,
        live: &LiveClaimQuery,
        search: &mut LiveClaimSearch,
        budget: &mut ReadBudget,
    ) -> Poll<()> {
        let first = first_key(scope);
        let from = search.lock.clone();
        let is_single = matches!(scope, Scope::Lock(_));
        let locks = self
            .machine
            .stored_locks_from(self.zone, Included(&from), None);
        let keys = locks.map(|lock| lock.key());
        for key in keys.take_while(|key| *key == first || !is_single && key.starts_with(first)) {
            if search.found.holds.len() >= LIVE_HOLDS_MAX {
                break;
            }
            if *key != *from {
                search.fence = Fence::default();
                search.counted_through = Fence::default();
                if budget.yield_if_exhausted().is_pending() {
                    search.lock = key.to_vec();
                    return Poll::Pending;
                }
            }
            budget.charge_skipped_record();
            budget.charge_byte_scans(key, 1 + term_count(scope));
            if scope.contains(key) && !is_limit_counter(key) && self.is_lock_visible(key, budget) {
                ready!(self.visit_lock(key, scope, live, search, budget));
            }
        }
        Poll::Ready(())
    }

    /// Adds the selected holders and closures of a lock.
    fn visit_lock(
        self,
        key: &[u8],
        scope: &Scope,
        live: &LiveClaimQuery,
        search: &mut LiveClaimSearch,
        budget: &mut ReadBudget,
    ) -> Poll<()> {
        for hold in self.machine.live_holds_after(self.zone, key, search.fence) {
            budget.charge_skipped_record();
            budget.charge_byte_scans(key, live.filter.pass_count());
            // If the last grant has ended, the visit begins again.
            if hold.fence > search.counted_through {
                live.add_hold_if_selected(key, &hold, &mut search.found, budget);
                search.counted_through = hold.fence;
            }
            if let Some(record) = hold.closure.filter(|_| live.wants_closures()) {
                self.add_closure_if_selected(scope, live, &record, search, budget);
            }
            if budget.yield_if_exhausted().is_pending() {
                search.lock = key.to_vec();
                search.fence = hold.fence;
                return Poll::Pending;
            }
        }
        if live.wants_closures() {
            self.machine.visit_taint_closures(self.zone, key, |record| {
                self.add_closure_if_selected(scope, live, &record, search, budget);
            });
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
