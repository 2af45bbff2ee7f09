//! What the handlers share: the state of this server, and the context of each request.

use crate::client::groups::GroupNetwork;
use crate::client::percent_encode;
use crate::metrics::HttpMetrics;
use crate::request::authentication::ClientCertificate;
use crate::request::credentials::parse_on_behalf_of;
use crate::request::cursor::CursorCodec;
use crate::request::head::{RequestHead, RequestZone, single_header_text};
use crate::request::lock_keys;
use crate::request::params::Params;
use crate::request::path::{is_zone_scoped, percent_decode};
use crate::request::trace_id::TraceIdGenerator;
use crate::response::dry_run;
use crate::response::memory_limit::{Reader, ResponseMemoryLimit};
use crate::response::problem::Problem;
use crate::state::any_of_rotation::RoundRobin;
use crate::state::event_cache::EventPageCache;
use crate::state::last_backup::LastBackup;
use crate::state::node_gateway::{Call, Gateway, NoAnswer};
use crate::state::node_watchdog::LivenessProbe;
use crate::state::open_waits::OpenWaits;
use crate::state::server_status_cache::StatusCache;
use crate::state::sign_in::SignInState;
use crate::state::token_derived_keys::SharedKeyring;
use crate::transport::connection_info::Source;
use crate::transport::disconnect::CountGuard;
use bytes::Bytes;
use http::HeaderMap;
use std::net::{IpAddr, SocketAddr};
use std::ops::Range;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::OnceLock;
use std::time::Duration;
use tenure_core::base::ids::{Slot, SnapshotId, TraceId, ZoneId};
use tenure_core::base::time::HostTime;
use tenure_core::base::token::{Bound, Token, TokenText};
use tenure_core::base::value_parsers;
use tenure_core::config::{Config, Identity, Principal};
use tenure_core::node::input::{ClientRequest, Query, Request, RequestTiming};
use tenure_core::node::output::{Failure, LogPoint, QueryResult, Reply};
use tenure_core::protocol::answer::{Answer, Refusal};
use tenure_core::protocol::command::RetryIdentity;
use tenure_core::protocol::key::Key;
use tenure_core::query::ItemView;
use tenure_history::History;
use tenure_host::{GroupDialer, PublishedConfig};
use tenure_rt::connection_limit::ConnectionLimit;
use tenure_rt::net::Dialer;
use tenure_rt::net::tunnel::TunnelSender;
use tenure_rt::tls::{AuthenticatedUser, OperatorCerts};

mod authentication;
pub(crate) mod field_warnings;
mod forwarded_answer;
pub(crate) mod forwarding;
mod grant_proof;
mod if_match;
pub(crate) mod item_list_key;
pub(crate) mod late_copies;
pub(crate) mod query_results;
pub(crate) mod retry_identity;
mod session_proof;
mod zone_lookup;

/// How much longer than its `wait` a request waits for the log to end the wait. The log takes
/// longer only if there is no quorum, or during a search for an item.
pub(crate) const WAIT_MARGIN: Duration = Duration::from_secs(5);
/// The headers by which proxies show themselves.
const PROXY_HEADERS: [&str; 4] = ["via", "forwarded", "x-forwarded-for", "x-real-ip"];
/// The ID for a zone that does not exist. There are never this many zones.
const NO_ZONE: ZoneId = ZoneId::new(u32::MAX);

/// The state of this server, which all requests share.
pub(crate) struct AppState {
    pub(crate) gateway: Arc<Gateway>,
    pub(crate) config: PublishedConfig,
    /// The first configuration of the cluster, for servers that join.
    pub(crate) genesis: Bytes,
    /// The address of this server for its peers.
    pub(crate) peer: String,
    /// The HTTP addresses of the other `hosts` in its file.
    pub(crate) other_hosts: Vec<String>,
    /// Connects to other servers.
    pub(crate) dialer: Dialer,
    /// Connects to other groups for this server itself.
    pub(crate) groups: GroupNetwork,
    /// Connects to other groups for clients.
    pub(crate) group_dialer: GroupDialer,
    /// The data that is derived from the token key.
    pub(crate) keyring: SharedKeyring,
    /// The certificates that an operator provided.
    pub(crate) operator_certs: OperatorCerts,
    pub(crate) sign_in: SignInState,
    pub(crate) snapshot_path: SnapshotPath,
    pub(crate) last_backup: LastBackup,
    /// `None` if this server's history can't be opened.
    pub(crate) history: Option<History>,
    pub(crate) metrics: HttpMetrics,
    pub(crate) trace_ids: TraceIdGenerator,
    pub(crate) status_cache: StatusCache,
    /// Pages of events that listeners share.
    pub(crate) event_cache: EventPageCache,
    pub(crate) answer_limit: ResponseMemoryLimit,
    /// `None` without TLS.
    pub(crate) tunnels: Option<TunnelSender>,
    /// It never changes, so requests for tunnels cause no further work for the node.
    pub(crate) was_founded_with_tunnel: OnceLock<bool>,
    pub(crate) round_robin: RoundRobin,
    pub(crate) open_waits: OpenWaits,
    /// [`WAIT_MARGIN`], or a shorter time in tests.
    pub(crate) wait_margin: Duration,
    pub(crate) liveness: LivenessProbe,
    /// The maximum number of connections.
    pub(crate) connections_max: usize,
    /// Limits the attached locks, which must leave connections for their renewals.
    pub(crate) attachments: ConnectionLimit,
}

/// A request without its fields: what its address, its headers and its connection say.
#[derive(Clone)]
pub(crate) struct Context {
    state: Arc<AppState>,
    head: Arc<RequestHead>,
    /// The position of the name in the path.
    name: Range<usize>,
    /// The lock that the address names.
    key: Option<Key>,
    cursors: CursorCodec,
    /// One of several zones that the request reads.
    zone: Option<ZoneId>,
    /// Whether this server asks for itself, and not for the client.
    is_internal: bool,
    /// Whether the request is only to be explained.
    is_dry_run: bool,
    /// The key and the signature of a claim that is signed.
    claimant: Option<Box<Bound>>,
    /// When the request arrived. The time for a change counts from here, also after a query.
    arrived: Option<HostTime>,
    /// Whether the client repeats its claim after the status 202.
    asks_again: bool,
    /// The number of the renewal that a renewal follows.
    previous_renewal: Option<u32>,
    /// Whether an earlier answer to the request was dropped, because it found no room.
    is_repeated: bool,
    /// The warnings about the fields.
    warnings: Vec<String>,
}

impl Context {
    /// The context of a request with this head, whose path has a name at `name`. The name of a
    /// lock is checked before all fields, since a misspelled verb looks like a part of it.
    pub(crate) fn new(
        state: Arc<AppState>,
        mut head: RequestHead,
        name: Range<usize>,
    ) -> Result<Self, Problem> {
        let path = head.parts.uri.path();
        let lock = path.starts_with("/v1/locks/").then(|| &path[name.clone()]);
        let key = lock.map(lock_keys::parse_lock_key_in_path).transpose()?;
        let age = forwarding::forwarded_age(&head)?;
        let arrived = state.gateway.arrivals().earliest_arrival();
        let arrived = arrived.min(head.source.delayed_arrival().unwrap_or(HostTime::MAX));
        Ok(Self {
            arrived: Some(arrived.minus(age)),
            state,
            name,
            key,
            cursors: CursorCodec::default(),
            zone: None,
            is_internal: false,
            is_dry_run: dry_run::take_explain_flag(&mut head.parts),
            claimant: None,
            previous_renewal: None,
            asks_again: false,
            is_repeated: false,
            warnings: Vec::new(),
            head: Arc::new(head),
        })
    }

    /// The context for work of this server that no client has asked for.
    pub(crate) fn for_background_task(state: Arc<AppState>) -> Self {
        let (parts, ()) = http::Request::new(()).into_parts();
        let head = RequestHead::new(parts, Source::default(), TraceId::default());
        let context = Self::new(state, head, 0..0);
        let context = context.expect("a request without a path names no lock");
        context.for_internal_query().without_arrival_time()
    }

    /// Reads the fields of the request.
    pub(crate) fn read_fields<P: Params>(&mut self, body: &[u8]) -> Result<Box<P>, Problem> {
        let fields = P::read(&self.head.parts, body, &mut self.warnings)?;
        if P::NAMES.contains(&"cursor") {
            self.cursors =
                CursorCodec::from_request(self.zone_label_for_cursors(), &self.head.parts, body)?;
        }
        Ok(fields)
    }

    pub(crate) fn field_warnings(&self) -> Vec<String> {
        self.warnings.clone()
    }

    /// The zone in the cursors of a list. For users it is the zone's name, which does not show
    /// whether the zone exists. For other clients it is the number, which servers of the first
    /// release accept too.
    fn zone_label_for_cursors(&self) -> String {
        if self.principal() == Principal::Local {
            return self.zone().to_string();
        }
        let config = self.config();
        let known = config.shared().zones().get(&self.zone());
        let known = known.map(|zone| zone.name.as_str());
        let name = self.unknown_zone_name().or(known);
        format!("named {}", name.unwrap_or_default())
    }

    pub(crate) fn state(&self) -> &AppState {
        &self.state
    }

    pub(crate) fn shared_state(&self) -> Arc<AppState> {
        Arc::clone(&self.state)
    }

    pub(crate) fn config(&self) -> Arc<Config> {
        self.state.config.current()
    }

    pub(crate) fn head(&self) -> &RequestHead {
        &self.head
    }

    pub(crate) fn headers(&self) -> &HeaderMap {
        &self.head.parts.headers
    }

    fn escaped_path_name(&self) -> &str {
        &self.head.parts.uri.path()[self.name.clone()]
    }

    pub(crate) fn path_name(&self) -> Result<String, Problem> {
        percent_decode(self.escaped_path_name())
    }

    /// The first name in the address, and the second one if it has two.
    pub(crate) fn path_names(&self) -> Result<(String, Option<String>), Problem> {
        let mut parts = self.escaped_path_name().split('/');
        let first = percent_decode(parts.next().unwrap_or_default())?;
        Ok((first, parts.next_back().map(percent_decode).transpose()?))
    }

    /// The address of a lock in the zone of this request.
    pub(crate) fn url_path_of_lock(&self, key: &Key) -> String {
        let config = self.config();
        let lock = percent_encode(&key.to_string());
        let is_named = self.head.zone.is_some();
        match config
            .shared()
            .zones()
            .get(&self.zone())
            .filter(|_| is_named)
        {
            Some(zone) => format!("/v1/zones/{}/locks/{lock}", percent_encode(&zone.name)),
            None => format!("/v1/locks/{lock}"),
        }
    }

    /// The lock in the address.
    pub(crate) fn lock_key(&self) -> Key {
        let key = self.key.clone();
        key.expect("only operations on a lock ask for it")
    }

    /// The cursors of the list that is asked for.
    pub(crate) const fn cursors(&self) -> &CursorCodec {
        &self.cursors
    }

    /// What the client proved about its identity.
    pub(crate) fn principal(&self) -> Principal {
        match self.is_internal {
            true => Principal::Itself,
            false => self.head.principal,
        }
    }

    /// The client whose rights decide about the request. A query of this server itself is for no
    /// user.
    pub(crate) fn effective_identity(&self) -> Identity {
        Identity {
            principal: self.principal(),
            on_behalf_of: parse_on_behalf_of(self.headers())
                .or_else(|| self.head.signed_name.clone())
                .filter(|_| !self.is_internal),
        }
    }

    pub(crate) fn zone(&self) -> ZoneId {
        match self.head.zone {
            None => self.zone.unwrap_or_default(),
            Some(RequestZone::Known(zone)) => zone,
            Some(RequestZone::Unknown(_)) => NO_ZONE,
        }
    }

    /// Whose room a large answer takes.
    pub(crate) fn reader(&self) -> Reader {
        let is_of_zone = is_zone_scoped(self.head.parts.uri.path());
        Reader {
            principal: self.principal().account(),
            zone: is_of_zone.then(|| self.zone()),
        }
    }

    /// The name of the zone in the address, if that does not exist.
    fn unknown_zone_name(&self) -> Option<&str> {
        match &self.head.zone {
            Some(RequestZone::Unknown(name)) => Some(name),
            Some(RequestZone::Known(_)) | None => None,
        }
    }

    pub(crate) const fn is_dry_run(&self) -> bool {
        self.is_dry_run
    }

    /// The identity that the connection proved.
    pub(crate) fn connection_user(&self) -> AuthenticatedUser {
        self.head.source.connection_user()
    }

    pub(crate) fn client_ip(&self) -> Option<IpAddr> {
        self.head.source.client_ip()
    }

    /// The default name of a holder. For a user it is empty, because the log has the user's name.
    /// For others it is the client's address, without the port: a retry comes from another port,
    /// and must be the same request.
    pub(crate) fn default_holder_name(&self) -> String {
        let from = self
            .client_ip()
            .filter(|_| self.principal() == Principal::Local);
        from.map_or_else(String::new, |address| address.to_string())
    }

    /// The ID of the request in the logs.
    pub(crate) fn trace_id(&self) -> TraceId {
        self.head.trace
    }

    /// The client's certificate. Answers that continue end when it is no longer valid.
    pub(crate) fn client_certificate(&self) -> ClientCertificate {
        ClientCertificate::from_request(self.principal(), &self.head.source)
    }

    /// Counts the request as one that waits for a lock, until the result is dropped.
    pub(crate) fn count_as_waiting(&self) -> Option<CountGuard> {
        self.head.source.count_as_waiting()
    }

    /// Whether the client itself has ended an answer that continues. A proxy closes its connection also
    /// if that of its client is reset.
    pub(crate) fn has_client_hung_up(&self) -> bool {
        !self.has_proxy_header() && self.head.source.has_client_hung_up()
    }

    /// The other end of the connection, unless that shows itself as a proxy or a server.
    pub(crate) fn direct_peer(&self) -> Option<SocketAddr> {
        self.head
            .source
            .peer_address()
            .filter(|_| !self.has_proxy_header())
    }

    fn has_proxy_header(&self) -> bool {
        PROXY_HEADERS
            .into_iter()
            .any(|name| self.headers().contains_key(name))
    }

    /// The context for a query of this server itself. The client needs no right for what the server
    /// learns by it.
    pub(crate) fn for_internal_query(&self) -> Self {
        Self {
            is_internal: true,
            ..self.clone()
        }
    }

    /// The context for one zone of a request whose address names none.
    pub(crate) fn in_zone(&self, zone: ZoneId) -> Self {
        Self {
            zone: Some(zone),
            ..self.clone()
        }
    }

    /// The context of a claim with this key and signature.
    pub(crate) fn with_claim_signature(self, claimant: Option<Box<Bound>>) -> Self {
        Self { claimant, ..self }
    }

    /// The context for the renewals that this server makes for as long as the client is connected.
    pub(crate) fn without_arrival_time(self) -> Self {
        let arrived = None;
        Self { arrived, ..self }
    }

    /// The context of a claim, whose client may repeat it after the status 202.
    pub(crate) fn with_asks_again(self, asks_again: bool) -> Self {
        Self { asks_again, ..self }
    }

    /// The context of a renewal that follows the one with this number.
    pub(crate) fn with_previous_renewal(self, follows: Option<u32>) -> Self {
        Self {
            previous_renewal: follows,
            ..self
        }
    }

    /// The context for one attempt to answer the request.
    pub(crate) fn for_attempt(&self, is_repeated: bool) -> Self {
        Self {
            is_repeated,
            ..self.clone()
        }
    }

    pub(crate) const fn is_repeated_attempt(&self) -> bool {
        self.is_repeated
    }

    /// Refuses a client that may not see what all zones share. For requests that do not ask the
    /// node, nothing else would check this.
    pub(crate) async fn require_global_read_right(&self) -> Result<(), Problem> {
        if self.principal() != Principal::Local {
            self.query_node(ClientRequest::Stale(Query::Config)).await?;
        }
        Ok(())
    }

    /// Requests a change, and returns the result in the log.
    pub(crate) async fn submit_change(
        &self,
        client: RetryIdentity,
        request: ClientRequest,
    ) -> Result<(Answer, Slot), Problem> {
        let mut call = self.start_node_call(client, request)?;
        let (answer, _, slot) = next_answer_with_token(&mut call).await?;
        Ok((answer, slot))
    }

    /// Sends a query.
    pub(crate) async fn query_node(&self, request: ClientRequest) -> Result<Reply, Problem> {
        self.query_node_as(RetryIdentity::None, request).await
    }

    /// Sends a query, or a request of `client` that is only to be explained.
    pub(crate) async fn query_node_as(
        &self,
        client: RetryIdentity,
        request: ClientRequest,
    ) -> Result<Reply, Problem> {
        if let ClientRequest::Read(query) | ClientRequest::Stale(query) = &request
            && query.is_list()
        {
            self.acquire_list_permit().await?;
        }
        let mut call = self.start_node_call(client, request)?;
        match call.next_reply().await {
            Ok(Reply::Failed(failure)) => Err(Problem::from_failure(&failure)),
            Ok(reply) => Ok(reply),
            // A query changes nothing, so the client can safely ask another server.
            Err(NoAnswer) => Err(Problem::from_failure(&Failure::NoQuorum)),
        }
    }

    /// Waits until the connection may have one more list. The request counts in the backlog meanwhile.
    pub(crate) async fn acquire_list_permit(&self) -> Result<(), Problem> {
        if let Some(permit) = self.head.source.list_permit() {
            let _waiting = self.head.charge();
            if !permit.acquire().await {
                return Err(Problem::from_failure(&Failure::Busy));
            }
        }
        Ok(())
    }

    pub(crate) fn start_node_call(
        &self,
        client: RetryIdentity,
        operation: ClientRequest,
    ) -> Result<Call, Problem> {
        let operation = match self.is_dry_run {
            true => dry_run::to_dry_run(operation),
            false => operation,
        };
        let identity = self.effective_identity();
        let request = Request {
            zone: self.zone(),
            principal: identity.principal,
            on_behalf_of: identity.on_behalf_of,
            client,
            trace: self.trace_id(),
            from: self.client_ip(),
            claimant: self.claimant.clone(),
            timing: RequestTiming {
                arrived: self.arrived,
                sent_after: parse_sent_after(self.headers())?,
                follows: self.previous_renewal,
                asks_again: self.asks_again,
            },
            body: match self.unknown_zone_name() {
                Some(zone) => ClientRequest::Elsewhere {
                    zone: zone.into(),
                    body: Box::new(operation),
                },
                None => operation,
            },
        };
        let call = self.state.gateway.send_to_node(request);
        call.map_err(|_| Problem::from_failure(&Failure::Busy))
    }
}

/// The log index in the header `Sent-After`, if it is there.
fn parse_sent_after(headers: &HeaderMap) -> Result<Option<Slot>, Problem> {
    const NAME: &str = "Sent-After";
    let invalid = || Problem::bad_value(NAME, "expected the `Lock-Index` of an answer, or 0");
    let index = |text| {
        value_parsers::parse_integer(text)
            .map(Slot::new)
            .ok_or_else(invalid)
    };
    single_header_text(headers, NAME)?.map(index).transpose()
}

/// What the holder of a grant gets with it: the token, and the item if it holds a channel.
pub(crate) type HolderPayload = (TokenText, Option<Box<ItemView>>);
pub(crate) type AnswerWithToken = (Answer, Option<HolderPayload>, Slot);
type AnswerWithSecret = (Answer, Option<Token>, Option<Box<ItemView>>, Slot);

/// The next answer of the log, with the token if it is a grant.
pub(crate) async fn next_answer_with_token(call: &mut Call) -> Result<AnswerWithToken, Problem> {
    let (answer, token, item, slot) = next_answer_with_secret(call).await?;
    let text = match (&answer, token) {
        (Answer::Granted(grant), Some(token)) => Some(TokenText {
            fence: grant.fence,
            token: call.key.map_or(token, |key| token.bound_to(&key)),
            key: call.key,
        }),
        _ => None,
    };
    Ok((answer, text.map(|text| (text, item)), slot))
}

/// The next answer of the log, with the secret and the item that belong to it.
pub(crate) async fn next_answer_with_secret(call: &mut Call) -> Result<AnswerWithSecret, Problem> {
    match call.next_reply().await {
        Ok(Reply::Decided {
            answer,
            token,
            item,
            slot,
            unheard: _,
        }) => Ok((answer, token, item, slot)),
        Ok(reply) => Err(reply_to_problem(reply)),
        // The request was sent to the node before that stopped.
        Err(NoAnswer) => Err(Problem::from_failure(&Failure::Unknown)),
    }
}

/// Turns the result of [`Context::submit_change`] into the response: the document `$body` if the
/// answer is the expected one, and otherwise the error.
macro_rules! respond {
    ($decided:expr, $expected:pat => $body:expr) => {
        match $decided {
            ($expected, slot) => Ok($crate::response::json_document::json_ok_at_slot(
                slot, &$body,
            )),
            (answer, slot) => Err($crate::context::answer_to_problem(answer, slot)),
        }
    };
}
pub(crate) use respond;

/// The error for an answer that is not the expected success.
pub(crate) fn answer_to_problem(answer: Answer, slot: Slot) -> Problem {
    match answer {
        Answer::Refused(refusal) => Problem::from_refusal(refusal, None, slot),
        // Another request cancelled the ticket for which a client with a key waited.
        Answer::Cancelled { .. } => Problem::from_refusal(Refusal::Cancelled, None, slot),
        answer => {
            tracing::error!(?answer, "the node's answer does not match the request");
            Problem::from_failure(&Failure::Unknown)
        }
    }
}

/// The error for a reply that is not the expected one.
pub(crate) fn reply_to_problem(reply: Reply) -> Problem {
    match reply {
        Reply::Failed(failure) => Problem::from_failure(&failure),
        Reply::Read(LogPoint { slot, .. }, QueryResult::DryRun(outcome)) => {
            Problem::Explained(Box::new(dry_run::dry_run_response(outcome, &[], slot)))
        }
        reply => {
            tracing::error!(?reply, "the node's answer does not match the request");
            Problem::from_failure(&Failure::Unknown)
        }
    }
}

/// Finds the file of a durable snapshot.
pub type SnapshotPath = Box<dyn Fn(SnapshotId) -> PathBuf + Send + Sync>;
