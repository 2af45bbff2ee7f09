//! How the keeper, the process that holds the lock, starts and controls the supervisor, the process that
//! runs the command. `commands/lock.rs` describes all four processes of `tenure lock`.

use super::ipc_channel::Channel;
use super::ipc_messages::{CommandResult, CommandStart, DeadlinePassed, FromKeeper, ToKeeper};
use super::lease_deadline::LeaseDeadline;
use super::process_tree::kill_descendants;
use super::spawn_and_reap::{ChildEvent, ChildReaper, reexec_command};
use super::supervisor::SUPERVISE_ARG;
use crate::system::{Process, send_signal, track_descendants};
use rustix::process::{Pid, Signal, WaitStatus};
use rustix::stdio::dup2_stdin;
use std::ffi::OsString;
use std::fs::File;
use std::io;
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::time::Duration;
use tenure_rt::signal::Signals;
use tenure_rt::sync::oneshot;
use tenure_rt::{clock, select, spawn};

/// How long the keeper waits for the supervisor to exit. The wait needs a limit, because the supervisor
/// keeps running as long as the command does, and a command may be impossible to kill.
const EXIT_TIMEOUT: Duration = Duration::from_secs(1);

/// The supervisor, as a child of the keeper.
pub(super) struct SupervisorHandle {
    pid: Pid,
    channel: Channel<FromKeeper, ToKeeper>,
    exited: oneshot::Receiver<WaitStatus>,
    /// The signals that the keeper receives. It does not act on them, but reports them to the supervisor.
    signals: Signals,
}

impl SupervisorHandle {
    /// Starts the supervisor, and hands it the standard input of this process: the socket to the
    /// wrapper.
    pub(super) fn spawn(command: &[OsString], signals: Signals) -> io::Result<Self> {
        track_descendants()?;
        let children = ChildReaper::watch()?;
        let (socket, other_end) = UnixStream::pair()?;
        let child = reexec_command("tenure-supervisor")
            .arg(SUPERVISE_ARG)
            .args(command)
            .stdout(OwnedFd::from(other_end))
            .spawn()?;
        dup2_stdin(File::open("/dev/null")?)?;
        let pid = Pid::from_child(&child);
        let (exit_sender, exited) = oneshot::channel();
        drop(spawn(reap_children(children, pid, exit_sender)));
        Ok(Self {
            pid,
            channel: Channel::new(socket)?,
            exited,
            signals,
        })
    }

    /// Lets the command start.
    pub(super) fn start_command(&mut self, start: CommandStart, deadline: LeaseDeadline) {
        self.channel
            .send(&FromKeeper::Start(start, deadline.into()));
    }

    /// Tells the supervisor when it must end the command.
    pub(super) fn set_deadline(&mut self, deadline: LeaseDeadline) {
        self.channel
            .send_or_drop(&FromKeeper::Deadline(deadline.into()));
    }

    /// Kills all processes of the command, even if the supervisor hangs. Returns those that are
    /// still alive.
    pub(super) async fn kill_command(&mut self) -> Vec<Process> {
        self.channel.close();
        kill_descendants(Some(self.pid)).await
    }

    /// Waits until the command has finished, so that the lock is not needed any more. Meanwhile it prints
    /// the supervisor's notices and reports the keeper's signals.
    pub(super) async fn wait_until_finished(&mut self) -> Result<CommandResult, DeadlinePassed> {
        loop {
            select! { biased;
                message = self.channel.recv() => match message {
                    Some(ToKeeper::Spawned(process)) => process.track(),
                    Some(ToKeeper::Notice(text)) => eprintln!("tenure: {text}"),
                    Some(ToKeeper::Finished(result)) => return result,
                    None => break,
                },
                signal = self.signals.recv() => self.channel.send_or_drop(&FromKeeper::Signal(signal)),
            }
        }
        self.kill_command().await; // the supervisor was killed
        Ok(CommandResult::Failed(None))
    }

    /// Ends the supervisor and reaps it, because process 1 of a container might not reap an orphan. Fails
    /// if the supervisor exited with an error, which the supervisor has already printed.
    pub(super) async fn close(self) -> io::Result<()> {
        self.channel.close();
        match clock::timeout(EXIT_TIMEOUT, self.exited).await {
            Some(Ok(status)) if status.exit_status().is_some_and(|code| code != 0) => {
                Err(io::Error::other("the command can't be supervised"))
            }
            _ => Ok(()),
        }
    }
}

/// Reaps all children, and sends the supervisor's exit status to `exit_sender`. The supervisor is suspended
/// whenever the shell's job is, so this also resumes it with SIGCONT.
async fn reap_children(
    mut children: ChildReaper,
    supervisor: Pid,
    exit_sender: oneshot::Sender<WaitStatus>,
) {
    let mut exit_sender = Some(exit_sender);
    while let Some((pid, event)) = children.next_event().await {
        match event {
            ChildEvent::Stopped(_) if pid == supervisor => {
                send_signal(pid, Signal::CONT);
            }
            ChildEvent::Ended(status) if pid == supervisor => {
                // Sending fails only if the keeper is exiting and no longer waits for the status.
                exit_sender.take().map(|sender| sender.send(status));
            }
            _ => {}
        }
    }
}
