//! A deadline for the waits that have none of their own, such as `Child::wait`, `Command::output` or
//! the read of a pipe. A blocked thread cannot be made to fail, so this ends the whole test program.

use crate::process::{children, signal_process};
use rustix::process::Signal;
use std::io::Write as _;
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::thread;
use std::time::Duration;

/// How long a test may go on without starting a process.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(300);
/// The code with which the test harness reports a failure.
const FAILED: i32 = 101;

thread_local! {
    /// The harness gives each test a thread with its name, so this is dropped when the test ends.
    static TIMEOUTS: Sender<Duration> = {
        let (sender, receiver) = channel();
        let test = thread::current().name().unwrap_or_default().to_owned();
        thread::spawn(move || watch(&test, &receiver));
        sender
    };
}

/// Gives the calling test this long to end, or to call this again. It has no effect on other threads,
/// such as the main thread of a benchmark.
pub fn restart(timeout: Duration) {
    if thread::current().name().is_some_and(|name| name != "main") {
        TIMEOUTS.with(|sender| sender.send(timeout).expect("the watchdog runs"));
    }
}

fn watch(test: &str, timeouts: &Receiver<Duration>) {
    let mut timeout = TIMEOUT;
    loop {
        match timeouts.recv_timeout(timeout) {
            Ok(next) => timeout = next,
            Err(RecvTimeoutError::Disconnected) => return,
            Err(RecvTimeoutError::Timeout) => break,
        }
    }
    // The harness would capture what `eprintln!` prints.
    let line = format!("\ntest {test} ... FAILED: it hangs for {timeout:?}\n");
    drop(std::io::stderr().write_all(line.as_bytes()));
    // The test may return once its processes are killed. Without its output, the harness cannot report that.
    let _output = std::io::stdout().lock();
    kill_descendants(std::process::id());
    std::process::exit(FAILED);
}

fn kill_descendants(ancestor: u32) {
    for child in children(ancestor) {
        // A stopped process starts no further one. An error means that it has ended.
        if signal_process(child, Signal::STOP).is_ok() {
            kill_descendants(child);
            signal_process(child, Signal::KILL).ok();
        }
    }
}
