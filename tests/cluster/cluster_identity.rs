//! Clusters that share a token key, addresses or a name are told apart, and show their level.

use crate::tls::Cluster;
use std::fs;
use std::process::Command;
use tenure_core::base::feature_level::Level;
use tenure_tests::binary::tenure;
use tenure_tests::http::{Http, Response};
use tenure_tests::members::{Members, PATIENCE};

fn request(members: &Members, method: &str, path: &str, headers: &[(&str, &str)]) -> Response {
    let mut http = Http::connect(members.http(1), PATIENCE).expect("it listens");
    http.request(method, path, headers, PATIENCE)
        .expect("it answers")
}

/// The exit code and the output of a command.
fn run(words: &[&str]) -> (Option<i32>, String) {
    let output = Command::new(tenure()).args(words).output();
    let output = output.expect("it runs");
    let text = [output.stdout, output.stderr].concat();
    (output.status.code(), String::from_utf8_lossy(&text).into())
}

/// A running cluster of three, and a cluster that was restored from its backup at other addresses.
fn old_and_restored() -> (Members, Members) {
    let mut old = Members::new(3);
    old.start_all();
    let (backup, endpoint) = (old.path().join("backup"), old.client(1).to_string());
    let file = backup.display().to_string();
    let (code, output) = run(&["snapshot", "save", &file, "--endpoints", &endpoint]);
    assert_eq!(code, Some(0), "{output}");
    let new = Members::restored(1, &backup, &old.path().join("token.key"));
    (old, new)
}

fn assert_start_refused(members: &mut Members, member: usize, reason: &str) {
    members.start(member);
    let (code, output) = members.wait_for_exit(member);
    assert!(
        code == Some(78) && output.contains(reason),
        "{code:?}: {output}"
    );
}

#[test]
fn a_server_with_data_refuses_the_invitation_of_another_cluster() {
    let (mut old, restored) = old_and_restored();
    let stranger = Members::bootstrap(1);
    old.kill(2);
    let listed = fs::read_to_string(old.config_file(2)).expect("it exists");
    for (other, is_final, advice) in [
        (&stranger, false, "start without the invitation"),
        (&restored, true, "join the restored cluster"),
    ] {
        let address = other.http(1);
        let join = format!("[join]\naddresses = [\"{address}\"]\ntoken_file = \"2.token\"\n");
        fs::write(old.config_file(2), old.listen_config(2) + &join).expect("it can be written");
        fs::write(
            old.token_file(2),
            other.run_member_command(&["invite"], &[]),
        )
        .expect("it can be written");
        assert_start_refused(&mut old, 2, advice);
        assert_eq!(old.data(2).join("superseded").exists(), is_final);
    }
    let invited = fs::read_to_string(old.config_file(2)).expect("it exists");
    fs::write(old.config_file(2), listed).expect("it can be written");
    assert_start_refused(&mut old, 2, "that a restored one has replaced");

    fs::write(old.config_file(2), invited).expect("it can be written");
    fs::remove_dir_all(old.data(2)).expect("it exists");
    old.start(2);
    let has_joined = |line: &str| line.contains("this server follows").then_some(());
    old.process(2)
        .wait_for_line(PATIENCE, "it joins", has_joined);
}

/// Starts a server that has founded a cluster alone, with an invitation for an address that is down.
fn start_lone_founder(port: u16, invitation: &str) -> Members {
    let mut founder = Members::bootstrap(1);
    founder.kill(1);
    let join = format!("[join]\naddresses = ['127.0.0.1:{port}']\ntoken_file = '1.token'\n");
    let text = format!("require_keys = true\n{}{join}", founder.listen_config(1));
    fs::write(founder.config_file(1), text).expect("it can be written");
    fs::write(founder.token_file(1), invitation).expect("it can be written");
    founder.start(1);
    wait_for_log(&mut founder, "this server joins no cluster");
    wait_for_log(&mut founder, "this server leads");
    founder
}

fn wait_for_log(members: &mut Members, part: &str) {
    let is_it = |line: &str| line.contains(part).then_some(());
    members.process(1).wait_for_line(PATIENCE, part, is_it);
}

#[test]
fn a_lone_founder_serves_until_the_cluster_of_its_invitation_answers() {
    let mut cluster = Cluster::start(1);
    let line = cluster.api_key(&["member", "invite"]);
    let invitation = line.split_whitespace().find(|it| it.starts_with("tnr_"));
    cluster.servers.clear();
    let mut stale = start_lone_founder(cluster.port, &"12".repeat(32));
    let mut trial = start_lone_founder(cluster.port, invitation.expect(&line));

    let _server = cluster.serve(1);
    wait_for_log(&mut stale, "has another cluster");
    let (code, output) = trial.wait_for_exit(1);
    assert_eq!(code, Some(78), "{output}");
    assert!(output.contains("start without the invitation"), "{output}");
    let root = stale.config_file(1).display().to_string();
    let (code, output) = run(&["acquire", "job", "--root", &root]);
    assert_eq!(code, Some(0), "{output}");
}

#[test]
fn an_old_server_stops_when_the_restored_cluster_answers_at_its_address_to_join() {
    let (mut old, mut restored) = old_and_restored();
    old.kill(2);
    restored.kill(1);
    let join = format!("[join]\naddresses = [\"{}\"]\n", restored.http(1));
    fs::write(old.config_file(2), old.listen_config(2) + &join).expect("it can be written");
    old.start(2);
    let follows = |line: &str| line.contains("this server follows").then_some(());
    old.process(2).wait_for_line(PATIENCE, "it serves", follows);
    restored.start(1);
    let (code, output) = old.wait_for_exit(2);
    assert_eq!(code, Some(78), "{output}");
    let file = old.config_file(2).display().to_string();
    let (_, found) = run(&["doctor", "--config", &file]);
    assert!(found.contains("a restored one has replaced"), "{found}");
}

#[test]
fn old_servers_that_meet_the_restored_cluster_stop_for_good() {
    let mut members = Members::new(3);
    members.start_all();
    assert_eq!(request(&members, "POST", "/v1/locks/db", &[]).status, 200);
    (1..=3).for_each(|member| members.kill(member));
    let [backup, data] = [members.path().join("backup"), members.data(1)];
    let [backup, data] = [backup, data].map(|path| path.display().to_string());
    let (code, output) = run(&["snapshot", "save", &backup, "--data", &data]);
    assert_eq!(code, Some(0), "{output}");
    fs::remove_dir_all(&data).expect("it exists");
    fs::write(members.config_file(1), members.listen_config(1)).expect("it can be written");
    let mut restore = members.command(1);
    members.start_with(1, restore.args(["--restore", &backup]));
    members.leader(PATIENCE);

    for member in 2..=3 {
        assert_start_refused(&mut members, member, "was restored from a backup");
        assert_start_refused(&mut members, member, "that a restored one has replaced");
    }
    let is_named = |line: &str| line.contains("this one was restored from").then_some(());
    members
        .process(1)
        .wait_for_line(PATIENCE, "a warning", is_named);
    let old = members.config_file(2).display().to_string();
    let (code, found) = run(&["doctor", "--root", &old]);
    let is_seen = found.contains("--root belongs to another cluster");
    assert!(code == Some(1) && is_seen, "{found}");
}

#[test]
fn doctor_tells_a_restored_cluster_from_the_old_one_in_any_order() {
    let (old, new) = old_and_restored();
    let id = request(&old, "GET", "/v1/server", &[]).json()["cluster"].clone();
    let advice = format!(
        "stop all servers of cluster {}",
        id.as_str().expect("it has one")
    );
    let (old, new) = (old.client(1), new.client(1));
    for endpoints in [format!("{old},{new}"), format!("{new},{old}")] {
        let (code, found) = run(&["doctor", "--endpoints", &endpoints]);
        assert!(code == Some(1) && found.contains(&advice), "{found}");
    }
}

#[test]
fn a_cluster_that_is_founded_again_knows_no_session_of_the_lost_one() {
    let mut members = Members::new(1);
    let open = |members: &Members| request(members, "POST", "/v1/sessions?ttl=5m", &[]).json();
    members.start_all();
    let lost: Vec<_> = (0..3).map(|_| open(&members)).collect();
    members.kill(1);
    fs::remove_dir_all(members.data(1)).expect("it exists");
    members.start_all();
    let is_logged = |line: &str| line.contains("a new cluster is founded").then_some(());
    members
        .process(1)
        .wait_for_line(PATIENCE, "the founding", is_logged);
    let new: Vec<_> = (0..10).map(|_| open(&members)).collect();
    for session in lost {
        assert!(new.iter().all(|new| new["session"] != session["session"]));
        let [id, secret] = ["session", "secret"].map(|field| session[field].as_str());
        let path = format!("/v1/sessions/{}:keepalive", id.expect("it has one"));
        let secret = [("Lock-Session", secret.expect("it has one"))];
        let renewed = request(&members, "POST", &path, &secret);
        assert_eq!(renewed.json()["code"], "session-gone", "{}", renewed.body);
    }
}

#[test]
fn version_and_level_are_shown_everywhere() {
    let mut members = Members::bootstrap(1);
    let (version, level) = (env!("CARGO_PKG_VERSION"), Level::LATEST.get());
    let is_logged = |line: &str| {
        line.contains(&format!("cluster_level={level}"))
            .then_some(())
    };
    members
        .process(1)
        .wait_for_line(PATIENCE, "the level", is_logged);
    let program = format!("{version} (level {level})");
    assert_eq!(run(&["--version"]).1, format!("tenure {program}\n"));
    let (_, found) = run(&["doctor", "--endpoints", &members.client(1).to_string()]);
    let line = format!("one version: {program}; the cluster uses level {level}");
    assert!(found.contains(&line), "{found}");
    let status = request(&members, "GET", "/v1/server", &[]).json();
    assert!(status["level"] == level && status["program_level"] == level);
    let metrics = request(&members, "GET", "/metrics", &[]).body;
    let build = format!("tenure_build_info{{level=\"{level}\",version=\"{version}\"}} 1");
    for series in [build, format!("tenure_level {level}")] {
        assert!(metrics.lines().any(|line| line == series), "{series}");
    }
}
