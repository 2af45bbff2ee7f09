//! A cluster of three hosts with TLS, as the manual sets it up from one file.

use crate::tls::output_text;
use rustix::process::Signal;
use std::cell::RefCell;
use std::fmt::Write as _;
use std::fs;
use std::process::Command;
use tenure_tests::binary::tenure;
use tenure_tests::http::Http;
use tenure_tests::members::{Members, PATIENCE, wait_until};

pub(super) const HOSTS: [usize; 3] = [1, 2, 3];

/// It has the admin `ops` from `cluster.toml`, and a `backup`. After that backup, Ann has booked `deploy`.
pub(super) struct Site {
    members: Members,
    running: Vec<usize>,
}

impl Site {
    pub(super) fn start() -> Self {
        let mut site = Self {
            members: Members::new(HOSTS.len()),
            running: Vec::new(),
        };
        for host in HOSTS {
            site.copy_from(&site, "token.key", &format!("token-{host}.key"));
            site.write_hosts(host, "shop", &HOSTS);
            site.serve(host, "--bootstrap");
        }
        for host in HOSTS {
            assert_eq!(site.settle(host), Ok(()));
        }
        site.write_users("cluster.toml", &[("ops", &site.new_admin_key())]);
        site.operate(1, "apply cluster.toml");
        site.operate(1, "snapshot save backup");
        site.operate(1, "acquire deploy --owner ann --ttl 1h");
        site
    }

    /// The servers that run grant a lock only once, and accept the admin's key.
    pub(super) fn assert_safe(&mut self) {
        let mut holders = 0;
        for host in self.running.clone() {
            assert_eq!(self.settle(host), Ok(()));
            let (is_accepted, output) = self.run_as_admin(host, "user ls");
            assert!(is_accepted, "{output}");
            holders += usize::from(self.run_as_admin(host, "acquire free --try").0);
        }
        assert_eq!(holders, self.running.len().min(1));
    }

    pub(super) fn assert_old_cluster_runs(&mut self) {
        assert!(self.running.len() >= 2);
        for host in self.running.clone() {
            assert_eq!(self.settle(host), Ok(()));
            assert!(self.run_as_admin(host, "show deploy").1.contains("ann"));
        }
    }

    pub(super) fn write_hosts(&self, host: usize, cluster: &str, listed: &[usize]) {
        let id = listed
            .iter()
            .position(|other| *other == host)
            .expect("it is listed")
            + 1;
        let hosts = Vec::from_iter(
            listed
                .iter()
                .map(|other| self.members.http(*other).to_string()),
        );
        self.write_config(
            host,
            &format!("cluster = '{cluster}'\nid = {id}\nhosts = {hosts:?}"),
        );
    }

    /// The file of the tutorial, which names no other server.
    pub(super) fn write_own_address(&self, host: usize) {
        self.write_config(host, &format!("listen = '{}'", self.members.http(host)));
    }

    fn write_config(&self, host: usize, addresses: &str) {
        let files = format!("data = 'data-{host}'\ntoken_key = 'token-{host}.key'");
        self.write(
            &format!("{host}.toml"),
            &format!("{files}\nrequire_keys = true\n{addresses}"),
        );
    }

    /// A file for `apply`, with one key for each of these admins.
    pub(super) fn write_users(&self, file: &str, admins: &[(&str, &str)]) {
        let mut text = String::new();
        for (user, entry) in admins {
            writeln!(
                text,
                "users.{user} = {{ allow = ['admin'], keys = [{entry}] }}"
            )
            .expect("it fits");
        }
        self.write(file, &(text + "# end of file\n"));
    }

    fn write(&self, file: &str, text: &str) {
        fs::write(self.members.path().join(file), text).expect("there is room");
    }

    pub(super) fn copy_from(&self, other: &Self, its_file: &str, file: &str) {
        let source = other.members.path().join(its_file);
        fs::copy(source, self.members.path().join(file)).expect("there is room");
    }

    /// Saves an API key, and returns its entry for `apply`.
    pub(super) fn new_key(&self, file: &str) -> String {
        let output = self
            .command(&format!("api-key {file} --token-key token.key"))
            .output();
        let entry = String::from_utf8(output.expect("it runs").stdout).expect("it is text");
        entry.trim().to_owned()
    }

    /// Replaces the key that the admin uses.
    pub(super) fn new_admin_key(&self) -> String {
        drop(fs::remove_file(self.members.path().join("ops.key"))); // absent at first
        self.write("ops.entry", &self.new_key("ops.key"));
        self.admin_entry()
    }

    pub(super) fn admin_entry(&self) -> String {
        fs::read_to_string(self.members.path().join("ops.entry")).expect("it is saved")
    }

    fn command(&self, line: &str) -> Command {
        let mut command = Command::new(tenure());
        command
            .args(line.split_whitespace())
            .current_dir(self.members.path());
        command
    }

    /// Whether the command succeeds with only this host, and all that it prints.
    fn run_as_admin(&self, host: usize, line: &str) -> (bool, String) {
        let mut command = self.command(line);
        command.env("TENURE_ENDPOINTS", self.members.client(host).to_string());
        command
            .env("TENURE_DISCOVERY", "off")
            .env("TENURE_API_KEY", "@ops.key");
        let output = command.output().expect("it runs");
        (output.status.success(), output_text(&output))
    }

    /// Whether the command succeeds with `--root`, and all that it prints.
    pub(super) fn try_operate(&self, host: usize, line: &str) -> (bool, String) {
        let output = self
            .command(&format!("{line} --root {host}.toml"))
            .output()
            .expect("it runs");
        (output.status.success(), output_text(&output))
    }

    #[track_caller]
    pub(super) fn operate(&self, host: usize, line: &str) -> String {
        let (has_succeeded, output) = self.try_operate(host, line);
        assert!(has_succeeded, "{line}: {output}");
        output
    }

    #[track_caller]
    pub(super) fn assert_refused(&self, host: usize, line: &str, reason: &str) {
        let (has_succeeded, output) = self.try_operate(host, line);
        assert!(
            !has_succeeded && output.contains(reason),
            "{line}: {output}"
        );
    }

    pub(super) fn leader(&self) -> usize {
        let table = self.operate(1, "member ls");
        let row = table
            .lines()
            .find(|row| row.contains(" leads "))
            .expect("a server leads");
        row[..1].parse().expect("it begins with the ID")
    }

    pub(super) fn wait_for_voters(&self, count: usize) {
        wait_until("all vote", || {
            let table = self.operate(1, "member ls");
            let votes = |row: &&str| row.split_whitespace().nth(2) == Some("voter");
            table.lines().filter(votes).count() == count
        });
    }

    pub(super) fn wait_until_leaderless(&self, host: usize) {
        wait_until("it has no leader", || {
            self.try_operate(host, "doctor")
                .1
                .contains("no server leads")
        });
    }

    /// Loses the disk of a host, and returns the options with which its successor joins.
    pub(super) fn replace(&mut self, host: usize) -> String {
        self.lose_disk(host);
        let printed = self.operate(1, &format!("member replace {host}"));
        let options = printed
            .split_once("tenure serve ")
            .expect("it prints a command")
            .1;
        Vec::from_iter(options.split(' ').take(4)).join(" ")
    }

    pub(super) fn serve(&mut self, host: usize, options: &str) {
        let mut command = self.command(&format!("serve --config {host}.toml {options}"));
        self.members.start_with(host, &mut command);
        self.running.push(host);
    }

    pub(super) fn signal(&mut self, host: usize, signal: Signal) {
        self.members.signal(host, signal);
    }

    pub(super) fn stop(&mut self, host: usize) {
        self.members.kill(host);
        self.running.retain(|other| *other != host);
    }

    pub(super) fn stop_all(&mut self) {
        self.running
            .clone()
            .into_iter()
            .for_each(|host| self.stop(host));
    }

    pub(super) fn lose_disk(&mut self, host: usize) {
        self.stop(host);
        fs::remove_dir_all(self.members.data(host)).expect("it exists");
    }

    pub(super) fn has_data(&self, host: usize) -> bool {
        self.members.data(host).join("superblock").exists()
    }

    fn is_ready(&self, host: usize) -> bool {
        let http = Http::connect(self.members.http(host), PATIENCE);
        let answer = http.and_then(|mut http| http.request("GET", "/readyz", &[], PATIENCE));
        answer.is_ok_and(|answer| answer.status == 200)
    }

    /// Waits until a server is ready. The error is the output of one that exits instead.
    pub(super) fn settle(&mut self, host: usize) -> Result<(), String> {
        let site = RefCell::new(&mut *self);
        wait_until("it is ready, or exits", || {
            let mut site = site.borrow_mut();
            site.members.process(host).has_exited() || site.is_ready(host)
        });
        if !self.members.process(host).has_exited() {
            return Ok(());
        }
        self.running.retain(|other| *other != host);
        Err(self.members.wait_for_exit(host).1)
    }

    #[track_caller]
    pub(super) fn assert_exits(&mut self, host: usize, reason: &str) {
        self.running.retain(|other| *other != host);
        let (code, output) = self.members.wait_for_exit(host);
        assert!(code != Some(0) && output.contains(reason), "{output}");
    }

    #[track_caller]
    pub(super) fn assert_start_fails(&mut self, host: usize, options: &str, reason: &str) {
        self.serve(host, options);
        self.assert_exits(host, reason);
    }

    /// With `--bootstrap`, the host is refused by the first one, and gets no data.
    pub(super) fn assert_founds_nothing(&mut self, host: usize) {
        self.serve(host, "--bootstrap");
        self.wait_for_log(host, "refuses");
        self.stop(host);
        assert!(!self.has_data(host));
        self.assert_old_cluster_runs();
    }

    pub(super) fn wait_for_log(&mut self, host: usize, text: &str) {
        let process = self.members.process(host);
        process.wait_for_line(PATIENCE, text, |line| line.contains(text).then_some(()));
    }
}
