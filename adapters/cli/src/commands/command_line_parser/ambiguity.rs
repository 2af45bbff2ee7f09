//! Handles a command line that has two readings.
//!
//! A person who has typed the line can correct it, so it is refused. A script that was written for an
//! earlier version must go on, with or without a terminal, so there the line gets a warning.

use crate::output::exit::Exit;
use crate::system::is_foreground_job;
use std::env;
use std::io::{self, IsTerminal as _};
use std::path::PathBuf;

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
        if is_typed_at_shell() {
            return Err(Exit::usage(format!("nothing was done, because {}", self.0)));
        }
        eprintln!("tenure: warning: {}", self.0);
        Ok(())
    }
}

/// Whether a person has typed this line at an interactive shell, and can read a refusal.
pub(crate) fn is_typed_at_shell() -> bool {
    io::stdin().is_terminal()
        && io::stderr().is_terminal()
        && env::var_os("CI").is_none()
        && is_foreground_job()
        && is_program_of_shell()
}

/// Whether the shell has started this program, and not a script that ends with `exec`. A shell names the
/// program that it starts in the variable `_`.
fn is_program_of_shell() -> bool {
    let [started, own] =
        [env::var_os("_"), env::args_os().next()].map(|path| path.map(PathBuf::from));
    started.is_some_and(|started| own.is_some_and(|own| own.file_name() == started.file_name()))
}
