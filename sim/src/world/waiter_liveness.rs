//! After the faults, waiting clients wait only for holders.

use super::{Phase, World};
use crate::scenario::SECOND;
use crate::workload::ZONE;
use std::time::Duration;

/// The time that healthy servers may need to notice what failed before.
const SETTLED: crate::Nanos = 3 * SECOND;
/// A free lock must be granted to a waiter within this time, which includes messages in transit.
const SOON: Duration = Duration::from_millis(1_500);

impl World {
    /// Checks all clients that wait for one lock, and claims whose connections were lost.
    pub(super) fn check_waiters_are_served(&mut self) {
        let is_settled = self.now >= self.plan.safety + SETTLED;
        if !self.plan.lines || self.phase == Phase::Safety || !is_settled {
            return;
        }
        let history = &mut self.checkers.replay;
        let waiting = self
            .clients
            .iter()
            .flat_map(|client| client.awaited_locks());
        for (key, ticket, queued) in waiting {
            let since = queued.max(history.last_held_back_slot(ticket));
            let free = history.lock_free_duration(ZONE, key, since);
            let errors = &mut self.checkers.errors;
            errors.check(
                free <= SOON,
                "a free lock is granted to a client that waits",
                || format!("{key:?} is free for {free:?}, and a client waits since {since}"),
            );
        }
        history.check_no_orphaned_claims(&mut self.checkers.errors);
    }
}
