//! The servers of all groups, and the links between them.

use super::GroupWorld;
use super::host::HostMemory;
use super::memory_disk::{MemoryDisk, SnapshotFile};
use super::tasks::{Event, Process};
use crate::Nanos;
use crate::hardware::clock::{Clock, DRIFT_PPM_MAX};
use crate::run::coverage::Mark;
use crate::run::transcript::describe_output;
use crate::scenario::{MS, SECOND};
use std::cell::RefCell;
use std::collections::{BTreeSet, VecDeque};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;
use tenure_core::base::ids::{Boot, ClusterId, Fence, NodeId, RecordNo, Seed, ZoneId};
use tenure_core::config::{Config, Member, SharedConfig};
use tenure_core::groups::ServerPort;
use tenure_core::node::input::Input;
use tenure_core::node::output::{HaltReason, OperatorEvent, Output};
use tenure_core::node::{InitialState, Node, Secrets};
use tenure_core::wire::groups::GroupReply;

/// The time since 1970 at the start of a run.
const START_DATE: Duration = Duration::from_secs(1_800_000_000);
/// A server is audited once in so many of its steps.
const AUDIT_EVERY: u64 = 256;

#[derive(Default)]
pub(super) struct Server {
    /// The first configuration of its group, and its number there.
    pub(super) identity: Option<(SharedConfig, NodeId)>,
    /// The configuration with which it has joined a running group.
    pub(super) joined: Option<SharedConfig>,
    /// Whether it waits for the zones of its group, and is no member yet.
    pub(super) is_founder: bool,
    /// The copy of a founder, with its configuration.
    pub(super) copy: Option<(SharedConfig, SnapshotFile)>,
    /// The last configuration of its node, which outlasts a crash.
    pub(super) config: Option<Arc<Config>>,
    /// The tasks that wait for a change of that.
    pub(super) config_watchers: BTreeSet<usize>,
    pub(super) memory: Rc<RefCell<HostMemory>>,
    /// No other server reaches this port.
    pub(super) closed_port: Option<ServerPort>,
    /// How long a packet takes to a server of another group.
    pub(super) distance: Nanos,
    /// Until then it has missed a rotation of the token key, which its calls between groups need.
    pub(super) old_key_until: Nanos,
    pub(super) disk: MemoryDisk,
    pub(super) node: Option<Node>,
    /// It changes with each start and each crash, and is odd in between.
    pub(super) start: u64,
    pub(super) is_stopped_for_good: bool,
    pub(super) is_being_replaced: bool,
    pub(super) cut_until: Nanos,
    /// Until then it is cut off from other servers, but not from clients.
    pub(super) isolated_until: Nanos,
    pub(super) slow_until: Nanos,
    /// Until then its node does not run, and inputs wait.
    pub(super) paused_until: Nanos,
    clock: Clock,
    /// The sum of the costs of its inputs.
    pub(super) busy_time: Nanos,
    busy_until: Nanos,
    tick_at: Option<Nanos>,
}

impl Server {
    pub(super) fn cluster(&self) -> Option<ClusterId> {
        self.identity.as_ref().map(|(it, _)| it.cluster())
    }

    pub(super) fn shared_config(&self) -> Option<&SharedConfig> {
        Some(self.node.as_ref()?.view().machine.shared_config())
    }

    pub(super) fn serves(&self, zone: ZoneId) -> bool {
        let shared = self.shared_config();
        shared.is_some_and(|it| it.directory().serves(zone))
    }
}

pub(super) fn address_of(member: &Member) -> usize {
    member.http.parse().expect("an address is an index")
}

impl GroupWorld {
    pub(super) const fn has_faults(&self) -> bool {
        self.now < self.faults_end
    }

    pub(super) fn date(&self) -> Duration {
        START_DATE + Duration::from_nanos(self.now + self.date_offset)
    }

    /// Adds a server that is off, and has no group.
    pub(super) fn add_server(&mut self, node: u64) -> Member {
        let address = self.servers.len().to_string();
        self.servers.push(Server::default());
        Member {
            node: NodeId::new(node),
            peer: address.clone(),
            http: address,
            ..Member::default()
        }
    }

    /// Makes the servers of a first configuration know it.
    pub(super) fn assign_servers(&mut self, genesis: &SharedConfig) {
        for member in genesis.members() {
            let server = address_of(member);
            self.servers[server].identity = Some((genesis.clone(), member.node));
            self.members
                .insert((genesis.cluster(), member.node), server);
        }
    }

    /// Adds the servers of home, and returns their first configuration.
    pub(super) fn home_genesis(&mut self) -> SharedConfig {
        let members = Vec::from_iter((1..=3).map(|node| self.add_server(node)));
        SharedConfig::genesis(self.home, members).expect("three voters are a cluster")
    }

    pub(super) fn found_home(&mut self) {
        let genesis = self.home_genesis();
        self.assign_servers(&genesis);
        (0..3).for_each(|server| self.power_on(server));
    }

    pub(super) fn servers_of(&self, cluster: ClusterId) -> Vec<usize> {
        let all = self.members.iter().filter(|((it, _), _)| *it == cluster);
        all.map(|(_, server)| *server).collect()
    }

    pub(super) fn is_running(&self, (server, start): Process) -> bool {
        self.servers[server].start == start && start % 2 == 1
    }

    pub(super) fn is_serving(&self, process: Process) -> bool {
        self.is_running(process) && self.servers[process.0].node.is_some()
    }

    pub(super) fn addresses_of(&self, cluster: ClusterId) -> Vec<String> {
        let servers = self.servers_of(cluster);
        servers.iter().map(ToString::to_string).collect()
    }

    pub(super) fn has_old_key(&self, server: usize) -> bool {
        self.now < self.servers[server].old_key_until
    }

    pub(super) fn begin_process(&mut self, server: usize) {
        self.servers[server].start += 1;
        self.servers[server].memory = Rc::default();
        self.record(server, || "power on".into());
    }

    /// Starts a server for the first time.
    pub(super) fn power_on(&mut self, server: usize) {
        self.begin_process(server);
        self.boot_node(server);
    }

    pub(super) fn boot_node(&mut self, index: usize) {
        let date = self.date();
        let seed = Seed::new(self.rand.next_u64());
        let clock = self.draw_clock();
        let level = self.stored_level();
        let server = &mut self.servers[index];
        let (genesis, me) = server.identity.clone().expect("it has a group");
        let last = server.config.as_deref().map(Config::shared);
        let known = last.or(server.joined.as_ref()).unwrap_or(&genesis).clone();
        let config = Config::with_membership(me, known, genesis.membership());
        // Real hosts number their starts by the date, too.
        let boot = Boot::new(date.as_micros() as u64);
        let (recovered, snapshot) = server.disk.recover(boot, self.limits.machine);
        let origin = InitialState {
            genesis,
            fence_floor: Fence::floor_at(date),
        };
        server.clock = clock;
        let secrets = Secrets::new([7; 32]);
        let now = server.clock.read(self.now);
        let node = Node::boot(&config, origin, recovered, snapshot, &secrets, seed, now)
            .with_stored_level(level);
        (server.node, server.tick_at) = (Some(node.with_limits(self.limits)), None);
        let process = (index, server.start);
        server.config = Some(Arc::new(config));
        self.booted.iter_mut().for_each(|it| it.push(process));
        self.step(process, Input::Tick);
    }

    /// The clocks of two hosts, or of two starts, have nothing in common. Without faults they are exact.
    fn draw_clock(&mut self) -> Clock {
        if !self.has_faults() {
            return Clock::new(self.now, self.now, 0);
        }
        let rate_ppm = self.rand.range(0, 2 * DRIFT_PPM_MAX.unsigned_abs()) as i64 - DRIFT_PPM_MAX;
        let uptime = self.rand.log_uniform(SECOND, 1_000_000 * SECOND);
        Clock::new(self.now, uptime, rate_ppm)
    }

    pub(super) fn crash(&mut self, index: usize) {
        let server = &mut self.servers[index];
        server.start += server.start % 2;
        (server.node, server.paused_until) = (None, 0);
        self.marks.hit(Mark::Crash);
        self.record(index, || "crash".into());
    }

    pub(super) fn stop_server_for_good(&mut self, server: usize) {
        self.crash(server);
        self.servers[server].is_stopped_for_good = true;
    }

    /// How long a message takes. `None` if it is lost. For a message of a client, both ends are its server.
    pub(super) fn link_delay(&mut self, from: usize, to: usize) -> Option<Nanos> {
        let ends = [&self.servers[from], &self.servers[to]];
        let is_cut = ends.iter().any(|it| self.now < it.cut_until);
        let is_isolated = from != to && ends.iter().any(|it| self.now < it.isolated_until);
        let is_slow = ends.iter().any(|it| self.now < it.slow_until);
        self.messages += 1;
        if is_cut || is_isolated || self.has_faults() && self.rand.chance(self.loss_ppm) {
            return None;
        }
        let mean = if is_slow { 60 * MS } else { MS / 2 };
        Some(self.rand.exponential(mean))
    }

    /// The same for a call between groups.
    pub(super) fn call_link_delay(&mut self, from: usize, to: usize) -> Option<Nanos> {
        let ends = [&self.servers[from], &self.servers[to]];
        let is_apart = ends[0].cluster() != ends[1].cluster();
        let distance = u64::from(is_apart) * ends[0].distance.max(ends[1].distance);
        Some(self.link_delay(from, to)? + distance)
    }

    /// Marks what a reply between groups shows, and sometimes damages it.
    pub(super) fn inspect_reply(&mut self, reply: &mut GroupReply) {
        match reply {
            GroupReply::Config(config) => {
                let (shared, _) = config.parse().expect("it is of this version");
                let is_outdated = !shared.directory().has_first_copy();
                self.marks.hit_if(is_outdated, Mark::HomeLostBeforeCopy);
            }
            GroupReply::Chunks { chunks, .. } if self.has_faults() && self.rand.chance(100_000) => {
                let chunk = self.rand.index(chunks.len());
                let byte = self.rand.index(chunks[chunk].len());
                chunks[chunk][byte] ^= 1;
                self.marks.hit(Mark::MoveChunkDamaged);
            }
            _ => {}
        }
    }

    pub(super) fn tick(&mut self, process: Process) {
        let now = self.now;
        let is_due = |at: &mut Nanos| *at <= now;
        if self.is_running(process) && self.servers[process.0].tick_at.take_if(is_due).is_some() {
            self.step(process, Input::Tick);
        }
    }

    pub(super) fn on_synced(&mut self, process: Process, through: RecordNo) {
        if self.is_running(process) && self.servers[process.0].disk.sync(through) {
            self.step(process, Input::Durable { through });
        }
    }

    /// Passes an input to a server, when that has spent the time for it and for all earlier ones.
    pub(super) fn step(&mut self, process: Process, input: Input) {
        let server = &mut self.servers[process.0];
        if self.input_cost == 0 && self.now > server.paused_until {
            return self.run_round(process, input);
        }
        server.busy_time += self.input_cost;
        server.busy_until = server.busy_until.max(self.now) + self.input_cost;
        let delay = server.busy_until.max(server.paused_until) - self.now;
        self.schedule(delay, Event::Round(process, input));
    }

    /// Runs a round of a server, and those that follow from its disk at once.
    pub(super) fn run_round(&mut self, process: Process, input: Input) {
        if !self.is_serving(process) {
            return;
        }
        let index = process.0;
        let now = self.servers[process.0].clock.read(self.now);
        let mut inputs = VecDeque::from([input]);
        while let Some((input, node)) = inputs.pop_front().zip(self.servers[index].node.as_mut()) {
            let mut outputs = Vec::new();
            node.step(now, input, &mut outputs);
            node.step(now, Input::Flush, &mut outputs);
            let (from, boot) = node.id_and_boot();
            for output in outputs {
                inputs.extend(self.handle_output(process, from, boot, output));
            }
        }
        self.check_ownership(index);
        let server = &mut self.servers[index];
        let Some(node) = &server.node else { return };
        if self.rand.below(AUDIT_EVERY) == 0
            && let Err(violation) = node.audit()
        {
            self.errors
                .record("servers pass their audit", violation.to_string());
        }
        let wake = node.wake_at();
        let wake = wake.map(|it| server.clock.true_time_of(self.now, it).max(self.now + 1000));
        if let Some(at) = wake.filter(|at| server.tick_at.is_none_or(|planned| *at < planned)) {
            server.tick_at = Some(at);
            self.schedule(at - self.now, Event::Tick(process));
        }
    }

    fn handle_output(
        &mut self,
        process: Process,
        from: NodeId,
        boot: Boot,
        output: Output,
    ) -> Option<Input> {
        let index = process.0;
        match output {
            Output::Send { to, message } => {
                let to = self.members[&(self.servers[index].cluster()?, to)];
                let delay = self.link_delay(index, to)?;
                let receiver = (to, self.servers[to].start);
                let message = Input::Peer {
                    from,
                    boot,
                    message,
                };
                self.schedule(delay, Event::Input(receiver, message));
            }
            Output::Reply { tag, ref reply } => {
                self.record(index, || describe_output(&output).unwrap_or_default());
                let delay = self.call_delay(index)?;
                self.schedule(delay, Event::Reply(tag, Box::new(reply.clone())));
            }
            Output::Append { number, .. } => {
                let delay = self.rand.exponential(MS / 2);
                self.schedule(delay, Event::Synced(process, number));
                return self.servers[index].disk.handle(output, self.limits.machine);
            }
            Output::Halt {
                reason: HaltReason::Removed { .. },
            } if self.servers[index].is_being_replaced => self.stop_server_for_good(index),
            Output::Halt { reason } => self.errors.record("no server halts", format!("{reason:?}")),
            Output::StoreLevel { level } => self.store_level(process, level),
            Output::Configured { config } => {
                self.servers[index].config = Some(config.into());
                for task in std::mem::take(&mut self.servers[index].config_watchers) {
                    self.schedule(0, Event::Wake(task));
                }
            }
            Output::Event(OperatorEvent::Leading { .. }) => self.marks.hit(Mark::Election),
            other => return self.servers[index].disk.handle(other, self.limits.machine),
        }
        None
    }
}
