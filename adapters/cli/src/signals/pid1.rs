//! Lets a command end at SIGTERM and SIGINT when it is process 1, as in a container. The kernel
//! gives that process only the signals for which it has a handler.

use crate::signals::nonfatal_server_signals::listen_in_thread;
use rustix::process::{Signal, getpid};
use std::io;

/// From now on, these signals end process 1 with the status that a shell reports for them.
pub(crate) fn exit_on_stop_signals() -> io::Result<()> {
    if !getpid().is_init() {
        return Ok(());
    }
    let signals = vec![Signal::TERM, Signal::INT];
    listen_in_thread(signals, |signal| std::process::exit(128 + signal))
}
