//! Handles a command line that has two readings.
//!
//! A person at a terminal can correct the line, so it is refused there. A script that was written for
//! an earlier version must go on, so elsewhere the line gets a warning.

use crate::output::exit::Exit;
use std::io::{self, IsTerminal as _};

/// Why a line has several readings, and a spelling of each that has no other.
pub(crate) struct Ambiguity(String);

impl Ambiguity {
    /// `problem` says how the line is read.
    pub(crate) const fn new(problem: String) -> Self {
        Self(problem)
    }

    /// Adds a reading. `purpose` continues "to …".
    pub(crate) fn reading(self, purpose: &str, command: &str) -> Self {
        Self(format!("{}\n  to {purpose}: {command}", self.0))
    }

    /// Refuses the line, or prints the warning. Call this before `--quiet` takes effect.
    pub(crate) fn report(self) -> Result<(), Exit> {
        if is_at_terminal() {
            return Err(Exit::usage(format!("nothing was done, because {}", self.0)));
        }
        eprintln!("tenure: warning: {}", self.0);
        Ok(())
    }
}

/// Whether a person can read a refusal and type again. Some CI systems give a job a terminal for its
/// output alone.
pub(super) fn is_at_terminal() -> bool {
    io::stdin().is_terminal() && io::stderr().is_terminal()
}
