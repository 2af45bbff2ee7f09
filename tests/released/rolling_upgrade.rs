//! Upgrades a cluster server by server, while old and new clients hold locks.

use crate::program;
use rustix::process::Signal;
use std::path::Path;
use std::process::Command;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::thread::JoinHandle;
use std::time::Duration;
use tenure_client::{Client, Fence, GrantEvent, Options};
use tenure_core::base::feature_level::Level;
use tenure_rt::block_on;
use tenure_tests::doctor::is_about_speed;
use tenure_tests::http::Http;
use tenure_tests::members::{Members, PATIENCE, wait_until};
use tenure_tests::process::Process;
use tenure_tests::release::Release;

const SERVERS: usize = 3;

#[test]
fn a_cluster_is_upgraded_server_by_server() {
    for release in Release::built() {
        upgrade_from(&release.program());
    }
}

fn upgrade_from(released: &Path) {
    let mut members = Members::new(SERVERS);
    for member in 1..=SERVERS {
        start(&mut members, member, released);
    }
    let leader = members.leader(PATIENCE);
    let mut old_client = spawn_old_holder(&members, released);
    let held = fence(&members, "held");
    let turns = CyclingClient::begin(&members);
    exercise_features(&mut members, released);
    // The leader is upgraded last, so that it first decides for followers of the new version.
    let others = (1..=SERVERS).filter(|member| *member != leader);
    for member in others.chain([leader]) {
        members.signal(member, Signal::TERM);
        let (code, output) = members.wait_for_exit(member);
        assert_eq!(code, Some(0), "{output}");
        members.start(member);
        wait_until_ready(&members, member);
        if member == leader {
            (1..=SERVERS).for_each(|member| await_latest_level(&members, member));
        }
        exercise_features(&mut members, released);
    }
    assert!(turns.end() > 0, "clients had their turns");
    assert_eq!(fence(&members, "held"), held, "the lock was lost");
    assert!(!old_client.has_exited(), "{}", old_client.output());
}

pub(crate) fn start(members: &mut Members, member: usize, released: &Path) {
    let mut serve = Command::new(released);
    serve
        .args(["serve", "--config"])
        .arg(members.config_file(member));
    members.start_with(member, &mut serve);
}

pub(crate) fn wait_until_ready(members: &Members, member: usize) {
    wait_until("it is ready", || {
        let http = Http::connect(members.http(member), PATIENCE);
        let ready = http.and_then(|mut http| http.request("GET", "/readyz", &[], PATIENCE));
        ready.is_ok_and(|answer| answer.status == 200)
    });
}

pub(crate) fn await_latest_level(members: &Members, member: usize) {
    wait_until("the level rises", || {
        let http = Http::connect(members.http(member), PATIENCE);
        let status = http.and_then(|mut http| http.request("GET", "/v1/server", &[], PATIENCE));
        status.is_ok_and(|status| status.json()["level"] == Level::LATEST.get())
    });
}

/// Clients of both versions use every feature at each server, and no server reports a different
/// state.
fn exercise_features(members: &mut Members, released: &Path) {
    for member in 1..=SERVERS {
        wait_until_ready(members, member);
        program::run(members.client(member));
        let one = members.client(member).to_string();
        let command = |words: &[&str]| {
            let output = Command::new(released)
                .args(words)
                .args(["--endpoints", &one])
                .output();
            let output = output.expect("it runs");
            assert!(output.status.success(), "{words:?} at {member}: {output:?}");
            String::from_utf8(output.stdout).expect("it is text")
        };
        let token = command(&["acquire", "old", "--ttl", "1m", "--value", "here"]);
        command(&["renew", "old", "--token", token.trim()]);
        assert!(command(&["show", "old"]).contains("here"));
        command(&["release", "old", "--token", token.trim()]);
        check_minimum_time_and_owner(members, member);
        // The exit code is 1 while the versions differ.
        let mut doctor = Command::new(released);
        let doctor = doctor.args(["doctor", "--endpoints", &one]).output();
        let found = String::from_utf8(doctor.expect("it runs").stdout).expect("it is text");
        let is_problem = |line: &&str| line.contains("✗") || line.contains("! warning");
        assert!(found.contains("3 of 3 answer"), "{found}");
        for problem in found.lines().filter(is_problem) {
            let is_expected = problem.contains("versions") || is_about_speed(problem);
            assert!(is_expected, "{problem}\n{found}");
        }
    }
    members.leader(PATIENCE);
    let state = |member| members.state(member, PATIENCE).expect("it answers");
    wait_until("all have the same state", || {
        let states = [1, 2, 3]
            .map(state)
            .map(|state| (state.applied, state.digest));
        states.iter().all(|one| *one == states[0])
    });
}

/// `lock --at-least` works at every level, and no server ignores an owner.
fn check_minimum_time_and_owner(members: &Members, member: usize) {
    static NEXT_JOB: AtomicU32 = AtomicU32::new(0);
    let name = format!("job/{}", NEXT_JOB.fetch_add(1, Ordering::Relaxed));
    let one = members.client(member).to_string();
    let exit_code = |line: String| {
        let mut command = Command::new(tenure_tests::binary::tenure());
        let output = command
            .args(["--endpoints", &one])
            .args(line.split(' '))
            .output();
        output.expect("it runs").status.code()
    };
    for code in [0, 73] {
        let job = format!("lock {name} --try --at-least 1h -- true");
        assert_eq!(exit_code(job), Some(code), "at {member}");
    }
    let is_booked = exit_code(format!("acquire {name}/booked --ttl 1h --owner ann")) == Some(0);
    let is_renewed = exit_code(format!("renew {name}/booked --owner ann")) == Some(0);
    assert_eq!(is_booked, is_renewed, "at {member}");
}

/// A client of the release that holds a lock all the time, and ends if it loses the lock.
fn spawn_old_holder(members: &Members, released: &Path) -> Process {
    let endpoints: Vec<String> = (1..=SERVERS)
        .map(|member| members.client(member).to_string())
        .collect();
    let mut lock = Command::new(released);
    lock.args([
        "lock",
        "held",
        "--ttl",
        "10s",
        "--endpoints",
        &endpoints.join(","),
    ]);
    let process = Process::start(lock.args(["--", "sh", "-c", "echo held; exec sleep 3600"]));
    process.wait_for_line(PATIENCE, "the lock", |line| (line == "held").then_some(()));
    process
}

pub(crate) fn fence(members: &Members, lock: &str) -> u64 {
    let target = format!("/v1/locks/{lock}");
    let http = Http::connect(members.http(1), PATIENCE);
    let view = http.and_then(|mut http| http.request("GET", &target, &[], PATIENCE));
    let view = view.expect("it answers").json();
    let fence = view["holders"][0]["fence"].as_u64();
    fence.unwrap_or_else(|| panic!("{lock} is held: {view}"))
}

/// A client of this version that holds one lock, and takes another one again and again.
struct CyclingClient {
    ends: Arc<AtomicBool>,
    thread: JoinHandle<u64>,
}

impl CyclingClient {
    fn begin(members: &Members) -> Self {
        let servers: Vec<String> = (1..=SERVERS)
            .map(|member| members.client(member).to_string())
            .collect();
        let ends = Arc::<AtomicBool>::default();
        let end = Arc::clone(&ends);
        let work = async move {
            let client = Client::connect(Options::new(servers)).expect("there are servers");
            let lock = client
                .lock("kept")
                .ttl(Duration::from_secs(10))
                .acquire()
                .await;
            let held = lock.expect("it is free");
            let (mut turns, mut last) = (0, Fence::default());
            while !end.load(Ordering::Relaxed) {
                let guard = client.lock("turns").acquire().await.expect("it is free");
                assert!(guard.fence() > last, "fences rise");
                last = guard.fence();
                assert!(!guard.release().await.expect("it is held"));
                turns += 1;
            }
            assert!(
                !matches!(held.news(), GrantEvent::Lost(_)),
                "{:?}",
                held.news()
            );
            turns
        };
        let thread = std::thread::spawn(|| block_on(work).expect("the runtime starts"));
        Self { ends, thread }
    }

    fn end(self) -> u64 {
        self.ends.store(true, Ordering::Relaxed);
        self.thread.join().expect("no lock was lost")
    }
}
