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
    /// The input for the node, if the wall clock showed another `time` than expected between the
    /// host times `before` and `after`.
    pub(crate) fn on_reading(
        &mut self,
        before: HostTime,
        time: TimeOfDay,
        after: HostTime,
    ) -> Option<Input> {
        let is_news = |(at, last): (HostTime, TimeOfDay)| {
            // A thread that was interrupted between the clocks has seen no step.
            after.since(before) < PRECISION
                && last.plus(after.since(at)).distance_to(time) > PRECISION
        };
        self.0.is_none_or(is_news).then(|| {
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
            reader.on_reading(host(before), time, host(after)).is_some()
        };
        assert!(reports(0, 5000, 0));
        assert!(!reports(1000, 6003, 1000));
        assert!(!reports(2000, 7000, 2500), "the thread was interrupted");
        assert!(reports(3000, 4000, 3000));
        assert!(!reports(4000, 5000, 4000));
    }
}
