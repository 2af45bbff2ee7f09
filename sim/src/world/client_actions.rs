//! The actions of clients, and the storages behind their locks.

use super::delayed_requests::is_late_after_idle_time;
use super::event_queue::Event;
use super::{Phase, World};
use crate::Nanos;
use crate::run::coverage::Mark;
use crate::scenario::SECOND;
use crate::server::node_id;
use crate::workload::{Client, ClientAction, ClientContext};
use tenure_core::base::ids::{Fence, Tag};
use tenure_core::node::input::{Input, Request};
use tenure_core::protocol::key::Key;

impl World {
    pub(super) fn with_client(
        &mut self,
        client: usize,
        act: impl FnOnce(&mut Client, &mut ClientContext<'_>),
    ) {
        let mut acts = Vec::new();
        let mut scene = ClientContext {
            now: self.now,
            servers: self.servers.len(),
            draining: self.phase == Phase::Draining,
            checkers: &mut self.checkers,
            marks: &mut self.marks,
            actions: &mut acts,
        };
        act(&mut self.clients[client], &mut scene);
        for wish in acts {
            self.handle_client_action(client, wish);
        }
    }

    fn handle_client_action(&mut self, client: usize, act: ClientAction) {
        let travel = 30_000 + self.wire.exponential(self.net.knobs().delay_mean);
        match act {
            ClientAction::Send {
                server,
                tag,
                mut request,
            } => {
                let server = self.reachable_server(server);
                let sent = self.now;
                let (at, gone_at) = self.request_arrival_times(server, &mut request, sent + travel);
                self.requests.insert(tag, (server, gone_at));
                self.queue.push(
                    at,
                    Event::Request {
                        server,
                        tag,
                        request,
                        sent,
                    },
                );
            }
            ClientAction::Disconnect { server, tag } => {
                let (server, gone_at) = self.requests.remove(&tag).unwrap_or((server, 0));
                let at = (self.now + travel).max(gone_at);
                self.queue.push(at, Event::Disconnected { server, tag });
            }
            ClientAction::Close { server, conn } => {
                let at = (self.now + travel).max(self.delays.delayed_until(server) + 1);
                self.queue.push(at, Event::Closed { server, conn });
            }
            ClientAction::Wake { at, reason } => {
                let life = self.clients[client].crash_count();
                self.queue.push(
                    at.max(self.now + 1),
                    Event::Client {
                        client,
                        crashes: life,
                        reason,
                    },
                );
            }
            ClientAction::Write { key, fence } => {
                let late = self.wire.chance(200_000);
                self.marks.hit_if(late, Mark::LateWrite);
                let travel = if late {
                    self.wire.exponential(3 * SECOND)
                } else {
                    travel
                };
                self.queue
                    .push(self.now + travel, Event::Store { key, fence });
            }
        }
    }

    /// A request arrives at a server. It is lost if the server does not run.
    pub(super) fn deliver_request(
        &mut self,
        server: usize,
        tag: Tag,
        mut request: Request,
        sent: Nanos,
    ) {
        if let Some(process) = self.servers[server].process_ref() {
            let is_abandoned = self.now > sent + SECOND && !self.requests.contains_key(&tag);
            self.marks.hit_if(is_abandoned, Mark::AbandonedArrives);
            self.checkers.open_requests.on_request(process, tag);
            let view = process.node.view();
            let is_late = is_late_after_idle_time(&request, self.now - sent, &view);
            self.marks.hit_if(is_late, Mark::LateAfterIdleTime);
            let history = &mut self.checkers.replay;
            let acknowledged = history.reads.answered;
            let known = view.machine.shared_config().rights();
            history
                .refusals
                .on_request(tag, &request, acknowledged, known, &mut self.marks);
            history
                .not_applied
                .on_request(node_id(server), process.boot, tag, &request);
            let has_waited_here = request.timing.arrived.is_some();
            let arrived = if has_waited_here { sent } else { self.now };
            let level = view.machine.level();
            history.deadlines.on_request(
                node_id(server),
                process.boot,
                level,
                &request,
                sent,
                arrived,
            );
            if !has_waited_here {
                request.timing.arrived = Some(self.servers[server].clock.read(self.now));
            }
            self.push_input(server, Input::request(tag, request));
        }
    }

    /// In the liveness phase clients find a healthy server.
    fn reachable_server(&self, server: usize) -> usize {
        let is_right = self.healthy.contains(&server) && self.is_serving_clients(server);
        if self.phase == Phase::Safety || is_right {
            return server;
        }
        let take = (0..self.servers.len()).filter(|index| self.is_serving_clients(*index));
        let take: Vec<usize> = take.collect();
        let whole = take.iter().filter(|index| self.healthy.contains(index));
        let whole: Vec<usize> = whole.copied().collect();
        // Servers that joined later are healthy, too.
        let those = if whole.is_empty() { take } else { whole };
        those[server % those.len()]
    }

    /// The storage behind a lock accepts a write, unless it has seen a higher fence.
    pub(super) fn write_with_fence(&mut self, key: Key, fence: Fence) {
        let seen = self.stores.entry(key).or_default();
        if fence < *seen {
            self.marks.hit(Mark::LateWriteRefused);
            return;
        }
        *seen = fence;
    }
}
