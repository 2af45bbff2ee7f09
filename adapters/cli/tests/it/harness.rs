//! Tests of processes do not depend on how they are started, and none hangs for ever.

use crate::commands::wait_until;
use std::process::Command;
use std::time::Duration;
use tenure_tests::members::PATIENCE;
use tenure_tests::process::{Process, is_alive};
use tenure_tests::watchdog;

/// Set in a child process, in which the test hangs.
const HANGS: &str = "TENURE_TEST_HANGS";

/// Starts a test of this program through `env`, with one argument for that.
fn start_test(setting: &str, name: &str) -> Process {
    let tests = std::env::current_exe().expect("a process knows its program");
    let mut command = Command::new("env");
    command.arg(setting).arg(tests);
    Process::start(command.args(["--exact", name, "--nocapture"]))
}

#[test]
fn tests_of_signals_pass_under_nohup_and_in_the_background() {
    for name in [
        "service_manager::a_signal_that_is_no_stop_signal_only_reaches_the_command",
        "service_manager::a_standby_survives_a_signal_to_its_group_that_is_no_stop_signal",
        "wrapper_signals::a_signal_reaches_the_command_once",
    ] {
        let mut test = start_test("--ignore-signal=HUP,INT,QUIT", name);
        test.wait_for_exit(2 * PATIENCE);
        assert!(test.output().contains(" 1 passed"), "{}", test.output());
    }
}

#[test]
fn a_test_that_hangs_fails_and_leaves_no_process() {
    if std::env::var_os(HANGS).is_some() {
        let mut child = Command::new("sleep").arg("600").spawn().expect("it runs");
        eprintln!("child {}", child.id());
        watchdog::restart(Duration::from_millis(10));
        child.wait().expect("it is a child");
        return;
    }
    let name = "harness::a_test_that_hangs_fails_and_leaves_no_process";
    let mut test = start_test(&format!("{HANGS}=yes"), name);
    let child = test.wait_for_line(PATIENCE, "its child", |line| {
        line.strip_prefix("child ")?.parse().ok()
    });
    assert_eq!(test.wait_for_exit(PATIENCE).code(), Some(101));
    assert!(test.output().contains(&format!("test {name} ... FAILED")));
    wait_until("the child has ended", || !is_alive(child));
}
