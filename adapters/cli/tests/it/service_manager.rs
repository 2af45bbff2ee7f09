//! `tenure lock` and `tenure work` as the main process of a service.

use crate::commands::{Service, read, wait_until};
use crate::limits::words;
use crate::process_tree::wait_until_signals_are_handled;
use crate::runner::{RunningProcess, kill, signal, signal_group};
use rustix::process::{Pid, Signal, kill_process_group};
use std::os::unix::process::ExitStatusExt as _;
use tenure_tests::process::find_descendant;

const LOOP: &str = "echo began; while :; do sleep 0.01; done 2>&-";

fn start(service: &Service, line: &str, script: &str) -> RunningProcess {
    let mut command = service.command_in_session(&words(line));
    RunningProcess::run(command.args(["--", "sh", "-c", script]))
}

fn wait_for_standby(service: &Service) {
    wait_until("it waits", || service.json_values("queue").len() == 1);
}

/// systemd counts death by SIGTERM as a clean stop, and every exit status but 0 as a failure.
#[test]
fn sigterm_ends_the_wrapper_as_it_would_end_the_command() {
    let service = Service::start();
    for send in [signal, signal_group] {
        let mut active = start(&service, "lock leader", LOOP);
        active.line_with("began");
        for line in ["lock leader", "work jobs --once"] {
            let mut standby = start(&service, line, LOOP);
            wait_for_standby(&service);
            send("-TERM", standby.child.id());
            let status = standby.child.wait().expect("it is a child");
            assert_eq!(status.signal(), Some(15), "{line}");
            wait_until("it has left", || service.json_values("queue").is_empty());
        }
        send("-TERM", active.child.id());
        let status = active.child.wait().expect("it is a child");
        assert_eq!(status.signal(), Some(15));
    }
    // Nobody asked this one to stop, so it has failed.
    let killed = service.run(&["lock", "leader", "--", "sh", "-c", "kill $$"]);
    assert_eq!(killed.status.code(), Some(143));
}

/// The signal ends children that have no handler yet, and the wrapper may notice that first.
#[test]
fn sigterm_to_the_group_ends_a_wrapper_whose_children_are_starting() {
    let service = Service::start();
    for round in 0..100 {
        let mut worker = start(&service, "work jobs --once", LOOP);
        let children = format!("/proc/{0}/task/{0}/children", worker.child.id());
        while read(&children).is_empty() {
            assert!(matches!(worker.child.try_wait(), Ok(None)));
        }
        kill_process_group(Pid::from_child(&worker.child), Signal::TERM).expect("it runs");
        let status = worker.child.wait().expect("it is a child");
        assert_eq!(status.signal(), Some(15), "{status} in round {round}");
    }
}

#[test]
fn a_signal_that_is_no_stop_signal_only_reaches_the_command() {
    let service = Service::start();
    let line = "lock leader --stop-signals TERM,int --stop-timeout 0s";
    let script = format!("trap 'echo reloaded' USR2 HUP; {LOOP}");
    let mut active = start(&service, line, &script);
    active.line_with("began");
    let mut standby = start(&service, line, &script);
    wait_for_standby(&service);
    signal("-HUP", standby.child.id());
    wait_until_signals_are_handled(standby.child.id());
    for name in ["-HUP", "-USR2"] {
        signal(name, active.child.id());
        active.line_with("reloaded");
    }
    signal("-TERM", active.child.id());
    standby.line_with("began");
}

#[test]
fn a_standby_survives_a_signal_to_its_group_that_is_no_stop_signal() {
    let service = Service::start();
    let token = service.run_line("acquire leader --ttl 1h");
    let mut standby = start(&service, "lock leader --stop-signals TERM,INT", LOOP);
    wait_for_standby(&service);
    let wrapper = standby.child.id();
    let command = || find_descendant(wrapper, "tenure-command");
    wait_until("the process of the command waits", || {
        command().is_some_and(|pid| read(&format!("/proc/{pid}/comm")) == "lock-command")
    });
    signal_group("-HUP", wrapper);
    wait_until_signals_are_handled(wrapper);
    service.run_ok(&["release", "leader", "--token", token.trim()]);
    standby.line_with("began");
    // The command has the default action.
    signal_group("-HUP", wrapper);
    let status = standby.child.wait().expect("it is a child");
    assert_eq!(status.code(), Some(129));
}

#[test]
fn the_command_of_a_worker_gets_each_signal_once() {
    let service = Service::start();
    service.run_line("push jobs");
    let script = format!("trap 'echo one' USR1; trap 'echo two' USR2; echo pid $$; {LOOP}");
    let mut worker = start(&service, "work jobs", &script);
    let command = worker.line_with("pid").replace("pid ", "");
    worker.line_with("began");
    let wrapper = worker.child.id();
    for send in [signal, signal_group] {
        send("-USR1", wrapper);
        assert_eq!(worker.lines_until("one"), ["one"]);
    }
    // A service manager signals each process. The wrapper and the supervisor get theirs in one call:
    // if the sender is interrupted between them, they take it for two signals.
    let keeper = find_descendant(wrapper, "tenure-keeper").expect("it runs");
    kill("-USR1", &[&command]);
    assert_eq!(worker.lines_until("one"), ["one"]);
    signal("-USR1", keeper);
    wait_until_signals_are_handled(keeper);
    signal_group("-USR1", wrapper);
    signal("-USR2", wrapper);
    assert_eq!(worker.lines_until("two"), ["two"]);
}
