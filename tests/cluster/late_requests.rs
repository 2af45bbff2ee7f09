//! Requests that a paused server or a proxy has held take no effect.

use rustix::process::Signal;
use std::io::{Read as _, Write as _};
use std::net::{Ipv4Addr, SocketAddr, TcpListener, TcpStream};
use std::process::Command;
use std::thread;
use std::time::{Duration, Instant};
use tenure_core::base::ids::RequestId;
use tenure_core::protocol::command::{Lifetime, Mode, RetryIdentity};
use tenure_core::wire::client::{ServerMessage, opcodes};
use tenure_tests::binary::tenure;
use tenure_tests::http::{Http, Response};
use tenure_tests::members::{Members, PATIENCE};
use tenure_tests::native::{Native, acquire};
use tenure_tests::process::Process;

/// The end of the text of the refusal `late`.
const LATE: &[u8] = b"repeat it with the log index";

fn request(server: SocketAddr, method: &str, target: &str, headers: &[(&str, &str)]) -> Response {
    let mut http = Http::connect(server, PATIENCE).expect("it listens");
    let answer = http.request(method, target, headers, PATIENCE * 3);
    answer.expect("it answers")
}

/// Waits until a request of this moment is too old, in agreed time.
fn wait_past_request_age(server: SocketAddr) {
    let held = request(server, "POST", "/v1/locks/timer?ttl=10500ms&wait=1m", &[]);
    assert_eq!(held.status, 200, "{held:?}");
    let next = request(server, "POST", "/v1/locks/timer?ttl=500ms&wait=1m", &[]);
    assert_eq!(next.status, 200, "{next:?}");
}

fn items(server: SocketAddr) -> usize {
    let page = request(server, "GET", "/v1/queues/mails/items", &[]).json();
    page["items"].as_array().expect("it is a list").len()
}

/// Copies bytes until they contain `pattern`, and returns them.
fn copy_until(mut from: &TcpStream, mut to: Option<&TcpStream>, pattern: &[u8]) -> Vec<u8> {
    from.set_read_timeout(Some(PATIENCE)).expect("it is open");
    let (mut seen, mut piece) = (Vec::new(), [0; 4096]);
    while !seen.windows(pattern.len()).any(|part| part == pattern) {
        let count = from.read(&mut piece).expect("more follows");
        assert!(count > 0, "the connection ended after {seen:?}");
        seen.extend(&piece[..count]);
        if let Some(to) = &mut to {
            to.write_all(&piece[..count]).expect("it is open");
        }
    }
    seen
}

/// Lets `tenure push` talk to a server through a proxy that holds its second attempt, which has a
/// recent index. Returns the bytes of that attempt.
fn capture_push(server: SocketAddr) -> Vec<u8> {
    const PUSH: &[u8] = &opcodes::PUSH.to_be_bytes();
    let proxy = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).expect("a port is free");
    let address = proxy.local_addr().expect("it is bound").to_string();
    let mut push = Command::new(tenure());
    push.args(["push", "mails", "--data", "letter", "--endpoints", &address]);
    let client = Process::start(&mut push);
    let (near, _) = proxy.accept().expect("the client connects");
    let far = TcpStream::connect(server).expect("it listens");
    thread::scope(|scope| {
        scope.spawn(|| copy_until(&far, Some(&near), LATE));
        copy_until(&near, Some(&far), PUSH);
    });
    let held = copy_until(&near, None, PUSH);
    drop(client); // once the proxy is gone, it would push at a server that it has learned of
    held
}

#[test]
fn requests_that_were_held_for_ten_seconds_take_no_effect() {
    let mut members = Members::new(3);
    members.start_all();
    let leader = members.leader(PATIENCE);
    let (paused, server) = (leader % 3 + 1, members.http(leader));

    // Plain requests wait in the kernel, on open connections and on new ones.
    let mut open = Http::connect(members.http(paused), PATIENCE).expect("it listens");
    open.request("GET", "/healthz", &[], PATIENCE)
        .expect("it answers");
    let mut native = Native::connect(members.client(paused), PATIENCE).expect("it listens");
    members.signal(paused, Signal::STOP);
    let new = (0..50).map(|_| Http::connect(members.http(paused), PATIENCE));
    let mut queued: Vec<Http> = new.map(|http| http.expect("the kernel accepts")).collect();
    queued.push(open);
    for http in &mut queued {
        let sent = http.send_request("POST", "/v1/queues/mails/items?data=letter", &[], "");
        sent.expect("the kernel takes it");
    }
    // This change begins with a query, which the server answers only after it has caught up.
    let mut config = Http::connect(members.http(paused), PATIENCE).expect("the kernel accepts");
    let sent = config.send_request("PATCH", "/v1/config?members_min=2", &[], "");
    sent.expect("the kernel takes it");
    queued.push(config);
    let claim = acquire(
        "a",
        Mode::Exclusive,
        Lifetime::Static,
        Duration::ZERO,
        "ann",
    );
    let sent = native.send_request(RequestId::new(1), &RetryIdentity::None, &claim);
    sent.expect("the kernel takes it");
    wait_past_request_age(server);
    let others = [leader, paused % 3 + 1];
    for other in others {
        members.signal(other, Signal::STOP);
    }
    members.signal(paused, Signal::CONT);
    // The server must have run for longer than it remembers its pause. No event shows that.
    thread::sleep(Duration::from_millis(1_500));
    for other in others {
        members.signal(other, Signal::CONT);
    }
    for http in &mut queued {
        let answer = http.receive(Instant::now() + PATIENCE).expect("it answers");
        assert_eq!(answer.json()["code"], "no-quorum", "{answer:?}");
    }
    let answer = native
        .receive(Instant::now() + PATIENCE)
        .expect("it answers");
    assert!(
        matches!(answer.message, ServerMessage::Rejected(_)),
        "{answer:?}"
    );

    let leader = members.leader(PATIENCE);
    requests_that_a_proxy_held_are_refused(&members, leader);
}

/// No server can tell how long a proxy held a request, so the request says when it was sent.
fn requests_that_a_proxy_held_are_refused(members: &Members, leader: usize) {
    let server = members.http(leader);
    let held = capture_push(members.client(leader));
    let path = "/v1/queues/mails/items?data=letter";
    let refusal = request(server, "POST", path, &[("Sent-After", "0")]);
    assert_eq!(refusal.json()["code"], "late", "{refusal:?}");
    let index = refusal.json()["sent_after"].to_string();
    assert_eq!(
        request(server, "POST", path, &[("Sent-After", &index)]).status,
        200
    );
    wait_past_request_age(server);
    assert_eq!(
        request(server, "POST", path, &[("Sent-After", &index)]).status,
        412
    );
    let mut late = TcpStream::connect(members.client(leader)).expect("it listens");
    late.write_all(&held).expect("it is open");
    copy_until(&late, None, LATE);
    assert_eq!(items(server), 1);
}
