//! The process that the shell started. It represents the command: its signals go to the supervisor,
//! and it exits with the command's status when the keeper has released the lock.

use super::ipc_channel::{Channel, send_descriptor};
use super::ipc_messages::{FromWrapper, RunOutcome, SupervisorSetup, ToWrapper};
use super::process_tree::{KEEPER_NAME, Process};
use super::signal_forwarding::{self, DELIVERY_WINDOW};
use super::spawn_and_reap::{ChildEvent, ChildReaper, reexec_command};
use super::supervisor::sleep_until;
use crate::args::RunArgs;
use crate::commands::command_line_parser::leading_options::normalized_args;
use crate::output::exit::{Code, Exit};
use crate::output::server_log;
use rustix::process::{Pid, Signal, WaitStatus, getpid};
use std::io;
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::os::unix::process::CommandExt as _;
use std::process::Stdio;
use std::time::Duration;
use tenure_core::base::time::HostTime;
use tenure_rt::signal::Signals;
use tenure_rt::{clock, select};

/// The argument with which this binary starts itself to end by SIGINT: see [`exit_by_sigint`].
pub(super) const INTERRUPT_ARG: &str = "__interrupt";

/// A stop signal within this time after the command ended is ignored, since it may be the one that
/// ended the command. After a later one the wrapper does not wait for the keeper any more.
const RELEASE_GRACE: Duration = Duration::from_secs(1);

/// The state that lasts from one run of the command to the next, so that no signal is lost.
pub(super) struct Wrapper<'a> {
    args: &'a RunArgs,
    leave_running: bool,
    children: ChildReaper,
    signals: Signals,
    /// The first stop signal that this process received.
    stop_signal: Option<i32>,
    /// Whether it received SIGTSTP, and no SIGCONT since.
    should_suspend: bool,
}

/// The result of one run of the command.
pub(super) struct RunResult {
    /// `None` if the supervisor ended without a report.
    outcome: Option<RunOutcome>,
    /// The exit status of the keeper. `None` if the wrapper did not wait for it.
    keeper_code: Option<u8>,
    stop_signal: Option<i32>,
}

impl RunResult {
    /// The exit status of a wrapper that ends after this run.
    pub(super) fn exit_code(&self) -> Result<u8, Exit> {
        use RunOutcome::{ExecFailed, Exited, Interrupted, NotStarted, Postponed};
        let got_sigint = self.stop_signal == Some(Signal::INT.as_raw());
        match (self.outcome, self.keeper_code.filter(|code| *code != 0)) {
            (None | Some(NotStarted | Postponed), _) if got_sigint => Ok(exit_by_sigint()),
            (_, Some(code)) | (Some(ExecFailed(code) | Exited(code)), None) => Ok(code),
            (Some(NotStarted | Postponed), None) => Ok(Code::NotAcquired as u8),
            // A signal to the whole group has ended a supervisor that was just starting.
            (None, None) if self.stop_signal.is_some() => Ok(Code::NotAcquired as u8),
            (Some(Interrupted), None) => Ok(exit_by_sigint()),
            (None, None) => Err(Exit::system(
                "the process that supervises the command was killed, and the command with it",
            )),
        }
    }

    /// Whether another run may succeed: the system can run the command, and the keeper had no other
    /// problem than a lost lock.
    pub(super) fn can_repeat(&self) -> bool {
        let is_passing = |code| code == 0 || code == Code::Lost as u8;
        self.keeper_code.is_none_or(is_passing)
            && !matches!(self.outcome, Some(RunOutcome::ExecFailed(_)))
    }

    /// The first stop signal that the wrapper received.
    pub(super) const fn stop_signal(&self) -> Option<i32> {
        self.stop_signal
    }
}

impl<'a> Wrapper<'a> {
    pub(super) fn new(args: &'a RunArgs, leave_running: bool) -> io::Result<Self> {
        server_log::set_quiet(args.quiet);
        Ok(Self {
            args,
            leave_running,
            signals: signal_forwarding::listen_for_forwarded()?,
            children: ChildReaper::watch()?,
            stop_signal: None,
            should_suspend: false,
        })
    }

    /// Waits for the lock, runs the command, and waits until the lock is released.
    pub(super) async fn run(&mut self) -> io::Result<RunResult> {
        let (began, mut waited) = (clock::now(), Duration::ZERO);
        loop {
            let mut result = self.run_keeper(waited).await?;
            if (result.outcome, result.keeper_code) != (Some(RunOutcome::Postponed), Some(0)) {
                return Ok(result);
            }
            self.suspend().await;
            result.stop_signal = self.stop_signal;
            if result.stop_signal.is_some() {
                return Ok(result);
            }
            waited = clock::now().since(began);
        }
    }

    /// Carries out a SIGTSTP, and takes the signals that arrive until this process continues.
    async fn suspend(&mut self) {
        loop {
            let until = clock::now().plus(DELIVERY_WINDOW);
            loop {
                select! { biased;
                    signal = self.signals.recv() => self.on_signal(signal),
                    () = sleep_until(until) => break,
                }
            }
            if !std::mem::take(&mut self.should_suspend) || self.stop_signal.is_some() {
                return;
            }
            signal_forwarding::send(getpid(), Signal::STOP);
        }
    }

    /// Starts a keeper, and reports signals to its supervisor until both are done. `waited` is the
    /// part of `--wait` that has passed.
    async fn run_keeper(&mut self, waited: Duration) -> io::Result<RunResult> {
        let (keeper, mut supervisor) = self.spawn_keeper(waited)?;
        let (mut outcome, mut keeper_code, mut finished_at) = (None, None, None);
        let (mut flush, mut flush_at) = (0, HostTime::MAX);
        while finished_at.is_none() || keeper_code.is_none() {
            select! { biased;
                signal = self.signals.recv() => {
                    self.on_signal(signal);
                    supervisor.send(&FromWrapper::Signal(signal));
                    let is_late = |at| clock::now().since(at) > RELEASE_GRACE;
                    if signal_forwarding::is_stop_signal(signal) && finished_at.is_some_and(is_late) {
                        break;
                    }
                }
                message = supervisor.recv(), if finished_at.is_none() => match message {
                    Some(ToWrapper::Flush(number)) => {
                        (flush, flush_at) = (number, clock::now().plus(DELIVERY_WINDOW));
                    }
                    Some(ToWrapper::Finished(reported)) => {
                        (outcome, finished_at) = (Some(reported), Some(clock::now()));
                    }
                    None => finished_at = Some(clock::now()),
                },
                Some((pid, event)) = self.children.next_event() => match event {
                    // A suspended keeper would let the lock expire while the command runs on.
                    ChildEvent::Stopped(_) if pid == keeper => {
                        signal_forwarding::send(keeper, Signal::CONT);
                    }
                    ChildEvent::Ended(status) if pid == keeper => {
                        keeper_code = Some(exit_code_of_keeper(status));
                    }
                    _ => {}
                },
                () = sleep_until(flush_at) => {
                    flush_at = HostTime::MAX;
                    supervisor.send(&FromWrapper::Flushed(flush));
                }
            }
        }
        Ok(RunResult {
            outcome,
            keeper_code,
            stop_signal: self.stop_signal,
        })
    }

    /// Returns the keeper, and the channel to the supervisor that it starts.
    fn spawn_keeper(&self, waited: Duration) -> io::Result<(Pid, Channel<FromWrapper, ToWrapper>)> {
        let (socket, other_end) = UnixStream::pair()?;
        send_descriptor(&socket, io::stdin())?;
        send_descriptor(&socket, io::stdout())?;
        let mut channel = Channel::new(socket)?;
        channel.send(&FromWrapper::Setup(SupervisorSetup {
            wrapper: Process::current()?,
            stop_timeout: self.args.stop_timeout,
            leave_running: self.leave_running,
        }));
        let mut args = normalized_args().into_iter();
        let keeper = reexec_command(KEEPER_NAME)
            .args(args.next()) // `lock` or `work`
            .arg("--attached")
            .arg(format!("--waited-ms={}", waited.as_millis()))
            .args(args)
            .stdin(OwnedFd::from(other_end))
            .stdout(Stdio::null())
            .spawn()?;
        Ok((Pid::from_child(&keeper), channel))
    }

    fn on_signal(&mut self, signal: i32) {
        if signal_forwarding::is_stop_signal(signal) {
            self.stop_signal.get_or_insert(signal);
        } else if signal == Signal::TSTP.as_raw() {
            self.should_suspend = true;
        } else if signal == Signal::CONT.as_raw() {
            self.should_suspend = false;
        }
    }
}

fn exit_code_of_keeper(status: WaitStatus) -> u8 {
    if status
        .terminating_signal()
        .is_some_and(signal_forwarding::is_stop_signal)
    {
        return Code::NotAcquired as u8; // it handles these signals before it asks for the lock
    }
    let code = status.exit_status().and_then(|code| code.try_into().ok());
    code.unwrap_or_else(|| {
        eprintln!("tenure: the process that renews the lock was killed");
        Code::Lost as u8
    })
}

/// Ends this process by SIGINT: at Ctrl-C a shell ends its script only if its child died of that
/// signal. This process can't remove its handler, but a new program has none, so it runs itself
/// again. Returns an exit code only if that fails.
pub(super) fn exit_by_sigint() -> u8 {
    let error = reexec_command("tenure").arg(INTERRUPT_ARG).exec();
    tracing::debug!(%error, "this process can't end by SIGINT");
    SIGINT_STATUS
}

/// Runs in the new program that [`exit_by_sigint`] starts.
pub(super) fn raise_sigint() -> u8 {
    signal_forwarding::send(getpid(), Signal::INT);
    SIGINT_STATUS // it ignores SIGINT
}

const SIGINT_STATUS: u8 = 130;
