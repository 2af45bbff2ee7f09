//! Under load, one server becomes three, then five. A dead one is replaced, three are left, and
//! finally one.

use crate::durable::DurableLocks;
use crate::faults::{log_step, wait_for_progress};
use crate::kill::{assert_same_digests, seed, servers};
use crate::workload::{self, Load};
use rustix::process::Signal;
use serde_json::Value;
use std::fs;
use std::net::TcpStream;
use std::time::{Duration, Instant};
use tenure_tests::http::Http;
use tenure_tests::members::{Members, PATIENCE};

const CLIENTS: u64 = 40;
/// How long a change of the members may take. A new member first copies the state, on a busy
/// machine.
pub(crate) const CHANGE_TIMEOUT: Duration = Duration::from_secs(60);

#[test]
fn a_cluster_grows_replaces_its_dead_and_shrinks_under_load() {
    let seed = seed();
    eprintln!("again with: TENURE_SEED={seed} cargo test -p tenure-cli --test cluster grows");
    let mut members = Members::bootstrap(7);
    let servers = servers(&members, 7);
    let mut durable = DurableLocks::prepare(&servers, seed);
    let (load, clients) = workload::begin(servers, seed, CLIENTS);
    join(&mut members, &load, 2);
    join(&mut members, &load, 3);
    durable.check();
    grow_without_one(&mut members, &load);
    durable.check();
    replace_dead_member(&mut members, &load);
    durable.check();
    shrink(&mut members, &load);
    restart_all(&mut members, &load);
    durable.check();
    // No original member is left, so the new server must be told which members exist.
    join(&mut members, &load, 7);
    load.end(clients);
    load.assert_no_violations(&members);
    let left = ids(&members);
    assert_eq!(left.len(), 4, "{left:?}");
    assert_same_digests(&members, &left);
    // A single server is left. It has everything that former members acknowledged, and serves.
    for _ in 1..left.len() {
        remove_leader(&mut members);
    }
    assert_eq!(ids(&members).len(), 1);
    durable.check();
    durable.finish();
}

/// A server at a third site that votes but keeps no locks.
#[test]
fn a_server_that_only_votes_stands_in_for_one_that_is_lost_and_takes_no_clients() {
    let mut members = Members::bootstrap(3);
    members.invite(2, &[]);
    members.start(2);
    wait_until_voter(&members, 2);
    members.invite(3, &["role=quorum-only"]);
    members.start(3);
    let only_votes = |listed: &Value| listed["members"][2]["role"] == "quorum-only";
    let until = Instant::now() + CHANGE_TIMEOUT;
    // The server restarts itself in its new role.
    let condition =
        |member| list_members(&members, member).is_some_and(|listed| only_votes(&listed));
    while !condition(3) || is_listening(&members, 3) || !condition(3) {
        assert!(Instant::now() < until, "{}", members.output());
        std::thread::park_timeout(Duration::from_millis(20));
    }
    let leader = members.leader(PATIENCE);
    assert_ne!(leader, 3, "it never leads");
    let send = |member: usize, method, path| {
        let mut http = Http::connect(members.http(member), PATIENCE).expect("it listens");
        http.request(method, path, &[], PATIENCE)
            .expect("it answers")
    };
    let refused = send(3, "POST", "/v1/locks/a?ttl=60s");
    assert_eq!(
        (refused.status, &refused.json()["code"]),
        (503, &"not-ready".into())
    );
    assert_eq!(send(3, "GET", "/healthz").status, 200);
    assert!(
        members.state(3, Duration::from_secs(2)).is_none(),
        "no native client is served"
    );
    // With its vote, one of the two others may fail.
    let left = 3 - leader;
    members.kill(leader);
    assert_eq!(members.leader(PATIENCE), left);
    let mut http = Http::connect(members.http(left), PATIENCE).expect("it listens");
    let granted = http.request("POST", "/v1/locks/a?ttl=60s", &[], PATIENCE);
    assert_eq!(granted.expect("it answers").status, 200);
}

pub(crate) fn join(members: &mut Members, load: &Load, newcomer: usize) {
    log_step(load, &format!("{newcomer} joins"));
    members.invite(newcomer, &[]);
    members.start(newcomer);
    wait_until_voter(members, newcomer);
    wait_for_progress(load, "after one joined");
}

/// Two servers join while one member is down. When that returns, it does not know the new members.
fn grow_without_one(members: &mut Members, load: &Load) {
    let leader = members.leader(PATIENCE);
    let away = 1 + leader % 3;
    log_step(load, &format!("{away} is away"));
    members.kill(away);
    join(members, load, 4);
    join(members, load, 5);
    members.start(away);
    wait_until_serving(members, away);
}

/// All members restart. Their first configuration names a server that is gone.
fn restart_all(members: &mut Members, load: &Load) {
    let left = ids(members);
    log_step(load, &format!("kill -9 of {left:?}"));
    for member in &left {
        members.signal(*member, Signal::KILL);
    }
    for member in &left {
        members.kill(*member);
    }
    for member in &left {
        members.start(*member);
    }
    wait_for_progress(load, "after all were killed");
}

/// A follower is killed for good, and server 6 replaces it.
fn replace_dead_member(members: &mut Members, load: &Load) {
    let leader = members.leader(PATIENCE);
    let dead = 1 + leader % 5;
    log_step(load, &format!("{dead} is lost"));
    members.kill(dead);
    wait_for_progress(load, "while one is lost");
    let addresses = [
        format!("peer={}", members.peer(6)),
        format!("client={}", members.client(6)),
        format!("http={}", members.http(6)),
    ];
    let addresses: Vec<&str> = addresses.iter().map(String::as_str).collect();
    let printed = members.run_member_command(&["replace", &dead.to_string()], &addresses);
    assert!(printed.contains("start server 6"), "{printed}");
    let text = fs::read_to_string(members.config_file(6)).expect("it is there");
    let text = text.replace("token_file = \"6.token\"", "id = 6");
    fs::write(members.config_file(6), text).expect("the file can be written");
    members.start(6);
    wait_until_voter(members, 6);
    wait_until_removed(members, dead);
    wait_for_progress(load, "after one was replaced");
    // The replaced server starts again, and no member accepts it.
    members.start(dead);
    let (code, output) = members.wait_for_exit(dead);
    assert_eq!(code, Some(77), "{output}");
}

/// Five members become three.
fn shrink(members: &mut Members, load: &Load) {
    for _ in 0..2 {
        log_step(load, "the leader leaves");
        remove_leader(members);
        wait_for_progress(load, "after one left");
    }
}

fn remove_leader(members: &mut Members) {
    let leader = members.leader(PATIENCE);
    members.run_member_command(&["remove", &leader.to_string()], &[]);
    let (code, output) = members.wait_for_exit(leader);
    assert_eq!(code, Some(77), "{output}");
    wait_until_removed(members, leader);
}

fn ids(members: &Members) -> Vec<usize> {
    voters(members).into_iter().map(|(id, _)| id).collect()
}

/// The members, and whether each is a voter without a planned change of its role.
fn voters(members: &Members) -> Vec<(usize, bool)> {
    let listed = (1..=7).find_map(|member| list_members(members, member));
    let listed = listed.unwrap_or_default();
    let all = listed["members"].as_array().cloned().unwrap_or_default();
    let voter = |member: &Value| {
        let id = member["id"].as_u64().expect("it has a number");
        let is_settled = member["next"].is_null() && member["role"] == "voter";
        (usize::try_from(id).expect("it is small"), is_settled)
    };
    all.iter().map(voter).collect()
}

pub(crate) fn list_members(members: &Members, member: usize) -> Option<Value> {
    let mut http = Http::connect(members.http(member), Duration::from_secs(1)).ok()?;
    let answer = http.request("GET", "/v1/members", &[], Duration::from_secs(5));
    answer
        .ok()
        .filter(|answer| answer.status == 200)
        .map(|answer| answer.json())
}

/// Whether the member listens for native clients.
pub(crate) fn is_listening(members: &Members, member: usize) -> bool {
    TcpStream::connect_timeout(&members.client(member), Duration::from_secs(1)).is_ok()
}

pub(crate) fn wait_until_voter(members: &Members, member: usize) {
    wait_for_voters(members, &format!("{member} votes"), |voters| {
        voters.contains(&(member, true))
    });
}

/// Waits until a member serves. It answers no question by itself before it has the state of the
/// others.
fn wait_until_serving(members: &Members, member: usize) {
    let until = Instant::now() + CHANGE_TIMEOUT;
    while list_members(members, member)
        .is_none_or(|listed| listed["members"].as_array().map(Vec::len) != Some(5))
    {
        assert!(
            Instant::now() < until,
            "{member} is left behind:\n{}",
            members.output()
        );
        std::thread::park_timeout(Duration::from_millis(20));
    }
}

fn wait_until_removed(members: &Members, member: usize) {
    wait_for_voters(members, &format!("{member} is gone"), |voters| {
        !voters.is_empty() && voters.iter().all(|(id, _)| *id != member)
    });
}

fn wait_for_voters(members: &Members, label: &str, condition: impl Fn(&[(usize, bool)]) -> bool) {
    let until = Instant::now() + CHANGE_TIMEOUT;
    loop {
        let voters = voters(members);
        if condition(&voters) {
            return;
        }
        let output = || members.output();
        assert!(
            Instant::now() < until,
            "not {label}: {voters:?}\n{}",
            output()
        );
        std::thread::park_timeout(Duration::from_millis(20));
    }
}
