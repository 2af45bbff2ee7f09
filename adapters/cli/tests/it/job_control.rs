//! `tenure lock` as a job of an interactive shell: everything works as without it, and the lock is
//! held as long as the command runs.

use crate::commands::{Service, is_alive, read, token_of, wait_until};
use crate::limits::words;
use crate::process_tree::is_suspended;
use crate::runner::{RunningProcess, assert_fails, program, signal, signal_group};
use crate::terminal::Terminal;
use std::fs;
use std::os::unix::process::CommandExt as _;
use std::process::Command;
use tenure_tests::process::find_descendant;

/// An interactive shell in its own session, which gets Ctrl-C even if this test was started in the
/// background. `$LOCK` is `tenure lock`.
fn shell(service: &Service) -> Terminal {
    let mut shell = Command::new("env");
    shell.args(["--default-signal", "setsid", "--ctty"]);
    shell.args(["bash", "--norc", "--noprofile", "-i"]);
    shell.env("PS1", "> ").env("TERM", "dumb");
    shell.env("LOCK", format!("{} lock", program()));
    shell.env("TENURE_ENDPOINTS", &service.endpoint);
    Terminal::run(&mut shell)
}

#[test]
fn a_stopped_command_keeps_its_lock_and_goes_on() {
    let service = Service::start();
    let mut shell = shell(&service);
    let script = service.file("script");
    fs::write(&script, "echo it $1; read a; echo got $a").expect("there is room");
    shell.press(&format!("$LOCK job --ttl 3s -- sh {script} began\n"));
    shell.wait_for("it began");
    shell.press("\x1a"); // Ctrl-Z
    shell.wait_for("Stopped");
    let held = service.run(&["acquire", "job", "--wait", "4s"]);
    assert_fails(&held, 124, &["the wait ended"]);
    shell.press("fg\n");
    shell.wait_for("$LOCK job");
    shell.press("blue\n");
    shell.wait_for("got blue");

    // No shell is left to continue the job, so it ends.
    let words = "--ttl 10m -- sh";
    shell.press(&format!("$LOCK job {words} {script} again\n"));
    shell.wait_for("it again");
    shell.press("\x1a");
    shell.wait_for("Stopped");
    shell.press("kill -HUP $$\n");
    service.run_ok(&["acquire", "job", "--wait", "1m"]);
}

/// At Ctrl-Z the supervisor may suspend the wrapper before that has handled its own SIGTSTP.
#[test]
fn a_job_that_continues_is_not_suspended_again() {
    let service = Service::start();
    let script = "trap '' TSTP; sleep 600 & trap 'echo TSTP' TSTP; trap 'echo WINCH' WINCH; \
                  echo began; until wait; do :; done";
    let mut command = service.command(&["lock", "job", "--", "sh", "-c", script]);
    let mut job = RunningProcess::run(command.process_group(0));
    job.line_with("began");
    let wrapper = job.child.id();
    let supervisor = find_descendant(wrapper, "tenure-supervisor").expect("it runs");
    signal("-STOP", wrapper);
    wait_until("the wrapper is suspended", || is_suspended(wrapper));
    signal_group("-TSTP", wrapper);
    job.line_with("TSTP");
    wait_until("the supervisor has handled the signal", || {
        read(&format!("/proc/{supervisor}/status")).contains("\nShdPnd:\t0000000000000000")
    });
    signal_group("-CONT", wrapper);
    // This signal takes the same way as a second SIGTSTP would, and arrives after it.
    signal("-WINCH", supervisor);
    assert_eq!(job.lines_until("WINCH"), ["WINCH"]);
}

#[test]
fn a_stopped_command_goes_on_in_the_background() {
    let service = Service::start();
    let mut shell = shell(&service);
    let [script, go, end] = ["script", "go", "end"].map(|name| service.file(name));
    let made = Command::new("mkfifo").args([&go, &end]).status();
    assert!(made.expect("it runs").success());
    let steps = format!("echo it began; read a <{go}; echo got $a; read a <{end}; exit 7");
    fs::write(&script, steps).expect("there is room");
    shell.press(&format!("$LOCK job --ttl 10m -- sh {script}\n"));
    shell.wait_for("it began");
    shell.press("\x1a");
    shell.wait_for("Stopped");
    shell.press(&format!("bg; echo blue >{go}\n"));
    shell.wait_for("got blue");
    // The shell has the terminal, and the job has the lock.
    shell.press("job=$(jobs -p); jobs\n");
    shell.wait_for("Running");
    assert_fails(&service.run(&["acquire", "job"]), 73, &["held"]);
    shell.press(&format!("echo >{end}; wait $job; echo ended with $?\n"));
    shell.wait_for("ended with 7");
    assert_eq!(service.run_ok(&["show", "job"]), "job   free\n");
}

#[test]
fn a_running_command_that_loses_its_terminal_has_the_lock_until_it_ends() {
    let service = Service::start();
    let [script, pid, log, go] = ["script", "pid", "said", "go"].map(|name| service.file(name));
    let wait = format!("echo $$ >{pid}; echo it began; while [ ! -e {go} ]; do sleep 0.01; done");
    let close_under = |steps: &str, ttl: &str| {
        fs::write(&script, steps).expect("there is room");
        let mut shell = shell(&service);
        shell.press(&format!("$LOCK job --ttl {ttl} -- sh {script}\n"));
        shell.wait_for("it began");
        shell.close();
        shell
    };
    // SIGHUP ends this command, and the lock is released long before its ttl.
    let _shell = close_under(&wait, "10m");
    service.run_ok(&["lock", "job", "--wait", "1m", "--", "true"]);
    assert!(!is_alive(&read(&pid)));

    // This one goes on, and its lock is renewed.
    let _shell = close_under(&format!("trap 'echo hup >{log}' HUP; {wait}"), "3s");
    wait_until("it gets SIGHUP", || read(&log) == "hup");
    let held = service.run(&["acquire", "job", "--wait", "4s"]);
    let is_running = is_alive(&read(&pid));
    fs::write(&go, "").expect("there is room");
    assert_fails(&held, 124, &["the wait ended"]);
    assert!(is_running);
    service.run_ok(&["acquire", "job", "--wait", "1m"]);
    assert!(!is_alive(&read(&pid)));
}

/// An interactive shell has its own process group, unlike other commands.
#[test]
fn a_shell_under_a_lock_is_one_as_any_other() {
    let service = Service::start();
    let mut shell = shell(&service);
    shell.press("$LOCK job --ttl 10m -- bash --norc --noprofile -i\n");
    shell.press("echo inner $((1 + 1))\n");
    shell.wait_for("inner 2");
    shell.press("suspend\n");
    shell.wait_for("Stopped");
    shell.press("fg\n");
    shell.press("echo inner $((2 + 2))\n");
    shell.wait_for("inner 4");
    shell.press("suspend\n");
    shell.wait_for("Stopped");
    shell.press("kill -HUP $$\n");
    service.run_ok(&["acquire", "job", "--wait", "1m"]);
}

#[test]
fn a_command_in_the_background_keeps_its_lock() {
    let service = Service::start();
    let mut shell = shell(&service);
    let (log, go) = (service.file("log"), service.file("go"));
    let wait = format!("while [ ! -e {go} ]; do sleep 0.01; done");
    let script = format!("echo one >>{log}; {wait}; echo end >>{log}");
    shell.press(&format!("$LOCK job --ttl 3s -- sh -c '{script}' &\n"));
    wait_until("it runs", || read(&log) == "one");
    let held = service.run(&["acquire", "job", "--wait", "4s"]);
    assert_fails(&held, 124, &["the wait ended"]);
    fs::write(&go, "").expect("there is room");
    service.run_ok(&[
        "lock",
        "job",
        "--",
        "sh",
        "-c",
        &format!("echo two >>{log}"),
    ]);
    assert_eq!(read(&log), "one\nend\ntwo");
}

#[test]
fn the_terminal_is_the_commands_and_then_the_scripts() {
    let service = Service::start();
    let mut shell = shell(&service);
    let script = service.file("script");
    let prompt = "read a </dev/tty; echo got $a";
    let commands =
        format!("$LOCK job -- sh -c '{prompt}' | cat\n$LOCK job -- true\nread a; echo then $a");
    fs::write(&script, commands).expect("there is room");
    shell.press(&format!("bash {script}\n"));
    shell.press("blue\n");
    shell.wait_for("got blue");
    shell.press("green\n");
    shell.wait_for("then green");

    // Ctrl-C ends the whole script, not only the current command, also while a command waits for
    // its lock.
    let token = service.run(&["acquire", "held"]).stdout;
    let token = String::from_utf8(token).expect("it is text");
    for lock in ["job", "held"] {
        let run = format!("$LOCK {lock} -- sh -c 'echo runs; exec sleep 60'");
        fs::write(&script, format!("echo first; {run}\necho second")).expect("there is room");
        shell.press(&format!("bash {script}\n"));
        shell.wait_for("first");
        shell.wait_for(if lock == "job" {
            "runs"
        } else {
            "waiting for held"
        });
        shell.press("\x03");
        shell.press("echo ended with $?\n");
        let screen = shell.wait_for("ended with 130");
        assert!(!screen.contains("second"), "{screen}");
    }
    service.run_ok(&["release", "held", "--token", token.trim_end()]);
}

/// No shell continues the wrapper here, since the shell's job is the script.
#[test]
fn the_wrapper_follows_a_command_that_is_suspended_by_its_own_number() {
    let service = Service::start();
    let mut shell = shell(&service);
    let [script, pid] = ["script", "pid"].map(|name| service.file(name));
    let steps = format!("$LOCK job --ttl 10m -- sh -c 'echo $$ >{pid}; echo it began; read a'");
    fs::write(&script, steps + "; echo ended with $?").expect("there is room");
    for (name, code) in [("-CONT", 0), ("-KILL", 137)] {
        shell.press(&format!("sh {script}\n"));
        shell.wait_for("it began");
        let holder = service.json_values("show job")[0]["holders"][0]["holder"].to_string();
        let wrapper = holder.rsplit(' ').nth(1).expect("it names the process");
        let wrapper = wrapper.parse().expect("it is a number");
        let command = read(&pid).parse().expect("it is a number");
        signal("-STOP", command);
        wait_until("the wrapper is suspended", || is_suspended(wrapper));
        signal(name, command);
        wait_until("the wrapper goes on", || !is_suspended(wrapper));
        shell.press("\n");
        shell.wait_for(&format!("ended with {code}"));
        assert_eq!(service.run_ok(&["show", "job"]), "job   free\n");
    }
}

#[test]
fn a_suspended_waiter_lets_others_pass_and_waits_again_when_it_continues() {
    let service = Service::start();
    let waiters = || {
        service.json_values("show job")[0]["waiters"]
            .as_array()
            .map_or(0, Vec::len)
    };
    for name in ["-TSTP", "-STOP"] {
        let token = token_of(&service.run_line("acquire job --ttl 10m -o json"));
        let mut command = service.command(&words("lock job --ttl 10m -- echo ran"));
        let mut waiter = RunningProcess::run(command.process_group(0));
        wait_until("it waits", || waiters() == 1);
        signal(name, waiter.child.id());
        wait_until("it is suspended", || is_suspended(waiter.child.id()));
        service.run_ok(&["release", "job", "--token", &token]);
        service.run_line("lock job --wait 30s -- true");
        signal("-CONT", waiter.child.id());
        waiter.line_with("ran");
        assert!(waiter.child.wait().expect("it is a child").success());
    }
}

/// As under `ssh -t HOST tenure lock …`, where nothing could continue the wrapper.
#[test]
fn ctrl_z_does_not_suspend_a_waiter_on_a_terminal_without_a_shell() {
    let service = Service::start();
    let token = token_of(&service.run_line("acquire job --ttl 10m -o json"));
    let mut command = Command::new("env");
    command.args(["--default-signal", "setsid", "--ctty"]);
    command.arg(program());
    command.args(words("lock job -- echo it ran"));
    let mut terminal = Terminal::run(command.env("TENURE_ENDPOINTS", &service.endpoint));
    terminal.wait_for("waiting for job");
    terminal.press("\x1a");
    terminal.wait_for("^Z");
    service.run_ok(&["release", "job", "--token", &token]);
    terminal.wait_for("it ran");
}

#[test]
fn a_suspended_worker_leaves_items_to_others() {
    let service = Service::start();
    let mut command = service.command(&words("work jobs --ttl 10m -- sh -c"));
    let mut worker = RunningProcess::run(command.arg("echo got $(cat)").process_group(0));
    service.run_line("push jobs --delay 1h");
    for name in ["-TSTP", "-STOP"] {
        wait_until("it waits", || {
            service.json_values("items")[0]["workers"] == 1
        });
        signal(name, worker.child.id());
        wait_until("it is suspended", || is_suspended(worker.child.id()));
        service.run_line("push jobs --data one");
        let other = "work jobs --once --wait 30s -- printenv ITEM_ATTEMPT";
        assert_eq!(service.run_line(other), "1\n");
        signal("-CONT", worker.child.id());
        service.run_line("push jobs --data two");
        assert_eq!(worker.line_with("got"), "got two");
    }
    assert!(worker.stop());
}

#[test]
fn the_job_of_a_worker_in_the_background_can_prompt_after_fg() {
    let service = Service::start();
    service.run_line("push jobs");
    let mut shell = shell(&service);
    let tenure = program();
    let job = "sh -c 'read a </dev/tty; echo got $a'";
    shell.press(&format!("set -b; {tenure} work jobs --once -- {job} &\n"));
    shell.wait_for("Stopped");
    shell.press("fg\nblue\n");
    shell.wait_for("got blue");
}
