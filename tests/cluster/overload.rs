//! Many clients at one server, and more than it can serve.

use crate::tls::{Cluster, output_text};
use std::io::Read as _;
use std::net::TcpStream;
use std::process::Command;
use std::time::Instant;
use tenure_tests::binary::tenure;
use tenure_tests::http::Http;
use tenure_tests::members::{Members, PATIENCE};
use tenure_tests::native::Native;
use tenure_tests::process::Process;

/// The server needs 256 of the 356 descriptors itself. A quarter of the others is reserved for each
/// protocol, and both share the other half.
const CONNECTIONS_MAX: usize = 75;

/// The program with a low limit of descriptors, which a server raises to the allowed maximum.
fn with_few_descriptors() -> Command {
    let few = "ulimit -Sn 64 && ulimit -Hn 356 && exec \"$0\" \"$@\"";
    let mut command = Command::new("sh");
    command.args(["-c", few]).arg(tenure());
    command
}

#[test]
fn many_clients_leave_descriptors_for_other_uses() {
    let mut members = Members::new(1);
    let mut command = with_few_descriptors();
    let command = command.args(["serve", "--bootstrap", "--config"]);
    members.start_with(1, command.arg(members.config_file(1)));
    members.leader(PATIENCE);
    let connect = || Native::connect(members.client(1), PATIENCE);
    let until = Instant::now() + PATIENCE;
    let fill = |inside: &mut Vec<Native>| {
        // The connection of a client that left a moment ago may still count.
        while inside.len() < CONNECTIONS_MAX {
            inside.extend(connect());
            assert!(Instant::now() < until, "only {} are served", inside.len());
        }
    };
    let mut inside = Vec::new();
    fill(&mut inside);
    assert!(connect().is_err(), "one more is served");
    let mut http = Http::connect(members.http(1), PATIENCE).expect("it listens");
    let granted = http.request("POST", "/v1/locks/a?ttl=60s", &[], PATIENCE);
    assert_eq!(granted.expect("it answers").status, 200);
    inside.pop();
    fill(&mut inside);
}

#[test]
fn connections_that_begin_no_handshake_give_their_slots_back() {
    let mut cluster = Cluster::start(1);
    cluster.servers.clear();
    let mut command = with_few_descriptors();
    let server = Process::start(
        command
            .args(cluster.command(1).get_args())
            .env("TENURE_LOG", "info"),
    );
    let logs =
        |part: &str| server.wait_for_line(PATIENCE, part, |line| line.contains(part).then_some(()));
    logs("this server leads");
    let mut idle = Vec::new();
    for (port, full) in [
        (1, "native clients is reached"),
        (0, "HTTP clients is reached"),
    ] {
        let connect = |_| TcpStream::connect(("127.0.0.1", cluster.port + port));
        idle.extend((0..=CONNECTIONS_MAX).map(connect));
        logs(full);
    }
    let taken = cluster.run_as_operator(&["acquire", "a", "--patience", "20s"]);
    assert!(taken.status.success(), "{}", output_text(&taken));
    for stream in idle {
        let mut stream = stream.expect("it listens");
        stream
            .set_read_timeout(Some(PATIENCE))
            .expect("it is a socket");
        assert_eq!(stream.read(&mut [0]).expect("the server closes it"), 0);
    }
    let listed = cluster.run_as_operator(&["user", "ls"]);
    assert!(listed.status.success(), "{}", output_text(&listed));
}

/// Clients that wait for a lock, and clients that follow its events. Each has an idle connection.
const WAITERS: usize = 300;
const LISTENERS: usize = 100;

#[test]
fn a_crowd_that_waits_and_listens_hears_the_end() {
    let mut members = Members::new(1);
    members.start_all();
    let connect = || Http::connect(members.http(1), PATIENCE).expect("it listens");
    let mut holder = connect();
    let mut send = |method: &str, path: &str, token: &str| {
        let answer = holder.request(method, path, &[("Lock-Token", token)], PATIENCE);
        answer.expect("it answers").json()
    };
    let held = send("POST", "/v1/locks/crowd?ttl=none", "");
    let token = held["token"].as_str().expect("it is free");
    let begin = |target: &str, method: &str, headers: &[(&str, &str)]| {
        let mut one = connect();
        one.send_request(method, target, headers, "")
            .expect("it listens");
        one
    };
    let wait = |_| begin("/v1/locks/crowd?mode=shared&wait=10m", "POST", &[]);
    let mut waiters: Vec<Http> = (0..WAITERS).map(wait).collect();
    let until = Instant::now() + PATIENCE;
    while send("GET", "/v1/locks/crowd", "")["waiting"] != WAITERS {
        assert!(Instant::now() < until, "not all wait in line");
    }
    let accept = [("Accept", "text/event-stream")];
    let listen = |_| begin("/v1/events?lock=crowd", "GET", &accept);
    let mut listeners: Vec<Http> = (0..LISTENERS).map(listen).collect();
    for one in &mut listeners {
        one.receive_until("retry: ", until)
            .expect("its stream begins");
    }

    send("DELETE", "/v1/locks/crowd", token);
    let until = Instant::now() + PATIENCE;
    for one in &mut waiters {
        assert_eq!(one.receive(until).expect("it is its turn").status, 200);
    }
    for one in &mut listeners {
        one.receive_until("event: released", until)
            .expect("it is told");
    }
}
