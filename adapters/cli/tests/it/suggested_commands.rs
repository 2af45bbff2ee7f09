//! The commands that messages suggest work when a user pastes them into a shell.
//!
//! The servers are named only by flags, and their folder has a space in its name.

use crate::commands::wait_until;
use crate::runner::{RunningProcess, free_ports, program, tenure};
use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::process::{Command, Output, Stdio};
use tenure_tests::balancer::Balancer;
use tenure_tests::http::Http;
use tenure_tests::members::{Members, PATIENCE};

/// A shell in a folder, with `tenure` on its path and without a login.
pub(crate) fn shell(folder: &Path, line: &str) -> Command {
    let programs = Path::new(program()).parent();
    let programs = programs.expect("it is in a folder").display();
    let mut shell = Command::new("sh");
    shell.args(["-c", line]).current_dir(folder).env_clear();
    shell.env("PATH", format!("{programs}:/usr/bin:/bin"));
    shell.env("HOME", folder);
    shell.env("TENURE_CLIENT_FILE", "/dev/null");
    shell
}

pub(crate) fn run(folder: &Path, line: &str) -> Output {
    shell(folder, line).output().expect("there is a shell")
}

pub(crate) fn printed(output: &Output) -> String {
    String::from_utf8_lossy(&[&output.stdout[..], &output.stderr].concat()).into_owned()
}

/// The standard output of a line that must succeed.
#[track_caller]
pub(crate) fn succeeds(folder: &Path, line: &str) -> String {
    let output = run(folder, line);
    assert!(output.status.success(), "{line}: {}", printed(&output));
    String::from_utf8_lossy(&output.stdout).trim().to_owned()
}

/// All output of a line that must fail.
#[track_caller]
pub(crate) fn fails(folder: &Path, line: &str) -> String {
    let output = run(folder, line);
    assert!(!output.status.success(), "{line}: {}", printed(&output));
    printed(&output)
}

/// The command that begins with `start`. It ends at a backquote, or with its sentence or its line.
#[track_caller]
pub(crate) fn suggested_command<'m>(message: &'m str, start: &str) -> &'m str {
    let rest = &message[message.find(start).expect(message)..];
    let ends = ["`", "\n", ". "].into_iter();
    &rest[..ends.filter_map(|end| rest.find(end)).min().expect(message)]
}

/// Runs the command that `doctor` suggests for a problem, which must then be gone.
#[track_caller]
fn apply_doctor_advice(folder: &Path, flags: &str, problem: &str, start: &str) -> String {
    let doctor = || printed(&run(folder, &format!("tenure doctor {flags}")));
    let found = doctor();
    let (_, advice) = found.split_once(problem).expect(&found);
    let answer = succeeds(folder, suggested_command(advice, start));
    wait_until("the problem is gone", || {
        let found = doctor();
        assert!(found.contains("✓ ok"), "{found}");
        !found.contains(problem)
    });
    answer
}

/// A server that requires API keys.
pub(crate) struct SecureServer {
    _server: RunningProcess,
    pub(crate) folder: tempfile::TempDir,
    /// The port for HTTP.
    pub(crate) port: u16,
}

pub(crate) const ROOT: &str = "--root 'my data'";

impl SecureServer {
    pub(crate) fn start() -> Self {
        let (folder, port) = (tempfile::tempdir().expect("there is room"), free_ports());
        let mut command = tenure(&["serve", "--dev", "--tls", "--data", "my data"]);
        command.args(["--port", &port.to_string()]);
        let mut server = RunningProcess::run(command.current_dir(&folder).stderr(Stdio::piped()));
        let banner = server.line_with("Take a lock:") + "\n";
        succeeds(folder.path(), suggested_command(&banner, "tenure acquire"));
        Self {
            _server: server,
            folder,
            port,
        }
    }
}

#[test]
fn a_release_within_a_minimum_time_says_how_to_open_the_lock() {
    let server = SecureServer::start();
    let here = server.folder.path();
    let lock = format!("tenure lock 'a b' --try --at-least 10m {ROOT} -- printenv LOCK_TOKEN");
    let token = succeeds(here, &lock);
    let release = format!("tenure release 'a b' --token {token} {ROOT} 2>&1 >/dev/null");
    let warning = succeeds(here, &release) + "\n";
    assert!(warning.contains("stays closed for another "), "{warning}");
    fails(here, &lock);
    succeeds(here, suggested_command(&warning, "tenure force-unlock"));
    assert!(succeeds(here, &release).contains("nothing was released"));
    succeeds(here, &lock);
}

#[test]
fn clearing_a_prefix_names_the_taints_of_the_lock_with_its_name() {
    let server = SecureServer::start();
    let here = server.folder.path();
    succeeds(
        here,
        &format!(r#"tenure write '"deploy/*"' --taints old=1 {ROOT}"#),
    );
    let clear = format!("tenure write 'deploy/*' --taints '' {ROOT} 2>&1 >/dev/null");
    let warning = succeeds(here, &clear) + "\n";
    assert!(warning.contains("stays tainted with {old="), "{warning}");
    succeeds(here, suggested_command(&warning, "tenure taint"));
    assert_eq!(succeeds(here, &clear), "");
}

#[test]
fn an_admin_can_paste_the_command_in_a_refusal() {
    let server = SecureServer::start();
    let here = server.folder.path();
    let [admin, user] =
        ["ann --admin", "ci"].map(|user| succeeds(here, &format!("tenure user add {user} {ROOT}")));
    succeeds(here, &format!("tenure zone prod locks=none {ROOT}"));
    succeeds(here, &format!("tenure push q to=ann --zone prod {ROOT}"));
    let flags = format!("--endpoints 127.0.0.1:{} --zone prod", server.port);
    for (request, permission) in [
        (format!("lock a {flags} -- true"), "'lock a'"),
        (
            format!("work q --once {flags} -- true"),
            "'lock {_queue=\"q\", *}'",
        ),
        (format!("{flags} member ls"), "'read *'"),
    ] {
        let request = format!("TENURE_API_KEY={user} tenure {request}");
        let refusal = fails(here, &request);
        let advice = suggested_command(&refusal, "tenure user allow");
        assert!(advice.contains(permission), "{advice}");
        assert!(refusal.contains(" (forbidden); an admin"), "{refusal}");
        succeeds(here, &format!("TENURE_API_KEY={admin} {advice}"));
        succeeds(here, &request);
    }
}

#[test]
fn a_missing_zone_user_or_login_is_created_as_advised() {
    let server = SecureServer::start();
    let here = server.folder.path();
    // The first request is native, and the second uses HTTP.
    for (request, zone) in [("acquire a", "east"), ("sessions", "west")] {
        let request = format!("tenure {request} --zone {zone} {ROOT}");
        let refusal = fails(here, &request);
        assert!(!succeeds(here, suggested_command(&refusal, "tenure zone ls")).contains(zone));
        succeeds(
            here,
            suggested_command(&refusal, &format!("tenure zone {zone}")),
        );
        succeeds(here, &request);
    }

    let allow = format!("tenure user allow 'ci job' 'lock *' --max-locks 100 --rate 20 {ROOT}");
    let warning = printed(&run(here, &allow));
    let key = succeeds(here, suggested_command(&warning, "tenure user add"));
    let users = succeeds(here, &format!("tenure user ls {ROOT}"));
    assert!(
        users.contains("lock * (at most 100 locks, 20/s)"),
        "{users}"
    );

    let request = format!(
        "tenure acquire b --patience 500ms --endpoints 127.0.0.1:{}",
        server.port + 1
    );
    let refusal = fails(here, &request);
    let login = suggested_command(&refusal, "tenure login");
    succeeds(here, &format!("echo {key} | {login}"));
    succeeds(here, &request.replace("500ms", "20s"));
}

#[test]
fn removing_a_missing_zone_advises_no_change_of_another_one() {
    let server = SecureServer::start();
    let remove = format!("TENURE_ZONE=default tenure zone rm shop {ROOT}");
    let refusal = fails(server.folder.path(), &remove);
    assert!(
        refusal.contains("no zone shop") && !refusal.contains("locks=none"),
        "{refusal}"
    );
}

#[test]
fn the_fix_of_doctor_opens_a_zone() {
    let server = SecureServer::start();
    let here = server.folder.path();
    let operate = |words: &str| succeeds(here, &format!("tenure {words} {ROOT}"));
    operate("zone default state=frozen");
    apply_doctor_advice(here, ROOT, "it is frozen", "tenure zone");
    operate("acquire a");
}

#[test]
fn the_fixes_of_doctor_repair_the_key_file() {
    let folder = tempfile::tempdir().expect("there is room");
    let (here, port) = (folder.path(), free_ports());
    let [http, client, peer] = [0, 1, 2].map(|above| format!("'127.0.0.1:{}'", port + above));
    let config = format!(
        "data = 'data'\ntoken_key = 'my key'\n[listen]\npeer = {peer}\nclient = {client}\nhttp = {http}\n"
    );
    fs::write(here.join("t.toml"), config).expect("there is room");
    let flags = "--config t.toml";
    apply_doctor_advice(here, flags, "no valid token key", "tenure token-key");
    fs::set_permissions(here.join("my key"), Permissions::from_mode(0o644)).expect("it exists");
    apply_doctor_advice(here, flags, "may read or write", "chmod");
}

#[test]
fn a_drained_and_a_dead_server_are_repaired_as_advised() {
    let mut members = Members::new(3);
    members.start_all();
    let leader = members.leader(PATIENCE);
    let other = leader % 3 + 1;
    let here = &members.path().to_owned();
    let flags = format!("--endpoints {}", members.client(leader));
    let knows_leader = |member| {
        members
            .state(member, PATIENCE)
            .is_some_and(|it| it.leader.is_some())
    };
    wait_until("all know the leader", || (1..=3).all(knows_leader));
    succeeds(here, &format!("tenure member drain {other} {flags}"));
    apply_doctor_advice(here, &flags, "is draining", "tenure member undrain");

    members.kill(other);
    let problem = format!("server {other} does not answer");
    let join = apply_doctor_advice(here, &flags, &problem, "tenure member replace");
    let listen = format!("127.0.0.1:{}", free_ports());
    let join = join.replace("--data DIR", "--data new");
    let join = join.replace("127.0.0.1:PORT", &listen);
    let join = join.replace("--token-key FILE", "--token-key token.key");
    members.start_with(other, &mut shell(here, &format!("exec {join}")));
    wait_until("the new server votes", || {
        let found = printed(&run(here, &format!("tenure doctor {flags}")));
        found.contains("3 of 3 voters answer")
    });
}

#[test]
fn a_member_is_down_if_another_server_answers_at_its_address() {
    let mut members = Members::new(1);
    members.start_all();
    let here = members.path();
    let (relay, port) = (Balancer::start(&[members.http(1)]), free_ports());
    let flags = format!("--endpoints {}", members.client(1));
    let addresses = format!(
        "http={} client=127.0.0.1:{port} peer=127.0.0.1:{}",
        relay.name(),
        port + 1
    );
    succeeds(here, &format!("tenure member add {addresses} {flags}"));

    let mut http = Http::connect(members.http(1), PATIENCE).expect("it listens");
    let answer = http.request("GET", "/v1/servers", &[], PATIENCE);
    let second = answer.expect("it answers").json()["servers"][1].take();
    assert_eq!(second["error"], "server 1 answers at its address");
    assert_eq!(second.get("status"), None);
    let listed = succeeds(here, &format!("tenure member ls {flags} | tr -s ' '"));
    assert!(listed.contains("\n2 down "), "{listed}");
    let problem = "server 2 does not answer";
    apply_doctor_advice(here, &flags, problem, "tenure member remove");
}

#[test]
fn a_missing_api_key_is_not_blamed_on_the_http_port() {
    let server = SecureServer::start();
    let line = format!(
        "tenure ls --patience 1s --endpoints 127.0.0.1:{}",
        server.port
    );
    let message = fails(server.folder.path(), &line);
    assert!(message.contains("needs an API key"), "{message}");
    assert!(!message.contains("the native port is not"), "{message}");
}
