//! The HTTP listener, and the limits of its connections.

use crate::api::router::Router;
use crate::client::RESTORING;
use crate::client::groups::GroupNetwork;
use crate::context::{AppState, SnapshotPath, WAIT_MARGIN};
use crate::handlers::health::readiness_monitor::{self, OnReadiness};
use crate::metrics::HttpMetrics;
use crate::request::trace_id::TraceIdGenerator;
use crate::response::memory_limit::ResponseMemoryLimit;
use crate::serve::connection::{IDLE_TIMEOUT, connection_builder, serve_connection};
use crate::state::any_of_rotation::RoundRobin;
use crate::state::event_cache::EventPageCache;
use crate::state::last_backup::LastBackup;
use crate::state::node_gateway::Gateway;
use crate::state::node_watchdog::{HANGS_AFTER, LivenessProbe};
use crate::state::open_waits::OpenWaits;
use crate::state::server_status_cache::StatusCache;
use crate::state::sign_in::SignInState;
use crate::state::sign_in::issuer_client::IssuerSettings;
use crate::state::token_derived_keys::SharedKeyring;
use crate::transport::body::Body;
use crate::transport::connection_info::Source;
use crate::transport::disconnect::SharedSocket;
use crate::transport::unstarted_requests::UnstartedRequests;
use bytes::Bytes;
use http::header::AUTHORIZATION;
use http::{Request, Response};
use hyper::body::Incoming as IncomingBody;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use prometheus::Registry;
use std::convert::Infallible;
use std::io;
use std::net::SocketAddr;
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tenure_core::base::ids::ClusterId;
use tenure_core::groups::{self, Superseded};
use tenure_history::History;
use tenure_host::metrics::{ConnectionRefusal, RefusedConnections};
use tenure_host::{GroupDialer, NodeSender, PublishedConfig, Stopped};
use tenure_rt::backlog::Backlog;
use tenure_rt::connection_limit::{ConnectionLimit, ConnectionPermit};
use tenure_rt::net::tunnel::TunnelSender;
use tenure_rt::net::{Dialer, HandshakeOutcome, Incoming, Listener, Stream, is_local};
use tenure_rt::sync::{oneshot, watch};
use tenure_rt::tls::OperatorCerts;
use tenure_rt::{clock, select, spawn};

pub(crate) mod connection;

/// The maximum number of connections that get a single answer. A server uses these while it is not
/// ready, or when it has the maximum number of normal connections.
const BRIEF_CONNECTIONS_MAX: usize = 64;
/// How long such a connection may take.
const BRIEF_TIMEOUT: Duration = Duration::from_secs(5);
/// The time for the last answers to leave when the server stops. They no longer wait for a disk.
const LINGER_PAUSE: Duration = Duration::from_millis(50);

/// The only request that a port with TLS answers without it. The health checks of some load
/// balancers, such as AWS's Network Load Balancer, do not speak TLS 1.3.
const PLAIN_PROBE: &[u8] = b"GET /readyz ";

/// Why HTTP cannot be served.
#[derive(Debug, thiserror::Error)]
pub enum ServeError {
    /// The address can be reached from other machines. Without TLS anyone on the network could read
    /// the tokens.
    #[error("without TLS, HTTP is served only on loopback addresses, and {address} is not one")]
    NotLoopback {
        /// The address of the listener.
        address: SocketAddr,
    },
    /// The system does not report the address of the listener.
    #[error("the address of the listener is unknown: {0}")]
    Listener(#[from] io::Error),
    /// The server is stopping.
    #[error(transparent)]
    Stopped(#[from] Stopped),
}

/// Checks whether HTTP may be served at `address` without TLS.
///
/// # Errors
///
/// The address can be reached from other machines.
pub const fn require_loopback_address(address: SocketAddr) -> Result<(), ServeError> {
    if is_local(address) {
        Ok(())
    } else {
        Err(ServeError::NotLoopback { address })
    }
}

/// What the HTTP server needs.
pub struct HttpServerConfig {
    /// The configuration, as the node publishes it.
    pub config: PublishedConfig,
    /// The first configuration of the cluster.
    pub genesis: Bytes,
    /// The connection to the node.
    pub sender: NodeSender,
    /// Limits the number of connections.
    pub connection_limit: ConnectionLimit,
    /// Takes the tunnels of native clients. `None` without TLS.
    pub tunnels: Option<TunnelSender>,
    /// The address of this server for its peers.
    pub peer: String,
    /// The HTTP addresses of the other `hosts` in its file.
    pub other_hosts: Vec<String>,
    /// The data that is derived from the token key.
    pub keyring: SharedKeyring,
    /// Connects to other servers.
    pub dialer: Dialer,
    /// The certificates that an operator provided.
    pub operator_certs: OperatorCerts,
    /// How to reach identity providers.
    pub issuers: Vec<IssuerSettings>,
    /// The metrics for `/metrics`.
    pub registry: Registry,
    /// Finds the snapshots for backups.
    pub snapshot_path: SnapshotPath,
    /// When a client last confirmed a backup.
    pub last_backup: LastBackup,
    /// The history on this server's disk, if it has one.
    pub history: Option<History>,
    /// Gets the result of `/readyz` several times a second.
    pub on_readiness: Option<OnReadiness>,
    /// Gets the reason if this server's group was replaced or forgotten. The server must then stop.
    pub on_superseded: oneshot::Sender<Superseded>,
}

/// Serves HTTP at `listener` until the node stops, and then until the waiting clients have their
/// answers. It runs on the runtime that awaits it, which may be another one than that of the node.
///
/// # Errors
///
/// The address is not loopback, or the server is stopping already.
pub async fn serve(listener: Listener, served: HttpServerConfig) -> Result<(), ServeError> {
    let sender = served.sender;
    let limit = served.connection_limit;
    if !listener.has_tls() {
        require_loopback_address(listener.local_addr()?)?;
    }
    let (gateway, node_ends) = Gateway::open(&sender, listener.oldest_arrival()).await?;
    let refused = sender.refused_connections_metric().clone();
    // Otherwise the listener would keep the host's inbox open.
    drop(sender);
    let state = Arc::new(AppState {
        gateway,
        config: served.config,
        genesis: served.genesis,
        peer: served.peer,
        other_hosts: served.other_hosts,
        group_dialer: GroupDialer::new(served.dialer.clone(), &limit),
        groups: GroupNetwork::new(served.dialer.clone(), |status| tracing::warn!("{status}")),
        dialer: served.dialer,
        keyring: served.keyring,
        operator_certs: served.operator_certs,
        sign_in: SignInState::new(served.issuers),
        snapshot_path: served.snapshot_path,
        last_backup: served.last_backup,
        history: served.history,
        metrics: HttpMetrics::new(served.registry),
        trace_ids: TraceIdGenerator::default(),
        status_cache: StatusCache::default(),
        event_cache: EventPageCache::default(),
        answer_limit: ResponseMemoryLimit::default(),
        tunnels: served.tunnels,
        was_founded_with_tunnel: OnceLock::new(),
        round_robin: RoundRobin::default(),
        open_waits: OpenWaits::default(),
        wait_margin: WAIT_MARGIN,
        liveness: LivenessProbe::new(HANGS_AFTER),
        connections_max: limit.max_connections(),
        attachments: ConnectionLimit::for_one_protocol(limit.max_connections() / 2),
    });
    if let Some(report) = served.on_readiness {
        drop(spawn(readiness_monitor::monitor_readiness(
            Arc::clone(&state),
            report,
        )));
    }
    let links = spawn(run_group_links(Arc::clone(&state), served.on_superseded));
    select! { biased;
        _ = node_ends => links.abort(),
        never = accept_connections(&listener, state, &limit, &refused) => match never {},
    }
    clock::sleep(LINGER_PAUSE).await;
    Ok(())
}

async fn run_group_links(state: Arc<AppState>, on_superseded: oneshot::Sender<Superseded>) {
    select! { biased;
        superseded = groups::run(&*state) => drop(on_superseded.send(superseded)),
        never = groups::learn_group_levels(&*state) => match never {},
    }
}

async fn accept_connections(
    listener: &Listener,
    state: Arc<AppState>,
    limit: &ConnectionLimit,
    refused: &RefusedConnections,
) -> Infallible {
    let max = limit.max_connections();
    let full = Router::Full(Arc::clone(&state));
    let for_the_rest = ConnectionLimit::for_one_protocol(BRIEF_CONNECTIONS_MAX);
    let unstarted = UnstartedRequests::new(state.gateway.arrivals().clone());
    let router = Router::Ready(state);
    loop {
        let (incoming, from) = listener.accept().await;
        let Some(permit) = limit.try_acquire() else {
            refused.count(ConnectionRefusal::HttpFull);
            tracing::warn!(%from, "the limit of {max} HTTP clients is reached: refusing a new connection");
            answer_once_and_close(incoming, from, &full, for_the_rest.try_acquire());
            continue;
        };
        let router = router.clone();
        let refused = refused.clone();
        let backlog = limit.new_backlog();
        let unstarted = unstarted.clone();
        drop(spawn(async move {
            if !handshake_and_serve(incoming, from, router, backlog, unstarted).await {
                refused.count(ConnectionRefusal::HttpBadProtocol);
            }
            drop(permit);
        }));
    }
}

/// Serves one connection. Returns false if the client did not speak HTTP.
async fn handshake_and_serve(
    incoming: Incoming,
    from: SocketAddr,
    router: Router,
    backlog: Backlog,
    unstarted: UnstartedRequests,
) -> bool {
    match incoming.handshake_unless_plaintext(PLAIN_PROBE).await {
        Ok(HandshakeOutcome::Client(stream)) => {
            serve_connection(stream, from, router, backlog, unstarted, IDLE_TIMEOUT).await
        }
        Ok(HandshakeOutcome::Plaintext(stream)) => {
            let answered = Box::pin(answer_plaintext_probe(stream, router));
            clock::timeout(BRIEF_TIMEOUT, answered)
                .await
                .is_some_and(|done| done.is_ok())
        }
        Err(error) => {
            tracing::debug!(%from, %error, "the TLS handshake with a client failed");
            true
        }
    }
}

/// Answers a [`PLAIN_PROBE`] without a body, and closes the connection, so that no other request is served
/// without TLS. A server with another token key learns only here that this one restores a backup.
async fn answer_plaintext_probe(stream: Stream, router: Router) -> io::Result<()> {
    let caller = stream.peer_identity().clone();
    let service = service_fn(move |mut request: Request<IncomingBody>| {
        request.headers_mut().remove(AUTHORIZATION);
        let source = Source::new(caller.clone(), None);
        let answer = router.clone().serve(request.map(Body::new), source);
        async {
            let answer = answer.await;
            let mut bare = Response::new(String::new());
            *bare.status_mut() = answer.status();
            if let Some(cluster) = answer.headers().get(RESTORING) {
                bare.headers_mut().insert(RESTORING, cluster.clone());
            }
            Ok::<_, Infallible>(bare)
        }
    });
    let mut bound = connection_builder().http1_only();
    bound.http1().keep_alive(false);
    let served = bound.serve_connection(TokioIo::new(stream), service).await;
    served.map_err(io::Error::other)
}

/// Tells all clients the `reason` for which this server is not ready, and runs forever. It does not answer
/// until it has a reason, or `restores` a backup of some cluster. `/healthz` succeeds in any case. Each
/// connection ends after one answer, because a server that is ready answers differently.
pub async fn serve_not_ready(
    listener: &Listener,
    mut reason: watch::Receiver<String>,
    mut restores: watch::Receiver<Option<ClusterId>>,
) -> Infallible {
    let has_begun = select! { biased;
        changed = restores.wait_for(Option::is_some) => changed.is_ok(),
        changed = reason.wait_for(|text| !text.is_empty()) => changed.is_ok(),
    };
    if !has_begun {
        std::future::pending::<()>().await;
    }
    let restores = *restores.borrow();
    let router = Router::Waiting { reason, restores };
    let limit = ConnectionLimit::for_one_protocol(BRIEF_CONNECTIONS_MAX);
    loop {
        let (incoming, from) = listener.accept_while_starting().await;
        answer_once_and_close(incoming, from, &router, limit.try_acquire());
    }
}

/// Answers one request and closes the connection. Without a free place it closes the connection at
/// once.
fn answer_once_and_close(
    incoming: Incoming,
    from: SocketAddr,
    router: &Router,
    permit: Option<ConnectionPermit>,
) {
    let Some(permit) = permit else {
        return;
    };
    let router = router.clone();
    drop(spawn(async move {
        let served = async {
            let stream = match incoming
                .limit_to_one_response()
                .handshake_unless_plaintext(PLAIN_PROBE)
                .await?
            {
                HandshakeOutcome::Client(stream) => stream,
                HandshakeOutcome::Plaintext(stream) => {
                    return answer_plaintext_probe(stream, router).await;
                }
            };
            let caller = stream.peer_identity().clone();
            let service = service_fn(move |request: Request<IncomingBody>| {
                let source = Source::new(caller.clone(), None);
                let answer = router.clone().serve(request.map(Body::new), source);
                async { Ok::<_, Infallible>(answer.await) }
            });
            let mut bound = connection_builder().http1_only();
            bound.http1().keep_alive(false);
            let socket = SharedSocket::new(stream, None);
            let served = bound.serve_connection(socket.clone(), service).await;
            served.map_err(io::Error::other)?;
            socket.linger().await;
            Ok(())
        };
        if let Some(Err(error)) = clock::timeout(BRIEF_TIMEOUT, served).await {
            tracing::debug!(%from, %error, "an HTTP connection ended");
        }
        drop(permit);
    }));
}
