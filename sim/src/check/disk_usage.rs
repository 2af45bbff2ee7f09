//! The disk use of a server is bounded.
//!
//! A server keeps the log of one to two intervals between snapshots. It keeps more only while a
//! peer fetches a snapshot and needs the log behind it, which ends after a number of newer
//! snapshots (rule 5, `PIN_NEWER_MAX`).

use super::Violations;
use std::collections::VecDeque;
use tenure_core::base::ids::Slot;
use tenure_core::base::limits::PIN_NEWER_MAX;

/// The number of newest snapshots that a server always keeps.
pub const NEWEST: usize = 2;

/// The snapshots and the log that one server keeps.
#[derive(Debug, Default)]
pub struct DiskUsageChecker {
    /// The last snapshots that became durable in this start.
    snapshots: VecDeque<Slot>,
    /// The log up to here was discarded.
    truncated: Slot,
}

impl DiskUsageChecker {
    /// The server starts again.
    pub fn on_start(&mut self) {
        self.snapshots.clear();
    }

    /// The server discards its log up to here.
    pub fn on_truncate(&mut self, upto: Slot) {
        self.truncated = self.truncated.max(upto);
    }

    /// A snapshot became durable. Checks the number of those that `server` keeps, in a cluster of
    /// `servers`.
    pub fn on_snapshot_durable(
        &mut self,
        server: usize,
        servers: usize,
        slot: Slot,
        stored: usize,
        errors: &mut Violations,
    ) {
        let peers = servers - 1;
        errors.check(
            stored <= NEWEST + peers,
            "what a server keeps on its disk has a bound",
            || format!("server {} keeps {stored} snapshots", server + 1),
        );
        self.snapshots.push_back(slot);
        // Each peer in turn may fetch a snapshot, which keeps the log behind it. The node does not
        // know the newest snapshot here yet.
        let most = NEWEST + 1 + peers * PIN_NEWER_MAX as usize;
        if self.snapshots.len() > most {
            let oldest = self.snapshots.pop_front().unwrap_or_default();
            errors.check(
                self.truncated >= oldest,
                "what a server keeps on its disk has a bound",
                || {
                    let number = server + 1;
let truncated = self.truncated;
                    format!(
                        "server {number} keeps the log from {truncated} on, and has {most} snapshots above {oldest}"
                    )
                },
            );
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_log_that_is_never_let_go_is_found() {
        let (mut usage, mut errors) = (DiskUsageChecker::default(), Violations::default());
        for slot in 1..=20 {
            usage.on_snapshot_durable(0, 3, Slot::new(slot), NEWEST, &mut errors);
        }
        assert!(errors.first().is_some());
    }

    #[test]
    fn a_log_behind_what_a_peer_fetches_is_in_order() {
        let (mut usage, mut errors) = (DiskUsageChecker::default(), Violations::default());
        for slot in 1..=60_u64 {
            usage.on_truncate(Slot::new(slot.saturating_sub(9)));
            usage.on_snapshot_durable(0, 3, Slot::new(slot), NEWEST + 1, &mut errors);
        }
        assert_eq!(errors.first(), None);
        usage.on_snapshot_durable(0, 3, Slot::new(61), NEWEST + 3, &mut errors);
        assert!(errors.first().is_some());
    }
}
