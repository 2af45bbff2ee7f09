//! How much of this server's queues each lane occupies, so that a flood fills only its own part.

use super::ReplyTo;
use crate::base::collections::fair_queue::{Lane, LaneCounts, has_capacity};
use crate::base::ids::ZoneId;
use crate::node::QueueLimits;
use crate::protocol::command::Operation;

#[derive(Debug, Default, Eq, PartialEq)]
pub(super) struct LaneOccupancy {
    commands: LaneCounts,
    /// How many of the commands are this server's own.
    internal: usize,
    waiters: LaneCounts,
}

impl LaneOccupancy {
    pub(super) fn add_command(&mut self, caller: &ReplyTo) {
        self.commands.add(caller.lane);
        self.internal += usize::from(!caller.is_request);
    }

    pub(super) fn remove_command(&mut self, caller: &ReplyTo) {
        self.commands.remove(caller.lane);
        self.internal -= usize::from(!caller.is_request);
    }

    pub(super) fn add_waiter(&mut self, zone: ZoneId) {
        self.waiters.add(Lane::new(zone, false));
    }

    pub(super) fn remove_waiter(&mut self, zone: ZoneId) {
        self.waiters.remove(Lane::new(zone, false));
    }

    /// Whether another request of `lane` may be proposed.
    pub(super) fn has_capacity(
        &self,
        lane: Lane,
        operation: &Operation,
        queues: &QueueLimits,
    ) -> bool {
        let total = self.commands.total();
        let own = self.commands.count_in(lane);
        // This server's own commands are never refused, so they count only against their own lane.
        let has_slot = has_capacity((total - self.internal).max(own), own, queues.commands);
        // Also without a time to wait, since the retry of a claim joins its ticket.
        let may_wait = matches!(operation, Operation::Acquire(_) | Operation::Convert(_));
        has_slot && (!may_wait || self.waiters.has_capacity(lane, queues.waiters))
    }
}
