//! Further groups of servers: their founding, shared users, and forwarding.

use rustix::process::Signal;
use std::net::SocketAddr;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};
use std::time::{Duration, Instant};
use tenure_core::base::ids::RequestId;
use tenure_core::protocol::answer::Answer;
use tenure_core::protocol::command::{Lifetime, Mode, RetryIdentity};
use tenure_core::wire::client::ServerMessage;
use tenure_core::wire::codes;
use tenure_tests::binary::tenure;
use tenure_tests::http::{Http, Response};
use tenure_tests::members::wait_until;
use tenure_tests::native::{self, Native};
use tenure_tests::process::Process;
use tenure_tests::release::{Release, USERS_LEVEL};

mod api_keys;
mod apply;
mod default_zone;
mod faults;
mod features;
mod forwarded_headers;
mod forwarding;
mod health;
mod held_level;
mod http_ports;
mod links;
mod machines;
mod moves;
mod restores;
mod sign_in;
mod slow_clients;
mod token_key;
mod trust;
mod upgrades;
mod zone_removal;

use machines::Machines;

const PATIENCE: Duration = Duration::from_secs(30);
/// The first server of home. The others have their indexes in the order of their invitations.
const HOME: usize = 0;

/// Home with the zone `default`, and the group `perth` with the zone `shop`.
struct Groups {
    folder: tempfile::TempDir,
    machines: Machines,
    /// The program with which servers are started.
    program: PathBuf,
    /// The flags with which the first server of home restarts.
    home_flags: &'static [&'static str],
    /// For each server, the line that its invitation has printed.
    join_lines: Vec<String>,
    servers: Vec<Process>,
    /// The libraries that servers preload. Their control files are beside the data directories.
    preloads: Vec<PathBuf>,
    /// `TENURE_MAX_LEVEL` for the servers that start.
    max_level: &'static str,
}

fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}

impl Groups {
    /// `flags` are those of home's server.
    fn home_only(flags: &'static [&'static str]) -> Self {
        Self::home_on(Machines::Loopback(Vec::new()), tenure(), flags)
    }

    fn home_on(machines: Machines, program: &Path, flags: &'static [&'static str]) -> Self {
        Self::without_servers(machines, program, flags).with_home()
    }

    /// Home without TLS. All servers preload the libraries with these sources.
    fn with_preloads(sources: &[&str]) -> Self {
        let mut groups = Self::without_servers(Machines::Loopback(Vec::new()), tenure(), &[]);
        for source in sources {
            let library = groups.folder.path().join(source).with_extension("so");
            crate::preload::compile(source, &library);
            groups.preloads.push(library);
        }
        groups.with_home()
    }

    fn without_servers(
        mut machines: Machines,
        program: &Path,
        flags: &'static [&'static str],
    ) -> Self {
        machines.reserve(1);
        Self {
            preloads: Vec::new(),
            max_level: "",
            folder: tempfile::tempdir().expect("there is room"),
            machines,
            program: program.to_owned(),
            home_flags: flags,
            join_lines: vec![String::new()],
            servers: Vec::new(),
        }
    }

    fn with_home(mut self) -> Self {
        let home = self.run_home(&[&["--bootstrap"], self.home_flags].concat());
        self.servers.push(home);
        self.wait_until_ready(HOME);
        self
    }

    /// Runs a command that prints join lines, and starts a server for each. Returns their indexes.
    fn start_invited(&mut self, invite: &str, flags: &str) -> Range<usize> {
        let (lines, _) = self.operate(HOME, invite);
        let servers = self.servers.len()..self.servers.len() + lines.lines().count();
        self.machines.reserve(servers.end);
        for (server, line) in servers.clone().zip(lines.lines()) {
            // Without TLS, `member invite` prints only the secret.
            self.join_lines.push(match line.starts_with("tenure ") {
                true => format!("{line}{flags}"),
                false => format!(
                    "tenure serve --join {} --invite {line} --data DIR --listen HOST:7600 --token-key FILE",
                    self.http(HOME)
                ),
            });
            self.servers.push(self.run_join_line(server));
        }
        servers
    }

    /// Makes home a cluster of three.
    fn add_two_home_servers(&mut self) {
        self.start_invited("member invite --count 2", "");
        wait_until("all three vote", || {
            let list = self.operate(HOME, "member ls").0;
            let votes = |row: &&str| row.split_whitespace().nth(2) == Some("voter");
            list.lines().filter(votes).count() == 3
        });
    }

    /// Invites a group, and starts its founders. Returns their indexes.
    fn add_group(&mut self, name: &str, founders: usize) -> Range<usize> {
        let servers = self.start_invited(&format!("group invite {name} --count {founders}"), "");
        assert_eq!(servers.len(), founders);
        wait_until("all have joined", || self.state_of(name) == "waiting");
        servers
    }

    /// Kills a server, starts it again, and waits until it listens or has refused to start.
    fn restart(&mut self, server: usize) {
        self.servers[server].kill();
        self.servers[server] = match server {
            HOME => self.run_home(self.home_flags),
            _ => self.run_join_line(server),
        };
        self.servers[server].wait_until_listening();
    }

    fn state_of(&self, group: &str) -> String {
        let list = self.operate(HOME, "group ls").0;
        let mut rows = list.lines().map(str::split_whitespace);
        let state = rows.find_map(|mut row| (row.next() == Some(group)).then(|| row.next())?);
        state.unwrap_or_default().to_owned()
    }

    /// Follows the manual. `flags` are those of home's server.
    fn start(flags: &'static [&'static str], founders: usize) -> Self {
        Self::home_only(flags).with_perth(founders)
    }

    /// Adds the group `perth` with the zone `shop`. Its servers run this version.
    fn with_perth(mut self, founders: usize) -> Self {
        self.program = tenure().to_owned();
        self.add_group("perth", founders);
        self.operate(HOME, "zone shop group=perth");
        for server in 1..=founders {
            wait_until("the zone is served", || {
                self.try_operate(server, "ls --zone shop").status.success()
            });
        }
        self
    }

    fn data(&self, server: usize) -> PathBuf {
        self.folder.path().join(server.to_string())
    }

    fn http(&self, server: usize) -> SocketAddr {
        self.machines.http(server)
    }

    fn client(&self, server: usize) -> SocketAddr {
        (self.http(server).ip(), self.http(server).port() + 1).into()
    }

    fn server_command(&self, server: usize) -> Command {
        let mut command = self.machines.server_command(server, &self.program);
        command.env("TENURE_MAX_LEVEL", self.max_level);
        if !self.preloads.is_empty() {
            let data = self.data(server);
            command.env(
                "LD_PRELOAD",
                std::env::join_paths(&self.preloads).expect("they have no colon"),
            );
            command.env("SLOW_DISK", data.with_extension("ms"));
            command.env("HUNG_READS", data.with_extension("reads"));
            command.env("SLOW_MEMORY", data.with_extension("memory"));
            command.env("CLOCK_SHIFT", data.with_extension("shift"));
            command.env("PAUSED_THREADS", data);
        }
        command
    }

    fn run_home(&self, flags: &[&str]) -> Process {
        let mut command = self.server_command(HOME);
        command.args(["serve", "--listen", &self.http(HOME).to_string(), "--data"]);
        Process::start(command.arg(self.data(HOME)).args(flags))
    }

    fn run_join_line(&self, server: usize) -> Process {
        let words = self.join_lines[server]
            .split(' ')
            .skip(1)
            .map(|word| match word {
                "DIR" => self.data(server).display().to_string(),
                "HOST:7600" | "127.0.0.1:PORT" => self.http(server).to_string(),
                "FILE" => self.data(HOME).join("token.key").display().to_string(),
                word => word.to_owned(),
            });
        Process::start(self.server_command(server).args(words))
    }

    fn wait_until_ready(&self, server: usize) {
        wait_until("it is ready", || {
            let answer = self.try_send(server, "GET /readyz", &[]);
            answer.is_some_and(|it| it.status == 200)
        });
    }

    /// A `+` stands for a space within an argument.
    fn command(&self, program: &Path, server: usize, words: &str) -> Command {
        let mut command = self.machines.client_command(program);
        command.env("TENURE_ENDPOINTS", self.client(server).to_string());
        command
            .env("HOME", self.folder.path())
            .args(words.split(' ').map(|word| word.replace('+', " ")));
        command
    }

    fn try_operate(&self, server: usize, words: &str) -> Output {
        let mut command = self.command(tenure(), server, words);
        command
            .env("TENURE_ROOT", self.data(HOME))
            .output()
            .expect("it runs")
    }

    /// Runs a command that must succeed, and returns its standard output and error.
    fn operate(&self, server: usize, words: &str) -> (String, String) {
        let output = self.try_operate(server, words);
        assert!(output.status.success(), "{words}: {}", text(&output.stderr));
        (text(&output.stdout), text(&output.stderr))
    }

    fn send(&self, server: usize, request: &str, headers: &[(&str, &str)]) -> Response {
        self.try_send(server, request, headers).expect("it answers")
    }

    fn try_send(&self, server: usize, request: &str, headers: &[(&str, &str)]) -> Option<Response> {
        let (method, target) = request.split_once(' ').expect("it has both");
        if matches!(self.machines, Machines::Secure(_)) {
            return self.send_with_curl(server, method, target, headers);
        }
        let mut http = Http::connect(self.http(server), PATIENCE).ok()?;
        http.request(method, target, headers, PATIENCE).ok()
    }

    /// Trusts the authority of home, whichever server is asked.
    fn send_with_curl(
        &self,
        server: usize,
        method: &str,
        target: &str,
        headers: &[(&str, &str)],
    ) -> Option<Response> {
        let curl = || self.machines.client_command(Path::new("curl"));
        let authority = self.folder.path().join("ca.crt");
        if !authority.exists() {
            let url = format!("https://{}/ca.crt", self.http(HOME));
            curl()
                .args(["-sfk", &url, "-o"])
                .arg(&authority)
                .status()
                .ok()?;
        }
        let mut curl = curl();
        curl.args(["-si", "-X", method, "--cacert"]).arg(authority);
        for (name, value) in headers {
            curl.args(["-H", &format!("{name}: {value}")]);
        }
        let url = format!("https://{}{target}", self.http(server));
        let answer = text(&curl.arg(url).output().ok()?.stdout);
        let (head, body) = answer.split_once("\r\n\r\n")?;
        Some(Response {
            status: head.split(' ').nth(1)?.parse().ok()?,
            head: head.to_owned(),
            body: body.to_owned(),
        })
    }

    fn connect_native(&self, server: usize, zone: &str) -> Native {
        Native::connect(self.client(server), PATIENCE)
            .expect("it listens")
            .in_zone(zone)
    }
}

/// A test that fails shows the output of all servers.
impl Drop for Groups {
    fn drop(&mut self) {
        if std::thread::panicking() {
            for (index, server) in self.servers.iter().enumerate() {
                eprintln!("--- server {index}\n{}", server.output());
            }
        }
    }
}

fn take(client: &mut Native, lock: &str) -> ServerMessage {
    let claim = native::acquire(lock, Mode::Exclusive, Lifetime::Static, Duration::ZERO, "");
    let answer = client.request(RequestId::new(7), &RetryIdentity::None, &claim, PATIENCE);
    answer.expect("it answers").message
}

fn is_granted(message: &ServerMessage) -> bool {
    matches!(
        message,
        ServerMessage::Decided {
            answer: Answer::Granted(_),
            ..
        }
    )
}

#[test]
fn every_server_serves_every_zone_with_the_users_of_home() {
    let groups = Groups::start(&["--require-keys"], 3);
    let key = groups.operate(2, "user add ci").0.trim().to_owned();
    for zone in ["default", "shop"] {
        assert_eq!(
            groups
                .operate(3, &format!("user allow ci lock+ci/* --zone {zone}"))
                .1,
            ""
        );
    }
    let bearer = format!("Bearer {key}");
    let as_ci = [("Authorization", bearer.as_str())];
    let programs = moves::client_programs();
    for (zone, (taker, other)) in [("shop", (HOME, 1)), ("default", (2, HOME))] {
        for (number, program) in programs.iter().enumerate() {
            let lock = format!("ci/{number}");
            let mut command = groups.command(
                program,
                taker,
                &format!("acquire {lock} --ttl 1h --zone {zone}"),
            );
            let taken = command
                .env("TENURE_API_KEY", &key)
                .output()
                .expect("it runs");
            assert!(
                taken.status.success(),
                "{program:?}: {}",
                text(&taken.stderr)
            );
            for server in [taker, other] {
                let refused = groups.send(
                    server,
                    &format!("POST /v1/zones/{zone}/locks/{lock}"),
                    &as_ci,
                );
                assert_eq!(refused.json()["code"], "held", "{}", refused.body);
            }
        }
        let forbidden = format!("POST /v1/zones/{zone}/locks/billing");
        assert_eq!(groups.send(taker, &forbidden, &as_ci).status, 403);
        assert_eq!(groups.send(taker, &forbidden, &[]).status, 401);
        let as_root = [as_ci[0], ("Tenure-Forwarded-For", "127.0.0.1 root")];
        assert_eq!(groups.send(other, &forbidden, &as_root).status, 400);
        let history = groups
            .send(taker, &format!("GET /v1/zones/{zone}/history"), &as_ci)
            .json();
        assert_eq!(history["events"][0]["user"], "ci", "{history}");
    }
    groups.operate(HOME, "user remove ci");
    for server in 0..=3 {
        assert_eq!(
            groups
                .send(server, "GET /v1/zones/shop/locks", &as_ci)
                .status,
            401
        );
    }
}

#[test]
fn a_group_serves_without_home_and_home_names_a_group_that_lacks_a_change() {
    let mut groups = Groups::start(&[], 1);
    groups.servers[HOME].signal(Signal::STOP);
    assert_eq!(
        groups
            .send(1, "POST /v1/zones/shop/locks/a?ttl=1h", &[])
            .status,
        200
    );
    groups.servers[HOME].signal(Signal::CONT);

    groups.servers[1].kill();
    assert!(
        text(&groups.try_operate(HOME, "doctor").stdout).contains("group perth does not answer")
    );
    let warning = groups.operate(HOME, "zone shop state=frozen").1;
    assert!(
        warning.contains("group perth lacks this change"),
        "{warning}"
    );
    let refused = groups.send(HOME, "POST /v1/zones/shop/locks/b", &[]).json();
    assert_eq!(
        (&refused["code"], &refused["outcome"]),
        (&"not-ready".into(), &"not_applied".into())
    );
    let refused = take(&mut groups.connect_native(HOME, "shop"), "b");
    assert!(
        matches!(&refused, ServerMessage::Rejected(it) if it.code == codes::NOT_READY.number),
        "{refused:?}"
    );

    groups.servers[1] = groups.run_join_line(1);
    wait_until("the change arrives", || {
        groups
            .send(HOME, "POST /v1/zones/shop/locks/b?ttl=1s", &[])
            .json()["code"]
            == "zone-closed"
    });
    assert_eq!(
        groups.send(HOME, "GET /v1/zones/shop/locks/a", &[]).json()["state"],
        "held"
    );
}

#[test]
fn the_locks_of_all_zones_come_in_one_order_also_across_a_move() {
    let mut groups = Groups::start(&["--require-keys"], 1);
    groups.operate(HOME, "zone ci locks=100");
    for (zone, shard) in [
        ("shop", 3),
        ("ci", 2),
        ("default", 4),
        ("ci", 3),
        ("shop", 1),
    ] {
        groups.operate(
            HOME,
            &format!("acquire {{shard={shard}u8}} --ttl 1h --zone {zone}"),
        );
    }
    let key = groups.operate(HOME, "user add ann").0.trim().to_owned();
    for zone in ["shop", "ci"] {
        groups.operate(HOME, &format!("user allow ann read+* --zone {zone}"));
    }
    let bearer = format!("Bearer {key}");
    let page = |groups: &Groups, server, cursor: &str| {
        let request = format!("GET /v1/all-zones/locks?sort=-shard&limit=2{cursor}");
        let page = groups
            .send(server, &request, &[("Authorization", &bearer)])
            .json();
        let rows = page["locks"]
            .as_array()
            .unwrap_or_else(|| panic!("{page}"))
            .iter();
        let rows = Vec::from_iter(
            rows.map(|it| format!("{} {}", it["zone"], it["lock"]).replace('"', "")),
        );
        (
            rows.join(", "),
            page["cursor"].as_str().map(|it| format!("&cursor={it}")),
        )
    };
    let (first, cursor) = page(&groups, HOME, "");
    assert_eq!(first, "ci {shard=3u8}, shop {shard=3u8}");
    groups.add_group("oslo", 1);
    groups.move_zones("ci", "oslo");
    let second = page(&groups, HOME, &cursor.expect("there is more"));
    assert_eq!(
        second,
        ("ci {shard=2u8}, shop {shard=1u8}".to_owned(), None)
    );
    let table = groups.operate(1, "ls --zone * --sort shard").0;
    let zones = Vec::from_iter(table.lines().filter_map(|it| it.split(' ').next()));
    assert_eq!(zones, ["ZONE", "shop", "ci", "ci", "shop", "default"]);
    groups.servers[2].kill();
    let failed = groups.try_operate(HOME, "ls --zone * --patience 1s");
    assert!(
        text(&failed.stderr).contains("group oslo can't be reached"),
        "{failed:?}"
    );
}

#[test]
fn a_group_gets_changes_while_its_first_servers_are_silent() {
    let groups = Groups::start(&[], 5);
    (1..=2).for_each(|server| groups.servers[server].signal(Signal::STOP));
    wait_until("the majority gets a change", || {
        groups.operate(HOME, "zone shop locks=5").1.is_empty()
    });
}

#[test]
fn home_learns_the_address_of_a_group_from_an_operator_or_from_its_calls() {
    let mut groups = Groups::start(&[], 1);
    groups.servers[1].kill();
    let wrong = groups.http(9).to_string();
    for change in [
        &format!("group set perth http={wrong}"),
        "config set rights=warn",
    ] {
        let warning = groups.operate(HOME, change).1;
        assert!(warning.contains("perth lacks this change"), "{warning}");
    }
    assert!(groups.operate(HOME, "group ls").0.contains(&wrong));
    groups.restart(1);
    wait_until("home forwards to perth", || {
        groups.send(HOME, "GET /v1/zones/shop/locks", &[]).status == 200
    });
    wait_until("perth has the change", || {
        groups.send(1, "GET /v1/config", &[]).json()["rights"] == "warn"
    });
}

#[test]
fn a_connection_lock_outlives_the_server_that_has_forwarded_it() {
    let mut groups = Groups::start(&[], 1);
    let lock = "/v1/zones/shop/locks/a";
    let mut holder = Http::connect(groups.http(HOME), PATIENCE).expect("it listens");
    holder
        .send_request("POST", &format!("{lock}?ttl=connection"), &[], "")
        .expect("it is connected");
    holder
        .receive_until("fence", Instant::now() + PATIENCE)
        .expect("it is granted");
    groups.servers[HOME].kill();
    assert_eq!(
        groups.send(1, &format!("POST {lock}?wait=20s"), &[]).status,
        200
    );
    let grants = groups
        .send(1, "GET /v1/zones/shop/history/grants", &[])
        .json();
    assert_eq!(grants["grants"][0]["end"], "expired", "{grants}");
}

#[test]
fn a_rotation_of_the_token_key_waits_for_all_groups_and_doctor_works_in_each() {
    let mut groups = Groups::start(&["--require-keys"], 1);
    let report = text(&groups.try_operate(1, "doctor").stdout);
    assert!(
        report.contains("the other groups serve their zones"),
        "{report}"
    );
    let [home_key, perth_key] = [HOME, 1].map(|it| groups.data(it).join("token.key"));
    groups.operate(HOME, &format!("token-key --add {}", home_key.display()));
    let restart_home = |groups: &mut Groups| {
        groups.restart(HOME);
        groups.wait_until_ready(HOME);
    };
    restart_home(&mut groups);
    let swap = format!("token-key --swap {}", home_key.display());
    let refusal = text(&groups.try_operate(HOME, &swap).stderr);
    assert!(
        refusal.contains("in group perth, server 1 has another token key"),
        "{refusal}"
    );
    groups.servers[1].kill();
    std::fs::copy(&home_key, perth_key).expect("there is room");
    groups.servers[1] = groups.run_join_line(1);
    groups.wait_until_ready(1);
    groups.operate(HOME, &swap);
    restart_home(&mut groups);
    groups.operate(HOME, "acquire a --zone shop");
}

#[test]
fn a_founder_that_waits_for_its_first_zone_remembers_that_it_requires_keys() {
    let mut groups = Groups::home_only(&["--require-keys"]);
    groups.add_group("perth", 1);
    wait_until("it has the token key", || {
        groups.data(1).join("token.key").exists()
    });
    assert!(groups.join_lines[1].contains(" --require-keys"));
    groups.join_lines[1] = groups.join_lines[1].replace(" --require-keys", "");
    groups.restart(1);
    groups.operate(HOME, "zone shop group=perth");
    groups.wait_until_ready(1);
    assert_eq!(groups.send(1, "GET /v1/config", &[]).status, 401);
}

#[test]
fn a_group_that_has_lost_its_data_is_not_founded_again() {
    let mut groups = Groups::start(&[], 1);
    groups.servers[1].kill();
    std::fs::remove_dir_all(groups.data(1)).expect("it is there");
    let mut again = groups.run_join_line(1);
    assert!(!again.wait_for_exit(PATIENCE).success());
    assert!(
        again.output().contains("does not let this server join"),
        "{}",
        again.output()
    );
}

#[test]
fn a_native_connection_belongs_to_one_group_and_only_that_answers_its_pings() {
    let groups = Groups::start(&[], 1);
    let mut forwarded = groups.connect_native(HOME, "shop");
    assert_eq!(
        forwarded.cluster(),
        groups.connect_native(1, "shop").cluster()
    );
    forwarded.ping(PATIENCE).expect("home answers");
    assert!(is_granted(&take(&mut forwarded, "a")));
    assert!(!is_granted(&take(
        &mut groups.connect_native(1, "shop"),
        "a"
    )));
    let mut forwarded = forwarded.in_zone("default");
    let refused = take(&mut forwarded, "a");
    assert!(
        matches!(&refused, ServerMessage::Rejected(it) if it.code == codes::NOT_READY.number),
        "{refused:?}"
    );
    forwarded.ping(PATIENCE).expect("the owner answers");
    groups.servers[1].signal(Signal::STOP);
    assert!(forwarded.ping(Duration::from_millis(500)).is_err());
}

#[test]
fn a_forwarded_wait_ends_with_its_client_and_with_a_silent_owner() {
    let groups = Groups::start(&[], 1);
    let lock = "/v1/zones/shop/locks/a";
    assert_eq!(
        groups
            .send(HOME, &format!("POST {lock}?ttl=1h"), &[])
            .status,
        200
    );
    let has_waiters =
        |count: u64| groups.send(1, &format!("GET {lock}"), &[]).json()["waiting"] == count;
    let wait = || {
        let mut http = Http::connect(groups.http(HOME), PATIENCE).expect("it listens");
        http.send_request("POST", &format!("{lock}?wait=1h"), &[], "")
            .expect("it is connected");
        wait_until("it waits", || has_waiters(1));
        http
    };
    drop(wait());
    wait_until("it has left", || has_waiters(0));
    let mut waiter = wait();
    groups.servers[1].signal(Signal::STOP);
    let answer = waiter
        .receive(Instant::now() + PATIENCE)
        .expect("home answers");
    assert_eq!(answer.json()["outcome"], "unknown", "{}", answer.body);
}
