//! `tenure lock NAME -- CMD`: runs a command under a lock. `tenure work` does so for one item
//! after another: see [`mod@work`].
//!
//! Four processes take part. All but the command run this binary:
//!
//! - The [`wrapper`], which the shell started, represents the command.
//! - The [`keeper`] holds the lock. It runs in its own session, so it renews the lock even while
//!   the shell has stopped the job, and it ends the command before another client can get the lock.
//! - The [`witness`] reports which signals the command got directly.
//! - The [`command`] itself.
//!
//! All of them start at once, while the lock is requested. The command waits until the wrapper lets
//! it begin. If any of them is killed, the others notice it and the command ends.

use crate::args::{LockArgs, WorkArgs};
use crate::exit::Exit;
use clap::{Args as _, FromArgMatches as _};
use rustix::process::Signal;
use std::ffi::OsString;

mod children;
mod command;
mod family;
mod keeper;
mod messages;
mod witness;
mod work;
mod wrapper;

/// The signals that the command gets exactly once if the wrapper gets them. SIGCONT is passed on
/// too, but may arrive twice.
const PASSED_ON: [Signal; 8] = [
    Signal::HUP,
    Signal::INT,
    Signal::QUIT,
    Signal::TERM,
    Signal::USR1,
    Signal::USR2,
    Signal::ALARM,
    Signal::TSTP,
];

/// Parses `lock …` alone. To build the parser for all other commands takes a millisecond, each time
/// that a script runs a command. Returns `None` for other commands, for `--help` and for invalid
/// arguments: the common parser handles those.
pub(crate) fn words(mut words: impl Iterator<Item = OsString>) -> Option<LockArgs> {
    words.next().filter(|verb| verb == "lock")?;
    let command = LockArgs::augment_args(clap::Command::new("lock").no_binary_name(true));
    let words = command.try_get_matches_from(words).ok()?;
    LockArgs::from_arg_matches(&words).ok()
}

/// Runs the command under the lock. Returns the exit status.
pub(crate) async fn run(lock: &LockArgs) -> Result<u8, Exit> {
    match lock.run.attached {
        true => keeper::run(lock).await,
        false => wrapper::Wrapper::start(&lock.run)?.run().await.code(),
    }
}

/// Runs the command for the items of a work queue. Returns the exit status.
pub(crate) async fn work(work: &WorkArgs) -> Result<u8, Exit> {
    match work.run.attached {
        true => work::keep(work).await,
        false => work::wrap(work).await,
    }
}

/// Runs one of the other processes, if this process was started as one. Returns the exit status.
pub(crate) fn part(mut words: impl Iterator<Item = OsString>) -> Option<Result<u8, Exit>> {
    match words.next()?.to_str()? {
        command::BECOME => {
            let parent = words.next()?;
            let words: Vec<OsString> = words.collect();
            Some(command::become_command(&parent, &words))
        }
        command::INTERRUPT => Some(Ok(command::interrupt())),
        witness::WITNESS => Some(witness::run().map(|()| 0)),
        _ => None,
    }
}
