//! The parent of the command. It starts the command when the keeper has the lock, forwards the
//! wrapper's signals, ends the command at the [deadline](super::lease_deadline) of the lock, and
//! reports to both when no process of the command is left.
//!
//! It stays in the wrapper's process group and session. So it receives the signals that are sent to
//! the group, and the kernel's rules for job control apply to the command as under a shell.
//!
//! Its standard input is a socket to the wrapper, and its standard output one to the keeper. When
//! either is closed, it kills the command and all descendants.

use super::closed_output::is_output_closed;
use super::command_process::CommandProcess;
use super::ipc_channel::{Channel, receive_descriptor};
use super::ipc_messages::{
    CommandResult, CommandStart, DeadlinePassed, FromKeeper, FromWrapper, RunMode, RunOutcome,
    ToKeeper, ToWrapper,
};
use super::job_control::{ShellJob, has_terminal};
use super::lease_deadline::{ExpiryStep, ExpiryTimer};
use super::process_tree::kill_descendants;
use super::signal_forwarding::{self, DELIVERY_WINDOW, SignalMatcher, WrapperSignal};
use super::spawn_and_reap::{ChildEvent, ChildReaper};
use crate::args::StopSignal;
use crate::output::exit::Exit;
use crate::output::text::join_with;
use crate::system::{
    Process, descendants, send_signal, set_process_name, signal_from_number, track_descendants,
};
use rustix::process::{Signal, WaitStatus, kill_process_group};
use rustix::stdio::dup2_stdout;
use std::ffi::OsString;
use std::io;
use std::os::fd::AsFd as _;
use std::os::unix::net::UnixStream;
use std::time::Duration;
use tenure_core::base::time::HostTime;
use tenure_rt::signal::Signals;
use tenure_rt::{block_on, clock, select};

/// The argument with which this binary starts itself as the supervisor.
pub(super) const SUPERVISE_ARG: &str = "__supervise";

/// How long processes that the command left running may take to end by themselves, and again after
/// SIGTERM.
const LEFTOVER_GRACE: Duration = Duration::from_secs(1);

/// How often an idle worker checks that its output has a reader.
const OUTPUT_CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// Runs as the supervisor of `command`.
pub(super) fn run(command: &[OsString]) -> Result<(), Exit> {
    set_process_name("lock-supervisor");
    Ok(block_on(async {
        if let Some(supervisor) = Supervisor::new(command).await? {
            supervisor.run().await;
        }
        io::Result::Ok(())
    })??)
}

struct Supervisor {
    wrapper: Channel<ToWrapper, FromWrapper>,
    keeper: Channel<ToKeeper, FromKeeper>,
    command: CommandProcess,
    /// The command's entry in the table of processes.
    process: Option<Process>,
    children: ChildReaper,
    signals: Signals,
    matcher: SignalMatcher,
    job: ShellJob,
    stop_timeout: Option<Duration>,
    stop_signals: Vec<StopSignal>,
    mode: RunMode,
    /// Whether the command's own process group has had SIGTERM.
    is_own_group_terminated: bool,
    /// Whether a stop signal has arrived, or the lock ends soon.
    is_stopping: bool,
    /// Which of the command's processes have had SIGTERM.
    terminated: TerminationScope,
    /// Whether the wrapper or the keeper is gone.
    is_abandoned: bool,
    /// When the command's processes are killed.
    kill_at: HostTime,
    expiry: ExpiryTimer,
}

#[derive(Clone, Copy, Eq, Ord, PartialEq, PartialOrd)]
enum TerminationScope {
    None,
    ProcessGroup,
    All,
}

/// What the supervisor reacts to, depending on how far the command has come.
enum SupervisorEvent {
    Granted(CommandStart),
    Command(ChildEvent),
    NoProcessLeft,
    /// A signal has arrived here or at the wrapper.
    SignalArrived(i32),
    /// It is known whether a signal of the wrapper was sent to the whole group.
    SignalMatched(WrapperSignal),
    /// The command's processes were killed. Contains those that are still alive.
    Killed(Vec<Process>),
    Timeout,
}

impl Supervisor {
    /// Returns `None` if the wrapper has ended.
    async fn new(command: &[OsString]) -> io::Result<Option<Self>> {
        let wrapper = UnixStream::from(io::stdin().as_fd().try_clone_to_owned()?);
        let keeper = UnixStream::from(io::stdout().as_fd().try_clone_to_owned()?);
        let stdin = receive_descriptor(&wrapper)?;
        let stdout = receive_descriptor(&wrapper)?;
        let (Some(stdin), Some(stdout)) = (stdin, stdout) else {
            return Ok(None);
        };
        dup2_stdout(stdout)?;
        track_descendants()?;
        let children = ChildReaper::watch()?;
        let mut wrapper = Channel::new(wrapper)?;
        let Some(FromWrapper::Setup(setup)) = wrapper.recv().await else {
            return Ok(None);
        };
        let has_own_group = setup.mode == RunMode::Work && !has_terminal();
        let survived = StopSignal::numbers_except(&setup.stop_signals);
        // In this order, every signal to the group that arrives here reaches the command too.
        let command = CommandProcess::spawn(command, stdin, has_own_group, &survived)?;
        let signals = signal_forwarding::listen_for_forwarded()?;
        let mut keeper = Channel::new(keeper)?;
        let process = Process::find_child(command.pid());
        if let Some(process) = &process {
            keeper.send(&ToKeeper::Spawned(process.clone()));
        }
        Ok(Some(Self {
            wrapper,
            keeper,
            process,
            command,
            children,
            signals,
            matcher: SignalMatcher::default(),
            job: ShellJob::new(setup.wrapper),
            stop_timeout: setup.stop_timeout,
            stop_signals: setup.stop_signals,
            mode: setup.mode,
            is_own_group_terminated: false,
            is_stopping: false,
            terminated: TerminationScope::None,
            is_abandoned: false,
            kill_at: HostTime::MAX,
            expiry: ExpiryTimer::default(),
        }))
    }

    async fn run(mut self) {
        let (outcome, result) = match self.wait_for_lock().await {
            Ok(start) => {
                let ended = self.run_command(&start).await;
                if let Some(directory) = start.temporary_directory.filter(|_| self.is_abandoned) {
                    drop(std::fs::remove_dir_all(directory));
                }
                ended
            }
            Err(RunOutcome::Postponed) => (RunOutcome::Postponed, CommandResult::Postponed),
            Err(outcome) => (outcome, CommandResult::NotStarted),
        };
        let is_late = match outcome {
            RunOutcome::NotStarted => self.expiry.is_due(),
            _ => self.expiry.has_fired(),
        };
        let result = if is_late {
            let was_killed = self.expiry.has_killed();
            Err(DeadlinePassed { was_killed })
        } else {
            Ok(result)
        };
        self.keeper.send(&ToKeeper::Finished(result));
        self.wrapper.send(&ToWrapper::Finished(outcome));
        self.job.resume();
    }

    /// Waits until the command may start. A suspended wrapper must not keep others waiting, so it
    /// leaves the queue at SIGTSTP. SIGSTOP can't be caught, and is noticed at the grant.
    async fn wait_for_lock(&mut self) -> Result<CommandStart, RunOutcome> {
        let outcome = loop {
            let check_output_at = match self.mode {
                RunMode::Work => clock::now().plus(OUTPUT_CHECK_INTERVAL),
                RunMode::Lock { .. } => HostTime::MAX,
            };
            match self.next_event(check_output_at).await {
                SupervisorEvent::Granted(_) | SupervisorEvent::Timeout
                    if self.is_worker_without_reader() =>
                {
                    break RunOutcome::OutputClosed;
                }
                SupervisorEvent::Granted(_) if self.job.is_suspended() => {
                    break RunOutcome::Postponed;
                }
                SupervisorEvent::Granted(_) if self.expiry.is_due() => {
                    break RunOutcome::NotStarted;
                }
                SupervisorEvent::Granted(start) => return Ok(start),
                // The kernel decides: it discards SIGTSTP in a group that no shell could continue.
                SupervisorEvent::SignalArrived(signal) if signal == Signal::TSTP.as_raw() => {
                    send_signal(self.command.pid(), Signal::TSTP);
                }
                SupervisorEvent::Command(ChildEvent::Stopped(signal))
                    if signal == Signal::TSTP.as_raw() =>
                {
                    break RunOutcome::Postponed;
                }
                SupervisorEvent::SignalArrived(signal) if self.ends_wait(signal) => {
                    break RunOutcome::NotStarted;
                }
                SupervisorEvent::Command(ChildEvent::Ended(_)) | SupervisorEvent::Killed(_) => {
                    return Err(RunOutcome::NotStarted);
                }
                _ => {}
            }
        };
        send_signal(self.command.pid(), Signal::KILL);
        while self.children.next_event().await.is_some() {}
        Err(outcome)
    }

    fn ends_wait(&self, signal: i32) -> bool {
        match StopSignal::from_number(signal) {
            Some(signal) => self.stop_signals.contains(&signal),
            None => signal_forwarding::is_fatal_by_default(signal),
        }
    }

    fn is_worker_without_reader(&self) -> bool {
        self.mode == RunMode::Work && is_output_closed()
    }

    /// Runs the command until all its processes have ended.
    async fn run_command(&mut self, start: &CommandStart) -> (RunOutcome, CommandResult) {
        // A reload that was asked of a standby would end a command that has no handler yet.
        for signal in StopSignal::numbers_except(&self.stop_signals) {
            self.matcher.discard(signal);
        }
        let started = self.command.send_start(start);
        if let Err(error) = &started {
            self.send_notice(format!("the command can't be started: {error}"));
            send_signal(self.command.pid(), Signal::KILL);
        }
        let (status, was_killed) = self.wait_for_command().await;
        let code = shell_exit_status(status);
        if started.is_err() || self.command.has_exec_failed() {
            return (RunOutcome::ExecFailed(code), CommandResult::NotStarted);
        }
        // A signal to the whole group may end the command before it arrives here.
        if code != 0
            && self.mode == RunMode::Work
            && let Some(signal) = clock::timeout(DELIVERY_WINDOW, self.signals.recv()).await
        {
            self.on_signal_received(signal);
        }
        let result = match code {
            0 => CommandResult::Succeeded,
            _ if self.is_stopping || self.is_worker_without_reader() => CommandResult::Cancelled,
            _ if self.is_abandoned => CommandResult::Failed(None),
            _ => CommandResult::Failed(Some(code)),
        };
        let leave_running = matches!(self.mode, RunMode::Lock { leave_running } if leave_running);
        if !was_killed && (!leave_running || self.expiry.has_fired()) {
            self.end_leftover_processes().await;
        }
        match status.terminating_signal() {
            Some(signal) => (RunOutcome::Signaled(signal), result),
            None => (RunOutcome::Exited(code), result),
        }
    }

    /// Forwards signals until the command ends. Returns its status, and whether it was killed
    /// together with its descendants.
    async fn wait_for_command(&mut self) -> (WaitStatus, bool) {
        let mut was_killed = false;
        loop {
            match self.next_event(HostTime::MAX).await {
                SupervisorEvent::Command(ChildEvent::Ended(status)) => {
                    self.job.resume();
                    return (status, was_killed);
                }
                SupervisorEvent::Command(ChildEvent::Stopped(signal)) => {
                    self.on_command_stopped(signal)
                }
                SupervisorEvent::Command(ChildEvent::Continued) => self.job.resume(),
                SupervisorEvent::SignalMatched(signal) => self.forward_signal(signal),
                SupervisorEvent::Killed(survivors) => {
                    was_killed = true;
                    send_signal(self.command.pid(), Signal::KILL); // even if `/proc` hides it
                    self.report_survivors(&survivors);
                }
                _ => {}
            }
        }
    }

    fn on_command_stopped(&mut self, signal: i32) {
        // The kernel sends SIGHUP to a suspended job whose shell is gone, but not to a command that
        // has left the job's group.
        let by_terminal = [Signal::TTIN, Signal::TTOU].map(Signal::as_raw);
        if !self.job.suspend() && by_terminal.contains(&signal) {
            self.signal_command(Signal::HUP);
            self.signal_command(Signal::CONT);
        }
    }

    /// Sends a signal to the command, unless the command got it as a member of the group.
    fn forward_signal(&mut self, matched: WrapperSignal) {
        let Some(signal) = signal_from_number(matched.signal) else {
            return;
        };
        let process = self.process.as_ref();
        match signal {
            // The job was suspended again since.
            Signal::CONT if self.job.is_suspended() => {}
            // The keeper continues this process, so a SIGCONT here says nothing about the group.
            Signal::CONT => {
                self.job.on_continued();
                process.inspect(|process| self.job.restore_terminal(process));
                self.signal_own_group(signal);
            }
            _ if matched.reached_group && self.command.own_group().is_some() => {
                self.is_own_group_terminated |= signal == Signal::TERM;
                if !matched.reached_keeper {
                    self.signal_own_group(signal);
                }
            }
            _ if matched.reached_group
                && process.is_none_or(|process| self.job.contains(process)) => {}
            _ => self.signal_command(signal),
        }
    }

    /// Sends a signal to the command's own group, and to the command if it is not in that group.
    fn signal_own_group(&mut self, signal: Signal) {
        // The number of an empty group may belong to another one by now.
        let has_reached_command = self.command.own_group().is_some_and(|group| {
            let mut members = descendants();
            members.retain(|process| process.is_in_group(group));
            !members.is_empty()
                && kill_process_group(group, signal).is_ok()
                && members
                    .iter()
                    .any(|member| member.has_pid(self.command.pid()))
        });
        if !has_reached_command {
            self.signal_command(signal);
        }
    }

    fn signal_command(&mut self, signal: Signal) {
        if !send_signal(self.command.pid(), signal) {
            let number = signal.as_raw();
            self.send_notice(format!(
                "the command runs as another user: signal {number} can't be sent to it"
            ));
        }
    }

    /// Ends the processes that the command left running: they must not go on without the lock.
    /// After a stop signal they have as much time as the command, which may have been only the
    /// shell that started the real program.
    async fn end_leftover_processes(&mut self) {
        let after_grace = || clock::now().plus(LEFTOVER_GRACE);
        if self.wait_for_leftover_processes(after_grace()).await {
            return;
        }
        let names = join_with(self.terminate_descendants(), ", ");
        if !self.is_stopping {
            self.kill_at = self.kill_at.min(after_grace());
        }
        if !names.is_empty() {
            let hint = match self.mode {
                RunMode::Lock { .. } => ". --leave-running keeps them",
                RunMode::Work => "",
            };
            self.send_notice(match self.is_stopping {
                true => format!("waiting for processes that the command left running: {names}"),
                false => format!("stopping processes that the command left running: {names}{hint}"),
            });
        }
        self.wait_for_leftover_processes(HostTime::MAX).await;
    }

    /// Waits until no process is left that can be ended. Returns `false` at `deadline`.
    async fn wait_for_leftover_processes(&mut self, deadline: HostTime) -> bool {
        loop {
            match self.next_event(deadline).await {
                SupervisorEvent::NoProcessLeft => return true,
                SupervisorEvent::Killed(survivors) => {
                    self.report_survivors(&survivors);
                    return true;
                }
                SupervisorEvent::SignalMatched(matched)
                    if matched.signal == Signal::TSTP.as_raw() =>
                {
                    self.job.suspend();
                }
                SupervisorEvent::Timeout => return false,
                _ => {}
            }
        }
    }

    /// Sends SIGTERM to each process that has not had it. SIGCONT lets suspended ones handle it.
    /// Returns all processes.
    fn terminate_descendants(&mut self) -> Vec<Process> {
        let processes = descendants();
        for process in &processes {
            let has_had_it = match self.terminated {
                TerminationScope::None => false,
                TerminationScope::ProcessGroup => match self.command.own_group() {
                    Some(group) => self.is_own_group_terminated && process.is_in_group(group),
                    None => self.job.contains(process),
                },
                TerminationScope::All => true,
            };
            if !has_had_it {
                process.signal(Signal::TERM);
            }
            process.signal(Signal::CONT);
        }
        self.terminated = TerminationScope::All;
        processes
    }

    /// Returns the processes that are still alive.
    async fn kill_command(&mut self) -> Vec<Process> {
        select! { biased;
            never = self.children.keep_reaping() => match never {},
            survivors = kill_descendants(None) => survivors,
        }
    }

    fn report_survivors(&mut self, survivors: &[Process]) {
        if !survivors.is_empty() {
            let names = join_with(survivors, ", ");
            self.send_notice(format!("{names} still runs: this user may not end it"));
        }
    }

    fn send_notice(&mut self, text: String) {
        self.keeper.send_or_drop(&ToKeeper::Notice(text));
    }

    /// Waits for the next event, and does what is the same in every phase.
    async fn next_event(&mut self, deadline: HostTime) -> SupervisorEvent {
        loop {
            select! { biased;
                child = self.children.next_event() => match child {
                    Some((pid, event)) if pid == self.command.pid() => return SupervisorEvent::Command(event),
                    Some(_) => {}
                    None => return SupervisorEvent::NoProcessLeft,
                },
                () = sleep_until(self.kill_at) => {
                    self.kill_at = HostTime::MAX;
                    return SupervisorEvent::Killed(self.kill_command().await);
                }
                step = self.expiry.next_step() => self.on_expiry_step(step),
                signal = self.signals.recv() => {
                    self.on_signal_received(signal);
                    return SupervisorEvent::SignalArrived(signal);
                }
                message = self.wrapper.recv(), if !self.is_abandoned => match message {
                    Some(FromWrapper::Signal(signal)) => {
                        self.matcher.on_wrapper_signal(signal, clock::now());
                        self.start_stop_timeout(signal);
                        return SupervisorEvent::SignalArrived(signal);
                    }
                    Some(FromWrapper::Flushed(number)) => self.on_wrapper_signals_flushed(number),
                    Some(FromWrapper::Setup(_)) | None => self.on_wrapper_or_keeper_gone(),
                },
                message = self.keeper.recv(), if !self.is_abandoned => match message {
                    Some(FromKeeper::Start(start, deadline)) => {
                        self.expiry.set(deadline);
                        return SupervisorEvent::Granted(start);
                    }
                    Some(FromKeeper::Deadline(deadline)) => self.expiry.set(deadline),
                    Some(FromKeeper::Signal(signal)) => self.matcher.on_keeper_signal(signal, clock::now()),
                    None => self.on_wrapper_or_keeper_gone(),
                },
                () = sleep_until(self.matcher.deadline()) => if let Some(signal) = self.matcher.pop_wrapper_signal() {
                    return SupervisorEvent::SignalMatched(signal);
                },
                () = sleep_until(deadline) => return SupervisorEvent::Timeout,
            }
        }
    }

    fn on_expiry_step(&mut self, step: ExpiryStep) {
        match step {
            ExpiryStep::Terminate => {
                self.is_stopping = true;
                self.terminate_descendants();
            }
            ExpiryStep::Kill => self.kill_at = clock::now(),
        }
    }

    fn on_signal_received(&mut self, signal: i32) {
        let flush = self.matcher.on_supervisor_signal(signal);
        self.wrapper.send_or_drop(&ToWrapper::Flush(flush));
        self.start_stop_timeout(signal);
        if signal == Signal::TERM.as_raw() {
            self.terminated = self.terminated.max(TerminationScope::ProcessGroup);
        }
    }

    /// A signal to this process alone, as by `kill $PPID` in the command, is meant for the wrapper.
    fn on_wrapper_signals_flushed(&mut self, number: u64) {
        let alone = self.matcher.take_unmatched_signals(number).into_iter();
        for signal in alone.filter_map(signal_from_number) {
            if signal == Signal::TERM && self.terminated == TerminationScope::ProcessGroup {
                self.terminated = TerminationScope::None;
            }
            // The keeper sends SIGCONT to this process alone. The wrapper misses a SIGTSTP to the
            // group if it is suspended first, since SIGCONT discards that signal.
            if signal != Signal::CONT && signal != Signal::TSTP {
                self.job.signal_wrapper(signal);
            }
        }
    }

    /// Starts `--stop-timeout`, if this is a stop signal.
    fn start_stop_timeout(&mut self, signal: i32) {
        if StopSignal::is_among(signal, &self.stop_signals) {
            self.is_stopping = true;
            if let Some(timeout) = self.stop_timeout {
                self.kill_at = self.kill_at.min(clock::now().plus(timeout));
            }
        }
    }

    fn on_wrapper_or_keeper_gone(&mut self) {
        self.is_abandoned = true;
        self.kill_at = clock::now();
    }
}

/// Waits until `when`, and without a timer if that is never.
pub(super) async fn sleep_until(when: HostTime) {
    match when {
        HostTime::MAX => std::future::pending().await,
        _ => clock::sleep_until(when).await,
    }
}

/// The exit status as a shell reports it: for a signal, 128 plus its number.
fn shell_exit_status(status: WaitStatus) -> u8 {
    let code = status.exit_status().and_then(|code| code.try_into().ok());
    let signaled = || status.terminating_signal().map(signal_exit_status);
    code.or_else(signaled).unwrap_or(1)
}

pub(super) fn signal_exit_status(signal: i32) -> u8 {
    u8::try_from(signal + 128).unwrap_or(1)
}
