//! Ends the descendants of this process.

use super::spawn_and_reap::has_unreaped_child;
use crate::system::{Process, descendants};
use rustix::process::{Pid, Signal, geteuid};
use std::time::{Duration, Instant};
use tenure_rt::clock;

/// The name under which a keeper runs.
pub(super) const KEEPER_NAME: &str = "tenure-keeper";

/// How long a killed process may take to die. Only a process that hangs in the kernel takes longer.
const KILL_TIMEOUT: Duration = Duration::from_secs(1);
/// How long the keeper of a nested `tenure lock` may take to release its lock.
const NESTED_RELEASE_TIMEOUT: Duration = Duration::from_secs(3);
/// How often the processes are checked.
const POLL_INTERVAL: Duration = Duration::from_millis(1);

/// A descendant that runs as another user, so that this process may have no right to end it.
pub(super) fn descendant_of_other_user() -> Option<Process> {
    let own = Some(geteuid()).filter(|user| !user.is_root())?.as_raw();
    let mut all = descendants().into_iter();
    all.find(|process| process.effective_user().is_some_and(|user| user != own))
}

/// Kills all descendants but `spared`, and waits until they are dead. Returns those that are not.
/// The caller must reap its children meanwhile.
///
/// The keepers of nested locks go last. They start no command, and each releases its lock and exits
/// when its supervisor is dead.
pub(super) async fn kill_descendants(spared: Option<Pid>) -> Vec<Process> {
    let began = Instant::now();
    let mut timeout = KILL_TIMEOUT;
    let mut was_done = false;
    loop {
        let spares_keepers = began.elapsed() < NESTED_RELEASE_TIMEOUT;
        let mut alive = descendants();
        alive.retain(|process| spared.is_none_or(|pid| !process.has_pid(pid)));
        let mut is_done = true;
        for process in &alive {
            let mut signal = Signal::KILL;
            if spares_keepers && process.was_started_as(KEEPER_NAME) {
                (signal, timeout) = (Signal::CONT, NESTED_RELEASE_TIMEOUT + KILL_TIMEOUT);
            }
            is_done &= !process.signal(signal);
        }
        // A process may have ended while the list was read, after starting a child that is not in
        // the list. It then waits to be reaped, unless that is up to the spared process or to the
        // system. So two lists in a row must also have nothing to kill.
        is_done &= !has_unreaped_child();
        if is_done && was_done || began.elapsed() >= timeout {
            return alive;
        }
        was_done = is_done;
        clock::sleep(POLL_INTERVAL).await;
    }
}
