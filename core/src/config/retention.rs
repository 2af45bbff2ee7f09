//! How much history the servers keep on their disks.

use crate::base::limits::{HISTORY_AGE_MS_MAX, HISTORY_SIZE_MAX, HISTORY_SIZE_MIN};
use serde::{Deserialize, Serialize};

// The order of the fields is their order in the encoded configuration: see `config/codec.rs`.
/// The limits of each server's history. If one of them is zero, there is none.
#[derive(Clone, Copy, Debug, Eq, PartialEq, Serialize, Deserialize)]
pub struct Retention {
    /// Events that are older than this many milliseconds are deleted.
    pub age_ms: u64,
    /// The most bytes of all zones together.
    pub bytes: u64,
}

impl Default for Retention {
    fn default() -> Self {
        Self {
            age_ms: 30 * 24 * 3600 * 1000,
            bytes: 1 << 30,
        }
    }
}

impl Retention {
    /// Whether the servers keep any history.
    pub const fn keeps_history(self) -> bool {
        self.age_ms > 0 && self.bytes > 0
    }

    /// Returns what is wrong with the values.
    pub fn check(self) -> Result<(), &'static str> {
        if self.age_ms > HISTORY_AGE_MS_MAX {
            return Err("history_age can be at most ten years");
        }
        if self.bytes > 0 && !(HISTORY_SIZE_MIN..=HISTORY_SIZE_MAX).contains(&self.bytes) {
            return Err("history_size must be from 1MiB to 100GiB, or 0");
        }
        Ok(())
    }
}
