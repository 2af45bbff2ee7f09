//! Commands act in the zone of `client.toml`, or say that they do not.

use crate::runner::{RunningProcess, free_ports, tenure};
use crate::suggested_commands::{ROOT, SecureServer, fails, printed, run, succeeds};
use serde_json::{Value, json};
use std::fs;
use std::path::Path;
use tenure_tests::members::Members;

const WITH_FILE: &str = "export TENURE_CLIENT_FILE=client.toml;";

fn write_settings(folder: &Path, text: &str) {
    fs::write(folder.join("client.toml"), text).expect("there is room");
}

#[test]
fn the_zone_of_the_file_applies_at_a_loopback_address_that_it_does_not_list() {
    let mut members = Members::new(1);
    members.start_all();
    let here = &members.path().to_owned();
    let at = members.client(1);
    write_settings(here, "endpoints = 'locks.example'\nzone = 'prod'");
    let tenure = format!("{WITH_FILE} TENURE_ZONE=' ' TENURE_ENDPOINTS=' {at}  {at}' tenure");
    for line in ["acquire a", "verify a --fence 1"] {
        let refusal = fails(here, &format!("{tenure} {line}"));
        assert!(refusal.contains("unknown-zone"), "{line}: {refusal}");
    }
    for line in ["acquire a --zone ''", "lock b --zone '' -- true"] {
        let in_default = run(
            here,
            &format!("{WITH_FILE} TENURE_ENDPOINTS={at} tenure {line}"),
        );
        let text = printed(&in_default);
        assert!(in_default.status.success(), "{text}");
        assert_eq!(text.matches("zone default, not prod").count(), 1, "{text}");
    }
    let lost = fails(
        here,
        &format!("{WITH_FILE} tenure whoami --endpoints 127.0.0.1:1 --patience 100ms"),
    );
    assert!(
        lost.contains("Addresses: 127.0.0.1:1 (from --endpoints)"),
        "{lost}"
    );
    succeeds(here, &format!("{tenure} zone add prod"));
    succeeds(here, &format!("{tenure} acquire a --ttl 1h"));
    fails(here, &format!("{tenure} acquire a --zone prod"));

    let me = succeeds(here, &format!("{tenure} whoami"));
    let lines =
        format!("Addresses: {at}, {at} (from TENURE_ENDPOINTS)\nZone: prod (from client.toml)");
    assert!(me.ends_with(&lines), "{me}");
    let me = succeeds(
        here,
        &format!("tenure whoami -o json --endpoints {at} --zone prod"),
    );
    let me: Value = serde_json::from_str(&me).expect("it is JSON");
    let expected = json!({"addresses": [at], "addresses_from": "--endpoints", "zone": "prod", "zone_from": "--zone"});
    assert_eq!(me["client"], expected);
}

#[test]
fn a_development_server_that_lacks_the_zone_of_the_file_is_used_with_a_warning() {
    let folder = tempfile::tempdir().expect("there is room");
    let here = folder.path();
    let port = free_ports().to_string();
    let mut serve = tenure(&["serve", "--dev", "--port", &port]);
    let mut server = RunningProcess::run(serve.current_dir(here));
    server.line_with("Take a lock:");
    let tenure = format!("{WITH_FILE} TENURE_ENDPOINTS=127.0.0.1:{port} tenure");
    let warnings = |line: &str| {
        let output = run(here, &format!("{tenure} {line}"));
        assert!(output.status.success(), "{line}: {}", printed(&output));
        printed(&output).matches("lacks the zone prod").count()
    };
    write_settings(here, "endpoints = 'locks.example'\nzone = 'prod'");
    for line in [
        "lock a --quiet -- true",
        "lock a --grace 10s -- true",
        "acquire b --ttl 1h --owner ann",
        "verify b --owner ann",
        "release b --owner ann",
        "sessions",
        "user add ci --allow 'lock a'",
        "whoami",
    ] {
        assert_eq!(warnings(line), 1, "{line}");
    }
    assert_eq!(warnings("member ls"), 0);
    fails(here, &format!("{tenure} ls --zone prod"));

    write_settings(
        here,
        &format!("endpoints = '127.0.0.1:{port}'\nzone = 'prod'"),
    );
    fails(here, &format!("{tenure} ls"));

    write_settings(here, "zone = 'prod'");
    assert_eq!(warnings("zone add prod"), 0);
    assert_eq!(warnings("acquire c --ttl 1h"), 0);
    fails(here, &format!("{tenure} acquire c --zone prod"));
}

#[test]
fn an_operator_takes_the_zone_of_the_file_only_for_commands_that_need_one() {
    let server = SecureServer::start();
    let here = server.folder.path();
    let as_root = |line: &str| format!("{WITH_FILE} tenure {line} {ROOT} 2>&1");
    write_settings(here, "zone = 'prod'");
    let token = succeeds(here, &format!("tenure acquire a {ROOT}"));
    let released = succeeds(here, &as_root(&format!("release a --token {token}")));
    assert!(released.contains("lacks the zone prod"), "{released}");
    let in_session = format!("{WITH_FILE} tenure lock a --grace 10s {ROOT} -- true");
    succeeds(here, &in_session);
    succeeds(here, &as_root("zone add prod"));
    succeeds(here, &as_root("acquire a --ttl 1h"));
    fails(here, &as_root("acquire a --zone prod"));

    let foreign_key = "tnr_3_22222222222222222222222222222222";
    write_settings(here, &format!("zone = 'prod'\napi_key = '{foreign_key}'"));
    let warning = succeeds(here, &as_root("acquire a"));
    assert!(
        warning.contains("its zone prod does not apply"),
        "{warning}"
    );

    write_settings(here, "broken");
    for line in ["ls", "user add ci --allow 'lock a'"] {
        assert_eq!(run(here, &as_root(line)).status.code(), Some(78), "{line}");
    }
    for line in [
        "ls --zone prod",
        "member ls",
        "config show",
        "user add ann --admin",
        "user add saver --allow backup",
        "snapshot save backup",
    ] {
        let output = succeeds(here, &as_root(line));
        assert!(!output.contains("client.toml"), "{line}: {output}");
    }
    let report = printed(&run(here, &as_root("doctor")));
    assert!(
        report.contains("client.toml") && report.contains("✓ ok"),
        "{report}"
    );
}

#[test]
fn a_closed_home_gets_a_warning_and_a_closed_folder_in_it_is_an_error() {
    let server = SecureServer::start();
    let here = server.folder.path();
    // Without these capabilities, root cannot enter a closed folder either.
    let launcher = match rustix::process::geteuid().is_root() {
        true => "setpriv --inh-caps=-all --bounding-set=-dac_override,-dac_read_search",
        false => "",
    };
    let list = format!("HOME=$PWD/home {launcher} tenure ls {ROOT}");
    succeeds(here, "mkdir -p home/.config");
    for (folder, code) in [("home", 0), ("home/.config", 78)] {
        succeeds(here, &format!("chmod 0 {folder}"));
        let output = run(here, &list);
        succeeds(here, &format!("chmod 700 {folder}"));
        let text = printed(&output);
        assert_eq!(output.status.code(), Some(code), "{text}");
        assert!(text.contains("home/.config/tenure/client.toml"), "{text}");
    }
}

#[test]
fn an_operator_is_told_once_of_a_zone_from_the_file() {
    let server = SecureServer::start();
    let here = server.folder.path();
    write_settings(here, "zone = 'prod'");
    for (line, count) in [
        ("zone add prod", 0),
        ("lock a -- true", 1),
        ("user add ci --allow 'lock a'", 1),
        ("lock a --zone prod -- true", 0),
        ("ls --zone ''", 0),
    ] {
        let output = succeeds(here, &format!("{WITH_FILE} tenure {ROOT} {line} 2>&1"));
        let notices = output.matches("takes the zone prod from client.toml");
        assert_eq!(notices.count(), count, "{line}: {output}");
    }
}
