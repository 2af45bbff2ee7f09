//! Invalid requests: each is sent over a socket, gets an error that names the cause, and changes
//! nothing.

use super::http2::serve_one;
use super::sockets::{exchange, serve_at_free_port};
use super::test_server::{World, test};
use crate::request::body_reader::read_body;
use crate::request::field_reader::BODY_BYTES_MAX;
use crate::request::head::RequestHead;
use crate::response::streamed_body::with_streamed_body;
use crate::serve::connection::IDLE_TIMEOUT;
use crate::transport::body::Response;
use crate::transport::connection_info::Source;
use bytes::BytesMut;
use http::Method;
use std::iter::repeat;
use std::time::Duration;
use tenure_rt::clock;
use tenure_rt::net::Stream;
use tenure_rt::sync::mpsc;

const JSON: &str = "application/json";
const FORM: &str = "application/x-www-form-urlencoded";
const LOCK: &str = "POST /v1/locks/victim";

/// The request, the type of its body, the body, and the expected status, code and field.
type Case = (
    &'static str,
    &'static str,
    &'static str,
    u16,
    &'static str,
    &'static str,
);

const CASES: &[Case] = &[
    // Malformed JSON.
    (LOCK, JSON, r#"{"holder":"#, 400, "bad-value", "body"),
    (LOCK, JSON, r#"{"holder":"a",,}"#, 400, "bad-value", "body"),
    (
        LOCK,
        JSON,
        "{\"holder\":\"\u{1}\"}",
        400,
        "bad-value",
        "body",
    ),
    // Wrong types.
    (LOCK, JSON, r#"{"ttl":{"s":5}}"#, 400, "bad-value", "ttl"),
    (LOCK, JSON, r#"{"async":2}"#, 400, "bad-value", "async"),
    (LOCK, JSON, r#"{"holder":[]}"#, 400, "bad-value", "holder"),
    (
        LOCK,
        JSON,
        r#"{"priority":-1}"#,
        400,
        "bad-value",
        "priority",
    ),
    // Unknown fields.
    (
        LOCK,
        JSON,
        r#"{"hodler":"a"}"#,
        400,
        "unknown-field",
        "hodler",
    ),
    (LOCK, FORM, "hodler=a", 400, "unknown-field", "hodler"),
    (
        "POST /v1/locks/victim?hodler=a",
        FORM,
        "",
        400,
        "unknown-field",
        "hodler",
    ),
    // Invalid escapes.
    (
        "POST /v1/locks/victim%zz",
        FORM,
        "",
        400,
        "bad-value",
        "path",
    ),
    (
        "POST /v1/locks/victim%4",
        FORM,
        "",
        400,
        "bad-value",
        "path",
    ),
    (
        "POST /v1/locks/victim%ff",
        FORM,
        "",
        400,
        "bad-value",
        "path",
    ),
    (
        "POST /v1/locks/victim?holder=%zz",
        FORM,
        "",
        400,
        "bad-value",
        "query",
    ),
    (LOCK, FORM, "holder=100%", 400, "bad-value", "body"),
    (
        "PUT /v1/zones/%zz?locks=1",
        FORM,
        "",
        400,
        "bad-value",
        "path",
    ),
    // An unsupported type of body.
    (
        LOCK,
        "text/plain",
        "holder=a",
        415,
        "unsupported-media-type",
        "Content-Type",
    ),
    (
        LOCK,
        "application/xml",
        "<holder/>",
        415,
        "unsupported-media-type",
        "Content-Type",
    ),
    // The address contradicts the body.
    (
        "POST /v1/locks/victim?ttl=1m",
        FORM,
        "ttl=2m",
        400,
        "bad-value",
        "ttl",
    ),
    (
        "POST /v1/locks/victim?holder=a",
        JSON,
        r#"{"holder":"b"}"#,
        400,
        "bad-value",
        "holder",
    ),
    // Zones that do not exist.
    (
        "POST /v1/zones/unknown/locks/victim",
        FORM,
        "",
        404,
        "unknown-zone",
        "zone",
    ),
    (
        "POST /v1/zones/../locks/victim",
        FORM,
        "",
        404,
        "unknown-zone",
        "zone",
    ),
    // Paths with `..`, although there are no folders.
    (
        "POST /v1/locks/a/../victim",
        FORM,
        "",
        400,
        "bad-value",
        "path",
    ),
    (
        "POST /v1/locks/./victim",
        FORM,
        "",
        400,
        "bad-value",
        "path",
    ),
    (
        "POST /v1/locks/%2e%2E/%2e%2E/etc/passwd",
        FORM,
        "",
        400,
        "bad-value",
        "path",
    ),
    // A condition that would have no effect.
    (
        "POST /v1/locks/victim:resize?capacity=5",
        "x\r\nIf-Match: \"17\"",
        "",
        400,
        "bad-value",
        "If-Match",
    ),
    (
        "POST /v1/cluster:transfer-leader",
        "x\r\nIf-Match: \"17\"",
        "",
        400,
        "bad-value",
        "If-Match",
    ),
    (
        "POST /v1/members:join?peer=a&secret=b",
        "x\r\nIf-Match: \"17\"",
        "",
        400,
        "bad-value",
        "If-Match",
    ),
];

fn request(line: &str, kind: &str, body: &str) -> String {
    let len = body.len();
    let head = format!("{line} HTTP/1.1\r\nHost: x\r\nConnection: close\r\nContent-Type: {kind}");
    format!("{head}\r\nContent-Length: {len}\r\n\r\n{body}")
}

/// The digest after the server has written its first entries, which come before any command of a
/// client.
async fn digest_at_rest(world: &World) -> String {
    let no_ticket = world
        .request(Method::DELETE, "/v1/tickets/1", &[], "")
        .await;
    assert_eq!(no_ticket.status, 404);
    world.get("/v1/cluster").await.str("digest")
}

#[test]
fn what_is_wrong_is_named_and_changes_nothing() {
    test(async {
        let world = World::real().await;
        let address = serve_at_free_port(&world).await;
        let before = digest_at_rest(&world).await;
        for (line, kind, body, status, code, field) in CASES {
            let answer = exchange(address, &request(line, kind, body)).await;
            let begin = format!("HTTP/1.1 {status} ");
            assert!(answer.starts_with(&begin), "{line} {body}: {answer}");
            let named = [
                format!(r#""code":"{code}""#),
                format!(r#""field":"{field}""#),
            ];
            assert!(
                named.iter().all(|named| answer.contains(named)),
                "{line} {body}: {answer}"
            );
        }
        let huge = "x".repeat((64 << 10) + 1);
        let answer = exchange(address, &request(LOCK, FORM, &huge)).await;
        assert!(answer.contains(r#""field":"body""#), "{answer}");
        assert_eq!(world.get("/v1/cluster").await.str("digest"), before);
    });
}

/// Hyper closes the connection, because the text after such a head could be taken for another
/// request.
#[test]
fn heads_that_may_be_read_in_two_ways_are_not_read() {
    test(async {
        let world = World::real().await;
        let address = serve_at_free_port(&world).await;
        let before = digest_at_rest(&world).await;
        for fields in [
            "Content-Length: 3\r\nContent-Length: 4",
            "Content-Length: +3",
            "Idempotency-Key: a\u{0}b",
            "Idempotency-Key: a\rInjected: yes",
            "Idempotency-Key : a",
            " folded: yes",
        ] {
            let text = format!("{LOCK} HTTP/1.1\r\nHost: x\r\n{fields}\r\n\r\nabc");
            let answer = exchange(address, &text).await;
            assert!(answer.starts_with("HTTP/1.1 400 "), "{fields:?}: {answer}");
        }
        assert_eq!(world.get("/v1/cluster").await.str("digest"), before);
    });
}

/// A name may be any text, and appears only in the document.
#[test]
fn no_text_of_a_caller_becomes_a_header() {
    test(async {
        let world = World::real().await;
        let address = serve_at_free_port(&world).await;
        let line = "POST /v1/locks/a%0d%0ainjected%3A%20yes?holder=b%0d%0ainjected:%20yes";
        let answer = exchange(address, &request(line, FORM, "")).await;
        assert!(answer.starts_with("HTTP/1.1 200 "), "{answer}");
        let lines = answer.lines().filter(|line| line.starts_with("injected"));
        assert_eq!(lines.count(), 0, "{answer}");
    });
}

/// A head that arrives slowly and never ends keeps its connection no longer than an idle client
/// does.
#[test]
fn a_client_that_never_ends_its_request_head_is_disconnected() {
    test(async {
        let world = World::real().await;
        let address = serve_one(&world, Duration::from_millis(50)).await;
        let drops = async {
            let mut stream = Stream::connect(address).await.expect("it listens");
            let drops = format!("{LOCK} HTTP/1.1\r\n")
                .into_bytes()
                .into_iter()
                .chain(repeat(b'x'));
            for drop in drops {
                let mut received = BytesMut::new();
                let mut bytes = BytesMut::from(&[drop][..]);
                let pause = Duration::from_millis(5);
                let write = async { stream.write_all(&mut bytes).await };
                if write.await.is_err()
                    || clock::timeout(pause, stream.read(&mut received))
                        .await
                        .is_some()
                {
                    return;
                }
            }
        };
        assert!(clock::timeout(IDLE_TIMEOUT / 3, drops).await.is_some());
    });
}

/// The same applies to a body.
#[test]
fn a_body_that_never_ends_is_not_waited_for() {
    test(async {
        let (_open, more) = mpsc::channel(1);
        let endless = with_streamed_body(Response::new("holder=".into()), more).into_body();
        let (parts, ()) = http::Request::new(()).into_parts();
        let head = RequestHead::new(parts, Source::default(), Default::default());
        let read = read_body(&head, endless, BODY_BYTES_MAX, Duration::from_millis(20)).await;
        assert!(read.is_err());
    });
}

/// The page can do harm without reading the answer.
#[test]
fn a_page_of_another_site_changes_nothing() {
    test(async {
        let world = World::real().await;
        let by = async |site| {
            let site = format!("Sec-Fetch-Site: {site}");
            let address = "/v1/locks/deploy/prod";
            let got = world.request(Method::POST, address, &[&site], "").await;
            (got.status.as_u16(), got.json()["field"].clone())
        };
        assert_eq!(by("cross-site").await, (400, "Sec-Fetch-Site".into()));
        assert_eq!(by("same-site").await.0, 400);
        assert_eq!(by("same-origin").await.0, 200);
        assert_eq!(by("none").await.0, 423, "a typed address is no page");
    });
}

/// A website can point its own host name to this machine (DNS rebinding). Its page is then of the
/// same site as the server, and browsers omit `Sec-Fetch-Site`.
#[test]
fn a_page_whose_name_leads_here_neither_reads_nor_changes() {
    test(async {
        let world = World::real().await;
        let send = async |headers: &[&str]| {
            let mut refused = Vec::new();
            for method in [Method::GET, Method::POST] {
                let got = world
                    .request(method, "/v1/zones/default/locks/a", headers, "")
                    .await;
                refused.push(got.json()["field"].as_str().map(str::to_owned));
            }
            assert_eq!(refused[0], refused[1], "{headers:?}");
            refused.swap_remove(0).unwrap_or_default()
        };
        let page = "Accept-Language: en";
        let website = "Origin: http://website.example:7600";
        assert_eq!(send(&["Host: website.example:7600", page]).await, "Host");
        assert_eq!(send(&["Host: website.example:7600", website]).await, "Host");
        // Browsers accept this host name. A name for this machine may also have no dot.
        assert_eq!(send(&["Host: a`b.example:7600", website]).await, "Host");
        assert_eq!(send(&["Host: localhost4:7600", website]).await, "Host");
        assert_eq!(send(&["Host: 127.0.0.1:7600", website]).await, "Origin");
        assert_eq!(
            send(&["Host: localhost:7600", "Origin: null"]).await,
            "Origin"
        );
        for host in [
            "127.0.0.1:7600",
            "[::1]:7600",
            "localhost:7600",
            "127.0.0.1",
        ] {
            let (origin, host) = (format!("Origin: http://{host}"), format!("Host: {host}"));
            assert_eq!(send(&[&host, &origin, page]).await, "", "{host}");
        }
        // A browser without `Sec-Fetch-Site` behind nginx, with the configuration in the manual.
        let public = "Origin: https://locks.example";
        assert_eq!(send(&["Host: tenure", public, page]).await, "");
        // A proxy with TLS that passes on the host name.
        let site = "Sec-Fetch-Site: same-origin";
        assert_eq!(send(&["Host: locks.example", public, page, site]).await, "");
        // Clients that are not browsers: curl, and the `fetch` of Node.js.
        assert_eq!(send(&["Host: locks.example"]).await, "");
        let node = ["Host: locks.example", page, "Sec-Fetch-Mode: cors"];
        assert_eq!(send(&node).await, "");
    });
}
