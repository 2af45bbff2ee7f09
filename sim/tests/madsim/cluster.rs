//! Three servers on simulated machines, built like in `adapters/server`.

use crate::disk::SimLog;
use madsim::rand::Rng as _;
use madsim::runtime::{Handle, NodeHandle};
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};
use tenure_core::base::ids::{ClusterId, Fence, NodeId, Seed};
use tenure_core::base::time::HostTime;
use tenure_core::config::{Config, Member};
use tenure_core::node::input::Input;
use tenure_core::node::output::Output;
use tenure_core::node::{InitialState, Node, Secrets};
use tenure_core::replica::durable_state::RecoveredState;
use tenure_core::wire::peer::PeerHandshake;
use tenure_host::{Host, HostOptions, Metrics, NodeInterface, NodeSender, Status, SyncMode};
use tenure_http::{HttpServerConfig, Keyring};
use tenure_rt::connection_limit::ConnectionLimit;
use tenure_rt::net::{Dialer, Listener, OnLoopback, resolve};
use tenure_rt::sync::watch;
use tenure_rt::tls::{Authorities, Connector, LocalCertificate, OperatorCerts, Port, TlsAcceptor};
use tenure_rt::{clock, spawn};
use tenure_tcp::{Mesh, PeerAddresses, native_server};

const CLUSTER: ClusterId = ClusterId([7; 16]);
const TOKEN_KEY: [u8; 32] = [9; 32];
/// The most clients of each protocol at once.
const CLIENTS_MAX: usize = 1024;
pub(crate) const SERVERS: u64 = 3;

/// The status that each running server publishes.
type Statuses = Arc<Mutex<BTreeMap<NodeId, watch::Receiver<Status>>>>;

pub(crate) struct Cluster {
    machines: Vec<NodeHandle>,
    statuses: Statuses,
}

fn members() -> Vec<Member> {
    let member = |node: u64| Member {
        node: NodeId::new(node),
        peer: format!("10.0.0.{node}:7602"),
        client: format!("10.0.0.{node}:7601"),
        http: format!("10.0.0.{node}:7600"),
        ..Member::default()
    };
    (1..=SERVERS).map(member).collect()
}

/// The addresses of the servers for native clients.
pub(crate) fn endpoints() -> Vec<String> {
    members().into_iter().map(|member| member.client).collect()
}

/// The certificate authority of the cluster.
fn authorities() -> Authorities {
    Authorities::from_secrets(&Secrets::new(TOKEN_KEY)).expect("the key is good")
}

/// Connects native clients. All protocols but HTTP are encrypted.
pub(crate) fn dialer() -> Dialer {
    let root = LocalCertificate::for_root(&authorities()).expect("the key is good");
    Dialer::with(Connector::for_local_cluster(&root), OnLoopback::Tls)
}

/// The addresses of the servers for HTTP clients.
pub(crate) fn http_addresses() -> Vec<SocketAddr> {
    let address = |member: Member| member.http.parse().expect("it is an address");
    members().into_iter().map(address).collect()
}

impl Cluster {
    pub(crate) fn start() -> Self {
        let statuses = Statuses::default();
        let machine = |member: Member| {
            let statuses = Arc::clone(&statuses);
            let me = member.node;
            let address: SocketAddr = member.peer.parse().expect("it is an address");
            let handle = Handle::current();
            let builder = handle.create_node().name(format!("server {me}"));
            // Boxed, since an unoptimized spawn copies the future several times on the stack.
            let life = move || Box::pin(serve(me, Arc::clone(&statuses)));
            builder.ip(address.ip()).init(life).build()
        };
        let machines = members().into_iter().map(machine).collect();
        Self { machines, statuses }
    }

    pub(crate) fn machine(&self, index: usize) -> madsim::task::NodeId {
        self.machines[index].id()
    }

    /// The server that believes that it leads, if there is one.
    pub(crate) fn leader(&self) -> Option<usize> {
        let statuses = self.statuses.lock().expect("no test panics in it");
        let leads = |status: &watch::Receiver<Status>| status.borrow().leading.is_some();
        let leading = statuses.iter().find(|(_, status)| leads(status));
        leading.map(|(node, _)| usize::try_from(node.get() - 1).expect("there are three"))
    }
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

/// Runs a server until it is killed.
async fn serve(me: NodeId, statuses: Statuses) {
    let config = Config::new(CLUSTER, me, members()).expect("it is right");
    let member = members().into_iter().find(|member| member.node == me);
    let member = member.expect("it is a member");
    let tls = Tls::new();
    let for_peers = listen(&member.peer)
        .await
        .with_tls(Some(tls.acceptor(Port::Peers)));
    let for_clients = listen(&member.client)
        .await
        .with_tls(Some(tls.acceptor(Port::Clients)));
    let for_http = listen(&member.http).await;
    let (log, recovered) = SimLog::open(CLUSTER, me);
    let (incarnation, boot) = log.identity();

    let (sender, inbox) = NodeSender::new();
    let handshake = PeerHandshake::new(config.clone(), incarnation, boot);
    let (publisher, published) = tenure_host::config_channel(config.clone());
    let mesh = Mesh::start(
        (PeerAddresses::default(), tls.dialer()),
        published.clone(),
        handshake,
        Box::new(|_| Ok(())),
        for_peers,
        sender.clone(),
    );
    let limit = ConnectionLimit::for_one_protocol(CLIENTS_MAX);
    let clients = native_server::serve(
        for_clients,
        published.clone(),
        sender.clone(),
        limit,
        Dialer::PLAIN,
    );
    drop(spawn(clients));
    let served = HttpServerConfig {
        tunnels: None,
        history: None,
        config: published,
        genesis: config.shared().encode(),
        sender,
        connection_limit: ConnectionLimit::for_one_protocol(CLIENTS_MAX),
        peer: String::new(),
        other_hosts: Vec::new(),
        keyring: Keyring::new(&Secrets::new(TOKEN_KEY), "20cd".repeat(8).into(), None).into(),
        dialer: Dialer::PLAIN,
        operator_certs: Default::default(),
        issuers: Vec::new(),
        registry: Default::default(),
        last_backup: Default::default(),
        snapshot_path: Box::new(|id| id.to_string().into()),
        on_readiness: None,
        on_superseded: tenure_rt::sync::oneshot::channel().0,
    };
    drop(spawn(async {
        let ended = tenure_http::serve(for_http, served).await;
        ended.expect("HTTP is served as long as the server");
    }));

    let node = boot_node(&config, recovered);
    let options = HostOptions {
        me,
        sync: SyncMode::Inline,
        metrics: Metrics::default(),
    };
    let audited = AuditedNode { node, steps: 0 };
    let host = Host::new(audited, log, mesh, inbox, options).with_publisher(publisher);
    let status = host.status();
    tenure_rt::lock(&statuses).insert(me, status);
    host.run().await.expect("no server stops by itself");
}

fn boot_node(config: &Config, recovered: RecoveredState) -> Node {
    Node::boot(
        config,
        InitialState::from_config(config, Fence::new(clock::since_1970().as_secs() << 20)),
        recovered,
        None,
        &Secrets::new(TOKEN_KEY),
        Seed::new(madsim::rand::thread_rng().r#gen()),
        clock::now(),
    )
}

async fn listen(address: &str) -> Listener {
    let address = resolve(address).await.expect("it is an address");
    Listener::bind(address).await.expect("the port is free")
}
