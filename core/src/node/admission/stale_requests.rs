//! Refuses requests that were delayed before they reached the node.
//!
//! A proxy, a kernel buffer or a paused process can hold a request for any time. The log remembers
//! a key for 60 s, so a later copy would be executed again. A client therefore names the log index
//! of the last answer that it had when it sent the request. The request was sent after the time of
//! that entry, and may take effect for `REQUEST_TIMEOUT` from there.
//!
//! Why an index and not a time: a client's clock need not agree with any other, and the time that a
//! server has heard can go back when a majority restarts. The time of an applied entry cannot. The
//! price is a second attempt if the client's last answer is old.

use crate::base::feature_level::Level;
use crate::base::ids::Slot;
use crate::base::limits::REQUEST_TIMEOUT;
use crate::base::time::{ClusterTime, HostTime};
use crate::node::Node;
use crate::node::input::{ClientRequest, Request};
use crate::node::output::Failure;
use alloc::collections::VecDeque;
use core::time::Duration;

/// The time of an entry is known to within this much, rounded down.
const RESOLUTION: Duration = Duration::from_millis(100);
/// If the last entry is older than this, its index would leave a retry too little time.
const RECENT_ENTRY_AGE_MAX: Duration = Duration::from_secs(5);

/// The times of recently applied entries: about `REQUEST_TIMEOUT / RESOLUTION` of them.
#[derive(Debug, Default)]
pub(in crate::node) struct EntryTimes(VecDeque<(Slot, ClusterTime)>);

impl EntryTimes {
    /// Notes the time of an applied entry.
    pub(in crate::node) fn record(&mut self, slot: Slot, stamp: ClusterTime) {
        let last = self.0.back();
        if last.is_some_and(|(_, last)| stamp.since(*last) < RESOLUTION) {
            return;
        }
        self.0.push_back((slot, stamp));
        let is_recent = |(_, time): &(Slot, ClusterTime)| stamp.since(*time) <= REQUEST_TIMEOUT;
        self.0.retain(is_recent);
    }

    /// A time that is not later than that of the entry in `slot`. `None` if the entry is too old.
    fn time_at_or_before(&self, slot: Slot) -> Option<ClusterTime> {
        let later = self.0.partition_point(|(known, _)| *known <= slot);
        self.0.get(later.checked_sub(1)?).map(|(_, stamp)| *stamp)
    }
}

/// Until when a request may take effect, by its `sent_after`.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(in crate::node) struct Deadline(ClusterTime);

impl Deadline {
    /// The request names no index.
    pub(in crate::node) const NONE: Self = Self(ClusterTime::MAX);
    /// The time was over when the request arrived. Every entry refuses it.
    pub(in crate::node) const MISSED: Self = Self(ClusterTime::ZERO);

    pub(in crate::node) const fn time(self) -> ClusterTime {
        self.0
    }
}

/// Whether a late copy of this request could do harm. Renewals never shorten unless they name their
/// predecessor, and a session is closed only once.
const fn needs_deadline(request: &ClientRequest) -> bool {
    let is_harmless = matches!(
        request,
        ClientRequest::Renew { .. }
            | ClientRequest::KeepAlive { .. }
            | ClientRequest::CloseSession { .. }
    );
    !is_harmless && !request.is_read()
}

impl Node {
    pub(in crate::node) fn arrival_time(&self, request: &Request) -> HostTime {
        let arrived = request.timing.arrived;
        arrived.map_or(self.now, |arrived| arrived.min(self.now))
    }

    /// Refuses a change that has waited at this server for so long that its client has given up.
    pub(in crate::node) fn check_request_age(&self, request: &Request) -> Result<(), Failure> {
        let waited = self.now.since(self.arrival_time(request));
        if waited >= REQUEST_TIMEOUT && !request.body.is_read() {
            return Err(Failure::Stalled);
        }
        Ok(())
    }

    /// The deadline of a request. The log of the first level has none.
    pub(in crate::node) fn request_deadline(&self, request: &Request) -> Deadline {
        let applies = needs_deadline(&request.body) && self.machine.level() >= Level::IN_TIME;
        let Some(slot) = request.timing.sent_after.filter(|_| applies) else {
            return Deadline::NONE;
        };
        let sent = if slot >= self.machine.applied() {
            Some(self.machine.stamp())
        } else {
            self.entry_times.time_at_or_before(slot)
        };
        let end = sent.map(|sent| sent.plus(REQUEST_TIMEOUT));
        let end = end.filter(|end| *end >= self.agreed_time());
        end.map_or(Deadline::MISSED, Deadline)
    }

    /// Whether the last applied entry is so recent that a retry with its index is in time. If not,
    /// a late request is proposed all the same: the entry that refuses it has a new time.
    pub(in crate::node) fn has_recent_entry(&self) -> bool {
        self.agreed_time().since(self.machine.stamp()) < RECENT_ENTRY_AGE_MAX
    }

    pub(in crate::node) const fn too_late_failure(&self) -> Failure {
        let slot = self.machine.applied();
        Failure::Late { slot }
    }
}
