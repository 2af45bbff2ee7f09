//! The clock of a host: it drifts, jumps and stands still, and never goes back.

use crate::Nanos;
use tenure_core::base::time::HostTime;

/// The most drift of a clock that keeps its specification, in parts per million. Clients count
/// their deadlines with twice this as margin.
pub const DRIFT_PPM_MAX: i64 = 500;

/// The part of `ttl_ms` that a client may rely on, in nanoseconds, if its clock and the server's
/// clock may both drift: ttl * (1 - 2 rho).
pub const fn lease_validity_ns(ttl_ms: u64) -> u64 {
    ttl_ms * (1_000_000 - 2 * DRIFT_PPM_MAX.unsigned_abs())
}

/// The clock of one host.
#[derive(Clone, Debug, Default)]
pub struct Clock {
    anchor_true: Nanos,
    anchor_local: u64,
    rate_ppm: i64,
    last_read: u64,
}

impl Clock {
    /// A clock that shows `local` at true time `now`, and runs `rate_ppm` too fast.
    pub const fn new(now: Nanos, local: u64, rate_ppm: i64) -> Self {
        Self {
            anchor_true: now,
            anchor_local: local,
            rate_ppm,
            last_read: local,
        }
    }

    /// Whether the clock runs too fast or too slow.
    pub const fn is_drifting(&self) -> bool {
        self.rate_ppm != 0
    }

    fn drifted_time(&self, now: Nanos) -> u64 {
        let elapsed = i128::from(now.saturating_sub(self.anchor_true));
        let local = elapsed + elapsed * i128::from(self.rate_ppm) / 1_000_000;
        self.anchor_local
            .saturating_add(u64::try_from(local).unwrap_or(0))
    }

    /// The time that the clock shows. If its source went back, it stands still, as a host's clock
    /// must.
    pub fn read(&mut self, now: Nanos) -> HostTime {
        self.last_read = self.last_read.max(self.drifted_time(now));
        HostTime::from_nanos(self.last_read)
    }

    /// The first moment at which the clock shows at least `local`, if it is not changed before.
    pub fn true_time_of(&self, now: Nanos, local: HostTime) -> Nanos {
        let target = local.as_nanos();
        if target <= self.last_read.max(self.drifted_time(now)) {
            return now;
        }
        let ahead = i128::from(target - self.anchor_local);
        let elapsed = ahead * 1_000_000 / (1_000_000 + i128::from(self.rate_ppm)) + 2;
        self.anchor_true + u64::try_from(elapsed).unwrap_or(0)
    }

    fn reset_anchor(&mut self, now: Nanos) {
        self.anchor_local = self.drifted_time(now);
        self.anchor_true = now;
    }

    /// Makes the source jump forward.
    pub fn jump_forward(&mut self, now: Nanos, by: Nanos) {
        self.reset_anchor(now);
        self.anchor_local = self.anchor_local.saturating_add(by);
    }

    /// Makes the source jump back.
    pub fn jump_back(&mut self, now: Nanos, by: Nanos) {
        self.read(now);
        self.reset_anchor(now);
        self.anchor_local = self.anchor_local.saturating_sub(by);
    }

    /// Stops the clock until `until`. It goes on from the same time.
    pub fn freeze(&mut self, now: Nanos, until: Nanos) {
        self.reset_anchor(now);
        self.anchor_true = until;
    }

    /// Makes the clock keep its specification from now on. If the source had gone back, the clock
    /// goes on from what it shows.
    pub fn repair(&mut self, now: Nanos, rate_ppm: i64) {
        self.reset_anchor(now);
        self.anchor_local = self.anchor_local.max(self.last_read);
        self.rate_ppm = rate_ppm;
    }

    /// Makes the clock run `rate_ppm` too fast from now on.
    pub fn set_rate(&mut self, now: Nanos, rate_ppm: i64) {
        self.reset_anchor(now);
        self.rate_ppm = rate_ppm;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_clock_never_goes_back() {
        let mut clock = Clock::new(0, 1_000, 200);
        let before = clock.read(5_000_000);
        clock.jump_back(5_000_000, 1_000_000);
        assert_eq!(clock.read(5_500_000), before);
        assert!(clock.read(7_000_000) > before);
    }

    #[test]
    fn a_frozen_clock_goes_on_from_where_it_stood() {
        let mut clock = Clock::new(0, 1_000, 0);
        clock.freeze(500, 9_000);
        assert_eq!(clock.read(8_999), HostTime::from_nanos(1_500));
        assert_eq!(clock.true_time_of(600, HostTime::from_nanos(1_502)), 9_004);
        assert_eq!(clock.read(9_004), HostTime::from_nanos(1_504));
    }

    #[test]
    fn when_is_the_moment_at_which_it_shows_it() {
        let mut clock = Clock::new(100, 5_000_000_000, -300);
        let target = HostTime::from_nanos(5_010_000_000);
        let moment = clock.true_time_of(100, target);
        assert!(clock.clone().read(moment - 10) < target);
        assert!(clock.read(moment) >= target);
    }
}
