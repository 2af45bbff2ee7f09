//! Runs the code blocks of a guide in shells, as the guide's users, against a server of their own.

use super::firewall::forward_port;
use crate::process_tree::wait_until_signals_are_handled;
use rustix::process::{Pid, Signal, kill_process_group};
use serde_json::Value;
use std::fmt::Write as _;
use std::io::{self, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::os::unix::fs::PermissionsExt as _;
use std::os::unix::process::CommandExt as _;
use std::process::Command;
use std::{env, fs};
use tenure_tests::binary;
use tenure_tests::members::{Members, PATIENCE, wait_until};
use tenure_tests::process::Process;

/// A program that notes its start, and runs until the test tells it the code to end with.
pub(super) const WAITS: &str = r#"echo "$WHO" >>started
until [ -s "end-$WHO" ]; do sleep 0.02; done
code=$(cat "end-$WHO"); rm "end-$WHO"; exit "$code""#;

/// A program that notes its start, and ends.
pub(super) const SHORT: &str = r#"echo "$WHO" >>started"#;

/// The files in which the guides keep an API key.
const KEY_FILES: [&str; 4] = [
    "@/etc/mailer/tenure.key",
    "@/etc/tenure/cron.key",
    "@/etc/tenure/reboot.key",
    "@/etc/scheduler/tenure.key",
];

/// A shell. Its process group ends with it.
pub(super) struct Shell(Process);

impl Shell {
    pub(super) fn signal(&self, signal: Signal) {
        let group = i32::try_from(self.0.id()).ok().and_then(Pid::from_raw);
        kill_process_group(group.expect("it has a number"), signal).expect("it runs");
    }

    /// Sends SIGHUP to the first process alone, as `systemctl reload` does, and waits until that has
    /// handled it.
    pub(super) fn reload(&self) {
        self.0.signal(Signal::HUP);
        wait_until_signals_are_handled(self.0.id());
    }

    /// Waits for the end, checks the exit code, and returns the output.
    pub(super) fn expect_exit(mut self, code: i32) -> String {
        let status = self.0.wait_for_exit(PATIENCE);
        assert_eq!(status.code(), Some(code), "{}", self.0.output());
        self.0.output()
    }

    /// Sends SIGTERM, as a CI system does, and waits for the end.
    pub(super) fn cancel(mut self) {
        self.signal(Signal::TERM);
        let status = self.0.wait_for_exit(PATIENCE);
        assert!(!status.success(), "{}", self.0.output());
    }

    pub(super) fn wait_for_line(&self, text: &str) {
        let find = |line: &str| line.contains(text).then_some(());
        self.0.wait_for_line(PATIENCE, text, find);
    }
}

impl Drop for Shell {
    fn drop(&mut self) {
        if !self.0.has_exited() {
            self.signal(Signal::KILL);
        }
    }
}

/// A server with the users of a guide, and a folder for the programs that the guide runs.
pub(super) struct Site {
    pub(super) members: Members,
    /// The API keys, in the order in which the users were added.
    keys: Vec<String>,
    /// The address of the server for jobs.
    job_endpoint: SocketAddr,
}

impl Site {
    /// Starts a server, and runs the block of a guide that adds its users.
    pub(super) fn new(setup: &str) -> Self {
        let mut members = Members::new(1);
        members.start_all();
        let keys = Vec::new();
        let job_endpoint = members.client(1);
        let mut site = Self {
            members,
            keys,
            job_endpoint,
        };
        site.add_users(setup);
        site
    }

    /// Like [`Site::new`], but the scripts of [`Site::start`] reach only the native port.
    pub(super) fn behind_firewall(setup: &str) -> Self {
        let mut site = Self::new(setup);
        site.job_endpoint = forward_port(site.members.client(1));
        site
    }

    pub(super) fn add_users(&mut self, setup: &str) {
        let output = self.run_as_operator(setup);
        let keys = output.lines().filter(|line| line.starts_with("tnr_"));
        self.keys.extend(keys.map(str::to_owned));
    }

    /// Writes a script into the shells' folder, which is first in their `PATH`.
    pub(super) fn install(&self, program: &str, text: &str) {
        let path = self.members.path().join(program);
        let text = self.with_own_cluster(text, &self.keys[0], self.job_endpoint);
        fs::write(&path, format!("#!/bin/sh\n{text}\n")).expect("there is room");
        fs::set_permissions(path, fs::Permissions::from_mode(0o755)).expect("it is there");
    }

    /// Replaces the addresses, paths and API keys of the manual.
    fn with_own_cluster(&self, script: &str, key: &str, endpoint: SocketAddr) -> String {
        let config = self.members.config_file(1);
        let script = script
            .replace("https://locks.example", &endpoint.to_string())
            .replace("locks.example:7601", &endpoint.to_string())
            .replace("/var/lib/tenure", &config.to_string_lossy())
            .replace("/usr/bin/tenure", "tenure")
            .replace("/usr/bin/report.sh", "./report.sh")
            .replace("tnr_…", key);
        KEY_FILES
            .iter()
            .fold(script, |script, file| script.replace(file, key))
    }

    /// The variables are those that the first block of a guide exports for the later ones.
    fn start_with_key(&self, key: &str, endpoint: SocketAddr, who: &str, script: &str) -> Shell {
        let folder = self.members.path();
        let programs = binary::tenure().parent().expect("it is in a folder");
        let path = env::var("PATH").expect("it is set");
        let path = format!("{}:{}:{path}", folder.display(), programs.display());
        let script = self.with_own_cluster(script, key, endpoint);
        let mut command = Command::new("sh");
        command.args(["-c", &script]).current_dir(folder);
        command
            .env_clear()
            .env("PATH", path)
            .env("HOME", folder.join(format!("home-{who}")))
            .env("TENURE_CLIENT_FILE", "/dev/null")
            .env("TENURE_ENDPOINTS", endpoint.to_string())
            .env("TENURE_API_KEY", key)
            .env("WHO", who);
        if endpoint != self.members.client(1) {
            command.env("TENURE_DISCOVERY", "off");
        }
        Shell(Process::start(command.process_group(0)))
    }

    /// Starts a script on the machine `who`, as the user that was added in this place, from 0.
    pub(super) fn start_as(&self, user: usize, who: &str, script: &str) -> Shell {
        self.start_with_key(&self.keys[user], self.job_endpoint, who, script)
    }

    /// Starts a script on the machine `who`, as the first user.
    pub(super) fn start(&self, who: &str, script: &str) -> Shell {
        self.start_as(0, who, script)
    }

    /// Runs commands as the first user, with all ports. All must succeed.
    pub(super) fn run(&self, script: &str) -> String {
        let shell = self.start_with_key(
            &self.keys[0],
            self.members.client(1),
            "test",
            &format!("set -e\n{script}"),
        );
        shell.expect_exit(0)
    }

    /// Runs commands without an API key, which on loopback gives all permissions.
    pub(super) fn run_as_operator(&self, script: &str) -> String {
        let shell = self.start_with_key(
            "",
            self.members.client(1),
            "operator",
            &format!("set -e\n{script}"),
        );
        shell.expect_exit(0)
    }

    /// Runs each line of a block as the first user, and checks a part of what that line prints.
    pub(super) fn expect_outputs(&self, block: &str, parts: &[&str]) {
        assert_eq!(block.lines().count(), parts.len(), "{block}");
        for (line, part) in block.lines().zip(parts) {
            let output = self.run(line);
            assert!(output.contains(part), "{line}: no {part:?} in\n{output}");
        }
    }

    /// Sends the HTTP request of a block as the first user. Returns the answer with its head.
    pub(super) fn send(&self, request: &str) -> String {
        let mut lines = request.lines();
        let first = lines.next().expect("it has a method and a path");
        let server = self.members.http(1);
        let mut head = format!("{first} HTTP/1.1\r\nHost: {server}\r\nConnection: close\r\n");
        for header in lines {
            write!(head, "{header}\r\n").expect("it is a string");
        }
        let head = self.with_own_cluster(&head, &self.keys[0], self.members.client(1));
        let mut stream = TcpStream::connect(server).expect("the server listens");
        stream.set_read_timeout(Some(PATIENCE)).expect("it is open");
        write!(stream, "{head}\r\n").expect("the server reads");
        io::read_to_string(stream).expect("the server answers")
    }

    /// The lines that the programs have noted.
    pub(super) fn started(&self) -> Vec<String> {
        let text = fs::read_to_string(self.members.path().join("started"));
        let text = text.unwrap_or_default();
        text.lines().map(str::to_owned).collect()
    }

    pub(super) fn wait_until_started(&self, count: usize) {
        wait_until("the programs start", || self.started().len() >= count);
    }

    /// Lets the program of [`WAITS`] end.
    pub(super) fn end(&self, who: &str, code: i32) {
        let path = self.members.path().join(format!("end-{who}"));
        fs::write(path, code.to_string()).expect("there is room");
    }

    pub(super) fn show(&self, lock: &str) -> Value {
        let view = self.run_as_operator(&format!("tenure show {lock} -o json"));
        serde_json::from_str(&view).expect("it is JSON")
    }

    pub(super) fn is_held(&self, lock: &str) -> bool {
        self.show(lock)["holders"][0].is_object()
    }

    pub(super) fn wait_for_waiters(&self, lock: &str, count: usize) {
        wait_until("the claims wait", || self.show(lock)["waiting"] == count);
    }

    /// Waits until the holder of a lock has moved its deadline.
    pub(super) fn wait_for_renewal(&self, lock: &str) {
        let lifetime = || {
            let holder = &self.show(lock)["holders"][0];
            let times = ["held_ms", "remaining_ms"].map(|it| holder[it].as_u64());
            times.into_iter().sum::<Option<u64>>().expect("it is held")
        };
        let before = lifetime();
        wait_until("the lock is renewed", || lifetime() > before + 1_000);
    }

    /// How each grant of a lock has ended, by the history.
    pub(super) fn ends(&self, lock: &str) -> Vec<String> {
        let rows = self.run_as_operator(&format!("tenure history {lock} --holders -o json"));
        let end = |row| {
            let grant: Value = serde_json::from_str(row).expect("it is JSON");
            grant["end"].as_str().map(str::to_owned)
        };
        rows.lines().filter_map(end).collect()
    }

    /// Takes a lock from its holder, as an operator does.
    pub(super) fn force_unlock(&self, lock: &str) {
        let view = self.show(lock);
        let grant = view["holders"].get(0).unwrap_or(&view["lost"][0]);
        let fence = &grant["fence"];
        self.run_as_operator(&format!(
            "tenure force-unlock {lock} --fence {fence} --reason test"
        ));
    }
}

/// The JSON in an HTTP answer.
pub(super) fn json_body(output: &str) -> Value {
    let body = output.lines().find(|line| line.starts_with('{'));
    serde_json::from_str(body.expect(output)).expect("it is JSON")
}

/// The value of a setting in a systemd unit, on a machine whose host name is `$WHO`.
pub(super) fn unit_setting(unit: &str, name: &str) -> String {
    let prefix = format!("{name}=");
    let value = unit.lines().find_map(|line| line.strip_prefix(&prefix));
    value.expect(name).replace("%H", "$WHO")
}
