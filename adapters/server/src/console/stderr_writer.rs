//! Writes the log to standard error without blocking the server.

use super::line_queue::{FLUSH_TIMEOUT, LineQueue};
use std::io::{self, Write};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

/// The queue of this process.
static MESSAGES: OnceLock<Arc<LineQueue>> = OnceLock::new();
/// Whether lines bypass that queue.
static IS_DIRECT: AtomicBool = AtomicBool::new(false);

/// Returns to the start of the line on a terminal, and erases it.
const ERASE: &[u8] = b"\r\x1b[K";
/// Whether the last line on the terminal shows progress, and has no line end.
static SHOWS_PROGRESS: AtomicBool = AtomicBool::new(false);

/// Starts the thread that writes the lines of this process. `left_out_line` formats the line with
/// the number of dropped lines.
///
/// # Errors
///
/// The system cannot create a thread.
pub fn start_thread(left_out_line: fn(u64) -> String) -> io::Result<()> {
    let messages = LineQueue::spawn_writer(io::stderr(), left_out_line)?;
    // A second call has no effect: its thread gets no lines.
    drop(MESSAGES.set(messages));
    Ok(())
}

/// Waits until all lines are written, for at most a second.
pub fn flush() {
    if let Some(messages) = MESSAGES.get() {
        messages.flush(FLUSH_TIMEOUT);
    }
}

/// Makes room for standard output on the same terminal, which would overtake the queue.
pub fn erase_progress_and_flush() {
    if SHOWS_PROGRESS.load(Ordering::Relaxed) {
        StderrWriter.show_progress("");
    }
    flush();
}

/// Waits until all lines are written, however long that takes. Later lines are written directly.
pub fn stop_queueing() {
    if let Some(messages) = MESSAGES.get() {
        messages.flush(Duration::MAX);
        IS_DIRECT.store(true, Ordering::Relaxed);
    }
}

/// Writes whole lines to standard error. Between [`start_thread`] and [`stop_queueing`] it never blocks.
#[derive(Clone, Copy, Debug, Default)]
pub struct StderrWriter;

impl StderrWriter {
    /// Replaces the last line of the terminal. The next lines that are written erase this text.
    pub(crate) fn show_progress(self, text: &str) {
        SHOWS_PROGRESS.store(!text.is_empty(), Ordering::Relaxed);
        drop(write_or_enqueue(&[ERASE, text.as_bytes()].concat()));
    }
}

fn write_or_enqueue(bytes: &[u8]) -> io::Result<()> {
    match MESSAGES.get() {
        Some(messages) if !IS_DIRECT.load(Ordering::Relaxed) => messages.enqueue(bytes),
        _ => io::stderr().write_all(bytes)?,
    }
    Ok(())
}

impl Write for StderrWriter {
    fn write(&mut self, lines: &[u8]) -> io::Result<usize> {
        match SHOWS_PROGRESS.swap(false, Ordering::Relaxed) {
            true => write_or_enqueue(&[ERASE, lines].concat())?,
            false => write_or_enqueue(lines)?,
        }
        Ok(lines.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
