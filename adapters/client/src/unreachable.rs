//! Detects that no server exists at the given addresses.

use std::io;
use std::time::Duration;
use tenure_core::base::time::HostTime;

/// Counts refused connections until a server answers.
#[derive(Debug)]
pub(crate) struct UnreachableDetector {
    /// How long connections may be refused. `None` means no limit.
    patience: Option<Duration>,
    began: HostTime,
    servers: usize,
    in_a_row: usize,
}

impl UnreachableDetector {
    pub(crate) const fn new(timeout: Option<Duration>, servers: usize, now: HostTime) -> Self {
        Self {
            patience: timeout,
            began: now,
            servers,
            in_a_row: 0,
        }
    }

    /// A server answered. So refusals do not count from here on: the servers may only be away for a
    /// while.
    pub(crate) const fn on_server_answered(&mut self) {
        self.patience = None;
    }

    /// Counts a failed connection. Returns whether to give up.
    pub(crate) fn on_connect_error(&mut self, error: &io::Error, now: HostTime) -> bool {
        self.in_a_row = match error.kind() {
            io::ErrorKind::ConnectionRefused => self.in_a_row + 1,
            _ => 0,
        };
        let is_over = |timeout| now.since(self.began) >= timeout;
        self.in_a_row >= self.servers && self.patience.is_some_and(is_over)
    }
}
