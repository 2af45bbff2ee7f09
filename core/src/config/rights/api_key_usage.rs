//! When clients last sent each API key.
//!
//! Each server keeps its own times, and the latest one counts for the cluster. They are not in the log,
//! because they decide only about warnings.

use super::{ApiKeyRecord, KeyHash, Rights};
use crate::base::time::{ClusterTime, TimeOfDay};
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::time::Duration;
use serde::{Deserialize, Serialize};

/// How long a key counts as in use. It covers a weekly job.
const IN_USE_FOR: Duration = Duration::from_hours(8 * 24);

/// The last use of each API key.
#[derive(Clone, Debug, Default, Eq, PartialEq, Serialize, Deserialize)]
pub struct KeyUsage {
    /// Milliseconds since 1970.
    last_use_ms: BTreeMap<KeyHash, u64>,
}

impl KeyUsage {
    /// Notes a request with this key, which may have expired.
    pub fn record(&mut self, key: &ApiKeyRecord, now: TimeOfDay) {
        self.last_use_ms.insert(key.hash, now.as_millis());
    }

    /// The time since the last request with this key, if any is known.
    pub fn idle_time(&self, key: &ApiKeyRecord, now: TimeOfDay) -> Option<Duration> {
        self.last_use_ms
            .get(&key.hash)
            .map(|ms| now.since(TimeOfDay::from_millis(*ms)))
    }

    /// Whether some client probably still depends on this key.
    pub fn is_in_use(&self, key: &ApiKeyRecord, now: TimeOfDay) -> bool {
        self.idle_time(key, now)
            .is_some_and(|idle| idle < IN_USE_FOR)
    }

    /// Whether such a client has been refused, because the key has expired by the `agreed` time.
    pub fn is_sent_after_expiry(
        &self,
        key: &ApiKeyRecord,
        agreed: ClusterTime,
        now: TimeOfDay,
    ) -> bool {
        self.idle_time(key, now)
            .is_some_and(|idle| idle < IN_USE_FOR.min(key.time_since_expiry(agreed, now)))
    }

    /// Adds what another server knows.
    pub fn merge(&mut self, other: Self) {
        for (hash, ms) in other.last_use_ms {
            let known = self.last_use_ms.entry(hash).or_default();
            *known = ms.max(*known);
        }
    }

    /// Forgets the keys that were removed.
    pub fn retain_keys_of(&mut self, rights: &Rights) {
        self.last_use_ms
            .retain(|hash, _| rights.find_api_key(*hash).is_some());
    }

    /// The times as bytes.
    pub fn encode(&self) -> Vec<u8> {
        crate::config::codec::serialize(self)
    }

    /// Reads the result of [`Self::encode`].
    pub fn parse(bytes: &[u8]) -> Option<Self> {
        postcard::from_bytes(bytes).ok()
    }
}
