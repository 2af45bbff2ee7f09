//! Lists of limits, of work queues and of their items.

use super::row_source::{PageRequest, RowSource, SortKey};
use super::{
    ItemState, ItemView, LimitView, Order, QueryProgress, QueryReader, QueueView, ROW_BYTES,
    Selector, selector_term_count,
};
use crate::base::hash::hash64;
use crate::base::ids::{ItemId, ZoneId};
use crate::base::limits::PAGE_MAX;
use crate::base::time::ClusterTime;
use crate::config::PermittedLocks;
use crate::machine::limit::{Limit, LimitUsageScan};
use crate::machine::work_queue::Item;
use crate::machine::{Machine, ReadBudget};
use crate::protocol::answer::Refusal;
use crate::protocol::key::{ITEM_NAME, Key, LIMIT_NAME, Value, reserved_pair_text};
use alloc::string::String;
use alloc::vec::Vec;
use core::ops::Bound::{Excluded, Included, Unbounded};
use core::task::{Poll, ready};

/// Selects the rows of a list, their order and the page.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct Paging {
    /// Only rows whose pairs this selector matches.
    pub selector: Option<Selector>,
    /// The order of the rows. By default limits and queues are sorted by name, and items by age.
    pub order: Order,
    /// Only rows after the one with this cursor.
    pub after: Option<Key>,
    /// The most rows on the page.
    pub limit: usize,
}

impl Default for Paging {
    fn default() -> Self {
        Self {
            selector: None,
            order: Order::default(),
            after: None,
            limit: PAGE_MAX,
        }
    }
}

/// A page of a list.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct RowPage<T> {
    /// The rows, in the order of the list.
    pub rows: Vec<T>,
    /// Whether more rows follow.
    pub more: bool,
}

/// Selects limits and overrides. Their pairs are those of the group, and the name as `_limit`.
#[derive(Clone, Debug, Default, Eq, PartialEq)]
pub struct LimitQuery {
    /// Only this limit with its overrides, or this override as `LIMIT/OVERRIDE`.
    pub name: Option<String>,
    /// Only the limits that apply to a claim with these pairs, all on one page.
    pub pairs: Option<Key>,
    /// The page.
    pub paging: Paging,
}

/// Selects items. Their pairs are those of their channel.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct ItemQuery {
    /// The queue, as the key of any of its channels.
    pub queue: Key,
    /// Only items in this state.
    pub state: Option<ItemState>,
    /// The page.
    pub paging: Paging,
}

impl Paging {
    /// Bytes that sort as the limit does in this list. They do not depend on its zone.
    pub fn sort_key_of_limit(&self, limit: &LimitView) -> Vec<u8> {
        self.sort_key(&limit.cursor(), Limit::name_sort_key(&limit.name))
            .to_vec()
    }

    /// The same for a work queue.
    pub fn sort_key_of_queue(&self, queue: &QueueView) -> Vec<u8> {
        self.sort_key(&queue.cursor(), queue.name.bytes()).to_vec()
    }

    fn page_request(&self, sort_key_of_cursor: impl Fn(&Key) -> Option<SortKey>) -> PageRequest {
        PageRequest {
            max_rows: self.limit.clamp(1, PAGE_MAX),
            is_in_index_order: self.order.is_of_keys(),
            after: self.after.as_ref().and_then(sort_key_of_cursor),
        }
    }

    fn matches(&self, pairs: &Key, budget: &mut ReadBudget) -> bool {
        let selector = self.selector.as_ref();
        budget.charge_byte_scans(pairs.as_bytes(), 1 + selector_term_count(selector));
        selector.is_none_or(|selector| selector.matches(pairs.as_bytes()))
    }

    /// Appends the sort key of a row with these pairs. Its `name` decides if the order does not.
    fn write_sort_key(
        &self,
        pairs: &Key,
        name: impl IntoIterator<Item = u8>,
        sort_key: &mut SortKey,
    ) {
        if !self.order.is_of_keys() {
            self.order.write_sort_key(pairs.as_bytes(), 0, sort_key);
        }
        sort_key.extend(name);
    }

    fn sort_key(&self, pairs: &Key, name: impl IntoIterator<Item = u8>) -> SortKey {
        let mut sort_key = SortKey::new();
        self.write_sort_key(pairs, name, &mut sort_key);
        sort_key
    }

    /// The cursor, if the index can be read from there on.
    fn index_cursor(&self) -> Option<&Key> {
        self.after.as_ref().filter(|_| self.order.is_of_keys())
    }
}

/// Lists the limits of a zone. A reader who may not see all locks sees no holders.
pub fn list_limits(
    machine: &Machine,
    zone: ZoneId,
    query: &LimitQuery,
    visible: &PermittedLocks<'_>,
) -> Result<RowPage<LimitView>, Refusal> {
    let reader = QueryReader::new(machine, zone, visible, machine.stamp());
    QueryProgress::run_to_completion(|progress, budget| {
        reader.poll_limit_list(query, progress, budget)
    })
}

/// Lists the items of a queue whose channels the reader may see.
pub fn list_queue_items(
    machine: &Machine,
    zone: ZoneId,
    query: &ItemQuery,
    visible: &PermittedLocks<'_>,
    now: ClusterTime,
) -> RowPage<ItemView> {
    let reader = QueryReader::new(machine, zone, visible, now);
    QueryProgress::run_to_completion(|progress, budget| {
        reader.poll_item_list(query, progress, budget)
    })
}

impl QueryReader<'_> {
    /// Continues [`list_limits`].
    pub(crate) fn poll_limit_list(
        self,
        query: &LimitQuery,
        progress: &mut QueryProgress,
        budget: &mut ReadBudget,
    ) -> Poll<Result<RowPage<LimitView>, Refusal>> {
        let machine = self.machine;
        let zone = self.zone;
        let name = query.name.as_deref();
        if let Some(pairs) = &query.pairs {
            let mut rows = machine.applicable_limit_views(zone, pairs)?;
            for row in &mut rows {
                budget.charge_row(LimitRows::text_bytes(row) * (1 + row.holders.len()));
                row.holders.retain(|_| self.visible.contains_all());
            }
            return Poll::Ready(Ok(RowPage { rows, more: false }));
        }
        if name.is_some_and(|name| machine.find_limit(zone, name).is_none()) {
            return Poll::Ready(Err(Refusal::NoSuchLimit));
        }
        let (count, more) = match &mut progress.limits {
            Some(counting) => counting,
            none => {
                let mut list = LimitRows {
                    reader: self,
                    query,
                };
                let page = ready!(progress.by_name.resume(&mut list, budget));
                none.insert((LimitUsageScan::new(zone, page.rows, name), page.more))
            }
        };
        let rows = ready!(count.resume(machine, budget));
        Poll::Ready(Ok(RowPage { rows, more: *more }))
    }

    /// Continues [`list_queue_items`].
    pub(crate) fn poll_item_list(
        self,
        query: &ItemQuery,
        progress: &mut QueryProgress,
        budget: &mut ReadBudget,
    ) -> Poll<RowPage<ItemView>> {
        let mut list = ItemRows {
            reader: self,
            query,
        };
        progress.by_number.resume(&mut list, budget)
    }

    /// Continues to list the work queues that the reader may see. Their only pair is `_queue`.
    pub(crate) fn poll_queue_list(
        self,
        paging: &Paging,
        progress: &mut QueryProgress,
        budget: &mut ReadBudget,
    ) -> Poll<RowPage<QueueView>> {
        let mut list = QueueRows {
            reader: self,
            paging,
        };
        progress.by_name.resume(&mut list, budget)
    }
}

struct LimitRows<'a> {
    reader: QueryReader<'a>,
    query: &'a LimitQuery,
}

impl<'a> RowSource for LimitRows<'a> {
    type Name = String;
    type Row = &'a Limit;
    type View = LimitView;

    fn page_request(&self) -> PageRequest {
        let paging = &self.query.paging;
        paging.page_request(|after| {
            let name = reserved_pair_text(after.as_bytes(), LIMIT_NAME);
            Some(paging.sort_key(after, Limit::name_sort_key(name)))
        })
    }

    fn rows(&self, visited: Option<&String>) -> impl Iterator<Item = &'a Limit> + use<'a> {
        let reader = self.reader;
        let query = self.query;
        let name = query.name.as_deref();
        let after = query.paging.index_cursor();
        let after = after.map(|key| reserved_pair_text(key.as_bytes(), LIMIT_NAME));
        let after = visited.map(String::as_str).or(after).filter(|after| {
            name.is_none_or(|name| Limit::name_sort_key(after).ge(Limit::name_sort_key(name)))
        });
        let from = after.map_or(name.map_or(Unbounded, Included), Excluded);
        let all = reader.machine.limits_from(reader.zone, from);
        all.take_while(move |limit| {
            name.is_none_or(|name| *limit.name == *name || limit.overridden_name() == Some(name))
        })
    }

    fn row_name(limit: &Self::Row) -> String {
        String::from(&*limit.name)
    }

    fn find(&self, name: &String) -> Option<Self::Row> {
        self.reader.machine.find_limit(self.reader.zone, name)
    }

    fn write_sort_key(&self, limit: &Self::Row, sort_key: &mut SortKey, budget: &mut ReadBudget) {
        if self.query.paging.order.is_of_keys() {
            return sort_key.extend(Limit::name_sort_key(&limit.name));
        }
        let paging = &self.query.paging;
        let pairs = limit.listing_sort_key();
        budget.charge_byte_scans(pairs.as_bytes(), paging.order.key_pass_count());
        paging.write_sort_key(&pairs, Limit::name_sort_key(&limit.name), sort_key);
    }

    fn is_selected(&mut self, limit: &Self::Row, budget: &mut ReadBudget) -> Poll<bool> {
        let paging = &self.query.paging;
        Poll::Ready(paging.selector.is_none() || paging.matches(&limit.listing_sort_key(), budget))
    }

    /// A limit may be removed, and set again with another group.
    fn fingerprint(&self, limit: &Self::Row) -> u64 {
        hash64(limit.group().as_key().as_bytes())
    }

    fn view(&self, limit: &Self::Row) -> Option<LimitView> {
        Some(LimitView::with_zero_usage(limit))
    }

    fn text_bytes(view: &LimitView) -> usize {
        ROW_BYTES + view.cursor().as_bytes().len()
    }
}

struct ItemRows<'a> {
    reader: QueryReader<'a>,
    query: &'a ItemQuery,
}

/// The channel and the number in the cursor of an item.
fn parse_item_cursor(cursor: &Key) -> Option<(Key, u64)> {
    let Value::U64(id) = cursor.reserved_value(ITEM_NAME)? else {
        return None;
    };
    Some((cursor.without_pair(ITEM_NAME)?, id))
}

impl ItemRows<'_> {
    fn matches_state_filter(&self, item: &Item) -> bool {
        self.query.state.is_none_or(|state| state == item.state)
    }
}

impl<'a> RowSource for ItemRows<'a> {
    type Name = u64;
    type Row = &'a Item;
    type View = ItemView;

    fn page_request(&self) -> PageRequest {
        let paging = &self.query.paging;
        paging.page_request(|after| {
            let (channel, id) = parse_item_cursor(after)?;
            Some(paging.sort_key(&channel, id.to_be_bytes()))
        })
    }

    fn rows(&self, visited: Option<&u64>) -> impl Iterator<Item = &'a Item> + use<'a> {
        let reader = self.reader;
        let query = self.query;
        let after = query.paging.index_cursor().and_then(parse_item_cursor);
        let after = visited.copied().or(after.map(|(_, id)| id));
        let from = after.map_or(Unbounded, |id| Excluded(ItemId::new(id)));
        reader
            .machine
            .items_from(reader.zone, query.queue.queue(), from)
    }

    fn row_name(item: &Self::Row) -> u64 {
        item.id.get()
    }

    fn find(&self, id: &u64) -> Option<Self::Row> {
        let reader = self.reader;
        reader.machine.item_by_id(reader.zone, ItemId::new(*id))
    }

    fn write_sort_key(&self, item: &Self::Row, sort_key: &mut SortKey, budget: &mut ReadBudget) {
        let paging = &self.query.paging;
        budget.charge_byte_scans(item.channel.as_bytes(), paging.order.key_pass_count());
        paging.write_sort_key(&item.channel, item.id.get().to_be_bytes(), sort_key);
    }

    fn is_selected(&mut self, item: &Self::Row, budget: &mut ReadBudget) -> Poll<bool> {
        Poll::Ready(
            self.matches_state_filter(item)
                && self.reader.is_lock_visible(item.channel.as_bytes(), budget)
                && self.query.paging.matches(&item.channel, budget),
        )
    }

    fn fingerprint(&self, item: &Self::Row) -> u64 {
        self.matches_state_filter(item).into()
    }

    fn view(&self, item: &Self::Row) -> Option<ItemView> {
        Some(self.reader.machine.item_view(item, self.reader.now))
    }

    fn text_bytes(view: &ItemView) -> usize {
        ROW_BYTES + view.text_bytes()
    }
}

struct QueueRows<'a> {
    reader: QueryReader<'a>,
    paging: &'a Paging,
}

impl<'a> RowSource for QueueRows<'a> {
    type Name = String;
    /// The pairs of the queue.
    type Row = Key;
    type View = QueueView;

    fn page_request(&self) -> PageRequest {
        self.paging
            .page_request(|after| Some(self.paging.sort_key(after, after.queue().bytes())))
    }

    fn rows(&self, visited: Option<&String>) -> impl Iterator<Item = Key> + use<'a> {
        let after = self.paging.index_cursor().map(Key::queue);
        let after = visited.map(String::as_str).or(after);
        let reader = self.reader;
        let from = after.map_or(Unbounded, Excluded);
        let names = reader.machine.work_queue_names_from(reader.zone, from);
        names.map(QueueView::key_for_queue_name)
    }

    fn row_name(pairs: &Key) -> String {
        pairs.queue().into()
    }

    fn find(&self, name: &String) -> Option<Key> {
        Some(QueueView::key_for_queue_name(name))
    }

    fn write_sort_key(&self, pairs: &Key, sort_key: &mut SortKey, budget: &mut ReadBudget) {
        budget.charge_byte_scans(pairs.as_bytes(), self.paging.order.key_pass_count());
        self.paging
            .write_sort_key(pairs, pairs.queue().bytes(), sort_key);
    }

    fn is_selected(&mut self, pairs: &Key, budget: &mut ReadBudget) -> Poll<bool> {
        let is_seen = self.reader.is_lock_visible(pairs.as_bytes(), budget);
        Poll::Ready(is_seen && self.paging.matches(pairs, budget))
    }

    fn view(&self, pairs: &Key) -> Option<QueueView> {
        let reader = self.reader;
        let name = pairs.queue();
        reader
            .machine
            .work_queue_view(reader.zone, name, reader.now)
    }

    fn text_bytes(view: &QueueView) -> usize {
        ROW_BYTES + view.name.len()
    }
}

#[cfg(test)]
mod tests;
