//! A line with two readings is refused at an interactive shell, and gets a warning in a script. Each spelling
//! that the message advises has one reading.

use crate::commands::Service;
use crate::runner::program;
use crate::terminal::Terminal;
use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::process::Command;

/// A line, and a part of the output of each reading, in the order of the message.
const CASES: [(&str, [&str; 2]); 21] = [
    (
        "tenure lock -q db remote x -- echo it",
        ["it", "remote got x -- echo it"],
    ),
    (
        "tenure --zone=default lock -qt 5s db ./remote remote -- echo it",
        ["it", "remote got remote -- echo it"],
    ),
    (
        "tenure lock --limits a=b remote x -- echo it",
        ["it", "remote got x -- echo it"],
    ),
    ("tenure explain a,b", ["get a,b at", "get a and b at"]),
    (
        "tenure explain deploy/prod --or=a,b",
        ["get a,b at", "get a at"],
    ),
    (
        "tenure explain a --and cw:b,cr:c,d",
        ["a and b,cr:c,d at", "a and b and c and d at"],
    ),
    ("tenure show a,b", ["a,b   free", "a   free"]),
    (
        "tenure lock shared:books -- tenure ls",
        ["shared:books  exclusive", "books        shared"],
    ),
    ("tenure explain a 2/5:pool", ["2/5:pool", "pool"]),
    (
        "tenure explain deploy/prod --or shared:b",
        ["get shared:b at", "get b at"],
    ),
    ("tenure history 'deploy/*'", ["EVENT", "deploy/prod"]),
    ("tenure history -- 'deploy/*'", ["EVENT", "deploy/prod"]),
    (
        "tenure explain -- shared:b",
        ["get shared:b at", "get b at"],
    ),
    (
        r#"tenure push -- news '{"to":"ann"}'"#,
        ["Pushed", "Pushed"],
    ),
    ("tenure history deploy/", ["EVENT", "deploy/prod"]),
    ("tenure show 'deploy/*'", ["deploy/*   free", "deploy/prod"]),
    (
        "tenure write gpu/ --taints freeze=yes",
        ["Written", "Tainted gpu/*"],
    ),
    (r#"tenure push mails '{"to":"ann"}'"#, ["Pushed", "Pushed"]),
    ("tenure zone add locks=3", ["", ""]),
    ("tenure items ls", ["ID", "mails"]),
    ("tenure sessions list -o table", ["SESSION", "SESSION"]),
];

/// The shell `launcher` in its own session, with `tenure` and the program `remote` in its path. It prints
/// `$?` at its end.
pub(crate) fn shell(service: &Service, launcher: &str, line: &str) -> Command {
    let folder = service.file("");
    let program = Path::new(program()).parent();
    let programs = program.expect("it is in a folder").display();
    let mut shell = Command::new("setsid");
    shell.args(launcher.split(' '));
    shell.args(["-c", &format!("{line}; echo status $?.")]);
    shell.env("PATH", format!("{folder}:{programs}:/usr/bin:/bin"));
    shell.env("TENURE_ENDPOINTS", &service.endpoint);
    shell.env_remove("CI").current_dir(folder);
    shell
}

/// The screen after a line at an interactive shell.
fn at_terminal(service: &Service, line: &str, status: u8) -> String {
    let mut terminal = Terminal::run(&mut shell(service, "--ctty bash --norc -i", line));
    let screen = terminal.wait_for("status ") + &terminal.wait_for(".");
    assert!(
        screen.ends_with(&format!("status {status}.")),
        "{line}: {screen}"
    );
    screen
}

/// The standard error of a line that succeeds in a script.
fn in_script(service: &Service, line: &str) -> String {
    let output = shell(service, "sh", line).output().expect("it runs");
    assert!(
        output.stdout.ends_with(b"status 0.\n"),
        "{line}: {output:?}"
    );
    String::from_utf8(output.stderr).expect("it is text")
}

fn advised_commands(message: &str) -> [&str; 2] {
    let readings = message
        .lines()
        .filter_map(|line| line.strip_prefix("  to ")?.split_once(": "));
    let commands = Vec::from_iter(readings.map(|(_, command)| command.trim_end()));
    commands.try_into().expect(message)
}

#[test]
fn each_ambiguous_line_is_reported_with_a_working_spelling_of_both_readings() {
    let service = Service::start();
    let remote = service.file("remote");
    fs::write(&remote, "#!/bin/sh\necho remote got \"$@\"\n").expect("there is room");
    fs::set_permissions(remote, fs::Permissions::from_mode(0o755)).expect("it is ours");
    service.run_line("acquire deploy/prod --ttl 1h");
    for (line, results) in CASES {
        let refusal = at_terminal(&service, line, 2);
        for (command, result) in advised_commands(&refusal).into_iter().zip(results) {
            let screen = at_terminal(&service, command, 0);
            let squeeze = |text: &str| Vec::from_iter(text.split_whitespace()).join(" ");
            assert!(
                squeeze(&screen).contains(&squeeze(result)),
                "{command}: {screen}"
            );
        }
        let warning = in_script(&service, line);
        if line.contains(" -q") {
            assert_eq!(warning, "", "{line}");
            continue;
        }
        assert!(
            warning.starts_with("tenure: warning: "),
            "{line}: {warning}"
        );
        advised_commands(&warning);
    }
    assert!(service.run_line("zone ls").contains("\nadd "));
    let items = service.json_values("items mails");
    assert_eq!(
        items
            .iter()
            .filter(|it| it["data"] == r#"{"to":"ann"}"#)
            .count(),
        1
    );
}

#[test]
fn a_script_with_a_terminal_gets_only_a_warning() {
    let service = Service::start();
    let line = "tenure lock shared:123 -- true hunter2";
    for script in [
        format!("sh -c '{line}; exit'"),
        format!("sh -c 'exec {line}'"),
        format!("bash -c 'exec {line}'"),
        format!("CI=true {line}"),
    ] {
        let screen = at_terminal(&service, &script, 0);
        assert!(screen.contains("warning"), "{script}: {screen}");
        assert!(!screen.contains("hunter2"), "{script}: {screen}");
    }
}

#[test]
fn the_short_name_of_a_mode_is_an_ordinary_prefix() {
    let service = Service::start();
    for name in ["pr:123", "ex:ports"] {
        let line = format!("tenure lock {name} -- true");
        assert_eq!(in_script(&service, &line), "");
    }
}

#[test]
fn a_file_that_cannot_be_run_is_no_program() {
    let service = Service::start();
    fs::write(service.file("b.csv"), "").expect("there is room");
    at_terminal(&service, "tenure lock ./a.csv ./b.csv ./c.csv -- true", 0);
}

/// No server listens, so only a refusal ends a command with 2.
#[test]
fn every_command_that_takes_the_name_of_a_lock_refuses_a_list_at_a_terminal() {
    let mut service = Service::start();
    service.kill_server();
    let arguments = |command: &str| match command {
        "lock" => "-- true",
        "resize" => "5",
        "write" => "--value x",
        "label" | "taint" => "os=14",
        "gate" => "--fence 1",
        _ => "",
    };
    let help = service.run_line("--help");
    let rows = help
        .lines()
        .filter_map(|row| row.strip_prefix("  ")?.split(' ').next());
    let takes_name = |command: &&str| {
        service
            .run_line(&format!("help {command}"))
            .contains("Name of the lock")
    };
    let commands = Vec::from_iter(rows.filter(takes_name));
    assert!(commands.len() >= 14, "{commands:?}");
    let with_grant = ["release", "renew", "verify", "revoke", "force-unlock"];
    for command in commands.into_iter().filter(|it| !with_grant.contains(it)) {
        let screen = at_terminal(
            &service,
            &format!("tenure {command} a,b {}", arguments(command)),
            2,
        );
        assert!(screen.contains("not as a list"), "{command}: {screen}");
    }
}

#[test]
fn a_name_with_a_token_or_a_fencing_token_has_one_reading() {
    let service = Service::start();
    for name in ["a,b", "/srv/data/"] {
        let token = service.run_ok(&["acquire", name]);
        let fence = token.split('.').next().expect("a token begins with it");
        at_terminal(
            &service,
            &format!("tenure verify {name} --fence {fence}"),
            0,
        );
        for command in ["verify", "renew", "release"] {
            let line = format!("tenure {command} {name} --token {}", token.trim());
            let screen = at_terminal(&service, &line, 0);
            assert!(!screen.contains("warning"), "{line}: {screen}");
        }
    }
}

#[test]
fn a_message_shows_no_token_and_in_a_script_no_command() {
    let service = Service::start();
    for token in ["--token hunter2", "--token=hunter2"] {
        let refusal = at_terminal(&service, &format!("tenure lock a,b -- true {token}"), 2);
        assert!(
            advised_commands(&refusal)
                .iter()
                .all(|it| it.ends_with("TOKEN"))
        );
    }
    let warning = in_script(&service, "tenure lock a,b -- true password");
    assert!(
        advised_commands(&warning)
            .iter()
            .all(|it| it.ends_with("-- CMD"))
    );
}

#[test]
fn a_warning_in_a_script_shows_no_value_and_no_data() {
    let service = Service::start();
    for line in [
        "tenure lock shared:123 --value hunter2 -- true",
        "tenure write config/ --value=hunter2",
        r#"tenure push mails '{"password":"hunter2"}'"#,
    ] {
        let warning = in_script(&service, line);
        advised_commands(&warning);
        assert!(!warning.contains("hunter2"), "{warning}");
    }
}

#[test]
fn a_doubtful_name_gets_a_warning_outside_of_claims_too() {
    let service = Service::start();
    assert!(in_script(&service, "tenure show env=prod,shard=5").contains("looks like pairs"));
    assert_eq!(in_script(&service, "tenure show '{env=prod,shard=5}'"), "");
}

#[test]
fn a_claim_does_not_wait_in_silence_for_the_command_under_which_it_runs() {
    let service = Service::start();
    for (outer, inner) in [
        ("tenure lock x --", "tenure lock x -q --wait 50ms -- true"),
        (
            "tenure lock a x -- tenure lock y --",
            "tenure lock x --shared --wait 50ms -- true",
        ),
        (
            "tenure lock x --permits 1/1 --",
            "tenure acquire x --permits 1/1 --wait 50ms",
        ),
    ] {
        let line = format!("{outer} {inner}");
        let warning = at_terminal(&service, &line, 124).replace("CMD", "true");
        let [waits, goes_on] = advised_commands(&warning);
        let screen = at_terminal(&service, &format!("{outer} {waits}"), 124);
        assert!(!screen.contains("warning"), "{screen}");
        at_terminal(&service, &format!("{outer} {goes_on}"), 0);
    }
    let shared = "tenure lock x --shared -- tenure lock x --shared -- true";
    assert_eq!(in_script(&service, shared), "");
    let screen = at_terminal(&service, "tenure lock x -- tenure lock x --try -- true", 73);
    assert!(!screen.contains("warning"), "{screen}");
}

/// Each zone counts its own fences.
#[test]
fn a_holder_in_another_zone_is_not_taken_for_the_enclosing_one() {
    let service = Service::start();
    service.run_line("zone add other");
    service.run_line("acquire x --zone other --ttl 1h");
    let line = "tenure lock x -- tenure lock x --zone other --wait 50ms -- true";
    let screen = at_terminal(&service, line, 124);
    assert!(!screen.contains("warning"), "{screen}");
}
