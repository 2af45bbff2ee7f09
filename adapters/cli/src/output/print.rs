//! Prints lines of output, in the format that the user chose, and the warning about stale answers.

use crate::output::escape::escape_invisible;
use crate::output::exit::{Code, Exit};
use clap::ValueEnum;
use std::fmt::Display;
use std::io::{ErrorKind, Write as _};
use tenure_client::Seen;

/// How to print.
#[derive(Clone, Copy, Debug, Eq, PartialEq, ValueEnum)]
pub(crate) enum OutputFormat {
    Table,
    Json,
}

/// Prints one line. If the reader has closed the pipe (`tenure ls | head`), the command ends like
/// other programs do.
pub(crate) fn print_line(text: impl Display) -> Result<(), Exit> {
    print_raw(&(escape_invisible(&text.to_string()) + "\n"))
}

/// Like [`print_line`], for text that has its escapes and its line end already.
pub(super) fn print_raw(text: &str) -> Result<(), Exit> {
    // Standard output gets the text in one piece, which saves system calls.
    match std::io::stdout().write_all(text.as_bytes()) {
        Err(error) if error.kind() == ErrorKind::BrokenPipe => {
            std::process::exit(Code::BrokenPipe as i32)
        }
        printed => printed.map_err(Exit::with_subject(Code::System, "standard output")),
    }
}

/// Prints each of these as a line.
pub(crate) fn print_lines(all: impl IntoIterator<Item: Display>) -> Result<(), Exit> {
    all.into_iter().try_for_each(print_line)
}

/// Warns people that an answer may be outdated. Programs do not read standard error.
pub(crate) fn warn_if_stale<T>(seen: &Seen<T>) {
    if seen.is_stale {
        print_stale_warning();
    }
}

/// Says that one server answered alone.
pub(crate) fn print_stale_warning() {
    eprintln!("tenure: this is the last state that one server knows; it may be outdated");
}
