//! A server becomes a quorum-only server and a full one again, under load and without a restart by
//! an operator.

use crate::faults::{log_step, wait_for_progress};
use crate::kill::{assert_same_digests, seed, servers};
use crate::membership::{CHANGE_TIMEOUT, is_listening, join, list_members};
use crate::workload::{self, Load};
use std::time::{Duration, Instant};
use tenure_tests::http::Http;
use tenure_tests::members::{Members, PATIENCE};

const CLIENTS: u64 = 30;

#[test]
fn a_server_votes_only_and_keeps_the_locks_again() {
    let seed = seed();
    eprintln!("again with: TENURE_SEED={seed} cargo test -p tenure-cli --test cluster votes");
    let mut members = Members::bootstrap(3);
    let (load, clients) = workload::begin(servers(&members, 3), seed, CLIENTS);
    join(&mut members, &load, 2);
    join(&mut members, &load, 3);
    for _ in 0..2 {
        let leader = members.leader(PATIENCE);
        let changed = 1 + leader % 3;
        make_quorum_only(&members, &load, changed);
        make_full_voter(&members, &load, changed);
        members.run_member_command(&["transfer", &changed.to_string()], &[]);
        wait_for_progress(&load, "after one led that had voted only");
    }
    // The leader itself changes its role, so another server leads.
    let leader = members.leader(PATIENCE);
    make_quorum_only(&members, &load, leader);
    assert_ne!(members.leader(PATIENCE), leader);
    make_full_voter(&members, &load, leader);
    load.end(clients);
    load.assert_no_violations(&members);
    assert_same_digests(&members, &[1, 2, 3]);
}

fn make_quorum_only(members: &Members, load: &Load, member: usize) {
    log_step(load, &format!("{member} is to vote only"));
    members.run_member_command(&["promote", &member.to_string(), "--quorum-only"], &[]);
    poll_until(members, &format!("{member} only votes"), || {
        has_role(members, member, "quorum-only") && !is_listening(members, member)
    });
    poll_until(members, &format!("{member} is ready"), || {
        request(members, member, "GET", "/readyz") == Some(200)
    });
    assert_eq!(request(members, member, "GET", "/healthz"), Some(200));
    let refused = request(members, member, "POST", "/v1/locks/a?ttl=60s");
    assert_eq!(refused, Some(503));
    for list in ["tickets", "sessions", "history/grants?stale=true"] {
        let status = request(members, member, "GET", &format!("/v1/{list}"));
        assert_eq!(status, Some(503), "{list}");
    }
    wait_for_progress(load, "while one votes only");
}

fn make_full_voter(members: &Members, load: &Load, member: usize) {
    log_step(load, &format!("{member} is to keep the locks"));
    members.run_member_command(&["promote", &member.to_string()], &[]);
    poll_until(members, &format!("{member} serves"), || {
        has_role(members, member, "voter") && is_listening(members, member)
    });
    poll_until(members, &format!("{member} is ready"), || {
        request(members, member, "GET", "/readyz") == Some(200)
    });
    wait_for_progress(load, "after one keeps the locks again");
}

/// Whether a member reports this role.
fn has_role(members: &Members, member: usize, role: &str) -> bool {
    list_members(members, member).is_some_and(|listed| {
        let me = &listed["members"][member - 1];
        me["role"] == role && me["next"].is_null()
    })
}

fn request(members: &Members, member: usize, method: &str, path: &str) -> Option<u16> {
    let mut http = Http::connect(members.http(member), Duration::from_secs(1)).ok()?;
    let answer = http.request(method, path, &[], Duration::from_secs(5));
    answer.ok().map(|answer| answer.status)
}

fn poll_until(members: &Members, label: &str, condition: impl Fn() -> bool) {
    let end = Instant::now() + CHANGE_TIMEOUT;
    while !condition() {
        assert!(Instant::now() < end, "not {label}:\n{}", members.output());
        std::thread::park_timeout(Duration::from_millis(20));
    }
}
