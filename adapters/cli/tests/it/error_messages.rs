//! Mistakes of users lead to an error that tells what to do.

use crate::commands::{Service, token_of};
use crate::runner::{assert_fails, free_ports, output, tenure};
use crate::terminal::Terminal;
use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;

#[test]
fn a_command_that_finds_no_server_lists_each_address_with_its_error() {
    let listener = std::net::TcpListener::bind("127.0.0.1:0").expect("a port is free");
    let (hung, unused) = (listener.local_addr().expect("it listens"), "127.0.0.1:9");
    let both = format!("{unused},{hung}");
    let show = ["show", "a", "--patience", "300ms", "--endpoints", &both];
    let silent = format!("{unused} Connection refused");
    let wrong = format!("{hung} accepts connections but does not answer");
    let parts = ["no server answered in time: ", &silent, &wrong];
    assert_fails(&output(&show), 75, &parts);
}

/// Commands of other programs, and commands that lack an argument.
#[test]
fn a_wrong_command_is_answered_with_the_right_one() {
    let cases = [
        (&["unlock", "a"][..], "`tenure release`"),
        (&["get", "a"], "`tenure show NAME`"),
        (&["snapshot", "restore"], "`--restore`"),
        (&["status"], "`tenure doctor`"),
        (&["version"], "`tenure --version`"),
        (&["lock", "deploy", "./deploy.sh"], "put `--` before"),
        (&["push", "q", "a=1", "b=2"], "separate pairs by commas"),
        (
            &["lock", "a", "--timeout", "5s", "--", "true"],
            "`--wait TIME`",
        ),
        (&["lock", "-n", "a", "--", "true"], "`--wait 0s`"),
        (&["acquire", "a", "--tree"], "--and cw:FOLDER"),
        (&["serve"], "add --dev"),
        (&["serve", "--servers", "3"], "Usage: tenure serve --dev"),
        (&["acquire", "a", "--wait", "31d"], "the maximum is 30d"),
        (&["ls", "--endpoints", "127.0.0.1:port"], "HOST:PORT"),
    ];
    for (words, hint) in cases {
        let refused = output(words);
        let stderr = String::from_utf8_lossy(&refused.stderr);
        assert_eq!(refused.status.code(), Some(2), "{stderr}");
        assert!(stderr.contains(hint), "no {hint:?} in {stderr}");
        assert!(
            !stderr.contains("--stop-timeout") && !stderr.contains("--try"),
            "{stderr}"
        );
    }
}

#[test]
fn a_user_at_a_terminal_is_told_of_the_wait_for_a_server() {
    let show = [
        "show",
        "a",
        "--endpoints",
        "127.0.0.1:9",
        "--patience",
        "20s",
    ];
    let mut terminal = Terminal::run(&mut tenure(&show));
    terminal.wait_for("no server has answered yet");
}

#[test]
fn an_argument_that_only_the_server_refuses_is_a_usage_error_too() {
    let service = Service::start();
    let zone = service.run(&["lock", "a", "--zone", "missing", "--", "true"]);
    assert_fails(&zone, 2, &["there is no such zone"]);
    let invalid = service.run(&["items", "jobs", "--zone", "*"]);
    assert_fails(&invalid, 2, &["name one of the zones"]);
}

/// Pairs are accepted with and without braces, as in a search.
#[test]
fn what_was_written_finds_the_lock() {
    let service = Service::start();
    let pairs = r#"kind="gpu", rack=5u8"#;
    let braces = format!("{{{pairs}}}");
    service.run_ok(&["write", "gpu/1", "--labels", pairs]);
    service.run_ok(&["write", "gpu/2", "--labels", &braces, "--taints", "hot=1u8"]);
    let found = |words: &[&str]| {
        let listed = service.run_ok(&[&["ls"], words].concat());
        (listed.contains("gpu/1"), listed.contains("gpu/2"))
    };
    assert_eq!(found(&["--labels", &braces]), (true, true));
    assert_eq!(found(&["--labels", "rack>5u8"]), (false, false));
    assert_eq!(found(&["--tolerates", "{}"]), (true, false));
    assert_eq!(found(&["--tolerates", "hot=1u8"]), (true, true));
}

/// The process that took the lock has ended when a user reads the holder's name.
#[test]
fn a_lock_is_held_in_the_name_of_the_user_that_ran_the_command() {
    let service = Service::start();
    let printed = service.run_ok(&["acquire", "a", "-o", "json"]);
    assert!(!token_of(&printed).is_empty());
    let own = format!(" pid {} ", std::process::id());
    assert!(printed.contains(&own), "{printed}");
}

/// The key file is readable by all users, and the server has neither an invitation nor a member to
/// ask.
#[test]
fn what_a_joining_server_lacks_is_named_before_it_starts() {
    let folder = tempfile::tempdir().expect("there is room");
    let (key, file) = (folder.path().join("key"), folder.path().join("t.toml"));
    let path = |path: &Path| path.to_str().expect("it is text").to_owned();
    assert!(output(&["token-key", &path(&key)]).status.success());
    fs::set_permissions(&key, Permissions::from_mode(0o644)).expect("it is ours");
    let port = free_ports();
    let at = |above: u16| format!("127.0.0.1:{}", port + above);
    let (http, client, peer, unused) = (at(0), at(1), at(2), at(3));
    let text = format!(
        "data = \"data\"\ntoken_key = \"key\"\n[listen]\npeer = \"{peer}\"\nclient = \"{client}\"\n\
         http = \"{http}\"\n[join]\naddresses = [\"{unused}\"]\ntoken_file = \"token\"\n"
    );
    fs::write(&file, text).expect("there is room");
    let doctor = output(&["doctor", "--config", &path(&file)]);
    let stdout = String::from_utf8_lossy(&doctor.stdout);
    for wrong in [
        "other users than its owner may read",
        "there is no invitation",
        "no member of the cluster to join answers",
    ] {
        assert!(stdout.contains(&format!("✗ wrong    {wrong}")), "{stdout}");
    }
    assert_eq!(doctor.status.code(), Some(1), "{stdout}");
}

#[test]
fn completions_and_man_pages_know_all_commands() {
    for shell in ["bash", "zsh", "fish"] {
        let script = output(&["completion", shell]);
        let script = String::from_utf8_lossy(&script.stdout).into_owned();
        assert!(script.contains("force-unlock"), "{shell}");
    }
    let folder = tempfile::tempdir().expect("there is room");
    let pages = folder.path().join("man1");
    let name = pages.to_str().expect("it is text");
    assert!(output(&["man", name]).status.success());
    let page = fs::read_to_string(pages.join("tenure-force-unlock.1"));
    assert!(page.expect("it is there").contains("fence"));
}
