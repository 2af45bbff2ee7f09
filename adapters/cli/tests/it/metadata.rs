//! Values, labels and taints of locks, and elections.

use crate::commands::{Service, token_of};
use crate::runner::assert_fails;
use std::io::{BufRead, BufReader};
use std::process::Stdio;

/// A claim takes any lock of a pool. The labels and values tell which it is and where to reach it,
/// and a taint marks a broken one.
#[test]
fn locks_are_written_on_and_one_of_them_is_taken() {
    let service = Service::start();
    let labels = r#"{kind="gpu"}"#;
    for name in ["gpu/1", "gpu/2"] {
        let written = service.run_ok(&["write", name, "--labels", labels]);
        assert!(written.starts_with("Written: version "), "{written}");
    }
    let listed = service.run_ok(&["ls", "--labels", r#"kind="gpu""#]);
    assert!(
        listed.contains("gpu/1") && listed.contains("gpu/2"),
        "{listed}"
    );
    let taints = r#"{broken="fan"}"#;
    service.run_ok(&["write", "gpu/1", "--taints", taints]);
    let refused = service.run(&["acquire", "gpu/1"]);
    assert_fails(&refused, 73, &["tainted", "broken"]);
    let words = ["acquire", "gpu/1", "--or", "gpu/2", "--value", "10.0.0.7"];
    let taken = service.run(&[&words[..], &["--ttl", "none"]].concat());
    let stderr = String::from_utf8_lossy(&taken.stderr);
    for part in ["gpu/2   exclusive", "this lock never expires"] {
        assert!(stderr.contains(part), "{stderr}");
    }
    let view = service.run_ok(&["show", "gpu/2"]);
    assert!(
        view.contains(r#"written   10.0.0.7   labels {kind="gpu"}"#),
        "{view}"
    );
    let late = service.run(&["write", "gpu/2", "--value", "x", "--if-version", "0"]);
    assert_fails(&late, 1, &["another version is written"]);
    assert!(service.server.stop());
}

#[test]
fn observe_prints_the_leader_of_an_election() {
    let service = Service::start();
    let mut observe = service.command(&["observe", "leader"]);
    let mut observe = observe
        .stdout(Stdio::piped())
        .spawn()
        .expect("the binary runs");
    let lines = observe.stdout.take().expect("it is piped");
    let mut lines = BufReader::new(lines)
        .lines()
        .map(|line| line.expect("it is text"));
    assert_eq!(lines.next().as_deref(), Some("no leader"));
    // An observer may miss a leader that resigns at once.
    service.run_line("acquire leader --holder web-1 --value 10.0.0.7 --ttl 1h");
    let leads = lines.find(|line| line.ends_with("10.0.0.7"));
    assert!(leads.is_some_and(|line| line.starts_with("web-1   fence ")));
    observe.kill().expect("it runs");
    observe.wait().expect("it ended");
    assert!(service.server.stop());
}

#[test]
fn of_shared_holders_the_one_that_wrote_the_value_leads() {
    let service = Service::start();
    service.run_line("acquire leader --shared --holder web-1 --value 10.0.0.1");
    service.run_line("acquire leader --shared --holder web-2 --value 10.0.0.2");
    let mut observe =
        crate::runner::RunningProcess::run(&mut service.command(&["observe", "leader"]));
    let leader = observe.line_with("fence");
    assert!(
        leader.starts_with("web-2 ") && leader.ends_with(" 10.0.0.2"),
        "{leader}"
    );
}

/// A token that is bound to a key is useless without the key.
#[test]
fn a_lock_is_proved_by_a_key() {
    let service = Service::start();
    let folder = tempfile::tempdir().expect("there is room");
    let file = folder.path().join("key.pem");
    // RFC 8410, §10.3.
    let pem = "-----BEGIN PRIVATE KEY-----\n\
        MC4CAQAwBQYDK2VwBCIEINTuctv5E1hK1bbY8fdp+K06/nwoy/HU++CXqI9EdVhC\n\
        -----END PRIVATE KEY-----\n";
    std::fs::write(&file, pem).expect("it is written");
    let key = file.to_str().expect("the path is plain text");
    let taken = service.run_ok(&["acquire", "vault", "--key", key, "-o", "json"]);
    let token = token_of(&taken);
    let release = ["release", "vault", "--token", &token];
    assert_fails(&service.run(&release), 2, &["--key FILE"]);
    let signed = [&release[..], &["--key", key]].concat();
    assert_eq!(service.run_ok(&signed), "Released.\n");
    let none = service.run(&["acquire", "vault", "--key", "/dev/null"]);
    assert_eq!(none.status.code(), Some(2));
    assert!(String::from_utf8_lossy(&none.stderr).contains("not an Ed25519 key in PEM"));
    assert!(service.server.stop());
}

/// Two tenants have locks of the same name, and do not see those of the other.
#[test]
fn each_zone_has_locks_of_its_own() {
    let service = Service::start();
    service.run_ok(&["zone", "prod", "locks=none"]);
    let mine = ["--zone", "prod"];
    let of_mine = |words: &[&str]| service.run_ok(&[words, &mine].concat());
    let token = token_of(&of_mine(&[
        "acquire", "job", "--holder", "ann", "-o", "json",
    ]));
    service.run_ok(&["acquire", "job", "--holder", "bob"]);
    assert!(of_mine(&["show", "job"]).contains("ann"));
    assert!(of_mine(&["verify", "job", "--token", &token]).contains("ann"));
    assert_eq!(of_mine(&["queue"]).lines().count(), 1);
    assert_eq!(
        of_mine(&["release", "job", "--token", &token]),
        "Released.\n"
    );
    assert!(service.run_ok(&["show", "job"]).contains("bob"));
    let refused = service.run(&["acquire", "job", "--zone", "missing"]);
    assert_fails(&refused, 2, &["unknown-zone"]);
}

#[test]
fn a_grant_is_verified_and_a_gate_lets_no_older_one_pass() {
    let service = Service::start();
    let first = token_of(&service.run_ok(&["acquire", "disk/1", "--holder", "ann", "-o", "json"]));
    let (fence, _) = first.split_once('.').expect("the fence is first");
    let held = service.run_ok(&["verify", "disk/1", "--token", &first]);
    assert_eq!(held, format!("disk/1   exclusive   ann   fence {fence}\n"));
    let receipt = service.run_ok(&["verify", "disk/1", "--token", &first, "--receipt"]);
    assert_eq!(receipt.trim_end().split('.').count(), 3, "{receipt}");
    let gate = ["gate", "disk/1", "--fence", fence];
    assert_eq!(service.run_ok(&gate), "Passed.\n");

    service.run_ok(&["release", "disk/1", "--token", &first]);
    let second = token_of(&service.run_ok(&["acquire", "disk/1", "-o", "json"]));
    let (later, _) = second.split_once('.').expect("the fence is first");
    let over = service.run(&["verify", "disk/1", "--fence", fence]);
    assert_fails(&over, 1, &["not held", later]);
    service.run_ok(&["gate", "disk/1", "--fence", later]);
    assert_fails(&service.run(&gate), 1, &["fence-behind"]);
    service.run_ok(&["gate", "disk/1", "--remove"]);
    service.run_ok(&gate);
}
