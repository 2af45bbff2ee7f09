//! Lists locks.

use super::lock_view::{bare_lock_view, lock_text_bytes};
use super::row_source::{PageRequest, RowSource, SortKey};
use super::{
    Listing, LockSearch, LockView, Page, QueryProgress, QueryReader, matches_prefix_and_selector,
    selector_term_count, selects_only_devices,
};
use crate::base::hash::hash64_seeded;
use crate::base::ids::Fence;
use crate::base::limits::{HOLDERS_SHOWN_MAX, PAGE_MAX};
use crate::machine::{Devices, HeldBy, HolderSearches, ReadBudget, StoredLock};
use crate::protocol::key::Key;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::ops::Bound::{Excluded, Included};
use core::task::{Poll, ready};

impl QueryReader<'_> {
    /// Continues [`list`](super::list), for the locks that the reader may see.
    pub(crate) fn poll_lock_list(
        self,
        listing: &Listing,
        search: Option<&LockSearch>,
        progress: &mut QueryProgress,
        budget: &mut ReadBudget,
    ) -> Poll<Page> {
        let mut list = LockRows {
            reader: self,
            listing,
            search,
            holders: &mut progress.holders,
            sought: &mut progress.sought,
        };
        let page = progress.by_key.resume(&mut list, budget);
        page.map(|page| Page {
            locks: page.rows,
            more: page.more,
        })
    }

    /// The answer to `Query::Holder`.
    pub(crate) fn find_holder(self, fence: Fence, budget: &mut ReadBudget) -> Page {
        let is_visible = |key: &Key| self.is_lock_visible(key.as_bytes(), budget);
        let key = self
            .machine
            .find_lock_of_grant(self.zone, fence, is_visible);
        let view = key.and_then(|key| {
            let held = self
                .machine
                .verify_grant(self.zone, &key, fence, self.now)
                .held?;
            let holders = alloc::vec![held];
            Some(LockView {
                holders,
                ..bare_lock_view(key)
            })
        });
        budget.charge_row(view.as_ref().map_or(0, lock_text_bytes));
        Page {
            locks: Vec::from_iter(view),
            more: false,
        }
    }
}

struct LockRows<'a> {
    reader: QueryReader<'a>,
    listing: &'a Listing,
    search: Option<&'a LockSearch>,
    holders: &'a mut HolderSearches,
    sought: &'a mut BTreeMap<Vec<u8>, Fence>,
}

impl<'a> LockRows<'a> {
    fn wanted_holder(&self) -> Option<&'a HeldBy> {
        Some(self.search?.held_by()).filter(|wanted| **wanted != HeldBy::default())
    }

    fn has_wanted_holder(&mut self, lock: &StoredLock<'_>, budget: &mut ReadBudget) -> Poll<bool> {
        let Some(wanted) = self.wanted_holder() else {
            return Poll::Ready(true);
        };
        let QueryReader { machine, zone, .. } = self.reader;
        let mut last = self.sought.remove(lock.key()).unwrap_or_default();
        let found = machine.seek_holder(zone, lock.key(), wanted, &mut last, budget);
        if found.is_pending() || found == Poll::Ready(true) && lock.is_shared() {
            self.sought.insert(lock.key().to_vec(), last);
        }
        found
    }

    /// The length of a lock's queue, if the order depends on it.
    fn queue_len(&self, lock: &StoredLock<'_>) -> u32 {
        match self.listing.order.is_by_queue_length() {
            true => lock.waiter_count(),
            false => 0,
        }
    }

    fn has_metadata_filter(&self) -> bool {
        self.listing.labels.is_some() || self.listing.tolerates.is_some()
    }

    fn start_sort_key(&self) -> Option<SortKey> {
        let reader = self.reader;
        let order = &self.listing.order;
        let after = self.listing.after.as_ref()?.as_bytes();
        let waiting = match order.cursor_queue_len() {
            Some(seen) => seen,
            None if reader.visible.contains(after) => {
                reader.machine.waiter_count(reader.zone, after)
            }
            None => 0, // where a page ends must not tell how many wait for a lock that the reader may not see
        };
        let mut sort_key = SortKey::new();
        order.write_sort_key(after, waiting, &mut sort_key);
        Some(sort_key)
    }
}

impl<'a> RowSource for LockRows<'a> {
    type Name = Vec<u8>;
    type Row = StoredLock<'a>;
    type View = LockView;

    fn page_request(&self) -> PageRequest {
        PageRequest {
            max_rows: self.listing.limit.clamp(1, PAGE_MAX),
            is_in_index_order: self.listing.order.is_of_keys(),
            after: self.start_sort_key(),
        }
    }

    fn rows(&self, visited: Option<&Vec<u8>>) -> impl Iterator<Item = Self::Row> + use<'a> {
        let reader = self.reader;
        let listing = self.listing;
        let prefix: &[u8] = &listing.prefix;
        let after = listing
            .after
            .as_ref()
            .filter(|_| self.listing.order.is_of_keys());
        let after = visited.map(Vec::as_slice).or(after.map(Key::as_bytes));
        let after = after.filter(|after| *after >= prefix);
        let from = after.map_or(Included(prefix), Excluded);
        let only_devices = selects_only_devices(listing.labels.as_ref());
        let locks = reader.machine.stored_locks_from(
            reader.zone,
            from,
            only_devices.then_some(Devices::All),
        );
        locks.take_while(move |lock| lock.key().starts_with(prefix))
    }

    fn row_name(lock: &Self::Row) -> Vec<u8> {
        lock.key().to_vec()
    }

    fn find(&self, key: &Vec<u8>) -> Option<Self::Row> {
        let lock = self.reader.machine.stored_lock(self.reader.zone, key);
        lock.filter(StoredLock::has_claims_or_metadata)
    }

    fn write_sort_key(&self, lock: &Self::Row, sort_key: &mut SortKey, budget: &mut ReadBudget) {
        let order = &self.listing.order;
        budget.charge_byte_scans(lock.key(), order.key_pass_count());
        order.write_sort_key(lock.key(), self.queue_len(lock), sort_key);
    }

    fn is_selected(&mut self, lock: &Self::Row, budget: &mut ReadBudget) -> Poll<bool> {
        let listing = self.listing;
        let visible = self.reader.visible;
        let selector = listing.selector.as_ref();
        let labels = listing.labels.as_ref();
        let tolerates = listing.tolerates.as_ref();
        budget.charge_byte_scans(
            lock.key(),
            selector_term_count(selector) + visible.pattern_count(),
        );
        if self.has_metadata_filter() {
            budget.charge_byte_scans(lock.labels(), selector_term_count(labels));
            let tolerated = tolerates.map_or(0, |tolerates| tolerates.as_bytes().len());
            budget.charge_byte_scans(lock.taints(), tolerated / 4);
        }
        let is_tolerated = |tolerates| {
            let machine = self.reader.machine;
            let taints = machine.untolerated_taints(self.reader.zone, lock.key(), tolerates);
            taints.is_none()
        };
        let is_selected = visible.contains(lock.key())
            && matches_prefix_and_selector(lock.key(), &listing.prefix, selector)
            && labels.is_none_or(|labels| labels.matches(lock.labels()))
            && (labels.is_none() || !lock.labels().is_empty() || !selects_only_devices(labels))
            && tolerates.is_none_or(is_tolerated)
            && lock.has_claims_or_metadata()
            && self
                .search
                .is_none_or(|search| search.matches(lock, budget));
        let is_selected = is_selected && ready!(self.has_wanted_holder(lock, budget));
        if is_selected && lock.is_shared() {
            let machine = self.reader.machine;
            ready!(machine.skip_expired_holders(
                self.reader.zone,
                lock.key(),
                self.holders,
                budget
            ));
        }
        Poll::Ready(is_selected)
    }

    fn fingerprint(&self, lock: &Self::Row) -> u64 {
        let waiting = self.queue_len(lock).into();
        match self.has_metadata_filter() {
            true => hash64_seeded(hash64_seeded(waiting, lock.labels()), lock.taints()),
            false => waiting,
        }
    }

    fn view(&self, lock: &Self::Row) -> Option<LockView> {
        let QueryReader {
            machine, zone, now, ..
        } = self.reader;
        let key = Key::copied(lock.key());
        let mut view = machine.lock_view_after_holder_search(zone, key, self.holders, now);
        // The wanted holder is always among those shown.
        if let Some(wanted) = self.wanted_holder()
            && !view
                .holders
                .iter()
                .any(|holder| wanted.matches(&holder.owner, &holder.user))
        {
            let fence = *self.sought.get(lock.key())?;
            let held = machine.verify_grant(zone, &view.key, fence, now).held?;
            view.holders.truncate(HOLDERS_SHOWN_MAX - 1);
            view.holders.push(held);
        }
        Some(view)
    }

    fn text_bytes(view: &LockView) -> usize {
        lock_text_bytes(view)
    }
}
