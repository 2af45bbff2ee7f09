//! Scripts get the exit codes that a release gave them.

use crate::rolling_upgrade::wait_until_ready;
use std::path::Path;
use std::process::Command;
use tenure_tests::binary::tenure;
use tenure_tests::loopback::private_address;
use tenure_tests::members::Members;
use tenure_tests::release::{Release, SHARING_LEVEL};

const LIST: &str = "exit_codes.txt";
/// The first level whose release has such a list.
const LISTED_FROM_LEVEL: u8 = 3;

#[test]
fn commands_exit_with_the_codes_of_each_release() {
    for release in Release::all_from_level(LISTED_FROM_LEVEL) {
        check_exit_codes(&release.text(LIST), tenure(), tenure());
    }
}

#[test]
fn a_released_program_exits_as_listed_with_its_own_server_and_with_this_one() {
    for release in Release::built_from_level(LISTED_FROM_LEVEL) {
        let list = release.text(LIST);
        let released = release.program();
        check_exit_codes(&list, &released, &released);
        // No program can check the backup of a later level, and 0.2.0 saves none that it has not checked.
        let unsupported = match release.level() {
            ..SHARING_LEVEL => "tenure snapshot",
            _ => "tenure snapshot status backup",
        };
        let rows = list.lines().filter(|row| !row.contains(unsupported));
        check_exit_codes(&Vec::from_iter(rows).join("\n"), &released, tenure());
    }
}

fn check_exit_codes(list: &str, program: &Path, server: &Path) {
    let mut members = Members::new(1);
    let mut serve = Command::new(server);
    serve.args(["serve", "--bootstrap", "--config"]);
    members.start_with(1, serve.arg(members.config_file(1)));
    wait_until_ready(&members, 1);
    let folder = tempfile::tempdir().expect("a folder can be made");
    let rows = Vec::from_iter(list.lines().filter(|row| !row.starts_with('#')));
    assert!(rows.len() > 40, "the list is whole");
    std::os::unix::fs::symlink(program, folder.path().join("tenure")).expect("there is room");
    let unused = format!("{}:7601", private_address());
    for row in rows {
        let (code, line) = row.split_once(' ').expect("a code and a line");
        let output = Command::new("sh")
            .args(["-c", &format!("PATH=$PWD:$PATH; {line}")])
            .current_dir(&folder)
            .env("HOME", folder.path())
            .env("TENURE_ENDPOINTS", members.client(1).to_string())
            .env("UNUSED_ADDRESS", &unused)
            .output()
            .expect("sh runs");
        assert_eq!(output.status.code(), code.parse().ok(), "{row}: {output:?}");
    }
}
