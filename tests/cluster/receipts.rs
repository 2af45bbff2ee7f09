//! The JavaScript programs of the manual, run by Node.js: one checks receipts without the service,
//! and one is a client.

use std::io::Write;
use std::process::{Command, Output, Stdio};
use tempfile::TempDir;
use tenure_tests::binary::{read_page, tests};
use tenure_tests::http::Http;
use tenure_tests::members::{Members, PATIENCE};

/// The first program of a page, as `program.mjs` in a temporary folder.
fn program_of(page: &str) -> TempDir {
    let (_, program) = page.split_once("```js\n").expect("the manual has one");
    let (program, _) = program.split_once("```").expect("it ends");
    let folder = tempfile::tempdir().expect("there is room");
    std::fs::write(folder.path().join("program.mjs"), program).expect("there is room");
    folder
}

/// Checks a receipt without the service.
fn check(receipt: &str, keys: &str) -> Output {
    let folder = program_of(&read_page("use/signatures.md"));
    let file = folder.path().join("program.mjs");
    let mut node = Command::new("node")
        .args([file.as_os_str(), receipt.as_ref()])
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .expect("Node.js is there");
    let mut input = node.stdin.take().expect("it is piped");
    input.write_all(keys.as_bytes()).expect("it reads");
    drop(input);
    node.wait_with_output().expect("it ends")
}

#[test]
fn a_receipt_of_one_server_is_checked_by_the_keys_of_another() {
    let mut members = Members::new(3);
    members.start_all();
    let leader = members.leader(PATIENCE);
    let connect = |member| Http::connect(members.http(member), PATIENCE).expect("it listens");
    let mut http = connect(leader);
    let mut send = |path: &str, headers: &[(&str, &str)]| {
        let answer = http.request("POST", path, headers, PATIENCE);
        answer.expect("it answers").json()
    };
    let granted = send("/v1/locks/disk/7?holder=ann", &[]);
    let token = granted["token"].as_str().expect("it is granted");
    let verified = send(
        "/v1/locks/disk/7:verify?receipt=true",
        &[("Lock-Token", token)],
    );
    let receipt = verified["receipt"].as_str().expect("it holds").to_owned();

    let other = connect(leader % 3 + 1).request("GET", "/.well-known/jwks.json", &[], PATIENCE);
    let keys = other.expect("it answers").body;
    let good = check(&receipt, &keys);
    let stdout = String::from_utf8_lossy(&good.stdout);
    let errors = String::from_utf8_lossy(&good.stderr);
    let expected = format!("ann had disk/7 under fence {}\n", granted["fence"]);
    assert_eq!(stdout, expected, "{errors}");

    // Changes one character of the claims, in the middle of the signed part.
    let middle = receipt.find('.').expect("it has three parts") + 20;
    let letter = if receipt.as_bytes()[middle] == b'A' {
        "B"
    } else {
        "A"
    };
    let mut forged = receipt;
    forged.replace_range(middle..=middle, letter);
    let refused = check(&forged, &keys);
    let errors = String::from_utf8_lossy(&refused.stderr);
    assert!(errors.contains("Error: forged"), "{errors}");
}

#[test]
fn the_client_in_the_manual_works_with_the_lock_and_releases_it() {
    let mut members = Members::new(3);
    members.start_all();
    let leader = members.leader(PATIENCE);
    let servers = [1, 2, 3].map(|member| format!("http://{}", members.http(member)));
    let output = Command::new("node")
        .arg(tests().join("../adapters/http/examples/client.mjs"))
        .env("SERVERS", servers.join(","))
        .output()
        .expect("Node.js is there");
    let stdout = String::from_utf8_lossy(&output.stdout);
    let errors = String::from_utf8_lossy(&output.stderr);
    assert!(
        stdout.starts_with("deploying under fence "),
        "{stdout}{errors}"
    );

    let mut http = Http::connect(members.http(leader), PATIENCE).expect("it listens");
    let lock = http.request("GET", "/v1/locks/deploy/prod", &[], PATIENCE);
    assert_eq!(lock.expect("it answers").json()["state"], "free");
}
