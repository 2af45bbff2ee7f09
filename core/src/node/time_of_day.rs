//! The leader logs the time of day, so that all servers give events the same times.
//!
//! It adds a notice to its first entry of commands, and to the next one whenever agreed time and its
//! clock have drifted apart. The notice is in the entry whose events it dates, so not even the first
//! event after an outage gets a time from before it. An idle cluster writes nothing.

use super::Node;
use crate::base::feature_level::Level;
use crate::base::ids::{Ballot, Slot};
use crate::base::time::{ClusterTime, HostTime, TimeOfDay};
use crate::protocol::log_codec;
use core::time::Duration;

/// The drift at which the time of day is logged again.
const DRIFT_MAX: Duration = Duration::from_millis(100);

/// What this server knows and has logged about the time of day.
#[derive(Debug, Default)]
pub(super) struct TimeOfDayLog {
    /// The last reading of the host's wall clock.
    reading: Option<(HostTime, TimeOfDay)>,
    logged: Option<LoggedTime>,
}

/// A notice that this server wrote as the leader: at the agreed time `stamp`, its wall clock showed `time`.
#[derive(Clone, Copy, Debug)]
pub(super) struct LoggedTime {
    ballot: Ballot,
    stamp: ClusterTime,
    time: TimeOfDay,
}

impl Node {
    pub(super) const fn on_wall_clock_read(&mut self, at: HostTime, time: TimeOfDay) {
        self.time_of_day.reading = Some((at, time));
    }

    /// What this server's wall clock shows, once the host has read it.
    pub(super) fn local_time_of_day(&self) -> Option<TimeOfDay> {
        self.time_of_day
            .reading
            .map(|(at, time)| time.plus(self.now.since(at)))
    }

    /// Call this before the replica is flushed. If a notice is due, gives it to the replica for its next
    /// entry, and returns it for [`Self::settle_time_notice`].
    pub(super) fn offer_time_notice(&mut self) -> Option<LoggedTime> {
        let time = self.local_time_of_day()?;
        // The level of a new cluster is unknown until its first entry is applied.
        let is_level_known = self.machine.applied() > Slot::default();
        if is_level_known && self.machine.level() < Level::SENDER_TIME {
            self.time_of_day.logged = None;
            return None;
        }
        let current = LoggedTime {
            ballot: self.replica.ballot(),
            stamp: self.replica.leader_time(self.now)?,
            time,
        };
        let is_still_accurate = |last: LoggedTime| {
            let expected = last.time.plus(current.stamp.since(last.stamp));
            last.ballot == current.ballot && expected.distance_to(current.time) < DRIFT_MAX
        };
        if self.time_of_day.logged.is_some_and(is_still_accurate) {
            return None;
        }
        // After an upgrade, locks may be held while the log has no time of day yet, which the history needs
        // for them. Static locks are never renewed, so write an entry now instead of waiting for a request.
        if self.machine.has_grants() && self.machine.time_of_day(current.stamp).is_none() {
            self.replica.request_time_entry();
        }
        let notice = log_codec::encode_time_notice(current.time);
        self.replica.replace_entry_note(Some(notice));
        Some(current)
    }

    /// Call this after the flush. Records the notice as logged if an entry has taken it. Otherwise
    /// withdraws it, because its time would be out of date in a later entry.
    pub(super) fn settle_time_notice(&mut self, offered: LoggedTime) {
        if self.replica.replace_entry_note(None).is_none() {
            self.time_of_day.logged = Some(offered);
        }
    }
}
