//! Servers whose syncs are slow, or hang. With `TENURE_SLOW_DISKS=all` every case of the table runs.

use rustix::process::Signal;
use std::collections::BTreeSet;
use std::net::TcpStream;
use std::path::PathBuf;
use std::time::{Duration, Instant};
use std::{fs, thread};
use tenure_core::base::ids::NodeId;
use tenure_tests::http::Http;
use tenure_tests::members::{Members, PATIENCE, wait_until};
use tenure_tests::process::is_alive;

/// How long a case may take. With syncs of a second an election takes 8 s, and a grant 2 s.
const CASE_TIMEOUT: Duration = Duration::from_secs(90);
/// A leader counts as kept after this many grants in a row.
const GRANTS_IN_A_ROW: usize = 4;
/// The election itself, a transfer to a faster disk, and one for a machine that pauses.
const LEADERS_MAX: usize = 3;

#[derive(Clone, Copy, Debug)]
enum Fault {
    /// The leader pauses until another one is elected. Its disk is the last to be slow.
    LeaderPauses,
    /// The leader stays down.
    LeaderDies,
    /// A follower stays down. The leader's disk is the first to be slow.
    FollowerDies,
}

/// The milliseconds of a slow sync, the number of slow disks, and the fault.
type Case = (u64, usize, Fault);

/// Three servers with fast disks, and their numbers: the leader first.
fn start() -> (Members, [usize; 3]) {
    let mut members = Members::new(3);
    crate::preload::compile("slow_disk.c", &library(&members));
    for member in 1..=3 {
        start_member(&mut members, member);
    }
    members.leader(PATIENCE);
    for member in 1..=3 {
        wait_for_stable_leader(&members, member, &format!("start/{member}"));
    }
    let leader = members.leader(PATIENCE);
    (members, [leader, leader % 3 + 1, (leader + 1) % 3 + 1])
}

fn library(members: &Members) -> PathBuf {
    members.path().join("slow_disk.so")
}

/// The reads of `member` hang while this file exists. It grows when one begins to.
fn hung_reads(members: &Members, member: usize) -> PathBuf {
    members.path().join(format!("{member}.reads"))
}

fn start_member(members: &mut Members, member: usize) {
    let mut command = members.command(member);
    command.env("LD_PRELOAD", library(members));
    command.env("SLOW_DISK", members.path().join(format!("{member}.ms")));
    command.env("HUNG_READS", hung_reads(members, member));
    members.start_with(member, &mut command);
}

fn set_sync_ms(members: &Members, member: usize, ms: u64) {
    let unfinished = members.path().join("new.ms");
    fs::write(&unfinished, ms.to_string()).expect("there is room");
    fs::rename(unfinished, members.path().join(format!("{member}.ms"))).expect("it exists");
}

/// The ballots under which the running servers have led.
fn ballots(members: &Members) -> BTreeSet<String> {
    let output = members.output();
    let lines = output.lines();
    let ballots = lines.filter_map(|line| line.split_once("this server leads"));
    ballots.map(|(_, ballot)| ballot.to_owned()).collect()
}

/// Claims locks at `member` until one leader has granted several in a row.
fn wait_for_stable_leader(members: &Members, member: usize, name: &str) {
    let (began, mut in_a_row) = (Instant::now(), 0);
    let mut http = Http::connect(members.http(member), PATIENCE).expect("it listens");
    for number in 0.. {
        let before = ballots(members);
        let answer = http.request("POST", &format!("/v1/locks/{name}/{number}"), &[], PATIENCE);
        let is_granted = answer.expect("the server answers").status == 200;
        let goes_on = is_granted && ballots(members) == before;
        in_a_row = if goes_on { in_a_row + 1 } else { 0 };
        if in_a_row == GRANTS_IN_A_ROW {
            return;
        }
        assert!(
            began.elapsed() < CASE_TIMEOUT,
            "{name}: {}",
            members.output()
        );
        thread::park_timeout(Duration::from_millis(20));
    }
}

fn run((ms, slow, fault): Case) {
    let (mut members, [leader, first, second]) = start();
    let (name, began) = (format!("{ms}ms-{slow}-{fault:?}"), Instant::now());
    let before = ballots(&members);
    let order = match fault {
        Fault::LeaderPauses | Fault::LeaderDies => [first, second, leader],
        Fault::FollowerDies => [leader, first, second],
    };
    for member in &order[..slow] {
        set_sync_ms(&members, *member, ms);
    }
    match fault {
        Fault::LeaderPauses => {
            members.signal(leader, Signal::STOP);
            members.leader_except(leader, CASE_TIMEOUT);
            members.signal(leader, Signal::CONT);
        }
        Fault::LeaderDies => members.kill(leader),
        Fault::FollowerDies => members.kill(second),
    }
    wait_for_stable_leader(&members, first, &name);
    let leaders = ballots(&members).difference(&before).count();
    println!("{name}: {leaders} new leaders, {:.1?}", began.elapsed());
    assert!(leaders <= LEADERS_MAX, "{name}: {}", members.output());
}

fn run_together(cases: [Case; 3]) {
    thread::scope(|scope| {
        for case in cases {
            scope.spawn(move || run(case));
        }
    });
}

#[test]
fn slow_disks_elect_a_leader_and_keep_it() {
    use Fault::{FollowerDies, LeaderDies, LeaderPauses};
    if std::env::var("TENURE_SLOW_DISKS").as_deref() != Ok("all") {
        let cases = [
            (300, 1, LeaderDies),
            (300, 1, FollowerDies),
            (1_000, 3, LeaderPauses),
        ];
        return run_together(cases);
    }
    for (fault, running) in [(LeaderPauses, 3), (LeaderDies, 2), (FollowerDies, 2)] {
        for slow in 1..=running {
            run_together([50, 300, 1_000].map(|ms| (ms, slow, fault)));
        }
    }
}

/// The election takes eight syncs, which is longer than all attempts of the command.
#[test]
fn a_leader_transfer_waits_for_a_slow_election() {
    let (mut members, [leader, ..]) = start();
    (1..=3).for_each(|member| set_sync_ms(&members, member, 700));
    wait_for_stable_leader(&members, leader, "slow");
    let to = members.leader(CASE_TIMEOUT) % 3 + 1;
    let output = members.run_member_command(&["transfer", &to.to_string()], &[]);
    assert_eq!(output, format!("Server {to} leads.\n"));
}

/// The disk was fast, so the sync that hangs is one of the node's own thread.
#[test]
fn a_leader_whose_disk_hangs_steps_aside_and_still_answers() {
    let (mut members, [leader, first, _]) = start();
    set_sync_ms(&members, leader, 3_600_000);
    wait_for_stable_leader(&members, first, "hung");
    let successor = NodeId::new(members.leader_except(leader, PATIENCE) as u64);
    wait_until("it names its successor", || {
        let state = members.state(leader, PATIENCE).expect("it answers");
        state.leader == Some(successor)
    });
    set_sync_ms(&members, leader, 0);
    members.kill(first);
    wait_for_stable_leader(&members, leader, "recovered");
}

#[test]
fn a_leader_whose_read_of_old_entries_hangs_steps_aside() {
    let (mut members, [one, other, behind]) = start();
    members.kill(behind);
    // After a restart only the last 256 entries or fewer are in memory.
    for number in 0..300 / GRANTS_IN_A_ROW {
        wait_for_stable_leader(&members, one, &format!("missed/{number}"));
    }
    for member in [one, other] {
        members.kill(member);
        start_member(&mut members, member);
        wait_until("it listens", || members.state(member, PATIENCE).is_some());
        wait_for_stable_leader(&members, member, &format!("again/{member}"));
    }
    let leader = members.leader(PATIENCE);
    let missed = members.state(leader, PATIENCE).expect("it answers").applied;
    // The other one hangs too at first, so that the follower cannot do without the leader.
    let files = [leader, one + other - leader].map(|member| hung_reads(&members, member));
    for file in &files {
        fs::write(file, "").expect("there is room");
    }
    start_member(&mut members, behind);
    wait_until("the leader reads", || {
        fs::metadata(&files[0]).expect("it exists").len() > 0
    });
    fs::remove_file(&files[1]).expect("it exists");
    members.leader_except(leader, PATIENCE);
    wait_until("the follower catches up", || {
        let state = members.state(behind, PATIENCE);
        state.is_some_and(|state| state.applied >= missed)
    });
}

#[test]
fn a_server_that_is_stopped_during_a_hung_sync_closes_its_ports_and_says_why_it_stays() {
    let (mut members, [leader, follower, _]) = start();
    set_sync_ms(&members, follower, 600_000);
    wait_for_stable_leader(&members, leader, "hung");
    members.signal(follower, Signal::TERM);
    let ports = [
        members.http(follower),
        members.client(follower),
        members.peer(follower),
    ];
    wait_until("its ports are closed", || {
        ports.iter().all(|port| TcpStream::connect(port).is_err())
    });
    let process = members.process(follower);
    // A sync that no other thread waits for does not keep this process.
    wait_until("it exits, or tells why not", || {
        !is_alive(process.id()) || process.output().contains("exits when its disk")
    });
    set_sync_ms(&members, follower, 0);
    assert_eq!(members.wait_for_exit(follower).0, Some(0));
}
