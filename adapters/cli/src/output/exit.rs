//! The exit codes and messages of the program, which are part of its interface.

use std::{fmt, io};
use tenure_client::codes;

/// Why a command failed: a message for people, and a code for scripts.
#[derive(Debug, thiserror::Error)]
#[error("{message}")]
pub(crate) struct Exit {
    pub(crate) code: Code,
    pub(crate) message: String,
    /// Whether the message contains the reason that a server gave. Then the servers need not be
    /// asked why there is no service.
    pub(crate) has_reason: bool,
    /// The code with which a server has refused the request.
    pub(crate) refusal: Option<codes::Code>,
}

/// The exit codes. The status of a command that runs under a lock is passed through.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(crate) enum Code {
    /// The service refused the request.
    Refused = 1,
    /// The arguments are invalid. Errors of the parser have this code too.
    Usage = 2,
    /// A bug or a failed disk: the server must not continue.
    Stopped = 70,
    /// A port or a data directory is in use, or another system call failed.
    System = 71,
    /// `--newest` has skipped the run. Only a keeper exits with this: users get 73, or `--skip-code`.
    Skipped = 72,
    /// The lock, permit or item is not available now, the zone is closed, or a quota is used up.
    NotAcquired = 73,
    /// The lock was lost, or may have been.
    Lost = 74,
    /// No server answers, or none can serve the request.
    NoService = 75,
    /// The API key is missing or was refused, a permission is missing, or this server is no member.
    NotPermitted = 77,
    /// The configuration is wrong.
    Config = 78,
    /// The timeout passed before the lock was free.
    WaitTimeout = 124,
    /// The command exists but can't be executed.
    NotExecutable = 126,
    /// The command was not found.
    NotFound = 127,
    /// The output has no reader. Shells report this status for a process that SIGPIPE ended.
    BrokenPipe = 141,
}

impl Exit {
    pub(crate) fn new(code: Code, message: impl fmt::Display) -> Self {
        Self {
            code,
            message: message.to_string(),
            has_reason: false,
            refusal: None,
        }
    }

    /// A request that the service refused.
    pub(crate) fn refused(message: impl fmt::Display) -> Self {
        Self::new(Code::Refused, message)
    }

    /// Invalid arguments.
    pub(crate) fn usage(message: impl fmt::Display) -> Self {
        Self::new(Code::Usage, message)
    }

    /// A wrong configuration.
    pub(crate) fn config(message: impl fmt::Display) -> Self {
        Self::new(Code::Config, message)
    }

    /// A failure of the system, such as a system call that failed.
    pub(crate) fn system(message: impl fmt::Display) -> Self {
        Self::new(Code::System, message)
    }

    /// A function for `map_err` that names the subject of an error, such as a file, before it.
    pub(crate) fn with_subject<E: fmt::Display>(
        code: Code,
        subject: impl fmt::Display,
    ) -> impl Fn(E) -> Self {
        move |error| Self::new(code, format!("{subject}: {error}"))
    }

    /// Whether a server has refused the request with this code.
    pub(crate) fn is(&self, code: codes::Code) -> bool {
        self.refusal == Some(code)
    }

    /// Marks that the message contains the reason that a server gave.
    pub(crate) const fn mark_has_reason(mut self) -> Self {
        self.has_reason = true;
        self
    }
}

impl From<io::Error> for Exit {
    fn from(error: io::Error) -> Self {
        Self::system(error)
    }
}
