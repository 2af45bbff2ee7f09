//! A server is taken down for maintenance, under load.

use crate::faults::{log_step, wait_for_progress};
use crate::kill::{assert_same_digests, seed, servers};
use crate::workload;
use rustix::process::Signal;
use std::io::{BufRead, BufReader, Write};
use std::net::TcpStream;
use std::process::Command;
use std::thread;
use std::time::{Duration, Instant};
use tenure_tests::binary::tenure;
use tenure_tests::http::{Http, Response};
use tenure_tests::members::{Members, PATIENCE};

const CLIENTS: u64 = 24;

fn get_readyz(members: &Members, member: usize) -> Option<Response> {
    let mut http = Http::connect(members.http(member), PATIENCE).ok()?;
    http.request("GET", "/readyz", &[], PATIENCE).ok()
}

/// Waits until `/readyz` of a member is as expected.
fn wait_for_readyz(members: &Members, member: usize, condition: impl Fn(&Response) -> bool) {
    let until = Instant::now() + PATIENCE;
    loop {
        let ready = get_readyz(members, member);
        if ready.as_ref().is_some_and(&condition) {
            return;
        }
        assert!(Instant::now() < until, "{ready:?}\n{}", members.output());
        thread::park_timeout(Duration::from_millis(20));
    }
}

fn is_draining(ready: &Response) -> bool {
    ready.status == 503
        && ready.json()["detail"]
            .as_str()
            .is_some_and(|text| text.contains("it is draining"))
}

#[test]
fn a_leader_is_drained_taken_down_and_brought_back_under_load() {
    let seed = seed();
    eprintln!("again with: TENURE_SEED={seed} cargo test -p tenure-cli --test cluster drained");
    let mut members = Members::new(3);
    members.start_all();
    let (load, clients) = workload::begin(servers(&members, 3), seed, CLIENTS);
    wait_for_progress(&load, "at first");
    let leader = members.leader(PATIENCE);
    let id = leader.to_string();
    log_step(&load, &format!("{leader} drains"));
    let printed = members.run_member_command(&["drain", &id], &["--wait"]);
    assert!(printed.contains("leads."), "{printed}");
    let next = members.leader_except(leader, PATIENCE);
    assert_ne!(next, leader);
    wait_for_readyz(&members, leader, is_draining);
    let listed = members.run_member_command(&["ls"], &[]);
    assert_eq!(listed.matches("drains").count(), 1, "{listed}");
    wait_for_progress(&load, "while one drains");

    members.signal(leader, Signal::TERM);
    let (code, output) = members.wait_for_exit(leader);
    assert_eq!(code, Some(0), "{output}");
    wait_for_progress(&load, "while it is down");
    members.start(leader);
    // The log contains the mark, so a restart does not remove it.
    wait_for_readyz(&members, leader, is_draining);
    wait_for_progress(&load, "when it is back");
    members.run_member_command(&["undrain", &id], &[]);
    wait_for_readyz(&members, leader, |ready| ready.status == 200);
    wait_for_progress(&load, "when it serves again");
    load.end(clients);
    load.assert_no_violations(&members);
    assert_same_digests(&members, &[1, 2, 3]);
}

#[test]
fn the_last_server_that_may_lead_never_drains() {
    let mut members = Members::new(3);
    members.start_all();
    members.run_member_command(&["drain", "1"], &[]);
    members.run_member_command(&["drain", "2"], &[]);
    let refused = Command::new(tenure())
        .args(["member", "drain", "3", "--endpoints"])
        .arg(members.client(3).to_string())
        .output()
        .expect("it runs");
    let errors = String::from_utf8_lossy(&refused.stderr);
    assert_eq!(refused.status.code(), Some(1), "{errors}");
    assert!(errors.contains("no full voter would be left"), "{errors}");
    let until = Instant::now() + PATIENCE;
    while members.leader(PATIENCE) != 3 {
        assert!(Instant::now() < until, "{}", members.output());
    }
}

/// A draining server renews no sessions. The holder of a connection lock at this server learns that
/// the lock is over before another client gets it.
#[test]
fn a_connection_lock_ends_before_another_client_gets_it() {
    let mut members = Members::new(3);
    members.start_all();
    members.leader(PATIENCE);
    let mut stream = TcpStream::connect(members.http(3)).expect("it listens");
    stream
        .set_read_timeout(Some(3 * PATIENCE))
        .expect("it is not zero");
    let request = "POST /v1/locks/a?ttl=connection HTTP/1.1\r\nHost: x\r\n\r\n";
    stream.write_all(request.as_bytes()).expect("it reads");
    let mut lines = BufReader::new(stream).lines().map_while(Result::ok);
    let granted = lines.find(|line| line.contains("\"fence\""));
    assert!(granted.is_some(), "{}", members.output());
    members.run_member_command(&["drain", "3"], &[]);
    let first = thread::spawn(move || {
        // The last chunk of the answer.
        let end = lines.find(|line| line == "0");
        (end, Instant::now())
    });
    let mut http = Http::connect(members.http(1), PATIENCE).expect("it listens");
    let next = http.request("POST", "/v1/locks/a?wait=60s", &[], 3 * PATIENCE);
    let taken = Instant::now();
    assert_eq!(next.expect("it answers").status, 200);
    let (end, ended) = first.join().expect("it reads");
    assert!(end.is_some() && ended < taken, "{:?} late", ended - taken);
}
