//! Entries that only carry the time, so that ttls and waits end in a cluster without requests.

use super::Node;
use crate::base::feature_level::Level;
use crate::base::limits::BACKLOG_PAUSE;
use crate::base::time::{ClusterTime, HostTime};
use core::time::Duration;

/// While a deadline is pending, the log gets a timestamp at least this often (rule 19). This limits
/// how much agreed time a change of leader can lose.
const STAMP_INTERVAL: Duration = Duration::from_secs(10);
/// A new leader begins with this interval and doubles it. Otherwise no lease would end at a server that
/// crashes every few seconds.
const FIRST_STAMP_INTERVAL: Duration = Duration::from_secs(1);

impl Node {
    /// The leader writes an entry when a deadline has passed, and from time to time while one is
    /// pending. It writes none while another entry is on its way, since that carries a timestamp
    /// too.
    pub(super) fn request_time_entry_if_due(&mut self) {
        let Some(stamp) = self.replica.leader_time(self.now) else {
            return;
        };
        let is_settled = self.replica.accepted() == self.machine.applied();
        if is_settled && self.time_entry_due_at().is_some_and(|due| due <= stamp) {
            self.replica.request_time_entry();
        }
    }

    /// Without a successor, the time since the last entry would be lost.
    pub(super) fn request_time_entry_before_stop(&mut self) {
        if self.machine.next_deadline().is_some() {
            self.replica.request_time_entry();
        }
    }

    fn time_entry_due_at(&self) -> Option<ClusterTime> {
        let deadline = self.machine.next_deadline()?;
        let last = self.machine.stamp();
        // Below that level a backlog holds up all zones, so it must end as soon as possible.
        if deadline == last && self.machine.level() >= Level::SENDER_TIME {
            return Some(last.plus(BACKLOG_PAUSE));
        }
        let led_for = self.now.since(self.replica.leading_since()?);
        let interval = (led_for / 2).clamp(FIRST_STAMP_INTERVAL, STAMP_INTERVAL);
        Some(deadline.min(last.plus(interval)))
    }

    /// When the leader must check for expired deadlines. Agreed time never runs faster than the
    /// host's clock, so this is not too late. It may be too early if agreed time stood still; then
    /// the leader checks again.
    pub(super) fn expiry_wake_at(&self) -> Option<HostTime> {
        let is_settled = self.replica.accepted() == self.machine.applied();
        let due = self.time_entry_due_at()?;
        let (stamp, at) = self.replica.last_leader_time()?;
        let wait = due.since(stamp).max(Duration::from_millis(1));
        is_settled.then(|| at.plus(wait).max(self.now.plus(Duration::from_millis(1))))
    }
}
