//! Three nodes, a network that delays, loses and disconnects, and a nemesis.

use super::user::{Act, Clock, User, keys};
use bytes::{Bytes, BytesMut};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use tenure_core::client::{Input as ToClient, LinkId};
use tenure_core::config::{Config, Member, Principal};
use tenure_core::hash::hash64_after;
use tenure_core::ids::{Boot, ClusterId, Fence, NodeId, Seed, Tag, ZoneId};
use tenure_core::machine::key::Key;
use tenure_core::node::Origin;
use tenure_core::node::input::Input;
use tenure_core::node::output::{OperatorEvent, Output};
use tenure_core::node::{Node, Secrets};
use tenure_core::query::inspect;
use tenure_core::replica::message::Message;
use tenure_core::replica::record::Recovered;
use tenure_core::wire::client::ServerConnection;
use tenure_sim::rand::Rand;

const SERVERS: usize = 3;
const USERS: usize = 5;
const MS: u64 = 1_000_000;
const FAULTS_END: u64 = 20_000 * MS;
const END: u64 = 45_000 * MS;

/// Counts what happened, so that a test can check that the faults had an effect.
#[derive(Clone, Copy, Debug, Default, Eq, PartialEq)]
pub(crate) struct Seen {
    pub(crate) grants: u64,
    pub(crate) extended: u64,
    pub(crate) replayed: u64,
    pub(crate) lost: u64,
    pub(crate) sessions_lost: u64,
    pub(crate) leaders: u64,
    /// How often a program was disconnected for longer than it waits for an answer.
    pub(crate) outages: u64,
}

impl Seen {
    pub(crate) fn add(&mut self, other: &Self) {
        self.grants += other.grants;
        self.extended += other.extended;
        self.replayed += other.replayed;
        self.lost += other.lost;
        self.sessions_lost += other.sessions_lost;
        self.leaders += other.leaders;
        self.outages += other.outages;
    }
}

/// A connection: the program, and its own number for the link.
type Conn = (usize, LinkId);

enum Event {
    Peer(usize, usize, Message),
    NodeWakes(usize),
    Connects(Conn, usize),
    ToServer(Conn, Bytes),
    ToUser(Conn, Bytes),
    Breaks(Conn),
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

struct Line {
    server: usize,
    number: u64,
    /// The connection loses all bytes until then.
    dead: u64,
    /// When the last byte arrives, in each direction. Later bytes arrive after it.
    last: [u64; 2],
}

pub(crate) struct World {
    now: u64,
    next: u64,
    events: BTreeMap<(u64, u64), Event>,
    servers: Vec<Server>,
    users: Vec<User>,
    lines: BTreeMap<Conn, Line>,
    /// Until when each program is disconnected from all servers.
    cut: Vec<u64>,
    /// The next wake-up of each node and of each program. Earlier ones are ignored.
    alarms: [Vec<u64>; 2],
    rand: Rand,
    trace: u64,
    /// Whether programs stop asking for locks.
    is_over: bool,
    pub(crate) seen: Seen,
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
            seen: Seen::default(),
        };
        for at in 0..SERVERS {
            world.after(0, Event::NodeWakes(at));
        }
        for at in 0..USERS {
            world.after(0, Event::UserWakes(at));
            world.after(500 * MS, Event::Decides(at));
        }
        world.after(1_000 * MS, Event::Nemesis);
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
    pub(crate) fn let_go(&mut self) -> Vec<String> {
        self.is_over = true;
        for at in 0..USERS {
            for input in self.users[at].leave() {
                self.user(at, input);
            }
        }
        self.run_until(END + 10_000 * MS);
        let machines = self.servers.iter().map(|server| server.node.view().machine);
        let machine = machines.max_by_key(|machine| machine.applied());
        let machine = machine.expect("there are servers");
        let view = |key: Key| inspect(machine, ZoneId::new(0), &key, machine.stamp());
        let views = keys().into_iter().map(view);
        let held = views.filter(|view| !view.holders.is_empty());
        held.map(|view| format!("{view:?}")).collect()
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
            self.happen(event);
        }
    }

    fn after(&mut self, delay: u64, event: Event) {
        self.at(self.now + delay, event);
    }

    fn at(&mut self, when: u64, event: Event) {
        self.next += 1;
        self.events.insert((when.max(self.now), self.next), event);
    }

    fn happen(&mut self, event: Event) {
        let paused = match &event {
            Event::Peer(to, ..) | Event::NodeWakes(to) => self.servers[*to].paused,
            Event::ToServer(conn, _) => self
                .lines
                .get(conn)
                .map_or(0, |line| self.servers[line.server].paused),
            _ => 0,
        };
        if paused > self.now {
            return self.at(paused, event); // the server is paused, and so are its sockets
        }
        match event {
            Event::Peer(to, from, message) => {
                let input = Input::Peer {
                    from: node_id(from),
                    boot: Boot::new(1),
                    message,
                };
                self.node(to, input);
            }
            Event::NodeWakes(at) => {
                if self.alarms[0][at] <= self.now {
                    self.alarms[0][at] = 0;
                    self.node(at, Input::Tick);
                }
            }
            Event::Connects(conn, server) => self.connects(conn, server),
            Event::ToServer(conn, bytes) => self.asks(conn, &bytes),
            Event::ToUser(conn, bytes) => {
                if self.lines.contains_key(&conn) {
                    let (at, link) = conn;
                    self.user(at, ToClient::Received { link, bytes });
                }
            }
            Event::Breaks(conn) => self.breaks(conn),
            Event::UserWakes(at) => {
                if self.alarms[1][at] <= self.now {
                    self.alarms[1][at] = 0;
                    self.user(at, ToClient::Tick);
                }
            }
            Event::Decides(_) if self.is_over => {}
            Event::Decides(at) => {
                let delay = self.rand.range(20, 400) * MS;
                self.after(delay, Event::Decides(at));
                if let Some(input) = self.users[at].decide(&mut self.rand) {
                    self.user(at, input);
                }
            }
            Event::Nemesis => self.nemesis(),
        }
    }

    /// Gives a node one input, and carries out all that follows, with a disk that takes no time.
    fn node(&mut self, at: usize, input: Input) {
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
                            connection.reply(&server.config, tag.request, &reply, &mut bytes);
                            let conn = *conn;
                            self.carry(conn, 1, bytes.freeze());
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
                self.at(when, Event::NodeWakes(at));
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
        self.after(delay, Event::Peer(to, from, message));
    }

    fn user(&mut self, at: usize, input: ToClient) {
        let acts = self.users[at].step(self.now, input);
        for act in acts {
            self.act(at, act);
        }
        let user = &self.users[at];
        let when = user.clock.true_time(user.client.wake_at());
        if self.alarms[1][at] != when {
            self.alarms[1][at] = when;
            self.at(when, Event::UserWakes(at));
        }
    }

    fn act(&mut self, at: usize, act: Act) {
        match act {
            Act::Connect(link, server) => {
                self.users[at].link = Some((link, server));
                let delay = self.rand.range(MS / 5, 3 * MS);
                self.after(delay, Event::Connects((at, link), server));
            }
            Act::Disconnect(link) => self.close((at, link)),
            Act::Send(link, bytes) => self.carry((at, link), 0, bytes),
            Act::Believes {
                key,
                replayed,
                fresh,
            } => {
                self.seen.grants += u64::from(fresh);
                self.seen.extended += u64::from(!fresh);
                self.seen.replayed += u64::from(replayed);
                self.trace = hash64_after(self.trace, &self.now.to_le_bytes());
                let believers: Vec<_> = (0..USERS)
                    .filter_map(|at| Some((at, self.users[at].believes(&key, self.now)?)))
                    .collect();
                assert!(
                    believers.len() < 2,
                    "at {} ms: {key} is believed in by {believers:?}",
                    self.now / MS
                );
            }
            Act::Lost => self.seen.lost += 1,
            Act::SessionLost => self.seen.sessions_lost += 1,
        }
    }

    fn connects(&mut self, conn: Conn, server: usize) {
        let (at, link) = conn;
        if self.users[at].link != Some((link, server)) {
            return;
        }
        if self.cut[at] > self.now {
            return self.user(at, ToClient::Down { link });
        }
        let number = self.next;
        let line = Line {
            server,
            number,
            dead: 0,
            last: [0; 2],
        };
        self.lines.insert(conn, line);
        let mut hello = BytesMut::new();
        let of = &mut self.servers[server];
        let connection = ServerConnection::new(Principal::Local, &of.config, &mut hello);
        of.connections.insert(number, (conn, connection));
        self.user(at, ToClient::Connected { link });
        self.carry(conn, 1, hello.freeze());
    }

    /// Sends bytes on a connection. They arrive in order, and are sometimes late or lost.
    fn carry(&mut self, conn: Conn, direction: usize, bytes: Bytes) {
        let slow = self.rand.below(50) == 0;
        let delay = self
            .rand
            .range(MS / 10, if slow { 600 * MS } else { 3 * MS });
        let Some(line) = self.lines.get_mut(&conn) else {
            return;
        };
        let dead = line.dead.max(self.cut[conn.0]);
        if dead > self.now || bytes.is_empty() {
            return;
        }
        let last = &mut line.last[direction];
        *last = (*last).max(self.now + delay);
        let when = *last;
        let event = match direction {
            0 => Event::ToServer(conn, bytes),
            _ => Event::ToUser(conn, bytes),
        };
        self.at(when, event);
    }

    fn asks(&mut self, conn: Conn, bytes: &Bytes) {
        let Some(line) = self.lines.get(&conn) else {
            return;
        };
        let (at, number) = (line.server, line.number);
        let server = &mut self.servers[at];
        let Some((_, connection)) = server.connections.get_mut(&number) else {
            return;
        };
        let (mut input, mut asked, mut out) =
            (BytesMut::from(&bytes[..]), Vec::new(), BytesMut::new());
        let read = connection.read(&server.config, &mut input, &mut asked, &mut out);
        if read.is_err() {
            return self.breaks(conn); // a part of the stream was lost before
        }
        self.carry(conn, 1, out.freeze());
        for one in asked {
            let (request, tag) = (
                one.request,
                Tag {
                    conn: number,
                    request: one.number,
                },
            );
            self.node(at, Input::Request { tag, request });
        }
    }

    /// Closes a connection. The server learns it at once.
    fn close(&mut self, conn: Conn) {
        let Some(line) = self.lines.remove(&conn) else {
            return;
        };
        let Some((_, connection)) = self.servers[line.server].connections.remove(&line.number)
        else {
            return;
        };
        let open: BTreeSet<u64> = connection.open().collect();
        for request in open {
            let tag = Tag {
                conn: line.number,
                request,
            };
            self.node(
                line.server,
                Input::Gone {
                    tag,
                    returns: false,
                },
            );
        }
        let conn = line.number;
        self.node(line.server, Input::Closed { conn });
    }

    fn breaks(&mut self, conn: Conn) {
        self.close(conn);
        let (at, link) = conn;
        self.user(at, ToClient::Down { link });
    }

    fn nemesis(&mut self) {
        if self.now >= FAULTS_END - 2_000 * MS {
            return;
        }
        let delay = self.rand.range(100, 700) * MS;
        self.after(delay, Event::Nemesis);
        let server = self.rand.index(SERVERS);
        let until = self.now + self.rand.range(100, 2_500) * MS;
        let conns: Vec<Conn> = self.lines.keys().copied().collect();
        match self.rand.below(6) {
            0 => self.servers[server].paused = until,
            1 => self.servers[server].alone = until,
            2 if !conns.is_empty() => {
                let conn = conns[self.rand.index(conns.len())];
                self.after(0, Event::Breaks(conn));
            }
            3 if !conns.is_empty() => {
                let conn = conns[self.rand.index(conns.len())];
                if let Some(line) = self.lines.get_mut(&conn) {
                    line.dead = until;
                }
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
        ..Member::default()
    };
    let members = (0..SERVERS).map(member).collect();
    let config = Config::new(ClusterId([7; 16]), node_id(at), members).expect("a good config");
    let recovered = Recovered {
        boot: Boot::new(1),
        ..Recovered::default()
    };
    let clock = Clock::draw(rand);
    let secrets = Secrets::new([9; 32]);
    let (seed, floor) = (Seed::new(rand.any()), Fence::new(1));
    let now = clock.read(0);
    Server {
        node: Node::boot(
            &config,
            Origin::of(&config, floor),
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
