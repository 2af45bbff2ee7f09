//! The command line: this version accepts all commands, flags, variables and configurations of a
//! release.

use serde_json::Value;
use std::collections::BTreeSet;
use std::path::Path;
use std::process::{Command, Output};
use tenure_tests::binary::tenure;
use tenure_tests::loopback::private_address;
use tenure_tests::members::{Members, PATIENCE};
use tenure_tests::release::Release;

/// The example of RFC 8410, 10.3. `--key` reads its file at once.
const KEY: &str = "-----BEGIN PRIVATE KEY-----\n\
                   MC4CAQAwBQYDK2VwBCIEINTuctv5E1hK1bbY8fdp+K06/nwoy/HU++CXqI9EdVhC\n\
                   -----END PRIVATE KEY-----\n";

#[test]
fn every_command_takes_its_flags() {
    let folder = tempfile::tempdir().expect("a folder can be made");
    std::fs::write(folder.path().join("key.pem"), KEY).expect("it can be written");
    let mut lines = BTreeSet::new();
    for release in Release::all() {
        let text = release.text("commands.txt");
        assert!(text.lines().count() > 40, "the list is whole");
        lines.extend(text.lines().map(str::to_owned));
    }
    for line in lines {
        // `--help` comes last, so everything before it was parsed.
        let words = line.split('\t').chain(["--help"]);
        let output = run(Command::new(tenure()).args(words).current_dir(&folder));
        let errors = String::from_utf8_lossy(&output.stderr);
        assert!(output.status.success(), "{line}: {errors}");
    }
}

#[test]
fn the_environment_says_what_it_said() {
    let mut members = Members::new(1);
    let mut serve = members.command(1);
    serve.arg("--bootstrap");
    serve
        .env("TENURE_LOG", "info")
        .env("TENURE_LOG_FORMAT", "json");
    members.start_with(1, &mut serve);
    members.leader(PATIENCE);
    let is_json = |line: &str| serde_json::from_str::<Value>(line).ok();
    let entry = members
        .process(1)
        .wait_for_line(PATIENCE, "a line of JSON", is_json);
    assert_eq!(entry["level"], "info", "{entry}");

    let zone = Command::new(tenure())
        .args(["zone", "shop", "locks=7", "--endpoints"])
        .arg(members.client(1).to_string())
        .status();
    assert!(zone.expect("it runs").success());
    let with_zone = |words: &[&str], token: &str| {
        let mut command = Command::new(tenure());
        command.args(words).env("TENURE_ZONE", "shop");
        command.env("TENURE_ENDPOINTS", members.client(1).to_string());
        run(command.env("TENURE_TOKEN", token))
    };
    let taken = with_zone(&["acquire", "till"], "");
    let token = String::from_utf8(taken.stdout).expect("it is text");
    let view = with_zone(&["show", "till", "-o", "json"], "");
    let view = String::from_utf8(view.stdout).expect("it is text");
    assert!(view.contains("\"fence\""), "{view}");
    let released = with_zone(&["release", "till"], token.trim());
    assert!(released.status.success(), "{released:?}");
}

/// The files in `three.tar.gz` have all fields of a member of a list.
#[test]
fn a_file_of_one_that_joins_is_understood() {
    let folder = tempfile::tempdir().expect("a folder can be made");
    let address = private_address();
    for last in ["token_file = \"join.token\"", "id = 4"] {
        let text = format!(
            "data = \"data\"\ntoken_key = \"token.key\"\n[listen]\npeer = \"{address}:7602\"\n\
             client = \"{address}:7601\"\nhttp = \"{address}:7600\"\nlocation = \"au.perth\"\n\
             [join]\naddresses = [\"{address}:7610\"]\n{last}\n"
        );
        let file = folder.path().join("join.toml");
        std::fs::write(&file, text).expect("it can be written");
        assert!(is_config_accepted(&file), "{last}");
        let text = std::fs::read_to_string(&file).expect("it is there");
        std::fs::write(&file, text + "unknown = 1\n").expect("it can be written");
        assert!(!is_config_accepted(&file));
    }
}

/// Whether `doctor` accepts the fields of a file. Its other checks fail here.
fn is_config_accepted(file: &Path) -> bool {
    let mut doctor = Command::new(tenure());
    doctor.args(["doctor", "-o", "json", "--config"]).arg(file);
    let report = run(&mut doctor).stdout;
    let report: Value = serde_json::from_slice(&report).expect("it is JSON");
    let first = &report["checks"][0];
    assert_eq!(first["group"], "file", "{report}");
    first["state"] == "ok"
}

fn run(command: &mut Command) -> Output {
    let output = command.output();
    output.unwrap_or_else(|error| panic!("{command:?}: {error}"))
}
