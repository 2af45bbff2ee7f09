//! Clients whose server is cut off while they wait there.

use serde_json::Value;
use std::process::Command;
use std::time::Instant;
use tenure_tests::binary::tenure;
use tenure_tests::http::Http;
use tenure_tests::members::{Members, PATIENCE, wait_until};
use tenure_tests::network::{Network, in_network_namespace};
use tenure_tests::process::Process;

const LOCK: &str = "/v1/locks/job";
const WAIT: &str = "/v1/locks/job?wait=1h";
const WORKERS: &str = "/v1/locks/%7B_queue=%22q%22,_take=%22oldest%22%7D";
const KEY: &[(&str, &str)] = &[("Idempotency-Key", "second")];
/// The last chunk of an answer.
const END: &str = "0\r\n\r\n";

#[test]
fn clients_leave_a_server_that_is_cut_off_from_all_others() {
    let name = "client_failover::clients_leave_a_server_that_is_cut_off_from_all_others";
    in_network_namespace(name, || {
        check_client_failover(|network, server, _| network.isolate(server))
    });
}

#[test]
fn clients_leave_a_server_that_is_cut_off_from_the_leader() {
    let name = "client_failover::clients_leave_a_server_that_is_cut_off_from_the_leader";
    in_network_namespace(name, || check_client_failover(Network::separate));
}

/// `cut` gets the server of the clients, and the leader.
fn check_client_failover(cut: fn(&Network, usize, usize)) {
    let mut members = Members::in_network(3);
    members.start_all();
    let leader = members.leader(PATIENCE);
    let server = 1 + leader % 3;
    let begin = |member, method: &str, target: &str, headers: &[(&str, &str)]| {
        let mut http = Http::connect(members.http(member), PATIENCE).expect("it listens");
        let sent = http.send_request(method, target, headers, "");
        sent.expect("it is connected");
        http
    };
    let until = || Instant::now() + PATIENCE;
    let answer = |mut http: Http| -> Value { http.receive(until()).expect("it answers").json() };
    let wait_for_queue = |lock: &str, length: u64| {
        wait_until("the claims wait", || {
            answer(begin(server, "GET", lock, &[]))["waiting"] == length
        });
    };
    let held = answer(begin(leader, "POST", "/v1/locks/job?ttl=none", &[]));

    // The command line begins at any of its servers, so of several commands some are likely to move.
    let endpoints = [server, leader].map(|member| members.client(member).to_string());
    let mut commands = [(); 4].map(|()| {
        let mut command = Command::new(tenure());
        command.env("TENURE_ENDPOINTS", endpoints.join(","));
        Process::start(command.args(["lock", "job", "--wait", "1h", "--", "true"]))
    });
    wait_for_queue(LOCK, 4);
    let keyed = begin(server, "POST", WAIT, KEY);
    wait_for_queue(LOCK, 5);
    let connected = begin(server, "POST", "/v1/locks/job?wait=1h&ttl=connection", &[]);
    wait_for_queue(LOCK, 6);
    let worker = begin(server, "POST", "/v1/queues/q:take?wait=1h", &[]);
    wait_for_queue(WORKERS, 1);
    let poll = begin(server, "GET", "/v1/events?lock=quiet&wait=50s", &[]);
    let accept = [("Accept", "text/event-stream")];
    let mut stream = begin(server, "GET", "/v1/events?lock=quiet", &accept);
    stream.receive_until("retry:", until()).expect("it begins");
    let mut holder = begin(server, "POST", "/v1/locks/other?ttl=connection", &[]);
    holder
        .receive_until("fence", until())
        .expect("it is granted");

    cut(members.network(), server, leader);
    for wait in [keyed, connected, worker] {
        assert_eq!(answer(wait)["code"], "outcome-unknown");
    }
    assert_eq!(answer(poll)["code"], "no-quorum");
    for mut connection in [stream, holder] {
        connection.receive_until(END, until()).expect("it ends");
    }
    let position = answer(begin(leader, "POST", &format!("{WAIT}&async=true"), KEY));
    assert_eq!(position["position"], 5, "{position}");
    let keyed = begin(leader, "POST", WAIT, KEY);
    let token = [("Lock-Token", held["token"].as_str().expect("it is granted"))];
    answer(begin(leader, "DELETE", LOCK, &token));
    let grant = answer(keyed);
    let token = [(
        "Lock-Token",
        grant["token"].as_str().expect("it is granted"),
    )];
    answer(begin(leader, "DELETE", LOCK, &token));
    for command in &mut commands {
        assert!(
            command.wait_for_exit(PATIENCE).success(),
            "{}",
            command.output()
        );
    }
}
