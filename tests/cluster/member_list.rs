//! A file with `[members]` or `hosts` still starts its server after a restore or a replacement.

use crate::tls::output_text;
use std::fs;
use std::process::Command;
use tenure_tests::binary::tenure;
use tenure_tests::members::{Members, PATIENCE, wait_until};

/// Runs a command in the folder of the cluster, and returns its output.
fn run(members: &Members, line: &str) -> String {
    let mut command = Command::new(tenure());
    command.args(line.split(' ')).current_dir(members.path());
    output_text(&command.output().expect("it runs"))
}

fn write_file(members: &Members, member: usize, text: &str) {
    fs::write(members.config_file(member), text).expect("there is room");
}

fn lose(members: &mut Members, member: usize) {
    members.kill(member);
    fs::remove_dir_all(members.data(member)).expect("it exists");
}

/// Whether the member with this number votes, according to a running server.
fn votes(members: &Members, id: u64) -> bool {
    let list = members.run_member_command(&["ls"], &["-o", "json"]);
    let list: serde_json::Value = serde_json::from_str(&list).expect("it is JSON");
    let mut rows = list["members"].as_array().expect("it is a list").iter();
    rows.any(|it| it["id"] == id && it["role"] == "voter")
}

/// Starts a server with its file and an invitation, and waits until it votes as `id`.
fn join(members: &mut Members, member: usize, id: u64) {
    let invitation = members.run_member_command(&["invite"], &[]);
    let (mut serve, at) = (members.command(member), members.http(1).to_string());
    members.start_with(
        member,
        serve.args(["--join", &at, "--invite", invitation.trim()]),
    );
    wait_until("it votes", || votes(members, id));
}

fn start_with_lock() -> Members {
    let mut members = Members::new(3);
    members.start_all();
    run(&members, "acquire kept --ttl 1h --holder ann --root 1.toml");
    members
}

fn assert_all_restart(members: &mut Members) {
    (1..=3).for_each(|member| members.kill(member));
    members.start_all();
    for member in 1..=3 {
        let show = format!("show kept --endpoints {}", members.client(member));
        wait_until("the lock is held", || run(members, &show).contains(" ann "));
    }
}

/// Neither the start nor `doctor` accepts the data of server 3 with the file of server 2.
fn assert_other_data_is_refused(members: &mut Members) {
    const CURE: &str = "check `data`, `cluster` and `id`";
    (2..=3).for_each(|member| members.kill(member));
    assert!(run(members, "doctor --config 3.toml").contains("3.toml is valid"));
    write_file(
        members,
        2,
        &members.config("kill", 2).replace("data-2", "data-3"),
    );
    assert!(run(members, "doctor --config 2.toml").contains("2.toml is invalid"));
    members.start(2);
    let (code, output) = members.wait_for_exit(2);
    assert!(code == Some(78) && output.contains(CURE), "{output}");
}

#[test]
fn restored_servers_restart_with_their_lists() {
    let mut members = start_with_lock();
    // The ID of the second restored cluster shows no relation to the name in the files.
    for first_file in [members.config("kill", 1), members.listen_config(1)] {
        let saved = run(&members, "snapshot save backup --root 1.toml");
        let backup = members.path().join("backup");
        assert!(backup.exists(), "{saved}");
        (1..=3).for_each(|member| lose(&mut members, member));
        write_file(&members, 1, &members.listen_config(1));
        let mut serve = members.command(1);
        members.start_with(1, serve.arg("--restore").arg(&backup));
        members.leader(PATIENCE);
        fs::remove_file(backup).expect("it exists");
        // Each gets the number that the list gives to the other.
        join(&mut members, 3, 2);
        join(&mut members, 2, 3);
        write_file(&members, 1, &first_file);
        assert_all_restart(&mut members);
    }
    assert_other_data_is_refused(&mut members);
}

#[test]
fn a_successor_restarts_with_an_extended_list() {
    let mut members = start_with_lock();
    lose(&mut members, 3);
    members.leader(PATIENCE);
    members.run_member_command(&["remove", "3"], &[]);
    wait_until("it has left", || !votes(&members, 3));
    join(&mut members, 3, 4);
    let peer = members.peer(5);
    let client = members.client(5);
    let http = members.http(5);
    let fifth = format!("5 = {{ peer = '{peer}', client = '{client}', http = '{http}' }}");
    for member in 1..=3 {
        write_file(&members, member, &(members.config("kill", member) + &fifth));
    }
    assert_all_restart(&mut members);
    members.run_member_command(&["transfer", "4"], &[]);
    wait_until("the successor leads", || {
        members.state(3, PATIENCE).is_some_and(|it| it.is_leader)
    });
    assert_eq!(members.leader(PATIENCE), 3);
}

#[test]
fn a_founder_refuses_the_data_of_another() {
    assert_other_data_is_refused(&mut start_with_lock());
}

/// Gives each of these servers a file with `hosts`. They need `id`, because they share a machine.
fn write_hosts(members: &Members, listed: &[usize]) {
    let hosts = Vec::from_iter(listed.iter().map(|it| members.http(*it).to_string()));
    for (id, member) in (1..).zip(listed) {
        let text = format!(
            "cluster = 'kill'\nid = {id}\ndata = 'data-{member}'\ntoken_key = 'token.key'\nhosts = {hosts:?}"
        );
        write_file(members, *member, &text);
    }
}

fn bootstrap(members: &mut Members, member: usize) {
    let mut serve = members.command(member);
    members.start_with(member, serve.arg("--bootstrap"));
}

fn assert_exits(members: &mut Members, member: usize, cause: &str) {
    let (code, output) = members.wait_for_exit(member);
    assert!(code != Some(0) && output.contains(cause), "{output}");
}

#[test]
fn hosts_create_a_cluster_only_with_bootstrap_and_only_once() {
    let mut members = Members::new(3);
    write_hosts(&members, &[1, 2, 3]);
    members.start(1);
    assert_exits(&mut members, 1, "If the cluster has never run");

    bootstrap(&mut members, 1);
    wait_until("it waits", || members.data(1).join("founding").exists());
    members.kill(1);
    members.start(1);
    (2..=3).for_each(|member| bootstrap(&mut members, member));
    wait_until("all have data", || {
        (1..=3).all(|it| members.data(it).join("members").exists())
    });

    members.kill(3);
    bootstrap(&mut members, 3);
    assert_exits(&mut members, 3, "start without --bootstrap");
    fs::remove_dir_all(members.data(3)).expect("it exists");
    bootstrap(&mut members, 3);
    assert_exits(&mut members, 3, "refuses server 3");
}

#[test]
fn hosts_stay_valid_through_restores_and_in_another_order() {
    let mut members = start_with_lock();
    write_hosts(&members, &[3, 1, 2]);
    assert_all_restart(&mut members);
    for backup in ["first", "second"] {
        run(&members, &format!("snapshot save {backup} --root 1.toml"));
        (1..=3).for_each(|member| lose(&mut members, member));
        let mut serve = members.command(1);
        serve.arg("--restore").arg(members.path().join(backup));
        members.start_with(1, &mut serve);
        members.leader(PATIENCE);
        join(&mut members, 3, 2);
        join(&mut members, 2, 3);
        assert_all_restart(&mut members);
    }
    (2..=3).for_each(|member| members.kill(member));
    fs::remove_dir_all(members.data(2)).expect("it exists");
    fs::rename(members.data(3), members.data(2)).expect("it exists");
    assert!(run(&members, "doctor --config 2.toml").contains("2.toml is invalid"));
    members.start(2);
    assert_exits(&mut members, 2, "has the data of the server at");
}

#[test]
fn doctor_warns_of_two_voters_only_if_there_were_more() {
    let warns = |members: &Members| {
        let report = || run(members, "doctor --root 1.toml");
        wait_until("two vote", || report().contains("2 of 2 voters answer"));
        report().contains("a voter was removed")
    };
    let mut listed = Members::new(2);
    listed.start_all();
    assert!(!warns(&listed));

    let mut grown = Members::bootstrap(2);
    join(&mut grown, 2, 2);
    assert!(!warns(&grown));

    let shrunk = start_with_lock();
    shrunk.run_member_command(&["remove", "3"], &[]);
    wait_until("it warns", || warns(&shrunk));
}
