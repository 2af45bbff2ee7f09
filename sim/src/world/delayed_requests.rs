//! Requests that are held back before they reach a node: in a frozen balancer, in the client's
//! kernel, or at a paused server. Their clients give up and go on at other servers.

use super::World;
use crate::Nanos;
use crate::check::request_deadlines::is_timed_from_sending;
use crate::run::coverage::Mark;
use crate::scenario::{Fault, MS, SECOND};
use std::collections::BTreeMap;
use tenure_core::base::limits::{DEDUPE_MS, REQUEST_TIMEOUT};
use tenure_core::node::NodeView;
use tenure_core::node::input::{ClientRequest, Request};
use tenure_core::protocol::command::RetryIdentity;

/// For how long the answer to a request with a key is remembered.
const REMEMBERED: Nanos = DEDUPE_MS * MS;

/// The longest hold of a request with a key whose time counts from its arrival. No server can tell
/// a later copy from a new request, so nothing is promised for it.
const UNDATED_HOLD_MAX: Nanos = REMEMBERED / 2;

/// The longest time after a pause until a host has read the requests that waited for it.
const READ_AFTER_PAUSE: Nanos = 300 * MS;

/// Whether a dated request is too old after `held`, at a server whose last entry is too old for the date
/// of a retry. The server then leaves the refusal to the log.
pub(super) fn is_late_after_idle_time(
    request: &Request,
    held: Nanos,
    server: &NodeView<'_>,
) -> bool {
    let idle = server.time.since(server.machine.stamp());
    let is_late = u128::from(held) > REQUEST_TIMEOUT.as_nanos();
    is_late && is_timed_from_sending(request) && idle >= REQUEST_TIMEOUT / 2
}

/// The holds in progress.
#[derive(Debug, Default)]
pub(super) struct RequestDelays {
    /// Until when the requests for each server are held back.
    ends: BTreeMap<usize, Nanos>,
    /// The end of the latest long hold or pause. There is one at a time, so clients get their
    /// answers elsewhere while they may still repeat their requests.
    long_end: Nanos,
    /// The server that is paused until then, if it is a pause.
    paused: Option<usize>,
}

impl RequestDelays {
    /// Until when the requests for a server are held back.
    pub(super) fn delayed_until(&self, server: usize) -> Nanos {
        let paused = (self.paused == Some(server)).then_some(self.long_end + READ_AFTER_PAUSE);
        self.ends.get(&server).copied().max(paused).unwrap_or(0)
    }
}

impl World {
    /// Holds back the requests for a server, at most until the faults end.
    pub(super) fn delay_requests(&mut self, fault: Fault, server: usize) {
        let is_long = fault != Fault::HoldRequests;
        if is_long && self.now < self.delays.long_end {
            return;
        }
        let time = if is_long {
            self.nemesis.range(REMEMBERED, 2 * REMEMBERED)
        } else {
            self.nemesis.log_uniform(300 * MS, 15 * SECOND)
        };
        let end = self.plan.safety.min(self.now + time);
        if is_long {
            self.delays.long_end = end;
            self.delays.paused = (fault == Fault::PauseLong).then_some(server);
        }
        if fault == Fault::PauseLong {
            let is_whole = end - self.now > REMEMBERED;
            self.marks.hit_if(is_whole, Mark::LongPause);
            self.pause_server(server, end - self.now);
        } else {
            let end = end.max(self.delays.delayed_until(server));
            self.delays.ends.insert(server, end);
        }
    }

    /// When a request reaches its server, and from when the server can learn that its client has
    /// disconnected. Without a hold the request arrives at `at`.
    pub(super) fn request_arrival_times(
        &mut self,
        server: usize,
        request: &mut Request,
        at: Nanos,
    ) -> (Nanos, Nanos) {
        let mut held = self.delays.delayed_until(server).saturating_sub(self.now);
        if self.delays.paused == Some(server) && self.now < self.delays.long_end {
            // A host reads its sockets in any order, so the node may hear the present time first.
            // The host notices its pause, and stamps the request with an earlier time.
            request.timing.arrived = Some(self.servers[server].clock.read(self.now));
            let at = at.max(self.delays.long_end) + self.wire.below(READ_AFTER_PAUSE);
            return (at, at + self.wire.log_uniform(1, 100 * MS));
        }
        if held == 0 {
            return (at, at + 1);
        }
        let is_renewal = matches!(request.body, ClientRequest::Renew { .. });
        if matches!(request.client, RetryIdentity::Key(_))
            && !is_renewal
            && !is_timed_from_sending(request)
        {
            held = held.min(UNDATED_HOLD_MAX);
        }
        self.marks.hit_if(held > SECOND, Mark::RequestHeld);
        self.marks.hit_if(held > REMEMBERED, Mark::RequestHeldLong);
        let at = at + held;
        (at, at + self.wire.log_uniform(1, 100 * MS))
    }
}
