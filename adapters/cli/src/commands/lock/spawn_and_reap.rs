//! Starts and reaps child processes.

use super::process_tree::is_signal_blocked;
use rustix::io::Errno;
use rustix::process::{Pid, Signal, WaitOptions, WaitStatus, getpid, set_child_subreaper, wait};
use std::io;
use std::os::unix::process::CommandExt as _;
use std::process::Command;
use std::time::Duration;
use tenure_rt::clock;
use tenure_rt::signal::Signals;

/// How often the children are checked if this process was started with SIGCHLD blocked. The standard
/// library has no call that unblocks a signal.
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// A command that runs this binary under another name, even if its file was replaced.
pub(super) fn reexec_command(name: &str) -> Command {
    let mut command = Command::new("/proc/self/exe");
    command.arg0(name);
    command
}

/// Sets the name that `ps` and `top` show, which is `exe` after [`reexec_command`]. It has at most 15
/// bytes. It must not contain `tenure`: `pkill tenure` would then signal the helpers too, so that no
/// signal is forwarded, and after SIGKILL no process is left to end the command's children.
pub(super) fn set_process_name(name: &str) {
    drop(std::fs::write("/proc/self/comm", name)); // unless `/proc` is read-only
}

/// Makes this process the parent of each descendant that loses its own.
pub(super) fn become_subreaper() -> io::Result<()> {
    Ok(set_child_subreaper(Some(getpid()))?)
}

/// What happened to a child.
#[derive(Clone, Copy, Debug)]
pub(super) enum ChildEvent {
    /// Contains the signal that stopped it.
    Stopped(i32),
    Continued,
    Ended(WaitStatus),
}

/// Reaps the children of this process.
pub(super) struct ChildReaper {
    sigchld: Signals,
    is_sigchld_blocked: bool,
}

impl ChildReaper {
    /// Call this before a child ends: a process that ignores SIGCHLD gets no exit status.
    pub(super) fn watch() -> io::Result<Self> {
        Ok(Self {
            sigchld: Signals::listen([Signal::CHILD.as_raw()])?,
            is_sigchld_blocked: is_signal_blocked(Signal::CHILD),
        })
    }

    /// Waits until something happens to a child. Returns `None` if there are no children.
    pub(super) async fn next_event(&mut self) -> Option<(Pid, ChildEvent)> {
        loop {
            match wait(WaitOptions::NOHANG | WaitOptions::UNTRACED | WaitOptions::CONTINUED) {
                Ok(Some((pid, status))) => {
                    let event = match status.stopping_signal() {
                        Some(signal) => ChildEvent::Stopped(signal),
                        None if status.continued() => ChildEvent::Continued,
                        None => ChildEvent::Ended(status),
                    };
                    return Some((pid, event));
                }
                Err(Errno::CHILD) => return None,
                Ok(None) | Err(_) if self.is_sigchld_blocked => clock::sleep(POLL_INTERVAL).await,
                Ok(None) | Err(_) => {
                    self.sigchld.recv().await;
                }
            }
        }
    }
}
