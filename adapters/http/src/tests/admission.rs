//! What each operation checks before it reads a body.

use super::http2::serve_one;
use super::openapi::world_of_examples;
use super::sockets::{exchange, read_until, serve_at_free_port};
use super::test_server::{World, test};
use crate::api::routes::OPERATIONS;
use crate::request::authentication::is_public_path;
use crate::response::streamed_body::with_streamed_body;
use crate::serve::connection::IDLE_TIMEOUT;
use crate::transport::body::{Body, Response};
use bytes::BytesMut;
use http::{Method, Request};
use std::time::Duration;
use tenure_rt::clock;
use tenure_rt::net::Stream;
use tenure_rt::sync::mpsc;

pub(super) const INVENTED_KEY: &str = "Authorization: Bearer tnr_invented";

/// Adds an admin, and returns its header once its key has expired.
pub(super) async fn expired_key(world: &World) -> String {
    let added = world.post("/v1/users?user=former&right=admin&ttl=1s").await;
    let key = format!("Authorization: Bearer {}", added.str("api_key"));
    while world
        .request(Method::GET, "/v1/me", &[&key], "")
        .await
        .status
        == 200
    {
        clock::sleep(Duration::from_millis(20)).await;
    }
    key
}

#[test]
fn no_operation_reads_the_body_of_a_client_that_is_no_user() {
    test(async {
        let (world, values) = world_of_examples().await;
        let expired = expired_key(&world).await;
        for operation in OPERATIONS.iter().filter(|it| !is_public_path(it.path)) {
            for key in [INVENTED_KEY, &expired] {
                let (_open, more) = mpsc::channel(1);
                let endless = with_streamed_body(Response::new(Body::empty()), more).into_body();
                let (name, value) = key.split_once(": ").expect("it is a header");
                let request = Request::builder()
                    .method(operation.method)
                    .uri(operation.address(&values))
                    .header(name, value);
                let request = request.body(endless).expect("it is a request");
                let got = world.send(request).await;
                assert_eq!(got.status, 401, "{}: {}", operation.id, got.text);
            }
        }
    });
}

#[test]
fn no_change_ignores_if_none_match() {
    test(async {
        let (world, values) = world_of_examples().await;
        for operation in OPERATIONS.iter().filter(|it| it.method != "GET") {
            let method: Method = operation.method.parse().expect("it is a method");
            let address = operation.address(&values);
            let is_claim = ["acquireLock", "acquireLocks", "takeItem"].contains(&operation.id);
            for condition in ["*", "\"7\""] {
                let header = format!("if-none-match: {condition}");
                let got = world
                    .request(method.clone(), &address, &[&header], "")
                    .await;
                if is_claim && condition == "*" {
                    assert_ne!(got.json()["field"], "If-None-Match", "{}", operation.id);
                } else {
                    got.assert_problem(400, "bad-value", Some("If-None-Match"));
                }
            }
        }
    });
}

#[test]
fn a_request_has_at_most_one_host() {
    test(async {
        let world = World::real().await;
        let address = serve_at_free_port(&world).await;
        let request = "GET /v1/me HTTP/1.1\r\nHost: a\r\nHost: b\r\nConnection: close\r\n\r\n";
        let answer = exchange(address, request).await;
        assert!(answer.starts_with("HTTP/1.1 400 "), "{answer}");
    });
}

#[test]
fn the_weight_zero_selects_no_event_stream() {
    test(async {
        let world = World::real().await;
        for (weight, is_stream) in [("q=0", false), ("Q=0.000", false), ("q=0.1", true)] {
            let accepted = format!("application/json, text/event-stream; {weight}");
            let request = Request::get("/v1/events").header("accept", accepted);
            let request = request.body(Body::empty()).expect("it is a request");
            let answer = world.begin(request).await;
            let kind = &answer.headers()["content-type"];
            assert_eq!(kind == "text/event-stream", is_stream, "{weight}");
        }
    });
}

#[test]
fn a_client_that_sends_a_refused_body_before_it_reads_gets_its_answer() {
    /// More than the buffers of the kernel take.
    const BODY_BYTES: usize = 16 << 20;
    test(async {
        let world = World::real().await;
        for (header, status) in [("Accept: */*", 413), (INVENTED_KEY, 401)] {
            let stream = Stream::connect(serve_one(&world, IDLE_TIMEOUT).await).await;
            let mut stream = stream.expect("it listens");
            let head = format!(
                "POST /v1/locks/a HTTP/1.1\r\nHost: localhost\r\n{header}\r\nContent-Length: {BODY_BYTES}\r\n\r\n"
            );
            let mut request = BytesMut::from(head.as_str());
            request.resize(head.len() + BODY_BYTES, b' ');
            let written = stream.write_all(&mut request).await;
            written.expect("the connection is not reset");
            let answer = read_until(&mut stream, |_| false).await;
            assert!(
                answer.starts_with(&format!("HTTP/1.1 {status} ")),
                "{answer}"
            );
        }
    });
}
