//! The setting `election_timeout` (T_e): how long a server may be silent before the others act on it.
//!
//! Each server uses the value in the configuration that it has applied. So the values differ while a change
//! is on its way, and at a server that lags, joins, or applies its log after a restart. That is safe in
//! both directions, because no server relies on another server's timer:
//!
//! - Ballots and quorums choose the entries, whenever a server starts an election.
//! - A leader has no lease. A quorum confirms each read after the read began.
//! - Agreed time advances by steps of the leader's own clock. T_e only caps a step, so with no value does
//!   it run faster than that clock. A deposed leader with a higher value goes on alone for longer, but
//!   later leaders ignore its time (rule 19).
//! - The effect of an entry does not depend on the value, and neither does a client's deadline.
//!
//! One bound depends on it: a leader with a broken clock can end a lease 2 T_e early, by the highest
//! value that it has used. Apart from that, different values only cost time.
//!
//! Every time after which a server gives up on another one follows T_e. Pings and retransmissions keep
//! their intervals, so that a lost message costs no more than with the default.

use super::SharedConfig;
use crate::base::limits::{ELECTION_TIMEOUT_MAX, ELECTION_TIMEOUT_MIN};
use core::time::Duration;
use serde::{Deserialize, Serialize};

/// How long a leader may be silent before it is suspected. Each group has its own value.
#[derive(Clone, Copy, Debug, Eq, Ord, PartialEq, PartialOrd, Serialize, Deserialize)]
pub struct ElectionTimeout {
    ms: u64,
}

impl Default for ElectionTimeout {
    fn default() -> Self {
        let ms = ELECTION_TIMEOUT_MIN.subsec_millis().into();
        Self { ms }
    }
}

impl ElectionTimeout {
    /// The timeout of `ms` milliseconds, or what is wrong with that value.
    pub fn from_ms(ms: u64) -> Result<Self, &'static str> {
        let timeout = Self { ms };
        timeout.check().map(|()| timeout)
    }

    /// Checks the range, which decoding does not.
    pub(super) fn check(self) -> Result<(), &'static str> {
        if !(ELECTION_TIMEOUT_MIN..=ELECTION_TIMEOUT_MAX).contains(&self.get()) {
            return Err("election_timeout must be from 150ms to 5s");
        }
        Ok(())
    }

    /// The timeout in milliseconds.
    pub const fn as_ms(self) -> u64 {
        self.ms
    }

    /// The timeout itself.
    pub const fn get(self) -> Duration {
        Duration::from_millis(self.ms)
    }

    /// After this silence a peer counts as gone: a leader without a quorum steps down, and a candidate
    /// starts again.
    pub const fn silence_max(self) -> Duration {
        self.get().saturating_mul(3)
    }

    /// Extends a `time` that suits the default by as much as this timeout exceeds the default.
    pub const fn extend(self, time: Duration) -> Duration {
        time.saturating_add(self.get().saturating_sub(ELECTION_TIMEOUT_MIN))
    }
}

impl SharedConfig {
    /// The election timeout of this group.
    pub const fn election_timeout(&self) -> ElectionTimeout {
        self.election_timeout
    }
}
