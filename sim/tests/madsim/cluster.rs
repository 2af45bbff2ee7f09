//! Three servers and a spare one on simulated machines, built like in `adapters/server`.

use crate::disk::SimLog;
use madsim::rand::Rng as _;
use madsim::runtime::{Handle, NodeHandle};
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};
use tenure_core::base::ids::{ClusterId, Fence, NodeId, Seed};
use tenure_core::base::time::HostTime;
use tenure_core::config::{Config, Member, SharedConfig};
use tenure_core::machine::Limits;
use tenure_core::node::input::Input;
use tenure_core::node::output::{HaltReason, Output};
use tenure_core::node::{InitialState, LogWindow, Node, NodeLimits, Secrets};
use tenure_core::replica::durable_state::RecoveredState;
use tenure_core::wire::peer::PeerHandshake;
use tenure_host::{
    Host, HostError, HostOptions, Metrics, NodeInterface, NodeSender, PublishedConfig, Status,
    SyncMode,
};
use tenure_http::{ClusterTlsInfo, HttpServerConfig, Keyring};
use tenure_rt::connection_limit::ConnectionLimit;
use tenure_rt::net::tunnel::TunnelSender;
use tenure_rt::net::{Dialer, Listener, OnLoopback, resolve};
use tenure_rt::sync::watch;
use tenure_rt::tls::{Authorities, Connector, LocalCertificate, OperatorCerts, Port, TlsAcceptor};
use tenure_rt::{clock, spawn};
use tenure_tcp::{Mesh, PeerAddresses, native_server};

const CLUSTER: ClusterId = ClusterId([7; 16]);
const TOKEN_KEY: [u8; 32] = [9; 32];
/// The most clients of each protocol at once.
const CLIENTS_MAX: usize = 1024;
/// The founders are numbered from 1.
pub(crate) const FOUNDERS: u64 = 3;
/// The server that starts when it replaces a founder.
pub(crate) const SPARE: u64 = FOUNDERS + 1;

/// What outlives the process of a server.
struct ServerRecord {
    /// The configuration that the server has stored. It starts only once it has one.
    config: watch::Sender<Option<SharedConfig>>,
    status: Mutex<Option<watch::Receiver<Status>>>,
}

#[derive(Clone)]
pub(crate) struct Cluster {
    machines: Vec<NodeHandle>,
    records: Vec<Arc<ServerRecord>>,
}

pub(crate) fn member(node: u64) -> Member {
    Member {
        node: NodeId::new(node),
        peer: format!("10.0.0.{node}:7602"),
        client: format!("10.0.0.{node}:7601"),
        http: format!("10.0.0.{node}:7600"),
        ..Member::default()
    }
}

fn genesis() -> SharedConfig {
    SharedConfig::genesis(CLUSTER, (1..=FOUNDERS).map(member).collect()).expect("it is right")
}

/// So small that a server which was away for a second needs a snapshot.
pub(crate) fn limits() -> NodeLimits {
    let defaults = NodeLimits::default();
    NodeLimits {
        machine: Limits {
            snapshot_bytes: 60 * defaults.machine.snapshot_entry_bytes_min,
            snapshot_chunk_bytes: 2 << 10,
            ..defaults.machine
        },
        window: LogWindow {
            slots_max: 16,
            ..defaults.window
        },
        ..defaults
    }
}

/// The addresses of the founders for native clients.
pub(crate) fn endpoints() -> Vec<String> {
    (1..=FOUNDERS).map(|node| member(node).client).collect()
}

/// The certificate authority of the cluster.
fn authorities() -> Authorities {
    Authorities::from_secrets(&Secrets::new(TOKEN_KEY)).expect("the key is good")
}

/// Connects as an operator who has the token key.
pub(crate) fn dialer() -> Dialer {
    let root = LocalCertificate::for_root(&authorities()).expect("the key is good");
    Dialer::with(Connector::for_local_cluster(&root), OnLoopback::Tls)
}

pub(crate) fn http_address(node: u64) -> SocketAddr {
    member(node).http.parse().expect("it is an address")
}

fn index_of(node: u64) -> usize {
    usize::try_from(node - 1).expect("they are few")
}

impl Cluster {
    pub(crate) fn start() -> Self {
        let mut cluster = Self {
            machines: Vec::new(),
            records: Vec::new(),
        };
        for node in 1..=SPARE {
            let record = Arc::new(ServerRecord {
                config: watch::Sender::new((node != SPARE).then(genesis)),
                status: Mutex::default(),
            });
            cluster.records.push(Arc::clone(&record));
            let handle = Handle::current();
            let builder = handle.create_node().name(format!("server {node}"));
            // Boxed, since an unoptimized spawn copies the future several times on the stack.
            let process = move || Box::pin(serve(member(node), Arc::clone(&record)));
            let machine = builder.ip(http_address(node).ip()).init(process).build();
            cluster.machines.push(machine);
        }
        cluster
    }

    pub(crate) fn machine(&self, node: u64) -> madsim::task::NodeId {
        self.machines[index_of(node)].id()
    }

    /// A server that believes that it leads, if there is one.
    pub(crate) fn leader(&self) -> Option<u64> {
        (1..=SPARE).find(|node| {
            let status = tenure_rt::lock(&self.records[index_of(*node)].status);
            status.as_ref().is_some_and(|status| {
                status.has_changed().is_ok() && status.borrow().leading.is_some()
            })
        })
    }

    /// Waits until a server has stored a configuration with this property.
    pub(crate) async fn await_config(
        &self,
        node: u64,
        is_awaited: impl Fn(&SharedConfig) -> bool,
    ) -> SharedConfig {
        await_config(&self.records[index_of(node)], is_awaited).await
    }

    /// Gives the spare server the configuration that a member answers to its join.
    pub(crate) fn start_spare(&self, config: SharedConfig) {
        self.records[index_of(SPARE)]
            .config
            .send_replace(Some(config));
    }
}

async fn await_config(
    record: &ServerRecord,
    is_awaited: impl Fn(&SharedConfig) -> bool,
) -> SharedConfig {
    let mut stored = record.config.subscribe();
    let found = stored
        .wait_for(|config| config.as_ref().is_some_and(&is_awaited))
        .await;
    found
        .expect("the record has the sender")
        .clone()
        .expect("it was awaited")
}

/// A node whose invariants are checked from time to time.
struct AuditedNode {
    node: Node,
    steps: u64,
}

impl NodeInterface for AuditedNode {
    fn step(&mut self, now: HostTime, input: Input, out: &mut Vec<Output>) {
        self.node.step(now, input, out);
        self.steps += 1;
        if self.steps.is_multiple_of(64) {
            self.node.audit().expect("every invariant holds");
        }
    }

    fn wake_at(&self) -> Option<HostTime> {
        self.node.wake_at()
    }
}

/// The identity with which a server speaks TLS.
struct Tls {
    server: LocalCertificate,
}

impl Tls {
    fn new() -> Self {
        let server = LocalCertificate::for_server(&authorities(), Vec::new());
        Self {
            server: server.expect("the key is good"),
        }
    }

    fn acceptor(&self, port: Port) -> TlsAcceptor {
        TlsAcceptor::new(&self.server, &OperatorCerts::default(), port)
    }

    fn dialer(&self) -> Dialer {
        Dialer::with(Connector::for_local_cluster(&self.server), OnLoopback::Tls)
    }
}

/// Runs a server until it is killed or removed.
async fn serve(me: Member, record: Arc<ServerRecord>) {
    let stored = await_config(&record, |_| true).await;
    let (log, recovered) = SimLog::open(CLUSTER, me.node);
    let membership = recovered
        .membership
        .clone()
        .unwrap_or_else(|| genesis().membership());
    let config = Config::with_membership(me.node, stored, membership);
    let (publisher, published) = tenure_host::config_channel(config.clone());
    drop(spawn(store_configs(published.clone(), Arc::clone(&record))));

    let tls = Tls::new();
    let (sender, inbox) = NodeSender::new();
    let (incarnation, boot) = log.identity();
    let mut addresses = PeerAddresses::default();
    for member in config.shared().members() {
        addresses.add(member.node, member.peer.clone());
    }
    let mesh = Mesh::start(
        addresses,
        tls.dialer(),
        published.clone(),
        PeerHandshake::new(config.clone(), incarnation, boot),
        Box::new(|_| Ok(())),
        listen(&me.peer, tls.acceptor(Port::Peers)).await,
        sender.clone(),
    );
    let mut for_clients = listen(&me.client, tls.acceptor(Port::Clients)).await;
    let http_config = http_config(
        &published,
        &sender,
        for_clients.accept_tunnels(),
        tls.dialer(),
    );
    let limit = ConnectionLimit::for_one_protocol(CLIENTS_MAX);
    drop(spawn(native_server::serve(
        for_clients,
        published,
        sender,
        limit,
        tls.dialer(),
    )));
    let for_http = listen(&me.http, tls.acceptor(Port::Http)).await;
    drop(spawn(async {
        let ended = tenure_http::serve(for_http, http_config).await;
        ended.expect("HTTP is served as long as the server");
    }));

    let node = boot_node(&config, &log, recovered);
    let options = HostOptions {
        me: me.node,
        sync: SyncMode::Inline,
        metrics: Metrics::default(),
    };
    let audited = AuditedNode { node, steps: 0 };
    let host = Host::new(audited, log, mesh, inbox, options).with_publisher(publisher);
    *tenure_rt::lock(&record.status) = Some(host.status());
    match host.run().await {
        Ok(()) | Err(HostError::Removed(_) | HostError::Halt(HaltReason::Removed { .. })) => {}
        Err(error) => panic!("server {} {error}", me.node),
    }
}

async fn store_configs(mut published: PublishedConfig, record: Arc<ServerRecord>) {
    while published.changed().await {
        record
            .config
            .send_replace(Some(published.current().shared().clone()));
    }
}

fn http_config(
    config: &PublishedConfig,
    sender: &NodeSender,
    tunnels: Option<TunnelSender>,
    dialer: Dialer,
) -> HttpServerConfig {
    let authority: Arc<str> = authorities().signing_id().to_string().into();
    let tls_info = ClusterTlsInfo {
        certificate: authorities().pem().into(),
        authority: Arc::clone(&authority),
        token_key: None,
    };
    HttpServerConfig {
        tunnels,
        history: None,
        config: config.clone(),
        genesis: genesis().encode(),
        sender: sender.clone(),
        connection_limit: ConnectionLimit::for_one_protocol(CLIENTS_MAX),
        peer: String::new(),
        other_hosts: Vec::new(),
        keyring: Keyring::new(&Secrets::new(TOKEN_KEY), authority, Some(tls_info)).into(),
        dialer,
        operator_certs: Default::default(),
        issuers: Vec::new(),
        registry: Default::default(),
        last_backup: Default::default(),
        snapshot_path: Box::new(|id| id.to_string().into()),
        on_readiness: None,
        on_superseded: tenure_rt::sync::oneshot::channel().0,
    }
}

fn boot_node(config: &Config, log: &SimLog, recovered: RecoveredState) -> Node {
    let seed = Seed::new(madsim::rand::thread_rng().r#gen());
    let origin = InitialState {
        genesis: genesis(),
        fence_floor: Fence::floor_at(clock::since_1970()),
    };
    let secrets = Secrets::new(TOKEN_KEY);
    Node::boot(
        config,
        origin,
        recovered,
        log.restore_snapshot(seed),
        &secrets,
        seed,
        clock::now(),
    )
    .with_limits(limits())
    .with_accepted_ca_ids(vec![authorities().signing_id().to_string()])
}

async fn listen(address: &str, tls: TlsAcceptor) -> Listener {
    let address = resolve(address).await.expect("it is an address");
    let listener = Listener::bind(address).await.expect("the port is free");
    listener.with_tls(Some(tls))
}
