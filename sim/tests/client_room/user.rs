//! A simulated program that takes locks, through the client's half of the core.

use bytes::Bytes;
use std::collections::BTreeMap;
use std::time::Duration;
use tenure_core::base::ids::{ClusterId, Fence, Seed, TraceId};
use tenure_core::base::time::HostTime;
use tenure_core::base::token::{ApiKey, PrivateKey};
use tenure_core::client::{
    CallId, Client, ClientCall, Discovery, GrantEvent, Input, LinkId, Output, SessionSettings,
    Settings,
};
use tenure_core::node::input::{ClientRequest, Proof};
use tenure_core::protocol::answer::Answer;
use tenure_core::protocol::command::{Acquire, Lifetime, Mode};
use tenure_core::protocol::key::Key;
use tenure_core::protocol::lock_set::LockSet;
use tenure_core::wire::client::ServerMessage;
use tenure_sim::rand::Rand;

/// The tasks of a program. Each one claims or holds one lock at a time.
const TASKS: usize = 2;

/// A clock that differs from true time by at most what clients allow for.
#[derive(Clone, Copy)]
pub(crate) struct Clock {
    offset: u64,
    /// The nanoseconds of this clock per million true ones.
    rate: u64,
}

impl Clock {
    pub(crate) fn random(rand: &mut Rand) -> Self {
        Self {
            offset: rand.below(1 << 40),
            rate: rand.range(1_000_000 - 500, 1_000_000 + 500),
        }
    }

    pub(crate) fn read(&self, now: u64) -> HostTime {
        HostTime::from_nanos(self.offset + scale(now, self.rate, 1_000_000))
    }

    /// The first true moment at which this clock shows `when`.
    pub(crate) fn true_time(&self, when: HostTime) -> u64 {
        let local = when.as_nanos().saturating_sub(self.offset);
        scale(local, 1_000_000, self.rate) + 2
    }
}

/// The locks that programs compete for.
pub(crate) fn keys() -> [Key; 2] {
    ["a", "b"].map(|path| Key::from_path(path).expect("a good path"))
}

/// The work queue to which programs push items.
pub(crate) fn queue() -> Key {
    Key::channel("jobs", None).expect("a good name")
}

fn server_at(address: &str) -> usize {
    address.parse().expect("an address is an index")
}

fn scale(value: u64, by: u64, of: u64) -> u64 {
    let scaled = u128::from(value) * u128::from(by) / u128::from(of);
    u64::try_from(scaled).unwrap_or(u64::MAX)
}

/// A program whose tasks share one client.
pub(crate) struct User {
    pub(crate) client: Client,
    pub(crate) clock: Clock,
    pub(crate) link: Option<(LinkId, usize)>,
    /// The locks that the program holds, as far as it was told.
    pub(crate) held: BTreeMap<Fence, Proof>,
    /// The claims in progress, with their locks.
    claims: BTreeMap<CallId, Key>,
    pub(crate) grants: u64,
    number: usize,
    calls: u64,
    session: bool,
}

/// An action of a program that the simulated world must carry out or check.
pub(crate) enum UserAction {
    /// The server, whose address is its index, and whether a server has told it.
    Connect(LinkId, usize, bool),
    Probe(usize),
    Disconnect(LinkId),
    Send(LinkId, Bytes),
    /// The program believes in a new grant, or in an old one for longer.
    GrantValid {
        key: Key,
        replayed: bool,
        fresh: bool,
    },
    Lost,
    SessionLost,
}

impl User {
    pub(crate) fn new(number: usize, servers: usize, now: u64, rand: &mut Rand) -> Self {
        let clock = Clock::random(rand);
        let session = number.is_multiple_of(2);
        // Some sessions also end with their connection.
        let by_connection = number.is_multiple_of(4);
        // Some programs know one server, and learn the others from it.
        let is_known = |server: &usize| number % 3 != 1 || *server == number % servers;
        let settings = Settings {
            endpoints: (0..servers)
                .filter(is_known)
                .map(|it| it.to_string())
                .collect(),
            discovery: Discovery::Full,
            cluster: Some(ClusterId([7; 16])),
            session: session.then(|| SessionSettings {
                ttl_ms: rand.range(1_000, if by_connection { 20_000 } else { 3_000 }),
                identifier: Bytes::new(),
                threads: true,
                grace_ms: by_connection.then(|| rand.range(2_000, 4_000)),
            }),
            patience: Duration::from_secs(5),
            key: (number == 3).then(|| PrivateKey::new([3; 32])),
            api_key: ApiKey::default(),
            on_behalf_of: String::new(),
            zone: String::new(),
            trace: TraceId::default(),
        };
        Self {
            client: Client::new(settings, Seed::new(rand.next_u64()), clock.read(now)),
            clock,
            link: None,
            held: BTreeMap::new(),
            claims: BTreeMap::new(),
            grants: 0,
            number,
            calls: 0,
            session,
        }
    }

    /// The fences under which the program believes to hold `key` at this true moment, each with the
    /// true time until which it does.
    pub(crate) fn valid_grants(&self, key: &Key, now: u64) -> Vec<(Fence, u64)> {
        let now = self.clock.read(now);
        let held = self.held.iter().filter(|(_, proof)| proof.key == *key);
        let validity = |(fence, _): (&Fence, _)| {
            let until = self.client.valid_until(*fence)?.unwrap_or(HostTime::MAX);
            (now < until).then(|| (*fence, self.clock.true_time(until)))
        };
        held.filter_map(validity).collect()
    }

    /// Whether both tasks claim the same lock.
    pub(crate) fn claims_one_lock_twice(&self) -> bool {
        let mut claimed = self.claims.values();
        claimed
            .next()
            .is_some_and(|key| claimed.any(|other| other == key))
    }

    /// Lets one of the tasks that claim a lock give up.
    pub(crate) fn abandon(&mut self, rand: &mut Rand) -> Option<Input> {
        let call = *self.claims.keys().nth(rand.index(TASKS))?;
        self.claims.remove(&call);
        Some(Input::Abandon { call })
    }

    /// Lets one task take a lock, renew or release one, give up a claim, or push an item.
    pub(crate) fn random_input(&mut self, rand: &mut Rand) -> Option<Input> {
        if rand.below(12) == 0 {
            let push = ClientCall::Request(self.push());
            return Some(self.call(push));
        }
        let task = rand.index(TASKS);
        if let Some(proof) = self.held.values().nth(task).cloned() {
            let fence = proof.fence;
            let call = match rand.below(4) {
                0 => {
                    self.held.remove(&fence);
                    ClientCall::Release { fence }
                }
                1 if proof.session.is_none() => {
                    let ttl_ms = Some([600, 3_000][rand.index(2)]);
                    ClientCall::Request(ClientRequest::Renew { proof, ttl_ms })
                }
                _ => return None,
            };
            return Some(self.call(call));
        }
        if task < self.held.len() + self.claims.len() {
            return (rand.below(20) == 0).then(|| self.abandon(rand))?;
        }
        Some(self.claim(rand))
    }

    fn call(&mut self, client_call: ClientCall) -> Input {
        self.calls += 1;
        let call = CallId(self.calls);
        Input::Call {
            call,
            request: client_call,
        }
    }

    fn claim(&mut self, rand: &mut Rand) -> Input {
        let lease = Lifetime::Lease {
            ttl_ms: rand.range(600, 2_000),
        };
        let by_session = self.session && rand.below(2) > 0;
        let key = keys()[rand.index(2)].clone();
        let acquire = Acquire {
            wait_ms: [0, rand.range(1, 4_000)][rand.index(2)],
            delay_ms: [0, 0, rand.range(1, 2_000)][rand.index(3)],
            ..Acquire::of(
                LockSet::one(key.clone(), Mode::Exclusive),
                if by_session { Lifetime::Session } else { lease },
            )
        };
        let renew = rand.below(4) > 0;
        let timeout = (rand.below(4) == 0).then(|| Duration::from_millis(rand.range(1, 3_000)));
        let input = self.call(ClientCall::Acquire {
            acquire,
            renew,
            timeout,
        });
        self.claims.insert(CallId(self.calls), key);
        input
    }

    /// A push with data of its own.
    fn push(&self) -> ClientRequest {
        ClientRequest::Push {
            channel: queue(),
            data: Bytes::from(format!("{}/{}", self.number, self.calls)),
            replace: false,
            delay_ms: 0,
            priority: 0,
            attempts: 0,
            retries_last: false,
        }
    }

    /// Releases all locks, and gives up the claims in progress.
    pub(crate) fn release_all(&mut self) -> Vec<Input> {
        let claims = std::mem::take(&mut self.claims).into_keys();
        let mut inputs: Vec<Input> = claims.map(|call| Input::Abandon { call }).collect();
        for fence in std::mem::take(&mut self.held).into_keys() {
            inputs.push(self.call(ClientCall::Release { fence }));
        }
        inputs
    }

    /// Gives the client one input, and flushes it.
    pub(crate) fn step(&mut self, now: u64, input: Input) -> Vec<UserAction> {
        let mut out = Vec::new();
        let now = self.clock.read(now);
        self.client.step(now, input, &mut out);
        self.client.step(now, Input::Flush, &mut out);
        out.into_iter()
            .filter_map(|output| self.handle_output(output))
            .collect()
    }

    fn handle_output(&mut self, output: Output) -> Option<UserAction> {
        match output {
            Output::Connect {
                link,
                address,
                is_learned,
            } => Some(UserAction::Connect(link, server_at(&address), is_learned)),
            Output::Probe { name, .. } => Some(UserAction::Probe(server_at(&name))),
            Output::Members(_) => None,
            Output::Disconnect { link } => Some(UserAction::Disconnect(link)),
            Output::Send { link, bytes } => Some(UserAction::Send(link, bytes)),
            Output::Answer { call, result } => {
                self.claims.remove(&call);
                let Ok(ServerMessage::Decided {
                    answer: Answer::Granted(grant),
                    token: Some(token),
                    ..
                }) = result
                else {
                    return None;
                };
                self.grants += 1;
                self.held.insert(grant.fence, Proof::of(&grant, token));
                Some(UserAction::GrantValid {
                    key: grant.key().clone(),
                    replayed: grant.replayed,
                    fresh: true,
                })
            }
            Output::Grant { fence, news } => match news {
                GrantEvent::Until(_) | GrantEvent::Revoked { .. } => {
                    let key = self.held.get(&fence)?.key.clone();
                    let (replayed, fresh) = (false, false);
                    Some(UserAction::GrantValid {
                        key,
                        replayed,
                        fresh,
                    })
                }
                GrantEvent::Jeopardy => None,
                GrantEvent::Lost(_) => {
                    self.held.remove(&fence);
                    Some(UserAction::Lost)
                }
            },
            Output::SessionLost(_) => Some(UserAction::SessionLost),
        }
    }
}
