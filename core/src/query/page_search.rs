//! Finds the rows of one page, in slices.
//!
//! A search visits the rows in the order of their index, and remembers the names of the best ones.
//! Between slices it holds no reference into the state, which may change in any way. At the end it
//! builds all rows at once, so they show one state. A row that is selected all the time is never
//! missed. If the list has the order of the index, the search ends when the page is full.

use super::{PAGE_BYTES, Paging, RowPage, take_page};
use crate::base::limits::PAGE_MAX;
use crate::machine::ReadBudget;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::task::{Poll, ready};

/// The most bytes of ranks that a search remembers. They are more than those of a full page.
const RANK_BYTES_MAX: usize = 4 * PAGE_BYTES;

/// A page with more rows takes longer than a slice.
const SMALL_PAGE_ROWS: usize = 100;

/// Bytes that sort in the order of a list. No two rows have the same.
pub(super) type SortKey = Vec<u8>;

/// The rows of one query, in the present state.
pub(super) trait RowSource {
    /// What a row is found by in its index.
    type Name;
    type Row;
    type View;

    /// The limit and the order, if the query has them in this form.
    fn paging(&self) -> Option<&Paging> {
        None
    }

    fn max_page_rows(&self) -> usize {
        let limit = self.paging().map_or(PAGE_MAX, |paging| paging.limit);
        limit.clamp(1, PAGE_MAX)
    }

    /// Whether the list has the order of its index.
    fn is_in_index_order(&self) -> bool {
        self.paging().is_none_or(|paging| paging.order.is_of_keys())
    }

    /// The rank after which the page begins, unless [`Self::rows`] always begins there.
    fn start_sort_key(&self) -> Option<SortKey> {
        None
    }

    /// The rows that may be on the page, in the order of the index, after the one that was `visited`.
    fn rows(&self, visited: Option<&Self::Name>) -> impl Iterator<Item = Self::Row> + use<Self>;

    fn row_name(row: &Self::Row) -> Self::Name;

    /// The row with this name. If it has gone, this or [`Self::view`] returns `None`.
    fn find(&self, name: &Self::Name) -> Option<Self::Row>;

    fn write_sort_key(&self, row: &Self::Row, rank: &mut SortKey, budget: &mut ReadBudget);

    /// Whether the query selects a row. After `Pending` it is asked again. A list with fingerprints
    /// returns that only for a row that it selects.
    fn is_selected(&mut self, row: &Self::Row, budget: &mut ReadBudget) -> Poll<bool>;

    /// A number that changes if a row's rank or selection may have changed.
    fn fingerprint(&self, _row: &Self::Row) -> u64 {
        0
    }

    fn view(&self, row: &Self::Row) -> Option<Self::View>;

    /// The size of a row's texts.
    fn text_bytes(view: &Self::View) -> usize;
}

/// How far the search for a page has come.
#[derive(Debug, Default)]
pub(super) struct PageSearch<N> {
    /// The rank after which the page begins. It is fixed in the first slice.
    start: Option<SortKey>,
    /// The lowest rank for which the page has no room.
    end: Option<SortKey>,
    visited: Option<N>,
    /// Whether only the page remains to be built.
    is_scanned: bool,
    /// The names and fingerprints of the selected rows between `start` and `end`.
    best: BTreeMap<SortKey, (N, u64)>,
    rank_bytes: usize,
}

impl<N: Default> PageSearch<N> {
    /// Continues the search, and builds the page at its end.
    pub(super) fn resume<L: RowSource<Name = N>>(
        &mut self,
        list: &mut L,
        budget: &mut ReadBudget,
    ) -> Poll<RowPage<L::View>> {
        if self.start.is_none() {
            self.start = list.start_sort_key();
        }
        if !self.is_scanned {
            ready!(self.scan_rows(list, budget));
            self.is_scanned = true;
            // A page cannot be built in parts. If the search needs several slices anyway, it gets its own.
            if self.visited.is_some() && self.best.len() > SMALL_PAGE_ROWS {
                budget.exhaust();
                return Poll::Pending;
            }
        }
        let last = self.best.last_key_value().map(|(rank, _)| rank.clone());
        let rows = self.take_revalidated_rows(list, budget);
        let views = rows.values().filter_map(|row| list.view(row));
        let (rows, has_rest) = take_page(list.max_page_rows(), views, L::text_bytes, budget);
        if rows.is_empty() && self.end.is_some() && last.is_some() {
            // All rows have gone meanwhile. A client needs one to ask for the next page.
            *self = Self {
                start: last,
                ..Self::default()
            };
            return Poll::Pending;
        }
        let more = has_rest || self.end.is_some();
        Poll::Ready(RowPage { rows, more })
    }

    fn scan_rows<L: RowSource<Name = N>>(
        &mut self,
        list: &mut L,
        budget: &mut ReadBudget,
    ) -> Poll<()> {
        let (mut rank, mut last) = (SortKey::new(), None);
        for row in list.rows(self.visited.as_ref()) {
            budget.charge_record();
            rank.clear();
            list.write_sort_key(&row, &mut rank, budget);
            let is_selected = match self.is_within_page(&rank) {
                true => list.is_selected(&row, budget),
                false => Poll::Ready(false),
            };
            if is_selected == Poll::Ready(true) {
                budget.charge_record();
                let found = (L::row_name(&row), list.fingerprint(&row));
                self.add_candidate(rank.clone(), found, list.max_page_rows());
                if self.end.is_some() && list.is_in_index_order() {
                    break;
                }
            }
            if is_selected != Poll::Ready(true) || !list.is_in_index_order() {
                budget.charge_skipped_record();
            }
            if is_selected.is_ready() {
                last = Some(row);
            }
            if is_selected.is_pending() || budget.yield_if_exhausted().is_pending() {
                self.visited = last.as_ref().map(L::row_name).or(self.visited.take());
                return Poll::Pending;
            }
        }
        Poll::Ready(())
    }

    fn is_within_page(&self, rank: &SortKey) -> bool {
        self.start.as_ref().is_none_or(|start| rank > start)
            && self.end.as_ref().is_none_or(|end| rank < end)
    }

    fn add_candidate(&mut self, rank: SortKey, found: (N, u64), limit: usize) {
        self.rank_bytes += rank.len();
        self.best.insert(rank, found);
        while (self.best.len() > limit || self.rank_bytes > RANK_BYTES_MAX)
            && let Some((rank, _)) = self.best.pop_last()
        {
            self.rank_bytes -= rank.len();
            self.end = Some(rank);
        }
    }

    /// Takes the best rows that still belong on the page, by their present ranks.
    fn take_revalidated_rows<L: RowSource<Name = N>>(
        &mut self,
        list: &mut L,
        budget: &mut ReadBudget,
    ) -> BTreeMap<SortKey, L::Row> {
        let best = core::mem::take(&mut self.best).into_iter();
        let present = best.filter_map(|(mut rank, (name, fingerprint))| {
            budget.charge_record();
            let row = list.find(&name)?;
            if list.fingerprint(&row) == fingerprint {
                return Some((rank, row));
            }
            rank.clear();
            list.write_sort_key(&row, &mut rank, budget);
            let stays =
                self.is_within_page(&rank) && list.is_selected(&row, budget) != Poll::Ready(false);
            stays.then_some((rank, row))
        });
        present.collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The numbers below 2,000, of which those from `first` on are selected.
    struct Numbers {
        first: u16,
        visits: usize,
    }

    impl RowSource for Numbers {
        type Name = u16;
        type Row = u16;
        type View = u16;

        fn rows(&self, visited: Option<&u16>) -> impl Iterator<Item = u16> + use<> {
            visited.map_or(0, |last| last + 1)..2000
        }

        fn row_name(row: &u16) -> u16 {
            *row
        }

        fn find(&self, name: &u16) -> Option<u16> {
            Some(*name)
        }

        fn write_sort_key(&self, row: &u16, rank: &mut SortKey, _: &mut ReadBudget) {
            rank.extend(row.to_be_bytes());
        }

        fn is_selected(&mut self, row: &u16, _: &mut ReadBudget) -> Poll<bool> {
            self.visits += 1;
            Poll::Ready(*row >= self.first)
        }

        fn view(&self, row: &u16) -> Option<u16> {
            Some(*row)
        }

        fn text_bytes(_: &u16) -> usize {
            0
        }
    }

    fn visits_in_last_slice(first: u16) -> usize {
        let mut search = PageSearch::default();
        loop {
            let mut list = Numbers { first, visits: 0 };
            let mut budget = ReadBudget::new(crate::base::limits::READ_WORK_MAX);
            if let Poll::Ready(page) = search.resume(&mut list, &mut budget) {
                assert!(page.more && page.rows.into_iter().eq(first..first + 1000));
                return list.visits;
            }
            assert!(budget.yield_if_exhausted().is_pending(), "the round ends");
        }
    }

    #[test]
    fn a_large_page_gets_its_own_slice_unless_the_first_one_finds_it() {
        assert_eq!(visits_in_last_slice(0), 1001);
        assert_eq!(visits_in_last_slice(900), 0);
    }
}
