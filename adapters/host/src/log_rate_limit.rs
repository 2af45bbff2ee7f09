//! Limits how often a line of the log is written.

use std::sync::Mutex;
use tenure_core::base::time::HostTime;
use tenure_rt::lock;

/// Lines that are written in one second.
const LINES_PER_SECOND: u32 = 10;

/// Lets ten lines a second through, and counts the others.
#[derive(Debug, Default)]
pub struct LogRateLimiter(Mutex<LogRateWindow>);

#[derive(Debug, Default)]
struct LogRateWindow {
    number: u64,
    logged: u32,
    suppressed: u64,
}

impl LogRateLimiter {
    /// How many were left out since the last line; none if this one is to be, too.
    pub fn try_admit_line(&self, now: HostTime) -> Option<u64> {
        let mut second = lock(&self.0);
        let number = window_number(now);
        if second.number != number {
            (second.number, second.logged) = (number, 0);
        }
        if second.logged == LINES_PER_SECOND {
            second.suppressed += 1;
            return None;
        }
        second.logged += 1;
        Some(std::mem::take(&mut second.suppressed))
    }

    /// How many were left out, once their second is over: for a log in which no other line may follow.
    pub fn take_suppressed_count(&self, now: HostTime) -> u64 {
        let mut second = lock(&self.0);
        match second.number == window_number(now) {
            true => 0,
            false => std::mem::take(&mut second.suppressed),
        }
    }
}

const fn window_number(now: HostTime) -> u64 {
    now.as_nanos() / 1_000_000_000
}

#[cfg(test)]
mod tests {
    use super::{LINES_PER_SECOND, LogRateLimiter};
    use tenure_core::base::time::HostTime;

    #[test]
    fn of_many_lines_a_second_some_are_told_and_the_others_are_counted() {
        let lines = LogRateLimiter::default();
        let at = |millis: u64| HostTime::from_nanos(millis * 1_000_000);
        let logged = |from: u64| {
            (0..50)
                .filter(|more| lines.try_admit_line(at(from + more)).is_some())
                .count()
        };
        assert_eq!(logged(7_000), usize::try_from(LINES_PER_SECOND).unwrap());
        assert_eq!(lines.try_admit_line(at(8_000)), Some(40));
        assert_eq!(lines.try_admit_line(at(8_001)), Some(0));
        logged(9_000);
        assert_eq!(
            lines.take_suppressed_count(at(9_999)),
            0,
            "there may be more of them"
        );
        assert_eq!(lines.take_suppressed_count(at(10_000)), 40);
        assert_eq!(lines.take_suppressed_count(at(10_001)), 0);
    }
}
