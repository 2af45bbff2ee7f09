//! Three nodes, a network that delays, loses, holds back and disconnects, and a nemesis.

mod checks;
mod connections;

use super::user::{Clock, User, UserAction};
use bytes::{Bytes, BytesMut};
use connections::SimConnection;
use std::collections::{BTreeMap, VecDeque};
use tenure_core::base::hash::hash64_seeded;
use tenure_core::base::ids::{Boot, ClusterId, Fence, NodeId, Seed};
use tenure_core::client::{Input as ToClient, LinkId};
use tenure_core::config::{Config, Member};
use tenure_core::node::input::Input;
use tenure_core::node::output::{OperatorEvent, Output};
use tenure_core::node::{InitialState, Node, Secrets};
use tenure_core::replica::durable_state::RecoveredState;
use tenure_core::replica::message::Message;
use tenure_core::wire::client::ServerConnection;
use tenure_sim::rand::Rand;

const SERVERS: usize = 3;
const USERS: usize = 5;
const MS: u64 = 1_000_000;
const FAULTS_END: u64 = 20_000 * MS;
const END: u64 = 45_000 * MS;
/// When the bytes arrive that are held back for longer than servers remember answers.
const LATE_DELIVERY: u64 = FAULTS_END + 70_000 * MS;

/// Counts what happened, so that a test can check that the faults had an effect.
#[derive(Clone, Copy, Debug, Default, Eq, PartialEq)]
pub(crate) struct RunStats {
    pub(crate) grants: u64,
    pub(crate) extended: u64,
    pub(crate) replayed: u64,
    pub(crate) lost: u64,
    pub(crate) sessions_lost: u64,
    pub(crate) leaders: u64,
    /// How often a program was disconnected for longer than it waits for an answer.
    pub(crate) outages: u64,
    /// How many requests reached a server after their program had disconnected.
    pub(crate) late_requests: u64,
    /// How often a task gave up a claim whose connection had broken, while another task of its
    /// program claimed the same lock.
    pub(crate) abandoned_beside: u64,
    /// How often a program connected to a server that it was not given.
    pub(crate) learned_links: u64,
}

impl RunStats {
    pub(crate) fn add(&mut self, other: &Self) {
        self.grants += other.grants;
        self.extended += other.extended;
        self.replayed += other.replayed;
        self.lost += other.lost;
        self.sessions_lost += other.sessions_lost;
        self.leaders += other.leaders;
        self.outages += other.outages;
        self.late_requests += other.late_requests;
        self.abandoned_beside += other.abandoned_beside;
        self.learned_links += other.learned_links;
    }
}

/// A connection: the program, and its own number for the link.
type Conn = (usize, LinkId);

enum Event {
    Peer(usize, usize, Message),
    NodeWakes(usize),
    Connects(Conn, usize),
    /// A program's probe of a server ends.
    ProbeEnds(usize, usize),
    ToServer(Conn, Bytes),
    ToUser(Conn, Bytes),
    Breaks(Conn),
    /// The server learns that the program has disconnected.
    Closes(Conn),
    UserWakes(usize),
    Decides(usize),
    Nemesis,
}

struct Server {
    node: Node,
    config: Config,
    clock: Clock,
    /// The server is paused until then.
    paused: u64,
    /// The server is disconnected from its peers until then.
    alone: u64,
    connections: BTreeMap<u64, (Conn, ServerConnection)>,
}

pub(crate) struct World {
    now: u64,
    next: u64,
    events: BTreeMap<(u64, u64), Event>,
    servers: Vec<Server>,
    users: Vec<User>,
    lines: BTreeMap<Conn, SimConnection>,
    /// Until when each program is disconnected from all servers.
    cut: Vec<u64>,
    /// The next wake-up of each node and of each program. Earlier ones are ignored.
    alarms: [Vec<u64>; 2],
    rand: Rand,
    trace: u64,
    /// Whether programs stop asking for locks.
    is_over: bool,
    pub(crate) seen: RunStats,
}

impl World {
    pub(crate) fn new(seed: u64) -> Self {
        let mut rand = Rand::stream(seed, "client room");
        let servers = (0..SERVERS).map(|at| server(at, &mut rand)).collect();
        let users = (0..USERS).map(|at| User::new(at, SERVERS, 0, &mut rand));
        let mut world = Self {
            now: 0,
            next: 0,
            events: BTreeMap::new(),
            servers,
            users: users.collect(),
            lines: BTreeMap::new(),
            cut: vec![0; USERS],
            alarms: [vec![0; SERVERS], vec![0; USERS]],
            rand,
            trace: 0,
            is_over: false,
            seen: RunStats::default(),
        };
        for at in 0..SERVERS {
            world.schedule_after(0, Event::NodeWakes(at));
        }
        for at in 0..USERS {
            world.schedule_after(0, Event::UserWakes(at));
            world.schedule_after(500 * MS, Event::Decides(at));
        }
        world.schedule_after(1_000 * MS, Event::Nemesis);
        world
    }

    /// Runs the part with faults.
    pub(crate) fn run(&mut self) {
        self.run_until(FAULTS_END);
    }

    /// Runs the rest. Returns how many grants each program got in the last ten seconds.
    pub(crate) fn run_without_faults(&mut self) -> Vec<u64> {
        self.run_until(FAULTS_END + 5_000 * MS);
        let before: Vec<u64> = self.users.iter().map(|user| user.grants).collect();
        self.run_until(END);
        let now = self.users.iter().map(|user| user.grants);
        now.zip(before).map(|(now, before)| now - before).collect()
    }

    /// Lets all programs release their locks. Returns the locks that are still held a while later.
    pub(crate) fn release_all(&mut self) -> Vec<String> {
        self.is_over = true;
        for at in 0..USERS {
            for input in self.users[at].release_all() {
                self.step_user(at, input);
            }
        }
        self.run_until(END + 10_000 * MS);
        self.held_locks()
    }

    /// Lets the last bytes arrive that were held back. Returns the data that was pushed twice.
    pub(crate) fn deliver_held_back(&mut self) -> Vec<Bytes> {
        self.run_until(LATE_DELIVERY + 2_000 * MS);
        self.pushed_twice()
    }

    /// A hash of all events.
    pub(crate) const fn digest(&self) -> u64 {
        self.trace
    }

    fn run_until(&mut self, end: u64) {
        while let Some(entry) = self.events.first_entry() {
            if entry.key().0 > end {
                return;
            }
            let ((at, _), event) = entry.remove_entry();
            self.now = self.now.max(at);
            self.handle_event(event);
        }
    }

    fn schedule_after(&mut self, delay: u64, event: Event) {
        self.schedule_at(self.now + delay, event);
    }

    fn schedule_at(&mut self, when: u64, event: Event) {
        self.next += 1;
        self.events.insert((when.max(self.now), self.next), event);
    }

    fn handle_event(&mut self, event: Event) {
        let paused = match &event {
            Event::Peer(to, ..) | Event::NodeWakes(to) => self.servers[*to].paused,
            Event::ToServer(conn, _) => self
                .lines
                .get(conn)
                .map_or(0, |line| self.servers[line.server].paused),
            _ => 0,
        };
        if paused > self.now {
            return self.schedule_at(paused, event); // the server is paused, and so are its sockets
        }
        match event {
            Event::Peer(to, from, message) => {
                let input = Input::Peer {
                    from: node_id(from),
                    boot: Boot::new(1),
                    message,
                };
                self.step_node(to, input);
            }
            Event::NodeWakes(at) => {
                if self.alarms[0][at] <= self.now {
                    self.alarms[0][at] = 0;
                    self.step_node(at, Input::Tick);
                }
            }
            Event::Connects(conn, server) => self.on_connect(conn, server),
            Event::ProbeEnds(at, server) => self.on_probe_end(at, server),
            Event::ToServer(conn, bytes) => self.on_server_receive(conn, &bytes),
            Event::ToUser(conn, bytes) => self.on_client_receive(conn, bytes),
            Event::Closes(conn) => self.close(conn),
            Event::Breaks(conn) => {
                self.break_connection(conn);
                self.abandon_after_break(conn.0);
            }
            Event::UserWakes(at) => {
                if self.alarms[1][at] <= self.now {
                    self.alarms[1][at] = 0;
                    self.step_user(at, ToClient::Tick);
                }
            }
            Event::Decides(_) if self.is_over => {}
            Event::Decides(at) => {
                self.check_all_validity();
                let delay = self.rand.range(10, 200) * MS;
                self.schedule_after(delay, Event::Decides(at));
                if let Some(input) = self.users[at].random_input(&mut self.rand) {
                    self.step_user(at, input);
                }
            }
            Event::Nemesis => self.inject_fault(),
        }
    }

    /// Gives a node one input, and carries out all that follows, with a disk that takes no time.
    fn step_node(&mut self, at: usize, input: Input) {
        let mut inputs = VecDeque::from([input, Input::Flush]);
        while let Some(input) = inputs.pop_front() {
            let server = &mut self.servers[at];
            let mut out = Vec::new();
            server
                .node
                .step(server.clock.read(self.now), input, &mut out);
            for output in out {
                match output {
                    Output::Send { to, message } => self.send(at, to, message),
                    Output::Reply { tag, reply } => {
                        let server = &mut self.servers[at];
                        let mut bytes = BytesMut::new();
                        if let Some((conn, connection)) = server.connections.get_mut(&tag.conn) {
                            connection.write_reply(&server.config, tag.request, &reply, &mut bytes);
                            let conn = *conn;
                            self.transmit(conn, 1, bytes.freeze());
                        }
                    }
                    Output::Append { number, .. } => {
                        inputs.extend([Input::Durable { through: number }, Input::Flush]);
                    }
                    Output::Promise { ballot, .. } => {
                        inputs.extend([Input::Promised { ballot }, Input::Flush]);
                    }
                    Output::Load { from, .. } => inputs.push_back(Input::Loaded {
                        first: from,
                        entries: Vec::new(),
                    }),
                    Output::Retire(_)
                    | Output::History(_)
                    | Output::StoreLevel { .. }
                    | Output::SnapshotChunk { .. }
                    | Output::SnapshotAbandoned
                    | Output::SnapshotDone { .. }
                    | Output::Truncate { .. }
                    | Output::LoadChunk { .. } => {}
                    Output::Event(OperatorEvent::Leading { .. }) => self.seen.leaders += 1,
                    Output::Configured { .. } | Output::Event(_) => {}
                    Output::Halt { reason } => panic!("{reason}"),
                }
            }
        }
        let server = &self.servers[at];
        if let Some(wake) = server.node.wake_at() {
            let when = server.clock.true_time(wake);
            if self.alarms[0][at] != when {
                self.alarms[0][at] = when;
                self.schedule_at(when, Event::NodeWakes(at));
            }
        }
    }

    fn send(&mut self, from: usize, to: NodeId, message: Message) {
        let to = usize::try_from(to.get()).expect("a small number") - 1;
        let alone = self.servers[to].alone.max(self.servers[from].alone);
        if alone > self.now || self.rand.below(200) == 0 {
            return;
        }
        let slow = self.rand.below(100) == 0;
        let delay = self.rand.range(MS / 5, if slow { 60 * MS } else { 2 * MS });
        self.schedule_after(delay, Event::Peer(to, from, message));
    }

    fn step_user(&mut self, at: usize, input: ToClient) {
        let acts = self.users[at].step(self.now, input);
        for act in acts {
            self.apply_action(at, act);
        }
        let user = &self.users[at];
        let when = user.clock.true_time(user.client.wake_at());
        if self.alarms[1][at] != when {
            self.alarms[1][at] = when;
            self.schedule_at(when, Event::UserWakes(at));
        }
    }

    fn apply_action(&mut self, at: usize, act: UserAction) {
        match act {
            UserAction::Probe(server) => {
                let delay = self.rand.range(MS, 300 * MS);
                self.schedule_after(delay, Event::ProbeEnds(at, server));
            }
            UserAction::Connect(link, server, is_learned) => {
                self.seen.learned_links += u64::from(is_learned);
                self.users[at].link = Some((link, server));
                let delay = self.rand.range(MS / 5, 3 * MS);
                self.schedule_after(delay, Event::Connects((at, link), server));
            }
            UserAction::Disconnect(link) => self.on_disconnect((at, link)),
            UserAction::Send(link, bytes) => self.transmit((at, link), 0, bytes),
            UserAction::GrantValid {
                key,
                replayed,
                fresh,
            } => {
                self.seen.grants += u64::from(fresh);
                self.seen.extended += u64::from(!fresh);
                self.seen.replayed += u64::from(replayed);
                self.trace = hash64_seeded(self.trace, &self.now.to_le_bytes());
                self.check_validity(&key);
            }
            UserAction::Lost => self.seen.lost += 1,
            UserAction::SessionLost => self.seen.sessions_lost += 1,
        }
    }

    /// A task often gives up its claim while the connection is down.
    fn abandon_after_break(&mut self, at: usize) {
        if self.rand.chance(500_000) {
            let user = &mut self.users[at];
            self.seen.abandoned_beside += u64::from(user.claims_one_lock_twice());
            if let Some(input) = user.abandon(&mut self.rand) {
                self.step_user(at, input);
            }
        }
    }

    fn inject_fault(&mut self) {
        if self.now >= FAULTS_END - 2_000 * MS {
            return;
        }
        let delay = self.rand.range(50, 400) * MS;
        self.schedule_after(delay, Event::Nemesis);
        let server = self.rand.index(SERVERS);
        let until = self.now + self.rand.range(100, 2_500) * MS;
        let conns = self.connections_in_use();
        let conn = (!conns.is_empty()).then(|| conns[self.rand.index(conns.len())]);
        let line = conn.and_then(|conn| Some((conn, self.lines.get_mut(&conn)?)));
        match (self.rand.below(12), line) {
            (0, _) => self.servers[server].paused = until,
            (1, _) => self.servers[server].alone = until,
            (2 | 3, Some((conn, _))) => self.schedule_after(0, Event::Breaks(conn)),
            (4, Some((_, line))) => line.dead = until,
            (5 | 6, Some((_, line))) => line.held = line.held.max(until),
            (7, Some((_, line))) => line.held = LATE_DELIVERY,
            // Requests arrive, their answers are lost, and then the connection breaks.
            (8 | 9, Some((conn, line))) => {
                line.mute = until;
                let delay = self.rand.below(until - self.now);
                self.schedule_after(delay, Event::Breaks(conn));
            }
            _ => {
                let user = self.rand.index(USERS);
                // Sometimes for longer than the program waits for a call.
                let is_long = self.rand.below(4) == 0;
                self.seen.outages += u64::from(is_long);
                let cut = until + if is_long { 7_000 * MS } else { 2_000 * MS };
                self.cut[user] = cut.min(FAULTS_END);
            }
        }
    }
}

fn node_id(at: usize) -> NodeId {
    NodeId::new(at as u64 + 1)
}

fn server(at: usize, rand: &mut Rand) -> Server {
    let member = |at| Member {
        node: node_id(at),
        client: format!("{at}"),
        ..Member::default()
    };
    let members = (0..SERVERS).map(member).collect();
    let config = Config::new(ClusterId([7; 16]), node_id(at), members).expect("a good config");
    let recovered = RecoveredState {
        boot: Boot::new(1),
        ..RecoveredState::default()
    };
    let clock = Clock::random(rand);
    let secrets = Secrets::new([9; 32]);
    let (seed, floor) = (Seed::new(rand.next_u64()), Fence::new(1));
    let now = clock.read(0);
    Server {
        node: Node::boot(
            &config,
            InitialState::from_config(&config, floor),
            recovered,
            None,
            &secrets,
            seed,
            now,
        ),
        config,
        clock,
        paused: 0,
        alone: 0,
        connections: BTreeMap::new(),
    }
}
