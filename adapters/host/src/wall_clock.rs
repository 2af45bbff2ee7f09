//! Gives the node the time of day, when the wall clock has moved against the host's clock.

use std::time::Duration;
use tenure_core::base::time::{HostTime, TimeOfDay};
use tenure_core::node::input::Input;

/// A smaller difference is not reported, and a reading that takes longer is not used.
const PRECISION: Duration = Duration::from_millis(10);

/// The last reading that the node has got.
#[derive(Debug, Default)]
pub(crate) struct WallClockReader(Option<(HostTime, TimeOfDay)>);

impl WallClockReader {
    /// The input for the node, if the wall clock showed another `time` than expected. It was read right
    /// after the host time `before`. Only an unexpected time needs a second reading of `now`.
    pub(crate) fn on_reading(
        &mut self,
        before: HostTime,
        time: TimeOfDay,
        now: impl FnOnce() -> HostTime,
    ) -> Option<Input> {
        let expected = self.0.map(|(at, last)| last.plus(before.since(at)));
        if expected.is_some_and(|expected| expected.distance_to(time) <= PRECISION) {
            return None;
        }
        let after = now();
        // A thread that was interrupted between the clocks has seen no step.
        (expected.is_none() || after.since(before) < PRECISION).then(|| {
            self.0 = Some((after, time));
            Input::WallClock { at: after, time }
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_first_reading_and_steps_are_reported() {
        let mut reader = WallClockReader::default();
        let host = |ms| HostTime::ZERO.plus(Duration::from_millis(ms));
        let mut reports = |before, time, after| {
            let time = TimeOfDay::from_millis(time);
            reader
                .on_reading(host(before), time, || host(after))
                .is_some()
        };
        assert!(reports(0, 5000, 0));
        assert!(!reports(1000, 6003, 1000));
        assert!(!reports(2000, 7000, 2500), "the thread was interrupted");
        assert!(reports(3000, 4000, 3000));
        assert!(!reports(4000, 5000, 4000));
    }
}
