//! Shows the grants and waiting claims of one session.

use super::waiting_claim_list::waiting_text_bytes;
use super::{ItemView, QueryProgress, QueryReader, WaitingView, take_page, take_page_within_bytes};
use crate::base::ids::{Fence, RequestSeq, SessionId};
use crate::base::limits::{HOLDER_BYTES_MAX, KEY_BYTES_MAX, PAGE_MAX, SESSION_WINDOW};
use crate::machine::ReadBudget;
use crate::protocol::answer::{Grant, Refusal};
use alloc::vec::Vec;
use bytes::Bytes;
use core::task::{Poll, ready};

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
    /// The items that those grants hold, in the same order. Each has the fence of its grant.
    pub items: Vec<ItemView>,
    /// Whether more grants follow.
    pub more: bool,
    /// The session's waiting claims, at most `PAGE_MAX`. Only on the first page.
    pub waiting: Vec<WaitingView>,
}

impl SessionContents {
    /// The item that a grant of this page holds.
    pub fn item_of(&self, grant: &Grant) -> Option<&ItemView> {
        let at = self
            .items
            .binary_search_by_key(&Some(grant.fence), |item| item.fence);
        self.items.get(at.ok()?)
    }
}

impl QueryReader<'_> {
    /// The content of one session, with its grants after the fence `after`, or the reason why there
    /// is no such session. If that grant has ended, the start of the page is searched in slices.
    pub(crate) fn poll_session_contents(
        self,
        id: SessionId,
        after: Fence,
        progress: &mut QueryProgress,
        budget: &mut ReadBudget,
    ) -> Poll<Result<SessionContents, Refusal>> {
        let machine = self.machine;
        let zone = self.zone;
        let now = self.now;
        let next = machine.next_request_seq(zone, id)?;
        let (_, last) = progress.grant.get_or_insert((id, after));
        let grants = machine.session_held_locks_after(zone, id, *last);
        for (fence, _) in grants.take_while(|(fence, _)| *fence <= after) {
            *last = fence;
            budget.charge_record();
            ready!(budget.yield_if_exhausted());
        }
        let session = machine.session_view(zone, id, now);
        let session = session.ok_or(Refusal::SessionGone)?;
        let grants = machine.session_grant_views(zone, id, *last, now);
        let grants = grants.map(|grant| (machine.item_view_by_fence(zone, grant.fence), grant));
        let (page, more) = take_page(PAGE_MAX, grants, grant_text_bytes, budget);
        let (items, grants): (Vec<_>, _) = page.into_iter().unzip();
        let is_first = after == Fence::default();
        let waiting = machine
            .session_waiting_views(zone, id, now)
            .take_while(|_| is_first);
        // Later pages do not repeat the waiting claims, so this page has room for as many as a session
        // can have.
        let window = usize::try_from(SESSION_WINDOW).unwrap_or(PAGE_MAX);
        let bytes = window * (KEY_BYTES_MAX + HOLDER_BYTES_MAX);
        let (waiting, _) =
            take_page_within_bytes(bytes, PAGE_MAX, waiting, waiting_text_bytes, budget);
        Poll::Ready(Ok(SessionContents {
            session: id,
            identifier: session.identifier,
            ttl_ms: session.ttl_ms,
            remaining_ms: session.remaining_ms,
            grace_ms: machine.session_grace_ms(zone, id),
            next,
            grants,
            items: items.into_iter().flatten().collect(),
            more,
            waiting,
        }))
    }
}

fn grant_text_bytes((item, grant): &(Option<ItemView>, Grant)) -> usize {
    let keys = grant.parts.iter().map(|part| part.key.as_bytes().len());
    grant.holder.len() + keys.sum::<usize>() + item.as_ref().map_or(0, ItemView::text_bytes)
}
