//! `top`, with and without a terminal.

use crate::commands::{Service, wait_until};
use crate::runner::signal;
use crate::suggested_commands::{ROOT, SecureServer, succeeds};
use crate::terminal::Terminal;
use std::process::Stdio;

/// A server with a client that waits for `busy`, and none for `quiet`.
fn contended() -> Service {
    let service = Service::start();
    service.run_ok(&["acquire", "busy", "--holder", "cron@host-7"]);
    service.run_ok(&["acquire", "quiet", "--holder", "web@host-8"]);
    let words = ["acquire", "busy", "--holder", "late", "--wait", "60s"];
    let mut waits = service.command(&words);
    let mut waits = waits.stdout(Stdio::null()).spawn().expect("it runs");
    wait_until("a client waits", || {
        service.run_ok(&["queue"]).contains("late")
    });
    std::thread::spawn(move || waits.wait());
    service
}

#[test]
fn it_answers_keys_and_gives_the_terminal_back() {
    let service = contended();
    let mut terminal = Terminal::run(&mut service.command(&["top"]));
    terminal.wait_for("server 1 leads, 1 of 1 up");
    terminal.wait_for("waiting clients: 1 for cron@host-7");
    let above = terminal.wait_for("quiet");
    assert!(above.contains("busy"), "most wait for it: {above}");
    terminal.wait_for("[w: most waiting]");
    assert!(terminal.is_raw());
    terminal.press("l");
    terminal.wait_for("[l: longest wait]");
    terminal.resize(30, 8);
    signal("-WINCH", terminal.id());
    terminal.wait_for("\x1b[8;1H"); // the keys are in the last line
    terminal.press("q");
    assert!(terminal.wait_for_exit().success());
}

#[test]
fn it_gives_the_terminal_back_when_it_is_stopped() {
    let service = contended();
    for name in ["-TERM", "-INT"] {
        let mut terminal = Terminal::run(&mut service.command(&["top"]));
        terminal.wait_for("cron@host-7");
        signal(name, terminal.id());
        assert!(terminal.wait_for_exit().success());
    }
    let mut terminal = Terminal::run(&mut service.command(&["top"]));
    terminal.wait_for("cron@host-7");
    terminal.press("\x03"); // Ctrl-C is a key here
    assert!(terminal.wait_for_exit().success());
}

#[test]
fn without_a_terminal_it_prints_one_picture() {
    let service = contended();
    let screen = service.run_ok(&["top"]);
    let lines: Vec<&str> = screen.lines().collect();
    assert!(
        lines[0].starts_with("server 1 leads, 1 of 1 up"),
        "{screen}"
    );
    assert!(lines[4].starts_with("WAIT  LONGEST  HELD"), "{screen}");
    assert!(
        lines[5].contains("busy") && lines[6].contains("quiet"),
        "{screen}"
    );
    assert!(!screen.contains('\x1b'), "no colours: {screen}");
}

#[test]
fn colours_are_for_terminals_that_want_them() {
    let service = Service::start();
    let render = |no_color: &str| {
        let mut doctor = service.command(&["doctor"]);
        let mut terminal = Terminal::run(doctor.env("NO_COLOR", no_color));
        terminal.wait_for("the servers answer at the configured endpoints")
    };
    assert!(render("").contains("\x1b["));
    assert!(!render("1").contains('\x1b'));
    assert!(!String::from_utf8_lossy(&service.run(&["doctor"]).stdout).contains('\x1b'));
}

#[test]
fn a_reader_of_one_zone_sees_its_locks_without_the_servers() {
    let server = SecureServer::start();
    let here = server.folder.path();
    let operate = |words: &str| succeeds(here, &format!("tenure {words} {ROOT}"));
    operate("zone z locks=none");
    operate("acquire mine --zone z");
    let key = operate("user add ann --allow 'read *' --zone z");
    let top = format!("tenure top --zone z --endpoints 127.0.0.1:{}", server.port);
    let screen = succeeds(here, &format!("TENURE_API_KEY={key} {top}"));
    assert!(screen.starts_with("the servers are not shown"), "{screen}");
    assert!(screen.contains("mine"), "{screen}");
}
