//! One job cannot stop its worker, and a broken worker cannot fail all items.

use super::{states, worker};
use crate::commands::{Service, read, wait_until};
use crate::limits::words;
use crate::runner::{RunningProcess, program, signal_group};
use crate::terminal::Terminal;
use serde_json::json;
use std::io::{self, BufRead as _, BufReader};
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

#[test]
fn a_job_that_signals_its_process_group_has_a_failed_attempt_and_the_worker_goes_on() {
    let service = Service::start();
    service.run_line("push jobs --attempts 2");
    let worker = worker(&service, "work jobs", "kill 0");
    wait_until("it has failed", || {
        states(&service) == json!([["failed", 2]])
    });
    assert!(worker.stop());
}

#[test]
fn a_signal_to_the_group_of_a_worker_reaches_all_processes_of_its_job() {
    let service = Service::start();
    service.run_line("push jobs");
    let child = "trap 'echo child; exit' TERM; echo began; while :; do sleep 0.01; done";
    let mut worker = worker(
        &service,
        "work jobs",
        &format!("trap : TERM; ({child}); true"),
    );
    worker.line_with("began");
    signal_group("-TERM", worker.child.id());
    worker.line_with("child");
    assert!(worker.child.wait().expect("it is a child").success());
}

#[test]
fn a_job_can_start_a_session_and_still_gets_the_signals_of_its_worker() {
    let service = Service::start();
    service.run_line("push jobs");
    let script = "trap 'exit 5' TERM; echo began; while :; do sleep 0.01; done";
    let mut command = service.command_in_session(&words("work jobs --once -- setsid sh -c"));
    let mut worker = RunningProcess::run(command.arg(script));
    worker.line_with("began");
    signal_group("-TERM", worker.child.id());
    assert_eq!(worker.child.wait().expect("it is a child").code(), Some(5));
    assert_eq!(states(&service), json!([["waiting", 0]]));
}

#[test]
fn a_job_can_prompt_the_user_of_a_worker_in_the_foreground() {
    let service = Service::start();
    service.run_line("push jobs");
    let mut command = Command::new("setsid");
    command.args(["--ctty", program()]);
    command.args(words("work jobs --once -- sh -c"));
    command.arg("read a </dev/tty; echo got $a");
    let mut terminal = Terminal::run(command.env("TENURE_ENDPOINTS", &service.endpoint));
    terminal.press("blue\n");
    terminal.wait_for("got blue");
}

#[test]
fn a_worker_whose_output_has_no_reader_takes_no_item() {
    let service = Service::start();
    let pipe = || OwnedFd::from(io::pipe().expect("there are descriptors").1);
    let socket = || OwnedFd::from(UnixStream::pair().expect("there are descriptors").1);
    service.run_line("push jobs --attempts 1");
    for queue in ["jobs", "idle"] {
        for [stdout, stderr] in [
            [pipe().into(), Stdio::null()],
            [Stdio::null(), pipe().into()],
            [socket().into(), Stdio::null()],
        ] {
            let mut command = service.command(&["work", queue, "--wait", "20s", "--", "true"]);
            let status = command.stdout(stdout).stderr(stderr).status();
            assert_eq!(status.expect("it runs").code(), Some(141), "{queue}");
        }
    }
    assert_eq!(states(&service), json!([["waiting", 0]]));
}

#[test]
fn a_job_that_loses_the_reader_of_its_output_counts_no_attempt() {
    let service = Service::start();
    service.run_line("push jobs --attempts 1");
    let mut command = service.command(&words("work jobs --wait 20s -- yes"));
    let mut worker = command.stdout(Stdio::piped()).spawn().expect("it runs");
    let mut lines = BufReader::new(worker.stdout.take().expect("it is piped")).lines();
    assert!(lines.next().is_some());
    drop(lines);
    assert_eq!(worker.wait().expect("it is a child").code(), Some(141));
    assert_eq!(states(&service), json!([["waiting", 0]]));
}

#[test]
fn a_worker_pauses_after_five_failures_in_a_row_until_a_command_succeeds() {
    let service = Service::start();
    for status in [1, 1, 1, 1, 1, 1, 0, 1, 0] {
        service.run_line(&format!("push jobs --attempts 1 --data {status}"));
    }
    let began = Instant::now();
    let worker = worker(&service, "work jobs", "exit $(cat)");
    wait_until("the last item is done", || {
        service.json_values("items jobs").len() == 7
    });
    assert!(worker.stop());
    assert!(began.elapsed() >= Duration::from_secs(3));
    let log = read(&service.file("log"));
    let pauses = log
        .lines()
        .filter_map(|line| line.split_once("pauses for "));
    assert_eq!(Vec::from_iter(pauses.map(|it| it.1)), ["1 s", "2 s"]);
}

#[test]
fn a_worker_that_does_not_wait_does_not_pause() {
    let service = Service::start();
    for _ in 0..6 {
        service.run_line("push jobs --attempts 1");
    }
    let mut worker = worker(&service, "work jobs --wait 0s", "false");
    assert_eq!(worker.child.wait().expect("it is a child").code(), Some(73));
    assert!(!read(&service.file("log")).contains("pauses"));
}

#[test]
fn a_worker_advises_no_option_of_lock() {
    let service = Service::start();
    service.run_line("push jobs");
    let mut worker = worker(&service, "work jobs --once", "sleep 600 &");
    assert!(worker.child.wait().expect("it is a child").success());
    let log = read(&service.file("log"));
    assert!(
        log.contains("left running") && !log.contains("--leave-running"),
        "{log}"
    );
}
