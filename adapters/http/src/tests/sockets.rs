//! Raw bytes over a socket, as curl sends them.

use super::test_server::{World, config, keyring, test};
use crate::{HttpServerConfig, ServeError, require_loopback_address, serve};
use bytes::BytesMut;
use http::Method;
use prometheus::Registry;
use std::net::SocketAddr;
use std::time::Duration;
use tenure_core::node::Secrets;
use tenure_core::node::output::{Failure, Reply};
use tenure_rt::connection_limit::ConnectionLimit;
use tenure_rt::net::{Dialer, Listener, Stream};
use tenure_rt::tls::OperatorCerts;
use tenure_rt::{clock, spawn};

const LOCK: &str = "/v1/locks/deploy/prod";
/// The chunk with an empty line.
pub(super) const FIRST_HEARTBEAT: &str = "\r\n1\r\n\n\r\n";

pub(super) fn served(world: &World) -> HttpServerConfig {
    HttpServerConfig {
        tunnels: None,
        history: None,
        registry: Registry::new(),
        config: world.config.clone(),
        genesis: config(1).shared().encode(),
        sender: world.sender.clone(),
        connection_limit: ConnectionLimit::for_one_protocol(8),
        peer: "127.0.0.1:7602".to_owned(),
        other_hosts: Vec::new(),
        keyring: keyring(&Secrets::new([7; 32]), None),
        dialer: Dialer::PLAIN,
        operator_certs: OperatorCerts::default(),
        issuers: Vec::new(),
        last_backup: crate::LastBackup::default(),
        snapshot_path: Box::new(|id| id.to_string().into()),
        on_readiness: None,
        on_superseded: tenure_rt::sync::oneshot::channel().0,
    }
}

pub(super) async fn serve_at_free_port(world: &World) -> SocketAddr {
    let any = SocketAddr::from(([127, 0, 0, 1], 0));
    let listener = Listener::bind(any).await.expect("a port is free");
    let address = listener.local_addr().expect("it listens");
    drop(spawn(serve(listener, served(world))));
    address
}

pub(super) async fn send_text(stream: &mut Stream, text: &str) {
    let mut bytes = BytesMut::from(text);
    stream.write_all(&mut bytes).await.expect("it is connected");
}

pub(super) async fn read_until(stream: &mut Stream, done: impl Fn(&str) -> bool) -> String {
    let mut received = BytesMut::new();
    let read = clock::timeout(Duration::from_secs(20), async {
        while !done(&String::from_utf8_lossy(&received)) {
            if stream.read(&mut received).await.expect("it is connected") == 0 {
                break;
            }
        }
    });
    let is_in_time = read.await.is_some();
    let text = String::from_utf8(received.to_vec()).expect("answers are UTF-8");
    assert!(is_in_time, "only: {text}");
    text
}

pub(super) async fn exchange(address: SocketAddr, text: &str) -> String {
    let mut stream = Stream::connect(address).await.expect("it listens");
    send_text(&mut stream, text).await;
    read_until(&mut stream, |_| false).await
}

fn refusal_series(reason: &str) -> String {
    format!("tenure_connections_refused_total{{listener=\"http\",why=\"{reason}\"}}")
}

#[test]
fn the_curl_command_takes_a_lock() {
    test(async {
        let world = World::real().await;
        let address = serve_at_free_port(&world).await;
        let answer = exchange(
            address,
            "POST /v1/locks/deploy/prod?ttl=60s HTTP/1.1\r\nHost: 127.0.0.1:7600\r\n\
             User-Agent: curl/7.88.1\r\nAccept: */*\r\nConnection: close\r\n\r\n",
        )
        .await;
        assert!(answer.starts_with("HTTP/1.1 200 OK\r\n"), "{answer}");
        assert!(
            answer.contains("\r\ncontent-type: application/json\r\n"),
            "{answer}"
        );
        assert!(answer.contains("\r\nlock-index: "), "{answer}");
        // The default name of the holder is its address.
        assert!(answer.contains("\"holder\":\"127.0.0.1\"}"), "{answer}");
    });
}

#[test]
fn one_connection_asks_many_times() {
    test(async {
        let world = World::real().await;
        let address = serve_at_free_port(&world).await;
        let mut stream = Stream::connect(address).await.expect("it listens");
        for number in 0..20 {
            let body = format!(r#"{{"holder":"h{number}"}}"#);
            let request = format!(
                "POST /v1/locks/{number} HTTP/1.1\r\nHost: x\r\nContent-Length: {}\r\n\r\n{body}",
                body.len()
            );
            send_text(&mut stream, &request).await;
            let end = format!("\"holder\":\"h{number}\"}}\n");
            let answer = read_until(&mut stream, |text| text.ends_with(&end)).await;
            assert!(answer.starts_with("HTTP/1.1 200 OK\r\n"), "{answer}");
        }
    });
}

/// The client has the lock until it disconnects, or an operator takes it. Then the answer ends.
#[test]
fn a_lock_lives_by_its_connection() {
    test(async {
        let world = World::real().await;
        let address = serve_at_free_port(&world).await;
        let request = "POST /v1/locks/deploy/prod?ttl=connection&holder=ann&wait=5s HTTP/1.1\r\nHost: x\r\n\r\n";
        let mut first = Stream::connect(address).await.expect("it listens");
        send_text(&mut first, request).await;
        let answer = read_until(&mut first, |text| text.contains("\"holder\":\"ann\"}")).await;
        assert!(answer.contains("\"ttl_ms\":10000"), "{answer}");
        world.post(LOCK).await.assert_problem(423, "held", None);

        let mut second = Stream::connect(address).await.expect("it listens");
        send_text(&mut second, request).await;
        drop(first);
        let answer = read_until(&mut second, |text| text.contains("\"holder\":\"ann\"}")).await;
        let fence = answer.split("\"fence\":").nth(1).expect("it has one");
        let fence = fence.split(',').next().expect("it is a number");
        let force = format!("{LOCK}:force-unlock?hard=true&reason=test&fence={fence}");
        assert_eq!(world.post(&force).await.status, 200);
        read_until(&mut second, |text| text.ends_with("0\r\n\r\n")).await;

        let bad = "/v1/locks/deploy/prod?ttl=connection";
        let named = world
            .request(Method::POST, bad, &["Idempotency-Key: x"], "")
            .await;
        named.assert_problem(400, "bad-value", Some("ttl"));
    });
}

/// The client is told while it still has the lock.
#[test]
fn the_holder_of_a_revoked_lock_is_told_to_stop_in_time() {
    test(async {
        let world = World::real().await;
        let address = serve_at_free_port(&world).await;
        let mut stream = Stream::connect(address).await.expect("it listens");
        let request =
            "POST /v1/locks/deploy/prod?ttl=connection&holder=ann HTTP/1.1\r\nHost: x\r\n\r\n";
        send_text(&mut stream, request).await;
        read_until(&mut stream, |text| text.contains("\"holder\":\"ann\"}")).await;
        let lock = world.get(LOCK).await.json();
        let fence = &lock["holders"][0]["fence"];
        let revoke = format!("{LOCK}:revoke?reason=test&fence={fence}");
        assert_eq!(world.post(&revoke).await.status, 200);
        read_until(&mut stream, |text| text.ends_with("0\r\n\r\n")).await;
        let lock = world.get(LOCK).await.json();
        assert_eq!(lock["holders"][0]["holder"], "ann", "{lock}");
    });
}

#[test]
fn a_caller_that_hangs_up_leaves_the_queue() {
    test(async {
        let world = World::real().await;
        let address = serve_at_free_port(&world).await;
        assert_eq!(world.post(LOCK).await.status, 200);
        let mut stream = Stream::connect(address).await.expect("it listens");
        let request = "POST /v1/locks/deploy/prod?wait=60s HTTP/1.1\r\nHost: x\r\n\r\n";
        send_text(&mut stream, request).await;
        world.wait_for_queue(LOCK, 1).await;
        drop(stream);
        world.wait_for_queue(LOCK, 0).await;
    });
}

/// The server accepts eight connections. The next client gets an error, but health checks succeed.
#[test]
fn a_full_server_says_so_and_is_well() {
    test(async {
        let world = World::real().await;
        let address = serve_at_free_port(&world).await;
        let mut inside = Vec::new();
        for _ in 0..8 {
            let mut stream = Stream::connect(address).await.expect("it listens");
            send_text(&mut stream, "GET /healthz HTTP/1.1\r\nHost: x\r\n\r\n").await;
            read_until(&mut stream, |text| text.ends_with("}\n")).await;
            inside.push(stream);
        }
        let lock = format!("POST {LOCK} HTTP/1.1\r\nHost: x\r\n\r\n");
        let answer = exchange(address, &lock).await;
        assert!(answer.starts_with("HTTP/1.1 429 "), "{answer}");
        assert!(answer.contains("\"outcome\":\"not_applied\""), "{answer}");
        assert!(answer.contains("limit of 8 connections"), "{answer}");
        assert!(world.metric(&refusal_series("full")).await == 1.0);
        assert_eq!(world.get(LOCK).await.json()["state"], "free");
        for path in ["/healthz", "/readyz", "/metrics"] {
            let answer =
                exchange(address, &format!("GET {path} HTTP/1.1\r\nHost: x\r\n\r\n")).await;
            assert!(answer.starts_with("HTTP/1.1 200 "), "{answer}");
        }
    });
}

#[test]
fn garbage_and_giants_are_answered_and_closed() {
    test(async {
        let world = World::real().await;
        let address = serve_at_free_port(&world).await;
        let answer = exchange(address, "\x16\x03\x01 hello\r\n\r\n").await;
        assert!(answer.starts_with("HTTP/1.1 400 "), "{answer}");
        assert!(world.metric(&refusal_series("garbage")).await == 1.0);
        let giant = "POST /v1/locks/a HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\
                     Content-Length: 4294967296\r\n\r\n";
        let answer = exchange(address, giant).await;
        assert!(answer.starts_with("HTTP/1.1 413 "), "{answer}");
        assert!(answer.contains("\"code\":\"too-long\""), "{answer}");
        let fields = format!("X: {}\r\n", "x".repeat(1000)).repeat(20);
        let wide = format!("GET /healthz HTTP/1.1\r\nHost: x\r\nConnection: close\r\n{fields}\r\n");
        let answer = exchange(address, &wide).await;
        assert!(answer.starts_with("HTTP/1.1 431 "), "{answer}");
        assert!(answer.contains("\"code\":\"too-long\""), "{answer}");
        // More headers than hyper accepts.
        let many = "X: y\r\n".repeat(150);
        let wide = format!("GET /healthz HTTP/1.1\r\nHost: x\r\n{many}\r\n");
        let answer = exchange(address, &wide).await;
        assert!(answer.starts_with("HTTP/1.1 431 "), "{answer}");
        assert_eq!(world.get("/healthz").await.status, 200);
    });
}

#[test]
fn a_body_that_is_cut_off_changes_nothing() {
    test(async {
        let world = World::real().await;
        let address = serve_at_free_port(&world).await;
        let mut stream = Stream::connect(address).await.expect("it listens");
        let half = "POST /v1/locks/a HTTP/1.1\r\nHost: x\r\nContent-Length: 30\r\n\r\n{\"holder\":";
        send_text(&mut stream, half).await;
        drop(stream);
        assert_eq!(world.get("/v1/locks/a").await.json()["state"], "free");
    });
}

#[test]
fn without_tls_only_loopback_is_served() {
    for address in ["127.0.0.1:7600", "127.8.8.8:1", "[::1]:7600"] {
        let address = address.parse().expect("an address");
        assert!(require_loopback_address(address).is_ok(), "{address}");
    }
    for address in ["0.0.0.0:7600", "10.0.0.1:7600", "[::]:7600"] {
        let address = address.parse().expect("an address");
        let refused = require_loopback_address(address);
        let Err(error @ ServeError::NotLoopback { .. }) = refused else {
            panic!("{address} was taken");
        };
        assert!(error.to_string().contains("only on loopback"), "{error}");
    }
    test(async {
        let world = World::real().await;
        let any = SocketAddr::from(([0, 0, 0, 0], 0));
        let listener = Listener::bind(any).await.expect("a port is free");
        let served = serve(listener, served(&world)).await;
        assert!(matches!(served, Err(ServeError::NotLoopback { .. })));
    });
}

/// The routes of a zone set the length of the answer, and the request ID makes it longer.
#[test]
fn a_failure_in_a_zone_is_told_whole() {
    test(async {
        let failed = vec![Reply::Failed(Failure::NoQuorum)];
        let world = World::scripted(vec![failed]).await;
        let address = serve_at_free_port(&world).await;
        let answer = exchange(
            address,
            "GET /v1/zones/default/locks/a HTTP/1.1\r\nHost: h\r\nConnection: close\r\n\r\n",
        )
        .await;
        let (_, body) = answer.split_once("\r\n\r\n").expect("it has a head");
        let body: serde_json::Value = serde_json::from_str(body).expect("it is whole");
        assert_eq!(body["code"], "no-quorum");
        assert!(body["request"].is_string(), "{body}");
    });
}

#[test]
fn a_refusal_that_leaves_a_body_unread_announces_the_end_of_the_connection() {
    test(async {
        let world = World::real().await;
        let address = serve_at_free_port(&world).await;
        for (path, length, status) in [(LOCK, 70_000, 413), ("/v1/none", 9, 404), (LOCK, 1, 400)] {
            let mut stream = Stream::connect(address).await.expect("it listens");
            let request = format!(
                "POST {path} HTTP/1.1\r\nHost: localhost\r\nContent-Length: {length}\r\n\r\n{{"
            );
            send_text(&mut stream, &request).await;
            let head = read_until(&mut stream, |it| it.contains("\r\n\r\n")).await;
            assert!(head.starts_with(&format!("HTTP/1.1 {status}")), "{head}");
            assert_eq!(head.contains("connection: close"), length > 1, "{head}");
        }
    });
}
