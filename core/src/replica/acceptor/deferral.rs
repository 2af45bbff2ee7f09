//! Decides whether the work of a follower that the majority does not need may be deferred (rule 53). Such
//! a follower asks this for its syncs, and the leader for its messages.
//!
//! Followers of lower rank stay prompt. Whether they really suffice shows in the time from an accept
//! to its decision: if that grows, the spare follower was needed, and the next attempt comes after a longer
//! and longer run of entries.

use crate::base::ids::Slot;
use crate::base::time::HostTime;
use core::time::Duration;

/// The longest delay. Entries that are further apart than this gain nothing by it.
const DELAY_MAX: Duration = Duration::from_millis(5);
/// The entries of a batch: half of the accepts that a leader sends without an answer, so that it never
/// stops sending.
pub(in crate::replica) const BATCH_ENTRIES_MAX: usize = 8;
/// The resolution of the host's timers.
const TIMEOUT_MIN: Duration = Duration::from_millis(1);
/// How often the run of entries before a new attempt doubles.
const FAILURES_MAX: u32 = 6;
/// The weight of a new sample in the mean, as a divisor.
const MEAN_OVER: u32 = 16;

#[derive(Clone, Debug, Default)]
pub(in crate::replica) struct Deferral {
    last_slot: Slot,
    last_accept: HostTime,
    /// The entries that came in quick succession, since an attempt began or ended.
    streak: u32,
    /// How many attempts in a row have ended early.
    failures: u32,
    /// Whether the last attempt lasted. Then the next one waits only for a new mean.
    has_succeeded: bool,
    /// An undecided slot, and when it was accepted.
    probe: Option<(Slot, HostTime)>,
    /// The mean time from an accept to its decision.
    decision_time: Duration,
    /// During an attempt, that mean at its beginning.
    baseline: Option<Duration>,
}

impl Deferral {
    pub(in crate::replica) const fn is_active(&self) -> bool {
        self.baseline.is_some()
    }

    /// When work that has waited `since` then is due: soon, or when a decision is overdue. `None` if no
    /// work may wait.
    pub(in crate::replica) fn deadline(&self, since: HostTime) -> Option<HostTime> {
        Some(self.overdue_at()?.min(since.plus(DELAY_MAX)))
    }

    /// During an attempt, when the oldest undecided entry counts as waiting for the deferred work.
    fn overdue_at(&self) -> Option<HostTime> {
        let usual = self.baseline?;
        // Less than a whole delay, so that a decision which had to wait for it is overdue.
        let timeout = (usual * 3).clamp(TIMEOUT_MIN, usual + DELAY_MAX * 3 / 4);
        Some(self.probe.map_or(HostTime::MAX, |(_, at)| at.plus(timeout)))
    }

    /// Counts an entry. `streak_min` of them in quick succession begin the first attempt.
    pub(in crate::replica) fn on_accepted(&mut self, slot: Slot, now: HostTime, streak_min: u32) {
        if now.since(self.last_accept) >= DELAY_MAX {
            self.has_succeeded |= self.is_active() && self.streak > MEAN_OVER;
            self.stop();
        }
        self.last_slot = slot;
        self.last_accept = now;
        self.probe.get_or_insert((slot, now));
        self.streak = self.streak.saturating_add(1);
        let needed = match self.has_succeeded {
            true => streak_min.min(MEAN_OVER),
            false => streak_min << self.failures,
        };
        if !self.is_active() && self.streak > needed && self.decision_time <= DELAY_MAX * 3 / 4 {
            self.streak = 1;
            self.baseline = Some(self.decision_time);
        }
    }

    /// Notes that all slots up to `decided` are decided, and ends an attempt that delays decisions.
    pub(in crate::replica) fn on_decided(&mut self, decided: Slot, now: HostTime) {
        let is_overdue = self.overdue_at().is_some_and(|at| at <= now);
        if let Some((_, at)) = self.probe.take_if(|(slot, _)| *slot <= decided) {
            let sample = now.since(at).min(DELAY_MAX);
            self.decision_time = (self.decision_time * (MEAN_OVER - 1) + sample) / MEAN_OVER;
            // The decision may have come with the next entry.
            self.probe = (self.last_slot > decided).then_some((self.last_slot, self.last_accept));
        }
        let is_slower = |prompt: Duration| self.decision_time > prompt * 5 / 4;
        if self.baseline.is_some_and(is_slower) || is_overdue {
            // If the follower is needed, that shows at once. A later rise is mostly one of the load.
            self.has_succeeded = self.streak > MEAN_OVER;
            self.failures = match self.has_succeeded {
                true => 0,
                false => (self.failures + 1).min(FAILURES_MAX),
            };
            self.stop();
        }
    }

    pub(in crate::replica) const fn stop(&mut self) {
        self.streak = 0;
        self.baseline = None;
    }

    /// Stops, because decisions arrive too late to be measured.
    pub(in crate::replica) const fn stop_without_sample(&mut self) {
        self.stop();
        self.probe = None;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// One client, and no other follower that answers in time.
    #[test]
    fn a_follower_that_is_needed_tries_less_and_less_often() {
        for sync in [200, 1000, 1500, 2400, 3500].map(Duration::from_micros) {
            let mut follower = Deferral::default();
            let mut now = HostTime::ZERO;
            let mut delayed = 0;
            for slot in (1..=4000).map(Slot::new) {
                follower.on_accepted(slot, now, 64);
                if let Some(deadline) = follower.deadline(now) {
                    now = deadline;
                    delayed += 1;
                    follower.on_decided(slot.before(), now);
                }
                now = now.plus(sync);
                follower.on_decided(slot, now);
            }
            assert_eq!(delayed, 5, "{sync:?}");
        }
    }

    #[test]
    fn an_entry_that_brings_the_decision_of_the_last_one_can_become_overdue() {
        let mut deferral = Deferral::default();
        let now = HostTime::ZERO;
        deferral.on_accepted(Slot::new(1), now, 0);
        deferral.on_accepted(Slot::new(2), now, 0);
        deferral.on_decided(Slot::new(1), now);
        assert_eq!(deferral.deadline(now), Some(now.plus(TIMEOUT_MIN)));
    }

    #[test]
    fn one_late_decision_interrupts_a_long_attempt_only_briefly() {
        let mut deferral = Deferral::default();
        let mut now = HostTime::ZERO;
        let mut prompt = 0;
        for slot in 1..=400 {
            deferral.on_accepted(Slot::new(slot), now, 64);
            prompt += u32::from(!deferral.is_active());
            now = now.plus(Duration::from_micros(if slot == 200 { 4000 } else { 500 }));
            deferral.on_decided(Slot::new(slot), now);
        }
        assert_eq!(prompt, 64 + MEAN_OVER);
    }
}
