//! Which processes `tenure lock` and `tenure work` end: all descendants of the command, and no
//! others.

use crate::commands::{Service, is_alive, read, wait_until};
use crate::limits::words;
use crate::runner::{RunningProcess, program, signal, signal_group};
use std::fs;
use std::io::Write as _;
use std::os::unix::process::{CommandExt as _, ExitStatusExt as _};
use std::process::{Command, Stdio};
use std::time::Duration;
use tenure_tests::binary::can_run_program;
use tenure_tests::process::find_descendant;

pub(crate) fn is_suspended(pid: u32) -> bool {
    read(&format!("/proc/{pid}/status")).contains("\nState:\tT")
}

/// Waits until a process has done what its signals ask for: none is pending, and it sleeps again.
pub(crate) fn wait_until_signals_are_handled(pid: u32) {
    wait_until("the signals are handled", || {
        let status = read(&format!("/proc/{pid}/status"));
        status.contains("\nShdPnd:\t0000000000000000") && status.contains("\nState:\tS")
    });
}

/// The code for macOS finds processes by scans, which no test can observe. `tests/platforms/as-macos` sets
/// the time for which a process needs its parent there. Scripts use the same variable.
pub(crate) fn outlast_scan() {
    if let Ok(seconds) = std::env::var("SCAN_SECONDS") {
        std::thread::sleep(Duration::from_secs(seconds.parse().expect("a number")));
    }
}

pub(crate) fn force_unlock(service: &Service, lock: &str) {
    let fence = &service.json_values(&format!("show {lock}"))[0]["holders"][0]["fence"];
    service.run_line(&format!(
        "force-unlock {lock} --fence {fence} --reason test"
    ));
}

/// The ways in which a command ends before its time.
#[derive(Clone, Copy, Debug)]
enum Ending {
    ForceUnlock,
    StopTimeout,
    KillWrapper,
    KillGroup,
    Kill(&'static str),
}

impl Ending {
    const ALL: [Self; 6] = [
        Self::ForceUnlock,
        Self::StopTimeout,
        Self::KillWrapper,
        Self::KillGroup,
        Self::Kill("tenure-supervisor"),
        Self::Kill("tenure-keeper"),
    ];

    /// Ends the command of a wrapper that holds `job`, and checks the wrapper's exit status.
    fn apply(self, service: &Service, wrapper: &mut RunningProcess) {
        let pid = wrapper.child.id();
        match self {
            Self::ForceUnlock => force_unlock(service, "job"),
            Self::StopTimeout => signal("-TERM", pid),
            Self::KillWrapper => signal("-KILL", pid),
            Self::KillGroup => signal_group("-KILL", pid),
            Self::Kill(name) => signal("-KILL", find_descendant(pid, name).expect("it runs")),
        }
        let code = match self {
            Self::ForceUnlock | Self::Kill("tenure-keeper") => Some(74),
            Self::StopTimeout => Some(137),
            Self::KillWrapper | Self::KillGroup => None,
            Self::Kill(_) => Some(71),
        };
        let status = wrapper.child.wait().expect("it is a child");
        assert_eq!(status.code(), code, "{self:?}");
    }
}

/// A shell in a process group of its own, with `$TENURE`.
pub(crate) fn shell(service: &Service, script: &str) -> Command {
    let mut shell = Command::new("bash");
    shell.args(["-c", script]).process_group(0);
    shell.env("TENURE", program());
    shell.env("TENURE_ENDPOINTS", &service.endpoint);
    shell
}

/// The command's processes ignore SIGTERM, and leave its environment, its session and their parent.
/// One of them runs under a nested lock. The wrapper inherits a child that is not the command's.
#[test]
fn every_ending_kills_all_descendants_and_no_others_and_frees_nested_locks() {
    let service = Service::start();
    let job = service.file("job");
    let steps = r#"
        trap '' TERM
        sleeper='echo began $$; exec sleep 600'
        env -i /bin/sh -c "$sleeper" &
        (setsid sh -c "$sleeper" & sleep "${SCAN_SECONDS:-0}")
        "$TENURE" lock inner --ttl none -- sh -c "$sleeper" &
        sh -c "$sleeper""#;
    fs::write(&job, steps).expect("there is room");
    let script = format!(
        r#"setsid sed -u 's/^/still /' <&0 &
           exec "$TENURE" lock job -q --ttl 10m --stop-timeout 50ms -- sh {job} </dev/null"#
    );
    for ending in Ending::ALL {
        let mut wrapper = RunningProcess::run(shell(&service, &script).stdin(Stdio::piped()));
        let mut other_child = wrapper.child.stdin.take().expect("it is piped");
        let pids = [(); 4].map(|()| wrapper.line_with("began").replace("began ", ""));
        outlast_scan();
        ending.apply(&service, &mut wrapper);
        if matches!(ending, Ending::Kill("tenure-keeper")) {
            force_unlock(&service, "job"); // it would end with its ttl
        }
        service.run_line("lock job --wait 30s -- true");
        assert!(!pids.iter().any(|pid| is_alive(pid)), "{ending:?}");
        service.run_line("lock inner --wait 30s -- true");
        writeln!(other_child, "there").expect("it reads");
        wrapper.line_with("still there");
    }
}

/// Each generation lives for less time than it takes to list the processes.
#[test]
#[ignore = "needs perl"]
fn every_ending_kills_a_process_that_keeps_forking_and_exiting() {
    const SCRIPT: &str = r#"
        $| = 1;
        $SIG{TERM} = "IGNORE";
        fork and sleep 600;
        for (1 .. 20_000) {
            fork and kill KILL, $$;
            print "began\n" if $_ == 10;
        }
        print "survived\n";"#;
    if !can_run_program("perl") {
        return;
    }
    let service = Service::start();
    for ending in [Ending::ALL; 4].concat() {
        let mut command = service.command(&words("lock job -q --ttl 10m --stop-timeout 1ms --"));
        let mut wrapper =
            RunningProcess::run(command.args(["perl", "-e", SCRIPT]).process_group(0));
        wrapper.line_with("began");
        ending.apply(&service, &mut wrapper);
        assert_eq!(wrapper.remaining_lines(), [""; 0], "{ending:?}");
        if matches!(ending, Ending::Kill("tenure-keeper")) {
            force_unlock(&service, "job");
        }
        service.run_line("lock job --wait 30s -- true");
    }
}

#[test]
fn a_filter_for_the_output_gets_all_of_it() {
    let service = Service::start();
    for data in ["1", "2", "3"] {
        service.run_ok(&["push", "jobs", "--data", data]);
    }
    for (line, printed) in [
        ("lock job -- seq 3", "3\n2\n1\n"),
        ("work jobs --wait 0s -- cat", "123"),
    ] {
        // The filter writes nothing before the wrapper has ended.
        let script = format!(r#"exec "$TENURE" {line} > >(tac)"#);
        let output = shell(&service, &script).output().expect("it runs");
        assert_eq!(String::from_utf8_lossy(&output.stdout), printed);
        let errors = String::from_utf8_lossy(&output.stderr);
        assert!(!errors.contains("left running"), "{errors}");
    }
}

#[test]
fn a_worker_goes_on_after_its_supervisor_was_killed() {
    let service = Service::start();
    let mut command = service.command(&words("work jobs -- sh -c"));
    let mut worker = RunningProcess::run(command.arg("echo attempt $ITEM_ATTEMPT; exec sleep 600"));
    service.run_line("push jobs");
    worker.line_with("attempt 1");
    let supervisor = find_descendant(worker.child.id(), "tenure-supervisor");
    signal("-KILL", supervisor.expect("it runs"));
    worker.line_with("attempt 2");
    assert!(worker.stop());
}

/// Without a subreaper, only its process group shows whose orphan it is.
#[test]
fn a_worker_ends_a_process_that_lost_its_parent_at_once() {
    let service = Service::start();
    service.run_line("push jobs");
    let script =
        r#"setsid -w "$TENURE" work jobs --wait 0s -- sh -c 'sleep 60 >&- 2>&- & echo $!'"#;
    let output = shell(&service, script).output().expect("it runs");
    let errors = String::from_utf8_lossy(&output.stderr);
    assert!(errors.contains("left running: sleep"), "{errors}");
    assert!(!is_alive(String::from_utf8_lossy(&output.stdout).trim()));
}

/// SIGTERM ends the shell at once, while the program under it cleans up.
#[test]
fn a_program_under_a_shell_gets_one_sigterm_and_the_stop_timeout() {
    let service = Service::start();
    let [job, go] = ["job", "go"].map(|name| service.file(name));
    let steps = format!(
        "trap 'echo term' TERM; echo began; until [ -e {go} ]; do sleep 0.01; done; echo clean"
    );
    fs::write(&job, steps).expect("there is room");
    let start = |timeout: &str| {
        let lock = format!(r#""$TENURE" lock job --stop-timeout {timeout}"#);
        let script = format!("exec {lock} -- sh -c 'sh {job} 2>&-; true' 2>&1");
        let mut wrapper = RunningProcess::run(&mut shell(&service, &script));
        wrapper.line_with("began");
        outlast_scan();
        wrapper
    };
    let mut wrapper = start("1500ms");
    signal_group("-TERM", wrapper.child.id());
    assert_eq!(
        wrapper.child.wait().expect("it is a child").signal(),
        Some(15)
    );
    for send in [signal_group, signal] {
        let mut wrapper = start("10m");
        send("-TERM", wrapper.child.id());
        let mut lines = wrapper.lines_until("waiting for processes");
        // Without a stop signal, a process would be killed by now.
        let mut next = service.command(&words("lock job --wait 1200ms -- true"));
        assert_eq!(next.output().expect("it runs").status.code(), Some(124));
        fs::write(&go, "").expect("there is room");
        lines.extend(wrapper.lines_until("clean"));
        assert_eq!(lines.iter().filter(|line| *line == "term").count(), 1);
        assert_eq!(
            wrapper.child.wait().expect("it is a child").signal(),
            Some(15)
        );
        fs::remove_file(&go).expect("it is there");
    }
}

/// `/proc` then has other numbers than the system calls. The shell is process 1 and stays, since its
/// end would kill everything.
#[test]
#[ignore = "needs root or PID namespaces"]
fn a_lost_lock_ends_the_command_in_a_pid_namespace_without_its_own_proc() {
    let unshare = "unshare --user --map-root-user --pid --fork --kill-child";
    let service = Service::start();
    let has_namespaces = || {
        let status = shell(&service, &format!("{unshare} true")).status();
        status.is_ok_and(|status| status.success())
    };
    if !tenure_tests::skip::can_run("namespaces", has_namespaces) {
        return;
    }
    let job = service.file("job");
    let sleeper = "read pid _ </proc/self/stat; echo began $pid; exec sleep 600";
    fs::write(&job, format!("sh -c '{sleeper}' & {sleeper}")).expect("there is room");
    let steps = format!(r#""$TENURE" lock job -- sh {job}; echo ended with $?; exec sleep 600"#);
    let script = format!("exec {unshare} sh -c '{steps}'");
    let mut namespace = RunningProcess::run(&mut shell(&service, &script));
    let pids = [(); 2].map(|()| namespace.line_with("began").replace("began ", ""));
    force_unlock(&service, "job");
    namespace.line_with("ended with 74");
    assert!(!pids.iter().any(|pid| is_alive(pid)));
}

/// With `hidepid`, `/proc` hides a process whose program its user may not read.
#[test]
#[ignore = "needs root or PID namespaces"]
fn a_process_that_proc_hides_is_ended_too() {
    let unshare = "unshare --mount --pid --fork --kill-child";
    let service = Service::start();
    if !tenure_tests::skip::can_run("root", || rustix::process::geteuid().is_root()) {
        return;
    }
    let has_namespaces = || {
        let status = shell(&service, &format!("{unshare} true")).status();
        status.is_ok_and(|status| status.success())
    };
    if !tenure_tests::skip::can_run("namespaces", has_namespaces) {
        return;
    }
    let [job, sleep] = ["job", "sleep"].map(|name| service.file(name));
    let steps = format!(
        r#"install -m 111 "$(command -v sleep)" {sleep}
           chmod 755 "$(dirname {sleep})"
           mount -t proc -o hidepid=2 proc /proc
           user="setpriv --reuid 65534 --regid 65534 --clear-groups"
           pid=$($user "$TENURE" lock job -- sh -c '{sleep} 600 >&- & echo $!')
           kill -0 $pid || echo ended"#
    );
    fs::write(&job, steps).expect("there is room");
    let output = shell(&service, &format!("{unshare} sh -e {job}")).output();
    let output = output.expect("it runs");
    assert_eq!(output.stdout, b"ended\n", "{output:?}");
    let errors = String::from_utf8_lossy(&output.stderr);
    assert!(
        errors.contains("left running: a hidden process"),
        "{errors}"
    );
}

/// `pkill tenure` must reach only the process that the user started.
#[test]
fn the_helpers_have_names_of_their_own() {
    let service = Service::start();
    let mut command = service.command(&words("lock a -- sh -c"));
    let mut wrapper = RunningProcess::run(command.arg("echo began; exec sleep 600"));
    wrapper.line_with("began");
    for role in ["keeper", "supervisor"] {
        let helper = find_descendant(wrapper.child.id(), &format!("tenure-{role}"));
        let name = read(&format!("/proc/{}/comm", helper.expect("it runs")));
        assert_eq!(name, format!("lock-{role}"));
    }
}
