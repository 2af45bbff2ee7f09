//! Reads of the lock state.

use crate::base::ids::{Fence, ZoneId};
use crate::base::lock_name_pairs::is_prefix_key_under;
use crate::base::time::ClusterTime;
use crate::config::PermittedLocks;
pub use crate::machine::limit::LimitView;
pub use crate::machine::work_queue::{ItemFailure, ItemState, ItemView, QueueView};
pub use crate::machine::{
    BlockedView, BlockerView, Claimant, DetailedEventPage, DryRun, EventPage, HeldBy, HolderView,
    LockEvent, LockView, MetadataView, PositionView, PrefixUsage, RequestState, SessionView,
    SetAsideReason, TaintedPrefix, Verdict, WaiterNames, WaiterView, WaitingView, ZoneUsage,
};
use crate::machine::{Machine, ReadBudget};
pub use crate::protocol::history_record::Claim;
use crate::protocol::key::{Key, has_reserved_pairs};
pub use crate::protocol::limit_group_pattern::Group;
pub use crate::protocol::lock_event::{EventId, LockEventKind};
use crate::protocol::pool::Pool;
pub use crate::protocol::selector::{Selector, SelectorError};
use crate::protocol::tags::Tags;
pub use crate::protocol::worker_request::ChannelOrder;
use alloc::vec::Vec;
use bytes::Bytes;
pub use claim_filter::{ClaimFilter, FilteredClaim};
pub use claim_page::{
    ClaimEnd, ClaimPage, ClaimPeriod, GrantPage, GrantPeriod, LockWait, WaitPage, WaitPeriod,
};
pub use closure_page::{ClosureId, ClosurePage, ClosurePeriod, selects_closure};
pub use event_query::{EventQuery, Scope, list_lock_events};
pub use history_query::{HistoryAccess, HistoryQuery, LiveClaimQuery, LiveClaims, LivePart};
pub(crate) use incremental_reader::{QueryProgress, QueryReader};
pub use limits_and_queues::{
    ItemQuery, LimitQuery, Paging, RowPage, list_limits, list_queue_items,
};
pub use lock_search::LockSearch;
pub(crate) use lock_view::lock_text_bytes;
pub use pool_search::PoolSearch;
pub use session_contents::SessionContents;
pub use session_list::SessionQuery;
pub use sort_order::Order;
pub use waiting_claim_list::TicketQuery;

mod claim_filter;
mod claim_page;
mod closure_page;
mod event_query;
mod history_query;
mod incremental_reader;
mod limits_and_queues;
mod lock_list;
mod lock_search;
mod lock_view;
mod page_search;
mod pool_search;
mod row_source;
mod session_contents;
mod session_list;
mod sort_order;
mod waiting_claim_list;

/// The size of its texts after which a page ends.
const PAGE_BYTES: usize = 512 * 1024;
/// The approximate size of the other data of a holder or waiter.
const ROW_BYTES: usize = 64;

/// A page of a list of locks.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct Page {
    /// The locks, in the order of the list.
    pub locks: Vec<LockView>,
    /// Whether more locks follow.
    pub more: bool,
}

/// The state of one lock, held or free. `now` is the leader's agreed time when the question was
/// asked. Remaining times are counted from it instead of the last entry.
pub fn inspect_lock(machine: &Machine, zone: ZoneId, key: &Key, now: ClusterTime) -> LockView {
    machine.lock_view(zone, key, now)
}

/// Whether the grant with this fence holds the lock. `key` is any of the grant's keys, and `now`
/// the leader's agreed time as in [`inspect_lock`].
pub fn verify_fence(
    machine: &Machine,
    zone: ZoneId,
    key: &Key,
    fence: Fence,
    now: ClusterTime,
) -> Verdict {
    machine.verify_grant(zone, key, fence, now)
}

/// Selects the locks of a list, their order and the page.
#[derive(Clone, Debug, Default, Eq, PartialEq)]
pub struct Listing {
    /// Only keys whose canonical bytes begin with this.
    pub prefix: Bytes,
    /// Only keys that this selector matches.
    pub selector: Option<Selector>,
    /// Only locks whose labels this selector matches.
    pub labels: Option<Selector>,
    /// Only locks whose taints these tolerate, which are the locks that such a claim may get.
    pub tolerates: Option<Tags>,
    /// The order of the list.
    pub order: Order,
    /// Only keys after this one, in that order. [`Listing::go_on_behind`] sets it.
    pub after: Option<Key>,
    /// The most locks on the page.
    pub limit: usize,
}

/// Lists the locks of a zone that are held, waited for or written on and that `listing` selects, at
/// most its limit and `PAGE_MAX`.
///
/// Each page continues after the last key of the one before. A lock that exists all the time is
/// neither skipped nor repeated. If the queues determine the order, this holds for each lock whose
/// own queue did not change.
pub fn list_locks(machine: &Machine, zone: ZoneId, listing: &Listing, now: ClusterTime) -> Page {
    let visible = PermittedLocks::ALL;
    let reader = QueryReader::new(machine, zone, &visible, now);
    QueryProgress::run_to_completion(|progress, budget| {
        reader.poll_lock_list(listing, None, progress, budget)
    })
}

/// How often a selector reads a key at most, if there is one.
fn selector_term_count(selector: Option<&Selector>) -> usize {
    selector.map_or(0, Selector::term_count)
}

/// Whether a condition on labels selects only locks that have some.
fn selects_only_devices(labels: Option<&Selector>) -> bool {
    labels.is_some_and(Pool::needs_labels)
}

/// Whether a key begins with `prefix`, and the selector matches it if there is one. A key with
/// reserved pairs needs a selector that names such a pair: clients of the first release could not
/// read a list with it.
fn matches_prefix_and_selector(key: &[u8], prefix: &[u8], selector: Option<&Selector>) -> bool {
    (key.starts_with(prefix) || is_prefix_key_under(key, prefix))
        && selector.is_none_or(|selector| selector.matches(key))
        && (!has_reserved_pairs(key) || selector.is_some_and(Selector::has_reserved_name))
}

/// A selector that matches the same keys as `selector`, and with which lists also have the locks of
/// limits and work queues. A selector without room for another term is returned as it is.
pub fn selector_including_reserved(selector: Option<&Selector>) -> Option<Selector> {
    // The second term names a reserved pair, but matches no claim: the name of a limit is text.
    let wider = match selector {
        Some(selector) => alloc::format!("{selector} or _limit:u8"),
        None => "_pairs >= 0 or _limit:u8".into(),
    };
    Selector::parse(&wider).ok().or_else(|| selector.cloned())
}

/// As many items as one page takes, and whether more follow.
fn take_page<T>(
    limit: usize,
    all: impl Iterator<Item = T>,
    len_of: fn(&T) -> usize,
    budget: &mut ReadBudget,
) -> (Vec<T>, bool) {
    take_page_within_bytes(PAGE_BYTES, limit, all, len_of, budget)
}

/// Like [`take_page`], but ends the page when its texts are longer than `bytes`.
fn take_page_within_bytes<T>(
    bytes: usize,
    limit: usize,
    mut all: impl Iterator<Item = T>,
    len_of: fn(&T) -> usize,
    budget: &mut ReadBudget,
) -> (Vec<T>, bool) {
    let mut page = Vec::new();
    let mut len = 0;
    while page.len() < limit && len <= bytes {
        let Some(one) = all.next() else {
            return (page, false);
        };
        let own = len_of(&one);
        budget.charge_row(own);
        len += own;
        page.push(one);
    }
    (page, all.next().is_some())
}

impl Listing {
    /// Selects the page after the lock `last`, whose queue had the length `waiting` when it was
    /// listed. It may have another length by then.
    pub fn go_on_behind(&mut self, last: Key, waiting: u64) {
        self.order = self.order.with_cursor_queue_len(waiting);
        self.after = Some(last);
    }
}

#[cfg(test)]
mod tests;
