//! Decides when to warn about a peer that stays unreachable.

use crate::peer_link::LinkError;
use std::time::Duration;
use tenure_core::base::time::HostTime;
use tenure_rt::tls::is_other_cluster_error;

/// How long attempts fail before the first warning. A restart takes less.
const WARN_AFTER: Duration = Duration::from_secs(5);
/// The pause between two warnings about one peer.
const WARN_EVERY: Duration = Duration::from_secs(60);

/// The failed attempts to connect to one peer since its last connection.
#[derive(Debug, Default)]
pub(super) struct Outage {
    warn_at: Option<HostTime>,
}

impl Outage {
    /// Records a failed attempt. Returns whether to warn.
    pub(super) fn record_failure(&mut self, now: HostTime) -> bool {
        let warn_at = self.warn_at.get_or_insert(now.plus(WARN_AFTER));
        let is_due = now >= *warn_at;
        if is_due {
            *warn_at = now.plus(WARN_EVERY);
        }
        is_due
    }
}

impl LinkError {
    /// Whether the peer gave no answer. Refusals and invalid answers have their own log lines.
    pub(super) fn is_unreachable(&self) -> bool {
        matches!(self, Self::TimedOut | Self::Closed)
            || matches!(self, Self::Io(error) if !is_other_cluster_error(error))
    }
}

#[cfg(test)]
mod tests {
    use super::Outage;
    use tenure_core::base::time::HostTime;

    #[test]
    fn a_lasting_outage_is_reported_once_a_minute() {
        let mut outage = Outage::default();
        let is_due =
            |second: &u64| outage.record_failure(HostTime::from_nanos(second * 1_000_000_000));
        let warned: Vec<u64> = (100..240).filter(is_due).collect();
        assert_eq!(warned, [105, 165, 225]);
    }
}
