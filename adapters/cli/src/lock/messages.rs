//! What the wrapper and the keeper tell each other.

use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// What the command begins with. The keeper writes it as one line of JSON when it has the lock.
#[derive(Debug, Default, Deserialize, Serialize)]
pub(super) struct CommandStart {
    /// The variables for the command's environment.
    pub(super) environment: BTreeMap<String, String>,
    /// The data of an item, which replaces the wrapper's standard input.
    pub(super) input: Option<Vec<u8>>,
}

/// How the command ended. The wrapper writes it as JSON before it closes the keeper's standard
/// input. The default stands for a wrapper that was killed.
#[derive(Clone, Copy, Debug, Default, Deserialize, Serialize)]
pub(super) struct CommandEnd {
    pub(super) result: CommandResult,
    /// Whether no process of the command is left.
    pub(super) nothing_runs: bool,
}

/// The result of a command, which decides what becomes of its item.
#[derive(Clone, Copy, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub(super) enum CommandResult {
    /// It exited with 0.
    Succeeded,
    /// It ended in any other way. Contains the exit status as a shell reports it, if that is known.
    Failed(Option<u8>),
    /// It did not begin, or failed after the wrapper was asked to end.
    Interrupted,
}

impl Default for CommandResult {
    fn default() -> Self {
        Self::Failed(None)
    }
}
