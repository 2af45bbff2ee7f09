//! Starts and reaps child processes.

use crate::system;
use rustix::io::Errno;
use rustix::process::{Pid, Signal, WaitId, WaitIdOptions, WaitOptions, WaitStatus, wait, waitid};
use std::collections::VecDeque;
use std::convert::Infallible;
use std::future::pending;
use std::io;
use std::os::unix::process::CommandExt as _;
use std::process::Command;
use std::time::Duration;
use tenure_rt::clock;
use tenure_rt::signal::Signals;

/// How often the children are checked if SIGCHLD is not sufficient.
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// A command that runs this binary under another name.
pub(super) fn reexec_command(name: &str) -> Command {
    let mut command = Command::new(system::this_program());
    command.arg0(name);
    command
}

/// Whether a child has ended, and is not reaped yet.
pub(super) fn has_unreaped_child() -> bool {
    let options = WaitIdOptions::EXITED | WaitIdOptions::NOHANG | WaitIdOptions::NOWAIT;
    matches!(waitid(WaitId::All, options), Ok(Some(_)))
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
    must_poll: bool,
    /// The events of [`Self::keep_reaping`].
    saved: VecDeque<(Pid, ChildEvent)>,
}

impl ChildReaper {
    /// Call this before a child ends: a process that ignores SIGCHLD gets no exit status.
    pub(super) fn watch() -> io::Result<Self> {
        Ok(Self {
            sigchld: Signals::listen([Signal::CHILD.as_raw()])?,
            must_poll: !system::is_sigchld_sufficient(),
            saved: VecDeque::new(),
        })
    }

    /// Reaps until the future is dropped, and saves the events for [`Self::next_event`].
    pub(super) async fn keep_reaping(&mut self) -> Infallible {
        while let Some(event) = self.wait_for_event().await {
            self.saved.push_back(event);
        }
        pending().await
    }

    /// Waits until something happens to a child. Returns `None` if there are no children, and no
    /// tracked descendants.
    pub(super) async fn next_event(&mut self) -> Option<(Pid, ChildEvent)> {
        match self.saved.pop_front() {
            None => self.wait_for_event().await,
            saved => saved,
        }
    }

    async fn wait_for_event(&mut self) -> Option<(Pid, ChildEvent)> {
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
                Err(Errno::CHILD) if !system::has_orphans() => return None,
                Ok(None) | Err(_) if self.must_poll => {
                    clock::timeout(POLL_INTERVAL, self.sigchld.recv()).await;
                }
                Ok(None) | Err(_) => {
                    self.sigchld.recv().await;
                }
            }
        }
    }
}
