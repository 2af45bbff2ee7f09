//! Carries out the outputs of servers. Outputs to one destination keep their order, and those to
//! different ones are mixed. The server may crash between any two of them.

use super::event_queue::Event;
use super::{AUDIT_EVERY, Phase, World};
use crate::check::Checkers;
use crate::hardware::net::Frame;
use crate::run::coverage::Mark;
use crate::scenario::{MS, SECOND};
use crate::server::{DiskDone, index_of, node_id};
use crate::workload::ZONE;
use std::collections::{BTreeMap, VecDeque};
use tenure_core::base::ids::NodeId;
use tenure_core::base::limits::ELECTION_TIMEOUT_MIN;
use tenure_core::machine::StateScope;
use tenure_core::node::input::Input;
use tenure_core::node::output::{HaltReason, OperatorEvent, Output, TransferReason};
use tenure_core::replica::message::Message;

/// The destination of an output.
#[derive(Clone, Copy, Debug, Eq, Ord, PartialEq, PartialOrd)]
enum Destination {
    Peer(NodeId),
    Caller(u64),
    Log,
    Superblock,
    Reads,
    Snapshots,
    Operator,
}

fn destination(output: &Output) -> Destination {
    match output {
        Output::Send { to, .. } => Destination::Peer(*to),
        Output::Reply { tag, .. } => Destination::Caller(tag.conn),
        Output::Append { .. } => Destination::Log,
        Output::Promise { .. } | Output::StoreLevel { .. } => Destination::Superblock,
        Output::Load { .. } | Output::LoadChunk { .. } => Destination::Reads,
        Output::SnapshotChunk { .. }
        | Output::SnapshotAbandoned
        | Output::SnapshotDone { .. }
        | Output::History(_)
        | Output::Truncate { .. } => Destination::Snapshots,
        Output::Retire(_) | Output::Configured { .. } | Output::Event(_) | Output::Halt { .. } => {
            Destination::Operator
        }
    }
}

impl World {
    /// Runs a round of a server, with the inputs in its inbox.
    pub(super) fn run_server(&mut self, index: usize, start: u64) {
        let now = self.now;
        let server = &mut self.servers[index];
        if server.start != start {
            return;
        }
        let Some(process) = server.process() else {
            return;
        };
        if process.run_at != Some(now) {
            return;
        }
        process.run_at = None;
        if process.busy_until > now {
            let at = process.busy_until;
            self.schedule_round(index, at);
            return;
        }
        let late = server.tick_lateness(now);
        let is_starved = late > ELECTION_TIMEOUT_MIN.as_nanos() as crate::Nanos;
        self.marks.hit_if(is_starved, Mark::ClockStarved);
        let reports = self.reverts.before_round(server, self.plan.host.inputs_max);
        let outputs = server.run_round(now);
        let errors = &mut self.checkers.errors;
        self.reverts
            .after_round(server, &reports, &outputs, errors, &mut self.marks);
        let is_costly = server.is_busy_with_round(now + MS);
        self.marks.hit_if(is_costly, Mark::CostlyRound);
        self.rounds += 1;
        let audit = self.rounds.is_multiple_of(AUDIT_EVERY);
        self.check_round(index, &outputs, audit);
        self.trace_round(index, &outputs);
        if self.checkers.errors.first().is_some() {
            return;
        }
        self.handle_outputs(index, outputs);
        if self.servers[index].start == start {
            self.begin_log_sync(index);
            self.schedule_next_round(index);
        }
    }

    pub(super) fn schedule_next_round(&mut self, index: usize) {
        if let Some(at) = self.servers[index].next_round_time(self.now) {
            self.schedule_round(index, at);
        }
    }

    fn handle_outputs(&mut self, index: usize, outputs: Vec<Output>) {
        let start = self.servers[index].start;
        for output in self.shuffle_outputs(outputs) {
            if self.crashes_before_effect(index) || self.crashes_before_report(index, &output) {
                self.marks.hit(Mark::CrashBetweenOutputs);
                return;
            }
            self.pass_output_to_history(index, &output);
            self.handle_output(index, output);
            if self.servers[index].start != start {
                return;
            }
        }
    }

    /// Mixes the outputs, but keeps the order for each destination.
    fn shuffle_outputs(&mut self, outputs: Vec<Output>) -> Vec<Output> {
        if !self.plan.host.shuffle || outputs.len() < 2 {
            // The real host carries out messages and answers first.
            let (words, rest): (Vec<_>, Vec<_>) = outputs
                .into_iter()
                .partition(|output| matches!(output, Output::Send { .. } | Output::Reply { .. }));
            return words.into_iter().chain(rest).collect();
        }
        let mut queues: BTreeMap<Destination, VecDeque<Output>> = BTreeMap::new();
        for output in outputs {
            queues
                .entry(destination(&output))
                .or_default()
                .push_back(output);
        }
        let mut queues: Vec<VecDeque<Output>> = queues.into_values().collect();
        let mut ordered = Vec::new();
        while !queues.is_empty() {
            let one = self.crashes.index(queues.len());
            match queues[one].pop_front() {
                Some(output) => ordered.push(output),
                None => drop(queues.swap_remove(one)),
            }
        }
        ordered
    }

    /// Counts an effect of a server. Returns whether the server crashes before it.
    fn crashes_before_effect(&mut self, index: usize) -> bool {
        let server = &mut self.servers[index];
        let Some(left) = server.crash_in else {
            return false;
        };
        if left > 0 {
            server.crash_in = Some(left - 1);
            return false;
        }
        self.crash_server(index, Mark::Crash);
        true
    }

    fn handle_output(&mut self, index: usize, output: Output) {
        match output {
            Output::Send { to, message } => self.send(index, index_of(to), message),
            Output::Reply { tag, reply } => {
                let client = (tag.conn >> 32) as usize;
                if client >= self.clients.len() {
                    return; // the answer to an operator
                }
                let net = self.net.knobs();
                if self.wire.chance(net.drop_ppm) {
                    self.marks.hit(Mark::ReplyLost);
                    return;
                }
                let travel = 30_000 + self.wire.exponential(net.delay_mean);
                let reply = Box::new(reply);
                self.queue
                    .push(self.now + travel, Event::Reply { client, tag, reply });
            }
            Output::Append { number, record } => {
                if let Some(process) = self.servers[index].process() {
                    process.storage.append(number, record);
                }
            }
            Output::Promise { ballot, membership } => {
                let begun = self.servers[index].begin_promise_write(
                    self.now,
                    ballot,
                    membership,
                    &mut self.marks,
                );
                self.schedule_disk_op(index, begun);
            }
            Output::Load { from, upto } => {
                let entries = self.servers[index].load_entries(from, upto);
                self.marks.hit_if(!entries.is_empty(), Mark::Loaded);
                let mut slot = from;
                for entry in &entries {
                    self.checkers
                        .votes
                        .on_decided_entry(slot, entry, &mut self.checkers.errors);
                    slot = slot.next();
                }
                let begun = self.servers[index].delay_loaded_entries(self.now, from, entries);
                self.schedule_disk_op(index, begun);
            }
            Output::SnapshotChunk { .. }
            | Output::SnapshotAbandoned
            | Output::SnapshotDone { .. }
            | Output::Truncate { .. }
            | Output::LoadChunk { .. } => self.handle_snapshot_output(index, output),
            Output::StoreLevel { level } => {
                let begun = self.servers[index].begin_level_write(self.now, level, &mut self.marks);
                self.schedule_disk_op(index, begun);
            }
            Output::History(_) | Output::Retire(_) => {}
            Output::Configured { config } => self.on_config_changed(index, *config),
            Output::Event(note) => self.on_operator_event(index, &note),
            Output::Halt {
                reason: HaltReason::Removed { .. },
            } => self.on_server_removed(index),
            Output::Halt {
                reason: HaltReason::Role { .. },
            } => self.on_role_changed(index),
            Output::Halt { reason } => {
                let detail = format!("server {}: {reason}", index + 1);
                self.checkers.errors.record("no server halts", detail);
            }
        }
    }

    /// Checks a server's report that an operator took or revoked a grant, or ended a session.
    fn check_forced_report(&mut self, index: usize, note: &OperatorEvent, is_expected: bool) {
        let errors = &mut self.checkers.errors;
        errors.check(is_expected, "servers tell of what was taken", || {
            format!("server {} says {note:?}", index + 1)
        });
    }

    fn on_operator_event(&mut self, index: usize, note: &OperatorEvent) {
        match note {
            OperatorEvent::Leading { .. } => self.on_election_won(index),
            OperatorEvent::Epoch { membership } => {
                self.marks.hit(Mark::Epoch);
                let voters = membership.seats().len();
                self.marks.hit_if(voters == 1, Mark::ShrunkToOne);
                self.marks.hit_if(voters >= 5, Mark::GrownToFive);
            }
            OperatorEvent::HandingOver { to, why: reason } => {
                self.marks.hit(Mark::HandingOver);
                self.marks
                    .hit_if(*reason == TransferReason::Drains, Mark::HandsOverDrained);
                if *reason == TransferReason::Location {
                    self.marks.hit(Mark::Relocated);
                    self.check_leader_relocation(index, *to);
                }
            }
            OperatorEvent::KeepsLeading { .. } => self.marks.hit(Mark::KeepsLeading),
            // These are for metrics and logs. The checkers see the answers themselves.
            OperatorEvent::WrongProof { .. }
            | OperatorEvent::Audited(_)
            | OperatorEvent::Decided { .. }
            | OperatorEvent::Fetching { .. }
            | OperatorEvent::Ended(_) => {}
            OperatorEvent::ClockOff { node, ahead_ms } => {
                self.marks.hit(Mark::ClockOff);
                let is_bad = self.plan.bad_clock == Some(index_of(*node));
                let errors = &mut self.checkers.errors;
                errors.check(is_bad, "only a wrong clock raises an alarm", || {
                    format!("server {node} is said to be {ahead_ms} ms ahead")
                });
            }
            OperatorEvent::Forced { fence, .. } => {
                let is_expected = self.checkers.validity.is_forced(ZONE, *fence);
                self.check_forced_report(index, note, is_expected);
            }
            OperatorEvent::Revoked { fence, .. } => {
                let is_expected = self.checkers.replay.is_revoked(ZONE, *fence);
                self.check_forced_report(index, note, is_expected);
            }
            OperatorEvent::Killed { session, .. } => {
                self.check_forced_report(
                    index,
                    note,
                    self.checkers.replay.is_session_killed(*session),
                );
            }
            OperatorEvent::Following { leader } => self.on_leader_status(index, leader.is_some()),
            OperatorEvent::Installed { .. } => self.on_fetch_ended(index, true),
            OperatorEvent::SnapshotFailed { .. } => self.on_fetch_ended(index, false),
            OperatorEvent::BadSnapshot { id, .. } => {
                self.on_fetch_ended(index, false);
                self.marks.hit(Mark::BadSnapshot);
                let is_forged = self.plan.net.corrupt_ppm > 0;
                self.checkers
                    .errors
                    .check(is_forged, "what is sent as a snapshot is one", || {
                        format!("server {} refused {id}", index + 1)
                    });
            }
            OperatorEvent::Reverted { peer, .. } => {
                let is_expected = self.has_partial_data_loss(index_of(*peer));
                self.marks.hit_if(is_expected, Mark::RevertNoticed);
                let errors = &mut self.checkers.errors;
                errors.check(is_expected, "no disk goes back", || {
                    format!("server {} says so of a peer", index + 1)
                });
            }
        }
    }

    fn on_election_won(&mut self, index: usize) {
        self.marks.hit(Mark::Election);
        let promoted = matches!(
            self.servers[index].former_scope,
            Some((StateScope::Witness, _))
        );
        self.marks.hit_if(promoted, Mark::PromotedLeads);
        self.on_leader_status(index, true);
        let drains = self
            .checkers
            .replay
            .shared_config()
            .is_draining(node_id(index));
        self.marks.hit_if(drains, Mark::LeadsDrained);
    }

    fn check_leader_relocation(&mut self, index: usize, to: NodeId) {
        let server = &self.servers[index];
        if let Some(process) = server.process_ref()
            && self.plan.bad_clock != Some(index)
        {
            let shared = process.node.view().machine.shared_config();
            let giver = (index, server.start, shared.version().change);
            let Checkers {
                placement, errors, ..
            } = &mut self.checkers;
            placement.on_leader_relocated(giver, to, errors);
        }
    }

    fn on_leader_status(&mut self, index: usize, has_one: bool) {
        let now = self.now;
        let leads = self.servers[index].is_leader();
        self.skew_follower_clock(index, leads);
        if let Some(process) = self.servers[index].process() {
            let since = process.leaderless_since.unwrap_or(now);
            let is_long = has_one && now - since > 60 * SECOND;
            self.marks.hit_if(is_long, Mark::CutOffForLong);
            process.leaderless_since = (!has_one).then_some(since);
        }
    }

    pub(super) fn schedule_disk_op(
        &mut self,
        index: usize,
        begun: Option<(crate::Nanos, DiskDone)>,
    ) {
        if let Some((at, done)) = begun {
            let start = self.servers[index].start;
            self.queue.push(
                at,
                Event::Disk {
                    server: index,
                    start,
                    done,
                },
            );
        }
    }

    fn begin_log_sync(&mut self, index: usize) {
        let begun = self.servers[index].begin_log_sync(self.now, &mut self.marks);
        if begun.is_some() && self.crashes_before_effect(index) {
            self.marks.hit(Mark::CrashBeforeSync);
            return;
        }
        self.schedule_disk_op(index, begun);
    }

    /// An operation on a server's disk is done.
    pub(super) fn on_disk_done(&mut self, index: usize, done: DiskDone) {
        if done == DiskDone::Snapshot {
            // Crashes at this moment are rare, so a planned one comes now: before the name exists,
            // or before it is synced.
            let ppm = self.plan.host.name_crash_ppm;
            let now = ppm > 0 && self.phase == Phase::Safety && self.crashes.chance(ppm);
            let near = &mut self.servers[index].crash_in;
            *near = near.map(|_| 0).or(now.then_some(0));
        }
        if self.crashes_before_effect(index) {
            self.marks.hit(Mark::CrashInSync);
            return;
        }
        if self.loses_power_before(index, done) {
            return;
        }
        if self.phase == Phase::Safety && self.crashes.chance(self.plan.host.sync_error_ppm) {
            // The host stops, because the state of the disk after a failed sync is unknown.
            self.crash_server(index, Mark::SyncError);
            return;
        }
        let was_opening = self.servers[index].is_booting();
        let begun =
            self.servers[index].on_disk_done(self.now, done, &mut self.checkers, &mut self.marks);
        self.schedule_disk_op(index, begun);
        self.checkers.replay_chosen_entries(&mut self.marks);
        if was_opening && self.servers[index].process_ref().is_some() {
            self.trace_event(index, "serves");
            self.open_history(index);
            self.checkers
                .open_requests
                .on_server_started(node_id(index));
            self.continue_crash_loop(index);
            self.schedule_round(index, self.now);
            for peer in 0..self.servers.len() {
                if peer != index && self.servers[peer].process_ref().is_some() {
                    self.notify_link_state(index, peer, true);
                    self.notify_link_state(peer, index, true);
                }
            }
        }
        self.schedule_next_round(index);
    }

    fn send(&mut self, from: usize, to: usize, message: Message) {
        if let Message::SnapshotGet { id, .. } = message {
            self.on_chunk_requested(from, to, id);
        }
        let from_boot = self.servers[from].boot_number();
        let to_start = self.servers[to].start;
        if self.servers[to].process_ref().is_none() || !self.ensure_handshake(from, to) {
            return;
        }
        let message = if self.plan.net.codec {
            let Some(message) = self.encode_and_decode(from, to, from_boot, message) else {
                return;
            };
            message
        } else {
            message
        };
        let frame = Frame {
            from,
            to,
            from_boot,
            to_start,
            message,
            is_replay: false,
        };
        for (at, frame) in self.net.send(self.now, frame, &mut self.marks) {
            self.queue.push(at, Event::Frame(Box::new(frame)));
        }
    }

    /// A frame arrives, unless its receiver has restarted since it was sent.
    pub(super) fn on_frame_arrived(&mut self, frame: Frame) {
        if self.servers[frame.to].start != frame.to_start {
            return;
        }
        let Frame {
            to,
            from_boot: boot,
            message,
            is_replay: is_old,
            ..
        } = frame;
        if !is_old {
            self.observe_snapshot_message(to, frame.from, boot, &message);
        }
        let from = node_id(frame.from);
        if let (Message::Pong { .. }, Some(process)) = (&message, self.servers[to].process_ref()) {
            self.checkers.open_requests.on_pong(process, from);
        }
        self.push_input(
            to,
            Input::Peer {
                from,
                boot,
                message,
            },
        );
    }
}
