//! Simulated clients. Each one behaves like a careful client program: it names its requests,
//! retries at another server without an answer, and believes in a grant no longer than its own
//! clock allows (rules 14, 15, 33). It also crashes, disconnects, and sometimes sends forged
//! proofs.

mod abandon;
mod answer_handling;
mod capacity;
mod claim_options;
mod convert;
mod devices;
mod dry_run;
mod environments;
mod force_release;
mod handover;
mod limits_and_queues;
mod listing;
pub mod membership_operator;
mod metadata;
mod operation;
mod owners;
mod pools;
mod reenter;
mod renew;
mod request_generation;
mod request_timing;
mod tag_edits;
mod taints;
mod transfer;
mod watch;

pub use taints::{SPARE_PREFIX, SPARE_SUBPREFIX};

use crate::Nanos;
use crate::check::Checkers;
use crate::check::lease_validity::ReceivedGrant;
use crate::hardware::clock::Clock;
use crate::hardware::clock::lease_validity_ns;
use crate::rand::Rand;
use crate::run::coverage::{Mark, Marks};
use bytes::Bytes;
use operation::{Attempt, Op};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use tenure_core::base::ids::{
    ChangeId, Fence, RequestId, RequestSeq, SessionId, Slot, Tag, TicketId, Version, ZoneId,
};
use tenure_core::config::{KeyHash, Principal};
use tenure_core::node::input::{Proof, Request, Token};
use tenure_core::protocol::answer::{Grant, TakenGrant};
use tenure_core::protocol::command::{Lifetime, RetryIdentity};
use tenure_core::protocol::key::Key;
use tenure_core::protocol::lock_set::LockSet;
use tenure_core::query::EventId;

/// The zone that simulated clients use.
pub const ZONE: ZoneId = ZoneId::new(0);

/// The name of the `index`-th user, which is also the text of its API key.
pub fn user_name(index: usize) -> String {
    format!("user-{index}")
}

/// How clients behave. Probabilities are parts of a million.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub struct LoadKnobs {
    /// The number of clients.
    pub clients: usize,
    /// The number of locks that the clients compete for.
    pub keys: usize,
    /// The mean time between two decisions of a client.
    pub think: Nanos,
    /// The mean time for which a lock is held.
    pub hold: Nanos,
    /// The mean time that a client waits for the answer to one attempt.
    pub timeout: Nanos,
    /// The shortest and the longest time to live, in milliseconds.
    pub ttl_ms: (u64, u64),
    /// How often a claim waits in the queue.
    pub wait_ppm: u64,
    /// How often a claim is shared.
    pub shared_ppm: u64,
    /// How often a claim has one of the advanced modes. If this is not zero, one lock in four is
    /// mostly shared by permits.
    pub modes_ppm: u64,
    /// How often a client with a re-entrant grant enters it again. If this is not zero, half of the
    /// claims that live with a session are re-entrant.
    pub reenter_ppm: u64,
    /// How often a claim is for two or three locks.
    pub many_ppm: u64,
    /// How often a renewal has another time to live, shorter or longer.
    #[serde(default)]
    pub renew_ppm: u64,
    /// How often a client lets a lock expire instead of releasing it.
    pub forget_ppm: u64,
    /// How often a client sends a request to two servers at once.
    pub duplicate_ppm: u64,
    /// How often a connection breaks while a request is in progress.
    pub hang_up_ppm: u64,
    /// Whether most clients repeat a claim when they are told of its offer, as the HTTP libraries do.
    #[serde(default)]
    pub asks_again: bool,
    /// How often a client decides to crash.
    pub crash_ppm: u64,
    /// How often a client crashes just after it sent a claim for a static lock.
    #[serde(default)]
    pub vanish_ppm: u64,
    /// How often a client sends a forged proof.
    pub forge_ppm: u64,
    /// How often a client, as an operator, takes a lock from its holder or ends the holder's
    /// session.
    pub force_ppm: u64,
    /// How often a client converts a lock that it holds to another mode.
    #[serde(default)]
    pub convert_ppm: u64,
    /// How often a claim has a lock delay.
    pub delay_ppm: u64,
    /// How often a client reads.
    pub read_ppm: u64,
    /// How often a client decides to do something with limits or work queues.
    #[serde(default)]
    pub work_ppm: u64,
    /// How often a client decides to do something with owners, adoption, taints or rates. If this is not
    /// zero, claims also have owners, and releases minimum times.
    #[serde(default)]
    pub environment_ppm: u64,
    /// How often a client decides to do something with a pool, or with labels and taints by name.
    #[serde(default)]
    pub pool_ppm: u64,
    /// Whether an edit sometimes sets two taints at once.
    #[serde(default)]
    pub sets_two_taints: bool,
    /// Whether the clients of a pool also bring random numbers to gates.
    #[serde(default)]
    pub passes_gates: bool,
    /// Whether claims for pools carry their selectors, and bookings wait.
    #[serde(default)]
    pub sends_selectors: bool,
}

/// How a client names its requests.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum RequestNaming {
    /// By its session and a sequence number.
    Session,
    /// By a key for each request.
    Keyed,
    /// Requests have no name.
    Anonymous,
}

/// An action of a client that the simulated world carries out.
#[derive(Debug)]
pub enum ClientAction {
    /// Send a request to a server.
    Send {
        /// The server.
        server: usize,
        /// The tag of the request, which its answer repeats.
        tag: Tag,
        /// The request.
        request: Box<Request>,
    },
    /// Tell a server that the client no longer waits for a request.
    Disconnect {
        /// The server.
        server: usize,
        /// The request.
        tag: Tag,
    },
    /// Tell a server that a connection was closed.
    Close {
        /// The server.
        server: usize,
        /// The connection.
        conn: u64,
    },
    /// Wake the client.
    Wake {
        /// When to wake it.
        at: Nanos,
        /// Why it wakes.
        reason: WakeReason,
    },
    /// Write to the storage behind a lock.
    Write {
        /// The lock.
        key: Key,
        /// The fence of the write.
        fence: Fence,
    },
}

/// Why a client wakes.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum WakeReason {
    /// To decide what to do next.
    Decide,
    /// It waited long enough for the answer to an attempt.
    Retry {
        /// The operation.
        op: u64,
        /// The number of attempts so far.
        attempts: usize,
    },
    /// It stops waiting for an answer.
    Disconnect {
        /// The request.
        request: u64,
    },
    /// Its session needs a keep-alive.
    KeepAlive,
    /// A lease needs a renewal.
    Renew {
        /// The fence of the grant.
        fence: Fence,
    },
    /// It no longer needs a lock.
    Release {
        /// The fence of the grant.
        fence: Fence,
    },
    /// It writes to the storage behind a lock.
    Write {
        /// The fence of the grant.
        fence: Fence,
    },
}

#[derive(Debug)]
struct Session {
    id: SessionId,
    secret: Option<Token>,
    ttl_ms: u64,
    /// When the client stops believing in the session, by its own clock.
    until: u64,
    closing: bool,
    /// The grants that operators took or revoked, as far as the client knows.
    forced: Vec<TakenGrant>,
}

#[derive(Clone, Debug)]
struct HeldGrant {
    parts: LockSet,
    fence: Fence,
    life: Lifetime,
    proof: Proof,
    until: u64,
    /// When the client last asked for another time to live, by its own clock. The answers to
    /// earlier renewals no longer count.
    ttl_changed_at: u64,
    /// The highest number in an answer to a renewal.
    renewal: u32,
    releasing: bool,
    forgotten: bool,
    /// How often the client entered the grant; zero if it is not re-entrant.
    entries: u32,
}

/// What a client can use while it acts.
pub struct ClientContext<'a> {
    /// True time. Only checkers may look at it.
    pub now: Nanos,
    /// The number of servers.
    pub servers: usize,
    /// Whether clients begin nothing new.
    pub draining: bool,
    /// The checkers.
    pub checkers: &'a mut Checkers,
    /// The marks that were hit.
    pub marks: &'a mut Marks,
    /// The actions that the client asks for.
    pub actions: &'a mut Vec<ClientAction>,
}

/// A simulated client.
#[derive(Debug)]
pub struct Client {
    index: usize,
    /// The identity that the client proves to servers.
    principal: Principal,
    /// The user by whose trust rule it signs in before each attempt.
    signs_in_as: Option<String>,
    /// The user on whose behalf it acts.
    on_behalf_of: Option<Box<str>>,
    /// The name of its user. It is empty if the client needs no rights.
    user: Bytes,
    crashes: u64,
    /// When the client starts again after a crash.
    dead_until: Nanos,
    /// When the client asks for an item again, at the end of a run.
    polls_at: Nanos,
    naming: RequestNaming,
    knobs: Rc<LoadKnobs>,
    keys: Rc<[Key]>,
    clock: Clock,
    rand: Rand,
    /// Draws for its changes of the configuration.
    config_rand: Rand,
    /// Draws for the grants that it takes from others.
    force_rand: Rand,
    /// Draws for lock delays.
    delay_rand: Rand,
    /// Draws for conversions.
    convert_rand: Rand,
    /// For each undecided conversion to the same modes, its grant.
    same_mode_conversions: Vec<Fence>,
    config_seen: ChangeId,
    home: usize,
    /// The highest position of the log in the answers that it has had.
    last_slot: Slot,
    session: Option<Session>,
    held: Vec<HeldGrant>,
    ops: BTreeMap<u64, Op>,
    attempts: BTreeMap<u64, Attempt>,
    serial: u64,
    next_seq: u64,
    /// How often it read a lock.
    reads: u64,
    /// How many locks it has added to the pool at first.
    labelled_count: usize,
    /// The last event of the lock history that it knows.
    last_event: EventId,
    open_seqs: BTreeSet<u64>,
    seen_grants: Vec<(Key, Fence, Option<SessionId>)>,
    /// The versions of lock metadata that it saw.
    versions: BTreeMap<Key, Version>,
    /// Waiters of other clients that it saw.
    seen_waiters: Vec<(Key, TicketId)>,
    /// Re-entrant grants that were reported to a checker.
    reported: BTreeSet<Fence>,
    /// The number of requests with a final answer.
    pub acked: u64,
}

impl Client {
    /// The `index`-th client of a simulated cluster.
    pub fn new(
        seed: u64,
        index: usize,
        servers: usize,
        knobs: Rc<LoadKnobs>,
        keys: Rc<[Key]>,
    ) -> Self {
        let mut rand = Rand::nth_stream(seed, "load", index);
        let kind = match rand.below(10) {
            0..4 => RequestNaming::Session,
            4..8 => RequestNaming::Keyed,
            _ => RequestNaming::Anonymous,
        };
        let mut clocks = Rand::nth_stream(seed, "client clock", index);
        let most = crate::hardware::clock::DRIFT_PPM_MAX;
        let rate = clocks.range(0, 2 * most.unsigned_abs()) as i64 - most;
        let clock = Clock::new(0, clocks.below(1 << 50), rate);
        let home = rand.index(servers);
        Self {
            index,
            principal: Principal::Local,
            signs_in_as: None,
            on_behalf_of: None,
            user: Bytes::new(),
            crashes: 0,
            dead_until: 0,
            polls_at: 0,
            naming: kind,
            knobs,
            keys,
            clock,
            rand,
            config_rand: Rand::nth_stream(seed, "operator", index),
            force_rand: Rand::nth_stream(seed, "taker", index),
            delay_rand: Rand::nth_stream(seed, "loser", index),
            convert_rand: Rand::nth_stream(seed, "converter", index),
            same_mode_conversions: Vec::new(),
            config_seen: ChangeId::new(0),
            home,
            last_slot: Slot::new(0),
            session: None,
            held: Vec::new(),
            ops: BTreeMap::new(),
            attempts: BTreeMap::new(),
            serial: 0,
            next_seq: 0,
            open_seqs: BTreeSet::new(),
            reads: 0,
            labelled_count: 0,
            last_event: EventId::default(),
            seen_grants: Vec::new(),
            versions: BTreeMap::new(),
            seen_waiters: Vec::new(),
            reported: BTreeSet::new(),
            acked: 0,
        }
    }

    /// The same client as one of `count` users. With zero users the client needs no rights.
    pub fn with_users(mut self, count: usize) -> Self {
        if let Some(which) = self.index.checked_rem(count) {
            self.principal = Principal::Key(KeyHash::of(user_name(which)));
            self.user = user_name(which).into();
        }
        self
    }

    /// The same client, which may sign in by a rule of its user.
    pub fn with_sign_in(mut self, signs_in: bool) -> Self {
        if signs_in {
            let user = String::from_utf8_lossy(&self.user).into_owned();
            self.user = format!("{user}+{}", crate::scenario::sign_in::NAME).into();
            self.signs_in_as = Some(user);
        }
        self
    }

    /// The same client as a service, which may act on behalf of a user of its own.
    pub fn with_delegation(mut self, delegates: bool) -> Self {
        if delegates && self.index.is_multiple_of(2) {
            let name = format!("guest-{}", self.index);
            self.user = format!("{}+{name}", String::from_utf8_lossy(&self.user)).into();
            self.on_behalf_of = Some(name.into());
        }
        self
    }

    /// The number of its crashes. Events that were meant for an earlier life are ignored.
    pub const fn crash_count(&self) -> u64 {
        self.crashes
    }

    /// The oldest request without a final answer, and when it was first sent.
    pub fn oldest_open_request(&self) -> Option<(String, Nanos)> {
        let oldest = self.ops.values().min_by_key(|op| op.began)?;
        Some((
            format!("client {}: {:?}", self.index, oldest.kind),
            oldest.began,
        ))
    }

    /// Whether the client holds nothing and waits for nothing.
    pub fn is_idle(&self) -> bool {
        self.ops.is_empty() && self.held.iter().all(|held| held.forgotten)
    }

    fn is_closing_session(&self) -> bool {
        self.session.as_ref().is_some_and(|session| session.closing)
    }

    fn local_time(&mut self, now: Nanos) -> u64 {
        self.clock.read(now).as_nanos()
    }

    /// The true time at which the client's clock will show `local`.
    fn true_time_of(&self, now: Nanos, local: u64) -> Nanos {
        if local == u64::MAX {
            return Nanos::MAX;
        }
        self.clock
            .true_time_of(now, tenure_core::base::time::HostTime::from_nanos(local))
    }

    /// The true time until which the checkers expect the client's belief to hold.
    fn valid_until(&self, scene: &ClientContext<'_>, until: u64) -> Nanos {
        let until_true = self.true_time_of(scene.now, until);
        match until_true {
            Nanos::MAX => Nanos::MAX,
            _ => until_true.saturating_sub(scene.checkers.errors.clock_slack),
        }
    }

    fn next_serial_number(&mut self) -> u64 {
        self.serial += 1;
        self.serial
    }

    fn next_request_id(&mut self) -> RequestId {
        let number = u128::from(self.next_serial_number());
        let life = u128::from(self.crashes) << 64;
        RequestId::new((self.index as u128 + 1) << 96 | life | number)
    }

    /// The name of a new request, by the kind of this client.
    fn next_identity(&mut self) -> RetryIdentity {
        match (self.naming, &self.session) {
            (RequestNaming::Session, Some(session)) => {
                let id = session.id;
                self.next_seq += 1;
                self.open_seqs.insert(self.next_seq);
                let first_open = self.open_seqs.first().copied().unwrap_or(1);
                RetryIdentity::Session {
                    id,
                    seq: RequestSeq::new(self.next_seq),
                    done_through: RequestSeq::new(first_open - 1),
                }
            }
            (RequestNaming::Anonymous, _) => RetryIdentity::None,
            (RequestNaming::Session | RequestNaming::Keyed, _) => {
                RetryIdentity::Key(self.next_request_id())
            }
        }
    }

    /// The client wakes.
    pub fn wake(&mut self, reason: WakeReason, scene: &mut ClientContext<'_>) {
        self.rand.seek_to_time(scene.now);
        match reason {
            WakeReason::Decide => self.choose_next_action(scene),
            WakeReason::Retry { op, attempts } => self.retry_after_timeout(op, attempts, scene),
            WakeReason::Disconnect { request } => self.disconnect(request, scene),
            WakeReason::KeepAlive => self.keep_alive(scene),
            WakeReason::Renew { fence } => self.renew(fence, scene),
            WakeReason::Release { fence } => self.release(fence, scene),
            WakeReason::Write { fence } => {
                let local = self.local_time(scene.now);
                let held = self.held.iter().find(|held| held.fence == fence);
                if let Some(held) = held
                    && held.until > local
                {
                    for part in held.parts.iter() {
                        let key = part.key.clone();
                        scene.actions.push(ClientAction::Write { key, fence });
                    }
                }
            }
        }
    }

    /// The client crashes, and forgets everything.
    pub fn crash(&mut self, scene: &mut ClientContext<'_>) {
        scene.marks.hit(Mark::ClientCrash);
        for held in self.held.drain(..) {
            scene.checkers.validity.on_abandoned(ZONE, held.fence);
        }
        for op in std::mem::take(&mut self.ops).into_values() {
            op.abandon_converting_grant(scene);
        }
        let conn = self.connection_id();
        for (request, attempt) in std::mem::take(&mut self.attempts) {
            let tag = Tag { conn, request };
            let server = attempt.server;
            scene.actions.push(ClientAction::Disconnect { server, tag });
        }
        if self.session.is_some() {
            let servers = 0..scene.servers;
            let close = servers.map(|server| ClientAction::Close { server, conn });
            scene.actions.extend(close);
        }
        self.crashes += 1;
        self.last_slot = Slot::new(0);
        self.session = None;
        self.next_seq = 0;
        self.open_seqs.clear();
        self.dead_until = scene.now + self.rand.exponential(500_000_000);
    }

    fn connection_id(&self) -> u64 {
        (self.index as u64) << 32 | self.crashes
    }

    fn schedule_release(&mut self, fence: Fence, scene: &mut ClientContext<'_>) -> Nanos {
        let hold = self.rand.exponential(self.knobs.hold);
        scene.actions.push(ClientAction::Wake {
            at: scene.now + hold,
            reason: WakeReason::Release { fence },
        });
        hold
    }

    /// The client got a grant, and believes in it as long as its clock allows.
    fn record_held_grant(
        &mut self,
        grant: &Grant,
        token: Token,
        first_sent: u64,
        scene: &mut ClientContext<'_>,
    ) {
        let until = match grant.life {
            Lifetime::Lease { ttl_ms } => first_sent.saturating_add(lease_validity_ns(ttl_ms)),
            Lifetime::Static | Lifetime::Fixed { .. } => {
                let end = |ms| first_sent.saturating_add(lease_validity_ns(ms));
                grant.remaining_ms.map_or(u64::MAX, end)
            }
            // A client that asked to close its session no longer believes in the session's grants.
            Lifetime::Session => match &self.session {
                Some(session)
                    if !session.closing
                        && Some(session.id) == grant.session
                        && session
                            .forced
                            .iter()
                            .all(|taken| taken.fence != grant.fence) =>
                {
                    session.until
                }
                Some(_) | None => return,
            },
        };
        self.rely_on_grant(grant, token, until, scene);
    }

    /// The client believes in a grant until `until`.
    fn rely_on_grant(
        &mut self,
        grant: &Grant,
        token: Token,
        until: u64,
        scene: &mut ClientContext<'_>,
    ) {
        let until_true = self.valid_until(scene, until);
        let errors = &mut scene.checkers.errors;
        let beliefs = &mut scene.checkers.validity;
        let received = ReceivedGrant {
            id: (grant.zone, grant.fence),
            parts: &grant.parts,
            until: until_true,
        };
        beliefs.on_grant_received(scene.now, self.index, received, errors);
        let forgotten = grant.life != Lifetime::Static && self.rand.chance(self.knobs.forget_ppm);
        let proof = Proof::of(grant, token);
        self.held.push(HeldGrant {
            parts: grant.parts.clone(),
            fence: grant.fence,
            life: grant.life,
            proof,
            until,
            ttl_changed_at: 0,
            renewal: 0,
            releasing: false,
            forgotten,
            entries: u32::from(grant.entered > 0),
        });
        let fence = grant.fence;
        let hold = self.schedule_release(fence, scene);
        let write = self.rand.below(2 * hold + 1);
        scene.actions.push(ClientAction::Wake {
            at: scene.now + write,
            reason: WakeReason::Write { fence },
        });
        if let Lifetime::Lease { ttl_ms } = grant.life {
            let pause = ttl_ms * 1_000_000 / 3;
            // After a wait or a conversion less time may be left.
            let is_late = until <= self.local_time(scene.now) + pause;
            let pause = if is_late { 0 } else { pause };
            scene.actions.push(ClientAction::Wake {
                at: scene.now + pause,
                reason: WakeReason::Renew { fence },
            });
        }
    }
}
