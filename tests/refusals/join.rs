//! Servers that a cluster does not accept, or not yet.

use crate::common::assert_exits_with;
use std::fs;
use std::process::Command;
use tenure_tests::binary::tenure;
use tenure_tests::http::Http;
use tenure_tests::members::{Members, PATIENCE};

/// Checks the line with which a refused server ends.
fn assert_refused(members: &Members, member: usize, code: i32, words: &[&str]) {
    assert_exits_with(&mut members.command(member), code, words);
    let data = members.data(member).join("superblock");
    assert!(!data.exists(), "nothing was made");
}

fn members_listed(members: &Members) -> usize {
    let http = Http::connect(members.http(1), PATIENCE);
    let mut http = http.expect("it listens");
    let answer = http.request("GET", "/v1/members", &[], PATIENCE);
    let listed = answer.expect("it answers").json();
    listed["members"].as_array().map_or(0, Vec::len)
}

#[test]
fn a_server_without_a_good_invitation_is_told_why() {
    let members = Members::bootstrap(3);
    fs::write(members.token_file(2), "guessed\n").expect("the file can be written");
    assert_refused(&members, 2, 78, &["2.token", "64 hex digits"]);
    let guessed = "0f".repeat(32);
    fs::write(members.token_file(2), guessed).expect("the file can be written");
    assert_refused(&members, 2, 77, &["there is no invitation", "not-invited"]);
    members.invite(2, &["ttl=0"]);
    assert_refused(&members, 2, 77, &["has expired", "invitation-over"]);
    fs::remove_file(members.token_file(2)).expect("it is there");
    assert_refused(&members, 2, 78, &["2.token", "No such file"]);
    assert_eq!(members_listed(&members), 1, "no server was admitted");
}

/// Each of them would refuse the tokens of the other.
#[test]
fn a_server_with_another_token_key_does_not_join() {
    let members = Members::bootstrap(2);
    members.invite(2, &[]);
    let mut made = Command::new(tenure());
    let made = made.arg("token-key").arg(members.path().join("other.key"));
    let made = made.output().expect("it runs");
    assert!(made.status.success(), "{made:?}");
    let file = members.config_file(2);
    let text = fs::read_to_string(&file).expect("it is there");
    let text = text.replace("\"token.key\"", "\"other.key\"");
    fs::write(&file, text).expect("there is room");
    assert_refused(&members, 2, 78, &["have another token key"]);
    assert_eq!(members_listed(&members), 1);
}

#[test]
fn an_invitation_is_good_for_one_server() {
    let mut members = Members::bootstrap(3);
    members.invite(2, &["role=observer", "approve=true"]);
    fs::copy(members.token_file(2), members.token_file(3)).expect("there is room");
    members.start(2);
    let waits = |line: &str| line.contains("tenure member approve 2").then_some(());
    members
        .process(2)
        .wait_for_line(PATIENCE, "that it waits", waits);
    assert_refused(&members, 3, 77, &["used by server 2", "invitation-used"]);
    // It returns as the same member, without another invitation.
    members.kill(2);
    members.start(2);
    members
        .process(2)
        .wait_for_line(PATIENCE, "that it waits", waits);
    assert_eq!(members_listed(&members), 2);
}

#[test]
fn a_server_that_is_removed_before_its_approval_exits_with_a_message() {
    let mut members = Members::bootstrap(2);
    members.invite(2, &["role=observer", "approve=true"]);
    members.start(2);
    let waits = |line: &str| line.contains("tenure member approve 2").then_some(());
    members
        .process(2)
        .wait_for_line(PATIENCE, "that it waits", waits);
    members.run_member_command(&["remove", "2"], &[]);
    let (code, output) = members.wait_for_exit(2);
    assert_eq!(code, Some(77), "{output}");
    let last = output.lines().last().unwrap_or_default();
    assert!(
        last.contains("no longer a member of this cluster"),
        "{output}"
    );
    // Each later start ends in the same way.
    assert_exits_with(
        &mut members.command(2),
        77,
        &["no longer a member of this cluster"],
    );
}

#[test]
fn an_empty_directory_does_not_come_back_with_a_number_that_votes() {
    let members = Members::bootstrap(2);
    let text = members.listen_config(2) + "[join]\naddresses = [\"HTTP\"]\nid = 1\n";
    let text = text.replace("HTTP", &members.http(1).to_string());
    fs::write(members.config_file(2), text).expect("the file can be written");
    let words = ["server 1 is a voter", "tenure member replace 1"];
    assert_refused(&members, 2, 77, &words);
}

#[test]
fn an_empty_directory_must_be_told_how_to_begin() {
    let members = Members::new(1);
    assert_refused(&members, 1, 78, &["is empty", "--bootstrap", "not mounted"]);
    let text = members.listen_config(1);
    fs::write(members.config_file(1), text).expect("the file can be written");
    assert_refused(&members, 1, 78, &["is empty", "--bootstrap", "[join]"]);
}

#[test]
fn a_cluster_is_founded_once() {
    let mut members = Members::bootstrap(1);
    members.kill(1);
    let mut again = members.command(1);
    assert_exits_with(
        again.arg("--bootstrap"),
        78,
        &["already belongs to a cluster"],
    );
    members.start(1);
    assert_eq!(members.leader(PATIENCE), 1, "without the word it goes on");
}

#[test]
fn flags_alone_bootstrap_a_cluster_and_join_it() {
    let mut members = Members::new(2);
    let serve = |member: usize| {
        let mut command = Command::new(tenure());
        let key = members.path().join("token.key");
        command
            .args([
                "serve",
                "--listen",
                &members.http(member).to_string(),
                "--data",
            ])
            .arg(members.data(member))
            .arg("--token-key")
            .arg(key);
        command
    };
    let (mut first, mut second) = (serve(1), serve(2));
    members.start_with(1, first.arg("--bootstrap"));
    members.leader(PATIENCE);
    members.invite(2, &["role=observer"]);
    // Nothing listens at the first address.
    let addresses = format!("127.0.0.1:1,{}", members.http(1));
    second.args(["--join", &addresses, "--token-file"]);
    second.arg(members.token_file(2));
    members.start_with(2, &mut second);
    members
        .process(2)
        .wait_for_line(PATIENCE, "a leader", |line| {
            line.contains("follows").then_some(())
        });
    members.invite(2, &["approve=true", "ttl=10m"]);
    let listed = members.run_member_command(&["ls"], &[]);
    let lines: Vec<&str> = listed.lines().collect();
    let [_, first, second, invitation] = lines[..] else {
        panic!("a head, two members and an invitation: {listed}");
    };
    assert!(first.starts_with("1   leads  voter "), "{listed}");
    assert!(second.starts_with("2   up     observer "), "{listed}");
    assert!(
        invitation.contains("role voter, needs approval"),
        "{listed}"
    );
    let hash = invitation.split(' ').nth(1).expect("it has a hash");
    members.run_member_command(&["uninvite", hash], &[]);
    assert_eq!(members.run_member_command(&["ls"], &[]).lines().count(), 3);
}
