//! `tenure serve`: it starts, reports errors, and a cluster of three survives the loss of one
//! server.

use crate::runner::{RunningProcess, assert_fails, free_ports, output, signal, tenure};
use rustix::process::Signal;
use std::fs;
use std::net::TcpListener;
use std::path::Path;
use std::time::Instant;
use tenure_tests::members::Members;

fn text(path: &Path) -> &str {
    path.to_str().expect("the folder's name is text")
}

fn number_after<'a>(line: &'a str, word: &str) -> &'a str {
    let rest = line.split(word).nth(1).expect("the word is there");
    let end = rest.find(|c: char| !c.is_ascii_digit());
    &rest[..end.unwrap_or(rest.len())]
}

#[test]
fn one_server_starts_without_any_configuration_and_stops_when_asked() {
    let folder = tempfile::tempdir().expect("there is room");
    let (data, port) = (folder.path().join("data"), free_ports().to_string());
    let began = Instant::now();
    let words = ["serve", "--dev", "--data", text(&data), "--port", &port];
    let mut server = RunningProcess::start(&words);
    let line = server.line_with("one development server");
    assert!(line.contains("Loopback only, no TLS"), "{line}");
    server.line_with("native 127.0.0.1:");
    assert!(began.elapsed().as_secs() < 10, "it starts at once");
    let native = port.parse::<u16>().expect("a port") + 1;
    server.line_with(&format!("export TENURE_ENDPOINTS=127.0.0.1:{native}"));

    // Another server with the same directory and other ports.
    let other = (free_ports()).to_string();
    let second = output(&["serve", "--dev", "--data", text(&data), "--port", &other]);
    let parts = [text(&data), "in use by another server", "--data"];
    assert_fails(&second, 71, &parts);
    let three = [&words[..], &["--servers", "3"]].concat();
    let three = output(&three);
    assert_fails(&three, 71, &["in use", "stop the other server"]);
    assert!(three.stdout.is_empty(), "there is no banner");
    assert!(server.stop(), "it ends well");
    let mut again = RunningProcess::start(&words);
    again.line_with("one development server");
    assert!(again.stop());
}

/// The disk with the server's log file is full.
#[test]
fn a_server_whose_log_can_not_be_written_serves_and_ends_well() {
    let folder = tempfile::tempdir().expect("there is room");
    let (data, port) = (folder.path().join("data"), free_ports());
    let words = ["serve", "--dev", "--data", text(&data), "--port"];
    let full = fs::File::options().write(true).open("/dev/full");
    let mut command = tenure(&words);
    command.arg(port.to_string()).env("TENURE_LOG", "trace");
    let mut server = RunningProcess::run(command.stderr(full.expect("Linux has it")));
    server.line_with("native 127.0.0.1:");
    let endpoint = format!("127.0.0.1:{}", port + 1);
    let taken = output(&["acquire", "a", "--endpoints", &endpoint]);
    assert!(taken.status.success(), "{taken:?}");
    assert!(server.stop(), "it ends well");
}

#[test]
fn a_port_in_use_is_named() {
    let folder = tempfile::tempdir().expect("there is room");
    let port = free_ports();
    let _taken = TcpListener::bind(("127.0.0.1", port + 1)).expect("it was free");
    let data = folder.path().join("data");
    let port = port.to_string();
    let failed = output(&["serve", "--dev", "--data", text(&data), "--port", &port]);
    let address = format!("127.0.0.1:{}", port.parse::<u16>().expect("a port") + 1);
    assert_fails(&failed, 71, &["native clients", &address, "in use"]);
    assert!(!data.exists(), "nothing was touched");
}

#[test]
fn a_wrong_configuration_is_named() {
    let folder = tempfile::tempdir().expect("there is room");
    let file = folder.path().join("tenure.toml");
    let missing = output(&["serve", "--config", text(&file)]);
    assert_fails(&missing, 78, &[text(&file), "No such file"]);
    fs::write(&file, "cluster = \"shop\"\nidd = 1\n").expect("there is room");
    let typo = output(&["serve", "--config", text(&file)]);
    assert_fails(&typo, 78, &["tenure.toml:2", "unknown field `idd`"]);
    let cluster = output(&["serve", "--dev", "--servers", "3", "--member", "4"]);
    assert_fails(&cluster, 78, &["--member 4", "from 1 to 3"]);
}

#[test]
fn why_a_server_ended_is_an_object_where_its_log_is() {
    let mut command = tenure(&["serve", "--config", "nowhere.toml", "--log-format", "json"]);
    // Even if only one module is logged.
    let ended = command.env("TENURE_LOG", "tenure_http=debug").output();
    let ended = ended.expect("the binary runs");
    let parts = [
        "{\"time\":\"",
        "\"level\":\"error\"",
        "\"exit_code\":78",
        "nowhere.toml",
    ];
    assert_fails(&ended, 78, &parts);
}

#[test]
fn a_data_directory_of_another_server_is_refused() {
    let folder = tempfile::tempdir().expect("there is room");
    let (data, base) = (folder.path(), free_ports());
    fs::write(data.join("token.key"), "0".repeat(64)).expect("there is room");
    let file = data.join("tenure.toml");
    let write = |cluster: &str| {
        let [http, client, peer] =
            [base, base + 1, base + 2].map(|port| format!("127.0.0.1:{port}"));
        let config = format!(
            "cluster = {cluster:?}\nid = 1\ndata = \"data\"\n[members]\n\
             1 = {{ peer = {peer:?}, client = {client:?}, http = {http:?} }}\n"
        );
        fs::write(&file, config).expect("there is room");
    };
    write("shop");
    let mut server = RunningProcess::start(&["serve", "--config", text(&file), "--bootstrap"]);
    while !data.join("data/superblock").exists() {
        std::thread::yield_now();
        assert!(matches!(server.child.try_wait(), Ok(None)), "it runs");
    }
    drop(server);
    write("bank");
    let failed = output(&["serve", "--config", text(&file)]);
    assert_fails(&failed, 78, &["belongs to cluster"]);
}

#[test]
fn three_servers_survive_the_death_of_their_leader() {
    let folder = tempfile::tempdir().expect("there is room");
    let (data, port) = (text(folder.path()), free_ports().to_string());
    let words = [
        "serve",
        "--dev",
        "--servers",
        "3",
        "--data",
        data,
        "--port",
        &port,
    ];
    let mut servers = RunningProcess::start(&words);
    let first = servers.line_with("leads. To see a failover");
    let (member, pid) = (
        number_after(&first, "Server "),
        number_after(&first, "(pid "),
    );
    signal("-KILL", pid.parse().expect("it is a pid"));
    let lines = servers.lines_until("has ended. Restart it");
    let (gone, before) = lines.split_last().expect("it is told");
    assert!(
        gone.starts_with(&format!("Server {member} (pid {pid})")),
        "{gone}"
    );
    // After a stall another server may lead before this one is gone, or before that is printed.
    let last = before.iter().rfind(|line| line.contains(" leads"));
    if last.is_none_or(|line| line.starts_with(&format!("Server {member} "))) {
        let next = servers.line_with("leads, ");
        assert!(next.contains("s after the last leader ended"), "{next}");
        assert!(!next.starts_with(&format!("Server {member} ")), "{next}");
    }

    // It returns as a member under the new leader.
    let again = [&words[..], &["--member", member]].concat();
    let mut back = RunningProcess::start(&again);
    back.line_with(&format!("server {member} of 3"));
    assert!(back.stop(), "it ran until it was asked to stop");
    assert!(servers.stop());
}

#[test]
fn the_tls_of_development_servers_is_not_ignored_for_others() {
    let failed = output(&["serve", "--tls", "--config", "missing.toml"]);
    let error = String::from_utf8_lossy(&failed.stderr);
    assert!(error.contains("'--tls' cannot be used with"), "{error}");
}

/// With a token key the command line tries TLS first.
#[test]
fn an_operator_with_the_token_key_causes_no_warning_at_a_server_without_tls() {
    let mut members = Members::bootstrap(1);
    let listed = output(&["ls", "--root", text(&members.config_file(1))]);
    assert!(listed.status.success(), "{listed:?}");
    members.signal(1, Signal::TERM);
    let (_, log) = members.wait_for_exit(1);
    assert!(!log.contains("closing the connection"), "{log}");
}
