//! The servers of a measurement, and what they and the kernel report about them.

use super::connection::{Connection, TIMEOUT};
use serde_json::Value;
use std::net::SocketAddr;
use std::process::{self, Command};
use std::time::{Duration, Instant};
use std::{fs, thread};
use tenure_tests::binary::tenure;
use tenure_tests::http::Http;
use tenure_tests::loopback::free_ports;
use tenure_tests::members::Members;
use tenure_tests::process::Process;

/// The pause between two questions for a server's status.
const POLL_PAUSE: Duration = Duration::from_millis(20);

pub(super) struct Cluster {
    servers: Vec<Server>,
    /// The only servers of further groups.
    other_groups: Vec<Process>,
    /// Dropping it ends the processes.
    members: Members,
}

pub(super) struct Server {
    process: u32,
    native: SocketAddr,
    http: SocketAddr,
}

impl Cluster {
    /// Starts servers, and waits until they use their highest level.
    pub(super) fn start(count: usize, is_pinned: bool) -> Self {
        let mut members = Members::new(count);
        members.start_all();
        let servers = (1..=count).map(|member| Server {
            process: members.process(member).id(),
            native: members.client(member),
            http: members.http(member),
        });
        let cluster = Self {
            servers: servers.collect(),
            other_groups: Vec::new(),
            members,
        };
        if is_pinned {
            cluster.servers.iter().for_each(|it| pin(it.process, "0"));
            pin(process::id(), "1");
        }
        cluster.wait_until("the highest level", |status| {
            status["level"].is_u64() && status["level"] == status["program_level"]
        });
        cluster
    }

    /// Starts a group of one server, which waits for a zone. Returns its native address.
    pub(super) fn add_group(&mut self, name: &str) -> SocketAddr {
        let invited = self
            .leader()
            .change("POST", &format!("/v1/groups/{name}:invite?count=1"));
        let (folder, port) = (self.members.path(), free_ports());
        let mut serve = Command::new(tenure());
        serve.args([
            "serve",
            "--join",
            &self.leader().http.to_string(),
            "--invite",
        ]);
        serve.args([
            invited["secret"].as_str().expect("it has one"),
            "--listen",
            &format!("127.0.0.1:{port}"),
        ]);
        serve
            .arg("--data")
            .arg(folder.join(name))
            .arg("--token-key")
            .arg(folder.join("token.key"));
        self.other_groups.push(Process::start(&mut serve));
        poll("the new group", || {
            let group = self.leader().get("/v1/groups")["groups"][self.other_groups.len()].take();
            (group["state"] == "waiting").then_some(([127, 0, 0, 1], port + 1).into())
        })
    }

    /// Binds these servers to core 0, and the other groups to core 1.
    pub(super) fn pin_groups(&self) {
        self.servers.iter().for_each(|it| pin(it.process, "0"));
        self.other_groups.iter().for_each(|it| pin(it.id(), "1"));
    }

    pub(super) fn servers(&self) -> &[Server] {
        &self.servers
    }

    pub(super) fn leader(&self) -> &Server {
        let leads = |server: &&Server| server.status()["state"] == "leader";
        poll("a leader", || self.servers.iter().find(leads))
    }

    /// The elections since the servers started.
    pub(super) fn elections(&self) -> u64 {
        let servers = self.servers.iter();
        servers.map(|it| count(&it.status(), "elections_won")).sum()
    }

    /// Waits until the status of each server has fulfilled a condition.
    pub(super) fn wait_until(&self, label: &str, condition: impl Fn(&Value) -> bool) {
        for server in &self.servers {
            poll(label, || condition(&server.status()).then_some(()));
        }
    }
}

impl Server {
    /// Another process takes the backup. Freeing so much memory in this one would pause its probes.
    pub(super) fn save_backup(&self) {
        let folder = tempfile::tempdir().expect("there is room");
        let mut save = Command::new(tenure());
        save.args(["snapshot", "save"])
            .arg(folder.path().join("backup"));
        let saved = save
            .env("TENURE_ENDPOINTS", self.native.to_string())
            .output();
        let saved = saved.expect("it runs");
        assert!(saved.status.success(), "{saved:?}");
    }

    pub(super) fn connect(&self) -> Connection {
        self.connect_to_zone("")
    }

    pub(super) fn connect_to_zone(&self, zone: &str) -> Connection {
        Connection::open(self.native, zone)
    }

    pub(super) fn connect_http(&self) -> Http {
        Http::connect(self.http, TIMEOUT).expect("it listens")
    }

    pub(super) const fn native(&self) -> SocketAddr {
        self.native
    }

    /// Changes the configuration, and returns the answer.
    pub(super) fn change(&self, method: &str, target: &str) -> Value {
        let answer = self.connect_http().request(method, target, &[], TIMEOUT);
        let answer = answer.expect("it answers");
        assert!(matches!(answer.status, 200 | 201), "{answer:?}");
        answer.json()
    }

    /// The answer to `GET /v1/server`, or null while the server starts.
    pub(super) fn status(&self) -> Value {
        self.get("/v1/server")
    }

    /// A document, or null if the server can't give it.
    pub(super) fn get(&self, path: &str) -> Value {
        let http = Http::connect(self.http, TIMEOUT);
        let answer = http.and_then(|mut http| http.request("GET", path, &[], TIMEOUT));
        let answer = answer.ok().filter(|answer| answer.status == 200);
        answer.map_or(Value::Null, |answer| answer.json())
    }

    /// The file with the scheduler's counters for the thread that runs the node.
    pub(super) fn main_schedstat(&self) -> String {
        format!("/proc/{0}/task/{0}/schedstat", self.process)
    }

    pub(super) fn processor_time(&self) -> Duration {
        processor_time(self.process)
    }

    /// Anonymous memory, which leaves out the mapped log.
    pub(super) fn memory_mb(&self) -> f64 {
        let status = fs::read_to_string(format!("/proc/{}/status", self.process));
        let status = status.expect("it runs");
        let line = status.lines().find_map(|it| it.strip_prefix("RssAnon:"));
        let kib = line.and_then(|line| line.split_whitespace().next()?.parse::<f64>().ok());
        kib.expect("the server runs") * 1024.0 / 1e6
    }
}

/// The processor time of all threads of a process. It is exact while they sleep.
pub(super) fn processor_time(process: u32) -> Duration {
    let threads = fs::read_dir(format!("/proc/{process}/task")).expect("it runs");
    let nanos = threads.filter_map(|thread| {
        let text = fs::read_to_string(thread.ok()?.path().join("schedstat")).ok()?;
        text.split(' ').next()?.parse::<u64>().ok()
    });
    Duration::from_nanos(nanos.sum())
}

/// A number of a server's status.
pub(super) fn count(status: &Value, name: &str) -> u64 {
    status[name].as_u64().expect("the server tells its status")
}

fn poll<T>(label: &str, find: impl Fn() -> Option<T>) -> T {
    let until = Instant::now() + TIMEOUT;
    loop {
        if let Some(found) = find() {
            return found;
        }
        assert!(Instant::now() < until, "waited in vain for {label}");
        thread::sleep(POLL_PAUSE);
    }
}

/// Binds all threads of a process to one core.
pub(super) fn pin(process: u32, core: &str) {
    run_taskset(["-acp", core, &process.to_string()]);
}

/// Binds this thread to one core, with the threads that it starts afterwards.
pub(super) fn pin_this_thread(core: &str) {
    let path = fs::read_link("/proc/thread-self").expect("it is Linux");
    let thread = path.file_name().expect("it ends with a number");
    run_taskset(["-cp", core, &thread.to_string_lossy()]);
}

fn run_taskset(arguments: [&str; 3]) {
    let output = Command::new("taskset").args(arguments).output();
    let output = output.expect("taskset is installed");
    assert!(output.status.success(), "{output:?}");
}
