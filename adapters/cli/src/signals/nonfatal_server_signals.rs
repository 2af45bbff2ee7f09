//! What `serve` does at signals that do not ask it to stop. By default they would end the process,
//! and one hook on all machines would stop the whole cluster.

use rustix::process::{Signal, getpid, kill_process};
use std::io::{self, IsTerminal as _};
use std::sync::mpsc;
use tenure_rt::block_on;
use tenure_rt::signal::Signals;

/// Hooks for log rotation send SIGUSR1 or SIGUSR2. Without SIGXFSZ, a write beyond the limit for
/// the size of files fails with an error that the server reports.
const IGNORED: [Signal; 3] = [Signal::USR1, Signal::USR2, Signal::XFSZ];

/// Handles the signals from now on.
pub(crate) fn install_handlers() -> io::Result<()> {
    let had_terminal = io::stderr().is_terminal();
    let all = IGNORED.into_iter().chain([Signal::HUP]).collect();
    listen_in_thread(all, move |signal| {
        if signal == Signal::HUP.as_raw() {
            on_hangup(had_terminal);
        }
    })
}

/// Calls `handler` for each of these signals from now on. This has its own thread, because a server
/// that restarts within its process replaces its runtime, and a command may block.
pub(crate) fn listen_in_thread(
    all: Vec<Signal>,
    handler: impl Fn(i32) + Send + 'static,
) -> io::Result<()> {
    let (sender, listening) = mpsc::sync_channel(1);
    let thread = std::thread::Builder::new().name("signals".to_owned());
    thread.spawn(move || {
        let failed = block_on(async {
            let mut signals = Signals::listen(all.into_iter().map(Signal::as_raw))?;
            drop(sender.send(Ok(())));
            loop {
                handler(signals.recv().await);
            }
        });
        drop(sender.send(failed.flatten()));
    })?;
    listening.recv().map_err(io::Error::other)?
}

/// SIGHUP asks to read the certificates again, unless the terminal that shows the log was closed.
fn on_hangup(had_terminal: bool) {
    if !had_terminal || io::stderr().is_terminal() {
        tracing::info!("SIGHUP: the server goes on, and reads its `tls` folder if it has one");
        tenure_server::reload_certificates();
    } else if let Err(error) = kill_process(getpid(), Signal::TERM) {
        tracing::error!(%error, "the server can't stop itself");
    }
}
