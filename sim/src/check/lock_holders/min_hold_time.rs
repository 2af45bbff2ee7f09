//! A lease that is released with a minimum time keeps others out until that long after its grant, but no
//! longer than if it expired. Its lock delay follows.

use super::{LockChecker, LostGrant, after_ms};
use tenure_core::base::ids::{Fence, ZoneId};
use tenure_core::base::time::ClusterTime;
use tenure_core::protocol::key::Key;

impl LockChecker {
    /// A grant is about to be released with a minimum time. Returns whether its locks stay closed.
    pub fn begin_min_hold_time(
        &mut self,
        zone: ZoneId,
        fence: Fence,
        at_least_ms: u64,
        stamp: ClusterTime,
    ) -> bool {
        let Some(live) = self.live.get(&(zone, fence)) else {
            return false;
        };
        let requested = after_ms(live.since, at_least_ms);
        let end = live.deadline.map_or(requested, |it| it.min(requested));
        if end <= stamp || live.revoked_end.is_some() {
            return false;
        }
        let lost = LostGrant {
            parts: live.parts.clone(),
            until: after_ms(end, live.delay_ms),
            min_hold_end: Some(end),
        };
        self.lost.insert((zone, fence), lost);
        true
    }

    /// An operator ended the minimum time of a released grant. Returns whether there was one left.
    pub fn end_min_hold_time(&mut self, zone: ZoneId, fence: Fence, stamp: ClusterTime) -> bool {
        let Some(lost) = self.lost.get_mut(&(zone, fence)) else {
            return false;
        };
        let Some(end) = lost.min_hold_end.take_if(|end| *end > stamp) else {
            return false;
        };
        lost.until = stamp.plus(lost.until.since(end));
        if lost.until == stamp {
            self.lost.remove(&(zone, fence));
        }
        true
    }

    pub(super) fn record_closed_locks(&mut self, stamp: ClusterTime) {
        for ((zone, _), lost) in &self.lost {
            let end = self.grace.extend_deadline(lost.until).min(stamp);
            for part in lost.parts.iter() {
                let until = self
                    .closed_until
                    .entry((*zone, part.key.clone()))
                    .or_default();
                *until = end.max(*until);
            }
        }
    }

    /// Until when a minimum time or a lock delay has kept a lock without a holder from all claims.
    pub fn closed_until(&self, zone: ZoneId, key: &Key) -> ClusterTime {
        let until = self.closed_until.get(&(zone, key.clone()));
        until.copied().unwrap_or_default()
    }
}
