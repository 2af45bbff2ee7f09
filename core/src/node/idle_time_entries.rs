//! Entries that only carry the time, so that ttls and waits end in a cluster without requests.

use super::Node;
use crate::base::feature_level::Level;
use crate::base::limits::BACKLOG_PAUSE;
use crate::base::time::{ClusterTime, HostTime};
use core::time::Duration;

/// While a deadline is pending, the log gets a timestamp at least this often (rule 19). This limits
/// how much agreed time a change of leader can lose.
const STAMP_INTERVAL: Duration = Duration::from_secs(10);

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

    fn time_entry_due_at(&self) -> Option<ClusterTime> {
        let (deadline, last) = (self.machine.next_deadline()?, self.machine.stamp());
        // Below that level a backlog holds up all zones, so it must end as soon as possible.
        if deadline == last && self.machine.level() >= Level::SENDER_TIME {
            return Some(last.plus(BACKLOG_PAUSE));
        }
        Some(deadline.min(last.plus(STAMP_INTERVAL)))
    }

    /// When the leader must check for expired deadlines. Agreed time never runs faster than the
    /// host's clock, so this is not too late. It may be too early if agreed time stood still; then
    /// the leader checks again.
    pub(super) fn expiry_wake_at(&self) -> Option<HostTime> {
        let is_settled = self.replica.accepted() == self.machine.applied();
        let (due, (stamp, at)) = (self.time_entry_due_at()?, self.replica.last_leader_time()?);
        let wait = due.since(stamp).max(Duration::from_millis(1));
        is_settled.then(|| at.plus(wait).max(self.now.plus(Duration::from_millis(1))))
    }
}
