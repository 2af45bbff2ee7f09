//! API keys that expire soon, so that their users can replace them in time.

use super::principal::HumanDuration;
use super::{ApiKeyRecord, Rights};
use crate::base::time::{ClusterTime, TimeOfDay};
use crate::config::SharedConfig;
use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::time::Duration;

/// An API key is reported in the last third of its life, but for at most 30 days.
const WARNING_SECS_MAX: u32 = 30 * 86_400;
/// Monitoring would miss a shorter warning.
const WARNING_SECS_MIN: u32 = 300;

impl ApiKeyRecord {
    /// How long the key still works, at the agreed time `now` and this time of day.
    pub fn time_left(&self, now: ClusterTime, time: TimeOfDay) -> Duration {
        let by_deadline = self
            .deadline
            .map_or(Duration::MAX, |deadline| deadline.since(time));
        self.until.since(now).min(by_deadline)
    }

    /// How long ago the key has expired. Zero if it works.
    pub(super) fn time_since_expiry(&self, now: ClusterTime, time: TimeOfDay) -> Duration {
        now.since(self.until)
            .max(time.since(self.deadline.unwrap_or(time)))
    }

    /// Whether it is time to replace the key.
    pub fn is_expiring_soon(&self, now: ClusterTime, time: TimeOfDay) -> bool {
        let warning_secs = self.warning_secs.unwrap_or(WARNING_SECS_MAX);
        self.time_left(now, time) <= Duration::from_secs(warning_secs.into())
    }

    pub(super) fn fit_warning_to_life(&mut self, now: ClusterTime) {
        let third = u32::try_from(self.until.since(now).as_secs() / 3).unwrap_or(u32::MAX);
        self.warning_secs = (third < WARNING_SECS_MAX).then(|| third.max(WARNING_SECS_MIN));
    }
}

/// The warning for a client whose API key has this time left.
pub fn key_expiry_warning(left: Duration) -> String {
    format!(
        "the API key expires in {}: ask an admin for a new one, or to extend it",
        HumanDuration(left)
    )
}

impl SharedConfig {
    /// Fits the warning to the life of a key that the change after `before` has added `now`, if any.
    pub(crate) fn set_warning_of_new_key(&mut self, before: &Self, now: ClusterTime) {
        if self
            .rights
            .keys
            .last()
            .is_some_and(|last| before.rights.find_api_key(last.hash).is_none())
            && let Some(key) = self.rights.keys.unencoded_fields_mut().last_mut()
        {
            key.fit_warning_to_life(now);
        }
    }

    /// Sets the deadline of a key that the change after `before` has added or extended, if any.
    pub(crate) fn set_deadline_of_new_key(
        &mut self,
        before: &Self,
        time_at: impl Fn(ClusterTime) -> Option<TimeOfDay>,
    ) {
        let is_new = |key: &&mut ApiKeyRecord| {
            let known = before.rights.find_api_key(key.hash);
            known.is_none_or(|known| known.revision != key.revision)
        };
        if self.rights.keys != before.rights.keys
            && let Some(key) = self
                .rights
                .keys
                .unencoded_fields_mut()
                .iter_mut()
                .rfind(is_new)
        {
            key.deadline = time_at(key.until);
        }
    }

    /// The configuration for another group, which may not be able to read warnings and deadlines, and sets its own.
    /// A key that a restored `home` takes from such a copy is therefore reported for the full 30 days.
    pub(crate) fn without_key_warnings(&self) -> Self {
        let mut shared = self.clone();
        shared.rights.set_key_warnings(&[]);
        shared.rights.set_key_deadlines(&[]);
        shared
    }
}

impl Rights {
    pub(in crate::config) fn key_warnings(&self) -> Vec<Option<u32>> {
        self.keys.iter().map(|key| key.warning_secs).collect()
    }

    pub(in crate::config) fn set_key_warnings(&mut self, warnings: &[Option<u32>]) {
        for (index, key) in self.keys.unencoded_fields_mut().iter_mut().enumerate() {
            key.warning_secs = warnings.get(index).copied().flatten();
        }
    }

    pub(crate) fn key_deadlines(&self) -> impl Iterator<Item = Option<TimeOfDay>> {
        self.keys.iter().map(|key| key.deadline)
    }

    pub(in crate::config) fn set_key_deadlines(&mut self, deadlines: &[Option<TimeOfDay>]) {
        for (index, key) in self.keys.unencoded_fields_mut().iter_mut().enumerate() {
            key.deadline = deadlines.get(index).copied().flatten();
        }
    }

    /// When the next API key expires after `now`.
    pub(crate) fn next_api_key_expiry(&self, now: ClusterTime) -> Option<ClusterTime> {
        let ends = self.keys.iter().map(|key| key.until);
        ends.filter(|until| *until > now).min()
    }

    /// The users who have API keys, but none that works. `is_accepted` tells whether a key belongs to a
    /// token key that the servers still have.
    pub fn users_without_working_key(
        &self,
        now: ClusterTime,
        time: TimeOfDay,
        is_accepted: impl Fn(&ApiKeyRecord) -> bool,
    ) -> Vec<&str> {
        let mut has_working_key = BTreeMap::<&str, bool>::new();
        for key in self.keys() {
            *has_working_key.entry(&key.user).or_default() |=
                !key.time_left(now, time).is_zero() && is_accepted(key);
        }
        has_working_key.retain(|_, works| !*works);
        has_working_key.into_keys().collect()
    }

    /// The valid API keys on which clients may depend. If a user has a newer key that lasts longer, the
    /// older one counts only while `is_still_sent` says so.
    pub fn keys_in_use(
        &self,
        now: ClusterTime,
        time: TimeOfDay,
        is_still_sent: impl Fn(&ApiKeyRecord) -> bool,
    ) -> Vec<&ApiKeyRecord> {
        let mut newer = BTreeMap::<&str, Duration>::new();
        let mut in_use = Vec::new();
        for key in self.keys.iter().rev() {
            let left = key.time_left(now, time);
            let longest = newer.entry(&key.user).or_default();
            if !left.is_zero() && (left >= *longest || is_still_sent(key)) {
                *longest = left.max(*longest);
                in_use.push(key);
            }
        }
        in_use.reverse();
        in_use
    }
}
