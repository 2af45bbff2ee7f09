//! Lists of limits, of work queues and of their items.

use super::{ItemState, ItemView, LimitView, Order, QueueView, ROW_BYTES, Selector, page};
use crate::config::Reach;
use crate::ids::{ItemId, ZoneId};
use crate::limits::PAGE_MAX;
use crate::machine::Machine;
use crate::machine::answer::Refusal;
use crate::machine::key::{ITEM_NAME, Key, LIMIT_NAME, Value, text_in};
use crate::time::ClusterTime;
use alloc::string::String;
use alloc::vec::Vec;
use core::cmp::Ordering;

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
    fn selects(&self, key: &Key) -> bool {
        let selector = self.selector.as_ref();
        selector.is_none_or(|selector| selector.matches(key.as_bytes()))
    }

    /// The first of the rows after `after` in the order of the list, and one more. Each row has pairs,
    /// and a rank that decides if the order does not.
    fn first<'a, R: Ord, T>(
        &self,
        rows: impl Iterator<Item = (&'a Key, R, T)>,
        after: Option<&(Key, R)>,
    ) -> Vec<T> {
        let compare = |(a, a_rank): (&Key, &R), (b, b_rank): (&Key, &R)| {
            let asked = match self.order.is_of_keys() {
                true => Ordering::Equal,
                false => self.order.compare(a.as_bytes(), b.as_bytes()),
            };
            asked.then_with(|| a_rank.cmp(b_rank))
        };
        let rows = rows.filter(|(key, rank, _)| {
            let is_after = |(last, at): &(Key, R)| compare((key, rank), (last, at)).is_gt();
            self.selects(key) && after.is_none_or(is_after)
        });
        let mut rows: Vec<(&Key, R, T)> = rows.collect();
        let by = |a: &(&Key, R, T), b: &(&Key, R, T)| compare((a.0, &a.1), (b.0, &b.1));
        if rows.len() > self.size() + 1 {
            rows.select_nth_unstable_by(self.size(), by);
            rows.truncate(self.size() + 1);
        }
        rows.sort_unstable_by(by);
        rows.into_iter().map(|(_, _, row)| row).collect()
    }

    fn size(&self) -> usize {
        self.limit.clamp(1, PAGE_MAX)
    }

    fn page<T>(&self, first: impl IntoIterator<Item = T>, len_of: fn(&T) -> usize) -> RowPage<T> {
        let (rows, more) = page(self.size(), first.into_iter(), len_of);
        RowPage { rows, more }
    }
}

/// Lists the limits of a zone. A reader who may not see all locks sees no holders.
pub fn limits(
    machine: &Machine,
    zone: ZoneId,
    query: &LimitQuery,
    sight: &Reach<'_>,
) -> Result<RowPage<LimitView>, Refusal> {
    if let Some(pairs) = &query.pairs {
        let mut rows = machine.limits_of(zone, pairs)?;
        if !sight.has_all() {
            rows.iter_mut().for_each(|row| row.holders.clear());
        }
        return Ok(RowPage { rows, more: false });
    }
    let (name, paging) = (query.name.as_deref(), &query.paging);
    let all = machine.limits_in(zone);
    let named =
        all.filter(|it| name.is_none() || [Some(&*it.name), it.overrides()].contains(&name));
    let named: Vec<_> = named.map(|limit| (limit.list_key(), limit)).collect();
    if name.is_some() && named.is_empty() {
        return Err(Refusal::NoSuchLimit);
    }
    // Overrides follow their limit, although `/` sorts after `-` and `.`.
    let rank = |name: &'_ str| name.replace('/', "\0");
    let rows = named.iter().map(|(key, it)| (key, rank(&it.name), *it));
    let name_in = |key: &Key| rank(text_in(key.as_bytes(), LIMIT_NAME));
    let after = paging.after.as_ref().map(|key| (key.clone(), name_in(key)));
    let views = machine.limit_views(&paging.first(rows, after.as_ref()), name);
    Ok(paging.page(views, |row| ROW_BYTES + row.cursor().as_bytes().len()))
}

/// Lists the items of a queue whose channels the reader may see.
pub fn items(
    machine: &Machine,
    (zone, query): (ZoneId, &ItemQuery),
    sight: &Reach<'_>,
    now: ClusterTime,
) -> RowPage<ItemView> {
    let all = machine.items_in(zone, query.queue.queue());
    let seen = all.filter(|item| {
        query.state.is_none_or(|state| state == item.state) && sight.has(item.channel.as_bytes())
    });
    let after = query.paging.after.as_ref().and_then(|cursor| {
        let Value::U64(id) = cursor.value(ITEM_NAME)? else {
            return None;
        };
        Some((cursor.without(ITEM_NAME)?, ItemId::new(id)))
    });
    let rows = seen.map(|item| (&item.channel, item.id, item));
    let first = query.paging.first(rows, after.as_ref()).into_iter();
    let views = first.map(|item| machine.item_view(item, now));
    query.paging.page(views, |row| {
        ROW_BYTES + row.channel.as_bytes().len() + row.data.len() + row.holder.len()
    })
}

/// Lists the work queues of a zone that the reader may see. Their only pair is `_queue`.
pub fn queues(
    machine: &Machine,
    (zone, paging): (ZoneId, &Paging),
    sight: &Reach<'_>,
    now: ClusterTime,
) -> RowPage<QueueView> {
    let all = machine.work_queues(now).filter(|(of, _)| *of == zone);
    let all: Vec<(Key, QueueView)> = all.map(|(_, view)| (view.cursor(), view)).collect();
    let seen = all.iter().filter(|(key, _)| sight.has(key.as_bytes()));
    let rows = seen.map(|(key, view)| (key, key.clone(), view));
    let after = paging.after.clone().map(|key| (key.clone(), key));
    let first = paging.first(rows, after.as_ref()).into_iter().cloned();
    paging.page(first, |row| ROW_BYTES + row.name.len())
}

#[cfg(test)]
mod tests;
