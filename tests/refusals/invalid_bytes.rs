//! Invalid bytes, which no client or server of this cluster sends.

use crate::common::{Service, refusal_text};
use std::io::{Read as _, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::time::Instant;
use tenure_core::base::ids::{ClusterId, RequestId};
use tenure_core::wire::client::{ServerMessage, opcodes};
use tenure_core::wire::codes;
use tenure_tests::http::Http;
use tenure_tests::members::PATIENCE;

/// Sends bytes, and waits until the server closes the connection.
fn closed_after(address: SocketAddr, bytes: &[u8]) -> Vec<u8> {
    let mut stream = TcpStream::connect(address).expect("the server listens");
    let timeout = stream.set_read_timeout(Some(PATIENCE));
    timeout.expect("a timeout can be set");
    stream.write_all(bytes).expect("the server reads");
    let mut received = Vec::new();
    match stream.read_to_end(&mut received) {
        Ok(_) => {}
        // The server did not read all bytes.
        Err(error) if error.kind() == std::io::ErrorKind::ConnectionReset => {}
        Err(error) => panic!("the server does not close the connection: {error}"),
    }
    received
}

/// Random bytes, the same in each run.
fn garbage() -> Vec<u8> {
    let mut rng = tenure_core::base::rng::Rng::new(tenure_core::base::ids::Seed::new(5));
    (0..4096)
        .map(|_| u8::try_from(rng.below(256)).expect("it is below 256"))
        .collect()
}

#[test]
fn a_client_of_another_cluster_is_told_so() {
    Service::start(1).assert_unchanged(|service| {
        let mut native = service.native();
        let other = ClusterId([0x5a; 16]);
        assert_ne!(native.cluster(), other);
        let message = native.hello(other, PATIENCE).expect("the server answers");
        refusal_text(&message, codes::WRONG_CLUSTER);
        let own = native.cluster();
        let message = native.hello(own, PATIENCE).expect("the server answers");
        assert!(
            matches!(message, ServerMessage::Hello { .. }),
            "{message:?}"
        );
    });
}

#[test]
fn garbage_ends_a_connection_and_nothing_else() {
    Service::start(1).assert_unchanged(|service| {
        let members = &service.members;
        closed_after(members.peer(1), &garbage());
        // The first bytes of a command stream that is invalid, whatever follows.
        let received = closed_after(members.client(1), &[&[0xbf; 64][..], &garbage()].concat());
        assert!(!received.is_empty(), "it says what is wrong");
        let received = closed_after(members.http(1), &garbage());
        let received = String::from_utf8_lossy(&received).into_owned();
        assert!(
            received.is_empty() || received.contains("400"),
            "{received}"
        );
    });
}

#[test]
fn a_declared_length_of_4_gib_is_refused_before_it_is_believed() {
    Service::start(1).assert_unchanged(|service| {
        let before = memory(service);
        let mut native = service.native();
        let number = opcodes::KEY_VALUES.to_be_bytes();
        let bytes = [&number[..], &u32::MAX.to_be_bytes(), &[0; 64]].concat();
        native.send_raw(&bytes).expect("the server reads");
        let until = Instant::now() + PATIENCE;
        let received = native.receive(until).expect("the server answers");
        let text = refusal_text(&received.message, codes::TOO_LONG);
        assert!(text.contains("4294967295"), "{text}");
        let over = native.receive(until).expect_err("the connection is closed");
        assert_ne!(over.kind(), std::io::ErrorKind::TimedOut, "{over}");

        closed_after(service.members.peer(1), &[0xff; 64]);

        let mut http = Http::connect(service.members.http(1), PATIENCE).expect("it listens");
        let head = "POST /v1/locks/a HTTP/1.1\r\nHost: a\r\nContent-Length: 4294967296\r\n\
                    Content-Type: application/json\r\n\r\n{";
        http.send_raw(head.as_bytes()).expect("the server reads");
        let response = http.receive(until).expect("the server answers");
        assert_eq!(response.status, 413, "{response:?}");
        assert_eq!(response.json()["code"], "too-long");
        let after = memory(service);
        assert!(after < before + (32 << 20), "{before} bytes, then {after}");
    });
}

/// The highest memory use of the server so far.
fn memory(service: &mut Service) -> u64 {
    let id = service.members.process(1).id();
    let status = std::fs::read_to_string(format!("/proc/{id}/status")).expect("it runs");
    let line = status.lines().find_map(|line| line.strip_prefix("VmHWM:"));
    let kib = line.and_then(|rest| rest.split_whitespace().next());
    let kib: u64 = kib.and_then(|word| word.parse().ok()).expect("it has some");
    kib * 1024
}

#[test]
fn an_unknown_command_is_refused_and_the_next_one_served() {
    Service::start(1).assert_unchanged(|service| {
        let mut native = service.native();
        native
            .send_raw(&0x7abc_u16.to_be_bytes())
            .expect("it reads");
        let until = Instant::now() + PATIENCE;
        let received = native.receive(until).expect("the server answers");
        let text = refusal_text(&received.message, codes::INVALID_COMMAND);
        assert!(text.contains("0x7abc"), "{text}");
        native
            .send_raw(&opcodes::PING.to_be_bytes())
            .expect("it reads");
        let received = native.receive(until).expect("the server answers");
        assert_eq!(received.message, ServerMessage::Pong);

        let mut http = Http::connect(service.members.http(1), PATIENCE).expect("it listens");
        for (method, target, status) in [
            ("POST", "/v1/nothing", 404),
            ("PUT", "/v1/locks/a", 405),
            ("POST", "/v1/locks/a?banana=1", 400),
        ] {
            let response = http
                .request(method, target, &[], PATIENCE)
                .expect("it answers");
            assert_eq!(response.status, status, "{response:?}");
            assert!(response.json()["detail"].is_string(), "{response:?}");
        }
    });
}

#[test]
fn half_a_request_does_nothing() {
    Service::start(1).assert_unchanged(|service| {
        // The name of a lock, and half of the command that takes it.
        let mut native = service.native();
        let id = RequestId::new(1);
        let request = tenure_tests::native::acquire(
            "half",
            tenure_core::protocol::command::Mode::Exclusive,
            tenure_core::protocol::command::Lifetime::Static,
            std::time::Duration::ZERO,
            "",
        );
        let mut whole = bytes::BytesMut::new();
        let client = tenure_core::protocol::command::RetryIdentity::None;
        tenure_core::wire::client::ClientConnection::default().write_request(id, &client, &request, &mut whole);
        native.send_raw(&whole[..whole.len() - 1]).expect("it reads");
        native.finish().expect("the connection stands");
        let over = native.receive(Instant::now() + PATIENCE);
        assert!(over.is_err(), "{over:?}");

        let address = service.members.http(1);
        let json = "Content-Type: application/json\r\n";
        for (length, body) in [(100, "{\"ttl\":\"60s\""), (12, "{\"ttl\":\"60s\"")] {
            let mut http = Http::connect(address, PATIENCE).expect("it listens");
            let text = format!(
                "POST /v1/locks/half HTTP/1.1\r\nHost: a\r\n{json}Content-Length: {length}\r\n\r\n{body}"
            );
            http.send_raw(text.as_bytes()).expect("it reads");
            http.finish().expect("the connection stands");
            if let Ok(response) = http.receive(Instant::now() + PATIENCE) {
                assert_eq!(response.status, 400, "{response:?}");
            }
        }
    });
}
