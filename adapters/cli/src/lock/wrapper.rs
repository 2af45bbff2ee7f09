//! The process that the shell started. It starts the command and represents it: the command gets
//! the signals of the wrapper, and the wrapper stops when the command stops and ends with its
//! status.
//!
//! The command stays in the wrapper's process group, so the shell alone controls the terminal.

use super::PASSED_ON;
use super::children::{Children, start_helper};
use super::command::{self, Ready};
use super::family::{ProcessTree, group_of};
use super::witness::{ReceivedSignal, Witness};
use crate::args::LockArgs;
use crate::exit::{Code, Exit};
use crate::log;
use rustix::io::Errno;
use rustix::process::{Pid, Signal, WaitStatus, getpid, kill_process};
use rustix::termios::{tcgetpgrp, tcsetpgrp};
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

/// The process that holds the lock: see [`super::keeper`].
struct KeeperProcess {
    pid: Pid,
    /// Open as long as the command runs.
    stdin: Option<ChildStdin>,
    /// The variables for the command's environment, as JSON.
    granted: oneshot::Receiver<String>,
}

impl KeeperProcess {
    fn start() -> io::Result<Self> {
        let mut words: Vec<OsString> = std::env::args_os().skip(1).collect();
        words.insert(1, "--attached".into()); // after `lock`
        let mut command = Command::new("/proc/self/exe");
        command.arg0("tenure-keeper").args(words);
        command.stdin(Stdio::piped()).stdout(Stdio::piped());
        let (tell, granted) = oneshot::channel();
        let (pid, stdin) = start_helper("keeper", command, move |stdout| {
            let mut stdout = BufReader::new(stdout);
            let mut environment = String::new();
            if stdout.read_line(&mut environment)? > 0 {
                drop(tell.send(environment)); // unless the wrapper ends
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
    fn release(&mut self, children: &mut Children) {
        if let Some(mut stdin) = self.stdin.take()
            && !children.any_is_left()
            && let Err(error) = stdin.write_all(&[0])
        {
            tracing::debug!(%error, "the process that renews the lock has ended");
        }
    }
}

struct Wrapper {
    keeper: KeeperProcess,
    /// The process that becomes the command. `None` once the lock is granted, or the wait is over.
    ready: Option<Ready>,
    witness: Witness,
    children: Children,
    signals: Signals,
    /// The status of the keeper after it has ended.
    kept: Option<u8>,
}

/// Runs the command of `tenure lock`. Returns the exit status.
pub(super) async fn run(lock: &LockArgs) -> Result<u8, Exit> {
    log::be_quiet(lock.quiet);
    let mut wrapper = Wrapper::start(&lock.command)?;
    let (ready, environment) = match wrapper.granted().await {
        Ok(granted) => granted,
        Err(code) => return Ok(code),
    };
    let command = ready.pid;
    wrapper.witness.begin().await;
    if let Err(error) = ready.begin(&environment) {
        eprintln!("tenure: the command can't be started: {error}");
    }
    let status = wrapper.stand_for(command, lock.stop_timeout).await;
    let kept = wrapper.released().await;
    match (kept, status) {
        (None | Some(0), Some(status)) => Ok(command::code(status)),
        (Some(code), _) => Ok(code),
        (None, None) => Err(Exit::system("the command has disappeared")),
    }
}

impl Wrapper {
    fn start(command: &[OsString]) -> io::Result<Self> {
        // The command ignores the signals that the shell made this process ignore, so the wrapper
        // does not listen for them.
        let ignored = ignored();
        let passed_on = PASSED_ON.iter().chain([&Signal::CONT]);
        let passed_on = passed_on.map(|signal| signal.as_raw());
        let signals = Signals::listen(passed_on.filter(|signal| ignored >> (signal - 1) & 1 == 0))?;
        Ok(Self {
            children: Children::attend()?,
            keeper: KeeperProcess::start()?,
            witness: Witness::start()?,
            ready: Some(Ready::start(command)?),
            signals,
            kept: None,
        })
    }

    /// Waits for the lock. Returns an exit status if it is not granted.
    async fn granted(&mut self) -> Result<(Ready, String), u8> {
        let mut stopped_by = None;
        loop {
            select! { biased;
                environment = &mut self.keeper.granted, if self.ready.is_some() => {
                    match (environment, self.ready.take()) {
                        (Ok(environment), Some(ready)) => return Ok((ready, environment)),
                        _ => self.leave_the_line(), // the keeper says why
                    }
                }
                child = self.children.next() => match child {
                    Some((pid, status)) if self.is_ready(pid) => if !status.stopped() {
                        self.leave_the_line(); // there is nothing more to run
                    }
                    child => if self.is_kept_no_more(child) {
                        return Err(match (stopped_by, self.kept) {
                            (Some(Signal::INT), _) => command::end_by_interrupt(),
                            (_, None | Some(0)) => Code::NotAcquired as u8,
                            (_, Some(code)) => code,
                        });
                    }
                },
                signal = self.signals.heard() => match Signal::from_named_raw(signal) {
                    Some(Signal::TSTP) => stop(),
                    Some(Signal::CONT) | None => {}
                    signal => {
                        stopped_by = stopped_by.or(signal);
                        self.leave_the_line();
                    }
                }
            }
        }
    }

    fn leave_the_line(&mut self) {
        self.ready = None;
        self.keeper.stdin = None;
    }

    /// Whether this is the process that becomes the command.
    fn is_ready(&self, process: Pid) -> bool {
        let ready = self.ready.as_ref();
        ready.is_some_and(|ready| ready.pid == process)
    }

    /// Passes signals on to the command until it ends.
    async fn stand_for(
        &mut self,
        command: Pid,
        stop_timeout: Option<Duration>,
    ) -> Option<WaitStatus> {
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
                    if signal == Signal::CONT.as_raw() {
                        self.witness.wake();
                    }
                    self.witness.ask(signal); // also for SIGCONT, to keep the order of the signals
                }
                heard = self.witness.answer() => {
                    pass_on(heard, command);
                    let ends = [Signal::HUP, Signal::INT, Signal::QUIT, Signal::TERM];
                    if ends.map(Signal::as_raw).contains(&heard.signal) {
                        let patience = stop_timeout.map(|patience| clock::now().plus(patience));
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
    async fn released(mut self) -> Option<u8> {
        let began = Instant::now();
        self.witness.end();
        self.keeper.release(&mut self.children);
        while self.kept.is_none() {
            select! { biased;
                child = self.children.next() => if self.is_kept_no_more(child) {
                    break;
                },
                _ = self.signals.heard() => if began.elapsed() > RELEASE_PATIENCE {
                    break;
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
