//! Under load, the leader gathers commands until its last entry is decided (rule 54).
//!
//! Fewer and larger entries save messages and syncs on all servers. But a command may wait for a round trip
//! more, so this is only for followers that answer about as fast as a disk syncs.
//!
//! Waiting longer, until the clients of the last entry are back, doubles the entries' size and gives no more
//! cycles: servers and clients then take turns instead of working at the same time.
//!
//! Holding back the claims for a busy lock until its next release gives no more hand-overs either. With three
//! servers and slow syncs, a hand-over takes about as long as one commit without such a rule.

use super::LeaderState;
use crate::base::limits::ENTRY_COST_MAX;
use crate::base::time::HostTime;
use core::time::Duration;

/// Followers are near if an entry can be decided within this time.
const NEAR_COMMIT_LATENCY: Duration = Duration::from_millis(1);
/// The age of an undecided entry at which the next one follows anyway.
const WAIT_MAX: Duration = Duration::from_millis(3);
/// An entry with fewer commands shows that the servers have time to spare.
const COMMANDS_MIN: usize = 4;
/// Each decision raises the shortest time by this fraction, so that a slower network replaces it.
const AGING: u32 = 64;

#[derive(Clone, Debug, Default)]
pub(super) struct BatchingStats {
    /// The shortest recent time from a proposal to its decision. Load lengthens the mean, but not this.
    shortest: Option<Duration>,
    is_loaded: bool,
}

impl BatchingStats {
    pub(super) const fn on_proposed(&mut self, commands: usize) {
        self.is_loaded = commands >= COMMANDS_MIN;
    }

    pub(super) fn on_decided(&mut self, took: Duration) {
        let aged = self
            .shortest
            .map(|latency| latency + latency.max(NEAR_COMMIT_LATENCY) / AGING);
        self.shortest = Some(aged.unwrap_or(took).min(took));
    }
}

impl LeaderState {
    /// Until when the waiting commands are gathered, if that is after `now`.
    pub(in crate::replica) fn batching_deadline(&self, now: HostTime) -> Option<HostTime> {
        let is_near = self
            .batching
            .shortest
            .is_some_and(|took| took < NEAR_COMMIT_LATENCY);
        let has_capacity = !self.queue.is_empty() && self.queue.len() < ENTRY_COST_MAX;
        let until = self.proposed.front()?.since.plus(WAIT_MAX);
        (self.batching.is_loaded && is_near && has_capacity && now < until).then_some(until)
    }
}
