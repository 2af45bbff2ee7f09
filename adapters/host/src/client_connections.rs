//! The connections of callers, and their open requests.

use crate::metrics::RequestMetrics;
use crate::node_input_queues::Replies;
use prometheus::Histogram;
use std::collections::BTreeMap;
use tenure_core::base::collections::sequence_map::SequenceMap;
use tenure_core::base::ids::{Tag, ZoneId};
use tenure_core::base::time::HostTime;
use tenure_core::node::input::{ClientRequest, Input, Request};
use tenure_core::node::output::Reply;
use tenure_core::protocol::answer::Answer;

/// All connections of callers.
pub(crate) struct Connections {
    pub(crate) metrics: RequestMetrics,
    open: BTreeMap<u64, Connection>,
    /// The connections with replies that were not flushed.
    unflushed: Vec<u64>,
    /// The connections that have become congested, until the node is told.
    congested: Vec<u64>,
}

struct Connection {
    replies: Box<dyn Replies>,
    /// The requests whose last reply is still to come.
    requests: SequenceMap<TimedRequest>,
    is_unflushed: bool,
    is_congested: bool,
}

/// When a round took a request, and its kind.
#[derive(Clone, Copy)]
pub(crate) struct Arrival {
    pub(crate) at: HostTime,
    pub(crate) is_search: bool,
}

struct TimedRequest {
    arrival: Arrival,
    /// The metric for the time until the next reply.
    latency: Histogram,
    zone: ZoneId,
    /// Whether the request waits in a queue, or for events.
    may_take_long: bool,
    /// Whether the caller leaves after one more reply.
    ends_after_reply: bool,
}

impl Connections {
    pub(crate) const fn new(metrics: RequestMetrics) -> Self {
        Self {
            metrics,
            open: BTreeMap::new(),
            unflushed: Vec::new(),
            congested: Vec::new(),
        }
    }

    pub(crate) fn open(&mut self, conn: u64, replies: Box<dyn Replies>) {
        let caller = Connection {
            replies,
            requests: SequenceMap::default(),
            is_unflushed: false,
            is_congested: false,
        };
        let old = self.open.insert(conn, caller);
        assert!(old.is_none(), "a connection's number is used once");
    }

    /// Registers the request `tag`. Returns false if its connection has ended.
    pub(crate) fn register_request(
        &mut self,
        tag: Tag,
        request: &Request,
        arrival: Arrival,
    ) -> bool {
        let operation = &request.body;
        let waiting = TimedRequest {
            arrival,
            latency: self.metrics.latency_histogram(operation).clone(),
            zone: request.zone,
            may_take_long: matches!(operation, ClientRequest::Watch(_)),
            ends_after_reply: false,
        };
        let caller = self.open.get_mut(&tag.conn);
        caller.is_some_and(|caller| caller.requests.insert(tag.request, waiting))
    }

    /// Forgets the request `tag`: at once, or after one more reply if the caller `returns`. The
    /// result is the request's arrival, if it was open.
    pub(crate) fn abandon_request(&mut self, tag: Tag, returns: bool) -> Option<Arrival> {
        let caller = self.open.get_mut(&tag.conn)?;
        if !returns {
            return Some(caller.requests.remove(tag.request)?.arrival);
        }
        let waiting = caller.requests.get_mut(tag.request)?;
        waiting.ends_after_reply = true;
        Some(waiting.arrival)
    }

    /// Forgets one open request of a connection that has ended, and returns it with its arrival.
    /// If there is none, it forgets the connection.
    pub(crate) fn pop_request_of_closed(&mut self, conn: u64) -> Option<(Tag, Arrival)> {
        let Some((request, waiting)) = self.open.get_mut(&conn)?.requests.pop_first() else {
            self.open.remove(&conn);
            return None;
        };
        Some((Tag { conn, request }, waiting.arrival))
    }

    /// Passes a reply to its connection, if the request is still open.
    pub(crate) fn deliver_reply(&mut self, tag: Tag, reply: Reply, now: HostTime) {
        let Some(caller) = self.open.get_mut(&tag.conn) else {
            return;
        };
        let Some(waiting) = caller.requests.get_mut(tag.request) else {
            return;
        };
        let took = now.since(waiting.arrival.at).as_secs_f64();
        if is_final_reply(&reply) {
            waiting.latency.observe(took);
            self.metrics.count_refusal(&reply);
            caller.requests.remove(tag.request);
        } else if waiting.ends_after_reply {
            caller.requests.remove(tag.request);
        } else if !waiting.may_take_long {
            waiting.latency.observe(took);
            waiting.latency = self.metrics.zones.wait_histogram(waiting.zone).clone();
            waiting.may_take_long = true;
        }
        caller.replies.deliver(tag.request, reply);
        if !caller.is_unflushed {
            caller.is_unflushed = true;
            self.unflushed.push(tag.conn);
        }
    }

    /// Whether a caller waits for an answer that may come soon. Requests in a wait queue do not
    /// count.
    pub(crate) fn is_reply_expected_soon(&self) -> bool {
        let mut waiting = self
            .open
            .values()
            .flat_map(|connection| connection.requests.values());
        waiting.any(|waiting| !waiting.may_take_long)
    }

    pub(crate) fn flush_replies(&mut self) {
        for conn in self.unflushed.drain(..) {
            if let Some(caller) = self.open.get_mut(&conn) {
                caller.is_unflushed = false;
                caller.replies.flush();
                if caller.replies.is_congested() && !caller.is_congested {
                    caller.is_congested = true;
                    self.congested.push(conn);
                }
            }
        }
    }

    pub(crate) const fn has_unreported_congestion(&self) -> bool {
        !self.congested.is_empty()
    }

    /// The inputs that tell the node which connections have become congested.
    pub(crate) fn take_congestion_inputs(&mut self) -> impl Iterator<Item = Input> {
        let conns = self.congested.drain(..);
        let is_congested = true;
        conns.map(move |conn| Input::Congestion { conn, is_congested })
    }

    /// The input that tells the node that a connection has caught up, if it was congested.
    pub(crate) fn on_drained(&mut self, conn: u64) -> Option<Input> {
        let caller = self.open.get_mut(&conn)?;
        let is_congested = false;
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
