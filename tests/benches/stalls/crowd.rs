//! Thousands of clients that connect at once over TLS, like a fleet whose cron jobs start at midnight.

use super::cluster::{pin, processor_time};
use super::light_client::Fleet;
use super::{Options, Print, verdict};
use std::fs;
use std::process::{self, Command};
use std::sync::Arc;
use std::time::{Duration, Instant};
use tenure_core::base::ids::TraceId;
use tenure_core::base::token::ApiKey;
use tenure_core::client::{Discovery, Settings};
use tenure_rt::{block_on, clock, spawn};
use tenure_tests::binary::tenure;
use tenure_tests::http::Http;
use tenure_tests::members::{Members, PATIENCE, wait_until};
use tenure_tests::process::Process;

const SERVERS: usize = 3;
/// For ten times as many clients.
const RATIO_MAX: f64 = 12.0;
/// The server of the holders is killed at this time after the crowd has begun.
const KILL_AFTER: Duration = Duration::from_millis(500);

/// Three servers that require TLS and API keys.
struct SecureCluster {
    members: Members,
    api_key: String,
}

/// What became of a crowd.
struct Outcome {
    /// Until its last client had an answer.
    time: Duration,
    failed_clients: usize,
}

impl SecureCluster {
    fn start(is_pinned: bool) -> Self {
        let mut members = Members::new(SERVERS);
        for member in 1..=SERVERS {
            let config = format!("require_keys = true\n{}", members.config("crowd", member));
            fs::write(members.config_file(member), config).expect("there is room");
            members.start(member);
        }
        (1..=SERVERS).for_each(|member| members.process(member).wait_until_listening());
        let mut add = Command::new(tenure());
        add.args(["user", "add", "crowd", "--allow", "lock *", "--allow"]);
        let added = add.args(["admin", "--root"]).arg(members.config_file(1));
        let added = added.output().expect("it runs");
        assert!(added.status.success(), "{added:?}");
        if is_pinned {
            (1..=SERVERS).for_each(|member| pin(members.process(member).id(), "0"));
            pin(process::id(), "1");
        }
        let api_key = String::from_utf8_lossy(&added.stdout).trim().to_owned();
        let cluster = Self { members, api_key };
        wait_until("a leader is known", || cluster.leader().is_some());
        cluster
    }

    fn status(&self, member: usize) -> serde_json::Value {
        let mut http = Http::connect(self.members.http(member), PATIENCE).expect("it listens");
        let bearer = format!("Bearer {}", self.api_key);
        let answer = http.request("GET", "/v1/server", &[("Authorization", &bearer)], PATIENCE);
        answer.expect("it answers").json()
    }

    fn leader(&self) -> Option<usize> {
        (1..=SERVERS).find(|member| self.status(*member)["state"] == "leader")
    }

    fn elections(&self, members: impl Iterator<Item = usize>) -> u64 {
        let won = |member| self.status(member)["elections_won"].as_u64();
        members.map(|it| won(it).expect("it has a status")).sum()
    }

    fn processor_time(&mut self) -> Duration {
        (1..=SERVERS)
            .map(|member| processor_time(self.members.process(member).id()))
            .sum()
    }

    /// Starts `tenure lock` with the address of one server. It exits only if it loses its lock.
    fn start_holder(&self, member: usize, number: u32) -> Process {
        let mut lock = Command::new(tenure());
        lock.args(["lock", &format!("held/{number}"), "--ttl", "10s", "--"]);
        lock.args(["sh", "-c", "echo holds; exec sleep 3600"]);
        lock.env("TENURE_ENDPOINTS", self.members.client(member).to_string());
        let holder = Process::start(lock.env("TENURE_API_KEY", &self.api_key));
        holder.wait_for_line(PATIENCE, "the lock", |it| (it == "holds").then_some(()));
        holder
    }

    /// Those of the Rust library.
    fn client_settings(&self) -> Settings {
        let endpoints = (1..=SERVERS).map(|member| self.members.client(member).to_string());
        Settings {
            endpoints: endpoints.collect(),
            discovery: Discovery::Full,
            cluster: None,
            session: None,
            patience: Duration::from_secs(30),
            key: None,
            api_key: ApiKey(self.api_key.clone()),
            on_behalf_of: String::new(),
            zone: String::new(),
            trace: TraceId::default(),
        }
    }
}

async fn serve_crowd(settings: Settings, size: u32) -> Outcome {
    let fleet = Arc::new(Fleet::new(settings));
    // A seed also determines the keys of a client's requests.
    let first_seed = clock::now().as_nanos();
    let began = Instant::now();
    let start = |number| spawn(Arc::clone(&fleet).run_job(first_seed + u64::from(number)));
    let mut failed_clients = 0;
    for job in Vec::from_iter((0..size).map(start)) {
        failed_clients += usize::from(job.await.expect("it does not panic").is_none());
    }
    Outcome {
        time: began.elapsed(),
        failed_clients,
    }
}

pub(super) fn run(options: &Options, print: Print<'_>) {
    print("Crowd: clients that connect at once over TLS, and take and release a lock".into());
    print(format!(
        "{:>8}{:>9}{:>8}{:>28}{:>15}",
        "clients", "seconds", "failed", "CPU for each, us: servers", "the generator"
    ));
    let mut cluster = SecureCluster::start(options.pin);
    let mut ratios = Vec::from_iter((0..options.turns).map(|_| {
        let small = measure_crowd(&mut cluster, options.crowd / 10, print);
        measure_crowd(&mut cluster, options.crowd, print).div_duration_f64(small)
    }));
    ratios.sort_by(f64::total_cmp);
    let ratio = ratios[ratios.len() / 2];
    print(format!("ratio {ratio:.1}, {}", verdict(ratio, RATIO_MAX)));
    measure_holders(cluster, options, false, print);
    measure_holders(SecureCluster::start(options.pin), options, true, print);
    print(String::new());
}

fn measure_crowd(cluster: &mut SecureCluster, size: u32, print: Print<'_>) -> Duration {
    let servers_before = cluster.processor_time();
    let generator_before = own_processor_time();
    let outcome = block_on(serve_crowd(cluster.client_settings(), size)).expect("it starts");
    let generator = (own_processor_time() - generator_before) / size;
    let servers = cluster.processor_time().saturating_sub(servers_before) / size;
    print(format!(
        "{size:>8}{:>9.2}{:>8}{:>28}{:>15}",
        outcome.time.as_secs_f64(),
        outcome.failed_clients,
        servers.as_micros(),
        generator.as_micros()
    ));
    outcome.time
}

/// This includes the threads that have ended.
fn own_processor_time() -> Duration {
    let time = rustix::time::clock_gettime(rustix::time::ClockId::ProcessCPUTime);
    time.try_into().expect("it is positive")
}

/// The holders are clients of a follower.
fn measure_holders(mut cluster: SecureCluster, options: &Options, kills: bool, print: Print<'_>) {
    let follower = cluster.leader().expect("it has one") % SERVERS + 1;
    let others = (1..=SERVERS).filter(|member| *member != follower);
    let holders = (0..options.crowd / 100).map(|number| cluster.start_holder(follower, number));
    let mut holders = Vec::from_iter(holders);
    let elections_before = cluster.elections(others.clone());
    let outcome = block_on(async {
        let crowd = spawn(serve_crowd(cluster.client_settings(), options.crowd));
        if kills {
            clock::sleep(KILL_AFTER).await;
            cluster.members.kill(follower);
        }
        crowd.await.expect("it does not panic")
    });
    let outcome = outcome.expect("it starts");
    let elections = cluster.elections(others) - elections_before;
    let lost = holders.iter_mut().map(Process::has_exited);
    let lost = lost.filter(|has_exited| *has_exited).count();
    print(format!(
        "{} holders{}: {:.2} s, {} clients failed; lost locks {lost}, {}; elections {elections}, {}",
        holders.len(),
        if kills { " whose server is killed" } else { "" },
        outcome.time.as_secs_f64(),
        outcome.failed_clients,
        verdict(lost as f64, 0.0),
        verdict(elections as f64, 0.0),
    ));
}
