//! Ends a command that handles SIGINT and SIGTERM itself, but is blocked by a full pipe or a stopped terminal.

use super::exit_by_signal;
use super::signal_forwarding::listen_unless_ignored;
use crate::connect::native_client::CLOSE_TIMEOUT;
use rustix::process::Signal;
use std::time::Duration;
use std::{io, thread};
use tenure_rt::signal::Signals;
use tenure_rt::{block_on, clock};

/// Leaves a command the time to withdraw its claim.
const EXIT_TIMEOUT: Duration = CLOSE_TIMEOUT.saturating_mul(2);

/// Starts to receive SIGINT and SIGTERM, unless this process ignores them.
pub(crate) fn listen_for_stop_signals() -> io::Result<Signals> {
    listen_unless_ignored(|signal| [Signal::INT, Signal::TERM].contains(signal))
}

/// If this process outlives a stop signal by [`EXIT_TIMEOUT`], another thread calls `clean_up`, and ends
/// the process by that signal. The caller must be in a runtime.
pub(crate) fn enforce_exit_timeout(clean_up: fn()) -> io::Result<()> {
    let mut signals = listen_for_stop_signals()?;
    let watch = async move {
        let signal = signals.recv().await;
        clock::sleep(EXIT_TIMEOUT).await;
        clean_up();
        std::process::exit(exit_by_signal(signal).into())
    };
    thread::Builder::new().spawn(|| block_on(watch)).map(drop)
}
