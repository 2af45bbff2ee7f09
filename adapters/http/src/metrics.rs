//! Metrics for Prometheus (`docs/METRICS.md`). They do not need answers of the node, because a
//! server in trouble is the one to look at.

use http::StatusCode;
use prometheus::{GaugeVec, IntCounterVec, Opts, Registry};
use std::time::Duration;
use tenure_core::base::time::HostTime;
use tenure_host::LogRateLimiter;
use tenure_host::metrics::register;
use tenure_rt::clock;

/// The metrics of this server, including those of HTTP.
pub(crate) struct HttpMetrics {
    pub(crate) registry: Registry,
    started_at: HostTime,
    responses: IntCounterVec,
    group_lag: GaugeVec,
    /// Limits how often failures are logged.
    pub(crate) failures: LogRateLimiter,
}

impl HttpMetrics {
    pub(crate) fn new(registry: Registry) -> Self {
        let responses = Opts::new("tenure_http_responses_total", "HTTP answers, by status.");
        let help = "The age of the oldest change of users and zones that a group lacks.";
        let group_lag = GaugeVec::new(Opts::new("tenure_group_lag_seconds", help), &["group"]);
        Self {
            group_lag: register(&registry, group_lag),
            responses: register(&registry, IntCounterVec::new(responses, &["status"])),
            registry,
            started_at: clock::now(),
            failures: LogRateLimiter::default(),
        }
    }

    pub(crate) fn count_response(&self, status: StatusCode) {
        self.responses.with_label_values(&[status.as_str()]).inc();
    }

    /// Replaces the lags of all groups.
    pub(crate) fn set_group_lags<'a>(&self, lags: impl Iterator<Item = (&'a str, Duration)>) {
        self.group_lag.reset();
        for (name, lag) in lags {
            self.group_lag
                .with_label_values(&[name])
                .set(lag.as_secs_f64());
        }
    }

    /// How long this server has been running.
    pub(crate) fn uptime(&self) -> Duration {
        clock::now().since(self.started_at)
    }
}
