//! Detects that no server exists at the given addresses.

use std::io;
use std::time::Duration;
use tenure_core::base::time::HostTime;
use tenure_rt::net::RouteError;

/// Counts refused connections until a server answers.
#[derive(Debug)]
pub(super) struct UnreachableDetector {
    /// How long connections may be refused. `None` means no limit.
    timeout: Option<Duration>,
    started_at: HostTime,
    refusal_count: usize,
    has_answered: bool,
}

impl UnreachableDetector {
    pub(super) const fn new(timeout: Option<Duration>, now: HostTime) -> Self {
        Self {
            timeout,
            started_at: now,
            refusal_count: 0,
            has_answered: false,
        }
    }

    /// A server answered. So refusals do not count from here on: the servers may only be away for a
    /// while.
    pub(super) const fn on_server_answered(&mut self) {
        self.has_answered = true;
    }

    /// Counts a failed connection. Returns whether to give up on that many `addresses`.
    pub(super) fn on_connect_error(
        &mut self,
        error: &io::Error,
        addresses: usize,
        now: HostTime,
    ) -> bool {
        let is_permanent = RouteError::of(error).is_some_and(RouteError::is_permanent);
        self.refusal_count = match error.kind() {
            io::ErrorKind::ConnectionRefused => self.refusal_count + 1,
            _ if is_permanent => self.refusal_count + 1,
            // A name may have an address for IPv6 on a machine without it.
            io::ErrorKind::AddrNotAvailable => self.refusal_count,
            _ => 0,
        };
        let is_over = |timeout| now.since(self.started_at) >= timeout;
        !self.has_answered
            && self.refusal_count >= addresses
            && (is_permanent || self.timeout.is_some_and(is_over))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A server that answered once may be starting again.
    #[test]
    fn refused_connections_end_no_call_of_a_client_that_had_an_answer() {
        let refused = io::Error::from(io::ErrorKind::ConnectionRefused);
        let late = io::Error::from(io::ErrorKind::TimedOut);
        let timeout = Duration::from_secs(1);
        let begun = HostTime::ZERO;
        let mut refusals = UnreachableDetector::new(Some(timeout), begun);
        let over = begun.plus(timeout);
        assert!(!refusals.on_connect_error(&refused, 2, begun));
        assert!(
            !refusals.on_connect_error(&refused, 2, begun),
            "one may be starting"
        );
        assert!(refusals.on_connect_error(&refused, 2, over));
        assert!(
            !refusals.on_connect_error(&late, 2, over),
            "one may be there"
        );
        assert!(!refusals.on_connect_error(&refused, 2, over));
        assert!(refusals.on_connect_error(&refused, 2, over));
        refusals.on_server_answered();
        assert!(!refusals.on_connect_error(&refused, 2, over));
    }
}
