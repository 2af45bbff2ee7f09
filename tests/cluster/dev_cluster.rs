//! `serve --dev --servers 3`, used as its banner suggests, and `tenure lock`.

use rustix::process::Signal;
use std::net::{IpAddr, Ipv4Addr, SocketAddr, TcpListener};
use std::process::Command;
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};
use tenure_tests::binary::tenure;
use tenure_tests::http::{Http, Response};
use tenure_tests::members::{Members, PATIENCE};
use tenure_tests::process::{Process, is_alive, signal_process};

/// Three servers of `serve --dev`, and the process that started them.
struct DevCluster {
    servers: Process,
    port: u16,
    _folder: tempfile::TempDir,
}

impl DevCluster {
    fn start() -> Self {
        let folder = tempfile::tempdir().expect("a folder can be made");
        let port = free_ports();
        let mut command = Command::new(tenure());
        command
            .args(["serve", "--dev", "--servers", "3", "--port"])
            .arg(port.to_string())
            .arg("--data")
            .arg(folder.path().join("data"));
        Self {
            servers: Process::start(&mut command),
            port,
            _folder: folder,
        }
    }

    /// The number and the process of the leader, read from the line that reports it.
    fn leader(&self, skip: usize) -> (u16, u32) {
        self.servers
            .wait_for_line_after(skip, PATIENCE, "a leader", |line| {
                let rest = line.strip_prefix("Server ")?;
                let (member, rest) = rest.split_once(" (pid ")?;
                let (pid, rest) = rest.split_once(')')?;
                let leads = rest.starts_with(" leads");
                leads.then(|| Some((member.parse().ok()?, pid.parse().ok()?)))?
            })
    }

    fn http(&self, member: u16) -> Http {
        let port = self.port + 10 * (member - 1);
        let address = SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), port);
        Http::connect(address, PATIENCE).expect("it listens")
    }
}

impl Drop for DevCluster {
    fn drop(&mut self) {
        // When asked to stop, the process stops its servers. When it is killed, they end with its
        // pipe.
        if !self.servers.has_exited() {
            self.servers.signal(Signal::TERM);
            self.servers.wait_for_exit(PATIENCE);
        }
    }
}

/// The first of nine free ports for three servers. Each test of this process gets others.
pub(crate) fn free_ports() -> u16 {
    static TAKEN: Mutex<Vec<u16>> = Mutex::new(Vec::new());
    let mut taken = TAKEN.lock().unwrap_or_else(PoisonError::into_inner);
    let begin = 10_000 + u16::try_from(std::process::id() % 90).expect("it is small") * 100;
    let mut firsts = (begin..20_000).chain(10_000..begin).step_by(50);
    let is_free = |port| TcpListener::bind((Ipv4Addr::LOCALHOST, port)).is_ok();
    let are_free =
        |first| (0..3).all(|server| (0..3).all(|kind| is_free(first + 10 * server + kind)));
    let found = firsts.find(|first| !taken.contains(first) && are_free(*first));
    let found = found.expect("there are free ports");
    taken.push(found);
    found
}

const HELD: &str = "/v1/locks/deploy/prod?holder=first&ttl=60s";
const WAITS: &str = "/v1/locks/deploy/prod?ttl=60s&wait=30s";

fn granted(response: &Response) -> (u64, String) {
    assert_eq!(response.status, 200, "{response:?}");
    let body = response.json();
    let token = body["token"].as_str().expect("a grant has a token");
    (
        body["fence"].as_u64().expect("a grant has a fence"),
        token.to_owned(),
    )
}

/// Repeats a request until the answer does not depend on the election.
fn retry_request(
    tried: &DevCluster,
    member: u16,
    method: &str,
    target: &str,
    headers: &[(&str, &str)],
) -> Response {
    let until = Instant::now() + PATIENCE;
    loop {
        let response = tried
            .http(member)
            .request(method, target, headers, PATIENCE);
        match response {
            Ok(response) if response.status < 500 => return response,
            other => assert!(Instant::now() < until, "{other:?}"),
        }
    }
}

#[test]
fn a_waiting_request_gets_its_lock_although_the_leader_is_killed() {
    let tried = DevCluster::start();
    let (leader, pid) = tried.leader(0);
    let follower = 1 + leader % 3;
    let other = 1 + follower % 3;
    let (first, token) = granted(&retry_request(&tried, leader, "POST", HELD, &[]));

    // One client waits at a follower, as curl does. One waits at the leader, with a key for a
    // retry.
    let mut at_follower = tried.http(follower);
    let target = format!("{WAITS}&holder=follower");
    at_follower
        .send_request("POST", &target, &[], "")
        .expect("it reads");
    wait_for_waiters(&tried, other, 1);
    let key = [("Idempotency-Key", "come-back")];
    let mut at_leader = tried.http(leader);
    let keyed = format!("{WAITS}&holder=leader");
    at_leader
        .send_request("POST", &keyed, &key, "")
        .expect("it reads");
    wait_for_waiters(&tried, other, 2);

    let lines = tried.servers.line_count();
    let killed = Instant::now();
    signal_process(pid, Signal::KILL).expect("it runs");
    let (next, _) = tried.leader(lines);
    assert_ne!(next, leader, "another one leads");
    let lost = at_leader.receive(Instant::now() + PATIENCE);
    assert!(
        lost.is_err(),
        "the connection went with its server: {lost:?}"
    );

    // The holder releases the lock at a server that it has not used before.
    let headers = [("Lock-Token", &*token)];
    let released = retry_request(&tried, other, "DELETE", "/v1/locks/deploy/prod", &headers);
    assert_eq!(released.json()["already"], false, "{released:?}");
    let response = at_follower.receive(Instant::now() + PATIENCE);
    let (second, token) = granted(&response.expect("the one at the follower hears"));
    eprintln!("granted {} ms after the kill", killed.elapsed().as_millis());
    assert!(second > first, "fences rise");

    // The client of the leader retries, and has kept its position.
    let mut back = tried.http(other);
    back.send_request("POST", &keyed, &key, "")
        .expect("it reads");
    let headers = [("Lock-Token", &*token)];
    let released = retry_request(&tried, next, "DELETE", "/v1/locks/deploy/prod", &headers);
    assert_eq!(released.json()["already"], false, "{released:?}");
    let response = back.receive(Instant::now() + PATIENCE);
    let (third, token) = granted(&response.expect("the one that came back hears"));
    assert!(third > second, "fences rise");
    let again = granted(&retry_request(&tried, next, "POST", &keyed, &key));
    assert_eq!(again, (third, token), "a retry's answer is the first one's");
}

/// Waits until this many clients wait for the lock.
fn wait_for_waiters(tried: &DevCluster, member: u16, count: u64) {
    let until = Instant::now() + PATIENCE;
    loop {
        let response = retry_request(tried, member, "GET", "/v1/locks/deploy/prod", &[]);
        if response.json()["waiting"] == count {
            return;
        }
        assert!(Instant::now() < until, "{response:?}");
    }
}

/// If `tenure lock` loses the service, it must end its command before another client gets the lock.
/// Here its server is stopped, and the other two let the lock expire.
#[test]
fn the_command_is_dead_before_another_gets_its_lock() {
    let mut members = Members::new(3);
    members.start_all();
    let leader = members.leader(PATIENCE);
    let (follower, other) = (1 + leader % 3, 1 + (leader + 1) % 3);
    let endpoint = members.client(follower).to_string();
    let script = "sleep 1000 & echo child $!; echo group $$; wait";
    let mut command = Command::new(tenure());
    command.args(["lock", "wrapped", "--ttl", "2s", "--endpoints", &endpoint]);
    command.args(["--", "sh", "-c", script]);
    command.env("TENURE_DISCOVERY", "off"); // or it would keep the lock at another server
    let mut wrapper = Process::start(&mut command);
    let number = |word: &str| {
        wrapper.wait_for_line(PATIENCE, word, |line| {
            line.strip_prefix(word)?.trim().parse().ok()
        })
    };
    let (child, group): (u32, u32) = (number("child "), number("group "));
    assert!(is_alive(child) && is_alive(group), "the command runs");

    let mut waits = Http::connect(members.http(other), PATIENCE).expect("it listens");
    waits
        .send_request("POST", "/v1/locks/wrapped?wait=60s&ttl=60s", &[], "")
        .expect("it reads");
    members.signal(follower, Signal::STOP);
    let response = waits.receive(Instant::now() + Duration::from_secs(60));
    let is_dead = !is_alive(child) && !is_alive(group);
    granted(&response.expect("the next one gets the lock"));
    assert!(is_dead, "the command ran on: {}", wrapper.output());
    let status = wrapper.wait_for_exit(PATIENCE);
    assert_eq!(status.code(), Some(74), "{}", wrapper.output());
    members.signal(follower, Signal::CONT);
}

#[test]
fn development_servers_with_data_make_no_other_token_key() {
    let folder = tempfile::tempdir().expect("there is room");
    std::fs::create_dir(folder.path().join("server-1")).expect("there is room");
    let mut command = Command::new(tenure());
    command.args(["serve", "--dev", "--servers", "2", "--port"]);
    command.arg(free_ports().to_string());
    let mut servers = Process::start(command.arg("--data").arg(folder.path()));
    assert!(!servers.wait_for_exit(PATIENCE).success());
    let output = servers.output();
    assert!(output.contains("token.key does not exist"), "{output}");
}
