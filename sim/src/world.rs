//! A simulated cluster with its clients: virtual time, a queue of events, and everything that a
//! seed decides.

mod bootstrap;
mod client_actions;
mod delayed_requests;
mod disk_damage;
mod end_of_run_checks;
mod event_queue;
mod failure_patterns;
mod frame_corruption;
mod handshake;
mod history;
mod membership_changes;
mod nemesis;
mod quorum;
mod reverted_disks;
mod rights_changes;
mod second_failures;
mod server_outputs;
mod server_round_checks;
mod setting_changes;
mod snapshot_outputs;
mod upgrades;
mod waiter_liveness;
mod zone_closures;

use crate::Nanos;
use crate::check::Checkers;
use crate::check::Violation;
use crate::hardware::clock::{Clock, DRIFT_PPM_MAX};
use crate::hardware::disk::CrashMode;
use crate::hardware::net::Net;
use crate::rand::Rand;
use crate::run::coverage::{Mark, Marks};
use crate::run::trace::{Trace, Verbosity};
use crate::run::transcript::HEAD;
use crate::scenario::{MS, Plan, PlannedFault, SECOND, TinyLimits};
use crate::server::{DataLoss, Server, ServerState};
use crate::workload::{Client, WakeReason};
use delayed_requests::RequestDelays;
use event_queue::{Event, EventQueue};
use failure_patterns::PatternState;
use history::Histories;
use reverted_disks::RevertChecker;
use second_failures::SecondFailures;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::rc::Rc;
use tenure_core::base::ids::{Fence, Slot, Tag};
use tenure_core::node::input::Input;
use tenure_core::node::output::Output;
use tenure_core::protocol::key::Key;

/// The most events of one run. More mean an endless loop.
const EVENTS_MAX: u64 = 20_000_000;
/// Each server is audited once in so many of its rounds.
const AUDIT_EVERY: u64 = 64;

/// The result of a run.
#[derive(Debug)]
pub struct Outcome {
    /// The first violation, if there was one.
    pub violation: Option<Violation>,
    /// The number of requests with a final answer.
    pub acked: u64,
    /// The simulated time.
    pub sim: Nanos,
    /// The number of leaders that began.
    pub elections: u64,
    /// The number of events.
    pub events: u64,
    /// How often each mark was hit.
    pub marks: Marks,
    /// A hash of all events.
    pub trace_hash: u64,
}

/// The simulated cluster of one run.
pub struct World {
    plan: Plan,
    /// The faults of the plan that are still to come.
    faults: VecDeque<PlannedFault>,
    decisions: Vec<VecDeque<Nanos>>,
    now: Nanos,
    queue: EventQueue,
    servers: Vec<Server>,
    net: Net,
    clients: Vec<Client>,
    checkers: Checkers,
    marks: Marks,
    trace: Trace,
    nemesis: Rand,
    wire: Rand,
    crashes: Rand,
    /// The server of each request, and from when it can learn that the client has disconnected.
    requests: BTreeMap<Tag, (usize, Nanos)>,
    delays: RequestDelays,
    second_failures: SecondFailures,
    reverts: RevertChecker,
    histories: Histories,
    /// The storages behind the locks. Each refuses a lower fence than it has seen.
    stores: BTreeMap<Key, Fence>,
    phase: Phase,
    patterns: PatternState,
    /// The servers that must work in the liveness phase.
    healthy: Vec<usize>,
    rounds: u64,
    /// The leader that was isolated last, and when.
    leader_isolated: Option<(usize, Nanos)>,
    /// The number of operator requests so far, by which they are named.
    admin_requests: u64,
    /// When an operator will open the zone again; none if it was never closed.
    closed_until: Option<Nanos>,
    /// Users, and locks that each of them may not have at present.
    denied: BTreeSet<(usize, usize)>,
    /// Until then the operator leaves a random change in effect.
    restores_settings_at: Nanos,
    /// The last slot that was chosen a while before the end. `outsiders` were no members then.
    settled: Slot,
    outsiders: Vec<usize>,
}

/// The phase of a run.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
enum Phase {
    /// Faults may happen.
    Safety,
    /// The servers of the healthy majority have no more faults.
    Liveness,
    /// In addition clients begin no new requests.
    Draining,
}

impl World {
    /// The simulated cluster of a plan. `seed` decides everything that the plan does not.
    pub fn new(plan: Plan, seed: u64, trace: Trace) -> Self {
        let host = Rc::new(plan.host.clone());
        let load = Rc::new(plan.load.clone());
        let servers = (0..plan.servers)
            .map(|index| {
                Server::new(
                    seed,
                    index,
                    plan.servers,
                    draw_clock(seed, index),
                    Rc::clone(&host),
                )
            })
            .collect();
        let keys: Rc<[Key]> = (0..plan.load.keys).map(lock_key).collect();
        let clients = (0..plan.load.clients)
            .map(|index| {
                let load = Rc::clone(&load);
                let keys = Rc::clone(&keys);
                Client::new(seed, index, plan.servers, load, keys)
                    .with_users(plan.users)
                    .with_sign_in(plan.signs_in)
                    .with_delegation(plan.delegates)
            })
            .collect();
        let wishes = plan.wishes.iter();
        let wishes = wishes.map(|wishes| wishes.0.iter().copied().collect());
        let mut world = Self {
            faults: plan.faults.iter().copied().collect(),
            decisions: wishes.collect(),
            now: 0,
            queue: EventQueue::default(),
            servers,
            net: Net::new(seed, plan.servers, plan.net.clone()),
            clients,
            checkers: Checkers::new(plan.servers, &plan.host),
            marks: Marks::default(),
            trace,
            nemesis: Rand::stream(seed, "nemesis"),
            wire: Rand::stream(seed, "client wire"),
            crashes: Rand::stream(seed, "crashes"),
            requests: BTreeMap::new(),
            delays: RequestDelays::default(),
            second_failures: SecondFailures::default(),
            reverts: RevertChecker::default(),
            histories: Histories::new(seed, plan.servers),
            stores: BTreeMap::new(),
            phase: Phase::Safety,
            patterns: PatternState::new(seed),
            healthy: Vec::new(),
            rounds: 0,
            leader_isolated: None,
            admin_requests: 0,
            closed_until: None,
            denied: BTreeSet::new(),
            restores_settings_at: 0,
            settled: Slot::new(0),
            outsiders: Vec::new(),
            plan,
        };
        world.configure_checkers();
        match world.trace.verbosity() {
            Verbosity::Silent => {}
            Verbosity::All => println!("{:?}", world.plan), // all drawn options
            Verbosity::Transcript => println!("{HEAD}"),
        }
        world.schedule_initial_events();
        world
    }

    fn configure_checkers(&mut self) {
        let timeout = self.plan.election_timeout_max;
        self.checkers
            .open_requests
            .set_election_timeout_max(timeout);
        if self.plan.bad_clock.is_some() {
            self.checkers.errors.clock_slack = 2 * timeout.as_ms() * MS;
        }
        self.checkers.replay.lease_ends.is_enabled = self.plan.lateness;
        let net = &self.plan.net;
        self.checkers.replay.not_applied.is_enabled = net.duplicate_ppm == 0 && net.replay_ppm == 0;
    }

    fn schedule_initial_events(&mut self) {
        for index in 0..self.servers.len() {
            let at = self.nemesis.below(20 * MS);
            self.queue.push(at, Event::PowerOn { server: index });
        }
        for client in 0..self.clients.len() {
            self.schedule_decision(client);
        }
        self.schedule_next_fault();
        self.schedule_upgrades();
        if self.plan.graphs {
            self.schedule_pattern_step(SECOND, failure_patterns::PatternStep::Repair);
        }
        if self.plan.users > 0 {
            self.queue.push(0, Event::Rights);
        }
        if self.plan.host.history.is_some() {
            self.checkers.replay.entry_times.is_enabled = true;
            self.queue.push(0, Event::HistoryTick);
        }
        if let Some(bad) = self.plan.bad_clock {
            self.skew_follower_clock(bad, false);
        }
        let is_tiny = self.plan.host.limits != TinyLimits::default();
        self.marks.hit_if(is_tiny, Mark::TinyLimits);
        self.queue.push(self.plan.safety, Event::Heal);
    }

    /// Schedules the next decision in a client's list.
    fn schedule_decision(&mut self, client: usize) {
        if let Some(at) = self.decisions[client].front() {
            self.queue.push(*at, Event::Decision { client });
        }
    }

    /// A client decides what to do next, if it may still begin something.
    fn on_client_decision(&mut self, client: usize) {
        self.decisions[client].pop_front();
        self.schedule_decision(client);
        if self.phase != Phase::Draining {
            self.with_client(client, |client, scene| {
                client.wake(WakeReason::Decide, scene)
            });
        }
    }

    /// From now on clients only release their locks and end their waits.
    fn drain_clients(&mut self) {
        self.phase = Phase::Draining;
        for client in 0..self.clients.len() {
            self.with_client(client, |client, scene| {
                client.wake(WakeReason::Decide, scene)
            });
        }
    }

    /// Runs until the end or the first violation.
    pub fn run(mut self) -> Outcome {
        let end = self.plan.safety + self.plan.liveness;
        let mut events = 0;
        while let Some((at, event)) = self.queue.pop() {
            if at > end || self.checkers.errors.first().is_some() {
                break;
            }
            events += 1;
            if events > EVENTS_MAX {
                self.checkers
                    .errors
                    .record("the world comes to an end", format!("{events} events"));
            }
            self.now = at;
            self.checkers.errors.now = at;
            for stream in [&mut self.nemesis, &mut self.wire, &mut self.crashes] {
                stream.seek_to_time(at);
            }
            self.handle_event(event);
        }
        if self.checkers.errors.first().is_none() {
            self.check_final_state();
        }
        let locks = &self.checkers.replay.locks;
        self.marks.hit_if(locks.shared > 0, Mark::ShareHeld);
        self.marks.hit_if(locks.not_shortened > 0, Mark::LeaseKept);
        self.marks.hit_if(locks.shortened > 0, Mark::LeaseShortened);
        let reproposed = self.checkers.votes.reproposal_count() > 0;
        self.marks.hit_if(reproposed, Mark::Reproposed);
        Outcome {
            violation: self.checkers.errors.first().cloned(),
            acked: self.clients.iter().map(|client| client.acked).sum(),
            sim: self.now,
            elections: self.marks.count(Mark::Election),
            events,
            marks: self.marks,
            trace_hash: self.trace.hash(),
        }
    }

    fn handle_event(&mut self, event: Event) {
        match event {
            Event::Frame(frame) => self.on_frame_arrived(*frame),
            Event::Link {
                server,
                start,
                peer,
                up,
            } => {
                if self.servers[server].start == start {
                    self.marks.hit(Mark::LinkHint);
                    let peer = crate::server::node_id(peer);
                    self.push_input(server, Input::Link { peer, up });
                }
            }
            Event::Run { server, start } => self.run_server(server, start),
            Event::Disk {
                server,
                start,
                done,
            } => {
                if self.servers[server].start == start {
                    self.on_disk_done(server, done);
                }
            }
            Event::PowerOn { server } => self.power_on(server),
            Event::Upgrade { server } => self.crash_server(server, Mark::ServerUpgraded),
            Event::Request {
                server,
                tag,
                request,
                sent,
            } => self.deliver_request(server, tag, *request, sent),
            Event::Disconnected { server, tag } => {
                if let Some(process) = self.servers[server].process_ref() {
                    self.checkers.open_requests.on_disconnected(process, tag);
                    let last = self.checkers.replay.applied_slot();
                    self.checkers.replay.not_applied.on_disconnected(tag, last);
                    let returns = false;
                    self.push_input(server, Input::Gone { tag, returns });
                }
            }
            Event::Closed { server, conn } => {
                if self.servers[server].process_ref().is_some() {
                    self.push_input(server, Input::Closed { conn });
                }
            }
            Event::Reply { client, tag, reply } => {
                self.with_client(client, |client, scene| client.on_reply(tag, &reply, scene));
            }
            Event::Client {
                client,
                crashes: life,
                reason,
            } => {
                if self.clients[client].crash_count() == life {
                    self.with_client(client, |client, scene| client.wake(reason, scene));
                }
            }
            Event::Store { key, fence } => self.write_with_fence(key, fence),
            Event::Decision { client } => self.on_client_decision(client),
            Event::Fault => self.inject_next_fault(),
            Event::Pattern { number, step } => self.on_pattern_step(number, step),
            Event::Reopen => self.reopen_zone(),
            Event::Rights => self.reconcile_rights(),
            Event::HistoryTick => self.on_history_tick(),
            Event::HistorySearch(search) => self.search_history(*search),
            Event::Heal => self.begin_liveness_phase(),
            Event::Drain => self.drain_clients(),
            Event::Settle => self.record_convergence_target(),
        }
    }

    /// Puts an input into a server's inbox.
    fn push_input(&mut self, server: usize, input: Input) {
        let now = self.now;
        if let Some(process) = self.servers[server].process() {
            process.inbox.push_back(input);
            let at = process.busy_until.max(now);
            self.schedule_round(server, at);
        }
    }

    /// Schedules a round of a server at `at` or earlier.
    fn schedule_round(&mut self, server: usize, at: Nanos) {
        let start = self.servers[server].start;
        let Some(process) = self.servers[server].process() else {
            return;
        };
        let at = at.max(process.busy_until);
        if process.run_at.is_none_or(|planned| planned > at) {
            process.run_at = Some(at);
            self.queue.push(at, Event::Run { server, start });
        }
    }

    fn power_on(&mut self, index: usize) {
        let server = &mut self.servers[index];
        if server.is_removed || !matches!(server.state, ServerState::Down) {
            return;
        }
        if !server.is_founder() && !self.start_new_member(index) {
            return;
        }
        let server = &mut self.servers[index];
        if server.directories.lost == Some(DataLoss::Rebootstrap) {
            return self.attempt_bootstrap(index);
        }
        server.start += 1;
        let first = server.begin_boot(self.now, &mut self.marks, &mut self.checkers.errors);
        if let Some(at) = first {
            let start = server.start;
            let done = crate::server::DiskDone::Copy;
            self.queue.push(
                at,
                Event::Disk {
                    server: index,
                    start,
                    done,
                },
            );
        }
        let drifts = self.servers[index].clock.is_drifting();
        self.marks.hit_if(drifts, Mark::ClockDrift);
        self.trace_event(index, "power on");
    }

    fn crash_server(&mut self, index: usize, cause: Mark) {
        let server = &mut self.servers[index];
        if matches!(server.state, ServerState::Down) {
            return;
        }
        let opening = server.is_booting();
        self.marks.hit_if(opening, Mark::CrashInOpen);
        if let Some(process) = server.process_ref() {
            self.marks
                .hit_if(process.storage.is_syncing(), Mark::CrashInSync);
            self.marks.hit_if(
                process.storage.is_writing_superblock(),
                Mark::CrashInSuperblock,
            );
            self.marks.hit_if(
                process.snapshots.has_unsynced_name(),
                Mark::CrashBeforeFolderSync,
            );
        }
        self.marks.hit(Mark::Crash);
        self.marks.hit(cause);
        self.marks.hit_if(server.is_leader(), Mark::LeaderCrash);
        self.mark_member_change_fault(index);
        let server = &mut self.servers[index];
        let fate = match self.crashes.below(6) {
            0 => CrashMode::Lost,
            1 => CrashMode::Kept,
            2 | 3 if !matches!(cause, Mark::PowerCut | Mark::PowerCutInGroup) => CrashMode::Cached,
            _ => CrashMode::Mixed,
        };
        server.disk.crash(fate, &mut self.crashes, &mut self.marks);
        server.state = ServerState::Down;
        server.start += 1;
        server.crash_in = None;
        self.crash_history(index, fate);
        if self.phase == Phase::Safety || self.healthy.contains(&index) {
            let down = MS + self.crashes.exponential(self.plan.nemesis.down_mean);
            self.queue
                .push(self.now + down, Event::PowerOn { server: index });
        }
        for peer in 0..self.servers.len() {
            if peer != index && self.crashes.chance(700_000) {
                self.notify_link_state(peer, index, false);
            }
        }
        self.checkers
            .replay
            .on_server_crashed(crate::server::node_id(index));
        self.trace_event(index, "crash");
    }

    /// Tells `server` after a short delay that its connection to `peer` was made or lost.
    fn notify_link_state(&mut self, server: usize, peer: usize, up: bool) {
        let start = self.servers[server].start;
        let at = self.now + 100_000 + self.crashes.below(5 * MS);
        self.queue.push(
            at,
            Event::Link {
                server,
                start,
                peer,
                up,
            },
        );
    }
}

fn lock_key(index: usize) -> Key {
    let key = Key::from_path(&format!("sim/lock-{index}"));
    key.unwrap_or_else(|error| panic!("a path is a key: {error}"))
}

/// A clock that keeps its specification, and begins at any time.
fn draw_clock(seed: u64, index: usize) -> Clock {
    let mut rand = Rand::nth_stream(seed, "clock", index);
    let most = DRIFT_PPM_MAX.unsigned_abs();
    let rate = rand.range(0, 2 * most) as i64 - DRIFT_PPM_MAX;
    Clock::new(0, rand.below(1 << 50), rate)
}

impl World {
    /// Adds an event at a server to the trace.
    fn trace_event(&mut self, index: usize, event: &str) {
        let hash = tenure_core::base::hash::hash64(event.as_bytes());
        self.trace.add_to_hash(&[self.now, index as u64, hash]);
        self.trace
            .print_event(self.now, &self.servers[index], event);
    }

    /// Adds a round of a server to the trace.
    fn trace_round(&mut self, index: usize, outputs: &[Output]) {
        if let Some(process) = self.servers[index].process_ref() {
            let view = process.node.view();
            let numbers = [
                self.now,
                index as u64,
                outputs.len() as u64,
                view.decided.get(),
                view.applied.get(),
                view.machine.digest(),
            ];
            self.trace.add_to_hash(&numbers);
        }
        for output in outputs {
            self.trace
                .print_output(self.now, &self.servers[index], output);
        }
    }
}
