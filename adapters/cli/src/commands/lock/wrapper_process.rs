//! The process that the shell started. It represents the command: its signals go to the supervisor,
//! and it exits with the command's status when the keeper has released the lock.

use super::ipc_channel::{Channel, send_descriptor, send_memory_file};
use super::ipc_messages::{FromWrapper, RunMode, RunOutcome, SupervisorSetup, ToWrapper};
use super::process_tree::KEEPER_NAME;
use super::signal_forwarding::{self, DELIVERY_WINDOW};
use super::spawn_and_reap::{ChildEvent, ChildReaper, reexec_command};
use super::supervisor::{signal_exit_status, sleep_until};
use crate::args::{RunArgs, StopSignal, piped_secrets};
use crate::commands::command_line_parser::leading_options::normalized_args;
use crate::connect::notes;
use crate::output::exit::{Code, Exit};
use crate::output::server_log;
use crate::system::{Process, send_signal};
use rustix::process::{Pid, Signal, WaitStatus, getpid};
use std::ffi::OsStr;
use std::io;
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::os::unix::process::CommandExt as _;
use std::process::Stdio;
use std::time::Duration;
use tenure_core::base::time::HostTime;
use tenure_rt::signal::Signals;
use tenure_rt::{clock, select};

/// The argument with which this binary starts itself to end by a signal: see [`exit_by_signal`].
pub(super) const RAISE_ARG: &str = "__raise";

/// The argument after `lock`, `work` or `acquire` with which this binary starts itself to renew a lock.
pub(super) const KEEPER_ARG: &str = "--attached";

/// A stop signal within this time after the command ended is ignored, since it may be the one that
/// ended the command. After a later one the wrapper does not wait for the keeper any more.
const RELEASE_GRACE: Duration = Duration::from_secs(1);

/// The shortest wait that lets the runtime look for signals.
const SIGNAL_POLL: Duration = Duration::from_millis(1);

/// The state that lasts from one run of the command to the next, so that no signal is lost.
pub(super) struct Wrapper<'a> {
    args: &'a RunArgs,
    mode: RunMode,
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
        use RunOutcome::{ExecFailed, Exited, NotStarted, OutputClosed, Postponed, Signaled};
        let is_clean = |signal: &i32| {
            [Signal::INT, Signal::TERM]
                .map(Signal::as_raw)
                .contains(signal)
        };
        let clean_stop = self.stop_signal.filter(is_clean);
        if let (None | Some(NotStarted | Postponed), Some(signal)) = (self.outcome, clean_stop) {
            return Ok(exit_by_signal(signal));
        }
        match (self.outcome, self.keeper_code.filter(|code| *code != 0)) {
            (_, Some(code)) | (Some(ExecFailed(code) | Exited(code)), None) => Ok(code),
            (Some(NotStarted | Postponed), None) => Ok(Code::NotAcquired as u8),
            (Some(OutputClosed), None) => Err(Exit::new(
                Code::BrokenPipe,
                "the worker stops, because its standard output or error has no reader: start it again",
            )),
            // A signal to the whole group has ended a supervisor that was just starting.
            (None, None) if self.stop_signal.is_some() => Ok(Code::NotAcquired as u8),
            (Some(Signaled(signal)), None)
                if signal == Signal::INT.as_raw() || clean_stop == Some(signal) =>
            {
                Ok(exit_by_signal(signal))
            }
            (Some(Signaled(signal)), None) => Ok(signal_exit_status(signal)),
            (None, None) => Err(Exit::system(
                "the process that supervises the command was killed, and the command with it",
            )),
        }
    }

    /// Whether this exit status is that of a run which `--newest` has skipped, and not the command's.
    pub(super) fn is_skipped(&self, code: u8) -> bool {
        code == Code::Skipped as u8 && self.keeper_code == Some(code)
    }

    /// Whether another run may succeed: the system can run the command, its output has a reader, and
    /// the keeper had no other problem than a lost lock.
    pub(super) fn can_repeat(&self) -> bool {
        let is_passing = |code| code == 0 || code == Code::Lost as u8;
        self.keeper_code.is_none_or(is_passing)
            && !matches!(
                self.outcome,
                Some(RunOutcome::ExecFailed(_) | RunOutcome::OutputClosed)
            )
    }

    /// Whether the command ran, and did not exit with 0.
    pub(super) const fn has_command_failed(&self) -> bool {
        matches!(
            self.outcome,
            Some(RunOutcome::Exited(1..) | RunOutcome::Signaled(_))
        )
    }

    /// The first stop signal that the wrapper received.
    pub(super) const fn stop_signal(&self) -> Option<i32> {
        self.stop_signal
    }
}

impl<'a> Wrapper<'a> {
    pub(super) fn new(args: &'a RunArgs, mode: RunMode) -> io::Result<Self> {
        server_log::set_quiet(args.quiet);
        Ok(Self {
            args,
            mode,
            signals: signal_forwarding::listen_for_forwarded()?,
            children: ChildReaper::watch()?,
            stop_signal: None,
            should_suspend: false,
        })
    }

    /// Waits for the lock, runs the command, and waits until the lock is released.
    pub(super) async fn run(&mut self) -> io::Result<RunResult> {
        let began = clock::now();
        let mut waited = Duration::ZERO;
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

    /// Waits between two runs. Returns early with a stop signal, if one arrives.
    pub(super) async fn pause(&mut self, time: Duration) -> Option<i32> {
        let until = clock::now().plus(time);
        while self.stop_signal.is_none() {
            select! { biased;
                signal = self.signals.recv() => self.on_signal(signal),
                () = sleep_until(until) => break,
            }
            if self.should_suspend {
                self.suspend().await;
            }
        }
        self.stop_signal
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
            send_signal(getpid(), Signal::STOP);
        }
    }

    /// Starts a keeper, and reports signals to its supervisor until both are done. `waited` is the
    /// part of `--wait` that has passed.
    async fn run_keeper(&mut self, waited: Duration) -> io::Result<RunResult> {
        let (keeper, mut supervisor) = self.spawn_keeper(waited)?;
        let mut outcome = None;
        let mut keeper_code = None;
        let mut finished_at = None;
        let mut flush = 0;
        let mut flush_at = HostTime::MAX;
        while finished_at.is_none() || keeper_code.is_none() {
            select! { biased;
                signal = self.signals.recv() => {
                    self.on_signal(signal);
                    supervisor.send(&FromWrapper::Signal(signal));
                    let is_late = |at| clock::now().since(at) > RELEASE_GRACE;
                    if self.is_stop_signal(signal) && finished_at.is_some_and(is_late) {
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
                        send_signal(keeper, Signal::CONT);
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
        // A signal to the group may have ended the children before the runtime has reported it here. The
        // runtime does so before it fires any timer.
        while self.stop_signal.is_none()
            && matches!(
                outcome,
                None | Some(RunOutcome::NotStarted | RunOutcome::Signaled(_))
            )
            && let Some(signal) = clock::timeout(SIGNAL_POLL, self.signals.recv()).await
        {
            self.on_signal(signal);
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
        send_secrets_and_notes(&socket)?;
        send_descriptor(&socket, io::stdin())?;
        send_descriptor(&socket, io::stdout())?;
        let mut channel = Channel::new(socket)?;
        channel.send(&FromWrapper::Setup(SupervisorSetup {
            wrapper: Process::current()?,
            stop_timeout: self.args.stop_timeout,
            stop_signals: self.args.stop_signals.clone(),
            mode: self.mode,
        }));
        let mut args = normalized_args().into_iter();
        let keeper = reexec_command(KEEPER_NAME)
            .args(args.next()) // `lock` or `work`
            .arg(KEEPER_ARG)
            .arg(format!("--waited-ms={}", waited.as_millis()))
            .args(args)
            .stdin(OwnedFd::from(other_end))
            .stdout(Stdio::null())
            .spawn()?;
        Ok((Pid::from_child(&keeper), channel))
    }

    fn is_stop_signal(&self, signal: i32) -> bool {
        StopSignal::is_among(signal, &self.args.stop_signals)
    }

    fn on_signal(&mut self, signal: i32) {
        if self.is_stop_signal(signal) {
            self.stop_signal.get_or_insert(signal);
        } else if signal == Signal::TSTP.as_raw() {
            self.should_suspend = true;
        } else if signal == Signal::CONT.as_raw() {
            self.should_suspend = false;
        }
    }
}

/// Sends what a keeper needs before it can parse its arguments.
pub(super) fn send_secrets_and_notes(socket: &UnixStream) -> io::Result<()> {
    send_memory_file(socket, &serde_json::to_vec(&piped_secrets::export())?)?;
    send_descriptor(socket, notes::export()?)
}

fn exit_code_of_keeper(status: WaitStatus) -> u8 {
    if status
        .terminating_signal()
        .is_some_and(|signal| StopSignal::from_number(signal).is_some())
    {
        return Code::NotAcquired as u8; // it handles these signals before it asks for the lock
    }
    let code = status.exit_status().and_then(|code| code.try_into().ok());
    code.unwrap_or_else(|| {
        eprintln!("tenure: the process that renews the lock was killed");
        Code::Lost as u8
    })
}

/// Ends this process by a signal. At Ctrl-C a shell ends its script only if its child died of SIGINT,
/// and systemd counts death by SIGTERM as a clean stop, but not the exit status 143. This process
/// can't remove its handler, but a new program has none, so it runs itself again. Returns an exit
/// status only if that fails.
pub(crate) fn exit_by_signal(signal: i32) -> u8 {
    let mut command = reexec_command("tenure");
    let error = command.arg(RAISE_ARG).arg(signal.to_string()).exec();
    tracing::debug!(%error, "this process can't end by a signal");
    signal_exit_status(signal)
}

/// Runs in the new program that [`exit_by_signal`] starts. Returns an exit status if the signal has no
/// effect, as in process 1.
pub(super) fn raise_signal(number: &OsStr) -> u8 {
    let number = number.to_str().and_then(|number| number.parse().ok());
    let Some(signal) = number.and_then(Signal::from_named_raw) else {
        return Code::Usage as u8;
    };
    send_signal(getpid(), signal);
    signal_exit_status(signal.as_raw())
}
