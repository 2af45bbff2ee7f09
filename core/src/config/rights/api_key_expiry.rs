//! API keys that expire soon, so that their users can replace them in time.

use super::{ApiKeyRecord, Rights};
use crate::base::time::ClusterTime;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::time::Duration;

/// How long before its expiry an API key is reported.
const EXPIRY_WARNING: Duration = Duration::from_hours(30 * 24);

impl ApiKeyRecord {
    /// Whether the key expires within 30 days.
    pub fn is_expiring_soon(&self, now: ClusterTime) -> bool {
        self.until.since(now) <= EXPIRY_WARNING
    }
}

impl Rights {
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
        is_accepted: impl Fn(&ApiKeyRecord) -> bool,
    ) -> Vec<&str> {
        let mut has_working_key = BTreeMap::<&str, bool>::new();
        for key in &self.keys {
            *has_working_key.entry(&key.user).or_default() |= key.until > now && is_accepted(key);
        }
        has_working_key.retain(|_, works| !*works);
        has_working_key.into_keys().collect()
    }

    /// The API keys that are valid and in use. It omits keys whose user has a newer one that lasts
    /// longer, since clients are to use that.
    pub fn keys_in_use(&self, now: ClusterTime) -> Vec<&ApiKeyRecord> {
        let mut newer = BTreeMap::<&str, ClusterTime>::new();
        let mut in_use = Vec::new();
        for key in self.keys.iter().rev().filter(|key| key.until > now) {
            let longest = newer.entry(&key.user).or_default();
            if key.until >= *longest {
                *longest = key.until;
                in_use.push(key);
            }
        }
        in_use.reverse();
        in_use
    }
}
