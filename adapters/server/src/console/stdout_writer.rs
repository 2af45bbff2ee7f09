//! Writes a server's banner and reports to standard output without blocking the server.

use super::line_queue::{FLUSH_TIMEOUT, LineQueue};
use super::stderr_writer;
use std::io::{self, IsTerminal as _, Write};
use std::sync::{Arc, OnceLock};

/// The queue of this process, from its first text on. `None` if the system has no thread for it.
static QUEUE: OnceLock<Option<Arc<LineQueue>>> = OnceLock::new();

/// Prints `text` after all earlier texts, without waiting for the reader.
pub fn print(text: &str) {
    let left_out_line = |count| format!("({count} lines were left out)\n");
    match QUEUE.get_or_init(|| LineQueue::spawn_writer(Stdout, left_out_line).ok()) {
        Some(queue) => queue.enqueue(text.as_bytes()),
        None => print_and_wait(text.as_bytes()),
    }
}

/// Waits until all texts are written, for at most a second.
pub fn flush() {
    if let Some(Some(queue)) = QUEUE.get() {
        queue.flush(FLUSH_TIMEOUT);
    }
}

/// Prints `text` on this thread. It is no error if the reader is gone.
pub fn print_and_wait(text: &[u8]) {
    let mut out = io::stdout().lock();
    if out.is_terminal() {
        stderr_writer::erase_progress_and_flush(); // or the text would continue a line of progress
    }
    if out.write_all(text).and_then(|()| out.flush()).is_err() {
        tracing::debug!("standard output is closed");
    }
}

struct Stdout;

impl Write for Stdout {
    fn write(&mut self, text: &[u8]) -> io::Result<usize> {
        print_and_wait(text);
        Ok(text.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
