//! What the wrapper, the keeper and the supervisor send each other.

use super::lease_deadline::SharedDeadline;
use crate::args::StopSignal;
use crate::system::Process;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;

/// From the wrapper to the supervisor.
#[derive(Debug, Deserialize, Serialize)]
pub(super) enum FromWrapper {
    /// The first message.
    Setup(SupervisorSetup),
    /// The wrapper received this signal.
    Signal(i32),
    /// The answer to [`ToWrapper::Flush`].
    Flushed(u64),
}

/// From the supervisor to the wrapper.
#[derive(Debug, Deserialize, Serialize)]
pub(super) enum ToWrapper {
    /// Asks the wrapper to report the signals that are on their way to it, and then this number.
    Flush(u64),
    /// The last message.
    Finished(RunOutcome),
}

/// From the keeper to the supervisor.
#[derive(Debug, Deserialize, Serialize)]
pub(super) enum FromKeeper {
    /// The lock is granted.
    Start(CommandStart, SharedDeadline),
    /// The lock was renewed or revoked.
    Deadline(SharedDeadline),
    /// The keeper received this signal.
    Signal(i32),
}

/// From the supervisor to the keeper.
#[derive(Debug, Deserialize, Serialize)]
pub(super) enum ToKeeper {
    /// The process that becomes the command. The keeper must find it if the supervisor is killed.
    Spawned(Process),
    /// A line for standard error. The supervisor does not write there, since a terminal or a full
    /// pipe could stop it.
    Notice(String),
    /// The last message: the lock is not needed any more.
    Finished(Result<CommandResult, DeadlinePassed>),
}

/// What the supervisor needs to know of the wrapper and its arguments.
#[derive(Debug, Deserialize, Serialize)]
pub(super) struct SupervisorSetup {
    pub(super) wrapper: Process,
    pub(super) stop_timeout: Option<Duration>,
    pub(super) stop_signals: Vec<StopSignal>,
    pub(super) mode: RunMode,
}

/// The command of `tenure` that the wrapper runs.
#[derive(Clone, Copy, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub(super) enum RunMode {
    Lock { leave_running: bool },
    Work,
}

/// What the command starts with.
#[derive(Debug, Default, Deserialize, Serialize)]
pub(super) struct CommandStart {
    /// The variables for the command's environment.
    pub(super) environment: BTreeMap<String, String>,
    /// The data of an item, which replaces the wrapper's standard input.
    pub(super) input: Option<Vec<u8>>,
    /// A directory that the keeper created for the command. The supervisor removes it if the keeper
    /// may be gone.
    pub(super) temporary_directory: Option<PathBuf>,
}

/// How far the command came, which decides the wrapper's exit status.
#[derive(Clone, Copy, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub(super) enum RunOutcome {
    /// The wrapper was suspended while it waited. It asks for the lock again when it continues.
    Postponed,
    /// The wait ended without the lock.
    NotStarted,
    /// The system could not run the command. Contains the exit status for that.
    ExecFailed(u8),
    /// The command of a worker was not started, because its output has no reader.
    OutputClosed,
    /// The command died of this signal.
    Signaled(i32),
    /// The command exited with this status.
    Exited(u8),
}

/// The result of a command, which decides what becomes of its item.
#[derive(Clone, Copy, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub(super) enum CommandResult {
    /// It exited with 0.
    Succeeded,
    /// It ended in any other way. Contains the exit status as a shell reports it, if that is known.
    Failed(Option<u8>),
    /// It did not start.
    NotStarted,
    /// It failed after a stop signal or without a reader of its output.
    Cancelled,
    /// See [`RunOutcome::Postponed`].
    Postponed,
}

/// The supervisor has ended the command, or has not started it, because the lock was about to expire.
#[derive(Clone, Copy, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub(super) struct DeadlinePassed {
    /// Whether SIGTERM was not enough.
    pub(super) was_killed: bool,
}
