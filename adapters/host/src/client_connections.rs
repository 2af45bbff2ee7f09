//! The connections of callers, and their open requests.

use crate::metrics::RequestMetrics;
use crate::node_sender::Replies;
use prometheus::Histogram;
use std::collections::BTreeMap;
use tenure_core::base::ids::{Tag, ZoneId};
use tenure_core::base::time::HostTime;
use tenure_core::collections::sequence_map::SequenceMap;
use tenure_core::node::input::{ClientRequest, Input, Request};
use tenure_core::node::output::Reply;
use tenure_core::protocol::answer::Answer;

/// All connections of callers.
pub(crate) struct Connections {
    pub(crate) metrics: RequestMetrics,
    open: BTreeMap<u64, Connection>,
    /// The connections with replies that were not flushed.
    touched: Vec<u64>,
    /// The connections that have become congested, until the node is told.
    congested: Vec<u64>,
}

struct Connection {
    replies: Box<dyn Replies>,
    /// The requests whose last reply is still to come.
    waiting: SequenceMap<TimedRequest>,
    touched: bool,
    is_congested: bool,
}

struct TimedRequest {
    since: HostTime,
    /// The metric for the time until the next reply.
    measured: Histogram,
    zone: ZoneId,
    /// Whether the request waits in a queue, or for events.
    may_take_long: bool,
    /// Whether the caller leaves after one more reply.
    leaves: bool,
}

impl Connections {
    pub(crate) const fn new(metrics: RequestMetrics) -> Self {
        Self {
            metrics,
            open: BTreeMap::new(),
            touched: Vec::new(),
            congested: Vec::new(),
        }
    }

    pub(crate) fn open(&mut self, conn: u64, replies: Box<dyn Replies>) {
        let caller = Connection {
            replies,
            waiting: SequenceMap::default(),
            touched: false,
            is_congested: false,
        };
        let old = self.open.insert(conn, caller);
        assert!(old.is_none(), "a connection's number is used once");
    }

    /// Registers the request `tag`. Returns false if its connection has ended.
    pub(crate) fn register_request(&mut self, tag: Tag, request: &Request, now: HostTime) -> bool {
        let operation = &request.ask;
        let waiting = TimedRequest {
            since: now,
            measured: self.metrics.latency_for(operation).clone(),
            zone: request.zone,
            may_take_long: matches!(operation, ClientRequest::Watch(_)),
            leaves: false,
        };
        let caller = self.open.get_mut(&tag.conn);
        caller.is_some_and(|caller| caller.waiting.insert(tag.request, waiting))
    }

    /// Forgets the request `tag`: at once, or after one more reply if the caller `returns`. The
    /// result is the time at which the request came, if it was open.
    pub(crate) fn abandon_request(&mut self, tag: Tag, returns: bool) -> Option<HostTime> {
        let caller = self.open.get_mut(&tag.conn)?;
        if !returns {
            return Some(caller.waiting.remove(tag.request)?.since);
        }
        let waiting = caller.waiting.get_mut(tag.request)?;
        waiting.leaves = true;
        Some(waiting.since)
    }

    /// Forgets one open request of a connection that has ended, and returns it with the time at which
    /// it came. If there is none, it forgets the connection.
    pub(crate) fn close_next_request(&mut self, conn: u64) -> Option<(Tag, HostTime)> {
        let Some((request, waiting)) = self.open.get_mut(&conn)?.waiting.pop_first() else {
            self.open.remove(&conn);
            return None;
        };
        Some((Tag { conn, request }, waiting.since))
    }

    /// Passes a reply to its connection, if the request is still open.
    pub(crate) fn deliver(&mut self, tag: Tag, reply: Reply, now: HostTime) {
        let Some(caller) = self.open.get_mut(&tag.conn) else {
            return;
        };
        let Some(waiting) = caller.waiting.get_mut(tag.request) else {
            return;
        };
        let took = now.since(waiting.since).as_secs_f64();
        if is_final_reply(&reply) {
            waiting.measured.observe(took);
            self.metrics.count_refusal(&reply);
            caller.waiting.remove(tag.request);
        } else if waiting.leaves {
            caller.waiting.remove(tag.request);
        } else if !waiting.may_take_long {
            waiting.measured.observe(took);
            waiting.measured = self.metrics.zones.wait_histogram(waiting.zone).clone();
            waiting.may_take_long = true;
        }
        caller.replies.deliver(tag.request, reply);
        if !caller.touched {
            caller.touched = true;
            self.touched.push(tag.conn);
        }
    }

    /// Whether a caller waits for an answer that may come soon. Requests in a wait queue do not
    /// count.
    pub(crate) fn has_pending_replies(&self) -> bool {
        let mut waiting = self.open.values().flat_map(|it| it.waiting.values());
        waiting.any(|waiting| !waiting.may_take_long)
    }

    /// Sends the delivered replies.
    pub(crate) fn flush(&mut self) {
        for conn in self.touched.drain(..) {
            if let Some(caller) = self.open.get_mut(&conn) {
                caller.touched = false;
                caller.replies.flush();
                if caller.replies.is_congested() && !caller.is_congested {
                    caller.is_congested = true;
                    self.congested.push(conn);
                }
            }
        }
    }

    /// The inputs that tell the node which connections have become congested.
    pub(crate) fn take_congested(&mut self) -> impl Iterator<Item = Input> {
        let (conns, is_congested) = (self.congested.drain(..), true);
        conns.map(move |conn| Input::Congestion { conn, is_congested })
    }

    /// The input that tells the node that a connection has caught up, if it was congested.
    pub(crate) fn on_drained(&mut self, conn: u64) -> Option<Input> {
        let (caller, is_congested) = (self.open.get_mut(&conn)?, false);
        std::mem::take(&mut caller.is_congested).then_some(Input::Congestion { conn, is_congested })
    }
}

fn is_final_reply(reply: &Reply) -> bool {
    !matches!(
        reply,
        Reply::Decided {
            answer: Answer::Queued { .. } | Answer::Offered { .. },
            ..
        }
    )
}
