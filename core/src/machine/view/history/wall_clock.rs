//! Converts agreed time to the time of day.
//!
//! Agreed time stands still without a majority, so the difference between the two changes. The leader
//! logs it (`node/time_of_day.rs`), and all servers therefore give an event the same time, also when
//! they apply the log again. Earlier differences are kept for the starts of grants that are older.
//!
//! After the leader's clock steps back by up to a minute, recorded time runs at half speed until the clock
//! has caught up. After a larger step, times occur twice.

use crate::base::feature_level::Level;
use crate::base::limits::CLOCK_STEPS_MAX;
use crate::base::time::{ClusterTime, TimeOfDay};
use crate::machine::Machine;
use crate::protocol::log_codec;
use alloc::vec::Vec;
use core::ops::RangeInclusive;
use core::time::Duration;

/// If a leader's clock is behind by at most this much, the time of day runs at half its speed until that
/// clock has caught up. If it went back, two holders of an exclusive lock would seem to overlap, and if it
/// stood still, grants would last no time. A larger step is the correction of a wrong clock, which must
/// not slow the time down for years.
const CATCH_UP_MAX: Duration = Duration::from_secs(60);
/// A step back of this size is the drift of working clocks, which a leader logs from 100 ms on.
const RELIABLE_STEP_MAX: Duration = Duration::from_millis(200);

/// The differences between agreed time and the time of day, the oldest first.
#[derive(Clone, Debug, Default, Eq, PartialEq)]
pub(in crate::machine) struct WallClock {
    steps: Vec<ClockStep>,
}

/// A difference between agreed time and the time of day.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(in crate::machine) struct ClockStep {
    /// It applies to agreed times after this one. The first step also applies to all earlier ones.
    pub(in crate::machine) after: ClusterTime,
    /// The time of day of agreed time zero, if the difference had always been this one.
    pub(in crate::machine) origin: TimeOfDay,
    /// The earliest time of day that this step gives.
    pub(in crate::machine) floor: TimeOfDay,
    /// From this agreed time on, the floor rises at half speed. Below the fourth level it never does.
    pub(in crate::machine) floor_rises_from: ClusterTime,
}

impl ClockStep {
    fn time_at(&self, stamp: ClusterTime) -> TimeOfDay {
        let floor = self.floor.plus(stamp.since(self.floor_rises_from) / 2);
        self.leader_time_at(stamp).max(floor)
    }

    fn leader_time_at(&self, stamp: ClusterTime) -> TimeOfDay {
        self.origin.plus(stamp.since(ClusterTime::ZERO))
    }
}

impl WallClock {
    /// The clock with these steps. `None` if they are not in order.
    pub(in crate::machine) fn from_steps(steps: Vec<ClockStep>) -> Option<Self> {
        let is_sorted = steps.is_sorted_by(|one, next| one.after < next.after);
        is_sorted.then_some(Self { steps })
    }

    pub(in crate::machine) fn steps(&self) -> &[ClockStep] {
        &self.steps
    }

    fn time_at(&self, stamp: ClusterTime) -> Option<TimeOfDay> {
        let step = match self.steps.last()? {
            last if last.after < stamp => last,
            _ => {
                let later = self.steps.partition_point(|step| step.after < stamp);
                self.steps.get(later.saturating_sub(1))?
            }
        };
        Some(step.time_at(stamp))
    }

    /// The times around each step back, with the agreed time of the step. The clock was set
    /// at an unknown moment between two entries, at most the step's size after the first one. A
    /// grant that spans the step is dated by the new clock, at most that size before the step. A time that
    /// has slowed down is right again at most that size after it.
    fn periods_around_steps_back(
        &self,
    ) -> impl Iterator<Item = (ClusterTime, RangeInclusive<TimeOfDay>)> {
        let pairs = self.steps.iter().zip(self.steps.iter().skip(1));
        pairs.filter_map(|(before, step)| {
            let reached = before.time_at(step.after);
            let resumed = step.leader_time_at(step.after);
            let size = reached.since(resumed);
            (size > RELIABLE_STEP_MAX)
                .then(|| (step.after, resumed.minus(size)..=reached.plus(size)))
        })
    }

    /// Records that agreed time `stamp` is `time`. That changes no time up to `after`.
    fn add_step(&mut self, after: ClusterTime, stamp: ClusterTime, time: TimeOfDay, level: Level) {
        let reached = self.time_at(after).unwrap_or_default();
        let is_near = reached.since(time) <= CATCH_UP_MAX;
        self.steps.pop_if(|last| last.after == after);
        self.steps.push(ClockStep {
            after,
            origin: time.minus(stamp.since(ClusterTime::ZERO)),
            floor: if is_near { reached } else { TimeOfDay::ZERO },
            floor_rises_from: if level >= Level::VERSION_0_3 {
                stamp
            } else {
                ClusterTime::MAX
            },
        });
        if self.steps.len() > CLOCK_STEPS_MAX {
            self.remove_smallest_step();
        }
    }

    /// Forgets the step that changes the times least, but never the one in force.
    fn remove_smallest_step(&mut self) {
        let older = self.steps.split_last().map_or(&[][..], |(_, older)| older);
        let pairs = older.iter().zip(older.iter().enumerate().skip(1));
        let smallest =
            pairs.min_by_key(|(before, (_, step))| before.origin.distance_to(step.origin));
        if let Some((_, (index, _))) = smallest {
            self.steps.remove(index);
        }
    }
}

impl Machine {
    /// The time of day at an agreed time. `None` until a leader has logged it.
    pub fn time_of_day(&self, stamp: ClusterTime) -> Option<TimeOfDay> {
        self.wall_clock.time_at(stamp)
    }

    /// The time of day at which a claim began. If the clock was set back since then, to before that
    /// time, the claim keeps its age.
    pub(super) fn start_time_of_day(&self, since: ClusterTime) -> Option<TimeOfDay> {
        let now = self.time_of_day(self.stamp)?;
        let began = self.time_of_day(since)?;
        Some(match now < began {
            true => now.minus(self.stamp.since(since)),
            false => began,
        })
    }

    /// The times whose holders may be wrong because a leader's clock was set back. A step counts
    /// for twice the history's age, by when the events around it are deleted.
    pub(crate) fn unreliable_periods(&self) -> Vec<RangeInclusive<TimeOfDay>> {
        let age_max = Duration::from_millis(self.shared.retention().age_ms.saturating_mul(2));
        let periods = self.wall_clock.periods_around_steps_back();
        let recent = periods.filter(|(stamp, _)| self.stamp.since(*stamp) <= age_max);
        recent.map(|(_, period)| period).collect()
    }

    /// Records that agreed time goes on at this time of day, in a cluster that is restored.
    pub(in crate::machine) fn resume_wall_clock_at(&mut self, time: TimeOfDay) {
        if self.level >= Level::SENDER_TIME {
            self.wall_clock
                .add_step(self.stamp, self.stamp, time, self.level);
        }
    }

    /// Applies a command of the entry with this `stamp`, if it is a notice of the time of day.
    /// Programs of the first two levels cannot read one.
    pub(in crate::machine) fn apply_if_time_notice(
        &mut self,
        command: &[u8],
        stamp: ClusterTime,
    ) -> bool {
        let time = log_codec::decode_time_notice(command);
        let time = time.filter(|_| self.level >= Level::SENDER_TIME);
        time.inspect(|time| {
            self.wall_clock
                .add_step(self.stamp, stamp, *time, self.level)
        })
        .is_some()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOON: u64 = 1_800_000_000_000;

    fn stamp(ms: u64) -> ClusterTime {
        ClusterTime::ZERO.plus(Duration::from_millis(ms))
    }

    /// Adds a step for the entry at agreed millisecond `ms`, which follows one a millisecond earlier.
    fn step(clock: &mut WallClock, ms: u64, time: u64) {
        clock.add_step(
            stamp(ms - 1),
            stamp(ms),
            TimeOfDay::from_millis(time),
            Level::LATEST,
        );
    }

    fn time(clock: &WallClock, ms: u64) -> u64 {
        clock.time_at(stamp(ms)).unwrap().as_millis()
    }

    #[test]
    fn an_outage_does_not_move_the_times_before_it() {
        let mut clock = WallClock::default();
        assert_eq!(clock.time_at(stamp(5)), None);
        step(&mut clock, 100, NOON);
        step(&mut clock, 200, NOON + 3_600_000);
        assert_eq!(time(&clock, 40), NOON - 60);
        assert_eq!(time(&clock, 199), NOON + 99);
        assert_eq!(time(&clock, 201), NOON + 3_600_001);
    }

    #[test]
    fn the_time_slows_down_for_a_clock_that_is_slightly_behind() {
        let mut clock = WallClock::default();
        step(&mut clock, 100, NOON);
        step(&mut clock, 200, NOON - 400);
        assert_eq!(time(&clock, 300), NOON + 149);
        assert_eq!(time(&clock, 1200), NOON + 600);
        let periods = Vec::from_iter(clock.periods_around_steps_back());
        let [first, last] = [NOON - 400, NOON + 599].map(TimeOfDay::from_millis);
        assert!(matches!(&periods[..], [(_, it)] if it.contains(&first) && it.contains(&last)));
    }

    #[test]
    fn drift_makes_no_period_unreliable() {
        let mut clock = WallClock::default();
        step(&mut clock, 100, NOON);
        step(&mut clock, 1100, NOON + 890);
        assert_eq!(clock.periods_around_steps_back().count(), 0);
    }

    #[test]
    fn below_the_fourth_level_the_time_stands_still_as_on_older_servers() {
        let mut clock = WallClock::default();
        step(&mut clock, 100, NOON);
        let behind = TimeOfDay::from_millis(NOON - 400);
        clock.add_step(stamp(199), stamp(200), behind, Level::SENDER_TIME);
        assert_eq!(time(&clock, 300), NOON + 99);
        assert_eq!(clock.periods_around_steps_back().count(), 1);
    }

    #[test]
    fn a_clock_that_was_years_ahead_does_not_stop_the_time() {
        let mut clock = WallClock::default();
        step(&mut clock, 100, 2 * NOON);
        step(&mut clock, 200, NOON);
        assert_eq!(time(&clock, 300), NOON + 100);
    }

    #[test]
    fn small_corrections_are_forgotten_before_an_outage() {
        let mut clock = WallClock::default();
        step(&mut clock, 100, NOON);
        step(&mut clock, 200, NOON + 3_600_000);
        for number in 1..1000 {
            step(
                &mut clock,
                200 + number * 10,
                NOON + 3_600_000 + number * 110,
            );
        }
        assert_eq!(clock.steps().len(), CLOCK_STEPS_MAX);
        assert_eq!(time(&clock, 150), NOON + 50);
        assert_eq!(time(&clock, 205), NOON + 3_600_005);
    }
}
