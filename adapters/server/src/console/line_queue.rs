//! A bounded queue of lines, and the thread that writes them.
//!
//! A write to a standard stream may block forever or fail: the program that reads it may hang or be
//! gone, or the disk below may be full. Neither the node nor a request waits for this thread. Lines that
//! do not fit or cannot be written are dropped and counted.

use prometheus::IntCounter;
use std::io::{self, Write};
use std::sync::{Arc, Condvar, LazyLock, Mutex, MutexGuard, PoisonError};
use std::thread;
use std::time::Duration;

/// The maximum size of the queue.
const WAITING_BYTES_MAX: usize = 1 << 20;
/// How long a process that ends waits until its last lines are written.
pub(super) const FLUSH_TIMEOUT: Duration = Duration::from_secs(1);

/// Counts dropped lines, for Prometheus.
pub(crate) static LEFT_OUT: LazyLock<IntCounter> = LazyLock::new(|| {
    let help = "Log lines that were dropped, because standard error did not accept them in time.";
    let counter = IntCounter::new("tenure_messages_left_out_total", help);
    counter.expect("the name is valid")
});

pub(super) struct LineQueue {
    queue: Mutex<LineBuffer>,
    /// Notified when there are lines to write.
    has_lines: Condvar,
    /// Notified when lines were written.
    written: Condvar,
    dropped_line: fn(u64) -> String,
}

#[derive(Default)]
struct LineBuffer {
    lines: Vec<u8>,
    /// Whether the thread is writing other lines.
    is_writing: bool,
    /// How many lines were dropped since the last one that was written.
    dropped: u64,
}

impl LineQueue {
    pub(super) fn spawn_writer(
        to: impl Write + Send + 'static,
        left_out_line: fn(u64) -> String,
    ) -> io::Result<Arc<Self>> {
        let messages = Arc::new(Self {
            queue: Mutex::default(),
            has_lines: Condvar::new(),
            written: Condvar::new(),
            dropped_line: left_out_line,
        });
        let writer = Arc::clone(&messages);
        let thread = thread::Builder::new().name("messages".to_owned());
        thread.spawn(move || writer.run_writer(to))?;
        Ok(messages)
    }

    fn lock_buffer(&self) -> MutexGuard<'_, LineBuffer> {
        tenure_rt::lock(&self.queue)
    }

    pub(super) fn enqueue(&self, lines: &[u8]) {
        let mut queue = self.lock_buffer();
        if queue.lines.len() + lines.len() > WAITING_BYTES_MAX {
            return queue.count_dropped(1);
        }
        if queue.dropped > 0 {
            let line = (self.dropped_line)(std::mem::take(&mut queue.dropped));
            queue.lines.extend_from_slice(line.as_bytes());
        }
        queue.lines.extend_from_slice(lines);
        self.has_lines.notify_one();
    }

    fn run_writer(&self, mut to: impl Write) {
        let mut lines = Vec::new();
        loop {
            {
                let waits = |queue: &mut LineBuffer| queue.lines.is_empty();
                let queue = self.has_lines.wait_while(self.lock_buffer(), waits);
                let mut queue = queue.unwrap_or_else(PoisonError::into_inner);
                std::mem::swap(&mut queue.lines, &mut lines);
                queue.is_writing = true;
            }
            let written = to.write_all(&lines);
            let mut queue = self.lock_buffer();
            queue.is_writing = false;
            if written.is_err() {
                let count = lines.iter().filter(|byte| **byte == b'\n').count();
                queue.count_dropped(count as u64);
            }
            self.written.notify_all();
            lines.clear();
        }
    }

    pub(super) fn flush(&self, timeout: Duration) {
        let waits = |queue: &mut LineBuffer| queue.is_writing || !queue.lines.is_empty();
        let queue = self.lock_buffer();
        drop(self.written.wait_timeout_while(queue, timeout, waits));
    }
}

impl LineBuffer {
    fn count_dropped(&mut self, lines: u64) {
        self.dropped += lines;
        LEFT_OUT.inc_by(lines);
    }
}

#[cfg(test)]
mod tests {
    use super::{LineQueue, WAITING_BYTES_MAX};
    use std::io::{self, BufRead as _, BufReader, Write};
    use std::thread;
    use std::time::Duration;

    /// A writer never waits for the reader. The reader later gets the number of missing lines.
    #[test]
    fn lines_that_are_not_read_are_left_out_and_counted() {
        let (reader, writer) = io::pipe().expect("the system has pipes");
        let left_out_line = |count| format!("left out {count}\n");
        let messages = LineQueue::spawn_writer(writer, left_out_line).expect("there is a thread");
        let line = format!("{}\n", "x".repeat(1023));
        let most = WAITING_BYTES_MAX / line.len();
        // More lines than a pipe can hold.
        messages.enqueue(line.repeat(most).as_bytes());
        while !messages.lock_buffer().lines.is_empty() {
            thread::yield_now();
        }
        for _ in 0..most + 7 {
            messages.enqueue(line.as_bytes());
        }
        messages.flush(Duration::from_millis(1));

        let mut lines = BufReader::new(reader).lines().map_while(Result::ok);
        for _ in 0..2 * most {
            assert_eq!(lines.next().map(|line| line.len()), Some(1023));
        }
        messages.enqueue(b"last\n");
        assert_eq!(lines.next().as_deref(), Some("left out 7"));
        assert_eq!(lines.next().as_deref(), Some("last"));
        messages.flush(Duration::from_secs(20));
        assert!(!messages.lock_buffer().is_writing, "all is written");
    }

    /// A disk that is full for the first write.
    struct FullOnceWriter<W>(Option<io::Error>, W);

    impl<W: Write> Write for FullOnceWriter<W> {
        fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
            match self.0.take() {
                Some(error) => Err(error),
                None => self.1.write(bytes),
            }
        }

        fn flush(&mut self) -> io::Result<()> {
            self.1.flush()
        }
    }

    #[test]
    fn lines_that_can_not_be_written_end_nothing_and_are_counted() {
        let (reader, writer) = io::pipe().expect("the system has pipes");
        let full = FullOnceWriter(Some(io::ErrorKind::StorageFull.into()), writer);
        let left_out_line = |count| format!("left out {count}\n");
        let messages = LineQueue::spawn_writer(full, left_out_line).expect("there is a thread");
        messages.enqueue(b"one\ntwo\n");
        messages.flush(Duration::from_secs(20));
        messages.enqueue(b"three\n");
        let mut lines = BufReader::new(reader).lines().map_while(Result::ok);
        assert_eq!(lines.next().as_deref(), Some("left out 2"));
        assert_eq!(lines.next().as_deref(), Some("three"));
    }
}
