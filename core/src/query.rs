//! Reads of the lock state.

use crate::config::Reach;
use crate::ids::{Fence, ZoneId};
use crate::limits::PAGE_MAX;
use crate::machine::key::{Key, is_reserved};
pub use crate::machine::limit::{Group, LimitView};
pub use crate::machine::selector::{Selector, SelectorError};
use crate::machine::tags::Tags;
pub use crate::machine::work_queue::{ChannelOrder, ItemState, ItemView, QueueView};
pub use crate::machine::{
    BlockedView, BlockerView, CardView, Claim, DryRun, EventId, EventPage, HolderView, LockView,
    PlaceView, SessionView, Transition, Verdict, WaiterView, WaitingView, What,
};
use crate::machine::{Machine, StoredLock};
use crate::time::ClusterTime;
use alloc::collections::BinaryHeap;
use alloc::vec::Vec;
use bytes::Bytes;
use core::cmp::Ordering;
pub use event_query::{EventQuery, Scope, event_page};
pub use order::Order;
pub use session_query::{
    SessionContents, SessionPage, SessionQuery, TicketPage, TicketQuery, session_contents,
    sessions, waiting,
};
pub use work::{ItemQuery, LimitQuery, Paging, RowPage, items, limits, queues};

mod event_query;
mod order;
mod session_query;
mod work;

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
pub fn inspect(machine: &Machine, zone: ZoneId, key: &Key, now: ClusterTime) -> LockView {
    machine.lock_view(zone, key, now)
}

/// Whether the grant with this fence holds the lock. `key` is any of the grant's keys, and `now`
/// the leader's agreed time as in [`inspect`].
pub fn verify(
    machine: &Machine,
    zone: ZoneId,
    key: &Key,
    fence: Fence,
    now: ClusterTime,
) -> Verdict {
    machine.verdict(zone, key, fence, now)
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
///
/// The function walks all locks, or only those with data on them if labels are selected, and needs
/// memory for one page. An ordered index would cost every lock about 12 bytes and every change a
/// search, for a question that only people ask.
pub fn list(machine: &Machine, zone: ZoneId, listing: &Listing, now: ClusterTime) -> Page {
    list_seen(machine, zone, listing, &Reach::ALL, now)
}

/// Like [`list`], for a reader who may see only the locks in `sight`.
pub fn list_seen(
    machine: &Machine,
    zone: ZoneId,
    listing: &Listing,
    sight: &Reach<'_>,
    now: ClusterTime,
) -> Page {
    let limit = listing.limit.clamp(1, PAGE_MAX);
    let has_labels = |labels: &Selector| !labels.matches(&[]);
    let after = listing.after.as_ref().map(|after| Ranked {
        order: &listing.order,
        waiting: match listing.order.seen() {
            Some(seen) => seen,
            None if sight.has(after.as_bytes()) => machine.waiting_for(zone, after.as_bytes()),
            None => 0, // where a page ends must not tell how many wait for a lock that the reader may not see
        },
        key: after.as_bytes(),
    });
    let first = if listing.labels.as_ref().is_some_and(has_labels) {
        let written = machine.written(zone).filter(|lock| sight.has(lock.key()));
        first_of(written, listing, after.as_ref(), limit)
    } else {
        let stored = machine.stored(zone).filter(|lock| sight.has(lock.key()));
        first_of(stored, listing, after.as_ref(), limit)
    };
    let view = |ranked: &Ranked<'_>| machine.lock_view(zone, &Key::copied(ranked.key), now);
    let (locks, more) = page(limit, first.iter().map(view), len_of_lock);
    Page { locks, more }
}

/// The first locks that `listing` selects, in its order, and one more.
fn first_of<'a>(
    all: impl Iterator<Item = StoredLock<'a>>,
    listing: &'a Listing,
    after: Option<&Ranked<'a>>,
    limit: usize,
) -> Vec<Ranked<'a>> {
    let order = &listing.order;
    // The greatest is on top, and is removed when a smaller one arrives.
    let mut first = BinaryHeap::with_capacity(limit + 2);
    for lock in all {
        let key = lock.key();
        let waiting = match order.is_by_queue_length() {
            true => lock.waiting(),
            false => 0,
        };
        let ranked = Ranked {
            order,
            waiting,
            key,
        };
        let is_after = after.is_none_or(|after| ranked > *after);
        let has_room = first.len() <= limit || first.peek().is_some_and(|last| ranked < *last);
        if is_after && has_room && listing.finds(&lock) && lock.is_known() {
            first.push(ranked);
            if first.len() > limit + 1 {
                first.pop();
            }
        }
    }
    first.into_sorted_vec()
}

/// Whether a key begins with `prefix`, and the selector matches it if there is one. A key with
/// reserved pairs needs a selector that names such a pair: clients of the first release could not
/// read a list with it.
fn is_selected(key: &[u8], prefix: &[u8], selector: Option<&Selector>) -> bool {
    key.starts_with(prefix)
        && selector.is_none_or(|selector| selector.matches(key))
        && (!is_reserved(key) || selector.is_some_and(Selector::names_reserved))
}

/// The size of a lock's texts, with its holders and waiters.
fn len_of_lock(view: &LockView) -> usize {
    let holders = view.holders.iter().map(|holder| {
        let others = holder.others.iter().map(|key| key.as_bytes().len());
        holder.holder.len() + others.sum::<usize>()
    });
    let waiters = view.waiters.iter().map(|waiter| waiter.holder.len());
    let people = holders.chain(waiters).map(|name| name + ROW_BYTES);
    let card = view.card.as_ref().map_or(0, |card| {
        card.value.len() + card.labels.as_bytes().len() + card.taints.as_bytes().len()
    });
    view.key.as_bytes().len() + card + people.sum::<usize>()
}

/// As many items as one page takes, and whether more follow.
fn page<T>(limit: usize, all: impl Iterator<Item = T>, len_of: fn(&T) -> usize) -> (Vec<T>, bool) {
    page_within(PAGE_BYTES, limit, all, len_of)
}

/// Like [`page`], but ends the page when its texts are longer than `bytes`.
fn page_within<T>(
    bytes: usize,
    limit: usize,
    mut all: impl Iterator<Item = T>,
    len_of: fn(&T) -> usize,
) -> (Vec<T>, bool) {
    let (mut page, mut len) = (Vec::new(), 0);
    while page.len() < limit && len <= bytes {
        let Some(one) = all.next() else {
            return (page, false);
        };
        len += len_of(&one);
        page.push(one);
    }
    (page, all.next().is_some())
}

/// A key, with its rank in the order of a list.
struct Ranked<'a> {
    order: &'a Order,
    /// The length of the lock's queue. Only used if the order depends on it.
    waiting: u32,
    key: &'a [u8],
}

impl Ord for Ranked<'_> {
    fn cmp(&self, other: &Self) -> Ordering {
        let by_length = match self.order.is_by_queue_length() {
            true => other.waiting.cmp(&self.waiting),
            false => Ordering::Equal,
        };
        by_length.then_with(|| self.order.compare(self.key, other.key))
    }
}

impl PartialOrd for Ranked<'_> {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for Ranked<'_> {
    fn eq(&self, other: &Self) -> bool {
        self.cmp(other).is_eq()
    }
}

impl Eq for Ranked<'_> {}

impl Listing {
    /// Selects the page after the lock `last`, whose queue had the length `waiting` when it was
    /// listed. It may have another length by then.
    pub fn go_on_behind(&mut self, last: Key, waiting: u64) {
        self.order = self.order.behind(waiting);
        self.after = Some(last);
    }

    fn finds(&self, lock: &StoredLock<'_>) -> bool {
        let (labels, tolerates) = (self.labels.as_ref(), self.tolerates.as_ref());
        is_selected(lock.key(), &self.prefix, self.selector.as_ref())
            && labels.is_none_or(|labels| labels.matches(lock.labels()))
            && tolerates.is_none_or(|tolerates| tolerates.tolerate(lock.taints()))
    }
}

#[cfg(test)]
mod tests;
