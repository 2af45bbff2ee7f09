//! Takes the inputs of one round from the inbox, up to a fixed cost for peers and for callers
//! (rule 52).

use super::{Host, NodeInterface, SHUTDOWN_TIMEOUT};
use crate::client_connections::Arrival;
use crate::metrics::to_gauge_value;
use crate::node_input_queues::{CallerEvent, PeerEvent};
use crate::peer_transport::Peers;
use crate::storage_traits::Log;
use tenure_core::base::ids::Tag;
use tenure_core::base::time::HostTime;
use tenure_core::machine::OldTokenCount;
use tenure_core::node::input::{Input, Request};
use tenure_core::replica::message::Message;
use tenure_rt::clock;

/// The cost after which a round takes no further message of a peer, no further request, and no further
/// end of a search. A plain message or request costs 1, and takes some microseconds.
pub(super) const ROUND_COST_MAX: usize = 256;
/// The events of callers that a round takes. Requests beyond its cost go to the backlog. Each open
/// request of a connection that ends counts as one.
pub(super) const CALLER_EVENTS_MAX: usize = 1024;
/// The requests in the backlog: all that eight native connections may have open.
const BACKLOG_MAX: usize = 32 << 10;
/// The bytes of entries, and the forwarded commands, that take as long as a plain message.
const BYTES_A_UNIT: usize = 2048;
const PROPOSALS_A_UNIT: usize = 4;

fn message_cost(message: &Message) -> usize {
    1 + match message {
        Message::Accept { entries, .. } | Message::Decided { entries, .. } => {
            let bytes: usize = entries.iter().map(|entry| entry.bytes().len()).sum();
            entries.len() + bytes / BYTES_A_UNIT
        }
        Message::Forward { proposals } => proposals.len() / PROPOSALS_A_UNIT,
        _ => 0,
    }
}

/// The state of a round while it takes the events of callers.
struct RoundIntake {
    now: HostTime,
    /// What further requests may cost.
    budget: usize,
    /// The callers of earlier rounds that went away.
    gone: Vec<Input>,
}

impl<N: NodeInterface, L: Log, P: Peers> Host<N, L, P> {
    pub(super) fn take_peer_events(&mut self) {
        let mut cost = 0;
        while cost < ROUND_COST_MAX {
            let first = self.from_peer.take();
            let Some(event) = first.or_else(|| self.inbox.peers.try_recv().ok()) else {
                break;
            };
            cost += self.on_peer_event(event);
        }
        self.metrics
            .peer_inbox
            .set(to_gauge_value(self.inbox.peers.len()));
    }

    /// Returns the cost of the event.
    fn on_peer_event(&mut self, event: PeerEvent) -> usize {
        match event {
            PeerEvent::Message(from, boot, message) => {
                let cost = message_cost(&message);
                self.inputs.push(Input::Peer {
                    from,
                    boot,
                    message,
                });
                return cost;
            }
            PeerEvent::Link(peer, up) => self.inputs.push(Input::Link { peer, up }),
            PeerEvent::Stop => {
                // A leader first transfers its leadership, if another server can take over soon.
                self.inputs.push(Input::Stop);
                self.handover_until = Some(clock::now().plus(SHUTDOWN_TIMEOUT));
                self.keeps_leading = false;
            }
            PeerEvent::Fail(error) => {
                self.stopping = true;
                self.failed = Some(error);
            }
        }
        1
    }

    pub(super) fn take_caller_events(&mut self, now: HostTime) {
        let mut intake = RoundIntake {
            now,
            budget: ROUND_COST_MAX,
            gone: Vec::new(),
        };
        self.inputs.extend(self.callers.take_congestion_inputs());
        for _ in 0..CALLER_EVENTS_MAX {
            let first = self.from_caller.take();
            let Some(event) = first.or_else(|| self.inbox.callers.try_recv().ok()) else {
                break;
            };
            if self.is_blocked_by_backlog(&event) {
                self.from_caller = Some(event);
                break;
            }
            self.on_caller_event(event, &mut intake);
        }
        self.backlog
            .take_within_budget(intake.budget, &mut self.inputs);
        // As many as a round can begin, so that they do not pile up.
        let searches = self
            .abandoned_searches
            .len()
            .min(ROUND_COST_MAX / Request::SEARCH_COST);
        intake
            .gone
            .extend(self.abandoned_searches.drain(..searches));
        // The node must learn of callers that went away before it learns of decisions. Otherwise it
        // would answer a caller that is gone with a grant, and treat the grant as received.
        self.inputs.splice(..0, intake.gone);
    }

    /// Whether an event waits for the backlog, and with it all later ones.
    fn is_blocked_by_backlog(&self, event: &CallerEvent) -> bool {
        match event {
            CallerEvent::Request(..) => self.backlog.len() >= BACKLOG_MAX,
            // They come after all earlier requests.
            CallerEvent::Secrets(..) | CallerEvent::CountOlder(..) => !self.backlog.is_empty(),
            CallerEvent::Open(..)
            | CallerEvent::Gone { .. }
            | CallerEvent::Drained(_)
            | CallerEvent::Close(_) => false,
        }
    }

    fn on_caller_event(&mut self, event: CallerEvent, intake: &mut RoundIntake) {
        match event {
            CallerEvent::Open(conn, replies) => self.callers.open(conn, replies),
            CallerEvent::Request(tag, request, _place) => {
                let arrival = Arrival {
                    at: intake.now,
                    is_search: request.is_search(),
                };
                if !self.callers.register_request(tag, &request, arrival) {
                    return;
                }
                if intake.budget > 0 && self.backlog.is_empty() {
                    intake.budget = intake.budget.saturating_sub(request.cost());
                    self.inputs.push(Input::Request { tag, request });
                } else {
                    self.backlog.push(tag, request);
                }
            }
            CallerEvent::Gone { tag, returns } => {
                if let Some(arrival) = self.callers.abandon_request(tag, returns) {
                    self.on_caller_gone(tag, arrival, returns, intake);
                }
            }
            CallerEvent::Drained(conn) => self.inputs.extend(self.callers.on_drained(conn)),
            CallerEvent::Close(conn) => {
                if let Some((tag, arrival)) = self.callers.pop_request_of_closed(conn) {
                    self.on_caller_gone(tag, arrival, false, intake);
                    self.from_caller = Some(CallerEvent::Close(conn));
                } else if !self.backlog.defer_connection_closed(conn) {
                    self.inputs.push(Input::Closed { conn });
                }
            }
            CallerEvent::Secrets(secrets, authorities) => {
                self.inputs.push(Input::Secrets {
                    secrets,
                    authorities,
                });
            }
            CallerEvent::CountOlder(than, reply_to) => self.age_queries.push((
                than.map(|(slot, stamp)| OldTokenCount::new(slot, stamp)),
                reply_to,
            )),
        }
    }

    fn on_caller_gone(
        &mut self,
        tag: Tag,
        arrival: Arrival,
        returns: bool,
        intake: &mut RoundIntake,
    ) {
        if self.backlog.defer_caller_gone(tag, returns) {
            return;
        }
        let input = Input::Gone { tag, returns };
        if arrival.at == intake.now {
            self.inputs.push(input); // its request is among these inputs
        } else if arrival.is_search {
            self.abandoned_searches.push_back(input);
        } else {
            intake.gone.push(input);
        }
    }
}
