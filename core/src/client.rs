//! The client's half of the service, as a pure state machine with a single entry point.
//!
//! [`Client`] numbers requests and repeats them with the same number at other servers until one
//! answers. It opens a session and resumes it at each new server, renews the locks that it holds,
//! and tells until when its caller may rely on them. It has no clock, no socket and no randomness
//! but the seed, so it is simulated together with the servers.
//!
//! The caller must never rely on a lock for too long (`docs/use/guarantees.md`). So only an answer
//! extends that time. It counts from the moment when the answered request was *first* sent (rule
//! 14), less what two clocks may drift apart (`client/lease_validity.rs`). The answer to a retry
//! extends nothing (rule 15).

use crate::base::ids::{ClusterId, Fence, RequestId, RequestSeq, Seed, Slot, TraceId};
use crate::base::limits::IDENTIFIER_BYTES_MAX;
use crate::base::rng::Rng;
use crate::base::time::HostTime;
use crate::base::token::{ApiKey, PrivateKey};
use crate::config::ConfigVersion;
use crate::node::input::{ClientRequest, Proof};
use crate::protocol::command::Acquire;
use crate::protocol::lock_set::LockSet;
use crate::wire::client::{ClientConnection, Rejection, ServerMessage};
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::String;
use alloc::vec::Vec;
use bytes::{Bytes, BytesMut};
use core::time::Duration;

pub mod lease_validity;

mod answer_handling;
mod configured_addresses;
mod discovery;
mod held_grants;
mod in_doubt_locks;
mod latency_probe;
mod learned_addresses;
mod link;
mod nearest_server;
mod pending_request;
mod request_tracking;
mod retry_identity;
mod session;
mod turns;
mod withdrawals;

use configured_addresses::ConfiguredAddresses;
use discovery::OwnerSearch;
use held_grants::HeldGrant;
use in_doubt_locks::InDoubtRequests;
use learned_addresses::LearnedAddresses;
use link::Link;
use nearest_server::NearestServer;
use pending_request::{PendingRequest, RequestPurpose};
use session::Session;
use turns::Turns;
use withdrawals::Withdrawals;

pub use discovery::{Discovery, Members};
pub use latency_probe::LatencyProbe;
pub use link::CONNECT_TIMEOUT;
pub use request_tracking::VERDICT_TIMEOUT;

/// The most calls that may wait for their turns or answers. More are refused.
pub const CALLS_MAX: usize = 64 << 10;
/// The most grants that one client may hold. More are refused.
pub const HELD_GRANTS_MAX: usize = 64 << 10;

/// The most requests without an answer, including those that no caller waits for: each grant may be
/// renewed while another one is released.
const PENDING_MAX: usize = CALLS_MAX + 2 * HELD_GRANTS_MAX;

/// The least time that one server gets to answer, since it may be slow.
const ATTEMPT_TIMEOUT_MIN: Duration = Duration::from_secs(1);
/// How often one step handles what has become due through the previous round.
const DUE_ROUNDS_MAX: u32 = 8;

/// The number that the caller gives to a call. It is used only once.
#[derive(Clone, Copy, Debug, Eq, Ord, PartialEq, PartialOrd)]
pub struct CallId(pub u64);

/// The number that the client gives to a connection.
#[derive(Clone, Copy, Debug, Default, Eq, Ord, PartialEq, PartialOrd)]
pub struct LinkId(pub u64);

/// The settings of a client.
#[derive(Clone, Debug)]
pub struct Settings {
    /// The configured addresses, at least one. Each may be a name with several addresses.
    pub endpoints: Vec<String>,
    /// Whether the client also uses addresses that servers tell it.
    pub discovery: Discovery,
    /// The cluster that the client expects. `None` accepts any.
    pub cluster: Option<ClusterId>,
    /// The session to open. Without one, the cluster remembers claims by their ids for 60 s.
    pub session: Option<SessionSettings>,
    /// How long a call is tried. The wait of a claim is added to it.
    pub patience: Duration,
    /// The key that the tokens of grants are bound to, if any.
    pub key: Option<PrivateKey>,
    /// The API key of the user whose rights the client has.
    pub api_key: ApiKey,
    /// The client's own user, on whose behalf it acts. Empty if there is none.
    pub on_behalf_of: String,
    /// The tenant whose locks the client uses. Empty for the default one.
    pub zone: String,
    /// The trace identifier of the client's requests in the logs of the servers.
    pub trace: TraceId,
}

impl Settings {
    /// How long one server may take to answer before the client tries another one.
    fn attempt_timeout(&self) -> Duration {
        (self.patience / 3).max(ATTEMPT_TIMEOUT_MIN)
    }

    /// The protocol state of a new connection.
    fn new_connection(&self) -> ClientConnection {
        let caller = ClientConnection::with_signing_key(self.key.clone());
        let caller = caller.in_zone(&self.zone).with_trace(self.trace);
        caller
            .with_member_lists()
            .with_api_key(&self.api_key)
            .on_behalf_of(&self.on_behalf_of)
    }
}

/// The settings of the session that a client opens.
#[derive(Clone, Debug)]
pub struct SessionSettings {
    /// How long the session outlives its last keep-alive, in milliseconds.
    pub ttl_ms: u64,
    /// The name of the session. May be empty.
    pub identifier: Bytes,
    /// Whether one task of the client may release what another one waits for. If not, a claim that
    /// would make the session wait for itself is refused.
    pub threads: bool,
    /// How long the session outlives its client's last connection to any server, in milliseconds,
    /// at least `GRACE_MS_MIN`. `None` if it does not depend on connections.
    pub grace_ms: Option<u64>,
}

/// A request of the caller.
#[derive(Clone, Debug, Eq, PartialEq)]
pub enum ClientCall {
    /// Take a lock and keep it until it is released or lost.
    Acquire {
        /// The claim.
        acquire: Acquire,
        /// Whether the client renews a lease on its own.
        renew: bool,
        /// How long the whole call may take, with its wait. A claim that is in a queue by then gets
        /// another second for the server's verdict.
        timeout: Option<Duration>,
    },
    /// Release a grant of this client.
    Release {
        /// The fence of the grant.
        fence: Fence,
    },
    /// Change the modes of a grant of this client. If it gets more than it has, it becomes a new
    /// grant, whose fence and token are in the answer. The caller may rely on the new grant as long
    /// as on the old one, which is reported as lost. The old one is also reported as lost if no
    /// answer tells the outcome.
    Convert {
        /// The fence of the grant.
        fence: Fence,
        /// Locks of the grant with their new modes. The grant's first lock must be among them.
        parts: LockSet,
        /// How long the conversion may wait, in milliseconds.
        wait_ms: u64,
    },
    /// Renew a lease by its proof, whichever client took it.
    Renew {
        /// The grant, with its proof.
        proof: Proof,
        /// The new ttl. `None` keeps the present one.
        ttl_ms: Option<u64>,
        /// The number of the renewal that this one follows. For its own grants the client knows it.
        follows: Option<u32>,
    },
    /// End the only wait of this client, and have it recorded as skipped.
    SkipWait {
        /// The number of the run that has overtaken it.
        newer: Fence,
    },
    /// Close the session, which releases all that it holds. The next claim opens another one.
    CloseSession,
    /// Anything else, as a server gets it. It proves its grant, whichever client took that. If this
    /// client holds the grant, it takes note: it stops relying on what it releases, and it goes on
    /// if a transfer is refused. A conversion to more gives a new grant, which belongs to the caller
    /// with its token.
    Request(ClientRequest),
}

/// An event that the caller passes to the client.
#[derive(Clone, Debug)]
#[expect(clippy::large_enum_variant, reason = "an input is never stored")]
pub enum Input {
    /// Time passed, and nothing else happened.
    Tick,
    /// No more input is at hand, so the client sends what it has gathered.
    Flush,
    /// The caller makes a request.
    Call {
        /// The caller's number for the call.
        call: CallId,
        /// The request.
        request: ClientCall,
    },
    /// The caller gives a call up. A claim leaves its queue, and is released if it is granted all
    /// the same.
    Abandon {
        /// The number of the call.
        call: CallId,
    },
    /// Something may have happened to a grant, according to a server that may be behind. The client
    /// asks the cluster at once.
    Check {
        /// The fence of the grant.
        fence: Fence,
    },
    /// The caller takes over a grant. The client neither renews it nor reports on it any more.
    Forget {
        /// The fence of the grant.
        fence: Fence,
    },
    /// A requested connection was made.
    Connected {
        /// The number of the connection.
        link: LinkId,
    },
    /// Bytes arrived.
    Received {
        /// The number of the connection.
        link: LinkId,
        /// The received bytes.
        bytes: Bytes,
    },
    /// A connection broke or could not be made.
    Down {
        /// The number of the connection.
        link: LinkId,
    },
    /// No server exists at the given addresses. Calls that no server has received end, and have
    /// changed nothing.
    NoServer,
    /// The caller measured all servers, each with a [`Client::new_probe`]. The client may move to a
    /// nearer one.
    Measured {
        /// The round trip to each of the [`Client::addresses_to_measure`] whose probe had a result.
        round_trips: BTreeMap<String, Duration>,
    },
    /// The caller looked up the name of an endpoint.
    Resolved {
        /// The endpoint, as in the settings.
        name: String,
        /// Its addresses. Each counts as a server of its own.
        addresses: Vec<String>,
    },
    /// An [`Output::Probe`] has ended.
    Probed {
        /// The name that was to be probed.
        name: String,
        /// The address of that name at which the probe had a result, if any.
        reached: Option<String>,
    },
}

/// An action that the client asks its caller for.
#[derive(Clone, Debug, PartialEq)]
pub enum Output {
    /// Connect to a server, and then report `Connected` or `Down`. This replaces an earlier
    /// connection.
    Connect {
        /// The client's number for the connection.
        link: LinkId,
        /// The address. If it is a name, the caller reports [`Input::Resolved`] or `Down`.
        address: String,
        /// Whether a server has told the address, and the settings have not.
        is_learned: bool,
    },
    /// Run a [`Client::new_probe_of_group`] at a learned address, and then report `Probed`.
    Probe {
        /// The address, as a server has told it.
        name: String,
        /// The group that must answer there.
        group: ClusterId,
    },
    /// The members of the group at the configured addresses, for a caller that saves them. They may
    /// be the same as before.
    Members(Members),
    /// Close the connection. Nothing about it needs to be reported any more.
    Disconnect {
        /// The number of the connection.
        link: LinkId,
    },
    /// Send bytes, in order.
    Send {
        /// The number of the connection.
        link: LinkId,
        /// The bytes to send.
        bytes: Bytes,
    },
    /// The result of a call. It ends the call.
    Answer {
        /// The number of the call.
        call: CallId,
        /// The answer, or why there is none.
        result: Result<ServerMessage, Failed>,
    },
    /// News about a grant of this client.
    Grant {
        /// The fence of the grant.
        fence: Fence,
        /// The news.
        news: GrantEvent,
    },
    /// The session ended without a request of the caller. All that it held is lost for the same
    /// reason.
    SessionLost(Loss),
}

/// News about a grant.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum GrantEvent {
    /// The caller may rely on the grant until this time of its own clock. `None` means that it has
    /// no end.
    Until(Option<HostTime>),
    /// An operator asks for the grant back.
    Revoked {
        /// The caller may rely on it until this time. Renewals extend it.
        until: HostTime,
        /// Renewals extend it at most to this time.
        last: HostTime,
    },
    /// Renewals have had no answer for a while, so the grant may soon be lost.
    Jeopardy,
    /// The caller must not rely on the grant any more.
    Lost(Loss),
}

/// Why a grant was lost.
#[derive(Clone, Copy, Debug, Eq, PartialEq, thiserror::Error)]
pub enum Loss {
    /// Its time ended by this client's clock, and no renewal was answered.
    #[error("it expired, since no server answered a renewal in time")]
    Time,
    /// The cluster answered that the grant is not held.
    #[error("the servers answered that it is not held")]
    Refused,
    /// Its session ended.
    #[error("its session ended")]
    Session,
    /// An operator ended its session while the client relied on it.
    #[error("an operator ended its session")]
    Killed,
    /// An operator took it while the client relied on it.
    #[error("an operator took it")]
    Taken,
    /// An operator revoked it, and its remaining time ended.
    #[error("an operator revoked it, and its time is over")]
    Revoked,
    /// A conversion replaced it by another grant, or may have done so without an answer.
    #[error("a conversion replaced it by another grant, or may have")]
    Converted,
}

/// Why a call failed.
#[derive(Clone, Debug, Eq, PartialEq, thiserror::Error)]
pub enum Failed {
    /// The cluster refused the request.
    #[error(transparent)]
    Rejected(Rejection),
    /// The client has too many calls or grants. Nothing was sent.
    #[error("too many requests of this client are waiting for an answer")]
    Busy,
    /// This client has no grant with this fence.
    #[error("this client holds no lock under fence {0}")]
    NotMine(Fence),
    /// The request is out of bounds. Nothing was sent.
    #[error("{0}")]
    Invalid(&'static str),
    /// No server answered in time.
    #[error("no server answered in time{}", if *.sent { "; the request may have been executed" } else { "" })]
    TimedOut {
        /// Whether a request that changes something was sent. If so, it may have been applied, or
        /// may still be.
        sent: bool,
    },
    /// The session ended before the answer arrived.
    #[error("the session ended")]
    SessionLost,
    /// The grant's time was over when its answer arrived. The client releases it.
    #[error("the grant had already ended when its answer arrived")]
    TooLate,
}

/// The client's half of the service.
#[derive(Debug)]
pub struct Client {
    settings: Settings,
    /// The time of the current step.
    now: HostTime,
    /// The caller's list of outputs during a step. Empty between steps.
    out: Vec<Output>,
    rng: Rng,
    /// The first half of every request id, which makes the ids unique to this client.
    id_prefix: u64,
    next_id: u64,
    link: Link,
    configured: ConfiguredAddresses,
    learned: LearnedAddresses,
    /// What was last reported in an [`Output::Members`], or inherited.
    members: Option<Members>,
    owner_search: OwnerSearch,
    /// The cluster of the last server that the client accepted.
    cluster: Option<ClusterId>,
    /// Whether a server has said that it runs with `--dev`.
    is_dev: bool,
    renewal_refusal: Option<String>,
    nearest: NearestServer,
    session: Session,
    connection: ClientConnection,
    /// The newest version of the shared configuration that a server reported.
    config_version: Option<ConfigVersion>,
    /// The log index of the last answer. Requests name it, so that the log can refuse a late copy.
    log_index: Slot,
    incoming: BytesMut,
    outgoing: BytesMut,
    pending: BTreeMap<RequestId, PendingRequest>,
    calls: BTreeMap<CallId, RequestId>,
    turns: Turns,
    /// Numbers of the session's requests that have no answer (rule 38).
    unanswered: BTreeSet<RequestSeq>,
    next_seq: RequestSeq,
    /// Claims that were given up and whose outcome is unknown.
    abandoned: InDoubtRequests,
    withdrawals: Withdrawals,
    /// Releases of lost grants that a server may still hold.
    releasing: InDoubtRequests,
    /// Whether a request may be sent that waited for the end of another one.
    may_send: bool,
    grants: BTreeMap<Fence, HeldGrant>,
    /// The time before which nothing is due.
    next_wake: HostTime,
}

impl Client {
    /// Creates a client, which starts to connect at its first step. Panics if it knows no server.
    pub fn new(settings: Settings, seed: Seed, now: HostTime) -> Self {
        assert!(
            !settings.endpoints.is_empty(),
            "a client knows at least one server"
        );
        let identifier = settings.session.as_ref().map(|session| &session.identifier);
        assert!(
            identifier.is_none_or(|identifier| identifier.len() <= IDENTIFIER_BYTES_MAX),
            "an identifier has at most 1 KiB"
        );
        let mut rng = Rng::new(seed);
        let first = random_index(&mut rng, settings.endpoints.len());
        let configured = ConfiguredAddresses::new(&settings.endpoints, first);
        Self {
            now,
            out: Vec::new(),
            id_prefix: rng.next(),
            rng,
            next_id: 1,
            link: Link::new(configured.current(), now),
            configured,
            learned: LearnedAddresses::default(),
            members: None,
            owner_search: OwnerSearch::default(),
            cluster: None,
            is_dev: false,
            renewal_refusal: None,
            nearest: NearestServer::default(),
            session: Session::default(),
            connection: settings.new_connection(),
            settings,
            config_version: None,
            log_index: Slot::default(),
            incoming: BytesMut::new(),
            outgoing: BytesMut::new(),
            pending: BTreeMap::new(),
            calls: BTreeMap::new(),
            turns: Turns::default(),
            unanswered: BTreeSet::new(),
            next_seq: RequestSeq::new(1),
            abandoned: InDoubtRequests::default(),
            withdrawals: Withdrawals::default(),
            releasing: InDoubtRequests::default(),
            may_send: false,
            grants: BTreeMap::new(),
            next_wake: now,
        }
    }

    /// Handles one event. It cannot fail and never blocks. `now` must never go back.
    pub fn step(&mut self, now: HostTime, input: Input, out: &mut Vec<Output>) {
        self.now = now;
        core::mem::swap(&mut self.out, out);
        self.dispatch_input(input);
        core::mem::swap(&mut self.out, out);
    }

    fn dispatch_input(&mut self, input: Input) {
        match input {
            Input::Tick => {}
            Input::Flush => self.flush_outgoing_bytes(),
            Input::Call {
                call,
                request: client_call,
            } => self.on_call(call, client_call),
            Input::Abandon { call } => self.abandon_call(call),
            Input::Check { fence } => self.recheck_grant(fence),
            Input::Forget { fence } => drop(self.take_grant_for_release(fence)),
            Input::NoServer => self.fail_unsent_calls(),
            Input::Measured { round_trips } => self.on_round_trips_measured(round_trips),
            Input::Resolved { name, addresses } => self.on_resolved(&name, addresses),
            Input::Probed { name, reached } => self.on_probed(&name, reached),
            Input::Connected { link } => self.on_connected(link),
            Input::Received { link, bytes } => self.on_bytes_received(link, &bytes),
            Input::Down { link } => {
                if self.link.is_current(link) {
                    self.on_link_down();
                }
            }
        }
        // Handling one thing may make another one due. For example, the client drops a connection
        // and makes the next.
        for _ in 0..DUE_ROUNDS_MAX {
            self.begin_withdrawals();
            if core::mem::take(&mut self.may_send) {
                self.send_unsent_requests();
            }
            self.serve_queue();
            self.tick_server_move();
            if self.now < self.next_wake {
                return;
            }
            self.run_due_work();
        }
        assert!(self.next_wake > self.now, "what was due is done");
    }

    /// The latest time for the next `step`, with `Tick` if nothing else happens.
    pub const fn wake_at(&self) -> HostTime {
        self.next_wake
    }

    /// Whether no background work is left: claims that were given up, releases, and a session that
    /// may be open. A claim that was given up counts until it has left its queue or its grant is
    /// released. A release that waits for the end of a lock delay does not count.
    pub fn is_idle(&self) -> bool {
        let is_later =
            |pending: &PendingRequest| pending.first_sent.is_none() && pending.retry_at.is_some();
        let mut all = self.pending.values().chain(self.turns.urgent_requests());
        let may_open =
            |of: &PendingRequest| of.purpose == RequestPurpose::Open && of.may_have_applied();
        !all.any(|of| {
            may_open(of)
                || (of.purpose == RequestPurpose::Background || of.is_release()) && !is_later(of)
        })
    }

    /// Until when the caller may rely on a grant of this client. `None` if it must not rely on it,
    /// and `Some(None)` if the grant has no end.
    pub fn valid_until(&self, fence: Fence) -> Option<Option<HostTime>> {
        let hold = self.grants.get(&fence)?;
        Some(self.grant_valid_until(hold))
    }

    /// The newest version of the shared configuration that a server reported, in a hello, a pong,
    /// or the answer to a keep-alive or to `Servers`. If it changes, the caller should ask for the
    /// servers again.
    pub const fn config_version(&self) -> Option<ConfigVersion> {
        self.config_version
    }

    /// Notes the configuration that a server reported, unless it is older than the known one.
    /// Another hash for the same change is news too, since it means that the servers are forked.
    fn update_config_version(&mut self) {
        let reported = self.connection.config_version();
        let is_old = |reported: &ConfigVersion| {
            self.config_version
                .is_some_and(|known| reported.change < known.change)
        };
        self.config_version = reported
            .filter(|reported| !is_old(reported))
            .or(self.config_version);
    }

    fn flush_outgoing_bytes(&mut self) {
        if !self.outgoing.is_empty() {
            let link = self.link.id();
            let bytes = self.outgoing.split().freeze();
            self.out.push(Output::Send { link, bytes });
        }
    }

    fn on_bytes_received(&mut self, link: LinkId, bytes: &[u8]) {
        if !self.link.is_current(link) {
            return;
        }
        self.link.on_received(self.now);
        self.incoming.extend_from_slice(bytes);
        loop {
            let response = self.connection.read_response(&mut self.incoming);
            self.read_member_lists();
            match response {
                Ok(Some(response)) => {
                    self.update_config_version();
                    self.log_index = self.connection.last_log_index().unwrap_or(self.log_index);
                    self.on_response(response.id, response.message);
                }
                Ok(None) => return,
                Err(error) => self.on_undecodable_response(error),
            }
            if !self.link.is_current(link) {
                return; // the answer ended the connection
            }
        }
    }

    /// Does what is due, and computes when the next thing is.
    fn run_due_work(&mut self) {
        self.next_wake = HostTime::MAX;
        self.tick_link();
        self.tick_owner_search();
        self.tick_session();
        self.tick_grants();
        self.tick_calls();
    }

    fn schedule_wake(&mut self, when: HostTime) {
        self.next_wake = self.next_wake.min(when);
    }

    fn next_request_id(&mut self) -> RequestId {
        let id = (u128::from(self.id_prefix) << 64) | u128::from(self.next_id);
        self.next_id += 1;
        RequestId::new(id)
    }
}

/// A random index into a list of `len` elements. 0 if it is empty.
fn random_index(rng: &mut Rng, len: usize) -> usize {
    let index = rng.below(u64::try_from(len.max(1)).unwrap_or(1));
    usize::try_from(index).unwrap_or(0)
}

#[cfg(test)]
mod tests;
