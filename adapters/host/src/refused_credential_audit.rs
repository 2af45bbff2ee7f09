//! Audit lines for credentials that are refused before a request reaches the node: certificates,
//! invitations, and headers that cannot be read.

use crate::log_rate_limit::LogRateLimiter;
use std::net::IpAddr;
use std::sync::LazyLock;
use tenure_rt::clock;
use tracing::field::display;

/// Logs that the credential of a client was refused, at most ten times a second.
pub fn log_refused_credential(from: Option<IpAddr>, reason: &str) {
    static LINES: LazyLock<LogRateLimiter> = LazyLock::new(LogRateLimiter::default);
    if let Some(untold) = LINES.try_admit_line(clock::now()) {
        let from = from.map(display);
        let untold = (untold > 0).then_some(untold);
        tracing::warn!(target: "audit", from, untold, "refused: {reason}");
    }
}
