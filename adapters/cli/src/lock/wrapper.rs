//! The process that the shell started. It starts the command and represents it: the command gets
//! the signals of the wrapper, and the wrapper stops when the command stops and ends with its
//! status.
//!
//! The command stays in the wrapper's process group, so the shell alone controls the terminal.

use super::PASSED_ON;
use super::children::{Children, start_helper};
use super::command::{self, Ready};
use super::family::{ProcessTree, group_of};
use super::messages::{CommandEnd, CommandResult, CommandStart};
use super::witness::{ALL_AT_ONCE, ReceivedSignal, Witness};
use crate::args::RunArgs;
use crate::exit::{Code, Exit};
use crate::log;
use rustix::io::Errno;
use rustix::process::{Pid, Signal, WaitStatus, getpid, kill_process};
use rustix::termios::{tcgetpgrp, tcsetpgrp};
use serde_json::json;
use std::ffi::OsString;
use std::fs::{self, File};
use std::io::{self, BufRead as _, BufReader, Write as _};
use std::os::unix::process::CommandExt as _;
use std::process::{ChildStdin, Command, Stdio};
use std::time::{Duration, Instant};
use tenure_core::time::HostTime;
use tenure_rt::signal::Signals;
use tenure_rt::sync::oneshot;
use tenure_rt::{clock, select};

/// A signal to end this process within this time after the command ended is ignored, since it may
/// be the one that ended the command. After a later one the wrapper does not wait for the keeper
/// any more.
const RELEASE_PATIENCE: Duration = Duration::from_secs(1);

/// The signals that ask this process and its command to end.
const ENDS: [Signal; 4] = [Signal::HUP, Signal::INT, Signal::QUIT, Signal::TERM];

/// The process that holds the lock: see [`super::keeper`].
struct KeeperProcess {
    pid: Pid,
    /// Open as long as the command runs.
    stdin: Option<ChildStdin>,
    granted: oneshot::Receiver<CommandStart>,
}

impl KeeperProcess {
    fn start() -> io::Result<Self> {
        let mut words: Vec<OsString> = std::env::args_os().skip(1).collect();
        words.insert(1, "--attached".into()); // after `lock` or `work`
        let mut command = Command::new("/proc/self/exe");
        command.arg0("tenure-keeper").args(words);
        command.stdin(Stdio::piped()).stdout(Stdio::piped());
        let (tell, granted) = oneshot::channel();
        let (pid, stdin) = start_helper("keeper", command, move |stdout| {
            let mut stdout = BufReader::new(stdout);
            let mut start = String::new();
            if stdout.read_line(&mut start)? > 0 {
                drop(tell.send(serde_json::from_str(&start)?)); // unless the wrapper ends
            }
            io::copy(&mut stdout, &mut io::sink()).map(drop) // as long as it runs
        })?;
        Ok(Self {
            pid,
            stdin,
            granted,
        })
    }

    /// Lets the keeper release the lock, once it has ended everything that the command left
    /// running.
    fn release(&mut self, end: CommandEnd) {
        if let Some(mut stdin) = self.stdin.take()
            && let Err(error) = stdin.write_all(json!(end).to_string().as_bytes())
        {
            tracing::debug!(%error, "the process that renews the lock has ended");
        }
    }
}

/// The wrapper, with the other processes of one run of the command.
pub(super) struct Wrapper<'a> {
    args: &'a RunArgs,
    keeper: KeeperProcess,
    /// The process that becomes the command. `None` once the lock is granted, or the wait is over.
    ready: Option<Ready>,
    witness: Witness,
    children: Children,
    signals: Signals,
    /// The status of the keeper after it has ended.
    kept: Option<u8>,
    /// The first signal of [`ENDS`] that this process got.
    stopped_by: Option<Signal>,
}

/// The outcome of one run of the command.
pub(super) struct CommandRun {
    /// The status of the keeper. `None` if the wrapper did not wait for it.
    kept: Option<u8>,
    course: CommandCourse,
}

/// How far the command came.
enum CommandCourse {
    /// The lock was not granted.
    NotBegun { stopped_by: Option<Signal> },
    /// The system could not run the command.
    NotRun(Option<WaitStatus>),
    /// The command ran under the lock.
    Ended(Option<WaitStatus>),
}

impl CommandRun {
    /// The exit status of a wrapper that ends after this run.
    pub(super) fn code(self) -> Result<u8, Exit> {
        use CommandCourse::{Ended, NotBegun, NotRun};
        match (self.course, self.kept.filter(|code| *code != 0)) {
            (
                NotBegun {
                    stopped_by: Some(Signal::INT),
                },
                _,
            ) => Ok(command::end_by_interrupt()),
            (_, Some(code)) => Ok(code),
            (NotBegun { .. }, None) => Ok(Code::NotAcquired as u8),
            (NotRun(status) | Ended(status), None) => {
                let code = status.map(command::code);
                code.ok_or_else(|| Exit::system("the command has disappeared"))
            }
        }
    }

    /// Whether another run may succeed: the system can run the command, and the keeper had no other
    /// problem than a lost lock.
    pub(super) fn may_repeat(&self) -> bool {
        let is_kept = self
            .kept
            .is_none_or(|code| code == 0 || code == Code::Lost as u8);
        is_kept && !matches!(self.course, CommandCourse::NotRun(_))
    }
}

impl<'a> Wrapper<'a> {
    pub(super) fn start(args: &'a RunArgs) -> io::Result<Self> {
        log::be_quiet(args.quiet);
        // The command ignores the signals that the shell made this process ignore, so the wrapper
        // does not listen for them.
        let ignored = ignored();
        let passed_on = PASSED_ON.iter().chain([&Signal::CONT]);
        let passed_on = passed_on.map(|signal| signal.as_raw());
        let signals = Signals::listen(passed_on.filter(|signal| ignored >> (signal - 1) & 1 == 0))?;
        Ok(Self {
            args,
            children: Children::attend()?,
            keeper: KeeperProcess::start()?,
            witness: Witness::start()?,
            ready: Some(Ready::start(&args.command)?),
            signals,
            kept: None,
            stopped_by: None,
        })
    }

    /// Starts the processes for another run. No signal is lost between two runs.
    pub(super) fn start_again(&mut self) -> io::Result<()> {
        (self.keeper, self.kept) = (KeeperProcess::start()?, None);
        self.witness = Witness::start()?;
        self.ready = Some(Ready::start(&self.args.command)?);
        Ok(())
    }

    /// The signal that asked this process to end, if it got one.
    pub(super) const fn stopped_by(&self) -> Option<Signal> {
        self.stopped_by
    }

    /// Waits for the lock, runs the command, and waits until the lock is released.
    pub(super) async fn run(&mut self) -> CommandRun {
        let Some((mut ready, start)) = self.granted().await else {
            self.witness.end();
            let (kept, stopped_by) = (self.kept, self.stopped_by);
            let course = CommandCourse::NotBegun { stopped_by };
            return CommandRun { kept, course };
        };
        self.witness.begin().await;
        if let Err(error) = ready.begin(&start) {
            eprintln!("tenure: the command can't be started: {error}");
        }
        ready.close();
        let status = self.stand_for(ready.pid).await;
        let (result, course) = match ready.has_failed_to_run() {
            true => (CommandResult::Interrupted, CommandCourse::NotRun(status)),
            false => {
                let result = self.result_of(status, start.input.is_some()).await;
                (result, CommandCourse::Ended(status))
            }
        };
        let kept = self.released(result).await;
        CommandRun { kept, course }
    }

    /// The result of a command that ended with this status.
    async fn result_of(&mut self, status: Option<WaitStatus>, has_item: bool) -> CommandResult {
        if status.and_then(WaitStatus::exit_status) == Some(0) {
            return CommandResult::Succeeded;
        }
        // A signal to the whole group may end the command before this process hears of it.
        if has_item && let Some(signal) = clock::timeout(ALL_AT_ONCE, self.signals.heard()).await {
            self.note(signal);
        }
        match self.stopped_by {
            Some(_) => CommandResult::Interrupted,
            None => CommandResult::Failed(status.map(command::shell_status)),
        }
    }

    /// Remembers a signal that asks this process to end.
    fn note(&mut self, signal: i32) {
        let ends = ENDS.into_iter().find(|ends| ends.as_raw() == signal);
        self.stopped_by = self.stopped_by.or(ends);
    }

    /// Waits for the lock. Returns `None` after the keeper has ended without it.
    async fn granted(&mut self) -> Option<(Ready, CommandStart)> {
        loop {
            select! { biased;
                signal = self.signals.heard() => match Signal::from_named_raw(signal) {
                    Some(Signal::TSTP) => stop(),
                    Some(Signal::CONT) | None => {}
                    Some(_) => {
                        self.note(signal);
                        self.leave_the_queue();
                    }
                },
                start = &mut self.keeper.granted, if self.ready.is_some() => {
                    match (start, self.ready.take()) {
                        (Ok(start), Some(ready)) => return Some((ready, start)),
                        _ => self.leave_the_queue(), // the keeper says why
                    }
                }
                child = self.children.next() => match child {
                    Some((pid, status)) if self.is_ready(pid) => if !status.stopped() {
                        self.leave_the_queue(); // there is nothing more to run
                    }
                    child => if self.is_kept_no_more(child) {
                        return None;
                    }
                },
            }
        }
    }

    fn leave_the_queue(&mut self) {
        self.ready = None;
        self.keeper.release(CommandEnd {
            result: CommandResult::Interrupted,
            nothing_runs: true,
        });
    }

    /// Whether this is the process that becomes the command.
    fn is_ready(&self, process: Pid) -> bool {
        let ready = self.ready.as_ref();
        ready.is_some_and(|ready| ready.pid == process)
    }

    /// Passes signals on to the command until it ends.
    async fn stand_for(&mut self, command: Pid) -> Option<WaitStatus> {
        let family = ProcessTree::new(getpid(), self.keeper.pid, String::new());
        let mut kill_at = HostTime::MAX;
        loop {
            select! { biased;
                child = self.children.next() => match child {
                    None => return None,
                    Some((pid, status)) if pid == command => match status.stopped() {
                        true => stop_with(command, status),
                        false => return Some(status),
                    },
                    other => if self.is_kept_no_more(other) {
                        // The keeper has ended the command, unless it was killed.
                        family.kill();
                    }
                },
                signal = self.signals.heard() => {
                    self.note(signal);
                    if signal == Signal::CONT.as_raw() {
                        self.witness.wake();
                    }
                    self.witness.ask(signal); // also for SIGCONT, to keep the order of the signals
                }
                heard = self.witness.answer() => {
                    pass_on(heard, command);
                    if ENDS.map(Signal::as_raw).contains(&heard.signal) {
                        let patience = self.args.stop_timeout;
                        let patience = patience.map(|patience| clock::now().plus(patience));
                        kill_at = kill_at.min(patience.unwrap_or(HostTime::MAX));
                    }
                }
                () = clock::sleep(kill_at.since(clock::now())), if kill_at < HostTime::MAX => {
                    kill_at = HostTime::MAX;
                    family.kill();
                }
            }
        }
    }

    /// Whether the keeper has ended, or no child is left.
    fn is_kept_no_more(&mut self, child: Option<(Pid, WaitStatus)>) -> bool {
        let Some((pid, status)) = child else {
            return true;
        };
        if pid != self.keeper.pid {
            return false;
        }
        if status.stopped() {
            // A stopped keeper would let the lock expire while the command runs on.
            send(pid, Signal::CONT);
            return false;
        }
        let code = status.exit_status().map(u8::try_from);
        if code.is_none() {
            eprintln!("tenure: the process that renews the lock was killed");
        }
        self.kept = Some(code.and_then(Result::ok).unwrap_or(Code::Lost as u8));
        true
    }

    /// Lets the keeper release the lock after the command has ended, and waits for that. Returns
    /// the status of the keeper, or `None` if this process was asked to end meanwhile.
    async fn released(&mut self, result: CommandResult) -> Option<u8> {
        let began = Instant::now();
        self.witness.end();
        let nothing_runs = !self.children.any_is_left();
        self.keeper.release(CommandEnd {
            result,
            nothing_runs,
        });
        while self.kept.is_none() {
            select! { biased;
                child = self.children.next() => if self.is_kept_no_more(child) {
                    break;
                },
                signal = self.signals.heard() => {
                    self.note(signal);
                    if self.stopped_by.is_some() && began.elapsed() > RELEASE_PATIENCE {
                        break;
                    }
                }
            }
        }
        self.kept
    }
}

/// Sends a signal to the command, unless the command already got it as a member of the group.
fn pass_on(heard: ReceivedSignal, command: Pid) {
    // An interactive shell moves to a process group of its own.
    let is_in_group = group_of(command) == group_of(getpid());
    if let Some(signal) = Signal::from_named_raw(heard.signal)
        && !(heard.by_all && is_in_group)
    {
        send(command, signal);
    }
}

fn send(process: Pid, signal: Signal) {
    if kill_process(process, signal) == Err(Errno::PERM) {
        let number = signal.as_raw();
        eprintln!("tenure: the command runs as another user: signal {number} can't be sent to it");
    }
}

/// Stops this process after the command stopped, so that the shell sees its job stop.
fn stop_with(command: Pid, status: WaitStatus) {
    let Ok(terminal) = File::open("/dev/tty") else {
        // The shell is gone. The kernel sends SIGHUP to a stopped job that no shell can continue,
        // unless the command has left its group.
        let by_terminal = [Signal::TTIN, Signal::TTOU].map(|signal| Some(signal.as_raw()));
        if by_terminal.contains(&status.stopping_signal()) {
            send(command, Signal::HUP);
            send(command, Signal::CONT);
        }
        return;
    };
    let before = tcgetpgrp(&terminal);
    stop();
    // The shell gave the terminal to its job, without knowing that the command had left that
    // process group.
    if let (Ok(before), Ok(now)) = (before, tcgetpgrp(&terminal))
        && group_of(getpid()) == Some(now.as_raw_nonzero().get())
        && group_of(command) == Some(before.as_raw_nonzero().get())
        && let Err(error) = tcsetpgrp(&terminal, before)
    {
        tracing::debug!(%error, "the command can't get the terminal back");
    }
}

/// Stops this process until it is continued, for example by `fg`.
fn stop() {
    if let Err(error) = kill_process(getpid(), Signal::STOP) {
        tracing::debug!(%error, "this process can't stop itself");
    }
}

/// The signals that this process ignores, one bit for each.
fn ignored() -> u64 {
    let status = fs::read_to_string("/proc/self/status").unwrap_or_default();
    let line = status.lines().find_map(|line| line.strip_prefix("SigIgn:"));
    let bits = line.map(|line| u64::from_str_radix(line.trim(), 16));
    bits.and_then(Result::ok).unwrap_or_default()
}
