//! The requests that earlier rounds had no room for. Zones and renewals take turns.
//!
//! The node must hear of a request before it hears that its caller or its connection is gone. So that
//! news waits with the request.

use std::collections::{BTreeMap, BTreeSet};
use tenure_core::base::collections::fair_queue::FairQueue;
use tenure_core::base::ids::Tag;
use tenure_core::node::input::{Input, Request};

#[derive(Default)]
pub(crate) struct Backlog {
    order: FairQueue<Tag>,
    requests: BTreeMap<Tag, BackloggedRequest>,
    /// The connections that have ended, and still have requests here.
    closed: BTreeSet<u64>,
}

struct BackloggedRequest {
    request: Box<Request>,
    /// Set when the caller is gone: whether it returns.
    caller_returns: Option<bool>,
}

impl Backlog {
    pub(crate) const fn len(&self) -> usize {
        self.order.len()
    }

    pub(crate) const fn is_empty(&self) -> bool {
        self.order.is_empty()
    }

    pub(crate) fn push(&mut self, tag: Tag, request: Box<Request>) {
        self.order.push(request.lane(), tag);
        let returns = None;
        self.requests.insert(
            tag,
            BackloggedRequest {
                request,
                caller_returns: returns,
            },
        );
    }

    /// Keeps the news that a caller is gone, if its request is here. Returns whether it is.
    pub(crate) fn defer_caller_gone(&mut self, tag: Tag, returns: bool) -> bool {
        let waiting = self.requests.get_mut(&tag);
        waiting
            .map(|waiting| waiting.caller_returns = Some(returns))
            .is_some()
    }

    /// Keeps the news that a connection has ended, if it has requests here. Returns whether it has.
    pub(crate) fn defer_connection_closed(&mut self, conn: u64) -> bool {
        self.has_connection_requests(conn) && self.closed.insert(conn)
    }

    /// Adds requests to `inputs` until they have cost `budget`.
    pub(crate) fn take_within_budget(&mut self, mut budget: usize, inputs: &mut Vec<Input>) {
        while budget > 0
            && let Some(tag) = self.order.pop()
        {
            let Some(BackloggedRequest {
                request,
                caller_returns: returns,
            }) = self.requests.remove(&tag)
            else {
                continue;
            };
            let conn = tag.conn;
            budget = budget.saturating_sub(request.cost());
            inputs.push(Input::Request { tag, request });
            inputs.extend(returns.map(|returns| Input::Gone { tag, returns }));
            if self.closed.contains(&conn) && !self.has_connection_requests(conn) {
                self.closed.remove(&conn);
                inputs.push(Input::Closed { conn });
            }
        }
    }

    fn has_connection_requests(&self, conn: u64) -> bool {
        let mut later = self.requests.range(Tag { conn, request: 0 }..);
        later.next().is_some_and(|(tag, _)| tag.conn == conn)
    }
}
