//! The command of `lock` and `work` is gone before its lock expires, whichever process stalls.

use crate::commands::{Service, is_alive, wait_until};
use crate::limits::words;
use crate::process_tree::is_suspended;
use crate::runner::{RunningProcess, signal};
use std::fs;
use std::process::Command;
use tenure_tests::process::find_descendant;

/// A script that prints its process number, and ends only by SIGKILL. So does its child.
const STUBBORN: &str = "trap '' TERM; sleep 600 & echo began $$ $!; wait";

/// Each way to hold a lock, and the command that gets the lock next.
const HOLDERS: [[&str; 2]; 4] = [
    ["lock lease --ttl 3s", "lock lease --wait 30s"],
    [
        "lock session --ttl 3s --grace 3s",
        "lock session --wait 30s",
    ],
    [
        "lock daemon --ttl 3s --leave-running",
        "lock daemon --wait 30s",
    ],
    ["work jobs --once --ttl 3s", "work jobs --once --wait 30s"],
];

fn start(service: &Service, line: &str, script: &str) -> RunningProcess {
    RunningProcess::run(
        service
            .command(&words(line))
            .args(["--", "sh", "-c", script]),
    )
}

#[test]
fn the_supervisor_ends_the_command_while_the_wrapper_and_the_keeper_are_stopped() {
    let check = |[first, next]: [&str; 2]| {
        let service = Service::start();
        service.run_line("push jobs");
        let mut holder = start(&service, first, STUBBORN);
        let pids = holder.line_with("began").replace("began ", "");
        let wrapper = holder.child.id();
        let keeper = find_descendant(wrapper, "tenure-keeper").expect("it runs");
        for stalled in [wrapper, keeper] {
            signal("-STOP", stalled);
            wait_until("it is stopped", || is_suspended(stalled));
        }
        let states =
            format!("for pid in {pids}; do grep -s '^State:.[^Z]' /proc/$pid/status; done; true");
        let overlap = service.run_ok(&[words(next), vec!["--", "sh", "-c", &states]].concat());
        signal("-CONT", wrapper);
        assert_eq!(overlap, "", "{first}");
        let status = holder.child.wait().expect("it is a child");
        assert_eq!(status.code(), Some(74), "{first}");
    };
    std::thread::scope(|scope| {
        for holder in HOLDERS {
            scope.spawn(move || check(holder));
        }
    });
}

/// A named pipe without a writer blocks its readers, as a hung network file system does.
#[test]
fn a_key_file_that_blocks_does_not_cost_the_lock() {
    let service = Service::start();
    let [file, pipe] = ["key", "pipe"].map(|name| service.file(name));
    let key = service.run_ok(&["user", "add", "job", "--allow", "lock *"]);
    fs::write(&file, key).expect("there is room");
    let mut command = service.command(&words("lock db --ttl 3s -- sh -c"));
    command.env("TENURE_API_KEY", format!("@{file}"));
    let mut holder = RunningProcess::run(command.arg("echo began $$; exec sleep 600"));
    let pid = holder.line_with("began").replace("began ", "");
    let made = Command::new("mkfifo").arg(&pipe).status();
    assert!(made.expect("it runs").success());
    fs::rename(pipe, file).expect("both are there");
    // The file is read after 5 s, and the lock would expire 3 s later.
    service.assert_fails("acquire db --wait 9s", 124, "the wait ended");
    assert!(is_alive(&pid));
}
