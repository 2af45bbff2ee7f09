//! Tests with mock servers.

use super::*;
use bytes::BytesMut;
use std::net::{Ipv4Addr, SocketAddr};
use tenure_rt::net::{Listener, Stream};
use tenure_rt::{block_on, spawn};

#[derive(Clone, Copy)]
enum MockBehavior {
    /// Answers with this status and document.
    Responds(u16, &'static str),
    /// Reads the request and closes the connection.
    HangsUp,
    /// Accepts the connection and never answers, like a stopped process.
    Hangs,
}

const NO_QUORUM: MockBehavior =
    MockBehavior::Responds(503, r#"{"code":"no-quorum","detail":"no quorum serves"}"#);

/// Starts a mock server that treats its requests in this order, and all further ones like the last.
async fn server(does: &'static [MockBehavior]) -> String {
    let any = SocketAddr::from((Ipv4Addr::LOCALHOST, 0));
    let listener = Listener::bind(any).await.expect("a port is free");
    let address = listener.local_addr().expect("it listens").to_string();
    drop(spawn(async move {
        let last = does.last().into_iter().cycle();
        let mut hanging = Vec::new();
        for does in does.iter().chain(last) {
            let (incoming, _) = listener.accept().await;
            let caller = incoming.handshake().await.expect("there is nothing to do");
            if let MockBehavior::Hangs = does {
                hanging.push(caller);
            } else {
                answer(caller, *does).await;
            }
        }
    }));
    address
}

async fn answer(mut caller: Stream, does: MockBehavior) {
    let read = caller.read(&mut BytesMut::new()).await;
    assert!(read.is_ok_and(|read| read > 0), "it asks something");
    if let MockBehavior::Responds(status, document) = does {
        let text = format!("HTTP/1.1 {status} OK\r\n\r\n{document}");
        let written = caller.write_all(&mut BytesMut::from(text.as_bytes())).await;
        written.expect("it listens");
    }
}

async fn send_request(servers: Vec<String>, timeout: Duration) -> Result<Value, Error> {
    let service = Http::new(servers).expect("there are servers");
    let mut request = build_request("POST", "/v1/locks/a", &[]);
    request.idempotency_key = Some("k");
    service.send_with_failover(request, timeout).await
}

fn outcome(does: &'static [MockBehavior]) -> Outcome {
    let timeout = Duration::from_millis(300);
    let result = block_on(async { send_request(vec![server(does).await], timeout).await });
    match result.expect("the runtime starts") {
        Err(Error::Unavailable { outcome, .. }) => outcome,
        other => panic!("{other:?}"),
    }
}

#[test]
fn what_no_server_began_was_not_done() {
    assert_eq!(outcome(&[NO_QUORUM]), Outcome::NotApplied);
}

#[test]
fn what_may_have_been_done_stays_so() {
    const UNKNOWN: MockBehavior = MockBehavior::Responds(503, r#"{"code":"outcome-unknown"}"#);
    const WAITS: MockBehavior = MockBehavior::Responds(202, "{}");
    assert_eq!(
        outcome(&[MockBehavior::HangsUp, NO_QUORUM]),
        Outcome::Unknown
    );
    assert_eq!(outcome(&[UNKNOWN, NO_QUORUM]), Outcome::Unknown);
    assert_eq!(outcome(&[WAITS, NO_QUORUM]), Outcome::Unknown);
    assert_eq!(outcome(&[NO_QUORUM, MockBehavior::Hangs]), Outcome::Unknown);
}

#[test]
fn a_server_that_hangs_is_left_for_another_one() {
    let result = block_on(async {
        let servers = vec![
            server(&[MockBehavior::Hangs]).await,
            server(&[MockBehavior::Responds(200, "{}")]).await,
        ];
        send_request(servers, TIMEOUT).await
    });
    assert!(result.expect("the runtime starts").is_ok());
}

/// Such a server has a quorum, but too few members for new locks. It goes on with waiting claims.
#[test]
fn a_claim_stays_where_it_waits_while_nothing_new_is_taken() {
    const NOT_READY: MockBehavior = MockBehavior::Responds(503, r#"{"code":"not-ready"}"#);
    let result = block_on(async {
        let servers = vec![
            server(&[MockBehavior::Hangs, NOT_READY]).await,
            server(&[MockBehavior::Responds(200, "{}")]).await,
        ];
        send_request(servers, READY_CHECK_AFTER * 3 / 2).await
    });
    let result = result.expect("the runtime starts");
    assert!(
        matches!(result, Err(Error::Unavailable { .. })),
        "{result:?}"
    );
}
