//! A request in the logs of all servers that handle it.

use serde_json::Value;
use tenure_tests::http::Http;
use tenure_tests::members::{Members, PATIENCE};

const TRACE: &str = "4bf92f3577b34da6a3ce929d0e0e4736";

/// A JSON log line with this message about the request.
fn find_log_line(members: &mut Members, member: usize, message: &str) -> Value {
    members
        .process(member)
        .wait_for_line(PATIENCE, message, |line| {
            let line: Value = serde_json::from_str(line).ok()?;
            let is_it = line["request"] == TRACE && line["message"] == message;
            is_it.then_some(line)
        })
}

#[test]
fn a_request_has_one_name_in_the_logs_of_all_servers() {
    let mut members = Members::new(3);
    for member in 1..=3 {
        let mut command = members.command(member);
        let filter = "info,tenure_http=debug,tenure_host=debug";
        command.env("TENURE_LOG", filter);
        members.start_with(member, command.args(["--log-format", "json"]));
    }
    let leader = members.leader(PATIENCE);
    let follower = 1 + leader % 3;
    let mut http = Http::connect(members.http(follower), PATIENCE).expect("it listens");
    let traceparent = format!("00-{TRACE}-00f067aa0ba902b7-01");
    let headers = [("traceparent", traceparent.as_str())];
    let answer = http.request("POST", "/v1/locks/a?holder=ann", &headers, PATIENCE);
    let answer = answer.expect("it answers");
    assert_eq!(
        (answer.status, answer.header("request-id")),
        (200, Some(TRACE))
    );

    let line = find_log_line(&mut members, follower, "a request was answered");
    assert_eq!(
        (&line["server"], &line["status"]),
        (&follower.into(), &200.into())
    );
    // The path is logged without its query, which may contain a token.
    assert_eq!(
        (&line["method"], &line["path"]),
        (&"POST".into(), &"/v1/locks/a".into())
    );
    let line = find_log_line(&mut members, leader, "a majority has stored the request");
    assert_eq!(
        (&line["server"], &line["level"]),
        (&leader.into(), &"debug".into())
    );
    assert!(
        line["took_ms"].as_f64() > Some(0.0) && line["time"].is_string(),
        "{line}"
    );
    // The server passes the identifier on to the other servers that it asks.
    let answer = http.request("GET", "/v1/servers", &headers, PATIENCE);
    assert_eq!(answer.expect("it answers").status, 200);
    let line = find_log_line(&mut members, leader, "a request was answered");
    assert_eq!(line["path"], "/v1/server");
    for member in 1..=3 {
        let output = members.process(member).output();
        let odd = output
            .lines()
            .find(|line| serde_json::from_str::<Value>(line).is_err());
        assert_eq!(odd, None, "every line is an object");
    }
}
