//! Faults of the servers, and the progress of the clients between them.

use crate::failover::{Probe, assert_quick};
use crate::workload::Load;
use rustix::process::Signal;
use std::time::{Duration, Instant};
use tenure_core::base::ids::Slot;
use tenure_tests::members::{Members, PATIENCE};

/// How many grants must follow a fault before the next one.
const PROGRESS: u64 = 60;
/// How long a server is stopped.
const STOP: Duration = Duration::from_secs(3);

pub(crate) fn log_step(load: &Load, step: &str) {
    let seconds = load.begin.elapsed().as_secs_f64();
    eprintln!("{seconds:5.1} s  {step}; {}", load.oracle.tally());
}

/// Kills and stops the leader and a follower in turn, and brings each back. Checks that without a
/// leader clients do not wait for seconds.
pub(crate) fn fail_in_turn(members: &mut Members, load: &Load) {
    let (mut killed, mut stopped) = (Vec::new(), Vec::new());
    for round in 0..2 {
        let leader = members.leader(PATIENCE);
        killed.push(kill(members, load, leader));
        let follower = follower(members, round);
        kill(members, load, follower);
        let leader = members.leader(PATIENCE);
        stopped.push(stop(members, load, leader));
        let follower = self::follower(members, round + 1);
        stop(members, load, follower);
    }
    assert_quick("killed, to the next grant", killed);
    assert_quick("stopped, to the next grant", stopped);
}

/// Kills all three servers at once, and starts them again.
pub(crate) fn restart_all(members: &mut Members, load: &Load) {
    log_step(load, "kill -9 of all");
    for member in 1..=3 {
        // All are killed before the first one is waited for.
        members.signal(member, Signal::KILL);
    }
    for member in 1..=3 {
        members.kill(member);
    }
    members.start_all();
    wait_for_progress(load, "after all were killed");
}

fn follower(members: &mut Members, which: usize) -> usize {
    let leader = members.leader(PATIENCE);
    1 + (leader + which % 2) % 3
}

/// Kills a member and starts it again. Returns how long it took until a lock was granted without
/// it.
fn kill(members: &mut Members, load: &Load, member: usize) -> Duration {
    log_step(load, &format!("kill -9 of {member}"));
    let mut probe = Probe::at(members, 1 + member % 3);
    members.kill(member);
    let grant = probe.next_grant(members);
    members.leader(PATIENCE);
    wait_for_progress(load, "while one is down");
    members.start(member);
    wait_for_catch_up(members, member);
    grant
}

/// Stops a member and continues it. Returns how long it took until a lock was granted without it.
fn stop(members: &mut Members, load: &Load, member: usize) -> Duration {
    log_step(load, &format!("SIGSTOP of {member}"));
    let mut probe = Probe::at(members, 1 + member % 3);
    let stopped = Instant::now();
    members.signal(member, Signal::STOP);
    let grant = probe.next_grant(members);
    members.leader_except(member, PATIENCE);
    wait_for_progress(load, "while one is stopped");
    // The duration of the fault.
    std::thread::sleep(STOP.saturating_sub(stopped.elapsed()));
    members.signal(member, Signal::CONT);
    wait_for_catch_up(members, member);
    grant
}

/// Waits until a server has applied the log up to the leader's position at this moment.
fn wait_for_catch_up(members: &mut Members, member: usize) {
    let leader = members.leader(PATIENCE);
    let state = members.state(leader, PATIENCE);
    let target = state.map_or(Slot::new(0), |state| state.applied);
    let until = Instant::now() + PATIENCE;
    loop {
        let state = members.state(member, Duration::from_secs(1));
        if state.is_some_and(|state| state.applied >= target) {
            return;
        }
        let output = members.output();
        assert!(
            Instant::now() < until,
            "{member} is at {state:?} and not at {target}:\n{output}"
        );
        std::thread::park_timeout(Duration::from_millis(5));
    }
}

pub(crate) fn wait_for_progress(load: &Load, when: &str) {
    let target = load.oracle.counted("granted") + PROGRESS;
    let until = Instant::now() + PATIENCE;
    while load.oracle.counted("granted") < target {
        assert!(Instant::now() < until, "no progress {when}");
        std::thread::park_timeout(Duration::from_millis(5));
    }
}
