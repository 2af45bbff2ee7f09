//! The process that becomes the command.
//!
//! The command runs in the process group that the shell made for the wrapper. It could get a group
//! of its own in the foreground, as under a shell. But then other programs of the same pipe would
//! lose the terminal, a script would not notice Ctrl-C, and `fg` would continue the wrong group.
//!
//! The command of a worker gets its own group, so that `kill 0` in one job does not stop the worker.
//! With a terminal it does not, since only the shell's group can prompt the user, now or after `fg`.

use super::ipc_channel::{receive_descriptor, send_descriptor, send_memory_file};
use super::ipc_messages::CommandStart;
use super::spawn_and_reap::reexec_command;
use crate::output::exit::{Code, Exit};
use crate::system::{die_with_parent, ignored_signals, set_process_name};
use rustix::io::Errno;
use rustix::process::{Pid, Signal, getpid, getppid, kill_process};
use rustix::stdio::dup2_stdin;
use std::collections::BTreeMap;
use std::ffi::{OsStr, OsString};
use std::fs::File;
use std::io::{self, ErrorKind, Read as _, Write as _};
use std::net::Shutdown;
use std::os::fd::{AsFd as _, OwnedFd};
use std::os::unix::net::UnixStream;
use std::os::unix::process::CommandExt as _;
use std::process::{Child, Command, Stdio};
use tenure_rt::block_on;
use tenure_rt::signal::Signals;

/// The argument with which this binary starts itself to become the command.
pub(super) const EXEC_ARG: &str = "__exec";

/// The supervisor's handle of the process. It is spawned while the lock is requested, so that the
/// command can start as soon as the lock is granted.
pub(super) struct CommandProcess {
    pid: Pid,
    /// The process group that was made for the command, if there is one.
    own_group: Option<Pid>,
    /// The standard input of the process until it starts the command. It answers with a byte if it
    /// can't.
    socket: UnixStream,
    /// The wrapper's standard input.
    stdin: OwnedFd,
}

impl CommandProcess {
    /// Call this on the main thread: Linux kills the command when the *thread* that spawned it
    /// ends. The signals in `survived` do not end the process while it waits.
    pub(super) fn spawn(
        command: &[OsString],
        stdin: OwnedFd,
        has_own_group: bool,
        survived: &[i32],
    ) -> io::Result<Self> {
        let (socket, other_end) = UnixStream::pair()?;
        let mut process = reexec_command("tenure-command");
        process.arg(EXEC_ARG).arg(getpid().to_string());
        process.arg(serde_json::to_string(survived)?);
        process.args(command).stdin(OwnedFd::from(other_end));
        let leader = has_own_group.then(spawn_group_leader).transpose()?;
        let own_group = leader.as_ref().map(Pid::from_child);
        if let Some(group) = own_group {
            process.process_group(group.as_raw_nonzero().get());
        }
        let child = process.spawn();
        if let Some(mut leader) = leader {
            leader.wait()?;
        }
        let pid = Pid::from_child(&child?);
        Ok(Self {
            pid,
            own_group,
            socket,
            stdin,
        })
    }

    pub(super) const fn pid(&self) -> Pid {
        self.pid
    }

    pub(super) const fn own_group(&self) -> Option<Pid> {
        self.own_group
    }

    /// Lets the process become the command.
    pub(super) fn send_start(&mut self, start: &CommandStart) -> io::Result<()> {
        kill_process(self.pid, Signal::CONT)?; // it may have been suspended while it waited
        match &start.input {
            Some(input) => send_memory_file(&self.socket, input)?,
            None => send_descriptor(&self.socket, &self.stdin)?,
        }
        self.socket
            .write_all(&serde_json::to_vec(&start.environment)?)?;
        self.socket.shutdown(Shutdown::Write)
    }

    /// Whether the system could not run the command. Call this after the process has ended.
    pub(super) fn has_exec_failed(&mut self) -> bool {
        let nonblocking = self.socket.set_nonblocking(true);
        matches!(nonblocking.and_then(|()| self.socket.read(&mut [0])), Ok(1))
    }
}

/// Makes a process group, which others can join until the returned child is reaped. The command must
/// not lead its group: `setsid` would fail, and the program of that name would fork and exit with 0.
fn spawn_group_leader() -> io::Result<Child> {
    let mut leader = reexec_command("tenure-group");
    leader.arg("--version").stdout(Stdio::null());
    let mut leader = leader.process_group(0).spawn()?;
    leader.kill()?;
    Ok(leader)
}

/// Waits for [`CommandProcess::send_start`]. Returns the variables for the command's environment, after
/// this process got the real standard input. `None` if the supervisor ended before.
fn wait_for_start() -> io::Result<Option<BTreeMap<String, String>>> {
    let Some(stdin) = receive_descriptor(io::stdin())? else {
        return Ok(None);
    };
    let environment = serde_json::from_reader(io::stdin().lock())?;
    dup2_stdin(stdin)?;
    Ok(Some(environment))
}

/// Handles the signals in this list without any effect. Unlike an ignored signal, a handled one has its
/// default action again in the command.
fn survive_signals(list: &OsStr) -> io::Result<()> {
    let mut signals: Vec<i32> = serde_json::from_slice(list.as_encoded_bytes())?;
    if signals.is_empty() {
        return Ok(());
    }
    let ignored = ignored_signals();
    signals.retain(|signal| ignored >> (signal - 1) & 1 == 0);
    block_on(async { Signals::listen(signals).map(drop) })?
}

/// Waits until the command may start, and turns this process into it. Ends silently if the
/// supervisor ends before. Linux kills this process when `parent` is killed. This takes a
/// separate program, because only a few calls are safe between fork and exec.
pub(super) fn exec_when_started(
    parent: &OsStr,
    survived: &OsStr,
    command: &[OsString],
) -> Result<u8, Exit> {
    die_with_parent()?;
    // The parent may have been killed before the call above.
    let has_parent = getppid().is_some_and(|pid| *parent == *pid.to_string());
    survive_signals(survived)?;
    set_process_name("lock-command");
    let mut supervisor = File::from(io::stdin().as_fd().try_clone_to_owned()?); // closed by exec
    let started = if has_parent { wait_for_start()? } else { None };
    let Some(environment) = started else {
        return Ok(Code::NotAcquired as u8);
    };
    let Some((program, arguments)) = command.split_first() else {
        return Err(Exit::usage("there is no command"));
    };
    let exec = |command: &mut Command| command.args(arguments).envs(&environment).exec();
    let error = exec(&mut Command::new(program));
    // POSIX lets a shell run a script without `#!`. Unlike glibc, musl leaves that to the caller.
    if Errno::from_io_error(&error) == Some(Errno::NOEXEC) {
        let mut shell = Command::new("/bin/sh");
        drop(exec(shell.args(["-c", r#"exec "$0" "$@""#]).arg(program)));
    }
    drop(supervisor.write_all(&[0])); // unless the supervisor has ended
    // The exit codes that shells use for a command that they can't run.
    let code = match error.kind() {
        ErrorKind::NotFound => Code::NotFound,
        _ => Code::NotExecutable,
    };
    let program = program.to_string_lossy();
    let hint = if error.kind() == ErrorKind::NotFound && program.contains([' ', '=']) {
        "; a shell runs a whole line: sh -c '…'"
    } else {
        ""
    };
    let program = crate::output::escape::terminal_safe_text(&*program);
    Err(Exit::new(code, format!("{program}: {error}{hint}")))
}
