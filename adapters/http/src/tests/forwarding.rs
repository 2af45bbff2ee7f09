//! Requests for a zone of another group, at the server that forwards them.

use super::admission::{INVENTED_KEY, expired_key};
use super::openapi::{prepare_group, world_of_examples};
use super::test_server::{TestResponse, World, test};
use super::users::add;
use crate::api::operation::ApiOperation;
use crate::api::routes::OPERATIONS;
use crate::request::path::is_zone_scoped;
use crate::response::streamed_body::with_streamed_body;
use crate::serve::connection::connection_builder;
use crate::transport::body::{Body, Response};
use crate::transport::connection_info::Source;
use crate::transport::upstream::Upstreams;
use bytes::{Bytes, BytesMut};
use http::{Method, Request};
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use std::collections::BTreeMap;
use std::convert::Infallible;
use std::net::SocketAddr;
use tenure_core::base::limits::REQUEST_TIMEOUT;
use tenure_rt::net::Listener;
use tenure_rt::spawn;
use tenure_rt::sync::mpsc;

/// Adds the zone `shop` to the group `perth`, which can't be reached.
async fn add_zone_of_other_group(world: &World) {
    prepare_group(world, "setGroupAddress").await;
    let added = world
        .request(Method::PUT, "/v1/zones/shop?group=perth", &[], "")
        .await;
    assert_eq!(added.status, 200, "{}", added.text);
}

/// Adds the zone `shop`, and returns the port of its owner.
async fn add_zone_with_listener(world: &World) -> Listener {
    add_zone_of_other_group(world).await;
    let listener = Listener::bind(SocketAddr::from(([127, 0, 0, 1], 0))).await;
    let listener = listener.expect("a port is free");
    let address = listener.local_addr().expect("it listens");
    let set = format!("/v1/groups/perth?http={address}");
    let set = world.request(Method::PATCH, &set, &[], "").await;
    assert_eq!(set.status, 200, "{}", set.text);
    listener
}

/// Adds the zone `shop`, whose owner answers each request with a stream that begins with `first`. The
/// test gets the sender of each.
pub(super) async fn add_zone_with_streams(
    world: &World,
    first: &'static str,
) -> mpsc::UnboundedReceiver<mpsc::Sender<Bytes>> {
    let listener = add_zone_with_listener(world).await;
    let (streams, opened) = mpsc::unbounded_channel();
    let service = service_fn(move |_| {
        let (lines, more) = mpsc::channel(1);
        drop(streams.send(lines));
        let answer = with_streamed_body(Response::new(first.into()), more);
        std::future::ready(Ok::<_, Infallible>(answer))
    });
    drop(spawn(async move {
        loop {
            let stream = listener.accept().await.0.handshake().await;
            let stream = TokioIo::new(stream.expect("there is nothing to do"));
            let service = service.clone();
            drop(spawn(async {
                let builder = connection_builder().http2_only();
                drop(builder.serve_connection(stream, service).await);
            }));
        }
    }));
    opened
}

/// Sends the example of an operation.
async fn send_example(
    world: &World,
    operation: &ApiOperation,
    address: &str,
    values: &BTreeMap<&str, String>,
    key: &str,
) -> TestResponse {
    let required = operation.accepted_headers();
    let required = required.filter(|name| operation.required.contains(name));
    let required = Vec::from_iter(required.map(|name| format!("{name}: {}", values[name])));
    let headers = Vec::from_iter(required.iter().map(String::as_str).chain([key]));
    let body = serde_json::Value::Object(operation.example_body()).to_string();
    let body = if operation.has_body() { &body } else { "" };
    let method = operation.method.parse().expect("it is a method");
    world.request(method, address, &headers, body).await
}

#[test]
fn no_operation_tells_a_stranger_that_a_zone_of_another_group_exists() {
    test(async {
        let (world, values) = world_of_examples().await;
        let narrow = add(&world, "narrow", "lock *").await;
        let expired = expired_key(&world).await;
        add_zone_of_other_group(&world).await;
        let forwarded = world.get("/v1/zones/shop/locks").await;
        assert!(forwarded.text.contains("group perth"), "{}", forwarded.text);
        for operation in OPERATIONS.iter().filter(|it| is_zone_scoped(it.path)) {
            for key in [INVENTED_KEY, &expired, &narrow] {
                for query in ["", "?explain=true", "?stale=true", "?unknown=1"] {
                    let see = async |zone| {
                        let address = operation.address(&values) + query;
                        let address = address.replacen("/v1/", &format!("/v1/zones/{zone}/"), 1);
                        let got = send_example(&world, operation, &address, &values, key).await;
                        let headers = Vec::from_iter(got.headers.keys().cloned());
                        // Only the age of an expired key has digits that may differ.
                        let text = got.text.split("key expired").next().unwrap_or_default();
                        (got.status, headers, text.replace(zone, "ZONE"))
                    };
                    let id = operation.id;
                    assert_eq!(see("shop").await, see("none").await, "{id}{query} {key}");
                }
            }
        }
    });
}

#[test]
fn the_list_of_all_zones_asks_only_for_those_that_its_user_may_read() {
    test(async {
        let world = World::real().await;
        let narrow = add(&world, "narrow", "read *").await;
        add_zone_of_other_group(&world).await;
        let list = world
            .request(Method::GET, "/v1/all-zones/locks", &[&narrow], "")
            .await;
        assert_eq!(list.status, 200, "{}", list.text);
        let metrics = world.get("/metrics").await.text;
        let is_counted = |line: &&str| line.contains("forbidden") && !line.ends_with(" 0");
        assert_eq!(metrics.lines().find(is_counted), None);
        assert_eq!(world.get("/v1/all-zones/locks").await.status, 503);
    });
}

#[test]
fn the_owner_counts_the_age_of_a_forwarded_change() {
    test(async {
        let world = World::real().await;
        let too_old = REQUEST_TIMEOUT.as_millis().to_string();
        for (age, status) in [("0", 200), (&too_old, 503), ("soon", 400)] {
            let age = format!("tenure-forwarded-age: {age}");
            let headers = ["tenure-forwarded-for: 127.0.0.1 local", &age];
            let pushed = world.request(Method::POST, "/v1/queues/q/items", &headers, "");
            assert_eq!(pushed.await.status, status, "{age}");
        }
    });
}

#[test]
fn a_forwarded_stream_ends_at_the_owner_when_its_client_is_gone() {
    test(async {
        let world = World::real().await;
        let mut streams = add_zone_with_streams(&world, "first").await;
        let request = Request::get("/v1/zones/shop/events").body(Body::empty());
        let answer = world.begin(request.expect("it is a request")).await;
        let stream = streams.recv().await.expect("it is forwarded");
        drop(answer);
        stream.closed().await;
    });
}

#[test]
fn concurrent_requests_of_a_client_share_one_connection_to_the_owner() {
    test(async {
        let world = World::real().await;
        let _streams = add_zone_with_streams(&world, "first").await;
        let upstreams = Upstreams::default();
        // More than this server may make forwarding connections.
        let requests = Vec::from_iter((0..50).map(|_| {
            let request = Request::get("/v1/zones/shop/events").body(Body::empty());
            let source = Source::default().with_upstreams(upstreams.clone());
            spawn(
                world
                    .router
                    .clone()
                    .serve(request.expect("it is a request"), source),
            )
        }));
        for request in requests {
            assert_eq!(request.await.expect("it ends").status(), 200);
        }
    });
}

#[test]
fn the_owner_may_send_a_whole_page_ahead_but_little_of_a_stream() {
    test(async {
        let world = World::real().await;
        let listener = add_zone_with_listener(&world).await;
        let upstreams = Upstreams::default();
        let mut open = Vec::new();
        for (accept, window) in [("*/*", 1_u32 << 20), ("text/event-stream", 64 << 10)] {
            let request = Request::get("/v1/zones/shop/events").header("accept", accept);
            let request = request.body(Body::empty()).expect("it is a request");
            let source = Source::default().with_upstreams(upstreams.clone());
            let answer = spawn(world.router.clone().serve(request, source));
            let mut received = BytesMut::new();
            let mut stream = loop {
                let stream = listener.accept().await.0.handshake().await;
                let mut stream = stream.expect("there is nothing to do");
                stream.read(&mut received).await.expect("it is not reset");
                // The server's own requests use HTTP/1.1.
                if received.starts_with(b"PRI") {
                    break stream;
                }
                received.clear();
            };
            // SETTINGS_INITIAL_WINDOW_SIZE (RFC 9113, 6.5.2).
            let setting = [&[0, 4], &window.to_be_bytes()[..]].concat();
            while !received.windows(setting.len()).any(|it| it == setting) {
                let count = stream.read(&mut received).await.expect("it is not reset");
                assert!(count > 0, "{accept} has another window");
            }
            open.push((answer, stream));
        }
    });
}
