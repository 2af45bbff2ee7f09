//! How long each group has lacked a change of home, as far as this server knows.
//!
//! A server of home knows this of all groups, and any other server of its own group. A group whose status
//! is unknown counts as lagging, and so does one whose link with home is broken. The time begins anew when
//! the server restarts.

use super::{GroupState, Network};
use crate::base::ids::{ChangeId, ServerGroupId};
use crate::base::time::HostTime;
use alloc::format;
use alloc::string::{String, ToString};
use core::time::Duration;

/// A working link needs less time than this to bring a change, and to tell all servers of home so.
const LAG_MAX: Duration = Duration::from_secs(5);

#[derive(Debug, Default)]
pub(super) struct CopyProgress {
    /// The newest known change of home.
    wanted: ChangeId,
    copied: ChangeId,
    /// The oldest change that the group is known to lack, and since when.
    missing: Option<(ChangeId, HostTime)>,
    /// Since when the calls of this server to the other end fail.
    cut_off_since: Option<HostTime>,
    error: Option<String>,
    is_reported: bool,
}

/// How far a group is behind home.
#[derive(Clone, Debug, Default, Eq, PartialEq)]
pub struct GroupLag {
    /// The age of the oldest change that it lacks, or of the failure of the link. Otherwise zero.
    pub age: Duration,
    /// Why the last attempt to reach the other end has failed, if it has.
    pub error: Option<String>,
}

impl GroupLag {
    /// Whether an operator should look at it.
    pub fn is_excessive(&self) -> bool {
        self.age >= LAG_MAX
    }
}

impl CopyProgress {
    fn update(&mut self, wanted: ChangeId, copied: ChangeId, now: HostTime) {
        self.wanted = self.wanted.max(wanted);
        self.copied = self.copied.max(copied);
        self.missing.take_if(|(change, _)| *change <= self.copied);
        self.is_reported &= self.missing.is_some() || self.cut_off_since.is_some();
        if self.copied < self.wanted {
            self.missing.get_or_insert((self.wanted, now));
        }
    }
}

impl GroupState {
    /// `None` if this server does not follow that group.
    pub fn lag_of(&self, id: ServerGroupId, now: HostTime) -> Option<GroupLag> {
        let progress = self.progress.get(&id)?;
        let missing_since = progress.missing.map(|(_, since)| since);
        let since = missing_since
            .into_iter()
            .chain(progress.cut_off_since)
            .min();
        let age = since.map(|since| now.since(since));
        Some(GroupLag {
            age: age.unwrap_or_default(),
            error: progress.error.clone(),
        })
    }
}

/// Notes that home has the change `wanted`, and the group at least `copied`. Returns the group's lag, or
/// `None` if it has all changes.
pub(super) fn record_progress(
    network: &impl Network,
    id: ServerGroupId,
    wanted: ChangeId,
    copied: ChangeId,
) -> Option<Duration> {
    let now = network.now();
    network.with_state(|state| {
        let progress = state.progress.entry(id).or_default();
        progress.update(wanted, copied, now);
        progress.missing.map(|(_, since)| now.since(since))
    })
}

/// Notes the end of an attempt to reach the other end, which began at `asked`. Reports a broken link once.
pub(super) fn record_attempt(
    network: &impl Network,
    id: ServerGroupId,
    name: &str,
    asked: HostTime,
    error: Option<impl ToString>,
) {
    let now = network.now();
    let news = network.with_state(|state| {
        let progress = state.progress.entry(id).or_default();
        let since = progress.cut_off_since.unwrap_or(asked);
        progress.cut_off_since = error.is_some().then_some(since);
        progress.error = error.map(|error| error.to_string());
        let lag = state.lag_of(id, now).filter(GroupLag::is_excessive)?;
        let reason = lag.error?;
        let is_reported = &mut state.progress.get_mut(&id)?.is_reported;
        (!core::mem::replace(is_reported, true)).then_some(reason)
    });
    if let Some(reason) = news {
        network.report(format!(
            "the link between home and group {name} is broken ({reason})"
        ));
    }
}
