//! `tenure doctor` before the servers start, while they are well, and when they are not.

use serde_json::Value;
use std::process::Command;
use tenure_tests::binary::tenure;
use tenure_tests::doctor::is_about_speed;
use tenure_tests::http::Http;
use tenure_tests::members::{Members, PATIENCE, wait_until};
use tenure_tests::network::in_network_namespace;

/// The problems that `doctor` reports, without those of the test machine's disk and speed.
fn reported_problems(words: &[&str]) -> Vec<String> {
    let output = Command::new(tenure())
        .args(["doctor", "-o", "json"])
        .args(words)
        .output()
        .expect("it runs");
    let report: Value = serde_json::from_slice(&output.stdout).expect("it is JSON");
    let code = if report["ok"] == true { 0 } else { 1 };
    assert_eq!(output.status.code(), Some(code), "{report}");
    let checks = report["checks"].as_array().expect("it is a list");
    let odd = checks.iter().filter(|check| {
        let is_of_disks = ["data", "disks"]
            .iter()
            .any(|group| check["group"] == *group);
        check["state"] != "ok" && !is_of_disks
    });
    let odd = odd.map(|check| format!("{}: {}", check["state"], check["what"]).replace('"', ""));
    odd.filter(|problem| !is_about_speed(problem)).collect()
}

/// Waits until all servers know the leader, which knows it first.
fn wait_until_leader_known(members: &Members) {
    wait_until("all know a leader", || {
        (1..=3).all(|member| {
            let state = members.state(member, PATIENCE);
            state.is_some_and(|state| state.leader.is_some())
        })
    });
}

#[test]
fn a_doctor_finds_what_is_wrong_and_nothing_else() {
    let mut members = Members::new(3);
    let file = members.config_file(1);
    let file = file.to_str().expect("it is text");
    let files = || {
        std::fs::read_dir(members.path())
            .expect("it is there")
            .count()
    };
    let before = files();
    assert_eq!(
        reported_problems(&["--config", file]),
        [""; 0],
        "before the first start"
    );
    assert_eq!(files(), before, "nothing was made");

    members.start_all();
    wait_until_leader_known(&members);
    let taken = reported_problems(&["--config", file]);
    assert_eq!(taken.len(), 3, "{taken:?}");
    assert!(
        taken[2].starts_with("wrong: the server can't listen for HTTP at "),
        "{taken:?}"
    );

    let endpoints = [1, 2, 3].map(|member| members.client(member).to_string());
    let endpoints = endpoints.join(",");
    assert_eq!(reported_problems(&["--endpoints", &endpoints]), [""; 0]);
    let stranger = format!("{endpoints},127.0.0.1:9");
    let expected = "wrong: 127.0.0.1:9 belongs to no member, and no server answers there";
    assert_eq!(reported_problems(&["--endpoints", &stranger]), [expected]);

    let leader = members.leader(PATIENCE);
    let [first, second] = [leader % 3 + 1, (leader + 1) % 3 + 1];
    members.kill(first);
    let down = format!("wrong: server {first} does not answer");
    let spare = "odd: 2 of 3 voters answer, and no more may fail";
    assert_eq!(
        reported_problems(&["--endpoints", &endpoints]),
        [&down, spare]
    );

    members.kill(second);
    let lost = reported_problems(&["--endpoints", &endpoints]);
    let needed = "wrong: 1 of 3 voters answer, and 2 are needed".to_owned();
    assert!(lost.contains(&needed), "{lost:?}");
}

#[test]
fn a_file_that_a_server_refuses_is_invalid() {
    let members = Members::new(1);
    let valid = members.listen_config(1);
    let file = members.config_file(1).display().to_string();
    let notify = "[notify]\nurl = \"https://localhost/\"";
    let http = members.http(1).to_string();
    for (text, cause) in [
        (valid.replace(&http, "192.0.2.1:7600"), "loopback"),
        (format!("tls = \"absent\"\n{valid}"), "absent"),
        (
            format!("{valid}{notify}\ntoken_file = \"absent\""),
            "absent",
        ),
        (format!("{valid}{notify}\nca_file = \"absent\""), "absent"),
    ] {
        std::fs::write(&file, &text).expect("there is room");
        let start = members.command(1).output().expect("it runs");
        let error = String::from_utf8_lossy(&start.stderr);
        assert!(error.contains(cause), "{text}: {error}");
        let problems = reported_problems(&["--config", &file]);
        let invalid = format!("wrong: {file} is invalid");
        assert!(problems.contains(&invalid), "{text}: {problems:?}");
    }
}

#[test]
fn voters_with_wrong_http_addresses_still_count_for_the_majority() {
    let mut members = Members::new(3);
    members.start_all();
    wait_until_leader_known(&members);
    let unused = Members::new(3);
    let mut http = Http::connect(members.http(1), PATIENCE).expect("it listens");
    for member in [2, 3] {
        let path = format!("/v1/members/{member}?http={}", unused.http(member));
        let changed = http
            .request("PATCH", &path, &[], PATIENCE)
            .expect("it answers");
        assert_eq!(changed.status, 200, "{changed:?}");
    }
    let endpoint = members.client(1).to_string();
    assert_eq!(
        reported_problems(&["--endpoints", &endpoint]),
        [
            "wrong: server 2 does not answer",
            "wrong: server 3 does not answer",
            "odd: a majority works, but only 1 of 3 voters answer over HTTP",
        ]
    );
}

/// This server reports that it knows no leader, and the others that it is down.
#[test]
fn a_server_that_hears_no_other_is_named_and_the_rest_is_well() {
    let name = "doctor::a_server_that_hears_no_other_is_named_and_the_rest_is_well";
    in_network_namespace(name, || {
        let mut members = Members::in_network(3);
        members.start_all();
        wait_until_leader_known(&members);
        let lost = members.leader(PATIENCE) % 3 + 1;
        members.network().isolate(lost);
        wait_until("it knows no leader", || {
            let state = members.state(lost, PATIENCE);
            state.is_some_and(|state| state.leader.is_none())
        });
        let leader = members.leader_except(lost, PATIENCE);
        let endpoint = members.client(lost).to_string();
        let expected = format!("wrong: server {lost} knows no leader, but server {leader} leads");
        assert_eq!(reported_problems(&["--endpoints", &endpoint]), [expected]);
    });
}

#[test]
fn an_endpoint_of_another_cluster_is_named() {
    let (mut ours, mut theirs) = (Members::new(1), Members::new(1));
    ours.start_all();
    theirs.start_all();
    let (own, other) = (ours.client(1), theirs.client(1));
    let expected = format!("wrong: {other} belongs to another cluster");
    assert_eq!(
        reported_problems(&["--endpoints", &format!("{own},{other}")]),
        [expected]
    );
}
