//! Starts and reaps child processes.

use rustix::io::Errno;
use rustix::process::{Pid, Signal, WaitOptions, WaitStatus, getpid, set_child_subreaper, wait};
use std::io;
use std::os::unix::process::CommandExt as _;
use std::process::Command;
use tenure_rt::signal::Signals;

/// A command that runs this binary under another name, even if its file was replaced.
pub(super) fn this_program(name: &str) -> Command {
    let mut command = Command::new("/proc/self/exe");
    command.arg0(name);
    command
}

/// Makes this process the parent of each descendant that loses its own.
pub(super) fn adopt_orphans() -> io::Result<()> {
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
pub(super) struct Children(Signals);

impl Children {
    /// Call this before a child ends: a process that ignores SIGCHLD gets no exit status.
    pub(super) fn watch() -> io::Result<Self> {
        Signals::listen([Signal::CHILD.as_raw()]).map(Self)
    }

    /// Waits until something happens to a child. Returns `None` if there are no children.
    pub(super) async fn next(&mut self) -> Option<(Pid, ChildEvent)> {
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
                Ok(None) | Err(_) => {
                    self.0.recv().await;
                }
            }
        }
    }
}
