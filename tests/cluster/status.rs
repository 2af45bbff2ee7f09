//! The state of all servers, as one of them reports it.

use rustix::process::Signal;
use serde_json::Value;
use tenure_tests::http::Http;
use tenure_tests::members::{Members, PATIENCE, wait_until};

/// An operator can ask any server that is left. For each of the others it reports why that does not
/// answer.
#[test]
fn one_server_tells_how_all_are_without_a_majority() {
    let mut members = Members::new(3);
    members.start_all();
    members.leader(PATIENCE);
    // On a busy machine a server may be late at first.
    wait_until("all say how they are", || {
        let mut servers = server_statuses(&members).into_iter();
        servers.all(|server| {
            let free = server["status"]["disk"]["free_bytes"].as_u64();
            server["status"]["id"] == server["id"] && free > Some(0)
        })
    });

    members.signal(2, Signal::STOP);
    members.kill(3);
    let servers = server_statuses(&members);

    assert_eq!(servers[0]["status"]["id"], 1);
    assert_eq!(servers[1]["error"], "no answer within 1 s");
    let gone = servers[2]["error"].as_str().unwrap_or_default();
    assert!(gone.contains("refused"), "{gone}");
    members.signal(2, Signal::CONT);
}

fn server_statuses(members: &Members) -> Vec<Value> {
    let mut http = Http::connect(members.http(1), PATIENCE).expect("it listens");
    let answer = http.request("GET", "/v1/servers", &[], PATIENCE);
    let mut body = answer.expect("it answers").json();
    serde_json::from_value(body["servers"].take()).expect("it is a list")
}
