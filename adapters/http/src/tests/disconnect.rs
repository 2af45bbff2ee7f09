//! Clients that disconnect, whatever they sent before, and the locks that they got meanwhile.

use super::sockets::{read_until, send_text, serve_at_free_port};
use super::test_server::{World, test, token};
use bytes::{Bytes, BytesMut};
use http::Method as M;
use hyper::rt::Write as _;
use hyper_util::rt::TokioIo;
use std::future::poll_fn;
use std::pin::{Pin, pin};
use std::task::Poll;
use std::time::Duration;
use tenure_core::base::ids::{Fence, RequestId, Slot, TraceId, ZoneId};
use tenure_core::config::Principal;
use tenure_core::node::input::{ClientRequest, Request, RequestTiming};
use tenure_core::node::output::{Failure, Reply};
use tenure_core::protocol::answer::{Answer, Grant, Refusal};
use tenure_core::protocol::command::{Lifetime, Mode, RetryIdentity, UndeliveredGrant};
use tenure_core::protocol::key::Key;
use tenure_core::protocol::lock_set::LockSet;
use tenure_rt::net::Stream;
use tenure_rt::{clock, yield_now};

const LOCK: &str = "/v1/locks/deploy/prod";
const WAITS: &str = "POST /v1/locks/deploy/prod?ttl=none&wait=60s HTTP/1.1\r\nHost: x\r\n\r\n";

/// Hyper reads only up to the next request, and does not see that the connection ended after it.
#[test]
fn a_caller_that_sent_more_and_hangs_up_leaves_the_queue() {
    test(async {
        let world = World::real().await;
        let address = serve_at_free_port(&world).await;
        assert_eq!(world.post(LOCK).await.status, 200);
        let pipelined = "GET /healthz HTTP/1.1\r\nHost: x\r\n\r\n";
        for more in ["\n", pipelined, &pipelined.repeat(100)] {
            let mut stream = Stream::connect(address).await.expect("it listens");
            send_text(&mut stream, WAITS).await;
            world.wait_for_queue(LOCK, 1).await;
            send_text(&mut stream, more).await;
            // The client is connected, and still waits.
            let mut received = BytesMut::new();
            let soon = clock::timeout(Duration::from_millis(50), stream.read(&mut received));
            assert!(soon.await.is_none(), "{received:?}");
            world.wait_for_queue(LOCK, 1).await;
            drop(stream);
            world.wait_for_queue(LOCK, 0).await;
        }
    });
}

#[test]
fn what_came_behind_a_wait_is_answered_after_it() {
    test(async {
        let world = World::real().await;
        let address = serve_at_free_port(&world).await;
        let held = world.post(LOCK).await;
        let mut stream = Stream::connect(address).await.expect("it listens");
        send_text(&mut stream, WAITS).await;
        world.wait_for_queue(LOCK, 1).await;
        let count = 200;
        for number in 0..count {
            let next = format!("GET /v1/locks/{number} HTTP/1.1\r\nHost: x\r\n\r\n");
            send_text(&mut stream, &next).await;
        }
        let header = format!("lock-token: {}", held.str("token"));
        world.request(M::DELETE, LOCK, &[&header], "").await;
        let all = |text: &str| text.matches("HTTP/1.1 200").count() == 1 + count;
        let received = read_until(&mut stream, all).await;
        let last = format!("\"lock\":\"{}\"", count - 1);
        assert!(received.contains(&last), "{received}");
    });
}

#[test]
fn a_caller_that_sends_without_end_while_it_waits_is_hung_up_on() {
    test(async {
        let world = World::real().await;
        let address = serve_at_free_port(&world).await;
        assert_eq!(world.post(LOCK).await.status, 200);
        let mut stream = Stream::connect(address).await.expect("it listens");
        send_text(&mut stream, WAITS).await;
        world.wait_for_queue(LOCK, 1).await;
        // The server may close the connection while the client writes.
        drop(stream.write_all(&mut BytesMut::zeroed(256 << 10)).await);
        world.wait_for_queue(LOCK, 0).await;
    });
}

/// `echo … | nc -N` does this, with an empty last line. The client still gets an answer that comes
/// at once.
#[test]
fn a_caller_that_has_said_all_is_answered() {
    test(async {
        let world = World::real().await;
        let address = serve_at_free_port(&world).await;
        let mut stream = Stream::connect(address).await.expect("it listens");
        send_text(&mut stream, &format!("{WAITS}\n")).await;
        let mut stream = TokioIo::new(stream);
        let ended = poll_fn(|context| Pin::new(&mut stream).poll_shutdown(context));
        ended.await.expect("it is connected");
        let answer = read_until(&mut stream.into_inner(), |text| text.ends_with("}\n")).await;
        assert!(answer.starts_with("HTTP/1.1 200 "), "{answer}");
    });
}

/// A client that converts held the lock before, and continues as if the conversion had been
/// refused. After an adoption, the giver may still be working.
#[test]
fn a_conversion_or_adoption_that_no_caller_heard_of_is_not_given_back() {
    test(async {
        let world = World::real().await;
        let changes = ["mode=exclusive", "adopt=true"].into_iter().cycle();
        for (number, change) in (0..80).zip(changes) {
            let turns = number / 2;
            let lock = format!("/v1/locks/{number}");
            let held = world.post(&format!("{lock}?mode=shared")).await;
            let header = format!("lock-token: {}", held.str("token"));
            let headers = [&*header];
            let more = format!("{lock}?{change}");
            let mut request = pin!(world.request(M::PATCH, &more, &headers, ""));
            for _ in 0..turns {
                let polled = poll_fn(|context| Poll::Ready(request.as_mut().poll(context)));
                if polled.await.is_ready() {
                    break;
                }
                yield_now().await;
            }
            // This drops the previous request.
            request.set(world.request(M::PATCH, &more, &[], ""));
            for _ in 0..10 {
                let now = world.get(&lock).await.json();
                assert_eq!(now["state"], "held", "{change}: gone after {turns} turns");
            }
        }
    });
}

fn granted(undelivered: Option<UndeliveredGrant>) -> Reply {
    let key = Key::from_path("a").expect("a short path is a key");
    let grant = Grant {
        zone: ZoneId::new(0),
        parts: LockSet::one(key, Mode::Exclusive),
        fence: Fence::new(7),
        life: Lifetime::Static,
        session: None,
        holder: Bytes::new(),
        remaining_ms: None,
        replayed: false,
        entered: 0,
        delay_ms: 0,
    };
    Reply::Decided {
        answer: Answer::Granted(grant),
        token: Some(token(7)),
        item: None,
        slot: Slot::new(9),
        unheard: undelivered,
    }
}

/// A lock without a timeout ends only by this request: a release, or a report if the client could
/// ask for the lock again.
#[test]
fn what_could_not_be_given_back_is_tried_again() {
    const ASKED: &str = "tenure_request_duration_seconds_count{operation=\"local\"}";
    test(async {
        let undelivered = UndeliveredGrant {
            fence: Fence::new(7),
            session: None,
            request: 3,
        };
        let key = RetryIdentity::Key(RequestId::new(1));
        for (client, undelivered, by) in [
            (RetryIdentity::None, None, "release"),
            (key, Some(undelivered), "other"),
        ] {
            let failed = |failure| vec![Reply::Failed(failure)];
            let done = Reply::Decided {
                answer: Answer::Refused(Refusal::NotHeld),
                token: None,
                item: None,
                slot: Slot::new(10),
                unheard: None,
            };
            let replies = vec![
                vec![granted(undelivered)],
                failed(Failure::NoQuorum),
                failed(Failure::Unknown),
                vec![done],
                failed(Failure::Busy),
            ];
            let world = World::scripted(replies).await;
            let count = async |series: &str, count| {
                while world.metric(series).await < count {
                    clock::sleep(Duration::from_millis(2)).await;
                }
            };
            let request = Request {
                zone: ZoneId::new(0),
                principal: Principal::Local,
                on_behalf_of: None,
                client,
                trace: TraceId::default(),
                from: None,
                claimant: None,
                timing: RequestTiming::default(),
                body: ClientRequest::Servers, // the script grants a lock for any request
            };
            let call = world.gateway.send_to_node(request).expect("there is room");
            count(ASKED, 1.0).await;
            drop(call);
            let series = format!("tenure_request_duration_seconds_count{{operation=\"{by}\"}}");
            let tried = clock::timeout(Duration::from_secs(20), count(&series, 3.0));
            assert!(tried.await.is_some(), "it was given up");
            let next = world.post(LOCK).await;
            next.assert_problem(429, "busy", None);
        }
    });
}

#[test]
fn a_server_whose_node_hangs_is_not_well() {
    test(async {
        let hangs = World::scripted(Vec::new()).await;
        // The query to the node starts now, and may take some time.
        assert_eq!(hangs.get("/healthz").await.status, 200);
        let got = hangs.get("/healthz").await;
        got.assert_problem(503, "not-ready", None);

        // One of three servers, without the others. A restart would not help it.
        let lonely = World::with_servers(3).await;
        for _ in 0..3 {
            assert_eq!(lonely.get("/healthz").await.status, 200);
            let answered = clock::timeout(Duration::from_secs(20), async {
                while lonely.gateway.open_call_count() > 0 {
                    clock::sleep(Duration::from_millis(2)).await;
                }
            });
            assert!(answered.await.is_some(), "it steps, and does not answer");
        }
    });
}
