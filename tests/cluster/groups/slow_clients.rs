//! Clients that send slowly or never read take a bounded amount of memory, and hold up no other client.

use super::{Groups, HOME, PATIENCE, is_granted};
use bytes::{BufMut as _, BytesMut};
use rustix::process::{Pid, Resource, Rlimit, Signal, prlimit};
use std::fs;
use std::io::Write as _;
use std::net::{SocketAddr, TcpStream};
use std::process::Command;
use std::time::{Duration, Instant};
use tenure_core::base::ids::RequestId;
use tenure_core::node::input::{ClientRequest, Query};
use tenure_core::protocol::command::{Lifetime, Mode, RetryIdentity};
use tenure_core::query::Listing;
use tenure_core::wire::client::{ClientConnection, opcodes};
use tenure_tests::http::Http;
use tenure_tests::http2::{preface_without_window, request_head};
use tenure_tests::native::{self, Native};
use tenure_tests::network::in_network_namespace;
use tenure_tests::process::thread_states;

const CONNECTIONS: usize = 500;
const GROWTH_BYTES_MAX: u64 = 100_000_000;
/// The allocator reserves addresses in steps of 64 MiB, and needs twice as many to align them.
const RESERVED_BYTES: u64 = 128 << 20;
const ZONES: [&str; 2] = ["default", "shop"];
/// Together they fill a page.
const LARGE_LOCKS: usize = 128;

/// A connection that misbehaves.
struct SlowClient<'a> {
    zone: &'a str,
    key: Option<&'a str>,
}

impl SlowClient<'_> {
    fn http1_head(&self, request: &str, length: usize) -> String {
        let key = self
            .key
            .map(|key| format!("Authorization: Bearer {key}\r\n"));
        let key = key.unwrap_or_default();
        format!("{request} HTTP/1.1\r\nHost: localhost\r\n{key}Content-Length: {length}\r\n\r\n")
    }

    /// Requests on half of the streams of a connection. Only a `POST` has a body, which never comes.
    fn http2_heads(&self, method: &str, targets: &[String], accept: &str) -> Vec<u8> {
        let bearer = self.key.map(|key| format!("Bearer {key}"));
        let mut headers = Vec::from_iter(bearer.iter().map(|it| ("Authorization", it.as_str())));
        headers.push(("Accept", accept));
        let streams = (1..64).step_by(2).zip(targets.iter().cycle());
        let heads = streams.flat_map(|(stream, target)| {
            request_head(stream, method, target, &headers, method == "POST")
        });
        preface_without_window().into_iter().chain(heads).collect()
    }

    fn incomplete_http1_body(&self) -> Vec<u8> {
        let (request, length) = match self.zone {
            "default" => ("POST /v1/groups:sync".to_owned(), 512 << 10),
            zone => (format!("POST /v1/zones/{zone}/queues/q/items"), 128 << 10),
        };
        (self.http1_head(&request, length) + &"0".repeat(length - 1)).into()
    }

    fn incomplete_http2_bodies(&self) -> Vec<u8> {
        let long = format!(
            "/v1/zones/{}/locks/a?holder={}",
            self.zone,
            "h".repeat(4000)
        );
        self.http2_heads("POST", &[long, "/v1/members:join".to_owned()], "*/*")
    }

    fn unread_http1_answers(&self) -> Vec<u8> {
        let list = format!("GET /v1/zones/{}/locks?limit=40", self.zone);
        let requests = [list.as_str(), "GET /openapi.json"];
        requests.map(|it| self.http1_head(it, 0)).concat().into()
    }

    fn unread_http2_answers(&self) -> Vec<u8> {
        let locks = format!("/v1/zones/{}/locks", self.zone);
        let targets = [
            format!("{locks}/large/0"),
            format!("{locks}?limit=3"),
            "/openapi.json".to_owned(),
            "/healthz".to_owned(),
        ];
        self.http2_heads("GET", &targets, "*/*")
    }

    /// Asks for two full pages.
    fn unread_http2_pages(&self) -> Vec<u8> {
        let page = format!("/v1/zones/{}/locks?limit={LARGE_LOCKS}", self.zone);
        let mut targets = vec!["/healthz".to_owned(); 15];
        targets.push(page);
        self.http2_heads("GET", &targets, "*/*")
    }

    fn unread_http2_streams(&self) -> Vec<u8> {
        let events = format!("/v1/zones/{}/events", self.zone);
        self.http2_heads("GET", &[events], "text/event-stream")
    }

    /// Asks for pages of this many locks.
    fn native_lists(&self, count: u128, limit: usize) -> BytesMut {
        let mut out = BytesMut::new();
        let mut connection = ClientConnection::default().in_zone(self.zone);
        if let Some(key) = self.key {
            connection.authenticate(RequestId::default(), key, &mut out);
        }
        let list = ClientRequest::Read(Query::List(Listing {
            limit,
            ..Listing::default()
        }));
        for id in 1..=count {
            connection.write_request(RequestId::new(id), &RetryIdentity::None, &list, &mut out);
        }
        out
    }

    fn unread_native_answers(&self) -> Vec<u8> {
        self.native_lists(2, LARGE_LOCKS).into()
    }

    /// Sets a long register in each stream, and executes nothing.
    fn incomplete_native_requests(&self) -> Vec<u8> {
        const VALUE: [u8; 16_000] = [0; 16_000];
        let mut out = self.native_lists(1, 1);
        for stream in 0..48 {
            out.put_u16(opcodes::STREAM_ID);
            out.put_u32(stream);
            out.put_u16(opcodes::ITEM_DATA);
            out.put_u32(VALUE.len() as u32);
            out.put_slice(&VALUE);
        }
        out.into()
    }
}

/// A user whose connections stay open throughout.
struct QuietClient {
    bearer: String,
    http: Http,
    native: [Native; 2],
    rounds: usize,
}

impl QuietClient {
    fn connect(groups: &Groups) -> Self {
        let key = groups.operate(HOME, "user add quiet --admin").0;
        let native = ZONES.map(|zone| {
            let mut client = groups.connect_native(HOME, zone);
            client
                .authenticate(key.trim(), PATIENCE)
                .expect("it answers");
            client
        });
        Self {
            bearer: format!("Bearer {}", key.trim()),
            http: Http::connect(groups.http(HOME), PATIENCE).expect("it listens"),
            native,
            rounds: 0,
        }
    }

    /// Takes a lock in each zone, by each protocol.
    fn assert_served(&mut self) {
        self.rounds += 1;
        for (zone, native) in ZONES.iter().zip(&mut self.native) {
            let lock = format!("quiet/{}", self.rounds);
            let claim = native::acquire(&lock, Mode::Shared, Lifetime::Static, Duration::ZERO, "");
            let id = RequestId::new(self.rounds as u128);
            let answer = native.request(id, &RetryIdentity::None, &claim, PATIENCE);
            let answer = answer.expect("it answers").message;
            assert!(is_granted(&answer), "{answer:?}");
            let target = format!("/v1/zones/{zone}/locks/{lock}");
            let headers = [("Authorization", self.bearer.as_str())];
            let sent = self
                .http
                .send_request("POST", &target, &headers, r#"{"mode":"shared"}"#);
            sent.expect("it is connected");
            let answer = self.http.receive(Instant::now() + PATIENCE);
            let answer = answer.expect("it answers");
            assert_eq!(answer.status, 200, "{answer:?}");
        }
    }
}

/// A size in the status of a process.
fn status_bytes(process: u32, name: &str) -> u64 {
    let status = fs::read_to_string(format!("/proc/{process}/status")).expect("it runs");
    let line = status.lines().find_map(|line| line.strip_prefix(name));
    let kibibytes = line.and_then(|line| line.split_whitespace().nth(1)?.parse::<u64>().ok());
    kibibytes.expect("it has this size") << 10
}

/// Whether no thread of a process runs, or waits for a processor.
fn is_idle(process: u32) -> bool {
    thread_states(process).all(|state| state != 'R')
}

fn write_large_locks(groups: &Groups) {
    let mut http = Http::connect(groups.http(HOME), PATIENCE).expect("it listens");
    let value = "v".repeat(4000);
    for zone in ZONES {
        for lock in 0..LARGE_LOCKS {
            let target = format!("/v1/zones/{zone}/locks/large/{lock}:write?value={value}");
            let answer = http.request("POST", &target, &[], PATIENCE);
            assert_eq!(answer.expect("it answers").status, 200);
        }
    }
}

/// Opens the connections, with each zone and each key in turn.
fn connect_slow_clients(address: SocketAddr, key: &str, sends: Sends) -> Vec<TcpStream> {
    let keys = [Some(key), Some("tnr_invented"), None];
    let clients = keys.map(|key| ZONES.map(|zone| sends(&SlowClient { zone, key })));
    let connect = |bytes: &Vec<u8>| {
        let mut stream = TcpStream::connect(address).expect("it listens");
        stream
            .set_write_timeout(Some(PATIENCE))
            .expect("it is open");
        drop(stream.write_all(bytes)); // the server may close it
        stream
    };
    let clients = clients.iter().flatten().cycle();
    clients.take(CONNECTIONS).map(connect).collect()
}

type Sends = fn(&SlowClient<'_>) -> Vec<u8>;

fn assert_bounded(port: fn(&Groups, usize) -> SocketAddr, sends: Sends) {
    let is_up = Command::new("ip")
        .args(["link", "set", "lo", "up"])
        .status();
    assert!(is_up.expect("it runs").success());
    // Otherwise the kernel takes megabytes of each connection's answers.
    for buffers in ["tcp_rmem", "tcp_wmem"] {
        let sizes = "4096 65536 65536";
        fs::write(format!("/proc/sys/net/ipv4/{buffers}"), sizes).expect("it is this network's");
    }
    let groups = Groups::start(&[], 1);
    write_large_locks(&groups);
    let key = groups.operate(HOME, "user add slow --admin").0;
    let mut quiet = QuietClient::connect(&groups);
    quiet.assert_served();
    let servers = [0, 1].map(|server| groups.servers[server].id());
    let before = servers.map(|server| {
        let bytes = Some(status_bytes(server, "VmSize") + GROWTH_BYTES_MAX + RESERVED_BYTES);
        let limit = Rlimit {
            current: bytes,
            maximum: bytes,
        };
        prlimit(Pid::from_raw(server as i32), Resource::As, limit).expect("it is a child");
        status_bytes(server, "VmRSS")
    });
    let _slow = connect_slow_clients(port(&groups, HOME), key.trim(), sends);
    loop {
        let has_read_all = servers.into_iter().all(is_idle);
        quiet.assert_served();
        if has_read_all {
            break;
        }
    }
    for (server, before) in servers.into_iter().zip(before) {
        let growth = status_bytes(server, "VmHWM") - before;
        println!("a server has grown by {} MB", growth / 1_000_000);
        assert!(growth < GROWTH_BYTES_MAX);
    }
}

/// Makes a test of each kind of slow client, at its port.
macro_rules! tests {
    ($($kind:ident at $port:ident,)*) => {$(
        #[test]
        fn $kind() {
            let name = concat!("groups::slow_clients::", stringify!($kind));
            in_network_namespace(name, || assert_bounded(Groups::$port, |it| it.$kind()));
        }
    )*};
}

tests! {
    incomplete_http1_body at http,
    incomplete_http2_bodies at http,
    incomplete_native_requests at client,
    unread_http1_answers at http,
    unread_http2_answers at http,
    unread_http2_pages at http,
    unread_http2_streams at http,
    unread_native_answers at client,
}

#[test]
fn connections_wait_in_the_kernel_while_a_server_is_busy() {
    let groups = Groups::home_only(&[]);
    groups.servers[HOME].signal(Signal::STOP);
    for address in [groups.http(HOME), groups.client(HOME)] {
        let connect = |_| TcpStream::connect_timeout(&address, PATIENCE).expect("there is room");
        drop(Vec::from_iter((0..CONNECTIONS).map(connect)));
    }
    groups.servers[HOME].signal(Signal::CONT);
}
