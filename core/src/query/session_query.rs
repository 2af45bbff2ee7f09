//! Lists sessions and waiting claims.

use super::page_search::{RowSource, SortKey};
use super::{
    BlockedView, QueryProgress, QueryReader, Selector, SessionView, WaitingView,
    matches_prefix_and_selector, selector_term_count, take_page, take_page_within_bytes,
};
use crate::base::ids::{Fence, RequestSeq, SessionId, TicketId};
use crate::base::limits::{HOLDER_BYTES_MAX, KEY_BYTES_MAX, PAGE_MAX, SESSION_WINDOW};
use crate::machine::{LockOwnerRef, ReadBudget};
use crate::protocol::answer::{Grant, Refusal};
use crate::protocol::session_name;
use alloc::vec::Vec;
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

/// Selects the waiting claims of a list.
#[derive(Clone, Debug, Default, Eq, PartialEq)]
pub struct TicketQuery {
    /// Only claims for a lock whose key begins with this.
    pub prefix: Bytes,
    /// Only claims for a lock that this selector matches.
    pub selector: Option<Selector>,
    /// Only claims after this one.
    pub after: TicketId,
    /// The most claims on the page.
    pub limit: usize,
}

/// A page of waiting claims, the oldest first.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct TicketPage {
    /// The claims, with the holders that they wait for.
    pub claims: Vec<BlockedView>,
    /// Whether more claims follow.
    pub more: bool,
}

/// A page of sessions, in the order of their numbers.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct SessionPage {
    /// The sessions on the page.
    pub sessions: Vec<SessionView>,
    /// Whether more sessions follow.
    pub more: bool,
}

/// All that a session has. Its client can resume with this, even if it remembers only the session's
/// secret.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct SessionContents {
    /// The session with these grants and claims.
    pub session: SessionId,
    /// The session's identifier. May be empty.
    pub identifier: Bytes,
    /// How long the session outlives its last keep-alive, in milliseconds.
    pub ttl_ms: u64,
    /// How much of that time is left, in milliseconds of agreed time.
    pub remaining_ms: u64,
    /// How long the session outlives its client's last connection, in milliseconds. `None` if it
    /// does not depend on connections.
    pub grace_ms: Option<u32>,
    /// A request number that the session has not used.
    pub next: RequestSeq,
    /// The session's grants, the oldest first, at most `PAGE_MAX`.
    pub grants: Vec<Grant>,
    /// Whether more grants follow.
    pub more: bool,
    /// The session's waiting claims, at most `PAGE_MAX`. Only on the first page.
    pub waiting: Vec<WaitingView>,
}

impl QueryReader<'_> {
    /// Continues to list the sessions that `query` selects, at most its limit and `PAGE_MAX`. A
    /// reader with limited sight only gets sessions with a lock that it may see, and only those locks.
    pub(crate) fn poll_session_list(
        self,
        query: &SessionQuery,
        progress: &mut QueryProgress,
        budget: &mut ReadBudget,
    ) -> Poll<SessionPage> {
        let mut list = SessionRows {
            reader: self,
            query,
            grant: progress.grant,
        };
        let page = progress.by_session.resume(&mut list, budget);
        progress.grant = list.grant;
        page.map(|page| SessionPage {
            sessions: page.rows,
            more: page.more,
        })
    }

    /// Continues to list the waiting claims that `query` selects, at most its limit and `PAGE_MAX`. A
    /// claim is left out if the reader may not see all of its locks.
    pub(crate) fn poll_waiting_claims(
        self,
        query: &TicketQuery,
        progress: &mut QueryProgress,
        budget: &mut ReadBudget,
    ) -> Poll<TicketPage> {
        let mut list = TicketRows {
            reader: self,
            query,
        };
        let page = progress.by_number.resume(&mut list, budget);
        page.map(|page| TicketPage {
            claims: page.rows,
            more: page.more,
        })
    }

    /// The content of one session, with its grants after the fence `after`, or the reason why there
    /// is no such session. If that grant has ended, the start of the page is searched in slices.
    pub(crate) fn poll_session_contents(
        self,
        (id, after): (SessionId, Fence),
        progress: &mut QueryProgress,
        budget: &mut ReadBudget,
    ) -> Poll<Result<SessionContents, Refusal>> {
        let (machine, zone, now) = (self.machine, self.zone, self.now);
        let next = machine.next_request_seq(zone, id)?;
        let (_, last) = progress.grant.get_or_insert((id, after));
        let grants = machine.session_held_locks_after((zone, id), *last);
        for (fence, _) in grants.take_while(|(fence, _)| *fence <= after) {
            *last = fence;
            budget.charge_record();
            ready!(budget.yield_if_exhausted());
        }
        let session = machine.session_view(zone, id, now);
        let session = session.ok_or(Refusal::SessionGone)?;
        let grants = machine.session_grant_views((zone, id), *last, now);
        let (grants, more) = take_page(PAGE_MAX, grants, grant_text_bytes, budget);
        let is_first = after == Fence::default();
        let waiting = machine
            .session_waiting_views(zone, id, now)
            .take_while(|_| is_first);
        // Later pages do not repeat the waiting claims, so this page has room for as many as a session
        // can have.
        let window = usize::try_from(SESSION_WINDOW).unwrap_or(PAGE_MAX);
        let bytes = window * (KEY_BYTES_MAX + HOLDER_BYTES_MAX);
        let (waiting, _) =
            take_page_within_bytes((bytes, PAGE_MAX), waiting, waiting_text_bytes, budget);
        Poll::Ready(Ok(SessionContents {
            session: id,
            identifier: session.identifier,
            ttl_ms: session.ttl_ms,
            remaining_ms: session.remaining_ms,
            grace_ms: machine.session_grace_ms(zone, id),
            next,
            grants,
            more,
            waiting,
        }))
    }

    pub(super) fn is_lock_visible(self, key: &[u8], budget: &mut ReadBudget) -> bool {
        budget.charge_byte_scans(key, self.visible.pattern_count());
        self.visible.contains(key)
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
        let (reader, session) = (self.reader, (self.reader.zone, id));
        let last = self.grant.filter(|(of, _)| *of == id);
        let (_, last) = last.unwrap_or_default();
        for (fence, mut keys) in reader.machine.session_held_locks_after(session, last) {
            budget.charge_record();
            if keys.any(|key| reader.is_lock_visible(key, budget)) {
                return Poll::Ready(true);
            }
            self.grant = Some((id, fence));
            ready!(budget.yield_if_exhausted());
        }
        let mut requested = reader.machine.session_requested_locks(session);
        Poll::Ready(requested.any(|key| reader.is_lock_visible(key, budget)))
    }
}

impl<'a> RowSource for SessionRows<'a> {
    type Name = SessionId;
    type Row = SessionId;
    type View = SessionView;

    fn max_page_rows(&self) -> usize {
        self.query.limit.min(PAGE_MAX)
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

    fn write_sort_key(&self, id: &SessionId, rank: &mut SortKey, _: &mut ReadBudget) {
        rank.extend(id.get().to_be_bytes());
    }

    fn is_selected(&mut self, id: &SessionId, budget: &mut ReadBudget) -> Poll<bool> {
        let (reader, query) = (self.reader, self.query);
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
        let (machine, zone) = (self.reader.machine, self.reader.zone);
        let mut view = machine.session_view(zone, *id, self.reader.now)?;
        let is_seen = |key: &[u8]| self.reader.visible.contains(key);
        view.locks.retain(|key| is_seen(key.as_bytes()));
        view.tickets.retain(|ticket| {
            let hidden = machine.find_unmatched_lock(zone, LockOwnerRef::Ticket(*ticket), is_seen);
            hidden.is_none()
        });
        Some(view)
    }

    fn text_bytes(view: &SessionView) -> usize {
        let keys = view.locks.iter().map(|key| key.as_bytes().len());
        view.identifier.len() + keys.sum::<usize>()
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

    fn max_page_rows(&self) -> usize {
        self.query.limit.min(PAGE_MAX)
    }

    fn rows(&self, visited: Option<&u64>) -> impl Iterator<Item = TicketId> + use<'a> {
        let after = visited.map_or(self.query.after, |id| TicketId::new(*id));
        self.reader.machine.tickets_after(self.reader.zone, after)
    }

    fn row_name(id: &TicketId) -> u64 {
        id.get()
    }

    fn find(&self, id: &u64) -> Option<TicketId> {
        let (reader, id) = (self.reader, TicketId::new(*id));
        reader
            .machine
            .lock_keys_of_ticket(reader.zone, id)
            .map(|_| id)
    }

    fn write_sort_key(&self, id: &TicketId, rank: &mut SortKey, _: &mut ReadBudget) {
        rank.extend(id.get().to_be_bytes());
    }

    fn is_selected(&mut self, id: &TicketId, budget: &mut ReadBudget) -> Poll<bool> {
        let (reader, selector) = (self.reader, self.query.selector.as_ref());
        let keys = reader.machine.lock_keys_of_ticket(reader.zone, *id);
        let (mut is_meant, mut is_seen) = (false, true);
        for key in keys.into_iter().flatten() {
            budget.charge_byte_scans(key, 1 + selector_term_count(selector));
            is_meant = is_meant || matches_prefix_and_selector(key, &self.query.prefix, selector);
            is_seen = is_seen && reader.is_lock_visible(key, budget);
        }
        Poll::Ready(is_meant && is_seen)
    }

    fn view(&self, id: &TicketId) -> Option<BlockedView> {
        let reader = self.reader;
        let mut view = reader.machine.blocked_view(reader.zone, *id, reader.now)?;
        // The holders of a limit may have other pairs than the claim.
        view.by
            .retain(|by| reader.visible.contains(by.key.as_bytes()));
        Some(view)
    }

    fn text_bytes(view: &BlockedView) -> usize {
        let by = view.by.iter();
        let by = by.map(|one| one.key.as_bytes().len() + one.holder.len());
        waiting_text_bytes(&view.claim) + by.sum::<usize>()
    }
}

fn grant_text_bytes(grant: &Grant) -> usize {
    let keys = grant.parts.iter().map(|part| part.key.as_bytes().len());
    grant.holder.len() + keys.sum::<usize>()
}

fn waiting_text_bytes(view: &WaitingView) -> usize {
    let keys = view.parts.iter().map(|part| part.key.as_bytes().len());
    view.waiter.holder.len() + keys.sum::<usize>()
}
