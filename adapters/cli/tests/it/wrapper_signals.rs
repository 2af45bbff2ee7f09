//! What happens to a command under a lock when the command or its wrapper gets a signal or is
//! killed.

use crate::commands::{Service, is_alive, read, start_locked, token_of, wait_until};
use crate::process_tree::force_unlock;
use crate::runner::{RunningProcess, assert_fails, kill, program, signal, signal_group};
use std::fs;
use std::io::{BufRead as _, BufReader, Read as _};
use std::os::unix::process::{CommandExt as _, ExitStatusExt as _};
use std::process::{Child, Command, Stdio};
use tenure_tests::process::find_descendant;

/// A shell loop that waits for signals.
const LOOP: &str = "while :; do sleep 0.01; done";

fn stderr_of(locked: &mut Child) -> String {
    let mut errors = String::new();
    let pipe = locked.stderr.as_mut().expect("it is piped");
    pipe.read_to_string(&mut errors).expect("it is text");
    errors
}

/// The signal is sent either to the wrapper or to its whole process group.
#[test]
fn a_signal_reaches_the_command_once() {
    let service = Service::start();
    let traps = "trap 'echo one' USR1; trap 'echo two' USR2; trap 'echo three' HUP; \
                 trap 'echo four' QUIT; trap 'echo five' ALRM; trap 'echo six' INT; \
                 trap 'echo end; exit 5' TERM";
    let script = format!("{traps}; echo began; {LOOP}");
    let mut command = service.command(&["lock", "job", "--", "sh", "-c", &script]);
    command.process_group(0).stdout(Stdio::piped());
    let mut locked = command.stderr(Stdio::null()).spawn().expect("it runs");
    let (pid, lines) = (locked.id(), locked.stdout.take().expect("it is piped"));
    let mut lines = BufReader::new(lines).lines().map_while(Result::ok);
    assert_eq!(lines.next().as_deref(), Some("began"));
    type Send = fn(&str, u32);
    let (group, alone): (Send, Send) = (signal_group, signal);
    // As `timeout` does.
    let both: Send = |name, pid| kill(name, &[&pid.to_string(), &format!("-{pid}")]);
    for (name, send, received) in [
        ("-USR1", group, "one"),
        ("-USR2", alone, "two"),
        ("-USR1", alone, "one"),
        ("-USR2", group, "two"),
        ("-INT", alone, "six"),
        ("-HUP", alone, "three"),
        ("-QUIT", alone, "four"),
        ("-INT", group, "six"),
        ("-ALRM", alone, "five"),
    ] {
        send(name, pid);
        assert_eq!(lines.next().as_deref(), Some(received), "{name}");
    }
    // If the machine is busy, the wrapper may take the two for separate signals.
    let arrives_once = (0..20).any(|_| {
        both("-USR1", pid);
        alone("-USR2", pid);
        let received = lines.by_ref().take_while(|word| word != "two").count();
        assert!(received > 0, "no signal is lost");
        received == 1
    });
    assert!(arrives_once);
    both("-TERM", pid);
    assert_eq!(lines.next().as_deref(), Some("end"));
    assert_eq!(lines.next(), None);
    assert_eq!(locked.wait().expect("it is a child").code(), Some(5));
}

/// Containers use such signals to stop a program.
#[test]
fn unusual_signals_reach_the_command() {
    let service = Service::start();
    let names = ["WINCH", "PWR", "ABRT", "URG", "XCPU", "RTMIN+3", "RTMAX"];
    let traps = names.map(|name| format!("trap 'echo {name}' {name}; "));
    let script = format!("{} echo began; {LOOP}", traps.concat());
    let mut locked =
        RunningProcess::run(&mut service.command(&["lock", "job", "--", "bash", "-c", &script]));
    locked.line_with("began");
    for name in names {
        let send = format!("kill -s {name} {}", locked.child.id());
        let sent = Command::new("bash").args(["-c", &send]).status();
        assert!(sent.expect("it runs").success());
        assert_eq!(locked.lines_until(name), [name]);
    }
}

#[test]
fn a_signal_to_the_parent_of_the_command_reaches_the_command() {
    let service = Service::start();
    let script = format!("trap 'echo TERM; exit' TERM; kill $PPID; {LOOP}");
    let mut locked =
        RunningProcess::run(&mut service.command(&["lock", "job", "--", "sh", "-c", &script]));
    assert_eq!(locked.lines_until("TERM"), ["TERM"]);
}

/// A command that was asked to end may take any time, as long as it holds the lock.
#[test]
fn a_command_that_ends_slowly_is_killed_when_its_lock_is_lost_or_its_caller_says_so() {
    let service = Service::start();
    let (pid, log) = (service.file("pid"), service.file("said"));
    let script = format!("trap 'echo $$ >{log}' TERM; echo $$ >{pid}; {LOOP}");
    let mut locked = start_locked(&service, &["lock", "job"], &script);
    wait_until("it runs", || !read(&pid).is_empty());
    signal("-TERM", locked.id());
    wait_until("it was asked to end", || read(&log) == read(&pid));
    force_unlock(&service, "job");
    wait_until("it is killed", || !is_alive(&read(&pid)));
    assert_eq!(locked.wait().expect("it is a child").code(), Some(74));
    let errors = stderr_of(&mut locked);
    assert!(errors.contains("the lock was lost"), "{errors}");

    fs::remove_file(&pid).expect("it is there");
    let words = ["lock", "job", "--stop-timeout", "50ms"];
    let mut locked = start_locked(&service, &words, &script);
    wait_until("it runs", || !read(&pid).is_empty());
    signal("-TERM", locked.id());
    assert_eq!(locked.wait().expect("it is a child").code(), Some(137));
    assert_eq!(service.run_ok(&["show", "job"]), "job   free\n");
}

/// The process that becomes the command exists while the wrapper waits for the lock.
#[test]
fn a_command_that_waits_begins_though_it_was_stopped_and_waits_no_more_when_it_is_killed() {
    let service = Service::start();
    for (name, code) in [("-STOP", 5), ("-KILL", 73)] {
        let token = token_of(&service.run_ok(&["acquire", "job", "-o", "json"]));
        let mut locked = start_locked(&service, &["lock", "job"], "exit 5");
        let command = || find_descendant(locked.id(), "tenure-command");
        wait_until("it waits", || command().is_some());
        command().inspect(|pid| signal(name, *pid));
        if name == "-STOP" {
            service.run_ok(&["release", "job", "--token", &token]);
        }
        assert_eq!(locked.wait().expect("it is a child").code(), Some(code));
    }
}

#[test]
fn a_suspended_keeper_is_continued_and_renews_the_lock() {
    let service = Service::start();
    let pid = service.file("pid");
    let script = format!("echo $$ >{pid}; exec sleep 600");
    let mut locked = start_locked(&service, &["lock", "job", "--ttl", "3s"], &script);
    wait_until("it runs", || !read(&pid).is_empty());
    let keeper = find_descendant(locked.id(), "tenure-keeper");
    signal("-STOP", keeper.expect("it runs"));
    let held = service.run(&["acquire", "job", "--wait", "4s"]);
    assert_fails(&held, 124, &["the wait ended"]);
    signal("-TERM", locked.id());
    assert_eq!(locked.wait().expect("it is a child").signal(), Some(15));
}

#[test]
fn what_a_command_leaves_running_is_ended_and_told_or_stays() {
    let service = Service::start();
    let pid = service.file("pid");
    // A process that ends soon gets no signal.
    let script = format!(
        "(sleep 0.1; echo last) & setsid sh -c 'echo $$ >{pid}; exec sleep 600' >&- 2>&- & \
         while [ ! -s {pid} ]; do sleep 0.01; done; sleep ${{SCAN_SECONDS:-0}}; exit 3"
    );
    let ran = service.run(&["lock", "job", "--", "sh", "-c", &script]);
    assert_fails(&ran, 3, &["left running: sleep (pid ", "--leave-running"]);
    assert_eq!(ran.stdout, b"last\n");
    assert!(!is_alive(&read(&pid)));
    fs::remove_file(&pid).expect("it is there");
    let words = ["lock", "job", "--leave-running", "--", "sh", "-c", &script];
    let ran = service.run(&words);
    assert_eq!((ran.status.code(), &*ran.stderr), (Some(3), &b""[..]));
    let stays: u32 = read(&pid).parse().expect("it is a number");
    assert_eq!(service.run_ok(&["show", "job"]), "job   free\n");
    signal("-KILL", stays); // fails if it is gone
}

#[test]
fn orphans_leave_no_zombies_while_the_command_runs() {
    let service = Service::start();
    let [pids, end] = ["pids", "end"].map(|name| service.file(name));
    let script = format!(
        "for _ in 1 2 3 4 5; do (sleep 60 & echo $! >>{pids}); done; \
         while [ ! -e {end} ]; do sleep 0.01; done"
    );
    let mut locked = start_locked(&service, &["lock", "job"], &script);
    wait_until("all have begun", || read(&pids).lines().count() == 5);
    let pids = read(&pids);
    let orphans: Vec<&str> = pids.lines().collect();
    let status = |pid: &&str| read(&format!("/proc/{pid}/status"));
    let supervisor = find_descendant(locked.id(), "tenure-supervisor");
    let adopted = format!("\nPPid:\t{}\n", supervisor.expect("it runs"));
    wait_until("the supervisor adopts them", || {
        orphans.iter().all(|pid| status(pid).contains(&adopted))
    });
    // They end together, so the supervisor may get a single SIGCHLD.
    kill("-KILL", &orphans);
    wait_until("the supervisor reaps them", || {
        !orphans.iter().any(|pid| status(pid).contains(&adopted))
    });
    assert_eq!(locked.try_wait().expect("it is a child"), None);
    fs::write(&end, "").expect("there is room");
    assert_eq!(locked.wait().expect("it is a child").code(), Some(0));
}

/// The wrapper has messages before the command, since it waits, and after it, since a process is left.
#[test]
fn messages_without_a_reader_change_nothing() {
    let service = Service::start();
    let pid = service.file("pid");
    let script = format!("sleep 60 & echo $! >{pid}; sleep ${{SCAN_SECONDS:-0}}; exit 3");
    for start in [r#"exec "$@" 2>&-"#, r#"exec "$@""#] {
        service.run_ok(&["acquire", "job", "--ttl", "1500ms"]);
        let (_, dead) = std::io::pipe().expect("there is room");
        let mut shell = Command::new("sh");
        shell.args(["-c", start, "sh", program()]);
        shell.args(["lock", "job", "--", "sh", "-c", &script]);
        shell.env("TENURE_ENDPOINTS", &service.endpoint);
        let status = shell.stderr(dead).status().expect("it runs");
        assert_eq!(status.code(), Some(3), "{start}");
        assert!(!is_alive(&read(&pid)), "{start}");
        assert_eq!(service.run_ok(&["show", "job"]), "job   free\n");
    }
}

/// Some programs ignore SIGCHLD, and the programs that they start inherit that.
#[test]
fn what_a_wrapper_is_started_with_changes_nothing() {
    let service = Service::start();
    service.run_ok(&["acquire", "job", "--ttl", "1500ms"]);
    // It ignores SIGHUP, as under nohup. The disk for its messages is full, and it has some since
    // it waits.
    let script = r#"trap '' CHLD HUP; exec "$@" 2>/dev/full"#;
    let mut shell = Command::new("sh");
    shell.args(["-c", script, "sh", program()]);
    shell.args(["lock", "job", "--", "sh", "-c", "kill -HUP $$; exit 3"]);
    shell.env("TENURE_ENDPOINTS", &service.endpoint);
    assert_eq!(shell.status().expect("it runs").code(), Some(3));
    assert_eq!(service.run_ok(&["show", "job"]), "job   free\n");
}

/// A program that takes SIGCHLD from a `signalfd` blocks it, and its children may inherit that.
#[test]
fn a_wrapper_with_sigchld_blocked_notices_the_end_of_its_command() {
    let service = Service::start();
    let mut command = Command::new("env");
    command.args(["--block-signal=CHLD", program()]);
    command.args(["lock", "job", "--", "sh", "-c", "sleep 0.1; exit 3"]);
    let mut locked = RunningProcess::run(command.env("TENURE_ENDPOINTS", &service.endpoint));
    let pid = locked.child.id().to_string();
    wait_until("the wrapper exits", || !is_alive(&pid));
    assert_eq!(locked.child.wait().expect("it is a child").code(), Some(3));
    assert_eq!(service.run_ok(&["show", "job"]), "job   free\n");
}

#[test]
fn a_holder_is_called_by_its_program_and_not_by_what_it_was_told() {
    let service = Service::start();
    let show = format!("{} show job", program());
    let words = ["lock", "job", "--quiet", "--", "sh", "-c", &show, "secret"];
    let ran = service.run(&words);
    let stdout = String::from_utf8(ran.stdout).expect("it is text");
    let holder = stdout.lines().find(|line| line.contains("held by"));
    assert!(holder.is_some_and(|line| line.contains(" sh")), "{stdout}");
    assert!(!stdout.contains("secret"), "{stdout}");
    assert_eq!(ran.stderr, b"");
}

#[test]
fn a_lock_that_was_lost_before_its_release_says_so() {
    let service = Service::start();
    let words = ["acquire", "job", "--ttl", "500ms", "-o", "json"];
    let token = token_of(&service.run_ok(&words));
    service.run_ok(&["acquire", "job", "--wait", "10s"]);
    let release = service.run(&["release", "job", "--token", &token]);
    assert_fails(&release, 74, &["lost", "it expired"]);
}

/// A library that sets the wall clock an hour forward in programs that load it, once a file exists.
const CLOCK: &str = r#"
#define _GNU_SOURCE
#include <dlfcn.h>
#include <stdlib.h>
#include <time.h>
#include <unistd.h>
int clock_gettime(clockid_t clock, struct timespec *time) {
    int (*read)(clockid_t, struct timespec *) = dlsym(RTLD_NEXT, "clock_gettime");
    int result = read(clock, time);
    if (clock == CLOCK_REALTIME && access(getenv("CLOCK_IS_SET"), F_OK) == 0) time->tv_sec += 3600;
    return result;
}
"#;

#[test]
fn a_command_goes_on_when_the_clock_is_set() {
    let service = Service::start();
    let [source, library, set] = ["clock.c", "clock.so", "set"].map(|name| service.file(name));
    fs::write(&source, CLOCK).expect("there is room");
    let made = Command::new("cc")
        .args(["-shared", "-fPIC", "-o", &library, &source, "-ldl"])
        .status();
    assert!(made.expect("there is a C compiler").success());
    let script = format!("touch {set}; sleep 2; exit 6");
    let mut command = service.command(&["lock", "job", "--ttl", "6s", "--", "sh", "-c", &script]);
    command
        .env("LD_PRELOAD", &library)
        .env("CLOCK_IS_SET", &set);
    let ran = command.output().expect("it runs");
    assert_eq!(
        ran.status.code(),
        Some(6),
        "{}",
        String::from_utf8_lossy(&ran.stderr)
    );
}

/// A command that changes its user while it runs, like sudo, can't be ended by this user any more.
#[test]
#[ignore = "needs root or PID namespaces"]
fn a_command_that_may_not_be_ended_is_told_of() {
    if !tenure_tests::skip::can_run("root", || rustix::process::geteuid().is_root()) {
        return;
    }
    let service = Service::start();
    let (sudo, pid) = (service.file("sudo"), service.file("pid"));
    let found = Command::new("sh")
        .args(["-c", "command -v setpriv"])
        .output();
    let found = String::from_utf8(found.expect("it runs").stdout).expect("it is text");
    fs::copy(found.trim_end(), &sudo).expect("there is room");
    let chmod = [
        "-c",
        "chmod 4755 \"$1\"; chmod 755 \"${1%/*}\"",
        "sh",
        &sudo,
    ];
    assert!(
        Command::new("sh")
            .args(chmod)
            .status()
            .is_ok_and(|status| status.success())
    );
    fs::write(&pid, "").expect("there is room");
    let script = format!("echo $$ >{pid}; exec head -c 1");
    let mut command = Command::new("setpriv");
    command.args(["--reuid", "65534", "--clear-groups", program()]);
    command.args([
        "lock", "job", "--", &sudo, "--reuid", "0", "sh", "-c", &script,
    ]);
    command.env("TENURE_ENDPOINTS", &service.endpoint);
    command.env("XDG_CONFIG_HOME", "/nonexistent"); // that user may not enter the home of root
    command.stdin(Stdio::piped()).stderr(Stdio::piped());
    let mut locked = command.spawn().expect("it runs");
    let mut errors = BufReader::new(locked.stderr.take().expect("it is piped")).lines();
    let warning = errors.next().and_then(Result::ok).unwrap_or_default();
    assert!(warning.contains("sudo tenure lock"), "{warning}");
    force_unlock(&service, "job");
    let lost = errors.next().and_then(Result::ok).unwrap_or_default();
    assert!(lost.contains("STILL RUNS WITHOUT THE LOCK"), "{lost}");
    assert!(is_alive(&read(&pid)));
    assert_eq!(locked.wait().expect("it is a child").code(), Some(74));
    assert!(!is_alive(&read(&pid)), "the wrapper waits for it");
}
