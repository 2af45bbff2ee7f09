//! Detects that no server exists at the given addresses.

use std::io;
use std::time::Duration;
use tenure_core::base::time::HostTime;

/// Counts refused connections until a server answers.
#[derive(Debug)]
pub(crate) struct UnreachableDetector {
    /// How long connections may be refused. `None` means no limit.
    timeout: Option<Duration>,
    started_at: HostTime,
    servers: usize,
    refusal_count: usize,
}

impl UnreachableDetector {
    pub(crate) const fn new(timeout: Option<Duration>, servers: usize, now: HostTime) -> Self {
        Self {
            timeout,
            started_at: now,
            servers,
            refusal_count: 0,
        }
    }

    /// A server answered. So refusals do not count from here on: the servers may only be away for a
    /// while.
    pub(crate) const fn on_server_answered(&mut self) {
        self.timeout = None;
    }

    /// Counts a failed connection. Returns whether to give up.
    pub(crate) fn on_connect_error(&mut self, error: &io::Error, now: HostTime) -> bool {
        self.refusal_count = match error.kind() {
            io::ErrorKind::ConnectionRefused => self.refusal_count + 1,
            _ => 0,
        };
        let is_over = |timeout| now.since(self.started_at) >= timeout;
        self.refusal_count >= self.servers && self.timeout.is_some_and(is_over)
    }
}
