//! Clients that share no code with ours speak to a secure server.

use crate::dev_cluster::free_ports;
use std::fs;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;
use tenure_tests::binary::{can_run_program, tenure, tests};
use tenure_tests::process::Process;

const TIMEOUT: Duration = Duration::from_secs(60);

#[test]
fn python_takes_and_releases_a_lock() {
    takes_and_releases_a_lock("python3", "client.py");
}

#[test]
fn node_takes_and_releases_a_lock() {
    takes_and_releases_a_lock("node", "client.mjs");
}

#[test]
fn java_takes_and_releases_a_lock() {
    takes_and_releases_a_lock("java", "Client.java");
}

#[test]
fn openssl_gets_no_older_version_of_tls() {
    if !can_run_program("openssl") {
        return;
    }
    with_secure_server(|port, _, authority| {
        let connect = |version: &str| {
            let mut command = Command::new("openssl");
            command.args(["s_client", "-brief", "-verify_return_error", "-verify_ip"]);
            command.args(["127.0.0.1", "-connect", &format!("127.0.0.1:{port}")]);
            command.args([version, "-CAfile"]).arg(authority);
            let output = command.stdin(Stdio::null()).output().expect("it runs");
            let printed = [output.stdout, output.stderr].concat();
            let printed = String::from_utf8_lossy(&printed).into_owned();
            (output.status.success(), printed)
        };
        let (is_connected, printed) = connect("-tls1_3");
        assert!(
            is_connected && printed.contains("Verification: OK"),
            "{printed}"
        );
        let (is_connected, printed) = connect("-tls1_2");
        assert!(!is_connected, "{printed}");
    });
}

/// Runs a client with `program`. It prints two answers, and the version of TLS.
fn takes_and_releases_a_lock(program: &str, client: &str) {
    if !can_run_program(program) {
        return;
    }
    with_secure_server(|port, key, authority| {
        let mut command = Command::new(program);
        command.arg(tests().join("cluster/third_party_clients").join(client));
        let output = run(command.args([port, key]).arg(authority));
        assert_eq!(output, "200 TLSv1.3\n200\n");
    });
}

/// Calls `body` with the port of a server, an API key, and the file of its authority.
fn with_secure_server(body: impl FnOnce(&str, &str, &Path)) {
    let folder = tempfile::tempdir().expect("there is room");
    let data = folder.path().join("data").display().to_string();
    let port = free_ports().to_string();
    let mut serve = Command::new(tenure());
    let words = ["serve", "--dev", "--tls", "--port", &port, "--data", &data];
    let server = Process::start(serve.args(words));
    server.wait_for_line(TIMEOUT, "its addresses", |line| {
        line.contains("https").then_some(())
    });
    let allows = ["--allow", "lock deploy/*", "--root", &data];
    let key = run(Command::new(tenure())
        .args(["user", "add", "ci"])
        .args(allows));
    let address = format!("https://127.0.0.1:{port}/ca.crt");
    let authority = run(Command::new("curl").args(["-sk", &address]));
    let file = folder.path().join("ca.crt");
    fs::write(&file, authority).expect("there is room");
    body(&port, key.trim(), &file);
}

/// What a command prints that has to succeed.
fn run(command: &mut Command) -> String {
    let output = command.output().expect("it runs");
    assert!(output.status.success(), "{command:?}: {output:?}");
    String::from_utf8(output.stdout).expect("it is text")
}
