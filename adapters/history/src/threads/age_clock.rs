//! The time by which events become too old. A clock that is wrong must not delete the history.

use crate::store::CLOCK_ERROR_MAX;
use std::time::Duration;
use tenure_core::base::time::{HostTime, TimeOfDay};

/// How long a step forward must last before it counts. On a leader, both clocks are the same one.
const STEP_ACCEPTED_AFTER: Duration = Duration::from_secs(24 * 3600);

/// The earlier of two clocks: this server's, and the leader's as it has run on since the last entry.
#[derive(Debug, Default)]
pub(super) struct AgeClock {
    last_entry: Option<Reading>,
    /// The last result that followed the clocks.
    accepted: Option<Reading>,
}

#[derive(Clone, Copy, Debug)]
struct Reading {
    time: TimeOfDay,
    at: HostTime,
}

impl Reading {
    fn advanced_to(self, host: HostTime) -> TimeOfDay {
        self.time.plus(host.since(self.at))
    }
}

impl AgeClock {
    /// The time at host time `at`, when the last entry has the time `entry` and the wall clock shows `own`.
    pub(super) fn now(&mut self, entry: TimeOfDay, at: HostTime, own: TimeOfDay) -> TimeOfDay {
        self.last_entry.take_if(|last| last.time != entry);
        let leader = self.last_entry.get_or_insert(Reading { time: entry, at });
        let time = own.min(leader.advanced_to(at));
        if let Some(accepted) = self.accepted
            && time > accepted.advanced_to(at).plus(CLOCK_ERROR_MAX)
            && at.since(accepted.at) < STEP_ACCEPTED_AFTER
        {
            return accepted.advanced_to(at);
        }
        // A history without an entry has no time that a step could start from.
        self.accepted = (entry > TimeOfDay::ZERO).then_some(Reading { time, at });
        time
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn events_age_in_an_idle_cluster_but_not_by_a_wrong_clock() {
        let mut clock = AgeClock::default();
        let mut now = |entry: u64, host, own: u64| {
            let [entry, own] = [entry, own].map(|seconds| TimeOfDay::from_millis(seconds * 1000));
            let host = HostTime::ZERO.plus(Duration::from_secs(host));
            clock.now(entry, host, own).as_millis() / 1000
        };
        assert_eq!(now(0, 0, 5000), 0);
        assert_eq!(now(5000, 0, 5000), 5000);
        assert_eq!(now(5000, 700, 5700), 5700);
        assert_eq!(
            now(5000, 800, 900_000),
            5800,
            "this server's clock has jumped"
        );
        assert_eq!(
            now(900_000, 900, 5900),
            5900,
            "the leader's clock has jumped"
        );
        assert_eq!(now(900_100, 1000, 900_100), 6000, "both have");
        assert_eq!(now(900_100, 88_000, 987_100), 987_100, "a day later");
    }
}
