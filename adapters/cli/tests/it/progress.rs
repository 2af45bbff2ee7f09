//! Long work shows its progress on a terminal, and nowhere else.

use crate::commands::Service;
use crate::runner::{free_ports, tenure};
use crate::terminal::Terminal;
use std::process::Command;
use tenure_tests::members::Members;

const ERASE: &str = "\r\x1b[K";

fn on_terminal(command: &mut Command) -> Terminal {
    Terminal::run(command.env("TERM", "xterm"))
}

/// Waits for each line, and for its removal before other output.
fn expect_progress(terminal: &mut Terminal, lines: &[&str]) {
    for line in lines {
        terminal.wait_for(line);
        let rest = terminal.wait_for(ERASE);
        assert!(!rest.contains('\n'), "{line}{rest}");
    }
}

#[test]
fn a_backup_and_its_restore_show_their_steps() {
    let service = Service::start();
    service.run_ok(&["acquire", "a"]);
    let backup = service.file("backup");
    let save = || service.command(&["snapshot", "save", &backup]);
    let mut terminal = on_terminal(&mut save());
    expect_progress(
        &mut terminal,
        &["Saving the backup: 0 MiB", "Checking the backup"],
    );
    terminal.wait_for("After a restore");
    let piped = save().env("TERM", "xterm").output().expect("it runs");
    assert!(
        piped.status.success() && piped.stderr.is_empty(),
        "{piped:?}"
    );

    let listen = format!("127.0.0.1:{}", free_ports());
    let mut restore = tenure(&["serve", "--restore", &backup, "--listen", &listen]);
    restore.args(["--data", &service.file("restored")]);
    restore.args(["--token-key", &service.file("data/token.key")]);
    let steps = [
        "Checking the backup: 0 MiB",
        "Restoring the backup",
        "Loading the snapshot",
    ];
    expect_progress(&mut on_terminal(&mut restore), &steps);
}

#[test]
fn apply_counts_its_changes() {
    let service = Service::start();
    let file = service.file("cluster.toml");
    std::fs::write(&file, "[zones.a]\n[zones.b]").expect("there is room");
    let mut terminal = on_terminal(&mut service.command(&["apply", &file]));
    expect_progress(&mut terminal, &["Applying: 0 of 2 changes"]);
    terminal.wait_for("applied");
}

/// A server that waits for approval stays behind for as long as the test needs.
#[test]
fn a_new_server_shows_how_far_it_has_caught_up() {
    let members = Members::bootstrap(2);
    members.invite(2, &["approve=true"]);
    let mut terminal = on_terminal(&mut members.command(2));
    expect_progress(&mut terminal, &["Catching up: 0 of "]);
    members.run_member_command(&["approve", "2"], &[]);
    terminal.wait_for("This server has caught up.");
}

#[test]
fn a_bench_shows_its_phases() {
    let service = Service::start();
    let words = ["bench", "--clients=1", "--warm-up=0", "--seconds=0.1"];
    let bench = || tenure(&[&words[..], &["--endpoints", &service.endpoint]].concat());
    let mut terminal = on_terminal(&mut bench());
    expect_progress(
        &mut terminal,
        &["Warming up: 0 s", "Measuring for 0.1 s: 0 s"],
    );
    terminal.wait_for("cycles");
    let piped = bench().env("TERM", "xterm").output().expect("it runs");
    assert!(
        piped.status.success() && piped.stderr.is_empty(),
        "{piped:?}"
    );
}
