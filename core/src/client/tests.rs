//! What a client may rely on, and what it does when servers die, do not answer, or refuse.

use super::*;
use crate::base::ids::{NodeId, SessionId, Slot, TicketId, ZoneId};
use crate::base::time::ClusterTime;
use crate::config::{Change, Config, Member, Policy, Principal};
use crate::node::input::{Proof, Request, Token};
use crate::node::output::{Failure, Reply};
use crate::protocol::answer::{Answer, Grant, Refusal, TakenGrant};
use crate::protocol::command::{self, Lifetime, Mode};
use crate::protocol::key::Key;
use crate::protocol::lock_set::LockSet;
use crate::wire::client::{IncomingRequest, ServerConnection};
use alloc::boxed::Box;
use alloc::{format, vec};

mod background_cleanup;
mod connection_locks;
mod convert;
mod deadlines;
mod discovery;
mod failover;
mod in_doubt;
mod lease_validity;
mod nearest_server;
mod newer_servers;
mod recheck;
mod reenter;
mod resume;
mod retries;
mod revoked;
mod turns;
mod withdrawals;

fn config() -> Config {
    let member = Member {
        node: NodeId::new(1),
        ..Member::default()
    };
    Config::new(ClusterId([7; 16]), NodeId::new(1), vec![member]).unwrap()
}

const SESSION: SessionId = SessionId::new(0x55);
const SECRET: Token = Token([3; 32]);
const TOKEN: Token = Token([5; 32]);
const FENCE: Fence = Fence::new(17);
/// When each test starts.
const BEGAN: HostTime = HostTime::from_nanos(1_000_000_000);

fn settings(servers: usize, session_ttl_ms: Option<u64>) -> Settings {
    Settings {
        endpoints: (0..servers).map(|server| format!("{server}")).collect(),
        discovery: Discovery::Full,
        cluster: Some(ClusterId([7; 16])),
        session: session_ttl_ms.map(|ttl_ms| SessionSettings {
            ttl_ms,
            identifier: Bytes::from_static(b"host-7"),
            threads: true,
            grace_ms: None,
        }),
        patience: Duration::from_secs(30),
        key: None,
        api_key: Default::default(),
        on_behalf_of: Default::default(),
        zone: String::new(),
        trace: TraceId::default(),
    }
}

/// A client, its connection to a real edge, and a server that the test plays.
struct World {
    client: Client,
    connection: Option<(LinkId, ServerConnection)>,
    /// Requests that the server has received and not answered.
    requests: Vec<IncomingRequest>,
    outputs: Vec<Output>,
    /// The servers that the client connected to. Their addresses are numbers.
    servers: Vec<usize>,
    now: HostTime,
    /// No address answers.
    unreachable: bool,
    calls: u64,
    /// All answers of the server are lost, including those to pings.
    is_deaf: bool,
    /// The configuration of all servers.
    config: Config,
    /// The servers at which a connection is neither made nor refused.
    dead: Vec<usize>,
}

impl World {
    fn new(servers: usize, session_ttl_ms: Option<u64>) -> Self {
        Self::from_settings(settings(servers, session_ttl_ms))
    }

    fn from_settings(settings: Settings) -> Self {
        Self::from_client(Client::new(settings, Seed::new(1), BEGAN))
    }

    fn from_client(client: Client) -> Self {
        let mut world = Self {
            client,
            connection: None,
            requests: Vec::new(),
            outputs: Vec::new(),
            servers: Vec::new(),
            now: BEGAN,
            unreachable: false,
            calls: 0,
            is_deaf: false,
            config: config(),
            dead: Vec::new(),
        };
        world.step(Input::Tick);
        world
    }

    /// A connected client without a session.
    fn without_session() -> Self {
        let world = Self::new(2, None);
        assert!(world.connection.is_some());
        world
    }

    /// A client with an open session of 10 s.
    fn with_session() -> Self {
        let mut world = Self::new(2, Some(10_000));
        world.answer(&opened());
        assert!(world.requests.is_empty());
        world
    }

    fn step(&mut self, input: Input) {
        let mut inputs = vec![input, Input::Flush];
        while !inputs.is_empty() {
            let mut out = Vec::new();
            for input in inputs.drain(..) {
                self.client.step(self.now, input, &mut out);
            }
            for output in out {
                self.handle_output(output, &mut inputs);
            }
            if !inputs.is_empty() {
                inputs.push(Input::Flush);
            }
        }
    }

    fn handle_output(&mut self, output: Output, inputs: &mut Vec<Input>) {
        match output {
            Output::Connect { link, address, .. } => {
                let server = address.parse().unwrap();
                self.requests.clear();
                self.servers.push(server);
                if self.dead.contains(&server) {
                    return;
                }
                if self.unreachable {
                    return inputs.push(Input::Down { link });
                }
                let mut bytes = BytesMut::new();
                let connection = ServerConnection::new(Principal::Local, &self.config, &mut bytes);
                self.connection = Some((link, connection));
                inputs.push(Input::Connected { link });
                let bytes = bytes.freeze();
                inputs.push(Input::Received { link, bytes });
            }
            Output::Disconnect { link } => {
                if self.connection.as_ref().is_some_and(|(of, _)| *of == link) {
                    self.connection = None;
                    self.requests.clear();
                }
            }
            Output::Send { link, bytes } => {
                let Some((of, connection)) = &mut self.connection else {
                    return;
                };
                assert_eq!(*of, link);
                let (mut bytes, mut out) = (BytesMut::from(&bytes[..]), BytesMut::new());
                connection
                    .read_requests(&self.config, &mut bytes, &mut self.requests, &mut out)
                    .unwrap();
                if !out.is_empty() && !self.is_deaf {
                    let bytes = out.freeze();
                    inputs.push(Input::Received { link, bytes });
                }
            }
            Output::Members(members) if members.native.is_empty() => {}
            other => self.outputs.push(other),
        }
    }

    /// The server answers the oldest request.
    fn answer(&mut self, reply: &Reply) -> Request {
        let incoming = self.requests.remove(0);
        self.reply(incoming.number, reply);
        *incoming.request
    }

    fn reply(&mut self, number: u64, reply: &Reply) {
        self.reply_with_config(&self.config.clone(), number, reply);
    }

    /// A server with this configuration answers.
    fn reply_with_config(&mut self, config: &Config, number: u64, reply: &Reply) {
        let (link, connection) = self.connection.as_mut().unwrap();
        let (link, mut out) = (*link, BytesMut::new());
        assert!(connection.write_reply(config, number, reply, &mut out));
        let bytes = out.freeze();
        self.step(Input::Received { link, bytes });
    }

    /// The open requests that `is_it` accepts, in order. They stay open.
    fn open_requests(&self, is_it: impl Fn(&ClientRequest) -> bool) -> Vec<IncomingRequest> {
        let incoming = self.requests.iter();
        incoming
            .filter(|incoming| is_it(&incoming.request.body))
            .cloned()
            .collect()
    }

    /// The server answers what the client sends on its own, to resume and to keep its session
    /// alive.
    fn answer_keep_alives(&mut self) {
        let is_resume = |incoming: &IncomingRequest| {
            matches!(incoming.request.body, ClientRequest::Resume { .. })
        };
        let is_keep_alive = |incoming: &IncomingRequest| {
            matches!(incoming.request.body, ClientRequest::KeepAlive { .. })
        };
        while let Some(at) = self
            .requests
            .iter()
            .position(|one| is_resume(one) || is_keep_alive(one))
        {
            let incoming = self.requests.remove(at);
            let reply = if is_resume(&incoming) {
                Reply::Resumed
            } else {
                kept_alive()
            };
            self.reply(incoming.number, &reply);
        }
    }

    fn call(&mut self, request: ClientCall) -> CallId {
        self.calls += 1;
        let call = CallId(self.calls);
        self.step(Input::Call { call, request });
        call
    }

    /// Lets time pass and wakes the client when it wants to be woken. Pings are answered.
    fn advance(&mut self, ms: u64) {
        let end = self.now.plus(Duration::from_millis(ms));
        while self.client.wake_at() <= end {
            self.now = self.now.max(self.client.wake_at());
            self.step(Input::Tick);
        }
        self.now = end;
        self.step(Input::Tick);
    }

    /// The server dies, and the next one takes over at once.
    fn fail_over(&mut self) {
        let (link, _) = self.connection.take().unwrap();
        self.requests.clear();
        self.step(Input::Down { link });
    }

    fn take_outputs(&mut self) -> Vec<Output> {
        core::mem::take(&mut self.outputs)
    }

    /// How many milliseconds from now the client relies on the grant. `None` if it does not rely on
    /// it, or if the grant has no end.
    fn validity_ms(&self) -> Option<u64> {
        let until = self.client.valid_until(FENCE)??;
        Some(u64::try_from(until.since(self.now).as_millis()).unwrap())
    }
}

fn decided(answer: Answer, token: Option<Token>) -> Reply {
    Reply::Decided {
        answer,
        token,
        slot: Slot::new(9),
        unheard: None,
        item: None,
    }
}

fn opened() -> Reply {
    let answer = Answer::SessionOpened {
        session: SESSION,
        ttl_ms: 10_000,
    };
    decided(answer, Some(SECRET))
}

fn kept_alive() -> Reply {
    let answer = Answer::KeptAlive {
        session: SESSION,
        ttl_ms: 10_000,
        taken: vec![],
    };
    decided(answer, None)
}

/// Proves the grant that these tests use.
fn proof(session: Option<SessionId>) -> Proof {
    Proof {
        key: path(),
        fence: FENCE,
        session,
        token: TOKEN,
        bound: None,
    }
}

fn renewed(ttl_ms: u64) -> Reply {
    let fence = FENCE;
    let answer = Answer::Renewed {
        fence,
        ttl_ms,
        revoked_ms: None,
        renewal: None,
        remaining_ms: None,
    };
    decided(answer, None)
}

const TICKET: TicketId = TicketId::new(7);

fn queued() -> Reply {
    let (ticket, position) = (TICKET, 1);
    decided(Answer::Queued { ticket, position }, None)
}

fn refused(refusal: Refusal) -> Reply {
    decided(Answer::Refused(refusal), None)
}

fn path() -> Key {
    Key::from_path("deploy/prod").unwrap()
}

fn grant(life: Lifetime) -> Grant {
    Grant {
        zone: ZoneId::new(0),
        parts: LockSet::one(path(), Mode::Exclusive),
        fence: FENCE,
        life,
        session: None,
        holder: Bytes::new(),
        entered: 0,
        remaining_ms: None,
        replayed: false,
        delay_ms: 0,
    }
}

const LEASE: Lifetime = Lifetime::Lease { ttl_ms: 12_000 };

fn granted(life: Lifetime) -> Reply {
    decided(Answer::Granted(grant(life)), Some(TOKEN))
}

fn granted_in_session(life: Lifetime) -> Reply {
    let grant = Grant {
        session: Some(SESSION),
        ..grant(life)
    };
    decided(Answer::Granted(grant), Some(TOKEN))
}

fn acquire(life: Lifetime, wait_ms: u64) -> ClientCall {
    let acquire = Acquire {
        wait_ms,
        ..Acquire::of(LockSet::one(path(), Mode::Exclusive), life)
    };
    ClientCall::Acquire {
        acquire,
        renew: true,
        timeout: None,
    }
}

fn is_claim(request: &ClientRequest) -> bool {
    matches!(request, ClientRequest::Acquire(_))
}

fn is_release(request: &ClientRequest) -> bool {
    matches!(request, ClientRequest::Release { proof, .. } if proof.fence == FENCE)
}

fn failure_of(world: &World, of: CallId) -> Option<&Failed> {
    world.outputs.iter().find_map(|output| match output {
        Output::Answer {
            call,
            result: Err(failed),
        } if *call == of => Some(failed),
        _ => None,
    })
}

fn is_ok(output: &Output, of: CallId) -> bool {
    matches!(output, Output::Answer { call, result: Ok(_) } if *call == of)
}

fn lost(loss: Loss) -> Output {
    let news = GrantEvent::Lost(loss);
    Output::Grant { fence: FENCE, news }
}
