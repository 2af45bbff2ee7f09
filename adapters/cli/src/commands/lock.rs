//! `tenure lock NAME -- CMD`: runs a command under a lock. `tenure work` does so for one item
//! after another: see [`queue_worker`].
//!
//! Four processes take part, each the parent of the next. All but the command run this binary:
//!
//! 1. The [wrapper](wrapper_process), which the shell started, represents the command: it reports
//!    its signals to the supervisor, and exits with the command's status. It may have inherited
//!    other children, such as the filter in `> >(gzip)`, so it never ends a process.
//! 2. The [keeper](lock_holder_process) holds the lock. It runs in its own session, so it renews the
//!    lock even while the shell has stopped the job.
//! 3. The [`supervisor`] runs the command, forwards signals to it, and ends what it leaves running. It
//!    ends the command before another client can get the lock, whatever the keeper does.
//! 4. The [command](command_process) itself.
//!
//! The keeper and the supervisor are subreapers, and each starts a single child. So the command's
//! processes are exactly their descendants, and if one of the two is killed, the other still finds
//! them all. macOS has no subreapers: see `system/macos/processes.rs`.
//!
//! All four start while the lock is requested, and the command waits until the supervisor lets it
//! begin. If one of the first three is killed, the command ends with all its descendants.

use crate::args::{LockArgs, WorkArgs};
use crate::commands::claim::enclosing_locks;
use crate::output::exit::{Code, Exit};
use clap::{ArgMatches, Args as _};
use ipc_messages::RunMode;
use std::ffi::OsString;
use wrapper_process::Wrapper;

pub(crate) mod background_renewal;
mod closed_output;
mod command_process;
pub(crate) mod exit_timeout;
mod ipc_channel;
mod ipc_messages;
mod job_control;
mod lease_deadline;
mod lock_holder_process;
mod min_hold_time;
mod process_tree;
mod queue_worker;
mod signal_forwarding;
mod spawn_and_reap;
mod supervisor;
mod supervisor_handle;
mod wrapper_process;

pub(crate) use wrapper_process::exit_by_signal;

/// Parses `lock …` alone. To build the parser for all other commands takes a millisecond, each time
/// that a script runs a command. Returns `None` for other commands, for `--help` and for invalid
/// arguments: the common parser handles those.
pub(crate) fn parse_lock_args_only(mut args: impl Iterator<Item = OsString>) -> Option<ArgMatches> {
    args.next().filter(|verb| verb == "lock")?;
    let command = LockArgs::augment_args(clap::Command::new("lock").no_binary_name(true));
    command.try_get_matches_from(args).ok()
}

/// Runs the command under the lock. Returns the exit status.
pub(crate) async fn run(lock: &LockArgs) -> Result<u8, Exit> {
    if lock.run.attached {
        return lock_holder_process::run(lock).await;
    }
    if !lock.try_once && lock.wait.is_none_or(|wait| !wait.is_zero()) {
        enclosing_locks::check_wait("lock", &lock.claim, &lock.run.service).await?;
    }
    let leave_running = lock.leave_running;
    let mut wrapper = Wrapper::new(&lock.run, RunMode::Lock { leave_running })?;
    let result = wrapper.run().await?;
    match result.exit_code()? {
        code if result.is_skipped(code) => Ok(lock.skip_code.unwrap_or(Code::NotAcquired as u8)),
        code => Ok(code),
    }
}

/// Runs the command for the items of a work queue. Returns the exit status.
pub(crate) async fn run_worker(work: &WorkArgs) -> Result<u8, Exit> {
    match work.run.attached {
        true => queue_worker::run_keeper(work).await,
        false => queue_worker::run_wrapper(work).await,
    }
}

/// Runs one of the helper processes, if this process was started as one. Returns the exit status. A
/// keeper only gets its secrets here, and then parses its arguments like the wrapper.
pub(crate) fn run_if_helper_process(
    mut args: impl Iterator<Item = OsString>,
) -> Option<Result<u8, Exit>> {
    match args.next()?.to_str()? {
        supervisor::SUPERVISE_ARG => Some(supervisor::run(&Vec::from_iter(args)).map(|()| 0)),
        command_process::EXEC_ARG => {
            let parent = args.next()?;
            let survived = args.next()?;
            Some(command_process::exec_when_started(
                &parent,
                &survived,
                &Vec::from_iter(args),
            ))
        }
        wrapper_process::RAISE_ARG => Some(Ok(wrapper_process::raise_signal(&args.next()?))),
        "lock" | "work" | "acquire" if args.next()? == wrapper_process::KEEPER_ARG => {
            let received = lock_holder_process::receive_secrets_and_notes();
            received.err().map(|error| Err(error.into()))
        }
        _ => None,
    }
}
