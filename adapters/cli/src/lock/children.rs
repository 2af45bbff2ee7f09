//! The children of the wrapper: the command, its descendants that lost their parent, and the helper
//! processes.

use rustix::io::Errno;
use rustix::process::{Pid, Signal, WaitOptions, WaitStatus, getpid, set_child_subreaper, wait};
use std::collections::VecDeque;
use std::io;
use std::process::{ChildStdin, ChildStdout, Command};
use std::sync::mpsc;
use tenure_rt::signal::Signals;

/// Waits for the children of this process.
pub(super) struct Children {
    signals: Signals,
    /// Children that ended and were reaped before anything waited for them.
    reaped: VecDeque<(Pid, WaitStatus)>,
}

impl Children {
    /// Makes this process adopt and reap all descendants that lose their parent.
    pub(super) fn attend() -> io::Result<Self> {
        // A process that ignores SIGCHLD is not notified when its children end.
        let signals = Signals::listen([Signal::CHILD.as_raw()])?;
        set_child_subreaper(Some(getpid()))?;
        Ok(Self {
            signals,
            reaped: VecDeque::new(),
        })
    }

    /// The next child that ended or stopped. `None` if there are no more.
    pub(super) async fn next(&mut self) -> Option<(Pid, WaitStatus)> {
        if let Some(child) = self.reaped.pop_front() {
            return Some(child);
        }
        loop {
            match wait(WaitOptions::NOHANG | WaitOptions::UNTRACED) {
                Ok(Some(child)) => return Some(child),
                Err(Errno::CHILD) => return None,
                Ok(None) | Err(_) => {
                    self.signals.heard().await;
                }
            }
        }
    }

    /// Whether a process that the command started still runs. Call this on the main thread when the
    /// command has ended.
    ///
    /// The kernel gives a process that lost its parent to the main thread, while the helpers are
    /// children of other threads. So one system call is enough, where a search through all processes
    /// of the machine would take milliseconds. A helper that is about to end belongs to the main
    /// thread too, since its own thread has ended, and its status is still needed.
    pub(super) fn any_is_left(&mut self) -> bool {
        /// `__WNOTHREAD`: leaves out the children of other threads.
        const OF_THIS_THREAD: WaitOptions = WaitOptions::from_bits_retain(0x2000_0000);
        loop {
            match wait(WaitOptions::NOHANG | OF_THIS_THREAD) {
                Ok(Some(child)) => self.reaped.push_back(child),
                Err(Errno::INTR) => {}
                Err(Errno::CHILD) => return false,
                Ok(None) | Err(_) => return true,
            }
        }
    }
}

/// Starts a helper process on a separate thread, which then reads the output of the process. So
/// [`Children::any_is_left`] does not count it.
pub(super) fn start_helper(
    name: &str,
    mut command: Command,
    read: impl FnOnce(ChildStdout) -> io::Result<()> + Send + 'static,
) -> io::Result<(Pid, Option<ChildStdin>)> {
    let (tell, started) = mpsc::sync_channel(1);
    let thread = std::thread::Builder::new().name(name.to_owned());
    thread.spawn(move || {
        let mut child = match command.spawn() {
            Ok(child) => child,
            Err(error) => return drop(tell.send(Err(error))),
        };
        let stdout = child.stdout.take();
        let started = (Pid::from_child(&child), child.stdin.take());
        drop(tell.send(Ok(started))); // unless this process ends
        if let Some(Err(error)) = stdout.map(read) {
            tracing::debug!(%error, "the output of a helper process can't be read");
        }
    })?;
    started.recv().map_err(io::Error::other)?
}

#[cfg(test)]
mod tests {
    use super::{Children, Pid, start_helper};
    use std::io::{self, Read as _};
    use std::process::{Command, Stdio};
    use tenure_rt::block_on;

    #[test]
    fn a_helper_is_not_left_by_the_command() {
        block_on(async {
            let mut children = Children::attend().expect("signals can be handled");
            let (tell, told) = std::sync::mpsc::channel();
            let mut helper = Command::new("cat");
            helper.stdin(Stdio::piped()).stdout(Stdio::piped());
            let (_, stdin) = start_helper("helper", helper, move |mut stdout| {
                stdout.read_to_end(&mut Vec::new())?;
                tell.send(()).map_err(io::Error::other)
            })
            .expect("there is cat");
            assert!(!children.any_is_left());
            let mut other = Command::new("cat");
            let mut other = other.stdin(Stdio::piped()).spawn().expect("there is cat");
            assert!(children.any_is_left());
            other.wait().expect("it is a child");
            assert!(!children.any_is_left());
            drop(stdin);
            told.recv().expect("it has ended");
        })
        .expect("a runtime starts");
    }

    /// The keeper may end at the same time as the command, and its status says that the lock was
    /// lost.
    #[test]
    fn the_status_of_a_child_is_known_after_the_search_for_others() {
        block_on(async {
            let mut children = Children::attend().expect("signals can be handled");
            let mut shell = Command::new("sh");
            let child = shell.args(["-c", "exit 74"]).spawn();
            let child = Pid::from_child(&child.expect("there is a shell"));
            while children.any_is_left() {}
            let (pid, status) = children.next().await.expect("it has ended");
            assert_eq!((pid, status.exit_status()), (child, Some(74)));
        })
        .expect("a runtime starts");
    }
}
