//! A cluster of one server without a disk, and a node that replies according to a script.

use super::openapi::assert_documented;
use crate::api::router::Router;
use crate::client::BINARY;
use crate::context::{AppState, WAIT_MARGIN};
use crate::metrics::HttpMetrics;
use crate::request::trace_id::TraceIdGenerator;
use crate::response::memory_limit::ResponseMemoryLimit;
use crate::state::any_of_rotation::RoundRobin;
use crate::state::event_cache::EventPageCache;
use crate::state::node_gateway::Gateway;
use crate::state::node_watchdog::LivenessProbe;
use crate::state::open_waits::OpenWaits;
use crate::state::server_status_cache::StatusCache;
use crate::state::token_derived_keys::{ClusterTlsInfo, Keyring, SharedKeyring};
use crate::transport::body::{Body, Response};
use crate::transport::connection_info::Source;
use bytes::Bytes;
use http::{HeaderMap, Method, Request, StatusCode};
use http_body_util::BodyExt as _;
use prometheus::Registry;
use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::time::Duration;
use tenure_core::base::feature_level::Level;
use tenure_core::base::hex::to_hex;
use tenure_core::base::ids::ServerGroupId;
use tenure_core::base::ids::{Ballot, Boot, ClusterId, Fence, NodeId, RecordNo, Seed, Slot};
use tenure_core::base::time::HostTime;
use tenure_core::config::{Config, Member, Membership};
use tenure_core::entry::Entry;
use tenure_core::node::input::{Input, Token};
use tenure_core::node::output::{Output, Reply};
use tenure_core::node::{InitialState, Node, Secrets};
use tenure_core::replica::durable_state::{Record, RecoveredState};
use tenure_core::replica::message::Message;
use tenure_core::wire::groups::{EncodedConfig, GroupMessage, GroupRequest};
use tenure_history::{HistoryThread, MemoryFiles, Store};
use tenure_host::{
    Appended, DiskJob, Host, HostOptions, Log, NodeInterface, NodeSender, Peers, PublishedConfig,
    SealedGroup, SyncMode, config_channel,
};
use tenure_rt::net::Dialer;
use tenure_rt::tls::OperatorCerts;
use tenure_rt::{block_on, clock, spawn};

/// A file that stands for each snapshot. The server does not look into it.
const SNAPSHOT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/Cargo.toml");

/// Keeps entries in memory, for the node to load them again.
#[derive(Default)]
struct MemoryLog(BTreeMap<Slot, Entry>);

struct NoIo;

impl Log for MemoryLog {
    type Group = NoIo;
    type Truncation = ();

    fn append(&mut self, _: RecordNo, record: &Record) -> io::Result<Appended> {
        match record.clone() {
            Record::Accepted { slot, entry, .. } | Record::Decided { slot, entry } => {
                self.0.insert(slot, entry);
            }
            Record::DecidedHint { .. } => {}
        }
        Ok(Appended::Added)
    }

    fn seal_group(&mut self) -> io::Result<NoIo> {
        Ok(NoIo)
    }

    fn store_promise(&mut self, _: Ballot, _: Option<Membership>) -> DiskJob<()> {
        Box::new(|| Ok(()))
    }

    fn load_entries(&mut self, from: Slot, upto: Slot) -> DiskJob<Vec<Entry>> {
        let entries = self.0.range(from..=upto);
        let entries = entries.map(|(_, entry)| entry.clone()).collect();
        Box::new(|| Ok(entries))
    }
}

impl SealedGroup for NoIo {
    fn sync(self) -> io::Result<()> {
        Ok(())
    }
}

impl Peers for NoIo {
    fn send(&mut self, _: NodeId, _: &Message) {}

    fn flush(&mut self) {}
}

/// Sends the next of these lists of replies to each request, and nothing once there is none left.
/// With an empty list the node does not answer that request.
pub(super) struct Script(pub(super) Vec<Vec<Reply>>);

impl NodeInterface for Script {
    fn step(&mut self, _: HostTime, input: Input, out: &mut Vec<Output>) {
        if let Input::Request { tag, .. } = input
            && !self.0.is_empty()
        {
            let replies = self.0.remove(0).into_iter();
            out.extend(replies.map(|reply| Output::Reply { tag, reply }));
        }
    }

    fn wake_at(&self) -> Option<HostTime> {
        None
    }
}

pub(super) fn config(servers: u64) -> Config {
    let member = |id| Member {
        node: NodeId::new(id),
        peer: format!("127.0.0.1:76{id}2"),
        client: format!("127.0.0.1:76{id}1"),
        http: format!("127.0.0.1:76{id}0"),
        location: "au.perth".to_owned(),
        ..Member::default()
    };
    let members = (1..=servers).map(member).collect();
    let config = Config::new(ClusterId([7; 16]), NodeId::new(1), members);
    config.expect("it is a cluster")
}

/// A node at its first start.
pub(super) fn boot(config: &Config, now: HostTime) -> Node {
    let recovered = RecoveredState {
        boot: Boot::new(1),
        ..RecoveredState::default()
    };
    let (origin, secrets) = (
        InitialState::from_config(config, Fence::new(1000)),
        Secrets::new([7; 32]),
    );
    Node::boot(config, origin, recovered, None, &secrets, Seed::new(1), now).with_history()
}

/// A running server, and the connections to it.
pub(super) struct World {
    pub(super) sender: NodeSender,
    pub(super) gateway: Arc<Gateway>,
    pub(super) router: Router,
    pub(super) config: PublishedConfig,
}

/// The response to a request.
#[derive(Debug)]
pub(super) struct TestResponse {
    pub(super) status: StatusCode,
    pub(super) headers: HeaderMap,
    pub(super) text: String,
}

impl TestResponse {
    pub(super) fn json(&self) -> serde_json::Value {
        serde_json::from_str(&self.text).expect("the answer is JSON")
    }

    pub(super) fn str(&self, member: &str) -> String {
        let json = self.json();
        let text = json[member].as_str();
        text.unwrap_or_else(|| panic!("no {member} in {json}"))
            .to_owned()
    }

    pub(super) fn header(&self, name: &str) -> &str {
        let value = self.headers.get(name);
        let value = value.unwrap_or_else(|| panic!("no {name} in {:?}", self.headers));
        value.to_str().expect("it is text")
    }

    /// Asserts that this is an error with this status and code, about this field.
    pub(super) fn assert_problem(&self, status: u16, code: &str, field: Option<&str>) {
        let json = self.json();
        assert_eq!(self.status, status, "{json}");
        assert_eq!(self.header("content-type"), "application/problem+json");
        assert_eq!(json["status"], status, "{json}");
        assert_eq!(json["code"], code, "{json}");
        assert_eq!(json["field"].as_str(), field, "{json}");
        assert!(json["detail"].as_str().is_some_and(|text| !text.is_empty()));
    }
}

impl World {
    /// A cluster of one server, which leads.
    pub(super) async fn real() -> Self {
        let world = Self::with_servers(1).await;
        // This is answered after the first entry, which tells the server its level.
        assert_eq!(world.get("/v1/locks").await.status, StatusCode::OK);
        world
    }

    /// One server of a cluster of `servers`. The others do not run.
    pub(super) async fn with_servers(servers: u64) -> Self {
        let config = config(servers);
        let node = boot(&config, clock::now());
        Self::start(node, config, WAIT_MARGIN).await
    }

    /// A server with this configuration, whose node never answers.
    pub(super) async fn with_config(config: Config) -> Self {
        Self::start(Script(Vec::new()), config, Duration::ZERO).await
    }

    /// A node that answers the requests in order with `replies`. Waits end without a margin.
    pub(super) async fn scripted(replies: Vec<Vec<Reply>>) -> Self {
        Self::start(Script(replies), config(3), Duration::ZERO).await
    }

    /// A server with this node.
    pub(super) async fn start(
        node: impl NodeInterface,
        config: Config,
        wait_margin: Duration,
    ) -> Self {
        Self::start_at_level(node, config, wait_margin, Level::FIRST).await
    }

    /// A real server whose superblock has the latest level.
    pub(super) async fn upgraded() -> Self {
        let node = boot(&config(1), clock::now());
        let world = Self::start_at_level(node, config(1), WAIT_MARGIN, Level::LATEST).await;
        assert_eq!(world.get("/v1/locks").await.status, StatusCode::OK);
        world
    }

    async fn start_at_level(
        node: impl NodeInterface,
        config: Config,
        wait_margin: Duration,
        stored_level: Level,
    ) -> Self {
        let (sender, inbox) = NodeSender::new();
        let registry = Registry::new();
        sender.refused_connections_metric().register(&registry);
        let options = HostOptions {
            me: config.me(),
            sync: SyncMode::Inline,
            metrics: tenure_host::Metrics::new(&registry),
        };
        let genesis = config.shared().encode();
        let (publisher, published) = config_channel(config);
        publisher.set_stored_level(stored_level);
        published.set_key_signer(Secrets::new([7; 32]).key_signer());
        let host = Host::new(node, MemoryLog::default(), NoIo, inbox, options);
        let store = Store::open(
            Arc::new(MemoryFiles::default()),
            published.current().cluster(),
        );
        let thread = HistoryThread::start(store.expect("it is empty")).expect("threads start");
        let history = Some(thread.history().clone());
        let host = host.with_publisher(publisher).with_history(Some(thread));
        drop(spawn(host.run()));
        let (gateway, _) = Gateway::open(&sender, clock::now())
            .await
            .expect("the host runs");
        let state = AppState {
            other_hosts: Vec::new(),
            last_backup: crate::LastBackup::default(),
            snapshot_path: Box::new(|_| SNAPSHOT.into()),
            history,
            gateway: Arc::clone(&gateway),
            config: published.clone(),
            genesis,
            peer: "127.0.0.1:7602".to_owned(),
            dialer: Dialer::PLAIN,
            group_dialer: tenure_host::GroupDialer::new(
                Dialer::PLAIN,
                &tenure_rt::connection_limit::ConnectionLimit::for_one_protocol(100),
            ),
            keyring: super::token_key::accept_all_stages(&keyring(&Secrets::new([7; 32]), None)),
            operator_certs: OperatorCerts::default(),
            sign_in: super::sign_in::state_with_issuer(),
            metrics: HttpMetrics::new(registry),
            trace_ids: TraceIdGenerator::default(),
            status_cache: StatusCache::default(),
            event_cache: EventPageCache::default(),
            answer_limit: ResponseMemoryLimit::default(),
            tunnels: None,
            was_founded_with_tunnel: Default::default(),
            round_robin: RoundRobin::default(),
            open_waits: OpenWaits::default(),
            wait_margin,
            liveness: LivenessProbe::new(wait_margin),
            connections_max: 100,
            attachments: tenure_rt::connection_limit::ConnectionLimit::for_one_protocol(2),
            groups: crate::client::groups::GroupNetwork::new(Dialer::PLAIN, drop),
        };
        Self {
            sender,
            gateway,
            router: Router::Ready(Arc::new(state)),
            config: published,
        }
    }

    /// Sends a request. Headers have the form `name: value`.
    pub(super) async fn request(
        &self,
        method: Method,
        address: &str,
        headers: &[&str],
        body: &str,
    ) -> TestResponse {
        let mut request = Request::builder().method(method).uri(address);
        for header in headers {
            let (name, value) = header.split_once(": ").expect("it is a header");
            request = request.header(name, value);
        }
        let request = request.body(Body::from(body.to_owned()));
        self.send(request.expect("it is a request")).await
    }

    /// Sends a request, and does not read the body of the answer yet.
    pub(super) async fn begin(&self, request: Request<Body>) -> Response {
        // Only this route refuses a local program.
        let source = match request.uri().path() {
            "/v1/token-key" => Source::new(super::token_key::root().identity, None),
            _ => Source::default(),
        };
        self.router.clone().serve(request, source).await
    }

    pub(super) async fn send(&self, request: Request<Body>) -> TestResponse {
        let (method, uri) = (request.method().clone(), request.uri().clone());
        let (head, body) = self.begin(request).await.into_parts();
        let bytes = bytes_of(body).await;
        let text = if head
            .headers
            .get("content-type")
            .is_some_and(|it| it == BINARY)
        {
            String::from_utf8_lossy(&bytes).into_owned()
        } else {
            String::from_utf8(bytes.to_vec()).expect("answers are UTF-8")
        };
        let got = TestResponse {
            status: head.status,
            headers: head.headers,
            text,
        };
        assert_documented(&method, &uri, &got);
        got
    }

    /// Repeats a request until the answer names the leader. A server whose process paused for a
    /// moment first has to lead again.
    pub(super) async fn request_leader(
        &self,
        method: &Method,
        address: &str,
        headers: &[&str],
        body: &str,
    ) -> TestResponse {
        loop {
            let got = self.request(method.clone(), address, headers, body).await;
            if !got.text.contains(r#""leader":null"#) {
                return got;
            }
            clock::sleep(Duration::from_millis(2)).await;
        }
    }

    pub(super) async fn get(&self, address: &str) -> TestResponse {
        self.request(Method::GET, address, &[], "").await
    }

    pub(super) async fn post(&self, address: &str) -> TestResponse {
        self.request(Method::POST, address, &[], "").await
    }

    /// Waits until the queue of a lock has this length.
    pub(super) async fn wait_for_queue(&self, address: &str, waiting: u64) {
        let limit = Duration::from_secs(20);
        let seen = clock::timeout(limit, async {
            while self.get(address).await.json()["waiting"] != waiting {
                clock::sleep(Duration::from_millis(2)).await;
            }
        });
        assert!(seen.await.is_some(), "the line never had {waiting}");
    }
}

/// Reads a body to its end.
pub(super) async fn bytes_of(body: Body) -> Bytes {
    body.collect().await.expect("it is complete").to_bytes()
}

pub(super) fn token(byte: u8) -> Token {
    Token([byte; 32])
}

pub(super) fn test(body: impl Future<Output = ()>) {
    block_on(body).expect("the runtime starts");
}

/// The keyring of a server with these secrets.
pub(super) fn keyring(secrets: &Secrets, cluster: Option<ClusterTlsInfo>) -> SharedKeyring {
    Keyring::new(secrets, "20cd".repeat(8).into(), cluster).into()
}

/// The `message` that makes a forgotten group one that has started.
pub(super) fn group_restore_message(group: u32) -> String {
    let home = config(1);
    let message = GroupMessage::Restore {
        group: ServerGroupId::new(group),
        backup: EncodedConfig::new(home.shared(), Default::default()),
        cluster: ClusterId([8; 16]),
        server: Member::default(),
    };
    let home = home.cluster();
    to_hex(&GroupRequest { home, message }.encode())
}
