//! How long a request of a waiting claim may stay open.
//!
//! Only a missing answer tells a client that its server hangs, and only a missing request tells a server
//! behind a proxy that its client has died. Both must be noticed before the claim's turn, so the time
//! grows with the position. The server only suggests it, since the client must set its timeout.
//!
//! If a queue speeds up while a server hangs, the turn of a claim there can come before its client notices.
//! The claim is then passed over until it returns to its position. To keep the lock for it instead would
//! let one hung server stall the queue for as long as the longest request.

use std::time::Duration;
use tenure_core::base::time::HostTime;

/// What clients choose without a suggestion.
const INTERVAL_MIN: Duration = Duration::from_secs(2);
/// Below the default timeouts of proxies. The shortest is that of Envoy's routes, with 15 s.
const INTERVAL_MAX: Duration = Duration::from_secs(14);
/// Half of the time that each claim ahead is assumed to need, unless the queue is seen to be faster.
const TIME_PER_POSITION: Duration = Duration::from_millis(100);
/// The position is checked after this part of the time that it allows.
const CHECK_DIVISOR: u32 = 4;

/// The progress of one claim in its queue.
pub(crate) struct WaitPace {
    position: u32,
    seen_at: HostTime,
    /// Half of the expected time until the claim's turn.
    leeway: Duration,
}

impl WaitPace {
    pub(crate) fn new(position: u64, now: HostTime) -> Self {
        let position = u32::try_from(position).unwrap_or(u32::MAX);
        Self {
            position,
            seen_at: now,
            leeway: TIME_PER_POSITION * position,
        }
    }

    /// The pace after the claim has moved to this position.
    pub(crate) fn at_position(&self, position: u64, now: HostTime) -> Self {
        let mut next = Self::new(position, now);
        let passed = self.position.saturating_sub(next.position);
        if let Some(each) = now.since(self.seen_at).checked_div(passed) {
            next.leeway = (each / 2).min(TIME_PER_POSITION) * next.position;
        }
        next
    }

    /// The `ask_again` for the next request, in milliseconds, unless the turn is near.
    pub(crate) fn suggested_ms(&self) -> Option<u64> {
        let interval = self.leeway.min(INTERVAL_MAX);
        (interval > INTERVAL_MIN).then(|| tenure_rt::clock::millis(interval))
    }

    /// When to check the position during a request that lasts until `end`. `None` if that is soon enough.
    pub(crate) fn next_check(&self, end: HostTime) -> Option<HostTime> {
        let at = self
            .seen_at
            .plus((self.leeway / CHECK_DIVISOR).max(INTERVAL_MIN));
        (end.since(at) > INTERVAL_MIN).then_some(at)
    }

    /// Whether the turn has come too near for a request that lasts until `end`.
    pub(crate) fn is_too_late(&self, end: HostTime) -> bool {
        end.since(self.seen_at) > self.leeway
    }
}

#[cfg(test)]
mod tests {
    use super::{Duration, HostTime, WaitPace};

    fn at(seconds: u64) -> HostTime {
        HostTime::default().plus(Duration::from_secs(seconds))
    }

    #[test]
    fn the_interval_grows_with_the_position_up_to_the_timeouts_of_proxies() {
        let suggested =
            [0, 20, 21, 139, u64::MAX].map(|it| WaitPace::new(it, at(0)).suggested_ms());
        assert_eq!(
            suggested,
            [None, None, Some(2100), Some(13_900), Some(14_000)]
        );
    }

    #[test]
    fn only_a_fast_queue_shortens_a_request() {
        let mut pace = WaitPace::new(200, at(0));
        assert_eq!(pace.next_check(at(14)), Some(at(5)));
        pace = pace.at_position(180, at(5));
        assert!(!pace.is_too_late(at(14)));
        pace = pace.at_position(120, at(8));
        assert!(pace.is_too_late(at(14)));
        assert_eq!(pace.suggested_ms(), Some(3000));
    }

    #[test]
    fn a_distant_claim_needs_no_check() {
        assert_eq!(WaitPace::new(500, at(0)).next_check(at(14)), None);
    }
}
