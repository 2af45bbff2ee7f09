//! The queues of a server that others fill, with their limits.

use super::pending_commands::restart_cleanup::OPEN_MAX;
use super::{Node, QueueUsage};
use crate::base::limits::{HELD_OUTPUTS_MAX, MEMBERS_MAX, fair_queue_capacity};
use alloc::vec::Vec;

/// Requests of peers that catch up: each member may want entries, and a window of chunks.
const CATCH_UP_REQUESTS_MAX: usize = MEMBERS_MAX * 6;

impl Node {
    /// The length of each queue that others fill, with its limit. The locks have their own quotas
    /// and limits, which the log enforces.
    pub fn queue_usage(&self) -> Vec<QueueUsage> {
        let queues = &self.limits.queues;
        let of = QueueUsage::new;
        // Each accepted request may have to wait for its ticket. The server's own commands, such as
        // the end of a ticket whose caller disconnected, are never refused.
        let both_max = fair_queue_capacity(queues.commands) + fair_queue_capacity(queues.waiters);
        let backlog_max = queues.reads + queues.watches;
        let requests = self.disk_reads.request_count();
        let mut loads = self.replica.queue_usage();
        loads.extend([
            // After a start, the server also gives up the queue entries of its earlier start, at
            // most this many at a time.
            of(
                "requests",
                self.pending.command_count(),
                both_max + OPEN_MAX,
            ),
            of("waiters", self.pending.waiter_count(), both_max),
            of("reads", self.reads.len(), queues.reads),
            of("backlog of reads", self.reads.backlog_len(), backlog_max),
            of(
                "held outputs",
                self.outbox.held_output_count(),
                HELD_OUTPUTS_MAX,
            ),
            of("catch-up requests", requests, CATCH_UP_REQUESTS_MAX),
        ]);
        loads
    }
}
