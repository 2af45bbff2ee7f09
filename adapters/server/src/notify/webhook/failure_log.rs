//! Counts the attempts of the webhook, and logs its failures seldom.

use prometheus::{IntCounterVec, Opts};
use std::sync::LazyLock;
use std::time::Duration;
use tenure_core::base::time::HostTime;
use tenure_host::metrics::VALID;
use tenure_rt::clock;

/// The least time between two warnings.
const WARN_EVERY: Duration = Duration::from_mins(1);

const DELIVERED: &str = "delivered";
const FAILED: &str = "failed";

/// Counts the attempts, for Prometheus.
pub(crate) static POSTED: LazyLock<IntCounterVec> = LazyLock::new(|| {
    let help = "Attempts to post the state of this server to the webhook, by `result`: `delivered` or `failed`.";
    let opts = Opts::new("tenure_notifications_total", help);
    let counters = IntCounterVec::new(opts, &["result"]).expect(VALID);
    for result in [DELIVERED, FAILED] {
        counters.with_label_values(&[result]).reset();
    }
    counters
});

/// What the log has said about the webhook.
pub(super) struct WebhookOutcomes {
    /// The host and the port. The rest of the URL may contain a secret.
    receiver: String,
    warned_at: Option<HostTime>,
    /// The failures since the last warning.
    suppressed: u64,
    /// Whether the last line of the log is a warning.
    is_failing: bool,
}

impl WebhookOutcomes {
    pub(super) const fn new(receiver: String) -> Self {
        Self {
            receiver,
            warned_at: None,
            suppressed: 0,
            is_failing: false,
        }
    }

    pub(super) fn record(&mut self, posted: &Result<(), String>) {
        let result = if posted.is_ok() { DELIVERED } else { FAILED };
        POSTED.with_label_values(&[result]).inc();
        let receiver = &self.receiver;
        let now = clock::now();
        match posted {
            Ok(()) if self.is_failing => {
                tracing::info!(%receiver, "the webhook is notified again");
                self.is_failing = false;
            }
            Ok(()) => {}
            Err(reason) if self.warned_at.is_none_or(|at| now.since(at) >= WARN_EVERY) => {
                let untold = std::mem::take(&mut self.suppressed);
                tracing::warn!(%receiver, untold, "the webhook can't be notified: {reason}");
                (self.warned_at, self.is_failing) = (Some(now), true);
            }
            Err(_) => self.suppressed += 1,
        }
    }
}
