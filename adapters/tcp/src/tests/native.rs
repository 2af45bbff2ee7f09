//! Clients of a server whose node answers according to a script.

use super::{NoLog, exchange, listen, test};
use crate::native_server;
use bytes::BytesMut;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tenure_core::base::ids::{ClusterId, NodeId, RequestId, Slot};
use tenure_core::base::time::HostTime;
use tenure_core::config::{Config, KeyHash, Member, Principal, Unauthenticated};
use tenure_core::node::Secrets;
use tenure_core::node::input::{ClientRequest, Input, Query};
use tenure_core::node::output::{
    CurrentUser, Failure, LogPoint, Output, QueryResult, Reply, ServerList,
};
use tenure_core::protocol::command::RetryIdentity;
use tenure_core::protocol::key::Key;
use tenure_core::replica::message::Message;
use tenure_core::wire::client::{ClientConnection, Response, ServerMessage, opcodes};
use tenure_core::wire::codes;
use tenure_host::{
    Host, HostOptions, Metrics, NodeInterface, NodeSender, Peers, SyncMode, config_channel,
};
use tenure_rt::connection_limit::ConnectionLimit;
use tenure_rt::net::{Dialer, Listener, OnLoopback, Stream};
use tenure_rt::tls::{Authorities, Connector, LocalCertificate, OperatorCerts, Port, TlsAcceptor};
use tenure_rt::{clock, spawn};

/// The only API key that the script accepts.
const API_KEY: &str = "tnr_good";

/// A node that answers only `Servers` and `Me`.
#[derive(Clone, Default)]
struct Script {
    /// The requests whose callers have gone.
    gone: Arc<Mutex<Vec<u64>>>,
    /// The number of other requests in each round.
    rounds: Arc<Mutex<Vec<usize>>>,
    in_round: usize,
}

impl NodeInterface for Script {
    fn step(&mut self, _: HostTime, input: Input, out: &mut Vec<Output>) {
        match input {
            Input::Request { tag, request } if request.body == ClientRequest::Servers => {
                let reply = Reply::Read(
                    LogPoint {
                        slot: Slot::new(7),
                        ..LogPoint::default()
                    },
                    QueryResult::Servers(ServerList {
                        nodes: vec![NodeId::new(1)],
                        leader: Some(NodeId::new(1)),
                        digest: 8,
                    }),
                );
                out.push(Output::Reply { tag, reply });
            }
            Input::Request { tag, request } if request.body == ClientRequest::Me => {
                let reply = match request.principal {
                    Principal::Key(hash) if hash != KeyHash::of(API_KEY) => {
                        Reply::Failed(Failure::Unauthenticated(Unauthenticated::UnknownKey))
                    }
                    _ => Reply::Read(
                        LogPoint {
                            slot: Slot::new(7),
                            ..LogPoint::default()
                        },
                        QueryResult::Me(CurrentUser {
                            user: "ci".into(),
                            rights: Vec::new(),
                        }),
                    ),
                };
                out.push(Output::Reply { tag, reply });
            }
            Input::Gone { tag, .. } => {
                let mut gone = self.gone.lock().expect("no test panics in it");
                gone.push(tag.request);
            }
            Input::Request { .. } => self.in_round += 1,
            Input::Flush => tenure_rt::lock(&self.rounds).push(std::mem::take(&mut self.in_round)),
            _ => {}
        }
    }

    fn wake_at(&self) -> Option<HostTime> {
        None
    }
}

struct NoPeers;

impl Peers for NoPeers {
    fn send(&mut self, _: NodeId, _: &Message) {}
    fn flush(&mut self) {}
}

struct Server {
    address: String,
    node: Script,
}

async fn start() -> Server {
    let (listener, address) = listen().await;
    serve(listener, address, Duration::from_secs(10)).await
}

/// A server whose clients must authenticate within `timeout`.
async fn serve(listener: Listener, address: String, timeout: Duration) -> Server {
    let me = NodeId::new(1);
    let member = Member {
        node: me,
        peer: String::new(),
        client: address.clone(),
        ..Member::default()
    };
    let config = Config::new(ClusterId([1; 16]), me, vec![member]).expect("it is right");
    let node = Script::default();
    let (sender, inbox) = NodeSender::new();
    let sync = SyncMode::Inline;
    let host = Host::new(
        node.clone(),
        NoLog,
        NoPeers,
        inbox,
        HostOptions {
            me,
            sync,
            metrics: Metrics::default(),
        },
    );
    drop(spawn(host.run()));
    drop(spawn(native_server::serve_with_auth_timeout(
        listener,
        config_channel(config).1,
        sender,
        ConnectionLimit::for_one_protocol(8),
        Dialer::PLAIN,
        timeout,
    )));
    Server { address, node }
}

struct Connection {
    stream: Stream,
    caller: ClientConnection,
    input: BytesMut,
}

impl Connection {
    async fn new(server: &Server) -> Self {
        Self::with_dialer(&Dialer::PLAIN, server).await
    }

    async fn with_dialer(dialer: &Dialer, server: &Server) -> Self {
        let address: SocketAddr = server.address.parse().expect("it is an address");
        let stream = dialer.connect(address).await.expect("it listens");
        let mut this = Self {
            stream,
            caller: ClientConnection::default(),
            input: BytesMut::new(),
        };
        let hello = this.receive().await;
        assert!(
            matches!(hello.message, ServerMessage::Hello { .. }),
            "{hello:?}"
        );
        this
    }

    async fn send(&mut self, requests: &[(u128, ClientRequest)]) {
        let mut out = BytesMut::new();
        for (id, request) in requests {
            let id = RequestId::new(*id);
            self.caller
                .write_request(id, &RetryIdentity::None, request, &mut out);
        }
        self.stream.write_all(&mut out).await.expect("it reads");
    }

    async fn authenticate(&mut self, api_key: &str) {
        let mut out = BytesMut::new();
        self.caller
            .authenticate(RequestId::new(7), api_key, &mut out);
        self.stream.write_all(&mut out).await.expect("it reads");
    }

    /// Waits until the server closes the connection.
    async fn wait_for_close(mut self) {
        let closed = async { while matches!(self.stream.read(&mut self.input).await, Ok(1..)) {} };
        let limit = Duration::from_secs(20);
        assert!(
            clock::timeout(limit, closed).await.is_some(),
            "the server keeps the connection"
        );
    }

    async fn receive(&mut self) -> Response {
        let received = async {
            loop {
                let received = self
                    .caller
                    .read_response(&mut self.input)
                    .expect("it is an answer");
                if let Some(received) = received {
                    return received;
                }
                let read = self.stream.read(&mut self.input).await;
                assert!(read.expect("the connection stands") > 0, "it is closed");
            }
        };
        let limit = Duration::from_secs(20);
        clock::timeout(limit, received).await.expect("it answers")
    }
}

/// A query that the script never answers.
fn unanswered() -> ClientRequest {
    let key = Key::from_path("a").expect("it is a name");
    ClientRequest::Read(Query::Inspect { key })
}

#[test]
fn requests_are_answered_each_under_its_own_name() {
    test(async {
        let server = start().await;
        let mut connection = Connection::new(&server).await;
        let requests: Vec<(u128, ClientRequest)> =
            (1..=500).map(|id| (id, ClientRequest::Servers)).collect();
        connection.send(&requests).await;
        for (id, _) in requests {
            let received = connection.receive().await;
            assert_eq!(received.id, RequestId::new(id));
            assert!(
                matches!(received.message, ServerMessage::Servers { .. }),
                "{received:?}"
            );
        }
    });
}

#[test]
fn the_node_hears_that_a_client_went_away() {
    test(async {
        let server = start().await;
        let mut connection = Connection::new(&server).await;
        connection
            .send(&[(1, unanswered()), (2, ClientRequest::Servers)])
            .await;
        assert_eq!(connection.receive().await.id, RequestId::new(2));
        drop(connection);
        let gone = || {
            server
                .node
                .gone
                .lock()
                .expect("no test panics in it")
                .clone()
        };
        let limit = Duration::from_secs(20);
        let seen = clock::timeout(limit, async {
            while gone().is_empty() {
                clock::sleep(Duration::from_millis(1)).await;
            }
        });
        assert!(seen.await.is_some(), "the node was not told");
        assert_eq!(gone().len(), 1, "the answered one is not gone");
    });
}

#[test]
fn a_declared_length_of_4_gib_is_answered_and_closed() {
    test(async {
        let server = start().await;
        let mut connection = Connection::new(&server).await;
        // A string with a length of four bytes.
        let mut bytes = opcodes::KEY_VALUES.to_be_bytes().to_vec();
        bytes.extend([0xff; 4]);
        let mut received = exchange(&server.address, &bytes).await;
        let mut caller = ClientConnection::default();
        let hello = caller
            .read_response(&mut received)
            .expect("it is an answer");
        assert!(matches!(
            hello.expect("it came").message,
            ServerMessage::Hello { .. }
        ));
        let message = caller
            .read_response(&mut received)
            .expect("it is an answer");
        let ServerMessage::Rejected(rejection) = message.expect("it came").message else {
            panic!("it took a string of 4 GiB");
        };
        assert_eq!(rejection.code, codes::TOO_LONG.number);
        // Other clients are still served.
        connection.send(&[(5, ClientRequest::Servers)]).await;
        assert_eq!(connection.receive().await.id, RequestId::new(5));
    });
}

fn authority(byte: u8) -> Authorities {
    Authorities::from_secrets(&Secrets::new([byte; 32])).expect("the key is good")
}

/// A server with TLS that accepts the certificates of `company`.
async fn secure(
    ours: &Authorities,
    company: &Authorities,
    timeout: Duration,
) -> (Server, OperatorCerts) {
    let certs = OperatorCerts::default();
    let trusted = certs.trust_client_cas(company.pem().as_bytes(), b"");
    trusted.expect("it is an authority");
    let me = LocalCertificate::for_server(ours, Vec::new()).expect("the key is good");
    let (listener, address) = listen().await;
    let tls = TlsAcceptor::new(&me, &certs, Port::Clients);
    let listener = listener.with_tls(Some(tls));
    (serve(listener, address, timeout).await, certs)
}

/// Connects to a server of `ours` with a certificate of `owner`, or without one.
async fn connect(server: &Server, ours: &Authorities, owner: Option<&Authorities>) -> Connection {
    let owner = owner.map(|of| LocalCertificate::for_root(of).expect("the key is good"));
    let connector = Connector::new(ours.signing_id(), owner.as_ref());
    Connection::with_dialer(&Dialer::with(connector, OnLoopback::Tls), server).await
}

/// A client loses its place soon unless it authenticates, whatever it sends.
#[test]
fn a_client_that_does_not_authenticate_loses_its_connection_slot() {
    test(async {
        let (ours, company) = (authority(1), authority(2));
        let (server, _given) = secure(&ours, &company, Duration::from_millis(100)).await;
        let connect = async |owner| connect(&server, &ours, owner).await;
        let mut operator = connect(Some(&ours)).await;
        let mut owner = connect(Some(&company)).await;
        let (mut user, mut guesser) = (connect(None).await, connect(None).await);
        user.authenticate(API_KEY).await;
        assert!(matches!(
            user.receive().await.message,
            ServerMessage::Authenticated { .. }
        ));
        guesser.authenticate("tnr_bad").await;
        connect(None).await.wait_for_close().await;
        guesser.wait_for_close().await;
        for known in [&mut operator, &mut owner, &mut user] {
            known.send(&[(1, ClientRequest::Servers)]).await;
            assert!(matches!(
                known.receive().await.message,
                ServerMessage::Servers { .. }
            ));
        }
    });
}

#[test]
fn a_server_that_names_no_client_is_a_stranger() {
    test(async {
        let (ours, company) = (authority(1), authority(2));
        let (server, _given) = secure(&ours, &company, Duration::from_millis(100)).await;
        let sender = LocalCertificate::for_server(&ours, Vec::new()).expect("the key is good");
        let connector = Connector::new(ours.signing_id(), Some(&sender));
        let dialer = Dialer::with(connector, OnLoopback::Tls);
        let mut forwarder = Connection::with_dialer(&dialer, &server).await;
        forwarder.send(&[(1, ClientRequest::Servers)]).await;
        forwarder.wait_for_close().await;
    });
}

/// A waiting request of the client could get a lock otherwise, while the client has time to log in.
#[test]
fn a_connection_ends_at_once_with_the_certificate_of_its_client() {
    test(async {
        let (ours, company) = (authority(1), authority(2));
        let (server, certs) = secure(&ours, &company, Duration::from_secs(3600)).await;
        let mut operator = connect(&server, &ours, Some(&ours)).await;
        let mut owner = connect(&server, &ours, Some(&company)).await;
        for known in [&mut operator, &mut owner] {
            known.send(&[(1, ClientRequest::Servers)]).await;
            assert!(matches!(
                known.receive().await.message,
                ServerMessage::Servers { .. }
            ));
        }
        certs.trust_client_cas(b"", b"").expect("it is nothing");
        owner.wait_for_close().await;
        operator.send(&[(2, ClientRequest::Servers)]).await;
        assert!(matches!(
            operator.receive().await.message,
            ServerMessage::Servers { .. }
        ));
    });
}

#[test]
fn a_client_with_a_full_socket_lets_the_node_run() {
    test(async {
        let server = start().await;
        let mut client = Connection::new(&server).await;
        let key = Key::from_text(&format!("{{a=\"{}\"}}", "x".repeat(4_000))).expect("it is a key");
        let inspect = |id| (id, ClientRequest::Read(Query::Inspect { key: key.clone() }));
        let batch = (1..=200)
            .map(inspect)
            .chain([(201, ClientRequest::Servers)]);
        client.send(&batch.collect::<Vec<_>>()).await;
        assert_eq!(client.receive().await.id, RequestId::new(201));
        let rounds = tenure_rt::lock(&server.node.rounds);
        assert_eq!(rounds.iter().sum::<usize>(), 200);
        // A read has about eight of them.
        assert!(rounds.iter().all(|requests| *requests < 40), "{rounds:?}");
    });
}
