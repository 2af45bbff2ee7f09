//! Lists sessions.

use super::row_source::{PageRequest, RowSource, SortKey};
use super::{QueryProgress, QueryReader, RowPage, Selector, SessionView};
use crate::base::ids::{Fence, SessionId};
use crate::base::limits::PAGE_MAX;
use crate::machine::ReadBudget;
use crate::protocol::session_name;
use bytes::Bytes;
use core::task::{Poll, ready};

/// Parsing the pairs of an identifier takes as long as reading it this often.
const PARSE_PASSES: usize = 32;

/// Selects the sessions of a list.
#[derive(Clone, Debug, Default, Eq, PartialEq)]
pub struct SessionQuery {
    /// Only sessions whose identifier begins with this.
    pub prefix: Bytes,
    /// Only sessions whose identifier has pairs that this selector matches.
    pub selector: Option<Selector>,
    /// Only sessions with a greater number.
    pub after: SessionId,
    /// The most sessions on the page.
    pub limit: usize,
}

impl SessionQuery {
    fn matches_name(&self, name: &[u8]) -> bool {
        self.selector.as_ref().is_none_or(|selector| {
            let pairs = session_name::parse_identifier_pairs(name).and_then(Result::ok);
            pairs.is_some_and(|pairs| selector.matches(pairs.as_bytes()))
        })
    }
}

impl QueryReader<'_> {
    /// Continues to list the sessions that `query` selects, at most its limit and `PAGE_MAX`. A
    /// reader with limited permissions only gets sessions with a lock that it may see, and only those locks.
    pub(crate) fn poll_session_list(
        self,
        query: &SessionQuery,
        progress: &mut QueryProgress,
        budget: &mut ReadBudget,
    ) -> Poll<RowPage<SessionView>> {
        let mut list = SessionRows {
            reader: self,
            query,
            grant: progress.grant,
        };
        let page = progress.by_session.resume(&mut list, budget);
        progress.grant = list.grant;
        page
    }
}

struct SessionRows<'a> {
    reader: QueryReader<'a>,
    query: &'a SessionQuery,
    /// The last grant that was searched for a lock that the reader may see.
    grant: Option<(SessionId, Fence)>,
}

impl SessionRows<'_> {
    /// Whether a session holds or wants a lock that the reader may see.
    fn is_visible(&mut self, id: SessionId, budget: &mut ReadBudget) -> Poll<bool> {
        let reader = self.reader;
        let last = self.grant.filter(|(of, _)| *of == id);
        let (_, last) = last.unwrap_or_default();
        for (fence, mut keys) in reader
            .machine
            .session_held_locks_after(self.reader.zone, id, last)
        {
            budget.charge_record();
            if keys.any(|key| reader.is_lock_visible(key, budget)) {
                return Poll::Ready(true);
            }
            self.grant = Some((id, fence));
            ready!(budget.yield_if_exhausted());
        }
        let mut requested = reader.machine.session_requested_locks(self.reader.zone, id);
        Poll::Ready(requested.any(|key| reader.is_lock_visible(key, budget)))
    }
}

impl<'a> RowSource for SessionRows<'a> {
    type Name = SessionId;
    type Row = SessionId;
    type View = SessionView;

    fn page_request(&self) -> PageRequest {
        PageRequest::in_index_order(self.query.limit.min(PAGE_MAX))
    }

    fn rows(&self, visited: Option<&SessionId>) -> impl Iterator<Item = SessionId> + use<'a> {
        let after = visited.copied().unwrap_or(self.query.after);
        self.reader.machine.sessions_after(self.reader.zone, after)
    }

    fn row_name(id: &SessionId) -> SessionId {
        *id
    }

    fn find(&self, id: &SessionId) -> Option<SessionId> {
        Some(*id)
    }

    fn write_sort_key(&self, id: &SessionId, sort_key: &mut SortKey, _: &mut ReadBudget) {
        sort_key.extend(id.get().to_be_bytes());
    }

    fn is_selected(&mut self, id: &SessionId, budget: &mut ReadBudget) -> Poll<bool> {
        let reader = self.reader;
        let query = self.query;
        let name = reader.machine.session_identifier(reader.zone, *id);
        let Some(name) = name.filter(|name| name.starts_with(&query.prefix)) else {
            return Poll::Ready(false);
        };
        if let Some(selector) = &query.selector {
            budget.charge_byte_scans(name, PARSE_PASSES + selector.term_count());
        }
        if !query.matches_name(name) {
            return Poll::Ready(false);
        }
        match reader.visible.contains_all() {
            true => Poll::Ready(true),
            false => self.is_visible(*id, budget),
        }
    }

    fn view(&self, id: &SessionId) -> Option<SessionView> {
        let machine = self.reader.machine;
        let zone = self.reader.zone;
        let mut view = machine.session_view(zone, *id, self.reader.now)?;
        let is_seen = |key: &[u8]| self.reader.visible.contains(key);
        view.locks.retain(|key| is_seen(key.as_bytes()));
        view.tickets
            .retain(|ticket| !machine.names_hidden_lock(zone, *ticket, self.reader.visible));
        Some(view)
    }

    fn text_bytes(view: &SessionView) -> usize {
        let keys = view.locks.iter().map(|key| key.as_bytes().len());
        view.identifier.len() + keys.sum::<usize>()
    }
}
