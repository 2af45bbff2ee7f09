//! The command that runs under a lock: how it begins, and how it ended.
//!
//! The command runs in the process group that the shell made for the wrapper. The wrapper could
//! give it a group of its own and put that in the foreground, as shells do. But then other programs
//! of the same pipe would lose the terminal, a script would not notice Ctrl-C, and `fg` would
//! continue the wrong group.

use super::messages::CommandStart;
use crate::exit::{Code, Exit};
use rustix::fs::{MemfdFlags, memfd_create};
use rustix::net::{
    RecvAncillaryBuffer, RecvAncillaryMessage, RecvFlags, SendAncillaryBuffer,
    SendAncillaryMessage, SendFlags, recvmsg, sendmsg,
};
use rustix::process::{
    Pid, Signal, WaitStatus, getpid, getppid, kill_process, set_parent_process_death_signal,
};
use rustix::stdio::dup2_stdin;
use std::collections::BTreeMap;
use std::ffi::{OsStr, OsString};
use std::fs::File;
use std::io::{self, ErrorKind, IoSlice, IoSliceMut, Read as _, Seek as _, Write as _};
use std::mem::MaybeUninit;
use std::net::Shutdown;
use std::os::fd::{AsFd as _, OwnedFd};
use std::os::unix::net::UnixStream;
use std::os::unix::process::CommandExt as _;
use std::process::Command;

/// The argument with which this binary starts itself to become the command: see [`become_command`].
pub(super) const BECOME: &str = "__become";
/// The argument with which this binary starts itself to end by SIGINT: see [`end_by_interrupt`].
pub(super) const INTERRUPT: &str = "__interrupt";

/// The process that becomes the command. It starts while the lock is requested, so that the command
/// can begin as soon as the lock is granted.
pub(super) struct Ready {
    pub(super) pid: Pid,
    /// Connected to the standard input of the process, which gets the real standard input when it
    /// may begin. The process answers with a byte if it can't run the command.
    begin: UnixStream,
}

impl Ready {
    /// Starts the process as a child of this one, in its process group and at its terminal.
    ///
    /// Call this on the main thread: the kernel kills the command when the *thread* that started it
    /// ends.
    pub(super) fn start(command: &[OsString]) -> io::Result<Self> {
        let (begin, stdin) = UnixStream::pair()?;
        let child = Command::new("/proc/self/exe")
            .arg0("tenure-command")
            .arg(BECOME)
            .arg(getpid().to_string())
            .args(command)
            .stdin(OwnedFd::from(stdin))
            .spawn()?;
        let pid = Pid::from_child(&child);
        Ok(Self { pid, begin })
    }

    /// Lets the command begin.
    pub(super) fn begin(&mut self, start: &CommandStart) -> io::Result<()> {
        kill_process(self.pid, Signal::CONT)?; // it may have been stopped while it waited
        let (own, input) = (
            io::stdin(),
            start.input.as_deref().map(file_with).transpose()?,
        );
        let stdin = [input.as_ref().map_or(own.as_fd(), File::as_fd)];
        let mut space = [MaybeUninit::uninit(); rustix::cmsg_space!(ScmRights(1))];
        let mut message = SendAncillaryBuffer::new(&mut space);
        message.push(SendAncillaryMessage::ScmRights(&stdin));
        let word = [IoSlice::new(&[0])];
        sendmsg(&self.begin, &word, &mut message, SendFlags::NOSIGNAL)?;
        self.begin
            .write_all(&serde_json::to_vec(&start.environment)?)
    }

    /// Tells the process that nothing more follows. It ends, unless it may begin.
    pub(super) fn close(&self) {
        if let Err(error) = self.begin.shutdown(Shutdown::Write) {
            tracing::debug!(%error, "the process for the command has ended");
        }
    }

    /// Whether the system could not run the command. Call this after the process has ended.
    pub(super) fn has_failed_to_run(mut self) -> bool {
        let answer = self.begin.set_nonblocking(true);
        matches!(answer.and_then(|()| self.begin.read(&mut [0])), Ok(1))
    }
}

/// A file in memory with this content. A pipe could block its writer if the command does not read.
fn file_with(content: &[u8]) -> io::Result<File> {
    let mut file = File::from(memfd_create("item", MemfdFlags::CLOEXEC)?);
    file.write_all(content)?;
    file.rewind()?;
    Ok(file)
}

/// Waits for [`Ready::begin`]. Returns the variables for the command's environment, after this
/// process got the real standard input. `None` if the wrapper ended before.
fn begun() -> io::Result<Option<BTreeMap<String, String>>> {
    let mut space = [MaybeUninit::uninit(); rustix::cmsg_space!(ScmRights(1))];
    let mut message = RecvAncillaryBuffer::new(&mut space);
    let mut word = [0];
    let mut words = [IoSliceMut::new(&mut word)];
    let flags = RecvFlags::CMSG_CLOEXEC;
    recvmsg(io::stdin(), &mut words, &mut message, flags)?;
    let stdin = message.drain().find_map(|message| match message {
        RecvAncillaryMessage::ScmRights(mut all) => all.next(),
        _ => None,
    });
    let Some(stdin) = stdin else { return Ok(None) };
    let mut environment = String::new();
    io::stdin().read_to_string(&mut environment)?;
    dup2_stdin(stdin)?;
    Ok(Some(serde_json::from_str(&environment)?))
}

/// Waits until the command may begin, and turns this process into it. Ends silently if the wrapper
/// ends before. The kernel kills this process when `parent` is killed. This takes a separate
/// process, because only a few calls are safe between fork and exec.
pub(super) fn become_command(parent: &OsStr, command: &[OsString]) -> Result<u8, Exit> {
    set_parent_process_death_signal(Some(Signal::KILL)).map_err(io::Error::from)?;
    // The parent may have been killed before the call above.
    let now = getppid().map(|pid| pid.to_string());
    let has_parent = now.as_deref().map(OsStr::new) == Some(parent);
    let mut wrapper = File::from(io::stdin().as_fd().try_clone_to_owned()?); // closed by exec
    let begun = if has_parent { begun()? } else { None };
    let Some(environment) = begun else {
        return Ok(Code::NotAcquired as u8);
    };
    let Some((program, arguments)) = command.split_first() else {
        return Err(Exit::usage("there is no command"));
    };
    let error = Command::new(program)
        .args(arguments)
        .envs(environment)
        .exec();
    drop(wrapper.write_all(&[0])); // unless the wrapper has ended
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
    Err(Exit::new(code, format!("{program}: {error}{hint}")))
}

/// The exit code of this process for the status of the command, as a shell would compute it.
///
/// When Ctrl-C is pressed, a shell ends its script only if its child died of SIGINT. So this
/// process does too.
pub(super) fn code(status: WaitStatus) -> u8 {
    if status.terminating_signal() == Some(Signal::INT.as_raw()) {
        return end_by_interrupt();
    }
    shell_status(status)
}

/// The exit status as a shell reports it: for a signal, 128 plus its number.
pub(super) fn shell_status(status: WaitStatus) -> u8 {
    let signal = || status.terminating_signal().map(|signal| signal + 128);
    let code = status.exit_status().or_else(signal);
    code.and_then(|code| u8::try_from(code).ok()).unwrap_or(1)
}

/// Ends this process by SIGINT. It can't remove its handler for the signal, but a new program has
/// none, so it runs itself again. Returns an exit code only if that fails.
pub(super) fn end_by_interrupt() -> u8 {
    let error = Command::new("/proc/self/exe").arg(INTERRUPT).exec();
    tracing::debug!(%error, "this process can't end by SIGINT");
    INTERRUPTED
}

/// Runs in the new program that [`end_by_interrupt`] starts.
pub(super) fn interrupt() -> u8 {
    if let Err(error) = kill_process(getpid(), Signal::INT) {
        tracing::debug!(%error, "this process can't end by SIGINT");
    }
    INTERRUPTED // it ignores SIGINT
}

const INTERRUPTED: u8 = 130;
