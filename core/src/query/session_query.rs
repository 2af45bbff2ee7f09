//! Lists sessions and waiting claims.
//!
//! Sessions and tickets have no order to choose. Each page walks all of them.

use super::{BlockedView, Selector, SessionView, WaitingView, is_selected, page, page_within};
use crate::config::Reach;
use crate::ids::{Fence, RequestSeq, SessionId, TicketId, ZoneId};
use crate::limits::{HOLDER_BYTES_MAX, KEY_BYTES_MAX, PAGE_MAX, SESSION_WINDOW};
use crate::machine::answer::{Grant, Refusal};
use crate::machine::{Found, Machine, identifier};
use crate::time::ClusterTime;
use alloc::collections::BinaryHeap;
use alloc::vec::Vec;
use bytes::Bytes;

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
    fn selects(&self, name: &[u8]) -> bool {
        self.selector.as_ref().is_none_or(|selector| {
            let pairs = identifier::pairs(name).and_then(Result::ok);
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

/// The sessions of a zone that `query` selects, at most its limit and `PAGE_MAX`. A reader with
/// limited `sight` only gets sessions with a lock that it may see, and only those locks. The
/// function walks all sessions and needs memory for one page.
pub fn sessions(
    machine: &Machine,
    zone: ZoneId,
    query: &SessionQuery,
    sight: &Reach<'_>,
    now: ClusterTime,
) -> SessionPage {
    let limit = query.limit.min(PAGE_MAX);
    let is_seen = |id| {
        let is_hidden = |key: &[u8]| !sight.has(key);
        let seen = || machine.lock_besides(zone, Found::Session(id), is_hidden);
        sight.has_all() || seen().is_some()
    };
    let all = machine.sessions_of(zone);
    let all = all.filter(|(id, name)| *id > query.after && name.starts_with(&query.prefix));
    let all = all.filter(|(_, name)| query.selects(name));
    let first = first(limit + 1, all.map(|(id, _)| id).filter(|id| is_seen(*id)));
    let views = first.iter();
    let views = views.filter_map(|id| {
        let mut view = machine.session_view(zone, *id, now)?;
        let is_seen = |key: &[u8]| sight.has(key);
        view.locks.retain(|key| is_seen(key.as_bytes()));
        view.tickets.retain(|ticket| {
            let hidden = machine.lock_besides(zone, Found::Ticket(*ticket), is_seen);
            hidden.is_none()
        });
        Some(view)
    });
    let (sessions, more) = page(limit, views, |view| {
        let keys = view.locks.iter().map(|key| key.as_bytes().len());
        view.identifier.len() + keys.sum::<usize>()
    });
    SessionPage { sessions, more }
}

/// The content of one session, with its grants after the fence `after`, or the reason why there is
/// no such session.
pub fn session_contents(
    machine: &Machine,
    (zone, id): (ZoneId, SessionId),
    after: Fence,
    now: ClusterTime,
) -> Result<SessionContents, Refusal> {
    let next = machine.next_seq(zone, id)?;
    let session = machine.session_view(zone, id, now);
    let session = session.ok_or(Refusal::SessionGone)?;
    let grants = machine.grants_in((zone, id), after, now);
    let (grants, more) = page(PAGE_MAX, grants, |grant| {
        let keys = grant.parts.iter().map(|part| part.key.as_bytes().len());
        grant.holder.len() + keys.sum::<usize>()
    });
    let is_first = after == Fence::default();
    let waiting = machine.waiting_in(zone, id, now).filter(|_| is_first);
    // Later pages do not repeat the waiting claims, so this page has room for as many as a session
    // can have.
    let window = usize::try_from(SESSION_WINDOW).unwrap_or(PAGE_MAX);
    let bytes = window * (KEY_BYTES_MAX + HOLDER_BYTES_MAX);
    let (waiting, _) = page_within(bytes, PAGE_MAX, waiting, len_of_waiting);
    Ok(SessionContents {
        session: id,
        identifier: session.identifier,
        ttl_ms: session.ttl_ms,
        remaining_ms: session.remaining_ms,
        grace_ms: machine.grace_of(zone, id),
        next,
        grants,
        more,
        waiting,
    })
}

/// The waiting claims of a zone that `query` selects, at most its limit and `PAGE_MAX`. A claim is
/// left out if the reader may not see all of its locks. The function walks all waiting claims and
/// needs memory for one page.
pub fn waiting(
    machine: &Machine,
    zone: ZoneId,
    query: &TicketQuery,
    sight: &Reach<'_>,
    now: ClusterTime,
) -> TicketPage {
    let limit = query.limit.min(PAGE_MAX);
    let is_meant = |key: &[u8]| is_selected(key, &query.prefix, query.selector.as_ref());
    let is_seen = |id: &TicketId| {
        let hidden = || machine.lock_besides(zone, Found::Ticket(*id), |key| sight.has(key));
        sight.has_all() || hidden().is_none()
    };
    let all = machine.tickets_of(zone, query.after, is_meant);
    let first = first(limit + 1, all.filter(is_seen));
    let views = first.iter();
    let views = views.filter_map(|id| machine.blocked_view(zone, *id, now));
    let (claims, more) = page(limit, views, |view| {
        let by = view.by.iter();
        let by = by.map(|one| one.key.as_bytes().len() + one.holder.len());
        len_of_waiting(&view.claim) + by.sum::<usize>()
    });
    TicketPage { claims, more }
}

fn len_of_waiting(view: &WaitingView) -> usize {
    let keys = view.parts.iter().map(|part| part.key.as_bytes().len());
    view.waiter.holder.len() + keys.sum::<usize>()
}

/// The `limit` smallest items, in order.
fn first<T: Ord>(limit: usize, all: impl Iterator<Item = T>) -> Vec<T> {
    // The greatest is on top, and is removed when a smaller one arrives.
    let mut first = BinaryHeap::with_capacity(limit + 1);
    for one in all {
        first.push(one);
        if first.len() > limit {
            first.pop();
        }
    }
    first.into_sorted_vec()
}
