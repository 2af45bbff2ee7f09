//! HTTP/2 without TLS, with clients that know that the server supports it.

use super::sockets::{read_until, serve_at_free_port};
use super::test_server::{World, bytes_of, test};
use crate::serve::connection::{IDLE_TIMEOUT, serve_connection};
use crate::transport::body::Body;
use crate::transport::list_request_limit::LISTS_MAX;
use crate::transport::unstarted_requests::UnstartedRequests;
use crate::transport::upstream::STREAMS_MAX;
use bytes::BytesMut;
use http::{Request, Response};
use hyper::body::Incoming;
use hyper::client::conn::http2::{Builder, SendRequest, handshake};
use hyper_util::rt::TokioIo;
use serde_json::Value;
use std::net::SocketAddr;
use std::time::Duration;
use tenure_core::node::output::{Failure, Reply};
use tenure_rt::backlog::BacklogLimit;
use tenure_rt::hyper_executor::Executor;
use tenure_rt::net::{Listener, Stream};
use tenure_rt::{JoinHandle, clock, spawn};

const LOCK: &str = "/v1/locks/deploy/prod";

/// One connection for many concurrent requests.
#[derive(Clone)]
struct Caller(SendRequest<Body>);

impl Caller {
    async fn at(address: SocketAddr) -> Self {
        Self::connect(address).await.0
    }

    /// Connects. Returns the task that ends with the connection, too.
    async fn connect(address: SocketAddr) -> (Self, JoinHandle<()>) {
        let stream = Stream::connect(address).await.expect("it listens");
        let connected = handshake(Executor, TokioIo::new(stream)).await;
        let (caller, driver) = connected.expect("it speaks HTTP/2");
        let driver = spawn(async { drop(driver.await) });
        (Self(caller), driver)
    }

    async fn send(&self, request: Request<Body>) -> Response<Incoming> {
        let answer = self.0.clone().send_request(request).await;
        answer.expect("it is answered")
    }

    async fn post(&self, path: &str) -> Response<Incoming> {
        let request = Request::post(format!("http://localhost{path}")).body(Body::empty());
        self.send(request.expect("it is a request")).await
    }

    /// Sends a request in a task. Aborting the task ends the request.
    fn spawn_request(&self, path: &'static str) -> JoinHandle<Response<Incoming>> {
        let caller = self.clone();
        spawn(async move { caller.post(path).await })
    }
}

async fn json(answer: Response<Incoming>) -> Value {
    let bytes = bytes_of(Body::new(answer.into_body())).await;
    serde_json::from_slice(&bytes).expect("it is JSON")
}

#[test]
fn many_wait_on_one_connection_and_all_get_the_lock() {
    test(async {
        let world = World::real().await;
        let caller = Caller::at(serve_at_free_port(&world).await).await;
        let first = json(caller.post(LOCK).await).await;
        assert_eq!(first["holder"], "127.0.0.1", "{first}");
        let wait = "/v1/locks/deploy/prod?wait=60s";
        let waiting: Vec<_> = (0..30).map(|_| caller.spawn_request(wait)).collect();
        world.wait_for_queue(LOCK, 30).await;
        let release = async |grant: Value| {
            let token = grant["token"].as_str().expect("it is granted");
            let request = Request::delete(format!("http://localhost{LOCK}"));
            let request = request.header("lock-token", token).body(Body::empty());
            let released = caller.send(request.expect("it is a request")).await;
            assert_eq!(released.status(), 200);
        };
        release(first).await;
        for waiting in waiting {
            release(json(waiting.await.expect("it ends")).await).await;
        }
    });
}

#[test]
fn a_caller_that_resets_its_stream_leaves_the_queue() {
    test(async {
        let world = World::real().await;
        let caller = Caller::at(serve_at_free_port(&world).await).await;
        assert_eq!(world.post(LOCK).await.status, 200);
        let waiting = caller.spawn_request("/v1/locks/deploy/prod?wait=60s");
        world.wait_for_queue(LOCK, 1).await;
        waiting.abort();
        world.wait_for_queue(LOCK, 0).await;
        assert_eq!(caller.post("/v1/locks/other").await.status(), 200);
    });
}

/// A frame (RFC 9113, 4.1), with a payload of less than 256 bytes.
fn frame(kind: u8, flags: u8, stream: u8, payload: &[u8]) -> Vec<u8> {
    let length = u8::try_from(payload.len()).expect("it is short");
    let head = [0, 0, length, kind, flags, 0, 0, 0, stream];
    [&head, payload].concat()
}

#[test]
fn a_caller_that_hangs_up_in_the_middle_of_a_frame_leaves_the_queue() {
    const PATH: &[u8] = b"/v1/locks/deploy/prod?wait=60s";
    test(async {
        let world = World::real().await;
        let address = serve_at_free_port(&world).await;
        assert_eq!(world.post(LOCK).await.status, 200);
        // `:method: POST`, `:scheme: http`, and a literal `:path` (RFC 7541, appendix A).
        let head = [&[0x83, 0x86, 0x04, 30], PATH].concat();
        let bytes = [
            PREFACE.to_vec(),
            frame(4, 0, 0, &[]),
            frame(1, 0b101, 1, &head),
            frame(6, 0, 0, &[0; 8])[..12].to_vec(),
        ];
        let mut stream = Stream::connect(address).await.expect("it listens");
        let mut bytes = BytesMut::from(&*bytes.concat());
        stream.write_all(&mut bytes).await.expect("it is connected");
        world.wait_for_queue(LOCK, 1).await;
        drop(stream);
        world.wait_for_queue(LOCK, 0).await;
    });
}

/// The body follows the refusal. The answer to a later request shows that no reset is on its way.
#[test]
fn a_refusal_does_not_reset_a_stream_whose_body_is_late() {
    const RST_STREAM: u8 = 3;
    test(async {
        let world = World::real().await;
        let mut stream = Stream::connect(serve_at_free_port(&world).await)
            .await
            .expect("it listens");
        let post = [&[0x83, 0x86, 0x04, 7], b"/v1/not".as_slice()].concat();
        let first = [
            PREFACE.to_vec(),
            frame(4, 0, 0, &[]),
            frame(1, 0b100, 1, &post),
        ];
        let second = [frame(0, 1, 1, b"holder=x"), frame(1, 0b101, 3, &post)];
        let mut received = BytesMut::new();
        for (id, frames) in [(1, first.concat()), (3, second.concat())] {
            stream
                .write_all(&mut BytesMut::from(&*frames))
                .await
                .expect("it is connected");
            loop {
                let length = received
                    .get(1..3)
                    .map_or(0, |it| usize::from(it[0]) << 8 | usize::from(it[1]));
                if received.len() < 9 + length {
                    stream.read(&mut received).await.expect("it is connected");
                    continue;
                }
                let got = received.split_to(9 + length);
                assert_ne!(got[3], RST_STREAM);
                if got[3..9] == [0, 1, 0, 0, 0, id] {
                    break; // the last part of the answer
                }
            }
        }
    });
}

#[test]
fn a_lock_lives_by_its_stream() {
    test(async {
        let world = World::real().await;
        let caller = Caller::at(serve_at_free_port(&world).await).await;
        let held = caller.post("/v1/locks/deploy/prod?ttl=connection").await;
        assert_eq!(held.status(), 200);
        world.post(LOCK).await.assert_problem(423, "held", None);
        drop(held);
        // The lease of the lock would last longer.
        let next = caller.post("/v1/locks/deploy/prod?wait=5s").await;
        assert_eq!(next.status(), 200);
    });
}

#[test]
fn a_connection_has_so_many_requests_at_once() {
    test(async {
        let world = World::real().await;
        let caller = Caller::at(serve_at_free_port(&world).await).await;
        assert_eq!(caller.post(LOCK).await.status(), 200);
        let wait = "/v1/locks/deploy/prod?wait=60s";
        let waiting: Vec<_> = (0..STREAMS_MAX)
            .map(|_| caller.spawn_request(wait))
            .collect();
        world.wait_for_queue(LOCK, STREAMS_MAX.into()).await;
        let mut one_more = caller.spawn_request("/v1/locks/other");
        let soon = clock::timeout(Duration::from_millis(100), &mut one_more).await;
        assert!(soon.is_none(), "it was served");
        waiting[0].abort();
        assert_eq!(one_more.await.expect("it ends").status(), 200);
    });
}

#[test]
fn giants_are_refused() {
    test(async {
        let world = World::real().await;
        let caller = Caller::at(serve_at_free_port(&world).await).await;
        let send = async |field: usize, body: usize| {
            let request =
                Request::post(format!("http://localhost{LOCK}")).header("x", "x".repeat(field));
            let request = request.body(Body::from("x".repeat(body)));
            caller.send(request.expect("it is a request")).await
        };
        let wide = send(20 << 10, 0).await;
        assert_eq!(wide.status(), 431);
        assert_eq!(json(wide).await["code"], "too-long");
        assert_eq!(send(100 << 10, 0).await.status(), 431);
        let long = send(0, 1 << 20).await;
        assert_eq!(long.status(), 413);
        assert_eq!(json(long).await["code"], "too-long");
    });
}

/// Serves one connection, which may be idle for `timeout`.
pub(super) async fn serve_one(world: &World, timeout: Duration) -> SocketAddr {
    let unstarted = UnstartedRequests::new(world.gateway.arrivals().clone());
    serve_one_beside(world, unstarted, timeout).await
}

async fn serve_one_beside(
    world: &World,
    unstarted: UnstartedRequests,
    timeout: Duration,
) -> SocketAddr {
    let any = SocketAddr::from(([127, 0, 0, 1], 0));
    let listener = Listener::bind(any).await.expect("a port is free");
    let address = listener.local_addr().expect("it listens");
    let routes = world.router.clone();
    drop(spawn(async move {
        let (incoming, from) = listener.accept().await;
        let stream = incoming.handshake().await.expect("there is nothing to do");
        let backlog = BacklogLimit::default().new_backlog();
        serve_connection(stream, from, routes, backlog, unstarted, timeout).await;
    }));
    address
}

#[test]
fn a_flood_of_streams_does_not_hold_up_a_connection_of_http1() {
    test(async {
        let world = World::real().await;
        let unstarted = UnstartedRequests::new(world.gateway.arrivals().clone());
        let address = serve_one_beside(&world, unstarted.clone(), Duration::from_secs(60)).await;
        let mut quiet = Stream::connect(address).await.expect("it listens");
        let mut assert_served = async || {
            let mut request = BytesMut::from("GET /healthz HTTP/1.1\r\nhost: localhost\r\n\r\n");
            quiet
                .write_all(&mut request)
                .await
                .expect("it is connected");
            let answer = read_until(&mut quiet, |text| text.contains("status")).await;
            assert!(answer.starts_with("HTTP/1.1 200"), "{answer}");
        };
        assert_served().await;
        let _flood = Vec::from_iter((0..10_000).map(|_| unstarted.add()));
        assert_served().await;
    });
}

#[test]
fn an_idle_connection_is_closed_and_a_waiting_one_is_not() {
    test(async {
        let world = World::real().await;
        let timeout = Duration::from_millis(50);
        // Hyper itself waits forever for the rest of each of these.
        let answered = "GET /healthz HTTP/1.1\r\nhost: localhost\r\n\r\n";
        let unfinished = "GET /healthz HTTP/1.1\r\nhost: l";
        for sent in [
            "",
            "PRI * HTTP/2.0",
            unfinished,
            answered,
            &[answered, unfinished].concat(),
        ] {
            let silent = Stream::connect(serve_one(&world, timeout).await).await;
            let mut silent = silent.expect("it listens");
            let written = silent.write_all(&mut BytesMut::from(sent)).await;
            written.expect("it is connected");
            let received = read_to_end(&mut silent).await;
            assert_eq!(
                received.starts_with(b"HTTP/1.1 200"),
                sent.starts_with(answered)
            );
        }

        assert_eq!(world.post(LOCK).await.status, 200);
        let (caller, closed) = Caller::connect(serve_one(&world, timeout).await).await;
        let waited = caller.post("/v1/locks/deploy/prod?wait=300ms").await;
        assert_eq!(waited.status(), 423);
        let closed = clock::timeout(IDLE_TIMEOUT / 3, closed);
        assert!(closed.await.is_some(), "it is silent, and connected");
    });
}

#[test]
fn a_connection_that_reads_no_answer_is_closed() {
    test(async {
        let world = World::real().await;
        // The list is large enough to count as an unread answer of its zone.
        for lock in 0..30 {
            let path = format!("/v1/locks/{lock:0>1000}");
            assert_eq!(world.post(&path).await.status, 200);
        }
        for path in [&b"\x08/healthz"[..], b"\x09/v1/locks"] {
            let address = serve_one(&world, Duration::from_millis(200)).await;
            let mut stream = Stream::connect(address).await.expect("it listens");
            let no_window = frame(4, 0, 0, &[0, 4, 0, 0, 0, 0]);
            let get = frame(
                1,
                5,
                1,
                &[b"\x82\x86\x04", path, b"\x01\x09localhost"].concat(),
            );
            let sent = [PREFACE, &no_window, &get].concat();
            let written = stream.write_all(&mut BytesMut::from(&*sent)).await;
            written.expect("it is connected");
            assert!(has_goaway(&read_to_end(&mut stream).await));
        }
    });
}

#[test]
fn other_requests_do_not_extend_the_deadline_of_an_unread_answer() {
    test(async {
        let world = World::real().await;
        let timeout = Duration::from_millis(200);
        let stream = Stream::connect(serve_one(&world, timeout).await).await;
        let mut builder = Builder::new(Executor);
        let stream = TokioIo::new(stream.expect("it listens"));
        let connected = builder.initial_stream_window_size(1024).handshake(stream);
        let (mut sender, driver) = connected.await.expect("it speaks HTTP/2");
        drop(spawn(async { drop(driver.await) }));
        let mut get = |path| {
            let request = Request::get(format!("http://localhost{path}")).body(Body::empty());
            sender.send_request(request.expect("it is a request"))
        };
        // After this answer the server knows the window.
        get("/healthz").await.expect("it is answered");
        let _unread = get("/docs/rapidoc-min.js").await.expect("it is answered");
        let closed = async { while get("/healthz").await.is_ok() {} };
        assert!(clock::timeout(IDLE_TIMEOUT / 3, closed).await.is_some());
    });
}

#[test]
fn a_stream_that_is_read_has_no_deadline() {
    test(async {
        let world = World::real().await;
        let address = serve_one(&world, Duration::from_millis(100)).await;
        let caller = Caller::at(address).await;
        let _held = caller.post("/v1/locks/deploy/prod?ttl=connection").await;
        let waited = caller.post("/v1/locks/deploy/prod?wait=500ms").await;
        assert_eq!(waited.status(), 423);
    });
}

#[test]
fn a_connection_without_a_request_is_told_that_it_ends() {
    test(async {
        let world = World::real().await;
        let address = serve_one(&world, Duration::from_millis(500)).await;
        let mut stream = Stream::connect(address).await.expect("it listens");
        let sent = [PREFACE, &frame(4, 0, 0, &[])].concat();
        let written = stream.write_all(&mut BytesMut::from(&*sent)).await;
        written.expect("it is connected");
        assert!(has_goaway(&read_to_end(&mut stream).await));
    });
}

#[test]
fn a_server_that_cannot_serve_ends_the_connection_after_its_open_requests() {
    test(async {
        let waits = vec![];
        let world = World::scripted(vec![waits, vec![Reply::Failed(Failure::NoQuorum)]]).await;
        let (caller, connection) = Caller::connect(serve_at_free_port(&world).await).await;
        let request = Request::post(format!("http://localhost{LOCK}")).body(Body::empty());
        let open = caller
            .0
            .clone()
            .send_request(request.expect("it is a request"));
        assert_eq!(caller.post(LOCK).await.status(), 503);
        assert!(!connection.is_finished());
        drop(open);
        let ended = clock::timeout(IDLE_TIMEOUT / 3, connection).await;
        assert!(ended.is_some() && caller.0.is_closed());
    });
}

const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";

fn has_goaway(frames: &[u8]) -> bool {
    let head = &frame(7, 0, 0, &[0; 8])[..9];
    frames.windows(head.len()).any(|bytes| bytes == head)
}

/// All that the server sends until it closes the connection.
async fn read_to_end(stream: &mut Stream) -> BytesMut {
    let mut received = BytesMut::new();
    let read = async { while stream.read(&mut received).await.expect("it is not reset") > 0 {} };
    clock::timeout(IDLE_TIMEOUT / 3, read)
        .await
        .expect("the server closes it");
    received
}

#[test]
fn a_connection_that_reads_no_pages_has_only_a_few_built() {
    test(async {
        let world = World::real().await;
        for lock in 0..20 {
            assert_eq!(world.post(&format!("/v1/locks/{lock}")).await.status, 200);
        }
        let address = serve_at_free_port(&world).await;
        let stream = TokioIo::new(Stream::connect(address).await.expect("it listens"));
        let mut builder = Builder::new(Executor);
        let connected = builder.initial_stream_window_size(1024).handshake(stream);
        let (sender, driver) = connected.await.expect("it speaks HTTP/2");
        drop(spawn(async { drop(driver.await) }));
        let mut caller = Caller(sender);
        // After this answer the server knows the window.
        assert_eq!(caller.post("/v1/locks/first").await.status(), 200);
        let mut list = || {
            let request = Request::get("http://localhost/v1/locks").body(Body::empty());
            caller.0.send_request(request.expect("it is a request"))
        };
        let mut unread = Vec::new();
        for _ in 0..LISTS_MAX {
            unread.push(list().await.expect("it is answered"));
        }
        let further = list();
        // Other requests do not wait, and the further list is built after this one.
        assert_eq!(caller.post("/v1/locks/second").await.status(), 200);
        assert_eq!(caller.post("/v1/locks/third").await.status(), 200);
        let count = |page: Value| page["locks"].as_array().map(Vec::len);
        assert_eq!(count(json(unread.remove(0)).await), Some(21));
        let further = further.await.expect("it is answered");
        assert_eq!(count(json(further).await), Some(23));
    });
}

#[test]
fn a_client_without_a_connection_lock_need_not_answer_pings() {
    const PATH: &[u8] = b"/v1/locks/deploy/prod?wait=3s";
    test(async {
        let world = World::real().await;
        assert_eq!(world.post(LOCK).await.status, 200);
        let address = serve_one(&world, Duration::from_millis(500)).await;
        let mut stream = Stream::connect(address).await.expect("it listens");
        let head = [b"\x83\x86\x01\x01x\x04", &[PATH.len() as u8][..], PATH].concat();
        let sent = [PREFACE, &frame(4, 0, 0, &[]), &frame(1, 0b101, 1, &head)].concat();
        let written = stream.write_all(&mut BytesMut::from(&*sent)).await;
        written.expect("it is connected");
        let received = read_to_end(&mut stream).await;
        assert!(String::from_utf8_lossy(&received).contains("wait-timeout"));
    });
}
