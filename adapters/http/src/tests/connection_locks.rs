//! A lock with `ttl=connection` lasts for as long as its holder may be at work.

use super::http2::serve_one;
use super::sockets::{FIRST_HEARTBEAT, read_until, send_text, serve_at_free_port};
use super::test_server::{World, boot, config, test};
use crate::context::WAIT_MARGIN;
use std::io::Write as _;
use std::net::{Shutdown, TcpStream};
use std::time::Duration;
use tenure_core::base::time::HostTime;
use tenure_core::node::Node;
use tenure_core::node::input::{ClientRequest, Input};
use tenure_core::node::output::{Failure, Output, Reply};
use tenure_core::protocol::answer::{Answer, Refusal};
use tenure_host::NodeInterface;
use tenure_rt::net::Stream;
use tenure_rt::{clock, yield_now};

const LOCK: &str = "/v1/locks/db";
const CLAIM: &str = "POST /v1/locks/db?ttl=connection HTTP/1.1\r\nHost: x\r\n\r\n";

async fn remaining_ms(world: &World) -> u64 {
    let lock = world.get(LOCK).await.json();
    lock["holders"][0]["remaining_ms"]
        .as_u64()
        .expect("it is held")
}

#[test]
fn a_reset_leaves_the_lock_to_its_lease() {
    test(async {
        let world = World::real().await;
        let mut socket = TcpStream::connect(serve_at_free_port(&world).await).expect("it listens");
        socket.write_all(CLAIM.as_bytes()).expect("it is open");
        socket.set_nonblocking(true).expect("it is open");
        while socket.peek(&mut [0]).is_err() {
            yield_now().await;
        }
        drop(socket); // with unread data, so Linux sends a reset
        let other = world.post(&format!("{LOCK}?wait=1s")).await;
        other.assert_problem(423, "wait-timeout", None);
    });
}

#[test]
fn a_close_frees_the_lock_unless_a_proxy_may_have_made_it_or_a_deadline_was_told() {
    let with_header = |header| CLAIM.replace("Host: x", &format!("Host: x\r\n{header}"));
    for (claim, status) in [
        (CLAIM.to_owned(), 200),
        (
            CLAIM.replace("connection", "connection&deadlines=true"),
            423,
        ),
        (with_header("Via: 1.1 nginx"), 423),
        (with_header("Forwarded: for=192.0.2.1"), 423),
        (with_header("X-Forwarded-For: 192.0.2.1"), 423),
        (with_header("X-Real-IP: 192.0.2.1"), 423),
    ] {
        test(async {
            let world = World::real().await;
            let mut socket =
                TcpStream::connect(serve_at_free_port(&world).await).expect("it listens");
            socket.write_all(claim.as_bytes()).expect("it is open");
            socket.set_nonblocking(true).expect("it is open");
            while socket.peek(&mut [0]).is_err() {
                yield_now().await;
            }
            socket.shutdown(Shutdown::Write).expect("it is open");
            let wait = if status == 200 { "9s" } else { "300ms" };
            let other = world.post(&format!("{LOCK}?wait={wait}")).await;
            assert_eq!(other.status, status, "{claim}");
        });
    }
}

#[test]
fn a_close_frees_the_lock_at_once_also_after_a_stray_line_end() {
    test(async {
        let world = World::real().await;
        let stream = Stream::connect(serve_at_free_port(&world).await).await;
        let mut stream = stream.expect("it listens");
        send_text(&mut stream, &format!("{CLAIM}\r\n")).await;
        read_until(&mut stream, |text| text.ends_with(FIRST_HEARTBEAT)).await;
        drop(stream);
        // The lease of the lock would last longer.
        let next = world.post(&format!("{LOCK}?wait=5s")).await;
        assert_eq!(next.status, 200);
    });
}

/// One line may be late by 4.7 s, and the holder then works for 8 s.
#[test]
fn the_lease_outlasts_a_late_line_and_keeps_the_ttl_by_which_clients_know_it() {
    test(async {
        let world = World::real().await;
        let mut stream = Stream::connect(serve_at_free_port(&world).await)
            .await
            .expect("it listens");
        send_text(&mut stream, CLAIM).await;
        let answer = read_until(&mut stream, |text| text.contains("\"holder\"")).await;
        assert!(remaining_ms(&world).await > 12_700);
        let token = answer
            .split("\"token\":\"")
            .nth(1)
            .and_then(|it| it.split('"').next());
        let token = format!("Lock-Token: {}", token.expect("it has one"));
        let renewed = world
            .request(http::Method::PATCH, LOCK, &[&token], "")
            .await;
        assert_eq!(renewed.json()["ttl_ms"], 10_000);
    });
}

#[test]
fn each_line_tells_a_deadline_that_the_lease_keeps() {
    test(async {
        let world = World::real().await;
        let mut stream = Stream::connect(serve_at_free_port(&world).await)
            .await
            .expect("it listens");
        let began = clock::now();
        send_text(
            &mut stream,
            &CLAIM.replace("connection", "connection&deadlines=true"),
        )
        .await;
        let mut last = 10_000;
        for _ in 0..2 {
            let line = |text: &str| {
                text.split_once("{\"deadline_ms\":")?
                    .1
                    .split_once("}\n")?
                    .0
                    .parse()
                    .ok()
            };
            let deadline_ms: u64 =
                line(&read_until(&mut stream, |text| line(text).is_some()).await).unwrap();
            assert!(deadline_ms > last, "{deadline_ms}");
            let end_ms = remaining_ms(&world).await + clock::millis(clock::now().since(began));
            assert!(deadline_ms <= end_ms, "{deadline_ms} {end_ms}");
            last = deadline_ms;
        }
        let plain = world.post("/v1/locks/other?deadlines=true").await;
        plain.assert_problem(400, "bad-value", Some("deadlines"));
    });
}

/// A node that answers all renewals in this way.
struct FailingRenewals(Node, Reply);

impl NodeInterface for FailingRenewals {
    fn step(&mut self, now: HostTime, input: Input, out: &mut Vec<Output>) {
        match input {
            Input::Request { tag, request }
                if matches!(request.body, ClientRequest::Renew { .. }) =>
            {
                let reply = self.1.clone();
                out.push(Output::Reply { tag, reply });
            }
            input => self.0.step(now, input, out),
        }
    }

    fn wake_at(&self) -> Option<HostTime> {
        self.0.wake_at()
    }
}

#[test]
fn a_grant_is_delivered_only_after_a_renewal_that_leaves_enough_time() {
    let decided = |answer| Reply::Decided {
        answer,
        token: None,
        item: None,
        slot: Default::default(),
        unheard: None,
    };
    let short = Answer::Renewed {
        fence: Default::default(),
        ttl_ms: 9_000,
        revoked_ms: None,
        renewal: None,
        remaining_ms: None,
    };
    for (reply, code) in [
        (decided(Answer::Refused(Refusal::NotHeld)), "over"),
        (decided(short), "outcome-unknown"),
        (Reply::Failed(Failure::NoQuorum), "outcome-unknown"),
    ] {
        test(async {
            let node = FailingRenewals(boot(&config(1), clock::now()), reply);
            let world = World::start(node, config(1), WAIT_MARGIN).await;
            let refused = world.post(&format!("{LOCK}?ttl=connection")).await;
            assert_eq!(refused.json()["code"], code);
            let next = world.post(&format!("{LOCK}?wait=5s")).await;
            assert_eq!(next.status, 200, "a grant that no client got is released");
        });
    }
}

#[test]
fn a_client_of_http2_that_stops_reading_loses_its_lock() {
    test(async {
        let world = World::real().await;
        let address = serve_one(&world, Duration::from_secs(3)).await;
        let mut socket = TcpStream::connect(address).expect("it listens");
        // The preface, empty settings, and a POST on stream 1 (RFC 9113; RFC 7541).
        let path = format!("{LOCK}?ttl=connection");
        let head = [
            b"\x83\x86\x01\x01x\x04",
            &[path.len() as u8][..],
            path.as_bytes(),
        ]
        .concat();
        let frame = [0, 0, head.len() as u8, 1, 5, 0, 0, 0, 1];
        let preface = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0";
        socket
            .write_all(&[preface, &frame[..], &head].concat())
            .expect("it is open");
        while world.get(LOCK).await.json()["state"] != "held" {
            yield_now().await;
        }
        let stopped_at = clock::now();
        let next = world.post(&format!("{LOCK}?wait=30s")).await;
        assert_eq!(next.status, 200);
        assert!(
            clock::now().since(stopped_at) > Duration::from_secs(10),
            "it may still work"
        );
    });
}
