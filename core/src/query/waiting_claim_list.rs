//! Lists waiting claims.

use super::row_source::{PageRequest, RowSource, SortKey};
use super::{
    BlockedView, QueryProgress, QueryReader, RowPage, Selector, WaitingView,
    matches_prefix_and_selector, selector_term_count,
};
use crate::base::ids::TicketId;
use crate::base::limits::PAGE_MAX;
use crate::machine::ReadBudget;
use crate::protocol::lock_set::LockSet;
use alloc::string::String;
use bytes::Bytes;
use core::task::Poll;

/// Reading a queue entry takes as long as copying so much text.
const ENTRY_BYTES: usize = 8;

/// Selects the waiting claims of a list.
#[derive(Clone, Debug, Default, Eq, PartialEq)]
pub struct TicketQuery {
    /// Only claims for a lock whose key begins with this.
    pub prefix: Bytes,
    /// Only claims for a lock that this selector matches.
    pub selector: Option<Selector>,
    /// Only the waiting bookings of this owner.
    pub booked_by: Option<String>,
    /// Only claims after this one.
    pub after: TicketId,
    /// The most claims on the page.
    pub limit: usize,
}

impl QueryReader<'_> {
    /// Continues to list the waiting claims that `query` selects, at most its limit and `PAGE_MAX`. A
    /// claim is left out if the reader may not see all of its locks. A booking is listed without the hidden
    /// ones, since its own user may have lost the permission for some.
    pub(crate) fn poll_waiting_claims(
        self,
        query: &TicketQuery,
        progress: &mut QueryProgress,
        budget: &mut ReadBudget,
    ) -> Poll<RowPage<BlockedView>> {
        let mut list = TicketRows {
            reader: self,
            query,
        };
        progress.by_number.resume(&mut list, budget)
    }
}

struct TicketRows<'a> {
    reader: QueryReader<'a>,
    query: &'a TicketQuery,
}

impl<'a> RowSource for TicketRows<'a> {
    type Name = u64;
    type Row = TicketId;
    type View = BlockedView;

    fn page_request(&self) -> PageRequest {
        PageRequest::in_index_order(self.query.limit.min(PAGE_MAX))
    }

    fn rows(&self, visited: Option<&u64>) -> impl Iterator<Item = TicketId> + use<'a> {
        let after = visited.map_or(self.query.after, |id| TicketId::new(*id));
        self.reader.machine.tickets_after(self.reader.zone, after)
    }

    fn row_name(id: &TicketId) -> u64 {
        id.get()
    }

    fn find(&self, id: &u64) -> Option<TicketId> {
        let reader = self.reader;
        let id = TicketId::new(*id);
        reader
            .machine
            .lock_keys_of_ticket(reader.zone, id)
            .map(|_| id)
    }

    fn write_sort_key(&self, id: &TicketId, sort_key: &mut SortKey, _: &mut ReadBudget) {
        sort_key.extend(id.get().to_be_bytes());
    }

    fn is_selected(&mut self, id: &TicketId, budget: &mut ReadBudget) -> Poll<bool> {
        let reader = self.reader;
        let booked_by = reader.machine.booking_owner(reader.zone, *id);
        if self
            .query
            .booked_by
            .as_ref()
            .is_some_and(|wanted| booked_by != Some(wanted.as_bytes()))
        {
            return Poll::Ready(false);
        }
        let selector = self.query.selector.as_ref();
        let keys = reader.machine.lock_keys_of_ticket(reader.zone, *id);
        let mut is_selected = false;
        for key in keys.into_iter().flatten() {
            budget.charge_byte_scans(key, 1 + selector_term_count(selector));
            if reader.is_lock_visible(key, budget) {
                is_selected =
                    is_selected || matches_prefix_and_selector(key, &self.query.prefix, selector);
            } else if booked_by.is_none() {
                return Poll::Ready(false);
            }
        }
        Poll::Ready(is_selected)
    }

    fn view(&self, id: &TicketId) -> Option<BlockedView> {
        let reader = self.reader;
        let mut view = reader.machine.blocked_view(reader.zone, *id, reader.now)?;
        // The holders of a limit may have other pairs than the claim.
        view.by
            .retain(|by| reader.visible.contains(by.key.as_bytes()));
        view.tainted_locks
            .retain(|key| reader.visible.contains(key.as_bytes()));
        if view.is_detached {
            let parts = view
                .claim
                .parts
                .iter()
                .filter(|part| reader.visible.contains(part.key.as_bytes()));
            let parts = LockSet::new(parts.cloned().collect()).ok()?;
            view.kept_locks.retain(|key| parts.of(key).is_some());
            view.kept_for.take_if(|_| parts != view.claim.parts);
            view.claim.parts = parts;
        }
        Some(view)
    }

    fn text_bytes(view: &BlockedView) -> usize {
        let by = view.by.iter();
        let by = by.map(|blocker| {
            blocker.key.as_bytes().len()
                + blocker.holder.len()
                + blocker.user.len()
                + blocker.owner.len()
        });
        let locks = view
            .tainted_locks
            .iter()
            .chain(&view.kept_locks)
            .map(|key| key.as_bytes().len());
        let labels = view.labels.as_ref().map_or(0, String::len);
        waiting_text_bytes(&view.claim)
            + by.chain(locks).sum::<usize>()
            + view.owner.len()
            + labels
            + view.entries_read * ENTRY_BYTES
    }
}

pub(super) fn waiting_text_bytes(view: &WaitingView) -> usize {
    let keys = view.parts.iter().map(|part| part.key.as_bytes().len());
    view.waiter.holder.len() + keys.sum::<usize>()
}
