//! Shows the progress of long work in one line of standard error, if that is a terminal.

use crate::console::stderr_writer::StderrWriter;
use std::fmt;
use std::io::{self, IsTerminal as _};
use std::pin::pin;
use std::time::Duration;
use tenure_core::base::time::HostTime;
use tenure_rt::clock;

/// The time between two updates of the line.
pub(crate) const INTERVAL: Duration = Duration::from_millis(200);

/// The line. It is erased when this is dropped.
#[derive(Debug)]
pub struct ProgressLine {
    next_update: HostTime,
    is_shown: bool,
}

impl ProgressLine {
    /// None if standard error is no terminal, or one that cannot erase a line.
    pub fn new_if_terminal() -> Option<Self> {
        let is_dumb = std::env::var_os("TERM").is_some_and(|term| term == "dumb");
        (io::stderr().is_terminal() && !is_dumb).then(|| Self {
            next_update: clock::now(),
            is_shown: false,
        })
    }

    /// Shows this text, unless the last update is too recent.
    pub fn update(&mut self, text: impl fmt::Display) {
        if clock::now() >= self.next_update {
            (self.next_update, self.is_shown) = (clock::now().plus(INTERVAL), true);
            StderrWriter.show_progress(&text.to_string());
        }
    }

    /// Replaces the line with one that stays, if it was ever shown.
    pub(crate) fn finish(self, text: &str) {
        if self.is_shown {
            drop(io::Write::write_all(&mut StderrWriter, text.as_bytes()));
        }
    }
}

impl Drop for ProgressLine {
    fn drop(&mut self) {
        if self.is_shown {
            StderrWriter.show_progress("");
        }
    }
}

/// A line that counts bytes. It is erased when this is dropped.
#[derive(Debug)]
pub struct Progress {
    line: Option<ProgressLine>,
    count: ByteCount,
}

#[derive(Debug)]
struct ByteCount {
    label: &'static str,
    done: u64,
    total: Option<u64>,
}

impl Progress {
    /// Begins work on `total` bytes, if their number is known.
    pub fn of_bytes(label: &'static str, total: Option<u64>) -> Self {
        let done = 0;
        Self {
            line: ProgressLine::new_if_terminal(),
            count: ByteCount { label, done, total },
        }
    }

    /// Counts further bytes as done.
    pub fn add_bytes(&mut self, bytes: usize) {
        self.count.done += bytes as u64;
        if let Some(line) = &mut self.line {
            line.update(&self.count);
        }
    }
}

impl fmt::Display for ByteCount {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {} MiB", self.label, self.done >> 20)?;
        let percent = self
            .total
            .and_then(|total| (self.done * 100).checked_div(total));
        percent.map_or(Ok(()), |percent| write!(f, ", {percent} %"))
    }
}

/// Shows `label` and the seconds that have passed, until `work` is done.
pub async fn show_elapsed<T>(label: &str, work: impl Future<Output = T>) -> T {
    let mut work = pin!(work);
    let began = clock::now();
    let Some(mut line) = ProgressLine::new_if_terminal() else {
        return work.await;
    };
    loop {
        let seconds = clock::now().since(began).as_secs();
        line.update(format!("{label}: {seconds} s"));
        if let Some(done) = clock::timeout(INTERVAL, &mut work).await {
            return done;
        }
    }
}

/// Shows `label` until `work` is done, which blocks its thread and cannot count its steps.
pub(crate) fn show_while_blocking<T>(label: &str, work: impl FnOnce() -> T) -> T {
    let mut line = ProgressLine::new_if_terminal();
    if let Some(line) = &mut line {
        line.update(format!("{label} …"));
    }
    work()
}

#[cfg(test)]
mod tests {
    use super::ByteCount;

    #[test]
    fn a_percentage_is_shown_if_the_total_is_known() {
        let cases = [
            (Some(12 << 20), "Saving: 3 MiB, 25 %"),
            (Some(0), "Saving: 3 MiB"),
            (None, "Saving: 3 MiB"),
        ];
        for (total, expected) in cases {
            let (label, done) = ("Saving", 3 << 20);
            assert_eq!(ByteCount { label, done, total }.to_string(), expected);
        }
    }
}
