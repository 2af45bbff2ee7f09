//! Mistakes with backups get a message that names the cause, and destroy nothing.

use super::{save, snapshot};
use std::fs;
use std::path::Path;
use std::process::{Command, Output};
use std::time::{Duration, SystemTime};
use tenure_tests::binary::tenure;
use tenure_tests::members::{Members, PATIENCE};
use tenure_tests::process::Process;

fn assert_refused(output: &Output, code: i32, cause: &str) {
    let errors = String::from_utf8_lossy(&output.stderr);
    assert!(errors.contains(cause), "{errors}");
    assert_eq!(output.status.code(), Some(code), "{errors}");
}

fn assert_no_restore(members: &Members, backup: &Path, cause: &str) {
    let mut server = Process::start(members.command(1).arg("--restore").arg(backup));
    assert_eq!(server.wait_for_exit(PATIENCE).code(), Some(78));
    server.wait_for_line(PATIENCE, cause, |line| line.contains(cause).then_some(()));
}

#[test]
fn a_failed_save_leaves_the_last_backup_and_a_damaged_one_is_not_restored() {
    let mut old = Members::bootstrap(1);
    let (file, _) = save(&old, ["--endpoints", &old.client(1).to_string()]);
    let (bytes, data) = (fs::read(&file).expect("it is there"), old.data(1));
    let from_data = ["save", "--data", data.to_str().expect("it is text")];
    assert_refused(&snapshot(&from_data, &file), 71, "stop the server first");
    assert_refused(&snapshot(&from_data, old.path()), 2, "a regular file");
    let (key, link) = (old.path().join("token.key"), old.path().join("link"));
    assert_refused(&snapshot(&from_data, &key), 2, "is not a backup");
    std::os::unix::fs::symlink(&file, &link).expect("there is room");
    assert_refused(&snapshot(&from_data, &link), 2, "a regular file");
    let device = snapshot(&["status"], Path::new("/dev/null"));
    assert_refused(&device, 1, "a regular file");
    let pipe = old.path().join("pipe");
    let made = Command::new("mkfifo").arg(&pipe).status();
    assert!(made.expect("it runs").success());
    old.kill(1);
    let gone = ["save", "--endpoints", &old.client(1).to_string()];
    assert_refused(&snapshot(&gone, &file), 75, "");
    assert_no_restore(&old, &file, "already belongs to a cluster");
    fs::remove_dir_all(&data).expect("it is there");
    assert_refused(&snapshot(&from_data, &file), 78, "contains no server data");
    assert_eq!(fs::read(&file).expect("it is there"), bytes);

    assert_no_restore(&old, &pipe, "a regular file");
    let mut flipped = bytes.clone();
    flipped[bytes.len() / 2] ^= 1;
    let damaged = old.path().join("damaged");
    for (content, cause) in [
        (&flipped[..], "damaged"),
        (&bytes[..bytes.len() - 1], "truncated"),
        (&bytes[72..], "not a backup"),
        (&[], "not a backup"),
    ] {
        fs::write(&damaged, content).expect("there is room");
        assert_refused(&snapshot(&["status"], &damaged), 1, cause);
        assert_no_restore(&old, &damaged, cause);
        assert!(!data.join("superblock").exists());
    }
    assert_no_restore(&Members::new(3), &file, "use `[listen]`");
}

#[test]
fn a_restore_needs_a_token_key_and_says_if_it_is_another_one() {
    let mut old = Members::bootstrap(1);
    let (file, _) = save(&old, ["--endpoints", &old.client(1).to_string()]);
    old.kill(1);
    let warning = "The token key is not that of the backup";
    let same = Members::restored(1, &file, &old.path().join("token.key"));
    assert!(!same.output().contains(warning));
    let other = Members::restored(1, &file, &Members::new(1).path().join("token.key"));
    assert!(other.output().contains(warning));

    fs::remove_dir_all(old.data(1)).expect("it is there");
    let without_key = old
        .listen_config(1)
        .replace("token_key = \"token.key\"\n", "");
    fs::write(old.config_file(1), without_key).expect("there is room");
    assert_no_restore(&old, &file, "a backup has no token key");
}

#[test]
fn a_backup_that_fails_for_lost_servers_names_the_next_source() {
    let mut old = Members::new(3);
    old.start_all();
    old.leader(PATIENCE);
    (2..=3).for_each(|member| old.kill(member));
    let (file, data) = (old.path().join("tenure.backup"), old.data(2));
    let from_cluster = ["save", "--endpoints", &old.client(1).to_string()];
    assert_refused(&snapshot(&from_cluster, &file), 75, "with --data DIR");
    fs::write(data.join("superblock"), "damaged").expect("there is room");
    let from_data = ["save", "--data", data.to_str().expect("it is text")];
    assert_refused(&snapshot(&from_data, &file), 70, "of another server");
}

/// For the commands, a log that was written tomorrow is the same as a clock that was set back.
#[test]
fn a_backup_from_the_future_is_restored_only_after_its_age_is_set() {
    let mut old = Members::bootstrap(1);
    old.kill(1);
    let data = old.data(1);
    let tomorrow = SystemTime::now() + Duration::from_hours(24);
    for segment in fs::read_dir(data.join("wal")).expect("it is there") {
        let segment = fs::File::open(segment.expect("it is listed").path());
        let dated = segment.and_then(|segment| segment.set_modified(tomorrow));
        dated.expect("the test owns it");
    }
    let (file, _) = save(&old, ["--data", &data.to_string_lossy()]);
    fs::remove_dir_all(&data).expect("it is there");
    assert_no_restore(&old, &file, "clock is earlier than the backup");
    assert_refused(&snapshot(&["status"], &file), 0, "snapshot set-age FILE");
    let mut set_age = Command::new(tenure());
    set_age.args(["snapshot", "set-age"]).arg(&file).arg("1h");
    assert!(set_age.output().expect("it runs").status.success());
    assert_eq!(snapshot(&["status"], &file).stderr, b"");
    Members::restored(1, &file, &old.path().join("token.key"));
}

#[test]
fn standard_output_gets_a_whole_backup_or_nothing() {
    let mut old = Members::bootstrap(1);
    let (file, endpoint) = (old.path().join("saved"), old.client(1).to_string());
    let data = old.data(1).to_string_lossy().into_owned();
    let to_stdout = |from: [&str; 2]| snapshot(&["save", from[0], from[1]], Path::new("-"));
    let (running, in_use) = (
        to_stdout(["--endpoints", &endpoint]),
        to_stdout(["--data", &data]),
    );
    assert_refused(&in_use, 71, "stop the server first");
    assert_eq!(in_use.stdout, b"");
    old.kill(1);
    for saved in [running, to_stdout(["--data", &data])] {
        assert_refused(&saved, 0, "Keep it separately");
        fs::write(&file, saved.stdout).expect("there is room");
        assert_refused(&snapshot(&["status"], &file), 0, "");
    }
}
