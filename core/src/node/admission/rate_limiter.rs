//! Limits how many changes zones and users start per second at this server.

use crate::base::ids::ZoneId;
use crate::base::time::HostTime;
use alloc::collections::BTreeMap;
use core::num::NonZeroU32;
use core::time::Duration;

const SECOND: Duration = Duration::from_secs(1);

/// A leaky bucket for each limit of a zone or user (the "virtual scheduling" of ITU-T I.371). It
/// needs to store only the time when the bucket will be empty. A user whose rights have different
/// rates has a bucket for each.
#[derive(Debug, Default)]
pub(in crate::node) struct RateLimiter<K = ZoneId> {
    empty_at: BTreeMap<(K, NonZeroU32), HostTime>,
    /// When the empty buckets were last removed.
    swept_at: HostTime,
}

impl<K: Ord> RateLimiter<K> {
    /// Whether one more may begin at this rate per second. All of one second may come at once.
    pub(in crate::node) fn has_capacity(&self, of: K, rate: NonZeroU32, now: HostTime) -> bool {
        let empty_at = self.empty_at.get(&(of, rate)).copied();
        next_empty_at(empty_at.unwrap_or_default(), rate, now) <= now.plus(SECOND)
    }

    /// Counts one more.
    pub(in crate::node) fn consume(&mut self, of: K, rate: NonZeroU32, now: HostTime) {
        if self.swept_at.plus(SECOND) <= now {
            self.empty_at.retain(|_, empty_at| *empty_at > now);
            self.swept_at = now;
        }
        let empty_at = self.empty_at.entry((of, rate)).or_default();
        *empty_at = next_empty_at(*empty_at, rate, now);
    }
}

fn next_empty_at(empty_at: HostTime, rate: NonZeroU32, now: HostTime) -> HostTime {
    now.max(empty_at).plus(SECOND / rate.get())
}

/// Events that are reported at most once per second and zone, with their number.
#[derive(Debug, Default)]
pub(in crate::node) struct AlarmThrottle {
    limiter: RateLimiter,
    suppressed: BTreeMap<ZoneId, u64>,
}

impl AlarmThrottle {
    /// Counts an event. If it is time to report, this returns how many events there were since the
    /// last report.
    pub(in crate::node) fn record_and_take_count(
        &mut self,
        zone: ZoneId,
        now: HostTime,
    ) -> Option<u64> {
        let untold = self.suppressed.entry(zone).or_default();
        *untold += 1;
        let is_due = self.limiter.has_capacity(zone, NonZeroU32::MIN, now);
        is_due.then(|| {
            self.limiter.consume(zone, NonZeroU32::MIN, now);
            core::mem::take(untold)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_second_of_them_may_come_at_once_and_then_so_many_in_a_second() {
        let mut rates = RateLimiter::default();
        let (zone, rate) = (ZoneId::new(1), NonZeroU32::new(4).unwrap());
        let mut admitted = |ms, zone| {
            let now = HostTime::ZERO.plus(Duration::from_millis(ms));
            let admitted = (0..9).filter(|_| {
                let has_capacity = rates.has_capacity(zone, rate, now);
                if has_capacity {
                    rates.consume(zone, rate, now);
                }
                has_capacity
            });
            admitted.count()
        };
        assert_eq!(admitted(1_000, zone), 4);
        assert_eq!(admitted(1_000, ZoneId::new(2)), 4, "each has its own");
        assert_eq!(admitted(1_249, zone), 0);
        assert_eq!(admitted(1_250, zone), 1);
        assert_eq!(admitted(2_000, zone), 3);
        assert_eq!(admitted(9_000, zone), 4);
        assert_eq!(rates.empty_at.len(), 1, "empty buckets are removed");
    }
}
